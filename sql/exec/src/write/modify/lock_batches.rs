//! Locks in batches, when other nodes lead some ranges.
//!
//! | Keys | How |
//! |---|---|
//! | rows that were found, unique keys of ON CONFLICT | prefetched: they are known ahead, and the lock decides what happens to the row |
//! | unique keys that are inserted or deleted | deferred to the end of the batch: the lock only decides whether the statement fails |
//!
//! A statement whose triggers or functions could observe the difference locks row by row.

use super::ModifyExecutor;
use super::store::UniqueLock;
use super::targets::Found;
use sql_catalog::txn_error;
use sql_plan::plan::{ColumnSource, ModifyAction};
use sql_plan::table::{IndexCodec, IndexSource};
use sql_types::types::Datum;
use sql_types::{Result, SqlError};
use txn::{Key, LockMode, MAX_PREFETCH};

const ANY_CHANGE: &[LockMode] = &[LockMode::NoKeyUpdate, LockMode::Update];

/// The rows that an INSERT has not reached yet.
#[derive(Clone, Copy)]
pub(super) enum Upcoming<'r> {
    Values { rows: &'r [Vec<ColumnSource>], computed: &'r [Datum] },
    Rows(&'r [Vec<Datum>]),
}

impl ModifyExecutor<'_, '_> {
    pub(super) fn batches_locks(&self) -> bool {
        self.cx.node.db.needs_refresh()
            && !self.statement.has_side_effects
            && !self.statement.runs_statements()
    }

    /// The next row of a batch. After the last one, the statement holds exactly the locks of the rows so far.
    pub(super) async fn next_found(
        &mut self,
        batch: &mut std::vec::IntoIter<Found>,
    ) -> Result<Option<Found>> {
        match batch.as_slice() {
            [] => self.settle_locks().await?,
            found @ [_, _, ..] if self.batches_locks() => Box::pin(self.prefetch_found(found)).await?,
            _ => {}
        }
        Ok(batch.next())
    }

    async fn prefetch_found(&mut self, found: &[Found]) -> Result<()> {
        let key_of = |found: &Found| match found {
            Found::Unlocked(key, _) => Some(key.clone()),
            Found::Locked(..) | Found::Keyless(_) => None,
        };
        let window = key_of(&found[0]).and_then(|key| self.cx.txn.open(self.cx.node).prefetch_window(&key));
        let Some(window) = window else { return Ok(()) };
        let (keys, modes) = (found.iter().take(window).filter_map(key_of).collect(), self.lock_modes());
        self.cx.txn.open(self.cx.node).prefetch_locks(keys, modes).await.map_err(txn_error)
    }

    /// The modes in which the statement may lock a row that it has found.
    fn lock_modes(&self) -> &'static [LockMode] {
        let (action, codec) = (&self.statement.action, &self.statement.codec);
        let may_change = |index: &IndexCodec| {
            index.parts.iter().any(|part| !matches!(part.source, IndexSource::Column(at) if !action.sets(at)))
        };
        let keeps_keys = || {
            !codec.key_columns().any(|at| action.sets(at))
                && !codec.indexes.iter().any(|index| index.unique && may_change(index))
        };
        match action {
            ModifyAction::Delete { .. } => &[LockMode::Update],
            ModifyAction::Update { .. } if keeps_keys() => &[LockMode::NoKeyUpdate],
            _ => ANY_CHANGE,
        }
    }

    /// Prefetches the unique keys of new rows, and the rows that have them now. A wrong guess only costs a message later.
    pub(super) async fn prefetch_conflicts(
        &mut self,
        upcoming: Upcoming<'_>,
        columns: &[(usize, ColumnSource)],
    ) -> Result<()> {
        let next = self.guess_keys(upcoming, 0, columns).unwrap_or_default();
        let txn = self.cx.txn.open(self.cx.node);
        let Some(window) = next.iter().find_map(|key| txn.prefetch_window(key)) else { return Ok(()) };
        let guesses: Vec<_> = (0..window).map_while(|row| self.guess_keys(upcoming, row, columns)).collect();
        let (txn, codec, mut keys) = (self.cx.txn.open(self.cx.node), &self.modify.codec, vec![]);
        for key in guesses.into_iter().flatten() {
            let suffix = match key.starts_with(codec.prefix()) {
                true => None,
                false => txn.guess_committed(&key).await.map_err(txn_error)?,
            };
            keys.push(key);
            keys.extend(suffix.map(|suffix| Key::from(codec.key_from_suffix(&suffix))));
        }
        txn.prefetch_locks(keys, ANY_CHANGE).await.map_err(txn_error)
    }

    /// The unique keys of an upcoming row, as far as the statement spells them out. `None`: there is no such row.
    fn guess_keys(
        &self,
        upcoming: Upcoming<'_>,
        row: usize,
        columns: &[(usize, ColumnSource)],
    ) -> Option<Vec<Key>> {
        let input: Vec<Datum> = match upcoming {
            Upcoming::Values { rows, computed } => {
                rows.get(row)?.iter().map(|it| self.guess(it, computed)).collect()
            }
            Upcoming::Rows(rows) => rows.get(row)?.clone(),
        };
        let codec = self.codec();
        if codec.table.partitioned.is_some() {
            return None;
        }
        let mut values = vec![Datum::Null; codec.width()];
        columns.iter().for_each(|(column, source)| values[*column] = self.guess(source, &input));
        let has_key = !codec.has_row_id() && codec.key_columns().all(|at| !values[at].is_null());
        let primary = has_key.then(|| codec.row_key(&values, 0).ok()).flatten();
        let unique = codec.indexes.iter().filter(|index| index.unique && !index.is_shared());
        let entries = unique.filter_map(|index| index.entry(&values, &[], &self.eval).ok()?);
        let entries = entries.filter(|entry| entry.exclusive).map(|entry| entry.key);
        Some(primary.into_iter().chain(entries).map(Key::from).collect())
    }

    /// Null, unless the value can be computed twice. An error is left to its row.
    fn guess(&self, source: &ColumnSource, input: &[Datum]) -> Datum {
        let value = match source {
            ColumnSource::Input(at) => input.get(*at).cloned(),
            ColumnSource::Expr(expr) if expr.is_converted_value() => expr.eval(&self.eval, input).ok(),
            _ => None,
        };
        value.unwrap_or(Datum::Null)
    }

    /// Takes a lock now if that needs no message, or if the key seems to be taken: then the statement fails at this row.
    /// The locks are taken in their order either way.
    pub(super) async fn defer_lock(&mut self, lock: UniqueLock) -> Result<()> {
        // An exclusion constraint waits for others between two rows.
        let may_defer = self.codec().indexes.iter().all(|index| index.exclusion.is_none());
        let txn = self.cx.txn.open(self.cx.node);
        if self.deferred_locks.is_empty() && (!may_defer || txn.prefetch_window(&lock.key).is_none()) {
            return self.take_unique(&lock).await;
        }
        let seems_taken =
            lock.new_in.is_some() && txn.guess_committed(&lock.key).await.map_err(txn_error)?.is_some();
        self.deferred_locks.push(lock);
        match seems_taken || !may_defer || self.deferred_locks.len() >= 2 * MAX_PREFETCH {
            true => self.take_deferred_locks().await,
            false => Ok(()),
        }
    }

    /// Takes the deferred locks, and releases those that were prefetched in vain.
    pub(super) async fn settle_locks(&mut self) -> Result<()> {
        self.take_deferred_locks().await?;
        self.cx.txn.open(self.cx.node).end_prefetch();
        Ok(())
    }

    /// The error of a row, unless a deferred lock fails: that one comes earlier in the statement.
    pub(super) async fn first_error(&mut self, error: SqlError) -> SqlError {
        if self.cx.cancel.check().is_err() {
            return error;
        }
        self.take_deferred_locks().await.err().unwrap_or(error)
    }

    pub(super) async fn take_deferred_locks(&mut self) -> Result<()> {
        if self.deferred_locks.is_empty() {
            return Ok(());
        }
        let locks = std::mem::take(&mut self.deferred_locks);
        Box::pin(self.take_all(&locks)).await
    }

    async fn take_all(&mut self, locks: &[UniqueLock]) -> Result<()> {
        for (at, lock) in locks.iter().enumerate() {
            let txn = self.cx.txn.open(self.cx.node);
            if let Some(window) = txn.prefetch_window(&lock.key).filter(|_| at + 1 < locks.len()) {
                let keys = locks[at..].iter().take(window).map(|lock| lock.key.clone()).collect();
                txn.prefetch_locks(keys, &[LockMode::Update]).await.map_err(txn_error)?;
            }
            self.take_unique(lock).await?;
        }
        Ok(())
    }
}
