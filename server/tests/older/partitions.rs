//! Partitioned tables of version 0.1 are migrated: in its directory, and out of its backups (`partitions/make.sh`).

use super::{fixtures, results_of};
use crate::support::{connect, connect_to, one, options, query_rows, start};
use server::start::Server;
use std::fs;
use std::time::Duration;
use tempfile::TempDir;
use tokio_postgres::Client;

/// A directory with `data` and `backups`.
pub(crate) fn unpacked() -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    super::unpack("partitions/fixture", dir.path());
    dir
}

/// The database `postgres`, or a copy of it, has all that it had, and each row once. Changes it.
pub(crate) async fn is_migrated(client: &Client) {
    let rows = async |sql: &str| query_rows(client, sql).await.unwrap().join(" ");
    assert_eq!(
        rows("select tableoid::regclass::text, count(*) from reading group by 1 order by 1").await,
        "attic.reading_old|69 reading_24|123 reading_25|108"
    );
    assert_eq!(rows("select tableoid::regclass, k from stray order by k").await, "stray_1|1 stray_default|2");
    let indexes = "select indexrelid::regclass::text, inhparent::regclass from pg_index
                   join pg_inherits on inhrelid = indexrelid where indrelid = 'reading_24'::regclass order by 1";
    assert_eq!(
        rows(indexes).await,
        "reading_24_pkey1|reading_pkey reading_24_station_idx|reading_station reading_24_tens_idx|reading_tens \
         reading_24_value_day_key|reading_value_day_key"
    );
    let local = "select count(*) from pg_attribute
                 where attrelid = 'reading_24'::regclass and attnum > 0 and not attisdropped and attislocal";
    assert_eq!(rows(local).await, "0");

    let expected = fs::read_to_string(fixtures().join("partitions/expected")).unwrap();
    assert_eq!(results_of("partitions/queries.sql", client).await, expected);
    assert_eq!(rows("select what from heard").await, "ROW remark_rest");

    rows("alter table reading detach partition reading_30; drop table wide_a; truncate reading_30").await;
    assert_eq!(rows("select count(*), min(id) from wide").await, "2001|1000");
}

/// The same of `other`, where a prepared transaction has written to two tables.
async fn waits_for_the_prepared_transaction(server: &Server, ending: &str, ledger: &str) {
    let other = connect_to(server, "other").await;
    assert_eq!(one(&other, "select tableoid::regclass, k from seed").await, "seed_1|1");
    for sql in [
        "select * from ledger",
        "select * from ledger_low where id = 1",
        "insert into ledger values (15, 0)",
        "drop table ledger_high",
        "create table ledger_rest partition of ledger default",
        "delete from payer",
    ] {
        let rejected = query_rows(&other, sql).await.expect_err(sql);
        assert!(rejected.starts_with("55000 partitioned table"), "{sql}: {rejected}");
    }
    let copied = query_rows(&connect(server).await, "create database third template other").await;
    assert!(copied.is_err_and(|error| error.starts_with("55")));

    other.batch_execute(&format!("{ending} prepared 'undecided'")).await.unwrap();
    let opens = async {
        while query_rows(&other, "select from ledger, bill").await.is_err() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(120), opens).await.expect("the tables are migrated");
    let rows = query_rows(&other, "select tableoid::regclass, * from ledger order by id").await;
    assert_eq!(rows.unwrap().join(" "), ledger);
    assert!(query_rows(&other, "delete from payer").await.is_err_and(|error| error.starts_with("23503")));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_is_migrated_when_it_is_opened() {
    let dir = unpacked();
    let data = dir.path().join("data");
    let server = start(options(&data)).await;
    let client = connect(&server).await;
    assert_eq!(one(&client, "select reltuples from pg_class where relname = 'reading_24'").await, "123");
    is_migrated(&client).await;
    let committed = "ledger_low|1|100 ledger_low|3|400 ledger_high|11|300 ledger_high|12|200";
    waits_for_the_prepared_transaction(&server, "commit", committed).await;
    client.batch_execute("create database fresh").await.unwrap();
    assert_eq!(one(&connect_to(&server, "fresh").await, "select k from seed_1").await, "1");
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn so_is_a_whole_backup() {
    let dir = unpacked();
    let data = super::restored(dir.path(), None).await;
    let server = start(options(&data)).await;
    is_migrated(&connect(&server).await).await;
    let as_it_was = "ledger_low|1|100 ledger_low|2|200 ledger_high|11|300";
    waits_for_the_prepared_transaction(&server, "rollback", as_it_was).await;
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn and_what_is_restored_from_one() {
    let dir = unpacked();
    let server = start(options(&dir.path().join("new"))).await;
    let client = connect(&server).await;
    let restore = async |what: &str| {
        let sql = format!("restore {what} from '{}'", dir.path().join("backups").display());
        query_rows(&client, &sql).await.expect(what);
    };
    client.batch_execute("create role guest").await.unwrap();
    restore("database postgres as past").await;
    is_migrated(&connect_to(&server, "past").await).await;

    restore("table wide").await;
    let counts =
        query_rows(&client, "select tableoid::regclass::text, count(*) from wide group by 1 order by 1")
            .await;
    assert_eq!(counts.unwrap(), ["wide_a|999", "wide_b|2001"]);
    restore("table wide_a as alone").await;
    client.batch_execute("insert into alone values (5000)").await.unwrap();
    assert_eq!(one(&client, "select count(*), (select count(*) from wide) from alone").await, "1000|3000");
    assert!(
        query_rows(&client, "insert into alone values (1)")
            .await
            .is_err_and(|error| error.starts_with("23505"))
    );
    drop(client);
    server.shutdown().await.unwrap();
}
