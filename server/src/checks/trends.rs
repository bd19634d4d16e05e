//! This node's counters over the last hours, for the checks that judge a rate. They are in memory, and start over with the process.
//!
//! As in the history, a time is the cluster's, counted from the Unix epoch. If it steps back, the later entries are ignored.

use crate::role::Role;
use crate::telemetry;
use cluster::latency::Latencies;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use storage::Ts;
use storage::vfs::DiskSpace;

/// A window is up to this much longer than its nominal length.
pub(super) const SAMPLE_INTERVAL: Duration = Duration::from_mins(1);
const REFUSAL_WINDOW: Duration = Duration::from_mins(2);
const LATENCY_WINDOW: Duration = Duration::from_mins(5);
const ERROR_WINDOW: Duration = Duration::from_mins(10);
const LEASE_WINDOW: Duration = Duration::from_mins(15);
const GARBAGE_WINDOW: Duration = Duration::from_hours(1);
/// The disk's trend is taken over all samples, once they span this long. A shorter span would extrapolate a single import.
const MIN_DISK_WINDOW: Duration = Duration::from_hours(1);
const RETENTION: Duration = Duration::from_hours(6);

pub(super) fn time(role: &Role) -> Duration {
    Duration::from_millis(role.node.cluster.cluster_clock().time_millis().unsigned_abs())
}

fn is_within(window: Duration, at: Duration, now: Duration) -> bool {
    now.checked_sub(at).is_some_and(|age| age <= window)
}

/// The counters at one moment. The default is their state at the start of the process.
#[derive(Clone, Default)]
pub(super) struct Counters {
    refused_writes: u64,
    dropped_lines: u64,
    errors: BTreeMap<&'static str, u64>,
    syncs: Latencies,
    /// These restart with each lease or epoch.
    commits: Latencies,
    pub(super) disk: Option<DiskSpace>,
    /// Only the meta leader has one.
    gc_safe_point: Option<Ts>,
}

impl Counters {
    /// Queries the file system, which may block.
    pub(super) fn of(role: &Role) -> Counters {
        Counters {
            refused_writes: role.node.cluster.metrics().rejected,
            dropped_lines: telemetry::dropped_lines(),
            errors: telemetry::errors::counts(),
            syncs: role.node.cluster.sync_latencies(),
            commits: role.services().map(|it| it.sql.db.commit_latencies()).unwrap_or_default(),
            disk: DiskSpace::at(&role.config.data_dir).ok(),
            gc_safe_point: role.leading().map(|it| it.sql.db.gauges().gc_safe_point),
        }
    }
}

/// What has happened within the window of each counter.
pub(super) struct Recent {
    pub(super) refused_writes: u64,
    pub(super) dropped_lines: u64,
    /// The errors that clients got, by SQLSTATE.
    pub(super) errors: Vec<(&'static str, u64)>,
    /// This and `commits` have the counts of the buckets of `latency::BOUNDS`.
    pub(super) syncs: Vec<u64>,
    pub(super) commits: Vec<u64>,
    pub(super) lease_changes: usize,
    /// The commits of the last hour if garbage collection has stood still for that long, and 0 otherwise.
    pub(super) commits_without_gc: u64,
    /// It is 0 until the trend is known, and while the free space grows.
    pub(super) disk_bytes_lost_per_second: f64,
}

/// Both queues have their oldest entry first.
#[derive(Default)]
pub(super) struct Trends {
    samples: VecDeque<(Duration, Counters)>,
    lease_changes: VecDeque<Duration>,
}

impl Trends {
    pub(super) fn add_sample(&mut self, now: Duration, counters: Counters) {
        self.samples.retain(|(at, _)| is_within(RETENTION, *at, now));
        self.samples.push_back((now, counters));
    }

    pub(super) fn add_lease_change(&mut self, now: Duration) {
        self.lease_changes.retain(|at| is_within(LEASE_WINDOW, *at, now));
        self.lease_changes.push_back(now);
    }

    pub(super) fn recent(&self, now: Duration, counters: &Counters) -> Recent {
        let start = Counters::default();
        let before = |window: Duration| {
            self.samples.iter().rfind(|(at, _)| *at + window <= now).map_or(&start, |(_, earlier)| earlier)
        };
        let new_errors = |(code, count): (&&'static str, &u64)| {
            (*code, count.saturating_sub(before(ERROR_WINDOW).errors.get(code).copied().unwrap_or(0)))
        };
        let has_gc_stalled = counters.gc_safe_point.is_some()
            && counters.gc_safe_point == before(GARBAGE_WINDOW).gc_safe_point;
        let commits_of_hour = increase(&before(GARBAGE_WINDOW).commits, &counters.commits).iter().sum();
        Recent {
            refused_writes: counters.refused_writes.saturating_sub(before(REFUSAL_WINDOW).refused_writes),
            dropped_lines: counters.dropped_lines.saturating_sub(before(ERROR_WINDOW).dropped_lines),
            errors: counters.errors.iter().map(new_errors).filter(|(_, count)| *count > 0).collect(),
            syncs: increase(&before(LATENCY_WINDOW).syncs, &counters.syncs),
            commits: increase(&before(LATENCY_WINDOW).commits, &counters.commits),
            lease_changes: self.lease_changes.iter().filter(|at| is_within(LEASE_WINDOW, **at, now)).count(),
            commits_without_gc: if has_gc_stalled { commits_of_hour } else { 0 },
            disk_bytes_lost_per_second: self.disk_loss(now, counters).unwrap_or(0.0),
        }
    }

    fn disk_loss(&self, now: Duration, counters: &Counters) -> Option<f64> {
        let (at, oldest) = self.samples.front().filter(|(at, _)| *at + MIN_DISK_WINDOW <= now)?;
        Some(oldest.disk?.free.saturating_sub(counters.disk?.free) as f64 / (now - *at).as_secs_f64())
    }
}

/// If a bucket has shrunk, the histogram has restarted, and all that it has is new.
fn increase(before: &Latencies, now: &Latencies) -> Vec<u64> {
    let increases = now.counts.iter().zip(before.counts).map(|(now, before)| now.checked_sub(before));
    increases.collect::<Option<Vec<u64>>>().unwrap_or_else(|| now.counts.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each minute the node refuses a write, commits twice and loses 60 bytes of its disk. Garbage collection stands still.
    fn after(minutes: u64) -> Counters {
        let mut commits = Latencies::default();
        commits.counts[0] = 2 * minutes;
        Counters {
            refused_writes: minutes,
            errors: [("XX000", 1)].into(),
            commits,
            disk: Some(DiskSpace { free: 100_000 - 60 * minutes, total: 100_000 }),
            gc_safe_point: Some(Ts::ZERO),
            ..Counters::default()
        }
    }

    fn recent_after(minutes: u64, counters: &Counters) -> Recent {
        let (start, mut trends) = (Duration::from_hours(1000), Trends::default());
        trends.add_lease_change(start);
        for minute in 0..minutes {
            trends.add_sample(start + Duration::from_mins(minute), after(minute));
        }
        trends.recent(start + Duration::from_mins(minutes), counters)
    }

    #[test]
    fn a_young_node_counts_from_its_start_and_has_no_long_trends() {
        let recent = recent_after(1, &after(1));
        assert_eq!((recent.refused_writes, recent.lease_changes, recent.errors), (1, 1, vec![("XX000", 1)]));
        assert_eq!((recent.commits_without_gc, recent.disk_bytes_lost_per_second), (0, 0.0));
    }

    #[test]
    fn events_leave_their_windows() {
        let recent = recent_after(500, &after(500));
        assert_eq!((recent.refused_writes, recent.lease_changes, recent.errors), (2, 0, vec![]));
        assert_eq!((recent.commits_without_gc, recent.disk_bytes_lost_per_second), (120, 1.0));
        assert_eq!(recent.commits[0], 10);
        assert_eq!(recent_after(500, &after(3)).commits[0], 6);
    }
}
