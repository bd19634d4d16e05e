//! Which queries go to a follower.

use super::pair::{Health, Pair};

const SETUP: &str =
    "CREATE TABLE t (k int PRIMARY KEY, v text); INSERT INTO t VALUES (1, '1'); CREATE SEQUENCE s";

#[tokio::test(flavor = "multi_thread")]
async fn what_needs_the_leader_stays_there_wherever_it_hides() {
    let pair = Pair::start().await;
    let mut client = pair.client("follower");
    client.rows(SETUP).await;
    let hidden = "CREATE TEMP TABLE mine (a int); CREATE VIEW chance AS SELECT k, random() FROM t;
        CREATE FUNCTION body(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN n := n + 1; RETURN n; END';
        CREATE AGGREGATE total(int) (sfunc = int4pl, stype = int); CREATE EXTENSION tablefunc;
        CREATE DOMAIN other AS int CHECK (VALUE <> pg_backend_pid()); CREATE TYPE holder AS (a other);
        CREATE ROLE ann; CREATE TABLE guarded (a int); GRANT SELECT ON guarded TO ann;
        ALTER TABLE guarded ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON guarded USING (a = body(1))";
    client.rows(hidden).await;
    for query in [
        "SELECT 1",
        "SELECT * FROM t FOR SHARE",
        "SELECT * FROM t, mine",
        "SELECT * FROM t, pg_stat_activity",
        "SELECT * FROM t, s",
        "SELECT * FROM t TABLESAMPLE BERNOULLI (50)",
        "SELECT xmin FROM t",
        "SELECT nextval('s') FROM t",
        "SELECT k FROM t WHERE k IN (SELECT pg_backend_pid())",
        "SELECT k FROM t ORDER BY clock_timestamp()",
        "SELECT k FROM t WHERE now() <@ '(,now]'::tstzrange",
        "SELECT txid_current_snapshot() FROM t",
        "SELECT body(k) FROM t",
        "SELECT total(k) FROM t",
        "SELECT * FROM t, crosstab('SELECT v, v, v FROM t') AS x (a text, b text)",
        "TABLE chance",
        "SELECT k::other FROM t",
        "SELECT ('(' || v || ')')::holder FROM t",
        "SET ROLE ann; TABLE guarded; RESET ROLE",
        "WITH gone AS (DELETE FROM t WHERE k = 9 RETURNING k) SELECT * FROM t, gone",
        "BEGIN; DECLARE c CURSOR FOR TABLE t; FETCH c; COMMIT",
        "EXPLAIN ANALYZE TABLE t",
    ] {
        pair.here(&mut client, query).await;
    }
    client.rows("CREATE FUNCTION twice(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 2 * n'").await;
    assert_eq!(pair.there(&mut client, "SELECT twice(k) FROM t").await, "2");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_stays_on_the_leader_once_it_has_written_or_if_it_must_know_what_it_read() {
    let pair = Pair::start().await;
    let mut client = pair.client("follower");
    client.rows(SETUP).await;
    for (begin, goes) in [
        ("BEGIN", true),
        ("BEGIN; SELECT * FROM t FOR UPDATE", true),
        ("BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY", true),
        ("BEGIN ISOLATION LEVEL SERIALIZABLE", false),
        ("BEGIN; UPDATE t SET v = v", false),
        ("BEGIN; CREATE TABLE u (a int)", false),
    ] {
        client.rows(begin).await;
        let rows = match goes {
            true => pair.there(&mut client, "TABLE t").await,
            false => pair.here(&mut client, "TABLE t").await,
        };
        assert_eq!(rows, "1|1", "{begin}");
        client.rows("ROLLBACK").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_prepared_statement_follows_the_setting_and_keeps_its_constants() {
    let pair = Pair::start().await;
    let mut client = pair.client("leader");
    client.rows(SETUP).await;
    client
        .rows("PREPARE p AS SELECT extract(epoch FROM timestamptz '1970-01-01')::int FROM t WHERE k = 1")
        .await;
    assert_eq!(pair.here(&mut client, "EXECUTE p").await, "0");
    client.rows("SET phantom.read_from = follower").await;
    assert_eq!(pair.there(&mut client, "EXECUTE p").await, "0");
    client.rows("SET TimeZone = 'Asia/Tokyo'").await;
    assert_eq!(pair.here(&mut client, "EXECUTE p").await, "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn any_sends_the_large_queries_and_explain_shows_it() {
    let pair = Pair::start().await;
    let mut client = pair.client("any");
    client.rows(SETUP).await;
    client
        .rows("CREATE TABLE big (k int PRIMARY KEY); INSERT INTO big SELECT generate_series(1, 60000)")
        .await;
    client.rows("ANALYZE").await;
    assert_eq!(pair.there(&mut client, "SELECT count(*) FROM big").await, "60000");
    for small in
        ["SELECT * FROM big WHERE k = 1", "SELECT count(*) FROM t", "SELECT * FROM t JOIN big USING (k)"]
    {
        pair.here(&mut client, small).await;
        assert!(!client.rows(&format!("EXPLAIN {small}")).await.contains("Read From"), "{small}");
    }
    let explain = "EXPLAIN SELECT count(*) FROM big";
    assert!(pair.here(&mut client, explain).await.contains("\n  Read From: follower"));
    *pair.follower.health.lock() = Health::Absent;
    assert!(!client.rows(explain).await.contains("Read From"));
    assert_eq!(pair.here(&mut client, "SELECT count(*) FROM big").await, "60000");
}
