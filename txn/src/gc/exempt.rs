//! The spans that are exempt from the safe point, so that work which cannot end stops garbage collection only in its own keys.
//!
//! A safe point applies where all versions at or below it are there to stay. That leaves out:
//! - the keys of a commit that is undecided, since its rollback needs the versions below it;
//! - a range that is unavailable or not recovered, or whose leader has not closed the timestamp, since it may have such a commit;
//! - the keys of a large transaction that is not resolved, since a version that comes late must find the tombstone above it;
//! - the keys of a `SpanPin`.
//!
//! Readers below the safe point fail in these spans as anywhere else. Only the owner of such a pin may read there.

use std::sync::{Arc, Weak};

use cluster::{Descriptor, SpanSet};
use parking_lot::Mutex;
use storage::Ts;
use storage::engine::{SafePoint, Span};
use txn_keys::{Coverage, index_prefix, span_of_prefix};

use crate::distributed::reads::Closing;
use crate::injected::Bug;
use crate::reserved::span_of;
use crate::{Result, TxnDb};

/// At the meta leader: keeps all versions of some spans that a snapshot at `ts` or later sees, until it is dropped. Unlike the pin of a
/// snapshot it lets the safe point go on.
#[derive(Clone)]
pub struct SpanPin(Arc<(SpanSet, Ts)>);

#[derive(Default)]
pub(crate) struct SpanPins(Mutex<Vec<Weak<(SpanSet, Ts)>>>);

impl SpanPin {
    pub fn spans(&self) -> &SpanSet {
        &self.0.0
    }

    pub fn ts(&self) -> Ts {
        self.0.1
    }
}

impl SpanPins {
    fn below(&self, safe: Ts) -> Vec<Span> {
        let all = Vec::from_iter(self.0.lock().iter().filter_map(Weak::upgrade).map(SpanPin));
        all.iter().filter(|pin| pin.ts() < safe).flat_map(|pin| pin.spans().to_vec()).collect()
    }
}

impl TxnDb {
    /// The spans consist of whole indexes, or of their parts in some ranges. Until this returns, another pin has to keep
    /// the versions. The pin of an earlier lease can be taken again before garbage collection first runs.
    pub fn pin_spans(&self, spans: SpanSet, ts: Ts) -> SpanPin {
        let (pin, mut all) = (Arc::new((spans, ts)), self.span_pins.0.lock());
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&pin));
        SpanPin(pin)
    }

    /// A pin for versions above `ts` that may come late. Each span lies within an index.
    pub(crate) fn pin_late_writes(&self, spans: &[Span], ts: Ts) -> SpanPin {
        self.pin_spans(spans.iter().flat_map(|span| self.parts_of_index(span)).collect(), ts)
    }

    /// At the meta leader: the keys that cannot be erased now, because their range is unavailable or they are exempt from the safe point.
    pub fn unerasable_spans(&self) -> SpanSet {
        self.exempt_here(self.gc_safe_point()).into_iter().collect()
    }

    /// `None`: some span is exempt, and a node of the previous release would not know.
    pub(super) async fn safe_point_at(&self, ts: Ts) -> Result<Option<SafePoint>> {
        if self.peers.has_remote_ranges() {
            // One attempt is enough, since the next round makes another.
            self.close_remote(&crate::lasting(), ts, &mut Closing::default()).await?;
        }
        let mut exempt = vec![];
        loop {
            // As a reader does, this looks at the commits in progress first, and at the routing table second.
            let generation = self.peers.generation();
            exempt.extend(self.exempt_here(ts));
            for range in self.ranges().all().into_values() {
                exempt.extend(range.spans.iter().filter(|span| !self.is_span_closed(span, ts)).cloned());
            }
            if !self.is_rerouted_since(generation) {
                break;
            }
        }
        let exempt = SpanSet::from_iter(exempt);
        let is_understood = exempt.is_empty() || self.format() >= cluster::Format::CURRENT;
        Ok(is_understood.then(|| SafePoint { ts, exempt: exempt[..].into() }))
    }

    /// All but the ranges that other nodes have not closed.
    fn exempt_here(&self, safe: Ts) -> Vec<Span> {
        let (participant, mut written) = (&self.participant, vec![]);
        for commit in participant.close_ts_for_span(&Span { lo: vec![], hi: vec![] }, Coverage::All, safe) {
            written.extend(participant.inflight.keys_of(&commit, |_| true).iter().map(span_of));
        }
        for large in participant.large.all() {
            let is_below = large.slot.ts().is_some_and(|ts| ts <= safe);
            if is_below && !participant.injected.has(Bug::UnmovedIgnored) {
                written.extend(large.spans());
            }
        }
        let mut exempt = self.unavailable_spans().to_vec();
        if let Some(leader) = self.backend.leader().filter(|_| self.ranges().has_placed()) {
            let undecided = leader.undecided_keys();
            let is_closed =
                |range: &Arc<Descriptor>| range.is_placed() && leader.known_state(range.range).is_none();
            for range in self.ranges().all().into_values().filter(is_closed) {
                let is_unknown = |span: &&Span| leader.decided_state(range.range, span).is_none();
                exempt.extend(range.spans.difference(&undecided).iter().filter(is_unknown).cloned());
            }
            written.extend(undecided.iter().cloned());
        }
        exempt.extend(written.iter().flat_map(|span| self.parts_of_index(span)));
        // These come last, because work takes one before it unpins its snapshot, or leaves the list of large transactions.
        exempt.extend(self.span_pins.below(safe));
        exempt
    }

    /// Widens a span to all that its index has in its ranges. So few spans stand for many keys, and no bound lies between the
    /// versions of a key.
    fn parts_of_index(&self, span: &Span) -> Vec<Span> {
        let index = SpanSet::from(span_of_prefix(index_prefix(&span.lo)));
        let ranges = self.ranges().overlapping(span);
        ranges.iter().flat_map(|range| range.spans.intersection(&index).to_vec()).collect()
    }
}
