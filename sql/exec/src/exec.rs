//! The executors. Which one gets a query: `plan::choose`.
//!
//! - `access`: what all of them use: the transaction, reading and locking rows.
//! - `batch`: the batch executor, DataFusion over columns. It can run every query, so a new feature of SELECT goes here first.
//! - `row`: the row executor, a short cut for one table or a few rows.
//! - `write`: INSERT, UPDATE, DELETE and MERGE, with constraints and triggers. It finds its rows through the other two.

pub mod access;
pub mod batch;
pub mod row;
pub mod write;
