//! What a query reads of a partitioned table, by the counters of its partitions and by EXPLAIN; and AS OF reads of one.

use crate::support::{connect, one, options, query_rows, start};
use tokio_postgres::Client;

/// Ten partitions of ten rows.
async fn fill(client: &Client) {
    client.batch_execute("create table day (k int primary key, v int) partition by range (k)").await.unwrap();
    for at in 0..10 {
        let bounds = format!("from ({at}0) to ({}0)", at + 1);
        client
            .batch_execute(&format!("create table day_{at} partition of day for values {bounds}"))
            .await
            .unwrap();
    }
    client.batch_execute("insert into day select k, k from generate_series(0, 99) k").await.unwrap();
}

/// The result of a query, and the digits of the partitions that it has read.
async fn read(client: &Client, query: &str) -> (String, String) {
    client.batch_execute("select pg_stat_reset()").await.unwrap();
    let result = query_rows(client, query).await.unwrap().join(" ");
    let used = "select right(relname, 1) from pg_stat_user_tables where seq_scan + idx_scan > 0 order by 1";
    (result, query_rows(client, used).await.unwrap().concat())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_reads_no_partition_that_it_does_not_need() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    fill(&client).await;
    let by_values = [
        ("select v from day where k = 42", "42", "4"),
        ("select v from day where k = 57", "57", "5"),
        ("select sum(v) from day where k between 19 and 20", "39", "12"),
        ("select v from day where k = (select 33)", "33", "3"),
        ("select v from day where k = length(current_user) * 0 + 61", "61", "6"),
        (
            "select (select v from day where k > n and k < n + 2 limit 1) from unnest('{11,81}'::int[]) n",
            "12 82",
            "18",
        ),
    ];
    let by_order = [
        ("select k from day order by k limit 2 offset 9", "9 10", "01"),
        ("select k from day order by k desc limit 1", "99", "9"),
        ("select min(k) + max(k) from day", "99", "09"),
        ("select k from day limit 1", "0", "0"),
        ("select v from unnest('{25,75}'::int[]) n join day on k = n", "25 75", "27"),
    ];
    for (query, result, partitions) in by_values.iter().chain(&by_order) {
        assert_eq!(read(&client, query).await, (result.to_string(), partitions.to_string()), "{query}");
    }
    let plan = query_rows(&client, "explain select v from day where k = length(current_user) * 0")
        .await
        .unwrap()
        .concat();
    assert!(plan.contains("Subplans Removed: 9") && plan.contains("on day_0 day_1"), "{plan}");

    client.batch_execute("set phantom.executor = batch").await.unwrap();
    for (query, result, partitions) in by_values.into_iter().chain(by_order.into_iter().take(2)) {
        assert_eq!(read(&client, query).await, (result.to_owned(), partitions.to_owned()), "{query}");
    }
    assert_eq!(read(&client, "select max(k) from day where v < 75").await, ("74".into(), "789".into()));
    for join in ["join day b on a.k = b.k where a.k = 5", "left join day b on a.k = b.k where a.k in (4, 5)"]
    {
        assert_eq!(
            read(&client, &format!("select max(b.v) from day a {join}")).await,
            ("5".into(), "0".into())
        );
    }
    let outer = "select b.v from (values (15)) a (v) left join day b on b.v = a.v and b.k < 20";
    assert_eq!(read(&client, outer).await, ("15".into(), "01".into()));
    let join = "explain select count(*) from day a join day b using (k)";
    assert!(!query_rows(&client, join).await.unwrap().concat().contains("Partitionwise"));
    client.batch_execute("set enable_partitionwise_join = on").await.unwrap();
    assert!(query_rows(&client, join).await.unwrap().concat().contains("Partitionwise"));
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn as_of_reads_see_historical_partitions() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    fill(&client).await;
    // Timestamps are of milliseconds.
    let then = one(&client, "select clock_timestamp() from pg_sleep(0.01)").await;
    let changes =
        "select pg_sleep(0.01); truncate day_1; drop table day_2; alter table day detach partition day_3";
    client.batch_execute(changes).await.unwrap();
    assert_eq!(one(&client, "select count(*) from day").await, "70");
    client.batch_execute(&format!("begin read only as of system time '{then}'")).await.unwrap();
    assert_eq!(one(&client, "select count(*) from day").await, "100");
    assert_eq!(
        query_rows(&client, "select v from day where k in (15, 25, 35)").await.unwrap(),
        ["15", "25", "35"]
    );
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_serializable_reader_notices_rows_that_come_with_a_partition() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let (reader, other) = (connect(&server).await, connect(&server).await);
    fill(&other).await;
    let tables = "create table seen (n int8); create table late (k int primary key, v int); insert into late values (100, 0)";
    other.batch_execute(tables).await.unwrap();
    let count = "begin isolation level serializable; insert into seen select count(*) from day";
    reader.batch_execute(count).await.unwrap();
    other
        .batch_execute("alter table day attach partition late for values from (100) to (110)")
        .await
        .unwrap();
    let rejected = query_rows(&reader, "commit").await.unwrap_err();
    assert!(rejected.starts_with("40001"), "{rejected}");
    drop((reader, other));
    server.shutdown().await.unwrap();
}
