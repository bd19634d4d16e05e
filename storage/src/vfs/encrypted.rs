//! Encryption at rest, below [`RealVfs`](super::RealVfs). The log and the engines see plaintext, and their formats do not change.
//!
//! - `mount` has the encrypted directories of the process. `RealVfs` looks up each path there, so no caller can forget the key.
//! - `directory` has the keys of one directory, and creates, opens, renames and removes its files.
//! - `cipher_file` is one file on the disk: a header and ciphertext.
//! - `shared_file` is what all handles of a file share. It can move to another file on the disk while they are in use.
//! - `rewrite` moves each file that is plaintext or has a retired key in that way, and then drops the unused keys.
//! - `scan` reads which key each file has. Nothing else records that.
//!
//! A file of [`Mode::Append`](encryption::Mode) takes writes only from the handle that created it, each at the end of the one
//! before. The length of any other file is rounded up to whole sectors.
//!
//! Locks, in order: a directory's `maintenance`, a file's `copy`, the directory's `names`, then `keyring` or a file's `current`.

mod cipher_file;
mod directory;
mod mount;
mod rewrite;
mod scan;
mod shared_file;

pub use directory::{EncryptedDir, KEYS, Layout};
pub(super) use mount::find;
pub use mount::{encrypts_temporary_files, is_encrypted, unnamed_file};
pub(super) use rewrite::COPY;
pub use scan::{KeyState, KeyUsage};
