//! Columns of values: PostgreSQL's types on Arrow's, and conversion between `Datum` and arrays.
//!
//! | type | Arrow | Arrow's order is PostgreSQL's |
//! |---|---|---|
//! | bool, int2/4/8 | Boolean, Int16/32/64 | yes |
//! | oid and reg* | UInt32 | yes |
//! | date | Int32 (days since 2000-01-01) | yes |
//! | time, timestamp, timestamptz | Int64 (microseconds) | yes |
//! | text, varchar, name, unknown | Utf8View | yes (collation C) |
//! | bytea | BinaryView | yes |
//! | uuid | FixedSizeBinary(16) | yes |
//! | float4/8 | Float32/64 | no: -0 and NaN |
//! | bpchar, "char", citext, json, xml | Utf8View | no |
//! | jsonb | BinaryView | no |
//! | numeric, interval, timetz, arrays, rows, user types | BinaryView (`opaque`) | no |
//!
//! numeric stays in its own digits: 1.0 and 1.00 are one group and still print their scale, NaN and
//! infinities exist, and no value is too long. Where the order is not PostgreSQL's, `key` gives a
//! column that can be compared.

use datafusion::arrow::array::{
    Array, ArrayRef, ArrowPrimitiveType, AsArray, BinaryViewArray, BinaryViewBuilder, BooleanArray,
    BooleanBuilder, FixedSizeBinaryArray, FixedSizeBinaryBuilder, PrimitiveArray, PrimitiveBuilder,
    StringViewArray, StringViewBuilder, UInt32Array,
};
use datafusion::arrow::buffer::Buffer;
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{
    DataType, Float32Type, Float64Type, Int16Type, Int32Type, Int64Type, UInt32Type,
};
use datafusion::scalar::ScalarValue;
use parking_lot::Mutex;
use sql_runtime::resources::error::from_df;
use sql_types::memory;
use sql_types::types::scalar::is_oid_like;
use sql_types::types::{Datum, opaque};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

/// Bytes that long values are gathered in. By themselves builders take more with each batch, up to 2 MiB for a column of a few
/// thousand rows, and cached columns would hold on to it.
const LONG_BYTES: u32 = 64 << 10;

/// Consecutive rows share a value of at least this many bytes. A shorter one is cheaper to copy.
const SHARED_BYTES: usize = 256;

/// An encoded value of this many bytes becomes a buffer of its column without a copy.
const MOVED_BYTES: usize = 1 << 20;

/// Bytes of a uuid.
const UUID: i32 = 16;

/// How values of a type lie in a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ColumnFormat {
    Bool,
    Int2,
    Int4,
    Int8,
    Float4,
    Float8,
    Oid,
    Date,
    Time,
    Timestamp,
    Text,
    Bytes,
    Uuid,
    Opaque,
}

fn format(ty: Oid) -> ColumnFormat {
    match ty {
        Oid::BOOL => ColumnFormat::Bool,
        Oid::INT2 => ColumnFormat::Int2,
        Oid::INT4 => ColumnFormat::Int4,
        Oid::INT8 => ColumnFormat::Int8,
        Oid::FLOAT4 => ColumnFormat::Float4,
        Oid::FLOAT8 => ColumnFormat::Float8,
        Oid::DATE => ColumnFormat::Date,
        Oid::TIME => ColumnFormat::Time,
        Oid::TIMESTAMP | Oid::TIMESTAMPTZ => ColumnFormat::Timestamp,
        Oid::TEXT
        | Oid::VARCHAR
        | Oid::BPCHAR
        | Oid::CITEXT
        | Oid::NAME
        | Oid::CHAR
        | Oid::UNKNOWN
        | Oid::JSON
        | Oid::XML => ColumnFormat::Text,
        Oid::BYTEA | Oid::JSONB => ColumnFormat::Bytes,
        Oid::UUID => ColumnFormat::Uuid,
        ty if is_oid_like(ty) => ColumnFormat::Oid,
        _ => ColumnFormat::Opaque,
    }
}

/// The Arrow type of a column of type `ty`.
pub(crate) fn arrow_type(ty: Oid) -> DataType {
    match format(ty) {
        ColumnFormat::Bool => DataType::Boolean,
        ColumnFormat::Int2 => DataType::Int16,
        ColumnFormat::Int4 | ColumnFormat::Date => DataType::Int32,
        ColumnFormat::Int8 | ColumnFormat::Time | ColumnFormat::Timestamp => DataType::Int64,
        ColumnFormat::Float4 => DataType::Float32,
        ColumnFormat::Float8 => DataType::Float64,
        ColumnFormat::Oid => DataType::UInt32,
        ColumnFormat::Text => DataType::Utf8View,
        ColumnFormat::Uuid => DataType::FixedSizeBinary(UUID),
        ColumnFormat::Bytes | ColumnFormat::Opaque => DataType::BinaryView,
    }
}

/// Builds one column from values.
pub(super) enum ColumnBuilder {
    Bool(BooleanBuilder),
    Int2(PrimitiveBuilder<Int16Type>),
    Int4(PrimitiveBuilder<Int32Type>),
    Int8(PrimitiveBuilder<Int64Type>),
    Float4(PrimitiveBuilder<Float32Type>),
    Float8(PrimitiveBuilder<Float64Type>),
    Oid(PrimitiveBuilder<UInt32Type>),
    Text(StringViewBuilder),
    Bytes(BinaryViewBuilder),
    Uuid(FixedSizeBinaryBuilder),
    Opaque(BinaryViewBuilder, Vec<u8>),
}

impl ColumnBuilder {
    pub(super) fn new(ty: Oid, rows: usize) -> ColumnBuilder {
        match format(ty) {
            ColumnFormat::Bool => ColumnBuilder::Bool(BooleanBuilder::with_capacity(rows)),
            ColumnFormat::Int2 => ColumnBuilder::Int2(PrimitiveBuilder::with_capacity(rows)),
            ColumnFormat::Int4 | ColumnFormat::Date => {
                ColumnBuilder::Int4(PrimitiveBuilder::with_capacity(rows))
            }
            ColumnFormat::Int8 | ColumnFormat::Time | ColumnFormat::Timestamp => {
                ColumnBuilder::Int8(PrimitiveBuilder::with_capacity(rows))
            }
            ColumnFormat::Float4 => ColumnBuilder::Float4(PrimitiveBuilder::with_capacity(rows)),
            ColumnFormat::Float8 => ColumnBuilder::Float8(PrimitiveBuilder::with_capacity(rows)),
            ColumnFormat::Oid => ColumnBuilder::Oid(PrimitiveBuilder::with_capacity(rows)),
            ColumnFormat::Text => {
                ColumnBuilder::Text(StringViewBuilder::with_capacity(rows).with_fixed_block_size(LONG_BYTES))
            }
            ColumnFormat::Bytes => {
                ColumnBuilder::Bytes(BinaryViewBuilder::with_capacity(rows).with_fixed_block_size(LONG_BYTES))
            }
            ColumnFormat::Uuid => ColumnBuilder::Uuid(FixedSizeBinaryBuilder::with_capacity(rows, UUID)),
            ColumnFormat::Opaque => ColumnBuilder::Opaque(
                BinaryViewBuilder::with_capacity(rows).with_fixed_block_size(LONG_BYTES),
                vec![],
            ),
        }
    }

    /// Appends a value. Fails when it is not of the column's type, or with 53200 when the node has no memory for a copy.
    pub(super) fn push(&mut self, value: &Datum) -> Result<()> {
        match (self, value) {
            (ColumnBuilder::Bool(b), Datum::Null) => b.append_null(),
            (ColumnBuilder::Bool(b), Datum::Bool(v)) => b.append_value(*v),
            (ColumnBuilder::Int2(b), Datum::Null) => b.append_null(),
            (ColumnBuilder::Int2(b), Datum::Int2(v)) => b.append_value(*v),
            (ColumnBuilder::Int4(b), Datum::Null) => b.append_null(),
            (ColumnBuilder::Int4(b), Datum::Int4(v) | Datum::Date(v)) => b.append_value(*v),
            (ColumnBuilder::Int8(b), Datum::Null) => b.append_null(),
            (ColumnBuilder::Int8(b), Datum::Int8(v) | Datum::Time(v) | Datum::Timestamp(v)) => {
                b.append_value(*v)
            }
            (ColumnBuilder::Float4(b), Datum::Null) => b.append_null(),
            (ColumnBuilder::Float4(b), Datum::Float4(v)) => b.append_value(*v),
            (ColumnBuilder::Float8(b), Datum::Null) => b.append_null(),
            (ColumnBuilder::Float8(b), Datum::Float8(v)) => b.append_value(*v),
            (ColumnBuilder::Oid(b), Datum::Null) => b.append_null(),
            (ColumnBuilder::Oid(b), Datum::Oid(v)) => b.append_value(v.0),
            (ColumnBuilder::Text(b), Datum::Null) => b.append_null(),
            (ColumnBuilder::Text(b), Datum::Text(v)) => {
                let _memory = memory::reserve(v.len())?;
                b.append_value(v.as_str());
            }
            (ColumnBuilder::Bytes(b), Datum::Null) => b.append_null(),
            (ColumnBuilder::Bytes(b), Datum::Bytes(v)) => {
                let _memory = memory::reserve(v.len())?;
                b.append_value(v);
            }
            (ColumnBuilder::Uuid(b), Datum::Null) => b.append_null(),
            (ColumnBuilder::Uuid(b), Datum::Uuid(v)) => {
                b.append_value(v).map_err(|e| SqlError::internal(e.to_string()))?
            }
            (ColumnBuilder::Opaque(b, _), Datum::Null) => b.append_null(),
            (ColumnBuilder::Opaque(b, buffer), value) => {
                buffer.clear();
                opaque::try_encode(value, buffer)?;
                match buffer.len() < MOVED_BYTES {
                    true => b.append_value(&buffer[..]),
                    false => append_moved(b, std::mem::take(buffer))?,
                }
            }
            (_, value) => {
                return Err(SqlError::internal(format!("value {value:?} in a column of another type")));
            }
        }
        Ok(())
    }

    /// The column; the builder is empty afterwards.
    pub(super) fn finish(&mut self) -> ArrayRef {
        match self {
            ColumnBuilder::Bool(b) => Arc::new(b.finish()),
            ColumnBuilder::Int2(b) => Arc::new(b.finish()),
            ColumnBuilder::Int4(b) => Arc::new(b.finish()),
            ColumnBuilder::Int8(b) => Arc::new(b.finish()),
            ColumnBuilder::Float4(b) => Arc::new(b.finish()),
            ColumnBuilder::Float8(b) => Arc::new(b.finish()),
            ColumnBuilder::Oid(b) => Arc::new(b.finish()),
            ColumnBuilder::Text(b) => Arc::new(b.finish()),
            ColumnBuilder::Bytes(b) | ColumnBuilder::Opaque(b, _) => Arc::new(b.finish()),
            ColumnBuilder::Uuid(b) => Arc::new(b.finish()),
        }
    }
}

#[cold]
fn append_moved(builder: &mut BinaryViewBuilder, value: Vec<u8>) -> Result<()> {
    let length = u32::try_from(value.len()).ok().filter(|length| *length < u32::MAX);
    let length = length.ok_or_else(|| memory::out_of_memory("A value cannot be larger than 4 GB."))?;
    let block = builder.append_block(Buffer::from_vec(value));
    builder.try_append_view(block, 0, length).map_err(|error| from_df(error.into()))
}

/// Builds a column of computed values. It counts their bytes, and stores a long value once for all rows that repeat it.
pub(super) struct ValueBuilder {
    values: ColumnBuilder,
    count: u32,
    bytes: usize,
    last_long: Option<(Datum, u32)>,
    /// Each row's position among the values. It is empty until a value is repeated.
    positions: Vec<u32>,
}

impl ValueBuilder {
    pub(super) fn new(ty: Oid, rows: usize) -> ValueBuilder {
        ValueBuilder {
            values: ColumnBuilder::new(ty, rows),
            count: 0,
            bytes: 0,
            last_long: None,
            positions: vec![],
        }
    }

    /// Returns the bytes of the values of variable length.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn push(&mut self, value: &Datum) -> Result<()> {
        if let Some((last, position)) = &self.last_long
            && is_clone(last, value)
        {
            if self.positions.is_empty() {
                self.positions.extend(0..self.count);
            }
            self.positions.push(*position);
            return Ok(());
        }
        self.values.push(value)?;
        let bytes = match (value, &self.values) {
            (Datum::Null, _) => 0,
            (Datum::Text(text), _) => text.len(),
            (Datum::Bytes(bytes), _) => bytes.len(),
            (_, ColumnBuilder::Opaque(_, moved)) if moved.is_empty() => opaque::max_encoded_len(value),
            (_, ColumnBuilder::Opaque(_, encoded)) => encoded.len(),
            _ => 0,
        };
        if bytes >= SHARED_BYTES {
            self.last_long = Some((value.clone(), self.count));
        }
        if !self.positions.is_empty() {
            self.positions.push(self.count);
        }
        (self.count, self.bytes) = (self.count + 1, self.bytes + bytes);
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<ArrayRef> {
        let values = self.values.finish();
        if self.positions.is_empty() {
            return Ok(values);
        }
        take(&values, &UInt32Array::from(self.positions), None).map_err(|error| from_df(error.into()))
    }
}

fn is_clone(a: &Datum, b: &Datum) -> bool {
    match (a, b) {
        (Datum::Text(a), Datum::Text(b)) => std::ptr::eq(a.as_str(), b.as_str()),
        (Datum::Bytes(a), Datum::Bytes(b)) => std::ptr::eq(&a[..], &b[..]),
        (Datum::Array(a), Datum::Array(b)) => Arc::ptr_eq(a, b),
        (Datum::Record(a), Datum::Record(b)) => Arc::ptr_eq(a, b),
        _ => false,
    }
}

/// The long value that a reader has decoded last, with its address and length in the column.
#[derive(Default)]
pub(super) struct LastValue(Mutex<Option<((usize, usize), Datum)>>);

impl LastValue {
    /// `size` estimates the memory that `decode` takes.
    #[inline]
    fn get(
        &self,
        bytes: &[u8],
        size: fn(&[u8]) -> usize,
        decode: impl FnOnce(&[u8]) -> Result<Datum>,
    ) -> Result<Datum> {
        if bytes.len() < SHARED_BYTES {
            return decode(bytes);
        }
        let place = (bytes.as_ptr().addr(), bytes.len());
        match &mut *self.0.lock() {
            Some((known, value)) if *known == place => Ok(value.clone()),
            last => {
                *last = None;
                let _memory = memory::reserve(size(bytes))?;
                Ok(last.insert((place, decode(bytes)?)).1.clone())
            }
        }
    }
}

/// Reads values of one column.
pub(super) enum ColumnReader<'a> {
    Bool(&'a BooleanArray),
    Int2(&'a PrimitiveArray<Int16Type>),
    Int4(&'a PrimitiveArray<Int32Type>),
    Date(&'a PrimitiveArray<Int32Type>),
    Int8(&'a PrimitiveArray<Int64Type>),
    Time(&'a PrimitiveArray<Int64Type>),
    Timestamp(&'a PrimitiveArray<Int64Type>),
    Float4(&'a PrimitiveArray<Float32Type>),
    Float8(&'a PrimitiveArray<Float64Type>),
    Oid(&'a PrimitiveArray<UInt32Type>),
    Text(&'a StringViewArray, LastValue),
    Bytes(&'a BinaryViewArray, LastValue),
    Uuid(&'a FixedSizeBinaryArray),
    Opaque(&'a BinaryViewArray, LastValue),
}

impl<'a> ColumnReader<'a> {
    /// Fails when the array is not of the type's Arrow type.
    pub(super) fn new(array: &'a dyn Array, ty: Oid) -> Result<ColumnReader<'a>> {
        let reader = match format(ty) {
            ColumnFormat::Bool => array.as_boolean_opt().map(ColumnReader::Bool),
            ColumnFormat::Int2 => primitive(array).map(ColumnReader::Int2),
            ColumnFormat::Int4 => primitive(array).map(ColumnReader::Int4),
            ColumnFormat::Date => primitive(array).map(ColumnReader::Date),
            ColumnFormat::Int8 => primitive(array).map(ColumnReader::Int8),
            ColumnFormat::Time => primitive(array).map(ColumnReader::Time),
            ColumnFormat::Timestamp => primitive(array).map(ColumnReader::Timestamp),
            ColumnFormat::Float4 => primitive(array).map(ColumnReader::Float4),
            ColumnFormat::Float8 => primitive(array).map(ColumnReader::Float8),
            ColumnFormat::Oid => primitive(array).map(ColumnReader::Oid),
            ColumnFormat::Text => {
                array.as_string_view_opt().map(|a| ColumnReader::Text(a, LastValue::default()))
            }
            ColumnFormat::Bytes => {
                array.as_binary_view_opt().map(|a| ColumnReader::Bytes(a, LastValue::default()))
            }
            ColumnFormat::Uuid => array.as_fixed_size_binary_opt().map(ColumnReader::Uuid),
            ColumnFormat::Opaque => {
                array.as_binary_view_opt().map(|a| ColumnReader::Opaque(a, LastValue::default()))
            }
        };
        reader.ok_or_else(|| {
            SqlError::internal(format!("column of type {ty} came as Arrow type {}", array.data_type()))
        })
    }

    /// The stored number of a row in a column of integers, days or times; a null's is any.
    pub(super) fn integer(&self, row: usize) -> Option<i64> {
        Some(match self {
            ColumnReader::Int2(a) if row < a.len() => i64::from(a.value(row)),
            ColumnReader::Int4(a) | ColumnReader::Date(a) if row < a.len() => i64::from(a.value(row)),
            ColumnReader::Int8(a) | ColumnReader::Time(a) | ColumnReader::Timestamp(a) if row < a.len() => {
                a.value(row)
            }
            _ => return None,
        })
    }

    pub(super) fn get(&self, row: usize) -> Result<Datum> {
        Ok(match self {
            ColumnReader::Bool(a) if a.is_valid(row) => Datum::Bool(a.value(row)),
            ColumnReader::Int2(a) if a.is_valid(row) => Datum::Int2(a.value(row)),
            ColumnReader::Int4(a) if a.is_valid(row) => Datum::Int4(a.value(row)),
            ColumnReader::Date(a) if a.is_valid(row) => Datum::Date(a.value(row)),
            ColumnReader::Int8(a) if a.is_valid(row) => Datum::Int8(a.value(row)),
            ColumnReader::Time(a) if a.is_valid(row) => Datum::Time(a.value(row)),
            ColumnReader::Timestamp(a) if a.is_valid(row) => Datum::Timestamp(a.value(row)),
            ColumnReader::Float4(a) if a.is_valid(row) => Datum::Float4(a.value(row)),
            ColumnReader::Float8(a) if a.is_valid(row) => Datum::Float8(a.value(row)),
            ColumnReader::Oid(a) if a.is_valid(row) => Datum::Oid(Oid(a.value(row))),
            ColumnReader::Text(a, last) if a.is_valid(row) => {
                let text = a.value(row);
                last.get(text.as_bytes(), <[u8]>::len, |_| Ok(Datum::text(text)))?
            }
            ColumnReader::Bytes(a, last) if a.is_valid(row) => {
                last.get(a.value(row), <[u8]>::len, |value| {
                    Ok(Datum::Bytes(bytes::Bytes::copy_from_slice(value)))
                })?
            }
            ColumnReader::Uuid(a) if a.is_valid(row) => Datum::Uuid(
                a.value(row).try_into().map_err(|_| SqlError::internal("uuid of another length"))?,
            ),
            ColumnReader::Opaque(a, last) if a.is_valid(row) => {
                last.get(a.value(row), opaque::decoded_size, opaque::decode)?
            }
            _ => Datum::Null,
        })
    }
}

fn primitive<T: ArrowPrimitiveType>(array: &dyn Array) -> Option<&PrimitiveArray<T>> {
    array.as_primitive_opt::<T>()
}

/// One value as DataFusion holds a constant.
pub(super) fn scalar(value: &Datum, ty: Oid) -> Result<ScalarValue> {
    let mut builder = ColumnBuilder::new(ty, 1);
    builder.push(value)?;
    scalar_of(&builder.finish())
}

/// Copies the value of a column of one row.
pub(super) fn scalar_of(array: &ArrayRef) -> Result<ScalarValue> {
    let _memory = memory::reserve(array.get_buffer_memory_size())?;
    ScalarValue::try_from_array(array, 0).map_err(from_df)
}
