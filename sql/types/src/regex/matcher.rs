//! Finds the end of a match and its captures.
//!
//! `ends` computes from where to where a node can match, as sets of positions; the choice among them is made from the outside
//! in: first the whole match, then each part of it from the left, longest or shortest as the part wants it. Without back
//! references a part that can match a span of text always can be taken apart over it, so nothing is tried twice.

use super::Span;
use super::tree::{Greediness, Node};
use crate::{Result, interrupt};
use rustc_hash::FxHashSet;

/// The match that begins at `start`: the whole, then each group.
pub(super) fn run(root: &Node, groups: usize, text: &str, start: usize) -> Result<Option<Vec<Option<Span>>>> {
    let matcher = Matcher { text };
    let ends = matcher.ends(root, &[start])?;
    let end = if root.greedy() == Some(false) { ends.first() } else { ends.last() };
    let Some(&end) = end else { return Ok(None) };
    let mut found = vec![None; groups + 1];
    found[0] = Some((start, end));
    if groups > 0 {
        matcher.take_apart(root, (start, end), &mut found)?;
    }
    Ok(Some(found))
}

struct Matcher<'t> {
    text: &'t str,
}

/// Positions in the text, sorted.
type Positions = Vec<usize>;

impl Matcher<'_> {
    fn after(&self, at: usize) -> Option<char> {
        self.text[at..].chars().next()
    }

    fn before(&self, at: usize) -> Option<char> {
        self.text[..at].chars().next_back()
    }

    /// Where the node can end when it begins at any of the positions.
    fn ends(&self, node: &Node, from: &[usize]) -> Result<Positions> {
        interrupt::check(1 + from.len())?;
        Ok(match node {
            Node::Empty | Node::Back { .. } => from.to_vec(),
            Node::Set(set) => {
                let step =
                    |at: &usize| self.after(*at).filter(|c| set.contains(*c)).map(|c| at + c.len_utf8());
                from.iter().filter_map(step).collect()
            }
            Node::Assertion(place) => {
                from.iter().copied().filter(|at| place.holds(self.before(*at), self.after(*at))).collect()
            }
            Node::Look { node, behind, negative } => {
                let mut places = vec![];
                for at in from {
                    places.extend((self.looks(node, *at, *behind)? != *negative).then_some(*at));
                }
                places
            }
            Node::Sequence(nodes) => {
                let mut places = from.to_vec();
                for node in nodes {
                    if places.is_empty() {
                        break;
                    }
                    places = self.ends(node, &places)?;
                }
                places
            }
            Node::Choice(nodes) => {
                let mut all = vec![];
                for node in nodes {
                    all.extend(self.ends(node, from)?);
                }
                all.sort_unstable();
                all.dedup();
                all
            }
            Node::Repeat { node, min, max, .. } => self.repeat_ends(node, *min, *max, from)?,
            Node::Group(_, node) => self.ends(node, from)?,
        })
    }

    fn spans(&self, node: &Node, (start, end): Span) -> Result<bool> {
        Ok(self.ends(node, &[start])?.binary_search(&end).is_ok())
    }

    fn looks(&self, node: &Node, at: usize, behind: bool) -> Result<bool> {
        if !behind {
            return Ok(!self.ends(node, &[at])?.is_empty());
        }
        for start in (0..=at).rev().filter(|start| self.text.is_char_boundary(*start)) {
            if self.spans(node, (start, at))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn repeat_ends(&self, node: &Node, min: u32, max: Option<u32>, from: &[usize]) -> Result<Positions> {
        let mut places = from.to_vec();
        for _ in 0..min {
            places = self.ends(node, &places)?;
            if places.is_empty() {
                return Ok(places);
            }
        }
        // Each round starts from the positions that the round before was the first to reach.
        let mut seen: FxHashSet<usize> = places.iter().copied().collect();
        let mut all = places.clone();
        let mut rounds = max.map_or(u32::MAX, |max| max.saturating_sub(min));
        while rounds > 0 && !places.is_empty() {
            places = self.ends(node, &places)?;
            places.retain(|at| seen.insert(*at));
            all.extend_from_slice(&places);
            rounds -= 1;
        }
        all.sort_unstable();
        Ok(all)
    }

    /// Notes what the groups inside a node took, when the node matched exactly this span.
    fn take_apart(&self, node: &Node, (start, end): Span, found: &mut [Option<Span>]) -> Result<()> {
        if !node.has_groups() {
            return Ok(());
        }
        match node {
            Node::Group(number, inner) => {
                self.take_apart(inner, (start, end), found)?;
                found[*number] = Some((start, end));
            }
            Node::Sequence(nodes) => {
                for (node, span) in nodes.iter().zip(self.split(nodes, (start, end))?) {
                    self.take_apart(node, span, found)?;
                }
            }
            Node::Choice(nodes) => {
                for node in nodes {
                    if self.spans(node, (start, end))? {
                        return self.take_apart(node, (start, end), found);
                    }
                }
            }
            Node::Repeat { node: inner, min, max, greediness } => {
                if *min == 0 && start == end {
                    return Ok(());
                }
                let lazy = match greediness {
                    Greediness::Lazy => true,
                    Greediness::Greedy => false,
                    Greediness::Fixed => inner.greedy() == Some(false),
                };
                let rounds =
                    Rounds { node: inner, min: (*min).max(1), max: max.unwrap_or(u32::MAX), lazy, end };
                // Groups keep what the last round took.
                if let Some(last) = self.last_round(&rounds, start)? {
                    self.take_apart(inner, last, found)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// The spans of a sequence's parts, each as long (or short) as it can be, the first one first. There are none without a match.
    fn split(&self, nodes: &[Node], (start, end): Span) -> Result<Vec<Span>> {
        let ends_of = |node: &Node, from: usize| -> Result<Positions> {
            let mut ends = self.ends(node, &[from])?;
            ends.retain(|at| *at <= end);
            if node.greedy() == Some(false) {
                ends.reverse();
            }
            Ok(ends)
        };
        let Some(first) = nodes.first() else { return Ok(vec![]) };
        let mut tried: FxHashSet<(usize, usize)> = FxHashSet::default();
        // Each open part: where it began, and the ends still to try, the best one last.
        let mut open: Vec<(usize, Positions)> = vec![(start, ends_of(first, start)?)];
        while let Some((_, ends)) = open.last_mut() {
            interrupt::check(1)?;
            let Some(at) = ends.pop() else {
                open.pop();
                continue;
            };
            match nodes.get(open.len()) {
                Some(next) if tried.insert((open.len(), at)) => open.push((at, ends_of(next, at)?)),
                None if at == end => {
                    let starts = open.iter().map(|(from, _)| *from);
                    return Ok(starts.clone().zip(starts.skip(1).chain([end])).collect());
                }
                _ => {}
            }
        }
        Ok(vec![])
    }

    /// The last of a repetition's rounds, each as long (or short) as it can be, the first one first. A round takes nothing only
    /// where the minimum count requires it.
    fn last_round(&self, rounds: &Rounds<'_>, start: usize) -> Result<Option<Span>> {
        let mut dead: FxHashSet<(u32, usize)> = FxHashSet::default();
        // Each open round: where it began, and the ends still to try, the best one last.
        let mut open: Vec<(usize, Positions)> = vec![(start, self.round_ends(rounds, 0, start)?)];
        while let Some((from, ends)) = open.last_mut() {
            let from = *from;
            let Some(at) = ends.pop() else {
                let done = open.len() as u32 - 1;
                dead.insert((done.min(rounds.min), from));
                open.pop();
                continue;
            };
            let done = open.len() as u32;
            if at == rounds.end && done >= rounds.min {
                return Ok(Some((from, at)));
            }
            let hopeless = rounds.max == u32::MAX && dead.contains(&(done.min(rounds.min), at));
            if done < rounds.max && !hopeless {
                open.push((at, self.round_ends(rounds, done, at)?));
            }
        }
        Ok(None)
    }

    fn round_ends(&self, rounds: &Rounds<'_>, done: u32, from: usize) -> Result<Positions> {
        let mut ends = self.ends(rounds.node, &[from])?;
        ends.retain(|at| *at <= rounds.end && (*at > from || done < rounds.min));
        if rounds.lazy {
            ends.reverse();
        }
        Ok(ends)
    }
}

struct Rounds<'n> {
    node: &'n Node,
    min: u32,
    max: u32,
    lazy: bool,
    end: usize,
}
