//! The executors.
//!
//! - `access`: what all of them use: the transaction, reading and locking rows.
//! - `batch`: the batch executor, DataFusion over columns. It can run every query, so a new feature of SELECT goes here first.
//! - `row`: the row executor, for one table and for joins by lookups.
//! - `query`: runs a query in the cheaper of the two, or in both.
//! - `write`: INSERT, UPDATE, DELETE and MERGE, with constraints and triggers. It finds its rows through `query`.

pub mod access;
pub mod batch;
pub mod query;
pub mod row;
pub mod write;
