//! The follower's end of a stream: statements in sequence, each watched while it runs.

use super::catalog_cache::FollowerCatalogCache;
use super::execute::{Ended, QueryExecution, StreamCache};
use super::request::Request;
use super::wire::{self, Empty, Inbox, Kind};
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use sql_catalog::cancel::{CancelReason, CancelToken};
use sql_catalog::txn_error;
use sql_runtime::node::{SqlNode, SqlOptions};
use sql_runtime::remote::{Origin, Reader, broken, closed_timestamp};
use sql_runtime::resources::Engine;
use sql_state::shared::Stream;
use sql_types::Result;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use storage::engine::{ApplyState, RangeId};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use txn::Replica;

/// How long the node may take to reach a closed timestamp. Then the leader is faster.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(500);
/// The heartbeat interval while a statement produces no rows.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(200);
/// An idle stream is closed after this time; the leader has abandoned it long before.
const IDLE: Duration = Duration::from_secs(60);

/// How far the log of each range has to be applied.
pub type AppliedIndexes = Vec<(RangeId, ApplyState)>;

/// Runs the leader's queries on this node. It writes nothing.
pub struct QueryServer {
    shared: Arc<Shared>,
    options: SqlOptions,
    node: Mutex<Started>,
}

/// What the statements of all streams use.
pub(super) struct Shared {
    replica: Arc<Replica>,
    catalog_cache: FollowerCatalogCache,
    pub(super) statements: AtomicU64,
}

enum Started {
    NotYet,
    Node(Arc<SqlNode>),
    Stopped,
}

/// A statement at work on the threads of queries; dropping this ends it.
struct Running {
    task: JoinHandle<Result<Ended>>,
    messages: mpsc::Receiver<Vec<u8>>,
    cancel: CancelToken,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.cancel.cancel(CancelReason::ClientGone);
        self.task.abort();
    }
}

impl QueryServer {
    /// Threads and catalog entries come with the first statement. Of `options` only the bounds of memory count.
    pub fn new(replica: Arc<Replica>, options: SqlOptions) -> QueryServer {
        let shared =
            Shared { replica, catalog_cache: FollowerCatalogCache::default(), statements: AtomicU64::new(0) };
        QueryServer { shared: Arc::new(shared), options, node: Mutex::new(Started::NotYet) }
    }

    /// How many statements have begun to run here.
    pub fn statements(&self) -> u64 {
        self.shared.statements.load(Ordering::Relaxed)
    }

    /// Ends the statements that run, and declines further ones. Returns when their threads have left the store.
    pub async fn stop(&self) {
        let started = std::mem::replace(&mut *self.node.lock(), Started::Stopped);
        if let Started::Node(node) = started {
            node.stop().await;
        }
    }

    /// Serves the statements of one stream until it ends. Whoever is at its other end can read everything.
    ///
    /// `reach` ends with `true` when this node has applied that far and `Replica::applied` has been called. It is dropped if it
    /// takes long.
    pub async fn serve(
        &self,
        mut stream: impl Stream,
        reach: impl Fn(AppliedIndexes) -> BoxFuture<'static, bool>,
    ) {
        let (mut inbox, mut remembered) = (Inbox::default(), None);
        while let Ok(body) = inbox.next(&mut stream, IDLE).await {
            let outcome = match self.begin(body, &reach, remembered.take()).await {
                Ok(running) => watch(running, &mut stream, &mut inbox).await,
                Err(error) => Err(error),
            };
            match outcome {
                Ok(cached) => remembered = Some(cached),
                Err(error) => {
                    tracing::debug!(%error, "this follower declined a query from the leader");
                    let mut message = vec![];
                    if wire::put_response(&mut message, Kind::Declined(error.message().to_owned())).is_ok() {
                        // The end of the stream says the same.
                        let _ = timeout(IDLE, wire::send(&mut stream, &message)).await;
                    }
                    return;
                }
            }
        }
    }

    async fn begin(
        &self,
        body: Bytes,
        reach: impl Fn(AppliedIndexes) -> BoxFuture<'static, bool>,
        remembered: Option<StreamCache>,
    ) -> Result<Running> {
        let (request, params) = Request::read(body)?;
        let reader = self.reader(&request.origin, reach).await?;
        let (node, cancel, (out, messages)) = (reader.node.clone(), CancelToken::default(), mpsc::channel(1));
        let execution =
            QueryExecution { shared: self.shared.clone(), reader, request, cancel: cancel.clone(), out };
        Ok(Running {
            task: node.engine.spawn(cancel.charge(execution.give(params, remembered)))?,
            messages,
            cancel,
        })
    }

    /// Waits until this node can read at a snapshot. `reach` is as for `serve`.
    pub async fn reader(
        &self,
        origin: &Origin,
        reach: impl Fn(AppliedIndexes) -> BoxFuture<'static, bool>,
    ) -> Result<Reader> {
        let (replica, closed_ts) = (self.shared.replica.clone(), closed_timestamp(&origin.snapshot));
        let replacements = replica.replacements();
        if timeout(CATCH_UP_TIMEOUT, reach(closed_ts.applied_indexes.clone())).await != Ok(true) {
            return Err(broken("the follower is behind"));
        }
        replica.admit(&closed_ts).map_err(txn_error)?;
        let check = move || match replica.replacements() == replacements {
            true => Ok(()),
            false => Err(broken("the follower's data has been replaced")),
        };
        let node = self.node()?;
        let catalog = self.shared.catalog_cache.of(&node, origin, &check).await?;
        Ok(Reader { node, catalog, check: Box::new(check) })
    }

    /// The threads and the memory of the queries that run here.
    pub fn node(&self) -> Result<Arc<SqlNode>> {
        let mut started = self.node.lock();
        match &*started {
            Started::Node(node) => Ok(node.clone()),
            Started::Stopped => Err(broken("the follower stops")),
            Started::NotYet => {
                let engine = Engine::new(&self.options.memory, sql_batch::with_planner)?;
                let node = SqlNode::of_replica(self.shared.replica.db(), self.options.clone(), engine);
                *started = Started::Node(node.clone());
                Ok(node)
            }
        }
    }
}

/// Forwards a statement's messages, until it ends or the leader has gone.
async fn watch(mut running: Running, stream: &mut impl Stream, inbox: &mut Inbox) -> Result<StreamCache> {
    loop {
        let mut messages = tokio::select! {
            biased;
            messages = running.messages.recv() => match messages {
                Some(messages) => messages,
                None => break,
            },
            _ = inbox.next(stream, IDLE) => return Err(broken("the leader has given the statement up")),
            () = sleep(HEARTBEAT_INTERVAL) => vec![],
        };
        if messages.is_empty() {
            wire::put_response(&mut messages, Kind::Alive(Empty {}))?;
        }
        wire::send(stream, &messages).await?;
    }
    let Ended { messages, remembered } = (&mut running.task).await.map_err(broken)??;
    wire::send(stream, &messages).await?;
    Ok(remembered)
}
