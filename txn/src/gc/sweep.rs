//! Collecting one index, or a span that is not used any more.
//!
//! The engine drops covered versions when it rewrites its files, but never a tombstone: a version below it may lie in a file
//! that the rewriting does not see. So keys whose newest version at or below the safe point is a tombstone are purged, by a
//! batch in the log that names the tombstone: every replica removes it with the older versions that it still has, which may be
//! more than this one has. Commits of the same keys have later timestamps and do not meet it.

use std::sync::Arc;

use cluster::SpanSet;
use storage::engine::{Engine as _, Iter, ReadMode, Snapshot, Space, Span, WriteBatch, btree_span};
use storage::{Ts, mvcc};
use txn_keys::span_of_prefix;

use super::{Covered, merge};
use crate::db::off_thread;
use crate::outage::RangeSet;
use crate::{Result, TxnDb, distributed};

/// An index is rewritten when this part of what has to be rewritten for it is garbage: a fifth.
pub(super) const WORTH_PART: u64 = 5;
/// Spans that one batch removes.
const MAX_SPANS: usize = 1024;
/// Keys that one batch purges: every replica reads them while it applies, and commits wait behind that.
const MAX_PURGES: usize = 256;
/// Versions that are looked at under one snapshot of the engine.
const LOOK_AT: usize = 100_000;

/// A span to rewrite, and the bytes that this frees.
struct Compaction {
    span: Span,
    garbage: u64,
}

impl TxnDb {
    /// Rewrites the indexes in which much lies below the safe point that nobody can see. Takes as long as reading and writing
    /// them; to be called periodically, beside `advance_gc`, by one caller.
    pub async fn collect_garbage(self: &Arc<Self>) -> Result<()> {
        // Indexes share files, above all the newest ones. Compacted one by one, each would rewrite the others too.
        let mut pending: Option<Compaction> = None;
        for span in self.candidates() {
            let Some(covered) = self.take_if_due(&span)? else { continue };
            if self.uncollectable().1.meets(&span) {
                self.gc.lock().deferred.entry(span.lo.clone()).or_default().add(covered);
            }
            if covered.deletes > 0 {
                self.remove_deleted(&span).await?;
            }
            let mut next = Compaction { span, garbage: covered.bytes };
            if let Some(earlier) = pending.take() {
                match self.merged(&earlier, &next)? {
                    Some(both) => next = both,
                    None => self.compact(earlier).await?,
                }
            }
            pending = Some(next);
        }
        match pending {
            Some(last) => self.compact(last).await,
            None => Ok(()),
        }
    }

    /// Removes everything in these spans of keys, which nothing refers to at or above the safe point, and gives their disk
    /// space back. It is idempotent, and fails for a range that is unavailable.
    pub async fn erase(self: &Arc<Self>, spans: Vec<Span>) -> Result<()> {
        if spans.is_empty() {
            return Ok(());
        }
        let mut rest = spans.clone();
        while let Some(first) = rest.first() {
            // All that lies in the range of the first one goes with it: whoever remembers rows forgets them once.
            let (route, _) = self.backend.first_part(first)?;
            let (mut batch, mut left) = (WriteBatch::new(), vec![]);
            for span in &rest {
                let (at, part) = self.backend.first_part(span)?;
                if at != route || batch.len() >= MAX_SPANS {
                    left.push(span.clone());
                    continue;
                }
                batch.delete_range(Space::Data, &part.lo, &part.hi);
                left.extend(txn_keys::rest(span.clone(), part.hi));
            }
            let erased = Box::pin(self.backend.replicate(route, || batch.clone()));
            if self.unless_unavailable(&|ranges| ranges.get(&route.range).copied(), erased).await?? {
                rest = left;
            }
        }
        self.participant.metrics.erased_spans.add(spans.len() as u64);
        let db = self.clone();
        let reclaim =
            move || Ok(spans.iter().try_for_each(|span| db.backend.engine().reclaim(Space::Data, span))?);
        off_thread(reclaim).await
    }

    /// The safe point that is in the log, and the keys whose garbage cannot go by it now.
    fn uncollectable(&self) -> (Ts, SpanSet) {
        let (stored, unavailable) = (self.gc.lock().stored.clone(), self.unavailable_spans());
        (stored.ts, stored.exempt.iter().chain(unavailable.iter()).cloned().collect())
    }

    /// The indexes with enough garbage to be looked at, in key order.
    fn candidates(&self) -> Vec<Span> {
        let (_, uncollectable) = self.uncollectable();
        let history = &mut *self.gc.lock();
        let freed = history.deferred.extract_if(.., |index, _| !uncollectable.meets(&span_of_prefix(index)));
        merge(&mut history.due, freed.collect());
        let large = history.due.iter().filter(|(_, due)| due.bytes >= self.limits.gc_bytes as u64);
        large.map(|(index, _)| span_of_prefix(index)).collect()
    }

    /// The garbage of an index, if it is worth a compaction.
    fn take_if_due(&self, index: &Span) -> Result<Option<Covered>> {
        // Others' rows lie in the same files.
        let bytes = match self.ranges().is_span_local(index) {
            true => self.backend.engine().compacted_with(index)?,
            false => self.approx_bytes(index)?,
        };
        let mut history = self.gc.lock();
        let is_due = history.due.get(&index.lo).is_some_and(|due| due.bytes >= bytes / WORTH_PART);
        Ok(if is_due { history.due.remove(&index.lo) } else { None })
    }

    /// One compaction for both, if their garbage also pays for the files between them.
    fn merged(&self, first: &Compaction, second: &Compaction) -> Result<Option<Compaction>> {
        let span = Span { lo: first.span.lo.clone(), hi: second.span.hi.clone() };
        let garbage = first.garbage + second.garbage;
        let is_worth = !span.contains(&btree_span().lo)
            && garbage >= self.backend.engine().compacted_with(&span)? / WORTH_PART;
        Ok(is_worth.then_some(Compaction { span, garbage }))
    }

    async fn compact(self: &Arc<Self>, Compaction { span, .. }: Compaction) -> Result<()> {
        let db = self.clone();
        off_thread(move || Ok(db.backend.engine().compact(&span)?)).await
    }

    pub(crate) async fn remove_deleted(self: &Arc<Self>, span: &Span) -> Result<()> {
        let (safe, uncollectable) = self.uncollectable();
        let mut rest = SpanSet::from(span.clone()).difference(&uncollectable).to_vec();
        while let Some(span) = rest.pop() {
            let (route, part) = self.backend.first_part(&span)?;
            let swept = Box::pin(distributed::sweep::at_leader(self, part, safe));
            let needed = |ranges: &RangeSet| ranges.get(&route.range).copied();
            rest.extend(txn_keys::rest(span, self.unless_unavailable(&needed, swept).await??));
        }
        Ok(())
    }

    /// Purges the first keys of a span that were deleted at or below `safe`. Returns the engine key to go on at.
    pub(crate) async fn purge_some(self: &Arc<Self>, span: Span, safe: Ts) -> Result<Vec<u8>> {
        let (route, part) = self.backend.first_part(&span)?;
        let (db, looked_at) = (self.clone(), part.clone());
        let (batch, next) = off_thread(move || deleted(&db, &looked_at, safe)).await?;
        let is_done = batch.is_empty() || self.backend.replicate(route, || batch.clone()).await?;
        Ok(if is_done { next.unwrap_or(part.hi) } else { span.lo })
    }
}

/// Purges deleted keys; returns the engine key to go on at, if any is left.
fn deleted(db: &TxnDb, span: &Span, safe: Ts) -> Result<(WriteBatch, Option<Vec<u8>>)> {
    let snapshot = db.backend.snapshot();
    let mut iter = snapshot.iter(Space::Data, span, ReadMode::Block)?;
    let mut batch = WriteBatch::new();
    // The key whose versions go by, newest first, and whether one at or below the safe point has.
    let (mut current, mut is_settled) = (vec![], false);
    let mut seen = 0;
    let mut valid = iter.seek_ge(&span.lo)?;
    while valid {
        let (key, ts) = mvcc::split(iter.key())?;
        if current != key {
            let is_full = batch.len() >= MAX_PURGES || batch.as_bytes().len() >= db.limits.chunk_bytes;
            if seen >= LOOK_AT || is_full {
                return Ok((batch, Some(iter.key().to_vec())));
            }
            key.clone_into(&mut current);
            is_settled = false;
        }
        if ts <= safe && !is_settled {
            is_settled = true;
            if mvcc::read_version(iter.value())?.row.is_none() {
                batch.purge(iter.key());
            }
        }
        seen += 1;
        valid = iter.next()?;
    }
    Ok((batch, None))
}
