//! Collections of documents.
//!
//! A [`Collection`] writes the SQL of each method, and `statement` runs it on a client or in a transaction. [`field`] makes the
//! filters, updates and keys of `operators`. Operators come only from there, so a user's value never becomes one.

mod collection;
mod field;
mod operators;
mod statement;

pub use collection::{
    Change, Collection, CreateOptions, Document, FindOptions, IndexOptions, ModifyOptions, Page,
};
pub use field::{Field, field};
pub use operators::{Filter, Key, Update};
pub use statement::Executor;
