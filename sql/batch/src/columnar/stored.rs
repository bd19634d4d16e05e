//! How a column's values lie in a segment. Format 0: as the executor has them. Format 1 + s: numerics that are all short and of
//! scale s, as their units; those take a fraction of the bytes.

use crate::decimal::units;
use datafusion::arrow::array::{Array, ArrayRef, AsArray, BinaryViewArray, Int64Array};
use sql_runtime::resources::error::from_df;
use sql_types::{Oid, Result};
use std::sync::Arc;

/// The format of values that are stored as they are.
pub(crate) const PLAIN: u8 = 0;

/// The format and the batches to write.
pub(super) fn to_file(ty: Oid, batches: Vec<ArrayRef>) -> (u8, Vec<ArrayRef>) {
    let short = (ty == Oid::NUMERIC).then(|| as_units(&batches)).flatten();
    short.unwrap_or((PLAIN, batches))
}

fn as_units(batches: &[ArrayRef]) -> Option<(u8, Vec<ArrayRef>)> {
    let (mut scale, mut all) = (None, Vec::<ArrayRef>::new());
    for batch in batches {
        let batch = batch.as_binary_view_opt()?;
        let mut counts = vec![0; batch.len()];
        for row in (0..batch.len()).filter(|row| batch.is_valid(*row)) {
            counts[row] =
                units(batch.views()[row]).filter(|own| own.scale == *scale.get_or_insert(own.scale))?.count;
        }
        all.push(Arc::new(Int64Array::new(counts.into(), batch.nulls().cloned())));
    }
    Some((scale?.checked_add(1)?, all))
}

/// The scale of the units that a format has.
pub(crate) fn scale_of(format: u8) -> Option<u8> {
    format.checked_sub(1)
}

/// A batch that has been read in the plain format, as the executor wants it.
pub(crate) fn from_plain(ty: Oid, batch: ArrayRef) -> Result<ArrayRef> {
    let (Oid::NUMERIC, Some(plain), Some(nulls)) = (ty, batch.as_binary_view_opt(), batch.nulls()) else {
        return Ok(batch);
    };
    // The place of a null must not look like a number (`decimal::units`).
    let mut views = plain.views().to_vec();
    (!nulls.inner()).set_indices().for_each(|row| views[row] = 0);
    let array = BinaryViewArray::try_new(views.into(), plain.data_buffers().to_vec(), Some(nulls.clone()));
    Ok(Arc::new(array.map_err(|e| from_df(e.into()))?))
}
