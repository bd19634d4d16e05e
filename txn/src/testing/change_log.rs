//! The change log on one node: savepoints, chunks, spills, prepared transactions and trimming.

use std::sync::Arc;

use bytes::Bytes;
use cluster::SplitAt;
use cluster::rpc::block_on;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::TestNode;
use crate::large::spill;
use crate::{ChangeEvent, Error, Limits, Lsn, Result, TxnDb, TxnOptions};

/// Each transaction of a database, with its end.
fn read(db: &Arc<TxnDb>, database: u32, after: Lsn) -> Result<Vec<(Lsn, Vec<Bytes>)>> {
    let (mut reader, mut all, mut open) = (db.read_changes(database, after), vec![], vec![]);
    loop {
        let page = block_on(reader.next_page())?;
        if page.is_empty() {
            assert_eq!(reader.frontier(), db.last_lsn());
            return Ok(all);
        }
        for event in page {
            match event {
                ChangeEvent::Begin(_) => assert!(open.is_empty()),
                ChangeEvent::Change { data, .. } => open.push(data),
                ChangeEvent::Commit(commit) => all.push((commit.end_lsn(), std::mem::take(&mut open))),
            }
        }
    }
}

fn commit(db: &Arc<TxnDb>, change: &[u8]) -> Lsn {
    let mut txn = db.begin(TxnOptions::default());
    txn.log_change(1, None, change);
    block_on(txn.commit()).unwrap().ts.unwrap().into()
}

#[test]
fn lists_survive_savepoints_and_spills() {
    let ((node, db), mut rng) = (TestNode::start(&Limits::default()), StdRng::seed_from_u64(1));
    let mut expected = vec![];
    for _ in 0..60 {
        let (mut txn, mut changes, mut savepoints) = (db.begin(TxnOptions::default()), vec![], vec![]);
        for _ in 0..rng.random_range(1..30) {
            match rng.random_range(0..30) {
                0 => block_on(spill::spill(&mut txn)).unwrap(),
                1..7 => savepoints.push((txn.savepoint(), changes.len())),
                7..11 if !savepoints.is_empty() => {
                    let at = rng.random_range(0..savepoints.len());
                    savepoints.truncate(at + 1);
                    txn.rollback_to(savepoints[at].0).unwrap();
                    changes.truncate(savepoints[at].1);
                }
                _ => {
                    let length = [0, 10, 20_000, 70_000][rng.random_range(0..4)];
                    let change = Bytes::from(vec![rng.random::<u8>(); length]);
                    txn.log_change(1, None, &change);
                    changes.push(change);
                }
            }
        }
        let ts = block_on(txn.commit()).unwrap().ts;
        expected.extend((!changes.is_empty()).then(|| (Lsn::from(ts.unwrap()), changes)));
    }
    assert!(read(&db, 1, Lsn(0)).unwrap() == expected);
    assert!(node.run_jobs() > 0);
    assert!(read(&db, 1, expected[9].0).unwrap() == expected[10..]);
    assert!(read(&db, 2, Lsn(0)).unwrap().is_empty());
    assert_eq!(db.gauges().inflight_keys, 0);
}

#[test]
fn a_prepared_transaction_is_logged_at_its_commit() {
    let (node, db) = TestNode::start(&Limits::default());
    let mut txn = db.begin(TxnOptions::default());
    txn.log_change(1, None, b"prepared");
    block_on(txn.prepare()).unwrap();
    let (state, first) = (txn.serialize(), commit(&db, b"first"));

    let (_node, db) = TestNode::restart(node.engine.clone(), &Limits::default(), node.last_ts());
    let second =
        Lsn::from(block_on(db.restore(&state).unwrap().commit_detached(&state)).unwrap().ts.unwrap());
    let expected = [(first, vec![Bytes::from("first")]), (second, vec![Bytes::from("prepared")])];
    assert_eq!(read(&db, 1, Lsn(0)).unwrap(), expected);
}

#[test]
fn trimming_spares_later_commits_and_stops_earlier_readers() {
    let (_node, db) = TestNode::start(&Limits::default());
    let (mut late, change) = (db.begin(TxnOptions::default()), Bytes::from(vec![7; 100_000]));
    late.log_change(1, None, &change);
    let [first, _, third] = [10, 100_000, 1_200_000].map(|bytes| commit(&db, &vec![1; bytes]));
    let last = Lsn::from(block_on(late.commit()).unwrap().ts.unwrap());
    let retained = || block_on(db.retained_change_bytes(Lsn(0))).unwrap();
    assert!(retained() > 1_400_000);

    block_on(db.trim_changes(third)).unwrap();
    assert!((100_000..110_000).contains(&retained()), "{}", retained());
    assert!(read(&db, 1, third).unwrap() == [(last, vec![change])]);
    assert!(matches!(read(&db, 1, first), Err(Error::ChangesTrimmed)));
    block_on(db.trim_changes(last)).unwrap();
    assert_eq!(retained(), 0);
}

#[test]
fn no_split_divides_a_shard() {
    let (_node, db) = TestNode::start(&Limits::default());
    let key = [&cluster::keys::log_shard(None).lo[..], &[2]].concat();
    let range = db.ranges().find(&key).unwrap();
    let error = block_on(db.split_range(&range, SplitAt::Key(key))).unwrap_err();
    assert!(error.to_string().contains("change log"), "{error}");
}
