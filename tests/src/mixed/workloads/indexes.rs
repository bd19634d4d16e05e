//! Rows change while DDL builds and drops indexes and rewrites their table. Each index must match the table.

use rand::RngExt;

use super::{ROWS, Workload, commit_one_of, hot_key};
use crate::mixed::clients::Client;
use crate::mixed::session::{Attempt, Session};

/// Clients write values below this number.
const VALUES: u32 = 40;
const UNIQUE_VIOLATION: &str = "23505";
const SCHEMA_CHANGES: [&str; 8] = [
    "CREATE INDEX IF NOT EXISTS item_weight ON item (weight)",
    "DROP INDEX IF EXISTS item_weight",
    "REINDEX TABLE CONCURRENTLY item",
    "ANALYZE item",
    "ALTER TABLE item ALTER weight TYPE int",
    "ALTER TABLE item ALTER weight TYPE bigint",
    "ALTER TABLE item SET ACCESS METHOD heap",
    "ALTER TABLE item SET ACCESS METHOD btree",
];

pub(super) struct Indexes;

impl Workload for Indexes {
    fn schema(&self) -> String {
        format!(
            "CREATE TABLE item (id int PRIMARY KEY, code int UNIQUE, size int, weight int, tags int[]);
             CREATE INDEX ON item (size);
             CREATE INDEX ON item USING gin (tags);
             INSERT INTO item SELECT n, n + {VALUES}, n, n, ARRAY[n] FROM generate_series(0, {ROWS} - 1) n"
        )
    }

    fn split_tables(&self) -> &'static [&'static str] {
        &["item"]
    }

    fn contents(&self) -> &'static [&'static str] {
        &["item"]
    }

    fn clients(&self) -> Vec<Client<'_>> {
        let writer = || Client::new("items", change_row).expecting(&[UNIQUE_VIOLATION]);
        vec![writer(), writer(), Client::new("ddl", change_schema).every(15)]
    }

    fn invariants(&self) -> Vec<String> {
        vec![
            "SELECT count(*) = count(DISTINCT code + 0 * weight) FROM item".into(),
            index_matches_table(&format!("code BETWEEN 0 AND {VALUES}")),
            index_matches_table(&format!("size BETWEEN 0 AND {VALUES}")),
            index_matches_table(&format!("weight BETWEEN 0 AND {VALUES}")),
            index_matches_table("tags && ARRAY[0, 5, 10, 15, 20, 25, 30, 35]"),
            "SELECT bool_and((SELECT count(*) FROM item WHERE code = sample.code AND id + 0 = sample.id) = 1)
             FROM item sample WHERE (id + 0 * weight) % 50 = 0"
                .into(),
        ]
    }
}

/// No index can answer the second subquery.
fn index_matches_table(predicate: &str) -> String {
    format!(
        "SELECT ARRAY(SELECT id FROM item WHERE {predicate} ORDER BY id + 0)
              = ARRAY(SELECT id FROM item WHERE ({predicate})::int + 0 * size * weight = 1 ORDER BY id)"
    )
}

fn change_row(session: &mut Session) -> Attempt {
    let id = hot_key(session, 30);
    let (code, n) = (session.rng.random_range(0..VALUES), session.rng.random_range(0..VALUES));
    let statements = [
        format!("DELETE FROM item WHERE id = {id}"),
        format!("UPDATE item SET code = {code} WHERE id = {id}"),
        format!("UPDATE item SET id = {id} WHERE code = {code}"),
        format!("UPDATE item SET size = {n}, weight = {code}, tags = ARRAY[{n}, {code}] WHERE id = {id}"),
        format!(
            "INSERT INTO item VALUES ({id}, {code}, {n}, {n}, ARRAY[{n}])
             ON CONFLICT (code) DO UPDATE SET weight = {n}"
        ),
    ];
    commit_one_of(session, &statements)
}

fn change_schema(session: &mut Session) -> Attempt {
    let sql = session.choose(&SCHEMA_CHANGES);
    session.execute(sql)
}
