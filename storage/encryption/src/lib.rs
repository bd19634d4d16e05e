//! The ciphers and keys of encryption at rest. This crate opens no file; `storage::vfs` does.
//!
//! 1. `master`: the operator's keys, which are never stored in the data directory.
//! 2. `keyring`: a node's data keys, stored under a master key.
//! 3. `header`: what a file begins with. It names a data key and has a random salt, from which the file's own key is derived.
//! 4. `ctr` encrypts files that are only appended to, and `xts` those that are overwritten.
//!
//! It is a crate of its own so that every build optimizes the ciphers.

mod ctr;
mod header;
mod key;
mod keyring;
mod master;
#[cfg(test)]
mod tests;
mod xts;

pub use ctr::Ctr;
pub use header::{Cipher, Header, Mode};
pub use key::{KeyId, random};
pub use keyring::{DataKey, Keyring};
pub use master::{MasterKey, MasterKeys};
pub use xts::{SECTOR_BYTES, Xts};

/// No message contains a key.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("line {0} is not a key: 32 bytes in hexadecimal or base64 are expected")]
    MalformedKey(usize),
    #[error("there is no key")]
    NoKey,
    #[error("it is encrypted under master key {0}, which is not among the given keys")]
    WrongMasterKey(KeyId),
    #[error("it is encrypted under data key {0}, which the file KEYS does not have")]
    UnknownDataKey(KeyId),
    #[error("its {0} is damaged")]
    Damaged(&'static str),
    #[error("it was encrypted by a newer version of phantomdb")]
    NewerFormat,
}
