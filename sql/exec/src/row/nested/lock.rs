//! Row locks, above the sort and below the limit: a row that the limit does not reach is not locked.
//!
//! A joined row with a part that has changed since the snapshot is checked again as a whole, with that part in its newest version
//! and the others as they were found (PostgreSQL's EvalPlanQual).

use super::join::{clear, put};
use super::scan::{set_writer, stored_tuple};
use super::{Found, Row, Search, Stop};
use rustc_hash::FxHashSet;
use sql_catalog::ir::{ROW_KEY, RowLock, TABLE_OID};
use sql_plan::plan::{NestedQuery, NestedSource, NestedTable, StepKind};
use sql_runtime::access::child_tables;
use sql_runtime::access::lock::{Taken, prefetch_selected, prefetch_window, take_selected};
use sql_types::SqlError;
use sql_types::types::Datum;
use txn::Key;

impl Search<'_, '_> {
    /// The row as it is once its parts are locked; `None`: it is left out. `wanted` rows are locked next, this one and then
    /// those of `later`.
    pub(super) async fn locked(
        &mut self,
        query: &NestedQuery,
        row: Row,
        later: &[Row],
        wanted: u64,
    ) -> Found<Option<Row>> {
        match query.steps.iter().filter(|step| step.lock.is_some()).count() {
            0 => Ok(Some(row)),
            // A row that is left out would leave prefetched locks on its other parts.
            1 => Box::pin(self.lock(query, row, later, wanted)).await,
            _ => Box::pin(self.lock(query, row, &[], wanted)).await,
        }
    }

    async fn lock(
        &mut self,
        query: &NestedQuery,
        mut row: Row,
        later: &[Row],
        wanted: u64,
    ) -> Found<Option<Row>> {
        // The batch executor might pick other rows than those that are locked now.
        self.budget = f64::INFINITY;
        let mut has_changed = false;
        for step in &query.steps {
            let Some(lock) = &step.lock else { continue };
            let Some(key) = key_of(&step.table, &row) else { continue };
            let child_table;
            let read =
                match (&step.table.source, step.table.place_of(TABLE_OID).map(|at| &row[step.table.at + at]))
                {
                    (NestedSource::Stored(read), _) => read,
                    (NestedSource::PartitionTree(tree), Some(Datum::Oid(oid))) => {
                        // A table is locked before its rows are.
                        let entered = std::mem::take(&mut self.child_tables);
                        child_tables::enter(self.cx, self.call.catalog, &entered)
                            .await
                            .map_err(Stop::Fatal)?;
                        child_table = tree.child_table(*oid, self.call.catalog)?;
                        &child_table.read
                    }
                    _ => return Err(SqlError::internal("a lock on a row of no table").into()),
                };
            self.prefetch(&step.table, lock, &key, later, wanted).await?;
            match take_selected(self.cx, &read.codec, &key, lock).await? {
                Taken::Same => {}
                Taken::Gone => return Ok(None),
                Taken::Changed(key, bytes) => {
                    let mut values = vec![Datum::Null; read.codec.width()];
                    read.codec.decode(&key, &bytes, &read.wanted, &mut values)?;
                    let mut tuple = stored_tuple((&step.table, read), &key, &mut values)?;
                    if step.table.shows_writer() {
                        let node = self.cx.node;
                        node.refresh().await?;
                        set_writer(
                            &step.table,
                            &mut tuple,
                            &node.db.view(node.db.snapshot_ts()),
                            self.call.session,
                        )
                        .await?;
                    }
                    put(&step.table, tuple, &mut row);
                    has_changed = true;
                }
            }
        }
        if has_changed { self.recheck(query, row).await } else { Ok(Some(row)) }
    }

    async fn prefetch(
        &mut self,
        table: &NestedTable,
        lock: &RowLock,
        key: &Key,
        later: &[Row],
        wanted: u64,
    ) -> Found<()> {
        let Some(window) = prefetch_window(self.cx, lock, key) else { return Ok(()) };
        let others = later.iter().filter_map(|row| key_of(table, row));
        let keys = std::iter::once(key.clone()).chain(others).take(wanted.min(window as u64) as usize);
        let mut seen = FxHashSet::default();
        Ok(prefetch_selected(self.cx, lock, keys.filter(|key| seen.insert(key.clone())).collect()).await?)
    }

    async fn recheck(&mut self, query: &NestedQuery, mut row: Row) -> Found<Option<Row>> {
        row.truncate(query.width);
        for step in &query.steps {
            let matches = self.passes(step.recheck.as_ref(), &row)?;
            if !matches {
                clear(&step.table, &mut row);
            }
            if !(matches || step.kind == StepKind::Left) || !self.passes(step.after.as_ref(), &row)? {
                return Ok(None);
            }
        }
        let mut rows = self.passing(query, vec![row]).await?;
        if let Some(row) = rows.first_mut()
            && !self.passes_pinned(query, row).await?
        {
            return Ok(None);
        }
        if !query.defers_inner {
            self.eval_subplans(&query.inner, &mut rows).await?;
        }
        Ok(rows.pop())
    }
}

/// The key of a table's row; `None`: an outer join found none.
fn key_of(table: &NestedTable, row: &Row) -> Option<Key> {
    match &row[table.at + table.place_of(ROW_KEY)?] {
        Datum::Bytes(key) => Some(Key::copy_from_slice(key)),
        _ => None,
    }
}
