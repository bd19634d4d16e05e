//! A follower returns what the leader would.

use super::pair::Pair;
use sql::session::Step;

const MANY_TYPES: &str = r#"
    CREATE TYPE mood AS ENUM ('sad', 'glad');
    CREATE TYPE couple AS (a int, b text);
    CREATE DOMAIN positive AS int CHECK (VALUE > 0);
    CREATE EXTENSION hstore;
    CREATE TABLE t (k int PRIMARY KEY, a int2, b int8, c float4, d float8, e numeric, f text, g bytea, h bool, i date,
        j time, l timetz, m timestamp, n timestamptz, o interval, p uuid, q json, r jsonb, s int[], u int4range,
        v int4multirange, w inet, x bit(3), y money, z point, aa tsvector, ab xml, ac mood, ad couple, ae positive,
        af hstore, ag regclass, ah char(4), ai mood[]);
    INSERT INTO t VALUES (1, -2, 9223372036854775807, 'NaN', '-0', 123456789012345678901234567890.000010, 'grüß', '\x00ff',
        true, 'infinity', '24:00', '01:02+05:30', '0001-01-01 BC', '2020-06-01 12:00Z', '1 year -2 days 0.000001 s',
        'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '{"a":  1}', '{"b": [1.50, null]}', '[0:1][2:2]={{1},{NULL}}', '[1,)',
        '{[1,3),[5,7)}', '10.1.0.0/16', '101', 12.34, '(1,2.5)', 'a:1 b:2B', '<a/>', 'glad', '(1,"x y")', 7, 'k=>NULL',
        'pg_class', 'ab', '{glad,sad}');
    INSERT INTO t (k, e) VALUES (2, 'NaN'), (3, 1.50)"#;

#[tokio::test(flavor = "multi_thread")]
async fn values_of_every_kind_come_back_as_they_are() {
    let pair = Pair::start().await;
    let (mut leader, mut client) = (pair.client("leader"), pair.client("follower"));
    leader.rows(MANY_TYPES).await;
    let settings = "SET TimeZone = 'Asia/Kolkata'; SET DateStyle = 'SQL, DMY'; SET IntervalStyle = iso_8601";
    for executor in ["auto", "batch"] {
        for session in [&mut leader, &mut client] {
            session.rows(&format!("{settings}; SET phantom.executor = {executor}")).await;
        }
        for query in [
            "SELECT * FROM t ORDER BY k",
            "SELECT * FROM t WHERE k = 1",
            "SELECT * FROM t WHERE k = 9",
            "SELECT FROM t",
            "SELECT t, ROW(k, ad), to_jsonb(t), n::text, o::text, '01/02/2020'::date, k::positive FROM t ORDER BY k",
            "SELECT ac, count(*), sum(e), array_agg(k ORDER BY k) FROM t GROUP BY ROLLUP (ac) ORDER BY 2, 1",
            "SELECT k, rank() OVER (ORDER BY e), greatest(a, b), unnest(s), tableoid::regclass FROM t ORDER BY 1, 4",
            "WITH RECURSIVE r(n) AS (SELECT min(k) FROM t UNION ALL SELECT n + 1 FROM r WHERE n < 3) TABLE r",
            "SELECT k FROM t WHERE (k, e) IN (SELECT k, e FROM t) AND k <> ALL ('{2}') AND (k, 1) > (0, 0) ORDER BY 1",
            "SELECT current_user, current_schema, current_database(), current_setting('TimeZone') FROM t LIMIT 1",
        ] {
            assert_eq!(pair.there(&mut client, query).await, pair.here(&mut leader, query).await, "{query}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn parameters_and_the_times_of_the_transaction_go_along() {
    let pair = Pair::start().await;
    let mut client = pair.client("follower");
    client.rows(MANY_TYPES).await;
    client.parse("p", "SELECT k, $3::numeric[] FROM t WHERE ac = $1 AND ad = $2::couple").await;
    assert_eq!(client.execute("p", &["glad", "(1,x y)", "{1.10,NULL}"]).await.unwrap(), "1|{1.10,NULL}");
    assert_eq!(client.execute("p", &["sad", "(1,x y)", "{}"]).await.unwrap(), "");
    assert_eq!(pair.there(&mut client, "EXECUTE p ('glad', '(1,x y)', NULL)").await, "1|NULL");
    assert_eq!(pair.statements(), 3);
    assert_eq!(pair.follower.streams.lock().len(), 1, "a stream is used again");
    let times = "SELECT now(), current_timestamp, current_setting('transaction_isolation')";
    for _ in 0..2 {
        client.rows("BEGIN ISOLATION LEVEL REPEATABLE READ").await;
        let there = pair.there(&mut client, &format!("{times} FROM t WHERE k = 1")).await;
        assert_eq!(there, pair.here(&mut client, times).await);
        client.rows("COMMIT").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_commit_is_seen_and_a_transaction_keeps_its_snapshot() {
    let pair = Pair::start().await;
    let (mut writer, mut client, mut old) =
        (pair.client("leader"), pair.client("follower"), pair.client("follower"));
    writer
        .rows("CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t SELECT generate_series(1, 5000), 0")
        .await;
    let (sum, one) = ("SELECT sum(v), count(*) FROM t", "SELECT v FROM t WHERE k = 5000");
    old.rows("SET phantom.executor = batch; BEGIN ISOLATION LEVEL REPEATABLE READ").await;
    assert_eq!(pair.there(&mut old, sum).await, "0|5000");
    for round in 1..=4 {
        writer
            .rows(&format!("UPDATE t SET v = v + 1 WHERE k = 5000; DELETE FROM t WHERE k <= {round} * 100"))
            .await;
        // The second run uses what the first has cached: columns, rows and tombstone spans.
        for _ in 0..2 {
            assert_eq!(pair.there(&mut client, sum).await, format!("{round}|{}", 5000 - round * 100));
            assert_eq!(pair.there(&mut client, one).await, round.to_string());
            assert_eq!(pair.there(&mut old, sum).await, "0|5000");
        }
    }
    assert_eq!(pair.there(&mut client, "SELECT k FROM t ORDER BY k LIMIT 1").await, "401");
    writer.rows("INSERT INTO t VALUES (50, 0)").await;
    assert_eq!(pair.there(&mut client, "SELECT k FROM t ORDER BY k LIMIT 1").await, "50");
}

#[tokio::test(flavor = "multi_thread")]
async fn sums_stay_right_beside_writers() {
    let pair = Pair::start().await;
    let mut client = pair.client("follower");
    client
        .rows("CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t SELECT generate_series(0, 9), 0")
        .await;
    let write = |from: u32| {
        let mut writer = pair.client("leader");
        tokio::spawn(async move {
            for to in (0..200).map(|n| 5 + n % 5) {
                let text =
                    format!("UPDATE t SET v = v - 1 WHERE k = {from}; UPDATE t SET v = v + 1 WHERE k = {to}");
                writer.rows(&text).await;
            }
        })
    };
    let writers = [0, 1, 2].map(write);
    while !writers.iter().all(|writer| writer.is_finished()) {
        assert_eq!(client.rows("SELECT sum(v) FROM t").await, "0");
    }
    assert_eq!(pair.there(&mut client, "SELECT sum(v) FROM t WHERE k >= 5").await, "600");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_follower_uses_the_catalog_of_the_statement() {
    let pair = Pair::start().await;
    let (mut admin, mut client, mut old) =
        (pair.client("leader"), pair.client("follower"), pair.client("follower"));
    admin
        .rows("CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t VALUES (1); CREATE TABLE u AS SELECT 5 AS a")
        .await;
    admin.rows("CREATE VIEW v AS SELECT a + 1 AS b FROM u").await;
    old.rows("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1").await;
    for (change, query, rows) in [
        ("CREATE OR REPLACE VIEW v AS SELECT a + 2 AS b FROM u", "TABLE v", "7"),
        ("ALTER TABLE t ADD v text DEFAULT 'x'", "TABLE t", "1|x"),
        ("CREATE INDEX ON t (v); ANALYZE t", "SELECT k FROM t WHERE v = 'x'", "1"),
        ("ALTER TABLE t ALTER k TYPE numeric(3, 1)", "TABLE t", "1.0|x"),
        ("TRUNCATE t", "TABLE t", ""),
        ("CREATE SCHEMA postgres; CREATE TABLE postgres.t AS SELECT 'own' AS a", "TABLE t", "own"),
    ] {
        admin.rows(change).await;
        assert_eq!(pair.there(&mut client, query).await, rows, "{change}");
    }
    // A transaction whose snapshot is older than the catalog runs the latest view itself.
    assert_eq!(old.rows("TABLE v").await, "7");
    client.rows("CREATE TEMP VIEW t AS SELECT a * 10 FROM u").await;
    assert_eq!(pair.there(&mut client, "TABLE t").await, "50");
}

#[tokio::test(flavor = "multi_thread")]
async fn policies_and_privileges_are_the_leaders() {
    let pair = Pair::start().await;
    let mut admin = pair.client("follower");
    let setup = "CREATE ROLE ann LOGIN; CREATE ROLE bob; GRANT bob TO ann; ALTER ROLE ann SET phantom.read_from = follower;
        CREATE TABLE t (owner name, tenant text, v int); ALTER TABLE t ENABLE ROW LEVEL SECURITY;
        INSERT INTO t VALUES ('ann', 'a', 1), ('ann', 'b', 2), ('bob', 'a', 4); GRANT SELECT ON t TO ann, bob;
        CREATE POLICY own ON t USING (owner = current_user AND tenant = current_setting('app.tenant', true))";
    admin.rows(setup).await;
    let (mut ann, sum) = (pair.login("ann"), "SELECT sum(v) FROM t");
    assert_eq!(pair.there(&mut admin, sum).await, "7");
    for (change, rows) in [
        ("", "NULL"),
        ("SET app.tenant = a", "1"),
        ("BEGIN; SET LOCAL app.tenant = b", "2"),
        ("COMMIT; SET ROLE bob", "4"),
        ("RESET ROLE", "1"),
    ] {
        ann.rows(change).await;
        assert_eq!(pair.there(&mut ann, sum).await, rows, "{change}");
    }
    admin.rows("ALTER POLICY own ON t USING (v > 1)").await;
    assert_eq!(pair.there(&mut ann, sum).await, "6");
    assert_eq!(ann.error("SET row_security = off; TABLE t").await, "42501");
    admin.rows("REVOKE SELECT ON t FROM ann, bob").await;
    assert_eq!(ann.error(sum).await, "42501");
}

#[tokio::test(flavor = "multi_thread")]
async fn portals_stop_and_go_on_and_errors_come_behind_their_rows() {
    let pair = Pair::start().await;
    let mut results = vec![];
    pair.client("leader")
        .rows("CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 20000)")
        .await;
    for mut client in [pair.client("leader"), pair.client("follower")] {
        client.parse("all", "SELECT k FROM t ORDER BY k").await;
        client.parse("fails", "SELECT 1 / (k - 5) FROM t ORDER BY k").await;
        client.rows("BEGIN").await;
        let (mut all, mut fetched) = (client.bind("all", &[]).unwrap(), vec![]);
        for max in [Some(1), Some(12_000), None, None] {
            fetched.push(format!("{:?}", client.fetch(&mut all, max).await));
            client.rows("INSERT INTO t SELECT max(k) + 1 FROM t").await;
        }
        client.rows("ROLLBACK; BEGIN").await;
        let mut fails = client.bind("fails", &[]).unwrap();
        assert!(matches!(client.fetch(&mut fails, Some(4)).await, Ok((_, Step::Suspended))));
        let error = client.fetch(&mut fails, None).await.unwrap_err();
        assert_eq!(error.code().code(), "22012");
        results.push((fetched, error));
    }
    assert_eq!(pair.statements(), 2);
    assert!(results[0] == results[1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bound_on_staleness_holds_for_statements_that_stand_alone() {
    let pair = Pair::start().await;
    let (mut writer, mut client) = (pair.client("leader"), pair.client("follower"));
    writer.rows("CREATE TABLE t AS SELECT 1 AS v").await;
    client.rows("SET phantom.max_staleness = '1h'").await;
    assert_eq!(pair.there(&mut client, "TABLE t").await, "1");
    writer.rows("UPDATE t SET v = 2").await;
    assert_eq!(pair.there(&mut client, "TABLE t").await, "1");
    client.rows("BEGIN").await;
    assert_eq!(pair.there(&mut client, "TABLE t").await, "2");
    client.rows("COMMIT; ALTER TABLE t ADD w int").await;
    assert_eq!(pair.there(&mut client, "TABLE t").await, "2|NULL", "no snapshot is older than the catalog");
    writer.rows("UPDATE t SET v = 3").await;
    client.rows("SET phantom.max_staleness = 1; SELECT pg_sleep(0.002)").await;
    assert_eq!(pair.there(&mut client, "TABLE t").await, "3|NULL");
}
