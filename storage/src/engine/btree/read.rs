//! Snapshots and their iterators. They take no lock that the writer holds while it works.

use std::sync::Arc;

use super::cursor::{Cursor, Tree};
use super::leaf::Leaf;
use super::node::Child;
use super::pages::Pages;
use crate::engine::{ApplyState, Direction, Iter, RangeId, ReadMode, Snapshot, Space, Span, Value};
use crate::mvcc::{self, SUFFIX};
use crate::{Result, Ts};

/// The engine after one change. While it lives, no page of its trees is written again.
pub(super) struct View {
    pub(super) pages: Arc<Pages>,
    pub(super) number: u64,
    /// By `Space`.
    pub(super) roots: [Child; 2],
    /// Ascending.
    pub(super) states: Vec<(RangeId, ApplyState)>,
    /// Bytes of all batches since the engine was opened.
    pub(super) applied_bytes: u64,
}

impl View {
    pub(super) fn tree(&self, space: Space, mode: ReadMode) -> Tree<'_> {
        Tree { pages: &self.pages, root: &self.roots[space as usize], mode }
    }

    /// Memory of what is not in the file.
    pub(super) fn dirty(&self) -> u64 {
        self.roots.iter().map(|root| root.summary.dirty).sum()
    }

    fn value(&self, leaf: &Leaf, at: usize, mode: ReadMode) -> Result<Value> {
        Ok(self
            .pages
            .overflow(leaf, at, mode)?
            .unwrap_or_else(|| Value::copy_from_slice(leaf.values.get(at))))
    }
}

pub(super) fn state_of(states: &[(RangeId, ApplyState)], range: RangeId) -> Option<ApplyState> {
    states.binary_search_by_key(&range, |(id, _)| *id).ok().map(|at| states[at].1)
}

/// Valid for as long as it is held, over checkpoints and the end of the engine.
#[derive(Clone)]
pub struct BtreeSnapshot(pub(super) Arc<View>);

impl Snapshot for BtreeSnapshot {
    type Iter = BtreeIter;

    fn get(&self, space: Space, key: &[u8], mode: ReadMode) -> Result<Option<Value>> {
        let node = self.0.tree(space, mode).descend(|inner| inner.route(key))?;
        let leaf = node.as_leaf();
        let at = leaf.first_ge(key);
        (at < leaf.len() && leaf.keys.get(at) == key).then(|| self.0.value(leaf, at, mode)).transpose()
    }

    fn get_le_ts(&self, user_key: &[u8], ts: Ts, mode: ReadMode) -> Result<Option<(Ts, Value)>> {
        let mut key = Vec::with_capacity(user_key.len() + SUFFIX);
        key.extend_from_slice(user_key);
        mvcc::push_suffix(&mut key, ts);
        let Some((node, at)) = self.0.tree(Space::Data, mode).first_ge(&key)? else { return Ok(None) };
        let leaf = node.as_leaf();
        let found = leaf.keys.get(at);
        if found.len() != key.len() || !found.starts_with(user_key) {
            return Ok(None);
        }
        Ok(Some((mvcc::split(found)?.1, self.0.value(leaf, at, mode)?)))
    }

    fn iter(&self, space: Space, span: &Span, mode: ReadMode) -> Result<BtreeIter> {
        let (view, span) = (self.0.clone(), span.clone());
        Ok(BtreeIter { view, space, span, mode, cursor: Cursor::default(), overflow: None })
    }

    fn state(&self, range: RangeId) -> Result<Option<ApplyState>> {
        Ok(state_of(&self.0.states, range))
    }
}

/// Lends keys and values from the leaf that it is positioned at.
pub struct BtreeIter {
    view: Arc<View>,
    space: Space,
    span: Span,
    mode: ReadMode,
    cursor: Cursor,
    /// The value of the entry, if it is not in the leaf.
    overflow: Option<Value>,
}

impl BtreeIter {
    fn step(&mut self, direction: Direction) -> Result<bool> {
        self.cursor.step(self.view.tree(self.space, self.mode), direction)?;
        self.land(direction)
    }

    /// Takes the cursor's entry if it lies within the span.
    fn land(&mut self, direction: Direction) -> Result<bool> {
        let Span { lo, hi } = &self.span;
        let inside = self.cursor.entry().filter(|(leaf, at)| match direction {
            Direction::Forward => hi.is_empty() || leaf.keys.get(*at) < &hi[..],
            Direction::Reverse => leaf.keys.get(*at) >= &lo[..],
        });
        let Some((leaf, at)) = inside else {
            self.cursor.clear();
            self.overflow = None;
            return Ok(false);
        };
        self.overflow = self.view.pages.overflow(leaf, at, self.mode)?;
        Ok(true)
    }
}

impl Iter for BtreeIter {
    fn seek_ge(&mut self, key: &[u8]) -> Result<bool> {
        self.cursor.seek_ge(self.view.tree(self.space, self.mode), key.max(&self.span.lo))?;
        self.land(Direction::Forward)
    }

    fn seek_lt(&mut self, key: &[u8]) -> Result<bool> {
        let bound = if self.span.hi.is_empty() { key } else { key.min(&self.span.hi) };
        self.cursor.seek_lt(self.view.tree(self.space, self.mode), bound)?;
        self.land(Direction::Reverse)
    }

    fn next(&mut self) -> Result<bool> {
        self.step(Direction::Forward)
    }

    fn prev(&mut self) -> Result<bool> {
        self.step(Direction::Reverse)
    }

    fn key(&self) -> &[u8] {
        self.cursor.key().unwrap_or_default()
    }

    fn value(&self) -> &[u8] {
        let inline = || self.cursor.entry().map(|(leaf, at)| leaf.values.get(at));
        self.overflow.as_deref().or_else(inline).unwrap_or_default()
    }
}
