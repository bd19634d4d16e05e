//! Calls of user-defined functions: their arguments, defaults included, and the expression that represents the call.

use sql_catalog::catalog::stored_text::stored_functions;
use sql_catalog::catalog::{CatalogSnapshot, FunctionArg, FunctionDescriptor};
use sql_catalog::ir::{CastKind, Expr, ExprKind, Offset, rewrite};
use sql_catalog::privilege::object::require_schema;
use sql_syntax::words::Privileges;
use sql_types::registry::CastContext;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::body::{needs_session, prevents_inlining, runs_without_session};
use super::coerce::{is_polymorphic, place};
use super::resolve::Candidate;
use super::scope::Clause;
use super::stored::Naming;
use super::walk::has_subquery;
use super::{Binder, ParamTypes, neutrally};

impl<'a> Binder<'a> {
    /// The functions of a name that take so many arguments, the first schema's first.
    pub(super) fn user_functions(
        &self,
        schemas: &[Oid],
        name: &str,
        count: usize,
        variadic_array: bool,
    ) -> Vec<Candidate<&'a FunctionDescriptor>> {
        let catalog = self.catalog;
        let all = schemas.iter().flat_map(|schema| catalog.functions_named(*schema, name));
        let functions = all.filter(|function| !function.is_procedure);
        functions.filter_map(|function| self.as_called(function, count, variadic_array)).collect()
    }

    /// A function as called with so many arguments; `None`: it does not take them.
    pub(super) fn as_called(
        &self,
        row: &'a FunctionDescriptor,
        count: usize,
        variadic_array: bool,
    ) -> Option<Candidate<&'a FunctionDescriptor>> {
        let types =
            |args: &[FunctionArg]| args.iter().map(|arg| self.base_type(arg.ty).oid).collect::<Vec<_>>();
        if row.variadic && !variadic_array && count >= row.args.len() {
            let mut args = types(&row.args);
            let element = args.pop().and_then(|array| self.variadic_element(array))?;
            let variadic = count - args.len();
            args.extend(std::iter::repeat_n(element, variadic));
            return Some(Candidate { row, args, variadic, defaulted: 0 });
        }
        let takes = row.args.get(count..).is_some_and(|rest| rest.iter().all(has_default));
        (takes && row.variadic == variadic_array).then(|| Candidate {
            row,
            args: types(&row.args[..count]),
            variadic: 0,
            defaulted: row.args.len() - count,
        })
    }

    pub(super) fn variadic_element(&self, array: Oid) -> Option<Oid> {
        match array {
            Oid::ANYARRAY => Some(Oid::ANYELEMENT),
            Oid::ANYCOMPATIBLEARRAY => Some(Oid::ANYCOMPATIBLE),
            array => self.element_of(array),
        }
    }

    /// The call of the function that was found, with those values that form its array in one.
    pub(super) fn found_user_call(
        &mut self,
        function: &FunctionDescriptor,
        spread: (&[Oid], usize),
        values: Vec<Expr>,
        at: Offset,
    ) -> Result<Expr> {
        let values = self.gathered(spread, values)?;
        self.user_call(function, values.into_iter().map(Some), at)
    }

    /// The values of a call, the last `variadic` of them as one array.
    pub(super) fn gathered(
        &mut self,
        (args, variadic): (&[Oid], usize),
        mut values: Vec<Expr>,
    ) -> Result<Vec<Expr>> {
        if variadic == 0 {
            return Ok(values);
        }
        let first = values.len() - variadic;
        let elements = values.split_off(first);
        // Those of a polymorphic function have one type among themselves.
        let elements = match is_polymorphic(args[first]) {
            true => self.unify(elements, "VARIADIC")?.0,
            false => {
                let coerced =
                    elements.into_iter().map(|e| self.coerce(e, args[first], CastContext::Implicit));
                coerced.collect::<Result<_>>()?
            }
        };
        values.extend(elements);
        self.gather_variadic(values, variadic)
    }

    /// The values in the order of a function's arguments; `None`: it does not take them.
    pub(super) fn given(
        &self,
        function: &FunctionDescriptor,
        values: &[Expr],
        names: &[Option<String>],
    ) -> Option<Vec<Option<Expr>>> {
        let mut given = vec![None; function.args.len()];
        for (at, (value, name)) in values.iter().zip(names).enumerate() {
            let at = match name {
                Some(name) => function.args.iter().position(|arg| arg.name == *name)?,
                None => at,
            };
            let want = self.base_type(function.args.get(at)?.ty).oid;
            let fits = self.can_coerce(value.ty.oid, want, CastContext::Implicit);
            if !fits || given[at].replace(value.clone()).is_some() {
                return None;
            }
        }
        let mut all = given.iter().zip(&function.args);
        all.all(|(value, arg)| value.is_some() || has_default(arg)).then_some(given)
    }

    /// 42501 for a schema that the role may not use. What a policy or trigger calls was found when it was
    /// made.
    pub(super) fn require_usage(&self, schema: &str) -> Result<()> {
        match self.catalog.schema(schema) {
            Some(schema) if self.guarded.is_empty() && self.session.role != Oid::NONE => {
                require_schema(self.catalog, self.session.role, schema, Privileges::USAGE)
            }
            _ => Ok(()),
        }
    }

    /// The call of a function with the values that its arguments were given: its body, where that is an expression.
    pub(super) fn user_call(
        &mut self,
        function: &FunctionDescriptor,
        given: impl IntoIterator<Item = Option<Expr>>,
        at: Offset,
    ) -> Result<Expr> {
        if matches!(function.returns.oid, Oid::TRIGGER | Oid::EVENT_TRIGGER) {
            let message = "trigger functions can only be called as triggers";
            return Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), at));
        }
        if function.aggregate.is_some() {
            let message = "aggregates cannot use named arguments";
            return Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), at));
        }
        let is_set = function.returns_set;
        if let Some(clause) = self.clause.rejects_sets().filter(|_| is_set) {
            let message = format!("set-returning functions are not allowed in {clause}");
            return Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), at));
        }
        let given: Vec<Option<Expr>> = given.into_iter().collect();
        let have: Vec<Oid> =
            given.iter().map(|value| value.as_ref().map_or(Oid::UNKNOWN, |value| value.ty.oid)).collect();
        let concrete = self.with_concrete_types(function, &have, at)?;
        let function = concrete.as_ref().unwrap_or(function);
        // A definition shows the arguments that it gives.
        let is_shown =
            self.as_written || self.clause == Clause::Default && matches!(self.names, Naming::Noted(_));
        let count = match given.iter().rposition(Option::is_some) {
            last if is_shown => last.map_or(0, |last| last + 1),
            _ => function.args.len(),
        };
        let mut args = Vec::with_capacity(count);
        let mut given = given.into_iter();
        for arg in &function.args[..count] {
            args.push(match given.next().flatten() {
                Some(value) => self.argument(value, arg.ty)?,
                None => self.default_of(arg)?.with_at(at),
            });
        }
        self.pass_collation(&mut args);
        self.note_function(at, function.oid);
        // A view's stored bindings must record the call.
        if matches!(self.names, Naming::Current | Naming::StoredExpr(_)) {
            // A stored expression is evaluated where no statement can run.
            let is_stored = self.clause == Clause::Default;
            match self.inlined(function, &args, at)? {
                // An index has the call, which a subquery would not match.
                Some(value) if !is_stored && has_subquery(&value) && self.is_indexed(function.oid) => {}
                Some(value) if !is_stored || !needs_session(self.catalog, &value) => return Ok(value),
                _ if is_stored && !runs_without_session(self.catalog, function) => {
                    let what = format!("calling {}() in a stored expression", function.name);
                    return Err(place(SqlError::not_built(what), at));
                }
                _ => {}
            }
            if self.bodies.is_inside() {
                self.require_execute(function)?;
            }
        }
        let returns = self.base_type(function.returns);
        let ty = match function.row(|ty| self.base_type(ty)) {
            Some(row) => returns.with_typmod(row.modifier()),
            None => returns,
        };
        let function = function.oid;
        let kind = match is_set {
            true => ExprKind::SetCall { function, args },
            false => ExprKind::Call { function, operator: Oid::NONE, args },
        };
        Ok(Expr::new(kind, ty).with_at(at))
    }

    /// Whether an index of a table in scope calls a function.
    fn is_indexed(&self, function: Oid) -> bool {
        let tables = self.levels.iter().flat_map(|level| &level.items).filter_map(|item| item.table.as_ref());
        tables
            .flat_map(|table| self.catalog.indexes_of(table.oid()))
            .filter_map(|index| self.catalog.get(index.oid))
            .any(|index| index.any_expression(|text| stored_functions(text).any(|own| own == function)))
    }

    /// Instantiates a polymorphic function with the argument types of this call. `None` for any other function.
    pub(super) fn with_concrete_types(
        &self,
        function: &FunctionDescriptor,
        have: &[Oid],
        at: Offset,
    ) -> Result<Option<FunctionDescriptor>> {
        let declared = function.arg_types();
        if !declared.iter().any(|ty| is_polymorphic(*ty)) {
            return Ok(None);
        }
        let bindings = self.polymorphic(have, &declared).unwrap_or_default();
        let concrete = |ty: &mut TypeRef| -> Result<()> {
            if !is_polymorphic(ty.oid) {
                return Ok(());
            }
            let message = "could not determine polymorphic type because input has type unknown";
            let unknown = || place(SqlError::new(SqlState::DATATYPE_MISMATCH, message), at);
            *ty = self.ty(self.concrete(ty.oid, &bindings).ok_or_else(unknown)?);
            Ok(())
        };
        let mut function = function.clone();
        function.args.iter_mut().try_for_each(|arg| concrete(&mut arg.ty))?;
        function.columns.iter_mut().try_for_each(|column| concrete(&mut column.ty))?;
        concrete(&mut function.returns)?;
        Ok(Some(function))
    }

    /// A value for an argument. The modifier of the argument's type does not count, that of a domain does.
    pub(super) fn argument(&mut self, value: Expr, ty: TypeRef) -> Result<Expr> {
        let base = self.base_type(ty);
        // The body finds the fields by the row's own type.
        if base.oid == Oid::RECORD && self.catalog.is_row_type(value.ty.oid) {
            return Ok(value);
        }
        let value = self.coerce(value, base.oid, CastContext::Implicit)?;
        let is_checked =
            matches!(value.kind, ExprKind::Cast { kind: CastKind::Domain(own), .. } if own == ty.oid);
        if base.oid == ty.oid || is_checked || self.is_column_of(&value, ty.oid) {
            return Ok(value);
        }
        let value = self.in_domain(self.apply_typmod(value, base, false), ty);
        Ok(Expr { ty: self.under_collation(value.ty, base.collation), ..value })
    }

    /// The default of an argument. It can run statements wherever the call can.
    pub(super) fn default_of(&self, arg: &FunctionArg) -> Result<Expr> {
        let lacks_session =
            self.clause == Clause::Default && matches!(self.names, Naming::Current | Naming::StoredExpr(_));
        match self.bound_default(arg, Naming::StoredExpr(&[])) {
            Err(error) if !lacks_session && prevents_inlining(&error) => {
                self.bound_default(arg, Naming::Shown)
            }
            inlined => inlined,
        }
    }

    fn bound_default(&self, arg: &FunctionArg, names: Naming<'static>) -> Result<Expr> {
        let text = arg.default.as_deref().ok_or_else(|| SqlError::internal("an argument without a value"))?;
        let (catalog, search_path, session) = (self.catalog, self.search_path, self.session);
        let (bodies, budget) = (self.bodies.for_default()?, self.budget.for_text(text));
        let tree = &sql_syntax::expression(text)?;
        let mut params = ParamTypes::default();
        let mut binder = Binder::new(catalog, search_path, session, &mut params, text);
        binder.names = names;
        (binder.bodies, binder.budget) = (bodies, budget);
        binder.push_level();
        let value = binder.expr_in(Clause::Default, tree)?;
        binder.budget.add_copies(&value, 1)?;
        let value = binder.assign(value, catalog.base_type(arg.ty), None)?;
        if catalog.domain(arg.ty.oid).is_some() { binder.argument(value, arg.ty) } else { Ok(value) }
    }
}

/// A polymorphic function as it runs for arguments of those types; `None` for any other function.
pub fn concrete_function(
    catalog: &CatalogSnapshot,
    function: &FunctionDescriptor,
    types: &[Oid],
) -> Result<Option<FunctionDescriptor>> {
    if !function.args.iter().any(|arg| is_polymorphic(arg.ty.oid)) {
        return Ok(None);
    }
    neutrally(catalog, None, |cx| {
        Binder::new(catalog, cx.search_path, cx.session, cx.params, "")
            .with_concrete_types(function, types, None)
    })
}

/// Whether a value needs more than expression evaluation.
pub fn runs_statements(value: &Expr) -> bool {
    rewrite::any(value, &|e| match &e.kind {
        ExprKind::Subquery(_) => true,
        ExprKind::Call { function, .. } => function.runs_statements(),
        _ => false,
    })
}

fn has_default(arg: &FunctionArg) -> bool {
    arg.default.is_some()
}
