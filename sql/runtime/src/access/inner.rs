//! Runs statements inside a statement: those of functions, and those that the server runs for itself.

use super::newest::Restart;
use super::sink::AllRows;
use super::{ExecContext, lock};
use sql_bind::bind::ParamTypes;
use sql_catalog::ir::OutputColumn;
use sql_plan::expr::routine::shape_of;
use sql_plan::plan::{Plans, plan_inner};
use sql_syntax::Fragment;
use sql_types::types::Datum;
use sql_types::{Result, SqlError};
use txn::{Access, TxnOptions};

/// What a statement gave.
pub struct StatementResult {
    /// `None`: the statement returns no rows.
    pub columns: Option<Vec<OutputColumn>>,
    pub rows: Vec<Vec<Datum>>,
    /// Rows that it gave or changed.
    pub count: u64,
}

/// Runs one statement in the transaction of `cx`, with a snapshot of its own under READ COMMITTED.
pub async fn run_inner(
    plans: &Plans,
    text: &Fragment,
    params: ParamTypes,
    values: Vec<Datum>,
    cx: &mut ExecContext<'_>,
) -> Result<StatementResult> {
    let plan = plan_inner(plans, text, params, cx.txn.catalog().shared(), cx.info)?;
    cx.txn.restart = Restart::Impossible;
    lock::lock_tables(cx, &plan).await?;
    cx.txn.start_fresh_statement(cx.node).await?;
    let mut rows = AllRows::default();
    let tag = cx.runner.run_plan(&plan, values, cx, &mut rows).await.map_err(SqlError::without_replanning)?;
    // Tags of statements with rows end in their number.
    let count = tag.rsplit(' ').next().and_then(|n| n.parse().ok()).unwrap_or(0);
    Ok(StatementResult { columns: plan.columns.clone(), rows: rows.0, count })
}

/// The rows of a query that a function got as text, each a record. It may change nothing.
pub async fn queried(text: &str, cx: &mut ExecContext<'_>) -> Result<Vec<Datum>> {
    let (plans, text) = (Plans::default(), Fragment::from(text));
    // A read-only transaction would let PREPARE and DEALLOCATE run, and no rollback undoes them.
    let planned = plan_inner(&plans, &text, ParamTypes::default(), cx.txn.catalog().shared(), cx.info)?;
    let columns =
        planned.columns.as_ref().ok_or_else(|| SqlError::not_built("a function over what is no query"))?;
    let (outer, options) = (cx.txn.outer_statement(), cx.txn.options());
    cx.txn.set_options(TxnOptions { access: Access::ReadOnly, ..options })?;
    let ran = run_inner(&plans, &text, ParamTypes::default(), vec![], cx).await;
    cx.txn.set_options(options)?;
    cx.txn.resume(outer);
    let shape = shape_of(columns.iter().map(|column| (column.name.as_str(), column.ty)));
    Ok(ran?.rows.into_iter().map(|row| shape.row(row)).collect())
}
