//! Rows with out-of-line values. Those of `NestedTable::deferred` are fetched only when their row reaches the select list. Until
//! then the row holds their number among the statement's `Deferred` rows, as a `bigint`, which no such column is.

use super::scan::{Tuple, stored_tuple};
use super::{Found, Row, Search};
use crate::Result;
use crate::access::out_of_line::{ValueSource, decode_without};
use crate::plan::{NestedQuery, NestedTable, TableRead};
use crate::resources::bytes_of;
use crate::table::{TableCodec, is_out_of_line};
use crate::types::Datum;
use std::sync::Arc;

/// A stored row with values that have not been fetched.
pub(super) struct Deferred {
    codec: Arc<TableCodec>,
    key: Vec<u8>,
    row: Vec<u8>,
    /// The positions of these values in the table, and their places in a joined row.
    columns: Vec<usize>,
    places: Vec<usize>,
}

impl Search<'_, '_> {
    /// A stored row with a wanted value out of line, if it passes the filter of its read.
    pub(super) async fn fetched_tuple(
        &mut self,
        (table, read): (&NestedTable, &TableRead),
        (key, bytes): (&[u8], &[u8]),
        row: &Row,
        values: &mut [Datum],
    ) -> Found<Option<Tuple>> {
        self.cx.cancel.check()?;
        // A sample of EXPLAIN shows the rows of each step.
        let may_skip = self.measurements.max_sample() == 0;
        let deferred = table.deferred.iter().filter(|_| may_skip);
        let (columns, places): (Vec<usize>, Vec<usize>) = deferred
            .map(|at| (read.wanted[*at], table.at + at))
            .filter(|(column, _)| is_out_of_line(bytes, &[*column]))
            .unzip();
        let skipped = Vec::from_iter(read.null_tested.iter().filter(|_| may_skip).chain(&columns).copied());
        if !decode_without(read, &skipped, &self.view, (key, bytes), &self.over(row), values).await? {
            return Ok(None);
        }
        if !columns.is_empty() {
            self.hold_bytes(size_of::<Deferred>() + key.len() + bytes.len())?;
            columns.iter().for_each(|column| values[*column] = Datum::Int8(self.deferred.len() as i64));
            let (codec, key, row) = (read.codec.clone(), key.to_vec(), bytes.to_vec());
            self.deferred.push(Deferred { codec, key, row, columns, places });
        }
        Ok(Some(stored_tuple((table, read), key, values)?))
    }

    /// Completes a joined row for the select list. Returns the bytes that it has gained.
    pub(super) async fn fetch_deferred(&mut self, query: &NestedQuery, row: &mut Row) -> Result<usize> {
        let mut bytes = 0;
        let tables = query.steps.iter().map(|step| &step.table);
        let places = Vec::from_iter(tables.flat_map(|table| table.deferred.iter().map(|at| table.at + at)));
        for place in places {
            let Datum::Int8(number) = row[place] else { continue };
            self.cx.cancel.check()?;
            let Deferred { codec, key, row: stored, columns, places } = &self.deferred[number as usize];
            let mut values = vec![Datum::Null; codec.width()];
            ValueSource::View(&self.view).decode(codec, (key, stored), columns, &mut values).await?;
            bytes += values.iter().map(bytes_of).sum::<usize>();
            for (column, place) in columns.iter().zip(places) {
                row[*place] = std::mem::replace(&mut values[*column], Datum::Null);
            }
        }
        Ok(bytes)
    }
}
