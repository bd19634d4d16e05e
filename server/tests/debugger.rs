//! The options of EXPLAIN that PostgreSQL lacks: SAMPLE, FOLLOW, FUNCTIONS and TRACE.

use crate::support::{self, one, query_rows};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use server::start::Server;
use tempfile::TempDir;
use tokio_postgres::Client;

const SHOP: &str = "
    create table regions (id int primary key, rank int);
    create table customers (id int primary key, region int, age int, name text);
    create table orders (id int primary key, customer int, total int);
    create table lines (order_id int, n int, quantity int, primary key (order_id, n));
    insert into regions select g, g from generate_series(1, 5) g;
    insert into customers select g, g % 5 + 1, 20 + g, 'c' || g from generate_series(1, 50) g;
    insert into orders select g, g % 50 + 1, g from generate_series(1, 200) g;
    insert into lines select o, n, n from generate_series(1, 200) o, generate_series(1, 3) n;
    create role ann; grant select on orders to ann; analyze";

async fn start() -> (Server, Client, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    client.batch_execute(SHOP).await.unwrap();
    (server, client, dir)
}

/// The lines that begin with `prefix`, without it.
async fn explained(client: &Client, options: &str, query: &str, prefix: &str) -> Result<Vec<String>, String> {
    let lines = query_rows(
        client,
        &format!("explain (analyze, costs off, timing off, summary off, {options}) {query}"),
    )
    .await?;
    Ok(lines.iter().filter_map(|line| Some(line.trim_start().strip_prefix(prefix)?.to_owned())).collect())
}

async fn followed(client: &Client, predicate: &str, query: &str) -> Vec<String> {
    explained(client, &format!("follow '{predicate}'"), query, "Follow: ").await.unwrap()
}

/// A join of two to four tables, all of whose conditions let every order pass but one, which has the number 9999.
fn with_planted_fault(random: &mut StdRng) -> String {
    let joins = [
        ("customers c", "c.id = o.customer", "c.age"),
        ("regions r", "r.id = c.region", "r.rank"),
        ("lines l", "l.order_id = o.id", "l.quantity"),
    ];
    let joins = &joins[..random.random_range(1..=3)];
    let mut columns: Vec<&str> = joins.iter().map(|(_, _, column)| *column).chain(["o.total"]).collect();
    let (broken_join, clause) = (random.random_range(0..2 * joins.len()), random.random_range(0..4));
    let (mut from, mut conditions, uses_commas) = ("orders o".to_owned(), vec![], random.random_bool(0.3));
    for (at, (table, on, _)) in joins.iter().enumerate() {
        let on = if at == broken_join { format!("{on} + 9999") } else { (*on).to_owned() };
        if uses_commas {
            from += &format!(", {table}");
            conditions.push(on);
        } else {
            let kind = if at != broken_join && random.random_bool(0.3) { "left join" } else { "join" };
            from += &format!(" {kind} {table} on {on}");
        }
    }
    columns.shuffle(random);
    let passing =
        ["{} > 0", "({} < 1000 or o.id < 0)", "{} in (select generate_series(1, 300))", "abs({}) <> 0"];
    conditions.extend(columns.iter().map(|column| passing.choose(random).unwrap().replace("{}", column)));
    let is_planted = broken_join < joins.len();
    if !is_planted && clause > 0 {
        let failing = ["{} > 9999", "{} + 1 = 9999", "exists (select from regions x where x.id = {} + 9999)"];
        conditions.push(failing.choose(random).unwrap().replace("{}", columns[0]));
    }
    conditions.shuffle(random);
    let having = if !is_planted && clause == 0 { " and sum(o.total) > 9999" } else { "" };
    format!(
        "select o.id from {from} where {} group by o.id having count(*) > 0{having}",
        conditions.join(" and ")
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn follow_names_the_planted_condition() {
    let ((_server, client, _dir), mut random) = (start().await, StdRng::seed_from_u64(38));
    for case in 0..100 {
        client
            .batch_execute(["set phantom.executor = auto", "set phantom.executor = batch"][case % 2])
            .await
            .unwrap();
        let query = with_planted_fault(&mut random);
        let steps = followed(&client, &format!("o.id = {}", random.random_range(1..=200)), &query).await;
        let last = steps.last().unwrap();
        assert!(last.contains("9999") && last.ends_with("dropped here"), "{query}\n{steps:#?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn follow_knows_outer_joins_and_later_clauses() {
    let (_server, client, _dir) = start().await;
    let outer = "select * from orders o left join customers c on c.id = o.customer and c.age < 30";
    assert_eq!(followed(&client, "o.id = 40", outer).await, ["Scan on o (o.id = 40): rows=1"]);
    assert_eq!(followed(&client, "c.id = 41", outer).await[1], "Filter (c.age < 30): dropped here");
    assert_eq!(followed(&client, "o.id = 0", outer).await, ["Scan on o (o.id = 0): no such row"]);
    for predicate in ["o.id = 40 and c.id is null", "o.id = 40 or c.id = -1", "coalesce(c.id, -o.id) = -40"] {
        for query in [outer, &outer.replace("left", "full")] {
            assert!(
                followed(&client, predicate, query).await.pop().unwrap().ends_with("rows=1"),
                "{predicate}"
            );
        }
    }
    for (query, last) in [
        ("select generate_series(8, id) from orders o", "ProjectSet: dropped here"),
        ("select * from orders o order by total limit 6", "Limit: dropped here"),
        ("select * from orders o order by total limit 7", "Limit: rows=1"),
        ("select distinct customer from orders o limit 1", "Limit: not followed"),
        (
            "select distinct on (customer) * from orders o order by customer, total desc",
            "Unique customer: dropped here",
        ),
        (
            "select * from orders o, lateral (select 1 from lines where order_id = -o.id) l",
            "Join with l: dropped here",
        ),
        (
            "with few as (table regions) select * from orders o join few using (id)",
            "Join with few (o.id = few.id): dropped here",
        ),
    ] {
        assert_eq!(followed(&client, "o.id = 7", query).await.pop().unwrap(), last);
    }
    for (predicate, query, code) in [
        ("id = 7", "delete from orders", "0A000"),
        ("id = 7", "select * from orders where random() < 1", "0A000"),
        ("id = 7", "select 1 union select id from orders", "0A000"),
        ("id = (select 7)", "select * from orders", "0A000"),
        ("true", "select * from orders", "22023"),
        ("count(*) > 1", "select * from orders", "42803"),
        ("id", "select * from orders", "42883"),
        ("true); drop table orders; select (true", "select * from orders", "42601"),
    ] {
        let error = explained(&client, &format!("follow '{predicate}'"), query, "").await.unwrap_err();
        assert!(error.starts_with(code), "{predicate}, {query}: {error}");
    }
    assert_eq!(one(&client, "select count(*) from orders").await, "200");
}

#[tokio::test(flavor = "multi_thread")]
async fn subplans_and_our_own_operators_are_counted() {
    let (_server, client, _dir) = start().await;
    client.batch_execute("set phantom.executor = batch").await.unwrap();
    for (query, steps) in [
        (
            "select (select max(c.id) from customers c where c.id <= o.id limit 1) from orders o where id < 4",
            [("Result", "rows=3 loops=1"), ("on customers", "rows=2 loops=3")],
        ),
        (
            "with recursive r(n) as (select 1 union all select n + 1 from r where n < 5) table r",
            [("Recursive Union", "rows=5 loops=1"), ("WorkTable", "rows=1 loops=5")],
        ),
        (
            "with gone as (delete from lines where order_id < 0 returning 1) select rank() over () from generate_series(1, 7)",
            [("WindowAgg", "rows=7 loops=1"), ("order_id < 0", "")],
        ),
    ] {
        let lines = query_rows(&client, &format!("explain analyze {query}")).await.unwrap();
        for (step, counts) in steps {
            assert!(
                lines.iter().any(|line| line.contains(step) && line.contains(counts)),
                "{step}: {lines:#?}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn samples_are_the_first_rows_of_each_step() {
    let (_server, client, _dir) = start().await;
    let query = "select name, sum(total) from orders o join customers c on c.id = o.customer where o.id < 3 group by 1 order by 2 desc";
    assert_eq!(
        explained(&client, "sample 1", query, "Sample: ").await.unwrap(),
        [
            "(name=c3, sum=2)",
            "(name=c2, sum=1)",
            "(o.total=1, o.customer=2, o.id=1, c.name=c2, c.id=2)",
            "(o.total=1, o.customer=2, o.id=1)",
            "(c.name=c2, c.id=2)"
        ]
    );
    let prices =
        "create table prices (id int primary key, amount numeric(4, 1)); create index on prices (amount);
        insert into prices select g, g % 50 from generate_series(1, 1000) g";
    client.batch_execute(prices).await.unwrap();
    let query = "select id from prices where amount = 3";
    assert_eq!(explained(&client, "sample 1", query, "Index Only Scan").await.unwrap().len(), 1);
    assert_eq!(
        explained(&client, "sample 1", query, "Sample: ").await.unwrap(),
        ["(prices.id=3, prices.amount=3.0)"]
    );
    assert!(explained(&client, "sample", "delete from orders", "").await.unwrap_err().starts_with("0A000"));
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_shows_what_the_role_cannot_read() {
    let (_server, client, _dir) = start().await;
    let setup = "
        create view adults as select id from customers where age > 60; grant select on adults to ann;
        create view nested as select count(age) from (table customers) c;
        create view named as with c as (table customers) select count(age) from c;
        create view united as select age / 100 from customers union all select id from orders;
        create view probing as select id from orders o where exists (select from customers where age = o.id);
        grant select on nested, named, united, probing to ann;
        grant select (id) on regions to ann; grant select on lines to ann;
        alter table lines enable row level security; create policy own on lines using (order_id = 1);
        create function age_of(int) returns boolean language plpgsql security definer
            as $$ declare years int := (select age from customers where id = $1); begin return years > 60; end $$;
        set role ann";
    client.batch_execute(setup).await.unwrap();
    for (options, query) in [
        ("sample", "table adults"),
        ("sample", "table nested"),
        ("sample", "table named"),
        ("sample", "table united"),
        ("sample", "table probing"),
        ("sample", "table lines"),
        ("follow 'rank = 1'", "select id from regions"),
    ] {
        assert!(explained(&client, options, query, "").await.unwrap_err().starts_with("42501"), "{query}");
    }
    assert_eq!(
        explained(&client, "sample 1", "select id from orders", "Sample: ").await.unwrap(),
        ["(orders.id=1)"]
    );
    assert!(followed(&client, "order_id = 2", "select * from lines").await[0].ends_with("no such row"));
    let all = explained(&client, "functions, trace", "select age_of(1)", "").await.unwrap();
    assert_eq!(all, ["Result (actual rows=1 loops=1)", "Function age_of(integer): calls=1"]);
}

const NESTED: &str = "
    create function spin(n int) returns int language plpgsql as $$
    declare s int := 0;
    begin
        for i in 1..n loop
            s := s + i % 2;
        end loop;
        return s;
    end $$;
    create function audit() returns trigger language plpgsql as $$
    begin
        new.total := spin(2);
        perform pg_sleep(0.2);
        return new;
    end $$;
    create trigger audited before update on orders for each row execute function audit();
    create function settle(which int) returns int language plpgsql as $$
    begin
        which := which + spin(0);
        update orders set total = 0 where id = which;
        return which;
    end $$";

#[tokio::test(flavor = "multi_thread")]
async fn the_profiler_finds_the_slow_line_below_calls_and_triggers() {
    let (_server, client, _dir) = start().await;
    client.batch_execute(NESTED).await.unwrap();
    let plan =
        one(&client, "explain (analyze, functions, format json) select settle(id) from regions where id < 3")
            .await;
    let plan: serde_json::Value = serde_json::from_str(&plan).unwrap();
    let lines =
        plan[0]["Functions"].as_array().unwrap().iter().flat_map(|it| it["Lines"].as_array().unwrap());
    let line = |source: &str| {
        lines.clone().find(|line| line["Source"].as_str().unwrap().starts_with(source)).unwrap()
    };
    let time = |source, name: &str| line(source)[name].as_f64().unwrap();
    // A sleep is never shorter than requested, and these are parts of each other.
    assert!(time("perform pg_sleep", "Own Time") >= 400.0);
    assert!(
        time("update orders", "Total Time") - time("update orders", "Own Time")
            >= time("perform pg_sleep", "Own Time")
    );
    assert_eq!([&line("perform")["Calls"], &line("s := s")["Calls"], &line("return s")["Calls"]], [2, 4, 4]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trace_has_each_step_once_and_an_end() {
    let (_server, client, _dir) = start().await;
    client.batch_execute(NESTED).await.unwrap();
    assert_eq!(
        explained(&client, "trace", "select spin(id) from regions where id = 1", "Trace: spin(integer) ")
            .await
            .unwrap(),
        [
            "line 2 at DECLARE: n=1, found=f, s=NULL, i=NULL",
            "line 4 at FOR with integer loop variable: s=0",
            "line 5 at assignment: i=1",
            "line 4 at FOR with integer loop variable: s=1",
            "line 7 at RETURN: found=t",
        ]
    );
    // This call begins inside the expression, and is repeated by the session.
    let writes = "create function bump(n int) returns int language plpgsql as $$ begin n := n + 1; delete from lines where false; return n; end $$";
    client.batch_execute(writes).await.unwrap();
    assert_eq!(
        explained(&client, "functions", "select bump(id) from regions", "line 1 at assignment: ")
            .await
            .unwrap(),
        ["calls=5"]
    );
    let long =
        explained(&client, "trace", "do $$ begin perform spin(6000); end $$", "Trace: ").await.unwrap();
    assert_eq!((long.len(), &*long[10_000]), (10_001, "2004 more steps after the first 10000"));
}
