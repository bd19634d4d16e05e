//! Snapshots of both stores at one iteration, and cursors that go from one store into the other.

use std::sync::Arc;

use super::super::btree::{BtreeEngine, BtreeSnapshot};
use super::super::lsm::{LsmEngine, LsmSnapshot};
use super::super::{AnyIter, ApplyState, Engine as _, Iter, RangeId, ReadMode, Snapshot, Space, Span, Value};
use super::route::{self, Store, is_in_btree};
use crate::{Result, Ts};

/// A consistent view of everything applied before it was taken.
#[derive(Clone)]
pub struct HybridSnapshot {
    stores: Arc<Stores>,
}

struct Stores {
    lsm: LsmSnapshot,
    btree: BtreeSnapshot,
}

impl HybridSnapshot {
    /// For a caller that keeps changes out.
    pub(super) fn of(lsm: &LsmEngine, btree: &BtreeEngine) -> HybridSnapshot {
        HybridSnapshot { stores: Arc::new(Stores { lsm: lsm.snapshot(), btree: btree.snapshot() }) }
    }

    fn iter_of(&self, store: Store, space: Space, span: &Span, mode: ReadMode) -> Result<AnyIter> {
        Ok(match store {
            Store::Lsm => AnyIter::Lsm(self.stores.lsm.iter(space, span, mode)?),
            Store::Btree => AnyIter::Btree(self.stores.btree.iter(space, span, mode)?),
        })
    }
}

impl Snapshot for HybridSnapshot {
    /// Within one store it is that store's own cursor.
    type Iter = AnyIter;

    fn get(&self, space: Space, key: &[u8], mode: ReadMode) -> Result<Option<Value>> {
        match space == Space::Data && is_in_btree(key) {
            true => self.stores.btree.get(space, key, mode),
            false => self.stores.lsm.get(space, key, mode),
        }
    }

    fn get_le_ts(&self, user_key: &[u8], ts: Ts, mode: ReadMode) -> Result<Option<(Ts, Value)>> {
        match is_in_btree(user_key) {
            true => self.stores.btree.get_le_ts(user_key, ts, mode),
            false => self.stores.lsm.get_le_ts(user_key, ts, mode),
        }
    }

    fn iter(&self, space: Space, span: &Span, mode: ReadMode) -> Result<AnyIter> {
        if space == Space::Intent || !route::reaches_btree(&span.lo, &span.hi) {
            return self.iter_of(Store::Lsm, space, span, mode);
        }
        if is_in_btree(&span.lo) && is_in_btree(&span.hi) {
            return self.iter_of(Store::Btree, space, span, mode);
        }
        // All at once: it is a cursor that keeps the LSM's old versions from being collected.
        let open =
            |(store, span): (Store, Span)| Ok(Part { iter: self.iter_of(store, space, &span, mode)?, span });
        let parts = route::parts(&span.lo, &span.hi).map(open).collect::<Result<_>>()?;
        Ok(AnyIter::Hybrid(HybridIter { parts, at: None }))
    }

    fn state(&self, range: RangeId) -> Result<Option<ApplyState>> {
        self.stores.lsm.state(range)
    }
}

/// A cursor over a span that lies in both stores.
pub struct HybridIter {
    /// Ascending; only the last one may lack an upper bound.
    parts: Vec<Part>,
    /// The one that is positioned at an entry.
    at: Option<usize>,
}

struct Part {
    span: Span,
    iter: AnyIter,
}

impl HybridIter {
    /// The first entry at or after `key` in the parts from `from` on.
    fn first(&mut self, from: usize, key: &[u8]) -> Result<bool> {
        self.at = None;
        for (at, Part { span, iter }) in self.parts.iter_mut().enumerate().skip(from) {
            if (span.hi.is_empty() || key < &span.hi[..]) && iter.seek_ge(key.max(&span.lo[..]))? {
                self.at = Some(at);
                break;
            }
        }
        Ok(self.at.is_some())
    }
}

impl Iter for HybridIter {
    fn seek_ge(&mut self, key: &[u8]) -> Result<bool> {
        self.first(0, key)
    }

    fn seek_lt(&mut self, key: &[u8]) -> Result<bool> {
        self.at = None;
        for (at, Part { span, iter }) in self.parts.iter_mut().enumerate().rev() {
            let bound = if span.hi.is_empty() { key } else { key.min(&span.hi[..]) };
            if key > &span.lo[..] && iter.seek_lt(bound)? {
                self.at = Some(at);
                break;
            }
        }
        Ok(self.at.is_some())
    }

    fn next(&mut self) -> Result<bool> {
        let Some(at) = self.at else { return Ok(false) };
        Ok(self.parts[at].iter.next()? || self.first(at + 1, &[])?)
    }

    fn prev(&mut self) -> Result<bool> {
        let Some(at) = self.at else { return Ok(false) };
        if self.parts[at].iter.prev()? {
            return Ok(true);
        }
        let start = self.parts[at].span.lo.clone();
        self.seek_lt(&start)
    }

    fn key(&self) -> &[u8] {
        self.at.map_or(&[], |at| self.parts[at].iter.key())
    }

    fn value(&self) -> &[u8] {
        self.at.map_or(&[], |at| self.parts[at].iter.value())
    }
}
