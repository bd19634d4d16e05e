//! One query's tasks on this node.

use super::codec::Codec;
use super::exchange::{Exchange, encode_batch};
use super::measure::counts_of;
use super::service::{TaskService, ended, on_query_threads, respond};
use super::task::RunningTask;
use crate::env::QueryEnv;
use crate::wrap::Plan;
use bytes::Bytes;
use cluster::proto::follower::Empty;
use cluster::proto::tasks::{Execute, Measurements, Open, Partition, Response, SetPlan, Task};
use cluster::proto::tasks::{execute::Head, measurements::OfTask, response};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion_distributed::{DistributedExt, DistributedTaskContext, MaybeEncoded, ProducerHead};
use futures::TryStreamExt;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_catalog::txn_error;
use sql_runtime::remote::{broken, encode_report};
use sql_runtime::resources::engine::Threads;
use sql_runtime::resources::error::from_df;
use sql_runtime::resources::threads::Priority;
use sql_state::info::effects::Effect;
use sql_types::Result;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::watch;

type Check = Box<dyn Fn() -> Result<()> + Send + Sync>;

/// Counts in `open_queries` until the last operator of the query is gone.
struct OpenCount(#[expect(dead_code, reason = "only its reference count is read")] Arc<()>);

pub(super) struct OpenQuery {
    service: Arc<TaskService>,
    codec: Codec,
    priority: Priority,
    /// `Reader::check`; `None` on the coordinator.
    check: Option<Check>,
    context: Arc<TaskContext>,
    tasks: watch::Sender<FxHashMap<Task, Arc<RunningTask>>>,
    /// Those that other nodes read, between two of their calls.
    partitions: Mutex<FxHashMap<Partition, SendableRecordBatchStream>>,
    /// Rows and bytes.
    sent: Mutex<FxHashMap<Task, (u64, u64)>>,
    alive: watch::Receiver<()>,
}

/// The settings and the memory that the operators of a query have on this node.
pub(super) fn context_of(env: &QueryEnv, open: &Open) -> Arc<TaskContext> {
    env.context(if open.is_parallel { Threads::All } else { Threads::One }, open.max_rows)
}

impl OpenQuery {
    pub(super) fn new(
        service: &Arc<TaskService>,
        id: &Bytes,
        env: Arc<QueryEnv>,
        open: &Open,
        check: Option<Check>,
        alive: watch::Receiver<()>,
    ) -> Arc<OpenQuery> {
        let local = context_of(&env, open);
        let config = local.session_config().clone();
        let config = config.with_extension(Arc::new(OpenCount(service.counters.open_queries.clone())));
        let config = config.with_distributed_channel_resolver(Exchange::new(service, id, &env));
        let context =
            Arc::new(TaskContext::default().with_session_config(config).with_runtime(local.runtime_env()));
        Arc::new(OpenQuery {
            service: service.clone(),
            codec: Codec::new(&env),
            priority: if open.is_urgent { Priority::Normal } else { Priority::Low },
            check,
            context,
            tasks: watch::Sender::default(),
            partitions: Mutex::default(),
            sent: Mutex::default(),
            alive,
        })
    }

    /// Runs a call of another node on the threads of queries, until the query ends. The end stops operators, which may look
    /// like the end of their rows, so nothing counts that has ended after it.
    pub(super) async fn run<T, F>(self: Arc<Self>, work: impl FnOnce(Arc<OpenQuery>) -> F) -> Result<T>
    where
        T: Send + 'static,
        F: Future<Output = Result<T>> + Send + 'static,
    {
        let (node, priority, mut alive) =
            (self.codec.env.session.node.clone(), self.priority, self.alive.clone());
        let cancel = self.codec.env.cancel.clone();
        let done = tokio::select! {
            done = on_query_threads(&node, priority, cancel.charge(work(self))) => done,
            _ = alive.changed() => return Err(ended()),
        };
        alive.has_changed().map_err(|_| ended()).and(done)
    }

    pub(super) async fn decode_plan(self: Arc<Self>, SetPlan { task, tasks, plan }: SetPlan) -> Result<()> {
        let plan = self.codec.decode_task(plan, &self.context).map_err(from_df)?;
        self.set_plan(task.unwrap_or_default(), tasks as usize, plan);
        Ok(())
    }

    /// `tasks`: of its stage.
    pub(super) fn set_plan(&self, task: Task, tasks: usize, plan: Plan) {
        let position = DistributedTaskContext { task_index: task.number as usize, task_count: tasks };
        let running = Arc::new(RunningTask::new(plan, &self.context, position));
        self.tasks.send_modify(|tasks| drop(tasks.insert(task, running)));
        self.service.counters.tasks.fetch_add(1, Ordering::Relaxed);
    }

    /// A consumer may come before the plan.
    async fn task(&self, task: Task) -> Result<Arc<RunningTask>> {
        let (mut tasks, mut alive) = (self.tasks.subscribe(), self.alive.clone());
        tokio::select! {
            Ok(tasks) = tasks.wait_for(|tasks| tasks.contains_key(&task)) => Ok(tasks[&task].clone()),
            _ = alive.changed() => Err(ended()),
        }
    }

    pub(super) async fn execute(
        &self,
        task: Task,
        (first, end): (usize, usize),
        producer_head: ProducerHead,
    ) -> Result<Vec<SendableRecordBatchStream>> {
        self.task(task).await?.execute(first..end, producer_head).map_err(from_df)
    }

    pub(super) async fn execute_for_peer(
        self: Arc<Self>,
        Execute { task, first, end, head }: Execute,
    ) -> Result<()> {
        let id = task.unwrap_or_default();
        let head = match head {
            None => ProducerHead::None,
            Some(Head::Broadcast(partitions)) => {
                ProducerHead::BroadcastExec { output_partitions: partitions as usize }
            }
            Some(Head::Shuffle(bytes)) => {
                let schema = self.task(id).await?.plan.schema();
                let partitioning =
                    self.codec.decode_partitioning(bytes, &schema, &self.context).map_err(from_df)?;
                ProducerHead::RepartitionExec { partitioning: MaybeEncoded::Decoded(partitioning) }
            }
        };
        let streams = self.execute(id, (first as usize, end as usize), head).await?;
        self.partitions.lock().extend((first..end).map(|number| Partition { task, number }).zip(streams));
        Ok(())
    }

    pub(super) async fn fetch(self: Arc<Self>, partition: Partition) -> Result<Response> {
        let stream = self.partitions.lock().remove(&partition);
        let mut stream = stream.ok_or_else(|| broken("a partition is fetched after its end"))?;
        let batch = (&mut stream).try_filter(|batch| ready(batch.num_rows() > 0)).try_next().await;
        self.check.iter().try_for_each(|check| check())?;
        self.codec.env.view.check().map_err(txn_error)?;
        let kind = match batch.map_err(from_df)? {
            None => response::Kind::Done(Empty {}),
            Some(batch) => {
                let bytes = encode_batch(&batch).map_err(from_df)?;
                self.partitions.lock().insert(partition, stream);
                let mut sent = self.sent.lock();
                let sent = sent.entry(partition.task.unwrap_or_default()).or_default();
                *sent = (sent.0 + batch.num_rows() as u64, sent.1 + bytes.len() as u64);
                response::Kind::Batch(bytes)
            }
        };
        Ok(Response { warnings: self.take_warnings(), ..respond(kind) })
    }

    /// They travel with the rows. Those on the coordinator are its session's already.
    fn take_warnings(&self) -> Vec<cluster::proto::follower::Report> {
        let effects = if self.check.is_some() { self.codec.env.info.effects.take() } else { vec![] };
        let warning = |effect| match effect {
            Effect::Warning(error) => Some(encode_report("WARNING", &error)),
            _ => None,
        };
        effects.into_iter().filter_map(warning).collect()
    }

    pub(super) fn release(&self, partition: Partition) {
        self.partitions.lock().remove(&partition);
    }

    pub(super) fn measurements(&self) -> Measurements {
        let (tasks, sent) = (self.tasks.borrow(), self.sent.lock());
        let of_task = |(task, running): (&Task, &Arc<RunningTask>)| {
            let (rows_sent, bytes_sent) = sent.get(task).copied().unwrap_or_default();
            OfTask { task: Some(*task), operators: counts_of(&running.plan), rows_sent, bytes_sent }
        };
        Measurements { tasks: tasks.iter().map(of_task).collect() }
    }

    /// As it runs.
    pub(super) fn running_plan(&self, task: Task) -> Option<Plan> {
        self.tasks.borrow().get(&task).map(|running| running.plan.clone())
    }
}
