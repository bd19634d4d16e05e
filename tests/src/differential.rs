//! Whether generated statements have PostgreSQL's results and side effects. Optimizers go wrong where one step relies on the
//! order, the constants or the calls of another, and there both of our executors can agree: only another server can tell.
//!
//! - `nested` nests sorts, limits, groups, windows, set operations, joins and subqueries over large tables.
//! - `grammar` expands the rules in `tests/differential`: volatile calls, settings, triggers, sorts, row locks, values, DDL.
//! - `server` runs one case on one server; [`run`] compares; `src/commands/sql_diff.rs` calls it.
//! - `script` runs generated DDL with many statements that use it, and `tally` compares their answers.

pub(crate) mod grammar;
mod nested;
pub mod run;
mod script;
mod server;
pub(crate) mod tally;
