//! Locks of tables: those that a plan takes before its snapshot.
//!
//! A statement takes them right after its analysis, before the client receives its columns and parameters, so that it can be
//! reanalysed after a wait for ALTER TABLE. One that was prepared in an earlier transaction takes them when it runs.

use super::lifecycle::Session;
use super::run;
use super::statements::Prepared;
use futures::future::BoxFuture;
use sql_catalog::catalog::Persistence;
use sql_ddl::jobs::invalidate::require_intact;
use sql_plan::plan::Plan;
use sql_runtime::access::TxnHandle;
use sql_runtime::access::freshness::Upcoming;
use sql_runtime::access::lock::wait_for_tables;
use sql_runtime::access::newest::{learn_child_tables, may_miss_child_tables};
use sql_state::shared::Phase;
use sql_syntax::Isolation;
use sql_types::Result;
use sql_types::types::Datum;
use std::pin::pin;
use std::sync::Arc;
use txn::TableMode;

impl Session {
    /// Locks the tables of a statement that was just analysed. `false`: that takes `lock_analysed`.
    pub fn try_lock_analysed(&mut self, prepared: &Prepared) -> bool {
        let Some(plan) = &prepared.plan else { return true };
        self.txn.unlocked_plan = None;
        if !self.try_admit() {
            self.txn.was_refused = true;
            return false;
        }
        if !self.must_lock(plan) {
            self.txn.unlocked_plan = Some(Arc::as_ptr(plan).addr());
        } else if !self
            .txn
            .handle
            .as_mut()
            .is_some_and(|txn| txn.try_lock_tables(&self.node, &plan.locks.tables))
        {
            return false;
        }
        !self.is_outdated(plan)
    }

    /// Waits for the tables of a statement that was just analysed; the statement under their schemas after the wait.
    pub fn lock_analysed(&mut self, mut prepared: Arc<Prepared>) -> BoxFuture<'_, Result<Arc<Prepared>>> {
        Box::pin(async move {
            if prepared.plan.is_some() && !self.try_admit() {
                self.await_admission().await?;
                if self.try_lock_analysed(&prepared) {
                    return Ok(prepared);
                }
            }
            while let Some(plan) = prepared.plan.clone() {
                if self.must_lock(&plan) {
                    self.with_context(async |cx| wait_for_tables(cx, &plan).await).await?;
                }
                if !self.is_outdated(&plan) {
                    break;
                }
                self.follow_catalog();
                prepared = Arc::new(self.analyse(prepared.statement.clone(), prepared.declared.clone())?);
                if prepared.runs()?.locks.tables == plan.locks.tables {
                    break;
                }
            }
            Ok(prepared)
        })
    }

    fn is_outdated(&self, plan: &Plan) -> bool {
        self.node.catalog.last_published() > plan.catalog.rights_version().0
    }

    /// Begins the query of a statement: it is admitted, its tables are locked, then it gets its snapshot. A plan that does not
    /// fit the catalog any more, because it waited or because it was made long ago, is rebuilt.
    pub(super) async fn begin_plan(
        &mut self,
        mut prepared: Arc<Prepared>,
        params: &[Datum],
    ) -> Result<Arc<Prepared>> {
        if !self.try_admit() {
            self.await_admission().await?;
        }
        if let Some(statement) = &prepared.statement {
            self.enter_as_of(statement)?;
        }
        if self.txn.unsealed.is_some() {
            self.seal_as_of().await?;
        }
        if let Some(ts) = self.past_snapshot() {
            require_intact(&self.node, ts).await?;
        }
        loop {
            let plan = prepared.runs()?;
            if !self.lock_now(plan)? {
                Box::pin(self.with_context(async |cx| wait_for_tables(cx, plan).await)).await?;
            }
            let mut stale = None;
            if self.node.db.needs_refresh() && !self.is_fresh_for(&prepared, params)? {
                stale = self.stale_view(plan);
                if stale.is_none() && !self.refresh_snapshot(&prepared, params).await? {
                    continue;
                }
            }
            if may_miss_child_tables(plan, &self.node) {
                self.ensure_handle()?;
                Box::pin(self.with_context(async |cx| learn_child_tables(plan, cx).await)).await?;
            }
            let unanswered = self.unanswered;
            self.start_query()?;
            self.refresh_info()?;
            let catalog = run::snapshot(self.txn.handle.as_ref().expect("a query has one"));
            if prepared.fits(catalog, &self.info) {
                self.require_tables(plan);
                if let Some((handle, view)) = self.txn.handle.as_mut().zip(stale) {
                    self.unanswered = unanswered.with_stale(plan, &view);
                    handle.read_in(view);
                } else if plan.only_reads && self.node.db.has_ended() {
                    // It fails if it reads a table.
                    self.unanswered = unanswered;
                }
                return Ok(prepared);
            }
            let fresh = self.replan(&prepared);
            if self.txn.unlocked_plan == Some(Arc::as_ptr(plan).addr()) {
                self.txn.is_plan_outdated = fresh.is_err();
                self.txn.unlocked_plan = fresh
                    .as_ref()
                    .ok()
                    .and_then(|fresh| fresh.plan.as_ref())
                    .map(|plan| Arc::as_ptr(plan).addr());
            }
            prepared = Arc::new(fresh?);
        }
    }

    /// Whether a statement needs no word from another node before its snapshot.
    pub(super) fn is_fresh_for(&mut self, prepared: &Prepared, params: &[Datum]) -> Result<bool> {
        self.ensure_handle()?;
        if !self.txn.handle.as_ref().expect("ensured above").may_be_stale(&self.node) {
            return Ok(true);
        }
        // Also where this node leads the rows: it would notice too late that it is cut off.
        if self.stale_view(prepared.runs()?).is_some() {
            return Ok(false);
        }
        // The values of a key may depend on the statement's time, and the settings.
        self.refresh_info()?;
        let statement = Upcoming { plan: prepared.runs()?, params, info: &self.info };
        let is_fresh = |handle: &TxnHandle| handle.is_fresh_for(&self.node, statement);
        Ok(prepared.copy.is_none() && self.txn.handle.as_ref().is_some_and(is_fresh))
    }

    /// Lets the statement's snapshot see what other nodes have committed. `false`: meanwhile it has come to need locks that are not
    /// free.
    fn refresh_snapshot<'a>(
        &'a mut self,
        prepared: &'a Prepared,
        params: &'a [Datum],
    ) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let plan = prepared.runs()?;
            let statement = prepared.copy.is_none().then_some(Upcoming { plan, params, info: &self.info });
            let refresh = self
                .txn
                .handle
                .as_mut()
                .expect("`is_fresh_for` has made one")
                .refresh_for(&self.node, statement);
            self.entry.handle.or_interrupt(pin!(refresh)).await??;
            self.lock_now(plan)
        })
    }

    /// What a SERIALIZABLE transaction reads keeps its schema until the commit.
    pub(super) fn require_tables(&mut self, plan: &Plan) {
        if self.txn.modes.isolation == Isolation::Serializable
            && let Some(handle) = &mut self.txn.handle
        {
            handle.require_tables(&self.node, &plan.locks.tables);
        }
    }

    /// A single-statement reader needs no lock unless an exclusive lock is requested. If the request came after its analysis,
    /// the reader is ordered first.
    fn must_lock(&self, plan: &Plan) -> bool {
        let locks = &plan.locks;
        let was_first = || {
            self.txn.unlocked_plan == Some(std::ptr::from_ref(plan).addr())
                && self.node.catalog.is_unchanged_since(plan.catalog.version)
        };
        let passes = || {
            self.txn.phase == Phase::Implicit
                && locks.reads_only()
                && (!self.locks().must_lock_tables() || was_first())
        };
        !locks.tables.is_empty() && !passes()
    }

    /// Takes the locks that a plan needs, if they are free; `false`: one of them is not.
    pub(super) fn lock_now(&mut self, plan: &Plan) -> Result<bool> {
        if !self.must_lock(plan) {
            return Ok(true);
        }
        self.ensure_handle()?;
        let handle = self.txn.handle.as_mut().expect("ensured above");
        let is_temporary =
            |table| plan.catalog.table(table).is_some_and(|it| it.persistence == Persistence::Temporary);
        if let Some(strength) = plan.locks.rows
            && !plan
                .locks
                .tables
                .iter()
                .all(|used| used.mode == TableMode::AccessShare || is_temporary(used.table))
        {
            handle.check_writable(format_args!("SELECT {}", strength.clause()))?;
        }
        Ok(handle.try_lock_tables(&self.node, &plan.locks.tables))
    }
}
