//! Changing a tree by copying: a node that others can see is copied when it is first touched, and changed in place after
//! that. On the way back up, empty nodes go, full ones are split, and those that have shrunk below a quarter of a page are
//! merged. After an error the tree is of no use.

use std::sync::Arc;

use super::format::Extent;
use super::leaf::{Leaf, Overflow};
use super::node::{Child, Inner, Link, Node};
use super::pages::Pages;
use crate::Result;
use crate::engine::ReadMode;

pub(super) struct Editor<'e> {
    pub(super) pages: &'e Pages,
    pub(super) mode: ReadMode,
    /// What the changed trees do not use any more.
    pub(super) retired: Vec<Extent>,
}

impl Editor<'_> {
    /// Lets `change` work on the leaf in which `key` belongs. It gets the list of retired extents, too.
    pub(super) fn change_leaf<T>(
        &mut self,
        root: &mut Child,
        key: &[u8],
        change: impl FnOnce(&mut Leaf, &mut Vec<Extent>) -> T,
    ) -> Result<T> {
        let result = self.change_below(root, key, change)?;
        self.fit_root(root);
        Ok(result)
    }

    /// Removes the keys from `lo` up to `hi`, which lies above it. Leaves in between are not read, unless values of
    /// theirs overflow.
    pub(super) fn remove(&mut self, root: &mut Child, lo: &[u8], hi: Option<&[u8]>) -> Result<()> {
        self.remove_below(root, Some(lo), hi)?;
        self.fit_root(root);
        Ok(())
    }

    fn change_below<T>(
        &mut self,
        child: &mut Child,
        key: &[u8],
        change: impl FnOnce(&mut Leaf, &mut Vec<Extent>) -> T,
    ) -> Result<T> {
        let (result, only_change) = match self.open(child)? {
            Node::Leaf(leaf) => (change(leaf, &mut self.retired), None),
            Node::Inner(inner) => {
                let at = inner.route(key);
                let old = inner.children[at].summary;
                let result = self.change_below(&mut inner.children[at], key, change)?;
                let new = inner.children[at].summary;
                let is_reshaped = remove_if_empty(inner, at)
                    || self.split(inner, at)
                    || new.bytes < old.bytes && self.merge(inner, at)?;
                (result, (!is_reshaped).then_some((old, new)))
            }
        };
        match only_change.and_then(|(old, new)| child.summary.with(old, new)) {
            Some(summary) => child.summary = summary,
            None => child.sum_up(),
        }
        Ok(result)
    }

    /// A bound is `None` when it lies outside of the subtree.
    fn remove_below(&mut self, child: &mut Child, lo: Option<&[u8]>, hi: Option<&[u8]>) -> Result<()> {
        match self.open(child)? {
            Node::Leaf(leaf) => {
                let range =
                    lo.map_or(0, |lo| leaf.first_ge(lo))..hi.map_or(leaf.len(), |hi| leaf.first_ge(hi));
                leaf.remove(range, &mut self.retired);
            }
            Node::Inner(inner) => {
                let first = self.remove_children(inner, lo, hi)?;
                for at in [first + 1, first] {
                    remove_if_empty(inner, at);
                }
                for at in [first + 1, first] {
                    if !self.split(inner, at) {
                        self.merge(inner, at)?;
                    }
                }
            }
        }
        child.sum_up();
        Ok(())
    }

    /// Returns where the children are that have lost a part: at that position and the next.
    fn remove_children(&mut self, inner: &mut Inner, lo: Option<&[u8]>, hi: Option<&[u8]>) -> Result<usize> {
        let (first, last) = (lo.map(|lo| inner.route(lo)), hi.map(|hi| inner.route_before(hi)));
        if let Some(only) = first.filter(|_| first == last) {
            self.remove_below(&mut inner.children[only], lo, hi)?;
            return Ok(only);
        }
        if let Some(first) = first {
            self.remove_below(&mut inner.children[first], lo, None)?;
        }
        if let Some(last) = last {
            self.remove_below(&mut inner.children[last], None, hi)?;
        }
        let between = first.map_or(0, |first| first + 1)..last.unwrap_or(inner.children.len());
        for child in inner.remove(between) {
            self.retire_subtree(&child, inner.level - 1)?;
        }
        Ok(first.unwrap_or(0))
    }

    fn retire_subtree(&mut self, child: &Child, level: u8) -> Result<()> {
        self.retired.extend(child.stored());
        if level == 0 && child.summary.overflows == 0 {
            return Ok(());
        }
        match &*self.pages.node(child, self.mode)? {
            Node::Leaf(leaf) => {
                self.retired.extend(leaf.overflows.iter().filter_map(|(_, value)| match value {
                    Overflow::Stored(extent) => Some(*extent),
                    Overflow::Dirty(_) => None,
                }))
            }
            Node::Inner(inner) => {
                inner.children.iter().try_for_each(|child| self.retire_subtree(child, level - 1))?;
            }
        }
        Ok(())
    }

    /// The node, as a copy that nobody else sees.
    fn open<'c>(&mut self, child: &'c mut Child) -> Result<&'c mut Node> {
        if let Link::Stored(extent) = child.link {
            let node = self.pages.node(child, self.mode)?;
            self.retired.push(extent);
            *child = Child::of(Arc::unwrap_or_clone(node));
        }
        let Link::Dirty(node) = &mut child.link else { unreachable!("it was just read") };
        Ok(Arc::make_mut(node))
    }

    /// Splits a child until its parts fit; whether it had to.
    fn split(&self, inner: &mut Inner, at: usize) -> bool {
        let Some(Child { link: Link::Dirty(node), .. }) = inner.children.get_mut(at) else { return false };
        if !node.is_overfull(self.pages.page_bytes) {
            return false;
        }
        let (separator, right) = Arc::make_mut(node).split();
        inner.children[at].sum_up();
        inner.insert_after(at, &separator, Child::of(right));
        self.split(inner, at + 1);
        self.split(inner, at);
        true
    }

    /// Joins an underfull child with a neighbour, and parts them evenly if that is too much; whether it did.
    fn merge(&mut self, inner: &mut Inner, at: usize) -> Result<bool> {
        let node = inner.children.get(at).and_then(Child::dirty);
        if inner.children.len() < 2 || !node.is_some_and(|node| node.is_underfull(self.pages.page_bytes)) {
            return Ok(false);
        }
        let left = at.min(inner.children.len() - 2);
        let right = self.pages.node(&inner.children[left + 1], self.mode)?;
        self.retired.extend(inner.children[left + 1].stored());
        self.open(&mut inner.children[left])?.append(inner.separators.get(left), &right);
        inner.children[left].sum_up();
        inner.remove(left + 1..left + 2);
        self.split(inner, left);
        Ok(true)
    }

    /// The tree grows and shrinks at its top.
    fn fit_root(&self, root: &mut Child) {
        while let Some(node) = root.dirty() {
            *root = match node {
                Node::Inner(inner) if inner.children.len() < 2 => {
                    inner.children.first().cloned().unwrap_or_else(Child::empty)
                }
                node if node.is_overfull(self.pages.page_bytes) => {
                    let (level, children) = (node.level() + 1, vec![root.clone()]);
                    let mut above = Inner { level, separators: Arc::default(), children };
                    self.split(&mut above, 0);
                    Child::of(Node::Inner(above))
                }
                _ => return,
            };
        }
    }
}

fn remove_if_empty(inner: &mut Inner, at: usize) -> bool {
    let is_empty = inner.children.get(at).and_then(Child::dirty).is_some_and(|node| node.len() == 0);
    if is_empty {
        inner.remove(at..at + 1);
    }
    is_empty
}
