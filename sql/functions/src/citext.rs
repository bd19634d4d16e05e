//! `citext`: texts that compare without regard to case. Patterns over them ignore case too, unless their options say `c`.
//!
//! The order of the type (`types::compare`) knows only ASCII letters, but the database's locale may have others. So code that
//! compares these values calls `fold_citext` first, or gets collation keys from the binder.

use super::args::{self, int4, int8};
use super::set::{Rows, SetTable};
use super::{KernelContext, Table, collation, hash, regexp, text};
use sql_types::types::locale::{Collation, Locale};
use sql_types::types::{ArrayValue, Datum, compare};
use sql_types::{Oid, Result};
use std::borrow::Cow;
use std::cmp::Ordering;
use std::sync::Arc;

/// Returns a value with each `citext` in it in lower case, so that values that are equal under the database's locale compare equal.
/// `ctype` returns that locale, and is called only for a value that has a `citext`.
pub fn fold_citext<'v, 'l>(
    ty: Oid,
    value: &'v Datum,
    ctype: impl FnOnce() -> Locale<'l>,
) -> Result<Cow<'v, Datum>> {
    if has_citext(ty, value) { folded(ty, value, ctype()).map(Cow::Owned) } else { Ok(Cow::Borrowed(value)) }
}

fn has_citext(ty: Oid, value: &Datum) -> bool {
    match value {
        Datum::Text(_) => ty == Oid::CITEXT,
        Datum::Array(array) => array.items.iter().any(|item| has_citext(array.element, item)),
        Datum::Record(fields) => fields.iter().any(|(ty, field)| has_citext(*ty, field)),
        _ => false,
    }
}

fn folded(ty: Oid, value: &Datum, ctype: Locale<'_>) -> Result<Datum> {
    sql_types::stack::check()?;
    Ok(match value {
        Datum::Text(_) if ty == Oid::CITEXT => Datum::text(collation::lower(value, ctype)?),
        Datum::Array(array) => {
            let items = array.items.iter().map(|item| folded(array.element, item, ctype));
            let (element, dims) = (array.element, array.dims.clone());
            Datum::Array(Arc::new(ArrayValue { element, dims, items: items.collect::<Result<_>>()? }))
        }
        Datum::Record(fields) => {
            let fields = fields.iter().map(|(ty, field)| Ok((*ty, folded(*ty, field, ctype)?)));
            Datum::record(fields.collect::<Result<_>>()?)
        }
        _ => value.clone(),
    })
}

/// Compares two values of a type by their bytes, after `fold_citext`.
pub(crate) fn compare_folded(cx: &KernelContext<'_>, ty: Oid, a: &Datum, b: &Datum) -> Result<Ordering> {
    let ctype = || cx.default_collation().ctype;
    Ok(compare(ty, &*fold_citext(ty, a, ctype)?, &*fold_citext(ty, b, ctype)?))
}

/// The order of `citext_cmp`, which follows the collation.
fn by_collation(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Ordering> {
    if cx.collation.is_none() && cx.default_collation() == Collation::C {
        return Ok(compare(Oid::CITEXT, &args[0], &args[1]));
    }
    let key =
        |value| collation::key_of(cx, Oid::CITEXT, value, cx.collation.unwrap_or(Oid::DEFAULT_COLLATION));
    Ok(compare(Oid::BYTEA, &key(&args[0])?, &key(&args[1])?))
}

/// The order of `citext_pattern_cmp`.
fn by_bytes(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Ordering> {
    compare_folded(cx, Oid::CITEXT, &args[0], &args[1])
}

/// An operator over one of these orders.
macro_rules! operator {
    ($name:literal, $order:ident, $test:ident) => {
        ($name, |cx, args| Ok(Datum::Bool($order(cx, args)?.$test())))
    };
}

/// Returns the first argument if it has this order to the second, and otherwise the second.
fn pick(cx: &KernelContext<'_>, args: &[Datum], wanted: Ordering) -> Result<Datum> {
    Ok(args[usize::from(by_collation(cx, args)? != wanted)].clone())
}

fn lower(cx: &KernelContext<'_>, value: &Datum) -> Result<Datum> {
    collation::lower(value, cx.default_collation().ctype).map(Datum::text)
}

/// The arguments of a function over patterns, with the options at their place, `i` among them.
fn ignoring_case(args: &[Datum], place: usize) -> Result<Vec<Datum>> {
    let letters = args.get(place).map(args::text).transpose()?.unwrap_or("");
    let letters = if letters.contains('c') { letters.to_owned() } else { format!("{letters}i") };
    Ok(args[..place].iter().cloned().chain([Datum::text(letters)]).collect())
}

/// A pattern that matches exactly a text.
fn literal(value: &Datum) -> Result<Datum> {
    let mut pattern = String::new();
    for c in args::text(value)?.chars() {
        if c.is_ascii() && !c.is_ascii_alphanumeric() && c != '_' {
            pattern.push('\\');
        }
        pattern.push(c);
    }
    Ok(Datum::text(pattern))
}

/// The replacement may hold `\&`, as in `regexp_replace`.
fn replace(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let args = [args[0].clone(), literal(&args[1])?, args[2].clone(), Datum::text("gi")];
    regexp::replace_with_options(cx, &args)
}

/// Null for a part that does not exist.
fn split_part(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let parts = regexp::split(cx, &[args[0].clone(), literal(&args[1])?, Datum::text("i")], "split_part")?;
    let place = usize::try_from(int4(&args[2])?).ok().and_then(|n| n.checked_sub(1));
    Ok(place.and_then(|at| parts.get(at).cloned()).unwrap_or(Datum::Null))
}

fn strpos(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    text::position(cx, &[lower(cx, &args[0])?, lower(cx, &args[1])?])
}

/// A letter of the second argument stands for both its cases.
fn translate(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let locale = cx.default_collation().ctype;
    let mut value = args[0].clone();
    for from in [collation::lower(&args[1], locale)?, collation::upper(&args[1], locale)?] {
        value = text::translate(cx, &[value, Datum::text(from), args[2].clone()])?;
    }
    Ok(value)
}

pub(crate) const TABLE: Table = &[
    operator!("citext_eq", by_collation, is_eq),
    operator!("citext_ne", by_collation, is_ne),
    operator!("citext_lt", by_collation, is_lt),
    operator!("citext_le", by_collation, is_le),
    operator!("citext_gt", by_collation, is_gt),
    operator!("citext_ge", by_collation, is_ge),
    operator!("citext_pattern_lt", by_bytes, is_lt),
    operator!("citext_pattern_le", by_bytes, is_le),
    operator!("citext_pattern_gt", by_bytes, is_gt),
    operator!("citext_pattern_ge", by_bytes, is_ge),
    ("citext_cmp", |cx, args| Ok(Datum::Int4(by_collation(cx, args)? as i32))),
    ("citext_pattern_cmp", |cx, args| Ok(Datum::Int4(by_bytes(cx, args)? as i32))),
    ("citext_smaller", |cx, args| pick(cx, args, Ordering::Less)),
    ("citext_larger", |cx, args| pick(cx, args, Ordering::Greater)),
    ("citext_hash", |cx, args| Ok(Datum::Int4(hash::hash(&lower(cx, &args[0])?, 0)? as u32 as i32))),
    ("citext_hash_extended", |cx, args| {
        Ok(Datum::Int8(hash::hash(&lower(cx, &args[0])?, int8(&args[1])? as u64)? as i64))
    }),
    ("citext_regexp_match", |cx, args| regexp::regexp_match(cx, &ignoring_case(args, 2)?)),
    ("citext_regexp_replace", |cx, args| regexp::replace_with_options(cx, &ignoring_case(args, 3)?)),
    ("citext_regexp_split_to_array", |cx, args| {
        Ok(Datum::array(Oid::TEXT, regexp::split(cx, &ignoring_case(args, 2)?, "regexp_split_to_array")?))
    }),
    ("citext_replace", replace),
    ("citext_split_part", split_part),
    ("citext_strpos", strpos),
    ("citext_translate", translate),
];

fn split_to_table(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Rows> {
    Ok(super::set::rows(regexp::split(cx, &ignoring_case(args, 2)?, "regexp_split_to_table")?))
}

pub(crate) const SETS: SetTable = &[
    ("citext_regexp_matches", |cx, args| regexp::regexp_matches(cx, &ignoring_case(args, 2)?)),
    ("citext_regexp_split_to_table", split_to_table),
];
