//! One column of a file, from bytes that have been checked.

use std::path::Path;

use arrow::array::{ArrayRef, AsArray};
use bytes::{Buf, Bytes};
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder,
};
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::reader::{ChunkReader, Length};
use std::sync::Arc;

use super::contents::Extent;
use super::{BATCH_ROWS, ColumnId, Contents};
use crate::vfs::{Vfs, VfsFile};
use crate::{Error, Result};

/// A column in batches of `BATCH_ROWS`. Bytes that are not the written ones are `Error::Corruption`, with their offset.
pub fn read_column(vfs: &dyn Vfs, path: &Path, contents: &Contents, id: ColumnId) -> Result<Vec<ArrayRef>> {
    let place = contents.place(id).ok_or(Error::Malformed { what: "name of a segment's column" })?;
    let (file, extent) = (vfs.open(path)?, contents.chunks[place].extent);
    let footer = checked(&*file, path, contents.footer)?;
    let pages = Pages { offset: extent.offset, bytes: checked(&*file, path, extent)? };
    let damaged =
        |e| Error::Corruption { path: path.to_owned(), what: format!("at offset {}: {e}", extent.offset) };
    decode(&footer, pages, place).map_err(damaged)
}

fn checked(file: &dyn VfsFile, path: &Path, Extent { offset, len, crc }: Extent) -> Result<Bytes> {
    let mut bytes = vec![0; len as usize];
    if file.read_at(offset, &mut bytes)? != bytes.len() || crc32c::crc32c(&bytes) != crc {
        let what = format!("the checksum of {len} bytes at offset {offset} does not match");
        return Err(Error::Corruption { path: path.to_owned(), what });
    }
    Ok(bytes.into())
}

fn decode(footer: &Bytes, pages: Pages, place: usize) -> ParquetResult<Vec<ArrayRef>> {
    let metadata = ArrowReaderMetadata::load(footer, ArrowReaderOptions::new())?;
    let only = ProjectionMask::leaves(metadata.parquet_schema(), [place]);
    let reader = ParquetRecordBatchReaderBuilder::new_with_metadata(pages, metadata);
    let batches = reader.with_projection(only).with_batch_size(BATCH_ROWS).build()?;
    batches.map(|batch| Ok(without_unused_pages(batch?.column(0)))).collect()
}

/// Views hold the page that they were read from, also when every value lies inside of its view.
fn without_unused_pages(array: &ArrayRef) -> ArrayRef {
    match (array.as_string_view_opt(), array.as_binary_view_opt()) {
        (Some(texts), _) if texts.total_buffer_bytes_used() == 0 => Arc::new(texts.gc()),
        (_, Some(bytes)) if bytes.total_buffer_bytes_used() == 0 => Arc::new(bytes.gc()),
        _ => array.clone(),
    }
}

/// The part of a file that holds one column.
struct Pages {
    offset: u64,
    bytes: Bytes,
}

impl Pages {
    fn rest(&self, start: u64, len: usize) -> ParquetResult<Bytes> {
        let at = start.checked_sub(self.offset).map(|at| at as usize);
        let at = at.filter(|at| at.saturating_add(len) <= self.bytes.len());
        Ok(self.bytes.slice(at.ok_or_else(|| ParquetError::EOF("a page outside of its column".into()))?..))
    }
}

impl Length for Pages {
    fn len(&self) -> u64 {
        self.offset + self.bytes.len() as u64
    }
}

impl ChunkReader for Pages {
    type T = bytes::buf::Reader<Bytes>;

    fn get_read(&self, start: u64) -> ParquetResult<Self::T> {
        Ok(self.rest(start, 0)?.reader())
    }

    fn get_bytes(&self, start: u64, length: usize) -> ParquetResult<Bytes> {
        Ok(self.rest(start, length)?.slice(..length))
    }
}
