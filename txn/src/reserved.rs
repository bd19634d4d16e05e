//! The read sets of prepared SERIALIZABLE transactions. Such a transaction must be able to commit, and takes its place in the
//! serial order only then: until it ends, another SERIALIZABLE transaction that would change what it read fails.
//!
//! Only the meta leader has them. A commit looks here and takes its timestamp in one step; a transaction that prepares enters here
//! and then validates its reads at a new timestamp. So one of the two sees the other.

use std::sync::Arc;

use parking_lot::RwLock;
use storage::engine::Span;

use crate::{Error, Isolation, Key, Result};

/// Spans in key order that do not overlap.
#[derive(Debug, Default)]
pub(crate) struct SpanSet(Vec<Span>);

/// An empty end is that of all keys.
fn reaches_beyond(span: &Span, key: &[u8]) -> bool {
    span.hi.is_empty() || key < &span.hi[..]
}

pub(crate) fn span_of(key: &Key) -> Span {
    Span { lo: key.to_vec(), hi: [&key[..], &[0]].concat() }
}

impl SpanSet {
    pub(crate) fn new(mut spans: Vec<Span>) -> SpanSet {
        spans.sort_unstable_by(|a, b| a.lo.cmp(&b.lo));
        spans.dedup_by(|next, last| {
            let overlaps = reaches_beyond(last, &next.lo);
            if overlaps && !last.hi.is_empty() && reaches_beyond(next, &last.hi) {
                last.hi = std::mem::take(&mut next.hi);
            }
            overlaps
        });
        SpanSet(spans)
    }

    pub(crate) fn spans(&self) -> &[Span] {
        &self.0
    }

    fn overlaps(&self, other: &Span) -> bool {
        let first = self.0.partition_point(|span| !reaches_beyond(span, &other.lo));
        self.0.get(first).is_some_and(|span| reaches_beyond(other, &span.lo))
    }

    fn reject(&self, writes: &[Span]) -> Result<()> {
        let met = writes.iter().find(|written| self.overlaps(written));
        met.map_or(Ok(()), |written| Err(Error::ReadConflict { key: Key::copy_from_slice(&written.lo) }))
    }
}

/// What one prepared transaction has read, and what it will write.
#[derive(Debug)]
pub(crate) struct Footprint {
    pub(crate) reads: SpanSet,
    pub(crate) writes: Vec<Span>,
}

#[derive(Debug, Default)]
pub(crate) struct ReservedReads(RwLock<Vec<Arc<Footprint>>>);

impl ReservedReads {
    /// Fails if the order in which it and another prepared transaction commit would matter.
    pub(crate) fn reserve(&self, new: Footprint) -> Result<Arc<Footprint>> {
        let mut all = self.0.write();
        for other in all.iter() {
            other.reads.reject(&new.writes)?;
            new.reads.reject(&other.writes)?;
        }
        let new = Arc::new(new);
        all.push(new.clone());
        Ok(new)
    }

    /// For a transaction whose footprint was reserved before a restart, and so meets no other.
    pub(crate) fn replace(&self, old: Option<&Arc<Footprint>>, new: Footprint) -> Arc<Footprint> {
        let (mut all, new) = (self.0.write(), Arc::new(new));
        all.retain(|other| old.is_none_or(|old| !Arc::ptr_eq(other, old)));
        all.push(new.clone());
        new
    }

    pub(crate) fn release(&self, footprint: &Arc<Footprint>) {
        self.0.write().retain(|other| !Arc::ptr_eq(other, footprint));
    }

    /// Runs `stamp` for a commit, unless that is SERIALIZABLE and writes what a prepared transaction has read. It asks for the
    /// `writes` only if there are such reads.
    #[inline]
    pub(crate) fn admit<T>(
        &self,
        isolation: Isolation,
        writes: impl FnOnce() -> Vec<Span>,
        stamp: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        let all = (isolation == Isolation::Serializable).then(|| self.0.read());
        if let Some(all) = all.as_ref().filter(|all| !all.is_empty()) {
            let writes = writes();
            all.iter().try_for_each(|prepared| prepared.reads.reject(&writes))?;
        }
        stamp()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn span(lo: &str, hi: &str) -> Span {
        Span { lo: lo.into(), hi: hi.into() }
    }

    #[test]
    fn spans_that_overlap_become_one() {
        let given = [("x", ""), ("b", "f"), ("c", "d"), ("e", "h"), ("y", "z"), ("k", "m")];
        let set = SpanSet::new(given.map(|(lo, hi)| span(lo, hi)).to_vec());
        assert_eq!(set.spans(), [span("b", "h"), span("k", "m"), span("x", "")]);
        for (lo, hi, overlaps) in
            [("a", "b", false), ("a", "c", true), ("h", "k", false), ("n", "", true), ("zz", "zzz", true)]
        {
            assert_eq!(set.overlaps(&span(lo, hi)), overlaps, "{lo}..{hi}");
        }
    }
}
