//! The operations of a bulk write, and its result.

use super::operators::{Filter, Json, Update, encode, object};
use serde::Serialize;

/// An operation of [`Collection::bulk_write`](super::Collection::bulk_write). With `upsert`, it inserts a document if none matches.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the collection's methods and their arguments")]
pub enum Write<T> {
    InsertOne(T),
    ReplaceOne { filter: Filter, document: T, upsert: bool },
    UpdateOne { filter: Filter, update: Update, upsert: bool },
    UpdateMany { filter: Filter, update: Update, upsert: bool },
    DeleteOne(Filter),
    DeleteMany(Filter),
}

/// The numbers of documents that a bulk write has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BulkResult {
    /// These come from [`Write::InsertOne`].
    pub inserted: u64,
    /// These were updated or replaced.
    pub matched: u64,
    /// These were inserted because nothing matched.
    pub upserted: u64,
    /// These were deleted.
    pub deleted: u64,
}

impl<T: Serialize> Write<T> {
    pub(super) fn syntax(self) -> Json {
        let change = |filter: Filter, change, upsert: bool| {
            object([("filter", filter.0), change, ("upsert", encode(upsert))])
        };
        object([match self {
            Write::InsertOne(document) => ("insertOne", object([("document", encode(document))])),
            Write::ReplaceOne { filter, document, upsert } => {
                ("replaceOne", change(filter, ("replacement", encode(document)), upsert))
            }
            Write::UpdateOne { filter, update, upsert } => {
                ("updateOne", change(filter, ("update", update.syntax()), upsert))
            }
            Write::UpdateMany { filter, update, upsert } => {
                ("updateMany", change(filter, ("update", update.syntax()), upsert))
            }
            Write::DeleteOne(filter) => ("deleteOne", object([("filter", filter.0)])),
            Write::DeleteMany(filter) => ("deleteMany", object([("filter", filter.0)])),
        }])
    }
}
