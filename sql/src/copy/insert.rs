//! Rows of a COPY into its table: every check of an INSERT, many rows at a time.
//!
//! A row is completed (defaults, generated columns), filtered and checked when it comes, and gathered with
//! its line (`sql_exec::write::bulk`). Duplicates and missing referenced rows are found when many have come.

use super::context::at_line;
use super::lenient::Leniency;
use super::plan::CopyPlan;
use super::stored::{Stored, stored_columns};
use sql_exec::write::constraint::{self, Written};
use sql_exec::write::source::column_value;
use sql_exec::write::{BulkRows, CopiedRows, Router, Taken};
use sql_plan::expr::{CallContext, DomainRules, EvalContext};
use sql_plan::plan::{ColumnSource, ModifyAction, ModifyPlan, PlanKind};
use sql_plan::table::RowEncoder;
use sql_runtime::access::{ExecContext, RowChange};
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};
use std::sync::Arc;

/// PostgreSQL writes rows, and so meets duplicates, after this many rows or bytes of input.
const POSTGRES_ROWS: usize = 1000;
const POSTGRES_BYTES: usize = 65_535;

pub(super) struct BulkInsert {
    plan: Arc<CopyPlan>,
    /// By copied column: those that are read straight into the stored row.
    pub(super) stored: Vec<Option<Stored>>,
    /// Positions of the columns that are stored by their values.
    by_value: Vec<usize>,
    /// The current row, one slot per column of the table. A non-null placeholder represents the value of a column that is read
    /// straight into the row.
    values: Vec<Datum>,
    /// From the first row on.
    rows: Option<BulkRows>,
    /// Whether triggers or constraints need the rows one at a time. `heard` then takes the place of `rows`.
    pub(super) takes_rows_singly: bool,
    heard: CopiedRows,
    /// The copied columns that get their default in the current row.
    pub(super) defaulted: Vec<usize>,
    router: Router,
    written: PostgresBatches,
}

/// How far a row has been read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Read<'r> {
    /// The input has all values.
    Values,
    /// Those of `BulkInsert::stored` are in the stored row instead.
    Stored,
    /// As the previous variant, but one of those columns violates NOT NULL.
    Lacking,
    /// As `Stored`, and this is the finished row.
    Encoded(&'r [u8]),
}

/// Which rows PostgreSQL would have written when an error ends the COPY.
#[derive(Default)]
struct PostgresBatches {
    rows: usize,
    bytes: usize,
    /// The last line of the last full batch.
    line: u64,
}

impl PostgresBatches {
    fn add(&mut self, line: u64, bytes: usize) {
        self.rows += 1;
        self.bytes += bytes;
        if self.rows >= POSTGRES_ROWS || self.bytes >= POSTGRES_BYTES {
            *self = PostgresBatches { line, ..PostgresBatches::default() };
        }
    }
}

impl BulkInsert {
    pub(super) fn new(plan: Arc<CopyPlan>) -> Result<BulkInsert> {
        let modify = modify_of(&plan)?;
        let stored = stored_columns(&plan, modify);
        let mut values = vec![Datum::Null; modify.codec.width()];
        stored.iter().flatten().for_each(|stored| values[stored.column] = Datum::Bool(true));
        let is_stored = |column: &usize| stored.iter().flatten().any(|stored| stored.column == *column);
        Ok(BulkInsert {
            by_value: (0..values.len()).filter(|column| !is_stored(column)).collect(),
            values,
            stored,
            rows: None,
            takes_rows_singly: modify.takes_rows_singly()
                || plan.leniency.as_ref().is_some_and(Leniency::runs_statements),
            defaulted: vec![],
            heard: CopiedRows::default(),
            router: Router::default(),
            written: PostgresBatches::default(),
            plan,
        })
    }

    /// Gives up the bulk path if it cannot check the table's unique keys in this transaction. Call it before the first row.
    pub(super) fn choose_path(&mut self, cx: &ExecContext<'_>) -> Result<()> {
        if !BulkRows::can_check(&modify_of(&self.plan)?.codec, cx) {
            self.takes_rows_singly = true;
            self.stored.fill(None);
        }
        Ok(())
    }

    /// Completes, filters, checks and gathers one row; `false`: WHERE keeps it out. `bytes` is the length of
    /// its input.
    pub(super) async fn add(
        &mut self,
        cx: &mut ExecContext<'_>,
        eval: &EvalContext<'_>,
        (read, input, row): (Read<'_>, &mut [Datum], &mut RowEncoder<'_>),
        line: u64,
        bytes: usize,
    ) -> Result<bool> {
        let modify = modify_of(&self.plan)?;
        let ModifyAction::Insert { columns, .. } = &modify.action else { return Err(not_an_insert()) };
        for (column, source) in columns {
            let source = match (&self.plan.leniency, source) {
                (Some(leniency), ColumnSource::Input(i)) if self.defaulted.contains(i) => {
                    leniency.defaults[*i].as_ref().unwrap_or(source)
                }
                _ => source,
            };
            self.values[*column] = match source {
                ColumnSource::Input(i) if read != Read::Values && self.stored[*i].is_some() => continue,
                ColumnSource::Input(i) => {
                    let value = std::mem::replace(&mut input[*i], Datum::Null);
                    if let Some(domain) = self.plan.columns[*i].domain {
                        DomainRules::of(eval.call.catalog, domain)?.check(eval, &value)?;
                    }
                    value
                }
                ColumnSource::Steps(_) => {
                    Box::pin(self.heard.default_value(&self.plan.plan, modify, eval, source, cx)).await?
                }
                source => column_value(cx, eval, source, &[], &[]).await?,
            };
        }
        if let Some(filter) = &self.plan.filter
            && !filter.passes(eval, &self.values)?
        {
            return Ok(false);
        }
        if self.takes_rows_singly {
            let values = self.values.clone();
            return self.heard.add(&self.plan.plan, modify, eval, values, cx).await;
        }
        if modify.partition_tree.is_some() {
            self.add_to_partition(cx, eval, line).await?;
            self.written.add(line, bytes);
            return Ok(true);
        }
        if read == Read::Lacking {
            return Err(SqlError::new(SqlState::NOT_NULL_VIOLATION, "a stored column is null"));
        }
        constraint::complete_new_row(modify.into(), eval, &mut self.values)?;
        let row_id = cx.node.row_id_for(&modify.codec, &self.values, eval.call.catalog).await?;
        match read {
            Read::Values => row.set_all(&self.values),
            Read::Encoded(_) => {}
            Read::Stored | Read::Lacking => {
                self.by_value.iter().for_each(|column| row.set(*column, &self.values[*column]))
            }
        }
        let rows = self.rows.get_or_insert_with(|| BulkRows::new(&cx.node.db));
        rows.switch_to(&cx.node.db, modify);
        match read {
            Read::Encoded(row) => rows.gather_encoded(cx, eval, &self.values, row, row_id, line)?,
            _ => rows.gather(cx, eval, &self.values, row, row_id, line)?,
        }
        cx.txn.counters.add(&modify.codec, cx.info, RowChange::Insert);
        self.written.add(line, bytes);
        Ok(true)
    }

    /// Checks and gathers the current row as one of the partition that takes it.
    async fn add_to_partition(
        &mut self,
        cx: &mut ExecContext<'_>,
        eval: &EvalContext<'_>,
        line: u64,
    ) -> Result<()> {
        let (statement, mut eval) = (modify_of(&self.plan)?, *eval);
        let child_table = self.router.route(statement, &mut eval, &self.values, cx).await?;
        let (modify, mut reordered) = (&child_table.plan, None);
        if !modify.triggers.is_empty() || !modify.calling_checks.is_empty() {
            // It has got them since the first row.
            return Err(SqlError::schema_changed().without_replanning());
        }
        let values = match child_table.columns.is_same() {
            true => &mut self.values,
            false => reordered.insert(child_table.columns.down(self.values.clone())),
        };
        constraint::complete_new_row(Written { statement, child_table: Some(child_table) }, &eval, values)?;
        let row_id = cx.node.row_id_for(&modify.codec, values, eval.call.catalog).await?;
        let mut row = modify.codec.encoder()?;
        row.set_all(values);
        let rows = self.rows.get_or_insert_with(|| BulkRows::new(&cx.node.db));
        rows.switch_to(&cx.node.db, modify);
        cx.txn.counters.add(&modify.codec, cx.info, RowChange::Insert);
        rows.gather(cx, &eval, values, &mut row, row_id, line)
    }

    /// Writes what has been gathered, if it is enough.
    pub(super) async fn write_if_full(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        let Some(rows) = &mut self.rows else { return Ok(()) };
        let taken = rows.write_if_full(self.router.catalog(&self.plan.plan), cx).await?;
        taken.map_or(Ok(()), |taken| Err(self.at_its_line(taken)))
    }

    /// After the last row: everything is written, and what it refers to is there.
    pub(super) async fn finish(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        let (plan, modify) = (&self.plan.plan, modify_of(&self.plan)?);
        if self.takes_rows_singly {
            let info = cx.info.clone();
            let eval = EvalContext { call: CallContext::new(&info, &plan.catalog), params: &[] };
            return self.heard.finish(plan, modify, &eval, cx).await;
        }
        let Some(rows) = self.rows.take() else { return Ok(()) };
        let taken = rows.finish(self.router.catalog(plan), cx).await?;
        taken.map_or(Ok(()), |taken| Err(self.at_its_line(taken)))
    }

    /// The input has an error: a duplicate among the rows that PostgreSQL would have written by then comes
    /// first.
    pub(super) async fn or_duplicate(&mut self, cx: &mut ExecContext<'_>, error: SqlError) -> SqlError {
        let Some(rows) = &mut self.rows else { return error };
        let taken = rows.first_taken(self.router.catalog(&self.plan.plan), cx, self.written.line).await;
        match taken {
            Ok(Some(taken)) => self.at_its_line(taken),
            _ => error,
        }
    }

    fn at_its_line(&self, taken: Taken) -> SqlError {
        at_line(taken.error, &self.plan.table, taken.mark)
    }
}

pub(super) fn modify_of(plan: &CopyPlan) -> Result<&ModifyPlan> {
    match &plan.plan.kind {
        PlanKind::Modify(modify) => Ok(modify),
        _ => Err(not_an_insert()),
    }
}

fn not_an_insert() -> SqlError {
    SqlError::internal("COPY FROM without insertion")
}
