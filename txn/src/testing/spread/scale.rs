//! Many nodes and ranges: whether they converge, and what they cost when they are idle. `make long T=sim-scale` runs the large one.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use cluster::NodeId;
use futures::future::try_join_all;
use simulator::world::{MS, SECOND};
use storage::log::LogOptions;

use super::cluster::{Cluster, holds, split};
use super::placed::three_replicas;
use super::{key, passes_on, table};

const TIMEOUT: u64 = 600 * SECOND;
/// As tables grow: ranges split, spread, and split again, into so many each.
const PARTS: u32 = 100;
const IDLE_SECONDS: u64 = 10;
/// A seed. Zones of different sizes would make nodes uneven on purpose.
const WITHOUT_ZONES: Range<u64> = 1..2;

impl Cluster {
    /// Until no range moves or waits for its turn. Returns the seconds that it took.
    fn await_balance(&mut self) -> u64 {
        let (db, began) = (self.db(self.meta_leader()), self.world.now);
        loop {
            self.run_for(2 * SECOND);
            let statuses = db.placed_ranges();
            let is_settled =
                statuses.values().all(|it| it.is_settled && it.moving.is_none() && it.bytes.is_some());
            if is_settled
                && statuses.len() + db.ranges().global().len() == db.ranges().count()
                && !statuses.is_empty()
            {
                return (self.world.now - began) / SECOND;
            }
            assert!(self.world.now < began + TIMEOUT, "the ranges do not settle");
        }
    }

    /// The largest distance of a node's replicas from their mean, in percent. Each range must be on exactly its three voters.
    fn replica_skew(&self) -> usize {
        let mut counts = BTreeMap::from_iter(self.world.processes().map(|process| (process.pid.node, 0)));
        for range in self.db(self.meta_leader()).ranges().overlapping(&table()) {
            let stores = |node: &NodeId| {
                self.world.hosts[node].process.as_ref().unwrap().node.apply_state(range.range).is_some()
            };
            assert_eq!(counts.keys().copied().filter(stores).count(), 3, "{range:?}");
            assert!(range.voters().len() == 3 && range.voters().iter().all(stores), "{range:?}");
            range.voters().into_iter().for_each(|node| *counts.entry(node).or_default() += 1);
        }
        let mean = counts.values().sum::<usize>() / counts.len();
        counts.into_values().map(|count| count.abs_diff(mean) * 100 / mean).max().unwrap_or(0)
    }

    /// Packets a second: of all nodes, and to or from the meta leader.
    fn idle_packets(&mut self) -> (u64, u64) {
        self.run_for(5 * SECOND);
        self.world.net.packets.clear();
        self.run_for(IDLE_SECONDS * SECOND);
        let packets = &self.world.net.packets;
        (packets.values().sum::<u64>() / 2 / IDLE_SECONDS, packets[&self.meta_leader()] / IDLE_SECONDS)
    }
}

/// Returns the idle packets a second before the last splits, and after them.
fn grow(cluster: &mut Cluster, ranges: u32) -> [u64; 2] {
    cluster.world.log = LogOptions::default();
    cluster.services.has_no_gateways.store(true, Relaxed);
    holds(cluster.world.wait(TIMEOUT, |world| world.lacks_placement()));
    cluster.run_for(SECOND);
    let (leader, firsts) = (cluster.meta_leader(), Vec::from_iter(0..ranges / PARTS));
    let db = cluster.db(leader);
    cluster.set_policy(three_replicas());
    cluster.await_balance();
    for first in &firsts {
        cluster.on(leader, split(&db, &key(*first, 0))).expect("a split without faults");
    }
    let spread = cluster.await_balance();
    let (few, _) = cluster.idle_packets();
    eprintln!("{} ranges spread in {spread} s; idle: {few} packets a second", firsts.len());
    cluster.services.placer_pause.store(SECOND, Relaxed);
    for n in 1..PARTS {
        let keys = Vec::from_iter(firsts.iter().map(|first| key(*first, n)));
        cluster
            .on(leader, try_join_all(keys.iter().map(|key| split(&db, key))))
            .expect("splits without faults");
    }
    let (settled, skew) = (cluster.await_balance(), cluster.replica_skew());
    assert!(skew <= 15, "a node is {skew} % off the mean");
    let (all, of_leader) = cluster.idle_packets();
    eprintln!("{ranges} ranges settle in {settled} s, {skew} % off even");
    eprintln!("idle: {all} packets a second, {of_leader} of them at the meta leader");
    [few, all]
}

fn fail_over(cluster: &mut Cluster) {
    let (leader, began) = (cluster.meta_leader(), cluster.world.now);
    holds(cluster.world.end(leader, simulator::host::Ending::Kill, 100 * MS));
    let is_open = |cluster: &Cluster| {
        let leader = cluster.world.leader().and_then(|process| process.node.leader());
        leader.is_some_and(|leader| leader.unrecovered().is_empty())
    };
    while !is_open(cluster) {
        assert!(cluster.world.now < began + TIMEOUT, "some range stays closed");
        cluster.run_for(100 * MS);
    }
    eprintln!("the meta leader dies: all ranges are open after {} ms", (cluster.world.now - began) / MS);
}

#[test]
fn idle_ranges_add_no_packets() {
    passes_on(7, WITHOUT_ZONES, |cluster| {
        let [few, many] = grow(cluster, 400);
        assert!(many <= few + few / 10, "{few} packets have become {many}");
        fail_over(cluster);
    });
}

#[test]
#[ignore = "minutes: make long T=sim-scale"]
fn a_hundred_nodes_and_twenty_thousand_ranges_converge() {
    passes_on(100, WITHOUT_ZONES, |cluster| {
        grow(cluster, 20_000);
        let (leader, placements) =
            (cluster.meta_leader(), cluster.services.placements.lock().clone().unwrap());
        let (db, began) = (cluster.db(leader), Instant::now());
        assert!(!cluster.on(leader, db.place_ranges(&placements)).unwrap());
        eprintln!("an idle round of the placer takes {:.0?} of real time", began.elapsed());
        fail_over(cluster);
    });
}
