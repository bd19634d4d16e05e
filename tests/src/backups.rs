//! Backups as their users meet them: by SQL and by the command line, under load, with processes that die.
//!
//! The parts, which `src/commands/backups.rs` runs:
//! - [`seconds`] restores a loaded server to random seconds; [`loss`] reports what backups cost its load, and [`peer`]
//!   what pg_basebackup makes of the same rows.
//! - [`kills`] ends server, store and restore at random times; [`ledger`] checks what was restored.
//! - [`dropped`] brings a table back.
//! - [`statements`] compares pg_stat_statements with pgbench's counts, and reports its cost.
//!
//! What they share: a [`Harness`], a [`store`], the statements of [`schedule`], the command lines of [`command`], and the
//! [`hashes`] of tables.

pub mod command;
pub mod dropped;
pub mod hashes;
pub mod kills;
pub mod ledger;
pub mod loss;
pub mod peer;
pub mod schedule;
pub mod seconds;
pub mod statements;
pub mod store;

mod harness;

pub use harness::{Data, Harness};
use harness::{megabytes, remove, say, timed};
