//! Rows of the store to columns, a column at a time over a block of rows.

use super::column::ColumnBuilder;
use super::leaf::ROW_KEY_SLOT;
use super::path_column;
use datafusion::arrow::array::{ArrayRef, StringViewBuilder};
use sql_bind::bind::system_column_type;
use sql_catalog::ir::{CTID, XMIN};
use sql_functions::args::bytes;
use sql_plan::table::{TableCodec, system_value};
use sql_types::types::numeric::units::Units;
use sql_types::types::{Datum, TypeRef, opaque};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::ops::Range;
use storage::row::RowReader;
use txn::KvBlock;

/// Rows decoded at once: their readers stay in the CPU's cache while the columns pass over them.
const RUN: usize = 512;

/// Collects columns of one table.
pub(super) struct RowDecoder {
    /// Position in the table, type, values so far.
    columns: Vec<(usize, TypeRef, ColumnBuilder)>,
    /// See `stored_columns`.
    stored: Vec<usize>,
    rows: usize,
    /// Of the current block, by row: the transactions that `xmin` shows.
    writers: Vec<u32>,
}

impl RowDecoder {
    pub(super) fn new(codec: &TableCodec, positions: &[usize], rows: usize) -> RowDecoder {
        let column = |at: &usize| {
            let ty = scanned_type(codec, *at);
            (*at, ty, ColumnBuilder::new(ty.oid, rows))
        };
        RowDecoder {
            columns: positions.iter().map(column).collect(),
            stored: stored_columns(codec, positions),
            rows: 0,
            writers: vec![],
        }
    }

    /// Must be called before `push` when `shows_writers`.
    pub(super) fn set_writers(&mut self, writers: Vec<u32>) {
        self.writers = writers;
    }

    pub(super) fn rows(&self) -> usize {
        self.rows
    }

    /// The columns that `push` needs in line.
    pub(super) fn stored(&self) -> &[usize] {
        &self.stored
    }

    /// Appends rows of a block.
    pub(super) fn push(&mut self, codec: &TableCodec, block: &KvBlock, rows: Range<usize>) -> Result<()> {
        let mut readers = Vec::with_capacity(RUN);
        let mut at = rows.start;
        while at < rows.end {
            let start = at;
            readers.clear();
            let mut place: Option<&[Option<usize>]> = None;
            while at < rows.end && readers.len() < RUN {
                let (reader, here) = codec.open_row(block.row(at), &self.stored)?;
                // Rows of another layout have their columns elsewhere.
                if place.is_some_and(|place| !std::ptr::eq(place, here)) {
                    break;
                }
                place = Some(here);
                readers.push(reader);
                at += 1;
            }
            for (column, ty, builder) in &mut self.columns {
                if let Some(path) = codec.path_column(*column) {
                    let slot = place.and_then(|place| place.get(path.column).copied().flatten());
                    for (row, reader) in (start..at).zip(&readers) {
                        match slot {
                            Some(slot) => {
                                path_column::push(
                                    builder,
                                    path,
                                    (!reader.is_null(slot)).then(|| reader.bytes(slot)),
                                )?;
                            }
                            None => path_column::push(
                                builder,
                                path,
                                bytes(&codec.absent(block.key(row), path.column)?).ok(),
                            )?,
                        }
                    }
                    continue;
                }
                if *column >= codec.width() {
                    push_system(builder, codec, *column, (block, &self.writers), start..at)?;
                    continue;
                }
                match place.and_then(|place| place.get(*column).copied().flatten()) {
                    Some(slot) => {
                        let from = ColumnSource { codec, column: *column, slot };
                        push_slot(builder, *ty, &readers, from)?;
                    }
                    None => {
                        for row in start..at {
                            builder.push(&codec.absent(block.key(row), *column)?)?;
                        }
                    }
                }
            }
        }
        self.rows += rows.len();
        Ok(())
    }

    /// The columns; the decoder is empty afterwards.
    pub(super) fn finish(&mut self) -> Vec<ArrayRef> {
        self.rows = 0;
        self.columns.iter_mut().map(|(_, _, builder)| builder.finish()).collect()
    }
}

/// The columns of the table that some positions of a scan are read from.
pub(super) fn stored_columns(codec: &TableCodec, positions: &[usize]) -> Vec<usize> {
    let stored = positions.iter().map(|at| codec.path_column(*at).map_or(*at, |path| path.column));
    stored.filter(|at| *at < codec.width()).collect()
}

/// The type of the column at a position of a scan.
pub(super) fn scanned_type(codec: &TableCodec, at: usize) -> TypeRef {
    let behind = codec.path_column(at).map(|path| path.ty()).or_else(|| system_type(at, codec.width()));
    behind.unwrap_or_else(|| codec.column_type(at))
}

/// The type of a slot behind the table's own columns.
pub(super) fn system_type(at: usize, width: usize) -> Option<TypeRef> {
    match at.checked_sub(width)? {
        ROW_KEY_SLOT => Some(TypeRef::of(Oid::BYTEA)),
        slot => system_column_type(-(slot as i16)),
    }
}

/// Whether one of the slots is `xmin` or `ctid`, which depend on more than the rows' bytes.
pub(super) fn shows_writers(positions: &[usize], width: usize) -> bool {
    [CTID, XMIN].iter().any(|number| positions.contains(&(width + usize::from(number.unsigned_abs()))))
}

/// Appends a row's key, or a system column.
fn push_system(
    builder: &mut ColumnBuilder,
    codec: &TableCodec,
    column: usize,
    (block, writers): (&KvBlock, &[u32]),
    rows: Range<usize>,
) -> Result<()> {
    for row in rows {
        let writer = writers.get(row).copied().unwrap_or_default();
        builder.push(&match column - codec.width() {
            ROW_KEY_SLOT => Datum::Bytes(bytes::Bytes::copy_from_slice(block.key(row))),
            slot => system_value(codec, -(slot as i16), block.key(row), writer)?,
        })?;
    }
    Ok(())
}

/// Where a column's values are located.
#[derive(Clone, Copy)]
struct ColumnSource<'c> {
    codec: &'c TableCodec,
    column: usize,
    slot: usize,
}

/// Appends one column of many rows; a flat match over the frequent formats.
fn push_slot(
    builder: &mut ColumnBuilder,
    ty: TypeRef,
    rows: &[RowReader<'_>],
    from: ColumnSource<'_>,
) -> Result<()> {
    let slot = from.slot;
    match builder {
        ColumnBuilder::Int4(b) => {
            rows.iter().for_each(|r| b.append_option((!r.is_null(slot)).then(|| r.i32(slot))));
        }
        ColumnBuilder::Int8(b) => {
            rows.iter().for_each(|r| b.append_option((!r.is_null(slot)).then(|| r.i64(slot))));
        }
        ColumnBuilder::Float8(b) => {
            rows.iter().for_each(|r| b.append_option((!r.is_null(slot)).then(|| r.f64(slot))));
        }
        ColumnBuilder::Float4(b) => {
            rows.iter().for_each(|r| b.append_option((!r.is_null(slot)).then(|| r.f32(slot))));
        }
        ColumnBuilder::Int2(b) => {
            rows.iter().for_each(|r| b.append_option((!r.is_null(slot)).then(|| r.i16(slot))));
        }
        ColumnBuilder::Bool(b) => {
            rows.iter().for_each(|r| b.append_option((!r.is_null(slot)).then(|| r.bool(slot))));
        }
        ColumnBuilder::Text(b) => {
            for r in rows {
                match r.is_null(slot) {
                    true => b.append_null(),
                    false => push_text(b, r.bytes(slot))?,
                }
            }
        }
        ColumnBuilder::Opaque(b, long) if ty.oid == Oid::NUMERIC => {
            for r in rows {
                match Units::of_binary(r.bytes(slot)) {
                    _ if r.is_null(slot) => b.append_null(),
                    Some(units) => b.append_value(opaque::short_numeric(units)),
                    None => {
                        long.clear();
                        opaque::encode(&from.codec.value(r, slot, from.column)?, long);
                        b.append_value(&long[..]);
                    }
                }
            }
        }
        _ => {
            for r in rows {
                push_value(builder, r, from)?;
            }
        }
    }
    Ok(())
}

fn push_text(builder: &mut StringViewBuilder, bytes: &[u8]) -> Result<()> {
    let text = std::str::from_utf8(bytes)
        .map_err(|_| SqlError::new(SqlState::DATA_CORRUPTED, "invalid text in a stored row"))?;
    builder.append_value(text);
    Ok(())
}

fn push_value(builder: &mut ColumnBuilder, row: &RowReader<'_>, from: ColumnSource<'_>) -> Result<()> {
    match row.is_null(from.slot) {
        true => builder.push(&Datum::Null),
        false => builder.push(&from.codec.value(row, from.slot, from.column)?),
    }
}
