//! Running statements in the sessions of a login.

use super::{Node, outcome, outline};
use reqwest::Method;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn values_are_text_and_errors_keep_their_fields() {
    let node = Node::insecure().await;
    let login = node.log_in("postgres", "").await;
    let session = login.session().await;
    let values =
        json!(["9223372036854775807", "[123456789012345678901234567890]", null, "", "x".repeat(5 << 20)]);
    let sql = "SELECT $1::int8 AS n, $2::jsonb, $3::text, $4::text, $5::text";
    let events = login.run(&session, &json!({ "sql": sql, "params": values })).await;
    assert_eq!(events[0]["columns"][0], json!({ "name": "n", "type_oid": 20 }));
    assert!(events[1]["values"] == values);

    let sql =
        "BEGIN; CREATE TABLE t (id int PRIMARY KEY); DROP TABLE IF EXISTS u; INSERT INTO t VALUES (1), (1)";
    let events = login.run(&session, &json!({ "sql": sql })).await;
    assert_eq!(outline(&events), "complete complete notice complete 23505 failed");
    assert_eq!([&events[4]["constraint"], &events[4]["detail"]], ["t_pkey", "Key (id)=(1) already exists."]);
    login.run(&session, &json!({ "sql": "ROLLBACK" })).await;
    assert_eq!(login.run(&session, &json!({ "sql": "SELECT nothing" })).await[0]["position"], "8");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn results_come_in_batches_and_a_limit_does_not_cut_changes() {
    let node = Node::insecure().await;
    let login = node.log_in("postgres", "").await;
    let session = login.session().await;
    let (run, query) = (format!("{session}/run"), json!({ "sql": "SELECT generate_series(1, 25000)" }));
    let first = login.post(&run, &query).await;
    assert!(first["pending"] == true && first["events"].as_array().unwrap().len() <= 10_000);
    assert_eq!(outcome(login.api(Method::POST, &run, &query)).await, "409 55006");
    let events = login.finish(&session, first).await;
    assert_eq!((events.len(), &events[25_000]["values"]), (25_003, &json!(["25000"])));

    node.execute("CREATE TABLE t (id int)").await;
    let insert = json!({ "sql": "INSERT INTO t SELECT generate_series(1, 5000) RETURNING id", "limit": 2 });
    assert_eq!(outline(&login.run(&session, &insert).await), "columns row row truncated complete idle");
    assert_eq!(
        login.run(&session, &json!({ "sql": "SELECT count(*) FROM t" })).await[1]["values"][0],
        "5000"
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_stops_only_queries_without_effects() {
    let node = Node::insecure().await;
    node.execute(
        "CREATE TABLE t AS SELECT generate_series(1, 50) AS id; CREATE SEQUENCE s;
         CREATE VIEW numbered AS SELECT nextval('s') FROM t;
         CREATE FUNCTION take(int) RETURNS int LANGUAGE sql AS 'DELETE FROM t WHERE id = $1 RETURNING id'",
    )
    .await;
    let login = node.log_in("postgres", "").await;
    let session = login.session().await;
    for (sql, expected) in [
        ("SELECT id, random() FROM t", "columns row truncated idle"),
        ("TABLE numbered", "columns row truncated complete idle"),
        ("BEGIN", "complete open"),
        ("TABLE t", "columns row truncated open"),
        ("SELECT id FROM t FOR UPDATE", "columns row truncated complete open"),
        ("SELECT nothing", "42703 failed"),
        ("ROLLBACK", "complete idle"),
        ("SELECT take(id) FROM t", "columns row truncated complete idle"),
    ] {
        assert_eq!(
            outline(&login.run(&session, &json!({ "sql": sql, "limit": 1 })).await),
            expected,
            "{sql}"
        );
    }
    let effects = login.run(&session, &json!({ "sql": "SELECT currval('s'), count(*) FROM t" })).await;
    assert_eq!(effects[1]["values"], json!(["50", "0"]));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dry_run_cannot_commit() {
    let node = Node::insecure().await;
    node.execute("CREATE TABLE t AS SELECT 1 AS id").await;
    let login = node.log_in("postgres", "").await;
    let session = login.session().await;
    let (run, delete) = (format!("{session}/run"), json!({ "sql": "DELETE FROM t", "dry_run": true }));
    assert_eq!(outcome(login.api(Method::POST, &run, &delete)).await, "400 25P01");
    login.run(&session, &json!({ "sql": "SET standard_conforming_strings = off" })).await;
    for (last, expected) in [
        ("DO $$BEGIN COMMIT; END$$", "2D000 failed"),
        ("CREATE INDEX CONCURRENTLY ON t (id)", "25001 failed"),
        ("SELECT pg_drain_node(1)", "25001 failed"),
        ("DO $$BEGIN PERFORM pg_cancel_job(1); END$$", "25001 failed"),
        // The session reads three statements here, and the check one.
        (r"SELECT '\''; COMMIT; SELECT 1 --'", "42601 failed"),
    ] {
        login.run(&session, &json!({ "sql": "BEGIN" })).await;
        assert_eq!(outline(&login.run(&session, &delete).await), "complete open");
        for (sql, refusal) in [
            ("COMMIT", "400 2D000"),
            ("; /* a */ end and chain", "400 2D000"),
            ("PREPARE TRANSACTION 'a'", "400 2D000"),
            (r"PREPARE TRANSACTION 'a\'b'", "400 42601"),
            ("PREPARE p AS COMMIT", "400 42601"),
            ("ROLLBACK; DELETE FROM t", "400 42601"),
        ] {
            assert_eq!(
                outcome(login.api(Method::POST, &run, &json!({ "sql": sql }))).await,
                refusal,
                "{sql}"
            );
        }
        let events = outline(&login.run(&session, &json!({ "sql": last })).await);
        assert!(events.ends_with(expected), "{last}: {events}");
        login.run(&session, &json!({ "sql": "ROLLBACK" })).await;
    }
    let events = login.run(&session, &json!({ "sql": "BEGIN; TABLE t; COMMIT" })).await;
    assert_eq!(outline(&events), "complete columns row complete complete idle");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cancel_ends_the_statement_and_logout_the_transaction() {
    let node = Node::insecure().await;
    node.execute("CREATE TABLE t (id int)").await;
    let login = node.log_in("postgres", "").await;
    let session = login.session().await;
    let first = login.post(&format!("{session}/run"), &json!({ "sql": "SELECT pg_sleep(3600)" })).await;
    node.until("SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'SELECT pg_sleep%'", "1").await;
    assert_eq!(outcome(login.api(Method::POST, &format!("{session}/cancel"), &json!({}))).await, "204");
    assert!(outline(&login.finish(&session, first).await).ends_with("57014 idle"));

    let events = login.run(&session, &json!({ "sql": "BEGIN; INSERT INTO t VALUES (1)" })).await;
    assert_eq!(outline(&events), "complete complete open");
    assert_eq!(outcome(login.api(Method::DELETE, "login", &json!({}))).await, "204");
    assert_eq!(outcome(login.api(Method::POST, "sessions", &json!({}))).await, "401 28000");
    node.until("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'phantomdb console'", "0")
        .await;
    node.until("SELECT count(*) FROM t", "0").await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_is_rejected_and_the_session_goes_on() {
    let node = Node::insecure().await;
    node.execute("CREATE TABLE t (id int)").await;
    let login = node.log_in("postgres", "").await;
    let session = login.session().await;
    let run = format!("{session}/run");
    for (query, expected) in [
        (json!({}), "422 08P01"),
        (json!({ "sql": "SELECT $1", "params": [1] }), "422 08P01"),
        (json!({ "sql": "SELECT 1", "rows": 1 }), "422 08P01"),
        (json!({ "sql": "SELECT '\0'" }), "400 08P01"),
        (json!({ "sql": "SELECT 1", "limit": u32::MAX }), "400 08P01"),
        (json!({ "sql": "SELECT 1", "params": vec![""; 70_000] }), "400 08P01"),
    ] {
        assert_eq!(outcome(login.api(Method::POST, &run, &query)).await, expected);
    }
    assert_eq!(outcome(login.api(Method::POST, &run, &json!({})).body("{")).await, "400 08P01");
    for (query, expected) in [
        (json!({ "sql": "" }), "idle"),
        (json!({ "sql": "SELECT $1", "params": [] }), "08P01 idle"),
        (json!({ "sql": "COPY t FROM STDIN" }), "57014 idle"),
        (json!({ "sql": "COPY t FROM STDIN", "limit": 1 }), "57014 idle"),
        (json!({ "sql": "COPY (SELECT 1) TO STDOUT" }), "copy complete idle"),
        (json!({ "sql": "COPY t TO STDOUT (FORMAT binary)" }), "0A000 closed"),
    ] {
        assert_eq!(outline(&login.run(&session, &query).await), expected, "{query}");
    }
    assert_eq!(outcome(login.api(Method::POST, &run, &json!({ "sql": "" }))).await, "404 42704");
    assert_eq!(outcome(node.api(Method::POST, "login", &json!({ "user": "a\0b" }))).await, "400 08P01");
    let long = json!({ "user": "a".repeat(70_000) });
    assert_eq!(outcome(node.api(Method::POST, "login", &long)).await, "413 08P01");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_idle_sessions_make_room_for_new_ones() {
    let node = Node::insecure().await;
    let login = node.log_in("postgres", "").await;
    let idle = login.session().await;
    for _ in 0..16 {
        login.run(&login.session().await, &json!({ "sql": "BEGIN" })).await;
    }
    assert_eq!(outcome(login.api(Method::POST, &format!("{idle}/next"), &json!({}))).await, "404 42704");
    assert_eq!(outcome(login.api(Method::POST, "sessions", &json!({}))).await, "429 53300");
    node.stop().await;
}
