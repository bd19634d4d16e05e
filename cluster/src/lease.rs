//! The lease, which is the right to serve or delegate all ranges for one term, and the leaseholder as each node knows it.
//!
//! A gateway's *epoch* is a lease too. It lives on grants of the leaseholder, and is never valid for longer than that one's.
//! It lapses between two leaseholders.
//!
//! A lease expires when either of the machine's clocks says so, because the monotonic clock of a paused virtual machine may stand
//! still. Both count from the request for the last renewal. So a wrong wall clock does no harm, and a jump costs one renewal.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use storage::Ts;
use tokio::sync::Notify;

use crate::limits::MAX_ELECTION_TIMEOUT;
use crate::{Env, Moment, NodeId};

/// Numbers the leases of a cluster: a later one has a higher term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Term(pub u64);

/// The leaseholder, as far as this node knows.
#[derive(Clone, Debug, Default)]
pub enum Leaseholder {
    /// No node holds the lease, or the holder is unreachable.
    #[default]
    Vacant,
    Here(Arc<Lease>),
    At(NodeId, Term),
}

impl Leaseholder {
    pub fn term(&self) -> Option<Term> {
        match self {
            Leaseholder::Vacant => None,
            Leaseholder::Here(lease) => Some(lease.term()),
            Leaseholder::At(_, term) => Some(*term),
        }
    }
}

/// A term of this node. It is *valid* while a majority's acknowledgements have not expired: no other node has served since it
/// began. It may lapse and be valid again, which proves the same. Once it is *over* it stays so.
pub struct Lease {
    term: AtomicU64,
    floor: Ts,
    /// No grant is longer: after a restart the node waits for its election timeout only.
    max_grant: Duration,
    env: Arc<dyn Env>,
    /// Nanoseconds of the monotonic clock.
    until: AtomicU64,
    /// The same moment by the wall clock, in milliseconds. It is written before `until`, and read after it.
    wall_until: AtomicU64,
    /// Until when gateways may rely on it, in nanoseconds of the monotonic clock.
    granted_until: AtomicU64,
    over: AtomicBool,
    renewed: Notify,
    ended: Notify,
}

/// A node that is the only voter needs no lease acknowledgement.
const FOREVER: u64 = u64::MAX;

impl Lease {
    pub(crate) fn new(term: Term, floor: Ts, election_timeout: Duration, env: Arc<dyn Env>) -> Arc<Lease> {
        Arc::new(Lease {
            term: AtomicU64::new(term.0),
            floor,
            max_grant: reliable_part(election_timeout),
            env,
            until: AtomicU64::new(0),
            wall_until: AtomicU64::new(0),
            granted_until: AtomicU64::new(0),
            over: AtomicBool::new(false),
            renewed: Notify::new(),
            ended: Notify::new(),
        })
    }

    /// An epoch under the leaseholder of `term`. It is not valid before the first [`Lease::renew_since`], and has no floor.
    pub fn epoch(term: Term, env: Arc<dyn Env>) -> Arc<Lease> {
        Lease::new(term, Ts::ZERO, MAX_ELECTION_TIMEOUT, env)
    }

    pub fn term(&self) -> Term {
        Term(self.term.load(SeqCst))
    }

    /// For the owner of an epoch, which goes on under a later leaseholder.
    pub fn set_term(&self, term: Term) {
        self.term.store(term.0, SeqCst);
    }

    /// For the owner of an epoch: it is not valid until the next [`Lease::renew_since`].
    pub fn lapse(&self) {
        self.until.store(0, SeqCst);
    }

    /// Reads may have been served up to here in earlier terms: no commit may take a timestamp at or below it.
    pub fn floor(&self) -> Ts {
        self.floor
    }

    /// Whether what was read before this call may be returned to a client.
    pub fn is_valid(&self) -> bool {
        let until = self.until.load(SeqCst);
        // A renewal may race with the end.
        (until == FOREVER || self.is_before(until)) && !self.is_over()
    }

    fn is_before(&self, until: u64) -> bool {
        if nanos(self.env.mono()) >= until {
            return false;
        }
        let has_expired = self.wall_time_left().is_zero();
        if has_expired {
            // A gateway reports a lapse, so setting the wall clock back must not undo one.
            _ = self.until.compare_exchange(until, 0, SeqCst, SeqCst);
        }
        !has_expired
    }

    fn wall_time_left(&self) -> Duration {
        Duration::from_millis(self.wall_until.load(SeqCst).saturating_sub(self.env.wall_millis()))
    }

    pub fn is_over(&self) -> bool {
        self.over.load(SeqCst)
    }

    /// How long it is valid if no lease acknowledgement is renewed; `None`: it needs none.
    pub fn remaining(&self) -> Option<Duration> {
        let until = self.until.load(SeqCst);
        let left = || Duration::from_nanos(until).saturating_sub(self.env.mono()).min(self.wall_time_left());
        (until != FOREVER).then(left)
    }

    /// Waits until it is valid (`true`) or over.
    pub async fn confirmed(&self) -> bool {
        loop {
            let renewed = self.renewed.notified();
            if self.is_valid() {
                return true;
            }
            if self.is_over() {
                return false;
            }
            renewed.await;
        }
    }

    /// Waits until it is over.
    pub async fn ended(&self) {
        let ended = self.ended.notified();
        if !self.is_over() {
            ended.await;
        }
    }

    /// How long from now a gateway may rely on this lease; zero when it is not valid. Even if the lease ends, this node
    /// neither votes nor releases its followers before that time has passed.
    pub fn grant(&self) -> Duration {
        let now = self.env.mono();
        let until = self.until.load(SeqCst).min(nanos(now + self.max_grant.min(self.wall_time_left())));
        self.granted_until.fetch_max(until, SeqCst);
        // Whoever ends the lease looks at the grants afterwards.
        if self.is_over() { Duration::ZERO } else { Duration::from_nanos(until).saturating_sub(now) }
    }

    /// No gateway relies on the grants so far any more.
    pub fn forget_grants(&self) {
        self.granted_until.store(0, SeqCst);
    }

    pub(crate) fn has_grants(&self) -> bool {
        nanos(self.env.mono()) < self.granted_until.load(SeqCst)
    }

    /// Extends an epoch by the reply to a request that was `sent` at that moment. It counts seven eighths of the grant, for clocks
    /// that differ in rate.
    pub fn renew_since(&self, sent: Moment, granted: Duration) {
        let until = sent.after(reliable_part(granted.min(self.max_grant)));
        self.wall_until.store(until.wall_millis, SeqCst);
        self.until.fetch_max(nanos(until.mono), SeqCst);
        self.renewed.notify_waiters();
    }

    /// The same by the monotonic clock alone, for a lease that relies on no other node's promise.
    pub fn renew(&self, sent: Duration, granted: Duration) {
        self.renew_since(Moment { mono: sent, ..Moment::NEVER }, granted);
    }

    /// May also shorten it: the voters have changed. [`Moment::NEVER`] is for ever.
    pub(crate) fn hold_until(&self, until: Moment) {
        self.wall_until.store(until.wall_millis, SeqCst);
        self.until.store(nanos(until.mono), SeqCst);
        self.renewed.notify_waiters();
    }

    /// For the owner of an epoch. A leaseholder's lease is ended by its node alone.
    pub fn end(&self) {
        self.until.store(0, SeqCst);
        self.over.store(true, SeqCst);
        self.renewed.notify_waiters();
        self.ended.notify_waiters();
    }
}

impl std::fmt::Debug for Lease {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "lease of term {}", self.term().0)
    }
}

/// How much of a time that another node has promised this one counts: seven eighths, for clocks that differ in rate.
pub(crate) fn reliable_part(promised: Duration) -> Duration {
    promised * 7 / 8
}

pub(crate) fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
