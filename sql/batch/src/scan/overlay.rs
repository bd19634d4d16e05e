//! Updated rows in their places among a segment's. An update leaves most columns as they were, and those are not copied.

use super::scan_filter::of_arrow;
use crate::Result;
use crate::leaf::BATCH_ROWS;
use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::arrow::compute::interleave;
use std::sync::Arc;

/// A column's batches with `values` at the ascending `places`.
pub(super) fn overlay(
    batches: Arc<[ArrayRef]>,
    places: &[usize],
    values: &ArrayRef,
) -> Result<Arc<[ArrayRef]>> {
    let arrays: Vec<&dyn Array> = batches.iter().map(AsRef::as_ref).collect();
    let filed: Vec<_> = places.iter().map(|place| (place / BATCH_ROWS, place % BATCH_ROWS)).collect();
    // Arrow compares bytes here: -0 is not 0.
    if interleave(&arrays, &filed).map_err(of_arrow)?.to_data() == values.to_data() {
        return Ok(batches);
    }
    let (mut laid, mut taken) = (batches.to_vec(), 0);
    for of_batch in filed.chunk_by(|(a, _), (b, _)| a == b) {
        let batch = &mut laid[of_batch[0].0];
        let mut sources: Vec<_> = (0..batch.len()).map(|row| (0, row)).collect();
        for (_, row) in of_batch {
            sources[*row] = (1, taken);
            taken += 1;
        }
        *batch = interleave(&[batch.as_ref(), values.as_ref()], &sources).map_err(of_arrow)?;
    }
    Ok(laid.into())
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
