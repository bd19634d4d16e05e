//! Cursors over spans. A new one builds an iterator for each memtable, level and level-0 file, which costs more than reading a few
//! rows. So scans of the data space from memory, as in a lookup join, borrow a pooled cursor and move its bounds.
//!
//! Those bounds have one length. They are padded outwards, and each key is compared with the span itself.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use rocksdb::ReadOptions;

use super::super::pinned::{BOUND_BYTES, Bound};
use super::super::store::ColumnFamilyId;
use super::{Cursor, Shared, View, read_options};
use crate::Result;
use crate::engine::{Iter, ReadMode, Space, Span};

/// Idle cursors of one thread: a join has a scan open on each of its tables.
const MAX_IDLE: usize = 6;

/// A cursor bounded by a span. It pins files and memory: keep it for seconds at most.
pub struct LsmIter {
    /// Away only during the drop.
    cursor: Option<Cursor>,
    span: Span,
    lease: Option<Lease>,
}

/// Where a cursor goes back to.
struct Lease {
    shared: Arc<Shared>,
    /// `Shared::emptied` when it began. A cursor that has missed one would hold on to replaced files.
    emptied: u64,
}

impl LsmIter {
    pub(super) fn open(view: &View, space: Space, span: &Span, mode: ReadMode) -> LsmIter {
        let is_pooled = space == Space::Data && mode == ReadMode::CacheOnly && !is_empty(span);
        let Some((lower, upper)) = is_pooled.then(|| padded_bounds(span)).flatten() else {
            let mut options = scan_options(mode);
            options.set_iterate_lower_bound(&span.lo[..]);
            if !span.hi.is_empty() && !is_empty(span) {
                options.set_iterate_upper_bound(&span.hi[..]);
            }
            let cursor = Cursor { iter: view.snapshot.iter(space.into(), options), version: view.version };
            return LsmIter { cursor: Some(cursor), span: span.clone(), lease: None };
        };
        let lease =
            Lease { shared: view.shared.clone(), emptied: view.shared.emptied.load(Ordering::SeqCst) };
        let idle = view.shared.slot().and_then(|mut slot| slot.scans.pop());
        let mut cursor = idle.and_then(|cursor| cursor.brought_to(view)).unwrap_or_else(|| Cursor {
            iter: view.snapshot.bounded_iter(ColumnFamilyId::Data, scan_options(mode)),
            version: view.version,
        });
        cursor.iter.set_bounds(&lower, &upper);
        LsmIter { cursor: Some(cursor), span: span.clone(), lease: Some(lease) }
    }

    /// Moves the cursor; whether it lands on a key of the span. It can only leave by the end that `is_inside` checks.
    fn step(
        &mut self,
        is_inside: impl FnOnce(&Span, &[u8]) -> bool,
        go: impl FnOnce(&mut Cursor, &Span),
    ) -> Result<bool> {
        let cursor = self.cursor.as_mut().expect("it is there until the drop");
        go(cursor, &self.span);
        if let Some((key, _)) = cursor.iter.item() {
            return Ok(self.lease.is_none() || is_inside(&self.span, key));
        }
        let status = cursor.iter.get().status().map_err(|e| cursor.iter.store().error("read", e));
        if status.is_err() {
            self.lease = None;
        }
        status.map(|()| false)
    }
}

impl Iter for LsmIter {
    fn seek_ge(&mut self, key: &[u8]) -> Result<bool> {
        if is_empty(&self.span) {
            return Ok(false);
        }
        self.step(Span::contains, |cursor, span| cursor.iter.seek(key.max(&span.lo[..])))
    }

    fn seek_lt(&mut self, key: &[u8]) -> Result<bool> {
        if is_empty(&self.span) {
            return Ok(false);
        }
        self.step(Span::contains, |cursor, span| {
            let key = if span.hi.is_empty() { key } else { key.min(&span.hi[..]) };
            cursor.iter.seek_for_prev(key);
            if cursor.iter.get().key() == Some(key) {
                cursor.iter.prev();
            }
        })
    }

    fn next(&mut self) -> Result<bool> {
        self.step(|span, key| key < &span.hi[..], |cursor, _| cursor.iter.next())
    }

    fn prev(&mut self) -> Result<bool> {
        self.step(|span, key| key >= &span.lo[..], |cursor, _| cursor.iter.prev())
    }

    #[inline]
    fn key(&self) -> &[u8] {
        self.cursor.as_ref().and_then(|cursor| cursor.iter.item()).map_or(&[], |(key, _)| key)
    }

    #[inline]
    fn value(&self) -> &[u8] {
        self.cursor.as_ref().and_then(|cursor| cursor.iter.item()).map_or(&[], |(_, value)| value)
    }
}

impl Drop for LsmIter {
    fn drop(&mut self) {
        if let Some(Lease { shared, emptied }) = &self.lease
            && let Some(mut slot) = shared.slot()
            && slot.scans.len() < MAX_IDLE
            && shared.emptied.load(Ordering::SeqCst) == *emptied
        {
            slot.scans.extend(self.cursor.take());
        }
    }
}

/// RocksDB does not take bounds in the wrong order.
fn is_empty(span: &Span) -> bool {
    !span.hi.is_empty() && span.hi <= span.lo
}

fn scan_options(mode: ReadMode) -> ReadOptions {
    let mut options = read_options(mode);
    options.set_total_order_seek(true);
    options
}

/// The nearest bounds around a span that have the fixed length; `None`: it has an open end, or a longer one.
fn padded_bounds(span: &Span) -> Option<(Bound, Bound)> {
    if span.hi.is_empty() || span.hi.len().max(span.lo.len()) > BOUND_BYTES {
        return None;
    }
    let last = span.lo.iter().rposition(|byte| *byte != 0)?;
    let (mut lower, mut upper) = ([0xFF; BOUND_BYTES], [0; BOUND_BYTES]);
    lower[..=last].copy_from_slice(&span.lo[..=last]);
    lower[last] -= 1;
    upper[..span.hi.len()].copy_from_slice(&span.hi);
    Some((lower, upper))
}
