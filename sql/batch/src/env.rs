//! What every operator and function of one running query shares.

use super::distribute::{Attempt, Scope};
use super::explain::PlanNotes;
use super::measure::Reruns;
use super::requests::SessionRequests;
use datafusion::execution::TaskContext;
use parking_lot::RwLock;
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::GivenSlot;
use sql_catalog::txn_error;
use sql_plan::expr::CallContext;
use sql_plan::expr::EvalContext;
use sql_runtime::access::{sequence, shown_writer};
use sql_runtime::resources::RowStore;
use sql_runtime::resources::engine::{NeedsSlot, Threads};
use sql_state::info::SessionInfo;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::fmt;
use std::sync::{Arc, OnceLock};
use txn::ReadView;

/// Values of a sequence that a query reserves at once; a restart skips those that were not used.
const MAX_RESERVED_VALUES: i64 = 8192;

/// One execution of a query, or of a subquery inside it. A subquery's parameters are those of the
/// query around it, then the values of the outer columns that it reads: they change between its runs.
pub(super) struct QueryEnv {
    pub(super) info: Arc<SessionInfo>,
    pub(super) catalog: Arc<CatalogSnapshot>,
    pub(super) view: ReadView,
    pub(super) cancel: CancelToken,
    pub(super) session: SessionRequests,
    pub(super) given: GivenRows,
    /// Only if the query is measured.
    pub(super) reruns: Arc<OnceLock<Reruns>>,
    /// For EXPLAIN.
    pub(super) notes: Arc<PlanNotes>,
    /// Only if the query may use other nodes.
    pub(super) scope: OnceLock<Scope>,
    /// Subqueries and the tasks of other nodes have none.
    pub(super) attempt: OnceLock<Arc<Attempt>>,
    params: RwLock<Arc<[Datum]>>,
}

/// Rows that a query reads and its executor computed before: results of modifications, changed rows.
#[derive(Clone, Debug, Default)]
pub struct GivenRows(Vec<(GivenSlot, Arc<RowStore>)>);

impl GivenRows {
    /// Puts rows under a name, in place of those that it had.
    pub fn set(&mut self, slot: GivenSlot, rows: RowStore) {
        self.0.retain(|(known, _)| *known != slot);
        self.0.push((slot, Arc::new(rows)));
    }

    pub fn is_empty(&self, slot: GivenSlot) -> bool {
        self.0.iter().any(|(known, rows)| *known == slot && rows.rows() == 0)
    }

    /// Whether any slot `is_empty`.
    pub fn has_empty(&self) -> bool {
        self.0.iter().any(|(_, rows)| rows.rows() == 0)
    }

    pub fn get(&self, slot: GivenSlot) -> Result<Arc<RowStore>> {
        let found = self.0.iter().find(|(known, _)| *known == slot).map(|(_, rows)| rows.clone());
        found.ok_or_else(|| SqlError::internal("rows that nobody handed over"))
    }
}

impl QueryEnv {
    pub(super) fn new(
        info: Arc<SessionInfo>,
        catalog: Arc<CatalogSnapshot>,
        view: ReadView,
        cancel: CancelToken,
        session: SessionRequests,
        given: GivenRows,
        params: Arc<[Datum]>,
    ) -> Arc<QueryEnv> {
        Arc::new(QueryEnv {
            info,
            catalog,
            view,
            cancel,
            session,
            given,
            reruns: Arc::default(),
            notes: Arc::default(),
            scope: OnceLock::new(),
            attempt: OnceLock::new(),
            params: RwLock::new(params),
        })
    }

    /// Returns what the operators run with, if their largest table has so many rows.
    pub(super) fn context(&self, threads: Threads, max_rows: f64) -> Arc<TaskContext> {
        let engine = &self.session.node.engine;
        let config = engine.config(threads, max_rows);
        let config = match self.attempt.get().map(|attempt| (attempt.batch_rows, &attempt.wide_rows)) {
            Some((Some(rows), _)) => config.with_batch_size(rows),
            Some((None, wide_rows)) => config.with_extension(wide_rows.clone()),
            None => config,
        };
        let needs_slot = self.attempt.get().is_some_and(|attempt| attempt.needs_slot);
        let config = if needs_slot { config.with_extension(Arc::new(NeedsSlot)) } else { config };
        engine.context(config, &self.info)
    }

    /// What `xmin` shows of a row in a view.
    pub(super) async fn writer(&self, view: &ReadView, key: &[u8]) -> Result<u32> {
        shown_writer(view.writer(key).await.map_err(txn_error)?, &self.info)
    }

    /// The environment of a subquery: same snapshot, parameters of its own.
    pub(super) fn nested(&self) -> Arc<QueryEnv> {
        Arc::new(QueryEnv {
            info: self.info.clone(),
            catalog: self.catalog.clone(),
            view: self.view.clone(),
            cancel: self.cancel.clone(),
            session: self.session.clone(),
            given: self.given.clone(),
            reruns: self.reruns.clone(),
            notes: self.notes.clone(),
            scope: OnceLock::new(),
            attempt: OnceLock::new(),
            params: RwLock::new(self.params()),
        })
    }

    pub(super) fn params(&self) -> Arc<[Datum]> {
        self.params.read().clone()
    }

    pub(super) fn set_params(&self, params: Arc<[Datum]>) {
        *self.params.write() = params;
    }

    /// Fetches the value for one call of `nextval`. The more `earlier_calls` the sequence has had, the more values are reserved
    /// at once: each reservation is a commit.
    pub(super) async fn fetch_sequence(&self, oid: Oid, earlier_calls: i64) -> Result<()> {
        if !self.session.writable && !sequence::is_temporary(&self.catalog, oid) {
            return Err(sequence::read_only("nextval"));
        }
        let expected = earlier_calls.min(MAX_RESERVED_VALUES);
        sequence::fetch_one(&self.session.node, &self.info, &self.catalog, oid, expected).await
    }

    pub(super) fn eval<'a>(&'a self, params: &'a [Datum]) -> EvalContext<'a> {
        let call = CallContext { users: Some(self), ..CallContext::new(&self.info, &self.catalog) };
        EvalContext { call, params }
    }
}

impl fmt::Debug for QueryEnv {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("QueryEnv")
    }
}
