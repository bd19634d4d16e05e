//! A cursor: a query in progress at the snapshot of its opening, and a position among its rows. It reads no further than it is
//! moved, and keeps rows only to go back to them.

use super::scroll::{CursorRows, Forward, stays};
use super::transaction::OuterStatement;
use super::{ExecContext, Progress, RowSink, Running, StoreSink};
use sql_plan::plan::{Plan, PlanKind};
use sql_state::info::objects::SessionObjects;
use sql_state::info::opened::{CursorState, cannot_run};
use sql_syntax::FetchDirection;
use sql_types::types::{Datum, RowShape};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;
use txn::TableMode;

pub struct Cursor {
    /// Empty for that of a loop.
    name: String,
    /// The fields of its rows.
    pub shape: Arc<RowShape>,
    plan: Arc<Plan>,
    params: Vec<Datum>,
    /// Tables whose rows' keys follow the columns of each row.
    tables: Vec<Oid>,
    state: CursorExecution,
    /// `None` once no row will be read any more.
    snapshot: Option<OuterStatement>,
    back: Back,
    /// Whether `rows` has all that were read; otherwise only its position counts.
    keeps: bool,
    rows: CursorRows,
}

enum CursorExecution {
    Running(Box<dyn Running>),
    Done,
    Failed,
}

/// How a cursor gets to rows that it has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Back {
    Never,
    /// It keeps them.
    Buffered,
    /// It reads them again, and keeps them from then on.
    Restart,
}

impl Back {
    /// For SCROLL, NO SCROLL or neither. With neither, only rows that come in the order of their keys can be read again: others
    /// are kept if they are sorted or a LIMIT bounds them, or go `otherwise`.
    pub fn of(scroll: Option<bool>, plan: &Plan, otherwise: Back) -> Back {
        match (scroll, &plan.kind) {
            (Some(true), _) => Back::Buffered,
            (Some(false), _) => Back::Never,
            _ if !only_reads(plan) => Back::Never,
            (None, PlanKind::Select(_) | PlanKind::PartitionTree(_)) => Back::Restart,
            (None, PlanKind::Query(plan))
                if plan.query.limit.is_some() || !plan.query.order_by.is_empty() =>
            {
                Back::Buffered
            }
            (None, _) => otherwise,
        }
    }
}

/// Whether a plan is of a query that changes and locks nothing.
pub fn only_reads(plan: &Plan) -> bool {
    is_query(plan) && plan.locks.tables.iter().all(|table| table.mode == TableMode::AccessShare)
}

/// Whether a plan may stop before its last row.
pub fn is_query(plan: &Plan) -> bool {
    matches!(
        plan.kind,
        PlanKind::Select(_) | PlanKind::PartitionTree(_) | PlanKind::Query(_) | PlanKind::Call(_)
    )
}

impl Cursor {
    /// At the snapshot of the running statement. `tables`: those whose keys the plan adds.
    pub fn open(
        (name, shape): (&str, Arc<RowShape>),
        (plan, tables): (Arc<Plan>, Vec<Oid>),
        params: Vec<Datum>,
        back: Back,
        cx: &mut ExecContext<'_>,
    ) -> Box<Cursor> {
        cx.txn.ensure_statement(cx.node);
        let cursor = Cursor {
            name: name.to_owned(),
            shape,
            state: CursorExecution::Running(cx.runner.start(&plan, params.clone())),
            plan,
            params,
            tables,
            snapshot: Some(cx.txn.outer_statement()),
            back,
            keeps: back == Back::Buffered,
            rows: CursorRows::default(),
        };
        cursor.place(cx, None);
        Box::new(cursor)
    }

    /// Takes the cursor of a name from the session; `bring_back` has to follow.
    pub fn take(objects: &SessionObjects, name: &str) -> Result<Box<Cursor>> {
        Cursor::of_state(objects.take_cursor(name)?)
    }

    pub fn of_state(state: CursorState) -> Result<Box<Cursor>> {
        state.downcast().map_err(|_| SqlError::internal("a cursor that is none"))
    }

    pub fn bring_back(self: Box<Cursor>, objects: &SessionObjects) {
        objects.return_cursor(&self.name.clone(), self);
    }

    pub fn is_scrollable(&self) -> bool {
        self.back != Back::Never
    }

    /// From its first row on it keeps what it reads, to outlive its transaction.
    pub fn hold(&mut self) {
        self.keeps = true;
    }

    /// Records the current row for WHERE CURRENT OF.
    fn place(&self, cx: &ExecContext<'_>, row: Option<&[Datum]>) {
        if !self.name.is_empty() {
            let keys = row.map(|row| &row[row.len() - self.tables.len()..]);
            cx.info.locks.identity.place_cursor(&self.name, &self.tables, keys);
        }
    }

    /// Returns the count of `MOVE 0`, which reads no row, or `None` for another move.
    pub fn count_in_place(&self, direction: FetchDirection) -> Option<usize> {
        stays(direction).then(|| usize::from(self.rows.is_on_row()))
    }

    /// What a move is to `pass`; `None`: it is one to `scroll`. 55000 for one that it cannot make.
    pub fn passes(&self, direction: FetchDirection) -> Result<Option<Forward>> {
        match self.rows.forward(direction) {
            Err(rejected) if self.back == Back::Never => Err(rejected),
            forward => Ok(forward.ok().filter(|_| !self.keeps)),
        }
    }

    /// Moves on by `max` rows at most, which go to the sink if there is one; their count.
    pub async fn pass(
        &mut self,
        cx: &mut ExecContext<'_>,
        max: Option<u64>,
        sink: Option<&mut dyn RowSink>,
    ) -> Result<(u64, Progress)> {
        let was_behind = matches!(self.state, CursorExecution::Done) && self.rows.is_behind;
        let mut passed = Passed { sink, rows: 0, keys: self.tables.len(), last: vec![] };
        let progress = self.read(cx, max, &mut passed).await?;
        let is_behind = matches!(progress, Progress::Done(_)) && max.is_none_or(|max| passed.rows < max);
        if passed.rows > 0 || is_behind {
            self.place(cx, (!is_behind).then_some(&passed.last[..]));
        }
        self.rows.position += passed.rows as usize + usize::from(is_behind && !was_behind);
        self.rows.is_behind = is_behind;
        Ok((passed.rows, progress))
    }

    /// Moves among the buffered rows, and counts those that it passes. They go to the sink, which is never full.
    pub async fn scroll(
        &mut self,
        cx: &mut ExecContext<'_>,
        direction: FetchDirection,
        sink: Option<&mut dyn RowSink>,
    ) -> Result<usize> {
        if !self.keeps && !matches!(self.state, CursorExecution::Failed) {
            self.state = CursorExecution::Running(cx.runner.start(&self.plan, self.params.clone()));
            self.keeps = true;
        }
        self.fill(cx, self.rows.needed(direction).max(self.rows.position)).await?;
        let passage = self.rows.scroll(direction);
        let count = passage.rows.len();
        if let Some(sink) = sink {
            for at in passage {
                cx.cancel.check()?;
                if let Some(row) = self.rows.stored.get(at)? {
                    sink.row(&row[..row.len() - self.tables.len()])?;
                }
            }
        }
        let keys = self.rows.row()?.map(|row| row[row.len() - self.tables.len()..].to_vec());
        self.place(cx, keys.as_deref());
        Ok(count)
    }

    /// Any move; its rows go to a sink that is never full.
    pub async fn fetch(
        &mut self,
        cx: &mut ExecContext<'_>,
        direction: FetchDirection,
        sink: &mut dyn RowSink,
    ) -> Result<()> {
        let Some(Forward { skip, take }) = self.passes(direction)? else {
            return self.scroll(cx, direction, Some(sink)).await.map(drop);
        };
        if skip > 0 {
            self.pass(cx, Some(skip), None).await?;
        }
        if take == Some(0) {
            return Ok(());
        }
        self.pass(cx, take, Some(sink)).await.map(drop)
    }

    /// Reads all rows that are left, and keeps them. One that has buffered none so far can only go forward from here.
    pub async fn read_to_end(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        if !std::mem::replace(&mut self.keeps, true) {
            (self.rows.position, self.back) = (0, Back::Never);
        }
        self.fill(cx, usize::MAX).await
    }

    /// Reads until so many rows are buffered, or there are no more.
    async fn fill(&mut self, cx: &mut ExecContext<'_>, count: usize) -> Result<()> {
        let mut rows = std::mem::take(&mut self.rows);
        let mut read = Ok(Progress::Paused);
        while rows.count() < count && matches!(read, Ok(Progress::Paused | Progress::Suspended)) {
            let wanted = u64::try_from(count - rows.count()).ok().filter(|_| count != usize::MAX);
            let mut sink = StoreSink::new(&mut rows.stored.store, cx);
            read = self.read(cx, wanted, &mut sink).await;
        }
        self.rows = rows;
        read.map(drop)
    }

    /// One call of the query, at its snapshot.
    async fn read(
        &mut self,
        cx: &mut ExecContext<'_>,
        max: Option<u64>,
        sink: &mut dyn RowSink,
    ) -> Result<Progress> {
        let mut running = match std::mem::replace(&mut self.state, CursorExecution::Failed) {
            CursorExecution::Running(running) => running,
            CursorExecution::Failed => return Err(cannot_run(&self.name)),
            CursorExecution::Done => {
                self.state = CursorExecution::Done;
                return Ok(Progress::Done(String::new()));
            }
        };
        let around = cx.txn.outer_statement();
        if let Some(own) = self.snapshot.take() {
            cx.txn.resume(own);
        }
        let progress = running.go_on(cx, max, sink).await;
        let is_done = matches!(progress, Ok(Progress::Done(_)));
        self.snapshot =
            (!is_done || self.back == Back::Restart && !self.keeps).then(|| cx.txn.outer_statement());
        cx.txn.resume(around);
        if progress.is_ok() {
            self.state = if is_done { CursorExecution::Done } else { CursorExecution::Running(running) };
        }
        progress
    }
}

/// Counts the rows that pass through, or discards them. Strips the keys that follow their columns.
struct Passed<'a> {
    sink: Option<&'a mut dyn RowSink>,
    rows: u64,
    /// How many keys there are, and those of the last row.
    keys: usize,
    last: Vec<Datum>,
}

impl RowSink for Passed<'_> {
    fn row(&mut self, row: &[Datum]) -> Result<()> {
        self.rows += 1;
        let (row, keys) = row.split_at(row.len() - self.keys);
        self.last = keys.to_vec();
        match &mut self.sink {
            Some(sink) => sink.row(row),
            None => Ok(()),
        }
    }

    fn is_full(&self) -> bool {
        self.sink.as_ref().is_some_and(|sink| sink.is_full())
    }
}
