//! Whether a statement may use other nodes: they see committed rows and catalog entries at its snapshot, and nothing else.

use super::service::{TaskService, close_timestamp};
use crate::env::QueryEnv;
use crate::width::WideRows;
use bytes::Bytes;
use cluster::proto::follower::Snapshot;
use cluster::proto::tasks::{request, response};
use sql_catalog::catalog::{CatalogSnapshot, Change, Descriptor};
use sql_catalog::ir::{Expr, ExprKind, Query, Rewrite, rewrite};
use sql_catalog::settings::ReadFrom;
use sql_plan::plan::{Plan, is_follower_safe_expr};
use sql_plan::table::TableCodec;
use sql_runtime::access::ExecContext;
use sql_runtime::node::SqlNode;
use sql_runtime::remote::{Peer, Workers, is_of_node, with_catalog};
use sql_syntax::words::TableMethod;
use sql_types::types::TypeRef;
use sql_types::types::scalar::is_oid_like;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use storage::Ts;
use tokio::sync::OnceCell;
use txn::ReadView;

/// After so many failures the query runs on its own node.
const MAX_ATTEMPTS: u8 = 3;
/// Of an expression that is serialized: JSON is read up to a depth of 128.
const MAX_LEVELS: usize = 24;

/// One try of a query, before its first row.
#[derive(Default)]
pub(crate) struct Attempt {
    failures: u8,
    /// A broadcast may have been larger than estimated.
    lacked_memory: bool,
    pub(crate) is_alone: bool,
    pub(crate) wide_rows: Arc<WideRows>,
    /// An earlier attempt has found that batches can have only this many rows.
    pub(crate) batch_rows: Option<usize>,
    /// It waits for a slot, whatever the estimates say.
    pub(crate) needs_slot: bool,
    /// Where tasks have been started.
    service: std::sync::OnceLock<Arc<TaskService>>,
}

impl Attempt {
    /// The next one, if an error may come of the distribution and not of the statement.
    pub(crate) fn after(&self, error: &SqlError) -> Option<Attempt> {
        let is_too_deep = error.code() == SqlState::STATEMENT_TOO_COMPLEX;
        let service = self.service.get().filter(|_| is_too_deep || is_of_node(error))?;
        service.counters.retries.fetch_add(1, Ordering::Relaxed);
        let (sqlstate, detail) = (error.code().code().to_owned(), error.fields().detail.as_deref());
        tracing::warn!(sqlstate, error = error.message(), detail, "a distributed query starts again");
        let lacks_memory = error.code().class() == SqlState::OUT_OF_MEMORY.class();
        let is_futile = is_too_deep || (lacks_memory && self.lacked_memory);
        Some(Attempt {
            failures: if is_futile { MAX_ATTEMPTS } else { self.failures + 1 },
            lacked_memory: self.lacked_memory || lacks_memory,
            ..Attempt::default()
        })
    }

    /// Returns the next one, on this node only, if this one has met wide rows. From here on, those do not fail it.
    pub(crate) fn after_wide_rows(&self) -> Option<Attempt> {
        let batch_rows = Some(self.wide_rows.stop_watching()?);
        if let Some(service) = self.service.get() {
            service.counters.retries.fetch_add(1, Ordering::Relaxed);
        }
        Some(Attempt { failures: MAX_ATTEMPTS, is_alone: self.is_alone, batch_rows, ..Attempt::default() })
    }

    /// The last one, on this node only, if other queries or the query's own threads may have taken the memory that it lacked.
    pub(crate) fn alone_after(&self, error: &SqlError) -> Option<Attempt> {
        let alone = Attempt {
            failures: MAX_ATTEMPTS,
            is_alone: true,
            batch_rows: self.batch_rows,
            ..Attempt::default()
        };
        (error.code() == SqlState::OUT_OF_MEMORY && !self.is_alone).then_some(alone)
    }
}

pub(crate) struct Scope {
    pub(super) service: Arc<TaskService>,
    /// `phantom.distribute = always`.
    pub(super) is_forced: bool,
    attempt: Arc<Attempt>,
    /// The statement is a follower read, and keeps off the meta leader.
    is_follower_read: bool,
    /// The objects that the transaction has created or altered.
    uncommitted: Vec<Oid>,
    /// `None`: it cannot be closed now.
    snapshot: OnceCell<Option<Snapshot>>,
}

impl Scope {
    /// `None`: the statement stays on this node.
    pub(crate) fn of(
        (plan, query): (&Plan, &Query),
        view: &ReadView,
        attempt: &Arc<Attempt>,
        cx: &ExecContext<'_>,
    ) -> Option<Scope> {
        let service = cx.node.options.tasks.clone().filter(|_| attempt.failures < MAX_ATTEMPTS)?;
        let service = service.downcast().expect("the option has one type");
        let setting = |name| cx.info.settings.get(name).map(String::as_str);
        let mode = setting("phantom.distribute").filter(|mode| *mode != "off")?;
        let (changes, closed) = (cx.txn.catalog().changes(), cx.txn.closed_snapshot.as_deref());
        let stays = cx.depth > 0
            || view.remembers_reads()
            || !can_close(view, &plan.catalog, cx)
            || !changes.iter().all(is_of_relation)
            // A restart would repeat its side effects.
            || !query.properties(Some(&plan.catalog)).allows(Rewrite::Prefetch);
        (!stays).then(|| Scope {
            service,
            is_forced: mode == "always",
            attempt: attempt.clone(),
            is_follower_read: closed.is_some(),
            uncommitted: changes.iter().map(Change::oid).collect(),
            snapshot: OnceCell::new_with(closed.cloned().map(Some)),
        })
    }

    pub(super) fn peers(&self) -> Vec<Peer> {
        let mut peers = self.service.workers.available();
        peers.retain(|peer| !(self.is_follower_read && peer.is_meta_leader));
        peers
    }

    pub(super) fn may_broadcast(&self) -> bool {
        !self.attempt.lacked_memory
    }

    /// From here on a failure restarts the query.
    pub(super) fn note_start(&self) {
        if self.is_forced {
            // Wide rows would bring the query back to one node.
            self.attempt.wide_rows.stop_watching();
        }
        self.attempt.service.get_or_init(|| self.service.clone());
        self.service.counters.queries.fetch_add(1, Ordering::Relaxed);
    }

    /// `None`: it cannot be closed now, and the query runs on this node.
    pub(super) async fn snapshot(&self, env: &QueryEnv) -> Result<Option<Snapshot>> {
        let close = || closed_snapshot(&env.session.node, &self.service.workers, env.view.ts(), &env.catalog);
        self.snapshot.get_or_try_init(close).await.cloned()
    }

    /// Whether other nodes find the same rows in a table. The B+tree keeps old versions too briefly.
    pub(super) fn shows_table(&self, codec: &TableCodec, env: &QueryEnv) -> bool {
        let table = &codec.table;
        table.method() == TableMethod::Heap
            && !env.catalog.is_temporary(table.schema)
            && !self.uncommitted.contains(&table.oid)
            && table.columns.iter().all(|column| self.shows_type(column.ty))
            && !env.view.has_own_writes(&codec.span())
    }

    /// Whether other nodes compute the same value.
    pub(super) fn shows_expr(&self, expr: &Expr, env: &QueryEnv) -> bool {
        let is_own = |part: &Expr| {
            use ExprKind::{Aggregate, Param, Subquery, Window};
            // The modifier of a row numbers its field names in this process.
            let has_shape = matches!(part.kind, ExprKind::Row(_)) && part.ty.typmod >= 0;
            matches!(part.kind, Param(_) | Subquery(_) | Aggregate(_) | Window(_))
                || has_shape
                || !self.shows_type(part.ty)
        };
        expr.size().0 <= MAX_LEVELS
            && !rewrite::any(expr, &is_own)
            && is_follower_safe_expr(expr, &env.catalog)
    }

    /// A user-defined type, or one that names objects, may depend on uncommitted catalog entries.
    fn shows_type(&self, ty: TypeRef) -> bool {
        self.uncommitted.is_empty() || (ty.oid < Oid::FIRST_USER && !is_oid_like(ty.oid))
    }
}

/// Whether other nodes can get a statement's snapshot, with its committed catalog.
pub(super) fn can_close(view: &ReadView, catalog: &CatalogSnapshot, cx: &ExecContext<'_>) -> bool {
    let is_historical = view.ts() < catalog.version
        || catalog.older.is_some()
        || (catalog.local_version != 0 && cx.txn.catalog().changes().is_empty());
    // Such a read must not wait for leaders.
    let may_be_stale = cx.info.read_from != ReadFrom::Leader
        && cx.info.settings.get("phantom.max_staleness").is_none_or(|max| max != "0");
    !is_historical && (!may_be_stale || cx.txn.closed_snapshot.is_some())
}

/// `None`: the timestamp cannot be closed now.
pub(super) async fn closed_snapshot(
    node: &SqlNode,
    workers: &Workers,
    ts: Ts,
    catalog: &CatalogSnapshot,
) -> Result<Option<Snapshot>> {
    let closed = match node.db.epoch() {
        0 => close_timestamp(node, ts).await?,
        _ => close_at_meta_leader(workers, ts).await,
    };
    Ok(closed.map(|closed| with_catalog(closed, node, catalog)))
}

/// Only the meta leader knows how far the logs of all ranges have come.
async fn close_at_meta_leader(workers: &Workers, ts: Ts) -> Option<Snapshot> {
    let leader = workers.available().into_iter().find(|peer| peer.is_meta_leader)?;
    match workers.call_briefly(leader.id, Bytes::new(), request::Kind::Close(ts.0)).await.ok()?.kind? {
        response::Kind::Closed(snapshot) => Some(snapshot),
        _ => None,
    }
}

/// What `CREATE TABLE AS` and materialized views change before they run their query.
fn is_of_relation(change: &Change) -> bool {
    use Descriptor::{Composite, Index, Sequence, Table, Type, View};
    let Change::Put(descriptor) = change else { return false };
    matches!(**descriptor, Table(_) | Index(_) | Sequence(_) | View(_) | Type(_) | Composite(_))
}
