//! The counters of statements and databases, where a test needs a server to itself or the protocol's own messages. Behaviour
//! shared with PostgreSQL is in the suites `extensions/pg_stat_statements.slt` and `catalog/counters.slt`.

use crate::support::{self, one, query_rows};
use bytes::Bytes;
use futures::{SinkExt, TryStreamExt};
use server::config::Options;
use server::start::Server;
use std::pin::pin;
use tempfile::TempDir;
use tokio_postgres::Client;
use tokio_postgres::error::ErrorPosition;

async fn start() -> (Server, Client, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let server =
        support::start(Options { memory: Some("512MiB".to_owned()), ..support::options(dir.path()) }).await;
    let client = support::connect(&server).await;
    let objects = "create extension pg_stat_statements; create table t (id int primary key, v int);
                   insert into t select g, g from generate_series(1, 100) g";
    client.batch_execute(objects).await.unwrap();
    (server, client, dir)
}

/// Columns of the statements whose texts are like a pattern.
async fn counted(client: &Client, columns: &str, pattern: &str) -> Vec<String> {
    let query =
        format!("select {columns} from pg_stat_statements where query like '{pattern}' order by query");
    query_rows(client, &query).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn no_call_of_many_sessions_and_protocols_is_lost() {
    let (server, client, _dir) = start().await;
    let mut sessions = vec![];
    for _ in 0..4 {
        let session = support::connect(&server).await;
        sessions.push(tokio::spawn(async move {
            let prepared = session.prepare("select v from t where id = $1").await.unwrap();
            for id in 1..=200 {
                session.query(&prepared, &[&id]).await.unwrap();
                query_rows(&session, &format!("select v from t where id = {id}")).await.unwrap();
            }
        }));
    }
    futures::future::try_join_all(sessions).await.unwrap();
    // Each of the two texts is planned by the sessions that do not find it shared yet.
    let columns = "calls, rows, plans between 2 and 8";
    assert_eq!(counted(&client, columns, "select v from t%").await, ["1600|800|t"]);
    let searches = "select idx_scan, idx_tup_fetch from pg_stat_user_tables";
    assert_eq!(one(&client, searches).await, "1600|800");
    let plan = "select plan from pg_stat_statements_plans natural join pg_stat_statements where calls = 1600";
    assert_eq!(one(&client, plan).await, "row: Index Scan using t_pkey on t");
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_that_differ_in_literals_are_planned_once() {
    let (server, client, _dir) = start().await;
    let inserts = |ids: [i32; 3]| ids.map(|id| format!("insert into t values ({id}, '7');")).join("\n");
    client.batch_execute(&inserts([101, 102, 103])).await.unwrap();
    assert_eq!(counted(&client, "calls, plans", "insert into t values%").await, ["3|1"]);
    let error = client.batch_execute(&inserts([104, 101, 105])).await.unwrap_err();
    assert_eq!(error.code().unwrap().code(), "23505");
    assert_eq!(one(&client, "select max(id) from t").await, "103");

    let text = format!("{} insert into t values (109, 'x')", inserts([106, 107, 108]));
    let error = client.batch_execute(&text).await.unwrap_err();
    let at = u32::try_from(text.find("'x'").unwrap()).unwrap() + 1;
    assert_eq!(error.as_db_error().unwrap().position(), Some(&ErrorPosition::Original(at)));

    for id in 1..=3 {
        let join =
            format!("select c.v from t a join t b on b.id = a.v join t c on c.id = b.v where a.id = {id}");
        assert_eq!(one(&client, &join).await, id.to_string());
    }
    assert_eq!(counted(&client, "calls, plans", "select c.v%").await, ["3|1"]);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_portal_that_is_fetched_in_parts_is_one_call() {
    let (server, mut client, _dir) = start().await;
    for parts in [&[30, 30, 0][..], &[7]] {
        let txn = client.transaction().await.unwrap();
        let portal = txn.bind("select id from t", &[]).await.unwrap();
        for rows in parts {
            txn.query_portal(&portal, *rows).await.unwrap();
        }
        txn.commit().await.unwrap();
    }
    assert_eq!(counted(&client, "calls, rows", "select id from t").await, ["2|107"]);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_counts_for_its_statement_and_its_table() {
    let (server, client, _dir) = start().await;
    let mut sink = pin!(client.copy_in("copy t from stdin").await.unwrap());
    sink.send(Bytes::from("101\t1\n102\t2\n")).await.unwrap();
    sink.finish().await.unwrap();
    let _: Vec<Bytes> = client.copy_out("copy t to stdout").await.unwrap().try_collect().await.unwrap();
    assert_eq!(counted(&client, "calls, rows", "copy t%").await, ["1|2", "1|102"]);
    let table = "select n_tup_ins, n_live_tup, seq_scan, seq_tup_read from pg_stat_user_tables";
    assert_eq!(one(&client, table).await, "102|102|1|102");
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_that_is_read_in_morsels_is_scanned_once() {
    let (server, client, _dir) = start().await;
    client.batch_execute("insert into t select g, g from generate_series(101, 70000) g").await.unwrap();
    client.batch_execute("analyze t; set phantom.executor = batch").await.unwrap();
    // The second time from columns in memory.
    client.batch_execute("select sum(v) from t; select sum(v) from t").await.unwrap();
    let table = "select n_tup_ins, n_live_tup, seq_scan, seq_tup_read from pg_stat_user_tables";
    assert_eq!(one(&client, table).await, "70000|70000|2|140000");
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn seldom_statements_make_room_and_texts_are_bounded() {
    let (server, client, _dir) = start().await;
    client.batch_execute("set pg_stat_statements.max = 100").await.unwrap();
    client.batch_execute(&"select 1 as often;".repeat(5)).await.unwrap();
    for number in 0..300 {
        query_rows(&client, &format!("select 1 as seldom_{number}")).await.unwrap();
    }
    query_rows(&client, &format!("select {}1", "1, ".repeat(1000))).await.unwrap();
    let all = "select count(*) between 95 and 100, max(length(query)), max(dealloc) > 0
               from pg_stat_statements, pg_stat_statements_info";
    assert_eq!(one(&client, all).await, "t|4096|t");
    assert_eq!(counted(&client, "calls", "%often").await, ["5"]);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn no_text_shows_a_password() {
    let (server, client, _dir) = start().await;
    for statement in [
        "set pg_stat_statements.track = 'all'",
        "create role ann password 'sesame1'",
        "alter role ann /* was sesame1 */ password 'sesame2'",
        "do $$ begin execute 'alter role ann pass' || 'word ''sesame3'''; end $$",
        "select 'sesame4' as password -- or sesame5\n, 1",
    ] {
        client.batch_execute(statement).await.unwrap();
    }
    assert_eq!(counted(&client, "query", "%sesame%").await, [""; 0]);
    assert_eq!(
        counted(&client, "query", "% role ann%").await,
        ["alter role ann password '***'", "alter role ann password '***'", "create role ann password '***'"]
    );
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_counts_transactions_sessions_and_rows() {
    let (server, watcher, _dir) = start().await;
    watcher.batch_execute("create database shop").await.unwrap();
    let (ann, bob) = (support::connect_to(&server, "shop").await, support::connect_to(&server, "shop").await);
    ann.batch_execute("create table t (id int primary key, v int); insert into t values (1, 1), (2, 2)")
        .await
        .unwrap();
    ann.batch_execute("begin; update t set v = 0 where id = 1").await.unwrap();
    bob.batch_execute("begin; update t set v = 0 where id = 2").await.unwrap();
    let both = tokio::join!(
        query_rows(&ann, "delete from t where id = 2"),
        query_rows(&bob, "delete from t where id = 1")
    );
    assert!(both.0.is_err() != both.1.is_err(), "{both:?}");
    for session in [&ann, &bob] {
        session.batch_execute("commit").await.unwrap();
    }
    let row = "select numbackends, sessions, xact_commit, xact_rollback, deadlocks, tup_inserted, tup_updated, tup_deleted,
                      active_time > 0, stats_reset is null from pg_stat_database where datname = 'shop'";
    assert_eq!(one(&watcher, row).await, "2|2|2|1|1|2|2|1|t|t");

    // The counters of dropped tables go; their rows stay in the database's.
    let many = "do $$ begin for i in 1..200 loop
                create table u (id int primary key); insert into u values (1); drop table u; commit; end loop; end $$";
    ann.batch_execute(many).await.unwrap();
    assert_eq!(
        one(&watcher, "select tup_inserted from pg_stat_database where datname = 'shop'").await,
        "202"
    );

    ann.batch_execute("select pg_stat_reset()").await.unwrap();
    assert_eq!(one(&watcher, row).await, "2|0|1|0|0|0|0|0|t|f");
    assert_eq!(one(&watcher, "select n_tup_ins from pg_stat_user_tables").await, "100");
    server.shutdown().await.unwrap();
}
