//! Functions that reorder the first dimension of an array.

use crate::args::{array, boolean, int4, invalid};
use crate::collation::sort_key;
use crate::{KernelContext, Table};
use sql_types::registry::Registry;
use sql_types::types::{ArrayValue, Datum, compare, format_type};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::cmp::Ordering;
use std::sync::Arc;

/// The elements under each subscript of the first dimension.
fn slices(array: &ArrayValue) -> Vec<&[Datum]> {
    let width: usize = array.dims.iter().skip(1).map(|dim| dim.len as usize).product();
    array.items.chunks(width.max(1)).collect()
}

fn with_slices(array: &ArrayValue, slices: &[&[Datum]]) -> Datum {
    Datum::Array(Arc::new(ArrayValue {
        element: array.element,
        dims: array.dims.clone(),
        items: slices.concat(),
    }))
}

fn reverse(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let array = array(&args[0])?;
    let mut slices = slices(&array);
    slices.reverse();
    Ok(with_slices(&array, &slices))
}

/// Runs the first `count` steps of a Fisher-Yates shuffle.
fn shuffle_first(cx: &KernelContext<'_>, slices: &mut [&[Datum]], count: usize) {
    for at in 0..count {
        let other = at + cx.caller.random().up_to((slices.len() - 1 - at) as u64) as usize;
        slices.swap(at, other);
    }
}

fn shuffle(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let array = array(&args[0])?;
    let mut slices = slices(&array);
    let count = slices.len();
    shuffle_first(cx, &mut slices, count);
    Ok(with_slices(&array, &slices))
}

fn sample(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (array, size) = (array(&args[0])?, int4(&args[1])?);
    let mut slices = slices(&array);
    let count = usize::try_from(size).ok().filter(|count| *count <= slices.len());
    let count =
        count.ok_or_else(|| invalid(format!("sample size must be between 0 and {}", slices.len())))?;
    if count == 0 {
        return Ok(Datum::array(array.element, vec![]));
    }
    shuffle_first(cx, &mut slices, count);
    let mut dims = array.dims.clone();
    (dims[0].lower, dims[0].len) = (1, size);
    Ok(Datum::Array(Arc::new(ArrayValue { element: array.element, dims, items: slices[..count].concat() })))
}

/// `array_sort(array [, descending [, nulls_first]])`.
fn sort(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let array = array(&args[0])?;
    let descending = args.get(1).map_or(Ok(false), boolean)?;
    let nulls_first = args.get(2).map_or(Ok(descending), boolean)?;
    let slices = slices(&array);
    if slices.len() < 2 {
        return Ok(args[0].clone());
    }
    require_order(cx.io().base_of(array.element))?;
    let collation = cx.collation.unwrap_or(Oid::DEFAULT_COLLATION);
    let keys = array.items.iter().map(|item| sort_key(cx, array.element, item, collation));
    let keys: Vec<(Oid, Datum)> = keys.collect::<Result<_>>()?;
    // Inside a subarray, a null is greater than any value.
    let null =
        if array.dims.len() > 1 || nulls_first == descending { Ordering::Greater } else { Ordering::Less };
    let mut sorted: Vec<_> = keys.chunks(slices[0].len()).zip(slices).collect();
    sorted.sort_by(
        |(a, _), (b, _)| if descending { compare_keys(b, a, null) } else { compare_keys(a, b, null) },
    );
    Ok(with_slices(&array, &sorted.into_iter().map(|(_, slice)| slice).collect::<Vec<_>>()))
}

/// `null` is how a null compares to a value.
fn compare_keys(a: &[(Oid, Datum)], b: &[(Oid, Datum)], null: Ordering) -> Ordering {
    let mut orders = a.iter().zip(b).map(|((ty, a), (_, b))| match (a.is_null(), b.is_null()) {
        (true, true) => Ordering::Equal,
        (true, false) => null,
        (false, true) => null.reverse(),
        (false, false) => compare(*ty, a, b),
    });
    orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
}

fn require_order(ty: Oid) -> Result<()> {
    if Registry::get().type_by_oid(ty).is_none() || Registry::get().default_btree_opclass(ty).is_some() {
        return Ok(());
    }
    let message = format!("could not identify a comparison function for type {}", format_type(ty, -1));
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
}

pub(crate) const TABLE: Table = &[
    ("array_reverse", reverse),
    ("array_sample", sample),
    ("array_shuffle", shuffle),
    ("array_sort", sort),
    ("array_sort_order", sort),
    ("array_sort_order_nulls_first", sort),
];
