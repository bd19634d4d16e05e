//! Rows of a COPY into a table with triggers: each is inserted by itself, as one statement.

use super::Change;
use crate::Result;
use crate::exec::access::ExecContext;
use crate::exec::access::deferred::keys::Missing;
use crate::exec::write::Router;
use crate::exec::write::trigger::Changed;
use crate::expr::EvalContext;
use crate::plan::{ModifyPlan, Plan};
use crate::resources::HeldRows;
use crate::types::Datum;
use crate::words::TriggerTiming;

/// What the statement keeps between two rows.
#[derive(Default)]
pub(crate) struct CopiedRows {
    has_begun: bool,
    affected: u64,
    missing: Vec<Missing>,
    after: Vec<Changed>,
    held: HeldRows,
    router: Router,
    since: Option<(u64, usize)>,
}

impl CopiedRows {
    /// Inserts one row; `false`: a trigger left it out.
    pub(crate) async fn add(
        &mut self,
        plan: &Plan,
        modify: &ModifyPlan,
        eval: &EvalContext<'_>,
        values: Vec<Datum>,
        cx: &mut ExecContext<'_>,
    ) -> Result<bool> {
        let before = self.affected;
        let mut change = self.change(plan, modify, *eval, cx).await?;
        let done = change.insert_values(values, None).await;
        self.put_down(change);
        // COPY counts every row that it has handed to the triggers of a view.
        done.map(|()| self.affected > before || modify.is_instead())
    }

    /// After the last row.
    pub(crate) async fn finish(
        &mut self,
        plan: &Plan,
        modify: &ModifyPlan,
        eval: &EvalContext<'_>,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        self.change(plan, modify, *eval, cx).await?.end().await
    }

    async fn change<'e, 'c>(
        &mut self,
        plan: &'e Plan,
        modify: &'e ModifyPlan,
        eval: EvalContext<'e>,
        cx: &'e mut ExecContext<'c>,
    ) -> Result<Change<'e, 'c>> {
        let mut change = Change::new(plan, modify, eval, cx);
        change.since = *self.since.get_or_insert(change.since);
        change.affected = self.affected;
        change.missing = std::mem::take(&mut self.missing);
        change.after = std::mem::take(&mut self.after);
        change.held = std::mem::take(&mut self.held);
        change.router = std::mem::take(&mut self.router);
        if !std::mem::replace(&mut self.has_begun, true) {
            change.statement_triggers(TriggerTiming::Before).await?;
        }
        Ok(change)
    }

    fn put_down(&mut self, change: Change<'_, '_>) {
        let Change { affected, missing, after, held, router, .. } = change;
        self.router = router;
        (self.affected, self.missing, self.after, self.held) = (affected, missing, after, held);
    }
}
