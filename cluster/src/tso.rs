//! The timestamp oracle of this node: one atomic below a replicated limit.
//!
//! A timestamp is issued only below a limit that the meta group has stored; a restart begins at the stored limit, so that no
//! value is ever given twice or out of order, whatever the clocks say. The cluster's `clock` only moves the physical part along while
//! the limit leaves room. When little room is left the oracle asks the loop once for a higher limit; at the limit callers wait.
//!
//! An idle node stores no limits: after a pause the first values follow the last one given (the physical part lags) until the
//! limit that they request is stored, shortly afterwards.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use storage::Ts;

use crate::limits::{TSO_AHEAD, TSO_ROOM, TSO_TIMEOUT};
use crate::{ClusterClock, Env, Error, Result};

/// Polling interval of a waiting caller.
const RECHECK: Duration = Duration::from_millis(20);

/// Gives out strictly increasing timestamps.
pub struct Tso {
    env: Arc<dyn Env>,
    clock: Arc<ClusterClock>,
    /// Newest value issued.
    last: AtomicU64,
    /// Values stay below it; zero while this node may give out none.
    limit: AtomicU64,
    /// A higher limit has been requested and is in flight.
    requested: AtomicBool,
    request_limit: Box<dyn Fn() + Send + Sync>,
    waiting: Mutex<()>,
    raised: Condvar,
}

impl Tso {
    /// An oracle that is closed; `request_limit` is called when it needs a higher limit and must not block.
    pub fn new(env: Arc<dyn Env>, request_limit: Box<dyn Fn() + Send + Sync>) -> Tso {
        Tso {
            clock: Arc::new(ClusterClock::new(env.clone())),
            env,
            last: AtomicU64::new(0),
            limit: AtomicU64::new(0),
            requested: AtomicBool::new(false),
            request_limit,
            waiting: Mutex::new(()),
            raised: Condvar::new(),
        }
    }

    /// The newest timestamp issued: at or above every commit that has been acknowledged.
    pub fn current(&self) -> Ts {
        Ts(self.last.load(SeqCst))
    }

    /// The value that timestamps follow.
    pub fn clock(&self) -> Ts {
        self.clock.timestamp()
    }

    pub fn cluster_clock(&self) -> &Arc<ClusterClock> {
        &self.clock
    }

    /// A timestamp above every one issued before. Waits (on the calling thread) only when the limit is reached, which takes a
    /// log that has not responded for about two seconds.
    pub fn next(&self) -> Result<Ts> {
        self.next_reserving(0)
    }

    /// As `next`. So many timestamps right below the result are issued to nobody else.
    pub fn next_reserving(&self, reserved: u64) -> Result<Ts> {
        if let Some(ts) = self.try_reserving(reserved)? {
            return Ok(ts);
        }
        let deadline = self.env.mono() + TSO_TIMEOUT;
        let mut waiting = self.waiting.lock();
        loop {
            if let Some(ts) = self.try_reserving(reserved)? {
                return Ok(ts);
            }
            if self.env.mono() >= deadline {
                return Err(Error::TimestampsExhausted);
            }
            self.raised.wait_for(&mut waiting, RECHECK);
        }
    }

    /// As `next`, but `None` at the limit.
    pub fn try_next(&self) -> Result<Option<Ts>> {
        self.try_reserving(0)
    }

    fn try_reserving(&self, reserved: u64) -> Result<Option<Ts>> {
        let (Ts(wall), Ts(present)) = self.clock.timestamps();
        loop {
            let last = self.last.load(SeqCst);
            let limit = self.limit.load(SeqCst);
            if limit == 0 {
                return Err(Error::NotReady);
            }
            let ts = following(last.saturating_add(reserved), limit, wall, present);
            if limit.saturating_sub(wall) <= reserve() || limit.saturating_sub(ts) <= span(TSO_ROOM) / 2 {
                self.request_once();
            }
            if ts >= limit {
                return Ok(None);
            }
            debug_assert!(ts - last > reserved, "no timestamp is issued twice");
            if self.last.compare_exchange(last, ts, SeqCst, SeqCst).is_ok() {
                return Ok(Some(Ts(ts)));
            }
        }
    }

    /// The limit to store next: ahead of the clock, and with some room above what was issued. The room is small, so that
    /// restarts in a row do not drive the physical part away from the clock. Never below the limit that is in force, or a
    /// restart would begin below what was issued: the clock may have gone back since the limit was requested.
    pub fn wanted_limit(&self) -> Ts {
        self.limit_above(self.last.load(SeqCst)).max(Ts(self.limit.load(SeqCst)))
    }

    /// The first limit of a new leader that found `stored`.
    pub(crate) fn first_limit(&self, stored: Ts) -> Ts {
        self.limit_above(stored.0)
    }

    fn limit_above(&self, given: u64) -> Ts {
        let clock = self.clock().0.saturating_add(span(TSO_AHEAD));
        Ts(clock.max(given.saturating_add(span(TSO_ROOM))))
    }

    /// Begins after a restart or a leader change: every value below `stored` may have been issued.
    pub(crate) fn open(&self, stored: Ts, limit: Ts) {
        self.last.fetch_max(stored.prev().0, SeqCst);
        self.raise(limit);
    }

    /// `limit` is durable.
    pub(crate) fn raise(&self, limit: Ts) {
        self.limit.fetch_max(limit.0, SeqCst);
        self.requested.store(false, SeqCst);
        drop(self.waiting.lock());
        self.raised.notify_all();
    }

    /// A limit that was requested will not come; the next caller repeats the request.
    pub(crate) fn rejected(&self) {
        self.requested.store(false, SeqCst);
    }

    /// Gives out nothing any more: the meta group is led elsewhere, or the node stops.
    pub(crate) fn close(&self) {
        self.limit.store(0, SeqCst);
        self.clock.close();
        drop(self.waiting.lock());
        self.raised.notify_all();
    }

    /// Requests a higher limit, unless one is in flight.
    pub(crate) fn request_once(&self) {
        if !self.requested.swap(true, SeqCst) {
            (self.request_limit)();
        }
    }
}

/// The value after `last`. It follows the `present` only while the clock leaves half of `TSO_ROOM` below the limit, so that a clock
/// ahead of the limit cannot use up what is left in one step. A node that works has its next limit long before. A lease's first
/// limit always lasts until the clock has caught up with it.
fn following(last: u64, limit: u64, wall: u64, present: u64) -> u64 {
    let next = last.saturating_add(1);
    if wall.saturating_add(span(TSO_ROOM) / 2) < limit { next.max(present) } else { next }
}

/// Time between the clock and the limit at which a higher one is requested.
fn reserve() -> u64 {
    span(TSO_AHEAD / 2)
}

fn span(duration: Duration) -> u64 {
    Ts::from_millis(u64::try_from(duration.as_millis()).unwrap_or(0)).0
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::AtomicUsize;

    struct Fixed(AtomicU64);

    impl Env for Fixed {
        fn mono(&self) -> Duration {
            Duration::from_millis(self.0.load(SeqCst))
        }
        fn wall_millis(&self) -> u64 {
            self.0.load(SeqCst)
        }
    }

    fn oracle(wall: u64) -> (Arc<Fixed>, Arc<AtomicUsize>, Tso) {
        let env = Arc::new(Fixed(AtomicU64::new(wall)));
        let requested = Arc::new(AtomicUsize::new(0));
        let count = requested.clone();
        let request_limit = Box::new(move || {
            count.fetch_add(1, SeqCst);
        });
        (env.clone(), requested, Tso::new(env, request_limit))
    }

    #[test]
    fn values_increase_stay_below_the_limit_and_request_a_new_one_once() {
        let (env, requested, tso) = oracle(1_000);
        assert!(tso.next().is_err(), "closed until the meta group leads");
        tso.open(Ts::from_millis(500), Ts::from_millis(3_000));
        assert_eq!(tso.current(), Ts::from_millis(500).prev());
        let first = tso.next().unwrap();
        assert_eq!(first.millis(), 1_000);
        assert_eq!(requested.load(SeqCst), 0);

        env.0.store(2_500, SeqCst);
        let first = tso.next().unwrap();
        assert_eq!(
            (first.millis(), requested.load(SeqCst)),
            (2_500, 1),
            "the oracle follows the clock while a request is pending"
        );

        env.0.store(60_000, SeqCst);
        let after_pause = tso.next().unwrap();
        assert_eq!(after_pause, first.next().unwrap(), "a clock beyond the limit moves nothing");
        assert!(tso.next().unwrap() > after_pause);
        assert_eq!(requested.load(SeqCst), 1, "requested once, not per call");

        let limit = tso.wanted_limit();
        assert_eq!(limit.millis(), 62_000);
        tso.raise(limit);
        assert_eq!(tso.next().unwrap().millis(), 60_000);

        env.0.store(10, SeqCst);
        assert_eq!(tso.wanted_limit(), limit, "a stored limit never goes back");
        let before = tso.current();
        assert_eq!(tso.next().unwrap(), before.next().unwrap(), "a clock that jumps back moves nothing");
    }

    #[test]
    fn restarts_in_a_row_stay_near_the_clock() {
        let mut stored = Ts::from_millis(1_000);
        for _ in 0..100 {
            let (_, requested, tso) = oracle(1_000);
            let limit = tso.first_limit(stored);
            assert!(limit > stored);
            tso.open(stored, limit);
            assert!(tso.next().unwrap() >= stored);
            assert_eq!(requested.load(SeqCst), 0, "a fresh limit leaves room");
            stored = limit;
        }
        assert!(stored.millis() < 1_000 + 2_000 + 100 * 100, "{stored}");
    }

    #[test]
    fn at_the_limit_nothing_is_given() {
        let (_, requested, tso) = oracle(1_000);
        tso.open(Ts(10), Ts(12));
        assert_eq!(tso.try_next().unwrap(), Some(Ts(10)));
        assert_eq!(tso.try_next().unwrap(), Some(Ts(11)));
        assert_eq!(tso.try_next().unwrap(), None);
        assert_eq!(requested.load(SeqCst), 1);
        tso.close();
        assert!(tso.try_next().is_err());
    }
}
