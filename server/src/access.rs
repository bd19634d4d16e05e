//! Client access control (`docs/access.md`): rules in the format of PostgreSQL's `pg_hba.conf`. Nothing here talks to a client;
//! that is `pgwire::auth`.
//!
//! `file` reads the rules: `fields` cuts the text into lines and words, `parse` makes a `rule` of each line. The node that takes
//! a connection picks the rules that may be the client's, and hands them to the leader with it. The leader, which knows the
//! members of roles, takes the first that fits. So a node's port is guarded by that node's file, whoever leads.
//!
//! `pause` slows down those who guess passwords.

mod fields;
mod file;
mod parse;
mod pause;
mod rule;

pub(crate) use file::{load, rows};
pub(crate) use pause::{LoginSource, Pauses, TooManyWaiters};
pub(crate) use rule::{ClientCert, ClientIdentity, Method, Rule, Transport, candidates};
