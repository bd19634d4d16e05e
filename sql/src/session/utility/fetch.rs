//! DECLARE, FETCH, MOVE, CLOSE.

use super::{Outcome, done};
use crate::exec::access::{Progress, RowSink};
use crate::info::opened::no_cursor_error;
use crate::parse::{FetchDirection, SessionStatement, Statement};
use crate::plan::{Plan, PlanContext, PlanKind, prepare_cursor};
use crate::session::cursor::{Counted, Cursor};
use crate::session::lifecycle::{Session, Step};
use crate::session::portals::{Fetch, Format, Formats, Portal, PortalState};
use crate::session::run;
use crate::types::Datum;
use crate::{Oid, Result, SqlError, SqlState, dispatch};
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
        let prepared = self.begin_plan(Arc::new(prepared)).await?;
        let plan = prepared.runs()?;
        if let PlanKind::Denied(error) = &plan.kind {
            return Err(error.clone());
        }
        let (plan, tables) = match self.keyed(statement, types)? {
            Some((plan, tables)) => (plan, tables),
            None => (plan.clone(), vec![]),
        };
        self.locks().identity.place_cursor(name, &tables, None);
        let cursor = Cursor::new(dispatch::start(&plan, params), *scroll == Some(true) || *hold, tables);
        let format = if *binary { Format::Binary } else { Format::Text };
        let portal = Portal {
            columns: prepared.columns.clone(),
            prepared: prepared.clone(),
            formats: Formats(smallvec::smallvec![format]),
            state: PortalState::Cursor(Box::new(cursor)),
            hold: *hold,
            depth: self.txn.savepoints.len(),
            created: self.statement_start,
            spent: Default::default(),
        };
        self.portals.put(name, portal);
        done("DECLARE CURSOR")
    }

    /// The plan of a cursor's query whose rows know their places, if they have any.
    fn keyed(&mut self, statement: &Statement, types: &[Oid]) -> Result<Option<(Arc<Plan>, Vec<Oid>)>> {
        let info = self.info()?;
        let catalog = run::snapshot(self.txn.handle.as_ref().expect("the query has begun")).clone();
        prepare_cursor(&PlanContext { catalog, info }, statement, types)
    }

    pub(super) async fn fetch(
        &mut self,
        name: &str,
        direction: FetchDirection,
        move_only: bool,
    ) -> Result<Outcome> {
        let mut portal = self.portals.take_cursor(name)?;
        let result = self.fetch_from(name, &mut portal, direction, move_only).await;
        self.portals.put(name, portal);
        result
    }

    pub(super) async fn fetch_from(
        &mut self,
        name: &str,
        portal: &mut Portal,
        direction: FetchDirection,
        move_only: bool,
    ) -> Result<Outcome> {
        let PortalState::Cursor(cursor) = &mut portal.state else { return Err(no_cursor_error(name)) };
        if !cursor.scroll {
            let forward = cursor.rows.forward(direction)?;
            return Ok(Outcome::Next(PortalState::Fetch(Box::new(Fetch {
                cursor: name.to_owned(),
                skip: forward.skip,
                take: forward.take,
                sent: 0,
                move_only,
            }))));
        }
        let mut rows = self.with_context(async |cx| cursor.scroll(cx, direction).await).await?;
        let keys = cursor.rows.row().map(|row| cursor.keys(row));
        self.locks().identity.place_cursor(name, &cursor.tables, keys);
        rows.iter_mut().for_each(|row| row.truncate(row.len() - cursor.tables.len()));
        let word = if move_only { "MOVE" } else { "FETCH" };
        let tag = format!("{word} {}", rows.len());
        let rows = if move_only { Vec::new() } else { rows };
        Ok(Outcome::Next(PortalState::Rows { rows: rows.into_iter(), tag }))
    }

    /// Goes on with a FETCH of a cursor that only moves forward.
    pub(in crate::session) async fn fetch_forward(
        &mut self,
        fetch: &mut Fetch,
        max_rows: Option<u64>,
        sink: &mut dyn RowSink,
    ) -> Result<Step> {
        let mut portal = self.portals.take_cursor(&fetch.cursor)?;
        let PortalState::Cursor(cursor) = &mut portal.state else {
            return Err(no_cursor_error(&fetch.cursor));
        };
        let result = self.fetch_rows(cursor, fetch, max_rows, sink).await;
        self.portals.put(&fetch.cursor, portal);
        result
    }

    pub(super) async fn fetch_rows(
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
            let Some(execution) = &mut cursor.execution else {
                return Ok(Step::Done(format!("{word} {}", fetch.sent)));
            };
            let hidden = skipping || fetch.move_only;
            let shown: Option<&mut dyn RowSink> = if hidden { None } else { Some(&mut *sink) };
            let mut counted = Counted { sink: shown, rows: 0, keys: cursor.tables.len(), last: vec![] };
            let progress = self.execute(execution, wanted, &mut counted).await?;
            let rows = counted.rows;
            let ended = matches!(progress, Progress::Done(_)) && wanted.is_none_or(|wanted| rows < wanted);
            let row = Some(&counted.last[..]).filter(|_| !ended);
            if rows > 0 || ended {
                self.locks().identity.place_cursor(&fetch.cursor, &cursor.tables, row);
            }
            cursor.rows.position += rows as usize;
            if skipping {
                fetch.skip -= rows;
            } else {
                fetch.sent += rows;
                fetch.take = fetch.take.map(|n| n - rows);
                allowed = allowed.map(|n| n - rows);
            }
            match progress {
                Progress::Done(_) => cursor.execution = None,
                Progress::Paused => return Ok(Step::Paused),
                Progress::Suspended => {}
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
