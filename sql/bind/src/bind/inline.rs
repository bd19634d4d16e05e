//! Inlining of user-defined functions: a body that is one query replaces the call.
//!
//! The body is bound on its own, with the function's arguments as parameters; then the call's arguments stand in for the
//! parameters. Any other body runs statements, so its call is not inlined (`user_call`).

use super::coerce::place;
use super::row::null_value_test;
use super::scope::Clause;
use super::stored::Naming;
use super::volatility::may_change;
use super::{Binder, ParamTypes};
use crate::catalog::{CatalogSnapshot, FunctionDescriptor};
use crate::ir::{
    Bound, Distinct, Expr, ExprKind, Offset, Properties, Query, Rewrite, Subquery, SubqueryId, SubqueryKind,
    rewrite,
};
use crate::privilege::Object;
use crate::registry::{CastContext, Registry};
use crate::syntax::{self, Body, only_value};
use crate::types::{Datum, TypeRef};
use crate::words::{FunctionLanguage, Privileges};
use crate::{Oid, Result};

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
}

impl Bodies {
    /// The state for a default argument. Fails with 54001 where defaults call each other too deeply.
    pub(super) fn for_default(&self) -> Result<Bodies> {
        if self.defaults == MAX_DEFAULTS {
            return Err(syntax::too_deep());
        }
        Ok(Bodies { defaults: self.defaults + 1, ..Bodies::default() })
    }

    /// Whether the text is the body of a function.
    pub(super) fn is_inside(&self) -> bool {
        !self.around.is_empty()
    }
}

impl Default for Bodies {
    fn default() -> Bodies {
        Bodies { around: vec![], left: 1000, defaults: 0 }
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
        let is_value = !function.returns_set && function.columns.is_empty();
        // The fields of a record are known only when it is there.
        let takes_record = function.args.iter().any(|arg| arg.ty.oid == Oid::RECORD);
        if !is_value || takes_record || self.bodies.left == 0 || self.bodies.around.contains(&function.oid) {
            return Ok(None);
        }
        // Other settings act when values are printed.
        let has_settings = function.settings.iter().any(|(name, _)| name != "search_path");
        if has_settings && !self.is_stored() && self.clause != Clause::Default {
            return Ok(None);
        }
        let Some(text) = query_of(function)? else { return Ok(None) };
        let statements = syntax::parse(&text)?;
        let [statement] = &statements[..] else { return Ok(None) };
        let Body::Bindable(tree) = &statement.body else { return Ok(None) };
        // An unquoted body was bound before it had a caller.
        let collations =
            args.iter().filter(|_| function.unquoted.is_none()).map(|arg| arg.ty.collation).collect();
        let mut params = ParamTypes::of_function(self.catalog, function).with_collations(collations);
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
        let mut inner = Binder::new(self.catalog, path, session, &mut params, &text);
        inner.names = function.stored_queries().first().map_or(Naming::Current, Naming::Stored);
        inner.budget = self.budget.for_text(&text);
        inner.bodies = self.bodies.clone();
        inner.bodies.around.push(function.oid);
        inner.guarded.clone_from(&self.guarded);
        let bound = syntax::with_deep_stack(statement.nesting, || inner.statement(tree));
        self.bodies.left = inner.bodies.left.saturating_sub(1);
        if bound.is_err() && function.has_own_session() {
            return Ok(None);
        }
        let Bound::Query(query) = bound.map_err(|e| place(e.unplaced(), at))? else { return Ok(None) };
        // Only a body whose result is the same for every caller can run without its own session state.
        if function.has_own_session()
            && (!query.ranges.is_empty() || query.targets.iter().any(|t| needs_session(&t.expr)))
        {
            return Ok(None);
        }
        if !self.can_inline(function, &query, args) {
            return Ok(None);
        }
        let returns = self.base_type(function.returns);
        let Some(body) = with_arguments(query, args, function.strict).transpose()? else { return Ok(None) };
        if returns.oid == Oid::RECORD || !self.can_coerce(body.ty.oid, returns.oid, CastContext::Assignment) {
            return Ok(None);
        }
        let value = self.coerce(body, returns.oid, CastContext::Assignment)?.with_at(at);
        let value = self.in_domain(self.with_call_collation(value, args), function.returns);
        if value.size().0 > MAX_LEVELS {
            return Ok(None);
        }
        self.require_execute(function)?;
        let is_guarded = function.strict && !args.is_empty();
        Ok(Some(if is_guarded { unless_null(self.catalog, value, args.to_vec()) } else { value }))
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

    /// Whether the inlined body would run as often as the call, and see the same rows.
    fn can_inline(&self, function: &FunctionDescriptor, body: &Query, args: &[Expr]) -> bool {
        let catalog = Some(self.catalog);
        let has_subquery = |e: &Expr| rewrite::any(e, &|e| matches!(e.kind, ExprKind::Subquery(_)));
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

fn needs_session(value: &Expr) -> bool {
    may_change(value) || rewrite::any(value, &|e| matches!(e.kind, ExprKind::Subquery(_)))
}

/// The text of a body that only returns the result of a query.
fn query_of(function: &FunctionDescriptor) -> Result<Option<String>> {
    Ok(match function.language {
        FunctionLanguage::Sql => Some(function.source().into_owned()),
        FunctionLanguage::Internal => None,
        FunctionLanguage::PlPgSql => only_value(&function.body)?.map(|value| format!("SELECT {value}")),
    })
}

/// The value of a query over a function's parameters, with the arguments in their places; `None` for a query of several
/// columns, and where an argument would be computed more often than it is written. `strict`: each is also tested for null.
fn with_arguments(mut query: Query, args: &[Expr], strict: bool) -> Option<Result<Expr>> {
    let mut outputs = query.targets.iter().filter(|target| !target.junk);
    let (Some(only), None) = (outputs.next(), outputs.next()) else { return None };
    let only = only.expr.clone();
    let is_expression = is_expression(&query);
    let mut depth = u16::from(!is_expression);
    let ty = only.ty;
    let mut body = if is_expression {
        only
    } else {
        // A function returns its query's first row.
        let one = Expr::constant(Datum::Int8(1), TypeRef::of(Oid::INT8));
        query.limit.get_or_insert(one);
        query.of_function = true;
        let subquery = Subquery { id: SubqueryId::next(), kind: SubqueryKind::Scalar, query };
        Expr::new(ExprKind::Subquery(Box::new(subquery)), ty)
    };
    if super::aggregate::aggregates_only_parameters(&body) {
        return None;
    }
    let mut uses = vec![usize::from(strict); args.len()];
    let replaced = rewrite::expr(&mut body, 0, &mut |e, inside| {
        if let ExprKind::Param(n) = e.kind
            && let Some(arg) = args.get(usize::from(n) - 1)
        {
            uses[usize::from(n) - 1] += 1;
            depth = depth.max(inside);
            *e = arg.clone();
            rewrite::sink(e, inside)?;
        }
        Ok(())
    });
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
    (!repeats).then_some(replaced.map(|()| body))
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
