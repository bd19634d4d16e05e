//! Columnar copies: the same results as the rows give, and that they are really read.

use crate::support::{self, one, query_rows};
use server::config::Options;
use server::start::Server;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio_postgres::Client;

/// Far above what anything here takes.
const TIMEOUT: Duration = Duration::from_secs(60);

const TABLE: &str = "
    create type mood as enum ('low', 'high');
    create table t (id int primary key, day date, n numeric, price numeric(8, 2), f float8, s text, m mood)
        with (columnar = on, segment_rows = 100);
    insert into t select i, date '2025-01-01' + i / 10, (array['1.0', '1.00', 'NaN', null])[i % 4 + 1]::numeric,
        nullif(i % 50, 7) / 4.0, (array['0', '-0', 'NaN'])[i % 3 + 1]::float8, repeat('x', i % 20) || i,
        (array['low', 'high'])[i % 2 + 1]::mood
    from generate_series(1, 1000) i;";

const QUERIES: [&str; 8] = [
    "select * from t order by id",
    "select count(*), sum(price), min(s), count(n) from t",
    "select id, s from t where day between '2025-01-20' and '2025-01-22' order by id",
    "select id, price from t where id > 150 and id <= 420 and price is null order by id",
    "select m, count(*) from t where s like '%7' and 1000 / (id - 5000) = 0 group by m order by m",
    "select id from t where id in (3, 999, 2000) or day < '2025-01-02' order by id",
    "select min(day), max(day), max(id) from t where price > 1",
    "select id, f, price * price - n from t where id in (5, 6, 505) and m = 'high' order by id",
];

async fn start(dir: &Path) -> (Server, Client) {
    let server = support::start(Options { memory: Some("512MiB".to_owned()), ..support::options(dir) }).await;
    let client = session(&server).await;
    (server, client)
}

async fn session(server: &Server) -> Client {
    let client = support::connect(server).await;
    run(&client, "set phantom.executor = batch").await;
    client
}

async fn with_table(dir: &Path) -> (Server, Client) {
    let (server, client) = start(dir).await;
    run(&client, TABLE).await;
    run(&client, "analyze t").await;
    (server, client)
}

async fn run(client: &Client, sql: &str) {
    query_rows(client, sql).await.unwrap();
}

async fn analyzed(client: &Client, sql: &str) -> String {
    query_rows(client, &format!("explain (analyze, costs off, timing off) {sql}")).await.unwrap().join("\n")
}

/// How many segments a scan of all columns reads.
async fn segments_read(client: &Client) -> usize {
    counted(client, "select * from t", "Segments Read").await
}

async fn until_read(client: &Client, is_right: impl Fn(usize) -> bool) {
    let end = Instant::now() + TIMEOUT;
    while !is_right(segments_read(client).await) {
        assert!(Instant::now() < end, "{}", analyzed(client, "select * from t").await);
    }
}

/// Twice from the copy: the second time from what the first one has cached.
async fn rows_and_columns_agree(client: &Client) {
    for question in QUERIES {
        run(client, "set phantom.columnar = off").await;
        let of_rows = query_rows(client, question).await.unwrap();
        run(client, "set phantom.columnar = on").await;
        for _ in 0..2 {
            assert_eq!(query_rows(client, question).await.unwrap(), of_rows, "{question}");
        }
    }
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let mut all: Vec<_> =
        std::fs::read_dir(dir.join("lsm/col")).unwrap().map(|file| file.unwrap().path()).collect();
    all.sort();
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_is_named_pruned_and_there_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client) = with_table(dir.path()).await;
    let plan = analyzed(&client, "select sum(price) from t where day = '2025-02-15'").await;
    for line in ["Columnar Scan on t", "Segments Read: 1\n", "Segments Skipped: 9"] {
        assert!(plan.contains(line), "{plan}");
    }
    run(
        &client,
        "update t set price = 1, day = '2025-01-21' where id in (5, 505); delete from t where id = 700",
    )
    .await;
    rows_and_columns_agree(&client).await;
    let before = files(dir.path());
    drop(client);
    server.shutdown().await.unwrap();
    let (server, client) = start(dir.path()).await;
    // The three segments with changes may have been rebuilt by now.
    let kept = files(dir.path()).into_iter().filter(|file| before.contains(file)).count();
    assert!(kept >= 7, "{kept} of {before:?}");
    assert_eq!(segments_read(&client).await, 10);
    rows_and_columns_agree(&client).await;
    run(&client, "set phantom.columnar = off").await;
    assert!(analyzed(&client, "select * from t").await.contains("Seq Scan on t"));
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn every_snapshot_sees_its_own_rows() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client) = with_table(dir.path()).await;
    let (old, count) = (session(&server).await, "select count(*), sum(id) from t");
    run(&old, "begin isolation level repeatable read").await;
    assert_eq!(one(&old, count).await, "1000|500500");
    run(&client, "delete from t where id = 10; insert into t (id) values (0), (-5), (1500)").await;
    assert_eq!(
        (one(&client, count).await, one(&old, count).await),
        ("1002|501985".into(), "1000|500500".into())
    );
    run(&client, "analyze t").await;
    run(&old, "update t set s = 'own' where id = 500").await;
    assert!((1..=8).contains(&segments_read(&old).await), "not the new segments, nor that with its own row");
    rows_and_columns_agree(&old).await;
    rows_and_columns_agree(&client).await;
    assert_eq!(one(&old, count).await, "1000|500500");
    drop((client, old));
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn serializable_transactions_depend_on_segments_that_they_skip() {
    let dir = tempfile::tempdir().unwrap();
    let (server, a) = with_table(dir.path()).await;
    let b = session(&server).await;
    for (client, id) in [(&a, 50), (&b, 950)] {
        run(client, "begin isolation level serializable").await;
        assert_eq!(one(client, "select count(*) from t where day > '2030-01-01'").await, "0");
        run(client, &format!("update t set day = '2031-01-01' where id = {id}")).await;
    }
    run(&a, "commit").await;
    assert!(query_rows(&b, "commit").await.unwrap_err().starts_with("40001"));
    drop((a, b));
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_follow_schema_changes_automatically() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client) = with_table(dir.path()).await;
    for change in [
        "alter type mood rename value 'low' to 'down'",
        "alter table t add column extra int default 5",
        "alter table t drop column extra; alter table t add column extra text default 'other'",
        "alter table t alter column price type numeric(9, 3)",
        "update t set s = s || '!'",
    ] {
        rows_and_columns_agree(&client).await;
        run(&client, change).await;
        rows_and_columns_agree(&client).await;
        until_read(&client, |segments| segments >= 7).await;
    }
    run(&client, "alter table t set (columnar = off)").await;
    assert_eq!(segments_read(&client).await, 0);
    for rejected in ["columnar = sometimes", "segment_rows = 3"] {
        assert!(
            query_rows(&client, &format!("alter table t set ({rejected})"))
                .await
                .unwrap_err()
                .starts_with("22023")
        );
    }
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_segments_are_read_from_the_rows_and_rebuilt() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client) = with_table(dir.path()).await;
    let before = files(dir.path());
    let mut bytes = std::fs::read(&before[2]).unwrap();
    let late = bytes.len() - 100;
    bytes[late] ^= 1;
    std::fs::write(&before[2], bytes).unwrap();
    std::fs::remove_file(&before[5]).unwrap();
    rows_and_columns_agree(&client).await;
    assert!(support::metrics(&server).await.contains("phantomdb_columnar_segments_damaged_total 2\n"));
    until_read(&client, |segments| segments == 10).await;
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_table_that_is_scanned_gets_a_copy_without_its_wide_column() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client) = start(dir.path()).await;
    run(&client, "create table t as select i as id, md5(i::text) || md5(i || 'x') as s from generate_series(1, 150000) i").await;
    until_read(&client, |segments| segments == 3).await;
    run(&client, "create table w with (columnar = on) as select i, repeat(md5(i::text), 8000) as wide from generate_series(1, 40) i").await;
    run(&client, "analyze w").await;
    assert!(analyzed(&client, "select sum(i) from w").await.contains("Columnar Scan"));
    assert!(analyzed(&client, "select max(wide) from w").await.contains("Seq Scan"));
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn large_values_are_read_from_changed_rows_and_from_segments() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client) = with_table(dir.path()).await;
    let large = "select id, length(s) from t where s like 'yy%' order by id";
    run(&client, "update t set s = repeat('y', 9000 + id) where id in (5, 505)").await;
    let expected = query_rows(&client, "values (5, 9005), (505, 9505)").await.unwrap();
    assert_eq!(query_rows(&client, large).await.unwrap(), expected);
    run(&client, "analyze t").await;
    until_read(&client, |segments| segments == 10).await;
    assert_eq!(query_rows(&client, large).await.unwrap(), expected);
    drop(client);
    server.shutdown().await.unwrap();
}

/// What EXPLAIN counts under that name.
async fn counted(client: &Client, sql: &str, name: &str) -> usize {
    let plan = analyzed(client, sql).await;
    plan.lines()
        .find_map(|line| line.trim().strip_prefix(name)?.strip_prefix(": ")?.parse().ok())
        .unwrap_or(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_ends_of_an_order_are_found_in_few_segments_also_when_they_change() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client) = start(dir.path()).await;
    let table = "create table t (id int primary key, up int, late int) with (segment_rows = 500);
        insert into t select i, i, case when i > 59000 then i end from generate_series(1, 60000) i";
    run(&client, table).await;
    run(&client, "analyze t").await;
    let ends = "select min(up), max(up), max(late) from t";
    let last = "select up from t where up % 7 <> 0 order by up desc nulls last limit 2";
    // Each CPU begins with a segment of its own.
    let few = 4 + 2 * std::thread::available_parallelism().unwrap().get();
    for (change, of_ends, of_last) in [
        ("select", "1|60000|60000", ["60000", "59999"]),
        ("delete from t where id in (1, 60000)", "2|59999|59999", ["59999", "59998"]),
        ("update t set up = 70001, late = 80000 where id = 3000", "2|70001|80000", ["70001", "59999"]),
        ("update t set up = -1, late = null where id = 3000", "-1|59999|59999", ["59999", "59998"]),
        ("insert into t values (1, 90001, 0)", "-1|90001|59999", ["90001", "59999"]),
    ] {
        run(&client, change).await;
        assert_eq!(one(&client, ends).await, of_ends, "{change}");
        assert_eq!(query_rows(&client, last).await.unwrap(), of_last, "{change}");
        for question in [ends, last] {
            assert!(
                (1..=few).contains(&counted(&client, question, "Segments Read").await),
                "{change}: {question}"
            );
        }
    }
    run(&client, "set phantom.columnar = off").await;
    assert_eq!(one(&client, "select min(up), max(late) from t").await, "-1|59999");
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn skipped_segments_reveal_nothing_of_hidden_rows() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    for statement in [
        "create table pay with (columnar = on) as select i as amount, 'x' as who, date '2020-01-01' as day from generate_series(1, 60000) i",
        "create role eve; grant select on pay to eve; alter table pay enable row level security",
        "create policy own on pay using (who = current_user)",
        "analyze pay",
    ] {
        query_rows(&client, statement).await.unwrap();
    }
    let plan = "explain analyze select count(*) from pay where day < current_date and amount > 60000";
    let own = query_rows(&client, plan).await.unwrap().join("\n");
    assert!(own.contains("Segments Skipped") && !own.contains("Segments Read"), "{own}");
    query_rows(&client, "set role eve").await.unwrap();
    let hers = query_rows(&client, plan).await.unwrap().join("\n");
    assert!(hers.contains("Columnar Scan") && !hers.contains("Segments"), "{hers}");
    drop(client);
    server.shutdown().await.unwrap();
}
