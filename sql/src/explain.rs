//! EXPLAIN: a statement's plan as PostgreSQL shows plans.
//!
//! A plan of either executor becomes a tree (`plan::explain`): `row` and `nested` for the row executor and for changes, with
//! `partition_tree`, `exec::batch::explain` for the rest; `query` picks one. `text` and `document` print it, `run` executes the statement, and with
//! ANALYZE runs the plan first. `creation`: statements that make a table of a query.

mod actual;
mod creation;
mod document;
mod nested;
mod output;
mod partition_tree;
mod query;
mod row;
mod run;
mod text;

pub(crate) use run::{ExplainState, run};
