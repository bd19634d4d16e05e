//! Statements over rows that another node leads: how many messages they send, and that the savings change no result.

use super::nodes::{Nodes, metric};
use super::spread::{becomes, error, local_client, move_leader};
use crate::process::harness::{code, comes, value};
use tokio_postgres::Client;

const WAITING: &str = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'transactionid'";

/// Node `near` runs the sessions. The rows of `items` and their unique keys are led by `far`, and all else by the meta leader.
struct Cluster {
    nodes: Nodes,
    admin: Client,
    near: u64,
    far: u64,
}

impl Cluster {
    async fn start() -> Cluster {
        let nodes = Nodes::three(&["--insecure", "--spread=auto"]).await;
        let [leader, near, far] = nodes.parts().await;
        let admin = local_client(&nodes, leader).await;
        value(&admin, "CREATE TABLE items (k int PRIMARY KEY, n int, u int, UNIQUE (k, u))").await;
        let range = value(&admin, "SELECT pg_split_range('items', 1)").await;
        move_leader(&admin, &range, far).await;
        Cluster { nodes, admin, near, far }
    }

    fn count(&self, name: &str) -> f64 {
        metric(&self.nodes.running[&self.near], name)
    }

    /// Runs a statement on `near`. Returns the number of its rows, and of its requests to other nodes.
    async fn cost(&self, client: &Client, statement: &str) -> (u64, u64) {
        let before = self.count("phantomdb_txn_remote_requests_total ");
        let rows = client.execute(statement, &[]).await.unwrap();
        (rows, (self.count("phantomdb_txn_remote_requests_total ") - before) as u64)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_by_key_takes_one_request_and_locks_only_a_row_that_it_changes() {
    let cluster = Cluster::start().await;
    let (client, other) =
        (local_client(&cluster.nodes, cluster.near).await, local_client(&cluster.nodes, cluster.far).await);
    value(&other, "CREATE TABLE posts (k int PRIMARY KEY, n int); SET lock_timeout = '10s'").await;
    let range = value(&cluster.admin, "SELECT pg_split_range('posts', 0)").await;
    move_leader(&cluster.admin, &range, cluster.far).await;
    value(&client, "INSERT INTO posts VALUES (0, 0)").await;
    value(&client, "BEGIN; UPDATE posts SET n = 0 WHERE k = 0").await;
    value(&other, "INSERT INTO posts SELECT generate_series(1, 6), 0").await;
    for (statement, rows, requests) in [
        ("UPDATE posts SET n = n + 1 WHERE k = 1", 1, 1),
        ("UPDATE posts SET n = n + 1 WHERE k = 1", 1, 0),
        ("UPDATE posts SET n = 1 WHERE k = 2 AND n = 0", 1, 1),
        ("DELETE FROM posts WHERE k = 3", 1, 1),
        ("UPDATE posts SET n = 1 WHERE k = 3", 0, 0),
        ("UPDATE posts SET n = 1 WHERE k = 4 AND n = 9", 0, 1),
    ] {
        assert_eq!(cluster.cost(&client, statement).await, (rows, requests), "{statement}");
    }
    value(&other, "SELECT k FROM posts WHERE k = 4 FOR UPDATE NOWAIT").await;
    assert_eq!(cluster.cost(&client, "DELETE FROM posts WHERE k = 7").await, (0, 1));

    // A row that is not committed is not waited for.
    value(&other, "BEGIN; INSERT INTO posts VALUES (7, 0)").await;
    assert_eq!(cluster.cost(&client, "DELETE FROM posts WHERE k = 7").await.0, 0);

    // A rollback forgets the row along with its lock.
    value(&client, "SAVEPOINT s; UPDATE posts SET n = 1 WHERE k = 5; ROLLBACK TO s").await;
    value(&other, "UPDATE posts SET n = 10 WHERE k = 5; COMMIT").await;
    value(&client, "UPDATE posts SET n = n + 1 WHERE k = 5; COMMIT").await;
    assert_eq!(value(&other, "SELECT array_agg(n ORDER BY k) FROM posts").await, "{0,2,1,0,11,0,0}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_statement_over_a_thousand_rows_locks_them_with_few_messages() {
    let cluster = Cluster::start().await;
    let client = local_client(&cluster.nodes, cluster.near).await;
    value(&client, "CREATE TABLE codes (k int PRIMARY KEY, code int UNIQUE)").await;
    value(&client, "CREATE TABLE uses (code int REFERENCES codes (code))").await;
    value(&client, "CREATE TABLE later (code int REFERENCES codes INITIALLY DEFERRED)").await;
    let listed: Vec<String> = (501..=1500).map(|k| format!("({k}, {k})")).collect();
    let upsert = format!(
        "INSERT INTO codes VALUES {} ON CONFLICT (code) DO UPDATE SET code = excluded.code",
        listed.join(",")
    );
    for (statement, rows) in [
        ("INSERT INTO items SELECT g, 0, g FROM generate_series(1, 1000) g", 1000),
        ("UPDATE items SET n = n + 1", 1000),
        ("UPDATE items SET u = -u", 1000),
        ("UPDATE items SET n = n + g FROM generate_series(1, 1000) g WHERE k = g", 1000),
        ("SELECT * FROM items WHERE n > 0 FOR UPDATE", 1000),
        ("SELECT * FROM items ORDER BY n DESC FOR SHARE", 1000),
        ("INSERT INTO items SELECT g, 0, g FROM generate_series(501, 1500) g ON CONFLICT DO NOTHING", 500),
        (
            "MERGE INTO items USING generate_series(1001, 2000) g ON k = g WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (g, 0, g)",
            1000,
        ),
        ("DELETE FROM items WHERE k <= 1000", 1000),
        ("INSERT INTO codes SELECT g, g FROM generate_series(1, 1000) g", 1000),
        (&upsert, 1000),
        ("INSERT INTO uses SELECT generate_series(1, 1000)", 1000),
        ("INSERT INTO later SELECT generate_series(1, 1000)", 1000),
    ] {
        let before = cluster.count("phantomdb_txn_remote_requests_total ");
        assert_eq!(client.execute(statement, &[]).await.unwrap(), rows, "{statement:.80}");
        let sent = cluster.count("phantomdb_txn_remote_requests_total ") - before;
        assert!((1.0..=10.0).contains(&sent), "{sent} requests for {statement:.80}");
    }
    let before = cluster.count("phantomdb_txn_remote_requests_total ");
    value(&client, "INSERT INTO items SELECT generate_series(10001, 40000)").await;
    let sent = cluster.count("phantomdb_txn_remote_requests_total ") - before;
    assert!(sent <= 60.0, "{sent} requests for a bulk load");
    for node in cluster.nodes.running.values() {
        comes("no locks", async || (metric(node, "phantomdb_txn_locked_rows ") == 0.0).then_some(())).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_statement_that_waits_holds_no_row_behind_the_one_it_waits_for() {
    let cluster = Cluster::start().await;
    let (waiter, holder) =
        (local_client(&cluster.nodes, cluster.near).await, local_client(&cluster.nodes, cluster.far).await);
    value(&holder, "INSERT INTO items SELECT g, 0, g FROM generate_series(-50, 100) g").await;
    value(&holder, "BEGIN; UPDATE items SET n = 10 WHERE k = 50").await;
    let (updated, ()) = tokio::join!(waiter.execute("UPDATE items SET n = n + 1", &[]), async {
        becomes(&cluster.admin, WAITING, 1).await;
        assert_eq!(error(&cluster.admin, "SELECT FROM items WHERE k = 49 FOR UPDATE NOWAIT").await, "55P03");
        value(&holder, "UPDATE items SET n = 10 WHERE k > 50; COMMIT").await;
    });
    assert_eq!(updated.unwrap(), 151);
    assert_eq!(value(&holder, "SELECT sum(n) FROM items").await, (151 + 51 * 10).to_string());

    value(&holder, "BEGIN; INSERT INTO items VALUES (150)").await;
    let insert = "INSERT INTO items SELECT generate_series(101, 200)";
    value(&waiter, "BEGIN").await;
    let (inserted, ()) = tokio::join!(waiter.execute(insert, &[]), async {
        becomes(&cluster.admin, WAITING, 1).await;
        value(&holder, "INSERT INTO items VALUES (151); COMMIT").await;
    });
    let taken = inserted.unwrap_err();
    assert_eq!(code(&taken), "23505");
    assert_eq!(taken.as_db_error().unwrap().detail(), Some("Key (k)=(150) already exists."));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_row_under_an_exclusion_constraint_waits_for_one_of_another_node() {
    let cluster = Cluster::start().await;
    let (first, second) =
        (local_client(&cluster.nodes, cluster.near).await, local_client(&cluster.nodes, cluster.far).await);
    value(&first, "CREATE TABLE stays (during int4range, EXCLUDE USING gist (during WITH &&))").await;
    value(&first, "BEGIN; INSERT INTO stays VALUES ('[1,5)')").await;
    value(&second, "BEGIN").await;
    let (refused, ()) = tokio::join!(error(&second, "INSERT INTO stays VALUES ('[4,9)')"), async {
        becomes(&cluster.admin, WAITING, 1).await;
        value(&first, "COMMIT").await;
    });
    assert_eq!(refused, "23P01");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_at_rest_is_read_without_a_message_until_it_changes() {
    let cluster = Cluster::start().await;
    let (reader, writer) =
        (local_client(&cluster.nodes, cluster.near).await, local_client(&cluster.nodes, cluster.far).await);
    let large = "UPDATE rates SET rate = 3; INSERT INTO rates SELECT generate_series(2, 30000), 0";
    value(&writer, "CREATE TABLE rates (k int PRIMARY KEY, rate int); INSERT INTO rates VALUES (1, 1)").await;
    let read = "SELECT rate FROM rates WHERE k = 1";
    for (change, rate) in [("UPDATE rates SET rate = 2", "2"), (large, "3")] {
        comes("a read lease", async || {
            let before = cluster.count("phantomdb_txn_remote_requests_total ");
            value(&reader, read).await;
            (cluster.count("phantomdb_txn_remote_requests_total ") == before).then_some(())
        })
        .await;
        value(&writer, change).await;
        assert_eq!(value(&reader, read).await, rate);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_local_commit_mark_stays_in_its_range_and_resolves_as_its_commit_ends() {
    let cluster = Cluster::start().await;
    let (resolver, writer) =
        (local_client(&cluster.nodes, cluster.near).await, local_client(&cluster.nodes, cluster.far).await);
    value(&writer, "INSERT INTO items VALUES (1, 0, 1)").await;
    let mark = async || {
        value(&writer, "BEGIN; UPDATE items SET n = n + 1 WHERE k = 1").await;
        let key = value(&writer, "SELECT 'pg_local:' || gen_random_uuid()").await;
        value(&writer, &format!("SELECT pg_commit_mark('{key}') WHERE now() IS NOT NULL")).await;
        format!("SELECT pg_commit_resolve('{key}')")
    };
    let total = |name: &str| cluster.nodes.running.values().map(|node| metric(node, name)).sum::<f64>();
    let costs =
        || ["phantomdb_txn_range_spanning_commits_total ", "phantomdb_txn_remote_requests_total "].map(total);
    let committed = comes("a mark that costs nothing", async || {
        let (before, resolve) = (costs(), mark().await);
        value(&writer, "COMMIT").await;
        (costs() == before).then_some(resolve)
    })
    .await;

    // The fence has to reach a gateway that holds a read lease.
    let open = mark().await;
    assert_eq!(value(&resolver, &open).await, "f");
    assert_eq!(error(&writer, "COMMIT").await, "40001");
    assert_eq!(value(&resolver, &committed).await, "t");

    for head_start in 0..20 {
        let resolve = mark().await;
        let (resolved, commit) = tokio::join!(value(&resolver, &resolve), async {
            tokio::time::sleep(std::time::Duration::from_millis(head_start)).await;
            writer.simple_query("COMMIT").await
        });
        let outcome = commit.map(drop).map_err(|error| code(&error));
        assert_eq!(outcome, if resolved == "t" { Ok(()) } else { Err("40001".to_owned()) });
    }
}
