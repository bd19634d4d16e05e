//! The integer keys of a hash join's build side, as an array of flags. The scans on its probe side drop the rows that have no partner,
//! before they fetch any other column.

use crate::vector::widened;
use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::buffer::{BooleanBuffer, Buffer};
use datafusion::arrow::datatypes::{DataType, Int16Type, Int32Type, Int64Type};

/// The keys may span this many values, or so many for each row of the build side. That is less than the join has reserved for them.
const FREE_SPAN: u64 = 1 << 21;
const SPAN_PER_ROW: u64 = 128;
/// With more rows left of 64, all are tested. That needs no branch.
const SPARSE_ROWS: u32 = 24;

/// Keys that span no more than this get a byte each, which is faster to test and still stays in the CPU's cache.
const MAX_BYTES: u64 = 1 << 18;

#[derive(Debug)]
pub(crate) struct KeySet {
    min: i64,
    /// A flag for each value from `min` on. The last byte has none.
    flags: Vec<u8>,
    /// Whether a flag is a bit, or else a byte.
    has_bits: bool,
}

impl KeySet {
    /// `None`: the keys are no integers, or too far apart.
    pub(crate) fn of(keys: &[ArrayRef]) -> Option<KeySet> {
        let for_each = |visit: &mut dyn FnMut(&[i64])| {
            for column in keys {
                let all = widened::<i64>(column).filter(|_| column.data_type().is_integer())?;
                match column.nulls() {
                    Some(valid) => valid.valid_slices().for_each(|(from, to)| visit(&all[from..to])),
                    None => visit(&all),
                }
            }
            Some(())
        };
        let (mut min, mut max) = (i64::MAX, i64::MIN);
        for_each(&mut |keys| keys.iter().for_each(|key| (min, max) = (min.min(*key), max.max(*key))))?;
        let rows: usize = keys.iter().map(|column| column.len()).sum();
        let end = if min > max { 0 } else { max.abs_diff(min).checked_add(1)? };
        if end > FREE_SPAN.max(SPAN_PER_ROW * rows as u64) {
            return None;
        }
        let has_bits = end > MAX_BYTES;
        let mut flags = vec![0; if has_bits { end.div_ceil(8) } else { end } as usize + 1];
        for_each(&mut |keys| {
            for at in keys.iter().map(|key| key.abs_diff(min) as usize) {
                let (byte, bit) = if has_bits { (at / 8, at % 8) } else { (at, 0) };
                flags[byte] |= 1 << bit;
            }
        })?;
        Some(KeySet { min, flags, has_bits })
    }

    /// The `chosen` rows whose value is a key. `None`: the column has no integers.
    pub(super) fn among(&self, column: &ArrayRef, chosen: &BooleanBuffer) -> Option<BooleanBuffer> {
        let chosen = column.nulls().map_or_else(|| chosen.clone(), |valid| chosen & valid.inner());
        Some(match column.data_type() {
            DataType::Int16 => self.test(column.as_primitive::<Int16Type>().values(), &chosen),
            DataType::Int32 => self.test(column.as_primitive::<Int32Type>().values(), &chosen),
            DataType::Int64 => self.test(column.as_primitive::<Int64Type>().values(), &chosen),
            _ => return None,
        })
    }

    fn test<T: Copy + Into<i64>>(&self, values: &[T], chosen: &BooleanBuffer) -> BooleanBuffer {
        let (min, flags) = (self.min, &self.flags[..]);
        // A value below the least key wraps around to one beyond the greatest.
        let offset = move |value: T| value.into().wrapping_sub(min) as u64;
        let byte = move |at: u64| u64::from(flags[at.min(flags.len().saturating_sub(1) as u64) as usize]);
        match self.has_bits {
            true => flagged(values, chosen, move |value| byte(offset(value) / 8) >> (offset(value) % 8) & 1),
            false => flagged(values, chosen, move |value| byte(offset(value))),
        }
    }
}

/// The `chosen` rows whose `flag` is 1.
#[inline(never)]
fn flagged<T: Copy>(values: &[T], chosen: &BooleanBuffer, flag: impl Fn(T) -> u64) -> BooleanBuffer {
    let mut words: Vec<u64> = chosen.bit_chunks().iter_padded().collect();
    for (values, word) in values.chunks(64).zip(&mut words) {
        let (mut left, mut passing) = (*word, 0);
        if let Ok(values) = <&[T; 64]>::try_from(values)
            && left.count_ones() > SPARSE_ROWS
        {
            for (at, eight) in values.as_chunks::<8>().0.iter().enumerate() {
                passing |= eight.iter().rfold(0, |byte: u64, value| (byte << 1).wrapping_add(flag(*value)))
                    << (8 * at);
            }
        } else {
            while left != 0 {
                let row = left.trailing_zeros();
                (passing, left) = (passing | flag(values[row as usize]) << row, left & left.wrapping_sub(1));
            }
        }
        *word = (*word & passing).to_le();
    }
    BooleanBuffer::new(Buffer::from_vec(words), 0, values.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use datafusion::arrow::array::Int64Array;
    use std::sync::Arc;

    #[test]
    fn only_chosen_rows_with_a_key_are_left() {
        let column = |values: Vec<Option<i64>>| Arc::new(Int64Array::from(values)) as ArrayRef;
        for (base, step) in [(-70, 1), (i64::MIN, 1), (i64::MAX - 200, 1), (5, 9001), (i64::MIN, 9001)] {
            let keys: Vec<_> = (0..=200).map(|at| (at % 5 == 0).then_some(base + at * step)).collect();
            let set = KeySet::of(&[column(keys[..9].to_vec()), column(keys[9..].to_vec())]).unwrap();
            let values: Vec<_> =
                (-9..220).map(|at| (at != 10).then_some(base.wrapping_add(at * step))).collect();
            for every in [1, 2, 7] {
                let chosen = BooleanBuffer::collect_bool(values.len() + 3, |row| row % every == 0)
                    .slice(3, values.len());
                let left =
                    |row: usize| chosen.value(row) && values[row].is_some() && keys.contains(&values[row]);
                assert_eq!(
                    set.among(&column(values.clone()), &chosen),
                    Some(BooleanBuffer::collect_bool(values.len(), left))
                );
            }
        }
        assert!(KeySet::of(&[column(vec![Some(i64::MIN), Some(i64::MAX)])]).is_none());
        let (empty, all) = (KeySet::of(&[column(vec![None])]).unwrap(), BooleanBuffer::new_set(2));
        assert_eq!(
            empty.among(&column(vec![Some(0), Some(i64::MAX)]), &all),
            Some(BooleanBuffer::new_unset(2))
        );
    }
}
