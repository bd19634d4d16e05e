//! Functions over regular expressions: the operators, `regexp_…`, `substring`, SIMILAR TO.

use super::args::{int4, invalid, text};
use super::collation::call_ctype;
use super::set::{Rows, SetTable};
use super::{KernelContext, Table};
use sql_types::regex::{Alphabet, Flags, Regex, Span};
use sql_types::registry::ProcRow;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState, memory};
use std::sync::Arc;

/// Whether a function matches a regular expression or an ILIKE pattern, and so reads `KernelContext::collation`.
pub fn takes_pattern(function: &ProcRow) -> bool {
    match function.name {
        "substring" => function.args.get(1) == Some(&Oid::TEXT),
        "replace" | "split_part" => function.args.first() == Some(&Oid::CITEXT),
        name => name.contains("regex") || name.ends_with("iclike") || name.ends_with("icnlike"),
    }
}

fn alphabet(cx: &KernelContext<'_>) -> Result<Alphabet> {
    call_ctype(cx).map(Alphabet::of)
}

fn compile(cx: &KernelContext<'_>, pattern: &Datum, flags: Flags) -> Result<Arc<Regex>> {
    Regex::compile(text(pattern)?, Flags { alphabet: alphabet(cx)?, ..flags })
}

/// A pattern with an options argument, where `g` is read apart.
struct Options {
    flags: Flags,
    global: bool,
}

fn options(letters: &str) -> Result<Options> {
    let mut found = Options { flags: Flags::default(), global: false };
    for letter in letters.chars() {
        match letter {
            'g' => found.global = true,
            letter if found.flags.set(letter) => {}
            letter => return Err(invalid(format!("invalid regular expression option: \"{letter}\""))),
        }
    }
    Ok(found)
}

/// Options of a function that gives one result whatever the number of matches.
fn options_without_global(letters: Option<&Datum>, function: &str) -> Result<Flags> {
    let found = options(letters.map(text).transpose()?.unwrap_or(""))?;
    if found.global {
        return Err(invalid(format!("{function}() does not support the \"global\" option")));
    }
    Ok(found.flags)
}

fn matches(cx: &KernelContext<'_>, args: &[Datum], ignore_case: bool) -> Result<bool> {
    compile(cx, &args[1], Flags { ignore_case, ..Flags::default() })?.is_match(text(&args[0])?)
}

/// The matches of a text from a position on, left to right; an empty one moves the search by a character.
struct Matches<'t> {
    regex: Arc<Regex>,
    text: &'t str,
    next: Option<usize>,
}

type Groups = Vec<Option<Span>>;

impl<'t> Matches<'t> {
    fn new(regex: Arc<Regex>, text: &'t str, from: usize) -> Matches<'t> {
        Matches { regex, text, next: (from <= text.len()).then_some(from) }
    }
}

impl Iterator for Matches<'_> {
    type Item = Result<(Span, Groups)>;

    fn next(&mut self) -> Option<Self::Item> {
        let groups = match self.regex.find_at(self.text, self.next?) {
            Err(error) => {
                self.next = None;
                return Some(Err(error));
            }
            Ok(groups) => groups,
        };
        let Some((groups, whole)) = groups.and_then(|g| g[0].map(|whole| (g, whole))) else {
            self.next = None;
            return None;
        };
        self.next = behind(self.text, whole);
        Some(Ok((whole, groups)))
    }
}

/// Where the search goes on after a match.
fn behind(text: &str, (start, end): Span) -> Option<usize> {
    if start == end { text[end..].chars().next().map(|c| end + c.len_utf8()) } else { Some(end) }
}

/// The byte position of a character counted from 1; the length for one after the end.
fn place(text: &str, start: i32) -> usize {
    let skipped = usize::try_from(start - 1).unwrap_or(0);
    match text.char_indices().nth(skipped) {
        Some((at, _)) => at,
        None if text.chars().count() == skipped => text.len(),
        None => text.len() + 1,
    }
}

/// A numeric argument with a minimum.
fn at_least(args: &[Datum], at: usize, min: i32, name: &str, default: i32) -> Result<i32> {
    let value = args.get(at).map(int4).transpose()?.unwrap_or(default);
    if value < min {
        return Err(invalid(format!("invalid value for parameter \"{name}\": {value}")));
    }
    Ok(value)
}

/// The groups of a match as an array, or the whole match without groups.
fn as_array(text: &str, groups: &Groups) -> Result<Datum> {
    let shown = if groups.len() > 1 { &groups[1..] } else { &groups[..] };
    let _memory = memory::reserve(shown.iter().flatten().map(|(from, to)| to - from).sum())?;
    Ok(Datum::array(Oid::TEXT, shown.iter().map(|span| part(text, *span)).collect()))
}

fn part(text: &str, span: Option<Span>) -> Datum {
    span.map_or(Datum::Null, |(from, to)| Datum::text(&text[from..to]))
}

/// `substring(text from pattern)`: the first group, or the whole match without one.
fn substring(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let value = text(&args[0])?;
    let regex = compile(cx, &args[1], Flags::default())?;
    let Some(groups) = regex.find_at(value, 0)? else { return Ok(Datum::Null) };
    Ok(part(value, groups[usize::from(groups.len() > 1)]))
}

/// `substring(text similar pattern escape e)`.
pub(super) fn substring_similar(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let pattern = similar(text(&args[1])?, Some(text(&args[2])?))?;
    substring(cx, &[args[0].clone(), Datum::text(pattern)])
}

pub(super) fn regexp_match(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let flags = options_without_global(args.get(2), "regexp_match").map_err(|e| {
        if e.message().contains("global") {
            e.with_hint("Use the regexp_matches function instead.")
        } else {
            e
        }
    })?;
    let value = text(&args[0])?;
    let found = compile(cx, &args[1], flags)?.find_at(value, 0)?;
    found.map_or(Ok(Datum::Null), |groups| as_array(value, &groups))
}

pub(super) fn regexp_matches(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Rows> {
    let options = options(args.get(2).map(text).transpose()?.unwrap_or(""))?;
    let value = text(&args[0])?;
    let found = Matches::new(compile(cx, &args[1], options.flags)?, value, 0);
    let limit = if options.global { usize::MAX } else { 1 };
    let rows = memory::collect(found.take(limit).map(|found| as_array(value, &found?.1)))?;
    Ok(super::set::rows(rows))
}

/// The parts between matches. An empty match splits only inside the text, and never right after another match.
pub(super) fn split(cx: &KernelContext<'_>, args: &[Datum], function: &str) -> Result<Vec<Datum>> {
    let flags = options_without_global(args.get(2), function)?;
    let value = text(&args[0])?;
    let mut from = 0;
    let matches = Matches::new(compile(cx, &args[1], flags)?, value, 0);
    let parts = matches.filter_map(|found| match found {
        Ok(((start, end), _)) if start < value.len() && end > from => {
            Some(Ok(Datum::text(&value[std::mem::replace(&mut from, end)..start])))
        }
        other => other.err().map(Err),
    });
    let mut parts = memory::collect(parts)?;
    parts.push(Datum::text(&value[from..]));
    Ok(parts)
}

fn count(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let start = at_least(args, 2, 1, "start", 1)?;
    let flags = options_without_global(args.get(3), "regexp_count")?;
    let value = text(&args[0])?;
    let mut count = 0;
    for found in Matches::new(compile(cx, &args[1], flags)?, value, place(value, start)) {
        found?;
        count += 1;
    }
    Ok(Datum::Int4(count))
}

/// The n-th match from `start`; the span of a group, or of the whole for group 0.
fn nth(regex: &Arc<Regex>, value: &str, start: i32, n: i32, group: i32) -> Result<Option<Span>> {
    let mut found = (1..).zip(Matches::new(regex.clone(), value, place(value, start)));
    let found = found.find(|(number, found)| *number == n || found.is_err());
    let Some((whole, groups)) = found.map(|(_, found)| found).transpose()? else { return Ok(None) };
    // A pattern without groups counts as one.
    if group == 1 && groups.len() == 1 {
        return Ok(Some(whole));
    }
    Ok(groups.get(group as usize).copied().flatten())
}

fn instr(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let start = at_least(args, 2, 1, "start", 1)?;
    let n = at_least(args, 3, 1, "n", 1)?;
    let end = at_least(args, 4, 0, "endoption", 0)?;
    if end > 1 {
        return Err(invalid(format!("invalid value for parameter \"endoption\": {end}")));
    }
    let group = at_least(args, 6, 0, "subexpr", 0)?;
    let flags = options_without_global(args.get(5), "regexp_instr")?;
    let value = text(&args[0])?;
    let span = nth(&compile(cx, &args[1], flags)?, value, start, n, group)?;
    Ok(Datum::Int4(
        span.map_or(0, |(from, to)| value[..if end == 1 { to } else { from }].chars().count() as i32 + 1),
    ))
}

fn substr(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let start = at_least(args, 2, 1, "start", 1)?;
    let n = at_least(args, 3, 1, "n", 1)?;
    let group = at_least(args, 5, 0, "subexpr", 0)?;
    let flags = options_without_global(args.get(4), "regexp_substr")?;
    let value = text(&args[0])?;
    Ok(part(value, nth(&compile(cx, &args[1], flags)?, value, start, n, group)?))
}

fn like(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let flags = options_without_global(args.get(2), "regexp_like")?;
    compile(cx, &args[1], flags)?.is_match(text(&args[0])?).map(Datum::Bool)
}

pub(super) fn replace_with_options(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let letters = args.get(3).map(text).transpose()?.unwrap_or("");
    Replacer::new(alphabet(cx)?, text(&args[1])?, text(&args[2])?, letters)?.replaced(text(&args[0])?, 0)
}

/// `regexp_replace(text, pattern, replacement, start [, n [, flags]])`; n = 0 replaces every match.
fn replace_from(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let start = at_least(args, 3, 1, "start", 1)?;
    let n = at_least(args, 4, 0, "n", 1)?;
    let options = options(args.get(5).map(text).transpose()?.unwrap_or(""))?;
    let (value, regex) = (text(&args[0])?, compile(cx, &args[1], options.flags)?);
    let only = (n > 0).then_some(n);
    Replacer { regex, replacement: text(&args[2])?, only, groups: vec![] }
        .replaced(value, place(value, start))
}

/// `regexp_replace` with one pattern and replacement, for any number of texts.
pub struct Replacer<'a> {
    regex: Arc<Regex>,
    replacement: &'a str,
    /// The match that is replaced, counted from 1; `None`: all.
    only: Option<i32>,
    groups: Groups,
}

impl<'a> Replacer<'a> {
    /// Fails on a malformed pattern and on a letter that is not an option.
    pub fn new(
        alphabet: Alphabet,
        pattern: &str,
        replacement: &'a str,
        letters: &str,
    ) -> Result<Replacer<'a>> {
        if letters.starts_with(|c: char| c.is_ascii_digit()) {
            return Err(invalid(format!("invalid regular expression option: \"{}\"", &letters[..1])).with_hint(
                "If you meant to use regexp_replace() with a start parameter, cast the fourth argument to integer explicitly.",
            ));
        }
        let Options { flags, global } = options(letters)?;
        let regex = Regex::compile(pattern, Flags { alphabet, ..flags })?;
        Ok(Replacer { regex, replacement, only: (!global).then_some(1), groups: vec![] })
    }

    /// Appends `value` with the matches replaced that begin at byte `start` or later.
    pub fn write(&mut self, value: &str, start: usize, out: &mut String) -> Result<()> {
        let (mut next, mut written, mut count) = ((start <= value.len()).then_some(start), 0, 0);
        while let Some(from) = next.filter(|_| self.only != Some(count))
            && self.regex.find_into(value, from, &mut self.groups)?
            && let Some(whole) = self.groups[0]
        {
            count += 1;
            if self.only.is_none_or(|only| only == count) {
                memory::append(out, &value[written..whole.0])?;
                put_replacement(out, self.replacement, value, &self.groups)?;
                written = whole.1;
            }
            next = behind(value, whole);
        }
        memory::append(out, &value[written..])
    }

    fn replaced(mut self, value: &str, start: usize) -> Result<Datum> {
        let mut out = String::new();
        self.write(value, start, &mut out)?;
        memory::copy_text(&out)
    }
}

/// `\1` to `\9` are groups, `\&` the whole match, `\\` a backslash.
fn put_replacement(out: &mut String, replacement: &str, value: &str, groups: &Groups) -> Result<()> {
    let group = |number: u8| {
        groups.get(usize::from(number)).copied().flatten().map_or("", |(from, to)| &value[from..to])
    };
    let mut rest = replacement;
    while let Some((literal, escaped)) = rest.split_once('\\') {
        let (text, consumed) = match escaped.bytes().next() {
            Some(b'&') => (group(0), 1),
            Some(digit @ b'1'..=b'9') => (group(digit - b'0'), 1),
            Some(b'\\') => ("\\", 1),
            _ => ("\\", 0),
        };
        memory::append(out, literal)?;
        memory::append(out, text)?;
        rest = &escaped[consumed..];
    }
    memory::append(out, rest)
}

/// A SIMILAR TO pattern as a regular expression. Without an escape nothing escapes.
fn similar(pattern: &str, escape: Option<&str>) -> Result<String> {
    let mut chars = escape.unwrap_or("\\").chars();
    let (escape, None) = (chars.next(), chars.next()) else {
        return Err(SqlError::new(SqlState::INVALID_ESCAPE_SEQUENCE, "invalid escape string")
            .with_hint("Escape string must be empty or one character."));
    };
    let mut out = String::from("^(?:");
    let (mut escaped, mut in_class, mut quotes) = (false, false, 0);
    for c in pattern.chars() {
        match c {
            '"' if escaped && !in_class => {
                // `e"` parts the pattern in three: the middle one is what `substring` hands out.
                out.push_str(match quotes {
                    0 => "){1,1}?(",
                    1 => "){1,1}(?:",
                    _ => {
                        return Err(SqlError::new(
                            SqlState::INVALID_USE_OF_ESCAPE_CHARACTER,
                            "SQL regular expression may not contain more than two escape-double-quote separators",
                        ));
                    }
                });
                quotes += 1;
                escaped = false;
            }
            c if escaped => {
                out.extend(['\\', c]);
                escaped = false;
            }
            c if Some(c) == escape => escaped = true,
            c if in_class => {
                if c == '\\' {
                    out.push('\\');
                }
                out.push(c);
                in_class = c != ']';
            }
            '[' => {
                out.push('[');
                in_class = true;
            }
            '%' => out.push_str(".*"),
            '_' => out.push('.'),
            '(' => out.push_str("(?:"),
            '\\' | '.' | '^' | '$' => out.extend(['\\', c]),
            c => out.push(c),
        }
    }
    out.push_str(")$");
    Ok(out)
}

fn similar_to_escape(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(Datum::text(similar(text(&args[0])?, args.get(1).map(text).transpose()?)?))
}

/// The older function: a null escape means a backslash.
fn similar_escape(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let Datum::Text(pattern) = &args[0] else { return Ok(Datum::Null) };
    let escape = if args[1].is_null() { None } else { Some(text(&args[1])?) };
    Ok(Datum::text(similar(pattern, escape)?))
}

pub(crate) const TABLE: Table = &[
    ("textregexeq", |cx, args| matches(cx, args, false).map(Datum::Bool)),
    ("textregexne", |cx, args| matches(cx, args, false).map(|found| Datum::Bool(!found))),
    ("texticregexeq", |cx, args| matches(cx, args, true).map(Datum::Bool)),
    ("texticregexne", |cx, args| matches(cx, args, true).map(|found| Datum::Bool(!found))),
    ("nameregexeq", |cx, args| matches(cx, args, false).map(Datum::Bool)),
    ("nameregexne", |cx, args| matches(cx, args, false).map(|found| Datum::Bool(!found))),
    ("nameicregexeq", |cx, args| matches(cx, args, true).map(Datum::Bool)),
    ("nameicregexne", |cx, args| matches(cx, args, true).map(|found| Datum::Bool(!found))),
    ("textregexsubstr", substring),
    ("textregexreplace_noopt", replace_with_options),
    ("textregexreplace", replace_with_options),
    ("textregexreplace_extended", replace_from),
    ("textregexreplace_extended_no_flags", replace_from),
    ("textregexreplace_extended_no_n", replace_from),
    ("regexp_match", regexp_match),
    ("regexp_match_no_flags", regexp_match),
    ("regexp_split_to_array", |cx, args| {
        Ok(Datum::array(Oid::TEXT, split(cx, args, "regexp_split_to_array")?))
    }),
    ("regexp_split_to_array_no_flags", |cx, args| {
        Ok(Datum::array(Oid::TEXT, split(cx, args, "regexp_split_to_array")?))
    }),
    ("regexp_count", count),
    ("regexp_count_no_flags", count),
    ("regexp_count_no_start", count),
    ("regexp_instr", instr),
    ("regexp_instr_no_subexpr", instr),
    ("regexp_instr_no_flags", instr),
    ("regexp_instr_no_endoption", instr),
    ("regexp_instr_no_n", instr),
    ("regexp_instr_no_start", instr),
    ("regexp_like", like),
    ("regexp_like_no_flags", like),
    ("regexp_substr", substr),
    ("regexp_substr_no_subexpr", substr),
    ("regexp_substr_no_flags", substr),
    ("regexp_substr_no_n", substr),
    ("regexp_substr_no_start", substr),
    ("similar_to_escape_1", similar_to_escape),
    ("similar_to_escape_2", similar_to_escape),
    ("similar_escape", similar_escape),
];

pub(crate) const SETS: SetTable = &[
    ("regexp_matches", regexp_matches),
    ("regexp_matches_no_flags", regexp_matches),
    ("regexp_split_to_table", |cx, args| Ok(super::set::rows(split(cx, args, "regexp_split_to_table")?))),
    ("regexp_split_to_table_no_flags", |cx, args| {
        Ok(super::set::rows(split(cx, args, "regexp_split_to_table")?))
    }),
];
