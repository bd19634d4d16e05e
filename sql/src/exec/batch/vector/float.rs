//! Arithmetic and comparison of floats, with PostgreSQL's overflow and its order: NaN equals NaN and is above
//! everything, -0 equals 0.

use super::{Arg, Line, nulls_of};
use crate::kernels::float::{compute4, compute8};
use crate::types::order::float_order;
use crate::{Result, SqlError};
use datafusion::arrow::array::{ArrayRef, ArrowPrimitiveType, AsArray, BooleanArray, PrimitiveArray};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::datatypes::{Float32Type, Float64Type, Int16Type, Int32Type};
use std::cmp::Ordering;
use std::sync::Arc;

pub(super) const TABLE: &[Line] = &[
    ("float8pl", |args, rows| arithmetic::<Float64Type>(args, rows, |a, b| compute8('+', a, b))),
    ("float8mi", |args, rows| arithmetic::<Float64Type>(args, rows, |a, b| compute8('-', a, b))),
    ("float8mul", |args, rows| arithmetic::<Float64Type>(args, rows, |a, b| compute8('*', a, b))),
    ("float8div", |args, rows| arithmetic::<Float64Type>(args, rows, |a, b| compute8('/', a, b))),
    ("float4pl", |args, rows| arithmetic::<Float32Type>(args, rows, |a, b| compute4('+', a, b))),
    ("float4mi", |args, rows| arithmetic::<Float32Type>(args, rows, |a, b| compute4('-', a, b))),
    ("float4mul", |args, rows| arithmetic::<Float32Type>(args, rows, |a, b| compute4('*', a, b))),
    ("float4div", |args, rows| arithmetic::<Float32Type>(args, rows, |a, b| compute4('/', a, b))),
    ("float8eq", |args, rows| comparison::<Float64Type>(args, rows, Ordering::is_eq)),
    ("float8ne", |args, rows| comparison::<Float64Type>(args, rows, Ordering::is_ne)),
    ("float8lt", |args, rows| comparison::<Float64Type>(args, rows, Ordering::is_lt)),
    ("float8le", |args, rows| comparison::<Float64Type>(args, rows, Ordering::is_le)),
    ("float8gt", |args, rows| comparison::<Float64Type>(args, rows, Ordering::is_gt)),
    ("float8ge", |args, rows| comparison::<Float64Type>(args, rows, Ordering::is_ge)),
    ("float4eq", |args, rows| comparison::<Float32Type>(args, rows, Ordering::is_eq)),
    ("float4ne", |args, rows| comparison::<Float32Type>(args, rows, Ordering::is_ne)),
    ("float4lt", |args, rows| comparison::<Float32Type>(args, rows, Ordering::is_lt)),
    ("float4le", |args, rows| comparison::<Float32Type>(args, rows, Ordering::is_le)),
    ("float4gt", |args, rows| comparison::<Float32Type>(args, rows, Ordering::is_gt)),
    ("float4ge", |args, rows| comparison::<Float32Type>(args, rows, Ordering::is_ge)),
    ("i2tod", widened::<Int16Type>),
    ("i4tod", widened::<Int32Type>),
    ("ftod", widened::<Float32Type>),
];

/// The functions that can end in an error.
pub(super) const ARITHMETIC: [&str; 8] =
    ["float8pl", "float8mi", "float8mul", "float8div", "float4pl", "float4mi", "float4mul", "float4div"];

fn column<T: ArrowPrimitiveType>(arg: &Arg) -> Result<&PrimitiveArray<T>> {
    let column = arg.array.as_primitive_opt::<T>();
    column.ok_or_else(|| SqlError::internal("floats of another Arrow type"))
}

fn two<T: ArrowPrimitiveType>(args: &[Arg]) -> Result<[(&Arg, &PrimitiveArray<T>); 2]> {
    let [a, b] = args else { return Err(SqlError::internal("arguments of a float operator")) };
    Ok([(a, column(a)?), (b, column(b)?)])
}

fn arithmetic<T: ArrowPrimitiveType>(
    args: &[Arg],
    rows: usize,
    compute: impl Fn(T::Native, T::Native) -> Result<T::Native>,
) -> Result<ArrayRef> {
    let [(a, left), (b, right)] = two::<T>(args)?;
    let nulls = nulls_of(args, rows);
    let mut out = Vec::with_capacity(rows);
    for row in 0..rows {
        out.push(match nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            true => T::Native::default(),
            false => compute(left.value(a.row(row)), right.value(b.row(row)))?,
        });
    }
    Ok(Arc::new(PrimitiveArray::<T>::new(out.into(), nulls)))
}

fn comparison<T: ArrowPrimitiveType<Native: Into<f64>>>(
    args: &[Arg],
    rows: usize,
    test: impl Fn(Ordering) -> bool,
) -> Result<ArrayRef> {
    let [(a, left), (b, right)] = two::<T>(args)?;
    let values = BooleanBuffer::collect_bool(rows, |row| {
        test(float_order(left.value(a.row(row)).into(), right.value(b.row(row)).into()))
    });
    Ok(Arc::new(BooleanArray::new(values, nulls_of(args, rows))))
}

fn widened<T: ArrowPrimitiveType<Native: Into<f64>>>(args: &[Arg], rows: usize) -> Result<ArrayRef> {
    let [arg] = args else { return Err(SqlError::internal("arguments of a cast")) };
    let from = column::<T>(arg)?;
    let values = (0..rows).map(|row| from.value(arg.row(row)).into()).collect::<Vec<f64>>();
    Ok(Arc::new(PrimitiveArray::<Float64Type>::new(values.into(), nulls_of(args, rows))))
}
