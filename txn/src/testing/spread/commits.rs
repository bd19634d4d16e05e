//! Faults in the middle of one commit.

use cluster::NodeId;
use simulator::host::Ending;
use simulator::world::SECOND;

use super::cluster::{Cluster, TIMEOUT, holds, spill_area_left};
use super::{key, passes, seeds};
use crate::{Error, Key};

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
