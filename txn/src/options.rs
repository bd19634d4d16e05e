//! Isolation levels, access modes and the bounds of this crate.

use std::time::Duration;

/// How a transaction sees others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Isolation {
    /// A snapshot a statement.
    #[default]
    ReadCommitted,
    /// One snapshot, and no write over a version it does not see (snapshot isolation).
    RepeatableRead,
    /// As REPEATABLE READ; and a transaction that writes commits only if all that it read is still so,
    /// as if it had run alone at the moment of its commit.
    Serializable,
}

impl Isolation {
    /// Whether all statements of a transaction read one snapshot.
    pub fn keeps_snapshot(self) -> bool {
        self != Isolation::ReadCommitted
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Access {
    #[default]
    ReadWrite,
    ReadOnly,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct TxnOptions {
    pub isolation: Isolation,
    pub access: Access,
}

/// The bounds of this crate.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Bytes of the hot row cache; 0 turns it off.
    pub cache_bytes: usize,
    /// The same for the scan cache.
    pub scan_cache_bytes: usize,
    /// Bytes that one transaction may hold before it spills to the range.
    pub buffer_bytes: usize,
    /// Bytes that all open transactions may hold together.
    pub buffers_bytes: usize,
    /// Row locks that stay in memory when a transaction spills, if their rows are not written.
    pub few_locks: usize,
    /// Bytes of one proposal of work in the background.
    pub chunk_bytes: usize,
    /// Bytes of one file that the resolution of a large transaction loads.
    pub file_bytes: usize,
    /// Age at which old versions may be removed, unless a transaction still reads them.
    pub gc_ttl: Duration,
    /// The same for tables in the B+tree, if it is shorter.
    pub btree_gc_ttl: Duration,
    /// Bytes of old versions in one index that are worth rewriting it for.
    pub gc_bytes: usize,
    /// A scan that runs longer takes a new engine snapshot (at the same timestamp).
    pub scan_reopen: Duration,
    /// How long the records and intents of parallel commits gather before they are removed together.
    pub resolve_pause: Duration,
}

impl Limits {
    /// Bytes of sorted entries that are not worth a file, and go through the log.
    pub(crate) fn logged_bytes(&self) -> usize {
        self.file_bytes / 64
    }
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            cache_bytes: 64 << 20,
            scan_cache_bytes: 16 << 20,
            buffer_bytes: 64 << 20,
            buffers_bytes: 256 << 20,
            few_locks: 10_000,
            chunk_bytes: 2 << 20,
            file_bytes: 64 << 20,
            gc_ttl: Duration::from_secs(600),
            btree_gc_ttl: Duration::from_secs(10),
            gc_bytes: 8 << 20,
            scan_reopen: Duration::from_secs(5),
            resolve_pause: Duration::from_millis(50),
        }
    }
}
