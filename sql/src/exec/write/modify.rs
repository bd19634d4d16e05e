//! INSERT, UPDATE and DELETE: rows change in the transaction's buffer, with every check passed.
//!
//! A row is locked before it is changed, and its newest version decides: when it is newer than the
//! statement's snapshot, the WHERE clause is asked again and SET sees the newest row, as PostgreSQL's
//! READ COMMITTED does. Unique keys are locked and probed when the row is written, so that a second
//! inserter waits for the first one; validation at commit stays the truth.
//!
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
mod instead;
mod members;
mod merge;
mod row_check;
mod targets;

pub(crate) use copied::CopiedRows;

use super::referential::Task;
use super::source::column_value;
use super::trigger::{Changed, ChangedTable};
use super::{BulkRows, Router, constraint, foreign_key, shared_key};
use crate::exec::access::deferred::keys::Missing;
use crate::exec::access::lock::{Known, lock_target};
use crate::exec::access::newest::Again;
use crate::exec::access::sequence::fetch_for_row;
use crate::exec::access::{ExecContext, Progress, RowChange, RowSink, Timing};
use crate::exec::batch::{self as relational, BatchState, GivenRows};
use crate::exec::row::select::{self, SelectState, project};
use crate::expr::{CallContext, EvalContext};
use crate::ir::CheckedRow;
use crate::plan::{
    ColumnSource, ConflictPlan, InsertRows, Member, ModifyAction, ModifyPlan, Plan, RowExprs, TargetRows,
};
use crate::resources::HeldRows;
use crate::table::{Entry, IndexCodec, TableCodec, duplicate_key};
use crate::types::Datum;
use crate::words::{TriggerEvent, TriggerTiming};
use crate::{Oid, Result, SqlError, SqlState, txn_error};
use bytes::Bytes;
use std::collections::VecDeque;
use storage::Ts;
use targets::Targets;
use txn::{Key, LockMode, WaitPolicy};

/// Rows of an INSERT ... SELECT that are written one by one; those behind them go in bulk.
const FEW_ROWS: u64 = 10_000;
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

    async fn insert(
        &mut self,
        rows: &InsertRows,
        columns: &[(usize, ColumnSource)],
        on_conflict: Option<&ConflictPlan>,
    ) -> Result<()> {
        match rows {
            InsertRows::Values { rows, computed } => {
                let computed = match computed {
                    Some(plan) => self.query_rows(plan, self.given.clone()).await?.pop().unwrap_or_default(),
                    None => vec![],
                };
                for row in rows {
                    let mut input = Vec::with_capacity(row.len());
                    for source in row {
                        input.push(self.source_value(source, &computed).await?);
                    }
                    self.insert_row(&input, columns, on_conflict).await?;
                }
            }
            InsertRows::Select(query) => {
                let mut state = SelectState::default();
                loop {
                    let mut batch = Collected::default();
                    let params = self.eval.params;
                    let run = select::run(&mut state, self.plan, query, params, self.cx, None, &mut batch);
                    let progress = Box::pin(run).await?;
                    for row in &batch.rows {
                        self.insert_row(row, columns, on_conflict).await?;
                    }
                    self.go_on_in_bulk(on_conflict).await?;
                    if matches!(progress, Progress::Done(_)) {
                        break;
                    }
                }
            }
            InsertRows::Batch(query) => {
                let mut state = BatchState::over(self.given.clone());
                loop {
                    let mut batch = Collected::default();
                    let params = self.eval.params;
                    let run =
                        relational::run(&mut state, self.plan, query, params, self.cx, None, &mut batch);
                    let progress = Box::pin(run).await?;
                    for row in &batch.rows {
                        self.insert_row(row, columns, on_conflict).await?;
                    }
                    self.go_on_in_bulk(on_conflict).await?;
                    if matches!(progress, Progress::Done(_)) {
                        break;
                    }
                }
            }
        }
        self.end_bulk().await
    }

    /// Many rows go in bulk, if nobody wants to hear of each.
    async fn go_on_in_bulk(&mut self, on_conflict: Option<&ConflictPlan>) -> Result<()> {
        if let Some(bulk) = &mut self.bulk {
            let taken = bulk.write_if_full(self.eval.call.catalog, self.cx).await?;
            return taken.map_or(Ok(()), |taken| Err(taken.error));
        }
        let unheard =
            self.modify.returning.is_none() && !self.modify.takes_rows_singly() && !self.checks_written();
        if self.affected >= FEW_ROWS && on_conflict.is_none() && unheard && !self.shares_keys() {
            self.bulk = Some(BulkRows::new(&self.cx.node.db));
        }
        Ok(())
    }

    async fn end_bulk(&mut self) -> Result<()> {
        let Some(bulk) = self.bulk.take() else { return Ok(()) };
        let taken = Box::pin(bulk.finish(self.eval.call.catalog, self.cx)).await?;
        taken.map_or(Ok(()), |taken| Err(taken.error))
    }

    async fn source_value(&self, source: &ColumnSource, input: &[Datum]) -> Result<Datum> {
        column_value(self.cx, &self.eval, source, input, &[]).await
    }

    async fn insert_row(
        &mut self,
        input: &[Datum],
        columns: &[(usize, ColumnSource)],
        on_conflict: Option<&ConflictPlan>,
    ) -> Result<()> {
        let mut values = vec![Datum::Null; self.codec().width()];
        for (column, source) in columns {
            values[*column] = self.source_value(source, input).await?;
        }
        self.insert_values(values, on_conflict).await
    }

    /// Inserts a row of the table that the statement names.
    async fn insert_values(
        &mut self,
        mut values: Vec<Datum>,
        on_conflict: Option<&ConflictPlan>,
    ) -> Result<()> {
        self.cx.txn.again = Again::Impossible;
        if !self.modify.triggers.is_empty() && self.modify.is_instead() {
            return Box::pin(self.instead(TriggerEvent::Insert, None, Some(values), &[])).await;
        }
        if self.codec().table.partitioned.is_some() {
            values = self.enter_partition(values).await?;
        }
        if let Some(values) = self.admit_new(CheckedRow::Inserted, values).await? {
            self.store_new(values, on_conflict).await?;
        }
        self.leave();
        Ok(())
    }

    /// A new row as triggers leave it, complete and checked; `None`: one of them left it out.
    async fn admit_new(&mut self, kind: CheckedRow, mut values: Vec<Datum>) -> Result<Option<Vec<Datum>>> {
        if !self.modify.triggers.is_empty() {
            if self.bulk.is_some() {
                // The partition has got them since the first row.
                return Err(SqlError::schema_changed());
            }
            match self.before_row(TriggerEvent::Insert, None, Some(values)).await? {
                Some(row) => values = row,
                None => return Ok(None),
            }
        }
        self.check_new_row(kind, &mut values).await?;
        constraint::complete_new_row(self.written(), &self.eval, &mut values)?;
        Ok(Some(values))
    }

    async fn new_row_id(&mut self) -> Result<i64> {
        if self.codec().has_row_id() { self.cx.node.next_row_id().await } else { Ok(0) }
    }

    async fn store_new(&mut self, values: Vec<Datum>, on_conflict: Option<&ConflictPlan>) -> Result<()> {
        let row_id = self.new_row_id().await?;
        if let Some(bulk) = &mut self.bulk {
            self.affected += 1;
            self.cx.txn.tally.add(&self.modify.codec, self.cx.info, RowChange::Insert);
            let mut row = self.modify.codec.encoder()?;
            row.set_all(&values);
            bulk.turn_to(&self.cx.node.db, self.modify);
            return bulk.gather(&self.eval, &values, &mut row, row_id, self.affected);
        }
        let key = Key::from(self.codec().row_key(&values, row_id)?);
        if let Some(on_conflict) = on_conflict
            && let Some(existing) = self.find_conflict(&key, &values, on_conflict).await?
        {
            return Box::pin(self.on_conflict(&values, existing, on_conflict)).await;
        }
        self.write_new(&key, &values).await?;
        self.check_row(CheckedRow::Written, &values).await?;
        self.check_references(None, &values).await?;
        self.keep_for_triggers(TriggerEvent::Insert, None, Some(&values))?;
        let xmax = self.xmax(Oid::NONE);
        self.changed(RowChange::Insert, &values, &xmax).await
    }

    /// What RETURNING of an INSERT reads behind the row: the transaction that had locked it.
    fn xmax(&self, holder: Oid) -> Vec<Datum> {
        let shows = self.statement.shows;
        vec![Datum::Oid(holder); shows.xmax.iter().chain(&shows.table).count()]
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

    /// Writes a new row and its index entries; 23505 when a unique key is taken.
    async fn write_new(&mut self, key: &Key, values: &[Datum]) -> Result<()> {
        let mut row = vec![];
        self.codec().encode_row(values, &mut row)?;
        if self.codec().has_row_id() {
            self.cx.txn.open(self.cx.node).put_own(key.clone(), row.into());
        } else {
            self.insert_unique(key.clone(), row, self.codec().table.primary_key).await?;
        }
        for at in 0..self.codec().indexes.len() {
            if let Some(entry) = self.entry(at, values, key)? {
                self.write_entry(at, entry).await?;
                self.admit(at, key, values).await?;
            }
        }
        Ok(())
    }

    fn entry(&self, index: usize, values: &[Datum], key: &[u8]) -> Result<Option<Entry>> {
        let codec = self.codec();
        codec.indexes[index].entry(values, codec.key_suffix(key), &self.eval)
    }

    async fn write_entry(&mut self, index: usize, entry: Entry) -> Result<()> {
        if entry.exclusive && self.codec().indexes[index].is_shared() {
            let codec = &self.modify.codec;
            return Box::pin(shared_key::write(self.cx, codec.table.oid, &codec.indexes[index], entry)).await;
        }
        if entry.exclusive {
            let tag = self.codec().indexes[index].oid;
            return self.insert_unique(entry.key.into(), entry.value, tag).await;
        }
        self.cx.txn.open(self.cx.node).put_own(entry.key.into(), entry.value.into());
        Ok(())
    }

    /// Removes an index entry. Who wants to have its unique key waits: this transaction may roll back.
    async fn free_entry(&mut self, index: usize, entry: Entry) -> Result<()> {
        if entry.exclusive && self.codec().indexes[index].is_shared() {
            return Box::pin(shared_key::free(self.cx, entry)).await;
        }
        let key = Key::from(entry.key);
        if entry.exclusive {
            self.lock_new(&key).await?;
        }
        // An index that is being built may get the entry meanwhile: the row is what others could have changed.
        self.cx.txn.open(self.cx.node).delete_own(key);
        Ok(())
    }

    /// Buffers a key that must be new. It is locked first, so that a concurrent inserter of the same
    /// key is waited for and a taken key is reported here, not at COMMIT.
    async fn insert_unique(&mut self, key: Key, row: Vec<u8>, index: Oid) -> Result<()> {
        if self.lock_new(&key).await?.is_some() {
            let error = duplicate_key(self.eval.call.catalog, self.cx.info.role, index, &key);
            return Err(error.unwrap_or_else(|| SqlError::internal("duplicate key of an unknown index")));
        }
        self.cx.txn.open(self.cx.node).insert(key, row.into(), index.0);
        Ok(())
    }

    /// Locks a key that is about to be written; its newest row, which counts at any isolation level.
    async fn lock_new(&mut self, key: &Key) -> Result<Option<Bytes>> {
        let wait = WaitPolicy::Wait { timeout: self.cx.info.lock_timeout };
        let txn = self.cx.txn.open(self.cx.node);
        if storage::key::is_unlogged(key) {
            // Nobody else writes the tables of a session.
            return txn.get_latest(key).await.map_err(txn_error);
        }
        match txn.lock_row(key, LockMode::Update, wait).await {
            Ok(locked) => self.newest(key, locked).await,
            Err(txn::Error::WriteConflict { .. }) => txn.get_latest(key).await.map_err(txn_error),
            Err(error) => Err(txn_error(error)),
        }
    }

    async fn lock(&mut self, key: &Key, mode: LockMode) -> Result<txn::Locked> {
        let wait = WaitPolicy::Wait { timeout: self.cx.info.lock_timeout };
        lock_target(self.cx, &self.modify.codec.table.name, key, mode, wait, Known::Nothing).await
    }

    /// Locks a row that the statement has read and is about to change.
    async fn lock_seen(&mut self, key: &Key) -> Result<txn::Locked> {
        let wait = WaitPolicy::Wait { timeout: self.cx.info.lock_timeout };
        lock_target(self.cx, &self.modify.codec.table.name, key, self.strength(), wait, Known::Seen).await
    }

    /// Locks a key; its newest row, the transaction's own writes included.
    async fn lock_latest(&mut self, key: &Key) -> Result<Option<Bytes>> {
        // Who only relies on the key goes on: a change of the key locks more.
        let locked = self.lock(key, LockMode::NoKeyUpdate).await?;
        self.newest(key, locked).await
    }

    /// The newest row of a key that was just locked, the transaction's own writes included.
    async fn newest(&mut self, key: &Key, locked: txn::Locked) -> Result<Option<Bytes>> {
        let own = self.cx.txn.open(self.cx.node).written(key).await.map_err(txn_error)?;
        Ok(own.map_or(locked.newest, |own| own.row))
    }

    /// A row whose key columns change, or that goes, is locked against those who rely on the key, too.
    async fn lock_key_of(&mut self, row: &Key) -> Result<()> {
        self.lock(row, LockMode::Update).await.map(drop)
    }

    /// How strongly the rows that are found are locked before anything is known of their change.
    fn strength(&self) -> LockMode {
        match self.statement.action {
            ModifyAction::Update { .. } => LockMode::NoKeyUpdate,
            ModifyAction::Insert { .. }
            | ModifyAction::Delete { .. }
            | ModifyAction::Merge { .. }
            | ModifyAction::Referential => LockMode::Update,
        }
    }

    fn decode(&self, key: &[u8], row: &[u8]) -> Result<Vec<Datum>> {
        let codec = self.codec();
        let mut values = vec![Datum::Null; codec.width()];
        codec.decode(key, row, codec.live_columns(), &mut values)?;
        Ok(values)
    }

    /// Whether this very statement wrote the key already.
    fn wrote(&mut self, key: &Key) -> bool {
        self.cx.txn.open(self.cx.node).wrote_in_statement(key)
    }

    /// 27000 for a row that a BEFORE trigger has changed under the hands of its statement.
    fn check_untouched(&mut self, key: &Key, what: &str) -> Result<()> {
        // What follows a foreign key may come to a row several times.
        if self.sees_latest || !self.wrote(key) {
            return Ok(());
        }
        let message = format!(
            "tuple to be {what} was already modified by an operation triggered by the current command"
        );
        Err(SqlError::new(SqlState::TRIGGERED_DATA_CHANGE_VIOLATION, message).with_hint(
            "Consider using an AFTER trigger instead of a BEFORE trigger to propagate changes to other rows.",
        ))
    }

    pub(super) async fn update(
        &mut self,
        rows: &TargetRows,
        set: &[(usize, crate::expr::Compiled)],
        sequences: &[crate::expr::Compiled],
    ) -> Result<()> {
        let mut targets = Targets::open(self, rows).await?;
        while let Some(batch) = targets.next(self, rows).await? {
            for (key, row) in batch {
                if self.once && self.wrote(&key) {
                    continue;
                }
                self.enter_holder(&key).await?;
                let ((old, elsewhere), named) = (row.split_at(self.codec().width()), self.as_named(&row));
                let mut values = old.to_vec();
                fetch_for_row(self.cx, &self.eval, sequences).await?;
                for (column, expr) in set {
                    values[self.place_of(*column)?] = expr.eval(&self.eval, &named)?;
                }
                self.replace(&key, old, values, elsewhere).await?;
            }
        }
        Ok(())
    }

    /// Deletes a locked row: its values, then what was found with it elsewhere.
    async fn remove(&mut self, key: &Key, mut row: Vec<Datum>) -> Result<()> {
        self.cx.txn.again = Again::Impossible;
        let elsewhere = row.split_off(self.codec().width());
        if !self.modify.triggers.is_empty() {
            if self.modify.is_instead() {
                return Box::pin(self.instead(TriggerEvent::Delete, Some(&row), None, &elsewhere)).await;
            }
            if self.before_row(TriggerEvent::Delete, Some(&row), None).await?.is_none() {
                return Ok(());
            }
            self.check_untouched(key, "deleted")?;
        }
        self.erase(key, &row).await?;
        self.keep_for_triggers(TriggerEvent::Delete, Some(&row), None)?;
        self.changed(RowChange::Delete, &row, &elsewhere).await?;
        self.left_behind(&row, None)
    }

    pub(super) async fn delete(&mut self, rows: &TargetRows) -> Result<()> {
        let mut targets = Targets::open(self, rows).await?;
        while let Some(batch) = targets.next(self, rows).await? {
            for (key, row) in batch {
                if self.once && self.wrote(&key) {
                    continue;
                }
                self.enter_holder(&key).await?;
                self.remove(&key, row).await?;
            }
        }
        Ok(())
    }

    /// Removes a row and its index entries.
    async fn erase(&mut self, key: &Key, old: &[Datum]) -> Result<()> {
        for at in 0..self.codec().indexes.len() {
            if let Some(entry) = self.entry(at, old, key)? {
                self.free_entry(at, entry).await?;
            }
        }
        self.cx.txn.open(self.cx.node).delete(key.clone());
        Ok(())
    }

    /// Writes `values` in place of `old`: only what changed is written again.
    async fn replace(
        &mut self,
        key: &Key,
        old: &[Datum],
        mut values: Vec<Datum>,
        elsewhere: &[Datum],
    ) -> Result<()> {
        self.cx.txn.again = Again::Impossible;
        if !self.modify.triggers.is_empty() {
            if self.modify.is_instead() {
                return Box::pin(self.instead(TriggerEvent::Update, Some(old), Some(values), elsewhere))
                    .await;
            }
            match self.before_row(TriggerEvent::Update, Some(old), Some(values)).await? {
                Some(row) => values = row,
                None => return Ok(()),
            }
            self.check_untouched(key, "updated")?;
        }
        if self.leaves_partition(&mut values)? {
            return Box::pin(self.move_row(key, old, values, elsewhere)).await;
        }
        self.check_new_row(CheckedRow::Updated, &mut values).await?;
        constraint::complete_row(self.written(), &self.eval, &mut values)?;
        let codec = self.codec();
        let new_key = match codec.has_row_id() {
            true => key.clone(),
            false => Key::from(codec.row_key(&values, 0)?),
        };
        if new_key == *key {
            if self.changes_unique(key, old, &values)? {
                self.lock_key_of(key).await?;
            }
            let codec = self.codec();
            let mut row = vec![];
            codec.encode_row(&values, &mut row)?;
            self.cx.txn.open(self.cx.node).put(key.clone(), row.into());
            self.replace_entries(key, old, &values).await?;
        } else {
            self.lock_key_of(key).await?;
            self.erase(key, old).await?;
            self.cx.txn.open(self.cx.node).moved(key.clone(), new_key.clone());
            self.write_new(&new_key, &values).await?;
        }
        self.check_row(CheckedRow::Written, &values).await?;
        self.check_references(Some(old), &values).await?;
        self.keep_for_triggers(TriggerEvent::Update, Some(old), Some(&values))?;
        self.changed(RowChange::Update, &values, elsewhere).await?;
        self.left_behind(old, Some(values))
    }

    /// Whether the change touches a unique key, which foreign keys may refer to.
    fn changes_unique(&self, key: &Key, old: &[Datum], values: &[Datum]) -> Result<bool> {
        let is_key = |index: &IndexCodec| index.unique && !index.is_shared();
        for at in (0..self.codec().indexes.len()).filter(|at| is_key(&self.codec().indexes[*at])) {
            if self.entry(at, old, key)? != self.entry(at, values, key)? {
                return Ok(true);
            }
        }
        Ok(false)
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

    async fn replace_entries(&mut self, key: &Key, old: &[Datum], values: &[Datum]) -> Result<()> {
        for at in 0..self.codec().indexes.len() {
            let (before, after) = (self.entry(at, old, key)?, self.entry(at, values, key)?);
            let stays = before == after;
            if !stays && let Some(before) = before {
                self.free_entry(at, before).await?;
            }
            let Some(after) = after else { continue };
            if !stays {
                self.write_entry(at, after).await?;
            }
            if !stays || self.changes_excluded(at, old, values)? {
                self.admit(at, key, values).await?;
            }
        }
        Ok(())
    }
}
