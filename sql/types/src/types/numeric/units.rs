//! Numerics as whole numbers of their last shown digit: `12.50` is 1250 units of scale 2. Columns of
//! a running query keep nearly all values so, and compute on integers.

use super::arith::quotient_scale;
use super::{BASE, DIGIT_WIDTH, Digits, Numeric, NumericSign};

/// A finite value of at most 63 bits: `count · 10^-scale`, shown with `scale` digits after the point.
/// Every numeric has at most one such form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Units {
    pub count: i64,
    pub scale: u8,
}

/// Maximum number of digits after the point of a value stored in units: all powers of ten up to it fit into 64 bits.
pub const MAX_UNIT_SCALE: u8 = 18;

/// The same for 128 bits.
pub const MAX_WIDE_SCALE: u8 = 38;

/// 10^n, for n up to 38.
pub const POWERS: [i128; 39] = {
    let mut powers = [1i128; 39];
    let mut at = 1;
    while at < powers.len() {
        powers[at] = powers[at - 1] * 10;
        at += 1;
    }
    powers
};

impl Units {
    /// `None` when the count or the scale does not fit.
    pub fn new(count: i128, scale: u32) -> Option<Units> {
        let scale = u8::try_from(scale).ok().filter(|scale| *scale <= MAX_UNIT_SCALE)?;
        Some(Units { count: i64::try_from(count).ok()?, scale })
    }

    /// The count and the scale of what `Numeric::div` gives. `None`: the divisor is zero, or that does not fit into 128 bits.
    pub fn wide_quotient(self, divisor: Units) -> Option<(i128, u8)> {
        let scale = quotient_scale(self.lead(), divisor.lead(), self.scale.max(divisor.scale).into());
        quotient((self.count.into(), self.scale), (divisor.count.into(), divisor.scale), scale)
    }

    /// The weight and the value of the first digit of base 10000.
    fn lead(self) -> (i32, u16) {
        let magnitude = self.count.unsigned_abs();
        let Some(exponent) = magnitude.checked_ilog10() else { return (0, 0) };
        let weight = (exponent as i32 - i32::from(self.scale)).div_euclid(DIGIT_WIDTH);
        let shift = weight * DIGIT_WIDTH + i32::from(self.scale);
        let power = POWERS[shift.unsigned_abs() as usize] as u64;
        (weight, if shift < 0 { magnitude * power } else { magnitude / power } as u16)
    }

    /// Of the binary format that `send` writes and rows hold.
    pub fn of_binary(bytes: &[u8]) -> Option<Units> {
        let (head, digits) = bytes.split_first_chunk::<8>()?;
        let word = |at: usize| u16::from_be_bytes([head[at], head[at + 1]]);
        let negative = match word(4) {
            0 => false,
            0x4000 => true,
            _ => return None,
        };
        let digits = digits.as_chunks::<2>().0;
        let weight = i32::from(word(2) as i16);
        let count = count_of(negative, weight, word(6), digits.len(), |at| u16::from_be_bytes(digits[at]))?;
        Units::new(count, word(6).into())
    }
}

impl Numeric {
    /// The value in units; `None` for a special, a long or a very fine value.
    pub fn units(&self) -> Option<Units> {
        self.wide_units().and_then(|(count, scale)| Units::new(count, scale.into()))
    }

    /// The count and the scale of a finite value of up to 36 digits, with at most `MAX_WIDE_SCALE` after the point.
    pub fn wide_units(&self) -> Option<(i128, u8)> {
        let scale =
            u8::try_from(self.scale).ok().filter(|scale| self.is_finite() && *scale <= MAX_WIDE_SCALE)?;
        let digit = |at: usize| self.digits[at];
        Some((count_of(self.is_negative(), self.weight, self.scale, self.digits.len(), digit)?, scale))
    }

    /// The quotient, rounded to a scale that is at least the dividend's. `None`: something does not fit into 128 bits.
    pub(super) fn wide_quotient(&self, divisor: &Numeric, scale: i32) -> Option<Numeric> {
        let (count, scale) = quotient(self.wide_units()?, divisor.wide_units()?, scale)?;
        Some(Numeric::from_units(count, scale))
    }

    /// The square root, rounded to a scale. `None`: something does not fit into 128 bits.
    pub(super) fn wide_root(&self, scale: i32) -> Option<Numeric> {
        let (count, own) = self.wide_units()?;
        let scale = u8::try_from(scale).ok().filter(|scale| *scale <= MAX_WIDE_SCALE)?;
        let power = *POWERS.get(usize::from((2 * scale).checked_sub(own)?))?;
        // Twice the root is odd from the half on.
        let twice = count.checked_mul(power)?.checked_mul(4)?.checked_isqrt()?;
        Some(Numeric::from_units((twice + 1) / 2, scale))
    }

    /// `count · 10^-scale`, shown with `scale` digits after the point.
    pub fn from_units(count: i128, scale: u8) -> Numeric {
        /// The digits that come out of one division of 128 bits.
        const PART: usize = 4;
        let fraction = scale.div_ceil(DIGIT_WIDTH as u8);
        // Digits of base 10000 align on the point.
        let fill = POWERS[usize::from(fraction) * DIGIT_WIDTH as usize - usize::from(scale)] as u64;
        let (mut all, mut first) = ([0; 3 * PART], 3 * PART);
        let (mut rest, mut carry) = (count.unsigned_abs(), 0);
        while rest > 0 || carry > 0 {
            let (higher, part) = div_rem(rest, u64::from(BASE).pow(PART as u32));
            (rest, carry, first) = (higher, part * fill + carry, first - PART);
            for digit in all[first..first + PART].iter_mut().rev() {
                (*digit, carry) = ((carry % u64::from(BASE)) as u16, carry / u64::from(BASE));
            }
        }
        let Some(first) = all.iter().position(|digit| *digit != 0) else {
            return Numeric::zero(scale.into());
        };
        let end = all.iter().rposition(|digit| *digit != 0).map_or(first, |last| last + 1);
        Numeric {
            sign: if count < 0 { NumericSign::Negative } else { NumericSign::Positive },
            weight: (all.len() - first) as i32 - 1 - i32::from(fraction),
            scale: scale.into(),
            digits: Digits::from(&all[first..end]),
        }
    }
}

/// Of two counts with their scales. See `Numeric::wide_quotient`.
fn quotient((a, a_scale): (i128, u8), (b, b_scale): (i128, u8), scale: i32) -> Option<(i128, u8)> {
    let scale = u8::try_from(scale).ok().filter(|scale| *scale <= MAX_WIDE_SCALE)?;
    let (negative, mut a, b) = ((a < 0) != (b < 0), a.unsigned_abs(), b.unsigned_abs());
    let mut digits = usize::from((scale + b_scale).checked_sub(a_scale)?);
    if let Some(whole) = POWERS.get(digits).and_then(|power| a.checked_mul(*power as u128)) {
        (a, digits) = (whole, 0);
    }
    let mut count = a.checked_div(b)?;
    let mut rest = a - count * b;
    while digits > 0 {
        // A remainder stays below 10^38 when so many digits are appended to it.
        let step = digits.min(37_u32.checked_sub(b.ilog10()).filter(|room| *room > 0)? as usize);
        let power = POWERS[step] as u128;
        let next = rest * power / b;
        (count, rest) = (count.checked_mul(power)?.checked_add(next)?, rest * power - next * b);
        digits -= step;
    }
    let count = i128::try_from(count.checked_add(u128::from(rest >= b - rest))?).ok()?;
    Some((if negative { -count } else { count }, scale))
}

/// Dividing 64 bits is several times faster than dividing 128.
#[inline]
fn div_rem(value: u128, by: u64) -> (u128, u64) {
    match u64::try_from(value) {
        Ok(value) => ((value / by).into(), value % by),
        Err(_) => (value / u128::from(by), (value % u128::from(by)) as u64),
    }
}

pub(crate) fn count_of(
    negative: bool,
    weight: i32,
    scale: u16,
    len: usize,
    digit: impl Fn(usize) -> u16,
) -> Option<i128> {
    if len > 9 {
        return None;
    }
    // Nine digits stay below 10^37, and a check for overflow would take longer than the rest.
    let count = (0..len).fold(0i128, |sum, at| sum.wrapping_mul(BASE.into()).wrapping_add(digit(at).into()));
    // The last digit stands for 10000^(weight - len + 1).
    let power = (weight - len as i32 + 1) * DIGIT_WIDTH + i32::from(scale);
    let count = match usize::try_from(power) {
        Ok(power) => count.checked_mul(*POWERS.get(power)?)?,
        // Digits of the last one that the scale does not show are zero.
        Err(_) => {
            let by = u64::try_from(*POWERS.get(power.unsigned_abs() as usize)?).ok()?;
            let (count, 0) = div_rem(count.unsigned_abs(), by) else { return None };
            count as i128
        }
    };
    Some(if negative { -count } else { count })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn units_are_the_last_shown_digit() {
        for (text, count, scale) in
            [("12.50", 1250, 2), ("0", 0, 0), ("0.000", 0, 3), ("-0.0001", -1, 4), ("1200000", 1200000, 0)]
        {
            assert_eq!(Numeric::parse(text).unwrap().units(), Some(Units { count, scale }), "{text}");
        }
        for text in ["NaN", "Infinity", "9223372036854775808", "1e-19", "1e40"] {
            assert_eq!(Numeric::parse(text).unwrap().units(), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn wide_arithmetic_equals_long_arithmetic(
            a in "-?[0-9]{1,20}(\\.[0-9]{0,18})?",
            b in "-?[0-9]{0,19}[1-9](\\.[0-9]{0,18})?|-?0\\.0{0,9}[1-9]|[28]",
            more in 0..20,
        ) {
            let (a, b) = (Numeric::parse(&a).unwrap(), Numeric::parse(&b).unwrap());
            let scale = i32::from(a.scale) + more;
            if let Some(wide) = a.wide_quotient(&b, scale) {
                prop_assert_eq!(wide.to_string(), a.div_to(&b, scale).round(scale).to_string());
            }
            if let Some(wide) = a.abs().wide_root(scale) {
                prop_assert_eq!(wide.to_string(), a.abs().sqrt_to(scale + 40).round(scale).to_string());
            }
        }

        #[test]
        fn units_divide_as_numerics_do(a in any::<i64>(), b in any::<i64>(), shifts in (0..64, 0..64), scales in (0..=MAX_UNIT_SCALE, 0..=MAX_UNIT_SCALE)) {
            let (a, b) = (Units { count: a >> shifts.0, scale: scales.0 }, Units { count: b >> shifts.1, scale: scales.1 });
            let long = |units: Units| Numeric::from_units(units.count.into(), units.scale);
            if let Some((count, scale)) = a.wide_quotient(b) {
                prop_assert_eq!(Numeric::from_units(count, scale).to_string(), long(a).div(&long(b)).unwrap().to_string());
            }
        }

        #[test]
        fn wide_units_give_their_digits(count in any::<i128>(), shift in 0..128, scale in 0..=MAX_WIDE_SCALE) {
            let (value, parsed) = (Numeric::from_units(count >> shift, scale), Numeric::parse(&format!("{}e-{scale}", count >> shift)).unwrap());
            prop_assert_eq!((value.sign, value.weight, value.scale, &value.digits), (parsed.sign, parsed.weight, parsed.scale, &parsed.digits));
        }

        #[test]
        fn units_give_the_value_back(count in any::<i64>(), scale in 0..=MAX_UNIT_SCALE) {
            let value = Numeric::from_units(i128::from(count), scale);
            prop_assert_eq!(value.units(), Some(Units { count, scale }));
            let printed = Numeric::parse(&value.to_string()).unwrap();
            prop_assert_eq!((printed.weight, &printed.digits), (value.weight, &value.digits));
            let mut binary = vec![];
            value.send(&mut binary);
            prop_assert_eq!(Units::of_binary(&binary), value.units());
        }
    }
}
