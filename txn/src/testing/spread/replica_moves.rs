//! A node dies in the middle of a move of replicas. Once it is back, the range has to be able to move anywhere.

use std::slice::from_ref;
use std::sync::mpsc::Receiver;

use cluster::NodeId;
use cluster::driver::Change;
use cluster::placement::{Policy, Replicas, Target};
use futures::future::{AbortHandle, abortable};
use simulator::host::Ending;
use simulator::world::{MS, SECOND, World};
use storage::engine::RangeId;

use super::cluster::{Cluster, TIMEOUT, holds};
use super::placed::{NODES, remote_row};
use super::{key, passes_on, seeds, sleep};

/// The meta leader notices an absence of this length, and assigns the range to another voter.
const DOWNTIME: u64 = 1200 * MS;

/// Rises whenever a replica appends an entry.
fn log_ends(world: &World, range: RangeId) -> u64 {
    world.processes().filter_map(|process| process.driver.last_index(range)).sum()
}

fn target(voters: impl IntoIterator<Item = NodeId>) -> Target {
    Target { voters: voters.into_iter().collect(), ..Target::default() }
}

impl Cluster {
    /// Takes the steps of a move as the placer does, until the target is reached or the move is aborted.
    fn begin_move(&mut self, range: RangeId, target: Target) -> (Receiver<()>, AbortHandle) {
        let leader = self.service(self.meta_leader()).node.leader().expect("it has the lease");
        let (steps, handle) = abortable(async move {
            while let Some(known) = leader.ranges().get(range).filter(|known| !target.is_reached_by(known)) {
                if leader.change(&known, Change::Replicas(target.clone())).await.is_err() {
                    sleep(10 * MS).await;
                }
            }
        });
        (self.spawn(self.meta_leader(), async { _ = steps.await }), handle)
    }

    /// Returns when the range has these replicas, and all others are removed.
    fn move_replicas(&mut self, range: RangeId, target: &Target) {
        let (db, (ended, _)) = (self.db(self.meta_leader()), self.begin_move(range, target.clone()));
        let stalled = || format!("the move of {:?} to {target:?} stalls", db.ranges().get(range));
        holds(self.world.wait(TIMEOUT, |_| ended.try_recv().is_err().then(stalled)));
        holds(self.world.wait(TIMEOUT, |world| {
            let holders = world.processes().filter(|process| process.driver.last_index(range).is_some());
            (holders.count() != target.nodes().count()).then(|| "a replica is left over".to_owned())
        }));
    }

    /// Runs until the logs of a range have changed so many times. `false`: the move has ended before.
    fn run_to_append(&mut self, range: RangeId, count: u64, has_ended: impl Fn() -> bool) -> bool {
        let until = self.world.now + TIMEOUT;
        for _ in 0..count {
            let before = log_ends(&self.world, range);
            while log_ends(&self.world, range) == before {
                if has_ended() {
                    return false;
                }
                assert!(holds(self.world.step(until)), "a move hangs without a fault");
            }
        }
        true
    }

    fn restart(&mut self, node: NodeId, downtime: u64) {
        let ending = if self.world.chance(50) { Ending::Kill } else { Ending::PowerCut };
        holds(self.world.end(node, ending, downtime));
        self.run_for(downtime + 100 * MS);
        self.await_gateways();
    }
}

/// The victim dies at every `stride`th append of a move, and the range then goes back. Nodes are named by their positions, and
/// the meta leader is the first.
fn crash_during_move(cluster: &mut Cluster, [from, to]: [&[usize]; 2], victim: usize, stride: u64) {
    cluster.place();
    *cluster.services.placements.lock() = None;
    cluster.run_for(SECOND);
    let (row, range) = (key(0, 1), cluster.range_of(&key(0, 1)));
    let steps = (1 + cluster.world.random(0..stride)..).step_by(stride as usize);
    for (step, value) in steps.zip(["a", "b"].into_iter().cycle()) {
        let mut nodes = cluster.world.nodes();
        nodes.sort_by_key(|node| *node != cluster.meta_leader());
        let [from, to] = [from, to].map(|voters| target(voters.iter().map(|at| nodes[*at])));
        cluster.move_replicas(range, &from);
        cluster.write(nodes[0], from_ref(&row), value);
        let (ended, steps) = cluster.begin_move(range, to);
        if !cluster.run_to_append(range, step, || ended.try_recv().is_ok()) {
            return assert!(step >= 10, "only {step} steps");
        }
        steps.abort();
        cluster.restart(nodes[victim], DOWNTIME);
        assert_eq!(cluster.read(cluster.meta_leader(), from_ref(&row)), [value], "after step {step}");
        cluster.move_replicas(range, &from);
    }
}

/// If the new voter dies while it ends the joint configuration, the old one may win the range and commit its own demotion.
#[test]
fn the_only_replica_moves_on_after_a_crash_at_each_step_of_a_move() {
    for victim in 0..3 {
        let nodes = if victim == 2 { [&[0][..], &[2]] } else { [&[1][..], &[2]] };
        passes_on(3, seeds(12), |cluster| crash_during_move(cluster, nodes, victim, 1));
    }
}

/// Each seed takes some of the steps.
#[test]
fn several_replicas_move_on_after_a_crash_during_a_move() {
    let moves: [[&[usize]; 2]; 5] = [
        [&[1, 2], &[3, 4]],
        [&[0, 1, 2], &[1, 2, 3]],
        [&[0, 1, 2], &[2, 3, 4]],
        [&[1, 2, 3], &[4]],
        [&[1], &[2, 3, 4]],
    ];
    for (at, nodes) in (0..).zip(moves) {
        for seed in seeds(12) {
            let victim = (seed + at) as usize % NODES;
            passes_on(NODES, seed..=seed, |cluster| crash_during_move(cluster, nodes, victim, 4));
        }
    }
}

/// The node stays away until it counts as dead, so the placer changes its plan in the middle of the move.
#[test]
fn the_placer_repairs_a_range_whose_only_replica_was_moving_to_a_dead_node() {
    passes_on(NODES, seeds(4), |cluster| {
        let ((row, holder), leader) = (remote_row(cluster), cluster.meta_leader());
        let others = cluster.world.nodes().into_iter().filter(|node| ![holder, leader].contains(node));
        let victim = cluster.world.pick(&Vec::from_iter(others)).expect("there are five nodes");
        let (db, range, to) = (cluster.db(leader), cluster.range_of(&row), target([victim]));
        cluster.write(leader, from_ref(&row), "row");
        db.request_move(range, to);
        let step = cluster.world.random(1..16);
        cluster.run_to_append(range, step, || db.placed_ranges()[&range].moving.is_none());
        holds(cluster.world.end(victim, Ending::Kill, 6 * SECOND));
        cluster.run_for(5 * SECOND);
        cluster.set_policy(Policy { replicas: Replicas::Count(3), ..Policy::default() });
        cluster.await_replicas(3);
        assert_eq!(cluster.read(leader, from_ref(&row)), ["row"]);
    });
}
