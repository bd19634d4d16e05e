//! Large values, which are stored out of line. The model of a table is its twin whose columns have `STORAGE PLAIN`.

use crate::support::{Client, comes, sessions, start};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use sql::catalog::keys::out_of_line_prefix;
use sql::node::SqlNode;
use sql::table::TableCodec;
use std::sync::Arc;
use storage::key::prefix_span;
use storage::vfs::SimVfs;
use txn::{Direction, KvBlock, Span, TxnOptions};

fn codecs(node: &SqlNode) -> Vec<Arc<TableCodec>> {
    let mut all = vec![];
    for catalog in node.catalog.all() {
        let tables = catalog.objects().filter(|object| catalog.table(object.oid()).is_some());
        all.extend(tables.map(|table| TableCodec::of(&catalog, table.oid()).unwrap()));
    }
    all
}

async fn stored(node: &SqlNode, span: Span) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut scan = node.db.view(node.db.snapshot_ts()).scan(span, Direction::Forward);
    let (mut all, mut block) = (vec![], KvBlock::default());
    while scan.next_block(100, 1 << 20, &mut block).await.unwrap() {
        all.extend(block.iter().map(|(key, row)| (key.to_vec(), row.to_vec())));
    }
    all
}

/// Returns the keys of all out-of-line values, which must be exactly those that rows point at.
async fn value_keys(node: &SqlNode) -> Vec<Vec<u8>> {
    let (mut present, mut pointed_at) = (vec![], vec![]);
    for codec in codecs(node) {
        let values = stored(node, prefix_span(&out_of_line_prefix(&codec.table))).await;
        present.extend(values.into_iter().map(|(key, _)| key));
        for (key, row) in stored(node, codec.span()).await {
            pointed_at.extend(codec.value_keys((&key, &row), &Vec::from_iter(0..codec.width())).unwrap());
        }
    }
    assert_eq!(present, pointed_at);
    present
}

/// The first row of the table `t` has a value of 1 MB that is not compressed.
async fn with_megabyte(node: &Arc<SqlNode>) -> Client {
    let mut client = Client::new(node, &sessions(), "postgres");
    client.rows("CREATE TABLE t (k int PRIMARY KEY, n int CHECK (n >= 0), v text NOT NULL); CREATE INDEX ON t (n)").await;
    client.rows("ALTER TABLE t ALTER v SET STORAGE EXTERNAL").await;
    client.rows("INSERT INTO t VALUES (1, 0, repeat(repeat('x', 1000), 1000)), (2, 0, 'short')").await;
    client
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unchanged_value_is_not_written_again() {
    let node = start(SimVfs::new(1)).await;
    let mut client = with_megabyte(&node).await;
    let bytes = || node.db.approx_bytes(&txn::lasting()).unwrap();
    assert!(bytes() > 1_000_000);
    for change in [
        "UPDATE t SET n = n + 1 WHERE k = 1",
        "UPDATE t SET n = n + 1, v = v || ''",
        "UPDATE t SET n = t.n + 1 FROM t other WHERE other.k = t.k",
        "INSERT INTO t VALUES (1, 0, '') ON CONFLICT (k) DO UPDATE SET n = t.n + 1",
    ] {
        let before = bytes();
        client.rows(change).await;
        assert!((1..4096).contains(&(bytes() - before)), "{change}");
    }
    assert_eq!(client.rows("SELECT n, octet_length(v) FROM t WHERE k = 1").await, "4|1000000");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exact_text_search_reads_no_document() {
    let node = start(SimVfs::new(1)).await;
    let mut client = with_megabyte(&node).await;
    client.rows("UPDATE t SET v = repeat('red fox ', 9000) WHERE k = 1").await;
    client.rows("CREATE INDEX ON t USING gin (to_tsvector('english', v))").await;
    let mut txn = node.db.begin(TxnOptions::default());
    txn.put(value_keys(&node).await.remove(0).into(), vec![0; 9].into());
    txn.commit().await.unwrap();

    for target in ["k", "sum(k)"] {
        let search = |words| format!("SELECT {target} FROM t WHERE to_tsvector('english', v) @@ '{words}'");
        assert_eq!(client.rows(&search("red & (fo:* | hound)")).await, "1");
        assert_eq!(client.error(&search("red <-> fox")).await, "XX001");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_statements_that_read_a_damaged_value_fail() {
    let node = start(SimVfs::new(1)).await;
    let mut client = with_megabyte(&node).await;
    let mut txn = node.db.begin(TxnOptions::default());
    txn.put(value_keys(&node).await.remove(0).into(), vec![0; 1_000_001].into());
    txn.commit().await.unwrap();

    assert_eq!(client.rows("SELECT v FROM t WHERE k + n = 2").await, "short");
    client.rows("UPDATE t SET v = v || '!' WHERE k + n = 2; CREATE INDEX ON t (n, k)").await;
    client.rows("UPDATE t SET n = n + 1; UPDATE t SET n = n + 1 WHERE k = 1").await;
    for executor in ["batch", "row"] {
        client.rows(&format!("SET phantom.executor = {executor}")).await;
        assert_eq!(client.rows("SELECT sum(n) FROM t").await, "3");
        for read in ["SELECT v FROM t WHERE k = 1", "SELECT max(v) FROM t", "UPDATE t SET k = -k"] {
            assert_eq!(client.error(read).await, "XX001", "{read}");
        }
    }
    // The row executor fetches nothing for the rows that a page drops.
    for page in [
        "SELECT v FROM t ORDER BY n LIMIT 1",
        "SELECT v FROM t ORDER BY -n OFFSET 1",
        "SELECT v FROM t ORDER BY -k LIMIT 1 FOR UPDATE",
        "SELECT DISTINCT ON (k > 0) v FROM t ORDER BY k > 0, n",
        "SELECT a.v FROM t a JOIN t b ON b.n <> a.n ORDER BY b.k + 0 LIMIT 1",
    ] {
        assert_eq!(client.rows(page).await, "short!", "{page}");
    }
    assert_eq!(client.error("SELECT v FROM t ORDER BY -n LIMIT 1").await, "XX001");
    // Nor for a null test.
    for (test, expected) in [
        ("SELECT v IS NULL FROM t WHERE k = 1", "f"),
        ("SELECT k FROM t WHERE v IS NOT NULL AND n = 2", "1"),
        ("SELECT count(v), count(*) FILTER (WHERE v IS NULL) FROM t", "2|0"),
        ("SELECT count(b.v) FROM t a LEFT JOIN t b ON b.k = a.k - 1 GROUP BY a.v IS NULL", "1"),
    ] {
        assert_eq!(client.rows(test).await, expected, "{test}");
    }
    for read in
        ["SELECT v IS NULL, length(v) FROM t WHERE k = 1", "SELECT count(v), count(DISTINCT v) FROM t"]
    {
        assert_eq!(client.error(read).await, "XX001", "{read}");
    }
    client.rows("DELETE FROM t").await;
    assert!(value_keys(&node).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_statement_that_has_waited_for_a_row_gets_its_newest_value() {
    let (node, sessions) = (start(SimVfs::new(1)).await, sessions());
    let [mut first, mut second, mut old] = [(); 3].map(|()| Client::new(&node, &sessions, "postgres"));
    first.rows("CREATE TABLE t (k int PRIMARY KEY, n int, v text); INSERT INTO t VALUES (1, 0, repeat('x', 9000))").await;
    old.rows("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT k FROM t").await;
    for (waiting, result) in [
        ("UPDATE t SET n = n + 1 RETURNING n", "1"),
        ("UPDATE t SET v = v || '.' WHERE k = 1 RETURNING ltrim(v, 'x')", "00."),
        (
            "UPDATE t SET v = v || '.' FROM generate_series(1, 1) g WHERE k = g RETURNING ltrim(v, 'x')",
            "00.0.",
        ),
        ("SELECT ltrim(v, 'x') FROM t FOR UPDATE", "00.0.0"),
        ("DELETE FROM t RETURNING ltrim(v, 'x')", "00.0.00"),
    ] {
        first.rows("BEGIN; UPDATE t SET v = v || '0'").await;
        let commit = async {
            comes("a waiter", || node.db.gauges().waiting_txns > 0).await;
            first.rows("COMMIT").await
        };
        assert_eq!(tokio::join!(Box::pin(second.rows(waiting)), Box::pin(commit)).0, result, "{waiting}");
    }
    assert!(value_keys(&node).await.is_empty());
    assert_eq!(old.rows("SELECT v = repeat('x', 9000) FROM t").await, "t");
}

#[tokio::test(flavor = "multi_thread")]
async fn values_split_and_move_with_their_rows() {
    let fill = "INSERT INTO t SELECT g, repeat(g::text, 9000) FROM generate_series(1, 6) g";
    let split = "SELECT pg_split_range('t', 3), pg_split_range('t', 5)";
    for steps in [[fill, split], [split, fill]] {
        let node = start(SimVfs::new(1)).await;
        let mut client = Client::new(&node, &sessions(), "postgres");
        for step in ["CREATE TABLE t (k int PRIMARY KEY, v text)"].into_iter().chain(steps) {
            client.rows(step).await;
        }
        while steps[0] == split && !node.align_ranges(storage::Ts::ZERO).await.unwrap() {}
        let codec = codecs(&node).into_iter().find(|codec| codec.table.name == "t").unwrap();
        let range = |key: &[u8]| node.db.ranges().find(key).unwrap().range;
        let of_rows = Vec::from_iter(stored(&node, codec.span()).await.iter().map(|(key, _)| range(key)));
        assert_eq!(Vec::from_iter(value_keys(&node).await.iter().map(|key| range(key))), of_rows);
        assert_eq!(client.rows("SELECT count(*) FROM t WHERE v = repeat(k::text, 9000)").await, "6");
    }
}

/// What follows the columns of `t`.
const SHAPES: [&str; 4] = [
    ", PRIMARY KEY (k))",
    ", UNIQUE (k)); CREATE INDEX ON t (n) INCLUDE (k, a, b, c)",
    ", PRIMARY KEY (k)) PARTITION BY RANGE (k); CREATE TABLE low PARTITION OF t FOR VALUES FROM (0) TO (4);
     CREATE TABLE high (c text, b text[], a text NOT NULL, n int CONSTRAINT small CHECK (n < 7), k int NOT NULL);
     ALTER TABLE t ATTACH PARTITION high DEFAULT",
    ", PRIMARY KEY (k)); CREATE INDEX ON t (right(a, 3));
     CREATE FUNCTION mark() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.c = OLD.a; RETURN NEW; END';
     CREATE TRIGGER mark BEFORE UPDATE ON t FOR EACH ROW WHEN (NEW.n = 3) EXECUTE FUNCTION mark()",
];

/// `#` becomes a small number, `@` a text that may be large, and `?` the storage of the session's table.
const STATEMENTS: &[&str] = &[
    "INSERT INTO t (k, n, a, b, c) SELECT g, 0, g || @, ARRAY[@], @ FROM generate_series(0, 7) g ON CONFLICT DO NOTHING",
    "INSERT INTO t (k, n, a, c) VALUES (#, #, @, @) ON CONFLICT (k) DO UPDATE SET a = excluded.a, c = t.a",
    "INSERT INTO t (k, n, a, b) VALUES (#, #, @, ARRAY[@, @])",
    "UPDATE t SET n = # WHERE k = #",
    "UPDATE t SET n = 7 WHERE k = #",
    "UPDATE t SET n = (n + 1) % 7 WHERE k > #",
    "UPDATE t SET a = @ WHERE k = # AND n < 6 RETURNING c",
    "UPDATE t SET a = c, c = a WHERE k = #",
    "UPDATE t SET b = NULL, c = @ WHERE n = #",
    "UPDATE t SET b[1] = @ WHERE octet_length(a) > 8000 AND k < #",
    "UPDATE t SET n = 1 WHERE k = # RETURNING t, old.a",
    "UPDATE t SET k = # WHERE k = #",
    "UPDATE t SET a = o.a, b = '{}' FROM t o WHERE o.k = # AND t.k = o.k + 1",
    "DELETE FROM t WHERE k = #",
    "DELETE FROM t WHERE n = # AND k < # RETURNING b",
    "DELETE FROM t USING t o WHERE o.k = # AND t.k = o.k + 1",
    "MERGE INTO t USING (VALUES (#)) s (k) ON t.k = s.k WHEN MATCHED AND n > 3 THEN DELETE
     WHEN MATCHED THEN UPDATE SET c = @ WHEN NOT MATCHED THEN INSERT (k, n, a) VALUES (s.k, 0, @)",
    "WITH gone AS (DELETE FROM t WHERE k = # RETURNING *) INSERT INTO t (k, n, a, c) SELECT k, n, @, a FROM gone",
    "BEGIN; UPDATE t SET a = @; SAVEPOINT s; DELETE FROM t WHERE k < #; UPDATE t SET a = @; ROLLBACK TO s;
     UPDATE t SET c = a WHERE k > #; COMMIT",
    "CLOSE ALL; DECLARE early CURSOR WITH HOLD FOR SELECT k, a FROM t;
     UPDATE t SET a = @ WHERE k > #; FETCH ALL early",
    "ALTER TABLE t DROP c; ALTER TABLE t ADD c text; ALTER TABLE t ALTER c SET STORAGE ?",
    "ALTER TABLE t ADD r float8 DEFAULT random(); ALTER TABLE t DROP r",
    "SELECT t.a, o.b FROM t JOIN t o ON o.k = t.n WHERE t.k < # FOR SHARE",
    "SET LOCAL phantom.executor = batch; SELECT a, b FROM t WHERE k IN (#, #) UNION ALL SELECT c, b FROM t",
    "SELECT a FROM t WHERE n >= 0 AND k > 0 AND k < 4 AND ctid = (SELECT ctid FROM t WHERE k = 2)",
    "ANALYZE t",
];

fn statement(template: &str, random: &mut StdRng) -> String {
    let expand = |letter: char| match letter {
        '#' => random.random_range(0..8).to_string(),
        '@' => {
            let times = [0, 1, 255, 256, 300, 300, 2100][random.random_range(0..7)];
            format!("repeat(md5('{}'), {times})", random.random_range(0..3))
        }
        other => other.to_string(),
    };
    template.chars().map(expand).collect()
}

/// The sorted rows of a statement, or its error.
async fn outcome(client: &mut Client, text: &str) -> Vec<String> {
    let mut lines: Vec<String> = match client.query(text).await {
        Ok(rows) => rows.lines().map(str::to_owned).collect(),
        Err(error) => {
            assert!(error.code().code().starts_with("23"), "{text}: {error:?}");
            vec![format!("{} {:?}", error.code().code(), error.fields().detail)]
        }
    };
    lines.sort();
    lines
}

/// `SEEDS` sets the number of runs.
#[tokio::test(flavor = "multi_thread")]
async fn a_table_behaves_like_its_twin_with_values_in_line() {
    for seed in 0..std::env::var("SEEDS").map_or(SHAPES.len(), |seeds| seeds.parse().unwrap()) {
        let (node, sessions) = (start(SimVfs::new(1)).await, sessions());
        let mut twins = ["plain", ["external", "extended"][seed / 3 % 2]]
            .map(|it| (it, Client::new(&node, &sessions, "postgres")));
        for (storage, client) in &mut twins {
            client.rows(&format!("CREATE SCHEMA of_{storage}; SET search_path = of_{storage}")).await;
            let columns = "k int, n int CONSTRAINT small CHECK (n < 7), a text NOT NULL, b text[], c text";
            client.rows(&format!("CREATE TABLE t ({columns}{}", SHAPES[seed % SHAPES.len()])).await;
            for column in ["a", "b", "c"] {
                client.rows(&format!("ALTER TABLE t ALTER {column} SET STORAGE {storage}")).await;
            }
        }
        let (mut random, mut values) = (StdRng::seed_from_u64(seed as u64), 0);
        for step in 0..50 {
            let template = if step % 10 == 0 { 0 } else { random.random_range(0..STATEMENTS.len()) };
            let (text, mut seen) = (statement(STATEMENTS[template], &mut random), vec![]);
            for (storage, client) in &mut twins {
                let result = outcome(client, &text.replace('?', storage)).await;
                seen.push((result, outcome(client, "SELECT k, n, a, b[1], b[2], c FROM t").await));
            }
            assert!(seen[0] == seen[1], "seed {seed}, step {step}: {text}");
            values += value_keys(&node).await.len();
        }
        assert!(values > 50, "seed {seed} has stored too little out of line");
        node.stop().await;
    }
}
