//! MERGE: the first step that fits each row of the join.

use super::ModifyExecutor;
use super::row_lock::LockOutcome;
use super::targets::{Found, Targets};
use sql_catalog::ir::{CheckedRow, MatchKind};
use sql_plan::plan::{MergeSource, MergeStep, MergeStepAction, TargetRows};
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};
use txn::{Key, LockMode};

impl ModifyExecutor<'_, '_> {
    pub(super) async fn merge(
        &mut self,
        rows: &TargetRows,
        steps: &[MergeStep],
        source: Option<&MergeSource>,
        view_presence: Option<usize>,
    ) -> Result<()> {
        let mut targets = Targets::open(self, rows).await?;
        while let Some(batch) = targets.next(self, rows, LockMode::NoKeyUpdate).await? {
            let mut batch = batch.into_iter();
            while let Some(found) = self.next_found(&mut batch).await? {
                let unmatched = match found {
                    Found::Keyless(row)
                        if view_presence.is_some_and(|at| !row[self.codec().width() + at].is_null()) =>
                    {
                        if let Some(action) =
                            self.change_for(steps, self.match_kind(source, &row), &row).await?
                        {
                            self.change_matched(rows, action, &Key::default(), row).await?;
                        }
                        None
                    }
                    Found::Keyless(row) => Some(row),
                    Found::Unlocked(key, row) | Found::Locked(key, row) => {
                        self.merge_matched(rows, steps, source, key, row).await?
                    }
                };
                let Some(row) = unmatched else { continue };
                self.leave();
                if let Some(step) = self.step_for(steps, MatchKind::NotMatchedByTarget, &row).await?
                    && let MergeStepAction::Insert { columns, values } = &step.action
                {
                    if self.statement.returning.is_some() {
                        self.merge_source = row[self.codec().width()..].to_vec();
                    }
                    self.insert_single(values, &row, columns, None).await?;
                }
            }
        }
        Ok(())
    }

    /// Whether the source has a match for a row of the target.
    fn match_kind(&self, source: Option<&MergeSource>, row: &[Datum]) -> MatchKind {
        let elsewhere = &row[self.codec().width()..];
        let is_matched =
            source.is_none_or(|source| source.presence.iter().any(|at| !elsewhere[*at].is_null()));
        if is_matched { MatchKind::Matched } else { MatchKind::NotMatchedBySource }
    }

    /// Locks the row only if a step changes it, and chooses the step again for a newer version. Gives the source row back
    /// if a concurrent change has taken its match away.
    async fn merge_matched(
        &mut self,
        rows: &TargetRows,
        steps: &[MergeStep],
        source: Option<&MergeSource>,
        mut key: Key,
        mut row: Vec<Datum>,
    ) -> Result<Option<Vec<Datum>>> {
        self.enter_holder(&key).await?;
        let mut kind = self.match_kind(source, &row);
        let is_matched = kind == MatchKind::Matched;
        let mut unmatched = None;
        let Some(mut action) = self.change_for(steps, kind, &row).await? else { return Ok(None) };
        let deletes = |action: &MergeStepAction| matches!(action, MergeStepAction::Delete);
        let mode = if deletes(action) { LockMode::Update } else { LockMode::NoKeyUpdate };
        match self.lock_found(rows, &key, &row, mode).await? {
            LockOutcome::Unchanged => {}
            LockOutcome::Gone => return Ok(is_matched.then(|| self.as_named(&row).into_owned())),
            LockOutcome::Newer(now, newest) => {
                if let Some(source) = source.filter(|_| is_matched)
                    && !self.holds(&source.on, &self.as_named(&newest)).await?
                {
                    (kind, unmatched) =
                        (MatchKind::NotMatchedBySource, Some(self.as_named(&row).into_owned()));
                }
                let Some(restart) = self.change_for(steps, kind, &newest).await? else {
                    return Ok(unmatched);
                };
                (key, row, action) = (now, newest, restart);
                if deletes(action) {
                    self.lock_key_of(&key).await?;
                }
            }
        }
        self.change_matched(rows, action, &key, row).await?;
        Ok(unmatched)
    }

    /// The UPDATE or DELETE that the steps choose for a row of the target, checked against the table's policies.
    async fn change_for<'s>(
        &mut self,
        steps: &'s [MergeStep],
        kind: MatchKind,
        row: &[Datum],
    ) -> Result<Option<&'s MergeStepAction>> {
        let action = self.step_for(steps, kind, &self.as_named(row)).await?.map(|step| &step.action);
        let checked = match action {
            Some(MergeStepAction::Update { .. }) => CheckedRow::MatchedToUpdate,
            Some(MergeStepAction::Delete) => CheckedRow::MatchedToDelete,
            Some(MergeStepAction::Nothing | MergeStepAction::Insert { .. }) | None => return Ok(None),
        };
        self.check_row(checked, &row[..self.codec().width()]).await?;
        Ok(action)
    }

    async fn step_for<'s>(
        &mut self,
        steps: &'s [MergeStep],
        kind: MatchKind,
        row: &[Datum],
    ) -> Result<Option<&'s MergeStep>> {
        for step in steps.iter().filter(|step| step.kind == kind) {
            let fits = match &step.condition {
                None => true,
                Some(condition) => self.holds(condition, row).await?,
            };
            if fits {
                return Ok(Some(step));
            }
        }
        Ok(None)
    }

    async fn change_matched(
        &mut self,
        rows: &TargetRows,
        action: &MergeStepAction,
        key: &Key,
        row: Vec<Datum>,
    ) -> Result<()> {
        let (old, elsewhere) = row.split_at(self.codec().width());
        let new = match action {
            MergeStepAction::Update { columns, values } => {
                Some(self.assigned(old, columns, values, &self.as_named(&row)).await?)
            }
            _ => None,
        };
        if !self.is_first_change(rows, key, "updated").await? {
            return Err(second_time());
        }
        match new {
            Some(new) => self.replace(key, old, new, elsewhere).await,
            None => self.remove(key, row).await,
        }
    }
}

fn second_time() -> SqlError {
    SqlError::new(SqlState::CARDINALITY_VIOLATION, "MERGE command cannot affect row a second time")
        .with_hint("Ensure that not more than one source row matches any one target row.")
}
