//! The clock: this crate's only source of time.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::os::since_boot;

/// What a node needs from the machine it runs on. A simulator supplies virtual time.
pub trait Env: Send + Sync + 'static {
    /// Time since an arbitrary point that never moves: for durations.
    fn mono(&self) -> Duration;
    /// Milliseconds since the Unix epoch. It may jump either way, so it is only one vote for the [cluster's time](crate::clock).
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
