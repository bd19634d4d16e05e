//! Confines the outage of a placed range to the statements that need its keys.
//!
//! A write that was sent to an unavailable range has no outcome until the range returns, so its commit keeps the latches of those
//! keys. It gives up all its other keys (`parallel_commit::abort`). Whoever waits for a latch in an unavailable range fails with
//! `Unavailable`, and so lets go of what it holds itself. So does whoever waits for a table lock of such a commit (`stuck`).
//!
//! The meta leader finds out which ranges are unavailable, and recalls them (`distributed::transfer`). Gateways learn of them with
//! their renewals.
//!
//! Garbage collection goes on outside the keys that wait for such a range (`gc::exempt`), and so do the change streams of the
//! databases that have not written to it (`change_log::registry`).

mod stuck;

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use cluster::SpanSet;
use cluster::limits::UNAVAILABLE_TIMEOUT;
use futures::future::{Either, select};
use storage::Ts;
use storage::engine::{RangeId, Span};
use txn_keys::{index_prefix, prefix_end};

use crate::large::Unresolved;
use crate::participant::inflight::CommitSlot;
use crate::{Error, Key, Result, TxnDb};
pub(crate) use stuck::StuckCommits;

/// Work that waits for an unavailable range looks at it this often.
pub(crate) const OUTAGE_POLL: Duration = Duration::from_millis(20);
/// Background work sleeps through an outage, but tries this often whether something else has changed, such as free disk space.
const IDLE_POLL: Duration = Duration::from_secs(1);

pub(crate) type RangeSet = BTreeSet<RangeId>;

pub(crate) fn unavailable(range: RangeId) -> Error {
    storage::Error::Unavailable { range: range.0 }.into()
}

/// Widens a span that begins or ends inside an index.
fn whole_indexes(span: &Span) -> Span {
    let index =
        |key: &[u8]| Some(index_prefix(key).to_vec()).filter(|it| 1 < it.len() && it.len() < key.len());
    let mut lo = index(&span.lo).unwrap_or_else(|| span.lo.clone());
    // The span before this one ends here, and an end in a zero would include the keys behind it (`engine_span`).
    while lo.pop_if(|last| *last == 0).is_some() {}
    Span { lo, hi: index(&span.hi).map_or_else(|| span.hi.clone(), |index| prefix_end(&index)) }
}

impl TxnDb {
    pub(crate) fn unavailable_ranges(&self) -> RangeSet {
        if !self.ranges().has_placed() {
            return RangeSet::new();
        }
        let mut ranges = self.backend.leader().map(|leader| leader.unserved_ranges()).unwrap_or_default();
        ranges.extend(self.peers.unavailable.borrow().iter());
        ranges
    }

    pub(crate) fn unavailable_spans(&self) -> SpanSet {
        let ranges = self.unavailable_ranges().into_iter().filter_map(|range| self.ranges().get(range));
        ranges.flat_map(|range| range.spans.to_vec()).collect()
    }

    /// At the meta leader: the whole indexes that an export or a feed has to leave out in order to need no unavailable range.
    pub fn unavailable_indexes(&self) -> SpanSet {
        let spans = self.unavailable_spans();
        let Some(leader) = self.backend.leader().filter(|_| !spans.is_empty()) else {
            return SpanSet::default();
        };
        [leader.undecided_keys(), self.stuck_orphans(), spans]
            .iter()
            .flat_map(|it| it.iter())
            .map(whole_indexes)
            .collect()
    }

    /// Awaits `work`, but fails as soon as `needed` chooses one of the unavailable ranges.
    pub(crate) async fn unless_unavailable<T>(
        &self,
        needed: &(dyn Fn(&RangeSet) -> Option<RangeId> + Sync),
        work: impl Future<Output = T> + Unpin,
    ) -> Result<T> {
        if !self.ranges().has_placed() {
            return Ok(work.await);
        }
        match select(work, Box::pin(self.await_unavailable(needed))).await {
            Either::Left((output, _)) => Ok(output),
            Either::Right((range, _)) => Err(unavailable(range)),
        }
    }

    async fn await_unavailable(&self, needed: &(dyn Fn(&RangeSet) -> Option<RangeId> + Sync)) -> RangeId {
        let mut listed = self.peers.unavailable.subscribe();
        loop {
            let ranges = listed.borrow_and_update().clone();
            if !ranges.is_empty()
                && let Some(range) = needed(&ranges)
            {
                return range;
            }
            let unserved = async {
                match self.backend.leader() {
                    Some(leader) => leader.await_unserved(needed).await,
                    None => std::future::pending().await,
                }
            };
            if let Either::Left((range, _)) = select(pin!(unserved), pin!(listed.changed())).await {
                return range;
            }
        }
    }

    /// At the meta leader: the pause between two attempts of background work that needs any of these ranges.
    pub(crate) async fn pause_for(&self, ranges: &RangeSet) {
        self.backend.pause(OUTAGE_POLL).await;
        if let Some(leader) = self.backend.leader() {
            let idle = async { self.backend.pause(IDLE_POLL).await };
            select(pin!(leader.await_any_served(ranges)), pin!(idle)).await;
        }
    }

    /// One of some ranges that holds one of some keys.
    pub(crate) fn range_among(&self, ranges: &RangeSet, keys: &[Key]) -> Option<RangeId> {
        if ranges.is_empty() {
            return None;
        }
        keys.iter().filter_map(|key| self.ranges().id_of(key)).find(|range| ranges.contains(range))
    }

    /// Gives the unavailable ranges of a commit time to return, before it latches anything. A commit that also writes to a global
    /// range gets none: other changes of the catalog may be queued behind it.
    pub(crate) async fn await_available(&self, keys: &[Key]) -> Result<()> {
        let mut waited = Duration::ZERO;
        while let Some(range) = self.range_among(&self.unavailable_ranges(), keys) {
            let is_global = |key: &Key| self.ranges().find(key).is_some_and(|range| !range.is_placed());
            if waited >= UNAVAILABLE_TIMEOUT || keys.iter().any(is_global) {
                return Err(unavailable(range));
            }
            self.backend.pause(OUTAGE_POLL).await;
            waited += OUTAGE_POLL;
        }
        Ok(())
    }

    /// Waits while a commit `blocks` and has not given up the `wanted` keys. Fails if it holds one in an unavailable range.
    pub(crate) async fn await_release(
        &self,
        commit: &Arc<CommitSlot>,
        blocks: &(dyn Fn() -> bool + Sync),
        wanted: &(dyn Fn(&[u8]) -> bool + Sync),
    ) -> Result<()> {
        let held = || self.participant.inflight.keys_of(commit, wanted);
        let waits = || blocks() && !(commit.is_partly_released() && held().is_empty());
        while waits() {
            commit.stuck_on().map_or(Ok(()), |range| Err(unavailable(range)))?;
            let released = commit.wait_while(|| waits() && commit.stuck_on().is_none());
            self.unless_unavailable(&|ranges| self.range_among(ranges, &held()), Box::pin(released)).await?;
        }
        Ok(())
    }

    /// Where in a span some large transactions have rows that they cannot move into their ranges, since those are unavailable.
    /// Exports see only rows that have been moved. `None`: some other rows are still on their way.
    pub(crate) fn stuck_large_writes(&self, span: &Span, unresolved: &[Unresolved]) -> Option<SpanSet> {
        if unresolved.is_empty() {
            return Some(SpanSet::default());
        }
        let unmoved = SpanSet::from_iter(unresolved.iter().flat_map(|large| large.unmoved_spans()));
        let unmoved = unmoved.intersection(&span.clone().into());
        unmoved.difference(&self.unavailable_spans()).is_empty().then_some(unmoved)
    }

    /// Whether a large transaction up to `ts` has yet to move rows of a span. Fails if they all wait for unavailable ranges.
    pub(crate) fn has_unresolved(&self, span: &Span, ts: Ts) -> Result<bool> {
        let Some(stuck) = self.stuck_large_writes(span, &self.participant.large.unresolved(ts)) else {
            return Ok(true);
        };
        match stuck.first() {
            Some(first) => Err(unavailable(self.backend.first_part(first)?.0.range)),
            None => Ok(false),
        }
    }
}
