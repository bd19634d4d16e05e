//! The server works without the calls that only Linux has.

use super::harness::{Server, binary, comes, value};
use std::path::Path;
use std::process::Command;
use tokio_postgres::NoTls;

fn start(dir: &Path) -> Server {
    let mut command = Command::new(binary());
    command.env("PHANTOM_PORTABLE", "1");
    Server::start_by(command, dir, &["--insecure"])
}

fn gauge(server: &Server, name: &str) -> Option<f64> {
    server.page("/metrics").lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_survive_a_kill() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let load = "create table l (k int primary key); create table b (k int primary key) using btree;
                insert into l select generate_series(1, 100); insert into b table l";
    server.client().await.batch_execute(load).await.unwrap();
    server.kill();
    let server = start(dir.path());
    assert_eq!(value(&server.client().await, "select sum(k) from l join b using (k)").await, "5050");
    assert!(gauge(&server, "phantomdb_open_files").unwrap() > 3.0);
    assert!(gauge(&server, "phantomdb_disk_free_bytes").unwrap() > 0.0);
    assert_eq!(gauge(&server, "phantomdb_memory_resident_bytes"), None, "only /proc has it");
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_client_that_is_gone_loses_its_statement() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let (client, connection) = server.login().connect(NoTls).await.unwrap();
    let connection = tokio::spawn(connection);
    let settings = "set client_connection_check_interval = '10ms'; set tcp_keepalives_idle = 7; set tcp_user_timeout = '3s'";
    client.batch_execute(settings).await.unwrap();
    client.batch_execute("select pg_sleep(0.1)").await.unwrap();
    comes("a warning", async || server.log().contains("UserTimeout").then_some(())).await;
    assert!(!server.log().contains("KeepaliveIdle"));

    let admin = server.client().await;
    let sleepers = "select count(*) from pg_stat_activity where query = 'select pg_sleep(600)'";
    tokio::spawn(async move { client.batch_execute("select pg_sleep(600)").await });
    comes("the statement", async || (value(&admin, sleepers).await == "1").then_some(())).await;
    connection.abort();
    comes("its end", async || (value(&admin, sleepers).await == "0").then_some(())).await;
    server.stop();
}
