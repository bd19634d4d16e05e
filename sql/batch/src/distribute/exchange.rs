//! The transport of `datafusion-distributed`: its calls as ours, and batches as Arrow IPC.
//!
//! A consumer has one `fetch` in flight for each partition that it reads, so a producer is one batch ahead at most. Tasks of one
//! node hand each other their streams.

use super::codec::Codec;
use super::deferred::DeferredStages;
use super::service::{TaskService, ended, panicked};
use super::shares::Shares;
use crate::env::QueryEnv;
use crate::store::{from_ipc, to_ipc};
use crate::wrap::Plan;
use bytes::Bytes;
use cluster::proto::tasks::{
    Execute, Partition, Request, Response, SetPlan, Task, execute::Head, request, response,
};
use cluster::rpc::{Channel, Service};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::buffer::Buffer;
use datafusion::common::{Result as DfResult, internal_datafusion_err, internal_err};
use datafusion::execution::TaskContext;
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use datafusion_distributed::{
    ChannelResolver, CoordinatorToWorkerMsg, ExecuteTaskRequest, GetWorkerInfoRequest, GetWorkerInfoResponse,
    MaybeEncoded, ProducerHead, SetPlanRequest, TaskKey, WorkerChannel, WorkerToCoordinatorMsg,
};
use futures::future::{BoxFuture, ready};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt, TryStreamExt};
use http::HeaderMap;
use sql_runtime::remote::{Workers, broken, decode_report};
use sql_runtime::resources::error::{from_df, to_df};
use sql_state::info::effects::Effect;
use sql_types::{Result, SqlError, SqlState};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use tokio::sync::mpsc;
use url::Url;

/// Half of the largest message between nodes.
const MAX_BATCH_BYTES: usize = 128 << 20;

pub(super) fn url_of(node: u64) -> Url {
    Url::parse(&format!("node://{node}")).expect("a number is a host")
}

/// What the coordinator needs to send plans.
pub(super) struct Dispatch {
    pub(super) shares: Arc<Shares>,
    pub(super) deferred: DeferredStages,
    /// The crate would report a refused plan only after the query's last row.
    pub(super) failures: mpsc::UnboundedSender<Result<()>>,
}

/// The way to one `node` of a query.
#[derive(Clone)]
pub(super) struct Exchange {
    service: Arc<TaskService>,
    query: Bytes,
    env: Arc<QueryEnv>,
    node: u64,
    dispatch: Option<Arc<Dispatch>>,
}

impl Exchange {
    /// To this node.
    pub(super) fn new(service: &Arc<TaskService>, query: &Bytes, env: &Arc<QueryEnv>) -> Exchange {
        let node = service.workers.host.id();
        Exchange { service: service.clone(), query: query.clone(), env: env.clone(), node, dispatch: None }
    }

    pub(super) fn with_dispatch(self, dispatch: Dispatch) -> Exchange {
        Exchange { dispatch: Some(Arc::new(dispatch)), ..self }
    }

    fn is_here(&self) -> bool {
        self.node == self.service.workers.host.id()
    }

    async fn set_plan(&self, task: Task, tasks: usize, plan: Plan, shares: &Arc<Shares>) -> Result<()> {
        if tasks == 1 {
            return self.service.query(&self.query).map(|query| query.set_plan(task, tasks, plan));
        }
        let plan = Codec::encode_task(&self.env, &plan, shares, task.number as usize).map_err(from_df)?;
        let request = SetPlan { task: Some(task), tasks: tasks as u32, plan };
        if self.is_here() {
            return self.service.query(&self.query)?.decode_plan(request).await;
        }
        self.service
            .workers
            .call(self.node, self.query.clone(), request::Kind::SetPlan(request))
            .await
            .map(drop)
    }

    async fn execute(
        &self,
        request: ExecuteTaskRequest,
    ) -> Result<Vec<BoxStream<'static, DfResult<RecordBatch>>>> {
        let (task, first, end) =
            (task_of(request.task_key), request.target_partition_start, request.target_partition_end);
        if self.is_here() {
            let streams =
                self.service.query(&self.query)?.execute(task, (first, end), request.producer_head).await?;
            return Ok(streams.into_iter().map(StreamExt::boxed).collect());
        }
        let head = self.encode_head(request.producer_head).map_err(from_df)?;
        let (task, first, end) = (Some(task), first as u32, end as u32);
        let channel = self.service.workers.channel(self.node).await?;
        Workers::send(
            &channel,
            self.query.clone(),
            request::Kind::Execute(Execute { task, first, end, head }),
        )
        .await?;
        let batches = |number| {
            let (channel, query, env) = (channel.clone(), self.query.clone(), self.env.clone());
            let reader = RemotePartition {
                channel,
                query,
                env,
                partition: Some(Partition { task, number }),
                next: None,
            };
            stream::try_unfold(reader, RemotePartition::next).map_err(to_df).boxed()
        };
        Ok((first..end).map(batches).collect())
    }

    fn encode_head(&self, head: ProducerHead) -> DfResult<Option<Head>> {
        Ok(match head {
            ProducerHead::None => None,
            ProducerHead::BroadcastExec { output_partitions } => {
                Some(Head::Broadcast(output_partitions as u32))
            }
            ProducerHead::RepartitionExec { partitioning } => {
                Some(Head::Shuffle(Codec::new(&self.env).encode_partitioning(&decoded(partitioning)?)?))
            }
        })
    }
}

fn task_of(key: TaskKey) -> Task {
    Task { stage: key.stage_id as u32, number: key.task_number as u32 }
}

pub(super) fn decoded<T>(value: MaybeEncoded<T>) -> DfResult<T> {
    match value {
        MaybeEncoded::Decoded(value) => Ok(value),
        MaybeEncoded::Encoded(_) => internal_err!("a part of a plan has been encoded early"),
    }
}

type Batches = BoxStream<'static, DfResult<RecordBatch>>;

// These traits use `async_trait`. Their futures are made outside of its lifetime bounds: `Planner::boxed_plan` says why.
impl ChannelResolver for Exchange {
    fn get_worker_client_for_url<'a: 'f, 'b: 'f, 'f>(
        &'a self,
        url: &'b Url,
    ) -> BoxFuture<'f, DfResult<Box<dyn WorkerChannel>>> {
        Box::pin(ready(self.channel_to(url)))
    }
}

impl WorkerChannel for Exchange {
    /// Tasks end with their query and are measured by it, so neither stream carries anything.
    fn coordinator_channel<'a: 'f, 'b: 'f, 'f>(
        &'a mut self,
        _: HeaderMap,
        request: SetPlanRequest,
        _: BoxStream<'static, CoordinatorToWorkerMsg>,
        _: ExecutionPlanMetricsSet,
        _: &'b Arc<TaskContext>,
    ) -> BoxFuture<'f, DfResult<BoxStream<'static, DfResult<WorkerToCoordinatorMsg>>>> {
        Box::pin(ready(self.send_plan_when_due(request).map(|()| stream::empty().boxed())))
    }

    fn execute_task<'a: 'f, 'b: 'f, 'f>(
        &'a mut self,
        _: HeaderMap,
        request: ExecuteTaskRequest,
        _: ExecutionPlanMetricsSet,
        _: &'b Arc<TaskContext>,
    ) -> BoxFuture<'f, DfResult<Vec<Batches>>> {
        self.boxed_execute(request)
    }

    fn get_worker_info<'a: 'f, 'f>(
        &'a mut self,
        _: GetWorkerInfoRequest,
    ) -> BoxFuture<'f, DfResult<GetWorkerInfoResponse>> {
        Box::pin(ready(Ok(GetWorkerInfoResponse { version: super::service::build() })))
    }
}

impl Exchange {
    fn channel_to(&self, url: &Url) -> DfResult<Box<dyn WorkerChannel>> {
        let node = url.host_str().and_then(|host| host.parse().ok());
        let node = node.ok_or_else(|| internal_datafusion_err!("{url} is not a node"))?;
        Ok(Box::new(Exchange { node, ..self.clone() }))
    }

    fn send_plan_when_due(&self, request: SetPlanRequest) -> DfResult<()> {
        let Some(dispatch) = self.dispatch.clone() else { return internal_err!("a worker sends a plan") };
        let (exchange, task, plan) = (self.clone(), task_of(request.task_key), decoded(request.plan)?);
        // Apart from the crate's own tasks, for which it waits after the last row: a deferred stage may never be due.
        tokio::spawn(async move {
            let send = async {
                if let Some(mut is_due) = dispatch.deferred.get(&task.stage).cloned() {
                    is_due.wait_for(|is_due| *is_due).await.map_err(|_| ended())?;
                }
                exchange.set_plan(task, request.task_count, plan, &dispatch.shares).await
            };
            let sent =
                AssertUnwindSafe(send).catch_unwind().map(|sent| sent.unwrap_or_else(|_| Err(panicked())));
            tokio::select! {
                () = dispatch.failures.closed() => {}
                sent = sent => if sent.is_err() { drop(dispatch.failures.send(sent)) },
            }
        });
        Ok(())
    }

    fn boxed_execute(&self, request: ExecuteTaskRequest) -> BoxFuture<'_, DfResult<Vec<Batches>>> {
        Box::pin(async { self.execute(request).await.map_err(to_df) })
    }
}

struct RemotePartition {
    channel: Arc<Channel>,
    query: Bytes,
    env: Arc<QueryEnv>,
    /// `None` after its end.
    partition: Option<Partition>,
    next: Option<BoxFuture<'static, Result<Response>>>,
}

impl RemotePartition {
    fn fetch(&self) -> BoxFuture<'static, Result<Response>> {
        Workers::send(
            &self.channel,
            self.query.clone(),
            request::Kind::Fetch(self.partition.unwrap_or_default()),
        )
    }

    async fn next(mut self) -> Result<Option<(RecordBatch, RemotePartition)>> {
        let next = self.next.take().unwrap_or_else(|| self.fetch());
        let Response { kind, warnings } = next.await?;
        for warning in warnings {
            self.env.info.effects.request(Effect::Warning(decode_report(warning)?.error));
        }
        match kind {
            Some(response::Kind::Batch(bytes)) => {
                self.next = Some(self.fetch());
                Ok(Some((decode_batch(&bytes).map_err(from_df)?, self)))
            }
            Some(response::Kind::Done(_)) => {
                self.partition = None;
                Ok(None)
            }
            _ => Err(broken("a fetch has got no batch")),
        }
    }
}

impl Drop for RemotePartition {
    /// The producer would keep the rows of a partition that nobody reads.
    fn drop(&mut self) {
        self.next = None;
        if let Some(partition) = self.partition {
            let kind = Some(request::Kind::Release(partition));
            self.channel.notify(Service::Sql, &Request { query: self.query.clone(), kind });
        }
    }
}

pub(super) fn encode_batch(batch: &RecordBatch) -> DfResult<Bytes> {
    let bytes = to_ipc(batch)?;
    if bytes.len() > MAX_BATCH_BYTES {
        let error = SqlError::new(SqlState::OUT_OF_MEMORY, "out of memory");
        return Err(to_df(error.with_detail(format!("A batch for another node has {} bytes.", bytes.len()))));
    }
    Ok(bytes.into())
}

/// The message was allocated by a network thread, and counts for no statement. The copy counts for this one. It is also aligned, so
/// Arrow does not keep a second copy of each column beside it.
fn decode_batch(bytes: &[u8]) -> DfResult<RecordBatch> {
    from_ipc(Buffer::from(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use datafusion::arrow::array::{ArrayRef, StringViewArray};

    #[test]
    fn a_batch_arrives_without_the_values_that_it_does_not_show() {
        let texts: StringViewArray = (0..10_000).map(|n| (n % 7 != 0).then(|| format!("{n:100}"))).collect();
        let batch =
            RecordBatch::try_from_iter([("text", Arc::new(texts) as ArrayRef)]).unwrap().slice(500, 10);
        let bytes = encode_batch(&batch).unwrap();
        assert!(bytes.len() < 4000, "{} bytes", bytes.len());
        assert_eq!(decode_batch(&bytes).unwrap(), batch);
    }

    #[test]
    fn a_batch_without_columns_keeps_its_rows() {
        let batch =
            RecordBatch::try_from_iter([("n", Arc::new(StringViewArray::from(vec!["a", "b"])) as ArrayRef)]);
        let bytes = encode_batch(&batch.unwrap().project(&[]).unwrap()).unwrap();
        assert_eq!(decode_batch(&bytes).unwrap().num_rows(), 2);
    }
}
