//! Parquet files, whose schema gives the types. Lists, structs and maps become JSON.

use super::child::Isolation;
use super::record::{Kind, MAX_ROW_BYTES, Record, too_long};
use super::{Input, Pass};
use crate::export::{TYPE_KEY, push_json_string};
use crate::value::{date, number};
use crate::{Error, Result};
use arrow::array::{Array, AsArray};
use arrow::datatypes::{self as types, DataType, FieldRef, Schema, TimeUnit};
use arrow::util::display::array_value_to_string;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder,
};
use parquet::basic::LogicalType;
use parquet::file::metadata::ParquetMetaDataReader;
use std::sync::Arc;

const MAX_BATCH_ROWS: u64 = 1024;
const MAX_FOOTER_BYTES: usize = 16 << 20;
const MAX_DEPTH: usize = 64;
/// The parser recurses once for each level of the schema, which takes at least six bytes of the footer.
const STACK_PER_FOOTER_BYTE: usize = 128;
const MIN_STACK_BYTES: usize = 2 << 20;
/// A decoded value takes about this much memory, however well it was encoded.
const VALUE_BYTES: u64 = 16;

fn unreadable(error: impl std::fmt::Display) -> Error {
    Error::input(format!("the file is not readable as Parquet: {error}"))
}

pub(super) fn read(input: &Input, pass: &mut Pass<'_>) -> Result<()> {
    let metadata = read_footer(input)?;
    let mut is_json = vec![];
    for (field, stored) in
        metadata.schema().fields().iter().zip(metadata.parquet_schema().root_schema().get_fields())
    {
        let name = match (field.metadata().get(TYPE_KEY), stored.get_basic_info().logical_type_ref()) {
            (Some(name), _) => name.clone(),
            (_, Some(LogicalType::Uuid)) => "uuid".to_owned(),
            (_, Some(LogicalType::Json)) => "jsonb".to_owned(),
            _ => sql_type(field.data_type()),
        };
        is_json.push(name == "json" || name == "jsonb");
        pass.add_field(field.name(), Some(name))?;
    }
    let batch_rows = batch_rows(input, &metadata)?;
    let builder = ParquetRecordBatchReaderBuilder::new_with_metadata(input.rewound()?, metadata);
    let (mut batches, mut record) =
        (builder.with_batch_size(batch_rows).build().map_err(unreadable)?, Record::default());
    // The decoder panics on some damaged pages.
    while let Some(batch) = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| batches.next()))
        .map_err(|_| unreadable("a page is damaged"))?
    {
        let batch = batch.map_err(unreadable)?;
        for row in 0..batch.num_rows() {
            record.reset(record.line + 1);
            for (at, (array, is_json)) in batch.columns().iter().zip(&is_json).enumerate() {
                let (kind, text) = cell(array, row).map_err(|error| error.at_line(record.line))?;
                record.set(at, if *is_json && kind == Kind::String { Kind::Json } else { kind }, &text)?;
            }
            pass.row(&mut record)?;
        }
    }
    Ok(())
}

fn read_footer(input: &Input) -> Result<ArrowReaderMetadata> {
    let (file, mut end) = (input.rewound()?, [0; 8]);
    file.read_exact_at(&mut end, input.size.saturating_sub(8)).map_err(unreadable)?;
    let [length @ .., b'P', b'A', b'R', b'1'] = end else {
        return Err(unreadable("it is truncated or encrypted"));
    };
    let length = u32::from_le_bytes(length) as usize;
    if length > MAX_FOOTER_BYTES {
        return Err(unreadable(format!("its footer exceeds the limit of {} MiB", MAX_FOOTER_BYTES >> 20)));
    }
    let parse = move || {
        let stored = ParquetMetaDataReader::new().parse_and_finish(&file).map_err(unreadable)?;
        if !is_shallow(stored.file_metadata().schema(), MAX_DEPTH) {
            return Err(unreadable(format!("its schema exceeds the limit of {MAX_DEPTH} levels")));
        }
        Ok(Arc::new(stored))
    };
    // A child process may overflow its stack, and even an unused reserve would count against its memory limit.
    let reserve =
        if matches!(input.isolation, Isolation::Child) { 0 } else { length * STACK_PER_FOOTER_BYTE };
    let thread = std::thread::Builder::new().stack_size(MIN_STACK_BYTES + reserve);
    let stored = thread.spawn(parse)?.join().map_err(|_| unreadable("its footer is damaged"))??;
    let plain =
        ArrowReaderMetadata::try_new(stored.clone(), ArrowReaderOptions::new()).map_err(unreadable)?;
    let schema = Schema::new(Vec::from_iter(plain.schema().fields().iter().map(with_views)));
    ArrowReaderMetadata::try_new(stored, ArrowReaderOptions::new().with_schema(schema.into()))
        .map_err(unreadable)
}

fn is_shallow(node: &parquet::schema::types::Type, levels: usize) -> bool {
    node.is_primitive() || (levels > 0 && node.get_fields().iter().all(|child| is_shallow(child, levels - 1)))
}

/// Views share a dictionary's strings, which would otherwise be copied for each row of a batch.
fn with_views(field: &FieldRef) -> FieldRef {
    let retyped = |data_type: DataType| Arc::new(field.as_ref().clone().with_data_type(data_type));
    match field.data_type() {
        DataType::Utf8 | DataType::LargeUtf8 => retyped(DataType::Utf8View),
        DataType::Binary | DataType::LargeBinary => retyped(DataType::BinaryView),
        DataType::Dictionary(_, values) => with_views(&retyped(values.as_ref().clone())),
        DataType::List(item)
        | DataType::LargeList(item)
        | DataType::FixedSizeList(item, _)
        | DataType::ListView(item)
        | DataType::LargeListView(item) => retyped(DataType::List(with_views(item))),
        DataType::Struct(fields) => retyped(DataType::Struct(fields.iter().map(with_views).collect())),
        DataType::Map(entries, is_sorted) => retyped(DataType::Map(with_views(entries), *is_sorted)),
        _ => field.clone(),
    }
}

/// Checks the declared sizes, and returns how many rows to decode at a time.
fn batch_rows(input: &Input, metadata: &ArrowReaderMetadata) -> Result<usize> {
    let (mut total, mut rows, mut line) = (0_u64, MAX_BATCH_ROWS, 1_u64);
    for group in metadata.metadata().row_groups() {
        let (mut decoded, count) = (0_u64, group.num_rows().unsigned_abs());
        for chunk in group.columns() {
            let size = chunk.uncompressed_size().unsigned_abs();
            let width = VALUE_BYTES.max(chunk.column_descr().type_length().unsigned_abs().into());
            total = total.saturating_add(size);
            decoded =
                decoded.saturating_add(size.max(chunk.num_values().unsigned_abs().saturating_mul(width)));
        }
        input.check_expansion(total)?;
        rows = rows.min(MAX_ROW_BYTES as u64 / (decoded / count.max(1)).max(1));
        if rows == 0 {
            return Err(too_long(line));
        }
        line = line.saturating_add(count);
    }
    Ok(rows as usize)
}

fn sql_type(data_type: &DataType) -> String {
    use DataType::*;
    let name = match data_type {
        Boolean => "boolean",
        Int8 | Int16 | UInt8 => "smallint",
        Int32 | UInt16 => "integer",
        Int64 | UInt32 => "bigint",
        UInt64 => "numeric(20,0)",
        Float16 | Float32 => "real",
        Float64 => "double precision",
        Decimal32(digits, scale)
        | Decimal64(digits, scale)
        | Decimal128(digits, scale)
        | Decimal256(digits, scale) => return format!("numeric({digits},{scale})"),
        Date32 | Date64 => "date",
        Time32(_) | Time64(_) => "time",
        Timestamp(_, None) => "timestamp",
        Timestamp(_, Some(_)) => "timestamptz",
        Duration(_) | Interval(_) => "interval",
        BinaryView | FixedSizeBinary(_) => "bytea",
        List(_) | Struct(_) | Map(..) => "jsonb",
        _ => "text",
    };
    name.to_owned()
}

fn cell(array: &dyn Array, row: usize) -> Result<(Kind, String)> {
    let shown = || array_value_to_string(array, row).map_err(unreadable);
    let text = match array.data_type() {
        data_type if array.is_null(row) || data_type.is_null() => return Ok((Kind::Null, String::new())),
        data_type if data_type.is_numeric() || *data_type == DataType::Boolean => {
            return Ok((Kind::Literal, shown()?));
        }
        DataType::List(_) | DataType::Struct(_) | DataType::Map(..) => {
            let mut json = String::new();
            push_json(array, row, &mut json)?;
            return Ok((Kind::Json, json));
        }
        // The decoder would drop the months without notice.
        DataType::Interval(_) => {
            return Err(Error::input("Parquet's type INTERVAL is not supported: store it as text"));
        }
        DataType::BinaryView | DataType::FixedSizeBinary(_) => format!("\\x{}", shown()?),
        DataType::Date32 => date::format_date(array.as_primitive::<types::Date32Type>().value(row)),
        DataType::Time64(TimeUnit::Microsecond) => {
            date::format_time(array.as_primitive::<types::Time64MicrosecondType>().value(row))
        }
        DataType::Duration(unit) => date::format_time(micros(array, row, *unit)),
        DataType::Timestamp(unit, zone) => {
            date::format_timestamp(micros(array, row, *unit), if zone.is_some() { "+00" } else { "" })
        }
        _ => shown()?,
    };
    Ok((Kind::String, text))
}

/// The array holds timestamps or durations, which have 64 bits in every unit.
fn micros(array: &dyn Array, row: usize, unit: TimeUnit) -> i64 {
    let count = array.to_data().buffer::<i64>(0)[row];
    match unit {
        TimeUnit::Second => count.saturating_mul(1_000_000),
        TimeUnit::Millisecond => count.saturating_mul(1000),
        TimeUnit::Microsecond => count,
        TimeUnit::Nanosecond => count.saturating_add(500).div_euclid(1000),
    }
}

fn push_json(array: &dyn Array, row: usize, out: &mut String) -> Result<()> {
    if out.len() > MAX_ROW_BYTES {
        return Err(too_long(0));
    }
    let member = |at: usize, key: &str, out: &mut String| {
        out.extend((at > 0).then_some(','));
        push_json_string(key, out);
        out.push(':');
    };
    match array.data_type() {
        _ if array.is_null(row) => out.push_str("null"),
        DataType::List(_) => {
            let items = array.as_list::<i32>().value(row);
            out.push('[');
            for at in 0..items.len() {
                out.extend((at > 0).then_some(','));
                push_json(&items, at, out)?;
            }
            out.push(']');
        }
        DataType::Struct(fields) => {
            out.push('{');
            for (at, (field, values)) in fields.iter().zip(array.as_struct().columns()).enumerate() {
                member(at, field.name(), out);
                push_json(values, row, out)?;
            }
            out.push('}');
        }
        DataType::Map(..) => {
            let entries = array.as_map().value(row);
            out.push('{');
            for at in 0..entries.len() {
                member(at, &cell(entries.column(0), at)?.1, out);
                push_json(entries.column(1), at, out)?;
            }
            out.push('}');
        }
        _ => match cell(array, row)? {
            (Kind::Null, _) => out.push_str("null"),
            (Kind::Literal, text) if number::special(&text).is_none() => out.push_str(&text),
            (_, text) => push_json_string(&text, out),
        },
    }
    Ok(())
}
