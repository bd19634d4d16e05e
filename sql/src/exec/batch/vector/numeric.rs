//! Numeric arithmetic and comparison, on units where both sides are short.

use super::{Arg, Line, nulls_of};
use crate::exec::batch::decimal::{NumericBuilder, Numerics, rescaled, units};
use crate::types::Numeric;
use crate::types::numeric::units::Units;
use crate::{Result, SqlError};
use datafusion::arrow::array::{ArrayRef, ArrowPrimitiveType, AsArray, BooleanArray};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::datatypes::{Int16Type, Int32Type, Int64Type};
use std::cmp::Ordering;
use std::sync::Arc;

pub(super) const TABLE: &[Line] = &[
    ("numeric_add", |args, rows| arithmetic(args, rows, |a, b| sum(a, b, 1), Numeric::add)),
    ("numeric_sub", |args, rows| arithmetic(args, rows, |a, b| sum(a, b, -1), Numeric::sub)),
    ("numeric_mul", |args, rows| arithmetic(args, rows, product, Numeric::mul)),
    ("numeric_eq", |args, rows| comparison(args, rows, Ordering::is_eq)),
    ("numeric_ne", |args, rows| comparison(args, rows, Ordering::is_ne)),
    ("numeric_lt", |args, rows| comparison(args, rows, Ordering::is_lt)),
    ("numeric_le", |args, rows| comparison(args, rows, Ordering::is_le)),
    ("numeric_gt", |args, rows| comparison(args, rows, Ordering::is_gt)),
    ("numeric_ge", |args, rows| comparison(args, rows, Ordering::is_ge)),
    ("int2_numeric", of_integer::<Int16Type>),
    ("int4_numeric", of_integer::<Int32Type>),
    ("int8_numeric", of_integer::<Int64Type>),
];

/// The result has the greater scale of the two.
fn sum(a: Units, b: Units, sign: i128) -> Option<Units> {
    let scale = a.scale.max(b.scale);
    Units::new(rescaled(a, scale) + sign * rescaled(b, scale), u32::from(scale))
}

/// The result has the sum of the scales.
fn product(a: Units, b: Units) -> Option<Units> {
    Units::new(i128::from(a.count) * i128::from(b.count), u32::from(a.scale) + u32::from(b.scale))
}

fn two(args: &[Arg]) -> Result<[Numerics<'_>; 2]> {
    let [a, b] = args else { return Err(SqlError::internal("arguments of a numeric operator")) };
    Ok([Numerics::new(&a.array, a.constant)?, Numerics::new(&b.array, b.constant)?])
}

fn arithmetic(
    args: &[Arg],
    rows: usize,
    short: impl Fn(Units, Units) -> Option<Units>,
    long: impl Fn(&Numeric, &Numeric) -> Result<Numeric>,
) -> Result<ArrayRef> {
    let [a, b] = two(args)?;
    let nulls = nulls_of(args, rows);
    let mut out = NumericBuilder::with_capacity(rows);
    for row in 0..rows {
        let both = units(a.view(row)).zip(units(b.view(row)));
        if let Some(result) = both.and_then(|(a, b)| short(a, b)) {
            out.push_short(result);
        } else if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            out.skip();
        } else {
            out.push(&long(&a.get(row)?, &b.get(row)?)?);
        }
    }
    out.finish(nulls)
}

fn comparison(args: &[Arg], rows: usize, test: impl Fn(Ordering) -> bool) -> Result<ArrayRef> {
    let [a, b] = two(args)?;
    let nulls = nulls_of(args, rows);
    let mut failed = None;
    let values = BooleanBuffer::collect_bool(rows, |row| {
        if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            return false;
        }
        a.compare(row, &b).map(&test).unwrap_or_else(|error| {
            failed = Some(error);
            false
        })
    });
    match failed {
        Some(error) => Err(error),
        None => Ok(Arc::new(BooleanArray::new(values, nulls))),
    }
}

fn of_integer<T: ArrowPrimitiveType<Native: Into<i64>>>(args: &[Arg], rows: usize) -> Result<ArrayRef> {
    let [arg] = args else { return Err(SqlError::internal("arguments of a cast")) };
    let array = arg.array.as_primitive_opt::<T>();
    let array = array.ok_or_else(|| SqlError::internal("integer column of another Arrow type"))?;
    let mut out = NumericBuilder::with_capacity(rows);
    for row in 0..rows {
        out.push_short(Units { count: array.value(arg.row(row)).into(), scale: 0 });
    }
    out.finish(nulls_of(args, rows))
}
