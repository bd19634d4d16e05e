//! Ranges on three of five nodes: reads and commits without a replica, repairs, and the storms while replicas move and merge.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use cluster::placement::{Policy, Replicas, Target};
use cluster::{Descriptor, NodeId};
use simulator::host::Ending;
use simulator::world::{MS, SECOND, World};
use storage::engine::{Engine as _, Iter as _, ReadMode, Snapshot as _, Space, WriteBatch};

use super::cluster::{Cluster, TIMEOUT, holds, split};
use super::leases::select;
use super::storms::{assert_covers, calm, storm};
use super::workload::Mix;
use super::{key, passes_on, seeds, table};
use crate::backend::Rejected;
use crate::{Direction, Error, Isolation, Key, KvBlock, Placements};

pub(super) const NODES: usize = 5;

/// With the default policy, each of five nodes would store every range.
pub(super) fn three_replicas() -> Policy {
    Policy { replicas: Replicas::Count(3), ..Policy::default() }
}

impl Cluster {
    /// Splits the table into three ranges, and waits until each is on three nodes.
    pub(super) fn place(&mut self) {
        self.split_table();
        self.set_policy(three_replicas());
        self.await_replicas(3);
    }

    /// Of the table.
    pub(super) fn set_policy(&mut self, policy: Policy) {
        let (live, policies) =
            (cluster::keys::user_tables().into(), vec![(table().into(), Arc::new(policy))]);
        *self.services.placements.lock() =
            Some(Placements { policies, live, max_bytes: u64::MAX, ..Placements::default() });
    }

    /// Until each range of the table has so many replicas, all of them voters that run, and no other node has its rows.
    pub(super) fn await_replicas(&mut self, count: usize) {
        let lacking = |world: &World| {
            let Some(leader) = world.leader() else { return Some("nobody serves".to_owned()) };
            let ranges = leader.node.ranges().overlapping(&table());
            let holders = |range: &Descriptor| {
                let holds =
                    world.processes().filter(|process| process.node.apply_state(range.range).is_some());
                BTreeSet::from_iter(holds.map(|process| process.pid.node))
            };
            let is_there = |range: &&Arc<Descriptor>| {
                let voters = BTreeSet::from_iter(range.voters());
                range.is_placed()
                    && range.replicas.len() == count
                    && !range.is_joint()
                    && holders(range) == voters
            };
            let late = ranges.iter().find(|range| !is_there(range) || range.voters().len() != count);
            late.map(|range| format!("{range:?} is on {:?}", holders(range)))
        };
        holds(self.world.wait(TIMEOUT, lacking));
        self.run_for(500 * MS);
    }

    pub(super) fn voters(&self, key: &Key) -> Vec<NodeId> {
        self.db(self.meta_leader()).ranges().find(key).expect("ranges tile the keys").voters()
    }

    pub(super) fn write(&mut self, node: NodeId, keys: &[Key], row: &'static str) {
        let txn = self.update(node, keys, row);
        self.on(node, txn.commit()).expect("a commit without faults");
    }

    fn scan(&mut self, node: NodeId, direction: Direction) -> Vec<Key> {
        let db = self.db(node);
        let keys = self.on(node, async {
            db.refresh().await?;
            let (mut scan, mut block, mut keys) =
                (db.view(db.snapshot_ts()).scan(table(), direction).caching(), KvBlock::new(), vec![]);
            while scan.next_block(100, usize::MAX, &mut block).await? {
                keys.extend(block.iter().map(|(key, _)| Key::copy_from_slice(key)));
            }
            Ok::<_, Error>(keys)
        });
        keys.expect("a scan without faults")
    }

    fn has_rows_of(&self, node: NodeId, key: &Key) -> bool {
        let span = storage::key::prefix_span(key);
        let iter = self.world.hosts[&node].engine.snapshot().iter(Space::Data, &span, ReadMode::Block);
        iter.and_then(|mut iter| iter.seek_ge(&span.lo)).expect("memory does not fail")
    }
}

pub(super) fn one_key_a_range() -> Vec<Key> {
    Vec::from_iter((0..3).map(|range| key(range, 1)))
}

#[test]
fn every_node_reads_and_writes_ranges_that_it_does_not_store() {
    passes_on(NODES, seeds(3), |cluster| {
        cluster.place();
        let all = Vec::from_iter((0..3).flat_map(|range| (0..300).map(move |n| key(range, n))));
        for (node, row) in cluster.world.nodes().into_iter().zip(["a", "b", "c", "d", "e"]) {
            cluster.write(node, &all, row);
            for reader in cluster.world.nodes() {
                assert_eq!(cluster.read(reader, &one_key_a_range()), vec![Bytes::from(row); 3]);
            }
        }
        for node in cluster.world.nodes() {
            assert_eq!(cluster.scan(node, Direction::Forward), all);
            assert!(cluster.scan(node, Direction::Reverse).iter().eq(all.iter().rev()));
            for key in one_key_a_range() {
                assert_eq!(cluster.has_rows_of(node, &key), cluster.voters(&key).contains(&node));
            }
        }
    });
}

/// Returns a row of a range that the meta leader does not store, and one of its voters.
pub(super) fn remote_row(cluster: &mut Cluster) -> (Key, NodeId) {
    cluster.place();
    cluster.set_policy(Policy { replicas: Replicas::Count(1), ..Policy::default() });
    cluster.await_replicas(1);
    let held = one_key_a_range().into_iter().map(|key| (cluster.voters(&key)[0], key));
    let (holder, key) =
        held.max_by_key(|(holder, _)| *holder != cluster.meta_leader()).expect("there are three");
    (key, holder)
}

#[test]
fn a_write_from_before_a_split_is_refused_although_the_answers_of_its_range_are_lost() {
    passes_on(NODES, seeds(4), |cluster| {
        let ((row, holder), leader) = (remote_row(cluster), cluster.meta_leader());
        let db = cluster.db(leader);
        let outdated = db.ranges().find(&row).expect("ranges tile the keys").route();
        let (splitter, at) = (db.clone(), Key::from([&row[..], &[1]].concat()));
        cluster.on(leader, async move { split(&splitter, &at).await }).expect("no faults");
        cluster.world.cut(2 * SECOND, |from, to| (from, to) == (holder, leader));
        let mut batch = WriteBatch::new();
        batch.delete(Space::Intent, &row);
        let outcome = cluster.on(leader, async move { db.local_backend.propose(outdated, batch).await });
        assert!(matches!(outcome, Err(Rejected::Moved)));
    });
}

#[test]
fn the_meta_leader_caches_the_rows_that_it_writes_without_a_replica() {
    passes_on(NODES, seeds(4), |cluster| {
        let ((row, _), leader) = (remote_row(cluster), cluster.meta_leader());
        cluster.write(leader, std::slice::from_ref(&row), "first");
        let misses = |cluster: &Cluster| cluster.db(leader).metrics().cache_misses;
        let before = misses(cluster);
        cluster.write(leader, std::slice::from_ref(&row), "second");
        assert_eq!((select(cluster, leader, &row), misses(cluster)), ("second".into(), before));
    });
}

#[test]
fn the_meta_leader_sees_the_commits_of_a_range_that_returns_without_a_replica() {
    passes_on(NODES, seeds(4), |cluster| {
        let ((row, holder), leader) = (remote_row(cluster), cluster.meta_leader());
        cluster.write(leader, std::slice::from_ref(&row), "cached");
        cluster.services.placer_pause.store(60 * SECOND, Relaxed);
        cluster.run_for(100 * MS);
        cluster.move_leader(&row, holder);
        cluster.write(holder, std::slice::from_ref(&row), "unheard");
        cluster.move_leader(&row, leader);
        assert_eq!(select(cluster, leader, &row), "unheard");
    });
}

#[test]
fn the_replicas_of_a_dead_node_are_replaced() {
    passes_on(NODES, seeds(3), |cluster| {
        cluster.place();
        cluster.write(cluster.meta_leader(), &one_key_a_range(), "before");
        let voters = cluster.voters(&key(0, 1));
        let dead = cluster.world.pick(&voters).expect("there are three");
        holds(cluster.world.end(dead, Ending::PowerCut, u64::MAX));
        cluster.await_replicas(3);
        cluster.heal();
        assert_eq!(cluster.read(cluster.meta_leader(), &one_key_a_range()), vec![Bytes::from("before"); 3]);
    });
}

#[test]
fn a_range_goes_down_to_one_replica_and_up_to_five() {
    passes_on(NODES, seeds(3), |cluster| {
        cluster.place();
        for (count, row) in [(1, "one"), (5, "five"), (3, "three")] {
            cluster.write(cluster.meta_leader(), &one_key_a_range(), row);
            cluster.set_policy(Policy { replicas: Replicas::Count(count), ..Policy::default() });
            cluster.await_replicas(count.into());
            for reader in cluster.world.nodes() {
                assert_eq!(cluster.read(reader, &one_key_a_range()), vec![Bytes::from(row); 3]);
            }
        }
    });
}

#[test]
fn ranges_with_the_default_policy_get_five_voters_and_survive_two_failures() {
    passes_on(NODES, seeds(1), |cluster| {
        cluster.place();
        cluster.set_policy(Policy::default());
        cluster.await_replicas(5);
        for lost in [cluster.meta_leader(), NodeId(cluster.meta_leader().0 % 5 + 1)] {
            holds(cluster.world.end(lost, Ending::Kill, 20 * SECOND));
        }
        cluster.run_for(5 * SECOND);
        cluster.write(cluster.meta_leader(), &one_key_a_range(), "after");
    });
}

#[test]
fn a_merge_into_a_range_that_lacks_voters_waits_until_it_has_them() {
    passes_on(NODES, seeds(1), |cluster| {
        cluster.split_table();
        cluster.set_policy(Policy::default());
        cluster.await_replicas(5);
        let (db, keys) = (cluster.db(cluster.meta_leader()), one_key_a_range());
        let [source, target] = [&keys[1], &keys[0]].map(|key| cluster.range_of(key));
        db.request_move(target, Target { voters: (1..=3).map(NodeId).collect(), ..Target::default() });
        let mut has_lacked_voters = false;
        for turn in 0..TIMEOUT / (10 * MS) {
            let voters = [&keys[1], &keys[0]].map(|key| cluster.voters(key).len());
            assert_eq!(voters[0], 5);
            has_lacked_voters |= voters[1] < 5;
            if db.ranges().get(source).is_none() {
                break;
            }
            // The planner leaves both ranges alone while a merge is requested.
            if turn % 100 == 0 {
                db.request_merge(source, target);
            }
            cluster.run_for(10 * MS);
        }
        assert!(has_lacked_voters && db.ranges().get(source).is_none());
    });
}

#[test]
fn a_range_without_a_majority_stops_no_other_one() {
    passes_on(NODES, seeds(3), |cluster| {
        cluster.place();
        cluster.set_policy(Policy { replicas: Replicas::Count(1), ..Policy::default() });
        cluster.await_replicas(1);
        let (keys, leader) = (one_key_a_range(), cluster.meta_leader());
        cluster.write(leader, &keys, "before");
        cluster.run_for(SECOND);
        let holders = Vec::from_iter(keys.iter().map(|key| cluster.voters(key)[0]));
        let lost = holders.iter().copied().find(|node| *node != leader).expect("the ranges are balanced");
        holds(cluster.world.end(lost, Ending::Kill, 15 * SECOND));
        holds(cluster.world.end(leader, Ending::Kill, 100 * MS));
        cluster.run_for(5 * SECOND);
        let leader = cluster.meta_leader();
        for (key, holder) in keys.iter().zip(&holders) {
            let db = cluster.db(leader);
            let read = cluster.on(leader, async { db.view(db.snapshot_ts()).get(key).await });
            match *holder == lost {
                true => assert!(
                    matches!(read, Err(Error::Storage(storage::Error::Unavailable { .. }))),
                    "{read:?}"
                ),
                false => cluster.write(leader, std::slice::from_ref(key), "before"),
            }
        }
        cluster.run_for(15 * SECOND);
        assert_eq!(cluster.read(cluster.meta_leader(), &keys), vec![Bytes::from("before"); 3]);
    });
}

#[test]
fn ranges_on_other_nodes_merge() {
    passes_on(NODES, seeds(3), |cluster| {
        cluster.place();
        let (keys, leader) = (one_key_a_range(), cluster.meta_leader());
        cluster.write(leader, &keys, "row");
        for source in &keys[1..] {
            let (db, [source, target]) =
                (cluster.db(leader), [source, &keys[0]].map(|key| cluster.range_of(key)));
            // A request is dropped until the placer has ended the last merge into that range.
            let request = |_: &World| {
                db.request_merge(source, target);
                db.ranges().get(source).map(|it| format!("{it:?} is left"))
            };
            holds(cluster.world.wait(TIMEOUT, request));
        }
        cluster.await_replicas(3);
        for node in cluster.world.nodes() {
            assert_eq!(cluster.scan(node, Direction::Forward), keys);
            assert_eq!(cluster.has_rows_of(node, &keys[2]), cluster.voters(&keys[0]).contains(&node));
        }
    });
}

const COVERED: [&str; 4] = ["remote reads", "fetched replicas", "removed replicas", "merges"];

pub(super) fn kind_of(seed: u64) -> (Mix, Isolation) {
    let levels = [Isolation::ReadCommitted, Isolation::RepeatableRead, Isolation::Serializable];
    ([Mix::Bank, Mix::Counters][(seed % 2) as usize], levels[(seed / 2 % 3) as usize])
}

#[test]
fn isolation_holds_in_storms_while_replicas_move() {
    let runs = seeds(1).flat_map(|seed| {
        let (mix, isolation) = kind_of(seed);
        passes_on(NODES, [seed].into_iter(), move |cluster| storm(cluster, mix, isolation))
    });
    assert_covers(&Vec::from_iter(runs), &COVERED);
}

/// In this storm a new meta leader fails to roll a commit back at its first attempt.
#[test]
fn a_range_stays_closed_until_its_incomplete_commit_is_rolled_back() {
    let (mix, isolation) = kind_of(35);
    passes_on(NODES, 35..36, |cluster| storm(cluster, mix, isolation));
}

#[test]
fn moves_of_replicas_fail_no_statement() {
    let runs = seeds(2).flat_map(|seed| {
        let (mix, isolation) = kind_of(seed);
        passes_on(NODES, [seed].into_iter(), move |cluster| calm(cluster, mix, isolation))
    });
    assert_covers(&Vec::from_iter(runs), &COVERED);
}
