//! Apply: runs a subquery for every row of its input and adds what it returns to the row.

use super::column::ColumnReader;
use super::env::QueryEnv;
use super::leaf::{BATCH_ROWS, BatchBuilder, PlanColumn, adapt_df, properties_of};
use super::measure::OutputMetrics;
use super::size::{BATCH_BYTES, compacted, long_bytes};
use super::subplan::{Runner, SubPlan, SubPlanKind, df};
use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::catalog::Session;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, DFSchema, DFSchemaRef, Result as DfResult};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::metrics::MetricsSet;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, Distribution, ExecutionPlan, ExecutionPlanProperties, PlanProperties,
};
use futures::{StreamExt, stream};
use sql_runtime::resources::error::from_df;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::cmp::Ordering;
use std::collections::HashSet;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use tokio::sync::OnceCell;

/// A value that the subquery reads of each input row.
#[derive(Clone, Debug)]
pub(super) struct OuterColumn {
    pub(super) column: Column,
    pub(super) ty: Oid,
}

/// What is read of each input row.
#[derive(Clone, Debug)]
pub(super) struct OuterColumns {
    /// The values that the subquery's parameters take, then the left side of a comparison.
    pub(super) columns: Vec<OuterColumn>,
    /// How many of them are that side.
    pub(super) left: usize,
    /// A predicate: where it is not true nobody requests the value.
    pub(super) guard: Option<Column>,
}

impl OuterColumns {
    fn all(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().map(|outer| &outer.column).chain(&self.guard)
    }
}

/// The logical operator: the input's columns, then `added`.
#[derive(Clone, Debug)]
pub(crate) struct ApplyNode {
    input: LogicalPlan,
    sub: Arc<SubPlan>,
    outer: OuterColumns,
    added: Vec<PlanColumn>,
    /// Of the query that the input belongs to.
    env: Arc<QueryEnv>,
    schema: DFSchemaRef,
}

impl ApplyNode {
    /// `outer` are columns of the input.
    pub(super) fn new(
        input: LogicalPlan,
        sub: Arc<SubPlan>,
        outer: OuterColumns,
        added: Vec<PlanColumn>,
        env: Arc<QueryEnv>,
    ) -> DfResult<ApplyNode> {
        let schema = with_added(input.schema(), &added)?;
        Ok(ApplyNode { input, sub, outer, added, env, schema })
    }

    pub(super) async fn physical(
        &self,
        input: Arc<dyn ExecutionPlan>,
        state: &dyn Session,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let plan = self.sub.physical(state).await?;
        let schema = input.schema();
        let outer = self.outer.columns.iter().map(|o| Ok((schema.index_of(&o.column.name)?, o.ty)));
        let outer = outer.collect::<DfResult<Vec<_>>>()?;
        let guard = self.outer.guard.as_ref().map(|guard| schema.index_of(&guard.name)).transpose()?;
        let recipe = Recipe {
            sub: self.sub.clone(),
            plan,
            outer,
            left: self.outer.left,
            guard,
            added: self.added.clone(),
            env: self.env.clone(),
        };
        Ok(Arc::new(ApplyExec::new(input, Arc::new(recipe))))
    }
}

/// The input's columns, then the added ones.
pub(super) fn with_added(input: &DFSchema, added: &[PlanColumn]) -> DfResult<DFSchemaRef> {
    let added = super::leaf::schema_of(added);
    let added = DFSchema::try_from(added.as_ref().clone())?;
    Ok(Arc::new(input.join(&added)?))
}

impl PartialEq for ApplyNode {
    fn eq(&self, other: &ApplyNode) -> bool {
        Arc::ptr_eq(&self.sub, &other.sub) && self.input == other.input
    }
}

impl Eq for ApplyNode {}

impl Hash for ApplyNode {
    fn hash<H: Hasher>(&self, state: &mut H) {
        Arc::as_ptr(&self.sub).hash(state);
        self.input.hash(state);
    }
}

impl PartialOrd for ApplyNode {
    fn partial_cmp(&self, other: &ApplyNode) -> Option<Ordering> {
        (self == other).then_some(Ordering::Equal)
    }
}

impl UserDefinedLogicalNodeCore for ApplyNode {
    fn name(&self) -> &str {
        "Apply"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        sql_runtime::resources::cancellable::checkpoint();
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<Expr> {
        self.outer.all().cloned().map(Expr::Column).collect()
    }

    /// Filters over the input's columns alone may go below.
    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        self.added.iter().map(|c| c.name.clone()).collect()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Apply {:?}", self.added.iter().map(|c| &c.name).collect::<Vec<_>>())
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, mut inputs: Vec<LogicalPlan>) -> DfResult<ApplyNode> {
        let columns = exprs.into_iter().map(|expr| match expr {
            Expr::Column(column) => Ok(column),
            _ => df(Err(SqlError::internal("Apply over something else than columns"))),
        });
        let mut columns = columns.collect::<DfResult<Vec<_>>>()?.into_iter();
        let mut outer = self.outer.clone();
        for (old, new) in
            outer.columns.iter_mut().map(|o| &mut o.column).chain(&mut outer.guard).zip(&mut columns)
        {
            *old = new;
        }
        ApplyNode::new(inputs.swap_remove(0), self.sub.clone(), outer, self.added.clone(), self.env.clone())
    }

    fn necessary_children_exprs(&self, output: &[usize]) -> Option<Vec<Vec<usize>>> {
        let width = self.input.schema().fields().len();
        let mut needed: Vec<usize> = output.iter().copied().filter(|i| *i < width).collect();
        for column in self.outer.all() {
            needed.push(self.input.schema().index_of_column(column).ok()?);
        }
        needed.sort_unstable();
        needed.dedup();
        Some(vec![needed])
    }
}

/// What every execution of an Apply shares.
#[derive(Debug)]
struct Recipe {
    sub: Arc<SubPlan>,
    plan: Arc<dyn ExecutionPlan>,
    /// Positions in the input, and types.
    outer: Vec<(usize, Oid)>,
    left: usize,
    /// The position of the predicate.
    guard: Option<usize>,
    added: Vec<PlanColumn>,
    env: Arc<QueryEnv>,
}

impl Recipe {
    /// What an outer join adds to a row without a match.
    fn nulls(&self) -> Result<RecordBatch> {
        let mut builder = BatchBuilder::new(&self.added);
        builder.push(vec![Datum::Null; self.added.len()].iter())?;
        builder.finish()
    }

    /// Whether the subquery has one value for all rows.
    fn is_constant(&self) -> bool {
        self.outer.is_empty()
            && self.guard.is_none()
            && matches!(self.sub.kind, SubPlanKind::Scalar | SubPlanKind::Exists | SubPlanKind::Array { .. })
    }
}

#[derive(Debug)]
pub(super) struct ApplyExec {
    input: Arc<dyn ExecutionPlan>,
    recipe: Arc<Recipe>,
    /// The value of a constant subquery, computed when the first row comes.
    constant: Arc<OnceCell<RecordBatch>>,
    properties: Arc<PlanProperties>,
    metrics: OutputMetrics,
}

impl ApplyExec {
    pub(super) fn subquery(&self) -> &Arc<dyn ExecutionPlan> {
        &self.recipe.plan
    }

    fn new(input: Arc<dyn ExecutionPlan>, recipe: Arc<Recipe>) -> ApplyExec {
        let added = super::leaf::schema_of(&recipe.added);
        let fields: Vec<Arc<Field>> = input.schema().fields().iter().chain(added.fields()).cloned().collect();
        let mut properties = properties_of(Arc::new(Schema::new(fields)));
        if recipe.is_constant() {
            properties = properties.with_partitioning(input.output_partitioning().clone());
        }
        ApplyExec {
            input,
            recipe,
            constant: Arc::default(),
            properties: Arc::new(properties),
            metrics: OutputMetrics::default(),
        }
    }
}

impl DisplayAs for ApplyExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Result")
    }
}

impl ExecutionPlan for ApplyExec {
    fn name(&self) -> &str {
        "ApplyExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        sql_runtime::resources::cancellable::checkpoint();
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn required_input_distribution(&self) -> Vec<Distribution> {
        match self.recipe.is_constant() {
            true => vec![Distribution::UnspecifiedDistribution],
            false => vec![Distribution::SinglePartition],
        }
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
        Ok(Arc::new(ApplyExec::new(children.swap_remove(0), self.recipe.clone())))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let input = self.input.execute(partition, context.clone())?;
        let recipe = self.recipe.clone();
        let runner = Runner::new(recipe.sub.clone(), recipe.plan.clone(), context, recipe.env.params());
        let constant = self.constant.clone();
        let running =
            Running { input, recipe, runner, constant, schema: self.schema(), rest: None, lateral: None };
        Ok(self.metrics.record(adapt_df(
            self.schema(),
            stream::try_unfold(running, |r| async move { df(r.next().await) }),
        )))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.to_set())
    }
}

struct Running {
    input: SendableRecordBatchStream,
    recipe: Arc<Recipe>,
    runner: Runner,
    /// These rows of the current batch are not finished yet.
    rest: Option<RecordBatch>,
    /// The running lateral subquery of the first of them, and whether it has given a row.
    lateral: Option<(SendableRecordBatchStream, bool)>,
    constant: Arc<OnceCell<RecordBatch>>,
    schema: SchemaRef,
}

impl Running {
    async fn next(mut self) -> Result<Option<(RecordBatch, Running)>> {
        loop {
            if self.rest.is_none() {
                self.rest = self.input.next().await.transpose().map_err(from_df)?;
            }
            let Some(batch) = self.rest.take() else { return Ok(None) };
            let (out, finished) = match self.recipe.sub.kind {
                _ if batch.num_rows() == 0 => continue,
                SubPlanKind::Lateral { outer } => self.lateral(&batch, outer).await?,
                _ if self.recipe.is_constant() => (self.constant(&batch).await?, batch.num_rows()),
                _ => self.values(&batch).await?,
            };
            self.rest =
                (finished < batch.num_rows()).then(|| batch.slice(finished, batch.num_rows() - finished));
            if out.num_rows() > 0 {
                return Ok(Some((out, self)));
            }
        }
    }

    fn readers<'b>(&self, batch: &'b RecordBatch) -> Result<Vec<ColumnReader<'b>>> {
        self.recipe.outer.iter().map(|(at, ty)| ColumnReader::new(batch.column(*at), *ty)).collect()
    }

    /// The same value for every row.
    async fn constant(&mut self, batch: &RecordBatch) -> Result<RecordBatch> {
        let (runner, recipe) = (&mut self.runner, &self.recipe);
        let value = self.constant.get_or_try_init(|| async {
            let value = runner.value(&[], &[]).await?;
            let mut builder = BatchBuilder::new(&recipe.added);
            builder.push([&value].into_iter())?;
            builder.finish()
        });
        let added = super::unary::take(value.await?, vec![0; batch.num_rows()])?;
        glue(&self.schema, batch, &added)
    }

    /// Adds a value to each of the first rows, and returns their number too.
    async fn values(&mut self, batch: &RecordBatch) -> Result<(RecordBatch, usize)> {
        let readers = self.readers(batch)?;
        let mut builder = BatchBuilder::new(&self.recipe.added);
        let guard = self.recipe.guard.map(|at| ColumnReader::new(batch.column(at), Oid::BOOL)).transpose()?;
        while builder.rows() < batch.num_rows() && !builder.is_full() {
            let row = builder.rows();
            if let Some(guard) = &guard
                && !matches!(guard.get(row)?, Datum::Bool(true))
            {
                builder.push([&Datum::Null].into_iter())?;
                continue;
            }
            let values = row_of(&readers, row)?;
            let (outer, left) = values.split_at(values.len() - self.recipe.left);
            let value = self.runner.value(outer, left).await?;
            builder.push([&value].into_iter())?;
        }
        let finished = builder.rows();
        Ok((glue(&self.schema, &batch.slice(0, finished), &builder.finish()?)?, finished))
    }

    /// Returns rows of the subquery beside their outer rows, and how many of those are finished. A volatile subquery of a single
    /// row runs only as far as its rows are requested.
    async fn lateral(&mut self, batch: &RecordBatch, keep: bool) -> Result<(RecordBatch, usize)> {
        let (added_schema, readers) = (super::leaf::schema_of(&self.recipe.added), self.readers(batch)?);
        let max_rows = if self.recipe.sub.has_effects && batch.num_rows() == 1 { 1 } else { BATCH_ROWS };
        let (mut rows, mut parts, mut bytes, mut finished) = (vec![], vec![], 0, 0);
        while finished < batch.num_rows() && rows.len() < max_rows && bytes < BATCH_BYTES {
            let row = finished;
            let (mut inner, has_matched) = match self.lateral.take() {
                Some(running) => running,
                None => (self.runner.start(&row_of(&readers, row)?)?, false),
            };
            tokio::task::coop::consume_budget().await;
            let part = inner.next().await.transpose().map_err(from_df)?;
            self.lateral = part.as_ref().map(|part| (inner, has_matched || part.num_rows() > 0));
            finished += usize::from(part.is_none());
            let part = match part {
                Some(part) => compacted(&part).map_err(from_df)?,
                None if keep && !has_matched => self.recipe.nulls()?,
                None => continue,
            };
            bytes += long_bytes(&part);
            rows.extend(std::iter::repeat_n(row as u32, part.num_rows()));
            parts.push(renamed(&added_schema, &part)?);
        }
        let added = concat_batches(&added_schema, &parts).map_err(|e| from_df(e.into()))?;
        Ok((glue(&self.schema, &super::unary::take(batch, rows)?, &added)?, finished))
    }
}

fn row_of(readers: &[ColumnReader<'_>], row: usize) -> Result<Vec<Datum>> {
    readers.iter().map(|reader| reader.get(row)).collect()
}

/// The batch under the names that the operator gives its columns.
fn renamed(schema: &SchemaRef, batch: &RecordBatch) -> Result<RecordBatch> {
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(schema.clone(), batch.columns().to_vec(), &options)
        .map_err(|e| from_df(e.into()))
}

pub(super) fn glue(schema: &SchemaRef, left: &RecordBatch, right: &RecordBatch) -> Result<RecordBatch> {
    let columns = left.columns().iter().chain(right.columns()).cloned().collect();
    let options = RecordBatchOptions::new().with_row_count(Some(left.num_rows()));
    RecordBatch::try_new_with_options(schema.clone(), columns, &options).map_err(|e| from_df(e.into()))
}
