//! `phantomdb import postgres://…` moves a database that is in use.
//!
//! A subscription in the target copies the rows and applies the changes. This command prepares it, watches it and ends it, all in
//! SQL. Its `state` is in the target, and each step can be repeated, so the command may be killed at any time.
//!
//! - `command`: the arguments, and the steps that they select. `server`: a session with either side.
//! - `check` lists the obstacles, and tries the `schema` that `pg_dump` prints.
//! - `follow` publishes the `tables`, and takes the `subscription` through the copy until it has caught up.
//! - `verify` compares the rows at one LSN.
//! - `cutover` moves the writers to the target, and `fallback` back to the source. Both use the steps in `handover`.
//! - `detach` removes slots, publications and subscriptions.

mod check;
mod command;
mod cutover;
mod detach;
mod fallback;
mod follow;
mod handover;
mod schema;
mod server;
mod state;
mod subscription;
mod tables;
mod verify;

pub(crate) use command::Migrate;
