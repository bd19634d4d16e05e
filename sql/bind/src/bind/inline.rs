//! Inlining of user-defined functions: a body that is one query replaces the call.
//!
//! The body is bound on its own, with the function's arguments as parameters; then the call's arguments stand in for the
//! parameters. Any other body runs statements, so its call is not inlined (`user_call`). `set_function` inlines calls in FROM.

mod set_function;

pub use set_function::inline_set_functions;

use sql_catalog::catalog::{CatalogSnapshot, FunctionDescriptor};
use sql_catalog::ir::{
    Bound, Distinct, Expr, ExprKind, Offset, Properties, Query, Rewrite, Subquery, SubqueryId, SubqueryKind,
    can_substitute, rewrite,
};
use sql_catalog::privilege::{Object, need};
use sql_syntax::words::{FunctionLanguage, Privileges};
use sql_syntax::{Body, only_value};
use sql_types::registry::{CastContext, Registry};
use sql_types::types::scalar::is_reg;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

use super::body::as_read;
use super::coerce::place;
use super::row::null_value_test;
use super::scope::Clause;
use super::stored::Naming;
use super::volatility::{may_change, text_cast_types};
use super::walk::{children, has_subquery};
use super::{Binder, ParamTypes};

/// An expression may have this many levels after inlining.
const MAX_LEVELS: usize = 4000;
/// Default arguments may call functions with defaults of their own to this depth.
const MAX_DEFAULTS: usize = 16;

/// The state of function inlining.
#[derive(Clone, Debug)]
pub(super) struct Bodies {
    /// The functions being inlined around this text. A recursive call of one of them is not inlined.
    around: Vec<Oid>,
    /// The statement's remaining inlining budget.
    left: usize,
    /// The number of default arguments being bound around this text.
    defaults: usize,
    /// The outermost call is in a stored expression.
    is_in_stored: bool,
    /// One of the functions sets how dates and times are read.
    has_time_settings: bool,
}

impl Bodies {
    /// The state for a default argument. Fails with 54001 where defaults call each other too deeply.
    pub(super) fn for_default(&self) -> Result<Bodies> {
        if self.defaults == MAX_DEFAULTS {
            return Err(sql_types::stack::too_deep());
        }
        Ok(Bodies { defaults: self.defaults + 1, ..Bodies::default() })
    }

    /// Whether the text is bound once for all sessions, but has to read dates and times as the one that evaluates it does.
    pub(super) fn follows_writer(&self) -> bool {
        self.is_in_stored && !self.has_time_settings
    }

    /// Whether the text is the body of a function.
    pub(super) fn is_inside(&self) -> bool {
        !self.around.is_empty()
    }
}

impl Default for Bodies {
    fn default() -> Bodies {
        Bodies { around: vec![], left: 1000, defaults: 0, is_in_stored: false, has_time_settings: false }
    }
}

impl Binder<'_> {
    /// The call of a function as its body over the call's arguments, of the declared types; `None`: it has to be called.
    pub(super) fn inlined(
        &mut self,
        function: &FunctionDescriptor,
        args: &[Expr],
        at: Offset,
    ) -> Result<Option<Expr>> {
        if function.constructor_of.is_some() {
            let call = |function| ExprKind::Call { function, operator: Oid::NONE, args: args.to_vec() };
            let own = Registry::get().range_constructor(&function.body);
            return Ok(own.map(|own| Expr::new(call(own.oid), function.returns).with_at(at)));
        }
        if !self.may_inline_here(function) {
            return Ok(None);
        }
        let Some(query) = self.bound_body(function, args, at)? else { return Ok(None) };
        if !self.can_inline(function, &query, args) || !self.may_read(&query) {
            return Ok(None);
        }
        let Some(body) = value_of(query).filter(|body| self.acts_as_call(function, body, args)) else {
            return Ok(None);
        };
        let Some(body) = with_arguments(body, args, function.strict)? else { return Ok(None) };
        let returns = self.base_type(function.returns);
        if returns.oid == Oid::RECORD || !self.can_coerce(body.ty.oid, returns.oid, CastContext::Assignment) {
            return Ok(None);
        }
        let value = self.coerce(body, returns.oid, CastContext::Assignment)?.with_at(at);
        let is_domain = returns.oid != function.returns.oid;
        let value = if is_domain { self.apply_typmod(value, returns, false) } else { value };
        let value = if self.needs_domains { self.with_base_cast(value) } else { value };
        let value = self.in_domain(self.with_call_collation(value, args, returns), function.returns);
        if value.size().0 > MAX_LEVELS {
            return Ok(None);
        }
        self.require_execute(function)?;
        let is_guarded = function.strict && !args.is_empty();
        Ok(Some(if is_guarded { unless_null(self.catalog, value, args.to_vec()) } else { value }))
    }

    /// Whether the call is part of an index, a generated column or the like. These cannot run every function as a call, and
    /// have to give the values that they have stored.
    fn is_in_stored_expression(&self) -> bool {
        self.clause == Clause::Default || self.bodies.is_in_stored
    }

    /// Whether the function's declaration and the place of its call allow inlining.
    fn may_inline_here(&self, function: &FunctionDescriptor) -> bool {
        let is_value = !function.returns_set && function.columns.is_empty();
        // Other settings act when values are printed.
        let has_settings = function.settings.iter().any(|(name, _)| name != "search_path");
        // A grouping set may have a call as its key and leave out an expression that equals the body.
        let may_be_key =
            self.clause != Clause::Where && self.levels.last().is_some_and(|level| level.has_grouping_sets);
        is_value
            && self.can_bind_body(function)
            && !may_be_key
            && (!has_settings || self.is_stored() || self.clause == Clause::Default)
    }

    /// Whether the function's body can be bound here, within the statement's budget and without recursion.
    fn can_bind_body(&self, function: &FunctionDescriptor) -> bool {
        // The fields of a record are known only when it is there.
        !function.args.iter().any(|arg| arg.ty.oid == Oid::RECORD)
            && self.bodies.left > 0
            && !self.budget.is_low()
            && !self.bodies.around.contains(&function.oid)
    }

    /// Binds a body that is one query, over the function's parameters.
    fn bound_body(
        &mut self,
        function: &FunctionDescriptor,
        args: &[Expr],
        at: Offset,
    ) -> Result<Option<Query>> {
        // An unquoted body was bound before it had a caller.
        let mut params = ParamTypes::of_function(self.catalog, function);
        if function.unquoted.is_none() {
            params = params.with_collations(args.iter().map(|arg| arg.ty.collation).collect());
        }
        let own = match &function.settings[..] {
            [] => None,
            settings => match self.session.under_settings(settings, self.catalog) {
                Ok(own) => Some(own),
                // The call reports the error.
                Err(_) => return Ok(None),
            },
        };
        let (path, session) = match &own {
            Some(own) => (&*own.search_path, own),
            None => (self.search_path, self.session),
        };
        let Some(text) = query_of(&*as_read(function, session)?)? else { return Ok(None) };
        let statements = sql_syntax::parse(&text)?;
        let [statement] = &statements[..] else { return Ok(None) };
        let Body::Bindable(tree) = &statement.body else { return Ok(None) };
        let mut inner = Binder::new(self.catalog, path, session, &mut params, &text);
        inner.names = function.stored_queries().first().map_or(Naming::Current, Naming::Stored);
        inner.budget = self.budget.for_text(&text);
        inner.bodies = self.bodies.clone();
        inner.bodies.around.push(function.oid);
        inner.bodies.is_in_stored = self.is_in_stored_expression();
        inner.bodies.has_time_settings |= function.settings.iter().any(|(name, _)| {
            ["timezone", "datestyle", "intervalstyle"].iter().any(|known| name.eq_ignore_ascii_case(known))
        });
        inner.guarded.clone_from(&self.guarded);
        let bound = inner.statement(tree);
        self.bodies.left = inner.bodies.left.saturating_sub(1);
        let fails_when_run = function.has_own_session()
            || (function.language == FunctionLanguage::PlPgSql && !self.is_in_stored_expression());
        let is_query = matches!(**tree, sqlparser::ast::Statement::Query(_));
        match bound {
            Ok(Bound::Query(query)) => Ok(Some(query)),
            // The planner supports some writes to catalogs that the binder refuses.
            Err(error) if !is_query && error.code() == sql_types::SqlState::FEATURE_NOT_SUPPORTED => Ok(None),
            Err(error) if !fails_when_run => Err(place(error.unplaced(), at)),
            _ => Ok(None),
        }
    }

    /// Whether a value over the function's parameters has the result and the errors of a call with these arguments.
    fn acts_as_call(&self, function: &FunctionDescriptor, body: &Expr, args: &[Expr]) -> bool {
        let runs_query = has_subquery(body);
        // Only a body whose result is the same for every caller can run without its own session state.
        if function.has_own_session() && (runs_query || may_change(body)) {
            return false;
        }
        if self.is_in_stored_expression() {
            return true;
        }
        let has_own_operand = runs_query || rewrite::any(body, &|e| matches!(e.kind, ExprKind::CaseOperand));
        // PostgreSQL inlines the other functions too, and drops their unused arguments.
        let evaluates_args =
            runs_query || function.language == FunctionLanguage::PlPgSql || function.has_own_session();
        let loses_error = |(arg, number): (&Expr, u16)| arg.can_fail() && !always_reads(body, number);
        // An aggregate belongs to the query whose columns it reads.
        let loses_level = |(arg, uses): (&Expr, usize)| {
            uses == 0 && rewrite::any(arg, &|e| matches!(e.kind, ExprKind::Column(c) if c.levels_up > 0))
        };
        let obstacles = [
            function.has_own_session() && self.may_print_names(body),
            has_own_operand && args.iter().any(is_case_operand),
            evaluates_args && !function.strict && args.iter().zip(1..).any(loses_error),
            args.iter().zip(uses_of(body, args.len())).any(loses_level),
            // A FULL JOIN cannot evaluate a subquery over both of its sides.
            runs_query && self.clause == Clause::JoinOn && reads_several_ranges(args),
            runs_query && self.clause == Clause::Call,
        ];
        !obstacles.contains(&true)
    }

    /// Whether a value may convert between texts and the `reg…` types, which depends on the search path.
    fn may_print_names(&self, value: &Expr) -> bool {
        let is_name = |ty: Oid| is_reg(self.element_of(ty).unwrap_or(ty));
        // A literal is resolved when the body is bound.
        let is_converted = |e: &Expr| is_name(e.ty.oid) && !matches!(e.kind, ExprKind::Const(_));
        let may_hold_name = |ty: Oid| is_name(ty) || self.catalog.is_row_type(ty);
        is_name(value.ty.oid)
            || rewrite::any(value, &is_converted)
            || text_cast_types(value).into_iter().any(may_hold_name)
    }

    /// 42501 for a call that inlining hides from `privilege::need`. Without a role, the writer of the table is checked later.
    pub(super) fn require_execute(&self, function: &FunctionDescriptor) -> Result<()> {
        if self.session.role == Oid::NONE {
            return Ok(());
        }
        Object::function(function).require(
            self.catalog,
            self.session.role,
            Privileges::EXECUTE,
            &function.name,
        )
    }

    /// Whether the role has the privileges of a body. A call needs them only if it runs, but the statement would need them anyway.
    fn may_read(&self, body: &Query) -> bool {
        self.session.role == Oid::NONE
            || self.is_in_stored_expression()
            || need::check_query(self.catalog, self.session.role, body).is_ok()
    }

    /// Whether the inlined body would run as often as the call, and see the same rows.
    fn can_inline(&self, function: &FunctionDescriptor, body: &Query, args: &[Expr]) -> bool {
        let catalog = Some(self.catalog);
        // RETURN fails on a second row, with an error of its own.
        if function.language == FunctionLanguage::PlPgSql && !is_expression(body) {
            return false;
        }
        let args_allow = |rewrite| args.iter().all(|arg| arg.properties(catalog).allows(rewrite));
        if is_expression(body) && !body.targets.iter().any(|target| has_subquery(&target.expr)) {
            // The body decides when its arguments are evaluated. PostgreSQL allows that to functions in SQL only.
            let is_call = function.language == FunctionLanguage::PlPgSql && self.clause != Clause::Default;
            return !is_call || args_allow(Rewrite::Prefetch);
        }
        // A subquery runs once for equal arguments, at the statement's snapshot.
        Properties::of_function(function.oid, catalog).allows(Rewrite::Move)
            && body.properties(catalog).allows(Rewrite::Move)
            && args_allow(Rewrite::Move)
    }
}

/// Whether a query only evaluates its select list, once.
fn is_expression(query: &Query) -> bool {
    query.ranges.is_empty()
        && query.ctes.is_empty()
        && query.set_op.is_none()
        && query.windows.is_empty()
        && !query.aggregated
        && !query.targets.iter().any(|target| target.expr.returns_set())
        && matches!(query.distinct, Distinct::No)
        && [&query.filter, &query.having, &query.offset].iter().all(|part| part.is_none())
        && query.limit.as_ref().is_none_or(is_positive)
}

fn is_positive(count: &Expr) -> bool {
    match &count.kind {
        ExprKind::Cast { arg, explicit: false, .. } => is_positive(arg),
        other => matches!(other, ExprKind::Const(Datum::Int4(1..) | Datum::Int8(1..))),
    }
}

/// Whether no conditional keeps a body from evaluating a parameter. Any use inside a subquery counts.
fn always_reads(body: &Expr, number: u16) -> bool {
    match &body.kind {
        ExprKind::Param(own) => *own == number,
        ExprKind::Subquery(_) => uses_of(body, number.into()).last() != Some(&0),
        ExprKind::Case { .. } | ExprKind::Coalesce(_) | ExprKind::And(_) | ExprKind::Or(_) => {
            children(body).first().is_some_and(|first| always_reads(first, number))
        }
        _ => children(body).into_iter().any(|child| always_reads(child, number)),
    }
}

/// Counts the references to each of the first parameters.
fn uses_of(body: &Expr, params: usize) -> Vec<usize> {
    let mut uses = vec![0_usize; params];
    body.walk_deep(&mut |e, _| {
        if let ExprKind::Param(number) = e.kind
            && let Some(count) = uses.get_mut(usize::from(number) - 1)
        {
            *count += 1;
        }
    });
    uses
}

/// Whether a value reads the operand of a simple CASE around it.
fn is_case_operand(value: &Expr) -> bool {
    match &value.kind {
        ExprKind::CaseOperand => true,
        ExprKind::Case { operand: Some(operand), .. } => is_case_operand(operand),
        _ => children(value).into_iter().any(is_case_operand),
    }
}

fn reads_several_ranges(args: &[Expr]) -> bool {
    let (mut first, mut found) = (None, false);
    for arg in args {
        arg.walk(&mut |e| match e.kind {
            ExprKind::Column(c) if c.levels_up == 0 => found |= *first.get_or_insert(c.range) != c.range,
            _ => {}
        });
    }
    found
}

/// The text of a body that only returns the result of a query.
fn query_of(function: &FunctionDescriptor) -> Result<Option<String>> {
    Ok(match function.language {
        FunctionLanguage::Sql => Some(function.source().into_owned()),
        FunctionLanguage::Internal => None,
        FunctionLanguage::PlPgSql => only_value(&function.body)?.map(|value| format!("SELECT {value}")),
    })
}

/// The value of a query's first row; `None` for a query of several columns.
fn value_of(mut query: Query) -> Option<Expr> {
    let mut outputs = query.targets.iter().filter(|target| !target.junk);
    let (Some(only), None) = (outputs.next(), outputs.next()) else { return None };
    if is_expression(&query) {
        return Some(only.expr.clone());
    }
    let (ty, int8) = (only.expr.ty, TypeRef::of(Oid::INT8));
    let one = Expr::constant(Datum::Int8(1), int8);
    query.limit = Some(match query.limit.take().filter(|count| !is_positive(count)) {
        Some(count) => {
            Expr::new(ExprKind::MinMax { greatest: false, function: Oid::NONE, args: vec![count, one] }, int8)
        }
        None => one,
    });
    (query.with_ties, query.of_function) = (false, true);
    let subquery = Subquery { id: SubqueryId::next(), kind: SubqueryKind::Scalar, query };
    Some(Expr::new(ExprKind::Subquery(Box::new(subquery)), ty))
}

/// Puts the arguments in the places of a body's parameters; `None` where an argument must not be copied that often.
/// `strict`: each is also tested for null.
fn with_arguments(mut body: Expr, args: &[Expr], strict: bool) -> Result<Option<Expr>> {
    let uses: Vec<usize> =
        uses_of(&body, args.len()).into_iter().map(|uses| uses + usize::from(strict)).collect();
    if super::aggregate::aggregates_only_parameters(&body)
        || !can_substitute(args.iter().zip(uses.iter().copied()))
    {
        return Ok(None);
    }
    let mut depth = u16::from(matches!(&body.kind, ExprKind::Subquery(it) if it.query.of_function));
    rewrite::expr(&mut body, 0, &mut |e, inside| {
        if let ExprKind::Param(n) = e.kind
            && let Some(arg) = args.get(usize::from(n) - 1)
        {
            depth = depth.max(inside);
            *e = arg.clone();
            rewrite::sink(e, inside)?;
        }
        Ok(())
    })?;
    let once = |arg: &Expr| {
        !arg.properties(None).allows(Rewrite::Move)
            || rewrite::any(arg, &|e| match &e.kind {
                // A value that the enclosing query computes must not move into a subquery.
                ExprKind::Subquery(_)
                | ExprKind::Aggregate(_)
                | ExprKind::Window(_)
                | ExprKind::Grouping(_) => depth > 0,
                ExprKind::SetCall { .. } => true,
                _ => false,
            })
    };
    let repeats = args.iter().zip(&uses).any(|(arg, uses)| once(arg) && (*uses != 1 || depth > 0));
    Ok((!repeats).then_some(body))
}

/// A STRICT function returns null without evaluating its body if an argument is null.
fn unless_null(catalog: &CatalogSnapshot, value: Expr, args: Vec<Expr>) -> Expr {
    let (ty, at) = (value.ty, value.at);
    let is_null = |arg| null_value_test(catalog, arg, false);
    let any = Expr::new(ExprKind::Or(args.into_iter().map(is_null).collect()), TypeRef::of(Oid::BOOL));
    let arms = vec![(any, Expr::constant(Datum::Null, ty))];
    let kind = ExprKind::Case { operand: None, arms, otherwise: Some(Box::new(value)) };
    Expr::new(kind, ty).with_at(at)
}
