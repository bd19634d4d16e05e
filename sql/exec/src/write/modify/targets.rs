//! The rows that an UPDATE, DELETE or MERGE finds, in batches.

use super::ModifyExecutor;
use crate::query::{self, QueryState};
use crate::row::select::{note_path, passes};
use sql_plan::plan::{Access, AccessPath, TableRead, TargetQuery, TargetRows};
use sql_plan::table::is_out_of_line;
use sql_runtime::access::Progress;
use sql_runtime::access::instrument::Measured;
use sql_runtime::access::read::{Cursor, lookup, whole_key};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use storage::row::has_pointers;
use txn::{Key, LockMode, Lookup, ReadView};

/// Where the next rows to change come from.
pub(super) enum Targets {
    /// One row by its key.
    Key(Option<Key>),
    Cursor(Box<Cursor>, AccessPath),
    Query {
        state: Box<QueryState>,
        ended: bool,
    },
    /// In one child table after the other: those that are left, and the current one.
    ChildTables(std::vec::IntoIter<Oid>, Option<(Oid, Box<Targets>)>),
}

/// A row's values, then what the query found with it elsewhere.
pub(super) enum Found {
    /// As the snapshot has it.
    Unlocked(Key, Vec<Datum>),
    /// In its newest version, which meets the whole predicate.
    Locked(Key, Vec<Datum>),
    /// A row of a view, or a source row of MERGE without a match.
    Keyless(Vec<Datum>),
}

type Batch = Vec<Found>;

impl Targets {
    pub(super) async fn open(change: &mut ModifyExecutor<'_, '_>, rows: &TargetRows) -> Result<Targets> {
        let read = match rows {
            TargetRows::Table(read) => read,
            TargetRows::ChildTables(_) => {
                return Ok(Targets::ChildTables(std::mem::take(&mut change.to_search).into_iter(), None));
            }
            TargetRows::Query(_) => {
                // A join may find a row several times: only its first match counts.
                if change.statement.runs_statements() {
                    change.changed_keys.get_or_insert_default();
                }
                let state = Box::new(QueryState::Start(change.given.clone()));
                return Ok(Targets::Query { state, ended: false });
            }
        };
        Targets::of_read(change, read).await
    }

    async fn of_read(change: &mut ModifyExecutor<'_, '_>, read: &TableRead) -> Result<Targets> {
        let since = change.cx.now_if_measured();
        change.cx.measure(
            change.statement,
            read.codec.table.oid,
            since,
            Measured { loops: 1, ..Measured::default() },
        );
        if let Access::Key(bounds) = &read.access {
            return Ok(Targets::Key(whole_key(&read.codec, bounds, &change.eval)?));
        }
        if let Access::Current(cursor) = &read.access {
            let key = change.cx.info.locks.identity.current_row(cursor, &change.statement.codec.table)?;
            // A cursor over a partition tree is in one of its child tables.
            return Ok(Targets::Key(Some(key).filter(|key| key.starts_with(read.codec.prefix()))));
        }
        let view = match change.sees_latest {
            true => change.latest_view(),
            false => change.cx.txn.view(change.cx.node),
        };
        let path = read.cheapest(&change.cx.node.statistics, &view, &change.eval)?;
        note_path(read, &path, &change.eval, change.cx);
        let cursor = Cursor::open(read.by(&path), view, &change.eval).await?;
        Ok(Targets::Cursor(Box::new(cursor), path))
    }

    /// The next rows to change; `None` at the end.
    pub(super) async fn next(
        &mut self,
        change: &mut ModifyExecutor<'_, '_>,
        rows: &TargetRows,
        mode: LockMode,
    ) -> Result<Option<Batch>> {
        match (self, rows) {
            (Targets::Query { ended: true, .. }, _) => Ok(None),
            (Targets::Query { state, ended }, TargetRows::Query(query)) => {
                Box::pin(change.found(state, query, ended)).await.map(Some)
            }
            (Targets::ChildTables(left, in_work), _) => {
                Box::pin(Targets::next_of_child_tables(change, left, in_work, mode)).await
            }
            (found, TargetRows::Table(read)) => found.next_read(change, read, mode).await,
            _ => Err(SqlError::internal("targets of another kind than planned")),
        }
    }

    async fn next_of_child_tables(
        change: &mut ModifyExecutor<'_, '_>,
        left: &mut std::vec::IntoIter<Oid>,
        in_work: &mut Option<(Oid, Box<Targets>)>,
        mode: LockMode,
    ) -> Result<Option<Batch>> {
        while let Some(table) = in_work.as_ref().map(|(table, _)| *table).or_else(|| left.next()) {
            change.enter_table(table).await?;
            let read = change.child_table.and_then(|child_table| child_table.read.as_ref());
            let (read, _) = read.ok_or_else(|| SqlError::internal("a child table without its read"))?;
            let mut targets = match in_work.take() {
                Some((_, targets)) => targets,
                None => Box::new(Targets::of_read(change, read).await?),
            };
            if let Some(batch) = targets.next_read(change, read, mode).await? {
                *in_work = Some((table, targets));
                return Ok(Some(batch));
            }
        }
        Ok(None)
    }

    async fn next_read(
        &mut self,
        change: &mut ModifyExecutor<'_, '_>,
        read: &TableRead,
        mode: LockMode,
    ) -> Result<Option<Batch>> {
        let since = change.cx.now_if_measured();
        let batch: Batch = match self {
            Targets::Query { .. } | Targets::ChildTables(..) => {
                return Err(SqlError::internal("targets of another kind than planned"));
            }
            Targets::Key(key) => {
                let Some(key) = key.take() else { return Ok(None) };
                let found = change.found_by_key(read, key, mode).await?;
                if found.is_none() && !change.sees_latest {
                    // The key may have been locked ahead of the snapshot.
                    change.cx.txn.open(change.cx.node).end_prefetch();
                }
                Vec::from_iter(found)
            }
            Targets::Cursor(cursor, path) => change.found_by_cursor(read.by(path), cursor).await?,
        };
        let counts = Measured {
            rows: batch.len() as u64,
            removed: std::mem::take(&mut change.removed),
            ..Measured::default()
        };
        change.cx.measure(change.statement, read.codec.table.oid, since, counts);
        Ok(Some(batch).filter(|batch| !batch.is_empty()))
    }
}

impl ModifyExecutor<'_, '_> {
    /// Shows the rows as they are now: the action of a foreign key has just made the node's snapshot fresh for them.
    fn latest_view(&mut self) -> ReadView {
        let view = self.cx.txn.open(self.cx.node).fresh_view();
        self.found_at = Some(view.ts());
        view
    }

    /// Whether the row is there for the statement.
    pub(super) async fn sees(&mut self, key: &Key) -> Result<bool> {
        if self.sees_latest {
            let view = self.latest_view();
            return Ok(Box::pin(lookup(&view, key)).await?.is_some());
        }
        match self.cx.txn.read_cached(self.cx.node, key, |_| ()) {
            Lookup::Found(()) => Ok(true),
            Lookup::Absent => Ok(false),
            Lookup::Wait => {
                let view = self.cx.txn.view(self.cx.node);
                Ok(Box::pin(lookup(&view, key)).await?.is_some())
            }
        }
    }

    /// The next rows of the query that finds them.
    async fn found(
        &mut self,
        state: &mut QueryState,
        query: &TargetQuery,
        ended: &mut bool,
    ) -> Result<Batch> {
        let mut batch = self.collector();
        let (params, fetch) = (self.eval.params, self.statement.fetch_size());
        let run = query::run(state, (self.plan, &query.rows), params, self.cx, fetch, &mut batch);
        *ended = matches!(run.await?, Progress::Done(_));
        let mut found = Vec::with_capacity(batch.rows.len());
        for row in batch.rows {
            let Some(Datum::Bytes(key)) = row.first() else {
                found.push(Found::Keyless(self.whole(&row)));
                continue;
            };
            let key = Key::copy_from_slice(key);
            self.enter_holder(&key).await?;
            let stored = self.beyond_target(&key).await?;
            let values = self.as_stored(&row, stored);
            self.note_values(&values);
            found.push(Found::Unlocked(key, values));
        }
        Ok(found)
    }

    /// The next rows that meet the predicate; none at the end.
    async fn found_by_cursor(&mut self, read: &TableRead, cursor: &mut Cursor) -> Result<Batch> {
        let (mut batch, max_rows) = (vec![], self.batch_rows());
        let (is_covering, mut fetched_bytes) = (read.access.is_covering(), 0);
        loop {
            while let Some(((key, row), view)) = cursor.next_with_view() {
                let passing = if has_pointers(row) {
                    let passing = Box::pin(self.fetch_if_passes(read, view, key, row)).await?;
                    fetched_bytes +=
                        passing.iter().flatten().map(sql_runtime::resources::bytes_of).sum::<usize>();
                    passing
                } else {
                    let values = self.decode(key, row)?;
                    self.counted_passes(read, &values)?.then_some(values)
                };
                let Some(values) = passing else { continue };
                if is_covering {
                    self.note_values(&values);
                }
                batch.push(Found::Unlocked(Key::copy_from_slice(key), values));
                if batch.len() >= max_rows || fetched_bytes >= super::COLLECTED_BYTES {
                    return Ok(batch);
                }
            }
            self.cx.cancel.check()?;
            if !cursor.refill(&read.codec).await? {
                return Ok(batch);
            }
        }
    }

    /// Decodes a row that has pointers, if it meets the predicate. Nothing is fetched for one that fails by its other columns.
    async fn fetch_if_passes(
        &mut self,
        read: &TableRead,
        view: &ReadView,
        key: &[u8],
        row: &[u8],
    ) -> Result<Option<Vec<Datum>>> {
        self.cx.cancel.check()?;
        if is_out_of_line(row, read.filter_columns()) {
            let values = self.fetch(Some(view), key, row).await?;
            return Ok(self.counted_passes(read, &values)?.then_some(values));
        }
        let mut tested = vec![Datum::Null; read.codec.width()];
        read.codec.decode(key, row, read.filter_columns(), &mut tested)?;
        if !self.counted_passes(read, &tested)? {
            return Ok(None);
        }
        self.fetch(Some(view), key, row).await.map(Some)
    }

    fn counted_passes(&mut self, read: &TableRead, values: &[Datum]) -> Result<bool> {
        let passes = passes(read, &self.eval, values)?;
        self.removed += u64::from(!passes);
        Ok(passes)
    }

    /// The row of a whole key, if it meets the predicate.
    async fn found_by_key(&mut self, read: &TableRead, key: Key, mode: LockMode) -> Result<Option<Found>> {
        // A row that the snapshot does not have is no target, and is not waited for.
        let is_seen = self.sees(&key).await?;
        read.codec.count_lookup(self.cx.info, is_seen);
        if !is_seen {
            return Ok(None);
        }
        // Neither is a row that fails a further predicate, and one that the statement has changed counts as it was.
        if !self.sees_latest && (read.filter.is_some() || self.statement.filter.is_some() || self.is_part) {
            let values = Box::pin(self.seen_row(&key)).await?;
            return Ok(self.counted_passes(read, &values)?.then_some(Found::Unlocked(key, values)));
        }
        let locked = self.lock(&key, mode).await?;
        if locked.changed_since_snapshot {
            let Some(now) = self.follow_row(&key, mode).await? else { return Ok(None) };
            let row = if now == key { self.newest(&key, locked).await? } else { self.latest(&now).await? };
            let Some(row) = row else { return Ok(None) };
            let values = self.decode_locked(&now, &row).await?;
            return Ok(read.fits(&self.eval, &values)?.then_some(Found::Locked(now, values)));
        }
        let Some(row) = self.newest(&key, locked).await? else { return Ok(None) };
        let values = self.decode_locked(&key, &row).await?;
        Ok(self.counted_passes(read, &values)?.then_some(Found::Locked(key, values)))
    }

    /// A row that the statement's snapshot has.
    async fn seen_row(&mut self, key: &Key) -> Result<Vec<Datum>> {
        let row = match self.cx.txn.read_cached(self.cx.node, key, bytes::Bytes::copy_from_slice) {
            Lookup::Found(row) => Some(row),
            Lookup::Absent => None,
            Lookup::Wait => lookup(&self.cx.txn.view(self.cx.node), key).await?,
        };
        let row = row.ok_or_else(|| SqlError::internal("a row that was found is not there"))?;
        if !has_pointers(&row) {
            return self.decode(key, &row);
        }
        let view = self.cx.txn.view(self.cx.node);
        Box::pin(self.fetch(Some(&view), key, &row)).await
    }

    /// The row of a key, if the current table has columns that the target lacks: no query shows these.
    async fn beyond_target(&mut self, key: &Key) -> Result<Option<Vec<Datum>>> {
        if self.codec().live_columns().len() == self.statement.codec.live_columns().len() {
            return Ok(None);
        }
        Box::pin(self.seen_row(key)).await.map(Some)
    }

    /// A found row as one of the current table, over its `stored` values; then what came with it.
    fn as_stored(&self, found: &[Datum], stored: Option<Vec<Datum>>) -> Vec<Datum> {
        let mut row = self.whole(found);
        let Some(child_table) = self.child_table.filter(|child_table| !child_table.columns.is_same()) else {
            return row;
        };
        let elsewhere = row.split_off(self.statement.codec.width());
        let mut own = stored.unwrap_or_else(|| vec![Datum::Null; self.codec().width()]);
        child_table.columns.set(row, &mut own);
        own.extend(elsewhere);
        own
    }

    /// A found row as one of the target, dropped columns included, then what came with it.
    fn whole(&self, found: &[Datum]) -> Vec<Datum> {
        let codec = &self.statement.codec;
        let mut values = vec![Datum::Null; codec.width()];
        let (own, elsewhere) = found[1..].split_at(codec.table.live_columns().count());
        for (column, value) in codec.table.live_columns().zip(own) {
            values[column.number as usize - 1] = value.clone();
        }
        values.extend_from_slice(elsewhere);
        values
    }
}
