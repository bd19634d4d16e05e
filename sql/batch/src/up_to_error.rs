//! The rows before an error. PostgreSQL computes a row when it sends it, so that a client has every row before the one that
//! cannot be computed. Here rows are computed in batches: of one that fails, the rows before the fault go out first.

use super::leaf::{adapt_df, properties_of};
use super::scalar::is_volatile;
use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::filter_record_batch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::cast::as_boolean_array;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DataFusionError, Result as DfResult};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::{StreamExt, stream};
use std::fmt;
use std::sync::Arc;

/// A select list or a predicate over the rows of another plan.
#[derive(Debug)]
struct UpToErrorExec {
    work: Work,
    input: Arc<dyn ExecutionPlan>,
    properties: Arc<PlanProperties>,
}

#[derive(Clone, Debug)]
enum Work {
    Project(Vec<Arc<dyn PhysicalExpr>>),
    /// The predicate, and the columns that stay.
    Filter(Arc<dyn PhysicalExpr>, Option<Vec<usize>>),
}

/// A plan whose outermost select list and predicates give all rows before an error.
pub(crate) fn up_to_errors(plan: Arc<dyn ExecutionPlan>) -> DfResult<Arc<dyn ExecutionPlan>> {
    let work = if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
        Work::Project(projection.expr().iter().map(|column| column.expr.clone()).collect())
    } else if let Some(filter) = plan.downcast_ref::<FilterExec>()
        && filter.fetch().is_none()
    {
        Work::Filter(filter.predicate().clone(), filter.projection().as_ref().map(|columns| columns.to_vec()))
    } else {
        return Ok(plan);
    };
    let Some(input) = plan.children().first().copied().cloned() else { return Ok(plan) };
    // What a second run would do again is not tried twice.
    if work.exprs().iter().any(is_volatile) {
        return Ok(plan);
    }
    let input = up_to_errors(input)?;
    let properties = Arc::new(properties_of(plan.schema()));
    Ok(Arc::new(UpToErrorExec { work, input, properties }))
}

impl Work {
    fn exprs(&self) -> &[Arc<dyn PhysicalExpr>] {
        match self {
            Work::Project(exprs) => exprs,
            Work::Filter(predicate, _) => std::slice::from_ref(predicate),
        }
    }

    fn run(&self, batch: &RecordBatch, schema: &SchemaRef) -> DfResult<RecordBatch> {
        let rows = batch.num_rows();
        match self {
            Work::Project(exprs) => {
                let value = |expr: &Arc<dyn PhysicalExpr>| expr.evaluate(batch)?.into_array(rows);
                let columns = exprs.iter().map(value).collect::<DfResult<Vec<_>>>()?;
                let options = RecordBatchOptions::new().with_row_count(Some(rows));
                Ok(RecordBatch::try_new_with_options(schema.clone(), columns, &options)?)
            }
            Work::Filter(predicate, columns) => {
                let passes = predicate.evaluate(batch)?.into_array(rows)?;
                let selected = filter_record_batch(batch, as_boolean_array(&passes)?)?;
                Ok(match columns {
                    Some(columns) => selected.project(columns)?,
                    None => selected,
                })
            }
        }
    }

    /// What the rows of a batch give, and the error of the first one that gives none.
    fn run_all(&self, batch: &RecordBatch, schema: &SchemaRef) -> Vec<DfResult<RecordBatch>> {
        let mut error: DataFusionError = match self.run(batch, schema) {
            Ok(rows) => return vec![Ok(rows)],
            Err(error) => error,
        };
        let (mut out, mut from, mut end) = (vec![], 0, batch.num_rows());
        // The first fault lies between the two.
        while end - from > 1 {
            let half = (end - from) / 2;
            match self.run(&batch.slice(from, half), schema) {
                Ok(rows) => {
                    out.push(Ok(rows));
                    from += half;
                }
                Err(earlier) => {
                    error = earlier;
                    end = from + half;
                }
            }
        }
        out.push(Err(error));
        out
    }
}

impl DisplayAs for UpToErrorExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Up to an error")
    }
}

impl ExecutionPlan for UpToErrorExec {
    fn name(&self) -> &str {
        "UpToErrorExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> DfResult<TreeNodeRecursion>,
    ) -> DfResult<TreeNodeRecursion> {
        self.work.exprs().iter().try_for_each(|expr| visit(expr).map(drop))?;
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        Ok(match children.pop() {
            Some(input) => Arc::new(UpToErrorExec {
                work: self.work.clone(),
                input,
                properties: self.properties.clone(),
            }),
            None => self,
        })
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let (work, schema) = (self.work.clone(), self.schema());
        let batches = self.input.execute(partition, context)?.flat_map(move |batch| {
            stream::iter(match batch {
                Ok(batch) => work.run_all(&batch, &schema),
                Err(error) => vec![Err(error)],
            })
        });
        Ok(adapt_df(self.schema(), batches))
    }
}
