//! SQL: from a statement's text to rows, as PostgreSQL 15 would answer.
//!
//! The way of a statement: `session` takes it from the wire, `parse` makes a tree, `bind` resolves it into the typed `ir`, `plan`
//! picks how to run it, and `dispatch` hands it to `exec` or `ddl`, in a transaction of the `txn` crate.
//!
//! The modules from the top down. Each imports only what stands after it; `tests/layers.rs` checks that.
//!
//! | Layer | Modules |
//! |---|---|
//! | Sessions | `start` opens a node, `saga_runner` drives sagas, `session` is one connection |
//! | Statements | `copy`, `follower` (queries that run on another node), `dispatch`, `saga`, `plpgsql`, `ddl`, `jobs` (online schema changes), `explain` |
//! | Execution | `exec`, `analyze`, `node` (what executors share) |
//! | Planning | `plan`, `table` (rows as keys and values), `expr` (compiled expressions) |
//! | Introspection | `system` (functions that need session or catalog), `pgcatalog` (system catalogs as tables) |
//! | Binding | `bind` |
//! | State | `log` (lines about sessions), `info` (of one session), `shared` (between sessions), `statistics`, `settings` |
//! | Definitions | `privilege`, `ir`, `catalog` |
//! | Ground | `resources` (memory, threads), `cancel`, `memo`, `txn_error` |
//! | Crates below | `kernels` is `sql/functions`; `parse` and `words` are `sql/syntax`; the rest is `sql/types` |

mod analyze;
pub mod bind;
pub mod cancel;
pub mod catalog;
pub mod copy;
mod ddl;
pub mod dispatch;
pub mod exec;
pub mod explain;
pub mod expr;
pub mod follower;
pub mod info;
pub mod ir;
pub mod jobs;
pub mod log;
mod memo;
pub mod node;
pub mod pgcatalog;
pub mod plan;
mod plpgsql;
pub mod privilege;
pub mod resources;
pub mod saga;
pub mod saga_runner;
pub mod session;
pub mod settings;
pub mod shared;
mod start;
pub mod statistics;
mod system;
pub mod table;
mod txn_error;

pub use sql_functions as kernels;
pub use sql_syntax::{self as parse, words};
pub use sql_types::{Oid, Result, SqlError, SqlState, error, oid, quote, registry, sqlstate, types};
pub use start::start;
pub use txn_error::txn_error;
