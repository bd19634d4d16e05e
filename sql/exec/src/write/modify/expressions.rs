//! Expressions over changed rows, and queries that a modification runs for itself.

use sql_batch::GivenRows;
use sql_catalog::ir::GivenSlot;
use sql_plan::plan::{QueryPlan, RowExprs};
use sql_runtime::access::{AllRows, StoreSink};
use sql_runtime::resources::RowStore;
use sql_types::types::Datum;
use sql_types::{Result, SqlError};

use super::ModifyExecutor;
use crate::query::{self, QueryState};

impl ModifyExecutor<'_, '_> {
    /// All rows of a query, over what is handed to it.
    pub(super) async fn query_rows(&mut self, plan: &QueryPlan, given: GivenRows) -> Result<Vec<Vec<Datum>>> {
        let (mut state, mut rows) = (QueryState::Start(given), AllRows::default());
        query::run(&mut state, (self.plan, plan), self.eval.params, self.cx, None, &mut rows).await?;
        Ok(rows.0)
    }

    /// The values of expressions over one row.
    pub(super) async fn row_values(&mut self, exprs: &RowExprs, row: &[Datum]) -> Result<Vec<Datum>> {
        match exprs {
            RowExprs::Compiled(exprs) => exprs.iter().map(|e| e.eval(&self.eval, row)).collect(),
            RowExprs::Steps(steps) => Box::pin(self.run_steps(steps, row)).await,
            RowExprs::Query { plan, columns } => Box::pin(self.query_row(plan, columns, row)).await,
        }
    }

    /// Whether a single expression is true for a row.
    pub(in crate::write) async fn holds(&mut self, predicate: &RowExprs, row: &[Datum]) -> Result<bool> {
        Ok(matches!(self.row_values(predicate, row).await?[..], [Datum::Bool(true)]))
    }

    /// The row that a query makes of some `columns` of a row.
    pub(super) async fn query_row(
        &mut self,
        plan: &QueryPlan,
        columns: &[usize],
        row: &[Datum],
    ) -> Result<Vec<Datum>> {
        let given = self.over_rows(RowStore::from_iter([columns.iter().map(|at| row[*at].clone())]));
        let mut rows = self.query_rows(plan, given).await?;
        rows.pop().ok_or_else(|| SqlError::internal("a row's expressions gave no row"))
    }

    /// RETURNING with subqueries: one query over all changed rows.
    pub(super) async fn finish_returning(&mut self) -> Result<()> {
        let Some(RowExprs::Query { plan, .. }) = &self.modify.returning else { return Ok(()) };
        let changed = std::mem::take(&mut self.returned);
        let mut state = QueryState::Start(self.over_rows(changed));
        let mut sink = StoreSink::new(&mut self.returning, self.cx);
        query::run(&mut state, (self.plan, plan), self.eval.params, self.cx, None, &mut sink).await.map(drop)
    }

    fn over_rows(&self, rows: RowStore) -> GivenRows {
        let mut given = self.given.clone();
        given.set(GivenSlot::Target, rows);
        given
    }
}
