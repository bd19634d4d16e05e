//! Wait events, the history views and `pg_capture` on one node. `process/cluster/history.rs` has several.

use crate::support::{self, one, query_rows};
use server::start::Server;
use std::time::Duration;
use tempfile::TempDir;
use tokio_postgres::Client;

const CALLS: &str = "select sum(calls), sum(errors), sum(rows) from pg_statement_history
                     join pg_plans using (userid, dbid, queryid, planid) where query like";

async fn start() -> (Server, Client, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    let objects = "create table t (id int primary key, v int); insert into t select g, g from generate_series(1, 2000) g;
                   create role ann; create role bob; grant select, update on t to ann; grant update (v), select (id) on t to bob";
    client.batch_execute(objects).await.unwrap();
    (server, client, dir)
}

/// The first row that the query gives.
async fn comes(client: &Client, query: &str) -> String {
    for _ in 0..3000 {
        if let Some(row) = query_rows(client, query).await.unwrap().into_iter().next() {
            return row;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("no row: {query}");
}

async fn in_background(
    server: &Server,
    sql: &'static str,
) -> tokio::task::JoinHandle<Result<Vec<String>, String>> {
    let client = support::connect(server).await;
    tokio::spawn(async move { query_rows(&client, sql).await })
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_are_counted_by_plan_and_survive_a_restart() {
    let (server, client, dir) = start().await;
    let search = client.prepare("select 100 / id from t where v = $1").await.unwrap();
    client.query(&search, &[&7]).await.unwrap();
    client.batch_execute("create index on t (v); insert into t values (0, 0); analyze t").await.unwrap();
    client.query(&search, &[&8]).await.unwrap();
    client.query(&search, &[&9]).await.unwrap();
    client.query(&search, &[&0]).await.unwrap_err();
    let by_plan = format!("{CALLS} 'select $_ / id%' group by plan order by plan like '%Seq Scan%'");
    assert_eq!(query_rows(&client, &by_plan).await.unwrap(), ["3|1|2", "1|0|1"]);
    drop(client);
    server.shutdown().await.unwrap();

    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    assert_eq!(query_rows(&client, &by_plan).await.unwrap(), ["3|1|2", "1|0|1"]);
    assert_eq!(
        one(&client, "select count(*) from pg_statement_history('-infinity', now() - interval '1h')").await,
        "0"
    );
    assert_eq!(
        one(
            &client,
            "select bool_and(calls = (select sum(n) from unnest(buckets) n)) from pg_statement_history"
        )
        .await,
        "t"
    );
    comes(&client, "select from pg_metrics_history where metric = 'memory_bytes' and value > 0").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_portal_that_is_fetched_in_parts_is_one_call() {
    let (_server, mut client, _dir) = start().await;
    let transaction = client.transaction().await.unwrap();
    let portal = transaction.bind("select id from t where id <= 25", &[]).await.unwrap();
    while transaction.query_portal(&portal, 10).await.unwrap().len() == 10 {}
    transaction.commit().await.unwrap();
    assert_eq!(one(&client, &format!("{CALLS} 'select id from t%'")).await, "1|0|25");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_is_shown_sampled_and_recorded_with_its_key_and_blocker() {
    let (server, client, _dir) = start().await;
    let holder = support::connect(&server).await;
    let pid = one(&holder, "select pg_backend_pid()").await;
    holder.batch_execute("begin; update t set v = 1 where id = 7").await.unwrap();
    let waiter = in_background(&server, "update t set v = 2 where id = 7").await;
    let shown = "select wait_event, query_id is not null, waitstart >= query_start from pg_stat_activity
                 join pg_locks using (pid) where wait_event_type = 'Lock' and not granted";
    assert_eq!(comes(&client, shown).await, "transactionid|t|t");
    let sampled = "select w.blocked_by, h.state from pg_activity_history w
                   join pg_activity_history h on h.time = w.time and h.pid = w.blocked_by[1] where w.query like '%v = 2%'";
    assert_eq!(comes(&client, sampled).await, format!("{{{pid}}}|idle in transaction"));
    holder.batch_execute("commit").await.unwrap();
    waiter.await.unwrap().unwrap();
    assert_eq!(
        comes(
            &client,
            "select kind, relname, key, wait_time >= 100, blocker_pid, blocker_query from pg_conflicts"
        )
        .await,
        format!("lock wait|public.t|(id)=(7)|t|{pid}|begin; update t set v = 1 where id = 7")
    );

    let _sleeper = in_background(&server, "select pg_sleep(600)").await;
    comes(
        &client,
        "select from pg_stat_activity where (wait_event_type, wait_event) = ('Timeout', 'PgSleep')",
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deadlocks_and_serialization_failures_are_recorded() {
    let (server, client, _dir) = start().await;
    let (first, second) = (support::connect(&server).await, support::connect(&server).await);
    first.batch_execute("begin isolation level repeatable read; table t").await.unwrap();
    second.batch_execute("update t set v = 0 where id = 3").await.unwrap();
    first.batch_execute("update t set v = 1 where id = 3").await.unwrap_err();
    first.batch_execute("rollback; begin; update t set v = 1 where id = 1").await.unwrap();
    second.batch_execute("begin; update t set v = 2 where id = 2").await.unwrap();
    let waiting = tokio::spawn(async move { first.batch_execute("update t set v = 1 where id = 2").await });
    comes(&client, "select from pg_stat_activity where wait_event_type = 'Lock'").await;
    second.batch_execute("update t set v = 2 where id = 1").await.unwrap_err();
    waiting.await.unwrap().unwrap();
    let conflicts =
        "select kind, key, query, blocker_query from pg_conflicts where kind <> 'lock wait' order by time";
    assert_eq!(
        query_rows(&client, conflicts).await.unwrap(),
        [
            "serialization failure|(id)=(3)|update t set v = 1 where id = 3|null",
            "deadlock|(id)=(1)|update t set v = 2 where id = 1|update t set v = 1 where id = 2",
        ]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_slow_execution_is_captured_with_its_values_and_plan() {
    let (_server, client, _dir) = start().await;
    let slow = client.prepare("select id, pg_sleep($2)::text from t where id = $1").await.unwrap();
    let point = client.prepare("select v from t where id = $1").await.unwrap();
    client.query(&slow, &[&1, &0.0]).await.unwrap();
    client.query(&point, &[&1]).await.unwrap();
    let arm = "select pg_capture(queryid, case when query like '%sleep%' then interval '1s' else '0' end)
               from pg_plans where query like 'select % from t where id%' and query not like '%pg_plans%'";
    assert_eq!(query_rows(&client, arm).await.unwrap().len(), 2);
    client.batch_execute("set statement_timeout = '1500ms'").await.unwrap();
    client.query(&slow, &[&2, &0.0]).await.unwrap();
    client.query(&slow, &[&3, &600.0]).await.unwrap_err();
    client.batch_execute("reset statement_timeout").await.unwrap();
    for id in [4, 5] {
        client.query(&point, &[&id]).await.unwrap();
    }
    let captures =
        "select parameters, left(error, 5), plan->0->'Plan'->>'Index Name', plan->0->'Plan'->>'Actual Loops',
                           'statement_timeout=1500ms' = any (settings) from pg_captures order by time";
    assert_eq!(
        query_rows(&client, captures).await.unwrap(),
        ["{3,600}|57014|t_pkey|1|t", "{4}|null|t_pkey|1|f"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_role_sees_its_own_history_and_no_secret_is_stored() {
    let (server, client, dir) = start().await;
    client
        .batch_execute(
            "create role monitor in role pg_read_all_stats; select 'of postgres', id from t limit 1",
        )
        .await
        .unwrap();
    let id = one(&client, "select queryid from pg_plans where query like '%id from t limit%'").await;
    let ann = support::connect(&server).await;
    ann.batch_execute(&format!("set role ann; select pg_capture({id}, '0')")).await.unwrap();
    client.batch_execute("select 'again', id from t limit 1").await.unwrap();
    assert_eq!(one(&client, "select count(*) from pg_captures").await, "0");
    assert_eq!(
        one(&ann, "select array_agg(distinct userid::regrole) from pg_statement_history").await,
        "{ann}"
    );
    assert_eq!(one(&ann, "select count(*) from pg_plans where query like '%limit%'").await, "0");
    for denied in ["table pg_log", "select pg_drain_node(1)"] {
        assert!(query_rows(&ann, denied).await.unwrap_err().starts_with("42501"), "{denied}");
    }

    ann.batch_execute("begin; update t set v = 1 where id = 9").await.unwrap();
    let waiter =
        in_background(&server, "alter role bob password 'hunter2'; update t set v = 2 where id = 9").await;
    comes(&client, "select from pg_activity_history where blocked_by <> '{}'").await;
    ann.batch_execute("commit").await.unwrap();
    waiter.await.unwrap().unwrap();
    assert_eq!(comes(&client, "select key from pg_conflicts").await, "(id)=(9)");
    assert_eq!(one(&ann, "select count(*) from pg_conflicts").await, "0");
    assert_eq!(
        one(&client, "set role monitor; select relname, key from pg_conflicts").await,
        "public.t|null"
    );
    server.shutdown().await.unwrap();
    for file in std::fs::read_dir(dir.path().join("history")).unwrap() {
        assert!(!String::from_utf8_lossy(&std::fs::read(file.unwrap().path()).unwrap()).contains("hunter2"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn users_who_share_a_role_do_not_see_each_others_captures() {
    let (server, admin, _dir) = start().await;
    admin.batch_execute("create role team role ann, bob; grant select on t to team").await.unwrap();
    let (ann, bob) = (support::connect(&server).await, support::connect(&server).await);
    ann.batch_execute("set session authorization ann; set role team").await.unwrap();
    bob.batch_execute("set session authorization bob; set role team").await.unwrap();
    let point = "select v from t where id = $1";
    ann.query(point, &[&1]).await.unwrap();
    for requester in [&ann, &admin] {
        one(requester, "select pg_capture(queryid, '0') from pg_plans where query like 'select v from t%'")
            .await;
    }
    bob.query(point, &[&2]).await.unwrap();
    ann.query(point, &[&3]).await.unwrap();
    let captures = "select parameters from pg_captures order by time";
    assert_eq!(query_rows(&admin, captures).await.unwrap(), ["{2}", "{3}"]);
    assert_eq!(query_rows(&ann, captures).await.unwrap(), ["{3}"]);
}
