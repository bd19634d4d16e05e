//! The lease, which is the right to serve all ranges for one term, and the leaseholder as each node knows it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use storage::Ts;
use tokio::sync::Notify;

use crate::{Env, NodeId};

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
            Leaseholder::Here(lease) => Some(lease.term),
            Leaseholder::At(_, term) => Some(*term),
        }
    }
}

/// A term of this node. It is *valid* while a majority's acknowledgements have not expired: no other node has served since it
/// began. It may lapse and be valid again, which proves the same. Once it is *over* it stays so.
pub struct Lease {
    term: Term,
    floor: Ts,
    env: Arc<dyn Env>,
    /// Nanoseconds of the monotonic clock.
    until: AtomicU64,
    over: AtomicBool,
    renewed: Notify,
    ended: Notify,
}

/// A node that is the only voter needs no lease acknowledgement.
const FOREVER: u64 = u64::MAX;

impl Lease {
    pub(crate) fn new(term: Term, floor: Ts, env: Arc<dyn Env>) -> Arc<Lease> {
        let (until, over) = (AtomicU64::new(0), AtomicBool::new(false));
        Arc::new(Lease { term, floor, env, until, over, renewed: Notify::new(), ended: Notify::new() })
    }

    pub fn term(&self) -> Term {
        self.term
    }

    /// Reads may have been served up to here in earlier terms: no commit may take a timestamp at or below it.
    pub fn floor(&self) -> Ts {
        self.floor
    }

    /// Whether what was read before this call may be returned to a client.
    pub fn is_valid(&self) -> bool {
        let until = self.until.load(SeqCst);
        until == FOREVER || nanos(self.env.mono()) < until
    }

    pub fn is_over(&self) -> bool {
        self.over.load(SeqCst)
    }

    /// How long it is valid if no lease acknowledgement is renewed; `None`: it needs none.
    pub fn remaining(&self) -> Option<Duration> {
        let until = self.until.load(SeqCst);
        (until != FOREVER).then(|| Duration::from_nanos(until).saturating_sub(self.env.mono()))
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

    /// May also shorten it: the voters have changed. `Duration::MAX` is for ever.
    pub(crate) fn hold_until(&self, until: Duration) {
        self.until.store(nanos(until), SeqCst);
        self.renewed.notify_waiters();
    }

    pub(crate) fn end(&self) {
        self.until.store(0, SeqCst);
        self.over.store(true, SeqCst);
        self.renewed.notify_waiters();
        self.ended.notify_waiters();
    }
}

impl std::fmt::Debug for Lease {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "lease of term {}", self.term.0)
    }
}

pub(crate) fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
