//! Dates against timestamps without a time zone.

use super::{Arg, Line, nulls_of};
use crate::types::datetime::MICROS_PER_DAY;
use crate::{Result, SqlError};
use datafusion::arrow::array::{ArrayRef, AsArray, BooleanArray};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::datatypes::{Int32Type, Int64Type};
use std::cmp::Ordering;
use std::sync::Arc;

pub(super) const TABLE: &[Line] = &[
    ("date_eq_timestamp", |args, rows| compare(args, rows, Ordering::is_eq)),
    ("date_ne_timestamp", |args, rows| compare(args, rows, Ordering::is_ne)),
    ("date_lt_timestamp", |args, rows| compare(args, rows, Ordering::is_lt)),
    ("date_le_timestamp", |args, rows| compare(args, rows, Ordering::is_le)),
    ("date_gt_timestamp", |args, rows| compare(args, rows, Ordering::is_gt)),
    ("date_ge_timestamp", |args, rows| compare(args, rows, Ordering::is_ge)),
    ("timestamp_eq_date", |args, rows| compare(args, rows, Ordering::is_eq)),
    ("timestamp_ne_date", |args, rows| compare(args, rows, Ordering::is_ne)),
    ("timestamp_lt_date", |args, rows| compare(args, rows, Ordering::is_lt)),
    ("timestamp_le_date", |args, rows| compare(args, rows, Ordering::is_le)),
    ("timestamp_gt_date", |args, rows| compare(args, rows, Ordering::is_gt)),
    ("timestamp_ge_date", |args, rows| compare(args, rows, Ordering::is_ge)),
];

fn compare(args: &[Arg], rows: usize, test: impl Fn(Ordering) -> bool) -> Result<ArrayRef> {
    let [a, b] = args else { return Err(SqlError::internal("arguments of a comparison")) };
    let (a, b) = (micros(a, rows)?, micros(b, rows)?);
    let values = BooleanBuffer::collect_bool(rows, |row| test(a[row].cmp(&b[row])));
    Ok(Arc::new(BooleanArray::new(values, nulls_of(args, rows))))
}

/// Microseconds of each row; the infinities of both types lie outside of all days.
fn micros(arg: &Arg, rows: usize) -> Result<Vec<i128>> {
    if let Some(days) = arg.array.as_primitive_opt::<Int32Type>() {
        let of = |day| match day {
            i32::MIN => i128::MIN,
            i32::MAX => i128::MAX,
            day => i128::from(day) * i128::from(MICROS_PER_DAY),
        };
        return Ok((0..rows).map(|row| of(days.value(arg.row(row)))).collect());
    }
    let times = arg.array.as_primitive_opt::<Int64Type>();
    let times = times.ok_or_else(|| SqlError::internal("date or time column of another Arrow type"))?;
    let of = |time| match time {
        i64::MIN => i128::MIN,
        i64::MAX => i128::MAX,
        time => i128::from(time),
    };
    Ok((0..rows).map(|row| of(times.value(arg.row(row)))).collect())
}
