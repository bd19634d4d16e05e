//! Counters of this crate; a page of metrics reads them, nothing here decides by them.

use cluster::latency::Histogram;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident),* $(,)?) => {
        /// Live counters.
        #[derive(Default)]
        pub(crate) struct Metrics {
            /// Of the transactions that committed writes.
            pub(crate) commit_times: Histogram,
            $(pub(crate) $name: Counter),*
        }

        /// Counters since the start of the process.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct TxnMetrics { $($(#[$doc])* pub $name: u64),* }

        impl Metrics {
            pub(crate) fn read(&self) -> TxnMetrics {
                TxnMetrics { $($name: self.$name.0.load(Relaxed)),* }
            }
        }
    };
}

/// One counter on a cache line of its own.
#[derive(Default)]
#[repr(align(128))]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, n: u64) {
        self.0.fetch_add(n, Relaxed);
    }
}

counters! {
    /// Transactions that committed writes.
    commits,
    /// Transactions that wrote and were rolled back, or rejected at commit.
    aborts,
    /// Commits whose keys lay in more than one range.
    range_spanning_commits,
    /// Commits that a gateway has sent to the meta leader.
    forwarded_commits,
    /// Requests to another node for locks, rows or a snapshot.
    remote_requests,
    /// Ranges whose leadership has gone to a gateway or come back.
    leader_transfers,
    /// Commits of temporary tables alone, which no log holds.
    unlogged_commits,
    /// Commits rejected because something they depend on had changed.
    conflicts,
    /// Those under READ COMMITTED, which waits instead: a lock was lost, or somebody looked without one.
    read_committed_conflicts,
    /// Commits rejected by a key that had to be new.
    duplicates,
    /// Lock requests that had to wait.
    lock_waits,
    deadlocks,
    /// Point reads that missed the row cache.
    cache_misses,
    /// Blocks of scans that came from the scan cache.
    scan_cache_hits,
    /// Deleted keys that scans stepped over.
    tombstones_skipped,
    /// Reads that waited for a commit in progress.
    read_waits,
    /// Bytes of write buffers moved to the range before commit.
    spilled_bytes,
    /// Bytes of loads that went straight to the data space.
    in_place_bytes,
    /// Large transactions committed by their record.
    large_commits,
    /// Spans of dropped storage that were released.
    erased_spans,
}
