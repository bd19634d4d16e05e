//! The sending side of logical replication.
//!
//! A session acquires a `slot`. Its `stream` reads the change log from the slot's position, and decodes each entry. An `output`
//! plugin, `pgoutput`, `wal2json` or `test_decoding`, turns the changes into messages. They leave in one of two ways:
//! - `command` parses the commands of a replication connection, and `sender` serves START_REPLICATION;
//! - `functions` has the SQL functions, and `changes` has `pg_changes`, which needs no plugin.
//!
//! At the meta leader, `retention` trims the log below the slowest slot, and invalidates slots that retain too much.

mod changes;
pub(crate) mod command;
pub(crate) mod functions;
mod output;
mod pgoutput;
pub(crate) mod retention;
mod sender;
pub(crate) mod slot;
mod stream;
mod test_decoding;
mod wal2json;

pub use sender::{Backlog, Sender};
