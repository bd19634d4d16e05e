//! Mixed plans: in a query that the batch executor runs, the row executor computes the joins that it is cheaper for. Their rows
//! are handed over as those of a WITH query.

use sql_bind::bind::conjuncts_of;
use sql_catalog::ir::expand::FIRST_MADE;
use sql_catalog::ir::{CteBody, Expr, FromItem, FromKind, GivenSlot, JoinKind, Properties, Query, Rewrite};
use sql_types::Result;

use super::choose::executor;
use super::cost::SMALL_JOB;
use super::nested::{Sizes, all_of, has_call, is_computable};
use super::pull_up::{enclose, expand_joins, rows_reached};
use super::query::{QueryPlan, RowRun};
use super::size::rows_of;
use crate::expr::EvalContext;
use crate::table::TableCodec;

/// Joins of one statement that are planned for the row executor.
const MAX_TRIED: usize = 8;

pub struct MixedPlan {
    /// What is left for the batch executor.
    pub query: Query,
    pub parts: Vec<RowPart>,
}

pub struct RowPart {
    pub slot: GivenSlot,
    /// The name that the rest of the query has for it.
    pub name: String,
    pub query: Query,
    pub run: RowRun,
}

/// `None`: the batch executor does best alone.
pub fn mixed_plan(query: &Query, sizes: Sizes<'_>, eval: &EvalContext<'_>) -> Result<Option<MixedPlan>> {
    let executor = executor(eval.call.session);
    let is_random = executor == "random";
    if executor == "batch" || !(is_random || reads_many_rows(query, sizes, eval)?) {
        return Ok(None);
    }
    let statement = query.properties(Some(eval.call.catalog));
    let mut mixer = Mixer { sizes, eval, statement, is_random, tried: 0, parts: vec![] };
    let mut query = query.clone();
    mixer.query(&mut query)?;
    Ok((!mixer.parts.is_empty()).then_some(MixedPlan { query, parts: mixer.parts }))
}

/// Whether scanning a query's tables would cost more than starting the batch executor.
fn reads_many_rows(query: &Query, sizes: Sizes<'_>, eval: &EvalContext<'_>) -> Result<bool> {
    let mut tables = vec![];
    query.for_each_query(0, &mut |query, _| tables.extend(query.ranges.iter().map(|entry| &entry.kind)));
    let mut rows = 0.0;
    for kind in tables {
        match kind {
            FromKind::PartitionTree(_) => return Ok(true),
            FromKind::Table(table) if eval.call.catalog.table(table.oid()).is_some() => {
                rows += rows_of(sizes.store, sizes.view, &*TableCodec::of(eval.call.catalog, table.oid())?)?;
            }
            _ => {}
        }
    }
    Ok(rows > SMALL_JOB)
}

/// Whether FROM has a left join, a function or a lateral subquery.
fn has_dependent_item(query: &Query) -> bool {
    fn has_left_join(item: &FromItem) -> bool {
        let FromItem::Join { kind, left, right, .. } = item else { return false };
        *kind == JoinKind::Left || has_left_join(left) || has_left_join(right)
    }
    let is_lateral = |kind: &FromKind| {
        matches!(kind, FromKind::Functions { .. } | FromKind::Subquery { lateral: true, .. })
    };
    query.from.iter().any(has_left_join) || query.ranges.iter().any(|entry| is_lateral(&entry.kind))
}

struct Mixer<'m> {
    sizes: Sizes<'m>,
    eval: &'m EvalContext<'m>,
    statement: Properties,
    /// See `choose::forced_to_rows`.
    is_random: bool,
    tried: usize,
    parts: Vec<RowPart>,
}

impl Mixer<'_> {
    /// Hands over the join of a query, or else those of the queries in its FROM and WITH.
    fn query(&mut self, query: &mut Query) -> Result<()> {
        if self.tried >= MAX_TRIED || !query.locking.is_empty() || self.hand_over(query)? {
            return Ok(());
        }
        for cte in query.ctes.iter_mut().filter(|cte| !cte.recursive) {
            if let CteBody::Query(body) = &mut cte.body {
                self.query(body)?;
            }
        }
        for entry in &mut query.ranges {
            if let FromKind::Subquery { query, .. } = &mut entry.kind {
                self.query(query)?;
            }
        }
        let sides = query.set_op.iter_mut().flat_map(|set_op| [&mut set_op.left, &mut set_op.right]);
        sides.into_iter().try_for_each(|side| self.query(side))
    }

    fn hand_over(&mut self, query: &mut Query) -> Result<bool> {
        let Some((mut rest, part)) = self.split(query)? else { return Ok(false) };
        self.tried += 1;
        let plan = QueryPlan::new(part);
        let run = plan.choose(self.sizes, self.eval, &|_| false)?;
        let gains = |run: &RowRun| {
            self.is_random || run.plan.query.cost.total() + SMALL_JOB < run.plan.query.batch_cost
        };
        let (Some(run), Some(entry)) = (run.filter(gains), rest.ranges.last_mut()) else { return Ok(false) };
        let slot = GivenSlot::With(FIRST_MADE + self.parts.len() as u32);
        let name = format!("lookups_{}", self.parts.len() + 1);
        (entry.kind, entry.alias) = (FromKind::Given(slot), name.clone());
        self.parts.push(RowPart { slot, name, query: plan.query, run });
        *query = rest;
        Ok(true)
    }

    /// The query over its last range, and the query of that range: FROM with what the row executor can do of WHERE, ORDER BY and
    /// LIMIT. `None`: it cannot run by itself.
    fn split(&self, query: &Query) -> Result<Option<(Query, Query)>> {
        let catalog = Some(self.eval.call.catalog);
        let can_move = |properties: Properties| properties.before(self.statement).allows(Rewrite::Move);
        let keeps_order = |kind: &FromKind| matches!(kind, FromKind::Subquery { query, .. } if query.properties(None).is_ordered);
        if query.from.is_empty()
            || !query.samples.is_empty()
            || query.ranges.iter().any(|entry| keeps_order(&entry.kind))
            || query.secured
        {
            return Ok(None);
        }
        let mut rest = query.clone();
        expand_joins(&mut rest)?;
        let goes =
            |e: &Expr| is_computable(e, &Query::default()) && !has_call(e) && can_move(e.properties(catalog));
        let (filter, staying): (Vec<Expr>, Vec<Expr>) =
            rest.filter.take().iter().flat_map(conjuncts_of).cloned().partition(goes);
        // It would run for each joined row, not before an outer join or a lateral item.
        if rest.limit.is_none()
            && staying.iter().any(|e| !e.properties(catalog).allows(Rewrite::Prefetch))
            && has_dependent_item(&rest)
        {
            return Ok(None);
        }
        let mut part =
            Query { from: std::mem::take(&mut rest.from), filter: all_of(filter), ..Query::default() };
        if staying.is_empty() && rest.windows.is_empty() && rest.order_by.iter().all(|key| goes(&key.expr)) {
            part.limit = rows_reached(&rest).filter(goes);
            part.with_ties = rest.with_ties && part.limit.is_some();
            part.order_by.extend(part.limit.iter().flat_map(|_| rest.order_by.iter().cloned()));
        }
        rest.filter = all_of(staying);
        let range = enclose(&mut rest, part)?;
        rest.from = vec![FromItem::Range(range)];
        let mut entry = rest.ranges[range.0 as usize].clone();
        let FromKind::Subquery { query: part, .. } = &mut entry.kind else { return Ok(None) };
        if part.is_correlated() {
            return Ok(None);
        }
        // Its WITH queries go along, unless the rest reads them too: two runs need not agree.
        let mut others = Query { ctes: vec![], ..rest.clone() };
        others.ranges.pop();
        let mut is_shared = false;
        others.for_each_query(0, &mut |query, _| {
            is_shared |= query.ranges.iter().any(|entry| matches!(entry.kind, FromKind::Cte { .. }));
        });
        let part = Query { ctes: rest.ctes.clone(), ..Query::all_of(entry) };
        let is_alone = (!is_shared || part.ctes.is_empty()) && !part.is_correlated();
        Ok((is_alone && can_move(part.properties(catalog))).then_some((rest, part)))
    }
}
