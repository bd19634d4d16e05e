//! Access path selection for one table: the keys, indexes and scans that a filter's conjuncts allow. The one that matches most
//! of them is planned; `cost` says when another is taken.
//!
//! `range`: values for the first columns of a key, and the ends of a range behind them. `list`: several keys at once.
//! `combined`: several access paths under OR and AND. `sorted`: the order that a path gives.
//! `collated`: the collation keys of an index. `documents`: filters and sorts of documents. `covering`: index-only scans.

mod collated;
mod combined;
mod covering;
mod documents;
mod list;
mod range;
mod sorted;

pub(super) use covering::Wanted;

use super::access::{Access, RangeBound, Request, TableRead};
use super::cost::ReaderKind;
use super::custom::{
    has_converted_constant, has_foldable_call, has_long_disjunction, has_open_document_filter,
    has_optional_predicate, has_parameter,
};
use super::predicate::{conjunction, guards_first};
use super::size::Contents;
use super::{DistanceScan, TermSearch};
use crate::expr::{Compiled, compile};
use crate::table::{IndexExpr, IndexSource, TableCodec};
use smallvec::SmallVec;
use sql_bind::bind::{conjuncts_of, same_over};
use sql_catalog::catalog::IndexState;
use sql_catalog::ir::{
    CastKind, ColumnRef, Expr, ExprKind, FromIndex, Properties, Rewrite, SortKey, rewrite,
};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError};
use std::mem::discriminant;
use std::sync::Arc;
use storage::key::ColumnOrder;

/// The score of an equality.
const ONE_VALUE: u32 = 4;

/// A key or index column as the choice sees it.
struct Part<'a> {
    source: PartSource<'a>,
    ty: Oid,
    order: ColumnOrder,
    never_null: bool,
    is_inexact: bool,
}

impl Part<'_> {
    /// Whether keys lie in the order of their values. That of a `"char"` is its text, with a backslash above 127.
    fn is_in_order(&self) -> bool {
        self.ty != Oid::CHAR
    }
}

#[derive(Clone, Copy)]
enum PartSource<'a> {
    Column(usize),
    Expression(&'a IndexExpr),
}

/// Which of a table's indexes may be chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Indexes {
    All,
    Primary,
}

/// Chooses the access for `filter` over range `range`; `order_by` is met when `ordered` says so.
pub fn choose(
    codec: &Arc<TableCodec>,
    range: FromIndex,
    filter: Option<&Expr>,
    order_by: &[SortKey],
    limited: bool,
    wanted: impl Into<Wanted>,
) -> Result<TableRead> {
    let read = choose_if(codec, range, filter, order_by, limited, wanted.into(), Order::Optional)?;
    read.ok_or_else(|| SqlError::internal("a table without an access path"))
}

/// Whether a read is of use without the requested order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Optional,
    Required,
}

/// As `choose`. `None`: the planned access path lacks the required order, and no filter has been compiled.
pub(super) fn choose_if(
    codec: &Arc<TableCodec>,
    range: FromIndex,
    filter: Option<&Expr>,
    order_by: &[SortKey],
    limited: bool,
    wanted: Wanted,
    order: Order,
) -> Result<Option<TableRead>> {
    let conjuncts = filter.map(conjuncts_of).unwrap_or_default();
    let chooser = Chooser {
        codec,
        range,
        conjuncts: &conjuncts,
        order_by,
        indexes: Indexes::All,
        wanted: Some(&wanted),
    };
    let (planned, others) = chooser.planned(limited)?;
    if order == Order::Required && !chooser.is_ordered(&planned.access) {
        return Ok(None);
    }
    let guards = chooser.guards(&planned);
    let consumed = planned.consumed.clone();
    let mut read = chooser.read(planned, &[], limited)?;
    for other in others.into_iter().filter(|other| chooser.is_narrow(other)) {
        if !read.ordered || chooser.is_ordered(&other.access) {
            let rival = chooser.read(other, &guards, limited)?;
            read.rivals.push(rival);
        } else if !matches!(other.access, Access::Skip { .. }) {
            read.forgoes_index |= other.consumed.iter().any(|at| !consumed.contains(at));
        }
    }
    let has_computed_index = || {
        codec.indexes.iter().any(|index| {
            index.predicate.is_some()
                || index.inverted.is_some()
                || index.parts.iter().any(|part| matches!(part.source, IndexSource::Expression(_)))
        })
    };
    let needs_values =
        codec.has_documents() && !read.is_single() && filter.is_some_and(has_open_document_filter);
    if let Some(filter) = filter.filter(|_| !read.is_single()) {
        let may_narrow = needs_values
            || has_optional_predicate(filter)
            || (has_parameter(filter) && has_computed_index())
            || chooser.may_imply_once_folded();
        let has_list = read.paths().flat_map(|path| &path.filter).any(|filter| filter.listed_values(&[]) > 0);
        let mut for_each_row = (0..conjuncts.len()).filter(|at| !consumed.contains(at));
        let may_simplify =
            has_long_disjunction(filter) || for_each_row.any(|at| has_foldable_call(conjuncts[at]));
        read.request = (may_narrow || has_list || may_simplify).then(|| {
            Box::new(Request {
                range,
                filter: filter.clone(),
                order_by: order_by.to_vec(),
                may_narrow,
                may_simplify,
                needs_values,
            })
        });
    }
    let may_use_index = limited
        && !read.is_single()
        && !codec.indexes.is_empty()
        && filter.is_some_and(has_optional_predicate);
    read.forgoes_index |= (needs_values || may_use_index) && !order_by.is_empty();
    Ok(Some(read))
}

/// An access path with its estimates for one read.
pub(super) struct Costed {
    pub(super) read: TableRead,
    pub(super) cost: f64,
    pub(super) rows: f64,
    /// The leading sort keys that its rows are in the order of.
    pub(super) presorted: usize,
    /// The positions of the conjuncts that the path goes by.
    pub(super) bounds: Vec<usize>,
}

/// The cheapest access path to the rows of range 0, and the cheapest of those that have more of the requested order.
pub(super) fn costed(
    codec: &Arc<TableCodec>,
    conjuncts: &[&Expr],
    order_by: &[SortKey],
    wanted: &Wanted,
    contents: &Contents<'_>,
) -> Result<(Costed, Option<Costed>)> {
    let chooser = Chooser {
        codec,
        range: FromIndex(0),
        conjuncts,
        order_by,
        indexes: Indexes::All,
        wanted: Some(wanted),
    };
    let (planned, others) = chooser.planned(false)?;
    let guards = chooser.guards(&planned);
    let (mut others, unbounded): (Vec<Choice>, Vec<Choice>) =
        others.into_iter().partition(|other| chooser.is_narrow(other));
    let rival = contents.cheapest(&planned.access, others.iter().map(|other| &other.access), ReaderKind::Row);
    let cheapest = match rival {
        Some(at) => std::mem::replace(&mut others[at], planned),
        None => planned,
    };
    let rest = (0..conjuncts.len()).filter(|at| !cheapest.consumed.contains(at));
    let rest: Vec<&Expr> = rest.map(|at| conjuncts[at]).collect();
    // The first counts an equality twice that the path's columns have several of, the second misses unique keys.
    let named = contents.named(&cheapest.access).rows;
    let rows = (named * contents.share_passing(&rest))
        .max(contents.rows * contents.share_passing(conjuncts))
        .min(named);
    let cost = |choice: &Choice| contents.cost_of_lookup(&choice.access);
    let presorted = |choice: &Choice| chooser.order(&choice.access).0;
    let sorted = others.into_iter().chain(unbounded).filter(|other| presorted(other) > presorted(&cheapest));
    let sorted = sorted.min_by(|a, b| cost(a).total_cmp(&cost(b)).then(presorted(b).cmp(&presorted(a))));
    let costed = |choice: Choice| -> Result<Costed> {
        let (cost, presorted, bounds) = (cost(&choice), presorted(&choice), choice.consumed.clone());
        Ok(Costed { read: chooser.read(choice, &guards, false)?, cost, rows, presorted, bounds })
    };
    Ok((costed(cheapest)?, sorted.map(costed).transpose()?))
}

/// The leading sort keys that some access path to range 0 has the order of.
pub(super) fn sortable_keys(
    codec: &Arc<TableCodec>,
    conjuncts: &[&Expr],
    order_by: &[SortKey],
) -> Result<usize> {
    let chooser =
        Chooser { codec, range: FromIndex(0), conjuncts, order_by, indexes: Indexes::All, wanted: None };
    Ok(chooser.choices()?.iter().map(|choice| chooser.order(&choice.access).0).max().unwrap_or(0))
}

/// An access, the conjuncts that it guarantees, and those that are left to evaluate.
pub struct Reached {
    pub read: TableRead,
    pub bounds: Vec<Expr>,
    pub rest: Vec<Expr>,
}

/// As `choose`, with the conjuncts that the access does not guarantee left to the caller.
pub fn reach(
    codec: &Arc<TableCodec>,
    range: FromIndex,
    conjuncts: &[Expr],
    indexes: Indexes,
) -> Result<Reached> {
    let conjuncts: Vec<&Expr> = conjuncts.iter().collect();
    let chooser = Chooser { codec, range, conjuncts: &conjuncts, order_by: &[], indexes, wanted: None };
    Ok(chooser.reach(chooser.planned(false)?.0, &[], false))
}

/// As `reach`, by the access path that costs least for these very values.
pub fn reach_cheapest(
    codec: &Arc<TableCodec>,
    range: FromIndex,
    conjuncts: &[Expr],
    contents: &Contents<'_>,
    reader: ReaderKind,
) -> Result<Reached> {
    reach_by(codec, range, conjuncts, |planned, others| {
        contents.cheapest(&planned.access, others.iter().map(|other| &other.access), reader)
    })
}

/// As `reach`, by the access path that a read takes.
pub fn reach_as(read: &TableRead, range: FromIndex, conjuncts: &[Expr]) -> Result<Reached> {
    if let Some(tids) = read.access.tids() {
        let mut reached = reach(&read.codec, range, &[], Indexes::Primary)?;
        reached.read.find_by_tids(tids.clone());
        return Ok(Reached { rest: conjuncts.to_vec(), ..reached });
    }
    if matches!(read.access, Access::Distance(_) | Access::Sample(_)) {
        return Ok(Reached { rest: conjuncts.to_vec(), ..reach(&read.codec, range, &[], Indexes::Primary)? });
    }
    let kind = |access: &Access| (discriminant(access), access.index(), access.combines_lists());
    let mut reached = reach_by(&read.codec, range, conjuncts, |_, others| {
        others.iter().position(|other| kind(&other.access) == kind(&read.access))
    })?;
    reached.rest.retain(|conjunct| !read.skips(conjunct, range));
    Ok(reached)
}

/// `other` names an access path that is taken instead of the planned one.
fn reach_by(
    codec: &Arc<TableCodec>,
    range: FromIndex,
    conjuncts: &[Expr],
    other: impl FnOnce(&Choice, &[Choice]) -> Option<usize>,
) -> Result<Reached> {
    let conjuncts: Vec<&Expr> = conjuncts.iter().collect();
    let chooser =
        Chooser { codec, range, conjuncts: &conjuncts, order_by: &[], indexes: Indexes::All, wanted: None };
    let (planned, mut others) = chooser.planned(false)?;
    Ok(match other(&planned, &others) {
        Some(at) => chooser.reach(others.swap_remove(at), &chooser.guards(&planned), false),
        None => chooser.reach(planned, &[], false),
    })
}

#[derive(Clone, Copy)]
struct Chooser<'a> {
    codec: &'a Arc<TableCodec>,
    range: FromIndex,
    conjuncts: &'a [&'a Expr],
    order_by: &'a [SortKey],
    indexes: Indexes,
    /// `None`: the reader has its own.
    wanted: Option<&'a Wanted>,
}

/// An access with the conjuncts that it goes by, and how narrow it is.
struct Choice {
    score: u32,
    access: Access,
    consumed: Vec<usize>,
}

impl Chooser<'_> {
    /// The conjuncts that the planned access path guarantees and that cannot fail. Another access path evaluates them first: a
    /// statement must not begin to meet errors in rows that it does not want when statistics change.
    fn guards(&self, planned: &Choice) -> Vec<usize> {
        let is_harmless = |at: &usize| !rewrite::any(self.conjuncts[*at], &|part| !part.is_leakproof());
        planned.consumed.iter().copied().filter(is_harmless).collect()
    }

    /// With its filters.
    fn read(&self, choice: Choice, first: &[usize], limited: bool) -> Result<TableRead> {
        let mut read = self.filtered(self.reach(choice, first, limited))?;
        if let Access::Terms(search) = &read.access
            && !search.guaranteed_if_exact.is_empty()
        {
            read.if_exact = self.exact_read(search.index, first, limited)?.map(Box::new);
        }
        Ok(read)
    }

    /// The read through an inverted index whose search has turned out exact.
    fn exact_read(&self, index: usize, first: &[usize], limited: bool) -> Result<Option<TableRead>> {
        let Some((search, consumed)) = self.term_search(index)? else { return Ok(None) };
        let guaranteed = Vec::from_iter(search.guaranteed_if_exact.iter().map(|at| self.conjuncts[*at]));
        let mut reached =
            self.reach(Choice { score: 0, access: Access::Terms(search), consumed }, first, limited);
        reached.rest.retain(|conjunct| !guaranteed.iter().any(|own| same_over(conjunct, own, self.range)));
        let mut read = self.filtered(reached)?;
        // A document that only the index has searched stays out of line.
        let unread = read.wanted.iter().copied().filter(|column| !read.needed_columns().contains(column));
        read.null_tested.extend(Vec::from_iter(unread));
        Ok(Some(read))
    }

    fn filtered(&self, Reached { mut read, mut rest, .. }: Reached) -> Result<TableRead> {
        rest.retain(|conjunct| !read.skips(conjunct, self.range));
        read.recheck = if rest.len() == self.conjuncts.len() { None } else { self.whole_filter()? };
        read.filtered = super::select::wanted_columns(rest.iter(), self.range, self.codec.width());
        if let (Some(Wanted { outputs, .. }), Some(filtered)) = (self.wanted, &read.filtered) {
            let is_needed = |column: &usize| outputs.contains(column) || filtered.contains(column);
            let leaves_out = outputs.len() < read.wanted.len() && !read.wanted.iter().all(is_needed);
            read.needed = leaves_out.then(|| read.wanted.iter().copied().filter(is_needed).collect());
        }
        read.filter = match rest.len() {
            0 => None,
            1 => Some(self.compile(&rest[0])?),
            _ => Some(self.compile(&conjunction(rest))?),
        };
        Ok(read)
    }

    fn reach(&self, choice: Choice, first: &[usize], limited: bool) -> Reached {
        let Choice { access, mut consumed, .. } = choice;
        let (presorted, direction) = self.order(&access);
        let has_candidates = matches!(access, Access::Terms(_) | Access::Skip { .. })
            || access.arms().is_some()
            || access.combines_lists();
        let rest = (0..self.conjuncts.len())
            .filter(|at| has_candidates || !consumed.contains(at) || self.is_lossy(self.conjuncts[*at]));
        let mut rest: Vec<usize> = rest.collect();
        rest.sort_by_key(|at| !first.contains(at));
        let mut rest: Vec<Expr> = rest.into_iter().map(|at| self.conjuncts[at].clone()).collect();
        guards_first(&mut rest);
        // In the order of the key's columns; one predicate may bound both ends.
        consumed.dedup();
        let bounds = consumed.iter().map(|at| self.conjuncts[*at].clone()).collect();
        let (codec, rivals) = (self.codec.clone(), vec![]);
        let Wanted { all: wanted, outputs, null_tested } = self.wanted.cloned().unwrap_or_default();
        let read = TableRead {
            codec,
            access,
            direction,
            filter: None,
            filtered: None,
            needed: None,
            recheck: None,
            wanted,
            outputs,
            null_tested,
            ordered: presorted == self.order_by.len(),
            limited,
            rivals,
            forgoes_index: false,
            nearest: None,
            if_exact: None,
            request: None,
        };
        Reached { read, bounds, rest }
    }

    fn compile(&self, expr: &Expr) -> Result<Compiled> {
        let width = self.codec.width();
        compile(expr, &|column| slot_of(column, self.range, width))
    }

    fn whole_filter(&self) -> Result<Option<Compiled>> {
        let mut all: Vec<Expr> = self.conjuncts.iter().copied().cloned().collect();
        guards_first(&mut all);
        self.compile(&Expr::new(ExprKind::And(all), TypeRef::of(Oid::BOOL))).map(Some)
    }

    /// The narrowest access path by its predicates, of equal ones the first, and the others.
    fn planned(&self, limited: bool) -> Result<(Choice, Vec<Choice>)> {
        let mut all = self.choices()?;
        // An intersection reads a whole arm before its first row.
        let may_start = |at: &usize| {
            !(limited && self.order_by.is_empty() && matches!(all[*at].access, Access::Intersection(_)))
        };
        let mut best =
            (0..all.len()).filter(may_start).min_by_key(|at| std::cmp::Reverse(all[*at].score)).unwrap_or(0);
        if limited && all[best].score == 0 && !self.order_by.is_empty() {
            best = all.iter().position(|choice| self.is_ordered(&choice.access)).unwrap_or(best);
        }
        let best = self.second_entries_for(&all, best).unwrap_or(best);
        Ok((all.remove(best), all))
    }

    /// Every access path, the first by the primary key. One that names a few rows by their whole keys is the only one.
    fn choices(&self) -> Result<Vec<Choice>> {
        sql_types::stack::check()?;
        let comparisons = self.comparisons();
        let key = self.key_parts();
        let (range, consumed) = self.range(&key, &comparisons)?;
        if !key.is_empty() && range.equal.len() == key.len() {
            return Ok(vec![Choice { score: u32::MAX, access: Access::Key(range.equal), consumed }]);
        }
        let mut all = vec![Choice { score: score(&range), access: Access::Rows(range), consumed }];
        let mut long_list = None;
        if let Some(choice) = self.list(None, &key, &comparisons)? {
            match &choice.access {
                Access::List(list) if !list.whole => all.push(choice),
                Access::List(list) if list.is_long() && choice.consumed.len() < self.conjuncts.len() => {
                    long_list = Some(Choice { score: u32::MAX, ..choice });
                }
                _ => return Ok(vec![choice]),
            }
        }
        let mentioned = self.mentioned_columns();
        for (i, index) in self.codec.indexes.iter().enumerate() {
            if !self.is_usable(i) || index.paths.is_some() {
                continue;
            }
            if index.inverted.is_some() {
                if let Some((search, consumed)) = self.term_search(i)? {
                    let score = 4 * consumed.len() as u32 - 1;
                    all.push(Choice { score, access: Access::Terms(search), consumed });
                }
                if let Some(key) = self.order_by.first()
                    && let Some(scan) = DistanceScan::of(self.codec, i, self.range, self.conjuncts, key)?
                {
                    all.push(Choice { score: 0, access: Access::Distance(scan), consumed: vec![] });
                }
                continue;
            }
            if index.parts.first().and_then(|part| part.column()).is_some_and(|at| !mentioned.contains(&at)) {
                let (range, is_covering) = (RangeBound::default(), self.is_covering(i, &[]));
                let access = Access::Index { index: i, range, is_covering };
                all.push(Choice { score: 0, access, consumed: vec![] });
                continue;
            }
            let parts = self.index_parts(i);
            let (range, consumed) = self.range(&parts, &comparisons)?;
            let score = score(&range) + u32::from(index.unique && range.equal.len() == parts.len());
            let is_covering = self.is_covering(i, &consumed);
            all.push(Choice { score, access: Access::Index { index: i, range, is_covering }, consumed });
            all.extend(self.list(Some(i), &parts, &comparisons)?);
        }
        self.add_combined_lists(&mut all, &comparisons)?;
        self.add_document_paths(&mut all)?;
        self.add_intersection(&mut all, &comparisons)?;
        self.add_unions(&mut all)?;
        all.extend(long_list);
        if all.iter().all(|choice| choice.score < ONE_VALUE) {
            self.add_skip_scans(&mut all, &comparisons)?;
        }
        Ok(all)
    }

    /// No conjunct can bound an index that begins with another column.
    fn mentioned_columns(&self) -> SmallVec<usize, 8> {
        let mut columns = SmallVec::new();
        for conjunct in self.conjuncts {
            conjunct.walk(&mut |e| columns.extend(self.column(e).filter(|at| !columns.contains(at))));
        }
        columns
    }

    fn term_search(&self, index: usize) -> Result<Option<(TermSearch, Vec<usize>)>> {
        let mut found = TermSearch::of(self.codec, index, self.range, self.conjuncts)?;
        if let Some((search, _)) = &mut found {
            search.is_sorted = !self.order_by.is_empty();
        }
        Ok(found)
    }

    /// For keys whose first column has no predicate, but whose second has. Only estimates can make one the chosen path.
    fn add_skip_scans(&self, all: &mut Vec<Choice>, comparisons: &[range::Comparison<'_>]) -> Result<()> {
        let sorted = (0..self.codec.indexes.len())
            .filter(|at| self.is_usable(*at) && self.codec.indexes[*at].paths.is_none());
        for index in sorted.map(Some).chain([None]) {
            let parts = index.map_or_else(|| self.key_parts(), |index| self.index_parts(index));
            if parts.len() < 2 || all.iter().any(|choice| choice.score > 0 && choice.access.index() == index)
            {
                continue;
            }
            let (range, consumed) = self.range(&parts[1..], comparisons)?;
            if score(&range) > 0 {
                all.push(Choice { score: 0, access: Access::Skip { index, range }, consumed });
            }
        }
        Ok(())
    }

    /// Whether it is more than the read of a whole table through an index.
    fn is_narrow(&self, choice: &Choice) -> bool {
        choice.score > 0
            || matches!(choice.access, Access::Skip { .. })
            || choice.access.index().is_none_or(|index| self.codec.indexes[index].predicate.is_some())
    }

    /// Whether an index has every row that the filter lets pass.
    fn is_usable(&self, index: usize) -> bool {
        let index = &self.codec.indexes[index];
        self.indexes == Indexes::All
            && index.state == IndexState::Public
            && index.predicate.as_ref().is_none_or(|own| own.is_implied_by(self.conjuncts, self.range))
    }

    /// Whether a conjunct with a converted constant reads a column in the predicate of a partial index that is not usable yet.
    fn may_imply_once_folded(&self) -> bool {
        self.codec.indexes.iter().enumerate().any(|(at, index)| {
            let Some(predicate) = &index.predicate else { return false };
            let is_in_predicate = |e: &Expr| {
                matches!(e.kind, ExprKind::Column(_))
                    && rewrite::any(&predicate.bound, &|own| same_over(e, own, self.range))
            };
            let may_imply = |e: &&Expr| has_converted_constant(e) && rewrite::any(e, &is_in_predicate);
            self.conjuncts.iter().any(may_imply) && !self.is_usable(at)
        })
    }

    /// Whether an expression of the query is what a key or index column holds.
    fn is(&self, expr: &Expr, part: &Part<'_>) -> bool {
        match part.source {
            PartSource::Column(column) => self.column(expr) == Some(column),
            PartSource::Expression(stored) => {
                stored.is(expr, self.range) || self.is_collation_key(expr, part)
            }
        }
    }

    /// The type of what a column holds, or of an expression.
    fn type_of(&self, expr: &Expr) -> Oid {
        self.column(expr).map_or(expr.ty.oid, |column| self.codec.column_type(column).oid)
    }

    /// The column that an expression is, also behind a relabelling cast.
    fn column(&self, expr: &Expr) -> Option<usize> {
        match &expr.kind {
            ExprKind::Column(column) => slot_of(*column, self.range, self.codec.width()),
            ExprKind::Cast { kind: CastKind::Relabel, arg, .. } => self.column(arg),
            _ => None,
        }
    }

    fn key_parts(&self) -> Vec<Part<'_>> {
        let part = |column| Part {
            source: PartSource::Column(column),
            ty: self.codec.column_type(column).oid,
            order: ColumnOrder::KEY,
            never_null: true,
            is_inexact: false,
        };
        self.codec.key_columns().map(part).collect()
    }

    fn index_parts(&self, index: usize) -> Vec<Part<'_>> {
        let never_null = |at: usize| self.codec.table.columns.get(at).is_some_and(|column| column.not_null);
        let parts = self.codec.indexes[index].parts.iter().map(|of| {
            let (source, never_null) = match &of.source {
                IndexSource::Column(at) => (PartSource::Column(*at), never_null(*at)),
                IndexSource::Expression(expr) => (PartSource::Expression(expr), false),
            };
            Part { source, ty: of.ty.oid, order: of.order, never_null, is_inexact: of.inexact.is_some() }
        });
        parts.collect()
    }
}

/// Prefers more equalities, then a range with two ends, then one with one. Many rows tend to be null, true or false.
fn score(range: &RangeBound) -> u32 {
    let ends = u32::from(range.lower.is_some()) + u32::from(range.upper.is_some());
    range
        .equal
        .iter()
        .map(|bound| if bound.is_null() || bound.ty == Oid::BOOL { 1 } else { ONE_VALUE })
        .sum::<u32>()
        + ends
}

/// The slot of a column of `range` in the table's row.
pub(super) fn slot_of(column: ColumnRef, range: FromIndex, width: usize) -> Option<usize> {
    let slot = usize::try_from(column.column).ok()?.checked_sub(1)?;
    (column.levels_up == 0 && column.range == range && slot < width).then_some(slot)
}

/// Whether key values of `column` can be found from a value of type `value`: the same type, or both
/// integers, which convert where they fit.
pub(super) fn comparable(column: Oid, value: Oid) -> bool {
    let integer = |ty| matches!(ty, Oid::INT2 | Oid::INT4 | Oid::INT8);
    let text = |ty| matches!(ty, Oid::TEXT | Oid::VARCHAR | Oid::NAME);
    column == value || (integer(column) && integer(value)) || (text(column) && text(value))
}

/// Whether an expression needs a row, or may change between rows.
pub(super) fn depends_on_rows(expr: &Expr) -> bool {
    let mut depends = false;
    expr.walk(&mut |e| {
        depends |= match &e.kind {
            ExprKind::Column(_) | ExprKind::Subquery(_) | ExprKind::Aggregate(_) | ExprKind::Window(_) => {
                true
            }
            ExprKind::SetCall { .. } | ExprKind::Default | ExprKind::CaseOperand => true,
            ExprKind::Call { function, .. } => is_volatile(*function),
            _ => false,
        }
    });
    depends
}

/// Whether each evaluation may give another value. Subqueries do not count.
pub fn has_volatile(expr: &Expr) -> bool {
    !expr.own_properties(None).allows(Rewrite::Move)
}

pub(super) fn is_volatile(function: Oid) -> bool {
    !Properties::of_function(function, None).allows(Rewrite::Move)
}
