//! What the harness knows of its table `t`: the columns and how their values are drawn, not the rows.
//!
//! Four columns are always there: `id`, which no two rows share, `g` with few values, `v`, which a writer in the
//! background counts up, and `pad` for large values.

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::types::{Compare, TYPES, Type, fill};

/// Between the ids of the first rows, so that later ones fall into the middle of segments.
pub(super) const GAP: u64 = 4;

/// One of some things that there are.
pub(super) fn pick<T: Copy>(random: &mut StdRng, choices: &[T]) -> T {
    *choices.choose(random).expect("there is a choice")
}

/// A value as SQL writes it.
pub(super) fn literal(value: Option<&str>) -> String {
    value.map_or("NULL".into(), |text| format!("'{}'", text.replace('\'', "''")))
}

#[derive(Clone)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) of: &'static Type,
    /// Part of the primary key: never NULL, dropped or altered.
    pub(super) in_key: bool,
    /// Which of the type's usual patterns most rows have.
    habit: usize,
    edge_percent: u32,
    null_percent: u32,
}

#[derive(Clone)]
pub(super) struct Table {
    pub(super) columns: Vec<Column>,
    /// The enum's present labels; the first two are never renamed.
    pub(super) labels: Vec<String>,
    /// Rows that it is filled with.
    pub(super) rows: u64,
    /// No id is as large.
    pub(super) end: u64,
    /// Names given so far.
    names: usize,
}

impl Table {
    pub(super) fn new(rows: u64) -> Table {
        let labels = ["low", "high", "middling"].map(String::from).into();
        Table { columns: vec![], labels, rows, end: rows * GAP, names: 0 }
    }

    /// Takes new columns, and returns the statement that makes such a table.
    pub(super) fn create(&mut self, random: &mut StdRng) -> String {
        self.columns = (0..random.random_range(4..12)).map(|_| self.new_column(random)).collect();
        let first = &mut self.columns[0];
        let key = match random.random_range(0..8) {
            0 => String::new(),
            1 => ", PRIMARY KEY (g, id)".into(),
            2..5 if first.of.compare() >= Compare::Order => {
                first.in_key = true;
                format!(", PRIMARY KEY ({}, id)", first.name)
            }
            _ => ", PRIMARY KEY (id)".into(),
        };
        let columns: Vec<String> = self.columns.iter().map(|c| format!("{} {}", c.name, c.of.name)).collect();
        let segment_rows = (self.rows / pick(random, &[3, 8, 30])).max(16);
        // Compressed, the large values would not make their transaction spill.
        format!(
            "CREATE TABLE t (id integer NOT NULL, g integer NOT NULL, v bigint, pad text, {}{key}) \
             WITH (columnar = on, segment_rows = {segment_rows}); ALTER TABLE t ALTER pad SET STORAGE EXTERNAL",
            columns.join(", ")
        )
    }

    /// A column of any type that is not yet part of the table.
    pub(super) fn new_column(&mut self, random: &mut StdRng) -> Column {
        Column {
            name: self.new_name("c"),
            of: &TYPES[random.random_range(0..TYPES.len())],
            in_key: false,
            habit: random.random_range(0..12),
            edge_percent: pick(random, &[0, 1, 5, 30, 100]),
            null_percent: pick(random, &[0, 0, 2, 10, 50, 97]),
        }
    }

    pub(super) fn new_name(&mut self, start: &str) -> String {
        self.names += 1;
        format!("{start}{}", self.names)
    }

    pub(super) fn any_column(&self, random: &mut StdRng) -> &Column {
        &self.columns[random.random_range(0..self.columns.len())]
    }

    pub(super) fn any_id(&self, random: &mut StdRng) -> u64 {
        random.random_range(0..self.end)
    }

    /// The text of what a column holds in the row with an id.
    pub(super) fn value(&self, random: &mut StdRng, column: &Column, id: u64) -> Option<String> {
        let is_null = !column.in_key && random.random_ratio(column.null_percent, 100);
        (!is_null).then(|| self.text(random, column, id, column.edge_percent))
    }

    /// A constant of the column's type: one that a row is likely to have, or one at a border.
    pub(super) fn constant(&self, random: &mut StdRng, column: &Column) -> String {
        let id = self.any_id(random) / GAP * GAP;
        format!("{}::{}", literal(Some(&self.text(random, column, id, 30))), column.of.cast())
    }

    fn text(&self, random: &mut StdRng, column: &Column, id: u64, edge_percent: u32) -> String {
        let usual = column.of.items("usual");
        let pattern = if random.random_ratio(edge_percent, 100) {
            pick(random, column.of.items("edges"))
        } else if column.habit.is_multiple_of(5) {
            pick(random, usual)
        } else {
            usual[column.habit % usual.len()]
        };
        // Two of the first rows share a number.
        let number = id / (2 * GAP) * 12 % 10_000;
        fill(pattern, number, &self.labels[(id / 100) as usize % self.labels.len()])
    }

    /// A whole row, in the order of the columns.
    pub(super) fn row(&self, random: &mut StdRng, id: u64) -> Vec<Option<String>> {
        let pad =
            random.random_ratio(1, 100).then(|| format!("{id:08}").repeat(random.random_range(1..3000)));
        let mut row = vec![Some(id.to_string()), Some((id % 7).to_string()), Some("0".into()), pad];
        row.extend(self.columns.iter().map(|column| self.value(random, column, id)));
        row
    }
}
