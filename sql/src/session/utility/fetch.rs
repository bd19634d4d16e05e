//! DECLARE, FETCH, MOVE, CLOSE.

use super::{Outcome, done};
use crate::dispatch;
use crate::session::lifecycle::{Session, Step};
use crate::session::portals::{Fetch, Format, Formats, Portal, PortalState};
use crate::session::run;
use futures::future::BoxFuture;
use sql_bind::bind::ParamTypes;
use sql_plan::expr::routine::shape_of;
use sql_plan::plan::{Plan, PlanContext, PlanKind, prepare_cursor};
use sql_runtime::access::cursor::Back;
use sql_runtime::access::{Cursor, Progress, RowSink, StoreSink};
use sql_runtime::resources::RowStore;
use sql_state::info::opened::no_cursor_error;
use sql_syntax::{FetchDirection, SessionStatement, Statement};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::pin::pin;
use std::sync::Arc;

impl Session {
    pub(super) async fn declare(
        &mut self,
        statement: &SessionStatement,
        types: &[Oid],
        params: Vec<Datum>,
    ) -> Result<Outcome> {
        let SessionStatement::Declare { name, binary, scroll, hold, statement } = statement else {
            return Err(SqlError::internal("not a DECLARE"));
        };
        if !hold {
            self.txn.require_block("DECLARE CURSOR")?;
        }
        if name.is_empty() {
            return Err(SqlError::new(
                SqlState::INVALID_CURSOR_NAME,
                "invalid cursor name: must not be empty",
            ));
        }
        self.portals.check_free(name)?;
        let prepared = self.analyse(Some((**statement).clone()), types.to_vec())?;
        if prepared.plan.is_none() {
            return Err(SqlError::new(
                SqlState::INVALID_CURSOR_DEFINITION,
                "DECLARE CURSOR needs a SELECT or VALUES",
            ));
        }
        let prepared = self.lock_analysed(Arc::new(prepared)).await?;
        let prepared = self.begin_plan(prepared, &[]).await?;
        let plan = prepared.runs()?;
        if let PlanKind::Denied(error) = &plan.kind {
            return Err(error.clone());
        }
        let (plan, tables) = match self.keyed(statement, types)? {
            Some((plan, tables)) => (plan, tables),
            None => (plan.clone(), vec![]),
        };
        let back = Back::of(*scroll, &plan, if *hold { Back::Buffered } else { Back::Never });
        let shape =
            shape_of(prepared.columns.iter().flat_map(|all| all.iter()).map(|c| (c.name.as_str(), c.ty)));
        let info = self.info()?;
        let mut cursor =
            Cursor::open((name.as_str(), shape), (plan, tables), params, back, &mut self.context(&info)?);
        if *hold {
            cursor.hold();
        }
        let format = if *binary { Format::Binary } else { Format::Text };
        let portal = Portal {
            columns: prepared.columns.clone(),
            prepared: prepared.clone(),
            formats: Formats([format].into()),
            state: PortalState::Cursor { scroll: cursor.is_scrollable(), is_held: false },
            hold: *hold,
            depth: self.txn.savepoints.len(),
            created: self.statement_start,
            spent: Default::default(),
        };
        self.portals.put(name, portal);
        cursor.bring_back(&info.objects);
        done("DECLARE CURSOR")
    }

    /// The plan of a cursor's query whose rows know their places, if they have any.
    fn keyed(&mut self, statement: &Statement, types: &[Oid]) -> Result<Option<(Arc<Plan>, Vec<Oid>)>> {
        let info = self.info()?;
        let catalog = run::snapshot(self.txn.handle.as_ref().expect("the query has begun")).clone();
        prepare_cursor(&PlanContext { catalog, info }, statement, ParamTypes::declared(types))
    }

    pub(super) async fn fetch(
        &mut self,
        name: &str,
        direction: FetchDirection,
        move_only: bool,
    ) -> Result<Outcome> {
        self.portals.require_cursor(name)?;
        let mut cursor = Cursor::take(&self.info.objects, name)?;
        let result = self.fetch_from(name, &mut cursor, direction, move_only).await;
        cursor.bring_back(&self.info.objects);
        result
    }

    async fn fetch_from(
        &mut self,
        name: &str,
        cursor: &mut Cursor,
        direction: FetchDirection,
        move_only: bool,
    ) -> Result<Outcome> {
        if let Some(count) = cursor.count_in_place(direction).filter(|_| move_only) {
            return Ok(Outcome::Next(PortalState::of_rows(RowStore::default(), format!("MOVE {count}"))));
        }
        if let Some(forward) = cursor.passes(direction)? {
            return Ok(Outcome::Next(PortalState::Fetch(Box::new(Fetch {
                cursor: name.to_owned(),
                skip: forward.skip,
                take: forward.take,
                sent: 0,
                move_only,
            }))));
        }
        let mut rows = RowStore::default();
        let count = self
            .with_context(async |cx| {
                let mut sink = StoreSink::new(&mut rows, cx);
                let sink: Option<&mut dyn RowSink> = if move_only { None } else { Some(&mut sink) };
                cursor.scroll(cx, direction, sink).await
            })
            .await?;
        let word = if move_only { "MOVE" } else { "FETCH" };
        Ok(Outcome::Next(PortalState::of_rows(rows, format!("{word} {count}"))))
    }

    /// Continues with a FETCH of a cursor that only moves forward.
    pub(in crate::session) fn fetch_forward<'a>(
        &'a mut self,
        fetch: &'a mut Fetch,
        max_rows: Option<u64>,
        sink: &'a mut dyn RowSink,
    ) -> BoxFuture<'a, Result<Step>> {
        Box::pin(async move {
            let mut cursor = Cursor::take(&self.info.objects, &fetch.cursor)?;
            let result = self.fetch_rows(&mut cursor, fetch, max_rows, sink).await;
            cursor.bring_back(&self.info.objects);
            result
        })
    }

    /// Moves a cursor on, and does what the functions of its query require of the session.
    async fn pass(
        &mut self,
        cursor: &mut Cursor,
        max: Option<u64>,
        sink: Option<&mut dyn RowSink>,
    ) -> Result<(u64, Progress)> {
        let info = self.info()?;
        self.ensure_handle()?;
        let (handle, session) = (self.txn.handle.as_mut().expect("ensured above"), &self.entry.handle);
        let mut cx = dispatch::context(&self.node, handle, &info, &session.cancel, &mut self.notices);
        let passed = session.or_interrupt(pin!(cursor.pass(&mut cx, max, sink))).await??;
        session.cancel.check()?;
        info.effects.take().into_iter().try_for_each(|effect| self.apply(effect))?;
        self.adopt_objects();
        Ok(passed)
    }

    async fn fetch_rows(
        &mut self,
        cursor: &mut Cursor,
        fetch: &mut Fetch,
        max_rows: Option<u64>,
        sink: &mut dyn RowSink,
    ) -> Result<Step> {
        let word = if fetch.move_only { "MOVE" } else { "FETCH" };
        let mut allowed = max_rows;
        loop {
            let skipping = fetch.skip > 0;
            let wanted = if skipping { Some(fetch.skip) } else { min(fetch.take, allowed) };
            if wanted == Some(0) {
                let ended = fetch.take == Some(0);
                return Ok(if ended {
                    Step::Done(format!("{word} {}", fetch.sent))
                } else {
                    Step::Suspended
                });
            }
            let hidden = skipping || fetch.move_only;
            let shown: Option<&mut dyn RowSink> = if hidden { None } else { Some(&mut *sink) };
            let (rows, progress) = self.pass(cursor, wanted, shown).await?;
            if skipping {
                fetch.skip -= rows;
            } else {
                fetch.sent += rows;
                fetch.take = fetch.take.map(|n| n - rows);
                allowed = allowed.map(|n| n - rows);
            }
            match progress {
                Progress::Done(_) if wanted.is_none_or(|wanted| rows < wanted) => {
                    return Ok(Step::Done(format!("{word} {}", fetch.sent)));
                }
                Progress::Paused => return Ok(Step::Paused),
                Progress::Done(_) | Progress::Suspended => {}
            }
        }
    }

    pub(super) fn close_cursor(&mut self, name: Option<&str>) -> Result<Outcome> {
        match name {
            Some(name) if self.portals.remove(name) => {
                self.locks().identity.forget_cursor(name);
                done("CLOSE CURSOR")
            }
            Some(name) => Err(no_cursor_error(name)),
            None => {
                self.portals.remove_named();
                done("CLOSE CURSOR ALL")
            }
        }
    }
}

fn min(a: Option<u64>, b: Option<u64>) -> Option<u64> {
    match (a, b) {
        (Some(a), Some(b)) => Some(a.min(b)),
        (one, other) => one.or(other),
    }
}
