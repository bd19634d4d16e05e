//! What garbage costs, counted by the server itself: `GET /metrics`.

use crate::support;
use server::config::Options;
use server::start::Server;
use std::time::Duration;
use tokio_postgres::Client;

async fn start(dir: &std::path::Path, gc_ttl: &str) -> (Server, Client) {
    let options = Options { gc_ttl: Some(gc_ttl.to_owned()), ..support::options(dir) };
    let server = support::start(options).await;
    let client = support::connect(&server).await;
    (server, client)
}

async fn counter(server: &Server, name: &str) -> u64 {
    let page = support::metrics(server).await;
    let line = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    line.unwrap_or_else(|| panic!("no {name}")).trim().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_of_temporary_tables_wait_for_no_disk() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client) = start(dir.path(), "10min").await;
    client.batch_execute("create temp table own (id serial primary key, n int unique)").await.unwrap();
    client.batch_execute("create temp table work (id int) on commit delete rows").await.unwrap();
    let before = counter(&server, "phantomdb_log_syncs_total").await;
    for n in 0..300 {
        let change = format!("insert into own (n) values ({n}); update own set n = -n where n = {n}");
        client.batch_execute(&change).await.unwrap();
        client.batch_execute("begin; insert into work values (1), (2); commit").await.unwrap();
    }
    let syncs = counter(&server, "phantomdb_log_syncs_total").await - before;
    let rows = client.query_one("select count(*), min(n) from own", &[]).await.unwrap();
    assert_eq!((rows.get::<_, i64>(0), rows.get::<_, i32>(1)), (300, -299));
    assert_eq!(client.query("select from work", &[]).await.unwrap().len(), 0);
    // The node's own work continues beside it: its safe point, blocks of numbers.
    assert!(syncs < 100, "{syncs} syncs for 900 transactions");
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_table_is_erased_once() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client) = start(dir.path(), "1s").await;
    for n in 1..=4 {
        // Without a key: a primary key gives the storage up that the table had before.
        client.batch_execute("create table t (id int); drop table t").await.unwrap();
        // What was dropped before stays visible to retained snapshots, and must be left alone.
        while counter(&server, "phantomdb_gc_spans_erased_total").await < n {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    assert_eq!(counter(&server, "phantomdb_gc_spans_erased_total").await, 4);
    drop(client);
    server.shutdown().await.unwrap();
}
