//! IS JSON, `JSON()`, and the constructors of arrays and objects with their aggregates.

use crate::KernelContext;
use crate::args::{invalid, text};
use crate::json::{build, printed, tree};
use rustc_hash::FxHashSet;
use sql_types::types::json::{self, Json};
use sql_types::types::sql_json::{ItemType, Keys, Nulls};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::borrow::Cow;

const DUPLICATE_KEY: &str = "duplicate JSON object key value";

/// The JSON text in the only operand.
fn text_of<'v>(cx: &KernelContext<'_>, value: &'v Datum) -> Result<Cow<'v, str>> {
    match value {
        _ if cx.arg_type(0) == Oid::JSONB => Ok(printed(&tree(value)?).into()),
        Datum::Bytes(bytes) => {
            let utf8 = sql_types::types::Encoding::UTF8;
            utf8.verify(bytes)?;
            utf8.decode(bytes)
        }
        other => text(other).map(Cow::from),
    }
}

pub(super) fn input(cx: &KernelContext<'_>, value: &Datum) -> Result<Datum> {
    cx.io().input(TypeRef::of(cx.result), &text_of(cx, value)?)
}

pub(super) fn is_json(cx: &KernelContext<'_>, value: &Datum, item: ItemType, keys: Keys) -> Result<Datum> {
    let parsed = if cx.arg_type(0) == Oid::JSONB { tree(value) } else { json::parse(&text_of(cx, value)?) };
    let value = match parsed {
        Err(error) if error.code() == SqlState::INVALID_TEXT_REPRESENTATION => return Ok(Datum::Bool(false)),
        other => other?,
    };
    let found = match value {
        Json::Array(_) => ItemType::Array,
        Json::Object(_) => ItemType::Object,
        _ => ItemType::Scalar,
    };
    let fits = item == ItemType::Value || item == found;
    Ok(Datum::Bool(fits && (keys == Keys::Any || has_unique_keys(&value))))
}

fn has_unique_keys(value: &Json) -> bool {
    match value {
        Json::Array(items) => items.iter().all(has_unique_keys),
        Json::Object(members) => {
            let mut seen = FxHashSet::default();
            members.iter().all(|(key, value)| seen.insert(key) && has_unique_keys(value))
        }
        _ => true,
    }
}

/// `JSON()` of a `json` value.
pub(super) fn parse(value: Datum, keys: Keys) -> Result<Datum> {
    if keys == Keys::Unique && !has_unique_keys(&json::parse(text(&value)?)?) {
        return Err(SqlError::new(SqlState::DUPLICATE_JSON_OBJECT_KEY_VALUE, DUPLICATE_KEY));
    }
    Ok(value)
}

fn is_binary(cx: &KernelContext<'_>) -> bool {
    cx.result == Oid::JSONB
}

pub(super) fn array(cx: &KernelContext<'_>, values: &[Datum], nulls: Nulls) -> Result<Datum> {
    let typed = cx.args.iter().copied().zip(values.iter().cloned());
    let (types, values): (Vec<Oid>, Vec<Datum>) =
        typed.filter(|(_, value)| nulls == Nulls::Kept || !value.is_null()).unzip();
    build::builder_array(&KernelContext { args: &types, ..*cx }, &values, is_binary(cx))
}

/// `json_agg_strict` and `jsonb_agg_strict`.
pub(crate) fn array_aggregate(cx: &KernelContext<'_>, rows: &[Datum]) -> Result<Datum> {
    let present: Vec<Datum> = rows.iter().filter(|row| !row.is_null()).cloned().collect();
    build::list(cx, &present, is_binary(cx))
}

pub(super) fn object(cx: &KernelContext<'_>, values: &[Datum], nulls: Nulls, keys: Keys) -> Result<Datum> {
    let null_key = |at: usize| format!("argument {}: key must not be null", at + 1);
    let (types, values) = members(cx, values, &null_key, nulls, keys)?;
    build::builder_object(&KernelContext { args: &types, ..*cx }, &values, is_binary(cx))
}

/// The `_strict` and `_unique` variants of `json_object_agg` and `jsonb_object_agg`.
pub(crate) fn object_aggregate(
    cx: &KernelContext<'_>,
    rows: &[Datum],
    nulls: Nulls,
    keys: Keys,
) -> Result<Datum> {
    let (_, values) = members(cx, rows, &|_| "field name must not be null".to_owned(), nulls, keys)?;
    build::object(cx, &values, is_binary(cx))
}

/// Checks alternating keys and values, and returns those that stay with their types. The key of an absent member still has
/// to be unique. `null_key` words the error of `jsonb`.
fn members(
    cx: &KernelContext<'_>,
    values: &[Datum],
    null_key: &dyn Fn(usize) -> String,
    nulls: Nulls,
    keys: Keys,
) -> Result<(Vec<Oid>, Vec<Datum>)> {
    let (mut kept, mut seen) = ((vec![], vec![]), FxHashSet::default());
    // An aggregate has the types of one pair.
    let pairs = values.as_chunks::<2>().0.iter().zip(cx.args.as_chunks::<2>().0.iter().cycle());
    for (at, (pair, types)) in pairs.enumerate() {
        let key = match &pair[0] {
            Datum::Null if is_binary(cx) => return Err(invalid(null_key(2 * at))),
            Datum::Null => return Err(build::null_key()),
            key => key,
        };
        if keys == Keys::Unique
            && let Some(key) = seen.replace(build::key_text(cx, types[0], key)?)
        {
            let shown =
                if is_binary(cx) { String::new() } else { format!(": {}", printed(&Json::String(key))) };
            return Err(SqlError::new(
                SqlState::DUPLICATE_JSON_OBJECT_KEY_VALUE,
                format!("{DUPLICATE_KEY}{shown}"),
            ));
        }
        if nulls == Nulls::Kept || !pair[1].is_null() {
            kept.0.extend_from_slice(types);
            kept.1.extend_from_slice(pair);
        }
    }
    Ok(kept)
}
