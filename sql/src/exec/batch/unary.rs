//! Operators over one input that DataFusion does not have: the first row of every run of equal keys
//! (DISTINCT ON), rows repeated by a count (INTERSECT ALL, EXCEPT ALL), functions that return sets in
//! a select list, and window functions.

use super::apply::with_added;
use super::column::ColumnReader;
use super::env::QueryEnv;
use super::leaf::{BATCH_ROWS, BatchBuilder, PlanColumn, adapt_df, properties_of, schema_of};
use super::limit::{LimitRun, LimitWork};
use super::lock_rows::{LockRows, LockRun};
use super::row_program::{ProgramRun, RowProgram};
use super::turns::Turns;
use super::window::{WindowRun, WindowWork};
use crate::expr::{SetFunction, side_by_side};
use crate::ir::{Properties, Rewrite};
use crate::plan::row_key;
use crate::resources::error::{from_df, to_df};
use crate::types::Datum;
use crate::{Oid, Result, SqlError, SqlState};
use datafusion::arrow::array::{
    BooleanArray, Int32Array, Int64Array, RecordBatch, RecordBatchOptions, UInt32Array, new_null_array,
};
use datafusion::arrow::compute::{concat_batches, take_record_batch};
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::catalog::Session;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, DFSchemaRef, Result as DfResult};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore};
use datafusion::physical_expr::{OrderingRequirements, PhysicalExpr};
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, Distribution, ExecutionPlan, ExecutionPlanProperties, Partitioning,
    PlanProperties,
};
use datafusion::scalar::ScalarValue;
use futures::{StreamExt, TryStreamExt, stream};
use rustc_hash::FxHasher;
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
    /// Changes nothing, and no condition from above is evaluated below it, where rows are that policies hide.
    Barrier,
    /// Repeats each row as often as the only column says.
    Repeat,
    /// Adds the values of set-returning functions over the columns; short ones are filled with nulls.
    ProjectSet(SetCalls),
    /// Repeats each row for every grouping set. Added: the keys, null where the set (a flag a key) leaves
    /// them out, the set's number, and false in a row that stands for an empty input.
    GroupingSets(Vec<Vec<bool>>),
    /// Ends after a number of rows that the rows themselves tell.
    Limit(LimitWork),
    /// Keeps rows by chance: the columns are the row's key, the percentage and the seed.
    Sample,
    /// Evaluates volatile predicates, and adds the values of volatile expressions.
    RowProgram(RowProgram),
    /// Adds ascending numbers, by which the order of the rows can be restored.
    Number,
    /// Adds the values of window functions over the input, sorted by partition and order.
    Window(WindowWork),
    /// Locks rows of tables that the input's rows were made of.
    LockRows(LockRows),
    /// Runs the input once for each partition.
    Turns(Arc<Turns>),
}

impl Work {
    /// What DataFusion's rules and ours have to preserve.
    fn properties(&self) -> Properties {
        let none = Properties::default();
        match self {
            Work::Turns(_) => none,
            Work::KeepOrder | Work::Number => Properties { is_ordered: true, ..none },
            Work::RowProgram(program) => {
                Properties { is_volatile: true, has_side_effects: program.is_lazy, ..none }
            }
            // A changed row is returned in its new version, which outer predicates have to see.
            Work::LockRows(_) => Properties { locks_rows: true, is_barrier: true, ..none },
            Work::Barrier | Work::Repeat | Work::ProjectSet(_) | Work::Sample => {
                Properties { is_barrier: true, ..none }
            }
            Work::FirstOfRun | Work::GroupingSets(_) | Work::Limit(_) | Work::Window(_) => {
                Properties { needs_all_rows: true, ..none }
            }
        }
    }

    /// Whether it emits only the rows that are asked for: see `demand`.
    pub(super) fn is_lazy(&self) -> bool {
        !self.properties().allows(Rewrite::Prefetch)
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
        if let Work::RowProgram(program) = &*self.work {
            for sub in &program.subplans {
                subplans.push(sub.physical(state).await?);
            }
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
        "Unary"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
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
            Work::KeepOrder | Work::Barrier | Work::Turns(_) | Work::RowProgram(_) | Work::Number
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
        Work::KeepOrder | Work::Barrier => "Subquery Scan",
        Work::Repeat => "Repeat",
        Work::ProjectSet(_) => "ProjectSet",
        Work::GroupingSets(_) => "GroupingSets",
        Work::Limit(_) => "Limit",
        Work::Sample => "Sample",
        Work::RowProgram(_) => "Result",
        Work::Number => "Ordinality",
        Work::Window(_) => "WindowAgg",
        Work::LockRows(_) => "LockRows",
        Work::Turns(_) => "Partitionwise",
    }
}

#[derive(Debug)]
pub(super) struct Recipe {
    pub(super) work: Arc<Work>,
    /// Positions in the input, and types.
    pub(super) reads: Vec<(usize, Oid)>,
    pub(super) added: Vec<PlanColumn>,
    pub(super) env: Arc<QueryEnv>,
    /// Those of a row program.
    pub(super) subplans: Vec<Arc<dyn ExecutionPlan>>,
    demand: AtomicUsize,
}

impl Recipe {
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
}

impl UnaryExec {
    fn new(input: Arc<dyn ExecutionPlan>, recipe: Arc<Recipe>) -> UnaryExec {
        let added = schema_of(&recipe.added);
        let fields: Vec<Arc<Field>> = input.schema().fields().iter().chain(added.fields()).cloned().collect();
        let partitions =
            if recipe.work.is_parallel() { input.output_partitioning().partition_count() } else { 1 };
        let properties = properties_of(Arc::new(Schema::new(fields)));
        let properties =
            Arc::new(properties.with_partitioning(Partitioning::UnknownPartitioning(partitions)));
        UnaryExec { input, recipe, properties }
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
        if let Work::Turns(turns) = &*self.recipe.work {
            return Ok(turns.clone().run(self.input.clone(), context));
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
        let window = match &*self.recipe.work {
            Work::Window(_) => Some(WindowRun::new(self.input.schema(), &context)),
            _ => None,
        };
        let running = Running {
            input: Some(input),
            recipe: self.recipe.clone(),
            schema: self.schema(),
            before: None,
            any: false,
            numbered: 0,
            limit: LimitRun::default(),
            window,
        };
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

struct Running {
    input: Option<SendableRecordBatchStream>,
    recipe: Arc<Recipe>,
    schema: SchemaRef,
    /// Key of the row before, over batches.
    before: Option<Vec<u8>>,
    /// Whether there was a row at all.
    any: bool,
    numbered: i64,
    limit: LimitRun,
    window: Option<WindowRun>,
}

impl Running {
    async fn next(mut self) -> Result<Option<(RecordBatch, Running)>> {
        while let Some(input) = &mut self.input {
            let batch = match input.next().await {
                Some(batch) => Some(batch.map_err(from_df)?),
                None => {
                    self.input = None;
                    None
                }
            };
            self.recipe.env.cancel.check()?;
            let out = match (self.recipe.work.clone().as_ref(), batch) {
                (Work::Window(work), batch) => self.window(work, batch)?,
                (Work::GroupingSets(sets), None) if !self.any => Some(self.groups_of_nothing(sets)?),
                (_, None) => None,
                (Work::GroupingSets(sets), Some(batch)) => {
                    self.any |= batch.num_rows() > 0;
                    Some(self.repeat_for_sets(sets, &batch)?)
                }
                (Work::FirstOfRun, Some(batch)) => Some(self.first_of_run(&batch)?),
                (Work::KeepOrder | Work::Barrier, batch) => batch,
                (Work::Repeat, Some(batch)) => Some(self.repeat(&batch)?),
                (Work::Sample, Some(batch)) => Some(self.sample(&batch)?),
                (Work::Limit(work), Some(batch)) => {
                    let recipe = &self.recipe;
                    let (kept, more) = self.limit.push(*work, &recipe.reads, &batch)?;
                    if !more {
                        self.input = None;
                    }
                    Some(self.glue(&kept, None)?)
                }
                (Work::Number, Some(batch)) => Some(self.number(&batch)?),
                (Work::ProjectSet(calls), Some(batch)) => Some(self.project_set(calls, &batch)?),
                (Work::LockRows(_) | Work::Turns(_) | Work::RowProgram(_), Some(_)) => {
                    return Err(SqlError::internal("this operator has a run of its own"));
                }
            };
            if let Some(batch) = out
                && batch.num_rows() > 0
            {
                return Ok(Some((batch, self)));
            }
        }
        Ok(None)
    }

    fn readers<'b>(&self, batch: &'b RecordBatch) -> Result<Vec<ColumnReader<'b>>> {
        self.recipe.reads.iter().map(|(at, ty)| ColumnReader::new(batch.column(*at), *ty)).collect()
    }

    fn window(&mut self, work: &WindowWork, batch: Option<RecordBatch>) -> Result<Option<RecordBatch>> {
        let Some(run) = &mut self.window else { return Err(SqlError::internal("window without a run")) };
        let done = match batch {
            Some(batch) => run.push(work, &self.recipe.reads, &self.recipe.env, batch)?,
            None => run.finish(work, &self.recipe.reads, &self.recipe.env)?,
        };
        let Some((rows, values)) = done else { return Ok(None) };
        let mut builder = BatchBuilder::new(&self.recipe.added);
        for row in &values {
            builder.push(row.iter())?;
        }
        let added = builder.finish()?;
        self.glue(&rows, Some(&added)).map(Some)
    }

    fn number(&mut self, batch: &RecordBatch) -> Result<RecordBatch> {
        let (mut columns, first) = (batch.columns().to_vec(), self.numbered);
        self.numbered += batch.num_rows() as i64;
        columns.push(Arc::new(Int64Array::from_iter_values(first..self.numbered)));
        RecordBatch::try_new(self.schema.clone(), columns).map_err(|e| from_df(e.into()))
    }

    fn first_of_run(&mut self, batch: &RecordBatch) -> Result<RecordBatch> {
        let readers = self.readers(batch)?;
        let mut kept = vec![];
        for row in 0..batch.num_rows() {
            let values = readers.iter().map(|r| r.get(row)).collect::<Result<Vec<_>>>()?;
            let typed: Vec<_> = self.recipe.reads.iter().map(|(_, ty)| *ty).zip(&values).collect();
            let mut key = vec![];
            row_key(&typed, &mut key)?;
            if self.before.as_ref() != Some(&key) {
                kept.push(row as u32);
                self.before = Some(key);
            }
        }
        self.glue(&take(batch, kept)?, None)
    }

    fn repeat(&self, batch: &RecordBatch) -> Result<RecordBatch> {
        let readers = self.readers(batch)?;
        let mut rows = vec![];
        for row in 0..batch.num_rows() {
            let count = match readers.first().map(|r| r.get(row)).transpose()? {
                Some(Datum::Int8(count)) => count,
                _ => 0,
            };
            rows.extend((0..count).map(|_| row as u32));
        }
        self.glue(&take(batch, rows)?, None)
    }

    fn sample(&self, batch: &RecordBatch) -> Result<RecordBatch> {
        let readers = self.readers(batch)?;
        let mut kept = vec![];
        for row in 0..batch.num_rows() {
            let values = readers.iter().map(|r| r.get(row)).collect::<Result<Vec<_>>>()?;
            let [Datum::Bytes(key), Datum::Float4(percent), Datum::Float8(seed)] = &values[..] else {
                let message = "TABLESAMPLE parameter cannot be null";
                return Err(SqlError::new(SqlState::INVALID_TABLESAMPLE_ARGUMENT, message));
            };
            if !(0.0..=100.0).contains(percent) {
                let message = "sample percentage must be between 0 and 100";
                return Err(SqlError::new(SqlState::INVALID_TABLESAMPLE_ARGUMENT, message));
            }
            let mut hasher = FxHasher::default();
            (seed.to_bits(), key).hash(&mut hasher);
            // The upper half of the hash is the well mixed one.
            let chance = (hasher.finish() >> 32) as f64 / f64::from(u32::MAX);
            if chance * 100.0 < f64::from(*percent) || *percent == 100.0 {
                kept.push(row as u32);
            }
        }
        self.glue(&take(batch, kept)?, None)
    }

    fn repeat_for_sets(&self, sets: &[Vec<bool>], batch: &RecordBatch) -> Result<RecordBatch> {
        let rows = batch.num_rows();
        let parts = sets.iter().enumerate().map(|(number, kept)| {
            let mut columns = batch.columns().to_vec();
            for ((at, _), keep) in self.recipe.reads.iter().zip(kept) {
                let key = batch.column(*at);
                columns.push(if *keep { key.clone() } else { new_null_array(key.data_type(), rows) });
            }
            columns.push(Arc::new(Int32Array::from(vec![number as i32; rows])));
            columns.push(Arc::new(BooleanArray::from(vec![true; rows])));
            RecordBatch::try_new(self.schema.clone(), columns)
        });
        let parts = parts.collect::<std::result::Result<Vec<_>, _>>().map_err(|e| from_df(e.into()))?;
        concat_batches(&self.schema, &parts).map_err(|e| from_df(e.into()))
    }

    /// One row for each set without keys; what stands in its other columns is not looked at.
    fn groups_of_nothing(&self, sets: &[Vec<bool>]) -> Result<RecordBatch> {
        let empty: Vec<i32> =
            (0..).zip(sets).filter(|(_, kept)| !kept.contains(&true)).map(|(number, _)| number).collect();
        let rows = empty.len();
        let width = self.schema.fields().len();
        let mut columns = Vec::with_capacity(width);
        for field in &self.schema.fields()[..width - 2] {
            columns.push(match field.is_nullable() {
                true => new_null_array(field.data_type(), rows),
                false => ScalarValue::new_default(field.data_type())
                    .and_then(|value| value.to_array_of_size(rows))
                    .map_err(from_df)?,
            });
        }
        columns.push(Arc::new(Int32Array::from(empty)));
        columns.push(Arc::new(BooleanArray::from(vec![false; rows])));
        RecordBatch::try_new(self.schema.clone(), columns).map_err(|e| from_df(e.into()))
    }

    fn project_set(&self, set: &SetCalls, batch: &RecordBatch) -> Result<RecordBatch> {
        let readers = self.readers(batch)?;
        let env = &self.recipe.env;
        let params = env.params();
        let mut builder = BatchBuilder::new(&self.recipe.added);
        let mut rows = vec![];
        for row in 0..batch.num_rows() {
            let slots = readers.iter().map(|r| r.get(row)).collect::<Result<Vec<_>>>()?;
            let before = rows.len();
            for values in side_by_side(&set.calls, set.ordinality, &env.eval(&params), &slots)? {
                builder.push(values?.iter())?;
                rows.push(row as u32);
                if rows.len().is_multiple_of(BATCH_ROWS) {
                    env.cancel.check()?;
                }
            }
            if set.outer && rows.len() == before {
                builder.push(vec![Datum::Null; self.recipe.added.len()].iter())?;
                rows.push(row as u32);
            }
        }
        let added = builder.finish()?;
        self.glue(&take(batch, rows)?, Some(&added))
    }

    fn glue(&self, left: &RecordBatch, right: Option<&RecordBatch>) -> Result<RecordBatch> {
        let right = right.map(|r| r.columns()).unwrap_or_default();
        let columns = left.columns().iter().chain(right).cloned().collect();
        let options = RecordBatchOptions::new().with_row_count(Some(left.num_rows()));
        RecordBatch::try_new_with_options(self.schema.clone(), columns, &options)
            .map_err(|e| from_df(e.into()))
    }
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
