//! A skip scan finds each value of a key's first column with a seek, and reads one span below it.

use super::span_of;
use sql_catalog::catalog::ROW_COUNTER_BITS;
use sql_catalog::txn_error;
use sql_plan::expr::EvalContext;
use sql_plan::plan::RangeBound;
use sql_plan::table::TableCodec;
use sql_types::Result;
use storage::engine::{Direction, Span};
use storage::key::{KeyWriter, prefix_end};
use txn::{KvBlock, ReadView};

/// With more values, as after stale statistics, the rest of the index is read as one span.
const MAX_VALUES: usize = 10_000;
/// Stands for a value of the first column while the span below it is computed.
const ANY_VALUE: u8 = 0;

/// Ascending. `index`: `None` for the primary key.
pub(super) async fn spans(
    codec: &TableCodec,
    (index, range): (Option<usize>, &RangeBound),
    view: &ReadView,
    eval: &EvalContext<'_>,
) -> Result<Vec<Span>> {
    let below = span_of(KeyWriter::after(vec![ANY_VALUE]), range, eval)?;
    let Some(below) = below.filter(|span| span.lo < span.hi) else { return Ok(vec![]) };
    let (mut rest, mut spans) = (index.map_or_else(|| codec.span(), |at| codec.indexes[at].span()), vec![]);
    while let Some(key) = first_key(view, rest.clone()).await? {
        if spans.len() == MAX_VALUES {
            spans.push(rest);
            break;
        }
        let value = index
            .map_or_else(|| codec.first_key_column(&key), |at| codec.indexes[at].first_parts(&key, 1))?;
        let end = |end: &[u8]| {
            end.strip_prefix(&[ANY_VALUE]).map_or_else(|| prefix_end(value), |end| [value, end].concat())
        };
        spans.push(Span { lo: end(&below.lo), hi: end(&below.hi) });
        rest.lo = prefix_end(value);
    }
    Ok(spans)
}

/// The row ids with the counters of `keys`, ascending, in each slice of the table that has rows (`ROW_COUNTER_BITS`).
pub(super) async fn in_each_slice(
    codec: &TableCodec,
    keys: &[Vec<u8>],
    view: &ReadView,
) -> Result<Vec<Vec<u8>>> {
    let (mut rest, mut found) = (codec.span(), vec![]);
    while let Some(first) = first_key(view, rest.clone()).await? {
        let start = codec.row_id(&first)? >> ROW_COUNTER_BITS << ROW_COUNTER_BITS;
        for key in keys {
            found.push(codec.row_key(&[], start | codec.row_id(key)?)?);
        }
        let Some(next) = start.checked_add(1 << ROW_COUNTER_BITS) else { break };
        rest.lo = codec.row_key(&[], next)?;
    }
    Ok(found)
}

pub(in crate::access) async fn first_key(view: &ReadView, span: Span) -> Result<Option<Vec<u8>>> {
    if span.lo >= span.hi {
        return Ok(None);
    }
    let (mut scan, mut block) = (view.scan(span, Direction::Forward).caching(), KvBlock::default());
    while scan.next_block(1, usize::MAX, &mut block).await.map_err(txn_error)? && block.is_empty() {}
    Ok(block.iter().next().map(|(key, _)| key.to_vec()))
}
