//! Schema changes while other sessions use the table.

use crate::support::{connect, one, options, start};
use server::start::Server;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio_postgres::Client;

const CHANGES: i32 = 20;

/// Inserts and reads back until instructed to stop; the number of rows.
async fn write(client: Client, stop: Arc<AtomicBool>) -> i32 {
    let insert = client.prepare("insert into t (id) values ($1)").await.unwrap();
    let select = client.prepare("select id from t where id = $1").await.unwrap();
    let mut id = 0;
    while !stop.load(Ordering::Relaxed) {
        assert_eq!(client.execute(&insert, &[&id]).await.unwrap(), 1);
        assert_eq!(client.query_one(&select, &[&id]).await.unwrap().get::<_, i32>(0), id);
        id += 1;
    }
    id
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_are_replanned_when_their_table_changes() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    client.batch_execute("create table t (id int primary key)").await.unwrap();
    let stop = Arc::new(AtomicBool::new(false));
    let writer = tokio::spawn(write(connect(&server).await, stop.clone()));
    for n in 0..CHANGES {
        let change =
            format!("begin; alter table t add column c{n} int default {n}; update t set c{n} = {n}; commit");
        client.batch_execute(&change).await.unwrap();
    }
    stop.store(true, Ordering::Relaxed);
    let written = writer.await.unwrap();
    let count = "select count(*) from t where c0 = 0 and c19 = 19";
    assert_eq!(client.query_one(count, &[]).await.unwrap().get::<_, i64>(0), i64::from(written));
    drop(client);
    server.shutdown().await.unwrap();
}

/// A change of table `t` that continues as a job, since somebody is writing it: `writer`, whose end it waits for.
struct Change<'s> {
    server: &'s Server,
    writer: Client,
    change: JoinHandle<Result<(), tokio_postgres::Error>>,
}

impl<'s> Change<'s> {
    async fn begin(server: &'s Server, change: &'static str) -> Change<'s> {
        let writer = connect(server).await;
        writer.batch_execute("begin; insert into t values (-1, '-1')").await.unwrap();
        let changer = connect(server).await;
        let change = tokio::spawn(async move { changer.batch_execute(change).await });
        let others = connect(server).await;
        while others.query("select from pg_jobs", &[]).await.unwrap().is_empty() {
            assert!(!change.is_finished(), "nobody has been waited for");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Change { server, writer, change }
    }

    /// Lets it continue; its error's code and message.
    async fn end(self) -> Option<(String, String)> {
        self.writer.batch_execute("commit").await.unwrap();
        let ended = self.change.await.unwrap();
        let jobs = connect(self.server).await.query("select from pg_jobs", &[]).await.unwrap();
        assert!(jobs.is_empty());
        let error = ended.err()?;
        let error = error.as_db_error().unwrap();
        Some((error.code().code().to_owned(), error.message().to_owned()))
    }
}

async fn rows(client: &Client) -> String {
    let sql = "select string_agg(concat_ws(':', id, pg_typeof(v), v), ' ' order by id) from t";
    client.query_one(sql, &[]).await.unwrap().get(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_column_changes_its_type_while_others_write() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    let table = "create table t (id int primary key, v text unique check (v::varchar <> '13'));
                 insert into t select i, i::text from generate_series(1, 5) i";
    client.batch_execute(table).await.unwrap();
    let to_int = "alter table t alter v type int using v::int";

    let change = Change::begin(&server, to_int).await;
    // Row 6 does not fit at first; rows 1 to 3 change before the job comes to them.
    client
        .batch_execute(
            "insert into t values (6, 'six'), (7, '7'); update t set v = '60' where id = 6;
             update t set v = '10' where id = 1; delete from t where id = 2; update t set id = 30 where id = 3",
        )
        .await
        .unwrap();
    let taken = client.execute("insert into t values (8, '07')", &[]).await.unwrap_err();
    assert_eq!(taken.as_db_error().unwrap().detail(), Some("Key (v)=(7) already exists."));
    assert_eq!(change.end().await, None);
    let expected = "-1:integer:-1 1:integer:10 4:integer:4 5:integer:5 6:integer:60 7:integer:7 30:integer:3";
    assert_eq!(rows(&client).await, expected);
    let by_index = client.query_one("select id from t where v = 60", &[]).await.unwrap();
    assert_eq!(by_index.get::<_, i32>(0), 6);

    client.batch_execute("alter table t alter v type text; delete from t where id = -1").await.unwrap();
    let change = Change::begin(&server, to_int).await;
    client.batch_execute("insert into t values (6000, 'six')").await.unwrap();
    let unfit = Some(("22P02".into(), "invalid input syntax for type integer: \"six\"".into()));
    assert_eq!(change.end().await, unfit);
    client
        .batch_execute("delete from t where id in (-1, 6000); insert into t values (13, '013')")
        .await
        .unwrap();
    assert!(rows(&client).await.starts_with("1:text:10 4:text:4"));

    let change = Change::begin(&server, to_int).await;
    let message = "check constraint \"t_v_check\" of relation \"t\" is violated by some row";
    assert_eq!(change.end().await, Some(("23514".into(), message.into())));
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_changes_its_store_while_others_write() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    client.batch_execute("create table t (id int primary key, v text unique)").await.unwrap();
    let changes = ["alter table t set access method btree", "alter table t set access method heap"];
    for (change, method) in changes.into_iter().zip(["btree", "heap"]) {
        let rows_before = "truncate t; insert into t select i, i::text from generate_series(1, 4) i";
        client.batch_execute(rows_before).await.unwrap();
        let change = Change::begin(&server, change).await;
        let others =
            "insert into t values (7, '7'); update t set v = '10' where id = 1; delete from t where id = 2;
                      update t set id = 30 where id = 3";
        client.batch_execute(others).await.unwrap();
        assert_eq!(change.end().await, None);
        assert_eq!(rows(&client).await, "-1:text:-1 1:text:10 4:text:4 7:text:7 30:text:3");
        assert_eq!(one(&client, "select id::text from t where v = '3'").await, "30");
        let shown = "select amname::text from pg_class c join pg_am a on a.oid = relam where relname = 't'";
        assert_eq!(one(&client, shown).await, method);
    }
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_never_reads_a_copy_that_was_being_filled() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let (client, early, during) = (connect(&server).await, connect(&server).await, connect(&server).await);
    let tables =
        "create table t (id int primary key, v text); insert into t values (1, '1'); create table other ()";
    client.batch_execute(tables).await.unwrap();
    let begin = "begin isolation level repeatable read; select from other";
    early.batch_execute(begin).await.unwrap();
    let change = Change::begin(&server, "alter table t set access method btree").await;
    during.batch_execute(begin).await.unwrap();
    assert_eq!(change.end().await, None);
    assert_eq!(rows(&early).await, "1:text:1");
    for late in [&early, &during] {
        let rejected = late.execute("update t set v = 'all'", &[]).await.unwrap_err();
        assert_eq!(rejected.code().unwrap().code(), "40001");
    }
    drop((client, early, during));
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_else_changes_a_table_whose_column_does() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    client.batch_execute("create table t (id int primary key, v text)").await.unwrap();
    let change = Change::begin(&server, "alter table t alter v type varchar(3)").await;
    let paused = client.query_one("select pg_pause_job(jobid), jobid::int from pg_jobs", &[]).await.unwrap();
    assert!(paused.get::<_, bool>(0));
    let job: i32 = paused.get(1);
    change.writer.batch_execute("commit").await.unwrap();
    while client.query_one("select state from pg_jobs", &[]).await.unwrap().get::<_, &str>(0) != "paused" {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let error = client.batch_execute("alter table t add column w int").await.unwrap_err();
    let error = error.as_db_error().unwrap().clone();
    assert_eq!(error.code().code(), "55006");
    assert_eq!(error.hint(), Some(&*format!("End it with pg_resume_job({job}) or pg_cancel_job({job}).")));
    client.batch_execute("insert into t values (1, 'abcd'); drop table t").await.unwrap();
    client.execute("select pg_resume_job($1::int::oid)", &[&job]).await.unwrap();
    let error = change.change.await.unwrap().unwrap_err();
    assert_eq!(error.as_db_error().unwrap().code().code(), "42704");
    drop((client, change.writer));
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_concurrent_reindex_skips_the_unfinished_index_of_another_one() {
    const REINDEX: &str = "reindex table concurrently t";
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let (client, other) = (connect(&server).await, connect(&server).await);
    let count = async |sql: &str| client.query(sql, &[]).await.unwrap().len();
    client.batch_execute("create table t (id int primary key, v text unique)").await.unwrap();
    let first = Change::begin(&server, REINDEX).await;
    first.writer.batch_execute("select pg_pause_job(jobid) from pg_jobs; commit").await.unwrap();
    while count("select from pg_jobs where state = 'paused'").await == 0 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    first.writer.batch_execute("begin; insert into t values (2, '2')").await.unwrap();
    let second = tokio::spawn(async move { other.batch_execute(REINDEX).await });
    let unfinished = "select from pg_index where not indisvalid";
    while count(unfinished).await == 1 && !second.is_finished() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(count(unfinished).await, 2);
    first.writer.batch_execute("select pg_resume_job(jobid) from pg_jobs; commit").await.unwrap();
    second.await.unwrap().unwrap();
    assert_eq!(first.end().await, None);
    assert_eq!(count("select from t where v in ('-1', '2')").await, 2);
    drop(client);
    server.shutdown().await.unwrap();
}

/// A row's referencing rows are looked up in the table as long as the index for that has not all of them.
#[tokio::test(flavor = "multi_thread")]
async fn an_index_that_is_being_built_serves_no_foreign_key() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    let tables = "create table parent (v text primary key); insert into parent values ('-1'), ('1');
                  create table t (id int primary key, v text references parent); insert into t values (1, '1')";
    client.batch_execute(tables).await.unwrap();
    let change = Change::begin(&server, "create index on t (v)").await;
    let error = client.execute("delete from parent where v = '1'", &[]).await.unwrap_err();
    assert_eq!(error.as_db_error().unwrap().code().code(), "23503");
    assert_eq!(change.end().await, None);
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_goes_on_after_a_restart_knows_how_many_rows_there_are() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    let table = "create table t (id int primary key, v int); insert into t select n, n from generate_series(1, 2000) n";
    client.batch_execute(table).await.unwrap();
    client.batch_execute("analyze t").await.unwrap();
    let change = Change::begin(&server, "create unique index on t (v)").await;
    // The job gets as far as the row whose key this one holds.
    client
        .batch_execute("begin; insert into t values (9999, 1900); prepare transaction 'holds'")
        .await
        .unwrap();
    change.writer.batch_execute("rollback").await.unwrap();
    while one(&client, "select tuples_done > 0 from pg_jobs").await != "t" {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    drop((client, change));
    server.shutdown().await.unwrap();

    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    assert_eq!(
        one(&client, "select tuples_done between 1 and 1900, tuples_total from pg_jobs").await,
        "t|2000"
    );
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_row_ahead_of_the_backfill_leaves_its_unique_key_to_another_row() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    client
        .batch_execute("create table t (id int primary key, v int); insert into t values (9, 7)")
        .await
        .unwrap();
    let change = Change::begin(&server, "create unique index on t (v)").await;
    client.batch_execute("insert into t values (1, 7)").await.unwrap();
    client.batch_execute("delete from t where id = 9").await.unwrap();
    let taken = client.batch_execute("insert into t values (2, 7)").await.unwrap_err();
    assert_eq!(taken.code().unwrap().code(), "23505");
    assert_eq!(change.end().await, None);
    drop(client);
    server.shutdown().await.unwrap();
}

/// Builds a unique index on `t (v)`. A writer runs `before` in a transaction, and `after` once the job has read the table.
/// Returns the build's error code, or the rows that the index finds.
async fn unique_index_beside(server: &Server, before: &str, after: &str) -> Result<String, String> {
    let (client, writer, holder) = (connect(server).await, connect(server).await, connect(server).await);
    let table = "drop table if exists t; create table t (id int primary key, v int);
                 insert into t values (1, 10), (2, 20), (3, 30)";
    client.batch_execute(table).await.unwrap();
    let change = Change::begin(server, "create unique index on t (v)").await;
    let job = "select concat_ws(', ', j.phase, a.wait_event_type) from pg_jobs j, pg_stat_activity a
               where a.query like 'create unique%' and a.state = 'active'";
    while one(&client, job).await != "waiting for writers before build, Lock" {}
    holder.batch_execute("begin; lock table t in row exclusive mode").await.unwrap();
    writer.batch_execute(&format!("begin; {before}")).await.unwrap();
    let write = async {
        while one(&client, job).await != "building index: scanning table, Lock" {}
        writer.batch_execute(after).await.unwrap();
        holder.batch_execute("commit").await.unwrap();
    };
    if let (Some((code, _)), ()) = tokio::join!(change.end(), write) {
        return Err(code);
    }
    // An insert shows what the index has: it fails exactly for the keys with an entry.
    let mut taken = vec![];
    for v in [10, 20, 30, 40] {
        if client.batch_execute(&format!("insert into t values ({v}, {v})")).await.is_err() {
            taken.push(one(&client, &format!("select min(id) || ':{v}' from t where v = {v}")).await);
        }
    }
    Ok(taken.join(" "))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_of_a_unique_index_meets_the_keys_that_were_written_after_its_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    for (meanwhile, expected) in [
        ("insert into t values (4, 20)", Err("23505")),
        ("update t set v = 30 where id = 1", Err("23505")),
        ("update t set v = 40 where id = 1", Ok("2:20 3:30 1:40")),
        ("insert into t values (4, 20); delete from t where id = 2", Ok("1:10 4:20 3:30")),
        (
            "insert into t values (4, 20); delete from t where id = 2; delete from t where id = 4",
            Ok("1:10 3:30"),
        ),
        (
            "update t set v = 20 where id = 1; delete from t where id = 2; update t set v = 10 where id = 1",
            Ok("1:10 3:30"),
        ),
    ] {
        let found = unique_index_beside(&server, meanwhile, "commit").await;
        assert_eq!(found.as_deref().map_err(String::as_str), expected, "{meanwhile}");
    }
    // The second row's tombstone hides the entry of the first. A job that sees both rows may also fail.
    let found =
        unique_index_beside(&server, "insert into t values (4, 20)", "commit; delete from t where id = 4")
            .await;
    assert!(
        matches!(found.as_deref().map_err(String::as_str), Ok("1:10 2:20 3:30") | Err("23505")),
        "{found:?}"
    );
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_index_from_sorted_runs_agrees_with_a_table_that_changes_meanwhile() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let (client, writer) = (connect(&server).await, connect(&server).await);
    let table = "create table t (id int primary key, v int); insert into t select n, n * 7919 % 60013 from generate_series(1, 60000) n";
    client.batch_execute(table).await.unwrap();
    let mut n = 0;
    for create in ["create index i on t (v)", "create unique index i on t (v)"] {
        let done = AtomicBool::new(false);
        let write = async {
            while !done.load(Ordering::Relaxed) {
                n += 1;
                let id = n * 4099 % 60000;
                writer
                    .batch_execute(&format!(
                        "update t set v = -{n} where id = {id}; delete from t where id = {id} + 1"
                    ))
                    .await
                    .unwrap();
            }
        };
        tokio::join!(write, async {
            client.batch_execute(create).await.unwrap();
            done.store(true, Ordering::Relaxed);
        });
        let read = async |sql: &str| {
            let rows = client.query(sql, &[]).await.unwrap();
            Vec::<(i32, i32)>::from_iter(rows.iter().map(|row| (row.get(0), row.get(1))))
        };
        let mut after = -n - 1;
        for page in read("select id, v from t order by v + 0").await.chunks(200).chain([&[][..]]) {
            assert_eq!(
                read(&format!("select id, v from t where v > {after} order by v limit 200")).await,
                page,
                "{create}"
            );
            after = page.last().map_or(after, |(_, v)| *v);
        }
        assert_eq!(
            one(&client, "select idx_scan > 100 from pg_stat_user_indexes where indexrelname = 'i'").await,
            "t"
        );
        client.batch_execute("drop index i").await.unwrap();
    }
    client.batch_execute("insert into t values (0, 99999), (70000, 99999)").await.unwrap();
    let error = client.batch_execute("create unique index on t (v)").await.unwrap_err();
    assert_eq!(error.as_db_error().unwrap().detail(), Some("Key (v)=(99999) is duplicated."));
    drop((client, writer));
    server.shutdown().await.unwrap();
}
