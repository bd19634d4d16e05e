//! Traversal of one tree: down to a key, and from entry to entry. Leaves have no links to their neighbours, which copying could
//! not keep: a cursor remembers its path.

use std::sync::Arc;

use super::leaf::Leaf;
use super::node::{Child, Inner, Node};
use super::pages::Pages;
use crate::Result;
use crate::engine::{Direction, ReadMode};

#[derive(Clone, Copy)]
pub(super) struct Tree<'t> {
    pub(super) pages: &'t Pages,
    pub(super) root: &'t Child,
    pub(super) mode: ReadMode,
}

impl Tree<'_> {
    /// The leaf that is reached by the children that `choose` names.
    pub(super) fn descend(self, mut choose: impl FnMut(&Inner) -> usize) -> Result<Arc<Node>> {
        let mut node = self.pages.node(self.root, self.mode)?;
        while let Node::Inner(inner) = &*node {
            node = self.pages.node(&inner.children[choose(inner)], self.mode)?;
        }
        Ok(node)
    }

    /// The leaf and position of the first entry at or after `key`.
    pub(super) fn first_ge(self, key: &[u8]) -> Result<Option<(Arc<Node>, usize)>> {
        let node = self.descend(|inner| inner.route(key))?;
        let at = node.as_leaf().first_ge(key);
        if at < node.len() {
            return Ok(Some((node, at)));
        }
        let mut cursor = Cursor::default();
        cursor.seek_ge(self, key)?;
        Ok(cursor.path.pop())
    }

    /// Bytes of the entries below `key`.
    pub(super) fn bytes_before(self, key: &[u8]) -> Result<u64> {
        let mut bytes = 0;
        let node = self.descend(|inner| {
            let at = inner.route(key);
            bytes += inner.children[..at].iter().map(|child| child.summary.bytes).sum::<u64>();
            at
        })?;
        let leaf = node.as_leaf();
        Ok(bytes + leaf.bytes_before(leaf.first_ge(key)))
    }
}

/// Always used with the same tree.
#[derive(Default)]
pub(super) struct Cursor {
    /// Nodes from the root to a leaf, and the position in each; empty when the cursor is not positioned.
    path: Vec<(Arc<Node>, usize)>,
}

impl Cursor {
    pub(super) fn entry(&self) -> Option<(&Leaf, usize)> {
        match self.path.last().map(|(node, at)| (&**node, *at)) {
            Some((Node::Leaf(leaf), at)) => Some((leaf, at)),
            _ => None,
        }
    }

    pub(super) fn key(&self) -> Option<&[u8]> {
        self.entry().map(|(leaf, at)| leaf.keys.get(at))
    }

    pub(super) fn clear(&mut self) {
        self.path.clear();
    }

    pub(super) fn seek_ge(&mut self, tree: Tree<'_>, key: &[u8]) -> Result<()> {
        self.seek(tree, key, Inner::route)?;
        match self.entry() {
            Some((leaf, at)) if at == leaf.len() => self.step(tree, Direction::Forward),
            _ => Ok(()),
        }
    }

    pub(super) fn seek_lt(&mut self, tree: Tree<'_>, key: &[u8]) -> Result<()> {
        self.seek(tree, key, Inner::route_before)?;
        self.step(tree, Direction::Reverse)
    }

    /// Seeks in a leaf to the first entry at or after `key`, or behind the last one.
    fn seek(&mut self, tree: Tree<'_>, key: &[u8], route: impl Fn(&Inner, &[u8]) -> usize) -> Result<()> {
        // Scans skip old versions by seeking, mostly within their leaf.
        if let Some((node, at)) = self.path.last_mut()
            && let Node::Leaf(leaf) = &**node
            && leaf.keys.get(0) < key
            && key <= leaf.keys.get(leaf.len() - 1)
        {
            *at = leaf.first_ge(key);
            return Ok(());
        }
        self.path.clear();
        let root = tree.pages.node(tree.root, tree.mode)?;
        self.descend(tree, root, |node| match node {
            Node::Leaf(leaf) => leaf.first_ge(key),
            Node::Inner(inner) => route(inner, key),
        })
    }

    pub(super) fn step(&mut self, tree: Tree<'_>, direction: Direction) -> Result<()> {
        while let Some((node, at)) = self.path.last_mut() {
            let next = match direction {
                Direction::Forward => Some(*at + 1).filter(|next| *next < node.len()),
                Direction::Reverse => at.checked_sub(1),
            };
            let Some(next) = next else {
                self.path.pop();
                continue;
            };
            *at = next;
            let Node::Inner(inner) = &**node else { break };
            let below = tree.pages.node(&inner.children[next], tree.mode)?;
            // Only a root is ever empty.
            return self.descend(tree, below, |node| match direction {
                Direction::Forward => 0,
                Direction::Reverse => node.len() - 1,
            });
        }
        Ok(())
    }

    fn descend(&mut self, tree: Tree<'_>, from: Arc<Node>, position: impl Fn(&Node) -> usize) -> Result<()> {
        let mut next = Some(from);
        while let Some(node) = next.take() {
            let at = position(&node);
            if let Node::Inner(inner) = &*node {
                next = Some(tree.pages.node(&inner.children[at], tree.mode)?);
            }
            self.path.push((node, at));
        }
        Ok(())
    }
}
