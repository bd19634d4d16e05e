//! Sessions share the plans of their statements, and nothing else through them.

use super::{Node, described, run};
use crate::support::query_rows;
use tokio_postgres::Client;

const HITS: &str = "phantomdb_shared_plan_hits_total";

/// The value or the SQLSTATE of a query, which must be the same as a query string, a prepared statement and behind PREPARE.
async fn answer(client: &Client, query: &str) -> String {
    let shown = |result: Result<String, String>| result.unwrap_or_else(|error| error[..5].to_owned());
    let simple = async |text: &str| shown(query_rows(client, text).await.map(|rows| rows.concat()));
    let prepared =
        client.query_one(query, &[]).await.map(|row| row.get(0)).map_err(|error| described(&error));
    let answer = simple(query).await;
    assert_eq!(shown(prepared), answer, "{query}");
    assert_eq!(simple(&format!("deallocate all; prepare p as {query}; execute p")).await, answer, "{query}");
    answer
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_session_plans_nothing() {
    let node = Node::start(&["create extension pg_stat_statements"]).await;
    let query = "select sum(v)::text from t";
    for name in ["first", "second", "third"] {
        let client = node.login("ann").await;
        run(&client, &format!("set application_name = {name}; set app.tenant = {name}")).await;
        let statement = client.prepare(query).await.unwrap();
        client.query(&statement, &[]).await.unwrap();
        let uses = query_rows(&client, "select generic_plans from pg_prepared_statements").await;
        assert_eq!(uses.unwrap(), ["1"], "each session counts its own");
    }
    node.shows(&format!("select calls, plans from pg_stat_statements where query = '{query}'"), "3|1").await;
    assert!(node.metric(HITS).await >= 2.0);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_reaches_no_session_to_which_its_text_means_something_else() {
    let node = Node::start(&[
        "create table w as select 'public' who; grant select on w to ann; grant create on schema public to ann",
        "create schema s; create table s.w as select 's' who; grant usage on schema s to ann; grant select on s.w to ann",
        "create table r (who text); insert into r values ('a'), ('b'); grant select on r to ann",
        "alter table r enable row level security; create policy own on r using (who = current_setting('app.who'))",
        "create function f() returns text language plpgsql as $$ begin return (select who from w); end $$",
        "create function g(text) returns text language plpgsql as $$ begin return '1/2/2000'::date; end $$",
        "create table mine as select 'old' who; alter table mine owner to ann; grant ann to bob; alter role bob noinherit",
        "create database other",
    ])
    .await;
    let (who, date) = ("select who from w", "select to_char('1/2/2000'::date, 'Mon')");
    let instant = "select extract(epoch from '1970-01-01'::timestamptz)::int::text";
    let temporary = "create temp table w as select 'temporary' who";
    // Each case has a new session, which finds the plans of those before it.
    for (role, setup, query, expected) in [
        ("ann", "", who, "public"),
        ("bob", "", who, "42501"),
        ("bob", "set role ann", who, "public"),
        ("ann", "set search_path = s", who, "s"),
        ("ann", temporary, who, "temporary"),
        ("ann", "", who, "public"),
        ("ann", "", "select f()", "public"),
        ("ann", temporary, "select f()", "temporary"),
        ("ann", "", date, "Jan"),
        ("ann", "set datestyle = dmy", date, "Feb"),
        ("ann", "", "select g(who) from w", "2000-01-02"),
        ("ann", "", "select g(who) from w", "2000-01-02"),
        ("ann", "set datestyle = dmy", "select g(who) from w", "2000-02-01"),
        ("ann", "", instant, "0"),
        ("ann", "set timezone = 'Asia/Tokyo'", instant, "-32400"),
        ("ann", "set app.who = a", "select who from r", "a"),
        ("ann", "set app.who = b", "select who from r", "b"),
        ("ann", "set app.who = b; set row_security = off", "select who from r", "42501"),
        (
            "ann",
            "begin; create table fresh as select 'uncommitted' who",
            "select who from fresh",
            "uncommitted",
        ),
        ("ann", "", "select who from fresh", "42P01"),
        ("ann", "", "select who from mine", "old"),
        ("ann", "drop table mine; create table mine as select 'new' who", "select who from mine", "new"),
        ("ann", "", who, "public"),
        ("postgres", "revoke select on w from ann", who, "public"),
        ("ann", "", who, "42501"),
    ] {
        let client = node.login(role).await;
        run(&client, setup).await;
        assert_eq!(answer(&client, query).await, expected, "{role}: {setup}");
    }
    assert_eq!(answer(&node.admin, who).await, "public");
    assert_eq!(answer(&node.try_login("postgres", "other").await.unwrap(), who).await, "42P01");
    node.stop().await;
}
