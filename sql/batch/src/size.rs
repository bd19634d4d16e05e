//! The size of batches. Long values are views into buffers that a batch may share with many others: it keeps those alive, and
//! DataFusion's operators count them again for each batch.

use datafusion::arrow::array::{ArrayRef, AsArray, GenericByteViewArray, RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::BatchCoalescer;
use datafusion::arrow::datatypes::{ByteViewType, DataType, SchemaRef};
use datafusion::common::Result as DfResult;
use std::sync::Arc;

/// A batch ends when its long values take this many bytes, however few its rows.
pub(super) const BATCH_BYTES: usize = 2 << 20;

/// Returns the bytes of a column's long values, and those of the buffers that they lie in.
fn viewed_bytes(column: &ArrayRef) -> (usize, usize) {
    fn of<T: ByteViewType>(views: &GenericByteViewArray<T>) -> (usize, usize) {
        match views.data_buffers().iter().map(|buffer| buffer.len()).sum() {
            0 => (0, 0),
            buffers => (views.total_buffer_bytes_used(), buffers),
        }
    }
    column.as_string_view_opt().map(of).or_else(|| column.as_binary_view_opt().map(of)).unwrap_or_default()
}

fn fixed_bytes(batch: &RecordBatch) -> usize {
    let width = |column: &ArrayRef| match column.data_type() {
        DataType::Boolean => 1,
        other => other.primitive_width().unwrap_or(size_of::<u128>()),
    };
    batch.num_rows() * batch.columns().iter().map(width).sum::<usize>()
}

/// Returns the size of a batch if each row had its own copy of its values.
pub(super) fn bytes_of_rows(batch: &RecordBatch) -> usize {
    fixed_bytes(batch) + batch.columns().iter().map(|column| viewed_bytes(column).0).sum::<usize>()
}

/// Returns the bytes of a batch's long values once it is `compacted`. Rows may share a value.
pub(super) fn long_bytes(batch: &RecordBatch) -> usize {
    batch.columns().iter().map(viewed_bytes).map(|(values, buffers)| values.min(buffers)).sum()
}

/// Returns the size of a batch once it is `compacted`.
pub(super) fn held_bytes(batch: &RecordBatch) -> usize {
    fixed_bytes(batch) + long_bytes(batch)
}

/// Without the bytes of long values that the batch shares with others.
pub(super) fn compacted(batch: &RecordBatch) -> DfResult<RecordBatch> {
    let compact = |column: &ArrayRef| match column.data_type() {
        DataType::Utf8View if has_unused_bytes(column.as_string_view()) => {
            Arc::new(column.as_string_view().gc()) as ArrayRef
        }
        DataType::BinaryView if has_unused_bytes(column.as_binary_view()) => {
            Arc::new(column.as_binary_view().gc())
        }
        _ => column.clone(),
    };
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    Ok(RecordBatch::try_new_with_options(
        batch.schema(),
        batch.columns().iter().map(compact).collect(),
        &options,
    )?)
}

fn has_unused_bytes<T: ByteViewType>(views: &GenericByteViewArray<T>) -> bool {
    let mut sizes = views.data_buffers().iter().map(|buffer| buffer.capacity().max(buffer.len()));
    sizes.try_fold(views.total_buffer_bytes_used(), usize::checked_sub).is_none()
}

/// Compacted batches of at most `max` bytes, or of one row.
pub(super) fn split(batch: RecordBatch, max: usize) -> impl Iterator<Item = DfResult<RecordBatch>> {
    split_by(batch, max, bytes_of_rows).map(|part| compacted(&part))
}

/// Returns slices whose `size` is at most `max`. A larger one has one row, or its rows share most of their bytes.
pub(super) fn split_by(
    batch: RecordBatch,
    max: usize,
    size: fn(&RecordBatch) -> usize,
) -> impl Iterator<Item = RecordBatch> {
    let mut left = vec![batch];
    std::iter::from_fn(move || {
        let mut first = left.pop()?;
        while let (rows @ 2.., bytes) = (first.num_rows(), size(&first))
            && bytes > max
        {
            let (front, back) = (first.slice(0, rows / 2), first.slice(rows / 2, rows - rows / 2));
            if size(&front) + size(&back) > bytes + bytes / 2 {
                break;
            }
            left.push(back);
            first = front;
        }
        Some(first)
    })
}

/// Joins small batches, up to a number of rows or to `BATCH_BYTES`.
pub(super) struct Coalescer {
    batches: BatchCoalescer,
    max_rows: usize,
    buffered_bytes: usize,
}

impl Coalescer {
    pub(super) fn new(schema: SchemaRef, max_rows: usize) -> Coalescer {
        Coalescer { batches: BatchCoalescer::new(schema, max_rows), max_rows, buffered_bytes: 0 }
    }

    /// Does not copy batches that are more than half full.
    pub(super) fn passing_large(mut self) -> Coalescer {
        self.batches.set_biggest_coalesce_batch_size(Some(self.max_rows / 2));
        self
    }

    pub(super) fn push(&mut self, batch: RecordBatch) -> DfResult<()> {
        let (rows, bytes, before) = (batch.num_rows(), long_bytes(&batch), self.batches.get_buffered_rows());
        self.batches.push_batch(batch)?;
        self.buffered_bytes = match self.batches.get_buffered_rows() {
            all if all == before + rows => self.buffered_bytes + bytes,
            last => bytes * last / rows.max(1),
        };
        if self.buffered_bytes >= BATCH_BYTES { self.flush() } else { Ok(()) }
    }

    pub(super) fn flush(&mut self) -> DfResult<()> {
        self.buffered_bytes = 0;
        Ok(self.batches.finish_buffered_batch()?)
    }

    pub(super) fn pop(&mut self) -> Option<RecordBatch> {
        self.batches.next_completed_batch()
    }
}
