//! What a client's session keeps over its transactions: one name in the lock table, advisory locks, and
//! the locks of sequences, which are taken where the transaction is out of reach.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::injected::Bug;
use crate::lock::object::LockObject;
use crate::lock::table::LockEntry;
use crate::lock::wait::{Request, await_end};
use crate::lock::{Modes, TxnId};
use crate::{Key, Result, TableMode, Transaction, TxnDb, TxnOptions, WaitPolicy};

/// How long an advisory lock lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockScope {
    /// Until it is unlocked as often as it was taken, or the session ends.
    Session,
    /// Until the transaction ends, or goes back to a savepoint before it.
    Transaction,
}

/// One holding; the same lock may be held several times.
struct Held {
    key: Key,
    mode: TableMode,
    scope: LockScope,
}

/// How far a wait for the holders of an object is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Holders {
    pub total: usize,
    pub done: usize,
    /// The number of the session that is waited for.
    pub current: Option<u64>,
}

/// A session as transactions and locks know it. Ends with its drop.
pub struct LockSession {
    db: Arc<TxnDb>,
    id: TxnId,
    advisory: Mutex<Vec<Held>>,
}

impl LockSession {
    /// `number` is what reports call the session.
    pub fn new(db: Arc<TxnDb>, number: u64) -> LockSession {
        let id = db.next_id();
        db.participant.locks.enter_session(id, number);
        LockSession { db, id, advisory: Mutex::default() }
    }

    /// Begins the session's next transaction. There may be one at a time.
    pub fn begin(&self, options: TxnOptions) -> Transaction {
        Transaction::new(self.db.clone(), self.id, options)
    }

    /// Takes an advisory lock; `false`: it was skipped, or is held by somebody else under
    /// `WaitPolicy::Skip`.
    pub async fn lock(
        &self,
        object: LockObject,
        mode: TableMode,
        scope: LockScope,
        wait: WaitPolicy,
    ) -> Result<bool> {
        let key = object.key();
        let granted = self.request(&key, mode).acquire(wait).await?.is_some();
        if granted {
            self.advisory.lock().push(Held { key, mode, scope });
        }
        Ok(granted)
    }

    /// As `lock` under `WaitPolicy::Skip`, for callers that cannot wait.
    pub fn try_lock(&self, object: LockObject, mode: TableMode, scope: LockScope) -> bool {
        let key = object.key();
        let granted = self.db.participant.locks.try_acquire(self.id, &key, mode.into()).is_some();
        if granted {
            self.advisory.lock().push(Held { key, mode, scope });
        }
        granted
    }

    /// Waits for the end of all current holders of the object whose mode conflicts with `mode`. Unlike a lock request, this
    /// does not block new holders.
    pub async fn await_holders(
        &self,
        object: LockObject,
        mode: TableMode,
        timeout: Option<Duration>,
        mut on_progress: impl FnMut(Holders),
    ) -> Result<()> {
        let (key, table) = (object.key(), &self.db.participant.locks);
        let mut watched = table.watch(&key, mode.into(), self.id);
        watched.retain(|_| !self.db.participant.injected.has(Bug::WritersNotAwaited));
        let total = watched.len();
        for (done, watched) in watched.into_iter().enumerate() {
            on_progress(Holders { total, done, current: table.number_of(watched.holder) });
            await_end(table, self.id, &key, watched, timeout).await?;
        }
        on_progress(Holders { total, done: total, current: None });
        Ok(())
    }

    /// Whether anybody else holds the object now in a mode that conflicts with `mode`.
    pub fn is_held(&self, object: LockObject, mode: TableMode) -> bool {
        self.db.participant.locks.is_held(&object.key(), mode.into(), self.id)
    }

    /// Whether this session holds the object in that mode.
    pub fn holds(&self, object: LockObject, mode: TableMode) -> bool {
        self.db.participant.locks.held(self.id, &object.key()).contains(mode.into())
    }

    /// Gives one holding for the session back; `false`: there is none.
    pub fn unlock(&self, object: LockObject, mode: TableMode) -> bool {
        let key = object.key();
        let mut held = self.advisory.lock();
        let mine = |h: &Held| h.key == key && h.mode == mode && h.scope == LockScope::Session;
        let Some(at) = held.iter().rposition(mine) else { return false };
        held.remove(at);
        self.settle(&held, &key);
        true
    }

    /// Gives all holdings for the session back.
    pub fn unlock_all(&self) {
        self.release(|_, held| held.scope == LockScope::Session);
    }

    /// A place in the order of holdings, for `rollback_to`.
    pub fn mark(&self) -> usize {
        self.advisory.lock().len()
    }

    /// Releases the transaction's advisory locks taken since the mark; 0: all of them.
    pub fn rollback_to(&self, mark: usize) {
        self.release(|at, held| at >= mark && held.scope == LockScope::Transaction);
    }

    /// Whether advisory locks are held for the transaction.
    pub fn has_transaction_locks(&self) -> bool {
        let is_advisory =
            |held: &Held| matches!(LockObject::of_key(&held.key), Some(LockObject::Advisory { .. }));
        self.advisory.lock().iter().any(|held| held.scope == LockScope::Transaction && is_advisory(held))
    }

    /// Whether ACCESS EXCLUSIVE locks are held or requested anywhere: a reader has to lock its table then.
    pub fn must_lock_tables(&self) -> bool {
        self.db.participant.locks.has_exclusions()
    }

    /// All locks of objects on this node, and who waits for whose rows.
    pub fn all_locks(&self) -> Vec<LockEntry> {
        self.db.participant.locks.entries()
    }

    /// The numbers of the sessions that the session `number` waits for.
    pub fn blockers_of(&self, number: u64) -> Vec<u64> {
        self.db.participant.locks.blockers_of(number)
    }

    fn request<'a>(&'a self, key: &'a Key, mode: TableMode) -> Request<'a> {
        let participant = &self.db.participant;
        let (table, metrics) = (&participant.locks, &participant.metrics);
        Request { table, metrics, txn: self.id, key, mode: mode.into() }
    }

    fn release(&self, ends: impl Fn(usize, &Held) -> bool) {
        let mut held = self.advisory.lock();
        let mut at = 0;
        let mut gone: Vec<Key> = vec![];
        held.retain(|h| {
            let ended = ends(at, h);
            at += 1;
            if ended {
                gone.push(h.key.clone());
            }
            !ended
        });
        gone.iter().for_each(|key| self.settle(&held, key));
    }

    /// Takes a lock back to what the holdings that are left need.
    fn settle(&self, held: &[Held], key: &Key) {
        let needed = held.iter().filter(|h| h.key == *key);
        let modes = needed.fold(Modes::NONE, |modes, h| modes.and(h.mode.into()));
        self.db.participant.locks.release(self.id, key, modes);
    }
}

impl Drop for LockSession {
    fn drop(&mut self) {
        self.release(|_, _| true);
        self.db.participant.locks.leave_session(self.id);
    }
}
