//! Index advice: which indexes would make a workload cheaper, by the planner's own estimates with `hypothetical` indexes.
//!
//! `candidates` lists the indexes that a query could use. The one that saves most time is taken, the costs are renewed, and so on
//! until none is worth its upkeep.

mod candidates;
pub mod hypothetical;

use super::{QueryPlan, Sizes, pull_up};
use crate::expr::{CallContext, EvalContext};
use candidates::{Candidate, candidates};
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::{CatalogSnapshot, IndexColumn, IndexDescriptor};
use sql_catalog::ir::{Bound, Expr, ExprKind, InsertSource, ModifyKind, Query, Target};
use sql_state::info::SessionInfo;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const MAX_ADVICE: usize = 20;
/// An index helps a statement if it divides its cost by this, and saves so much in the unit of `cost`. The estimates cannot
/// tell smaller gains.
const MIN_FACTOR: f64 = 2.0;
const MIN_GAIN: f64 = 500.0;
/// Milliseconds that an index adds to the change of a row.
const UPKEEP: f64 = 0.005;
/// Each further column has to make the statements cheaper by this factor.
const COLUMN_WORTH: f64 = 1.2;

/// A statement, with what all its calls have taken.
pub struct WorkloadStatement {
    pub bound: Bound,
    pub id: Option<i64>,
    pub millis: f64,
    pub rows: u64,
}

pub struct IndexAdvice {
    pub index: IndexDescriptor,
    /// The statements that it helps, and the sums of their costs.
    pub ids: Vec<i64>,
    pub cost_before: f64,
    pub cost_after: f64,
    pub saved_millis: f64,
}

pub struct Advisor<'a> {
    pub session: &'a SessionInfo,
    pub sizes: Sizes<'a>,
    pub cancel: &'a CancelToken,
    /// With the indexes that were advised so far.
    pub catalog: Arc<CatalogSnapshot>,
}

struct Read {
    query: Query,
    id: Option<i64>,
    /// Under `Advisor::catalog`.
    cost: f64,
    millis: f64,
    candidates: BTreeSet<Candidate>,
}

/// What a candidate would do: the reads that it helps, by position, with their new costs.
struct Effect {
    helped: Vec<(usize, f64)>,
    saved_millis: f64,
}

impl Advisor<'_> {
    /// The most useful index comes first.
    pub fn advise(mut self, workload: Vec<WorkloadStatement>) -> Result<Vec<IndexAdvice>> {
        let (mut reads, mut changed_rows) = (vec![], BTreeMap::<Oid, u64>::new());
        for statement in workload {
            if let Bound::Modify(modify) = &statement.bound {
                *changed_rows.entry(modify.table.oid()).or_default() += statement.rows;
            }
            reads.extend(self.read_of(statement)?);
        }
        let (mut advice, mut effects) = (vec![], BTreeMap::new());
        while advice.len() < MAX_ADVICE {
            for candidate in reads.iter().flat_map(|read| &read.candidates) {
                if !effects.contains_key(candidate) {
                    let mut effect = self.effect(candidate, &reads)?;
                    effect.saved_millis -=
                        UPKEEP * changed_rows.get(&candidate.table).map_or(0.0, |rows| *rows as f64);
                    effects.insert(candidate.clone(), effect);
                }
            }
            let Some((candidate, effect)) = best(&effects, &reads) else { break };
            let (table, helped) = (candidate.table, effect.helped.clone());
            advice.push(self.adopt(candidate, effect, &mut reads)?);
            let is_stale = |other: &Candidate| {
                other.table == table || helped.iter().any(|(at, _)| reads[*at].candidates.contains(other))
            };
            effects.retain(|other, effect| {
                !is_stale(other)
                    && effect.helped.iter().all(|(at, _)| helped.iter().all(|(own, _)| own != at))
            });
        }
        Ok(advice)
    }

    /// The query by which a statement finds its rows.
    fn read_of(&self, statement: WorkloadStatement) -> Result<Option<Read>> {
        let mut query = match statement.bound {
            Bound::Query(query) => query,
            Bound::Rewritten(_) => return Ok(None),
            Bound::Modify(modify) => match modify.kind {
                ModifyKind::Insert { source: InsertSource::Query(query), .. } => *query,
                ModifyKind::Update { .. } | ModifyKind::Delete => {
                    let one = Expr::new(ExprKind::Const(Datum::Int4(1)), TypeRef::of(Oid::INT4));
                    Query { targets: vec![Target::of(one)], ..modify.query }
                }
                ModifyKind::Insert { .. } | ModifyKind::Merge(_) => return Ok(None),
            },
        };
        pull_up(&mut query, &self.catalog, self.session)?;
        let Some(cost) = self.cost(&query, &self.catalog)?.filter(|cost| *cost > MIN_GAIN) else {
            return Ok(None);
        };
        let candidates = candidates(&query, &self.catalog);
        Ok(Some(Read { query, id: statement.id, cost, millis: statement.millis, candidates }))
    }

    /// `None`: the planner has no estimate.
    fn cost(&self, query: &Query, catalog: &CatalogSnapshot) -> Result<Option<f64>> {
        self.cancel.check()?;
        let eval = EvalContext { call: CallContext::new(self.session, catalog), params: &[] };
        // A statement that cannot be planned without its values is left out.
        let plan = QueryPlan::new(query.clone()).generic_plan(self.sizes, &eval).ok().flatten();
        Ok(plan.map(|plan| plan.min_cost()))
    }

    fn with(&self, candidate: &Candidate) -> Result<(IndexDescriptor, Arc<CatalogSnapshot>)> {
        let columns =
            candidate.columns.iter().map(|column| IndexColumn { column: *column, ..Default::default() });
        let index =
            IndexDescriptor { table: candidate.table, columns: columns.collect(), ..Default::default() };
        let index = hypothetical::completed(index, &self.catalog)?;
        let catalog = hypothetical::with_indexes(&self.catalog, std::slice::from_ref(&index));
        Ok((index, catalog))
    }

    fn effect(&self, candidate: &Candidate, reads: &[Read]) -> Result<Effect> {
        let ((_, catalog), mut effect) =
            (self.with(candidate)?, Effect { helped: vec![], saved_millis: 0.0 });
        let may_use =
            |other: &Candidate| (other.table, other.columns[0]) == (candidate.table, candidate.columns[0]);
        for (at, read) in reads.iter().enumerate().filter(|(_, read)| read.candidates.iter().any(may_use)) {
            if let Some(cost) = self.cost(&read.query, &catalog)?
                && cost * MIN_FACTOR <= read.cost
                && cost + MIN_GAIN <= read.cost
            {
                effect.helped.push((at, cost));
                effect.saved_millis += read.millis * (1.0 - cost / read.cost);
            }
        }
        Ok(effect)
    }

    fn adopt(&mut self, candidate: &Candidate, effect: &Effect, reads: &mut [Read]) -> Result<IndexAdvice> {
        let (index, catalog) = self.with(candidate)?;
        self.catalog = catalog;
        let saved_millis = effect.saved_millis;
        let mut advice = IndexAdvice { index, ids: vec![], cost_before: 0.0, cost_after: 0.0, saved_millis };
        for (at, cost) in &effect.helped {
            let read = &mut reads[*at];
            advice.ids.extend(read.id);
            (advice.cost_before, advice.cost_after) =
                (advice.cost_before + read.cost, advice.cost_after + cost);
            (read.millis, read.cost) = (read.millis * cost / read.cost, *cost);
        }
        Ok(advice)
    }
}

/// The candidate that saves most, or one for the same statements that has fewer columns and is nearly as cheap.
fn best<'e>(effects: &'e BTreeMap<Candidate, Effect>, reads: &[Read]) -> Option<(&'e Candidate, &'e Effect)> {
    let useful = || effects.iter().filter(|(_, effect)| effect.saved_millis > 0.0);
    let (_, most) = useful().max_by(|a, b| a.1.saved_millis.total_cmp(&b.1.saved_millis))?;
    let helped = |effect: &Effect| effect.helped.iter().map(|(at, _)| *at).collect::<Vec<_>>();
    let left = |(candidate, effect): &(&Candidate, &Effect)| {
        let millis = effect.helped.iter().map(|(at, cost)| reads[*at].millis * cost / reads[*at].cost);
        millis.sum::<f64>() * COLUMN_WORTH.powi(candidate.columns.len() as i32)
    };
    useful().filter(|(_, effect)| helped(effect) == helped(most)).min_by(|a, b| left(a).total_cmp(&left(b)))
}
