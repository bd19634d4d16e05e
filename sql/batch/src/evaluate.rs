//! Select lists and predicates. DataFusion's operators stay in the plan, but a wrapper runs in their place, for two reasons.
//!
//! - They size batches by rows alone. The wrapper evaluates a `slice` at a time, and bounds a filter's batches by bytes.
//! - PostgreSQL computes a row when it sends it, so a client has every row before the one that fails. In the outermost operators of
//!   a short query, the rows of a batch before its first error go out first.

use super::leaf::adapt_df;
use super::measure::OutputMetrics;
use super::scalar::is_volatile;
use super::size::Coalescer;
use super::slice::Slicer;
use super::wrap::{Plan, WrapExec, Wrapping};
use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::filter_record_batch;
use datafusion::common::cast::as_boolean_array;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Result as DfResult, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::metrics::MetricsSet;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions};
use futures::{TryStreamExt, stream};
use std::sync::Arc;

/// Wraps a projection or a filter.
#[derive(Default)]
pub(super) struct Evaluate {
    /// The rows before an error go out, and no row waits for others.
    pub(super) is_up_to_error: bool,
    output: OutputMetrics,
}

/// Returns the expressions of a projection or a filter, unless evaluating them twice would show.
fn repeatable_exprs(plan: &Plan) -> Option<Vec<&Arc<dyn PhysicalExpr>>> {
    let exprs = match plan.downcast_ref::<ProjectionExec>() {
        Some(projection) => projection.expr().iter().map(|column| &column.expr).collect(),
        None => vec![plan.downcast_ref::<FilterExec>()?.predicate()],
    };
    (!exprs.iter().copied().any(is_volatile)).then_some(exprs)
}

/// Wraps all filters, and the projections that may compute long values.
pub(super) fn with_evaluation(plan: Plan) -> DfResult<Plan> {
    let has_call = |expr: &Arc<dyn PhysicalExpr>| {
        expr.exists(|part| Ok(part.is::<ScalarFunctionExpr>())).unwrap_or(true)
    };
    let replaced = plan.transform_up(|node| {
        let is_wrapped = repeatable_exprs(&node)
            .is_some_and(|exprs| node.is::<FilterExec>() || exprs.into_iter().any(has_call));
        Ok(if is_wrapped { Transformed::yes(Evaluate::default().over(node)) } else { Transformed::no(node) })
    });
    Ok(replaced?.data)
}

/// Returns a plan whose outermost select list and predicates give all rows before an error.
pub(super) fn up_to_errors(plan: Plan) -> DfResult<Plan> {
    let bare = plan.downcast_ref::<WrapExec<Evaluate>>().map_or(&plan, |wrapper| &wrapper.input).clone();
    if bare.fetch().is_some() || repeatable_exprs(&bare).is_none() {
        return Ok(plan);
    }
    let input = up_to_errors(bare.children()[0].clone())?;
    let bare =
        bare.replace_children(vec![input], ReplaceChildrenOptions::new(ChildrenPropertiesMode::Keep))?;
    Ok(Evaluate { is_up_to_error: true, ..Evaluate::default() }.over(bare))
}

impl Wrapping for Evaluate {
    fn renewed(&self) -> Evaluate {
        Evaluate { is_up_to_error: self.is_up_to_error, ..Evaluate::default() }
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.output.to_set())
    }

    fn execute(
        &self,
        plan: &Plan,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        let filter = plan.downcast_ref::<FilterExec>().filter(|_| !self.is_up_to_error);
        let run = Evaluation {
            plan: plan.clone(),
            input: Some(plan.children()[0].execute(partition, context)?),
            rest: None,
            slicer: Slicer::new(self.is_up_to_error),
            wanted: plan.fetch().unwrap_or(usize::MAX),
            passed: filter.map(|filter| Coalescer::new(plan.schema(), filter.batch_size()).passing_large()),
        };
        Ok(self.output.record(adapt_df(plan.schema(), stream::try_unfold(run, Evaluation::next))))
    }
}

struct Evaluation {
    plan: Plan,
    input: Option<SendableRecordBatchStream>,
    /// These rows of the current batch have not been evaluated yet.
    rest: Option<RecordBatch>,
    slicer: Slicer,
    /// A filter's limit leaves room for this many more rows.
    wanted: usize,
    passed: Option<Coalescer>,
}

impl Evaluation {
    async fn next(mut self) -> DfResult<Option<(RecordBatch, Evaluation)>> {
        loop {
            if let Some(batch) = self.passed.as_mut().and_then(Coalescer::pop) {
                return Ok(Some((batch, self)));
            }
            match (self.next_slice().await?, &mut self.passed) {
                (Some(batch), Some(passed)) => passed.push(batch)?,
                (None, Some(passed)) => {
                    passed.flush()?;
                    return Ok(passed.pop().map(|batch| (batch, self)));
                }
                (batch, None) => return Ok(batch.map(|batch| (batch, self))),
            }
        }
    }

    async fn next_slice(&mut self) -> DfResult<Option<RecordBatch>> {
        if let (None, Some(input), 1..) = (&self.rest, &mut self.input, self.wanted) {
            self.rest = input.try_next().await?;
        }
        let Some(batch) = self.rest.take().filter(|_| self.wanted > 0) else {
            self.input = None;
            return Ok(None);
        };
        let (mut rows, rest) = self.slicer.first(&batch, |slice| evaluate(&self.plan, slice))?;
        if rows.num_rows() > self.wanted {
            rows = rows.slice(0, self.wanted);
        }
        (self.rest, self.wanted) = (rest, self.wanted - rows.num_rows());
        Ok(Some(rows))
    }
}

fn evaluate(plan: &Plan, batch: &RecordBatch) -> DfResult<RecordBatch> {
    let rows = batch.num_rows();
    if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
        let columns = projection.expr().iter().map(|column| column.expr.evaluate(batch)?.into_array(rows));
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        return Ok(RecordBatch::try_new_with_options(
            plan.schema(),
            columns.collect::<DfResult<_>>()?,
            &options,
        )?);
    }
    let Some(filter) = plan.downcast_ref::<FilterExec>() else {
        return internal_err!("{} has no expressions to evaluate", plan.name());
    };
    let passes = filter.predicate().evaluate(batch)?.into_array(rows)?;
    let projected = filter.projection().as_ref().map(|columns| batch.project(columns)).transpose()?;
    Ok(filter_record_batch(projected.as_ref().unwrap_or(batch), as_boolean_array(&passes)?)?)
}
