//! The transition, combine and final functions of built-in aggregates, for user-defined aggregates to be made of.
//! A state is an array of floats with PostgreSQL's layout.

use super::regression::Sums;
use super::spread::Spread;
use super::{FloatWork, Moments};
use crate::Table;
use crate::args::{array, float4, float8, int8, integer, integer_range, invalid};
use sql_types::types::{ArrayValue, Datum};
use sql_types::{Oid, Result};
use std::sync::Arc;

fn floats<const N: usize>(state: &Datum) -> Result<[f64; N]> {
    let present = array(state)?.items.iter().map(|item| float8(item).ok()).collect::<Option<Vec<_>>>();
    present
        .and_then(|all| all.try_into().ok())
        .ok_or_else(|| invalid(format!("expected {N}-element float8 array")))
}

/// The state with other numbers.
fn with_floats(state: &Datum, floats: &[f64]) -> Result<Datum> {
    let (dims, items) = (array(state)?.dims.clone(), floats.iter().copied().map(Datum::Float8).collect());
    Ok(Datum::Array(Arc::new(ArrayValue { element: Oid::FLOAT8, dims, items })))
}

fn moments(state: &Datum) -> Result<Moments> {
    floats(state).map(|[count, sum, spread]| Moments { count, sum, spread })
}

fn change_moments(state: &Datum, change: impl FnOnce(&mut Moments) -> Result<()>) -> Result<Datum> {
    let mut own = moments(state)?;
    change(&mut own)?;
    with_floats(state, &[own.count, own.sum, own.spread])
}

fn accumulate(state: &Datum, value: f64) -> Result<Datum> {
    change_moments(state, |own| FloatWork::Average.add(own, value))
}

fn finish(work: FloatWork, state: &Datum) -> Result<Datum> {
    Ok(work.finish(&moments(state)?).map_or(Datum::Null, Datum::Float8))
}

fn sums(state: &Datum) -> Result<Sums> {
    floats(state).map(|[count, x, xx, y, yy, xy]| Sums { count, x, y, xx, yy, xy })
}

fn change_sums(state: &Datum, change: impl FnOnce(&mut Sums) -> Result<()>) -> Result<Datum> {
    let mut own = sums(state)?;
    change(&mut own)?;
    with_floats(state, &[own.count, own.x, own.xx, own.y, own.yy, own.xy])
}

/// It is not strict: the state is null before the first value.
fn integer_sum(args: &[Datum]) -> Result<Datum> {
    match (&args[0], &args[1]) {
        (sum, Datum::Null) => Ok(sum.clone()),
        (Datum::Null, value) => integer(value).map(Datum::Int8),
        (sum, value) => {
            int8(sum)?.checked_add(integer(value)?).map(Datum::Int8).ok_or_else(|| integer_range("bigint"))
        }
    }
}

pub(crate) const TABLE: Table = &[
    ("int2_sum", |_, args| integer_sum(args)),
    ("int4_sum", |_, args| integer_sum(args)),
    ("float4_accum", |_, args| accumulate(&args[0], float4(&args[1])?.into())),
    ("float8_accum", |_, args| accumulate(&args[0], float8(&args[1])?)),
    ("float8_combine", |_, args| {
        change_moments(&args[0], |own| FloatWork::Average.merge(own, &moments(&args[1])?))
    }),
    ("float8_avg", |_, args| finish(FloatWork::Average, &args[0])),
    ("float8_var_pop", |_, args| {
        finish(FloatWork::Spread(Spread { population: true, root: false }), &args[0])
    }),
    ("float8_var_samp", |_, args| {
        finish(FloatWork::Spread(Spread { population: false, root: false }), &args[0])
    }),
    ("float8_stddev_pop", |_, args| {
        finish(FloatWork::Spread(Spread { population: true, root: true }), &args[0])
    }),
    ("float8_stddev_samp", |_, args| {
        finish(FloatWork::Spread(Spread { population: false, root: true }), &args[0])
    }),
    ("float8_regr_accum", |_, args| {
        change_sums(&args[0], |own| own.add(float8(&args[1])?, float8(&args[2])?))
    }),
    ("float8_regr_combine", |_, args| change_sums(&args[0], |own| own.merge(&sums(&args[1])?))),
];
