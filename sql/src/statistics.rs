//! What is known of the tables' contents: rows, and of each column its nulls, distinct values, most
//! common values and a histogram, as PostgreSQL's `pg_statistic` has them.
//!
//! The module `analyze` computes them; `plan::size` uses them.
//!
//! - `store`: they are rows of a system table, and in memory for the planner.
//! - `tries`: tables that turned out to be smaller than their bytes.
//! - `estimate`: what one condition lets through.

mod estimate;
mod store;
mod tries;

pub use store::StatisticsStore;
pub(crate) use tries::Size;

use crate::types::{Datum, TypeRef, input};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::OnceLock;

/// Most common values and histogram steps of a column: PostgreSQL's `default_statistics_target`.
pub const TARGET: usize = 100;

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
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ColumnStatistics {
    pub ty: TypeRef,
    pub null_fraction: f64,
    /// Average bytes of a value.
    pub width: i32,
    /// Distinct values; below zero: minus their share of the rows, as they grow with the table.
    pub distinct: f64,
    /// The most common values in text form and their shares of the rows.
    pub common: Vec<(String, f64)>,
    /// Values that part the others into groups of the same size, in text form, ascending.
    pub bounds: Vec<String>,
    /// How far the order of the values is that of the rows, from -1 to 1.
    pub correlation: Option<f64>,
    #[serde(skip)]
    pub(crate) values: OnceLock<Values>,
}

/// The values of a column's statistics, read from their text.
#[derive(Debug, Default)]
pub(crate) struct Values {
    common: Vec<(Datum, f64)>,
    bounds: Vec<Datum>,
}

impl ColumnStatistics {
    /// Distinct values of a table with that many rows.
    pub fn distinct_of(&self, rows: f64) -> f64 {
        if self.distinct < 0.0 { -self.distinct * rows } else { self.distinct }
    }

    fn values(&self) -> &Values {
        self.values.get_or_init(|| {
            let read = |text: &str| input(self.ty, text, &Default::default()).ok();
            Values {
                common: self.common.iter().filter_map(|(v, share)| Some((read(v)?, *share))).collect(),
                bounds: self.bounds.iter().filter_map(|v| read(v)).collect(),
            }
        })
    }
}
