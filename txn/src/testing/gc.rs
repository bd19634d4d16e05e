//! Garbage collection: what nobody can see goes, and nothing else.

use std::sync::Arc;
use std::time::Duration;

use futures::executor::block_on;
use storage::engine::mem::MemEngine;
use storage::engine::{Engine, Iter, ReadMode, Snapshot, Space};

use super::{TestNode, key, table};
use crate::{
    Direction, Error, Isolation, Key, KvBlock, Limits, LockMode, ReadView, Span, TxnDb, TxnOptions,
    WaitPolicy,
};

const TTL: Duration = Duration::from_secs(600);
const ROWS: u32 = 100;

fn limits() -> Limits {
    Limits { gc_ttl: TTL, gc_bytes: 0, buffer_bytes: 64 << 10, chunk_bytes: 1 << 10, ..Limits::default() }
}

/// Writes every row in one transaction; `None` deletes them.
fn write(db: &Arc<TxnDb>, row: Option<&'static str>) {
    let mut txn = db.begin(TxnOptions::default());
    for n in 0..ROWS {
        match row {
            Some(row) => txn.put(key(n), row.into()),
            None => txn.delete(key(n)),
        }
    }
    block_on(txn.commit()).unwrap();
}

/// Versions that the engine holds of the table.
fn versions(engine: &MemEngine) -> usize {
    let snapshot = engine.snapshot();
    let mut iter = snapshot.iter(Space::Data, &table(), ReadMode::Block).unwrap();
    let mut count = 0;
    let mut valid = iter.seek_ge(&table().lo).unwrap();
    while valid {
        count += 1;
        valid = iter.next().unwrap();
    }
    count
}

fn rows(view: &ReadView) -> Result<Vec<String>, Error> {
    let mut scan = view.scan(table(), Direction::Forward).caching();
    let (mut block, mut rows) = (KvBlock::new(), vec![]);
    while block_on(scan.next_block(64, 1 << 20, &mut block))? {
        rows.extend(block.iter().map(|(_, row)| String::from_utf8_lossy(row).into_owned()));
    }
    Ok(rows)
}

fn iteration(db: &Arc<TxnDb>, ttls: u32) {
    // What is not durable is not collected.
    db.backend.engine().checkpoint().unwrap();
    block_on(db.advance_gc(TTL * ttls)).unwrap();
    block_on(db.collect_garbage()).unwrap();
}

#[test]
fn old_versions_go_after_their_time_and_reading_them_is_an_error() {
    let (node, db) = TestNode::start(&limits());
    write(&db, Some("one"));
    let old = db.view(db.snapshot_ts());
    iteration(&db, 0);
    write(&db, Some("two"));
    write(&db, Some("three"));
    iteration(&db, 1);
    assert_eq!(versions(&node.engine), 3 * ROWS as usize, "the newest snapshot of ttl ago needs them");
    assert_eq!(rows(&old).unwrap(), ["one"; ROWS as usize]);
    iteration(&db, 2);
    assert_eq!(versions(&node.engine), ROWS as usize);
    assert_eq!(db.gauges().collected.versions, 2 * u64::from(ROWS));
    assert!(matches!(rows(&old), Err(Error::SnapshotTooOld)));
    assert!(matches!(block_on(old.get(&key(1))), Err(Error::SnapshotTooOld)));
    assert_eq!(rows(&db.view(db.snapshot_ts())).unwrap(), ["three"; ROWS as usize]);
}

#[test]
fn a_transaction_keeps_what_it_sees_for_as_long_as_it_is_open() {
    let (node, db) = TestNode::start(&limits());
    write(&db, Some("one"));
    let mut reader = db.begin(TxnOptions { isolation: Isolation::RepeatableRead, ..TxnOptions::default() });
    reader.start_statement();
    for n in 1..200 {
        write(&db, Some("later"));
        iteration(&db, n);
    }
    assert_eq!(rows(&reader.view()).unwrap(), ["one"; ROWS as usize]);
    let query = db.view(db.snapshot_ts()).pinned();
    drop(reader);
    write(&db, Some("last"));
    iteration(&db, 200);
    iteration(&db, 201);
    assert_eq!(rows(&query).unwrap(), ["later"; ROWS as usize]);
    assert_eq!(versions(&node.engine), 2 * ROWS as usize);
    drop(query);
    write(&db, Some("last"));
    iteration(&db, 202);
    iteration(&db, 203);
    assert_eq!(versions(&node.engine), ROWS as usize);
}

/// Locks can get lost, and a deleted and collected row looks like one that never was.
#[test]
fn a_required_read_notices_a_deletion_however_old() {
    let (node, db) = TestNode::start(&limits());
    write(&db, Some("row"));
    let mut txn = db.begin(TxnOptions::default());
    txn.start_statement();
    let wait = WaitPolicy::Wait { timeout: None };
    block_on(txn.lock(&[key(1)], LockMode::Update, wait)).unwrap();
    node.participant.locks.forget_all();
    write(&db, None);
    for n in 0..4 {
        txn.start_statement();
        iteration(&db, n);
    }
    txn.put(key(1), "back from the dead".into());
    assert!(matches!(block_on(txn.commit()), Err(Error::WriteConflict { .. })));
    iteration(&db, 5);
    iteration(&db, 6);
    assert_eq!(versions(&node.engine), 0);
}

#[test]
fn deleted_rows_leave_nothing_behind() {
    let (node, db) = TestNode::start(&limits());
    write(&db, Some("row"));
    write(&db, None);
    iteration(&db, 0);
    assert_eq!(versions(&node.engine), 2 * ROWS as usize);
    iteration(&db, 1);
    assert_eq!(versions(&node.engine), 0);
    assert_eq!(rows(&db.view(db.snapshot_ts())).unwrap(), Vec::<String>::new());
    write(&db, Some("again"));
    assert_eq!(rows(&db.view(db.snapshot_ts())).unwrap(), ["again"; ROWS as usize]);
}

#[test]
fn a_restart_finds_the_safe_point() {
    let (node, db) = TestNode::start(&limits());
    write(&db, Some("one"));
    let old = db.snapshot_ts();
    write(&db, Some("two"));
    iteration(&db, 0);
    iteration(&db, 1);
    let safe = db.gc_safe_point();
    assert!(safe > old);
    let (_, db) = TestNode::restart(node.engine.clone(), &limits(), node.last_ts());
    assert_eq!(db.gc_safe_point(), safe);
    assert!(matches!(rows(&db.view(old)), Err(Error::SnapshotTooOld)));
    assert_eq!(block_on(db.advance_gc(Duration::ZERO)).unwrap(), safe, "it never goes back");
}

/// A tombstone must not go while a version that belongs below it is still in flight.
#[test]
fn a_large_commit_that_is_being_moved_keeps_the_versions_of_its_own_keys_only() {
    let (node, db) = TestNode::start(&Limits { buffer_bytes: 1 << 10, ..limits() });
    write(&db, Some("large"));
    assert_eq!(db.gauges().large_txns, 1, "it is committed and not moved");
    for n in 10..ROWS {
        let mut small = db.begin(TxnOptions::default());
        small.delete(key(n));
        small.put(Key::from([&storage::key::table_prefix(8, 0)[..], b"other"].concat()), "row".into());
        block_on(small.commit()).unwrap();
    }
    for n in 0..4 {
        iteration(&db, n);
    }
    assert_eq!((db.gc_safe_point(), versions(&node.engine)), (db.snapshot_ts(), ROWS as usize - 10));
    assert_eq!(db.gauges().collected.versions, u64::from(ROWS) - 11, "the other table is collected");
    assert!(db.unerasable_spans().contains(&key(0)));
    node.run_jobs();
    assert_eq!(db.gauges().large_txns, 0);
    for n in 4..8 {
        iteration(&db, n);
    }
    assert_eq!(rows(&db.view(db.snapshot_ts())).unwrap(), ["large"; 10]);
    assert_eq!(versions(&node.engine), 10);
}

#[test]
fn pinned_spans_keep_their_versions_below_the_safe_point_and_through_a_restart() {
    let (node, db) = TestNode::start(&limits());
    write(&db, Some("one"));
    let (spans, since) = (cluster::SpanSet::from(table()), db.snapshot_ts());
    let pin = db.pin_spans(spans.clone(), since);
    write(&db, Some("two"));
    write(&db, None);
    iteration(&db, 0);
    iteration(&db, 1);
    assert_eq!(db.gc_safe_point(), db.snapshot_ts());
    drop(pin);

    let (node, db) = TestNode::restart(node.engine.clone(), &limits(), node.last_ts());
    let (pin, mut changes) = (db.pin_spans(spans.clone(), since), 0);
    iteration(&db, 0);
    let export = block_on(db.export(&spans, db.snapshot_ts())).unwrap();
    let count = |_: &[u8], _: &[u8]| {
        changes += 1;
        Ok::<(), Error>(())
    };
    export.pinned_changes(&pin, count).unwrap();
    assert_eq!(changes, 2 * ROWS);
    drop(pin);
    iteration(&db, 0);
    assert_eq!(versions(&node.engine), ROWS as usize, "the exemption ends without a new safe point");
}

#[test]
fn an_erased_span_is_empty_and_its_neighbours_are_not() {
    let (node, db) = TestNode::start(&limits());
    write(&db, Some("row"));
    let half = Span { lo: key(ROWS / 2).to_vec(), hi: table().hi };
    block_on(db.erase(vec![half])).unwrap();
    assert_eq!(versions(&node.engine), ROWS as usize / 2);
    assert_eq!(rows(&db.view(db.snapshot_ts())).unwrap().len(), ROWS as usize / 2);
    assert_eq!(block_on(db.view(db.snapshot_ts()).get(&key(ROWS - 1))).unwrap(), None, "not from the cache");
}

/// Columns that are cached in memory go by the stamp of their rows.
#[test]
fn erasing_a_span_leaves_alone_what_is_remembered_of_others() {
    let (_, db) = TestNode::start(&limits());
    write(&db, Some("row"));
    let stamp = || block_on(db.view(db.snapshot_ts()).stamp(&table())).unwrap();
    let before = stamp();
    let other = |sid| storage::key::prefix_span(&storage::key::table_prefix(sid, 0));
    block_on(db.erase(vec![other(8), other(9)])).unwrap();
    assert_eq!(stamp(), before);
    assert_eq!(db.metrics().erased_spans, 2);
}
