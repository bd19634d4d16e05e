//! LIKE and ILIKE.

use super::args::{bytes, text};
use super::{KernelContext, Table};
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState, interrupt};

/// Bytes of a value that a part of a pattern matches before it fails.
const LONG_MATCH: usize = 16;

/// Whether a value matches a LIKE pattern over bytes; 22025 for a pattern that ends in its escape. `width` says how many
/// bytes `_` takes.
fn like_bytes(value: &[u8], pattern: &[u8], width: fn(&[u8]) -> usize) -> Result<bool> {
    let (mut v, mut p) = (0, 0);
    // The backtracking position: after the last `%`, one character further into the value.
    let mut retry: Option<(usize, usize)> = None;
    loop {
        let matched = match pattern.get(p) {
            None => v == value.len(),
            Some(b'%') => {
                retry = Some((v, p + 1));
                p += 1;
                continue;
            }
            Some(b'_') if v < value.len() => {
                v += width(&value[v..]);
                p += 1;
                continue;
            }
            Some(b'_') => false,
            Some(first) => {
                let escaped = *first == b'\\';
                let literal = if escaped { pattern.get(p + 1) } else { Some(first) };
                let Some(literal) = literal else {
                    // Only a pattern that still has a value to match, or follows a `%`, is rejected.
                    if v >= value.len() && retry.is_none_or(|(from, at)| at != p || from >= value.len()) {
                        return Ok(false);
                    }
                    return Err(ends_in_escape());
                };
                if value.get(v) == Some(literal) {
                    v += 1;
                    p += 1 + usize::from(escaped);
                    continue;
                }
                false
            }
        };
        if matched {
            return Ok(true);
        }
        match retry {
            Some((from, pattern_at)) if from < value.len() => {
                // Only the retries of long partial matches take more than linear time.
                if v - from > LONG_MATCH {
                    interrupt::check(v - from)?;
                }
                let mut next = from + width(&value[from..]);
                if let Some(literal) =
                    pattern.get(pattern_at).filter(|byte| !matches!(**byte, b'%' | b'_' | b'\\'))
                {
                    next += value[next..].iter().take_while(|byte| *byte != literal).count();
                }
                retry = Some((next, pattern_at));
                (v, p) = (next, pattern_at);
            }
            _ => return Ok(false),
        }
    }
}

pub(super) fn ends_in_escape() -> SqlError {
    SqlError::new(SqlState::INVALID_ESCAPE_SEQUENCE, "LIKE pattern must not end with escape character")
}

/// Bytes of the UTF-8 character at the start; 1 for a byte that starts none.
fn character_width(bytes: &[u8]) -> usize {
    match bytes.first() {
        Some(0xc0..=0xdf) => 2,
        Some(0xe0..=0xef) => 3,
        Some(0xf0..=0xf7) => 4,
        _ => 1,
    }
    .min(bytes.len())
}

/// Whether `value LIKE pattern`, with backslash as the escape.
pub fn like(value: &str, pattern: &str) -> Result<bool> {
    like_bytes(value.as_bytes(), pattern.as_bytes(), character_width)
}

fn like_args(_: &KernelContext<'_>, args: &[Datum]) -> Result<bool> {
    like(text(&args[0])?, text(&args[1])?)
}

fn ilike_args(cx: &KernelContext<'_>, args: &[Datum]) -> Result<bool> {
    super::collation::matches(args, super::collation::call_ctype(cx)?)
}

fn bytea_like(_: &KernelContext<'_>, args: &[Datum]) -> Result<bool> {
    like_bytes(bytes(&args[0])?, bytes(&args[1])?, |_| 1)
}

/// `pattern ESCAPE e`: the pattern with backslash for its escape.
fn like_escape(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (pattern, escape) = (text(&args[0])?, text(&args[1])?);
    let mut chars = escape.chars();
    let escape = match (chars.next(), chars.next()) {
        (None, _) => return Ok(Datum::text(pattern.replace('\\', "\\\\"))),
        (Some(c), None) => c,
        _ => {
            return Err(SqlError::new(SqlState::INVALID_ESCAPE_SEQUENCE, "invalid escape string")
                .with_hint("Escape string must be empty or one character."));
        }
    };
    if escape == '\\' {
        return Ok(args[0].clone());
    }
    let mut out = String::new();
    let mut escaped = false;
    for c in pattern.chars() {
        match c {
            c if c == escape && !escaped => {
                out.push('\\');
                escaped = true;
                continue;
            }
            '\\' if !escaped => out.push_str("\\\\"),
            c => out.push(c),
        }
        escaped = false;
    }
    Ok(Datum::text(out))
}

fn like_escape_bytea(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (pattern, escape) = (bytes(&args[0])?, bytes(&args[1])?);
    let mut out = Vec::with_capacity(pattern.len());
    let escape = match escape {
        [] => None,
        [byte] => Some(*byte),
        _ => {
            return Err(SqlError::new(SqlState::INVALID_ESCAPE_SEQUENCE, "invalid escape string")
                .with_hint("Escape string must be empty or one character."));
        }
    };
    let mut escaped = false;
    for byte in pattern {
        match byte {
            byte if Some(*byte) == escape && !escaped => {
                out.push(b'\\');
                escaped = true;
                continue;
            }
            b'\\' if !escaped => out.extend_from_slice(b"\\\\"),
            byte => out.push(*byte),
        }
        escaped = false;
    }
    Ok(Datum::Bytes(out.into()))
}

macro_rules! test {
    ($yes:literal, $no:literal, $of:expr) => {
        [
            ($yes, |cx, args| {
                let of: fn(&KernelContext<'_>, &[Datum]) -> Result<bool> = $of;
                Ok(Datum::Bool(of(cx, args)?))
            }),
            ($no, |cx, args| {
                let of: fn(&KernelContext<'_>, &[Datum]) -> Result<bool> = $of;
                Ok(Datum::Bool(!of(cx, args)?))
            }),
        ]
    };
}

const TESTS: [[(&str, super::ScalarFn); 2]; 5] = [
    test!("textlike", "textnlike", like_args),
    test!("namelike", "namenlike", like_args),
    test!("texticlike", "texticnlike", ilike_args),
    test!("nameiclike", "nameicnlike", ilike_args),
    test!("bytealike", "byteanlike", bytea_like),
];

pub const TABLE: Table = &[
    TESTS[0][0],
    TESTS[0][1],
    TESTS[1][0],
    TESTS[1][1],
    TESTS[2][0],
    TESTS[2][1],
    TESTS[3][0],
    TESTS[3][1],
    TESTS[4][0],
    TESTS[4][1],
    ("like_escape", like_escape),
    ("like_escape_bytea", like_escape_bytea),
];
