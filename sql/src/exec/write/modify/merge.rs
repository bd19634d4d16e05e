//! MERGE: the first step that fits each row of the source.

use super::Change;
use super::targets::Targets;
use crate::ir::CheckedRow;
use crate::plan::{MergeStep, MergeStepAction, TargetRows};
use crate::types::Datum;
use crate::{Result, SqlError, SqlState};
use txn::Key;

impl Change<'_, '_> {
    pub(super) async fn merge(&mut self, rows: &TargetRows, steps: &[MergeStep]) -> Result<()> {
        let mut targets = Targets::open(self, rows).await?;
        while let Some((unmatched, matched)) = targets.next_merged(self, rows).await? {
            for (key, row) in matched {
                if self.wrote(&key) {
                    return Err(second_time());
                }
                self.enter_holder(&key).await?;
                let named = self.as_named(&row);
                if let Some(step) = self.step_for(steps, true, &named).await? {
                    self.merge_matched(step, &key, &row).await?;
                }
            }
            self.leave();
            for row in unmatched {
                if let Some(step) = self.step_for(steps, false, &row).await?
                    && let MergeStepAction::Insert { columns, values } = &step.action
                {
                    let input = self.row_values(values, &row).await?;
                    self.insert_row(&input, columns, None).await?;
                }
            }
        }
        Ok(())
    }

    async fn step_for<'s>(
        &mut self,
        steps: &'s [MergeStep],
        matched: bool,
        row: &[Datum],
    ) -> Result<Option<&'s MergeStep>> {
        for step in steps.iter().filter(|step| step.matched == matched) {
            let fits = match &step.condition {
                None => true,
                Some(condition) => {
                    matches!(self.row_values(condition, row).await?[..], [Datum::Bool(true)])
                }
            };
            if fits {
                return Ok(Some(step));
            }
        }
        Ok(None)
    }

    async fn merge_matched(&mut self, step: &MergeStep, key: &Key, row: &[Datum]) -> Result<()> {
        let (old, elsewhere) = row.split_at(self.codec().width());
        match &step.action {
            MergeStepAction::Nothing | MergeStepAction::Insert { .. } => Ok(()),
            MergeStepAction::Delete => {
                self.check_row(CheckedRow::MatchedToDelete, old).await?;
                self.remove(key, row.to_vec()).await
            }
            MergeStepAction::Update { columns, values } => {
                self.check_row(CheckedRow::MatchedToUpdate, old).await?;
                let mut new = old.to_vec();
                let named = self.as_named(row);
                for (column, value) in columns.iter().zip(self.row_values(values, &named).await?) {
                    new[self.place_of(*column)?] = value;
                }
                self.replace(key, old, new, elsewhere).await
            }
        }
    }
}

fn second_time() -> SqlError {
    SqlError::new(SqlState::CARDINALITY_VIOLATION, "MERGE command cannot affect row a second time")
        .with_hint("Ensure that not more than one source row matches any one target row.")
}
