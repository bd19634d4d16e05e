//! Encryption at rest (`docs/operating/encryption.md`). `storage::vfs` encrypts the files; this module gives it the keys.
//!
//! - `source` reads the master keys from a file or a command.
//! - `layout` says which files of a data directory are encrypted.
//! - `open` mounts a directory, or refuses it for lack of its key.
//! - `rotation` is the thread of a running node that changes keys and rewrites files.
//! - `report` has the rows of `pg_encryption_keys`, and `commands` is `phantomdb encryption`.

pub(crate) mod commands;
mod layout;
mod open;
mod report;
mod rotation;
mod source;

pub(crate) use layout::check_layout;
pub(crate) use open::{encrypt, open_for_node, unlock};
pub(crate) use report::key_records;
pub(crate) use rotation::Rotation;
pub use source::{KeyOptions, KeySource};
