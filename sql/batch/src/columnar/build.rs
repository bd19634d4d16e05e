//! Builds a segment from rows.

use super::due::KeyRange;
use super::{shred, stored};
use crate::decode::RowDecoder;
use crate::leaf::BATCH_ROWS;
use crate::path_column;
use datafusion::arrow::array::{Array, ArrayRef, BinaryViewArray};
use sql_plan::table::{ColumnarFormat, TableCodec};
use sql_runtime::node::SqlNode;
use sql_types::{Oid, Result};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use storage::engine::lsm::SegmentBuilder;
use storage::row::{has_pointers, pointers};
use storage::segment::NewColumn;
use txn::KvBlock;

/// Bytes of rows that end a block, and a segment: a segment is in memory as a whole.
const BLOCK_BYTES: usize = 4 << 20;
const SEGMENT_BYTES: usize = 32 << 20;
/// A column with longer values on average, and more than `BLOCK_BYTES` of them, stays with the rows.
const WIDE_BYTES: usize = 4096;

/// The rows of a segment, in batches.
struct Gathered {
    keys: Vec<ArrayRef>,
    /// The live columns by position, without those that have an out-of-line value on another node.
    columns: Vec<(usize, Vec<ArrayRef>)>,
    rows: usize,
    last_key: Vec<u8>,
}

/// Makes the first segment of a key range, and leaves the rest of it. `false`: no more can be made.
pub(super) fn next_segment(node: &SqlNode, codec: &TableCodec, key_range: &mut KeyRange) -> Result<bool> {
    let Some(copies) = node.db.copies().filter(|_| key_range.span.lo < key_range.span.hi) else {
        return Ok(false);
    };
    let (format, old) = (codec.columnar_format(), std::mem::take(&mut key_range.old));
    // What has grown a little stays in one piece.
    let had: usize = old.iter().map(|segment| segment.contents.rows).sum();
    let is_one = old.last().is_some_and(|last| last.span.hi == key_range.span.hi)
        && had <= format.segment_rows / 4 * 5;
    let max = if is_one { format.segment_rows / 2 * 3 } else { format.segment_rows };
    let mut segment_builder = copies.segment_builder(&key_range.span)?;
    let gathered = gather(&mut segment_builder, codec, max)?;
    if gathered.rows == 0 {
        copies.discard(&old)?;
        return Ok(false);
    }
    // Rows that are added at the table's end change no segment.
    let is_last = key_range.span.hi == codec.span().hi;
    let hi = if is_last { [&gathered.last_key[..], &[0]].concat() } else { key_range.span.hi.clone() };
    key_range.span.lo = segment_builder.peek()?.map_or_else(|| key_range.span.hi.clone(), <[u8]>::to_vec);
    let is_taken = copies.publish(segment_builder, &hi, format.shape, &gathered.into_columns(codec)?)?;
    node.columnar.segments_built.fetch_add(u64::from(is_taken), Ordering::Relaxed);
    Ok(is_taken)
}

fn gather(segment_builder: &mut SegmentBuilder, codec: &TableCodec, max: usize) -> Result<Gathered> {
    let mut live = codec.live_columns().to_vec();
    let columns = live.iter().map(|at| (*at, vec![])).collect();
    let mut all = Gathered { keys: vec![], columns, rows: 0, last_key: vec![] };
    let (mut block, mut bytes) = (KvBlock::new(), 0);
    while all.rows < max && bytes < SEGMENT_BYTES {
        block.clear();
        let room = BATCH_ROWS.min(max - all.rows);
        while block.len() < room
            && block.bytes() < BLOCK_BYTES
            && push_next(segment_builder, codec, &mut live, &mut block)?
        {}
        let Some(last) = block.len().checked_sub(1) else { break };
        all.columns.retain(|(at, _)| live.contains(at));
        let mut decoder = RowDecoder::new(codec, &live, block.len());
        decoder.push(codec, &block, 0..block.len())?;
        all.columns.iter_mut().zip(decoder.finish()).for_each(|((_, column), batch)| column.push(batch));
        all.keys.push(Arc::new(BinaryViewArray::from_iter_values(
            block.iter().map(|(key, _)| codec.key_suffix(key)),
        )));
        block.key(last).clone_into(&mut all.last_key);
        all.rows += block.len();
        bytes += block.bytes();
    }
    Ok(all)
}

/// Appends the next row with `columns` in line; `false`: there is none. If this node lacks its out-of-line values, their
/// columns are given up.
fn push_next(
    segment_builder: &mut SegmentBuilder,
    codec: &TableCodec,
    columns: &mut Vec<usize>,
    block: &mut KvBlock,
) -> Result<bool> {
    let mut with_pointers = None;
    let is_there = segment_builder.next(|key, row| match has_pointers(row) {
        true => with_pointers = Some((key.to_vec(), row.to_vec())),
        false => block.push(key, row),
    })?;
    let Some((key, row)) = with_pointers else { return Ok(is_there) };
    let values = codec.value_keys((&key, &row), columns)?.into_iter().map(|key| segment_builder.get(&key));
    let inlined = codec.inline(&row, columns, &values.collect::<storage::Result<Vec<_>>>()?)?;
    if inlined.is_none() {
        pointers(&row)?.for_each(|pointer| columns.retain(|at| *at != pointer.column()));
    }
    block.push(&key, &inlined.unwrap_or(row));
    Ok(true)
}

impl Gathered {
    fn into_columns(self, codec: &TableCodec) -> Result<Vec<NewColumn>> {
        let mut columns =
            vec![NewColumn { id: ColumnarFormat::KEYS, format: 0, ascending: true, batches: self.keys }];
        for (at, batches) in self.columns {
            if codec.column_type(at).oid == Oid::JSONB {
                for path in shred::frequent_paths(at, &batches) {
                    let values = batches.iter().map(|batch| path_column::extract(&path, batch));
                    let (format, batches) = stored::to_file(path.ty().oid, values.collect::<Result<_>>()?);
                    columns.push(NewColumn { id: path.id(codec), format, ascending: false, batches });
                }
            }
            let bytes: usize = batches.iter().map(|batch| batch.get_buffer_memory_size()).sum();
            let is_wide = bytes > BLOCK_BYTES.max(self.rows * WIDE_BYTES);
            if let Some(id) = codec.columnar_format().column(at).filter(|_| !is_wide) {
                let (format, batches) = stored::to_file(codec.column_type(at).oid, batches);
                columns.push(NewColumn { id, format, ascending: false, batches });
            }
        }
        columns.sort_by_key(|column| column.id.number);
        columns.dedup_by_key(|column| column.id.number);
        Ok(columns)
    }
}
