//! Closed timestamps on the leader, and a replica that hears only what the test tells it, over the same engine or one of its own.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use futures::FutureExt;
use futures::executor::block_on;
use storage::Ts;
use storage::engine::mem::MemEngine;
use storage::engine::{Engine as _, Space, WriteBatch};
use storage::mvcc::{TxnTag, Version, push_suffix, push_version};

use super::{TestNode, key, table};
use crate::participant::RANGE;
use crate::{ClosedTimestamp, Error, Limits, Replica, Stamp, Transaction, TxnDb, TxnOptions};

fn writing(db: &Arc<TxnDb>, keys: impl IntoIterator<Item = u32>, row: &'static str) -> Transaction {
    let mut txn = db.begin(TxnOptions::default());
    for n in keys {
        txn.put(key(n), row.into());
        block_on(txn.spill_if_needed()).unwrap();
    }
    txn
}

fn write(db: &Arc<TxnDb>, n: u32, row: &'static str) -> Ts {
    block_on(writing(db, [n], row).commit()).unwrap().ts.unwrap()
}

fn close_timestamp(db: &TxnDb, ts: Ts) -> ClosedTimestamp {
    block_on(db.close_timestamp(ts)).unwrap().unwrap()
}

fn replica(node: &TestNode) -> Arc<Replica> {
    Replica::new(Arc::new(node.engine.clone().into()), Limits::default())
}

fn stamp(replica: &Replica, closed_ts: &ClosedTimestamp) -> Option<Stamp> {
    replica.admit(closed_ts).unwrap();
    block_on(replica.db().view(closed_ts.ts).stamp(&table()))
}

fn row(replica: &Replica, n: u32, ts: Ts) -> String {
    String::from_utf8(block_on(replica.db().view(ts).get(&key(n))).unwrap().unwrap().to_vec()).unwrap()
}

#[test]
fn a_closed_ts_waits_for_what_commits_below_it_and_keeps_later_commits_above() {
    let (node, db) = TestNode::start(&Limits::default());
    node.hold(true);
    let [mut early, mut late] = [1, 2].map(|n| writing(&db, [n], "a").commit().boxed());
    assert!((&mut early).now_or_never().is_none() && (&mut late).now_or_never().is_none());
    assert!(node.apply_nth(1));
    let ts = db.snapshot_ts();
    let mut closing = db.close_timestamp(ts).boxed();
    assert!((&mut closing).now_or_never().is_none(), "the earlier commit is not applied");
    node.hold(false);
    assert_eq!(block_on(closing).unwrap().unwrap().applied_indexes, node.engine.ranges().unwrap());

    let taken_before = Ts(node.last_ts().0 + 1);
    node.last_ts.store(taken_before.0, SeqCst);
    let ts = write(&db, 3, "a");
    close_timestamp(&db, ts);
    node.deliver_late(taken_before);
    assert!(taken_before < ts && write(&db, 4, "a") > ts);
}

#[test]
fn no_closed_ts_lies_above_a_large_transaction_that_is_being_moved_and_a_replica_leaves_it_alone() {
    let (node, db) = TestNode::start(&Limits { buffer_bytes: 4 << 10, ..Limits::default() });
    let before = write(&db, 0, "small");
    let large = writing(&db, 0..500, "large");
    let (spilled, replica) = (node.intents(), replica(&node));
    replica.tidy().unwrap();
    assert!(spilled > 0 && node.intents() == spilled);
    let ts = block_on(large.commit()).unwrap().ts.unwrap();
    assert_eq!(block_on(db.close_timestamp(ts)).unwrap(), None);
    close_timestamp(&db, before);
    node.run_jobs();
    replica.admit(&close_timestamp(&db, ts)).unwrap();
    assert_eq!([row(&replica, 0, before), row(&replica, 0, ts)], ["small", "large"]);
    let states = node.engine.ranges().unwrap();
    assert!(block_on(writing(replica.db(), [0], "own").commit()).is_err());
    assert_eq!(node.engine.ranges().unwrap(), states);
}

#[test]
fn snapshots_that_differ_by_a_version_from_before_the_replica_have_different_stamps() {
    let (node, db) = TestNode::start(&Limits::default());
    let first = close_timestamp(&db, write(&db, 1, "a"));
    let second = close_timestamp(&db, write(&db, 2, "a"));
    let beyond = close_timestamp(&db, write(&db, 3, "a"));
    let last = close_timestamp(&db, write(&db, 4, "a"));
    let replica = replica(&node);
    let stamps = [&first, &second, &beyond, &last].map(|closed_ts| stamp(&replica, closed_ts).unwrap());
    assert!(stamps.windows(2).all(|pair| pair[0] != pair[1]));
    assert_eq!(stamp(&replica, &first), None);
    assert_eq!(stamp(&replica, &last), Some(stamps[3]), "an idle table keeps its stamp");

    // Commits elsewhere have taken the snapshots above all that was there.
    let later = |by| ClosedTimestamp { ts: Ts(last.horizon.0 + by), ..last.clone() };
    let settled = stamp(&replica, &later(1));
    assert!(settled.is_some() && stamp(&replica, &later(2)) == settled);
    replica.replaced();
    let after = [2, 3].map(|by| stamp(&replica, &later(by)));
    assert!(!after.contains(&settled));
}

#[test]
fn a_version_that_comes_late_with_an_old_timestamp_ends_what_was_remembered() {
    let (node, db) = TestNode::start(&Limits::default());
    let (before, replica) = (write(&db, 1, "old"), replica(&node));
    let closed_ts = ClosedTimestamp { ts: Ts(before.0 + 10), ..close_timestamp(&db, before) };
    let first = stamp(&replica, &closed_ts);
    assert_eq!(row(&replica, 1, closed_ts.ts), "old");
    let (mut batch, mut key, mut value) = (WriteBatch::new(), key(1).to_vec(), vec![]);
    push_suffix(&mut key, Ts(before.0 + 5));
    push_version(&mut value, Version { tag: TxnTag(0), row: Some(b"moved") });
    batch.put(Space::Data, &key, &value);
    node.apply(RANGE, &batch);
    replica.applied(RANGE, &batch);
    assert_eq!(row(&replica, 1, closed_ts.ts), "moved");
    assert_ne!(stamp(&replica, &closed_ts), first);
}

#[test]
fn a_replica_takes_up_the_safe_point() {
    let (node, db) = TestNode::start(&Limits { gc_ttl: Duration::ZERO, ..Limits::default() });
    let (old, replica) = (close_timestamp(&db, write(&db, 1, "a")), replica(&node));
    let new = close_timestamp(&db, write(&db, 1, "b"));
    assert_eq!(block_on(db.advance_gc(Duration::ZERO)).unwrap(), new.ts);
    replica.tidy().unwrap();
    assert!(matches!(replica.admit(&old), Err(Error::SnapshotTooOld)));
    replica.admit(&new).unwrap();
}

#[tokio::test]
async fn a_deleted_row_stays_deleted_where_more_of_its_versions_were_left_than_on_the_leader() {
    let (node, db) = TestNode::start(&Limits { gc_ttl: Duration::ZERO, gc_bytes: 1, ..Limits::default() });
    *node.log.lock() = Some(vec![]);
    write(&db, 1, "old");
    write(&db, 1, "new");
    let mut delete = db.begin(TxnOptions::default());
    delete.delete(key(1));
    let ts = delete.commit().await.unwrap().ts.unwrap();
    db.advance_gc(Duration::ZERO).await.unwrap();
    node.engine.checkpoint().unwrap();
    node.engine.compact(&table()).unwrap();
    assert_eq!(node.engine.collected().versions, 2);
    db.collect_garbage().await.unwrap();
    let follower = MemEngine::new();
    for (range, batch, state) in node.log.lock().take().unwrap() {
        follower.apply(&[(range, &batch, state)]).unwrap();
    }
    assert_eq!(follower.approx_bytes(&table()).unwrap(), 0);
    let replica = Replica::new(Arc::new(follower.into()), Limits::default());
    assert_eq!(replica.db().view(ts).get(&key(1)).await.unwrap(), None);
}
