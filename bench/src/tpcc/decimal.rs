//! PostgreSQL's `numeric` in its binary format, for the small amounts of TPC-C.

use std::error::Error;

use bytes::{BufMut, BytesMut};
use tokio_postgres::types::{FromSql, IsNull, ToSql, Type, accepts, to_sql_checked};

/// What one unit of the wire's base-10,000 digits is worth, and the precision kept here.
const BASE: i64 = 10_000;
const NEGATIVE: u16 = 0x4000;

/// A number in ten-thousandths.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Decimal(pub i64);

impl Decimal {
    /// From hundredths.
    pub fn cents(cents: i64) -> Decimal {
        Decimal(cents * 100)
    }
}

/// ```text
/// digits u16 | weight i16 | sign u16 | scale u16 | digits x u16, base 10,000, the first worth 10,000^weight
/// ```
impl ToSql for Decimal {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn Error + Sync + Send>> {
        let mut digits = Vec::new();
        let mut rest = self.0.unsigned_abs();
        while rest > 0 {
            digits.push(u16::try_from(rest % BASE.unsigned_abs())?);
            rest /= BASE.unsigned_abs();
        }
        out.put_u16(u16::try_from(digits.len())?);
        out.put_i16(i16::try_from(digits.len())? - 2);
        out.put_u16(if self.0 < 0 { NEGATIVE } else { 0 });
        out.put_u16(4);
        digits.iter().rev().for_each(|digit| out.put_u16(*digit));
        Ok(IsNull::No)
    }

    accepts!(NUMERIC);
    to_sql_checked!();
}

impl<'a> FromSql<'a> for Decimal {
    fn from_sql(_: &Type, raw: &'a [u8]) -> Result<Decimal, Box<dyn Error + Sync + Send>> {
        let word = |at: usize| {
            let bytes = raw.get(2 * at..2 * at + 2).and_then(|bytes| bytes.try_into().ok());
            bytes.map(u16::from_be_bytes).ok_or("a numeric that ends early")
        };
        let (count, weight, sign) = (word(0)?, word(1)?.cast_signed(), word(2)?);
        let mut value = 0;
        for at in 0..count {
            let power = i32::from(weight) - i32::from(at) + 1;
            let power = u32::try_from(power).map_err(|_| "a numeric with more than four places")?;
            let worth = BASE.checked_pow(power).ok_or("a numeric that is too large")?;
            value += i64::from(word(4 + usize::from(at))?) * worth;
        }
        match sign {
            0 => Ok(Decimal(value)),
            NEGATIVE => Ok(Decimal(-value)),
            _ => Err("a numeric that is no number".into()),
        }
    }

    accepts!(NUMERIC);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn goes_there_and_back() {
        for value in [0, 1, -1, 9_999, 10_000, 123_456_789, -20_000_000_100, 100_000_000] {
            let mut bytes = BytesMut::new();
            Decimal(value).to_sql(&Type::NUMERIC, &mut bytes).expect("small");
            assert_eq!(Decimal::from_sql(&Type::NUMERIC, &bytes).expect("whole"), Decimal(value));
        }
        // 12.5 as PostgreSQL sends it: two digits, weight 0, scale 1.
        let sent = [0, 2, 0, 0, 0, 0, 0, 1, 0, 12, 0x13, 0x88];
        assert_eq!(Decimal::from_sql(&Type::NUMERIC, &sent).expect("whole"), Decimal(125_000));
    }
}
