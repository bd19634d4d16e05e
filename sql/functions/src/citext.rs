//! `citext`: texts that compare without regard to case. Patterns over them ignore case too, unless their options say `c`.
//!
//! The operators know only ASCII letters. In a database with others, the binder compares collation keys instead.

use super::args::{self, int4, int8};
use super::compare::pick;
use super::set::{Rows, SetTable};
use super::{KernelContext, Table, collation, hash, regexp, text};
use sql_types::types::{Datum, compare};
use sql_types::{Oid, Result};
use std::cmp::Ordering;

/// An operator over the order.
macro_rules! operator {
    ($name:literal, $test:ident) => {
        ($name, |_, args| Ok(Datum::Bool(compare(Oid::CITEXT, &args[0], &args[1]).$test())))
    };
}

fn three_way(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(Datum::Int4(compare(Oid::CITEXT, &args[0], &args[1]) as i32))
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
    operator!("citext_eq", is_eq),
    operator!("citext_ne", is_ne),
    operator!("citext_lt", is_lt),
    operator!("citext_le", is_le),
    operator!("citext_gt", is_gt),
    operator!("citext_ge", is_ge),
    operator!("citext_pattern_lt", is_lt),
    operator!("citext_pattern_le", is_le),
    operator!("citext_pattern_gt", is_gt),
    operator!("citext_pattern_ge", is_ge),
    ("citext_cmp", three_way),
    ("citext_pattern_cmp", three_way),
    ("citext_smaller", |_, args| Ok(pick(Oid::CITEXT, args, Ordering::Less))),
    ("citext_larger", |_, args| Ok(pick(Oid::CITEXT, args, Ordering::Greater))),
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
