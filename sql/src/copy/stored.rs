//! Fields that go from text straight into the stored row.
//!
//! Keys, foreign keys, checks and expressions need a column's value. Other columns need only their stored bytes. Plain input of
//! common types is encoded directly, and all other input is converted to a value first, so bytes and errors are the same on
//! both paths.

use sql_plan::plan::{ColumnSource, ModifyAction, ModifyPlan};
use sql_plan::table::RowEncoder;
use sql_types::types::numeric::DIGIT_WIDTH;
use sql_types::types::typmod::numeric_parts;
use sql_types::types::{Io, TypeRef};
use sql_types::{Oid, Result};

use super::plan::CopyPlan;
use super::value::{self, digits, iso_date};

/// Maximum digits on either side of a number's point that are read here.
const MAX_DIGITS: usize = 16;

/// Where a copied column is stored.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stored {
    /// Position among the table's columns.
    pub(super) column: usize,
    pub(super) not_null: bool,
}

/// By copied column; `None`: its value is needed.
pub(super) fn stored_columns(plan: &CopyPlan, modify: &ModifyPlan) -> Vec<Option<Stored>> {
    let mut stored = vec![None; plan.columns.len()];
    let ModifyAction::Insert { columns, .. } = &modify.action else { return stored };
    // A row that fails a check is shown with all its values.
    let checked = !modify.checks.is_empty() || !modify.row_checks.is_empty();
    let is_seen = checked || !modify.generated.is_empty() || modify.takes_rows_singly();
    if plan.filter.is_some()
        || plan.leniency.is_some()
        || is_seen
        || modify.partition_tree.is_some()
        || modify.partition_constraint.can_fail()
    {
        return stored;
    }
    let mut keys = modify.codec.key_inputs();
    keys.extend(modify.references.iter().flat_map(|reference| &reference.child_columns));
    for (column, source) in columns {
        if let ColumnSource::Input(i) = source
            && plan.columns[*i].domain.is_none()
            && !keys.contains(column)
        {
            stored[*i] = Some(Stored { column: *column, not_null: modify.not_null.contains(column) });
        }
    }
    stored
}

impl Stored {
    /// Reads a field into the row.
    pub(super) fn write(self, row: &mut RowEncoder<'_>, io: &Io<'_>, ty: TypeRef, text: &str) -> Result<()> {
        if !self.write_plain(row, ty, text) {
            row.set(self.column, &value::read(io, ty, text)?);
        }
        Ok(())
    }

    /// `false`: the fast path does not handle this input.
    fn write_plain(self, row: &mut RowEncoder<'_>, ty: TypeRef, text: &str) -> bool {
        let Some((row, at)) = row.column(self.column) else { return false };
        // Characters that a length modifier allows. No text has more of them than bytes.
        let length = usize::try_from(ty.typmod - 4).ok();
        match ty.oid {
            Oid::TEXT => row.set_bytes(at, text.as_bytes()),
            Oid::VARCHAR if length.is_none_or(|length| text.len() <= length) => {
                row.set_bytes(at, text.as_bytes());
            }
            Oid::BPCHAR => {
                let Some(blanks) = length.and_then(|length| length.checked_sub(text.len())) else {
                    return false;
                };
                if !text.is_ascii() {
                    return false;
                }
                row.set_bytes_with(at, |out| {
                    out.extend_from_slice(text.as_bytes());
                    out.resize(out.len() + blanks, b' ');
                });
            }
            Oid::INT4 => match digits(text, 9) {
                Some(value) => row.set_i32(at, value as i32),
                None => return false,
            },
            Oid::INT8 => match digits(text, 18) {
                Some(value) => row.set_i64(at, value),
                None => return false,
            },
            Oid::DATE => match iso_date(text) {
                Some(days) => row.set_i32(at, days),
                None => return false,
            },
            Oid::NUMERIC => match Decimal::read(text, ty.typmod) {
                Some(value) => row.set_bytes_with(at, |out| value.push(out)),
                None => return false,
            },
            _ => return false,
        }
        true
    }
}

/// A number in base 10000, as `types::numeric` defines its binary format.
struct Decimal {
    negative: bool,
    weight: i16,
    scale: u16,
    digits: [u16; 2 * (MAX_DIGITS / DIGIT_WIDTH as usize)],
    /// The digits that count.
    from: usize,
    to: usize,
}

impl Decimal {
    /// A number without exponent that fits its type without being rounded.
    fn read(text: &str, typmod: i32) -> Option<Decimal> {
        let (negative, unsigned) = match text.as_bytes() {
            [b'-', rest @ ..] => (true, rest),
            all => (false, all),
        };
        let point = unsigned.iter().position(|b| *b == b'.').unwrap_or(unsigned.len());
        let (whole, fraction) = (&unsigned[..point], unsigned.get(point + 1..).unwrap_or_default());
        if whole.is_empty() || whole.len() > MAX_DIGITS || fraction.len() > MAX_DIGITS {
            return None;
        }
        let mut scale = fraction.len();
        if typmod >= 4 {
            let (precision, declared) = numeric_parts(typmod);
            let declared = usize::try_from(declared).ok().filter(|declared| *declared >= scale)?;
            if whole.len() + declared > usize::try_from(precision).ok()? {
                return None;
            }
            scale = declared;
        }
        const WIDTH: usize = DIGIT_WIDTH as usize;
        const HALF: usize = MAX_DIGITS / WIDTH;
        let (mut whole, mut digits) = (number(whole)?, [0u16; 2 * HALF]);
        for digit in digits[..HALF].iter_mut().rev() {
            *digit = (whole % 10_000) as u16;
            whole /= 10_000;
        }
        for (digit, part) in digits[HALF..].iter_mut().zip(fraction.chunks(WIDTH)) {
            *digit = number(part)? as u16 * [1, 1000, 100, 10, 1][part.len()];
        }
        let Some(from) = digits.iter().position(|digit| *digit != 0) else {
            return Some(Decimal { negative: false, weight: 0, scale: scale as u16, digits, from: 0, to: 0 });
        };
        let to = digits.iter().rposition(|digit| *digit != 0).map_or(0, |last| last + 1);
        let weight = HALF as i16 - 1 - from as i16;
        Some(Decimal { negative, weight, scale: scale as u16, digits, from, to })
    }

    fn push(&self, out: &mut Vec<u8>) {
        let sign: u16 = if self.negative { 0x4000 } else { 0 };
        for word in [(self.to - self.from) as u16, self.weight as u16, sign, self.scale] {
            out.extend_from_slice(&word.to_be_bytes());
        }
        for digit in &self.digits[self.from..self.to] {
            out.extend_from_slice(&digit.to_be_bytes());
        }
    }
}

fn number(digits: &[u8]) -> Option<u64> {
    digits.iter().try_fold(0, |value, b| b.is_ascii_digit().then(|| value * 10 + u64::from(b - b'0')))
}

#[cfg(test)]
mod tests {
    use super::*;
    use sql_types::types::Datum;

    /// What is read here has the bytes of the type's own input function.
    #[test]
    fn numbers_have_the_type_s_own_bytes() {
        let format = Default::default();
        let io = Io::new(&format);
        let typmod = |precision: i32, scale: i32| ((precision << 16) | scale) + 4;
        let mut read = 0;
        let texts = [
            "0",
            "-0",
            "0.00",
            "-0.0",
            "1",
            "-1",
            "17",
            "24386.67",
            "0.04",
            "0.0004",
            "0.00004",
            "10000",
            "100000000",
            "12345678.1234",
            "99999999.99",
            "0001.5000",
            "1.",
            "9999999999999999.5",
            "-3.10",
            "1234567890123456.1234567890123456",
            "0.1234567890123456",
        ];
        for text in texts {
            for typmod in [-1, typmod(15, 2), typmod(38, 16), typmod(4, 4), typmod(18, 0)] {
                let Some(decimal) = Decimal::read(text, typmod) else { continue };
                let ty = TypeRef::of(Oid::NUMERIC).with_typmod(typmod);
                let (mut expected, mut found) = (vec![], vec![]);
                match io.input(ty, text) {
                    Ok(Datum::Numeric(value)) => value.send(&mut expected),
                    other => panic!("{text} with {typmod}: {other:?}"),
                }
                decimal.push(&mut found);
                assert_eq!(found, expected, "{text} with {typmod}");
                read += 1;
            }
        }
        assert!(read > 50, "{read}");
        for text in ["", "-", ".", ".5", "1e5", "NaN", " 1", "1 ", "+1", "1.2.3", "12345678901234567", "1,5"]
        {
            assert!(Decimal::read(text, -1).is_none(), "{text}");
        }
    }
}
