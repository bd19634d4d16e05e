//! Every node has all of the data, however it came.

use super::nodes::{INSECURE, Nodes, metric};
use crate::process::harness::{comes, value};
use futures::TryStreamExt;

const SMALL_RANGES: &[&str] = &["--insecure", "--range-size", "1MiB"];
/// More than a transaction keeps in memory here.
const LOAD: &str =
    "INSERT INTO t SELECT k, k % 1000, repeat(md5(k::text), 10) FROM generate_series(1, 60000) k";
const DIGEST: &str = "SELECT count(*) || md5(string_agg(k || ':' || v || pad, '' ORDER BY k)) FROM t";

fn follower_reads(nodes: &Nodes) -> f64 {
    nodes.running.values().map(|node| metric(node, "phantomdb_follower_reads_total ")).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_transaction_reaches_every_node_while_others_start() {
    let mut nodes = Nodes::three(SMALL_RANGES).await;
    let [leader, a, b] = nodes.parts().await;
    let client = nodes.client(leader).await;
    value(&client, "CREATE TABLE t (k int PRIMARY KEY, v int, pad text); CREATE TEMP TABLE mine AS SELECT 7")
        .await;
    value(&client, &format!("BEGIN; {LOAD}")).await;
    // A node that starts finds the rows of an open transaction and a temporary table, and must take neither for leftovers.
    nodes.kill(a);
    nodes.start(a);
    nodes.start(4);
    nodes.have_voters(&[1, 2, 3]).await;
    assert_eq!(value(&client, "COMMIT; TABLE mine").await, "7");
    assert!(metric(&nodes.running[&leader], "phantomdb_txn_spilled_bytes_total ") > 0.0);
    let digest = value(&client, DIGEST).await;
    assert!(digest.starts_with("60000"));
    comes("a split", async || (metric(&nodes.running[&b], "phantomdb_ranges ") > 2.0).then_some(())).await;
    value(&client, "SET phantom.read_from = follower").await;
    let before = follower_reads(&nodes);
    comes("a follower's result", async || {
        assert_eq!(value(&client, DIGEST).await, digest);
        (follower_reads(&nodes) > before).then_some(())
    })
    .await;
    for _ in 0..2 {
        let leader = nodes.leader().await;
        nodes.kill(leader);
        assert_eq!(nodes.value(4, DIGEST).await, digest);
        nodes.start(leader);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_split_by_size_keeps_small_table_groups_whole() {
    let nodes = Nodes::three(SMALL_RANGES).await;
    let each = |statement: &str| (1..=5).map(|n| statement.replace('#', &n.to_string())).collect::<String>();
    // The middle key lies between the parents and their children.
    let tables = each("CREATE TABLE parent# (k int PRIMARY KEY, pad text);")
        + &each("CREATE TABLE child# (k int PRIMARY KEY REFERENCES parent#, pad text);")
        + &each("INSERT INTO parent# SELECT k, md5(k || 'p#') FROM generate_series(1, 7000) k;")
        + &each("INSERT INTO child# SELECT k, md5(k || 'c#') FROM generate_series(1, 7000) k;");
    let client = nodes.client(1).await;
    value(&client, &tables).await;
    let ranges = "SELECT count(DISTINCT range_id) > 1 FROM pg_range_spans";
    comes("a split", async || (value(&client, ranges).await == "t").then_some(())).await;
    let alone =
        "SELECT FROM pg_range_spans GROUP BY range_id, right(table_name::text, 1) HAVING count(*) <> 2";
    assert_eq!(value(&client, &format!("SELECT count(*) FROM ({alone}) q")).await, "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_read_the_last_commit_and_a_new_index_has_the_rows_of_all_nodes() {
    let nodes = Nodes::three(SMALL_RANGES).await;
    nodes.value(1, "CREATE TABLE t (k serial PRIMARY KEY, v int); INSERT INTO t (v) SELECT 0 FROM generate_series(1, 5000)").await;
    let write_and_read = async |node: u64| {
        let (writer, reader) = (nodes.client(node).await, nodes.client(node % 3 + 1).await);
        value(&reader, "SET phantom.read_from = follower").await;
        for rows in 1..=100 {
            value(&writer, &format!("INSERT INTO t (v) VALUES ({node})")).await;
            assert_eq!(
                value(&reader, &format!("SELECT count(*) FROM t WHERE v = {node}")).await,
                rows.to_string()
            );
        }
    };
    tokio::join!(
        write_and_read(1),
        write_and_read(2),
        write_and_read(3),
        nodes.value(2, "CREATE INDEX ON t (v)")
    );
    assert!(follower_reads(&nodes) > 0.0);
    assert!(nodes.value(3, "EXPLAIN SELECT k FROM t WHERE v = 2").await.contains("t_v_idx"));
    assert_eq!(nodes.value(3, "SELECT count(k) FROM t WHERE v = 2").await, "100");
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_reach_the_leaders_position_and_a_timestamp_outlasts_a_failover() {
    let mut nodes = Nodes::three(INSECURE).await;
    let [leader, other, _] = nodes.parts().await;
    let before = nodes.value(leader, "SELECT pg_current_wal_lsn()").await;
    nodes.value(leader, "CREATE TABLE t AS SELECT 1 AS v").await;
    let caught_up = format!(
        "SELECT count(*) FROM pg_stat_replication
         WHERE pg_wal_lsn_diff(pg_current_wal_lsn(), replay_lsn) = 0 AND replay_lsn > '{before}'"
    );
    comes("both followers", async || (nodes.value(leader, &caught_up).await == "2").then_some(())).await;

    // Longer than timestamps follow the clock on a node that is idle.
    let then = nodes.value(leader, "SELECT clock_timestamp() FROM pg_sleep(2.2)").await;
    let query = format!("SELECT v FROM t AS OF SYSTEM TIME '{then}'");
    assert_eq!(nodes.value(other, &query).await, "1");
    nodes.kill(leader);
    nodes.leader().await;
    assert_eq!(nodes.value(other, "UPDATE t SET v = 2 RETURNING v").await, "2");
    assert_eq!(nodes.value(other, &query).await, "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_in_the_btree_reaches_new_nodes_and_splits() {
    let mut nodes = Nodes::new(SMALL_RANGES);
    nodes.start(1);
    nodes.value(1, "CREATE TABLE t (k int PRIMARY KEY, v int, pad text) USING btree").await;
    nodes.value(1, &LOAD.replace("60000", "8000")).await;
    comes("a split", async || (metric(&nodes.running[&1], "phantomdb_ranges ") > 2.0).then_some(())).await;
    nodes.start(2);
    nodes.start(3);
    nodes.have_voters(&[1, 2, 3]).await;
    nodes.value(2, "UPDATE t SET v = -v WHERE k % 100 = 1; DELETE FROM t WHERE k % 8 = 0").await;
    let (digest, leader) = (nodes.value(2, DIGEST).await, nodes.leader().await);
    assert!(digest.starts_with("7000"));
    assert!(nodes.running.values().any(|node| metric(node, "phantomdb_snapshots_installed_total ") > 0.0));
    nodes.kill(leader);
    assert_eq!(nodes.value(leader % 3 + 1, DIGEST).await, digest);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_gives_the_rows_of_copy() {
    let nodes = Nodes::three(INSECURE).await;
    let client = nodes.client(1).await;
    value(&client, "CREATE TABLE t (k int PRIMARY KEY, gone int, pad text); ALTER TABLE t DROP gone").await;
    value(
        &client,
        "INSERT INTO t SELECT k, nullif(repeat('a,', k % 50), '') FROM generate_series(1, 5000) k",
    )
    .await;
    let lines = async |copy: &str| {
        let mut lines: Vec<_> = client.copy_out(copy).await.unwrap().try_collect().await.unwrap();
        lines.sort();
        lines
    };
    let copies = [
        "COPY t TO STDOUT",
        "COPY t (pad, k) TO STDOUT (FORMAT csv, HEADER, FORCE_QUOTE (k))",
        "COPY (SELECT k, length(pad) FROM t WHERE k > 7 ORDER BY k) TO STDOUT (FORMAT binary)",
    ];
    for copy in copies {
        value(&client, "SET phantom.read_from = leader").await;
        let (expected, before) = (lines(copy).await, follower_reads(&nodes));
        assert!(expected.len() > 4900);
        value(&client, "SET phantom.read_from = follower").await;
        comes(copy, async || {
            assert!(lines(copy).await == expected, "{copy}");
            (follower_reads(&nodes) > before).then_some(())
        })
        .await;
    }
    value(&client, "BEGIN; DELETE FROM t WHERE k > 1").await;
    assert_eq!(lines("COPY t TO STDOUT").await, ["1\ta,\n"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_reads_the_partitions_of_a_table() {
    let nodes = Nodes::three(INSECURE).await;
    let client = nodes.client(1).await;
    let table = "CREATE TABLE t (k int PRIMARY KEY) PARTITION BY LIST (k);
                 CREATE TABLE one PARTITION OF t FOR VALUES IN (1); CREATE TABLE rest PARTITION OF t DEFAULT;
                 INSERT INTO t VALUES (1), (2), (3)";
    value(&client, table).await;
    value(&client, "SET phantom.read_from = follower").await;
    let queries = [
        ("SELECT k FROM t WHERE k = 2", "2"),
        ("SELECT sum(k) FROM t", "6"),
        ("SELECT sum(k) OVER () FROM t LIMIT 1", "6"),
    ];
    for (query, expected) in queries {
        let before = follower_reads(&nodes);
        comes(query, async || {
            assert_eq!(value(&client, query).await, expected);
            (follower_reads(&nodes) > before).then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_largest_rows_reach_the_followers() {
    let mut nodes = Nodes::three(INSECURE).await;
    nodes.value(1, "CREATE TABLE t (k int PRIMARY KEY, pad text)").await;
    nodes.value(1, "ALTER TABLE t ALTER pad SET STORAGE EXTERNAL").await;
    let insert = "INSERT INTO t VALUES (1, repeat('x', 34 << 20)) ON CONFLICT DO NOTHING";
    // On a slow disk its sync may cost the lease.
    comes("the row", async || nodes.client(1).await.batch_execute(insert).await.ok()).await;
    nodes.kill(1);
    assert_eq!(nodes.value(2, "SELECT length(pad) >> 20 FROM t").await, "34");
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_rows_stay_deleted_on_followers_when_their_versions_are_collected() {
    let mut nodes = Nodes::three(&["--insecure", "--gc-ttl", "1s"]).await;
    let leader = nodes.leader().await;
    let client = nodes.client(leader).await;
    let collected = async |what: &str, counter: &str, min: f64| {
        comes(what, async || (metric(&nodes.running[&leader], counter) >= min).then_some(())).await;
    };
    value(&client, "CREATE TABLE t (k int PRIMARY KEY, v int, pad text)").await;
    value(&client, "INSERT INTO t SELECT k, 0, repeat(md5(k::text), 30) FROM generate_series(1, 30000) k")
        .await;
    // A large commit counts its garbage before it has its timestamp, so the compaction for it may come too early.
    let mut looks = 0;
    comes("the leader's compaction", async || {
        if looks % 250 == 0 {
            value(&client, "UPDATE t SET v = 1").await;
        }
        looks += 1;
        (metric(&nodes.running[&leader], "phantomdb_gc_versions_removed_total ") >= 30_000.0).then_some(())
    })
    .await;
    let compacted = metric(&nodes.running[&leader], "phantomdb_engine_compacted_bytes_total ");
    for last in (500..=30_000).step_by(500) {
        value(&client, &format!("DELETE FROM t WHERE k BETWEEN 2 AND {last}")).await;
    }
    collected("the sweep", "phantomdb_engine_compacted_bytes_total ", compacted + 1.0).await;
    nodes.kill(leader);
    assert_eq!(nodes.value(leader % 3 + 1, "SELECT count(*) || ' ' || min(v) FROM t").await, "1 1");
}
