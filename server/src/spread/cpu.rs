//! The share of its processors that this process uses.

use crate::machine;
use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// The share is an average over this time at least.
const MIN_WINDOW: Duration = Duration::from_secs(1);
/// Quotas and affinity can change while the process runs. Reading them takes several files.
const LIMITS_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct CpuMeter {
    /// The processors of `--cpus`. On a shared machine the others may be busy, although no quota says so.
    reserved: f64,
    last: Mutex<Reading>,
}

struct Reading {
    at: Instant,
    cpu_time: Duration,
    share: f64,
    processors: f64,
    processors_at: Instant,
}

impl CpuMeter {
    pub(crate) fn new(millicpus: Option<u32>) -> CpuMeter {
        let (at, cpu_time, processors) = (Instant::now(), machine::cpu_time(), machine::processors());
        CpuMeter {
            reserved: millicpus.map_or(f64::INFINITY, |millis| f64::from(millis) / 1000.0),
            last: Mutex::new(Reading { at, cpu_time, share: 0.0, processors, processors_at: at }),
        }
    }

    /// From 0 to 1, since an earlier call.
    pub(crate) fn share(&self) -> f64 {
        let (mut last, now) = (self.last.lock(), Instant::now());
        if now - last.processors_at >= LIMITS_INTERVAL {
            (last.processors, last.processors_at) = (machine::processors(), now);
        }
        if now - last.at >= MIN_WINDOW {
            let cpu_time = machine::cpu_time();
            let busy = cpu_time.saturating_sub(last.cpu_time).div_duration_f64(now - last.at);
            let processors = last.processors.min(self.reserved);
            (last.share, last.at, last.cpu_time) = ((busy / processors).min(1.0), now, cpu_time);
        }
        last.share
    }
}
