//! How people and programs spell a `number`, a `date` and other values.

pub(crate) mod date;
pub(crate) mod number;

/// Returns whether the text stands for a missing value, provided that its column does not hold text.
pub(crate) fn is_missing(text: &str) -> bool {
    ["", "-", "na", "n/a", "#n/a", "null", "none"].iter().any(|word| text.eq_ignore_ascii_case(word))
}

pub(crate) fn boolean(text: &str) -> Option<bool> {
    let is = |words: [&str; 2]| words.iter().any(|word| text.eq_ignore_ascii_case(word));
    let is_true = text == "t" || is(["true", "yes"]);
    (is_true || text == "f" || is(["false", "no"])).then_some(is_true)
}

pub(crate) fn is_uuid(text: &str) -> bool {
    let fits = |(at, byte): (usize, u8)| {
        if matches!(at, 8 | 13 | 18 | 23) { byte == b'-' } else { byte.is_ascii_hexdigit() }
    };
    text.len() == 36 && text.bytes().enumerate().all(fits)
}

pub(crate) fn from_hex(digits: &str) -> Option<Vec<u8>> {
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok()).collect()
}

/// Splits a text after its leading digits.
#[inline]
fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().position(|byte| !byte.is_ascii_digit()).unwrap_or(text.len()))
}
