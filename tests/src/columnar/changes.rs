//! Statements that change the table's rows or its schema.

use rand::RngExt;
use rand::rngs::StdRng;

use super::queries::predicate;
use super::table::{GAP, Table, literal, pick};
use super::types::Type;

/// Together more than a transaction keeps in memory under `--memory 128MiB`.
const LARGE_ROWS: u64 = 100;
const LARGE_BYTES: usize = 110_000;
/// Takes the large values out again, which would make every later step slow.
pub(super) const SHRINK: &str = "UPDATE t SET pad = NULL WHERE length(pad) > 100000";
/// The table's columns stay within these, beside the four that are always there.
const COLUMNS: std::ops::Range<usize> = 3..16;

/// What a session sends.
pub(super) enum Change {
    Sql(String),
    /// Lines for `COPY t FROM STDIN`.
    Copy(String),
}

fn lines(rows: impl Iterator<Item = Vec<Option<String>>>) -> Change {
    let field =
        |value: &Option<String>| value.as_ref().map_or("\\N".into(), |text| text.replace('\\', "\\\\"));
    Change::Copy(rows.map(|row| row.iter().map(field).collect::<Vec<String>>().join("\t") + "\n").collect())
}

/// The first rows of an empty table.
pub(super) fn fill(table: &mut Table, random: &mut StdRng) -> Change {
    table.end = table.rows * GAP;
    lines((0..table.rows).map(|at| table.row(random, at * GAP)))
}

/// Ids that no row has had.
fn new_ids(table: &mut Table, count: u64) -> std::ops::Range<u64> {
    table.end += count;
    table.end - count..table.end
}

/// Any small change of rows.
pub(super) fn of_rows(table: &mut Table, random: &mut StdRng) -> Change {
    let id = table.any_id(random);
    let near = format!("id BETWEEN {id} AND {}", id + pick(random, &[GAP, GAP, 20, 150]));
    let column = table.any_column(random);
    let value = literal(table.value(random, column, id).as_deref());
    Change::Sql(match random.random_range(0..20) {
        0..6 => format!("UPDATE t SET {} = {value} WHERE {near}", column.name),
        6 => format!(
            "UPDATE t SET {} = {value} WHERE id % 5 = 0 AND {}",
            column.name,
            predicate(table, random)
        ),
        7 => format!("UPDATE t SET g = (g + 1) % 7, v = NULL WHERE {near}"),
        8 => format!("UPDATE t SET v = id WHERE {}", predicate(table, random)),
        9 => format!("UPDATE t SET id = {} WHERE id = {}", new_ids(table, 1).start, id / GAP * GAP),
        10..13 => format!("DELETE FROM t WHERE {near}"),
        13 => format!("DELETE FROM t WHERE id % 11 = 0 AND {}", predicate(table, random)),
        14 => {
            let ids = new_ids(table, random.random_range(1..40));
            return lines(ids.map(|id| table.row(random, id)));
        }
        _ => insert(table, random, id),
    })
}

/// Rows between others, in the place of deleted ones, and in the place of living ones.
fn insert(table: &mut Table, random: &mut StdRng, first: u64) -> String {
    let ids = first..first + random.random_range(1..12);
    table.end = table.end.max(ids.end);
    let values = |id| table.row(random, id).iter().map(|value| literal(value.as_deref())).collect::<Vec<_>>();
    let rows: Vec<String> =
        ids.clone().map(values).map(|values| format!("({})", values.join(", "))).collect();
    format!(
        "DELETE FROM t WHERE id >= {first} AND id < {}; INSERT INTO t VALUES {}",
        ids.end,
        rows.join(", ")
    )
}

/// A change that outgrows the transaction's buffer: of rows that are there, or by COPY.
pub(super) fn large(table: &mut Table, random: &mut StdRng) -> Change {
    if random.random_bool(0.5) {
        let some = format!(
            "SELECT id FROM t ORDER BY md5(id::text || '{}') LIMIT {LARGE_ROWS}",
            random.random::<u16>()
        );
        let pad = format!("repeat(md5(id::text), {})", LARGE_BYTES / 32);
        return Change::Sql(format!("UPDATE t SET v = -1, pad = {pad} WHERE id IN ({some})"));
    }
    let ids = new_ids(table, LARGE_ROWS);
    lines(ids.map(|id| {
        let mut row = table.row(random, id);
        row[3] = Some(format!("{id:010}").repeat(LARGE_BYTES / 10));
        row
    }))
}

/// Changes the schema that the harness knows, and returns the statement that does the same.
pub(super) fn of_schema(table: &mut Table, random: &mut StdRng) -> String {
    let at = random.random_range(0..table.columns.len());
    let column = table.columns[at].clone();
    let (name, targets) = (&column.name, column.of.items("becomes"));
    match random.random_range(0..12) {
        0..3 if table.columns.len() < COLUMNS.end => {
            let added = table.new_column(random);
            let default = literal(table.value(random, &added, 0).as_deref());
            let sql = format!("ALTER TABLE t ADD {} {} DEFAULT {default}", added.name, added.of.name);
            table.columns.push(added);
            sql
        }
        3..5 if table.columns.len() > COLUMNS.start && !column.in_key => {
            table.columns.remove(at);
            format!("ALTER TABLE t DROP {name}")
        }
        5..8 if !targets.is_empty() && !column.in_key => {
            let target = Type::named(pick(random, targets));
            table.columns[at].of = target;
            let (new, cast) = (target.name, target.cast());
            format!(
                "ALTER TABLE t ALTER {name} DROP DEFAULT; ALTER TABLE t ALTER {name} TYPE {new} USING {name}::{cast}"
            )
        }
        8 => format!("ALTER TABLE t ALTER {name} SET DEFAULT {}", table.constant(random, &column)),
        9 if table.labels.len() < 8 => {
            let label = table.new_name("added");
            let sql = format!("ALTER TYPE mood ADD VALUE '{label}' BEFORE 'high'");
            table.labels.push(label);
            sql
        }
        _ => {
            let (at, new) = (random.random_range(2..table.labels.len()), table.new_name("label"));
            let old = std::mem::replace(&mut table.labels[at], new.clone());
            format!("ALTER TYPE mood RENAME VALUE '{old}' TO '{new}'")
        }
    }
}
