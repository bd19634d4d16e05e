//! A placed range becomes unavailable during a commit. The commit stays atomic, and only the statements that need the range fail.

use std::slice::from_ref;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use cluster::NodeId;
use cluster::driver::Change;
use cluster::placement::Target;
use simulator::host::Ending;
use simulator::world::{MS, SECOND, World};
use storage::Ts;
use storage::engine::{Engine as _, ReadMode, Snapshot as _, Span};

use super::cluster::{Cluster, TIMEOUT, holds, split};
use super::placed::{NODES, remote_row};
use super::races::is_proposal;
use super::{TABLE, WAIT, key, passes_on, seeds, sleep, table};
use crate::large::spill::spill;
use crate::reserved::span_of;
use crate::{Direction, Key, KvBlock, LockSession, Result, TableMode, TxnOptions};

/// An outage lasts until the test heals it.
const OUTAGE: u64 = 600 * SECOND;

/// Three rows that hold "old", in ranges that the meta leader leads.
struct Rows {
    global: Key,
    healthy: Key,
    lost: Key,
    /// This node has the only replica of `lost`.
    victim: NodeId,
}

impl Rows {
    fn all(&self) -> Vec<Key> {
        sorted(&[&self.global, &self.healthy, &self.lost])
    }
}

fn rows(cluster: &mut Cluster) -> Rows {
    let ((lost, victim), leader) = (remote_row(cluster), cluster.meta_leader());
    stop_placer(cluster);
    let healthy = (0..3).map(|range| key(range, 1)).find(|key| voters(cluster, key) != [victim]);
    let healthy = healthy.expect("the ranges are balanced");
    let global = Key::from([&storage::key::table_prefix(8, 0)[..], b"row"].concat());
    for row in [&global, &healthy, &lost] {
        cluster.move_leader(row, leader);
        cluster.write(leader, from_ref(row), "old");
    }
    Rows { global, healthy, lost, victim }
}

fn stop_placer(cluster: &mut Cluster) {
    cluster.services.placer_pause.store(OUTAGE, Relaxed);
    cluster.run_for(SECOND);
}

fn voters(cluster: &Cluster, key: &Key) -> Vec<NodeId> {
    cluster.db(cluster.meta_leader()).ranges().find(key).expect("ranges tile the keys").voters()
}

/// Gives the range of a key three voters other than the meta leader.
fn move_off_meta_leader(cluster: &mut Cluster, key: &Key) {
    let node = cluster.meta_leader();
    let mut others = survivors(cluster, node);
    others.sort_by_key(|other| !voters(cluster, key).contains(other));
    let target = Target { voters: others.into_iter().take(3).collect(), learners: Default::default() };
    cluster.move_leader(key, node);
    let leader = cluster.service(node).node.leader().expect("it has the lease");
    cluster.on(node, async {
        while let Some(range) = leader.ranges().find(key).filter(|range| !target.is_reached_by(range)) {
            // A step that is refused is repeated, as the placer does.
            let _ = leader.change(&range, Change::Replicas(target.clone())).await;
            sleep(50 * MS).await;
        }
    });
    cluster.await_replicas(3);
}

fn sorted(keys: &[&Key]) -> Vec<Key> {
    let mut keys = Vec::from_iter(keys.iter().copied().cloned());
    keys.sort_unstable();
    keys
}

fn survivors(cluster: &Cluster, victim: NodeId) -> Vec<NodeId> {
    cluster.world.nodes().into_iter().filter(|node| *node != victim).collect()
}

fn try_read(cluster: &mut Cluster, node: NodeId, key: &Key) -> Result<Option<Bytes>> {
    let db = cluster.db(node);
    cluster.on(node, async { db.view(db.now().await?).get(key).await })
}

/// A scan always has its span closed, where a lookup may ask the leader for the row.
fn try_scan(cluster: &mut Cluster, node: NodeId, span: Span) -> Result<Vec<Bytes>> {
    let db = cluster.db(node);
    cluster.on(node, async {
        let mut scan = db.view(db.now().await?).scan(span, Direction::Forward);
        let (mut block, mut rows) = (KvBlock::new(), vec![]);
        while scan.next_block(8, usize::MAX, &mut block).await? {
            rows.extend(block.iter().map(|(_, row)| Bytes::copy_from_slice(row)));
        }
        Ok(rows)
    })
}

#[track_caller]
fn assert_unavailable<T>(result: Result<T>) {
    let error = result.err();
    assert!(error.as_ref().is_some_and(|error| error.is_unavailable()), "{error:?}");
}

/// Kills the victim for good and the meta leader for a moment. Returns the next meta leader, once all survivors run sessions.
fn fail_over(cluster: &mut Cluster, victim: NodeId) -> NodeId {
    let leader = cluster.meta_leader();
    holds(cluster.world.end(victim, Ending::Kill, OUTAGE));
    holds(cluster.world.end(leader, Ending::Kill, 100 * MS));
    await_survivors(cluster, victim)
}

/// Returns the meta leader, once all survivors run sessions.
fn await_survivors(cluster: &mut Cluster, victim: NodeId) -> NodeId {
    cluster.run_for(6 * SECOND);
    let (services, nodes) = (cluster.services.clone(), survivors(cluster, victim));
    let late = || nodes.iter().find(|node| services.of(**node).is_none());
    holds(cluster.world.wait(TIMEOUT, |_| late().map(|node| format!("node {} runs no sessions", node.0))));
    cluster.meta_leader()
}

/// Runs in steps that are shorter than a round trip.
#[track_caller]
fn run_until(cluster: &mut Cluster, is_reached: impl Fn(&World) -> bool) {
    let until = cluster.world.now + TIMEOUT;
    while !is_reached(&cluster.world) {
        assert!(cluster.world.now < until, "the awaited step does not come");
        cluster.run_for(MS / 20);
    }
}

/// All survivors read the same value in the rows outside the lost range, and a backup can export them. Returns that value.
#[track_caller]
fn read_available(cluster: &mut Cluster, rows: &Rows) -> Bytes {
    let (leader, keys) = (await_survivors(cluster, rows.victim), sorted(&[&rows.global, &rows.healthy]));
    let (db, row) = (cluster.db(leader), cluster.read(leader, &keys).remove(0));
    for node in survivors(cluster, rows.victim) {
        assert_eq!(cluster.read(node, &keys), [row.clone(), row.clone()]);
    }
    let spans = Vec::from_iter(keys.iter().map(span_of));
    cluster.on(leader, async { db.export(&spans, db.now().await?).await }).unwrap();
    assert!(!db.unavailable_indexes().contains(&rows.global));
    row
}

#[track_caller]
fn assert_healed(cluster: &mut Cluster, keys: &[Key], row: &'static str) {
    cluster.heal();
    cluster.await_cleanup();
    for node in cluster.world.nodes() {
        assert_eq!(cluster.read(node, keys), vec![Bytes::from(row); keys.len()]);
    }
}

/// The safe point passes all that has been written, and the survivors remove the garbage of a table that no other commit writes.
#[track_caller]
fn assert_collects(cluster: &mut Cluster, rows: &Rows) {
    let leader = cluster.meta_leader();
    let (db, row) = (cluster.db(leader), Key::from([&storage::key::table_prefix(9, 0)[..], b"row"].concat()));
    cluster.write(leader, from_ref(&row), "old");
    let txn = cluster.update(leader, from_ref(&row), "new");
    let written = cluster.on(leader, txn.commit()).unwrap().ts.expect("it has written");
    for turn in 0..2 {
        // The gateways report their oldest snapshots meanwhile.
        cluster.run_for(500 * MS);
        let now = Duration::from_micros(cluster.world.now) + turn * db.gc_ttl();
        cluster.on(leader, db.advance_gc(now)).unwrap();
    }
    assert!(db.gc_safe_point() >= written, "garbage collection waits for the outage");
    cluster.run_for(500 * MS);
    for node in survivors(cluster, rows.victim) {
        let db = cluster.db(node);
        db.backend.engine().checkpoint().unwrap();
        db.restore_safe_point().unwrap();
        let older = db.backend.engine().snapshot().get_le_ts(&row, written.prev(), ReadMode::Block);
        assert_eq!(older.unwrap(), None, "node {} keeps garbage", node.0);
    }
}

#[test]
fn garbage_collection_passes_a_commit_that_waits_for_its_outcome() {
    for is_at_gateway in [false, true] {
        passes_on(NODES, seeds(12), |cluster| {
            let (rows, leader) = (rows(cluster), cluster.meta_leader());
            let gateway = survivors(cluster, rows.victim).into_iter().find(|node| *node != leader);
            let node = gateway.filter(|_| is_at_gateway).unwrap_or(leader);
            let txn = cluster.update(node, from_ref(&rows.lost), "new");
            cluster.world.pause(rows.victim, OUTAGE);
            let commit = cluster.spawn(node, txn.commit());
            cluster.run_for(8 * SECOND);
            assert_collects(cluster, &rows);
            assert_healed(cluster, from_ref(&rows.lost), "new");
            commit.try_recv().expect("the commit has ended").unwrap();
        });
    }
}

#[test]
fn garbage_collection_spares_the_versions_under_a_commit_that_is_rolled_back_after_an_outage() {
    passes_on(NODES, seeds(6), |cluster| {
        let (rows, leader) = (rows(cluster), cluster.meta_leader());
        let keys = sorted(&[&rows.healthy, &rows.lost]);
        let txn = cluster.update(leader, &keys, "new");
        cluster.world.pause(rows.victim, OUTAGE);
        cluster.spawn(leader, txn.commit());
        cluster.run_for(500 * MS);
        fail_over(cluster, rows.victim);
        assert_collects(cluster, &rows);
        assert_healed(cluster, &keys, "old");
    });
}

#[test]
fn a_commit_that_meets_an_outage_fails_and_frees_its_other_keys() {
    for has_global_part in [false, true] {
        passes_on(NODES, seeds(6), |cluster| {
            let (Rows { global, healthy, lost, victim }, leader) = (rows(cluster), cluster.meta_leader());
            cluster.move_leader(&healthy, voters(cluster, &healthy)[0]);
            let (mut keys, others) = (sorted(&[&global, &healthy, &lost]), sorted(&[&global, &healthy]));
            keys.retain(|key| has_global_part || *key != global);
            let txn = cluster.update(leader, &keys, "new");
            cluster.world.pause(victim, OUTAGE);
            assert_unavailable(cluster.on(leader, txn.commit()));
            for node in survivors(cluster, victim) {
                assert_eq!(cluster.read(node, &others), ["old", "old"]);
                cluster.write(node, &others, "old");
            }
            assert_unavailable(try_read(cluster, leader, &lost));
            assert_healed(cluster, &keys, "old");
        });
    }
}

#[test]
fn a_commit_in_doubt_holds_up_no_reader_of_other_ranges() {
    passes_on(NODES, seeds(6), |cluster| {
        let (Rows { healthy, lost, victim, .. }, leader) = (rows(cluster), cluster.meta_leader());
        let (db, txn) = (cluster.db(leader), cluster.update(leader, from_ref(&lost), "new"));
        cluster.world.pause(victim, OUTAGE);
        let commit = cluster.spawn(leader, txn.commit());
        cluster.run_for(SECOND);
        let now = cluster.on(leader, db.now()).unwrap();
        cluster.on(leader, db.export(&[span_of(&healthy)], now)).unwrap();
        assert_eq!(cluster.on(leader, db.close_timestamp(now)).unwrap(), None);
        assert_unavailable(cluster.on(leader, db.export(&[table()], now)));
        for node in survivors(cluster, victim) {
            assert_eq!(try_read(cluster, node, &healthy).unwrap(), Some("old".into()));
            assert_unavailable(try_read(cluster, node, &lost));
        }
        assert_healed(cluster, from_ref(&lost), "new");
        commit.try_recv().expect("the commit has ended").unwrap();
    });
}

#[test]
fn a_gateway_gives_up_a_range_that_has_lost_its_majority() {
    passes_on(NODES, seeds(6), |cluster| {
        cluster.place();
        stop_placer(cluster);
        let leader = cluster.meta_leader();
        let row = key(0, 1);
        move_off_meta_leader(cluster, &row);
        let holders = voters(cluster, &row);
        let gateway = holders[0];
        cluster.write(leader, from_ref(&row), "old");
        cluster.move_leader(&row, gateway);
        let (db, txn) = (cluster.db(leader), cluster.update(gateway, from_ref(&row), "new"));
        holders[1..].iter().for_each(|node| cluster.world.pause(*node, OUTAGE));
        let commit = cluster.spawn(gateway, txn.commit());
        cluster.run_for(SECOND);
        let now = cluster.on(leader, db.now()).unwrap();
        assert_eq!(cluster.on(leader, db.close_timestamp(now)).unwrap(), None);
        assert!(matches!(commit.try_recv(), Ok(Err(crate::Error::OutcomeUnknown))));
    });
}

#[test]
fn a_new_meta_leader_decides_a_commit_in_a_global_range_without_its_placed_ranges() {
    for row in ["old", "new"] {
        passes_on(NODES, seeds(6), |cluster| {
            let (Rows { global, healthy, lost, victim }, leader) = (rows(cluster), cluster.meta_leader());
            let keys = sorted(&[&global, &healthy, &lost]);
            let txn = cluster.update(leader, &keys, "new");
            if row == "new" {
                cluster.on(leader, txn.commit()).unwrap();
            } else {
                cluster.world.pause(victim, OUTAGE);
                cluster.spawn(leader, txn.commit());
                cluster.run_for(500 * MS);
            }
            fail_over(cluster, victim);
            for node in survivors(cluster, victim) {
                assert_eq!(cluster.read(node, &sorted(&[&global, &healthy])), [row, row]);
            }
            assert_healed(cluster, &keys, row);
        });
    }
}

#[test]
fn an_undecided_commit_closes_only_its_own_keys() {
    passes_on(NODES, seeds(6), |cluster| {
        let (Rows { healthy, lost, victim, .. }, leader) = (rows(cluster), cluster.meta_leader());
        let (keys, range) = (sorted(&[&healthy, &lost]), cluster.range_of(&healthy));
        let neighbour = (0..3).map(|range| key(range, 2)).find(|key| cluster.range_of(key) == range).unwrap();
        cluster.write(leader, &keys, "new");
        let leader = fail_over(cluster, victim);
        for node in survivors(cluster, victim) {
            assert_unavailable(try_read(cluster, node, &healthy));
        }
        assert_eq!(try_read(cluster, leader, &neighbour).unwrap(), None);
        cluster.write(leader, from_ref(&neighbour), "new");
        for node in survivors(cluster, victim) {
            assert_eq!(try_read(cluster, node, &neighbour).unwrap(), Some("new".into()));
            assert_eq!(try_scan(cluster, node, span_of(&neighbour)).unwrap(), ["new"]);
        }
        assert_healed(cluster, &sorted(&[&healthy, &lost, &neighbour]), "new");
    });
}

#[test]
fn a_reader_passes_a_slow_commit_of_other_keys_before_its_range_counts_as_unavailable() {
    passes_on(NODES, seeds(6), |cluster| {
        let (Rows { healthy, lost, victim, .. }, leader) = (rows(cluster), cluster.meta_leader());
        let (keys, range) = (sorted(&[&healthy, &lost]), cluster.range_of(&healthy));
        let neighbour = (0..3).map(|range| key(range, 2)).find(|key| cluster.range_of(key) == range).unwrap();
        cluster.write(leader, from_ref(&neighbour), "new");
        let gateway = survivors(cluster, victim).into_iter().find(|node| *node != leader).unwrap();
        let txn = cluster.update(leader, &keys, "new");
        cluster.world.pause(victim, 900 * MS);
        let commit = cluster.spawn(leader, txn.commit());
        cluster.run_for(50 * MS);
        assert_eq!(try_scan(cluster, gateway, span_of(&neighbour)).unwrap(), ["new"]);
        assert!(commit.try_recv().is_err(), "the reader has waited for the commit");
        assert_eq!(try_scan(cluster, gateway, span_of(&healthy)).unwrap(), ["new"]);
    });
}

#[test]
fn a_wait_for_a_table_lock_of_a_commit_that_waits_for_its_outcome_fails() {
    passes_on(NODES, seeds(6), |cluster| {
        let rows = rows(cluster);
        let mut nodes = survivors(cluster, rows.victim);
        let node = nodes.swap_remove(cluster.world.random(0..4) as usize);
        let (db, session) = (cluster.db(node), LockSession::new(cluster.db(node), 7));
        let mut txn = session.begin(TxnOptions::default());
        cluster.on(node, txn.lock_table(TABLE, TableMode::RowExclusive, WAIT)).unwrap();
        txn.put(rows.lost.clone(), "new".into());
        cluster.world.pause(rows.victim, OUTAGE);
        let commit = cluster.spawn(node, txn.commit());
        let mut waiter = cluster.begin(nodes[0]);
        assert_unavailable(cluster.on(nodes[0], waiter.lock_table(TABLE, TableMode::AccessExclusive, WAIT)));
        assert_eq!([7, 8].map(|session| db.may_hold_up_commit(session)), [true, false]);

        assert_healed(cluster, from_ref(&rows.lost), "new");
        commit.try_recv().expect("the commit has ended").unwrap();
        assert!(!db.may_hold_up_commit(7));
        cluster.on(nodes[0], waiter.lock_table(TABLE, TableMode::AccessExclusive, WAIT)).unwrap();
    });
}

#[test]
fn other_commits_are_resolved_during_an_outage() {
    passes_on(NODES, seeds(6), |cluster| {
        let (Rows { global, healthy, lost, victim }, leader) = (rows(cluster), cluster.meta_leader());
        let (db, range) = (cluster.db(leader), cluster.range_of(&healthy));
        cluster.write(leader, &sorted(&[&global, &lost]), "new");
        cluster.world.pause(victim, OUTAGE);
        cluster.run_for(SECOND);
        cluster.write(leader, &sorted(&[&global, &healthy]), "new");
        let has_intents = || !db.backend.intents(range).is_ok_and(|intents| intents.is_empty());
        holds(cluster.world.wait(TIMEOUT, |_| has_intents().then(|| "an intent is left".to_owned())));
        assert_healed(cluster, &sorted(&[&global, &healthy, &lost]), "new");
    });
}

#[test]
fn a_prepared_transaction_commits_after_an_outage_has_failed_it() {
    passes_on(NODES, seeds(6), |cluster| {
        let (Rows { global, healthy, lost, victim }, leader) = (rows(cluster), cluster.meta_leader());
        let keys = sorted(&[&global, &healthy, &lost]);
        let mut txn = cluster.update(leader, &keys, "new");
        cluster.on(leader, txn.prepare()).unwrap();
        let state = txn.serialize();
        cluster.world.pause(victim, OUTAGE);
        assert_unavailable(cluster.on(leader, txn.commit_detached(&state)));
        cluster.heal();
        cluster.on(leader, async move { txn.commit_detached(&state).await }).unwrap();
        assert_healed(cluster, &keys, "new");
    });
}

#[test]
fn a_prepared_transaction_commits_after_a_failover_has_rolled_it_back() {
    passes_on(NODES, seeds(3), |cluster| {
        let (Rows { global, healthy, lost, victim }, leader) = (rows(cluster), cluster.meta_leader());
        let keys = sorted(&[&global, &healthy, &lost]);
        let mut txn = cluster.update(leader, &keys, "new");
        cluster.on(leader, txn.prepare()).unwrap();
        let (state, stored) = (txn.serialize(), txn.serialize());
        cluster.world.pause(victim, OUTAGE);
        cluster.spawn(leader, async move { txn.commit_detached(&state).await });
        cluster.run_for(500 * MS);
        fail_over(cluster, victim);
        assert_healed(cluster, &keys, "old");
        let leader = cluster.meta_leader();
        let db = cluster.db(leader);
        cluster.on(leader, async { db.restore(&stored)?.commit_detached(&stored).await }).unwrap();
        assert_healed(cluster, &keys, "new");
    });
}

#[test]
fn a_large_transaction_does_not_commit_into_a_range_that_can_only_be_read() {
    passes_on(NODES, seeds(3), |cluster| {
        cluster.place();
        stop_placer(cluster);
        let leader = cluster.meta_leader();
        let [row, neighbour] = [1, 2].map(|row| key(0, row));
        cluster.move_leader(&row, leader);
        let mut large = cluster.update(leader, from_ref(&row), "new");
        cluster.on(leader, spill(&mut large)).unwrap();
        let small = cluster.update(leader, from_ref(&neighbour), "new");
        for node in voters(cluster, &row).into_iter().filter(|node| *node != leader).take(2) {
            holds(cluster.world.end(node, Ending::Kill, OUTAGE));
        }
        cluster.spawn(leader, small.commit());
        cluster.run_for(12 * SECOND);
        assert_unavailable(cluster.on(leader, large.commit()));
    });
}

#[test]
fn a_large_transaction_moves_its_other_rows_during_an_outage() {
    passes_on(NODES, seeds(6), |cluster| {
        let (rows, leader) = (rows(cluster), cluster.meta_leader());
        let mut large = cluster.update(leader, &rows.all(), "new");
        cluster.on(leader, spill(&mut large)).unwrap();
        cluster.on(leader, large.commit()).unwrap();
        cluster.world.pause(rows.victim, OUTAGE);
        assert_eq!(read_available(cluster, &rows), "new");
        let db = cluster.db(leader);
        assert_unavailable(cluster.on(leader, async { db.export(&[table()], db.now().await?).await }));
        assert_collects(cluster, &rows);
        fail_over(cluster, rows.victim);
        assert_eq!(read_available(cluster, &rows), "new");
        assert_collects(cluster, &rows);
        assert_healed(cluster, &rows.all(), "new");
    });
}

#[test]
fn a_rollback_after_a_split_frees_its_other_keys_when_it_meets_an_outage() {
    passes_on(NODES, seeds(6), |cluster| {
        let (rows, leader) = (rows(cluster), cluster.meta_leader());
        let (txn, range) = (cluster.update(leader, &rows.all(), "new"), cluster.range_of(&rows.lost));
        let (db, node) = (cluster.db(leader), cluster.service(leader).node);
        let before = node.known_state(range);
        // The global range splits during the first round, and so refuses the second.
        cluster.world.pause(rows.victim, 200 * MS);
        let commit = cluster.spawn(leader, txn.commit());
        cluster.run_for(50 * MS);
        cluster.on(leader, split(&db, &Key::from(storage::key::table_prefix(12, 0)))).unwrap();
        run_until(cluster, |_| node.known_state(range) != before);
        cluster.world.pause(rows.victim, OUTAGE);
        assert_eq!(read_available(cluster, &rows), "old");
        assert_unavailable(commit.try_recv().expect("the commit has ended"));
        assert_healed(cluster, &rows.all(), "old");
    });
}

#[test]
fn a_new_meta_leader_serves_although_its_rollback_meets_an_outage() {
    passes_on(NODES, seeds(6), |cluster| {
        let (rows, leader) = (rows(cluster), cluster.meta_leader());
        let (txn, victim) = (cluster.update(leader, &rows.all(), "new"), cluster.db(rows.victim));
        let has_new_row = || {
            let found = victim.backend.engine().snapshot().get_le_ts(&rows.lost, Ts::MAX, ReadMode::Block);
            found.unwrap().is_some_and(|(_, version)| version.ends_with(b"new"))
        };
        cluster.spawn(leader, txn.commit());
        run_until(cluster, |_| has_new_row());
        holds(cluster.world.end(leader, Ending::Kill, 100 * MS));
        // The version is undone, and its lock is still there.
        run_until(cluster, |_| !has_new_row());
        cluster.world.pause(rows.victim, OUTAGE);
        assert_eq!(read_available(cluster, &rows), "old");
        assert_healed(cluster, &rows.all(), "old");
    });
}

#[test]
fn an_outage_at_any_moment_of_a_commit_leaves_other_ranges_readable() {
    passes_on(NODES, seeds(2), |cluster| {
        let (rows, leader) = (rows(cluster), cluster.meta_leader());
        let mut txn = cluster.update(leader, &rows.all(), "new");
        if cluster.world.chance(30) {
            cluster.on(leader, spill(&mut txn)).unwrap();
        }
        let commit = cluster.spawn(leader, txn.commit());
        let delay = cluster.world.random(0..10 * MS);
        cluster.run_for(delay);
        cluster.world.pause(rows.victim, OUTAGE);
        if cluster.world.chance(50) {
            let delay = cluster.world.random(0..20 * MS);
            cluster.run_for(delay);
            fail_over(cluster, rows.victim);
        }
        let is_committed = read_available(cluster, &rows) == "new";
        if let Ok(outcome) = commit.try_recv() {
            assert_eq!(outcome.is_ok(), is_committed);
        }
        assert_healed(cluster, &rows.all(), if is_committed { "new" } else { "old" });
    });
}

/// A gateway that stores none of the rows. The lost row gets the victim as its leader.
fn bystander(cluster: &mut Cluster, rows: &Rows) -> NodeId {
    cluster.move_leader(&rows.lost, rows.victim);
    let busy = [cluster.meta_leader(), rows.victim, voters(cluster, &rows.healthy)[0]];
    cluster.world.nodes().into_iter().find(|node| !busy.contains(node)).expect("there are five")
}

#[test]
fn a_gateway_withdraws_its_other_parts_when_its_commit_meets_an_outage() {
    for has_global_part in [false, true] {
        passes_on(NODES, seeds(12), |cluster| {
            let rows = rows(cluster);
            let (gateway, mut keys) = (bystander(cluster, &rows), rows.all());
            cluster.move_leader(&rows.healthy, voters(cluster, &rows.healthy)[0]);
            keys.retain(|key| has_global_part || *key != rows.global);
            let txn = cluster.update(gateway, &keys, "new");
            let commit = cluster.spawn_until((gateway, rows.victim), (1, is_proposal), txn.commit());
            cluster.world.pause(rows.victim, OUTAGE);
            assert_eq!(read_available(cluster, &rows), "old");
            assert_unavailable(commit.try_recv().expect("the commit has ended"));
            assert_healed(cluster, &keys, "old");
        });
    }
}

#[test]
fn a_commit_that_loses_its_coordinator_and_a_range_stays_undecided_and_is_exempt_from_the_safe_point() {
    passes_on(NODES, seeds(6), |cluster| {
        let (rows, leader) = (rows(cluster), cluster.meta_leader());
        let (gateway, keys) = (bystander(cluster, &rows), sorted(&[&rows.healthy, &rows.lost]));
        let (db, txn) = (cluster.db(leader), cluster.update(gateway, &keys, "new"));
        cluster.spawn_until((gateway, rows.victim), (1, is_proposal), txn.commit());
        cluster.world.net.cut.insert((rows.victim, gateway));
        cluster.run_for(200 * MS);
        holds(cluster.world.end(gateway, Ending::Kill, 100 * MS));
        holds(cluster.world.end(rows.victim, Ending::Kill, OUTAGE));
        await_survivors(cluster, rows.victim);
        for node in [leader, gateway] {
            assert_unavailable(try_read(cluster, node, &rows.healthy));
            cluster.write(node, from_ref(&rows.global), "new");
        }
        assert!(db.unavailable_indexes().contains(&rows.healthy));
        assert_collects(cluster, &rows);
        for node in voters(cluster, &rows.healthy) {
            let engine = cluster.db(node).backend.engine().snapshot();
            let read = |ts| engine.get_le_ts(&rows.healthy, ts, ReadMode::Block).unwrap();
            let (undecided, _) = read(Ts::MAX).expect("the row is there");
            assert!(read(undecided.prev()).is_some(), "a rollback would find no row");
        }
        assert_healed(cluster, &rows.all(), "new");
    });
}

#[test]
fn the_recovery_of_an_epoch_sleeps_until_its_range_returns() {
    passes_on(NODES, seeds(12), |cluster| {
        let (Rows { lost, victim, .. }, leader) = (rows(cluster), cluster.meta_leader());
        let sleeps = |cluster: &mut Cluster| {
            let count =
                |cluster: &Cluster| cluster.world.leader().expect("a node has the lease").tasks.sleeps;
            let before = count(cluster);
            cluster.run_for(3 * SECOND);
            count(cluster) - before
        };
        cluster.move_leader(&lost, victim);
        let healthy = sleeps(cluster);
        holds(cluster.world.end(victim, Ending::Kill, OUTAGE));
        cluster.run_for(12 * SECOND);
        let waiting = sleeps(cluster);
        assert!(waiting <= healthy, "{waiting} timers during an outage, and {healthy} before it");

        cluster.world.heal();
        let node = cluster.service(leader).node.leader().expect("it has the lease");
        holds(
            cluster
                .world
                .wait(TIMEOUT, |_| node.unserved_ranges().first().map(|it| format!("{it:?} is lost"))),
        );
        cluster.run_for(100 * MS);
        assert_eq!(cluster.db(leader).unavailable_ranges(), [].into());
        cluster.write(leader, from_ref(&lost), "new");
    });
}
