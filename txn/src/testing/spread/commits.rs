//! Faults in the middle of one commit.

use cluster::NodeId;
use futures::FutureExt;
use simulator::host::Ending;
use simulator::world::{MS, SECOND};

use super::cluster::{Cluster, TIMEOUT, holds, spill_area_left};
use super::{WAIT, key, passes, seeds};
use crate::{Error, Key, LockMode, Transaction};

#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    Kill,
    Pause,
    Partition,
}

/// A large commit goes on until its spill area is removed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Size {
    Small,
    Large,
}

/// Sendings and arrivals of envelopes, and packets of the Raft groups.
fn messages(cluster: &Cluster) -> u64 {
    cluster.world.channels.sent + cluster.world.channels.delivered + cluster.world.net.frames
}

/// The first gateway commits keys of these ranges, and the `victim`th node suffers at each message in turn. The cluster is
/// spread again after each. Returns how many messages there were.
pub(super) fn fault_at_each_message(
    cluster: &mut Cluster,
    ranges: &[u32],
    victim: usize,
    fault: Fault,
) -> u32 {
    let mut is_committing = |n: &u32| {
        let nodes = cluster.spread();
        let keys = Vec::from_iter(ranges.iter().map(|range| key(*range, *n)));
        fault_at(cluster, (&keys, Size::Small), (nodes[1], nodes[victim]), (*n).into(), fault)
    };
    (0..).find(|n| !is_committing(n)).expect("a commit ends")
}

/// `false`: the commit had ended before that message.
pub(super) fn fault_at(
    cluster: &mut Cluster,
    (keys, size): (&[Key], Size),
    (gateway, victim): (NodeId, NodeId),
    message: u64,
    fault: Fault,
) -> bool {
    let txn = cluster.update(gateway, keys, "old");
    cluster.on(gateway, txn.commit()).expect("a commit without faults");
    cluster.await_cleanup();
    let update = if size == Size::Large { Cluster::update_large } else { Cluster::update };
    let (txn, first) = (update(cluster, gateway, keys, "new"), messages(cluster));
    let (commit, mut outcome) = (cluster.spawn(gateway, txn.commit()), None);
    let until = cluster.world.now + TIMEOUT;
    let is_resolving = |cluster: &Cluster| size == Size::Large && spill_area_left(&cluster.world).is_some();
    while messages(cluster) < first + message && (outcome.is_none() || is_resolving(cluster)) {
        assert!(holds(cluster.world.step(until)), "a commit hangs without a fault");
        outcome = outcome.or(commit.try_recv().ok());
    }
    let is_committing = outcome.is_none() || is_resolving(cluster);
    match fault {
        Fault::Kill => holds(cluster.world.end(victim, Ending::Kill, 2 * SECOND)),
        Fault::Pause => cluster.world.pause(victim, 3 * SECOND),
        Fault::Partition => cluster.world.cut(3 * SECOND, |from, to| from == victim || to == victim),
    }
    let mut seen = read_during_fault(cluster, keys, victim);
    cluster.heal();
    cluster.await_cleanup();
    let outcome = outcome.or_else(|| match commit.try_recv() {
        Err(std::sync::mpsc::TryRecvError::Empty) => {
            panic!("the commit hangs after {fault:?} at message {message}")
        }
        outcome => outcome.ok(),
    });
    for node in cluster.world.nodes() {
        seen.push(cluster.read(node, keys));
    }
    let context = format!("{fault:?} of node {} at message {message}: {outcome:?}, {seen:?}", victim.0);
    assert!(seen.iter().all(|rows| rows.iter().all(|row| *row == rows[0])), "half a commit after {context}");
    let is_new = Vec::from_iter(seen.iter().map(|rows| rows[0] == "new"));
    let (before, after) = is_new.split_at(is_new.len() - 3);
    let has_committed = match outcome {
        Some(Ok(_)) => true,
        None | Some(Err(Error::OutcomeUnknown)) => after[0] || before.contains(&true),
        Some(Err(_)) => false,
    };
    assert!(after == [has_committed; 3], "lost commit or aborted commit after {context}");
    assert!(has_committed || !before.contains(&true), "aborted commit is read after {context}");
    is_committing
}

/// What the other nodes answer their clients from the instant of the fault on.
fn read_during_fault(cluster: &mut Cluster, keys: &[Key], victim: NodeId) -> Vec<Vec<bytes::Bytes>> {
    let mut readers = vec![];
    for node in cluster.world.nodes().into_iter().filter(|node| *node != victim) {
        let (service, keys) = (cluster.service(node), keys.to_vec());
        readers.push(cluster.spawn(node, async move {
            service.db.refresh().await.ok()?;
            let rows = service.db.view(service.db.snapshot_ts()).get_many(&keys).await.ok()?;
            service.lease.confirmed().await.then(|| rows.into_iter().map(Option::unwrap_or_default).collect())
        }));
    }
    cluster.run_for(3 * SECOND);
    readers.iter().filter_map(|reader| reader.try_recv().ok().flatten()).collect()
}

fn each_node_suffers(ranges: &[u32], fault: Fault, min_messages: u32) {
    for victim in 0..3 {
        let counts = passes(seeds(200), |cluster| fault_at_each_message(cluster, ranges, victim, fault));
        assert!(counts.iter().all(|count| *count >= min_messages), "only {counts:?} messages");
    }
}

#[test]
fn a_node_dies_at_each_message_of_a_commit_across_nodes() {
    each_node_suffers(&[0, 1, 2], Fault::Kill, 20);
}

#[test]
fn a_node_pauses_at_each_message_of_a_commit_across_nodes() {
    each_node_suffers(&[1, 2], Fault::Pause, 16);
}

#[test]
fn a_node_is_cut_off_at_each_message_of_a_commit_across_nodes() {
    each_node_suffers(&[1, 2], Fault::Partition, 16);
}

#[test]
fn a_node_dies_at_each_message_of_a_commit_at_its_gateway() {
    each_node_suffers(&[1], Fault::Kill, 6);
}

/// A transaction of the first gateway writes to these ranges, and refers to a row of the last one. It has lost that row's lock.
fn refer(cluster: &mut Cluster, ranges: &[u32], n: u32) -> (Transaction, Vec<Key>, Key) {
    let (nodes, referenced) = (cluster.spread(), key(ranges[ranges.len() - 1], 2 * n + 1));
    let keys = Vec::from_iter(ranges.iter().map(|range| key(*range, 2 * n)));
    cluster.write(nodes[1], &[&keys[..], std::slice::from_ref(&referenced)].concat(), "old");
    let mut txn = cluster.update(nodes[1], &keys, "new");
    cluster.on(nodes[1], txn.lock_row(&referenced, LockMode::KeyShare, WAIT)).expect("the row is free");
    for node in nodes {
        cluster.db(node).participant.locks.release_where(|key, _| *key == referenced[..]);
    }
    (txn, keys, referenced)
}

/// The row is deleted at each moment of the commit in turn, while its range stays or moves. Whichever has the earlier timestamp wins.
pub(super) fn referenced_row_is_deleted(cluster: &mut Cluster, ranges: &[u32], moves: bool) {
    let outcomes = Vec::from_iter((0..24).map(|n| {
        let ((txn, keys, referenced), nodes) = (refer(cluster, ranges, n), cluster.spread());
        let mut deleter = cluster.begin(nodes[2]);
        deleter.delete(referenced.clone());
        let (start, moment) = (super::sleep(3 * MS), super::sleep(u64::from(n) * MS / 2));
        let commit = cluster.spawn(nodes[1], start.then(|()| txn.commit()));
        let delete = cluster.spawn(nodes[2], moment.then(|()| deleter.commit()));
        if moves {
            let micros = cluster.world.random(2 * MS..7 * MS);
            cluster.run_for(micros);
            cluster.move_leader(&referenced, nodes[1]);
        }
        cluster.run_for(SECOND);
        let deleted = delete.try_recv().expect("it has ended").expect("nothing is in its way").ts;
        let (outcome, rows) = (commit.try_recv().expect("it has ended"), cluster.read(nodes[0], &keys));
        match &outcome {
            Ok(commit) => assert!(commit.ts < deleted, "a commit refers to a row that was deleted"),
            Err(error) => {
                assert!(matches!(error, Error::WriteConflict { key } if *key == referenced), "{error}")
            }
        }
        let expected = if outcome.is_ok() { "new" } else { "old" };
        assert!(rows.iter().all(|row| row == expected), "half a commit: {outcome:?}, {rows:?}");
        cluster.await_cleanup();
        outcome.is_ok()
    }));
    assert!(outcomes.contains(&true) && outcomes.contains(&false), "{outcomes:?}");
}

#[test]
fn a_commit_does_not_outlive_a_row_that_it_refers_to() {
    for (ranges, moves) in
        [&[2][..], &[0, 1, 2]].into_iter().flat_map(|ranges| [(ranges, false), (ranges, true)])
    {
        passes(seeds(12), |cluster| referenced_row_is_deleted(cluster, ranges, moves));
    }
}

#[test]
fn nor_when_the_rows_leader_dies_at_each_message() {
    passes(seeds(12), |cluster| {
        for n in 0..24 {
            let ((txn, keys, referenced), nodes) = (refer(cluster, &[1, 2], n), cluster.spread());
            let is_deleted = n % 2 == 0;
            let mut deleter = cluster.begin(nodes[2]);
            deleter.delete(if is_deleted { referenced } else { key(2, 1000) });
            cluster.on(nodes[2], deleter.commit()).expect("nothing is in its way");
            let (first, until) = (messages(cluster), cluster.world.now + SECOND);
            let commit = cluster.spawn(nodes[1], txn.commit());
            while messages(cluster) < first + u64::from(n) && holds(cluster.world.step(until)) {}
            holds(cluster.world.end(nodes[2], Ending::Kill, SECOND));
            cluster.heal();
            cluster.await_cleanup();
            assert_eq!(commit.try_recv().expect("it has ended").is_err(), is_deleted, "message {n}");
            assert_eq!(cluster.read(nodes[0], &keys), [if is_deleted { "old" } else { "new" }; 2]);
        }
    });
}
