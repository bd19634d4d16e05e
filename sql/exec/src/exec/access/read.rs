//! Rows of one table, in blocks: by key, by a list of keys, by spans of the rows or of an index, by terms.

use super::candidates::Candidates;
use crate::expr::EvalContext;
use crate::plan::{Access, Bound, Edge, Inclusive, KeyItems, KeyList, RangeBound, TableRead};
use crate::resources::blocking_task::yield_on_network_thread;
use crate::table::{IndexCodec, TableCodec, Through, push_key};
use crate::types::Datum;
use crate::{Oid, Result, SqlError, txn_error};
use storage::engine::{Direction, Span};
use storage::key::{ColumnOrder, KeyWriter, Nulls, prefix_end};
use txn::{Key, KvBlock, Lookup, ReadView, Scan};

/// Rows and bytes that one block of a scan holds at most.
const BLOCK_ROWS: usize = 1024;
const BLOCK_BYTES: usize = 256 << 10;
/// Rows of the first block of a scan that is wanted for few rows: some may not pass its filter.
const MIN_ROWS: usize = 32;

/// Walks the rows that a `TableRead` names, over one view.
pub struct Cursor {
    view: ReadView,
    source: ReadSource,
    block: KvBlock,
    /// Next row of the block.
    at: usize,
    more: bool,
    /// Rows of the next block.
    ahead: usize,
    direction: Direction,
    /// Spans that come after the current one.
    later: std::vec::IntoIter<Span>,
    /// What its rows count for.
    counted: Option<Through>,
}

enum ReadSource {
    /// Rows are in the block already, or there are none.
    Nothing,
    Keys(std::vec::IntoIter<Key>),
    Rows(Scan),
    /// Entries first, then the rows they point at.
    Index {
        scan: Scan,
        index: usize,
        entries: KvBlock,
    },
    Terms(Box<Candidates>),
}

impl Cursor {
    /// Opens a cursor; a single key is looked up at once.
    pub async fn open(read: &TableRead, view: ReadView, eval: &EvalContext<'_>) -> Result<Cursor> {
        let (mut through, mut candidates) = (read.access.through(), None);
        if let Access::Terms(search) = &read.access {
            let opened = Box::pin(Candidates::open(&view, &read.codec, search.index, search.terms(eval)?));
            candidates = opened.await?.map(Box::new);
            if candidates.is_none() {
                through = Through::Table;
            }
        }
        let mut cursor = Cursor {
            view,
            source: ReadSource::Nothing,
            block: KvBlock::default(),
            at: 0,
            more: false,
            ahead: BLOCK_ROWS,
            direction: read.direction,
            later: vec![].into_iter(),
            counted: read.codec.count_scan(eval.call.session, through),
        };
        let codec = &read.codec;
        match &read.access {
            Access::Key(bounds) => {
                if let Some(key) = whole_key(codec, bounds, eval)?
                    && let Some(row) = lookup(&cursor.view, &key).await?
                {
                    cursor.block.push(&key, &row);
                    codec.count_rows(cursor.counted, 1);
                }
            }
            Access::Current(_) => {
                return Err(SqlError::internal("a cursor's row is looked up by its change"));
            }
            Access::List(list) => {
                let keys = listed(codec, list, eval)?;
                if list.whole {
                    cursor.start(ReadSource::Keys(
                        keys.into_iter().map(Key::from).collect::<Vec<_>>().into_iter(),
                    ));
                } else {
                    let span = |key: Vec<u8>| Span { hi: prefix_end(&key), lo: key };
                    cursor.start_spans(list.index, keys.into_iter().map(span).collect());
                }
            }
            Access::Rows(range) => {
                let span = span_of(codec.search_key(), range, eval)?;
                cursor.start_spans(None, span.into_iter().collect());
            }
            Access::Index { index, range } => {
                let span = span_of(codec.indexes[*index].search_key(), range, eval)?;
                cursor.start_spans(Some(*index), span.into_iter().collect());
            }
            Access::Terms(_) => match candidates {
                Some(candidates) => cursor.start(ReadSource::Terms(candidates)),
                None => cursor.start_spans(None, vec![codec.span()]),
            },
        }
        Ok(cursor)
    }

    /// The caller wants no more than so many rows: the first block need not read far beyond them.
    pub(crate) fn expect_rows(&mut self, rows: u64) {
        let ahead = usize::try_from(rows).unwrap_or(BLOCK_ROWS).saturating_mul(2);
        self.ahead = ahead.clamp(MIN_ROWS, BLOCK_ROWS);
    }

    fn start(&mut self, source: ReadSource) {
        self.source = source;
        self.more = true;
    }

    /// Starts with the first of some spans of the rows or of an index, which lie in the direction of the read.
    fn start_spans(&mut self, index: Option<usize>, spans: Vec<Span>) {
        self.later = spans.into_iter();
        let Some(first) = self.later.next() else { return };
        let scan = self.view.scan(first, self.direction);
        self.start(match index {
            None => ReadSource::Rows(scan),
            Some(index) => ReadSource::Index { scan, index, entries: KvBlock::default() },
        });
    }

    /// Goes on with the next span; `false` when there is none.
    fn next_span(&mut self) -> bool {
        let (ReadSource::Rows(scan) | ReadSource::Index { scan, .. }) = &mut self.source else {
            return false;
        };
        let Some(span) = self.later.next() else { return false };
        *scan = self.view.scan(span, self.direction);
        true
    }

    /// The next row of the current block: key and row bytes.
    pub(crate) fn next_in_block(&mut self) -> Option<(&[u8], &[u8])> {
        if self.at >= self.block.len() {
            return None;
        }
        self.at += 1;
        let at = self.at - 1;
        Some((self.block.key(at), self.block.row(at)))
    }

    /// Whether the current block has a next row.
    pub(crate) fn has_row(&self) -> bool {
        self.at < self.block.len()
    }

    /// What `next_in_block` has not returned yet.
    pub(crate) fn rest_of_block(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        (self.at..self.block.len()).map(|at| (self.block.key(at), self.block.row(at)))
    }

    /// The rows of the current block.
    pub fn block(&self) -> &KvBlock {
        &self.block
    }

    /// Fetches the next block; `false` when there are no more rows.
    pub async fn refill(&mut self, codec: &TableCodec) -> Result<bool> {
        if !self.block.is_empty() {
            yield_on_network_thread().await;
        }
        while self.more {
            self.block.clear();
            self.at = 0;
            let rows = std::mem::replace(&mut self.ahead, BLOCK_ROWS);
            self.more = match &mut self.source {
                ReadSource::Nothing => false,
                ReadSource::Keys(keys) => fill_by_keys(&self.view, keys, &mut self.block).await?,
                ReadSource::Rows(scan) => {
                    scan.next_block(rows, BLOCK_BYTES, &mut self.block).await.map_err(txn_error)?
                }
                ReadSource::Index { scan, index, entries } => {
                    entries.clear();
                    let more = scan.next_block(rows, BLOCK_BYTES, entries).await.map_err(txn_error)?;
                    fetch_rows(&self.view, codec, &codec.indexes[*index], entries, &mut self.block).await?;
                    more
                }
                ReadSource::Terms(candidates) => {
                    Box::pin(candidates.fill(codec, (rows, BLOCK_BYTES), &mut self.block)).await?
                }
            };
            self.more = self.more || self.next_span();
            if !self.block.is_empty() {
                codec.count_rows(self.counted, self.block.len());
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The span of the primary index that a read walks; `None` for a read of another kind, or of no row.
pub(crate) fn row_span(read: &TableRead, eval: &EvalContext<'_>) -> Result<Option<Span>> {
    match &read.access {
        Access::Rows(range) => span_of(KeyWriter::after(read.codec.prefix().to_vec()), range, eval),
        Access::Key(_) | Access::Current(_) | Access::List(_) | Access::Index { .. } | Access::Terms(_) => {
            Ok(None)
        }
    }
}

/// A row by its key, without waiting when it is in the cache.
pub(crate) async fn lookup(view: &ReadView, key: &Key) -> Result<Option<bytes::Bytes>> {
    match view.get_cached(key).map_err(txn_error)? {
        Lookup::Found(row) => Ok(Some(row)),
        Lookup::Absent => Ok(None),
        Lookup::Wait => view.get(key).await.map_err(txn_error),
    }
}

async fn fill_by_keys(
    view: &ReadView,
    keys: &mut std::vec::IntoIter<Key>,
    out: &mut KvBlock,
) -> Result<bool> {
    let batch: Vec<Key> = keys.by_ref().take(BLOCK_ROWS).collect();
    let rows = view.get_many(&batch).await.map_err(txn_error)?;
    for (key, row) in batch.iter().zip(rows) {
        if let Some(row) = row {
            out.push(key, &row);
        }
    }
    Ok(keys.len() > 0)
}

/// An entry and its row have the same snapshot, so a missing row means that index and table disagree.
pub(super) fn missing_row(index: &IndexCodec) -> SqlError {
    let message = format!("index \"{}\" points at a row that does not exist", index.name);
    SqlError::new(crate::SqlState::INDEX_CORRUPTED, message)
}

/// The rows that index entries point at.
async fn fetch_rows(
    view: &ReadView,
    codec: &TableCodec,
    index: &IndexCodec,
    entries: &KvBlock,
    out: &mut KvBlock,
) -> Result<()> {
    let keys = entries
        .iter()
        .map(|(key, value)| Ok(Key::from(codec.key_from_suffix(index.row_suffix(key, value)?))))
        .collect::<Result<Vec<_>>>()?;
    let rows = view.get_many(&keys).await.map_err(txn_error)?;
    for (key, row) in keys.iter().zip(rows) {
        out.push(key, &row.ok_or_else(|| missing_row(index))?);
    }
    Ok(())
}

/// The key that equality on every key column names; `None`: no row can have it.
pub(crate) fn whole_key(codec: &TableCodec, bounds: &[Bound], eval: &EvalContext<'_>) -> Result<Option<Key>> {
    let mut key = codec.search_key();
    Ok(push_equal(&mut key, bounds, eval)?.then(|| key.finish().into()))
}

/// Appends equality values; `false`: no key can match (null, or out of the column's range).
fn push_equal(key: &mut KeyWriter, bounds: &[Bound], eval: &EvalContext<'_>) -> Result<bool> {
    for bound in bounds {
        if !push_value(key, bound, bound.order, eval)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The same for one value.
pub(super) fn push_value(
    key: &mut KeyWriter,
    bound: &Bound,
    order: ColumnOrder,
    eval: &EvalContext<'_>,
) -> Result<bool> {
    match fit(bound.value.eval(eval, &[])?, bound.ty) {
        Fit::Value(value) => push_key(key, &value, bound.ty, order)?,
        Fit::Null | Fit::Below | Fit::Above => return Ok(false),
    }
    Ok(true)
}

/// The span of keys that a range bound names; `None`: empty.
pub(super) fn span_of(
    mut key: KeyWriter,
    range: &RangeBound,
    eval: &EvalContext<'_>,
) -> Result<Option<Span>> {
    if !push_equal(&mut key, &range.equal, eval)? {
        return Ok(None);
    }
    let base = key.finish();
    let mut span = Span { hi: prefix_end(&base), lo: base.clone() };
    // In a descending column the greater values come first, and nulls must stay outside of a range.
    for (edge, upper) in [(&range.lower, false), (&range.upper, true)] {
        let Some(edge) = edge else { continue };
        let (at, inclusive) = match end_of(&base, edge, upper, eval)? {
            End::Nothing => return Ok(None),
            End::Open => continue,
            End::At(at, inclusive) => (at, inclusive),
        };
        let descending = edge.values[0].order.sort == storage::key::SortOrder::Descending;
        match (upper != descending, inclusive) {
            (true, Inclusive::Yes) => span.hi = prefix_end(&at),
            (true, Inclusive::No) => span.hi = at,
            (false, Inclusive::Yes) => span.lo = at,
            (false, Inclusive::No) => span.lo = prefix_end(&at),
        }
    }
    let edge = range.lower.as_ref().or(range.upper.as_ref());
    if let Some(order) = edge.map(|edge| edge.values[0].order).or(range.present) {
        // No comparison takes a null.
        let mut null = KeyWriter::after(base);
        match order.nulls {
            Nulls::NotNull => {}
            Nulls::First => {
                null.push_null(order);
                span.lo = span.lo.max(prefix_end(&null.finish()));
            }
            Nulls::Last => {
                null.push_null(order);
                span.hi = span.hi.min(null.finish());
            }
        }
    }
    Ok(Some(span))
}

/// Where a range ends.
enum End {
    /// No row is in the range.
    Nothing,
    /// Every row is, as far as this end goes.
    Open,
    At(Vec<u8>, Inclusive),
}

/// The key at an end of a range behind `base`.
fn end_of(base: &[u8], edge: &Edge, upper: bool, eval: &EvalContext<'_>) -> Result<End> {
    let mut at = KeyWriter::after(base.to_vec());
    for (column, bound) in edge.values.iter().enumerate() {
        let passes = match (fit(bound.value.eval(eval, &[])?, bound.ty), upper) {
            (Fit::Value(value), _) => {
                push_key(&mut at, &value, bound.ty, bound.order)?;
                continue;
            }
            (Fit::Null, _) | (Fit::Below, true) | (Fit::Above, false) => false,
            (Fit::Below, false) | (Fit::Above, true) => true,
        };
        // So do, or do not, all rows that are equal as far as the columns before go.
        return Ok(match (column, passes) {
            (0, false) => End::Nothing,
            (0, true) => End::Open,
            (_, passes) => End::At(at.finish(), if passes { Inclusive::Yes } else { Inclusive::No }),
        });
    }
    Ok(End::At(at.finish(), edge.inclusive))
}

/// A comparison value on the scale of a key column's type.
enum Fit {
    Value(Datum),
    Null,
    /// Below, above everything that the column can hold.
    Below,
    Above,
}

/// A value as the other type's, for integers of different sizes; `None`: it does not fit there.
pub(crate) fn as_type(value: Datum, ty: Oid) -> Option<Datum> {
    match fit(value, ty) {
        Fit::Value(value) => Some(value),
        Fit::Null => Some(Datum::Null),
        Fit::Below | Fit::Above => None,
    }
}

fn fit(value: Datum, column: Oid) -> Fit {
    let integer = match (&value, column) {
        (Datum::Null, _) => return Fit::Null,
        (Datum::Int2(v), Oid::INT4 | Oid::INT8) => i64::from(*v),
        (Datum::Int4(v), Oid::INT2 | Oid::INT8) => i64::from(*v),
        (Datum::Int8(v), Oid::INT2 | Oid::INT4) => *v,
        _ => return Fit::Value(value),
    };
    let (min, max) = match column {
        Oid::INT2 => (i64::from(i16::MIN), i64::from(i16::MAX)),
        Oid::INT4 => (i64::from(i32::MIN), i64::from(i32::MAX)),
        _ => (i64::MIN, i64::MAX),
    };
    match integer {
        v if v < min => Fit::Below,
        v if v > max => Fit::Above,
        v => Fit::Value(match column {
            Oid::INT2 => Datum::Int2(v as i16),
            Oid::INT4 => Datum::Int4(v as i32),
            _ => Datum::Int8(v),
        }),
    }
}

/// The keys that a list names, or what they begin with: each once, in their order.
fn listed(codec: &TableCodec, list: &KeyList, eval: &EvalContext<'_>) -> Result<Vec<Vec<u8>>> {
    let start = || list.index.map_or_else(|| codec.search_key(), |index| codec.indexes[index].search_key());
    let mut keys = vec![];
    match &list.items {
        KeyItems::Array { before, array } => {
            let mut base = start();
            let values = match array.value.eval(eval, &[])? {
                Datum::Array(values) if push_equal(&mut base, before, eval)? => values,
                _ => return Ok(keys),
            };
            let base = base.finish();
            for item in &values.items {
                if let Fit::Value(value) = fit(item.clone(), array.ty) {
                    let mut key = KeyWriter::after(base.clone());
                    push_key(&mut key, &value, array.ty, array.order)?;
                    keys.push(key.finish());
                }
            }
        }
        KeyItems::Each(items) => {
            for bounds in items {
                let mut key = start();
                if push_equal(&mut key, bounds, eval)? {
                    keys.push(key.finish());
                }
            }
        }
    }
    keys.sort_unstable();
    keys.dedup();
    Ok(keys)
}

/// Rows of a span of the primary index, for code that reads a whole table (backfills, checks).
pub(crate) fn table_cursor(view: ReadView, span: Span) -> Cursor {
    let scan = view.scan(span, Direction::Forward);
    Cursor {
        view,
        source: ReadSource::Rows(scan),
        block: KvBlock::default(),
        at: 0,
        more: true,
        ahead: BLOCK_ROWS,
        direction: Direction::Forward,
        later: vec![].into_iter(),
        counted: None,
    }
}

/// Rows of a table with whole values: for DDL, which reads what is there now, own writes included.
pub struct TableReader {
    cursor: Cursor,
}

impl TableReader {
    pub async fn all(codec: &TableCodec, cx: &mut super::ExecContext<'_>) -> Result<TableReader> {
        let view = cx.txn.fresh_view(cx.node).await?;
        Ok(TableReader { cursor: table_cursor(view, codec.span()) })
    }

    /// The rows of a span of the table, as `view` shows them; the first block has `rows` at most.
    pub fn over(view: ReadView, span: Span, rows: usize) -> TableReader {
        TableReader { cursor: Cursor { ahead: rows, ..table_cursor(view, span) } }
    }

    /// Fetches the next block; `false` at the end.
    pub async fn refill(&mut self, codec: &TableCodec) -> Result<bool> {
        self.cursor.refill(codec).await
    }

    /// The next row of the block.
    pub fn next_row(&mut self, codec: &TableCodec) -> Result<Option<(Key, Vec<Datum>)>> {
        let Some((key, row)) = self.cursor.next_in_block() else { return Ok(None) };
        let mut values = vec![Datum::Null; codec.width()];
        codec.decode(key, row, codec.live_columns(), &mut values)?;
        Ok(Some((Key::copy_from_slice(key), values)))
    }
}
