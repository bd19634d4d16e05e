//! The rows that an inverted index names for a search, in key order.
//!
//! If any order will do, one search of spans is read in growing chunks, each in key order. A LIMIT then ends it early.
//!
//! Each term's posting list is positioned at or after one row. A predicate that needs n of its parts cannot hold before the
//! n-th smallest of their positions, so all lists seek there next; a position that no longer moves is a candidate. This rule
//! covers intersections, unions and similarity thresholds.
//!
//! Every row that is passed over lacks an entry in a span that was read. So a SERIALIZABLE transaction has remembered what
//! a new match would change.

use super::AscendingSearch;
use super::postings::{Place, Postings};
use super::read::missing_row;
use super::term_spans::{CommonTerms, TermSpans};
use smallvec::SmallVec;
use sql_catalog::txn_error;
use sql_plan::plan::{BoundSearch, TermSearch};
use sql_plan::table::{Inverted, Search, TableCodec};
use sql_types::Result;
use txn::{Key, KvBlock, Lookup, ReadView};

/// Terms that a search follows side by side. Those beyond are taken to be in every row.
const MAX_TERMS: usize = 1024;
/// Bytes of the blocks of all terms together, and as many for the rows of rare terms that prefixes and ranges represent.
const MAX_BYTES: usize = 4 << 20;
/// Bytes of the rows of the first chunk. Each further one has `GROWTH` times as many.
const FIRST_CHUNK_BYTES: usize = 8 << 10;
const GROWTH: usize = 8;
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
    /// The spans that follow the current chunk, and the bytes of the next one.
    later: Option<(TermSpans, usize)>,
    /// The search is exact, and `formula` has all its terms.
    is_exact: bool,
    /// The last `fill` has added a row whose terms are too many for the index.
    has_unindexed_row: bool,
}

enum Formula {
    /// By position among the terms.
    Term(usize),
    /// One at least.
    AtMin(usize, Vec<Formula>),
}

impl Formula {
    /// The first row that it may hold for, from where the terms are located.
    #[inline]
    fn earliest<'t>(&self, terms: &'t [Postings]) -> Option<Place<'t>> {
        match self {
            Formula::Term(at) => terms[*at].place(),
            Formula::AtMin(count, parts) => Formula::earliest_of(*count, parts, terms),
        }
    }

    /// The first row that `count` of the parts may hold for.
    fn earliest_of<'t>(count: usize, parts: &[Formula], terms: &'t [Postings]) -> Option<Place<'t>> {
        let mut places = parts.iter().map(|part| part.earliest(terms));
        match count {
            1 => places.flatten().min(),
            _ if count == parts.len() => {
                places.try_fold(Place::of(&[]), |last, place| Some(last.max(place?)))
            }
            _ => {
                let mut places: SmallVec<Place<'t>, 32> = places.flatten().collect();
                (places.len() >= count).then(|| *places.select_nth_unstable(count - 1).1)
            }
        }
    }
}

impl Candidates {
    /// `None`: every row is one.
    pub(super) async fn open(
        view: &ReadView,
        codec: &TableCodec,
        planned: &TermSearch,
        BoundSearch { terms: search, is_exact }: BoundSearch,
    ) -> Result<Option<Candidates>> {
        let (index, inverted) = (planned.index, Inverted::of(codec, planned.index)?);
        // Between two blocks no scan holds the snapshot.
        let view = view.clone().pinned();
        let mut opening = Opening { view: &view, inverted, terms: vec![], room: MAX_BYTES, is_lossy: false };
        // A row with several entries could come in several chunks.
        let has_one_entry = inverted.has_single_terms() && !codec.indexes[index].may_have_orphans;
        let (wanted, later) = if !planned.is_sorted && has_one_entry && search.is_of_spans() {
            let spans = TermSpans::of(search, inverted, CommonTerms::Listed);
            (Formula::AtMin(1, vec![]), Some((spans, FIRST_CHUNK_BYTES)))
        } else {
            let Some(wanted) = opening.formula(search).await? else { return Ok(None) };
            (wanted, None)
        };
        let is_exact =
            is_exact && !opening.is_lossy && later.is_none() && !codec.indexes[index].may_have_orphans;
        let mut terms = opening.terms;
        let formula = Formula::AtMin(1, vec![wanted, Formula::Term(terms.len())]);
        terms.push(Postings::of(inverted.rows_of_all_terms()));
        Ok(Some(Candidates {
            view,
            index,
            terms,
            formula,
            place: vec![],
            seeks: 0,
            found: 0,
            beside: None,
            later,
            is_exact,
            has_unindexed_row: false,
        }))
    }

    /// Whether the rows of the last `fill` are known to match the text searches.
    pub(super) fn is_exact(&self) -> bool {
        self.is_exact && !self.has_unindexed_row
    }

    /// Adds the next rows to `out`, until it has so many rows or bytes; `false`: there are no more.
    pub(super) async fn fill(
        &mut self,
        codec: &TableCodec,
        (rows, bytes): (usize, usize),
        out: &mut KvBlock,
    ) -> Result<bool> {
        self.has_unindexed_row = false;
        while out.len() < rows && out.bytes() < bytes {
            if !self.advance(codec).await? {
                return Ok(false);
            }
            let key = Key::from(codec.key_from_suffix(&self.place));
            self.has_unindexed_row |=
                self.terms.last().and_then(Postings::place) == Some(Place::of(&self.place));
            if !self.fetch(&key, out).await? {
                missing_row(&codec.indexes[self.index])?;
            }
            self.place.push(0);
            self.found += 1;
            if self.found == SINGLES {
                self.beside = Some(AscendingSearch::new(self.view.clone(), codec.span().hi));
            }
        }
        Ok(true)
    }

    /// Appends the row of a key; `false`: there is none.
    async fn fetch(&mut self, key: &Key, out: &mut KvBlock) -> Result<bool> {
        // A transaction that remembers its reads would note each key, and a scan as one span.
        if (self.beside.is_none() || !self.view.remembers_reads())
            && self.view.read_cached(key, |row| out.push(key, row)) == Lookup::Found(())
        {
            return Ok(true);
        }
        let row = match &mut self.beside {
            Some(beside) => beside.find(key).await?,
            None => self.view.get(key).await.map_err(txn_error)?,
        };
        Ok(row.inspect(|row| out.push(key, row)).is_some())
    }

    /// Appends the keys of the next `rows` candidates; `false`: there are no more.
    pub(super) async fn append_keys(
        &mut self,
        codec: &TableCodec,
        rows: usize,
        keys: &mut Vec<Key>,
    ) -> Result<bool> {
        for _ in 0..rows {
            if !self.advance(codec).await? {
                return Ok(false);
            }
            keys.push(Key::from(codec.key_from_suffix(&self.place)));
            self.place.push(0);
        }
        Ok(true)
    }

    /// Moves `place` to the next candidate; `false`: there is none.
    async fn advance(&mut self, codec: &TableCodec) -> Result<bool> {
        while !self.advance_in_chunk().await? {
            let Some((spans, bytes)) = self.later.as_mut().filter(|later| !later.0.is_at_end()) else {
                return Ok(false);
            };
            spans.read(&self.view, Inverted::of(codec, self.index)?, *bytes).await?;
            *bytes = MAX_BYTES.min(*bytes * GROWTH);
            self.terms = vec![Postings::listed(&std::mem::take(&mut spans.listed))];
            (self.formula, self.found, self.beside) = (Formula::Term(0), 0, None);
            self.place.clear();
        }
        Ok(true)
    }

    async fn advance_in_chunk(&mut self) -> Result<bool> {
        let max_bytes = MAX_BYTES / self.terms.len();
        loop {
            let place = Place::of(&self.place);
            for term in &mut self.terms {
                while !term.seek(place) {
                    term.read(&self.view, &self.place, max_bytes).await?;
                }
            }
            let Some(earliest) = self.formula.earliest(&self.terms) else { return Ok(false) };
            if earliest == place {
                return Ok(true);
            }
            earliest.row.clone_into(&mut self.place);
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
    /// Some term is taken to be in every row.
    is_lossy: bool,
}

impl Opening<'_> {
    async fn formula(&mut self, search: Search) -> Result<Option<Formula>> {
        sql_types::stack::check()?;
        match search {
            Search::Everything => Ok(None),
            Search::Term(column, term) => Ok(self.follow(Postings::of(self.inverted.rows_of(column, &term)))),
            Search::Prefix(..) | Search::Ranges(..) | Search::Boxes(..) => {
                let before = self.terms.len();
                if !self.follow_spans(search).await? {
                    self.terms.truncate(before);
                    return Ok(None);
                }
                Ok(Some(Formula::AtMin(1, (before..self.terms.len()).map(Formula::Term).collect())))
            }
            Search::AtMin(mut count, parts) => {
                let (before, mut telling) = (self.terms.len(), vec![]);
                for part in parts {
                    match Box::pin(self.formula(part)).await? {
                        Some(formula) => telling.push(formula),
                        None => (count, self.is_lossy) = (count - 1, true),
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

    /// Follows the common terms in a search's spans, and the rows of all others as one list; `false`: they are too many.
    async fn follow_spans(&mut self, search: Search) -> Result<bool> {
        let mut spans = TermSpans::of(search, self.inverted, CommonTerms::Returned);
        while let Some(common) = spans.read(self.view, self.inverted, self.room).await? {
            if self.follow(Postings::of(common)).is_none() {
                return Ok(false);
            }
        }
        let Some(room) = self.room.checked_sub(spans.listed_bytes()) else { return Ok(false) };
        self.room = room;
        Ok(self.follow(Postings::listed(&spans.listed)).is_some())
    }
}
