//! Online schema changes, which continue after their transaction, concurrently with the table's readers and writers. CREATE
//! INDEX and REINDEX add the index as one that takes writes and serves no reads, and the job that fills it. ALTER TABLE adds a
//! shadow table.

use sql_catalog::catalog::{
    Descriptor, IndexDescriptor, IndexKind, IndexState, Persistence, ShadowTableDescriptor, TableDescriptor,
};
use sql_plan::table::for_build;
use sql_runtime::access::{ExecContext, Steps, TableReader};
use sql_state::shared::{JobKind, JobRecord};
use sql_types::{Oid, Result};

use super::change;
use super::index::NewIndex;
use super::names::made_up;
use super::rewrite::codec;

/// Blocks of a table that is read at once while its writers wait: some milliseconds.
const SHORT_BLOCKS: usize = 4;

/// Whether an index is built by a job. CONCURRENTLY requests it.
pub(super) async fn suits(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    index: &IndexDescriptor,
    concurrently: bool,
) -> Result<bool> {
    Ok(may(cx, table, index) && (concurrently || is_busy(cx, table).await?))
}

/// Whether a job could build the index.
pub(super) fn may(cx: &ExecContext<'_>, table: &TableDescriptor, index: &IndexDescriptor) -> bool {
    let index = index.clone().rebuilt(table, cx.txn.catalog().snapshot());
    may_take_steps(cx, table) && index.kind() != IndexKind::Unsearchable
}

/// Whether a change of the table may go on after its transaction.
pub(super) fn may_take_steps(cx: &ExecContext<'_>, table: &TableDescriptor) -> bool {
    !matches!(cx.txn.steps, Steps::One)
        && table.partitioned.is_none()
        && table.persistence != Persistence::Temporary
}

/// Whether the table's writers could maintain a shadow table: it is standalone, and no key of it is checked later or against
/// other rows.
pub(super) fn may_succeed(cx: &ExecContext<'_>, table: &TableDescriptor) -> bool {
    let catalog = cx.txn.catalog().snapshot();
    may_take_steps(cx, table)
        && table.computed_columns().next().is_none()
        && table.parents().next().is_none()
        && !catalog.heads_partition_tree(table)
        && !sql_bind::bind::body::has_calling_check(catalog, table)
        && catalog.indexes_of(table.oid).all(|i| i.exclusion.is_empty() && !i.deferral.is_deferrable())
}

/// Whether a job is worthwhile to avoid blocking others: a small table without writers is changed faster in one step.
pub(super) async fn is_busy(cx: &mut ExecContext<'_>, table: &TableDescriptor) -> Result<bool> {
    Ok(!is_short(cx, table).await? || !change::is_unwritten(cx, table).await?)
}

async fn is_short(cx: &mut ExecContext<'_>, table: &TableDescriptor) -> Result<bool> {
    let codec = codec(cx, table.oid)?;
    let mut rows = TableReader::all(&codec, cx).await?;
    for _ in 0..SHORT_BLOCKS {
        if !rows.refill(&codec).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Begins to build a new index.
pub(super) async fn create(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    new: NewIndex,
    concurrently: bool,
) -> Result<()> {
    let command = if concurrently { "CREATE INDEX CONCURRENTLY" } else { "CREATE INDEX" };
    begin(cx, table, new, JobRecord { command: command.to_owned(), ..JobRecord::default() }).await
}

/// Starts to rebuild an index as a new one, which replaces it at the end.
pub(super) async fn rebuild(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    old: &IndexDescriptor,
) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let name = made_up(catalog, table.schema, &old.name, &[], "ccnew", |_| false);
    let new =
        IndexDescriptor { name, constraint: Oid::NONE, parent: Oid::NONE, comment: None, ..old.clone() };
    let command = "REINDEX CONCURRENTLY".to_owned();
    begin(cx, table, NewIndex(new), JobRecord { command, replaces: old.oid, ..JobRecord::default() }).await
}

async fn begin(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    NewIndex(new): NewIndex,
    job: JobRecord,
) -> Result<()> {
    change::exclude_ddl(cx, table).await?;
    change::reject_if_shadowed(cx, table)?;
    let oid = cx.node.next_oid().await?;
    let index = IndexDescriptor {
        oid,
        database: table.database,
        schema: table.schema,
        table: table.oid,
        state: IndexState::WriteOnly,
        // To take the table's next number would change the table, and fail those who are writing it.
        ..for_build(IndexDescriptor { number: oid.0, ..new }, table, cx.txn.catalog().snapshot())?
    };
    change::create(cx, Descriptor::Index(index)).await?;
    start(cx, table, JobRecord { id: oid, ..job })
}

/// Begins to fill the shadow table of a table.
pub(super) async fn succeed(cx: &mut ExecContext<'_>, mut shadow_table: ShadowTableDescriptor) -> Result<()> {
    shadow_table.oid = cx.node.next_oid().await?;
    shadow_table.table.storage_id = super::table::fresh_storage(cx, &shadow_table.table).await?;
    let (id, table) = (shadow_table.oid, shadow_table.table.clone());
    change::create(cx, Descriptor::ShadowTable(shadow_table)).await?;
    let command = "ALTER TABLE".to_owned();
    start(cx, &table, JobRecord { id, command, kind: JobKind::ShadowTable, ..JobRecord::default() })
}

/// The settings to store with a job. Those of an application may hold secrets, and are left out unless a definition names them.
fn job_settings(cx: &ExecContext<'_>) -> Vec<(String, String)> {
    let is_named = |name: &str| {
        let names = |text: &str| text.to_lowercase().contains(name);
        cx.txn.catalog().snapshot().objects().any(|object| match &**object {
            Descriptor::Function(function) => names(&function.source()),
            other => other.any_expression(names),
        })
    };
    let chosen = cx.info.settings.all_chosen();
    let needed = chosen.filter(|(name, _)| sql_catalog::settings::find(name).is_some() || is_named(name));
    needed.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// Leaves a job to be done after the transaction's commit.
pub(super) fn start(cx: &mut ExecContext<'_>, table: &TableDescriptor, job: JobRecord) -> Result<()> {
    let record = JobRecord {
        database: table.database,
        table: table.oid,
        owner: cx.info.role,
        settings: job_settings(cx),
        began: cx.info.statement_start,
        ..job
    };
    record.put(cx.txn.write(cx.node, "ALTER TABLE")?)?;
    match &mut cx.txn.steps {
        Steps::Begun(jobs) => jobs.push(record),
        steps => *steps = Steps::Begun(vec![record]),
    }
    Ok(())
}
