//! The share of its processors that this process uses.

use crate::machine;
use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// The share is an average over this time at least.
const MIN_WINDOW: Duration = Duration::from_secs(1);
/// Quotas and affinity can change while the process runs. Reading them takes several files.
const LIMITS_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct CpuMeter(Mutex<Reading>);

struct Reading {
    at: Instant,
    cpu_time: Duration,
    share: f64,
    processors: f64,
    processors_at: Instant,
}

impl Default for CpuMeter {
    fn default() -> CpuMeter {
        let (at, cpu_time, processors) = (Instant::now(), machine::cpu_time(), machine::processors());
        CpuMeter(Mutex::new(Reading { at, cpu_time, share: 0.0, processors, processors_at: at }))
    }
}

impl CpuMeter {
    /// From 0 to 1, since an earlier call.
    pub(crate) fn share(&self) -> f64 {
        let (mut last, now) = (self.0.lock(), Instant::now());
        if now - last.processors_at >= LIMITS_INTERVAL {
            (last.processors, last.processors_at) = (machine::processors(), now);
        }
        if now - last.at >= MIN_WINDOW {
            let cpu_time = machine::cpu_time();
            let busy = cpu_time.saturating_sub(last.cpu_time).div_duration_f64(now - last.at);
            (last.share, last.at, last.cpu_time) = ((busy / last.processors).min(1.0), now, cpu_time);
        }
        last.share
    }
}
