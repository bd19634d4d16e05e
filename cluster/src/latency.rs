//! Latency histograms: written by any thread, without a lock.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The upper bound of each bucket: from a read by key to a report, or a disk that hangs.
pub const BOUNDS: [Duration; 19] = [
    Duration::from_micros(25),
    Duration::from_micros(50),
    Duration::from_micros(100),
    Duration::from_micros(250),
    Duration::from_micros(500),
    Duration::from_millis(1),
    Duration::from_micros(2_500),
    Duration::from_millis(5),
    Duration::from_millis(10),
    Duration::from_millis(25),
    Duration::from_millis(50),
    Duration::from_millis(100),
    Duration::from_millis(250),
    Duration::from_millis(500),
    Duration::from_secs(1),
    Duration::from_millis(2_500),
    Duration::from_secs(5),
    Duration::from_secs(10),
    Duration::from_secs(60),
];

/// Where a time is counted.
pub fn bucket(time: Duration) -> usize {
    BOUNDS.iter().take_while(|bound| **bound < time).count()
}

/// Seconds. Interpolates within a bucket, like Prometheus' `histogram_quantile`. NaN if nothing was counted.
pub fn quantile(buckets: &[f32], share: f32) -> f32 {
    let (mut rank, mut lower) = (buckets.iter().sum::<f32>() * share, 0.0);
    if rank.is_nan() || rank == 0.0 {
        return f32::NAN;
    }
    for (count, bound) in buckets.iter().zip(BOUNDS) {
        if rank <= *count {
            return lower + (bound.as_secs_f32() - lower) * rank / count;
        }
        (rank, lower) = (rank - count, bound.as_secs_f32());
    }
    lower
}

/// See the module documentation.
#[derive(Debug, Default)]
pub struct Histogram {
    counts: [AtomicU64; BOUNDS.len() + 1],
    nanos: AtomicU64,
}

/// What a [`Histogram`] has counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Latencies {
    /// Each time is in the first bucket whose bound it does not exceed; the last one has no bound.
    pub counts: [u64; BOUNDS.len() + 1],
    pub sum: Duration,
}

impl Histogram {
    pub fn record(&self, time: Duration) {
        self.counts[bucket(time)].fetch_add(1, Relaxed);
        self.nanos.fetch_add(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX), Relaxed);
    }

    pub fn read(&self) -> Latencies {
        let counts = self.counts.each_ref().map(|count| count.load(Relaxed));
        Latencies { counts, sum: Duration::from_nanos(self.nanos.load(Relaxed)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_belongs_to_its_bucket() {
        let histogram = Histogram::default();
        [0, 25, 26, 60_000_001].into_iter().for_each(|us| histogram.record(Duration::from_micros(us)));
        let Latencies { counts, sum } = histogram.read();
        assert_eq!((counts[0], counts[1], counts[BOUNDS.len()]), (2, 1, 1));
        assert_eq!(sum, Duration::from_micros(60_000_052));
    }
}
