//! Read leases: a gateway reads a table at rest without a message, and still sees every acknowledged commit.

use bytes::Bytes;
use cluster::NodeId;

use super::cluster::Cluster;
use super::{LEASE_DELAY, key, passes, seeds};
use crate::large::spill;
use crate::reserved::span_of;
use crate::{Key, Transaction};

/// What ends the rest of the table.
#[derive(Clone, Copy, Debug)]
pub(super) enum Change {
    Commit,
    LargeCommit,
    /// The range goes to a gateway, which commits there.
    Move,
}

impl Change {
    pub(super) const ALL: [Change; 3] = [Change::Commit, Change::LargeCommit, Change::Move];
}

/// A READ COMMITTED statement that reads one row.
pub(super) fn select(cluster: &mut Cluster, node: NodeId, key: &Key) -> Bytes {
    let db = cluster.db(node);
    let row = cluster.on(node, async {
        db.refresh_for(&[span_of(key)]).await?;
        db.view(db.snapshot_ts()).get(key).await
    });
    row.expect("a read without faults").unwrap_or_default()
}

/// Returns the meta leader, a gateway that holds the table's lease, and the other one.
pub(super) fn lease_table(cluster: &mut Cluster) -> [NodeId; 3] {
    let ([leader, reader, other], row) = (cluster.spread(), key(0, 0));
    cluster.on(leader, cluster.db(leader).recall_all()).expect("a move without faults");
    let txn = cluster.update(leader, std::slice::from_ref(&row), "old");
    commit(cluster, leader, txn);
    cluster.run_for(LEASE_DELAY);
    assert_eq!(select(cluster, reader, &row), "old");
    assert!(cluster.db(reader).is_fresh(&span_of(&row)), "no lease is granted");
    [leader, reader, other]
}

fn commit(cluster: &mut Cluster, node: NodeId, txn: Transaction) {
    cluster.on(node, txn.commit()).expect("a commit without faults");
}

pub(super) fn read_after(cluster: &mut Cluster, change: Change) {
    let ([_, reader, writer], rows) = (lease_table(cluster), [key(0, 0)]);
    let mut txn = cluster.update(writer, &rows, "new");
    match change {
        Change::Commit => {}
        Change::LargeCommit => cluster.on(writer, spill::spill(&mut txn)).expect("a spill without faults"),
        Change::Move => cluster.move_leader(&rows[0], writer),
    }
    commit(cluster, writer, txn);
    assert_eq!(select(cluster, reader, &rows[0]), "new", "stale read after {change:?}");
}

#[test]
fn the_holder_of_a_lease_sees_the_next_commit() {
    for change in Change::ALL {
        passes(seeds(6), |cluster| read_after(cluster, change));
    }
}

#[test]
fn a_commit_waits_out_a_holder_that_is_cut_off() {
    passes(seeds(6), |cluster| {
        let [leader, reader, _] = lease_table(cluster);
        let (txn, epoch) = (cluster.update(leader, &[key(0, 0)], "new"), cluster.service(reader).lease);
        cluster.world.cut(LEASE_DELAY, |from, to| from == reader || to == reader);
        commit(cluster, leader, txn);
        assert!(!epoch.is_valid(), "stale read: the holder may still answer its client");
    });
}
