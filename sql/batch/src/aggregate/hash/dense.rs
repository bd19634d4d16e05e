//! Groups of one integer whose values lie close together: the key is a position in an array.

use datafusion::arrow::array::{Array, Int64Array};
use datafusion::arrow::buffer::{BooleanBuffer, NullBuffer};

/// The array may have this many slots, or so many for each group and each row of the batch at hand.
const FREE_SLOTS: usize = 1 << 20;
const SLOTS_PER_GROUP: usize = 32;

#[derive(Default)]
pub(super) struct DenseKeys {
    /// The key of the first slot.
    base: i64,
    /// One more than the number of a key's group; 0: it has none.
    slots: Vec<u32>,
    /// By group. That of null has any value here.
    keys: Vec<i64>,
    null_group: Option<usize>,
}

impl DenseKeys {
    /// Appends the rows' groups to `numbers`. `false`: the keys are too far apart, and nothing has changed.
    pub(super) fn try_number(&mut self, column: &Int64Array, numbers: &mut Vec<usize>) -> bool {
        let bounds = |(min, max): (i64, i64), key: i64| (min.min(key), max.max(key));
        let (min, max) = match column.null_count() {
            0 => column.values().iter().copied().fold((i64::MAX, i64::MIN), bounds),
            _ => column.iter().flatten().fold((i64::MAX, i64::MIN), bounds),
        };
        if min <= max && !self.cover(min, max, column.len()) {
            return false;
        }
        match column.null_count() {
            0 => numbers.extend(column.values().iter().map(|key| self.group_of(*key))),
            _ => numbers.extend(column.iter().map(|key| match key {
                Some(key) => self.group_of(key),
                None => self.group_of_null(),
            })),
        }
        true
    }

    #[inline]
    fn group_of(&mut self, key: i64) -> usize {
        let slot = &mut self.slots[key.wrapping_sub(self.base) as usize];
        if *slot == 0 {
            self.keys.push(key);
            *slot = self.keys.len() as u32;
        }
        slot.wrapping_sub(1) as usize
    }

    fn group_of_null(&mut self) -> usize {
        *self.null_group.get_or_insert_with(|| {
            self.keys.push(0);
            self.keys.len() - 1
        })
    }

    /// Gives all keys from `min` to `max` a slot, if that is within the limit.
    fn cover(&mut self, min: i64, max: i64, rows: usize) -> bool {
        if self.slots.is_empty() {
            self.base = min;
        }
        let (base, length) = (i128::from(self.base), self.slots.len() as i128);
        let (below, above) = ((base - i128::from(min)).max(0), (i128::from(max) + 1 - base - length).max(0));
        if below + above == 0 {
            return true;
        }
        if length + below + above > FREE_SLOTS.max(SLOTS_PER_GROUP * (self.keys.len() + rows)) as i128 {
            return false;
        }
        self.slots.resize((length + above) as usize, 0);
        if below > 0 {
            // Descending keys must not move the array for each batch.
            let below = below.max(length / 2).min(base - i128::from(i64::MIN));
            self.slots.splice(..0, std::iter::repeat_n(0, below as usize));
            self.base -= below as i64;
        }
        true
    }

    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.slots.capacity() * size_of::<u32>() + self.keys.capacity() * size_of::<i64>()
    }

    pub(super) fn into_column(self) -> Int64Array {
        let valid =
            |null: usize| NullBuffer::new(BooleanBuffer::collect_bool(self.keys.len(), |at| at != null));
        let nulls = self.null_group.map(valid);
        Int64Array::new(self.keys.into(), nulls)
    }
}
