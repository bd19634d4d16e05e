//! Read leases: a gateway reads an index that rarely changes without a message, such as a table of products or currencies.
//!
//! The meta leader grants a lease along with a closed timestamp, if it leads the whole index and no commit of it is in progress.
//! It recalls the lease before any later commit of the index takes its timestamp, and before a range of it leaves. So while a
//! gateway holds the lease, its replica is complete for every timestamp that the oracle has issued. A lease ends with its term.
//!
//! Order: a writer latches, drains or begins a large transaction, and then looks for leases. A grant looks for all three under the
//! lock of the leases. So one of the two sees the other, and nothing is granted while a recall is under way.

use std::collections::BTreeSet;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{RecallLeases, Request};
use cluster::rpc::Service;
use parking_lot::RwLock;
use storage::Ts;
use storage::engine::{RangeId, Span};
use txn_keys::Coverage;

use super::routing::Lead;
use super::wire;
use crate::injected::Bug;
use crate::{Key, TxnDb};

/// An index gets no lease until it has been unchanged for so long: each recall costs a commit a round trip.
const MIN_UNCHANGED_MILLIS: u64 = 5000;
/// Further indexes are read with a message.
const MAX_LEASES: usize = 4096;

/// Both by the prefixes of their indexes.
#[derive(Default)]
pub(super) struct ReadLeases {
    /// At the meta leader: those that some gateway may hold.
    granted: RwLock<BTreeSet<Vec<u8>>>,
    held: RwLock<HeldLeases>,
}

#[derive(Default)]
struct HeldLeases {
    indexes: BTreeSet<Vec<u8>>,
    recalls: Recalls,
}

/// How many recalls a gateway has served.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Recalls(u64);

impl ReadLeases {
    pub(super) fn holds(&self, prefix: &[u8]) -> bool {
        self.held.read().indexes.contains(prefix)
    }

    /// To be noted before a request that may bring a lease: its recall can overtake the response.
    pub(super) fn recalls(&self) -> Recalls {
        self.held.read().recalls
    }

    pub(super) fn hold(&self, prefix: &[u8], asked_at: Recalls) {
        let mut held = self.held.write();
        assert!(asked_at.0 <= held.recalls.0, "the count of recalls only rises, so none goes unnoticed");
        if held.recalls == asked_at {
            held.indexes.insert(prefix.to_vec());
        }
    }

    pub(super) fn give_back_all(&self) {
        let mut held = self.held.write();
        held.recalls.0 += 1;
        held.indexes.clear();
    }

    pub(super) fn give_back(&self, recall: &RecallLeases) {
        let mut held = self.held.write();
        held.recalls.0 += 1;
        for prefix in &recall.indexes {
            held.indexes.remove(&prefix[..]);
        }
    }
}

/// At the meta leader, before it closes `ts` for the index of a span: whether the gateway that asks gets a lease.
pub(super) fn grant(db: &TxnDb, span: &Span, ts: Ts) -> bool {
    let (coverage @ Coverage::Index(_), prefix) =
        (txn_keys::coverage(span), txn_keys::index_prefix(&span.lo))
    else {
        return false;
    };
    let is_settled = || {
        // The age is by the clock: in a cluster that only reads, snapshots stay at the last commit.
        let changed = db.participant.changes.newest(coverage);
        changed <= ts && db.backend.clock().millis().saturating_sub(changed.millis()) >= MIN_UNCHANGED_MILLIS
    };
    if !is_settled() {
        return false;
    }
    let (index, mut granted) = (txn_keys::span_of_prefix(prefix), db.peers.read_leases.granted.write());
    let stays_here = |range: RangeId| matches!(db.peers.routing.of_range(range), Lead::Here);
    let is_granted = (granted.len() < MAX_LEASES || granted.contains(prefix))
        && db.backend.ranges().overlapping(&index).iter().all(|found| stays_here(found.range))
        && db.participant.large.len() == 0
        && db.participant.inflight.slots_in(&index, coverage).is_empty()
        && is_settled();
    if is_granted {
        granted.insert(prefix.to_vec());
    }
    is_granted
}

/// For a commit that has latched its keys.
pub(super) async fn recall_for_keys(db: &TxnDb, keys: &[Key]) {
    let indexes = {
        let granted = db.peers.read_leases.granted.read();
        keys.iter().filter_map(|key| granted.get(txn_keys::index_prefix(key))).cloned().collect()
    };
    recall(db, indexes).await;
}

/// For a range that is draining.
pub(super) async fn recall_for_range(db: &TxnDb, range: RangeId) {
    let is_draining = matches!(db.peers.routing.of_range(range), Lead::Draining);
    assert!(is_draining, "a range grants no lease while its leases are recalled");
    let mut indexes = db.peers.read_leases.granted.read().clone();
    indexes.retain(|prefix| {
        db.backend.ranges().overlapping(&txn_keys::span_of_prefix(prefix)).iter().any(|it| it.range == range)
    });
    recall(db, indexes).await;
}

/// For the commit of a large transaction.
pub(crate) async fn recall_all(db: &TxnDb) {
    let indexes = db.peers.read_leases.granted.read().clone();
    recall(db, indexes).await;
}

/// The leases stay listed until they are back, so that a concurrent commit waits too.
async fn recall(db: &TxnDb, indexes: BTreeSet<Vec<u8>>) {
    if indexes.is_empty() || db.participant.injected.has(Bug::LeasesNotRecalled) {
        return;
    }
    let recall = RecallLeases { indexes: indexes.iter().map(|prefix| wire::bytes(prefix)).collect() };
    db.call_gateways(Service::Txn, &Request { kind: Some(Kind::RecallLeases(recall)) }).await;
    db.peers.read_leases.granted.write().retain(|prefix| !indexes.contains(prefix));
}
