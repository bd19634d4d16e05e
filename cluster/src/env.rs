//! The clock: this crate's only source of time.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// What a node needs from the machine it runs on. A simulator supplies virtual time.
pub trait Env: Send + Sync + 'static {
    /// Time since an arbitrary point that never moves: for durations.
    fn mono(&self) -> Duration;
    /// Milliseconds since the Unix epoch. May jump either way; it labels timestamps and decides nothing.
    fn wall_millis(&self) -> u64;
}

/// The operating system's clocks.
#[derive(Debug)]
pub struct SystemEnv {
    start: Duration,
}

impl Default for SystemEnv {
    fn default() -> SystemEnv {
        SystemEnv { start: since_boot() }
    }
}

/// `Instant` stands still while the machine sleeps, and a lease would outlast its acknowledgements.
fn since_boot() -> Duration {
    #[cfg(target_os = "linux")]
    const CLOCK: libc::clockid_t = libc::CLOCK_BOOTTIME;
    #[cfg(not(target_os = "linux"))]
    const CLOCK: libc::clockid_t = libc::CLOCK_MONOTONIC;
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: it writes to `now` and nowhere else.
    assert_eq!(unsafe { libc::clock_gettime(CLOCK, &raw mut now) }, 0, "the system has a monotonic clock");
    Duration::new(now.tv_sec as u64, now.tv_nsec as u32)
}

impl Env for SystemEnv {
    fn mono(&self) -> Duration {
        since_boot().saturating_sub(self.start)
    }

    #[expect(clippy::disallowed_methods, reason = "this is the wall clock's one entry point")]
    fn wall_millis(&self) -> u64 {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    }
}
