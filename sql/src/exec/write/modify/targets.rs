//! The rows that an UPDATE or DELETE changes, locked, in batches.

use super::{BATCH, Change, Collected};
use crate::exec::access::lock::follow;
use crate::exec::access::read::{Cursor, lookup, whole_key};
use crate::exec::access::{Progress, shown_writer};
use crate::exec::batch::{self as relational, BatchState};
use crate::exec::row::select::passes;
use crate::ir::GivenSlot;
use crate::plan::{Access, TableRead, TargetQuery, TargetRows, Way};
use crate::table::system_value;
use crate::types::Datum;
use crate::{Oid, Result, SqlError, txn_error};
use txn::{Key, Locked, Lookup, ReadView, WaitPolicy};

/// The rows to change: each with its values, then what the query found with it elsewhere.
pub(super) enum Targets {
    /// One row by its key.
    Key(Option<Key>),
    Cursor(Box<Cursor>, Way),
    Query {
        state: Box<BatchState>,
        ended: bool,
    },
    /// In one member after the other: those that are left, and the one in work.
    Members(std::vec::IntoIter<Oid>, Option<(Oid, Box<Targets>)>),
}

type Batch = Vec<(Key, Vec<Datum>)>;

impl Targets {
    pub(super) async fn open(change: &mut Change<'_, '_>, rows: &TargetRows) -> Result<Targets> {
        let read = match rows {
            TargetRows::Table(read) => read,
            TargetRows::Members(_) => {
                return Ok(Targets::Members(std::mem::take(&mut change.to_search).into_iter(), None));
            }
            TargetRows::Query(_) => {
                // A join may find a row several times: only its first match counts.
                change.once = true;
                let state = Box::new(BatchState::over(change.given.clone()));
                return Ok(Targets::Query { state, ended: false });
            }
        };
        Targets::of_read(change, read).await
    }

    async fn of_read(change: &mut Change<'_, '_>, read: &TableRead) -> Result<Targets> {
        if let Access::Key(bounds) = &read.access {
            return Ok(Targets::Key(whole_key(&read.codec, bounds, &change.eval)?));
        }
        if let Access::Current(cursor) = &read.access {
            let key = change.cx.info.locks.identity.current_row(cursor, &change.statement.codec.table)?;
            // A cursor over a family stands in one of its members.
            return Ok(Targets::Key(Some(key).filter(|key| key.starts_with(read.codec.prefix()))));
        }
        let view = match change.sees_latest {
            true => change.latest_view(),
            false => change.cx.txn.view(change.cx.node),
        };
        let way = read.cheapest(&change.cx.node.statistics, &view, &change.eval)?;
        Ok(Targets::Cursor(Box::new(Cursor::open(read.by(way), view, &change.eval).await?), way))
    }

    /// The next rows to change; `None` at the end.
    pub(super) async fn next(
        &mut self,
        change: &mut Change<'_, '_>,
        rows: &TargetRows,
    ) -> Result<Option<Batch>> {
        match (self, rows) {
            (Targets::Query { ended: true, .. }, _) => Ok(None),
            (Targets::Query { state, ended }, TargetRows::Query(query)) => {
                let found = change.found(state, query, ended).await?;
                change.lock_found(query, found).await.map(Some)
            }
            (Targets::Members(left, in_work), _) => {
                Box::pin(Targets::next_of_members(change, left, in_work)).await
            }
            (found, TargetRows::Table(read)) => found.next_read(change, read).await,
            _ => Err(SqlError::internal("targets of another kind than planned")),
        }
    }

    async fn next_of_members(
        change: &mut Change<'_, '_>,
        left: &mut std::vec::IntoIter<Oid>,
        in_work: &mut Option<(Oid, Box<Targets>)>,
    ) -> Result<Option<Batch>> {
        while let Some(table) = in_work.as_ref().map(|(table, _)| *table).or_else(|| left.next()) {
            change.enter_table(table).await?;
            let read = change.member.and_then(|member| member.read.as_ref());
            let (read, _) = read.ok_or_else(|| SqlError::internal("a member without its read"))?;
            let mut targets = match in_work.take() {
                Some((_, targets)) => targets,
                None => Box::new(Targets::of_read(change, read).await?),
            };
            if let Some(batch) = targets.next_read(change, read).await? {
                *in_work = Some((table, targets));
                return Ok(Some(batch));
            }
        }
        Ok(None)
    }

    /// For MERGE: source rows without a row of the target, and those with one, locked.
    pub(super) async fn next_merged(
        &mut self,
        change: &mut Change<'_, '_>,
        rows: &TargetRows,
    ) -> Result<Option<(Vec<Vec<Datum>>, Batch)>> {
        let (Targets::Query { state, ended }, TargetRows::Query(query)) = (self, rows) else {
            return Err(SqlError::internal("MERGE without a query"));
        };
        if *ended {
            return Ok(None);
        }
        let found = change.found(state, query, ended).await?;
        let (unmatched, matched): (Vec<_>, Vec<_>) = found.into_iter().partition(|row| row[0].is_null());
        let unmatched = unmatched.iter().map(|row| change.whole(row)).collect();
        Ok(Some((unmatched, change.lock_found(query, matched).await?)))
    }

    async fn next_read(&mut self, change: &mut Change<'_, '_>, read: &TableRead) -> Result<Option<Batch>> {
        match self {
            Targets::Query { .. } | Targets::Members(..) => {
                Err(SqlError::internal("targets of another kind than planned"))
            }
            Targets::Key(key) => {
                let Some(key) = key.take() else { return Ok(None) };
                // A row that the snapshot does not have is no target, and is not waited for.
                let is_seen = change.sees(&key).await?;
                read.codec.count_lookup(change.cx.info, is_seen);
                if !is_seen {
                    return Ok(None);
                }
                let locked = change.lock(&key, change.strength()).await?;
                if locked.changed_since_snapshot {
                    return Ok(Some(change.changed_target(read, key, locked).await?.into_iter().collect()));
                }
                let Some(row) = change.newest(&key, locked).await? else { return Ok(Some(vec![])) };
                let values = change.decode(&key, &row)?;
                let passes = passes(read, &change.eval, &values)?;
                Ok(Some(if passes { vec![(key, values)] } else { vec![] }))
            }
            Targets::Cursor(cursor, way) => {
                let read = read.by(*way);
                let mut batch = vec![];
                loop {
                    while let Some((key, row)) = cursor.next_in_block() {
                        let values = change.decode(key, row)?;
                        if passes(read, &change.eval, &values)? {
                            batch.push((Key::copy_from_slice(key), values));
                        }
                        if batch.len() == BATCH {
                            return change.lock_batch(read, batch).await.map(Some);
                        }
                    }
                    change.cx.cancel.check()?;
                    if !cursor.refill(&read.codec).await? {
                        break;
                    }
                }
                if batch.is_empty() { Ok(None) } else { change.lock_batch(read, batch).await.map(Some) }
            }
        }
    }
}

impl Change<'_, '_> {
    /// Shows the rows as they are now.
    fn latest_view(&mut self) -> ReadView {
        let view = self.cx.txn.open(self.cx.node).fresh_view();
        self.found_at = Some(view.ts());
        view
    }

    /// Whether the row is there for the statement.
    async fn sees(&mut self, key: &Key) -> Result<bool> {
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

    /// Locks rows found by a scan. Rows that changed meanwhile are asked again; rows that went away
    /// drop out.
    async fn lock_batch(&mut self, read: &TableRead, batch: Batch) -> Result<Batch> {
        let mut kept = Vec::with_capacity(batch.len());
        for (key, values) in batch {
            let locked = self.lock_seen(&key).await?;
            if !locked.changed_since_snapshot {
                kept.push((key, values));
                continue;
            }
            kept.extend(self.changed_target(read, key, locked).await?);
        }
        Ok(kept)
    }

    /// A locked row that has changed since it was found, if its newest version still fits.
    async fn changed_target(
        &mut self,
        read: &TableRead,
        key: Key,
        locked: Locked,
    ) -> Result<Option<(Key, Vec<Datum>)>> {
        let Some((key, values)) = self.newest_of(key, locked).await? else { return Ok(None) };
        Ok(read.fits(&self.eval, &values)?.then_some((key, values)))
    }

    /// The newest version of a locked row that has changed since it was found, and its key, where it is locked too.
    async fn newest_of(&mut self, found: Key, locked: Locked) -> Result<Option<(Key, Vec<Datum>)>> {
        let since = match self.found_at {
            Some(found_at) => found_at,
            None => self.cx.txn.open(self.cx.node).statement_ts(),
        };
        let wait = WaitPolicy::Wait { timeout: self.cx.info.lock_timeout };
        let (table, mode) = (&self.modify.codec.table.name, self.strength());
        let Some(key) = follow(self.cx, table, found.clone(), since, mode, wait).await? else {
            return Ok(None);
        };
        let latest = match key == found {
            true => self.newest(&key, locked).await?,
            false => self.cx.txn.open(self.cx.node).get_latest(&key).await.map_err(txn_error)?,
        };
        let Some(row) = latest else { return Ok(None) };
        let values = self.decode(&key, &row)?;
        Ok(Some((key, values)))
    }

    /// The next rows of the query that finds them.
    async fn found(
        &mut self,
        state: &mut BatchState,
        query: &TargetQuery,
        ended: &mut bool,
    ) -> Result<Vec<Vec<Datum>>> {
        let mut batch = Collected::default();
        let params = self.eval.params;
        let run = relational::run(state, self.plan, &query.rows, params, self.cx, None, &mut batch);
        *ended = matches!(Box::pin(run).await?, Progress::Done(_));
        Ok(batch.rows)
    }

    /// Locks rows that a query found: key, columns, what came from elsewhere. A row that changed since
    /// the snapshot is looked for again, in its newest version.
    async fn lock_found(&mut self, query: &TargetQuery, found: Vec<Vec<Datum>>) -> Result<Batch> {
        if self.statement.is_instead() {
            // The rows of a view have no keys to lock.
            return Ok(found.iter().map(|row| (Key::default(), self.whole(row))).collect());
        }
        let mut kept = Vec::with_capacity(found.len());
        for row in found {
            // An outer join may find no row of the target.
            let Some(Datum::Bytes(key)) = row.first() else { continue };
            let key = Key::copy_from_slice(key);
            self.enter_holder(&key).await?;
            let locked = self.lock_seen(&key).await?;
            if !locked.changed_since_snapshot {
                let stored = self.beyond_target(&key).await?;
                kept.push((key, self.as_stored(&row, stored)));
                continue;
            }
            let Some((key, values)) = self.newest_of(key, locked).await? else { continue };
            let (named, live) = (self.as_named(&values), self.statement.codec.live_columns());
            let mut target: Vec<Datum> = live.iter().map(|at| named[*at].clone()).collect();
            for number in &query.system {
                target.push(self.system_column(*number, &key).await?);
            }
            let mut given = self.given.clone();
            given.set(GivenSlot::Target, vec![target]);
            if let Some(row) = self.query_rows(&query.recheck, given).await?.first() {
                kept.push((key, self.as_stored(row, Some(values))));
            }
        }
        Ok(kept)
    }

    /// A system column of the newest version of a row.
    async fn system_column(&mut self, number: i16, key: &Key) -> Result<Datum> {
        let view = self.cx.txn.open(self.cx.node).fresh_view();
        let writer = shown_writer(view.writer(key).await.map_err(txn_error)?, self.cx.info)?;
        system_value(self.codec(), number, key, writer)
    }

    /// The row of a key, if the table in hand has columns that the target lacks: no query shows these.
    async fn beyond_target(&mut self, key: &Key) -> Result<Option<Vec<Datum>>> {
        if self.codec().live_columns().len() == self.statement.codec.live_columns().len() {
            return Ok(None);
        }
        let view = self.cx.txn.view(self.cx.node);
        let row = Box::pin(lookup(&view, key)).await?;
        self.decode(key, &row.ok_or_else(|| SqlError::internal("a row that was found is not there"))?)
            .map(Some)
    }

    /// A found row as one of the table in hand, over its `stored` values; then what came with it.
    fn as_stored(&self, found: &[Datum], stored: Option<Vec<Datum>>) -> Vec<Datum> {
        let mut row = self.whole(found);
        let Some(member) = self.member.filter(|member| !member.columns.is_same()) else { return row };
        let elsewhere = row.split_off(self.statement.codec.width());
        let mut own = stored.unwrap_or_else(|| vec![Datum::Null; self.codec().width()]);
        member.columns.set(row, &mut own);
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
