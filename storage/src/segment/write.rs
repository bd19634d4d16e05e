//! Columns to a file.

use std::path::Path;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use arrow::datatypes::{Field, Int64Type, Schema};
use parquet::arrow::ArrowWriter;
use parquet::basic::{Compression, Encoding};
use parquet::errors::Result as ParquetResult;
use parquet::file::metadata::ParquetMetaData;
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::schema::types::ColumnPath;

use super::contents::Extent;
use super::{BATCH_ROWS, Chunk, ColumnId, Contents, Zone};
use crate::vfs::Vfs;
use crate::{Error, Result};

/// A column with more distinct bytes goes on without dictionary. Every batch that is read holds all of it.
const DICTIONARY_BYTES: usize = 512 << 10;
/// Integers that lie closer together are stored as differences: a dictionary would save nothing.
const NARROW: u64 = 1 << 24;

/// A column to write.
pub struct NewColumn {
    pub id: ColumnId,
    /// See `Chunk::format`.
    pub format: u8,
    /// Its values are bytes in ascending order.
    pub ascending: bool,
    /// All columns are cut alike.
    pub batches: Vec<ArrayRef>,
}

/// Writes columns of one row or more, ascending by number. The bytes are durable, the file's name is not; after an error
/// there is no file.
pub fn write(vfs: &dyn Vfs, path: &Path, columns: &[NewColumn]) -> Result<Contents> {
    let zones: Vec<Zone> = columns.iter().map(|column| Zone::of(&column.batches)).collect();
    let mut bytes = vec![];
    let metadata = encode(columns, &zones, &mut bytes).map_err(|e| Error::Engine(e.to_string()))?;
    let [group] = metadata.row_groups() else {
        return Err(Error::Malformed { what: "segment without rows" });
    };
    let extent = |(offset, len): (u64, u64)| Extent {
        offset,
        len,
        crc: crc32c::crc32c(&bytes[offset as usize..(offset + len) as usize]),
    };
    let chunk = |((column, zone), pages): ((&NewColumn, Zone), (u64, u64))| {
        let nulls = column.batches.iter().map(|batch| batch.null_count()).sum();
        Chunk { id: column.id, format: column.format, nulls, zone, extent: extent(pages) }
    };
    let pages = group.columns().iter().map(|column| column.byte_range());
    let end = pages.clone().map(|(offset, len)| offset + len).max().unwrap_or(0);
    let contents = Contents {
        rows: group.num_rows() as usize,
        footer: extent((end, bytes.len() as u64 - end)),
        chunks: columns.iter().zip(zones).zip(pages).map(chunk).collect(),
    };
    let file = vfs.create(path)?;
    if let Err(error) = file.write_at(0, &bytes).and_then(|()| file.sync_data()) {
        vfs.remove(path)?;
        return Err(error);
    }
    Ok(contents)
}

fn encode(columns: &[NewColumn], zones: &[Zone], out: &mut Vec<u8>) -> ParquetResult<ParquetMetaData> {
    let field = |column: &NewColumn| {
        Some(Field::new(name(column), column.batches.first()?.data_type().clone(), true))
    };
    let schema = Arc::new(Schema::new(columns.iter().filter_map(field).collect::<Vec<_>>()));
    let mut writer = ArrowWriter::try_new(out, schema.clone(), Some(properties(columns, zones)))?;
    for at in 0..columns.first().map_or(0, |column| column.batches.len()) {
        let arrays = columns.iter().filter_map(|column| column.batches.get(at).cloned()).collect();
        writer.write(&RecordBatch::try_new(schema.clone(), arrays)?)?;
    }
    writer.close()
}

fn name(column: &NewColumn) -> String {
    format!("c{}", column.id.number)
}

fn properties(columns: &[NewColumn], zones: &[Zone]) -> WriterProperties {
    let mut properties = WriterProperties::builder()
        .set_compression(Compression::LZ4_RAW)
        .set_max_row_group_row_count(None)
        .set_data_page_row_count_limit(BATCH_ROWS)
        .set_dictionary_page_size_limit(DICTIONARY_BYTES)
        .set_statistics_enabled(EnabledStatistics::None)
        .set_offset_index_disabled(true);
    for (column, zone) in columns.iter().zip(zones) {
        let encoding = match zone {
            _ if column.ascending => Encoding::DELTA_BYTE_ARRAY,
            Zone::Integers(min, max) if min.abs_diff(*max) < NARROW || rises(column) => {
                Encoding::DELTA_BINARY_PACKED
            }
            _ => continue,
        };
        let path = ColumnPath::from(name(column));
        properties =
            properties.set_column_dictionary_enabled(path.clone(), false).set_column_encoding(path, encoding);
    }
    properties.build()
}

/// Whether it begins as times and serial numbers do.
fn rises(column: &NewColumn) -> bool {
    let first = column.batches.first().and_then(|batch| batch.as_primitive_opt::<Int64Type>());
    first.is_some_and(|values| values.values().is_sorted())
}
