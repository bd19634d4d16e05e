//! Clients of a cluster whose leader changes.

use super::nodes::{INSECURE, Nodes, metric};
use crate::process::harness::{code, comes, connect, value};
use std::io::{Read, Write};
use std::net::TcpStream;
use tokio_postgres::NoTls;

fn logged_in(nodes: &Nodes, node: u64) -> TcpStream {
    let mut socket = TcpStream::connect(nodes.running[&node].sql).unwrap();
    socket.write_all(b"\0\0\0\x17\0\x03\0\0user\0postgres\0\0").unwrap();
    read_up_to(&mut socket, b"Z\0\0\0\x05I");
    socket
}

fn read_up_to(socket: &mut TcpStream, end: &[u8]) {
    let (mut heard, mut byte) = (vec![], [0]);
    while !heard.ends_with(end) {
        socket.read_exact(&mut byte).unwrap();
        heard.extend(byte);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_session_survives_its_leader_and_others_get_an_error() {
    let mut nodes = Nodes::three(INSECURE).await;
    let [leader, a, b] = nodes.parts().await;
    nodes.value(a, "CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t VALUES (1)").await;
    // One of the two ends up on the next leader itself.
    let mut idle_clients = vec![];
    for node in [a, b] {
        let client = nodes.client(node).await;
        let pid = value(&client, "SET work_mem = '7MB'; SELECT pg_backend_pid()").await;
        idle_clients.push((
            client.prepare("SELECT count(*) FROM t WHERE k >= $1").await.unwrap(),
            client,
            pid,
        ));
    }
    let mut holding = vec![];
    for holds in [
        "BEGIN; INSERT INTO t VALUES (2)",
        "SELECT pg_advisory_lock(1)",
        "LISTEN news",
        "CREATE TEMP TABLE mine ()",
    ] {
        let (client, connection) = nodes.running[&a].login().connect(NoTls).await.unwrap();
        let ended = tokio::spawn(connection);
        value(&client, holds).await;
        holding.push((client, ended));
    }
    nodes.kill(leader);
    for (_client, ended) in holding {
        assert_eq!(code(&ended.await.unwrap().unwrap_err()), "57P01");
    }
    for (prepared, client, pid) in idle_clients {
        assert_eq!(client.query_one(&prepared, &[&0]).await.unwrap().get::<_, i64>(0), 1);
        assert_eq!(
            value(&client, "SELECT current_setting('work_mem') || pg_backend_pid()").await,
            format!("7MB{pid}")
        );
    }
    assert_eq!(nodes.value(b, "SELECT count(*) FROM pg_class WHERE relname = 'mine'").await, "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drain_fails_no_statement_and_repeats_none() {
    let nodes = Nodes::three(INSECURE).await;
    nodes.value(1, "CREATE TABLE t (node int)").await;
    let (stop, stopped) = tokio::sync::watch::channel(false);
    let mut writers = vec![];
    for node in [1, 2, 3, 1, 2, 3] {
        let (client, stopped) = (nodes.client(node).await, stopped.clone());
        writers.push(tokio::spawn(async move {
            let (insert, mut rows) = (client.prepare("INSERT INTO t VALUES (1)").await.unwrap(), 0);
            while !*stopped.borrow() {
                // Sent together: a leader goes with some of them unread.
                let together = futures::future::try_join_all((0..3).map(|_| client.execute(&insert, &[])));
                rows += together.await.unwrap().iter().sum::<u64>();
            }
            rows
        }));
    }
    for _ in 0..3 {
        let leader = nodes.leader().await;
        nodes.admin(leader, &["drain", &leader.to_string()]).unwrap();
        assert_ne!(nodes.leader().await, leader);
        assert_eq!(code(&connect(&nodes.running[&leader].login()).await.unwrap_err()), "57P03");
        assert!(nodes.running[&leader].page("/ready").starts_with("HTTP/1.1 503"));
        nodes.admin(leader, &["recommission", &leader.to_string()]).unwrap();
    }
    stop.send_replace(true);
    let rows: u64 = futures::future::try_join_all(writers).await.unwrap().into_iter().sum();
    assert_eq!(nodes.value(2, "SELECT count(*) FROM t").await, rows.to_string());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancel_and_a_termination_reach_a_session_through_any_node() {
    let nodes = Nodes::three(INSECURE).await;
    let [leader, a, b] = nodes.parts().await;
    let (client, watcher) = (nodes.client(a).await, nodes.client(leader).await);
    let cancel = async {
        let sleeps =
            "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query = 'SELECT pg_sleep(600)'";
        comes("the statement", async || (value(&watcher, sleeps).await == "1").then_some(())).await;
        let elsewhere = tokio::net::TcpStream::connect(nodes.running[&b].sql).await.unwrap();
        client.cancel_token().cancel_query_raw(elsewhere, NoTls).await.unwrap();
    };
    let (cancelled, ()) = tokio::join!(client.simple_query("SELECT pg_sleep(600)"), cancel);
    assert_eq!(code(&cancelled.unwrap_err()), "57014");
    assert_eq!(value(&client, "SELECT inet_server_port()").await, nodes.running[&a].sql.port().to_string());
    let pid = value(&client, "SELECT pg_backend_pid()").await;
    value(&watcher, &format!("SELECT pg_terminate_backend({pid})")).await;
    comes("its end", async || client.is_closed().then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_without_a_majority_sends_no_response() {
    let mut nodes = Nodes::three(INSECURE).await;
    let [leader, a, b] = nodes.parts().await;
    let old = nodes.client(leader).await;
    value(&old, "CREATE TABLE t AS SELECT 1 AS v").await;
    value(&old, "BEGIN; SELECT v FROM t").await;
    nodes.running[&leader].signal(libc::SIGSTOP);
    comes("the next leader", async || {
        [a, b].iter().find(|id| metric(&nodes.running[id], "phantomdb_leader ") == 1.0).copied()
    })
    .await;
    nodes.value(a, "UPDATE t SET v = 2").await;
    nodes.kill(a);
    nodes.kill(b);
    // The request is in the socket when the old leader resumes, and no peer can inform it that it was deposed.
    let (stale, ()) = tokio::join!(old.simple_query("SELECT v FROM t"), async {
        tokio::task::yield_now().await;
        nodes.running[&leader].signal(libc::SIGCONT);
    });
    assert!(stale.is_err(), "{stale:?}");
    assert_eq!(code(&connect(&nodes.running[&leader].login()).await.unwrap_err()), "57P03");
    nodes.start(a);
    assert_eq!(nodes.value(leader, "SELECT v FROM t").await, "2");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_says_goodbye_to_a_follower_gets_no_error() {
    let nodes = Nodes::three(INSECURE).await;
    let [_, follower, _] = nodes.parts().await;
    let mut socket = logged_in(&nodes, follower);
    socket.write_all(b"X\0\0\0\x04").unwrap();
    let mut last = vec![];
    socket.read_to_end(&mut last).unwrap();
    assert_eq!(String::from_utf8_lossy(&last), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_between_an_error_and_its_sync_is_notified_of_the_failover() {
    let mut nodes = Nodes::three(INSECURE).await;
    let [leader, follower, _] = nodes.parts().await;
    let mut socket = logged_in(&nodes, follower);
    socket.write_all(b"P\0\0\0\x0b\0wat\0\0\0H\0\0\0\x04").unwrap();
    read_up_to(&mut socket, b"C42601\0");
    nodes.kill(leader);
    read_up_to(&mut socket, b"C57P01\0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopping_leader_serves_others_while_transactions_are_open() {
    let mut nodes = Nodes::three(INSECURE).await;
    let [leader, a, b] = nodes.parts().await;
    let (idle, running, other) = (nodes.client(a).await, nodes.client(a).await, nodes.client(b).await);
    value(&other, "CREATE TABLE t (v int)").await;
    value(&idle, "BEGIN; INSERT INTO t VALUES (1)").await;
    let stop = async {
        let sleeps =
            "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query LIKE 'SELECT pg_sleep%'";
        comes("the statement", async || (value(&other, sleeps).await == "1").then_some(())).await;
        let node = &nodes.running[&leader];
        node.signal(libc::SIGTERM);
        comes("the drain", async || node.page("/ready").starts_with("HTTP/1.1 503").then_some(())).await;
        value(&other, "INSERT INTO t VALUES (2)").await;
        nodes.value(b, "INSERT INTO t VALUES (4)").await;
        // Both are still there, so the two inserts have not waited for their end.
        value(&idle, "COMMIT").await;
        running.cancel_token().cancel_query(NoTls).await.unwrap();
    };
    let (slept, ()) = tokio::join!(running.simple_query("SELECT pg_sleep(600)"), stop);
    assert_eq!(code(&slept.unwrap_err()), "57014");
    assert!(nodes.running.remove(&leader).unwrap().ends().success());
    assert_eq!(value(&idle, "SELECT sum(v) FROM t").await, "7");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancel_meets_a_statement_that_waits_for_a_leader() {
    let mut nodes = Nodes::three(INSECURE).await;
    let [leader, a, b] = nodes.parts().await;
    let waiting = nodes.client(a).await;
    nodes.running[&b].signal(libc::SIGSTOP);
    nodes.kill(leader);
    let relayed = || metric(&nodes.running[&a], "phantomdb_relayed_sessions ");
    comes("the loss of the leader", async || (relayed() == 0.0).then_some(())).await;
    let cancel = async {
        let node = &nodes.running[&a];
        comes("the election", async || node.page("/ready").starts_with("HTTP/1.1 503").then_some(())).await;
        waiting.cancel_token().cancel_query(NoTls).await.unwrap();
        nodes.running[&b].signal(libc::SIGCONT);
    };
    let (slept, ()) = tokio::join!(waiting.simple_query("SELECT pg_sleep(60)"), cancel);
    assert_eq!(code(&slept.unwrap_err()), "57014");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_that_one_leader_has_ended_does_not_resume_at_the_next() {
    let mut nodes = Nodes::three(INSECURE).await;
    let [leader, follower, other] = nodes.parts().await;
    let (ended, watcher) = (nodes.client(follower).await, nodes.client(other).await);
    let pid = value(&ended, "SELECT pg_backend_pid()").await;
    nodes.running[&follower].signal(libc::SIGSTOP);
    let listed = format!("SELECT count(*) FROM pg_stat_activity WHERE pid = {pid}");
    comes("its end", async || (value(&watcher, &listed).await == "0").then_some(())).await;
    nodes.running.remove(&leader).unwrap().stop();
    nodes.running[&follower].signal(libc::SIGCONT);
    comes("the end of its connection", async || ended.is_closed().then_some(())).await;
    assert_eq!(value(&watcher, &listed).await, "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_that_has_missed_a_leader_does_not_resume() {
    let mut nodes = Nodes::three(INSECURE).await;
    let [leader, follower, other] = nodes.parts().await;
    let (late, punctual) = (nodes.client(follower).await, nodes.client(other).await);
    nodes.running[&follower].signal(libc::SIGSTOP);
    nodes.kill(leader);
    nodes.start(leader);
    let is_too_late = || nodes.running.values().any(|node| node.log().contains("can no longer resume"));
    comes("the end of the window", async || is_too_late().then_some(())).await;
    nodes.running[&follower].signal(libc::SIGCONT);
    comes("the end of its connection", async || late.is_closed().then_some(())).await;
    let leader = nodes.leader().await;
    nodes.admin(leader, &["drain", &leader.to_string()]).unwrap();
    assert_eq!(value(&punctual, "SELECT 1").await, "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_sessions_survive_a_leader_that_restarts_before_the_election() {
    let mut nodes = Nodes::three(INSECURE).await;
    // One of three elections is won by the old leader.
    for _ in 0..6 {
        let [leader, follower, _] = nodes.parts().await;
        let clients = futures::future::join_all((0..20).map(|_| nodes.client(follower))).await;
        nodes.kill(leader);
        nodes.start(leader);
        nodes.leader().await;
        for client in &clients {
            assert_eq!(value(client, "SELECT 1").await, "1");
        }
        let log = nodes.running[&leader].log();
        assert!(!log.contains("session ended"), "a session was resumed twice:\n{log}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_clients_of_a_follower_that_is_silent_lose_their_locks_and_sessions() {
    let nodes = Nodes::three(INSECURE).await;
    let [leader, follower, _] = nodes.parts().await;
    let (holder, idle) = (nodes.client(follower).await, nodes.client(follower).await);
    value(&holder, "CREATE TABLE t AS SELECT 1 AS v").await;
    value(&holder, "BEGIN; UPDATE t SET v = 2").await;
    nodes.running[&follower].signal(libc::SIGSTOP);
    assert_eq!(nodes.value(leader, "UPDATE t SET v = v + 10 RETURNING v").await, "11");
    let sessions = "SELECT count(*) FROM pg_stat_activity WHERE client_addr IS NOT NULL";
    comes("their ends", async || (nodes.value(leader, sessions).await == "1").then_some(())).await;
    nodes.running[&follower].signal(libc::SIGCONT);
    assert!(holder.simple_query("COMMIT").await.is_err());
    comes("the end of the idle connection", async || idle.is_closed().then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_reads_nothing_holds_up_none_that_shares_its_link() {
    let nodes = Nodes::three(INSECURE).await;
    let [leader, follower, _] = nodes.parts().await;
    let query = b"SELECT repeat('x', 1000) FROM generate_series(1, 200000)\0";
    let length = u32::try_from(query.len() + 4).unwrap().to_be_bytes();
    // One for each network thread.
    let cores = std::thread::available_parallelism().unwrap().get();
    let mut stuck: Vec<_> = (0..cores).map(|_| logged_in(&nodes, follower)).collect();
    for socket in &mut stuck {
        socket.write_all(&[b"Q", &length[..], query].concat()).unwrap();
        read_up_to(socket, b"xxx");
    }
    let client = nodes.client(follower).await;
    assert_eq!(value(&client, "SELECT repeat('y', 3000000)").await.len(), 3_000_000);
    let active = "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'SELECT repeat(''x%'";
    assert_eq!(nodes.value(leader, active).await, cores.to_string());
    drop(stuck);
    comes("their ends", async || (value(&client, active).await == "0").then_some(())).await;
}
