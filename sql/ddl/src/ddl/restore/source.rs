//! One database as a backup has it. `database_scope` lists what is read of it: the two change together.

use super::notice;
use crate::ddl::duplicate::lasting;
use crate::ddl::migrate::{restored_definitions, separate};
use crate::ddl::names::no_database;
use sql_catalog::catalog::store::{
    catalog_span, counters_span, decode, descriptors_span, sequence_key, sequences_span,
};
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, SequenceDescriptor, TableDescriptor, storage_of};
use sql_runtime::access::ExecContext;
use sql_runtime::access::large_object::store::spans as large_objects;
use sql_state::shared::SequenceState;
use sql_state::shared::backup_values::ts_of;
use sql_state::shared::backups::{BackupSnapshot, Backups, DataSnapshot, DatabaseScope, RestoreTarget};
use sql_syntax::backup::{Restore, Restored};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::{HashMap, HashSet};
use storage::Ts;
use storage::engine::Span;
use storage::key::prefix_span;
use txn::{KvBlock, ReadView};

pub(super) struct RestoreSource {
    pub(super) data_snapshot: Box<dyn DataSnapshot>,
    /// Without what jobs were still building.
    pub(super) catalog: CatalogSnapshot,
    /// A notice for each of those, with its table.
    pub(super) unfinished: Vec<(Oid, SqlError)>,
    /// The rows of sequences, by key.
    counts: HashMap<Vec<u8>, SequenceState>,
    /// The partitioned tables whose storage has the rows of their partitions, and that `catalog` shows as migrated.
    holders: HashSet<Oid>,
}

impl RestoreSource {
    /// Afterwards this cluster gives out no OID and no row id that the backup has.
    pub(super) async fn open(
        backups: &dyn Backups,
        restore: &Restore,
        database: &str,
        cx: &mut ExecContext<'_>,
    ) -> Result<RestoreSource> {
        let time = |text: &str| match cx.call().io().input(TypeRef::of(Oid::TIMESTAMPTZ), text)? {
            Datum::Timestamp(micros) => Ok(ts_of(micros)),
            _ => Err(SqlError::internal("a time that is none")),
        };
        let at = restore.at.as_deref().map(time).transpose()?;
        let at = at.or(restore.before_commit.as_deref().map(just_before).transpose()?);
        let target = RestoreTarget { at, backup: restore.backup.clone(), database: database.to_owned() };
        let mut data_snapshot = backups.open((&restore.from).into(), target).await?;
        let catalog = checked_catalog(&mut *data_snapshot, &restore.what, database, cx).await;
        cx.notices.extend(data_snapshot.notices());
        let mut catalog = catalog?;
        let unfinished = take_unfinished(&mut catalog);
        restored_definitions(&mut catalog);
        for (key, value) in
            read(&*data_snapshot, counters_span(), |key, value| Ok((key.to_vec(), value.to_vec()))).await?
        {
            cx.node.count_beyond(&key, &value).await?;
        }
        let count = |key: &[u8], value: &[u8]| Ok((key.to_vec(), SequenceState::decode(value)?));
        let counts = read(&*data_snapshot, sequences_span(), count).await?.into_iter().collect();
        Ok(RestoreSource { data_snapshot, catalog, unfinished, counts, holders: HashSet::new() })
    }

    /// Gives the partitions of a table the catalog entries of today, if an older build has stored it.
    pub(super) async fn migrate(&mut self, table: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
        let whole = self.catalog.table(table).filter(|table| self.catalog.is_unmigrated(table)).cloned();
        let Some(whole) = whole else { return Ok(()) };
        // They do not come back.
        let passing = self.catalog.children(table).filter(|it| self.catalog.is_temporary(it.schema));
        for partition in passing.map(|it| it.oid).collect::<Vec<_>>() {
            self.catalog.remove(partition);
        }
        separate(&mut self.catalog, &whole, &*self.data_snapshot, cx).await?;
        restored_definitions(&mut self.catalog);
        self.holders.insert(table);
        Ok(())
    }

    /// The partitioned table in whose storage the rows of a partition lie; `None`: in its own.
    pub(super) fn holder(&self, table: &TableDescriptor) -> Option<Oid> {
        table.partition.as_ref().map(|partition| partition.of).filter(|whole| self.holders.contains(whole))
    }

    /// The state of a sequence in the backup. Values that a node had reserved count as used.
    pub(super) fn count(&self, sequence: &SequenceDescriptor) -> SequenceState {
        self.counts.get(&sequence_key(sequence)).copied().unwrap_or_else(|| SequenceState::initial(sequence))
    }
}

/// Returns the last time before a commit. Unlike a `timestamptz`, its id tells apart the commits of one millisecond.
fn just_before(commit_id: &str) -> Result<Ts> {
    let id = commit_id.parse::<i64>().ok().filter(|id| *id > 0).ok_or_else(|| {
        SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "before_commit must be a commit_id of pg_drops")
    })?;
    Ok(Ts(id.cast_unsigned()).prev())
}

/// The catalog of a database. Afterwards `data_snapshot` is one that needs no fallback while `what` is read.
async fn checked_catalog(
    data_snapshot: &mut dyn BackupSnapshot,
    what: &Restored,
    database: &str,
    cx: &ExecContext<'_>,
) -> Result<CatalogSnapshot> {
    loop {
        if !data_snapshot.check(vec![catalog_span(), counters_span(), sequences_span()]).await? {
            continue;
        }
        let catalog = read_catalog(data_snapshot, database).await?.ok_or_else(|| {
            let message = format!("database \"{database}\" does not exist in the backup");
            SqlError::new(SqlState::INVALID_CATALOG_NAME, message)
        })?;
        let spans = match what {
            Restored::Database { .. } => database_spans(&catalog),
            Restored::Table { name, .. } => {
                let table = super::table::find(&catalog, name, cx)?;
                // In a backup of version 0.1 the table above a partition holds its rows.
                catalog
                    .partition_tree(table.oid)
                    .into_iter()
                    .chain(catalog.partitioned_above(table))
                    .map(storage_of)
                    .collect()
            }
        };
        if data_snapshot.check(spans).await? {
            return Ok(catalog);
        }
    }
}

/// All that RESTORE reads of a database, as `view` shows it.
pub async fn database_scope(view: &ReadView, name: &str) -> Result<DatabaseScope> {
    let catalog = read_catalog(view, name).await?.ok_or_else(|| no_database(name))?;
    Ok(DatabaseScope { oid: catalog.database, name: name.to_owned(), spans: database_spans(&catalog) })
}

fn database_spans(catalog: &CatalogSnapshot) -> Vec<Span> {
    let mut spans = vec![descriptors_span(Oid::NONE), descriptors_span(catalog.database), counters_span()];
    spans.extend(large_objects(catalog.database));
    spans.extend(lasting(catalog).into_iter().filter_map(|object| match object {
        Descriptor::Table(table) => Some(storage_of(table)),
        Descriptor::Sequence(sequence) => Some(prefix_span(&sequence_key(sequence))),
        _ => None,
    }));
    spans
}

/// The catalog of a database; `None`: the snapshot has none of that name, or no more than its name.
async fn read_catalog(data_snapshot: &dyn DataSnapshot, database: &str) -> Result<Option<CatalogSnapshot>> {
    let descriptor = |key: &[u8], value: &[u8]| decode(key, value).map(|(_, object)| object);
    let shared = read(data_snapshot, descriptors_span(Oid::NONE), descriptor).await?;
    let is_it = |object: &&Descriptor| matches!(object, Descriptor::Database(it) if it.name == database);
    let Some(oid) = shared.iter().find(is_it).map(Descriptor::oid) else { return Ok(None) };
    let own = read(data_snapshot, descriptors_span(oid), descriptor).await?;
    Ok((!own.is_empty()).then(|| CatalogSnapshot::of(oid, shared.into_iter().chain(own))))
}

/// For spans of the catalog, which is in memory anyway.
async fn read<T: Send>(
    data_snapshot: &dyn DataSnapshot,
    span: Span,
    decode: impl Fn(&[u8], &[u8]) -> Result<T> + Send,
) -> Result<Vec<T>> {
    let (mut scan, mut block, mut found) = (data_snapshot.scan(span), KvBlock::default(), vec![]);
    while scan.next_block(&mut block).await? {
        for (key, value) in block.iter() {
            found.push(decode(key, value)?);
        }
    }
    Ok(found)
}

/// Jobs are not restored, so these would never be finished.
fn take_unfinished(catalog: &mut CatalogSnapshot) -> Vec<(Oid, SqlError)> {
    let found = lasting(catalog).into_iter().filter_map(|object| match object {
        // That of a partitioned table waits for ATTACH PARTITION, not for a job.
        Descriptor::Index(index)
            if !index.is_valid() && catalog.table(index.table).is_some_and(|it| it.partitioned.is_none()) =>
        {
            let message = format!("index \"{}\" is left out: it was still being built", index.name);
            Some((index.oid, index.table, message))
        }
        Descriptor::ShadowTable(next) => {
            let name = &next.table.name;
            let message = format!("table \"{name}\" is as it was before an ALTER TABLE that was not done");
            Some((next.oid, next.table.oid, message))
        }
        _ => None,
    });
    let found: Vec<_> = found.collect();
    found.iter().for_each(|(oid, ..)| catalog.remove(*oid));
    found.into_iter().map(|(_, table, message)| (table, notice(message))).collect()
}
