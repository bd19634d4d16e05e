//! An index is built beside random writers while leadership changes. In the end it has an entry for each row and no other.
//!
//! Builder and writers take the steps that SQL takes. A writer locks the table and then looks whether there is an index; the
//! builder announces the index, waits for those who hold the table, and adds entries of rows that stay unchanged. A change of
//! leadership ends all open transactions but the prepared ones, which the next leader restores before the builder goes on.

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::executor::block_on;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use storage::Ts;
use storage::engine::mem::MemEngine;

use super::{TestNode, key, pause};
use crate::injected::Bug;
use crate::{
    Direction, Error, Key, KvBlock, Limits, LockMode, LockObject, LockSession, Participant, Result, Span,
    TableMode, Transaction, TxnDb, TxnOptions, WaitPolicy,
};

const SEEDS: u64 = 300;
const ROWS: u32 = 6;
const WRITERS: usize = 3;
const TXNS: usize = 3;
const TERMS: usize = 3;
/// Steps of a term at most, but for the last one.
const STEPS: u32 = 60;

const TABLE: LockObject = LockObject::Table { database: 1, table: 7 };
const WAIT: WaitPolicy = WaitPolicy::Wait { timeout: None };
/// Once it is there the index takes writes. Its row is the number of rows that the builder has done.
const JOB: &[u8] = b"job";

/// Each with its serialized state, which SQL keeps in the store.
type Prepared = Arc<Mutex<Vec<(Transaction, Vec<u8>)>>>;

#[test]
fn an_index_has_the_rows_of_all_writers() {
    for seed in 0..SEEDS {
        run(seed, None).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }
}

#[test]
fn writers_that_the_builder_does_not_wait_for_are_caught() {
    for bug in [Bug::WritersNotAwaited, Bug::RestoredWithoutTables] {
        let found = (0..SEEDS).find_map(|seed| Some((seed, run(seed, Some(bug)).err()?)));
        let (seed, violation) = found.unwrap_or_else(|| panic!("no seed shows {bug:?}"));
        eprintln!("{bug:?}: seed {seed}: {violation}");
    }
}

fn run(seed: u64, bug: Option<Bug>) -> Result<(), String> {
    let (mut rng, limits) = (StdRng::seed_from_u64(seed), Limits::default());
    let start_leader = |engine, floor| {
        let participant = Participant::new(&limits);
        participant.injected.inject(bug);
        TestNode::restart_with(engine, &limits, floor, participant)
    };
    let (mut node, mut db) = start_leader(MemEngine::new(), Ts(100));
    let prepared = Prepared::default();
    for _ in 1..TERMS {
        let steps = rng.random_range(0..STEPS);
        term(&db, &prepared, &mut rng, steps);
        (node, db) = start_leader(node.engine.clone(), node.last_ts());
        for (txn, serialized) in prepared.lock().iter_mut() {
            *txn = db.restore(serialized).expect("the serialized state is valid");
        }
    }
    assert!(term(&db, &prepared, &mut rng, 100_000), "seed {seed}: nobody gets on");
    compare(&db)
}

/// Returns whether all have ended within so many steps.
fn term(db: &Arc<TxnDb>, prepared: &Prepared, rng: &mut StdRng, steps: u32) -> bool {
    let mut tasks: Vec<BoxFuture<'static, Result<()>>> = (0..WRITERS)
        .map(|_| writer(db.clone(), StdRng::seed_from_u64(rng.random()), prepared.clone()).boxed())
        .collect();
    tasks.push(builder(db.clone()).boxed());
    for _ in 0..steps {
        if tasks.is_empty() || rng.random_bool(0.03) {
            let oldest = Some(prepared.lock()).filter(|all| !all.is_empty()).map(|mut all| all.remove(0));
            match oldest {
                Some((mut txn, serialized)) => {
                    block_on(txn.commit_detached(&serialized)).expect("it has its locks");
                }
                None if tasks.is_empty() => return true,
                None => {}
            }
            continue;
        }
        let at = rng.random_range(0..tasks.len());
        if let Some(ended) = (&mut tasks[at]).now_or_never() {
            ended.expect("one row each: no deadlock and no conflict");
            drop(tasks.remove(at));
        }
    }
    false
}

fn entry(n: u32, row: &[u8]) -> Key {
    Key::from([b"i", row, &n.to_be_bytes()].concat())
}

async fn writer(db: Arc<TxnDb>, mut rng: StdRng, prepared: Prepared) -> Result<()> {
    for _ in 0..TXNS {
        let (n, row) = (rng.random_range(0..ROWS), format!("{:08x}", rng.random::<u32>()));
        let mut txn = db.begin(TxnOptions::default());
        txn.lock_table(TABLE, TableMode::RowExclusive, WAIT).await?;
        txn.start_statement();
        let knows_index = txn.view().get(JOB).await?.is_some();
        let old = txn.lock_row(&key(n), LockMode::Update, WAIT).await?.newest;
        if knows_index {
            old.into_iter().for_each(|old| txn.delete_own(entry(n, &old)));
            txn.put_own(entry(n, row.as_bytes()), Bytes::new());
        }
        txn.put(key(n), row.into());
        pause().await;
        if rng.random_bool(0.3) {
            txn.prepare().await?;
            let serialized = txn.serialize();
            prepared.lock().push((txn, serialized));
        } else {
            txn.commit().await?;
        }
        pause().await;
    }
    Ok(())
}

async fn builder(db: Arc<TxnDb>) -> Result<()> {
    let locks = LockSession::new(db.clone(), 0);
    let note = |txn: &mut Transaction, done: u32| {
        txn.put(Key::copy_from_slice(JOB), done.to_be_bytes().to_vec().into())
    };
    let mut done = match db.view(db.snapshot_ts()).get(JOB).await? {
        Some(done) => u32::from_be_bytes(done[..].try_into().expect("four bytes")),
        None => {
            let mut txn = locks.begin(TxnOptions::default());
            note(&mut txn, 0);
            txn.commit().await?;
            0
        }
    };
    locks.await_holders(TABLE, TableMode::Share, None, |_| ()).await?;
    while done < ROWS {
        let mut txn = locks.begin(TxnOptions::default());
        let seen = txn.start_statement();
        if let Some(row) = txn.view().get(&key(done)).await? {
            txn.put_own(entry(done, &row), Bytes::new());
        }
        txn.require_span(Span { lo: key(done).to_vec(), hi: key(done + 1).to_vec() }, seen);
        note(&mut txn, done + 1);
        pause().await;
        match txn.commit().await {
            Ok(_) => done += 1,
            Err(Error::WriteConflict { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

fn compare(db: &Arc<TxnDb>) -> Result<(), String> {
    let view = db.view(db.snapshot_ts());
    let of_row = |n| block_on(view.get(&key(n))).expect("memory does not fail").map(|row| entry(n, &row));
    let mut should: Vec<Key> = (0..ROWS).filter_map(of_row).collect();
    should.sort();
    let mut scan = view.scan(Span { lo: b"i".to_vec(), hi: b"j".to_vec() }, Direction::Forward);
    let (mut block, mut entries) = (KvBlock::new(), vec![]);
    while block_on(scan.next_block(64, 1 << 20, &mut block)).expect("memory does not fail") {
        entries.extend(block.iter().map(|(key, _)| Key::copy_from_slice(key)));
    }
    if entries == should { Ok(()) } else { Err(format!("the index has {entries:?} instead of {should:?}")) }
}
