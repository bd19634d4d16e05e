//! Random changes to a database, and a description of its state.

use crate::support::query_rows;
use rand::prelude::*;
use std::collections::BTreeMap;
use tokio_postgres::Client;

/// The errors of a statement whose object is missing, or there already.
const NOT_APPLICABLE: [&str; 8] = ["42P01", "42P07", "42701", "42703", "42704", "42710", "42723", "42883"];

/// A column's type, and its value in the row with this `id`.
const COLUMNS: [(&str, &str); 8] = [
    ("text", "repeat('a', id % 5)"),
    ("bytea", "decode(repeat('00', id % 4), 'hex')"),
    ("numeric", "nullif(id % 9, 0) / 8.0"),
    ("int[]", "array_fill(1, ARRAY[id % 4])"),
    ("jsonb", "jsonb_build_object('n', id % 7)"),
    ("mood", "(ARRAY['sad', 'ok'])[id % 3]::mood"),
    ("pair", "ROW(id, 'x')::pair"),
    ("span", "span(id, id + 1)"),
];

/// Each is one transaction. `statement` fills the names with `$` in.
const CHANGES: [&str; 25] = [
    "CREATE TABLE $table (id int PRIMARY KEY, n serial, v $type, tags int[]) USING $engine; $insert",
    "CREATE TABLE $table (id int, n serial, v $type, tags int[], UNIQUE (v, id)) USING $engine; $insert",
    "CREATE TABLE $table (id int PRIMARY KEY, n serial, v $type, tags int[]) PARTITION BY RANGE (id);
     CREATE TABLE $table_low PARTITION OF $table FOR VALUES FROM (0) TO ($number) USING $engine;
     CREATE TABLE $table_rest PARTITION OF $table DEFAULT; $insert",
    "$insert",
    "UPDATE $table SET n = n + $number WHERE id % 3 = $number % 3",
    "DELETE FROM $table WHERE id % 4 = $number % 4",
    "TRUNCATE $table",
    "DROP TABLE $table",
    "DROP TABLE $table_low",
    "CREATE INDEX ON $table (v DESC, n)",
    "CREATE INDEX ON $table USING gin (tags)",
    "ALTER TABLE $table ADD extra text DEFAULT '$number'",
    "ALTER TABLE $table DROP extra",
    "CREATE OR REPLACE FUNCTION f($arguments) RETURNS int LANGUAGE sql AS 'SELECT $number'",
    "CREATE FUNCTION f($arguments) RETURNS int LANGUAGE sql AS 'SELECT 0'; $insert",
    "ALTER FUNCTION f($arguments) RENAME TO g",
    "DROP FUNCTION f($arguments)",
    "CREATE EXTENSION $extension",
    "DROP EXTENSION $extension",
    "ALTER TYPE mood ADD VALUE 'm$number'",
    "CREATE TYPE $table_type AS RANGE (subtype = float8)",
    "DROP TYPE $table_type",
    "SELECT lo_from_bytea(0, repeat('ab', $number * 9)::bytea); ANALYZE",
    // More than a load keeps in the write buffer.
    "CREATE EXTENSION $extension;
     CREATE TABLE t9 USING $engine AS SELECT id, ARRAY[id] tags, lpad('', 4000) FROM generate_series(1, 1100) id",
    "DROP TABLE t9",
];

#[derive(Debug, PartialEq, Eq)]
pub(super) struct DatabaseState {
    objects: Vec<String>,
    pub(super) tables: BTreeMap<String, Vec<String>>,
}

/// The types of columns stay, because RESTORE TABLE needs them.
pub(super) async fn create(client: &Client, random: &mut StdRng) {
    let types = "CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE TYPE pair AS (a int, b text);
                 CREATE TYPE span AS RANGE (subtype = int)";
    query_rows(client, types).await.unwrap();
    for _ in 0..25 {
        change(client, random).await;
    }
}

/// Commits one transaction.
pub(super) async fn change(client: &Client, random: &mut StdRng) {
    loop {
        let statement = statement(random);
        let Err(error) = query_rows(client, &statement).await else { return };
        assert!(NOT_APPLICABLE.contains(&&error[..5]), "{statement}: {error}");
    }
}

fn statement(random: &mut StdRng) -> String {
    let table = random.random_range(0..COLUMNS.len());
    let insert = "INSERT INTO $table (id, v, tags) SELECT id, $value, ARRAY[id % 5, id % 7]
                  FROM generate_series($number / 2, $number + 20) id ON CONFLICT DO NOTHING";
    let names = [
        ("$insert", insert),
        ("$table", &format!("t{table}")),
        ("$type", COLUMNS[table].0),
        ("$value", COLUMNS[table].1),
        ("$number", &random.random_range(1..300).to_string()),
        ("$engine", ["heap", "btree"].choose(random).unwrap()),
        ("$extension", ["pgcrypto", "fuzzystrmatch", "tablefunc", "unaccent"].choose(random).unwrap()),
        ("$arguments", &["int", "mood[]", "span", "text"][..random.random_range(0..=4)].join(", ")),
    ];
    let template = CHANGES.choose(random).unwrap().to_string();
    names.iter().fold(template, |text, (name, value)| text.replace(name, value))
}

pub(super) async fn state(client: &Client) -> DatabaseState {
    let objects = "
        SELECT oid, proname, proargtypes, prosrc FROM pg_proc WHERE pronamespace = 2200 ORDER BY 1;
        SELECT extname FROM pg_extension ORDER BY 1;
        SELECT enum_range(NULL::mood), array_agg(rngtypid ORDER BY rngtypid) FROM pg_range;
        SELECT relname, pg_get_expr(relpartbound, oid), relam FROM pg_class WHERE relname ~ '^t[0-9]' ORDER BY 1;
        SELECT oid, md5(lo_get(oid)) FROM pg_largeobject_metadata ORDER BY 1";
    let mut tables = BTreeMap::new();
    for name in query_rows(client, "SELECT relname FROM pg_class WHERE relname ~ '^t[0-9]$'").await.unwrap() {
        tables.insert(name.clone(), table_state(client, &name).await);
    }
    DatabaseState { objects: query_rows(client, objects).await.unwrap(), tables }
}

/// Rows, engine and indexes; nothing that depends on the table's name.
pub(super) async fn table_state(client: &Client, name: &str) -> Vec<String> {
    let queries = format!(
        "SELECT count(*), count(DISTINCT tableoid), sum(hashtext(t::text)) FROM {name} t;
         SELECT sum(id) FROM {name} WHERE tags @> '{{6}}';
         SELECT relkind, relam FROM pg_class WHERE oid = '{name}'::regclass;
         SELECT split_part(pg_get_indexdef(indexrelid), 'USING', 2) FROM pg_index
         WHERE indrelid = '{name}'::regclass ORDER BY 1"
    );
    query_rows(client, &queries).await.unwrap()
}
