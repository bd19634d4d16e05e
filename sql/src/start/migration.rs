//! When the partitioned tables of older builds are migrated (`ddl::migrate`): at the start, before any session.
//!
//! A table that cannot be migrated then does not keep the node from starting. It stays closed (`catalog::unmigrated`) while the
//! rest of the database serves, so that whatever blocks it can be ended.

use crate::session::Session;
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::feature::PARTITION_TREES;
use sql_catalog::catalog::{CatalogSnapshot, TableDescriptor, schema_name};
use sql_catalog::privilege::disclosure::is_subject;
use sql_ddl::ddl;
use sql_runtime::analyze::{Extent, analyze};
use sql_runtime::node::SqlNode;
use sql_state::shared::Sessions;
use sql_syntax::Isolation;
use sql_types::{Oid, Result, SqlState};
use std::sync::Arc;
use std::time::Duration;
use txn::{LockObject, TableMode, TxnOptions};

/// The interval between checks of what blocks a table.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A table to migrate.
struct Pending {
    database: Oid,
    table: Oid,
    /// `database.schema.table`, for the log.
    name: String,
    /// What the log has last said that it waits for.
    waits_for: String,
}

/// Migrates what can be now. What has to wait follows in the background.
pub(super) async fn run(node: &Arc<SqlNode>) {
    let mut all = vec![];
    for catalog in node.catalog.all() {
        let database = catalog.get(catalog.database).map_or("", |database| database.name());
        all.extend(catalog.unmigrated().into_iter().map(|table| Pending {
            database: catalog.database,
            table: table.oid,
            name: format!("{database}.{}.{}", schema_name(&catalog, table.schema), table.name),
            waits_for: String::new(),
        }));
    }
    all.sort_unstable_by_key(|pending| (pending.database, pending.table));
    let mut waiting = round(node, all).await;
    if waiting.is_empty() {
        return;
    }
    let (stops, node) = (node.stops(), Arc::downgrade(node));
    let later = async move {
        while !waiting.is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
            let Some(node) = node.upgrade() else { return };
            waiting = round(&node, waiting).await;
        }
    };
    tokio::spawn(async move {
        tokio::select! {
            () = later => {}
            () = stops => {}
        }
    });
}

/// Returns those that still wait.
async fn round(node: &Arc<SqlNode>, tables: Vec<Pending>) -> Vec<Pending> {
    let mut waiting = vec![];
    for mut pending in tables {
        let Some(catalog) = node.catalog.snapshot(pending.database) else { continue };
        let Some(table) = catalog.table(pending.table) else { continue };
        match obstacle(node, &catalog, table) {
            None => migrate_and_report(node, table, &pending.name).await,
            Some(reason) => {
                if reason != pending.waits_for {
                    let (table, reason) = (&*pending.name, &*reason);
                    tracing::warn!(table, reason, "a partitioned table is closed until it can be migrated");
                }
                pending.waits_for = reason;
                waiting.push(pending);
            }
        }
    }
    waiting
}

/// What blocks the migration.
fn obstacle(node: &SqlNode, catalog: &CatalogSnapshot, table: &TableDescriptor) -> Option<String> {
    let prepared =
        node.prepared.list().unwrap_or_default().iter().any(|prepared| prepared.database == table.database);
    if prepared && is_in_use(node, catalog, table) {
        return Some("a prepared transaction may have used it: end those in pg_prepared_xacts".to_owned());
    }
    node.options.requirements.require(&PARTITION_TREES).err().map(|error| error.to_string())
}

/// A prepared transaction names rows by their old keys. Through a foreign key it does so without a lock on their table.
fn is_in_use(node: &SqlNode, catalog: &CatalogSnapshot, table: &TableDescriptor) -> bool {
    let near =
        catalog.partition_tree(table.oid).into_iter().chain(catalog.referencing(table.oid)).map(|it| it.oid);
    let mut near = near.chain(table.foreign_keys.iter().map(|key| key.referenced_table));
    let mut probe = node.db.begin(TxnOptions::default());
    near.any(|oid| {
        let object = LockObject::Table { database: table.database.0, table: oid.0 };
        !probe.try_lock_table(object, TableMode::AccessExclusive)
    })
}

async fn migrate_and_report(node: &Arc<SqlNode>, whole: &TableDescriptor, table: &str) {
    tracing::info!(table, "the rows of a partitioned table are being moved to its partitions");
    match migrate(node, whole).await {
        Ok(rows) => tracing::info!(table, rows, "a partitioned table is migrated"),
        Err(error) => {
            let advice = match error.code() == SqlState::DISK_FULL {
                true => "make room for twice the size of the table, then restart",
                false => "the next start retries",
            };
            tracing::error!(table, %error, advice, "a partitioned table is not migrated, and stays closed");
            return;
        }
    }
    let Some(catalog) = node.catalog.snapshot(whole.database) else { return };
    report_changes(&catalog, whole, table);
    if let Err(error) = gather_statistics(node, &catalog, whole).await {
        tracing::warn!(table, %error, "its partitions have no statistics: run ANALYZE");
    }
}

/// What has acted on statements that name a partition, and does so no longer.
fn report_changes(catalog: &CatalogSnapshot, whole: &TableDescriptor, table: &str) {
    if whole.triggers.iter().any(|trigger| !trigger.each_row) {
        tracing::warn!(table, "its statement triggers no longer run for statements that name a partition");
    }
    // A partition was changed as a view is: under the policies that hold for its owner.
    for partition in catalog.children(whole.oid).filter(|it| is_subject(catalog, it.owner, whole)) {
        let partition = &*partition.name;
        tracing::warn!(table, partition, "its policies no longer limit changes that name the partition");
    }
}

async fn migrate(node: &Arc<SqlNode>, whole: &TableDescriptor) -> Result<u64> {
    let sessions = Arc::new(Sessions::default());
    let mut session = Session::of_role(node, &sessions, whole.database, Oid::BOOTSTRAP_ROLE)?;
    let unhurried = ["statement_timeout", "lock_timeout"].map(|name| (name.to_owned(), "0".to_owned()));
    session.apply_startup(&[], &unhurried)?;
    let info = session.begin_alone(Isolation::ReadCommitted, "migration").await?;
    let done = match session.context(&info) {
        Ok(mut cx) => ddl::migrate(whole.oid, &mut cx).await,
        Err(error) => Err(error),
    };
    session.end_alone(done).await
}

/// For the partitions of a table that had some.
async fn gather_statistics(
    node: &Arc<SqlNode>,
    catalog: &Arc<CatalogSnapshot>,
    whole: &TableDescriptor,
) -> Result<()> {
    if node.statistics.of(whole).is_none() {
        return Ok(());
    }
    let view = node.db.view(node.db.snapshot_ts());
    analyze(node, catalog, whole.oid, &|_| true, Extent::Requested, view, CancelToken::default()).await?;
    Ok(())
}
