//! LIKE and the searches for substrings under a nondeterministic collation, by the rules of PostgreSQL 18.
//!
//! Equal texts can differ in length, so a search compares the wanted text with every substring that begins at a position.

use super::definition;
use crate::KernelContext;
use crate::args::{oid, text};
use crate::locale::Language;
use crate::pattern::ends_in_escape;
use sql_types::types::Datum;
use sql_types::{Oid, Result, interrupt};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// The equality of a nondeterministic collation.
pub(crate) struct Matcher(Arc<Language>);

impl Matcher {
    /// Returns `None` if the call's arguments are equal only with the same bytes.
    #[inline]
    pub(crate) fn of_call(cx: &KernelContext<'_>) -> Result<Option<Matcher>> {
        cx.collation.map_or(Ok(None), |collation| Matcher::of(cx, collation))
    }

    fn of(cx: &KernelContext<'_>, collation: Oid) -> Result<Option<Matcher>> {
        match definition(cx, collation)? {
            collation if collation.deterministic => Ok(None),
            collation => Ok(Language::of(collation.collate)?.map(Matcher)),
        }
    }

    pub(crate) fn are_equal(&self, left: &str, right: &str) -> bool {
        self.0.collator.compare(left, right).is_eq()
    }

    /// The ends of the substrings that begin at `start` and equal `wanted`, in ascending order. The first may be `start` itself.
    fn ends(&self, value: &str, start: usize, wanted: &str) -> Result<Vec<usize>> {
        let mut ends = vec![];
        for end in boundaries(value, start) {
            interrupt::check(end - start + wanted.len())?;
            if self.are_equal(&value[start..end], wanted) {
                ends.push(end);
            }
        }
        Ok(ends)
    }

    /// The first substring from `from` on that equals `wanted`, as long as it can be. It is never empty.
    pub(crate) fn find(&self, value: &str, from: usize, wanted: &str) -> Result<Option<Range<usize>>> {
        for start in boundaries(value, from) {
            if let Some(end) = self.ends(value, start, wanted)?.pop().filter(|end| *end > start) {
                return Ok(Some(start..end));
            }
        }
        Ok(None)
    }

    /// The texts between the matches of a delimiter.
    pub(crate) fn split<'v>(&self, value: &'v str, delimiter: &str) -> Result<Vec<&'v str>> {
        let (mut parts, mut from) = (vec![], 0);
        while let Some(found) = self.find(value, from, delimiter)? {
            parts.push(&value[from..found.start]);
            from = found.end;
        }
        parts.push(&value[from..]);
        Ok(parts)
    }

    /// `_` takes one character, and each run of literals a substring that equals it.
    fn like(&self, value: &str, mut pattern: &str) -> Result<bool> {
        // The positions at which a match of the pattern so far can end.
        let mut reached = BTreeSet::from([0]);
        while let Some(&first) = reached.first() {
            interrupt::check(reached.len())?;
            if let Some(rest) = pattern.strip_prefix('%') {
                (reached, pattern) = (boundaries(value, first).collect(), rest);
            } else if let Some(rest) = pattern.strip_prefix('_') {
                reached = reached.iter().filter_map(|at| boundaries(value, *at).nth(1)).collect();
                pattern = rest;
            } else if pattern.is_empty() {
                return Ok(reached.contains(&value.len()));
            } else if first == value.len() {
                break;
            } else {
                let (literal, rest) = split_literal(pattern)?;
                (reached, pattern) = (self.behind(value, &reached, &literal, rest)?, rest);
            }
        }
        Ok(false)
    }

    /// The positions behind a literal that begins at one of `starts`. Those that cannot help the `rest` of the pattern are left out.
    fn behind(
        &self,
        value: &str,
        starts: &BTreeSet<usize>,
        literal: &str,
        rest: &str,
    ) -> Result<BTreeSet<usize>> {
        let mut ends = BTreeSet::new();
        for &start in starts.range(..value.len()) {
            if rest.is_empty() {
                interrupt::check(value.len() - start)?;
                ends.extend(self.are_equal(&value[start..], literal).then_some(value.len()));
            } else if !rest.starts_with('%') || ends.first().is_none_or(|end| start < *end) {
                ends.extend(self.ends(value, start, literal)?);
            }
        }
        Ok(ends)
    }
}

/// The positions between characters from `start` on, with the end of the text.
fn boundaries(value: &str, start: usize) -> impl Iterator<Item = usize> {
    (start..=value.len()).filter(move |at| value.is_char_boundary(*at))
}

/// The characters before the first wildcard, without their escapes, and the rest of the pattern.
fn split_literal(pattern: &str) -> Result<(String, &str)> {
    let (mut literal, mut chars) = (String::new(), pattern.chars());
    while !chars.as_str().starts_with(['%', '_'])
        && let Some(next) = chars.next()
    {
        literal.push(if next == '\\' { chars.next().ok_or_else(ends_in_escape)? } else { next });
    }
    Ok((literal, chars.as_str()))
}

/// `collated_like(value, pattern, collation)`.
pub(super) fn like(cx: &KernelContext<'_>, args: &[Datum]) -> Result<bool> {
    let (value, pattern) = (text(&args[0])?, text(&args[1])?);
    match Matcher::of(cx, oid(&args[2])?)? {
        Some(matcher) => matcher.like(value, pattern),
        None => crate::pattern::like(value, pattern),
    }
}
