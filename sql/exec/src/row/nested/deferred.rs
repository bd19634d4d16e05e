//! Decodes stored rows, and leaves the columns of `NestedTable::deferred` until a row reaches the select list. Till then the first
//! of them holds the row's number among the statement's `DeferredRows`, as a `bigint`, which no such column is.

use super::scan::{Tuple, stored_tuple};
use super::{Found, MAX_BYTES, Row, Search};
use crate::row::select::decode_and_test;
use smallvec::SmallVec;
use sql_plan::plan::{NestedQuery, NestedSource, NestedTable, TableRead};
use sql_plan::table::is_out_of_line;
use sql_runtime::access::out_of_line::{ValueSource, decode_without};
use sql_runtime::resources::bytes_of;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use txn::KvBlock;

/// Copying a row only pays if it is dropped later. So wide rows are deferred once more than `MIN_READ` have been read, and while
/// at most one in `MIN_DROPPED` has reached a select list.
const MIN_READ: usize = 32;
const MIN_DROPPED: usize = 3;

type Columns = SmallVec<usize, 16>;

/// A key and its stored row.
type Stored<'r> = (&'r [u8], &'r [u8]);

#[derive(Default)]
pub(super) struct DeferredRows {
    rows: KvBlock,
    tables: Vec<Oid>,
    /// Wide rows that have passed the filter of their read, and rows that have been completed.
    read: usize,
    completed: usize,
}

impl DeferredRows {
    pub(super) fn is_in_use(&self) -> bool {
        self.read > 0 || !self.tables.is_empty()
    }
}

impl Search<'_, '_> {
    /// Decodes `columns` of a row that has them in line, and returns whether it passes the filter of its read.
    #[inline]
    pub(super) fn decode_if_passes(
        &mut self,
        (table, read): (&NestedTable, &TableRead),
        columns: &[usize],
        stored: Stored<'_>,
        row: &Row,
        values: &mut [Datum],
    ) -> Found<bool> {
        if table.deferred.is_wide {
            return self.decode_wide((table, read), columns, stored, row, values);
        }
        Ok(decode_and_test(read, columns, stored, &self.over(row), values)?)
    }

    #[inline(never)]
    fn decode_wide(
        &mut self,
        (table, read): (&NestedTable, &TableRead),
        columns: &[usize],
        stored: Stored<'_>,
        row: &Row,
        values: &mut [Datum],
    ) -> Found<bool> {
        let defers = self.deferred.read > MIN_READ + MIN_DROPPED * self.deferred.completed
            && self.bytes < MAX_BYTES / 4
            && self.may_skip_columns();
        let others = defers.then(|| positions(read, &table.deferred.others));
        let passes =
            decode_and_test(read, others.as_deref().unwrap_or(columns), stored, &self.over(row), values)?;
        self.deferred.read += usize::from(passes);
        if passes && defers {
            self.defer((table, read), stored, values)?;
        }
        Ok(passes)
    }

    /// A stored row with a wanted value out of line, if it passes the filter of its read.
    pub(super) async fn fetched_tuple(
        &mut self,
        (table, read): (&NestedTable, &TableRead),
        stored: Stored<'_>,
        row: &Row,
        values: &mut [Datum],
    ) -> Found<Option<Tuple>> {
        self.cx.cancel.check()?;
        let (mut skipped, mut defers) = (Columns::new(), false);
        if self.may_skip_columns() {
            skipped = positions(read, &table.deferred.columns);
            defers = is_out_of_line(stored.1, &skipped);
            skipped.extend(&read.null_tested);
        }
        if !decode_without(read, &skipped, &self.view, stored, &self.over(row), values).await? {
            return Ok(None);
        }
        if defers {
            self.defer((table, read), stored, values)?;
        }
        Ok(Some(stored_tuple((table, read), stored.0, values)?))
    }

    /// A sample of EXPLAIN shows the whole rows of each step.
    fn may_skip_columns(&self) -> bool {
        self.measurements.max_sample() == 0
    }

    fn defer(
        &mut self,
        (table, read): (&NestedTable, &TableRead),
        (key, row): Stored<'_>,
        values: &mut [Datum],
    ) -> Found<()> {
        values[read.wanted[table.deferred.columns[0]]] = Datum::Int8(self.deferred.tables.len() as i64);
        self.deferred.rows.push(key, row);
        self.deferred.tables.push(read.codec.table.oid);
        self.hold_bytes(key.len() + row.len())
    }

    /// Completes a joined row for the select list. Returns the bytes of the out-of-line values that it has gained.
    pub(super) async fn complete(&mut self, query: &NestedQuery, row: &mut Row) -> Result<usize> {
        let mut bytes = 0;
        for table in query.steps.iter().map(|step| &*step.table) {
            let Some(first) = table.deferred.columns.first() else { continue };
            self.deferred.completed += usize::from(table.deferred.is_wide);
            let Datum::Int8(number) = row[table.at + first] else { continue };
            let (DeferredRows { rows, tables, .. }, number) = (&self.deferred, number as usize);
            let child_table;
            let read = match &table.source {
                NestedSource::Stored(read) => read,
                NestedSource::PartitionTree(tree) => {
                    child_table = tree.child_table(tables[number], self.call.catalog)?;
                    &child_table.read
                }
                _ => return Err(SqlError::internal("deferred columns of no table")),
            };
            let (stored, columns) =
                ((rows.key(number), rows.row(number)), positions(read, &table.deferred.columns));
            let mut values = vec![Datum::Null; read.codec.width()];
            if is_out_of_line(stored.1, &columns) {
                self.cx.cancel.check()?;
                Box::pin(ValueSource::View(&self.view).decode(&read.codec, stored, &columns, &mut values))
                    .await?;
                bytes += values.iter().map(bytes_of).sum::<usize>();
            } else {
                read.codec.decode(stored.0, stored.1, &columns, &mut values)?;
            }
            for (column, at) in columns.iter().zip(&table.deferred.columns) {
                row[table.at + at] = std::mem::replace(&mut values[*column], Datum::Null);
            }
        }
        Ok(bytes)
    }
}

/// The positions in its table of some of a read's wanted columns.
fn positions(read: &TableRead, places: &[usize]) -> Columns {
    places.iter().map(|at| read.wanted[*at]).collect()
}
