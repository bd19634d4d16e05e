//! Planner statistics: rows, and of each column its nulls, distinct values, most common values and a histogram, as PostgreSQL's
//! `pg_statistic` has them.
//!
//! The module `analyze` computes them; `plan::size` uses them.
//!
//! - `store`: they are rows of a system table, and in memory for the planner.
//! - `size_probes`: tables that turned out to be smaller than their bytes.
//! - `estimate`: the selectivity of predicates.

mod estimate;
mod size_probes;
mod store;

pub use estimate::Equality;
pub use size_probes::Size;
pub use store::StatisticsStore;
pub use store::{GUESSED_ROW, TableId};

use crate::catalog::TableDescriptor;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sql_types::Oid;
use sql_types::types::{Datum, TypeRef, compare, input, output};
use std::collections::BTreeMap;
use std::sync::OnceLock;
use storage::Ts;

/// Most common values and histogram steps of a column: PostgreSQL's `default_statistics_target`.
pub const TARGET: usize = 100;

/// PostgreSQL's `block_size`. Clients expect the size of a relation to be a multiple of it.
pub const BLOCK_SIZE: u64 = 8192;

/// Of one table. Rates of a million-row table cost some ten kilobytes.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct TableStatistics {
    pub rows: f64,
    /// By column number.
    pub columns: BTreeMap<i16, ColumnStatistics>,
    /// The same of its rows together with those of the tables that inherit from it. Of a partitioned table `rows` and
    /// `columns` are those of all its partitions.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub inherited: BTreeMap<i16, ColumnStatistics>,
    /// By the OID of the statistics object that defines them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub groups: BTreeMap<u32, GroupStatistics>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expressions: Vec<ExpressionStatistics>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub terms: Vec<TermStatistics>,
    /// What was read; older builds did not say.
    #[serde(default)]
    pub storage: Option<Storage>,
    /// Its values come from rows that must stay in their regions. Only its sizes are stored, and the rest is gathered again after a
    /// restart or a failover.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_regional: bool,
    /// The snapshot that was read, if that happened since the node became leader.
    #[serde(skip)]
    pub read_at: Option<Ts>,
    /// The selectivities of partial indexes, computed on demand.
    #[serde(skip)]
    pub in_indexes: Mutex<BTreeMap<Oid, f64>>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Storage {
    pub id: u64,
    /// Of rows and indexes, as the engine estimated them.
    pub bytes: u64,
    /// The same without indexes. Older builds did not record it.
    #[serde(default)]
    pub row_bytes: Option<u64>,
}

/// Of an expression of an index.
#[derive(Debug, Serialize, Deserialize)]
pub struct ExpressionStatistics {
    /// The index's OID, and the position among its columns.
    pub index: u32,
    pub place: usize,
    pub values: ColumnStatistics,
}

/// Of the terms in a column of an inverted index. Fractions are of all rows of the table, also for a partial index.
#[derive(Debug, Serialize, Deserialize)]
pub struct TermStatistics {
    /// The index's OID, the position among its columns, and the type of that column.
    pub index: u32,
    pub place: u8,
    pub ty: TypeRef,
    /// The most common terms, ascending, with their fractions.
    pub common: Vec<(Vec<u8>, f64)>,
    /// The average fraction of another term.
    pub other: f64,
    /// Equi-depth histogram bounds of the other terms, and the entries between two of them as a fraction of the rows.
    pub bounds: Vec<Vec<u8>>,
    pub step: f64,
}

/// Of the columns of one statistics object. Columns are named by their numbers, ascending.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct GroupStatistics {
    /// The distinct combinations of values of every two or more of them.
    pub distinct: Vec<(Vec<i16>, f64)>,
    pub dependencies: Vec<Dependency>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub common: Option<CommonCombinations>,
}

/// The most common combinations of values.
#[derive(Debug, Serialize, Deserialize)]
pub struct CommonCombinations {
    pub columns: Vec<i16>,
    /// The values in text format, and their fraction of the rows.
    pub items: Vec<(Vec<Option<String>>, f64)>,
}

/// Of the elements of an array column, each counted once in a row.
#[derive(Debug, Serialize, Deserialize)]
pub struct ElementStatistics {
    pub per_row: f64,
    /// As if they were the values of a column.
    pub values: ColumnStatistics,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Dependency {
    pub from: Vec<i16>,
    pub to: i16,
    /// The fraction of the rows in which the values of `from` determine that of `to`.
    pub degree: f64,
}

impl TableStatistics {
    /// Whether the table has been neither truncated nor rewritten since.
    pub fn is_of(&self, table: &TableDescriptor) -> bool {
        self.storage.is_none_or(|storage| storage.id == table.storage_id)
    }

    /// Those of the statistics objects that the table still has.
    pub fn groups_of(&self, table: &TableDescriptor) -> impl Iterator<Item = &GroupStatistics> {
        table.statistics.iter().filter_map(|stats_object| self.groups.get(&stats_object.oid.0))
    }

    pub fn is_of_this_run(&self) -> bool {
        self.read_at.is_some()
    }

    /// Those of a column, if they are of the type that it has now and describe its values.
    pub fn column(&self, number: i16, ty: Oid) -> Option<&ColumnStatistics> {
        let fits = |known: &&ColumnStatistics| match known.of_labels {
            true => ty >= Oid::FIRST_USER,
            false => known.ty.oid == ty,
        };
        self.columns
            .get(&number)
            .filter(fits)
            .filter(|known| known.distinct != 0.0 || known.null_fraction == 1.0)
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ColumnStatistics {
    pub ty: TypeRef,
    /// The column is of an enum, whose labels are stored as texts.
    #[serde(default)]
    pub of_labels: bool,
    pub null_fraction: f64,
    /// Average bytes of a value.
    pub width: i32,
    /// Distinct values; 0: not known; below zero: minus their fraction of the rows, as they grow with the table.
    pub distinct: f64,
    /// The most common values in text format and their fractions of the rows.
    pub common: Vec<(String, f64)>,
    /// Equi-depth histogram bounds of the other values, in text format, ascending.
    pub bounds: Vec<String>,
    /// The correlation between value order and row order, from -1 to 1.
    pub correlation: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub elements: Option<Box<ElementStatistics>>,
    #[serde(skip)]
    pub values: OnceLock<Values>,
}

/// The values of a column's statistics, read from their text.
#[derive(Debug, Default)]
pub struct Values {
    /// Ascending.
    common: Vec<(Datum, f64)>,
    /// The sum of their shares.
    of_common: f64,
    bounds: Vec<Datum>,
}

/// The text that stands for a value in statistics.
pub fn text_of(ty: Oid, value: &Datum) -> String {
    let mut text = vec![];
    output(ty, value, &Default::default(), &mut text);
    String::from_utf8_lossy(&text).into_owned()
}

impl ColumnStatistics {
    /// Statistics that say nothing yet.
    pub fn unknown(ty: TypeRef, of_labels: bool) -> ColumnStatistics {
        ColumnStatistics {
            ty,
            of_labels,
            null_fraction: 0.0,
            width: 0,
            distinct: 0.0,
            common: vec![],
            bounds: vec![],
            correlation: None,
            elements: None,
            values: OnceLock::new(),
        }
    }

    /// Distinct values of a table with that many rows.
    pub fn distinct_of(&self, rows: f64) -> f64 {
        if self.distinct < 0.0 { -self.distinct * rows } else { self.distinct }
    }

    fn values(&self) -> &Values {
        self.values.get_or_init(|| {
            let read = |text: &str| input(self.ty, text, &Default::default()).ok();
            let mut common: Vec<(Datum, f64)> =
                self.common.iter().filter_map(|(v, share)| Some((read(v)?, *share))).collect();
            common.sort_by(|(a, _), (b, _)| compare(self.ty.oid, a, b));
            Values {
                of_common: common.iter().map(|(_, share)| share).sum(),
                common,
                bounds: self.bounds.iter().filter_map(|v| read(v)).collect(),
            }
        })
    }
}
