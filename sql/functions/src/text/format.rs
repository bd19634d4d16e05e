//! `format`.

use crate::args::invalid;
use crate::{KernelContext, Table};
use sql_types::quote::{quote_identifier, quote_literal};
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState, memory};

/// `format(template, …)`: `%[n$][-][width]type` with types s, I, L.
fn format(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let Datum::Text(template) = &args[0] else { return Ok(Datum::Null) };
    let io = cx.io();
    let mut out = String::new();
    let mut chars = template.chars().peekable();
    let mut next = 1usize;
    let short =
        || invalid("unterminated format() type specifier").with_hint("For a single \"%\" use \"%%\".");
    let value = |at: usize| -> Result<Option<String>> {
        let value = args.get(at).ok_or_else(|| invalid("too few arguments for format()"))?;
        io.try_to_text(cx.arg_type(at), value)
    };
    while let Some(c) = chars.next() {
        if c != '%' {
            out.push(c);
            continue;
        }
        if chars.peek() == Some(&'%') {
            chars.next();
            out.push('%');
            continue;
        }
        let number = |chars: &mut std::iter::Peekable<std::str::Chars<'_>>| -> Result<Option<usize>> {
            let mut value = None;
            while let Some(digit) = chars.peek().and_then(|c| c.to_digit(10)) {
                chars.next();
                let sum = value.unwrap_or(0usize) * 10 + digit as usize;
                if sum > i32::MAX as usize {
                    return Err(SqlError::new(
                        SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
                        "number is out of range",
                    ));
                }
                value = Some(sum);
            }
            Ok(value)
        };
        let mut width = number(&mut chars)?;
        let mut position = None;
        if width.is_some() && chars.peek() == Some(&'$') {
            chars.next();
            position = width.take();
            if position == Some(0) {
                return Err(invalid("format specifies argument 0, but arguments are numbered from 1"));
            }
        }
        let mut minus = false;
        if width.is_none() {
            while chars.peek() == Some(&'-') {
                chars.next();
                minus = true;
            }
            width = number(&mut chars)?;
            if width.is_none() && chars.peek() == Some(&'*') {
                chars.next();
                let at = match number(&mut chars)? {
                    Some(at) if chars.peek() == Some(&'$') => {
                        chars.next();
                        next = at + 1;
                        at
                    }
                    Some(_) => return Err(invalid("width argument position must be ended by \"$\"")),
                    None => {
                        next += 1;
                        next - 1
                    }
                };
                let given = value(at)?.map_or(Ok(0), |text| text.parse::<i32>());
                let given = given.map_err(|_| invalid("width is no integer"))?;
                minus |= given < 0;
                width = Some(given.unsigned_abs() as usize);
            }
        }
        let kind = chars.next().ok_or_else(short)?;
        if !matches!(kind, 's' | 'I' | 'L') {
            return Err(invalid(format!("unrecognized format() type specifier \"{kind}\""))
                .with_hint("For a single \"%\" use \"%%\"."));
        }
        let at = match position {
            Some(at) => at,
            None => {
                next += 1;
                next - 1
            }
        };
        // A position sets the place that the next specifier counts from.
        next = at + 1;
        let shown = match (value(at)?, kind) {
            (None, 's') => String::new(),
            (None, 'L') => "NULL".to_owned(),
            (None, _) => {
                return Err(SqlError::new(
                    SqlState::NULL_VALUE_NOT_ALLOWED,
                    "null values cannot be formatted as an SQL identifier",
                ));
            }
            (Some(text), 's') => text,
            (Some(text), 'I') => quote_identifier(&text),
            (Some(text), _) => quote_literal(&text),
        };
        let padding = width.map_or(0, |width| width.saturating_sub(shown.chars().count()));
        let _memory = memory::reserve_growth(out.len() + shown.len() + padding, out.capacity())?;
        out.reserve(shown.len() + padding);
        if minus {
            out.push_str(&shown);
            out.extend(std::iter::repeat_n(' ', padding));
        } else {
            out.extend(std::iter::repeat_n(' ', padding));
            out.push_str(&shown);
        }
    }
    memory::copy_text(&out)
}

pub(super) const TABLE: Table = &[("text_format", format), ("text_format_nv", format)];
