//! Collecting old versions and deleted keys, leaf by leaf.
//!
//! A version at or below the safe point covers all older ones of its key. They are neighbours here, so all of them can go in
//! one change, and then a tombstone has nothing left to hide and goes with them. As for a purge, no older version may arrive
//! later. Only a copy of other data brings such versions, in key order and so right behind their tombstone: an iteration that
//! puts any version at or below the safe point collects nothing.
//!
//! Every parent knows from which safe point on there is garbage below each child. So each iteration of the log can go straight
//! to leaves that nobody touches any more, like the used up head of a queue, and looks at nothing when there is none.
//!
//! A leaf with a key that is exempt from the safe point is left as it is.

use super::builder::TreeBuilder;
use super::cursor::{Cursor, Tree};
use super::leaf::Leaf;
use super::node::{Child, Node, Summary};
use crate::engine::{Direction, SafePoint, Space, Span, versioned};
use crate::{Result, mvcc};

/// An iteration collects one leaf that it has not touched, and one more for so many effects: a leaf holds more versions than
/// that, so collection keeps up with keys that come and go in order.
const EFFECTS_PER_LEAF: usize = 8;
/// Leaves that `compact` looks at while the writer waits.
const LEAVES_AT_A_TIME: usize = 16;

/// A leaf, and what its parents say of it.
struct Visit {
    summary: Summary,
    /// The least key that belongs in a later leaf.
    fence: Option<Vec<u8>>,
    /// The versions in later leaves that the last entry of this one covers.
    covered: Option<Span>,
    is_exempt: bool,
}

impl TreeBuilder<'_> {
    /// Ends an iteration of so many effects.
    pub(super) fn collect_after(&mut self, effects: usize) -> Result<()> {
        let Some(safe_point) = self.safe_point.clone().filter(|_| effects > 0) else { return Ok(()) };
        for key in std::mem::take(&mut self.touched) {
            self.collect_leaf(&key, &safe_point)?;
        }
        for _ in 0..=effects / EFFECTS_PER_LEAF {
            let tree = self.tree(Space::Data);
            let Some(key) = ripest(tree, tree.root, (&[], None), &safe_point)? else { break };
            self.collect_leaf(&key, &safe_point)?;
        }
        Ok(())
    }

    /// Collects the first leaves of a span, and returns the rest of it.
    pub(super) fn collect_span(&mut self, mut span: Span) -> Result<Option<Span>> {
        let Some(safe_point) = self.safe_point.clone() else { return Ok(None) };
        for _ in 0..LEAVES_AT_A_TIME {
            match self.collect_leaf(&span.lo, &safe_point)? {
                Some(fence) if span.hi.is_empty() || fence < span.hi => span.lo = fence,
                _ => return Ok(None),
            }
        }
        Ok(Some(span))
    }

    /// Collects the leaf in which `key` belongs, and returns where the next one began.
    fn collect_leaf(&mut self, key: &[u8], safe_point: &SafePoint) -> Result<Option<Vec<u8>>> {
        let visit = self.visit(key, safe_point)?;
        if visit.is_exempt {
            return Ok(visit.fence);
        }
        if visit.summary.is_ripe(safe_point.ts) {
            self.make_room()?;
            let (root, collected) = (&mut self.view.roots[Space::Data as usize], &mut self.collected);
            self.editor.change_leaf(root, key, |leaf, retired| {
                for run in leaf.garbage(safe_point.ts).into_iter().rev() {
                    collected.versions += run.len() as u64;
                    collected.bytes += leaf.bytes_before(run.end) - leaf.bytes_before(run.start);
                    leaf.remove(run, retired);
                }
                leaf.find_ripe();
            })?;
            collected.compacted += visit.summary.bytes;
        }
        if let Some(span) = visit.covered {
            self.count(&span)?;
            self.remove(Space::Data, &span.lo, &span.hi)?;
        }
        Ok(visit.fence)
    }

    fn visit(&self, key: &[u8], safe_point: &SafePoint) -> Result<Visit> {
        let tree = self.tree(Space::Data);
        let (mut summary, mut fence) = (tree.root.summary, None);
        let node = tree.descend(|inner| {
            let at = inner.route(key);
            summary = inner.children[at].summary;
            if at < inner.separators.len() {
                fence = Some(inner.separators.get(at).to_vec());
            }
            at
        })?;
        let leaf = node.as_leaf();
        let mut covered = None;
        // A key between two versions begins as they do.
        if let Some(fence) = &fence
            && let Some(last) = leaf.len().checked_sub(1).map(|at| leaf.keys.get(at))
            && versioned(last)
                .is_some_and(|(user_key, ts)| ts <= safe_point.ts && fence.starts_with(user_key))
        {
            covered = Some(Span { lo: fence.clone(), hi: mvcc::this_and_older(last)?.hi });
        }
        Ok(Visit { summary, fence, covered, is_exempt: is_exempt(leaf, safe_point) })
    }

    /// Counts the entries of a span as collected.
    fn count(&mut self, span: &Span) -> Result<()> {
        let (tree, mut cursor) = (self.view.tree(Space::Data, self.editor.mode), Cursor::default());
        cursor.seek_ge(tree, &span.lo)?;
        while let Some((leaf, at)) = cursor.entry().filter(|(leaf, at)| leaf.keys.get(*at) < &span.hi[..]) {
            let bytes = leaf.bytes_before(at + 1) - leaf.bytes_before(at);
            self.collected.versions += 1;
            self.collected.bytes += bytes;
            self.collected.compacted += bytes;
            cursor.step(tree, Direction::Forward)?;
        }
        Ok(())
    }
}

/// A key of the leaf with the oldest garbage that is not exempt, in a subtree with these bounds.
fn ripest(
    tree: Tree<'_>,
    subtree: &Child,
    (lo, hi): (&[u8], Option<&[u8]>),
    safe_point: &SafePoint,
) -> Result<Option<Vec<u8>>> {
    if !subtree.summary.is_ripe(safe_point.ts) {
        return Ok(None);
    }
    let node = tree.pages.node(subtree, tree.mode)?;
    let inner = match &*node {
        Node::Leaf(leaf) => return Ok((!is_exempt(leaf, safe_point)).then(|| lo.to_vec())),
        Node::Inner(inner) => inner,
    };
    let bounds = |at: usize| {
        let first = at.checked_sub(1).map_or(lo, |before| inner.separators.get(before));
        (first, if at < inner.separators.len() { Some(inner.separators.get(at)) } else { hi })
    };
    let is_candidate = |at: &usize| {
        inner.children[*at].summary.is_ripe(safe_point.ts) && {
            let (lo, hi) = bounds(*at);
            !safe_point.exempts_all(lo, hi)
        }
    };
    // Only a child with the bound of an exempt span can turn out to have nothing else.
    let mut tried = None;
    loop {
        let by_age =
            (0..inner.children.len()).filter(is_candidate).map(|at| (inner.children[at].summary.ripe, at));
        tried = by_age.filter(|next| Some(*next) > tried).min();
        let Some((_, at)) = tried else { return Ok(None) };
        if let Some(key) = ripest(tree, &inner.children[at], bounds(at), safe_point)? {
            return Ok(Some(key));
        }
    }
}

fn is_exempt(leaf: &Leaf, safe_point: &SafePoint) -> bool {
    let user_key = |at: usize| versioned(leaf.keys.get(at)).map_or(leaf.keys.get(at), |(key, _)| key);
    leaf.len().checked_sub(1).is_some_and(|last| safe_point.exempts_any(user_key(0), user_key(last)))
}
