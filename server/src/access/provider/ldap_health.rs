//! What a node remembers of an LDAP server, so that only the first logins wait for one that has fallen silent.

use std::time::{Duration, Instant};

/// A failure that takes so long counts as silence. A faster one, such as a refused connection, holds up no login.
const SLOW: Duration = Duration::from_secs(1);
/// A silent server is probed at most so often.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Health {
    /// When a request last ended with a response or a prompt failure.
    responded: Option<Instant>,
    /// When a request last found the server silent, unless it has responded since.
    silent: Option<Instant>,
    probed: Option<Instant>,
}

impl Health {
    pub(super) fn record_response(&mut self, now: Instant) {
        (self.responded, self.silent) = (Some(now), None);
    }

    /// One request that hangs does not count against a server that responds to others meanwhile.
    pub(super) fn record_failure(&mut self, began: Instant, now: Instant) {
        if now - began < SLOW {
            self.record_response(now);
        } else if self.responded.is_none_or(|responded| responded < began + SLOW) {
            self.silent = Some(now);
        }
    }

    pub(super) fn is_silent(&self) -> bool {
        self.silent.is_some()
    }

    pub(super) fn was_found_silent_since(&self, time: Instant) -> bool {
        self.silent.is_some_and(|found| found >= time)
    }

    /// Returns whether the caller is to probe the server now.
    pub(super) fn claim_probe(&mut self, now: Instant) -> bool {
        let is_due = self.is_silent() && self.probed.is_none_or(|probed| now - probed >= PROBE_INTERVAL);
        if is_due {
            self.probed = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_silent_from_a_slow_failure_until_it_responds() {
        let (start, mut health) = (Instant::now(), Health::default());
        let at = |seconds| start + Duration::from_secs(seconds);
        health.record_failure(at(0), at(0));
        assert!(!health.is_silent() && !health.claim_probe(at(0)));

        health.record_failure(at(0), at(5));
        assert!(health.was_found_silent_since(at(1)) && !health.was_found_silent_since(at(6)));
        assert_eq!([6, 7, 11].map(|time| health.claim_probe(at(time))), [true, false, true]);

        health.record_response(at(12));
        health.record_failure(at(10), at(15));
        assert!(!health.is_silent(), "it has responded to another request");
    }
}
