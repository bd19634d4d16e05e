//! Parts of json and jsonb values, containment, kinds.

use crate::Table;
use crate::args::{array, bytes, int4, invalid, text};
use sql_types::types::json::{self, Json, Parts};
use sql_types::types::jsonb::{self, Value};
use sql_types::types::{ArrayValue, Datum};
use sql_types::{Result, interrupt};

/// An array's element from the start, or from the end for a negative number.
fn element<T>(items: &[T], at: i32) -> Option<&T> {
    let at = if at < 0 { items.len() as i64 + i64::from(at) } else { i64::from(at) };
    usize::try_from(at).ok().and_then(|at| items.get(at))
}

fn stored(value: &Datum) -> Result<Value<'_>> {
    bytes(value).map(Value::of)
}

fn jsonb_field(args: &[Datum]) -> Result<Option<Value<'_>>> {
    Ok(stored(&args[0])?.member(text(&args[1])?.as_bytes()))
}

fn jsonb_element(args: &[Datum]) -> Result<Option<Value<'_>>> {
    Ok(jsonb::element(stored(&args[0])?, int4(&args[1])?))
}

/// Follows a path of keys and element numbers; a null step ends in nothing.
fn jsonb_path(args: &[Datum]) -> Result<Option<Value<'_>>> {
    let (root, path) = (stored(&args[0])?, array(&args[1])?);
    Ok(path.items.iter().try_fold(root, |value, step| jsonb::step(value, text(step).ok()?)))
}

/// A member of a json text as its own text; the last of equal keys.
fn json_field<'a>(value: &'a str, key: &str) -> Result<Option<&'a str>> {
    Ok(match json::parts(value)? {
        Parts::Object(members) => members.into_iter().rev().find(|(k, _)| k == key).map(|(_, text)| text),
        _ => None,
    })
}

fn json_element(value: &str, at: i32) -> Result<Option<&str>> {
    Ok(match json::parts(value)? {
        Parts::Array(items) => element(&items, at).copied(),
        _ => None,
    })
}

fn json_path<'a>(value: &'a str, path: &ArrayValue) -> Result<Option<&'a str>> {
    let mut value = value;
    for step in &path.items {
        if step.is_null() {
            return Ok(None);
        }
        let step = text(step)?;
        let next = match json::parts(value)? {
            Parts::Object(_) => json_field(value, step)?,
            Parts::Array(_) => match step.trim().parse() {
                Ok(at) => json_element(value, at)?,
                Err(_) => None,
            },
            Parts::Scalar => None,
        };
        match next {
            Some(next) => value = next,
            None => return Ok(None),
        }
    }
    Ok(Some(value))
}

fn json_datum(value: Option<&str>) -> Datum {
    value.map_or(Datum::Null, Datum::text)
}

/// A json text as `->>` shows it.
fn json_text(value: Option<&str>) -> Result<Datum> {
    let Some(value) = value else { return Ok(Datum::Null) };
    Ok(match json::parse(value)? {
        Json::Null => Datum::Null,
        Json::String(text) => Datum::text(text),
        _ => Datum::text(value.trim()),
    })
}

pub(super) fn type_name(value: &Json) -> &'static str {
    match value {
        Json::Null => "null",
        Json::Bool(_) => "boolean",
        Json::Number(_) => "number",
        Json::String(_) => "string",
        Json::Array(_) => "array",
        Json::Object(_) => "object",
    }
}

fn not_an_array(is_object: bool) -> Result<Datum> {
    Err(invalid(format!("cannot get array length of a {}", if is_object { "non-array" } else { "scalar" })))
}

pub(super) fn keys(value: &Datum) -> Result<Vec<String>> {
    let array = array(value)?;
    array.items.iter().filter(|key| !key.is_null()).map(|key| text(key).map(str::to_owned)).collect()
}

fn option(value: Option<Value<'_>>) -> Datum {
    value.map_or(Datum::Null, |value| Datum::Bytes(value.to_bytes().into()))
}

fn option_text(value: Option<Value<'_>>) -> Datum {
    value.and_then(|value| value.shown(&mut vec![]).map(Datum::text)).unwrap_or(Datum::Null)
}

pub(super) const TABLE: Table = &[
    ("jsonb_object_field", |_, args| jsonb_field(args).map(option)),
    ("jsonb_object_field_text", |_, args| jsonb_field(args).map(option_text)),
    ("jsonb_array_element", |_, args| jsonb_element(args).map(option)),
    ("jsonb_array_element_text", |_, args| jsonb_element(args).map(option_text)),
    ("jsonb_extract_path", |_, args| jsonb_path(args).map(option)),
    ("jsonb_extract_path_text", |_, args| jsonb_path(args).map(option_text)),
    ("json_object_field", |_, args| Ok(json_datum(json_field(text(&args[0])?, text(&args[1])?)?))),
    ("json_object_field_text", |_, args| json_text(json_field(text(&args[0])?, text(&args[1])?)?)),
    ("json_array_element", |_, args| Ok(json_datum(json_element(text(&args[0])?, int4(&args[1])?)?))),
    ("json_array_element_text", |_, args| json_text(json_element(text(&args[0])?, int4(&args[1])?)?)),
    ("json_extract_path", |_, args| Ok(json_datum(json_path(text(&args[0])?, &*array(&args[1])?)?))),
    ("json_extract_path_text", |_, args| json_text(json_path(text(&args[0])?, &*array(&args[1])?)?)),
    ("jsonb_contains", |_, args| Ok(Datum::Bool(jsonb::contains(stored(&args[0])?, stored(&args[1])?)?))),
    ("jsonb_contained", |_, args| Ok(Datum::Bool(jsonb::contains(stored(&args[1])?, stored(&args[0])?)?))),
    ("jsonb_exists", |_, args| {
        Ok(Datum::Bool(jsonb::has_key(stored(&args[0])?, text(&args[1])?.as_bytes())))
    }),
    ("jsonb_exists_any", |_, args| {
        let value = stored(&args[0])?;
        Ok(Datum::Bool(interrupt::any(keys(&args[1])?, bytes(&args[0])?.len(), |key| {
            jsonb::has_key(value, key.as_bytes())
        })?))
    }),
    ("jsonb_exists_all", |_, args| {
        let value = stored(&args[0])?;
        Ok(Datum::Bool(interrupt::all(keys(&args[1])?, bytes(&args[0])?.len(), |key| {
            jsonb::has_key(value, key.as_bytes())
        })?))
    }),
    ("jsonb_typeof", |_, args| Ok(Datum::text(stored(&args[0])?.type_name()))),
    ("json_typeof", |_, args| Ok(Datum::text(type_name(&json::parse(text(&args[0])?)?)))),
    ("jsonb_array_length", |_, args| match stored(&args[0])? {
        Value::Array(items) => Ok(Datum::Int4(items.len() as i32)),
        other => not_an_array(other.is_container()),
    }),
    ("json_array_length", |_, args| match json::parse(text(&args[0])?)? {
        Json::Array(items) => Ok(Datum::Int4(items.len() as i32)),
        other => not_an_array(matches!(other, Json::Object(_))),
    }),
];
