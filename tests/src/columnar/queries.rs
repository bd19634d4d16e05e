//! Queries over the table that have one right set of rows: none can fail, none depends on the order in which rows are
//! read, and none shows which of several equal values was taken for a group.

use rand::RngExt;
use rand::rngs::StdRng;

use super::table::{Column, Table, pick};
use super::types::Compare;

/// Any query.
pub(super) fn query(table: &Table, random: &mut StdRng) -> String {
    let filter = if random.random_ratio(1, 4) { "true".into() } else { predicates(table, random) };
    let column = table.any_column(random);
    let (name, compare) = (&column.name, column.of.compare());
    match random.random_range(0..20) {
        0 => whole_rows(table, &filter),
        1 => format!("SELECT count(*) FROM t WHERE {filter}"),
        2..6 => format!("SELECT {} FROM t WHERE {filter}", several(table, random, aggregate)),
        6..8 if compare >= Compare::Equality => {
            let (key, sums) = (column.of.shown(name), several(table, random, aggregate));
            format!("SELECT {key}, min(id), {sums} FROM t WHERE {filter} GROUP BY {name}")
        }
        8..10 => {
            let key = of_type(random, column, "values").unwrap_or("g".into());
            format!("SELECT {key}, {} FROM t WHERE {filter} GROUP BY 1", several(table, random, aggregate))
        }
        10..13 if compare >= Compare::Order => {
            let direction = pick(random, &["", " DESC", " NULLS FIRST", " DESC NULLS LAST"]);
            let (values, limit) = (several(table, random, value), pick(random, &[1, 5, 40]));
            format!(
                "SELECT id, {name}, {values} FROM t WHERE {filter} ORDER BY t.{name}{direction}, t.id LIMIT {limit}"
            )
        }
        13 if compare >= Compare::Equality => format!(
            "SELECT count(*), sum(a.id), sum(b.v) FROM t a JOIN (SELECT {name}, v FROM t WHERE {}) b USING ({name})",
            ids(table, random)
        ),
        14 => {
            let (values, inner) = (several(table, random, value), ids(table, random));
            format!(
                "SELECT id, {values} FROM t WHERE id IN (SELECT id + 4 FROM t WHERE {inner} AND {filter})"
            )
        }
        15 => format!("SELECT {} FROM t WHERE {filter}", several(table, random, extreme)),
        _ => format!("SELECT id, {} FROM t WHERE {filter}", several(table, random, value)),
    }
}

/// Every column of the rows that satisfy a predicate.
pub(super) fn whole_rows(table: &Table, filter: &str) -> String {
    let all: Vec<&str> = table.columns.iter().map(|column| column.name.as_str()).collect();
    format!("SELECT id, g, v, md5(pad), {} FROM t WHERE {filter}", all.join(", "))
}

fn several(table: &Table, random: &mut StdRng, one: fn(&Table, &mut StdRng) -> String) -> String {
    (0..random.random_range(1..4)).map(|_| one(table, random)).collect::<Vec<_>>().join(", ")
}

/// An expression from a line of the column's type, if it has the line.
fn of_type(random: &mut StdRng, column: &Column, line: &str) -> Option<String> {
    let patterns = column.of.items(line);
    (!patterns.is_empty()).then(|| pick(random, patterns).replace("@c", &column.name))
}

fn value(table: &Table, random: &mut StdRng) -> String {
    let column = table.any_column(random);
    match random.random_range(0..10) {
        0 => pick(random, &["v", "g", "length(pad)"]).into(),
        1..4 => of_type(random, column, "values").unwrap_or(column.name.clone()),
        _ => column.name.clone(),
    }
}

fn aggregate(table: &Table, random: &mut StdRng) -> String {
    let column = table.any_column(random);
    let (name, compare) = (&column.name, column.of.compare());
    match random.random_range(0..10) {
        0 => pick(random, &["count(*)", "sum(v)", "max(id)", "sum(length(pad))"]).into(),
        1..4 => extreme(table, random),
        4 if compare >= Compare::Order => format!("count(DISTINCT {name})"),
        5 => format!("count(*) FILTER (WHERE {})", predicate(table, random)),
        _ => of_type(random, column, "sums").unwrap_or(format!("count({name})")),
    }
}

fn extreme(table: &Table, random: &mut StdRng) -> String {
    let (column, end) = (table.any_column(random), pick(random, &["min", "max"]));
    match column.of.compare() == Compare::Extremes && random.random_ratio(2, 3) {
        true => column.of.shown(&format!("{end}({})", column.name)),
        false => format!("{end}({})", pick(random, &["id", "g", "v"])),
    }
}

fn predicates(table: &Table, random: &mut StdRng) -> String {
    let (first, second) = (predicate(table, random), predicate(table, random));
    match random.random_range(0..8) {
        0..2 => format!("{first} AND {second}"),
        2 => format!("({first} OR {second})"),
        3 => format!("NOT {first}"),
        _ => first,
    }
}

/// A short range of ids.
fn ids(table: &Table, random: &mut StdRng) -> String {
    let first = table.any_id(random);
    format!("id BETWEEN {first} AND {}", first + pick(random, &[10, 100]))
}

/// A predicate on one column, in parentheses.
pub(super) fn predicate(table: &Table, random: &mut StdRng) -> String {
    let column = table.any_column(random);
    let (name, compare) = (&column.name, column.of.compare());
    let (a, b) = (table.constant(random, column), table.constant(random, column));
    let order = pick(random, &["<", "<=", ">", ">="]);
    let predicate = match random.random_range(0..20) {
        0 => ids(table, random),
        1 => format!("id {order} {}", table.any_id(random)),
        2 => pick(random, &["g = 3", "g < 2", "v > 0", "v IS NULL", "pad IS NOT NULL"]).into(),
        3..7 if compare >= Compare::Order => format!("{name} {order} {a}"),
        7 if compare >= Compare::Order => format!("{a} {order} {name}"),
        8 if compare >= Compare::Order => format!("{name} BETWEEN {a} AND {b}"),
        9..13 if compare >= Compare::Equality => {
            format!("{name} {} {a}", pick(random, &["=", "=", "<>", "IS DISTINCT FROM"]))
        }
        13 if compare >= Compare::Equality => {
            format!("{name} {} ({a}, {b})", pick(random, &["IN", "NOT IN"]))
        }
        14 => format!("{name} IS NULL"),
        _ => of_type(random, column, "tests").unwrap_or(format!("{name} IS NOT NULL")),
    };
    format!("({predicate})")
}
