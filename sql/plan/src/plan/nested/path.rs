//! The ways to read one item of FROM, given the items before it, with their costs. Here: tables, catalogs, functions and rows
//! in memory. `derived`: subqueries. `nearest`: vector indexes.

mod derived;
mod nearest;

pub(super) use derived::{PlannedSubqueries, inner_query, is_one_row, work_tables};

use super::equality::{sides, slot};
use super::from::{Item, Join, Predicate};
use super::planner::{Assumption, Cost, Planner};
use super::source::{NestedSource, NestedTable};
use super::{all_of, constant, sort_keys};
use crate::expr::table_function;
use crate::plan::access::Access;
use crate::plan::catalog_read::{CatalogRead, expected};
use crate::plan::cost::{BATCH_ROW, FETCH, ROUND_TRIP, ROW, SEEK, WORTH};
use crate::plan::custom::has_parameter;
use crate::plan::nearest::{as_distance, index_for};
use crate::plan::size::{Contents, DISTINCT, rows_of_function};
use crate::plan::table_read::{Costed, Wanted, choose, costed, depends_on_rows, sortable_keys};
use crate::plan::{BlockSample, PartitionTreeRead};
use crate::table::TableCodec;
use sql_bind::bind::{conjuncts_of, same_expr};
use sql_catalog::ir::{
    CTID, Expr, ExprKind, FromIndex, FromItem, FromKind, Query, ROW_KEY, SortKey, rewrite,
};
use sql_types::Result;
use sql_types::registry::Registry;
use std::rc::Rc;
use std::sync::Arc;

/// Rows of a function, a work table or a data-modifying CTE.
const FEW_ROWS: f64 = 10.0;
/// The selectivity of a predicate on something without statistics.
pub(super) const EQUAL: f64 = 0.1;
const OTHER: f64 = 0.333;
/// What the batch executor spends on a system catalog, which it builds whole, and on planning a table.
const BATCH_CATALOG: f64 = 50_000.0;
const BATCH_TABLE: f64 = 1000.0;
/// The share of the partitions that values which are not known yet leave.
const UNPRUNED: f64 = 0.1;
/// The distinct values of a distance between vectors, which hardly repeats.
const DISTANCES: f64 = 1e9;

pub(super) struct Path {
    pub(super) table: Arc<NestedTable>,
    /// It gives one row at most.
    pub(super) is_single: bool,
    /// The leading keys of the request that its rows are in the order of.
    pub(super) presorted: usize,
    /// What the batch executor would spend on the item; of a table, only if the predicates are local.
    pub(super) batch_cost: f64,
}

/// The cheapest path, and one with more of the requested order.
pub(super) type Paths = (Rc<Path>, Option<Rc<Path>>);

/// What is wanted of an item.
#[derive(Clone, Copy)]
pub(super) struct Request<'r> {
    pub(super) planner: &'r Planner<'r>,
    pub(super) join: &'r Join,
    pub(super) query: &'r Query,
    pub(super) subqueries: &'r PlannedSubqueries,
    pub(super) item: &'r Item,
    pub(super) predicates: &'r [&'r Predicate],
    pub(super) order_by: &'r [SortKey],
    /// The rows that are read of it if they come in that order.
    pub(super) rows: Option<f64>,
    /// Equal rows count once.
    pub(super) distinct: bool,
}

/// A source with its estimates.
struct Found {
    source: NestedSource,
    cost: Cost,
    rows: f64,
    is_single: bool,
    presorted: usize,
    batch_cost: f64,
}

impl Found {
    /// So many rows in memory.
    fn in_memory(source: NestedSource, rows: f64) -> Found {
        let cost = Cost { run: rows, ..Cost::default() };
        Found { source, cost, rows, is_single: false, presorted: 0, batch_cost: rows * BATCH_ROW }
    }
}

impl Request<'_> {
    /// `None`: something in the item needs the batch executor.
    pub(super) fn paths(&self) -> Result<Option<Paths>> {
        sql_types::interrupt::check(100)?;
        sql_types::stack::check()?;
        if !self.planner.spend(self.predicates.iter().map(|predicate| predicate.expr.size().1).sum()) {
            return Ok(None);
        }
        let found = match &self.item.entry.kind {
            FromKind::Table(table) => {
                let codec = TableCodec::of(self.planner.catalog, table.oid())?;
                return match self.join.sample {
                    Some(sample) => self.sampled_table(&codec, sample),
                    None => self.table(&codec).map(Some),
                };
            }
            FromKind::PartitionTree(table) => {
                let codec = TableCodec::of(self.planner.catalog, table.oid())?;
                let sorted =
                    self.rows.filter(|_| !self.order_by.is_empty()).map(|_| self.partition_tree(&codec));
                return Ok(Some((
                    Request { order_by: &[], ..*self }.partition_tree(&codec)?,
                    sorted.transpose()?,
                )));
            }
            FromKind::Subquery { query, .. } => return self.subquery(query),
            FromKind::Virtual(relation) => return self.catalog(*relation).map(|path| Some((path, None))),
            FromKind::Functions { calls, ordinality } => {
                let each = calls.iter().map(|call| rows_of_function(call, self.planner.eval));
                let rows = each.map(|rows| rows.unwrap_or(FEW_ROWS)).fold(1.0, f64::max);
                let calls =
                    calls.iter().map(|call| table_function(call, &|_| None)).collect::<Result<Vec<_>>>()?;
                let startup = calls.iter().filter(|call| call.is_user_defined()).count() as f64 * WORTH;
                let found =
                    Found::in_memory(NestedSource::Functions { calls, ordinality: *ordinality }, rows);
                Found { cost: Cost { startup, ..found.cost }, ..found }
            }
            FromKind::Values(rows) => {
                let compiled = rows.iter().map(|row| row.iter().map(constant).collect());
                let source = NestedSource::Values(compiled.collect::<Result<_>>()?);
                Found { is_single: rows.len() == 1, ..Found::in_memory(source, rows.len() as f64) }
            }
            FromKind::Cte { .. } => match self.recursive()? {
                Some(found) => found,
                None => return Ok(None),
            },
            FromKind::WorkTable { .. } => Found::in_memory(NestedSource::WorkTable, FEW_ROWS),
            FromKind::Given(slot) => Found::in_memory(NestedSource::Given(*slot), FEW_ROWS),
            FromKind::Join { .. } => return Ok(None),
        };
        let rows = found.rows * self.share_passing(self.predicates, found.rows)?;
        Ok(Some((self.path(Found { rows, ..found }, self.predicates)?, None)))
    }

    /// `rest`: the predicates that the source does not evaluate.
    fn path(&self, found: Found, rest: &[&Predicate]) -> Result<Rc<Path>> {
        let Found { source, cost, rows, is_single, presorted, batch_cost } = found;
        let filter = all_of(rest.iter().map(|predicate| predicate.expr.clone()).collect());
        let is_merged = presorted > 0 && source.stored().is_none();
        // The queries in it have plans of their own.
        let kind = match &self.item.entry.kind {
            FromKind::Subquery { .. } | FromKind::Values(_) => FromKind::Values(vec![]),
            kind => kind.clone(),
        };
        let (alias, columns) = (self.item.entry.alias.clone(), self.item.entry.columns.clone());
        let step = Query {
            ranges: vec![sql_catalog::ir::FromEntry { kind, alias, columns }],
            from: vec![FromItem::Range(FromIndex(0))],
            filter: all_of(self.own_predicates()?.0),
            ..Query::default()
        };
        let table = NestedTable {
            source,
            at: self.item.at,
            lock: self.item.lock,
            wanted: self.wanted(),
            system: self
                .item
                .columns
                .iter()
                .map(|(number, _)| *number)
                .filter(|number| *number < 0)
                .collect(),
            deferred: self.item.deferred.clone(),
            filter: filter.as_ref().map(constant).transpose()?,
            order: sort_keys(&self.order_by[..if is_merged { presorted } else { 0 }])?,
            step,
            rows: if is_single { rows.min(1.0) } else { rows },
            cost,
        };
        Ok(Rc::new(Path { table: Arc::new(table), is_single, presorted, batch_cost }))
    }

    fn wanted(&self) -> Vec<usize> {
        let position = |number: i16| match self.item.entry.kind {
            FromKind::Given(_) => self.item.entry.columns.iter().position(|column| column.number == number),
            _ => usize::try_from(number - 1).ok(),
        };
        self.item.columns.iter().filter_map(|(number, _)| position(*number)).collect()
    }

    /// The columns of a table that evaluates `own`. A row that changes before it is locked meets all predicates again.
    fn wanted_beside(&self, own: &[&Expr]) -> Wanted {
        if self.join.items.iter().any(|item| item.lock.is_some()) {
            return self.wanted().into();
        }
        let (Item { columns, references, .. }, mut in_own) = (self.item, vec![0; self.item.columns.len()]);
        for predicate in own {
            predicate.walk(&mut |e| {
                if let ExprKind::Column(column) = e.kind
                    && let Some(at) = columns.iter().position(|(number, _)| *number == column.column)
                {
                    in_own[at] += 1;
                }
            });
        }
        let all = self.wanted();
        let outputs = (0..all.len()).filter(|at| in_own[*at] != references[*at]).map(|at| all[at]).collect();
        let null_tested = self.item.null_tested.iter().map(|at| all[*at]).collect();
        Wanted { all, outputs, null_tested }
    }

    /// An expression with the item's columns as those of range 0; `None`: it reads a system column.
    fn own(&self, e: &Expr) -> Result<Option<Expr>> {
        let (mut own, mut is_plain) = (e.clone(), true);
        rewrite::replace(&mut own, &mut |e| {
            let ExprKind::Param(number) = e.kind else { return Ok(None) };
            let column =
                (usize::from(number) - 1).checked_sub(self.item.at).and_then(|at| self.item.columns.get(at));
            is_plain &= column.is_none_or(|(number, _)| *number > 0);
            Ok(column.map(|(number, _)| Expr::column(FromIndex(0), *number, e.ty).with_at(e.at)))
        })?;
        Ok(is_plain.then_some(own))
    }

    /// The predicates over range 0, and those that cannot be written so.
    fn own_predicates(&self) -> Result<(Vec<Expr>, Vec<&Predicate>)> {
        let (mut own, mut rest) = (vec![], vec![]);
        for predicate in self.predicates {
            match self.own(&predicate.expr)? {
                Some(expr) => own.push(expr),
                None => rest.push(*predicate),
            }
        }
        Ok((own, rest))
    }

    fn own_keys(&self) -> Result<Vec<SortKey>> {
        let own = |key: &SortKey| Ok(self.own(&key.expr)?.map(|expr| SortKey { expr, ..*key }));
        self.order_by.iter().map_while(|key| own(key).transpose()).collect()
    }

    fn table(&self, codec: &Arc<TableCodec>) -> Result<Paths> {
        if !codec.vector_indexes.is_empty()
            && let Some(paths) = self.vector_table(codec)?
        {
            return Ok(paths);
        }
        let ((own, rest), contents) = (self.own_predicates()?, self.planner.contents(codec)?);
        let own: Vec<&Expr> = own.iter().collect();
        let (mut cheapest, sorted) =
            costed(codec, &own, &self.own_keys()?, &self.wanted_beside(&own), &contents)?;
        let is_remote = self.planner.is_remote(codec);
        let batch_cost = self.batch_cost(&contents, &cheapest.read.access, cheapest.rows)
            + if is_remote { contents.network_cost_in_batches(&cheapest.read.access) } else { 0.0 };
        if let Some((tids, rows)) = rest.iter().find_map(|predicate| self.tids(&predicate.expr))
            && cheapest.cost > SEEK + rows * FETCH
        {
            cheapest.read.find_by_tids(constant(tids)?);
            cheapest = Costed { cost: SEEK + rows * FETCH, rows, presorted: 0, ..cheapest };
        }
        self.note_selectivity(codec, &own, &contents);
        if cheapest.bounds.len() < own.len() {
            let bounds: Vec<&Expr> = cheapest.bounds.iter().map(|at| own[*at]).collect();
            self.note_selectivity(codec, &bounds, &contents);
        }
        let min_rows = if cheapest.read.is_single() { self.min_matches(&contents)? } else { 0.0 };
        let path = |Costed { read, cost, rows, presorted, .. }: Costed| {
            let startup = if read.access.arms().is_some() { cost / 2.0 } else { SEEK.min(cost) };
            let (mut cost, is_single) = (Cost { once: 0.0, startup, run: cost - startup }, read.is_single());
            if is_remote {
                cost.startup += ROUND_TRIP;
                cost.run += contents.network_cost(&read.access);
            }
            let rows = rows.max(min_rows);
            self.path(
                Found { source: NestedSource::Stored(read), cost, rows, is_single, presorted, batch_cost },
                &rest,
            )
        };
        Ok((path(cheapest)?, sorted.map(path).transpose()?))
    }

    /// `None`: its predicates have an index. The batch executor reads by that, and tests each key.
    fn sampled_table(&self, codec: &Arc<TableCodec>, sample: BlockSample) -> Result<Option<Paths>> {
        let ((own, rest), contents) = (self.own_predicates()?, self.planner.contents(codec)?);
        let own: Vec<&Expr> = own.iter().collect();
        let (Costed { mut read, rows, .. }, _) =
            costed(codec, &own, &[], &self.wanted_beside(&own), &contents)?;
        if !(matches!(read.access, Access::Rows(_)) && read.access.is_whole()) {
            return Ok(None);
        }
        read.access = Access::Sample(sample);
        let (run, rows) = (contents.cost_of_lookup(&read.access), (rows * sample.share()).max(1.0));
        // The batch executor seeks the same blocks, and then takes their rows one by one too.
        let batch_cost = BATCH_TABLE + run + rows * 2.0 * ROW;
        let (source, cost) = (NestedSource::Stored(read), Cost { run, ..Cost::default() });
        let found = Found { source, cost, rows, is_single: false, presorted: 0, batch_cost };
        Ok(Some((self.path(found, &rest)?, None)))
    }

    /// What the item's `ctid` is equal to, a value or an array, with the rows that this names.
    fn tids<'e>(&self, predicate: &'e Expr) -> Option<(&'e Expr, f64)> {
        let own = |e: &Expr| self.item.columns.get(slot(e)?.checked_sub(self.item.at)?);
        let is_ctid = |e: &Expr| own(e).is_some_and(|(number, _)| *number == CTID);
        let (operator, tids, rows) = match &predicate.kind {
            ExprKind::Call { operator, args, .. } => match &args[..] {
                [column, tid] | [tid, column] if is_ctid(column) => (operator, tid, 1.0),
                _ => return None,
            },
            ExprKind::ArrayOp { operator, all: false, left, array, .. } if is_ctid(left) => {
                (operator, &**array, FEW_ROWS)
            }
            _ => return None,
        };
        let is_given = !depends_on_rows(tids) && !rewrite::any(tids, &|e| own(e).is_some());
        (is_given && Registry::get().operator(*operator)?.name == "=").then_some((tids, rows))
    }

    fn batch_cost(&self, contents: &Contents<'_>, access: &Access, rows: f64) -> f64 {
        let all = &self.item.columns;
        let columns = all.iter().all(|(number, _)| *number != ROW_KEY).then_some(all.len());
        // The batch executor fetches them all.
        let spared = self.item.deferred.columns.iter().chain(&self.item.null_tested);
        let values: f64 = spared.map(|at| contents.cost_of_large_value(all[*at].0)).sum();
        BATCH_TABLE
            + contents.cost_in_batches(access, columns, rows, self.planner.batch_reader())
            + values * if access.is_whole() { contents.rows } else { rows }
    }

    /// A row that a join finds by its key is likely to meet the join's other predicates: they repeat what the key says.
    fn min_matches(&self, contents: &Contents<'_>) -> Result<f64> {
        let local = self.predicates.iter().filter(|predicate| predicate.is_local);
        let local: Vec<Expr> =
            local.filter_map(|it| self.own(&it.expr).transpose()).collect::<Result<_>>()?;
        Ok(contents.share_passing(&local.iter().collect::<Vec<_>>()) * OTHER)
    }

    /// Records what was assumed of a table's own predicates with parameters.
    fn note_selectivity(&self, codec: &Arc<TableCodec>, conjuncts: &[&Expr], contents: &Contents<'_>) {
        let is_own = self.predicates.iter().all(|predicate| predicate.is_local);
        let predicates: Vec<&Expr> =
            conjuncts.iter().copied().filter(|e| is_own && has_parameter(e)).collect();
        let is_same = |known: &Assumption| {
            known.codec.table.oid == codec.table.oid
                && known.predicates.len() == predicates.len()
                && known.predicates.iter().zip(&predicates).all(|(a, b)| same_expr(a, b))
        };
        if !predicates.is_empty() && !self.planner.assumptions.borrow().iter().any(is_same) {
            let (codec, rows) = (codec.clone(), contents.rows * contents.share_passing(&predicates));
            let predicates = predicates.into_iter().cloned().collect();
            self.planner.assumptions.borrow_mut().push(Assumption { codec, predicates, rows });
        }
    }

    /// Two of the child tables stand for all that are read.
    fn partition_tree(&self, codec: &Arc<TableCodec>) -> Result<Rc<Path>> {
        let (Planner { catalog, eval, .. }, (own, rest)) = (self.planner, self.own_predicates()?);
        let mut order_by = self.own_keys()?;
        // Without an index for the order, the partitions may still come in that of the first key.
        order_by.truncate(sortable_keys(codec, &own.iter().collect::<Vec<_>>(), &order_by)?.max(1));
        let distance = self.distance()?;
        let vector_index = distance.as_ref().and_then(|key| index_for(codec, key, &Vec::from_iter(&own)));
        let wanted =
            if distance.is_some() { self.wanted().into() } else { self.wanted_beside(&Vec::from_iter(&own)) };
        let filter = all_of(own);
        let limited = !order_by.is_empty();
        let model = choose(codec, FromIndex(0), filter.as_ref(), &order_by, limited, wanted)?;
        let mut read = PartitionTreeRead::new(model, filter.as_ref(), &order_by, limited, catalog)?;
        read.is_by_distance = order_by.len() == 1 && self.is_by_distance();
        let has_values = !filter.as_ref().is_some_and(has_parameter);
        let known = read.pruning.child_tables(eval).ok().filter(|_| has_values);
        let share = if known.is_none() && read.pruning.narrows() { UNPRUNED } else { 1.0 };
        let all = known.unwrap_or_else(|| read.pruning.planned_child_tables(eval).unwrap_or_default());
        let samples = [all.get(all.len() / 2), all.last()];
        let each = (all.len() as f64 * share).ceil() / samples.len() as f64;
        let (mut cost, mut rows, mut batch_cost) = (Cost::default(), 0.0, 0.0);
        for oid in samples.into_iter().flatten() {
            let child = read.child_table(*oid, catalog)?;
            let contents = self.planner.contents(&child.read.codec)?;
            let path = child.read.cheapest_rival(&contents).map_or(&child.read, |at| &child.read.rivals[at]);
            let conjuncts: Vec<&Expr> = child.filter.iter().flat_map(conjuncts_of).collect();
            self.note_selectivity(&child.read.codec, &conjuncts, &contents);
            let whole = match vector_index {
                Some((index, _)) => {
                    batch_cost += each * index.batch_cost(&path.access, &contents);
                    index.exact_cost(&path.access, &contents)
                }
                None => contents.cost_of_lookup(&path.access),
            };
            let passing = contents.rows * contents.share_passing(&conjuncts);
            let startup = if path.ordered { SEEK.min(whole) } else { whole };
            let Cost { startup, run, .. } = match &child.read.nearest {
                Some(nearest) => self.search_cost(&nearest.index, &path.access, &contents, passing),
                None => Cost { once: 0.0, startup, run: whole - startup },
            };
            cost = Cost { once: 0.0, startup: cost.startup + each * startup, run: cost.run + each * run };
            rows += each * passing;
            batch_cost += each * self.batch_cost(&contents, &path.access, 0.0);
        }
        let (source, presorted) = (NestedSource::PartitionTree(Box::new(read)), order_by.len());
        self.path(Found { source, cost, rows, is_single: false, presorted, batch_cost }, &rest)
    }

    fn catalog(&self, relation: sql_types::Oid) -> Result<Rc<Path>> {
        let (own, rest) = self.own_predicates()?;
        let (looks, rows) =
            expected(relation, FromIndex(0), &own.iter().collect::<Vec<_>>(), self.planner.catalog);
        let source = NestedSource::Catalog(CatalogRead::choose(relation, FromIndex(0), own)?);
        let cost = Cost { once: 0.0, startup: ROW, run: looks };
        self.path(
            Found { source, cost, rows, is_single: false, presorted: 0, batch_cost: BATCH_CATALOG },
            &rest,
        )
    }

    /// The selectivity of predicates on an item that has so many rows and no statistics.
    fn share_passing(&self, predicates: &[&Predicate], rows: f64) -> Result<f64> {
        let is_own = |place: &usize| (self.item.at..self.item.at + self.item.columns.len()).contains(place);
        let (mut share, mut equal) = (1.0, vec![]);
        for predicate in predicates {
            let Some((a, b)) = sides(&predicate.expr, self.planner.catalog) else {
                share *= OTHER;
                continue;
            };
            let (own, other) = if slot(a).is_some_and(|place| is_own(&place)) { (a, b) } else { (b, a) };
            if predicate.is_local {
                share *= EQUAL;
            } else if !equal.contains(&slot(own)) {
                // Further columns of a join's key seldom narrow it as much as they would alone.
                share *= if equal.is_empty() {
                    1.0 / rows.max(distinct(self.planner, self.join, other)?)
                } else {
                    OTHER
                };
                equal.push(slot(own));
            }
        }
        Ok(share)
    }
}

/// The distinct values of an expression: those of the first column in it.
pub(super) fn distinct(planner: &Planner<'_>, join: &Join, e: &Expr) -> Result<f64> {
    if let ExprKind::Const(_) = e.kind {
        return Ok(1.0);
    }
    if as_distance(e).is_some() {
        return Ok(DISTANCES);
    }
    let mut places = vec![];
    e.walk(&mut |e| {
        places.extend(slot(e).and_then(|place| Some((place, &join.items[join.item_of(place)?]))))
    });
    let Some(&(place, item)) = places.first() else { return Ok(DISTINCT) };
    match (item.entry.kind.table(), item.columns[place - item.at].0) {
        (Some(table), number @ 1..) => {
            Ok(planner.contents(&TableCodec::of(planner.catalog, table.oid())?)?.distinct(number))
        }
        _ => Ok(FEW_ROWS),
    }
}
