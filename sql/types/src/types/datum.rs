//! A value of any type, cheap to clone. Its type is passed separately (`TypeRef`): one variant serves every type of the same
//! representation.

use crate::Oid;
use bytes::Bytes;
use smol_str::SmolStr;
use std::sync::Arc;

/// One SQL value.
#[derive(Clone, Debug)]
pub enum Datum {
    Null,
    Bool(bool),
    Int2(i16),
    Int4(i32),
    Int8(i64),
    Float4(f32),
    Float8(f64),
    /// `oid` and the `reg…` types, `xid`, `cid`.
    Oid(Oid),
    Numeric(Numeric),
    /// `text`, `varchar`, `bpchar` (blank-padded to its length), `name`, `"char"`, `json`, `xml`,
    /// `unknown` literals.
    Text(SmolStr),
    Enum(super::EnumLabel),
    /// `bytea`; also the canonical bytes of `jsonb`.
    Bytes(Bytes),
    /// Days since 2000-01-01; `i32::MIN`/`MAX` are -infinity/infinity.
    Date(i32),
    /// Microseconds since midnight.
    Time(i64),
    TimeTz(TimeTz),
    /// `timestamp` and `timestamptz`: microseconds since 2000-01-01 (UTC for `timestamptz`);
    /// `i64::MIN`/`MAX` are -infinity/infinity.
    Timestamp(i64),
    Interval(Interval),
    Uuid([u8; 16]),
    /// Arrays, `oidvector` and `int2vector`; a multirange is an array of its ranges.
    Array(Arc<ArrayValue>),
    /// A row: the fields in order, with their types.
    Record(Arc<Record>),
    /// A range over any element type.
    Range(Arc<RangeValue>),
}

/// A range as its type keeps it: canonical for the discrete ones.
#[derive(Clone, Debug)]
pub enum RangeValue {
    Empty,
    Span { lower: Bound, upper: Bound },
}

/// One end of a range. Without a value the range has no end there.
#[derive(Clone, Debug)]
pub struct Bound {
    pub value: Option<Datum>,
    pub inclusive: bool,
}

/// `time with time zone`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeTz {
    /// Microseconds since midnight, local.
    pub micros: i64,
    /// Seconds west of UTC, PostgreSQL's sign.
    pub zone: i32,
}

/// `interval`: three fields that do not convert into each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Interval {
    pub months: i32,
    pub days: i32,
    pub micros: i64,
}

impl Interval {
    /// As in PostgreSQL, the infinities are the two extreme values, so they sort and hash like any other.
    pub const INFINITY: Interval = Interval { months: i32::MAX, days: i32::MAX, micros: i64::MAX };
    pub const NEG_INFINITY: Interval = Interval { months: i32::MIN, days: i32::MIN, micros: i64::MIN };

    pub fn infinity(is_positive: bool) -> Interval {
        if is_positive { Interval::INFINITY } else { Interval::NEG_INFINITY }
    }

    #[inline]
    pub fn is_finite(self) -> bool {
        self != Interval::INFINITY && self != Interval::NEG_INFINITY
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NumericSign {
    Positive,
    Negative,
    NaN,
    Infinity,
    NegInfinity,
}

/// PostgreSQL's `numeric`: base-10000 digits, most significant first, no leading or trailing zero
/// digits; the value is Σ digit[i] · 10000^(weight − i). Zero has no digits and weight 0.
#[derive(Debug)]
pub struct Numeric {
    pub sign: NumericSign,
    /// Exponent (base 10000) of the first digit.
    pub weight: i32,
    /// Decimal digits shown after the point.
    pub scale: u16,
    pub digits: smallvec::SmallVec<u16, 8>,
}

impl Clone for Numeric {
    /// `SmallVec::clone` would push the digits one by one.
    #[inline]
    fn clone(&self) -> Numeric {
        Numeric { digits: smallvec::SmallVec::from(self.digits.as_slice()), ..*self }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArrayDim {
    pub len: i32,
    pub lower: i32,
}

/// A PostgreSQL array: row-major elements under up to six dimensions; none for the empty array.
#[derive(Clone, Debug)]
pub struct ArrayValue {
    /// As `ArrayValue::element_for` returns it.
    pub element: Oid,
    pub dims: smallvec::SmallVec<ArrayDim, 1>,
    pub items: Vec<Datum>,
}

impl ArrayValue {
    /// The element type that a value carries. Comparisons have no catalog, so a domain is replaced by a base type with
    /// an order of its own. Other domains stay: stored keys are encoded by them.
    pub fn element_for(declared: Oid, base: Oid) -> Oid {
        match base {
            Oid::JSONB | Oid::BPCHAR | Oid::CHAR | Oid::CITEXT | Oid::TSVECTOR => base,
            _ => declared,
        }
    }

    /// A one-dimensional array from 1.
    pub fn of(element: Oid, items: Vec<Datum>) -> ArrayValue {
        let mut dims = smallvec::SmallVec::new();
        if !items.is_empty() {
            dims.push(ArrayDim { len: items.len() as i32, lower: 1 });
        }
        ArrayValue { element, dims, items }
    }
}

impl Datum {
    pub fn is_null(&self) -> bool {
        matches!(self, Datum::Null)
    }

    pub fn text(s: impl AsRef<str>) -> Datum {
        Datum::Text(SmolStr::new(s.as_ref()))
    }

    /// A row without names.
    pub fn record(fields: Vec<(Oid, Datum)>) -> Datum {
        Datum::Record(Arc::new(Record { fields, names: None }))
    }

    pub fn array(element: Oid, items: Vec<Datum>) -> Datum {
        Datum::Array(Arc::new(ArrayValue::of(element, items)))
    }
}

/// Names of a row's fields, in order.
pub type FieldNames = Arc<[SmolStr]>;

/// A row's fields with their types, and their names where they are known.
#[derive(Clone, Debug, Default)]
pub struct Record {
    pub fields: Vec<(Oid, Datum)>,
    pub names: Option<FieldNames>,
}

impl std::ops::Deref for Record {
    type Target = Vec<(Oid, Datum)>;

    fn deref(&self) -> &Vec<(Oid, Datum)> {
        &self.fields
    }
}

impl Record {
    /// A field's name; `f1`, `f2`, … where there is none.
    pub fn name(&self, at: usize) -> SmolStr {
        let known = self.names.as_ref().and_then(|names| names.get(at));
        known.cloned().unwrap_or_else(|| SmolStr::from(format!("f{}", at + 1)))
    }
}
