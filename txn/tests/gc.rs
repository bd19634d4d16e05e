//! Garbage collection over the engine on disk: rows that are changed repeatedly leave its size alone.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cluster::{Node, NodeOptions, SystemEnv};
use storage::engine::lsm::{LsmEngine, LsmOptions};
use storage::engine::{AnyEngine, Engine as _};
use storage::log::{LogOptions, RaftLog};
use storage::vfs::SimVfs;
use txn::{Key, Limits, TxnDb, TxnOptions};

const ROWS: u32 = 500;
const ROW_BYTES: usize = 2000;
const ROUNDS: u64 = 120;

fn start(dir: &Path, memory: usize, limits: &Limits) -> (Arc<Node>, Arc<TxnDb>) {
    let log = RaftLog::open(Arc::new(SimVfs::new(1)), Path::new("log"), LogOptions::default()).unwrap();
    let engine = Arc::new(AnyEngine::from(LsmEngine::open(dir, &LsmOptions::within(memory)).unwrap()));
    let env = Arc::new(SystemEnv::default());
    let node = Node::start(NodeOptions::default(), engine, log, env).unwrap();
    let db = TxnDb::new(node.leader().unwrap(), limits.clone()).unwrap();
    (node, db)
}

fn key(n: u32) -> Key {
    key_in(3, n)
}

fn key_in(table: u64, n: u32) -> Key {
    let mut key = storage::key::table_prefix(table, 0);
    key.extend_from_slice(&n.to_be_bytes());
    Key::from(key)
}

fn disk_bytes(dir: &Path) -> u64 {
    std::fs::read_dir(dir).unwrap().filter_map(|entry| Some(entry.ok()?.metadata().ok()?.len())).sum()
}

async fn write_all_rows(db: &Arc<TxnDb>, table: u64) {
    let mut txn = db.begin(TxnOptions::default());
    for n in 0..ROWS {
        // Nothing that compresses.
        let row: Vec<u8> = (0..ROW_BYTES).map(|_| rand::random()).collect();
        txn.put(key_in(table, n), row.into());
    }
    txn.commit().await.unwrap();
}

/// Writes every row in each round; returns the size of the data directory.
async fn changed_repeatedly(collect: bool) -> u64 {
    let dir = tempfile::tempdir().unwrap();
    let limits = Limits { gc_ttl: Duration::ZERO, gc_bytes: 1 << 20, ..Limits::default() };
    let (node, db) = start(dir.path(), 16 << 20, &limits);
    for round in 0..ROUNDS {
        write_all_rows(&db, 3).await;
        if collect {
            db.advance_gc(Duration::from_secs(round)).await.unwrap();
            db.collect_garbage().await.unwrap();
        }
        if round % 20 == 19 {
            node.engine().checkpoint().unwrap();
        }
    }
    let bytes = disk_bytes(dir.path());
    node.shutdown().unwrap();
    bytes
}

#[tokio::test]
async fn the_disk_holds_what_is_there_and_not_what_was() {
    let live = u64::from(ROWS) * ROW_BYTES as u64;
    let (uncollected, collected) = (changed_repeatedly(false).await, changed_repeatedly(true).await);
    eprintln!("{live} bytes live; {uncollected} on the disk without collection, {collected} with it");
    assert!(uncollected > ROUNDS * live * 8 / 10, "nothing goes by itself");
    assert!(collected < 30 * live, "{collected} bytes for {live}");
}

/// Writes all rows of each of the tables, then collects once. Returns how many such writes that removed, and how many it read.
async fn collected_after(memory: usize, tables: impl IntoIterator<Item = u64>) -> (u64, u64) {
    let dir = tempfile::tempdir().unwrap();
    let (node, db) =
        start(dir.path(), memory, &Limits { gc_ttl: Duration::ZERO, gc_bytes: 1, ..Limits::default() });
    for table in tables {
        write_all_rows(&db, table).await;
    }
    node.engine().compact(&txn::lasting()).unwrap();
    let before = node.engine().collected().compacted;
    db.advance_gc(Duration::ZERO).await.unwrap();
    db.collect_garbage().await.unwrap();
    let after = node.engine().collected();
    node.shutdown().unwrap();
    eprintln!("{} versions removed, {} bytes read", after.versions, after.compacted - before);
    // Where the boundary of two subcompactions divides the versions of a key, one more of them stays.
    let versions = after.versions + 20;
    (versions / u64::from(ROWS), (after.compacted - before) / (u64::from(ROWS) * ROW_BYTES as u64))
}

#[tokio::test]
async fn tables_in_one_file_are_compacted_together() {
    assert_eq!(collected_after(256 << 20, [3, 4, 5].repeat(4)).await, (9, 12));
}

#[tokio::test]
async fn unchanged_tables_between_two_with_garbage_are_not_rewritten() {
    let (removed, read) = collected_after(16 << 20, (4..44).chain([3, 44].repeat(4))).await;
    assert_eq!(removed, 6);
    assert!(read < 24, "{read} of 48");
}

#[tokio::test]
async fn a_replica_compacts_garbage_that_it_did_not_count_if_the_live_rows_fit() {
    let dir = tempfile::tempdir().unwrap();
    // One memtable holds everything, so RocksDB starts no compaction of its own.
    let (node, db) = start(dir.path(), 256 << 20, &Limits::default());
    for _ in 0..12 {
        write_all_rows(&db, 3).await;
    }
    node.engine().checkpoint().unwrap();
    db.forget_before(db.snapshot_ts()).await.unwrap();
    let replica = txn::Replica::new(node.engine().clone(), Limits::default());
    replica.tidy().unwrap();
    replica.db().compact_within(100 << 10).unwrap();
    assert_eq!(node.engine().collected().versions, 0, "the live rows do not fit");
    replica.db().compact_within(4 << 20).unwrap();
    assert_eq!(node.engine().collected().versions, 11 * u64::from(ROWS));
    node.shutdown().unwrap();
}

#[tokio::test]
async fn collection_and_the_feed_wait_for_entries_that_are_ingested_below_a_tombstone() {
    let dir = tempfile::tempdir().unwrap();
    let (node, db) = start(dir.path(), 16 << 20, &Limits { gc_ttl: Duration::ZERO, ..Limits::default() });
    let mut feed = db.feed(vec![txn::lasting()], None).await.unwrap();
    let ingest = db.begin_ingest().unwrap();
    let mut txn = db.begin(TxnOptions::default());
    txn.delete_own(key(1));
    let deleted = txn.commit().await.unwrap().ts.unwrap();
    assert_eq!(db.view(deleted).get(&key(2)).await.unwrap(), None);
    assert!(db.advance_gc(Duration::from_secs(1)).await.unwrap() < deleted);
    assert!(tokio::time::timeout(Duration::from_millis(100), feed.cut()).await.is_err());

    let mut run = txn::Run::new(1);
    (0..1000).for_each(|n| {
        run.push(0, txn::RunWrite { key: &key(n), row: &[7; ROW_BYTES], unique: None, mark: 0 })
    });
    assert!(ingest.stage(run.into()).await.unwrap().load().await.unwrap());
    for (n, is_there) in [(0, true), (1, false), (2, true), (999, true)] {
        assert_eq!(db.view(db.snapshot_ts()).get(&key(n)).await.unwrap().is_some(), is_there, "{n}");
    }
    let (window, mut versions) = (feed.cut().await.unwrap(), 0);
    let count = |_: &[u8], _: &[u8]| {
        versions += 1;
        Ok::<(), txn::Error>(())
    };
    feed.versions(&window, count).unwrap();
    assert_eq!(versions, 1001);
    node.shutdown().unwrap();
}
