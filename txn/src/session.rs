//! What a client's session keeps over its transactions: one name in the lock table, advisory locks, and
//! the locks of sequences, which are taken where the transaction is out of reach.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use cluster::NodeId;
use parking_lot::Mutex;

use crate::distributed::locks::{Scope, await_remote_holders};
use crate::distributed::unlock::{self, PendingUnlock};
use crate::lock::object::LockObject;
use crate::lock::observed::{LockWaits, observed};
use crate::lock::table::LockEntry;
use crate::lock::{Modes, TxnId};
use crate::{Key, Result, TableMode, Transaction, TxnDb, TxnOptions, WaitPolicy};

/// Unlocks that a session waits for at most. They are confirmed nearly in order, so the oldest can go.
const MAX_PENDING_UNLOCKS: usize = 64;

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

/// Where the keys of a commit were led.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitLeader {
    One(NodeId),
    Several,
}

/// `CommitLeader::Several` in place of a node's id.
const SEVERAL_LEADERS: u64 = u64::MAX;

/// What a session's transactions leave for it.
#[derive(Default)]
pub(crate) struct SessionState {
    /// A node's id; zero: none.
    commit_leader: AtomicU64,
    has_unlocks: AtomicBool,
    unlocks: Mutex<VecDeque<PendingUnlock>>,
    pub(crate) waits: Arc<LockWaits>,
}

impl SessionState {
    /// `leader` is the node that led all keys, if one did.
    pub(crate) fn note_commit(&self, leader: Option<NodeId>) {
        self.commit_leader.store(leader.map_or(SEVERAL_LEADERS, |node| node.0), Relaxed);
    }

    pub(crate) fn take_commit_leader(&self) -> Option<NodeId> {
        (self.commit_leader.load(Relaxed) != 0).then(|| NodeId(self.commit_leader.swap(0, Relaxed)))
    }

    pub(crate) fn add_unlock(&self, unlock: PendingUnlock) {
        let mut unlocks = self.unlocks.lock();
        if unlocks.len() == MAX_PENDING_UNLOCKS {
            unlocks.pop_front();
        }
        unlocks.push_back(unlock);
        self.has_unlocks.store(true, Relaxed);
    }

    pub(crate) async fn await_unlocks(&self) {
        self.has_unlocks.store(false, Relaxed);
        let unlocks = std::mem::take(&mut *self.unlocks.lock());
        // A node that has gone holds nothing.
        futures::future::join_all(unlocks).await;
    }
}

/// A session as transactions and locks know it. Ends with its drop.
pub struct LockSession {
    db: Arc<TxnDb>,
    id: TxnId,
    advisory: Mutex<Vec<Held>>,
    state: Arc<SessionState>,
}

impl LockSession {
    /// `number` is what reports call the session.
    pub fn new(db: Arc<TxnDb>, number: u64) -> LockSession {
        let id = db.next_id();
        db.participant.locks.enter_session(id, number);
        LockSession { db, id, advisory: Mutex::default(), state: Arc::default() }
    }

    /// Begins the session's next transaction. There may be one at a time.
    pub fn begin(&self, options: TxnOptions) -> Transaction {
        let mut txn = Transaction::new(self.db.clone(), self.id, options);
        txn.session = Some(self.state.clone());
        txn
    }

    pub fn waits(&self) -> &Arc<LockWaits> {
        &self.state.waits
    }

    /// Where the keys of the session's last commit were led, once for each commit. `None` without gateways.
    pub fn take_commit_leader(&self) -> Option<CommitLeader> {
        Some(match self.state.take_commit_leader()? {
            NodeId(SEVERAL_LEADERS) => CommitLeader::Several,
            node => CommitLeader::One(node),
        })
    }

    /// Whether other nodes may still hold locks that the session has released.
    pub fn has_pending_unlocks(&self) -> bool {
        self.state.has_unlocks.load(Relaxed)
    }

    /// Must be awaited before a client hears that its locks are free: it may tell a client of another node.
    pub async fn await_unlocks(&self) {
        self.state.await_unlocks().await;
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
        let granted =
            observed(Some(self.waits()), &key, pin!(self.db.acquire(self.id, &key, mode.into(), wait)))
                .await?
                .is_some();
        if granted {
            self.advisory.lock().push(Held { key, mode, scope });
        }
        Ok(granted)
    }

    /// As `lock` under `WaitPolicy::Skip`, for callers that cannot await. It blocks for a round trip if other nodes have to be asked.
    pub fn try_lock(&self, object: LockObject, mode: TableMode, scope: LockScope) -> bool {
        let key = object.key();
        let granted = match self.db.peers.is_spread() && Scope::of(object, mode.into()) != Scope::Local {
            true => {
                let acquired = cluster::rpc::block_in_place(self.db.acquire(
                    self.id,
                    &key,
                    mode.into(),
                    WaitPolicy::Skip,
                ));
                // After an error the epoch is over, or the statement is cancelled, and no answer reaches the client.
                matches!(acquired, Ok(Ok(Some(_))))
            }
            false => self.db.try_acquire(self.id, object, &key, mode.into()).is_some(),
        };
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
        on_progress: impl FnMut(Holders),
    ) -> Result<()> {
        let key = object.key();
        if self.db.peers.is_spread() {
            await_remote_holders(&self.db, self.id, &key, mode.into(), timeout).await?;
        }
        let ended = pin!(self.db.await_holders_here(self.id, &key, mode.into(), timeout, on_progress));
        observed(Some(self.waits()), &key, ended).await
    }

    /// Whether anybody else holds the object now in a mode that conflicts with `mode`.
    pub fn is_held(&self, object: LockObject, mode: TableMode) -> bool {
        match self.db.peers.is_spread() {
            true => self.db.is_held_in_cluster(&object.key(), mode.into(), self.id),
            false => self.db.participant.locks.is_held(&object.key(), mode.into(), self.id),
        }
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

    /// All locks of objects, and who waits for whose rows.
    pub fn all_locks(&self) -> Vec<LockEntry> {
        if self.db.peers.is_spread() { self.db.cluster_locks() } else { self.db.participant.locks.entries() }
    }

    /// The numbers of the sessions that the session `number` waits for.
    pub fn blockers_of(&self, number: u64) -> Vec<u64> {
        self.db.blockers_of(number)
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
        self.db.release(self.id, [(key, modes)].into_iter(), Some(&self.state));
    }
}

impl Drop for LockSession {
    fn drop(&mut self) {
        self.release(|_, _| true);
        self.db.participant.locks.leave_session(self.id);
        if self.db.peers.is_spread() {
            unlock::session_ended(&self.db, self.id);
        }
    }
}
