//! Prepared transactions whose state lies with their tables.

use super::nodes::Nodes;
use super::residency::{holders, two_regions};
use super::spread::{becomes, error, local_client};
use crate::process::harness::{comes, run, value};
use tokio_postgres::Client;

const GIDS: &str = "SELECT string_agg(gid, ' ' ORDER BY gid) FROM pg_prepared_xacts";

/// `t` is in the region of node 3, and `other` on all nodes.
async fn two_tables() -> (Nodes, Client) {
    let (nodes, client) = two_regions().await;
    let tables = "CREATE TABLE t (k text PRIMARY KEY, v text UNIQUE) TABLESPACE us;
         CREATE TABLE other (k int PRIMARY KEY, v int); CREATE TABLE third (k int);
         INSERT INTO other VALUES (1, 0), (2, 0)";
    value(&client, tables).await;
    (nodes, client)
}

/// Returns a session under a new meta leader. Node 3 may be down.
async fn restart_leader(nodes: &mut Nodes) -> Client {
    let leader = nodes.leader().await;
    nodes.kill(leader);
    nodes.start(leader);
    nodes.client(leader).await
}

#[tokio::test]
async fn keys_rows_reads_and_logged_changes_stay_in_their_regions() {
    let (mut nodes, client) = two_tables().await;
    value(&client, "SELECT pg_create_logical_replication_slot('s', 'wal2json')").await;
    for (node, statements) in [
        (1, "BEGIN; INSERT INTO t VALUES ($marker, 'key'); UPDATE other SET v = 1 WHERE k = 1"),
        (2, "BEGIN; INSERT INTO t VALUES ('row', $marker)"),
        (
            3,
            "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT FROM t WHERE k = $marker; INSERT INTO third VALUES (3)",
        ),
    ] {
        let (writer, statements) =
            (local_client(&nodes, node).await, format!("{statements}; PREPARE TRANSACTION '{node}'"));
        assert_eq!(holders(&nodes, &writer, &statements).await, [3], "{statements}");
    }
    let client = restart_leader(&mut nodes).await;
    assert_eq!(error(&client, "SET lock_timeout = 50; INSERT INTO t VALUES ('row')").await, "55P03");
    assert_eq!(error(&client, "SELECT FROM other FOR SHARE NOWAIT").await, "55P03");
    for gid in 1..=3 {
        value(&client, &format!("COMMIT PREPARED '{gid}'")).await;
    }
    let rows = "SELECT concat_ws(' ', count(*), (SELECT sum(v) FROM other), (TABLE third)) FROM t";
    assert_eq!(value(&client, rows).await, "2 1 3");
    let changes = "SELECT count(*) FROM pg_logical_slot_get_changes('s', NULL, NULL) WHERE data LIKE '%\"table\":\"t\"%'";
    assert_eq!(value(&client, changes).await, "2");
}

#[tokio::test]
async fn its_tables_take_no_writes_until_a_new_meta_leader_has_read_it() {
    let (mut nodes, client) = two_tables().await;
    let serializable = "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT v FROM other WHERE k = 2";
    let both = "UPDATE other SET v = 1 WHERE k = 1; INSERT INTO t VALUES ('a')";
    value(&client, &format!("{serializable}; {both}; PREPARE TRANSACTION 'a'")).await;
    value(&client, "BEGIN; INSERT INTO t VALUES ('b'); PREPARE TRANSACTION 'b'").await;
    nodes.kill(3);
    let client = restart_leader(&mut nodes).await;
    assert_eq!(value(&client, GIDS).await, "a b");
    assert_eq!(value(&client, "INSERT INTO third VALUES (1); SELECT sum(v) FROM other").await, "0");
    for refused in
        ["UPDATE other SET v = 2 WHERE k = 1", "INSERT INTO other VALUES (3)", "COMMIT PREPARED 'a'"]
    {
        assert_eq!(error(&client, refused).await, "58000", "{refused}");
    }
    value(&client, "ROLLBACK PREPARED 'b'").await;

    nodes.start(3);
    comes("the end of the outage", async || client.simple_query("INSERT INTO other VALUES (3)").await.ok())
        .await;
    assert_eq!(error(&client, "SELECT FROM other WHERE k = 1 FOR SHARE NOWAIT").await, "55P03");
    let changes_its_read = "BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE other SET v = 2 WHERE k = 2; COMMIT";
    assert_eq!(error(&client, changes_its_read).await, "40001");
    value(&client, "COMMIT PREPARED 'a'").await;
    assert_eq!(value(&client, "SELECT string_agg(k, ' ') || (SELECT sum(v) FROM other) FROM t").await, "a1");
}

#[tokio::test]
async fn one_that_has_lost_a_part_can_only_be_rolled_back() {
    let (mut nodes, client) = two_tables().await;
    value(&client, "BEGIN; UPDATE other SET v = 1; INSERT INTO t VALUES ('a'); PREPARE TRANSACTION 'a'")
        .await;
    nodes.kill(3);
    becomes(&client, "SELECT count(*) FROM pg_nodes WHERE live", 2).await;
    let dir = nodes.dir(1);
    run(&["cluster", "recover", "--lost-nodes=3", "--accept-data-loss", "--data-dir", dir.to_str().unwrap()])
        .unwrap();
    let client = restart_leader(&mut nodes).await;
    assert_eq!(error(&client, "COMMIT PREPARED 'a'").await, "XX001");
    value(&client, "ROLLBACK PREPARED 'a'").await;
    assert_eq!(value(&client, "UPDATE other SET v = v + 2 WHERE k = 1 RETURNING v").await, "2");
}

#[tokio::test]
async fn a_part_that_went_with_truncated_rows_is_not_missed() {
    let ((_nodes, client), location) = (two_tables().await, tempfile::tempdir().unwrap());
    let from = location.path().to_str().unwrap();
    for statements in [
        "BEGIN ISOLATION LEVEL SERIALIZABLE; SAVEPOINT s; TABLE third; ROLLBACK TO s;
         UPDATE other SET v = 1; PREPARE TRANSACTION 'a'",
        "TRUNCATE third",
        &format!("BACKUP CLUSTER TO '{from}'"),
    ] {
        value(&client, statements).await;
    }
    let mut restored = Nodes::new(&["--insecure"]);
    run(&["restore", "--from", from, "--data-dir", restored.dir(1).to_str().unwrap()]).unwrap();
    restored.start(1);
    let client = restored.client(1).await;
    value(&client, "COMMIT PREPARED 'a'").await;
    assert_eq!(value(&client, "SELECT sum(v) FROM other").await, "2");
}
