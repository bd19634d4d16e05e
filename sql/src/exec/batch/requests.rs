//! The way from a running query to its transaction, which the query's driver (`run`) holds: row locks and calls of
//! the user's functions are requests to it, served one after the other.

use super::env::QueryEnv;
use crate::exec::access::ExecContext;
use crate::exec::access::lock::{Taken, policy, take};
use crate::expr::UserFunctions;
use crate::ir::RowLock;
use crate::node::SqlNode;
use crate::plan::TableUse;
use crate::table::TableCodec;
use crate::types::Datum;
use crate::{Oid, Result, SqlError};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use tokio::task;
use txn::Key;

#[derive(Clone)]
pub(super) struct SessionRequests {
    pub(super) node: Arc<SqlNode>,
    requests: mpsc::UnboundedSender<Request>,
    /// Whether calls of `nextval` are allowed: not in a read-only transaction.
    pub(super) writable: bool,
    /// Members of families that the query was planned to read, and that the driver has not locked yet.
    pub(super) members: Arc<Mutex<Vec<TableUse>>>,
    /// The driver's task: it cannot wait for itself.
    driver: Option<task::Id>,
}

/// What only the driver can do.
pub(super) enum Request {
    /// Locks one row.
    Lock { table: Arc<TableCodec>, key: Key, lock: RowLock, answer: oneshot::Sender<Result<Taken>> },
    /// Runs a function's body.
    Call { function: Oid, types: Vec<Oid>, args: Vec<Datum>, answer: oneshot::Sender<Result<Vec<Datum>>> },
}

impl SessionRequests {
    /// The sender of a query whose driver is the running task, and the requests that will come through it.
    pub(super) fn new(
        node: Arc<SqlNode>,
        writable: bool,
    ) -> (SessionRequests, mpsc::UnboundedReceiver<Request>) {
        let (requests, received) = mpsc::unbounded_channel();
        (
            SessionRequests { node, requests, writable, members: Arc::default(), driver: task::try_id() },
            received,
        )
    }

    pub(super) async fn lock(&self, table: &Arc<TableCodec>, key: Key, lock: RowLock) -> Result<Taken> {
        let (answer, taken) = oneshot::channel();
        self.send(Request::Lock { table: table.clone(), key, lock, answer })?;
        taken.await.map_err(|_| gone())?
    }

    fn send(&self, request: Request) -> Result<()> {
        self.requests.send(request).map_err(|_| gone())
    }
}

fn gone() -> SqlError {
    SqlError::internal("the query's driver is gone")
}

impl UserFunctions for QueryEnv {
    /// Expressions are evaluated without a pause: the thread waits, and another one takes over its other work.
    fn call(&self, function: Oid, types: &[Oid], args: &[Datum]) -> Result<Vec<Datum>> {
        if self.session.driver.is_some() && self.session.driver == task::try_id() {
            return Err(SqlError::not_built("calling a user-defined function in this context"));
        }
        let _waiting = self.session.node.engine.waiting_call()?;
        let (answer, answers) = oneshot::channel();
        self.session.send(Request::Call { function, types: types.to_vec(), args: args.to_vec(), answer })?;
        #[expect(clippy::disallowed_methods, reason = "a thread of queries, not of the network")]
        let answered = task::block_in_place(|| answers.blocking_recv());
        answered.map_err(|_| gone())?
    }
}

impl Request {
    pub(super) async fn serve(self, cx: &mut ExecContext<'_>) {
        // Nobody waits any more when the query has ended.
        match self {
            Request::Lock { table, key, lock, answer } => {
                let wait = policy(lock.wait, cx.info);
                let since = cx.txn.open(cx.node).statement_ts();
                let taken = take(cx, &table.table.name, &key, since, lock.strength, wait).await;
                let _ = answer.send(taken);
            }
            Request::Call { function, types, args, answer } => {
                let answers = cx.runner.call_function(function, &types, args, cx).await;
                let _ = answer.send(answers);
            }
        }
    }
}

/// Waits for `work`, a query or a part of one, and does what it asks for.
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
