//! Dictionary encoding of a column with few distinct values, such as an enum or an array of tags. What is computed row by row then
//! runs once for each of them.

use datafusion::arrow::array::{Array, ArrayRef, AsArray, GenericByteViewArray, UInt32Array};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{ByteViewType, DataType};
use rustc_hash::FxHashMap;
use sql_runtime::resources::error::from_df;
use sql_types::Result;

/// A shorter column is not encoded.
const MIN_ROWS: usize = 32;
/// Nor is one with a longer value.
const MAX_VALUE_BYTES: usize = 256;
/// Encoding stops when the distinct values exceed this number plus a quarter of the rows so far.
const FREE_VALUES: usize = 256;
/// Slots of the cache in front of the hash table.
const SLOTS: usize = 256;

/// Applies a function that maps each row by itself. It gets the distinct values in the order of their first rows, so it fails as it
/// would on the whole column.
pub(super) fn map_distinct(
    column: &ArrayRef,
    map: impl FnOnce(&ArrayRef) -> Result<ArrayRef>,
) -> Result<ArrayRef> {
    let dictionary = match column.data_type() {
        _ if column.len() < MIN_ROWS => None,
        DataType::BinaryView => Dictionary::of(column.as_binary_view()),
        DataType::Utf8View => Dictionary::of(column.as_string_view()),
        _ => None,
    };
    let Some(Dictionary { first_rows, codes }) = dictionary else { return map(column) };
    let taken = |values: &ArrayRef, at: Vec<u32>| {
        take(values, &UInt32Array::from(at), None).map_err(|error| from_df(error.into()))
    };
    taken(&map(&taken(column, first_rows)?)?, codes)
}

struct Dictionary {
    /// The first row with each distinct value. Null is a value too.
    first_rows: Vec<u32>,
    /// Each row's position in `first_rows`.
    codes: Vec<u32>,
}

impl Dictionary {
    /// `None`: too few values repeat.
    fn of<T: ByteViewType>(column: &GenericByteViewArray<T>) -> Option<Dictionary> {
        let (mut first_rows, mut codes) = (vec![], Vec::with_capacity(column.len()));
        let mut known = FxHashMap::<Option<&[u8]>, u32>::default();
        let mut recent = [None::<(&[u8], u32)>; SLOTS];
        for (row, (value, view)) in column.iter().zip(column.views()).enumerate() {
            let (value, slot) = (value.map(AsRef::<[u8]>::as_ref), &mut recent[slot_of(*view)]);
            if let Some((last, code)) = *slot
                && value == Some(last)
            {
                codes.push(code);
                continue;
            }
            if value.is_some_and(|bytes| bytes.len() > MAX_VALUE_BYTES)
                || first_rows.len() > FREE_VALUES + row / 4
            {
                return None;
            }
            let code = *known.entry(value).or_insert_with(|| {
                first_rows.push(row as u32);
                first_rows.len() as u32 - 1
            });
            *slot = value.map(|bytes| (bytes, code));
            codes.push(code);
        }
        (2 * first_rows.len() <= codes.len()).then_some(Dictionary { first_rows, codes })
    }
}

/// The low half of a view has the length and the first four bytes of its value, which tell the labels of an enum apart.
fn slot_of(view: u128) -> usize {
    ((view as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> (u64::BITS - SLOTS.ilog2())) as usize
}

#[cfg(test)]
mod tests {
    use super::*;
    use datafusion::arrow::array::StringViewArray;
    use std::sync::Arc;

    /// The rows that the function was given.
    fn mapped_rows(values: impl Iterator<Item = Option<String>>) -> usize {
        let column: ArrayRef = Arc::new(values.collect::<StringViewArray>());
        let column = column.slice(1, column.len() - 1);
        let mut rows = 0;
        let same = map_distinct(&column, |values| {
            rows = values.len();
            Ok(values.clone())
        });
        assert_eq!(&same.unwrap(), &column);
        rows
    }

    #[test]
    fn repeated_values_are_mapped_once() {
        let value = |n: usize| match n % 7 {
            0 => None,
            1 => Some(String::new()),
            n => Some(format!("one length and one prefix {n}")),
        };
        assert_eq!(mapped_rows((0..1000).map(value)), 7);
        assert_eq!(mapped_rows((0..8000).map(|n| Some((n % 250).to_string()))), 250);
    }

    #[test]
    fn other_columns_are_mapped_whole() {
        assert_eq!(mapped_rows((0..=1000).map(|n| Some(n.to_string()))), 1000);
        assert_eq!(mapped_rows((0..=1000).map(|_| Some("x".repeat(MAX_VALUE_BYTES + 1)))), 1000);
    }
}
