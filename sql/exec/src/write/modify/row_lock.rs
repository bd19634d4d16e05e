//! Locks a found row just before it is changed, and decides what happens if it has changed since the snapshot.
//!
//! | Changed by | Outcome |
//! |---|---|
//! | another transaction | the newest version counts if it still meets the predicate, with the same rows of other tables |
//! | the statement itself | the first change stays; MERGE fails with 21000 |
//! | a trigger or function of the statement | 27000 |

use super::ModifyExecutor;
use super::targets::Found;
use sql_catalog::txn_error;
use sql_plan::plan::{ModifyAction, TargetQuery, TargetRows};
use sql_plan::table::system_value;
use sql_runtime::access::lock::follow;
use sql_runtime::access::shown_writer;
use sql_runtime::resources::HeldBytes;
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};
use std::collections::HashSet;
use std::hash::BuildHasher;
use std::sync::atomic::Ordering;
use txn::{Key, LockMode, WaitPolicy};

/// Hashes of the keys whose rows the statement itself has updated or deleted. They only distinguish its changes from those of
/// its functions: a collision skips a row that should have raised 27000.
#[derive(Default)]
pub(super) struct ChangedKeys {
    hashes: HashSet<u64>,
    held: HeldBytes,
}

impl ChangedKeys {
    fn hash(&self, key: &Key) -> u64 {
        self.hashes.hasher().hash_one(key)
    }
}

/// What a found row is once it is locked.
pub(super) enum LockOutcome {
    Unchanged,
    /// Its key and newest version, which meets the predicate too.
    Newer(Key, Vec<Datum>),
    /// It is deleted, or fails the predicate now.
    Gone,
}

impl ModifyExecutor<'_, '_> {
    /// The locked row that an UPDATE or DELETE changes, whose table becomes the current one; `None`: the row is left alone.
    pub(super) async fn lock_target(
        &mut self,
        rows: &TargetRows,
        found: Found,
        mode: LockMode,
    ) -> Result<Option<(Key, Vec<Datum>)>> {
        let (key, row) = match found {
            Found::Locked(key, row) => return Ok(Some((key, row))),
            Found::Keyless(row) => return Ok(self.passes_filter(&row).await?.then(|| (Key::default(), row))),
            Found::Unlocked(key, row) => (key, row),
        };
        self.enter_holder(&key).await?;
        if !self.passes_filter(&row).await? {
            return Ok(None);
        }
        Ok(match self.lock_found(rows, &key, &row, mode).await? {
            LockOutcome::Unchanged => Some((key, row)),
            LockOutcome::Newer(key, row) => self.passes_filter(&row).await?.then_some((key, row)),
            LockOutcome::Gone => {
                self.cx.info.locks.has_skipped_row.fetch_or(self.cx.depth == 0, Ordering::Relaxed);
                None
            }
        })
    }

    /// Whether a row meets the part of WHERE that has side effects.
    async fn passes_filter(&mut self, row: &[Datum]) -> Result<bool> {
        let Some(filter) = &self.statement.filter else { return Ok(true) };
        Box::pin(self.holds(filter, &self.as_named(row))).await
    }

    /// Locks a row of the current table. One that the statement has written is left to `is_first_change`.
    pub(super) async fn lock_found(
        &mut self,
        rows: &TargetRows,
        key: &Key,
        row: &[Datum],
        mode: LockMode,
    ) -> Result<LockOutcome> {
        let locked = self.lock_seen(key, mode).await?;
        if !locked.changed_since_snapshot {
            return Ok(LockOutcome::Unchanged);
        }
        Box::pin(self.recheck(rows, key, row, mode)).await
    }

    async fn recheck(
        &mut self,
        rows: &TargetRows,
        key: &Key,
        row: &[Datum],
        mode: LockMode,
    ) -> Result<LockOutcome> {
        let Some(key) = self.follow_row(key, mode).await? else { return Ok(LockOutcome::Gone) };
        if self.wrote(&key).await? {
            return Ok(LockOutcome::Newer(key, row.to_vec()));
        }
        let Some(newest) = self.latest(&key).await? else { return Ok(LockOutcome::Gone) };
        let mut newest = self.decode_locked(&key, &newest).await?;
        newest.extend_from_slice(&row[self.codec().width()..]);
        let fits = match rows {
            TargetRows::Table(read) => read.fits(&self.eval, &newest)?,
            TargetRows::ChildTables(read) => read.fits(&self.eval, &self.as_named(&newest))?,
            TargetRows::Query(query) => self.recheck_joined(query, &key, &mut newest).await?,
        };
        Ok(if fits { LockOutcome::Newer(key, newest) } else { LockOutcome::Gone })
    }

    /// Whether the newest version of a row meets a query's predicate. Updates what the query had computed from the row.
    async fn recheck_joined(&mut self, query: &TargetQuery, key: &Key, row: &mut [Datum]) -> Result<bool> {
        let width = self.codec().width();
        for (at, number) in &query.system {
            row[width + at] = self.system_column(*number, key).await?;
        }
        let named = self.as_named(row);
        if !self.holds(&query.recheck, &named).await? {
            return Ok(false);
        }
        let (positions, computed) = &query.computed;
        for (at, value) in positions.iter().zip(self.row_values(computed, &named).await?) {
            row[width + at] = value;
        }
        Ok(true)
    }

    /// The present key of a locked row that has changed since it was found. The row is locked there too.
    pub(super) async fn follow_row(&mut self, found: &Key, mode: LockMode) -> Result<Option<Key>> {
        let since = match self.found_at {
            Some(found_at) => found_at,
            None => self.cx.txn.open(self.cx.node).statement_ts(),
        };
        let wait = WaitPolicy::Wait { timeout: self.cx.info.lock_timeout() };
        follow(self.cx, &self.modify.codec.table.name, found.clone(), since, mode, wait).await
    }

    /// A system column of the newest version of a row.
    async fn system_column(&mut self, number: i16, key: &Key) -> Result<Datum> {
        let view = self.cx.txn.fresh_view(self.cx.node).await?;
        let writer = shown_writer(view.writer(key).await.map_err(txn_error)?, self.cx.info)?;
        system_value(self.codec(), number, key, writer)
    }

    /// Whether the statement has not changed a locked row yet; 27000 if one of its triggers or functions has.
    pub(super) async fn is_first_change(&mut self, rows: &TargetRows, key: &Key, what: &str) -> Result<bool> {
        // The rows of a view have no keys.
        if key.is_empty() {
            return Ok(true);
        }
        let may_repeat = self.is_part || matches!(rows, TargetRows::Query(_));
        if !(may_repeat || self.statement.runs_statements()) || !self.wrote(key).await? {
            return Ok(true);
        }
        let is_own = match &self.changed_keys {
            Some(keys) => keys.hashes.contains(&keys.hash(key)),
            None => !self.statement.runs_statements(),
        };
        if is_own { Ok(false) } else { Err(self.triggered_change(what)) }
    }

    /// Reports 27000 for a row that its BEFORE trigger has changed.
    pub(super) async fn check_untouched(&mut self, key: &Key, what: &str) -> Result<()> {
        if self.wrote(key).await? { Err(self.triggered_change(what)) } else { Ok(()) }
    }

    /// The statement itself has updated or deleted a row.
    pub(super) fn note_changed(&mut self, key: &Key) -> Result<()> {
        let Some(keys) = &mut self.changed_keys else { return Ok(()) };
        keys.hashes.insert(keys.hash(key));
        keys.held.set(&self.cx.node.engine, keys.hashes.capacity() * size_of::<u64>())
    }

    fn triggered_change(&self, what: &str) -> SqlError {
        let is_merge = matches!(self.statement.action, ModifyAction::Merge { .. });
        let what = if is_merge { "updated or deleted" } else { what };
        let message = format!(
            "tuple to be {what} was already modified by an operation triggered by the current command"
        );
        SqlError::new(SqlState::TRIGGERED_DATA_CHANGE_VIOLATION, message).with_hint(
            "Consider using an AFTER trigger instead of a BEFORE trigger to propagate changes to other rows.",
        )
    }
}
