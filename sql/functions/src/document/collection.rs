//! What every document of a collection has to meet: it is an object within the limits, and its `_id` is that of its row.

use super::{id, within_limits};
use crate::args::invalid;
use sql_types::Result;
use sql_types::types::jsonb::{self, Object, Value};
use std::sync::atomic::{AtomicU64, Ordering};

const ID: &[u8] = b"_id";

/// `doc_check`.
pub(super) fn check(id: &str, document: &[u8]) -> Result<()> {
    within_limits("document", document)?;
    match id_of(document)? {
        Some(own) if own == id => Ok(()),
        _ => Err(invalid("the \"_id\" of a document must equal that of its row")),
    }
}

fn object(document: &[u8]) -> Result<Object<'_>> {
    match Value::of(document) {
        Value::Object(object) => Ok(object),
        _ => Err(invalid("a document must be an object")),
    }
}

/// The text of the row's primary key, if the document has an `_id`.
pub fn id_of(document: &[u8]) -> Result<Option<String>> {
    object(document)?.get(ID).map(|own| id::to_text(own.to_tree())).transpose()
}

/// The document has no `_id` yet.
pub fn with_id(document: &[u8], id: &str) -> Result<Vec<u8>> {
    let typed = id::typed(id).as_ref().map(jsonb::encode).transpose()?;
    let mut members: Vec<_> = object(document)?.iter().collect();
    let at = members.partition_point(|(key, _)| (key.len(), *key) < (ID.len(), ID));
    members.insert(at, (ID, typed.as_deref().map_or(Value::String(id.as_bytes()), Value::of)));
    Ok(jsonb::object_of(&members))
}

/// 24 hexadecimal digits that rise with `now`, in microseconds, so that new documents lie together. 40 random bits keep the
/// nodes apart.
pub fn new_id(now: i64) -> String {
    static LAST: AtomicU64 = AtomicU64::new(0);
    LAST.fetch_max(now.unsigned_abs(), Ordering::Relaxed);
    format!("{:014x}{:010x}", LAST.fetch_add(1, Ordering::Relaxed), rand::random::<u64>() >> 24)
}
