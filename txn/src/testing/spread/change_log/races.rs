//! The three rules of the commit protocol on which a reader depends. Each scenario holds a commit back while a reader closes a later
//! timestamp, and fails once its rule is taken out.

use std::sync::mpsc::Receiver;

use cluster::NodeId;
use cluster::keys::log_shard;
use cluster::proto::txn::request::Kind;
use simulator::host::Ending;
use simulator::world::MS;

use super::{DATABASE, Received, read_all};
use crate::injected::Bug;
use crate::testing::spread::cluster::{Cluster, TIMEOUT, holds};
use crate::testing::spread::injected_bugs::caught;
use crate::testing::spread::races::is_proposal;
use crate::testing::spread::{key, passes, seeds};
use crate::{ChangeEvent, Key, Lsn, Transaction};

fn logged_update(cluster: &mut Cluster, node: NodeId, keys: &[Key]) -> Transaction {
    let mut txn = cluster.update(node, keys, "new");
    txn.log_change(DATABASE, None, b"new");
    txn
}

/// Starts a reader at the meta leader. It has its first page on return, unless it waits for a commit.
fn spawn_reader(cluster: &mut Cluster) -> Receiver<Received> {
    let leader = cluster.meta_leader();
    let mut reader = cluster.db(leader).read_changes(DATABASE, Lsn(0));
    let page = cluster.spawn(leader, async move {
        let events = reader.next_page().await.unwrap();
        Received { events, frontier: reader.frontier() }
    });
    cluster.run_for(50 * MS);
    page
}

/// The reader goes on from that page, and must get the change exactly if the rows have it.
fn check(cluster: &mut Cluster, page: &Receiver<Received>, keys: &[Key]) {
    let (Received { mut events, frontier }, leader) = (cluster.outcome(page), cluster.meta_leader());
    let rows = cluster.read(leader, keys);
    let reader = cluster.db(leader).read_changes(DATABASE, frontier);
    events.extend(cluster.on(leader, read_all(reader)).unwrap());
    let changes = events.iter().filter(|event| matches!(event, ChangeEvent::Change { .. })).count();
    assert!(rows.iter().all(|row| changes == usize::from(*row == "new")), "wrong stream: {changes} changes");
}

/// The commit has its timestamp, and its head is on the way to the global shard.
fn late_head(cluster: &mut Cluster) {
    let ([leader, a, _], keys) = (cluster.spread(), [key(1, 0)]);
    let txn = logged_update(cluster, a, &keys);
    let commit = cluster.spawn_until((a, leader), (1, is_proposal), txn.commit());
    cluster.world.net.cut.insert((a, leader));
    let page = spawn_reader(cluster);
    cluster.world.net.cut.clear();
    cluster.outcome(&commit).unwrap();
    check(cluster, &page, &keys);
}

#[test]
#[ignore = "slow: make long T=sim"]
fn leaders_know_a_commit_before_its_timestamp() {
    passes(seeds(4), late_head);
    caught(Bug::LeadersNotLatched, &["wrong stream: 0"], late_head);
}

/// The coordinator dies when the head is written, and one row is not.
fn orphaned_head(cluster: &mut Cluster) {
    let ([_, a, b], keys) = (cluster.spread(), [key(1, 0), key(2, 0)]);
    let txn = logged_update(cluster, a, &keys);
    cluster.spawn_until((a, b), (1, is_proposal), txn.commit());
    cluster.world.net.cut.insert((a, b));
    cluster.run_for(100 * MS);
    holds(cluster.world.end(a, Ending::Kill, TIMEOUT));
    let page = spawn_reader(cluster);
    check(cluster, &page, &keys);
}

#[test]
#[ignore = "slow: make long T=sim"]
fn closing_decides_the_commit_of_a_dead_coordinator() {
    passes(seeds(4), orphaned_head);
    caught(Bug::PendingHeadsPassed, &["wrong stream: 1"], orphaned_head);
}

/// The commit has its timestamp and validates a read, while the range of its head gets another leader.
fn head_for_a_new_leader(cluster: &mut Cluster) {
    let ([leader, a, b], keys) = (cluster.spread(), [key(1, 0)]);
    let (db, range) = (cluster.db(leader), cluster.range_of(&keys[0]));
    while cluster.on(leader, db.move_slot(range, log_shard(Some(range)))).unwrap() {
        cluster.run_for(300 * MS);
    }
    cluster.await_gateways();
    cluster.move_leader(&keys[0], a);

    let mut txn = logged_update(cluster, a, &keys);
    txn.require(key(2, 0), cluster.db(a).snapshot_ts());
    let commit = cluster.spawn_until((a, b), (1, |kind| matches!(kind, Kind::Get(_))), txn.commit());
    cluster.world.net.cut.insert((a, b));
    cluster.move_leader(&keys[0], leader);
    let page = spawn_reader(cluster);
    cluster.world.net.cut.clear();
    cluster.outcome(&commit).unwrap();
    check(cluster, &page, &keys);
}

#[test]
#[ignore = "slow: make long T=sim"]
fn a_new_leader_gets_no_head_below_a_closed_timestamp() {
    passes(seeds(4), head_for_a_new_leader);
    caught(Bug::LatchesStayBehind, &["wrong stream: 0"], head_for_a_new_leader);
}
