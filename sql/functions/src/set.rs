//! Functions that return sets: each gives an iterator of rows. A row of several columns is a record.
//!
//! The function groups' tables (`SETS`) appear beside their scalar ones; this module has the series and arrays.

use super::args::{array, boolean, int4, invalid, numeric, text, timestamp};
use super::{KernelContext, datetime};
use sql_types::types::datetime::zone;
use sql_types::types::{Datum, Interval, Numeric, compare};
use sql_types::{Oid, Result, SqlError};

/// The rows of one call, in order.
pub type Rows = Box<dyn Iterator<Item = Result<Datum>> + Send>;

/// A set-returning function. As with scalar ones, the caller returns no rows for a strict function with a NULL argument.
pub type SetFn = fn(&KernelContext<'_>, &[Datum]) -> Result<Rows>;

/// A function group's table: PostgreSQL's internal function name and the kernel.
pub type SetTable = &'static [(&'static str, SetFn)];

/// `information_schema._pg_expandarray`, which PostgreSQL defines in SQL.
pub(super) const EXPAND_ARRAY: Oid = Oid(13208);

/// The items of an array with their positions from 1.
pub(super) fn expand_array(_: &KernelContext<'_>, args: &[Datum]) -> Result<Rows> {
    let array = array(&args[0])?;
    let element = array.element;
    let row = |(place, item): (i32, &Datum)| {
        Datum::record(vec![(element, item.clone()), (Oid::INT4, Datum::Int4(place))])
    };
    Ok(rows((1..).zip(&array.items).map(row).collect()))
}

/// Rows that are there already.
pub fn rows(values: Vec<Datum>) -> Rows {
    Box::new(values.into_iter().map(Ok))
}

fn no_step() -> SqlError {
    invalid("step size cannot equal zero")
}

/// int4 and int8; the series ends where the next value would not fit.
fn integers(_: &KernelContext<'_>, args: &[Datum]) -> Result<Rows> {
    let values = args.iter().map(super::args::integer).collect::<Result<Vec<_>>>()?;
    let (start, stop, step) = (values[0], values[1], values.get(2).copied().unwrap_or(1));
    if step == 0 {
        return Err(no_step());
    }
    let wide = matches!(args[0], Datum::Int8(_));
    let inside = move |v: &i64| if step > 0 { *v <= stop } else { *v >= stop };
    let values = std::iter::successors(Some(start), move |v| v.checked_add(step)).take_while(inside);
    Ok(Box::new(values.map(move |v| Ok(if wide { Datum::Int8(v) } else { Datum::Int4(v as i32) }))))
}

fn numerics(_: &KernelContext<'_>, args: &[Datum]) -> Result<Rows> {
    for (value, what) in args.iter().zip(["start value", "stop value", "step size"]) {
        let value = numeric(value)?;
        if !value.is_finite() {
            let kind = if value.is_nan() { "NaN" } else { "infinity" };
            return Err(invalid(format!("{what} cannot be {kind}")));
        }
    }
    let step = args.get(2).map_or_else(|| Ok(Numeric::from_i64(1)), |step| numeric(step).cloned())?;
    if step.is_zero() {
        return Err(no_step());
    }
    let (start, stop, sign) = (numeric(&args[0])?.clone(), numeric(&args[1])?.clone(), step.signum());
    let values = std::iter::successors(Some(start), move |last: &Numeric| {
        // A sum that overflows is beyond the stop value.
        last.add(&step).ok()
    });
    let inside = move |value: &Numeric| {
        if sign > 0 { value.compare(&stop).is_le() } else { value.compare(&stop).is_ge() }
    };
    Ok(Box::new(values.take_while(inside).map(|value| Ok(Datum::Numeric(value)))))
}

/// timestamp and timestamptz, where days and months count on the session's calendar.
fn timestamps(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Rows> {
    let (start, stop, step) = (timestamp(&args[0])?, timestamp(&args[1])?, super::args::interval(&args[2])?);
    let order = compare(Oid::INTERVAL, &args[2], &Datum::Interval(Interval::default()));
    if order.is_eq() {
        return Err(no_step());
    }
    if !step.is_finite() {
        return Err(super::args::invalid("step size cannot be infinite".to_owned()));
    }
    let zone = match args.get(3) {
        Some(name) => Some(zone::named(text(name)?)?),
        None => (cx.arg_type(0) == Oid::TIMESTAMPTZ).then(|| cx.fmt.time_zone.clone()),
    };
    let next = move |at: i64| datetime::add_interval(zone.as_ref(), at, step);
    let values = std::iter::successors(Some(Ok(start)), move |last: &Result<i64>| {
        last.as_ref().ok().map(|at| next(*at))
    });
    let inside = move |value: &Result<i64>| match value {
        Ok(value) if order.is_gt() => *value <= stop,
        Ok(value) => *value >= stop,
        Err(_) => true,
    };
    Ok(Box::new(values.take_while(inside).map(|value| value.map(Datum::Timestamp))))
}

fn subscripts(_: &KernelContext<'_>, args: &[Datum]) -> Result<Rows> {
    let (array, dimension) = (array(&args[0])?, int4(&args[1])?);
    let dim = usize::try_from(i64::from(dimension) - 1).ok().and_then(|at| array.dims.get(at)).copied();
    let Some(dim) = dim else { return Ok(rows(Vec::new())) };
    let all = (dim.lower..dim.lower + dim.len).map(|v| Ok(Datum::Int4(v)));
    match args.get(2).map(boolean).transpose()? {
        Some(true) => Ok(Box::new(all.rev())),
        _ => Ok(Box::new(all)),
    }
}

/// The elements of an array, or the ranges of a multirange.
fn unnest(_: &KernelContext<'_>, args: &[Datum]) -> Result<Rows> {
    let array = array(&args[0])?;
    Ok(Box::new((0..array.items.len()).map(move |at| Ok(array.items[at].clone()))))
}

fn string_to_table(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Rows> {
    match super::array::from_text(cx, args)? {
        Datum::Array(array) => Ok(rows(array.items.clone())),
        _ => Ok(rows(Vec::new())),
    }
}

/// `pg_options_to_table`: `name=value` texts as pairs.
fn options_to_table(_: &KernelContext<'_>, args: &[Datum]) -> Result<Rows> {
    let pair = |option: &Datum| {
        let option = text(option)?;
        let (name, value) =
            option.split_once('=').map_or((option, Datum::Null), |(n, v)| (n, Datum::text(v)));
        Ok(Datum::record(vec![(Oid::TEXT, Datum::text(name)), (Oid::TEXT, value)]))
    };
    Ok(rows(array(&args[0])?.items.iter().map(pair).collect::<Result<_>>()?))
}

pub(super) const SETS: SetTable = &[
    ("generate_series_int4", integers),
    ("generate_series_step_int4", integers),
    ("generate_series_int8", integers),
    ("generate_series_step_int8", integers),
    ("generate_series_numeric", numerics),
    ("generate_series_step_numeric", numerics),
    ("generate_series_timestamp", timestamps),
    ("generate_series_timestamptz", timestamps),
    ("generate_series_timestamptz_at_zone", timestamps),
    ("generate_subscripts", subscripts),
    ("generate_subscripts_nodir", subscripts),
    ("array_unnest", unnest),
    ("multirange_unnest", unnest),
    ("text_to_table", string_to_table),
    ("text_to_table_null", string_to_table),
    ("pg_options_to_table", options_to_table),
];
