//! The meta leader dies, and the transactions of the other nodes go on. They also outlast `sick_nodes`.

mod sick_nodes;

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{EndEpoch, Request};
use cluster::{NodeId, rpc};
use simulator::host::Ending;
use simulator::world::{MS, SECOND};

use super::cluster::{Cluster, TIMEOUT, holds};
use super::injected_bugs::caught;
use super::leases::{lease_table, select};
use super::locks::is_row_locked;
use super::role::Service;
use super::workload::Mix;
use super::{ADVISORY, TABLE, WAIT, key, passes, passes_on, placed, seeds, storms};
use crate::injected::Bug;
use crate::large::spill::spill;
use crate::{Error, Isolation, LockScope, LockSession, TableMode, TxnOptions, WaitPolicy};

impl Cluster {
    /// Kills the meta leader, which restarts after a second. Returns when another node has the lease.
    fn kill_meta_leader(&mut self) {
        let dead = self.meta_leader();
        holds(self.world.end(dead, Ending::Kill, SECOND));
        holds(self.world.wait(TIMEOUT, |world| world.leader().is_none().then(|| "nobody serves".to_owned())));
    }

    fn fail_over(&mut self) {
        self.kill_meta_leader();
        self.await_gateways();
    }

    fn lock_advisory(&mut self, node: NodeId, wait: WaitPolicy) -> Option<LockSession> {
        let session = LockSession::new(self.db(node), node.0);
        let is_granted =
            self.on(node, session.lock(ADVISORY, TableMode::Exclusive, LockScope::Session, wait));
        is_granted.expect("a lock without faults").then_some(session)
    }
}

fn workload_under_kills(cluster: &mut Cluster, mix: Mix, isolation: Isolation) {
    cluster.kills_meta_leaders = true;
    let workload = storms::start(cluster, mix, isolation, false);
    for _ in 0..4 {
        let lull = cluster.world.random(SECOND..2 * SECOND);
        cluster.run_for(lull);
        cluster.fail_over();
    }
    assert!(storms::finish(cluster, &workload).get("commits of gateways") > 100);
}

#[test]
fn kills_of_the_meta_leader_fail_no_statement_of_another_node() {
    passes(seeds(2), |cluster| workload_under_kills(cluster, Mix::Bank, Isolation::ReadCommitted));
    passes(seeds(6), |cluster| {
        workload_under_kills(cluster.with_rare_paths(), Mix::Bank, Isolation::ReadCommitted)
    });
    passes(seeds(6), |cluster| workload_under_kills(cluster, Mix::Counters, Isolation::Serializable));
}

#[test]
fn nor_do_they_with_placed_ranges() {
    passes_on(placed::NODES, seeds(4), |cluster| {
        workload_under_kills(cluster, Mix::Bank, Isolation::ReadCommitted)
    });
}

#[test]
fn a_handover_waits_out_no_grant_and_ends_no_epoch() {
    passes(seeds(4), |cluster| {
        let [leader, a, b] = cluster.spread();
        let (Service { node, db, lease, .. }, txn) =
            (cluster.service(leader), cluster.update(a, &[key(2, 0)], "new"));
        cluster.on(leader, db.recall_all()).unwrap();
        let (epochs, began) = ([a, b].map(|node| cluster.service(node).lease), cluster.world.now);
        let hand_over = async {
            assert!(epochs.iter().all(|epoch| !epoch.is_valid()), "a gateway may still answer its clients");
            node.hand_over();
            lease.ended().await;
        };
        cluster.on(leader, db.without_grants(hand_over));
        cluster.on(a, txn.commit()).unwrap();
        assert!(cluster.meta_leader() != leader && cluster.world.now - began < 200 * MS);
    });
}

/// The successor closes its channel first. If the other nodes heard of that as its end, they would close its sessions.
#[test]
fn an_epoch_that_resumes_is_never_listed_as_ended() {
    passes(seeds(8), |cluster| {
        let [leader, ..] = cluster.spread();
        let Service { node, db, .. } = cluster.service(leader);
        cluster.on(leader, db.recall_all()).unwrap();
        let hand_over = async {
            node.hand_over();
            while let Some(epochs) = db.live_epochs() {
                assert_eq!(epochs.len(), 2);
                epochs[0].1.close();
                db.backend.pause(Duration::from_micros(20)).await;
            }
        };
        cluster.on(leader, db.without_grants(hand_over));
    });
}

#[test]
fn a_commit_that_no_leader_takes_fails_and_no_fence_outlives_its_term() {
    passes(seeds(1), |cluster| {
        let ([leader, a, b], row) = (cluster.spread(), [key(0, 0)]);
        for (epoch, channel) in cluster.db(leader).gateways() {
            channel.notify(rpc::Service::Txn, &Request { kind: Some(Kind::EndEpoch(EndEpoch { epoch })) });
        }
        cluster.move_leader(&row[0], a);
        let txn = cluster.update(a, &row, "refused");
        let refused = cluster.try_for(a, 100 * SECOND, pin!(txn.commit()));
        assert!(matches!(refused, Some(Err(Error::NotLeader))), "{refused:?}");

        cluster.fail_over();
        let gateway = if cluster.meta_leader() == a { b } else { a };
        cluster.move_leader(&row[0], gateway);
        cluster.write(gateway, &row, "new");
    });
}

/// The meta leader dies after each message of a gateway's commit, or some time later. `leaders` index `Cluster::spread`.
fn commit_in_flight(cluster: &mut Cluster, leaders: &[usize], isolation: Isolation) {
    for step in 0..16 {
        let nodes = cluster.spread();
        let (session, keys) =
            (nodes[1], Vec::from_iter((0..leaders.len() as u32).map(|range| key(range, step))));
        keys.iter().zip(leaders).for_each(|(key, leader)| cluster.move_leader(key, nodes[*leader]));
        cluster.write(session, &keys, "old");
        let mut txn = cluster.begin_with(session, TxnOptions { isolation, ..TxnOptions::default() });
        cluster.on(session, txn.lock(&keys, crate::LockMode::Update, WAIT)).expect("the rows are free");
        keys.iter().for_each(|key| txn.put(key.clone(), "new".into()));
        let commit = cluster.spawn(session, txn.commit());
        if cluster.run_to_arrival(u64::from(step / 2), &commit).is_some() {
            continue;
        }
        let later = cluster.world.random(0..3 * MS) * u64::from(step % 2);
        cluster.run_for(later);
        cluster.fail_over();
        let ts = cluster.outcome(&commit).expect("a commit has failed").ts.expect("it has written");
        let db = cluster.db(cluster.meta_leader());
        for (ts, row) in [(ts.prev(), "old"), (ts, "new")] {
            let rows = cluster
                .on(cluster.meta_leader(), db.view(ts).get_many(&keys))
                .expect("a read without faults");
            assert_eq!(rows, vec![Some(Bytes::from(row)); keys.len()], "half a commit, or two");
        }
    }
    cluster.await_cleanup();
}

#[test]
fn a_commit_in_flight_happens_once() {
    for leaders in [&[0][..], &[0, 0], &[1], &[0, 1], &[0, 1, 2]] {
        passes(seeds(12), |cluster| commit_in_flight(cluster, leaders, Isolation::ReadCommitted));
        passes(seeds(12), |cluster| commit_in_flight(cluster, leaders, Isolation::RepeatableRead));
    }
}

/// The answer to a commit is lost with the meta leader. Its key is validated under no other.
fn lost_answer(cluster: &mut Cluster) {
    let ([leader, session, _], row) = (cluster.spread(), key(0, 0));
    let mut txn = cluster.begin(session);
    txn.put_own(row.clone(), "new".into());
    let commit = cluster.spawn(session, txn.commit());
    cluster.world.cut(SECOND, |from, to| (from, to) == (leader, session));
    cluster.run_for(50 * MS);
    cluster.fail_over();
    let ts = cluster.outcome(&commit).expect("a commit has failed").ts.expect("it has written");
    let (leader, db) = (cluster.meta_leader(), cluster.db(cluster.meta_leader()));
    assert_eq!(cluster.on(leader, db.view(ts.prev()).get(&row)).unwrap(), None, "it has committed twice");
}

#[test]
fn a_commit_whose_answer_is_lost_is_not_repeated() {
    passes(seeds(4), lost_answer);
    caught(Bug::CommitsInDoubtRepeated, &["committed twice"], lost_answer);
}

/// Each gateway holds locks through two failovers. The second comes `after` the first, so also while the epochs resume.
fn held_locks(cluster: &mut Cluster, after: Option<u64>) {
    let ([_, a, b], rows) = (cluster.spread(), [key(0, 0), key(1, 0), key(2, 0)]);
    let (advisory, mut writer) = (cluster.lock_advisory(a, WAIT), cluster.update(b, &rows, "new"));
    cluster.on(b, writer.lock_table(TABLE, TableMode::Share, WAIT)).expect("the table is free");
    let epochs = [a, b].map(|node| cluster.service(node).lease);
    cluster.kill_meta_leader();
    let mut dead = None;
    if let Some(after) = after {
        cluster.run_for(after);
        dead = Some(cluster.meta_leader());
        cluster.kill_meta_leader();
    }
    cluster.await_gateways();
    // With three nodes the second failover needs the node that has restarted, which the next meta leader may be.
    let survives = [a, b].map(|node| dead != Some(node));
    for (epoch, _) in epochs.iter().zip(survives).filter(|(_, survives)| *survives) {
        assert!(!epoch.is_over(), "a session has ended");
    }
    for node in cluster.world.nodes() {
        let other = cluster.lock_advisory(node, WaitPolicy::Skip);
        assert_eq!(other.is_none(), survives[0], "two holders of the advisory lock, or none");
        drop(other);
        assert_eq!(is_row_locked(cluster, node, &rows[2]), survives[1], "two holders of a row, or none");
        let mut txn = cluster.begin(node);
        let locked = cluster.on(node, txn.lock_table(TABLE, TableMode::RowExclusive, WaitPolicy::NoWait));
        assert_eq!(locked.is_err(), survives[1], "two holders of the table, or none");
        drop(txn);
        cluster.run_for(20 * MS);
    }
    if survives[1] {
        cluster.on(b, writer.commit()).expect("a commit has failed");
        assert_eq!(cluster.read(a, &rows), ["new"; 3]);
    }
    drop(advisory);
    cluster.await_cleanup();
}

#[test]
fn locks_outlive_the_meta_leader() {
    passes(seeds(4), |cluster| held_locks(cluster, None));
    for after in [0, 5 * MS, 15 * MS, 25 * MS, 40 * MS, 300 * MS] {
        passes(seeds(6), |cluster| held_locks(cluster, Some(after)));
    }
    caught(Bug::LocksEndWithTheirTerm, &["two holders"], |cluster| held_locks(cluster, None));
    caught(Bug::EpochsNotAwaited, &["a session has ended"], |cluster| held_locks(cluster, None));
}

/// A gateway does not hear that its lock has gone to another one, and then the meta leader dies.
fn missed_end(cluster: &mut Cluster) {
    let [leader, a, b] = cluster.spread();
    let (_first, epoch) = (cluster.lock_advisory(a, WAIT), cluster.service(a).lease);
    cluster.world.cut(5 * SECOND, |from, to| [(leader, a), (a, leader)].contains(&(from, to)));
    let _second = cluster.lock_advisory(b, WAIT);
    cluster.fail_over();
    assert!(epoch.is_over(), "two holders of the advisory lock");
}

#[test]
fn an_epoch_that_has_lost_its_locks_does_not_resume() {
    passes(seeds(4), missed_end);
    caught(Bug::EndOfEpochUnstored, &["two holders"], missed_end);
}

fn leased_read(cluster: &mut Cluster) {
    let ([_, a, b], row) = (lease_table(cluster), key(0, 0));
    // Either may be elected.
    assert_eq!(select(cluster, b, &row), "old");
    cluster.fail_over();
    let (leader, reader) = (cluster.meta_leader(), if cluster.meta_leader() == a { b } else { a });
    cluster.world.muffle(SECOND, |_, to| to == reader);
    cluster.write(leader, std::slice::from_ref(&row), "new");
    assert_eq!(select(cluster, reader, &row), "new", "stale read");
}

#[test]
fn a_read_lease_ends_with_its_term() {
    passes(seeds(4), leased_read);
    caught(Bug::ReadLeasesOutliveTheirTerm, &["stale read"], leased_read);
}

/// Both survivors have spilled, so also the one that is elected. Both go on spilling, and one rolls back during the failover.
fn open_spill_areas(cluster: &mut Cluster) {
    let [leader, a, b] = cluster.spread();
    let rows = |n: u32| [key(0, n), key(1, n), key(2, n)];
    let open = [(a, 0), (b, 2)].map(|(node, n)| (node, n, cluster.update_large(node, &rows(n), "new")));
    let (lost, rolled_back) =
        (cluster.update_large(leader, &rows(4), "new"), cluster.update_large(a, &rows(5), "new"));
    holds(cluster.world.end(leader, Ending::Kill, SECOND));
    cluster.run_for(100 * MS);
    drop((lost, rolled_back));
    cluster.run_for(2 * SECOND);
    cluster.await_gateways();
    for (node, n, mut txn) in open {
        assert!(is_row_locked(cluster, leader, &key(2, n)), "a spill area is lost with its locks");
        rows(n + 1).into_iter().for_each(|key| txn.put(key, "new".into()));
        cluster.on(node, spill(&mut txn)).expect("a spill has failed");
        cluster.on(node, txn.commit()).expect("a commit has failed");
        assert_eq!(
            cluster.read(leader, &[rows(n), rows(n + 1)].concat()),
            ["new"; 6],
            "a spill area is lost"
        );
    }
    assert_eq!(cluster.read(leader, &[rows(4), rows(5)].concat()), [""; 6]);
    cluster.await_cleanup();
}

#[test]
fn a_large_transaction_outlives_the_meta_leader() {
    passes(seeds(4), open_spill_areas);
    caught(Bug::OpenSpillAreasRemoved, &["a spill area is lost"], open_spill_areas);
}

#[test]
fn a_large_commit_in_flight_has_a_known_outcome() {
    passes(seeds(12), |cluster| {
        for step in 0..40 {
            let ([_, session, _], keys) = (cluster.spread(), [key(0, step), key(1, step), key(2, step)]);
            let txn = cluster.update_large(session, &keys, "new");
            let commit = cluster.spawn(session, txn.commit());
            if cluster.run_to_arrival(u64::from(step), &commit).is_some() {
                continue;
            }
            cluster.fail_over();
            let row = match cluster.outcome(&commit) {
                Ok(_) => "new",
                Err(Error::LeadershipLost) => "",
                Err(error) => panic!("the outcome is not known: {error}"),
            };
            for node in cluster.world.nodes() {
                assert_eq!(cluster.read(node, &keys), [row; 3]);
            }
            cluster.await_cleanup();
        }
    });
}

#[test]
fn a_snapshot_holds_the_safe_point_through_a_failover() {
    passes(seeds(4), |cluster| {
        let ([_, reader, _], rows) = (cluster.spread(), [key(0, 0)]);
        cluster.write(reader, &rows, "old");
        let txn = cluster
            .begin_with(reader, TxnOptions { isolation: Isolation::RepeatableRead, ..TxnOptions::default() });
        cluster.write(reader, &rows, "new");
        cluster.fail_over();
        let (leader, db) = (cluster.meta_leader(), cluster.db(cluster.meta_leader()));
        for now in [std::time::Duration::ZERO, db.gc_ttl()] {
            assert!(cluster.on(leader, db.advance_gc(now)).unwrap() <= txn.statement_ts());
        }
        assert_eq!(cluster.on(reader, txn.view().get(&rows[0])).unwrap().unwrap(), "old");
    });
}

#[test]
fn an_epoch_ends_when_no_meta_leader_comes() {
    passes(seeds(12), |cluster| {
        let [leader, gateway, other] = cluster.spread();
        let db = cluster.db(gateway);
        [leader, other]
            .into_iter()
            .for_each(|node| holds(cluster.world.end(node, Ending::Kill, 2 * TIMEOUT)));
        let mut refreshed = pin!(db.refresh());
        assert!(cluster.try_for(gateway, 5 * SECOND, refreshed.as_mut()).is_none());
        assert!(matches!(cluster.on(gateway, refreshed), Err(Error::LeadershipLost)));
    });
}
