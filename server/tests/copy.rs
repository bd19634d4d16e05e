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
