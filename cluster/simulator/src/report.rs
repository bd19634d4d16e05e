//! What runs have seen: runs that never meet a fault prove nothing.

use std::collections::BTreeMap;
use std::fmt;

macro_rules! counters {
    ($($name:ident),* $(,)?) => {
        /// What is counted. A macro keeps `ALL` complete.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Counter { $($name),* }
        const ALL: &[Counter] = &[$(Counter::$name),*];
    };
}

counters! {
    Dropped, Delayed, Reordered, Repeated, QueueFull,
    WholePartition, OneWayPartition, RingPartition, LinkCut, Muffled, Skewed,
    Pause, Drift, WallClockJump, DiskStall, LoopStall, DiskFull, AppendRejected,
    Kill, CleanStop, PowerCut, PowerCutOfAll, CutAtDiskOperation, CutBeforeSync, CrashInLeaseAck, CrashInInstall,
    HandOver, Split, SpanMove, Join, Drain, Decommission, Recommission, Removal, DeadVoterReplaced,
    Snapshot, SnapshotFailed, Checkpoint,
    Lease, Commit, Rejected, Unknown, OldLeaseRejected, FilesRejected, Timestamp, LeaseRead, Reached, Audit,
    // Only in runs with gateways.
    Epoch,
}

#[derive(Clone, Default)]
pub struct Report {
    counts: BTreeMap<Counter, u64>,
    /// From the end of each storm until every range had committed again.
    pub recoveries: Times,
    pub trace: u64,
}

impl Report {
    pub fn count(&mut self, what: Counter) {
        *self.counts.entry(what).or_default() += 1;
    }

    pub fn of(&self, what: Counter) -> u64 {
        self.counts.get(&what).copied().unwrap_or(0)
    }

    pub fn add(&mut self, other: &Report) {
        other.counts.iter().for_each(|(what, count)| *self.counts.entry(*what).or_default() += count);
        self.recoveries.0.extend(&other.recoveries.0);
        self.trace ^= other.trace;
    }

    /// What has happened less often than that.
    pub fn rarer_than(&self, min: u64) -> Vec<Counter> {
        ALL.iter().copied().filter(|what| self.of(*what) < min).collect()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        ALL.iter().try_for_each(|what| writeln!(f, "{:>10} {what:?}", self.of(*what)))?;
        write!(f, "commits after a storm: {}", self.recoveries)
    }
}

/// Virtual microseconds.
#[derive(Clone, Default)]
pub struct Times(pub Vec<u64>);

impl Times {
    pub fn percentile(&self, percent: usize) -> u64 {
        let mut sorted = self.0.clone();
        sorted.sort_unstable();
        sorted.get(sorted.len().saturating_sub(1) * percent / 100).copied().unwrap_or(0)
    }
}

impl fmt::Display for Times {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [min, median, p90, p99, max] = [0, 50, 90, 99, 100].map(|p| self.percentile(p) / 1000);
        write!(f, "{} times, ms: min {min}, median {median}, p90 {p90}, p99 {p99}, max {max}", self.0.len())
    }
}
