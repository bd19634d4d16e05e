//! Sizes in bytes as people write them: `pg_size_pretty`, `pg_size_bytes`.

use super::args::{int8, integer_range, invalid, numeric, text};
use super::{KernelContext, Table};
use sql_types::types::{Datum, Numeric};
use sql_types::{Result, SqlError};

/// A unit: its name, and the power of two of its bytes.
const UNITS: [(&str, u32); 6] = [("bytes", 0), ("kB", 10), ("MB", 20), ("GB", 30), ("TB", 40), ("PB", 50)];

/// Sizes below this number of a unit are shown in it; from kB on the number is in halves, for rounding.
fn limit(unit: usize) -> i64 {
    if unit == 0 { 10 * 1024 } else { 20 * 1024 - 1 }
}

/// Half of a number, away from zero.
fn half(value: i64) -> i64 {
    (value + if value < 0 { -1 } else { 1 }) / 2
}

fn pretty(mut size: i64) -> String {
    let mut unit = 0;
    while unit + 1 < UNITS.len() && size.unsigned_abs() >= limit(unit) as u64 {
        // From kB on one bit more is kept.
        size /= 1 << if unit == 0 { 9 } else { 10 };
        unit += 1;
    }
    format!("{} {}", if unit == 0 { size } else { half(size) }, UNITS[unit].0)
}

fn pretty_numeric(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let mut size = numeric(&args[0])?.clone();
    let mut unit = 0;
    while unit + 1 < UNITS.len() && size.abs().compare(&Numeric::from_i64(limit(unit))).is_ge() {
        size = size.div_trunc(&Numeric::from_i64(1 << if unit == 0 { 9 } else { 10 }))?;
        unit += 1;
    }
    if unit > 0 {
        let up = Numeric::from_i64(if size.signum() < 0 { -1 } else { 1 });
        size = size.add(&up)?.div_trunc(&Numeric::from_i64(2))?;
    }
    Ok(Datum::text(format!("{size} {}", UNITS[unit].0)))
}

/// `1.5 GB`: a number and a unit in any case.
fn size_bytes(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let whole = text(&args[0])?;
    let wrong = || -> SqlError { invalid(format!("invalid size: \"{whole}\"")) };
    let trimmed = whole.trim_matches(sql_types::types::io::is_space);
    let digits = |from: usize| trimmed.as_bytes()[from..].iter().take_while(|b| b.is_ascii_digit()).count();
    let sign = usize::from(trimmed.starts_with(['+', '-']));
    let mut end = sign + digits(sign);
    let mut any = end > sign;
    if trimmed.as_bytes().get(end) == Some(&b'.') {
        let part = digits(end + 1);
        any |= part > 0;
        end += 1 + part;
    }
    if !any {
        return Err(wrong());
    }
    if matches!(trimmed.as_bytes().get(end), Some(b'e' | b'E')) {
        let sign = usize::from(matches!(trimmed.as_bytes().get(end + 1), Some(b'+' | b'-')));
        if trimmed.len() > end + 1 + sign && digits(end + 1 + sign) > 0 {
            end += 1 + sign + digits(end + 1 + sign);
        }
    }
    let mut size = Numeric::parse(&trimmed[..end])?;
    let unit = trimmed[end..].trim_start_matches(sql_types::types::io::is_space);
    if !unit.is_empty() {
        let found = UNITS.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit));
        let (_, power) = found.ok_or_else(|| {
            wrong()
                .with_detail(format!("Invalid size unit: \"{unit}\"."))
                .with_hint("Valid units are \"bytes\", \"kB\", \"MB\", \"GB\", \"TB\", and \"PB\".")
        })?;
        size = size.mul(&Numeric::from_i64(1 << power))?;
    }
    size.to_i64().map(Datum::Int8).ok_or_else(|| integer_range("bigint"))
}

pub(crate) const TABLE: Table = &[
    ("pg_size_pretty", |_, args| Ok(Datum::text(pretty(int8(&args[0])?)))),
    ("pg_size_pretty_numeric", pretty_numeric),
    ("pg_size_bytes", size_bytes),
];
