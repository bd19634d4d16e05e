//! Top-k pruning, for queries that want only the ends of a column's order: `ORDER BY … LIMIT`, `min` and `max`. Their scan
//! begins with the segments that have the best bounds, so that the bounds which these set rule the others out.
//!
//! A sort publishes its bound through DataFusion's dynamic filter. Extremes keep theirs here, in `Best`: DataFusion's filter
//! for them forgets a column that has had nothing but nulls so far, and with it the rows that it would want.

use super::ScanExec;
use super::cut::Piece;
use super::input::Part;
use crate::exec::batch::columnar::stored::PLAIN;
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
pub(super) struct Lead {
    output: usize,
    is_greatest: bool,
}

/// What the operator above a scan wants of it.
#[derive(Clone, Debug, Default)]
pub(super) enum Wanted {
    #[default]
    All,
    First(Lead),
    /// Of integers, and nothing else.
    Extremes(Vec<Lead>),
}

/// For each top-k key, the extreme of the rows that have gone out in one run.
#[derive(Debug, Default)]
pub(super) struct Best(Mutex<Vec<Option<i64>>>);

/// Passes the top-k keys to the scans of a plan.
pub(in crate::exec::batch) fn lead_scans(plan: &Plan) {
    if let Some((scan, wanted)) = first_rows(plan).or_else(|| extremes(plan)) {
        scan.wanted.get_or_init(|| wanted);
    }
    plan.children().into_iter().for_each(lead_scans);
}

fn first_rows(plan: &Plan) -> Option<(&ScanExec, Wanted)> {
    let sort = plan.downcast_ref::<SortExec>().filter(|sort| sort.fetch().is_some())?;
    let key = sort.expr().first();
    let (scan, output) = origin(sort.input(), &key.expr)?;
    let lead = Lead { output, is_greatest: key.options.descending };
    (!scan.plan.dynamic_filters.is_empty()).then_some((scan, Wanted::First(lead)))
}

fn extremes(plan: &Plan) -> Option<(&ScanExec, Wanted)> {
    let aggregate = plan.downcast_ref::<AggregateExec>().filter(|aggregate| {
        matches!(aggregate.mode(), AggregateMode::Partial | AggregateMode::Single)
            && aggregate.group_expr().is_empty()
            && aggregate.filter_expr().iter().all(Option::is_none)
    })?;
    let lead = |call: &Arc<AggregateFunctionExpr>| {
        let (function, arguments) = (call.fun().inner(), call.expressions());
        let is_greatest = function.is::<Max>();
        let is_extreme = (is_greatest || function.is::<Min>()) && call.field().data_type().is_integer();
        let (scan, output) = origin(aggregate.input(), arguments.first().filter(|_| is_extreme)?)?;
        Some((scan, Lead { output, is_greatest }))
    };
    let (scans, leads): (Vec<_>, Vec<_>) = aggregate.aggr_expr().iter().map(lead).collect::<Option<_>>()?;
    Some((*scans.first()?, Wanted::Extremes(leads)))
}

/// The scan and its column that an expression over a plan's rows is, if all of the scan's rows come through.
fn origin<'p>(plan: &'p Plan, expr: &Arc<dyn PhysicalExpr>) -> Option<(&'p ScanExec, usize)> {
    let column = expr.downcast_ref::<Column>()?.index();
    if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
        return origin(projection.input(), &projection.expr().get(column)?.expr);
    }
    match plan.downcast_ref::<CooperativeExec>() {
        Some(turns) => origin(turns.input(), expr),
        None => Some((plan.downcast_ref::<ScanExec>()?, column)),
    }
}

impl Wanted {
    fn leads(&self) -> &[Lead] {
        match self {
            Wanted::All => &[],
            Wanted::First(lead) => std::slice::from_ref(lead),
            Wanted::Extremes(leads) => leads,
        }
    }

    /// The best segment for each top-k key, then the second best, and so on. Rows outside of segments have to be read anyway,
    /// and come first. `output` are the decoded columns that go out.
    pub(super) fn order(&self, pieces: &mut Vec<Piece>, part: &Part, output: &[usize]) {
        if self.leads().is_empty() {
            return;
        }
        let mut turns = vec![usize::MAX; pieces.len()];
        for lead in self.leads() {
            let zone = |at: usize| match &pieces[at] {
                Piece::Segment(segment) => Some(&part.chunk(&segment.contents, output[lead.output])?.zone),
                Piece::Rows(_) | Piece::Stamped(_) => None,
            };
            let mut ranked: Vec<usize> = (0..pieces.len()).collect();
            ranked.sort_by(|a, b| lead.ranks(zone(*a), zone(*b)));
            ranked.into_iter().enumerate().for_each(|(turn, at)| turns[at] = turns[at].min(turn));
        }
        let mut ordered: Vec<_> = turns.into_iter().zip(pieces.drain(..)).collect();
        ordered.sort_by_key(|(turn, _)| *turn);
        pieces.extend(ordered.into_iter().map(|(_, piece)| piece));
    }
}

impl Lead {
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
    pub(super) fn note(&self, leads: &[Lead], batch: &RecordBatch) {
        let end = |lead: &Lead| lead.end(&Zone::of(std::slice::from_ref(batch.column(lead.output))));
        let ends: Vec<_> = leads.iter().map(end).collect();
        let mut all = self.0.lock();
        all.resize(leads.len(), None);
        for ((lead, best), end) in leads.iter().zip(all.iter_mut()).zip(ends) {
            *best = end.into_iter().chain(*best).reduce(|a, b| lead.better(a, b));
        }
    }

    /// Whether a segment of so many rows has nothing better. `chunk` describes the column that goes out at that place.
    pub(super) fn excludes<'c>(
        &self,
        leads: &[Lead],
        rows: usize,
        chunk: &dyn Fn(usize) -> Option<&'c Chunk>,
    ) -> bool {
        let all = self.0.lock();
        leads.iter().enumerate().all(|(at, lead)| {
            let Some(chunk) = chunk(lead.output).filter(|chunk| chunk.format == PLAIN) else { return false };
            let both = all.get(at).copied().flatten().zip(lead.end(&chunk.zone));
            chunk.nulls == rows || both.is_some_and(|(best, end)| lead.better(best, end) == best)
        })
    }
}
