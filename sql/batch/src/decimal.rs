//! Columns of numeric: a BinaryView in the format of `opaque`, where nearly every value is short.
//!
//! A short value lies inside its view, without a buffer: from the low bits on, length 12 (32 bits), tag
//! 21 (8), scale (8), zeros (16), units (64). Two values of one scale differ in nothing but the units.

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BinaryViewArray};
use datafusion::arrow::buffer::{Buffer, NullBuffer};
use sql_types::types::numeric::units::{POWERS, Units};
use sql_types::types::{Datum, Numeric, opaque};
use sql_types::{Result, SqlError};
use std::cmp::Ordering;
use std::sync::Arc;

/// Length and tag as they are in a view.
const HEAD: u64 = 12 | (opaque::SHORT_NUMERIC as u64) << 32;
const SCALE_AT: u32 = 40;

/// The view of a short value.
pub(crate) fn view(units: Units) -> u128 {
    u128::from(HEAD | u64::from(units.scale) << SCALE_AT) | u128::from(units.count as u64) << 64
}

/// The short value in a view; `None`: a long one, a special one, or a null's place.
pub(crate) fn units(view: u128) -> Option<Units> {
    let head = view as u64;
    (head & !(0xFF << SCALE_AT) == HEAD)
        .then_some(Units { count: count(view), scale: (head >> SCALE_AT) as u8 })
}

/// The units in the view of a short value.
pub(crate) fn count(view: u128) -> i64 {
    (view >> 64) as i64
}

/// A column, or one value that represents all rows.
pub(crate) struct Numerics<'a> {
    array: &'a BinaryViewArray,
    step: usize,
}

impl<'a> Numerics<'a> {
    pub(crate) fn new(array: &'a dyn Array, constant: bool) -> Result<Numerics<'a>> {
        let array = array.as_binary_view_opt();
        let array = array.ok_or_else(|| SqlError::internal("numeric column of another Arrow type"))?;
        Ok(Numerics { array, step: usize::from(!constant) })
    }

    pub(crate) fn view(&self, row: usize) -> u128 {
        self.array.views()[row * self.step]
    }

    /// The scale and the views, if all rows hold short values of one scale, or are nulls with an empty view. `count` reads them.
    pub(crate) fn of_one_scale(&self) -> Option<(u8, &'a [u128])> {
        let views = &self.array.views()[..];
        let first = *views.iter().find(|view| **view as u64 != 0)?;
        let differs = |head: u64| if head == 0 { 0 } else { head ^ first as u64 };
        let others = views.iter().fold(0, |others, view| others | differs(*view as u64));
        units(first).filter(|_| others == 0).map(|first| (first.scale, views))
    }

    /// The count and the scale of a finite value that fits into 128 bits. The row is not null.
    #[inline]
    pub(crate) fn wide(&self, row: usize) -> Option<(i128, u8)> {
        match units(self.view(row)) {
            Some(short) => Some((short.count.into(), short.scale)),
            None => opaque::wide_units(self.array.value(row * self.step)),
        }
    }

    /// Any value, long or short. The row is not null.
    pub(crate) fn get(&self, row: usize) -> Result<Numeric> {
        match opaque::decode(self.array.value(row * self.step))? {
            Datum::Numeric(value) => Ok(value),
            _ => Err(SqlError::internal("another value in a column of numeric")),
        }
    }

    pub(crate) fn compare(&self, row: usize, other: &Numerics<'_>) -> Result<Ordering> {
        match (units(self.view(row)), units(other.view(row))) {
            (Some(a), Some(b)) => Ok(compare_units(a, b)),
            _ => match self.wide(row).zip(other.wide(row)).and_then(|(a, b)| compare_wide(a, b)) {
                Some(order) => Ok(order),
                None => Ok(self.get(row)?.compare(&other.get(row)?)),
            },
        }
    }
}

/// The order of two short values.
pub(crate) fn compare_units(a: Units, b: Units) -> Ordering {
    if a.scale == b.scale {
        return a.count.cmp(&b.count);
    }
    let scale = a.scale.max(b.scale);
    rescaled(a, scale).cmp(&rescaled(b, scale))
}

/// `None`: a count overflows at the other's scale.
fn compare_wide(a: (i128, u8), b: (i128, u8)) -> Option<Ordering> {
    let at_greater =
        |(count, scale): (i128, u8)| count.checked_mul(POWERS[usize::from(a.1.max(b.1) - scale)]);
    Some(at_greater(a)?.cmp(&at_greater(b)?))
}

/// The count of a value at a scale that is not smaller than its own.
fn rescaled(units: Units, scale: u8) -> i128 {
    // 63 bits times 60.
    i128::from(units.count).wrapping_mul(POWERS[usize::from(scale - units.scale)])
}

/// Builds a column of numerics.
#[derive(Default)]
pub(crate) struct NumericBuilder {
    views: Vec<u128>,
    /// Bytes of the values that are not short.
    long: Vec<u8>,
}

impl NumericBuilder {
    pub(crate) fn with_capacity(rows: usize) -> NumericBuilder {
        NumericBuilder { views: Vec::with_capacity(rows), long: vec![] }
    }

    pub(crate) fn push_short(&mut self, units: Units) {
        self.views.push(view(units));
    }

    pub(crate) fn extend_short(&mut self, values: impl Iterator<Item = Units>) {
        self.views.extend(values.map(view));
    }

    pub(crate) fn push(&mut self, value: &Numeric) {
        if let Some(units) = value.units() {
            return self.push_short(units);
        }
        self.push_long(value);
    }

    #[inline]
    pub(crate) fn push_wide(&mut self, count: i128, scale: u8) {
        match Units::new(count, scale.into()) {
            Some(short) => self.push_short(short),
            None => self.push_long(&Numeric::from_units(count, scale)),
        }
    }

    fn push_long(&mut self, value: &Numeric) {
        let start = self.long.len();
        opaque::encode_numeric(value, &mut self.long);
        let bytes = &self.long[start..];
        // A batch's long values stay far below the 4 GiB that an offset reaches.
        let view = datafusion::arrow::array::make_view(bytes, 0, start as u32);
        if bytes.len() <= 12 {
            self.long.truncate(start);
        }
        self.views.push(view);
    }

    /// A row that is null; its place in the column's null buffer says so.
    pub(crate) fn skip(&mut self) {
        self.views.push(0);
    }

    /// Makes a row that has been pushed a null.
    pub(crate) fn clear(&mut self, row: usize) {
        self.views[row] = 0;
    }

    pub(crate) fn finish(self, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
        let buffers = match self.long.is_empty() {
            true => vec![],
            false => vec![Buffer::from_vec(self.long)],
        };
        if nulls.as_ref().is_some_and(|nulls| nulls.len() != self.views.len()) {
            return Err(SqlError::internal("nulls of other rows in a column of numeric"));
        }
        // SAFETY: every view was made above: it holds its bytes, or names some of `long`, the only buffer.
        Ok(Arc::new(unsafe { BinaryViewArray::new_unchecked(self.views.into(), buffers, nulls) }))
    }
}
