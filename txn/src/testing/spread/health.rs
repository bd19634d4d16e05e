//! What the health signals say while the replicas of placed ranges lag, are rebuilt or are lost.

use cluster::NodeId;
use cluster::health::{Availability, Health};
use cluster::keys::META;
use cluster::placement::{Policy, Replicas};
use simulator::host::Ending;
use simulator::world::{MS, SECOND, World};
use storage::engine::WriteBatch;

use super::cluster::{Cluster, TIMEOUT, holds};
use super::{key, passes_on, seeds};

/// Longer than any report or verdict takes.
const SETTLE: u64 = 6 * SECOND;

fn health(world: &World) -> Health {
    world.leader().and_then(|process| process.node.health()).expect("a node has the lease")
}

/// The running nodes that are not ready, those that can stop, and how many may fail.
fn signals(world: &World) -> (Vec<NodeId>, Vec<NodeId>, u64) {
    let health = health(world);
    let waiting = world.processes().filter(|process| !process.node.is_settled()).map(|it| it.pid.node);
    let stoppable = world.processes().map(|it| it.pid.node).filter(|node| health.can_stop(*node).is_ok());
    (waiting.collect(), stoppable.collect(), health.failure_tolerance().current)
}

fn await_three_healthy(cluster: &mut Cluster) {
    holds(cluster.world.wait(TIMEOUT, |world| match signals(world) {
        (waiting, stoppable, 1) if waiting.is_empty() && stoppable.len() == 3 => None,
        other => Some(format!("the signals are {other:?}")),
    }));
}

/// Places the table, and returns a node that leads neither the cluster nor the table's first range.
fn place_and_pick_follower(cluster: &mut Cluster) -> NodeId {
    cluster.place();
    await_three_healthy(cluster);
    let leader = cluster.service(cluster.meta_leader()).node.leader().expect("it has the lease");
    let leaders = [leader.id(), leader.placed_leaders()[&cluster.range_of(&key(0, 1))]];
    cluster.world.nodes().into_iter().find(|node| !leaders.contains(node)).expect("there are three")
}

#[test]
fn a_voter_that_lags_in_one_placed_range_is_not_ready_even_right_after_a_restart() {
    passes_on(3, seeds(2), |cluster| {
        let (slow, range) = (place_and_pick_follower(cluster), cluster.range_of(&key(0, 1)));
        cluster.world.net.skewed.insert((slow, range));
        cluster.write(cluster.meta_leader(), &[key(0, 1)], "missed");
        cluster.run_for(SETTLE);
        assert_eq!(signals(&cluster.world), (vec![slow], vec![slow], 0));
        assert!(health(&cluster.world).nodes[&slow].lag.is_some_and(|lag| lag.entries > 0));
        cluster.world.net.skewed.clear();
        await_three_healthy(cluster);

        holds(cluster.world.end(slow, Ending::Kill, 200 * MS));
        cluster.world.net.skewed.insert((slow, range));
        cluster.write(cluster.meta_leader(), &[key(0, 1)], "missed again");
        for _ in 0..SETTLE / (50 * MS) {
            cluster.run_for(50 * MS);
            assert!(cluster.world.processes().all(|it| it.node.is_settled() == (it.pid.node != slow)));
        }
    });
}

#[test]
fn a_node_with_a_new_disk_is_ready_when_it_votes_in_the_placed_ranges() {
    passes_on(3, seeds(2), |cluster| {
        let (lost, successor) = (place_and_pick_follower(cluster), NodeId(4));
        let range = cluster.range_of(&key(0, 1));
        cluster.world.net.skewed.insert((successor, range));
        holds(cluster.world.end(lost, Ending::PowerCut, u64::MAX));
        cluster.run_for(SETTLE);
        // Simulated nodes have no addresses of their own.
        let leader = cluster.service(cluster.meta_leader()).node.leader().expect("it has the lease");
        let mut batch = WriteBatch::new();
        for node in [lost, successor] {
            let mut member = leader.members().get(node).expect("the operator has replaced the node");
            member.profile.address = "db:7432".to_owned();
            member.put(&mut batch);
        }
        cluster
            .on(leader.id(), async { leader.propose(META, batch).await })
            .expect("a commit without faults");
        cluster.run_for(SETTLE);
        assert!(leader.ranges().get(META).is_some_and(|meta| meta.voters().contains(&successor)));
        assert_eq!(signals(&cluster.world), (vec![successor], vec![successor], 0));
        cluster.world.net.skewed.clear();
        await_three_healthy(cluster);
    });
}

#[test]
fn nodes_become_ready_while_a_range_is_unavailable() {
    passes_on(3, seeds(2), |cluster| {
        cluster.place();
        cluster.set_policy(Policy { replicas: Replicas::Count(1), ..Policy::default() });
        cluster.await_replicas(1);
        let range =
            cluster.db(cluster.meta_leader()).ranges().find(&key(0, 1)).expect("ranges tile the keys");
        for node in cluster.world.nodes() {
            let down_for = if range.has_replica(node) { 10 * SETTLE } else { 100 * MS };
            holds(cluster.world.end(node, Ending::Kill, down_for));
        }
        cluster.run_for(SETTLE);
        assert_eq!(health(&cluster.world).ranges[&range.range].availability, Availability::Unavailable);
        assert_eq!(signals(&cluster.world), (vec![], vec![], 0));
    });
}
