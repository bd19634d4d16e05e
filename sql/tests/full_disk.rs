//! A statement that fails on a full disk can be retried once there is space.

use crate::support::{Client, comes, options, sessions, start, store};
use sql::shared::{Finisher, PreparedInfo, SingleNode};
use sql::words::Ending;
use sql::{Oid, SqlState};
use std::sync::Arc;
use std::time::Duration;
use storage::key::table_prefix;
use storage::vfs::{Faults, SimVfs};
use txn::{Key, Limits, TxnDb, TxnOptions};

#[tokio::test]
async fn a_failed_commit_prepared_leaves_the_transaction_prepared() {
    let disk = SimVfs::new(1);
    let node = start(disk.clone()).await;
    let key = |row: u8| Key::from([table_prefix(20_000, 0), vec![row]].concat());
    let writer = |row| {
        let mut txn = node.db.begin(TxnOptions::default());
        txn.start_statement();
        txn.put(key(row), vec![row; 400 << 10].into());
        txn
    };
    let (owner, database) = (Oid::BOOTSTRAP_ROLE, Oid(5));
    let info = PreparedInfo { gid: "kept".into(), number: 1, at: 0, owner, database };
    node.prepared.prepare(&node.db, info, writer(0), None).await.unwrap();
    let commit = || {
        node.prepared.finish(
            &node.db,
            "kept",
            Ending::Commit,
            Finisher { role: owner, superuser: true, database },
        )
    };

    disk.set_faults(Faults { space: Some(0), ..Faults::default() });
    let mut rows = 1..100;
    while writer(rows.next().expect("the disk gets full")).commit().await.is_ok() {}
    assert_eq!(commit().await.unwrap_err().code(), SqlState::DISK_FULL);
    assert_eq!(node.prepared.list().unwrap().len(), 1);

    disk.set_faults(Faults::default());
    let mut tries = 0..1000;
    while let Err(error) = commit().await {
        assert!(error.code() == SqlState::DISK_FULL && tries.next().is_some(), "{error}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert!(node.prepared.list().unwrap().is_empty());
    assert!(node.db.view(node.db.snapshot_ts()).get(&key(0)).await.unwrap().is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_starts_on_a_full_disk_serves_reads_and_later_writes() {
    let disk = SimVfs::new(1);
    let db = TxnDb::new(store(disk.clone()), Limits::default()).unwrap();
    let begin = async || sql::start(db.clone(), options(Arc::new(SingleNode))).await.unwrap();
    let node = begin().await;
    let mut client = Client::new(&node, &sessions(), "postgres");
    client.rows("CREATE TABLE t (k int PRIMARY KEY)").await;
    let last_xid: u64 =
        client.rows("INSERT INTO t VALUES (1) RETURNING txid_current()").await.parse().unwrap();
    node.stop().await;

    disk.set_faults(Faults { space: Some(0), ..Faults::default() });
    for bytes in [400 << 10, 4 << 10, 1] {
        loop {
            let mut txn = db.begin(TxnOptions::default());
            txn.start_statement();
            txn.put(table_prefix(20_000, 0).into(), vec![0; bytes].into());
            if txn.commit().await.is_err() {
                break;
            }
        }
    }
    let node = begin().await;
    let mut client = Client::new(&node, &sessions(), "postgres");
    assert_eq!(client.rows("SELECT k FROM t").await, "1");
    assert_eq!(node.xids.assign().err().map(|error| error.code()), Some(SqlState::DISK_FULL));

    disk.set_faults(Faults::default());
    comes("transaction ids", || node.xids.assign().is_ok()).await;
    let xid: u64 = client.rows("INSERT INTO t VALUES (2) RETURNING txid_current()").await.parse().unwrap();
    assert!(xid > last_xid);
}
