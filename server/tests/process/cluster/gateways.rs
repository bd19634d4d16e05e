//! What the sessions of different nodes share, and what one node's start, pause or death does to the work of the others.

use super::nodes::{Nodes, metric};
use super::spread::{becomes, error, local_client, move_leader};
use crate::process::harness::value;
use tokio_postgres::Client;

const ALWAYS: &[&str] = &["--insecure", "--spread=always"];
/// Transactions spill early with small ranges.
const SMALL_RANGES: &[&str] = &["--insecure", "--spread=always", "--range-size=1MiB"];
const ROWS: &str = "SELECT count(*) FROM t";
const TEMPORARY_TABLES: &str = "SELECT count(*) FROM pg_class WHERE relname = 'mine'";

/// Leaves a temporary table and an open transaction that has spilled. Its saga, whose id it returns, waits for the advisory lock 1.
async fn begin_work(client: &Client) -> String {
    let objects = "CREATE TABLE t (k int PRIMARY KEY, pad text); CREATE TABLE effects (n int);
        CREATE SAGA slow() AS (STEP wait DO 'INSERT INTO effects SELECT 1 FROM pg_advisory_xact_lock(1)')";
    value(client, objects).await;
    value(client, "CREATE TEMP TABLE mine AS SELECT 7; SELECT pg_advisory_lock(1)").await;
    let saga = value(client, "SELECT saga_start('slow', ROW())").await;
    becomes(client, "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted", 1).await;
    value(client, "BEGIN; INSERT INTO t SELECT k, repeat(md5(k::text), 10) FROM generate_series(1, 60000) k")
        .await;
    saga
}

async fn assert_saga_ran_once(client: &Client, saga: &str) {
    becomes(client, &format!("SELECT saga_wait({saga}, '1s')"), "completed").await;
    assert_eq!(value(client, "SELECT count(*) FROM effects").await, "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_that_joins_takes_no_live_work_for_leftovers() {
    let mut nodes = Nodes::three(SMALL_RANGES).await;
    let [_, a, b] = nodes.parts().await;
    let client = local_client(&nodes, a).await;
    let saga = begin_work(&client).await;
    assert!(nodes.running.values().any(|node| metric(node, "phantomdb_txn_spilled_bytes_total ") > 0.0));
    nodes.kill(b);
    nodes.start(b);
    let joined = local_client(&nodes, b).await;
    assert_eq!(value(&joined, TEMPORARY_TABLES).await, "1");
    assert_eq!(value(&client, "COMMIT; TABLE mine; SELECT pg_advisory_unlock(1)").await, "7");
    assert_eq!(value(&joined, ROWS).await, "60000");
    assert_saga_ran_once(&joined, &saga).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_meta_leader_takes_no_live_work_for_leftovers() {
    // Either survivor may be elected.
    for owner in [1, 2] {
        let mut nodes = Nodes::three(SMALL_RANGES).await;
        let parts = nodes.parts().await;
        let client = local_client(&nodes, parts[owner]).await;
        let saga = begin_work(&client).await;
        nodes.kill(parts[0]);
        nodes.leader().await;
        let other = nodes.client(parts[3 - owner]).await;
        assert_eq!(
            [value(&other, TEMPORARY_TABLES).await, value(&other, "SELECT count(*) FROM effects").await],
            ["1", "0"]
        );
        assert_eq!(value(&client, ROWS).await, "60000");
        assert_eq!(value(&client, "COMMIT; TABLE mine; SELECT pg_advisory_unlock(1)").await, "7");
        assert_eq!(value(&other, ROWS).await, "60000");
        assert_saga_ran_once(&other, &saga).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failover_removes_the_open_work_of_a_dead_gateway_and_finishes_its_saga() {
    let mut nodes = Nodes::three(SMALL_RANGES).await;
    let [leader, a, b] = nodes.parts().await;
    let client = local_client(&nodes, a).await;
    let saga = begin_work(&client).await;
    nodes.kill(leader);
    nodes.kill(a);
    nodes.start(a);
    let other = local_client(&nodes, b).await;
    assert_eq!(value(&other, ROWS).await, "0");
    // A leader that has waited for gateways drops them in the background.
    becomes(&other, TEMPORARY_TABLES, 0).await;
    assert_saga_ran_once(&other, &saga).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn numbers_taken_in_turn_on_three_nodes_ascend() {
    let nodes = Nodes::three(ALWAYS).await;
    let clients =
        [local_client(&nodes, 1).await, local_client(&nodes, 2).await, local_client(&nodes, 3).await];
    value(&clients[0], "CREATE SEQUENCE s").await;
    let mut xids: Vec<u64> = vec![];
    for (turn, client) in (1..=90).zip(clients.iter().cycle()) {
        assert_eq!(value(client, "SELECT nextval('s')").await, turn.to_string());
        xids.push(value(client, "SELECT txid_current()").await.parse().unwrap());
    }
    assert!(xids.is_sorted_by(|earlier, later| earlier < later), "{xids:?}");

    value(&clients[0], "CREATE SEQUENCE cached CACHE 20").await;
    for (floor, setter) in (1000_u64..).step_by(1000).zip(clients.iter().chain(&clients)) {
        value(setter, &format!("SELECT setval('cached', {floor})")).await;
        for client in &clients {
            let next: u64 = value(client, "SELECT nextval('cached')").await.parse().unwrap();
            assert!(next > floor, "{next} after setval({floor})");
        }
    }

    // A call that is not reached leaves its session no value from before `setval`.
    for (floor, setter) in (1000_u64..).step_by(1000).zip(&clients) {
        for client in &clients {
            value(client, "SELECT coalesce(pg_backend_pid(), nextval('s'))").await;
        }
        value(setter, &format!("SELECT setval('s', {floor})")).await;
        for (next, client) in (floor + 1..).zip(&clients) {
            assert_eq!(value(client, "SELECT nextval('s')").await, next.to_string());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ddl_on_one_node_holds_for_the_next_statement_of_another() {
    let nodes = Nodes::three(ALWAYS).await;
    let [_, a, b] = nodes.parts().await;
    let (admin, writer) = (local_client(&nodes, a).await, local_client(&nodes, b).await);
    value(&admin, "CREATE TABLE t (k serial PRIMARY KEY, v int); CREATE ROLE ann").await;
    value(&admin, "GRANT ALL ON t, t_k_seq TO ann").await;
    value(&writer, "SET ROLE ann; PREPARE put AS INSERT INTO t (v) VALUES (1); EXECUTE put").await;
    for _ in 0..20 {
        value(&admin, "REVOKE INSERT ON t FROM ann").await;
        assert_eq!(error(&writer, "EXECUTE put").await, "42501");
        value(&admin, "GRANT INSERT ON t TO ann; CREATE UNIQUE INDEX once ON t (v)").await;
        assert_eq!(error(&writer, "EXECUTE put").await, "23505");
        value(&admin, "DROP INDEX once").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_gateway_commits_nothing_past_a_new_index() {
    let nodes = Nodes::three(ALWAYS).await;
    let [_, a, b] = nodes.parts().await;
    let (admin, writer) = (local_client(&nodes, a).await, local_client(&nodes, b).await);
    value(&admin, "CREATE TABLE t (k int PRIMARY KEY, v int)").await;
    value(&writer, "BEGIN; INSERT INTO t VALUES (1, 1)").await;
    nodes.running[&b].signal(libc::SIGSTOP);
    value(&admin, "CREATE INDEX ON t (v)").await;
    nodes.running[&b].signal(libc::SIGCONT);
    assert!(writer.simple_query("COMMIT").await.is_err());
    assert_eq!(value(&admin, ROWS).await, "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_timeout_ends_a_wait_for_a_paused_node_before_that_counts_as_failed() {
    let nodes = Nodes::three(&["--insecure", "--spread=always", "--election-timeout=2s"]).await;
    let [leader, a, b] = nodes.parts().await;
    let (waiter, sleeper) = (local_client(&nodes, a).await, local_client(&nodes, b).await);
    value(&sleeper, "CREATE TEMP TABLE mine AS SELECT 7").await;
    value(&waiter, "SET statement_timeout = 100").await;
    nodes.running[&b].signal(libc::SIGSTOP);
    for view in ["pg_stat_activity", "pg_locks"] {
        assert_eq!(error(&waiter, &format!("SELECT count(*) FROM {view}")).await, "57014");
    }
    nodes.running[&b].signal(libc::SIGCONT);
    assert_eq!(value(&sleeper, "TABLE mine").await, "7");

    // The gateway's epoch has lapsed by then, and no other node can renew it.
    value(&waiter, "SET statement_timeout = 2000").await;
    [leader, b].iter().for_each(|node| nodes.running[node].signal(libc::SIGSTOP));
    for statement in
        ["SELECT count(*) FROM pg_stat_activity", "COMMIT PREPARED 'none'", "ALTER SYSTEM RESET work_mem"]
    {
        assert_eq!(error(&waiter, statement).await, "57014", "{statement}");
    }
    [leader, b].iter().for_each(|node| nodes.running[node].signal(libc::SIGCONT));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_timeout_ends_a_read_and_a_commit_that_wait_for_an_unavailable_range() {
    let mut nodes = Nodes::new(&["--insecure", "--spread=off"]);
    (1..=3).for_each(|id| nodes.start_with(id, &[&format!("--locality=region=r{id}")]));
    nodes.have_voters(&[1, 2, 3]).await;
    let [leader, _, holder] = nodes.parts().await;
    let (writer, reader) = (local_client(&nodes, leader).await, local_client(&nodes, leader).await);
    value(&writer, &format!("CREATE TABLESPACE far WITH (regions = 'r{holder}', replicas = 1)")).await;
    value(&writer, "CREATE TABLE t (k int PRIMARY KEY) TABLESPACE far").await;
    let replicas = "SELECT string_agg(DISTINCT (voters || learners)::text || state, ',') FROM pg_ranges
        WHERE 't' = ANY (tables::text[])";
    becomes(&reader, replicas, format!("{{{holder}}}ok")).await;
    value(&writer, "BEGIN; INSERT INTO t VALUES (1); SET statement_timeout = 500").await;
    value(&reader, "SET statement_timeout = 500").await;
    nodes.running[&holder].signal(libc::SIGSTOP);
    let errors = tokio::join!(error(&reader, ROWS), error(&writer, "COMMIT"));
    assert_eq!(errors, ("57014".into(), "40003".into()));
    nodes.running[&holder].signal(libc::SIGCONT);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cursor_keeps_its_rows_while_their_ranges_split_and_move() {
    let nodes = Nodes::three(ALWAYS).await;
    let [leader, a, b] = nodes.parts().await;
    let (admin, reader) = (local_client(&nodes, leader).await, local_client(&nodes, a).await);
    value(&admin, "CREATE TABLE t (k int PRIMARY KEY, v int)").await;
    value(&admin, "INSERT INTO t SELECT generate_series(1, 30000), 0").await;
    value(&reader, "BEGIN; DECLARE rows CURSOR FOR SELECT k + v FROM t ORDER BY k").await;
    for (first, node) in (1..30000).step_by(5000).zip([b, a, leader].into_iter().cycle()) {
        let fetched = reader.query("FETCH 5000 FROM rows", &[]).await.unwrap();
        assert!(fetched.iter().map(|row| row.get::<_, i32>(0)).eq(first..first + 5000));
        let range = value(&admin, &format!("SELECT pg_split_range('t', {})", first + 7000)).await;
        move_leader(&admin, &range, node).await;
        value(&admin, "UPDATE t SET v = v + 1 WHERE k % 100 = 0").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stable_functions_see_what_another_node_has_committed() {
    let nodes = Nodes::three(ALWAYS).await;
    let [_, a, b] = nodes.parts().await;
    let (writer, reader) = (local_client(&nodes, a).await, local_client(&nodes, b).await);
    let objects = "CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0); CREATE TABLE guesses (v int);
        CREATE FUNCTION latest() RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT v FROM t); END';
        CREATE FUNCTION verify() RETURNS trigger STABLE LANGUAGE plpgsql AS 'BEGIN ASSERT new.v = latest(); RETURN NULL; END';
        CREATE CONSTRAINT TRIGGER verify AFTER INSERT ON guesses INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION verify()";
    value(&writer, objects).await;
    let range = value(&writer, "SELECT pg_split_range('t', 1)").await;
    move_leader(&writer, &range, a).await;
    value(&reader, "PREPARE echo (int) AS SELECT $1").await;
    for v in 1..=10 {
        value(&writer, &format!("UPDATE t SET v = {v} WHERE k = 1")).await;
        assert_eq!(value(&reader, "EXECUTE echo (latest())").await, v.to_string());
        value(&reader, &format!("BEGIN; INSERT INTO guesses VALUES (-{v})")).await;
        value(&writer, "UPDATE t SET v = -v WHERE k = 1").await;
        value(&reader, "COMMIT").await;
    }
}
