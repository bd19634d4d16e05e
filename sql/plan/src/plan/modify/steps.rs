//! Expressions over a changed row that have to wait: for a user-defined function, a sequence, a lock or a subquery.
//! They are cut into steps (`expr::steps`), whose values follow the columns of the row.

use sql_catalog::catalog::{CatalogSnapshot, NEXTVAL};
use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromColumn, Query, SubqueryId, SubqueryKind, Target};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::RowExprs;
use super::by_query::{TARGET, columns_of, over_given, over_row};
use super::default::identity_sequence;
use super::effects::{Effect, has_side_effects};
use crate::expr::{Compiled, Step, StepBuilder};
use crate::plan::QueryPlan;
use crate::plan::select::is_scalar;

/// The steps of some expressions over one row.
#[derive(Debug)]
pub struct RowSteps {
    /// The steps read this many columns of the row. The slots behind these hold the values of the steps.
    pub width: usize,
    pub steps: Vec<Step<StepWork>>,
    /// The step that computes each expression's value.
    pub results: Vec<usize>,
}

#[derive(Debug)]
pub enum StepWork {
    Value(Compiled),
    /// One call, whose arguments are slots.
    Call(Compiled),
    /// A call of `nextval`, whose argument is `sequence`.
    NextValue {
        sequence: Compiled,
        call: Compiled,
    },
    /// The next value of an identity column's sequence.
    Identity(Oid),
    /// A query over the slots in `columns`. The copies with one `id` run once for a row, or once in a statement if they read no slot.
    Subquery {
        plan: Box<QueryPlan>,
        columns: Vec<usize>,
        id: Option<SubqueryId>,
    },
}

/// Plans a query at the level of the expressions, inside the same WITH clauses.
pub(super) type PlanQuery<'a> = &'a dyn Fn(Query) -> QueryPlan;

impl RowExprs {
    /// Expressions whose columns are those of range 0.
    pub(super) fn new(exprs: Vec<Expr>, catalog: &CatalogSnapshot, plan: PlanQuery<'_>) -> Result<RowExprs> {
        if exprs.iter().all(|expr| never_waits(expr, catalog)) {
            return exprs.iter().map(over_row).collect::<Result<_>>().map(RowExprs::Compiled);
        }
        RowSteps::new(exprs, catalog, plan).map(RowExprs::Steps)
    }
}

impl RowSteps {
    pub(super) fn new(
        mut exprs: Vec<Expr>,
        catalog: &CatalogSnapshot,
        plan: PlanQuery<'_>,
    ) -> Result<Box<RowSteps>> {
        let numbers =
            exprs.iter().flat_map(columns_of).map(|(column, _)| usize::try_from(column.column).ok());
        let numbers: Vec<usize> =
            numbers.collect::<Option<_>>().ok_or_else(|| SqlError::not_built("this system column"))?;
        let width = numbers.into_iter().max().unwrap_or(0);
        let may_wait = |expr: &Expr| identity_sequence(expr).is_none() && !never_waits(expr, catalog);
        let column_of_step = |step| column_of_slot(width + step);
        let mut builder = StepBuilder::new(&may_wait, &column_of_step);
        let results = exprs.iter_mut().map(|expr| builder.add(expr)).collect::<Result<_>>()?;
        let steps = builder.finish(|expr| StepWork::new(expr, catalog, plan))?;
        Ok(Box::new(RowSteps { width, steps, results }))
    }
}

impl StepWork {
    /// Compiles a node whose operands do not wait.
    fn new(expr: Expr, catalog: &CatalogSnapshot, plan: PlanQuery<'_>) -> Result<StepWork> {
        Ok(match &expr.kind {
            _ if let Some(sequence) = identity_sequence(&expr) => StepWork::Identity(sequence),
            ExprKind::Subquery(subquery) => {
                let is_comparison = matches!(subquery.kind, SubqueryKind::Quantified { .. });
                let id = (!is_comparison).then_some(subquery.id);
                let (query, columns) = query_of(expr);
                StepWork::Subquery { plan: Box::new(plan(query)), columns, id }
            }
            ExprKind::Call { function: NEXTVAL, args, .. } if let [sequence] = &args[..] => {
                StepWork::NextValue { sequence: over_row(sequence)?, call: over_row(&expr)? }
            }
            ExprKind::Call { function, .. }
                if function.runs_statements() || Effect::of_node(&expr, catalog) >= Effect::Session =>
            {
                StepWork::Call(over_row(&expr)?)
            }
            _ => StepWork::Value(over_row(&expr)?),
        })
    }
}

pub(super) fn never_waits(expr: &Expr, catalog: &CatalogSnapshot) -> bool {
    is_scalar(expr) && !has_side_effects(expr, catalog)
}

fn column_of_slot(slot: usize) -> Result<ColumnRef> {
    let too_many =
        |_| SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "too many calls in the expressions of one row");
    Ok(ColumnRef { levels_up: 0, range: TARGET, column: i16::try_from(slot + 1).map_err(too_many)? })
}

/// Returns the query that computes an expression, and the slots that it is given.
fn query_of(expr: Expr) -> (Query, Vec<usize>) {
    let read = columns_of(&expr).into_iter();
    let read: Vec<_> =
        read.map(|(it, ty)| FromColumn { name: String::new(), ty, number: it.column }).collect();
    match read.is_empty() {
        true => (Query { targets: vec![Target::of(expr)], ..Query::default() }, vec![]),
        false => over_given(vec![expr], read),
    }
}
