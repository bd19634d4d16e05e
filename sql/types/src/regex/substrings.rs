//! The substrings that a text must contain to match a pattern.

use super::tree::{Node, Set};
use super::{Alphabet, Flags, parse};
use crate::Result;

/// A letter has at most this many cases.
const MAX_CASES: usize = 3;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Substrings {
    One(String),
    All(Vec<Substrings>),
    Any(Vec<Substrings>),
}

impl Substrings {
    /// Those of a pattern under any collation. They are in the letters that `fold` maps a text's characters to.
    pub fn of(pattern: &str, ignore_case: bool, fold: &dyn Fn(char) -> char) -> Result<Substrings> {
        let mut each = vec![];
        for alphabet in [Alphabet::Ascii, Alphabet::Unicode, Alphabet::Libc] {
            let (root, _) = parse::parse(pattern, Flags { alphabet, ignore_case, ..Flags::default() })?;
            each.push(of_node(&root, fold));
        }
        each.dedup();
        Ok(Substrings::Any(each))
    }
}

fn of_node(node: &Node, fold: &dyn Fn(char) -> char) -> Substrings {
    let mut walk = Walk { fold, run: String::new(), found: vec![] };
    walk.add(node);
    walk.end_run();
    Substrings::All(walk.found)
}

struct Walk<'f> {
    fold: &'f dyn Fn(char) -> char,
    /// The characters that are known to come just before the current node.
    run: String,
    found: Vec<Substrings>,
}

impl Walk<'_> {
    fn add(&mut self, node: &Node) {
        match node {
            Node::Empty | Node::Assertion(_) | Node::Look { .. } => {}
            Node::Set(set) if let Some(letter) = self.only_letter(set) => self.run.push(letter),
            Node::Sequence(nodes) => nodes.iter().for_each(|node| self.add(node)),
            Node::Group(_, node) => self.add(node),
            Node::Choice(nodes) => {
                self.end_run();
                self.found.push(Substrings::Any(nodes.iter().map(|node| of_node(node, self.fold)).collect()));
            }
            Node::Repeat { node, min: 1.., .. } => {
                self.add(node);
                self.end_run();
            }
            Node::Set(_) | Node::Repeat { .. } | Node::Back { .. } => self.end_run(),
        }
    }

    fn end_run(&mut self) {
        if !self.run.is_empty() {
            self.found.push(Substrings::One(std::mem::take(&mut self.run)));
        }
    }

    /// The letter that all characters of a set are folded to.
    fn only_letter(&self, set: &Set) -> Option<char> {
        let codes = set.ranges().iter().flat_map(|(from, to)| *from..=*to).take(MAX_CASES + 1);
        let letters: Vec<char> =
            codes.map(|code| char::from_u32(code).map(self.fold)).collect::<Option<_>>()?;
        let first = *letters.first()?;
        (letters.len() <= MAX_CASES && letters.iter().all(|letter| *letter == first)).then_some(first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(substrings: &Substrings) -> String {
        let joined = |parts: &[Substrings], by| Vec::from_iter(parts.iter().map(shown)).join(by);
        match substrings {
            Substrings::One(text) => text.clone(),
            Substrings::All(parts) => joined(parts, " "),
            Substrings::Any(parts) if parts.len() == 1 => joined(parts, ""),
            Substrings::Any(parts) => format!("({})", joined(parts, "|")),
        }
    }

    #[test]
    fn only_what_every_match_has_is_required() {
        for (pattern, expected) in [
            ("^Refund.*e99[0-3]$", "refund e99"),
            ("ab?cd*e", "a c e"),
            ("x(ab)+y", "xab y"),
            ("a(b|cd|)e", "a (b|cd|) e"),
            ("\\mab(?!cd)(e)\\1f", "abe f"),
            ("(?i)a[Bb][cd]e", "ab e"),
            ("[^\\W0-9A-Z_b-z]bc", "(abc|bc)"),
        ] {
            let found = Substrings::of(pattern, false, &|c| c.to_ascii_lowercase()).unwrap();
            assert_eq!(shown(&found), expected, "{pattern}");
        }
    }
}
