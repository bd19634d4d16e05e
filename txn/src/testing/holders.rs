//! A transaction that holds a row keeps it, whatever became of the lock: moved to a spill area, bulk-locked by a load, or of a
//! commit that failed.

use std::sync::Arc;

use futures::FutureExt;
use futures::executor::block_on;

use super::{TestNode, key};
use crate::{
    Error, Limits, Load, LockMode, Locked, Result, RunWrite, Transaction, TxnDb, TxnOptions, WaitPolicy,
};

const WAIT: WaitPolicy = WaitPolicy::Wait { timeout: None };

/// Everything that a transaction holds goes to its spill area with a spill.
fn limits() -> Limits {
    Limits { few_locks: 0, ..Limits::default() }
}

fn begin(db: &Arc<TxnDb>) -> Transaction {
    let mut txn = db.begin(TxnOptions::default());
    txn.start_statement();
    txn
}

fn write(db: &Arc<TxnDb>, keys: std::ops::Range<u32>) {
    let mut txn = begin(db);
    keys.for_each(|n| txn.put(key(n), "row".into()));
    block_on(txn.commit()).unwrap();
}

fn lock(txn: &mut Transaction, n: u32, mode: LockMode, wait: WaitPolicy) -> Result<Locked> {
    block_on(txn.lock_row(&key(n), mode, wait))
}

fn is_free(db: &Arc<TxnDb>, n: u32, mode: LockMode) -> bool {
    match lock(&mut begin(db), n, mode, WaitPolicy::NoWait) {
        Ok(_) => true,
        Err(Error::LockNotAvailable { .. }) => false,
        Err(error) => panic!("{error}"),
    }
}

fn spill(txn: &mut Transaction) {
    block_on(crate::large::spill::spill(txn)).unwrap();
}

#[test]
fn a_lock_keeps_its_strength_in_the_spill_area() {
    let (node, db) = TestNode::start(&limits());
    write(&db, 0..4);
    node.run_jobs();
    let mut txn = begin(&db);
    for (n, mode) in [(0, LockMode::KeyShare), (1, LockMode::NoKeyUpdate), (2, LockMode::NoKeyUpdate)] {
        lock(&mut txn, n, mode, WAIT).unwrap();
    }
    txn.put(key(2), "new".into());
    spill(&mut txn);
    assert_eq!(db.gauges().locked_keys, 0, "the spilled intents act as the locks");
    assert!(is_free(&db, 0, LockMode::NoKeyUpdate) && !is_free(&db, 0, LockMode::Update));
    for n in [1, 2] {
        assert!(is_free(&db, n, LockMode::KeyShare) && !is_free(&db, n, LockMode::Share), "{n}");
    }
    assert!(is_free(&db, 3, LockMode::Update));
    block_on(txn.commit()).unwrap();
    assert!((0..3).all(|n| is_free(&db, n, LockMode::Update)));
}

#[test]
fn a_rollback_to_a_savepoint_gives_back_what_came_after_it_and_no_more() {
    for limits in [limits(), Limits::default()] {
        roll_back_locks(&limits);
    }
}

fn roll_back_locks(limits: &Limits) {
    let (_node, db) = TestNode::start(limits);
    write(&db, 0..6);
    let mut txn = begin(&db);
    // Before the savepoint: locked only, written; behind it: written, locked only, both.
    lock(&mut txn, 0, LockMode::Update, WAIT).unwrap();
    lock(&mut txn, 1, LockMode::Update, WAIT).unwrap();
    txn.put(key(1), "kept".into());
    let savepoint = txn.savepoint();
    txn.put(key(0), "undone".into());
    txn.put(key(1), "undone".into());
    lock(&mut txn, 2, LockMode::Update, WAIT).unwrap();
    lock(&mut txn, 3, LockMode::Update, WAIT).unwrap();
    txn.put(key(3), "undone".into());
    spill(&mut txn);
    assert!((0..4).all(|n| !is_free(&db, n, LockMode::Share)));
    let mut other = begin(&db);
    let wanted = key(2);
    let mut waiting = Box::pin(other.lock_row(&wanted, LockMode::Update, WAIT));
    assert!((&mut waiting).now_or_never().is_none());
    txn.rollback_to(savepoint).unwrap();
    assert!((&mut waiting).now_or_never().is_some(), "who waits for it goes on before the transaction ends");
    assert!([0, 1].iter().all(|n| !is_free(&db, *n, LockMode::Share)));
    assert!(is_free(&db, 3, LockMode::Update));
    // What was released may change: the commit does not rely on it.
    write(&db, 3..4);
    block_on(txn.commit()).unwrap();
    assert_eq!(block_on(db.view(db.snapshot_ts()).get(&key(1))).unwrap().as_deref(), Some(&b"kept"[..]));
}

/// A loop that handles an error each time, in a transaction that has outgrown its buffer.
#[test]
fn handled_errors_leave_nothing_behind() {
    let (node, db) = TestNode::start(&limits());
    write(&db, 0..4);
    node.run_jobs();
    let mut txn = begin(&db);
    txn.put(key(0), "kept".into());
    spill(&mut txn);
    for _ in 0..1000 {
        let savepoint = txn.savepoint();
        txn.put(key(1), "undone".into());
        txn.rollback_to(savepoint).unwrap();
        txn.release(savepoint).unwrap();
    }
    assert_eq!(txn.large.get().unwrap().contents.read().rolled_back, []);
    let savepoint = txn.savepoint();
    txn.put(key(1), "undone".into());
    spill(&mut txn);
    txn.rollback_to(savepoint).unwrap();
    assert_eq!(txn.large.get().unwrap().contents.read().rolled_back.len(), 1);
    block_on(txn.commit()).unwrap();
    let rows = [0, 1].map(|n| block_on(db.view(db.snapshot_ts()).get(&key(n))).unwrap().unwrap());
    assert_eq!(rows.map(|row| row.to_vec()), [b"kept".to_vec(), b"row".to_vec()]);
}

#[test]
fn a_failed_commit_of_a_detached_transaction_changes_nothing() {
    for buffer_bytes in [1 << 20, 100] {
        let (node, db) = TestNode::start(&Limits { buffer_bytes, ..Limits::default() });
        write(&db, 0..3);
        node.run_jobs();
        let mut txn = db.begin(TxnOptions::default());
        txn.keeps_locks = true;
        txn.start_statement();
        lock(&mut txn, 0, LockMode::Update, WAIT).unwrap();
        txn.put(key(0), "prepared".into());
        block_on(txn.prepare()).unwrap();
        let serialized = txn.serialize();
        let mut other = begin(&db);
        let wanted = key(0);
        let mut waiting = Box::pin(other.lock_row(&wanted, LockMode::Update, WAIT));
        assert!((&mut waiting).now_or_never().is_none());
        for _ in 0..3 {
            txn.put(key(1), "beside".into());
            node.hold(true);
            let mut commit = Box::pin(txn.commit_detached(&serialized));
            let outcome = loop {
                match (&mut commit).now_or_never() {
                    Some(outcome) => break outcome,
                    None => assert!(node.reject_next(), "it waits for its proposal"),
                }
            };
            assert!(matches!(outcome, Err(Error::DiskFull)), "{outcome:?}");
            drop(commit);
            node.hold(false);
            node.run_jobs();
            assert_eq!(txn.serialize(), serialized);
            assert!((&mut waiting).now_or_never().is_none(), "the lock was never free");
        }
        block_on(txn.commit_detached(&serialized)).unwrap();
        drop(txn);
        let seen = (&mut waiting).now_or_never().unwrap().unwrap();
        assert_eq!(seen.newest.as_deref(), Some(&b"prepared"[..]));
    }
}

#[test]
fn a_large_transaction_is_resolved_although_each_step_meets_a_full_disk_first() {
    let (node, db) = TestNode::start(&Limits { buffer_bytes: 100, ..Limits::default() });
    let mut txn = begin(&db);
    for n in 0..50 {
        txn.put(key(n), "row".into());
        block_on(txn.spill_if_needed()).unwrap();
    }
    block_on(txn.commit()).unwrap();
    assert_eq!(db.gauges().large_txns, 1);
    node.hold(true);
    std::thread::scope(|scope| {
        let (jobs, mut is_full) = (scope.spawn(|| node.run_jobs()), true);
        while !jobs.is_finished() {
            is_full ^= if is_full { node.reject_next() } else { node.apply_next() };
        }
    });
    assert_eq!(db.gauges().large_txns, 0);
    assert!(block_on(db.view(db.snapshot_ts()).get(&key(49))).unwrap().is_some());
}

/// Gathers rows as a COPY does: runs are written one after the other, and the last one with the end.
async fn load(txn: &mut Transaction, runs: &[std::ops::Range<u32>]) -> Result<()> {
    let mut load = Load::new(&txn.db.clone(), 1);
    for (at, run) in runs.iter().enumerate() {
        for n in run.clone() {
            load.push(0, RunWrite { key: &key(n), row: b"loaded", unique: Some(9), mark: 0 });
        }
        let last = at + 1 == runs.len();
        load.sort().await?;
        load.bulk_lock(txn, last, None).await?;
        if !last {
            load.write(txn).await?;
        }
    }
    load.finish(txn).await
}

#[tokio::test]
async fn a_load_waits_for_who_holds_one_of_its_keys() {
    let both = [0..10, 10..20];
    for runs in [&both[..1], &both[..]] {
        let (_node, db) = TestNode::start(&Limits::default());
        let mut holder = begin(&db);
        holder.lock_row(&key(5), LockMode::Update, WAIT).await.unwrap();
        holder.insert(key(5), "held".into(), 9);
        let mut txn = begin(&db);
        let mut loading = Box::pin(load(&mut txn, runs));
        assert!((&mut loading).now_or_never().is_none());
        // A later transaction waits for the load, and the load does not wait for it.
        let mut late = begin(&db);
        let wanted = key(4);
        let mut waiting = Box::pin(late.lock_row(&wanted, LockMode::Update, WAIT));
        assert!((&mut waiting).now_or_never().is_none());
        holder.rollback();
        loading.await.unwrap();
        assert!((&mut waiting).now_or_never().is_none());
        txn.commit().await.unwrap();
        assert_eq!(waiting.await.unwrap().newest.as_deref(), Some(&b"loaded"[..]));
    }
}

#[tokio::test]
async fn of_two_loads_that_share_a_key_the_second_waits() {
    let (_node, db) = TestNode::start(&Limits::default());
    let (mut first, mut second) = (begin(&db), begin(&db));
    load(&mut first, &[0..10, 20..30, 30..31]).await.unwrap();
    let runs = [10..21, 40..41];
    let mut waiting = Box::pin(load(&mut second, &runs));
    for _ in 0..20 {
        assert!((&mut waiting).now_or_never().is_none());
        tokio::task::yield_now().await;
    }
    first.rollback();
    waiting.await.unwrap();
    second.commit().await.unwrap();
}

#[test]
fn rows_are_followed_through_any_key_changes_of_one_transaction() {
    use rand::{RngExt, SeedableRng};
    for seed in 0..200 {
        let mut random = rand::rngs::StdRng::seed_from_u64(seed);
        let buffer_bytes = if seed % 2 == 0 { 1 << 20 } else { 100 };
        let (node, db) = TestNode::start(&Limits { buffer_bytes, ..Limits::default() });
        write(&db, 0..4);
        node.run_jobs();
        let (since, mut txn) = (db.snapshot_ts(), begin(&db));
        // By key: the key that its row had at first, 9 for a new row.
        let mut rows = [Some(0), Some(1), Some(2), Some(3), None, None];
        for _ in 0..12 {
            let (from, to) = (random.random_range(0..6), random.random_range(0..6));
            if from == to && rows[from].is_none() {
                txn.insert(key(from as u32), "new".into(), 9);
                rows[from] = Some(9);
            } else if rows[from].is_some() && (from == to || rows[to].is_none()) {
                txn.delete(key(from as u32));
                let row = rows[from].take();
                if from != to {
                    txn.moved(key(from as u32), key(to as u32));
                    txn.insert(key(to as u32), "moved".into(), 9);
                    rows[to] = row;
                }
            }
            if random.random_bool(0.3) {
                block_on(txn.spill_if_needed()).unwrap();
                txn.start_statement();
            }
        }
        block_on(txn.commit()).unwrap();
        for first in 0..4 {
            let expected = rows.iter().position(|row| *row == Some(first)).map(|at| key(at as u32));
            assert_eq!(
                block_on(begin(&db).whereabouts(&key(first), since)).unwrap(),
                expected,
                "seed {seed}"
            );
        }
    }
}

#[test]
fn a_row_is_found_under_its_new_key() {
    for buffer_bytes in [1 << 20, 100] {
        let (node, db) = TestNode::start(&Limits { buffer_bytes, ..Limits::default() });
        write(&db, 0..5);
        node.run_jobs();
        let since = db.snapshot_ts();
        let at = |n| block_on(db.begin(TxnOptions::default()).whereabouts(&key(n), since)).unwrap();
        let rename = |steps: &[(u32, u32)]| {
            let mut txn = begin(&db);
            for (from, to) in steps {
                txn.delete(key(*from));
                txn.moved(key(*from), key(*to));
                txn.insert(key(*to), "moved".into(), 9);
            }
            block_on(txn.commit()).unwrap();
        };
        // Two rows change places, and one goes on.
        rename(&[(1, 10), (2, 1), (10, 2)]);
        assert_eq!([1, 2].map(at), [Some(key(2)), Some(key(1))]);
        rename(&[(2, 11)]);
        node.run_jobs();
        assert_eq!([0, 1, 2].map(at), [Some(key(0)), Some(key(11)), Some(key(1))]);
        // Deleted and recreated: another row.
        let mut txn = begin(&db);
        txn.delete(key(3));
        txn.insert(key(3), "another".into(), 9);
        txn.delete(key(4));
        block_on(txn.commit()).unwrap();
        write(&db, 4..5);
        assert_eq!([3, 4].map(at), [None, None]);
        assert_eq!(
            block_on(db.begin(TxnOptions::default()).whereabouts(&key(4), db.snapshot_ts())).unwrap(),
            Some(key(4))
        );
    }
}
