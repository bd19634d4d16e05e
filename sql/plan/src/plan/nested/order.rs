//! The order in which a nested loop reads the items of FROM.
//!
//! A table that its predicates name by a key or an index comes next; what was read are constants in the predicates of the
//! others. Where no table is named so, one may be read from its beginning, if it is the first to give more than one row. System
//! catalogs, functions and queries lie in memory: those may be read whole at any time, if nothing better is left.

use super::has_subquery;
use super::lift::lift;
use super::source::{NestedTable, Rank, Step, own_keys, rank, waits};
use crate::catalog::{CatalogSnapshot, Descriptor};
use crate::ir::expand::expand_ranges;
use crate::ir::{
    ColumnRef, Expr, ExprKind, FromEntry, FromIndex, FromItem, FromKind, JoinKind, Query, Rewrite, SortKey,
    TABLE_OID, XMIN, rewrite,
};
use crate::plan::conjuncts_of;
use crate::plan::key_subquery::key_subquery;
use crate::types::{Datum, TypeRef};
use crate::{Oid, Result, SqlError, SqlState};
use rustc_hash::FxHashMap;

/// Items of one query; more are left to the batch executor.
const MAX_TABLES: usize = 16;
/// Their columns, which are numbered like parameters; aggregates need some numbers too.
const MAX_COLUMNS: usize = 60_000;

/// Items that are tried as the first one.
const MAX_TRIED: usize = 3;

/// A query whose items are read, one after the other.
#[derive(Clone)]
struct JoinOrderState<'c> {
    catalog: &'c CatalogSnapshot,
    /// What is still to be done: predicates, targets, sort keys. Columns of items that were read are parameters.
    rest: Query,
    /// Columns that anything reads, in subqueries too.
    wanted: FxHashMap<FromIndex, Vec<i16>>,
    open: Vec<Open>,
    steps: Vec<(Step, usize)>,
    /// Parameters and columns so far.
    known: usize,
    /// An item that may give more than one row was read.
    many: bool,
    /// Rows come in the requested order.
    sorted: bool,
    /// The first item of FROM, if it is a subquery whose order the rows have to keep.
    leader: Option<FromIndex>,
    /// Rows expected so far, and those that had to be looked at.
    rows: f64,
    cost: f64,
}

/// An item that has not been read.
#[derive(Clone)]
struct Open {
    range: FromIndex,
    /// Of a LEFT JOIN: its predicate, which decides about this item alone.
    optional: Option<Vec<Expr>>,
}

pub(super) struct Ordered {
    /// Values of a row: those given and the columns.
    pub(super) known: usize,
    pub(super) tables: Vec<NestedTable>,
    /// The query without its items: their columns are parameters.
    pub(super) rest: Query,
    pub(super) sorted: bool,
}

/// Orders the items of a query whose rows begin with `given` values; `None`: two tables would have to be read from their
/// beginning, or there is something in FROM that is not read here.
pub(super) fn order(mut rest: Query, catalog: &CatalogSnapshot, given: usize) -> Result<Option<Ordered>> {
    if rest.ranges.iter().any(|entry| matches!(entry.kind, FromKind::Join { .. })) {
        expand_ranges(&mut rest)?;
    }
    let Some(mut open) = flatten(&mut rest) else { return Ok(None) };
    lift_subqueries(&mut rest, &mut open)?;
    if open.len() > MAX_TABLES || !are_plain(&rest, &open) {
        return Ok(None);
    }
    settle_system_columns(&mut rest, &mut open)?;
    let wanted = wanted(&rest, &open)?;
    let reads_system = |open: &Open| wanted.get(&open.range).is_some_and(|all| all.iter().any(|c| *c <= 0));
    if open.iter().any(reads_system) {
        return Ok(None);
    }
    let is_ordered = |range: &FromIndex| match &rest.ranges[range.0 as usize].kind {
        FromKind::Subquery { query, .. } => !query.properties(Some(catalog)).allows(Rewrite::Reorder),
        _ => false,
    };
    let leader =
        open.first().map(|open| open.range).filter(|range| rest.order_by.is_empty() && is_ordered(range));
    let state = JoinOrderState {
        catalog,
        leader,
        rest,
        wanted,
        open,
        steps: vec![],
        known: given,
        many: false,
        sorted: true,
        rows: 1.0,
        cost: 0.0,
    };
    let Some(JoinOrderState { mut rest, steps, known, sorted, .. }) = state.finish()? else {
        return Ok(None);
    };
    // The steps have them: what is left is computed for the rows that they give.
    rest.ranges.clear();
    let mut tables = vec![];
    for (step, known) in steps {
        let Some(source) = step.source(catalog, known)? else { return Ok(None) };
        let Step { query, optional, wanted, .. } = step;
        tables.push(NestedTable { source, wanted, optional, step: query });
    }
    Ok(Some(Ordered { known, tables, rest, sorted }))
}

impl JoinOrderState<'_> {
    /// Reads all items that are left.
    fn finish(mut self) -> Result<Option<Self>> {
        while let Some(at) = self.best()? {
            if !self.take(at)? {
                return Ok(None);
            }
        }
        if self.open.is_empty() {
            return Ok(Some(self));
        }
        if self.many {
            return Ok(None);
        }
        // Those that give the fewest rows are tried, the order with the lowest cost is taken.
        let mut first = vec![];
        for (at, open) in self.open.iter().enumerate().filter(|(_, open)| open.optional.is_none()) {
            first.extend(self.rank(open)?.map(|(_, looks, found)| (found, looks, at)));
        }
        first.sort_by(|a, b| a.0.total_cmp(&b.0).then(a.1.total_cmp(&b.1)));
        let mut best: Option<Self> = None;
        for (.., at) in first.into_iter().take(MAX_TRIED) {
            let mut begun = self.clone();
            if begun.take(at)?
                && let Some(done) = begun.finish()?
                && best.as_ref().is_none_or(|best| done.cost < best.cost)
            {
                best = Some(done);
            }
        }
        Ok(best)
    }

    /// Predicates over an item alone; `None`: it waits for another one.
    fn predicates<'a>(&'a self, open: &'a Open) -> Result<Option<Vec<&'a Expr>>> {
        if waits(entry(&self.rest, open.range)?)? {
            return Ok(None);
        }
        Ok(match &open.optional {
            Some(on) if on.iter().any(|e| needs_others(e, open.range)) => None,
            Some(on) => Some(on.iter().collect()),
            None => {
                let rest: Vec<&Expr> = self.rest.filter.iter().flat_map(conjuncts_of).collect();
                // What is known before the item is read may guard a predicate of its own: it is evaluated here too.
                let guarded = rest.iter().rposition(|e| is_own(e, open.range) && may_fail(e)).unwrap_or(0);
                let is_restricted = |(at, e): &(usize, &Expr)| {
                    is_own(e, open.range) || (*at < guarded && is_constant(e) && !may_fail(e))
                };
                Some(rest.into_iter().enumerate().filter(is_restricted).map(|(_, e)| e).collect())
            }
        })
    }

    /// See `source::rank`.
    fn rank(&self, open: &Open) -> Result<Option<(Rank, f64, f64)>> {
        let Some(predicates) = self.predicates(open)? else { return Ok(None) };
        rank(entry(&self.rest, open.range)?, open.range, &predicates, self.catalog).map(Some)
    }

    /// The item with the most selective access path for the known values.
    fn best(&self) -> Result<Option<usize>> {
        // What lies in memory can wait for the first item.
        let has_first = !self.many && self.open.iter().any(|open| open.optional.is_none());
        let min = if has_first { Rank::Columns(1) } else { Rank::Memory };
        let mut best: Option<(Rank, usize)> = None;
        for (at, open) in self.open.iter().enumerate() {
            let Some((rank, ..)) = self.rank(open)? else { continue };
            if rank >= min && best.is_none_or(|(known, _)| rank > known) {
                best = Some((rank, at));
            }
        }
        Ok(best.map(|(_, at)| at))
    }

    /// Reads an item; `false`: it waits for another one, has too many columns, or would lose its order.
    fn take(&mut self, at: usize) -> Result<bool> {
        let open = self.open.remove(at);
        let (Some(step), Some((_, looks, found))) = (self.step(&open)?, self.rank(&open)?) else {
            return Ok(false);
        };
        if self.known + step.wanted.len() > MAX_COLUMNS || (self.many && self.leader == Some(open.range)) {
            return Ok(false);
        }
        self.cost += self.rows * looks;
        self.rows *= if open.optional.is_some() { found.max(1.0) } else { found };
        let (ordered, single) = match step.stored_order(self.catalog)? {
            Some(order) => order,
            None => (step.query.order_by.is_empty(), step.is_one_row()?),
        };
        if !single {
            // What the first of them was read by stays the order of all rows: its columns are constants for the others.
            let keys = || self.rest.order_by.iter().filter(|key| !is_constant(&key.expr));
            self.sorted &= ordered && keys().count() == step.query.order_by.len();
            self.many = true;
        }
        if open.optional.is_none() {
            let rest = self.rest.filter.iter().flat_map(conjuncts_of);
            self.rest.filter = all_of(rest.filter(|e| !is_own(e, open.range)).cloned().collect());
        }
        self.make_constants(open.range)?;
        let known = self.known;
        self.known += step.wanted.len();
        self.steps.push((step, known));
        Ok(true)
    }

    /// An item alone, with the predicates and sort keys that concern nothing else that is open. `None`: it waits for another
    /// one.
    fn step(&self, open: &Open) -> Result<Option<Step>> {
        let range = open.range;
        let Some(predicates) = self.predicates(open)? else { return Ok(None) };
        let filter = all_of(predicates.into_iter().cloned().collect());
        let numbers = self.wanted.get(&range).into_iter().flatten();
        let wanted = numbers.filter_map(|number| usize::try_from(number - 1).ok()).collect();
        let keys = self.rest.order_by.iter().filter(|key| !is_constant(&key.expr));
        let keys: Vec<SortKey> = keys.cloned().collect();
        let order_by = if self.many { vec![] } else { own_keys(&keys, |key| is_own(key, range)) };
        let limited = self.rest.limit.is_some();
        let ranges = vec![entry(&self.rest, range)?.clone()];
        let query = alone(Query { ranges, filter, order_by, ..Query::default() }, range)?;
        Ok(Some(Step { query, optional: open.optional.is_some(), wanted, limited }))
    }

    /// Puts parameters in place of an item's columns, in subqueries too.
    fn make_constants(&mut self, range: FromIndex) -> Result<()> {
        let known = self.known;
        let wanted = self.wanted.get(&range).map_or(&[][..], Vec::as_slice);
        let mut change = |expr: &mut Expr, depth: u16| {
            if let ExprKind::Column(column) = &expr.kind
                && column.range == range
                && column.levels_up == depth
            {
                let at = wanted.iter().position(|number| *number == column.column);
                let at = at.ok_or_else(|| SqlError::internal("a column that nothing was to read"))?;
                expr.kind = parameter(known + at)?;
            }
            Ok(())
        };
        rewrite::query(&mut self.rest, 0, &mut change)?;
        for predicate in self.open.iter_mut().filter_map(|open| open.optional.as_mut()).flatten() {
            rewrite::expr(predicate, 0, &mut change)?;
        }
        Ok(())
    }
}

/// The parameter behind `before` others.
pub(in crate::plan) fn parameter(before: usize) -> Result<ExprKind> {
    let number = u16::try_from(before + 1)
        .map_err(|_| SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "too many aggregates in a query"))?;
    Ok(ExprKind::Param(number))
}

/// The items of FROM, if it has inner and left joins only. Predicates of inner joins become a part of the filter.
fn flatten(query: &mut Query) -> Option<Vec<Open>> {
    fn collect(item: &FromItem, tables: &mut Vec<Open>, predicates: &mut Vec<Expr>) -> bool {
        match item {
            FromItem::Range(range) => {
                tables.push(Open { range: *range, optional: None });
                true
            }
            FromItem::Join { kind: JoinKind::Inner | JoinKind::Cross, left, right, on, .. } => {
                predicates.extend(on.iter().flat_map(conjuncts_of).cloned());
                collect(left, tables, predicates) && collect(right, tables, predicates)
            }
            FromItem::Join { kind: JoinKind::Left, left, right, on, .. } => {
                let FromItem::Range(range) = **right else { return false };
                let on = on.iter().flat_map(conjuncts_of).cloned().collect();
                let left = collect(left, tables, predicates);
                tables.push(Open { range, optional: Some(on) });
                left
            }
            FromItem::Join { .. } => false,
        }
    }
    let (mut tables, mut predicates) = (vec![], vec![]);
    let all_fit = query.from.iter().all(|item| collect(item, &mut tables, &mut predicates));
    let is_read_here = |open: &Open| match query.ranges.get(open.range.0 as usize).map(|entry| &entry.kind) {
        Some(FromKind::Table(descriptor) | FromKind::PartitionTree(descriptor)) => {
            matches!(**descriptor, Descriptor::Table(_))
        }
        Some(
            FromKind::Virtual(_)
            | FromKind::Functions { .. }
            | FromKind::Values(_)
            | FromKind::Subquery { .. },
        ) => true,
        _ => false,
    };
    if !all_fit || !tables.iter().all(is_read_here) {
        return None;
    }
    query.from.clear();
    predicates.extend(query.filter.iter().flat_map(conjuncts_of).cloned());
    query.filter = all_of(predicates);
    Some(tables)
}

/// Subqueries that items evaluate become items, see `lift`.
fn lift_subqueries(query: &mut Query, open: &mut Vec<Open>) -> Result<()> {
    let (mut known, mut items) = (query.ranges.len() as u32, vec![]);
    for Open { range, optional } in open.iter_mut() {
        for predicate in optional.iter_mut().flatten() {
            lift(predicate, Some(*range), &mut known, &mut items)?;
        }
    }
    // A value that rules out partitions is needed before they are read.
    if query.ranges.iter().any(|entry| matches!(entry.kind, FromKind::PartitionTree(_))) {
        let mut predicates: Vec<Expr> = query.filter.iter().flat_map(conjuncts_of).cloned().collect();
        for predicate in predicates.iter_mut().filter(|predicate| names_partitions(query, predicate)) {
            lift(predicate, None, &mut known, &mut items)?;
        }
        query.filter = all_of(predicates);
    }
    for entry in &mut query.ranges {
        if let FromKind::Functions { calls, .. } = &mut entry.kind {
            for function in calls {
                lift(&mut function.call, None, &mut known, &mut items)?;
            }
        }
    }
    let first = query.ranges.len() as u32;
    open.extend((first..known).map(|range| Open { range: FromIndex(range), optional: None }));
    query.ranges.extend(items);
    Ok(())
}

/// Whether a predicate compares the key of a partition tree with a subquery that can run first.
fn names_partitions(query: &Query, predicate: &Expr) -> bool {
    let Some((Expr { kind: ExprKind::Column(key), .. }, _, false)) = key_subquery(query, predicate) else {
        return false;
    };
    entry(query, key.range).is_ok_and(|entry| matches!(entry.kind, FromKind::PartitionTree(_)))
}

/// Whether no subquery is left in what items evaluate.
fn are_plain(query: &Query, open: &[Open]) -> bool {
    let mut plain = !open.iter().flat_map(|open| open.optional.iter().flatten()).any(has_subquery);
    for entry in &query.ranges {
        match &entry.kind {
            FromKind::Functions { calls, .. } => {
                plain &= !calls.iter().any(|function| has_subquery(&function.call));
            }
            FromKind::Values(rows) => plain &= !rows.iter().flatten().any(has_subquery),
            _ => {}
        }
    }
    plain
}

/// The rows of a system catalog have the catalog's number, and the first transaction's.
fn settle_system_columns(query: &mut Query, open: &mut [Open]) -> Result<()> {
    struct Catalog {
        range: FromIndex,
        relation: Oid,
        /// A column that every row has, of a LEFT JOIN: null where there is no row.
        null_marker: Option<(i16, TypeRef)>,
    }
    let catalogs = open.iter().filter_map(|open| {
        let entry = query.ranges.get(open.range.0 as usize)?;
        let FromKind::Virtual(relation) = entry.kind else { return None };
        let oid = || entry.columns.iter().find(|column| column.name == "oid");
        let null_marker = match open.optional {
            Some(_) => Some(oid().map(|column| (column.number, column.ty))?),
            None => None,
        };
        Some(Catalog { range: open.range, relation, null_marker })
    });
    let catalogs: Vec<Catalog> = catalogs.collect();
    if catalogs.is_empty() {
        return Ok(());
    }
    let settle = |e: &mut Expr, depth: u16, own: Option<FromIndex>| {
        let ExprKind::Column(c) = e.kind else { return Ok(()) };
        let catalog = catalogs.iter().find(|catalog| c.levels_up == depth && catalog.range == c.range);
        let Some(Catalog { relation, null_marker, .. }) = catalog else { return Ok(()) };
        let value = match c.column {
            TABLE_OID => ExprKind::Const(Datum::Oid(*relation)),
            XMIN => ExprKind::Const(Datum::Oid(Oid(1))),
            _ => return Ok(()),
        };
        e.kind = match null_marker.filter(|_| own != Some(c.range)) {
            None => value,
            Some((column, ty)) => {
                let arg = Box::new(Expr::new(ExprKind::Column(ColumnRef { column, ..c }), ty));
                let is_there = Expr::new(ExprKind::IsNull { arg, negated: true }, TypeRef::of(Oid::BOOL));
                let arms = vec![(is_there, Expr::new(value, e.ty))];
                ExprKind::Case { operand: None, arms, otherwise: None }
            }
        };
        Ok(())
    };
    rewrite::query(query, 0, &mut |e, depth| settle(e, depth, None))?;
    for Open { range, optional } in open.iter_mut() {
        for predicate in optional.iter_mut().flatten() {
            rewrite::expr(predicate, 0, &mut |e, depth| settle(e, depth, Some(*range)))?;
        }
    }
    Ok(())
}

/// Columns that the query and the queries in it read of its items.
fn wanted(query: &Query, open: &[Open]) -> Result<FxHashMap<FromIndex, Vec<i16>>> {
    let mut wanted: FxHashMap<FromIndex, Vec<i16>> = FxHashMap::default();
    let mut visit = |e: &mut Expr, depth: u16| {
        if let ExprKind::Column(column) = &e.kind
            && column.levels_up == depth
        {
            let columns = wanted.entry(column.range).or_default();
            if !columns.contains(&column.column) {
                columns.push(column.column);
            }
        }
        Ok(())
    };
    rewrite::query(&mut query.clone(), 0, &mut visit)?;
    for predicate in open.iter().filter_map(|open| open.optional.as_ref()).flatten() {
        rewrite::expr(&mut predicate.clone(), 0, &mut visit)?;
    }
    Ok(wanted)
}

pub(in crate::plan) fn all_of(mut predicates: Vec<Expr>) -> Option<Expr> {
    match predicates.len() {
        0 | 1 => predicates.pop(),
        _ => Some(Expr::new(ExprKind::And(predicates), TypeRef::of(Oid::BOOL))),
    }
}

fn entry(query: &Query, range: FromIndex) -> Result<&FromEntry> {
    query.ranges.get(range.0 as usize).ok_or_else(|| SqlError::internal("an item of FROM that is not there"))
}

fn is_constant(expr: &Expr) -> bool {
    !has_column(expr, |_| true) && !has_subquery(expr)
}

fn may_fail(expr: &Expr) -> bool {
    rewrite::any(expr, &|part| !part.is_leakproof())
}

fn needs_others(expr: &Expr, range: FromIndex) -> bool {
    has_column(expr, |other| other != range)
}

/// Whether an expression is about the rows of one item, and of no other.
fn is_own(expr: &Expr, range: FromIndex) -> bool {
    has_column(expr, |other| other == range) && !needs_others(expr, range) && !has_subquery(expr)
}

fn has_column(expr: &Expr, of: impl Fn(FromIndex) -> bool) -> bool {
    let mut found = false;
    expr.walk(&mut |e| found |= matches!(&e.kind, ExprKind::Column(column) if of(column.range)));
    found
}

/// The query over one of its items only, as range 0.
fn alone(mut query: Query, range: FromIndex) -> Result<Query> {
    query.from = vec![FromItem::Range(FromIndex(0))];
    rewrite::query(&mut query, 0, &mut |expr, depth| {
        if let ExprKind::Column(column) = &mut expr.kind
            && column.levels_up == depth
            && column.range == range
        {
            column.range = FromIndex(0);
        }
        Ok(())
    })?;
    Ok(query)
}
