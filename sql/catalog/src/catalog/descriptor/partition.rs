//! Partitioned tables and their partitions.

use super::IndexColumn;
use serde::{Deserialize, Deserializer, Serialize};
use sql_types::Oid;

/// The key that determines a row's partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionKey {
    pub strategy: PartitionStrategy,
    /// Columns and expressions, each ascending.
    #[serde(deserialize_with = "key_columns")]
    pub columns: Vec<IndexColumn>,
}

/// Older releases have stored only the number of a plain column.
fn key_columns<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<IndexColumn>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Stored {
        Number(i16),
        Whole(IndexColumn),
    }
    let whole = |stored| match stored {
        Stored::Number(column) => IndexColumn { column, ..IndexColumn::default() },
        Stored::Whole(column) => column,
    };
    Ok(Vec::<Stored>::deserialize(from)?.into_iter().map(whole).collect())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartitionStrategy {
    Range,
    List,
    Hash,
}

impl PartitionStrategy {
    pub fn word(self) -> &'static str {
        match self {
            PartitionStrategy::Range => "RANGE",
            PartitionStrategy::List => "LIST",
            PartitionStrategy::Hash => "HASH",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    /// The partitioned table.
    pub of: Oid,
    pub bound: PartitionBound,
    /// `false` in format version 1, where its rows lie in the storage of the partitioned table until they are migrated.
    #[serde(default)]
    pub has_rows: bool,
}

/// The values of the key that a partition takes, in neutral text format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartitionBound {
    /// Those that no other partition takes.
    Default,
    /// `None`: null.
    List(Vec<Option<String>>),
    /// `to` is exclusive. There is one bound per key column.
    Range { from: Vec<RangeEdge>, to: Vec<RangeEdge> },
    /// Those whose hash leaves the remainder.
    Hash { modulus: u32, remainder: u32 },
}

/// Where a range begins or ends, in one column of the key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RangeEdge<V = String> {
    /// MINVALUE.
    Lowest,
    Value(V),
    /// MAXVALUE.
    Highest,
}
