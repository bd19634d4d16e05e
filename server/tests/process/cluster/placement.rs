//! Clusters whose nodes store different ranges.

use super::nodes::{Nodes, metric};
use super::spread::{becomes, error};
use crate::process::harness::{run, value};
use tokio_postgres::Client;

const OPTIONS: &[&str] = &["--insecure", "--replace-after=2s"];
const ROWS: &str = "SELECT count(*) || ' ' || sum(v) FROM t";
const ALL_ROWS: &str = "4000 8002000";

/// The numbers of voters that the ranges of `t` have, once none of them moves.
const VOTERS: &str = "SELECT string_agg(DISTINCT CASE state WHEN 'ok' THEN cardinality(voters || learners)::text END, ',') \
                      || ' ' || bool_and(state = 'ok' AND placement <> 'global') \
                      FROM pg_ranges WHERE id IN (SELECT range_id FROM pg_range_spans WHERE table_name = 't'::regclass)";

async fn fill(client: &Client) {
    value(client, "CREATE TABLE t (k int PRIMARY KEY, v int UNIQUE)").await;
    value(client, "INSERT INTO t SELECT n, n FROM generate_series(1, 4000) n").await;
    value(client, "SELECT pg_split_range('t', n) FROM generate_series(1000, 3000, 1000) n").await;
}

fn replicas_on(node: u64) -> String {
    format!("SELECT count(*) FROM pg_ranges WHERE placement <> 'global' AND {node} = ANY (voters)")
}

#[tokio::test]
async fn a_cluster_grows_repairs_itself_and_shrinks_to_one_node() {
    let mut nodes = Nodes::three(OPTIONS).await;
    let client = nodes.client(1).await;
    fill(&client).await;
    (4..=5).for_each(|id| nodes.start(id));
    becomes(&client, &format!("SELECT ({}) * ({}) > 0", replicas_on(4), replicas_on(5)), "t").await;
    becomes(&client, VOTERS, "3 true").await;
    for executor in ["row", "batch"] {
        value(&client, &format!("SET phantom.executor = {executor}")).await;
        assert_eq!(value(&client, ROWS).await, ALL_ROWS);
    }
    assert!(metric(&nodes.running[&1], "phantomdb_remote_reads_total ") > 0.0);

    nodes.kill(2);
    becomes(&client, &replicas_on(2), 0).await;
    becomes(&client, VOTERS, "3 true").await;
    [2, 3].iter().for_each(|id| drop(nodes.admin(1, &["decommission", &id.to_string()]).unwrap()));

    nodes.running.remove(&3);
    let [leader, others @ ..] = nodes.parts().await;
    let [second, third] = others.map(|id| id.to_string());
    assert!(nodes.admin(leader, &["decommission", &third]).unwrap_err().contains("--allow-fewer"));
    for id in [&third, &second] {
        nodes.admin(leader, &["decommission", id, "--allow-fewer"]).unwrap();
    }
    let refusal = nodes.admin(leader, &["decommission", &leader.to_string(), "--allow-fewer"]).unwrap_err();
    assert!(refusal.contains("the last voter"), "{refusal}");
    assert_eq!(nodes.value(leader, ROWS).await, ALL_ROWS);
    nodes.running.clear();
    nodes.start(leader);
    assert_eq!(nodes.value(leader, ROWS).await, ALL_ROWS);
}

/// Nodes 1 and 2 in `eu`, and the table on node 3 alone, in `us`.
async fn table_in_us() -> (Nodes, Client) {
    let mut nodes = Nodes::new(OPTIONS);
    for (id, region) in (1..).zip(["eu", "eu", "us"]) {
        nodes.start_with(id, &[&format!("--locality=region={region}")]);
    }
    nodes.have_voters(&[1, 2, 3]).await;
    let client = nodes.client(1).await;
    fill(&client).await;
    value(&client, "CREATE TABLESPACE us WITH (regions = 'us', replicas = 1)").await;
    value(&client, "ALTER TABLE t SET TABLESPACE us").await;
    becomes(&client, VOTERS, "1 true").await;
    (nodes, client)
}

#[tokio::test]
async fn dropped_rows_stay_in_their_region_under_another_leader() {
    let (mut nodes, client) = table_in_us().await;
    let ranges = value(&client, "SELECT string_agg(id::text, ',') FROM pg_ranges WHERE voters = '{3}'").await;
    value(&client, "DROP TABLE t").await;
    nodes.kill(1);
    let settled = format!(
        "SELECT string_agg(DISTINCT voters::text || state, ',') FROM pg_ranges WHERE id IN ({ranges})"
    );
    nodes.leader().await;
    becomes(&nodes.client(2).await, &settled, "{3}ok").await;
}

#[tokio::test]
async fn recover_names_the_ranges_that_it_loses_and_keeps_the_others() {
    let (mut nodes, client) = table_in_us().await;
    value(&client, "CREATE TABLE kept AS SELECT 1 AS k").await;
    becomes(
        &client,
        "SELECT DISTINCT cardinality(voters) FROM pg_ranges WHERE 'kept' = ANY (tables::text[])",
        3,
    )
    .await;
    nodes.running.clear();
    let report =
        run(&["recover", "--accept-data-loss", "--data-dir", nodes.dir(1).to_str().unwrap()]).unwrap();
    assert!(report.contains("all rows of range"), "{report}");
    nodes.start(1);
    let client = nodes.client(1).await;
    assert_eq!(value(&client, "TABLE kept").await, "1");
    value(&client, "INSERT INTO t VALUES (1, 7)").await;
    assert_eq!(value(&client, ROWS).await, "1 7");
}

#[tokio::test]
async fn rows_follow_their_tablespace_and_an_unmet_policy_is_reported() {
    let (nodes, client) = table_in_us().await;
    let of_table =
        |column| format!("SELECT DISTINCT {column} FROM pg_ranges WHERE 't' = ANY (tables::text[])");
    becomes(&client, &of_table("voters"), "{3}").await;
    let remote_reads = || metric(&nodes.running[&1], "phantomdb_remote_reads_total ");
    let before = remote_reads();
    value(&client, "INSERT INTO t SELECT n, n FROM generate_series(4001, 5000) n").await;
    assert_eq!(error(&client, "INSERT INTO t SELECT n, -n FROM generate_series(-99, 1) n").await, "23505");
    value(&client, "DELETE FROM t WHERE k > 4000").await;
    assert!(remote_reads() - before < 400.0, "rising keys are looked up by the page");
    value(&client, "CREATE INDEX ON t ((k + v))").await;
    assert_eq!(value(&client, "SELECT k FROM t WHERE k + v = 6000").await, "3000");

    value(&client, "ALTER TABLESPACE us SET (regions = 'mars')").await;
    becomes(&client, &of_table("state"), "unmet").await;
    let status = run(&["cluster", "status", "--data-dir", nodes.dir(2).to_str().unwrap()]).unwrap();
    assert!(status.contains("is unmet") && status.contains("mars"), "{status}");
    assert_eq!(value(&client, ROWS).await, ALL_ROWS);
}
