//! Historical snapshots: exported ones, and AS OF SYSTEM TIME.

use crate::support::{connect, one, options, query_rows, start};

#[tokio::test(flavor = "multi_thread")]
async fn an_exported_snapshot_is_read_by_others_until_its_transaction_ends() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let (first, second, writer) = (connect(&server).await, connect(&server).await, connect(&server).await);
    let tables =
        "create table t (id int primary key); insert into t values (1), (2); create table u as table t";
    writer.batch_execute(tables).await.unwrap();
    first.batch_execute("begin isolation level repeatable read").await.unwrap();
    let id = one(&first, "select pg_export_snapshot()").await;
    writer.batch_execute("insert into t values (3); create table later (a int)").await.unwrap();
    writer
        .batch_execute(
            "alter table t add column more int default 7; delete from t where id = 1; delete from u",
        )
        .await
        .unwrap();

    let import = format!("begin isolation level repeatable read; set transaction snapshot '{id}'");
    second.batch_execute(&import).await.unwrap();
    assert_eq!(one(&second, "select string_agg(t::text, ' ' order by id) from t").await, "(1) (2)");
    assert_eq!(
        query_rows(&second, "select * from later").await.unwrap_err(),
        "42P01 relation \"later\" does not exist"
    );
    second.batch_execute("rollback").await.unwrap();
    assert_eq!(one(&second, "select string_agg(t::text, ' ' order by id) from t").await, "(2,7) (3,7)");

    // READ WRITE as any other transaction, with the conflicts of its snapshot.
    second.batch_execute(&import).await.unwrap();
    let lost = query_rows(&second, "update u set id = 10 where id = 1").await.unwrap_err();
    assert_eq!(lost, "40001 could not serialize access due to concurrent delete");
    second.batch_execute("rollback").await.unwrap();

    // A write does not move it to a newer schema, whose privileges would reach its old rows.
    second.batch_execute(&import).await.unwrap();
    let altered = query_rows(&second, "insert into t values (4)").await.unwrap_err();
    assert_eq!(altered, "40001 could not serialize access due to a concurrent change of the table");
    second.batch_execute("rollback").await.unwrap();

    first.batch_execute("commit").await.unwrap();
    let gone = query_rows(&second, &import).await.unwrap_err();
    assert_eq!(gone, format!("22023 invalid snapshot identifier: \"{id}\""));
    drop((first, second, writer));
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn as_of_system_time_shows_historical_rows_and_schema() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    client
        .batch_execute("create table t (id int primary key, old text); insert into t values (1, 'a')")
        .await
        .unwrap();
    // Timestamps are of milliseconds.
    client.batch_execute("select pg_sleep(0.01)").await.unwrap();
    let then = one(&client, "select clock_timestamp()").await;
    client.batch_execute("select pg_sleep(0.01)").await.unwrap();
    client
        .batch_execute(
            "alter table t drop column old; update t set id = 2; truncate t; insert into t values (3)",
        )
        .await
        .unwrap();

    assert_eq!(one(&client, &format!("select t::text from t as of system time '{then}'")).await, "(1,a)");
    assert_eq!(one(&client, "select t::text from t").await, "(3)");
    client.batch_execute(&format!("begin read only as of system time '{then}'")).await.unwrap();
    assert_eq!(one(&client, "select old from t").await, "a");
    let rejected = query_rows(&client, "insert into t values (4)").await.unwrap_err();
    assert_eq!(rejected, "25006 cannot execute INSERT in a read-only transaction");
    client.batch_execute("rollback").await.unwrap();

    let before = query_rows(&client, "select * from t as of system time '-1 year'").await.unwrap_err();
    assert!(before.starts_with("72000 AS OF SYSTEM TIME lies before"), "{before}");
    let after =
        query_rows(&client, "select * from t as of system time '1 hour'::interval").await.unwrap_err();
    assert_eq!(after, "22023 AS OF SYSTEM TIME lies in the future");
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_timestamp_within_a_pause_reads_the_same_after_later_commits_and_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    client.batch_execute("create table t (id int primary key); insert into t values (1)").await.unwrap();
    // Longer than timestamps follow the clock on a node that is idle.
    let pause = "select pg_sleep(2.2)";
    client.batch_execute(pause).await.unwrap();
    assert_eq!(one(&client, "select id from t as of system time '-1s'").await, "1");
    assert_eq!(
        client.query_one("select id from t as of system time '-0s'", &[]).await.unwrap().get::<_, i32>(0),
        1
    );

    // Nobody has read this one before the commit that ends the pause.
    client.batch_execute(pause).await.unwrap();
    let then = one(&client, "select now() - interval '0.1s'").await;
    client.batch_execute("update t set id = 2").await.unwrap();
    let query = format!("select id from t as of system time '{then}'");
    assert_eq!(one(&client, &query).await, "1");
    drop(client);
    server.shutdown().await.unwrap();

    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    client.batch_execute("alter table t rename id to other; update t set other = 3").await.unwrap();
    assert_eq!(one(&client, &query).await, "1");
    client.batch_execute(&format!("begin read only as of system time '{then}'")).await.unwrap();
    assert_eq!(one(&client, "select id from t").await, "1");
    drop(client);
    server.shutdown().await.unwrap();

    // What was before the new name is not known any more.
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    let unknown = "72000 AS OF SYSTEM TIME lies before the oldest known catalog version";
    assert_eq!(query_rows(&client, &query).await.unwrap_err(), unknown);
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn as_of_reads_restore_no_revoked_privilege() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let (admin, eve, exporter) = (connect(&server).await, connect(&server).await, connect(&server).await);
    let setup = "create role adm superuser; create role eve in role adm;
        create table whole as select 1 as a; create table part as select 1 as a; create table own as select 1 as a;
        create table guarded as select generate_series(1, 2) as a; create table kept as select 7 as a;
        grant select on whole, guarded, kept to eve; grant select (a) on part to eve; alter table own owner to eve;
        create function lent() returns int security definer language sql as 'select a from whole'";
    admin.batch_execute(setup).await.unwrap();
    eve.batch_execute("set session authorization eve; select pg_sleep(0.01)").await.unwrap();
    let then = one(&admin, "select clock_timestamp()").await;
    exporter.batch_execute("begin isolation level repeatable read; select pg_sleep(0.01)").await.unwrap();
    let id = one(&exporter, "select pg_export_snapshot()").await;
    let revoke = "revoke adm from eve; revoke select on whole from eve; revoke select (a) on part from eve;
        alter table own owner to postgres; drop function lent; update kept set a = 8;
        alter table guarded enable row level security; create policy low on guarded using (a < 2)";
    admin.batch_execute(revoke).await.unwrap();

    for begin in [
        format!("begin as of system time '{then}'"),
        format!("begin isolation level repeatable read; set transaction snapshot '{id}'"),
    ] {
        for lost in ["set role adm", "table whole", "table part", "table own", "select lent()"] {
            eve.batch_execute(&begin).await.unwrap();
            assert!(query_rows(&eve, lost).await.unwrap_err().starts_with("42501"), "{begin}; {lost}");
            eve.batch_execute("rollback").await.unwrap();
        }
        eve.batch_execute(&begin).await.unwrap();
        assert_eq!(query_rows(&eve, "table guarded; table kept; commit").await.unwrap(), ["1", "7"]);
    }
    drop((admin, eve, exporter));
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_timestamp_of_one_query_is_not_that_of_the_next() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    client.batch_execute("create table t as select 1 as a").await.unwrap();
    let then = one(&client, "select clock_timestamp() from pg_sleep(0.01)").await;
    client.batch_execute("select pg_sleep(0.01); update t set a = 2").await.unwrap();
    let as_of = format!("select a from t as of system time '{then}'");
    for next in ["table t", "select a from t as of system time '-0s'", "begin"] {
        assert!(
            query_rows(&client, &format!("{as_of}; {next}")).await.unwrap_err().starts_with("25001"),
            "{next}"
        );
    }
    assert_eq!(
        query_rows(&client, &format!("{as_of}; {as_of}; commit; table t")).await.unwrap(),
        ["1", "1", "2"]
    );
    drop(client);
    server.shutdown().await.unwrap();
}

/// Statements that give the role `reader` more, and a query that would then show it a deleted row.
const WIDENINGS: [(&str, &str); 12] = [
    ("create or replace function admits(n int) returns bool return true", "select note from tested"),
    ("grant select on closed to reader", "table closed"),
    ("grant select (note) on partial to reader", "select note from partial"),
    ("grant usage on schema hidden to reader", "table hidden.notes"),
    ("alter table given owner to reader", "table given"),
    ("create policy every on filtered using (true)", "table filtered"),
    ("drop policy first on restricted", "table restricted"),
    ("alter table unguarded disable row level security", "table unguarded"),
    ("alter view invoked reset (security_invoker)", "table invoked"),
    ("grant execute on function lent to reader", "select lent()"),
    ("alter function plain security definer", "select plain()"),
    (
        "create function newer() returns setof text security definer as 'select note from base' language sql",
        "select newer()",
    ),
];

#[tokio::test(flavor = "multi_thread")]
async fn no_new_right_shows_rows_that_were_deleted_before_it() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let (admin, reader) = (connect(&server).await, connect(&server).await);
    let tables = [
        "base",
        "closed",
        "partial",
        "hidden.notes",
        "given",
        "filtered",
        "restricted",
        "unguarded",
        "tested",
    ];
    let on_each = |sql: &str| tables.map(|table| sql.replace('%', table)).join(";");
    let create =
        on_each("create table % as values (1, 'kept'), (2, 'deleted'); alter table % rename column2 to note");
    let setup = format!(
        "create role reader; create schema hidden; {create}; create view invoked with (security_invoker) as table base;
        grant select (column1) on partial to reader;
        grant select on hidden.notes, filtered, restricted, unguarded, invoked to reader;
        alter table filtered enable row level security; create policy first on filtered using (column1 = 1);
        alter table unguarded enable row level security; alter table restricted enable row level security;
        create policy every on restricted using (true);
        create policy first on restricted as restrictive using (column1 = 1);
        create function plain() returns setof text as 'select note from base' language sql;
        create function lent() returns setof text security definer as 'select note from base' language sql;
        create function admits(n int) returns bool return n = 1; grant select on tested to reader;
        alter table tested enable row level security; create policy first on tested using (admits(column1));
        revoke execute on function lent from public"
    );
    admin.batch_execute(&setup).await.unwrap();
    let then = one(&admin, "select clock_timestamp() from pg_sleep(0.01)").await;
    admin
        .batch_execute(&format!("select pg_sleep(0.01); {}", on_each("delete from % where column1 = 2")))
        .await
        .unwrap();
    reader.batch_execute("set session authorization reader").await.unwrap();
    let past = async |query: &str| {
        let rows = query_rows(&reader, &format!("begin as of system time '{then}'; {query}")).await;
        reader.batch_execute("rollback").await.unwrap();
        rows
    };
    assert_eq!(past("table filtered").await.unwrap(), ["1|kept"]);
    assert_eq!(past("table tested").await.unwrap(), ["1|kept"]);
    for (widening, query) in WIDENINGS {
        admin.batch_execute(widening).await.unwrap();
        assert!(one(&reader, query).await.ends_with("kept"), "{widening}");
        assert!(past(query).await.unwrap_err().starts_with("42501"), "{widening}");
    }
    assert_eq!(past("select count(column1) from partial").await.unwrap(), ["2"]);
    admin.batch_execute("revoke all on partial from reader; drop table partial").await.unwrap();
    assert!(past("select column1 from partial").await.unwrap_err().starts_with("42501"));
    drop((admin, reader));
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grant_does_not_reach_what_was_removed_before_it() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    let setup = "create role staff; create role grantee; create role joiner;
        create table t as select 1 as id, 99 as pay; create table gone as table t;
        create table base as table t; create view masked as table base;
        grant select on t, gone, masked to staff";
    client.batch_execute(setup).await.unwrap();
    client.batch_execute("analyze t").await.unwrap();
    let then = one(&client, "select clock_timestamp() from pg_sleep(0.01)").await;
    let publish = "select pg_sleep(0.01); alter table t drop pay; drop table gone;
        create or replace view masked as select id, 0 as pay from base;
        grant select on t, masked to grantee; grant staff to joiner";
    client.batch_execute(publish).await.unwrap();
    let read = async |role: &str, query: &str| {
        client
            .batch_execute(&format!("begin as of system time '{then}'; set local role {role}"))
            .await
            .unwrap();
        let rows = query_rows(&client, query).await;
        client.batch_execute("rollback").await.unwrap();
        rows
    };
    for role in ["grantee", "joiner"] {
        for query in ["table t", "select t from t", "select id from t", "table gone", "table masked"] {
            assert!(read(role, query).await.unwrap_err().starts_with("42501"), "{role}: {query}");
            assert_eq!(read("staff", query).await.unwrap().len(), 1);
        }
        assert!(read(role, "copy t to stdout").await.unwrap_err().starts_with("42501"));
        assert!(read(role, "select attname from pg_stats where tablename = 't'").await.unwrap().is_empty());
    }
    drop(client);
    server.shutdown().await.unwrap();
}
