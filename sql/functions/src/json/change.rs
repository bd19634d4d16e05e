//! Functions that modify jsonb: concatenate, set, insert, delete, strip nulls and pretty-print.

use super::access::keys;
use super::{stored, text_of, tree};
use crate::args::{array, boolean, int4, invalid, text};
use crate::{KernelContext, Table};
use rustc_hash::FxHashSet;
use sql_types::memory;
use sql_types::types::json::{self, Json, Parts};
use sql_types::types::{Datum, jsonb};
use sql_types::{Result, SqlError, SqlState};

fn concat(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let merged = match (tree(&args[0])?, tree(&args[1])?) {
        (Json::Object(mut a), Json::Object(b)) => {
            a.extend(b);
            Json::Object(jsonb::sort_members(a))
        }
        (a, b) => {
            let items = |value| match value {
                Json::Array(items) => items,
                other => vec![other],
            };
            let mut all = items(a);
            all.extend(items(b));
            Json::Array(all)
        }
    };
    stored(&merged)
}

fn delete_keys(value: Json, keys: &[String]) -> Result<Json> {
    let keys: FxHashSet<&String> = keys.iter().collect();
    match value {
        Json::Object(mut members) => {
            members.retain(|(key, _)| !keys.contains(key));
            Ok(Json::Object(members))
        }
        Json::Array(mut items) => {
            items.retain(|item| !matches!(item, Json::String(text) if keys.contains(text)));
            Ok(Json::Array(items))
        }
        _ => Err(invalid("cannot delete from scalar")),
    }
}

fn delete_index(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    match tree(&args[0])? {
        Json::Array(mut items) => {
            let at = int4(&args[1])?;
            let at = if at < 0 { items.len() as i64 + i64::from(at) } else { i64::from(at) };
            if let Ok(at) = usize::try_from(at)
                && at < items.len()
            {
                items.remove(at);
            }
            stored(&Json::Array(items))
        }
        Json::Object(_) => Err(invalid("cannot delete from object using integer index")),
        _ => Err(invalid("cannot delete from scalar")),
    }
}

/// What happens at the end of a path.
enum Change<'v> {
    Delete,
    /// Takes the place of what is there; where nothing is, `create` decides.
    Set {
        value: &'v Json,
        create: bool,
    },
    Insert {
        value: &'v Json,
        after: bool,
    },
}

impl Change<'_> {
    /// The value that comes in where the path's last step finds nothing.
    fn creates(&self) -> Option<&Json> {
        match self {
            Change::Set { value, create: true } | Change::Insert { value, .. } => Some(value),
            _ => None,
        }
    }
}

/// The steps of a path; a null one is an error when it is reached.
fn steps(path: &Datum) -> Result<Vec<Option<String>>> {
    let path = array(path)?;
    if path.dims.len() > 1 {
        return Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, "wrong number of array subscripts"));
    }
    path.items
        .iter()
        .map(|s| if s.is_null() { Ok(None) } else { text(s).map(|s| Some(s.to_owned())) })
        .collect()
}

/// Changes what a path leads to. Steps that lead nowhere leave the value as it is.
fn change_at(value: Json, path: &[Option<String>], level: usize, change: &Change<'_>) -> Result<Json> {
    let step = path[level].as_deref().ok_or_else(|| {
        let message = format!("path element at position {} is null", level + 1);
        SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message)
    })?;
    let last = level + 1 == path.len();
    match value {
        Json::Object(members) => change_member(members, step, path, level, change).map(Json::Object),
        Json::Array(mut items) => {
            let position = step.trim().parse::<i32>().map_err(|_| {
                let message = format!("path element at position {} is not an integer: \"{step}\"", level + 1);
                SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, message)
            })?;
            let length = items.len() as i64;
            let at = if position < 0 { length + i64::from(position) } else { position.into() };
            let found = usize::try_from(at).ok().filter(|at| *at < items.len());
            match (found, last) {
                (Some(at), false) => {
                    let inner = std::mem::replace(&mut items[at], Json::Null);
                    items[at] = change_at(inner, path, level + 1, change)?;
                }
                (Some(at), true) => match change {
                    Change::Delete => drop(items.remove(at)),
                    Change::Set { value, .. } => items[at] = (*value).clone(),
                    Change::Insert { value, after } => {
                        items.insert(at + usize::from(*after), (*value).clone())
                    }
                },
                // Outside the array it goes to the nearer end.
                (None, true) => {
                    if let Some(value) = change.creates() {
                        let at = if at < 0 { 0 } else { items.len() };
                        items.insert(at, value.clone());
                    }
                }
                (None, false) => {}
            }
            Ok(Json::Array(items))
        }
        scalar => Ok(scalar),
    }
}

fn change_member(
    mut members: Vec<(String, Json)>,
    key: &str,
    path: &[Option<String>],
    level: usize,
    change: &Change<'_>,
) -> Result<Vec<(String, Json)>> {
    let last = level + 1 == path.len();
    match members.iter().position(|(own, _)| own == key) {
        Some(at) if !last => {
            let inner = std::mem::replace(&mut members[at].1, Json::Null);
            members[at].1 = change_at(inner, path, level + 1, change)?;
        }
        Some(at) => match change {
            Change::Delete => drop(members.remove(at)),
            Change::Set { value, .. } => members[at].1 = (*value).clone(),
            Change::Insert { .. } => {
                return Err(invalid("cannot replace existing key")
                    .with_hint("Try using the function jsonb_set to replace key value."));
            }
        },
        None => {
            if let Some(value) = change.creates().filter(|_| last) {
                members.push((key.to_owned(), value.clone()));
                members = jsonb::sort_members(members);
            }
        }
    }
    Ok(members)
}

fn change(value: &Datum, path: &Datum, change: &Change<'_>) -> Result<Datum> {
    let (value, path) = (tree(value)?, steps(path)?);
    let delete = matches!(change, Change::Delete);
    let bare = match &value {
        Json::Array(items) => items.is_empty(),
        Json::Object(members) => members.is_empty(),
        _ => false,
    };
    match value {
        // Where there is nothing and nothing comes in, the path is not looked at.
        Json::Array(_) | Json::Object(_) if path.is_empty() || bare && change.creates().is_none() => {
            stored(&value)
        }
        Json::Array(_) | Json::Object(_) => stored(&change_at(value, &path, 0, change)?),
        _ if delete => Err(invalid("cannot delete path in scalar")),
        _ => Err(invalid("cannot set path in scalar")),
    }
}

fn set(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    change(&args[0], &args[1], &Change::Set { value: &tree(&args[2])?, create: boolean(&args[3])? })
}

fn insert(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    change(&args[0], &args[1], &Change::Insert { value: &tree(&args[2])?, after: boolean(&args[3])? })
}

/// As `jsonb_set`, with an argument that selects how a null value is treated.
fn set_lax(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    if args[0].is_null() || args[1].is_null() || args[3].is_null() {
        return Ok(Datum::Null);
    }
    let unknown = || {
        invalid(
            "null_value_treatment must be \"delete_key\", \"return_target\", \"use_json_null\", or \"raise_exception\"",
        )
    };
    let treatment = if args[4].is_null() { return Err(unknown()) } else { text(&args[4])? };
    if !args[2].is_null() {
        return set(cx, args);
    }
    match treatment {
        "raise_exception" => Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "JSON value must not be null")
            .with_detail("Exception was raised because null_value_treatment is \"raise_exception\".")
            .with_hint("To avoid, either change the null_value_treatment argument or ensure that an SQL NULL is not passed.")),
        "use_json_null" => {
            change(&args[0], &args[1], &Change::Set { value: &Json::Null, create: boolean(&args[3])? })
        }
        "delete_key" => change(&args[0], &args[1], &Change::Delete),
        "return_target" => Ok(args[0].clone()),
        _ => Err(unknown()),
    }
}

/// The optional argument `strip_in_arrays`.
fn strips_in_arrays(args: &[Datum]) -> bool {
    matches!(args.get(1), Some(Datum::Bool(true)))
}

fn strip_nulls(value: Json, in_arrays: bool) -> Json {
    match value {
        Json::Object(members) => Json::Object(
            members
                .into_iter()
                .filter(|(_, value)| !matches!(value, Json::Null))
                .map(|(key, value)| (key, strip_nulls(value, in_arrays)))
                .collect(),
        ),
        Json::Array(items) => Json::Array(
            items
                .into_iter()
                .filter(|item| !(in_arrays && matches!(item, Json::Null)))
                .map(|item| strip_nulls(item, in_arrays))
                .collect(),
        ),
        other => other,
    }
}

/// A json text without null members: no blanks, strings as JSON writes them, numbers as they appear.
fn strip_text(value: &str, in_arrays: bool, out: &mut Vec<u8>) -> Result<()> {
    let value = value.trim_matches([' ', '\t', '\n', '\r']);
    match json::parts(value)? {
        Parts::Object(members) => {
            out.push(b'{');
            let remaining = members.iter().filter(|(_, value)| *value != "null");
            for (at, (key, value)) in remaining.enumerate() {
                if at > 0 {
                    out.push(b',');
                }
                json::quote(key, out);
                out.push(b':');
                strip_text(value, in_arrays, out)?;
            }
            out.push(b'}');
        }
        Parts::Array(items) => {
            out.push(b'[');
            for (at, item) in items.iter().filter(|item| !(in_arrays && **item == "null")).enumerate() {
                if at > 0 {
                    out.push(b',');
                }
                strip_text(item, in_arrays, out)?;
            }
            out.push(b']');
        }
        Parts::Scalar => match json::parse(value)? {
            Json::String(text) => json::quote(&text, out),
            _ => out.extend_from_slice(value.as_bytes()),
        },
    }
    Ok(())
}

/// Each member on a line of its own, four blanks a level.
fn pretty(value: &Json, level: usize, out: &mut Vec<u8>) {
    let line = |level: usize, out: &mut Vec<u8>| {
        out.push(b'\n');
        out.extend(std::iter::repeat_n(b' ', level * 4));
    };
    let comma = |at: usize, out: &mut Vec<u8>| {
        if at > 0 {
            out.push(b',');
        }
        line(level + 1, out);
    };
    match value {
        Json::Array(items) => {
            out.push(b'[');
            for (at, item) in items.iter().enumerate() {
                comma(at, out);
                pretty(item, level + 1, out);
            }
            line(level, out);
            out.push(b']');
        }
        Json::Object(members) => {
            out.push(b'{');
            for (at, (key, value)) in members.iter().enumerate() {
                comma(at, out);
                json::quote(key, out);
                out.extend_from_slice(b": ");
                pretty(value, level + 1, out);
            }
            line(level, out);
            out.push(b'}');
        }
        scalar => jsonb::print(scalar, out),
    }
}

/// The blanks that `pretty` prints, whose number grows with the depth times the length.
fn indentation(value: &Json, level: usize) -> usize {
    let line = |item: &Json| 4 * (level + 1) + indentation(item, level + 1);
    match value {
        Json::Array(items) => 4 * level + items.iter().map(line).sum::<usize>(),
        Json::Object(members) => 4 * level + members.iter().map(|(_, value)| line(value)).sum::<usize>(),
        _ => 0,
    }
}

pub(super) const TABLE: Table = &[
    ("jsonb_subscript_handler", super::store::store),
    ("jsonb_set", set),
    ("jsonb_set_lax", set_lax),
    ("jsonb_insert", insert),
    ("jsonb_delete_path", |_, args| change(&args[0], &args[1], &Change::Delete)),
    ("jsonb_pretty", |_, args| {
        let (value, mut out) = (tree(&args[0])?, Vec::new());
        let _memory = memory::reserve_text(indentation(&value, 0))?;
        pretty(&value, 0, &mut out);
        Ok(text_of(out))
    }),
    ("json_strip_nulls", |_, args| {
        let mut out = Vec::new();
        strip_text(text(&args[0])?, strips_in_arrays(args), &mut out)?;
        Ok(text_of(out))
    }),
    ("jsonb_strip_nulls", |_, args| stored(&strip_nulls(tree(&args[0])?, strips_in_arrays(args)))),
    ("jsonb_concat", concat),
    ("jsonb_delete", |_, args| stored(&delete_keys(tree(&args[0])?, &[text(&args[1])?.to_owned()])?)),
    ("jsonb_delete_array", |_, args| {
        if array(&args[1])?.dims.len() > 1 {
            return Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, "wrong number of array subscripts"));
        }
        stored(&delete_keys(tree(&args[0])?, &keys(&args[1])?)?)
    }),
    ("jsonb_delete_idx", delete_index),
];
