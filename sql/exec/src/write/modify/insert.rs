//! INSERT: new rows from values or a query, one by one or in bulk.

use super::RowAction;
use super::lock_batches::Upcoming;
use super::{Collected, ModifyExecutor};
use crate::query::{self, QueryState};
use crate::row::select::{self, SelectState};
use crate::write::after::AfterEvent;
use crate::write::source::column_value;
use crate::write::{BulkRows, constraint};
use sql_catalog::ir::CheckedRow;
use sql_plan::plan::{ColumnSource, ConflictPlan, InsertRows, RowStage};
use sql_runtime::access::newest::Restart;
use sql_runtime::access::{Progress, RowChange};
use sql_syntax::words::TriggerEvent;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use txn::Key;

/// Rows of an INSERT ... SELECT that are written one by one; those behind them go in bulk.
const FEW_ROWS: u64 = 10_000;

impl ModifyExecutor<'_, '_> {
    pub(super) async fn insert(
        &mut self,
        rows: &InsertRows,
        stages: &[RowStage],
        columns: &[(usize, ColumnSource)],
        on_conflict: Option<&ConflictPlan>,
    ) -> Result<()> {
        match rows {
            InsertRows::Values { rows, computed } => {
                let computed = match computed {
                    Some(plan) => self.query_rows(plan, self.given.clone()).await?.pop().unwrap_or_default(),
                    None => vec![],
                };
                if let [only] = &rows[..] {
                    self.insert_single(only, &computed, columns, on_conflict).await?;
                    return self.settle_locks().await;
                }
                for (at, row) in rows.iter().enumerate() {
                    if on_conflict.is_some() && self.batches_locks() {
                        let upcoming = Upcoming::Values { rows: &rows[at..], computed: &computed };
                        Box::pin(self.prefetch_conflicts(upcoming, columns)).await?;
                    }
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
                    let mut batch = self.collector();
                    let params = self.eval.params;
                    let run = select::run(&mut state, self.plan, query, params, self.cx, None, &mut batch);
                    let progress = Box::pin(run).await?;
                    Box::pin(self.insert_batch(batch, stages, columns, on_conflict)).await?;
                    if matches!(progress, Progress::Done(_)) {
                        break;
                    }
                }
            }
            InsertRows::Query(query) => {
                let (mut state, fetch) = (QueryState::Start(self.given.clone()), self.statement.fetch_size());
                loop {
                    let mut batch = self.collector();
                    let params = self.eval.params;
                    let run = query::run(&mut state, (self.plan, query), params, self.cx, fetch, &mut batch);
                    let progress = run.await?;
                    Box::pin(self.insert_batch(batch, stages, columns, on_conflict)).await?;
                    if matches!(progress, Progress::Done(_)) {
                        break;
                    }
                }
            }
        }
        self.settle_locks().await?;
        self.end_bulk().await
    }

    /// Inserts rows of a query.
    async fn insert_batch(
        &mut self,
        batch: Collected,
        stages: &[RowStage],
        columns: &[(usize, ColumnSource)],
        on_conflict: Option<&ConflictPlan>,
    ) -> Result<()> {
        let mut rows = batch.rows.into_iter();
        loop {
            if on_conflict.is_some() && stages.is_empty() && self.batches_locks() {
                Box::pin(self.prefetch_conflicts(Upcoming::Rows(rows.as_slice()), columns)).await?;
            }
            let Some(row) = rows.next() else { break };
            self.insert_staged(row, stages, columns, on_conflict).await?;
        }
        self.settle_locks().await?;
        self.go_on_in_bulk(on_conflict).await
    }

    /// Inserts what the `stages` make of a row.
    pub(super) async fn insert_staged(
        &mut self,
        mut row: Vec<Datum>,
        stages: &[RowStage],
        columns: &[(usize, ColumnSource)],
        on_conflict: Option<&ConflictPlan>,
    ) -> Result<()> {
        for stage in stages {
            if let Some(filter) = &stage.filter
                && !self.holds(filter, &row).await?
            {
                return Ok(());
            }
            row = self.row_values(&stage.values, &row).await?;
        }
        self.insert_row(&row, columns, on_conflict).await
    }

    /// Many rows go in bulk, if nothing needs per-row processing.
    async fn go_on_in_bulk(&mut self, on_conflict: Option<&ConflictPlan>) -> Result<()> {
        if let Some(bulk) = &mut self.bulk {
            let taken = bulk.write_if_full(self.eval.call.catalog, self.cx).await?;
            return taken.map_or(Ok(()), |taken| Err(taken.error));
        }
        let unheard =
            self.modify.returning.is_none() && !self.statement.takes_rows_singly() && !self.checks_written();
        if self.affected >= FEW_ROWS
            && on_conflict.is_none()
            && unheard
            && BulkRows::can_check(&self.modify.codec, self.cx)
        {
            self.bulk = Some(BulkRows::new(&self.cx.node.db));
        }
        Ok(())
    }

    async fn end_bulk(&mut self) -> Result<()> {
        let Some(mut bulk) = self.bulk.take().map(Box::new) else { return Ok(()) };
        if let Some(taken) = Box::pin(bulk.write_rest(self.eval.call.catalog, self.cx)).await? {
            return Err(taken.error);
        }
        self.after.push(&self.cx.node.engine, AfterEvent::CheckBulk(bulk))
    }

    pub(super) async fn source_value(&mut self, source: &ColumnSource, input: &[Datum]) -> Result<Datum> {
        let ColumnSource::Steps(steps) = source else {
            return column_value(self.cx, &self.eval, source, input, input).await;
        };
        let value = Box::pin(self.run_steps(steps, input)).await?.pop();
        value.ok_or_else(|| SqlError::internal("an expression without a value"))
    }

    /// Inserts the only row of a VALUES, whose `given` values are over `input`. As in PostgreSQL, they and the defaults
    /// are evaluated together in the order of the table's columns.
    pub(super) async fn insert_single(
        &mut self,
        given: &[ColumnSource],
        input: &[Datum],
        columns: &[(usize, ColumnSource)],
        on_conflict: Option<&ConflictPlan>,
    ) -> Result<()> {
        let mut values = vec![Datum::Null; self.codec().width()];
        for (column, source) in columns {
            let source = if let ColumnSource::Input(at) = source { &given[*at] } else { source };
            values[*column] = self.source_value(source, input).await?;
        }
        self.insert_values(values, on_conflict).await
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
    pub(super) async fn insert_values(
        &mut self,
        mut values: Vec<Datum>,
        on_conflict: Option<&ConflictPlan>,
    ) -> Result<()> {
        self.cx.txn.restart = Restart::Impossible;
        self.note_action(|_| RowAction::Insert);
        if !self.modify.triggers.is_empty() && self.modify.is_instead() {
            let source = std::mem::take(&mut self.merge_source);
            return Box::pin(self.instead(TriggerEvent::Insert, None, Some(values), &source)).await;
        }
        if self.codec().table.partitioned.is_some() {
            values = self.enter_partition(values).await?;
            if on_conflict.is_some() {
                self.require_identity(self.codec())?;
            }
        }
        if let Some(values) = self.admit_new(CheckedRow::Inserted, values).await? {
            self.store_new(values, on_conflict).await?;
        }
        self.leave();
        Ok(())
    }

    /// A new row as triggers leave it, complete and checked; `None`: one of them left it out.
    pub(super) async fn admit_new(
        &mut self,
        kind: CheckedRow,
        mut values: Vec<Datum>,
    ) -> Result<Option<Vec<Datum>>> {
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
        self.run_calling_checks(&values).await?;
        Ok(Some(values))
    }

    pub(super) async fn new_row_id(&mut self, values: &[Datum]) -> Result<i64> {
        self.cx.node.row_id_for(self.codec(), values, self.eval.call.catalog).await
    }

    async fn store_new(&mut self, values: Vec<Datum>, on_conflict: Option<&ConflictPlan>) -> Result<()> {
        let row_id = self.new_row_id(&values).await?;
        if let Some(bulk) = &mut self.bulk {
            self.affected += 1;
            self.cx.txn.counters.add(&self.modify.codec, self.cx.info, RowChange::Insert);
            let mut row = self.modify.codec.encoder()?;
            row.set_all(&values);
            bulk.switch_to(&self.cx.node.db, self.modify);
            return bulk.gather(self.cx, &self.eval, &values, &mut row, row_id, self.affected);
        }
        let key = Key::from(self.codec().row_key(&values, row_id)?);
        if let Some(on_conflict) = on_conflict
            && let Some(existing) = self.find_conflict(&key, &values, on_conflict).await?
        {
            return Box::pin(self.on_conflict(&values, existing, on_conflict)).await;
        }
        self.write_new(&key, &values).await?;
        self.log_change(None, Some((&key, &values[..])))?;
        self.check_row(CheckedRow::Written, &values).await?;
        self.queue_row(TriggerEvent::Insert, [None, Some(&values)]).await?;
        let elsewhere = if self.merge_source.is_empty() {
            self.xmax(Oid::NONE)
        } else {
            std::mem::take(&mut self.merge_source)
        };
        self.changed(RowChange::Insert, &values, &elsewhere).await
    }

    /// What RETURNING of an INSERT reads behind the row: the transaction that had locked it.
    pub(super) fn xmax(&self, holder: Oid) -> Vec<Datum> {
        let shows = self.statement.shows;
        vec![Datum::Oid(holder); shows.xmax.iter().chain(&shows.table).count()]
    }
}
