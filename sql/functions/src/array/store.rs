//! An array with one element or slice replaced: `SET a[1] = …`. An array of one dimension grows, with nulls between.

use super::wrong_subscripts;
use crate::KernelContext;
use crate::args::{int4, text};
use sql_types::types::array::{MAX_ITEMS, check_bounds, check_made, too_large};
use sql_types::types::geometric::Shape;
use sql_types::types::{ArrayDim, ArrayValue, Datum};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

fn rejected(message: &str) -> SqlError {
    SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message)
}

/// First and last subscript of a dimension, each where it is given.
type Bounds = (Option<i32>, Option<i32>);

/// See `ir::ARRAY_STORE` for the arguments.
pub(super) fn store(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let [container, value, Datum::Oid(element), shape, places @ ..] = args else {
        return Err(SqlError::internal("arguments of an assignment to an element"));
    };
    if cx.arg_type(0) == Oid::POINT {
        return with_coordinate(container, places, value);
    }
    let mut array = match container {
        Datum::Array(array) => (**array).clone(),
        _ => ArrayValue {
            element: cx.io().value_element(*element),
            dims: Default::default(),
            items: Vec::new(),
        },
    };
    let mut places = places.iter();
    let mut next = || match places.next() {
        Some(Datum::Null) | None => Err(SqlError::new(
            SqlState::NULL_VALUE_NOT_ALLOWED,
            "array subscript in assignment must not be null",
        )),
        Some(place) => int4(place).map(Some),
    };
    let shape = text(shape)?;
    let is_slice = shape.contains(|letter| letter != 'i');
    let mut bounds: Vec<Bounds> = Vec::with_capacity(shape.len());
    for letter in shape.chars() {
        bounds.push(match letter {
            // Among slices a single subscript is the end of one from 1.
            'i' if is_slice => (Some(1), next()?),
            'i' => {
                let place = next()?;
                (place, place)
            }
            's' => (next()?, next()?),
            'l' => (next()?, None),
            'u' => (None, next()?),
            _ => (None, None),
        });
    }
    let items = match value {
        value if !is_slice => vec![value.clone()],
        Datum::Array(slice) => slice.items.clone(),
        // No slice at all changes nothing.
        _ => return Ok(Datum::Array(Arc::new(array))),
    };
    if array.dims.is_empty() {
        return created(array, &bounds, items);
    }
    let fits = if is_slice { array.dims.len() >= bounds.len() } else { array.dims.len() == bounds.len() };
    if !fits {
        return Err(wrong_subscripts());
    }
    replace(&mut array, &bounds, items)?;
    Ok(Datum::Array(Arc::new(array)))
}

/// An empty array gets the bounds of the assignment.
fn created(array: ArrayValue, bounds: &[Bounds], mut items: Vec<Datum>) -> Result<Datum> {
    let mut dims = Vec::with_capacity(bounds.len());
    let mut total = 1_i64;
    for bound in bounds {
        let (Some(lower), Some(upper)) = *bound else {
            return Err(rejected("array slice subscript must provide both boundaries").with_detail(
                "When assigning to a slice of an empty array value, slice boundaries must be fully specified.",
            ));
        };
        let len = i32::try_from(i64::from(upper) - i64::from(lower) + 1).map_err(|_| too_large())?;
        // Bounds the wrong way round count as too many.
        total = if len < 0 { i64::MAX } else { total.saturating_mul(len.into()) };
        dims.push(ArrayDim { len, lower });
    }
    if total > MAX_ITEMS {
        return Err(too_large());
    }
    check_bounds(&dims)?;
    let total = total as usize;
    if items.len() < total {
        return Err(rejected("source array too small"));
    }
    items.truncate(total);
    let dims = if total == 0 { Default::default() } else { dims.into_iter().collect() };
    Ok(Datum::Array(Arc::new(ArrayValue { dims, items, ..array })))
}

fn replace(array: &mut ArrayValue, bounds: &[Bounds], items: Vec<Datum>) -> Result<()> {
    let end = |dim: &ArrayDim| i64::from(dim.lower) + i64::from(dim.len);
    let given = |at: usize, dim: &ArrayDim| {
        let (lower, upper) = bounds.get(at).copied().unwrap_or_default();
        (lower.map_or(dim.lower.into(), i64::from), upper.map_or(end(dim) - 1, i64::from))
    };
    let spans: Vec<(i64, i64)> = array.dims.iter().enumerate().map(|(at, dim)| given(at, dim)).collect();
    if let ([dim], [(lower, upper)]) = (&mut array.dims[..], &spans[..])
        && lower <= upper
    {
        grow(dim, &mut array.items, *lower, *upper)?;
    }
    for (dim, (lower, upper)) in array.dims.iter().zip(&spans) {
        if lower > upper {
            return Err(rejected("upper bound cannot be less than lower bound"));
        }
        if *lower < i64::from(dim.lower) || *upper >= end(dim) {
            return Err(rejected("array subscript out of range"));
        }
    }
    let wanted = spans.iter().fold(1_i64, |all, (lower, upper)| all.saturating_mul(upper - lower + 1));
    if wanted > items.len() as i64 {
        return Err(rejected("source array too small"));
    }
    // The subscripts of the slice in row-major order.
    let mut at: Vec<i64> = spans.iter().map(|(lower, _)| *lower).collect();
    for item in items.into_iter().take(wanted as usize) {
        let place = array
            .dims
            .iter()
            .zip(&at)
            .fold(0, |place, (dim, at)| place * i64::from(dim.len) + at - i64::from(dim.lower));
        array.items[place as usize] = item;
        for (at, (lower, upper)) in at.iter_mut().zip(&spans).rev() {
            *at += 1;
            if *at <= *upper {
                break;
            }
            *at = *lower;
        }
    }
    Ok(())
}

/// Makes room for subscripts outside a dimension.
fn grow(dim: &mut ArrayDim, items: &mut Vec<Datum>, lower: i64, upper: i64) -> Result<()> {
    let before = (i64::from(dim.lower) - lower).max(0);
    let after = (upper - i64::from(dim.lower) - i64::from(dim.len) + 1).max(0);
    let len = i64::from(dim.len) + before + after;
    check_made(before + after)?;
    if len > MAX_ITEMS {
        return Err(too_large());
    }
    let grown = ArrayDim { len: len as i32, lower: (i64::from(dim.lower) - before) as i32 };
    check_bounds(&[grown])?;
    let _memory = sql_types::memory::reserve((before + after) as usize * size_of::<Datum>())?;
    items.splice(0..0, std::iter::repeat_n(Datum::Null, before as usize));
    items.resize(len as usize, Datum::Null);
    *dim = grown;
    Ok(())
}

/// A null on either side changes nothing.
fn with_coordinate(old: &Datum, places: &[Datum], value: &Datum) -> Result<Datum> {
    let (Some(Shape::Point(mut point)), Datum::Float8(value)) = (Shape::of(Oid::POINT, old), value) else {
        return Ok(old.clone());
    };
    match places {
        [Datum::Int4(0)] => point.x = *value,
        [Datum::Int4(1)] => point.y = *value,
        [_] => return Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, "array subscript out of range")),
        _ => return Err(wrong_subscripts()),
    }
    Ok(Shape::Point(point).datum())
}
