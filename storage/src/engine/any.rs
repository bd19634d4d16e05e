//! The engine the upper crates hold: one of the implementations, chosen by an enum.
//!
//! An enum and not `dyn`: the hot calls are a match and a direct call.

use std::sync::Arc;

use super::btree::BtreeIter;
use super::hybrid::{HybridEngine, HybridIter, HybridSnapshot};
use super::lsm::{LsmEngine, LsmIter, LsmSnapshot};
use super::mem::{MemEngine, MemIter, MemSnapshot};
use super::{
    ApplyState, Collected, Engine, Fill, Iter, RangeId, ReadMode, SafePoint, Snapshot, Space, Span, Value,
    WriteBatch,
};
use crate::{Result, Ts};

/// The same call on whichever implementation an enum holds: their types differ, so no function can do it. After the call come
/// the variants that only this enum has.
macro_rules! each {
    ($any:expr, $inner:ident => $call:expr $(, $more:ident)*) => {
        match $any {
            Self::Hybrid($inner) => $call,
            Self::Lsm($inner) => $call,
            Self::Mem($inner) => $call,
            $(Self::$more($inner) => $call,)*
        }
    };
}

/// Any engine.
pub enum AnyEngine {
    Hybrid(Box<HybridEngine>),
    Lsm(LsmEngine),
    Mem(MemEngine),
}

/// A snapshot of any engine.
#[derive(Clone)]
pub enum AnySnapshot {
    Hybrid(HybridSnapshot),
    Lsm(LsmSnapshot),
    Mem(MemSnapshot),
    Dyn(Arc<dyn DynSnapshot>),
}

/// A `Snapshot` that a layer above puts together, as from the engines of several nodes.
pub trait DynSnapshot: Send + Sync {
    fn get(&self, space: Space, key: &[u8], mode: ReadMode) -> Result<Option<Value>>;
    fn get_le_ts(&self, user_key: &[u8], ts: Ts, mode: ReadMode) -> Result<Option<(Ts, Value)>>;
    fn iter(self: Arc<Self>, space: Space, span: &Span, mode: ReadMode) -> Result<AnyIter>;
    fn state(&self, range: RangeId) -> Result<Option<ApplyState>>;
}

/// A cursor of any engine.
pub enum AnyIter {
    Btree(BtreeIter),
    Hybrid(HybridIter),
    Lsm(LsmIter),
    Mem(MemIter),
    Dyn(Box<dyn Iter + Sync>),
}

impl From<MemEngine> for AnyEngine {
    fn from(engine: MemEngine) -> AnyEngine {
        AnyEngine::Mem(engine)
    }
}

impl From<HybridEngine> for AnyEngine {
    fn from(engine: HybridEngine) -> AnyEngine {
        AnyEngine::Hybrid(Box::new(engine))
    }
}

impl From<LsmEngine> for AnyEngine {
    fn from(engine: LsmEngine) -> AnyEngine {
        AnyEngine::Lsm(engine)
    }
}

impl Engine for AnyEngine {
    type Snap = AnySnapshot;

    fn ranges(&self) -> Result<Vec<(RangeId, ApplyState)>> {
        each!(self, engine => engine.ranges())
    }

    fn apply(&self, iteration: &[(RangeId, &WriteBatch, ApplyState)]) -> Result<()> {
        each!(self, engine => engine.apply(iteration))
    }

    fn snapshot(&self) -> AnySnapshot {
        match self {
            AnyEngine::Hybrid(engine) => AnySnapshot::Hybrid(engine.snapshot()),
            AnyEngine::Lsm(engine) => AnySnapshot::Lsm(engine.snapshot()),
            AnyEngine::Mem(engine) => AnySnapshot::Mem(engine.snapshot()),
        }
    }

    fn persisted(&self, range: RangeId) -> Result<Option<ApplyState>> {
        each!(self, engine => engine.persisted(range))
    }

    fn checkpoint(&self) -> Result<()> {
        each!(self, engine => engine.checkpoint())
    }

    fn stage(&self, space: Space, fill: Fill<'_>) -> Result<Option<String>> {
        each!(self, engine => engine.stage(space, fill))
    }

    fn unstage(&self, only: Option<&str>) -> Result<()> {
        each!(self, engine => engine.unstage(only))
    }

    fn reclaim(&self, space: Space, span: &Span) -> Result<()> {
        each!(self, engine => engine.reclaim(space, span))
    }

    fn approx_bytes(&self, span: &Span) -> Result<u64> {
        each!(self, engine => engine.approx_bytes(span))
    }

    fn approx_intent_bytes(&self, span: &Span) -> Result<u64> {
        each!(self, engine => engine.approx_intent_bytes(span))
    }

    fn apply_unlogged(&self, batch: &WriteBatch, mode: ReadMode) -> Result<()> {
        each!(self, engine => engine.apply_unlogged(batch, mode))
    }

    fn compacted_with(&self, span: &Span) -> Result<u64> {
        each!(self, engine => engine.compacted_with(span))
    }

    fn set_gc_safe_point(&self, safe_point: impl Into<SafePoint>) {
        each!(self, engine => engine.set_gc_safe_point(safe_point))
    }

    fn set_btree_safe_point(&self, safe_point: SafePoint) {
        each!(self, engine => engine.set_btree_safe_point(safe_point))
    }

    fn compact(&self, span: &Span) -> Result<()> {
        each!(self, engine => engine.compact(span))
    }

    fn collected(&self) -> Collected {
        each!(self, engine => engine.collected())
    }

    fn dirty_bytes(&self) -> u64 {
        each!(self, engine => engine.dirty_bytes())
    }

    fn end_background_work(&self) {
        each!(self, engine => engine.end_background_work())
    }

    fn copies(&self) -> Option<super::lsm::Copies<'_>> {
        each!(self, engine => engine.copies())
    }
}

impl Snapshot for AnySnapshot {
    type Iter = AnyIter;

    fn get(&self, space: Space, key: &[u8], mode: ReadMode) -> Result<Option<Value>> {
        each!(self, snapshot => snapshot.get(space, key, mode), Dyn)
    }

    fn get_le_ts(&self, user_key: &[u8], ts: Ts, mode: ReadMode) -> Result<Option<(Ts, Value)>> {
        each!(self, snapshot => snapshot.get_le_ts(user_key, ts, mode), Dyn)
    }

    fn iter(&self, space: Space, span: &Span, mode: ReadMode) -> Result<AnyIter> {
        match self {
            AnySnapshot::Hybrid(snapshot) => snapshot.iter(space, span, mode),
            AnySnapshot::Lsm(snapshot) => Ok(AnyIter::Lsm(snapshot.iter(space, span, mode)?)),
            AnySnapshot::Mem(snapshot) => Ok(AnyIter::Mem(snapshot.iter(space, span, mode)?)),
            AnySnapshot::Dyn(snapshot) => snapshot.clone().iter(space, span, mode),
        }
    }

    fn state(&self, range: RangeId) -> Result<Option<ApplyState>> {
        each!(self, snapshot => snapshot.state(range), Dyn)
    }
}

impl Iter for AnyIter {
    fn seek_ge(&mut self, key: &[u8]) -> Result<bool> {
        each!(self, iter => iter.seek_ge(key), Btree, Dyn)
    }

    fn seek_lt(&mut self, key: &[u8]) -> Result<bool> {
        each!(self, iter => iter.seek_lt(key), Btree, Dyn)
    }

    #[inline]
    fn next(&mut self) -> Result<bool> {
        each!(self, iter => iter.next(), Btree, Dyn)
    }

    fn prev(&mut self) -> Result<bool> {
        each!(self, iter => iter.prev(), Btree, Dyn)
    }

    #[inline]
    fn key(&self) -> &[u8] {
        each!(self, iter => iter.key(), Btree, Dyn)
    }

    #[inline]
    fn value(&self) -> &[u8] {
        each!(self, iter => iter.value(), Btree, Dyn)
    }
}
