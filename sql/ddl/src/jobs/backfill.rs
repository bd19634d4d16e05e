//! Entries of a new index, or of a shadow table, for the rows that were there before it, one block of rows per transaction.
//!
//! A block's rows must be unchanged when it commits. After a concurrent change, the block is retried under locks. That a writer
//! has changed a row since the index takes writes does not mean that the row has its entry: a writer that leaves the indexed
//! columns alone writes none.
//!
//! Rows and unique keys are locked as writers lock them, but never waited for while others are held: a row that is not
//! free, or whose key is not, is settled alone.
//!
//! An index takes the much faster `bulk` path where it can.

mod bulk;
mod key_filter;
mod unique;

pub(super) use bulk::Bulk;

use super::build::{begin, dropped};
use super::{shadow_table, unless_conflict, vector_index};
use smallvec::SmallVec;
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::{CatalogSnapshot, IndexKind};
use sql_catalog::txn_error;
use sql_plan::expr::CallContext;
use sql_plan::expr::EvalContext;
use sql_plan::table::{Entry, IndexCodec, TableCodec, could_not_create};
use sql_runtime::access::TableReader;
use sql_runtime::access::out_of_line::ValueSource;
use sql_runtime::node::SqlNode;
use sql_state::info::SessionInfo;
use sql_state::shared::jobs::Job;
use sql_state::shared::{JobKind, JobRecord};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;
use storage::engine::Span;
use txn::{Key, LockMode, LockSession, Locked, Transaction, WaitPolicy};

/// Entries of a block: enough to make the wait for the disk small, few enough to keep no writer waiting.
const BLOCK: usize = 512;
/// What a row counts for in an inverted index.
const TERMS: usize = 4;

/// Whether rows are left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    More,
    Last,
}

/// Does the next block of a job's rows.
pub(super) async fn step(
    node: &Arc<SqlNode>,
    job: &Arc<Job>,
    locks: &LockSession,
    bulk: &mut Bulk,
    cancel: &CancelToken,
) -> Result<Step> {
    let record = job.record();
    let catalog = node.catalog.snapshot(record.database).ok_or_else(|| dropped(job))?;
    let Some(table) = catalog.table(record.table) else { return Err(dropped(job)) };
    if catalog.get(record.id).is_none() {
        return Err(dropped(job));
    }
    let record = JobRecord { is_regional: catalog.has_regional_rows(table), ..record };
    let codec = TableCodec::of(&catalog, record.table)?;
    let is_built = |index: &&IndexCodec| match record.kind {
        JobKind::Index => index.oid == record.id,
        JobKind::ShadowTable => index.shadow_table().is_some(),
    };
    let built: Vec<&IndexCodec> = codec.indexes.iter().filter(is_built).collect();
    let has_segments = catalog.index(record.id).is_some_and(|index| index.kind() == IndexKind::Segments);
    if built.is_empty() && !has_segments {
        return Err(SqlError::internal("a job that builds nothing"));
    }
    let info = SessionInfo::of_absent_owner(&catalog, table.owner, (record.owner, &record.settings));
    if record.rows == 0 {
        estimate(node, job)?;
    }
    let filler = Filler { catalog: &catalog, codec: &codec, built, info: &info, locks };
    node.refresh().await?;
    if has_segments {
        let eval = EvalContext { call: CallContext::new(&info, &catalog), params: &[] };
        vector_index::check_rows(&codec, record.id, node.db.view(node.db.snapshot_ts()), &eval, cancel)
            .await?;
        Box::pin(vector_index::build(node, &catalog, record.id, cancel, |rows| {
            job.record.lock().rows = rows
        }))
        .await?;
        return Ok(Step::Last);
    }
    if record.kind == JobKind::Index
        && let Some((record, step)) = Box::pin(bulk.step(&filler, &node.db, &record, cancel)).await?
    {
        *job.record.lock() = record;
        return Ok(step);
    }
    let Some(record) = filler.block(record).await? else { return Ok(Step::Last) };
    if record.kind == JobKind::ShadowTable {
        shadow_table::reject_unfit(node, &record, &node.db.view(node.db.snapshot_ts())).await?;
    }
    *job.record.lock() = record;
    Ok(Step::More)
}

/// Notes about how many rows the job's table has, if that is still there.
pub(super) fn estimate(node: &SqlNode, job: &Job) -> Result<()> {
    let JobRecord { database, table, .. } = job.record();
    let catalog = node.catalog.snapshot(database).filter(|catalog| catalog.table(table).is_some());
    let Some(catalog) = catalog else { return Ok(()) };
    let codec = TableCodec::of(&catalog, table)?;
    let rows = match node.statistics.of(&codec.table) {
        Some(known) => known.rows,
        None => node.statistics.guess(&node.db.view(node.db.snapshot_ts()), &codec.span())?,
    };
    job.progress.lock().rows = rows as u64;
    Ok(())
}

/// What is to be written of a row, each with its index.
type Entries = SmallVec<(Oid, Entry), 1>;

struct Filler<'a> {
    catalog: &'a CatalogSnapshot,
    codec: &'a TableCodec,
    /// What is being filled.
    built: Vec<&'a IndexCodec>,
    info: &'a SessionInfo,
    locks: &'a LockSession,
}

impl Filler<'_> {
    /// Indexes the rows behind those that are done; the job's new state, `None`: there are none.
    async fn block(&self, mut record: JobRecord) -> Result<Option<JobRecord>> {
        let mut txn = begin(self.locks);
        let rest = self.rest(&record);
        let each: usize =
            self.built.iter().map(|index| if index.inverted.is_some() { TERMS } else { 1 }).sum();
        let mut rows =
            TableReader::over(txn.view(), rest.clone(), self.codec.live_columns(), (BLOCK / each).max(1));
        let (mut keys, mut entries) = (vec![], vec![]);
        if rows.refill(self.codec).await? {
            while let Some((key, values)) = rows.next_row(self.codec)? {
                entries.push(self.entries(&key, &values)?);
                keys.push(key);
            }
        }
        drop(rows);
        let mut unsettled = self.write_free(&mut txn, &keys, entries).await?;
        let Some(last) = keys.last() else { return Ok(None) };
        let seen = txn.statement_ts();
        txn.require_span(Span { lo: rest.lo, hi: behind(last) }, seen);
        record.done = self.codec.key_suffix(last).to_vec();
        record.rows += keys.len() as u64;
        let is_settled = unsettled.is_empty();
        if is_settled {
            record.put(&mut txn)?;
        }
        if unless_conflict(txn.commit().await.map(drop))? {
            if is_settled {
                return Ok(Some(record));
            }
        } else {
            unsettled = self.retry(&keys).await?;
        }
        for key in unsettled {
            self.settle(&key).await?;
        }
        // What is done counts only now that all of it is.
        self.save(&record).await?;
        Ok(Some(record))
    }

    /// The rows behind those that are done.
    fn rest(&self, record: &JobRecord) -> Span {
        match record.done.is_empty() {
            true => self.codec.span(),
            false => Span { lo: behind(&self.codec.key_from_suffix(&record.done)), ..self.codec.span() },
        }
    }

    async fn save(&self, record: &JobRecord) -> Result<()> {
        let mut txn = begin(self.locks);
        record.put(&mut txn)?;
        txn.commit().await.map(drop).map_err(txn_error)
    }

    /// Indexes rows as they are now, while their writers wait; returns those that somebody holds, or whose unique key is not
    /// free.
    async fn retry(&self, keys: &[Key]) -> Result<Vec<Key>> {
        loop {
            let (mut txn, mut entries, mut unsettled) = (begin(self.locks), vec![], vec![]);
            prefetch(&mut txn, keys.to_vec(), LockMode::Share).await?;
            for key in keys {
                let row = txn.lock_row(key, LockMode::Share, WaitPolicy::Skip).await.map_err(txn_error)?;
                entries.push(self.entries_of(&txn, key, &row).await?);
                if row.skipped {
                    unsettled.push(key.clone());
                }
            }
            unsettled.extend(self.write_free(&mut txn, keys, entries).await?);
            if unless_conflict(txn.commit().await.map(drop))? {
                return Ok(unsettled);
            }
        }
    }

    /// Indexes one row, however long it or its unique key is held; 23505 when another row has the key.
    async fn settle(&self, key: &Key) -> Result<()> {
        let wait = WaitPolicy::Wait { timeout: None };
        loop {
            let mut txn = begin(self.locks);
            let row = txn.lock_row(key, LockMode::Share, wait).await.map_err(txn_error)?;
            let entries = self.entries_of(&txn, key, &row).await?;
            if let Some((index, unique)) = self.first_taken(&mut txn, entries).await? {
                let there =
                    txn.lock_row(&unique, LockMode::Update, WaitPolicy::Skip).await.map_err(txn_error)?;
                // Both rows are there and stay as they are.
                if !there.skipped && there.newest.is_some() {
                    return Err(could_not_create(self.catalog, index, &unique));
                }
                // Its holder may want the row: that is free while the key is waited for.
                drop(txn);
                begin(self.locks).lock_row(&unique, LockMode::Update, wait).await.map_err(txn_error)?;
                continue;
            }
            if unless_conflict(txn.commit().await.map(drop))? {
                return Ok(());
            }
        }
    }

    /// Buffers the entries of some rows; returns the rows with a unique key that is not free.
    async fn write_free(
        &self,
        txn: &mut Transaction,
        rows: &[Key],
        entries: Vec<Entries>,
    ) -> Result<Vec<Key>> {
        let unique = entries.iter().flatten().filter(|(_, entry)| entry.exclusive);
        let unique = Vec::from_iter(unique.map(|(_, entry)| Key::copy_from_slice(&entry.key)));
        prefetch(txn, unique, LockMode::Update).await?;
        let mut unsettled = vec![];
        for (row, entries) in rows.iter().zip(entries) {
            if self.first_taken(txn, entries).await?.is_some() {
                unsettled.push(row.clone());
            }
        }
        txn.end_prefetch();
        Ok(unsettled)
    }

    /// Buffers entries, each with its index, as far as the first unique key that somebody holds or has: that one.
    async fn first_taken(&self, txn: &mut Transaction, entries: Entries) -> Result<Option<(Oid, Key)>> {
        for (index, entry) in entries {
            let key = Key::from(entry.key);
            if !entry.exclusive {
                txn.put_own(key, entry.value.into());
                continue;
            }
            let locked = txn.lock_row(&key, LockMode::Update, WaitPolicy::Skip).await.map_err(txn_error)?;
            let own = txn.written(&key).await.map_err(txn_error)?;
            match own.map_or(locked.newest, |own| own.row) {
                _ if locked.skipped => return Ok(Some((index, key))),
                None => txn.insert(key, entry.value.into(), index.0),
                Some(there) if there[..] == entry.value => {}
                Some(_) => return Ok(Some((index, key))),
            }
        }
        Ok(None)
    }

    /// The entries of a row that has been locked; none if the row is gone.
    async fn entries_of(&self, txn: &Transaction, key: &Key, locked: &Locked) -> Result<Entries> {
        let Some(row) = &locked.newest else { return Ok(Entries::new()) };
        let mut values = vec![Datum::Null; self.codec.width()];
        ValueSource::Locked(txn)
            .decode(self.codec, (key, row), self.codec.live_columns(), &mut values)
            .await?;
        self.entries(key, &values)
    }

    fn entries(&self, key: &Key, values: &[Datum]) -> Result<Entries> {
        let eval = EvalContext { call: CallContext::new(self.info, self.catalog), params: &[] };
        let mut entries = Entries::new();
        for index in &self.built {
            let own = index.entries(values, self.codec.key_suffix(key), &eval)?;
            entries.extend(own.into_iter().map(|entry| (index.oid, entry)));
        }
        Ok(entries)
    }
}

/// Takes the free locks of some keys in one round trip to each of their leaders, instead of one for each key.
async fn prefetch(txn: &mut Transaction, keys: Vec<Key>, mode: LockMode) -> Result<()> {
    if keys.iter().all(|key| txn.prefetch_window(key).is_none()) {
        return Ok(());
    }
    txn.prefetch_locks(keys, &[mode]).await.map_err(txn_error)
}

/// The first place behind a key.
fn behind(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
