//! A node that is down stops no write that the change log could take, and no stream that does not need its shards.

use std::slice::from_ref;

use cluster::NodeId;
use cluster::keys::log_shard;
use cluster::placement::{Policy, Replicas};
use simulator::host::Ending;
use simulator::world::{MS, SECOND};

use super::read_all;
use crate::injected::Bug;
use crate::testing::spread::cluster::{Cluster, TIMEOUT, holds};
use crate::testing::spread::placed::{NODES, remote_row};
use crate::testing::spread::{key, passes_on, run, seeds, sleep};
use crate::{ChangeEvent, Key, Lsn, Result};

/// An outage lasts until the test heals it.
const OUTAGE: u64 = 600 * SECOND;

/// Has the meta leader move the shards that commits ask for, as the server does.
fn move_shards(cluster: &mut Cluster) {
    let leader = cluster.meta_leader();
    let db = cluster.db(leader);
    cluster.spawn(leader, async move {
        while db.move_log_shards().await.is_ok() {
            sleep(200 * MS).await;
        }
    });
}

/// Commits a row with a change that has to be stored with it.
fn write_pinned(cluster: &mut Cluster, database: u32, row: &Key) {
    let leader = cluster.meta_leader();
    let mut txn = cluster.update(leader, from_ref(row), "new");
    txn.log_change(database, Some(row), b"new");
    cluster.on(leader, txn.commit()).expect("the range has a majority");
}

fn await_shard(cluster: &mut Cluster, row: &Key) {
    let (db, range) = (cluster.db(cluster.meta_leader()), cluster.range_of(row));
    let holder = || db.ranges().id_of(&log_shard(Some(range)).lo).filter(|holder| *holder != range);
    holds(cluster.world.wait(TIMEOUT, |_| holder().map(|holder| format!("the shard is in {holder:?}"))));
}

fn changes(cluster: &mut Cluster, node: NodeId, database: u32, after: Lsn) -> Result<usize> {
    let events = cluster.on(node, read_all(cluster.db(node).read_changes(database, after)))?;
    Ok(events.iter().filter(|event| matches!(event, ChangeEvent::Change { .. })).count())
}

fn write_without_a_replica(cluster: &mut Cluster) {
    cluster.split_table();
    cluster.set_policy(Policy { replicas: Replicas::Count(3), ..Policy::default() });
    cluster.await_replicas(3);
    let (leader, row) = (cluster.meta_leader(), key(1, 1));
    let victim = cluster.voters(&row).into_iter().find(|node| *node != leader).expect("there are three");
    holds(cluster.world.end(victim, Ending::Kill, OUTAGE));
    cluster.run_for(2 * SECOND);
    move_shards(cluster);
    write_pinned(cluster, 1, &row);
    let ranges = [&row[..], &log_shard(Some(cluster.range_of(&row))).lo];
    let [owner, holder] =
        ranges.map(|key| cluster.db(leader).ranges().find(key).expect("ranges tile the keys"));
    assert!(holder.replicas.iter().all(|it| owner.has_replica(it.node)), "{holder:?} is not with {owner:?}");
    assert_eq!(changes(cluster, leader, 1, Lsn(0)).unwrap(), 1);
    cluster.heal();
    await_shard(cluster, &row);
    assert_eq!(changes(cluster, victim, 1, Lsn(0)).unwrap(), 1);
}

#[test]
fn a_range_takes_pinned_changes_while_one_replica_is_down() {
    for nodes in [3, NODES] {
        passes_on(nodes, seeds(12), write_without_a_replica);
    }
}

/// The databases 1 and 2 have used a shard each, and that of the first one is lost.
fn read_without_a_shard(cluster: &mut Cluster) {
    let ((lost, victim), leader) = (remote_row(cluster), cluster.meta_leader());
    let healthy = (0..3).map(|range| key(range, 1)).find(|row| cluster.voters(row) != [victim]);
    let (healthy, db) = (healthy.expect("the ranges are balanced"), cluster.db(leader));
    cluster.on(leader, db.track_log_shards()).unwrap();
    let start = cluster.on(leader, db.current_lsn()).unwrap();
    move_shards(cluster);
    for (database, row) in [(1, &lost), (2, &healthy)] {
        write_pinned(cluster, database, row);
        await_shard(cluster, row);
    }
    // Balancing may have moved them meanwhile.
    cluster.services.placer_pause.store(OUTAGE, std::sync::atomic::Ordering::Relaxed);
    cluster.run_for(SECOND);
    let victim = cluster.voters(&lost)[0];
    assert!(victim != leader && cluster.voters(&healthy) != [victim], "the set-up has changed");
    holds(cluster.world.end(victim, Ending::Kill, OUTAGE));
    cluster.run_for(3 * SECOND);
    write_pinned(cluster, 2, &healthy);
    let gateway = cluster.world.nodes().into_iter().find(|node| ![leader, victim].contains(node));
    for node in [leader, gateway.expect("there are five")] {
        assert_eq!(changes(cluster, node, 2, start).expect("another database's stream has stopped"), 2);
    }
    for (database, after) in [(1, start), (2, Lsn(0))] {
        let read = changes(cluster, leader, database, after);
        assert!(read.as_ref().is_err_and(|error| error.is_unavailable()), "{read:?}");
    }
    cluster.heal();
    assert_eq!(changes(cluster, leader, 1, start).unwrap(), 1);
}

#[test]
fn a_lost_shard_stops_only_the_streams_that_may_need_it() {
    passes_on(NODES, seeds(12), read_without_a_shard);
}

#[test]
#[ignore = "slow: make long T=sim"]
fn waits_for_a_node_that_is_down_are_caught() {
    let failure = run(0, 3, Some(Bug::ShardsAwaitMerges), write_without_a_replica).unwrap_err();
    assert!(failure.contains("hangs"), "{failure}");
    let failure = run(0, NODES, Some(Bug::StreamsWaitForLostRanges), read_without_a_shard).unwrap_err();
    assert!(failure.contains("has stopped"), "{failure}");
}
