//! Top-k pruning, for queries that want only the ends of a column's order: `ORDER BY … LIMIT`, `min` and `max`. Their scan
//! begins with the segments that have the best bounds, so that the bounds which these set rule the others out.
//!
//! A sort publishes its bound through DataFusion's dynamic filter. Extremes keep theirs here, in `Best`: DataFusion's filter
//! for them forgets a column that has had nothing but nulls so far, and with it the rows that it would want.

use super::ScanExec;
use super::cut::Morsel;
use super::input::Part;
use crate::columnar::stored::PLAIN;
use crate::evaluate::Evaluate;
use crate::wrap::WrapExec;
use datafusion::arrow::array::RecordBatch;
use datafusion::functions_aggregate::min_max::{Max, Min};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use parking_lot::Mutex;
use std::cmp::Ordering;
use std::sync::Arc;
use storage::segment::{Chunk, Zone};

type Plan = Arc<dyn ExecutionPlan>;

/// One end of a column that goes out.
#[derive(Clone, Copy, Debug)]
pub(super) struct TopKKey {
    output: usize,
    is_greatest: bool,
}

/// What the operator above a scan wants of it.
#[derive(Clone, Debug, Default)]
pub(super) enum Wanted {
    #[default]
    All,
    First(TopKKey),
    /// Of integers, and nothing else.
    Extremes(Vec<TopKKey>),
}

/// For each top-k key, the extreme of the rows that have gone out in one run.
#[derive(Debug, Default)]
pub(super) struct Best(Mutex<Vec<Option<i64>>>);

/// Passes the top-k keys to the scans of a plan.
pub(crate) fn push_top_k(plan: &Plan) {
    if let Some((scan, wanted)) = first_rows(plan).or_else(|| extremes(plan)) {
        scan.wanted.get_or_init(|| wanted);
    }
    plan.children().into_iter().for_each(push_top_k);
}

fn first_rows(plan: &Plan) -> Option<(&ScanExec, Wanted)> {
    let sort = plan.downcast_ref::<SortExec>().filter(|sort| sort.fetch().is_some())?;
    let key = sort.expr().first();
    let (scan, output) = origin(sort.input(), &key.expr)?;
    let top_k = TopKKey { output, is_greatest: key.options.descending };
    (!scan.plan.dynamic_filters.is_empty()).then_some((scan, Wanted::First(top_k)))
}

fn extremes(plan: &Plan) -> Option<(&ScanExec, Wanted)> {
    let aggregate = plan.downcast_ref::<AggregateExec>().filter(|aggregate| {
        matches!(aggregate.mode(), AggregateMode::Partial | AggregateMode::Single)
            && aggregate.group_expr().is_empty()
            && aggregate.filter_expr().iter().all(Option::is_none)
    })?;
    let top_k = |call: &Arc<AggregateFunctionExpr>| {
        let (function, arguments) = (call.fun().inner(), call.expressions());
        let is_greatest = function.is::<Max>();
        let is_extreme = (is_greatest || function.is::<Min>()) && call.field().data_type().is_integer();
        let (scan, output) = origin(aggregate.input(), arguments.first().filter(|_| is_extreme)?)?;
        Some((scan, TopKKey { output, is_greatest }))
    };
    let (scans, top_k_keys): (Vec<_>, Vec<_>) =
        aggregate.aggr_expr().iter().map(top_k).collect::<Option<_>>()?;
    Some((*scans.first()?, Wanted::Extremes(top_k_keys)))
}

/// The scan and its column that an expression over a plan's rows is, if all of the scan's rows come through.
fn origin<'p>(plan: &'p Plan, expr: &Arc<dyn PhysicalExpr>) -> Option<(&'p ScanExec, usize)> {
    let column = expr.downcast_ref::<Column>()?.index();
    let plan = plan.downcast_ref::<WrapExec<Evaluate>>().map_or(plan, |wrapper| &wrapper.input);
    if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
        return origin(projection.input(), &projection.expr().get(column)?.expr);
    }
    match plan.downcast_ref::<CooperativeExec>() {
        Some(rounds) => origin(rounds.input(), expr),
        None => Some((plan.downcast_ref::<ScanExec>()?, column)),
    }
}

impl Wanted {
    fn top_k_keys(&self) -> &[TopKKey] {
        match self {
            Wanted::All => &[],
            Wanted::First(top_k) => std::slice::from_ref(top_k),
            Wanted::Extremes(top_k_keys) => top_k_keys,
        }
    }

    /// The best segment for each top-k key, then the second best, and so on. Rows outside of segments have to be read anyway,
    /// and come first. `output` are the decoded columns that go out.
    pub(super) fn order(&self, morsels: &mut Vec<Morsel>, part: &Part, output: &[usize]) {
        if self.top_k_keys().is_empty() {
            return;
        }
        let mut rounds = vec![usize::MAX; morsels.len()];
        for top_k in self.top_k_keys() {
            let zone = |at: usize| match &morsels[at] {
                Morsel::Segment(segment) => Some(&part.chunk(&segment.contents, output[top_k.output])?.zone),
                Morsel::Rows(_) | Morsel::Stamped(_) => None,
            };
            let mut ranked: Vec<usize> = (0..morsels.len()).collect();
            ranked.sort_by(|a, b| top_k.ranks(zone(*a), zone(*b)));
            ranked.into_iter().enumerate().for_each(|(round, at)| rounds[at] = rounds[at].min(round));
        }
        let mut ordered: Vec<_> = rounds.into_iter().zip(morsels.drain(..)).collect();
        ordered.sort_by_key(|(round, _)| *round);
        morsels.extend(ordered.into_iter().map(|(_, morsel)| morsel));
    }
}

impl TopKKey {
    /// `Less`: the first has the better bound.
    fn ranks(self, a: Option<&Zone>, b: Option<&Zone>) -> Ordering {
        let kind = |zone: Option<&Zone>| {
            zone.map(|zone| match zone {
                Zone::Integers(..) => 0,
                Zone::Bytes(..) => 1,
                Zone::Unknown => 2,
            })
        };
        match (a, b, self.is_greatest) {
            (Some(Zone::Integers(a, _)), Some(Zone::Integers(b, _)), false) => a.cmp(b),
            (Some(Zone::Integers(_, a)), Some(Zone::Integers(_, b)), true) => b.cmp(a),
            (Some(Zone::Bytes(a, _)), Some(Zone::Bytes(b, _)), false) => a.cmp(b),
            (Some(Zone::Bytes(_, a)), Some(Zone::Bytes(_, b)), true) => b.cmp(a),
            _ => kind(a).cmp(&kind(b)),
        }
    }

    fn end(self, zone: &Zone) -> Option<i64> {
        let Zone::Integers(min, max) = *zone else { return None };
        Some(if self.is_greatest { max } else { min })
    }

    fn better(self, a: i64, b: i64) -> i64 {
        if self.is_greatest { a.max(b) } else { a.min(b) }
    }
}

impl Best {
    /// These rows go out.
    pub(super) fn note(&self, top_k_keys: &[TopKKey], batch: &RecordBatch) {
        let end = |top_k: &TopKKey| top_k.end(&Zone::of(std::slice::from_ref(batch.column(top_k.output))));
        let ends: Vec<_> = top_k_keys.iter().map(end).collect();
        let mut all = self.0.lock();
        all.resize(top_k_keys.len(), None);
        for ((top_k, best), end) in top_k_keys.iter().zip(all.iter_mut()).zip(ends) {
            *best = end.into_iter().chain(*best).reduce(|a, b| top_k.better(a, b));
        }
    }

    /// Whether a segment of so many rows has nothing better. `chunk` describes the column that goes out at that place.
    pub(super) fn excludes<'c>(
        &self,
        top_k_keys: &[TopKKey],
        rows: usize,
        chunk: &dyn Fn(usize) -> Option<&'c Chunk>,
    ) -> bool {
        let all = self.0.lock();
        top_k_keys.iter().enumerate().all(|(at, top_k)| {
            let Some(chunk) = chunk(top_k.output).filter(|chunk| chunk.format == PLAIN) else { return false };
            let both = all.get(at).copied().flatten().zip(top_k.end(&chunk.zone));
            chunk.nulls == rows || both.is_some_and(|(best, end)| top_k.better(best, end) == best)
        })
    }
}
