//! Checking everything that the engine relies on: checksums, the order of keys, what parents say of their children, and
//! that every page is either used once or free.

use std::ops::Range;
use std::sync::Arc;

use super::free::Allocator;
use super::leaf::Overflow;
use super::node::{Child, Link, Node};
use super::pages::Pages;
use super::read::View;
use crate::Result;

/// What a check has found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TreeStats {
    pub entries: u64,
    pub leaves: u64,
    /// Nodes from a root to a leaf, in the taller tree.
    pub height: u8,
    /// Pages of the file that the trees use.
    pub used_pages: u64,
    /// Memory of the nodes and values that are not in the file.
    pub dirty_bytes: u64,
    /// Memory of the page cache.
    pub cached_bytes: u64,
}

struct Check<'c> {
    pages: &'c Pages,
    stats: TreeStats,
    used: Vec<Range<u64>>,
}

/// The caller must hold the writer's lock.
pub(super) fn check(view: &View, allocator: &Allocator) -> Result<TreeStats> {
    let pages = &*view.pages;
    let stats = TreeStats {
        dirty_bytes: view.dirty(),
        cached_bytes: pages.cache.bytes() as u64,
        ..TreeStats::default()
    };
    let mut check = Check { pages, stats, used: vec![] };
    for root in &view.roots {
        check.subtree(root, None, &[], None)?;
    }
    let Check { mut stats, used: mut runs, .. } = check;
    stats.used_pages = runs.iter().map(|run| run.end - run.start).sum();
    runs.extend(allocator.unused());
    runs.push(allocator.end()..u64::MAX);
    runs.sort_unstable_by_key(|run| run.start);
    runs.iter().try_fold(0, |next, run| match run.start {
        start if start > next => Err(pages.damaged(next, "is neither used nor free")),
        start if start < next => Err(pages.damaged(start, "is taken twice")),
        _ => Ok(run.end),
    })?;
    Ok(stats)
}

impl Check<'_> {
    /// Its keys have to lie in `[lo, hi)`. Of a root no level is expected.
    fn subtree(&mut self, child: &Child, level: Option<u8>, lo: &[u8], hi: Option<&[u8]>) -> Result<()> {
        let node = match &child.link {
            Link::Dirty(node) => node.clone(),
            Link::Stored(extent) => {
                self.used.push(extent.pages(self.pages.page_bytes));
                Arc::new(self.pages.read_node(extent)?)
            }
        };
        if let Some(fault) = self.fault(child, &node, level, lo, hi) {
            return Err(match child.link {
                Link::Stored(extent) => self.pages.damaged(extent.page, fault),
                Link::Dirty(_) => crate::Error::Engine(format!("a node of the B+tree in memory {fault}")),
            });
        }
        self.stats.height = self.stats.height.max(node.level() + 1);
        match &*node {
            Node::Leaf(leaf) => {
                self.stats.leaves += 1;
                self.stats.entries += leaf.len() as u64;
                leaf.overflows.iter().try_for_each(|(_, value)| self.overflow(value))
            }
            Node::Inner(inner) => inner.children.iter().enumerate().try_for_each(|(at, child)| {
                let lo = at.checked_sub(1).map_or(lo, |before| inner.separators.get(before));
                let hi = (at < inner.separators.len()).then(|| inner.separators.get(at)).or(hi);
                self.subtree(child, Some(inner.level - 1), lo, hi)
            }),
        }
    }

    fn fault(
        &self,
        child: &Child,
        node: &Node,
        level: Option<u8>,
        lo: &[u8],
        hi: Option<&[u8]>,
    ) -> Option<&'static str> {
        let keys = match node {
            Node::Leaf(leaf) => &leaf.keys,
            Node::Inner(inner) => &*inner.separators,
        };
        let keys = (0..keys.len()).map(|at| keys.get(at));
        let (said, is) = (child.summary, node.summary());
        let faults = [
            (level.is_some_and(|level| level != node.level()), "is of the wrong level"),
            (level.is_some() && node.len() == 0, "is empty"),
            (node.is_overfull(self.pages.page_bytes), "is too full"),
            (!keys.clone().is_sorted_by(|a, b| a < b), "has keys out of order"),
            (keys.clone().any(|key| key < lo || hi.is_some_and(|hi| key >= hi)), "has keys of another"),
            (
                (said.bytes, said.overflows) != (is.bytes, is.overflows),
                "is not of the size that its parent says",
            ),
            (said.ripe > is.ripe, "has garbage that its parent does not know"),
        ];
        faults.into_iter().find_map(|(found, fault)| found.then_some(fault))
    }

    fn overflow(&mut self, value: &Overflow) -> Result<()> {
        if let Overflow::Stored(extent) = value {
            self.used.push(extent.pages(self.pages.page_bytes));
            self.pages.read(extent)?;
        }
        Ok(())
    }
}
