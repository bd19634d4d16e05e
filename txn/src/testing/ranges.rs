//! Commits whose keys lie in several ranges: whole or not at all, wherever the process ends, and whatever
//! splits meanwhile.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use futures::FutureExt;
use futures::executor::block_on;
use storage::Ts;
use storage::engine::Engine as _;
use storage::engine::mem::MemEngine;

use super::TestNode;
use crate::injected::Bug;
use crate::parallel_commit::steps::left_behind;
use crate::{Error, Key, Limits, Lookup, TxnDb, TxnOptions};

/// The first and the last one lie in one range, and each of the others in its own.
const KEYS: [&str; 4] = ["a", "b", "m", "t"];

fn start(engine: MemEngine, floor: Ts) -> (Arc<TestNode>, Arc<TxnDb>) {
    let (node, db) = TestNode::restart(engine, &Limits::default(), floor);
    node.split_span(b"b", b"t");
    node.split(b"m");
    (node, db)
}

fn key(text: &str) -> Key {
    Key::copy_from_slice(text.as_bytes())
}

fn write(db: &Arc<TxnDb>, row: &'static str) -> impl Future<Output = crate::Result<crate::Commit>> + use<> {
    let mut txn = db.begin(TxnOptions::default());
    KEYS.iter().for_each(|k| txn.put(key(k), row.into()));
    txn.commit()
}

fn rows(db: &Arc<TxnDb>) -> Vec<String> {
    let view = db.view(db.snapshot_ts());
    let row = |k: &&str| block_on(view.get(k.as_bytes())).unwrap();
    KEYS.iter()
        .map(|k| row(k).map_or_else(String::new, |r| String::from_utf8_lossy(&r).into_owned()))
        .collect()
}

/// Writes "new" over "old" while only `survive` proposals get through, then starts again. Returns the rows, whether the commit
/// was acknowledged, and whether everything got through.
fn crash_after(survive: u64, bug: Option<Bug>) -> (Vec<String>, bool, bool) {
    let engine = MemEngine::new();
    let (node, db) = start(engine.clone(), Ts(100));
    block_on(write(&db, "old")).unwrap();
    node.run_jobs();
    assert_eq!(node.intents(), 0, "resolved");
    node.participant.injected.inject(bug);
    node.lose_after(survive);
    let mut commit = Box::pin(write(&db, "new"));
    let acknowledged = (&mut commit).now_or_never().is_some_and(|outcome| outcome.is_ok());
    #[expect(clippy::disallowed_methods, reason = "a crash runs no destructor")]
    std::mem::forget(commit);
    node.run_jobs_until_lost();
    let finished = !node.is_lost();
    let participant = crate::Participant::new(&Limits::default());
    participant.injected.inject(bug);
    let (node, db) = TestNode::restart_with(engine, &Limits::default(), node.last_ts(), participant);
    let after = rows(&db);
    node.run_jobs();
    assert_eq!(rows(&db), after, "resolving changes nothing");
    assert_eq!(node.intents(), 0, "nothing stays behind");
    (after, acknowledged, finished)
}

/// Whether every crash leaves all or nothing, and no acknowledged commit is lost.
fn is_atomic(bug: Option<Bug>) -> bool {
    let (mut none, mut whole) = (0, 0);
    for survive in 0.. {
        let (after, acknowledged, finished) = crash_after(survive, bug);
        match (after == ["new"; 4], after == ["old"; 4]) {
            (true, _) => whole += 1,
            (_, true) if !acknowledged => none += 1,
            _ => return false,
        }
        if finished {
            break;
        }
    }
    assert!(none >= 3 && whole >= 3, "{none} {whole}");
    true
}

#[test]
fn a_crash_at_every_point_leaves_all_parts_or_none() {
    assert!(is_atomic(None));
    assert!(!is_atomic(Some(Bug::LocksGoFirst)), "a staged record without its locks");
    assert!(!is_atomic(Some(Bug::IntentsUncounted)), "a staged record whose parts are missing");
}

#[test]
fn parts_are_seen_together_and_readers_wait_for_the_last_one() {
    let (node, db) = start(MemEngine::new(), Ts(100));
    block_on(write(&db, "old")).unwrap();
    node.hold(true);
    let mut commit = Box::pin(write(&db, "new"));
    assert!((&mut commit).now_or_never().is_none());
    assert_eq!(node.held(), 3, "one part per range, all at once");
    let before = db.snapshot_ts();
    node.apply_next();
    let now = db.snapshot_ts();
    assert_eq!(db.read_cached(b"a", now, <[u8]>::to_vec), Lookup::Wait);
    assert_eq!(block_on(db.view(before).get(b"a")).unwrap(), Some("old".into()));
    assert!((&mut commit).now_or_never().is_none());
    node.hold(false);
    assert!((&mut commit).now_or_never().unwrap().is_ok());
    assert_eq!(rows(&db), ["new"; 4]);
    assert_eq!(db.metrics().range_spanning_commits, 2);
}

#[test]
fn keys_between_two_spans_of_a_range_go_to_their_own_logs() {
    let is_routed = |bug| {
        let (node, db) = start(MemEngine::new(), Ts(100));
        node.participant.injected.inject(bug);
        // The node panics at a key of another range.
        catch_unwind(AssertUnwindSafe(|| block_on(write(&db, "new")).unwrap())).is_ok()
    };
    assert!(is_routed(None));
    assert!(!is_routed(Some(Bug::MiddleKeysMisrouted)));
}

#[test]
fn a_rejected_part_takes_the_others_back() {
    let (node, db) = start(MemEngine::new(), Ts(100));
    block_on(write(&db, "old")).unwrap();
    node.run_jobs();
    node.hold(true);
    let mut commit = Box::pin(write(&db, "new"));
    assert!((&mut commit).now_or_never().is_none());
    node.apply_next();
    node.reject_next();
    node.hold(false);
    assert!(matches!((&mut commit).now_or_never(), Some(Err(Error::DiskFull))));
    node.run_jobs();
    assert_eq!((rows(&db), node.intents(), db.gauges().inflight_keys), (vec!["old".to_string(); 4], 0, 0));
}

#[test]
fn a_commit_is_resolved_whichever_step_meets_a_full_disk() {
    for full_at in 0..4 {
        let (node, db) = start(MemEngine::new(), Ts(100));
        block_on(write(&db, "new")).unwrap();
        node.hold(true);
        let mut step = 0;
        std::thread::scope(|scope| {
            let jobs = scope.spawn(|| node.run_jobs());
            while !jobs.is_finished() {
                step += usize::from(if step == full_at { node.reject_next() } else { node.apply_next() });
            }
        });
        assert!(step > full_at, "no step was rejected");
        assert_eq!((rows(&db), left_behind(&db)), (vec!["new".to_string(); 4], 0));
    }
}

#[test]
fn recovery_waits_for_a_full_disk() {
    let (node, db) = start(MemEngine::new(), Ts(100));
    node.hold(true);
    let mut commit = Box::pin(write(&db, "new"));
    assert!((&mut commit).now_or_never().is_none());
    assert!(node.apply_next() && node.reject_next());
    node.hold(false);
    assert!(matches!(commit.now_or_never(), Some(Err(Error::DiskFull))));
    assert_eq!(left_behind(&db), 1, "the commit's own rollback has not run");

    node.hold(true);
    let mut recovery = Box::pin(crate::parallel_commit::recover(&db));
    assert!((&mut recovery).now_or_never().is_none());
    assert!(node.reject_next());
    node.hold(false);
    block_on(recovery).unwrap();
    assert_eq!(left_behind(&db), 0);
}

/// Rolls back a commit of which one part has split since it was written, while only `survive` proposals get through, and starts
/// again. Returns the rows, and whether the rollback had ended.
fn crash_in_rollback(survive: u64, bug: Option<Bug>) -> (Vec<Option<bytes::Bytes>>, bool) {
    let (keys, engine) = (["a", "b", "c", "m"], MemEngine::new());
    let (node, db) = start(engine.clone(), Ts(100));
    node.participant.injected.inject(bug);
    let mut txn = db.begin(TxnOptions::default());
    keys.iter().for_each(|k| txn.put(key(k), "new".into()));
    node.hold(true);
    let mut commit = Box::pin(txn.commit());
    assert!((&mut commit).now_or_never().is_none());
    assert!(node.apply_next() && node.apply_next() && node.reject_next());
    node.split(b"c");
    node.hold(false);
    node.lose_after(survive);
    assert!(matches!(commit.now_or_never(), Some(Err(Error::DiskFull))));
    node.run_jobs_until_lost();
    let has_ended = !node.is_lost();
    let (node, db) = TestNode::restart(engine, &Limits::default(), node.last_ts());
    node.run_jobs();
    assert_eq!(node.intents(), 0, "nothing stays behind");
    let view = db.view(db.snapshot_ts());
    (keys.iter().map(|k| block_on(view.get(k.as_bytes())).unwrap()).collect(), has_ended)
}

#[test]
fn a_crash_in_the_rollback_of_a_part_that_has_split_leaves_no_row() {
    let leaves_rows = |bug| {
        for survive in 1.. {
            match crash_in_rollback(survive, bug) {
                (rows, _) if rows.iter().any(Option::is_some) => return true,
                (_, true) => break,
                _ => {}
            }
        }
        false
    };
    assert!(!leaves_rows(None));
    assert!(leaves_rows(Some(Bug::LocksGoBeforeVersions)), "versions that no lock names");
}

/// Rejects a part of a commit whose other part is durable already, and collects garbage.
fn rows_after_a_rejection(bug: Option<Bug>) -> Vec<String> {
    let (node, db) = start(MemEngine::new(), Ts(100));
    node.participant.injected.inject(bug);
    block_on(write(&db, "old")).unwrap();
    node.run_jobs();
    node.hold(true);
    let mut commit = Box::pin(write(&db, "new"));
    assert!((&mut commit).now_or_never().is_none());
    node.apply_next();
    node.engine.checkpoint().unwrap();
    node.reject_next();
    node.hold(false);
    assert!(matches!((&mut commit).now_or_never(), Some(Err(Error::DiskFull))));
    node.run_jobs();
    node.engine.set_gc_safe_point(node.last_ts());
    rows(&db)
}

#[test]
fn what_a_rejected_commit_covered_is_still_there() {
    assert_eq!(rows_after_a_rejection(None), ["old"; 4]);
    assert_ne!(
        rows_after_a_rejection(Some(Bug::TakenBackVanishes)),
        ["old"; 4],
        "the engine has dropped them"
    );
}

#[test]
fn a_range_that_splits_before_the_commit_arrives_is_looked_up_again() {
    let (node, db) = start(MemEngine::new(), Ts(100));
    // One range when the commit is made, two when it is proposed: the node rejects what was looked up.
    let mut txn = db.begin(TxnOptions::default());
    ["a", "ab"].iter().for_each(|k| txn.put(key(k), "1".into()));
    node.split_at_next_proposal(b"ab");
    block_on(txn.commit()).unwrap();
    assert_eq!(db.metrics().range_spanning_commits, 1);
    node.split_at_next_proposal(b"aa");
    block_on(write(&db, "2")).unwrap();
    node.run_jobs();
    assert_eq!((rows(&db), node.intents()), (vec!["2".to_string(); 4], 0));
}
