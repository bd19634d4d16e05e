//! The columns of a segment as the cache holds them. Scans mostly wait for memory, so integers take no more bytes than their batch
//! needs, numerics of one scale are such integers, and strings with few distinct values are codes of one byte. Only the rows that pass
//! a scan's filter are unpacked.

use super::scan_filter::of_arrow;
use crate::columnar::stored;
use crate::decimal::NumericBuilder;
use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, DictionaryArray, GenericByteViewArray, PrimitiveArray, UInt8Array,
};
use datafusion::arrow::compute::{interleave, take};
use datafusion::arrow::datatypes::{
    ArrowPrimitiveType, ByteViewType, DataType, Decimal32Type, Decimal64Type, DecimalType, Int16Type,
    Int32Type, Int64Type, UInt8Type,
};
use rustc_hash::{FxBuildHasher, FxHashMap};
use sql_types::types::numeric::units::Units;
use sql_types::{Oid, Result, SqlError};
use std::hash::BuildHasher;
use std::sync::Arc;

/// The codes of a column's rows, none of them null, and the distinct values, one of which may be.
pub(super) type Coded = DictionaryArray<UInt8Type>;

/// Slots of the cache that spares `coded` most lookups.
const RECENT_VIEWS: usize = 1024;
/// In that cache. They would be of strings that end beyond 4 GiB.
const NO_VIEW: u128 = u128::MAX;
const NULL_VIEW: u128 = u128::MAX - 1;

/// Packs the batches of one column of a file.
pub(super) fn pack(ty: Oid, format: u8, batches: Vec<ArrayRef>) -> Result<Vec<ArrayRef>> {
    if let Some(scale) = stored::scale_of(format) {
        return batches.iter().map(|batch| as_decimals(batch, scale)).collect();
    }
    let batches = batches.into_iter().map(|batch| Ok(narrowed(stored::from_plain(ty, batch)?)));
    let batches = batches.collect::<Result<Vec<_>>>()?;
    let texts: Option<Vec<_>> = batches.iter().map(|batch| batch.as_string_view_opt()).collect();
    let bytes: Option<Vec<_>> = batches.iter().map(|batch| batch.as_binary_view_opt()).collect();
    let coded = match (texts, bytes) {
        (Some(texts), _) => coded(&texts)?,
        (_, Some(bytes)) if ty != Oid::NUMERIC => coded(&bytes)?,
        _ => None,
    };
    Ok(coded.unwrap_or(batches))
}

/// Integers as the narrowest type that holds them all.
fn narrowed(batch: ArrayRef) -> ArrayRef {
    fn of<T: ArrowPrimitiveType<Native: Into<i64>>>(values: &PrimitiveArray<T>) -> Option<ArrayRef> {
        let magnitude = values
            .values()
            .iter()
            .map(|value| (*value).into())
            .fold(0, |all, value: i64| all | value ^ value >> 63);
        if magnitude <= i16::MAX.into() {
            return Some(Arc::new(values.unary::<_, Int16Type>(|value| value.into() as i16)));
        }
        let is_narrower = magnitude <= i32::MAX.into() && size_of::<T::Native>() > size_of::<i32>();
        is_narrower.then(|| Arc::new(values.unary::<_, Int32Type>(|value| value.into() as i32)) as ArrayRef)
    }
    let narrow = batch
        .as_primitive_opt::<Int64Type>()
        .and_then(of)
        .or_else(|| of(batch.as_primitive_opt::<Int32Type>()?));
    narrow.unwrap_or(batch)
}

/// Arrow's decimals only carry the scale here.
fn as_decimals(counts: &ArrayRef, scale: u8) -> Result<ArrayRef> {
    let counts = counts.as_primitive_opt::<Int64Type>();
    let counts = counts.ok_or_else(|| SqlError::internal("units of another Arrow type"))?;
    Ok(if counts.values().iter().fold(0, |all, count| all | count ^ count >> 63) <= i32::MAX.into() {
        let narrow = counts.unary::<_, Decimal32Type>(|count| count as i32);
        Arc::new(narrow.with_data_type(DataType::Decimal32(Decimal32Type::MAX_PRECISION, scale as i8)))
    } else {
        let wide = counts.reinterpret_cast::<Decimal64Type>();
        Arc::new(wide.with_data_type(DataType::Decimal64(Decimal64Type::MAX_PRECISION, scale as i8)))
    })
}

/// `None`: there are too many distinct values.
fn coded<T: ByteViewType>(batches: &[&GenericByteViewArray<T>]) -> Result<Option<Vec<ArrayRef>>> {
    let (mut by_value, mut firsts) = (FxHashMap::<Option<&[u8]>, u8>::default(), vec![]);
    let mut all = Vec::with_capacity(batches.len());
    for (at, batch) in batches.iter().enumerate() {
        // A file's dictionary gives equal values equal views, which are cheaper to look up.
        let (mut recent, mut codes) = (vec![(NO_VIEW, 0); RECENT_VIEWS], vec![0; batch.len()]);
        let nulls = batch.nulls();
        for (row, (view, slot)) in batch.views().iter().zip(&mut codes).enumerate() {
            let is_valid = nulls.is_none_or(|nulls| nulls.is_valid(row));
            let view = if is_valid { *view } else { NULL_VIEW };
            let known = &mut recent[FxBuildHasher.hash_one(view) as usize % RECENT_VIEWS];
            if known.0 == view {
                *slot = known.1;
                continue;
            }
            let value = is_valid.then(|| AsRef::<[u8]>::as_ref(batch.value(row)));
            let Some(code) = by_value.get(&value).copied().or(u8::try_from(firsts.len()).ok()) else {
                return Ok(None);
            };
            if by_value.insert(value, code).is_none() {
                firsts.push((at, row));
            }
            (*known, *slot) = ((view, code), code);
        }
        all.push(UInt8Array::from(codes));
    }
    if firsts.is_empty() {
        return Ok(None);
    }
    let sources: Vec<&dyn Array> = batches.iter().map(|batch| *batch as &dyn Array).collect();
    let values = interleave(&sources, &firsts).map_err(of_arrow)?;
    let values: ArrayRef = Arc::new(values.as_byte_view::<T>().gc());
    Ok(Some(all.into_iter().map(|codes| Arc::new(Coded::new(codes, values.clone())) as ArrayRef).collect()))
}

/// Returns a column as the executor wants it, which is of type `ty`. It need not be packed.
pub(super) fn unpack(column: ArrayRef, ty: &DataType) -> Result<ArrayRef> {
    fn wider<T: ArrowPrimitiveType, W: ArrowPrimitiveType<Native: From<T::Native>>>(
        column: &ArrayRef,
    ) -> ArrayRef {
        Arc::new(column.as_primitive::<T>().unary::<_, W>(W::Native::from))
    }
    match column.data_type() {
        DataType::Int16 if *ty == DataType::Int32 => Ok(wider::<Int16Type, Int32Type>(&column)),
        DataType::Int16 if *ty == DataType::Int64 => Ok(wider::<Int16Type, Int64Type>(&column)),
        DataType::Int32 if *ty == DataType::Int64 => Ok(wider::<Int32Type, Int64Type>(&column)),
        DataType::Decimal32(_, scale) => numerics(column.as_primitive::<Decimal32Type>(), *scale as u8),
        DataType::Decimal64(_, scale) => numerics(column.as_primitive::<Decimal64Type>(), *scale as u8),
        DataType::Dictionary(..) => {
            let coded = column.as_dictionary::<UInt8Type>();
            take(coded.values(), coded.keys(), None).map_err(of_arrow)
        }
        _ => Ok(column),
    }
}

fn numerics<T: ArrowPrimitiveType<Native: Into<i64>>>(
    counts: &PrimitiveArray<T>,
    scale: u8,
) -> Result<ArrayRef> {
    let mut values = NumericBuilder::with_capacity(counts.len());
    values.extend_short(counts.values().iter().map(|count| Units { count: (*count).into(), scale }));
    if let Some(valid) = counts.nulls() {
        (!valid.inner()).set_indices().for_each(|row| values.clear(row));
    }
    values.finish(counts.nulls().cloned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decimal::view;
    use datafusion::arrow::array::{Int64Array, StringViewArray};

    #[test]
    fn strings_are_coded_while_a_byte_tells_them_apart() {
        for (distinct, is_coded) in [(1, true), (255, true), (256, false)] {
            let text = |row: usize| {
                (!row.is_multiple_of(1000)).then(|| format!("{:0>1$}", row % distinct, row % distinct % 20))
            };
            let batches: Vec<ArrayRef> = [0..600, 600..601, 601..2000]
                .map(|rows| Arc::new(StringViewArray::from_iter(rows.map(text))) as ArrayRef)
                .into();
            for (packed, batch) in
                pack(Oid::TEXT, stored::PLAIN, batches.clone()).unwrap().into_iter().zip(&batches)
            {
                assert_eq!(packed.as_any().is::<Coded>(), is_coded, "{distinct}");
                assert_eq!(&unpack(packed, batch.data_type()).unwrap(), batch);
            }
        }
    }

    #[test]
    fn integers_take_the_bytes_that_they_need() {
        for (value, bytes) in
            [(-32_768, 2), (32_768, 4), (-32_769, 4), (-1 << 31, 4), (1 << 31, 8), (i64::MIN, 8)]
        {
            let column: ArrayRef = Arc::new(Int64Array::from(vec![Some(7), None, Some(value)]));
            let packed = pack(Oid::INT8, stored::PLAIN, vec![column.clone()]).unwrap().remove(0);
            assert_eq!(packed.data_type().primitive_width(), Some(bytes));
            assert_eq!(&unpack(packed, &DataType::Int64).unwrap(), &column);
        }
    }

    #[test]
    fn units_keep_their_count_and_a_null_is_no_number() {
        for (count, bytes) in [(i64::from(i32::MIN), 4), (i64::from(i32::MAX) + 1, 8), (i64::MIN, 8)] {
            let counts = Arc::new(Int64Array::from(vec![Some(count), None]));
            let packed = pack(Oid::NUMERIC, 1 + 18, vec![counts]).unwrap().remove(0);
            assert_eq!(packed.data_type().primitive_width(), Some(bytes));
            let column = unpack(packed, &DataType::BinaryView).unwrap();
            assert_eq!(column.as_binary_view().views()[..], [view(Units { count, scale: 18 }), 0]);
            assert!(column.is_null(1));
        }
    }
}
