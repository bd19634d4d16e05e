//! Evaluates expressions over as many rows as give a batch of bounded size.
//!
//! The size of a function's results is known only while it computes them, and DataFusion's expressions return all rows or none. So
//! a function gives up when its column grows too large (`check_column`), and the `Slicer` tries again with fewer rows.

use super::size::BATCH_BYTES;
use datafusion::arrow::array::{Array, ArrayRef, RecordBatch};
use datafusion::arrow::compute::concat;
use datafusion::common::Result as DfResult;
use sql_types::{Result, SqlError};
use std::cell::Cell;

/// What the functions have reported during the evaluation of one slice.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Columns {
    Small,
    Large,
    /// One was too large after this many rows.
    TooLarge(usize),
}

thread_local! {
    /// It is `None` where nobody would try again.
    static COLUMNS: Cell<Option<Columns>> = const { Cell::new(None) };
}

/// A function calls this before it computes a row, with the rows and bytes of its column so far.
#[inline]
pub(super) fn check_column(rows: usize, bytes: usize) -> Result<()> {
    if bytes < BATCH_BYTES / 2 || COLUMNS.get().is_none() {
        return Ok(());
    }
    let fits = bytes <= 2 * BATCH_BYTES;
    COLUMNS.set(Some(if fits { Columns::Large } else { Columns::TooLarge(rows) }));
    if fits { Ok(()) } else { Err(SqlError::internal("a column is too large for one batch")) }
}

/// Evaluates a predicate for all rows, in slices unless its caller makes those. DataFusion's joins pass whole batches to their filters.
pub(super) fn test_in_slices(
    batch: &RecordBatch,
    test: impl Fn(&RecordBatch) -> DfResult<ArrayRef>,
) -> DfResult<ArrayRef> {
    if COLUMNS.get().is_some() {
        return test(batch);
    }
    let mut slicer = Slicer::new(false);
    let (first, mut rest) = slicer.first(batch, &test)?;
    if rest.is_none() {
        return Ok(first);
    }
    let mut parts = vec![first];
    while let Some(batch) = rest {
        let (part, later) = slicer.first(&batch, &test)?;
        parts.push(part);
        rest = later;
    }
    let parts: Vec<&dyn Array> = parts.iter().map(|part| &**part).collect();
    Ok(concat(&parts)?)
}

/// Restores the thread's state, even after a panic.
struct Restore(Option<Columns>);

impl Drop for Restore {
    fn drop(&mut self) {
        COLUMNS.set(self.0);
    }
}

pub(super) struct Slicer {
    max_rows: usize,
    /// A slice with an error is halved until it succeeds or has one row.
    is_up_to_error: bool,
}

impl Slicer {
    pub(super) fn new(is_up_to_error: bool) -> Slicer {
        Slicer { max_rows: usize::MAX, is_up_to_error }
    }

    /// Returns the result for the first rows of a batch, and the other rows.
    pub(super) fn first<T>(
        &mut self,
        batch: &RecordBatch,
        evaluate: impl Fn(&RecordBatch) -> DfResult<T>,
    ) -> DfResult<(T, Option<RecordBatch>)> {
        loop {
            let (all, rows) = (batch.num_rows(), batch.num_rows().min(self.max_rows));
            let _restore = Restore(COLUMNS.replace(Some(Columns::Small)));
            let result = if rows == all { evaluate(batch) } else { evaluate(&batch.slice(0, rows)) };
            self.max_rows = match (result, COLUMNS.get()) {
                (Ok(result), columns) => {
                    if columns == Some(Columns::Small) && rows == self.max_rows {
                        self.max_rows *= 2;
                    }
                    return Ok((result, (rows < all).then(|| batch.slice(rows, all - rows))));
                }
                (Err(_), Some(Columns::TooLarge(fitting))) if rows > 1 => fitting.min(rows).div_ceil(2),
                (Err(_), _) if rows > 1 && self.is_up_to_error => rows / 2,
                (Err(error), _) => return Err(error),
            };
        }
    }
}
