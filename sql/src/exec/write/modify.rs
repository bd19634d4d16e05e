//! INSERT, UPDATE and DELETE: rows change in the transaction's buffer, with every check passed.
//!
//! A row is locked before it is changed, and its newest version decides: when it is newer than the
//! statement's snapshot, the WHERE clause is asked again and SET sees the newest row, as PostgreSQL's
//! READ COMMITTED does. Unique keys are locked and probed when the row is written, so that a second
//! inserter waits for the first one; validation at commit stays the truth.
//!
//! - `insert`, `update`: the three commands. `store`: rows and index entries in the buffer.
//! - `first`: subqueries that run before. `targets`: the rows that an UPDATE or DELETE changes, locked. `conflict`: ON CONFLICT.
//! - `merge`: MERGE, which does all three. `members`: partitions and heirs, and rows that move between partitions.
//! - `instead`: changes of a view that its triggers make. `row_check`: what policies and views ask of rows.
//! - `deferrable`: constraints that are checked when all rows have changed, or later.
//! - `copied`: rows of a COPY that triggers want to hear of.
//! - `expressions`: RETURNING and the like, by a query where subqueries stand in them.

mod conflict;
mod copied;
mod deferrable;
mod expressions;
mod first;
mod insert;
mod instead;
mod members;
mod merge;
mod row_check;
mod store;
mod targets;
mod update;

pub(crate) use copied::CopiedRows;
pub(super) use members::hold_members;

use super::referential::Task;
use super::trigger::{Changed, ChangedTable};
use super::{BulkRows, Router, constraint, foreign_key};
use crate::exec::access::deferred::keys::Missing;
use crate::exec::access::{ExecContext, Progress, RowChange, RowSink, Timing};
use crate::exec::batch::GivenRows;
use crate::exec::row::select::project;
use crate::expr::{CallContext, EvalContext};
use crate::plan::{Member, ModifyAction, ModifyPlan, Plan, RowExprs};
use crate::resources::HeldRows;
use crate::table::TableCodec;
use crate::types::Datum;
use crate::words::TriggerTiming;
use crate::{Oid, Result, SqlError, SqlState, txn_error};
use std::collections::VecDeque;
use storage::Ts;

/// Rows between two looks at the size of the write buffer and at the cancel token.
const SPILL_EVERY: u64 = 256;
/// Rows that are read before they are locked and changed together.
const BATCH: usize = 256;

/// Progress of a modification: all rows change in the first call; RETURNING rows then go out.
#[derive(Default)]
pub(crate) struct ModifyState {
    /// Results of the parts before this one, when the statement has several that modify.
    given: Option<GivenRows>,
    done: Option<u64>,
    returning: VecDeque<Vec<Datum>>,
    held: HeldRows,
}

impl ModifyState {
    /// A modification that is one part of a statement.
    pub(super) fn part(given: GivenRows) -> ModifyState {
        ModifyState { given: Some(given), ..ModifyState::default() }
    }
}

/// Everything one modification carries through its functions.
pub(super) struct Change<'e, 'c> {
    pub(super) plan: &'e Plan,
    /// That of the table that the statement names.
    pub(super) statement: &'e ModifyPlan,
    /// That of the table in hand: the same, or `member`'s.
    pub(super) modify: &'e ModifyPlan,
    pub(super) member: Option<&'e Member>,
    router: Router,
    /// The members that may have rows to change.
    to_search: Vec<Oid>,
    pub(super) eval: EvalContext<'e>,
    pub(super) cx: &'e mut ExecContext<'c>,
    pub(super) affected: u64,
    /// Rows are looked for as they are now, not as the statement's snapshot shows them.
    pub(super) sees_latest: bool,
    /// The snapshot that showed them then.
    found_at: Option<Ts>,
    pub(super) given: GivenRows,
    /// Other parts of the statement, or several matches, may reach a row twice: the first change stays.
    pub(super) once: bool,
    /// Rows for a RETURNING that needs a query, which runs at the end.
    pub(super) returned: Vec<Vec<Datum>>,
    /// Foreign keys that point at changed rows.
    pub(super) referenced: Vec<Task>,
    /// Keys that new rows refer to and whose rows were not there: another row of the statement may
    /// still bring them.
    pub(super) missing: Vec<Missing>,
    /// Rows that AFTER triggers wait for.
    pub(super) after: Vec<Changed>,
    /// All rows that have changed, for those that want to see them together.
    pub(super) tables: Vec<ChangedTable>,
    pub(super) returning: VecDeque<Vec<Datum>>,
    /// The memory of the rows that are kept.
    pub(super) held: HeldRows,
    /// Set once many rows have been inserted.
    pub(super) bulk: Option<BulkRows>,
    /// Where this statement's own deferrable checks begin: keys that rows share, rows that may exclude each other.
    since: (u64, usize),
}

pub(crate) async fn run(
    state: &mut ModifyState,
    plan: &Plan,
    modify: &ModifyPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &mut dyn RowSink,
) -> Result<Progress> {
    if state.done.is_none() {
        let info = cx.info;
        cx.txn.write(cx.node, modify.command())?;
        constraint::pin_schema(plan, modify, cx).await?;
        let answered = match &modify.first {
            Some(first) => Some(Box::pin(first::answer(first, plan, params, cx)).await?),
            None => None,
        };
        let params = answered.as_deref().unwrap_or(params);
        let eval = EvalContext { call: CallContext::new(info, &plan.catalog), params };
        let mut change = Change::new(plan, modify, eval, cx);
        change.given = state.given.clone().unwrap_or_default();
        change.once = state.given.is_some();
        if modify.family.as_ref().is_some_and(|family| family.pruning.is_some()) {
            Box::pin(change.hold_searched()).await?;
        }
        change.cx.txn.changing.push(modify.codec.table.oid);
        let made = change.make().await;
        change.cx.txn.changing.pop();
        made.map_err(|error| change.cx.txn.again.passed_on(error))?;
        let Change { affected, returning, held, .. } = change;
        state.done = Some(affected);
        state.returning = returning;
        state.held = held;
    }
    drain(state, modify, max_rows, sink)
}

/// Sends RETURNING rows.
fn drain(
    state: &mut ModifyState,
    modify: &ModifyPlan,
    max_rows: Option<u64>,
    sink: &mut dyn RowSink,
) -> Result<Progress> {
    let mut now = 0;
    while let Some(row) = state.returning.pop_front() {
        sink.row(&row)?;
        now += 1;
        if max_rows == Some(now) {
            return Ok(Progress::Suspended);
        }
        if sink.is_full() {
            return Ok(Progress::Paused);
        }
    }
    Ok(Progress::Done(modify.tag(state.done.unwrap_or(0))))
}

/// A sequence's value as its column's type.
pub(crate) fn integer_of(ty: Oid, value: i64) -> Result<Datum> {
    let overflow =
        |what: &str| SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("{what} out of range"));
    match ty {
        Oid::INT2 => i16::try_from(value).map(Datum::Int2).map_err(|_| overflow("smallint")),
        Oid::INT4 => i32::try_from(value).map(Datum::Int4).map_err(|_| overflow("integer")),
        _ => Ok(Datum::Int8(value)),
    }
}

/// The rows that a SELECT gives to an INSERT.
#[derive(Default)]
struct Collected {
    rows: Vec<Vec<Datum>>,
}

impl RowSink for Collected {
    fn row(&mut self, row: &[Datum]) -> Result<()> {
        self.rows.push(row.to_vec());
        Ok(())
    }

    fn is_full(&self) -> bool {
        self.rows.len() >= BATCH
    }
}

impl<'e, 'c> Change<'e, 'c> {
    pub(super) fn new(
        plan: &'e Plan,
        modify: &'e ModifyPlan,
        eval: EvalContext<'e>,
        cx: &'e mut ExecContext<'c>,
    ) -> Change<'e, 'c> {
        let constraints = &cx.txn.constraints;
        let since = (constraints.shared_from_now(), constraints.excluded.len());
        Change {
            plan,
            statement: modify,
            modify,
            member: None,
            router: Router::default(),
            to_search: vec![],
            eval,
            cx,
            affected: 0,
            sees_latest: false,
            found_at: None,
            given: GivenRows::default(),
            once: false,
            returned: vec![],
            referenced: vec![],
            missing: vec![],
            after: vec![],
            tables: vec![],
            returning: VecDeque::new(),
            held: HeldRows::default(),
            bulk: None,
            since,
        }
    }
}

impl Change<'_, '_> {
    fn codec(&self) -> &TableCodec {
        &self.modify.codec
    }

    async fn make(&mut self) -> Result<()> {
        let modify = self.modify;
        self.statement_triggers(TriggerTiming::Before).await?;
        match &modify.action {
            ModifyAction::Insert { rows, columns, on_conflict } => {
                self.insert(rows, columns, on_conflict.as_ref()).await?;
            }
            ModifyAction::Update { rows, set, sequences } => self.update(rows, set, sequences).await?,
            ModifyAction::Delete { rows } => self.delete(rows).await?,
            ModifyAction::Merge { rows, steps } => Box::pin(self.merge(rows, steps)).await?,
            ModifyAction::Referential => return Err(SqlError::internal("an action without its statement")),
        }
        self.leave();
        self.finish_returning().await?;
        self.end().await
    }

    /// What comes when all rows have changed.
    async fn end(&mut self) -> Result<()> {
        self.settle().await?;
        self.after_rows().await?;
        self.statement_triggers(TriggerTiming::After).await
    }

    /// Counts a row and computes its RETURNING row, `elsewhere` being what came with it from other
    /// tables; a buffer that grew too large goes to the range.
    async fn changed(&mut self, change: RowChange, values: &[Datum], elsewhere: &[Datum]) -> Result<()> {
        self.cx.txn.tally.add(&self.modify.codec, self.cx.info, change);
        self.count(values, elsewhere).await
    }

    /// The same, without the statistics of a table.
    async fn count(&mut self, values: &[Datum], elsewhere: &[Datum]) -> Result<()> {
        self.affected += 1;
        if let Some(returning) = &self.statement.returning {
            self.keep_returned(returning, values, elsewhere)?;
        }
        if self.affected.is_multiple_of(SPILL_EVERY) {
            self.cx.cancel.check()?;
            self.cx.txn.open(self.cx.node).spill_if_needed().await.map_err(txn_error)?;
        }
        Ok(())
    }

    fn keep_returned(&mut self, returning: &RowExprs, values: &[Datum], elsewhere: &[Datum]) -> Result<()> {
        let mut whole = self.written().as_named(values);
        if !elsewhere.is_empty() {
            let whole = whole.to_mut();
            whole.extend_from_slice(elsewhere);
            if let Some(at) = self.statement.shows.table {
                whole[self.statement.codec.width() + at] = Datum::Oid(self.codec().table.oid);
            }
        }
        match returning {
            RowExprs::Compiled(targets) => {
                let mut row = Vec::with_capacity(targets.len());
                project(targets, &self.eval, &whole, &mut row)?;
                self.held.add(&self.cx.node.engine, &row)?;
                self.returning.push_back(row);
            }
            RowExprs::Query { .. } => {
                self.held.add(&self.cx.node.engine, &whole)?;
                self.returned.push(whole.into_owned());
            }
        }
        Ok(())
    }

    /// Looks up the keys that a new or changed row refers to. Those that are not there wait for the
    /// statement's end, or the transaction's.
    async fn check_references(&mut self, old: Option<&[Datum]>, new: &[Datum]) -> Result<()> {
        if self.modify.references.is_empty() {
            return Ok(());
        }
        let missing = foreign_key::check_references(self.modify, &self.eval, self.cx, old, new).await?;
        for missing in missing {
            let key = &missing.reference.key;
            match self.cx.txn.constraints.timing(key.oid, key.deferral()) {
                Timing::Immediate => self.missing.push(missing),
                Timing::Deferred => self.cx.txn.constraints.wait(&self.cx.node.engine, &missing)?,
            }
        }
        Ok(())
    }
}
