//! Access path selection for one table: the keys, indexes and scans that a filter's conjuncts allow. The one that matches most
//! of them is planned; `cost` says when another is taken.
//!
//! `range`: values for the first columns of a key, and the ends of a range behind them. `list`: several keys at once.
//! `collated`: the collation keys of an index.

mod collated;
mod list;
mod range;

use super::TermSearch;
use super::access::{Access, RangeBound, TableRead};
use super::cost::ReaderKind;
use super::predicate::conjunction;
use super::size::Contents;
use crate::bind::{conjuncts_of, is_implied, same_over};
use crate::catalog::IndexState;
use crate::expr::{Compiled, compile};
use crate::ir::{CastKind, ColumnRef, Expr, ExprKind, FromIndex, Properties, Rewrite, SortKey, rewrite};
use crate::table::{IndexSource, TableCodec};
use crate::types::TypeRef;
use crate::{Oid, Result};
use std::mem::discriminant;
use std::sync::Arc;
use storage::engine::Direction;
use storage::key::{ColumnOrder, Nulls, SortOrder};

/// A key or index column as the choice sees it.
struct Part<'a> {
    source: PartSource<'a>,
    ty: Oid,
    order: ColumnOrder,
    never_null: bool,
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
    /// An index expression, over range 0.
    Expression(&'a Expr),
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
    wanted: Vec<usize>,
) -> Result<TableRead> {
    let conjuncts = filter.map(conjuncts_of).unwrap_or_default();
    let chooser = Chooser { codec, range, conjuncts: &conjuncts, order_by, indexes: Indexes::All };
    let (planned, others) = chooser.planned(limited)?;
    let guards = chooser.guards(&planned);
    let mut read = chooser.read(planned, &[], limited, wanted)?;
    for other in others {
        let is_narrow =
            other.score > 0 || chooser.is_partial(&other.access) || other.access.index().is_none();
        if is_narrow && (!read.ordered || chooser.order(&other.access).0) {
            let rival = chooser.read(other, &guards, limited, read.wanted.clone())?;
            read.rivals.push(rival);
        }
    }
    Ok(read)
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
    let chooser = Chooser { codec, range, conjuncts: &conjuncts, order_by: &[], indexes };
    Ok(chooser.reach(chooser.planned(false)?.0, &[], false, vec![]))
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
    let kind = |access: &Access| (discriminant(access), access.index());
    reach_by(&read.codec, range, conjuncts, |_, others| {
        others.iter().position(|other| kind(&other.access) == kind(&read.access))
    })
}

/// `other` names an access path that is taken instead of the planned one.
fn reach_by(
    codec: &Arc<TableCodec>,
    range: FromIndex,
    conjuncts: &[Expr],
    other: impl FnOnce(&Choice, &[Choice]) -> Option<usize>,
) -> Result<Reached> {
    let conjuncts: Vec<&Expr> = conjuncts.iter().collect();
    let chooser = Chooser { codec, range, conjuncts: &conjuncts, order_by: &[], indexes: Indexes::All };
    let (planned, mut others) = chooser.planned(false)?;
    Ok(match other(&planned, &others) {
        Some(at) => chooser.reach(others.swap_remove(at), &chooser.guards(&planned), false, vec![]),
        None => chooser.reach(planned, &[], false, vec![]),
    })
}

struct Chooser<'a> {
    codec: &'a Arc<TableCodec>,
    range: FromIndex,
    conjuncts: &'a [&'a Expr],
    order_by: &'a [SortKey],
    indexes: Indexes,
}

/// An access with the conjuncts that it alone guarantees, and how narrow it is.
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
    fn read(&self, choice: Choice, first: &[usize], limited: bool, wanted: Vec<usize>) -> Result<TableRead> {
        let Reached { mut read, rest, .. } = self.reach(choice, first, limited, wanted);
        read.recheck = if rest.len() == self.conjuncts.len() { None } else { self.whole_filter()? };
        read.filter = match rest.len() {
            0 => None,
            1 => Some(self.compile(&rest[0])?),
            _ => Some(self.compile(&conjunction(rest))?),
        };
        Ok(read)
    }

    fn reach(&self, choice: Choice, first: &[usize], limited: bool, wanted: Vec<usize>) -> Reached {
        let Choice { access, mut consumed, .. } = choice;
        let (ordered, direction) = self.order(&access);
        let rest = (0..self.conjuncts.len())
            .filter(|at| matches!(access, Access::Terms(_)) || !consumed.contains(at));
        let mut rest: Vec<usize> = rest.collect();
        rest.sort_by_key(|at| !first.contains(at));
        let rest = rest.into_iter().map(|at| self.conjuncts[at].clone()).collect();
        // In the order of the key's columns; one predicate may bound both ends.
        consumed.dedup();
        let bounds = consumed.iter().map(|at| self.conjuncts[*at].clone()).collect();
        let (codec, rivals) = (self.codec.clone(), vec![]);
        let read = TableRead {
            codec,
            access,
            direction,
            filter: None,
            recheck: None,
            wanted,
            ordered,
            limited,
            rivals,
        };
        Reached { read, bounds, rest }
    }

    fn compile(&self, expr: &Expr) -> Result<Compiled> {
        let width = self.codec.width();
        compile(expr, &|column| slot_of(column, self.range, width))
    }

    fn whole_filter(&self) -> Result<Option<Compiled>> {
        let all = self.conjuncts.iter().copied().cloned().collect();
        self.compile(&Expr::new(ExprKind::And(all), TypeRef::of(Oid::BOOL))).map(Some)
    }

    /// The narrowest access path by its predicates, of equal ones the first, and the others.
    fn planned(&self, limited: bool) -> Result<(Choice, Vec<Choice>)> {
        let mut all = self.choices()?;
        let mut best = (0..all.len()).min_by_key(|at| std::cmp::Reverse(all[*at].score)).unwrap_or(0);
        if limited && all[best].score == 0 && !self.order_by.is_empty() {
            best = all.iter().position(|choice| self.order(&choice.access).0).unwrap_or(best);
        }
        let best = self.collated_for(&all, best).unwrap_or(best);
        Ok((all.remove(best), all))
    }

    /// Every access path, the first by the primary key; one that names rows by their whole keys is the only one.
    fn choices(&self) -> Result<Vec<Choice>> {
        let comparisons = self.comparisons();
        let key = self.key_parts();
        let (range, consumed) = self.range(&key, &comparisons)?;
        if !key.is_empty() && range.equal.len() == key.len() {
            return Ok(vec![Choice { score: u32::MAX, access: Access::Key(range.equal), consumed }]);
        }
        let mut all = vec![Choice { score: score(&range), access: Access::Rows(range), consumed }];
        if let Some(list) = self.list(None, &key, &comparisons)? {
            if matches!(&list.access, Access::List(list) if list.whole) {
                return Ok(vec![list]);
            }
            all.push(list);
        }
        for (i, index) in self.codec.indexes.iter().enumerate() {
            if !self.is_usable(i) {
                continue;
            }
            if index.inverted.is_some() {
                if let Some((search, consumed)) = TermSearch::of(self.codec, i, self.range, self.conjuncts)? {
                    let score = 4 * consumed.len() as u32 - 1;
                    all.push(Choice { score, access: Access::Terms(search), consumed });
                }
                continue;
            }
            let parts = self.index_parts(i);
            let (range, consumed) = self.range(&parts, &comparisons)?;
            let score = score(&range) + u32::from(index.unique && range.equal.len() == parts.len());
            all.push(Choice { score, access: Access::Index { index: i, range }, consumed });
            all.extend(self.list(Some(i), &parts, &comparisons)?);
        }
        Ok(all)
    }

    fn is_partial(&self, access: &Access) -> bool {
        access.index().is_some_and(|index| self.codec.indexes[index].predicate.is_some())
    }

    /// Whether an index has every row that the filter lets pass.
    fn is_usable(&self, index: usize) -> bool {
        let index = &self.codec.indexes[index];
        let implied = |predicate: &Expr| is_implied(predicate, self.conjuncts, self.range);
        self.indexes == Indexes::All
            && index.state == IndexState::Public
            && index.predicate.as_ref().is_none_or(|p| implied(&p.bound))
    }

    /// Whether an expression of the query is what a key or index column holds.
    fn is(&self, expr: &Expr, part: &Part<'_>) -> bool {
        match part.source {
            PartSource::Column(column) => self.column(expr) == Some(column),
            PartSource::Expression(stored) => {
                same_over(expr, stored, self.range) || self.is_collation_key(expr, part)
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
        };
        self.codec.key_columns().map(part).collect()
    }

    fn index_parts(&self, index: usize) -> Vec<Part<'_>> {
        let never_null = |at: usize| self.codec.table.columns.get(at).is_some_and(|column| column.not_null);
        let parts = self.codec.indexes[index].parts.iter().map(|of| {
            let (source, never_null) = match &of.source {
                IndexSource::Column(at) => (PartSource::Column(*at), never_null(*at)),
                IndexSource::Expression(expr) => (PartSource::Expression(&expr.bound), false),
            };
            Part { source, ty: of.ty.oid, order: of.order, never_null }
        });
        parts.collect()
    }

    /// Whether the access gives the rows in the requested order, and in which direction.
    fn order(&self, access: &Access) -> (bool, Direction) {
        let (parts, bound) = match access {
            Access::Key(_) | Access::Current(_) => return (true, Direction::Forward),
            Access::List(_) => return (self.order_by.is_empty(), Direction::Forward),
            Access::Rows(range) => (self.key_parts(), range.equal.len()),
            Access::Terms(_) => (self.key_parts(), 0),
            Access::Index { index, range } => (self.index_parts(*index), range.equal.len()),
        };
        // A cast that changes no bits may change the order all the same: `citext` as `text`.
        let sorts = |key: &SortKey, part: &Part<'_>| {
            self.is(&key.expr, part) && comparable(self.type_of(&key.expr), key.expr.ty.oid)
        };
        let mut direction = None;
        let mut free = parts[bound.min(parts.len())..].iter();
        for key in self.order_by {
            if parts[..bound].iter().any(|part| sorts(key, part)) {
                continue;
            }
            let Some(part) = free.next().filter(|part| part.is_in_order() && sorts(key, part)) else {
                return (false, Direction::Forward);
            };
            let Some(path) = path(key, part.order) else { return (false, Direction::Forward) };
            if *direction.get_or_insert(path) != path {
                return (false, Direction::Forward);
            }
        }
        if matches!(access, Access::Terms(_)) {
            return (direction != Some(Direction::Reverse), Direction::Forward);
        }
        (true, direction.unwrap_or(Direction::Forward))
    }
}

/// In which direction an index column must be walked for a sort key; `None`: its nulls are at the other end.
fn path(key: &SortKey, order: ColumnOrder) -> Option<Direction> {
    let descending = order.sort == SortOrder::Descending;
    let path = if key.descending == descending { Direction::Forward } else { Direction::Reverse };
    let nulls_first = match (order.nulls, path) {
        (Nulls::NotNull, _) => return Some(path),
        (nulls, Direction::Forward) => nulls == Nulls::First,
        (nulls, Direction::Reverse) => nulls == Nulls::Last,
    };
    (nulls_first == key.nulls_first).then_some(path)
}

/// Prefers more equalities, then a range with two ends, then one with one.
fn score(range: &RangeBound) -> u32 {
    let ends = u32::from(range.lower.is_some()) + u32::from(range.upper.is_some());
    4 * range.equal.len() as u32 + ends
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

/// Whether an expression calls a function that may wait or leave something to do.
pub(super) fn has_volatile(expr: &Expr) -> bool {
    !expr.own_properties(None).allows(Rewrite::Move)
}

pub(super) fn is_volatile(function: Oid) -> bool {
    !Properties::of_function(function, None).allows(Rewrite::Move)
}
