//! A modification that is one part of a statement with data-modifying CTEs.

use sql_batch::GivenRows;
use sql_plan::expr::EvalContext;
use sql_plan::plan::{ModifyPlan, Part, PartsPlan, Plan, PlanKind};
use sql_runtime::access::ExecContext;
use sql_runtime::resources::RowStore;
use sql_types::{Result, SqlError};

use super::pipe::PipedInsert;
use super::row_lock::ChangedKeys;
use super::{ModifyExecutor, prepare};
use crate::write::after::AfterQueue;

/// What the parts of one statement share.
pub(in crate::write) struct PartsContext<'e> {
    pub(in crate::write) plan: &'e Plan,
    pub(in crate::write) eval: EvalContext<'e>,
    /// The results of the parts that have run.
    pub(in crate::write) given: GivenRows,
    after: AfterQueue,
    changed_keys: Option<ChangedKeys>,
}

impl<'e> PartsContext<'e> {
    pub(in crate::write) fn new(
        plan: &'e Plan,
        parts: &PartsPlan,
        eval: EvalContext<'e>,
        cx: &ExecContext<'_>,
    ) -> PartsContext<'e> {
        let runs_statements = parts.calls_functions || parts.modifications().any(ModifyPlan::runs_statements);
        let changed_keys = runs_statements.then(ChangedKeys::default);
        PartsContext {
            plan,
            eval,
            given: GivenRows::default(),
            after: AfterQueue::new(&cx.txn.constraints),
            changed_keys,
        }
    }

    /// Fires the BEFORE statement triggers of a part.
    pub(in crate::write) async fn begin(
        &mut self,
        modify: &ModifyPlan,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        ModifyExecutor::new(self.plan, modify, self.eval, cx, &mut self.after).begin_commands().await
    }

    /// Changes the rows of a part and of those that it is `piped` through; the command tag and the RETURNING rows of each.
    pub(in crate::write) async fn modify(
        &mut self,
        modify: &ModifyPlan,
        piped: &[Part],
        cx: &mut ExecContext<'_>,
    ) -> Result<Vec<(String, RowStore)>> {
        let all_params = prepare(self.plan, modify, self.eval.params, cx).await?;
        let mut reader = None;
        for part in piped.iter().rev() {
            let (PlanKind::Modify(insert), Some(stage)) = (&part.kind, &part.piped) else {
                return Err(SqlError::internal("rows are piped into a query"));
            };
            prepare(self.plan, insert, self.eval.params, cx).await?;
            reader = Some(PipedInsert::new(insert, stage, self.eval, reader));
        }
        let eval = EvalContext { params: all_params.as_deref().unwrap_or(self.eval.params), ..self.eval };
        let mut change = ModifyExecutor::new(self.plan, modify, eval, cx, &mut self.after);
        (change.is_part, change.reader) = (true, reader);
        change.given = self.given.clone();
        change.changed_keys = self.changed_keys.take();
        change.hold_searched().await?;
        change.execute().await?;
        let mut results = vec![];
        loop {
            results.push((change.statement.tag(change.affected), std::mem::take(&mut change.returning)));
            if !change.finish_reader().await? {
                self.changed_keys = change.changed_keys;
                return Ok(results);
            }
        }
    }

    /// After the last part.
    pub(in crate::write) async fn finish(mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        self.after.fire(self.plan, self.eval, cx).await
    }
}
