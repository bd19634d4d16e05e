//! Array functions; `store` replaces a part of an array, and `order` reorders one.

pub(crate) mod order;
mod store;

use super::args::{array, int4, text};
use super::collation::field_key;
use super::{KernelContext, Table};
use sql_types::types::array::{MAX_DIMS, check_bounds, check_made, too_large};
use sql_types::types::{ArrayDim, ArrayValue, Datum, Io, compare};
use sql_types::{Oid, Result, SqlError, SqlState};
use sql_types::{interrupt, memory};
use std::borrow::Cow;
use std::sync::Arc;

fn wrong_subscripts() -> SqlError {
    SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, "wrong number of array subscripts")
}

/// The array behind an argument that may be null: an empty one of the element type.
fn or_empty(value: &Datum, element: Oid) -> Result<Arc<ArrayValue>> {
    if value.is_null() { Ok(Arc::new(ArrayValue::of(element, Vec::new()))) } else { array(value) }
}

fn one_dimension(array: &ArrayValue) -> Result<()> {
    if array.dims.len() > 1 {
        return Err(SqlError::new(
            SqlState::DATA_EXCEPTION,
            "argument must be empty or one-dimensional array",
        ));
    }
    Ok(())
}

/// An array with new items under the old lower bound.
fn with_items(old: &ArrayValue, lower: i32, items: Vec<Datum>) -> Result<Datum> {
    let mut value = ArrayValue::of(old.element, items);
    if let Some(dim) = value.dims.first_mut() {
        dim.lower = lower;
    }
    check_bounds(&value.dims)?;
    Ok(Datum::Array(Arc::new(value)))
}

fn lower(array: &ArrayValue) -> i32 {
    array.dims.first().map_or(1, |dim| dim.lower)
}

/// The element type of an array argument that may be a null.
fn element_type(cx: &KernelContext<'_>, at: usize, other: usize) -> Oid {
    cx.io().array_element(cx.arg_type(at)).unwrap_or_else(|| cx.arg_type(other))
}

fn append(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let array = or_empty(&args[0], element_type(cx, 0, 1))?;
    one_dimension(&array)?;
    let mut items = array.items.clone();
    items.push(args[1].clone());
    with_items(&array, lower(&array), items)
}

fn prepend(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let array = or_empty(&args[1], element_type(cx, 1, 0))?;
    one_dimension(&array)?;
    let mut items = vec![args[0].clone()];
    items.extend(array.items.iter().cloned());
    with_items(&array, lower(&array), items)
}

fn cat(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (a, b) = match (&args[0], &args[1]) {
        (Datum::Null, other) | (other, Datum::Null) => return Ok(other.clone()),
        (a, b) => (array(a)?, array(b)?),
    };
    if a.items.is_empty() {
        return Ok(args[1].clone());
    }
    if b.items.is_empty() {
        return Ok(args[0].clone());
    }
    let incompatible = |detail: &str| {
        Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, "cannot concatenate incompatible arrays")
            .with_detail(detail))
    };
    let lengths = |array: &ArrayValue, from: usize| -> Vec<(i32, i32)> {
        array.dims[from..].iter().map(|dim| (dim.len, dim.lower)).collect()
    };
    let mut dims = a.dims.clone();
    match (a.dims.len(), b.dims.len()) {
        (x, y) if x == y => {
            if lengths(&a, 1) != lengths(&b, 1) {
                return incompatible(
                    "Arrays with differing element dimensions are not compatible for concatenation.",
                );
            }
            dims[0].len += b.dims[0].len;
        }
        (x, y) if x == y + 1 => {
            if lengths(&a, 1) != lengths(&b, 0) {
                return incompatible(
                    "Arrays with differing dimensions are not compatible for concatenation.",
                );
            }
            dims[0].len += 1;
        }
        (x, y) if x + 1 == y => {
            if lengths(&a, 0) != lengths(&b, 1) {
                return incompatible(
                    "Arrays with differing dimensions are not compatible for concatenation.",
                );
            }
            dims = b.dims.clone();
            dims[0].len += 1;
        }
        (x, y) => {
            return incompatible(&format!(
                "Arrays of {x} and {y} dimensions are not compatible for concatenation."
            ));
        }
    }
    check_bounds(&dims)?;
    let _memory = memory::reserve((a.items.len() + b.items.len()) * size_of::<Datum>())?;
    let items = a.items.iter().chain(&b.items).cloned().collect();
    Ok(Datum::Array(Arc::new(ArrayValue { element: a.element, dims, items })))
}

/// The dimension of that number from 1.
fn dimension(args: &[Datum]) -> Result<Option<ArrayDim>> {
    let array = array(&args[0])?;
    let number = int4(&args[1])?;
    Ok(usize::try_from(i64::from(number) - 1).ok().and_then(|at| array.dims.get(at)).copied())
}

fn position(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let Datum::Array(array) = &args[0] else { return Ok(Datum::Null) };
    if array.dims.len() > 1 {
        return Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "searching for elements in multidimensional arrays is not supported",
        ));
    }
    let absent = args[1].is_null() && !array.items.iter().any(Datum::is_null);
    if array.items.is_empty() || absent {
        return Ok(Datum::Null);
    }
    let first = lower(array);
    let start = match args.get(2) {
        None | Some(Datum::Array(_)) => first,
        Some(Datum::Null) => {
            return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "initial position must not be null"));
        }
        Some(start) => int4(start)?,
    };
    let search = Search::new(cx, array, &args[1], args[2..].last())?;
    // The items come first: behind the last one there may be no further number.
    let mut places = search.matches().zip(first..).filter(|(_, at)| *at >= start);
    let found = places.find(|(is_match, _)| *is_match);
    Ok(found.map_or(Datum::Null, |(_, at)| Datum::Int4(at)))
}

fn positions(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let Datum::Array(array) = &args[0] else { return Ok(Datum::Null) };
    if array.dims.len() > 1 {
        return Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "searching for elements in multidimensional arrays is not supported",
        ));
    }
    let search = Search::new(cx, array, &args[1], args.get(2))?;
    let found = search.matches().zip(lower(array)..).filter(|(is_match, _)| *is_match);
    Ok(Datum::array(Oid::INT4, found.map(|(_, at)| Datum::Int4(at)).collect()))
}

/// The elements of an array and a value to compare them with, or the collation keys of both.
struct Search<'a> {
    ty: Oid,
    items: Cow<'a, [Datum]>,
    value: Cow<'a, Datum>,
}

impl<'a> Search<'a> {
    /// Where bytes do not decide, the binder appends an array of `collations` to the arguments of the call.
    fn new(
        cx: &KernelContext<'_>,
        array: &'a ArrayValue,
        value: &'a Datum,
        collations: Option<&Datum>,
    ) -> Result<Search<'a>> {
        let ty = cx.io().base_of(array.element);
        let Some(Datum::Array(collations)) = collations else {
            return Ok(Search { ty, items: Cow::Borrowed(&array.items[..]), value: Cow::Borrowed(value) });
        };
        let key = |value: &Datum| field_key(cx, ty, value, &collations.items);
        let items = array.items.iter().map(|item| Ok(key(item)?.1)).collect::<Result<Vec<_>>>()?;
        let (ty, value) = key(value)?;
        Ok(Search { ty, items: Cow::Owned(items), value: Cow::Owned(value) })
    }

    /// Tells for each element whether it IS NOT DISTINCT FROM the value.
    fn matches(&self) -> impl Iterator<Item = bool> {
        self.items.iter().map(|item| compare(self.ty, item, &self.value).is_eq())
    }
}

fn remove(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let Datum::Array(array) = &args[0] else { return Ok(Datum::Null) };
    if array.dims.len() > 1 {
        return Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "removing elements from multidimensional arrays is not supported",
        ));
    }
    let search = Search::new(cx, array, &args[1], args.get(2))?;
    let kept = array.items.iter().zip(search.matches()).filter(|(_, is_match)| !is_match);
    let remaining: Vec<_> = kept.map(|(item, _)| item.clone()).collect();
    with_items(array, lower(array), remaining)
}

fn replace(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let Datum::Array(array) = &args[0] else { return Ok(Datum::Null) };
    let search = Search::new(cx, array, &args[1], args.get(3))?;
    let swap = |(item, is_match): (&Datum, bool)| if is_match { args[2].clone() } else { item.clone() };
    let items = array.items.iter().zip(search.matches()).map(swap).collect();
    Ok(Datum::Array(Arc::new(ArrayValue { element: array.element, dims: array.dims.clone(), items })))
}

/// `array_to_string`: nulls are left out, or shown as the third argument.
fn to_text(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (Datum::Array(array), Datum::Text(delimiter)) = (&args[0], &args[1]) else { return Ok(Datum::Null) };
    let null = match args.get(2) {
        None | Some(Datum::Null) => None,
        Some(shown) => Some(text(shown)?),
    };
    let io: Io<'_> = cx.io();
    let shown = |item: &Datum| {
        io.try_to_text(io.base_of(array.element), item)
            .transpose()
            .or_else(|| null.map(|it| Ok(it.to_owned())))
    };
    let parts = memory::collect(array.items.iter().filter_map(shown))?;
    crate::text::joined(&parts, delimiter)
}

/// `string_to_array`: a null delimiter splits at every character.
pub(super) fn from_text(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let Datum::Text(value) = &args[0] else { return Ok(Datum::Null) };
    let null = match args.get(2) {
        None | Some(Datum::Null) => None,
        Some(null) => Some(text(null)?),
    };
    let matcher = super::collation::Matcher::of_call(cx)?;
    let is_null = |part: &str| match (null, &matcher) {
        (Some(null), Some(matcher)) => matcher.are_equal(part, null),
        _ => null == Some(part),
    };
    match &args[1] {
        _ if value.is_empty() => of_parts(std::iter::empty(), is_null),
        Datum::Null => of_parts(value.split_inclusive(|_| true), is_null),
        delimiter => match (text(delimiter)?, &matcher) {
            ("", _) => of_parts(std::iter::once(value.as_str()), is_null),
            (delimiter, Some(matcher)) => of_parts(matcher.split(value, delimiter)?.into_iter(), is_null),
            (delimiter, None) => of_parts(value.split(delimiter), is_null),
        },
    }
}

/// The items may take many times the bytes of the text.
fn of_parts<'t>(parts: impl Iterator<Item = &'t str>, is_null: impl Fn(&str) -> bool) -> Result<Datum> {
    let items = parts.map(|part| Ok(if is_null(part) { Datum::Null } else { Datum::text(part) }));
    Ok(Datum::array(Oid::TEXT, memory::collect(items)?))
}

/// The numbers of `array_fill`'s second and third argument.
fn numbers(value: &Datum, what: &str) -> Result<Vec<i32>> {
    let null = |message: String| SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message);
    let array = array(value)?;
    if array.dims.len() > 1 {
        return Err(wrong_subscripts().with_detail("Dimension array must be one dimensional."));
    }
    let number = |item: &Datum| {
        if item.is_null() { Err(null(format!("{what} values cannot be null"))) } else { int4(item) }
    };
    array.items.iter().map(number).collect()
}

/// An array of one value, by its lengths and lower bounds.
fn fill(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    if args[1..].iter().any(Datum::is_null) {
        let message = "dimension array or low bound array cannot be null";
        return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message));
    }
    let lengths = numbers(&args[1], "dimension")?;
    let lowers = match args.get(2) {
        Some(lowers) => numbers(lowers, "dimension")?,
        None => vec![1; lengths.len()],
    };
    if lengths.len() > MAX_DIMS {
        let message = format!(
            "number of array dimensions ({}) exceeds the maximum allowed ({MAX_DIMS})",
            lengths.len()
        );
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    if lowers.len() != lengths.len() {
        return Err(
            wrong_subscripts().with_detail("Low bound array has different size than dimensions array.")
        );
    }
    let element = cx.arg_type(0);
    let total = lengths.iter().try_fold(1usize, |all, len| all.checked_mul(usize::try_from(*len).ok()?));
    let total = total.ok_or_else(too_large)?;
    check_made(i64::try_from(total).unwrap_or(i64::MAX))?;
    if total == 0 || lengths.is_empty() {
        return Ok(Datum::array(element, Vec::new()));
    }
    let dim = |(len, lower): (&i32, &i32)| ArrayDim { len: *len, lower: *lower };
    let dims: Vec<ArrayDim> = lengths.iter().zip(&lowers).map(dim).collect();
    check_bounds(&dims)?;
    // The items share one value only until the array is stored or sent.
    let _memory = memory::reserve(total * memory::bytes_of(&args[0]))?;
    let items = vec![args[0].clone(); total];
    Ok(Datum::Array(Arc::new(ArrayValue { element, dims: dims.into(), items })))
}

/// Without the last n elements of the first dimension.
fn trim(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (array, n) = (array(&args[0])?, int4(&args[1])?);
    let len = array.dims.first().map_or(0, |dim| dim.len);
    if n < 0 || n > len {
        let message = format!("number of elements to trim must be between 0 and {len}");
        return Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message));
    }
    let mut dims = array.dims.clone();
    let Some(first) = dims.first_mut().filter(|_| n < len) else {
        return Ok(Datum::array(array.element, Vec::new()));
    };
    first.len -= n;
    // A slice counts from 1 again.
    dims.iter_mut().for_each(|dim| dim.lower = 1);
    let remaining = array.items.len() / len as usize * (len - n) as usize;
    let items = array.items[..remaining].to_vec();
    Ok(Datum::Array(Arc::new(ArrayValue { element: array.element, dims, items })))
}

/// How many of the sorted thresholds a value has reached.
fn width_bucket(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let thresholds = array(&args[1])?;
    if thresholds.dims.len() > 1 {
        let message = "thresholds must be one-dimensional array";
        return Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message));
    }
    if thresholds.items.iter().any(Datum::is_null) {
        let message = "thresholds array must not contain NULLs";
        return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message));
    }
    let search = Search::new(cx, &thresholds, &args[0], args.get(2))?;
    let reached = |at: &Datum| compare(search.ty, &search.value, at).is_ge();
    Ok(Datum::Int4(search.items.partition_point(reached) as i32))
}

fn dims(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let array = array(&args[0])?;
    if array.dims.is_empty() {
        return Ok(Datum::Null);
    }
    let shown =
        array.dims.iter().map(|d| format!("[{}:{}]", d.lower, i64::from(d.lower) + i64::from(d.len) - 1));
    Ok(Datum::text(shown.collect::<String>()))
}

/// Whether every element of `b` is in `a`; nulls are in nothing.
fn contains(a: &ArrayValue, b: &ArrayValue) -> Result<bool> {
    let in_a = |wanted: &Datum| {
        !wanted.is_null()
            && a.items.iter().any(|item| !item.is_null() && compare(a.element, item, wanted).is_eq())
    };
    interrupt::all(&b.items, a.items.len(), in_a)
}

fn overlaps(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (a, b) = (array(&args[0])?, array(&args[1])?);
    let found = interrupt::any(a.items.iter().filter(|item| !item.is_null()), b.items.len(), |item| {
        b.items.iter().any(|other| !other.is_null() && compare(a.element, item, other).is_eq())
    })?;
    Ok(Datum::Bool(found))
}

pub const TABLE: Table = &[
    ("array_subscript_handler", store::store),
    ("array_fill", fill),
    ("array_fill_with_lower_bounds", fill),
    ("trim_array", trim),
    ("width_bucket_array", width_bucket),
    ("array_append", append),
    ("array_prepend", prepend),
    ("array_cat", cat),
    ("array_length", |_, args| Ok(dimension(args)?.map_or(Datum::Null, |dim| Datum::Int4(dim.len)))),
    ("array_lower", |_, args| Ok(dimension(args)?.map_or(Datum::Null, |dim| Datum::Int4(dim.lower)))),
    ("array_upper", |_, args| {
        Ok(dimension(args)?.map_or(Datum::Null, |dim| Datum::Int4(dim.lower + dim.len - 1)))
    }),
    ("array_ndims", |_, args| {
        let dims = array(&args[0])?.dims.len() as i32;
        Ok(if dims == 0 { Datum::Null } else { Datum::Int4(dims) })
    }),
    ("array_dims", dims),
    ("array_cardinality", |_, args| Ok(Datum::Int4(array(&args[0])?.items.len() as i32))),
    ("array_position", position),
    ("array_position_start", position),
    ("array_positions", positions),
    ("array_remove", remove),
    ("array_replace", replace),
    ("array_to_text", to_text),
    ("array_to_text_null", to_text),
    ("text_to_array", from_text),
    ("text_to_array_null", from_text),
    ("arraycontains", |_, args| Ok(Datum::Bool(contains(&*array(&args[0])?, &*array(&args[1])?)?))),
    ("arraycontained", |_, args| Ok(Datum::Bool(contains(&*array(&args[1])?, &*array(&args[0])?)?))),
    ("arrayoverlap", overlaps),
];
