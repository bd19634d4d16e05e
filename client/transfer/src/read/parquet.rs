//! Parquet files, whose schema gives the types. `column` says what each column means, and `cell` gives the text of a value.

mod cell;
mod column;

use super::child::Isolation;
use super::record::{Kind, MAX_ROW_BYTES, Record, too_long};
use super::{Input, Pass, snake_case};
use crate::{Error, Result};
use arrow::datatypes::Schema;
use column::Column;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder,
};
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
    let (metadata, columns) = read_footer(input)?;
    columns.iter().try_for_each(|column| declare(column, pass))?;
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
            for (at, (array, column)) in batch.columns().iter().zip(&columns).enumerate() {
                if column.unsupported.is_some() {
                    continue;
                }
                let (kind, text) = cell::cell(array, row, &column.shape)
                    .map_err(|error| error.at_line(record.line).in_column(column.field.name()))?;
                let is_json = kind == Kind::String && matches!(column.sql_type.as_str(), "json" | "jsonb");
                record.set(at, if is_json { Kind::Json } else { kind }, &text)?;
            }
            pass.row(&mut record)?;
        }
    }
    Ok(())
}

/// Fails if the column cannot be decoded, unless the user leaves it out.
fn declare(column: &Column, pass: &mut Pass<'_>) -> Result<()> {
    let name = column.field.name();
    if !pass.options.ignore.iter().any(|ignored| ignored == name || *ignored == snake_case(name)) {
        if let Some(type_name) = column.unsupported {
            let hint = format!("Write the column as text or JSON, or add {name} to --ignore.");
            let error = Error::input(format!("Parquet's type {type_name} is not supported"));
            return Err(error.in_column(name).settled_by("ignore", hint));
        }
        column.note().into_iter().for_each(|note| pass.note(note));
    }
    pass.add_field(name, Some(column.sql_type.clone()))
}

fn read_footer(input: &Input) -> Result<(ArrowReaderMetadata, Vec<Column>)> {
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
    let columns = Column::list(plain.schema().fields(), stored.file_metadata());
    let schema = Schema::new(Vec::from_iter(columns.iter().map(|column| column.field.clone())));
    let options = ArrowReaderOptions::new().with_schema(schema.into());
    Ok((ArrowReaderMetadata::try_new(stored, options).map_err(unreadable)?, columns))
}

fn is_shallow(node: &parquet::schema::types::Type, levels: usize) -> bool {
    node.is_primitive() || (levels > 0 && node.get_fields().iter().all(|child| is_shallow(child, levels - 1)))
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
