//! Rows of one table, in blocks: by key, by a list of keys, by spans of the rows or of an index, by terms, by several of
//! these. `span` computes the keys and spans that an access path names; `skip`: those of a skip scan.
//! `combined` finds the keys of a union or an intersection. `fetch` reads rows by their keys, and `adjacent` scans those that
//! are neighbors.

mod adjacent;
mod combined;
mod fetch;
mod read_ahead;
mod skip;
mod span;

pub use fetch::lookup;
pub(super) use fetch::missing_row;
pub(super) use skip::first_key;
pub use span::{as_type, whole_key};
pub(super) use span::{push_value, span_of};

use super::by_distance::ByDistance;
use super::candidates::Candidates;
use super::multikey::{self, SeenRows};
use super::out_of_line::{any_out_of_line, inline_rows};
use crate::resources::blocking_task::yield_on_network_thread;
use adjacent::AdjacentKeys;
use fetch::{fetch_rows, fill_by_keys};
use read_ahead::ReadAhead;
use smallvec::SmallVec;
use span::listed;
use sql_catalog::txn_error;
use sql_plan::expr::EvalContext;
use sql_plan::plan::{Access, BlockSample, TableRead};
use sql_plan::table::{TableCodec, Through};
use sql_state::info::SessionInfo;
use sql_types::types::Datum;
use sql_types::{Result, SqlError};
use std::ops::Range;
use storage::engine::{Direction, Span};
use storage::key::KeyWriter;
use storage::row::has_pointers;
use txn::{Key, KvBlock, ReadView, Scan};

/// Rows and bytes that one block of a scan holds at most.
pub(super) const BLOCK_ROWS: usize = 1024;
pub(super) const BLOCK_BYTES: usize = 256 << 10;
/// An index entry does not show the size of its row. So the first block fetches this many rows, and later ones about this many bytes.
const FIRST_FETCH_ROWS: usize = 128;
const FETCH_BYTES: usize = 2 << 20;
/// A read of fewer rows does not yield its thread.
const YIELD_ROWS: usize = 256;
/// Rows of the first block of a scan that is wanted for few rows: some may not pass its filter.
const MIN_ROWS: usize = 32;
/// Each block of such a scan has so many times the rows of the one before.
const GROWTH: usize = 4;
/// Rows that are fetched singly cost the same in blocks of any size, and those beyond a LIMIT are wasted. So such a block grows only
/// by this part of its rows, and by this many at least.
const FETCH_GROWTH: (usize, usize) = (4, 8);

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
    /// The next block fetches at most this many rows by their index entries.
    max_fetched: usize,
    /// All rows will be wanted.
    reads_all: bool,
    /// Rows since the last yield. A block counts for at least `MIN_ROWS`, and wide rows for several.
    unyielded: usize,
    direction: Direction,
    /// Spans that come after the current one.
    later: std::vec::IntoIter<Span>,
    /// What its rows count for.
    counted: Option<Through>,
    /// If its rows are made of index entries: the columns that they need.
    covered: Option<Columns>,
    /// Of an index that may have several entries for a row.
    seen: Option<Box<SeenRows>>,
    /// The session that computes entries, if the index may have orphans.
    session: Option<Box<SessionInfo>>,
    /// The columns that its blocks have in line.
    inlined: Vec<usize>,
    /// A block as it is stored, and its rows that have not gone out: with their values they may fill many blocks.
    pending: Option<Box<(KvBlock, Range<usize>)>>,
}

type Columns = SmallVec<usize, 4>;

enum ReadSource {
    /// Rows are in the block already, or there are none.
    Nothing,
    Keys(std::vec::IntoIter<Key>),
    Rows(Scan),
    ReadAhead(ReadAhead),
    /// Entries first, then the rows they point at.
    Index {
        scan: Scan,
        index: usize,
        entries: KvBlock,
        /// Bytes of the rows so far. Only the first ones go to the scan cache.
        fetched: usize,
    },
    Terms(Box<Candidates>),
    Distance(Box<ByDistance>),
    /// It has the rest of the table.
    Sample(BlockSample, Span),
}

impl Cursor {
    /// Opens a cursor; a single key is looked up at once.
    pub async fn open(read: &TableRead, view: ReadView, eval: &EvalContext<'_>) -> Result<Cursor> {
        let covered = read.access.is_covering().then(|| Columns::from(read.needed_columns()));
        Cursor::by(&read.codec, &read.access, read.direction, covered, view, eval).await
    }

    /// As `open`, but an index-only scan fetches its rows too, so that they have all columns.
    pub async fn open_fetching(read: &TableRead, view: ReadView, eval: &EvalContext<'_>) -> Result<Cursor> {
        Cursor::by(&read.codec, &read.access, read.direction, None, view, eval).await
    }

    async fn by(
        codec: &TableCodec,
        access: &Access,
        direction: Direction,
        covered: Option<Columns>,
        view: ReadView,
        eval: &EvalContext<'_>,
    ) -> Result<Cursor> {
        let (mut access, mut view, mut combined) = (access, view, None);
        if access.arms().is_some() {
            // Between two arms no scan holds the snapshot.
            view = view.pinned();
            combined = combined::keys(codec, access, &view, eval).await?;
            // With too many keys, an inverted index or else the table has the same order.
            access = access.term_search().filter(|_| combined.is_none()).unwrap_or(access);
        }
        let (mut through, mut candidates) = (access.through(), None);
        if let Access::Terms(search) = access {
            let opened = Box::pin(Candidates::open(&view, codec, search, search.bind(eval)?));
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
            max_fetched: FIRST_FETCH_ROWS,
            reads_all: false,
            unyielded: 0,
            direction,
            later: vec![].into_iter(),
            counted: None,
            covered,
            seen: None,
            inlined: vec![],
            pending: None,
            session: access
                .index()
                .filter(|at| codec.indexes[*at].may_have_orphans)
                .map(|_| Box::new(eval.call.session.clone())),
        };
        if access.arms().is_some() {
            match combined {
                Some(keys) => cursor.start_keys(keys),
                None => {
                    cursor.counted = codec.count_scan(eval.call.session, Through::Table);
                    cursor.start_spans(None, vec![codec.span()]);
                }
            }
            return Ok(cursor);
        }
        cursor.counted = codec.count_scan(eval.call.session, through);
        match access {
            Access::Key(bounds) => {
                if let Some(key) = whole_key(codec, bounds, eval)?
                    && let Some(row) = lookup(&cursor.view, &key).await?
                {
                    cursor.block.push(&key, &row);
                    codec.count_rows(cursor.counted, 1);
                }
            }
            Access::Current(_) | Access::Union(_) | Access::Intersection(_) => {
                return Err(SqlError::internal("a cursor's row is looked up by its change"));
            }
            Access::List(list) => {
                let mut keys = listed(codec, list, eval)?;
                if list.whole && codec.has_row_id() {
                    // Between two seeks no scan holds the snapshot.
                    cursor.view = cursor.view.clone().pinned();
                    keys = Box::pin(skip::in_each_slice(codec, &keys, &cursor.view)).await?;
                }
                if list.whole {
                    cursor.start_keys(keys.into_iter().map(Key::from).collect());
                } else {
                    cursor.start_spans(list.index, span::spans_below(keys, list.after.as_deref(), eval)?);
                }
            }
            Access::Rows(range) => {
                let span = span_of(codec.search_key(), range, eval)?;
                let keys =
                    span.as_ref().map(|span| span::cached_keys(codec, (range, span), &cursor.view, eval));
                match keys.transpose()?.flatten() {
                    Some(keys) => cursor.start_keys(keys),
                    None => cursor.start_spans(None, span.into_iter().collect()),
                }
            }
            Access::Index { index, range, .. } => {
                let span = span_of(codec.indexes[*index].search_key(), range, eval)?;
                match span {
                    Some(span)
                        if cursor.view.is_remote(&span)
                            && span::is_one_entry(&codec.indexes[*index], range) =>
                    {
                        Box::pin(cursor.look_up_entry(codec, *index, span.lo.into())).await?
                    }
                    span => cursor.start_spans(Some(*index), span.into_iter().collect()),
                }
            }
            Access::Skip { index, range } => {
                // Between two seeks no scan holds the snapshot.
                cursor.view = cursor.view.clone().pinned();
                let spans = Box::pin(skip::spans(codec, (*index, range), &cursor.view, eval)).await?;
                cursor.start_spans(*index, spans);
            }
            Access::Paths(scan) => {
                // Between the markers and the entries no scan holds the snapshot.
                cursor.view = cursor.view.clone().pinned();
                let (spans, repeats) =
                    Box::pin(multikey::spans(scan, &codec.indexes[scan.index], &cursor.view)).await?;
                cursor.seen = repeats.then(Box::default);
                cursor.start_spans(Some(scan.index), spans);
            }
            Access::Sample(sample) => {
                // Between two seeks no scan holds the snapshot.
                cursor.view = cursor.view.clone().pinned();
                let seed = Some(sample.seed.unwrap_or_else(rand::random));
                cursor.start(ReadSource::Sample(BlockSample { seed, ..*sample }, codec.span()));
            }
            Access::Distance(scan) => match ByDistance::open(&cursor.view, codec, scan, eval)? {
                Some(rows) => cursor.start(ReadSource::Distance(rows)),
                None => cursor.start_spans(None, vec![codec.span()]),
            },
            Access::Terms(_) => match candidates {
                Some(candidates) => cursor.start(ReadSource::Terms(candidates)),
                None => cursor.start_spans(None, vec![codec.span()]),
            },
        }
        Ok(cursor)
    }

    /// Its leader sends one entry for one message. A scan would wait for all commits in the index, and then read a replica.
    async fn look_up_entry(&mut self, codec: &TableCodec, index: usize, key: Key) -> Result<()> {
        // Between the entry and its row no scan holds the snapshot.
        self.view = self.view.clone().pinned();
        let mut entries = KvBlock::default();
        lookup(&self.view, &key).await?.inspect(|value| entries.push(&key, value));
        if let Some(columns) = &self.covered {
            codec.rows_of_entries(index, columns, &entries, &mut self.block)?;
        } else {
            let (index, session) = (&codec.indexes[index], self.session.as_deref());
            fetch_rows(&self.view, codec, index, session, &entries, &mut self.block).await?;
        }
        codec.count_rows(self.counted, self.block.len());
        Ok(())
    }

    /// The caller wants no more than so many rows: the first block need not read far beyond them.
    pub fn expect_rows(&mut self, rows: u64) {
        let ahead = usize::try_from(rows).unwrap_or(BLOCK_ROWS).saturating_mul(2);
        self.ahead = ahead.clamp(MIN_ROWS, BLOCK_ROWS);
    }

    /// The next block has so many rows.
    pub fn read_ahead(&mut self, rows: usize) {
        self.ahead = rows.clamp(1, BLOCK_ROWS);
    }

    pub fn with_read_ahead(self) -> Cursor {
        Cursor { reads_all: true, ..self }
    }

    /// Makes a new cursor fetch the out-of-line values of some columns for all its rows.
    pub fn inlining(mut self, columns: Vec<usize>) -> Cursor {
        self.inlined = columns;
        self.note_pointers();
        self
    }

    /// Sets a new block aside if it lacks values.
    fn note_pointers(&mut self) {
        if !self.block.iter().any(|(_, row)| has_pointers(row)) {
            return;
        }
        // A suspended portal fetches values long after their rows.
        self.view = self.view.clone().pinned();
        if any_out_of_line(&self.block, &self.inlined) {
            let rows = 0..self.block.len();
            self.pending = Some(Box::new((std::mem::take(&mut self.block), rows)));
        }
    }

    /// Makes the next rows that were set aside the current block.
    async fn take_pending(&mut self, codec: &TableCodec) -> Result<()> {
        if let Some((stored, rows)) = self.pending.as_deref_mut() {
            self.block = inline_rows(&self.view, codec, &self.inlined, stored, rows).await?;
            self.at = 0;
        }
        self.pending.take_if(|pending| pending.1.is_empty());
        Ok(())
    }

    /// `keys` are ascending.
    fn start_keys(&mut self, mut keys: Vec<Key>) {
        if self.direction == Direction::Reverse {
            keys.reverse();
        }
        self.start(ReadSource::Keys(keys.into_iter()));
    }

    fn start(&mut self, source: ReadSource) {
        self.source = source;
        self.more = true;
    }

    /// Starts with the first of some ascending spans of the rows or of an index.
    fn start_spans(&mut self, index: Option<usize>, mut spans: Vec<Span>) {
        if self.direction == Direction::Reverse {
            spans.reverse();
        }
        self.later = spans.into_iter();
        let Some(first) = self.later.next() else { return };
        let scan = self.view.scan(first, self.direction).caching();
        self.start(match index {
            None => ReadSource::Rows(scan),
            Some(index) => ReadSource::Index { scan, index, entries: KvBlock::default(), fetched: 0 },
        });
    }

    /// Goes on with the next span; `false` when there is none.
    fn next_span(&mut self) -> bool {
        let (ReadSource::Rows(scan) | ReadSource::Index { scan, .. }) = &mut self.source else {
            return false;
        };
        let Some(span) = self.later.next() else { return false };
        *scan = self.view.scan(span, self.direction).caching();
        true
    }

    /// The next row of the current block: key and row bytes.
    #[inline]
    pub fn next_in_block(&mut self) -> Option<(&[u8], &[u8])> {
        self.next_with_view().map(|(stored, _)| stored)
    }

    /// As `next_in_block`, if the row's bytes meet a condition.
    #[inline]
    pub fn next_if(&mut self, holds: impl FnOnce(&[u8]) -> bool) -> Option<(&[u8], &[u8])> {
        if self.at < self.block.len() && holds(self.block.row(self.at)) { self.next_in_block() } else { None }
    }

    /// As `next_in_block`, with the view that has the row's out-of-line values.
    #[inline]
    pub fn next_with_view(&mut self) -> Option<((&[u8], &[u8]), &ReadView)> {
        if self.at >= self.block.len() {
            return None;
        }
        self.at += 1;
        let at = self.at - 1;
        Some(((self.block.key(at), self.block.row(at)), &self.view))
    }

    /// Whether an inverted index guarantees that the rows of the current block match its text searches.
    #[inline]
    pub fn is_exact(&self) -> bool {
        matches!(&self.source, ReadSource::Terms(candidates) if candidates.is_exact())
    }

    /// Whether it is known to have no more rows.
    pub fn is_at_end(&self) -> bool {
        self.at >= self.block.len() && !self.more && self.pending.is_none()
    }

    /// What `next_in_block` has not returned yet.
    pub fn rest_of_block(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        (self.at..self.block.len()).map(|at| (self.block.key(at), self.block.row(at)))
    }

    /// The rows of the current block.
    pub fn block(&self) -> &KvBlock {
        &self.block
    }

    /// Counts the work of the current block, which may be an empty span.
    async fn yield_if_due(&mut self) {
        self.unyielded += self.block.len().max(MIN_ROWS).max(self.block.bytes() / (BLOCK_BYTES / BLOCK_ROWS));
        if self.unyielded >= YIELD_ROWS {
            self.unyielded = 0;
            yield_on_network_thread().await;
        }
    }

    /// Fetches the next block; `false` when there are no more rows.
    pub async fn refill(&mut self, codec: &TableCodec) -> Result<bool> {
        self.yield_if_due().await;
        // A small table needs no other thread.
        if self.reads_all && self.unyielded == 0 && !self.block.is_empty() {
            self.source = match std::mem::replace(&mut self.source, ReadSource::Nothing) {
                ReadSource::Rows(scan) => ReadSource::ReadAhead(ReadAhead::start(scan, KvBlock::default())),
                other => other,
            };
        }
        while self.more && self.pending.is_none() {
            self.block.clear();
            self.at = 0;
            let rows = self.ahead;
            let is_scan = self.covered.is_some() || matches!(self.source, ReadSource::Rows(_));
            self.ahead = BLOCK_ROWS.min(if is_scan {
                rows * GROWTH
            } else {
                rows + (rows / FETCH_GROWTH.0).max(FETCH_GROWTH.1)
            });
            self.more = match &mut self.source {
                ReadSource::Nothing => false,
                ReadSource::ReadAhead(rows) => rows.next_block(&mut self.block).await?,
                ReadSource::Keys(keys) => fill_by_keys(&self.view, keys, rows, &mut self.block).await?,
                ReadSource::Rows(scan) => {
                    scan.next_block(rows, BLOCK_BYTES, &mut self.block).await.map_err(txn_error)?
                        && !scan.is_at_end()
                }
                ReadSource::Index { scan, index, entries, fetched } => {
                    entries.clear();
                    let rows = if self.covered.is_some() { rows } else { rows.min(self.max_fetched) };
                    let more = scan.next_block(rows, BLOCK_BYTES, entries).await.map_err(txn_error)?;
                    let (at, index, out) = (*index, &codec.indexes[*index], &mut self.block);
                    if let Some(seen) = &mut self.seen {
                        *entries = seen.first_entries(index, entries)?;
                    }
                    if let Some(columns) = &self.covered {
                        codec.rows_of_entries(at, columns, entries, out)?;
                    } else if let Some(keys) = AdjacentKeys::of(&self.view, codec, index, entries)? {
                        Box::pin(keys.fetch(&self.view, index, *fetched < FETCH_BYTES, out)).await?;
                    } else {
                        fetch_rows(&self.view, codec, index, self.session.as_deref(), entries, out).await?;
                    }
                    *fetched += out.bytes();
                    more && !scan.is_at_end()
                }
                ReadSource::Sample(sample, rest) => {
                    Box::pin(fill_by_sample(&self.view, sample, rest, &mut self.block)).await?
                }
                ReadSource::Distance(nearest) => {
                    Box::pin(nearest.fill(codec, (rows, BLOCK_BYTES), &mut self.block)).await?
                }
                ReadSource::Terms(candidates) => {
                    Box::pin(candidates.fill(codec, (rows, BLOCK_BYTES), &mut self.block)).await?
                }
            };
            self.more = self.more || self.next_span();
            if !self.block.is_empty() {
                self.max_fetched = 1 + FETCH_BYTES * self.block.len() / self.block.bytes().max(1);
                codec.count_rows(self.counted, self.block.len());
                self.note_pointers();
                if self.pending.is_none() {
                    return Ok(true);
                }
            } else if self.more {
                self.yield_if_due().await;
            }
        }
        if self.pending.is_none() {
            return Ok(false);
        }
        Box::pin(self.take_pending(codec)).await.map(|()| true)
    }
}

/// The span of the primary index that a read walks; `None` for a read of another kind, or of no row.
pub fn row_span(read: &TableRead, eval: &EvalContext<'_>) -> Result<Option<Span>> {
    match &read.access {
        Access::Rows(range) => span_of(KeyWriter::after(read.codec.prefix().to_vec()), range, eval),
        _ => Ok(None),
    }
}

/// Reads as many rows as a block of the sample can have, keeps those that are sampled, and moves `rest` to the next such block.
async fn fill_by_sample(
    view: &ReadView,
    sample: &BlockSample,
    rest: &mut Span,
    out: &mut KvBlock,
) -> Result<bool> {
    let mut scan = view.scan(rest.clone(), Direction::Forward);
    scan.next_block(sample.block_keys.into(), BLOCK_BYTES, out).await.map_err(txn_error)?;
    let Some(last) = out.len().checked_sub(1) else { return Ok(false) };
    rest.lo = sample.next_block(out.key(last));
    if !out.iter().all(|(key, _)| sample.contains(key)) {
        let read = std::mem::take(out);
        read.iter().filter(|(key, _)| sample.contains(key)).for_each(|(key, row)| out.push(key, row));
    }
    Ok(rest.lo < rest.hi)
}

/// Rows of a span of the primary index, for code that reads a whole table (backfills, checks). They have
/// `columns` in line.
pub fn table_cursor(view: ReadView, span: Span, columns: &[usize]) -> Cursor {
    let scan = view.scan(span, Direction::Forward);
    Cursor {
        view,
        source: ReadSource::Rows(scan),
        block: KvBlock::default(),
        at: 0,
        more: true,
        ahead: BLOCK_ROWS,
        max_fetched: FIRST_FETCH_ROWS,
        reads_all: false,
        unyielded: 0,
        direction: Direction::Forward,
        later: vec![].into_iter(),
        counted: None,
        covered: None,
        seen: None,
        session: None,
        inlined: columns.to_vec(),
        pending: None,
    }
}

/// Rows of a table with whole values: for DDL, which reads what is there now, own writes included.
pub struct TableReader {
    cursor: Cursor,
}

impl TableReader {
    pub async fn all(codec: &TableCodec, cx: &mut super::ExecContext<'_>) -> Result<TableReader> {
        let view = cx.txn.fresh_view(cx.node).await?;
        Ok(TableReader { cursor: table_cursor(view, codec.span(), codec.live_columns()) })
    }

    /// The rows of a span of the table, as `view` shows them; the first block has `rows` at most.
    pub fn over(view: ReadView, span: Span, columns: &[usize], rows: usize) -> TableReader {
        TableReader { cursor: Cursor { ahead: rows, ..table_cursor(view, span, columns) } }
    }

    /// Fetches the next block; `false` at the end.
    pub async fn refill(&mut self, codec: &TableCodec) -> Result<bool> {
        self.cursor.refill(codec).await
    }

    /// Only these columns will be decoded.
    pub fn of_columns(self, columns: &[usize]) -> TableReader {
        TableReader { cursor: self.cursor.inlining(columns.to_vec()) }
    }

    /// For a pass over all rows.
    pub fn with_read_ahead(self) -> TableReader {
        TableReader { cursor: self.cursor.with_read_ahead() }
    }

    /// The keys and stored rows of the block.
    pub fn block(&self) -> &KvBlock {
        self.cursor.block()
    }

    /// The next row of the block.
    pub fn next_row(&mut self, codec: &TableCodec) -> Result<Option<(Key, Vec<Datum>)>> {
        let Some((key, row)) = self.cursor.next_in_block() else { return Ok(None) };
        let mut values = vec![Datum::Null; codec.width()];
        codec.decode(key, row, codec.live_columns(), &mut values)?;
        Ok(Some((Key::copy_from_slice(key), values)))
    }
}
