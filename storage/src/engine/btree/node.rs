//! The tree in memory. A node that was changed is referenced by a pointer, any other by its place in the file; so the changed
//! nodes are a tree of their own at the top, which snapshots share.

use std::ops::Range;
use std::sync::Arc;

use super::format::{CHILD_BYTES, Extent};
use super::leaf::Leaf;
use super::strings::Strings;
use crate::Ts;

#[derive(Clone, Debug)]
pub(super) enum Node {
    Leaf(Leaf),
    Inner(Inner),
}

#[derive(Clone, Debug)]
pub(super) struct Inner {
    /// 1 above leaves.
    pub(super) level: u8,
    /// One less than children: child `i` has the keys from separator `i - 1` up to separator `i`. Most copies of a node
    /// leave them as they are.
    pub(super) separators: Arc<Strings>,
    pub(super) children: Vec<Child>,
}

/// A subtree, as its parent knows it.
#[derive(Clone, Debug)]
pub(super) struct Child {
    pub(super) link: Link,
    pub(super) summary: Summary,
}

#[derive(Clone, Debug)]
pub(super) enum Link {
    Dirty(Arc<Node>),
    Stored(Extent),
}

/// What is known of a subtree without reading it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Summary {
    /// Of keys and values.
    pub(super) bytes: u64,
    /// Values in pages of their own.
    pub(super) overflows: u64,
    /// No safe point below this one finds garbage within a leaf; `Ts::MAX`: none does.
    pub(super) ripe: Ts,
    /// Memory of the nodes and values that are not in the file.
    pub(super) dirty: u64,
}

impl Summary {
    pub(super) fn is_ripe(&self, safe_point: Ts) -> bool {
        self.ripe <= safe_point && self.ripe != Ts::MAX
    }

    /// After a part of the subtree has changed from `old` to `new`; `None` if only all parts together can tell.
    pub(super) fn with(&self, old: Summary, new: Summary) -> Option<Summary> {
        (new.ripe <= old.ripe).then(|| Summary {
            bytes: self.bytes + new.bytes - old.bytes,
            overflows: self.overflows + new.overflows - old.overflows,
            ripe: self.ripe.min(new.ripe),
            dirty: self.dirty + new.dirty - old.dirty,
        })
    }
}

impl Child {
    pub(super) fn of(node: Node) -> Child {
        Child { summary: node.summary(), link: Link::Dirty(Arc::new(node)) }
    }

    pub(super) fn empty() -> Child {
        Child::of(Node::Leaf(Leaf::empty()))
    }

    pub(super) fn dirty(&self) -> Option<&Node> {
        match &self.link {
            Link::Dirty(node) => Some(node),
            Link::Stored(_) => None,
        }
    }

    pub(super) fn stored(&self) -> Option<Extent> {
        match self.link {
            Link::Dirty(_) => None,
            Link::Stored(extent) => Some(extent),
        }
    }

    /// Brings the summary up to date after a change of the node.
    pub(super) fn sum_up(&mut self) {
        self.summary = self.dirty().map_or(self.summary, Node::summary);
    }
}

impl Node {
    pub(super) fn level(&self) -> u8 {
        match self {
            Node::Leaf(_) => 0,
            Node::Inner(inner) => inner.level,
        }
    }

    /// Entries or children.
    pub(super) fn len(&self) -> usize {
        match self {
            Node::Leaf(leaf) => leaf.len(),
            Node::Inner(inner) => inner.children.len(),
        }
    }

    /// For the node at which a descent has ended.
    pub(super) fn as_leaf(&self) -> &Leaf {
        match self {
            Node::Leaf(leaf) => leaf,
            Node::Inner(_) => unreachable!("a descent ends at a leaf"),
        }
    }

    pub(super) fn stored_bytes(&self) -> usize {
        match self {
            Node::Leaf(leaf) => leaf.stored_bytes(),
            Node::Inner(inner) => 1 + inner.separators.stored_bytes() + inner.children.len() * CHILD_BYTES,
        }
    }

    pub(super) fn memory(&self) -> usize {
        match self {
            Node::Leaf(leaf) => leaf.memory(),
            Node::Inner(inner) => {
                size_of::<Node>() + inner.separators.memory() + size_of_val(&inner.children[..])
            }
        }
    }

    pub(super) fn summary(&self) -> Summary {
        let inner = match self {
            Node::Leaf(leaf) => return leaf.summary(),
            Node::Inner(inner) => inner,
        };
        let own = Summary { bytes: 0, overflows: 0, ripe: Ts::MAX, dirty: self.memory() as u64 };
        inner.children.iter().fold(own, |sum, Child { summary, .. }| Summary {
            bytes: sum.bytes + summary.bytes,
            overflows: sum.overflows + summary.overflows,
            ripe: sum.ripe.min(summary.ripe),
            dirty: sum.dirty + summary.dirty,
        })
    }

    /// Whether it has to be split. One with a few long keys cannot be, and takes several pages.
    pub(super) fn is_overfull(&self, page_bytes: usize) -> bool {
        self.stored_bytes() > page_bytes && self.len() >= 2 * self.min_len()
    }

    pub(super) fn is_underfull(&self, page_bytes: usize) -> bool {
        self.stored_bytes() < page_bytes / 4 || self.len() < self.min_len()
    }

    fn min_len(&self) -> usize {
        match self {
            Node::Leaf(_) => 1,
            Node::Inner(_) => 2,
        }
    }

    /// Returns the separator and the right part.
    pub(super) fn split(&mut self) -> (Vec<u8>, Node) {
        match self {
            Node::Leaf(leaf) => {
                let (separator, right) = leaf.split();
                (separator, Node::Leaf(right))
            }
            Node::Inner(inner) => {
                let cut = inner.children.len() / 2;
                let left = Arc::make_mut(&mut inner.separators);
                let separators = Arc::new(left.split_off(cut));
                let separator = left.get(cut - 1).to_vec();
                left.remove(cut - 1..cut);
                let children = inner.children.split_off(cut);
                (separator, Node::Inner(Inner { level: inner.level, separators, children }))
            }
        }
    }

    /// Takes in its right neighbour. Neither is empty.
    pub(super) fn append(&mut self, separator: &[u8], right: &Node) {
        match (self, right) {
            (Node::Leaf(left), Node::Leaf(right)) => left.append(right),
            (Node::Inner(left), Node::Inner(right)) => {
                let separators = Arc::make_mut(&mut left.separators);
                separators.push(separator);
                separators.append(&right.separators);
                left.children.extend_from_slice(&right.children);
            }
            _ => unreachable!("neighbours are of one level"),
        }
    }
}

impl Inner {
    /// The child in which `key` belongs.
    pub(super) fn route(&self, key: &[u8]) -> usize {
        self.separators.count_while(|separator| separator <= key)
    }

    /// The last child that can have keys below `key`.
    pub(super) fn route_before(&self, key: &[u8]) -> usize {
        self.separators.count_while(|separator| separator < key)
    }

    /// Puts `child` behind the child `at`.
    pub(super) fn insert_after(&mut self, at: usize, separator: &[u8], child: Child) {
        Arc::make_mut(&mut self.separators).insert(at, separator);
        self.children.insert(at + 1, child);
    }

    /// Takes children out. The left neighbour inherits their keys; the right one if there is none.
    pub(super) fn remove(&mut self, range: Range<usize>) -> Vec<Child> {
        let separators = match range.start {
            0 => 0..range.end.min(self.separators.len()),
            start => start - 1..range.end - 1,
        };
        if !separators.is_empty() {
            Arc::make_mut(&mut self.separators).remove(separators);
        }
        self.children.drain(range).collect()
    }
}
