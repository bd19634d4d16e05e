//! The change log on one node: savepoints, chunks, spills, prepared transactions and trimming.

use std::sync::Arc;

use bytes::Bytes;
use cluster::SplitAt;
use cluster::rpc::block_on;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use storage::Ts;
use storage::engine::mem::MemEngine;

use super::TestNode;
use crate::large::spill;
use crate::{ChangeEvent, Error, Limits, LogPosition, Lsn, Result, TxnDb, TxnOptions};

/// Each transaction of a database, with its timestamp.
fn read(db: &Arc<TxnDb>, database: u32, after: Lsn) -> Result<Vec<(Ts, Vec<Bytes>)>> {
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
                ChangeEvent::Commit(commit) => all.push((commit.ts, std::mem::take(&mut open))),
            }
        }
    }
}

fn commit(db: &Arc<TxnDb>, change: &[u8]) -> LogPosition {
    let mut txn = db.begin(TxnOptions::default());
    txn.log_change(1, None, change);
    LogPosition { ts: block_on(txn.commit()).unwrap().ts.unwrap(), lsn: db.last_lsn() }
}

#[test]
fn lists_survive_savepoints_and_spills() {
    let ((node, db), mut rng) = (TestNode::start(&Limits::default()), StdRng::seed_from_u64(1));
    let (mut expected, mut ends) = (vec![], vec![]);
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
        ends.extend((!changes.is_empty()).then(|| db.last_lsn()));
        expected.extend((!changes.is_empty()).then(|| (ts.unwrap(), changes)));
    }
    assert!(read(&db, 1, Lsn(0)).unwrap() == expected);
    assert!(node.run_jobs() > 0);
    assert!(read(&db, 1, ends[9]).unwrap() == expected[10..]);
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
    let second = block_on(db.restore(&state).unwrap().commit_detached(&state)).unwrap().ts.unwrap();
    let expected = [(first.ts, vec![Bytes::from("first")]), (second, vec![Bytes::from("prepared")])];
    assert_eq!(read(&db, 1, Lsn(0)).unwrap(), expected);
}

#[test]
fn trimming_spares_later_commits_and_stops_earlier_readers() {
    let (_node, db) = TestNode::start(&Limits::default());
    let (mut late, change) = (db.begin(TxnOptions::default()), Bytes::from(vec![7; 100_000]));
    late.log_change(1, None, &change);
    let [first, _, third] = [10, 100_000, 1_200_000].map(|bytes| commit(&db, &vec![1; bytes]));
    let last = block_on(late.commit()).unwrap().ts.unwrap();
    let retained = || block_on(db.retained_change_bytes(LogPosition::default())).unwrap();
    assert!(retained() > 1_400_000);

    assert_eq!(block_on(db.log_position(third.lsn)).unwrap(), third);
    block_on(db.trim_changes(third)).unwrap();
    assert!((100_000..110_000).contains(&retained()), "{}", retained());
    assert!(read(&db, 1, third.lsn).unwrap() == [(last, vec![change])]);
    assert!(matches!(read(&db, 1, first.lsn), Err(Error::ChangesTrimmed)));
    block_on(db.trim_changes(block_on(db.log_end()).unwrap())).unwrap();
    assert_eq!(retained(), 0);
}

#[test]
fn lsns_count_bytes_and_never_go_back() {
    // A cluster without a stored limit has used its timestamps as LSNs.
    let floor = Ts::from_millis(1_800_000_000_000);
    let (node, db) = TestNode::restart(MemEngine::new(), &Limits::default(), floor);
    let before = db.last_lsn();
    let [small, large] = [10, 5_000_000].map(|bytes| commit(&db, &vec![1; bytes]));
    assert!((1..1000).contains(&(small.lsn.0 - before.0)));
    assert!((10_000_000..10_001_000).contains(&(large.lsn.0 - small.lsn.0)));

    let (_node, db) = TestNode::restart(node.engine.clone(), &Limits::default(), node.last_ts());
    assert!(db.last_lsn() >= large.lsn);
    let last = commit(&db, b"after the restart");
    assert!([small, large, last].iter().all(|end| end.lsn.0 as f64 as u64 == end.lsn.0));
    assert_eq!(read(&db, 1, before).unwrap().len(), 3);

    // A consumer may confirm the commit's LSN plus one, or the end plus the length of a message.
    let commit_lsn = large.lsn.0 - 128;
    for (confirmed, left) in [(commit_lsn, 2), (commit_lsn + 1, 1), (small.lsn.0 + 26, 2)] {
        assert_eq!(read(&db, 1, Lsn(confirmed)).unwrap().len(), left);
    }
}

#[test]
fn commits_without_changes_move_the_lsn_of_a_new_cluster() {
    let (_node, db) = TestNode::start(&Limits::default());
    block_on(db.start_lsns()).unwrap();
    let before = db.last_lsn();
    assert!(before.0 < 1 << 25 && db.last_lsn() == before);
    let mut txn = db.begin(TxnOptions::default());
    txn.put(super::key(1), Bytes::new());
    block_on(txn.commit()).unwrap();
    assert!(db.last_lsn() > before);
}

#[test]
fn no_split_divides_a_shard() {
    let (_node, db) = TestNode::start(&Limits::default());
    let key = [&cluster::keys::log_shard(None).lo[..], &[2]].concat();
    let range = db.ranges().find(&key).unwrap();
    let error = block_on(db.split_range(&range, SplitAt::Key(key))).unwrap_err();
    assert!(error.to_string().contains("change log"), "{error}");
}
