//! One feature of a statement must not make it read whole tables. The batch executor, which scans, has the expected results.

use crate::support::{self, one, query_rows};
use tokio_postgres::Client;

/// The loops keep the functions from being inlined.
const SCHEMA: &str = "
    create table person (id int primary key, name text);
    insert into person select g, 'p' || g from generate_series(0, 999) g;
    create table ticket (id int primary key, author int, tenant int, number numeric, code char(8), words tsvector)
      with (autovacuum_enabled = off);
    insert into ticket select g, g % 1000, g % 100, g, 'c' || g, ('all w' || g % 101)::tsvector from generate_series(1, 9000) g;
    create function stable_even(n int) returns bool language plpgsql stable as 'begin loop return n % 2 = 0; end loop; end';
    create function volatile_even(n int) returns bool language plpgsql as 'begin loop return n % 2 = 0; end loop; end';
    create function twice(n int) returns int language plpgsql immutable as 'begin loop return n * 2; end loop; end';
    create function tenants() returns setof int language plpgsql stable as 'begin return query select generate_series(95, 99); end';
    create index on ticket (tenant); create index on ticket (number); create index on ticket (code);
    create index on ticket (twice(id)); create index on ticket using gin (words);
    create table log (id serial, n int);
    create function logged(n int) returns int language plpgsql as 'begin insert into log (n) values (n); return n; end';
    create function hidden(tenant int) returns bool language plpgsql cost 0.001 stable as
      'begin if tenant % 2 = 1 then raise query_canceled; end if; return true; end';
    create role agent; grant all on ticket, person to agent;
    alter table ticket enable row level security; create policy own on ticket using (stable_even(tenant))";

const JOIN: &str = "from ticket t join person p on p.id = t.author";

#[tokio::test(flavor = "multi_thread")]
async fn no_feature_loses_the_indexes() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    client.batch_execute(SCHEMA).await.unwrap();
    client.batch_execute("analyze").await.unwrap();
    pages(&client).await;
    row_security(&client).await;
    side_effects(&client).await;
    access_paths(&client).await;
    batch_executor(&client).await;
    samples(&client).await;
    drop(client);
    server.shutdown().await.unwrap();
}

/// Returns the rows of a query, which may read at most `max` rows and index entries.
async fn within(client: &Client, max: u64, sql: &str) -> Vec<String> {
    let count = "select tup_returned from pg_stat_database where datname = current_database()";
    let before: u64 = one(client, count).await.parse().unwrap();
    let rows = query_rows(client, sql).await.expect(sql);
    let read = one(client, count).await.parse::<u64>().unwrap() - before;
    assert!((1..=max).contains(&read), "{sql} read {read} rows:\n{}", plan(client, sql).await);
    rows
}

async fn check(client: &Client, max: u64, sql: &str) {
    let rows = within(client, max, sql).await;
    client.batch_execute("set phantom.executor = batch").await.unwrap();
    assert_eq!(rows, query_rows(client, sql).await.unwrap(), "{sql}");
    assert!(!rows.is_empty(), "{sql}");
    client.batch_execute("reset phantom.executor").await.unwrap();
}

async fn plan(client: &Client, sql: &str) -> String {
    query_rows(client, &format!("explain (costs off) {sql}")).await.unwrap().join("\n")
}

async fn pages(client: &Client) {
    for (value, predicate) in [
        ("t.xmin, p.xmin, t.xmax, t.cmin", "true"),
        ("twice(p.id)", "stable_even(t.id)"),
        ("volatile_even(p.id)", "volatile_even(t.id)"),
        ("random() < 1", "clock_timestamp() > to_timestamp(t.id)"),
        ("p.name", "t.tenant in (select tenants())"),
        ("p.name", "twice(t.id) = 14"),
        ("(select name from person where id = twice(t.tenant))", "true"),
    ] {
        check(
            client,
            300,
            &format!("select t.id, {value} {JOIN} where {predicate} order by t.id desc limit 5"),
        )
        .await;
    }
    let page = format!("prepare page as select t.id, pg_sleep(0) {JOIN} order by t.id limit $1 offset $2");
    client.batch_execute(&page).await.unwrap();
    for (values, rows) in [("5, 10", 5), ("3, null", 3)] {
        assert_eq!(within(client, 100, &format!("execute page({values})")).await.len(), rows);
    }
    assert_eq!(query_rows(client, "execute page(9223372036854775807, 8999)").await.unwrap().len(), 1);
}

/// `hidden` fails on a row that the policy hides, with an error that no restart forgets.
async fn row_security(client: &Client) {
    client.batch_execute("set role agent").await.unwrap();
    for lock in ["", "for update of t skip locked"] {
        check(
            client,
            200,
            &format!("select t.id, p.name {JOIN} where hidden(t.tenant) order by t.id limit 5 {lock}"),
        )
        .await;
    }
    let update = "update ticket t set author = author from person p
                  where p.id = hidden(t.tenant)::int and t.id < 5 and hidden(t.tenant) returning t.id";
    assert_eq!(query_rows(client, update).await.unwrap().len(), 2);
    client.batch_execute("reset role").await.unwrap();
}

async fn side_effects(client: &Client) {
    let sql = format!(
        "select logged(-t.id) {JOIN} where logged(t.id) % 2 = 0 and p.id <> 3 order by t.id limit 2 offset 1"
    );
    assert_eq!(within(client, 100, &sql).await, ["-4", "-6"]);
    assert_eq!(one(client, "select array_agg(n order by id) from log").await, "{1,2,-2,4,-4,5,6,-6}");
    // A restart after the error would draw two more values.
    let failing = format!("select 1 / (logged(t.id) - 2) {JOIN} order by t.id limit 5");
    query_rows(client, &failing).await.unwrap_err();
    assert_eq!(one(client, "select last_value from log_id_seq").await, "10");
}

async fn access_paths(client: &Client) {
    for (max, predicate, count) in [
        (700, "tenant = 7 and words @@ 'all'", "90"),
        (700, "tenant >= 0 and words @@ 'w7'", "90"),
        (200, "tenant = 7 and words @@ 'w7'", "1"),
        (20, "code like 'c899%'", "11"),
        (20, "not (id < 10 or id > 19 or tenant = 15)", "9"),
        (200, "tenant = (select current_setting('extra_float_digits')::int) or number = 5", "91"),
    ] {
        assert_eq!(
            within(client, max, &format!("select count(*) from ticket where {predicate}")).await,
            [count]
        );
    }
    let unused = "select count(*) from person p left join ticket t using (id)
                  left join (select author, count(*) from ticket group by 1) n on n.author = t.author";
    assert_eq!(within(client, 1000, unused).await, ["1000"]);
    let head = "select id from ticket where tenant = 7 order by id limit 1 for update skip locked";
    assert_eq!(within(client, 2, head).await, ["7"]);
}

async fn batch_executor(client: &Client) {
    client.batch_execute("set phantom.executor = batch").await.unwrap();
    for on in ["t.number = p.id * 1.00", "t.code = ('c' || p.id)::char(12)"] {
        let sql = format!("select sum(t.id) from person p join ticket t on {on} where p.id in (3, 4)");
        assert_eq!(within(client, 10, &sql).await, ["7"]);
    }
    let ranked = "select ts_headline('simple', 'w' || id, q) from ticket, to_tsquery('simple', 'w7') q where words @@ q
                  order by ts_rank(words, q), id limit 2";
    assert_eq!(within(client, 100, ranked).await, ["<b>w7</b>", "w108"]);
    for predicate in [
        "exists (select from generate_series(3, 4) g where g = p.id)",
        "p.id = 3 or exists (select from generate_series(4, 4) g where g = p.id)",
    ] {
        let lateral = format!(
            "select sum(t.id) from (select * from person p where {predicate}) p
             left join lateral (select id from ticket where number = p.id limit 5) t on true"
        );
        assert_eq!(within(client, 1010, &lateral).await, ["7"]);
    }
    let sorted =
        plan(client, "select id from person order by length(name), twice(id), rank() over (order by id)")
            .await;
    assert!(sorted.contains("Sort Key: length(name), twice(id), rank() OVER (?)"), "{sorted}");
    client.batch_execute("reset phantom.executor").await.unwrap();
}

/// The scan seeks only for a constant percentage.
async fn samples(client: &Client) {
    let mut rows = 0;
    for seed in 0..10 {
        let sample = |percent: &str| {
            format!("select id from ticket tablesample system ({percent}) repeatable ({seed}) order by id")
        };
        let sought = within(client, 2000, &sample("5")).await;
        assert_eq!(sought, query_rows(client, &sample("(select 5)")).await.unwrap());
        rows += sought.len();
    }
    assert!((2000..7500).contains(&rows), "{rows}");
}
