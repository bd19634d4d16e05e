//! Temporary tables: as any other, but for the log.

use std::sync::Arc;

use futures::executor::block_on;
use storage::key::{UNLOGGED_SIDS, prefix_span, table_prefix};

use super::TestNode;
use crate::{Direction, Error, Key, KvBlock, Limits, TxnDb, TxnOptions};

fn key(sid: u64, n: u32) -> Key {
    let mut key = table_prefix(sid, 0);
    key.extend_from_slice(&n.to_be_bytes());
    Key::from(key)
}

const OWN: u64 = UNLOGGED_SIDS + 7;

fn rows(db: &Arc<TxnDb>, sid: u64) -> usize {
    let mut scan =
        db.view(db.snapshot_ts()).scan(prefix_span(&table_prefix(sid, 0)), Direction::Forward).caching();
    let (mut block, mut rows) = (KvBlock::new(), 0);
    while block_on(scan.next_block(64, 1 << 20, &mut block)).unwrap() {
        rows += block.len();
    }
    rows
}

#[test]
fn what_changes_temporary_tables_alone_is_proposed_to_nobody() {
    let (node, db) = TestNode::start(&Limits::default());
    node.hold(true);
    for n in 0..100 {
        let mut txn = db.begin(TxnOptions::default());
        txn.insert(key(OWN, n), "row".into(), 1);
        txn.insert(key(OWN, 1_000 + n), "row".into(), 1);
        txn.delete(key(OWN, 1_000 + n));
        block_on(txn.commit()).unwrap();
    }
    assert_eq!((node.held(), rows(&db, OWN)), (0, 100));
    let mut twice = db.begin(TxnOptions::default());
    twice.insert(key(OWN, 5), "row".into(), 1);
    assert!(matches!(block_on(twice.commit()), Err(Error::DuplicateKey { constraint: 1, .. })));
    assert_eq!(db.gauges().inflight_keys, 0);
}

#[test]
fn what_changes_other_tables_too_waits_for_the_log_with_all_it_wrote() {
    let (node, db) = TestNode::start(&Limits::default());
    node.hold(true);
    let mut txn = db.begin(TxnOptions::default());
    txn.put(key(OWN, 1), "row".into());
    txn.put(key(7, 1), "row".into());
    let commit = std::thread::spawn(move || block_on(txn.commit()));
    while node.held() == 0 {
        std::thread::yield_now();
    }
    node.hold(false);
    commit.join().unwrap().unwrap();
    assert_eq!((rows(&db, OWN), rows(&db, 7)), (1, 1));
}

fn insert(db: &Arc<TxnDb>, key: Key) -> Result<(), Error> {
    let mut txn = db.begin(TxnOptions::default());
    txn.insert(key, "row".into(), 1);
    block_on(txn.commit()).map(drop)
}

#[test]
fn a_key_behind_the_last_one_is_not_looked_for() {
    let (_node, db) = TestNode::start(&Limits { cache_bytes: 0, ..Limits::default() });
    insert(&db, key(OWN, 1)).unwrap();
    let before = db.metrics().cache_misses;
    (2..100).for_each(|n| insert(&db, key(OWN, 2 * n)).unwrap());
    assert_eq!(db.metrics().cache_misses, before);
    // The last one, one in between that is new, one that is there, the first of another index.
    for (key, taken) in
        [(key(OWN, 198), true), (key(OWN, 7), false), (key(OWN, 8), true), (key(OWN + 1, 1), false)]
    {
        assert_eq!(insert(&db, key).is_err(), taken);
    }
    let mut txn = db.begin(TxnOptions::default());
    txn.delete(key(OWN, 198));
    block_on(txn.commit()).unwrap();
    insert(&db, key(OWN, 198)).unwrap();
    assert!(insert(&db, key(OWN, 198)).is_err());
}

#[test]
fn what_a_large_transaction_has_written_is_found() {
    let limits = Limits { cache_bytes: 0, buffer_bytes: 1 << 10, ..Limits::default() };
    let (_node, db) = TestNode::start(&limits);
    insert(&db, key(OWN, 1)).unwrap();
    insert(&db, key(OWN, 2)).unwrap();
    let mut large = db.begin(TxnOptions::default());
    for n in 3..100 {
        large.insert(key(OWN, n), "row".into(), 1);
        block_on(large.spill_if_needed()).unwrap();
    }
    block_on(large.commit()).unwrap();
    assert!(insert(&db, key(OWN, 99)).is_err());
    insert(&db, key(OWN, 100)).unwrap();
    assert!(insert(&db, key(OWN, 100)).is_err());
}
