//! Reading a snapshot through the engine's columnar copies (`storage::engine::lsm::Copies`).
//!
//! Invariant: a segment that `ReadView::segments` returns, with its delta laid over, is what a scan of its span would show.
//! Why: the view's timestamp is closed for the span first, so every commit that the view must see has been applied, and has
//! added its delta keys or ended the segment. What the engine's data space does not hold, own writes and large transactions
//! that are not resolved, rules the segment out. So does a version in it that is newer than the view.

use std::sync::Arc;

use storage::engine::lsm::{Copies, Delta, Segment, Settled};
use storage::engine::{Direction, Engine as _, Span};

use crate::{Error, ReadView, Result, SpanSet, TxnDb};

impl TxnDb {
    /// The node's columnar copies; `None`: its engine keeps none.
    pub fn copies(&self) -> Option<Copies<'_>> {
        self.backend.engine().copies()
    }

    /// Whether committed rows are still on their way into a span: they will end the segments that they meet.
    pub fn is_resolving(&self, span: &Span) -> bool {
        self.participant.large.unresolved(storage::Ts::MAX).iter().any(|large| large.touches(span))
    }
}

impl ReadView {
    /// Waits for the commits in progress that a scan of the span would see, and counts all of it as read.
    pub async fn close_as_read(&self, span: &Span) -> Result<()> {
        self.scan(span.clone(), Direction::Forward).close_timestamp().await?;
        if let Some(reads) = self.reads() {
            reads.reach(reads.begin_span(), span, Direction::Forward, None);
        }
        Ok(())
    }

    /// Returns the parts of closed spans whose committed rows all lie in the data space of this node's engine. Fails if the view
    /// is too old for them.
    pub fn stored_parts(&self, spans: &SpanSet) -> Result<SpanSet> {
        let (db, mut local) = (self.db(), vec![]);
        self.check()?;
        for span in spans.iter().filter(|span| !db.participant.loaded.hides(&span.lo, self.ts())) {
            db.btree_gc.check(span, self.ts())?;
            match db.ranges().is_span_local(span) {
                true => local.push(span.clone()),
                false => local.extend_from_slice(&db.ranges().local_parts(span)),
            }
        }
        let unresolved = db.participant.large.unresolved(self.ts());
        Ok(SpanSet::from_iter(local).difference(&unresolved.iter().flat_map(|large| large.spans()).collect()))
    }

    /// The segments that can represent parts of a span, ascending; they may reach beyond it. Waits for commits in progress, as
    /// a scan does, and the whole span counts as read.
    pub async fn segments(&self, span: &Span) -> Result<Vec<Arc<Segment>>> {
        let Some(copies) = self.db().copies() else { return Ok(vec![]) };
        self.close_as_read(span).await?;
        // The list before the segments: what is resolved in between has ended those that it met.
        let unresolved = self.db().participant.large.unresolved(self.ts());
        let mut segments = copies.segments(span);
        segments.retain(|segment| {
            segment.newest <= self.ts()
                && !self.db().participant.loaded.hides(&span.lo, self.ts())
                && self.db().ranges().is_span_local(&segment.span)
                && !unresolved.iter().any(|large| large.touches(&segment.span))
                && !self.has_own_writes(&segment.span)
        });
        Ok(segments)
    }

    /// The rows that have changed in one of `segments`, as `Copies::delta`. May wait for the disk. `None`: its range has left
    /// this node since, and only a scan finds its rows.
    pub fn delta(&self, segment: &Segment, known: Settled) -> Result<Option<Delta>> {
        let copies =
            self.db().copies().ok_or(Error::Storage(storage::Error::Malformed { what: "segment" }))?;
        let is_stored = || self.db().ranges().is_span_local(&segment.span);
        let was_stored = is_stored();
        let delta = copies.delta(segment, self.ts(), known)?;
        self.check()?;
        Ok((was_stored && is_stored()).then_some(delta))
    }

    /// Fails when the view is not good any more, as every read of it would.
    pub fn check(&self) -> Result<()> {
        self.db().check_age(self.ts())
    }
}
