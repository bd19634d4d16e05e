//! Rows of a COPY into a table with triggers: each is inserted by itself, as one statement.

use sql_plan::expr::EvalContext;
use sql_plan::plan::{ColumnSource, ModifyPlan, Plan};
use sql_runtime::access::ExecContext;
use sql_types::Result;
use sql_types::types::Datum;

use super::ModifyExecutor;
use crate::write::Router;
use crate::write::after::AfterQueue;

/// What the statement keeps between two rows.
#[derive(Default)]
pub struct CopiedRows {
    affected: u64,
    /// From the first row on.
    after: Option<AfterQueue>,
    router: Router,
}

impl CopiedRows {
    /// Inserts one row; `false`: a trigger left it out.
    pub async fn add(
        &mut self,
        plan: &Plan,
        modify: &ModifyPlan,
        eval: &EvalContext<'_>,
        values: Vec<Datum>,
        cx: &mut ExecContext<'_>,
    ) -> Result<bool> {
        let before = self.affected;
        let mut change = self.change(plan, modify, *eval, cx).await?;
        let done = match change.insert_values(values, None).await {
            Ok(()) => change.settle_locks().await,
            Err(error) => Err(change.first_error(error).await),
        };
        let ModifyExecutor { affected, router, .. } = change;
        (self.affected, self.router) = (affected, router);
        // COPY counts every row that it has handed to the triggers of a view.
        done.map(|()| self.affected > before || modify.is_instead())
    }

    /// Evaluates a default that runs statements.
    pub async fn default_value(
        &mut self,
        plan: &Plan,
        modify: &ModifyPlan,
        eval: &EvalContext<'_>,
        source: &ColumnSource,
        cx: &mut ExecContext<'_>,
    ) -> Result<Datum> {
        let mut change = self.change(plan, modify, *eval, cx).await?;
        let value = change.source_value(source, &[]).await;
        let ModifyExecutor { router, .. } = change;
        self.router = router;
        value
    }

    /// After the last row.
    pub async fn finish(
        &mut self,
        plan: &Plan,
        modify: &ModifyPlan,
        eval: &EvalContext<'_>,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let mut change = self.change(plan, modify, *eval, cx).await?;
        change.end_commands().await?;
        change.after.fire(plan, *eval, change.cx).await
    }

    async fn change<'e, 'c>(
        &'e mut self,
        plan: &'e Plan,
        modify: &'e ModifyPlan,
        eval: EvalContext<'e>,
        cx: &'e mut ExecContext<'c>,
    ) -> Result<ModifyExecutor<'e, 'c>> {
        let is_first = self.after.is_none();
        let after = self.after.get_or_insert_with(|| AfterQueue::new(&cx.txn.constraints));
        let mut change = ModifyExecutor::new(plan, modify, eval, cx, after);
        change.affected = self.affected;
        change.router = std::mem::take(&mut self.router);
        if is_first {
            change.begin_commands().await?;
        }
        Ok(change)
    }
}
