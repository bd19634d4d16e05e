//! The rows of a regional table are in no file of another region, and large work moves no leader.

use super::nodes::Nodes;
use super::spread::{becomes, error, local_client};
use crate::process::harness::{Server, binary, comes, connect, value};
use std::path::Path;
use tokio_postgres::Client;

const OPTIONS: &[&str] = &["--insecure", "--spread=always", "--replace-after=2s"];
const LARGE_ROWS: u32 = 30_000;

/// Nodes 1 and 2 in `eu`, and node 3 in `us`. All of them run sessions.
pub(super) async fn two_regions() -> (Nodes, Client) {
    let mut nodes = Nodes::new(OPTIONS);
    for (id, region) in (1..).zip(["eu", "eu", "us"]) {
        nodes.start_with(id, &[&format!("--locality=region={region}")]);
    }
    nodes.have_voters(&[1, 2, 3]).await;
    let client = local_client(&nodes, 1).await;
    becomes(&client, "SELECT count(*) FROM pg_nodes WHERE gateway", 2).await;
    value(&client, "CREATE TABLESPACE us WITH (regions = 'us', replicas = 1)").await;
    (nodes, client)
}

/// A file may go at any time.
pub(super) fn has_text(path: &Path, text: &str) -> bool {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| has_text(&entry.path(), text)),
        Err(_) => {
            path.is_file() && std::fs::read(path).is_ok_and(|it| String::from_utf8_lossy(&it).contains(text))
        }
    }
}

/// Runs statements in which `$marker` stands for a new value, and returns the nodes that store it.
pub(super) async fn holders(nodes: &Nodes, client: &Client, statements: &str) -> Vec<u64> {
    let seed = value(client, "SELECT gen_random_uuid()").await;
    let marker = format!("md5('{seed}')");
    value(client, &statements.replace("$marker", &marker)).await;
    let text = value(client, &format!("SELECT {marker}")).await;
    nodes.have_voters(&[1, 2, 3]).await;
    (1..=3).filter(|id| has_text(&nodes.dir(*id), &text)).collect()
}

fn large_insert(table: &str) -> String {
    format!(
        "INSERT INTO {table} SELECT n, $marker || repeat('.', 300) FROM generate_series(10, {LARGE_ROWS}) n"
    )
}

#[tokio::test]
async fn new_storage_begins_in_its_regions() {
    let (nodes, client) = two_regions().await;
    let anywhere = "CREATE TABLE anywhere AS SELECT $marker";
    assert_eq!(holders(&nodes, &client, anywhere).await, [1, 2, 3]);
    let create = "CREATE TABLE t (k int PRIMARY KEY, v text) TABLESPACE us";
    for node in [1, 2] {
        let client = local_client(&nodes, node).await;
        for statements in [
            format!("{create}; INSERT INTO t VALUES (1, $marker)"),
            "TRUNCATE t; INSERT INTO t VALUES (1, $marker)".to_owned(),
            "ALTER TABLE t ALTER v TYPE varchar USING $marker".to_owned(),
            "BEGIN; ALTER TABLE t ALTER v TYPE text USING $marker; COMMIT".to_owned(),
            format!("TRUNCATE t; {}", large_insert("t")),
            "DROP TABLE t; CREATE TABLE t TABLESPACE us AS SELECT $marker".to_owned(),
            "DROP TABLE t; CREATE TABLE t (v text); ALTER TABLE t SET TABLESPACE us; INSERT INTO t VALUES ($marker)".to_owned(),
        ] {
            assert_eq!(holders(&nodes, &client, &statements).await, [3], "at node {node}: {statements}");
        }
        value(&client, "DROP TABLE t").await;
    }
}

#[tokio::test]
async fn the_sample_values_of_a_regional_table_are_stored_nowhere_else() {
    let (mut nodes, client) = two_regions().await;
    value(&client, "ALTER SYSTEM SET autovacuum_naptime = 1").await;
    value(&client, "CREATE TABLE p (k int, v text) PARTITION BY LIST (k)").await;
    value(&client, "CREATE TABLE t PARTITION OF p DEFAULT TABLESPACE us").await;
    let analyze = "BEGIN; INSERT INTO p SELECT n, $marker FROM generate_series(1, 2000) n; COMMIT; ANALYZE p";
    assert_eq!(holders(&nodes, &client, analyze).await, [3]);
    let count = "SELECT count(*) FROM pg_stats WHERE tablename = 't' AND most_common_vals IS NOT NULL";
    assert_eq!(value(&client, count).await, "1");

    // A gateway that starts gets them from the meta leader, and a new meta leader gathers them again.
    let leader = nodes.leader().await;
    for restarted in [3 - leader, leader] {
        nodes.kill(restarted);
        nodes.start_with(restarted, &["--locality=region=eu"]);
        becomes(&nodes.client(restarted).await, "SELECT count(*) FROM pg_nodes WHERE gateway", 2).await;
        becomes(&local_client(&nodes, restarted).await, count, 1).await;
    }
}

#[tokio::test]
async fn errors_and_conflicts_leave_no_value_of_a_regional_row_in_logs_or_the_history() {
    let (nodes, other) = two_regions().await;
    let client = local_client(&nodes, 1).await;
    value(&client, "CREATE TABLE t (k text PRIMARY KEY, n int CHECK (n > 0)) TABLESPACE us").await;
    let stored = value(&client, "INSERT INTO t VALUES (md5(random()::text), 1) RETURNING k").await;
    for (statement, code) in [
        ("INSERT INTO t TABLE t", "23505"),
        ("UPDATE t SET n = 0", "23514"),
        ("SELECT k::int FROM t", "22P02"),
    ] {
        let refusal = client.batch_execute(statement).await.unwrap_err();
        assert!(format!("{refusal:?}").contains(&stored), "the client gets the value: {refusal:?}");
        let is_logged = async || nodes.running.values().any(|node| node.log().contains(code)).then_some(());
        comes("the line", is_logged).await;
    }
    assert!(nodes.running.values().all(|node| !node.log().contains(&stored)));

    value(&client, "BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE t").await;
    value(&other, "UPDATE t SET n = 2").await;
    assert_eq!(error(&client, "UPDATE t SET n = 3; COMMIT").await, "40001");
    let keys = "SELECT count(key) FROM pg_conflicts WHERE relname ~ 't$' HAVING count(*) > 0";
    becomes(&other, keys, 0).await;
    assert!([1, 2].iter().all(|id| !has_text(&nodes.dir(*id), &stored)));
}

#[tokio::test]
async fn literals_and_jobs_leave_no_value_of_a_regional_row_on_other_nodes() {
    const STORED: &str = "Zyxwvutsrqponm";
    let (nodes, other) = two_regions().await;
    let client = local_client(&nodes, 1).await;
    value(&client, "CREATE TABLE t (k text PRIMARY KEY, n int) TABLESPACE us; SET log_statement = 'all'")
        .await;
    value(&client, &format!("DO $$BEGIN INSERT INTO t VALUES ('{STORED}', 1); END$$")).await;
    let raise = "DO $$BEGIN RAISE unique_violation USING MESSAGE = (SELECT k FROM t); END$$";
    assert_eq!(error(&client, raise).await, "23505");
    value(&client, "CREATE INDEX ON t (n)").await;
    value(&client, &format!("BEGIN; UPDATE t SET n = 2 WHERE k = '{STORED}'")).await;
    let sampled =
        "SELECT count(*) > 0 FROM pg_activity_history WHERE query LIKE '%UPDATE t SET n = ''***''%'";
    becomes(&other, sampled, "t").await;
    let recorded = "SELECT count(*) > 0 FROM pg_plans WHERE query = 'DO ''***'''";
    becomes(&other, recorded, "t").await;
    assert!(nodes.running.values().all(|node| !node.log().contains(STORED)));
    // A job's record is JSON, in which a key is a list of bytes.
    let in_record = STORED.bytes().map(|byte| byte.to_string()).collect::<Vec<_>>().join(",");
    assert!([STORED, &in_record].iter().all(|text| !has_text(&nodes.dir(1), text)));
}

#[tokio::test]
async fn only_a_standalone_node_spills_plain_rows() {
    let rows = "SELECT n, repeat('spilled', 300) || n AS v FROM generate_series(1, 40000) n";
    for (options, is_plain) in [(&[][..], true), (&["--rpc-addr", "127.0.0.1:0"][..], false)] {
        let [data, spills] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let mut command = std::process::Command::new(binary());
        command.env("TMPDIR", spills.path());
        let options = [&["--insecure", "--memory", "128MiB"][..], options].concat();
        let server = Server::start_by(command, data.path(), &options);
        let client = comes("a session", async || connect(&server.login()).await.ok()).await;
        for cursor in [format!("NO SCROLL CURSOR FOR {rows} ORDER BY v"), format!("SCROLL CURSOR FOR {rows}")]
        {
            value(&client, &format!("BEGIN; DECLARE c {cursor}; MOVE 20000 IN c")).await;
            // Any file contains the empty text.
            assert!(has_text(spills.path(), ""), "{cursor}");
            assert_eq!(has_text(spills.path(), "spilledspilled"), is_plain, "{cursor}");
            value(&client, "FETCH c; ROLLBACK").await;
        }
    }
}

#[tokio::test]
async fn a_region_of_three_nodes_takes_new_storage_while_one_is_down() {
    let mut nodes = Nodes::new(&["--insecure"]);
    let region = |id: u64| if id <= 2 { "--locality=region=us" } else { "--locality=region=eu" };
    (1..=5).for_each(|id| nodes.start_with(id, &[region(id)]));
    nodes.have_voters(&[1, 2, 3, 4, 5]).await;
    let client = nodes.client(1).await;
    value(&client, "CREATE TABLESPACE eu WITH (regions = 'eu')").await;
    value(&client, "CREATE TABLE old (v text) TABLESPACE eu").await;
    let down = if nodes.leader().await == 5 { 4 } else { 5 };
    nodes.kill(down);
    for (table, statement) in [("old", "TRUNCATE old"), ("new", "CREATE TABLE new (v text) TABLESPACE eu")] {
        value(&client, statement).await;
        let stored =
            value(&client, &format!("INSERT INTO {table} VALUES (md5(random()::text)) RETURNING v")).await;
        let holders = Vec::from_iter((1..=5).filter(|id| has_text(&nodes.dir(*id), &stored)));
        assert_eq!(holders, [3, 9 - down], "{statement}");
    }
    nodes.start_with(down, &[region(down)]);
    let whole = "SELECT bool_and(state = 'ok' AND voters::text = '{3,4,5}') FROM pg_ranges
        WHERE tables::text[] && '{old,new}'";
    becomes(&client, whole, "t").await;
}

#[tokio::test]
async fn the_partitions_of_one_statement_share_a_range_and_an_index_has_its_own() {
    let (nodes, client) = two_regions().await;
    value(&client, "CREATE TABLESPACE eu WITH (regions = 'eu', replicas = 1)").await;
    value(&client, "CREATE TABLE p (k int PRIMARY KEY, v text) PARTITION BY LIST (k) TABLESPACE us").await;
    for k in 1..=3 {
        value(&client, &format!("CREATE TABLE p{k} PARTITION OF p FOR VALUES IN ({k})")).await;
    }
    let refill = "TRUNCATE p; INSERT INTO p SELECT generate_series(1, 3), $marker";
    assert_eq!(holders(&nodes, &client, refill).await, [3]);
    assert_eq!(
        value(&client, "SELECT count(*) FROM pg_ranges WHERE tables::text[] && '{p1,p2,p3}'").await,
        "1"
    );

    let indexed = "CREATE TABLE t (v text) TABLESPACE eu; CREATE INDEX ON t (reverse(v)) TABLESPACE us;
         INSERT INTO t VALUES (reverse($marker))";
    assert_eq!(holders(&nodes, &client, indexed).await, [3]);
}

#[tokio::test]
async fn a_strict_tablespace_refuses_storage_that_its_regions_cannot_hold() {
    let (_nodes, client) = two_regions().await;
    value(&client, "ALTER TABLESPACE us SET (replicas = 3)").await;
    assert_eq!(error(&client, "CREATE TABLE t (k int) TABLESPACE us").await, "55000");
    value(&client, "BEGIN; CREATE TABLE t (k int); INSERT INTO t VALUES (1); SAVEPOINT s").await;
    for _ in 0..2 {
        assert_eq!(error(&client, "ROLLBACK TO s; ALTER TABLE t SET TABLESPACE us").await, "55000");
    }
    value(&client, "ROLLBACK").await;
    value(&client, "ALTER TABLESPACE us SET (strict = off)").await;
    value(&client, "CREATE TABLE t (k int) TABLESPACE us").await;
}

#[tokio::test]
async fn a_dead_voter_is_replaced_outside_its_regions_only_if_the_tablespace_allows_it() {
    let mut nodes = Nodes::new(&["--insecure", "--replace-after=2s"]);
    for (id, region) in (1..).zip(["eu", "eu", "eu", "us"]) {
        nodes.start_with(id, &[&format!("--locality=region={region}")]);
    }
    let client = nodes.client(1).await;
    becomes(&client, "SELECT count(*) FROM pg_nodes WHERE caught_up", 4).await;
    value(&client, "CREATE TABLESPACE eu WITH (regions = 'eu')").await;
    value(&client, "CREATE TABLESPACE mostly_eu WITH (regions = 'eu', strict = off)").await;
    value(
        &client,
        "CREATE TABLE stays (k int) TABLESPACE eu; CREATE TABLE leaves (k int) TABLESPACE mostly_eu",
    )
    .await;
    let leader = nodes.leader().await;
    let client = nodes.client(leader).await;
    let abroad = "SELECT string_agg(tables::text, ' ') FROM pg_ranges, pg_nodes n
        WHERE n.id = ANY (voters || learners) AND n.locality ~ 'us' AND placement ~ 'regions'";
    nodes.kill(leader % 3 + 1);
    becomes(&client, abroad, "{leaves}").await;
    becomes(&client, "SELECT state FROM pg_ranges WHERE tables::text = '{leaves}'", "unmet").await;
    assert_eq!(value(&client, abroad).await, "{leaves}");
    value(&client, "INSERT INTO stays VALUES (1)").await;
}

#[tokio::test]
async fn large_and_prepared_transactions_and_index_builds_move_no_leader() {
    let (nodes, client) = two_regions().await;
    value(&client, "CREATE TABLE t (k int PRIMARY KEY, v text) TABLESPACE us").await;
    let leader = "SELECT leader FROM pg_ranges WHERE 't' = ANY (tables::text[])";
    becomes(&client, leader, 3).await;
    for node in [1, 2, 3] {
        let writer = local_client(&nodes, node).await;
        // Only a spill stores rows before the commit.
        let load = format!("BEGIN; DELETE FROM t; {}", large_insert("t"));
        assert_eq!(holders(&nodes, &writer, &load).await, [3], "at node {node}");
        assert_eq!(value(&client, leader).await, "3");
        assert_eq!(error(&client, "SET lock_timeout = 50; INSERT INTO t VALUES (10)").await, "55P03");
        value(&writer, "COMMIT").await;

        value(&writer, "BEGIN; UPDATE t SET v = 'prepared' WHERE k = 10; PREPARE TRANSACTION 'p'").await;
        assert_eq!(value(&client, leader).await, "3");
        assert_eq!(error(&client, "SELECT FROM t WHERE k = 10 FOR SHARE NOWAIT").await, "55P03");
        value(&client, "COMMIT PREPARED 'p'").await;

        value(&writer, "CREATE UNIQUE INDEX CONCURRENTLY i ON t (v, k)").await;
        let found = "SELECT (SELECT k FROM t WHERE v = 'prepared') || ' ' || count(*) FROM t";
        assert_eq!(value(&client, found).await, format!("10 {}", LARGE_ROWS - 9));
        value(&writer, "DROP INDEX i").await;
    }
}
