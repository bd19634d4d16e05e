//! An automatic columnar copy is dropped when no query reads it.

use crate::support::{Client, options, sessions, store_with};
use sql::shared::SingleNode;
use std::sync::Arc;
use storage::engine::AnyEngine;
use storage::engine::lsm::{LsmEngine, LsmOptions};
use storage::vfs::SimVfs;
use txn::{Limits, TxnDb};

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_outlasts_one_look_without_a_scan_and_not_two() {
    let dir = tempfile::tempdir().unwrap();
    let engine = AnyEngine::from(LsmEngine::open(dir.path(), &LsmOptions::within(64 << 20)).unwrap());
    let db = TxnDb::new(store_with(SimVfs::new(1), Arc::new(engine)), Limits::default()).unwrap();
    let node = sql::start(db, options(Arc::new(SingleNode))).await.unwrap();
    let mut client = Client::new(&node, &sessions(), "postgres");
    for table in ["read", "unread"] {
        client.rows(&format!("create table {table} as select generate_series(1, 50000) as n")).await;
        client.rows(&format!("analyze {table}")).await;
    }
    let segments = || node.db.copies().unwrap().totals().segments;
    node.drop_unused_copies().unwrap();
    assert_eq!(segments(), 2);
    assert_eq!(
        client.rows("select n % 2, count(*) from read group by 1 order by 1").await.lines().count(),
        2
    );
    node.drop_unused_copies().unwrap();
    assert_eq!(segments(), 1);
    assert!(client.rows("explain select n % 2 from read group by 1").await.contains("Columnar Scan"));
    node.stop().await;
}
