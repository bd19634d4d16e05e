//! The queries that are open on this node, and the calls that other nodes make for them.
//!
//! A query lives as long as its coordinator's `hold` call: a cancel, a closed connection and a long silence all end it.

use super::shares::cut_keys;
use super::worker::OpenQuery;
use crate::env::{GivenRows, QueryEnv};
use crate::requests::SessionRequests;
use bytes::Bytes;
use cluster::proto::follower::{Empty, Snapshot};
use cluster::proto::tasks::{Cut, Keys, Open, Request, Response, request, response};
use cluster::rpc::{Channel, Handler, Service};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prost::Message;
use rustc_hash::FxHashMap;
use sql_catalog::cancel::{CancelToken, QueryGuard};
use sql_catalog::txn_error;
use sql_runtime::node::SqlNode;
use sql_runtime::remote::{Origin, Reader, TaskHost, Workers, broken, encode_report, snapshot_of};
use sql_runtime::resources::threads::Priority;
use sql_types::{Result, SqlError, SqlState};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use storage::Ts;
use storage::engine::Span;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

/// A query ends when its coordinator has sent no heartbeat for so long. These come from threads of low priority.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(60);

/// One per process.
pub struct TaskService {
    pub(super) workers: Arc<Workers>,
    pub(super) counters: Counters,
    queries: Mutex<FxHashMap<Bytes, Arc<Slot>>>,
}

#[derive(Default)]
pub(super) struct Counters {
    pub(super) queries: AtomicU64,
    pub(super) retries: AtomicU64,
    pub(super) tasks: AtomicU64,
    /// Each open query has a clone, and so has the context of each of its operators.
    pub(super) open_queries: Arc<()>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct TaskMetrics {
    pub queries: u64,
    pub retries: u64,
    pub tasks: u64,
    pub open_queries: u64,
}

struct Slot {
    query: OnceLock<Arc<OpenQuery>>,
    heard: Notify,
    cancel: CancelToken,
    /// Its sender is dropped at the end.
    alive: watch::Receiver<()>,
}

/// Ends a query on this node when it is dropped.
pub(super) struct Registration {
    service: Arc<TaskService>,
    id: Bytes,
    slot: Arc<Slot>,
    _guards: (watch::Sender<()>, QueryGuard),
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.service.queries.lock().remove(&self.id);
    }
}

impl Registration {
    /// On the coordinator, whose tasks share the environment of the statement.
    pub(super) fn open_here(&self, env: &Arc<QueryEnv>, open: &Open) {
        let query = OpenQuery::new(&self.service, &self.id, env.clone(), open, None, self.slot.alive.clone());
        self.slot.query.get_or_init(|| query);
    }
}

/// Nodes whose builds differ in this may hash or compute differently.
pub(super) fn build() -> String {
    format!("{} for {}", cluster::version::full(), std::env::consts::ARCH)
}

/// At the meta leader. `None`: a large transaction is still being resolved, or a range has no leader.
pub(super) async fn close_timestamp(node: &SqlNode, ts: Ts) -> Result<Option<Snapshot>> {
    let statistics = node.statistics.version();
    let closed = node.db.close_timestamp(ts).await.map_err(txn_error)?;
    Ok(closed.map(|closed| snapshot_of(&closed, statistics)))
}

/// Runs work on the threads of queries, until the future is dropped.
pub(super) async fn on_query_threads<T: Send + 'static>(
    node: &SqlNode,
    priority: Priority,
    work: impl Future<Output = Result<T>> + Send + 'static,
) -> Result<T> {
    match AbortOnDropHandle::new(node.engine.spawn_at(priority, work)?).await {
        Ok(done) => done,
        Err(error) if error.is_panic() => Err(panicked()),
        Err(_) => Err(broken("the node stops")),
    }
}

impl TaskService {
    pub fn new(host: Box<dyn TaskHost>) -> Arc<TaskService> {
        Arc::new(TaskService {
            workers: Workers::new(host),
            counters: Counters::default(),
            queries: Mutex::default(),
        })
    }

    /// Answers the calls of a channel. Whoever is at its other end can read everything.
    pub fn serve(self: &Arc<Self>, channel: &Arc<Channel>) {
        channel.serve(Service::Sql, Arc::new(Calls(self.clone())));
    }

    pub fn metrics(&self) -> TaskMetrics {
        let Counters { queries, retries, tasks, open_queries } = &self.counters;
        TaskMetrics {
            queries: queries.load(Relaxed),
            retries: retries.load(Relaxed),
            tasks: tasks.load(Relaxed),
            open_queries: Arc::strong_count(open_queries) as u64 - 1,
        }
    }

    pub(super) fn register(self: &Arc<Self>, id: Bytes) -> Registration {
        let ((sender, alive), (cancel, guard)) = (watch::channel(()), CancelToken::default().for_query());
        let slot = Arc::new(Slot { query: OnceLock::new(), heard: Notify::new(), cancel, alive });
        self.queries.lock().insert(id.clone(), slot.clone());
        Registration { service: self.clone(), id, slot, _guards: (sender, guard) }
    }

    fn slot(&self, id: &Bytes) -> Result<Arc<Slot>> {
        self.queries.lock().get(id).cloned().ok_or_else(ended)
    }

    pub(super) fn query(&self, id: &Bytes) -> Result<Arc<OpenQuery>> {
        self.slot(id)?.query.get().cloned().ok_or_else(ended)
    }

    async fn answer(self: Arc<Self>, body: Bytes) -> Result<Response> {
        use request::Kind;
        let Request { query: id, kind } = Request::decode(body).map_err(broken)?;
        match kind.ok_or_else(|| broken("a call of an unknown kind"))? {
            Kind::Hold(_) => return Err(self.hold(id).await),
            Kind::Open(open) => self.open(id, open).await?,
            Kind::Heartbeat(_) => self.slot(&id).iter().for_each(|slot| slot.heard.notify_one()),
            Kind::Cut(cut) => return self.cut(cut).await.map(|keys| respond(response::Kind::Cuts(keys))),
            Kind::Close(ts) => {
                if let Some(snapshot) = self.close(Ts(ts)).await? {
                    return Ok(respond(response::Kind::Closed(snapshot)));
                }
            }
            Kind::VectorSearch(search) => {
                return self.search_vectors(search).await.map(response::Kind::VectorCandidates).map(respond);
            }
            Kind::SetPlan(plan) => self.query(&id)?.run(|query| query.decode_plan(plan)).await?,
            Kind::Execute(execute) => self.query(&id)?.run(|query| query.execute_for_peer(execute)).await?,
            Kind::Fetch(partition) => return self.query(&id)?.run(move |query| query.fetch(partition)).await,
            Kind::Release(partition) => self.query(&id)?.release(partition),
            Kind::Measure(_) => {
                return Ok(respond(response::Kind::Measurements(self.query(&id)?.measurements())));
            }
        }
        Ok(respond(response::Kind::Done(Empty {})))
    }

    async fn hold(self: Arc<Self>, id: Bytes) -> SqlError {
        let registration = self.register(id);
        while timeout(COORDINATOR_TIMEOUT, registration.slot.heard.notified()).await.is_ok() {}
        broken("the coordinator is silent")
    }

    async fn open(self: Arc<Self>, id: Bytes, open: Open) -> Result<()> {
        if open.build != build() {
            return Err(broken(format!("the coordinator runs {}, this node {}", open.build, build())));
        }
        let (slot, node) = (self.slot(&id)?, self.workers.host.node()?);
        let opening = async move {
            let origin = Origin::of(open.context.clone(), open.transaction.clone(), open.snapshot.clone())?;
            let Reader { node, catalog, check } = self.workers.host.reader(&origin).await?;
            let info = Arc::new(origin.statement_info(&origin.session_info(catalog.clone())?));
            let view = node.db.view(Ts(origin.snapshot.ts)).pinned();
            // No operator of a task calls the session.
            let (session, _) = SessionRequests::new(node, false);
            let env = QueryEnv::new(
                info,
                catalog,
                view,
                slot.cancel.clone(),
                session,
                GivenRows::default(),
                [].into(),
            );
            slot.query
                .get_or_init(|| OpenQuery::new(&self, &id, env, &open, Some(check), slot.alive.clone()));
            Ok(())
        };
        on_query_threads(&node, Priority::Normal, opening).await
    }

    /// A node that has lost the lease is a replica, which refuses, or a gateway.
    async fn close(&self, ts: Ts) -> Result<Option<Snapshot>> {
        let node = self.workers.host.node()?;
        let own = node.clone();
        let close =
            async move { if own.db.epoch() == 0 { close_timestamp(&own, ts).await } else { Ok(None) } };
        on_query_threads(&node, Priority::Normal, close).await
    }

    async fn cut(&self, Cut { lo, hi, parts }: Cut) -> Result<Keys> {
        let node = self.workers.host.node()?;
        let (db, span) = (node.db.clone(), Span { lo: lo.into(), hi: hi.into() });
        let keys = async move { cut_keys(&db.view(Ts::MAX), &db, &span, parts as usize) };
        let keys = on_query_threads(&node, Priority::Normal, keys).await?;
        Ok(Keys { keys: keys.into_iter().map(Bytes::from).collect() })
    }
}

pub(super) fn ended() -> SqlError {
    broken("the query has ended on one of its nodes")
}

pub(super) fn panicked() -> SqlError {
    SqlError::internal("the query ended in a fault of the server")
}

pub(super) fn respond(kind: response::Kind) -> Response {
    Response { kind: Some(kind), warnings: vec![] }
}

struct Calls(Arc<TaskService>);

impl Handler for Calls {
    fn handle(&self, _: &Arc<Channel>, body: Bytes) -> BoxFuture<'static, Bytes> {
        let (node, answer) = (self.0.workers.host.id(), self.0.clone().answer(body));
        Box::pin(async move {
            let response = answer.await.unwrap_or_else(|error| {
                // A cancel or a shutdown here is none of the client's session.
                let is_intervention = error.code().class() == SqlState::QUERY_CANCELED.class();
                let error = if is_intervention {
                    broken(format!("node {node} has stopped its tasks"))
                } else {
                    error
                };
                respond(response::Kind::Error(encode_report("ERROR", &error)))
            });
            response.encode_to_vec().into()
        })
    }
}

impl std::fmt::Debug for TaskService {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TaskService")
    }
}
