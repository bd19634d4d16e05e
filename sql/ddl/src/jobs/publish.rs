//! Ends a job with one catalog transaction, which publishes or drops what the job has built.

use super::build::{dropped, table_of};
use super::catalog_txn::CatalogTxn;
use super::{shadow_table, stored_message};
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::keys::index_prefixes;
use sql_catalog::catalog::store::job_key;
use sql_catalog::catalog::{
    Descriptor, IndexDescriptor, IndexState, SequenceDescriptor, retyped_sequence, storage_of,
};
use sql_catalog::txn_error;
use sql_runtime::node::SqlNode;
use sql_state::shared::jobs::Job;
use sql_state::shared::{JobKind, JobRecord, JobState};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use std::time::Duration;
use storage::key::prefix_span;
use txn::{LockObject, LockSession, TableMode, Transaction, WaitPolicy};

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
        end.catalog.txn.delete(job_key(record.id));
        let (jobs, ended) = (node.jobs.clone(), job.clone());
        if end.catalog.commit(cancel, move || jobs.remove(&ended)).await? {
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
    let report =
        JobRecord { state: JobState::Failed(stored_message(node, job, error).into_owned()), ..job.record() };
    loop {
        let mut end = End::new(node, &report, locks);
        if let Some(built) = end.latest(report.id).await? {
            end.abandon_built(&built);
            end.catalog.remove(&built)?;
        }
        match is_heard {
            true => end.catalog.txn.delete(job_key(report.id)),
            false => report.put(&mut end.catalog.txn)?,
        }
        let (jobs, ended, report) = (node.jobs.clone(), job.clone(), report.clone());
        let gone = move || match is_heard {
            true => jobs.remove(&ended),
            false => ended.fail(report),
        };
        if end.catalog.commit(cancel, gone).await? {
            return Ok(());
        }
    }
}

/// The transaction that ends a job.
struct End<'a> {
    record: &'a JobRecord,
    catalog: CatalogTxn<'a>,
}

impl<'a> End<'a> {
    fn new(node: &'a Arc<SqlNode>, record: &'a JobRecord, locks: &LockSession) -> End<'a> {
        End { record, catalog: CatalogTxn::begin(node, locks) }
    }

    /// The index is its own from now on, or takes the place of the one that it replaces. `false`: it was dropped.
    async fn publish_index(&mut self) -> Result<bool> {
        let replaces = self.record.replaces;
        if replaces != Oid::NONE {
            exclude_users(&mut self.catalog.txn, table_of(self.record)).await?;
        }
        let built = self.latest(self.record.id).await?;
        let Some(Descriptor::Index(index)) = &built else { return Ok(false) };
        let mut index = index.clone();
        if replaces != Oid::NONE {
            let old = self.latest(replaces).await?;
            let Some(Descriptor::Index(old)) = old else { return Ok(false) };
            self.abandon_built(&Descriptor::Index(old.clone()));
            self.catalog.remove(&Descriptor::Index(index.clone()))?;
            index = IndexDescriptor { number: index.number, format: index.format, ..old };
        }
        index.state = IndexState::Public;
        self.catalog.put(Descriptor::Index(index))?;
        Ok(true)
    }

    /// The table becomes its shadow table, unless that lacks a row. `false`: it was dropped.
    async fn succeed(&mut self) -> Result<bool> {
        exclude_users(&mut self.catalog.txn, table_of(self.record)).await?;
        // What the last writers have left.
        self.catalog.node.refresh().await?;
        self.catalog.txn.start_statement();
        shadow_table::reject_unfit(self.catalog.node, self.record, &self.catalog.txn.view()).await?;
        let Some(Descriptor::Table(old)) = self.latest(self.record.table).await? else { return Ok(false) };
        let Some(Descriptor::ShadowTable(shadow_table)) = self.latest(self.record.id).await? else {
            return Ok(false);
        };
        self.catalog.abandon(&storage_of(&old));
        let column = shadow_table.column.and_then(|number| shadow_table.table.column(number));
        if let Some(column) = column.filter(|column| column.identity.is_some())
            && let Some(sequence) = self.sequence_of(column.number).await?
        {
            self.catalog.put(Descriptor::Sequence(retyped_sequence(sequence, column.ty.oid)?))?;
        }
        self.catalog.put(Descriptor::Table(shadow_table.table.clone()))?;
        self.catalog.remove(&Descriptor::ShadowTable(shadow_table))?;
        Ok(true)
    }

    /// The sequence that a column of the job's table owns.
    async fn sequence_of(&mut self, column: i16) -> Result<Option<SequenceDescriptor>> {
        let catalog = self.catalog.node.catalog.snapshot(self.record.database);
        let owned =
            catalog.as_ref().and_then(|catalog| catalog.sequence_of_column(self.record.table, column));
        let Some(oid) = owned.map(|sequence| sequence.oid) else { return Ok(None) };
        match self.latest(oid).await? {
            Some(Descriptor::Sequence(sequence)) => Ok(Some(sequence)),
            _ => Ok(None),
        }
    }

    async fn latest(&mut self, oid: Oid) -> Result<Option<Descriptor>> {
        self.catalog.latest(self.record.database, oid).await
    }

    fn abandon_built(&mut self, built: &Descriptor) {
        let catalog = self.catalog.node.catalog.snapshot(self.record.database);
        let table = catalog.as_ref().and_then(|catalog| catalog.table(self.record.table));
        match (built, table) {
            (Descriptor::ShadowTable(shadow_table), _) => {
                self.catalog.abandon(&storage_of(&shadow_table.table))
            }
            (Descriptor::Index(index), Some(table)) => {
                index_prefixes(table, index)
                    .iter()
                    .for_each(|prefix| self.catalog.abandon(&prefix_span(prefix)));
            }
            _ => {}
        }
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
