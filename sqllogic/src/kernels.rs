//! Every built-in function, operator, cast and aggregate on edge values, compared with PostgreSQL 15.
//!
//! The path of a run:
//! 1. [`callables`] reads from PostgreSQL's catalogs what can be called and writes one statement with parameters each.
//! 2. [`values`] has the edge values of each type; [`inputs`] combines them to argument lists, the same ones each time.
//! 3. [`replay`] prepares a statement once and sends hundreds of Bind/Execute/Sync in one write, so that each input
//!    has its own result or its own error, at the price of a few microseconds.
//! 4. [`report`] compares results and prints what differs.
//!
//! [`recording`] writes statements, inputs and results to a file and reads them back: so the program runs without PostgreSQL
//! too, against what it returned once.

pub mod callables;
pub mod inputs;
pub mod recording;
pub mod replay;
pub mod report;
pub mod values;

pub use callables::Callable;
pub use replay::Outcome;

/// One argument list in text format; `None` is NULL.
pub type Input = Vec<Option<String>>;
