//! What tasks save and what they cost. The unit is the time of one row in a hash join or an aggregate, some 10 ns.

use crate::wrap::Plan;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::sorts::sort::SortExec;

/// Of a row in a scan, and in a filter or projection.
const SCAN: f64 = 0.5;
const EXPRESSION: f64 = 0.2;
/// Of a row in a sort without a limit.
const SORT: f64 = 4.0;
/// Of opening a query on the other nodes, and of starting a stage there.
const QUERY: f64 = 300_000.0;
const STAGE: f64 = 100_000.0;
/// Exchanges between tasks run in parallel, but take CPU time that a single node would not spend at all.
const EXCHANGE_SHARE: f64 = 0.5;

#[derive(Clone, Copy, Default)]
pub(super) struct Cost {
    /// What one node would do, and the tasks do in its place.
    work: f64,
    /// The part of it that is scans.
    scans: f64,
    /// What only the tasks do.
    exchange: f64,
    stages: f64,
    /// The rows that the scans give, as long as nothing above them has to read all before it gives one.
    streamed: f64,
    is_blocking: bool,
    /// The part of the estimated result that a filter from above takes out.
    dropped: f64,
}

impl Cost {
    pub(super) fn of_scan(rows: f64) -> Cost {
        Cost { work: rows * SCAN, scans: rows * SCAN, ..Cost::default() }
    }

    pub(super) fn plus(self, other: Cost) -> Cost {
        Cost {
            work: self.work + other.work,
            scans: self.scans + other.scans,
            exchange: self.exchange + other.exchange,
            stages: self.stages + other.stages,
            streamed: self.streamed.max(other.streamed),
            is_blocking: self.is_blocking || other.is_blocking,
            dropped: 0.0,
        }
    }

    /// With an operator that gets so many rows, and is neither a join nor an aggregate.
    pub(super) fn through(self, node: &Plan, rows: f64) -> Cost {
        if node.is::<SortExec>() {
            return self.blocking(if node.fetch().is_some() { rows * EXPRESSION } else { rows * SORT });
        }
        let computes = node.is::<FilterExec>() || node.is::<ProjectionExec>();
        let streamed = if node.fetch().is_some() { self.streamed.max(rows) } else { rows };
        Cost { work: self.work + if computes { rows * EXPRESSION } else { 0.0 }, streamed, ..self }
    }

    pub(super) fn working(self, work: f64) -> Cost {
        Cost { work: self.work + work, ..self }
    }

    pub(super) fn blocking(self, work: f64) -> Cost {
        Cost { is_blocking: true, ..self.working(work) }
    }

    pub(super) fn exchanging(self, exchange: f64) -> Cost {
        Cost { exchange: self.exchange + exchange, stages: self.stages + 1.0, ..self }
    }

    /// The work that is left out when a filter lets only this part of the rows out of the scans.
    fn spared(self, selectivity: f64) -> f64 {
        (self.work - self.scans).max(0.0) * (1.0 - selectivity)
    }

    /// With the filter of a join, on one node as in tasks.
    pub(super) fn filtered(self, selectivity: f64) -> Cost {
        let (work, exchange) = (self.work - self.spared(selectivity), self.exchange * selectivity);
        Cost { work, exchange, dropped: 1.0 - selectivity, ..self }
    }

    /// One node has the filter of a join, and tasks have to do without it.
    pub(super) fn unfiltered(self, selectivity: f64) -> Cost {
        let spared = self.spared(selectivity);
        Cost { work: self.work - spared, exchange: self.exchange + spared, ..self }
    }

    /// One node would stop after so many rows.
    pub(super) fn limited(self, rows: f64) -> Cost {
        let part = if self.is_blocking { 1.0 } else { (rows / self.streamed.max(1.0)).min(1.0) };
        Cost { work: self.work * part, ..self }
    }

    /// Whether so many tasks are faster than one node, if their result costs `sending`.
    pub(super) fn pays(self, sending: f64, tasks: usize) -> bool {
        let saved = self.work * (1.0 - 1.0 / tasks as f64);
        saved
            > self.exchange * EXCHANGE_SHARE
                + sending * (1.0 - self.dropped)
                + QUERY
                + (self.stages + 1.0) * STAGE
    }
}
