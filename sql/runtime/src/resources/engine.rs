//! DataFusion as this node runs it: one memory pool, one spill directory and two sets of threads for all
//! queries.

use super::encrypted_spill::encrypting;
use super::error::from_df;
use super::key_groups::KeyGroupCache;
use super::memory::{NodeMemory, OutsideUsage, QueryMemory};
use super::push_down::PushDown;
use super::temp_files::TempFiles;
use super::threads::{Priority, ThreadSet, stopped};
use datafusion::arrow::array::RecordBatch;
use datafusion::common::Result as DfResult;
use datafusion::common::config::ConfigNonZeroUsize;
use datafusion::common::runtime::{JoinSetTracer, set_join_set_tracer};
use datafusion::execution::disk_manager::DiskManagerBuilder;
use datafusion::execution::memory_pool::MemoryPool;
use datafusion::execution::runtime_env::{RuntimeEnv, RuntimeEnvBuilder};
use datafusion::execution::session_state::SessionStateBuilder;
use datafusion::execution::{SessionState, TaskContext};
use datafusion::optimizer::{Optimizer, OptimizerRule};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::execution_plan::execute_stream;
use datafusion::prelude::SessionConfig;
use futures::StreamExt;
use futures::future::BoxFuture;
use sql_state::info::SessionInfo;
use sql_state::shared::WaitEvent;
use sql_types::memory::Charged;
use sql_types::{Result, SqlError, SqlState};
use std::any::Any;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};
use tokio::task::JoinHandle;

/// Rows of a batch under `LowMemory`. An aggregate that has spilled reads several batches at once, however long their values.
const SMALL_BATCH_ROWS: usize = 256;

/// A query whose rows nobody has fetched for so long gives its slot away: its session may be waiting for a lock.
const UNREAD: Duration = Duration::from_secs(1);

/// Calls of user-defined functions that queries may wait for at once: each holds a thread.
const MAX_CALLS: usize = 8192;

/// One thread builds a join's hash table for all, up to so many rows divided by the threads that wait for it. Beyond,
/// both sides are copied into partitions, which costs more than the wait while threads are few.
const SHARED_TABLE_ROWS: usize = 4 << 20;
/// Bytes of such a row: a key and a value.
const NARROW_ROW: usize = 16;

/// A join looks integers up in an array, without hashing, if they span no more than twice the rows of the query's largest
/// table, and if the array takes no more than this part of the memory.
const ARRAY_PART: usize = 64;

/// The cached keys for filtered vector searches take at most this part of the memory.
const KEY_GROUPS_PART: usize = 16;

/// These optimizer rules look for subqueries and other expressions that we never give to DataFusion. Each would walk the whole plan.
const IDLE_RULES: [&str; 6] = [
    "rewrite_set_comparison",
    "decorrelate_predicate_subquery",
    "scalar_subquery_to_join",
    "decorrelate_lateral_join",
    "extract_leaf_expressions",
    "push_down_leaf_projections",
];

/// Batches that wait for the session to send them.
const BATCHES_AHEAD: usize = 2;

/// Runs the queries of the batch executor for one `SqlNode`.
pub struct Engine {
    /// For short queries: their rows come in the order in which the query is written, as far as it implies one.
    short: SessionState,
    /// For what runs more than once inside a query, and for queries of which one thread is enough.
    single: SessionState,
    alone: SessionState,
    /// For queries over large tables.
    parallel: SessionState,
    memory: Arc<NodeMemory>,
    pub(super) temp_files: Arc<TempFiles>,
    pub key_groups: KeyGroupCache,
    calls: Semaphore,
    /// The maximum length of a join's array.
    array_places: usize,
    /// Queries compute, and wait for the disk, on threads of their own: the network's stay free.
    normal: ThreadSet,
    low: ThreadSet,
}

/// Gives a session of DataFusion its planner. The second argument plans what runs inside a query more than once.
pub(crate) type MakePlanner = fn(SessionStateBuilder, Option<SessionState>) -> SessionStateBuilder;

/// How many threads a query gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Threads {
    /// One, for few rows.
    Short,
    One,
    /// One, and no other query over large tables meanwhile: the most memory that a query can get.
    Alone,
    All,
}

/// Marks the configuration of a query that has run out of memory before, and now gives up speed to need less.
pub struct LowMemory;

/// Marks the configuration of a query that has turned out to be large, and takes a slot though it has one thread.
pub struct NeedsSlot;

/// The batches of a running query; dropping it ends the query.
pub struct Batches {
    rows: mpsc::Receiver<DfResult<RecordBatch>>,
    task: JoinHandle<()>,
}

impl fmt::Debug for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Engine")
    }
}

impl Engine {
    /// What does not fit in `memory` spills to the system's temporary directory, or fails with 53200.
    pub fn new(memory: &Arc<NodeMemory>, planner: MakePlanner) -> Result<Engine> {
        // It fails if an earlier engine of the process has set it.
        let _ = set_join_set_tracer(&InheritAccount);
        let disk = DiskManagerBuilder::default().with_max_temp_directory_size(u64::MAX);
        let runtime = RuntimeEnvBuilder::new()
            .with_memory_pool(QueryMemory::new(memory))
            .with_disk_manager_builder(encrypting(disk).map_err(from_df)?)
            .build_arc()
            .map_err(from_df)?;
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let single = state(&runtime, 1, None, planner);
        let mut short = single.clone();
        short.config_mut().options_mut().optimizer.join_reordering = false;
        let mut alone = single.clone();
        *alone.config_mut() =
            single.config().clone().with_batch_size(SMALL_BATCH_ROWS).with_extension(Arc::new(LowMemory));
        let parallel = state(&runtime, cores, Some(single.clone()), planner);
        Ok(Engine {
            short,
            single,
            alone,
            parallel,
            memory: memory.clone(),
            temp_files: TempFiles::new(runtime.disk_manager.clone()),
            key_groups: KeyGroupCache::new(memory.size() / KEY_GROUPS_PART),
            calls: Semaphore::new(MAX_CALLS),
            array_places: memory.size() / ARRAY_PART / size_of::<u32>(),
            normal: ThreadSet::new(Priority::Normal, cores, MAX_CALLS)?,
            low: ThreadSet::new(Priority::Low, cores, MAX_CALLS)?,
        })
    }

    /// What plans queries for so many threads.
    pub fn session(&self, threads: Threads) -> &SessionState {
        match threads {
            Threads::Short => &self.short,
            Threads::One => &self.single,
            Threads::Alone => &self.alone,
            Threads::All => &self.parallel,
        }
    }

    /// The memory that all queries share.
    pub(super) fn memory_pool(&self) -> &Arc<dyn MemoryPool> {
        &self.single.runtime_env().memory_pool
    }

    /// See `QueryMemory::others_hold`.
    pub(crate) fn others_hold(&self, own: OutsideUsage, penalty: usize) {
        if let Some(memory) = self.memory_pool().downcast_ref::<QueryMemory>() {
            memory.others_hold(own, penalty);
        }
    }

    /// Ends all queries, and comes back when their threads have left the store.
    pub async fn stop(&self) {
        tokio::join!(self.normal.stop(), self.low.stop());
    }

    /// To be held while a thread of a query waits for a function.
    pub fn waiting_call(&self) -> Result<SemaphorePermit<'_>> {
        self.calls.try_acquire().map_err(|_| {
            let message = "too many queries are waiting for functions that they call";
            SqlError::new(SqlState::INSUFFICIENT_RESOURCES, message)
        })
    }

    /// Starts a query, whose memory counts for the calling statement.
    pub fn start(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        threads: Threads,
        priority: Priority,
        context: Arc<TaskContext>,
        info: &SessionInfo,
    ) -> Result<Batches> {
        let (sender, rows) = mpsc::channel(BATCHES_AHEAD);
        let memory = self.memory.clone();
        let wanted = match threads {
            Threads::Short | Threads::One => {
                usize::from(context.session_config().get_extension::<NeedsSlot>().is_some())
            }
            Threads::All => 1,
            Threads::Alone => memory.slots.total,
        };
        let session = (wanted > 0).then(|| info.sessions.find(info.pid)).flatten();
        let run = async move {
            let shown = session.as_ref().map(|session| session.show_wait(WaitEvent::QueryMemory));
            let mut held = memory.slots.acquire(wanted, priority).await;
            if threads == Threads::Alone {
                await_free_memory(context.memory_pool()).await;
            }
            drop(shown);
            let mut stream = match execute_stream(plan, context) {
                Ok(stream) => stream,
                Err(error) => return drop(sender.send(Err(error)).await),
            };
            while let Some(batch) = stream.next().await {
                let place = match tokio::time::timeout(UNREAD, sender.reserve()).await {
                    Ok(place) => place,
                    Err(_) => {
                        held.clear();
                        sender.reserve().await
                    }
                };
                let Ok(place) = place else { return };
                place.send(batch);
            }
        };
        Ok(Batches { rows, task: self.spawn_at(priority, Charged::inherited(run))? })
    }

    /// Returns the configuration of a query whose largest table has so many rows.
    pub fn config(&self, threads: Threads, max_rows: f64) -> SessionConfig {
        let mut config = self.session(threads).config().clone();
        if threads == Threads::All {
            let places = &mut config.options_mut().execution.perfect_hash_join_small_build_threshold;
            *places = self.array_places.min((2.0 * max_rows) as usize).max(*places);
        }
        config
    }

    /// Returns the memory and the temporary files of a session's query.
    pub fn context(&self, config: SessionConfig, info: &SessionInfo) -> Arc<TaskContext> {
        let mut runtime = RuntimeEnv::clone(self.single.runtime_env());
        runtime.disk_manager = self.temp_files.of_session(info);
        Arc::new(TaskContext::from(&self.single).with_session_config(config).with_runtime(Arc::new(runtime)))
    }

    /// Runs work that may compute for long on the threads of queries.
    pub fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<JoinHandle<T>> {
        self.normal.spawn(work)
    }

    pub fn spawn_at<T: Send + 'static>(
        &self,
        priority: Priority,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<JoinHandle<T>> {
        match priority {
            Priority::Normal => self.spawn(work),
            Priority::Low => self.spawn_low(work),
        }
    }

    /// As `spawn` but below transactions, as are the tasks and threads that it starts. It should hold nothing for long that
    /// a commit waits for.
    pub fn spawn_low<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<JoinHandle<T>> {
        self.low.spawn(work)
    }
}

/// Charges the tasks that DataFusion spawns to their statement.
struct InheritAccount;

type TaskOutput = Box<dyn Any + Send>;

impl JoinSetTracer for InheritAccount {
    fn trace_future(&self, task: BoxFuture<'static, TaskOutput>) -> BoxFuture<'static, TaskOutput> {
        Box::pin(Charged::inherited(task))
    }

    fn trace_block(
        &self,
        work: Box<dyn FnOnce() -> TaskOutput + Send>,
    ) -> Box<dyn FnOnce() -> TaskOutput + Send> {
        work
    }
}

/// Gives queries without a slot, and failed ones whose tasks are still ending, some seconds to release their memory.
async fn await_free_memory(pool: &Arc<dyn MemoryPool>) {
    const POLLS: usize = 500;
    for _ in 0..POLLS {
        if pool.downcast_ref::<QueryMemory>().is_none_or(QueryMemory::is_mostly_free) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

impl Batches {
    /// The next batch; `None` at the end.
    pub async fn next(&mut self) -> Result<Option<RecordBatch>> {
        match self.rows.recv().await {
            Some(batch) => batch.map(Some).map_err(from_df),
            None => match (&mut self.task).await {
                Err(failed) if failed.is_panic() => {
                    Err(SqlError::internal("the query ended in a fault of the server"))
                }
                Err(_) => Err(stopped()),
                Ok(()) => Ok(None),
            },
        }
    }
}

impl Drop for Batches {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn config(partitions: usize, runs_once: bool) -> SessionConfig {
    let mut config = SessionConfig::new().with_target_partitions(partitions);
    let options = config.options_mut();
    // Names and types are ours; the nullability of a kernel's result is not tracked.
    options.execution.skip_physical_aggregate_schema_check = true;
    // Filters that a join or a sort makes while it runs must not outlive the run.
    options.optimizer.enable_join_dynamic_filter_pushdown = runs_once;
    options.optimizer.enable_topk_dynamic_filter_pushdown = runs_once;
    // It loses rows: see `sql_batch::scan::top_k`.
    options.optimizer.enable_aggregate_dynamic_filter_pushdown = false;
    // It takes the limit of a sort through DISTINCT into an aggregate below, whose groups may have equal values.
    options.optimizer.enable_topk_aggregation = false;
    // Two writers of an exchange can each leave a file unfinished. Its reader then waits at the end of the first for a batch that is
    // in the second, and the writers wait for the reader. So each file ends after one batch.
    options.execution.max_spill_file_size_bytes = ConfigNonZeroUsize::try_new(1).expect("1 is not zero");
    let tuning = &mut options.optimizer;
    tuning.hash_join_single_partition_threshold_rows =
        tuning.hash_join_single_partition_threshold_rows.max(SHARED_TABLE_ROWS / partitions);
    tuning.hash_join_single_partition_threshold =
        tuning.hash_join_single_partition_threshold_rows * NARROW_ROW;
    config
}

/// A session of DataFusion over `partitions` partitions. `inner` plans what runs inside the query more
/// than once.
fn state(
    runtime: &Arc<RuntimeEnv>,
    partitions: usize,
    inner: Option<SessionState>,
    planner: MakePlanner,
) -> SessionState {
    let config = config(partitions, inner.is_some());
    // Joins keep the order that `lower::order` gave them.
    let mut rules = Optimizer::new().rules;
    rules.retain(|rule| rule.name() != "eliminate_cross_join");
    // It drops sort keys: an aggregate claims that a key of one side of a join determines all of its group keys.
    rules.retain(|rule| rule.name() != "eliminate_duplicated_expr");
    rules.retain(|rule| !IDLE_RULES.contains(&rule.name()));
    let pruning = rules.iter().position(|rule| rule.name() == "optimize_projections");
    rules.insert(
        pruning.expect("DataFusion has this rule"),
        Arc::new(super::dependencies::ForgetDependencies),
    );
    let own: Arc<dyn OptimizerRule + Send + Sync> = Arc::new(PushDown::default());
    rules.iter_mut().filter(|rule| rule.name() == own.name()).for_each(|rule| *rule = own.clone());
    planner(SessionStateBuilder::new(), inner)
        .with_optimizer_rules(rules.into_iter().map(super::cancellable::logical).collect())
        .with_config(config)
        .with_runtime_env(runtime.clone())
        .with_analyzer_rules(vec![])
        .build()
}

#[cfg(test)]
mod tests {
    use super::*;
    use datafusion::arrow::array::{ArrayRef, Int64Array};
    use datafusion::datasource::memory::MemorySourceConfig;
    use datafusion::physical_expr::expressions::col;
    use datafusion::physical_plan::repartition::RepartitionExec;
    use datafusion::physical_plan::{Partitioning, collect};

    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    async fn an_exchange_that_spills_from_several_threads_ends() {
        let keys: ArrayRef = Arc::new(Int64Array::from_iter_values(0..20_000));
        let batch = RecordBatch::try_from_iter([("k", keys)]).unwrap();
        let (schema, inputs) = (batch.schema(), vec![vec![batch; 30]; 8]);
        let runtime = RuntimeEnvBuilder::new().with_memory_limit(1, 1.0).build_arc().unwrap();
        let context =
            Arc::new(TaskContext::default().with_session_config(config(2, true)).with_runtime(runtime));
        for _ in 0..5 {
            let rows = MemorySourceConfig::try_new_exec(&inputs, schema.clone(), None).unwrap();
            let by_key = Partitioning::Hash(vec![col("k", &schema).unwrap()], 2);
            let all = collect(Arc::new(RepartitionExec::try_new(rows, by_key).unwrap()), context.clone());
            let all = tokio::time::timeout(Duration::from_secs(120), all).await.expect("it hangs").unwrap();
            assert_eq!(all.iter().map(RecordBatch::num_rows).sum::<usize>(), 8 * 30 * 20_000);
        }
    }
}
