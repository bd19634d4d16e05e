//! The rows that joins and subqueries read, by the counters of the tables: what `plan-diff` cannot provoke.

use crate::support::{self, one, query_rows};
use server::start::Server;
use tokio_postgres::Client;

const SCHEMA: &str = "
    create table team (id int primary key, name text) with (autovacuum_enabled = off);
    create table task (id int primary key, team int, owner int, state text, doc jsonb) with (autovacuum_enabled = off);
    insert into team select g, 't' || g from generate_series(1, 200) g;
    insert into task select g, 1 + g % 200, g % 101, case when g % 5000 = 0 then 'open' else 'done' end,
        jsonb_build_object('ref', g, 'kind', least(g, 2)) from generate_series(1, 20000) g;
    create index on task (team); create index on task (owner); create index on task (state);
    create index on task ((doc ->> 'ref')); create index on task ((doc ->> 'kind'))";

async fn start(dir: &std::path::Path) -> (Server, Client) {
    let server = support::start(support::options(dir)).await;
    let client = support::connect(&server).await;
    client.batch_execute(SCHEMA).await.unwrap();
    client.batch_execute("analyze").await.unwrap();
    (server, client)
}

/// The result, and the rows and index entries that were read for it.
async fn read(client: &Client, sql: &str) -> (String, u64) {
    query_rows(client, "select pg_stat_reset()").await.unwrap();
    let result = query_rows(client, sql).await.unwrap().join(" ");
    let rows = "select sum(seq_tup_read + idx_tup_fetch) from pg_stat_user_tables";
    (result, one(client, rows).await.parse().unwrap())
}

async fn reads_at_most(client: &Client, sql: &str, expected: &str, max: u64) {
    let (result, rows) = read(client, sql).await;
    assert!(result == expected && rows <= max, "{sql}: {result} from {rows} rows");
}

async fn plan(client: &Client, sql: &str) -> String {
    query_rows(client, &format!("explain (costs off) {sql}")).await.unwrap().join("\n")
}

async fn values_choose_the_plan_of_a_prepared_statement(client: &Client) {
    let statements = "
        prepare page (text) as select t.id from task t join team m on m.id = t.team where state = $1 and name <> '' order by -t.id limit 2;
        prepare optional (int, int) as select count(*) from task where ($1 is null or team = $1) and ($2 is null or id = $2);
        prepare member (text, text) as update task set owner = owner where doc ->> $1 = $2 returning id";
    client.batch_execute(statements).await.unwrap();
    reads_at_most(client, "execute page ('open')", "20000 15000", 8).await;
    reads_at_most(client, "execute optional (7, null)", "100", 100).await;
    reads_at_most(client, "execute optional (null, 7)", "1", 1).await;
    reads_at_most(client, "execute member ('ref', '77')", "77", 1).await;
}

async fn lookups_give_way_to_a_hash_table(client: &Client) {
    // Nothing is known of the function's rows.
    let sql = "select count(*) from unnest((select array_fill(7, array[1500]))) k join team on id = k";
    assert!(plan(client, sql).await.contains("Index Scan using team_pkey"));
    let (result, rows) = read(client, sql).await;
    assert!(result == "1500" && (201..1000).contains(&rows), "{result} from {rows} rows");
}

async fn the_batch_executor_gets_the_rows_of_a_join(client: &Client) {
    let sql = "select rank(9806) within group (order by t.id) from team m join task t on t.team = m.id where name = 't7'";
    assert!(plan(client, sql).await.contains("CTE lookups_1"));
    reads_at_most(client, sql, "50", 300).await;
}

async fn indexes_are_combined_and_have_statistics(client: &Client) {
    let both =
        plan(client, "select doc from task where team between 1 and 5 and owner between 1 and 3").await;
    assert!(both.contains("BitmapAnd"), "{both}");
    let either = plan(client, "select doc from task where team = 1 or owner = 1").await;
    assert!(either.contains("BitmapOr"), "{either}");
    let covered = plan(client, "select id from task where team = 1").await;
    assert!(covered.contains("Index Only Scan"), "{covered}");
    for index in ["index on sale (shop)", "unique index on sale (code)"] {
        let table = "begin; create table sale (id int primary key, shop int, code int, amount numeric)";
        client.batch_execute(&format!("{table}; create {index} include (amount)")).await.unwrap();
        let column = if index.contains("shop") { "shop" } else { "code" };
        let shown = plan(client, &format!("select amount from sale where {column} between 1 and 2")).await;
        assert!(shown.contains("Index Only Scan"), "{shown}");
        client.batch_execute("rollback").await.unwrap();
    }
    for (kind, path) in [(1, "Index Scan"), (2, "Seq Scan")] {
        let shown = plan(client, &format!("select doc from task where doc ->> 'kind' = '{kind}'")).await;
        assert!(shown.contains(path), "{shown}");
    }
}

async fn the_arms_of_an_or_give_join_keys_and_bounds(client: &Client) {
    let arms = "(t.team = m.id and m.id = 2 and t.id < 500) or (t.team = m.id and m.id = 3 and t.id = 2)";
    reads_at_most(client, &format!("select count(*) from task t, team m where {arms}"), "4", 210).await;
    let absorbed = "select count(*) from team m left join task t on t.id = m.id + 19999 or (t.id = m.id + 19999 and owner = 1)";
    assert_eq!(one(client, absorbed).await, "200");
}

async fn the_values_show_what_the_arms_of_an_or_share(client: &Client) {
    let arms = (0..10).map(|arm| format!("(state <> ${} and id + 0 = ${})", 2 * arm + 1, 2 * arm + 2));
    let filter = arms.collect::<Vec<_>>().join(" or ");
    let values = |last_state: &str| {
        let values = (1..10).map(|id| format!("'open', {id}")).chain([format!("'{last_state}', 5000")]);
        values.collect::<Vec<_>>().join(", ")
    };
    for (name, order) in [("streamed", ""), ("sorted", "order by id + 0")] {
        client
            .batch_execute(&format!("prepare {name} as select id from task where {filter} {order}"))
            .await
            .unwrap();
        let [shared, apart] = ["open", "done"].map(|state| format!("execute {name} ({})", values(state)));
        let shown = plan(client, &shared).await;
        assert_eq!(shown.matches("'open'").count(), 1, "{shown}");
        assert_eq!(read(client, &shared).await.0, "1 2 3 4 5 6 7 8 9");
        assert_eq!(read(client, &apart).await.0, "1 2 3 4 5 6 7 8 9 5000");
    }
}

async fn the_arms_of_an_or_imply_those_of_a_partial_index(client: &Client) {
    let statements = "create table pair as select id, id % 2 a, id % 5000 b, id % 7001 c, state from task;
        create index on pair (state) where (a = 1 and b = 3) or (a = 1 and c = 1); analyze pair;
        prepare either (int, int, int, int) as select id from pair where (a = $1 and b = $2) or (a = $3 and c = $4) order by id for update";
    client.batch_execute(statements).await.unwrap();
    reads_at_most(client, "execute either (1, 3, 1, 1)", "1 3 5003 10003 14003 15003", 6).await;
    reads_at_most(client, "select count(*) from pair where b = 3 and a = 1", "4", 6).await;
    reads_at_most(client, "select count(*) from pair where a = 1 and (c = 1 or b = 3)", "6", 6).await;
    assert_eq!(one(client, "select count(*) from pair where a = 1 and (b = 3 or b = 5)").await, "8");
    assert_eq!(one(client, "select count(*) from pair where c = 1 or b = 3").await, "7");
}

async fn a_long_list_of_keys_gives_way_to_a_narrower_index(client: &Client) {
    let keys = (1..=5000).map(|id| id.to_string()).collect::<Vec<_>>().join(",");
    for executor in ["batch", "auto"] {
        client.batch_execute(&format!("set phantom.executor = {executor}")).await.unwrap();
        reads_at_most(
            client,
            &format!("select id from task where id in ({keys}) and state = 'open'"),
            "5000",
            4,
        )
        .await;
        reads_at_most(
            client,
            &format!("select count(*) from task where id in ({keys}) and team = 7"),
            "25",
            100,
        )
        .await;
        reads_at_most(
            client,
            &format!("select count(*) from task where id in ({keys}) and team > 1"),
            "4975",
            20_000,
        )
        .await;
    }
}

async fn a_large_query_reads_as_little_at_first_as_later(client: &Client) {
    let join = "task a join task b on b.id = a.id + 1 join team m on m.id = b.team";
    client
        .batch_execute(&format!("prepare large (int) as select name from {join} where a.id = $1"))
        .await
        .unwrap();
    for id in 1..=3 {
        reads_at_most(client, &format!("execute large ({id})"), &format!("t{}", id + 2), 3).await;
    }
}

async fn predicates_of_other_shapes_find_their_rows(client: &Client) {
    let prepare = "prepare numbered (int) as select max(id) from (select id, rank() over (order by id) n from task) s where n < $1";
    let log = "create table log as select id, state::varchar from task; create index on log (id) where state <> 'done'; analyze log";
    client.batch_execute(&format!("{prepare}; {log}")).await.unwrap();
    for (sql, expected, max) in [
        ("select count(*) from log where state in ('open', 'new')", "4", 4),
        ("select count(*) from log where ctid in (select ctid from log where state = 'open')", "4", 8),
        ("select count(*) from task where state similar to 'op%'", "4", 4),
        (
            "select id from task where team > 150 or (team = 150 and id > 19800) order by team, id limit 2",
            "19949 150",
            400,
        ),
        ("select count(*) from task where not (id > 20)", "20", 20),
        ("select count(*) from task where state ~ '^op.n$'", "4", 4),
        ("select count(*) from task where starts_with(state, 'op')", "4", 4),
        ("select count(*) from task where case when 7 is null then true else team = 7 end", "100", 100),
        ("select count(*) from task where team = coalesce(7, team)", "100", 100),
        ("select count(*) from task group by team having team = 7 and count(*) > 1", "100", 100),
        (
            "select max(id) from (select id, row_number() over (order by id) n from task) s where n <= 3",
            "3",
            64,
        ),
        ("execute numbered (4)", "3", 64),
        ("execute numbered (-1)", "null", 64),
        ("select count(*) from task where id in (select id from team where id < 9 except select 3)", "7", 15),
        (
            "select id from task where ctid in (select ctid from task where state = 'open' order by id limit 1)",
            "5000",
            5,
        ),
        (
            "select count(*) from task where ctid = any (array(select ctid from task where state = 'open'))",
            "4",
            8,
        ),
    ] {
        reads_at_most(client, sql, expected, max).await;
    }
}

async fn a_table_has_the_size_that_its_transaction_gave_it(client: &Client) {
    let fill =
        "begin; create table fresh (id int primary key); insert into fresh select generate_series(1, 3000)";
    client.batch_execute(fill).await.unwrap();
    let shown = one(client, "explain select * from fresh").await;
    assert!(shown.contains("rows=3000 "), "{shown}");
    client.batch_execute("rollback").await.unwrap();
}

async fn a_lateral_subquery_runs_once_for_each_value(client: &Client) {
    let first = "select count(*) from task t, lateral (select doc from task where team = t.team order by id limit 2) x
                 where t.id <= 2000";
    reads_at_most(client, first, "4000", 3000).await;
}

async fn guards_keep_errors_away(client: &Client) {
    for sql in [
        "select count(*) from task where (select count(*) from team) = 1 and id = (select id from team)",
        "select count(*) from task where exists (select from team where id < 0) and id = (select id from team)",
    ] {
        assert_eq!(one(client, sql).await, "0", "{sql}");
    }
}

/// PostgreSQL shows the same for this plan.
async fn each_step_is_measured(client: &Client) {
    let sql = "explain (analyze, costs off, timing off, summary off) select m.name, count(*) from team m
               join task t on t.team = m.id where m.id <= 4 and t.owner % 101 < 50 group by 1 order by 2, 1 limit 3";
    let lines = query_rows(client, sql).await.unwrap();
    let counts = lines.iter().filter_map(|line| line.split_once("actual ").or(line.split_once("Removed ")));
    let expected = "rows=3 loops=1) rows=3 loops=1) rows=4 loops=1) rows=196 loops=1) rows=4 loops=1) rows=49 loops=4) by Filter: 51";
    assert_eq!(counts.map(|(_, count)| count).collect::<Vec<_>>().join(" "), expected, "{lines:#?}");
}

async fn an_aggregate_in_a_correlated_subquery_runs_once(client: &Client) {
    client.batch_execute("set phantom.executor = batch").await.unwrap();
    let sql = "select count(*) from team m where id < all (select low from (select min(owner + 9) low, count(*) n from task) x where n > m.id)";
    reads_at_most(client, sql, "8", 20_200).await;
    client.batch_execute("reset phantom.executor").await.unwrap();
}

async fn an_anti_join_comes_before_the_joins_that_multiply_rows(client: &Client) {
    for unused in [
        "not exists (select from task where id = m.id and id > 10)",
        "m.id not in (select id from task where id > 10)",
    ] {
        let sql = format!(
            "select count(t.doc) from team m join task t on t.team = m.id where m.id between 10 and 11 and {unused}"
        );
        assert!(plan(client, &sql).await.contains("Anti Join"));
        reads_at_most(client, &sql, "100", 110).await;
    }
}

async fn the_batch_executor_joins_what_orms_write_for_exists(client: &Client) {
    client.batch_execute("set phantom.executor = batch").await.unwrap();
    let sql = "select count(*) from team m where exists (select 1 as a from task where team = m.id and state = 'open' limit 1)";
    assert!(plan(client, sql).await.contains("Hash Semi Join"));
    reads_at_most(client, sql, "1", 210).await;
    let series =
        plan(client, "select count(doc) from task join generate_series(1, 500000) g on g = owner").await;
    assert!(series.find("Function Scan") < series.find("on task"), "the series is hashed: {series}");
    let value =
        plan(client, "select id from team m where (select state from task where id = m.id) = name").await;
    assert!(value.contains("((SubPlan) = "), "{value}");
    client.batch_execute("reset phantom.executor").await.unwrap();
}

async fn a_semi_join_does_not_compare_all_pairs(client: &Client) {
    let either = "select count(*) from task a where exists (select from task b where b.id = a.id + 1 or b.id = a.team limit 1)";
    assert!(plan(client, either).await.contains("task_pkey"));
    client.batch_execute("set phantom.executor = batch").await.unwrap();
    assert!(plan(client, either).await.contains("SubPlan"));
    let repeated = "select count(*) from task a where exists (select from task b where b.state = a.state)";
    assert!(plan(client, repeated).await.contains("Group Key: b.state"));
    assert_eq!(one(client, repeated).await, "20000");
    let earlier =
        "select id from team a where exists (select from team b where b.name = a.name and b.ctid < a.ctid)";
    assert!(plan(client, earlier).await.contains("b.ctid"));
    client.batch_execute("reset phantom.executor").await.unwrap();
}

async fn a_poll_reads_only_its_job_beside_a_subquery_that_locks(client: &Client) {
    let free = "select id from team where id < 4 for update skip locked";
    let poll = format!(
        "select id from task where owner is null or team in ({free}) order by id limit 1 for update skip locked"
    );
    reads_at_most(client, &poll, "1", 20).await;
}

async fn a_list_of_its_rows_makes_an_outer_join_an_inner_one(client: &Client) {
    let open = "select team from task where state = 'open'";
    let sql =
        format!("select count(t.doc) from task t left join team m on m.id = t.team where m.id in ({open})");
    reads_at_most(client, &sql, "100", 120).await;
}

async fn outer_columns_have_their_names(client: &Client) {
    let sql = "select doc from team m join task t on t.team = m.id and state <> '$1' where name = 't7'";
    let shown = plan(client, sql).await;
    assert!(shown.contains("Index Cond: (team = m.id)") && shown.contains("'$1'"), "{shown}");
}

async fn a_limit_ends_what_has_no_end(client: &Client) {
    let endless = "with recursive r as (select 1 n union all select n + 1 from r) select name from r join team on id = n limit 2";
    reads_at_most(client, endless, "t1 t2", 10).await;
    let series = "select name from generate_series(1, 2000000000) n join team on id = n limit 2";
    reads_at_most(client, series, "t1 t2", 200).await;
}

async fn large_statements_are_planned(client: &Client) {
    for tables in [15, 60, 70] {
        let joins: String =
            (1..tables).map(|at| format!(" join team m{at} on m{at}.id = m{}.id + 1", at - 1)).collect();
        let sql = format!("select m{}.id from team m0 {joins} where m0.id = 1", tables - 1);
        assert_eq!(one(client, &sql).await, tables.to_string());
    }
    let part = "create table part (id int primary key, code int) with (autovacuum_enabled = off);
        insert into part select g, g from generate_series(1, 45000) g; create index on part (code); analyze part";
    client.batch_execute(part).await.unwrap();
    let arms: Vec<String> = (1..=1000).map(|at| format!("{} = -{at}", ["id", "code"][at % 2])).collect();
    let any_of =
        |count: usize| format!("select count(*) from part where id = 5 or {}", arms[..count].join(" or "));
    // A scan of this table costs as much as about 750 lookups.
    reads_at_most(client, &any_of(500), "1", 2).await;
    assert_eq!(one(client, &any_of(1000)).await, "1");
    let list: Vec<String> = (0..100_000).map(|at| (at * 2).to_string()).collect();
    let among = format!("select count(*) from task where team = 2 and id + 1 in ({})", list.join(", "));
    reads_at_most(client, &among, "100", 100).await;
    let doubling: String = (1..30)
        .map(|at| format!(", c{at} as (select id from c{0} join c{0} b using (id))", at - 1))
        .collect();
    assert_eq!(
        one(client, &format!("with c0 as (select id from team where id = 3){doubling} table c29")).await,
        "3"
    );
}

/// Team 2 is hidden, and each predicate would divide by zero on its rows.
async fn no_predicate_passes_a_policy_or_a_barrier(client: &Client) {
    let hide = "
        create role clerk; alter table task enable row level security;
        create policy some_teams on task using (team in (select id from team where id <> 2));
        create view totals with (security_barrier) as select id, count(*) from team where name <> 't2' group by id;
        grant all on task, team, totals to clerk; set role clerk";
    client.batch_execute(hide).await.unwrap();
    for (sql, expected) in [
        ("select count(*) from task where id < 5 and 1 / (team - 2) >= 0", "3"),
        (
            "select count(*) from team m join task t on t.id = m.id and 1 / (t.team - 2) >= 0 where m.id < 5",
            "3",
        ),
        ("select id from task order by 1 / (team - 2) desc, id limit 1", "2"),
        (
            "select count(*) from team where id < 5 and id in (select id from task where 1 / (team - 2) >= 0)",
            "3",
        ),
        ("select count(*) from totals where id < 5 and 1 / (id - 2) <> 7", "3"),
        (
            "update task set owner = owner from team m where task.id = m.id and m.id < 3 and 1 / (team - 2) > 0 returning task.id",
            "2",
        ),
    ] {
        assert_eq!(one(client, sql).await, expected, "{sql}");
    }
    let lookup = plan(client, "select t.id from team m join task t on t.id = m.id where m.name = 't7'").await;
    assert!(lookup.contains("using task_pkey"), "{lookup}");
}

#[tokio::test(flavor = "multi_thread")]
async fn joins_are_planned_by_cost() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client) = start(dir.path()).await;
    values_choose_the_plan_of_a_prepared_statement(&client).await;
    lookups_give_way_to_a_hash_table(&client).await;
    the_batch_executor_gets_the_rows_of_a_join(&client).await;
    indexes_are_combined_and_have_statistics(&client).await;
    the_arms_of_an_or_give_join_keys_and_bounds(&client).await;
    the_values_show_what_the_arms_of_an_or_share(&client).await;
    the_arms_of_an_or_imply_those_of_a_partial_index(&client).await;
    a_long_list_of_keys_gives_way_to_a_narrower_index(&client).await;
    a_large_query_reads_as_little_at_first_as_later(&client).await;
    a_lateral_subquery_runs_once_for_each_value(&client).await;
    predicates_of_other_shapes_find_their_rows(&client).await;
    a_table_has_the_size_that_its_transaction_gave_it(&client).await;
    guards_keep_errors_away(&client).await;
    each_step_is_measured(&client).await;
    an_aggregate_in_a_correlated_subquery_runs_once(&client).await;
    an_anti_join_comes_before_the_joins_that_multiply_rows(&client).await;
    the_batch_executor_joins_what_orms_write_for_exists(&client).await;
    a_semi_join_does_not_compare_all_pairs(&client).await;
    a_poll_reads_only_its_job_beside_a_subquery_that_locks(&client).await;
    a_list_of_its_rows_makes_an_outer_join_an_inner_one(&client).await;
    outer_columns_have_their_names(&client).await;
    a_limit_ends_what_has_no_end(&client).await;
    large_statements_are_planned(&client).await;
    no_predicate_passes_a_policy_or_a_barrier(&client).await;
    drop(client);
    server.shutdown().await.unwrap();
}
