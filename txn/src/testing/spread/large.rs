//! Large transactions and index backfills, whose rows go to the leaders of their ranges and nowhere else.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use cluster::NodeId;
use cluster::placement::Target;
use cluster::proto::txn::request::Kind;
use simulator::host::Ending;
use simulator::world::{MS, SECOND};
use storage::Ts;

use super::cluster::{Cluster, TIMEOUT, holds, request, split};
use super::commits::{Fault, Size, fault_at};
use super::locks::is_row_locked;
use super::placed::{NODES, kind_of, one_key_a_range};
use super::races::is_proposal;
use super::storms::{assert_covers, calm, storm};
use super::{key, passes, passes_on, seeds, table};
use crate::large::bulk_locks::BulkLock;
use crate::large::spill::{spill, spill_area_of};
use crate::reserved::span_of;
use crate::{Error, Key, MoveRefusal, Run, RunWrite, Transaction};

impl Cluster {
    /// As `update`, with the rows and their locks in the spill area.
    pub(super) fn update_large(&mut self, node: NodeId, keys: &[Key], row: &'static str) -> Transaction {
        let mut txn = self.update(node, keys, row);
        self.on(node, spill(&mut txn)).expect("a spill without faults");
        txn
    }

    fn assert_locked(&mut self, keys: &[Key], is_locked: bool) {
        for (node, key) in
            self.world.nodes().into_iter().flat_map(|node| keys.iter().map(move |key| (node, key)))
        {
            let why = if is_locked { "two holders of" } else { "nobody can lock" };
            assert_eq!(is_row_locked(self, node, key), is_locked, "{why} {key:?} on node {}", node.0);
            self.run_for(20 * MS);
        }
    }

    fn assert_everywhere(&mut self, keys: &[Key], row: &'static str) {
        for node in self.world.nodes() {
            assert_eq!(
                self.read(node, keys),
                vec![Bytes::from(row); keys.len()],
                "stale read on node {}",
                node.0
            );
        }
    }

    fn assert_spilled_to_voters(&mut self, keys: &[Key]) {
        self.run_for(500 * MS);
        for key in keys {
            let holders =
                self.world.nodes().into_iter().filter(|node| self.spilled_keys(*node).contains(key));
            assert_eq!(BTreeSet::from_iter(holders), BTreeSet::from_iter(self.voters(key)));
        }
    }

    /// Returns a fresh snapshot, at which the node reads the key's index without asking its leader.
    fn close_index(&mut self, node: NodeId, key: &Key) -> Ts {
        let db = self.db(node);
        let ts = self.on(node, db.now()).expect("the oracle answers");
        self.on(node, db.close_span(&span_of(key), ts, None)).expect("a read without faults");
        ts
    }

    /// Without a message to the meta leader.
    fn assert_read(&mut self, node: NodeId, (key, ts): (&Key, Ts), row: &'static str) {
        assert!(self.reads_or_waits(node, (key, ts), row), "a read waits");
    }

    fn reads_or_waits(&mut self, node: NodeId, (key, ts): (&Key, Ts), row: &'static str) -> bool {
        let (db, span) = (self.db(node), span_of(key));
        let read = pin!(async {
            db.close_span(&span, ts, None).await?;
            db.view(ts).get(key).await
        });
        let found = self.try_for(node, 200 * MS, read).map(|found| found.expect("a read without faults"));
        found.inspect(|found| assert_eq!(*found, Some(Bytes::from(row)), "stale read")).is_some()
    }

    /// Each range of the table is led by a gateway.
    fn place_at_gateways(&mut self) {
        self.place();
        self.services.placer_pause.store(60 * SECOND, Relaxed);
        self.run_for(100 * MS);
        for key in one_key_a_range() {
            let voter = self.voters(&key).into_iter().find(|node| *node != self.meta_leader());
            self.move_leader(&key, voter.expect("there are three"));
        }
    }
}

fn run_of(keys: &[Key]) -> Arc<Run> {
    let mut run = Run::new(1);
    keys.iter().for_each(|key| run.push(0, RunWrite { key, row: b"entry", unique: Some(1), mark: 0 }));
    Arc::new(run)
}

#[test]
fn only_the_replicas_of_a_range_store_its_spilled_rows_and_no_leader_moves() {
    passes_on(NODES, seeds(4), |cluster| {
        cluster.place_at_gateways();
        let keys = one_key_a_range();
        let messages = cluster.record(|cluster| {
            for (node, row) in cluster.world.nodes().into_iter().zip(["a", "b", "c", "d", "e"]) {
                let mut txn = cluster.update_large(node, &keys, row);
                cluster.assert_spilled_to_voters(&keys);
                cluster.assert_locked(&keys, true);
                txn.start_statement();
                assert_eq!(
                    cluster.on(node, txn.view().get_many(&keys)).unwrap(),
                    vec![Some(Bytes::from(row)); 3]
                );
                cluster.on(node, txn.commit()).unwrap();
                cluster.assert_everywhere(&keys, row);
                cluster.await_cleanup();
                cluster.assert_everywhere(&keys, row);
            }
        });
        assert!(!messages.iter().filter_map(request).any(|kind| matches!(kind, Kind::Recall(_))));
    });
}

#[test]
fn a_spill_area_follows_splits_merges_and_replicas() {
    passes_on(NODES, seeds(2), |cluster| {
        cluster.place();
        let (leader, keys) = (cluster.meta_leader(), [key(0, 1), key(0, 9), key(1, 1), key(2, 1)]);
        let (db, owner) = (cluster.db(leader), cluster.world.pick(&cluster.world.nodes()).unwrap());
        let txn = cluster.update_large(owner, &keys, "new");
        let child = cluster.on(leader, split(&db, &key(0, 5))).unwrap();
        cluster.run_for(2 * SECOND);

        let (old, nodes) = (cluster.voters(&keys[1]), cluster.world.nodes());
        let voters = BTreeSet::from_iter(nodes.into_iter().filter(|node| !old[1..].contains(node)));
        db.request_move(child, Target { voters: voters.clone(), ..Target::default() });
        let is_elsewhere = || BTreeSet::from_iter(db.ranges().get(child).unwrap().voters()) != voters;
        holds(cluster.world.wait(TIMEOUT, |_| is_elsewhere().then(|| "the range has not moved".to_owned())));

        let [source, target] = [&keys[3], &keys[2]].map(|key| cluster.range_of(key));
        db.request_merge(source, target);
        holds(cluster.world.wait(TIMEOUT, |_| db.ranges().get(source).map(|it| format!("{it:?} is left"))));
        cluster.run_for(3 * SECOND);
        cluster.await_replicas(3);

        cluster.assert_spilled_to_voters(&keys);
        cluster.assert_locked(&keys, true);
        cluster.on(owner, txn.commit()).unwrap();
        cluster.await_cleanup();
        cluster.assert_everywhere(&keys, "new");
    });
}

#[test]
fn a_rollback_to_a_savepoint_frees_spilled_rows_on_all_nodes() {
    passes(seeds(4), |cluster| {
        for (n, node) in (0..).zip(cluster.spread()) {
            let (kept, undone) =
                ([0, 1, 2].map(|range| key(range, n)), [0, 1, 2].map(|range| key(range, n + 9)));
            let mut txn = cluster.update_large(node, &kept, "kept");
            let savepoint = txn.savepoint();
            undone.iter().for_each(|key| txn.put(key.clone(), Bytes::from("undone")));
            cluster.on(node, spill(&mut txn)).unwrap();
            cluster.assert_locked(&undone, true);
            txn.rollback_to(savepoint).unwrap();
            cluster.run_for(50 * MS);
            cluster.assert_locked(&undone, false);
            cluster.assert_locked(&kept, true);
            cluster.on(node, txn.commit()).unwrap();
            cluster.assert_everywhere(&undone, "");
            cluster.await_cleanup();
            cluster.assert_everywhere(&undone, "");
            cluster.assert_everywhere(&kept, "kept");
        }
    });
}

#[test]
fn the_spill_area_of_a_lost_transaction_is_removed() {
    passes_on(NODES, seeds(4), |cluster| {
        cluster.place();
        for kills_meta_leader in [false, true] {
            let (leader, keys) = (cluster.meta_leader(), one_key_a_range());
            let owner = cluster.world.nodes().into_iter().find(|node| *node != leader).unwrap();
            let txn = cluster.update_large(owner, &keys, "lost");
            for node in [owner].into_iter().chain(kills_meta_leader.then_some(leader)) {
                holds(cluster.world.end(node, Ending::PowerCut, 2 * SECOND));
            }
            cluster.run_for(3 * SECOND);
            cluster.heal();
            cluster.await_cleanup();
            cluster.assert_locked(&keys, false);
            cluster.assert_everywhere(&keys, "");
            drop(txn);
        }
    });
}

/// Each seed takes other messages, up to the removal of the spill area.
fn each_node_suffers(fault: Fault) {
    const STRIDE: usize = 7;
    for victim in 0..3 {
        let counts = passes(seeds(200), |cluster| {
            let first = cluster.world.random(0..STRIDE as u64) as u32;
            let mut is_going_on = |n: &u32| {
                let (nodes, keys) = (cluster.spread(), [0, 1, 2].map(|range| key(range, *n)));
                fault_at(cluster, (&keys, Size::Large), (nodes[1], nodes[victim]), (*n).into(), fault)
            };
            (first..).step_by(STRIDE).find(|n| !is_going_on(n)).expect("a commit ends")
        });
        assert!(counts.iter().all(|count| *count >= 100), "only {counts:?} messages");
    }
}

#[test]
fn a_node_dies_during_a_large_commit() {
    each_node_suffers(Fault::Kill);
}

#[test]
fn a_node_is_cut_off_during_a_large_commit() {
    each_node_suffers(Fault::Partition);
}

/// The transaction is rolled back while its entries are on their way to a leader.
pub(super) fn late_spill(cluster: &mut Cluster) {
    let ([_, a, b], keys) = (cluster.spread(), [key(2, 0)]);
    let (mut txn, (cancel, cancelled)) =
        (cluster.update(a, &keys, "new"), tokio::sync::oneshot::channel::<()>());
    let work = async move { drop(futures::future::select(spill(&mut txn), cancelled).await) };
    cluster.spawn_until((a, b), (1, is_proposal), work);
    cluster.world.cut(300 * MS, |from, to| (from, to) == (a, b));
    drop(cancel);
    cluster.run_for(SECOND);
    cluster.await_cleanup();
}

#[test]
fn no_entry_comes_after_the_removal_of_its_spill_area() {
    passes(seeds(4), late_spill);
}

/// The last gateway's replica of a range gets the moved writes late.
pub(super) fn late_moved_writes(cluster: &mut Cluster) {
    let ([leader, _, b], keys) = (cluster.spread(), [key(1, 0), key(1, 1)]);
    let txn = cluster.update_large(leader, &keys, "new");
    let ts = cluster.on(leader, txn.commit()).unwrap().ts.unwrap();
    cluster.world.pause(leader, 100 * MS);
    cluster.assert_read(b, (&keys[0], ts), "new");
    cluster.world.net.skewed.insert((b, cluster.range_of(&keys[0])));
    cluster.run_for(300 * MS);
    cluster.reads_or_waits(b, (&keys[1], ts), "new");
    cluster.world.net.skewed.clear();
    cluster.await_cleanup();
    cluster.assert_everywhere(&keys, "new");
}

/// It gets the spilled writes after their commit, and has cached the old row in between.
pub(super) fn late_spilled_writes(cluster: &mut Cluster) {
    let ([leader, _, b], keys) = (cluster.spread(), [key(1, 0), key(1, 1)]);
    cluster.write(leader, &keys, "old");
    let before = cluster.close_index(b, &keys[0]);
    let _pinned = cluster.db(b).view(before).pinned();
    cluster.world.net.skewed.insert((b, cluster.range_of(&keys[0])));
    let txn = cluster.update_large(leader, &keys, "new");
    let ts = cluster.on(leader, txn.commit()).unwrap().ts.unwrap();
    cluster.world.pause(leader, 250 * MS);
    cluster.assert_read(b, (&keys[0], before), "old");
    cluster.world.net.skewed.clear();
    cluster.reads_or_waits(b, (&keys[0], ts), "new");
    cluster.await_cleanup();
    cluster.assert_everywhere(&keys, "new");
}

#[test]
fn a_replica_that_lags_shows_a_large_commit() {
    passes(seeds(4), late_moved_writes);
    passes(seeds(4), late_spilled_writes);
}

/// From each message of the commit on, a leader hears late from the meta leader, and serves a read for the other gateway.
pub(super) fn late_timestamp(cluster: &mut Cluster) {
    let [leader, a, b] = cluster.spread();
    for arrival in 0.. {
        let row = key(2, arrival);
        let txn = cluster.update_large(leader, std::slice::from_ref(&row), "new");
        let commit = cluster.spawn(leader, txn.commit());
        if cluster.run_to_arrival(arrival.into(), &commit).is_some() {
            break;
        }
        cluster.world.cut(100 * MS, |from, to| (from, to) == (leader, b));
        cluster.run_for(20 * MS);
        let db = cluster.db(a);
        let ts = cluster.on(a, db.now()).unwrap();
        let found = cluster.on(a, db.view(ts).get(&row)).unwrap();
        assert_eq!(found.is_some(), cluster.outcome(&commit).unwrap().ts <= Some(ts), "wrong read");
        cluster.await_cleanup();
    }
}

#[test]
fn no_leader_serves_a_read_above_a_timestamp_that_it_has_not_heard_of() {
    passes(seeds(4), late_timestamp);
}

/// The rows of a load have no lock but this until they are in the spill area.
pub(super) fn bulk_locks_follow_their_range(cluster: &mut Cluster) {
    let (nodes, keys) = (cluster.spread(), one_key_a_range());
    for owner in nodes {
        let (db, txn) = (cluster.db(owner), cluster.begin(owner));
        let large = cluster.on(owner, spill_area_of(&txn)).unwrap();
        let lock = cluster.on(owner, BulkLock::acquire(&db, &large, run_of(&keys), None)).unwrap();
        for to in [2, 0, 1] {
            cluster.assert_locked(&keys, true);
            cluster.move_leader(&keys[1], nodes[to]);
        }
        drop(lock);
        cluster.run_for(50 * MS);
        cluster.assert_locked(&keys, false);
    }
    cluster.await_cleanup();
}

#[test]
fn a_bulk_lock_holds_at_each_leader() {
    passes(seeds(4), bulk_locks_follow_their_range);
}

#[test]
fn a_bulk_lock_waits_for_a_row_lock_on_any_node() {
    passes(seeds(4), |cluster| {
        let (nodes, keys) = (cluster.spread(), one_key_a_range());
        for (owner, at) in nodes.into_iter().flat_map(|owner| [0, 1, 2].map(|at| (owner, at))) {
            let holder = cluster.update(nodes[2], &keys[at..=at], "held");
            let (db, txn) = (cluster.db(owner), cluster.begin(owner));
            let large = cluster.on(owner, spill_area_of(&txn)).unwrap();
            let mut lock = pin!(BulkLock::acquire(&db, &large, run_of(&keys), None));
            assert!(cluster.try_for(owner, 500 * MS, lock.as_mut()).is_none(), "two holders");
            drop(holder);
            drop((cluster.on(owner, lock).unwrap(), txn));
            cluster.await_cleanup();
        }
    });
}

#[test]
fn a_global_spill_area_keeps_the_leaders_where_they_are() {
    passes(seeds(4), |cluster| {
        let [leader, a, _] = cluster.spread();
        cluster.services.has_no_gateways.store(true, Relaxed);
        cluster
            .world
            .nodes()
            .into_iter()
            .filter(|node| *node != leader)
            .for_each(|it| cluster.service(it).lease.end());
        cluster.run_for(5 * SECOND);
        let (db, keys) = (cluster.db(leader), one_key_a_range());
        let txn = cluster.update_large(leader, &keys, "new");
        assert_eq!(cluster.spilled_keys(leader), BTreeSet::new());
        cluster.services.has_no_gateways.store(false, Relaxed);
        cluster.await_gateways();
        let refused = cluster.on(leader, db.move_leader(cluster.range_of(&keys[1]), a));
        assert!(
            matches!(refused, Err(Error::CannotMove { reason: MoveRefusal::GlobalSpillArea })),
            "{refused:?}"
        );
        cluster.assert_locked(&keys, true);
        cluster.on(leader, txn.commit()).unwrap();
        cluster.assert_everywhere(&keys, "new");
        cluster.await_cleanup();
        cluster.move_leader(&keys[1], a);
    });
}

/// A gateway has closed the index above the entries' timestamp, and its replica gets them late.
pub(super) fn late_ingest(cluster: &mut Cluster) {
    let ([leader, _, b], keys) = (cluster.spread(), one_key_a_range());
    let ingest = cluster.db(leader).begin_ingest().unwrap();
    cluster.write(leader, &[key(0, 0)], "later");
    let closed = cluster.close_index(b, &keys[1]);
    cluster.world.net.skewed.insert((b, cluster.range_of(&keys[1])));
    let run = run_of(&keys);
    let loaded = cluster.spawn(leader, async move { ingest.stage(run).await?.load().await });
    cluster.run_for(300 * MS);
    if let Ok(loaded) = loaded.try_recv() {
        assert!(loaded.unwrap());
        cluster.assert_read(b, (&keys[1], closed), "entry");
    }
    cluster.world.net.skewed.clear();
    cluster.run_for(SECOND);
    cluster.assert_everywhere(&keys, "entry");
}

#[test]
fn a_backfill_ends_when_all_gateways_have_its_entries() {
    passes(seeds(4), late_ingest);
}

#[test]
fn a_backfill_goes_to_ranges_that_the_meta_leader_does_not_store() {
    passes_on(NODES, seeds(4), |cluster| {
        cluster.place_at_gateways();
        let (leader, keys) = (cluster.meta_leader(), one_key_a_range());
        cluster.run_for(SECOND);
        cluster.on(leader, cluster.db(leader).close_gaps()).unwrap();
        let ingest = cluster.db(leader).begin_ingest().unwrap();
        let since = ingest.view().ts();
        assert!(cluster.on(leader, ingest.is_unchanged(&table(), since)).unwrap());
        let writer = cluster.db(leader).leaders()[&cluster.range_of(&keys[2])];
        cluster.write(writer, &keys[2..], "newer");
        assert!(!cluster.on(leader, ingest.is_unchanged(&table(), since)).unwrap());
        assert!(cluster.on(leader, async { ingest.stage(run_of(&keys)).await?.load().await }).unwrap());
        cluster.assert_everywhere(&keys[..2], "entry");
        cluster.assert_everywhere(&keys[2..], "newer");
    });
}

const COVERED: [&str; 3] = ["spills", "prepares", "merges"];

#[test]
fn isolation_holds_in_storms_of_large_and_prepared_transactions() {
    for (nodes, covered) in [(3, &COVERED[..2]), (NODES, &COVERED)] {
        let runs = seeds(2).flat_map(|seed| {
            let (mix, isolation) = kind_of(seed);
            passes_on(nodes, [seed].into_iter(), move |cluster| {
                storm(cluster.with_rare_paths(), mix, isolation)
            })
        });
        assert_covers(&Vec::from_iter(runs), covered);
    }
}

#[test]
fn moves_fail_no_large_or_prepared_transaction() {
    for (nodes, covered) in [(3, &COVERED[..2]), (NODES, &COVERED)] {
        let runs = seeds(2).flat_map(|seed| {
            let (mix, isolation) = kind_of(seed);
            passes_on(nodes, [seed].into_iter(), move |cluster| {
                calm(cluster.with_rare_paths(), mix, isolation)
            })
        });
        assert_covers(&Vec::from_iter(runs), covered);
    }
}
