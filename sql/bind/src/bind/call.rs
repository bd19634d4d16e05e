//! Calls: functions, aggregates, window functions, and the forms that look like functions.

use super::aggregate::{AggregateShape, Callee};
use super::cast_call::ASSIGNMENT;
use super::coerce::place;
use super::resolve::{Candidate, Found, Positional, Routine, positions};
use super::row::row_fields;
use super::scope::Clause;
use super::stored::Naming;
use super::{Binder, ParamTypes};
use sql_catalog::catalog::{BuiltinClass, FunctionDescriptor};
use sql_catalog::ir::{CastKind, Expr, ExprKind, Offset, SPREAD};
use sql_catalog::privilege::builtin::require_builtin;
use sql_syntax::lexer::offset_of;
use sql_syntax::rewrite::mark_of;
use sql_syntax::words::Privileges;
use sql_types::registry::{ProcKind, ProcRow, Registry, extension};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{
    self, DuplicateTreatment, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause,
    FunctionArguments,
};

/// `pg_typeof`, which distinguishes an unknown literal from a text.
const PG_TYPEOF: Oid = Oid(1619);
/// `obj_description(object, catalog)`.
const OBJ_DESCRIPTION: Oid = Oid(1215);
/// `COLLATION FOR (value)`.
const COLLATION_FOR: Oid = Oid(3162);

/// The arguments of a call, bound.
#[derive(Default)]
pub(super) struct Arguments {
    pub(super) values: Vec<Expr>,
    pub(super) names: Vec<Option<String>>,
    star: bool,
    distinct: bool,
    pub(super) variadic: bool,
    order_by: Vec<ast::OrderByExpr>,
    /// The number of arguments other than the sort columns of an ordered-set aggregate.
    direct: usize,
}

impl Binder<'_> {
    pub(super) fn function(&mut self, call: &Function) -> Result<Expr> {
        let parts: Vec<&ast::Ident> = call.name.0.iter().filter_map(|p| p.as_ident()).collect();
        let at = parts.first().and_then(|p| offset_of(p.span));
        let (schema, name) = match parts.as_slice() {
            [name] => (None, *name),
            [.., schema, name] => (Some(schema.value.as_str()), *name),
            [] => return Err(SqlError::internal("a function name is empty")),
        };
        if let FunctionArguments::Subquery(query) = &call.args {
            let array = self.array_subquery(query, at)?;
            return Ok(self.with_domain_elements(array));
        }
        if let Some(form) = mark_of(name).filter(|form| form.starts_with("xml")) {
            return self.xml_call(form, call, at);
        }
        if schema.is_none()
            && name.quote_style.is_none()
            && let Some(special) = self.keyword_call(&name.value, call, at)?
        {
            return Ok(special);
        }
        if schema.is_none()
            && name.quote_style.is_none()
            && let Some(form) = self.json_call(name, call)?
        {
            return Ok(form);
        }
        if schema == Some("pg_catalog") && name.value == ASSIGNMENT {
            return self.assignment_call(call);
        }
        let needs_domains = self.depends_on_domains(schema, &name.value);
        let outer = std::mem::replace(&mut self.needs_domains, needs_domains);
        let args = self.arguments(call);
        self.needs_domains = outer;
        let bound = self.call_with(schema, name, args?, call, at)?;
        Ok(self.with_domain_elements(bound))
    }

    /// The call of the function that is recorded for a name, or that the name resolves to.
    fn call_with(
        &mut self,
        schema: Option<&str>,
        name: &ast::Ident,
        args: Arguments,
        call: &Function,
        at: Offset,
    ) -> Result<Expr> {
        if let Some(function) = self.stored_function(at).or_else(|| self.function_by_oid(&name.value)) {
            if args.names.iter().all(Option::is_none)
                && let Some(found) = self.as_called(function, args.values.len(), args.variadic)
            {
                return self.found_call(
                    &function.name,
                    Found::Function(found.of(Routine::User)),
                    args,
                    call,
                    at,
                );
            }
            let given = self.given(function, &args.values, &args.names);
            let given = given.ok_or_else(|| self.no_function(&name.value, &args.values, at))?;
            return self.user_call_as_written(function, given, &args.names, at);
        }
        self.resolved_call(schema, &name.value, args, call, at)
    }

    /// COALESCE and the like: keywords, not functions.
    fn keyword_call(&mut self, name: &str, call: &Function, at: Offset) -> Result<Option<Expr>> {
        if matches!(call.args, FunctionArguments::None) {
            return match super::special::session_word(name) {
                Some(value) => self.session_value(value, None, at).map(Some),
                None => Ok(None),
            };
        }
        if matches!(name, "current_time" | "current_timestamp" | "localtime" | "localtimestamp") {
            let value = super::special::session_word(name);
            let args = self.arguments(call)?.values;
            let [Expr { kind: ExprKind::Const(Datum::Int4(precision)), .. }] = args[..] else {
                let message = format!("the precision of {} must be an integer constant", name.to_uppercase());
                return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), at));
            };
            return value.map(|v| self.session_value(v, Some(precision), at)).transpose();
        }
        let kind = match name {
            "coalesce" => {
                let args = self.arguments(call)?.values;
                super::expr::reject_sets(&args, "COALESCE")?;
                let (args, ty) = self.unify(args, "COALESCE")?;
                return Ok(Some(Expr::new(ExprKind::Coalesce(args), ty).with_at(at)));
            }
            "greatest" | "least" => {
                let args = self.arguments(call)?.values;
                let (args, ty) = self.unify(args, &name.to_uppercase())?;
                let (args, text) = self.keys(args, ty)?;
                let ty = if text.is_some() { args[0].ty } else { ty };
                let class = Registry::get().default_btree_opclass(self.catalog.class_type(ty.oid));
                let Some(class) = class else {
                    let message = format!(
                        "could not identify a comparison function for type {}",
                        self.type_label(ty.oid)
                    );
                    return Err(place(SqlError::new(SqlState::UNDEFINED_FUNCTION, message), at));
                };
                let kind = ExprKind::MinMax { greatest: name == "greatest", function: class.compare, args };
                return self.chosen(Expr::new(kind, ty).with_at(at), text).map(Some);
            }
            "nullif" => {
                let mut args = self.arguments(call)?.values;
                let (Some(right), Some(left), true) = (args.pop(), args.pop(), args.is_empty()) else {
                    return Err(place(
                        SqlError::new(SqlState::SYNTAX_ERROR, "NULLIF takes two arguments"),
                        at,
                    ));
                };
                let (function, left, right) = self.equality(left, right, at)?;
                let ty = left.ty;
                let kind = ExprKind::NullIf { function, left: Box::new(left), right: Box::new(right) };
                return Ok(Some(Expr::new(kind, ty).with_at(at)));
            }
            "merge_action" => return self.merge_action_call(call, at),
            "grouping" => {
                let args = self.arguments(call)?.values;
                self.grouping(args, at)?
            }
            _ => return Ok(None),
        };
        Ok(Some(kind))
    }

    pub(super) fn arguments(&mut self, call: &Function) -> Result<Arguments> {
        let mut out = Arguments::default();
        let FunctionArguments::List(list) = &call.args else { return Ok(out) };
        out.distinct = list.duplicate_treatment == Some(DuplicateTreatment::Distinct);
        for clause in &list.clauses {
            match clause {
                FunctionArgumentClause::OrderBy(keys) => out.order_by.clone_from(keys),
                other => return Err(SqlError::not_built(format!("{other} in a function call"))),
            }
        }
        for arg in &list.args {
            let (name, value) = match arg {
                FunctionArg::Named { name, arg, .. } => (Some(name.value.clone()), arg),
                FunctionArg::ExprNamed { name: ast::Expr::Identifier(name), arg, .. } => {
                    (Some(name.value.clone()), arg)
                }
                FunctionArg::ExprNamed { .. } => return Err(SqlError::not_built("this form of argument")),
                FunctionArg::Unnamed(arg) => (None, arg),
            };
            match value {
                FunctionArgExpr::Expr(ast::Expr::Prefixed { prefix, value })
                    if prefix.value == "variadic" =>
                {
                    out.variadic = true;
                    let value = self.expr(value)?;
                    out.values.push(value);
                }
                FunctionArgExpr::Expr(e) => {
                    let value = self.expr(e)?;
                    out.values.push(value);
                }
                FunctionArgExpr::Wildcard | FunctionArgExpr::WildcardWithOptions(_) => {
                    out.star = true;
                    continue;
                }
                FunctionArgExpr::QualifiedWildcard(name) => {
                    let row = self.row_named(name)?;
                    out.values.push(row);
                }
            }
            out.names.push(name);
        }
        out.direct = out.values.len();
        Ok(out)
    }

    /// Calls a function of `pg_catalog` by name.
    pub(super) fn call_named(&mut self, name: &str, args: Vec<Expr>, at: Offset) -> Result<Expr> {
        let types: Vec<Oid> = args.iter().map(|a| a.ty.oid).collect();
        match self.find_function(name, &types) {
            Found::Function(found) => self.plain_call(found, args, at),
            Found::None => Err(self.no_function(name, &args, at)),
            Found::Ambiguous => Err(not_unique(&self.signature(name, &args), at)),
        }
    }

    /// The schemas in which a call looks for its function; `None`: those of an unqualified name.
    fn schemas_of_call(&self, schema: Option<&str>, name: &str) -> Result<Option<Vec<Oid>>> {
        // A stored text may have `pg_catalog` before the function of an extension.
        let Some(schema) = schema.filter(|schema| self.is_new() || !is_system(schema)) else {
            return Ok(None);
        };
        let schemas = self.qualified_schemas(schema);
        if schemas.is_empty() && self.stored_type(&format!("{schema}.{name}")).is_none() {
            let message = format!("schema \"{schema}\" does not exist");
            return Err(SqlError::new(SqlState::INVALID_SCHEMA_NAME, message));
        }
        if !is_system(schema) {
            self.require_usage(schema)?;
        }
        Ok(Some(schemas))
    }

    fn resolved_call(
        &mut self,
        schema: Option<&str>,
        name: &str,
        mut args: Arguments,
        call: &Function,
        at: Offset,
    ) -> Result<Expr> {
        let schemas = self.schemas_of_call(schema, name).map_err(|e| place(e, at))?;
        let qualified = schema.map(|schema| format!("{schema}.{name}"));
        let (schemas, written) = (schemas.as_deref(), qualified.as_deref().unwrap_or(name));
        if args.names.iter().any(Option::is_some) {
            return self.named_call(schemas, name, written, args, at);
        }
        // Ordered-set aggregates take their sort columns as further arguments.
        for key in call.within_group.iter().filter(|_| schema.is_none_or(is_system)) {
            let value = self.expr_in(Clause::Aggregate, &key.expr)?;
            args.values.push(value);
        }
        let types: Vec<Oid> = args.values.iter().map(|a| a.ty.oid).collect();
        let mut found = self.find_called(
            schemas,
            name,
            Positional {
                types: &types,
                domains: &|| self.domains_of(&args.values),
                variadic_array: args.variadic,
            },
        );
        if let [value] = &args.values[..]
            && let Some(other) = self.call_without_function((schema, schemas), name, &found, value)?
        {
            reject_misuse(written, &args.order_by, args.distinct, args.star, call, at)?;
            return Ok(other);
        }
        if matches!(found, Found::None) {
            let domains = &|| self.domains_of(&args.values);
            let call = Positional { types: &types, domains, variadic_array: args.variadic };
            found = self.best_routine(self.unbound_routines(schemas, name), call);
        }
        self.found_call(written, found, args, call, at)
    }

    /// Binds the call of a resolved name, which may be schema-qualified.
    fn found_call(
        &mut self,
        name: &str,
        found: Found<Routine<'_>>,
        args: Arguments,
        call: &Function,
        at: Offset,
    ) -> Result<Expr> {
        let (mut values, direct, within) = (args.values, args.direct, &call.within_group);
        let found = match found {
            Found::Function(Candidate { row: Routine::Own(row), args, variadic, defaulted }) => {
                Candidate { row, args, variadic, defaulted }
            }
            Found::Function(found @ Candidate { row: Routine::User(function), .. })
                if function.aggregate.is_some() =>
            {
                self.note_function(at, function.oid);
                let shape = AggregateShape {
                    star: args.star,
                    distinct: args.distinct,
                    order: &args.order_by,
                    direct,
                };
                return self.aggregate(found.of(|_| Callee::user(function)), values, shape, call, at);
            }
            Found::Function(Candidate { row: Routine::User(function), args: types, variadic, .. }) => {
                reject_misuse(name, &args.order_by, args.distinct, args.star, call, at)?;
                return self.found_user_call(function, (&types, variadic), values, at);
            }
            Found::Ambiguous => return Err(not_unique(&self.signature(name, &values), at)),
            Found::None => return Err(self.no_function(name, &values, at)),
        };
        match found.row.kind {
            ProcKind::Aggregate => {
                if args.star && found.row.name != "count" {
                    return Err(self.no_function(name, &values, at));
                }
                let order = if within.is_empty() { &args.order_by } else { within };
                let shape = AggregateShape { star: args.star, distinct: args.distinct, order, direct };
                self.note_version(found.row.since);
                self.aggregate_by_collation(found, values, shape, call, at)
            }
            ProcKind::Window => self.window_function(found, values, call, at),
            ProcKind::Procedure => Err(place(
                SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("{name}() is a procedure"))
                    .with_hint("To call a procedure, use CALL."),
                at,
            )),
            ProcKind::Function => {
                reject_misuse(name, &args.order_by, args.distinct, args.star, call, at)?;
                if args.variadic && found.row.variadic == Oid::ANY {
                    self.spread_last(&mut values)?;
                }
                self.plain_call(found, values, at)
            }
        }
    }

    /// VARIADIC of a function over `"any"`: its last argument has to be an array.
    fn spread_last(&self, values: &mut Vec<Expr>) -> Result<()> {
        let Some(array) = values.pop() else { return Ok(()) };
        let at = array.at;
        if self.element_of(array.ty.oid).is_none() {
            let message = "VARIADIC argument must be an array";
            return Err(place(SqlError::new(SqlState::DATATYPE_MISMATCH, message), at));
        }
        let kind = ExprKind::Cast { kind: CastKind::Relabel, arg: Box::new(array), explicit: false };
        values.push(Expr::new(kind, TypeRef::of(SPREAD)).with_at(at));
        Ok(())
    }

    /// `row.function`, where no field has that name.
    pub(super) fn attribute_call(&mut self, name: &ast::Ident, row: &Expr) -> Option<Result<Expr>> {
        let at = offset_of(name.span);
        let function = self.stored_function(at).or_else(|| {
            let types = [row.ty.oid];
            let call = Positional { types: &types, domains: &|| types.to_vec(), variadic_array: false };
            let routines = [self.routines_named(None, &name.value), self.unbound_routines(None, &name.value)];
            match self.best_routine(routines.concat(), call) {
                Found::Function(Candidate { row: Routine::User(function), variadic: 0, .. })
                    if function.kind() == 'f' =>
                {
                    Some(function)
                }
                _ => None,
            }
        })?;
        // A stored expression names a function by replacing the word before its parentheses.
        if matches!(self.clause, Clause::Default | Clause::TriggerWhen) {
            return Some(Err(SqlError::not_built("row.function in a stored expression")));
        }
        Some(self.user_call(function, [Some(row.clone())], at))
    }

    /// A call with `name => value` arguments.
    fn named_call(
        &mut self,
        schemas: Option<&[Oid]>,
        name: &str,
        shown: &str,
        args: Arguments,
        at: Offset,
    ) -> Result<Expr> {
        let called = self.called(shown, &args);
        let row = match self.find_by_names(schemas, name, &args) {
            Found::Function(Candidate { row: Routine::Own(row), .. }) => row,
            Found::Function(Candidate { row: Routine::User(function), .. }) => {
                let given = self.given(function, &args.values, &args.names).unwrap_or_default();
                return self.user_call_as_written(function, given, &args.names, at);
            }
            Found::None => return Err(self.no_function_called(shown, &called, &args.values, at)),
            Found::Ambiguous => return Err(not_unique(&called, at)),
        };
        let mut slots: Vec<Option<Expr>> = vec![None; row.args.len()];
        for (value, slot) in args.values.into_iter().zip(positions(row, &args.names).unwrap_or_default()) {
            slots[slot] = Some(value);
        }
        let values = self.fill_defaults(row, slots, at)?;
        let found = Candidate { row, args: row.args.to_vec(), variadic: 0, defaulted: 0 };
        let call = self.plain_call(found, values, at)?;
        Ok(self.as_written(call, &args.names, |name| row.arg_names.iter().position(|own| *own == name)))
    }

    fn user_call_as_written(
        &mut self,
        function: &FunctionDescriptor,
        given: Vec<Option<Expr>>,
        names: &[Option<String>],
        at: Offset,
    ) -> Result<Expr> {
        let call = self.user_call(function, given, at)?;
        Ok(self.as_written(call, names, |name| function.args.iter().position(|arg| arg.name == name)))
    }

    /// A call that is bound to be shown gets back the names and the order of its arguments, and loses its defaults.
    fn as_written(
        &self,
        mut call: Expr,
        names: &[Option<String>],
        place_of: impl Fn(&str) -> Option<usize>,
    ) -> Expr {
        if let ExprKind::Call { args, .. } | ExprKind::SetCall { args, .. } = &mut call.kind
            && self.as_written
        {
            let written = names.iter().enumerate().map(|(at, name)| {
                let Some(name) = name else { return args.get(at).cloned() };
                let arg = args.get(place_of(name)?)?;
                Some(Expr::new(ExprKind::NamedArg { name: name.clone(), arg: Box::new(arg.clone()) }, arg.ty))
            });
            if let Some(written) = written.collect() {
                *args = written;
            }
        }
        call
    }

    fn fill_defaults(&mut self, row: &ProcRow, slots: Vec<Option<Expr>>, at: Offset) -> Result<Vec<Expr>> {
        let first = row.args.len() - usize::from(row.defaults);
        let defaults = match row.default_text {
            Some(text) => sql_syntax::expression(&format!("ROW({text})"))?,
            None => ast::Expr::Tuple(Vec::new()),
        };
        let defaults = row_fields(&defaults).unwrap_or(&[]);
        // The defaults name only built-in types, which nothing may hide.
        let mut params = ParamTypes::default();
        let mut own = Binder::new(self.catalog, &[], self.session, &mut params, "");
        own.push_level();
        let mut values = Vec::with_capacity(slots.len());
        for (i, slot) in slots.into_iter().enumerate() {
            values.push(match slot {
                Some(value) => value,
                None => match i.checked_sub(first).and_then(|d| defaults.get(d)) {
                    Some(tree) => own.expr(tree)?.with_at(at),
                    None => return Err(self.no_function(row.name, &values, at)),
                },
            });
        }
        Ok(values)
    }

    pub(super) fn plain_call(
        &mut self,
        found: Candidate<&'static ProcRow>,
        mut values: Vec<Expr>,
        at: Offset,
    ) -> Result<Expr> {
        let row = found.row;
        if matches!(self.names, Naming::Current | Naming::StoredExpr(_)) {
            self.require_builtin(row.oid)?;
        }
        self.note_version(row.since);
        let mut declared = found.args.clone();
        if found.defaulted > 0 {
            let mut slots: Vec<Option<Expr>> = values.into_iter().map(Some).collect();
            slots.resize(row.args.len(), None);
            values = self.fill_defaults(row, slots, at)?;
            declared = row.args.to_vec();
        }
        if row.oid == COLLATION_FOR {
            return self.collation_for(values, at);
        }
        if row.oid == PG_TYPEOF
            && !self.as_written
            && let Some(domain) = values.first().and_then(|value| self.domain_of(value))
        {
            return Ok(type_of(values.remove(0), domain).with_at(at));
        }
        // These make a new value of their argument's domain.
        let populates = row.name.contains("populate_record") && !self.as_written;
        let domain = values.first().filter(|_| populates).and_then(|value| self.domain_of(value));
        let (args, result) = self.coerce_args(values, &declared, row.ret, at)?;
        // A function that accepts any type does not determine a parameter's type.
        let stays = |arg: &Expr, declared: Oid| {
            declared == Oid::ANY && (row.oid == PG_TYPEOF || matches!(arg.kind, ExprKind::Param(_)))
        };
        let args = args.into_iter().zip(&declared);
        let args = args.map(|(arg, ty)| if stays(&arg, *ty) { arg } else { self.unknown_to_text(arg) });
        let args = args.collect();
        let mut args = self.gather_variadic(args, found.variadic)?;
        let mut function = self.cased(row, &mut args)?;
        if function != row.oid
            && matches!(self.names, Naming::Stored(_))
            && !self.is_unread
            && !self.as_written
        {
            self.require_builtin(row.oid)?;
        }
        if function == OBJ_DESCRIPTION
            && matches!(&args[1].kind, ExprKind::Const(Datum::Text(class)) if *class == "pg_largeobject")
        {
            function = Oid::LARGE_OBJECT_DESCRIPTION;
            args.truncate(1);
        }
        if self.as_written {
            args.truncate(args.len().saturating_sub(found.defaulted));
        }
        let ty = self.base_type(self.ty(result));
        if let Some(clause) = self.clause.rejects_sets().filter(|_| row.returns_set) {
            let message = format!("set-returning functions are not allowed in {clause}");
            return Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), at));
        }
        let kind = if row.returns_set {
            ExprKind::SetCall { function, args }
        } else {
            ExprKind::Call { function, operator: Oid::NONE, args }
        };
        let call = Expr::new(kind, ty).with_at(at);
        Ok(domain.into_iter().fold(call, |call, domain| self.in_domain(call, TypeRef::of(domain))))
    }

    /// 42501 for a built-in function that the database has revoked from the role. `privilege::need` does not see the calls
    /// in a table's stored expressions, nor those that a collation replaces. It checks a view's other calls.
    fn require_builtin(&self, function: Oid) -> Result<()> {
        let is_run = self.session.role != Oid::NONE;
        match self.catalog.changed_builtin(BuiltinClass::Function, function).filter(|_| is_run) {
            Some(changed) => require_builtin(self.catalog, self.session.role, changed, Privileges::EXECUTE),
            None => Ok(()),
        }
    }

    /// The trailing arguments of a variadic call as one array.
    pub(super) fn gather_variadic(&self, mut args: Vec<Expr>, count: usize) -> Result<Vec<Expr>> {
        if count == 0 {
            return Ok(args);
        }
        let items = args.split_off(args.len() - count);
        let element = items.first().map_or(Oid::TEXT, |i| i.ty.oid);
        let Some(array) = self.array_of(element) else {
            return Err(SqlError::internal("a variadic argument has no array type"));
        };
        let at = items.first().and_then(|i| i.at);
        let kind = ExprKind::Array { element, items, nested: false };
        args.push(Expr::new(kind, self.ty(array)).with_at(at));
        Ok(args)
    }

    pub(super) fn signature(&self, name: &str, args: &[Expr]) -> String {
        let types: Vec<String> = args.iter().map(|a| self.type_label(a.ty.oid)).collect();
        format!("{name}({})", types.join(", "))
    }

    pub(super) fn no_function(&self, name: &str, args: &[Expr], at: Offset) -> SqlError {
        self.no_function_called(name, &self.signature(name, args), args, at)
    }

    fn no_function_called(&self, name: &str, call: &str, args: &[Expr], at: Offset) -> SqlError {
        if let Err(procedure) = self.reject_procedure(name, args, at) {
            return procedure;
        }
        let own = name.rsplit('.').next().unwrap_or(name);
        if let Some(extension) = extension::lacking(own).filter(|e| self.catalog.extension(e.name).is_some())
        {
            let what = format!("{own}() of extension {}", extension.name);
            return place(SqlError::not_built(what), at);
        }
        let message = format!("function {call} does not exist");
        place(
            SqlError::new(SqlState::UNDEFINED_FUNCTION, message).with_hint(
                "No function matches the given name and argument types. You might need to add explicit type casts.",
            ),
            at,
        )
    }
}

fn not_unique(call: &str, at: Offset) -> SqlError {
    let error = SqlError::new(SqlState::AMBIGUOUS_FUNCTION, format!("function {call} is not unique"));
    let hint = "Could not choose a best candidate function. You might need to add explicit type casts.";
    place(error.with_hint(hint), at)
}

/// Whether a schema is one of those that have PostgreSQL's own functions and types.
pub(super) fn is_system(schema: &str) -> bool {
    matches!(schema, "pg_catalog" | "information_schema")
}

/// `pg_typeof` of a value of a domain. The value is still computed: it may fail, or return a set.
fn type_of(value: Expr, domain: Oid) -> Expr {
    let ty = TypeRef::of(Oid::REGTYPE);
    let both = ExprKind::Row(vec![value, Expr::constant(Datum::Oid(domain), ty)]);
    Expr::new(ExprKind::Field { arg: Box::new(Expr::new(both, TypeRef::of(Oid::RECORD))), field: 2 }, ty)
}

/// 42809 for a call of an ordinary function with aggregate-only clauses.
fn reject_misuse(
    name: &str,
    order_by: &[ast::OrderByExpr],
    distinct: bool,
    star: bool,
    call: &Function,
    at: Offset,
) -> Result<()> {
    match misuse(name, order_by, distinct, star, call) {
        Some(message) => Err(place(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message), at)),
        None => Ok(()),
    }
}

/// Aggregate-only clauses on an ordinary function.
fn misuse(
    name: &str,
    order_by: &[ast::OrderByExpr],
    distinct: bool,
    star: bool,
    call: &Function,
) -> Option<String> {
    let clause = if star {
        return Some(format!("{name}(*) specified, but {name} is not an aggregate function"));
    } else if distinct {
        "DISTINCT"
    } else if !call.within_group.is_empty() {
        "WITHIN GROUP"
    } else if !order_by.is_empty() {
        "ORDER BY"
    } else if call.filter.is_some() {
        "FILTER"
    } else if call.over.is_some() {
        return Some(format!(
            "OVER specified, but {name} is not a window function nor an aggregate function"
        ));
    } else {
        return None;
    };
    Some(format!("{clause} specified, but {name} is not an aggregate function"))
}
