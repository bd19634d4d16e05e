//! Access paths and executors that are chosen by cost, for the values of each execution. The counters of the indexes and
//! EXPLAIN show which were taken.

use crate::support::{self, one, query_rows};
use server::start::Server;
use tokio_postgres::Client;

const ROWS: usize = 60_000;
const BATCH_RUNS: &str = "select coalesce(sum(calls), 0) from pg_statement_history join pg_plans using (userid, dbid, queryid, planid)
    where plan like 'batch:% on t'";

/// Nine rows in ten have `kind` 0; the others have a kind of their own. `day` rises with the key, `plain` has no index.
async fn start(dir: &std::path::Path) -> (Server, Client) {
    let server = support::start(support::options(dir)).await;
    let client = support::connect(&server).await;
    let table = format!(
        "create table t (id int primary key, kind int, day date, plain int) with (autovacuum_enabled = off);
         insert into t select i, case when i % 10 = 0 then i else 0 end, date '2020-01-01' + i / 20, i * 7 % 1000
         from generate_series(1, {ROWS}) i"
    );
    for step in [&table, "create index by_kind on t (kind)", "create index by_day on t (day)", "analyze t"] {
        client.batch_execute(step).await.unwrap();
    }
    (server, client)
}

async fn plan(client: &Client, sql: &str) -> String {
    query_rows(client, &format!("explain (costs off) {sql}")).await.unwrap().join("\n")
}

/// The result, and the indexes that gave rows for it with their numbers.
async fn through(client: &Client, sql: &str) -> (Vec<String>, String) {
    query_rows(client, "select pg_stat_reset()").await.unwrap();
    let result = query_rows(client, sql).await.unwrap();
    let used =
        "select indexrelname, idx_tup_read from pg_stat_user_indexes where idx_tup_read > 0 order by 1";
    (result, query_rows(client, used).await.unwrap().join(" "))
}

async fn one_plan_takes_the_index_that_its_values_make_narrow(client: &Client) {
    let predicate = "kind = $1 and day between $2 and $3";
    for (at, statement) in [
        format!("select id from t where {predicate}"),
        format!("select id from t where {predicate} order by -id"),
        format!("update t set plain = plain where {predicate} returning id"),
    ]
    .iter()
    .enumerate()
    {
        query_rows(client, &format!("prepare p{at} (int, date, date) as {statement}")).await.unwrap();
        let (mut rows, used) =
            through(client, &format!("execute p{at} (0, '2020-01-11', '2020-01-11')")).await;
        rows.sort();
        let expected: Vec<String> = (200..220).filter(|id| id % 10 != 0).map(|id| id.to_string()).collect();
        assert_eq!((rows, used.as_str()), (expected, "by_day|20"), "{statement}");
        let (rows, used) = through(client, &format!("execute p{at} (70, '2020-01-01', '2030-01-01')")).await;
        assert_eq!((rows, used.as_str()), (vec!["70".to_owned()], "by_kind|1"), "{statement}");
    }
    let shown =
        plan(client, "select id from t where kind = 0 and day between '2020-01-11' and '2020-01-11'").await;
    assert!(shown.contains("using by_day") && shown.contains("Filter: (kind = 0)"), "{shown}");
}

async fn a_wide_range_of_an_index_loses_against_a_scan(client: &Client) {
    // Three rows in a hundred: too few to lose against a scan of rows, but not against one of columns.
    let wide = "select count(*) from (select id from t where day >= '2021-01-01' and day < '2021-04-01' union select 0) s";
    assert_eq!(through(client, wide).await, (vec!["1801".to_owned()], String::new()));
    let narrow = wide.replace("2021-04-01", "2021-01-03");
    assert_eq!(through(client, &narrow).await, (vec!["41".to_owned()], "by_day|40".to_owned()));
    // No nested loop begins with the index either.
    let sum = through(client, "select count(*), min(id) from t where day >= '2022-01-01'").await;
    assert_eq!(sum, (vec!["45381|14620".to_owned()], String::new()));
    assert!(plan(client, "delete from t where kind = 0").await.contains("Seq Scan"));
    // The first rows are found sooner by the index, wherever they lie.
    assert!(plan(client, "select id from t where kind = 0 limit 3").await.contains("using by_kind"));
}

async fn many_rows_go_to_the_batch_executor_at_once(client: &Client) {
    for (query, is_of_batches) in [
        ("select * from t where plain = 5", true),
        ("select * from t where plain = 5 order by id", true),
        ("select * from t where id > 100 and plain = 5", true),
        ("select * from t where plain = 5 limit 1", false),
        ("select * from t where plain > 5", false),
        ("select * from t where plain = 5 and random() < 2", false),
    ] {
        let mut shown = vec![];
        let mut results = vec![];
        for executor in ["batch", "auto"] {
            query_rows(client, &format!("set phantom.executor = {executor}")).await.unwrap();
            let before = one(client, BATCH_RUNS).await;
            let mut rows = query_rows(client, query).await.unwrap();
            shown.push(one(client, BATCH_RUNS).await != before);
            rows.sort();
            results.push(rows);
        }
        assert!(results[0] == results[1] || query.contains("limit 1"), "{query}");
        assert_eq!(shown, [true, is_of_batches], "{query}");
    }
    // A nested loop that gave up would have counted its rows too.
    let read = "select seq_tup_read + idx_tup_fetch from pg_stat_user_tables";
    for (query, max) in
        [("* from t order by plain limit 10", ROWS), ("sum(plain) from t where id > 100", ROWS)]
    {
        through(client, &format!("select {query}")).await;
        assert!(one(client, read).await.parse::<usize>().unwrap() <= max, "{query}");
    }
    // A cursor finds its rows again.
    let cursor = "begin; declare c cursor for select id from t where plain = 5; move all in c";
    client.batch_execute(cursor).await.unwrap();
    assert_eq!(query_rows(client, "fetch backward 2 from c").await.unwrap(), ["59715", "58715"]);
    query_rows(client, "commit").await.unwrap();
}

async fn queries_in_from_have_their_sizes_in_the_order_of_joins(client: &Client) {
    let small = "create table few as select i as id from generate_series(1, 3000) i";
    for step in [small, "analyze few"] {
        client.batch_execute(step).await.unwrap();
    }
    // The smallest join is that of `few` with the one row, not with the 60,000 groups.
    let query = "select count(*) from (select id, count(*) from t group by id) groups, few, (select max(plain) as most from t) top
                 where groups.id = few.id and few.id = top.most";
    let shown = plan(client, query).await;
    let joins = shown.lines().filter(|line| line.contains("Hash Cond")).collect::<Vec<_>>();
    assert!(joins.len() == 2 && joins[1].contains("max("), "{shown}");
    assert_eq!(one(client, query).await, "1");
}

async fn lookups_that_take_less_than_planning_the_joins_stay_in_the_row_executor(client: &Client) {
    let query = |last: &str| {
        format!(
            "select count(c.plain) from t a join t b on b.id = a.plain join t c on c.id = b.plain
             where a.day between '2020-01-11' and '{last}'"
        )
    };
    let shown = plan(client, &query("2020-03-10")).await;
    assert!(shown.matches("Nested Loop").count() == 2 && !shown.contains("Columnar"), "{shown}");
    let shown = plan(client, &query("2022-01-01")).await;
    assert!(shown.contains("Columnar"), "{shown}");
}

async fn a_scan_of_a_large_table_takes_longer_than_planning_the_joins(client: &Client) {
    let query = "select count(d.day) from t a join t b on b.id = a.id + 1 join t c on c.id = b.id + 1
                 join t d on d.id = c.id + 1 where a.plain = 5";
    let shown = plan(client, query).await;
    assert!(shown.contains("Columnar"), "{shown}");
    assert_eq!(one(client, query).await, "60");
}

async fn work_that_needs_the_session_stays_in_the_row_executor(client: &Client) {
    let function = "create function allowed(int) returns bool stable security definer language plpgsql
                    as 'begin perform from t where id = $1; return found; end'";
    client.batch_execute(function).await.unwrap();
    for query in [
        "select count(*) from (select id from t where id <= 10000 for update) s",
        "select count(*) from t where day < '2020-06-01' and allowed(plain)",
    ] {
        let runs = "select coalesce(sum(calls), 0) from pg_statement_history join pg_plans using (userid, dbid, queryid, planid)
            where plan like 'batch:%' and plan ~ ' on t\\M'";
        let before = one(client, runs).await;
        query_rows(client, query).await.unwrap();
        assert_eq!(one(client, runs).await, before, "{query}");
    }
}

/// The batch executor may make the call for each row of `a`, before the join drops most of them.
async fn calls_on_one_table_count_before_its_joins(client: &Client) {
    let query = "select count(*) from t a join t b using (id) where allowed(a.plain) and b.plain < 10";
    let shown = plan(client, query).await;
    assert!(shown.contains("Nested Loop"), "{shown}");
}

async fn a_subquery_without_an_equality_stays_in_the_row_executor(client: &Client) {
    let query = "select count(*) from generate_series(1, 1000) g
                 where not exists (select from t where day between date '2020-01-01' + g and date '2020-01-02' + g)";
    let shown = plan(client, query).await;
    assert!(shown.contains("Index Only Scan using by_day"), "{shown}");
}

async fn a_rare_match_in_nested_subqueries_is_not_searched_row_by_row(client: &Client) {
    let query = "select a.id from t a where day in (select day from t b where plain in (select id from t c where kind = 70))
                 order by a.id desc limit 5";
    let shown = plan(client, query).await;
    assert!(!shown.contains("Nested Loop Semi Join"), "{shown}");
}

async fn a_write_does_not_count_on_a_columnar_copy(client: &Client) {
    client.batch_execute("set phantom.executor = batch").await.unwrap();
    let shown = plan(client, "delete from t a using t b where a.plain = b.id and a.day < '2020-02-15'").await;
    assert!(shown.contains("by_day"), "{shown}");
    client.batch_execute("reset phantom.executor").await.unwrap();
}

async fn both_executors_read_the_same_sample(client: &Client) {
    let sample = "select count(*), sum(id) from t tablesample system (5)";
    let repeatable = format!("{sample} repeatable (7) where plain < 500");
    let mut results = vec![];
    for executor in ["row", "batch", "auto"] {
        query_rows(client, &format!("set phantom.executor = {executor}")).await.unwrap();
        results.push(one(client, &repeatable).await);
    }
    assert!(results[0] == results[1] && results[1] == results[2], "{results:?}");
    let rows: usize = results[0].split_once('|').unwrap().0.parse().unwrap();
    assert!((750..3000).contains(&rows), "{rows}");
    let shown = plan(client, sample).await;
    assert!(shown.contains("Sample Scan") && !shown.contains("Sample\n"), "{shown}");
    // A cached plan has no seed.
    query_rows(client, &format!("prepare drawn as {sample}")).await.unwrap();
    assert_ne!(one(client, "execute drawn").await, one(client, "execute drawn").await);
}

async fn a_partial_index_is_not_narrowed_twice_by_one_column(client: &Client) {
    let table = "create table job as select i as id, case when i % 20 = 0 then 'new' else 'done' end as state
                 from generate_series(1, 4000) i";
    for step in [table, "create index open on job (state, id) where state in ('new', 'held')", "analyze job"]
    {
        client.batch_execute(step).await.unwrap();
    }
    let shown =
        query_rows(client, "explain select count(*) from job where state = 'new'").await.unwrap().join("\n");
    assert!(shown.contains("using open") && shown.contains(" rows=200 "), "{shown}");
}

/// The rows together are larger than what the row executor may hold.
#[tokio::test(flavor = "multi_thread")]
async fn groups_hold_only_what_their_aggregates_retain() {
    let dir = tempfile::tempdir().unwrap();
    let mut options = support::options(dir.path());
    // The batch executor needs room for the one array.
    options.memory = Some("4GiB".to_owned());
    let server = support::start(options).await;
    let client = support::connect(&server).await;
    // The first row of each group is small.
    let table =
        "create table wide as select i, repeat('x', i / 501 * 160000) as s from generate_series(1, 1000) i";
    for step in [table, "analyze wide"] {
        client.batch_execute(step).await.unwrap();
    }
    for (call, groups, restarts) in [
        ("max(s)", 1, false),
        ("max(s)", 500, true),
        ("any_value(nullif(s, ''))", 500, true),
        ("array_agg(s)", 1, true),
    ] {
        let query = format!("explain analyze select {call} is null from wide group by i % {groups}");
        let shown = query_rows(&client, &query).await.unwrap().join("\n");
        assert_eq!(shown.contains("Restarted From"), restarts, "{shown}");
    }
    drop(client);
    server.shutdown().await.unwrap();
}

/// One table serves all: it takes longer to fill than they take.
#[tokio::test(flavor = "multi_thread")]
async fn access_paths_and_executors_are_chosen_by_cost() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client) = start(dir.path()).await;
    one_plan_takes_the_index_that_its_values_make_narrow(&client).await;
    a_wide_range_of_an_index_loses_against_a_scan(&client).await;
    many_rows_go_to_the_batch_executor_at_once(&client).await;
    queries_in_from_have_their_sizes_in_the_order_of_joins(&client).await;
    lookups_that_take_less_than_planning_the_joins_stay_in_the_row_executor(&client).await;
    a_scan_of_a_large_table_takes_longer_than_planning_the_joins(&client).await;
    work_that_needs_the_session_stays_in_the_row_executor(&client).await;
    calls_on_one_table_count_before_its_joins(&client).await;
    a_subquery_without_an_equality_stays_in_the_row_executor(&client).await;
    a_rare_match_in_nested_subqueries_is_not_searched_row_by_row(&client).await;
    a_write_does_not_count_on_a_columnar_copy(&client).await;
    both_executors_read_the_same_sample(&client).await;
    a_partial_index_is_not_narrowed_twice_by_one_column(&client).await;
    drop(client);
    server.shutdown().await.unwrap();
}
