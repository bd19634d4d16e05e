//! Locks of rows and tables: taken, waited for, released.

use std::pin::pin;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use storage::Ts;
use txn_keys::Key;

use super::required::Require;
use crate::lock::Modes;
use crate::lock::acquire::Grant;
use crate::lock::object::LockObject;
use crate::lock::observed::{LockWaits, observed};
use crate::participant::cache::Newest;
use crate::{Error, LockMode, Result, TableMode, Transaction, TxnDb, WaitPolicy};

/// So many of a transaction's first locks keep the version that another node has sent, if its row has at most so many bytes.
const MAX_KEPT_VERSIONS: usize = 64;
const MAX_KEPT_ROW_BYTES: usize = 4096;

/// A lock that was taken, in the order of taking.
pub(crate) struct HeldLock {
    pub(crate) key: Key,
    /// `None`: what the key has does not matter. It is that of a table, or is about to be written as a new one.
    pub(crate) require: Option<Require>,
    /// What this transaction held on the key before.
    pub(super) before: Modes,
    /// The mode, and the version that the row's leader has sent. Nobody else can change the row under that mode.
    kept: Option<Box<(LockMode, Newest)>>,
    _exclusion: Option<Exclusion>,
    /// See `lock_prefix`.
    pub(super) is_prefix: bool,
}

impl HeldLock {
    pub(super) fn of_row(key: &Key, before: Modes) -> HeldLock {
        HeldLock { key: key.clone(), require: None, before, kept: None, _exclusion: None, is_prefix: false }
    }
}

/// The result of `Transaction::lock` for one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Locked {
    /// The newest committed row; own writes are not looked at. `None`: deleted, or never there.
    pub newest: Option<Bytes>,
    /// The timestamp of that version; `Ts::ZERO` if the key never had one.
    pub ts: Ts,
    /// The version is newer than the statement's snapshot.
    pub changed_since_snapshot: bool,
    /// `WaitPolicy::Skip` met a lock: nothing is locked, the other fields say nothing.
    pub skipped: bool,
}

impl Locked {
    const SKIPPED: Locked =
        Locked { newest: None, ts: Ts::ZERO, changed_since_snapshot: false, skipped: true };
}

impl Transaction {
    /// Locks rows, in the order given, and reads their newest committed versions. Above READ COMMITTED
    /// a row changed since the snapshot is `Error::WriteConflict`, except for `KeyShare` on a row
    /// that is still there. What was read must still hold at commit. After an error the locks taken so
    /// far stay until the savepoint or transaction ends.
    pub async fn lock(&mut self, keys: &[Key], mode: LockMode, wait: WaitPolicy) -> Result<Vec<Locked>> {
        self.spill_if_needed().await?;
        let mut results = Vec::with_capacity(keys.len());
        for (at, key) in keys.iter().enumerate() {
            if wait != WaitPolicy::Skip {
                self.prefetch_ahead(&keys[at..], mode).await?;
            }
            results.push(self.lock_one(key, mode, wait).await?);
        }
        self.end_prefetch();
        Ok(results)
    }

    /// As `lock`, for one row.
    pub async fn lock_row(&mut self, key: &Key, mode: LockMode, wait: WaitPolicy) -> Result<Locked> {
        self.spill_if_needed().await?;
        self.lock_one(key, mode, wait).await
    }

    /// As `lock_row`, for a row that the running statement has read. If it has not changed since, the result does not hold the
    /// row: nobody had to look for it.
    pub async fn lock_seen(&mut self, key: &Key, mode: LockMode, wait: WaitPolicy) -> Result<Locked> {
        self.spill_if_needed().await?;
        let seen_at = self.statement_ts();
        match self.hold(key, mode, wait).await? {
            None => Ok(Locked::SKIPPED),
            Some(None) if !self.may_have_written(key) && self.db.is_unchanged(key, seen_at) => {
                let require =
                    if mode == LockMode::KeyShare { Require::Alive } else { Require::Unchanged(seen_at) };
                self.locks.last_mut().expect("just taken").require = Some(require);
                Ok(Locked { newest: None, ts: seen_at, changed_since_snapshot: false, skipped: false })
            }
            Some(sent) => self.look_at_locked(key, mode, sent).await,
        }
    }

    /// Locks a key that is about to be inserted or deleted, and returns its newest committed row, which counts at any
    /// isolation level.
    pub async fn lock_unique(&mut self, key: &Key, timeout: Option<Duration>) -> Result<Option<Bytes>> {
        self.spill_if_needed().await?;
        let sent = self.hold(key, LockMode::Update, WaitPolicy::Wait { timeout }).await?.flatten();
        Ok(self.require_newest(key, LockMode::Update, sent).await?.row)
    }

    /// Excludes others that lock the same beginning of keys, but no writer of those keys. The lock stays in memory: in a spill
    /// area, no key may begin with another.
    pub async fn lock_prefix(&mut self, prefix: &Key, timeout: Option<Duration>) -> Result<()> {
        self.hold(prefix, LockMode::Update, WaitPolicy::Wait { timeout }).await?;
        self.locks.last_mut().expect("just taken").is_prefix = true;
        Ok(())
    }

    /// Waits for transactions that are inserting or deleting a key, and returns its newest row, own writes included.
    /// A key without a row stays locked, for an insert. A key with a row does not.
    pub async fn lock_if_absent(&mut self, key: &Key, timeout: Option<Duration>) -> Result<Option<Bytes>> {
        self.spill_if_needed().await?;
        let (held, wait) = (self.locks.len(), WaitPolicy::Wait { timeout });
        let own = self.written(key).await?.map(|own| own.row);
        let mut row = match &own {
            Some(row) => row.clone(),
            None => match self.prefetched(key).map(|newest| newest.row.clone()) {
                Some(Some(row)) => {
                    self.reach_prefetched(key);
                    return Ok(Some(row));
                }
                Some(None) => None,
                None => self.db.guess_newest(key).await?.row,
            },
        };
        loop {
            let mode = if row.is_some() { LockMode::KeyShare } else { LockMode::Update };
            row = match (self.hold(key, mode, wait).await?.flatten(), &own) {
                (_, Some(row)) => row.clone(),
                (Some(sent), None) => sent.row,
                (None, None) => self.db.read_newest(key).await?.row,
            };
            if row.is_none() && mode == LockMode::Update {
                return Ok(None);
            }
            self.release_locks(held);
            if row.is_some() {
                return Ok(row);
            }
        }
    }

    async fn lock_one(&mut self, key: &Key, mode: LockMode, wait: WaitPolicy) -> Result<Locked> {
        match self.hold(key, mode, wait).await? {
            None => Ok(Locked::SKIPPED),
            Some(sent) => self.look_at_locked(key, mode, sent).await,
        }
    }

    async fn look_at_locked(&mut self, key: &Key, mode: LockMode, sent: Option<Newest>) -> Result<Locked> {
        let newest = self.require_newest(key, mode, sent).await?;
        let changed = newest.ts > Ts::ZERO && self.is_after_snapshot(key, newest.ts);
        if changed && self.options.isolation.keeps_snapshot() && !needs_only_row(mode, &newest) {
            return Err(Error::WriteConflict { key: key.clone() });
        }
        Ok(Locked { newest: newest.row, ts: newest.ts, changed_since_snapshot: changed, skipped: false })
    }

    /// The newest version of the row that was locked last, which its leader may have `sent` with the lock. It has to hold at commit.
    async fn require_newest(&mut self, key: &Key, mode: LockMode, sent: Option<Newest>) -> Result<Newest> {
        let newest = match sent {
            Some(newest) => newest,
            None => self.db.read_newest(key).await?,
        };
        let require =
            if needs_only_row(mode, &newest) { Require::Alive } else { Require::Unchanged(newest.ts) };
        self.locks.last_mut().expect("just taken").require = Some(require);
        Ok(newest)
    }

    /// Whether the row that a statement sees may be the transaction's own.
    fn may_have_written(&self, key: &Key) -> bool {
        self.has_writes()
            && (self.buffer.read().newest(key).is_some()
                || self.large.get().is_some_and(|large| large.may_have_written(key)))
    }

    /// Locks a key without a look at it; `None`: it is to be skipped. Another node sends the newest version along.
    pub(crate) async fn hold(
        &mut self,
        key: &Key,
        mode: LockMode,
        wait: WaitPolicy,
    ) -> Result<Option<Option<Newest>>> {
        self.gc_pin();
        if let Some(newest) = self.locked_version(key, mode).cloned() {
            self.locks.push(HeldLock::of_row(key, self.db.participant.locks.held(self.id, key)));
            return Ok(Some(Some(newest)));
        }
        if self.has_prefetched()
            && let Some(sent) = Box::pin(self.claim(key, mode.into())).await?
        {
            self.keep_version(mode, sent.as_ref());
            return Ok(Some(sent));
        }
        let granted =
            observed(self.waits(), key, pin!(self.db.acquire(self.id, key, mode.into(), wait))).await?;
        let Some(Grant { before, newest }) = granted else { return Ok(None) };
        self.locks.push(HeldLock::of_row(key, before));
        self.keep_version(mode, newest.as_ref());
        Ok(Some(newest))
    }

    /// Keeps the version that has come with the last lock, so that the row needs no further message.
    fn keep_version(&mut self, mode: LockMode, sent: Option<&Newest>) {
        if let Some(sent) = sent
            && mode > LockMode::KeyShare
            && self.locks.len() <= MAX_KEPT_VERSIONS
            && sent.row.as_ref().is_none_or(|row| row.len() <= MAX_KEPT_ROW_BYTES)
        {
            self.locks.last_mut().expect("just taken").kept = Some(Box::new((mode, sent.clone())));
            self.has_kept_versions = true;
        }
    }

    /// The newest committed version of another node's row that is locked in this mode or a stronger one, if it was kept.
    #[inline]
    pub(super) fn locked_version(&self, key: &[u8], mode: LockMode) -> Option<&Newest> {
        if !self.has_kept_versions {
            return None;
        }
        self.locks.iter().take(MAX_KEPT_VERSIONS).find_map(|held| {
            let (locked, newest) = held.kept.as_deref()?;
            (*locked >= mode && &held.key[..] == key).then_some(newest)
        })
    }

    fn waits(&self) -> Option<&LockWaits> {
        self.session.as_ref().map(|session| &*session.waits)
    }

    /// Locks a table until the transaction ends or goes back to a savepoint before this call. Under
    /// `WaitPolicy::Skip` the table may be left unlocked.
    pub async fn lock_table(&mut self, table: LockObject, mode: TableMode, wait: WaitPolicy) -> Result<()> {
        if self.has_prefetched() {
            if self.try_lock_table(table, mode) {
                return Ok(());
            }
            self.end_prefetch();
        }
        let key = table.key();
        let exclusion = (mode == TableMode::AccessExclusive).then(|| Exclusion::new(&self.db));
        let granted =
            observed(self.waits(), &key, pin!(self.db.acquire(self.id, &key, mode.into(), wait))).await?;
        if let Some(Grant { before, .. }) = granted
            && !before.contains(mode.into())
        {
            self.locks.push(HeldLock {
                key,
                require: None,
                before,
                kept: None,
                _exclusion: exclusion,
                is_prefix: false,
            });
        }
        Ok(())
    }

    /// As `lock_table`, for callers that cannot wait; `false`: another holder conflicts, or other nodes have to be asked.
    pub fn try_lock_table(&mut self, table: LockObject, mode: TableMode) -> bool {
        let key = table.key();
        let exclusion = (mode == TableMode::AccessExclusive).then(|| Exclusion::new(&self.db));
        let Some(before) = self.db.try_acquire(self.id, table, &key, mode.into()) else { return false };
        if !before.contains(mode.into()) {
            self.locks.push(HeldLock {
                key,
                require: None,
                before,
                kept: None,
                _exclusion: exclusion,
                is_prefix: false,
            });
        }
        true
    }

    /// Releases the locks from the `from`th on, newest first.
    pub(super) fn release_locks(&mut self, from: usize) {
        self.end_prefetch();
        if self.locks.len() > from {
            let keys = self.locks[from..].iter().rev().map(|held| (&held.key, held.before));
            self.db.release(self.id, keys, self.session.as_deref());
            self.locks.truncate(from);
        }
    }

    /// Takes over a lock that a gateway's session still holds.
    pub(crate) fn adopt_lock(&mut self, key: Key, modes: Modes, require: Option<Require>) {
        let exclusive = modes.contains(TableMode::AccessExclusive.into());
        let exclusion = exclusive.then(|| Exclusion::new(&self.db));
        self.db.participant.locks.force(self.id, &key, modes);
        self.locks.push(HeldLock {
            key,
            require,
            before: Modes::NONE,
            kept: None,
            _exclusion: exclusion,
            is_prefix: false,
        });
    }

    /// Takes a lock again that was held before a restart. `false`: another holder conflicts.
    pub(crate) fn restore_lock(&mut self, key: Key, modes: Modes, require: Option<Require>) -> bool {
        let exclusive = modes.contains(TableMode::AccessExclusive.into());
        let exclusion = exclusive.then(|| Exclusion::new(&self.db));
        let granted = self.db.participant.locks.try_acquire(self.id, &key, modes);
        let Some(before) = granted.map(|granted| granted.before) else { return false };
        self.locks.push(HeldLock {
            key,
            require,
            before,
            kept: None,
            _exclusion: exclusion,
            is_prefix: false,
        });
        true
    }
}

/// Whether a lock lets the columns of its row change.
fn needs_only_row(mode: LockMode, newest: &Newest) -> bool {
    mode == LockMode::KeyShare && newest.row.is_some()
}

/// An ACCESS EXCLUSIVE lock, from before it is granted: while there is one, readers lock their tables.
struct Exclusion(Arc<TxnDb>);

impl Exclusion {
    fn new(db: &Arc<TxnDb>) -> Exclusion {
        db.participant.locks.begin_exclusion();
        Exclusion(db.clone())
    }
}

impl Drop for Exclusion {
    fn drop(&mut self) {
        self.0.participant.locks.end_exclusion();
    }
}
