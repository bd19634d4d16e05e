//! Whether the planner reads about as few rows as PostgreSQL's for the statements of an application, with the same results.
//! Rows are counted instead of time, so the outcome does not depend on the machine.
//!
//! - `tests/plans` holds the schema and the grammars; `joins` adds joins along its foreign keys.
//! - `case` turns generated text into a statement with literals or parameters.
//! - `server` runs a case and counts the rows read; [`run`] compares; `src/commands/plan_diff.rs` calls it.
//! - `steps` compares the rows and loops of `EXPLAIN ANALYZE`.
//! - `tests/plans/predicates.grammar` generates scripts that run each predicate with and without indexes.
//! - `tests/plans/searches.grammar` generates scripts that search by GiST, SP-GiST, GIN and BRIN.

mod case;
mod joins;
pub mod run;
mod server;
mod steps;
