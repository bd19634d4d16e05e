//! The SQL layer's side of the change log, whose entries `txn` stores as opaque bytes.
//!
//! A new slot raises its database's `level`. From then on executors `record` each change as an `entry`, with its rows in the
//! stored format. A slot's reader has a `decoder`, which takes the catalog as it was just before the commit (`definitions`),
//! repeats the transaction's own DDL on it, and applies the publications of that catalog (`relation`).

mod decoder;
mod definitions;
mod entry;
mod level;
mod record;
mod relation;

pub use crate::access::Origin;
pub use decoder::{Decoded, Decoder};
pub use definitions::trim_definitions;
pub use level::{await_writers, follow_level, is_captured, set_level};
pub use record::{StoredRow, emit_message, log_row, log_truncate};
pub use relation::{Relation, RelationColumn, RowEvent, Selection};
