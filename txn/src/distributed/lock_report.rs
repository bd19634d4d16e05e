//! The locks and waits of all nodes, for `pg_locks`, `pg_blocking_pids` and the search for deadlocks.

use std::collections::BTreeMap;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{Hold, LockReport, ReportLocks, WaitEdge};
use cluster::rpc::{Interrupted, block_in_place};
use futures::future::join_all;

use super::locks::{hold, holds_where};
use super::wire;
use crate::TxnDb;
use crate::lock::object::LockObject;
use crate::lock::table::{LockEntry, LockedThing};
use crate::lock::{Modes, TxnId};

/// This node's report; the meta leader adds those of the gateways that answer.
pub(super) async fn collect(db: &TxnDb, request: ReportLocks) -> LockReport {
    let ask = |peer: &super::Peer| peer.call::<LockReport>(Kind::ReportLocks(request));
    let others: Vec<_> = db.peers.routing.table().gateways().map(ask).collect();
    let mut all = own(db, request);
    for report in join_all(others).await.into_iter().flatten() {
        all.held.extend(report.held);
        all.wanted.extend(report.wanted);
        all.edges.extend(report.edges);
        all.waiters.extend(report.waiters);
    }
    all
}

fn own(db: &TxnDb, request: ReportLocks) -> LockReport {
    let locks = &db.participant.locks;
    let mut report = LockReport { waiters: db.peers.waiters.report(db), ..LockReport::default() };
    for wait in locks.waits() {
        let waiter = hold(db, wait.owner, &wait.key, wait.wanted);
        report.edges.extend(wait.blockers.iter().map(|(holder, is_soft)| WaitEdge {
            epoch: db.peers.epoch(),
            wait: wait.number,
            waiter: Some(waiter.clone()),
            holder: holder.0,
            holder_session: locks.number_of(*holder),
            is_soft: *is_soft,
        }));
        report.wanted.extend(LockObject::of_key(&wait.key).map(|_| waiter));
    }
    if request.with_objects {
        report.held = holds_where(db, |key, _, _| LockObject::of_key(key).is_some());
    }
    report
}

impl TxnDb {
    /// Blocks for a round trip. A gateway whose epoch has ended reports its own locks, but cannot send them to a client any more.
    fn cluster_report(&self, with_objects: bool) -> Result<LockReport, Interrupted> {
        let request = ReportLocks { with_objects };
        match self.peers.is_gateway() {
            true => block_in_place(self.ask_meta_leader(|| Kind::ReportLocks(request)))
                .map(|report| report.unwrap_or_else(|_| own(self, request))),
            false => block_in_place(collect(self, request)),
        }
    }

    /// As `LockTable::entries`. A lock counts as granted when it waits at no node. A statement that is cancelled gets none, and fails.
    pub(crate) fn cluster_locks(&self) -> Vec<LockEntry> {
        let report = self.cluster_report(true).unwrap_or_default();
        let mut objects = BTreeMap::new();
        let held = report.held.iter().map(|hold| (hold, true));
        for (hold, granted) in held.chain(report.wanted.iter().map(|hold| (hold, false))) {
            let Some(object) = LockObject::of_key(&hold.key) else { continue };
            for mode in wire::modes(hold.modes).of_table() {
                let entry = entry(hold, LockedThing::Object(object, mode), granted);
                objects.insert((hold.key.clone(), hold.owner, mode), entry);
            }
        }
        let mut rows = BTreeMap::new();
        for edge in &report.edges {
            let Some(waiter) = edge.waiter.as_ref().filter(|of| LockObject::of_key(&of.key).is_none()) else {
                continue;
            };
            rows.entry(waiter.owner).or_insert_with(|| entry(waiter, LockedThing::Owner(edge.holder), false));
        }
        objects.into_values().chain(rows.into_values()).collect()
    }

    /// As `LockTable::blockers_of`. A statement that is cancelled gets none, and fails.
    pub(crate) fn cluster_blockers_of(&self, number: u64) -> Vec<u64> {
        let edges = self.cluster_report(false).unwrap_or_default().edges.into_iter();
        let of_session =
            edges.filter(|edge| edge.waiter.as_ref().is_some_and(|of| of.session == Some(number)));
        let mut numbers: Vec<u64> = of_session.map(|edge| edge.holder_session.unwrap_or(0)).collect();
        numbers.sort_unstable();
        numbers.dedup();
        numbers
    }

    /// As `LockTable::is_held`. A statement that is cancelled has to assume that it is.
    pub(crate) fn is_held_in_cluster(&self, key: &[u8], modes: Modes, but: TxnId) -> bool {
        let conflicts =
            |hold: &Hold| hold.key == key && hold.owner != but.0 && wire::modes(hold.modes).conflicts(modes);
        self.cluster_report(true).ok().is_none_or(|report| report.held.iter().any(conflicts))
    }
}

fn entry(hold: &Hold, what: LockedThing, granted: bool) -> LockEntry {
    LockEntry { session: hold.session, owner: hold.owner, what, granted }
}
