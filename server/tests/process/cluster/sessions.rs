//! Clients of a cluster whose leader changes.

use super::nodes::{INSECURE, Nodes, comes, metric};
use crate::process::harness::{code, connect, value};
use std::io::{Read, Write};
use std::net::TcpStream;
use tokio_postgres::NoTls;

#[tokio::test(flavor = "multi_thread")]
async fn a_session_that_rests_survives_its_leader_and_others_are_told() {
    let mut nodes = Nodes::three(INSECURE).await;
    let [leader, a, b] = nodes.parts().await;
    nodes.value(a, "CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t VALUES (1)").await;
    // One of the two ends up on the next leader itself.
    let mut resting = vec![];
    for node in [a, b] {
        let client = nodes.client(node).await;
        let pid = value(&client, "SET work_mem = '7MB'; SELECT pg_backend_pid()").await;
        resting.push((client.prepare("SELECT count(*) FROM t WHERE k >= $1").await.unwrap(), client, pid));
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
    for (prepared, client, pid) in resting {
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
        nodes.operate(leader, &["drain", &leader.to_string()]).unwrap();
        assert_ne!(nodes.leader().await, leader);
        assert_eq!(code(&connect(&nodes.running[&leader].login()).await.unwrap_err()), "57P03");
        assert!(nodes.running[&leader].page("/ready").starts_with("HTTP/1.1 503"));
        nodes.operate(leader, &["recommission", &leader.to_string()]).unwrap();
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
async fn a_leader_without_a_majority_answers_nothing() {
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
    // It waits in the socket when the old leader wakes, whom nobody can tell that it is one no more.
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
    let mut socket = TcpStream::connect(nodes.running[&follower].sql).unwrap();
    socket.write_all(b"\0\0\0\x17\0\x03\0\0user\0postgres\0\0").unwrap();
    let (mut heard, mut byte) = (vec![], [0]);
    while !heard.ends_with(b"Z\0\0\0\x05I") {
        socket.read_exact(&mut byte).unwrap();
        heard.extend(byte);
    }
    socket.write_all(b"X\0\0\0\x04").unwrap();
    let mut last = vec![];
    socket.read_to_end(&mut last).unwrap();
    assert_eq!(String::from_utf8_lossy(&last), "");
}
