//! Whether queries inside of queries give PostgreSQL's rows. Optimizers go wrong where one step relies on the order, the
//! constants or the groups of another, and there both of our executors' inputs are right: only another server can tell.
//!
//! - `queries` nests sorts, limits, groups, windows, set operations, joins and subqueries at random.
//! - [`run`] asks both servers; `src/bin/nested-diff.rs` calls it.

mod queries;
pub mod run;
