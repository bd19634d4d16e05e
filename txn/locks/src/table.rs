//! The lock table and the wait-for graph.
//!
//! Locks and their order: `graph` before one shard. The graph is locked only by a transaction that
//! begins or ends to wait; a lock that is free is granted, and every lock is released, under its shard
//! alone.
//!
//! Deadlocks: an edge begins only under the graph's lock, and the search runs under the same lock. A cycle it finds is real:
//! its members wait on each other in a chain that ends at the searcher, which holds what it holds, so no member of the cycle
//! can go on. A cycle it misses closes later, by the enqueuing of a member that searches itself. The victim is the transaction
//! whose wait closes the cycle. A cycle that exists only because of the order of a queue has no victim: one member skips that
//! queue.
//!
//! Watches: a caller that must know that the current holders have ended, and lets new ones pass, watches them (`watch`). The
//! count rises before the holders are looked at, and a release reads it after it has changed the shard: one of the two sees the
//! other.

mod foreign;

use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};

use parking_lot::{Mutex, RwLock};
use rustc_hash::{FxHashMap, FxHashSet};
use tokio::sync::oneshot;

use crate::object::LockObject;
use crate::queue::{Edges, Granted, KeyLock};
use crate::{Deadlock, DeadlockEdge};
use crate::{Modes, TableMode, TxnId};
use txn_keys::{self as key, Key, Padded};

const SHARDS: usize = 256;

type Shard = Mutex<FxHashMap<Key, KeyLock>>;

/// Whether a wait still has its cause. The waiter removes its edge only when it runs again; by then the holder's session
/// may be in its next transaction, under the same id. Called under the graph's lock.
pub type IsPending = Box<dyn Fn() -> bool + Send + Sync>;

/// What a transaction waits for, and the number of the wait.
enum WaitOn {
    Key(Key, u64),
    /// The end of a large transaction, or of a hold that is watched.
    Txn(TxnId, IsPending, u64),
}

/// A lock of an object, or the wait for a row, as reports show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockEntry {
    /// The number of the session that holds or wants it; `None`: the server itself.
    pub session: Option<u64>,
    /// Represents the session's transaction.
    pub owner: u64,
    pub what: LockedThing,
    pub granted: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockedThing {
    Object(LockObject, TableMode),
    /// Waits for the end of this owner's transaction, which holds a row.
    Owner(u64),
}

pub struct LockTable {
    shards: Box<[Padded<Shard>]>,
    graph: Mutex<FxHashMap<TxnId, WaitOn>>,
    /// The numbers that clients know sessions by.
    sessions: RwLock<FxHashMap<TxnId, u64>>,
    /// ACCESS EXCLUSIVE locks that are held or requested: while there is none, a reader that ends with its statement needs no
    /// lock of its table.
    exclusions: AtomicUsize,
    /// Those of them that belong to other nodes.
    foreign_exclusions: Mutex<FxHashSet<(TxnId, Key)>>,
    waits_begun: AtomicU64,
    watches: Mutex<Vec<Watch>>,
    /// Watches that are open or about to be: while there is none, a release looks for none.
    watching: AtomicUsize,
}

/// A holder whose end somebody waits for.
struct Watch {
    key: Key,
    holder: TxnId,
    /// The hold has ended when what is left of it does not conflict with these.
    modes: Modes,
    ended: oneshot::Sender<()>,
    /// `Watched::is_pending` holds as long as this exists.
    _pending: Arc<()>,
}

/// A holder that is being watched.
pub struct Watched {
    pub holder: TxnId,
    /// Fires when its hold has ended.
    pub ended: oneshot::Receiver<()>,
    pub is_pending: IsPending,
}

/// The result of a request that may wait.
pub enum Acquired {
    Now(Granted),
    /// Fires when the lock is granted.
    Later(oneshot::Receiver<()>),
}

impl Default for LockTable {
    fn default() -> LockTable {
        LockTable {
            shards: key::shards(SHARDS),
            graph: Mutex::default(),
            sessions: RwLock::default(),
            exclusions: AtomicUsize::new(0),
            foreign_exclusions: Mutex::default(),
            waits_begun: AtomicU64::new(0),
            watches: Mutex::default(),
            watching: AtomicUsize::new(0),
        }
    }
}

impl LockTable {
    pub fn enter_session(&self, owner: TxnId, number: u64) {
        self.sessions.write().insert(owner, number);
    }

    pub fn leave_session(&self, owner: TxnId) {
        self.sessions.write().remove(&owner);
    }

    pub fn begin_exclusion(&self) {
        self.exclusions.fetch_add(1, SeqCst);
    }

    pub fn end_exclusion(&self) {
        self.exclusions.fetch_sub(1, SeqCst);
    }

    pub fn has_exclusions(&self) -> bool {
        self.exclusions.load(SeqCst) > 0
    }

    /// Grants a lock that conflicts with no other.
    pub fn try_acquire(&self, txn: TxnId, key: &Key, mode: Modes) -> Option<Granted> {
        let mut shard = self.shard(key).lock();
        match shard.get_mut(key) {
            Some(lock) => lock.try_acquire(txn, mode),
            None => shard.entry(key.clone()).or_default().try_acquire(txn, mode),
        }
    }

    /// Grants the lock or queues for it; fails if waiting would close a cycle.
    pub fn acquire(&self, txn: TxnId, key: &Key, mode: Modes) -> Result<Acquired, Deadlock> {
        let mut graph = self.graph.lock();
        let granted = {
            let mut shard = self.shard(key).lock();
            let lock = shard.entry(key.clone()).or_default();
            if let Some(now) = lock.try_acquire(txn, mode) {
                return Ok(Acquired::Now(now));
            }
            let (grant, granted) = oneshot::channel();
            lock.enqueue(txn, mode, grant);
            granted
        };
        graph.insert(txn, WaitOn::Key(key.clone(), self.waits_begun.fetch_add(1, SeqCst)));
        if let Some(cycle) = self.find_deadlock(&graph, txn) {
            graph.remove(&txn);
            self.change(key, |lock| lock.cancel(txn));
            return Err(Deadlock(cycle));
        }
        Ok(Acquired::Later(granted))
    }

    /// Notes that `txn` waits for the end of `on`; fails if that closes a cycle.
    pub fn begin_wait(&self, txn: TxnId, on: TxnId, is_pending: IsPending) -> Result<(), Deadlock> {
        let mut graph = self.graph.lock();
        graph.insert(txn, WaitOn::Txn(on, is_pending, self.waits_begun.fetch_add(1, SeqCst)));
        if let Some(cycle) = self.find_deadlock(&graph, txn) {
            graph.remove(&txn);
            return Err(Deadlock(cycle));
        }
        Ok(())
    }

    /// The transaction does not wait any more.
    pub fn end_wait(&self, txn: TxnId) {
        self.graph.lock().remove(&txn);
    }

    /// Gives up a wait. If the lock was granted meanwhile, it goes back to what was held before.
    pub fn cancel(&self, txn: TxnId, key: &Key, before: Modes) {
        self.end_wait(txn);
        self.change(key, |lock| {
            if !lock.cancel(txn) {
                lock.release(txn, before);
            }
        });
    }

    /// Takes a lock back to the modes `to`.
    pub fn release(&self, txn: TxnId, key: &Key, to: Modes) {
        self.change(key, |lock| lock.release(txn, to));
        if self.has_exclusions() && LockObject::of_key(key).is_some() {
            self.end_foreign_exclusion(txn, key, to);
        }
        if self.watching.load(SeqCst) > 0 {
            self.notify_watchers(txn, key, to);
        }
    }

    /// What `from` holds of a key is held by `to` from now on.
    pub fn hand_over(&self, key: &Key, from: TxnId, to: TxnId) {
        // Under the watches' lock: nobody begins to watch `from` in between.
        let mut watches = self.watches.lock();
        self.change(key, |lock| lock.hand_over(from, to));
        let moved = watches.iter_mut().filter(|watch| watch.holder == from && watch.key == *key);
        moved.for_each(|watch| watch.holder = to);
    }

    /// The current holders of a key, except `but`, whose mode conflicts with `modes`. Later holders are not included.
    pub fn watch(&self, key: &Key, modes: Modes, but: TxnId) -> Vec<Watched> {
        self.watching.fetch_add(1, SeqCst);
        let mut watches = self.watches.lock();
        let holders: Vec<TxnId> = self.shard(key).lock().get(key).map_or(vec![], |lock| {
            let blocking = lock.holders().filter(|(holder, held)| *holder != but && held.conflicts(modes));
            blocking.map(|(holder, _)| holder).collect()
        });
        let watch = |holder: TxnId| {
            let (ended, end) = oneshot::channel();
            let pending = Arc::new(());
            let weak = Arc::downgrade(&pending);
            watches.push(Watch { key: key.clone(), holder, modes, ended, _pending: pending });
            Watched { holder, ended: end, is_pending: Box::new(move || weak.strong_count() > 0) }
        };
        let watched: Vec<Watched> = holders.into_iter().map(watch).collect();
        self.watching.fetch_add(watched.len(), SeqCst);
        self.watching.fetch_sub(1, SeqCst);
        watched
    }

    /// Whether any transaction except `but` holds a key now in a mode that conflicts with `modes`.
    pub fn is_held(&self, key: &Key, modes: Modes, but: TxnId) -> bool {
        let shard = self.shard(key).lock();
        shard.get(key).is_some_and(|lock| lock.holders().any(|(id, held)| id != but && held.conflicts(modes)))
    }

    /// The keys of rows that others than `but` hold, of those that are `wanted`. Walks all locks.
    pub fn held_by_others(&self, but: TxnId, wanted: impl Fn(&[u8]) -> bool) -> Vec<Key> {
        let held = |key: &Key, lock: &KeyLock| lock.holders().any(|(holder, _)| holder != but) && wanted(key);
        let of_shard = |Padded(shard): &Padded<Shard>| -> Vec<Key> {
            shard.lock().iter().filter(|(key, lock)| held(key, lock)).map(|(key, _)| key.clone()).collect()
        };
        self.shards.iter().flat_map(of_shard).collect()
    }

    /// What `txn` holds of a key has become less.
    fn notify_watchers(&self, txn: TxnId, key: &Key, left: Modes) {
        let has_ended =
            |watch: &mut Watch| watch.holder == txn && watch.key == *key && !left.conflicts(watch.modes);
        for watch in self.watches.lock().extract_if(.., has_ended) {
            self.watching.fetch_sub(1, SeqCst);
            // The watcher may have been cancelled.
            let _ = watch.ended.send(());
        }
    }

    pub fn held(&self, txn: TxnId, key: &Key) -> Modes {
        self.shard(key).lock().get(key).map_or(Modes::NONE, |lock| lock.held(txn))
    }

    /// Forgets every lock, so that a test can show that they are only hints. Waiters are let go: their receivers fail.
    pub fn forget_all(&self) {
        for Padded(shard) in &self.shards {
            shard.lock().clear();
        }
        let watches = std::mem::take(&mut *self.watches.lock());
        self.watching.fetch_sub(watches.len(), SeqCst);
    }

    /// Keys that are locked or waited for.
    pub fn key_count(&self) -> usize {
        self.shards.iter().map(|shard| shard.0.lock().len()).sum()
    }

    /// Transactions that wait.
    pub fn waiting(&self) -> usize {
        self.graph.lock().len()
    }

    fn change<T>(&self, key: &Key, change: impl FnOnce(&mut KeyLock) -> T) -> Option<T> {
        let mut shard = self.shard(key).lock();
        let Entry::Occupied(mut lock) = shard.entry(key.clone()) else { return None };
        let result = change(lock.get_mut());
        if lock.get().is_free() {
            lock.remove();
        }
        Some(result)
    }

    fn shard(&self, key: &[u8]) -> &Shard {
        &self.shards[key::shard_of(key::hash(key), SHARDS)].0
    }

    /// The cycle of waits for holders that `start` is in, its edge first. Other cycles are broken up.
    fn find_deadlock(&self, graph: &FxHashMap<TxnId, WaitOn>, start: TxnId) -> Option<Vec<DeadlockEdge>> {
        // Each round takes the soft edges of one waiter away.
        loop {
            let members = self.find_cycle(graph, start, Edges::All)?;
            if let Some(members) = self.find_cycle(graph, start, Edges::Hard) {
                return Some(self.ring(graph, &members));
            }
            let mut edges = (0..members.len()).map(|at| (members[at], members[(at + 1) % members.len()]));
            let soft =
                edges.rfind(|(waiter, next)| !self.blockers(graph, *waiter, Edges::Hard).contains(next));
            if let Some((waiter, _)) = soft
                && let Some(WaitOn::Key(key, _)) = graph.get(&waiter)
            {
                self.change(key, |lock| lock.skip_queue(waiter));
            }
        }
    }

    /// The members of a cycle, from `start` on. Depth first over the waits in `graph`.
    fn find_cycle(&self, graph: &FxHashMap<TxnId, WaitOn>, start: TxnId, edges: Edges) -> Option<Vec<TxnId>> {
        let mut reached_from: FxHashMap<TxnId, TxnId> = FxHashMap::default();
        let mut stack = vec![start];
        while let Some(txn) = stack.pop() {
            for blocker in self.blockers(graph, txn, edges) {
                if blocker == start {
                    let back = std::iter::successors(Some(txn), |txn| reached_from.get(txn).copied());
                    let mut members: Vec<TxnId> = back.collect();
                    members.reverse();
                    return Some(members);
                }
                if graph.contains_key(&blocker) && !reached_from.contains_key(&blocker) {
                    reached_from.insert(blocker, txn);
                    stack.push(blocker);
                }
            }
        }
        None
    }

    fn blockers(&self, graph: &FxHashMap<TxnId, WaitOn>, txn: TxnId, edges: Edges) -> Vec<TxnId> {
        match graph.get(&txn) {
            Some(WaitOn::Txn(on, is_pending, _)) if is_pending() => vec![*on],
            None | Some(WaitOn::Txn(..)) => vec![],
            Some(WaitOn::Key(key, _)) => {
                self.shard(key).lock().get(key).map_or(vec![], |lock| lock.blockers(txn, edges))
            }
        }
    }

    fn ring(&self, graph: &FxHashMap<TxnId, WaitOn>, members: &[TxnId]) -> Vec<DeadlockEdge> {
        let sessions = self.sessions.read();
        let number = |txn: &TxnId| sessions.get(txn).copied().unwrap_or(txn.0);
        let edge = |at: usize| {
            let holder = members[(at + 1) % members.len()];
            let (key, mode) = match graph.get(&members[at]) {
                Some(WaitOn::Key(key, _)) => (key.clone(), self.wanted(members[at], key).of_table().last()),
                _ => (Key::default(), None),
            };
            DeadlockEdge { waiter: number(&members[at]), holder: number(&holder), owner: holder.0, key, mode }
        };
        (0..members.len()).map(edge).collect()
    }

    /// The modes that somebody waits for, beyond those that it holds.
    fn wanted(&self, txn: TxnId, key: &Key) -> Modes {
        let of = |lock: &KeyLock| {
            Some(lock.waiting().find(|(waiter, _)| *waiter == txn)?.1.without(lock.held(txn)))
        };
        self.shard(key).lock().get(key).and_then(of).unwrap_or_default()
    }

    /// The number of an owner's session.
    pub fn number_of(&self, owner: TxnId) -> Option<u64> {
        self.sessions.read().get(&owner).copied()
    }

    /// The numbers of the sessions that the session with this number waits for, each once.
    pub fn blockers_of(&self, number: u64) -> Vec<u64> {
        let graph = self.graph.lock();
        let sessions = self.sessions.read();
        let waiters = graph.keys().filter(|txn| sessions.get(txn) == Some(&number));
        let owners = waiters.flat_map(|txn| self.blockers(&graph, *txn, Edges::All));
        let mut numbers: Vec<u64> = owners.map(|owner| sessions.get(&owner).copied().unwrap_or(0)).collect();
        numbers.sort_unstable();
        numbers.dedup();
        numbers
    }

    /// All locks of objects, held and waited for, and the waits for rows.
    pub fn entries(&self) -> Vec<LockEntry> {
        let graph = self.graph.lock();
        let sessions = self.sessions.read();
        let entry = |txn: TxnId, what, granted| LockEntry {
            session: sessions.get(&txn).copied(),
            owner: txn.0,
            what,
            granted,
        };
        let mut entries = vec![];
        for Padded(shard) in &self.shards {
            for (key, lock) in shard.lock().iter() {
                let Some(object) = LockObject::of_key(key) else { continue };
                let held = lock.holders().map(|(txn, modes)| (txn, modes, true));
                let wanted = lock.waiting().map(|(txn, modes)| (txn, modes.without(lock.held(txn)), false));
                for (txn, modes, granted) in held.chain(wanted) {
                    let rows = modes.of_table().map(|mode| LockedThing::Object(object, mode));
                    entries.extend(rows.map(|what| entry(txn, what, granted)));
                }
            }
        }
        for (txn, on) in graph.iter() {
            if !matches!(on, WaitOn::Key(key, _) if LockObject::of_key(key).is_some())
                && let Some(holder) = self.blockers(&graph, *txn, Edges::All).first()
            {
                entries.push(entry(*txn, LockedThing::Owner(holder.0), false));
            }
        }
        entries
    }
}

#[cfg(test)]
mod tests;
