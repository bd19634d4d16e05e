//! `intarray`: integers in arrays as sets. A set is sorted and has each number once.

use super::args::{array, int4, text};
use super::{KernelContext, Table};
use sql_types::types::{ArrayValue, Datum, int_query};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// The numbers of an array, whatever its dimensions.
fn numbers(value: &Datum) -> Result<Vec<i32>> {
    let number = |item: &Datum| match item {
        Datum::Null => Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "array must not contain nulls")),
        item => int4(item),
    };
    array(value)?.items.iter().map(number).collect()
}

fn set(value: &Datum) -> Result<Vec<i32>> {
    numbers(value).map(unique)
}

fn unique(mut numbers: Vec<i32>) -> Vec<i32> {
    numbers.sort_unstable();
    numbers.dedup();
    numbers
}

fn made(numbers: impl IntoIterator<Item = i32>) -> Datum {
    Datum::array(Oid::INT4, numbers.into_iter().map(Datum::Int4).collect())
}

fn contains(all: &Datum, part: &Datum) -> Result<Datum> {
    let (all, part) = (set(all)?, numbers(part)?);
    Ok(Datum::Bool(part.iter().all(|number| all.binary_search(number).is_ok())))
}

fn overlaps(args: &[Datum]) -> Result<bool> {
    let (one, other) = (set(&args[0])?, numbers(&args[1])?);
    Ok(other.iter().any(|number| one.binary_search(number).is_ok()))
}

fn union(args: &[Datum]) -> Result<Datum> {
    let mut all = numbers(&args[0])?;
    match &args[1] {
        Datum::Int4(number) => all.push(*number),
        other => all.extend(numbers(other)?),
    }
    Ok(made(unique(all)))
}

/// Those of the first set that the second has, or has not.
fn chosen(args: &[Datum], shared: bool) -> Result<Datum> {
    let (one, other) = (set(&args[0])?, set(&args[1])?);
    Ok(made(one.into_iter().filter(|number| other.binary_search(number).is_ok() == shared)))
}

/// The same array with its numbers in order.
fn sorted(value: &Datum, descending: bool) -> Result<Datum> {
    let mut sorted = numbers(value)?;
    sorted.sort_unstable();
    if descending {
        sorted.reverse();
    }
    let old = array(value)?;
    let items = sorted.into_iter().map(Datum::Int4).collect();
    Ok(Datum::Array(Arc::new(ArrayValue { element: old.element, dims: old.dims.clone(), items })))
}

fn sort(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let descending = match args.get(1) {
        Some(direction) => text(direction)?.eq_ignore_ascii_case("desc"),
        None => false,
    };
    sorted(&args[0], descending)
}

/// Without repetitions beside each other.
fn dedup(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let mut numbers = numbers(&args[0])?;
    numbers.dedup();
    Ok(made(numbers))
}

fn place(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let wanted = int4(&args[1])?;
    let place = numbers(&args[0])?.iter().position(|number| *number == wanted);
    Ok(Datum::Int4(place.map_or(0, |place| place as i32 + 1)))
}

/// `subarray(array, start, count)`. A start below 0 counts from the end, a count below 0 leaves out so many of the last
/// ones; 0: none is left out.
fn part(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let numbers = numbers(&args[0])?;
    let length = numbers.len() as i64;
    let (start, count) = (i64::from(int4(&args[1])?), args.get(2).map_or(Ok(0), int4).map(i64::from)?);
    let start = match start {
        ..0 => length + start,
        _ => (start - 1).max(0),
    };
    let end = match count {
        0 => length,
        ..0 => length + count,
        _ => start + count,
    };
    let [start, end] = [start, end].map(|place| place.clamp(0, length) as usize);
    Ok(made(numbers[start..end.max(start)].iter().copied()))
}

fn push(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let mut all = numbers(&args[0])?;
    match &args[1] {
        Datum::Int4(number) => all.push(*number),
        other => all.extend(numbers(other)?),
    }
    Ok(made(all))
}

fn without(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let gone = int4(&args[1])?;
    Ok(made(numbers(&args[0])?.into_iter().filter(|number| *number != gone)))
}

/// Whether a set meets a query.
fn meets(array: &Datum, query: &Datum) -> Result<Datum> {
    let (set, query) = (set(array)?, int_query::parse(text(query)?)?);
    Ok(Datum::Bool(query.is_met(&|number| set.binary_search(&number).is_ok())))
}

pub(crate) const TABLE: Table = &[
    ("_int_contains", |_, args| contains(&args[0], &args[1])),
    ("_int_contained", |_, args| contains(&args[1], &args[0])),
    ("_int_overlap", |_, args| overlaps(args).map(Datum::Bool)),
    ("_int_same", |_, args| Ok(Datum::Bool(set(&args[0])? == set(&args[1])?))),
    ("_int_different", |_, args| Ok(Datum::Bool(set(&args[0])? != set(&args[1])?))),
    ("_int_union", |_, args| union(args)),
    ("_int_inter", |_, args| chosen(args, true)),
    ("intset", |_, args| Ok(made([int4(&args[0])?]))),
    ("icount", |_, args| Ok(Datum::Int4(array(&args[0])?.items.len() as i32))),
    ("sort", sort),
    ("sort_asc", |_, args| sorted(&args[0], false)),
    ("sort_desc", |_, args| sorted(&args[0], true)),
    ("uniq", dedup),
    ("idx", place),
    ("subarray", part),
    ("intarray_push_elem", push),
    ("intarray_push_array", push),
    ("intarray_del_elem", without),
    ("intset_union_elem", |_, args| union(args)),
    ("intset_subtract", |_, args| chosen(args, false)),
    ("boolop", |_, args| meets(&args[0], &args[1])),
    ("rboolop", |_, args| meets(&args[1], &args[0])),
    ("querytree", |_, _| Err(SqlError::new(SqlState::INTERNAL_ERROR, "querytree is no longer implemented"))),
];
