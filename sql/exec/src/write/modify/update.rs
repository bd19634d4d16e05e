//! UPDATE and DELETE of the rows that `targets` has found.

use super::ModifyExecutor;
use super::RowAction;
use super::targets::Targets;
use crate::write::constraint;
use sql_catalog::ir::{CTID, CheckedRow};
use sql_plan::plan::{ModifyAction, RowExprs, TargetRows};
use sql_plan::table::{IndexCodec, system_value};
use sql_runtime::access::newest::Restart;
use sql_runtime::access::{RowChange, shown_writer};
use sql_syntax::words::TriggerEvent;
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};
use std::borrow::Cow;
use txn::{Key, LockMode, Writer};

impl ModifyExecutor<'_, '_> {
    pub(in crate::write) async fn update(
        &mut self,
        rows: &TargetRows,
        columns: &[usize],
        set: &RowExprs,
    ) -> Result<()> {
        let mode = LockMode::NoKeyUpdate;
        let mut targets = Targets::open(self, rows).await?;
        while let Some(batch) = targets.next(self, rows, mode).await? {
            let mut batch = batch.into_iter();
            while let Some(found) = self.next_found(&mut batch).await? {
                let Some((key, row)) = self.lock_target(rows, found, mode).await? else { continue };
                let (old, elsewhere) = row.split_at(self.codec().width());
                let values = self.assigned(old, columns, set, &self.as_named(&row)).await?;
                if self.is_first_change(rows, &key, "updated").await? {
                    self.replace(&key, old, values, elsewhere).await?;
                }
            }
        }
        Ok(())
    }

    /// A row of the current table with the values of SET, which are evaluated over `input`.
    pub(super) async fn assigned(
        &mut self,
        old: &[Datum],
        columns: &[usize],
        set: &RowExprs,
        input: &[Datum],
    ) -> Result<Vec<Datum>> {
        let mut values = old.to_vec();
        if let RowExprs::Compiled(exprs) = set {
            for (column, expr) in columns.iter().zip(exprs) {
                values[self.place_of(*column)?] = expr.eval(&self.eval, input)?;
            }
        } else {
            for (column, value) in columns.iter().zip(self.row_values(set, input).await?) {
                values[self.place_of(*column)?] = value;
            }
        }
        Ok(values)
    }

    /// Deletes a locked row: its values, then what was found with it elsewhere.
    pub(super) async fn remove(&mut self, key: &Key, mut row: Vec<Datum>) -> Result<()> {
        self.cx.txn.restart = Restart::Impossible;
        self.note_action(|_| RowAction::Delete);
        let elsewhere = row.split_off(self.codec().width());
        if !self.modify.triggers.is_empty() {
            if self.modify.is_instead() {
                return Box::pin(self.instead(TriggerEvent::Delete, Some(&row), None, &elsewhere)).await;
            }
            self.note_writer(key).await?;
            if self.before_row(TriggerEvent::Delete, Some(&row), None).await?.is_none() {
                return Ok(());
            }
            self.check_untouched(key, "deleted").await?;
        }
        self.erase(key, &row).await?;
        self.log_change(Some((key, &row[..])), None)?;
        self.queue_row(TriggerEvent::Delete, [Some(&row), None]).await?;
        self.changed(RowChange::Delete, &row, &elsewhere).await
    }

    pub(in crate::write) async fn delete(&mut self, rows: &TargetRows) -> Result<()> {
        let mut targets = Targets::open(self, rows).await?;
        while let Some(batch) = targets.next(self, rows, LockMode::Update).await? {
            let mut batch = batch.into_iter();
            while let Some(found) = self.next_found(&mut batch).await? {
                if let Some((key, row)) = self.lock_target(rows, found, LockMode::Update).await?
                    && self.is_first_change(rows, &key, "deleted").await?
                {
                    self.remove(&key, row).await?;
                }
            }
        }
        Ok(())
    }

    /// Writes `values` in place of `old`: only what changed is rewritten.
    pub(super) async fn replace(
        &mut self,
        key: &Key,
        old: &[Datum],
        mut values: Vec<Datum>,
        elsewhere: &[Datum],
    ) -> Result<()> {
        self.cx.txn.restart = Restart::Impossible;
        self.note_action(|this| RowAction::Update(this.as_named(old).into_owned()));
        if !self.modify.triggers.is_empty() {
            if self.modify.is_instead() {
                return Box::pin(self.instead(TriggerEvent::Update, Some(old), Some(values), elsewhere))
                    .await;
            }
            self.note_writer(key).await?;
            match self.before_row(TriggerEvent::Update, Some(old), Some(values)).await? {
                Some(row) => values = row,
                None => return Ok(()),
            }
            self.check_untouched(key, "updated").await?;
        }
        if self.leaves_partition(&mut values)? {
            Box::pin(self.fetch_rest(key, &mut values)).await?;
            return Box::pin(self.move_row(key, old, values, elsewhere)).await;
        }
        self.check_new_row(CheckedRow::Updated, &mut values).await?;
        let may_change = |columns: &[usize]| !self.modify.triggers.is_empty() || self.sets_any(columns);
        if let Err(error) = constraint::complete_row(self.written(), &self.eval, &mut values, may_change) {
            return Box::pin(self.fail_with_whole_row(error, key, values)).await;
        }
        self.run_calling_checks(&values).await?;
        let codec = self.codec();
        let new_key = match codec.has_row_id() {
            true => key.clone(),
            false => Key::from(codec.row_key(&values, 0)?),
        };
        if new_key == *key {
            if self.changes_unique(key, old, &values)? {
                self.lock_key_of(key).await?;
            }
            let row = self.next_version(key, &values).await?;
            self.cx.txn.open(self.cx.node).put(key.clone(), row.into());
            self.note_changed(key)?;
            self.replace_entries(key, old, &values).await?;
        } else {
            self.lock_key_of(key).await?;
            Box::pin(self.fetch_rest(key, &mut values)).await?;
            self.erase(key, old).await?;
            self.cx.txn.open(self.cx.node).moved(key.clone(), new_key.clone());
            self.write_new(&new_key, &values).await?;
        }
        self.log_change(Some((key, old)), Some((&new_key, &values[..])))?;
        self.check_row(CheckedRow::Written, &values).await?;
        self.queue_row(TriggerEvent::Update, [Some(old), Some(&values)]).await?;
        let elsewhere = self.with_new_ctid(&new_key, elsewhere)?;
        self.changed(RowChange::Update, &values, &elsewhere).await
    }

    /// What was found with an updated row, as RETURNING reads it: its `ctid` names the version that was written under `key`.
    pub(super) fn with_new_ctid<'d>(&self, key: &Key, elsewhere: &'d [Datum]) -> Result<Cow<'d, [Datum]>> {
        let mut elsewhere = Cow::Borrowed(elsewhere);
        if let ModifyAction::Update { rows: TargetRows::Query(query), .. } = &self.statement.action
            && self.statement.returning.is_some()
            && let Some((at, _)) = query.system.iter().find(|(_, number)| *number == CTID)
        {
            let writer = shown_writer(Writer::Own, self.cx.info)?;
            elsewhere.to_mut()[*at] = system_value(self.codec(), CTID, key, writer)?;
        }
        Ok(elsewhere)
    }

    /// The detail of a violation shows the failing row, so it is made again once all values are fetched.
    async fn fail_with_whole_row(
        &mut self,
        error: SqlError,
        key: &Key,
        mut values: Vec<Datum>,
    ) -> Result<()> {
        let is_violation = [SqlState::NOT_NULL_VIOLATION, SqlState::CHECK_VIOLATION].contains(&error.code());
        if !is_violation || error.fields().table.is_none() || self.codec().unfetched(&values).is_empty() {
            return Err(error);
        }
        self.fetch_rest(key, &mut values).await?;
        Err(constraint::with_row(error, self.written(), &self.eval, &values))
    }

    /// Whether the change touches a unique key, which foreign keys may refer to.
    fn changes_unique(&self, key: &Key, old: &[Datum], values: &[Datum]) -> Result<bool> {
        let is_key = |index: &IndexCodec| index.unique && !index.is_shared();
        for at in (0..self.codec().indexes.len()).filter(|at| is_key(&self.codec().indexes[*at])) {
            if self.old_entries(at, old, key)? != self.updated_entries(at, values, key)? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
