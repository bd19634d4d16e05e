//! Items of FROM that read what precedes them, and subqueries in the predicates of joins.

use super::from::FromCx;
use super::{Lowerer, Rel};
use crate::leaf::PlanColumn;
use crate::unary::{SetCalls, Work};
use datafusion::logical_expr::LogicalPlanBuilder;
use sql_catalog::ir::{
    ColumnRef, Expr, ExprKind, FromEntry, FromIndex, FromItem, FromKind, JoinKind, Properties, Query,
    Rewrite, Target, rewrite,
};
use sql_plan::expr::table_function;
use sql_plan::plan::{conjuncts_of, has_subquery, ranges_read};
use sql_runtime::resources::error::from_df;
use sql_types::types::Datum;
use sql_types::{Result, SqlError};

impl Lowerer {
    /// Joins an item that reads columns of `left`.
    #[expect(clippy::too_many_arguments, reason = "one recursive walk over FROM with its whole state")]
    pub(super) fn lateral_item(
        &mut self,
        left: Rel,
        item: &FromItem,
        kind: JoinKind,
        on: Option<&Expr>,
        filterable: bool,
        query: &Query,
        cx: &mut FromCx,
    ) -> Result<Rel> {
        let inner = matches!(kind, JoinKind::Cross | JoinKind::Inner);
        let mut left = if filterable { self.rows_for_item(left, item, query, cx)? } else { left };
        if let Some(on) = on.filter(|_| inner) {
            let can_copy = |e: &Expr| !has_subquery(e) && !self.is_pinned(e) && covers(&left, e);
            let early: Vec<Expr> = conjuncts_of(on).into_iter().filter(|e| can_copy(e)).cloned().collect();
            left = self.filter(left, &early)?;
        }
        match item {
            // a × (b ⋈ c) is (a × b) ⋈ c, when b is not the side that may be missing.
            FromItem::Join { kind: join, left: first, right: second, on: condition, .. }
                if inner && on.is_none() && !matches!(join, JoinKind::Right | JoinKind::Full) =>
            {
                let rel = self.join_item(Some(left), first, JoinKind::Cross, None, filterable, query, cx)?;
                self.join_item(Some(rel), second, *join, condition.as_ref(), filterable, query, cx)
            }
            FromItem::Join { .. } => Err(SqlError::not_built("a lateral reference in this kind of join")),
            FromItem::Range(range) => match &query.ranges[range.0 as usize].kind {
                FromKind::Functions { .. } if inner || on.is_none_or(always) => {
                    let rel = self.functions_over(left, *range, !inner, query)?;
                    self.filter_joined(rel, on)
                }
                FromKind::Subquery { query: body, .. } if inner || on.is_none_or(always) => {
                    let (late, early) = match on.filter(|on| !always(on)) {
                        Some(on) if has_subquery(on) => (Some(on), None),
                        on => (None, on),
                    };
                    let rel =
                        self.lateral(left, *range, (body, &query.ranges[range.0 as usize]), !inner, early)?;
                    self.filter_joined(rel, late)
                }
                _ if kind == JoinKind::Left => {
                    let body = filtered(*range, on, query)?;
                    self.lateral(left, *range, (&body, &query.ranges[range.0 as usize]), true, None)
                }
                _ => Err(SqlError::internal("RIGHT or FULL JOIN with a lateral reference")),
            },
        }
    }

    /// The rows that a lateral item runs for. DataFusion pushes no predicate below a function or a subquery, so those that read
    /// only `left` are applied here.
    fn rows_for_item(&mut self, left: Rel, item: &FromItem, query: &Query, cx: &mut FromCx) -> Result<Rel> {
        let mut left = self.restrict_early(left, query, cx)?;
        let has_effects = !self.item_properties(item, query).allows(Rewrite::Prefetch);
        if has_effects && keeps_order(&left, query, cx)? {
            left = self.in_leader_order(left, cx)?;
            left = self.in_index_order(left, query, cx)?;
        }
        match has_effects || self.has_due_effects(&left, query, cx) {
            true => self.restrict_with_effects(left, query, cx),
            false => Ok(left),
        }
    }

    fn item_properties(&self, item: &FromItem, query: &Query) -> Properties {
        let mut ranges = vec![];
        if !self.statement.allows(Rewrite::Prefetch) {
            item.add_ranges(&mut ranges);
        }
        let ranges = ranges.into_iter().map(|range| query.ranges[range.0 as usize].clone()).collect();
        self.query_properties(&Query { ranges, ..Query::default() })
    }

    /// Applies the conjuncts that read only `left` and are not pinned.
    fn restrict_early(&mut self, left: Rel, query: &Query, cx: &mut FromCx) -> Result<Rel> {
        let due = cx.conjuncts.extract_if(.., |e| !self.is_pinned(e) && covers(&left, e)).collect();
        Ok(self.restrict(left, due, query)?.0)
    }

    /// Whether the conjuncts that are left read only `left`, and one has side effects. It then runs once for each of these rows,
    /// as in PostgreSQL, however many rows an outer join or a lateral item makes of it. Under a LIMIT it waits for the joined rows.
    pub(super) fn has_due_effects(&self, left: &Rel, query: &Query, cx: &FromCx) -> bool {
        !self.statement.allows(Rewrite::Prefetch)
            && query.limit.is_none()
            && cx.conjuncts.iter().any(|e| !self.properties(e).allows(Rewrite::Prefetch))
            && cx.conjuncts.iter().all(|e| covers(left, e))
    }

    /// Applies all conjuncts that read only `left`. A pinned one that reads no column belongs to the joined rows.
    pub(super) fn restrict_with_effects(&mut self, left: Rel, query: &Query, cx: &mut FromCx) -> Result<Rel> {
        let left = self.restrict_early(left, query, cx)?;
        let reads_row = |e: &Expr| any_column(e, &|_| true);
        let due: Vec<Expr> = cx.conjuncts.extract_if(.., |e| reads_row(e) && covers(&left, e)).collect();
        self.filter(left, &due)
    }

    /// Applies the predicate of an inner join, with its subqueries.
    fn filter_joined(&mut self, rel: Rel, on: Option<&Expr>) -> Result<Rel> {
        let Some(on) = on.filter(|on| !always(on)) else { return Ok(rel) };
        let mut on = [on.clone()];
        let rel = self.subqueries(rel, &mut on)?;
        self.filter(rel, &on)
    }

    /// The rows of functions beside each row that their arguments read.
    pub(super) fn functions_over(
        &mut self,
        rel: Rel,
        range: FromIndex,
        outer: bool,
        query: &Query,
    ) -> Result<Rel> {
        let entry = &query.ranges[range.0 as usize];
        let FromKind::Functions { calls, ordinality } = &entry.kind else {
            return Err(SqlError::internal("an item of FROM that is no function"));
        };
        let mut exprs: Vec<Expr> = calls.iter().map(|f| f.call.clone()).collect();
        let mut rel = self.call_arguments(rel, &mut exprs)?;
        let columns = columns_of(&exprs);
        let slots = |c: ColumnRef| columns.iter().position(|known| *known == c);
        let functions = calls.iter().zip(exprs).map(|(function, call)| {
            table_function(&sql_catalog::ir::TableFunction { call, ..function.clone() }, &slots)
        });
        let calls = functions.collect::<Result<Vec<_>>>()?;
        let reads = columns.iter().map(|c| rel.scope.get(*c).map(|s| (s.column.clone(), s.ty.oid)));
        let reads = reads.collect::<Result<Vec<_>>>()?;
        let added: Vec<PlanColumn> =
            entry.columns.iter().map(|c| PlanColumn { name: self.name("c"), ty: c.ty }).collect();
        self.label(&added, entry);
        let work = Work::ProjectSet(SetCalls { calls, ordinality: *ordinality, outer });
        let builder = self.unary(LogicalPlanBuilder::from(rel.plan), work, reads, added.clone())?;
        rel.plan = builder.build().map_err(from_df)?;
        for (c, made) in entry.columns.iter().zip(&added) {
            rel.scope.add(range, c.number, &made.name, made.ty);
        }
        Ok(rel)
    }

    /// Computes the subqueries of a join's condition on the side whose columns they read.
    pub(super) fn side_subqueries(
        &mut self,
        mut left: Rel,
        mut right: Rel,
        conjuncts: &mut [Expr],
    ) -> Result<(Rel, Rel)> {
        for conjunct in conjuncts.iter_mut().filter(|e| has_subquery(e)) {
            let mut found = vec![];
            rewrite::replace(conjunct, &mut |e| {
                if !matches!(e.kind, ExprKind::Subquery(_)) {
                    return Ok(None);
                }
                found.push(e.clone());
                let number = found.len() as i16;
                let place = ColumnRef { levels_up: 0, range: FromIndex(u32::MAX), column: number };
                Ok(Some(Expr::new(ExprKind::Column(place), e.ty)))
            })?;
            let mut values = vec![];
            for subquery in found {
                let mut value = [subquery];
                if covers(&left, &value[0]) {
                    left = self.subqueries(left, &mut value)?;
                } else if covers(&right, &value[0]) {
                    right = self.subqueries(right, &mut value)?;
                } else {
                    return Err(SqlError::not_built(
                        "a subquery over both sides in the condition of an outer join",
                    ));
                }
                values.extend(value);
            }
            rewrite::replace(conjunct, &mut |e| {
                Ok(match &e.kind {
                    ExprKind::Column(c) if c.range == FromIndex(u32::MAX) => {
                        values.get(c.column as usize - 1).cloned()
                    }
                    _ => None,
                })
            })?;
        }
        Ok((left, right))
    }
}

/// Whether the rows have all columns of their query that an expression reads, also in its subqueries.
fn covers(rel: &Rel, e: &Expr) -> bool {
    !any_column(e, &|column| rel.scope.get(column).is_err())
}

/// Whether `test` holds for a column of its own query that an expression reads, also in its subqueries.
fn any_column(e: &Expr, test: &dyn Fn(ColumnRef) -> bool) -> bool {
    let mut found = false;
    e.walk_deep(&mut |e, depth| {
        found |= matches!(e.kind, ExprKind::Column(c) if c.levels_up == depth && test(ColumnRef { levels_up: 0, ..c }));
    });
    found
}

/// Whether the rows keep their order to the end of WHERE: only lateral items are left, and no subquery that could become a join.
fn keeps_order(left: &Rel, query: &Query, cx: &FromCx) -> Result<bool> {
    for (entry, range) in query.ranges.iter().zip((0..).map(FromIndex)) {
        let is_done = matches!(entry.kind, FromKind::Join { .. }) || left.scope.has(range);
        if !is_done && !is_lateral(&FromItem::Range(range), query)? {
            return Ok(false);
        }
    }
    Ok(!cx.conjuncts.iter().any(has_subquery))
}

/// Whether an item reads columns of items outside of it.
pub(super) fn is_lateral(item: &FromItem, query: &Query) -> Result<bool> {
    Ok(!read_outside(item, query)?.is_empty())
}

fn read_outside(item: &FromItem, query: &Query) -> Result<Vec<FromIndex>> {
    let (mut inside, mut read) = (vec![], vec![]);
    item.add_ranges(&mut inside);
    let mut note = |e: &mut Expr, depth: u16| -> Result<()> {
        if let ExprKind::Column(c) = &e.kind
            && c.levels_up == depth
            && !inside.contains(&c.range)
        {
            read.push(c.range);
        }
        Ok(())
    };
    for range in &inside {
        match &query.ranges[range.0 as usize].kind {
            FromKind::Functions { calls, .. } => {
                calls.iter().try_for_each(|f| rewrite::expr(&mut f.call.clone(), 0, &mut note))?;
            }
            FromKind::Subquery { query: inner, .. } => {
                rewrite::query(&mut inner.as_ref().clone(), 1, &mut note)?
            }
            _ => {}
        }
    }
    // The predicates of a lateral query that has become a part of this one.
    let mut joins = vec![item];
    while let Some(join) = joins.pop() {
        if let FromItem::Join { left, right, on, .. } = join {
            joins.extend([&**left, &**right]);
            on.iter().try_for_each(|on| rewrite::expr(&mut on.clone(), 0, &mut note))?;
        }
    }
    Ok(read)
}

/// The items of FROM that inner joins without predicates of their own connect.
pub(super) fn inner_items(from: &[FromItem]) -> Vec<&FromItem> {
    let (mut items, mut left_over) = (vec![], from.iter().rev().collect::<Vec<_>>());
    while let Some(item) = left_over.pop() {
        match item {
            FromItem::Join { kind: JoinKind::Inner | JoinKind::Cross, left, right, on: None, .. } => {
                left_over.extend([&**right, &**left]);
            }
            _ => items.push(item),
        }
    }
    items
}

/// FROM in the order of its joins. In `a, b, LATERAL f(a) WHERE b.id = f` nothing joins `b` to `a`: `f` goes before it,
/// and no pairs of all their rows are made.
pub(super) fn lateral_order<'f>(
    from: &'f [FromItem],
    query: &Query,
    conjuncts: &[Expr],
) -> Result<Vec<&'f FromItem>> {
    let all_of = |items: &[&FromItem]| {
        let mut all = vec![];
        items.iter().for_each(|item| item.add_ranges(&mut all));
        all
    };
    let meets = |a: &[FromIndex], b: &[FromIndex]| a.iter().any(|range| b.contains(range));
    let links: Vec<Vec<FromIndex>> = conjuncts.iter().map(ranges_read).collect();
    let linked = |a: &[FromIndex], b: &[FromIndex]| links.iter().any(|link| meets(link, a) && meets(link, b));
    let (mut items, mut is_moved) = (inner_items(from), false);
    for at in 2..items.len() {
        let (read, between) = (read_outside(items[at], query)?, all_of(&items[at - 1..at]));
        if !read.is_empty()
            && !meets(&read, &between)
            && linked(&between, &all_of(&items[at..=at]))
            && !linked(&between, &all_of(&items[..at - 1]))
        {
            items.swap(at - 1, at);
            is_moved = true;
        }
    }
    Ok(if is_moved { items } else { from.iter().collect() })
}

fn always(e: &Expr) -> bool {
    matches!(e.kind, ExprKind::Const(Datum::Bool(true)))
}

/// The columns that expressions read, each once.
pub(super) fn columns_of(exprs: &[Expr]) -> Vec<ColumnRef> {
    let mut columns: Vec<ColumnRef> = vec![];
    for e in exprs {
        e.walk(&mut |e| {
            if let ExprKind::Column(c) = &e.kind
                && !columns.contains(c)
            {
                columns.push(*c);
            }
        });
    }
    columns
}

/// `SELECT * FROM item WHERE on`, one level further in than the item.
fn filtered(range: FromIndex, on: Option<&Expr>, query: &Query) -> Result<Query> {
    let entry = &query.ranges[range.0 as usize];
    let mut body =
        Query { ranges: vec![FromEntry { ..entry.clone() }], filter: on.cloned(), ..Query::default() };
    rewrite::shift_ctes(&mut body, 0)?;
    let own = FromIndex(0);
    // What the item and the predicate read of the outer query is one level further out now.
    rewrite::query(&mut body, 0, &mut |e, depth| {
        if let ExprKind::Column(c) = &mut e.kind
            && c.levels_up >= depth
        {
            *c = match c.levels_up == depth && c.range == range {
                true => ColumnRef { range: own, ..*c },
                false => ColumnRef { levels_up: c.levels_up + 1, ..*c },
            };
        }
        Ok(())
    })?;
    body.from = vec![FromItem::Range(own)];
    body.targets = entry
        .columns
        .iter()
        .map(|c| {
            let column = ColumnRef { levels_up: 0, range: own, column: c.number };
            let expr = Expr::new(ExprKind::Column(column), c.ty);
            Target { expr, name: c.name.clone(), origin: None, junk: false }
        })
        .collect();
    Ok(body)
}
