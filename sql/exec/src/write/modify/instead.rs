//! Changes of a view with triggers INSTEAD OF them: the rows are found and computed as for a table, and nothing is written.

use sql_catalog::ir::CheckedRow;
use sql_syntax::words::{TriggerEvent, TriggerTiming};
use sql_types::Result;
use sql_types::types::Datum;

use super::ModifyExecutor;

impl ModifyExecutor<'_, '_> {
    /// Runs the triggers for one row. It counts as changed unless one of them returns null; RETURNING sees the last result, or
    /// the row that was to be deleted.
    pub(super) async fn instead(
        &mut self,
        event: TriggerEvent,
        old: Option<&[Datum]>,
        new: Option<Vec<Datum>>,
        elsewhere: &[Datum],
    ) -> Result<()> {
        let result = match self.cx.info.plan_settings().is_replica {
            true => Some(new.unwrap_or_default()),
            false => self.pass_row(TriggerTiming::InsteadOf, event, old, new).await?,
        };
        let Some(row) = result else { return Ok(()) };
        if let (TriggerEvent::Delete, Some(old)) = (event, old) {
            return self.count(old, elsewhere).await;
        }
        self.check_row(CheckedRow::Written, &row).await?;
        self.count(&row, elsewhere).await
    }
}
