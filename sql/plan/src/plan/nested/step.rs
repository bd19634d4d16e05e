//! One item joined to those before it: which predicates it evaluates, and its lookups and hash table. The search meets the same
//! predicates in many orders, so access paths are planned once for each.

use super::calls::has_call;
use super::equality::sides;
use super::from::{Item, ItemKind, Items, Join, Predicate};
use super::path::{Path, Paths, PlannedSubqueries, Request, work_tables};
use super::planner::{Cost, Planner};
use super::source::{HashJoin, JoinStep, NestedSource, StepKind};
use super::{all_of, constant};
use crate::expr::Compiled;
use crate::plan::cost::{BATCH_APPLY, BATCH_PAIR, ROW, ReaderKind};
use rustc_hash::FxHashMap;
use sql_bind::bind::conjuncts_of;
use sql_catalog::ir::{Expr, ExprKind, FromKind, Query, SortKey, rewrite};
use sql_types::Result;
use std::rc::Rc;

/// The selectivity of a predicate of WHERE on an optional item, and of an anti-join.
const AFTER: f64 = 0.5;

/// An item with its access path in one plan.
#[derive(Clone)]
pub(super) struct Joined {
    at: usize,
    /// Positions of the predicates that its matches meet, and of those that are evaluated after a LEFT JOIN.
    predicates: Rc<[usize]>,
    after: Rc<[usize]>,
    pub(super) path: Rc<Path>,
    pub(super) first_match: bool,
    pub(super) is_hashed: bool,
    /// Of the join up to here.
    pub(super) rows: f64,
    pub(super) cost: Cost,
}

impl Joined {
    pub(super) fn by(&self, path: Rc<Path>) -> Joined {
        Joined { path, ..self.clone() }
    }

    pub(super) fn rows_per_row(&self, join: &Join) -> f64 {
        let rows = self.path.table.rows;
        match join.items[self.at].kind {
            ItemKind::Optional | ItemKind::Full => rows.max(1.0) * AFTER.powi(self.after.len() as i32),
            ItemKind::Anti => AFTER,
            _ if self.first_match => rows.min(1.0),
            _ => rows,
        }
    }

    /// Whether it is a subquery that reads earlier items and has a FROM of its own.
    pub(super) fn is_lateral(&self, join: &Join) -> bool {
        let item = &join.items[self.at];
        matches!(&item.entry.kind, FromKind::Subquery { query, .. } if !query.from.is_empty())
            && item.kind != ItemKind::Semi
            && item.reads.iter().any(|place| join.item_of(*place).is_some())
    }

    pub(super) fn cost_of_lookup(&self) -> Cost {
        let (cost, rows) = (self.path.table.cost, self.path.table.rows);
        // A predicate that the subquery does not have makes it read on until one row meets it.
        if self.first_match { Cost { run: cost.run / rows.max(1.0), ..cost } } else { cost }
    }
}

/// The item, its predicates, its sort keys, whether only first rows are read, and whether equal rows count once.
type PathKey = (usize, Rc<[usize]>, Vec<usize>, bool, bool);

pub(super) struct Steps<'s> {
    planner: &'s Planner<'s>,
    join: &'s Join,
    query: &'s Query,
    known: FxHashMap<PathKey, Option<Paths>>,
    subqueries: PlannedSubqueries,
}

impl<'s> Steps<'s> {
    pub(super) fn new(planner: &'s Planner<'s>, join: &'s Join, query: &'s Query) -> Steps<'s> {
        Steps { planner, join, query, known: FxHashMap::default(), subqueries: PlannedSubqueries::default() }
    }

    /// An item after the `bound` ones by its cheapest path, and a path with more of the order of `keys`, of which `rows` are read.
    pub(super) fn lookup(
        &mut self,
        at: usize,
        bound: Items,
        keys: &[usize],
        rows: Option<f64>,
    ) -> Result<Option<(Joined, Option<Rc<Path>>)>> {
        let (kind, all) = (self.join.items[at].kind, &self.join.predicates);
        let is_own = |it: &Predicate| it.on.is_none() && it.items & 1 << at != 0;
        let is_due = |it: &Predicate| is_own(it) && it.items & !(bound | 1 << at) == 0;
        let positions =
            |test: &dyn Fn(&Predicate) -> bool| (0..all.len()).filter(|at| test(&all[*at])).collect();
        let (predicates, after): (Rc<[usize]>, Rc<[usize]>) = match kind {
            ItemKind::Optional | ItemKind::Full | ItemKind::FirstMatch | ItemKind::Anti => {
                (positions(&|it| it.on == Some(at)), positions(&is_due))
            }
            ItemKind::Inner | ItemKind::Semi => (positions(&is_due), Rc::default()),
        };
        let first_match = match kind {
            ItemKind::Inner | ItemKind::Optional | ItemKind::Full => false,
            ItemKind::Semi => all.iter().all(|it| !is_own(it) || it.is_derived || is_due(it)),
            ItemKind::FirstMatch | ItemKind::Anti => true,
        };
        let (keys, rows) = if first_match { (&[][..], Some(1.0)) } else { (keys, rows) };
        let paths = self.paths(at, predicates.clone(), keys, rows, kind == ItemKind::Semi && !first_match)?;
        Ok(paths.map(|(path, sorted)| {
            let (rows, cost) = Default::default();
            (Joined { at, predicates, after, path, first_match, is_hashed: false, rows, cost }, sorted)
        }))
    }

    fn paths(
        &mut self,
        at: usize,
        predicates: Rc<[usize]>,
        keys: &[usize],
        rows: Option<f64>,
        distinct: bool,
    ) -> Result<Option<Paths>> {
        let Steps { planner, join, query, .. } = *self;
        let rows = rows.filter(|_| !matches!(join.items[at].entry.kind, FromKind::Table(_)));
        let key = (at, predicates, keys.to_vec(), rows.is_some(), distinct);
        if let Some(known) = self.known.get(&key) {
            return Ok(known.clone());
        }
        let predicates: Vec<&Predicate> = key.1.iter().map(|at| &join.predicates[*at]).collect();
        let order_by: Vec<SortKey> = keys.iter().map(|at| query.order_by[*at].clone()).collect();
        let item = &join.items[at];
        let request = Request {
            planner,
            join,
            query,
            subqueries: &self.subqueries,
            item,
            predicates: &predicates,
            order_by: &order_by,
            rows,
            distinct,
        };
        let paths = request.paths()?;
        self.known.insert(key, paths.clone());
        Ok(paths)
    }

    /// The item under its local predicates.
    pub(super) fn whole(&mut self, joined: &Joined) -> Result<Option<Rc<Path>>> {
        let local =
            joined.predicates.iter().copied().filter(|at| self.join.predicates[*at].is_local).collect();
        let distinct = self.join.items[joined.at].kind == ItemKind::Semi && !joined.first_match;
        Ok(self.paths(joined.at, local, &[], None, distinct)?.map(|(path, _)| path))
    }

    /// What a hash table of the item costs, and the rows that a probe looks at; `None`: it cannot have one.
    pub(super) fn hash_table(&mut self, joined: &Joined) -> Result<Option<(f64, f64)>> {
        let is_keyed =
            matches!(&joined.path.table.source, NestedSource::Catalog(read) if !read.keys.is_empty());
        let item = &self.join.items[joined.at];
        // A full join builds its table for each run.
        if item.kind != ItemKind::Full && (is_keyed || !self.is_constant(item)) {
            return Ok(None);
        }
        let Some(whole) = self.whole(joined)? else { return Ok(None) };
        let candidates = if self.keys(joined).is_empty() { whole.table.rows } else { joined.path.table.rows };
        Ok(Some((whole.table.cost.total() + whole.table.rows * ROW, candidates)))
    }

    /// Whether an item has the same rows throughout the statement, and reading them has no effect.
    fn is_constant(&self, item: &Item) -> bool {
        self.planner.is_constant(&item.reads)
            && match &item.entry.kind {
                FromKind::Subquery { query, .. } => {
                    work_tables(query) == 0 && !query.properties(None).locks_rows
                }
                FromKind::WorkTable { .. } => false,
                _ => true,
            }
    }

    /// The sides of the equalities between the item and the rest of the row.
    fn keys(&self, joined: &Joined) -> Vec<(&'s Expr, &'s Expr)> {
        let (join, params) = (self.join, self.planner.params);
        let reads = |e: &Expr, is_own: bool| {
            rewrite::any(e, &|e| match e.kind {
                ExprKind::Param(number) if usize::from(number) > params => {
                    (join.item_of(usize::from(number) - 1) == Some(joined.at)) == is_own
                }
                _ => false,
            })
        };
        let predicates = joined.predicates.iter().map(|at| &join.predicates[*at]);
        let equalities =
            predicates.filter(|it| !it.is_local).filter_map(|it| sides(&it.expr, self.planner.catalog));
        let is_key =
            |(own, other): &(&Expr, &Expr)| reads(own, true) && !reads(own, false) && !reads(other, true);
        equalities.filter_map(|(a, b)| [(a, b), (b, a)].into_iter().find(is_key)).collect()
    }

    fn all(&self, positions: impl Iterator<Item = usize>) -> Option<Expr> {
        all_of(positions.map(|at| self.join.predicates[at].expr.clone()).collect())
    }

    /// The step, and what the batch executor would spend on its item. `is_repeated`: it may run more than once.
    pub(super) fn finish(&mut self, joined: &Joined, is_repeated: bool) -> Result<(JoinStep, f64)> {
        let item = &self.join.items[joined.at];
        let is_stored = item.entry.kind.table().is_some();
        // The path of a plain table under its local predicates has the estimate already, whatever its order.
        let is_local = joined.predicates.iter().all(|at| self.join.predicates[*at].is_local)
            && joined.path.table.source.stored().is_some_and(|read| read.codec.vector_indexes.is_empty());
        let whole = if is_stored && !is_local { self.whole(joined)? } else { None };
        // A SERIALIZABLE transaction conflicts with the writers of all that it reads.
        let may_switch = is_repeated
            && joined.path.presorted == 0
            && (!is_stored || self.planner.batch_reader() == ReaderKind::Batch)
            && !matches!(item.entry.kind, FromKind::Subquery { .. } if joined.path.table.cost.startup > 0.0);
        let hash = if joined.is_hashed || may_switch { self.hash_join(joined)? } else { None };
        let compiled = |e: Option<Expr>| e.as_ref().map(constant).transpose();
        let locks = self.join.items.iter().any(|item| item.lock.is_some());
        let after = self.all(joined.after.iter().copied());
        let step = JoinStep {
            table: joined.path.table.clone(),
            hash,
            kind: match item.kind {
                ItemKind::Optional => StepKind::Left,
                ItemKind::Full => StepKind::Full,
                ItemKind::Anti => StepKind::Anti,
                _ if joined.first_match => StepKind::Semi,
                _ => StepKind::Inner,
            },
            after: after.as_ref().map(constant).transpose()?,
            shown_after: after.map(Box::new),
            lock: item.lock,
            recheck: compiled(self.all(joined.predicates.iter().copied().filter(|_| locks)))?,
            rows: joined.rows,
            cost: joined.cost,
        };
        Ok((step, whole.as_ref().unwrap_or(&joined.path).batch_cost))
    }

    /// The rows of a table under its local predicates, if WHERE calls a function on its columns alone. Otherwise 0.
    pub(super) fn called_rows(&mut self, joined: &Joined) -> Result<f64> {
        let (join, item) = (self.join, &self.join.items[joined.at]);
        let is_own_call = |e: &Expr| has_call(e) && join.items_of(e) == 1 << joined.at;
        if item.kind != ItemKind::Inner
            || item.entry.kind.table().is_none()
            || !join.late.iter().flat_map(conjuncts_of).any(is_own_call)
        {
            return Ok(0.0);
        }
        Ok(self.whole(joined)?.map_or(0.0, |whole| whole.table.rows))
    }

    /// What the batch executor would spend on an item for each row before it, because it cannot hash the item.
    pub(super) fn batch_cost_per_row(&mut self, joined: &Joined) -> Result<f64> {
        let table = &joined.path.table;
        if let NestedSource::Functions { .. } = table.source {
            let is_lateral =
                self.join.items[joined.at].reads.iter().any(|place| self.join.item_of(*place).is_some());
            return Ok(if is_lateral { table.cost.startup } else { 0.0 });
        }
        if table.source.queries().iter().any(|query| query.is_approximate) && joined.is_lateral(self.join) {
            return Ok(joined.path.batch_cost);
        }
        let Steps { planner, join, .. } = *self;
        if matches!(join.items[joined.at].kind, ItemKind::FirstMatch | ItemKind::Anti)
            && self.keys(joined).len() < joined.predicates.len()
        {
            // See `decorrelate::duplicates`.
            let pairs = self.hash_table(joined)?.map_or(f64::MAX, |(_, candidates)| candidates);
            return Ok((pairs * BATCH_PAIR).min(BATCH_APPLY));
        }
        let joins = || {
            join.predicates.iter().filter(|it| it.items & 1 << joined.at != 0 && it.items.count_ones() > 1)
        };
        let is_looked_up = table.source.model().is_some_and(|read| !read.access.is_whole());
        if !is_looked_up
            || joins().next().is_none()
            || joins().any(|it| sides(&it.expr, planner.catalog).is_some())
        {
            return Ok(0.0);
        }
        Ok(self.whole(joined)?.map_or(0.0, |whole| whole.table.rows * BATCH_PAIR))
    }

    fn hash_join(&mut self, joined: &Joined) -> Result<Option<Box<HashJoin>>> {
        let Some((build, candidates)) = self.hash_table(joined)? else { return Ok(None) };
        let Some(whole) = self.whole(joined)? else { return Ok(None) };
        let lookup = joined.cost_of_lookup();
        let saved = lookup.startup + lookup.run - ROW - candidates;
        if saved <= 0.0 && !joined.is_hashed {
            return Ok(None);
        }
        let typed = |e: &Expr| Ok((constant(e)?, e.ty.oid));
        let keys = self.keys(joined);
        let inner = keys.iter().map(|(own, _)| typed(own)).collect::<Result<Vec<(Compiled, _)>>>()?;
        let outer = keys.iter().map(|(_, other)| typed(other)).collect::<Result<_>>()?;
        let filter =
            self.all(joined.predicates.iter().copied().filter(|at| !self.join.predicates[*at].is_local));
        Ok(Some(Box::new(HashJoin {
            table: whole.table.clone(),
            inner,
            outer,
            filter: filter.as_ref().map(constant).transpose()?,
            shown: filter,
            after_lookups: if joined.is_hashed { 0 } else { (build / saved).ceil().max(1.0) as u64 },
        })))
    }
}
