//! SQL: from a statement's text to the rows that PostgreSQL 15 would return.
//!
//! `session` takes a statement from the wire. `sql-syntax` parses it, `sql-bind` resolves it into the typed tree of `sql-catalog`,
//! `sql-plan` chooses how to run it, and `dispatch` hands it to `sql-exec` or `sql-ddl`, in a transaction of the `txn` crate.
//! `sql-exec` passes large queries on to `sql-batch`. Both run on `sql-runtime`, and `sql-state` holds the state of sessions.
//! Those crates are in the directories beside `src`; this one re-exports what the server needs of them.
//!
//! | Module | Contents |
//! |---|---|
//! | `start` | opens a node |
//! | `distributed` | opens a gateway, and shares state between the nodes that run sessions |
//! | `saga_runner` | runs sagas in the background |
//! | `subscriber` | copies and applies what subscriptions receive |
//! | `session` | one connection |
//! | `copy` | COPY |
//! | `follower` | queries that run on another node |
//! | `dispatch` | hands a plan to its executor |
//! | `replication` | replication slots and their change streams |
//! | `commit_mark` | the outcome of a commit whose response was lost |
//! | `saga` | saga definitions and logs; the state machine is the crate `sql-saga` |
//! | `plpgsql` | PL/pgSQL bodies that run statements |
//! | `explain` | EXPLAIN |
//! | `advice` | index advice and hypothetical indexes |
//! | `history` | samples of sessions, and conflicts |
//!
//! In each crate's table a module imports only those below it; `tests/layers.rs` checks that.

mod advice;
pub mod commit_mark;
pub mod copy;
pub mod dispatch;
mod distributed;
pub mod explain;
pub mod follower;
pub mod history;
mod plpgsql;
pub mod replication;
pub mod saga;
pub mod saga_runner;
pub mod session;
mod start;
pub mod subscriber;

pub use distributed::{adopt_gateways, resume_gateway, serve_gateway, start_gateway};
pub use sql_batch as batch;
pub use sql_catalog::{cancel, catalog, ir, privilege, settings, statistics, txn_error};
pub use sql_ddl::jobs::invalidate::before_reset;
pub use sql_functions as functions;
pub use sql_plan::{expr, plan, table};
pub use sql_runtime::{access, capture, node, remote, resources, vector_index};
pub use sql_state::{info, log, session_line, shared};
pub use sql_syntax::{self as syntax, words};
pub use sql_types::{
    Oid, Result, SqlError, SqlState, error, memory, oid, quote, regex, registry, stack, types,
};
pub use start::start;
