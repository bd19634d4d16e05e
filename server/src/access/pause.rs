//! Throttles logins after wrong passwords, by source and role name, whether or not the role exists.
//!
//! The delay precedes the next password check, not the response to a wrong password. A client therefore gains nothing by
//! disconnecting, and concurrent connections are checked serially. A correct password does not reset the count: otherwise an
//! application that logs in often would lift the delay for an attacker at the same address.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::{IpAddr, Ipv6Addr};
use std::time::{Duration, Instant};

/// Wrong passwords allowed without a delay: people mistype, and libpq retries without TLS.
const FREE: u32 = 4;
/// Each pause is twice the one before.
const FIRST: Duration = Duration::from_millis(250);
/// Well below the default of `--authentication-timeout`.
const MAX_PAUSE: Duration = Duration::from_secs(16);
/// After so long without a wrong password the count restarts.
const RESET_AFTER: Duration = Duration::from_secs(600);
/// Beyond this number the least recently failed source is evicted. With `MAX_ROLES` that is about 5 MB.
const MAX_SOURCES: usize = 4096;
/// Further roles of a source share one count: trying other names must not push out a name's own.
const MAX_ROLES: usize = 16;
/// Clients that wait for their password check: half of the login slots, and a quarter of that from one source.
const MAX_WAITING: usize = crate::descriptors::LOGINS / 2;
const MAX_WAITING_OF_ONE: usize = MAX_WAITING / 4;

/// Where passwords come from.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum LoginSource {
    Network(IpAddr),
    /// The Unix socket, by the id of the system's user.
    Local(Option<u32>),
}

impl LoginSource {
    /// Whoever has one address of IPv6 has all of its /64.
    pub(crate) fn of(address: IpAddr) -> LoginSource {
        LoginSource::Network(match address.to_canonical() {
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            address => address,
        })
    }
}

/// Too many clients are waiting; the password was not checked.
pub(crate) struct TooManyWaiters;

#[derive(Default)]
pub(crate) struct Pauses {
    state: Mutex<ThrottleState>,
    /// Names are kept as hashes: a client chooses how long they are.
    names: RandomState,
}

#[derive(Default)]
struct ThrottleState {
    failures: HashMap<LoginSource, Vec<Failures>>,
    waiting: Vec<LoginSource>,
}

struct Failures {
    /// `None`: all that have no count of their own.
    role: Option<u64>,
    count: u32,
    last: Instant,
}

/// A client's slot among the waiters, released on drop.
struct Waiting<'p>(&'p Pauses, &'p LoginSource);

impl Pauses {
    /// Runs `check` after the client's delay, and counts a failure if `is_wrong`. A lock serializes the checks.
    pub(crate) async fn throttle<T>(
        &self,
        source: &LoginSource,
        role: &str,
        check: impl FnOnce() -> T,
        is_wrong: impl FnOnce(&T) -> bool,
    ) -> Result<T, TooManyWaiters> {
        let (role, mut place) = (self.names.hash_one(role), None);
        loop {
            let slot = {
                let (mut state, now) = (self.state.lock(), Instant::now());
                let Some(slot) = state.slot(source, role).filter(|slot| now < *slot) else {
                    let outcome = check();
                    if is_wrong(&outcome) {
                        state.count(source, role, now);
                    }
                    return Ok(outcome);
                };
                if place.is_none() {
                    state.wait(source)?;
                }
                slot
            };
            place.get_or_insert_with(|| Waiting(self, source));
            tokio::time::sleep_until(slot.into()).await;
        }
    }
}

impl ThrottleState {
    /// When the next password may be checked, if there were wrong ones.
    fn slot(&self, source: &LoginSource, role: u64) -> Option<Instant> {
        let all = self.failures.get(source)?;
        let of = |role| all.iter().find(|failures| failures.role == role);
        let failures = of(Some(role)).or_else(|| of(None))?;
        let doublings = failures.count.checked_sub(FREE + 1)?;
        Some(failures.last + FIRST.saturating_mul(2_u32.saturating_pow(doublings)).min(MAX_PAUSE))
    }

    fn count(&mut self, source: &LoginSource, role: u64, now: Instant) {
        if self.failures.len() >= MAX_SOURCES && !self.failures.contains_key(source) {
            let oldest = self.failures.iter().min_by_key(|(_, all)| all.iter().map(|it| it.last).max());
            if let Some(oldest) = oldest.map(|(source, _)| source.clone()) {
                self.failures.remove(&oldest);
            }
        }
        let all = self.failures.entry(source.clone()).or_default();
        all.retain(|failures| now < failures.last + RESET_AFTER);
        let has = |role| all.iter().any(|failures| failures.role == role);
        let role = (has(Some(role)) || (all.len() < MAX_ROLES && !has(None))).then_some(role);
        match all.iter_mut().find(|failures| failures.role == role) {
            Some(failures) => (failures.count, failures.last) = (failures.count.saturating_add(1), now),
            None => all.push(Failures { role, count: 1, last: now }),
        }
    }

    fn wait(&mut self, source: &LoginSource) -> Result<(), TooManyWaiters> {
        let own = self.waiting.iter().filter(|other| *other == source).count();
        if self.waiting.len() >= MAX_WAITING || own >= MAX_WAITING_OF_ONE {
            return Err(TooManyWaiters);
        }
        self.waiting.push(source.clone());
        Ok(())
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let waiting = &mut self.0.state.lock().waiting;
        if let Some(at) = waiting.iter().position(|source| source == self.1) {
            waiting.swap_remove(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    fn source(number: usize) -> LoginSource {
        LoginSource::of(std::net::Ipv4Addr::from_bits(number as u32).into())
    }

    #[test]
    fn the_pause_grows_for_one_source_and_role_and_is_forgotten() {
        let (mut state, now) = (ThrottleState::default(), Instant::now());
        let mut fail = || {
            state.count(&source(1), 7, now);
            state.slot(&source(1), 7).map_or(0, |slot| (slot - now).as_millis())
        };
        let pauses: Vec<_> = (0..100).map(|_| fail()).collect();
        assert_eq!(pauses[..12], [0, 0, 0, 0, 250, 500, 1000, 2000, 4000, 8000, 16000, 16000]);
        assert_eq!(pauses[99], 16000);
        assert_eq!([state.slot(&source(2), 7), state.slot(&source(1), 8)], [None, None]);
        state.count(&source(1), 7, now + RESET_AFTER);
        assert_eq!(state.slot(&source(1), 7), None);

        let of = |address: &str| LoginSource::of(address.parse().unwrap());
        assert_eq!(of("2001:db8::1"), of("2001:db8::ffff:2"));
        assert_ne!(of("2001:db8::1"), of("2001:db8:0:1::1"));
        assert_eq!(of("::ffff:192.0.2.1"), of("192.0.2.1"));
    }

    #[test]
    fn many_names_and_sources_take_bounded_room_and_names_push_nothing_out() {
        let (mut state, now) = (ThrottleState::default(), Instant::now());
        (0..=FREE).for_each(|_| state.count(&source(0), 0, now));
        (1..1000).for_each(|role| state.count(&source(0), role, now));
        assert_eq!(state.failures[&source(0)].len(), MAX_ROLES + 1);
        assert_eq!(state.slot(&source(0), 0), Some(now + FIRST));
        assert_eq!(state.slot(&source(0), 5000), Some(now + MAX_PAUSE));
        (1..=MAX_SOURCES).for_each(|number| state.count(&source(number), 0, now + FIRST));
        assert_eq!(state.failures.len(), MAX_SOURCES);
        assert!(!state.failures.contains_key(&source(0)));
    }

    #[tokio::test]
    async fn no_password_is_looked_at_during_a_pause_and_few_wait() {
        let (pauses, later) = (Pauses::default(), Instant::now() + Duration::from_secs(3600));
        let sources: Vec<_> = (0..10).map(source).collect();
        for source in &sources {
            (0..=FREE).for_each(|_| pauses.state.lock().count(source, pauses.names.hash_one("ann"), later));
        }
        let mut waiting = Vec::new();
        for source in sources.iter().flat_map(|source| [source; 20]) {
            let mut client =
                Box::pin(pauses.throttle(source, "ann", || unreachable!("looked at"), |(): &()| false));
            if client.as_mut().now_or_never().is_none() {
                waiting.push((source, client));
            }
        }
        assert_eq!(waiting.len(), MAX_WAITING);
        assert_eq!(waiting.iter().filter(|(from, _)| **from == sources[0]).count(), MAX_WAITING_OF_ONE);
        assert!(pauses.throttle(&source(11), "ann", || (), |()| false).await.is_ok());
        drop(waiting);
        assert!(pauses.state.lock().waiting.is_empty());
    }
}
