//! `phantomdb restore --nodes`: a new cluster loads the rows of the tables itself.

use super::nodes::{Nodes, metric};
use super::residency::{has_text, two_regions};
use super::spread::error;
use crate::process::harness::{Server, comes, connect, run, value};
use std::time::UNIX_EPOCH;
use tempfile::TempDir;

const SUMS: &str = "SELECT concat_ws(' ', count(*), sum(hashtext(note)), count(DISTINCT name),
                                     (SELECT count(*) FROM items WHERE note >= ''), (SELECT sum(length(v)) FROM events))
                    FROM items JOIN tenants ON tenants.id = tenant";

/// Two tables of one group, with an index of its own and a table without a key. Returns their sums too.
async fn backup() -> (TempDir, String) {
    let ((server, _dir), location) = (Server::insecure(), tempfile::tempdir().unwrap());
    let client = server.client().await;
    for statement in [
        "CREATE TABLE tenants (id int PRIMARY KEY, name text);
         CREATE TABLE items (tenant int REFERENCES tenants, id int, note text UNIQUE, PRIMARY KEY (tenant, id));
         CREATE TABLE events (v text)",
        "INSERT INTO tenants SELECT n, n FROM generate_series(1, 100) n",
        "INSERT INTO items SELECT n % 100 + 1, n, repeat(md5(n::text), 8) FROM generate_series(1, 20000) n",
        "INSERT INTO events SELECT repeat(md5(n::text), 8) FROM generate_series(1, 10000) n",
        &format!("BACKUP CLUSTER TO '{}'", location.path().display()),
    ] {
        value(&client, statement).await;
    }
    let sums = value(&client, SUMS).await;
    (location, sums)
}

fn restore(location: &TempDir, nodes: &Nodes, count: &str) {
    let (from, dir) = (location.path().to_str().unwrap(), nodes.dir(1));
    let printed =
        run(&["restore", "--from", from, "--nodes", count, "--data-dir", dir.to_str().unwrap()]).unwrap();
    assert!(printed.contains("except for the rows of the tables"), "{printed}");
}

async fn refusal(server: &Server) -> Option<String> {
    Some(connect(&server.login()).await.err()?.as_db_error()?.message().to_owned())
}

#[tokio::test]
async fn the_rows_go_to_their_own_ranges_and_the_next_meta_leader_goes_on() {
    let ((location, sums), mut nodes) = (backup().await, Nodes::new(&["--insecure", "--range-size=2MiB"]));
    restore(&location, &nodes, "5");
    assert!(nodes.start_alone(1).unwrap_err().contains("the restore waits for 5 nodes"));
    (1..=4).for_each(|id| nodes.start(id));
    let waits = "the cluster is being restored: 4 of 5 nodes have joined";
    comes("a follower's refusal", async || refusal(&nodes.running[&2]).await.filter(|it| it == waits)).await;
    assert!(nodes.running[&1].page("/ready").contains("4 of 5 nodes have joined"));

    nodes.start(5);
    let loads =
        async || nodes.running[&1].log().contains("the rows of the tables are being restored").then_some(());
    comes("the first rows", loads).await;
    nodes.kill(1);
    nodes.start(1);
    let client = nodes.client(2).await;
    assert_eq!(value(&client, SUMS).await, sums);
    assert_eq!(error(&client, "INSERT INTO items VALUES (1, 0, repeat(md5('7'), 8))").await, "23505");

    let shape =
        "SELECT concat_ws(' ', count(*) > 10, bool_and(cardinality(voters) = 5), max(bytes) < 2 << 20)
                 FROM pg_ranges WHERE placement <> 'global'";
    assert_eq!(value(&client, shape).await, "t t t");
    let splits = |table| {
        format!(
            "SELECT array_agg(start_value ORDER BY range_id) FROM pg_range_spans WHERE table_name = '{table}'::regclass AND length(start_value) BETWEEN 1 AND 3"
        )
    };
    assert_eq!(value(&client, &splits("items")).await, value(&client, &splits("tenants")).await);
}

#[tokio::test]
async fn three_nodes_keep_their_one_range_and_no_history() {
    let began = UNIX_EPOCH.elapsed().unwrap().as_secs() as f64;
    let ((location, sums), mut nodes) = (backup().await, Nodes::new(&["--insecure"]));
    restore(&location, &nodes, "3");
    (1..=3).for_each(|id| nodes.start(id));
    assert_eq!(nodes.value(3, SUMS).await, sums);
    assert_eq!(nodes.value(3, "SELECT count(*) FROM pg_ranges").await, "2");
    assert!(nodes.running.values().any(|node| metric(node, "phantomdb_gc_safe_point_seconds") >= began));
}

#[tokio::test]
async fn regional_rows_and_prepared_transactions_return_to_their_regions_alone() {
    let ((source, client), location) = (two_regions().await, tempfile::tempdir().unwrap());
    value(&client, "CREATE TABLE t (k int PRIMARY KEY, v text) TABLESPACE us").await;
    value(&client, "INSERT INTO t VALUES (1, md5('1'))").await;
    value(&client, "BEGIN; INSERT INTO t VALUES (2, md5('2')); PREPARE TRANSACTION 'p'").await;
    value(&client, &format!("BACKUP CLUSTER TO '{}'", location.path().display())).await;
    drop(source);

    let mut nodes = Nodes::new(&["--insecure"]);
    restore(&location, &nodes, "2");
    let start =
        |nodes: &mut Nodes, id, region| nodes.start_with(id, &[&format!("--locality=region={region}")]);
    (1..=2).for_each(|id| start(&mut nodes, id, "eu"));
    let is_unmet = async || nodes.running[&1].log().contains("a strict tablespace is not met").then_some(());
    comes("the wait for the region", is_unmet).await;
    start(&mut nodes, 3, "us");
    let client = nodes.client(1).await;
    value(&client, "COMMIT PREPARED 'p'").await;
    for k in 1..=2 {
        let marker = value(&client, &format!("SELECT v FROM t WHERE k = {k}")).await;
        assert_eq!([1, 2, 3].map(|id| has_text(&nodes.dir(id), &marker)), [false, false, true], "row {k}");
    }
}
