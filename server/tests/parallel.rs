//! Queries over tables that are large enough for several threads, where DataFusion takes shortcuts of its own.

use crate::support::{self, one, query_rows};
use server::config::Options;
use server::start::Server;
use std::time::Duration;
use tempfile::TempDir;
use tokio_postgres::Client;

#[tokio::test(flavor = "multi_thread")]
async fn shortcuts_of_large_queries_change_no_result() {
    let setup = [
        "create table big as select i as id, i % 20 as x, case when i > 190000 then i end as late
         from generate_series(1, 200000) i",
        "create table zero as select 0 as x",
        "create table wide with (columnar = off) as
         select i as id, repeat(md5(i::text), 64) as pad from generate_series(1, 50000) i",
        "analyze",
    ];
    let (_dir, server, client) = start("256MiB", &setup).await;

    assert_eq!(one(&client, "select min(id), max(late) from big").await, "1|200000");

    // Of 1,000 rows each quarter has 250 with a deviation of 14.
    let quarters = "select count(*) filter (where n between 150 and 350) from (select count(*) as n
        from (select id from big order by random() limit 1000) s group by (id - 1) / 50000) q";
    assert_eq!(one(&client, quarters).await, "4");

    let guarded = "select id from big where not exists (select from zero where zero.x = big.x)
        order by 100 / x, id desc limit 2";
    assert_eq!(query_rows(&client, guarded).await.unwrap(), ["199999", "199998"]);

    // The estimates make the wide side the one that the loop holds.
    let unfit = "select count(*), count(a.pad), count(b.id) from wide a
        left join (select id from big where (id + 0) % 40000 < 1) b on a.id > b.id";
    assert_eq!(one(&client, unfit).await, "50000|50000|10000");
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn joins_that_do_not_fit_go_on_with_files() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options { memory: Some("256MiB".to_owned()), ..support::options(dir.path()) };
    let server = support::start(options).await;
    let client = support::connect(&server).await;
    let table =
        "create table wide as select i as id, nullif(i + 100, 200) as next, repeat(md5(i::text), 64) as pad
        from generate_series(1, 60000) i";
    query_rows(&client, table).await.unwrap();
    query_rows(&client, "analyze").await.unwrap();
    let joined = |kind: &str| {
        format!(
            "select count(*), count(a.id), count(b.id), count(*) filter (where a.pad = b.pad)
             from wide a {kind} join wide b on a.next = b.id"
        )
    };
    let exists = "select count(*) from wide a where exists (select from wide b where b.id = a.next and b.pad <> a.pad)";
    for (query, expected) in [
        (joined("inner"), "59899|59899|59899|0"),
        (joined("left"), "60000|60000|59899|0"),
        (joined("full"), "60101|60000|60000|0"),
        (exists.to_owned(), "59899"),
        (exists.replace("exists", "not exists"), "101"),
    ] {
        assert_eq!(one(&client, &query).await, expected, "{query}");
    }
    let sorted =
        "select a.id from wide a join wide b on a.next = b.id and a.pad <> b.pad order by b.next desc";
    let rows = query_rows(&client, sorted).await.unwrap();
    let ids = rows.iter().map(|row| row.parse::<i32>().unwrap());
    assert!(ids.eq((1..=59900).rev().filter(|id| *id != 100)));
    let plan = query_rows(&client, &format!("explain analyze {}", joined("inner"))).await.unwrap().join("\n");
    assert!(plan.contains("Disk Usage") && plan.contains("rows=59899 loops"), "{plan}");
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_that_fit_only_one_at_a_time_wait_for_each_other() {
    let setup = ["create table big as select generate_series(1, 200000) as id", "analyze"];
    let (_dir, server, client) = start("1GiB", &setup).await;
    // The state of one group cannot spill.
    let group = "select octet_length(string_agg(repeat(md5(id::text), 96), '')) / count(*), count(*)
        from big where id % 5 = 0";
    assert_eq!(in_sessions(&server, 5, group).await, ["3072|40000"; 5]);
    let init_plan = format!("select id from big where id = (select a + b from ({group}) s (a, b))");
    assert_eq!(in_sessions(&server, 5, &init_plan).await, ["43072"; 5]);
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_function_does_not_queue_behind_the_query_that_calls_it() {
    let setup = [
        "create table big as select generate_series(1, 60000) as id",
        "analyze",
        "create function highest(n bigint) returns bigint stable language plpgsql as $$ begin
           perform pg_advisory_xact_lock_shared(1);
           return n + (select sum(id) from big where id = (select max(id) from big));
         end $$",
        // Shorter than the queue's own timeout, which would end the deadlock.
        "alter role current_user set statement_timeout = '2min'",
    ];
    let (_dir, server, client) = start("256MiB", &setup).await;
    let sessions = std::thread::available_parallelism().unwrap().get() + 1;
    one(&client, "select pg_advisory_lock(1)::text").await;
    let release = async {
        let waits = "select count(*) filter (where wait_event = 'advisory'),
            count(*) filter (where wait_event = 'QueryMemory') from pg_stat_activity";
        while one(&client, waits).await != format!("{}|1", sessions - 1) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        one(&client, "select pg_advisory_unlock(1)").await;
    };
    let (results, ()) =
        tokio::join!(in_sessions(&server, sessions, "select highest(count(id)) from big"), release);
    assert_eq!(results, vec!["120000"; sessions]);
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn long_values_are_sorted_grouped_and_ranked_beyond_memory() {
    let setup = [
        "create table many as select i * 7919 % 60000 as id from generate_series(1, 60000) i",
        "create table few as select id, repeat(to_char(id, 'FM00000'), 1300) as v from many where id < 20000",
        "analyze",
    ];
    let (_dir, server, client) = start("256MiB", &setup).await;
    let sorted =
        query_rows(&client, "select id from many order by id / 9, repeat(to_char(id, 'FM00000'), 140)").await;
    assert!(sorted.unwrap().into_iter().eq((0..60_000).map(|id| id.to_string())));
    assert_eq!(one(&client, "select id from few order by v desc limit 1").await, "19999");
    assert_eq!(one(&client, "select id from few order by v offset 19999").await, "19999");
    assert_eq!(one(&client, "select count(distinct v) from few").await, "20000");
    for window in [
        "row_number() over (order by v) = id + 1",
        "rank() over (order by id / 700) = id / 700 * 700 + 1",
        "dense_rank() over (partition by id / 7000 order by v) = id % 7000 + 1",
        "count(*) over (partition by id / 50 order by v) = id % 50 + 1",
    ] {
        let sql = format!("select count(*) from (select {window} as holds from few) w where holds");
        assert_eq!(one(&client, &sql).await, "20000", "{window}");
    }
    let plan = query_rows(&client, "explain analyze select v from few order by v").await.unwrap();
    assert!(plan[0].ends_with("rows=20000 loops=1)") && plan[2].contains("Disk Usage"), "{plan:?}");
    drop(client);
    server.shutdown().await.unwrap();
}

async fn start(memory: &str, setup: &[&str]) -> (TempDir, Server, Client) {
    let dir = tempfile::tempdir().unwrap();
    let server =
        support::start(Options { memory: Some(memory.to_owned()), ..support::options(dir.path()) }).await;
    let client = support::connect(&server).await;
    for statement in setup {
        query_rows(&client, statement).await.unwrap();
    }
    (dir, server, client)
}

async fn in_sessions(server: &Server, count: usize, sql: &str) -> Vec<String> {
    let mut sessions = tokio::task::JoinSet::new();
    for _ in 0..count {
        let (client, sql) = (support::connect(server).await, sql.to_owned());
        sessions.spawn(async move { one(&client, &sql).await });
    }
    sessions.join_all().await
}
