//! Calls of user-defined functions that run once, before their query: `WHERE tenant = current_tenant()`. Their results are
//! parameters behind the statement's own, so they bound indexes and prune partitions in either executor.
//!
//! A call is taken if it is not volatile, reads no row, and a predicate compares a column with it. If one fails, the query
//! runs as it is written, and so fails only if a row reaches the call.
//!
//! So is a subquery without FROM under OR, as in `owner = (SELECT current_setting('app.user')::int) OR …`. Elsewhere, or if it cannot
//! fail, it is read first anyway (`nested::lift`).

use sql_bind::bind::same_expr;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{
    CteBody, Distinct, Expr, ExprKind, FromItem, FromKind, Query, Rewrite, SubqueryKind, rewrite,
};
use sql_types::{Oid, Result};

use super::call::CallPlan;
use super::key_subquery::readers;
use super::nested::parameter;
use super::never_fails;
use super::query::QueryPlan;
use super::select::{is_one_select, is_scalar};
use crate::expr::{Compiled, EvalContext, compile};

/// A query has at most this many such calls. Further ones stay in their places.
const MAX_CALLS: usize = 64;

#[derive(Debug)]
pub struct StableCalls {
    /// The number of parameters that the query uses itself.
    pub params: usize,
    /// The arguments of a call may read the results of those before it.
    pub calls: Vec<StableCall>,
    /// The functions in the calls and their arguments.
    pub functions: Vec<Oid>,
    /// The query over their results.
    pub rest: QueryPlan,
}

#[derive(Debug)]
pub enum StableCall {
    Function(CallPlan),
    /// The select list of a subquery.
    Value(Compiled),
}

impl StableCalls {
    /// `None`: the query has no such call.
    pub(super) fn of(query: &Query, eval: &EvalContext<'_>) -> Result<Option<StableCalls>> {
        let (catalog, mut params, mut has_calls) = (eval.call.catalog, 0_usize, false);
        query.for_each_query(0, &mut |query, _| {
            query.for_each_expr(&mut |e| {
                e.walk(&mut |e| match e.kind {
                    ExprKind::Param(number) => params = params.max(usize::from(number)),
                    ExprKind::Call { function, .. } => has_calls |= function >= Oid::FIRST_USER,
                    ExprKind::Or(_) => has_calls = has_calls || rewrite::any(e, &|e| value_of(e).is_some()),
                    _ => {}
                });
            });
        });
        if !has_calls
            || params + MAX_CALLS > usize::from(u16::MAX)
            || query.properties(Some(catalog)).changes_settings
        {
            return Ok(None);
        }
        let (mut rest, mut finder) = (query.clone(), CallFinder { catalog, params, calls: vec![] });
        finder.query(&mut rest)?;
        if finder.calls.is_empty() {
            return Ok(None);
        }
        let mut functions = vec![];
        for (call, _) in &finder.calls {
            call.walk(&mut |e| {
                if let ExprKind::Call { function, .. } = e.kind {
                    functions.push(function);
                }
            });
        }
        let calls = finder.calls.into_iter().map(|(_, plan)| plan).collect();
        Ok(Some(StableCalls {
            params,
            calls,
            functions,
            rest: QueryPlan::shaped(rest, eval)?.with_calls_in_place(),
        }))
    }
}

struct CallFinder<'c> {
    catalog: &'c CatalogSnapshot,
    params: usize,
    calls: Vec<(Expr, StableCall)>,
}

impl CallFinder<'_> {
    fn query(&mut self, query: &mut Query) -> Result<()> {
        for at in 0..query.ctes.len() {
            if readers(query, at as u32) > 0
                && let CteBody::Query(body) = &mut query.ctes[at].body
            {
                self.query(body)?;
            }
        }
        for entry in &mut query.ranges {
            if let FromKind::Subquery { query, .. } = &mut entry.kind {
                self.query(query)?;
            }
        }
        if let Some(set_op) = &mut query.set_op {
            self.query(&mut set_op.left)?;
            self.query(&mut set_op.right)?;
        }
        query.from.iter_mut().try_for_each(|item| self.join(item))?;
        query.filter.iter_mut().try_for_each(|filter| self.predicate(filter, false))?;
        if has_subquery_in_key(query) {
            return Ok(());
        }
        query.targets.iter_mut().try_for_each(|target| self.subqueries(&mut target.expr))
    }

    fn join(&mut self, item: &mut FromItem) -> Result<()> {
        let FromItem::Join { left, right, on, .. } = item else { return Ok(()) };
        self.join(left)?;
        self.join(right)?;
        on.iter_mut().try_for_each(|on| self.predicate(on, false))
    }

    fn predicate(&mut self, e: &mut Expr, is_under_or: bool) -> Result<()> {
        let is_under_or = is_under_or || matches!(e.kind, ExprKind::Or(_));
        if is_under_or {
            self.subquery_operands(e)?;
        }
        match &mut e.kind {
            ExprKind::And(parts) | ExprKind::Or(parts) => {
                // The constant in `$1 IS NULL OR a = f($1)` may make the call needless.
                let is_constant = |e: &Expr| !reads_rows(e) && !e.properties(Some(self.catalog)).is_stable;
                if parts.iter().any(is_constant) {
                    return Ok(());
                }
                return parts.iter_mut().try_for_each(|part| self.predicate(part, is_under_or));
            }
            ExprKind::Not(arg) => return self.predicate(arg, is_under_or),
            ExprKind::Call { operator, args, .. }
                if *operator != Oid::NONE && args.iter().any(reads_rows) =>
            {
                args.iter_mut().filter(|arg| !reads_rows(arg)).try_for_each(|arg| self.operand(arg))?;
            }
            ExprKind::ArrayOp { left, array, .. } if reads_rows(left) && !reads_rows(array) => {
                self.operand(array)?
            }
            _ => {}
        }
        self.subqueries(e)
    }

    /// Searches the subqueries that no conditional guards. The body of a function is planned only when it is called.
    fn subqueries(&mut self, e: &mut Expr) -> Result<()> {
        match &mut e.kind {
            ExprKind::Subquery(subquery) if !subquery.query.of_function => self.query(&mut subquery.query),
            _ => unconditional_operands(e, &mut |operand| self.subqueries(operand)),
        }
    }

    /// Replaces the calls in a value that reads no row, innermost first.
    fn operand(&mut self, e: &mut Expr) -> Result<()> {
        unconditional_operands(e, &mut |operand| self.operand(operand))?;
        let ExprKind::Call { function, args, .. } = &e.kind else { return Ok(()) };
        let is_stable =
            *function >= Oid::FIRST_USER && e.properties(Some(self.catalog)).allows(Rewrite::Move);
        if !is_stable || e.ty.oid == Oid::RECORD || !args.iter().all(is_scalar) {
            return Ok(());
        }
        let call = StableCall::Function(CallPlan::new(*function, args)?);
        if let Some(result) = self.result_of(e, call)? {
            e.kind = result;
        }
        Ok(())
    }

    /// Replaces the subqueries without FROM that a column is compared with.
    fn subquery_operands(&mut self, e: &mut Expr) -> Result<()> {
        let operands: Vec<&mut Expr> = match &mut e.kind {
            ExprKind::Call { operator, args, .. }
                if *operator != Oid::NONE && args.iter().any(reads_column) =>
            {
                args.iter_mut().collect()
            }
            ExprKind::ArrayOp { left, array, .. } if reads_column(left) => vec![array],
            _ => return Ok(()),
        };
        for operand in operands {
            let is_stable = |value: &&Expr| value.properties(Some(self.catalog)).allows(Rewrite::Move);
            let Some(mut value) = value_of(operand).filter(is_stable).cloned() else { continue };
            let known = self.calls.len();
            self.operand(&mut value)?;
            let result = match &value.kind {
                ExprKind::Param(_) => Some(value.kind.clone()),
                _ if is_scalar(&value) => {
                    self.result_of(&value, StableCall::Value(compile(&value, &|_| None)?))?
                }
                _ => None,
            };
            match result {
                Some(result) => operand.kind = result,
                None => self.calls.truncate(known),
            }
        }
        Ok(())
    }

    /// The parameter that has the result of a call. `None`: there are too many.
    fn result_of(&mut self, e: &Expr, call: StableCall) -> Result<Option<ExprKind>> {
        let at = self.calls.iter().position(|(known, _)| same_expr(known, e)).unwrap_or(self.calls.len());
        if at == MAX_CALLS {
            return Ok(None);
        }
        if at == self.calls.len() {
            self.calls.push((e.clone(), call));
        }
        parameter(self.params + at).map(Some)
    }
}

/// The expression of `(SELECT expression)`, if it reads no row and may fail.
fn value_of(e: &Expr) -> Option<&Expr> {
    let ExprKind::Subquery(subquery) = &e.kind else { return None };
    let (SubqueryKind::Scalar, query @ Query { filter: None, limit: None, offset: None, .. }) =
        (&subquery.kind, &subquery.query)
    else {
        return None;
    };
    let [target] = &query.targets[..] else { return None };
    let is_bare =
        is_one_select(query) && query.ranges.is_empty() && query.order_by.is_empty() && !query.of_function;
    (is_bare && e.ty.oid != Oid::RECORD && !reads_rows(&target.expr) && !never_fails(query))
        .then_some(&target.expr)
}

fn reads_column(e: &Expr) -> bool {
    rewrite::any(e, &|e| matches!(e.kind, ExprKind::Column(_)))
}

/// An output is matched with a grouping or sort key by its expression, so it cannot change alone.
fn has_subquery_in_key(query: &Query) -> bool {
    let distinct: &[Expr] = if let Distinct::On(keys) = &query.distinct { keys } else { &[] };
    let sorted = query.order_by.iter().chain(query.windows.iter().flat_map(|window| &window.order_by));
    let partitions = query.windows.iter().flat_map(|window| &window.partition_by);
    let mut keys = sorted.map(|key| &key.expr).chain(partitions).chain(distinct).chain(&query.group_by);
    keys.any(|key| rewrite::any(key, &|e| matches!(e.kind, ExprKind::Subquery(_))))
}

/// Visits the operands that are evaluated whenever the expression is.
fn unconditional_operands(e: &mut Expr, visit: &mut dyn FnMut(&mut Expr) -> Result<()>) -> Result<()> {
    match &mut e.kind {
        ExprKind::Case { .. } | ExprKind::Call { function: Oid::SQL_JSON | Oid::SQL_JSON_STABLE, .. } => {
            Ok(())
        }
        ExprKind::And(parts) | ExprKind::Or(parts) | ExprKind::Coalesce(parts) => {
            parts.first_mut().map_or(Ok(()), visit)
        }
        _ => rewrite::children(e, visit),
    }
}

fn reads_rows(e: &Expr) -> bool {
    rewrite::any(e, &|e| matches!(e.kind, ExprKind::Column(_) | ExprKind::Subquery(_)))
}
