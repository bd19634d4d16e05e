//! Locks between sessions of different nodes: deadlocks, tables, advisory keys and prepared transactions.

use std::pin::pin;

use bytes::Bytes;
use cluster::NodeId;
use simulator::host::Ending;
use simulator::world::{MS, SECOND};

use super::cluster::{Cluster, holds};
use super::role::prepared_key;
use super::{ADVISORY, TABLE, WAIT, key, passes, run, seeds};
use crate::{Error, Key, LockMode, LockScope, LockSession, TableMode, Transaction, WaitPolicy};
use crate::{Isolation, TxnOptions};

pub(super) fn is_row_locked(cluster: &mut Cluster, node: NodeId, key: &Key) -> bool {
    let mut txn = cluster.begin(node);
    cluster
        .on(node, txn.lock_row(key, LockMode::Update, WaitPolicy::Skip))
        .expect("a lock without faults")
        .skipped
}

fn is_table_locked(cluster: &mut Cluster, node: NodeId, mode: TableMode) -> bool {
    let mut txn = cluster.begin(node);
    let locked = cluster.on(node, txn.lock_table(TABLE, mode, WaitPolicy::NoWait));
    drop(txn);
    cluster.run_for(50 * MS);
    match locked {
        Ok(()) => false,
        Err(Error::LockNotAvailable { .. }) => true,
        Err(error) => panic!("a lock has failed without a fault: {error}"),
    }
}

/// `PREPARE TRANSACTION`, as the SQL layer does it. Returns the meta leader's copy.
fn prepare(cluster: &mut Cluster, gateway: NodeId, mut txn: Transaction) -> Transaction {
    let leader = cluster.meta_leader();
    let state = cluster.on(gateway, txn.export()).expect("an export without faults");
    let mut prepared = cluster.db(leader).adopt(state).expect("it was just exported");
    cluster.on(leader, prepared.prepare()).expect("nothing has changed");
    let mut record = cluster.begin(leader);
    record.put(prepared_key(), prepared.serialize().into());
    cluster.on(leader, record.commit()).expect("a commit without faults");
    drop(txn);
    cluster.run_for(50 * MS);
    prepared
}

/// Each node's session holds the row that its node leads, and then wants the next one's.
pub(super) fn deadlock_of_rows(cluster: &mut Cluster) {
    let nodes = cluster.spread();
    let txns = [0, 1, 2].map(|at| cluster.update(nodes[at as usize], &[key(at, 0)], "new"));
    let mut waits = vec![];
    for (at, mut txn) in (0..).zip(txns) {
        waits.push(cluster.spawn(nodes[at as usize], async move {
            txn.lock_row(&key((at + 1) % 3, 0), LockMode::Update, WAIT).await?;
            txn.commit().await
        }));
        cluster.run_for(50 * MS);
    }
    cluster.run_for(2 * SECOND);
    let outcomes = Vec::from_iter(waits.iter().map(|wait| wait.try_recv().expect("a deadlock lasts")));
    let [Ok(_), Ok(_), Err(Error::Deadlock { cycle })] = &outcomes[..] else {
        panic!("the last request is not the one victim: {outcomes:?}")
    };
    assert_eq!(Vec::from_iter(cycle.iter().map(|edge| edge.key.clone())), [key(0, 0), key(1, 0), key(2, 0)]);
    cluster.await_cleanup();
}

#[test]
fn a_deadlock_over_three_nodes_fails_the_last_request() {
    passes(seeds(3), deadlock_of_rows);
}

/// The meta leader grants the request when it forgets the holder, and has not seen the cancel yet.
#[test]
fn a_request_that_is_cancelled_while_its_range_moves_to_its_node_holds_nothing() {
    passes(seeds(3), |cluster| {
        let ([leader, gateway, _], row) = (cluster.spread(), key(0, 0));
        let (holder, mut other) = (cluster.update(gateway, &[key(0, 0)], "new"), cluster.begin(gateway));
        let mut waits = Box::pin(other.lock_row(&row, LockMode::Update, WAIT));
        assert!(cluster.try_for(gateway, SECOND, waits.as_mut()).is_none());
        drop(waits);
        cluster.move_leader(&row, gateway);
        drop((holder, other));
        cluster.await_cleanup();
        assert!(!is_row_locked(cluster, leader, &row));
    });
}

#[test]
fn a_deadlock_between_a_table_and_an_advisory_key_is_found() {
    passes(seeds(3), |cluster| {
        let [_, a, b] = cluster.spread();
        let (writer, other) = (LockSession::new(cluster.db(a), 1), LockSession::new(cluster.db(b), 2));
        let (mut writing, mut altering) = (writer.begin(Default::default()), other.begin(Default::default()));
        cluster.on(a, writing.lock_table(TABLE, TableMode::RowExclusive, WAIT)).unwrap();
        cluster.on(b, other.lock(ADVISORY, TableMode::Exclusive, LockScope::Session, WAIT)).unwrap();
        let mut alters = pin!(altering.lock_table(TABLE, TableMode::AccessExclusive, WAIT));
        assert!(cluster.try_for(b, SECOND, alters.as_mut()).is_none());
        let closes = cluster.on(a, writer.lock(ADVISORY, TableMode::Exclusive, LockScope::Session, WAIT));
        let Err(Error::Deadlock { cycle }) = closes else { panic!("no deadlock: {closes:?}") };
        assert_eq!(Vec::from_iter(cycle.iter().map(|edge| (edge.waiter, edge.holder))), [(1, 2), (2, 1)]);
        drop(writing);
        cluster.on(b, alters).unwrap();
    });
}

#[test]
fn table_locks_conflict_between_any_nodes_as_on_one() {
    passes(seeds(12), |cluster| {
        let nodes = cluster.spread();
        for (holder, held) in nodes.into_iter().flat_map(|node| TableMode::ALL.map(|mode| (node, mode))) {
            let mut txn = cluster.begin(holder);
            cluster.on(holder, txn.lock_table(TABLE, held, WAIT)).unwrap();
            for (node, mode) in nodes.into_iter().flat_map(|node| TableMode::ALL.map(|mode| (node, mode))) {
                let is_locked = is_table_locked(cluster, node, mode);
                assert_eq!(is_locked, held.conflicts(mode), "{held:?} on {holder:?}, {mode:?} on {node:?}");
            }
        }
        cluster.await_cleanup();
    });
}

#[test]
fn a_gateway_that_joins_later_finds_the_table_locked() {
    passes(seeds(6), |cluster| {
        let [_, a, b] = cluster.spread();
        holds(cluster.world.end(b, Ending::Kill, 3 * SECOND));
        let mut txn = cluster.begin(a);
        cluster.on(a, txn.lock_table(TABLE, TableMode::AccessExclusive, WAIT)).unwrap();
        cluster.heal();
        assert!(is_table_locked(cluster, b, TableMode::AccessShare));
        drop(txn);
        cluster.await_cleanup();
    });
}

/// The meta leader sees the holder's channel close, and the holder does not.
pub(super) fn advisory_lock_of_a_lost_gateway(cluster: &mut Cluster) {
    let [leader, a, b] = cluster.spread();
    let (holder, next, epoch) =
        (LockSession::new(cluster.db(a), 1), LockSession::new(cluster.db(b), 2), cluster.service(a).lease);
    cluster.on(a, holder.lock(ADVISORY, TableMode::Exclusive, LockScope::Session, WAIT)).unwrap();
    let mut waits = pin!(next.lock(ADVISORY, TableMode::Exclusive, LockScope::Session, WAIT));
    assert!(cluster.try_for(b, SECOND, waits.as_mut()).is_none(), "two holders of an advisory lock");
    cluster.world.reset_channels(leader, a, 2 * SECOND);
    assert!(cluster.on(b, waits).unwrap());
    assert!(!epoch.is_valid(), "two holders: the first may still answer its client");
}

#[test]
fn an_advisory_lock_passes_on_when_its_gateway_can_answer_no_more() {
    passes(seeds(3), advisory_lock_of_a_lost_gateway);
}

/// No leader moves for it, and its locks go to each next one.
pub(super) fn prepared_locks_at_leaders(cluster: &mut Cluster) {
    let (nodes, keys) = (cluster.spread(), [key(0, 0), key(1, 0), key(2, 0)]);
    let (db, txn) = (cluster.db(nodes[0]), cluster.update(nodes[1], &keys, "new"));
    let (leaders, mut prepared) = (db.leaders(), prepare(cluster, nodes[1], txn));
    assert_eq!(db.leaders(), leaders);
    for to in [2, 0, 1] {
        for node in nodes {
            assert!(
                keys.iter().all(|key| is_row_locked(cluster, node, key)),
                "two holders, one on node {}",
                node.0
            );
        }
        cluster.move_leader(&keys[1], nodes[to]);
    }
    let state = prepared.serialize();
    prepared.set_tag(u32::MAX.into());
    cluster.on(nodes[0], prepared.commit_detached(&state)).unwrap();
    cluster.on(nodes[0], prepared.release_detached());
    assert_eq!(db.leaders(), leaders);
    assert!(!keys.iter().any(|key| is_row_locked(cluster, nodes[2], key)));
    assert_eq!(cluster.read(nodes[2], &keys), ["new"; 3]);
}

#[test]
fn a_prepared_transaction_holds_its_rows_at_their_leaders() {
    passes(seeds(3), prepared_locks_at_leaders);
}

/// Write skew between a prepared transaction and one of each node.
pub(super) fn reserved_reads(cluster: &mut Cluster) {
    let (nodes, [read, written]) = (cluster.spread(), [key(1, 0), key(2, 0)]);
    let reads_and_writes = |cluster: &mut Cluster, node, read: &Key, written: &Key| {
        let mut txn = cluster
            .begin_with(node, TxnOptions { isolation: Isolation::Serializable, ..TxnOptions::default() });
        cluster.on(node, txn.view().get(read)).unwrap();
        txn.put(written.clone(), Bytes::from("new"));
        txn
    };
    let txn = reads_and_writes(cluster, nodes[1], &read, &written);
    let _prepared = prepare(cluster, nodes[1], txn);
    for node in nodes {
        let txn = reads_and_writes(cluster, node, &written, &read);
        let outcome = cluster.on(node, txn.commit());
        assert!(matches!(outcome, Err(Error::ReadConflict { .. })), "not serializable: {outcome:?}");
        let txn = reads_and_writes(cluster, node, &written, &key(1, 1 + node.0 as u32));
        cluster.on(node, txn.commit()).unwrap();
    }
}

#[test]
fn the_reads_of_a_prepared_transaction_are_reserved_against_all_nodes() {
    passes(seeds(3), reserved_reads);
}

#[test]
fn a_prepared_transaction_keeps_its_locks_over_failovers() {
    passes(seeds(3), |cluster| {
        let (nodes, keys) = (cluster.spread(), [key(0, 0), key(1, 0), key(2, 0)]);
        let mut txn = cluster.update(nodes[1], &keys, "new");
        cluster.on(nodes[1], txn.lock_table(TABLE, TableMode::ShareRowExclusive, WAIT)).unwrap();
        let mut prepared = Some(prepare(cluster, nodes[1], txn));
        for victim in nodes.into_iter().rev() {
            holds(cluster.world.end(victim, Ending::PowerCut, 2 * SECOND));
            prepared.take_if(|_| victim == nodes[0]);
            cluster.run_for(2 * SECOND);
            cluster.heal();
            for node in nodes {
                assert!(keys.iter().all(|key| is_row_locked(cluster, node, key)));
                assert!(is_table_locked(cluster, node, TableMode::RowExclusive));
                assert_eq!(cluster.read(node, &keys), vec![Bytes::new(); 3]);
            }
        }
        let leader = cluster.meta_leader();
        let mut txn =
            cluster.service(leader).restored.lock().take().expect("the new meta leader has restored it");
        let state = txn.serialize();
        txn.set_tag(u32::MAX.into());
        txn.delete(prepared_key());
        cluster.on(leader, txn.commit_detached(&state)).unwrap();
        drop(txn);
        cluster.await_cleanup();
        assert_eq!(cluster.read(nodes[1], &keys), ["new"; 3]);
        cluster.spread();
    });
}

/// Of two nodes one votes, and it needs nobody's acknowledgement.
#[test]
fn the_only_voter_waits_out_its_gateways_after_a_restart() {
    for seed in seeds(3) {
        let restarts = |cluster: &mut Cluster| {
            cluster.await_gateways();
            let (voter, epoch) = (cluster.meta_leader(), cluster.service(NodeId(2)).lease);
            cluster.world.cut(2 * SECOND, |_, _| true);
            holds(cluster.world.end(voter, Ending::Kill, MS));
            holds(
                cluster
                    .world
                    .wait(2 * SECOND, |world| world.leader().is_none().then(|| "nobody serves".to_owned())),
            );
            assert!(!epoch.is_valid(), "an epoch is valid beside a later lease");
        };
        holds(run(seed, 2, None, restarts));
    }
}

#[test]
fn a_table_lock_waits_for_a_holder_that_is_prepared_meanwhile() {
    passes(seeds(6), |cluster| {
        for at in 0..3 {
            let nodes = cluster.spread();
            let (mut writer, mut other) =
                (cluster.update(nodes[1], &[key(1, 0)], "new"), cluster.begin(nodes[at]));
            cluster.on(nodes[1], writer.lock_table(TABLE, TableMode::RowExclusive, WAIT)).unwrap();
            let mut waits = pin!(other.lock_table(TABLE, TableMode::AccessExclusive, WAIT));
            assert!(cluster.try_for(nodes[at], SECOND, waits.as_mut()).is_none());
            let prepared = prepare(cluster, nodes[1], writer);
            let is_granted = cluster.try_for(nodes[at], SECOND, waits.as_mut()).is_some();
            assert!(!is_granted, "two holders: node {} has passed a prepared transaction", nodes[at].0);
            drop(prepared);
            cluster.on(nodes[at], waits).unwrap();
        }
    });
}
