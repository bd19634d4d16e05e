//! Numerics as whole numbers of their last shown digit: `12.50` is 1250 units of scale 2. Columns of
//! a running query keep nearly all values so, and compute on integers.

use super::{BASE, DIGIT_WIDTH, Digits, Numeric};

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
        let ((a, a_scale), (b, b_scale)) = self.wide_units().zip(divisor.wide_units())?;
        let scale = u8::try_from(scale).ok().filter(|scale| *scale <= MAX_WIDE_SCALE)?;
        let (negative, a, b) = ((a < 0) != (b < 0), a.unsigned_abs(), b.unsigned_abs());
        // A remainder stays below 10^38 when so many digits are appended to it.
        let room = 37u32.checked_sub(b.checked_ilog10()?).filter(|room| *room > 0)?;
        let (mut count, mut rest, mut digits) =
            (a / b, a % b, u32::from((scale + b_scale).checked_sub(a_scale)?));
        while digits > 0 {
            let step = digits.min(room);
            let power = POWERS[step as usize] as u128;
            let next = rest * power / b;
            (count, rest) = (count.checked_mul(power)?.checked_add(next)?, rest * power - next * b);
            digits -= step;
        }
        let count = i128::try_from(count.checked_add(u128::from(rest >= b - rest))?).ok()?;
        Some(Numeric::from_units(if negative { -count } else { count }, scale))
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
        let width = DIGIT_WIDTH as u8;
        let fraction = scale.div_ceil(width);
        // Digits of base 10000 align on the point.
        let fill = u32::from(fraction * width - scale);
        let mut rest = count.unsigned_abs();
        let mut digits = Digits::new();
        if fill > 0 {
            let (higher, last) = div_rem(rest, 10u64.pow(DIGIT_WIDTH as u32 - fill));
            digits.push((last * 10u64.pow(fill)) as u16);
            rest = higher;
        }
        while rest > 0 || digits.len() < usize::from(fraction) {
            let (higher, last) = div_rem(rest, BASE.into());
            digits.push(last as u16);
            rest = higher;
        }
        digits.reverse();
        let weight = digits.len() as i32 - 1 - i32::from(fraction);
        Numeric::build_unchecked(count < 0, weight, i32::from(scale), digits)
    }
}

/// Dividing 64 bits is several times faster than dividing 128.
#[inline]
fn div_rem(value: u128, by: u64) -> (u128, u64) {
    match u64::try_from(value) {
        Ok(value) => ((value / by).into(), value % by),
        Err(_) => (value / u128::from(by), (value % u128::from(by)) as u64),
    }
}

fn count_of(
    negative: bool,
    weight: i32,
    scale: u16,
    len: usize,
    digit: impl Fn(usize) -> u16,
) -> Option<i128> {
    if len > 9 {
        return None;
    }
    let count = (0..len).fold(0i128, |sum, at| sum * i128::from(BASE) + i128::from(digit(at)));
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
