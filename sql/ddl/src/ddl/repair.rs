//! Repairs what `jobs::invalidate` has marked after a recovery with data loss: rebuilds indexes, and validates foreign keys.
//!
//! The marks in the catalog are the only state, and the commit that completes a step removes its mark. So the repair goes on after a
//! crash, and in a database that was copied or restored with its marks. `session::repair` runs the steps.

use super::index::{current, reindex};
use super::{alter, change, online};
use futures::future::BoxFuture;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, ForeignKey, TableDescriptor, schema_name};
use sql_runtime::access::{ExecContext, Steps};
use sql_runtime::node::SqlNode;
use sql_state::shared::{JobRecord, JobState};
use sql_types::{Oid, Result, SqlState};

/// One transaction of a table's repair. It does nothing if its object is gone or has lost its mark by then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Index(Oid),
    ForeignKey(Oid),
}

/// Returns the steps that a table needs, the indexes first.
pub fn pending(catalog: &CatalogSnapshot, table: &TableDescriptor) -> Vec<Step> {
    let indexes = catalog.indexes_of(table.oid).filter(|index| index.format.is_damaged());
    let keys = table.foreign_keys.iter().filter(|key| key.awaits_validation);
    indexes.map(|index| Step::Index(index.oid)).chain(keys.map(|key| Step::ForeignKey(key.oid))).collect()
}

fn foreign_key(table: &TableDescriptor, oid: Oid) -> Option<&ForeignKey> {
    table.foreign_keys.iter().find(|key| key.oid == oid)
}

impl Step {
    /// An index waits for a job that is building or replacing it, and a foreign key for the index that it refers to.
    pub fn is_ready(self, node: &SqlNode, catalog: &CatalogSnapshot, table: &TableDescriptor) -> bool {
        match self {
            Step::Index(oid) => {
                let is_at_work = |job: JobRecord| {
                    job.database == catalog.database
                        && [job.id, job.replaces].contains(&oid)
                        && !matches!(job.state, JobState::Failed(_))
                };
                !node.jobs.list().iter().any(|job| is_at_work(job.record()))
            }
            Step::ForeignKey(oid) => foreign_key(table, oid)
                .and_then(|key| catalog.index(key.referenced_index))
                .is_none_or(|index| !catalog.has_stale_part(index)),
        }
    }

    /// Says what the step does, for the log.
    pub fn describe(self, catalog: &CatalogSnapshot, table: &TableDescriptor) -> String {
        let (action, name) = match self {
            Step::Index(oid) => ("rebuild the index", catalog.index(oid).map(|index| &*index.name)),
            Step::ForeignKey(oid) => {
                ("validate the foreign key", foreign_key(table, oid).map(|key| &*key.name))
            }
        };
        format!(
            "{action} {} of {}.{}",
            name.unwrap_or_default(),
            schema_name(catalog, table.schema),
            table.name
        )
    }

    /// The rebuild of a large or busy table's index goes on as a job after the commit, as `REINDEX CONCURRENTLY` does.
    pub fn run<'a>(self, table: Oid, cx: &'a mut ExecContext<'_>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let Some(table) = cx.txn.catalog().snapshot().table(table).cloned() else { return Ok(()) };
            match self {
                Step::Index(index) => rebuild(&table, index, cx).await,
                Step::ForeignKey(key) => validate(&table, key, cx).await,
            }
        })
    }
}

async fn rebuild(table: &TableDescriptor, oid: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let index = cx.txn.catalog().snapshot().index(oid).filter(|index| index.format.is_damaged()).cloned();
    let Some(index) = index else { return Ok(()) };
    cx.txn.steps = Steps::Several;
    match index.exclusion.is_empty() && online::suits(cx, table, &index, false).await? {
        true => online::rebuild(cx, table, &index).await,
        false => reindex::rebuild(oid, cx).await,
    }
}

/// A key that some row violates stays `NOT VALID`. Only an operator can decide what becomes of that row.
async fn validate(table: &TableDescriptor, oid: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let Some(key) = foreign_key(table, oid).filter(|key| key.awaits_validation) else { return Ok(()) };
    change::exclude_ddl(cx, table).await?;
    if !key.not_enforced {
        match alter::validate_key(cx, table.oid, &key.name).await {
            Err(error) if error.code() == SqlState::FOREIGN_KEY_VIOLATION => {
                let (database, table, constraint) = (&*cx.info.database_name, &*table.name, &*key.name);
                tracing::error!(
                    database,
                    table,
                    constraint,
                    "a foreign key stays NOT VALID, because rows that it refers to are lost"
                );
            }
            validated => validated?,
        }
    }
    let mut table = current(cx, table.oid)?;
    table.foreign_keys.iter_mut().filter(|key| key.oid == oid).for_each(|key| key.awaits_validation = false);
    change::annotate(cx, Descriptor::Table(table)).await
}
