//! Rows as Parquet. A type that Parquet lacks is written as PostgreSQL's text.

use super::oid;
use crate::value::date;
use crate::{Error, Result, ResultColumn};
use arrow::array::{
    ArrayRef, BinaryArray, BooleanArray, PrimitiveArray, RecordBatch, StringArray, StringBuilder,
};
use arrow::datatypes::{self as types, ArrowPrimitiveType, DataType, Field, Schema, SchemaRef, TimeUnit};
use parquet::arrow::ArrowWriter;
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;
use std::io::Write;
use std::sync::Arc;

/// A field's metadata has its SQL type under this key, so that an import can restore it.
pub(crate) const TYPE_KEY: &str = "phantomdb.type";
const BATCH_BYTES: usize = 1 << 20;
const ROW_GROUP_BYTES: usize = 32 << 20;

pub(super) struct ParquetWriter<'w> {
    writer: ArrowWriter<&'w mut (dyn Write + Send)>,
    schema: SchemaRef,
    batch: Vec<StringBuilder>,
    batch_bytes: usize,
}

impl<'w> ParquetWriter<'w> {
    pub(super) fn new(
        columns: &[ResultColumn],
        type_names: &[String],
        out: &'w mut (dyn Write + Send),
    ) -> Result<Self> {
        let fields = columns.iter().zip(type_names).map(|(column, name)| {
            Field::new(&column.name, data_type(column), true)
                .with_metadata([(TYPE_KEY.to_owned(), name.clone())].into())
        });
        let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
        let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).build();
        let writer = ArrowWriter::try_new(out, schema.clone(), Some(properties)).map_err(Error::input)?;
        Ok(ParquetWriter {
            writer,
            schema,
            batch: columns.iter().map(|_| StringBuilder::new()).collect(),
            batch_bytes: 0,
        })
    }

    pub(super) fn push(&mut self, values: &[Option<&str>]) -> Result<()> {
        for (texts, value) in self.batch.iter_mut().zip(values) {
            texts.append_option(*value);
            self.batch_bytes += size_of::<i32>() + value.map_or(0, str::len);
        }
        if self.batch_bytes >= BATCH_BYTES { self.write_batch() } else { Ok(()) }
    }

    fn write_batch(&mut self) -> Result<()> {
        let arrays = self
            .batch
            .iter_mut()
            .zip(self.schema.fields())
            .map(|(texts, field)| convert(texts.finish(), field));
        let batch = RecordBatch::try_new(self.schema.clone(), arrays.collect::<Result<_>>()?)
            .map_err(Error::input)?;
        self.batch_bytes = 0;
        self.writer.write(&batch).map_err(Error::input)?;
        if self.writer.memory_size() >= ROW_GROUP_BYTES {
            self.writer.flush().map_err(Error::input)?;
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<()> {
        self.write_batch()?;
        self.writer.close().map(drop).map_err(Error::input)
    }
}

fn data_type(column: &ResultColumn) -> DataType {
    let modifier = column.type_modifier.saturating_sub(4);
    let (digits, scale) = (modifier >> 16, modifier & 0xffff);
    match column.type_oid {
        oid::BOOL => DataType::Boolean,
        oid::INT2 => DataType::Int16,
        oid::INT4 => DataType::Int32,
        oid::INT8 => DataType::Int64,
        oid::FLOAT4 => DataType::Float32,
        oid::FLOAT8 => DataType::Float64,
        oid::NUMERIC if (1..=38).contains(&digits) && scale <= digits => {
            DataType::Decimal128(digits as u8, scale as i8)
        }
        oid::BYTEA => DataType::Binary,
        oid::DATE => DataType::Date32,
        oid::TIME => DataType::Time64(TimeUnit::Microsecond),
        oid::TIMESTAMP => DataType::Timestamp(TimeUnit::Microsecond, None),
        oid::TIMESTAMPTZ => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
        _ => DataType::Utf8,
    }
}

fn convert(texts: StringArray, field: &Field) -> Result<ArrayRef> {
    match field.data_type() {
        DataType::Boolean => {
            Ok(Arc::new(BooleanArray::from(parse(&texts, field, |text| Some(text == "t"))?)))
        }
        DataType::Binary => Ok(Arc::new(BinaryArray::from_iter(parse(&texts, field, from_hex)?))),
        DataType::Int16 => primitive::<types::Int16Type>(&texts, field, |text| text.parse().ok()),
        DataType::Int32 => primitive::<types::Int32Type>(&texts, field, |text| text.parse().ok()),
        DataType::Int64 => primitive::<types::Int64Type>(&texts, field, |text| text.parse().ok()),
        DataType::Float32 => primitive::<types::Float32Type>(&texts, field, |text| text.parse().ok()),
        DataType::Float64 => primitive::<types::Float64Type>(&texts, field, |text| text.parse().ok()),
        DataType::Decimal128(_, scale) => primitive::<types::Decimal128Type>(&texts, field, |text| {
            crate::value::number::as_integer(&format!("{text}e{scale}"))
        }),
        DataType::Date32 => primitive::<types::Date32Type>(&texts, field, date::days_of),
        DataType::Time64(_) => primitive::<types::Time64MicrosecondType>(&texts, field, date::time_micros),
        DataType::Timestamp(..) => {
            primitive::<types::TimestampMicrosecondType>(&texts, field, date::timestamp_micros)
        }
        _ => Ok(Arc::new(texts)),
    }
}

fn primitive<T: ArrowPrimitiveType>(
    texts: &StringArray,
    field: &Field,
    read: impl Fn(&str) -> Option<T::Native>,
) -> Result<ArrayRef> {
    Ok(Arc::new(
        PrimitiveArray::<T>::from_iter(parse(texts, field, read)?).with_data_type(field.data_type().clone()),
    ))
}

fn parse<T>(texts: &StringArray, field: &Field, read: impl Fn(&str) -> Option<T>) -> Result<Vec<Option<T>>> {
    let unfit = |text: &str| {
        Error::input("Parquet cannot hold the value: cast the column to text")
            .in_column(field.name())
            .with_value(text)
    };
    texts.iter().map(|text| text.map(|text| read(text).ok_or_else(|| unfit(text))).transpose()).collect()
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digits = text.strip_prefix("\\x")?;
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok()).collect()
}
