//! Collections of documents.
//!
//! A [`Collection`] writes the SQL of each method, and `statement` runs it on a client or in a transaction. [`field`] makes the
//! filters, updates and keys of `operators`. Operators come only from there, so a user's value never becomes one.
//! `values` has the types that JSON lacks, `bulk` the operations of a bulk write, and `row` the results.

mod bulk;
mod collection;
mod field;
mod operators;
pub(crate) mod row;
pub(crate) mod statement;
mod values;

pub use bulk::{BulkResult, Write};
pub use collection::{
    Change, Collection, CreateOptions, Document, FindOptions, IndexOptions, ModifyOptions, Page,
};
pub use field::{Field, field};
pub use operators::{Filter, Key, Stage, Update};
pub use statement::Executor;
pub use values::{Bytes, Date, Uuid, int_id};
