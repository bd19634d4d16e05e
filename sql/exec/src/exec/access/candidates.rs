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
use crate::table::{Inverted, Search, TableCodec};
use crate::{Result, SqlError, txn_error};
use smallvec::SmallVec;
use storage::engine::{Direction, Span};
use storage::key::{prefix_end, prefix_span};
use txn::{Key, KvBlock, ReadView};

/// Terms that a search follows side by side. Those beyond are taken to be in every row.
const MAX_TERMS: usize = 1024;
/// Bytes of the blocks of all terms together, and as many for the rows of rare terms that prefixes represent.
const MAX_BYTES: usize = 4 << 20;
/// What a listed row takes beside its bytes.
const LISTED_BYTES: usize = 24;
/// Entries that make a term one to be followed by itself, among those with a prefix.
const COMMON: usize = 128;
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
            out.push(&key, &row.ok_or_else(|| missing_row(&codec.indexes[self.index]))?);
            self.place.push(0);
            self.found += 1;
            if self.found == SINGLES {
                self.beside = Some(AscendingSearch::new(self.view.clone(), codec.span().hi));
            }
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
                let before = self.terms.len();
                let found = self.all_within(span).await?;
                if found.is_none() {
                    self.terms.truncate(before);
                }
                Ok(found)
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

    /// Any term in a span of the index. Common ones are followed, the rows of all others become one list.
    async fn all_within(&mut self, span: Span) -> Result<Option<Formula>> {
        let (mut any, mut listed, mut block) = (vec![], KvBlock::default(), KvBlock::default());
        let mut scan = self.view.scan(span.clone(), Direction::Forward);
        while scan.next_block(COMMON, MAX_BYTES, &mut block).await.map_err(txn_error)? {
            let term = self.inverted.split(block.key(0))?.0;
            if block.len() == COMMON && block.key(COMMON - 1).starts_with(term) {
                let Some(common) = self.follow(Postings::of(term.to_vec())) else { return Ok(None) };
                any.push(common);
                scan = self.view.scan(Span { lo: prefix_end(term), hi: span.hi.clone() }, Direction::Forward);
                continue;
            }
            for (key, _) in block.iter() {
                let row = self.inverted.split(key)?.1;
                let Some(room) = self.room.checked_sub(row.len() + LISTED_BYTES) else { return Ok(None) };
                self.room = room;
                listed.push(row, &[]);
            }
        }
        let Some(rare) = self.follow(Postings::listed(&listed)) else { return Ok(None) };
        any.push(rare);
        Ok(Some(Formula::AtMin(1, any)))
    }
}
