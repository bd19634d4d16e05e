//! Resting sessions, `CONNECTION LIMIT`, and more logins than slots.

use super::{Node, eventually, run};
use crate::support::{self, one};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

const SESSION_BYTES: &str = "phantomdb_session_bytes";

#[tokio::test(flavor = "multi_thread")]
async fn a_session_rests_and_goes_on_with_all_its_state() {
    let node = Node::start(&[]).await;
    let (ann, timed) = (node.login("ann").await, node.login("ann").await);
    let statement = ann.prepare("select repeat('x', $1)").await.unwrap();
    ann.query_one(&statement, &[&1_000_000]).await.unwrap();
    run(&ann, "set app.x = kept; create temp table own as select 7 a").await;
    run(&ann, "begin; declare c cursor for select k from t order by k; fetch c").await;
    // Longer than it takes to come to rest.
    run(&timed, "set idle_session_timeout = 1100").await;
    // One session at work counts for more than three at rest.
    eventually("rest", async || (1.0..60_000.0).contains(&node.metric(SESSION_BYTES).await)).await;
    assert_eq!(one(&ann, "fetch c").await, "2");
    assert_eq!(one(&ann, "select current_setting('app.x'), a from own").await, "kept|7");
    assert_eq!(ann.query_one(&statement, &[&2]).await.unwrap().get::<_, &str>(0), "xx");
    eventually("the idle timeout", async || timed.is_closed()).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn roles_and_databases_have_connection_limits() {
    let node =
        Node::start(&["create database shop connection limit 2", "alter role ann connection limit 1"]).await;
    let login = async |role| node.try_login(role, "shop").await;
    let ann = login("ann").await.unwrap();
    assert_eq!(login("ann").await.unwrap_err(), "53300 too many connections for role \"ann\"");
    let _bob = login("bob").await.unwrap();
    let full = "53300 too many connections for database \"shop\"";
    assert_eq!(login("bob").await.unwrap_err(), full);
    let _elsewhere = node.login("bob").await;
    let superuser = login("postgres").await.expect("a superuser is exempt");
    drop(ann);
    node.shows("select count(*) from pg_stat_activity where datname = 'shop'", "2").await;
    assert_eq!(login("ann").await.unwrap_err(), full, "a superuser counts");
    drop(superuser);
    node.shows("select count(*) from pg_stat_activity where datname = 'shop'", "1").await;
    let _ann = login("ann").await.unwrap();
    run(&node.admin, "alter database shop connection limit -1").await;
    login("bob").await.unwrap();
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_that_loses_its_slot_gets_53300() {
    let dir = tempfile::tempdir().unwrap();
    let options = server::config::Options { max_connections: Some(4), ..support::options(dir.path()) };
    let server = support::start(options).await;
    let mut silent = vec![];
    for _ in 0..100 {
        silent.push(TcpStream::connect(server.sql_addr).await.unwrap());
    }
    // Those that were evicted close; under load a few may do so before their message is out.
    let mut responses = vec![];
    for socket in &mut silent[..20] {
        socket.read_to_end(&mut responses).await.unwrap();
    }
    assert!(String::from_utf8_lossy(&responses).contains("C53300\0"));
    assert_eq!(one(&support::connect(&server).await, "select 1").await, "1");
    server.shutdown().await.unwrap();
}
