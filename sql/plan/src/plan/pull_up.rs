//! Subquery pull-up: queries in FROM that only filter rows and compute columns become a part of the query around them: its
//! predicates choose their keys, and what they compute is computed for the rows that are left. Row locks move up with their
//! tables, so that only the rows that come out are locked.
//!
//! The other rewrites that both executors get happen in the same pass. `outer_join`: outer joins become inner ones. `push_down`:
//! predicates for the queries that remain. `disjunction`: what the arms of an OR have in common. `limit`: LIMIT below
//! windows. `enclose` makes a subquery of some items. `shared_cte` is for the batch executor, once it has folded constants.
//! `join_removal` drops the outer joins that nothing reads. `secured` is for the row executor, when it locks rows under row security.

mod disjunction;
mod enclose;
mod join_removal;
mod limit;
mod outer_join;
mod push_down;
mod secured;
mod shared_cte;

pub(super) use disjunction::{factor, factor_disjunctions};
pub use enclose::{enclose, expand_joins};
pub(super) use join_removal::is_unique_lookup;
pub(super) use limit::{count, rows_reached};
pub(super) use outer_join::{reduce_outer_joins, required_by};
pub(super) use push_down::{is_secured_table, push_into};
pub(super) use secured::merge_locked_tables;
pub use shared_cte::narrow_shared_ctes;

use push_down::push_predicates;
use rustc_hash::FxHashMap;
use sql_bind::bind::conjuncts_of;
use sql_bind::bind::same_expr;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::expand::expand_ranges;
use sql_catalog::ir::{
    ColumnRef, CteBody, Expr, ExprKind, FromEntry, FromIndex, FromItem, FromKind, JoinKind, Query, ROW_KEY,
    Rewrite, RowLock, Target, can_substitute, rewrite,
};
use sql_state::info::SessionInfo;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};
use std::cell::Cell;

/// Where in FROM a query is located.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FromPosition {
    /// Every row of the result has a row of it.
    Free,
    /// It is the side of an outer join that may have no row.
    Optional,
}

/// Looks for a cancel request or a timeout between the steps of a rewrite, each of which may walk the whole query.
struct CancelCheck<'s> {
    session: &'s SessionInfo,
    steps: Cell<usize>,
}

impl CancelCheck<'_> {
    /// Short statements end before the first check.
    const INTERVAL: usize = 64;

    fn new(session: &SessionInfo) -> CancelCheck<'_> {
        CancelCheck { session, steps: Cell::new(0) }
    }

    fn step(&self) -> Result<()> {
        self.steps.set(self.steps.get() + 1);
        if self.steps.get().is_multiple_of(Self::INTERVAL) { self.session.check_cancel() } else { Ok(()) }
    }
}

/// Flattens a query and those inside it.
pub fn pull_up(query: &mut Query, catalog: &CatalogSnapshot, session: &SessionInfo) -> Result<()> {
    let mut modifies = false;
    query.for_each_query(0, &mut |q, _| {
        modifies |= q.ctes.iter().any(|cte| matches!(cte.body, CteBody::Modify(_)));
    });
    if modifies { Ok(()) } else { flatten(query, catalog, &CancelCheck::new(session)) }
}

fn flatten(query: &mut Query, catalog: &CatalogSnapshot, cancel: &CancelCheck<'_>) -> Result<()> {
    sql_types::stack::check()?;
    cancel.step()?;
    for cte in &mut query.ctes {
        if let CteBody::Query(body) = &mut cte.body {
            flatten(body, catalog, cancel)?;
        }
    }
    for entry in &mut query.ranges {
        if let FromKind::Subquery { query: inner, .. } = &mut entry.kind {
            flatten(inner, catalog, cancel)?;
        }
    }
    // The sides stay out of the next walk, which would visit a chain of them once for each link.
    let mut set_op = query.set_op.take();
    if let Some(set_op) = &mut set_op {
        flatten(&mut set_op.left, catalog, cancel)?;
        flatten(&mut set_op.right, catalog, cancel)?;
    }
    rewrite::query(query, 0, &mut |e, at| {
        rewrite::simplify_exists(e);
        match &mut e.kind {
            ExprKind::Subquery(subquery) if at == 0 => flatten(&mut subquery.query, catalog, cancel),
            _ => Ok(()),
        }
    })?;
    query.set_op = set_op;
    if query.set_op.is_some() || !query.samples.is_empty() {
        return Ok(());
    }
    let locked = query.locking.iter().map(|lock| lock.range).filter(|range| is_subquery(query, *range));
    let lateral =
        (0..query.ranges.len() as u32).map(FromIndex).filter(|range| is_lateral_join(query, *range));
    if locked.chain(lateral).any(|range| is_read_whole(query, range)) {
        expand_ranges(query)?;
    }
    if !query.locking.is_empty() {
        query.ranges.iter_mut().for_each(give_from);
    }
    push_down::move_having(query, catalog);
    reduce_outer_joins(query);
    let mut merged = vec![];
    for range in (0..query.ranges.len() as u32).map(FromIndex) {
        cancel.step()?;
        let place = query.from.iter().find_map(|item| place_of(item, range, true));
        if let Some(place) = place.filter(|place| fits(query, range, *place, catalog)) {
            merge(query, range, place)?;
            merged.push(range);
        }
    }
    merged.extend(join_removal::remove_joins(query, catalog, cancel)?);
    if !merged.is_empty() {
        reduce_outer_joins(query);
        forget(query, &merged)?;
    }
    factor_disjunctions(query);
    push_predicates(query, catalog, cancel)?;
    limit::push_limit(query, catalog)
}

/// A LATERAL subquery without FROM gets one row to read, so that it can be merged: a row that changes before it is locked is then
/// checked again with what the subquery computes of it.
fn give_from(entry: &mut FromEntry) {
    if let FromKind::Subquery { query, lateral: true } = &mut entry.kind
        && query.ranges.is_empty()
        && query.set_op.is_none()
    {
        query.ranges.push(FromEntry::of_query(Query::default(), false));
        query.from.push(FromItem::Range(FromIndex(0)));
    }
}

fn is_subquery(query: &Query, range: FromIndex) -> bool {
    matches!(query.ranges[range.0 as usize].kind, FromKind::Subquery { .. })
}

/// Whether a range is a LATERAL subquery that only filters, and that an inner join could take the place of.
fn is_lateral_join(query: &Query, range: FromIndex) -> bool {
    matches!(&query.ranges[range.0 as usize].kind, FromKind::Subquery { query: inner, lateral: true }
        if inner.properties(None).allows(Rewrite::Merge))
        && query.from.iter().any(|item| place_of(item, range, true) == Some(FromPosition::Free))
}

fn place_of(item: &FromItem, range: FromIndex, free: bool) -> Option<FromPosition> {
    let is_it = |item: &FromItem| matches!(item, FromItem::Range(own) if *own == range);
    match item {
        FromItem::Range(_) => (free && is_it(item)).then_some(FromPosition::Free),
        FromItem::Join { kind, left, right, .. } => match kind {
            JoinKind::Inner | JoinKind::Cross => {
                place_of(left, range, free).or_else(|| place_of(right, range, free))
            }
            JoinKind::Left if is_it(right) => Some(FromPosition::Optional),
            JoinKind::Left => place_of(left, range, free).or_else(|| place_of(right, range, false)),
            JoinKind::Right => place_of(right, range, free).or_else(|| place_of(left, range, false)),
            JoinKind::Full => None,
        },
    }
}

/// Whether a range is a query that can appear in the one around it.
fn fits(query: &Query, range: FromIndex, place: FromPosition, catalog: &CatalogSnapshot) -> bool {
    let FromKind::Subquery { query: inner, lateral } = &query.ranges[range.0 as usize].kind else {
        return false;
    };
    let properties = inner.properties(None);
    let can_move = match query.lock_on(range) {
        Some(_) => {
            inner.targets.iter().all(|target| target.expr.properties(Some(catalog)).allows(Rewrite::Move))
        }
        None => (query.locking.is_empty() || *lateral) && properties.allows(Rewrite::Move),
    };
    let plain = properties.allows(Rewrite::Merge)
        && inner.ctes.is_empty()
        && !inner.from.is_empty()
        && inner.samples.is_empty()
        && !inner.targets.iter().any(|target| target.junk || target.expr.returns_set())
        && !inner
            .ranges
            .iter()
            .any(|entry| matches!(&entry.kind, FromKind::Values(rows) if reads_rows(rows)));
    let only_columns = || inner.targets.iter().all(|target| is_column(&target.expr));
    // What is computed is null where there is no row; and a grouping set leaves out a column, not its value.
    let is_rechecked = *lateral && !query.locking.is_empty();
    let computes = (place == FromPosition::Free || is_rechecked) && query.grouping_sets.is_none();
    // Two names of one column are two grouping keys.
    let repeats = |at: usize| inner.targets[..at].iter().any(|t| same_expr(&t.expr, &inner.targets[at].expr));
    if query.grouping_sets.is_some() && (0..inner.targets.len()).any(repeats) {
        return false;
    }
    plain && (computes || only_columns()) && can_move && can_replace_columns(query, range, inner)
}

/// Whether the outputs of `inner` can replace all references to its range, without too many copies.
fn can_replace_columns(query: &Query, range: FromIndex, inner: &Query) -> bool {
    let (mut uses, mut are_outputs) = (vec![0_usize; inner.targets.len()], true);
    for_each_reference(query, range, &mut |column| match usize::try_from(column - 1)
        .ok()
        .and_then(|at| uses.get_mut(at))
    {
        Some(count) => *count += 1,
        None => are_outputs = false,
    });
    are_outputs && can_substitute(inner.targets.iter().map(|target| &target.expr).zip(uses))
}

fn is_column(e: &Expr) -> bool {
    matches!(&e.kind, ExprKind::Column(c) if c.levels_up == 0 && c.column > 0)
}

/// Makes what a query computes null where an outer join finds no row of it.
fn guard_outputs(inner: &mut Query) {
    if inner.targets.iter().all(|target| is_column(&target.expr)) {
        return;
    }
    let witness = match inner.from[..] {
        [FromItem::Range(range)] if inner.ranges[range.0 as usize].kind.table().is_some() => {
            Expr::column(range, ROW_KEY, TypeRef::of(Oid::BYTEA))
        }
        _ => {
            let targets = vec![Target::of(Expr::constant(Datum::Bool(true), TypeRef::of(Oid::BOOL)))];
            let one_row = FromEntry::of_query(Query { targets, ..Query::default() }, false);
            Expr::column(inner.join(one_row), 1, TypeRef::of(Oid::BOOL))
        }
    };
    let is_found = ExprKind::IsNull { arg: Box::new(witness), negated: true };
    let is_found = Expr::new(is_found, TypeRef::of(Oid::BOOL));
    for target in inner.targets.iter_mut().filter(|target| !is_column(&target.expr)) {
        target.expr = target.expr.clone().only_if(&is_found);
    }
}

/// Whether VALUES have something else in them than constants: only a query of its own may read what is beside it.
fn reads_rows(values: &[Vec<Expr>]) -> bool {
    let reads = |e: &Expr| matches!(e.kind, ExprKind::Column(_) | ExprKind::Subquery(_));
    values.iter().flatten().any(|value| rewrite::any(value, &reads))
}

/// Whether anything reads whole rows or system columns of a range.
fn is_read_whole(query: &Query, range: FromIndex) -> bool {
    let mut found = false;
    for_each_reference(query, range, &mut |column| found |= column <= 0);
    found
}

/// Calls `visit` with the column number of each reference to a range.
fn for_each_reference(query: &Query, range: FromIndex, visit: &mut dyn FnMut(i16)) {
    query.for_each_query(0, &mut |inner, depth| {
        inner.for_each_expr(&mut |e| {
            e.walk(&mut |e| match e.kind {
                ExprKind::Column(c) if c.levels_up == depth && c.range == range => visit(c.column),
                _ => {}
            });
        });
    });
}

fn merge(query: &mut Query, range: FromIndex, place: FromPosition) -> Result<()> {
    let entry = &mut query.ranges[range.0 as usize].kind;
    let FromKind::Subquery { query: inner, .. } = std::mem::replace(entry, FromKind::Values(vec![])) else {
        return Err(SqlError::internal("a query in FROM that is none"));
    };
    let (mut inner, base) = (*inner, query.ranges.len() as u32);
    if place == FromPosition::Optional {
        guard_outputs(&mut inner);
    }
    rewrite::move_ctes(&mut inner, 1, -1)?;
    rewrite::query(&mut inner, 0, &mut |e, at| {
        if let ExprKind::Column(column) = &mut e.kind {
            match column.levels_up {
                own if own == at => column.range.0 += base,
                outer if outer > at => column.levels_up -= 1,
                _ => {}
            }
        }
        Ok(())
    })?;
    let Query { ranges, mut from, filter, targets, locking, .. } = inner;
    query.locking.retain(|lock| lock.range != range);
    query
        .locking
        .extend(locking.into_iter().map(|lock| RowLock { range: FromIndex(lock.range.0 + base), ..lock }));
    query.ranges.extend(ranges);
    from.iter_mut().for_each(|item| renumber(item, &|own| FromIndex(own.0 + base)));
    let cross = |left, right| FromItem::Join {
        kind: JoinKind::Cross,
        left: Box::new(left),
        right: Box::new(right),
        on: None,
        range: None,
    };
    let item = from.into_iter().reduce(cross).ok_or_else(|| SqlError::internal("a query without FROM"))?;
    let (mut item, mut filter) = (Some(item), filter);
    query.from.iter_mut().for_each(|from| put(from, range, &mut item, &mut filter, place));
    // Its own predicates come first: they may keep errors away from the others.
    query.filter = both(filter, query.filter.take());
    rewrite::query(query, 0, &mut |e, depth| {
        let ExprKind::Column(ColumnRef { levels_up, range: of, column }) = e.kind else { return Ok(()) };
        if levels_up == depth && of == range {
            let target = usize::try_from(column - 1).ok().and_then(|at| targets.get(at));
            let mut new = target.ok_or_else(|| SqlError::internal("column of a query in FROM"))?.expr.clone();
            rewrite::sink(&mut new, depth)?;
            *e = new;
        }
        Ok(())
    })
}

/// Puts `new` in place of a range; below an outer join the join evaluates `filter`.
fn put(
    item: &mut FromItem,
    range: FromIndex,
    new: &mut Option<FromItem>,
    filter: &mut Option<Expr>,
    place: FromPosition,
) {
    match item {
        FromItem::Range(own) if *own == range => {
            if let Some(new) = new.take() {
                *item = new;
            }
        }
        FromItem::Range(_) => {}
        FromItem::Join { left, right, on, .. } => {
            let is_right = matches!(&**right, FromItem::Range(own) if *own == range);
            if is_right && place == FromPosition::Optional {
                *on = both(filter.take(), on.take());
            }
            put(left, range, new, filter, place);
            put(right, range, new, filter, place);
        }
    }
}

fn both(first: Option<Expr>, second: Option<Expr>) -> Option<Expr> {
    match (first, second) {
        (Some(first), Some(second)) => {
            let all = [&first, &second].into_iter().flat_map(conjuncts_of).cloned().collect();
            Some(Expr::new(ExprKind::And(all), TypeRef::of(Oid::BOOL)))
        }
        (first, second) => first.or(second),
    }
}

fn renumber(item: &mut FromItem, to: &dyn Fn(FromIndex) -> FromIndex) {
    match item {
        FromItem::Range(range) => *range = to(*range),
        FromItem::Join { left, right, range, .. } => {
            renumber(left, to);
            renumber(right, to);
            if let Some(range) = range {
                *range = to(*range);
            }
        }
    }
}

/// Takes ranges that nothing reads any more out of a query.
fn forget(query: &mut Query, gone: &[FromIndex]) -> Result<()> {
    let left = (0..query.ranges.len() as u32).map(FromIndex).filter(|range| !gone.contains(range));
    let places: FxHashMap<FromIndex, FromIndex> = left.zip((0..).map(FromIndex)).collect();
    let to = |range: FromIndex| places.get(&range).copied().unwrap_or(range);
    query.from.iter_mut().for_each(|item| renumber(item, &to));
    query.locking.iter_mut().for_each(|lock| lock.range = to(lock.range));
    rewrite::query(query, 0, &mut |e, depth| {
        if let ExprKind::Column(column) = &mut e.kind
            && column.levels_up == depth
        {
            column.range = to(column.range);
        }
        Ok(())
    })?;
    let mut at = 0;
    query.ranges.retain(|_| {
        at += 1;
        places.contains_key(&FromIndex(at - 1))
    });
    Ok(())
}
