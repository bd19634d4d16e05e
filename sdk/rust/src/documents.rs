//! Collections of documents.
//!
//! A [`Collection`] writes the SQL of each method, and `statement` runs it on a client or in a transaction. [`field`] makes the
//! filters, updates and keys of `operators`. Operators come only from there, so a user's value never becomes one.
//! `values` has the types that JSON lacks, and `bulk` the operations of a bulk write.

mod bulk;
mod collection;
mod field;
mod operators;
mod statement;
mod values;

pub use bulk::{BulkResult, Write};
pub use collection::{
    Change, Collection, CreateOptions, Document, FindOptions, IndexOptions, ModifyOptions, Page,
};
pub use field::{Field, field};
pub use operators::{Filter, Key, Stage, Update};
pub use statement::Executor;
pub use values::{Bytes, Date, Uuid, int_id};
