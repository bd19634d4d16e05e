//! A scan's use of the scan cache, whose module explains why its rows are exact.

use storage::Ts;
use storage::engine::Direction;

use super::{Core, remember};
use crate::injected::Bug;
use crate::participant::scan_cache::{Interval, Ticket};
use crate::participant::tombstones::behind;
use crate::{Key, KvBlock};

/// One scan adds at most this much, so that a large table does not evict everything else.
pub(super) const MAX_BYTES: usize = 2 << 20;

impl Core {
    /// Takes the next block from the cache, as far as that has it. `false`: the engine has to be read.
    pub(super) fn read_cached(&mut self, max_rows: usize, max_bytes: usize, out: &mut KvBlock) -> bool {
        let (participant, is_open) = (&self.db.participant, !self.done && !self.at_end);
        let index = self.index.filter(|index| is_open && participant.scan_cache.has_pages(*index));
        let Some(index) = index.filter(|_| self.db.ranges().is_span_local(&self.span)) else { return false };
        let rest = (self.interval(self.last.as_deref(), None), self.direction);
        let is_full = |out: &KvBlock| out.len() >= max_rows || out.bytes() >= max_bytes;
        out.clear();
        self.at_end = participant.scan_cache.read(index, rest, self.pin.ts(), is_full, out);
        match out.len().checked_sub(1) {
            Some(last) => remember(&mut self.last, out.key(last)),
            None if self.at_end => {}
            None => return false,
        }
        participant.metrics.scan_cache_hits.add(1);
        self.base = None;
        true
    }

    /// To be called before the engine snapshot is taken. `None`: nothing that it shows may be cached.
    pub(super) fn take_ticket(&self) -> Option<Ticket> {
        let participant = &self.db.participant;
        let ticket = participant.scan_cache.ticket(self.index.filter(|_| self.cache_room > 0)?);
        let is_resolved =
            participant.large.unresolved(Ts::MAX).iter().all(|large| !large.touches(&self.span))
                || participant.injected.has(Bug::UnresolvedRowsUncached);
        (is_resolved && self.db.ranges().is_span_local(&self.span)).then_some(ticket)
    }

    /// Whether the rows that the engine has just given are the newest of their keys.
    pub(super) fn has_read_newest(&self) -> bool {
        let is_blind = self.db.participant.injected.has(Bug::OldRowsCached);
        self.base.as_ref().is_some_and(|base| is_blind || !base.has_passed_newer())
    }

    /// Remembers a block, which has followed the key `after`.
    pub(super) fn cache(&mut self, ticket: Ticket, after: Option<&[u8]>, rows: &KvBlock) {
        self.cache_room = self.cache_room.saturating_sub(rows.bytes());
        if self.cache_room > 0 && (self.at_end || !rows.is_empty()) {
            let interval = self.interval(after, self.last.as_deref().filter(|_| !self.at_end));
            self.db.participant.scan_cache.fill(ticket, (interval, self.direction), self.pin.ts(), rows);
        }
    }

    /// The part of the span after one key and up to another, in the direction of the scan.
    fn interval(&self, after: Option<&[u8]>, up_to: Option<&[u8]>) -> Interval {
        let (at, past) = (Key::copy_from_slice, |key| Key::from(behind(key)));
        let (lo, hi) = match self.direction {
            Direction::Forward => (after.map(past), up_to.map(past)),
            Direction::Reverse => (up_to.map(at), after.map(at)),
        };
        Interval { lo: lo.unwrap_or_else(|| at(&self.span.lo)), hi: hi.unwrap_or_else(|| at(&self.span.hi)) }
    }
}
