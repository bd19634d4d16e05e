//! `hstore`: reading and changing the pairs, and conversions to and from rows, arrays and JSON.

use super::args::{array, int8, text};
use super::hash::hash_bytes;
use super::json::{populated, stored, text_of};
use super::set::{Rows, SetTable, rows};
use super::{KernelContext, Table};
use sql_types::types::hstore::{Pair, null_key, of, pairs};
use sql_types::types::json::{self, Json};
use sql_types::types::{ArrayDim, ArrayValue, Datum, Numeric, compare};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// An operator over the order.
macro_rules! operator {
    ($name:literal, $test:ident) => {
        ($name, |_, args| Ok(Datum::Bool(compare(Oid::HSTORE, &args[0], &args[1]).$test())))
    };
}

/// The value of a key; `None`: there is no such key.
fn found<'v>(pairs: &[Pair<&'v str>], key: &str) -> Option<Option<&'v str>> {
    let at = pairs.binary_search_by(|(known, _)| sql_types::types::jsonb::key_order(known, key)).ok()?;
    Some(pairs[at].1)
}

fn optional(text: Option<&str>) -> Datum {
    text.map_or(Datum::Null, Datum::text)
}

/// The elements of an array of texts.
fn elements(value: &Datum) -> Result<Vec<Option<String>>> {
    let element = |item: &Datum| if item.is_null() { Ok(None) } else { Ok(Some(text(item)?.to_owned())) };
    array(value)?.items.iter().map(element).collect()
}

fn texts(items: impl Iterator<Item = Datum>) -> Datum {
    Datum::array(Oid::TEXT, items.collect())
}

fn fetch(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(optional(found(&pairs(&args[0]), text(&args[1])?).flatten()))
}

/// The values of the keys in an array, in its shape.
fn slice_to_array(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (pairs, keys) = (pairs(&args[0]), array(&args[1])?);
    let value = |key: &Datum| match key {
        Datum::Null => Ok(Datum::Null),
        key => Ok(optional(found(&pairs, text(key)?).flatten())),
    };
    let items = keys.items.iter().map(value).collect::<Result<_>>()?;
    Ok(Datum::Array(Arc::new(ArrayValue { element: Oid::TEXT, dims: keys.dims.clone(), items })))
}

fn slice(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (pairs, keys) = (pairs(&args[0]), elements(&args[1])?);
    let filtered = keys.iter().flatten().filter_map(|key| Some((key.as_str(), found(&pairs, key)?)));
    Ok(of(filtered.collect()))
}

fn exists(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(Datum::Bool(found(&pairs(&args[0]), text(&args[1])?).is_some()))
}

fn defined(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(Datum::Bool(found(&pairs(&args[0]), text(&args[1])?).flatten().is_some()))
}

fn exists_any(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let pairs = pairs(&args[0]);
    Ok(Datum::Bool(elements(&args[1])?.iter().flatten().any(|key| found(&pairs, key).is_some())))
}

fn exists_all(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let pairs = pairs(&args[0]);
    Ok(Datum::Bool(elements(&args[1])?.iter().flatten().all(|key| found(&pairs, key).is_some())))
}

/// The pairs that a test takes.
fn filtered(value: &Datum, test: impl Fn(&Pair<&str>) -> bool) -> Datum {
    let mut pairs = pairs(value);
    pairs.retain(test);
    of(pairs)
}

fn delete(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let gone = text(&args[1])?;
    Ok(filtered(&args[0], |(key, _)| *key != gone))
}

fn delete_array(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let gone = elements(&args[1])?;
    let gone: rustc_hash::FxHashSet<&str> = gone.iter().flatten().map(String::as_str).collect();
    Ok(filtered(&args[0], |(key, _)| !gone.contains(key)))
}

/// Without the pairs that the other has with the same value.
fn delete_hstore(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let gone = pairs(&args[1]);
    Ok(filtered(&args[0], |(key, value)| found(&gone, key) != Some(*value)))
}

/// Of equal keys the right one's value counts.
fn concat(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(of(pairs(&args[1]).into_iter().chain(pairs(&args[0])).collect()))
}

fn contains(all: &Datum, part: &Datum) -> Datum {
    let all = pairs(all);
    Datum::Bool(pairs(part).iter().all(|(key, value)| found(&all, key) == Some(*value)))
}

fn from_text(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let value = if args[1].is_null() { None } else { Some(text(&args[1])?) };
    if args[0].is_null() { Ok(Datum::Null) } else { Ok(of(vec![(text(&args[0])?, value)])) }
}

fn wrong_shape(message: &str) -> SqlError {
    SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message)
}

fn from_arrays(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    if args[0].is_null() {
        return Ok(Datum::Null);
    }
    let keys = elements(&args[0])?;
    let values = if args[1].is_null() { vec![None; keys.len()] } else { elements(&args[1])? };
    let has_one = |value: &Datum| Ok::<_, SqlError>(value.is_null() || array(value)?.dims.len() < 2);
    if !has_one(&args[0])? || !has_one(&args[1])? {
        return Err(wrong_shape("wrong number of array subscripts"));
    }
    if !args[1].is_null() && array(&args[0])?.dims != array(&args[1])?.dims {
        return Err(wrong_shape("arrays must have same bounds"));
    }
    from_parts(keys.into_iter().zip(values))
}

fn from_parts(parts: impl Iterator<Item = (Option<String>, Option<String>)>) -> Result<Datum> {
    let pair = |(key, value): (Option<String>, _)| Ok((key.ok_or_else(null_key)?, value));
    Ok(of(parts.map(pair).collect::<Result<_>>()?))
}

/// Alternating keys and values, or rows of two.
fn from_array(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let source = array(&args[0])?;
    match &source.dims[..] {
        [] => {}
        [all] if all.len % 2 != 0 => {
            return Err(wrong_shape("array must have even number of elements"));
        }
        [_, row] if row.len != 2 => return Err(wrong_shape("array must have two columns")),
        [_] | [_, _] => {}
        _ => return Err(wrong_shape("wrong number of array subscripts")),
    }
    let mut items = elements(&args[0])?.into_iter();
    from_parts(std::iter::from_fn(|| items.next().zip(items.next())))
}

/// The fields of a row under their names; those of a row type for a null one.
fn from_record(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (shape, io) = (cx.caller.row_shape(cx.arg_type(0)), cx.io());
    let fields: Vec<Pair<String>> = match (&args[0], shape) {
        (Datum::Record(row), shape) => {
            let name = |at: usize| match &shape {
                Some(shape) => shape.names.get(at).cloned().unwrap_or_default(),
                None => row.name(at),
            };
            let field = |(at, (ty, value)): (usize, &(Oid, Datum))| {
                Ok((name(at).into(), io.try_to_text(*ty, value)?))
            };
            row.iter().enumerate().map(field).collect::<Result<_>>()?
        }
        (_, Some(shape)) => shape.names.iter().map(|name| (name.to_string(), None)).collect(),
        (_, None) => return Ok(Datum::Null),
    };
    Ok(of(fields))
}

/// As JSON writes numbers.
fn number(text: &str) -> Option<Numeric> {
    let begins = text.starts_with(|c: char| c == '-' || c.is_ascii_digit());
    match json::parse(text).ok().filter(|_| begins && text.ends_with(|c: char| c.is_ascii_digit()))? {
        Json::Number(number) => Some(number),
        _ => None,
    }
}

pub(super) fn to_json(value: &Datum, is_loose: bool) -> Datum {
    let mut out = vec![b'{'];
    for (at, (key, value)) in pairs(value).into_iter().enumerate() {
        if at > 0 {
            out.extend_from_slice(b", ");
        }
        json::quote(key, &mut out);
        out.extend_from_slice(b": ");
        match value {
            None => out.extend_from_slice(b"null"),
            Some("t") if is_loose => out.extend_from_slice(b"true"),
            Some("f") if is_loose => out.extend_from_slice(b"false"),
            Some(value) if is_loose && number(value).is_some() => out.extend_from_slice(value.as_bytes()),
            Some(value) => json::quote(value, &mut out),
        }
    }
    out.push(b'}');
    text_of(out)
}

fn to_jsonb(value: &Datum, is_loose: bool) -> Result<Datum> {
    let member = |(key, value): Pair<&str>| {
        let value = match value {
            None => Json::Null,
            Some("t") if is_loose => Json::Bool(true),
            Some("f") if is_loose => Json::Bool(false),
            Some(value) => match number(value).filter(|_| is_loose) {
                Some(number) => Json::Number(number),
                None => Json::String(value.to_owned()),
            },
        };
        (key.to_owned(), value)
    };
    stored(&Json::Object(pairs(value).into_iter().map(member).collect()))
}

/// Alternating keys and values.
fn flat(value: &Datum) -> Vec<Datum> {
    pairs(value).into_iter().flat_map(|(key, value)| [Datum::text(key), optional(value)]).collect()
}

fn to_matrix(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let items = flat(&args[0]);
    let len = items.len() as i32 / 2;
    let dims = [len, 2].map(|len| ArrayDim { len, lower: 1 });
    let dims = dims.into_iter().filter(|_| len > 0).collect();
    Ok(Datum::Array(Arc::new(ArrayValue { element: Oid::TEXT, dims, items })))
}

/// `SET h['key'] = value`; see `ir::HSTORE_STORE` for the arguments.
fn store(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let [container, value, _, _, key] = args else {
        return Err(SqlError::internal("arguments of an assignment to a key"));
    };
    if key.is_null() {
        let message = "hstore subscript in assignment must not be null";
        return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message));
    }
    let value = if value.is_null() { None } else { Some(text(value)?) };
    Ok(of([(text(key)?, value)].into_iter().chain(pairs(container)).collect()))
}

/// The row with the values that the hstore has for its fields.
fn populate(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    if args[1].is_null() {
        return Ok(args[0].clone());
    }
    let members = pairs(&args[1]);
    populated(cx, &args[0], "populate_record", |name, ty| {
        found(&members, name).map(|value| match value {
            Some(value) => cx.io().input(ty, value),
            None => cx.io().null(ty),
        })
    })
}

/// The hash of PostgreSQL's own form of a value: the number of pairs, ends of the keys and values, and the texts.
fn hash(value: &Datum, seed: u64) -> u64 {
    const IS_FIRST: u32 = 1 << 31;
    const IS_NULL: u32 = 1 << 30;
    let pairs = pairs(value);
    let mut serialized = (pairs.len() as u32 | IS_FIRST).to_le_bytes().to_vec();
    let (mut texts, mut mark) = (vec![], IS_FIRST);
    for (key, value) in &pairs {
        texts.extend_from_slice(key.as_bytes());
        serialized.extend((texts.len() as u32 | mark).to_le_bytes());
        texts.extend_from_slice(value.unwrap_or_default().as_bytes());
        let null = if value.is_none() { IS_NULL } else { 0 };
        serialized.extend((texts.len() as u32 | null).to_le_bytes());
        mark = 0;
    }
    serialized.extend(texts);
    hash_bytes(&serialized, seed)
}

pub(crate) const TABLE: Table = &[
    operator!("hstore_eq", is_eq),
    operator!("hstore_ne", is_ne),
    operator!("hstore_lt", is_lt),
    operator!("hstore_le", is_le),
    operator!("hstore_gt", is_gt),
    operator!("hstore_ge", is_ge),
    ("hstore_cmp", |_, args| Ok(Datum::Int4(compare(Oid::HSTORE, &args[0], &args[1]) as i32))),
    ("hstore_hash", |_, args| Ok(Datum::Int4(hash(&args[0], 0) as u32 as i32))),
    ("hstore_hash_extended", |_, args| Ok(Datum::Int8(hash(&args[0], int8(&args[1])? as u64) as i64))),
    // Every value is of the form that PostgreSQL calls new.
    ("hstore_version_diag", |_, _| Ok(Datum::Int4(2))),
    ("hstore_fetchval", fetch),
    ("hstore_slice_to_array", slice_to_array),
    ("hstore_slice_to_hstore", slice),
    ("hstore_exists", exists),
    ("hstore_exists_any", exists_any),
    ("hstore_exists_all", exists_all),
    ("hstore_defined", defined),
    ("hstore_delete", delete),
    ("hstore_delete_array", delete_array),
    ("hstore_delete_hstore", delete_hstore),
    ("hstore_concat", concat),
    ("hstore_contains", |_, args| Ok(contains(&args[0], &args[1]))),
    ("hstore_contained", |_, args| Ok(contains(&args[1], &args[0]))),
    ("hstore_from_text", from_text),
    ("hstore_from_arrays", from_arrays),
    ("hstore_from_array", from_array),
    ("hstore_from_record", from_record),
    ("hstore_to_json", |_, args| Ok(to_json(&args[0], false))),
    ("hstore_to_json_loose", |_, args| Ok(to_json(&args[0], true))),
    ("hstore_to_jsonb", |_, args| to_jsonb(&args[0], false)),
    ("hstore_to_jsonb_loose", |_, args| to_jsonb(&args[0], true)),
    ("hstore_to_array", |_, args| Ok(texts(flat(&args[0]).into_iter()))),
    ("hstore_to_matrix", to_matrix),
    ("hstore_akeys", |_, args| Ok(texts(pairs(&args[0]).into_iter().map(|(key, _)| Datum::text(key))))),
    ("hstore_avals", |_, args| Ok(texts(pairs(&args[0]).into_iter().map(|(_, value)| optional(value))))),
    ("hstore_populate_record", populate),
    ("hstore_subscript_handler", store),
];

fn each(_: &KernelContext<'_>, args: &[Datum]) -> Result<Rows> {
    let row = |(key, value)| Datum::record(vec![(Oid::TEXT, Datum::text(key)), (Oid::TEXT, optional(value))]);
    Ok(rows(pairs(&args[0]).into_iter().map(row).collect()))
}

pub(crate) const SETS: SetTable = &[
    ("hstore_skeys", |_, args| {
        Ok(rows(pairs(&args[0]).into_iter().map(|(key, _)| Datum::text(key)).collect()))
    }),
    ("hstore_svals", |_, args| {
        Ok(rows(pairs(&args[0]).into_iter().map(|(_, value)| optional(value)).collect()))
    }),
    ("hstore_each", each),
    // In FROM.
    ("hstore_populate_record", |cx, args| Ok(rows(vec![populate(cx, args)?]))),
];
