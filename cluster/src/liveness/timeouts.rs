//! How long a node waits before it takes another one for failed: the operator's election timeout, and a backoff on top of it.
//!
//! Only the election timeout concerns safety. Each acknowledgement names its own duration, so nodes may differ in it. The backoff
//! merely delays campaigns and resignations.

use std::time::Duration;

use crate::limits::ELECTION_TIMEOUT;

/// A node that was this late blames itself for the elections of the next `STARVED_FOR`.
pub(super) const STARVATION: Duration = Duration::from_millis(200);
const STARVED_FOR: Duration = Duration::from_secs(3);
/// Elections that change nothing, since a real failure may coincide with a slow moment.
const FREE_ELECTIONS: u32 = 2;
const MAX_DOUBLINGS: u32 = 3;
/// Each such time without starvation takes one election off the count.
const DECAY_INTERVAL: Duration = Duration::from_secs(5);

/// The election timeouts of a node. Both lie between [`ELECTION_TIMEOUT`] and [`MAX_ELECTION_TIMEOUT`](crate::limits::MAX_ELECTION_TIMEOUT).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// The node does not vote for this long after it has acknowledged a heartbeat.
    pub election: Duration,
    /// The longest acknowledgement that an earlier process on this disk may have given. The node waits it out after its start.
    pub before_restart: Duration,
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts { election: ELECTION_TIMEOUT, before_restart: ELECTION_TIMEOUT }
    }
}

impl Timeouts {
    /// Stretches a time that suits the default election timeout to this one.
    pub fn scale(self, time: Duration) -> Duration {
        time * self.election.as_millis() as u32 / ELECTION_TIMEOUT.as_millis() as u32
    }
}

/// Counts the unplanned elections during which this node was short of CPU or disk itself. Another leader would not help then.
/// A node that runs on time never backs off, so a real failure is detected as fast as ever.
#[derive(Default)]
pub(super) struct Backoff {
    elections: u32,
    starved_at: Option<Duration>,
}

impl Backoff {
    pub(super) fn starved(&mut self, now: Duration) {
        (self.elections, self.starved_at) = (self.elections_at(now), Some(now));
    }

    /// A new leader has been elected, which its predecessor had not named.
    pub(super) fn elected(&mut self, now: Duration) {
        let before = self.factor(now);
        if self.starved_at.is_some_and(|at| now < at + STARVED_FOR) {
            self.elections = (self.elections + 1).min(FREE_ELECTIONS + MAX_DOUBLINGS);
        }
        if self.factor(now) > before {
            tracing::warn!(
                factor = self.factor(now),
                "this node is starved of CPU or disk, and backs off from elections; see --election-timeout"
            );
        }
    }

    /// The node waits this many times as long as usual.
    pub(super) fn factor(&self, now: Duration) -> u32 {
        1 << self.elections_at(now).saturating_sub(FREE_ELECTIONS)
    }

    fn elections_at(&self, now: Duration) -> u32 {
        let decays = now.saturating_sub(self.starved_at.unwrap_or(now)).as_secs() / DECAY_INTERVAL.as_secs();
        self.elections.saturating_sub(u32::try_from(decays).unwrap_or(u32::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_starved_node_backs_off_and_not_for_ever() {
        let (mut backoff, at) = (Backoff::default(), Duration::from_secs);
        (0..9).for_each(|second| backoff.elected(at(second)));
        assert_eq!(backoff.factor(at(9)), 1);
        let factors = [10, 11, 12, 13, 14, 15].map(|second| {
            backoff.starved(at(second));
            backoff.elected(at(second));
            backoff.factor(at(second))
        });
        assert_eq!(factors, [1, 1, 2, 4, 8, 8]);
        assert_eq!([20, 25, 30].map(|second| backoff.factor(at(second))), [4, 2, 1]);
    }
}
