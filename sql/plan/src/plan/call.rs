//! `SELECT f(…)` where `f` is a user-defined function: its statements run in place of the query, without an executor around
//! them. And CALL, which runs a procedure.

use super::select::{is_one_select, is_scalar};
use super::{PlanContext, PlanKind, QueryPlan, has_subquery, waits};
use crate::expr::{Compiled, compile};
use sql_bind::bind::{self, ParamTypes};
use sql_catalog::catalog::FunctionColumn;
use sql_catalog::ir::{Expr, ExprKind, OutputColumn, Query, Target};
use sql_catalog::privilege::{Object, need};
use sql_syntax::words::Privileges;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast;

/// A call with its arguments, of the function's own types.
#[derive(Debug)]
pub struct CallPlan {
    pub function: Oid,
    pub args: Vec<Compiled>,
    pub types: Vec<Oid>,
    /// The query's WHERE. Only `pg_commit_mark` has one here: the client libraries send that query with every commit.
    pub filter: Option<Compiled>,
}

impl CallPlan {
    pub(super) fn new(function: Oid, args: &[Expr]) -> Result<CallPlan> {
        let types = bind::call_types(args);
        let args = args.iter().map(|arg| compile(arg, &|_| None)).collect::<Result<_>>()?;
        Ok(CallPlan { function, args, types, filter: None })
    }
}

/// CALL.
#[derive(Debug)]
pub struct ProcedurePlan {
    pub procedure: Oid,
    /// Of the types that it takes.
    pub args: ProcedureArgs,
    pub types: Vec<Oid>,
    /// Which of the statement's arguments are output arguments; `None`: there are none.
    pub results: Vec<Option<usize>>,
}

#[derive(Debug)]
pub enum ProcedureArgs {
    Compiled(Vec<Compiled>),
    /// They have calls that run statements or wait, and are the one row of this query.
    Query(Box<QueryPlan>),
}

/// Plans `CALL name(…)`; its columns are what the procedure returns.
pub(super) fn plan_procedure(
    cx: &PlanContext,
    text: &str,
    call: &ast::Function,
    types: &mut ParamTypes,
) -> Result<(PlanKind, Option<Vec<OutputColumn>>)> {
    let bound = bind::bind_call(&mut cx.bind_context(types), text, call)?;
    let catalog = &cx.catalog;
    let procedure = catalog.function(bound.procedure);
    let procedure = procedure.ok_or_else(|| SqlError::internal("a procedure without its descriptor"))?;
    let object = Object::function(procedure);
    if let Err(denied) = object.require(catalog, cx.info.role, Privileges::EXECUTE, &procedure.name) {
        return Ok((PlanKind::Denied(denied), None));
    }
    let column =
        |c: &FunctionColumn| OutputColumn { name: c.name.clone(), ty: catalog.base_type(c.ty), origin: None };
    let columns: Vec<OutputColumn> = procedure.columns.iter().map(column).collect();
    let types = bind::call_types(&bound.args);
    let args = if bound.args.iter().all(is_immediate) {
        ProcedureArgs::Compiled(bound.args.iter().map(|arg| compile(arg, &|_| None)).collect::<Result<_>>()?)
    } else if bound.args.iter().any(has_subquery) {
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "cannot use subquery in CALL argument"));
    } else {
        let query = Query { targets: bound.args.into_iter().map(Target::of).collect(), ..Query::default() };
        if let Err(denied) = need::check_query(catalog, cx.info.role, &query) {
            return Ok((PlanKind::Denied(denied), None));
        }
        ProcedureArgs::Query(Box::new(QueryPlan::new(query)))
    };
    let plan = ProcedurePlan { procedure: procedure.oid, args, types, results: bound.results };
    Ok((PlanKind::Procedure(Box::new(plan)), (!columns.is_empty()).then_some(columns)))
}

/// Whether an argument needs no executor.
fn is_immediate(arg: &Expr) -> bool {
    is_scalar(arg) && !waits(arg)
}

/// The plan of a query that is such a call.
pub(super) fn lone_call(query: &Query) -> Result<Option<CallPlan>> {
    let [target] = &query.targets[..] else { return Ok(None) };
    let ExprKind::Call { function, args, .. } = &target.expr.kind else { return Ok(None) };
    let is_lone = query.from.is_empty()
        && query.filter.as_ref().is_none_or(|filter| *function == Oid::PG_COMMIT_MARK && is_scalar(filter))
        && query.limit.is_none()
        && query.offset.is_none()
        && is_one_select(query);
    if !function.runs_statements() || !is_lone || !args.iter().all(is_immediate) {
        return Ok(None);
    }
    let filter = query.filter.as_ref().map(|filter| compile(filter, &|_| None)).transpose()?;
    Ok(Some(CallPlan { filter, ..CallPlan::new(*function, args)? }))
}
