//! Tables in the B+tree (`docs/using/engines.md`).

use crate::support::{connect, connect_to, one, options, query_rows, start};
use server::config::Options;
use std::time::Duration;
use tokio_postgres::Client;

/// Of all tables in `public`.
const METHODS: &str = "select string_agg(relname || ':' || amname, ' ' order by relname) from pg_class c
    join pg_am a on a.oid = relam where relkind in ('r', 'm') and relnamespace = 'public'::regnamespace";

async fn run(client: &Client, sql: &str) {
    query_rows(client, sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_keeps_its_method_and_its_rows() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    run(&client, "create table plain (id int primary key) using heap").await;
    run(&client, "create table jobs (id int references plain, note text unique) using btree").await;
    run(
        &client,
        "insert into plain values (0); insert into jobs values (0, 'gone'); truncate jobs;
         insert into plain select generate_series(1, 500); insert into jobs select i, 'n' || i from generate_series(1, 500) i;
         create materialized view few using btree as select id from plain where id < 3; refresh materialized view few;
         set default_table_access_method = btree;
         create table parted (id int) partition by range (id); create temp table own (id int);
         create table low partition of parted for values from (0) to (10);
         create table high partition of parted for values from (10) to (20) using heap;
         create table copied with (columnar = on) as select 1 as id; analyze copied; reset default_table_access_method; insert into parted values (1), (11)",
    )
    .await;
    run(&client, "alter table jobs add primary key (id), alter note type varchar(9) using upper(note)").await;
    run(&client, "alter table low set access method heap; alter table high set access method btree").await;
    let rejected = query_rows(&client, "alter table own set access method btree").await.unwrap_err();
    assert_eq!(rejected, "0A000 temporary tables cannot use access method \"btree\"");
    run(&client, "begin; alter table jobs set access method heap; delete from plain where id = 0; rollback")
        .await;
    drop(client);
    server.shutdown().await.unwrap();

    let server = start(options(dir.path())).await;
    run(&connect_to(&server, "template1").await, "create database twin template postgres").await;
    for database in ["postgres", "twin"] {
        let client = connect_to(&server, database).await;
        assert_eq!(
            one(&client, METHODS).await,
            "copied:btree few:btree high:btree jobs:btree low:heap plain:heap"
        );
        let all = "select concat_ws(' ', (select count(*) from jobs join plain using (id)),
            (select id from jobs where note = 'N77'), (select sum(id) from parted), (select sum(id) from few),
            (select sum(id) from copied))";
        assert_eq!(one(&client, all).await, "500 77 12 3 1");
    }
    server.shutdown().await.unwrap();

    std::fs::remove_dir_all(dir.path().join("btree")).unwrap();
    let rejected = server::start::Server::start(&options(dir.path()).load().unwrap()).await.err().unwrap();
    assert!(rejected.to_string().contains("the B+tree is lost"), "{rejected}");
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_that_are_done_leave_once_nobody_sees_them() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(Options { btree_gc_ttl: Some("1s".to_owned()), ..options(dir.path()) }).await;
    let (client, reader) = (connect(&server).await, connect(&server).await);
    run(
        &client,
        "create table jobs (id int primary key, note text) using btree; create index on jobs (note);
         insert into jobs select i, 'n' || i from generate_series(1, 1000) i; create table kept as table jobs",
    )
    .await;
    let then = one(&client, "select clock_timestamp()::text from pg_sleep(0.01)").await;
    run(&reader, "begin isolation level repeatable read; select 1 from kept limit 1").await;
    run(&client, "select pg_sleep(0.01); delete from jobs; delete from kept").await;
    // Longer than their history is kept.
    assert_eq!(one(&reader, "select (select count(*) from jobs)::text from pg_sleep(1.5)").await, "1000");
    run(&reader, "commit").await;
    while one(&client, "select pg_total_relation_size('jobs')::text").await != "0" {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let as_of = async |table: &str| {
        query_rows(&client, &format!("select count(*) from {table} as of system time '{then}'")).await
    };
    assert_eq!(as_of("kept").await.unwrap(), ["1000"]);
    assert_eq!(as_of("jobs").await.unwrap_err(), "72000 snapshot too old");
    drop((client, reader));
    server.shutdown().await.unwrap();
}
