//! The binder turns syntax into the typed tree. It resolves names, types, functions and coercions as PostgreSQL's analyzer
//! does.
//!
//! - `scope`: what names are visible where; `search`: in which schemas they are looked up; `suggest`: the hints for misspelt ones.
//! - `names`: names of objects under a search path, in and out of the `reg…` types.
//! - `expr` and `special`: expressions; `membership`, `row`, `subquery`: those of several values.
//! - `call`: functions, `user_call`, `inline`, `body`: user-defined ones; `volatility`: which are immutable; `procedure`: CALL; `aggregate` and `window`: calls over many rows.
//! - `virtuals`: the expressions of virtual columns.
//! - `cast_call`: casts that are written as calls.
//! - `mention`: the positions of literals and of names in stored expressions; `bindings`: what those names are bound to.
//! - `support`: support functions of user-defined aggregates and range types.
//! - `resolve`: overload resolution of functions and operators; `coerce`: casts and common types, `ancestor`: casts to a parent's row type; `collation` and
//!   `locale`: the order of texts.
//! - `xml`: the functions of SQL/XML; `json`: the forms of SQL/JSON.
//! - `budget`: the limit on the size of the tree.
//! - `typename`: type names; `literal`: constants, `object_literal`: those that name objects; `implied`: when one predicate implies another.
//! - `select`, `with` and its `traversal`, `from` with `table_function`, `group`, `dml` with `assign`, `element` and `conflict`, `merge`:
//!   whole statements; `stored`: those of views, `updatable` and `view_update`: changes through one; `subfield`: changes of a column's
//!   fields; `security` and `row_security`: policies. `rule`: rules; `written`: statements before rules, views and policies change them.
//!
//! One `Binder` serves one statement. Query levels nest on a stack; a column reference records how many levels up its query is.

mod aggregate;
mod ancestor;
mod assign;
mod bindings;
pub mod body;
mod budget;
mod call;
mod cast_call;
mod coerce;
mod collation;
mod column_name;
mod conflict;
mod dml;
mod element;
mod expr;
mod from;
mod group;
mod implied;
mod inline;
mod json;
mod literal;
mod locale;
mod locking;
mod membership;
mod mention;
mod merge;
pub mod names;
mod object_literal;
mod order;
mod procedure;
mod resolve;
mod returning;
mod row;
mod row_key;
mod row_security;
mod rule;
mod sample;
mod scope;
mod search;
mod security;
mod select;
mod span;
mod special;
mod stored;
mod subfield;
mod subquery;
mod suggest;
mod support;
mod table_function;
mod tid_range;
mod traversal;
mod typename;
mod updatable;
mod user_call;
mod versions;
mod view_update;
pub mod virtuals;
mod volatility;
mod walk;
mod window;
mod with;
mod written;
mod xml;

pub use cast_call::assignment_text;
pub use coerce::{declared_type, is_polymorphic};
pub use collation::{collated, no_collation, output_type};
pub use conflict::no_arbiter;
pub use group::keys_relied_on;
pub use implied::{conjuncts_of, is_implied, truth_test};
pub use inline::inline_set_functions;
pub use json::{evaluate_json_operands, json_operation, json_returning};
pub use literal::{time_literal, with_times_read};
pub use locale::without_collation;
pub use locale::{call_collation, call_types, has_own_locale, is_text};
pub use mention::{Mentions, TextKind, check_trigger_schemas, mentions, new_mentions, stored_mentions};
pub use names::Names;
pub use names::function::shown as function_shown;
pub use object_literal::reject_role_literals;
pub use procedure::bind_call;
pub use rule::bind_rule;
pub use scope::{not_assigned, system_column_name, system_column_number, system_column_type};
pub use security::{bind_policy, bind_policy_shown, distinct_conjuncts, names_in_policy, reject_silence};
pub use stored::{bind_body_statement, bind_stored, bind_unread, rebind_stored};
pub use stored::{bind_definition_shown, bind_view_shown, bind_view_unread};
pub use support::{SupportFunction, aggregate_steps, support_function};
pub use updatable::Layer;
pub use user_call::{concrete_function, runs_statements};
pub use volatility::{changes, may_change, text_cast_types};
pub use walk::{same as same_expr, same_over};
pub use written::{Change, Definition, Written};

use scope::{Clause, Level};
use sql_catalog::catalog::{
    Bindings, CatalogSnapshot, Descriptor, FunctionArg, FunctionDescriptor, StoredQuery, TableDescriptor,
    VirtualTable,
};
use sql_catalog::ir::{Bound, ColumnRef, Expr, ExprKind, FromIndex, Query, Target};
use sql_state::info::SessionInfo;
use sql_syntax::Statement;
use sql_syntax::plpgsql::program::qualified;
use sql_syntax::words::FunctionLanguage;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast;
use std::cell::{OnceCell, RefCell};
use std::sync::Arc;
use stored::Naming;

/// What binding needs to know of its session.
pub struct BindContext<'a> {
    pub catalog: &'a CatalogSnapshot,
    /// Schemas to look for unqualified names in, without the implicit `pg_catalog`.
    pub search_path: &'a [Oid],
    pub session: &'a SessionInfo,
    pub params: &'a mut ParamTypes,
}

/// Types of `$n`: declared by the client, or inferred from the first use that determines them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ParamTypes {
    types: Vec<Oid>,
    /// Parameter names, for PL/pgSQL variables.
    names: Vec<NamedParam>,
    conflict: NameConflict,
    /// The collations of the first parameters; only linguistic ones count.
    collations: Vec<Oid>,
    /// The types that the first parameters were declared with; only domains count.
    domains: Vec<Oid>,
    /// The function whose name may qualify those of the parameters.
    label: Option<String>,
    /// What the other names of the statement mean, in an unquoted function body.
    stored: Option<Arc<StoredQuery>>,
    /// The initial `Binder::home`.
    home: Option<Oid>,
}

/// How to resolve a name that matches both a parameter and a column.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum NameConflict {
    #[default]
    Rejected,
    Column,
    Variable,
}

/// The name of the parameter that holds a transition table. It contains a space, so it cannot clash with a variable.
pub fn changed_rows(table: &str) -> String {
    format!("table {table}")
}

/// The name of the parameter that holds a system column of a trigger's OLD or NEW. It is no field of that record.
pub fn system_field(record: &str, column: &str) -> String {
    format!("system column {record}.{column}")
}

/// A parameter that a statement may also find by name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedParam {
    pub name: String,
    /// A field of the record of that name; `None`: the variable itself.
    pub field: Option<String>,
    /// Which variable it belongs to: an inner one hides all of an outer one of its name.
    pub of: u16,
    pub ty: Oid,
}

impl ParamTypes {
    /// Types as a client declared them; `Oid::NONE` and `unknown` leave the type open.
    pub fn declared(types: &[Oid]) -> ParamTypes {
        let types = types.iter().map(|t| if *t == Oid::UNKNOWN { Oid::NONE } else { *t }).collect();
        ParamTypes { types, ..Default::default() }
    }

    /// Parameters that a statement may also find by name.
    pub fn named(params: Vec<NamedParam>) -> ParamTypes {
        let types = params.iter().map(|param| param.ty).collect();
        ParamTypes { types, names: params, ..Default::default() }
    }

    /// The arguments of an SQL function. A column takes precedence over an argument of the same name.
    pub fn behind_columns(self) -> ParamTypes {
        ParamTypes { conflict: NameConflict::Column, ..self }
    }

    pub fn before_columns(self) -> ParamTypes {
        ParamTypes { conflict: NameConflict::Variable, ..self }
    }

    pub fn with_stored(self, stored: Option<Arc<StoredQuery>>) -> ParamTypes {
        ParamTypes { stored, ..self }
    }

    /// The arguments of a function, as a body that is bound on its own finds them.
    pub fn of_function(catalog: &CatalogSnapshot, function: &FunctionDescriptor) -> ParamTypes {
        let named = |(of, arg): (u16, &FunctionArg)| NamedParam {
            name: arg.name.clone(),
            field: None,
            of,
            ty: catalog.base_type(arg.ty).oid,
        };
        let params = ParamTypes::named((0..).zip(&function.args).map(named).collect());
        let params = params.with_domains(function.args.iter().map(|arg| arg.ty.oid).collect());
        let params = params
            .with_collations(function.args.iter().map(|arg| catalog.base_type(arg.ty).collation).collect());
        let params = ParamTypes { label: Some(function.name.clone()), ..params };
        if function.language == FunctionLanguage::Sql { params.behind_columns() } else { params }
    }

    /// The newest variable of that name.
    fn find(&self, name: &str) -> Option<u16> {
        let name =
            self.label.as_ref().and_then(|label| name.strip_prefix(&qualified(label, ""))).unwrap_or(name);
        if name.is_empty() {
            return None;
        }
        let found = self.names.iter().rposition(|param| param.field.is_none() && param.name == name)?;
        u16::try_from(found + 1).ok()
    }

    /// Whether a name is that of the function or of a block, and so qualifies variables.
    fn is_label(&self, name: &str) -> bool {
        self.label.as_deref() == Some(name)
            || self.names.iter().any(|param| param.name.starts_with(&qualified(name, "")))
    }

    /// The transition table of that name, as an array.
    fn finds_changed_rows(&self, name: &str) -> bool {
        self.find(&changed_rows(name)).is_some()
    }

    /// The fields of a variable, each with its own parameter.
    fn fields(&self, variable: u16) -> impl Iterator<Item = (&str, u16)> {
        let of = self.names.get(usize::from(variable) - 1).map(|param| param.of);
        let numbered = (1..).zip(&self.names).filter(move |(_, param)| Some(param.of) == of);
        numbered.filter_map(|(n, param)| Some((param.field.as_deref()?, n)))
    }

    /// The type of parameter `n` (from 1), `Oid::UNKNOWN` while it is open.
    fn get(&mut self, n: u16) -> Oid {
        let at = usize::from(n) - 1;
        if self.types.len() <= at {
            self.types.resize(at + 1, Oid::NONE);
        }
        if self.types[at] == Oid::NONE { Oid::UNKNOWN } else { self.types[at] }
    }

    /// The types after binding, in order.
    pub fn types(&self) -> &[Oid] {
        &self.types
    }

    /// Fails with 42P18 when a parameter's type is still open.
    fn check(&self) -> Result<()> {
        match self.types.iter().position(|t| *t == Oid::NONE) {
            Some(at) => Err(SqlError::new(
                SqlState::INDETERMINATE_DATATYPE,
                format!("could not determine data type of parameter ${}", at + 1),
            )),
            None => Ok(()),
        }
    }
}

/// Binds one statement of the bindable kind.
///
/// Errors carry PostgreSQL's SQLSTATE, message, hint and the byte offset in the query string.
pub fn bind(cx: &mut BindContext<'_>, statement: &Statement) -> Result<Bound> {
    let sql_syntax::Body::Bindable(tree) = &statement.body else {
        return Err(SqlError::internal("only queries and modifications are bound"));
    };
    let mut params = std::mem::take(cx.params);
    let (catalog, search_path, session) = (cx.catalog, cx.search_path, cx.session);
    let stored = params.stored.clone();
    let mut binder = Binder::new(catalog, search_path, session, &mut params, &statement.text);
    binder.names = stored.as_deref().map_or(Naming::Current, Naming::Stored);
    let bound = binder.statement(tree);
    let checked = bound.and_then(|bound| {
        check_open_params(&bound, &params)?;
        params.check().map(|()| bound)
    });
    *cx.params = params;
    checked
}

/// Rejects a parameter whose type was inferred only after an untyped use, as PostgreSQL does.
fn check_open_params(bound: &Bound, params: &ParamTypes) -> Result<()> {
    let mut open = None;
    let mut look = |e: &Expr| {
        e.walk(&mut |e| {
            if let ExprKind::Param(n) = e.kind
                && e.ty.oid == Oid::UNKNOWN
                && params.types.get(usize::from(n) - 1).is_some_and(|ty| *ty != Oid::NONE)
            {
                open.get_or_insert((n, e.at));
            }
        });
    };
    match bound {
        Bound::Query(query) => query.for_each_query(0, &mut |query, _| query.for_each_expr(&mut look)),
        Bound::Modify(modify) => {
            modify.for_each_expr(&mut look);
            modify.for_each_query(0, &mut |query, _| query.for_each_expr(&mut look));
        }
        Bound::Rewritten(rewritten) => {
            return rewritten.written.iter().try_for_each(|it| check_open_params(it, params));
        }
    }
    match open {
        None => Ok(()),
        Some((n, at)) => {
            let message = format!("could not determine data type of parameter ${n}");
            Err(coerce::place(SqlError::new(SqlState::AMBIGUOUS_PARAMETER, message), at))
        }
    }
}

/// Binds an expression stored as SQL text: a default, CHECK, index or generated expression. Columns are those of `table` as
/// range 0; `want` is the type to assign to, if any.
pub fn bind_expr_text(
    cx: &mut BindContext<'_>,
    text: &str,
    table: Option<&TableDescriptor>,
    want: Option<TypeRef>,
) -> Result<Expr> {
    let tree = &sql_syntax::expression(text)?;
    let (binder, expr) = over_table(cx, text, tree, table, Naming::StoredExpr(&[]))?;
    settled(binder, expr, want)
}

/// As `bind_expr_text`, for an expression already parsed out of `text`.
pub fn bind_expr(
    cx: &mut BindContext<'_>,
    text: &str,
    tree: &ast::Expr,
    table: Option<&TableDescriptor>,
    want: Option<TypeRef>,
) -> Result<Expr> {
    let (binder, expr) = over_table(cx, text, tree, table, Naming::Current)?;
    settled(binder, expr, want)
}

/// As `bind_with_calls`, for an expression that is shown and not computed.
pub fn bind_shown(
    cx: &mut BindContext<'_>,
    text: &str,
    table: Option<&TableDescriptor>,
    want: Option<TypeRef>,
) -> Result<Expr> {
    let tree = &sql_syntax::expression(text)?;
    let binder = Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, text);
    let (binder, expr) = expr_over(Binder { names: Naming::Shown, as_written: true, ..binder }, tree, table)?;
    settled(binder, expr, want)
}

/// As `bind_expr_text`, but user-defined functions are called, not inlined.
pub fn bind_with_calls(
    cx: &mut BindContext<'_>,
    text: &str,
    table: Option<&TableDescriptor>,
    want: Option<TypeRef>,
) -> Result<Expr> {
    let tree = &sql_syntax::expression(text)?;
    let (binder, expr) = over_table(cx, text, tree, table, Naming::Shown)?;
    settled(binder, expr, want)
}

/// User-defined functions that a stored expression calls, each with the position of its name.
pub fn functions_called(
    cx: &mut BindContext<'_>,
    text: &str,
    table: Option<&TableDescriptor>,
) -> Result<Vec<(usize, Oid)>> {
    let tree = &sql_syntax::expression(text)?;
    let (binder, _) = over_table(cx, text, tree, table, Naming::Noted(RefCell::default()))?;
    match binder.names {
        Naming::Noted(noted) => Ok(noted.into_inner().functions),
        _ => Err(SqlError::internal("names not noted")),
    }
}

fn settled(mut binder: Binder<'_>, expr: Expr, want: Option<TypeRef>) -> Result<Expr> {
    binder.admit_casts();
    match want {
        Some(want) => binder.assign(expr, want, None),
        None => Ok(binder.unknown_to_text(expr)),
    }
}

fn over_table<'c>(
    cx: &'c mut BindContext<'_>,
    text: &'c str,
    tree: &ast::Expr,
    table: Option<&TableDescriptor>,
    names: Naming<'c>,
) -> Result<(Binder<'c>, Expr)> {
    let mut binder = Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, text);
    binder.names = names;
    expr_over(binder, tree, table)
}

fn expr_over<'c>(
    mut binder: Binder<'c>,
    tree: &ast::Expr,
    table: Option<&TableDescriptor>,
) -> Result<(Binder<'c>, Expr)> {
    binder.push_level();
    if let Some(table) = table {
        binder.add_own_table(table)?;
    }
    let expr = binder.expr_in(Clause::Default, tree)?;
    Ok((binder, expr))
}

/// A predicate stored in the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PredicateKind {
    /// A CHECK.
    Check,
    /// The WHERE of an index.
    Predicate,
}

/// Binds a predicate over the columns of a table: 42804 when it is not boolean, 0A000 with a subquery in it.
pub fn bind_predicate(
    cx: &mut BindContext<'_>,
    text: &str,
    table: &TableDescriptor,
    predicate_kind: PredicateKind,
) -> Result<Expr> {
    let (clause, place) = match predicate_kind {
        PredicateKind::Check => ("CHECK", "check constraint"),
        PredicateKind::Predicate => ("WHERE", "index predicate"),
    };
    let tree = &sql_syntax::expression(text)?;
    let (mut binder, expr) = over_table(cx, text, tree, Some(table), Naming::StoredExpr(&[]))?;
    let mut has_subquery = false;
    expr.walk(&mut |e| has_subquery |= matches!(e.kind, ExprKind::Subquery(_)));
    if has_subquery {
        let message = format!("cannot use subquery in {place}");
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    binder.boolean(expr, clause)
}

/// Binds a stored, session-independent expression: an index column or an index predicate.
pub fn bind_stored_expr(
    catalog: &CatalogSnapshot,
    text: &str,
    table: Option<&TableDescriptor>,
    want: Option<TypeRef>,
) -> Result<Expr> {
    neutrally(catalog, table, |cx| bind_expr_text(cx, text, table, want))
}

/// As `bind_shown`, with the same meaning to every session.
pub fn bind_stored_shown(
    catalog: &CatalogSnapshot,
    text: &str,
    table: Option<&TableDescriptor>,
    want: Option<TypeRef>,
) -> Result<Expr> {
    neutrally(catalog, table, |cx| bind_shown(cx, text, table, want))
}

/// As `bind_predicate`, with the same meaning to every session.
pub fn bind_stored_predicate(
    catalog: &CatalogSnapshot,
    text: &str,
    table: &TableDescriptor,
    predicate_kind: PredicateKind,
) -> Result<Expr> {
    neutrally(catalog, Some(table), |cx| bind_predicate(cx, text, table, predicate_kind))
}

/// Binds a stored query independently of any session, without policies.
pub fn bind_view_neutrally(catalog: &CatalogSnapshot, query: &StoredQuery) -> Result<Query> {
    neutrally(catalog, None, |cx| bind_view_unread(cx, query))
}

fn neutrally<T>(
    catalog: &CatalogSnapshot,
    table: Option<&TableDescriptor>,
    bind: impl FnOnce(&mut BindContext<'_>) -> Result<T>,
) -> Result<T> {
    let session = SessionInfo::neutral();
    let search_path: Vec<Oid> = table.map(|t| t.schema).into_iter().chain([Oid::PUBLIC]).collect();
    let mut params = ParamTypes::default();
    bind(&mut BindContext { catalog, search_path: &search_path, session: &session, params: &mut params })
}

/// An operator between two values of one type: the first columns of ranges 0 and 1.
pub fn bind_operator(catalog: &CatalogSnapshot, name: &str, ty: TypeRef) -> Result<Expr> {
    let value = |range| {
        let column = ColumnRef { levels_up: 0, range: FromIndex(range), column: 1 };
        Expr::new(ExprKind::Column(column), ty)
    };
    with_operators_of(catalog, ty.oid, |binder| binder.operator(name, value(0), value(1), None))
}

/// Finds the built-in operator over two values of a type. `bind_operator` may call another one, over their collation keys.
pub fn find_operator(
    catalog: &CatalogSnapshot,
    name: &str,
    ty: Oid,
) -> Result<&'static sql_types::registry::OperatorRow> {
    with_operators_of(catalog, ty, |binder| binder.find_operator(name, Some(ty), ty, None))
}

/// Runs a binder without a session that sees the operators of a type's extension, in whichever schema that is.
fn with_operators_of<T>(
    catalog: &CatalogSnapshot,
    ty: Oid,
    bind: impl FnOnce(&mut Binder<'_>) -> Result<T>,
) -> Result<T> {
    let search_path = Vec::from_iter(catalog.schema_by_extension(ty).into_iter().chain([Oid::PUBLIC]));
    bind(&mut Binder::new(catalog, &search_path, &SessionInfo::neutral(), &mut ParamTypes::default(), ""))
}

/// `$1` assigned to another type; `None`: there is no such cast.
pub fn bind_assignment(
    catalog: &CatalogSnapshot,
    session: &SessionInfo,
    from: Oid,
    to: TypeRef,
) -> Result<Option<Expr>> {
    let mut params = ParamTypes::declared(&[from]);
    let mut binder = Binder::new(catalog, &session.search_path, session, &mut params, "");
    binder.push_level();
    let value = Expr::new(ExprKind::Param(1), binder.ty(from));
    let can = binder.can_coerce(from, binder.base_type(to).oid, sql_types::registry::CastContext::Assignment);
    can.then(|| binder.assign(value, to, None)).transpose()
}

/// Binds the WHEN of a trigger to be shown or searched, with its calls as written: `old` is range 0, `new` range 1.
pub fn bind_trigger_condition(
    catalog: &CatalogSnapshot,
    table: &TableDescriptor,
    text: &str,
) -> Result<Expr> {
    let query = over_change(catalog, table, text, &sql_syntax::expression(text)?, Oid::NONE, true)?;
    let only = query.targets.into_iter().next();
    only.map(|target| target.expr).ok_or_else(|| SqlError::internal("a predicate is missing"))
}

/// Binds a trigger's WHEN clause as the output of a query over `old` (range 0) and `new` (range 1). Functions are not inlined:
/// their bodies run with the writer's privileges and search path.
pub fn trigger_condition(
    catalog: &CatalogSnapshot,
    table: &TableDescriptor,
    text: &str,
    tree: &ast::Expr,
    role: Oid,
) -> Result<Query> {
    over_change(catalog, table, text, tree, role, false)
}

fn over_change(
    catalog: &CatalogSnapshot,
    table: &TableDescriptor,
    text: &str,
    tree: &ast::Expr,
    role: Oid,
    as_written: bool,
) -> Result<Query> {
    let session = SessionInfo { role, ..SessionInfo::neutral() };
    let search_path = [table.schema, Oid::PUBLIC];
    let mut params = ParamTypes::default();
    let mut binder = Binder::new(catalog, &search_path, &session, &mut params, text);
    binder.as_written = as_written;
    (binder.names, binder.home) = (Naming::Shown, Some(table.schema));
    binder.push_level();
    let descriptor = Arc::new(Descriptor::Table(table.clone()));
    binder.add_table(&descriptor, "old".to_owned(), false)?;
    binder.add_table(&descriptor, "new".to_owned(), false)?;
    let expr = binder.condition(Clause::TriggerWhen, "WHEN", tree)?;
    let mut subquery = None;
    expr.walk(&mut |e| {
        if matches!(e.kind, ExprKind::Subquery(_)) {
            subquery.get_or_insert(e.at);
        }
    });
    if let Some(at) = subquery {
        let message = "cannot use subquery in trigger WHEN condition";
        return Err(coerce::place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), at));
    }
    let ranges = std::mem::take(&mut binder.level().query.ranges);
    Ok(Query { ranges, targets: vec![Target::of(expr)], ..Query::default() })
}

/// The type that a type name means.
pub fn resolve_type(cx: &mut BindContext<'_>, name: &ast::DataType) -> Result<TypeRef> {
    Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, "").type_name(name)
}

/// The type of `table.column`.
pub fn resolve_column_type(cx: &mut BindContext<'_>, name: &ast::ObjectName) -> Result<TypeRef> {
    Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, "").column_type(name)
}

/// Resolves a relation name. Fails with 42P01 at the name's position if there is no such relation.
pub fn resolve_relation(cx: &mut BindContext<'_>, name: &ast::ObjectName) -> Result<Arc<Descriptor>> {
    Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, "").relation(name)
}

/// Returns the system catalog or system view that a relation name means, if it means one.
pub fn resolve_system_catalog(
    cx: &mut BindContext<'_>,
    name: &ast::ObjectName,
) -> Option<&'static VirtualTable> {
    Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, "").system_catalog(name)
}

/// As `resolve_relation`, for the parts of a name.
pub fn relation_named(cx: &mut BindContext<'_>, name: &[String]) -> Result<Arc<Descriptor>> {
    let parts: Vec<&str> = name.iter().map(String::as_str).collect();
    Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, "").relation_named(&parts, None)
}

struct Binder<'a> {
    catalog: &'a CatalogSnapshot,
    search_path: &'a [Oid],
    session: &'a SessionInfo,
    params: &'a mut ParamTypes,
    text: &'a str,
    levels: Vec<Level>,
    clause: Clause,
    /// The current context, if it forbids a recursive reference.
    working_in: Option<&'static str>,
    names: Naming<'a>,
    /// The text that is traced is that of a new definition, which has no bindings yet.
    traces_new_text: bool,
    /// The schema of the object that stores the text, if that is known.
    home: Option<Oid>,
    /// Those at the end of `text`, parsed on first use.
    bindings: OnceCell<Bindings>,
    /// The tree is only deparsed, so calls keep their arguments as written.
    as_written: bool,
    /// Inside the arguments of a call that `depends_on_domains`.
    needs_domains: bool,
    /// The tree belongs to DDL and is not executed, so no policy is added to it.
    is_unread: bool,
    /// The role whose policies apply: the session's role or a view's owner.
    role: Oid,
    /// The tables whose policies are being bound, and the views whose queries are.
    guarded: Vec<Oid>,
    bodies: inline::Bodies,
    budget: budget::Budget,
    resolved_operators: RefCell<Vec<resolve::ResolvedOperator>>,
}

impl<'a> Binder<'a> {
    fn new(
        catalog: &'a CatalogSnapshot,
        search_path: &'a [Oid],
        session: &'a SessionInfo,
        params: &'a mut ParamTypes,
        text: &'a str,
    ) -> Binder<'a> {
        Binder {
            home: params.home,
            catalog,
            search_path,
            session,
            params,
            text,
            levels: Vec::new(),
            clause: Clause::Select,
            working_in: None,
            names: Naming::Current,
            traces_new_text: false,
            bindings: OnceCell::new(),
            as_written: false,
            needs_domains: false,
            is_unread: false,
            role: session.role,
            guarded: Vec::new(),
            bodies: inline::Bodies::default(),
            budget: budget::Budget::new(text),
            resolved_operators: RefCell::default(),
        }
    }

    fn statement(&mut self, tree: &ast::Statement) -> Result<Bound> {
        match self.written(tree)? {
            Written::Query(query) => Ok(Bound::Query(query)),
            Written::Change(change) => self.rewritten(*change),
        }
    }
}
