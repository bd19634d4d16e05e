//! Subqueries in FROM. They get the predicates on them, also those with columns of earlier items, and the requested order.

use super::{FEW_ROWS, Found, Path, Paths, Request};
use crate::plan::cost::ROW;
use crate::plan::distance_scan::distance_of;
use crate::plan::nearest::{as_distance, index_for};
use crate::plan::nested::from::{ItemKind, Predicate, add_reads};
use crate::plan::nested::planner::{Cost, Demand, Planner};
use crate::plan::nested::source::{InnerQuery, NestedSource};
use crate::plan::nested::{plan, union};
use crate::plan::pull_up::{count, is_secured_table, push_into};
use crate::plan::table_read::depends_on_rows;
use crate::table::TableCodec;
use rustc_hash::FxHashMap;
use sql_bind::bind::conjuncts_of;
use sql_catalog::ir::{
    CteBody, Distinct, Expr, ExprKind, FromEntry, FromIndex, FromKind, Query, Rewrite, SetOpKind, SortKey,
    can_substitute, rewrite,
};
use sql_functions::document;
use sql_types::Result;
use sql_types::types::Datum;
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

/// Rounds of a recursive query, as PostgreSQL assumes them.
const ROUNDS: f64 = 10.0;

/// The subqueries of one join that have been planned. Requests that differ only in predicates which stay outside share a plan.
pub(in crate::plan::nested) type PlannedSubqueries = RefCell<FxHashMap<SubqueryKey, Option<Parts>>>;

/// The addresses of the item and of the predicates inside it, the bits of the rows that are read, and whether they are distinct.
type SubqueryKey = (usize, Vec<usize>, Option<u64>, bool);

/// The plan of each part of a union, with its cost and whether it has one row at most.
type Parts = Vec<(Arc<InnerQuery>, Cost, bool)>;

impl Request<'_> {
    pub(super) fn subquery(&self, query: &Query) -> Result<Option<Paths>> {
        let (mut query, mut inside, mut rest) = (query.clone(), vec![], vec![]);
        // A predicate that varies would make it lock its rows again and again.
        let locks_rows = query.properties(None).locks_rows;
        for predicate in self.predicates {
            let own = self.own(&predicate.expr)?.filter(|_| !locks_rows);
            match own
                .map_or(Ok(false), |own| push_into(&own, FromIndex(0), &mut query, self.planner.catalog))?
            {
                true => inside.push(std::ptr::from_ref(*predicate).addr()),
                false => rest.push(*predicate),
            }
        }
        self.drop_unread_outputs(&mut query);
        if self.distinct {
            if !query.properties(None).allows(Rewrite::Merge) || locks_rows {
                query = Query::all_of(FromEntry::of_query(query, false));
            }
            query.distinct = Distinct::All;
        }
        let parts = union::parts(&query);
        let demand = Demand { loops: 1.0, rows: self.rows };
        let unsorted = Demand { rows: self.rows.filter(|_| self.order_by.is_empty()), ..demand };
        let key =
            (std::ptr::from_ref(self.item).addr(), inside, unsorted.rows.map(f64::to_bits), self.distinct);
        let known = self.subqueries.borrow().get(&key).cloned();
        let planned = known.map_or_else(|| self.plan_parts(parts.iter().copied(), unsorted), Ok)?;
        self.subqueries.borrow_mut().insert(key, planned.clone());
        let Some(cheapest) = self.queries(planned, 0, &rest)? else { return Ok(None) };
        let keys = self.own_keys()?;
        if let Some(key) = keys.first().filter(|_| self.rows.is_some() && !locks_rows)
            && let Some(table) = query.secured_table()
            && let Some(sorted) = sorted_by_distance(&query, key)?
        {
            let codec = TableCodec::of(self.planner.catalog, table.oid())?;
            let path = match self.is_by_distance() && has_leakproof_distance(&sorted, &codec) {
                true => self.queries(self.plan_parts([&sorted].into_iter(), demand)?, 1, &rest)?,
                false => None,
            };
            return Ok(Some((cheapest, path)));
        }
        let keys = &keys[..keys
            .iter()
            .take_while(|key| {
                matches!(key.value().kind, ExprKind::Column(_))
                    || is_document_order(key.value(), &query)
                    || is_distance_of_shapes(key, &query)
            })
            .count()];
        if keys.is_empty() || self.rows.is_none() || locks_rows || cheapest.is_single {
            return Ok(Some((cheapest, None)));
        }
        let sorted = match parts.iter().map(|part| sorted(part, keys)).collect::<Option<Vec<Query>>>() {
            Some(parts) => self.queries(self.plan_parts(parts.iter(), demand)?, keys.len(), &rest)?,
            None => None,
        };
        Ok(Some((cheapest, sorted)))
    }

    /// A query that only filters rows, as under row security, neither decodes nor computes the outputs that nothing reads.
    fn drop_unread_outputs(&self, query: &mut Query) {
        let properties = query.properties(Some(self.planner.catalog));
        if properties.is_ordered
            || !properties.allows(Rewrite::PushLeakproof)
            || !properties.allows(Rewrite::Move)
        {
            return;
        }
        let wanted = self.wanted();
        for (at, target) in query.targets.iter_mut().enumerate() {
            if !wanted.contains(&at) && !target.expr.returns_set() {
                target.expr.kind = ExprKind::Const(Datum::Null);
            }
        }
    }

    fn plan_parts<'q>(
        &self,
        parts: impl Iterator<Item = &'q Query>,
        demand: Demand,
    ) -> Result<Option<Parts>> {
        let plan = |part| {
            let planned = inner_query(self.planner, part, self.join.width, demand)?;
            Ok(planned.map(|(inner, cost)| (Arc::new(inner), cost, is_one_row(part))))
        };
        parts.map(plan).map(Result::transpose).collect::<Option<_>>().transpose()
    }

    /// `rest`: the predicates that the queries do not have.
    fn queries(
        &self,
        parts: Option<Parts>,
        presorted: usize,
        rest: &[&Predicate],
    ) -> Result<Option<Rc<Path>>> {
        let Some(parts) = parts else { return Ok(None) };
        let (is_single, mut queries) = (matches!(parts[..], [(_, _, true)]), vec![]);
        let (mut cost, mut rows, mut batch_cost) = (Cost::default(), 0.0, 0.0);
        for (inner, own, _) in parts {
            cost = Cost {
                once: cost.once + own.once,
                startup: cost.startup + own.startup,
                run: cost.run + own.run,
            };
            let is_semi_join = matches!(self.item.kind, ItemKind::Semi | ItemKind::FirstMatch);
            rows += inner.query.rows * if is_semi_join { inner.query.match_probability } else { 1.0 };
            batch_cost += inner.query.batch_cost;
            queries.push(inner);
        }
        cost.run += rows;
        rows *= self.share_passing(rest, rows)?;
        let source = NestedSource::Queries(queries);
        self.path(Found { source, cost, rows, is_single, presorted, batch_cost }, self.predicates).map(Some)
    }

    /// The only WITH query that `cte` leaves in a query.
    pub(super) fn recursive(&self) -> Result<Option<Found>> {
        let Some(CteBody::Query(body)) = self.query.ctes.first().map(|cte| &cte.body) else {
            return Ok(None);
        };
        let is_plain = body.order_by.is_empty() && body.limit.is_none() && body.offset.is_none();
        let Some(set_op) = body.set_op.as_ref().filter(|set_op| is_plain && set_op.kind == SetOpKind::Union)
        else {
            return Ok(None);
        };
        let has_keys = set_op.all
            || set_op.types.iter().all(|ty| crate::plan::order::is_sortable(ty.oid, self.planner.catalog));
        // With a second work table, of a recursion inside or around it, the executor could not tell them apart.
        if !has_keys || work_tables(&set_op.left) > 0 || work_tables(&set_op.right) > 1 {
            return Ok(None);
        }
        let first = plan(self.planner, &set_op.left, self.join.width, Demand::ALL)?;
        let next = plan(self.planner, &set_op.right, self.join.width, Demand { loops: ROUNDS, rows: None })?;
        let (Some(first), Some(next)) = (first, next) else { return Ok(None) };
        // A round has as many rows as the first one, if these are more than a work table is taken to have.
        let rounds = ROUNDS * (first.rows / FEW_ROWS).max(1.0);
        let rows = first.rows + rounds * next.rows.min(FEW_ROWS * FEW_ROWS);
        let run = rounds * (next.cost.startup + next.cost.run) + rows * ROW;
        let cost = Cost {
            once: first.cost.once + next.cost.once,
            startup: first.cost.startup + first.cost.run,
            run,
        };
        let batch_cost = first.batch_cost + ROUNDS * next.batch_cost;
        let source =
            NestedSource::Recursive { first: Box::new(first), next: Box::new(next), distinct: !set_op.all };
        Ok(Some(Found { cost, batch_cost, ..Found::in_memory(source, rows) }))
    }
}

/// Plans a query inside another, with what it costs there: one that reads no row runs once.
pub(in crate::plan::nested) fn inner_query(
    planner: &Planner<'_>,
    query: &Query,
    given: usize,
    demand: Demand,
) -> Result<Option<(InnerQuery, Cost)>> {
    let mut reads = vec![];
    add_reads(query, &mut reads);
    let reads = (work_tables(query) == 0).then_some(reads);
    let runs_once = reads.as_ref().is_some_and(|reads| planner.is_constant(reads));
    let demand = if runs_once { Demand { loops: 1.0, ..demand } } else { demand };
    let Some(query) = plan(planner, query, given, demand)? else { return Ok(None) };
    let cost = match (runs_once, demand.rows) {
        (true, None) => Cost { once: query.cost.total(), ..Cost::default() },
        (true, Some(_)) => {
            Cost { once: query.cost.once + query.cost.startup, startup: 0.0, run: query.cost.run }
        }
        (false, _) => query.cost,
    };
    Ok(Some((InnerQuery { query, reads }, cost)))
}

/// The work tables that a query reads.
pub(in crate::plan::nested) fn work_tables(query: &Query) -> usize {
    let (mut read, mut own) = (0_usize, 0);
    query.for_each_query(0, &mut |query, _| {
        read += query.ranges.iter().filter(|entry| matches!(entry.kind, FromKind::WorkTable { .. })).count();
        own += query.ctes.len();
    });
    read.saturating_sub(own)
}

pub(in crate::plan::nested) fn is_one_row(query: &Query) -> bool {
    let is_one_group = query.aggregated && query.group_by.is_empty() && query.grouping_sets.is_none();
    let gives_sets = query.targets.iter().any(|target| target.expr.returns_set());
    (query.limit.as_ref().and_then(count) == Some(1) && !query.with_ties)
        || (query.set_op.is_none() && !gives_sets && (query.from.is_empty() || is_one_group))
}

/// Whether a key is a `doc_sort_key` that a path index behind row security may supply. The scan applies the policy
/// itself, so no key is computed for a hidden row.
fn is_document_order(key: &Expr, query: &Query) -> bool {
    let ExprKind::Call { function: document::SORT_KEY, args, .. } = &key.kind else { return false };
    matches!(&args[..], [Expr { kind: ExprKind::Column(_), .. }, Expr { kind: ExprKind::Const(_), .. }])
        && is_secured_table(query)
}

/// Whether a key is the distance of a column that a GiST index behind row security may supply. The scan computes it for hidden
/// rows too, which cannot fail.
fn is_distance_of_shapes(key: &SortKey, query: &Query) -> bool {
    let ExprKind::Call { args, .. } = &key.expr.kind else { return false };
    matches!(&args[..], [Expr { kind: ExprKind::Column(_), .. }, _])
        && distance_of(key).is_some()
        && is_secured_table(query)
}

/// Returns the subquery of row security in the order of a key over its outputs, if a vector index may supply that. Its rows are
/// then only roughly in order.
fn sorted_by_distance(query: &Query, key: &SortKey) -> Result<Option<Query>> {
    let mut key = key.clone();
    rewrite::replace(&mut key.expr, &mut |e| {
        let ExprKind::Column(column) = e.kind else { return Ok(None) };
        Ok(query.targets.get(column.column as usize - 1).map(|target| target.expr.clone()))
    })?;
    if as_distance(&key.expr).is_none() || query.limit.is_some() || query.offset.is_some() {
        return Ok(None);
    }
    Ok(Some(Query { order_by: vec![key], ..query.clone() }))
}

/// Whether the distance that a table's subquery is sorted by may be computed before its policies, as a merge of partitions does.
/// It cannot fail on the values of a column with dimensions, or of an indexed expression.
fn has_leakproof_distance(query: &Query, codec: &TableCodec) -> bool {
    let conjuncts: Vec<&Expr> = query.filter.iter().flat_map(conjuncts_of).collect();
    let is_plain =
        |e: &Expr| !depends_on_rows(e) || (matches!(e.kind, ExprKind::Column(_)) && e.ty.typmod >= 0);
    query.order_by.iter().all(|key| {
        as_distance(&key.expr).is_some_and(|(_, args)| args.iter().all(is_plain))
            || index_for(codec, &key.expr, &conjuncts).is_some()
    })
}

/// The query with its rows in the order of keys over its outputs; `None`: its own order decides which rows it has, or a
/// key is too large to copy.
fn sorted(query: &Query, keys: &[SortKey]) -> Option<Query> {
    let gives_sets = query.targets.iter().any(|target| target.expr.returns_set());
    if gives_sets
        || query.limit.is_some()
        || query.offset.is_some()
        || matches!(query.distinct, Distinct::On(_))
    {
        return None;
    }
    let inside = |key: &SortKey| {
        let mut key = key.clone();
        let output = match key.value_mut() {
            Expr { kind: ExprKind::Call { args, .. }, .. } => args.first_mut()?,
            column => column,
        };
        let ExprKind::Column(column) = output.kind else { return None };
        *output = query.targets.get(column.column as usize - 1)?.expr.clone();
        can_substitute([(&key.expr, 2)]).then_some(key)
    };
    let order_by =
        keys.iter().map(inside).chain(query.order_by.iter().cloned().map(Some)).collect::<Option<_>>()?;
    Some(Query { order_by, ..query.clone() })
}
