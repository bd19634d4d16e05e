//! Talks to a cluster through the `phantomdb` `command`: to its `members` with the join token, and about `backups` in SQL.

pub(crate) mod backups;
mod command;
pub(crate) mod members;
