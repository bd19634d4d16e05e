//! Queries that run on all nodes give the rows of one node, or an error.

use super::nodes::{INSECURE, Nodes, metric};
use super::spread::{becomes, error, local_client};
use crate::disclosure;
use crate::process::harness::{code, comes, value};
use tokio_postgres::{Client, SimpleQueryMessage};

const QUERIES: &str = "phantomdb_distributed_queries_total ";
const TASKS: &str = "phantomdb_distributed_tasks_total ";
const OPEN: &str = "phantomdb_distributed_open_queries ";

/// Large enough for several threads, and so for shuffles.
const TABLES: &str = "
    CREATE TABLE orders (id int PRIMARY KEY, customer int, total numeric, note text);
    CREATE TABLE lines (id int REFERENCES orders, line int, amount int, PRIMARY KEY (id, line));
    CREATE TABLE customers (id int PRIMARY KEY, name text);
    INSERT INTO customers SELECT n, 'customer ' || n FROM generate_series(1, 90) n;
    INSERT INTO orders SELECT n, nullif(n % 100, 7), n * 0.25, 'a note on order ' || n FROM generate_series(1, 52000) n;
    INSERT INTO lines SELECT n, l, n * l % 50021 FROM generate_series(1, 52000, 2) n, generate_series(1, 2) l;
    ANALYZE";
const SUM: &str = "SELECT count(*), sum(total) FROM orders";
const SHUFFLED: &str =
    "SELECT count(*), count(o.id), sum(amount) FROM orders o FULL JOIN lines ON o.id = amount";

/// Each query with the boundaries of its plan, from the top.
const PLANS: [(&str, &str); 9] = [
    (SUM, "Gather"),
    (SHUFFLED, "Gather Shuffle Shuffle"),
    ("SELECT id, upper(note) FROM orders WHERE id > 9 ORDER BY total DESC LIMIT 5 OFFSET 2", "Gather"),
    ("SELECT count(*) FROM (SELECT id FROM orders WHERE customer = 3 LIMIT 200) q", "Gather"),
    ("SELECT customer, avg(total), stddev(id) FROM orders GROUP BY 1 ORDER BY 1", "Gather Shuffle"),
    ("SELECT count(*), count(line) FROM orders LEFT JOIN lines USING (id)", "Gather"),
    ("SELECT id, sum(amount) FROM lines GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 3", "Gather"),
    ("SELECT sum(total), max(name) FROM orders JOIN customers c ON c.id = customer", "Gather Broadcast"),
    (
        "SELECT to_json(q) FROM (SELECT id AS n, customer FROM orders WHERE id % 9000 = 0) q ORDER BY n",
        "Gather",
    ),
];

async fn rows(client: &Client, query: &str) -> Vec<String> {
    let text = |message: SimpleQueryMessage| match message {
        SimpleQueryMessage::Row(row) => {
            Some((0..row.len()).map(|at| row.get(at).unwrap_or("null")).collect::<Vec<_>>().join("|"))
        }
        _ => None,
    };
    client.simple_query(query).await.unwrap().into_iter().filter_map(text).collect()
}

/// Its rows on one node, which are also those on all. Leaves `always` set.
async fn same_rows(client: &Client, query: &str) -> Vec<String> {
    let alone = rows(client, &format!("SET phantom.distribute = off; {query}")).await;
    assert_eq!(rows(client, &format!("SET phantom.distribute = always; {query}")).await, alone, "{query}");
    alone
}

async fn boundaries(client: &Client, query: &str) -> String {
    let plan = rows(client, &format!("EXPLAIN (COSTS OFF) {query}")).await;
    let steps = plan.iter().map(|line| line.trim_start_matches([' ', '-', '>']));
    steps.filter(|step| ["Gather", "Shuffle", "Broadcast"].contains(step)).collect::<Vec<_>>().join(" ")
}

/// Until the plans of a session have these nodes.
async fn runs_on(client: &Client, nodes: &str) {
    value(client, "SET phantom.distribute = always").await;
    let (explain, wanted) = (format!("EXPLAIN {SUM}"), format!("Nodes: {nodes}"));
    comes(&wanted, async || {
        rows(client, &explain).await.iter().any(|it| it.ends_with(&wanted)).then_some(())
    })
    .await;
}

async fn loaded(options: &'static [&'static str]) -> (Nodes, Client) {
    let nodes = Nodes::three(options).await;
    let client = nodes.client(1).await;
    value(&client, TABLES).await;
    runs_on(&client, "1, 2, 3").await;
    (nodes, client)
}

fn total(nodes: &Nodes, name: &str) -> f64 {
    nodes.running.values().map(|node| metric(node, name)).sum()
}

async fn nothing_is_left(nodes: &Nodes) {
    comes("the end of all queries", async || (total(nodes, OPEN) == 0.0).then_some(())).await;
}

/// Whether a statement has given tasks to another node.
async fn is_distributed(nodes: &Nodes, client: &Client, statement: &str) -> bool {
    let before = total(nodes, QUERIES);
    value(client, statement).await;
    total(nodes, QUERIES) > before
}

#[tokio::test]
async fn each_kind_of_plan_gives_the_rows_of_one_node() {
    let (nodes, client) = loaded(INSECURE).await;
    for (query, expected) in PLANS {
        assert!(!same_rows(&client, query).await.is_empty());
        assert_eq!(boundaries(&client, query).await, expected, "{query}");
    }
    let plan =
        rows(&client, &format!("EXPLAIN (ANALYZE, COSTS OFF, TIMING OFF) {SHUFFLED}")).await.join("\n");
    assert!(plan.contains("on lines (actual rows=52000 loops=1)") && plan.contains("Bytes Sent: "), "{plan}");
    assert_eq!(error(&client, "SELECT sum(1 / (id - 51000)) FROM orders").await, "22012");
    assert!(nodes.running.values().all(|node| metric(node, TASKS) > 0.0));
    value(&client, "RESET phantom.distribute").await;
    assert!(!is_distributed(&nodes, &client, SUM).await, "a short query pays for tasks");
    nothing_is_left(&nodes).await;
}

#[tokio::test]
async fn the_keys_of_a_small_join_reach_a_scan_below_a_shuffle() {
    let (nodes, client) = loaded(INSECURE).await;
    for (key, names, passing) in [("customer", "'customer 3', 'customer 90'", 1040), ("note", "'nobody'", 0)]
    {
        let own = if key == "note" { "name" } else { "id" };
        let query = format!(
            "SELECT name, n FROM customers c LEFT JOIN (SELECT {key} k, count(*) n FROM orders GROUP BY 1) o ON k = c.{own}
             WHERE name IN ({names}, 'customer 7') ORDER BY 1"
        );
        assert!(!same_rows(&client, &query).await.is_empty());
        let plan =
            rows(&client, &format!("EXPLAIN (ANALYZE, COSTS OFF, TIMING OFF) {query}")).await.join("\n");
        assert!(
            plan.contains("Shuffle") && plan.contains(&format!("on orders (actual rows={passing} ")),
            "{plan}"
        );
    }
    nothing_is_left(&nodes).await;
}

#[tokio::test]
async fn auto_distributes_a_scan_but_not_a_lookup() {
    let (nodes, client) = loaded(INSECURE).await;
    // So few rows are worth tasks only when other nodes store them.
    let table = "CREATE TABLE stock (item int, shop int, PRIMARY KEY (item, shop)) WITH (replicas = 1);
        INSERT INTO stock SELECT i, s FROM generate_series(1, 3000) i, generate_series(1, 50) s; ANALYZE stock";
    value(&client, table).await;
    value(&client, "SELECT pg_split_range('stock', n) FROM generate_series(500, 2500, 500) n").await;
    value(&client, "RESET phantom.distribute; SET phantom.executor = batch").await;
    let join =
        |column| format!("SELECT count(*) FROM stock JOIN customers ON id = {column} WHERE id % 40 = 0");
    comes("the moves", async || {
        (boundaries(&client, &join("shop")).await == "Gather Broadcast").then_some(())
    })
    .await;
    assert_eq!(value(&client, &join("shop")).await, "3000");
    assert!(!is_distributed(&nodes, &client, &join("item")).await);
}

#[tokio::test]
async fn a_join_scans_a_table_of_another_node_instead_of_a_round_trip_for_each_row() {
    let nodes = Nodes::three(&["--insecure", "--spread=always"]).await;
    let tables = "CREATE TABLE price (item int PRIMARY KEY, cents int) WITH (replicas = 1);
        INSERT INTO price SELECT n, n FROM generate_series(1, 2000) n; ANALYZE price";
    let client = nodes.client(1).await;
    value(&client, tables).await;
    let join = "SELECT sum(cents) FROM generate_series(1, 50) n JOIN price ON item = n * 37 % 2000";
    comes("a lookup on the node that has the table, and a hash join on the others", async || {
        let mut hashed = 0;
        for node in 1..=3 {
            let gateway = local_client(&nodes, node).await;
            assert_eq!(value(&gateway, join).await, "47175");
            hashed +=
                u8::from(rows(&gateway, &format!("EXPLAIN {join}")).await.concat().contains("Hash Join"));
        }
        (hashed == 2).then_some(())
    })
    .await;
}

#[tokio::test]
async fn tasks_have_the_snapshot_role_and_settings_of_their_statement() {
    let (nodes, client) = loaded(INSECURE).await;
    let policy = "CREATE ROLE clerk; GRANT SELECT ON orders TO clerk; ALTER TABLE orders ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON orders USING (customer = current_setting('app.customer')::int AND current_user = 'clerk')";
    value(&client, policy).await;
    value(
        &client,
        "SET ROLE clerk; SET app.customer = 5; SET TimeZone = 'Asia/Kathmandu'; SET DateStyle = German",
    )
    .await;
    let query =
        "SELECT count(*), max(to_timestamp(id)::text), max(now() + id * interval '0') = now() FROM orders";
    assert_eq!(same_rows(&client, query).await, ["520|01.01.1970 19:55:05 +0530|t"]);
    assert!(is_distributed(&nodes, &client, query).await);

    value(&client, "RESET ROLE; BEGIN ISOLATION LEVEL REPEATABLE READ").await;
    let before = same_rows(&client, SUM).await;
    nodes.value(2, "DELETE FROM orders WHERE id % 2 = 0").await;
    assert_eq!(same_rows(&client, SUM).await, before);
    for statement in [
        "SELECT n FROM (VALUES (1)) v (n) GROUP BY 1 HAVING max(n) < (SELECT avg(customer) FROM orders)",
        "CREATE TABLE copied AS SELECT DISTINCT id FROM orders",
        "INSERT INTO copied SELECT DISTINCT id FROM orders",
        "CREATE MATERIALIZED VIEW m AS SELECT DISTINCT id FROM orders",
    ] {
        assert!(is_distributed(&nodes, &client, statement).await, "{statement}");
    }
    // Only this node has its own writes.
    assert!(!is_distributed(&nodes, &client, "SELECT count(*) FROM copied").await);
    assert_eq!(value(&client, "SELECT count(*) FROM copied").await, "104000");
    value(&client, "COMMIT; INSERT INTO orders VALUES (0)").await;
    assert_eq!(same_rows(&client, "SELECT count(*) FROM orders").await, ["26001"]);
    assert!(
        !is_distributed(&nodes, &client, &format!("BEGIN ISOLATION LEVEL SERIALIZABLE; {SUM}; COMMIT")).await
    );
}

#[tokio::test]
async fn a_node_that_fails_before_the_first_row_is_left_out() {
    let (mut nodes, client) = loaded(INSECURE).await;
    let expected = same_rows(&client, SHUFFLED).await;
    nodes.running[&3].signal(libc::SIGSTOP);
    assert_eq!(rows(&client, SHUFFLED).await, expected);
    nodes.running[&3].signal(libc::SIGCONT);
    runs_on(&client, "1, 2, 3").await;
    nodes.kill(2);
    assert_eq!(rows(&client, SHUFFLED).await, expected);
    nodes.start(2);
    runs_on(&client, "1, 2, 3").await;
    assert_eq!(rows(&client, SHUFFLED).await, expected);
    nothing_is_left(&nodes).await;
}

#[tokio::test]
async fn a_node_that_fails_after_the_first_row_fails_the_statement() {
    let (mut nodes, client) = loaded(INSECURE).await;
    let cursor = "BEGIN; DECLARE c CURSOR FOR SELECT o.note FROM orders o JOIN lines ON customer = amount % 100; FETCH c";
    value(&client, cursor).await;
    assert!(metric(&nodes.running[&3], OPEN) > 0.0, "the tasks have not waited for the client");
    nodes.kill(3);
    assert_eq!(code(&client.simple_query("MOVE ALL c").await.unwrap_err()), "40001");
    value(&client, "ROLLBACK").await;
    nothing_is_left(&nodes).await;
}

#[tokio::test]
async fn timeouts_and_the_death_of_the_coordinator_end_all_tasks() {
    let (mut nodes, client) = loaded(INSECURE).await;
    let endless = "SELECT count(*) FROM orders o, lines l WHERE md5(o.note || l.amount) = ''";
    for millis in (1..200).step_by(9) {
        assert_eq!(error(&client, &format!("SET statement_timeout = {millis}; {endless}")).await, "57014");
    }
    assert!(metric(&nodes.running[&2], TASKS) > 0.0);
    nothing_is_left(&nodes).await;
    let shuffled = "SELECT max(t) FROM (SELECT DISTINCT note || line || l.id t FROM orders JOIN lines l ON customer = amount % 100) q";
    for millis in 1..60 {
        assert_eq!(error(&client, &format!("SET statement_timeout = {millis}; {shuffled}")).await, "57014");
    }
    nothing_is_left(&nodes).await;
    let running = tokio::spawn(async move { client.simple_query(endless).await.is_err() });
    comes("its tasks", async || (metric(&nodes.running[&3], OPEN) > 0.0).then_some(())).await;
    nodes.kill(1);
    assert!(running.await.unwrap());
    nothing_is_left(&nodes).await;
}

#[tokio::test]
async fn a_plan_that_tasks_cannot_take_runs_again_in_another_way() {
    let (nodes, client) = loaded(INSECURE).await;
    // Estimated at 32 bytes a row, and in fact 25 MB in the first task.
    let wide =
        "SELECT DISTINCT id, repeat(note, 1 + 2200 * (id < 600)::int) AS text FROM orders WHERE id < 2000";
    let broadcast = format!("SELECT max(length(text || line)) FROM lines JOIN ({wide}) w ON w.id = amount");
    let names: String = (1..=40).map(|n| format!(" || c{n}.name")).collect();
    let joins: String =
        (1..=40).map(|n| format!(" LEFT JOIN customers c{n} ON c{n}.id = customer + {n}")).collect();
    for query in [broadcast, format!("SELECT sum(length(note{names})) FROM orders{joins}")] {
        let before = total(&nodes, "phantomdb_distributed_retries_total ");
        same_rows(&client, &query).await;
        assert!(total(&nodes, "phantomdb_distributed_retries_total ") > before, "{query}");
    }
    nothing_is_left(&nodes).await;
}

#[tokio::test]
async fn a_follower_read_keeps_off_the_leader() {
    let (nodes, client) = loaded(INSECURE).await;
    let expected = same_rows(&client, SHUFFLED).await;
    value(&client, "SET phantom.read_from = follower").await;
    comes("a follower's result", async || {
        let before = metric(&nodes.running[&1], TASKS);
        assert_eq!(rows(&client, SHUFFLED).await, expected);
        let is_coordinated = metric(&nodes.running[&2], QUERIES) + metric(&nodes.running[&3], QUERIES) > 0.0;
        (is_coordinated && metric(&nodes.running[&1], TASKS) == before).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_gateway_coordinates_over_placed_ranges_that_move() {
    let (mut nodes, client) = loaded(&["--insecure", "--spread=always"]).await;
    value(&client, "SELECT pg_split_range('orders', n) FROM generate_series(10000, 40000, 10000) n").await;
    (4..=5).for_each(|id| nodes.start(id));
    let gateway = local_client(&nodes, 2).await;
    value(&client, "ALTER TABLE orders SET (replicas = 1); ALTER TABLE lines SET (replicas = 1)").await;
    let is_moving = "SELECT bool_or(state <> 'ok' OR cardinality(voters) > 1) FROM pg_ranges WHERE 'orders' = ANY (tables::text[])";
    comes("the last move", async || {
        same_rows(&gateway, SHUFFLED).await;
        (value(&client, is_moving).await == "f").then_some(())
    })
    .await;
    becomes(&client, "SELECT count(*) FROM pg_nodes WHERE gateway", 4).await;
    runs_on(&gateway, "1, 2, 3, 4, 5").await;
    for (query, _) in PLANS {
        same_rows(&gateway, query).await;
    }
    assert!(metric(&nodes.running[&2], QUERIES) > 0.0 && metric(&nodes.running[&5], TASKS) > 0.0);
    nothing_is_left(&nodes).await;
}

#[tokio::test]
async fn distributed_plans_show_hidden_values_only_to_their_owner() {
    let nodes = Nodes::three(INSECURE).await;
    let (owner, reader) = (nodes.client(1).await, nodes.client(1).await);
    value(&owner, disclosure::SCHEMA).await;
    for (client, role) in [(&owner, "keeper"), (&reader, "reader")] {
        value(client, &format!("SET SESSION AUTHORIZATION {role}; SET phantom.distribute = always")).await;
        let explain = "SET LOCAL phantom.executor = batch; EXPLAIN ANALYZE SELECT count(*) FROM writable";
        let plan = comes("a distributed plan", async || {
            Some(rows(client, explain).await.concat()).filter(|plan| plan.contains("Nodes: 1, 2, 3"))
        })
        .await;
        assert_eq!(plan.contains("Bytes Sent"), role == "keeper", "{plan}");
    }
    let before = total(&nodes, QUERIES);
    disclosure::run_generated(&owner, &reader, 12, &["batch plan"]).await;
    assert!(total(&nodes, QUERIES) > before);
}
