//! Leaf operators: tables (run by `scan`), VALUES, functions, shared results, as tables of DataFusion.

use super::column::{ValueBuilder, arrow_type};
use super::env::QueryEnv;
use super::measure::OutputMetrics;
use super::scan::{PartitionTree, ScanExec, ScanPlan};
use super::shared::{Label, Shared, SharedPlan, WorkTable};
use super::size::BATCH_BYTES;
use super::virtual_table::VirtualRead;
use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::catalog::Session;
use datafusion::common::stats::Precision;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DFSchema, Result as DfResult, Statistics};
use datafusion::datasource::{TableProvider, TableType};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown};
use datafusion::physical_expr::{EquivalenceProperties, PhysicalExpr, create_physical_expr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::metrics::MetricsSet;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties};
use futures::future::BoxFuture;
use futures::stream::{self, StreamExt, TryStreamExt};
use sql_catalog::ir::{Expr as IrExpr, FromIndex};
use sql_plan::expr::set_function::SideBySide;
use sql_plan::expr::{Compiled, SetFunction, side_by_side};
use sql_plan::plan::{TableRead, TableSize};
use sql_runtime::resources::error::{from_df, to_df};
use sql_runtime::resources::{RowStore, StoreReader};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};
use std::fmt;
use std::sync::Arc;

/// Rows of a batch: DataFusion's own default, which segments are read in.
pub(super) const BATCH_ROWS: usize = storage::segment::BATCH_ROWS;

/// Behind a table's own columns in the row that a scan reads are its storage key, then the system columns: number -1 at slot 1,
/// and so on.
pub(super) const ROW_KEY_SLOT: usize = 0;

/// A column of a leaf or an operator: its name in the plan and its type.
#[derive(Clone, Debug)]
pub(super) struct PlanColumn {
    pub(super) name: String,
    pub(super) ty: TypeRef,
}

/// The Arrow schema of columns; any of them may be null.
pub(super) fn schema_of(columns: &[PlanColumn]) -> SchemaRef {
    let fields = columns.iter().map(|c| Field::new(&c.name, arrow_type(c.ty.oid), true));
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

#[derive(Clone, Debug)]
pub(super) enum LeafInput {
    Table(TableSource),
    /// The rows, and how many of them are evaluated at once.
    Values(Arc<Vec<Vec<Compiled>>>, usize),
    Functions {
        calls: Arc<Vec<SetFunction>>,
        ordinality: bool,
    },
    Shared(Arc<SharedPlan>),
    WorkTable(Arc<WorkTable>),
    /// Rows that are there already, and the query of WITH that gave them.
    Rows(Arc<RowStore>, Option<String>),
    Virtual(Arc<VirtualRead>),
}

/// A table of the store.
#[derive(Clone, Debug)]
pub(super) struct TableSource {
    pub(super) range: FromIndex,
    pub(super) read: Arc<TableRead>,
    /// The tables that are read in its place.
    pub(super) partition_tree: Option<Arc<PartitionTree>>,
    /// Positions in the table's row, one per column.
    pub(super) positions: Vec<usize>,
    /// Predicates over the columns, evaluated in their order.
    pub(super) filters: Vec<Expr>,
    pub(super) size: TableSize,
    pub(super) shown: Arc<ShownScan>,
}

/// What EXPLAIN says of a scan.
#[derive(Debug)]
pub(super) struct ShownScan {
    pub(super) alias: String,
    /// Predicates that the access guarantees, and those that are evaluated for each row.
    pub(super) bounds: Vec<IrExpr>,
    pub(super) rest: Vec<IrExpr>,
}

impl TableSource {
    /// A scan that gives the columns `projected`, for rows that pass `more` too.
    fn scan(
        &self,
        columns: &[PlanColumn],
        projected: Vec<usize>,
        more: &[Expr],
        env: &Arc<QueryEnv>,
        state: &dyn Session,
    ) -> DfResult<ScanExec> {
        let filters: Vec<&Expr> = self.filters.iter().chain(more).collect();
        let reads =
            |at: &usize| filters.iter().any(|f| f.column_refs().iter().any(|c| c.name == columns[*at].name));
        let decoded: Vec<usize> =
            (0..columns.len()).filter(|at| projected.contains(at) || reads(at)).collect();
        let place = |at: &usize| decoded.iter().position(|d| d == at).expect("a projected column is decoded");
        let columns: Vec<PlanColumn> = decoded.iter().map(|at| columns[*at].clone()).collect();
        let schema = DFSchema::try_from(schema_of(&columns))?;
        let filters = filters.into_iter().map(|f| {
            create_physical_expr(f, &schema, state.execution_props(), &PhysicalPlanningContext::default())
        });
        let plan = ScanPlan {
            range: self.range,
            read: self.read.clone(),
            partition_tree: self.partition_tree.clone(),
            positions: decoded.iter().map(|at| self.positions[*at]).collect(),
            filters: filters.collect::<DfResult<_>>()?,
            output: projected.iter().map(place).collect(),
            columns,
            dynamic_filters: vec![],
            pieces: None,
            size: self.size.clone(),
            shown: self.shown.clone(),
        };
        Ok(ScanExec::new(plan, env.clone(), state.config().target_partitions()))
    }
}

/// One entry of FROM, as a table that DataFusion can scan.
#[derive(Debug)]
pub(super) struct Leaf {
    pub(super) source: LeafInput,
    pub(super) columns: Vec<PlanColumn>,
    pub(super) env: Arc<QueryEnv>,
}

impl TableProvider for Leaf {
    fn schema(&self) -> SchemaRef {
        schema_of(&self.columns)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(&self, filters: &[&Expr]) -> DfResult<Vec<TableProviderFilterPushDown>> {
        let taken = match self.source {
            LeafInput::Table(_) => TableProviderFilterPushDown::Exact,
            _ => TableProviderFilterPushDown::Unsupported,
        };
        Ok(vec![taken; filters.len()])
    }

    fn scan<'a: 'f, 'b: 'f, 'c: 'f, 'd: 'f, 'f>(
        &'a self,
        state: &'b dyn Session,
        projection: Option<&'c Vec<usize>>,
        filters: &'d [Expr],
        _limit: Option<usize>,
    ) -> BoxFuture<'f, DfResult<Arc<dyn ExecutionPlan>>> {
        self.boxed_scan(state, projection, filters)
    }
}

impl Leaf {
    /// Apart from `scan` for the compiler's sake: see `Planner::boxed_plan`.
    fn boxed_scan<'f>(
        &'f self,
        state: &'f dyn Session,
        projection: Option<&'f Vec<usize>>,
        filters: &'f [Expr],
    ) -> BoxFuture<'f, DfResult<Arc<dyn ExecutionPlan>>> {
        Box::pin(self.plan_scan(state, projection, filters))
    }

    async fn plan_scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let all = (0..self.columns.len()).collect();
        let projected = projection.cloned().unwrap_or(all);
        let columns: Vec<PlanColumn> = projected.iter().map(|i| self.columns[*i].clone()).collect();
        let source = match &self.source {
            LeafInput::Table(table) => {
                return Ok(Arc::new(table.scan(&self.columns, projected, filters, &self.env, state)?));
            }
            LeafInput::Shared(shared) => LeafSource::Shared { shared: shared.plan(state).await?, projected },
            LeafInput::WorkTable(table) => LeafSource::WorkTable { table: table.clone(), projected },
            LeafInput::Values(rows, step) => {
                LeafSource::Values { step: *step, rows: rows.clone(), projected }
            }
            LeafInput::Functions { calls, ordinality } => {
                LeafSource::Functions { calls: calls.clone(), ordinality: *ordinality, projected }
            }
            LeafInput::Rows(rows, cte) => {
                LeafSource::Rows { rows: rows.clone(), cte: cte.clone(), projected }
            }
            LeafInput::Virtual(read) => LeafSource::Virtual { read: read.clone(), projected },
        };
        Ok(Arc::new(LeafExec::new(source, columns, self.env.clone())))
    }
}

/// A source with the columns that are requested.
#[derive(Debug)]
enum LeafSource {
    Values { rows: Arc<Vec<Vec<Compiled>>>, step: usize, projected: Vec<usize> },
    Functions { calls: Arc<Vec<SetFunction>>, ordinality: bool, projected: Vec<usize> },
    Shared { shared: Arc<Shared>, projected: Vec<usize> },
    WorkTable { table: Arc<WorkTable>, projected: Vec<usize> },
    Rows { rows: Arc<RowStore>, cte: Option<String>, projected: Vec<usize> },
    Virtual { read: Arc<VirtualRead>, projected: Vec<usize> },
}

/// Reads one source. May run many times, with other parameters each time.
#[derive(Debug)]
struct LeafExec {
    source: LeafSource,
    columns: Vec<PlanColumn>,
    env: Arc<QueryEnv>,
    properties: Arc<PlanProperties>,
    metrics: OutputMetrics,
}

impl LeafExec {
    fn new(source: LeafSource, columns: Vec<PlanColumn>, env: Arc<QueryEnv>) -> LeafExec {
        let properties = Arc::new(properties_of(schema_of(&columns)));
        LeafExec { source, columns, env, properties, metrics: OutputMetrics::default() }
    }
}

/// The result that an operator reads, if that is computed once for all its readers.
pub(super) fn shared_of(plan: &Arc<dyn ExecutionPlan>) -> Option<&Arc<Shared>> {
    match &plan.downcast_ref::<LeafExec>()?.source {
        LeafSource::Shared { shared, .. } => Some(shared),
        _ => None,
    }
}

/// One partition, bounded, in no particular order.
pub(super) fn properties_of(schema: SchemaRef) -> PlanProperties {
    PlanProperties::new(
        EquivalenceProperties::new(schema),
        Partitioning::UnknownPartitioning(1),
        EmissionType::Incremental,
        Boundedness::Bounded,
    )
}

impl DisplayAs for LeafExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            LeafSource::Values { .. } => f.write_str("Values Scan"),
            LeafSource::Functions { .. } => f.write_str("Function Scan"),
            LeafSource::Shared { shared, .. } => match &shared.label {
                Some(Label { name, .. }) => write!(f, "CTE Scan on {name}"),
                None => f.write_str("Materialize"),
            },
            LeafSource::WorkTable { .. } => f.write_str("WorkTable Scan"),
            LeafSource::Rows { cte: Some(name), .. } => write!(f, "CTE Scan on {name}"),
            LeafSource::Rows { cte: None, .. } => f.write_str("Result"),
            LeafSource::Virtual { .. } => f.write_str("Virtual table"),
        }
    }
}

impl ExecutionPlan for LeafExec {
    fn name(&self) -> &str {
        "LeafExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        sql_runtime::resources::cancellable::checkpoint();
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> DfResult<TreeNodeRecursion>,
    ) -> DfResult<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        _: Vec<Arc<dyn ExecutionPlan>>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    fn execute(&self, _: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let schema = schema_of(&self.columns);
        let builder = BatchBuilder::new(&self.columns);
        let env = self.env.clone();
        let params = env.params();
        let batches = match &self.source {
            LeafSource::Values { rows, step, projected } => {
                let (rows, step, projected, mut builder) = (rows.clone(), *step, projected.clone(), builder);
                let batches = (0..rows.len()).step_by(step).map(move |first| {
                    values_batch(
                        &rows[first..rows.len().min(first + step)],
                        &projected,
                        &env,
                        &params,
                        &mut builder,
                    )
                });
                adapt(schema, stream::iter(batches))
            }
            LeafSource::Functions { calls, ordinality, projected } => {
                let (calls, ordinality, projected) = (calls.clone(), *ordinality, projected.clone());
                // The functions are called when the first row is requested.
                let batches = async move {
                    let rows = side_by_side(&calls, ordinality, &env.eval(&params), &[])?;
                    let state = FunctionScan { rows, projected, env, builder };
                    Ok::<_, SqlError>(stream::try_unfold(state, |scan| std::future::ready(scan.next())))
                };
                adapt(schema, stream::once(batches).try_flatten())
            }
            LeafSource::Rows { rows, projected, .. } => {
                adapt(schema, stream::iter(batches_of(rows.clone(), projected.clone(), builder)))
            }
            LeafSource::Virtual { read, projected } => {
                let (read, projected) = (read.clone(), projected.clone());
                let batch = async move { read.batch(&projected, &env, &params, builder).await };
                adapt(schema, stream::once(batch))
            }
            LeafSource::WorkTable { table, projected } => {
                let projected = projected.clone();
                adapt_df(
                    schema,
                    stream::iter(table.batches()).map(move |batch| Ok(batch?.project(&projected)?)),
                )
            }
            LeafSource::Shared { shared, projected } => {
                let projected = projected.clone();
                adapt_df(
                    schema,
                    shared.clone().read(context).map(move |batch| Ok(batch?.project(&projected)?)),
                )
            }
        };
        Ok(self.metrics.record(batches))
    }

    fn partition_statistics(&self, _: Option<usize>) -> DfResult<Arc<Statistics>> {
        let rows = match &self.source {
            LeafSource::Values { rows, .. } => Precision::Inexact(rows.len()),
            _ => Precision::Absent,
        };
        Ok(Arc::new(Statistics::new_unknown(&self.schema()).with_num_rows(rows)))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.to_set())
    }
}

fn adapt<S>(schema: SchemaRef, stream: S) -> SendableRecordBatchStream
where
    S: futures::Stream<Item = Result<RecordBatch>> + Send + 'static,
{
    Box::pin(RecordBatchStreamAdapter::new(schema, stream.map_err(to_df)))
}

pub(super) fn adapt_df<S>(schema: SchemaRef, stream: S) -> SendableRecordBatchStream
where
    S: futures::Stream<Item = DfResult<RecordBatch>> + Send + 'static,
{
    Box::pin(RecordBatchStreamAdapter::new(schema, stream.boxed()))
}

/// Builds batches from rows of values.
pub(super) struct BatchBuilder {
    schema: SchemaRef,
    types: Vec<Oid>,
    columns: Vec<ValueBuilder>,
    rows: usize,
}

impl BatchBuilder {
    pub(super) fn new(columns: &[PlanColumn]) -> BatchBuilder {
        let types: Vec<Oid> = columns.iter().map(|c| c.ty.oid).collect();
        let builders = types.iter().map(|ty| ValueBuilder::new(*ty, 0)).collect();
        BatchBuilder { schema: schema_of(columns), types, columns: builders, rows: 0 }
    }

    pub(super) fn rows(&self) -> usize {
        self.rows
    }

    pub(super) fn is_full(&self) -> bool {
        self.rows >= BATCH_ROWS || self.columns.iter().map(ValueBuilder::bytes).sum::<usize>() >= BATCH_BYTES
    }

    pub(super) fn push<'d>(&mut self, values: impl Iterator<Item = &'d Datum>) -> Result<()> {
        for (column, value) in self.columns.iter_mut().zip(values) {
            column.push(value)?;
        }
        self.rows += 1;
        Ok(())
    }

    pub(super) fn finish(&mut self) -> Result<RecordBatch> {
        let builders = self.columns.iter_mut().zip(&self.types);
        let arrays =
            builders.map(|(column, ty)| std::mem::replace(column, ValueBuilder::new(*ty, 0)).finish());
        let arrays = arrays.collect::<Result<_>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(std::mem::take(&mut self.rows)));
        RecordBatch::try_new_with_options(self.schema.clone(), arrays, &options)
            .map_err(|e| from_df(e.into()))
    }
}

fn values_batch(
    rows: &[Vec<Compiled>],
    projected: &[usize],
    env: &QueryEnv,
    params: &[Datum],
    builder: &mut BatchBuilder,
) -> Result<RecordBatch> {
    let eval = env.eval(params);
    for row in rows {
        let values = row.iter().map(|e| e.eval(&eval, &[])).collect::<Result<Vec<_>>>()?;
        builder.push(projected.iter().map(|i| &values[*i]))?;
    }
    builder.finish()
}

fn batches_of(
    rows: Arc<RowStore>,
    projected: Vec<usize>,
    mut builder: BatchBuilder,
) -> impl Iterator<Item = Result<RecordBatch>> {
    let mut rows = StoreReader::new(rows);
    let mut next = move || {
        while !builder.is_full()
            && let Some(row) = rows.next_row()?
        {
            builder.push(projected.iter().map(|i| &row[*i]))?;
        }
        (builder.rows() > 0).then(|| builder.finish()).transpose()
    };
    std::iter::from_fn(move || next().transpose())
}

/// Running calls of functions in FROM.
struct FunctionScan {
    rows: SideBySide,
    projected: Vec<usize>,
    env: Arc<QueryEnv>,
    builder: BatchBuilder,
}

impl FunctionScan {
    fn next(mut self) -> Result<Option<(RecordBatch, FunctionScan)>> {
        self.env.cancel.check()?;
        while !self.builder.is_full()
            && let Some(row) = self.rows.next()
        {
            let row = row?;
            self.builder.push(self.projected.iter().map(|i| &row[*i]))?;
        }
        match self.builder.rows() {
            0 => Ok(None),
            _ => Ok(Some((self.builder.finish()?, self))),
        }
    }
}
