//! Tables in the B+tree forget sooner than others, and nothing that somebody still reads.

use std::sync::Arc;
use std::time::Duration;

use futures::executor::block_on;
use storage::key::{BTREE_SIDS, prefix_span, table_prefix};

use super::TestNode;
use crate::{Direction, Error, Key, KvBlock, Limits, ReadView, TxnDb, TxnOptions};

const IN_LSM: u64 = 7;
const IN_BTREE: u64 = BTREE_SIDS + 7;
const ROWS: usize = 600;

fn key(sid: u64, n: usize) -> Key {
    Key::from([&table_prefix(sid, 0)[..], &(n as u32).to_be_bytes()].concat())
}

/// Writes every row of both tables in one transaction; `None` deletes them.
fn write(db: &Arc<TxnDb>, row: Option<&'static str>) {
    let mut txn = db.begin(TxnOptions::default());
    for key in (0..ROWS).flat_map(|n| [key(IN_LSM, n), key(IN_BTREE, n)]) {
        match row {
            Some(row) => txn.put(key, row.into()),
            None => txn.delete(key),
        }
    }
    block_on(txn.commit()).unwrap();
}

fn rows(view: &ReadView, sid: u64) -> Result<usize, Error> {
    let mut scan = view.scan(prefix_span(&table_prefix(sid, 0)), Direction::Forward).caching();
    let (mut block, mut rows) = (KvBlock::new(), 0);
    while block_on(scan.next_block(64, 1 << 20, &mut block))? {
        rows += block.len();
    }
    Ok(rows)
}

fn iterations(db: &Arc<TxnDb>, seconds: std::ops::Range<u64>) {
    for now in seconds.map(Duration::from_secs) {
        block_on(db.advance_gc(now)).unwrap();
        block_on(db.collect_btree_garbage(now)).unwrap();
    }
}

#[test]
fn old_versions_are_collected_when_no_view_needs_them() {
    let (node, db) = TestNode::start(&Limits::default());
    write(&db, Some("job"));
    let (old, open) = (db.snapshot_ts(), db.view(db.snapshot_ts()));
    write(&db, None);
    iterations(&db, 0..30);
    assert_eq!(rows(&open, IN_BTREE).unwrap(), ROWS, "a view holds them, though it is not pinned");
    drop(open);
    iterations(&db, 30..31);
    assert!(db.gc_safe_point() <= old && old < db.btree_safe_point());

    let (_node, restarted) = TestNode::restart(node.engine.clone(), &Limits::default(), node.last_ts());
    for db in [db, restarted] {
        // The row cache must not serve reads in the engine's place.
        assert_eq!(block_on(db.view(db.snapshot_ts()).get(&key(IN_BTREE, 1))).unwrap(), None);
        let as_of = db.view(old);
        assert_eq!(rows(&as_of, IN_LSM).unwrap(), ROWS);
        assert!(matches!(rows(&as_of, IN_BTREE), Err(Error::TooOldForBtree)));
        assert!(matches!(as_of.get_cached(&key(IN_BTREE, 1)), Ok(crate::Lookup::Wait)));
        assert!(matches!(block_on(as_of.get(&key(IN_BTREE, 1))), Err(Error::TooOldForBtree)));
    }
}

#[test]
fn as_of_reads_succeed_within_the_gc_ttl() {
    let (_node, db) = TestNode::start(&Limits::default());
    write(&db, Some("job"));
    let old = db.snapshot_ts();
    iterations(&db, 0..100);
    write(&db, None);
    iterations(&db, 100..110);
    assert_eq!(rows(&db.view(old), IN_BTREE).unwrap(), ROWS);
    iterations(&db, 110..112);
    assert!(old < db.btree_safe_point());
}

#[test]
fn what_was_deleted_before_a_start_leaves_after_it() {
    let (node, db) = TestNode::start(&Limits::default());
    write(&db, Some("job"));
    let old = db.snapshot_ts();
    write(&db, None);
    let (_node, restarted) = TestNode::restart(node.engine.clone(), &Limits::default(), node.last_ts());
    iterations(&restarted, 0..12);
    assert!(old < restarted.btree_safe_point());
}
