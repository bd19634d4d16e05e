//! PostgreSQL's regular expressions: which text matches, and which part of it.
//!
//! 1. `parse` reads the three flavours' common core, the advanced one, into a tree (`tree`), with PostgreSQL's errors.
//! 2. The tree, translated for the `fancy-regex` crate, finds where a match begins: that does not depend on how
//!    matches are preferred.
//! 3. `matcher` finds where it ends and what its groups took, by POSIX's rule with PostgreSQL's extension: the whole
//!    match as long (or, when its first quantifier is a lazy one, as short) as can be, then each part from the left.
//!    `flat` does the same faster for patterns of a simple shape.
//!
//! `alphabet` has the cases and character classes, which depend on the collation. `substrings` tells an index what a match contains.

mod alphabet;
mod flat;
mod matcher;
mod parse;
mod substrings;
mod tree;

pub use alphabet::Alphabet;
pub use substrings::Substrings;

use crate::{Result, SqlError, SqlState, interrupt};
use flat::Flat;
use std::cell::RefCell;
use std::sync::Arc;
use tree::Node;

/// Compiled patterns cached by a thread.
const CACHE_SIZE: usize = 32;
/// A pattern of a larger `Node::size` is left to `matcher`: the crate takes hundreds of bytes for each, and then refuses it.
const MAX_TRANSLATED_SIZE: usize = 200_000;
/// The crate keeps the positions of all groups for each state. This bounds that table to about 64 MB.
const MAX_CAPTURE_STATES: usize = 2 << 20;
/// The crate's fast engines give up on a pattern of about this `Node::length`. Its slow one takes a step for each pair of a
/// character of the pattern and one of the text, and cannot be cancelled.
const LONG_PATTERN: usize = 1000;
/// This many of those steps take about a second. A longer search is left to `matcher`.
const MAX_SEARCH_STEPS: usize = 1 << 26;

/// Options of a pattern.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Flags {
    pub alphabet: Alphabet,
    pub ignore_case: bool,
    /// `.` and negated brackets do not match a newline (n, p).
    pub dot_excludes_newline: bool,
    /// `^` and `$` match at line ends (n, w).
    pub line_anchors: bool,
    /// Blanks and comments are skipped (x).
    pub extended: bool,
    /// The pattern is a plain string (q).
    pub literal: bool,
    /// Basic regular expressions (b), where `(`, `{`, `+` and `|` are plain.
    pub basic: bool,
}

impl Flags {
    /// Sets one option by its letter; false for a letter that is none.
    pub fn set(&mut self, letter: char) -> bool {
        match letter {
            'i' => self.ignore_case = true,
            'c' => self.ignore_case = false,
            'm' | 'n' => (self.dot_excludes_newline, self.line_anchors) = (true, true),
            's' => (self.dot_excludes_newline, self.line_anchors) = (false, false),
            'p' => (self.dot_excludes_newline, self.line_anchors) = (true, false),
            'w' => (self.dot_excludes_newline, self.line_anchors) = (false, true),
            'x' => self.extended = true,
            't' => self.extended = false,
            'q' => self.literal = true,
            'e' => (self.literal, self.basic) = (false, false),
            'b' => (self.literal, self.basic) = (false, true),
            _ => return false,
        }
        true
    }
}

/// A part of a text in bytes.
pub type Span = (usize, usize);

/// A compiled pattern.
#[derive(Debug)]
pub struct Regex {
    /// A back reference ignores the case of ASCII letters only, but the crate ignores that of all letters.
    folds_too_much: bool,
    root: Node,
    /// Finds where a match begins; `None` when the crate cannot express the pattern.
    search: Option<fancy_regex::Regex>,
    /// The pattern without the assertions for which the crate has to backtrack. It rejects most texts many times faster.
    prefilter: Option<fancy_regex::Regex>,
    /// The crate searches texts of up to this many bytes.
    max_searched: usize,
    flat: Option<Flat>,
    groups: usize,
}

fn too_complex<E>(_: E) -> SqlError {
    SqlError::new(
        SqlState::INVALID_REGULAR_EXPRESSION,
        "regular expression failed: regular expression is too complex",
    )
}

thread_local! {
    static CACHE: RefCell<Vec<((String, Flags), Arc<Regex>)>> = const { RefCell::new(Vec::new()) };
}

impl Regex {
    /// The compiled pattern, from the thread's cache of recent ones. Fails with 2201B on a malformed one.
    pub fn compile(pattern: &str, flags: Flags) -> Result<Arc<Regex>> {
        let found = CACHE.with_borrow_mut(|cache| {
            let at = cache.iter().position(|((text, own), _)| text == pattern && *own == flags)?;
            let entry = cache.remove(at);
            let regex = entry.1.clone();
            cache.push(entry);
            Some(regex)
        });
        if let Some(regex) = found {
            return Ok(regex);
        }
        let regex = Arc::new(Regex::build(pattern, flags)?);
        CACHE.with_borrow_mut(|cache| {
            if cache.len() >= CACHE_SIZE {
                cache.remove(0);
            }
            cache.push(((pattern.to_owned(), flags), regex.clone()));
        });
        Ok(regex)
    }

    fn build(pattern: &str, flags: Flags) -> Result<Regex> {
        let (root, groups) = parse::parse(pattern, flags)?;
        // Only back references need the crate's groups.
        let captures = root.has_back_reference();
        if captures && root.states().saturating_mul(groups) > MAX_CAPTURE_STATES {
            return Err(invalid("regular expression is too complex"));
        }
        let is_small = root.size() <= MAX_TRANSLATED_SIZE;
        let translated = |node: &Node| {
            let mut text = String::new();
            is_small.then(|| node.write(captures, &mut text))?;
            fancy_regex::Regex::new(&text).ok()
        };
        let search = translated(&root);
        if search.is_none() && captures {
            return Err(SqlError::not_built("this regular expression with a back reference"));
        }
        let prefilter = (is_small && root.looks_around() && !captures)
            .then(|| translated(&root.clone().without_lookaround()))
            .flatten();
        let folds_too_much = flags.alphabet == Alphabet::Ascii && root.has_caseless_back_reference();
        let length = root.length();
        let max_searched =
            if length < LONG_PATTERN || captures { usize::MAX } else { MAX_SEARCH_STEPS / length };
        Ok(Regex { folds_too_much, flat: Flat::new(&root), root, search, prefilter, max_searched, groups })
    }

    /// Fails with 0A000 if the crate could take two letters of the text for the same, which the collation tells apart.
    fn check_cases(&self, text: &str) -> Result<()> {
        if !self.folds_too_much || text.is_ascii() {
            return Ok(());
        }
        let all: std::collections::BTreeSet<char> = text.chars().collect();
        let has_other_case = |c: &char| {
            c.to_lowercase().chain(c.to_uppercase()).any(|other| other != *c && all.contains(&other))
        };
        if all.iter().filter(|c| !c.is_ascii()).any(has_other_case) {
            let what =
                "a case-insensitive back reference over both cases of a non-ASCII letter under collation C";
            return Err(SqlError::not_built(what));
        }
        Ok(())
    }

    /// Whether any part of the text matches.
    pub fn is_match(&self, text: &str) -> Result<bool> {
        self.check_cases(text)?;
        if text.len() > self.max_searched {
            return Ok(self.find_at(text, 0)?.is_some());
        }
        if self.prefilter.as_ref().is_some_and(|prefilter| matches!(prefilter.is_match(text), Ok(false))) {
            return Ok(false);
        }
        match &self.search {
            Some(search) => search.is_match(text).map_err(too_complex),
            None => Ok(self.find_at(text, 0)?.is_some()),
        }
    }

    /// The first match that begins at `from` or later: the whole first, then each group.
    pub fn find_at(&self, text: &str, from: usize) -> Result<Option<Vec<Option<Span>>>> {
        let mut groups = vec![];
        Ok(self.find_into(text, from, &mut groups)?.then_some(groups))
    }

    /// As `find_at`, into a list that serves many calls; whether there is a match.
    pub fn find_into(&self, text: &str, from: usize, groups: &mut Vec<Option<Span>>) -> Result<bool> {
        // A search may read the whole rest of the text, however early its match is.
        interrupt::check(1 + self.groups + text.len().saturating_sub(from) / 64)?;
        if self.flat.is_none() && self.root.has_back_reference() {
            return Ok(self.find_by_crate(text, from)?.map(|found| *groups = found).is_some());
        }
        let starts: &mut dyn Iterator<Item = usize> = match &self.search {
            _ if self.flat.as_ref().is_some_and(Flat::is_anchored) => &mut std::iter::once(from),
            Some(search) if text.len() <= self.max_searched => {
                let found = search.find_from_pos(text, from).map_err(too_complex)?;
                let Some(found) = found else { return Ok(false) };
                &mut std::iter::once(found.start())
            }
            _ => &mut (from..=text.len()).filter(|at| text.is_char_boundary(*at)),
        };
        for start in starts {
            if self.matches_at(text, start, groups)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn matches_at(&self, text: &str, start: usize, groups: &mut Vec<Option<Span>>) -> Result<bool> {
        groups.clear();
        groups.resize(self.groups + 1, None);
        interrupt::check(1 + self.groups)?;
        match self.flat.as_ref().and_then(|flat| flat.run(text, start, groups)) {
            Some(matches) => Ok(matches),
            None => {
                Ok(matcher::run(&self.root, self.groups, text, start)?.map(|found| *groups = found).is_some())
            }
        }
    }

    /// Back references need the groups while they match: the crate has them, with its own preference. Where the two preferences
    /// may differ, the pattern is rejected.
    fn find_by_crate(&self, text: &str, from: usize) -> Result<Option<Vec<Option<Span>>>> {
        if self.root.has_choice() {
            return Err(SqlError::not_built("a regular expression with alternation and back references"));
        }
        self.check_cases(text)?;
        let Some(search) = &self.search else { return Ok(None) };
        let captures = search.captures_from_pos(text, from).map_err(too_complex)?;
        Ok(captures.map(|captures| {
            (0..=self.groups).map(|at| captures.get(at).map(|group| (group.start(), group.end()))).collect()
        }))
    }
}

/// 2201B with PostgreSQL's words.
fn invalid(detail: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_REGULAR_EXPRESSION, format!("invalid regular expression: {detail}"))
}

/// `like_regex` with XQuery's flags: without `s` the dot stops at a newline.
pub fn like_regex(alphabet: Alphabet, pattern: &str, flags: &str, value: &str) -> Result<bool> {
    let has = |flag| flags.contains(flag);
    if has('x') && !has('q') {
        let message = "XQuery \"x\" flag (expanded regular expressions) is not implemented";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    let flags = Flags {
        ignore_case: has('i'),
        dot_excludes_newline: !has('s'),
        line_anchors: has('m'),
        literal: has('q'),
        alphabet,
        ..Flags::default()
    };
    Regex::compile(pattern, flags)?.is_match(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The whole match and its groups, with `|` between; the error's words.
    fn first(pattern: &str, text: &str) -> String {
        let regex = match Regex::compile(pattern, Flags::default()) {
            Ok(regex) => regex,
            Err(error) => return error.message().to_owned(),
        };
        let Some(groups) = regex.find_at(text, 0).unwrap() else { return "no".to_owned() };
        let shown: Vec<&str> = groups.iter().map(|g| g.map_or("-", |(from, to)| &text[from..to])).collect();
        shown.join("|")
    }

    /// Every result is PostgreSQL 15's.
    #[test]
    fn prefers_what_postgres_prefers() {
        for (pattern, text, expected) in [
            ("(a|ab)(c|bcd)", "abcd", "abcd|a|bcd"),
            ("a?(ab)?", "ab", "ab|ab"),
            ("XY*", "XYYYY", "XYYYY"),
            ("XY*?", "XYYYY", "X"),
            ("Y*([0-9]{1,3})", "XY1234Z", "Y123|123"),
            ("Y*?([0-9]{1,3})", "XY1234Z", "Y1|1"),
            ("(?:(.*?)(\\d+)(.*)){1,1}", "abc01234xyz", "abc01234xyz|abc|01234|xyz"),
            ("(.*)(\\d+)(.*)", "abc01234xyz", "abc01234xyz|abc0123|4|xyz"),
            ("(.*?)(\\d+)(.*)", "abc01234xyz", "abc0|abc|0|"),
            ("(a*)*", "aab", "aa|aa"),
            ("(a|b)*", "abab", "abab|b"),
            ("(?=b)b", "ab", "b"),
            ("\\mb", "ab b", "b"),
            ("a||b", "b", "b"),
            ("(", "x", "invalid regular expression: parentheses () not balanced"),
            ("a**", "x", "invalid regular expression: quantifier operand invalid"),
            ("[a", "x", "invalid regular expression: brackets [] not balanced"),
            ("a{2,1}", "x", "invalid regular expression: invalid repetition count(s)"),
            ("(.)\\1", "xyzz", "zz|z"),
        ] {
            assert_eq!(first(pattern, text), expected, "{pattern} on {text}");
        }
        for open in ["(", "(?:", "(?b)\\("] {
            assert!(Regex::compile(&open.repeat(1_000_000), Flags::default()).is_err(), "{open}");
        }
    }
}
