//! The options of a table's columnar copy, and the names of its columns there.

use super::TableCodec;
use rustc_hash::FxHasher;
use sql_catalog::catalog::TableDescriptor;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::hash::{Hash, Hasher};
use std::ops::RangeInclusive;
use storage::segment::ColumnId;

/// Storage parameters.
const COLUMNAR: &str = "columnar";
const SEGMENT_ROWS: &str = "segment_rows";

const USUAL_SEGMENT_ROWS: usize = 65_536;
const SEGMENT_ROWS_ALLOWED: RangeInclusive<usize> = 16..=262_144;

/// Rows from which a table gets a copy without requesting one.
const AUTO_ROWS: f64 = 50_000.0;

/// Segments hold values as the batch executor does (`sql_batch::column`, `types::opaque`). A build that holds them in another
/// way takes the next number, and rebuilds all segments.
const VALUES_FORMAT: u32 = 1;

/// The parameter `columnar`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Columnar {
    Auto,
    On,
    Off,
}

#[derive(Debug)]
pub struct ColumnarFormat {
    pub mode: Columnar,
    pub segment_rows: usize,
    /// By position in the table.
    columns: Vec<ColumnId>,
    /// A version number that changes for other live columns.
    pub shape: u64,
}

impl Columnar {
    pub fn of(table: &TableDescriptor) -> Columnar {
        option(table, COLUMNAR).and_then(Columnar::named).unwrap_or(Columnar::Auto)
    }

    fn named(value: &str) -> Option<Columnar> {
        match &value.to_ascii_lowercase()[..] {
            "auto" => Some(Columnar::Auto),
            "on" | "true" | "yes" | "1" => Some(Columnar::On),
            "off" | "false" | "no" | "0" => Some(Columnar::Off),
            _ => None,
        }
    }
}

impl ColumnarFormat {
    /// The column of row keys, without the table's prefix.
    pub const KEYS: ColumnId = ColumnId { number: 0, version: 0 };

    pub(super) fn of(codec: &TableCodec) -> ColumnarFormat {
        let id = |at: usize| {
            let ty = codec.column_type(at).oid;
            let shown = (ty >= Oid::FIRST_USER).then(|| codec.shown_version());
            let version = hash((VALUES_FORMAT, ty, shown, &codec.table.columns[at].missing));
            ColumnId { number: at as u32 + 1, version }
        };
        let columns: Vec<ColumnId> = (0..codec.width()).map(id).collect();
        let rows = option(&codec.table, SEGMENT_ROWS).and_then(|rows| rows.parse().ok());
        let segment_rows = rows.unwrap_or(USUAL_SEGMENT_ROWS);
        let shape =
            hash((segment_rows, codec.live_columns().iter().map(|at| columns[*at]).collect::<Vec<_>>()));
        let can_have_one =
            !storage::key::is_unlogged(codec.prefix()) && !storage::engine::is_in_btree(codec.prefix());
        let mode = if can_have_one { Columnar::of(&codec.table) } else { Columnar::Off };
        ColumnarFormat { mode, segment_rows, columns, shape }
    }

    /// `None`: a column of the system.
    pub fn column(&self, position: usize) -> Option<ColumnId> {
        self.columns.get(position).copied()
    }

    /// Whether a table of so many rows should have a copy.
    pub fn is_wanted(&self, rows: f64) -> bool {
        self.mode == Columnar::On || self.mode == Columnar::Auto && rows >= AUTO_ROWS
    }

    /// Checks a storage parameter; `false`: it does not concern columnar copies.
    pub fn takes(name: &str, value: &str) -> Result<bool> {
        let rejected = |message: String, detail: String| {
            Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message).with_detail(detail))
        };
        match name {
            COLUMNAR if Columnar::named(value).is_none() => rejected(
                format!("invalid value for enum option \"{name}\": {value}"),
                "Valid values are \"on\", \"off\", and \"auto\".".to_owned(),
            ),
            SEGMENT_ROWS if !value.parse().is_ok_and(|rows: usize| SEGMENT_ROWS_ALLOWED.contains(&rows)) => {
                let (min, max) = SEGMENT_ROWS_ALLOWED.into_inner();
                rejected(
                    format!("value {value} out of bounds for option \"{name}\""),
                    format!("Valid values are between \"{min}\" and \"{max}\"."),
                )
            }
            _ => Ok(matches!(name, COLUMNAR | SEGMENT_ROWS)),
        }
    }
}

fn option<'t>(table: &'t TableDescriptor, name: &str) -> Option<&'t str> {
    table.options.iter().rfind(|(known, _)| known == name).map(|(_, value)| &value[..])
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = FxHasher::default();
    value.hash(&mut hasher);
    hasher.finish()
}
