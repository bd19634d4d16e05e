//! Deadlocks whose waits lie on several nodes. Each node finds its own at once; the meta leader looks for the others periodically,
//! and more often for a while after it has found one.
//!
//! Reports of several nodes are not of one instant, and may show a cycle that never was. So the meta leader asks twice, and
//! believes only waits that have lasted from one report to the next. The victim is the request that began last, as on one node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{self as proto, BreakWait, LockReport, ReportLocks, WaitEdge, Waiter};
use futures::future::{Either, select};
use futures::{pin_mut, poll};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::epoch::RENEW_INTERVAL;
use super::{lock_report, wire};
use crate::injected::Bug;
use crate::lock::TxnId;
use crate::{DeadlockEdge, Error, Result, TxnDb};

/// The pause after a search that has found a cycle. It grows by an eighth after each that has not, up to `RENEW_INTERVAL`.
const MIN_SEARCH_PAUSE: Duration = Duration::from_millis(2);

/// The requests of this node's sessions that wait, wherever they do.
#[derive(Default)]
pub(super) struct Waiters(Mutex<WaitersState>);

#[derive(Default)]
struct WaitersState {
    last_request: u64,
    requests: BTreeMap<TxnId, WaitingRequest>,
}

struct WaitingRequest {
    number: u64,
    since: Duration,
    fail: oneshot::Sender<Vec<DeadlockEdge>>,
}

impl Waiters {
    pub(super) fn report(&self, db: &TxnDb) -> Vec<Waiter> {
        let waiter = |(owner, request): (&TxnId, &WaitingRequest)| {
            let waited = now(db).saturating_sub(request.since).as_micros();
            Waiter { owner: owner.0, request: request.number, waited_micros: waited as u64 }
        };
        self.0.lock().requests.iter().map(waiter).collect()
    }
}

fn now(db: &TxnDb) -> Duration {
    db.peers.member().map(|member| member.mono()).unwrap_or_default()
}

struct Registered<'w>(&'w Waiters, TxnId);

impl Drop for Registered<'_> {
    fn drop(&mut self) {
        self.0.0.lock().requests.remove(&self.1);
    }
}

/// Runs a request of one of this node's sessions, so that the meta leader can make it the victim of a deadlock.
pub(crate) async fn breakable<T>(
    db: &TxnDb,
    owner: TxnId,
    request: impl Future<Output = Result<T>>,
) -> Result<T> {
    pin_mut!(request);
    if let std::task::Poll::Ready(outcome) = poll!(&mut request) {
        return outcome;
    }
    let ((fail, failed), _registered) = (oneshot::channel(), Registered(&db.peers.waiters, owner));
    {
        let mut state = db.peers.waiters.0.lock();
        state.last_request += 1;
        let waiting = WaitingRequest { number: state.last_request, since: now(db), fail };
        state.requests.insert(owner, waiting);
    }
    match select(request, failed).await {
        Either::Left((outcome, _)) => outcome,
        Either::Right((Ok(cycle), _)) => Err(Error::Deadlock { cycle }),
        Either::Right((Err(_), request)) => request.await,
    }
}

pub(super) fn break_wait(db: &TxnDb, wait: BreakWait) {
    let owner = TxnId(wait.owner);
    if wait.cycle.is_empty() {
        return db.participant.locks.skip_queue(owner);
    }
    let mut state = db.peers.waiters.0.lock();
    if state.requests.get(&owner).is_some_and(|request| request.number == wait.request)
        && let Some(request) = state.requests.remove(&owner)
    {
        db.participant.metrics.deadlocks.add(1);
        // The request may have ended just now.
        let _ = request.fail.send(wait.cycle.into_iter().map(wire::edge).collect());
    }
}

/// At the meta leader, for as long as its lease lasts.
pub(super) async fn search(db: Weak<TxnDb>) {
    let mut pause = RENEW_INTERVAL;
    while let Some(paused) = db.upgrade().map(|db| db.backend.pause(pause)) {
        paused.await;
        let Some(db) = db.upgrade().filter(|db| !db.backend.is_over()) else { return };
        // The gateways' counts are as old as their renewals.
        let at_gateways: usize = db.epochs().iter().map(|epoch| epoch.waiting() as usize).sum();
        let is_possible = at_gateways > 0 && at_gateways + db.participant.locks.waiting() > 1;
        let is_due =
            (is_possible || pause < RENEW_INTERVAL) && !db.participant.injected.has(Bug::DeadlocksStayLocal);
        pause = match is_due && break_cycles(&db).await {
            true => MIN_SEARCH_PAUSE,
            false => (pause + pause / 8).min(RENEW_INTERVAL),
        };
    }
}

/// Returns whether there may have been any.
async fn break_cycles(db: &Arc<TxnDb>) -> bool {
    let request = ReportLocks { with_objects: false };
    let first = lock_report::collect(db, request).await;
    if find_cycle(&first.edges.iter().collect::<Vec<_>>()).is_none() {
        return false;
    }
    for (epoch, wait) in resolve(&first, &lock_report::collect(db, request).await) {
        match db.epoch_of(epoch) {
            Some(epoch) => epoch.peer.notify(Kind::BreakWait(wait)),
            None if epoch == 0 => break_wait(db, wait),
            None => {}
        }
    }
    true
}

/// What to tell which epoch, so that no cycle of the edges in both reports is left.
fn resolve(first: &LockReport, second: &LockReport) -> Vec<(u32, BreakWait)> {
    let name = |edge: &WaitEdge| (edge.epoch, edge.wait, edge.holder);
    let earlier: BTreeSet<_> = first.edges.iter().map(name).collect();
    let mut edges: Vec<&WaitEdge> =
        second.edges.iter().filter(|edge| earlier.contains(&name(edge))).collect();
    let mut breaks = vec![];
    while let Some(cycle) = find_cycle(&edges) {
        let hard: Vec<&WaitEdge> = edges.iter().copied().filter(|edge| !edge.is_soft).collect();
        let freed = match (find_cycle(&hard), cycle.iter().find(|edge| edge.is_soft)) {
            (None, Some(soft)) => {
                breaks.push((soft.epoch, BreakWait { owner: waiter(soft), ..BreakWait::default() }));
                waiter(soft)
            }
            (hard, _) => {
                let cycle = hard.unwrap_or(cycle);
                let victim = victim(&cycle, &second.waiters);
                let freed = victim.as_ref().map_or(waiter(cycle[0]), |victim| victim.owner);
                breaks.extend(victim.map(|victim| (TxnId(victim.owner).epoch(), victim)));
                freed
            }
        };
        edges.retain(|edge| waiter(edge) != freed);
    }
    breaks
}

fn waiter(edge: &WaitEdge) -> u64 {
    edge.waiter.as_ref().map_or(0, |waiter| waiter.owner)
}

/// A request that is waited for on its own key goes first: it starts again, which may be all that it takes (`locks::acquire`).
fn victim(cycle: &[&WaitEdge], waiters: &[Waiter]) -> Option<BreakWait> {
    let mut with_next = cycle.iter().zip(cycle.iter().cycle().skip(1));
    assert!(
        with_next.all(|(edge, next)| !edge.is_soft && edge.holder == waiter(next)),
        "a request fails only for a closed cycle that no order of the queues can break"
    );
    let key = |at: usize| cycle[at % cycle.len()].waiter.as_ref().map(|waiter| &waiter.key);
    let request = |at: usize| Some((at, waiters.iter().find(|of| of.owner == waiter(cycle[at]))?));
    let rank = |(at, of): &(usize, &Waiter)| (key(*at) != key(at + cycle.len() - 1), of.waited_micros);
    let (at, victim) = (0..cycle.len()).filter_map(request).min_by_key(rank)?;
    let edge = |edge: &&WaitEdge| {
        let of = edge.waiter.clone().unwrap_or_default();
        let (waiter, holder) = (of.session.unwrap_or(of.owner), edge.holder_session.unwrap_or(edge.holder));
        proto::DeadlockEdge { waiter, holder, owner: edge.holder, key: of.key, modes: of.modes }
    };
    let cycle = cycle[at..].iter().chain(&cycle[..at]).map(edge).collect();
    Some(BreakWait { owner: victim.owner, request: victim.request, cycle })
}

/// The edges of some cycle, in order. Depth first, each edge once.
fn find_cycle<'e>(edges: &[&'e WaitEdge]) -> Option<Vec<&'e WaitEdge>> {
    let mut unvisited: BTreeMap<u64, Vec<&WaitEdge>> = BTreeMap::new();
    edges.iter().for_each(|edge| unvisited.entry(waiter(edge)).or_default().push(edge));
    for start in edges.iter().map(|edge| waiter(edge)) {
        let (mut path, mut depth_of) = (Vec::<&WaitEdge>::new(), BTreeMap::from([(start, 0)]));
        loop {
            let at = path.last().map_or(start, |edge| edge.holder);
            let Some(edge) = unvisited.get_mut(&at).and_then(Vec::pop) else {
                depth_of.remove(&at);
                if path.pop().is_none() {
                    break;
                }
                continue;
            };
            path.push(edge);
            if let Some(from) = depth_of.insert(edge.holder, path.len()) {
                return Some(path.split_off(from));
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::proto::txn::Hold;

    /// Edges as waiter, holder, key, number of the wait; a key in upper case makes a soft one. Later owners have waited less.
    fn report(edges: &[(u64, u64, &'static str, u64)]) -> LockReport {
        let edge = |(owner, holder, key, wait): &(u64, u64, &'static str, u64)| WaitEdge {
            epoch: 1,
            wait: *wait,
            waiter: Some(Hold { owner: *owner, key: key.to_lowercase().into(), ..Hold::default() }),
            holder: *holder,
            holder_session: None,
            is_soft: *key != key.to_lowercase(),
        };
        let waiters = (1..9).map(|owner| Waiter { owner, request: 7, waited_micros: 100 - owner });
        LockReport {
            edges: edges.iter().map(edge).collect(),
            waiters: waiters.collect(),
            ..LockReport::default()
        }
    }

    /// Each owner that is told something, with the waiters of its cycle.
    fn broken(first: &LockReport, second: &LockReport) -> Vec<(u64, Vec<u64>)> {
        let told =
            |(_, wait): (u32, BreakWait)| (wait.owner, wait.cycle.iter().map(|edge| edge.waiter).collect());
        resolve(first, second).into_iter().map(told).collect()
    }

    #[test]
    fn the_last_request_of_each_cycle_fails() {
        let rings = report(&[
            (8, 1, "a", 1),
            (1, 3, "c", 2),
            (3, 2, "b", 3),
            (2, 1, "a", 4),
            (4, 5, "e", 5),
            (5, 4, "d", 6),
        ]);
        assert_eq!(broken(&rings, &rings), [(3, vec![3, 2, 1]), (5, vec![5, 4])]);
        let diamond = report(&[(1, 2, "a", 1), (1, 3, "a", 1), (2, 4, "b", 2), (3, 4, "c", 3)]);
        assert_eq!(broken(&diamond, &diamond), []);
    }

    #[test]
    fn a_wait_that_has_begun_again_proves_nothing() {
        let (first, second) =
            (report(&[(1, 2, "b", 1), (2, 1, "a", 2)]), report(&[(1, 2, "b", 1), (2, 1, "a", 3)]));
        assert_eq!(broken(&first, &second), []);
    }

    #[test]
    fn a_cycle_that_only_the_order_of_requests_makes_fails_nobody_else() {
        let queued = report(&[(1, 2, "B", 1), (2, 3, "b", 2), (3, 1, "a", 3)]);
        assert_eq!(broken(&queued, &queued), [(1, vec![])]);
        let half_taken = report(&[(3, 1, "t", 1), (1, 2, "t", 2), (2, 3, "a", 3)]);
        assert_eq!(broken(&half_taken, &half_taken), [(1, vec![1, 2, 3])]);
    }
}
