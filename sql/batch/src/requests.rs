//! The channel from a running query to its transaction, which the query's driver (`run`) holds: row locks and calls of
//! user-defined functions are requests to it, served one after the other.

use parking_lot::{Mutex, RwLock};
use sql_catalog::ir::RowLock;
use sql_functions::set::Rows as Values;
use sql_plan::plan::{Plan, TableUse};
use sql_plan::table::TableCodec;
use sql_runtime::access::ExecContext;
use sql_runtime::access::lock::{Taken, lock_tables, prefetch_selected, take_definition, take_selected};
use sql_runtime::access::sequence::store_set;
use sql_runtime::node::SqlNode;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use tokio::sync::{mpsc, oneshot};
use tokio::task;
use txn::Key;

/// A thread of the node waits for each call that is being served, so one statement may have only this many inside each other.
const MAX_NESTED_CALLS: usize = 64;

tokio::task_local! {
    static NESTED_CALLS: usize;
}

#[derive(Clone)]
pub(super) struct SessionRequests {
    pub(super) node: Arc<SqlNode>,
    requests: mpsc::UnboundedSender<Request>,
    /// Whether calls of `nextval` are allowed: not in a read-only transaction.
    pub(super) writable: bool,
    /// Others may wait for its transaction, so it does not yield to them.
    pub(super) holds_locks: Arc<AtomicBool>,
    /// Child tables that the query was planned to read, and that the driver has not locked yet.
    pub(super) child_tables: Arc<Mutex<Vec<TableUse>>>,
    /// The driver's task: it cannot wait for itself.
    driver: Option<task::Id>,
    /// Tables that have been locked for its functions.
    pub(super) locked: Arc<RwLock<Vec<Oid>>>,
}

/// What only the driver can do.
pub(super) enum Request {
    /// Locks the row of a relation in `pg_class`; `false`: the row is left out.
    Definition { relation: Oid, lock: RowLock, reply: oneshot::Sender<Result<bool>> },
    /// Locks one row.
    Lock { table: Arc<TableCodec>, key: Key, lock: RowLock, reply: oneshot::Sender<Result<Taken>> },
    /// Prefetches the locks of the rows that come next, in place of those before.
    Prefetch { keys: Vec<Key>, lock: RowLock, reply: oneshot::Sender<Result<()>> },
    /// Runs a function's body.
    Call { function: Oid, types: Vec<Oid>, args: Vec<Datum>, reply: oneshot::Sender<Result<Values>> },
    /// Waits for the advisory lock or the sleep that a call has begun, and stores what `setval` has set.
    Settle { reply: oneshot::Sender<Result<()>> },
    /// Locks the tables of a query in a function.
    Tables { plan: Arc<Plan>, reply: oneshot::Sender<Result<()>> },
}

impl SessionRequests {
    /// The sender of a query whose driver is the running task, and the requests that will come through it.
    pub(super) fn new(
        node: Arc<SqlNode>,
        writable: bool,
    ) -> (SessionRequests, mpsc::UnboundedReceiver<Request>) {
        let (requests, received) = mpsc::unbounded_channel();
        (
            SessionRequests {
                node,
                requests,
                writable,
                holds_locks: Arc::default(),
                child_tables: Arc::default(),
                driver: task::try_id(),
                locked: Arc::default(),
            },
            received,
        )
    }

    pub(super) async fn lock(&self, table: &Arc<TableCodec>, key: Key, lock: RowLock) -> Result<Taken> {
        self.send_request(|reply| Request::Lock { table: table.clone(), key, lock, reply }).await
    }

    pub(super) async fn send_request<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<Result<T>>) -> Request,
    ) -> Result<T> {
        let (reply, response) = oneshot::channel();
        self.requests.send(request(reply)).map_err(|_| gone())?;
        response.await.map_err(|_| gone())?
    }

    pub(super) fn is_driver(&self) -> bool {
        self.driver.is_some() && self.driver == task::try_id()
    }
}

fn gone() -> SqlError {
    SqlError::internal("the query's driver is gone")
}

impl Request {
    pub(super) async fn serve(self, cx: &mut ExecContext<'_>) {
        // Nobody waits any more when the query has ended.
        match self {
            Request::Definition { relation, lock, reply } => {
                let _ = reply.send(take_definition(cx, relation, &lock).await);
            }
            Request::Lock { table, key, lock, reply } => {
                let taken = take_selected(cx, &table, &key, &lock).await;
                let _ = reply.send(taken);
            }
            Request::Prefetch { keys, lock, reply } => {
                cx.txn.open(cx.node).end_prefetch();
                let _ = reply.send(prefetch_selected(cx, &lock, keys).await);
            }
            Request::Settle { reply } => {
                let settled = match cx.info.settle().await {
                    Ok(()) => store_set(cx).await,
                    failed => failed,
                };
                let _ = reply.send(settled);
            }
            Request::Tables { plan, reply } => {
                let outer = cx.txn.outer_statement();
                let locked = lock_tables(cx, &plan).await;
                cx.txn.keep_snapshot(outer);
                let _ = reply.send(locked);
            }
            Request::Call { function, types, args, reply } => {
                let results = match NESTED_CALLS.try_get().unwrap_or(0) {
                    MAX_NESTED_CALLS => Err(sql_types::stack::too_deep()),
                    around => {
                        let call = cx.runner.call_function(function, &types, args, cx);
                        NESTED_CALLS.scope(around + 1, call).await
                    }
                };
                let _ = reply.send(results);
            }
        }
    }
}

/// Waits for `work`, a query or a part of one, and does what it requests.
pub(super) async fn serving<T>(
    work: impl Future<Output = T>,
    requests: &mut mpsc::UnboundedReceiver<Request>,
    cx: &mut ExecContext<'_>,
) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        tokio::select! {
            biased;
            done = &mut work => return done,
            Some(request) = requests.recv() => request.serve(cx).await,
        }
    }
}
