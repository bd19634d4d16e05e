//! The leader's end: a query goes to a follower, and its rows to the session's sink.

use super::request::Request;
use super::wire::{self, Inbox, Kind};
use bytes::Bytes;
use parking_lot::Mutex;
use sql_catalog::catalog::TableDescriptor;
use sql_catalog::settings::Named;
use sql_catalog::txn_error;
use sql_plan::plan::Plan;
use sql_runtime::access::{ExecContext, Progress, RowSink};
use sql_runtime::node::{ClosedSnapshot, FollowerConnection, SqlNode};
use sql_runtime::remote::{
    Origin, broken, context_of, decode_report, snapshot_of, transaction_of, with_catalog,
};
use sql_state::info::identity::Modes;
use sql_syntax::Statement;
use sql_syntax::words::TableMethod;
use sql_types::error::Notice;
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};
use std::sync::Arc;
use std::time::Duration;
use storage::Ts;
use tokio::time::{Instant, timeout};
use txn::ReadView;

/// How long a follower may be silent while the leader can still run the query itself. A busy follower sends several heartbeats
/// in this time.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The same after the first row, when giving up fails the statement.
const LAST_TIMEOUT: Duration = Duration::from_secs(10);

/// A query that `is_for_follower`, with what only its session knows.
pub(crate) struct RemoteQuery<'s> {
    pub(crate) plan: &'s Plan,
    pub(crate) statement: &'s Statement,
    pub(crate) params: &'s [Datum],
    pub(crate) settings: Named,
    pub(crate) modes: Modes,
    /// How old its snapshot may be; `None`: it is the statement's own.
    pub(crate) staleness: Option<Duration>,
}

/// A query that a follower has begun to execute. Dropping it closes the stream, which ends the follower's work.
pub struct RunningRemoteQuery {
    /// `None` once the follower has sent its last message.
    connection: Option<FollowerConnection>,
    inbox: Inbox,
    /// Keeps the versions that the follower reads.
    snapshot: ReadView,
    /// The store, of those that it reads, that keeps its history for the shortest time.
    method: TableMethod,
    /// Where the statement begins in its query string.
    offset: usize,
    width: usize,
    in_hand: Received,
    notices: Vec<Notice>,
    /// Rows since the portal was last suspended.
    sent: u64,
}

enum Received {
    Rows { left: usize, values: Bytes },
    Complete,
    Error(SqlError),
}

/// Sends a query to a follower and waits for the beginning of its response. `None`: no follower can, and nothing has happened.
pub(crate) async fn ship(
    remote_query: RemoteQuery<'_>,
    cx: &mut ExecContext<'_>,
) -> Result<Option<RunningRemoteQuery>> {
    let method = method_of(remote_query.plan);
    let Some((snapshot, closed)) = close_timestamp(&remote_query, cx).await? else { return Ok(None) };
    let (node, offset) = (cx.node, remote_query.statement.range.start);
    let (params, request) = (remote_query.params, request(remote_query, &closed, cx));
    let width = request.columns.len();
    let Ok(message) = request.into_message(params) else { return Ok(None) };
    let Some(connection) = connection(node).await else { return Ok(None) };
    let follower = connection.node;
    let mut shipped = RunningRemoteQuery {
        connection: Some(connection),
        inbox: Inbox::default(),
        snapshot,
        method,
        offset,
        width,
        in_hand: Received::Complete,
        notices: vec![],
        sent: 0,
    };
    match shipped.begin(node, &message).await {
        Ok(()) => Ok(Some(shipped)),
        Err(error) => {
            tracing::debug!(%error, follower, "the leader runs a query that a follower could not");
            node.followers.forget(follower);
            Ok(None)
        }
    }
}

/// `Btree` if any table of a query is in it. A follower-safe query calls no function that could read others.
pub(crate) fn method_of(plan: &Plan) -> TableMethod {
    let is_btree = |table: &TableDescriptor| table.method() == TableMethod::Btree;
    let reads_one = plan
        .locks
        .tables
        .iter()
        .any(|used| plan.catalog.partition_tree(used.table).into_iter().any(is_btree));
    if reads_one { TableMethod::Btree } else { TableMethod::Heap }
}

fn safe_point(node: &SqlNode, method: TableMethod) -> Ts {
    match method {
        TableMethod::Heap => node.db.gc_safe_point(),
        TableMethod::Btree => node.db.btree_safe_point(),
    }
}

/// The oldest one that a stale read of a follower-safe query may use.
pub(crate) fn oldest_snapshot(plan: &Plan, node: &SqlNode) -> Ts {
    plan.catalog.version.max(safe_point(node, method_of(plan)))
}

/// The snapshot to read at, pinned, and its closed timestamp.
async fn close_timestamp(
    remote_query: &RemoteQuery<'_>,
    cx: &mut ExecContext<'_>,
) -> Result<Option<(ReadView, Arc<ClosedSnapshot>)>> {
    let node = cx.node;
    let recent = remote_query.staleness.and_then(|age| node.followers.closed_within(age));
    let oldest = oldest_snapshot(remote_query.plan, node);
    if let Some(recent) = recent.filter(|recent| recent.closed_ts.ts >= oldest) {
        return Ok(Some((node.db.view(recent.closed_ts.ts).pinned(), recent)));
    }
    let (made, statistics) = (Instant::now(), node.statistics.version());
    let snapshot = node.db.view(cx.txn.view(node).ts()).pinned();
    let Some(closed_ts) = node.db.close_timestamp(snapshot.ts()).await.map_err(txn_error)? else {
        return Ok(None);
    };
    let closed = Arc::new(ClosedSnapshot { closed_ts, statistics, made });
    if remote_query.staleness.is_some() {
        node.followers.keep(closed.clone());
    }
    Ok(Some((snapshot, closed)))
}

fn request(remote_query: RemoteQuery<'_>, closed: &ClosedSnapshot, cx: &ExecContext<'_>) -> Request {
    let RemoteQuery { plan, statement, settings, modes, .. } = remote_query;
    Request {
        origin: Origin {
            context: context_of(cx.info, &plan.catalog, settings),
            transaction: transaction_of(cx.info, modes),
            snapshot: with_catalog(snapshot_of(&closed.closed_ts, closed.statistics), cx.node, &plan.catalog),
        },
        text: statement.text[statement.range.clone()].to_owned(),
        params: plan.params.clone(),
        columns: plan.columns.iter().flatten().map(|column| column.ty.oid).collect(),
    }
}

async fn connection(node: &SqlNode) -> Option<FollowerConnection> {
    if let Some(idle) = node.followers.take() {
        return Some(idle);
    }
    let place = node.followers.place()?;
    let (follower, stream) = timeout(TIMEOUT, node.options.cluster.follower()).await.ok()??;
    Some(FollowerConnection {
        node: follower,
        opened: Instant::now(),
        stream: Mutex::new(stream),
        _place: place,
    })
}

impl RunningRemoteQuery {
    async fn begin(&mut self, node: &SqlNode, message: &[u8]) -> Result<()> {
        let connection = self.connection.as_mut().expect("present until the response has ended");
        timeout(TIMEOUT, wire::send(connection.stream.get_mut(), message)).await.map_err(broken)??;
        self.receive(node, TIMEOUT).await
    }

    /// Receives the next rows, or the end. An error is the follower's, not the statement's.
    async fn receive(&mut self, node: &SqlNode, silence: Duration) -> Result<()> {
        let connection = self.connection.as_mut().expect("present until the response has ended");
        let placed = |mut report: Notice| {
            report.error = report.error.moved(|at| at.saturating_add(self.offset));
            report
        };
        self.in_hand = loop {
            let body = self.inbox.next(connection.stream.get_mut(), silence).await?;
            match wire::decode_response(body)? {
                Kind::Alive(_) => {}
                Kind::Notice(report) => self.notices.push(placed(decode_report(report)?)),
                Kind::Rows(rows) => break Received::Rows { left: rows.count as usize, values: rows.values },
                Kind::Complete(_) => break Received::Complete,
                Kind::Error(report) => break Received::Error(placed(decode_report(report)?).error),
                Kind::Declined(why) => return Err(broken(why)),
            }
        };
        // The pin may have come too late. The safe point rises here before any follower loses a version.
        if self.snapshot.ts() < safe_point(node, self.method) {
            return Err(txn_error(txn::Error::SnapshotTooOld));
        }
        if let Some(connection) = self.connection.take_if(|_| !matches!(self.in_hand, Received::Rows { .. }))
        {
            node.followers.put(connection);
        }
        Ok(())
    }

    /// As `Execution::run`.
    pub(crate) async fn run(
        &mut self,
        cx: &mut ExecContext<'_>,
        max_rows: Option<u64>,
        sink: &mut dyn RowSink,
    ) -> Result<Progress> {
        let mut now = 0;
        loop {
            cx.cancel.check()?;
            cx.notices.append(&mut self.notices);
            let (left, values) = match &mut self.in_hand {
                Received::Rows { left, values } => (left, values),
                Received::Complete => return Ok(Progress::Done(format!("SELECT {}", self.sent))),
                Received::Error(error) => return Err(error.clone()),
            };
            while *left > 0 {
                sink.row(&wire::take_values(values, self.width).map_err(lost)?)?;
                (*left, now, self.sent) = (*left - 1, now + 1, self.sent + 1);
                if Some(now) == max_rows {
                    self.sent = 0;
                    return Ok(Progress::Suspended);
                }
                if sink.is_full() {
                    return Ok(Progress::Paused);
                }
            }
            self.receive(cx.node, LAST_TIMEOUT).await.map_err(lost)?;
        }
    }
}

/// A PostgreSQL standby cancels queries with the same SQLSTATE, and the client should retry.
fn lost(why: SqlError) -> SqlError {
    SqlError::new(SqlState::SERIALIZATION_FAILURE, "the follower that ran the statement could not finish it")
        .with_detail(format!("Reason: {}.", why.message()))
        .with_hint("The transaction might succeed if retried.")
}
