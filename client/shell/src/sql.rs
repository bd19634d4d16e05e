//! `phantomdb sql`, a shell in the manner of psql.
//!
//! A `session` reads lines from a `source`, which is a script or the line `editor` with its `history` and `completion`. `split` cuts
//! them into statements for `execute` and backslash commands for `meta`, of which `describe` has those about the catalog.

mod completion;
mod describe;
mod editor;
mod execute;
mod history;
mod meta;
mod session;
mod source;
pub(crate) mod split;

pub use session::Sql;
