//! What `docs/reference/catalogs.md` promises beyond PostgreSQL's behavior, or across sessions and restarts.

use crate::support::{connect, one, options, query_rows, start};
use tokio_postgres::Client;

/// Returns the SQLSTATE of a statement that must fail.
async fn failure(client: &Client, sql: &str) -> String {
    query_rows(client, sql).await.expect_err(sql)[..5].to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ctid_hides_its_key_and_never_silently_misses() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    let tables = "create table secret (pin int primary key); insert into secret values (50);
        create table guess (pin int primary key); insert into guess select generate_series(1, 99)";
    client.batch_execute(tables).await.unwrap();
    let compared =
        "select bool_or(s.ctid::text = g.ctid::text), count(distinct s.ctid < g.ctid) from secret s, guess g";
    assert_eq!(one(&client, compared).await, "f|1");

    let place = one(&client, "select ctid from guess where pin = 7").await;
    assert_eq!(
        one(&connect(&server).await, &format!("select pin from guess where ctid = '{place}'")).await,
        "7"
    );
    assert_eq!(failure(&client, "delete from guess where ctid = '(1500000000,1)'").await, "55000");
    assert_eq!(
        failure(&client, "delete from guess where ctid = any ('{\"(0,1)\",\"(0,2)\"}')").await,
        "55000"
    );
    assert_eq!(failure(&client, "select from guess where ctid >= '(1100000000,0)'").await, "55000");

    let later_range = "explain analyze select * from guess where ctid between '(9,0)' and '(18,0)'";
    let plan = query_rows(&client, later_range).await.unwrap();
    assert!(plan.iter().all(|line| !line.contains("Scan") || line.contains("never executed")), "{plan:?}");
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn monitors_see_writers_and_a_lasting_identifier() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let (monitor, writer) = (connect(&server).await, connect(&server).await);
    let pid = one(&writer, "create table outbox (id int); select pg_backend_pid()").await;
    let ids = format!(
        "select backend_xid, (select transactionid from pg_locks where pid = {pid} and locktype = 'transactionid')
         from pg_stat_activity where pid = {pid}"
    );
    writer.batch_execute("begin; table outbox").await.unwrap();
    assert_eq!(one(&monitor, &ids).await, "null|null");
    writer.batch_execute("insert into outbox values (1)").await.unwrap();
    assert_eq!(one(&monitor, &ids).await, one(&writer, "select txid_current(), txid_current()").await);
    writer.batch_execute("commit").await.unwrap();
    assert_eq!(one(&monitor, &ids).await, "null|null");

    let identifier = "select system_identifier from pg_control_system()";
    let before = one(&monitor, identifier).await;
    drop((monitor, writer));
    server.shutdown().await.unwrap();
    let server = start(options(dir.path())).await;
    assert_eq!(one(&connect(&server).await, identifier).await, before);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn definitions_that_would_damage_data_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    let schema = "create role app; create type size as enum ('stored', 'usual', 'viewed', 'free');
        create table box (sizes size[], own size default 'usual', n int check (n > 0));
        insert into box values ('{stored}', null); create view some_size as select 'viewed'::size;
        create function boxes(int) returns bigint language sql immutable as 'select count(*) from generate_series(1, $1), box'";
    client.batch_execute(schema).await.unwrap();
    for (sql, expected) in [
        ("delete from pg_enum where enumlabel = 'stored'", "2BP01"),
        ("delete from pg_enum where enumlabel = 'usual'", "2BP01"),
        ("delete from pg_enum where enumlabel = 'viewed'", "2BP01"),
        ("set local role app; delete from pg_enum where enumlabel = 'free'", "42501"),
        ("set transaction read only; delete from pg_enum where enumlabel = 'free'", "25006"),
        ("update pg_constraint set convalidated = true where conrelid = 'box'::regclass", "0A000"),
        ("update pg_enum set enumsortorder = 9", "0A000"),
        ("delete from pg_constraint", "0A000"),
        ("create index on box (boxes(n))", "0A000"),
    ] {
        assert_eq!(failure(&client, sql).await, expected, "{sql}");
    }
    let mark = "update pg_database set datistemplate = $1, datconnlimit = 9 where datname = $2";
    assert_eq!(client.execute(mark, &[&true, &"postgres"]).await.unwrap(), 1);
    assert_eq!(
        one(&client, "select datname from pg_database where datistemplate and datconnlimit = 9").await,
        "postgres"
    );
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_uses_an_index_on_a_function_with_a_query() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    // Up to 8,192 rows, a query with a call runs in the batch executor, which scans.
    let schema = "create function total(int[]) returns bigint language sql immutable as 'select sum(x) from unnest($1) x';
        create table bill as select n, array[n, 1] as items from generate_series(1, 9192) n;
        create index by_total on bill (total(items))";
    client.batch_execute(schema).await.unwrap();
    client.batch_execute("analyze bill").await.unwrap();
    let query = "select n from bill where total(items) = 8";
    let plan = query_rows(&client, &format!("explain {query}")).await.unwrap().concat();
    assert!(plan.contains("by_total"), "{plan}");
    assert_eq!(one(&client, query).await, "7");
    server.shutdown().await.unwrap();
}
