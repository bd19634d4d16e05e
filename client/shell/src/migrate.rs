//! `phantomdb import postgres://…` moves a database that is in use.
//!
//! A subscription in the target copies the rows and applies the changes. This command prepares it, watches it and ends it, all in
//! SQL. Its `state` is in the target, and each step can be repeated, so the command may be killed at any time.
//!
//! - `command`: the arguments, and the steps that they select. `server`: a session with either side.
//! - `check` lists the obstacles, and tries the `schema`, which is the source's `dump`.
//! - `database` creates the target's database. It gets the source's `settings` and `privileges`.
//! - `follow` publishes the `tables`, and takes the `subscription` through the copy until it has caught up.
//! - `verify` compares the rows, and `compare` all definitions.
//! - `cutover` moves the writers to the target, and `fallback` back to the source. Both use the steps in `handover`, which
//!   copies the `large_objects` and the `unreplicated` tables, and succeeds only if both sides are equal.
//! - `detach` removes slots, publications and subscriptions.

mod check;
mod command;
mod compare;
mod cutover;
mod database;
mod detach;
mod dump;
mod fallback;
mod follow;
mod handover;
mod large_objects;
mod privileges;
mod schema;
mod server;
mod settings;
mod state;
mod subscription;
mod tables;
mod unreplicated;
mod verify;

pub(crate) use command::Migrate;
