//! The relational path: every query that the point path does not take, run by DataFusion.
//!
//! The way of a query:
//! 1. `plan::RelationalPlan` keeps the typed tree; `run` plans it when it starts, with its parameters'
//!    values as constants.
//! 2. `lower` makes a plan of DataFusion from the tree: columns named by id, casts explicit.
//!    `scalar`, `key`, `aggregate` are our functions in that plan.
//! 3. `engine` optimises it and makes operators: DataFusion's, `leaf` (tables, VALUES, functions),
//!    `apply` with `subplan` (subqueries), `unary` with `window`, `recursive`, `shared` (CTEs),
//!    `lock_rows` (FOR UPDATE and its relatives).
//!    `door`: what a query asks of its transaction: row locks, calls of the user's functions.
//!    `first`: subqueries that run before, so that their answers can choose keys.
//!    `up_to_error`: the rows that go out before an error.
//! 4. Batches flow (`column`: values in Arrow; `opaque`: those without an Arrow type), and `run`
//!    sends them to the sink as rows. `error` carries SQLSTATEs through.
//!
//! `held` is the memory of rows that statements keep for later.
//!
//! Queries over large tables run in several partitions. What runs more than once inside a query stays in
//! one: `Apply` changes its parameters (`env`) between runs. `explain` shows what was planned.

mod aggregate;
mod apply;
mod column;
mod columns;
mod decimal;
mod decode;
mod door;
mod engine;
mod env;
mod error;
mod explain;
mod first;
mod held;
mod in_order;
mod key;
mod leaf;
mod limit;
mod lock_rows;
mod lower;
mod memory;
mod recursive;
mod run;
mod scalar;
mod scan;
mod set_function;
mod shared;
mod sort;
mod subplan;
mod unary;
mod up_to_error;
mod vector;
mod virtual_table;
mod window;

pub(crate) use aggregate::{CallOrder, compare_keys};
pub use engine::Engine;
pub use env::GivenRows;
pub(crate) use explain::explain;
pub(crate) use first::{in_list, key_subquery};
pub(crate) use held::{HeldBytes, HeldRows, bytes_of};
pub(crate) use key::{is_sortable, row_key};
pub(crate) use lower::row_comparison;
pub(crate) use run::{RelationalState, run};
pub(crate) use set_function::{SetFunction, side_by_side, table_function};
