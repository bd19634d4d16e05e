//! A fast path for the most common patterns: sequences of characters, greedy runs and optional words. Trying each step longest
//! first finds their parts in the order that POSIX prefers, without any allocation.
//!
//! That holds while no group has two parts of open length: a group as a whole is preferred before its first part.

use super::Span;
use super::tree::{Assertion, Greediness, Node, Set};

/// Bounds the depth of recursion.
const MAX_STEPS: usize = 64;
/// Steps and characters that may be looked at for each byte of the text, before a pattern is left to `matcher`, which
/// tries nothing twice.
const STEP_BUDGET: usize = 16;

#[derive(Debug)]
pub(super) struct Flat(Vec<Step>);

#[derive(Debug)]
enum Step {
    Word(String),
    Optional(String),
    Run { of: Box<Class>, min: usize, max: usize },
    Assertion(Assertion),
    Open(usize),
    Close(usize),
}

#[derive(Debug)]
struct Class {
    ascii: [bool; 128],
    set: Set,
    is_all: bool,
}

impl Flat {
    /// `None` for a pattern of another shape.
    pub(super) fn new(root: &Node) -> Option<Flat> {
        let mut flat = Flat(vec![]);
        let parts = match root {
            Node::Sequence(parts) => parts,
            other => std::slice::from_ref(other),
        };
        for part in parts {
            flat.push(part).filter(|open| *open <= 1)?;
        }
        (flat.0.len() <= MAX_STEPS).then_some(flat)
    }

    /// Returns how many steps of open length it has added.
    fn push(&mut self, node: &Node) -> Option<usize> {
        if let Some(word) = word(node) {
            match self.0.last_mut() {
                Some(Step::Word(before)) => before.push_str(&word),
                _ => self.0.push(Step::Word(word)),
            }
            return Some(0);
        }
        let (step, open) = match node {
            Node::Set(set) => (run(set, 1, Some(1)), 0),
            Node::Assertion(place) => (Step::Assertion(*place), 0),
            Node::Sequence(parts) => return parts.iter().map(|part| self.push(part)).sum(),
            Node::Group(number, inner) => {
                self.0.push(Step::Open(*number));
                (Step::Close(*number), self.push(inner)?)
            }
            Node::Repeat { node, min, max, greediness: Greediness::Greedy | Greediness::Fixed } => {
                match (&**node, min, max) {
                    (Node::Set(set), ..) => (run(set, *min, *max), usize::from(Some(*min) != *max)),
                    (other, 0, Some(1)) => (Step::Optional(word(other)?), 1),
                    _ => return None,
                }
            }
            _ => return None,
        };
        self.0.push(step);
        Some(open)
    }

    /// Whether a match can begin at the start of a text only.
    pub(super) fn is_anchored(&self) -> bool {
        matches!(self.0.first(), Some(Step::Assertion(Assertion::TextStart)))
    }

    /// Whether a match begins at `start`; then `groups` has the longest. `None`: that takes too many tries.
    pub(super) fn run(&self, text: &str, start: usize, groups: &mut [Option<Span>]) -> Option<bool> {
        let budget = STEP_BUDGET * (text.len() - start + self.0.len());
        let mut walk = Walk { text, groups, goal: text.len(), furthest: None, budget };
        // No match is longer than one to the end of the text. Without one, all were seen.
        if !walk.reaches(&self.0, start)? {
            let Some(furthest) = walk.furthest else { return Some(false) };
            (walk.goal, walk.budget) = (furthest, budget);
            walk.reaches(&self.0, start)?;
        }
        walk.groups[0] = Some((start, walk.goal));
        Some(true)
    }
}

/// The one text that a node matches.
fn word(node: &Node) -> Option<String> {
    match node {
        Node::Empty => Some(String::new()),
        Node::Sequence(parts) => parts.iter().map(word).collect(),
        Node::Set(set) => match set.ranges() {
            [(from, to)] if from == to => char::from_u32(*from).map(String::from),
            _ => None,
        },
        _ => None,
    }
}

fn run(set: &Set, min: u32, max: Option<u32>) -> Step {
    let ascii = std::array::from_fn(|code| set.contains(char::from(code as u8)));
    let of = Box::new(Class { ascii, set: set.clone(), is_all: set.complement().ranges().is_empty() });
    Step::Run { of, min: min as usize, max: max.map_or(usize::MAX, |max| max as usize) }
}

impl Class {
    /// Where up to `max` characters of the class end, and how many they are.
    fn skip(&self, text: &str, mut at: usize, max: usize) -> (usize, usize) {
        let mut count = 0;
        while count < max
            && let Some(byte) = text.as_bytes().get(at)
        {
            at += match self.ascii.get(usize::from(*byte)) {
                Some(true) => 1,
                Some(false) => break,
                None => match text[at..].chars().next() {
                    Some(c) if self.set.contains(c) => c.len_utf8(),
                    _ => break,
                },
            };
            count += 1;
        }
        (at, count)
    }
}

struct Walk<'a> {
    text: &'a str,
    groups: &'a mut [Option<Span>],
    /// Where the match has to end, and the furthest other position at which one did.
    goal: usize,
    furthest: Option<usize>,
    budget: usize,
}

impl Walk<'_> {
    /// Whether the steps lead from `at` to the goal; the groups of the first path that does are noted.
    fn reaches(&mut self, steps: &[Step], at: usize) -> Option<bool> {
        self.budget = self.budget.checked_sub(1)?;
        let Some((step, rest)) = steps.split_first() else {
            self.furthest = self.furthest.max(Some(at));
            return Some(at == self.goal);
        };
        let text = self.text;
        let follows = |word: &str| text.as_bytes()[at..].starts_with(word.as_bytes());
        Some(match step {
            Step::Word(word) => follows(word) && self.reaches(rest, at + word.len())?,
            Step::Optional(word) => {
                (follows(word) && self.reaches(rest, at + word.len())?) || self.reaches(rest, at)?
            }
            Step::Run { of, min, max } => self.runs(of, (*min, *max), rest, at)?,
            Step::Assertion(place) => {
                place.holds(text[..at].chars().next_back(), text[at..].chars().next())
                    && self.reaches(rest, at)?
            }
            Step::Open(number) | Step::Close(number) => {
                let reached = self.reaches(rest, at)?;
                if reached {
                    // On the way back the end comes first.
                    let group = &mut self.groups[*number];
                    *group = Some((at, group.map_or(at, |(_, end)| end)));
                }
                reached
            }
        })
    }

    fn runs(&mut self, of: &Class, (min, max): (usize, usize), rest: &[Step], at: usize) -> Option<bool> {
        let (shortest, count) = of.skip(self.text, at, min);
        if count < min {
            return Some(false);
        }
        let (mut end, more) = match of.is_all && max == usize::MAX {
            true => (self.text.len(), 0),
            false => of.skip(self.text, shortest, max - min),
        };
        self.budget = self.budget.checked_sub(count + more)?;
        while !self.reaches(rest, end)? {
            let Some((before, _)) = self.text[shortest..end].char_indices().next_back() else {
                return Some(false);
            };
            end = shortest + before;
        }
        Some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Flags, matcher, parse};
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn finds_what_the_general_matcher_finds(
            pattern in r"\^?(([abä.]|\[\^a\])([*+?]|\{1,2\})?|\(a?[b.][*+?]?a?\)|\(\?:ab\)\?){1,5}\$?",
            text in "[abä]{0,7}",
        ) {
            let (root, groups) = parse::parse(&pattern, Flags::default()).unwrap();
            let mut found = vec![None; groups + 1];
            if let Some(matches) = Flat::new(&root).unwrap().run(&text, 0, &mut found) {
                prop_assert_eq!(matches.then_some(found), matcher::run(&root, groups, &text, 0).unwrap());
            }
        }
    }
}
