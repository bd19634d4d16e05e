//! LIKE and regular expressions over a column, with one pattern that is read once.

use super::Line;
use super::input::Input;
use super::text::set_lowercase;
use datafusion::arrow::array::ArrayRef;
use memchr::memmem::Finder;
use sql_functions::pattern::like;
use sql_functions::regexp::Replacer;
use sql_types::regex::{Alphabet, Flags, Regex};
use std::sync::Arc;

pub(super) const SAFE: &[Line] = &[
    ("textlike", |input| is_like(input, true)),
    ("textnlike", |input| is_like(input, false)),
    ("texticlike", |input| is_like_in_any_case(input, true)),
    ("texticnlike", |input| is_like_in_any_case(input, false)),
];

pub(super) const FALLIBLE: &[Line] = &[
    ("textregexeq", |input| matches(input, Flags::default(), true)),
    ("textregexne", |input| matches(input, Flags::default(), false)),
    ("texticregexeq", |input| matches(input, any_case(), true)),
    ("texticregexne", |input| matches(input, any_case(), false)),
    ("textregexsubstr", matched_part),
    ("textregexreplace_noopt", |input| replace(input, "")),
    ("textregexreplace", |input| replace(input, input.constant_text(3)?)),
];

fn is_like(input: &Input<'_>, wanted: bool) -> Option<ArrayRef> {
    let (texts, pattern) = (input.texts(0)?, input.constant_text(1)?);
    match Literals::new(pattern) {
        Some(literals) => {
            Some(input.booleans(|row| literals.match_whole(texts.value(row).as_bytes()) == wanted))
        }
        None => input.tested(|row| Some(like(texts.value(row), pattern).ok()? == wanted)),
    }
}

fn is_like_in_any_case(input: &Input<'_>, wanted: bool) -> Option<ArrayRef> {
    let ctype = input.letters.simple_ctype()?;
    let (texts, pattern) = (input.texts(0)?, ctype.lowercase(input.constant_text(1)?));
    let (literals, mut lower) = (Literals::new(&pattern), String::new());
    input.tested(|row| {
        lower.clear();
        set_lowercase(ctype, texts.value(row), &mut lower);
        let found = match &literals {
            Some(literals) => literals.match_whole(lower.as_bytes()),
            None => like(&lower, &pattern).ok()?,
        };
        Some(found == wanted)
    })
}

/// A pattern of literals between `%`.
struct Literals<'p> {
    first: &'p [u8],
    middle: Vec<Finder<'p>>,
    /// `None`: the pattern has no `%`, and `first` is all of it.
    last: Option<&'p [u8]>,
}

impl<'p> Literals<'p> {
    /// `None` for a pattern with `_` or an escape.
    fn new(pattern: &'p str) -> Option<Literals<'p>> {
        if pattern.contains(['_', '\\']) {
            return None;
        }
        let mut literals = pattern.split('%').map(str::as_bytes);
        let first = literals.next().unwrap_or_default();
        let last = literals.next_back();
        let middle = literals.filter(|literal| !literal.is_empty()).map(Finder::new).collect();
        Some(Literals { first, middle, last })
    }

    fn match_whole(&self, value: &[u8]) -> bool {
        let Some(last) = self.last else { return value == self.first };
        // Comparing no bytes would still be a call.
        let rest = if self.first.is_empty() { Some(value) } else { value.strip_prefix(self.first) };
        let rest = if last.is_empty() { rest } else { rest.and_then(|rest| rest.strip_suffix(last)) };
        let Some(mut rest) = rest else { return false };
        for literal in &self.middle {
            let Some(at) = literal.find(rest) else { return false };
            rest = &rest[at + literal.needle().len()..];
        }
        true
    }
}

fn any_case() -> Flags {
    Flags { ignore_case: true, ..Flags::default() }
}

fn compiled(input: &Input<'_>, flags: Flags) -> Option<Arc<Regex>> {
    Regex::compile(input.constant_text(1)?, Flags { alphabet: Alphabet::of(input.letters), ..flags }).ok()
}

fn matches(input: &Input<'_>, flags: Flags, wanted: bool) -> Option<ArrayRef> {
    let (texts, regex) = (input.texts(0)?, compiled(input, flags)?);
    input.tested(|row| {
        input.cancel.check().ok()?;
        Some(regex.is_match(texts.value(row)).ok()? == wanted)
    })
}

/// The first group, or the whole match without one.
fn matched_part(input: &Input<'_>) -> Option<ArrayRef> {
    let (texts, regex) = (input.texts(0)?, compiled(input, Flags::default())?);
    let mut groups = vec![];
    input.built(|row, builder| {
        input.cancel.check().ok()?;
        let text = texts.value(row);
        let found = regex.find_into(text, 0, &mut groups).ok()?;
        let span = if found { groups[usize::from(groups.len() > 1)] } else { None };
        builder.append_option(span.map(|(from, to)| &text[from..to]));
        Some(())
    })
}

fn replace(input: &Input<'_>, options: &str) -> Option<ArrayRef> {
    let mut replacer =
        Replacer::new(Alphabet::of(input.letters), input.constant_text(1)?, input.constant_text(2)?, options)
            .ok()?;
    input.rewritten(|text, out| {
        input.cancel.check().ok()?;
        replacer.write(text, 0, out).ok()
    })
}
