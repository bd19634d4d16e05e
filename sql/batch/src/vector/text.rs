//! Functions of a column of texts and of constants.

use super::Line;
use super::input::Input;
use datafusion::arrow::array::{ArrayRef, AsArray};
use memchr::memmem::Finder;
use sql_functions::text::substring;
use sql_types::types::locale::Ctype;

pub(super) const SAFE: &[Line] = &[
    ("textlen", |input| measured(input, characters)),
    ("bpcharlen", |input| measured(input, |text| characters(text.trim_end_matches(' ')))),
    ("textoctetlen", |input| measured(input, str::len)),
    ("textpos", position),
    ("text_starts_with", starts_with),
    ("lower", |input| lower(input, Ctype::Ascii)),
    ("collated_lower", |input| lower(input, input.constant_ctype(1)?)),
    ("upper", |input| upper(input, Ctype::Ascii)),
    ("collated_upper", |input| upper(input, input.constant_ctype(1)?)),
    ("btrim1", |input| input.parts(|text| Some(text.trim_matches(' ')))),
    ("ltrim1", |input| input.parts(|text| Some(text.trim_start_matches(' ')))),
    ("rtrim1", |input| input.parts(|text| Some(text.trim_end_matches(' ')))),
    ("text_left", left),
    ("text_right", right),
];

pub(super) const FALLIBLE: &[Line] = &[
    ("text_substr", |input| part(input, input.constant_integer(1)?, Some(input.constant_integer(2)?))),
    ("text_substr_no_len", |input| part(input, input.constant_integer(1)?, None)),
    ("split_part", split_part),
    ("replace_text", replace),
    ("textcat", concat),
];

fn characters(text: &str) -> usize {
    if text.is_ascii() { text.len() } else { text.chars().count() }
}

fn measured(input: &Input<'_>, measure: impl Fn(&str) -> usize) -> Option<ArrayRef> {
    let texts = input.texts(0)?;
    Some(input.numbers((0..input.rows).map(|row| measure(texts.value(row)) as i32).collect()))
}

fn position(input: &Input<'_>) -> Option<ArrayRef> {
    let wanted = Finder::new(input.constant_text(1)?);
    measured(input, |text| wanted.find(text.as_bytes()).map_or(0, |at| characters(&text[..at]) + 1))
}

fn starts_with(input: &Input<'_>) -> Option<ArrayRef> {
    let (texts, start) = (input.texts(0)?, input.constant_text(1)?);
    Some(input.booleans(|row| texts.value(row).starts_with(start)))
}

fn lower(input: &Input<'_>, ctype: Ctype) -> Option<ArrayRef> {
    input.rewritten(|text, out| {
        set_lowercase(ctype, text, out);
        Some(())
    })
}

/// Fills an empty buffer.
pub(super) fn set_lowercase(ctype: Ctype, text: &str, out: &mut String) {
    if ctype.is_ascii_for(text) {
        out.push_str(text);
        out.make_ascii_lowercase();
    } else {
        out.extend(text.chars().map(|c| ctype.lower(c)));
    }
}

fn upper(input: &Input<'_>, ctype: Ctype) -> Option<ArrayRef> {
    input.rewritten(|text, out| {
        if ctype.is_ascii_for(text) {
            out.push_str(text);
            out.make_ascii_uppercase();
        } else {
            out.extend(text.chars().map(|c| ctype.upper(c)));
        }
        Some(())
    })
}

fn part(input: &Input<'_>, start: i32, length: Option<i32>) -> Option<ArrayRef> {
    input.parts(|text| substring(text, start, length).ok())
}

fn left(input: &Input<'_>) -> Option<ArrayRef> {
    part(input, 1, Some(input.constant_integer(1).filter(|length| *length >= 0)?))
}

fn right(input: &Input<'_>) -> Option<ArrayRef> {
    let length = input.constant_integer(1).filter(|length| *length >= 0)?;
    input.parts(|text| substring(text, characters(text) as i32 - length + 1, None).ok())
}

fn split_part(input: &Input<'_>) -> Option<ArrayRef> {
    let delimiter = input.constant_text(1).filter(|delimiter| !delimiter.is_empty())?;
    let before = usize::try_from(input.constant_integer(2)?).ok()?.checked_sub(1)?;
    let finder = Finder::new(delimiter);
    input.parts(|text| {
        let mut ends = finder.find_iter(text.as_bytes()).chain([text.len()]);
        let start = match before.checked_sub(1) {
            None => Some(0),
            Some(last) => ends.nth(last).map(|end| end + delimiter.len()),
        };
        Some(start.zip(ends.next()).map_or("", |(start, end)| &text[start..end]))
    })
}

fn replace(input: &Input<'_>) -> Option<ArrayRef> {
    let (old, new) = (input.constant_text(1).filter(|old| !old.is_empty())?, input.constant_text(2)?);
    let finder = Finder::new(old);
    input.rewritten(|text, out| {
        let mut from = 0;
        for at in finder.find_iter(text.as_bytes()) {
            out.extend([&text[from..at], new]);
            from = at + old.len();
            // The scalar kernel checks whether there is memory for a long result.
            if out.len() > crate::size::BATCH_BYTES {
                return None;
            }
        }
        out.push_str(&text[from..]);
        Some(())
    })
}

fn concat(input: &Input<'_>) -> Option<ArrayRef> {
    let [a, b] = input.args else { return None };
    let (first, second) = (a.array.as_string_view_opt()?, b.array.as_string_view_opt()?);
    let mut out = String::new();
    input.built(|row, builder| {
        out.clear();
        out.extend([first.value(a.row(row)), second.value(b.row(row))]);
        builder.append_value(&out);
        Some(())
    })
}
