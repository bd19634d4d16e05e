//! The state of one connection: settings, transaction, portals, prepared statements.
//!
//! The front end (the server's pgwire loop) calls a `Session` and writes what it returns:
//! - simple query: `batch` splits the text, then per statement `open` → `run` until done → `finish`;
//!   `sync` commits what is left.
//! - extended query: `parse`, `bind`, `describe_…`, `run` with a portal, `close_…`, `sync`.
//! - any error goes to `fail`, which rolls back or marks the block as failed.
//!
//! An `async fn` is compiled in every crate that awaits it. Large or rare steps are therefore plain functions that return a
//! `BoxFuture`. `run`, `finish` and `sync` are not boxed, because every statement would pay for the allocation.
//!
//! Files:
//! - `lifecycle`: the session itself; `role`: who it acts as; `alone`: transactions of the server itself;
//!   `migration`: those that convert the data of older releases; `repair`: those that follow a recovery with data loss;
//!   `serialize`: the state for session migration.
//! - `simple`, `extended`, `call`, `copy`: the protocols. `statements`, `portals`: what they keep by name.
//! - `execute`: from a statement to its rows, with `plan_cache` and `shared_plans`, `admission` (its queue), `tables` (their
//!   locks) and `job`; `run`: values on the wire. `shipping`: the same on a follower.
//! - `retry`: runs a statement to its commit, with every kind of retry.
//! - `transaction`: the state machine; `ending`: commit, rollback, failure; `deferred`: actions at commit;
//!   `serializable`: failing before the commit.
//! - `logged`: which statements go to the log; `watch`: long transactions and long waits for locks. `counters`: what is counted.
//!   `capture`: executions that are recorded whole.
//! - `utility`: statements that the session executes itself, with `databases` and `as_of` (older snapshots).
//! - `walsender`: the commands of a replication connection.

mod admission;
mod alone;
mod as_of;
mod call;
mod capture;
mod copy;
mod counters;
pub mod databases;
mod deferred;
mod ending;
mod execute;
mod extended;
mod job;
mod lifecycle;
mod logged;
pub(crate) mod migration;
mod plan_cache;
pub mod portals;
mod quick_runs;
pub(crate) mod repair;
pub mod retry;
mod role;
pub mod run;
mod serializable;
mod serialize;
mod shared_plans;
mod shipping;
mod simple;
mod staleness;
pub mod statements;
mod tables;
pub mod transaction;
mod utility;
mod walsender;
mod watch;

pub use lifecycle::{Session, SessionStart, Step};
pub use portals::{Formats, Portal};
pub use serialize::SerializedSession;
pub use statements::Prepared;
pub use transaction::SessionTxn;
pub use walsender::Reply;
pub use watch::Watcher;
