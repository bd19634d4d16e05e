//! A running scan: filters over the columns that come in, full batches out.

use super::ScanPlan;
use super::input::Input;
use crate::exec::batch::env::QueryEnv;
use crate::exec::batch::leaf::schema_of;
use crate::resources::error::{from_df, to_df};
use crate::{Result, SqlError};
use datafusion::arrow::array::{ArrayRef, AsArray, BooleanArray, RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::{BatchCoalescer, filter_record_batch};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::metrics::{BaselineMetrics, Count, ExecutionPlanMetricsSet, MetricBuilder};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Name of the metric that counts rows which a scan's filters took away.
pub(in crate::exec::batch) const REMOVED: &str = "rows_removed_by_filter";

/// Name of the metric that counts rows which were in memory as columns.
pub(in crate::exec::batch) const KEPT: &str = "rows_from_kept_columns";

pub(super) struct Running {
    plan: Arc<ScanPlan>,
    env: Arc<QueryEnv>,
    /// `None`: all is read.
    input: Option<Input>,
    decoded: SchemaRef,
    schema: SchemaRef,
    out: BatchCoalescer,
    baseline: BaselineMetrics,
    removed: Count,
    kept: Count,
}

impl Running {
    pub(super) fn new(
        plan: Arc<ScanPlan>,
        env: Arc<QueryEnv>,
        input: Input,
        schema: SchemaRef,
        batch_rows: usize,
        metrics: &ExecutionPlanMetricsSet,
        partition: usize,
    ) -> Running {
        Running {
            decoded: schema_of(&plan.columns),
            out: BatchCoalescer::new(schema.clone(), batch_rows),
            baseline: BaselineMetrics::new(metrics, partition),
            removed: MetricBuilder::new(metrics).counter(REMOVED, partition),
            kept: MetricBuilder::new(metrics).counter(KEPT, partition),
            plan,
            env,
            input: Some(input),
            schema,
        }
    }

    pub(super) async fn next(mut self) -> Result<Option<(RecordBatch, Running)>> {
        loop {
            if let Some(batch) = self.out.next_completed_batch() {
                self.baseline.record_output(batch.num_rows());
                return Ok(Some((batch, self)));
            }
            let Some(input) = &mut self.input else { return Ok(None) };
            self.env.cancel.check()?;
            let time = self.baseline.elapsed_compute().clone();
            let _timer = time.timer();
            match input.next().await? {
                Some((columns, rows)) => {
                    if input.is_kept() {
                        self.kept.add(rows);
                    }
                    self.take(columns, rows)?;
                }
                None => {
                    self.input = None;
                    self.out.finish_buffered_batch().map_err(|e| from_df(e.into()))?;
                }
            }
        }
    }

    fn take(&mut self, columns: Vec<ArrayRef>, rows: usize) -> Result<()> {
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        let batch = RecordBatch::try_new_with_options(self.decoded.clone(), columns, &options);
        let kept = batch.map_err(Into::into).and_then(|batch| self.filter(batch)).map_err(from_df)?;
        self.removed.add(rows - kept);
        if let Some(member) = self.input.as_ref().and_then(Input::member) {
            member.counts.passed.fetch_add(kept as u64, Ordering::Relaxed);
            member.counts.removed.fetch_add((rows - kept) as u64, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Hands on what passes; answers how many rows.
    fn filter(&mut self, batch: RecordBatch) -> DfResult<usize> {
        let Some(batch) = passing(batch, &self.plan.filters)? else { return Ok(0) };
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        let columns = self.plan.output.iter().map(|at| batch.column(*at).clone()).collect();
        let batch = RecordBatch::try_new_with_options(self.schema.clone(), columns, &options)?;
        let Some(batch) = passing(batch, &self.plan.dynamic_filters)? else { return Ok(0) };
        let rows = batch.num_rows();
        self.out.push_batch(batch)?;
        Ok(rows)
    }
}

/// The rows for which all conditions are true; a condition sees only what the ones before let through.
fn passing(mut batch: RecordBatch, filters: &[Arc<dyn PhysicalExpr>]) -> DfResult<Option<RecordBatch>> {
    for filter in filters {
        let mask = match filter.evaluate(&batch)? {
            ColumnarValue::Array(array) => array,
            ColumnarValue::Scalar(value) => value.to_array_of_size(batch.num_rows())?,
        };
        let mask: &BooleanArray = mask
            .as_boolean_opt()
            .ok_or_else(|| to_df(SqlError::internal("condition of a scan that is no boolean")))?;
        match mask.true_count() {
            0 => return Ok(None),
            all if all == mask.len() => {}
            _ => batch = filter_record_batch(&batch, mask)?,
        }
    }
    Ok(Some(batch))
}
