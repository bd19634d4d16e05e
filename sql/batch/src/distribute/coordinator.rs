//! The root of a distributed plan: it opens the query on all nodes, watches them, and runs the operators above the last stage.
//!
//! Dropping its stream ends the query everywhere. The first failure of any node fails it, so no result is partial.

use super::deferred::deferred_stages;
use super::exchange::{Dispatch, Exchange, url_of};
use super::measure::{self, Head, Sent};
use super::service::{Registration, TaskService, ended};
use super::shares::Shares;
use super::worker::context_of;
use crate::env::QueryEnv;
use crate::leaf::adapt_df;
use crate::wrap::{Plan, Wrapping};
use bytes::Bytes;
use cluster::proto::follower::Empty;
use cluster::proto::tasks::{Open, request::Kind, response};
use datafusion::arrow::array::RecordBatch;
use datafusion::common::Result as DfResult;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::ExecutionPlan;
use datafusion_distributed::{DistributedExec, DistributedExt, RouteTasksEvent, RouteTasksEventResponse};
use futures::future::try_join_all;
use futures::{TryFutureExt, TryStreamExt, stream};
use sql_catalog::txn_error;
use sql_runtime::remote::Workers;
use sql_runtime::resources::error::{from_df, to_df};
use sql_types::{Result, SqlError, SqlState};
use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use uuid::Uuid;

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub(crate) struct Coordinator(Arc<Query>);

struct Query {
    env: Arc<QueryEnv>,
    /// By task number, this one included.
    nodes: Vec<u64>,
    shares: Arc<Shares>,
    open: Open,
    /// Only if the query is measured; set at its end.
    sent: Option<OnceLock<Sent>>,
}

impl Coordinator {
    pub(super) fn new(
        env: &Arc<QueryEnv>,
        nodes: Vec<u64>,
        shares: Shares,
        open: Open,
        is_measured: bool,
    ) -> Coordinator {
        let (env, shares, sent) = (env.clone(), Arc::new(shares), is_measured.then(OnceLock::new));
        Coordinator(Arc::new(Query { env, nodes, shares, open, sent }))
    }

    /// Those that run a stage of so many tasks.
    pub(crate) fn nodes(&self, tasks: usize) -> Vec<u64> {
        let own = self.0.env.scope.get().map(|scope| scope.service.workers.host.id());
        if tasks == 1 { own.into_iter().collect() } else { self.0.nodes.clone() }
    }

    /// The rows and bytes that have left the nodes of a stage, if they were measured.
    pub(crate) fn sent(&self, stage: usize) -> Option<(u64, u64)> {
        Some(self.0.sent.as_ref()?.get()?.get(&stage).copied().unwrap_or_default())
    }

    async fn start(self, plan: Plan) -> Result<Running> {
        let Query { env, nodes, shares, open, .. } = &*self.0;
        let scope = env.scope.get().ok_or_else(|| SqlError::internal("a coordinator without a scope"))?;
        scope.note_start();
        let (service, id) = (scope.service.clone(), Bytes::copy_from_slice(Uuid::new_v4().as_bytes()));
        let registration = service.register(id.clone());
        registration.open_here(env, open);

        let (mut watchers, (failures, mut events)) = (JoinSet::new(), mpsc::unbounded_channel());
        for node in nodes.iter().filter(|node| **node != service.workers.host.id()) {
            watchers.spawn(watch(service.workers.clone(), *node, id.clone(), open.clone(), failures.clone()));
        }
        // All of them, so that a restart leaves out every node that has failed.
        let mut opened = Ok(());
        for _ in 0..watchers.len() {
            opened = opened.and(events.recv().await.unwrap_or_else(|| Err(ended())));
        }
        opened?;

        let dispatch = Dispatch { shares: shares.clone(), deferred: deferred_stages(&plan), failures };
        let exchange = Exchange::new(&service, &id, env).with_dispatch(dispatch);
        let (head, context) = (Head::default(), self.context(exchange));
        let batches =
            DistributedExec::new(head.clone().over(plan.clone())).execute(0, context).map_err(from_df)?;
        Ok(Running {
            batches,
            events,
            head,
            plan,
            coordinator: self,
            service,
            id,
            _holds: (watchers, registration),
        })
    }

    /// Not the one that the plan is given: around a CTE there may be another coordinator, with other nodes.
    fn context(&self, exchange: Exchange) -> Arc<TaskContext> {
        let local = context_of(&self.0.env, &self.0.open);
        let [alone, all] = [1, self.0.nodes.len()].map(|tasks| self.nodes(tasks));
        let route = move |stage: RouteTasksEvent<'_>| {
            let nodes = if stage.task_count == 1 { &alone } else { &all };
            Some(Ok(RouteTasksEventResponse::new(nodes.iter().copied().map(url_of).collect())))
        };
        let mut config = local.session_config().clone().with_distributed_channel_resolver(exchange);
        config.set_distributed_route_tasks_handler(route);
        Arc::new(TaskContext::default().with_session_config(config).with_runtime(local.runtime_env()))
    }
}

impl Wrapping for Coordinator {
    fn renewed(&self) -> Coordinator {
        self.clone()
    }

    fn execute(&self, input: &Plan, _: usize, _: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let (running, env) = (self.clone().start(input.clone()), self.0.env.clone());
        let batches =
            running.map_ok(|running| stream::try_unfold(running, Running::next)).try_flatten_stream();
        Ok(adapt_df(input.schema(), batches.map_err(move |error| to_df(for_client(error, &env)))))
    }
}

/// The client's own connection is sound, and it should retry.
fn for_client(error: SqlError, env: &QueryEnv) -> SqlError {
    match env.cancel.check() {
        Err(cancelled) => cancelled,
        Ok(()) if error.code().class() != SqlState::CONNECTION_FAILURE.class() => error,
        Ok(()) => SqlError::new(
            SqlState::SERIALIZATION_FAILURE,
            "a node that ran a part of the statement could not finish it",
        )
        .with_detail(format!("Reason: {}.", error.message()))
        .with_hint("The transaction might succeed if retried."),
    }
}

/// Holds the query open on a node. Sends `Ok` once the node is ready, and an error when it fails.
async fn watch(
    workers: Arc<Workers>,
    node: u64,
    id: Bytes,
    open: Open,
    events: mpsc::UnboundedSender<Result<()>>,
) {
    let hold = async {
        let channel = workers.channel(node).await?;
        let (held, opened) = (Kind::Hold(Empty {}), Kind::Open(open));
        let [held, opened] = [held, opened].map(|kind| Workers::send(&channel, id.clone(), kind));
        opened.await?;
        drop(events.send(Ok(())));
        held.await.and(Err::<Infallible, _>(ended()))
    };
    let heartbeats = async {
        loop {
            tokio::time::sleep(HEARTBEAT_INTERVAL).await;
            if let Err(error) = workers.heartbeat(node, id.clone()).await {
                return error;
            }
        }
    };
    let error = tokio::select! {
        Err(error) = hold => error,
        error = heartbeats => error,
    };
    workers.suspect(node);
    drop(events.send(Err(error)));
}

struct Running {
    batches: SendableRecordBatchStream,
    events: mpsc::UnboundedReceiver<Result<()>>,
    head: Head,
    /// With its stages.
    plan: Plan,
    coordinator: Coordinator,
    service: Arc<TaskService>,
    id: Bytes,
    _holds: (JoinSet<()>, Registration),
}

impl Running {
    async fn next(mut self) -> Result<Option<(RecordBatch, Running)>> {
        let batch = tokio::select! {
            biased;
            Some(Err(error)) = self.events.recv() => return Err(error),
            batch = self.batches.try_next() => batch.map_err(from_df)?,
        };
        // The safe point rises here before a worker loses a version.
        self.coordinator.0.env.view.check().map_err(txn_error)?;
        let (is_explained, is_counted) =
            (self.coordinator.0.sent.is_some(), self.coordinator.0.env.info.tracking.counts);
        if batch.is_none() && (is_explained || is_counted) {
            // The result is complete, so only EXPLAIN needs the nodes any more.
            self.measure().await.or_else(|error| if is_explained { Err(error) } else { Ok(()) })?;
        }
        Ok(batch.map(|batch| (batch, self)))
    }

    async fn measure(&mut self) -> Result<()> {
        let (Query { env, nodes, sent, .. }, workers, id) =
            (&*self.coordinator.0, &self.service.workers, &self.id);
        let others = nodes.iter().filter(|node| **node != workers.host.id());
        let answers =
            try_join_all(others.map(|node| workers.call_briefly(*node, id.clone(), Kind::Measure(Empty {}))));
        let (answers, own) = (answers.await?, self.service.query(id)?);
        let mut tasks = own.measurements().tasks;
        for answer in answers {
            if let Some(response::Kind::Measurements(measurements)) = answer.kind {
                tasks.extend(measurements.tasks);
            }
        }
        measure::count_reads(&self.plan, &tasks);
        if let Some((sent, reruns)) = sent.as_ref().zip(env.reruns.get()) {
            sent.get_or_init(|| measure::add_up(&self.plan, &self.head, &tasks, &own, reruns));
        }
        Ok(())
    }
}
