//! The clock: this crate's only source of time.

use std::time::Duration;

use crate::os::{since_boot, unix_millis};

/// What a node needs from the machine it runs on. A simulator supplies virtual time.
pub trait Env: Send + Sync + 'static {
    /// Time since an arbitrary point that never moves: for durations.
    fn mono(&self) -> Duration;
    /// Milliseconds since the Unix epoch. It may jump either way, so it is only one vote for the [cluster's time](crate::clock).
    fn wall_millis(&self) -> u64;
}

/// A point in time, by both clocks of this machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moment {
    pub mono: Duration,
    pub(crate) wall_millis: u64,
}

impl Moment {
    pub(crate) const NEVER: Moment = Moment { mono: Duration::MAX, wall_millis: u64::MAX };

    pub fn now(env: &dyn Env) -> Moment {
        Moment { mono: env.mono(), wall_millis: env.wall_millis() }
    }

    /// The wall-clock time is rounded up, so that a wall clock which runs right does not reach it first.
    pub(crate) fn after(self, time: Duration) -> Moment {
        let millis = u64::try_from(time.as_millis() + 2).unwrap_or(u64::MAX);
        Moment { mono: self.mono.saturating_add(time), wall_millis: self.wall_millis.saturating_add(millis) }
    }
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

    fn wall_millis(&self) -> u64 {
        unix_millis()
    }
}
