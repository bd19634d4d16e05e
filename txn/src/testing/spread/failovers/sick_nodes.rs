//! A node runs and answers heartbeats, but its disk hangs or is full, or some of its links are cut. The others go on without it.

use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use cluster::driver::InjectedBug;
use cluster::placement::{Policy, Replicas};
use cluster::{NodeId, Term};
use simulator::host::Ending;
use simulator::world::{MS, SECOND, World};

use crate::injected::Bug;
use crate::testing::spread::cluster::{Cluster, holds};
use crate::testing::spread::injected_bugs::caught;
use crate::testing::spread::placed::{NODES, one_key_a_range};
use crate::testing::spread::{WAIT, key, passes, passes_on, run, seeds};
use crate::{Key, LockMode};

/// A fault lasts until the test ends or heals it.
const FAULT: u64 = 600 * SECOND;
/// Work that needs no lost range goes on within this time.
const PROGRESS: u64 = 5 * SECOND;

/// Writes the keys through a node, one transaction after the other, and repeats each until it commits.
fn write_by(cluster: &mut Cluster, deadline: u64, node: NodeId, keys: &[Key]) {
    for key in keys {
        while !try_write(cluster, deadline, node, key) {
            assert!(cluster.world.now < deadline, "no progress through node {}", node.0);
            cluster.run_for(50 * MS);
        }
    }
}

fn try_write(cluster: &mut Cluster, deadline: u64, node: NodeId, key: &Key) -> bool {
    if cluster.services.of(node).is_none() {
        return false;
    }
    let mut txn = cluster.begin(node);
    let write = pin!(async move {
        txn.lock(std::slice::from_ref(key), LockMode::Update, WAIT).await?;
        txn.put(key.clone(), Bytes::from_static(b"new"));
        txn.commit().await
    });
    let time_left = deadline.saturating_sub(cluster.world.now);
    matches!(cluster.try_for(node, time_left, write), Some(Ok(_)))
}

/// Otherwise it would move replicas and leaders away from the faults.
fn stop_placer(cluster: &mut Cluster) {
    cluster.services.placer_pause.store(FAULT, Relaxed);
    cluster.run_for(SECOND);
}

fn term(cluster: &Cluster) -> Term {
    cluster.service(cluster.meta_leader()).lease.term()
}

fn gateway_disk_hangs(cluster: &mut Cluster) {
    let ([leader, healthy, sick], keys) = (cluster.spread(), one_key_a_range());
    let (_locks, epoch) = (cluster.update(sick, &keys[..1], "lost"), cluster.service(sick).lease);
    cluster.world.stall_disk(sick, FAULT);
    let deadline = cluster.world.now + PROGRESS;
    write_by(cluster, deadline, healthy, &[keys[2].clone(), keys[1].clone()]);
    write_by(cluster, deadline, leader, &keys);
    cluster.run_for(PROGRESS);
    assert!(epoch.is_over() && cluster.services.of(sick).is_none(), "a hung node runs sessions");
    cluster.heal();
    assert_eq!(cluster.read(sick, &keys), ["new"; 3]);
}

#[test]
fn a_gateway_whose_disk_hangs_loses_its_ranges_and_locks_until_it_recovers() {
    passes(seeds(3), gateway_disk_hangs);
    caught(Bug::SickGatewayRenews, &["no progress"], gateway_disk_hangs);
}

#[test]
fn gateways_keep_their_epochs_while_all_disks_hang_together() {
    passes(seeds(6), |cluster| {
        let [leader, a, b] = cluster.spread();
        let epochs = [a, b].map(|node| cluster.service(node).lease);
        [leader, a, b].into_iter().for_each(|node| cluster.world.stall_disk(node, 4 * SECOND));
        let (healed, keys) = (cluster.world.now + 4 * SECOND, one_key_a_range());
        assert!(!try_write(cluster, healed - 100 * MS, leader, &keys[0]));
        assert!(epochs.iter().all(|epoch| !epoch.is_over()));
        write_by(cluster, healed + PROGRESS, leader, &keys);
    });
}

#[test]
fn a_gateway_that_no_entries_reach_gives_up_its_locks() {
    passes(seeds(6), |cluster| {
        let ([leader, _, deaf], locked) = (cluster.spread(), [key(0, 2)]);
        let (_locks, db) = (cluster.update(deaf, &locked, "lost"), cluster.db(deaf));
        cluster.world.muffle(FAULT, |_, to| to == deaf);
        let global = Key::from([&storage::key::table_prefix(8, 0)[..], b"row"].concat());
        cluster.write(leader, std::slice::from_ref(&global), "missed");
        let deadline = cluster.world.now + PROGRESS;
        let read = cluster.on(deaf, async { db.view(db.now().await?).get(&global).await });
        assert!(read.is_err(), "{read:?}");
        write_by(cluster, deadline, leader, &locked);
    });
}

#[test]
fn a_gateway_whose_disk_is_full_gives_back_its_ranges() {
    passes(seeds(6), |cluster| {
        let [leader, _, full] = cluster.spread();
        cluster.world.fill_disk(full, FAULT);
        cluster.run_for(SECOND);
        assert!(cluster.db(leader).leaders().values().all(|node| *node != full));
        cluster.write(leader, &one_key_a_range(), "new");
    });
}

#[test]
fn a_raft_leader_whose_disk_hangs_loses_all_its_ranges_at_once() {
    passes(seeds(6), |cluster| {
        cluster.place();
        stop_placer(cluster);
        let (leader, keys) = (cluster.meta_leader(), one_key_a_range());
        let sick = cluster.world.nodes().into_iter().find(|node| *node != leader).expect("there are three");
        for range in Vec::from_iter(keys.iter().map(|key| cluster.range_of(key))) {
            cluster.on(leader, cluster.db(leader).move_raft_leader(range, sick)).unwrap();
        }
        cluster.world.stall_disk(sick, FAULT);
        let deadline = cluster.world.now + PROGRESS;
        write_by(cluster, deadline, leader, &keys);
    });
}

/// A write of the meta leader waits for the gateway's entries, and one of another gateway for its link. Each wait is followed by one
/// for the range's next leader, and the sum must leave time for a further statement.
#[test]
fn a_range_soon_leaves_a_gateway_that_reaches_only_the_meta_leader() {
    for writer in [0, 2] {
        passes_on(NODES, seeds(3), |cluster| {
            cluster.place();
            cluster.set_policy(Policy { replicas: Replicas::Count(5), ..Policy::default() });
            cluster.await_replicas(5);
            stop_placer(cluster);
            let (leader, mut nodes, keys) = (cluster.meta_leader(), cluster.world.nodes(), [key(0, 1)]);
            nodes.sort_by_key(|node| *node != leader);
            let lonely = nodes[1];
            cluster.move_leader(&keys[0], lonely);
            cluster
                .world
                .cut(FAULT, |from, to| [from, to].contains(&lonely) && ![from, to].contains(&leader));
            let deadline = cluster.world.now + 3_600 * MS;
            write_by(cluster, deadline, nodes[writer], &keys);
        });
    }
}

/// Places the table, and returns two voters of its first range that are not the meta leader.
fn majority_of_first_range(cluster: &mut Cluster) -> Vec<NodeId> {
    cluster.place();
    stop_placer(cluster);
    let leader = cluster.meta_leader();
    cluster.voters(&key(0, 1)).into_iter().filter(|node| *node != leader).take(2).collect()
}

fn links_are_cut(cluster: &mut Cluster) {
    let (far, leader) = (majority_of_first_range(cluster), cluster.meta_leader());
    let near = cluster.world.nodes().into_iter().find(|node| *node != leader && !far.contains(node));
    let is_cut = |from: NodeId, to: NodeId| from == leader && far.contains(&to);
    cluster.world.cut(FAULT, |from, to| is_cut(from, to) || is_cut(to, from));
    let deadline = cluster.world.now + PROGRESS;
    let has_handed_over = |world: &World| world.leader().is_some_and(|it| it.pid.node != leader);
    holds(cluster.world.wait(PROGRESS, |world| (!has_handed_over(world)).then(|| "no handover".to_owned())));
    write_by(cluster, deadline, near.expect("there are five"), &one_key_a_range());
    let after = term(cluster);
    cluster.run_for(10 * SECOND);
    assert_eq!(term(cluster), after);
}

#[test]
fn a_meta_leader_that_is_cut_off_from_a_majority_hands_over_once() {
    passes_on(NODES, seeds(3), links_are_cut);
    let reverted = run(0, NODES, None, |cluster| {
        cluster.world.injected = Some(InjectedBug::LeaderKeepsUnreachedRanges);
        links_are_cut(cluster);
    });
    assert!(reverted.is_err_and(|why| why.contains("no handover")));
}

#[test]
fn a_meta_leader_stays_when_the_majority_is_dead() {
    passes_on(NODES, seeds(6), |cluster| {
        let (dead, before) = (majority_of_first_range(cluster), term(cluster));
        dead.into_iter().for_each(|node| holds(cluster.world.end(node, Ending::Kill, 8 * SECOND)));
        cluster.run_for(12 * SECOND);
        assert_eq!(term(cluster), before);
    });
}

#[test]
fn the_lease_settles_when_every_node_lacks_some_links() {
    passes_on(NODES, seeds(6), |cluster| {
        majority_of_first_range(cluster);
        cluster.world.cut(FAULT, |from, to| matches!(from.0.abs_diff(to.0), 2 | 3));
        cluster.run_for(20 * SECOND);
        let settled = term(cluster);
        cluster.run_for(10 * SECOND);
        assert_eq!(term(cluster), settled);
    });
}
