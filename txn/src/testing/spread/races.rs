//! Races of a commit between nodes, each made by holding one message back.

use std::slice::from_ref;
use std::sync::mpsc::Receiver;

use bytes::Bytes;
use cluster::NodeId;
use cluster::proto::txn::request::Kind;
use simulator::host::Ending;
use simulator::world::{MS, SECOND};

use super::cluster::{Cluster, TIMEOUT, holds, request, split};
use super::locks::is_row_locked;
use super::{WAIT, key, passes, seeds};
use crate::{Error, Isolation, Key, LockMode, LockSession, Result, TxnOptions};

impl Cluster {
    /// Starts some work on the first node, and runs until it has sent `count` such requests to the second. The last is in transit.
    pub(super) fn spawn_until<T: Send + 'static>(
        &mut self,
        link: (NodeId, NodeId),
        (count, is_wanted): (usize, fn(&Kind) -> bool),
        work: impl Future<Output = T> + Send + 'static,
    ) -> Receiver<T> {
        self.world.channels.recorded = Some(vec![]);
        let (outcome, until, mut seen) = (self.spawn(link.0, work), self.world.now + TIMEOUT, 0);
        loop {
            let sent = self.world.channels.recorded.replace(vec![]).unwrap_or_default();
            seen += sent
                .iter()
                .filter(|it| (it.from, it.to) == link)
                .filter_map(request)
                .filter(is_wanted)
                .count();
            if seen >= count {
                self.world.channels.recorded = None;
                return outcome;
            }
            assert!(holds(self.world.step(until)), "the awaited request is not sent");
        }
    }

    /// Runs until so many further envelopes have arrived, or the work has ended.
    pub(super) fn run_to_arrival<T>(&mut self, count: u64, work: &Receiver<T>) -> Option<T> {
        let (last, until) = (self.world.channels.delivered + count, self.world.now + TIMEOUT);
        while self.world.channels.delivered < last {
            assert!(holds(self.world.step(until)), "work hangs without a fault");
            if let Ok(outcome) = work.try_recv() {
                return Some(outcome);
            }
        }
        None
    }

    pub(super) fn outcome<T>(&mut self, work: &Receiver<T>) -> T {
        for _ in 0..5 * SECOND / (10 * MS) {
            match work.try_recv() {
                Ok(outcome) => return outcome,
                Err(_) => self.run_for(10 * MS),
            }
        }
        panic!("a statement waits for over 5 s")
    }

    fn spawn_read(&mut self, node: NodeId, key: &Key) -> Receiver<Result<Bytes>> {
        let (db, key) = (self.db(node), key.clone());
        self.spawn(node, async move { Ok(db.view(db.now().await?).get(&key).await?.unwrap_or_default()) })
    }
}

pub(super) fn is_proposal(kind: &Kind) -> bool {
    matches!(kind, Kind::Propose(_))
}

/// The coordinator's epoch ends, and its `nth` batch for the primary range arrives at some step of the recovery. The first batch
/// is the part, and the next two are cleanup.
pub(super) fn late_batch(cluster: &mut Cluster, nth: usize) {
    for (n, delay) in (0..).zip([1500 * MS, 50 * MS, 20 * MS, 5 * MS, 0]) {
        let ([leader, a, b], keys) = (cluster.spread(), [key(0, n), key(1, n)]);
        cluster.move_leader(&keys[0], b);
        let txn = cluster.update(a, &keys, "new");
        let commit = cluster.spawn_until((a, b), (nth, is_proposal), txn.commit());
        cluster.world.cut(delay, |from, to| (from, to) == (a, b));
        cluster.service(a).lease.end();
        cluster.run_for(delay + 200 * MS);
        let rows = cluster.read(leader, &keys);
        assert_eq!(rows[0], rows[1], "half a commit");
        match cluster.outcome(&commit) {
            Err(Error::OutcomeUnknown) => {}
            outcome => assert_eq!(outcome.is_ok(), rows[0] == "new", "lost commit or aborted commit"),
        }
        cluster.await_cleanup();
    }
}

#[test]
fn a_late_batch_of_an_ended_epoch_changes_no_decision() {
    passes(seeds(12), |cluster| late_batch(cluster, 1));
    passes(seeds(12), |cluster| late_batch(cluster, 2));
    passes(seeds(12), |cluster| late_batch(cluster, 3));
}

/// The coordinator dies when only its own part is written, so no node is left with that latch.
pub(super) fn orphaned_part(cluster: &mut Cluster) {
    let ([leader, a, b], keys) = (cluster.spread(), [key(1, 0), key(2, 0)]);
    cluster.write(leader, &keys, "old");
    let txn = cluster.update(a, &keys, "new");
    cluster.spawn_until((a, b), (1, is_proposal), txn.commit());
    cluster.world.net.cut.insert((a, b));
    cluster.run_for(100 * MS);
    holds(cluster.world.end(a, Ending::Kill, TIMEOUT));
    for read in [leader, b].map(|node| cluster.spawn_read(node, &keys[0])) {
        assert_eq!(cluster.outcome(&read).unwrap(), "old", "half a commit");
    }
    cluster.await_cleanup();
}

#[test]
fn a_new_leader_hides_the_part_of_a_dead_coordinator() {
    passes(seeds(4), orphaned_part);
}

/// The second range ends just behind the key of the intent, which sorts among the next range's keys with its timestamp.
#[test]
fn the_recovery_of_an_epoch_finds_an_intent_at_the_end_of_its_range() {
    passes(seeds(12), |cluster| {
        let ([leader, a, _], keys) = (cluster.spread(), [key(0, 0), key(1, 0)]);
        let behind = Key::from([&keys[1][..], &[0]].concat());
        cluster.on(leader, split(&cluster.db(leader), &behind)).unwrap();
        cluster.await_gateways();
        cluster.move_leader(&keys[0], a);
        cluster.write(a, &keys, "new");
        holds(cluster.world.end(a, Ending::Kill, TIMEOUT));
        cluster.await_cleanup();
        assert_eq!(cluster.read(leader, &keys), ["new"; 2]);
    });
}

/// Two of three parts are written, and the range of one moves.
pub(super) fn undecided_parts(cluster: &mut Cluster) {
    let ([leader, a, b], keys) = (cluster.spread(), [key(0, 0), key(1, 0), key(2, 0)]);
    let txn = cluster.update(a, &keys, "new");
    let commit = cluster.spawn_until((a, b), (1, is_proposal), txn.commit());
    cluster.world.net.cut.insert((a, b));
    cluster.move_leader(&keys[1], leader);
    let reads = keys.each_ref().map(|key| cluster.spawn_read(leader, key));
    cluster.run_for(200 * MS);
    assert!(reads.iter().all(|read| read.try_recv().is_err()), "an undecided part is read");
    cluster.world.net.cut.clear();
    cluster.outcome(&commit).unwrap();
    assert_eq!(reads.map(|read| cluster.outcome(&read).unwrap()), ["new"; 3]);
    cluster.await_cleanup();
}

#[test]
fn a_coordinator_restores_its_latches_at_the_next_leader() {
    passes(seeds(4), undecided_parts);
}

#[test]
fn a_lock_passes_on_at_each_message_of_a_move_there_and_back() {
    passes(seeds(12), |cluster| {
        let ([leader, a, b], row) = (cluster.spread(), key(2, 0));
        for message in 0.. {
            cluster.await_gateways();
            let (holder, mut next) = (cluster.update(a, from_ref(&row), "new"), cluster.begin(leader));
            let waits = cluster.spawn(leader, async move {
                next.lock_row(&key(2, 0), LockMode::Update, WAIT).await.map(|_| next)
            });
            let (db, range) = (cluster.db(leader), cluster.range_of(&row));
            let moves = cluster.spawn(leader, async move {
                db.move_leader(range, leader).await?;
                db.move_leader(range, b).await
            });
            let moved = cluster.run_to_arrival(message, &moves);
            assert!(waits.try_recv().is_err(), "two holders at message {message}");
            drop(holder);
            let (next, is_last) = (cluster.outcome(&waits).unwrap(), moved.is_some());
            moved.unwrap_or_else(|| cluster.outcome(&moves)).unwrap();
            assert!(is_row_locked(cluster, a, &row), "two holders after message {message}");
            drop(next);
            cluster.await_cleanup();
            if is_last {
                return assert!(message >= 20, "only {message} messages");
            }
        }
    });
}

/// Two gateways lose their link at each message of a commit: by a reset, or in silence.
pub(super) fn lost_link(cluster: &mut Cluster, is_silent: bool) {
    for message in 0.. {
        let ([leader, a, b], keys) = (cluster.spread(), [key(1, message), key(2, message)]);
        let (txn, epochs) = (cluster.update(a, &keys, "new"), [a, b].map(|node| cluster.service(node).lease));
        let commit = cluster.spawn(a, txn.commit());
        let outcome = cluster.run_to_arrival(message.into(), &commit);
        match is_silent {
            true => cluster.world.net.cut.extend([(a, b), (b, a)]),
            false => cluster.world.reset_channels(a, b, 10 * MS),
        }
        let is_last = outcome.is_some();
        outcome.unwrap_or_else(|| cluster.outcome(&commit)).unwrap();
        assert_eq!(cluster.read(leader, &keys), ["new"; 2]);
        cluster.await_cleanup();
        assert!(epochs.iter().all(|epoch| !epoch.is_over()), "a lost link has ended an epoch");
        if is_last {
            return assert!(message >= 6, "only {message} messages");
        }
        cluster.heal();
    }
}

#[test]
fn a_commit_survives_the_loss_of_a_link_at_each_message() {
    for is_silent in [false, true] {
        passes(seeds(200), |cluster| lost_link(cluster, is_silent));
    }
}

/// All nodes commit the same keys at once, without row locks. Calls take equally long, so chance breaks no tie.
pub(super) fn contended_latches(cluster: &mut Cluster) {
    let (nodes, keys) = (cluster.spread(), [key(0, 0), key(1, 0), key(2, 0)]);
    (cluster.world.channels.latency, cluster.world.task_delays) = (MS..MS + 1, 0);
    let mut commits = vec![];
    for (node, row) in nodes.into_iter().cycle().zip(b'a'..b'j') {
        let mut txn = cluster.begin(node);
        keys.iter().for_each(|key| txn.put(key.clone(), vec![row].into()));
        commits.push((cluster.spawn(node, txn.commit()), row));
    }
    let (_, last) =
        commits.iter().map(|(commit, row)| (cluster.outcome(commit).unwrap().ts, *row)).max().unwrap();
    assert_eq!(cluster.read(nodes[1], &keys), vec![vec![last]; 3]);
    cluster.await_cleanup();
}

#[test]
fn coordinators_of_the_same_keys_all_commit() {
    passes(seeds(4), contended_latches);
}

#[test]
fn of_two_transactions_with_write_skew_exactly_one_commits() {
    passes(seeds(6), |cluster| {
        let [_, a, b] = cluster.spread();
        let options = TxnOptions { isolation: Isolation::Serializable, ..TxnOptions::default() };
        for n in 0..20 {
            let [first, second] = [(a, 1, 2), (b, 2, 1)].map(|(node, read, written)| {
                let mut txn = cluster.begin_with(node, options);
                cluster.on(node, txn.view().get(&key(read, n))).unwrap();
                txn.put(key(written, n), "new".into());
                txn
            });
            let first = cluster.spawn(a, first.commit());
            cluster.run_for(u64::from(n) * MS / 10);
            let outcomes = [first, cluster.spawn(b, second.commit())].map(|commit| cluster.outcome(&commit));
            assert!(
                matches!(
                    outcomes,
                    [Ok(_), Err(Error::ReadConflict { .. })] | [Err(Error::ReadConflict { .. }), Ok(_)]
                ),
                "{outcomes:?}"
            );
        }
    });
}

/// The end of a commit is held back on its way to a participant.
pub(super) fn late_unlatch(cluster: &mut Cluster) {
    let ([leader, a, b], row) = (cluster.spread(), key(2, 0));
    let session = LockSession::new(cluster.db(a), 1);
    let mut txn = session.begin(TxnOptions::default());
    txn.set_tag(1);
    txn.start_statement();
    cluster.on(a, txn.lock_row(&row, LockMode::Update, WAIT)).unwrap();
    txn.put(row.clone(), "new".into());
    let answer = cluster.spawn_until((a, b), (1, |kind| matches!(kind, Kind::Unlatch(_))), async move {
        txn.commit().await.unwrap();
        session.await_unlocks().await;
    });
    cluster.world.cut(500 * MS, |from, to| (from, to) == (a, b));
    let reads = [leader, a, b].map(|node| cluster.spawn_read(node, &row));
    cluster.outcome(&answer);
    assert!(!is_row_locked(cluster, b, &row), "a row is locked after its commit");
    assert_eq!(reads.map(|read| cluster.outcome(&read).unwrap()), ["new"; 3]);
}

#[test]
fn no_client_overtakes_the_end_of_its_commit() {
    passes(seeds(4), late_unlatch);
}

/// The oracle's answer to a gateway is held back, while another node commits and further commits queue at the gateway.
pub(super) fn late_timestamp(cluster: &mut Cluster) {
    let [leader, a, b] = cluster.spread();
    cluster.world.task_delays = 0;
    (0..3).for_each(|_| cluster.write(a, &[key(1, 0)], "old"));
    let is_request = |kind: &Kind| matches!(kind, Kind::Timestamp(_));
    let (first, other) = (cluster.update(a, &[key(1, 0)], "new"), cluster.update(b, &[key(2, 0)], "new"));
    cluster.spawn_until((a, leader), (1, is_request), first.commit());
    cluster.world.net.cut.insert((leader, a));
    cluster.run_for(5 * MS);
    let acknowledged = cluster.on(b, other.commit()).unwrap().ts;
    let sent = cluster.record(|cluster| {
        let later = [1, 2, 3, 4]
            .map(|n| cluster.update(a, &[key(1, n)], "new"))
            .map(|txn| cluster.spawn(a, txn.commit()));
        cluster.world.net.cut.clear();
        let timestamps = later.map(|commit| cluster.outcome(&commit).unwrap().ts);
        assert!(timestamps.iter().all(|ts| *ts > acknowledged), "a commit lies below an earlier one");
        assert_eq!(std::collections::BTreeSet::from(timestamps).len(), 4);
    });
    assert_eq!(sent.iter().filter_map(request).filter(is_request).count(), 1);
}

#[test]
fn commits_share_the_next_request_for_timestamps() {
    passes(seeds(4), late_timestamp);
}
