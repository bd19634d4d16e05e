//! Rows in the order of their distance, from an index of bounding boxes: a best-first search (Hjaltason and Samet, "Distance
//! Browsing in Spatial Databases", 1999).
//!
//! One queue holds unread spans of the index and entries by a lower bound of their distance, and rows by the exact one. A row
//! goes out when it is first. Rows of equal distance go out in key order, so a scan of the table can continue after any of them.
//! Such scans find the rows without a value, and take over if the queue outgrows its memory.

use super::out_of_line::ValueSource;
use super::read::{BLOCK_BYTES, BLOCK_ROWS, lookup, missing_row};
use sql_catalog::txn_error;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::plan::DistanceScan;
use sql_plan::table::{DistanceSearch, Inverted, NearestCell, TableCodec};
use sql_state::info::SessionInfo;
use sql_types::Result;
use sql_types::types::Datum;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;
use storage::engine::{Direction, Span};
use storage::key::prefix_span;
use txn::{Key, KvBlock, ReadView};

/// The memory of the queue.
const MAX_BYTES: usize = 8 << 20;
/// Entries that are read at the start of a cell: few if the cell is so large that they probably lie far from the operand.
const FAR_BLOCK: usize = 3;
const NEAR_BLOCK: usize = 24;
/// The number of steps after which the task yields and checks for cancellation.
const YIELD_EVERY: usize = 256;

/// A distance as a number that sorts like it: NaN follows all numbers, and null follows NaN.
type Rank = u64;
const NULL: Rank = Rank::MAX;

fn rank_of(distance: f64) -> Rank {
    if distance.is_nan() { NULL - 1 } else { distance.abs().to_bits() }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Span,
    Entry,
    Row,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Item {
    rank: Rank,
    kind: Kind,
    /// Of the row, or the lower bound of the span.
    key: Key,
}

impl Item {
    fn bytes(&self) -> usize {
        size_of::<Item>() + self.key.len() + if self.kind == Kind::Span { 2 * size_of::<Unread>() } else { 0 }
    }
}

/// Entries that have not been read.
struct Unread {
    span: Span,
    /// Their terms lie from `first` up to `end`, which is excluded.
    first: Vec<u8>,
    end: Option<Vec<u8>>,
    /// The depth of a cell that holds about one block, to judge by the entries nearby.
    block_depth: usize,
}

pub(super) struct ByDistance {
    view: ReadView,
    scan: Arc<DistanceScan>,
    search: DistanceSearch,
    session: SessionInfo,
    params: Vec<Datum>,
    values: Vec<Datum>,
    queue: BinaryHeap<Reverse<Item>>,
    bytes: usize,
    /// The spans in the queue, by their lower bounds. That of the rows with too many terms is not among them.
    unread: BTreeMap<Vec<u8>, (Unread, NearestCell)>,
    /// The last row that has gone out.
    last: Option<Item>,
    /// The queue leads to all remaining rows.
    is_complete: bool,
    steps: usize,
}

impl ByDistance {
    /// `None`: any order is right.
    pub(super) fn open(
        view: &ReadView,
        codec: &TableCodec,
        scan: &Arc<DistanceScan>,
        eval: &EvalContext<'_>,
    ) -> Result<Option<Box<ByDistance>>> {
        let Some(search) = scan.search(eval)? else { return Ok(None) };
        let mut rows = Box::new(ByDistance {
            // Between two blocks no scan holds the snapshot.
            view: view.clone().pinned(),
            scan: scan.clone(),
            search,
            session: eval.call.session.clone(),
            params: eval.params.to_vec(),
            values: vec![Datum::Null; codec.width()],
            queue: BinaryHeap::new(),
            bytes: 0,
            unread: BTreeMap::new(),
            last: None,
            is_complete: !scan.has_nulls,
            steps: 0,
        });
        let inverted = Inverted::of(codec, scan.index)?;
        let span = prefix_span(&inverted.beginning_with(scan.column, &[]));
        rows.push_span(Unread { span, first: vec![], end: None, block_depth: usize::MAX });
        rows.push(Item { rank: 0, kind: Kind::Span, key: inverted.rows_of_all_terms().into() });
        Ok(Some(rows))
    }

    /// Adds the next rows to `out`, up to so many rows or bytes; `false`: there are no more. With one row it starts no further scan.
    pub(super) async fn fill(
        &mut self,
        codec: &TableCodec,
        (rows, bytes): (usize, usize),
        out: &mut KvBlock,
    ) -> Result<bool> {
        while out.len() < rows && out.bytes() < bytes {
            if !out.is_empty() && self.queue.peek().is_none_or(|next| next.0.kind == Kind::Span) {
                break;
            }
            let Some(Reverse(item)) = self.queue.pop() else {
                if self.is_complete {
                    return Ok(false);
                }
                Box::pin(self.scan_table(codec)).await?;
                continue;
            };
            self.bytes -= item.bytes();
            match item.kind {
                Kind::Span => self.read_span(codec, &item.key).await?,
                Kind::Entry | Kind::Row => self.fetch(codec, item, out).await?,
            }
            if self.bytes > MAX_BYTES {
                (self.queue, self.unread) = (BinaryHeap::new(), BTreeMap::new());
                (self.bytes, self.is_complete) = (0, false);
            }
            self.steps += 1;
            if self.steps.is_multiple_of(YIELD_EVERY) {
                tokio::task::yield_now().await;
            }
        }
        Ok(true)
    }

    fn push(&mut self, item: Item) {
        self.bytes += item.bytes();
        self.queue.push(Reverse(item));
    }

    fn push_span(&mut self, unread: Unread) {
        let Some(cell) = self.search.nearest(&unread.first, unread.end.as_deref()) else { return };
        self.push(Item {
            rank: rank_of(cell.distance),
            kind: Kind::Span,
            key: unread.span.lo.clone().into(),
        });
        self.unread.insert(unread.span.lo.clone(), (unread, cell));
    }

    /// Queues the row of an entry by a lower bound of its distance.
    fn push_entry(&mut self, codec: &TableCodec, entry: &[u8], distance: f64) -> Result<()> {
        let key = codec.key_from_suffix(Inverted::of(codec, self.scan.index)?.split(entry)?.1).into();
        self.push(Item { rank: rank_of(distance), kind: Kind::Entry, key });
        Ok(())
    }

    /// Reads a block from the nearest cell of a span, and queues what lies before and after it.
    async fn read_span(&mut self, codec: &TableCodec, lo: &[u8]) -> Result<()> {
        let Some((mut unread, cell)) = self.unread.remove(lo) else {
            return self.read_rows_of_all_terms(codec, prefix_span(lo)).await;
        };
        let (inverted, axes) = (Inverted::of(codec, self.scan.index)?, self.search.axes());
        let is_at_start = unread.first.is_empty()
            || unread.first[..] == cell.first[..]
            || common_bits(&unread.first, &cell.first) >= unread.block_depth;
        if !is_at_start {
            let hi = inverted.rows_of(self.scan.column, &cell.first);
            let span = Span { lo: std::mem::replace(&mut unread.span.lo, hi.clone()), hi };
            let (first, end) = (std::mem::take(&mut unread.first), Some(cell.first.to_vec()));
            self.push_span(Unread { span, first, end, block_depth: unread.block_depth });
        }
        let size = if cell.depth + axes >= unread.block_depth { NEAR_BLOCK } else { FAR_BLOCK };
        let (mut scan, mut block) =
            (self.view.scan(unread.span.clone(), Direction::Forward).caching(), KvBlock::default());
        if !scan.next_block(size, MAX_BYTES, &mut block).await.map_err(txn_error)? {
            return Ok(());
        }
        for (entry, _) in block.iter() {
            if let Some(distance) = self.search.distance_to(&inverted.term(entry)?) {
                self.push_entry(codec, entry, distance)?;
            }
        }
        let last = block.key(block.len() - 1);
        (unread.span.lo, unread.first) = ([last, &[0]].concat(), inverted.term(last)?.into_owned());
        let depth = common_bits(&inverted.term(block.key(0))?, &unread.first);
        unread.block_depth = if size == NEAR_BLOCK { depth } else { depth.saturating_sub(axes) };
        if block.len() == size || scan.next_block(1, MAX_BYTES, &mut block).await.map_err(txn_error)? {
            self.push_span(unread);
        }
        Ok(())
    }

    async fn read_rows_of_all_terms(&mut self, codec: &TableCodec, span: Span) -> Result<()> {
        let (mut scan, mut block) = (self.view.scan(span, Direction::Forward).caching(), KvBlock::default());
        while self.bytes <= MAX_BYTES
            && scan.next_block(NEAR_BLOCK, MAX_BYTES, &mut block).await.map_err(txn_error)?
        {
            block.iter().try_for_each(|(entry, _)| self.push_entry(codec, entry, 0.0))?;
        }
        Ok(())
    }

    /// Adds a row to `out`, or queues it again if its exact distance is not the smallest.
    async fn fetch(&mut self, codec: &TableCodec, mut item: Item, out: &mut KvBlock) -> Result<()> {
        let Some(row) = lookup(&self.view, &item.key).await? else {
            return missing_row(&codec.indexes[self.scan.index]);
        };
        if item.kind == Kind::Entry {
            let rank = self.rank(codec, &item.key, &row).await?;
            let Some(rank) = rank.filter(|rank| *rank != NULL) else { return Ok(()) };
            (item.rank, item.kind) = (rank, Kind::Row);
        }
        if self.queue.peek().is_some_and(|next| next.0 < item) {
            self.push(item);
        } else {
            out.push(&item.key, &row);
            self.last = Some(item);
        }
        Ok(())
    }

    /// `None`: the row is not in a partial index, whose expression might fail for it.
    async fn rank(&mut self, codec: &TableCodec, key: &[u8], row: &[u8]) -> Result<Option<Rank>> {
        let columns = &Inverted::of(codec, self.scan.index)?.reads;
        ValueSource::View(&self.view).decode(codec, (key, row), columns, &mut self.values).await?;
        let eval = EvalContext {
            call: CallContext::new(&self.session, &self.session.catalog),
            params: &self.params,
        };
        if let Some(predicate) = &codec.indexes[self.scan.index].predicate
            && !predicate.compiled.passes(&eval, &self.values)?
        {
            return Ok(None);
        }
        Ok(Some(match self.scan.distance.eval(&eval, &self.values)? {
            Datum::Float8(distance) => rank_of(distance),
            _ => NULL,
        }))
    }

    /// Fills the empty queue with the rows that follow the last one, as many as fit.
    async fn scan_table(&mut self, codec: &TableCodec) -> Result<()> {
        let (mut nearest, mut dropped) = (BinaryHeap::<Item>::new(), None::<Item>);
        let (mut scan, mut block) = (self.view.scan(codec.span(), Direction::Forward), KvBlock::default());
        while scan.next_block(BLOCK_ROWS, BLOCK_BYTES, &mut block).await.map_err(txn_error)? {
            for at in 0..block.len() {
                let (key, row) = (block.key(at), block.row(at));
                let Some(rank) = self.rank(codec, key, row).await? else { continue };
                let item = Item { rank, kind: Kind::Row, key: Key::copy_from_slice(key) };
                if self.last.as_ref().is_none_or(|last| *last < item)
                    && dropped.as_ref().is_none_or(|far| item < *far)
                {
                    self.bytes += item.bytes();
                    nearest.push(item);
                }
                while self.bytes > MAX_BYTES && nearest.len() > 1 {
                    dropped = nearest.pop();
                    self.bytes -= dropped.as_ref().map_or(0, Item::bytes);
                }
            }
        }
        (self.queue, self.is_complete) = (nearest.into_iter().map(Reverse).collect(), dropped.is_none());
        Ok(())
    }
}

fn common_bits(a: &[u8], b: &[u8]) -> usize {
    let differing = a.iter().zip(b).position(|(a, b)| a != b);
    differing.map_or(8 * a.len(), |at| 8 * at + (a[at] ^ b[at]).leading_zeros() as usize)
}
