//! The bounds of a column's values in one segment, in Arrow's order.

use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, AsArray};
use arrow::compute::{max, min};
use arrow::datatypes::{DataType, Int16Type, Int32Type, Int64Type, UInt32Type};

use crate::key::prefix_end;

/// Bytes of a bound: all zones are in memory.
const MAX_LENGTH: usize = 32;

/// No value lies below the first or above the second.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Zone {
    /// The type has no bounds, or the column no values.
    Unknown,
    Integers(i64, i64),
    Bytes(Vec<u8>, Vec<u8>),
}

impl Zone {
    pub fn of(batches: &[ArrayRef]) -> Zone {
        let all = batches.iter();
        let zone = match batches.first().map(|batch| batch.data_type()) {
            Some(DataType::Int16) => integers::<Int16Type>(batches),
            Some(DataType::Int32) => integers::<Int32Type>(batches),
            Some(DataType::Int64) => integers::<Int64Type>(batches),
            Some(DataType::UInt32) => integers::<UInt32Type>(batches),
            Some(DataType::Utf8View) => {
                bytes(all.flat_map(|b| b.as_string_view()).flatten().map(str::as_bytes))
            }
            Some(DataType::BinaryView) => bytes(all.flat_map(|b| b.as_binary_view()).flatten()),
            Some(DataType::FixedSizeBinary(_)) => bytes(all.flat_map(|b| b.as_fixed_size_binary()).flatten()),
            _ => None,
        };
        zone.unwrap_or(Zone::Unknown)
    }
}

fn integers<T: ArrowPrimitiveType<Native: Into<i64>>>(batches: &[ArrayRef]) -> Option<Zone> {
    let lowest =
        batches.iter().filter_map(|batch| min(batch.as_primitive::<T>())).map(Into::<i64>::into).min()?;
    let highest =
        batches.iter().filter_map(|batch| max(batch.as_primitive::<T>())).map(Into::<i64>::into).max()?;
    Some(Zone::Integers(lowest, highest))
}

fn bytes<'v>(mut values: impl Iterator<Item = &'v [u8]>) -> Option<Zone> {
    let first = values.next()?;
    let (lowest, highest) =
        values.fold((first, first), |(lowest, highest), value| (lowest.min(value), highest.max(value)));
    let above = match highest.len() > MAX_LENGTH {
        true => Some(prefix_end(&highest[..MAX_LENGTH])).filter(|end| !end.is_empty())?,
        false => highest.to_vec(),
    };
    Some(Zone::Bytes(lowest[..lowest.len().min(MAX_LENGTH)].to_vec(), above))
}
