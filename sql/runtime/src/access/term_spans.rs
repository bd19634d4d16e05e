//! The entries of an inverted index that a search for a prefix, for ranges or for bounding boxes wants, in the order of their terms.

use sql_catalog::txn_error;
use sql_plan::table::{Inverted, Search};
use sql_types::Result;
use std::collections::VecDeque;
use storage::engine::{Direction, Span};
use storage::key::{prefix_end, prefix_span};
use txn::{KvBlock, ReadView};

/// What a listed row takes beside its bytes.
const LISTED_BYTES: usize = 24;
/// Entries that make a term a common one.
const COMMON: usize = 128;
/// Entries of the first block of a scan that may run past its span.
const FIRST_BLOCK: usize = 8;
/// The number of entries after which the task yields and checks for cancellation.
const YIELD_EVERY: usize = 8192;

/// What becomes of the rows of a common term.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CommonTerms {
    Listed,
    /// The caller reads them.
    Returned,
}

pub(super) struct TermSpans {
    /// Those that are left to read, ascending.
    spans: VecDeque<Span>,
    search: Search,
    common: CommonTerms,
    /// The rows found so far.
    pub(super) listed: KvBlock,
    /// Read since the task has yielded.
    entries: usize,
}

impl TermSpans {
    /// `search.is_of_spans()` holds.
    pub(super) fn of(search: Search, inverted: &Inverted, common: CommonTerms) -> TermSpans {
        let between = |column: u8, first: &[u8], last: &[u8]| Span {
            lo: inverted.rows_of(column, first),
            hi: prefix_end(&inverted.rows_of(column, last)),
        };
        let spans = match &search {
            Search::Prefix(column, start) => {
                VecDeque::from([prefix_span(&inverted.beginning_with(*column, start))])
            }
            Search::Ranges(column, ranges) => {
                ranges.spans().map(|(first, last)| between(*column, &first, &last)).collect()
            }
            Search::Boxes(column, boxes) => VecDeque::from([between(*column, &boxes.first, &boxes.last)]),
            Search::Everything | Search::Term(..) | Search::AtMin(..) => {
                unreachable!("a search without spans")
            }
        };
        TermSpans { spans, search, common, listed: KvBlock::default(), entries: 0 }
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.spans.is_empty()
    }

    pub(super) fn listed_bytes(&self) -> usize {
        self.listed.bytes() + self.listed.len() * LISTED_BYTES
    }

    /// Lists rows until they exceed `max_bytes`, or until it returns what precedes the rows in the entries of a common term.
    pub(super) async fn read(
        &mut self,
        view: &ReadView,
        inverted: &Inverted,
        max_bytes: usize,
    ) -> Result<Option<Vec<u8>>> {
        while !self.is_at_end() && self.listed_bytes() <= max_bytes {
            if let Some(common) = self.scan(view, inverted, max_bytes).await? {
                return Ok(Some(common));
            }
        }
        Ok(None)
    }

    /// Reads from the first span on, until it has to seek.
    ///
    /// Most spans of a range search are empty, and an entry behind them proves that for all at once. A SERIALIZABLE transaction
    /// scans each by itself, because it would conflict with the writers between them.
    async fn scan(
        &mut self,
        view: &ReadView,
        inverted: &Inverted,
        max_bytes: usize,
    ) -> Result<Option<Vec<u8>>> {
        let last = if view.remembers_reads() { 0 } else { self.spans.len() - 1 };
        let span = Span { lo: self.spans[0].lo.clone(), hi: self.spans[last].hi.clone() };
        let mut scan = view.scan(span.clone(), Direction::Forward).caching();
        let may_skip = last > 0 || matches!(self.search, Search::Boxes(..));
        let (mut block, mut size) = (KvBlock::default(), if may_skip { FIRST_BLOCK } else { COMMON });
        while scan.next_block(size, max_bytes.max(1), &mut block).await.map_err(txn_error)? {
            self.count(block.len()).await;
            let (term, end) = (inverted.split(block.key(0))?.0, block.key(block.len() - 1));
            if block.len() == COMMON && end.starts_with(term) {
                let is_wanted = self.wants(end, inverted)?;
                if !is_wanted || self.common == CommonTerms::Returned {
                    self.skip_to(&prefix_end(term));
                    return Ok(is_wanted.then(|| term.to_vec()));
                }
            }
            for (key, _) in block.iter() {
                if self.wants(key, inverted)? {
                    self.listed.push(inverted.split(key)?.1, &[]);
                }
            }
            self.skip_unwanted(end, inverted)?;
            if self.listed_bytes() > max_bytes {
                self.skip_to(&[end, &[0]].concat());
            }
            if self.spans.front().is_none_or(|next| *end < next.lo[..]) {
                return Ok(None);
            }
            size = COMMON.min(2 * size);
        }
        self.skip_to(&span.hi);
        Ok(None)
    }

    /// Whether an entry has one of the terms. Keys never go back.
    fn wants(&mut self, key: &[u8], inverted: &Inverted) -> Result<bool> {
        self.drop_before(key);
        if self.spans.front().is_none_or(|span| *key < span.lo[..]) {
            return Ok(false);
        }
        Ok(matches!(self.search, Search::Prefix(..)) || self.search.accepts(&inverted.term(key)?))
    }

    /// Skips from an entry to the next term that could be wanted.
    fn skip_unwanted(&mut self, key: &[u8], inverted: &Inverted) -> Result<()> {
        if let Search::Boxes(column, boxes) = &self.search {
            match boxes.next_from(&inverted.term(key)?).map(|term| inverted.rows_of(*column, &term)) {
                Some(next) => self.skip_to(&next),
                None => self.spans.clear(),
            }
        }
        Ok(())
    }

    fn drop_before(&mut self, key: &[u8]) {
        while self.spans.front().is_some_and(|span| span.hi[..] <= *key) {
            self.spans.pop_front();
        }
    }

    fn skip_to(&mut self, key: &[u8]) {
        self.drop_before(key);
        if let Some(span) = self.spans.front_mut().filter(|span| span.lo[..] < *key) {
            key.clone_into(&mut span.lo);
        }
    }

    async fn count(&mut self, entries: usize) {
        self.entries += entries;
        if self.entries >= YIELD_EVERY {
            self.entries = 0;
            tokio::task::yield_now().await;
        }
    }
}
