//! float4 and float8: text formats.

use super::io::{invalid_syntax, is_space};
use crate::{Result, SqlError, SqlState};

fn range_error(text: &str, ty: &str) -> SqlError {
    SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("\"{text}\" is out of range for type {ty}"))
}

/// The number in `text` when it has strtod's decimal or special form.
fn checked<'a>(text: &'a str, ty: &str) -> Result<&'a str> {
    let word = text.trim_matches(is_space);
    let unsigned = word.strip_prefix(['-', '+']).unwrap_or(word);
    let lower = unsigned.to_ascii_lowercase();
    let decimal = unsigned.starts_with(|c: char| c.is_ascii_digit() || c == '.');
    if decimal || matches!(lower.as_str(), "nan" | "inf" | "infinity") {
        Ok(word)
    } else {
        Err(invalid_syntax(ty, text))
    }
}

/// Whether the text's mantissa has a digit other than zero.
fn mantissa_is_nonzero(word: &str) -> bool {
    let hexadecimal = word.contains(['x', 'X']);
    let end = if hexadecimal { b'p' } else { b'e' };
    let mut digits = word.bytes().take_while(|b| b.to_ascii_lowercase() != end);
    digits.any(|b| b != b'0' && (b.is_ascii_digit() || (hexadecimal && b.is_ascii_hexdigit())))
}

/// `0x1.8p3`: hexadecimal digits, and a power of two. `None`: another form, or none.
fn hexadecimal(word: &str) -> Option<f64> {
    let unsigned = word.strip_prefix(['-', '+']).unwrap_or(word);
    let text = unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X"))?;
    let (digits, power) = text.split_once(['p', 'P']).unwrap_or((text, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let mut exponent = i64::from(power.parse::<i32>().ok()?) - 4 * fraction.len() as i64;
    let mut mantissa = 0u64;
    for digit in whole.chars().chain(fraction.chars()) {
        let digit = u64::from(digit.to_digit(16)?);
        if mantissa >> 60 == 0 {
            mantissa = mantissa << 4 | digit;
        } else {
            // It only counts for rounding.
            mantissa |= u64::from(digit != 0);
            exponent += 4;
        }
    }
    // In two steps, so that the smallest and the greatest values are not lost on the way.
    let exponent = exponent.clamp(-2200, 2200) as i32;
    let value = mantissa as f64 * 2f64.powi(exponent / 2) * 2f64.powi(exponent - exponent / 2);
    Some(if word.starts_with('-') { -value } else { value })
}

pub fn float8_in(text: &str) -> Result<f64> {
    let ty = "double precision";
    let word = checked(text, ty)?;
    let value = hexadecimal(word).or_else(|| word.parse().ok()).ok_or_else(|| invalid_syntax(ty, text))?;
    let special = !word.bytes().any(|b| b.is_ascii_digit());
    if !special && (value.is_infinite() || (value == 0.0 && mantissa_is_nonzero(word))) {
        return Err(range_error(word, ty));
    }
    Ok(if value.is_nan() { f64::NAN } else { value })
}

pub fn float4_in(text: &str) -> Result<f32> {
    let ty = "real";
    let word = checked(text, ty)?;
    let hexadecimal = hexadecimal(word).map(|value| value as f32);
    let value = hexadecimal.or_else(|| word.parse().ok()).ok_or_else(|| invalid_syntax(ty, text))?;
    let special = !word.bytes().any(|b| b.is_ascii_digit());
    if !special && (value.is_infinite() || (value == 0.0 && mantissa_is_nonzero(word))) {
        return Err(range_error(word, ty));
    }
    Ok(if value.is_nan() { f32::NAN } else { value })
}

/// Shortest text that reads back as the same value, or `15 + extra` digits for `extra <= 0`.
pub fn float8_out(value: f64, extra_float_digits: i32, out: &mut Vec<u8>) {
    if let Some(word) = special(value) {
        out.extend_from_slice(word);
    } else if extra_float_digits > 0 {
        out.extend_from_slice(lay_out(&shortest(value), 15).as_bytes());
    } else {
        let digits = (15 + extra_float_digits).max(1) as usize;
        out.extend_from_slice(format_general(value, digits).as_bytes());
    }
}

pub fn float4_out(value: f32, extra_float_digits: i32, out: &mut Vec<u8>) {
    if let Some(word) = special(f64::from(value)) {
        out.extend_from_slice(word);
    } else if extra_float_digits > 0 {
        out.extend_from_slice(lay_out(&shortest4(value), 6).as_bytes());
    } else {
        let digits = (6 + extra_float_digits).max(1) as usize;
        out.extend_from_slice(format_general(f64::from(value), digits).as_bytes());
    }
}

/// The shortest digits that read back as the value.
fn shortest(value: f64) -> String {
    let text = format!("{value:e}");
    // Below, no text of 17 digits lies halfway between two values.
    if value.abs() >= 4_503_599_627_370_496.0 {
        let bits = value.to_bits();
        let (mantissa, exponent) = (bits & 0xf_ffff_ffff_ffff, (bits >> 52 & 0x7ff) as i32 - 1075);
        let between = |text: &str| halfway(text, mantissa | 1 << 52, exponent, mantissa == 0);
        if between(&text) {
            return longer(&text, value, |text| text.parse() == Ok(value) && !between(text));
        }
    }
    to_even(text, value, |text| text.parse() == Ok(value))
}

/// As `shortest`, in single precision.
fn shortest4(value: f32) -> String {
    let text = format!("{value:e}");
    if value.abs() >= 2_097_152.0 {
        let bits = value.to_bits();
        let (mantissa, exponent) = (bits & 0x7f_ffff, (bits >> 23 & 0xff) as i32 - 150);
        let between = |text: &str| halfway(text, u64::from(mantissa | 1 << 23), exponent, mantissa == 0);
        if between(&text) {
            return longer(&text, value.into(), |text| text.parse() == Ok(value) && !between(text));
        }
    }
    to_even(text, value.into(), |text| text.parse() == Ok(value))
}

/// Whether a text is exactly the middle between `mantissa · 2^exponent` and a neighbour: PostgreSQL takes no such text,
/// though it reads back. `edge`: the neighbour below is only half as far away.
fn halfway(text: &str, mantissa: u64, exponent: i32, edge: bool) -> bool {
    let Some((digits, power)) = text.trim_start_matches('-').split_once('e') else { return false };
    let decimals = digits.split_once('.').map_or(0, |(_, decimals)| decimals.len() as i32);
    let (Ok(digits), Ok(power)) = (digits.replace('.', "").parse::<u128>(), power.parse::<i32>()) else {
        return false;
    };
    let power = power - decimals;
    if !(-3..=24).contains(&power) {
        return false;
    }
    // digits · 10^power = middle · 2^(exponent - 2), compared without the twos.
    let fives = |power: i32| 5u128.pow(power.max(0).unsigned_abs());
    let left = digits * fives(power);
    let middle = |quarters: u64| {
        let right = u128::from(quarters) * fives(-power);
        let twos = left.trailing_zeros() as i32 + power == right.trailing_zeros() as i32 + exponent - 2;
        twos && left >> left.trailing_zeros() == right >> right.trailing_zeros()
    };
    middle(mantissa * 4 + 2) || middle(mantissa * 4 - if edge { 1 } else { 2 })
}

/// The nearest text with more digits than `text` that reads back.
fn longer(text: &str, value: f64, reads_back: impl Fn(&str) -> bool) -> String {
    let digits = text.split('e').next().unwrap_or_default().bytes().filter(u8::is_ascii_digit).count();
    let found = (digits..18).map(|decimals| format!("{value:.decimals$e}")).find(|text| reads_back(text));
    found.unwrap_or_else(|| text.to_owned())
}

/// Of two texts that are equally near and read back, the one whose last digit is even.
fn to_even(text: String, value: f64, reads_back: impl Fn(&str) -> bool) -> String {
    // Only a value of few binary places can lie halfway between two texts.
    if (value * f64::from(1 << 30)).fract() != 0.0 {
        return text;
    }
    let Some((mantissa, exponent)) = text.split_once('e') else { return text };
    let (before, last) = mantissa.split_at(mantissa.len() - 1);
    let Some(last) = last.parse::<u8>().ok().filter(|last| last % 2 == 1 && mantissa.len() > 6) else {
        return text;
    };
    let lower = format!("{before}{}", last - 1);
    let exact = format!("{:.*e}", mantissa.len() + 20, value);
    let rest = exact.strip_prefix(&lower).and_then(|rest| rest.split('e').next()?.strip_prefix('5'));
    let even = format!("{lower}e{exponent}");
    // Below a power of two the values lie closer: the lower text may belong to the next one.
    let ties = rest.is_some_and(|rest| rest.bytes().all(|b| b == b'0')) && reads_back(&even);
    if ties { even } else { text }
}

fn special(value: f64) -> Option<&'static [u8]> {
    if value.is_nan() {
        Some(b"NaN")
    } else if value == f64::INFINITY {
        Some(b"Infinity")
    } else if value == f64::NEG_INFINITY {
        Some(b"-Infinity")
    } else {
        None
    }
}

/// C's `%.*g`.
pub fn format_general(value: f64, digits: usize) -> String {
    if let Some(word) = special(value) {
        return String::from_utf8_lossy(word).into_owned();
    }
    let text = format!("{:.*e}", digits.saturating_sub(1), value);
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let mantissa = match mantissa.contains('.') {
        true => mantissa.trim_end_matches('0').trim_end_matches('.'),
        false => mantissa,
    };
    lay_out(&format!("{mantissa}e{exponent}"), digits as i32)
}

/// `d.ddde±x` as plain digits, or with an exponent of at least two digits when it is below -4 or
/// not below `limit`.
fn lay_out(scientific: &str, limit: i32) -> String {
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    if exponent < -4 || exponent >= limit {
        let sign = if exponent < 0 { '-' } else { '+' };
        return format!("{mantissa}e{sign}{:02}", exponent.abs());
    }
    let (sign, mantissa) = match mantissa.strip_prefix('-') {
        Some(rest) => ("-", rest),
        None => ("", mantissa),
    };
    let digits = mantissa.replace('.', "");
    if exponent < 0 {
        return format!("{sign}0.{}{digits}", "0".repeat((-exponent - 1) as usize));
    }
    let whole = exponent as usize + 1;
    if digits.len() <= whole {
        format!("{sign}{digits}{}", "0".repeat(whole - digits.len()))
    } else {
        format!("{sign}{}.{}", &digits[..whole], &digits[whole..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prints_as_postgres() {
        let show = |value, extra| {
            let mut out = Vec::new();
            float8_out(value, extra, &mut out);
            String::from_utf8(out).unwrap()
        };
        for (value, shown) in [
            (1e20, "1e+20"),
            (1e15, "1e+15"),
            (123_456_789_012_345.0, "123456789012345"),
            (123456789012345680.0, "1.2345678901234568e+17"),
            (1e-5, "1e-05"),
            (0.0001, "0.0001"),
            (1.5e300, "1.5e+300"),
            (-0.0, "-0"),
            (1.0, "1"),
            (0.1, "0.1"),
            (250_000_000_000_175.0 + 0.625, "250000000000175.62"),
            (-1234.5, "-1234.5"),
            (f64::NEG_INFINITY, "-Infinity"),
            (f64::NAN, "NaN"),
        ] {
            assert_eq!(show(value, 1), shown);
        }
        assert_eq!(show(1.0 / 3.0, 0), "0.333333333333333");
        assert_eq!(show(1.0 / 3.0, -3), "0.333333333333");
        let show4 = |value, extra| {
            let mut out = Vec::new();
            float4_out(value, extra, &mut out);
            String::from_utf8(out).unwrap()
        };
        assert_eq!(show4(1e6, 1), "1e+06");
        assert_eq!(show4(1234567.0, 1), "1.234567e+06");
        assert_eq!(show4(123_456.79, -3), "1.23e+05");
        assert_eq!(show4(0.1, 1), "0.1");
        assert_eq!(show4(1.5e10, 1), "1.5000001e+10");
        assert_eq!(show(-36_893_488_147_419_104.0, 1), "-3.6893488147419104e+16");
    }

    #[test]
    fn reads_as_postgres() {
        assert_eq!(float8_in(" 1.5e3 ").unwrap(), 1500.0);
        assert!(float8_in("nan").unwrap().is_nan());
        assert_eq!(float8_in("-Inf").unwrap(), f64::NEG_INFINITY);
        for (text, value) in [("0x1F", 31.0), ("-0x1.8p3", -12.0), ("0x.8", 0.5), ("0x1p-1074", 5e-324)] {
            assert_eq!(float8_in(text).unwrap(), value, "{text}");
        }
        assert_eq!(float8_in("0x1p1024").unwrap_err().code(), SqlState::NUMERIC_VALUE_OUT_OF_RANGE);
        assert_eq!(
            float8_in("1e400").unwrap_err().message(),
            "\"1e400\" is out of range for type double precision"
        );
        assert_eq!(float8_in("1e-400").unwrap_err().code(), SqlState::NUMERIC_VALUE_OUT_OF_RANGE);
        assert_eq!(float4_in("1e39").unwrap_err().message(), "\"1e39\" is out of range for type real");
        for bad in ["", "x1", "1e", "infinit", "1 2", "0x", "0x1g"] {
            assert_eq!(
                float8_in(bad).unwrap_err().message(),
                format!("invalid input syntax for type double precision: \"{bad}\"")
            );
        }
    }
}
