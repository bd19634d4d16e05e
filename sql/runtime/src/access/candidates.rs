//! The rows that an inverted index names for a search, in key order.
//!
//! Each term's posting list is positioned at or after one row. A predicate that needs n of its parts cannot hold before the
//! n-th smallest of their positions, so all lists seek there next; a position that no longer moves is a candidate. This rule
//! covers intersections, unions and similarity thresholds.
//!
//! Every row that is passed over lacks an entry in a span that was read. So a SERIALIZABLE transaction has remembered what
//! a new match would change.

use super::AscendingSearch;
use super::postings::Postings;
use super::read::{lookup, missing_row};
use crate::table::{BoxSearch, Inverted, RangeSearch, Search, TableCodec};
use crate::{Result, SqlError, txn_error};
use smallvec::SmallVec;
use std::collections::VecDeque;
use storage::engine::{Direction, Span};
use storage::key::{prefix_end, prefix_span};
use txn::{Key, KvBlock, ReadView};

/// Terms that a search follows side by side. Those beyond are taken to be in every row.
const MAX_TERMS: usize = 1024;
/// Bytes of the blocks of all terms together, and as many for the rows of rare terms that prefixes and ranges represent.
const MAX_BYTES: usize = 4 << 20;
/// What a listed row takes beside its bytes.
const LISTED_BYTES: usize = 24;
/// Entries that make a term one to be followed by itself, among those in a span.
const COMMON: usize = 128;
/// Entries of the first block of a scan that may run past its span.
const FIRST_BLOCK: usize = 8;
/// Candidates that are looked up singly. Further ones may lie so close that a scan beside them is faster.
const SINGLES: usize = 1024;
/// The number of term seeks after which the task yields and checks for cancellation.
const YIELD_EVERY: usize = 8192;

pub(super) struct Candidates {
    view: ReadView,
    /// Position among the table's indexes.
    index: usize,
    terms: Vec<Postings>,
    formula: Formula,
    /// No candidate is left before this row.
    place: Vec<u8>,
    seeks: usize,
    found: usize,
    beside: Option<AscendingSearch>,
}

enum Formula {
    /// By position among the terms.
    Term(usize),
    /// One at least.
    AtMin(usize, Vec<Formula>),
}

impl Formula {
    /// The first row that it may hold for, from where the terms are located.
    fn earliest<'t>(&self, terms: &'t [Postings]) -> Option<&'t [u8]> {
        match self {
            Formula::Term(at) => terms[*at].row(),
            Formula::AtMin(count, parts) => {
                let mut rows: SmallVec<[&[u8]; 8]> =
                    parts.iter().filter_map(|it| it.earliest(terms)).collect();
                (rows.len() >= *count).then(|| *rows.select_nth_unstable(count - 1).1)
            }
        }
    }
}

impl Candidates {
    /// `None`: every row is one.
    pub(super) async fn open(
        view: &ReadView,
        codec: &TableCodec,
        index: usize,
        search: Search,
    ) -> Result<Option<Candidates>> {
        let inverted = codec.indexes[index].inverted.as_ref();
        let inverted = inverted.ok_or_else(|| SqlError::internal("terms of an index that has none"))?;
        // Between two blocks no scan holds the snapshot.
        let view = view.clone().pinned();
        let mut opening = Opening { view: &view, inverted, terms: vec![], room: MAX_BYTES };
        let Some(wanted) = opening.formula(search).await? else { return Ok(None) };
        let mut terms = opening.terms;
        let formula = Formula::AtMin(1, vec![wanted, Formula::Term(terms.len())]);
        terms.push(Postings::of(inverted.rows_of_all_terms()));
        Ok(Some(Candidates { view, index, terms, formula, place: vec![], seeks: 0, found: 0, beside: None }))
    }

    /// Adds the next rows to `out`, until it has so many rows or bytes; `false`: there are no more.
    pub(super) async fn fill(
        &mut self,
        codec: &TableCodec,
        (rows, bytes): (usize, usize),
        out: &mut KvBlock,
    ) -> Result<bool> {
        while out.len() < rows && out.bytes() < bytes {
            if !self.advance().await? {
                return Ok(false);
            }
            let key = Key::from(codec.key_from_suffix(&self.place));
            let row = match &mut self.beside {
                Some(beside) => beside.find(&key).await?,
                None => lookup(&self.view, &key).await?,
            };
            match row {
                Some(row) => out.push(&key, &row),
                None => missing_row(&codec.indexes[self.index])?,
            }
            self.place.push(0);
            self.found += 1;
            if self.found == SINGLES {
                self.beside = Some(AscendingSearch::new(self.view.clone(), codec.span().hi));
            }
        }
        Ok(true)
    }

    /// Appends the keys of the next `rows` candidates; `false`: there are no more.
    pub(super) async fn append_keys(
        &mut self,
        codec: &TableCodec,
        rows: usize,
        keys: &mut Vec<Key>,
    ) -> Result<bool> {
        for _ in 0..rows {
            if !self.advance().await? {
                return Ok(false);
            }
            keys.push(Key::from(codec.key_from_suffix(&self.place)));
            self.place.push(0);
        }
        Ok(true)
    }

    /// Moves `place` to the next candidate; `false`: there is none.
    async fn advance(&mut self) -> Result<bool> {
        let max_bytes = MAX_BYTES / self.terms.len();
        loop {
            for term in &mut self.terms {
                while !term.seek(&self.place) {
                    term.read(&self.view, &self.place, max_bytes).await?;
                }
            }
            let Some(earliest) = self.formula.earliest(&self.terms) else { return Ok(false) };
            if earliest == &self.place[..] {
                return Ok(true);
            }
            earliest.clone_into(&mut self.place);
            self.seeks += self.terms.len();
            if self.seeks >= YIELD_EVERY {
                self.seeks = 0;
                tokio::task::yield_now().await;
            }
        }
    }
}

/// Finds the terms of a search. A formula that is `None` holds for every row.
struct Opening<'a> {
    view: &'a ReadView,
    inverted: &'a Inverted,
    terms: Vec<Postings>,
    /// Bytes that are left for listed rows.
    room: usize,
}

impl Opening<'_> {
    async fn formula(&mut self, search: Search) -> Result<Option<Formula>> {
        match search {
            Search::Everything => Ok(None),
            Search::Term(column, term) => Ok(self.follow(Postings::of(self.inverted.rows_of(column, &term)))),
            Search::Prefix(column, start) => {
                let span = prefix_span(&self.inverted.beginning_with(column, &start));
                self.any_within(VecDeque::from([span]), Wanted::All).await
            }
            Search::Ranges(column, ranges) => {
                let key = |term: &[u8]| self.inverted.rows_of(column, term);
                let spans =
                    ranges.spans().map(|(first, last)| Span { lo: key(&first), hi: prefix_end(&key(&last)) });
                self.any_within(spans.collect(), Wanted::Ranges(&ranges)).await
            }
            Search::Boxes(column, boxes) => {
                let [lo, last] = [&boxes.first, &boxes.last].map(|term| self.inverted.rows_of(column, term));
                self.any_within([Span { lo, hi: prefix_end(&last) }].into(), Wanted::Boxes(column, &boxes))
                    .await
            }
            Search::AtMin(mut count, parts) => {
                let (before, mut telling) = (self.terms.len(), vec![]);
                for part in parts {
                    match Box::pin(self.formula(part)).await? {
                        Some(formula) => telling.push(formula),
                        None => count -= 1,
                    }
                    if count == 0 {
                        self.terms.truncate(before);
                        return Ok(None);
                    }
                }
                Ok(Some(Formula::AtMin(count, telling)))
            }
        }
    }

    fn follow(&mut self, term: Postings) -> Option<Formula> {
        (self.terms.len() < MAX_TERMS).then(|| {
            self.terms.push(term);
            Formula::Term(self.terms.len() - 1)
        })
    }

    /// Any wanted term in some ascending spans of the index. Common ones are followed, the rows of all others
    /// become one list.
    async fn any_within(&mut self, spans: VecDeque<Span>, wanted: Wanted<'_>) -> Result<Option<Formula>> {
        let before = self.terms.len();
        let mut within = TermSpans { spans, wanted, listed: KvBlock::default(), entries: 0 };
        while !within.spans.is_empty() {
            if !self.scan(&mut within).await? {
                self.terms.truncate(before);
                return Ok(None);
            }
        }
        if self.follow(Postings::listed(&within.listed)).is_none() {
            self.terms.truncate(before);
            return Ok(None);
        }
        Ok(Some(Formula::AtMin(1, (before..self.terms.len()).map(Formula::Term).collect())))
    }

    /// Reads from the first span on, until it has to seek; `false`: the terms or rows are too many.
    ///
    /// Most spans of a range search are empty, and an entry behind them proves that for all at once. A SERIALIZABLE transaction
    /// scans each by itself, because it would conflict with the writers between them.
    async fn scan(&mut self, within: &mut TermSpans<'_>) -> Result<bool> {
        let last = if self.view.remembers_reads() { 0 } else { within.spans.len() - 1 };
        let span = Span { lo: within.spans[0].lo.clone(), hi: within.spans[last].hi.clone() };
        let mut scan = self.view.scan(span.clone(), Direction::Forward);
        let may_skip = last > 0 || matches!(within.wanted, Wanted::Boxes(..));
        let (mut block, mut size) = (KvBlock::default(), if may_skip { FIRST_BLOCK } else { COMMON });
        while scan.next_block(size, MAX_BYTES, &mut block).await.map_err(txn_error)? {
            within.count(block.len()).await;
            let (term, end) = (self.inverted.split(block.key(0))?.0, block.key(block.len() - 1));
            if block.len() == COMMON && end.starts_with(term) {
                let is_wanted = within.wants(end, self.inverted)?;
                within.skip_to(&prefix_end(term));
                return Ok(!is_wanted || self.follow(Postings::of(term.to_vec())).is_some());
            }
            for (key, _) in block.iter() {
                if within.wants(key, self.inverted)? {
                    let row = self.inverted.split(key)?.1;
                    let Some(room) = self.room.checked_sub(row.len() + LISTED_BYTES) else {
                        return Ok(false);
                    };
                    self.room = room;
                    within.listed.push(row, &[]);
                }
            }
            within.skip_unwanted(end, self.inverted)?;
            if within.spans.front().is_none_or(|next| *end < next.lo[..]) {
                return Ok(true);
            }
            size = COMMON.min(4 * size);
        }
        within.skip_to(&span.hi);
        Ok(true)
    }
}

/// Which of the terms in some spans a search is for.
#[derive(Clone, Copy)]
enum Wanted<'a> {
    All,
    Ranges(&'a RangeSearch),
    /// With their column of the index.
    Boxes(u8, &'a BoxSearch),
}

/// The state of `Opening::any_within`.
struct TermSpans<'a> {
    /// Those that are left to read.
    spans: VecDeque<Span>,
    wanted: Wanted<'a>,
    listed: KvBlock,
    /// Read since the task has yielded.
    entries: usize,
}

impl TermSpans<'_> {
    /// Whether an entry has one of the terms. Keys never go back.
    fn wants(&mut self, key: &[u8], inverted: &Inverted) -> Result<bool> {
        self.drop_before(key);
        if self.spans.front().is_none_or(|span| *key < span.lo[..]) {
            return Ok(false);
        }
        Ok(match self.wanted {
            Wanted::All => true,
            Wanted::Ranges(ranges) => ranges.accepts(&inverted.term(key)?),
            Wanted::Boxes(_, boxes) => boxes.accepts(&inverted.term(key)?),
        })
    }

    /// Skips from an entry to the next term that could be wanted.
    fn skip_unwanted(&mut self, key: &[u8], inverted: &Inverted) -> Result<()> {
        if let Wanted::Boxes(column, boxes) = self.wanted {
            match boxes.next_from(&inverted.term(key)?) {
                Some(term) => self.skip_to(&inverted.rows_of(column, &term)),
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
