//! Rows as Parquet. A type that Parquet lacks is written as PostgreSQL's text.

use super::array;
use super::schema::{self, Column, Sample};
use crate::value::{date, from_hex, number};
use crate::{Error, Result};
use arrow::array::{
    Array, ArrayRef, BinaryArray, BooleanArray, FixedSizeBinaryArray, ListArray, PrimitiveArray, RecordBatch,
    StringArray, StringBuilder,
};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::{self as types, ArrowPrimitiveType, DataType, FieldRef, Schema, SchemaRef};
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_writer::ArrowWriterOptions;
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;
use std::io::Write;
use std::sync::Arc;

/// The rows of this many bytes decide the schema.
const SAMPLE_BYTES: usize = 8 << 20;
const BATCH_BYTES: usize = 1 << 20;
const ROW_GROUP_BYTES: usize = 32 << 20;

type Out<'w> = &'w mut (dyn Write + Send);

pub(super) struct ParquetWriter<'w> {
    columns: Vec<Column>,
    /// The output waits here until the first batch begins the `file`.
    out: Option<Out<'w>>,
    file: Option<(ArrowWriter<Out<'w>>, SchemaRef)>,
    batch: Vec<StringBuilder>,
    batch_bytes: usize,
    notes: Vec<String>,
}

impl<'w> ParquetWriter<'w> {
    pub(super) fn new(columns: Vec<Column>, out: Out<'w>) -> Self {
        let batch = columns.iter().map(|_| StringBuilder::new()).collect();
        ParquetWriter { columns, out: Some(out), file: None, batch, batch_bytes: 0, notes: vec![] }
    }

    pub(super) fn push(&mut self, values: &[Option<&str>]) -> Result<()> {
        for (texts, value) in self.batch.iter_mut().zip(values) {
            texts.append_option(*value);
            self.batch_bytes += size_of::<i32>() + value.map_or(0, str::len);
        }
        let max_bytes = if self.file.is_some() { BATCH_BYTES } else { SAMPLE_BYTES };
        if self.batch_bytes >= max_bytes { self.write_batch(Sample::Start) } else { Ok(()) }
    }

    fn write_batch(&mut self, sample: Sample) -> Result<()> {
        let texts = Vec::from_iter(self.batch.iter_mut().map(StringBuilder::finish));
        self.batch_bytes = 0;
        if let Some(out) = self.out.take() {
            self.begin(out, &texts, sample)?;
        }
        let (writer, schema) = self.file.as_mut().expect("the first batch has begun the file");
        let arrays = texts.into_iter().zip(schema.fields()).map(|(texts, field)| {
            convert(texts, field.data_type()).map_err(|error| error.in_column(field.name()))
        });
        let batch =
            RecordBatch::try_new(schema.clone(), arrays.collect::<Result<_>>()?).map_err(Error::input)?;
        writer.write(&batch).map_err(Error::input)?;
        if writer.memory_size() >= ROW_GROUP_BYTES {
            writer.flush().map_err(Error::input)?;
        }
        Ok(())
    }

    fn begin(&mut self, out: Out<'w>, texts: &[StringArray], sample: Sample) -> Result<()> {
        let fields = self
            .columns
            .iter()
            .zip(texts)
            .map(|(column, texts)| column.field(texts, sample, &mut self.notes));
        let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
        let options = ArrowWriterOptions::new()
            .with_properties(WriterProperties::builder().set_compression(Compression::SNAPPY).build())
            .with_parquet_schema(schema::stored(&schema, &self.columns)?);
        let writer = ArrowWriter::try_new_with_options(out, schema.clone(), options).map_err(Error::input)?;
        self.file = Some((writer, schema));
        Ok(())
    }

    /// Returns the notes about columns that have become text.
    pub(super) fn finish(mut self) -> Result<Vec<String>> {
        self.write_batch(Sample::Whole)?;
        self.file.map(|(writer, _)| writer.close()).transpose().map_err(Error::input)?;
        Ok(self.notes)
    }
}

fn convert(texts: StringArray, data_type: &DataType) -> Result<ArrayRef> {
    match data_type {
        DataType::List(item) => list(&texts, item),
        DataType::Boolean => Ok(Arc::new(BooleanArray::from(parse(&texts, |text| Some(text == "t"))?))),
        DataType::Binary => {
            Ok(Arc::new(BinaryArray::from_iter(parse(&texts, |text| from_hex(text.strip_prefix("\\x")?))?)))
        }
        DataType::FixedSizeBinary(size) => {
            let uuids = parse(&texts, |text| from_hex(&text.replace('-', "")))?;
            let array = FixedSizeBinaryArray::try_from_sparse_iter_with_size(uuids.into_iter(), *size);
            Ok(Arc::new(array.map_err(Error::input)?))
        }
        DataType::Int16 => primitive::<types::Int16Type>(&texts, data_type, |text| text.parse().ok()),
        DataType::Int32 => primitive::<types::Int32Type>(&texts, data_type, |text| text.parse().ok()),
        DataType::Int64 => primitive::<types::Int64Type>(&texts, data_type, |text| text.parse().ok()),
        DataType::Float32 => primitive::<types::Float32Type>(&texts, data_type, |text| text.parse().ok()),
        DataType::Float64 => primitive::<types::Float64Type>(&texts, data_type, |text| text.parse().ok()),
        DataType::Decimal128(digits, scale) => {
            primitive::<types::Decimal128Type>(&texts, data_type, |text| {
                number::as_integer(&format!("{text}e{scale}"))
                    .filter(|number| number.unsigned_abs() < 10_u128.pow(u32::from(*digits)))
            })
        }
        DataType::Date32 => primitive::<types::Date32Type>(&texts, data_type, date::days_of),
        DataType::Time64(_) => {
            primitive::<types::Time64MicrosecondType>(&texts, data_type, date::time_micros)
        }
        DataType::Timestamp(..) => {
            primitive::<types::TimestampMicrosecondType>(&texts, data_type, date::timestamp_micros)
        }
        _ => Ok(Arc::new(texts)),
    }
}

fn list(texts: &StringArray, item: &FieldRef) -> Result<ArrayRef> {
    let levels = std::iter::successors(Some(item), |field| match field.data_type() {
        DataType::List(inner) => Some(inner),
        _ => None,
    });
    let (depth, mut items, mut lengths) = (levels.count(), StringBuilder::new(), vec![]);
    for text in texts {
        let text = text.unwrap_or("{}");
        if !array::dimensions(text).is_some_and(|dimensions| dimensions == 0 || dimensions == depth) {
            return Err(unfit(text));
        }
        let row = array::items(text);
        lengths.push(row.len());
        items.extend(row);
    }
    let values = convert(items.finish(), item.data_type())?;
    let offsets = OffsetBuffer::from_lengths(lengths);
    Ok(Arc::new(
        ListArray::try_new(item.clone(), offsets, values, texts.nulls().cloned()).map_err(Error::input)?,
    ))
}

fn primitive<T: ArrowPrimitiveType>(
    texts: &StringArray,
    data_type: &DataType,
    read: impl Fn(&str) -> Option<T::Native>,
) -> Result<ArrayRef> {
    Ok(Arc::new(PrimitiveArray::<T>::from_iter(parse(texts, read)?).with_data_type(data_type.clone())))
}

fn parse<T>(texts: &StringArray, read: impl Fn(&str) -> Option<T>) -> Result<Vec<Option<T>>> {
    texts.iter().map(|text| text.map(|text| read(text).ok_or_else(|| unfit(text))).transpose()).collect()
}

fn unfit(text: &str) -> Error {
    Error::input("the column's type in Parquet cannot hold the value: cast the column to text")
        .with_value(text)
}
