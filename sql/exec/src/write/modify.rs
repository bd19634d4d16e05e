//! INSERT, UPDATE and DELETE: rows change in the transaction's buffer, with every check passed.
//!
//! A row is locked before it is changed, and its newest version decides: when it is newer than the statement's snapshot, the
//! WHERE clause is rechecked and SET sees the newest row, as PostgreSQL's READ COMMITTED does. Unique keys are locked and
//! probed when the row is written, so that a second inserter waits for the first one; validation at commit remains
//! authoritative.
//!
//! - `insert`, `update`: the three commands. `store`: rows and index entries in the buffer; `out_of_line`: their large values.
//! - `first`: subqueries that run before. `targets`: the rows to change; `row_lock`: their locks and newest versions.
//! - `lock_batches`: locks of rows that other nodes lead, many with one message.
//! - `conflict`: ON CONFLICT. `part`: a modification in a statement with data-modifying CTEs; `pipe`: two that alternate.
//! - `merge`: MERGE, which does all three. `child_tables`: partitions and inheritance children, and rows that move between partitions.
//! - `instead`: changes of a view that its triggers make. `row_check`: what policies and views require of rows.
//! - `deferrable`: constraints that are checked when all rows have changed, or later.
//! - `copied`: rows of a COPY into a table with triggers. `change_log`: what replication slots get.
//! - `expressions`: SET, RETURNING and the like; `steps`: those with subqueries or side effects.

mod change_log;
mod child_tables;
mod conflict;
mod copied;
mod deferrable;
mod expressions;
mod first;
mod insert;
mod instead;
mod lock_batches;
mod merge;
mod out_of_line;
mod part;
mod pipe;
mod row_check;
mod row_lock;
mod steps;
mod store;
mod targets;
mod update;

pub(super) use child_tables::hold_child_tables;
pub use copied::CopiedRows;
pub(super) use part::PartsContext;

use super::after::AfterQueue;
use super::{BulkRows, Router, constraint};
use futures::future::BoxFuture;
use pipe::PipedInsert;
use row_lock::ChangedKeys;
use rustc_hash::FxHashMap;
use sql_batch::GivenRows;
use sql_catalog::ir::SubqueryId;
use sql_catalog::txn_error;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::plan::{ChildTable, ModifyAction, ModifyPlan, Plan, RowExprs};
use sql_plan::table::TableCodec;
use sql_runtime::access::instrument::Measured;
use sql_runtime::access::{ExecContext, Progress, RowChange, RowSink, send_stored};
use sql_runtime::resources::{RowStore, StoreReader};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::time::Instant;
use storage::Ts;
use store::UniqueLock;

/// Rows between two checks of the size of the write buffer and at the cancel token.
const SPILL_EVERY: u64 = 256;
/// Rows that are read ahead of the one that is changed.
const BATCH: usize = 256;

/// Progress of a modification: all rows change in the first call; RETURNING rows then go out.
#[derive(Default)]
pub struct ModifyState {
    done: Option<u64>,
    returning: StoreReader,
}

/// What is happening to the current row.
enum RowAction {
    Insert,
    /// Holds the old row, with the columns of the table that the statement names.
    Update(Vec<Datum>),
    Delete,
}

/// Everything one modification carries through its functions.
pub(super) struct ModifyExecutor<'e, 'c> {
    pub(super) plan: &'e Plan,
    /// That of the table that the statement names.
    pub(super) statement: &'e ModifyPlan,
    /// That of the current table: the same, or `child_table`'s.
    pub(super) modify: &'e ModifyPlan,
    pub(super) child_table: Option<&'e ChildTable>,
    router: Router,
    /// The child tables that may have rows to change.
    to_search: Vec<Oid>,
    pub(super) eval: EvalContext<'e>,
    pub(super) cx: &'e mut ExecContext<'c>,
    pub(super) affected: u64,
    /// Rows are looked for as they are now, not as the statement's snapshot shows them.
    pub(super) sees_latest: bool,
    /// The snapshot that showed them then.
    found_at: Option<Ts>,
    pub(super) given: GivenRows,
    /// The statement has other parts that modify.
    pub(super) is_part: bool,
    /// The part that inserts the RETURNING rows as they come.
    reader: Option<Box<PipedInsert<'e>>>,
    /// The columns that the action of a foreign key sets.
    pub(super) action_sets: Option<&'e [usize]>,
    /// Tracked where both the statement itself and its functions may reach a row a second time.
    changed_keys: Option<ChangedKeys>,
    deferred_locks: Vec<UniqueLock>,
    /// Some row that was found may have out-of-line values. Until then, no change has to look for them.
    may_meet_pointers: bool,
    /// From then on, the committed row that has come with the last lock: it saves a message to its node.
    last_locked: Option<Box<(txn::Key, bytes::Bytes)>>,
    /// The values of uncorrelated subqueries, which run once.
    subqueries: FxHashMap<SubqueryId, Datum>,
    /// Rows for a RETURNING that needs a query, which runs at the end.
    pub(super) returned: RowStore,
    pub(super) after: &'e mut AfterQueue,
    pub(super) returning: RowStore,
    /// Set once many rows have been inserted.
    pub(super) bulk: Option<BulkRows>,
    /// Rows that have failed the filter of the current read, since it was last measured.
    removed: u64,
    /// This is only tracked for a RETURNING with `old`, `new` or `merge_action()`.
    action: RowAction,
    /// The writer of the row that is being changed, if a trigger may read it.
    pub(super) old_xmin: Option<u32>,
    /// The source's values for the row that a MERGE is inserting.
    merge_source: Vec<Datum>,
}

pub fn run<'a>(
    state: &'a mut ModifyState,
    plan: &'a Plan,
    modify: &'a ModifyPlan,
    params: &'a [Datum],
    cx: &'a mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &'a mut dyn RowSink,
) -> BoxFuture<'a, Result<Progress>> {
    Box::pin(async move {
        if state.done.is_none() {
            let all_params = prepare(plan, modify, params, cx).await?;
            let params = all_params.as_deref().unwrap_or(params);
            let eval = EvalContext { call: CallContext::new(cx.info, &plan.catalog), params };
            let mut after = AfterQueue::new(&cx.txn.constraints);
            let mut change = ModifyExecutor::new(plan, modify, eval, cx, &mut after);
            if modify.partition_tree.as_ref().is_some_and(|partition_tree| partition_tree.pruning.is_some()) {
                Box::pin(change.hold_searched()).await?;
            }
            change.cx.txn.changing.push(modify.codec.table.oid);
            let made = match change.execute().await {
                Ok(()) => change.after.fire(plan, change.eval, change.cx).await,
                failed => failed,
            };
            change.cx.txn.changing.pop();
            made.map_err(|error| change.cx.txn.restart.passed_on(error))?;
            let ModifyExecutor { affected, returning, .. } = change;
            state.done = Some(affected);
            state.returning = StoreReader::new(returning);
        }
        let progress = send_stored(&mut state.returning, max_rows, sink)?;
        Ok(progress.unwrap_or_else(|| Progress::Done(modify.tag(state.done.unwrap_or(0)))))
    })
}

/// Pins the table's schema and runs the subqueries that come first; if there are any, the parameters with their results.
async fn prepare(
    plan: &Plan,
    modify: &ModifyPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Option<Vec<Datum>>> {
    cx.txn.write_table(cx.node, &modify.codec.table, modify.command())?;
    constraint::pin_schema(plan, modify, cx).await?;
    let Some(first) = &modify.first else { return Ok(None) };
    Box::pin(first::evaluate(first, plan, params, cx)).await.map(Some)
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

/// An INSERT takes at most this many bytes of rows from its SELECT at once.
const COLLECTED_BYTES: usize = 2 << 20;

/// The rows that a SELECT gives to an INSERT.
struct Collected {
    rows: Vec<Vec<Datum>>,
    max_rows: usize,
    bytes: usize,
}

impl RowSink for Collected {
    fn row(&mut self, row: &[Datum]) -> Result<()> {
        self.bytes += row.iter().map(sql_runtime::resources::bytes_of).sum::<usize>();
        self.rows.push(row.to_vec());
        Ok(())
    }

    fn is_full(&self) -> bool {
        self.rows.len() >= self.max_rows || self.bytes >= COLLECTED_BYTES
    }
}

impl<'e, 'c> ModifyExecutor<'e, 'c> {
    pub(super) fn new(
        plan: &'e Plan,
        modify: &'e ModifyPlan,
        eval: EvalContext<'e>,
        cx: &'e mut ExecContext<'c>,
        after: &'e mut AfterQueue,
    ) -> ModifyExecutor<'e, 'c> {
        ModifyExecutor {
            plan,
            statement: modify,
            modify,
            child_table: None,
            router: Router::default(),
            to_search: vec![],
            eval,
            cx,
            affected: 0,
            sees_latest: false,
            found_at: None,
            given: GivenRows::default(),
            is_part: false,
            reader: None,
            action_sets: None,
            changed_keys: None,
            deferred_locks: vec![],
            may_meet_pointers: false,
            last_locked: None,
            subqueries: FxHashMap::default(),
            returned: RowStore::default(),
            after,
            returning: RowStore::default(),
            bulk: None,
            removed: 0,
            old_xmin: None,
            action: RowAction::Insert,
            merge_source: vec![],
        }
    }
}

impl ModifyExecutor<'_, '_> {
    fn codec(&self) -> &TableCodec {
        &self.modify.codec
    }

    /// Rows to read ahead of the one that is changed.
    fn batch_rows(&self) -> usize {
        if self.batches_locks() { txn::MAX_PREFETCH } else { BATCH }
    }

    fn collector(&self) -> Collected {
        Collected { rows: vec![], max_rows: self.batch_rows(), bytes: 0 }
    }

    async fn execute(&mut self) -> Result<()> {
        let (modify, since) = (self.modify, self.cx.now_if_measured());
        self.report(since, 1);
        self.begin_commands().await?;
        let changed = match &modify.action {
            ModifyAction::Insert { rows, stages, columns, on_conflict } => {
                self.insert(rows, stages, columns, on_conflict.as_ref()).await
            }
            ModifyAction::Update { rows, columns, values } => self.update(rows, columns, values).await,
            ModifyAction::Delete { rows } => self.delete(rows).await,
            ModifyAction::Merge { rows, steps, source, view_presence } => {
                Box::pin(self.merge(rows, steps, source.as_ref(), *view_presence)).await
            }
            ModifyAction::Referential => Err(SqlError::internal("an action without its statement")),
        };
        self.report(since, 0);
        if let Err(error) = changed {
            return Err(Box::pin(self.first_error(error)).await);
        }
        self.leave();
        self.finish_returning().await?;
        self.end_commands().await
    }

    /// Tells the instrument that the statement has begun, or of its RETURNING rows.
    fn report(&mut self, since: Option<Instant>, loops: u64) {
        let rows = if self.statement.returning.is_some() { self.affected } else { 0 };
        self.cx.measure(self.statement, Oid::NONE, since, Measured { loops, rows, ..Measured::default() });
    }

    /// Counts a row and computes its RETURNING row, `elsewhere` being what came with it from other
    /// tables; a buffer that grew too large goes to the range.
    async fn changed(&mut self, change: RowChange, values: &[Datum], elsewhere: &[Datum]) -> Result<()> {
        self.cx.txn.counters.add(&self.modify.codec, self.cx.info, change);
        self.count(values, elsewhere).await
    }

    /// The same, without the statistics of a table.
    async fn count(&mut self, values: &[Datum], elsewhere: &[Datum]) -> Result<()> {
        self.affected += 1;
        if let Some(returning) = &self.statement.returning {
            self.keep_returned(returning, values, elsewhere).await?;
        }
        if self.affected.is_multiple_of(SPILL_EVERY) {
            self.cx.cancel.check()?;
            self.cx.txn.open(self.cx.node).spill_if_needed().await.map_err(txn_error)?;
        }
        Ok(())
    }

    fn note_action(&mut self, action: impl FnOnce(&Self) -> RowAction) {
        if self.statement.shows.versions.is_some() {
            self.action = action(self);
        }
    }

    /// Appends the values of `Shows::versions` to a changed row.
    fn add_versions(&self, row: &mut Vec<Datum>, at: usize) {
        let width = self.statement.codec.width();
        let (has_old, has_new, name, old) = match &self.action {
            RowAction::Insert => (false, true, "INSERT", vec![Datum::Null; width]),
            RowAction::Update(old) => (true, true, "UPDATE", old.clone()),
            RowAction::Delete => (true, false, "DELETE", row[..width].to_vec()),
        };
        row.truncate(width + at);
        row.extend([Datum::Bool(has_old), Datum::Bool(has_new), Datum::text(name)].into_iter().chain(old));
    }

    async fn keep_returned(
        &mut self,
        returning: &RowExprs,
        values: &[Datum],
        elsewhere: &[Datum],
    ) -> Result<()> {
        let mut whole = self.written().as_named(values);
        if !elsewhere.is_empty() {
            let whole = whole.to_mut();
            whole.extend_from_slice(elsewhere);
            if let Some(at) = self.statement.shows.table {
                whole[self.statement.codec.width() + at] = Datum::Oid(self.codec().table.oid);
            }
        }
        if let Some(at) = self.statement.shows.versions {
            self.add_versions(whole.to_mut(), at);
        }
        match returning {
            RowExprs::Compiled(_) | RowExprs::Steps(_) => {
                let row = self.row_values(returning, &whole).await?;
                if let Some(reader) = self.reader.take() {
                    self.pipe(reader, row.clone()).await?;
                }
                self.returning.push(&self.cx.node.engine, self.cx.info, row)
            }
            RowExprs::Query { columns, .. } => {
                let row = columns.iter().map(|at| whole[*at].clone());
                self.returned.push(&self.cx.node.engine, self.cx.info, row)
            }
        }
    }
}
