//! json and jsonb functions.
//!
//! - `access`: parts of a value, containment, what kind it is.
//! - `build`: SQL values as JSON.
//! - `change`: functions that modify or reformat jsonb.
//! - `store`: assignment through subscripts.
//! - `rows`: a value as rows.
//! - `path`: jsonpath.
//! - `standard`: the forms of SQL/JSON.

mod access;
mod build;
mod change;
mod path;
mod rows;
pub mod standard;
mod store;

pub(super) use build::{JsonAgg, iso, object};
pub(super) use rows::{SETS, populated};

use super::Table;
use super::args::bytes;
use sql_types::Result;
use sql_types::types::json::Json;
use sql_types::types::{Datum, jsonb};

/// The function groups' tables.
pub(super) const TABLES: &[Table] = &[access::TABLE, build::TABLE, change::TABLE, path::TABLE, rows::TABLE];

pub(super) fn stored(value: &Json) -> Result<Datum> {
    jsonb::encode(value).map(Datum::Bytes)
}

fn tree(value: &Datum) -> Result<Json> {
    Ok(jsonb::decode(bytes(value)?))
}

/// A jsonb value as `->>` shows it: strings without quotes, null as NULL.
fn as_text(value: &Json) -> Datum {
    match value {
        Json::Null => Datum::Null,
        Json::String(text) => Datum::text(text),
        other => Datum::text(printed(other)),
    }
}

/// The text format of a jsonb value.
fn printed(value: &Json) -> String {
    let mut out = Vec::new();
    jsonb::print(value, &mut out);
    String::from_utf8_lossy(&out).into_owned()
}

pub(super) fn text_of(out: Vec<u8>) -> Datum {
    Datum::text(String::from_utf8_lossy(&out))
}
