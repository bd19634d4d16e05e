//! Results that are computed once and read many times: materialised CTEs, and the work table of a
//! recursive one.

use super::demand::{GATHERED_ROWS, compact, gathered};
use super::distribute::{Coordinator, with_stages};
use super::env::QueryEnv;
use super::measure::rerun;
use super::physical::Planned;
use super::size::{BATCH_BYTES, long_bytes};
use super::store::BatchStore;
use super::wrap::WrapExec;
use datafusion::arrow::array::RecordBatch;
use datafusion::catalog::Session;
use datafusion::common::Result as DfResult;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::execution_plan::execute_stream;
use futures::{Stream, StreamExt, stream};
use sql_catalog::ir::{Properties, Rewrite};
use sql_runtime::resources::engine::Threads;
use sql_runtime::resources::error::{from_df, to_df};
use sql_types::SqlError;
use sql_types::types::Datum;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::{Mutex, OnceCell};

/// Which WITH query a result is.
#[derive(Clone)]
pub(super) struct Label {
    pub(super) name: String,
    /// The operators on the longest way down through it and the WITH queries that it reads. Each takes a frame of the stack.
    pub(super) depth: u32,
}

/// A result that several places of a query read: planned once, by the first of them.
pub(super) struct SharedPlan {
    /// A subquery has none.
    pub(super) label: Option<Label>,
    pub(super) logical: LogicalPlan,
    pub(super) env: Arc<QueryEnv>,
    /// Work tables whose rows it may depend on.
    around: Vec<Arc<WorkTable>>,
    /// It has side effects or may be endless: a row is computed when the first reader asks for it.
    is_lazy: bool,
    planned: OnceCell<Arc<Shared>>,
}

impl SharedPlan {
    pub(super) fn new(
        label: Option<Label>,
        logical: LogicalPlan,
        env: Arc<QueryEnv>,
        around: Vec<Arc<WorkTable>>,
        properties: Properties,
    ) -> Arc<SharedPlan> {
        Arc::new(SharedPlan {
            label,
            logical,
            env,
            around,
            is_lazy: !properties.allows(Rewrite::Prefetch),
            planned: OnceCell::new(),
        })
    }

    pub(super) async fn plan(&self, state: &dyn Session) -> DfResult<Arc<Shared>> {
        let plan = self.planned.get_or_try_init(|| async {
            let mut plan = state.create_physical_plan(&self.logical).await?;
            // Only a result that is computed once can come from other nodes.
            if !self.is_lazy && self.around.is_empty() {
                let threads =
                    if state.config().target_partitions() > 1 { Threads::All } else { Threads::One };
                plan = with_stages(Planned { plan, threads }, &self.env, self.env.reruns.get().is_some())
                    .await
                    .map_err(to_df)?
                    .plan;
            }
            Ok(Arc::new(Shared {
                label: self.label.clone(),
                plan: if self.is_lazy { plan } else { gathered(plan, None) },
                is_lazy: self.is_lazy,
                env: self.env.clone(),
                around: self.around.clone(),
                result: Mutex::new(None),
            }))
        });
        plan.await.cloned()
    }
}

impl fmt::Debug for SharedPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SharedPlan")
    }
}

/// The plan and, once it ran, its rows.
pub(super) struct Shared {
    pub(super) label: Option<Label>,
    pub(super) plan: Arc<dyn ExecutionPlan>,
    env: Arc<QueryEnv>,
    around: Vec<Arc<WorkTable>>,
    is_lazy: bool,
    result: Mutex<Option<Computed>>,
}

struct Computed {
    /// The parameters it was computed for: in a correlated subquery they change.
    params: Arc<[Datum]>,
    /// The rounds that the work tables around it had seen by then.
    rounds: u64,
    /// `None`: all rows are there.
    input: Option<SendableRecordBatchStream>,
    store: BatchStore,
    /// These small batches follow the stored rows. Each has the number of its first row.
    batches: Vec<(usize, RecordBatch)>,
    unstored_bytes: usize,
    rows: usize,
    /// Every reader gets it.
    error: Option<SqlError>,
}

impl Shared {
    /// The rows; the first reader that needs one computes it.
    pub(super) fn read(
        self: Arc<Self>,
        context: Arc<TaskContext>,
    ) -> impl Stream<Item = DfResult<RecordBatch>> + Send {
        stream::try_unfold((self, context, 0), |(shared, context, row)| async move {
            let batch = shared.batch_from(row, &context).await?;
            Ok(batch.map(|batch| {
                let next = row + batch.num_rows();
                (batch, (shared, context, next))
            }))
        })
    }

    async fn batch_from(&self, row: usize, context: &Arc<TaskContext>) -> DfResult<Option<RecordBatch>> {
        let mut result = self.result.lock().await;
        let params = self.env.params();
        let rounds: u64 = self.around.iter().map(|table| table.rounds.load(Ordering::Relaxed)).sum();
        result.take_if(|computed| computed.rounds != rounds || !Arc::ptr_eq(&computed.params, &params));
        let computed = match &mut *result {
            Some(computed) => computed,
            none => {
                let is_distributed = self.plan.is::<WrapExec<Coordinator>>();
                let plan = if is_distributed {
                    self.plan.clone()
                } else {
                    rerun(&self.plan, self.env.reruns.get())?
                };
                let input = Some(execute_stream(plan, context.clone())?);
                none.insert(Computed {
                    params,
                    rounds,
                    input,
                    batches: vec![],
                    rows: 0,
                    unstored_bytes: 0,
                    store: BatchStore::new(context),
                    error: None,
                })
            }
        };
        while computed.input.is_some() && (!self.is_lazy || computed.rows <= row) {
            self.env.cancel.check().map_err(to_df)?;
            if let Err(error) = computed.advance().await {
                (computed.input, computed.error) = (None, Some(from_df(error)));
            }
        }
        if let Some(error) = &computed.error {
            return Err(to_df(error.clone()));
        }
        if row < computed.store.rows() {
            return computed.store.batch_from(row);
        }
        let at = computed.batches.partition_point(|(first, batch)| first + batch.num_rows() <= row);
        Ok(computed
            .batches
            .get(at)
            .map(|(first, batch)| batch.slice(row - first, first + batch.num_rows() - row)))
    }
}

impl Computed {
    /// Reads one more batch. Small ones are put together.
    async fn advance(&mut self) -> DfResult<()> {
        let Some(input) = &mut self.input else { return Ok(()) };
        match input.next().await.transpose()? {
            Some(batch) if batch.num_rows() == 0 => {}
            Some(batch) => {
                let first = self.rows;
                self.rows += batch.num_rows();
                self.unstored_bytes += long_bytes(&batch);
                self.batches.push((first, batch));
            }
            None => self.input = None,
        }
        let is_full =
            self.rows - self.store.rows() >= GATHERED_ROWS || self.unstored_bytes >= BATCH_BYTES / 2;
        if (self.input.is_none() || is_full)
            && let Some(batch) = compact(self.batches.drain(..).map(|(_, batch)| batch).collect())?
        {
            self.store.push(&batch)?;
            self.unstored_bytes = 0;
        }
        Ok(())
    }
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Shared")
    }
}

/// The rows of a recursive CTE's last round.
#[derive(Debug, Default)]
pub(super) struct WorkTable {
    rows: parking_lot::Mutex<Option<Arc<parking_lot::Mutex<BatchStore>>>>,
    rounds: AtomicU64,
}

impl WorkTable {
    pub(super) fn batches(&self) -> impl Iterator<Item = DfResult<RecordBatch>> + use<> {
        let (store, mut row) = (self.rows.lock().clone(), 0);
        std::iter::from_fn(move || {
            let batch = store.as_ref()?.lock().batch_from(row).transpose()?;
            row = batch.as_ref().map_or(usize::MAX, |batch| row + batch.num_rows());
            Some(batch)
        })
    }

    pub(super) fn set(&self, rows: BatchStore) {
        *self.rows.lock() = Some(Arc::new(rows.into()));
        self.rounds.fetch_add(1, Ordering::Relaxed);
    }
}
