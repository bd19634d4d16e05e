//! Numbers with thousands separators, decimal commas, currency signs and the negatives of accountants.

use super::split_digits;
use crate::Decimal;
use std::borrow::Cow;

pub(crate) const MARKS: [Decimal; 2] = [Decimal::Point, Decimal::Comma];
const CURRENCIES: [char; 6] = ['$', '€', '£', '¥', '₹', '₩'];
/// With a plus sign, this many digits are a telephone number.
const MIN_PHONE_DIGITS: usize = 7;

#[derive(Clone, Copy)]
pub(crate) struct Spelling {
    /// The text is more likely an identifier, such as `007`, `12E3`, `+4930123456` or `192.168.100.200`.
    pub(crate) is_code: bool,
    pub(crate) currency: Option<char>,
}

/// Returns the groups of the text between separators of one kind.
fn groups(text: &str) -> std::str::Split<'_, char> {
    text.split([',', '.', ' '].into_iter().find(|mark| text.contains(*mark)).unwrap_or(','))
}

/// Returns whether the text is three or more groups of digits, and nothing else.
pub(crate) fn has_many_groups(text: &str) -> bool {
    groups(text).all(is_digits) && groups(text).count() > 2
}

/// Returns whether the text is groups of exactly three digits, and nothing else.
pub(crate) fn has_equal_groups(text: &str) -> bool {
    groups(text).all(|group| group.len() == 3 && is_digits(group))
}

/// Returns the number of decimals if the text is a number as SQL prints it, and its whole part fits `bigint`.
#[inline]
pub(crate) fn plain_scale(text: &str) -> Option<usize> {
    let (whole, rest) = split_digits(text.strip_prefix('-').unwrap_or(text));
    if !(1..=18).contains(&whole.len()) || (whole.len() > 1 && whole.starts_with('0')) {
        return None;
    }
    match rest.as_bytes() {
        [] => Some(0),
        [b'.', decimals @ ..] if !decimals.is_empty() && decimals.iter().all(u8::is_ascii_digit) => {
            Some(decimals.len())
        }
        _ => None,
    }
}

/// Returns SQL's spelling of NaN or an infinity.
pub(crate) fn special(text: &str) -> Option<&'static str> {
    let is = |word: &str| text.strip_prefix(['+', '-']).unwrap_or(text).eq_ignore_ascii_case(word);
    let infinity = if text.starts_with('-') { "-Infinity" } else { "Infinity" };
    (is("inf") || is("infinity")).then_some(infinity).or(is("nan").then_some("NaN"))
}

/// Replaces `out` with the number in the spelling of SQL and JSON.
pub(crate) fn parse(text: &str, mark: Decimal, out: &mut String) -> Option<Spelling> {
    let text: Cow<'_, str> = if text.is_ascii() { text.into() } else { text.chars().map(to_ascii).collect() };
    let (outer, rest) = strip_sign(text.trim());
    let currency = CURRENCIES.into_iter().find(|sign| rest.starts_with(*sign) || rest.ends_with(*sign));
    let (inner, rest) = match currency {
        Some(sign) => strip_sign(rest.strip_prefix(sign).or(rest.strip_suffix(sign))?.trim()),
        None => (None, rest),
    };
    let sign = if outer.is_some() && inner.is_some() { return None } else { outer.or(inner) };
    let (mantissa, exponent) =
        rest.split_once(['e', 'E']).map_or((rest, None), |parts| (parts.0, Some(parts.1)));
    let point = if mark == Decimal::Point { '.' } else { ',' };
    let (whole, decimals) =
        mantissa.split_once(point).map_or((mantissa, None), |parts| (parts.0, Some(parts.1)));
    let power = exponent.map(|power| power.strip_prefix(['+', '-']).unwrap_or(power));
    if mantissa.is_empty()
        || !is_grouped(whole)
        || !decimals.is_none_or(is_digits)
        || !power.is_none_or(|power| is_digits(power) && power.len() <= 3)
    {
        return None;
    }
    out.clear();
    out.extend(sign.filter(|sign| *sign == '-'));
    match whole.trim_start_matches('0') {
        "" => out.push('0'),
        digits => out.extend(digits.chars().filter(char::is_ascii_digit)),
    }
    out.extend(decimals.into_iter().flat_map(|digits| [".", digits]));
    out.extend(exponent.into_iter().flat_map(|digits| ["e", digits]));
    let is_phone = sign == Some('+') && whole.len() >= MIN_PHONE_DIGITS;
    let is_name = is_phone || exponent.is_some_and(is_digits) || whole.parse::<std::net::Ipv4Addr>().is_ok();
    Some(Spelling {
        is_code: (whole.len() > 1 && whole.starts_with('0')) || (decimals.is_none() && is_name),
        currency,
    })
}

fn to_ascii(c: char) -> char {
    match c {
        '\u{2212}' => '-',
        '\u{2019}' => '\'',
        '\u{a0}' | '\u{2009}' | '\u{202f}' => ' ',
        // These are the full-width forms.
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(c) - 0xfee0).unwrap_or(c),
        _ => c,
    }
}

fn strip_sign(text: &str) -> (Option<char>, &str) {
    let bracketed = text.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
    match bracketed.or(text.strip_prefix('-')).or(text.strip_suffix('-')) {
        Some(rest) => (Some('-'), rest),
        None => text.strip_prefix('+').map_or((None, text), |rest| (Some('+'), rest)),
    }
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && split_digits(text).1.is_empty()
}

/// Returns whether the text is only digits, or has one separator between groups of three, or in India's pattern.
fn is_grouped(whole: &str) -> bool {
    let (first, rest) = split_digits(whole);
    let Some(separator) = rest.chars().next() else { return true };
    let has_groups_of = |size: usize| {
        let mut groups = rest[1..].rsplit(separator).enumerate();
        (1..=size).contains(&first.len())
            && groups.all(|(at, group)| is_digits(group) && group.len() == if at == 0 { 3 } else { size })
    };
    ",. '".contains(separator)
        && !first.starts_with('0')
        && (has_groups_of(3) || (separator == ',' && has_groups_of(2)))
}

/// Returns a number such as `12.0` or `1.2e3` as an integer, if it is one.
pub(crate) fn as_integer(number: &str) -> Option<i128> {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, decimals) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let decimals = decimals.trim_end_matches('0');
    let zeros = exponent.parse::<u32>().ok()?.checked_sub(decimals.len().try_into().ok()?)?;
    format!("{whole}{decimals}").parse::<i128>().ok()?.checked_mul(10_i128.checked_pow(zeros)?)
}
