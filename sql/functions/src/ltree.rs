//! `ltree`: functions and match operators for label paths.

use super::args::{array, int4, invalid, text};
use super::{KernelContext, Table};
use sql_types::interrupt;
use sql_types::types::ltree::pattern::{self, Pattern};
use sql_types::types::ltree::words::{self, Condition};
use sql_types::types::ltree::{check, labels};
use sql_types::types::{Datum, compare};
use sql_types::{Oid, Result, SqlError, SqlState};

/// An operator over the order.
macro_rules! operator {
    ($name:literal, $test:ident) => {
        ($name, |_, args| Ok(Datum::Bool(compare(Oid::LTREE, &args[0], &args[1]).$test())))
    };
}

/// A test of the left argument with the right one, and the same with the arguments the other way round.
macro_rules! test {
    ($name:literal, $commuted:literal, $test:expr) => {
        [
            ($name, |_, args| $test(&args[0], &args[1]).map(Datum::Bool)),
            ($commuted, |_, args| $test(&args[1], &args[0]).map(Datum::Bool)),
        ]
    };
}

/// Whether a path begins with another one's labels.
fn is_above(above: &Datum, path: &Datum) -> Result<bool> {
    let (above, path) = (text(above)?, text(path)?);
    let rest = path.strip_prefix(above);
    Ok(rest.is_some_and(|rest| above.is_empty() || rest.is_empty() || rest.starts_with('.')))
}

fn is_below(below: &Datum, path: &Datum) -> Result<bool> {
    is_above(path, below)
}

fn pattern_of(value: &Datum) -> Result<Pattern> {
    pattern::parse(text(value)?)
}

fn matches(path: &Datum, pattern: &Datum) -> Result<bool> {
    pattern_of(pattern)?.matches(&labels(text(path)?))
}

fn condition_of(value: &Datum) -> Result<Condition> {
    words::parse(text(value)?)
}

fn holds(path: &Datum, condition: &Datum) -> Result<bool> {
    Ok(condition_of(condition)?.holds(&labels(text(path)?)))
}

/// The elements of an array of paths or patterns.
fn elements(value: &Datum) -> Result<Vec<Datum>> {
    let array = array(value)?;
    if array.dims.len() > 1 {
        return Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, "array must be one-dimensional"));
    }
    if array.items.iter().any(Datum::is_null) {
        return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "array must not contain nulls"));
    }
    Ok(array.items.clone())
}

/// The first path of an array that a test takes, or null.
fn first(paths: &Datum, test: impl Fn(&Datum) -> Result<bool>) -> Result<Datum> {
    for path in elements(paths)? {
        interrupt::check(text(&path)?.len())?;
        if test(&path)? {
            return Ok(path);
        }
    }
    Ok(Datum::Null)
}

fn any_above(paths: &Datum, path: &Datum) -> Result<bool> {
    Ok(!first(paths, |one| is_above(one, path))?.is_null())
}

fn any_below(paths: &Datum, path: &Datum) -> Result<bool> {
    Ok(!first(paths, |one| is_below(one, path))?.is_null())
}

fn first_match(paths: &Datum, pattern: &Datum) -> Result<Datum> {
    let pattern = pattern_of(pattern)?;
    first(paths, |one| pattern.matches(&labels(text(one)?)))
}

fn first_held(paths: &Datum, condition: &Datum) -> Result<Datum> {
    let condition = condition_of(condition)?;
    first(paths, |one| Ok(condition.holds(&labels(text(one)?))))
}

fn any_matches(paths: &Datum, pattern: &Datum) -> Result<bool> {
    Ok(!first_match(paths, pattern)?.is_null())
}

fn any_held(paths: &Datum, condition: &Datum) -> Result<bool> {
    Ok(!first_held(paths, condition)?.is_null())
}

fn matches_any(path: &Datum, patterns: &Datum) -> Result<bool> {
    Ok(!first(patterns, |pattern| matches(path, pattern))?.is_null())
}

fn any_matches_any(paths: &Datum, patterns: &Datum) -> Result<bool> {
    Ok(!first(patterns, |pattern| any_matches(paths, pattern))?.is_null())
}

/// The labels from one position up to another.
fn part(path: &Datum, from: i32, to: i32) -> Result<Datum> {
    let labels = labels(text(path)?);
    let to = to.min(labels.len() as i32);
    match (usize::try_from(from), usize::try_from(to)) {
        (Ok(from), Ok(to)) if from < labels.len() && from <= to => {
            Ok(Datum::text(labels[from..to].join(".")))
        }
        _ => Err(invalid("invalid positions")),
    }
}

/// `subpath(path, offset [, length])`: a negative offset counts from the end, and once more from there; a negative length
/// leaves labels there.
fn subpath(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let count = labels(text(&args[0])?).len() as i32;
    let from_end = |place: i32| if place < 0 { place.saturating_add(count) } else { place };
    let from = from_end(from_end(int4(&args[1])?));
    let to = match args.get(2).map(int4).transpose()? {
        None => i32::MAX,
        Some(length) if length < 0 => length.saturating_add(count),
        Some(length) => from.saturating_add(length),
    };
    part(&args[0], from, to)
}

/// The position of a path inside another one; -1: nowhere.
fn index(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (path, wanted) = (labels(text(&args[0])?), labels(text(&args[1])?));
    let start = args.get(2).map(int4).transpose()?.unwrap_or(0);
    let start = if start < 0 { start.saturating_add(path.len() as i32).max(0) } else { start } as usize;
    for (at, labels) in path.windows(wanted.len().max(1)).enumerate().skip(start) {
        interrupt::check(wanted.len())?;
        if labels == wanted {
            return Ok(Datum::Int4(at as i32));
        }
    }
    Ok(Datum::Int4(-1))
}

/// The longest common ancestor; null without any, or with an empty one.
fn common(paths: &[Datum]) -> Result<Datum> {
    let all = paths.iter().map(|path| text(path).map(labels)).collect::<Result<Vec<_>>>()?;
    let Some(shortest) = all.iter().map(Vec::len).min().filter(|len| *len > 0) else {
        return Ok(Datum::Null);
    };
    let same = (0..shortest - 1).take_while(|at| all.iter().all(|labels| labels[*at] == all[0][*at]));
    Ok(Datum::text(all[0][..same.count()].join(".")))
}

fn join(left: &str, right: &str) -> Result<Datum> {
    let joined = if left.is_empty() || right.is_empty() {
        format!("{left}{right}")
    } else {
        format!("{left}.{right}")
    };
    check(&joined)?;
    Ok(Datum::text(joined))
}

fn path_of(value: &Datum) -> Result<&str> {
    let value = text(value)?;
    check(value).map(|()| value)
}

pub(crate) const TABLE: Table = &[
    operator!("ltree_eq", is_eq),
    operator!("ltree_ne", is_ne),
    operator!("ltree_lt", is_lt),
    operator!("ltree_le", is_le),
    operator!("ltree_gt", is_gt),
    operator!("ltree_ge", is_ge),
    ("ltree_cmp", |_, args| Ok(Datum::Int4(compare(Oid::LTREE, &args[0], &args[1]) as i32))),
    ("subltree", |_, args| part(&args[0], int4(&args[1])?, int4(&args[2])?)),
    ("subpath", subpath),
    ("ltree_index", index),
    ("nlevel", |_, args| Ok(Datum::Int4(labels(text(&args[0])?).len() as i32))),
    ("ltree2text", |_, args| Ok(args[0].clone())),
    ("text2ltree", |_, args| path_of(&args[0]).map(Datum::text)),
    ("lca", |_, args| common(args)),
    ("_lca", |_, args| common(&elements(&args[0])?)),
    ("ltree_addltree", |_, args| join(text(&args[0])?, text(&args[1])?)),
    ("ltree_addtext", |_, args| join(text(&args[0])?, path_of(&args[1])?)),
    ("ltree_textadd", |_, args| join(path_of(&args[0])?, text(&args[1])?)),
    ("_ltree_extract_isparent", |_, args| first(&args[0], |one| is_above(one, &args[1]))),
    ("_ltree_extract_risparent", |_, args| first(&args[0], |one| is_below(one, &args[1]))),
    ("_ltq_extract_regex", |_, args| first_match(&args[0], &args[1])),
    ("_ltxtq_extract_exec", |_, args| first_held(&args[0], &args[1])),
];

pub(crate) const TESTS: [[(&str, super::ScalarFn); 2]; 9] = [
    test!("ltree_isparent", "ltree_risparent", is_above),
    test!("ltq_regex", "ltq_rregex", matches),
    test!("lt_q_regex", "lt_q_rregex", matches_any),
    test!("ltxtq_exec", "ltxtq_rexec", holds),
    test!("_ltree_isparent", "_ltree_r_isparent", any_above),
    test!("_ltree_risparent", "_ltree_r_risparent", any_below),
    test!("_ltq_regex", "_ltq_rregex", any_matches),
    test!("_lt_q_regex", "_lt_q_rregex", any_matches_any),
    test!("_ltxtq_exec", "_ltxtq_rexec", any_held),
];
