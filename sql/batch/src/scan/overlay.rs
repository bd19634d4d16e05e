//! Updated rows in their places among a segment's. An update leaves most columns as they were, and those are not copied.

use super::packed::unpack;
use super::scan_filter::of_arrow;
use crate::leaf::BATCH_ROWS;
use datafusion::arrow::array::{Array, ArrayRef, UInt32Array};
use datafusion::arrow::compute::{interleave, take};
use sql_types::Result;
use std::sync::Arc;

/// A column's batches with `values` at the ascending `places`.
pub(super) fn overlay(
    batches: Arc<[ArrayRef]>,
    places: &[usize],
    values: &ArrayRef,
) -> Result<Arc<[ArrayRef]>> {
    let (mut laid, mut taken) = (None, 0);
    for places in places.chunk_by(|a, b| a / BATCH_ROWS == b / BATCH_ROWS) {
        let (at, rows) = (places[0] / BATCH_ROWS, places.iter().map(|place| (place % BATCH_ROWS) as u32));
        let (rows, values) = (UInt32Array::from_iter_values(rows), values.slice(taken, places.len()));
        taken += places.len();
        // Arrow compares bytes here: -0 is not 0.
        if unpack(take(&batches[at], &rows, None).map_err(of_arrow)?, values.data_type())?.to_data()
            == values.to_data()
        {
            continue;
        }
        let mut sources: Vec<_> = (0..batches[at].len()).map(|row| (0, row)).collect();
        rows.values().iter().enumerate().for_each(|(value, row)| sources[*row as usize] = (1, value));
        laid.get_or_insert_with(|| batches.to_vec())[at] =
            interleave(&[&unpack(batches[at].clone(), values.data_type())?, &values], &sources)
                .map_err(of_arrow)?;
    }
    Ok(laid.map_or(batches, Arc::from))
}

#[cfg(test)]
mod tests {
    use super::*;
    use datafusion::arrow::array::{AsArray, Float64Array};
    use datafusion::arrow::datatypes::Float64Type;

    #[test]
    fn only_batches_with_other_bytes_are_copied() {
        let floats = |values: Vec<Option<f64>>| Arc::new(Float64Array::from(values)) as ArrayRef;
        let batches: Arc<[ArrayRef]> =
            [BATCH_ROWS, BATCH_ROWS, 3].map(|rows| floats(vec![Some(0.0); rows])).into();
        let (places, zero) = ([7, 2 * BATCH_ROWS, 2 * BATCH_ROWS + 2], Some(0.0));
        assert!(Arc::ptr_eq(&overlay(batches.clone(), &places, &floats(vec![zero; 3])).unwrap(), &batches));
        let laid = overlay(batches.clone(), &places, &floats(vec![Some(-0.0), zero, zero])).unwrap();
        assert!(laid[0].as_primitive::<Float64Type>().value(7).is_sign_negative());
        let laid = overlay(batches.clone(), &places, &floats(vec![zero, None, Some(2.0)])).unwrap();
        assert!(Arc::ptr_eq(&laid[1], &batches[1]));
        assert_eq!(&laid[2], &floats(vec![None, zero, Some(2.0)]));
    }
}
