//! Ends a job with one catalog transaction, which publishes or drops what the job has built.

use super::build::{begin, dropped, table_of};
use super::{shadow_table, unless_conflict};
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::keys::index_prefixes;
use sql_catalog::catalog::store::{abandoned_key, decode, descriptor_key, encode, job_key, name_key};
use sql_catalog::catalog::{
    Change, Descriptor, IndexDescriptor, IndexState, SequenceDescriptor, retyped_sequence, storage_of,
};
use sql_catalog::txn_error;
use sql_runtime::node::SqlNode;
use sql_state::shared::jobs::Job;
use sql_state::shared::{JobKind, JobRecord, JobState};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use std::time::Duration;
use storage::engine::Span;
use storage::key::prefix_span;
use txn::{Key, LatestSource, LockObject, LockSession, TableMode, Transaction, Uncancellable, WaitPolicy};

/// Lets readers in.
pub(super) async fn publish(
    node: &Arc<SqlNode>,
    job: &Arc<Job>,
    locks: &LockSession,
    cancel: &CancelToken,
) -> Result<()> {
    let record = job.record();
    loop {
        let mut end = End::new(node, &record, locks);
        let found = match record.kind {
            JobKind::Index => end.publish_index().await?,
            JobKind::ShadowTable => end.succeed().await?,
        };
        if !found {
            return Err(dropped(job));
        }
        end.txn.delete(job_key(record.id));
        let (jobs, ended) = (node.jobs.clone(), job.clone());
        if end.commit(cancel, move || jobs.remove(&ended)).await? {
            return Ok(());
        }
    }
}

/// Removes what a job has built that ends early. Transactions that still write to it block nothing: its storage is erased when
/// those transactions have ended. The job's row stays to report the error if no session waits for it.
pub(super) async fn give_up(
    node: &Arc<SqlNode>,
    job: &Arc<Job>,
    locks: &LockSession,
    error: &SqlError,
    cancel: &CancelToken,
) -> Result<()> {
    let is_heard = job.progress().session.is_some() || error.code() == SqlState::QUERY_CANCELED;
    let report = JobRecord { state: JobState::Failed(error.message().to_owned()), ..job.record() };
    loop {
        let mut end = End::new(node, &report, locks);
        if let Some(built) = end.latest(report.id).await? {
            end.abandon_built(&built);
            end.remove(&built)?;
        }
        match is_heard {
            true => end.txn.delete(job_key(report.id)),
            false => report.put(&mut end.txn)?,
        }
        let (jobs, ended, report) = (node.jobs.clone(), job.clone(), report.clone());
        let gone = move || match is_heard {
            true => jobs.remove(&ended),
            false => ended.fail(report),
        };
        if end.commit(cancel, gone).await? {
            return Ok(());
        }
    }
}

/// The transaction that ends a job.
struct End<'a> {
    node: &'a Arc<SqlNode>,
    record: &'a JobRecord,
    txn: Transaction,
    changes: Vec<Change>,
}

impl<'a> End<'a> {
    fn new(node: &'a Arc<SqlNode>, record: &'a JobRecord, locks: &LockSession) -> End<'a> {
        End { node, record, txn: begin(locks), changes: vec![] }
    }

    /// The index is its own from now on, or takes the place of the one that it replaces. `false`: it was dropped.
    async fn publish_index(&mut self) -> Result<bool> {
        let replaces = self.record.replaces;
        if replaces != Oid::NONE {
            exclude_users(&mut self.txn, table_of(self.record)).await?;
        }
        let built = self.latest(self.record.id).await?;
        let Some(Descriptor::Index(index)) = &built else { return Ok(false) };
        let mut index = index.clone();
        if replaces != Oid::NONE {
            let old = self.latest(replaces).await?;
            let Some(Descriptor::Index(old)) = old else { return Ok(false) };
            self.abandon_built(&Descriptor::Index(old.clone()));
            self.remove(&Descriptor::Index(index.clone()))?;
            index = IndexDescriptor { number: index.number, format: index.format, ..old };
        }
        index.state = IndexState::Public;
        self.put(Descriptor::Index(index))?;
        Ok(true)
    }

    /// The table becomes its shadow table, unless that lacks a row. `false`: it was dropped.
    async fn succeed(&mut self) -> Result<bool> {
        exclude_users(&mut self.txn, table_of(self.record)).await?;
        // What the last writers have left.
        self.node.refresh().await?;
        self.txn.start_statement();
        shadow_table::reject_unfit(self.node, self.record, &self.txn.view()).await?;
        let Some(Descriptor::Table(old)) = self.latest(self.record.table).await? else { return Ok(false) };
        let Some(Descriptor::ShadowTable(shadow_table)) = self.latest(self.record.id).await? else {
            return Ok(false);
        };
        self.abandon(&storage_of(&old));
        let column = shadow_table.column.and_then(|number| shadow_table.table.column(number));
        if let Some(column) = column.filter(|column| column.identity.is_some())
            && let Some(sequence) = self.sequence_of(column.number).await?
        {
            self.put(Descriptor::Sequence(retyped_sequence(sequence, column.ty.oid)?))?;
        }
        self.put(Descriptor::Table(shadow_table.table.clone()))?;
        self.remove(&Descriptor::ShadowTable(shadow_table))?;
        Ok(true)
    }

    /// The sequence that a column of the job's table owns.
    async fn sequence_of(&mut self, column: i16) -> Result<Option<SequenceDescriptor>> {
        let catalog = self.node.catalog.snapshot(self.record.database);
        let owned =
            catalog.as_ref().and_then(|catalog| catalog.sequence_of_column(self.record.table, column));
        let Some(oid) = owned.map(|sequence| sequence.oid) else { return Ok(None) };
        match self.latest(oid).await? {
            Some(Descriptor::Sequence(sequence)) => Ok(Some(sequence)),
            _ => Ok(None),
        }
    }

    /// An object as its row says now; that has to be so when the transaction commits. `None`: it was dropped.
    async fn latest(&mut self, oid: Oid) -> Result<Option<Descriptor>> {
        let key = Key::from(descriptor_key(self.record.database, oid));
        let latest = self.txn.latest(&key).await.map_err(txn_error)?;
        if let LatestSource::Committed(changed) = latest.source {
            self.txn.require(key.clone(), changed);
        }
        Ok(latest.row.map(|row| decode(&key, &row)).transpose()?.map(|(_, descriptor)| descriptor))
    }

    fn put(&mut self, descriptor: Descriptor) -> Result<()> {
        let key = Key::from(descriptor_key(descriptor.database(), descriptor.oid()));
        self.txn.put(key, encode(&descriptor)?.into());
        self.changes.push(Change::Put(Arc::new(descriptor)));
        Ok(())
    }

    fn remove(&mut self, descriptor: &Descriptor) -> Result<()> {
        let (database, oid) = (descriptor.database(), descriptor.oid());
        self.txn.delete(descriptor_key(database, oid).into());
        self.txn.delete(name_key(descriptor)?.into());
        self.changes.push(Change::Remove { database, oid });
        Ok(())
    }

    /// The data there is unreferenced once the transaction has committed.
    fn abandon(&mut self, span: &Span) {
        self.txn.put(abandoned_key(span).into(), span.hi.clone().into());
    }

    fn abandon_built(&mut self, built: &Descriptor) {
        let catalog = self.node.catalog.snapshot(self.record.database);
        let table = catalog.as_ref().and_then(|catalog| catalog.table(self.record.table));
        match (built, table) {
            (Descriptor::ShadowTable(shadow_table), _) => self.abandon(&storage_of(&shadow_table.table)),
            (Descriptor::Index(index), Some(table)) => {
                index_prefixes(table, index).iter().for_each(|prefix| self.abandon(&prefix_span(prefix)));
            }
            _ => {}
        }
    }

    /// `false`: somebody has changed the same rows. `then` is what becomes of the job in memory. From here on a cancel
    /// comes too late.
    async fn commit(self, cancel: &CancelToken, then: impl FnOnce() + Send + 'static) -> Result<bool> {
        let _held_off = cancel.hold_off();
        let End { node, txn, changes, .. } = self;
        let committing = node.catalog.commit(txn, changes, node.db.gc_safe_point());
        unless_conflict(Uncancellable::new(async move { committing.await.map(|_| then()) }).await)
    }
}

/// Briefly locks the table exclusively for a change. Waiters behind the request are delayed by `LOCK_ATTEMPT_TIMEOUT` at most: then it moves to
/// the end of the queue.
async fn exclude_users(txn: &mut Transaction, table: LockObject) -> Result<()> {
    const LOCK_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(50);
    let wait = WaitPolicy::Wait { timeout: Some(LOCK_ATTEMPT_TIMEOUT) };
    while let Err(error) = txn.lock_table(table, TableMode::AccessExclusive, wait).await {
        if !matches!(error, txn::Error::LockTimeout { .. }) {
            return Err(txn_error(error));
        }
        tokio::time::sleep(LOCK_ATTEMPT_TIMEOUT).await;
    }
    Ok(())
}
