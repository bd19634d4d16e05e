//! Rows that a body reads a few at a time: cursors, loops over queries, RETURN QUERY. And what a COMMIT does to them.

use super::super::ending::end_transaction;
use super::statements::{FirstRows, Ready};
use super::{Held, Run};
use sql_catalog::ir::OutputColumn;
use sql_plan::expr::routine::Rows;
use sql_plan::plan::PlanKind;
use sql_runtime::access::cursor::{Back, is_query, only_reads};
use sql_runtime::access::{Cursor, ExecContext, MayEnd};
use sql_state::info::objects::CursorEntry;
use sql_syntax::FetchDirection;
use sql_syntax::plpgsql::program::{Direction, QuerySource, Slot, Target};
use sql_syntax::words::Ending;
use sql_types::types::{Datum, RowShape};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// Rows that a loop reads ahead: at first, and then. They are PostgreSQL's numbers, which the query's functions can observe.
const AHEAD: [usize; 2] = [10, 50];

/// Rows that RETURN QUERY converts at once.
const RESULTS_AT_ONCE: usize = 1024;

impl Run {
    /// Moves a cursor; returns the first row that it passes, and the row count.
    async fn moved(
        &mut self,
        cursor: &mut Cursor,
        (direction, max): (FetchDirection, usize),
        cx: &mut ExecContext<'_>,
    ) -> Result<FirstRows> {
        let mut first = FirstRows { max, ..FirstRows::default() };
        self.fetch_into(cursor, direction, &mut first, cx).await.map(|()| first)
    }

    async fn fetch_into(
        &mut self,
        cursor: &mut Cursor,
        direction: FetchDirection,
        first: &mut FirstRows,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let session = self.body.session.clone();
        let fetched = cursor.fetch(&mut cx.with_info(&session), direction, first).await;
        fetched.map_err(SqlError::without_replanning)?;
        self.body.follow(cx)
    }

    async fn next_rows(
        &mut self,
        cursor: &mut Cursor,
        count: usize,
        cx: &mut ExecContext<'_>,
    ) -> Result<Vec<Vec<Datum>>> {
        Ok(self.moved(cursor, (FetchDirection::Forward(Some(count as i64)), count), cx).await?.rows)
    }

    /// As `moved`, for the cursor of a name; also its columns.
    async fn moved_by_name(
        &mut self,
        name: &str,
        direction: FetchDirection,
        cx: &mut ExecContext<'_>,
    ) -> Result<(FirstRows, Arc<RowShape>)> {
        let mut cursor = Cursor::take(&cx.info.objects, name)?;
        let (moved, shape) = (self.moved(&mut cursor, (direction, 1), cx).await, cursor.shape.clone());
        cursor.bring_back(&cx.info.objects);
        Ok((moved?, shape))
    }

    /// Runs a MOVE, and returns its count.
    async fn rows_moved(
        &mut self,
        name: &str,
        direction: FetchDirection,
        cx: &mut ExecContext<'_>,
    ) -> Result<u64> {
        let cursor = Cursor::take(&cx.info.objects, name)?;
        let in_place = cursor.count_in_place(direction);
        cursor.bring_back(&cx.info.objects);
        match in_place {
            Some(count) => Ok(count as u64),
            None => Ok(self.moved_by_name(name, direction, cx).await?.0.count),
        }
    }

    /// A cursor without a name. What changes or locks rows does all of that before the body continues.
    async fn unnamed(
        &mut self,
        ready: &Ready,
        shape: Arc<RowShape>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Box<Cursor>> {
        let (session, plan) = (self.body.session.clone(), &ready.planned.plan);
        let inner = &mut cx.with_info(&session);
        self.begin(ready, inner).await?;
        let mut cursor =
            Cursor::open(("", shape), (plan.clone(), vec![]), ready.params.clone(), Back::Never, inner);
        if !only_reads(plan) {
            cursor.read_to_end(inner).await?;
        }
        Ok(cursor)
    }

    /// FOR over the rows of a statement.
    pub(super) async fn begin_rows(&mut self, source: QuerySource, cx: &mut ExecContext<'_>) -> Result<()> {
        let ready = self.ready(source, cx).await?;
        let shape = cursor_shape(&ready)?;
        let opened = self.unnamed(&ready, shape.clone(), cx).await;
        let mut cursor = opened.map_err(|error| self.failed(error, &ready))?;
        let rows = self.next_rows(&mut cursor, AHEAD[0], cx).await?;
        ready.count(rows.len() as u64, cx);
        let has_more = rows.len() == AHEAD[0];
        if has_more {
            self.hold(Held::Rows(cursor));
        }
        self.body.machine.begin_rows(Rows { shape, rows }, has_more);
        Ok(())
    }

    /// FOR over a cursor that has just been opened.
    pub(super) fn begin_through(&mut self, variable: Slot, cx: &ExecContext<'_>) -> Result<()> {
        let name = self.cursor_name(variable)?;
        let cursor = Cursor::take(&cx.info.objects, &name)?;
        let shape = cursor.shape.clone();
        cursor.bring_back(&cx.info.objects);
        self.hold(Held::Named(name));
        self.body.machine.begin_rows(Rows { shape, rows: vec![] }, true);
        Ok(())
    }

    /// For the region that is about to begin.
    fn hold(&mut self, held: Held) {
        self.held.push((self.body.machine.depth(), held));
        self.watch();
    }

    /// For the innermost loop. A cursor that has a name is on the row of each iteration.
    pub(super) async fn more_rows(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        let (depth, mut held) =
            self.held.pop().ok_or_else(|| SqlError::internal("a loop without its rows"))?;
        let rows = match &mut held {
            Held::Rows(cursor) => self.next_rows(cursor, AHEAD[1], cx).await,
            Held::Named(name) => self
                .moved_by_name(name, FetchDirection::Forward(Some(1)), cx)
                .await
                .map(|(first, _)| first.rows),
            Held::Savepoint { .. } => Err(SqlError::internal("a loop over a savepoint")),
        };
        self.held.push((depth, held));
        self.body.machine.more_rows(rows?);
        Ok(())
    }

    /// RETURN QUERY, and the last statement of a body in SQL that returns a set.
    pub(super) async fn all_results(&mut self, source: QuerySource, cx: &mut ExecContext<'_>) -> Result<()> {
        let ready = self.ready(source, cx).await?;
        let count = self.keep_results(&ready, cx).await.map_err(|error| self.failed(error, &ready))?;
        ready.count(count, cx);
        self.body.machine.row_count = count;
        self.set_found();
        Ok(())
    }

    async fn keep_results(&mut self, ready: &Ready, cx: &mut ExecContext<'_>) -> Result<u64> {
        let shape = ready.planned.shape.clone().ok_or_else(|| {
            SqlError::new(SqlState::SYNTAX_ERROR, format!("{} query does not return tuples", ready.command()))
        })?;
        self.body.with(cx, |_, env| env.check_results(&shape))?;
        let (mut cursor, mut count, node) = (self.unnamed(ready, shape.clone(), cx).await?, 0, cx.node);
        loop {
            let mut first = FirstRows { max: RESULTS_AT_ONCE, ..FirstRows::default() };
            let forward = FetchDirection::Forward(Some(RESULTS_AT_ONCE as i64));
            // The rows before an error stay results, if a handler catches it.
            let fetched = self.fetch_into(&mut cursor, forward, &mut first, cx).await;
            let rows = first.rows;
            let (read, results, info) = (rows.len(), &mut self.results, cx.info);
            self.body.with(cx, |_, env| {
                rows.into_iter()
                    .try_for_each(|row| results.push(&node.engine, info, [env.row_as_result(&shape, row)?]))
            })?;
            fetched?;
            count += read as u64;
            if read < RESULTS_AT_ONCE {
                return Ok(count);
            }
        }
    }

    pub(super) async fn open(
        &mut self,
        variable: Slot,
        scroll: Option<bool>,
        source: QuerySource,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let given = self.given_name(variable)?;
        match &given {
            Some(name) => cx.info.objects.check_unused(name)?,
            None => self.check_changeable(variable)?,
        }
        let ready = self.ready(source, cx).await?;
        let name = given.unwrap_or_else(|| cx.info.objects.unnamed_cursor());
        cx.info.objects.check_unused(&name)?;
        let (shape, session) = (cursor_shape(&ready)?, self.body.session.clone());
        let opened = self.named((&name, shape), scroll, &ready, &mut cx.with_info(&session)).await;
        let cursor = opened.map_err(|error| self.failed(error, &ready))?;
        let entry = CursorEntry {
            text: ready.text.clone(),
            hold: false,
            binary: false,
            scroll: cursor.is_scrollable(),
            since: cx.info.statement_start,
            state: Some(cursor),
        };
        let columns: Vec<OutputColumn> = ready.planned.plan.columns.clone().unwrap_or_default();
        cx.info.objects.open(&name, entry, columns.into());
        self.body.machine.frame.values[variable] = Datum::text(name);
        self.body.follow(cx)
    }

    async fn named(
        &mut self,
        name: (&str, Arc<RowShape>),
        scroll: Option<bool>,
        ready: &Ready,
        cx: &mut ExecContext<'_>,
    ) -> Result<Box<Cursor>> {
        let plan = &ready.planned.plan;
        if let PlanKind::Denied(error) = &plan.kind {
            return Err(error.clone());
        }
        self.begin(ready, cx).await?;
        let back = if is_query(plan) { Back::of(scroll, plan, Back::Buffered) } else { Back::Buffered };
        let keyed = ready.planned.keyed(&ready.text, cx.info)?;
        let mut cursor = Cursor::open(name, keyed, ready.params.clone(), back, cx);
        if !is_query(plan) {
            cursor.read_to_end(cx).await?;
        }
        Ok(cursor)
    }

    /// FETCH, and MOVE without targets.
    pub(super) async fn fetch(
        &mut self,
        variable: Slot,
        direction: Direction,
        targets: &[Target],
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let name = self.cursor_name(variable)?;
        let mut count = || {
            let given = self
                .body
                .machine
                .operands
                .pop()
                .ok_or_else(|| SqlError::internal("a move without its count"))?;
            match self.body.with(cx, |_, env| env.value_as(given, Oid::INT4))? {
                Datum::Int4(count) => Ok(i64::from(count)),
                _ => Err(SqlError::new(
                    SqlState::NULL_VALUE_NOT_ALLOWED,
                    "relative or absolute cursor position is null",
                )),
            }
        };
        let direction = match direction {
            Direction::Fixed(direction) => direction,
            Direction::Forward => FetchDirection::Forward(Some(count()?)),
            Direction::Backward => FetchDirection::Backward(Some(count()?)),
            Direction::Absolute => FetchDirection::Absolute(count()?),
            Direction::Relative => FetchDirection::Relative(count()?),
        };
        if targets.is_empty() {
            self.body.machine.row_count = self.rows_moved(&name, direction, cx).await?;
            self.set_found();
            return Ok(());
        }
        let (mut first, shape) = self.moved_by_name(&name, direction, cx).await?;
        self.body.machine.row_count = first.count;
        self.set_found();
        self.body.with(cx, |machine, env| machine.put_row(env, targets, &shape, first.rows.pop()))
    }

    fn given_name(&self, variable: Slot) -> Result<Option<String>> {
        let frame = &self.body.machine.frame;
        if frame.types[variable].ty.oid != Oid::REFCURSOR {
            let name = &self.body.routine.program.variables[variable].name;
            let message = format!("variable \"{name}\" must be of type cursor or refcursor");
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        Ok(match &frame.values[variable] {
            Datum::Text(name) => Some(name.to_string()),
            _ => None,
        })
    }

    pub(super) fn cursor_name(&self, variable: Slot) -> Result<String> {
        self.given_name(variable)?.ok_or_else(|| {
            let name = &self.body.routine.program.variables[variable].name;
            SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, format!("cursor variable \"{name}\" is null"))
        })
    }

    /// COMMIT and ROLLBACK.
    pub(super) async fn end_transaction(&mut self, ending: Ending, cx: &mut ExecContext<'_>) -> Result<()> {
        self.read_loops_to_end(cx).await?;
        end_transaction(cx, ending).await?;
        self.body.follow(cx)
    }

    /// Before the transaction may end, here or in a procedure that is called: materializes the remaining rows of the loops.
    pub(super) async fn read_loops_to_end(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        if cx.txn.may_end != MayEnd::Yes {
            return Ok(());
        }
        let session = self.body.session.clone();
        for (_, held) in &mut self.held {
            if let Held::Named(name) = held {
                *held = Held::Rows(Cursor::of_state(cx.info.objects.close(name)?)?);
            }
            if let Held::Rows(cursor) = held {
                cursor.read_to_end(&mut cx.with_info(&session)).await?;
            }
        }
        Ok(())
    }
}

pub(super) fn close(name: &str, cx: &ExecContext<'_>) -> Result<()> {
    cx.info.objects.close(name)?;
    cx.info.locks.identity.forget_cursor(name);
    Ok(())
}

/// The fields of the rows of a statement that is opened as a cursor.
fn cursor_shape(ready: &Ready) -> Result<Arc<RowShape>> {
    match (&ready.planned.shape, &ready.planned.plan.kind) {
        (Some(shape), _) => Ok(shape.clone()),
        (None, PlanKind::Denied(error)) => Err(error.clone()),
        (None, _) => {
            let message = format!("cannot open {} query as cursor", ready.command());
            Err(SqlError::new(SqlState::INVALID_CURSOR_DEFINITION, message))
        }
    }
}
