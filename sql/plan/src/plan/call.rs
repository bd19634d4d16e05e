//! `SELECT f(…)` where `f` is a user-defined function: its statements run in place of the query, without an executor around
//! them. And CALL, which runs a procedure.

use super::select::{is_one_select, is_scalar};
use super::{PlanContext, PlanKind};
use crate::bind::{self, ParamTypes};
use crate::catalog::FunctionColumn;
use crate::expr::{Compiled, compile};
use crate::ir::{Expr, ExprKind, OutputColumn, Query};
use crate::privilege::Object;
use crate::words::Privileges;
use crate::{Oid, Result, SqlError};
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
    pub args: Vec<Compiled>,
    pub types: Vec<Oid>,
    /// Which of the statement's arguments are output arguments; `None`: there are none.
    pub results: Vec<Option<usize>>,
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
    let args = bound.args.iter().map(|arg| compile(arg, &|_| None)).collect::<Result<_>>()?;
    let types = bind::call_types(&bound.args);
    let plan = ProcedurePlan { procedure: procedure.oid, args, types, results: bound.results };
    Ok((PlanKind::Procedure(Box::new(plan)), (!columns.is_empty()).then_some(columns)))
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
    if !function.runs_statements() || !is_lone || !args.iter().all(is_scalar) {
        return Ok(None);
    }
    let filter = query.filter.as_ref().map(|filter| compile(filter, &|_| None)).transpose()?;
    Ok(Some(CallPlan { filter, ..CallPlan::new(*function, args)? }))
}
