//! How long statements take, with the commit of those that are a transaction of their own. Those that fail while they
//! run count too.

use super::striped::Sums;
use cluster::latency::{BOUNDS, Latencies, bucket};
use std::time::Duration;

/// The total microseconds of all statements follow the buckets.
const TOTAL: usize = BOUNDS.len() + 1;

/// A histogram striped to avoid contention. It is never reset.
#[derive(Default)]
pub struct StatementTimes(Sums<{ TOTAL + 1 }>);

impl StatementTimes {
    pub fn add(&self, micros: u64) {
        self.0.add(bucket(Duration::from_micros(micros)), 1);
        self.0.add(TOTAL, micros);
    }

    pub fn read(&self) -> Latencies {
        Latencies {
            counts: std::array::from_fn(|at| self.0.sum(at)),
            sum: Duration::from_micros(self.0.sum(TOTAL)),
        }
    }
}
