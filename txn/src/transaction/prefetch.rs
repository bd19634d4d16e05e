//! Prefetches the locks of rows that other nodes lead, so that a statement's loop over its rows sends no message for each.
//!
//! A prefetched lock is held on every node, but is not one of the transaction's locks until the loop *claims* it by locking the
//! row as usual. Whatever is unclaimed goes before the transaction waits for any lock. So transactions wait for each other in the
//! order of their loops, and a prefetch causes no deadlock.
//!
//! A statement that changes one row by its key prefetches that lock before it takes its snapshot (`lock_ahead`).

use rustc_hash::{FxHashMap, FxHashSet};

use super::HeldLock;
use crate::distributed::lock_batch;
use crate::lock::Modes;
use crate::lock::acquire::Grant;
use crate::participant::cache::Newest;
use crate::{Key, LockMode, Result, Transaction, WaitPolicy};

/// The most keys of one prefetch.
pub const MAX_PREFETCH: usize = 2048;
const MIN_PREFETCH: usize = 8;

/// See the module.
pub(super) struct Prefetch {
    locks: FxHashMap<Key, PrefetchedLock>,
    modes: Modes,
    strongest: Option<LockMode>,
    /// It belongs to a statement that has not started yet.
    is_ahead: bool,
    /// How many keys were asked for, and how far among them the loop has come.
    asked: usize,
    reached: usize,
    /// Keys of the next prefetch. It shrinks when most of one was in vain, so that contention does not make the work quadratic.
    window: usize,
}

struct PrefetchedLock {
    position: usize,
    /// What the transaction's own locks hold of the key.
    claimed: Modes,
    /// As of the grant, if another node has sent it.
    newest: Option<Newest>,
}

impl Default for Prefetch {
    fn default() -> Prefetch {
        Prefetch {
            locks: FxHashMap::default(),
            modes: Modes::NONE,
            strongest: None,
            is_ahead: false,
            asked: 0,
            reached: 0,
            window: MAX_PREFETCH,
        }
    }
}

impl Prefetch {
    fn next_window(&self) -> usize {
        let window = if 2 * self.reached >= self.asked { 2 * self.window } else { 2 * self.reached };
        window.clamp(MIN_PREFETCH, MAX_PREFETCH)
    }
}

impl Transaction {
    /// If the lock of this row would take a message: how many keys to hand to `prefetch_locks`, beginning with this one.
    pub fn prefetch_window(&self, key: &[u8]) -> Option<usize> {
        match &self.prefetch {
            _ if self.db.leads_key(key) => None,
            Some(prefetch) if prefetch.locks.contains_key(key) => None,
            Some(prefetch) if self.has_locked(key, prefetch.strongest) => None,
            Some(prefetch) if prefetch.asked > 0 => Some(prefetch.next_window()),
            Some(prefetch) => Some(prefetch.window),
            None => Some(MAX_PREFETCH),
        }
    }

    /// Takes the locks that are free among those of some rows, which the running statement is about to lock in this order, in
    /// any of these modes. It replaces the last prefetch. If some may stay unclaimed, the caller calls `end_prefetch`.
    pub async fn prefetch_locks(&mut self, mut keys: Vec<Key>, modes: &[LockMode]) -> Result<()> {
        self.end_prefetch();
        self.gc_pin();
        let mut distinct = FxHashSet::default();
        keys.retain(|key| distinct.insert(key.clone()));
        let (asked, strongest) = (keys.len(), modes.iter().copied().max());
        keys.retain(|key| !self.has_locked(key, strongest));
        let modes = modes.iter().fold(Modes::NONE, |all, mode| all.and((*mode).into()));
        let grants = lock_batch::acquire(&self.db, self.id, &keys, modes).await?;
        let prefetch = self.prefetch.get_or_insert_default();
        (prefetch.modes, prefetch.strongest, prefetch.asked) = (modes, strongest, asked);
        prefetch.reached = asked - keys.len();
        for (position, (key, grant)) in keys.into_iter().zip(grants).enumerate() {
            if let Some(Grant { before, newest }) = grant {
                prefetch.locks.insert(key, PrefetchedLock { position, claimed: before, newest });
            }
        }
        Ok(())
    }

    fn has_locked(&self, key: &[u8], mode: Option<LockMode>) -> bool {
        mode.is_some_and(|mode| self.locked_version(key, mode).is_some())
    }

    /// Prefetches the lock of the only row that the next statement reads. Returns whether the row has come with the lock: that
    /// statement's snapshot is then fresh for it without a `refresh`, and `read_cached` finds it.
    pub async fn lock_ahead(&mut self, key: &Key, mode: LockMode) -> Result<bool> {
        self.prefetch_locks(vec![key.clone()], &[mode]).await?;
        let Some(newest) = self.stable_version(key) else {
            self.end_prefetch();
            return Ok(false);
        };
        self.db.observe(newest.ts);
        self.prefetch.get_or_insert_default().is_ahead = true;
        Ok(true)
    }

    /// Ends the prefetch, unless it was made for the statement that starts now.
    pub(super) fn end_earlier_prefetch(&mut self) {
        if self.prefetch.as_mut().is_some_and(|prefetch| !std::mem::take(&mut prefetch.is_ahead)) {
            self.end_prefetch();
        }
    }

    /// The newest committed version of another node's row, if a lock or a prefetched one keeps the row from changing.
    pub(super) fn stable_version(&self, key: &[u8]) -> Option<&Newest> {
        let excludes_writers =
            self.prefetch.as_ref().is_some_and(|it| it.strongest > Some(LockMode::KeyShare));
        self.prefetched(key)
            .filter(|_| excludes_writers)
            .or_else(|| self.locked_version(key, LockMode::Share))
    }

    /// Prefetches the next window of some keys, if the lock of the first one would take a message.
    pub(crate) async fn prefetch_ahead(&mut self, keys: &[Key], mode: LockMode) -> Result<()> {
        let [next, _, ..] = keys else { return Ok(()) };
        let Some(window) = self.prefetch_window(next) else { return Ok(()) };
        Box::pin(self.prefetch_locks(keys.iter().take(window).cloned().collect(), &[mode])).await
    }

    /// Releases the prefetched locks that were not claimed.
    pub fn end_prefetch(&mut self) {
        let Some(prefetch) = self.prefetch.as_mut().filter(|prefetch| prefetch.asked > 0) else { return };
        let unclaimed = prefetch.locks.iter().filter(|(_, lock)| !lock.claimed.contains(prefetch.modes));
        self.db.release(self.id, unclaimed.map(|(key, lock)| (key, lock.claimed)), self.session.as_deref());
        **prefetch = Prefetch { window: prefetch.next_window(), ..Prefetch::default() };
    }

    /// The version of a row that came with its prefetched lock. Under KEY SHARE alone its columns may have changed since.
    pub(super) fn prefetched(&self, key: &[u8]) -> Option<&Newest> {
        self.prefetch.as_ref()?.locks.get(key)?.newest.as_ref()
    }

    /// Notes that the loop has come as far as a key.
    pub(super) fn reach_prefetched(&mut self, key: &[u8]) {
        if let Some(prefetch) = &mut self.prefetch
            && let Some(lock) = prefetch.locks.get(key)
        {
            prefetch.reached = prefetch.reached.max(lock.position + 1);
        }
    }

    pub(super) fn has_prefetched(&self) -> bool {
        self.prefetch.as_ref().is_some_and(|prefetch| !prefetch.locks.is_empty())
    }

    /// Locks a row without a wait, and returns what its leader has sent of it. `None`: the prefetch has ended instead.
    pub(super) async fn claim(&mut self, key: &Key, modes: Modes) -> Result<Option<Option<Newest>>> {
        self.reach_prefetched(key);
        let Some(prefetch) = &mut self.prefetch else { return Ok(None) };
        let grant = match prefetch.locks.get_mut(key) {
            Some(lock) if prefetch.modes.contains(modes) => {
                let before = lock.claimed;
                lock.claimed = before.and(modes);
                Some(Grant { before, newest: lock.newest.clone() })
            }
            Some(_) => None,
            None => self.db.acquire(self.id, key, modes, WaitPolicy::Skip).await?,
        };
        let Some(Grant { before, newest }) = grant else {
            self.end_prefetch();
            return Ok(None);
        };
        self.locks.push(HeldLock::of_row(key, before));
        Ok(Some(newest))
    }
}
