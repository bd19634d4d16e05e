//! Who queues, who never does, and what ends a wait.

use super::{Node, described, failure, run};
use crate::support::{one, query_rows};
use futures::future::join_all;
use tokio_postgres::NoTls;

const ONE_FOR_ANN: &str = "alter role ann set max_active_transactions = 1";
const ONE_FOR_THE_NODE: [&str; 2] =
    ["alter system set max_active_transactions = 1", "select pg_reload_conf()"];
const QUEUED: &str = "select sum(queued) from pg_stat_pools";
const TIMED_OUT: &str = "53300 canceling statement due to admission timeout";

#[tokio::test(flavor = "multi_thread")]
async fn a_role_at_its_limit_queues_and_holds_up_no_other() {
    let node = Node::start(&[ONE_FOR_ANN]).await;
    let (first, second, bob) = (node.login("ann").await, node.login("ann").await, node.login("bob").await);
    // Not cached, cached, and prepared.
    for round in 1..=3 {
        run(&first, "begin; update t set v = v + 1 where k = 1").await;
        let read = async {
            match round {
                3 => second.query_one("select v::text from t where k = 1", &[]).await.unwrap().get(0),
                _ => one(&second, "select max(v) from t").await,
            }
        };
        let commit = async {
            node.shows(QUEUED, "1").await;
            let pool = "select sessions, active, idle_in_transaction, idle, queued, max_active from pg_stat_pools where usename = 'ann'";
            assert_eq!(one(&node.admin, pool).await, "2|0|1|0|1|1");
            let event = "select wait_event_type, state, left(query, 6) from pg_stat_activity where wait_event = 'Admission'";
            assert_eq!(one(&node.admin, event).await, "IPC|active|select");
            assert_eq!(node.metric("phantomdb_pool_queued{role=\"ann\"}").await, 1.0);
            assert_eq!(query_rows(&bob, "select usename from pg_stat_pools").await.unwrap(), ["bob"]);
            run(&first, "commit").await;
        };
        assert_eq!(tokio::join!(read, commit).0, round.to_string(), "its snapshot comes after the wait");
    }
    let totals = "select waits, wait_time > 0, timeouts from pg_stat_pools where usename = 'ann'";
    assert_eq!(one(&node.admin, totals).await, "3|t|0");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn timeouts_cancel_and_termination_reach_a_queued_statement() {
    let node = Node::start(&[ONE_FOR_ANN]).await;
    let (holder, waiter) = (node.login("ann").await, node.login("ann").await);
    run(&holder, "begin; select 1").await;
    run(&waiter, "set admission_timeout = 5").await;
    for statement in
        ["select 1", "update t set v = 1", "copy t to stdout", "vacuum t", "create temp table x ()"]
    {
        assert_eq!(failure(&waiter, statement).await, TIMED_OUT);
    }
    let prepared =
        waiter.prepare("select v from t where k = 1").await.expect("a named statement does not queue");
    assert_eq!(described(&waiter.query(&prepared, &[]).await.unwrap_err()), TIMED_OUT);
    for _ in 0..2 {
        assert_eq!(described(&waiter.query_typed("select 2", &[]).await.unwrap_err()), TIMED_OUT);
    }
    for statement in ["savepoint s", "lock table t", "declare c cursor for select 1"] {
        run(&waiter, "begin").await;
        assert_eq!(failure(&waiter, statement).await, TIMED_OUT);
        assert!(failure(&waiter, "select 1").await.starts_with("25P02"));
        run(&waiter, "rollback").await;
    }
    assert_eq!(node.metric("phantomdb_pool_timeouts_total{role=\"ann\"}").await, 11.0);

    let cancel = async {
        node.shows(QUEUED, "1").await;
        waiter.cancel_token().cancel_query(NoTls).await.unwrap();
    };
    run(&waiter, "set admission_timeout = 0").await;
    assert_eq!(
        tokio::join!(failure(&waiter, "select 1"), cancel).0,
        "57014 canceling statement due to user request"
    );
    let limited = "set local statement_timeout = 20; select 1";
    assert_eq!(failure(&waiter, limited).await, "57014 canceling statement due to statement timeout");
    let terminate = async {
        node.shows(QUEUED, "1").await;
        run(
            &node.admin,
            "select pg_terminate_backend(pid) from pg_stat_activity where wait_event = 'Admission'",
        )
        .await;
    };
    assert!(tokio::join!(waiter.simple_query("select 1"), terminate).0.is_err());

    drop(holder);
    assert_eq!(one(&node.login("ann").await, "select sum(v) from t").await, "0", "no place has leaked");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_others_may_wait_for_never_queues() {
    let node = Node::start(&[ONE_FOR_ANN]).await;
    let (first, second) = (node.login("ann").await, node.login("ann").await);
    for (hold, wait, release) in [
        ("select pg_advisory_lock(1)", "select pg_advisory_xact_lock(1)", "select pg_advisory_unlock(1)"),
        ("begin; update t set v = 1; prepare transaction 'p'", "update t set v = 2", "commit prepared 'p'"),
    ] {
        run(&first, hold).await;
        let release = async {
            node.shows("select count(*) from pg_stat_activity where wait_event_type = 'Lock'", "1").await;
            run(&first, release).await;
        };
        tokio::join!(run(&second, wait), release);
    }
    run(&first, "begin").await;
    failure(&first, "select 1 / 0").await;
    run(&second, "listen news; select 1").await;
    assert_eq!(one(&node.admin, "select sum(waits) from pg_stat_pools").await, "0");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_role_cannot_lift_its_limit() {
    let node = Node::start(&[ONE_FOR_ANN]).await;
    let ann = node.login("ann").await;
    for statement in [
        "set max_active_transactions = 0",
        "alter role ann set max_active_transactions = 0",
        "alter role ann reset max_active_transactions",
    ] {
        assert!(failure(&ann, statement).await.starts_with("42501"), "{statement}");
    }
    run(&ann, "alter role ann reset all").await;
    assert_eq!(one(&node.login("ann").await, "show max_active_transactions").await, "1");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_waits_lends_its_place() {
    let node = Node::start(&ONE_FOR_THE_NODE).await;
    let [idle, blocked, sleeping, copying, unread, reader] =
        join_all(["ann"; 6].map(|role| node.login(role))).await.try_into().unwrap();
    run(&idle, "begin; update t set v = 1 where k = 1; declare c cursor for select * from t; fetch c").await;
    let _copy = copying.copy_in::<_, bytes::Bytes>("copy t from stdin").await.unwrap();
    let endless = "copy (select repeat('x', 100000) from generate_series(1, 1000000)) to stdout";
    let unread_rows = unread.copy_out(endless).await.unwrap();
    let others = async {
        let running = "select count(*) from pg_stat_activity where usename = 'ann' and state = 'active' and wait_event is distinct from 'Admission'";
        node.shows(running, "4").await;
        assert_eq!(one(&reader, "select count(*) from t").await, "2");
        run(&idle, "commit").await;
        sleeping.cancel_token().cancel_query(NoTls).await.unwrap();
    };
    tokio::join!(
        run(&blocked, "update t set v = 2 where k = 1"),
        failure(&sleeping, "select pg_sleep(600)"),
        others
    );
    run(&node.admin, "select pg_terminate_backend(pid) from pg_stat_activity where usename = 'ann'").await;
    drop(unread_rows);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_node_queues_all_but_superusers_until_its_limit_is_raised() {
    let node = Node::start(&ONE_FOR_THE_NODE).await;
    let (ann, bob) = (node.login("ann").await, node.login("bob").await);
    let others = async {
        run(&bob, "set admission_timeout = 5").await;
        super::eventually("a full node", async || {
            query_rows(&bob, "select 1").await == Err(TIMED_OUT.to_owned())
        })
        .await;
        run(&bob, "set admission_timeout = 0").await;
        let raise = async {
            node.shows(QUEUED, "1").await;
            run(&node.admin, "alter system set max_active_transactions = 2").await;
            run(&node.admin, "select pg_reload_conf()").await;
        };
        tokio::join!(run(&bob, "select 1"), raise);
        ann.cancel_token().cancel_query(NoTls).await.unwrap();
    };
    tokio::join!(failure(&ann, "do $$ begin loop end loop; end $$"), others);
    assert_eq!(node.metric("phantomdb_active_transactions_limit").await, 2.0);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_clients_on_one_row_all_commit() {
    let node =
        Node::start(&["alter system set max_active_transactions = 4", "select pg_reload_conf()"]).await;
    let client = async |role| {
        let client = node.login(role).await;
        for statement in ["begin", "update t set v = v + 1 where k = 1", "commit"].repeat(5) {
            run(&client, statement).await;
        }
    };
    join_all(["ann", "bob", "postgres"].repeat(10).into_iter().map(client)).await;
    assert_eq!(one(&node.admin, "select sum(v) from t").await, "150");
    node.stop().await;
}
