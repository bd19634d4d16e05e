//! The engine in memory: the oracle of every test, and the engine of the simulator.
//!
//! State is a `MemContents` of persistent trees (`tree`): a snapshot copies three pointers, a writer copies the nodes on its
//! path. Nothing reaches a disk; instead the engine keeps the contents of the last checkpoint, and `crash` goes back to it, as
//! an engine on disk would.

mod tree;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::{
    ApplyState, Collected, Direction, Engine, Fill, Iter, Op, RangeId, ReadMode, SafePoint, Snapshot, Sorted,
    Space, Span, Value, WriteBatch,
};
use crate::mvcc::{self, SUFFIX};
use crate::{Error, Result, Ts};
use tree::Tree;

/// Everything the engine holds at one point in time.
#[derive(Clone, Default)]
struct MemContents {
    spaces: [Tree; 2],
    states: BTreeMap<RangeId, ApplyState>,
}

#[derive(Default)]
struct MemState {
    live: MemContents,
    durable: MemContents,
    /// Bytes applied since the last checkpoint.
    dirty: u64,
    safe_point: SafePoint,
    collected: Collected,
    /// Staged files by name, as durable as files are.
    staged: BTreeMap<String, Vec<(Value, Value)>>,
    /// Those loaded since the last checkpoint.
    loaded: Vec<String>,
    /// Files staged so far.
    files: u64,
}

impl MemState {
    /// Drops versions as an engine does that rewrites its files: what goes is durable, and so is what covers it.
    fn collect_garbage(&mut self) {
        for (key, value) in self.durable.garbage(&self.safe_point) {
            self.collected.versions += 1;
            self.collected.bytes += (key.len() + value.len()) as u64;
            for contents in [&mut self.durable, &mut self.live] {
                contents.spaces[Space::Data as usize].remove(&key);
            }
        }
    }

    fn apply(&mut self, op: Op<'_>) -> Result<()> {
        let spaces = &mut self.live.spaces;
        match op {
            Op::Put { space, key, value } => {
                spaces[space as usize].insert(Value::copy_from_slice(key), Value::copy_from_slice(value));
            }
            Op::Delete { space, key } => spaces[space as usize].remove(key),
            Op::DeleteRange { space, lo, hi } => spaces[space as usize].remove_range(lo, hi),
            Op::Purge { key } => {
                let span = mvcc::this_and_older(key)?;
                spaces[Space::Data as usize].remove_range(&span.lo, &span.hi);
            }
            Op::Load { space, file } => {
                let entries = self.staged.get(file);
                for (key, value) in entries.ok_or(Error::Malformed { what: "name of a staged file" })? {
                    spaces[space as usize].insert(key.clone(), value.clone());
                }
                self.loaded.push(file.to_owned());
            }
        }
        Ok(())
    }
}

/// The entries of a staged file.
struct Entries(Vec<(Value, Value)>);

impl Sorted for Entries {
    fn add(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        if self.0.last().is_some_and(|(last, _)| last[..] >= *key) {
            return Err(Error::Malformed { what: "staged file: keys out of order" });
        }
        self.0.push((Value::copy_from_slice(key), Value::copy_from_slice(value)));
        Ok(())
    }
}

/// See the module header. Clones share one engine.
#[derive(Clone, Default)]
pub struct MemEngine {
    state: Arc<Mutex<MemState>>,
}

impl MemEngine {
    pub fn new() -> MemEngine {
        MemEngine::default()
    }

    /// Loses everything applied since the last checkpoint. Snapshots taken before stay as they are.
    pub fn crash(&self) {
        let mut state = self.state.lock();
        state.live = state.durable.clone();
        state.loaded.clear();
        state.dirty = 0;
        state.safe_point = SafePoint::default();
    }
}

impl Engine for MemEngine {
    type Snap = MemSnapshot;

    fn ranges(&self) -> Result<Vec<(RangeId, ApplyState)>> {
        let state = self.state.lock();
        Ok(state.live.states.iter().map(|(range, applied)| (*range, *applied)).collect())
    }

    fn apply(&self, iteration: &[(RangeId, &WriteBatch, ApplyState)]) -> Result<()> {
        let mut state = self.state.lock();
        for (range, batch, applied) in iteration {
            batch.iter().try_for_each(|op| state.apply(op))?;
            match *applied {
                ApplyState::ABSENT => state.live.states.remove(range),
                applied => state.live.states.insert(*range, applied),
            };
            state.dirty += batch.as_bytes().len() as u64;
        }
        Ok(())
    }

    fn snapshot(&self) -> MemSnapshot {
        MemSnapshot { contents: Arc::new(self.state.lock().live.clone()) }
    }

    fn persisted(&self, range: RangeId) -> Result<Option<ApplyState>> {
        Ok(self.state.lock().durable.states.get(&range).copied())
    }

    fn checkpoint(&self) -> Result<()> {
        let mut state = self.state.lock();
        state.durable = state.live.clone();
        state.dirty = 0;
        for name in std::mem::take(&mut state.loaded) {
            state.staged.remove(&name);
        }
        Ok(())
    }

    fn stage(&self, _space: Space, fill: Fill<'_>) -> Result<Option<String>> {
        let mut entries = Entries(vec![]);
        fill(&mut entries)?;
        if entries.0.is_empty() {
            return Ok(None);
        }
        let mut state = self.state.lock();
        state.files += 1;
        let name = state.files.to_string();
        state.staged.insert(name.clone(), entries.0);
        Ok(Some(name))
    }

    fn unstage(&self, only: Option<&str>) -> Result<()> {
        let MemState { staged, loaded, .. } = &mut *self.state.lock();
        staged.retain(|name, _| loaded.contains(name) || only.is_some_and(|only| only != name));
        Ok(())
    }

    fn reclaim(&self, _space: Space, _span: &Span) -> Result<()> {
        Ok(())
    }

    fn approx_bytes(&self, span: &Span) -> Result<u64> {
        super::count_bytes(self.snapshot().iter(Space::Data, span, ReadMode::Block)?, span, usize::MAX)
    }

    fn apply_unlogged(&self, batch: &WriteBatch, _mode: ReadMode) -> Result<()> {
        let mut state = self.state.lock();
        state.dirty += batch.as_bytes().len() as u64;
        batch.iter().try_for_each(|op| state.apply(op))
    }

    fn compacted_with(&self, span: &Span) -> Result<u64> {
        self.approx_bytes(span)
    }

    fn set_gc_safe_point(&self, safe_point: impl Into<SafePoint>) {
        let mut state = self.state.lock();
        state.safe_point.raise(safe_point.into());
        state.collect_garbage();
    }

    fn compact(&self, _span: &Span) -> Result<()> {
        self.state.lock().collect_garbage();
        Ok(())
    }

    fn collected(&self) -> Collected {
        self.state.lock().collected
    }

    fn dirty_bytes(&self) -> u64 {
        self.state.lock().dirty
    }

    fn end_background_work(&self) {}
}

impl MemContents {
    /// The versions of table keys that have a newer version at or below the safe point. Tombstones are none, as in the engine
    /// on disk.
    fn garbage(&self, safe_point: &SafePoint) -> Vec<(Value, Value)> {
        let data = &self.spaces[Space::Data as usize];
        let mut garbage = vec![];
        let mut retained: Option<&Value> = None;
        let mut at = data.first_ge(&[]);
        while let Some((key, value)) = at {
            if let Some((user, ts)) = super::versioned(key) {
                let covered = retained.is_some_and(|retained| retained[..retained.len() - SUFFIX] == *user);
                if covered {
                    garbage.push((key.clone(), value.clone()));
                } else if ts <= safe_point.ts && !safe_point.exempts(user) {
                    retained = Some(key);
                }
            }
            at = data.first_gt(key);
        }
        garbage
    }
}

/// A frozen view of the contents.
#[derive(Clone)]
pub struct MemSnapshot {
    contents: Arc<MemContents>,
}

impl Snapshot for MemSnapshot {
    type Iter = MemIter;

    fn get(&self, space: Space, key: &[u8], _mode: ReadMode) -> Result<Option<Value>> {
        let found = self.contents.spaces[space as usize].first_ge(key);
        Ok(found.filter(|(found, _)| *found == key).map(|(_, value)| value.clone()))
    }

    fn get_le_ts(&self, user_key: &[u8], ts: Ts, _mode: ReadMode) -> Result<Option<(Ts, Value)>> {
        let mut key = Vec::with_capacity(user_key.len() + SUFFIX);
        key.extend_from_slice(user_key);
        mvcc::push_suffix(&mut key, ts);
        let Some((found, value)) = self.contents.spaces[Space::Data as usize].first_ge(&key) else {
            return Ok(None);
        };
        if found.len() != key.len() || !found.starts_with(user_key) {
            return Ok(None);
        }
        let (_, found_ts) = mvcc::split(found)?;
        Ok(Some((found_ts, value.clone())))
    }

    fn iter(&self, space: Space, span: &Span, _mode: ReadMode) -> Result<MemIter> {
        Ok(MemIter { tree: self.contents.spaces[space as usize].clone(), span: span.clone(), at: None })
    }

    fn state(&self, range: RangeId) -> Result<Option<ApplyState>> {
        Ok(self.contents.states.get(&range).copied())
    }
}

/// A cursor over a frozen tree.
pub struct MemIter {
    tree: Tree,
    span: Span,
    at: Option<(Value, Value)>,
}

impl MemIter {
    /// Takes the entry if it lies within the span.
    fn land(&mut self, direction: Direction, found: Option<(Value, Value)>) -> Result<bool> {
        let span = &self.span;
        self.at = found.filter(|(key, _)| match direction {
            Direction::Forward => span.hi.is_empty() || key[..] < span.hi[..],
            Direction::Reverse => key[..] >= span.lo[..],
        });
        Ok(self.at.is_some())
    }
}

impl Iter for MemIter {
    fn seek_ge(&mut self, key: &[u8]) -> Result<bool> {
        let from = key.max(&self.span.lo);
        let found = self.tree.first_ge(from).map(|(k, v)| (k.clone(), v.clone()));
        self.land(Direction::Forward, found)
    }

    fn seek_lt(&mut self, key: &[u8]) -> Result<bool> {
        let bound = if self.span.hi.is_empty() { key } else { key.min(&self.span.hi) };
        let found = self.tree.last_lt(bound).map(|(k, v)| (k.clone(), v.clone()));
        self.land(Direction::Reverse, found)
    }

    fn next(&mut self) -> Result<bool> {
        let Some((at, _)) = &self.at else { return Ok(false) };
        let found = self.tree.first_gt(at).map(|(k, v)| (k.clone(), v.clone()));
        self.land(Direction::Forward, found)
    }

    fn prev(&mut self) -> Result<bool> {
        let Some((at, _)) = &self.at else { return Ok(false) };
        let found = self.tree.last_lt(at).map(|(k, v)| (k.clone(), v.clone()));
        self.land(Direction::Reverse, found)
    }

    fn key(&self) -> &[u8] {
        self.at.as_ref().map_or(&[], |(key, _)| key)
    }

    fn value(&self) -> &[u8] {
        self.at.as_ref().map_or(&[], |(_, value)| value)
    }
}
