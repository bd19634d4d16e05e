//! The extension `documents`: MongoDB's filters, updates and aggregation pipelines over jsonb.
//!
//! - `path`: dotted paths, and the values that one reaches through arrays. `order`: MongoDB's order of values.
//! - `typed`: dates, bytes, UUIDs and doubles. `id`: the primary key for an `_id`.
//! - `filter`: `doc_match`; `pattern`: its regular expressions. `update`: `doc_update`. `projection`: `doc_project`.
//! - `pipeline`: the SQL of a pipeline, which calls `reshape` and `expression`.
//! - `key`: values as bytes that sort. `keys`: the keys of a document, for indexes and `sort`. `bounds`: the keys that a
//!   filter allows.
//! - `schema`: JSON Schema. `collection`: what every stored document has to meet.
//! - `compiled`: a filter, update or schema is parsed once for many rows.

pub mod bounds;
pub mod collection;
mod compiled;
mod expression;
mod filter;
pub mod id;
pub mod key;
pub mod keys;
mod order;
mod path;
mod pattern;
mod pipeline;
mod projection;
mod reshape;
mod schema;
mod sort;
mod typed;
mod update;

pub use compiled::Compiled;
pub use filter::Filter;
pub use path::Path;
pub use sort::Sort;

use crate::Table;
use crate::args::{bytes, numeric, text, timestamp};
use expression::Expression;
use projection::Projection;
use reshape::Reshape;
use schema::Schema;
use sql_types::types::Datum;
use sql_types::types::json::Json;
use sql_types::types::jsonb::{self, Value};
use sql_types::{Oid, Result, SqlError, SqlState};
use update::{Context, Target, Update};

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
        let (before, update) = (document(&args[0])?, Update::of(&args[1])?);
        let filter = args.get(2).map(Filter::of).transpose()?;
        let cx = Context { filter: filter.as_deref(), now: args.get(3).map(timestamp).transpose()? };
        if !cx.filter.map_or(Ok(true), |filter| filter.matches(before))? {
            return Ok(args[0].clone());
        }
        jsonb::encode(&update.apply(before.to_tree(), Target::Existing, cx)?).map(Datum::Bytes)
    }),
    ("doc_upsert", |_, args| {
        let seed = update::seed(&*Filter::of(&args[0])?)?;
        let cx = Context { filter: None, now: args.get(2).map(timestamp).transpose()? };
        jsonb::encode(&Update::of(&args[1])?.apply(seed, Target::Inserted, cx)?).map(Datum::Bytes)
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
    ("doc_id", |_, args| id::to_text(document(&args[0])?.to_tree()).map(Datum::text)),
    ("doc_date", |_, args| computed(&typed::date(timestamp(&args[0])?)?)),
    ("doc_double", |_, args| typed::to_double(numeric(&args[0])?).map(Datum::Numeric)),
    ("doc_values", |_, args| {
        computed(&Json::Array(Path::parse(text(&args[1])?)?.values(document(&args[0])?)?))
    }),
    ("doc_eval", |_, args| {
        let value =
            Expression::of(&args[1])?.evaluate(document(&args[0])?, &mut Budget::new("an expression"))?;
        value.as_ref().map_or(Ok(Datum::Null), computed)
    }),
    ("doc_reshape", |_, args| computed(&Reshape::of(&args[1])?.apply(document(&args[0])?)?)),
    ("doc_put", |_, args| {
        let (path, value) = (Path::parse(text(&args[1])?)?, document(&args[2])?.to_tree());
        computed(&reshape::put(document(&args[0])?.to_tree(), &path.steps, value))
    }),
    ("doc_translate", |_, args| {
        pipeline::to_sql(text(&args[0])?, text(&args[1])?, text(&args[2])?).map(Datum::text)
    }),
];

/// Bounds the bytes that are copied for one document, since a short argument can ask for many copies of a large value.
struct Budget {
    spender: &'static str,
    left: usize,
}

impl Budget {
    const BYTES: usize = 2 * MAX_BYTES;

    fn new(spender: &'static str) -> Budget {
        Budget { spender, left: Budget::BYTES }
    }

    fn spend(&mut self, bytes: usize) -> Result<()> {
        self.left = self.left.checked_sub(bytes).ok_or_else(|| {
            let message =
                format!("{} needs more than {} bytes for one document", self.spender, Budget::BYTES);
            SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message)
        })?;
        Ok(())
    }
}

fn computed(value: &Json) -> Result<Datum> {
    let stored = jsonb::encode(value)?;
    within_limits("document", &stored)?;
    Ok(Datum::Bytes(stored))
}

/// Reports 0A000 for a member of `options` that is not known.
fn check_options(operator: &str, options: Value<'_>, known: &[&str]) -> Result<()> {
    let Value::Object(options) = options else { return Ok(()) };
    match options.iter().map(|(key, _)| name(key)).find(|key| !known.contains(key)) {
        Some(key) => Err(SqlError::not_built(format!("the option \"{key}\" of {operator}"))),
        None => Ok(()),
    }
}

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
