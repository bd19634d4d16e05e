//! Writing changed nodes to free pages, children before their parents. Nothing durable refers to these pages, so this may
//! happen at any time; a checkpoint only makes it count.

use std::sync::Arc;

use super::cache::Cached;
use super::format::{self, Extent};
use super::free::Allocator;
use super::leaf::Overflow;
use super::node::{Child, Link, Node};
use super::pages::Pages;
use crate::Result;

/// Neighbouring pages are gathered into writes of about this size.
const WRITE_BYTES: usize = 256 << 10;

/// The writes of one change.
pub(super) struct Output<'o> {
    pages: &'o Pages,
    allocator: &'o mut Allocator,
    number: u64,
    /// Free again unless the change is kept.
    placed: Vec<Extent>,
    /// Whole pages that belong at `gathered_at`.
    gathered: Vec<u8>,
    gathered_at: u64,
    /// Memory that is still to be freed.
    wanted: u64,
}

impl<'o> Output<'o> {
    pub(super) fn new(pages: &'o Pages, allocator: &'o mut Allocator, number: u64) -> Output<'o> {
        Output { pages, allocator, number, placed: vec![], gathered: vec![], gathered_at: 0, wanted: 0 }
    }

    /// Writes nodes until they took `memory` bytes, or none is left.
    pub(super) fn write_out(&mut self, roots: &mut [Child], memory: u64) -> Result<()> {
        self.allocator.release();
        self.wanted = memory;
        self.write_children(roots)?;
        self.flush()
    }

    /// The change is published: its pages stay.
    pub(super) fn keep(mut self) {
        self.placed.clear();
    }

    /// Whether all are stored now. A part is taken from changing places, or the same nodes would be written repeatedly while
    /// idle ones fill the memory.
    fn write_children(&mut self, children: &mut [Child]) -> Result<bool> {
        let is_part = children.iter().map(|child| child.summary.dirty).sum::<u64>() > self.wanted;
        let rotation = (self.number + self.placed.len() as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let (front, back) =
            children.split_at_mut(if is_part { rotation as usize % children.len() } else { 0 });
        for child in back.iter_mut().chain(front) {
            if !self.write_child(child)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn write_child(&mut self, child: &mut Child) -> Result<bool> {
        let Link::Dirty(node) = &mut child.link else { return Ok(true) };
        if self.wanted == 0 {
            return Ok(false);
        }
        let memory = node.memory() as u64;
        if !self.write_below(node)? {
            child.sum_up();
            return Ok(false);
        }
        let extent = self.write(&format::encode_node(node))?;
        self.pages.cache.insert(extent.page, Cached::Node(node.clone()));
        self.wanted = self.wanted.saturating_sub(memory);
        child.link = Link::Stored(extent);
        child.summary.dirty = 0;
        Ok(true)
    }

    /// Whether all that the node refers to is stored now.
    fn write_below(&mut self, node: &mut Arc<Node>) -> Result<bool> {
        if matches!(&**node, Node::Leaf(leaf) if leaf.overflows.is_empty()) {
            return Ok(true);
        }
        let leaf = match Arc::make_mut(node) {
            Node::Inner(inner) => return self.write_children(&mut inner.children),
            Node::Leaf(leaf) => leaf,
        };
        for (_, overflow) in &mut leaf.overflows {
            if let Overflow::Dirty(value) = overflow {
                let extent = self.write(value)?;
                self.pages.cache.insert(extent.page, Cached::Value(value.clone()));
                *overflow = Overflow::Stored(extent);
            }
        }
        Ok(true)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<Extent> {
        let extent = self.allocator.place(bytes, self.number);
        self.placed.push(extent);
        let (mut offset, mut rest) = (self.pages.offset(extent.page), bytes);
        if bytes.len() > WRITE_BYTES {
            // A long value is not copied, but for the part of a page at its end.
            let whole;
            (whole, rest) = bytes.split_at(bytes.len() - bytes.len() % self.pages.page_bytes);
            self.pages.write(offset, whole)?;
            offset += whole.len() as u64;
        }
        if offset != self.gathered_at + self.gathered.len() as u64 || self.gathered.len() >= WRITE_BYTES {
            self.flush()?;
            self.gathered_at = offset;
        }
        self.gathered.extend_from_slice(rest);
        self.gathered.resize(self.gathered.len().next_multiple_of(self.pages.page_bytes), 0);
        Ok(extent)
    }

    fn flush(&mut self) -> Result<()> {
        if !self.gathered.is_empty() {
            self.pages.write(self.gathered_at, &self.gathered)?;
            self.gathered.clear();
        }
        Ok(())
    }
}

impl Drop for Output<'_> {
    fn drop(&mut self) {
        self.placed.iter().for_each(|extent| self.allocator.free(extent));
    }
}
