//! What the history records. The position of each value is part of the file's format.
//!
//! | Values | Content |
//! |---|---|
//! | 0..20, 20..40 | the latency buckets of statements and of commits, as counts per second |
//! | 40..64 | `METRICS` in order; the rest is NaN |

use crate::role::Role;
use crate::{machine, telemetry};
use cluster::latency::{BOUNDS, Latencies, quantile};
use cluster::proto::history::Metric;
use std::time::Instant;

pub(super) const VALUES: usize = 64;
const BUCKETS: usize = 20;
const _: () = assert!(BOUNDS.len() + 1 == BUCKETS && 2 * BUCKETS + METRICS.len() <= VALUES);

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Gauge,
    /// Recorded as its increase per second.
    Counter,
}

/// The name of a series, and how to read it. New metrics go at the end.
const METRICS: [(&str, Kind, fn(&Role) -> Option<f64>); 11] = [
    ("errors_per_second", Kind::Counter, |_| Some(telemetry::errors::counts().values().sum::<u64>() as f64)),
    ("conflicts_per_second", Kind::Counter, |role| Some(role.services()?.sql.db.metrics().conflicts as f64)),
    ("lock_waits_per_second", Kind::Counter, |role| {
        Some(role.services()?.sql.db.metrics().lock_waits as f64)
    }),
    ("applied_bytes_per_second", Kind::Counter, |role| Some(role.node.cluster.metrics().bytes as f64)),
    ("cpu_cores", Kind::Counter, |_| Some(machine::cpu_time().as_secs_f64())),
    ("sessions", Kind::Gauge, |role| role.sum(|it| it.sessions.clients() as f64)),
    ("waiting_transactions", Kind::Gauge, |role| role.sum(|it| it.sql.db.gauges().waiting_txns as f64)),
    ("memory_bytes", Kind::Gauge, |_| Some(machine::resident_memory()? as f64)),
    ("disk_free_bytes", Kind::Gauge, |role| {
        Some(storage::vfs::DiskSpace::at(&role.config.data_dir).ok()?.free as f64)
    }),
    ("log_syncs_per_second", Kind::Counter, |role| Some(role.node.cluster.metrics().fsyncs as f64)),
    ("rpc_bytes_per_second", Kind::Counter, |role| Some(role.node.net.as_ref()?.metrics().sent_bytes as f64)),
];

/// The counters and gauges at one moment. NaN is a value that this node does not have.
#[derive(Clone, Copy)]
pub(super) struct Reading {
    at: Instant,
    values: [f64; VALUES],
}

impl Reading {
    pub(super) fn of(role: &Role) -> Reading {
        let buckets =
            |times: Option<Latencies>| times.map_or([f64::NAN; BUCKETS], |it| it.counts.map(|n| n as f64));
        let services = role.services();
        let statements = buckets(services.as_ref().map(|it| it.sql.stats.latencies.read()));
        let commits = buckets(services.map(|it| it.sql.db.commit_latencies()));
        let others = METRICS.iter().map(|(_, _, read)| read(role).unwrap_or(f64::NAN));
        let mut values = statements.into_iter().chain(commits).chain(others);
        Reading { at: Instant::now(), values: std::array::from_fn(|_| values.next().unwrap_or(f64::NAN)) }
    }

    pub(super) fn since(&self, earlier: &Reading) -> Sample {
        let seconds = (self.at - earlier.at).as_secs_f64();
        Sample(std::array::from_fn(|at| {
            let (now, before) = (self.values[at], earlier.values[at]);
            let metric = at.checked_sub(2 * BUCKETS).and_then(|at| METRICS.get(at));
            (match metric {
                Some((_, Kind::Gauge, _)) => now,
                // The counter has restarted with a lease.
                _ if now < before => now / seconds,
                _ => (now - before) / seconds,
            }) as f32
        }))
    }
}

/// The values of one interval. NaN is a missing one.
pub(super) struct Sample(pub(super) [f32; VALUES]);

impl Sample {
    pub(super) fn mean(samples: &[Sample]) -> Sample {
        Sample(std::array::from_fn(|at| {
            let known = || samples.iter().map(|sample| sample.0[at]).filter(|value| value.is_finite());
            known().sum::<f32>() / known().count() as f32
        }))
    }

    /// The series that have a value.
    pub(super) fn metrics(&self) -> Vec<Metric> {
        let metric = |(name, value): (&str, f32)| {
            let buckets = match name {
                "statements_per_second" => &self.0[..BUCKETS],
                "commits_per_second" => &self.0[BUCKETS..2 * BUCKETS],
                _ => &[],
            };
            Metric { name: name.to_owned(), value, buckets: buckets.to_vec() }
        };
        self.series().filter(|(_, value)| value.is_finite()).map(metric).collect()
    }

    /// The values by the names of their series.
    pub(super) fn series(&self) -> impl Iterator<Item = (&'static str, f32)> {
        let (statements, rest) = self.0.split_at(BUCKETS);
        let (commits, others) = rest.split_at(BUCKETS);
        let latencies = [
            ("statements_per_second", statements.iter().sum()),
            ("statement_p50_seconds", quantile(statements, 0.5)),
            ("statement_p99_seconds", quantile(statements, 0.99)),
            ("commits_per_second", commits.iter().sum()),
            ("commit_p50_seconds", quantile(commits, 0.5)),
            ("commit_p99_seconds", quantile(commits, 0.99)),
        ];
        latencies.into_iter().chain(METRICS.iter().map(|(name, ..)| *name).zip(others.iter().copied()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn quantiles_are_interpolated() {
        let mut buckets = [0.0; BUCKETS];
        assert!(quantile(&buckets, 0.5).is_nan());
        (buckets[15], buckets[BUCKETS - 1]) = (3.0, 1.0);
        assert_eq!([quantile(&buckets, 0.5), quantile(&buckets, 0.99)], [2.0, 60.0]);
    }

    #[test]
    fn counters_become_rates_and_may_restart() {
        let start = Instant::now();
        let reading =
            |seconds, value| Reading { at: start + Duration::from_secs(seconds), values: [value; VALUES] };
        let get = |sample: Sample, name| sample.series().find(|(it, _)| *it == name).unwrap().1;
        assert_eq!(get(reading(5, 30.0).since(&reading(0, 20.0)), "errors_per_second"), 2.0);
        assert_eq!(get(reading(5, 5.0).since(&reading(0, 20.0)), "errors_per_second"), 1.0);
        assert_eq!(get(reading(5, 30.0).since(&reading(0, 20.0)), "sessions"), 30.0);
    }
}
