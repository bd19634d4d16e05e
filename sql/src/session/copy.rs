//! COPY as the front end drives it: the session lends its transaction to each step.

use super::lifecycle::Session;
use super::run;
use crate::copy::{CopyIn, CopyOut, CopyPlan, CopyRows, CopyStep};
use futures::future::BoxFuture;
use sql_plan::plan::PlanContext;
use sql_syntax::{Copy, Statement};
use sql_types::Result;
use std::sync::Arc;

impl Session {
    /// Plans a COPY in the session's transaction.
    pub(super) fn plan_copy(&mut self, copy: &Copy, statement: &Statement) -> Result<Arc<CopyPlan>> {
        self.ensure_handle()?;
        let info = self.info()?;
        let catalog = run::snapshot(self.txn.handle.as_ref().expect("ensured above")).clone();
        crate::copy::plan_copy(&PlanContext { catalog, info }, copy, statement)
    }

    /// Begins COPY FROM STDIN; to be called before data is requested from the client.
    pub fn copy_in(&mut self, plan: Arc<CopyPlan>) -> BoxFuture<'_, Result<CopyIn>> {
        Box::pin(async move {
            let mut copy = CopyIn::new(plan)?;
            self.with_context(async |cx| copy.begin(cx).await).await?;
            Ok(copy)
        })
    }

    /// A CopyData of the client.
    pub fn copy_push<'a>(&'a mut self, copy: &'a mut CopyIn, data: &'a [u8]) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let pushed = self.with_context(async |cx| copy.push(cx, data).await).await;
            pushed.inspect_err(|error| self.measure_failure(error))
        })
    }

    /// CopyDone: the number of rows.
    pub fn copy_finish(&mut self, copy: CopyIn) -> BoxFuture<'_, Result<u64>> {
        Box::pin(async move {
            let rows = self.with_context(async |cx| copy.finish(cx).await).await;
            let rows = rows.inspect_err(|error| self.measure_failure(error))?;
            self.measure_copy(rows);
            Ok(rows)
        })
    }

    /// More rows of COPY TO STDOUT.
    pub fn copy_next<'a>(
        &'a mut self,
        copy: &'a mut CopyOut,
        rows: &'a mut CopyRows,
    ) -> BoxFuture<'a, Result<CopyStep>> {
        Box::pin(async move {
            if let Some(plan) = copy.unbegun().cloned()
                && let Some(query) = plan.follower_safe_query()
                && let Some(shipped) = self.ship(plan.statement(), query, &[]).await?
            {
                copy.take_rows_from(shipped);
            }
            let step = self.with_context(async |cx| copy.next(cx, rows).await).await;
            let step = step.inspect_err(|error| self.measure_failure(error))?;
            if let CopyStep::Done(rows) = step {
                self.measure_copy(rows);
            }
            Ok(step)
        })
    }
}
