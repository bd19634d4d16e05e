//! Operators over one input that DataFusion does not have: the first row of every run of equal keys
//! (DISTINCT ON), rows repeated by a count (INTERSECT ALL, EXCEPT ALL), functions that return sets in
//! a select list, and window functions. `run` has what they do with a batch.

mod run;

use super::apply::with_added;
use super::env::QueryEnv;
use super::leaf::{PlanColumn, adapt_df, properties_of, schema_of};
use super::limit::LimitWork;
use super::lock_rows::{LockRows, LockRun};
use super::measure::OutputMetrics;
use super::rounds::PartitionRounds;
use super::row_program::{ProgramRun, RowProgram};
use super::stepwise::drive;
use super::subplan::{Runner, SubPlan};
use datafusion::arrow::array::{RecordBatch, RecordBatchOptions, UInt32Array};
use datafusion::arrow::compute::take_record_batch;
use datafusion::arrow::datatypes::{Field, Schema};
use datafusion::catalog::Session;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, DFSchemaRef, Result as DfResult};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore};
use datafusion::physical_expr::{OrderingRequirements, PhysicalExpr};
use datafusion::physical_plan::metrics::MetricsSet;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, Distribution, ExecutionPlan, ExecutionPlanProperties, Partitioning,
    PlanProperties,
};
use futures::{TryStreamExt, stream};
use run::Running;
use sql_catalog::ir::{Properties, Rewrite};
use sql_plan::expr::SetFunction;
use sql_plan::plan::window::WindowWork;
use sql_runtime::resources::error::{from_df, to_df};
use sql_types::{Oid, Result, SqlError};
use std::cmp::Ordering;
use std::collections::HashSet;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{self, AtomicUsize};

/// What the operator does; it reads the columns that the node names, in that order.
#[derive(Debug)]
pub(super) enum Work {
    /// Keeps a row when its values differ from the row's before. The input is sorted by them.
    FirstOfRun,
    /// Changes nothing: it is there to require one partition, and the sort below it.
    KeepOrder,
    /// Changes nothing, and no predicate from above is evaluated below it, where rows are that policies hide.
    Barrier,
    /// Changes nothing: the join above takes its rows one at a time. See `stepwise`.
    Driver,
    /// Repeats each row as often as the only column says.
    Repeat,
    /// Adds the values of set-returning functions over the columns; short ones are filled with nulls.
    ProjectSet(SetCalls),
    /// Repeats each row for every grouping set. Added: the keys, null where the set (a flag a key) leaves them out, the set's
    /// number, and false in a row that represents an empty input.
    GroupingSets(Vec<Vec<bool>>),
    /// Ends after a number of rows that is known when it starts.
    Limit(LimitWork),
    /// Keeps rows by chance: the columns are the row's key, the percentage and the seed. See `BlockSample`.
    Sample { block_keys: u16 },
    /// Evaluates volatile predicates, and adds the values of volatile expressions.
    RowProgram(RowProgram),
    /// Adds ascending numbers, by which the order of the rows can be restored.
    Number,
    /// Adds the values of window functions over the input, sorted by partition and order.
    Window(WindowWork),
    /// Locks rows of tables that the input's rows were made of.
    LockRows(LockRows),
    /// Runs the input once for each partition.
    PartitionRounds(Arc<PartitionRounds>),
}

impl Work {
    /// What DataFusion's rules and ours have to preserve.
    fn properties(&self) -> Properties {
        let none = Properties::default();
        match self {
            Work::PartitionRounds(_) | Work::Driver => none,
            Work::KeepOrder | Work::Number => Properties { is_ordered: true, ..none },
            Work::RowProgram(program) => {
                Properties { is_volatile: true, has_side_effects: program.is_lazy, ..none }
            }
            // A changed row is returned in its new version, which outer predicates have to see.
            Work::LockRows(_) => Properties { locks_rows: true, is_barrier: true, ..none },
            Work::Barrier | Work::Repeat | Work::ProjectSet(_) | Work::Sample { .. } => {
                Properties { is_barrier: true, ..none }
            }
            Work::FirstOfRun | Work::GroupingSets(_) | Work::Limit(_) | Work::Window(_) => {
                Properties { needs_all_rows: true, ..none }
            }
        }
    }

    /// Whether it emits only the rows that are requested: see `demand`.
    pub(super) fn is_lazy(&self) -> bool {
        !self.properties().allows(Rewrite::Prefetch)
    }

    fn subplans(&self) -> &[Arc<SubPlan>] {
        match self {
            Work::RowProgram(program) => &program.subplans,
            Work::Limit(limit) => std::slice::from_ref(&limit.counts),
            _ => &[],
        }
    }

    /// Whether it works on each partition of its input. A subquery has one set of parameters.
    fn is_parallel(&self) -> bool {
        matches!(self, Work::RowProgram(program) if program.subplans.is_empty())
            && self.properties().allows(Rewrite::Reorder)
    }
}

/// Functions that give rows for each row of the input.
#[derive(Debug)]
pub(super) struct SetCalls {
    pub(super) calls: Vec<SetFunction>,
    /// Numbers the rows of each input row.
    pub(super) ordinality: bool,
    /// Keeps an input row without rows, with nulls.
    pub(super) outer: bool,
}

/// The logical operator: the input's columns, then `added`.
#[derive(Clone, Debug)]
pub(crate) struct UnaryNode {
    input: LogicalPlan,
    pub(super) work: Arc<Work>,
    reads: Vec<(Column, Oid)>,
    added: Vec<PlanColumn>,
    env: Arc<QueryEnv>,
    schema: DFSchemaRef,
}

impl UnaryNode {
    pub(super) fn new(
        input: LogicalPlan,
        work: Arc<Work>,
        reads: Vec<(Column, Oid)>,
        added: Vec<PlanColumn>,
        env: Arc<QueryEnv>,
    ) -> DfResult<UnaryNode> {
        let schema = with_added(input.schema(), &added)?;
        Ok(UnaryNode { input, work, reads, added, env, schema })
    }

    pub(super) async fn physical(
        &self,
        input: Arc<dyn ExecutionPlan>,
        state: &dyn Session,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let mut subplans = vec![];
        for sub in self.work.subplans() {
            subplans.push(sub.physical(state).await?);
        }
        let schema = input.schema();
        let reads = self.reads.iter().map(|(column, ty)| Ok((schema.index_of(&column.name)?, *ty)));
        let recipe = Recipe {
            subplans,
            demand: AtomicUsize::new(if self.work.is_lazy() { 1 } else { usize::MAX }),
            work: self.work.clone(),
            reads: reads.collect::<DfResult<_>>()?,
            added: self.added.clone(),
            env: self.env.clone(),
        };
        Ok(Arc::new(UnaryExec::new(input, Arc::new(recipe))))
    }
}

impl PartialEq for UnaryNode {
    fn eq(&self, other: &UnaryNode) -> bool {
        Arc::ptr_eq(&self.work, &other.work) && self.input == other.input
    }
}

impl Eq for UnaryNode {}

impl Hash for UnaryNode {
    fn hash<H: Hasher>(&self, state: &mut H) {
        Arc::as_ptr(&self.work).hash(state);
        self.input.hash(state);
    }
}

impl PartialOrd for UnaryNode {
    fn partial_cmp(&self, other: &UnaryNode) -> Option<Ordering> {
        (self == other).then_some(Ordering::Equal)
    }
}

impl UserDefinedLogicalNodeCore for UnaryNode {
    fn name(&self) -> &str {
        name_of(&self.work)
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        sql_runtime::resources::cancellable::checkpoint();
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<Expr> {
        self.reads.iter().map(|(column, _)| Expr::Column(column.clone())).collect()
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        match self.work.properties().allows(Rewrite::PushPredicate) {
            true => self.added.iter().map(|column| column.name.clone()).collect(),
            false => self.schema.fields().iter().map(|field| field.name().clone()).collect(),
        }
    }

    fn supports_limit_pushdown(&self) -> bool {
        matches!(*self.work, Work::KeepOrder)
    }

    fn necessary_children_exprs(&self, outputs: &[usize]) -> Option<Vec<Vec<usize>>> {
        // DataFusion adds the columns of `expressions`.
        let width = self.input.schema().fields().len();
        matches!(
            *self.work,
            Work::KeepOrder
                | Work::Barrier
                | Work::Driver
                | Work::PartitionRounds(_)
                | Work::RowProgram(_)
                | Work::Number
        )
        .then(|| vec![outputs.iter().copied().filter(|at| *at < width).collect()])
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(name_of(&self.work))
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, mut inputs: Vec<LogicalPlan>) -> DfResult<UnaryNode> {
        let reads = self.reads.iter().zip(exprs).map(|((_, ty), expr)| match expr {
            Expr::Column(column) => Ok((column, *ty)),
            _ => Err(to_df(SqlError::internal("operator over something else than columns"))),
        });
        let reads = reads.collect::<DfResult<_>>()?;
        UnaryNode::new(inputs.swap_remove(0), self.work.clone(), reads, self.added.clone(), self.env.clone())
    }
}

fn name_of(work: &Work) -> &'static str {
    match work {
        Work::FirstOfRun => "Unique",
        Work::KeepOrder | Work::Barrier | Work::Driver => "Subquery Scan",
        Work::Repeat => "Repeat",
        Work::ProjectSet(_) => "ProjectSet",
        Work::GroupingSets(_) => "GroupingSets",
        Work::Limit(_) => "Limit",
        Work::Sample { .. } => "Sample",
        Work::RowProgram(_) => "Result",
        Work::Number => "Ordinality",
        Work::Window(_) => "WindowAgg",
        Work::LockRows(_) => "LockRows",
        Work::PartitionRounds(_) => "Partitionwise",
    }
}

#[derive(Debug)]
pub(super) struct Recipe {
    pub(super) work: Arc<Work>,
    /// Positions in the input, and types.
    pub(super) reads: Vec<(usize, Oid)>,
    pub(super) added: Vec<PlanColumn>,
    pub(super) env: Arc<QueryEnv>,
    /// Of `Work::subplans`.
    pub(super) subplans: Vec<Arc<dyn ExecutionPlan>>,
    demand: AtomicUsize,
}

impl Recipe {
    pub(super) fn runners(&self, context: &Arc<TaskContext>) -> Vec<Runner> {
        let plans = self.work.subplans().iter().zip(&self.subplans);
        plans
            .map(|(sub, plan)| Runner::new(sub.clone(), plan.clone(), context.clone(), self.env.params()))
            .collect()
    }

    /// How many rows a lazy operator may compute before it emits them.
    pub(super) fn demand(&self) -> usize {
        self.demand.load(atomic::Ordering::Relaxed)
    }

    pub(super) fn set_demand(&self, rows: usize) {
        self.demand.store(rows, atomic::Ordering::Relaxed);
    }
}

#[derive(Debug)]
pub(super) struct UnaryExec {
    input: Arc<dyn ExecutionPlan>,
    pub(super) recipe: Arc<Recipe>,
    properties: Arc<PlanProperties>,
    metrics: OutputMetrics,
}

impl UnaryExec {
    pub(super) fn reruns_input(&self) -> bool {
        matches!(*self.recipe.work, Work::PartitionRounds(_))
    }

    /// Whether the keys of a join above may narrow the scans below. Comparing them is leakproof, so they pass the barrier of row
    /// security. A barrier that reads columns is there for side effects, which need all rows.
    pub(super) fn passes_join_keys(&self) -> bool {
        matches!(*self.recipe.work, Work::Barrier) && self.recipe.reads.is_empty()
    }

    fn new(input: Arc<dyn ExecutionPlan>, recipe: Arc<Recipe>) -> UnaryExec {
        let added = schema_of(&recipe.added);
        let fields: Vec<Arc<Field>> = input.schema().fields().iter().chain(added.fields()).cloned().collect();
        let partitions =
            if recipe.work.is_parallel() { input.output_partitioning().partition_count() } else { 1 };
        let properties = properties_of(Arc::new(Schema::new(fields)));
        let properties =
            Arc::new(properties.with_partitioning(Partitioning::UnknownPartitioning(partitions)));
        UnaryExec { input, recipe, properties, metrics: OutputMetrics::default() }
    }
}

impl DisplayAs for UnaryExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(name_of(&self.recipe.work))
    }
}

impl ExecutionPlan for UnaryExec {
    fn name(&self) -> &str {
        "UnaryExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        sql_runtime::resources::cancellable::checkpoint();
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    /// The order that the input was planned with is needed: nobody may take its sort away.
    fn required_input_ordering(&self) -> Vec<Option<OrderingRequirements>> {
        vec![self.input.output_ordering().map(|order| OrderingRequirements::from(order.clone()))]
    }

    /// Or a sort from above would be moved below, and change which rows come first here.
    fn maintains_input_order(&self) -> Vec<bool> {
        vec![false]
    }

    fn required_input_distribution(&self) -> Vec<Distribution> {
        match self.recipe.work.is_parallel() {
            true => vec![Distribution::UnspecifiedDistribution],
            false => vec![Distribution::SinglePartition],
        }
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> DfResult<TreeNodeRecursion>,
    ) -> DfResult<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        Ok(Arc::new(UnaryExec::new(children.swap_remove(0), self.recipe.clone())))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        Ok(self.metrics.record(self.batches(partition, context)?))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.to_set())
    }
}

impl UnaryExec {
    fn batches(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        if let Work::PartitionRounds(rounds) = &*self.recipe.work {
            return Ok(rounds.clone().run(self.input.clone(), self.recipe.env.clone(), context));
        }
        if let Work::Driver = *self.recipe.work {
            return drive(&self.input, context);
        }
        let input = self.input.execute(partition, context.clone())?;
        if let Work::RowProgram(program) = &*self.recipe.work {
            let run = ProgramRun::new(input, &self.recipe, program, self.schema(), &context);
            return Ok(adapt_df(self.schema(), stream::try_unfold(run, ProgramRun::next).map_err(to_df)));
        }
        if let Work::LockRows(_) = &*self.recipe.work {
            let run = (LockRun::new(input, self.recipe.env.clone()), self.recipe.clone());
            return Ok(adapt_df(self.schema(), stream::try_unfold(run, lock_next)));
        }
        let running = Running::new(input, self.recipe.clone(), self.schema(), &context);
        let next = |r: Running| async move { r.next().await.map_err(to_df) };
        Ok(adapt_df(self.schema(), stream::try_unfold(running, next)))
    }
}

async fn lock_next(
    (mut run, recipe): (LockRun, Arc<Recipe>),
) -> DfResult<Option<(RecordBatch, (LockRun, Arc<Recipe>))>> {
    let Work::LockRows(work) = &*recipe.work else { return Ok(None) };
    let batch = run.next(work, recipe.demand()).await.map_err(to_df)?;
    Ok(batch.map(|batch| (batch, (run, recipe))))
}

/// Rows of a batch by number; a batch without columns keeps their count.
pub(super) fn take(batch: &RecordBatch, rows: Vec<u32>) -> Result<RecordBatch> {
    if batch.num_columns() == 0 {
        let options = RecordBatchOptions::new().with_row_count(Some(rows.len()));
        return RecordBatch::try_new_with_options(batch.schema(), vec![], &options)
            .map_err(|e| from_df(e.into()));
    }
    take_record_batch(batch, &UInt32Array::from(rows)).map_err(|e| from_df(e.into()))
}
