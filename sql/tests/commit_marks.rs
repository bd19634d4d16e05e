//! What the SQL suites cannot show of commit marks: their owners, their expiry and their feature gate.

use crate::support::{Client, options, sessions, start, store};
use sql::catalog::{Feature, Requirements};
use sql::commit_mark::remove_older;
use sql::node::SqlOptions;
use sql::shared::SingleNode;
use sql::types::now;
use std::sync::Arc;
use storage::vfs::SimVfs;
use txn::{Limits, TxnDb};

#[tokio::test(flavor = "multi_thread")]
async fn only_marks_from_before_the_cutoff_are_removed() {
    let node = start(SimVfs::new(1)).await;
    let mut client = Client::new(&node, &sessions(), "postgres");
    // Several batches, in which old and new keys alternate.
    client.rows("SELECT pg_commit_mark(n || ' old') FROM generate_series(1, 1500) n").await;
    assert_eq!(client.rows("SELECT pg_commit_resolve('aborted')").await, "f");
    let cutoff = now();
    client.rows("SELECT pg_commit_mark(n || ' new') FROM generate_series(1, 1500) n").await;

    assert_eq!(remove_older(&node.db, cutoff).await.unwrap(), 1501);
    assert_eq!(remove_older(&node.db, cutoff).await.unwrap(), 0);
    let kept = "SELECT count(*) FROM generate_series(1, 1500) n WHERE pg_commit_resolve(n || ' new')";
    assert_eq!(client.rows(kept).await, "1500");
    client.rows("SELECT pg_commit_mark('1 old'), pg_commit_mark('aborted')").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_login_sees_only_the_marks_of_its_role() {
    let (node, sessions) = (start(SimVfs::new(1)).await, sessions());
    let mut admin = Client::new(&node, &sessions, "postgres");
    admin.rows("CREATE ROLE app LOGIN").await;
    admin.rows("SELECT pg_commit_mark('as postgres')").await;
    admin.rows("SET SESSION AUTHORIZATION app").await;
    admin.rows("SELECT pg_commit_mark('as app')").await;

    let mut app = Client::new(&node, &sessions, "app");
    assert_eq!(app.rows("SELECT pg_commit_resolve('as postgres')").await, "f");
    assert_eq!(app.rows("SELECT pg_commit_resolve('as app')").await, "t");
    app.rows("SELECT pg_commit_mark('by app')").await;
    assert_eq!(admin.rows("SELECT pg_commit_resolve('by app')").await, "t");
}

/// A cluster with a member that lacks commit marks.
#[derive(Debug)]
struct OlderMember;

impl Requirements for OlderMember {
    fn require(&self, feature: &'static Feature) -> storage::Result<()> {
        match feature.name {
            "commit-marks" => Err(storage::Error::NewerThanNode { feature: feature.name, node: 2 }),
            _ => Ok(()),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_mark_is_written_before_all_nodes_know_them() {
    let db = TxnDb::new(store(SimVfs::new(1)), Limits::default()).unwrap();
    let options = SqlOptions { requirements: Arc::new(OlderMember), ..options(Arc::new(SingleNode)) };
    let node = sql::start(db, options).await.unwrap();
    let mut client = Client::new(&node, &sessions(), "postgres");
    assert_eq!(client.error("SELECT pg_commit_mark('a')").await, "55000");
    assert_eq!(client.error("SELECT pg_commit_resolve('a')").await, "55000");
    assert_eq!(remove_older(&node.db, i64::MAX).await.unwrap(), 0);
}
