//! Numbers with a radix prefix or with underscores between their digits: `0x1F`, `0o17`, `0b101`, `1_000.5`.

use super::io::is_space;
use std::fmt::Write;

/// Conversion takes quadratic time, and no `numeric` has more bits than this.
const MAX_BITS: usize = 435_412;

/// The radix that a number's prefix selects.
pub fn radix_of(text: &[u8]) -> Option<u32> {
    match text {
        [b'0', b'x' | b'X', ..] => Some(16),
        [b'0', b'o' | b'O', ..] => Some(8),
        [b'0', b'b' | b'B', ..] => Some(2),
        _ => None,
    }
}

/// The same number in plain decimal notation. Returns `None` for a misplaced underscore or a digit beyond the radix.
pub fn to_decimal(text: &str) -> Option<String> {
    let text = text.trim_matches(is_space);
    let (sign, number) = text.split_at(usize::from(text.starts_with(['-', '+'])));
    let Some(radix) = radix_of(number.as_bytes()) else {
        let is_digit = |c: char| c.is_ascii_digit();
        let separates =
            |(at, _): (usize, &str)| text[..at].ends_with(is_digit) && text[at + 1..].starts_with(is_digit);
        return text.match_indices('_').all(separates).then(|| text.replace('_', ""));
    };
    let digits = &number[2..];
    if digits.is_empty() || digits.ends_with('_') || digits.contains("__") {
        return None;
    }
    let digits: Vec<u32> =
        digits.chars().filter(|c| *c != '_').map(|c| c.to_digit(radix)).collect::<Option<_>>()?;
    (digits.len() * radix.ilog2() as usize <= MAX_BITS).then(|| format!("{sign}{}", decimal(&digits, radix)))
}

fn decimal(digits: &[u32], radix: u32) -> String {
    const LIMB: u64 = 1_000_000_000;
    // The least significant limb comes first.
    let mut limbs = vec![0_u64];
    for chunk in digits.chunks((LIMB.ilog2() / radix.ilog2()) as usize) {
        let factor = u64::from(radix.pow(chunk.len() as u32));
        let mut carry = u64::from(chunk.iter().fold(0_u32, |value, digit| value * radix + digit));
        for limb in &mut limbs {
            let value = *limb * factor + carry;
            (*limb, carry) = (value % LIMB, value / LIMB);
        }
        limbs.extend((carry > 0).then_some(carry));
    }
    let mut text = limbs.pop().unwrap_or_default().to_string();
    for limb in limbs.iter().rev() {
        let _ = write!(text, "{limb:09}");
    }
    text
}
