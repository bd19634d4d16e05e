//! Reads of a node over all ranges, wherever they are stored (`crate::remote`). They may block for a round trip, or until a range
//! counts as unavailable.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use storage::engine::{AnySnapshot, ApplyState, Engine as _, RangeId, ReadMode, Span, WriteBatch};

use super::Node;
use crate::driver::Event;
use crate::proto::placement::{Request, Response};
use crate::remote::{Access, Reads};
use crate::snapshot::AppliedIndexes;
use crate::spill::{self, Count};
use crate::{Applied, Descriptor, SpanSet};

impl Node {
    /// All that this node has applied or [reached](Node::reach). While no range is placed, it is the engine's own snapshot.
    pub fn snapshot(&self, access: Access) -> AnySnapshot {
        self.reads.snapshot(access)
    }

    /// What another node must reach to see all that this one's snapshots show of a range. `None`: they cannot show it now.
    pub fn known_state(&self, range: RangeId) -> Option<ApplyState> {
        match self.ranges().is_placed(range) {
            true => {
                self.shared.progress.is_open(range, Access::Ordinary).then(|| self.shared.known_state(range))
            }
            false => self.apply_state(range),
        }
    }

    /// At the leaseholder: what another node must reach to see all that this one's snapshots show. `None`: that is unknown now.
    pub fn known_states(&self) -> storage::Result<Option<AppliedIndexes>> {
        if !self.ranges().has_placed() {
            return self.engine.ranges().map(Some);
        }
        // In this order: the meta group's state has a directory with these ranges.
        let ranges = self.ranges().all();
        let is_listed = !self.shared.is_directory_behind.load(SeqCst);
        Ok(ranges
            .into_keys()
            .map(|range| Some((range, self.known_state(range).filter(|_| is_listed)?)))
            .collect())
    }

    /// Notifies the handler of an entry that has been reached, unless the loop has. It may hear of it twice.
    pub fn notify(&self, entry: Applied, batch: &WriteBatch) {
        if !self.has_notified(entry) {
            self.handler.0[0].load().applied(entry.range, entry.index, batch);
        }
    }

    /// Of an entry that has been reached. `false`: the handler may not have been notified of it, and will not be.
    fn has_notified(&self, entry: Applied) -> bool {
        !self.ranges().has_placed() || self.shared.progress.required(entry.range).applied < entry.index
    }

    /// Estimated bytes of a span, without the ranges that no node answers for.
    pub fn approx_bytes(&self, span: &Span, count: Count) -> storage::Result<u64> {
        if !self.ranges().has_placed() {
            return spill::approx_bytes(&self.engine, std::slice::from_ref(span), count);
        }
        let spans = span.clone().into();
        let bytes = |range: Arc<Descriptor>| match self.reads.bytes_in(&range, &spans, count) {
            Err(storage::Error::Unavailable { .. }) => Ok(0),
            bytes => bytes,
        };
        self.ranges().overlapping(span).into_iter().map(bytes).sum()
    }

    /// Estimated bytes of a range.
    pub fn range_bytes(&self, range: &Descriptor) -> storage::Result<u64> {
        self.reads.bytes_in(range, &range.spans, Count::RowsAndSpills)
    }

    /// The key to split some spans of one range at, if they have one.
    pub fn middle_key(&self, spans: &SpanSet) -> storage::Result<Option<Vec<u8>>> {
        self.reads.middle_key(spans)
    }

    /// The records of the layer above among a range's own keys, and the entries of the intent space in its spans.
    pub fn intents(&self, range: RangeId) -> storage::Result<WriteBatch> {
        self.reads.intents(range)
    }

    /// Answers another node's read.
    pub fn serve_read(&self, request: &Request) -> Response {
        let response = self.reads.serve(request, ReadMode::Block).unwrap_or_else(|error| {
            tracing::warn!(range = request.range, %error, "a read of another node has failed");
            Response::default()
        });
        // The replica may hold the entry, and have no leader to say that it is committed.
        if let Some(min) = request.min.filter(|_| !response.is_served)
            && self.apply_state(RangeId(request.range)).is_some_and(|own| own.applied < min.index)
        {
            self.mailbox.post(Event::Committed { range: RangeId(request.range), state: min.into() });
        }
        response
    }

    /// The same for a lookup whose row is in memory, which saves a switch of threads.
    pub(crate) fn try_serve_read(&self, request: &Request) -> Option<Response> {
        self.reads.serve(request, ReadMode::CacheOnly).ok().filter(|response| response.is_served)
    }

    pub(crate) fn reads(&self) -> &Arc<Reads> {
        &self.reads
    }

    pub(crate) fn fetched(&self, range: RangeId, is_installed: bool) {
        self.mailbox.post(Event::Fetched { range, is_installed });
    }
}
