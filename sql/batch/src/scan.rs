//! Reads a table into columns, with several threads when it is large.
//!
//! `input` goes through the tables: one scan reads all child tables of a `partition_tree`. A large one is `cut` into `morsels`, each a
//! `segment` of its columnar copy, which its `zone`s may rule out, or a `morsel` of rows (`decode`). Columns of both stay in
//! memory (`resources::columns`), a segment's `packed`, and updated rows `overlay` these. All pass the `scan_filter`, with the
//! `key_set` of each join above, and `run` gathers what is left into full batches.
//! A top-k query reads the segments with the best bounds first (`top_k`). Below a join with few keys, a
//! `lookup` replaces the planned access, and in a distributed query a `share` does.

mod cut;
mod input;
mod key_set;
mod lookup;
mod morsel;
mod morsels;
mod overlay;
mod packed;
mod partition_tree;
mod run;
mod scan_filter;
mod segment;
mod share;
mod step;
mod top_k;
mod zone;

use super::decode::shows_writers;
use super::env::QueryEnv;
use super::key::is_key;
use super::leaf::{PlanColumn, ShownScan, adapt_df, schema_of};
use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::config::ConfigOptions;
use datafusion::common::stats::Precision;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result as DfResult, Statistics};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::expressions::{CastExpr, Column};
use datafusion::physical_expr::{EquivalenceProperties, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::filter_pushdown::{
    ChildPushdownResult, FilterPushdownPhase, FilterPushdownPropagation, PushedDown,
};
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, MetricBuilder, MetricsSet};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties};
use futures::stream;
use input::{Input, ScanMode, Shared};
use lookup::JoinKeys;
use parking_lot::Mutex;
use run::Running;
use scan_filter::ScanFilter;
use sql_catalog::ir::FromIndex;
use sql_plan::plan::{Access, TableRead, TableSize};
use sql_runtime::resources::error::to_df;
use std::fmt;
use std::sync::{Arc, OnceLock};
use top_k::Wanted;

pub(super) use key_set::KeySet;
pub(super) use lookup::{KEY_TYPES, MAX_FILTER_KEYS};
pub(super) use partition_tree::{ChildTable, PartitionTree};
pub(super) use run::{COUNTS, LOOKUP_KEYS};
pub(super) use share::Piece;
pub(super) use top_k::push_top_k;

/// Rows below which one partition reads a table, whatever the rest of the query does.
const ONE_PARTITION: f64 = 50_000.0;

/// What a scan reads, and what it hands on.
#[derive(Clone, Debug)]
pub(super) struct ScanPlan {
    /// The table in the predicates of `shown`.
    pub(super) range: FromIndex,
    pub(super) read: Arc<TableRead>,
    /// The tables that are read in its place.
    pub(super) partition_tree: Option<Arc<PartitionTree>>,
    /// Columns to decode, and their positions in the table.
    pub(super) columns: Vec<PlanColumn>,
    pub(super) positions: Vec<usize>,
    /// Predicates over the decoded columns, evaluated one after the other.
    pub(super) filters: Vec<Arc<dyn PhysicalExpr>>,
    /// Which of the decoded columns go out.
    pub(super) output: Vec<usize>,
    /// Predicates over the columns that go out, of operators above: rows that fail them are not needed.
    pub(super) dynamic_filters: Vec<Arc<dyn PhysicalExpr>>,
    /// In a task: all that it reads.
    pub(super) pieces: Option<Arc<[Piece]>>,
    pub(super) size: TableSize,
    pub(super) shown: Arc<ShownScan>,
}

impl ScanPlan {
    pub(super) fn rows(&self) -> f64 {
        self.partition_tree.as_ref().map_or(self.size.all, |partition_tree| partition_tree.scanned)
    }
}

#[derive(Debug)]
pub(super) struct ScanExec {
    plan: Arc<ScanPlan>,
    env: Arc<QueryEnv>,
    partitions: usize,
    /// There are so many rows that tables are read in morsels, whose columns may be in memory.
    large: bool,
    /// Set once the whole plan is built.
    wanted: OnceLock<Wanted>,
    /// What joins above have offered before the run.
    keys: Mutex<Vec<JoinKeys>>,
    key_sets: Mutex<Vec<(usize, Arc<KeySet>)>>,
    /// The plan of a run that reads by them.
    lookup: OnceLock<Arc<ScanPlan>>,
    /// What the partitions of one run share.
    shared: Arc<Shared>,
    properties: Arc<PlanProperties>,
    metrics: ExecutionPlanMetricsSet,
}

impl ScanExec {
    pub(super) fn new(plan: ScanPlan, env: Arc<QueryEnv>, partitions: usize) -> ScanExec {
        let plain = !shows_writers(&plan.positions, plan.read.codec.width());
        let large = matches!(plan.read.access, Access::Rows(_)) && plan.rows() >= ONE_PARTITION && plain;
        let partitions = if large { partitions } else { 1 };
        let output: Vec<PlanColumn> = plan.output.iter().map(|at| plan.columns[*at].clone()).collect();
        let properties = PlanProperties::new(
            EquivalenceProperties::new(schema_of(&output)),
            Partitioning::UnknownPartitioning(partitions),
            EmissionType::Incremental,
            Boundedness::Bounded,
        );
        ScanExec {
            plan: Arc::new(plan),
            env,
            partitions,
            large,
            wanted: OnceLock::new(),
            keys: Mutex::default(),
            key_sets: Mutex::default(),
            lookup: OnceLock::new(),
            shared: Arc::default(),
            properties: Arc::new(properties),
            metrics: ExecutionPlanMetricsSet::new(),
        }
    }

    /// As it has run, or else as it was planned.
    pub(super) fn plan(&self) -> &Arc<ScanPlan> {
        self.lookup.get().unwrap_or(&self.plan)
    }

    pub(super) fn is_parallel(&self) -> bool {
        self.partitions > 1 && self.lookup.get().is_none()
    }

    /// Tells the scan before it runs that only rows with one of `values` in a column of its output are needed.
    pub(super) fn offer(&self, output: usize, values: Vec<ArrayRef>) {
        self.keys.lock().push(JoinKeys { output, values });
    }

    /// Whether it reads so many rows that the `KeySet` of a join pays.
    pub(super) fn wants_key_sets(&self) -> bool {
        self.large
    }

    /// As `offer`, for any number of integers.
    pub(super) fn offer_set(&self, output: usize, keys: Arc<KeySet>) {
        self.key_sets.lock().push((output, keys));
    }

    /// The offered keys as predicates over the columns that go out, for tasks.
    pub(super) fn key_filters(&self) -> sql_types::Result<Vec<Arc<dyn PhysicalExpr>>> {
        self.keys
            .lock()
            .iter()
            .filter(|keys| self.plan.filters_by_keys(keys.output))
            .filter_map(|keys| keys.as_filter(&self.schema()).transpose())
            .collect()
    }

    /// The first partition decides for all, which wait for it, whether the offered keys are looked up.
    fn choose_access(&self) -> sql_types::Result<()> {
        let mut offered = self.keys.lock();
        let mut keys = std::mem::take(&mut *offered);
        keys.retain(|keys| self.plan.is_indexed(keys.output));
        if !keys.is_empty()
            && self.plan.pieces.is_none()
            && let Some((plan, searches)) = self.plan.by_keys(&keys, &self.env)?
        {
            self.lookup.get_or_init(|| Arc::new(plan));
            MetricBuilder::new(&self.metrics).global_counter(LOOKUP_KEYS).add(searches);
        }
        Ok(())
    }

    fn manner(&self) -> ScanMode {
        ScanMode { large: self.large, parallel: self.partitions > 1 }
    }

    /// Whether it reads the columnar copy of its table, or of a child table.
    pub(super) fn reads_copy(&self, child_table: Option<&ChildTable>) -> bool {
        self.manner().reads_copy(self.plan(), child_table, &self.env)
    }

    /// The same scan with nothing run yet.
    fn fresh(&self, dynamic_filters: Vec<Arc<dyn PhysicalExpr>>) -> ScanExec {
        let plan = ScanPlan { dynamic_filters, ..(*self.plan).clone() };
        ScanExec::new(plan, self.env.clone(), self.partitions)
    }
}

/// Whether a value may be computed once more, and for rows that an operator above would have taken out: it cannot fail, and
/// is the same each time.
fn is_of_column(value: &Arc<dyn PhysicalExpr>) -> bool {
    let is_wider = value.downcast_ref::<CastExpr>().is_some_and(|cast| *cast.cast_type() == DataType::Int64);
    value.is::<Column>() || (is_wider || is_key(value)) && value.children().into_iter().all(is_of_column)
}

/// The rows of the largest table that a plan scans.
pub(super) fn max_rows(plan: &Arc<dyn ExecutionPlan>) -> f64 {
    let own = plan.downcast_ref::<ScanExec>().map_or(0.0, |scan| scan.plan.rows());
    plan.children().into_iter().map(max_rows).fold(own, f64::max)
}

impl DisplayAs for ScanExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Scan on {}", self.plan.read.codec.table.name)
    }
}

impl ExecutionPlan for ScanExec {
    fn name(&self) -> &str {
        "ScanExec"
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
        visit: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> DfResult<TreeNodeRecursion>,
    ) -> DfResult<TreeNodeRecursion> {
        for filter in &self.plan.dynamic_filters {
            if visit(filter)? == TreeNodeRecursion::Stop {
                return Ok(TreeNodeRecursion::Stop);
            }
        }
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        _: Vec<Arc<dyn ExecutionPlan>>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    /// The operators that pushed filters down forget them when they are reset.
    fn reset_state(self: Arc<Self>) -> DfResult<Arc<dyn ExecutionPlan>> {
        Ok(Arc::new(self.fresh(vec![])))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        self.choose_access().map_err(to_df)?;
        let memory = context.memory_pool().clone();
        let shared = if self.partitions > 1 { self.shared.clone() } else { Arc::default() };
        let wanted = self.wanted.get().cloned().unwrap_or_default();
        let scan_filter = ScanFilter::new(&self.plan, self.schema(), wanted, shared.best.clone())
            .with_keys(&self.key_sets.lock());
        let input = Input::new(self.plan(), &self.env, self.manner(), shared, scan_filter, memory);
        let running = Running::new(self.env.clone(), input, self.schema(), &self.metrics, partition);
        let next = |running: Running| async move { running.next().await.map_err(to_df) };
        Ok(adapt_df(self.schema(), stream::try_unfold(running, next)))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }

    fn partition_statistics(&self, partition: Option<usize>) -> DfResult<Arc<Statistics>> {
        let share = if partition.is_some() { self.partitions } else { 1 };
        let ScanPlan { size, output, positions, .. } = &*self.plan;
        let rows = Precision::Inexact((size.passing / share as f64).ceil() as usize);
        let mut statistics = Statistics::new_unknown(&self.schema()).with_num_rows(rows);
        for (column, at) in statistics.column_statistics.iter_mut().zip(output) {
            let distinct = size.distinct.get(&(positions[*at] as i16 + 1)).copied();
            column.distinct_count = distinct
                .map_or(Precision::Absent, |d| Precision::Inexact(d.min(size.passing).ceil() as usize));
        }
        statistics.calculate_total_byte_size(&self.schema());
        Ok(Arc::new(statistics))
    }

    fn handle_child_pushdown_result(
        &self,
        phase: FilterPushdownPhase,
        result: ChildPushdownResult,
        _: &ConfigOptions,
    ) -> DfResult<FilterPushdownPropagation<Arc<dyn ExecutionPlan>>> {
        let filters: Vec<_> = result.parent_filters.into_iter().map(|parent| parent.filter).collect();
        // Dynamic filters end with a run. A predicate of the query, one over parameters alone, holds for every run: it stays
        // above.
        if matches!(phase, FilterPushdownPhase::Pre) {
            let left = vec![PushedDown::No; filters.len()];
            return Ok(FilterPushdownPropagation::with_parent_pushdown_result(left));
        }
        if filters.is_empty() {
            return Ok(FilterPushdownPropagation::with_parent_pushdown_result(vec![]));
        }
        let taken = vec![PushedDown::Yes; filters.len()];
        // The operator that made a dynamic filter does not depend on it for correctness.
        let filters = filters.into_iter().filter(|filter| filter.children().into_iter().all(is_of_column));
        let dynamic_filters = self.plan.dynamic_filters.iter().cloned().chain(filters).collect();
        let node: Arc<dyn ExecutionPlan> = Arc::new(self.fresh(dynamic_filters));
        Ok(FilterPushdownPropagation::with_parent_pushdown_result(taken).with_updated_node(node))
    }
}
