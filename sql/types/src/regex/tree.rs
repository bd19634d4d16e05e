//! A pattern as a tree, and the tree in the notation of the `fancy-regex` crate.

use super::Alphabet;

/// Part of a pattern.
#[derive(Clone, Debug)]
pub(super) enum Node {
    Empty,
    /// One character out of a set.
    Set(Set),
    /// A zero-width assertion.
    Assertion(Assertion),
    /// `(?=…)`, `(?!…)`, `(?<=…)`, `(?<!…)`.
    Look {
        node: Box<Node>,
        behind: bool,
        negative: bool,
    },
    Sequence(Vec<Node>),
    Choice(Vec<Node>),
    Repeat {
        node: Box<Node>,
        min: u32,
        max: Option<u32>,
        greediness: Greediness,
    },
    /// A capturing group by its number from 1.
    Group(usize, Box<Node>),
    Back {
        number: usize,
        ignore_case: bool,
    },
}

/// The greediness of a repetition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Greediness {
    Greedy,
    Lazy,
    /// `{m}`: the count is fixed, so the operand's greediness applies.
    Fixed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Assertion {
    TextStart,
    TextEnd,
    LineStart,
    LineEnd,
    WordStart(Alphabet),
    WordEnd(Alphabet),
    /// `\y`, and `\Y` for its opposite.
    WordEdge(Alphabet),
    NoWordEdge(Alphabet),
}

/// Characters as sorted ranges that do not touch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Set(Vec<(u32, u32)>);

const LAST: u32 = 0x10_ffff;

impl Set {
    pub(super) fn new(mut ranges: Vec<(u32, u32)>) -> Set {
        ranges.sort_unstable();
        let mut merged: Vec<(u32, u32)> = Vec::with_capacity(ranges.len());
        for (from, to) in ranges {
            match merged.last_mut() {
                Some((_, end)) if from <= end.saturating_add(1) => *end = (*end).max(to),
                _ => merged.push((from, to)),
            }
        }
        Set(merged)
    }

    pub(super) fn one(c: char) -> Set {
        Set(vec![(c as u32, c as u32)])
    }

    pub(super) fn ranges(&self) -> &[(u32, u32)] {
        &self.0
    }

    /// Every other character.
    pub(super) fn complement(&self) -> Set {
        let mut out = Vec::with_capacity(self.0.len() + 1);
        let mut next = 0;
        for (from, to) in &self.0 {
            if *from > next {
                out.push((next, from - 1));
            }
            next = to + 1;
        }
        if next <= LAST {
            out.push((next, LAST));
        }
        Set(out)
    }

    /// With both cases of each ASCII letter.
    pub(super) fn fold_case(&self) -> Set {
        let mut ranges = self.0.clone();
        for (from, to) in &self.0 {
            for (base, other) in [('a', 'A'), ('A', 'a')] {
                let (low, high) = ((*from).max(base as u32), (*to).min(base as u32 + 25));
                if low <= high {
                    let shift = |c: u32| c - base as u32 + other as u32;
                    ranges.push((shift(low), shift(high)));
                }
            }
        }
        Set::new(ranges)
    }

    pub(super) fn contains(&self, c: char) -> bool {
        let c = c as u32;
        match self.0.as_slice() {
            [(from, to)] => (*from..=*to).contains(&c),
            ranges => ranges
                .binary_search_by(|(from, to)| match c {
                    c if c < *from => std::cmp::Ordering::Greater,
                    c if c > *to => std::cmp::Ordering::Less,
                    _ => std::cmp::Ordering::Equal,
                })
                .is_ok(),
        }
    }

    fn write(&self, out: &mut String) {
        // The crate has no surrogates.
        let halves = |&(from, to): &(u32, u32)| [(from, to.min(0xd7ff)), (from.max(0xe000), to)];
        let ranges: Vec<(u32, u32)> =
            self.0.iter().flat_map(halves).filter(|(from, to)| from <= to).collect();
        match ranges.as_slice() {
            [] => out.push_str("[a&&b]"),
            [(from, to)]
                if from == to && char::from_u32(*from).is_some_and(|c| c.is_ascii_alphanumeric()) =>
            {
                out.extend(char::from_u32(*from));
            }
            _ => {
                out.push('[');
                ranges.iter().for_each(|(from, to)| out.push_str(&format!("\\x{{{from:X}}}-\\x{{{to:X}}}")));
                out.push(']');
            }
        }
    }
}

impl Assertion {
    /// Whether the assertion holds between two characters.
    pub(super) fn holds(self, before: Option<char>, after: Option<char>) -> bool {
        let words = |of: Alphabet| [before, after].map(|c| c.is_some_and(|c| of.is_word(c)));
        match self {
            Assertion::TextStart => before.is_none(),
            Assertion::TextEnd => after.is_none(),
            Assertion::LineStart => before.is_none_or(|c| c == '\n'),
            Assertion::LineEnd => after.is_none_or(|c| c == '\n'),
            Assertion::WordStart(of) => words(of) == [false, true],
            Assertion::WordEnd(of) => words(of) == [true, false],
            Assertion::WordEdge(of) => matches!(words(of), [true, false] | [false, true]),
            Assertion::NoWordEdge(of) => matches!(words(of), [true, true] | [false, false]),
        }
    }

    fn write(self, out: &mut String) {
        let start = |of: Alphabet| format!("(?<!{0})(?={0})", of.word_pattern());
        let end = |of: Alphabet| format!("(?<={0})(?!{0})", of.word_pattern());
        match self {
            Assertion::TextStart => out.push_str("\\A"),
            Assertion::TextEnd => out.push_str("\\z"),
            Assertion::LineStart => out.push_str("(?m:^)"),
            Assertion::LineEnd => out.push_str("(?m:$)"),
            Assertion::WordStart(of) => out.push_str(&start(of)),
            Assertion::WordEnd(of) => out.push_str(&end(of)),
            Assertion::WordEdge(of) => out.push_str(&format!("(?:{}|{})", start(of), end(of))),
            Assertion::NoWordEdge(of) => out.push_str(&format!("(?!{})(?!{})", start(of), end(of))),
        }
    }
}

impl Node {
    fn children(&self) -> &[Node] {
        match self {
            Node::Sequence(nodes) | Node::Choice(nodes) => nodes,
            Node::Look { node, .. } | Node::Repeat { node, .. } | Node::Group(_, node) => {
                std::slice::from_ref(node)
            }
            _ => &[],
        }
    }

    pub(super) fn has_back_reference(&self) -> bool {
        matches!(self, Node::Back { .. }) || self.children().iter().any(Node::has_back_reference)
    }

    pub(super) fn has_caseless_back_reference(&self) -> bool {
        matches!(self, Node::Back { ignore_case: true, .. })
            || self.children().iter().any(Node::has_caseless_back_reference)
    }

    /// Whether the crate gets a lookahead or lookbehind for it.
    fn is_lookaround(&self) -> bool {
        use Assertion::{NoWordEdge, WordEdge, WordEnd, WordStart};
        matches!(
            self,
            Node::Look { .. } | Node::Assertion(WordStart(_) | WordEnd(_) | WordEdge(_) | NoWordEdge(_))
        )
    }

    pub(super) fn looks_around(&self) -> bool {
        self.is_lookaround() || self.children().iter().any(Node::looks_around)
    }

    /// A pattern that matches wherever this one does.
    pub(super) fn without_lookaround(self) -> Node {
        let each = |nodes: Vec<Node>| nodes.into_iter().map(Node::without_lookaround).collect();
        match self {
            _ if self.is_lookaround() => Node::Empty,
            Node::Sequence(nodes) => Node::Sequence(each(nodes)),
            Node::Choice(nodes) => Node::Choice(each(nodes)),
            Node::Repeat { node, min, max, greediness } => {
                Node::Repeat { node: Box::new(node.without_lookaround()), min, max, greediness }
            }
            Node::Group(_, node) => Node::Choice(vec![node.without_lookaround()]),
            other => other,
        }
    }

    pub(super) fn has_groups(&self) -> bool {
        matches!(self, Node::Group(..)) || self.children().iter().any(Node::has_groups)
    }

    /// The ranges of characters and the operators that `write` prints.
    pub(super) fn size(&self) -> usize {
        let own = if let Node::Set(set) = self { set.0.len() } else { 1 };
        own + self.children().iter().map(Node::size).sum::<usize>()
    }

    /// Estimates the states of the crate's automaton, which has a copy of a part for each counted repetition.
    pub(super) fn states(&self) -> usize {
        let parts = self.children().iter().map(Node::states).fold(1, usize::saturating_add);
        match self {
            Node::Set(set) => set.0.len(),
            Node::Repeat { min, max, .. } => parts.saturating_mul(max.unwrap_or(*min).max(1) as usize),
            _ => parts,
        }
    }

    /// The characters of the longest alternative, with each repetition taken as often as `states` takes it.
    pub(super) fn length(&self) -> usize {
        let parts = self.children().iter().map(Node::length);
        match self {
            Node::Set(_) => 1,
            Node::Choice(_) => parts.max().unwrap_or(0),
            Node::Repeat { node, min, max, .. } => {
                node.length().saturating_mul(max.unwrap_or(*min).max(1) as usize)
            }
            _ => parts.fold(0, usize::saturating_add),
        }
    }

    pub(super) fn has_choice(&self) -> bool {
        matches!(self, Node::Choice(_)) || self.children().iter().any(Node::has_choice)
    }

    /// Whether the node prefers the longest match (`true`), the shortest, or neither. A sequence takes the preference of its
    /// first part that has one; an alternation is always greedy.
    pub(super) fn greedy(&self) -> Option<bool> {
        match self {
            Node::Group(_, node) => node.greedy(),
            Node::Choice(_) => Some(true),
            Node::Sequence(nodes) => nodes.iter().find_map(Node::greedy),
            Node::Repeat { max: Some(0), .. } => None,
            Node::Repeat { node, greediness, .. } => match greediness {
                Greediness::Greedy => Some(true),
                Greediness::Lazy => Some(false),
                Greediness::Fixed => node.greedy(),
            },
            _ => None,
        }
    }

    /// Appends the pattern in the crate's notation. With `captures`, its groups capture.
    pub(super) fn write(&self, captures: bool, out: &mut String) {
        match self {
            Node::Empty => out.push_str("(?:)"),
            Node::Set(set) => set.write(out),
            Node::Assertion(place) => place.write(out),
            Node::Look { node, behind, negative } => {
                out.push_str("(?");
                out.push_str(if *behind { "<" } else { "" });
                out.push(if *negative { '!' } else { '=' });
                node.write(captures, out);
                out.push(')');
            }
            Node::Sequence(nodes) => nodes.iter().for_each(|node| node.write(captures, out)),
            Node::Choice(nodes) => {
                out.push_str("(?:");
                for (at, node) in nodes.iter().enumerate() {
                    if at > 0 {
                        out.push('|');
                    }
                    node.write(captures, out);
                }
                out.push(')');
            }
            // The crate would try every way to split a text among the rounds of `(x+)+`. Only the last round is captured, so
            // `x*?(x+)` has the same matches.
            Node::Repeat { node: group, min: min @ (0 | 1), max: None, greediness: Greediness::Greedy }
                if let Node::Group(_, inner) = &**group
                    && let Node::Repeat { node, min: 0 | 1, max: None, .. } = &**inner
                    && !node.has_groups() =>
            {
                out.push_str("(?:(?:");
                node.write(captures, out);
                out.push_str(")*?");
                group.write(captures, out);
                out.push_str(if *min == 0 { ")?" } else { ")" });
            }
            Node::Repeat { node, min, max, greediness } => {
                out.push_str("(?:");
                node.write(captures, out);
                out.push_str(&format!("){{{min},{}}}", max.map_or(String::new(), |max| max.to_string())));
                out.push_str(if *greediness == Greediness::Lazy { "?" } else { "" });
            }
            Node::Group(_, node) => {
                out.push_str(if captures { "(" } else { "(?:" });
                node.write(captures, out);
                out.push(')');
            }
            Node::Back { number, ignore_case: false } => out.push_str(&format!("(?:\\{number})")),
            Node::Back { number, ignore_case: true } => out.push_str(&format!("(?i:\\{number})")),
        }
    }
}
