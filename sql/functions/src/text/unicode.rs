//! Unicode normal forms and `unistr`.

use crate::args::{invalid, text};
use crate::{KernelContext, Table};
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};
use unicode_normalization::UnicodeNormalization;

/// The text in a normal form: NFC, NFD, NFKC, NFKD.
fn normal(value: &str, form: &str) -> Result<String> {
    Ok(match form.to_ascii_uppercase().as_str() {
        "NFC" => value.nfc().collect(),
        "NFD" => value.nfd().collect(),
        "NFKC" => value.nfkc().collect(),
        "NFKD" => value.nfkd().collect(),
        _ => return Err(invalid(format!("invalid normalization form: {form}"))),
    })
}

fn unistr(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let value = text(&args[0])?;
    let malformed = || {
        SqlError::new(SqlState::SYNTAX_ERROR, "invalid Unicode escape")
            .with_hint("Unicode escapes must be \\XXXX, \\+XXXXXX, \\uXXXX, or \\UXXXXXXXX.")
    };
    let pair = || SqlError::new(SqlState::SYNTAX_ERROR, "invalid Unicode surrogate pair");
    let mut out = String::new();
    let mut rest = value;
    let mut high: Option<u32> = None;
    while let Some(c) = rest.chars().next() {
        let after = &rest[c.len_utf8()..];
        if c != '\\' || after.starts_with('\\') {
            if high.is_some() {
                return Err(pair());
            }
            out.push(c);
            rest = if c == '\\' { &after[1..] } else { after };
            continue;
        }
        let (skipped, digits) = match after.as_bytes().first() {
            Some(b'u') => (1, 4),
            Some(b'U') => (1, 8),
            Some(b'+') => (1, 6),
            _ => (0, 4),
        };
        let number =
            after.get(skipped..skipped + digits).filter(|d| d.bytes().all(|b| b.is_ascii_hexdigit()));
        let code = number.and_then(|d| u32::from_str_radix(d, 16).ok()).ok_or_else(malformed)?;
        rest = &after[skipped + digits..];
        let code = match (high.take(), code) {
            (None, 0xd800..=0xdbff) => {
                high = Some(code);
                continue;
            }
            (Some(high), 0xdc00..=0xdfff) => 0x10000 + ((high - 0xd800) << 10) + (code - 0xdc00),
            (None, 0xdc00..=0xdfff) | (Some(_), _) => return Err(pair()),
            (None, code) => code,
        };
        let known = char::from_u32(code).filter(|c| *c != '\0');
        out.push(known.ok_or_else(|| invalid(format!("invalid Unicode code point: {code:04X}")))?);
    }
    if high.is_some() { Err(pair()) } else { Ok(Datum::text(out)) }
}

pub(super) const TABLE: Table = &[
    ("unicode_normalize_func", |_, args| Ok(Datum::text(normal(text(&args[0])?, text(&args[1])?)?))),
    ("unicode_is_normalized", |_, args| {
        let value = text(&args[0])?;
        Ok(Datum::Bool(normal(value, text(&args[1])?)? == value))
    }),
    ("unistr", unistr),
];
