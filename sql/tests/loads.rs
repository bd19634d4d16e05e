//! Loads into storage that their transaction has made, which are written in place.

use crate::support::{Client, comes, options, sessions, store};
use sql::catalog::store::unfinished;
use sql::node::SqlNode;
use sql::shared::SingleNode;
use std::sync::Arc;
use std::time::Duration;
use storage::vfs::SimVfs;
use txn::{Limits, TxnDb};

const CREATE: &str = "CREATE TABLE t (k int PRIMARY KEY, n int, pad text)";
/// Several runs, after the first rows, which go through the write buffer.
const FILL: &str =
    "INSERT INTO t SELECT g, g * 7919 % 100003, repeat('x', 200) FROM generate_series(1, 50000) g";
const LOADED_BYTES: u64 = 6_000_000;

async fn start(gc_ttl: Duration) -> (Arc<SqlNode>, Client) {
    let limits = Limits { buffer_bytes: 4 << 20, gc_ttl, ..Limits::default() };
    let db = TxnDb::new(store(SimVfs::new(1)), limits).unwrap();
    let node = sql::start(db, options(Arc::new(SingleNode))).await.unwrap();
    let client = Client::new(&node, &sessions(), "postgres");
    (node, client)
}

async fn start_keeping_history() -> (Arc<SqlNode>, Client) {
    start(Limits::default().gc_ttl).await
}

/// Runs statements, and returns how many bytes they have written in place.
async fn in_place(node: &SqlNode, client: &mut Client, text: &str) -> u64 {
    let before = node.db.metrics().in_place_bytes;
    client.rows(text).await;
    node.db.metrics().in_place_bytes - before
}

fn stored_bytes(node: &SqlNode) -> u64 {
    node.db.approx_bytes(&txn::lasting()).unwrap()
}

async fn records(node: &SqlNode) -> usize {
    unfinished(&node.db.view(node.db.snapshot_ts())).await.unwrap().len()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_new_storage_is_written_in_place() {
    let (node, mut client) = start_keeping_history().await;
    for (text, is_in_place) in [
        (format!("BEGIN; {CREATE}; {FILL}; COMMIT"), true),
        (format!("BEGIN; TRUNCATE t; {FILL}; COMMIT"), true),
        (format!("BEGIN; SAVEPOINT a; TRUNCATE t; SAVEPOINT b; RELEASE b; {FILL}; COMMIT"), true),
        ("ALTER TABLE t DROP CONSTRAINT t_pkey".into(), true),
        ("ALTER TABLE t ADD PRIMARY KEY (k)".into(), true),
        ("CREATE MATERIALIZED VIEW m AS TABLE t".into(), true),
        ("REFRESH MATERIALIZED VIEW m".into(), true),
        (format!("DELETE FROM t; {FILL}"), false),
        (format!("BEGIN; TRUNCATE t; SAVEPOINT a; {FILL}; COMMIT"), false),
        (format!("BEGIN ISOLATION LEVEL REPEATABLE READ; TRUNCATE t; {FILL}; COMMIT"), false),
        (format!("BEGIN; TRUNCATE t; {FILL} ORDER BY 2; COMMIT"), false),
    ] {
        let bytes = in_place(&node, &mut client, &text).await;
        assert!(if is_in_place { bytes > LOADED_BYTES } else { bytes == 0 }, "{text}: {bytes}");
        assert_eq!(client.rows("SELECT count(*), sum(k) FROM t").await, "50000|1250025000", "{text}");
        assert_eq!(records(&node).await, 0, "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_planner_counts_spilled_rows() {
    let (_node, mut client) = start_keeping_history().await;
    client.rows(CREATE).await;
    client
        .rows(&format!("BEGIN; {}", FILL.replace("repeat('x', 200)", "md5(g::text) || repeat('x', 200)")))
        .await;
    let shown = client.rows("EXPLAIN TABLE t").await;
    let rows: u32 = shown.split("rows=").nth(1).unwrap().split(' ').next().unwrap().parse().unwrap();
    assert!(rows > 25_000, "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn its_transaction_sees_what_it_would_see_of_spilled_rows() {
    let (node, mut client) = start_keeping_history().await;
    let summary = "SELECT count(*), sum(k), sum(n), count(DISTINCT xmin::text) FROM t";
    let script = [
        "DECLARE earlier CURSOR FOR SELECT k FROM t",
        "WITH new AS (INSERT INTO t SELECT g, g, repeat('y', 200) FROM generate_series(-50000, -1) g) SELECT count(*) FROM t",
        FILL,
        "FETCH ALL earlier",
        "CLOSE earlier",
        "INSERT INTO t SELECT k + 200000, n, pad FROM t",
        summary,
        "SELECT xmin = pg_current_xact_id()::xid FROM t WHERE k = 47000",
        "UPDATE t SET n = -1 WHERE k % 1000 = 0 RETURNING k",
        "DELETE FROM t WHERE k BETWEEN 46990 AND 47010",
        "INSERT INTO t VALUES (47000, 7, 'again'), (46000, 0, '') ON CONFLICT (k) DO UPDATE SET n = t.n - 1 RETURNING n",
        "UPDATE t SET k = 60000 WHERE k = 35001",
        "SAVEPOINT a",
        "DELETE FROM t WHERE k > 30000",
        "INSERT INTO t VALUES (29999, 0, '')",
        "ROLLBACK TO a",
        "SELECT k FROM t WHERE k < 47012 ORDER BY k DESC LIMIT 4",
        "SELECT n FROM t WHERE k = 47500 FOR UPDATE",
        "CREATE INDEX ON t (n)",
        "SELECT k FROM t WHERE n = -1 ORDER BY k",
        summary,
        "COMMIT",
        "SELECT count(*), sum(k), sum(n) FROM t",
        "DROP TABLE t",
    ];
    let mut outcomes = vec![];
    for begin in [format!("BEGIN; {CREATE}; COMMIT; BEGIN"), format!("BEGIN; {CREATE}")] {
        let (before, mut results) = (node.db.metrics().in_place_bytes, vec![]);
        client.rows(&begin).await;
        for text in script {
            results.push(client.query(text).await.unwrap_or_else(|error| error.code().code().into()));
        }
        outcomes.push((results, node.db.metrics().in_place_bytes - before));
    }
    let [(spilled, none), (results, bytes)] = &outcomes[..] else { unreachable!() };
    assert_eq!(results, spilled);
    assert!(*none == 0 && *bytes > 3 * LOADED_BYTES, "{none}, {bytes}");
    assert_eq!([&results[1], &results[3], &results[7], &results[14]], ["0", "", "t", "23505"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_step_of_the_same_statement_sees_the_rows() {
    let (node, mut client) = start_keeping_history().await;
    client.rows(&format!("CREATE TABLE t (k int, n int, pad text); {FILL}")).await;
    let checked = "ALTER TABLE t ADD PRIMARY KEY (k), ADD CHECK (k <> 47000)";
    assert_eq!(client.error(checked).await, "23514");
    assert_eq!(client.error("ALTER TABLE t ADD PRIMARY KEY (k), ADD UNIQUE (pad)").await, "23505");
    assert!(
        in_place(&node, &mut client, "ALTER TABLE t ADD PRIMARY KEY (k), ADD UNIQUE (n)").await
            > LOADED_BYTES
    );
    assert_eq!(client.rows("SELECT k FROM t WHERE n = 47000 * 7919 % 100003").await, "47000");
}

#[tokio::test(flavor = "multi_thread")]
async fn constraints_see_the_earlier_runs() {
    let (_node, mut client) = start_keeping_history().await;
    let rows =
        |k: &str, r: &str| format!("SELECT {k}, {r}, repeat('x', 200) FROM generate_series(1, 50000) g");
    for (columns, rows, code) in [
        ("k int PRIMARY KEY, r int", rows("CASE g WHEN 49999 THEN 30000 ELSE g END", "0"), "23505"),
        ("k int PRIMARY KEY, r int REFERENCES t", rows("g", "g + 1"), "23503"),
    ] {
        for between in ["", "COMMIT; BEGIN;"] {
            let text = format!("BEGIN; CREATE TABLE t ({columns}, pad text); {between} INSERT INTO t {rows}");
            assert_eq!(client.error(&text).await, code, "{text}");
            client.rows("ROLLBACK; DROP TABLE IF EXISTS t").await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn its_own_runs_are_no_conflict_at_the_commit() {
    let (node, mut client) = start_keeping_history().await;
    client.rows("CREATE TABLE p (k int PRIMARY KEY); INSERT INTO p SELECT generate_series(1, 50000)").await;
    for before in [
        "CREATE TABLE c (k int REFERENCES t)",
        "ALTER TABLE t ADD FOREIGN KEY (k) REFERENCES p; DELETE FROM p WHERE k = 47000; INSERT INTO p VALUES (47000)",
        "ALTER TABLE t ADD EXCLUDE (n WITH =)",
    ] {
        let text = format!("BEGIN; {CREATE}; {before}; {FILL}; COMMIT");
        assert!(in_place(&node, &mut client, &text).await > LOADED_BYTES, "{text}");
        assert_eq!(client.rows("SELECT count(*) FROM t").await, "50000", "{text}");
        client.rows("DROP TABLE t CASCADE").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_erases_the_rows_at_once() {
    let (node, mut client) = start_keeping_history().await;
    client.rows(&format!("{CREATE}; INSERT INTO t VALUES (1, 1, 'kept')")).await;
    for end in ["ROLLBACK", "ROLLBACK TO a; UPDATE t SET n = n + 1; COMMIT"] {
        client.rows(&format!("BEGIN; SAVEPOINT a; TRUNCATE t; {FILL}")).await;
        assert!(stored_bytes(&node) > LOADED_BYTES);
        client.rows(end).await;
        comes("the erasure", || stored_bytes(&node) < LOADED_BYTES / 10).await;
    }
    assert_eq!(client.rows("TABLE t").await, "1|2|kept");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_collector_spares_an_open_load_and_removes_the_record_of_a_failed_one() {
    let (node, mut client) = start(Duration::from_millis(50)).await;
    let mut other = Client::new(&node, &sessions(), "postgres");
    other.rows("CREATE TABLE dropped (k int)").await;
    other.rows("DROP TABLE dropped").await;
    client.rows(&format!("BEGIN; {CREATE}; {FILL}")).await;
    // The collector has had its rounds when it has erased what was dropped before the load.
    comes("a round", || node.db.metrics().erased_spans > 0).await;
    other.rows("CREATE TABLE later (k int); SELECT pg_sleep(0.3)").await;
    client.rows("SELECT 1; COMMIT").await;

    client.rows(&format!("BEGIN; TRUNCATE t; {FILL}; ROLLBACK")).await;
    while records(&node).await > 0 {
        other.rows("INSERT INTO later VALUES (1); SELECT pg_sleep(0.02)").await;
    }
    assert_eq!(client.rows("SELECT count(*) FROM t").await, "50000");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_from_before_the_commit_sees_no_row() {
    let (node, mut loader) = start_keeping_history().await;
    let mut reader = Client::new(&node, &sessions(), "postgres");
    loader.rows(&format!("{CREATE}; CREATE TABLE other (k int); CREATE TABLE c (k int REFERENCES t)")).await;
    assert!(in_place(&node, &mut loader, &format!("BEGIN; TRUNCATE t, c; {FILL}")).await > LOADED_BYTES);
    reader.rows("BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE other").await;
    loader.rows("COMMIT; ANALYZE t; SELECT sum(n) FROM t; SELECT n FROM t WHERE k = 47000").await;
    // The write gives the reader the newest catalog, and so the new storage.
    reader.rows("INSERT INTO t VALUES (0, 0, 'own')").await;
    for executor in ["batch", "auto"] {
        reader.rows(&format!("SET phantom.executor = {executor}")).await;
        assert_eq!(reader.rows("SELECT count(*), sum(n) FROM t").await, "1|0");
        assert_eq!(reader.rows("SELECT n FROM t WHERE k = 47000").await, "");
        assert_eq!(reader.rows("UPDATE t SET n = 0 WHERE k = 47000 RETURNING k").await, "");
    }
    for (text, code) in [
        ("INSERT INTO t VALUES (47000, 0, '') ON CONFLICT DO NOTHING", "40001"),
        ("INSERT INTO c VALUES (47000)", "23503"),
    ] {
        assert_eq!(reader.error(&format!("SAVEPOINT a; {text}")).await, code, "{text}");
        reader.rows("ROLLBACK TO a").await;
    }
    reader.rows("COMMIT").await;
    assert_eq!(reader.rows("SELECT count(*) FROM t").await, "50001");
}
