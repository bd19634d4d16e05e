//! Quoting, and reading what was quoted: `quote_ident`, `quote_literal`, `parse_ident`.

use crate::args::{boolean, invalid, text};
use crate::{KernelContext, Table};
use sql_types::quote::{quote_identifier, quote_literal};
use sql_types::types::Datum;
use sql_types::types::io::is_space;
use sql_types::{Oid, Result};

pub(crate) fn quote_literal_any(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let shown = cx.io().try_to_text(cx.arg_type(0), &args[0])?;
    Ok(shown.map_or(Datum::Null, |shown| Datum::text(quote_literal(&shown))))
}

pub(crate) fn quote_nullable_any(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let shown = cx.io().try_to_text(cx.arg_type(0), &args[0])?;
    Ok(Datum::text(shown.map_or_else(|| "NULL".to_owned(), |shown| quote_literal(&shown))))
}

/// `a."B c".d` as its parts: identifiers as the parser reads them. Text behind them is an error unless it is allowed.
fn parse_ident(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (whole, strict) = (text(&args[0])?, boolean(&args[1])?);
    let wrong = || invalid(format!("string is not a valid identifier: \"{whole}\""));
    let starts = |c: char| c.is_ascii_alphabetic() || c == '_' || !c.is_ascii();
    let mut rest = whole.trim_start_matches(is_space);
    let mut parts = Vec::new();
    loop {
        if let Some(inner) = rest.strip_prefix('"') {
            let end = closing_quote(inner)
                .ok_or_else(|| wrong().with_detail("String has unclosed double quotes."))?;
            if end == 0 {
                return Err(wrong().with_detail("Quoted identifier must not be empty."));
            }
            parts.push(Datum::text(inner[..end].replace("\"\"", "\"")));
            rest = &inner[end + 1..];
        } else if rest.starts_with(starts) {
            let end = rest.find(|c| !(starts(c) || c.is_ascii_digit() || c == '$')).unwrap_or(rest.len());
            parts.push(Datum::text(rest[..end].to_ascii_lowercase()));
            rest = &rest[end..];
        } else {
            return Err(match rest.chars().next() {
                Some('.') => wrong().with_detail("No valid identifier before \".\"."),
                _ if !parts.is_empty() => wrong().with_detail("No valid identifier after \".\"."),
                _ => wrong(),
            });
        }
        rest = rest.trim_start_matches(is_space);
        match rest.strip_prefix('.') {
            Some(after) => rest = after.trim_start_matches(is_space),
            None if rest.is_empty() || !strict => return Ok(Datum::array(Oid::TEXT, parts)),
            None => return Err(wrong()),
        }
    }
}

/// Where a quoted identifier ends: at a quote that is not doubled.
fn closing_quote(text: &str) -> Option<usize> {
    let bytes = text.as_bytes();
    let mut at = 0;
    while at < bytes.len() {
        match (bytes[at], bytes.get(at + 1)) {
            (b'"', Some(b'"')) => at += 2,
            (b'"', _) => return Some(at),
            _ => at += 1,
        }
    }
    None
}

pub(super) const TABLE: Table = &[
    ("quote_ident", |_, args| Ok(Datum::text(quote_identifier(text(&args[0])?)))),
    ("quote_literal", |_, args| Ok(Datum::text(quote_literal(text(&args[0])?)))),
    ("quote_nullable", |_, args| match &args[0] {
        Datum::Null => Ok(Datum::text("NULL")),
        value => Ok(Datum::text(quote_literal(text(value)?))),
    }),
    ("parse_ident", parse_ident),
];
