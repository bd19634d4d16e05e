//! How long statements take, with the commit of those that are a transaction of their own. Those that fail while they
//! run count too.

use super::striped::Sums;
use std::time::Duration;

const BUCKETS: usize = 18;
/// The upper ends of the buckets in microseconds, from a read by key to a report.
const BOUNDS: [u64; BUCKETS] = [
    25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000, 10_000_000, 60_000_000,
];
/// Behind the buckets stand the statements that took longer than all bounds, and the microseconds of all.
const TOTAL: usize = BUCKETS + 1;

/// A histogram with fixed buckets. It is never reset.
#[derive(Default)]
pub struct Latencies(Sums<{ TOTAL + 1 }>);

/// What `Latencies` held at one time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LatencyCounts {
    /// Ascending bounds, each with the statements that took at most so long and longer than the bound before.
    pub buckets: Vec<(Duration, u64)>,
    /// All statements, also those beyond the last bound.
    pub count: u64,
    pub sum: Duration,
}

impl Latencies {
    pub(crate) fn add(&self, micros: u64) {
        self.0.add(BOUNDS.iter().take_while(|bound| **bound < micros).count(), 1);
        self.0.add(TOTAL, micros);
    }

    pub fn read(&self) -> LatencyCounts {
        let bucket = |(at, bound): (usize, &u64)| (Duration::from_micros(*bound), self.0.sum(at));
        let buckets: Vec<_> = BOUNDS.iter().enumerate().map(bucket).collect();
        let count = buckets.iter().map(|(_, count)| count).sum::<u64>() + self.0.sum(BUCKETS);
        LatencyCounts { buckets, count, sum: Duration::from_micros(self.0.sum(TOTAL)) }
    }
}
