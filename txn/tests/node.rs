//! Transactions over a running node: threads, a log on a simulated disk, power cuts.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use cluster::{Node, NodeOptions, SystemEnv};
use storage::engine::AnyEngine;
use storage::engine::mem::MemEngine;
use storage::log::{LogOptions, RaftLog};
use storage::vfs::{SimVfs, Vfs};
use txn::{Direction, Error, Key, KvBlock, Limits, LockMode, Lookup, Span, TxnDb, TxnOptions, WaitPolicy};

const ACCOUNTS: u32 = 8;
const TRANSFERS: u32 = 40;
const CLIENTS: u32 = 8;

fn start(vfs: &SimVfs, engine: &MemEngine, limits: Limits) -> (Arc<Node>, Arc<TxnDb>) {
    let disk: Arc<dyn Vfs> = Arc::new(vfs.clone());
    let log = RaftLog::open(disk, Path::new("log"), LogOptions::default()).unwrap();
    let engine = Arc::new(AnyEngine::from(engine.clone()));
    let env = Arc::new(SystemEnv::default());
    let node = Node::start(NodeOptions::default(), engine, log, env).unwrap();
    let db = TxnDb::new(node.leader().unwrap(), limits).unwrap();
    (node, db)
}

fn key(n: u32) -> Key {
    let mut key = storage::key::table_prefix(3, 0);
    key.extend_from_slice(&n.to_be_bytes());
    Key::from(key)
}

fn table() -> Span {
    storage::key::prefix_span(&storage::key::table_prefix(3, 0))
}

fn amount(row: &[u8]) -> i64 {
    i64::from_le_bytes(row.try_into().unwrap())
}

async fn rows(db: &Arc<TxnDb>) -> Vec<i64> {
    let mut scan = db.view(db.snapshot_ts()).scan(table(), Direction::Forward);
    let (mut block, mut rows) = (KvBlock::new(), vec![]);
    while scan.next_block(100, 1 << 20, &mut block).await.unwrap() {
        rows.extend(block.iter().map(|(_, row)| amount(row)));
    }
    rows
}

/// Moves one unit; retries when the error allows it.
async fn transfer(db: &Arc<TxnDb>, from: u32, to: u32) {
    loop {
        let mut txn = db.begin(TxnOptions::default());
        txn.start_statement();
        let wait = WaitPolicy::Wait { timeout: None };
        let locked = match txn.lock(&[key(from), key(to)], LockMode::NoKeyUpdate, wait).await {
            Ok(locked) => locked,
            Err(Error::Deadlock { .. }) => continue,
            Err(other) => panic!("{other}"),
        };
        let row = |at: usize| amount(locked[at].newest.as_ref().unwrap());
        txn.put(key(from), (row(0) - 1).to_le_bytes().to_vec().into());
        txn.put(key(to), (row(1) + 1).to_le_bytes().to_vec().into());
        match txn.commit().await {
            Ok(commit) => {
                assert!(db.snapshot_ts() >= commit.ts.unwrap(), "an acknowledged commit is seen");
                return;
            }
            Err(Error::WriteConflict { .. }) => continue,
            Err(other) => panic!("{other}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn money_moves_and_survives_a_power_cut() {
    let (vfs, engine) = (SimVfs::new(1), MemEngine::new());
    let (node, db) = start(&vfs, &engine, Limits::default());
    let mut txn = db.begin(TxnOptions::default());
    (0..ACCOUNTS).for_each(|n| txn.insert(key(n), 100i64.to_le_bytes().to_vec().into(), 1));
    txn.commit().await.unwrap();
    let clients: Vec<_> = (0..CLIENTS)
        .map(|client| {
            let db = db.clone();
            tokio::spawn(async move {
                for n in 0..TRANSFERS {
                    let from = (client * 7 + n * 3) % ACCOUNTS;
                    transfer(&db, from, (from + 1 + n % (ACCOUNTS - 1)) % ACCOUNTS).await;
                    let sum: i64 = rows(&db).await.iter().sum();
                    assert_eq!(sum, 100 * i64::from(ACCOUNTS), "every snapshot is whole");
                }
            })
        })
        .collect();
    for client in clients {
        client.await.unwrap();
    }
    assert_eq!(db.metrics().commits, u64::from(1 + CLIENTS * TRANSFERS));
    let gauges = db.gauges();
    assert_eq!((gauges.locked_keys, gauges.waiting_txns, gauges.inflight_keys), (0, 0, 0));
    let before = rows(&db).await;

    drop((db, node));
    let disk = vfs.power_cut();
    engine.crash();
    let (node, db) = start(&disk, &engine, Limits::default());
    assert_eq!(rows(&db).await, before);
    transfer(&db, 0, 1).await;
    node.shutdown().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_transaction_survives_a_stop_in_the_middle_of_its_resolution() {
    let limits = Limits { buffer_bytes: 64 << 10, file_bytes: 16 << 10, ..Limits::default() };
    let (vfs, engine) = (SimVfs::new(2), MemEngine::new());
    let (node, db) = start(&vfs, &engine, limits.clone());
    let mut txn = db.begin(TxnOptions::default());
    for n in 0..5_000u32 {
        txn.insert(key(n), i64::from(n).to_le_bytes().to_vec().into(), 1);
        txn.spill_if_needed().await.unwrap();
    }
    txn.commit().await.unwrap();
    node.shutdown().unwrap();
    drop((db, node));
    let (node, db) = start(&vfs.power_cut(), &engine, limits);
    assert_eq!(rows(&db).await, (0..5_000).map(i64::from).collect::<Vec<_>>());
    let waiting = Instant::now();
    while db.gauges().large_txns > 0 {
        assert!(waiting.elapsed().as_secs() < 30, "the resolver gets on");
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    assert_eq!(rows(&db).await.len(), 5_000);
    node.shutdown().unwrap();
}

#[tokio::test]
async fn a_cached_read_costs_a_fraction_of_a_microsecond() {
    let (_node, db) = start(&SimVfs::new(3), &MemEngine::new(), Limits::default());
    let mut txn = db.begin(TxnOptions::default());
    let keys: Vec<Key> = (0..100).map(key).collect();
    keys.iter().for_each(|key| txn.put(key.clone(), vec![7; 100].into()));
    txn.commit().await.unwrap();
    let view = db.view(db.snapshot_ts());
    let reads = 500_000;
    let start = Instant::now();
    for n in 0..reads {
        assert!(matches!(view.get_cached(&keys[n % 100]).unwrap(), Lookup::Found(_)));
    }
    let nanos = start.elapsed().as_nanos() / reads as u128;
    eprintln!("get_cached: {nanos} ns");
    // Ten times what it costs here: this finds a lost cache, not a slow machine.
    assert!(nanos < 2_000, "{nanos} ns");
}
