//! The access paths that queries take, as EXPLAIN shows them: by work, not by time.

use crate::support::{self, query_rows};
use server::config::Options;
use server::start::Server;
use std::time::{Duration, Instant};
use tokio_postgres::Client;

/// Far above what anything here takes.
const TIMEOUT: Duration = Duration::from_secs(60);

async fn start(dir: &std::path::Path) -> (Server, Client) {
    let options = Options { memory: Some("512MiB".to_owned()), ..support::options(dir) };
    let server = support::start(options).await;
    let client = support::connect(&server).await;
    (server, client)
}

async fn lines(client: &Client, sql: &str) -> String {
    query_rows(client, sql).await.unwrap().join(
        "
",
    )
}

async fn plan(client: &Client, sql: &str) -> String {
    lines(client, &format!("explain (costs off) {sql}")).await
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_of_keys_are_looked_up() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client) = start(dir.path()).await;
    let tables =
        "create table pair (a int, b int, c int, primary key (a, b)); create index pair_c on pair (c, b);
                  insert into pair select g / 100, g % 100, g from generate_series(1, 5000) g";
    client.batch_execute(tables).await.unwrap();
    client.batch_execute("analyze pair").await.unwrap();
    for (predicate, index) in [
        ("(a, b) in ((1, 2), (3, 4))", "pair_pkey"),
        ("(a = 1 and b = 2) or (b = 4 and a = 3)", "pair_pkey"),
        ("a in (1, 2, 3)", "pair_pkey"),
        ("a = 1 and b in (2, 3)", "pair_pkey"),
        ("c in (7, 8)", "pair_c"),
        ("c = 7 and b = any ('{7, 8}')", "pair_c"),
        ("(c, b) >= (4990, 3)", "pair_c"),
    ] {
        for statement in ["select * from pair", "delete from pair", "update pair set c = 0"] {
            let plan = plan(&client, &format!("{statement} where {predicate}")).await;
            assert!(plan.contains(&format!("Scan using {index} on pair")), "{statement} {predicate}: {plan}");
            assert!(!plan.contains("Filter"), "{statement} {predicate}: {plan}");
        }
    }
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn aggregates_of_large_tables_read_cached_columns_on_all_threads() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client) = start(dir.path()).await;
    let table = "create table m (id int primary key, g int, f real, d double precision, ok bool);
                 insert into m select i, i % 7, i, i / 2.0, i % 3 = 0 from generate_series(1, 120000) i";
    client.batch_execute(table).await.unwrap();
    client.batch_execute("analyze m").await.unwrap();
    let of_integers = plan(&client, "select g, sum(id) from m group by g").await;
    for floats in ["sum(d)", "avg(d), min(f)", "stddev(f), max(d)", "sum(d * 2) filter (where d > 1.5)"] {
        let of_floats = plan(&client, &format!("select g, {floats} from m group by g")).await;
        assert_eq!(of_floats, of_integers, "{floats}");
    }
    // An aggregate that one thread computes reads the rows once, too.
    for aggregate in ["sum(d)", "array_agg(ok)"] {
        let repeated = format!("explain (analyze, costs off) select g, {aggregate} from m group by g");
        // Nothing is cached until the intents of a large INSERT are resolved, which happens after its commit.
        let end = Instant::now() + TIMEOUT;
        loop {
            let plan = lines(&client, &repeated).await;
            if plan.contains("Rows from Kept Columns: 120000") {
                break;
            }
            assert!(Instant::now() < end, "{aggregate}: {plan}");
        }
    }
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn system_catalogs_are_joined_by_the_values_of_their_columns() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client) = start(dir.path()).await;
    let columns = "select a.attname, (select t.typname from pg_type t where t.oid = a.atttypid)
                   from pg_class c join pg_namespace n on n.oid = c.relnamespace join pg_attribute a on a.attrelid = c.oid
                   where c.relname = 'pg_am' and n.nspname = 'pg_catalog'";
    let plan = plan(&client, columns).await;
    assert_eq!(plan.matches("Index Scan on pg_").count(), 4, "{plan}");
    assert!(!plan.contains("Seq Scan"), "{plan}");
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_ends_of_an_index_give_min_and_max() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client) = start(dir.path()).await;
    let table =
        "create table m (id int primary key, a int, b int); create index on m (a); create index on m (b, a);
                 insert into m select i, i, i % 7 from generate_series(1, 5000) i";
    client.batch_execute(table).await.unwrap();
    client.batch_execute("analyze m").await.unwrap();
    for query in [
        "max(id) from m",
        "min(a), max(a) from m",
        "max(id) + 1 from m where id < 700",
        "max(a) from m where b = 3",
        "max(id) from m where a % 2 = 1",
    ] {
        let plan = plan(&client, &format!("select {query}")).await;
        assert!(!plan.contains("Aggregate"), "{query}: {plan}");
    }
    for query in ["max(b + a) from m", "max(id), count(*) from m", "max(id) from m where b = 3"] {
        let plan = plan(&client, &format!("select {query}")).await;
        assert!(plan.contains("Aggregate"), "{query}: {plan}");
    }
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_is_taken_from_the_head_of_the_queue() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client) = start(dir.path()).await;
    let table = "create table job (id int primary key, state text); insert into job select i, 'new' from generate_series(1, 5000) i";
    client.batch_execute(table).await.unwrap();
    client.batch_execute("analyze job").await.unwrap();
    let next = "select id from job order by id limit 1 for update skip locked";
    for statement in [
        format!("delete from job where id = ({next})"),
        format!("with next as ({next}) delete from job using next where job.id = next.id returning job.*"),
        format!("with next as ({next}) update job set state = 'runs' from next where job.id = next.id"),
        format!("update job set state = 'runs' from ({next}) next where job.id = next.id"),
    ] {
        let plan = plan(&client, &statement).await;
        let few = plan.contains("Limit") && plan.contains("Index Cond: (id = ");
        assert!(few && !plan.contains("Sort") && !plan.contains("Join"), "{statement}: {plan}");
    }
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stable_call_bounds_an_index() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, client) = start(dir.path()).await;
    let schema = "
        create table doc (id int primary key, team int);
        create index on doc (team);
        insert into doc select g, g from generate_series(1, 500) g;
        create function my_team() returns int language sql stable security definer as 'select min(team) from doc';
        create role reader;
        grant select on doc to reader;
        alter table doc enable row level security;
        create policy own on doc using (team = my_team())";
    client.batch_execute(schema).await.unwrap();
    for (role, statement) in [
        ("none", "select * from doc where team = my_team()"),
        ("none", "delete from doc where team = my_team() + 1"),
        ("reader", "select * from doc"),
    ] {
        client.batch_execute(&format!("set role {role}")).await.unwrap();
        for explain in ["explain", "explain analyze"] {
            let shown = lines(&client, &format!("{explain} {statement}")).await;
            assert!(shown.contains("using doc_team_idx"), "{shown}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_results_of_a_function_need_no_executor() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client) = start(dir.path()).await;
    let squares = "create extension pg_stat_statements;
        create function squares(last int) returns table (n int, square int) language plpgsql as
            'begin for i in 1..last loop n := i; square := i * i; return next; end loop; end'";
    client.batch_execute(squares).await.unwrap();
    let numbered = "select ordinality, square + 1 from squares(2) with ordinality";
    assert_eq!(query_rows(&client, numbered).await.unwrap(), ["1|2", "2|5"]);
    assert_eq!(query_rows(&client, "select squares(2)").await.unwrap(), ["(1,1)", "(2,4)"]);
    let plans = "select plan from pg_stat_statements_plans natural join pg_stat_statements where query like 'select%squares%'";
    assert_eq!(query_rows(&client, plans).await.unwrap(), ["row", "row"]);
    client.batch_execute("begin; declare c cursor for select square from squares(3)").await.unwrap();
    assert_eq!(query_rows(&client, "fetch 2 from c").await.unwrap(), ["1", "4"]);
    assert_eq!(query_rows(&client, "fetch 2 from c").await.unwrap(), ["9"]);
    drop(client);
    server.shutdown().await.unwrap();
}
