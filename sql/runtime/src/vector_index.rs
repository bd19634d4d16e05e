//! The vector indexes of a node: segments that it derives from the rows in its engine, whatever its role.
//!
//! Invariant: for each key in a segment's span, either the segment's watch names the key, or the segment has the key's newest
//! version, in its delta or else in its files. Whatever a segment cannot answer for a snapshot is read from the rows, so losing
//! a segment loses nothing.
//!
//! 1. The `store` holds each `index` that `discovery` has found in the catalog, and `maintenance` runs its two threads.
//! 2. `build` reads the `rows` of a span, and writes the `files` of a `segment`.
//! 3. The engine reports each write to the segment's watch, and `update` encodes the row into the segment's `delta`.
//! 4. A `search` ranks the rows of files and deltas. It reads lists through the `cache`, within the store's `memory`.
//! 5. When much of a segment has changed, `build` replaces it.
//!
//! Locks, in order: the store's `building`, its indexes, an index's fields, a delta, a watch; the cache's queue, a slot.

mod build;
mod cache;
mod delta;
mod discovery;
mod files;
mod index;
mod maintenance;
mod memory;
mod rows;
mod search;
mod segment;
mod store;
mod update;

pub use maintenance::Maintenance;
pub use search::{Candidates, KeyFilter, SearchRequest, VectorSearch};
pub use store::{VectorMetrics, VectorStore, VectorStoreOptions};

use sql_types::{SqlError, SqlState};

fn ann_error(error: sql_ann::Error) -> SqlError {
    let code = match &error {
        sql_ann::Error::Cancelled => SqlState::QUERY_CANCELED,
        sql_ann::Error::Corrupt(_) => SqlState::DATA_CORRUPTED,
        sql_ann::Error::Dimensions { .. } => SqlState::DATA_EXCEPTION,
        sql_ann::Error::Io(error) => match error.get_ref().and_then(|cause| cause.downcast_ref()) {
            Some(storage::Error::DiskFull { .. }) => SqlState::DISK_FULL,
            _ => SqlState::SYSTEM_ERROR,
        },
    };
    SqlError::new(code, error.to_string())
}
