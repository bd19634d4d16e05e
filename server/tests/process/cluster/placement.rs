//! Clusters whose nodes store different ranges.

use super::nodes::{Nodes, metric};
use super::spread::{becomes, error};
use crate::process::harness::{code, comes, connect, run, value};
use tokio_postgres::Client;

const OPTIONS: &[&str] = &["--insecure", "--replace-after=2s"];
const ROWS: &str = "SELECT count(*) || ' ' || sum(v) FROM t";
const ALL_ROWS: &str = "4000 8002000";
const INVALID_INDEXES: &str =
    "SELECT coalesce(string_agg(indexrelid::regclass::text, ' '), '') FROM pg_index WHERE NOT indisvalid";
const SEGMENTS_READ: &str = "phantomdb_columnar_segments_read_total ";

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
    becomes(&client, VOTERS, "5 true").await;
    let status = || run(&["cluster", "status", "--data-dir", nodes.dir(1).to_str().unwrap()]).ok();
    comes("the higher failure tolerance", async || {
        status().filter(|it| it.contains("5 live, 2 more may fail"))
    })
    .await;

    value(&client, "ALTER TABLE t SET (replicas = 3)").await;
    becomes(&client, VOTERS, "3 true").await;
    for executor in ["row", "batch"] {
        value(&client, &format!("SET phantom.executor = {executor}")).await;
        assert_eq!(value(&client, ROWS).await, ALL_ROWS);
    }
    assert!(metric(&nodes.running[&1], "phantomdb_remote_reads_total ") > 0.0);
    let warning = "placed ranges lower the failures that the cluster survives from 2 to 1";
    comes("the lower failure tolerance", async || {
        let status = status()?;
        let is_logged = nodes.running.values().any(|node| node.log().contains(warning));
        (status.contains("5 live, 1 more may fail") && status.contains(warning) && is_logged).then_some(())
    })
    .await;

    nodes.kill(2);
    becomes(&client, &format!("{} AND 't' = ANY (tables::text[])", replicas_on(2)), 0).await;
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

/// Nodes 1 and 2 in `eu`, and node 3 in `us`.
async fn two_regions() -> (Nodes, Client) {
    let mut nodes = Nodes::new(OPTIONS);
    for (id, region) in (1..).zip(["eu", "eu", "us"]) {
        nodes.start_with(id, &[&format!("--locality=region={region}")]);
    }
    nodes.have_voters(&[1, 2, 3]).await;
    let client = nodes.client(1).await;
    fill(&client).await;
    value(&client, "CREATE TABLESPACE us WITH (regions = 'us', replicas = 1)").await;
    (nodes, client)
}

/// The table on node 3 alone.
async fn table_in_us() -> (Nodes, Client) {
    let (nodes, client) = two_regions().await;
    value(&client, "ALTER TABLE t SET TABLESPACE us").await;
    await_move_to_us(&nodes, &client).await;
    (nodes, client)
}

async fn await_move_to_us(nodes: &Nodes, client: &Client) {
    becomes(client, VOTERS, "1 true").await;
    for id in [1, 2] {
        await_each_range(nodes, client, &[id], "phantomdb_replicas_removed_total ").await;
    }
}

/// Until a counter of some nodes has counted every range of `t`. The state `ok` does not wait for a node to remove its replica, nor
/// for a learner to fetch one.
async fn await_each_range(nodes: &Nodes, client: &Client, ids: &[u64], counter: &str) {
    let ranges = value(client, "SELECT count(*) FROM pg_ranges WHERE 't' = ANY (tables::text[])").await;
    let count = || ids.iter().map(|id| metric(&nodes.running[id], counter)).sum::<f64>();
    comes(counter, async || (count() >= ranges.parse().unwrap()).then_some(())).await;
}

#[tokio::test]
async fn a_node_cannot_stop_while_a_range_needs_it() {
    let (mut nodes, client) = table_in_us().await;
    becomes(&client, "SELECT string_agg(id::text, ',' ORDER BY id) FROM pg_nodes WHERE can_stop", "1,2")
        .await;
    assert!(nodes.admin(1, &["can-stop", "3"]).unwrap_err().contains("node 3 cannot stop: range"));
    assert!(nodes.admin(1, &["can-stop", "9"]).unwrap_err().contains("node 9 is not a member"));
    let answer = comes("a yes", async || nodes.admin(2, &["can-stop", "2", "--json"]).ok()).await;
    let answer: serde_json::Value = serde_json::from_str(&answer).unwrap();
    assert_eq!(answer, serde_json::json!({"node": 2, "can_stop": true, "reason": null}));
    assert!(nodes.admin(1, &["drain", "3"]).unwrap().contains("node 3 is drained, but cannot stop: range"));

    nodes.kill(3);
    becomes(&client, "SELECT bool_or(state = 'unavailable') FROM pg_ranges", "t").await;
    assert!(nodes.admin(1, &["can-stop", "2"]).unwrap_err().contains("these are down: 3"));
    let are_ready = || nodes.running.values().all(|node| node.page("/ready").starts_with("HTTP/1.1 200"));
    comes("readiness", async || are_ready().then_some(())).await;
}

#[tokio::test]
async fn a_columnar_scan_goes_on_after_its_ranges_have_left_the_node() {
    let (nodes, client) = two_regions().await;
    let copied = "ALTER TABLE t DROP CONSTRAINT t_v_key, SET (columnar = on, segment_rows = 2000);
        INSERT INTO t SELECT n, n FROM generate_series(4001, 48000) n";
    for statement in [copied, "ANALYZE t", "UPDATE t SET v = -v WHERE k % 1000 = 0"] {
        value(&client, statement).await;
    }
    let mut reader = nodes.client(1).await;
    value(&reader, "SET phantom.distribute = off; SET phantom.executor = batch").await;
    let reader = reader.transaction().await.unwrap();
    let before = metric(&nodes.running[&1], SEGMENTS_READ);
    let portal = reader.bind("SELECT k + v FROM t", &[]).await.unwrap();
    reader.query_portal(&portal, 1).await.unwrap();
    value(&client, "ALTER TABLE t SET TABLESPACE us").await;
    await_move_to_us(&nodes, &client).await;
    let read = metric(&nodes.running[&1], SEGMENTS_READ) - before;
    assert!((1.0..24.0).contains(&read), "the scan has read {read} of 24 segments");
    let rest = reader.query_portal(&portal, 0).await.unwrap();
    let expected = (2..=48000).map(|k| if k % 1000 == 0 { 0 } else { 2 * k });
    assert!(rest.iter().map(|row| row.get::<_, i32>(0)).eq(expected));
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
async fn the_ranges_of_truncated_and_dropped_tables_merge_away() {
    let mut nodes = Nodes::new(&["--insecure", "--gc-ttl=1s"]);
    (1..=3).for_each(|id| nodes.start(id));
    nodes.have_voters(&[1, 2, 3]).await;
    let client = nodes.client(1).await;
    value(&client, "CREATE TABLE t (k int PRIMARY KEY) WITH (replicas = 1)").await;
    for _ in 0..3 {
        value(&client, "TRUNCATE t; INSERT INTO t VALUES (1)").await;
        becomes(&client, VOTERS, "1 true").await;
    }
    let before = value(&client, "SELECT pg_current_wal_lsn()").await;
    value(&client, "DROP TABLE t").await;
    let placed =
        "SELECT string_agg(cardinality(voters)::text, ',') FROM pg_ranges WHERE placement <> 'global'";
    becomes(&client, placed, 3).await;
    assert_eq!(value(&client, &format!("SELECT pg_current_wal_lsn() > '{before}'")).await, "t");
}

#[tokio::test]
async fn large_objects_marks_and_new_tables_do_not_share_the_fate_of_a_scratch_table() {
    let nodes = Nodes::three(OPTIONS).await;
    let client = nodes.client(1).await;
    value(&client, "SELECT pg_commit_mark('paid'), lo_from_bytea(7000, 'contract')").await;
    value(&client, "CREATE TABLE t (k int) WITH (replicas = 1)").await;
    becomes(&client, VOTERS, "1 true").await;
    becomes(&client, "SELECT bool_and(state = 'ok') FROM pg_ranges", "t").await;
    let weak = "SELECT string_agg(tables::text, ' ') FROM pg_ranges WHERE cardinality(voters) < 3";
    assert_eq!(value(&client, weak).await, "{t}");

    // Three nodes cannot meet this policy, so the table must not seem to have it at any time.
    let state = "SELECT bool_or(state = 'ok') FROM pg_ranges WHERE 'strong' = ANY (tables::text[])";
    value(&client, "CREATE TABLE strong (k int) WITH (replicas = 5)").await;
    assert_eq!(value(&client, state).await, "f");
}

#[tokio::test]
async fn recover_names_the_ranges_that_it_loses_and_keeps_the_others() {
    let (mut nodes, client) = table_in_us().await;
    value(
        &client,
        "CREATE UNIQUE INDEX ON t ((-v)) TABLESPACE pg_default; CREATE TABLE kept AS SELECT 1 AS k",
    )
    .await;
    becomes(
        &client,
        "SELECT DISTINCT cardinality(voters) FROM pg_ranges WHERE 'kept' = ANY (tables::text[])",
        3,
    )
    .await;
    let location = tempfile::tempdir().unwrap();
    let location = location.path().to_str().unwrap();
    value(&client, &format!("CREATE BACKUP SCHEDULE hourly TO '{location}'")).await;
    becomes(&client, "SELECT last_backup IS NOT NULL FROM pg_backup_schedules", "t").await;
    let lost_at = value(&client, "SELECT now()").await;
    // After a crash the node could have its old replicas again.
    nodes.running.remove(&1).unwrap().stop();
    nodes.running.clear();
    let report =
        run(&["recover", "--accept-data-loss", "--data-dir", nodes.dir(1).to_str().unwrap()]).unwrap();
    assert!(report.contains("all rows of range"), "{report}");
    assert!(report.contains(" table postgres.public.t\n") && !report.contains("public.kept"), "{report}");
    nodes.start(1);
    let client = nodes.client(1).await;
    assert_eq!(value(&client, "TABLE kept").await, "1");
    becomes(&client, INVALID_INDEXES, "").await;
    // The range of one index has survived, with an entry for each lost row.
    value(&client, "INSERT INTO t VALUES (1, 7)").await;
    assert_eq!(value(&client, ROWS).await, "1 7");

    // The archive has not seen the lost rows go, so its history must begin again.
    becomes(&client, &format!("SELECT last_full_backup > '{lost_at}' FROM pg_backup_schedules"), "t").await;
    value(&client, &format!("RESTORE TABLE t AS restored FROM '{location}'")).await;
    assert_eq!(value(&client, "SELECT count(*) FROM restored WHERE k > 1").await, "0");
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

#[tokio::test(flavor = "multi_thread")]
async fn rebalancing_yields_to_clients_and_a_repair_does_not() {
    let mut nodes = Nodes::three(&["--insecure", "--replace-after=2s", "--snapshot-rate=1MiB"]).await;
    let [leader, victim, _] = nodes.parts().await;
    let (client, writer) = (nodes.client(leader).await, nodes.client(leader).await);
    // With the default policy the ranges would lack voters, which is urgent.
    value(&client, "CREATE TABLESPACE three WITH (replicas = 3)").await;
    value(&client, "ALTER DATABASE postgres SET TABLESPACE three").await;
    fill(&client).await;
    // A new node may hear only after a second that it is to yield, so its fetches have to take longer.
    let ballast = "CREATE TABLE ballast (k int PRIMARY KEY, pad text);
        INSERT INTO ballast SELECT n / 32, string_agg(md5(n::text), '') FROM generate_series(0, 159999) n GROUP BY 1";
    value(&client, ballast).await;
    value(&client, "SELECT pg_split_range('ballast', n) FROM generate_series(0, 4000, 1000) n").await;
    value(&client, "CREATE TABLE load (n int)").await;
    let writing = tokio::spawn(async move {
        loop {
            value(&writer, "INSERT INTO load VALUES (1)").await;
        }
    });
    becomes(&client, "SELECT max(commits_per_second) > 20 FROM pg_ranges", "t").await;
    let of_tables = |node: u64| format!("{} AND placement = 'replicas=3'", replicas_on(node));
    for node in 4..=5 {
        nodes.start(node);
        let settled = "SELECT bool_and(state = 'ok') FROM pg_ranges";
        becomes(&client, &format!("SELECT ({}) > 0 AND ({settled})", of_tables(node)), "t").await;
    }
    nodes.kill(victim);
    becomes(&client, "SELECT count(*) FROM pg_nodes WHERE live", 4).await;
    let sum = |name| nodes.running.values().map(|node| metric(node, name)).sum::<f64>();
    let counts = || ["phantomdb_replicas_fetched_total ", "phantomdb_replica_fetch_yields_total "].map(sum);
    let [fetched, yields] = counts();
    assert!(yields > 0.0);
    becomes(&client, &of_tables(victim), 0).await;
    assert!(counts()[0] > fetched && counts()[1] == yields, "{:?} after {fetched} and {yields}", counts());
    assert_eq!(value(&client, ROWS).await, ALL_ROWS);
    assert!(!writing.is_finished());
}

fn cluster_recover(nodes: &Nodes, on: u64, arguments: &[&str]) -> Result<String, String> {
    run(&[&["cluster", "recover", "--data-dir", nodes.dir(on).to_str().unwrap()], arguments].concat())
}

#[tokio::test]
async fn ranges_of_a_lost_region_go_on_from_their_learner_or_empty() {
    let (mut nodes, client) = table_in_us().await;
    value(&client, "ALTER TABLESPACE us SET (regions = 'us,eu')").await;
    value(&client, "CREATE TABLESPACE only_us WITH (regions = 'us', replicas = 1)").await;
    value(&client, "CREATE TABLE lost (k int PRIMARY KEY) TABLESPACE only_us; INSERT INTO lost VALUES (1)")
        .await;
    becomes(&client, VOTERS, "2 true").await;
    await_each_range(&nodes, &client, &[1, 2], "phantomdb_replicas_fetched_total ").await;
    becomes(
        &client,
        "SELECT DISTINCT voters || learners FROM pg_ranges WHERE 'lost' = ANY (tables::text[])",
        "{3}",
    )
    .await;
    assert_eq!(value(&client, "SELECT k FROM lost WHERE k = 1").await, "1");
    assert!(cluster_recover(&nodes, 1, &["--lost-nodes=3"]).unwrap_err().contains("node 3 is live"));

    nodes.kill(3);
    assert_eq!(error(&client, "UPDATE t SET v = v WHERE k = 1").await, "58000");
    let report = cluster_recover(&nodes, 2, &["--lost-nodes=3"]).unwrap();
    assert!(
        [
            "keeps what node",
            "loses all its rows\n    table postgres.public.lost\n",
            "    index t_v_key of table postgres.public.t\n",
            "Nothing was changed"
        ]
        .iter()
        .all(|it| report.contains(it)),
        "{report}"
    );
    let url = nodes.url("postgres", &[2]);
    for (option, ending) in [(None, "Nothing was changed"), (Some("--accept-data-loss"), "Done.")] {
        let words = ["cluster", "recover", "--lost-nodes=3", url.as_str()].into_iter().chain(option);
        let report = run(&Vec::from_iter(words)).unwrap();
        assert!(report.contains("table postgres.public.lost\n") && report.contains(ending), "{report}");
    }
    nodes.admin(2, &["decommission", "3"]).unwrap();
    for _ in 0..2 {
        assert_eq!(nodes.value(2, ROWS).await, ALL_ROWS);
        assert_eq!(nodes.value(2, "UPDATE t SET v = v WHERE k = 1 RETURNING v").await, "1");
        assert_eq!(nodes.value(2, "SELECT count(*) FROM lost WHERE k = 1").await, "0");
        // Both get new addresses, and the only voter looks for nobody: the other one has to find it.
        let leader = nodes.leader().await;
        nodes.running.clear();
        [leader, 3 - leader].into_iter().for_each(|id| nodes.start(id));
    }
}

#[tokio::test]
async fn a_recovery_invalidates_indexes_and_foreign_keys_until_they_are_repaired() {
    const INVALID_KEYS: &str = "SELECT string_agg(conname, ' ') FROM pg_constraint WHERE NOT convalidated";
    let (mut nodes, client) = two_regions().await;
    let tables = "CREATE TABLE parent (k int PRIMARY KEY, code int) TABLESPACE us;
        CREATE UNIQUE INDEX kept_entries ON parent (code) TABLESPACE pg_default;
        CREATE TABLE orphans (k int REFERENCES parent); CREATE TABLE childless (code int REFERENCES parent (code));
        INSERT INTO parent VALUES (1, 10); INSERT INTO orphans VALUES (1);
        CREATE TABLE big (k int PRIMARY KEY, v int, n int); INSERT INTO big SELECT n, n FROM generate_series(1, 6000) n;
        CREATE UNIQUE INDEX lost_entries ON big (v) TABLESPACE us;
        CREATE TABLE referring (v int REFERENCES big (v))";
    value(&client, tables).await;
    becomes(&client, "SELECT bool_and(state = 'ok') FROM pg_ranges", "t").await;
    nodes.kill(3);
    becomes(&client, "SELECT count(*) FROM pg_nodes WHERE live", 2).await;
    cluster_recover(&nodes, 1, &["--lost-nodes=3", "--accept-data-loss"]).unwrap();

    // One index cannot be rebuilt while its region has no node, so it shows that the marks survive a crash.
    let leader = nodes.leader().await;
    nodes.kill(leader);
    nodes.start(leader);
    let client = nodes.client(leader).await;
    becomes(&client, INVALID_INDEXES, "lost_entries").await;
    assert_eq!(value(&client, "SELECT k FROM big WHERE v = 7").await, "7");
    for refused in [
        "INSERT INTO big VALUES (0, 7)",
        "UPDATE big SET v = 7 WHERE k = 1",
        "DELETE FROM big WHERE k = 8",
        "INSERT INTO referring VALUES (7)",
    ] {
        assert_eq!(error(&client, refused).await, "55000", "{refused}");
    }
    becomes(&client, INVALID_KEYS, "orphans_k_fkey").await;
    assert_eq!(error(&client, "INSERT INTO childless VALUES (10)").await, "23503");
    value(&client, "INSERT INTO parent VALUES (2, 10); UPDATE big SET n = 1 WHERE k = 9").await;

    value(&client, "ALTER TABLESPACE us RESET (regions)").await;
    becomes(&client, INVALID_INDEXES, "").await;
    assert_eq!(error(&client, "INSERT INTO big VALUES (0, 7)").await, "23505");
    value(
        &client,
        "DELETE FROM big WHERE k = 8; INSERT INTO big VALUES (0, 8); INSERT INTO referring VALUES (7)",
    )
    .await;
    assert!(nodes.running.values().all(|node| !node.log().contains("rebuild the index t_v_key")));
}

#[tokio::test]
async fn the_time_before_a_recovery_cannot_be_read() {
    let (mut nodes, client) = two_regions().await;
    // Without an index the recovery changes no descriptor, so the catalog of the earlier time stays known.
    value(&client, "CREATE TABLE lost TABLESPACE us AS SELECT 7 AS v").await;
    let before = value(&client, "SELECT clock_timestamp() FROM pg_sleep(0.01)").await;
    let read = |time: &str| format!("SELECT count(*) FROM lost AS OF SYSTEM TIME '{time}'");
    assert_eq!(value(&client, &read(&before)).await, "1");
    nodes.kill(3);
    becomes(&client, "SELECT count(*) FROM pg_nodes WHERE live", 2).await;
    cluster_recover(&nodes, 1, &["--lost-nodes=3", "--accept-data-loss"]).unwrap();

    for node in [1, 2] {
        // The recovery ends with a failover, which can end a session.
        for statement in [read(&before), format!("BEGIN AS OF SYSTEM TIME '{before}'")] {
            let is_refused = async || {
                let refusal = nodes.client(node).await.batch_execute(&statement).await.unwrap_err();
                (code(&refusal) == "72000").then(|| format!("{refusal:?}"))
            };
            let refusal = comes("the refusal", is_refused).await;
            assert!(refusal.contains("precedes a recovery with data loss"), "{refusal}");
        }
        let is_read = async || nodes.client(node).await.batch_execute(&read("-1ms")).await.ok();
        comes("a later time", is_read).await;
    }
}

#[tokio::test]
async fn the_archive_goes_on_without_a_lost_range_and_begins_anew_after_its_recovery() {
    let ((mut nodes, client), location) = (table_in_us().await, tempfile::tempdir().unwrap());
    let location = location.path().to_str().unwrap();
    value(&client, "CREATE TABLE kept AS SELECT 1 AS k").await;
    let voters = "SELECT DISTINCT cardinality(voters) FROM pg_ranges WHERE 'kept' = ANY (tables::text[])";
    becomes(&client, voters, 3).await;
    value(&client, &format!("CREATE BACKUP SCHEDULE hourly TO '{location}'")).await;
    becomes(&client, "SELECT last_backup IS NOT NULL FROM pg_backup_schedules", "t").await;
    let restored_rows = async |client: &Client, table: &str| {
        value(client, &format!("BEGIN; RESTORE TABLE {table} AS restored FROM '{location}'")).await;
        let rows = value(client, "SELECT count(*) FROM restored").await;
        value(client, "ROLLBACK").await;
        rows
    };

    // The table is restored while its region has no node.
    value(&client, "ALTER TABLESPACE us SET (strict = off)").await;
    // After a failover the archive has to read all ranges.
    nodes.kill(3);
    let leader = nodes.leader().await;
    nodes.kill(leader);
    nodes.start(leader);
    let client = nodes.client(leader).await;
    value(&client, "INSERT INTO kept VALUES (2)").await;
    becomes(&client, "SELECT count(*) FROM pg_backup_schedules WHERE error ~ 'other ranges'", 1).await;
    comes("the new row in the archive", async || (restored_rows(&client, "kept").await == "2").then_some(()))
        .await;
    assert_eq!(restored_rows(&client, "t").await, "4000");

    let lost_at = value(&client, "SELECT now()").await;
    cluster_recover(&nodes, 1, &["--lost-nodes=3", "--accept-data-loss"]).unwrap();
    let has_backup = format!("SELECT FROM pg_backup_schedules WHERE last_full_backup > '{lost_at}'");
    // The hand-over ends the statements that run.
    comes("a full backup", async || nodes.client(1).await.query_one(&has_backup, &[]).await.ok()).await;
    assert_eq!(restored_rows(&nodes.client(1).await, "t").await, "0");
    run(&["backup", "verify", location]).unwrap();
}

#[tokio::test]
async fn every_node_writes_its_share_of_a_backup_that_restores_on_one() {
    const SUM: &str = "SELECT count(*) || ' ' || sum(hashtext(k || v)) FROM big";
    let (mut nodes, location) = (Nodes::three(OPTIONS).await, tempfile::tempdir().unwrap());
    let (client, location) = (nodes.client(1).await, location.path().to_str().unwrap());
    value(&client, "CREATE TABLE big (k int PRIMARY KEY, v text) WITH (replicas = 1)").await;
    value(&client, "SELECT pg_split_range('big', n) FROM generate_series(1000, 5000, 1000) n").await;
    let text = "(SELECT string_agg(md5(n || ' ' || m), '') FROM generate_series(1, 100) m)";
    for first in [0, 1000, 2000, 3000, 4000, 5000] {
        value(
            &client,
            &format!("INSERT INTO big SELECT n, {text} FROM generate_series({first}, {first} + 999) n"),
        )
        .await;
    }
    let holders = "SELECT count(DISTINCT voters) || ' ' || bool_and(state = 'ok' AND bytes > 1 << 20) \
                   FROM pg_ranges WHERE 'big' = ANY (tables::text[])";
    becomes(&client, holders, "3 true").await;

    let backup = format!("BACKUP CLUSTER TO '{location}' WITH (incremental)");
    value(&client, &backup).await;
    for id in [2, 3] {
        assert!(nodes.running[&id].log().contains("has written a share of a backup"), "node {id}");
    }
    // Around the bounds of the shares, which then move.
    value(&client, "DELETE FROM big WHERE k % 1000 IN (0, 999); UPDATE big SET v = 'new' WHERE k % 500 = 7")
        .await;
    value(&client, "SELECT pg_split_range('big', 2503)").await;
    becomes(&client, holders, "3 true").await;
    value(&client, &backup).await;
    let sum = value(&client, SUM).await;
    value(&client, &format!("RESTORE DATABASE postgres AS copy FROM '{location}'")).await;
    let copy = connect(nodes.running[&2].login().dbname("copy")).await.unwrap();
    assert_eq!(value(&copy, SUM).await, sum);

    nodes.running.clear();
    run(&["backup", "verify", location]).unwrap();
    let mut restored = Nodes::new(OPTIONS);
    run(&["restore", "--from", location, "--data-dir", restored.dir(1).to_str().unwrap()]).unwrap();
    restored.start(1);
    assert_eq!(restored.value(1, SUM).await, sum);
}

#[tokio::test]
async fn a_gateway_reads_a_stale_snapshot_only_where_a_query_allows_it() {
    let mut nodes = Nodes::new(&["--insecure", "--spread=always"]);
    (1..=3).for_each(|id| nodes.start(id));
    nodes.have_voters(&[1, 2, 3]).await;
    let writer = nodes.client(1).await;
    value(&writer, "CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0)").await;
    becomes(&writer, "SELECT count(*) FROM pg_nodes WHERE gateway", 2).await;
    let reader = nodes.client(2).await;
    value(&reader, "SET phantom.read_from = any; SET phantom.max_staleness = '5min'").await;
    let read = "SELECT v FROM t WHERE k = 1";
    let mut written = String::new();
    // The first snapshot is closed in the background.
    for _ in 0..200 {
        written = value(&writer, "UPDATE t SET v = v + 1 RETURNING v").await;
        if value(&reader, read).await != written {
            break;
        }
    }
    assert_ne!(value(&reader, read).await, written);
    assert_eq!(value(&reader, &format!("{read} FOR SHARE")).await, written);
    value(&reader, "BEGIN").await;
    assert_eq!(value(&reader, read).await, written);
    value(&reader, "COMMIT").await;
    value(&writer, "ALTER TABLE t ADD w int").await;
    assert_eq!(value(&reader, read).await, written);
}
