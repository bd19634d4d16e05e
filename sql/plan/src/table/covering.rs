//! Index-only scans: rows that are made of an index's entries, for reads of no other columns.

use super::value::{from_key, key_round_trips};
use super::{IndexSource, TableCodec};
use crate::Result;
use crate::types::Datum;

impl TableCodec {
    /// Whether the entries of an index give these columns exactly. Those of the primary key are in each entry.
    pub fn is_covered(&self, index: usize, wanted: &[usize]) -> bool {
        let is_indexed = |column: usize| {
            let mut parts = self.indexes[index].parts.iter();
            parts.any(|part| matches!(part.source, IndexSource::Column(own) if own == column))
        };
        wanted.iter().all(|&column| {
            let is_there = is_indexed(column) || self.is_only_in_key(column);
            is_there && key_round_trips(self.column_type(column).oid)
        })
    }

    /// Writes a row with the columns of an entry. The others of `values` stay null.
    pub fn row_of_entry(
        &self,
        index: usize,
        key: &[u8],
        values: &mut [Datum],
        row: &mut Vec<u8>,
    ) -> Result<()> {
        for (part, value) in self.indexes[index].values(key)? {
            if let IndexSource::Column(column) = part.source
                && key_round_trips(self.column_type(column).oid)
            {
                values[column] = from_key(value, part.ty.oid)?;
            }
        }
        row.clear();
        self.encode_row(values, row)
    }
}
