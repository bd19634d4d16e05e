//! Client access control (`docs/operating/access.md`): rules in the format of PostgreSQL's `pg_hba.conf`. Nothing here talks to a client;
//! that is `pgwire::auth`.
//!
//! `file` reads the rules: `fields` splits the text into lines and words, and `parse` turns each line into a `rule`. The node
//! that accepts a connection selects the candidate rules and forwards them to the leader (`wire`), which knows the role
//! memberships and applies the first match. Each node's port is therefore guarded by that node's file, whichever node leads.
//!
//! `pause` throttles password guessing, and `provider` asks LDAP directories and OpenID Connect issuers.
//! A `user_map` turns the name that a client has proved into roles.

mod fields;
mod file;
mod parse;
mod pause;
mod provider;
mod rule;
mod user_map;
mod wire;

pub(crate) use file::{load, rows};
pub(crate) use pause::{LoginSource, Pauses, TooManyWaiters};
pub(crate) use provider::{Denial, Issuer, KeyCache, Provider, ProviderOptions};
pub(crate) use rule::{ClientCert, ClientIdentity, Method, Rule, Transport, candidates};
pub(crate) use user_map::{UserMap, mapping_rows, maps_to};
