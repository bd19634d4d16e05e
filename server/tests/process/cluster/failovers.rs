//! The meta leader of a spread cluster dies, and the sessions of the other nodes go on.

use super::nodes::{Nodes, metric};
use super::spread::{becomes, error, local_client, move_leader};
use crate::process::harness::{comes, value};
use futures::future::{join_all, poll_fn};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_postgres::{AsyncMessage, Client, NoTls};

const ALWAYS: &[&str] = &["--insecure", "--spread=always"];
const NODE: &str = "SELECT pg_backend_node()";
const BANK: &str = "CREATE TABLE accounts (id int PRIMARY KEY, balance int);
    INSERT INTO accounts SELECT generate_series(1, 30), 0;
    CREATE TABLE ledger (id bigserial PRIMARY KEY, amount int)";

/// A session that stays on its node, with the payloads of its notifications.
async fn listener(nodes: &Nodes, node: u64, channel: &str) -> (Client, mpsc::UnboundedReceiver<String>) {
    let (client, mut connection) = nodes.running[&node].login().connect(NoTls).await.unwrap();
    let (sender, payloads) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Some(Ok(message)) = poll_fn(|cx| connection.poll_message(cx)).await {
            if let AsyncMessage::Notification(notification) = message {
                drop(sender.send(notification.payload().to_owned()));
            }
        }
    });
    assert_eq!(value(&client, &format!("LISTEN {channel}; {NODE}")).await, node.to_string());
    (client, payloads)
}

/// Transfers until it is stopped, and fails at any error. It returns its commits and the longest time between two.
fn transfer(
    client: Client,
    seed: u64,
    done: watch::Sender<u64>,
    stops: Arc<AtomicBool>,
) -> JoinHandle<(u64, Duration)> {
    tokio::spawn(async move {
        let (mut commits, mut pause) = (0, Duration::ZERO);
        while !stops.load(Relaxed) {
            let (from, began) = ((seed + commits) * 7 % 20 + 1, Instant::now());
            let statements = [
                "BEGIN".to_owned(),
                format!("UPDATE accounts SET balance = balance - 1 WHERE id = {from}"),
                format!("UPDATE accounts SET balance = balance + 1 WHERE id = {}", from + 10),
                "INSERT INTO ledger (amount) VALUES (1); INSERT INTO mine VALUES (1)".to_owned(),
                "COMMIT".to_owned(),
            ];
            for statement in statements {
                value(&client, &statement).await;
            }
            (commits, pause) = (commits + 1, pause.max(began.elapsed()));
            done.send_replace(commits);
        }
        assert_eq!(value(&client, "SELECT count(*) FROM mine").await, commits.to_string());
        (commits, pause)
    })
}

/// One kill or stop, with all kinds of state on both survivors. Returns the commits, and the longest that a transaction took.
async fn survive(nodes: &mut Nodes, end: impl FnOnce(&mut Nodes, u64)) -> (u64, Duration) {
    let [leader, a, b] = nodes.parts().await;
    becomes(&nodes.client(leader).await, "SELECT count(DISTINCT leader) FROM pg_ranges", 3).await;
    let (stops, mut writers, mut progress, mut holders) =
        (Arc::new(AtomicBool::new(false)), vec![], vec![], vec![]);
    for node in [a, b] {
        let client = local_client(nodes, node).await;
        value(&client, "CREATE TEMP TABLE mine (n int)").await;
        let (done, commits) = watch::channel(0);
        writers.push(transfer(client, node, done, stops.clone()));
        progress.push(commits);
        let holder = local_client(nodes, node).await;
        let hold = format!(
            "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT pg_advisory_lock({node});
             DECLARE rows CURSOR FOR SELECT id FROM accounts ORDER BY id; FETCH rows; INSERT INTO ledger VALUES (-{node}, 0)"
        );
        value(&holder, &hold).await;
        holders.push((node, holder, listener(nodes, node, "news").await));
    }
    let mut go_on = async || {
        for commits in &mut progress {
            let before = *commits.borrow();
            commits.wait_for(|now| *now >= before + 3).await.expect("a transaction has failed");
        }
    };
    go_on().await;
    end(nodes, leader);
    go_on().await;
    stops.store(true, Relaxed);
    let ended = Vec::from_iter(join_all(writers).await.into_iter().map(Result::unwrap));
    let other = nodes.client(a).await;
    value(&other, "NOTIFY news, 'after'").await;
    for (node, holder, (_listener, mut payloads)) in holders {
        assert_eq!(value(&other, &format!("SELECT pg_try_advisory_lock({node})")).await, "f");
        assert_eq!(value(&holder, "FETCH rows").await, "2");
        value(&holder, "COMMIT; SELECT pg_advisory_unlock_all()").await;
        assert_eq!(
            value(&other, &format!("DELETE FROM ledger WHERE id = -{node} RETURNING amount")).await,
            "0"
        );
        assert_eq!(payloads.recv().await.as_deref(), Some("after"));
    }
    nodes.start(leader);
    (ended.iter().map(|(commits, _)| commits).sum(), ended.iter().map(|(_, pause)| *pause).max().unwrap())
}

async fn bank() -> Nodes {
    let nodes = Nodes::three(ALWAYS).await;
    nodes.value(1, BANK).await;
    nodes.value(1, "SELECT pg_split_range('accounts', 11), pg_split_range('accounts', 21)").await;
    nodes
}

#[tokio::test(flavor = "multi_thread")]
async fn a_planned_handover_fails_no_transaction_of_another_node() {
    let mut nodes = bank().await;
    for _ in 0..2 {
        survive(&mut nodes, |nodes, leader| nodes.running.remove(&leader).unwrap().stop()).await;
    }
}

/// The successor closes its channel before the old meta leader knows that its lease is over.
#[tokio::test(flavor = "multi_thread")]
async fn a_handover_ends_no_transaction_that_is_relayed_to_the_successor() {
    let mut nodes = bank().await;
    let range_of = |id| format!("(SELECT range_id FROM pg_range_spans WHERE start_value = '{id}')");
    for _ in 0..3 {
        let [leader, a, b] = nodes.parts().await;
        let (admin, mut clients) = (local_client(&nodes, leader).await, vec![]);
        for (relay, host, id) in [(a, b, 11), (b, a, 21)] {
            local_client(&nodes, host).await;
            move_leader(&admin, &range_of(id), host).await;
            let write =
                format!("UPDATE accounts SET balance = 0 WHERE id = {id} RETURNING pg_backend_node()");
            clients.push((nodes.client(relay).await, write, host));
        }
        join_all(clients.iter().map(|(client, write, host)| becomes(client, write, host))).await;
        for (client, write, _) in &clients {
            value(client, &format!("BEGIN; {write}")).await;
        }
        nodes.running.remove(&leader).unwrap().stop();
        for (client, ..) in &clients {
            value(client, "COMMIT").await;
        }
        nodes.start(leader);
    }
}

/// `make long T=survivors` kills more often, and shows the pauses.
#[tokio::test(flavor = "multi_thread")]
#[expect(clippy::print_stdout, reason = "the measurement of `make long T=survivors`")]
async fn kills_of_the_meta_leader_fail_no_transaction_of_another_node() {
    let kills = std::env::var("PHANTOM_KILLS").map_or(2, |kills| kills.parse().unwrap());
    let mut nodes = bank().await;
    let (mut commits, mut pauses) = (0, vec![]);
    for _ in 0..kills {
        let (more, pause) = survive(&mut nodes, Nodes::kill).await;
        commits += more;
        pauses.push(pause);
    }
    let client = nodes.client(1).await;
    let totals = "SELECT (SELECT sum(balance) FROM accounts) || ' ' || count(*) FROM ledger";
    assert_eq!(value(&client, totals).await, format!("0 {commits}"));
    becomes(&client, "SELECT count(*) FROM pg_class WHERE relname = 'mine'", 0).await;
    pauses.sort();
    let [median, worst] = [kills / 2, kills - 1].map(|at| pauses[at].as_millis());
    println!("{kills} kills, {commits} commits; pause: median {median} ms, worst {worst} ms");
}

#[tokio::test(flavor = "multi_thread")]
async fn ddl_goes_on_through_a_failover_and_reaches_the_other_survivor() {
    let mut nodes = Nodes::three(ALWAYS).await;
    for round in 0..2 {
        let [leader, a, b] = nodes.parts().await;
        let (creator, reader) = (local_client(&nodes, a).await, local_client(&nodes, b).await);
        for client in [&creator, &reader] {
            value(client, "SELECT pg_advisory_lock_shared(1)").await;
        }
        let tables = watch::Sender::new(0);
        let create = async {
            for n in 1.. {
                value(&creator, &format!("CREATE TABLE t{round}_{n} AS SELECT {n}")).await;
                assert_eq!(value(&reader, &format!("TABLE t{round}_{n}")).await, n.to_string());
                tables.send_replace(n);
            }
        };
        let kill = async {
            tables.subscribe().wait_for(|n| *n >= 3).await.unwrap();
            // The kill is to hit any step of the DDL.
            tokio::time::sleep(Duration::from_millis(rand::random_range(0..20))).await;
            nodes.running[&leader].signal(libc::SIGKILL);
            let before = *tables.borrow();
            tables.subscribe().wait_for(|n| *n >= before + 3).await.unwrap();
        };
        tokio::select! {
            () = create => {}
            () = kill => {}
        }
        nodes.kill(leader);
        nodes.start(leader);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relayed_transaction_and_a_table_lock_outlive_the_meta_leader() {
    let mut nodes = Nodes::three(ALWAYS).await;
    let [leader, a, b] = nodes.parts().await;
    let admin = local_client(&nodes, leader).await;
    value(&admin, &format!("{BANK}; CREATE TABLE locked (n int)")).await;
    move_leader(&admin, &value(&admin, "SELECT pg_split_range('accounts', 11)").await, a).await;
    let (relayed, locker) = (nodes.client(b).await, local_client(&nodes, b).await);
    becomes(&relayed, "UPDATE accounts SET balance = 0 WHERE id = 11 RETURNING pg_backend_node()", a).await;
    value(&relayed, "BEGIN; UPDATE accounts SET balance = 5 WHERE id = 11").await;
    value(&locker, "BEGIN; LOCK locked").await;
    value(&admin, "CREATE TEMP TABLE lost AS SELECT 1").await;
    nodes.kill(leader);
    nodes.leader().await;
    let other = nodes.client(a).await;
    for query in [
        "SELECT FROM accounts WHERE id = 11 FOR UPDATE NOWAIT",
        "BEGIN; LOCK locked IN ACCESS SHARE MODE NOWAIT",
    ] {
        assert_eq!(error(&other, query).await, "55P03");
    }
    assert_eq!(value(&relayed, &format!("COMMIT; {NODE}")).await, a.to_string());
    value(&locker, "COMMIT").await;
    assert_eq!(
        value(&other, "ROLLBACK; SELECT balance FROM accounts LEFT JOIN locked ON true WHERE id = 11").await,
        "5"
    );
    becomes(&other, "SELECT count(*) FROM pg_class WHERE relname = 'lost'", 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listener_gets_every_committed_notification_or_is_ended() {
    let mut nodes = Nodes::three(ALWAYS).await;
    let [leader, a, b] = nodes.parts().await;
    let notifier = local_client(&nodes, leader).await;
    value(&notifier, "CREATE TABLE events (n int)").await;
    let mut listeners = vec![];
    for node in [a, b] {
        local_client(&nodes, node).await;
        listeners.push(listener(&nodes, node, "events").await);
    }
    let notify = async {
        for n in 1.. {
            if notifier
                .batch_execute(&format!("INSERT INTO events VALUES ({n}); NOTIFY events, '{n}'"))
                .await
                .is_err()
            {
                break;
            }
        }
    };
    let kill = async {
        listeners[0].1.recv().await.unwrap();
        listeners[1].1.recv().await.unwrap();
        // The kill is to hit any step between a commit and its notification.
        tokio::time::sleep(Duration::from_millis(rand::random_range(0..50))).await;
        nodes.kill(leader);
    };
    tokio::join!(notify, kill);
    let committed: usize = nodes.value(a, "SELECT count(*) FROM events").await.parse().unwrap();
    for (client, payloads) in listeners {
        let is_told = async || (client.is_closed() || 1 + payloads.len() == committed).then_some(());
        comes("all notifications, or the end of the listener", is_told).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_that_ask_for_lock_waits_do_not_hold_up_a_failover() {
    let mut nodes = Nodes::three(ALWAYS).await;
    let [leader, a, b] = nodes.parts().await;
    let mut clients = vec![];
    // More than there are threads to block.
    for node in [a, b].repeat(2 * std::thread::available_parallelism().unwrap().get().min(8)) {
        let client = local_client(&nodes, node).await;
        value(&client, "SET log_lock_waits = on; SET deadlock_timeout = '50ms'").await;
        clients.push(client);
    }
    let sleeps = join_all(clients.iter().map(|client| value(client, "DO 'BEGIN PERFORM pg_sleep(2); END'")));
    let kill = async {
        let sleepers = "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'DO%'";
        becomes(&nodes.client(leader).await, sleepers, clients.len()).await;
        nodes.kill(leader);
    };
    tokio::join!(sleeps, kill);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_schema_change_goes_on_as_a_job_and_ends_no_session() {
    let mut nodes = Nodes::three(ALWAYS).await;
    let [leader, a, _] = nodes.parts().await;
    let (writer, builder) = (local_client(&nodes, a).await, local_client(&nodes, a).await);
    value(&writer, "CREATE TABLE t (n int)").await;
    value(&writer, "BEGIN; INSERT INTO t VALUES (1)").await;
    let kill = async {
        becomes(&nodes.client(leader).await, "SELECT count(*) FROM pg_jobs", 1).await;
        nodes.kill(leader);
    };
    assert_eq!(tokio::join!(error(&builder, "CREATE INDEX CONCURRENTLY i ON t (n)"), kill).0, "40003");
    value(&writer, "COMMIT").await;
    becomes(&builder, "SELECT indisvalid FROM pg_index WHERE indexrelid = 'i'::regclass", "t").await;
    assert_eq!(value(&builder, "SET enable_seqscan = off; SELECT count(*) FROM t WHERE n = 1").await, "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sessions_of_an_elected_gateway_are_counted_sampled_and_cancelled() {
    let mut nodes = Nodes::three(ALWAYS).await;
    let [leader, a, b] = nodes.parts().await;
    let clients = [(a, local_client(&nodes, a).await), (b, local_client(&nodes, b).await)];
    for (_, client) in &clients {
        value(client, "BEGIN").await;
    }
    let observer = local_client(&nodes, a).await;
    nodes.kill(leader);
    value(&observer, "CREATE TABLE needs_the_new_leader ()").await;
    for (node, client) in &clients {
        let sleep = format!("SELECT pg_sleep(600), {node}");
        let cancel = async {
            let sampled = format!("SELECT count(*) > 0 FROM pg_activity_history WHERE query = '{sleep}'");
            becomes(&observer, &sampled, "t").await;
            client.cancel_token().cancel_query(NoTls).await.unwrap();
        };
        assert_eq!(tokio::join!(error(client, &sleep), cancel).0, "57014");
    }
    drop(observer);
    let sessions = || [a, b].map(|node| metric(&nodes.running[&node], "phantomdb_sql_sessions"));
    comes("one session on each node", async || (sessions() == [1.0, 1.0]).then_some(())).await;
}
