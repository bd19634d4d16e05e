use futures::executor::block_on;

use super::*;
use crate::testing::TestNode;
use crate::{Isolation, Limits, LockMode, LockObject, TableMode, WaitPolicy};

fn key(text: &'static str) -> Key {
    Key::copy_from_slice(text.as_bytes())
}

fn write(db: &Arc<TxnDb>, rows: &[(&'static str, &'static str)]) {
    let mut txn = db.begin(TxnOptions::default());
    rows.iter().for_each(|(k, row)| txn.put(key(k), Bytes::from_static(row.as_bytes())));
    block_on(txn.commit()).unwrap();
}

#[test]
fn a_detached_transaction_survives_a_restart_with_its_locks() {
    let limits = Limits::default();
    let (node, db) = TestNode::start(&limits);
    write(&db, &[("a", "1"), ("b", "1"), ("c", "1")]);
    let mut txn = db.begin(TxnOptions::default());
    txn.start_statement();
    block_on(txn.lock(&[key("a"), key("b")], LockMode::Update, WaitPolicy::NoWait)).unwrap();
    assert!(txn.try_lock_table(LockObject::Table { database: 5, table: 7 }, TableMode::Share));
    txn.put(key("a"), Bytes::from_static(b"2"));
    txn.delete(key("c"));
    txn.insert(key("d"), Bytes::from_static(b"2"), 9);
    block_on(txn.prepare()).unwrap();
    let serialized = txn.serialize();
    drop(txn);

    let (_, db) = TestNode::restart(node.engine.clone(), &limits, node.last_ts());
    let txn = db.restore(&serialized).unwrap();
    assert_eq!(txn.serialize(), serialized);
    let mut other = db.begin(TxnOptions::default());
    let rejected = block_on(other.lock(&[key("b")], LockMode::Share, WaitPolicy::NoWait));
    assert!(matches!(rejected, Err(Error::LockNotAvailable { .. })));
    assert!(!other.try_lock_table(LockObject::Table { database: 5, table: 7 }, TableMode::RowExclusive));
    block_on(txn.commit()).unwrap();
    let view = db.view(db.snapshot_ts());
    let rows = ["a", "b", "c", "d"].map(|k| block_on(view.get(k.as_bytes())).unwrap());
    assert_eq!(rows.map(|row| row.map(|row| row[0])), [Some(b'2'), Some(b'1'), None, Some(b'2')]);
    assert!(block_on(other.lock(&[key("b")], LockMode::Share, WaitPolicy::NoWait)).is_ok());
}

fn reads_and_writes(db: &Arc<TxnDb>, read: &'static str, written: &'static str) -> Transaction {
    let mut txn = db.begin(TxnOptions { isolation: Isolation::Serializable, ..TxnOptions::default() });
    txn.start_statement();
    block_on(txn.view().get(read.as_bytes())).unwrap();
    txn.put(key(written), Bytes::from_static(b"2"));
    txn
}

#[test]
fn what_a_prepared_transaction_has_read_stays_reserved_over_a_restart() {
    let limits = Limits::default();
    let (node, db) = TestNode::start(&limits);
    write(&db, &[("a", "1"), ("b", "1")]);
    let mut late = reads_and_writes(&db, "a", "b");
    write(&db, &[("a", "3")]);
    assert!(matches!(block_on(late.prepare()), Err(Error::ReadConflict { .. })));
    drop(late);

    let mut txn = reads_and_writes(&db, "a", "b");
    block_on(txn.prepare()).unwrap();
    let serialized = txn.serialize();
    assert!(serialized[0] == 2 && serialized.ends_with(&[1, 0, 0, 0, 1, 0, 0, 0, b'a', 2, 0, 0, 0, b'a', 0]));
    drop(txn);

    let (_, db) = TestNode::restart(node.engine.clone(), &limits, node.last_ts());
    let txn = db.restore(&serialized).unwrap();
    assert!(matches!(block_on(reads_and_writes(&db, "b", "a").commit()), Err(Error::ReadConflict { .. })));
    for (read, written) in [("c", "a"), ("b", "c")] {
        let rejected = block_on(reads_and_writes(&db, read, written).prepare());
        assert!(matches!(rejected, Err(Error::ReadConflict { .. })));
    }
    block_on(reads_and_writes(&db, "b", "c").commit()).unwrap();
    // A weaker level is not held up, and does not break the guarantee.
    write(&db, &[("a", "4")]);
    block_on(txn.commit()).unwrap();
    block_on(reads_and_writes(&db, "b", "a").commit()).unwrap();
}

/// The picture in the module's header, byte by byte.
#[test]
fn the_serialized_state_is_as_documented() {
    let (_, db) = TestNode::start(&Limits::default());
    let mut txn = db.begin(TxnOptions::default());
    txn.insert(key("k"), Bytes::from_static(b"xy"), 7);
    txn.require(key("r"), Ts(3));
    txn.require_span(Span { lo: b"s".to_vec(), hi: vec![] }, Ts(4));
    let expected = [
        &[1][..],
        &[1, 0, 0, 0, 1, 0, 0, 0, b'k', 1, 7, 0, 0, 0, 1, 2, 0, 0, 0, b'x', b'y'],
        &[0, 0, 0, 0],
        &[1, 0, 0, 0, 1, 0, 0, 0, b'r', 1, 3, 0, 0, 0, 0, 0, 0, 0],
        &[1, 0, 0, 0, 1, 0, 0, 0, b's', 0, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0],
    ];
    assert_eq!(txn.serialize(), expected.concat());
    assert!(matches!(db.restore(&expected.concat()[..9]), Err(Error::DamagedSerializedState)));
}
