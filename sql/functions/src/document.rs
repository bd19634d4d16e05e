//! The extension `documents`: MongoDB's filters and updates over jsonb.
//!
//! - `path`: dotted paths, and the values that one reaches through arrays. `order`: MongoDB's order of values.
//! - `filter`: `doc_match`; `pattern`: its regular expressions. `update`: `doc_update`. `projection`: `doc_project`.
//! - `key`: values as bytes that sort. `keys`: the keys of a document, for indexes and `sort`. `bounds`: the keys that a
//!   filter allows.
//! - `schema`: JSON Schema. `collection`: what every stored document has to meet.
//! - `compiled`: a filter, update or schema is parsed once for many rows.

pub mod bounds;
pub mod collection;
mod compiled;
mod filter;
pub mod key;
pub mod keys;
mod order;
mod path;
mod pattern;
mod projection;
mod schema;
mod sort;
mod update;

pub use compiled::Compiled;
pub use filter::Filter;
pub use path::Path;
pub use sort::Sort;

use crate::Table;
use crate::args::{bytes, text};
use projection::Projection;
use schema::Schema;
use sql_types::types::Datum;
use sql_types::types::jsonb::{self, Value};
use sql_types::{Oid, Result, SqlError, SqlState};
use update::{Target, Update};

// The functions that planner and executors know.
pub const MATCH: Oid = Oid(16_330);
pub const SORT_KEY: Oid = Oid(16_334);
pub const KEY: Oid = Oid(16_335);
pub const CHECK: Oid = Oid(16_338);
pub const STAMP: Oid = Oid(16_339);

/// Of a document, and of a filter, update or schema. Both are MongoDB's limits.
const MAX_BYTES: usize = 16 << 20;
const MAX_DEPTH: usize = 100;

pub(crate) const TABLE: Table = &[
    ("doc_match", |_, args| Filter::of(&args[1])?.matches(document(&args[0])?).map(Datum::Bool)),
    ("doc_update", |_, args| {
        let changed = Update::of(&args[1])?.apply(document(&args[0])?.to_tree(), Target::Existing)?;
        jsonb::encode(&changed).map(Datum::Bytes)
    }),
    ("doc_upsert", |_, args| {
        let seed = update::seed(&*Filter::of(&args[0])?)?;
        jsonb::encode(&Update::of(&args[1])?.apply(seed, Target::Inserted)?).map(Datum::Bytes)
    }),
    ("doc_project", |_, args| {
        jsonb::encode(&Projection::of(&args[1])?.apply(document(&args[0])?)).map(Datum::Bytes)
    }),
    ("doc_sort_key", |_, args| Ok(Datum::Bytes(Sort::of(&args[1])?.key(document(&args[0])?)?.into()))),
    ("doc_key", |_, args| {
        let keys = keys::of(document(&args[0])?, &[Path::parse(text(&args[1])?)?])?;
        Ok(Datum::Bytes(keys.tuples.into_iter().flatten().min().unwrap_or_default().into()))
    }),
    ("doc_is_valid", |_, args| Ok(Datum::Bool(Schema::of(&args[1])?.check(document(&args[0])?)?.is_none()))),
    ("doc_validate", |_, args| match Schema::of(&args[1])?.check(document(&args[0])?)? {
        Some(violation) => Err(violation.into_error()),
        None => Ok(Datum::Bool(true)),
    }),
    ("doc_check", |_, args| collection::check(text(&args[0])?, bytes(&args[1])?).map(|()| Datum::Bool(true))),
];

fn document(value: &Datum) -> Result<Value<'_>> {
    bytes(value).map(Value::of)
}

/// Reports 54000 for a value past the limits. `what` names it.
fn within_limits<'a>(what: &str, bytes: &'a [u8]) -> Result<Value<'a>> {
    let exceeded = |message| Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    if bytes.len() > MAX_BYTES {
        return exceeded(format!("{what} is too large: {} bytes, the limit is {MAX_BYTES}", bytes.len()));
    }
    match is_deeper(Value::of(bytes), MAX_DEPTH) {
        true => exceeded(format!("{what} is nested too deeply: the limit is {MAX_DEPTH} levels")),
        false => Ok(Value::of(bytes)),
    }
}

fn is_deeper(value: Value<'_>, levels: usize) -> bool {
    match value {
        Value::Array(items) => levels == 0 || items.iter().any(|item| is_deeper(item, levels - 1)),
        Value::Object(object) => levels == 0 || object.iter().any(|(_, item)| is_deeper(item, levels - 1)),
        _ => false,
    }
}

/// A key of an object, for messages and paths.
fn name(key: &[u8]) -> &str {
    std::str::from_utf8(key).unwrap_or_default()
}

fn is_operator(key: &[u8]) -> bool {
    key.starts_with(b"$")
}

/// Reports 0A000 with the operator's name.
fn unknown(kind: &str, operator: &str) -> SqlError {
    SqlError::not_built(format!("the {kind} operator \"{operator}\""))
}
