//! Clusters whose followers run sessions and lead ranges.

use super::nodes::{INSECURE, Nodes, metric};
use crate::process::harness::{code, comes, connect, value};
use launcher::wire::{Target, Wire, frontend};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_postgres::{Client, NoTls};

const ALWAYS: &[&str] = &["--insecure", "--spread=always"];
const NODE: &str = "SELECT pg_backend_node()";
const GATEWAYS: &str = "SELECT count(*) FROM pg_nodes WHERE gateway";

pub(super) async fn becomes(client: &Client, query: &str, wanted: impl ToString) {
    let wanted = wanted.to_string();
    comes(&format!("{wanted} from {query}"), async || (value(client, query).await == wanted).then_some(()))
        .await;
}

pub(super) async fn error(client: &Client, query: &str) -> String {
    code(&client.simple_query(query).await.unwrap_err())
}

async fn configure(client: &Client, setting: &str) {
    value(client, &format!("ALTER SYSTEM SET {setting}")).await;
    value(client, "SELECT pg_reload_conf()").await;
}

/// A session that runs on the node of its client, and stays there.
pub(super) async fn local_client(nodes: &Nodes, node: u64) -> Client {
    let client = nodes.client(node).await;
    value(&client, "SET phantom.follow_data = off").await;
    becomes(&client, NODE, node).await;
    client
}

/// Counters 1 to 3. Returns the ranges of the last two; the first stays with the meta leader.
async fn counters(client: &Client) -> [String; 2] {
    value(client, "CREATE TABLE counters (k int PRIMARY KEY, n int)").await;
    value(client, "INSERT INTO counters SELECT generate_series(1, 3), 0").await;
    let second = value(client, "SELECT pg_split_range('counters', 2)").await;
    [second, value(client, "SELECT pg_split_range('counters', 3)").await]
}

pub(super) async fn move_leader(client: &Client, range: &str, node: u64) {
    value(client, &format!("SELECT pg_move_leader({range}, {node})")).await;
}

fn leader_of(range: &str) -> String {
    format!("SELECT leader FROM pg_ranges WHERE id = {range}")
}

/// Two clients a node increment counters, and fail the test at any error.
struct Load {
    stop: watch::Sender<bool>,
    done: Arc<watch::Sender<u64>>,
    writers: Vec<JoinHandle<()>>,
}

impl Load {
    async fn start(nodes: &Nodes, through: &[u64]) -> Load {
        let mut load = Load { stop: watch::Sender::new(false), done: Arc::default(), writers: vec![] };
        for (node, k) in through.iter().chain(through).zip([3, 2, 1, 2, 3, 3]) {
            let (client, stopped, done) =
                (nodes.client(*node).await, load.stop.subscribe(), load.done.clone());
            load.writers.push(tokio::spawn(async move {
                let update = client.prepare("UPDATE counters SET n = n + 1 WHERE k = $1").await.unwrap();
                while !*stopped.borrow() {
                    assert_eq!(client.execute(&update, &[&k]).await.unwrap(), 1);
                    done.send_modify(|done| *done += 1);
                }
            }));
        }
        load
    }

    async fn goes_on(&self) {
        let before = *self.done.borrow();
        comes("more commits", async || (*self.done.borrow() >= before + 20).then_some(())).await;
    }

    async fn verify(self, client: &Client) {
        self.stop.send_replace(true);
        futures::future::try_join_all(self.writers).await.unwrap();
        let done = self.done.borrow().to_string();
        assert_eq!(value(client, "SELECT sum(n) FROM counters").await, done);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_spreads_and_gathers_under_load_and_ends_no_session() {
    let nodes = Nodes::three(INSECURE).await;
    let [leader, a, b] = nodes.parts().await;
    let admin = local_client(&nodes, leader).await;
    counters(&admin).await;
    assert_eq!(nodes.value(a, NODE).await, leader.to_string());
    let load = Load::start(&nodes, &[leader, a, b]).await;

    configure(&admin, "phantom.spread = always").await;
    becomes(&admin, "SELECT count(DISTINCT leader) FROM pg_ranges", 3).await;
    let (bound, free) = (local_client(&nodes, a).await, local_client(&nodes, b).await);
    value(&bound, "CREATE TEMP TABLE mine AS SELECT 7 AS v").await;
    let seen = "SELECT count(*) FILTER (WHERE gateway) || ' ' || sum(led_ranges) || ' ' || sum(sessions) FROM pg_nodes";
    becomes(&free, seen, "2 5 9").await;
    assert!(nodes.running[&a].page("/ready").starts_with("HTTP/1.1 200"));
    load.goes_on().await;

    configure(&free, "phantom.spread = off").await;
    becomes(&admin, "SELECT count(DISTINCT leader) FROM pg_ranges", 1).await;
    becomes(&free, NODE, leader).await;
    becomes(&admin, GATEWAYS, 1).await;
    assert_eq!(value(&bound, "SELECT v || ' ' || pg_backend_node() FROM mine").await, format!("7 {a}"));
    value(&bound, "DROP TABLE mine").await;
    becomes(&admin, GATEWAYS, 0).await;
    assert_eq!(value(&bound, NODE).await, leader.to_string());
    load.verify(&admin).await;
    let decisions = |action| format!("phantomdb_balancer_decisions_total{{action=\"{action}\"}} ");
    assert_eq!(
        ["spread", "gather"].map(|action| metric(&nodes.running[&leader], &decisions(action))),
        [1.0; 2]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn leaders_move_under_load_from_any_node_and_fail_no_statement() {
    let nodes = Nodes::three(&["--insecure", "--spread=auto"]).await;
    let [leader, a, b] = nodes.parts().await;
    let admin = local_client(&nodes, leader).await;
    let [second, third] = counters(&admin).await;
    let load = Load::start(&nodes, &[leader, a, b]).await;
    move_leader(&admin, &second, a).await;
    let remote = local_client(&nodes, b).await;
    for (node, client) in [a, b, leader].into_iter().cycle().zip([&admin, &remote].repeat(6)) {
        move_leader(client, &third, node).await;
        load.goes_on().await;
        assert_eq!(value(client, &leader_of(&third)).await, node.to_string());
    }
    let fourth = value(&remote, "SELECT pg_split_range('counters', 4)").await;
    becomes(&remote, &leader_of(&fourth), leader).await;
    becomes(&remote, &leader_of(&second), a).await;
    // A new range has no gateway, and so its Raft leader comes to the meta leader too.
    move_leader(&admin, &fourth, b).await;
    let fifth = value(&remote, "SELECT pg_split_range('counters', 5)").await;
    becomes(&remote, &leader_of(&fifth), leader).await;
    load.verify(&remote).await;

    for (arguments, wanted) in
        [("99, 1", "42704"), ("2, 99", "42704"), ("-1, 1", "42704"), (&format!("2, {a}"), "55000")]
    {
        assert_eq!(error(&remote, &format!("SELECT pg_move_leader({arguments})")).await, wanted);
    }
    let again = format!("SELECT pg_move_leader({third}, {a})");
    value(&remote, "CREATE ROLE ann; SET ROLE ann").await;
    assert_eq!(error(&remote, &again).await, "42501");
    configure(&admin, "phantom.spread = off").await;
    assert_eq!(error(&admin, &again).await, "55000");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_range_of_large_objects_cannot_get_another_leader() {
    let nodes = Nodes::three(&["--insecure", "--range-size=1MiB"]).await;
    let [leader, a, _] = nodes.parts().await;
    let admin = nodes.client(leader).await;
    let noise = "SELECT string_agg(uuid_send(gen_random_uuid()), '') FROM generate_series(1, 200000)";
    value(&admin, &format!("SELECT lo_from_bytea(0, ({noise}))")).await;
    becomes(&admin, "SELECT count(*) > 3 FROM pg_ranges", "t").await;
    // The one that ends first cannot have the keys of tables.
    let range = value(&admin, "SELECT id FROM pg_ranges WHERE id > 2 ORDER BY start_key LIMIT 1").await;
    assert_eq!(error(&admin, &format!("SELECT pg_move_leader({range}, {a})")).await, "55000");
    assert_eq!(value(&admin, &leader_of(&range)).await, leader.to_string());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_follows_its_data_unnoticed() {
    let nodes = Nodes::three(ALWAYS).await;
    let [leader, a, b] = nodes.parts().await;
    let admin = local_client(&nodes, leader).await;
    let [range, _] = counters(&admin).await;
    let (client, bound) = (local_client(&nodes, a).await, local_client(&nodes, a).await);
    value(&client, "CREATE SEQUENCE s START 41").await;
    value(&client, "RESET phantom.follow_data; SELECT nextval('s')").await;
    value(&bound, "RESET phantom.follow_data; LISTEN news").await;
    let state = "SELECT format('%s %s %s %s', currval('s'), lastval(), pid, backend_start)
                 FROM pg_stat_activity WHERE pid = pg_backend_pid()";
    let before = value(&client, state).await;
    let write = "UPDATE counters SET n = n + 1 WHERE k = 2 RETURNING pg_backend_node()";
    for node in [b, leader, b, a] {
        move_leader(&admin, &range, node).await;
        let follows = async || {
            assert_eq!(value(&bound, write).await, a.to_string());
            (value(&client, write).await == node.to_string()).then_some(())
        };
        comes("the migration", follows).await;
        becomes(&client, state, &before).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_unnamed_statement_migrates_with_its_session() {
    let nodes = Nodes::three(ALWAYS).await;
    let [leader, a, _] = nodes.parts().await;
    let admin = local_client(&nodes, leader).await;
    let [range, _] = counters(&admin).await;
    move_leader(&admin, &range, a).await;
    let target = Target::local(nodes.running[&leader].sql.port());
    let mut wire = Wire::connect(&target, Duration::from_secs(60)).unwrap();
    wire.extended("UPDATE counters SET n = n + 1 WHERE k = 2 RETURNING pg_backend_node()", &[]).unwrap();
    let again = [frontend::bind("", "", &[], &[], &[]), frontend::execute("", 0), frontend::sync()].concat();
    let has_migrated = async || {
        wire.send(&again).unwrap();
        (wire.results().unwrap()[0].single() == Some(&a.to_string())).then_some(())
    };
    comes("the migration", has_migrated).await;
}

const MIGRATION: &str = "CREATE TABLE notes (k int, id int, body text, PRIMARY KEY (k, id));
    INSERT INTO notes SELECT k, id, 'note' FROM generate_series(1, 3) k, generate_series(1, 100) id;
    ALTER TABLE notes ADD FOREIGN KEY (k) REFERENCES counters;
    CREATE INDEX ON notes (k DESC, body);
    CREATE TABLE log (k int REFERENCES counters)";
const SPANS: &str = "SELECT count(*) FROM pg_range_spans";

#[tokio::test(flavor = "multi_thread")]
async fn a_migration_keeps_tenants_in_their_placed_ranges() {
    let nodes = Nodes::three(ALWAYS).await;
    let [leader, a, b] = nodes.parts().await;
    let (admin, client) = (local_client(&nodes, leader).await, local_client(&nodes, a).await);
    counters(&admin).await;
    becomes(&admin, "SELECT count(DISTINCT leader) FROM pg_ranges", 3).await;
    let load = Load::start(&nodes, &[leader, a, b]).await;
    let layout = "SELECT count(*) || ' in ' || count(DISTINCT range_id) FROM pg_range_spans";
    value(&client, MIGRATION).await;
    becomes(&client, layout, "12 in 3").await;
    assert_eq!(value(&client, "SELECT count(*) FROM notes WHERE body = 'note'").await, "300");
    load.verify(&admin).await;
    value(&client, "TRUNCATE counters CASCADE").await;
    becomes(&client, layout, "12 in 3").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_that_is_truncated_while_a_node_is_down_keeps_its_splits() {
    let mut nodes = Nodes::three(ALWAYS).await;
    let [leader, _, b] = nodes.parts().await;
    let admin = local_client(&nodes, leader).await;
    value(&admin, "CREATE TABLE t (k int PRIMARY KEY)").await;
    value(&admin, "SELECT pg_split_range('t', k) FROM generate_series(1, 3) k").await;
    becomes(&admin, "SELECT count(DISTINCT leader) FROM pg_ranges", 3).await;
    nodes.kill(b);
    becomes(&admin, "SELECT count(*) > 0 FROM pg_ranges WHERE state = 'under-replicated'", "t").await;
    value(&admin, "TRUNCATE t").await;
    // After 10 s, empty ranges without a table count as abandoned.
    value(&admin, "SELECT pg_sleep(12)").await;
    nodes.start(b);
    becomes(&admin, "SELECT count(DISTINCT range_id) FROM pg_range_spans", 4).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_migration_keeps_tenants_in_their_global_ranges() {
    let mut nodes = Nodes::three(INSECURE).await;
    let [leader, a, b] = nodes.parts().await;
    let (admin, client) = (local_client(&nodes, leader).await, nodes.client(a).await);
    counters(&admin).await;
    let load = Load::start(&nodes, &[leader, a, b]).await;
    let keys =
        "SELECT string_agg(start_key::text || end_key::text, '' ORDER BY id) FROM pg_ranges WHERE id > 2";
    value(&client, MIGRATION).await;
    becomes(&client, SPANS, 4 * 3).await;
    assert_eq!(value(&client, "SELECT count(*) FROM notes WHERE body = 'note'").await, "300");
    let of_table =
        "SELECT range_id FROM pg_range_spans WHERE table_name = 'counters'::regclass AND start_value = '2'";
    let (range, before) = (value(&client, of_table).await, value(&client, keys).await);
    // A split does not wait for the balancer.
    value(&client, "BEGIN; TRUNCATE notes").await;
    assert_eq!(value(&client, "SELECT pg_split_range('notes', 2)").await, range);
    value(&client, "COMMIT; DROP TABLE notes, log").await;
    comes("the return of dropped spans", async || (value(&client, keys).await != before).then_some(())).await;
    load.verify(&admin).await;
    value(&client, &MIGRATION.replace("notes", "drafts")).await;
    becomes(&client, SPANS, 4 * 3).await;
    // No table keeps its storage.
    value(&client, "TRUNCATE counters CASCADE").await;
    value(&client, "ALTER TABLE counters ALTER k TYPE bigint").await;
    becomes(&client, SPANS, 4 * 3).await;
    nodes.kill(b);
    nodes.start(b);
    // No write tells it what is committed in the ranges that the moves have gone through.
    configure(&admin, "phantom.spread = always").await;
    let restarted = local_client(&nodes, b).await;
    assert_eq!(value(&restarted, SPANS).await, "12");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_database_does_not_follow_the_splits_of_its_source() {
    let nodes = Nodes::three(ALWAYS).await;
    let (server, admin) = (&nodes.running[&1], nodes.client(1).await);
    let client = async |database| connect(server.login().dbname(database)).await.unwrap();
    value(&admin, "CREATE DATABASE source").await;
    let tables = "CREATE TABLE tenants (id int PRIMARY KEY); CREATE TABLE notes (id int PRIMARY KEY REFERENCES tenants)";
    value(&client("source").await, tables).await;
    value(&admin, "CREATE DATABASE copy TEMPLATE source").await;
    let (source, copy) = (client("source").await, client("copy").await);
    value(&source, "SELECT pg_split_range('tenants', 100)").await;
    value(&source, "CREATE TABLE drafts (id int PRIMARY KEY REFERENCES tenants)").await;
    value(&copy, "SELECT pg_split_range('tenants', 50)").await;
    assert_eq!(value(&copy, "SELECT string_agg(DISTINCT start_value, ' ') FROM pg_range_spans").await, "50");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_death_of_a_gateway_ends_only_its_transactions() {
    let mut nodes = Nodes::three(ALWAYS).await;
    let [leader, a, b] = nodes.parts().await;
    let admin = local_client(&nodes, leader).await;
    let [range, _] = counters(&admin).await;
    move_leader(&admin, &range, a).await;
    let (idle, busy, other) = (nodes.client(b).await, nodes.client(b).await, local_client(&nodes, b).await);
    let write = "UPDATE counters SET n = n + 1 WHERE k = 2 RETURNING pg_backend_node()";
    for client in [&idle, &busy] {
        becomes(client, write, a).await;
    }
    let count = "SELECT n FROM counters WHERE k = 2";
    let committed = value(&idle, count).await;
    value(&busy, "BEGIN; UPDATE counters SET n = -1 WHERE k = 2").await;
    value(&other, "BEGIN; UPDATE counters SET n = 5 WHERE k = 1").await;
    nodes.kill(a);
    comes("the end of the transaction", async || busy.is_closed().then_some(())).await;
    assert_eq!(value(&idle, &format!("{count} FOR UPDATE")).await, committed);
    value(&other, "COMMIT").await;
    nodes.start(a);
    assert_eq!(value(&local_client(&nodes, a).await, "SELECT n FROM counters WHERE k = 1").await, "5");
    becomes(&admin, "SELECT count(DISTINCT leader) FROM pg_ranges", 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_leaves_a_gateway_that_hangs() {
    let nodes = Nodes::three(ALWAYS).await;
    let [leader, a, b] = nodes.parts().await;
    let admin = local_client(&nodes, leader).await;
    let [range, _] = counters(&admin).await;
    move_leader(&admin, &range, a).await;
    let (client, write) =
        (nodes.client(b).await, "UPDATE counters SET n = 1 WHERE k = 2 RETURNING pg_backend_node()");
    becomes(&client, write, a).await;
    value(&client, "SELECT 1").await;
    nodes.running[&a].signal(libc::SIGSTOP);
    becomes(&admin, GATEWAYS, 1).await;
    let relayed = || metric(&nodes.running[&b], "phantomdb_relayed_sessions ");
    comes("the migration", async || (relayed() == 0.0).then_some(())).await;
    assert_eq!(value(&client, write).await, b.to_string());
    nodes.running[&a].signal(libc::SIGCONT);
    local_client(&nodes, a).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn draining_and_stopping_any_node_fails_no_statement_of_the_others() {
    let mut nodes = Nodes::three(ALWAYS).await;
    let [leader, a, b] = nodes.parts().await;
    let admin = local_client(&nodes, b).await;
    counters(&admin).await;
    let load = Load::start(&nodes, &[b, b, b]).await;
    for node in [a, leader] {
        becomes(&admin, "SELECT count(DISTINCT leader) FROM pg_ranges", 3).await;
        load.goes_on().await;
        nodes.admin(b, &["drain", &node.to_string()]).unwrap();
        becomes(
            &admin,
            &format!("SELECT led_ranges + sessions + gateway::int FROM pg_nodes WHERE id = {node}"),
            0,
        )
        .await;
        nodes.admin(b, &["recommission", &node.to_string()]).unwrap();
    }
    for node in [a, leader] {
        becomes(&admin, "SELECT count(DISTINCT leader) FROM pg_ranges", 3).await;
        load.goes_on().await;
        nodes.running.remove(&node).unwrap().stop();
        load.goes_on().await;
        nodes.start(node);
    }
    load.verify(&admin).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pools_and_connection_limits_span_the_gateways() {
    let nodes = Nodes::three(&["--insecure", "--spread=always"]).await;
    let [_, a, b] = nodes.parts().await;
    let (_spread, watcher) = (local_client(&nodes, a).await, local_client(&nodes, b).await);
    let role = "CREATE ROLE app LOGIN CONNECTION LIMIT 2; ALTER ROLE app SET max_active_transactions = 1";
    watcher.batch_execute(role).await.unwrap();
    let login = async |node| connect(nodes.running[&node].login().user("app")).await;
    let (holder, waiter) = (login(a).await.unwrap(), login(a).await.unwrap());
    holder.batch_execute("BEGIN; SELECT 1").await.unwrap();
    let commit = async {
        becomes(&watcher, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'Admission'", 1).await;
        becomes(&watcher, "SELECT queued FROM pg_stat_pools WHERE usename = 'app'", 1).await;
        assert_eq!(code(&login(b).await.unwrap_err()), "53300");
        holder.batch_execute("COMMIT").await.unwrap();
    };
    assert_eq!(tokio::join!(value(&waiter, "SELECT 1"), commit).0, "1");
    becomes(&watcher, "SELECT waits FROM pg_stat_pools WHERE usename = 'app'", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_outlives_its_meta_leader_and_shares_its_limits() {
    let mut nodes = Nodes::three(&["--insecure", "--spread=always", "--max-connections=4"]).await;
    let [leader, a, b] = nodes.parts().await;
    let (sleeper, watcher) = (local_client(&nodes, a).await, local_client(&nodes, b).await);
    let cancel = async {
        becomes(&watcher, "SELECT count(*) FROM pg_stat_activity WHERE query = 'SELECT pg_sleep(600)'", 1)
            .await;
        let elsewhere = tokio::net::TcpStream::connect(nodes.running[&b].sql).await.unwrap();
        sleeper.cancel_token().cancel_query_raw(elsewhere, NoTls).await.unwrap();
    };
    assert_eq!(tokio::join!(error(&sleeper, "SELECT pg_sleep(600)"), cancel).0, "57014");

    let (busy, _fourth) = (local_client(&nodes, a).await, local_client(&nodes, b).await);
    // The total may pass through 4 before the gateways have reported the sessions that moved to them.
    becomes(&watcher, "SELECT sum(sessions) FROM pg_nodes WHERE gateway", 4).await;
    comes("the count", async || {
        (metric(&nodes.running[&leader], "phantomdb_connections ") == 4.0).then_some(())
    })
    .await;
    assert_eq!(code(&connect(&nodes.running[&leader].login()).await.unwrap_err()), "53300");

    value(&busy, "BEGIN").await;
    nodes.kill(leader);
    nodes.leader().await;
    becomes(&watcher, GATEWAYS, 1).await;
    becomes(&sleeper, NODE, a).await;
    comes("the count", async || {
        let refused = connect(&nodes.running[&a].login()).await.err()?;
        (code(&refused) == "53300").then_some(())
    })
    .await;
    value(&busy, "COMMIT").await;
}
