//! Which node leads each range. Every node knows that of all ranges, before their leaders serve them (`assign`).

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

use cluster::SpanSet;
use parking_lot::{RwLock, RwLockReadGuard};
use storage::engine::{RangeId, Span};
use tokio::sync::Notify;

use super::epoch::Epoch;
use super::peer::Peer;
use super::recovery::Unrecovered;
use crate::TxnDb;
use crate::backend::QUEUE_PAUSE;
use crate::outage::unavailable;

/// Where the latches and row locks of a range are.
#[derive(Clone, Debug)]
pub(super) enum Lead {
    Here,
    /// The meta leader serves it, but latches nothing new: it is about to leave, split or merge.
    Draining,
    /// This gateway has stopped serving it. Its last batches may still be in flight.
    Leaving,
    /// This node is its next leader, and collects its locks and latches.
    Arriving,
    At(Peer),
}

impl Lead {
    /// Whom to ask; `None`: nobody.
    pub(super) fn peer(&self) -> Option<&Peer> {
        if let Lead::At(peer) = self { Some(peer) } else { None }
    }

    pub(super) fn is_here(&self) -> bool {
        matches!(self, Lead::Here | Lead::Draining)
    }

    /// Whether nobody serves the range.
    pub(super) fn is_moving(&self) -> bool {
        matches!(self, Lead::Leaving | Lead::Arriving)
    }
}

pub(super) struct RoutingTable {
    default: Lead,
    /// The ranges that are not led by default.
    pub(super) leads: BTreeMap<RangeId, Lead>,
    /// At a gateway: their spans, by their first keys. Its descriptors may be older, and an unlock must follow its lock.
    spans: BTreeMap<Vec<u8>, (Span, RangeId)>,
    /// At the meta leader: the ended epochs whose commits are not all decided.
    pub(super) unrecovered: BTreeMap<u32, Unrecovered>,
    /// Of the meta leader: the epochs that may still hold a lock or a range.
    pub(super) epochs: BTreeMap<u32, Arc<Epoch>>,
    /// Whether any gateway has joined in this term.
    pub(super) had_epochs: bool,
}

impl RoutingTable {
    pub(super) fn of_range(&self, range: RangeId) -> &Lead {
        self.leads.get(&range).unwrap_or(&self.default)
    }

    /// A temporary table is its session's alone, whichever range holds its span.
    pub(super) fn of_key(&self, db: &TxnDb, key: &[u8]) -> &Lead {
        if storage::key::is_unlogged(key) {
            return &Lead::Here;
        }
        let range = match self.default.is_here() {
            true => db.backend.ranges().id_of(key),
            false => {
                let last = self.spans.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back();
                last.and_then(|(_, (span, range))| span.contains(key).then_some(*range))
            }
        };
        range.map_or(&self.default, |range| self.of_range(range))
    }

    /// The spans of a range change only while the meta leader leads it.
    pub(super) fn assign(&mut self, range: RangeId, spans: &SpanSet, lead: Lead) {
        if lead.peer().is_some_and(|peer| peer.epoch == 0) {
            spans.iter().for_each(|span| drop(self.spans.remove(&span.lo)));
            self.leads.remove(&range);
            return;
        }
        if !self.default.is_here() {
            self.spans.extend(spans.iter().map(|span| (span.lo.clone(), (span.clone(), range))));
        }
        self.leads.insert(range, lead);
    }

    /// At a gateway: the meta leader leads all ranges, as it does when its term begins.
    pub(super) fn reset(&mut self, meta_leader: Lead) {
        (self.default, self.leads, self.spans) = (meta_leader, BTreeMap::new(), BTreeMap::new());
    }

    /// Whether another gateway leads any range.
    pub(super) fn routes_to(&self, epoch: u32) -> bool {
        self.leads.values().filter_map(Lead::peer).any(|peer| peer.epoch == epoch)
    }

    /// Of a gateway.
    pub(super) fn meta_leader(&self) -> Option<&Peer> {
        self.default.peer()
    }

    pub(super) fn gateways(&self) -> impl Iterator<Item = &Peer> {
        self.epochs.values().map(|epoch| &epoch.peer)
    }
}

pub(super) struct Routing {
    table: RwLock<RoutingTable>,
    is_spread: AtomicBool,
    has_remote_ranges: AtomicBool,
    /// Counts the changes of the table.
    generation: AtomicU64,
    changed: Notify,
}

impl Routing {
    pub(super) fn new(default: Lead) -> Routing {
        let is_gateway = !default.is_here();
        let (leads, spans, unrecovered, epochs) = Default::default();
        Routing {
            table: RwLock::new(RoutingTable {
                default,
                leads,
                spans,
                unrecovered,
                epochs,
                had_epochs: false,
            }),
            is_spread: AtomicBool::new(is_gateway),
            has_remote_ranges: AtomicBool::new(is_gateway),
            generation: AtomicU64::new(0),
            changed: Notify::new(),
        }
    }

    pub(super) fn is_spread(&self) -> bool {
        self.is_spread.load(SeqCst)
    }

    pub(super) fn has_remote_ranges(&self) -> bool {
        self.has_remote_ranges.load(SeqCst)
    }

    /// What is sent under this guard is ordered against what a `change` sends.
    pub(super) fn table(&self) -> RwLockReadGuard<'_, RoutingTable> {
        self.table.read()
    }

    pub(super) fn of_range(&self, range: RangeId) -> Lead {
        self.table().of_range(range).clone()
    }

    pub(super) fn generation(&self) -> u64 {
        self.generation.load(SeqCst)
    }

    /// Whoever takes or releases a lock looks at `is_spread` or `generation` afterwards. So either `change` finds that lock in
    /// the lock table as it is, or the other one finds the change. Both flags are set before the generation rises, so that whoever
    /// reads the new generation cannot skip the table.
    pub(super) fn change<T>(&self, change: impl FnOnce(&mut RoutingTable) -> T) -> T {
        let mut table = self.table.write();
        self.is_spread.store(true, SeqCst);
        self.has_remote_ranges.store(true, SeqCst);
        self.generation.fetch_add(1, SeqCst);
        let result = change(&mut table);
        let is_gateway = !table.default.is_here();
        let has_remote_ranges = is_gateway || table.leads.values().any(|lead| !lead.is_here());
        self.has_remote_ranges.store(has_remote_ranges, SeqCst);
        self.is_spread
            .store(has_remote_ranges || !table.epochs.is_empty() || !table.unrecovered.is_empty(), SeqCst);
        drop(table);
        self.changed.notify_waiters();
        result
    }

    pub(super) async fn changed_since(&self, generation: u64) {
        let changed = self.changed.notified();
        if self.generation() == generation {
            changed.await;
        }
    }
}

impl TxnDb {
    /// Whether this node leads every range of a span.
    pub fn leads(&self, span: &Span) -> bool {
        if !self.peers.has_remote_ranges() || storage::key::is_unlogged(&span.lo) {
            return true;
        }
        let table = self.peers.routing.table();
        self.backend.ranges().all_overlapping(span, |found| table.of_range(found.range).is_here())
    }

    pub(crate) fn leads_key(&self, key: &[u8]) -> bool {
        !self.peers.has_remote_ranges() || self.peers.routing.table().of_key(self, key).is_here()
    }

    pub(super) fn lead_of(&self, key: &[u8]) -> Lead {
        self.peers.routing.table().of_key(self, key).clone()
    }

    /// Whether a key is one of a range's.
    pub(super) fn is_in(&self, range: RangeId, key: &[u8]) -> bool {
        self.backend.ranges().id_of(key) == Some(range)
    }

    /// As `await_leader`, and fails if the range of the key is unavailable.
    pub(super) async fn await_leader_of(&self, key: &[u8]) -> crate::Result<()> {
        match self.ranges().id_of(key).filter(|range| self.unavailable_ranges().contains(range)) {
            Some(range) => Err(unavailable(range)),
            None => self.await_leader().await,
        }
    }

    /// Waits before a request is repeated that has met a range between two leaders, or a lapse. Fails when there will be no answer.
    pub(crate) async fn await_leader(&self) -> crate::Result<()> {
        if let Ok(epoch) = self.peers.own_epoch()
            && epoch.term().is_over()
        {
            return epoch.await_term().await.map(drop);
        }
        if self.backend.has_ended() {
            return Err(crate::Error::LeadershipLost);
        }
        self.backend.pause(QUEUE_PAUSE).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise a row could be locked here after the locks of the first range that leaves have been sent to its next leader.
    #[test]
    fn no_fast_path_is_open_during_a_change() {
        let routing = Routing::new(Lead::Here);
        let state = || (routing.generation(), routing.is_spread(), routing.has_remote_ranges());
        assert_eq!(routing.change(|_| state()), (1, true, true));
        assert_eq!(state(), (1, false, false));
    }
}
