//! Admission control: how many transactions of clients a node runs at once, and the queue of the others.
//!
//! A transaction takes a `place` before its first snapshot or lock. The place counts against the node's limit and against that of
//! its role (`pool`). Roles with queued transactions get free places in turn.
//!
//! The node's limit cannot deadlock: a transaction that waits lends its place, and takes it back without queueing, even beyond
//! the limit. A role's limit counts a transaction to its end.
//!
//! No wake-up is lost. A waiter sets `HAS_WAITERS` and then looks for a place; a release frees a place and then reads that bit.
//! Lock order: `lanes` and `pools` are never held together.

mod place;
mod pool;

pub use place::Place;
pub use pool::PoolStats;

use parking_lot::Mutex;
use pool::Pool;
use rustc_hash::FxHashMap;
use sql_types::Oid;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::SeqCst};
use tokio::sync::oneshot;

/// The bit of `Admission::taken` that is set while the queue is not empty.
const HAS_WAITERS: u32 = 1 << 31;
/// Beyond so many pools, those without sessions are dropped, with their counters.
const MAX_POOLS: usize = 1000;

/// The places of one node.
#[derive(Default)]
pub struct Admission {
    /// Ordinary places in use, and `HAS_WAITERS`.
    taken: AtomicU32,
    /// 0: no limit.
    limit: AtomicU32,
    /// One more than the version of the settings that `limit` is from.
    limit_version: AtomicU64,
    /// Further places, for superusers.
    reserved: u32,
    reserved_taken: AtomicU32,
    /// The next one to be served comes first. No lane is empty.
    lanes: Mutex<VecDeque<Lane>>,
    next_ticket: AtomicU64,
    pools: Mutex<FxHashMap<Oid, Arc<Pool>>>,
}

/// The limits that a session's transactions are under.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quota {
    /// The node's limit, with the reserved places.
    Superuser,
    Node,
    /// The node's limit, and so many transactions of the role.
    Role(u32),
}

#[derive(Clone)]
struct Claim {
    pool: Arc<Pool>,
    quota: Quota,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PlaceKind {
    Ordinary,
    Reserved,
}

/// The queued transactions of one role and quota, by ticket.
struct Lane {
    claim: Claim,
    waiters: BTreeMap<u64, oneshot::Sender<PlaceKind>>,
}

impl Claim {
    fn is_same(&self, other: &Claim) -> bool {
        Arc::ptr_eq(&self.pool, &other.pool) && self.quota == other.quota
    }

    /// Counts a transaction against its role's limit, if there is room.
    fn enter_role(&self) -> bool {
        let Quota::Role(limit) = self.quota else { return true };
        increment_below(&self.pool.open, limit)
    }

    fn force_role(&self) {
        if let Quota::Role(_) = self.quota {
            self.pool.open.fetch_add(1, SeqCst);
        }
    }

    fn leave_role(&self) {
        if let Quota::Role(_) = self.quota {
            self.pool.open.fetch_sub(1, SeqCst);
        }
    }
}

fn increment_below(counter: &AtomicU32, limit: u32) -> bool {
    counter.try_update(SeqCst, SeqCst, |count| (count < limit).then_some(count + 1)).is_ok()
}

impl Admission {
    pub(super) fn new(reserved: usize) -> Admission {
        Admission { reserved: u32::try_from(reserved).unwrap_or(u32::MAX), ..Admission::default() }
    }

    /// `None`: there is no limit.
    pub fn limit(&self) -> Option<u32> {
        Some(self.limit.load(SeqCst)).filter(|limit| *limit > 0)
    }

    /// Takes the node's limit from the settings of this version, unless it has them or newer ones.
    pub fn follow_limit(&self, version: u64, limit: impl FnOnce() -> Option<u32>) {
        if self.limit_version.load(SeqCst) > version {
            return;
        }
        let limit = limit().unwrap_or(0);
        let mut lanes = self.lanes.lock();
        if self.limit_version.load(SeqCst) <= version {
            self.limit.store(limit, SeqCst);
            self.limit_version.store(version + 1, SeqCst);
            self.dispatch(&mut lanes);
        }
    }

    fn pool(&self, role: Oid) -> Arc<Pool> {
        let mut pools = self.pools.lock();
        if pools.len() >= MAX_POOLS && pools.len() == pools.capacity() {
            pools.retain(|_, pool| Arc::strong_count(pool) > 1);
        }
        pools.entry(role).or_default().clone()
    }

    fn has_waiters(&self) -> bool {
        self.taken.load(SeqCst) & HAS_WAITERS != 0
    }

    /// Takes a place, if one is free that no queued transaction can use.
    fn try_take(&self, claim: &Claim) -> Option<PlaceKind> {
        if claim.enter_role() {
            // With `HAS_WAITERS` the count is above every limit.
            if increment_below(&self.taken, self.limit().unwrap_or(HAS_WAITERS)) {
                return Some(PlaceKind::Ordinary);
            }
            claim.leave_role();
        }
        let mut lanes = self.lanes.lock();
        self.dispatch(&mut lanes);
        self.take(claim)
    }

    /// Takes a place whoever waits. The caller holds `lanes`.
    fn take(&self, claim: &Claim) -> Option<PlaceKind> {
        if !claim.enter_role() {
            return None;
        }
        let limit = self.limit().unwrap_or(HAS_WAITERS);
        let one_more = |taken: u32| (taken & !HAS_WAITERS < limit).then_some(taken + 1);
        if self.taken.try_update(SeqCst, SeqCst, one_more).is_ok() {
            return Some(PlaceKind::Ordinary);
        }
        if claim.quota == Quota::Superuser && increment_below(&self.reserved_taken, self.reserved) {
            return Some(PlaceKind::Reserved);
        }
        claim.leave_role();
        None
    }

    /// Takes an ordinary place of the node, even beyond its limit.
    fn force(&self) {
        self.taken.fetch_add(1, SeqCst);
    }

    /// Frees a place of the node, if any, and serves the queue.
    fn release(&self, kind: Option<PlaceKind>) {
        match kind {
            Some(PlaceKind::Ordinary) => drop(self.taken.fetch_sub(1, SeqCst)),
            Some(PlaceKind::Reserved) => drop(self.reserved_taken.fetch_sub(1, SeqCst)),
            None => {}
        }
        if self.has_waiters() {
            self.dispatch(&mut self.lanes.lock());
        }
    }

    /// Returns the ticket, and where the place arrives. The receiver must live until `withdraw` has returned.
    fn enqueue(&self, claim: &Claim) -> (u64, oneshot::Receiver<PlaceKind>) {
        let (ticket, (grant, granted)) = (self.next_ticket.fetch_add(1, SeqCst), oneshot::channel());
        let mut lanes = self.lanes.lock();
        match lanes.iter_mut().find(|lane| lane.claim.is_same(claim)) {
            Some(lane) => drop(lane.waiters.insert(ticket, grant)),
            None => lanes.push_back(Lane { claim: claim.clone(), waiters: [(ticket, grant)].into() }),
        }
        self.taken.fetch_or(HAS_WAITERS, SeqCst);
        self.dispatch(&mut lanes);
        (ticket, granted)
    }

    /// Takes a ticket out of the queue, unless it has been served.
    fn withdraw(&self, ticket: u64) {
        let mut lanes = self.lanes.lock();
        lanes.retain_mut(|lane| {
            lane.waiters.remove(&ticket);
            !lane.waiters.is_empty()
        });
        self.dispatch(&mut lanes);
    }

    /// Gives each free place to the first lane that can use it, which then goes to the back.
    fn dispatch(&self, lanes: &mut VecDeque<Lane>) {
        let next = |lanes: &VecDeque<Lane>| {
            lanes.iter().enumerate().find_map(|(at, lane)| Some((at, self.take(&lane.claim)?)))
        };
        while let Some((at, kind)) = next(lanes) {
            let mut lane = lanes.remove(at).expect("it was just found");
            let (_, grant) = lane.waiters.pop_first().expect("no lane is empty");
            grant.send(kind).expect("a waiter withdraws before it drops its receiver");
            if !lane.waiters.is_empty() {
                lanes.push_back(lane);
            }
        }
        if lanes.is_empty() && self.has_waiters() {
            self.taken.fetch_and(!HAS_WAITERS, SeqCst);
        }
    }
}

#[cfg(test)]
mod tests;
