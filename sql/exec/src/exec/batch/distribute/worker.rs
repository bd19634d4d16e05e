//! One query's tasks on this node.

use super::codec::Codec;
use super::exchange::{Exchange, encode_batch, url_of};
use super::measure::counts_of;
use super::service::{TaskService, ended, on_query_threads, respond};
use crate::exec::batch::env::QueryEnv;
use crate::exec::batch::wrap::Plan;
use crate::info::effects::Effect;
use crate::remote::{broken, encode_report};
use crate::resources::engine::Threads;
use crate::resources::error::from_df;
use crate::resources::threads::Priority;
use crate::{Result, txn_error};
use bytes::Bytes;
use cluster::proto::follower::Empty;
use cluster::proto::tasks::{Execute, Measurements, Open, Partition, Response, SetPlan, Task};
use cluster::proto::tasks::{execute::Head, measurements::OfTask, response};
use datafusion::execution::{SendableRecordBatchStream, SessionStateBuilder, TaskContext};
use datafusion_distributed::{
    DistributedExt, DistributedTaskContext, ExecuteTaskRequest, MaybeEncoded, ProducerHead, SetPlanRequest,
    TaskKey, Worker, WorkerQueryContext,
};
use futures::{StreamExt, TryStreamExt, stream};
use http::HeaderMap;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::watch;
use uuid::Uuid;

type Check = Box<dyn Fn() -> Result<()> + Send + Sync>;

/// Counts in `open_queries` until the last operator of the query is gone.
struct OpenCount(#[expect(dead_code, reason = "only its reference count is read")] Arc<()>);

pub(super) struct OpenQuery {
    service: Arc<TaskService>,
    codec: Codec,
    priority: Priority,
    /// `Reader::check`; `None` on the coordinator.
    check: Option<Check>,
    /// Of this query alone, so its tasks need no query id.
    worker: Worker,
    context: Arc<TaskContext>,
    plans: watch::Sender<FxHashMap<Task, Plan>>,
    /// Those that other nodes read, between two of their calls.
    partitions: Mutex<FxHashMap<Partition, SendableRecordBatchStream>>,
    /// Rows and bytes.
    sent: Mutex<FxHashMap<Task, (u64, u64)>>,
    alive: watch::Receiver<()>,
}

/// The settings and the memory that the operators of a query have on this node.
pub(super) fn context_of(env: &QueryEnv, open: &Open) -> Arc<TaskContext> {
    env.session.node.engine.context(if open.is_parallel { Threads::All } else { Threads::One }, open.max_rows)
}

fn key_of(task: Task) -> TaskKey {
    TaskKey { query_id: Uuid::nil(), stage_id: task.stage as usize, task_number: task.number as usize }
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
        let context = context_of(&env, open);
        let config = context.session_config().clone();
        let config = config.with_extension(Arc::new(OpenCount(service.counters.open_queries.clone())));
        let (config, runtime) = (
            config.with_distributed_channel_resolver(Exchange::new(service, id, &env)),
            context.runtime_env(),
        );
        // The crate's own configuration refers to the worker, which would then never be dropped.
        let session = move |mut given: WorkerQueryContext| {
            let task =
                given.builder.config().as_ref().and_then(|it| it.get_extension::<DistributedTaskContext>());
            let config = task.into_iter().fold(config.clone(), |config, task| config.with_extension(task));
            ready(Ok(SessionStateBuilder::new()
                .with_config(config)
                .with_runtime_env(runtime.clone())
                .build()))
        };
        Arc::new(OpenQuery {
            service: service.clone(),
            codec: Codec::new(&env),
            priority: if open.is_urgent { Priority::Normal } else { Priority::Low },
            check,
            worker: Worker::from_session_builder(session),
            context,
            plans: watch::Sender::default(),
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
        let done = tokio::select! {
            done = on_query_threads(&node, priority, work(self)) => done,
            _ = alive.changed() => return Err(ended()),
        };
        alive.has_changed().map_err(|_| ended()).and(done)
    }

    pub(super) async fn decode_plan(self: Arc<Self>, SetPlan { task, tasks, plan }: SetPlan) -> Result<()> {
        let plan = self.codec.decode_task(plan, &self.context).map_err(from_df)?;
        self.set_plan(task.unwrap_or_default(), tasks as usize, plan).await
    }

    /// `tasks`: of its stage.
    pub(super) async fn set_plan(&self, task: Task, tasks: usize, plan: Plan) -> Result<()> {
        let request = SetPlanRequest {
            task_key: key_of(task),
            task_count: tasks,
            plan: MaybeEncoded::Decoded(plan.clone()),
            work_unit_feed_declarations: vec![],
            target_worker_url: url_of(self.service.workers.host.id()),
            query_start_time_ns: 0,
        };
        let mut alive = self.alive.clone();
        // The worker drops a task when this stream ends.
        let lifetime = stream::once(async move { alive.changed().await }).filter_map(|_| ready(None));
        drop(
            self.worker
                .coordinator_channel(HeaderMap::new(), request, lifetime.boxed())
                .await
                .map_err(from_df)?,
        );
        self.plans.send_modify(|plans| drop(plans.insert(task, plan)));
        self.service.counters.tasks.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// A consumer may come before the plan. The worker itself would wait for ten seconds only.
    async fn plan(&self, task: Task) -> Result<Plan> {
        let mut plans = self.plans.subscribe();
        let plans = plans.wait_for(|plans| plans.contains_key(&task)).await.map_err(|_| ended())?;
        Ok(plans[&task].clone())
    }

    pub(super) async fn execute(
        &self,
        task: Task,
        (first, end): (usize, usize),
        producer_head: ProducerHead,
    ) -> Result<Vec<SendableRecordBatchStream>> {
        self.plan(task).await?;
        let request = ExecuteTaskRequest {
            task_key: key_of(task),
            target_partition_start: first,
            target_partition_end: end,
            producer_head,
        };
        Ok(self.worker.execute_task(request).await.map_err(from_df)?.0)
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
                let schema = self.plan(id).await?.schema();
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
        let (plans, sent) = (self.plans.borrow(), self.sent.lock());
        let of_task = |(task, plan): (&Task, &Plan)| {
            let (rows_sent, bytes_sent) = sent.get(task).copied().unwrap_or_default();
            OfTask { task: Some(*task), operators: counts_of(plan), rows_sent, bytes_sent }
        };
        Measurements { tasks: plans.iter().map(of_task).collect() }
    }

    /// As it runs.
    pub(super) fn running_plan(&self, task: Task) -> Option<Plan> {
        self.plans.borrow().get(&task).cloned()
    }
}
