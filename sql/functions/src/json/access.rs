//! Parts of json and jsonb values, containment, kinds.

use super::{as_text, stored, tree};
use crate::Table;
use crate::args::{array, int4, invalid, text};
use sql_types::Result;
use sql_types::types::json::{self, Json, Parts};
use sql_types::types::{ArrayValue, Datum, jsonb};

/// An array's element from the start, or from the end for a negative number.
fn element<T>(items: &[T], at: i32) -> Option<&T> {
    let at = if at < 0 { items.len() as i64 + i64::from(at) } else { i64::from(at) };
    usize::try_from(at).ok().and_then(|at| items.get(at))
}

fn jsonb_field(value: &Json, key: &str) -> Option<Json> {
    match value {
        Json::Object(members) => members.iter().find(|(k, _)| k == key).map(|(_, value)| value.clone()),
        _ => None,
    }
}

fn jsonb_element(value: &Json, at: i32) -> Option<Json> {
    match value {
        Json::Array(items) => element(items, at).cloned(),
        Json::Object(_) => None,
        // A scalar is stored as an array of itself, which shows here.
        scalar => matches!(at, 0 | -1).then(|| scalar.clone()),
    }
}

/// Follows a path of keys and element numbers; a null step ends in nothing.
fn jsonb_path(value: Json, path: &ArrayValue) -> Result<Option<Json>> {
    let mut value = value;
    for step in &path.items {
        if step.is_null() {
            return Ok(None);
        }
        let step = text(step)?;
        let next = match &value {
            Json::Object(_) => jsonb_field(&value, step),
            Json::Array(_) => step.trim().parse().ok().and_then(|at| jsonb_element(&value, at)),
            _ => None,
        };
        match next {
            Some(next) => value = next,
            None => return Ok(None),
        }
    }
    Ok(Some(value))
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

fn array_length(value: &Json) -> Result<Datum> {
    let error = |message: &str| Err(invalid(message));
    match value {
        Json::Array(items) => Ok(Datum::Int4(items.len() as i32)),
        Json::Object(_) => error("cannot get array length of a non-array"),
        _ => error("cannot get array length of a scalar"),
    }
}

fn has_key(value: &Json, key: &str) -> bool {
    match value {
        Json::Object(members) => members.iter().any(|(k, _)| k == key),
        Json::Array(items) => items.iter().any(|item| matches!(item, Json::String(text) if text == key)),
        Json::String(text) => text == key,
        _ => false,
    }
}

pub(super) fn keys(value: &Datum) -> Result<Vec<String>> {
    let array = array(value)?;
    array.items.iter().filter(|key| !key.is_null()).map(|key| text(key).map(str::to_owned)).collect()
}

fn option(value: Option<Json>) -> Result<Datum> {
    value.map_or(Ok(Datum::Null), |value| stored(&value))
}

fn option_text(value: Option<Json>) -> Datum {
    value.map_or(Datum::Null, |value| as_text(&value))
}

pub(super) const TABLE: Table = &[
    ("jsonb_object_field", |_, args| option(jsonb_field(&tree(&args[0])?, text(&args[1])?))),
    ("jsonb_object_field_text", |_, args| Ok(option_text(jsonb_field(&tree(&args[0])?, text(&args[1])?)))),
    ("jsonb_array_element", |_, args| option(jsonb_element(&tree(&args[0])?, int4(&args[1])?))),
    ("jsonb_array_element_text", |_, args| Ok(option_text(jsonb_element(&tree(&args[0])?, int4(&args[1])?)))),
    ("jsonb_extract_path", |_, args| option(jsonb_path(tree(&args[0])?, &*array(&args[1])?)?)),
    ("jsonb_extract_path_text", |_, args| Ok(option_text(jsonb_path(tree(&args[0])?, &*array(&args[1])?)?))),
    ("json_object_field", |_, args| Ok(json_datum(json_field(text(&args[0])?, text(&args[1])?)?))),
    ("json_object_field_text", |_, args| json_text(json_field(text(&args[0])?, text(&args[1])?)?)),
    ("json_array_element", |_, args| Ok(json_datum(json_element(text(&args[0])?, int4(&args[1])?)?))),
    ("json_array_element_text", |_, args| json_text(json_element(text(&args[0])?, int4(&args[1])?)?)),
    ("json_extract_path", |_, args| Ok(json_datum(json_path(text(&args[0])?, &*array(&args[1])?)?))),
    ("json_extract_path_text", |_, args| json_text(json_path(text(&args[0])?, &*array(&args[1])?)?)),
    ("jsonb_contains", |_, args| Ok(Datum::Bool(jsonb::contains(&tree(&args[0])?, &tree(&args[1])?)))),
    ("jsonb_contained", |_, args| Ok(Datum::Bool(jsonb::contains(&tree(&args[1])?, &tree(&args[0])?)))),
    ("jsonb_exists", |_, args| Ok(Datum::Bool(has_key(&tree(&args[0])?, text(&args[1])?)))),
    ("jsonb_exists_any", |_, args| {
        let value = tree(&args[0])?;
        Ok(Datum::Bool(keys(&args[1])?.iter().any(|key| has_key(&value, key))))
    }),
    ("jsonb_exists_all", |_, args| {
        let value = tree(&args[0])?;
        Ok(Datum::Bool(keys(&args[1])?.iter().all(|key| has_key(&value, key))))
    }),
    ("jsonb_typeof", |_, args| Ok(Datum::text(type_name(&tree(&args[0])?)))),
    ("json_typeof", |_, args| Ok(Datum::text(type_name(&json::parse(text(&args[0])?)?)))),
    ("jsonb_array_length", |_, args| array_length(&tree(&args[0])?)),
    ("json_array_length", |_, args| array_length(&json::parse(text(&args[0])?)?)),
];
