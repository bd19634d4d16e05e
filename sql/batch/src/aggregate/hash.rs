//! Hash aggregation with our own key tables, in place of DataFusion's. It keeps that operator's phases and accumulators, and hands
//! over to it when the groups have to spill.
//!
//! `keys` numbers the groups: `dense` by an array, if the key is one integer, and `hashed` for all others.

mod dense;
mod hashed;
mod keys;
#[cfg(test)]
mod tests;

use super::phases::{self, has_states};
use super::spill::{released, run_over};
use crate::leaf::adapt_df;
use crate::measure::OutputMetrics;
use crate::wrap::{Plan, Wrapping};
use datafusion::arrow::array::{ArrayRef, AsArray, BooleanArray, Int64Array, RecordBatch};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result as DfResult;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::functions_aggregate::count::Count;
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::{
    AggregateExec, AggregateInputMode, AggregateOutputMode, aggregate_expressions,
};
use datafusion::physical_plan::metrics::MetricsSet;
use futures::{StreamExt, TryStreamExt, stream};
use keys::KeyTable;
use std::sync::Arc;

/// Up to this many groups, the rows of a batch are counted once for all calls of `count`.
const FEW_GROUPS: usize = 256;
/// A partial phase with so many groups gives them up when its input has moved on to others, as sorted input does.
const CACHED_GROUPS: usize = 1 << 15;
/// A key table numbers its groups in 32 bits.
const MAX_GROUPS: usize = 1 << 30;

/// Wraps a grouped aggregate.
#[derive(Default)]
pub(crate) struct HashedGroups {
    output: OutputMetrics,
}

impl HashedGroups {
    pub(super) fn fits(aggregate: &AggregateExec) -> bool {
        let (schema, keys) = (aggregate.schema(), aggregate.group_expr());
        has_states(aggregate)
            && keys.is_single()
            && aggregate.aggr_expr().iter().all(|call| call.groups_accumulator_supported())
            && KeyTable::supports(&schema.fields()[..keys.expr().len()])
    }
}

impl Wrapping for HashedGroups {
    fn renewed(&self) -> HashedGroups {
        HashedGroups::default()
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
        let run = Run {
            input: plan.children()[0].execute(partition, context.clone())?,
            groups: Groups::new(aggregate_of(plan))?,
            memory: MemoryConsumer::new("groups").with_can_spill(true).register(context.memory_pool()),
            plan: plan.clone(),
            context,
            seen: Seen::default(),
            is_passing: false,
        };
        let parts = stream::try_unfold(Some(run), |run| async {
            let Some(run) = run else { return DfResult::Ok(None) };
            run.next().await.map(Some)
        });
        Ok(self.output.record(adapt_df(plan.schema(), parts.try_flatten())))
    }
}

fn aggregate_of(plan: &Plan) -> &AggregateExec {
    plan.downcast_ref().expect("it wraps an aggregate")
}

/// One partition.
struct Run {
    plan: Plan,
    context: Arc<TaskContext>,
    input: SendableRecordBatchStream,
    groups: Groups,
    memory: MemoryReservation,
    seen: Seen,
    /// The partial phase has found nearly as many groups as rows, and now gives a state for each row.
    is_passing: bool,
}

/// What a partial phase has taken in, and made of it.
#[derive(Default)]
struct Seen {
    rows: usize,
    groups: usize,
}

impl Run {
    /// Returns some output, and what gives the rest.
    async fn next(mut self) -> DfResult<(SendableRecordBatchStream, Option<Run>)> {
        let plan = self.plan.clone();
        let aggregate = aggregate_of(&plan);
        let output = aggregate.mode().output_mode();
        while let Some(batch) = self.input.try_next().await? {
            if batch.num_rows() == 0 {
                continue;
            }
            if self.is_passing {
                let states = self.groups.states_of_rows(aggregate, &batch);
                return Ok((adapt_df(plan.schema(), stream::iter([states])), Some(self)));
            }
            let before = self.groups.keys.len();
            self.groups.add(aggregate, &batch)?;
            let (bytes, has_room) = (self.groups.bytes(), self.groups.keys.len() < MAX_GROUPS);
            if output == AggregateOutputMode::Partial {
                self.seen.rows += batch.num_rows();
                self.seen.groups += self.groups.keys.len() - before;
                let has_moved_on =
                    before >= CACHED_GROUPS && self.groups.numbers.iter().all(|group| *group >= before - 1);
                self.is_passing =
                    aggregate.mode().input_mode() == AggregateInputMode::Raw && self.is_futile();
                if self.is_passing || has_moved_on || !has_room || self.memory.try_resize(bytes).is_err() {
                    return Ok((self.take(output, plan.schema())?, Some(self)));
                }
            } else if bytes != self.memory.size() {
                // An aggregate that spills needs as much memory again while it takes these groups over.
                let fits = has_room && self.memory.try_resize(2 * bytes).is_ok();
                self.memory.resize(bytes);
                if !fits {
                    return Ok((self.hand_over(aggregate)?, None));
                }
            }
        }
        Ok((self.take(output, plan.schema())?, None))
    }

    fn is_futile(&self) -> bool {
        let (options, Seen { rows, groups }) =
            (&self.context.session_config().options().execution, &self.seen);
        *rows >= options.skip_partial_aggregation_probe_rows_threshold
            && *groups as f64 > *rows as f64 * options.skip_partial_aggregation_probe_ratio_threshold
    }

    /// Takes all groups out. They keep their memory until they have been read.
    fn take(
        &mut self,
        output: AggregateOutputMode,
        schema: SchemaRef,
    ) -> DfResult<SendableRecordBatchStream> {
        let groups = std::mem::replace(&mut self.groups, Groups::new(aggregate_of(&self.plan))?);
        let (all, memory) = (groups.finish(output, schema.clone())?, self.memory.take());
        let (rows, step) = (all.num_rows(), self.context.session_config().batch_size());
        let slices = (0..rows).step_by(step).map(move |at| Ok(all.slice(at, step.min(rows - at))));
        Ok(adapt_df(schema, stream::iter(slices).chain(released(memory))))
    }

    /// DataFusion's final phase merges the groups so far with the rest of the input, and spills.
    fn hand_over(mut self, aggregate: &AggregateExec) -> DfResult<SendableRecordBatchStream> {
        let (first, last) = match aggregate.mode().input_mode() {
            AggregateInputMode::Partial => (None, self.plan.clone()),
            AggregateInputMode::Raw => {
                let first = phases::partial(aggregate, aggregate.input().clone())?;
                (Some(first.clone()), phases::last(aggregate, first)? as Plan)
            }
        };
        let schema = last.children()[0].schema();
        let states = self.take(AggregateOutputMode::Partial, schema.clone())?;
        let rest = match first {
            Some(first) => run_over(&first, self.input, None, self.context.clone())?,
            None => self.input,
        };
        run_over(&last, adapt_df(schema, states.chain(rest)), None, self.context)
    }
}

struct Groups {
    keys: KeyTable,
    calls: Vec<Call>,
    /// The group of each row of the last batch.
    numbers: Vec<usize>,
}

struct Call {
    states: Box<dyn GroupsAccumulator>,
    args: Vec<Arc<dyn PhysicalExpr>>,
    filter: Option<Arc<dyn PhysicalExpr>>,
    is_count: bool,
}

impl Call {
    fn inputs(&self, batch: &RecordBatch) -> DfResult<(Vec<ArrayRef>, Option<BooleanArray>)> {
        let filter = self.filter.as_ref().map(|filter| column(filter, batch)).transpose()?;
        let args = self.args.iter().map(|arg| column(arg, batch)).collect::<DfResult<_>>()?;
        Ok((args, filter.map(|filter| filter.as_boolean().clone())))
    }
}

fn column(expr: &Arc<dyn PhysicalExpr>, batch: &RecordBatch) -> DfResult<ArrayRef> {
    expr.evaluate(batch)?.into_array(batch.num_rows())
}

fn key_columns(aggregate: &AggregateExec, batch: &RecordBatch) -> DfResult<Vec<ArrayRef>> {
    aggregate.group_expr().expr().iter().map(|(key, _)| column(key, batch)).collect()
}

impl Groups {
    fn new(aggregate: &AggregateExec) -> DfResult<Groups> {
        let (width, mode) = (aggregate.group_expr().expr().len(), aggregate.mode());
        let args = aggregate_expressions(aggregate.aggr_expr(), mode, width)?;
        let calls = aggregate.aggr_expr().iter().zip(args).zip(aggregate.filter_expr());
        let calls = calls.map(|((call, args), filter)| {
            Ok(Call {
                states: call.create_groups_accumulator()?,
                args,
                filter: filter.clone().filter(|_| mode.input_mode() == AggregateInputMode::Raw),
                is_count: call.fun().inner().is::<Count>() && !call.is_distinct(),
            })
        });
        let keys = KeyTable::new(&aggregate.schema().fields()[..width]);
        Ok(Groups { keys, calls: calls.collect::<DfResult<_>>()?, numbers: vec![] })
    }

    fn add(&mut self, aggregate: &AggregateExec, batch: &RecordBatch) -> DfResult<()> {
        self.keys.number(&key_columns(aggregate, batch)?, &mut self.numbers)?;
        let (numbers, total, mut counts) = (&self.numbers, self.keys.len(), None);
        for call in &mut self.calls {
            let (args, filter) = call.inputs(batch)?;
            let takes_all = || filter.is_none() && args.iter().all(|arg| arg.logical_null_count() == 0);
            if aggregate.mode().input_mode() == AggregateInputMode::Partial {
                call.states.merge_batch(&args, numbers, total)?;
            } else if call.is_count && total <= FEW_GROUPS && takes_all() {
                let counts = counts.get_or_insert_with(|| [rows_of_each(numbers, total)]);
                call.states.merge_batch(counts, &Vec::from_iter(0..total), total)?;
            } else {
                call.states.update_batch(&args, numbers, filter.as_ref(), total)?;
            }
        }
        Ok(())
    }

    fn states_of_rows(&self, aggregate: &AggregateExec, batch: &RecordBatch) -> DfResult<RecordBatch> {
        let mut columns = key_columns(aggregate, batch)?;
        for call in &self.calls {
            let (args, filter) = call.inputs(batch)?;
            columns.extend(call.states.convert_to_state(&args, filter.as_ref())?);
        }
        Ok(RecordBatch::try_new(aggregate.schema(), columns)?)
    }

    fn bytes(&self) -> usize {
        self.keys.bytes() + self.calls.iter().map(|call| call.states.size()).sum::<usize>()
    }

    fn finish(self, output: AggregateOutputMode, schema: SchemaRef) -> DfResult<RecordBatch> {
        if self.keys.len() == 0 {
            return Ok(RecordBatch::new_empty(schema));
        }
        let mut columns = self.keys.into_columns()?;
        for mut call in self.calls {
            match output {
                AggregateOutputMode::Partial => columns.extend(call.states.state(EmitTo::All)?),
                AggregateOutputMode::Final => columns.push(call.states.evaluate(EmitTo::All)?),
            }
        }
        Ok(RecordBatch::try_new(schema, columns)?)
    }
}

fn rows_of_each(numbers: &[usize], groups: usize) -> ArrayRef {
    let mut counts = vec![0_i64; groups];
    numbers.iter().for_each(|group| counts[*group] = counts[*group].wrapping_add(1));
    Arc::new(Int64Array::from(counts))
}
