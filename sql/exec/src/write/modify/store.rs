//! Rows and index entries of the current table in the transaction's buffer, and their locks.

use super::ModifyExecutor;
use crate::write::shared_key;
use bytes::Bytes;
use sql_catalog::catalog::IndexState;
use sql_catalog::txn_error;
use sql_plan::table::{Entries, Entry, duplicate_key, unfolded_key, with_unfolded_key};
use sql_runtime::access::lock::{Known, lock_target};
use sql_runtime::access::orphan::Orphans;
use sql_runtime::access::out_of_line::move_out;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use storage::row::has_pointers;
use txn::{Key, Latest, LockMode, WaitPolicy};

/// The lock of a unique key that the statement inserts or deletes.
pub(super) struct UniqueLock {
    pub(super) key: Key,
    pub(super) new_in: Option<NewIn>,
}

/// The index in which no committed row may have a key.
pub(super) struct NewIn {
    index: Oid,
    /// It is kept for the error, since a deferred lock is taken when its row is gone.
    unfolded_key: Option<String>,
}

impl ModifyExecutor<'_, '_> {
    /// Writes a new row and its index entries; 23505 when a unique key is taken.
    pub(super) async fn write_new(&mut self, key: &Key, values: &[Datum]) -> Result<()> {
        let mut row = vec![];
        self.codec().encode_row(values, &mut row)?;
        let mut large = vec![];
        let shortened = move_out(self.codec(), (key, &row), |key, value| large.push((key, value)))?;
        let row = shortened.unwrap_or(row);
        if self.codec().has_row_id() {
            // Such a row takes no lock, which is where other writes check the size of the buffer.
            let txn = self.cx.txn.open(self.cx.node);
            txn.spill_if_needed().await.map_err(txn_error)?;
            txn.put_own(key.clone(), row.into());
        } else {
            let new_in = NewIn { index: self.codec().table.primary_key, unfolded_key: None };
            self.insert_unique(key.clone(), row, new_in).await?;
        }
        for (key, value) in large {
            self.cx.txn.open(self.cx.node).put_own(key.into(), value.into());
        }
        for at in 0..self.codec().indexes.len() {
            for entry in self.entries(at, values, key)? {
                self.write_entry(at, entry, values).await?;
                self.admit(at, key, values).await?;
            }
            self.spill_terms(at).await?;
        }
        Ok(())
    }

    pub(super) fn entries(&self, index: usize, values: &[Datum], key: &[u8]) -> Result<Entries> {
        let codec = self.codec();
        codec.indexes[index].new_entries(values, codec.key_suffix(key), &self.eval)
    }

    /// As `entries`, for an update. That may keep its entries in a stale index, so the caller rejects only those that are new.
    pub(super) fn updated_entries(&self, index: usize, values: &[Datum], key: &[u8]) -> Result<Entries> {
        let codec = self.codec();
        codec.indexes[index].entries(values, codec.key_suffix(key), &self.eval)
    }

    /// The entries to remove for a stored row. If an indexed function now fails for it, they stay behind as orphans.
    pub(super) fn old_entries(&self, index: usize, old: &[Datum], key: &[u8]) -> Result<Entries> {
        match self.codec().indexes[index].entries(old, self.codec().key_suffix(key), &self.eval) {
            Err(_) if self.codec().indexes[index].may_have_orphans => {
                self.cx.cancel.check().map(|()| Entries::new())
            }
            entries => entries,
        }
    }

    /// The entries that a single row has in an inverted index or a path index may fill the buffer.
    async fn spill_terms(&mut self, index: usize) -> Result<()> {
        let index = &self.codec().indexes[index];
        if index.inverted.is_none() && index.paths.is_none() {
            return Ok(());
        }
        Box::pin(self.cx.txn.open(self.cx.node).spill_if_needed()).await.map_err(txn_error)
    }

    /// See `Orphans::reclaim`.
    pub(super) async fn reclaim(
        &mut self,
        index: usize,
        entry: &[u8],
        writer: Option<&[u8]>,
    ) -> Result<bool> {
        let codec = &*self.modify.codec;
        let orphans = Orphans { codec, index: &codec.indexes[index], eval: self.eval };
        orphans.reclaim(self.cx, &Key::copy_from_slice(entry), writer).await
    }

    async fn write_entry(&mut self, index: usize, entry: Entry, values: &[Datum]) -> Result<()> {
        if !entry.exclusive {
            self.cx.txn.open(self.cx.node).put_own(entry.key.into(), entry.value.into());
            return Ok(());
        }
        if self.codec().indexes[index].may_have_orphans {
            Box::pin(self.reclaim(index, &entry.key, Some(&entry.value))).await?;
        }
        let (codec, index) = (&self.modify.codec, &self.modify.codec.indexes[index]);
        let unfolded_key = unfolded_key(codec, index, values);
        if index.is_shared() {
            let written = Box::pin(shared_key::write(self.cx, codec.table.oid, index, entry)).await;
            let catalog = self.eval.call.catalog;
            return written
                .map_err(|error| with_unfolded_key(error, catalog, index.oid, unfolded_key.as_deref()));
        }
        let new_in = NewIn { index: index.oid, unfolded_key };
        self.insert_unique(entry.key.into(), entry.value, new_in).await
    }

    /// Removes an index entry. An inserter of its unique key waits: this transaction may roll back.
    async fn free_entry(&mut self, index: usize, entry: Entry) -> Result<()> {
        if entry.exclusive && self.codec().indexes[index].is_shared() {
            return Box::pin(shared_key::free(self.cx, entry)).await;
        }
        let key = Key::from(entry.key);
        if entry.exclusive {
            self.lock_unique(&key, None).await?;
            let index = &self.codec().indexes[index];
            let is_incomplete = index.may_have_orphans
                || index.state == IndexState::WriteOnly
                || index.shadow_table().is_some();
            if is_incomplete && Box::pin(self.is_of_another_row(&key, &entry.value)).await? {
                return Ok(());
            }
        }
        // An index that is being built may get the entry meanwhile: the row is what others could have changed.
        self.cx.txn.open(self.cx.node).delete_own(key);
        Ok(())
    }

    /// Another row can take the unique key of one that the backfill has not reached, or whose indexed function has changed.
    async fn is_of_another_row(&mut self, key: &Key, own: &[u8]) -> Result<bool> {
        let (timeout, txn) = (self.cx.info.lock_timeout(), self.cx.txn.open(self.cx.node));
        let committed = txn.lock_unique(key, timeout).await.map_err(txn_error)?;
        let written = txn.written(key).await.map_err(txn_error)?;
        match written.map(|written| written.row) {
            None => Ok(committed.is_some_and(|value| value != own)),
            Some(Some(value)) if value != own => {
                // If this transaction deletes the other row too, the key still needs a tombstone: a backfill may be about to
                // store the first row's entry at an older timestamp.
                txn.put_own(key.clone(), value);
                txn.moved(key.clone(), Key::copy_from_slice(&[]));
                Ok(true)
            }
            Some(_) => Ok(false),
        }
    }

    /// Buffers a key that must be new. It is locked first, so that a concurrent inserter of the same
    /// key is waited for and a taken key is reported here, not at COMMIT.
    async fn insert_unique(&mut self, key: Key, row: Vec<u8>, new_in: NewIn) -> Result<()> {
        let index = new_in.index;
        self.lock_unique(&key, Some(new_in)).await?;
        self.cx.txn.open(self.cx.node).insert(key, row.into(), index.0);
        Ok(())
    }

    /// Locks a unique key that is about to be written. If it has to be new in an index, 23505 when it is taken.
    async fn lock_unique(&mut self, key: &Key, new_in: Option<NewIn>) -> Result<()> {
        let own = self.cx.txn.open(self.cx.node).written(key).await.map_err(txn_error)?;
        if let (Some(index), Some(Latest { row: Some(_), .. })) = (&new_in, &own) {
            self.take_deferred_locks().await?;
            return Err(self.duplicate(index, key));
        }
        let lock = UniqueLock { key: key.clone(), new_in: new_in.filter(|_| own.is_none()) };
        match self.batches_locks() {
            true => Box::pin(self.defer_lock(lock)).await,
            false => self.take_unique(&lock).await,
        }
    }

    pub(super) async fn take_unique(&mut self, UniqueLock { key, new_in }: &UniqueLock) -> Result<()> {
        let (timeout, txn) = (self.cx.info.lock_timeout(), self.cx.txn.open(self.cx.node));
        let committed = match storage::key::is_unlogged(key) {
            // Nobody else writes the tables of a session.
            true => txn.guess_committed(key).await,
            false => txn.lock_unique(key, timeout).await,
        };
        match (new_in, committed.map_err(txn_error)?) {
            (Some(index), Some(_)) => Err(self.duplicate(index, key)),
            _ => Ok(()),
        }
    }

    #[cold]
    fn duplicate(&self, NewIn { index, unfolded_key }: &NewIn, key: &Key) -> SqlError {
        let catalog = self.eval.call.catalog;
        let error = duplicate_key(catalog, self.cx.info.role, *index, key);
        let error = error.unwrap_or_else(|| SqlError::internal("duplicate key of an unknown index"));
        with_unfolded_key(error, catalog, *index, unfolded_key.as_deref())
    }

    pub(super) async fn lock(&mut self, key: &Key, mode: LockMode) -> Result<txn::Locked> {
        let wait = WaitPolicy::Wait { timeout: self.cx.info.lock_timeout() };
        lock_target(self.cx, &self.modify.codec.table.name, key, mode, wait, Known::Nothing).await
    }

    /// Locks a row that the statement has read and is about to change.
    pub(super) async fn lock_seen(&mut self, key: &Key, mode: LockMode) -> Result<txn::Locked> {
        let wait = WaitPolicy::Wait { timeout: self.cx.info.lock_timeout() };
        let locked =
            lock_target(self.cx, &self.modify.codec.table.name, key, mode, wait, Known::Seen).await?;
        if self.may_meet_pointers {
            self.last_locked = locked.newest.clone().map(|row| Box::new((key.clone(), row)));
        }
        Ok(locked)
    }

    /// Locks a key; its newest row, the transaction's own writes included.
    pub(super) async fn lock_latest(&mut self, key: &Key) -> Result<Option<Bytes>> {
        // KEY SHARE holders are not blocked: a change of the key takes a stronger lock.
        let locked = self.lock(key, LockMode::NoKeyUpdate).await?;
        self.newest(key, locked).await
    }

    /// The newest row of a key that was just locked, the transaction's own writes included.
    pub(super) async fn newest(&mut self, key: &Key, locked: txn::Locked) -> Result<Option<Bytes>> {
        let own = self.cx.txn.open(self.cx.node).written(key).await.map_err(txn_error)?;
        Ok(own.map_or(locked.newest, |own| own.row))
    }

    /// A row whose key columns change, or that is deleted, is locked against KEY SHARE holders, too.
    pub(super) async fn lock_key_of(&mut self, row: &Key) -> Result<()> {
        self.lock(row, LockMode::Update).await.map(drop)
    }

    /// Decodes the newest version of a locked row.
    pub(super) async fn decode_locked(&mut self, key: &[u8], row: &[u8]) -> Result<Vec<Datum>> {
        if has_pointers(row) { Box::pin(self.fetch(None, key, row)).await } else { self.decode(key, row) }
    }

    /// Decodes a row without pointers.
    pub(super) fn decode(&self, key: &[u8], row: &[u8]) -> Result<Vec<Datum>> {
        let codec = self.codec();
        let mut values = vec![Datum::Null; codec.width()];
        codec.decode(key, row, codec.live_columns(), &mut values)?;
        Ok(values)
    }

    /// Whether this statement, or one inside it, wrote the key already.
    pub(super) async fn wrote(&mut self, key: &Key) -> Result<bool> {
        self.cx.txn.open(self.cx.node).wrote_in_statement(key).await.map_err(txn_error)
    }

    /// Removes a row, its out-of-line values and its index entries.
    pub(super) async fn erase(&mut self, key: &Key, old: &[Datum]) -> Result<()> {
        for at in 0..self.codec().indexes.len() {
            for entry in self.old_entries(at, old, key)? {
                self.free_entry(at, entry).await?;
            }
            self.spill_terms(at).await?;
        }
        if self.may_meet_pointers {
            Box::pin(self.delete_values(key)).await?;
        }
        self.cx.txn.open(self.cx.node).delete(key.clone());
        self.note_changed(key)
    }

    pub(super) async fn replace_entries(&mut self, key: &Key, old: &[Datum], values: &[Datum]) -> Result<()> {
        for at in 0..self.codec().indexes.len() {
            if self.codec().indexes[at].inverted.as_ref().is_some_and(|it| it.is_untouched(old, values)) {
                continue;
            }
            let after = self.updated_entries(at, values, key)?;
            let is_indexed = !after.is_empty();
            let (gone, new) = differences(self.old_entries(at, old, key)?, after);
            let has_new_key = is_indexed && (!new.is_empty() || self.changes_excluded(at, old, values)?);
            if has_new_key {
                self.codec().indexes[at].reject_stale_constraint()?;
            }
            for entry in gone {
                self.free_entry(at, entry).await?;
            }
            for entry in new {
                self.write_entry(at, entry, values).await?;
            }
            if has_new_key {
                self.admit(at, key, values).await?;
            }
            self.spill_terms(at).await?;
        }
        Ok(())
    }
}

/// Of two lists in key order, what only the first has and what only the second has.
fn differences(before: Entries, after: Entries) -> (Entries, Entries) {
    let (mut gone, mut new) = (Entries::new(), Entries::new());
    let mut after = after.into_iter().peekable();
    for entry in before {
        new.extend(std::iter::from_fn(|| after.next_if(|next| next.key < entry.key)));
        if after.next_if_eq(&entry).is_none() {
            gone.push(entry);
        }
    }
    new.extend(after);
    (gone, new)
}
