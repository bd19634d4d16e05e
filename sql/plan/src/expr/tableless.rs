//! Evaluates queries that read no table, such as `SELECT array_agg(x) FROM unnest($1) x`.
//!
//! A function in an index, a generated column or a domain's check runs where there is no transaction, and so no executor.
//! Its queries run here, as nested loops in the order of their text. Each row counts against the budget of the call (`Calls`).
//!
//! A query's row begins with the row of the enclosing query. The columns of its own ranges follow, and then the results of its
//! aggregates and set-returning functions. `scope` assigns these slots.
//!
//! - `query`: the clauses of a query. `source`: FROM, WITH and set operations.
//! - `group`: aggregates and sets of distinct rows. `subquery`: queries in expressions.

mod group;
mod query;
mod scope;
mod source;
mod subquery;

pub(super) use query::TablelessQuery;
pub(super) use scope::Scope;
pub(super) use subquery::TablelessSubquery;

type Row = Vec<sql_types::types::Datum>;

/// Takes a row, and returns whether more are wanted. A function that takes a sink returns its last answer.
type Sink<'s> = &'s mut dyn FnMut(&mut Row) -> sql_types::Result<bool>;
