//! From a query's rows or groups to its result, in PostgreSQL's order: select list, DISTINCT, ORDER BY, DISTINCT ON, the volatile and
//! set-returning part of a sorted select list, row locks, OFFSET and LIMIT.

use super::builder::project;
use super::input_order::ONE_BATCH;
use super::locking::Marked;
use super::{Lowered, Lowerer, PlanColumn, Rel, Scope, column, has_running_limit};
use crate::key::key_expr;
use crate::lock_rows::LockRows;
use crate::unary::Work;
use datafusion::common::Column;
use datafusion::logical_expr::{LogicalPlanBuilder, SortExpr};
use sql_catalog::ir::rewrite::{self, fingerprint};
use sql_catalog::ir::{ColumnRef, Distinct, Expr, ExprKind, Query, Rewrite, SortKey};
use sql_plan::plan::has_subquery;
use sql_runtime::resources::error::from_df;
use sql_types::registry::Registry;
use sql_types::types::Datum;
use sql_types::{Oid, Result};

/// All that is computed for a row: the targets, then the keys that are not targets. The other fields are positions in `exprs`.
struct SelectList {
    exprs: Vec<Expr>,
    visible: Vec<usize>,
    /// ORDER BY, then the keys of DISTINCT ON that it does not name.
    order: Vec<(usize, SortKey)>,
    distinct_on: Option<Vec<usize>>,
    /// Collation keys of volatile values: the key's position in `order`, and the value's.
    collated: Vec<(usize, usize)>,
}

impl SelectList {
    fn is_key(&self, at: usize) -> bool {
        self.order.iter().any(|(key, _)| *key == at) || self.collated.iter().any(|(_, value)| *value == at)
    }
}

/// Expressions that are computed in a later step, by their positions.
type Postponed = Vec<(usize, Expr)>;

/// Rows with a column for each expression of a `SelectList`. Its scope has what postponed expressions read.
struct Projected {
    rows: LogicalPlanBuilder,
    columns: Vec<PlanColumn>,
    scope: Scope,
}

impl Lowerer {
    /// `means`: which targets divide a sum by its count.
    pub(super) fn output(
        &mut self,
        rel: Rel,
        query: Query,
        marked: Option<Marked>,
        means: &[bool],
    ) -> Result<Lowered> {
        let mut list = self.select_list(&query)?;
        let requery = marked.as_ref().map(|marked| self.requery(marked, &list.exprs));
        let after_sort = self.postpone_effects(&query, &mut list);
        let after_limit =
            if after_sort.is_empty() { self.postpone_costly(&query, &mut list, means)? } else { vec![] };
        let mut out = self.before_sort(rel, &list, after_sort.iter().chain(&after_limit))?;
        out = self.sorted(out, &query, &list, !after_sort.is_empty())?;
        if !after_sort.is_empty() {
            let keeps_count = marked.is_none() && !after_sort.iter().any(|(_, e)| e.returns_set());
            if let Some(max) = self.max_rows(&query)?.filter(|_| keeps_count) {
                out.rows = out.rows.limit(0, Some(max)).map_err(from_df)?;
            }
            out = self.complete(out, after_sort)?;
        }
        if let (Some(marked), Some(requery)) = (marked, requery) {
            let work = LockRows { sources: marked.sources, requery, columns: out.columns.clone() };
            let reads = out.columns.iter().map(|c| (Column::from_name(&c.name), c.ty.oid)).collect();
            out.rows = self.unary(out.rows, Work::LockRows(work), reads, vec![])?;
        }
        let keys: Vec<&PlanColumn> =
            list.order.iter().take(query.order_by.len()).map(|(at, _)| &out.columns[*at]).collect();
        out.rows = self.limit(out.rows, &query, &keys)?;
        // DataFusion would remove OFFSET 0, and move the divisions below the sort again.
        let needs_barrier = query.offset.is_some() && self.max_rows(&query)?.is_none() && !self.is_root();
        if query.secured || needs_barrier || !after_limit.is_empty() {
            out.rows = self.unary(out.rows, Work::Barrier, vec![], vec![])?;
        }
        if !after_limit.is_empty() {
            out = self.complete(out, after_limit)?;
        }
        let columns: Vec<PlanColumn> = list.visible.iter().map(|at| out.columns[*at].clone()).collect();
        let plan = project(out.rows, columns.iter().map(|c| column(&c.name)).collect())
            .and_then(LogicalPlanBuilder::build);
        Ok(Lowered {
            plan: plan.map_err(from_df)?,
            columns,
            is_ordered: out.scope.is_ordered && self.order_is_seen,
        })
    }

    fn select_list(&self, query: &Query) -> Result<SelectList> {
        let mut exprs: Vec<Expr> = query.targets.iter().map(|t| t.expr.clone()).collect();
        let visible = (0..exprs.len()).filter(|at| !query.targets[*at].junk).collect();
        let mut prints = exprs.iter().map(fingerprint).collect::<Result<Vec<_>>>()?;
        let mut place = |expr: &Expr| -> Result<usize> {
            let print = fingerprint(expr)?;
            // Of volatile targets that read alike, `ORDER BY 2` means the one that it is a copy of.
            let same = (0..prints.len()).filter(|at| prints[*at] == print);
            if let Some(at) = same.min_by_key(|at| self.is_pinned(expr) && exprs[*at].at != expr.at) {
                return Ok(at);
            }
            prints.push(print);
            exprs.push(expr.clone());
            Ok(exprs.len() - 1)
        };
        let (mut order, mut collated) = (vec![], vec![]);
        for key in &query.order_by {
            if key.collation().is_some() && self.is_pinned(&key.expr) {
                collated.push((order.len(), place(key.value())?));
            }
            order.push((place(&key.expr)?, key.clone()));
        }
        let distinct_on: Option<Vec<usize>> = match &query.distinct {
            Distinct::On(keys) => Some(keys.iter().map(&mut place).collect::<Result<_>>()?),
            Distinct::No | Distinct::All => None,
        };
        for &at in distinct_on.iter().flatten() {
            if order.iter().all(|(known, _)| *known != at) {
                order.push((at, SortKey { expr: exprs[at].clone(), descending: false, nulls_first: false }));
            }
        }
        Ok(SelectList { exprs, visible, order, distinct_on, collated })
    }

    /// Volatile and set-returning expressions that are not keys wait for the sort. Sets run side by side: if one is a key, none
    /// waits.
    fn postpone_effects(&self, query: &Query, list: &mut SelectList) -> Postponed {
        if query.order_by.is_empty() || matches!(query.distinct, Distinct::All) {
            return vec![];
        }
        let sets_wait = !list.order.iter().any(|(_, key)| key.expr.returns_set());
        postpone(list, |_, e| match e.returns_set() {
            true => sets_wait,
            false => self.is_pinned(e) && !self.properties(e).allows(Rewrite::Move),
        })
    }

    /// Costly calls and the divisions of averages wait for the limit, where few of many rows come out.
    fn postpone_costly(&self, query: &Query, list: &mut SelectList, means: &[bool]) -> Result<Postponed> {
        let has_means = means.contains(&true) && !query.group_by.is_empty() && !self.cost_class.is_short();
        let has_costly = query.locking.is_empty()
            && self.statement.allows(Rewrite::Move)
            && list.exprs.iter().any(is_costly);
        let are_few = (has_means || has_costly)
            && !query.order_by.is_empty()
            && matches!(query.distinct, Distinct::No)
            && self.max_rows(query)?.is_some_and(|max| max <= ONE_BATCH);
        Ok(postpone(list, |at, e| are_few && (means.get(at) == Some(&true) || (has_costly && is_costly(e)))))
    }

    /// Computes what is not postponed, and carries along the columns that the rest reads.
    fn before_sort<'e>(
        &mut self,
        rel: Rel,
        list: &SelectList,
        postponed: impl Iterator<Item = &'e (usize, Expr)>,
    ) -> Result<Projected> {
        let mut exprs = list.exprs.clone();
        for (key, _) in &list.collated {
            exprs[list.order[*key].0].kind = ExprKind::Const(Datum::Null);
        }
        let rel = self.target_values(rel, &mut exprs)?;
        for (key, value) in &list.collated {
            let (at, mut key) = list.order[*key].clone();
            *key.value_mut() = exprs[*value].clone();
            exprs[at] = key.expr;
        }
        let mut columns = self.columns_for(&exprs);
        let mut scope = Scope { is_ordered: rel.scope.is_ordered, ..Scope::default() };
        for (_, later) in postponed {
            rewrite::expr(&mut later.clone(), 0, &mut |e, depth| {
                if let ExprKind::Column(read) = e.kind
                    && read.levels_up == depth
                    && !scope.columns.contains_key(&(read.range, read.column))
                {
                    let read = ColumnRef { levels_up: 0, ..read };
                    let carried = PlanColumn { name: self.name("o"), ty: rel.scope.get(read)?.ty };
                    scope.add(read.range, read.column, &carried.name, carried.ty);
                    exprs.push(Expr::new(ExprKind::Column(read), carried.ty));
                    columns.push(carried);
                }
                Ok(())
            })?;
        }
        let rows = self.project(rel, &exprs, &columns)?;
        columns.truncate(list.exprs.len());
        Ok(Projected { rows, columns, scope })
    }

    /// DISTINCT, ORDER BY and DISTINCT ON. `is_continued`: expressions will be computed for the sorted rows.
    fn sorted(
        &self,
        mut out: Projected,
        query: &Query,
        list: &SelectList,
        is_continued: bool,
    ) -> Result<Projected> {
        if matches!(query.distinct, Distinct::All) {
            // What is sorted by belongs to the output, or is a key of what does: it makes no further rows.
            let sorted = list.order.iter().map(|(at, _)| at).filter(|at| !list.visible.contains(at));
            let projected: Vec<PlanColumn> =
                list.visible.iter().chain(sorted).map(|at| out.columns[*at].clone()).collect();
            out.rows = self.distinct(out.rows, &projected)?;
            if out.scope.is_ordered && list.order.is_empty() {
                self.cost_class.stay_single();
            }
        }
        if list.order.is_empty() {
            return Ok(out);
        }
        let keys = list.order.iter().map(|(at, key)| {
            let by = &out.columns[*at];
            Ok(SortExpr::new(
                key_expr(column(&by.name), by.ty.oid, &self.env)?,
                !key.descending,
                key.nulls_first,
            ))
        });
        let keys = keys.collect::<Result<Vec<_>>>()?;
        let is_required = is_continued || has_running_limit(query) || self.is_order_at_risk(query)?;
        out.rows = match is_required && !out.scope.is_ordered {
            true => self.required_sort(out.rows, keys)?,
            false => self.sort(out.rows, keys, &out.scope)?,
        };
        out.scope.is_ordered = true;
        if let Some(keys) = &list.distinct_on {
            let reads =
                keys.iter().map(|at| &out.columns[*at]).map(|c| (Column::from_name(&c.name), c.ty.oid));
            out.rows = self.unary(out.rows, Work::FirstOfRun, reads.collect(), vec![])?;
        }
        Ok(out)
    }

    /// Computes the postponed expressions.
    fn complete(&mut self, out: Projected, postponed: Postponed) -> Result<Projected> {
        let mut rel = Rel { plan: out.rows.build().map_err(from_df)?, scope: out.scope };
        let mut exprs: Vec<Expr> =
            out.columns.iter().map(|c| self.made(&c.name, c.ty, &mut rel.scope)).collect();
        postponed.into_iter().for_each(|(at, e)| exprs[at] = e);
        let rel = self.target_values(rel, &mut exprs)?;
        let columns = self.columns_for(&exprs);
        let scope = Scope { is_ordered: rel.scope.is_ordered, ..Scope::default() };
        Ok(Projected { rows: self.project(rel, &exprs, &columns)?, columns, scope })
    }

    /// Adds what a projection cannot compute. A volatile call beside a set runs for each of the set's rows.
    fn target_values(&mut self, rel: Rel, exprs: &mut [Expr]) -> Result<Rel> {
        let rel = self.movable_subqueries(rel, exprs)?;
        let rel = self.set_calls(rel, exprs)?;
        self.subqueries(rel, exprs)
    }

    fn columns_for(&self, exprs: &[Expr]) -> Vec<PlanColumn> {
        exprs.iter().map(|e| PlanColumn { name: self.name("o"), ty: e.ty }).collect()
    }
}

/// Takes the expressions that may wait and are no keys out of the list; nulls hold their places.
fn postpone(list: &mut SelectList, may_wait: impl Fn(usize, &Expr) -> bool) -> Postponed {
    let mut postponed = vec![];
    for &at in &list.visible {
        if may_wait(at, &list.exprs[at]) && !list.is_key(at) {
            let null = Expr::constant(Datum::Null, list.exprs[at].ty);
            postponed.push((at, std::mem::replace(&mut list.exprs[at], null)));
        }
    }
    postponed
}

/// Whether an expression calls a user-defined function or `ts_headline`, and is computed from its row alone.
fn is_costly(e: &Expr) -> bool {
    let is_call = |e: &Expr| match e.kind {
        ExprKind::Call { function, .. } => {
            function >= Oid::FIRST_USER
                || Registry::get().proc(function).is_some_and(|row| row.name == "ts_headline")
        }
        _ => false,
    };
    rewrite::any(e, &is_call) && !e.returns_set() && !has_subquery(e)
}
