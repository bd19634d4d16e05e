//! The size of batches. Long values are views into buffers that a batch may share with many others: it keeps those alive, and
//! DataFusion's operators count them again for each batch.

use datafusion::arrow::array::{ArrayRef, AsArray, GenericByteViewArray, RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::{ByteViewType, DataType};
use datafusion::common::Result as DfResult;
use std::sync::Arc;

/// Without the parts of its buffers that belong to other batches.
pub(super) fn bytes_of_rows(batch: &RecordBatch) -> usize {
    let of_column = |column: &ArrayRef| {
        let viewed = match column.data_type() {
            DataType::Utf8View => column.as_string_view().total_buffer_bytes_used(),
            DataType::BinaryView => column.as_binary_view().total_buffer_bytes_used(),
            _ => {
                let sliced = column.to_data().get_slice_memory_size();
                return sliced.unwrap_or_else(|_| column.get_array_memory_size());
            }
        };
        viewed + column.len() * size_of::<u128>()
    };
    batch.columns().iter().map(of_column).sum()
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
    let mut left = vec![batch];
    std::iter::from_fn(move || {
        let mut first = left.pop()?;
        while first.num_rows() > 1 && bytes_of_rows(&first) > max {
            let half = first.num_rows() / 2;
            left.push(first.slice(half, first.num_rows() - half));
            first = first.slice(0, half);
        }
        Some(compacted(&first))
    })
}
