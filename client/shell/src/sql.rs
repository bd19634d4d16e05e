//! `phantomdb sql`, a shell in the manner of psql.
//!
//! A `session` reads lines from a `source`, which is a script or the line `editor` with its `history` and `completion`. `split` cuts
//! them into statements for `execute` and backslash commands for `meta`, of which `describe` has those about the catalog.
//! `watch` repeats a statement. Only `edit` and the `pager` start other programs, and only for what is typed at a terminal.

mod completion;
mod describe;
mod edit;
mod editor;
mod execute;
mod history;
mod meta;
mod pager;
mod session;
mod source;
pub(crate) mod split;
mod watch;

pub use session::Sql;
