//! Turns a statement into a portal, and runs the portal.

use super::counters::{Counting, Spent};
use super::deferred::Deferred;
use super::lifecycle::{Session, Step};
use super::plan_cache::Known;
use super::portals::{Formats, Portal, PortalState};
use super::statements::Prepared;
use super::transaction::GUARD;
use super::{run, utility};
use crate::dispatch::{self, Execution};
use sql_catalog::settings::{ReadFrom, SettingSource};
use sql_plan::plan::{self, PlanContext, PlanKind};
use sql_runtime::access::newest::may_miss_child_tables;
use sql_runtime::access::{ExecContext, Progress, RowSink, send_stored};
use sql_runtime::node::Analysis;
use sql_state::info::effects::Effect;
use sql_state::shared::Phase;
use sql_syntax::{Body, Isolation, SessionStatement, Statement};
use sql_types::error::Notice;
use sql_types::types::{Datum, now};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tracing::{Instrument, Span, debug_span};

impl Session {
    /// 25P02 in a failed block, except for the statements that leave it.
    pub(super) fn check_allowed(&self, statement: &Statement) -> Result<()> {
        if self.txn.phase != Phase::Failed {
            return self.check_as_of(statement);
        }
        let leaves = matches!(&statement.body, Body::Session(session) if matches!(**session,
            SessionStatement::Commit { .. }
                | SessionStatement::Rollback { .. }
                | SessionStatement::RollbackTo(_)
                | SessionStatement::PrepareTransaction(_)));
        let resets_guard = matches!(&statement.body, Body::Session(session) if matches!(&**session,
            SessionStatement::Reset { name: Some(name) } if name.eq_ignore_ascii_case(GUARD)));
        if leaves || resets_guard { Ok(()) } else { self.txn.check_not_failed() }
    }

    pub(super) fn analyse(&mut self, statement: Option<Statement>, declared: Vec<Oid>) -> Result<Prepared> {
        let Some(statement) = statement else { return Ok(Prepared::empty(declared)) };
        if let Body::Session(session) = &statement.body {
            let columns = self.utility_columns(session);
            let params = match &**session {
                SessionStatement::Declare { statement, .. } if statement.has_params() => {
                    self.analyse(Some((**statement).clone()), declared.clone())?.params.clone()
                }
                _ => Vec::new(),
            };
            let statement = Some(statement);
            return Ok(Prepared::of(Analysis {
                statement,
                params,
                columns,
                declared,
                ..Analysis::default()
            }));
        }
        if let Body::Copy(copy) = &statement.body {
            let copy = Some(self.plan_copy(copy, &statement)?);
            let analysis = Analysis {
                statement: Some(statement),
                params: declared.clone(),
                declared,
                search_path: self.info.search_path.clone(),
                settings: self.info.plan_settings(),
                ..Analysis::default()
            };
            return Ok(Prepared { copy, ..Prepared::of(analysis) });
        }
        self.enter_as_of(&statement)?;
        self.ensure_handle()?;
        let info = self.info()?;
        let catalog = run::snapshot(self.txn.handle.as_ref().expect("ensured above")).clone();
        let (search_path, settings) = (info.search_path.clone(), info.plan_settings());
        let cx = PlanContext { catalog, info };
        let inlined = plan::prepared::inlined(&cx, &statement)?;
        let began = now();
        let plan = plan::prepare(&cx, inlined.as_ref().unwrap_or(&statement), &declared)?;
        let mut prepared = Prepared::of(Analysis {
            statement: Some(statement),
            params: plan.params.clone(),
            columns: run::columns(&plan),
            plan: Some(plan),
            declared,
            search_path,
            settings,
        });
        self.counters.planned(&mut prepared, began);
        Ok(prepared)
    }

    /// The cached statement for the same text and types, if it is still valid: the session's own, or else a shared one.
    pub(super) fn known(&mut self, text: &str, declared: &[Oid]) -> Option<Arc<Prepared>> {
        let settings = self.settings.live().version;
        if let Some(Known::Prepared(prepared)) = self.analysed.get(text, declared.iter().copied(), settings)
            && self.is_current(&prepared)
        {
            return Some(prepared);
        }
        let prepared = Arc::new(self.find_shared(text, declared).filter(|shared| self.is_current(shared))?);
        self.analysed.put(text, declared.iter().copied(), Known::Prepared(prepared.clone()));
        Some(prepared)
    }

    /// Whether a statement may run now, as it was planned.
    pub(super) fn is_current(&mut self, prepared: &Prepared) -> bool {
        if prepared.statement.as_ref().is_some_and(|statement| self.check_allowed(statement).is_err()) {
            return false;
        }
        if prepared.plan.is_none() && prepared.copy.is_none() {
            return prepared
                .statement
                .as_ref()
                .is_none_or(|statement| matches!(statement.body, Body::Session(_)));
        }
        if self.ensure_handle().and_then(|()| self.refresh_names()).is_err() {
            return false;
        }
        prepared.fits(run::snapshot(self.txn.handle.as_ref().expect("ensured above")), &self.info)
    }

    /// The statement under the newest catalog. The types inferred at first are the client's contract.
    pub(super) fn replan(&mut self, old: &Prepared) -> Result<Prepared> {
        self.analyse(old.statement.clone(), old.params.clone())?.replacing(old)
    }

    /// As `portal`, for the simple protocol, in which the rows of a rule's SELECT action reach the client.
    pub(super) fn simple_portal(&mut self, prepared: Arc<Prepared>, params: Vec<Datum>) -> Result<Portal> {
        let selected = match prepared.plan.as_ref().map(|plan| &plan.kind) {
            Some(sql_plan::plan::PlanKind::Rewritten(rules)) => rules.selected_columns().map(Arc::from),
            _ => None,
        };
        let mut portal = self.portal(prepared, params, Formats::default())?;
        if selected.is_some() {
            portal.columns = selected;
        }
        Ok(portal)
    }

    pub(super) fn portal(
        &mut self,
        prepared: Arc<Prepared>,
        params: Vec<Datum>,
        formats: Formats,
    ) -> Result<Portal> {
        let mut columns = prepared.columns.clone();
        let state = match (&prepared.statement, &prepared.plan) {
            (None, _) => PortalState::Empty,
            (Some(_), None) if prepared.copy.is_some() => PortalState::Copy,
            (Some(_), Some(_)) => PortalState::Ready { prepared: prepared.clone(), params },
            (Some(statement), None) => {
                // What FETCH and EXECUTE return may have changed since the statement was prepared.
                if let Body::Session(session) = &statement.body {
                    columns = self.utility_columns(session);
                }
                PortalState::Session(params)
            }
        };
        formats.check(columns.as_ref().map_or(0, |c| c.len()))?;
        prepared.uses.fetch_add(1, Ordering::Relaxed);
        let (depth, created) = (self.txn.savepoints.len(), self.statement_start);
        Ok(Portal { prepared, columns, formats, state, hold: false, depth, created, spent: Spent::default() })
    }

    /// Runs a portal that can be served from memory. `None`: nothing has happened, `run` does it.
    pub fn run_now(
        &mut self,
        portal: &mut Portal,
        max_rows: Option<u64>,
        sink: &mut dyn RowSink,
    ) -> Option<Result<Step>> {
        let mut sink = Counting { sink, rows: 0 };
        let step = self.advance_now(portal, max_rows, &mut sink)?;
        self.measure(portal, sink.rows, &step);
        Some(step)
    }

    fn advance_now(
        &mut self,
        portal: &mut Portal,
        max_rows: Option<u64>,
        sink: &mut dyn RowSink,
    ) -> Option<Result<Step>> {
        if let Some((modes, start)) = portal.begins_block() {
            let begun = self.begin(modes, start);
            portal.state = PortalState::Done;
            return Some(begun.map(|tag| Step::Done(tag.to_owned())));
        }
        let PortalState::Ready { prepared, params } = &portal.state else { return None };
        let enters_as_of = prepared.statement.as_ref().is_some_and(|statement| statement.as_of.is_some());
        let checks_reads = self.txn.modes.isolation == Isolation::Serializable && self.is_read_check_due();
        if enters_as_of || checks_reads || self.past_snapshot().is_some() {
            return None;
        }
        let plan = prepared.plan.as_ref().filter(|plan| plan.is_immediate())?;
        let travels = plan.follower_safe.is_some() && self.settings.live().read_from == ReadFrom::Follower;
        if travels || self.wants_capture(prepared) || !self.try_admit() || !self.lock_now(plan).ok()? {
            return None;
        }
        if self.node.db.needs_refresh() && !self.is_fresh_for(prepared, params).ok()? {
            return None;
        }
        self.start_query().and_then(|()| self.refresh_info()).ok()?;
        if !self.is_current(prepared) || may_miss_child_tables(plan, &self.node) {
            return None;
        }
        self.require_tables(plan);
        let _span = self.span(prepared).entered();
        let mut cx = dispatch::context(
            &self.node,
            self.txn.handle.as_mut()?,
            &self.info,
            &self.entry.handle.cancel,
            &mut self.notices,
        );
        let progress = dispatch::run_now(plan, params, &mut cx, max_rows, sink)?;
        if progress.as_ref().is_err_and(SqlError::needs_new_plan) {
            return None;
        }
        portal.state = PortalState::Done;
        // A cancel may have cut short a function's wait for another node.
        Some(progress.and_then(|progress| self.entry.handle.cancel.check().map(|()| progress.into())))
    }

    /// Runs a portal until it is done, `max_rows` rows went out, or the sink is full.
    pub async fn run(
        &mut self,
        portal: &mut Portal,
        max_rows: Option<u64>,
        sink: &mut dyn RowSink,
    ) -> Result<Step> {
        let has_ended = matches!(portal.state, PortalState::Done);
        let mut sink = Counting { sink, rows: 0 };
        let span = self.span(&portal.prepared);
        let step = pin!(self.advance(portal, max_rows, &mut sink)).instrument(span).await;
        if !has_ended {
            self.measure(portal, sink.rows, &step);
        }
        if let Some(capture) = self.counters.capture.take_if(|_| !matches!(step, Ok(Step::Paused))) {
            Box::pin(self.end_capture(*capture, &step)).await;
        }
        step
    }

    /// The span in which a statement runs. It has no text, which could hold values or passwords.
    fn span(&self, prepared: &Prepared) -> Span {
        debug_span!(target: "span", "statement", session = self.entry.handle.pid, query_id = self.query_id(prepared))
    }

    async fn advance(
        &mut self,
        portal: &mut Portal,
        max_rows: Option<u64>,
        sink: &mut dyn RowSink,
    ) -> Result<Step> {
        self.txn.enter_statement();
        loop {
            match std::mem::replace(&mut portal.state, PortalState::Done) {
                PortalState::Ready { prepared, params } => {
                    if let Some(PlanKind::Ddl(statement)) = prepared.plan.as_ref().map(|plan| &plan.kind) {
                        self.check_alone(statement).await?;
                    }
                    return self.run_first(portal, prepared, params, max_rows, sink).await;
                }
                PortalState::Running(mut execution) => {
                    let progress = self.execute(&mut execution, max_rows, sink).await?;
                    if !matches!(progress, Progress::Done(_)) {
                        portal.state = PortalState::Running(execution);
                    }
                    return Ok(progress.into());
                }
                PortalState::RunningRemoteQuery(shipped) => {
                    return self.run_shipped(portal, shipped, max_rows, sink).await;
                }
                PortalState::Session(params) => match self.utility(portal.prepared.clone(), params).await? {
                    utility::Outcome::Done(tag) => return Ok(Step::Done(tag)),
                    utility::Outcome::Next(state) => {
                        if let PortalState::Ready { prepared, .. } = &state {
                            portal.spent.executes = Some(prepared.clone());
                        }
                        portal.state = state;
                    }
                },
                PortalState::Fetch(mut fetch) => {
                    let step = self.fetch_forward(&mut fetch, max_rows, sink).await?;
                    if !matches!(step, Step::Done(_)) {
                        portal.state = PortalState::Fetch(fetch);
                    }
                    return Ok(step);
                }
                PortalState::Rows { mut rows, tag } => {
                    if let Some(progress) = send_stored(&mut rows, max_rows, sink)? {
                        portal.state = PortalState::Rows { rows, tag };
                        return Ok(progress.into());
                    }
                    return Ok(Step::Done(tag));
                }
                PortalState::Cursor { .. } => {
                    return Err(SqlError::not_built("Execute of a cursor of DECLARE CURSOR"));
                }
                PortalState::Copy => {
                    let prepared = self.begin_plan(portal.prepared.clone(), &[]).await?;
                    let plan = prepared.copy.clone();
                    return plan.map(Step::Copy).ok_or_else(|| SqlError::internal("a COPY without a plan"));
                }
                PortalState::Empty => return Ok(Step::Empty),
                // PostgreSQL returns no more rows for a second Execute of a finished query.
                PortalState::Done if portal.columns.is_some() => {
                    return Ok(Step::Done("SELECT 0".to_owned()));
                }
                PortalState::Done => {
                    return Err(SqlError::new(
                        SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                        "portal cannot be run",
                    ));
                }
            }
        }
    }

    /// One call of an execution, stopped by a cancel even while it waits.
    pub(super) async fn execute(
        &mut self,
        execution: &mut Execution,
        max_rows: Option<u64>,
        sink: &mut dyn RowSink,
    ) -> Result<Progress> {
        let info = self.info()?;
        self.ensure_handle()?;
        let handle = self.txn.handle.as_mut().expect("ensured above");
        let session = &self.entry.handle;
        let mut cx = dispatch::context(&self.node, handle, &info, &session.cancel, &mut self.notices);
        let progress = session.or_interrupt(pin!(run::run(execution, &mut cx, max_rows, sink))).await??;
        // A statement may have cancelled or terminated its own session.
        session.cancel.check()?;
        for effect in info.effects.take() {
            self.apply(effect)?;
        }
        self.adopt_objects();
        Ok(progress)
    }

    /// Takes over what functions have done to cursors and prepared statements.
    pub(super) fn adopt_objects(&mut self) {
        if self.info.objects.has_changed_statements() {
            self.statements.adopt_changes();
        }
        self.portals.adopt_cursors(self.txn.savepoints.len(), self.statement_start);
    }

    pub(super) fn apply(&mut self, effect: Effect) -> Result<()> {
        match effect {
            Effect::Warning(error) => self.notices.push(Notice { severity: "WARNING", error }),
            Effect::Notify { channel, payload } => {
                self.notify(&channel, &payload)?;
            }
            Effect::Sagas => self.txn.deferred.push(Deferred::Sagas),
            Effect::Listen(channel) => self.txn.deferred.push(Deferred::Listen(channel)),
            Effect::Unlisten(channel) => self.txn.deferred.push(Deferred::Unlisten(channel)),
            // An owner's code must not change how later statements run for other roles.
            Effect::Setting(_) if self.acts_for.is_some() => {}
            Effect::Setting(change) => {
                let value = (!change.resets).then_some(change.value.as_str());
                if !self.set_special(&change.name, value, change.local)? {
                    // The privilege was checked at the request, possibly under another role.
                    self.settings.set(&change.name, value, change.local, SettingSource::Server)?;
                }
            }
        }
        Ok(())
    }

    /// Lends the transaction to cursors, COPY and deferred checks, and does what their functions require of the session.
    pub(super) async fn with_context<T>(
        &mut self,
        work: impl AsyncFnOnce(&mut ExecContext<'_>) -> Result<T>,
    ) -> Result<T> {
        let info = self.info()?;
        self.ensure_handle()?;
        let handle = self.txn.handle.as_mut().expect("ensured above");
        let session = &self.entry.handle;
        let mut cx = dispatch::context(&self.node, handle, &info, &session.cancel, &mut self.notices);
        let done = session.or_interrupt(pin!(work(&mut cx))).await??;
        session.cancel.check()?;
        info.effects.take_notices(&mut self.notices);
        info.effects.take().into_iter().try_for_each(|effect| self.apply(effect))?;
        self.adopt_objects();
        Ok(done)
    }
}

impl From<Progress> for Step {
    fn from(progress: Progress) -> Step {
        match progress {
            Progress::Paused => Step::Paused,
            Progress::Suspended => Step::Suspended,
            Progress::Done(tag) => Step::Done(tag),
        }
    }
}
