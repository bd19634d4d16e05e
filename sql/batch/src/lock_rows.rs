//! Locks the rows of a query in their order, above its joins and its sort and below its limit, as
//! PostgreSQL does: a row that the limit does not reach is not locked.
//!
//! The transaction belongs to the driver of the query, so every lock is a request to it (`requests`). A row that has changed
//! since the snapshot is rechecked as a whole: the query runs once more for the parts that the row was made of, the changed
//! ones in their newest version (PostgreSQL's EvalPlanQual).

use super::column::ColumnReader;
use super::env::QueryEnv;
use super::leaf::{BatchBuilder, PlanColumn};
use super::lower::{Pins, Requery, RowSource};
use super::physical::Planned;
use super::requests::Request;
use bytes::Bytes;
use datafusion::arrow::array::RecordBatch;
use datafusion::execution::SendableRecordBatchStream;
use futures::StreamExt;
use futures::stream::Fuse;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::ColumnMap;
use sql_catalog::ir::{CTID, LockWait, ROW_KEY, RowLock, TABLE_OID};
use sql_catalog::txn_error;
use sql_plan::table::{TableCodec, system_value};
use sql_runtime::access::lock::Taken;
use sql_runtime::access::out_of_line::ValueSource;
use sql_runtime::resources::engine::Threads;
use sql_runtime::resources::error::from_df;
use sql_types::Result;
use sql_types::types::Datum;
use std::sync::Arc;
use txn::Key;

/// The operator's part of the plan.
#[derive(Debug)]
pub(super) struct LockRows {
    pub(super) sources: Vec<RowSource>,
    pub(super) requery: Requery,
    /// The input's columns.
    pub(super) columns: Vec<PlanColumn>,
}

impl LockRows {
    /// The row as it is once its parts are locked; `None`: it is left out.
    async fn locked(&self, env: &Arc<QueryEnv>, values: Vec<Datum>) -> Result<Option<Vec<Datum>>> {
        let mut changed: FxHashMap<usize, (Key, Bytes)> = FxHashMap::default();
        for (at, source) in self.sources.iter().enumerate() {
            let (Some(lock), Some(named)) = (source.lock, &source.table) else { continue };
            let Some(key) = row_key(source, &values) else { continue };
            let table = stored_in(env, source, named, &values)?;
            match env.session.lock(&table, key, lock).await? {
                Taken::Same => {}
                Taken::Gone => return Ok(None),
                Taken::Changed(key, row) => drop(changed.insert(at, (key, row))),
            }
        }
        if changed.is_empty() {
            return Ok(Some(values));
        }
        let mut pins = Pins::default();
        for (at, source) in self.sources.iter().enumerate() {
            pins.insert(source.range, self.part(env, source, &values, changed.remove(&at)).await?);
        }
        self.recheck_row(env, pins).await
    }

    /// What one FROM item gave to a row.
    async fn part(
        &self,
        env: &QueryEnv,
        source: &RowSource,
        values: &[Datum],
        newest: Option<(Key, Bytes)>,
    ) -> Result<Option<FxHashMap<i16, Datum>>> {
        let Some(named) = &source.table else {
            return Ok(Some(
                source.columns.iter().map(|(number, at)| (*number, values[*at].clone())).collect(),
            ));
        };
        if newest.is_some() {
            env.session.node.refresh().await?;
        }
        let latest = newest.is_some().then(|| env.session.node.db.view(env.session.node.db.snapshot_ts()));
        let (key, row) = match newest {
            Some((key, row)) => (key, row),
            None => {
                let Some(key) = row_key(source, values) else { return Ok(None) };
                let Some(row) = env.view.get(&key).await.map_err(txn_error)? else { return Ok(None) };
                (key, row)
            }
        };
        let writer = env.writer(latest.as_ref().unwrap_or(&env.view), &key).await?;
        let table = &*stored_in(env, source, named, values)?;
        let positions: Vec<usize> = table.table.live_columns().map(|c| c.number as usize - 1).collect();
        let mut decoded = vec![Datum::Null; table.width()];
        // Only a row of the snapshot can have pointers.
        ValueSource::View(&env.view).decode(table, (&key, &row), &positions, &mut decoded).await?;
        let shown = ColumnMap::between(&named.table, &table.table)?.up(&decoded);
        let mut part: FxHashMap<i16, Datum> = (1..).zip(shown).collect();
        for number in TABLE_OID..=CTID {
            // Not every table has all of them: a reference to a missing one has been rejected earlier.
            if let Ok(value) = system_value(table, number, &key, writer) {
                part.insert(number, value);
            }
        }
        part.insert(ROW_KEY, Datum::Bytes(Bytes::copy_from_slice(&key)));
        Ok(Some(part))
    }

    async fn recheck_row(&self, env: &Arc<QueryEnv>, pins: Pins) -> Result<Option<Vec<Datum>>> {
        let lowered = self.requery.lower(env.clone(), pins)?;
        let planned = Planned::new(env, &lowered.plan, Threads::One).await?;
        let mut batches = planned.start(env)?;
        while let Some(batch) = batches.next().await? {
            if batch.num_rows() > 0 {
                return read_row(&batch, &lowered.columns, 0).map(Some);
            }
        }
        Ok(None)
    }
}

/// The key of a table's row; `None`: an outer join found none.
fn row_key(source: &RowSource, values: &[Datum]) -> Option<Key> {
    match source.columns.first().map(|(_, at)| &values[*at]) {
        Some(Datum::Bytes(key)) => Some(Key::copy_from_slice(key)),
        _ => None,
    }
}

/// The table that has the row: the one that is named, or a child table.
fn stored_in(
    env: &QueryEnv,
    source: &RowSource,
    named: &Arc<TableCodec>,
    values: &[Datum],
) -> Result<Arc<TableCodec>> {
    match source.columns.get(1).map(|(_, at)| &values[*at]) {
        Some(Datum::Oid(child_table)) => TableCodec::of(&env.catalog, *child_table),
        _ => Ok(named.clone()),
    }
}

fn read_row(batch: &RecordBatch, columns: &[PlanColumn], row: usize) -> Result<Vec<Datum>> {
    let reader =
        |(at, column): (usize, &PlanColumn)| ColumnReader::new(batch.column(at), column.ty.oid)?.get(row);
    columns.iter().enumerate().map(reader).collect()
}

/// The operator at work.
pub(super) struct LockRun {
    input: Fuse<SendableRecordBatchStream>,
    env: Arc<QueryEnv>,
    batch: Option<RecordBatch>,
    /// Next row of the batch.
    at: usize,
    /// Rows from there on whose locks have been prefetched.
    prefetched: usize,
}

impl LockRun {
    pub(super) fn new(input: SendableRecordBatchStream, env: Arc<QueryEnv>) -> LockRun {
        LockRun { input: input.fuse(), env, batch: None, at: 0, prefetched: 0 }
    }

    /// The next rows, locked: `demand` at most.
    pub(super) async fn next(&mut self, work: &LockRows, demand: usize) -> Result<Option<RecordBatch>> {
        let mut builder = BatchBuilder::new(&work.columns);
        let lock = work.sources.iter().find_map(|source| source.lock);
        let lock = lock.filter(|lock| {
            lock.wait != LockWait::SkipLocked && demand > 1 && self.env.session.node.db.needs_refresh()
        });
        while builder.rows() < demand {
            let Some(values) = self.next_row(work).await? else { break };
            if let Some(lock) = lock {
                self.prefetch(work, lock, demand - builder.rows()).await?;
            }
            if let Some(row) = work.locked(&self.env, values).await? {
                builder.push(row.iter())?;
            }
        }
        if let Some(lock) = lock {
            // The other parts of a row that was left out stay unclaimed.
            self.env.session.send_request(|reply| Request::Prefetch { keys: vec![], lock, reply }).await?;
        }
        if builder.rows() == 0 { Ok(None) } else { builder.finish().map(Some) }
    }

    /// Prefetches the locks of the current row and of those behind it, `wanted` rows at most, unless that is done.
    async fn prefetch(&mut self, work: &LockRows, lock: RowLock, wanted: usize) -> Result<()> {
        if let (Some(batch), 0) = (&self.batch, self.prefetched) {
            let is_same = |own: RowLock| (own.strength, own.wait) == (lock.strength, lock.wait);
            let sources: Vec<&RowSource> = work
                .sources
                .iter()
                .filter(|source| source.table.is_some() && source.lock.is_some_and(is_same))
                .collect();
            let mut keys = vec![];
            for row in (self.at - 1..batch.num_rows()).take(wanted.min(txn::MAX_PREFETCH)) {
                let values = read_row(batch, &work.columns, row)?;
                keys.extend(sources.iter().filter_map(|source| row_key(source, &values)));
                self.prefetched += 1;
            }
            self.env.session.send_request(|reply| Request::Prefetch { keys, lock, reply }).await?;
        }
        self.prefetched -= 1;
        Ok(())
    }

    async fn next_row(&mut self, work: &LockRows) -> Result<Option<Vec<Datum>>> {
        loop {
            if let Some(batch) = &self.batch
                && self.at < batch.num_rows()
            {
                self.at += 1;
                return read_row(batch, &work.columns, self.at - 1).map(Some);
            }
            (self.batch, self.at) = (None, 0);
            let Some(batch) = self.input.next().await else { return Ok(None) };
            self.batch = Some(batch.map_err(from_df)?);
        }
    }
}
