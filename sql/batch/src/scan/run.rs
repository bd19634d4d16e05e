//! A running scan: what has passed the filter goes out in full batches, and is counted.

use super::input::{Filtered, Input, Origin};
use super::scan_filter::Passed;
use crate::env::QueryEnv;
use crate::leaf::BATCH_ROWS;
use crate::size::Coalescer;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::physical_plan::metrics::{BaselineMetrics, Count, ExecutionPlanMetricsSet, MetricBuilder};
use sql_runtime::resources::error::from_df;
use sql_types::Result;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// What a scan counts, as EXPLAIN ANALYZE calls it.
pub(crate) const COUNTS: [&str; 5] =
    [LOOKUP_KEYS, REMOVED, "Rows from Kept Columns", "Segments Read", "Segments Skipped"];
pub(crate) const LOOKUP_KEYS: &str = "Lookup Keys";
pub(super) const REMOVED: &str = "Rows Removed by Filter";

pub(super) struct Running {
    env: Arc<QueryEnv>,
    /// `None`: all is read.
    input: Option<Input>,
    out: Coalescer,
    /// Batches of segments that are full enough as they are.
    ready: VecDeque<Passed>,
    schema: SchemaRef,
    baseline: BaselineMetrics,
    /// As `COUNTS`.
    counts: [Count; 5],
}

impl Running {
    pub(super) fn new(
        env: Arc<QueryEnv>,
        input: Input,
        schema: SchemaRef,
        metrics: &ExecutionPlanMetricsSet,
        partition: usize,
    ) -> Running {
        Running {
            out: Coalescer::new(schema.clone(), BATCH_ROWS),
            schema,
            ready: VecDeque::new(),
            baseline: BaselineMetrics::new(metrics, partition),
            counts: COUNTS.map(|name| MetricBuilder::new(metrics).counter(name, partition)),
            env,
            input: Some(input),
        }
    }

    pub(super) async fn next(mut self) -> Result<Option<(RecordBatch, Running)>> {
        loop {
            let batch =
                self.out.pop().map(Ok).or_else(|| Some(self.ready.pop_front()?.into_batch(&self.schema)));
            if let Some(batch) = batch.transpose()? {
                self.baseline.record_output(batch.num_rows());
                return Ok(Some((batch, self)));
            }
            let Some(input) = &mut self.input else { return Ok(None) };
            self.env.cancel.check()?;
            let time = self.baseline.elapsed_compute().clone();
            let _timer = time.timer();
            match input.next().await? {
                Some(sifted) => self.take(sifted)?,
                None => {
                    self.input = None;
                    self.out.flush().map_err(from_df)?;
                }
            }
        }
    }

    fn take(&mut self, sifted: Filtered) -> Result<()> {
        self.count(&sifted);
        // The rows of a segment have no order that anybody knows of.
        let may_pass_others = matches!(sifted.origin, Origin::Segment | Origin::CachedSegment)
            && !self.input.as_ref().is_some_and(Input::keeps_order);
        for passed in sifted.batches {
            match may_pass_others && passed.rows >= BATCH_ROWS / 2 {
                true => self.ready.push_back(passed),
                false => self.out.push(passed.into_batch(&self.schema)?).map_err(from_df)?,
            }
        }
        if self.input.as_ref().is_some_and(Input::is_urgent) {
            self.out.flush().map_err(from_df)?;
        }
        Ok(())
    }

    fn count(&self, Filtered { batches, rows, origin }: &Filtered) {
        let passed: usize = batches.iter().map(|passed| passed.rows).sum();
        let [_, removed, cached, read, skipped] = &self.counts;
        removed.add(rows - passed);
        if matches!(origin, Origin::CachedRows | Origin::CachedSegment) {
            cached.add(*rows);
        }
        read.add(usize::from(matches!(origin, Origin::Segment | Origin::CachedSegment)));
        skipped.add(usize::from(matches!(origin, Origin::Skipped)));
        if let Some(child_table) = self.input.as_ref().and_then(Input::child_table) {
            child_table.counts.passed.fetch_add(passed as u64, Ordering::Relaxed);
            child_table.counts.removed.fetch_add((rows - passed) as u64, Ordering::Relaxed);
        }
    }
}
