//! UPDATE and DELETE of the rows that `targets` has found and locked.

use super::Change;
use super::targets::Targets;
use crate::exec::access::RowChange;
use crate::exec::access::newest::Again;
use crate::exec::access::sequence::fetch_for_row;
use crate::exec::write::constraint;
use crate::ir::CheckedRow;
use crate::plan::TargetRows;
use crate::table::IndexCodec;
use crate::types::Datum;
use crate::words::TriggerEvent;
use crate::{Result, SqlError, SqlState};
use txn::Key;

impl Change<'_, '_> {
    /// 27000 for a row that a BEFORE trigger has changed under the hands of its statement.
    pub(super) fn check_untouched(&mut self, key: &Key, what: &str) -> Result<()> {
        // What follows a foreign key may come to a row several times.
        if self.sees_latest || !self.wrote(key) {
            return Ok(());
        }
        let message = format!(
            "tuple to be {what} was already modified by an operation triggered by the current command"
        );
        Err(SqlError::new(SqlState::TRIGGERED_DATA_CHANGE_VIOLATION, message).with_hint(
            "Consider using an AFTER trigger instead of a BEFORE trigger to propagate changes to other rows.",
        ))
    }

    pub(in crate::exec::write) async fn update(
        &mut self,
        rows: &TargetRows,
        set: &[(usize, crate::expr::Compiled)],
        sequences: &[crate::expr::Compiled],
    ) -> Result<()> {
        let mut targets = Targets::open(self, rows).await?;
        while let Some(batch) = targets.next(self, rows).await? {
            for (key, row) in batch {
                if self.once && self.wrote(&key) {
                    continue;
                }
                self.enter_holder(&key).await?;
                let ((old, elsewhere), named) = (row.split_at(self.codec().width()), self.as_named(&row));
                let mut values = old.to_vec();
                fetch_for_row(self.cx, &self.eval, sequences).await?;
                for (column, expr) in set {
                    values[self.place_of(*column)?] = expr.eval(&self.eval, &named)?;
                }
                self.replace(&key, old, values, elsewhere).await?;
            }
        }
        Ok(())
    }

    /// Deletes a locked row: its values, then what was found with it elsewhere.
    pub(super) async fn remove(&mut self, key: &Key, mut row: Vec<Datum>) -> Result<()> {
        self.cx.txn.again = Again::Impossible;
        let elsewhere = row.split_off(self.codec().width());
        if !self.modify.triggers.is_empty() {
            if self.modify.is_instead() {
                return Box::pin(self.instead(TriggerEvent::Delete, Some(&row), None, &elsewhere)).await;
            }
            if self.before_row(TriggerEvent::Delete, Some(&row), None).await?.is_none() {
                return Ok(());
            }
            self.check_untouched(key, "deleted")?;
        }
        self.erase(key, &row).await?;
        self.keep_for_triggers(TriggerEvent::Delete, Some(&row), None)?;
        self.changed(RowChange::Delete, &row, &elsewhere).await?;
        self.left_behind(&row, None)
    }

    pub(in crate::exec::write) async fn delete(&mut self, rows: &TargetRows) -> Result<()> {
        let mut targets = Targets::open(self, rows).await?;
        while let Some(batch) = targets.next(self, rows).await? {
            for (key, row) in batch {
                if self.once && self.wrote(&key) {
                    continue;
                }
                self.enter_holder(&key).await?;
                self.remove(&key, row).await?;
            }
        }
        Ok(())
    }

    /// Writes `values` in place of `old`: only what changed is written again.
    pub(super) async fn replace(
        &mut self,
        key: &Key,
        old: &[Datum],
        mut values: Vec<Datum>,
        elsewhere: &[Datum],
    ) -> Result<()> {
        self.cx.txn.again = Again::Impossible;
        if !self.modify.triggers.is_empty() {
            if self.modify.is_instead() {
                return Box::pin(self.instead(TriggerEvent::Update, Some(old), Some(values), elsewhere))
                    .await;
            }
            match self.before_row(TriggerEvent::Update, Some(old), Some(values)).await? {
                Some(row) => values = row,
                None => return Ok(()),
            }
            self.check_untouched(key, "updated")?;
        }
        if self.leaves_partition(&mut values)? {
            return Box::pin(self.move_row(key, old, values, elsewhere)).await;
        }
        self.check_new_row(CheckedRow::Updated, &mut values).await?;
        constraint::complete_row(self.written(), &self.eval, &mut values)?;
        let codec = self.codec();
        let new_key = match codec.has_row_id() {
            true => key.clone(),
            false => Key::from(codec.row_key(&values, 0)?),
        };
        if new_key == *key {
            if self.changes_unique(key, old, &values)? {
                self.lock_key_of(key).await?;
            }
            let codec = self.codec();
            let mut row = vec![];
            codec.encode_row(&values, &mut row)?;
            self.cx.txn.open(self.cx.node).put(key.clone(), row.into());
            self.replace_entries(key, old, &values).await?;
        } else {
            self.lock_key_of(key).await?;
            self.erase(key, old).await?;
            self.cx.txn.open(self.cx.node).moved(key.clone(), new_key.clone());
            self.write_new(&new_key, &values).await?;
        }
        self.check_row(CheckedRow::Written, &values).await?;
        self.check_references(Some(old), &values).await?;
        self.keep_for_triggers(TriggerEvent::Update, Some(old), Some(&values))?;
        self.changed(RowChange::Update, &values, elsewhere).await?;
        self.left_behind(old, Some(values))
    }

    /// Whether the change touches a unique key, which foreign keys may refer to.
    fn changes_unique(&self, key: &Key, old: &[Datum], values: &[Datum]) -> Result<bool> {
        let is_key = |index: &IndexCodec| index.unique && !index.is_shared();
        for at in (0..self.codec().indexes.len()).filter(|at| is_key(&self.codec().indexes[*at])) {
            if self.entry(at, old, key)? != self.entry(at, values, key)? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
