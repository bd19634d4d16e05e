//! What the SQL suites cannot show of commit marks: their owners, their expiry and their place.

use crate::support::{Client, sessions, start};
use cluster::keys::{mark_slot, mark_slots};
use sql::commit_mark::{assign_slots, remove_older};
use sql::node::SqlNode;
use sql::shared::backup_values::micros_of;
use storage::engine::RangeId;
use storage::vfs::SimVfs;
use txn::{Direction, KvBlock, Span, SplitAt};

#[tokio::test(flavor = "multi_thread")]
async fn only_marks_from_before_the_cutoff_are_removed() {
    let node = start(SimVfs::new(1)).await;
    let mut client = Client::new(&node, &sessions(), "postgres");
    // Several batches, in which old and new keys alternate.
    client.rows("SELECT pg_commit_mark(n || ' old') FROM generate_series(1, 1500) n").await;
    assert_eq!(client.rows("SELECT pg_commit_resolve('aborted')").await, "f");
    let last_old = node.db.clock().max(node.db.snapshot_ts());
    while node.db.clock() <= last_old {
        tokio::task::yield_now().await;
    }
    let cutoff = micros_of(node.db.clock());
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

/// Writes a row and a local mark, and leaves the transaction open.
fn marked(key: &str) -> String {
    format!("BEGIN; UPDATE t SET n = n + 1; SELECT pg_commit_mark('pg_local:{key}') WHERE now() IS NOT NULL")
}

fn resolve(key: &str) -> String {
    format!("SELECT pg_commit_resolve('pg_local:{key}')")
}

/// Gives the row of a table `t` a range of its own, and asks for that range's slot.
async fn split_table(node: &SqlNode, client: &mut Client) -> RangeId {
    client.rows("CREATE TABLE t (k int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)").await;
    let range = RangeId(client.rows("SELECT pg_split_range('t', 1)").await.parse().unwrap());
    node.db.take_commit_samples();
    for attempt in 0.. {
        client.rows(&format!("{}; COMMIT", marked(&attempt.to_string()))).await;
        if node.db.range_loads().contains_key(&range) {
            break;
        }
    }
    assign_slots(node).await.unwrap();
    range
}

async fn local_marks(node: &SqlNode) -> Vec<Vec<u8>> {
    let (view, mut block) = (node.db.view(node.db.snapshot_ts()), KvBlock::default());
    view.scan(mark_slots(), Direction::Forward).next_block(100, 1 << 20, &mut block).await.unwrap();
    block.iter().map(|(key, _)| key.to_vec()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_local_mark_lies_with_its_rows_and_outlives_them() {
    let node = start(SimVfs::new(1)).await;
    let mut client = Client::new(&node, &sessions(), "postgres");
    let range = split_table(&node, &mut client).await;
    client.rows(&format!("{}; COMMIT", marked("a"))).await;
    let first = local_marks(&node).await.remove(0);
    assert_eq!(node.db.ranges().id_of(&first), Some(range));

    // As a split by size does, this one takes the end of the slot away.
    let end = SplitAt::Spans(Span { lo: first, ..mark_slot(range) }.into());
    while !node.db.split_range(&node.db.ranges().get(range).unwrap(), end.clone()).await.unwrap() {}
    client.rows(&format!("{}; COMMIT", marked("b"))).await;
    let is_with_rows = |key: &Vec<u8>| node.db.ranges().id_of(key) == Some(range);
    assert_eq!(Vec::from_iter(local_marks(&node).await.iter().map(is_with_rows)), [true, false]);

    client.rows("DROP TABLE t").await;
    for (key, outcome) in [("0", "t"), ("a", "t"), ("b", "t"), ("c", "f")].repeat(2) {
        assert_eq!(client.rows(&resolve(key)).await, outcome, "{key}");
    }
    remove_older(&node.db, i64::MAX).await.unwrap();
    assert!(local_marks(&node).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_local_mark_that_has_resolved_to_false_never_commits() {
    let (node, sessions) = (start(SimVfs::new(1)).await, sessions());
    let [mut client, mut resolver] = [(); 2].map(|()| Client::new(&node, &sessions, "postgres"));
    split_table(&node, &mut client).await;
    for (key, ending) in [("a", "COMMIT"), ("b", "PREPARE TRANSACTION 'b'")] {
        client.rows(&marked(key)).await;
        assert_eq!(resolver.rows(&resolve(key)).await, "f");
        assert_eq!(client.error(ending).await, "40001");
        assert_eq!(client.error(&marked(key)).await, "23505");
        client.rows("ROLLBACK").await;
    }

    client.rows(&format!("{}; PREPARE TRANSACTION 'c'", marked("c"))).await;
    resolver.rows("SET lock_timeout = '10ms'").await;
    assert_eq!(resolver.error(&resolve("c")).await, "55P03");
    client.rows("COMMIT PREPARED 'c'").await;
    assert_eq!(client.rows(&resolve("c")).await, "t");
}
