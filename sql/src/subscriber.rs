//! Runs the enabled subscriptions, on the meta leader.
//!
//! The `launcher` keeps one `worker` for each. A worker makes the initial `copy` of the tables that lack one. It then reads the
//! publisher's `stream` of `pgoutput` messages, and has `apply` turn each change into one of the `statements` on its `target` table.
//! All of that runs in a `local` session, whose commits record the progress and fence off earlier workers.
//! `restore` disables the subscriptions of a restored cluster.

mod apply;
mod copy;
mod launcher;
mod local;
mod pgoutput;
mod restore;
mod statements;
mod stream;
mod target;
mod worker;

pub use launcher::start;
pub use restore::disable_all;
