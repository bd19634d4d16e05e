//! Crashes of all nodes, lost regions and wiped disks, aimed at the steps of splits, moves, merges and recoveries.
//!
//! The simulator checks each restart against the state before the crash. The operator wipes whichever node the health signals
//! allow, so a signal that is too generous loses a range for good.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use cluster::driver::Change;
use cluster::limits::SILENCE;
use cluster::{Descriptor, NodeId, SplitAt};
use simulator::host::Ending;
use simulator::operator::region_of;
use simulator::world::{MS, SECOND, World};

use super::cluster::{Cluster, TIMEOUT, holds};
use super::placed::{NODES, kind_of, one_key_a_range};
use super::storms::{finish, start};
use super::workload::Workload;
use super::{key, passes_on, seeds, sleep};
use crate::TxnDb;
use crate::testing::report::Report;

const DISASTERS: usize = 6;
/// A disaster comes after up to so many steps. A move takes about as many on all nodes together.
const MAX_STEPS: u64 = 30;
const STEP_TIMEOUT: u64 = 3 * SECOND;

/// Changes whenever a node learns of a step of a split, move, merge or reset, or opens or closes a replica.
fn fingerprint(world: &World) -> u64 {
    let of_each = world.processes().map(|process| {
        let ranges = process.node.ranges().all().into_values();
        ranges.map(|range| range.version + range.conf_version).sum::<u64>()
            + process.driver.applied().len() as u64
    });
    of_each.sum()
}

/// Splits a range at one of its keys, and asks for the halves to be merged again.
async fn split_and_merge(db: Arc<TxnDb>, workload: Arc<Workload>, range: u32, n: u32) -> Option<()> {
    let (parent, at) = (db.ranges().find(&key(range, n))?, SplitAt::Key(key(range, n).to_vec()));
    if parent.can_split(&at) && db.split_range(&parent, at).await.ok()? {
        workload.state.lock().report.add("splits", 1);
    }
    let (target, source) = (db.ranges().id_of(&key(range, n - 1))?, db.ranges().id_of(&key(range, n))?);
    for _ in 0..STEP_TIMEOUT / (50 * MS) {
        db.ranges().get(source)?;
        db.request_merge(source, target);
        sleep(50 * MS).await;
    }
    None
}

impl Cluster {
    /// Runs until a random step has just happened.
    pub(super) fn run_to_a_step(&mut self) {
        let until = self.world.now + STEP_TIMEOUT;
        for _ in 0..self.world.random(1..MAX_STEPS) {
            let before = fingerprint(&self.world);
            while fingerprint(&self.world) == before && self.world.now < until {
                self.run_for(MS);
            }
        }
    }

    /// Begins a split and a merge beside the workload's moves. Returns at one of their steps, or just after the last.
    fn change_ranges(&mut self, workload: &Arc<Workload>) {
        let services = self.services.clone();
        let service = |world: &World| services.of(world.leader()?.pid.node).filter(|it| it.db.epoch() == 0);
        holds(self.world.wait(TIMEOUT, |world| service(world).is_none().then(|| "nobody serves".to_owned())));
        let (node, [range, n]) = (self.meta_leader(), [0..3, 1..6].map(|it| self.world.random(it) as u32));
        let ended = self.spawn(node, split_and_merge(self.db(node), workload.clone(), range, n));
        if self.world.chance(50) {
            return self.run_to_a_step();
        }
        let until = self.world.now + STEP_TIMEOUT;
        while ended.try_recv().is_err() && self.world.now < until {
            self.run_for(50 * MS);
        }
    }

    fn crash(&mut self, nodes: Vec<NodeId>, min_downtime: u64) {
        let ending = if self.world.chance(50) { Ending::Kill } else { Ending::PowerCut };
        for node in nodes {
            let downtime = min_downtime + self.world.random(MS..200 * MS);
            holds(self.world.end(node, ending, downtime));
        }
    }

    /// Returns when all nodes are up again, and know the range of every key.
    pub(super) fn crash_all(&mut self) {
        self.crash(self.world.nodes(), 0);
        self.run_for(200 * MS);
        holds(self.world.wait(TIMEOUT, World::lacks_tiling));
    }

    fn lose_a_region(&mut self) {
        let mut nodes = self.world.nodes();
        let region = self.world.pick(&nodes).map(region_of);
        nodes.retain(|node| Some(region_of(*node)) == region);
        let downtime = self.world.random(0..5 * SECOND);
        self.crash(nodes, downtime);
    }

    /// Returns whether the health signals have allowed it. An empty node joins in its place.
    fn wipe_a_node(&mut self) -> bool {
        let health = self.world.leader().and_then(|leader| leader.node.health());
        let mut nodes = self.world.nodes();
        nodes.retain(|node| health.as_ref().is_some_and(|health| health.can_stop(*node).is_ok()));
        let Some(node) = self.world.pick(&nodes) else { return false };
        holds(self.world.end(node, Ending::PowerCut, u64::MAX));
        // The signals take this long to notice. The repair is held up meanwhile, as that of large ranges would be.
        self.services.placer_pause.store(2 * SECOND, Relaxed);
        self.run_for(SILENCE.as_micros() as u64 + 200 * MS);
        self.services.placer_pause.store(0, Relaxed);
        true
    }
}

fn disasters(cluster: &mut Cluster, seed: u64) -> Report {
    cluster.world.operator.has_regions = cluster.world.chance(50);
    if cluster.world.chance(50) {
        // A large log needs no checkpoint, so a restart replays many changes of ranges.
        cluster.world.log.max_bytes = 16 << 20;
    }
    let (mix, isolation) = kind_of(seed);
    let workload = start(cluster, mix, isolation, true);
    for _ in 0..DISASTERS {
        cluster.change_ranges(&workload);
        let (what, count) = match cluster.world.random(0..4) {
            0 => ("wiped nodes", (0..2).filter(|_| cluster.wipe_a_node()).count() as u64),
            1 => {
                cluster.lose_a_region();
                ("lost regions", 1)
            }
            _ => {
                cluster.crash_all();
                ("crashes of all nodes", 1)
            }
        };
        workload.state.lock().report.add(what, count);
    }
    finish(cluster, &workload)
}

#[test]
fn no_commit_is_lost_in_disasters_while_ranges_change() {
    let (seeds, mut total, mut failures) = (seeds(1), Report::default(), vec![]);
    for seed in seeds.clone() {
        match super::run(seed, NODES, None, |cluster| disasters(cluster, seed)) {
            Ok(report) => total.add_all(&report),
            Err(why) => failures.push(why),
        }
    }
    eprintln!("seeds {seeds:?}\n{total}");
    assert!(failures.is_empty(), "{} seeds failed:\n{}", failures.len(), failures.join("\n"));
    for what in ["wiped nodes", "lost regions", "crashes of all nodes", "splits", "merges"] {
        assert!(total.get(what) >= (seeds.end - seeds.start) / 4, "too few {what}");
    }
}

/// Asks the last voter of each range without a majority to go on alone. Returns whether there was any such range.
fn reset_lost_ranges(cluster: &mut Cluster) -> bool {
    holds(cluster.world.wait(TIMEOUT, |world| world.leader().is_none().then(|| "nobody serves".to_owned())));
    let leader = cluster.world.leader().and_then(|process| process.node.leader()).expect("it has the lease");
    let last_voter = |range: &Descriptor| {
        let (gone, left): (Vec<_>, Vec<_>) =
            range.voters().into_iter().partition(|node| cluster.world.is_gone(*node));
        (gone.len() >= left.len()).then(|| left[0])
    };
    let ranges = leader.ranges().all().into_values();
    let lost = Vec::from_iter(ranges.filter_map(|range| Some((last_voter(&range)?, range))));
    for (node, range) in &lost {
        let (leader, range, reset) = (leader.clone(), range.clone(), Change::Reset(*node));
        cluster.spawn(leader.id(), async move { leader.change(&range, reset).await });
    }
    !lost.is_empty()
}

#[test]
fn a_recovery_that_crashes_is_repeated_and_keeps_the_last_replica() {
    passes_on(NODES, seeds(2), |cluster| {
        cluster.place();
        cluster.write(cluster.meta_leader(), &one_key_a_range(), "row");
        cluster.run_for(3 * SECOND);
        cluster.world.hosts.values().for_each(|host| drop(host.checkpoint()));
        for node in cluster.voters(&key(0, 1)).into_iter().skip(1) {
            holds(cluster.world.end(node, Ending::PowerCut, u64::MAX));
        }
        assert!(reset_lost_ranges(cluster));
        for _ in 0..3 {
            let max = cluster.world.pick(&[MS, 10 * MS, 2 * SECOND]).expect("there are some");
            let delay = cluster.world.random(0..max);
            cluster.run_for(delay);
            cluster.crash_all();
            cluster.run_for(3 * SECOND);
            reset_lost_ranges(cluster);
        }
        cluster.heal();
        cluster.await_replicas(3);
        assert_eq!(cluster.read(cluster.meta_leader(), &one_key_a_range()), ["row"; 3]);
    });
}
