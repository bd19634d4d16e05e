//! COPY reads and writes values as statements do.

use crate::support::{connect, options, start};
use futures::{SinkExt, TryStreamExt};
use std::pin::pin;
use tokio_postgres::{Client, Error};

async fn copy_in(client: &Client, line: &'static str) -> Result<u64, Error> {
    let mut sink = pin!(client.copy_in("copy t from stdin").await?);
    sink.send(line.as_bytes()).await?;
    sink.finish().await
}

#[tokio::test(flavor = "multi_thread")]
async fn objects_go_by_name_and_domains_in_arrays_are_checked() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    let schema = "create domain positive as int check (value > 0); create table t (r regclass, ty regtype, p positive[])";
    client.batch_execute(schema).await.unwrap();
    let line = "t\tpositive\t{1}\n";
    assert_eq!(copy_in(&client, line).await.unwrap(), 1);
    let rejected = copy_in(&client, "t\tpositive\t{0}\n").await.unwrap_err();
    assert_eq!(rejected.code().unwrap().code(), "23514");
    let out: Vec<_> = client.copy_out("copy t to stdout").await.unwrap().try_collect().await.unwrap();
    assert_eq!(out.concat(), line.as_bytes());
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_find_their_partitions_and_errors_their_lines() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    let schema = "create table t (id int primary key, note text) partition by range (id);
        create table low partition of t for values from (0) to (10);
        create table high (note text, id int not null);
        alter table t attach partition high for values from (10) to (20)";
    client.batch_execute(schema).await.unwrap();
    let rejections =
        [("1\ta\n11\tb\n2\tc\n11\td\n", "23505", "line 4"), ("1\ta\n20\tb\n", "23514", "line 2")];
    for (lines, code, place) in rejections {
        let rejected = copy_in(&client, lines).await.unwrap_err();
        let rejected = rejected.as_db_error().unwrap();
        assert_eq!(rejected.code().code(), code);
        assert!(rejected.where_().unwrap().contains(place), "{rejected:?}");
    }
    assert_eq!(copy_in(&client, "1\ta\n11\tb\n2\tc\n").await.unwrap(), 3);
    let trigger = "create function loud() returns trigger language plpgsql
        as 'begin new.note := upper(new.note); return new; end';
        create trigger loud before insert on high for each row execute function loud()";
    client.batch_execute(trigger).await.unwrap();
    assert_eq!(copy_in(&client, "3\td\n12\te\n").await.unwrap(), 2);
    for (table, rows) in [("low", "1\ta\n2\tc\n3\td\n"), ("high", "b\t11\nE\t12\n")] {
        let out = client.copy_out(&format!("copy {table} to stdout")).await.unwrap();
        assert_eq!(out.try_collect::<Vec<_>>().await.unwrap().concat(), rows.as_bytes());
    }
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn included_columns_get_their_values() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    client
        .batch_execute("create table t (a int, b bool, c text); create index on t (a) include (b, c)")
        .await
        .unwrap();
    copy_in(&client, "1\tf\tx\n").await.unwrap();
    let row = client.query_one("select b, c from t where a = 1", &[]).await.unwrap();
    assert_eq!((row.get(0), row.get(1)), (false, "x"));
    drop(client);
    server.shutdown().await.unwrap();
}

/// Lines 1 to 60,000 of `t (id, note, price)`, with some replaced.
async fn copy_many(client: &Client, replaced: &[(u32, &str)]) -> Result<u64, Error> {
    let line = |n: u32| match replaced.iter().find(|(at, _)| *at == n) {
        Some((_, line)) => format!("{line}\n"),
        None if n.is_multiple_of(7) => format!("{n}\ta\\t{n}\t\\N\n"),
        None => format!("{n}\ta\\t{n}\t{n}.5\n"),
    };
    let mut sink = pin!(client.copy_in("copy t (id, note, price) from stdin").await?);
    for chunk in String::from_iter((1..=60_000).map(line)).as_bytes().chunks(70_001) {
        sink.send(std::io::Cursor::new(chunk.to_vec())).await?;
    }
    sink.finish().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_is_parsed_in_parallel_keeps_its_order_and_reports_its_first_error() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    // The parsers encode all of a row, a part of it, or nothing.
    let tables = [
        "(n serial primary key, id int unique, note text not null, price numeric)",
        "(price numeric, id int primary key, note text not null, n serial)",
        "(id int primary key, note text not null, price numeric, n int generated always as (id) stored)",
    ];
    let faults: [(&[(u32, &str)], &str, &str); 5] = [
        (&[(30_000, "x\ta\t1"), (30_001, "0\ta"), (38_000, "y\ta\t1")], "22P02", "line 30000, column id"),
        (&[(30_000, "0\t\\N\t1"), (30_001, "x\ta\t1")], "23502", "line 30000:"),
        (&[(30_000, "0\ta\tx"), (30_001, "0\ta\r\t1")], "22P02", "line 30000, column price"),
        (&[(30_000, "5\ta\t1"), (32_000, "x\ta\t1")], "23505", "line 30000"),
        (&[(60_000, "0\ta")], "22P04", "line 60000:"),
    ];
    for table in tables {
        client.batch_execute(&format!("drop table if exists t; create table t {table}")).await.unwrap();
        assert_eq!(copy_many(&client, &[(59_001, "\\.")]).await.unwrap(), 59_000);
        let right = "select count(*) from t where n = id and note = E'a\\t' || id
            and price is not distinct from case when id % 7 > 0 then id + 0.5 end";
        assert_eq!(client.query_one(right, &[]).await.unwrap().get::<_, i64>(0), 59_000, "{table}");
        client.batch_execute("truncate t").await.unwrap();
        for (lines, code, place) in faults {
            let error = copy_many(&client, lines).await.unwrap_err();
            let error = error.as_db_error().unwrap();
            assert!(
                error.code().code() == code && error.where_().unwrap().contains(place),
                "{table}: {error:?}"
            );
        }
    }
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_columns_must_fit_the_response() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    let copy = |columns| format!("copy (values ({})) to stdout", vec!["1"; columns].join(","));
    let rejected = client.batch_execute(&copy(14_997)).await.unwrap_err();
    assert_eq!(rejected.code().unwrap().code(), "54011");
    let out: Vec<_> = client.copy_out(&copy(14_996)).await.unwrap().try_collect().await.unwrap();
    assert_eq!(out.concat().len(), 2 * 14_996);
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_taken_key_may_be_deferred_or_left_over() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    client
        .batch_execute("create table t (id int unique deferrable initially deferred, note text); begin")
        .await
        .unwrap();
    assert_eq!(copy_in(&client, "1\ta\n1\tb\n").await.unwrap(), 2);
    client.batch_execute("delete from t where note = 'a'; commit; begin").await.unwrap();
    assert_eq!(copy_in(&client, "1\tc\n").await.unwrap(), 1);
    assert_eq!(client.batch_execute("commit").await.unwrap_err().code().unwrap().code(), "23505");

    let orphan = "alter table t drop constraint t_id_key;
        create function f(text) returns text language sql immutable as 'select upper($1)';
        create unique index on t (f(note));
        create or replace function f(text) returns text language sql immutable as 'select btrim($1)';
        delete from t";
    client.batch_execute(orphan).await.unwrap();
    assert_eq!(copy_in(&client, "2\tB\n").await.unwrap(), 1);
    assert_eq!(copy_in(&client, "3\tB\n").await.unwrap_err().code().unwrap().code(), "23505");
    drop(client);
    server.shutdown().await.unwrap();
}

/// The first rows of a run are checked right after its write has begun.
#[tokio::test(flavor = "multi_thread")]
async fn an_exclusion_constraint_sees_the_first_rows_of_a_large_load() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    let line = |n: i32| format!("[{n},{})\t{}\n", n + 1 + i32::from(n == 1), "x".repeat(1000));
    let lines = &*(1..10_000).map(line).collect::<String>().leak();
    // The second load is written in place.
    for before in
        ["create table t (r int4range, pad text, exclude using gist (r with &&))", "begin; truncate t"]
    {
        client.batch_execute(before).await.unwrap();
        assert_eq!(copy_in(&client, lines).await.unwrap_err().code().unwrap().code(), "23P01");
    }
    drop(client);
    server.shutdown().await.unwrap();
}
