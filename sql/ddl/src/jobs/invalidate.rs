//! Marks what a recovery with data loss may have made wrong. `ddl::repair` removes the marks again.
//!
//! | Object | Affected if commits may be lost in | Result |
//! |---|---|---|
//! | index | its entries, or its table's rows | It is damaged: queries do not read it, and a unique one admits no new key. |
//! | foreign key | the rows on either side | It is `NOT VALID`, and awaits its validation. |
//! | shadow table | its own storage or its table's, or as a foreign key of its table | It is dropped, so its job fails. |
//!
//! The marks commit before the first statement can meet the loss: before a range is reset, or before a node that was recovered alone
//! takes sessions. No table lock is taken, because a transaction that waits for a lost range may hold one.
//!
//! The catalog of an earlier timestamp lacks the marks, so a transaction that reads the past is refused from then on.

use super::catalog_txn::CatalogTxn;
use futures::future::BoxFuture;
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::keys::stored_prefixes;
use sql_catalog::catalog::store::system_key;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, TableDescriptor, storage_of};
use sql_catalog::txn_error;
use sql_runtime::node::SqlNode;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::BTreeSet;
use std::sync::Arc;
use storage::Ts;
use storage::key::prefix_span;
use txn::{LockSession, SpanSet, Transaction};

/// This system row holds the timestamp, as 8 bytes little-endian, of the last recovery from one node whose marks are made.
const TORN_RECOVERY_ROW: &str = "torn recovery";
/// This system row gets another value with each commit of marks.
const MARKS_ROW: &str = "recovery marks";

/// At the meta leader, before `phantomdb cluster recover` resets these ranges.
pub fn before_reset(
    node: Arc<SqlNode>,
    lost: Vec<Arc<cluster::Descriptor>>,
) -> BoxFuture<'static, Result<()>> {
    Box::pin(async move {
        let spans = node.db.keys_affected_by_reset(lost).await.map_err(txn_error)?;
        invalidate(&node, &spans, |_| {}).await
    })
}

/// At a new meta leader: marks everything, once for each `phantomdb recover` that may have torn commits.
pub fn after_torn_recovery(node: &Arc<SqlNode>) -> BoxFuture<'_, Result<()>> {
    Box::pin(async move {
        let Some(ts) = node.db.last_torn_recovery().map_err(txn_error)? else { return Ok(()) };
        let (key, row) = (system_key(TORN_RECOVERY_ROW), ts.0.to_le_bytes());
        let stored = node.db.view(node.db.snapshot_ts()).get(&key).await.map_err(txn_error)?;
        if stored.is_some_and(|stored| stored[..] == row) {
            return Ok(());
        }
        invalidate(node, &txn::lasting().into(), |txn| txn.put(key.clone(), row.to_vec().into())).await
    })
}

/// Fails with 72000 if a recovery may have damaged what was committed at a timestamp, which the caller has pinned.
pub fn require_intact(node: &SqlNode, ts: Ts) -> BoxFuture<'_, Result<()>> {
    Box::pin(async move {
        let key = system_key(MARKS_ROW);
        let latest = node.db.view(node.db.snapshot_ts().max(ts)).get(&key).await.map_err(txn_error)?;
        if latest.is_none() || latest == node.db.view(ts).get(&key).await.map_err(txn_error)? {
            return Ok(());
        }
        Err(SqlError::new(SqlState::SNAPSHOT_TOO_OLD, "the snapshot precedes a recovery with data loss")
            .with_detail("Rows and index entries of that time may be missing.")
            .with_hint("Read a later time, or restore a backup."))
    })
}

/// `record` adds a write to the transaction of the marks.
async fn invalidate(node: &Arc<SqlNode>, spans: &SpanSet, record: impl Fn(&mut Transaction)) -> Result<()> {
    let locks = LockSession::new(node.db.clone(), 0);
    loop {
        let (mut marks, mut counts) = (CatalogTxn::begin(node, &locks), [0; 3]);
        for catalog in node.catalog.all() {
            let affected = Affected::within(&catalog, spans);
            affected.mark(&mut marks, catalog.database).await?;
            let found = [&affected.indexes, &affected.foreign_keys, &affected.shadow_tables];
            counts.iter_mut().zip(found).for_each(|(count, found)| *count += found.len());
        }
        marks.txn.put(system_key(MARKS_ROW), node.db.snapshot_ts().0.to_le_bytes().to_vec().into());
        record(&mut marks.txn);
        if marks.commit(&CancelToken::default(), || ()).await? {
            let [indexes, foreign_keys, cancelled_rewrites] = counts;
            tracing::warn!(
                indexes,
                foreign_keys,
                cancelled_rewrites,
                "a recovery with data loss has invalidated objects"
            );
            return Ok(());
        }
    }
}

/// The objects of one database that depend on some keys.
#[derive(Default)]
struct Affected {
    indexes: BTreeSet<Oid>,
    foreign_keys: BTreeSet<Oid>,
    /// The tables that have these foreign keys.
    referencing_tables: BTreeSet<Oid>,
    shadow_tables: BTreeSet<Oid>,
}

impl Affected {
    fn within(catalog: &CatalogSnapshot, spans: &SpanSet) -> Affected {
        let is_lost = |prefix: &[u8]| spans.meets(&prefix_span(prefix));
        let has_lost_rows = |table: &TableDescriptor| {
            stored_prefixes(catalog, table).next().is_some_and(|(_, rows)| is_lost(&rows))
        };
        let is_tree_affected = |root: Oid| catalog.partition_tree(root).into_iter().any(has_lost_rows);
        let mut affected = Affected::default();
        for table in catalog.objects().filter_map(|object| catalog.table(object.oid())) {
            let entries =
                stored_prefixes(catalog, table).filter(|(_, it)| has_lost_rows(table) || is_lost(it));
            affected.indexes.extend(entries.filter_map(|(index, _)| Some(index?.oid)));
            for key in table.foreign_keys.iter().filter(|key| !key.not_valid) {
                if is_tree_affected(table.oid) || is_tree_affected(key.referenced_table) {
                    affected.foreign_keys.insert(key.oid);
                    affected.referencing_tables.insert(table.oid);
                }
            }
            // It would take the table's place with the wrong rows, or without the marks of the table's foreign keys.
            let shadow_table = catalog.shadow_table_of(table.oid).filter(|shadow| {
                spans.meets(&storage_of(&shadow.table))
                    || spans.meets(&storage_of(table))
                    || affected.referencing_tables.contains(&table.oid)
            });
            affected.shadow_tables.extend(shadow_table.map(|shadow| shadow.oid));
        }
        affected
    }

    async fn mark(&self, marks: &mut CatalogTxn<'_>, database: Oid) -> Result<()> {
        let objects = [&self.indexes, &self.referencing_tables, &self.shadow_tables];
        for oid in Vec::from_iter(objects.into_iter().flatten().copied()) {
            match marks.latest(database, oid).await? {
                Some(Descriptor::Index(mut index)) => {
                    index.format = index.format.damaged();
                    marks.put(Descriptor::Index(index))?;
                }
                Some(Descriptor::Table(mut table)) => {
                    for key in
                        table.foreign_keys.iter_mut().filter(|key| self.foreign_keys.contains(&key.oid))
                    {
                        (key.not_valid, key.awaits_validation) = (true, true);
                    }
                    marks.put(Descriptor::Table(table))?;
                }
                Some(Descriptor::ShadowTable(shadow)) => {
                    marks.abandon(&storage_of(&shadow.table));
                    marks.remove(&Descriptor::ShadowTable(shadow))?;
                }
                // It was dropped meanwhile.
                _ => {}
            }
        }
        Ok(())
    }
}
