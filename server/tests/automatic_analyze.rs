//! Automatic ANALYZE, and the accuracy of the resulting estimates.

use crate::support::{self, one, query_rows};
use std::time::{Duration, Instant};
use tokio_postgres::Client;

/// Far above what anything here takes.
const TIMEOUT: Duration = Duration::from_secs(300);

async fn until(client: &Client, sql: &str, expected: &str) {
    let end = Instant::now() + TIMEOUT;
    while one(client, sql).await != expected {
        assert!(Instant::now() < end, "{sql} is not {expected}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn analyzed(client: &Client, table: &str, times: u32) {
    let count = format!("select autoanalyze_count from pg_stat_user_tables where relname = '{table}'");
    until(client, &count, &times.to_string()).await;
}

/// By how many times the estimate of the rows that pass a predicate is off, in either direction.
async fn q_error(client: &Client, table: &str, predicate: &str) -> f64 {
    let shown =
        query_rows(client, &format!("explain select * from {table} where {predicate}")).await.unwrap();
    let scan = shown.iter().find(|line| line.contains("Scan")).unwrap();
    let estimate: f64 = scan.split("rows=").nth(1).unwrap().split(' ').next().unwrap().parse().unwrap();
    let real: f64 =
        one(client, &format!("select count(*) from {table} where {predicate}")).await.parse().unwrap();
    (estimate.max(1.0) / real.max(1.0)).max(real.max(1.0) / estimate.max(1.0))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loaded_table_gets_estimates_that_are_near() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    let load = "create type state as enum ('new', 'paid', 'lost');
        create table sale (id int primary key, city int, land int, at timestamp, price numeric, note text, state state, rare int);
        create statistics place (dependencies) on city, land from sale;
        insert into sale select i, i * 13 % 200, i * 13 % 200 / 10, timestamp '2020-01-01' + i * interval '1 minute',
            (i * 37 % 1000) ^ 2 / 100.0, md5(i::text), (case when i % 100 = 0 then 'lost' else 'paid' end)::state,
            case when i % 50 = 0 then i end
        from generate_series(1, 12000) i";
    client.batch_execute(load).await.unwrap();
    analyzed(&client, "sale", 1).await;
    let counters = "select n_live_tup, n_mod_since_analyze, last_autoanalyze <= now(), analyze_count from pg_stat_user_tables";
    assert_eq!(one(&client, counters).await, "12000|0|t|0");
    for predicate in [
        "id between 5000 and 5020",
        "id > 11950",
        "city = 7",
        "city in (1, 2, 3, 999)",
        "city <> 7",
        "city = 77 and land = 7",
        "city = 77 or land = 3",
        "at >= '2020-01-03' and at < '2020-01-03 00:30'",
        "at >= date '2020-01-03' and at < date '2020-01-04'",
        "price < 10",
        "price between 5000 and 6000 and land < 10",
        "note like 'a%'",
        "note > 'f8'",
        "note = md5('5')",
        "state = 'lost'",
        "state in ('new', 'lost')",
        "rare is not null",
        "rare is null and not land = 3",
    ] {
        let off = q_error(&client, "sale", predicate).await;
        assert!(off <= 2.0, "{predicate}: {off}");
    }
    // Without the dependency the two predicates count as independent.
    query_rows(&client, "drop statistics place").await.unwrap();
    assert!(q_error(&client, "sale", "city = 77 and land = 7").await > 10.0);
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_and_options_say_which_tables_are_due() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    let fill = |table: &str, rows: u32| format!("insert into {table} select generate_series(1, {rows})");
    for step in [
        "alter system set autovacuum_naptime = 1",
        "select pg_reload_conf()",
        "create table usual (a int); create table few (a int); create temporary table own (a int);
         create table never (a int) with (autovacuum_enabled = false);
         create table patient (a int) with (autovacuum_analyze_threshold = 500);
         create table eager (a int) with (autovacuum_analyze_threshold = 0, autovacuum_analyze_scale_factor = 0)",
        &["never", "own", "patient", "usual", "eager"].map(|table| fill(table, 400)).join(";"),
        &fill("few", 40),
    ] {
        client.batch_execute(step).await.unwrap();
    }
    analyzed(&client, "usual", 1).await;
    analyzed(&client, "eager", 1).await;
    // Not more than 50 and a tenth of 400. `eager` shows that the rounds have gone on.
    client.batch_execute(&[fill("usual", 90), fill("eager", 1)].join(";")).await.unwrap();
    analyzed(&client, "eager", 2).await;
    let all = "select relname, reltuples from pg_class where relkind = 'r' and oid >= 16384 order by 1";
    let expected = ["eager|401", "few|-1", "never|-1", "own|-1", "patient|-1", "usual|400"];
    assert_eq!(query_rows(&client, all).await.unwrap(), expected);

    // It waits for no lock.
    let other = support::connect(&server).await;
    client.batch_execute(&fill("usual", 1)).await.unwrap();
    other.batch_execute("begin; alter table usual add b int; drop table eager").await.unwrap();
    analyzed(&client, "usual", 2).await;
    other.batch_execute("commit").await.unwrap();
    drop((client, other));
    server.shutdown().await.unwrap();

    // Rows that were there before the start are found without their counts.
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    assert_eq!(one(&client, "select reltuples from pg_class where relname = 'usual'").await, "491");
    client.batch_execute("alter table never reset (autovacuum_enabled)").await.unwrap();
    until(&client, "select reltuples from pg_class where relname = 'never'", "400").await;
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn sampled_key_ranges_of_a_large_table_represent_all_its_rows() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    for step in ["alter system set autovacuum_naptime = 1", "select pg_reload_conf()"] {
        client.batch_execute(step).await.unwrap();
    }
    // Half of the rows are one tenant's, four lines make an order. The padding takes it beyond what is read whole.
    let table =
        "create table line (tenant int, ord int, nr int, item int, pad text, primary key (tenant, ord, nr))
                 with (autovacuum_enabled = false)";
    client.batch_execute(table).await.unwrap();
    for first in (0..100_000).step_by(2000) {
        let rows = format!(
            "insert into line select case when i < 50000 then 500 else i / 50 - 1000 end, i / 4, i % 4, i * 31 % 997,
             repeat(md5(i::text), 24) from generate_series({first}, {first} + 1999) i"
        );
        client.batch_execute(&rows).await.unwrap();
    }
    // The count of its rows is not to help.
    for step in ["select pg_stat_reset()", "alter table line reset (autovacuum_enabled)"] {
        client.batch_execute(step).await.unwrap();
    }
    analyzed(&client, "line", 1).await;
    let rows: f64 =
        one(&client, "select reltuples from pg_class where relname = 'line'").await.parse().unwrap();
    assert!((75_000.0..133_000.0).contains(&rows), "{rows}");
    for (column, real) in [("tenant", 1000.0), ("ord", 25_000.0), ("nr", 4.0), ("item", 997.0)] {
        let estimate =
            one(&client, &format!("select n_distinct from pg_stats where attname = '{column}'")).await;
        let estimate: f64 = estimate.parse().unwrap();
        let distinct = if estimate < 0.0 { -estimate * rows } else { estimate };
        assert!((real / 2.0..real * 2.0).contains(&distinct), "{column}: {distinct}");
    }
    for predicate in ["tenant = 500", "tenant < 200", "ord > 20000", "item = 5"] {
        let off = q_error(&client, "line", predicate).await;
        assert!(off <= 2.0, "{predicate}: {off}");
    }
    drop(client);
    server.shutdown().await.unwrap();
}
