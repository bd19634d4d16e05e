//! SQL: from a statement's text to rows, as PostgreSQL 15 would answer.
//!
//! The way of a statement:
//! 1. `parse` turns text into syntax trees with byte offsets (the `sqlparser` crate, our dialect).
//! 2. `bind` resolves names, types, functions and coercions against a `catalog` snapshot and the
//!    `registry` (rows of PostgreSQL's own catalogs) into the typed tree of `ir`.
//! 3. `plan` picks the way to run it, with `statistics` of the tables.
//! 4. It runs in a transaction of the `txn` crate and hands out rows of `types::Datum`:
//!    - queries in `exec`, row by row, or in `relational`, in batches by DataFusion,
//!    - INSERT, UPDATE, DELETE and MERGE in `exec`, COPY in `copy`; `table` turns rows into keys and values,
//!    - changes of the catalog in `ddl`,
//!    - what the session answers itself in `session`, EXPLAIN in `explain`.
//! 5. `session` is what one connection keeps: settings, transaction, portals, prepared statements. `node` is what all share.
//!
//! What they all use:
//! - `types` are values and their text and binary forms, `kernels` the functions over them, `expr` compiles expressions.
//! - `pgcatalog`: the system catalogs as tables. `privilege`: who may do what.
//! - `plpgsql`: functions of the user. `extension`: what CREATE EXTENSION brings. `large_object`: bytes without a table.
//! - `jobs` and the steps of a `saga` go on when their statement's transaction is over. `aside`: where work runs that may
//!   compute for long.
//! - At the bottom: `error` with `txn_error`, `sqlstate`, `oid`, `quote`, `words`, `regex`.
//!
//! Imports go down the list of modules in `tests/layers.rs`.

pub mod aside;
pub mod bind;
pub mod catalog;
pub mod copy;
mod ddl;
pub mod error;
pub mod exec;
pub mod explain;
pub mod expr;
mod extension;
pub mod ir;
pub mod jobs;
pub mod kernels;
mod large_object;
pub mod node;
pub mod oid;
pub mod parse;
pub mod pgcatalog;
pub mod plan;
mod plpgsql;
pub mod privilege;
pub mod quote;
mod regex;
pub mod registry;
pub mod relational;
pub mod saga;
pub mod session;
pub mod sqlstate;
pub mod statistics;
pub mod table;
mod txn_error;
pub mod types;
pub mod words;

pub use error::{Result, SqlError};
pub use oid::Oid;
pub use sqlstate::SqlState;
pub use txn_error::txn_error;
