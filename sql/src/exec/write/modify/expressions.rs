//! Expressions over changed rows, and queries that a modification runs for itself.

use super::{Change, Collected};
use crate::exec::access::Progress;
use crate::exec::batch::{self as relational, BatchState, GivenRows};
use crate::ir::GivenSlot;
use crate::plan::{BatchPlan, RowExprs};
use crate::types::Datum;
use crate::{Result, SqlError};

impl Change<'_, '_> {
    /// All rows of a query, over what is handed to it.
    pub(super) async fn query_rows(&mut self, plan: &BatchPlan, given: GivenRows) -> Result<Vec<Vec<Datum>>> {
        let mut state = BatchState::over(given);
        let mut rows = vec![];
        loop {
            let mut batch = Collected::default();
            let params = self.eval.params;
            let run = relational::run(&mut state, self.plan, plan, params, self.cx, None, &mut batch);
            let progress = Box::pin(run).await?;
            rows.append(&mut batch.rows);
            if matches!(progress, Progress::Done(_)) {
                return Ok(rows);
            }
        }
    }

    /// The values of expressions over one row.
    pub(super) async fn row_values(&mut self, exprs: &RowExprs, row: &[Datum]) -> Result<Vec<Datum>> {
        match exprs {
            RowExprs::Compiled(exprs) => exprs.iter().map(|e| e.eval(&self.eval, row)).collect(),
            RowExprs::Query { plan, columns } => {
                let given = self.over_rows(columns, std::slice::from_ref(&row.to_vec()));
                let rows = self.query_rows(plan, given).await?;
                rows.into_iter().next().ok_or_else(|| SqlError::internal("a row's expressions gave no row"))
            }
        }
    }

    /// RETURNING with subqueries: one query over all changed rows.
    pub(super) async fn finish_returning(&mut self) -> Result<()> {
        let Some(RowExprs::Query { plan, columns }) = &self.modify.returning else { return Ok(()) };
        let changed = std::mem::take(&mut self.returned);
        let given = self.over_rows(columns, &changed);
        self.returning = self.query_rows(plan, given).await?.into();
        Ok(())
    }

    fn over_rows(&self, columns: &[usize], rows: &[Vec<Datum>]) -> GivenRows {
        let mut given = self.given.clone();
        let pick = |row: &Vec<Datum>| columns.iter().map(|at| row[*at].clone()).collect();
        given.set(GivenSlot::Target, rows.iter().map(pick).collect());
        given
    }
}
