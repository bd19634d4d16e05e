//! Builds one change of the engine. The change is invisible until it is finished, and dropping the builder discards it.

use super::cursor::Tree;
use super::edit::Editor;
use super::format::Extent;
use super::free::Allocator;
use super::output::Output;
use super::pages::may_wait;
use super::read::View;
use super::staged::StagedFiles;
use crate::engine::{ApplyState, Collected, Op, RangeId, ReadMode, SafePoint, Space, WriteBatch, versioned};
use crate::{Error, Result, mvcc};

/// Memory that is written out at a time: the writer waits for a millisecond or two.
pub(super) const SLICE_BYTES: u64 = 1 << 20;
/// A node counts its bytes in 32 bits, and may hold a few of the longest keys.
const MAX_KEY_BYTES: usize = 256 << 20;

pub(super) struct TreeBuilder<'d> {
    pub(super) view: View,
    pub(super) editor: Editor<'d>,
    output: Output<'d>,
    /// Memory that changed nodes may take.
    dirty_bytes: u64,
    /// `None`: nothing is collected.
    pub(super) safe_point: Option<SafePoint>,
    /// A key of each leaf that was changed and has garbage.
    pub(super) touched: Vec<Vec<u8>>,
    pub(super) collected: Collected,
}

impl<'d> TreeBuilder<'d> {
    pub(super) fn after(
        base: &'d View,
        allocator: &'d mut Allocator,
        dirty_bytes: u64,
        mode: ReadMode,
    ) -> TreeBuilder<'d> {
        let View { pages, number, roots, states, applied_bytes } = base;
        let (number, applied_bytes) = (number + 1, *applied_bytes);
        TreeBuilder {
            view: View {
                pages: pages.clone(),
                number,
                roots: roots.clone(),
                states: states.clone(),
                applied_bytes,
            },
            editor: Editor { pages, mode, retired: vec![] },
            output: Output::new(pages, allocator, number),
            dirty_bytes,
            safe_point: None,
            touched: vec![],
            collected: Collected::default(),
        }
    }

    /// The new trees, and what they have dropped of the old ones.
    pub(super) fn finish(self) -> (View, Vec<Extent>) {
        self.output.keep();
        (self.view, self.editor.retired)
    }

    pub(super) fn apply(&mut self, batch: &WriteBatch, staged: &StagedFiles) -> Result<()> {
        self.view.applied_bytes += batch.as_bytes().len() as u64;
        batch.iter().try_for_each(|op| match op {
            Op::Put { space, key, value } => self.put(space, key, value),
            Op::Delete { space, key } => self.remove(space, key, &[key, &[0]].concat()),
            Op::DeleteRange { space, lo, hi } => self.remove(space, lo, hi),
            Op::Purge { key } => self.remove(Space::Data, key, &mvcc::this_and_older(key)?.hi),
            Op::Load { space, file } => self.load(space, staged, file),
        })
    }

    pub(super) fn set_state(&mut self, range: RangeId, state: ApplyState) {
        let states = &mut self.view.states;
        match states.binary_search_by_key(&range, |(id, _)| *id) {
            Ok(at) => states[at].1 = state,
            Err(at) => states.insert(at, (range, state)),
        }
    }

    pub(super) fn tree(&self, space: Space) -> Tree<'_> {
        self.view.tree(space, self.editor.mode)
    }

    /// Removes `[lo, hi)`; an empty `hi` is no bound. Nothing is copied when nothing is there.
    pub(super) fn remove(&mut self, space: Space, lo: &[u8], hi: &[u8]) -> Result<()> {
        let hi = Some(hi).filter(|hi| !hi.is_empty());
        let Some((node, at)) = self.tree(space).first_ge(lo)? else { return Ok(()) };
        if hi.is_some_and(|hi| node.as_leaf().keys.get(at) >= hi) {
            return Ok(());
        }
        // Or the leaf would be copied for this reference.
        drop(node);
        self.make_room()?;
        self.editor.remove(&mut self.view.roots[space as usize], lo, hi)
    }

    /// Keeps the changed nodes within their budget.
    pub(super) fn make_room(&mut self) -> Result<()> {
        let over = self.view.dirty().saturating_sub(self.dirty_bytes);
        if over == 0 {
            return Ok(());
        }
        may_wait(self.editor.mode)?;
        self.write_out(over + SLICE_BYTES.min(self.dirty_bytes / 2))
    }

    /// Writes changed nodes to the file until they took `memory` bytes, or none is left.
    pub(super) fn write_out(&mut self, memory: u64) -> Result<()> {
        self.output.write_out(&mut self.view.roots, memory)
    }

    fn put(&mut self, space: Space, key: &[u8], value: &[u8]) -> Result<()> {
        if key.len() > MAX_KEY_BYTES || u32::try_from(value.len()).is_err() {
            return Err(Error::Malformed { what: "write batch: an entry is too long" });
        }
        self.make_room()?;
        let version = versioned(key).filter(|_| space == Space::Data);
        self.safe_point.take_if(|safe_point| version.is_some_and(|(_, ts)| ts <= safe_point.ts));
        let inline = self.view.pages.page_bytes / 2;
        let root = &mut self.view.roots[space as usize];
        let summary = self.editor.change_leaf(root, key, |leaf, retired| {
            leaf.put(key, value, inline, retired);
            leaf.summary()
        })?;
        if version.is_some() && self.safe_point.as_ref().is_some_and(|it| summary.is_ripe(it.ts)) {
            self.touched.push(key.to_vec());
        }
        Ok(())
    }

    fn load(&mut self, space: Space, staged: &StagedFiles, name: &str) -> Result<()> {
        may_wait(self.editor.mode)?;
        let file = staged.read(name)?;
        let (mut entries, touched) = (file.cursor(), self.touched.len());
        while entries.advance()? {
            self.put(space, entries.key(), entries.value())?;
            // A file has any number of keys; its leaves are collected later.
            self.touched.truncate(touched);
        }
        self.view.applied_bytes += file.summary().bytes;
        Ok(())
    }
}
