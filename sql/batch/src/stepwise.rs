//! Joins that take one row at a time from a side with side effects, their driver, because their reader may stop early.
//! `lower::stepwise` marks that side. A job that is locked below `JOIN … LIMIT 1` is thus the only one.
//!
//! - If the other side is a large table with an index on a key, the join runs once for each row, and looks its matches up.
//! - Otherwise the other side is read first, and the join emits the matches of a row before it requests the next.
//!
//! In both cases the joined rows keep the order of the driver. A join that lacks memory reads both sides whole.

use super::demand::is_lazy;
use super::leaf::adapt_df;
use super::lookup::{has_large_indexed_scan, offer_keys};
use super::measure::rerun;
use super::spill::Table;
use super::unary::{UnaryExec, Work};
use super::wrap::{Plan, WrapExec, Wrapping};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::concat_batches;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{JoinType, Result as DfResult, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::joins::{CrossJoinExec, HashJoinExec, NestedLoopJoinExec};
use datafusion::physical_plan::limit::LimitStream;
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet};
use datafusion::physical_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions};
use futures::{StreamExt, TryStreamExt, stream};
use std::sync::Arc;

/// The mark of a driver, if the side of a join is one.
pub(super) fn driver(side: &Plan) -> Option<&UnaryExec> {
    match (side.downcast_ref::<UnaryExec>(), &side.children()[..]) {
        (Some(unary), _) => matches!(*unary.recipe.work, Work::Driver).then_some(unary),
        (None, [input]) => driver(input),
        (None, _) => None,
    }
}

/// Makes the driver of a join its build side if it looks up rows, and otherwise its probe side.
pub(super) fn with_driver_in_place(node: Plan) -> DfResult<Transformed<Plan>> {
    let [left, right] = node.children()[..] else { return Ok(Transformed::no(node)) };
    let is_left = driver(left).is_some();
    let swapped = if is_left == driver(right).is_some() {
        None
    } else if let Some(join) = node.downcast_ref::<HashJoinExec>() {
        let (kind, other) =
            if is_left { (*join.join_type(), right) } else { (join.join_type().swap(), left) };
        let mut keys = join.on().iter().map(|(left, right)| if is_left { right } else { left });
        let looks_up = can_repeat(kind, other) && keys.any(|key| has_large_indexed_scan(other, key));
        (looks_up != is_left).then(|| join.swap_inputs(*join.partition_mode()))
    } else if let Some(join) = node.downcast_ref::<NestedLoopJoinExec>() {
        is_left.then(|| join.swap_inputs())
    } else {
        node.downcast_ref::<CrossJoinExec>().filter(|_| is_left).map(CrossJoinExec::swap_inputs)
    };
    Ok(swapped.transpose()?.map_or(Transformed::no(node), Transformed::yes))
}

/// Whether a join gives the same rows, and has the same effects, if it runs for each row of its build side.
fn can_repeat(kind: JoinType, probe: &Plan) -> bool {
    matches!(kind, JoinType::Inner | JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti)
        && probe.properties().output_partitioning().partition_count() == 1
        && !is_lazy(probe)
}

/// The rows of a join whose driver looks up its matches; `None` for any other join.
pub(super) fn looked_up(
    plan: &Plan,
    context: &Arc<TaskContext>,
) -> DfResult<Option<SendableRecordBatchStream>> {
    let Some(join) = plan.downcast_ref::<HashJoinExec>() else { return Ok(None) };
    let Some(mark) = driver(join.left()).filter(|_| can_repeat(*join.join_type(), join.right())) else {
        return Ok(None);
    };
    let (env, join, context) = (mark.recipe.env.clone(), plan.clone(), context.clone());
    let rows = table_of(plan)?.input.execute(0, context.clone())?;
    let joined = rows.map(move |row| matches_of(row?, &rerun(&join, env.reruns.get())?, context.clone()));
    let metrics = BaselineMetrics::new(&ExecutionPlanMetricsSet::new(), 0);
    Ok(Some(Box::pin(LimitStream::new(
        adapt_df(plan.schema(), joined.try_flatten()),
        0,
        plan.fetch(),
        metrics,
    ))))
}

/// Runs a join with one row as its build side.
fn matches_of(
    row: RecordBatch,
    plan: &Plan,
    context: Arc<TaskContext>,
) -> DfResult<SendableRecordBatchStream> {
    if let Some(join) = plan.downcast_ref::<HashJoinExec>() {
        offer_keys(join, std::slice::from_ref(&row))?;
    }
    table_of(plan)?.wrapping.set(row);
    plan.execute(0, context)
}

fn table_of(join: &Plan) -> DfResult<&WrapExec<Table>> {
    match join.children().into_iter().next().and_then(|left| left.downcast_ref()) {
        Some(table) => Ok(table),
        None => internal_err!("a join has lost its table"),
    }
}

/// What gives the rows of a join without keys, once its `table` has been read.
pub(super) fn over_table(join: &Plan, table: &[RecordBatch]) -> DfResult<Plan> {
    let is_late = |join: &&NestedLoopJoinExec| {
        matches!(join.join_type(), JoinType::Right | JoinType::RightSemi | JoinType::RightAnti)
            && driver(join.right()).is_some()
    };
    Ok(match join.downcast_ref::<NestedLoopJoinExec>().filter(is_late) {
        Some(late) => ForEachRow(concat_batches(&late.left().schema(), table)?).over(join.clone()),
        None => join.clone(),
    })
}

/// Runs a nested loop over this table for each row of its driver. DataFusion's would read the next row before it emits one
/// without a match.
struct ForEachRow(RecordBatch);

impl Wrapping for ForEachRow {
    fn renewed(&self) -> ForEachRow {
        ForEachRow(self.0.clone())
    }

    fn execute(
        &self,
        join: &Plan,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        let (schema, join, table) = (join.schema(), join.clone(), self.0.clone());
        let rows = join.children()[1].execute(partition, context.clone())?;
        let joined = rows.map(move |row| {
            let sides = join.children().into_iter().zip([table.clone(), row?]).map(|(side, rows)| {
                let fixed = Table::default();
                fixed.set(rows);
                fixed.over(side.clone())
            });
            let options = ReplaceChildrenOptions::new(ChildrenPropertiesMode::Keep);
            join.clone()
                .replace_children(sides.collect(), options)?
                .reset_state()?
                .execute(0, context.clone())
        });
        Ok(adapt_df(schema, joined.try_flatten()))
    }
}

/// The context of the query, inside that of a join with batches of one row.
struct QueryContext(Arc<TaskContext>);

/// The context for a join whose table has been read. If its probe side is a driver, it does not collect rows into larger batches.
pub(super) fn context_for(join: &Plan, context: Arc<TaskContext>) -> Arc<TaskContext> {
    if join.children().into_iter().nth(1).and_then(driver).is_none() {
        return context;
    }
    let (config, runtime) = (context.session_config().clone(), context.runtime_env());
    let config = config.with_batch_size(1).with_extension(Arc::new(QueryContext(context)));
    let (scalar, higher_order, aggregate, window) = Default::default();
    Arc::new(TaskContext::new(None, String::new(), config, scalar, higher_order, aggregate, window, runtime))
}

/// Runs the input of a driver, and emits its rows one by one.
pub(super) fn drive(input: &Plan, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
    let context =
        context.session_config().get_extension::<QueryContext>().map_or(context, |own| own.0.clone());
    let rows = |batch: RecordBatch| {
        stream::iter((0..batch.num_rows()).map(move |at| DfResult::Ok(batch.slice(at, 1))))
    };
    Ok(adapt_df(input.schema(), input.execute(0, context)?.map_ok(rows).try_flatten()))
}
