//! Counters of the loop, written by one thread and read by anyone.

use crate::latency::Histogram;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// What the loop has done since the node started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeMetrics {
    /// Iterations that did something.
    pub iterations: u64,
    /// `fdatasync` calls on the log.
    pub fsyncs: u64,
    /// Raft entries written to the log, empty ones included.
    pub entries: u64,
    /// Batches applied to the engine.
    pub batches: u64,
    /// Bytes of those batches.
    pub bytes: u64,
    /// Proposals rejected: overload, a full device, no leadership.
    pub rejected: u64,
    /// Engine checkpoints.
    pub checkpoints: u64,
    /// Times of the loop, nanoseconds: whole iterations, and the parts spent in sync and in apply.
    pub iteration_nanos: u64,
    pub sync_nanos: u64,
    pub apply_nanos: u64,
    /// Bytes proposed and not yet applied.
    pub queued_bytes: u64,
    /// Elections of the meta group in which this node was a candidate.
    pub elections: u64,
    /// Leases that this node has begun.
    pub leases: u64,
    pub snapshots_sent: u64,
    pub snapshots_installed: u64,
    /// Of placed ranges.
    pub replicas_fetched: u64,
    pub replicas_removed: u64,
    /// Pauses of those fetches for the sake of clients.
    pub fetch_yields: u64,
    /// Requests for keys or snapshots of ranges on other nodes.
    pub remote_reads: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) iterations: AtomicU64,
    pub(crate) syncs: Histogram,
    pub(crate) entries: AtomicU64,
    pub(crate) batches: AtomicU64,
    pub(crate) bytes: AtomicU64,
    pub(crate) rejected: AtomicU64,
    pub(crate) checkpoints: AtomicU64,
    pub(crate) iteration_nanos: AtomicU64,
    pub(crate) apply_nanos: AtomicU64,
    pub(crate) elections: AtomicU64,
    pub(crate) leases: AtomicU64,
    pub(crate) snapshots_sent: AtomicU64,
    pub(crate) snapshots_installed: AtomicU64,
    pub(crate) replicas_fetched: AtomicU64,
    pub(crate) replicas_removed: AtomicU64,
    pub(crate) fetch_yields: AtomicU64,
    pub(crate) remote_reads: AtomicU64,
}

impl Counters {
    pub(crate) fn add(counter: &AtomicU64, n: u64) {
        counter.fetch_add(n, Relaxed);
    }

    pub(crate) fn read(&self, queued_bytes: u64) -> NodeMetrics {
        let get = |c: &AtomicU64| c.load(Relaxed);
        let syncs = self.syncs.read();
        NodeMetrics {
            iterations: get(&self.iterations),
            fsyncs: syncs.counts.iter().sum(),
            entries: get(&self.entries),
            batches: get(&self.batches),
            bytes: get(&self.bytes),
            rejected: get(&self.rejected),
            checkpoints: get(&self.checkpoints),
            iteration_nanos: get(&self.iteration_nanos),
            sync_nanos: u64::try_from(syncs.sum.as_nanos()).unwrap_or(u64::MAX),
            apply_nanos: get(&self.apply_nanos),
            queued_bytes,
            elections: get(&self.elections),
            leases: get(&self.leases),
            snapshots_sent: get(&self.snapshots_sent),
            snapshots_installed: get(&self.snapshots_installed),
            replicas_fetched: get(&self.replicas_fetched),
            replicas_removed: get(&self.replicas_removed),
            fetch_yields: get(&self.fetch_yields),
            remote_reads: get(&self.remote_reads),
        }
    }
}
