//! Values without an Arrow type of their own, as bytes of a BinaryView column.
//!
//! Columns of a running query and stored rows hold arrays and rows of user-defined types so; a tag is
//! never given another meaning. A tag byte, then:
//! | tag | value | bytes (little endian) |
//! |---|---|---|
//! | 0 | null | |
//! | 1 | bool | u8 |
//! | 2, 3, 4 | int2, int4, int8 | 2, 4, 8 |
//! | 5, 6 | float4, float8 | bits |
//! | 7 | oid | u32 |
//! | 8 | numeric | sign u8, weight i32, scale u16, count u32, digits u16 |
//! | 9, 10 | text, bytes | length u32, bytes |
//! | 11 | date | i32 |
//! | 12, 14 | time, timestamp | i64 |
//! | 13 | timetz | i64, i32 |
//! | 15 | interval | i32, i32, i64 |
//! | 16 | uuid | 16 |
//! | 17 | array | element u32, dimensions u8, (len i32, lower i32) each, count u32, items |
//! | 18 | record | count u32, (type u32, value) each, whether it has names u8, then a text each |
//! | 19 | empty range | |
//! | 20 | range | lower end, upper end: inclusive u8, value (null: open) |
//! | 21 | numeric that has `Units` | scale u8, 0, 0, count i64: 12 bytes, a view without a buffer (`decimal`) |
//! | 22 | enum | label's OID u32, its order f32 bits, length u32, text |

use super::datum::FieldNames;
use super::numeric::units::Units;
use super::numeric::units::{MAX_WIDE_SCALE, count_of};
use super::{
    ArrayDim, ArrayValue, Bound, Datum, EnumLabel, Interval, Numeric, NumericSign, RangeValue, Record, TimeTz,
};
use crate::{Oid, Result, SqlError, memory};
use std::sync::Arc;

const SIGNS: [NumericSign; 5] = [
    NumericSign::Positive,
    NumericSign::Negative,
    NumericSign::NaN,
    NumericSign::Infinity,
    NumericSign::NegInfinity,
];

/// Appends a value. A flat match over the kinds of value.
pub fn encode(value: &Datum, out: &mut Vec<u8>) {
    match value {
        Datum::Null => out.push(0),
        Datum::Bool(v) => out.extend([1, u8::from(*v)]),
        Datum::Int2(v) => fixed(out, 2, &v.to_le_bytes()),
        Datum::Int4(v) => fixed(out, 3, &v.to_le_bytes()),
        Datum::Int8(v) => fixed(out, 4, &v.to_le_bytes()),
        Datum::Float4(v) => fixed(out, 5, &v.to_bits().to_le_bytes()),
        Datum::Float8(v) => fixed(out, 6, &v.to_bits().to_le_bytes()),
        Datum::Oid(v) => fixed(out, 7, &v.0.to_le_bytes()),
        Datum::Numeric(v) => match v.units() {
            Some(units) => out.extend(short_numeric(units)),
            None => encode_numeric(v, out),
        },
        Datum::Text(v) => counted(out, 9, v.as_bytes()),
        Datum::Bytes(v) => counted(out, 10, v),
        Datum::Date(v) => fixed(out, 11, &v.to_le_bytes()),
        Datum::Time(v) => fixed(out, 12, &v.to_le_bytes()),
        Datum::TimeTz(v) => {
            fixed(out, 13, &v.micros.to_le_bytes());
            out.extend(v.zone.to_le_bytes());
        }
        Datum::Timestamp(v) => fixed(out, 14, &v.to_le_bytes()),
        Datum::Interval(v) => {
            fixed(out, 15, &v.months.to_le_bytes());
            out.extend(v.days.to_le_bytes());
            out.extend(v.micros.to_le_bytes());
        }
        Datum::Uuid(v) => fixed(out, 16, v),
        Datum::Array(v) => encode_array(v, out),
        Datum::Record(fields) => {
            fixed(out, 18, &(fields.len() as u32).to_le_bytes());
            for (ty, field) in fields.iter() {
                out.extend(ty.0.to_le_bytes());
                encode(field, out);
            }
            out.push(u8::from(fields.names.is_some()));
            fields
                .names
                .iter()
                .flat_map(|names| names.iter())
                .for_each(|name| counted(out, 9, name.as_bytes()));
        }
        Datum::Range(range) => match &**range {
            RangeValue::Empty => out.push(19),
            RangeValue::Span { lower, upper } => {
                out.push(20);
                for bound in [lower, upper] {
                    out.push(u8::from(bound.inclusive));
                    encode(bound.value.as_ref().unwrap_or(&Datum::Null), out);
                }
            }
        },
        Datum::Enum(v) => {
            fixed(out, 22, &v.oid.0.to_le_bytes());
            out.extend(v.order.to_bits().to_le_bytes());
            out.extend((v.text.len() as u32).to_le_bytes());
            out.extend(v.text.as_bytes());
        }
    }
}

/// Appends a value as `encode` does, or fails with 53200 if the node lacks the memory.
#[inline]
pub fn try_encode(value: &Datum, out: &mut Vec<u8>) -> Result<()> {
    let bytes = max_encoded_len(value);
    let _memory = memory::reserve(bytes)?;
    out.reserve(bytes);
    encode(value, out);
    Ok(())
}

/// Returns a close upper bound of what `encode` appends.
pub fn max_encoded_len(value: &Datum) -> usize {
    match value {
        Datum::Null | Datum::Bool(_) | Datum::Int2(_) => 3,
        Datum::Int4(_) | Datum::Float4(_) | Datum::Oid(_) | Datum::Date(_) => 5,
        Datum::Int8(_) | Datum::Float8(_) | Datum::Time(_) | Datum::Timestamp(_) => 9,
        Datum::TimeTz(_) | Datum::Interval(_) | Datum::Uuid(_) => 17,
        Datum::Numeric(v) => 12 + 2 * v.digits.len(),
        Datum::Text(v) => 5 + v.len(),
        Datum::Bytes(v) => 5 + v.len(),
        Datum::Enum(v) => 13 + v.text.len(),
        Datum::Array(v) => 10 + 8 * v.dims.len() + v.items.iter().map(max_encoded_len).sum::<usize>(),
        Datum::Record(fields) => {
            let names = fields.names.iter().flat_map(|names| names.iter()).map(|name| 5 + name.len());
            6 + fields.iter().map(|(_, field)| 4 + max_encoded_len(field)).chain(names).sum::<usize>()
        }
        Datum::Range(range) => match &**range {
            RangeValue::Empty => 1,
            RangeValue::Span { lower, upper } => {
                5 + lower.value.iter().chain(&upper.value).map(max_encoded_len).sum::<usize>()
            }
        },
    }
}

fn fixed(out: &mut Vec<u8>, tag: u8, bytes: &[u8]) {
    out.push(tag);
    out.extend_from_slice(bytes);
}

fn counted(out: &mut Vec<u8>, tag: u8, bytes: &[u8]) {
    fixed(out, tag, &(bytes.len() as u32).to_le_bytes());
    out.extend_from_slice(bytes);
}

pub fn encode_numeric(v: &Numeric, out: &mut Vec<u8>) {
    let sign = SIGNS.iter().position(|s| *s == v.sign).unwrap_or_default();
    let mut head = [LONG_NUMERIC, sign as u8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
    head[2..6].copy_from_slice(&v.weight.to_le_bytes());
    head[6..8].copy_from_slice(&v.scale.to_le_bytes());
    head[8..].copy_from_slice(&(v.digits.len() as u32).to_le_bytes());
    out.extend_from_slice(&head);
    out.extend(v.digits.iter().flat_map(|digit| digit.to_le_bytes()));
}

/// `Numeric::wide_units` of what `encode_numeric` has written, without making the value.
pub fn wide_units(bytes: &[u8]) -> Option<(i128, u8)> {
    let (&[LONG_NUMERIC, sign, w0, w1, w2, w3, scale, 0, ..], digits) = bytes.split_first_chunk::<12>()?
    else {
        return None;
    };
    let is_negative = match SIGNS.get(usize::from(sign))? {
        NumericSign::Positive => false,
        NumericSign::Negative => true,
        _ => return None,
    };
    let (weight, digits) = (i32::from_le_bytes([w0, w1, w2, w3]), digits.as_chunks::<2>().0);
    let count =
        count_of(is_negative, weight, scale.into(), digits.len(), |at| u16::from_le_bytes(digits[at]));
    count.zip(Some(scale).filter(|scale| *scale <= MAX_WIDE_SCALE))
}

fn encode_array(v: &ArrayValue, out: &mut Vec<u8>) {
    fixed(out, 17, &v.element.0.to_le_bytes());
    out.push(v.dims.len() as u8);
    for dim in &v.dims {
        out.extend(dim.len.to_le_bytes());
        out.extend(dim.lower.to_le_bytes());
    }
    out.extend((v.items.len() as u32).to_le_bytes());
    v.items.iter().for_each(|item| encode(item, out));
}

/// Reads one value back.
pub fn decode(bytes: &[u8]) -> Result<Datum> {
    ByteReader { rest: bytes }.value()
}

/// Estimates the memory that `decode` takes. The items of an array can take many times their encoded length.
pub fn decoded_size(bytes: &[u8]) -> usize {
    let items = match bytes {
        [17, _, _, _, _, dimensions, rest @ ..] => rest.get(8 * usize::from(*dimensions)..),
        _ => None,
    };
    let count = items.and_then(<[u8]>::first_chunk).map_or(0, |count| u32::from_le_bytes(*count));
    bytes.len() + count as usize * size_of::<Datum>()
}

struct ByteReader<'b> {
    rest: &'b [u8],
}

impl<'b> ByteReader<'b> {
    fn take(&mut self, len: usize) -> Result<&'b [u8]> {
        let (head, rest) = self.rest.split_at_checked(len).ok_or_else(broken)?;
        self.rest = rest;
        Ok(head)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        self.take(N)?.try_into().map_err(|_| broken())
    }

    fn u32(&mut self) -> Result<u32> {
        Ok(u32::from_le_bytes(self.array()?))
    }

    fn i32(&mut self) -> Result<i32> {
        Ok(i32::from_le_bytes(self.array()?))
    }

    fn i64(&mut self) -> Result<i64> {
        Ok(i64::from_le_bytes(self.array()?))
    }

    fn u8(&mut self) -> Result<u8> {
        Ok(self.array::<1>()?[0])
    }

    fn counted(&mut self) -> Result<&'b [u8]> {
        let len = self.u32()? as usize;
        self.take(len)
    }

    /// A flat match over the tags.
    fn value(&mut self) -> Result<Datum> {
        Ok(match self.u8()? {
            0 => Datum::Null,
            1 => Datum::Bool(self.u8()? != 0),
            2 => Datum::Int2(i16::from_le_bytes(self.array()?)),
            3 => Datum::Int4(self.i32()?),
            4 => Datum::Int8(self.i64()?),
            5 => Datum::Float4(f32::from_bits(self.u32()?)),
            6 => Datum::Float8(f64::from_bits(u64::from_le_bytes(self.array()?))),
            7 => Datum::Oid(Oid(self.u32()?)),
            LONG_NUMERIC => Datum::Numeric(self.numeric()?),
            9 => Datum::text(std::str::from_utf8(self.counted()?).map_err(|_| broken())?),
            10 => Datum::Bytes(bytes::Bytes::copy_from_slice(self.counted()?)),
            11 => Datum::Date(self.i32()?),
            12 => Datum::Time(self.i64()?),
            13 => Datum::TimeTz(TimeTz { micros: self.i64()?, zone: self.i32()? }),
            14 => Datum::Timestamp(self.i64()?),
            15 => Datum::Interval(Interval { months: self.i32()?, days: self.i32()?, micros: self.i64()? }),
            16 => Datum::Uuid(self.array()?),
            17 => Datum::Array(Arc::new(self.array_value()?)),
            18 => {
                let count = self.u32()?;
                let fields = (0..count).map(|_| Ok((Oid(self.u32()?), self.value()?)));
                let fields = fields.collect::<Result<Vec<_>>>()?;
                let names = if self.u8()? == 0 { None } else { Some(self.names(fields.len())?) };
                Datum::Record(Arc::new(Record { fields, names }))
            }
            19 => Datum::Range(Arc::new(RangeValue::Empty)),
            20 => Datum::Range(Arc::new(RangeValue::Span { lower: self.bound()?, upper: self.bound()? })),
            SHORT_NUMERIC => {
                let [scale, _, _] = self.array()?;
                Datum::Numeric(Numeric::from_units(self.i64()?.into(), scale))
            }
            22 => {
                let (oid, order) = (Oid(self.u32()?), f32::from_bits(self.u32()?));
                let text = std::str::from_utf8(self.counted()?).map_err(|_| broken())?.into();
                Datum::Enum(EnumLabel { oid, order, text })
            }
            _ => return Err(broken()),
        })
    }

    fn numeric(&mut self) -> Result<Numeric> {
        let sign = *SIGNS.get(usize::from(self.u8()?)).ok_or_else(broken)?;
        let weight = self.i32()?;
        let scale = u16::from_le_bytes(self.array()?);
        let count = self.u32()? as usize;
        let digits =
            self.take(count * 2)?.as_chunks::<2>().0.iter().copied().map(u16::from_le_bytes).collect();
        Ok(Numeric { sign, weight, scale, digits })
    }

    fn names(&mut self, count: usize) -> Result<FieldNames> {
        let name = |_| match self.value()? {
            Datum::Text(name) => Ok(name),
            _ => Err(broken()),
        };
        (0..count).map(name).collect()
    }

    fn bound(&mut self) -> Result<Bound> {
        let inclusive = self.u8()? != 0;
        let value = self.value()?;
        Ok(Bound { value: (!value.is_null()).then_some(value), inclusive })
    }

    fn array_value(&mut self) -> Result<ArrayValue> {
        let element = Oid(self.u32()?);
        let dimensions = self.u8()?;
        let dims = (0..dimensions).map(|_| Ok(ArrayDim { len: self.i32()?, lower: self.i32()? }));
        let dims = dims.collect::<Result<_>>()?;
        let count = self.u32()?;
        // Each item has at least one byte.
        let mut items = Vec::with_capacity(self.rest.len().min(count as usize));
        for _ in 0..count {
            items.push(self.value()?);
        }
        Ok(ArrayValue { element, dims, items })
    }
}

fn broken() -> SqlError {
    SqlError::internal("broken value in a running query")
}

/// Tag of a short numeric.
pub const SHORT_NUMERIC: u8 = 21;
const LONG_NUMERIC: u8 = 8;

/// The twelve bytes of a short value.
pub fn short_numeric(units: Units) -> [u8; 12] {
    let mut bytes = [0; 12];
    bytes[..2].copy_from_slice(&[SHORT_NUMERIC, units.scale]);
    bytes[4..].copy_from_slice(&units.count.to_le_bytes());
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_come_back_as_they_went() {
        let numeric =
            Numeric { sign: NumericSign::Negative, weight: 1, scale: 3, digits: [12, 3400, 5000].into() };
        let values = [
            Datum::Null,
            Datum::Numeric(numeric),
            Datum::text("grün"),
            Datum::Interval(Interval { months: -1, days: 2, micros: 3 }),
            Datum::array(Oid::INT4, vec![Datum::Int4(1), Datum::Null, Datum::Int4(-7)]),
            Datum::record(vec![(Oid::TEXT, Datum::text("x")), (Oid::BOOL, Datum::Bool(true))]),
            Datum::Range(Arc::new(RangeValue::Span {
                lower: Bound { value: Some(Datum::Int4(1)), inclusive: true },
                upper: Bound { value: None, inclusive: false },
            })),
        ];
        for value in values {
            let mut bytes = vec![];
            encode(&value, &mut bytes);
            assert!((bytes.len()..bytes.len() + 8).contains(&max_encoded_len(&value)), "{value:?}");
            let items = if let Datum::Array(array) = &value { array.items.len() } else { 0 };
            assert_eq!(decoded_size(&bytes), bytes.len() + items * size_of::<Datum>());
            assert_eq!(format!("{:?}", decode(&bytes).unwrap()), format!("{value:?}"));
            assert!(bytes.len() == 1 || decode(&bytes[..bytes.len() - 1]).is_err());
        }
    }
}
