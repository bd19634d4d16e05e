//! The catalog of a transaction whose snapshot is older than the newest catalog.
//!
//! Such a transaction uses the newest definitions, as in PostgreSQL, so it obeys the latest privileges and runs the latest code. Its
//! rows are still those of the snapshot, and four things follow from that:
//!
//! - An index that was built later lacks the entries of these rows. It is maintained, but not read.
//! - A table that was truncated or refilled is read in its earlier storage, and a later NOT NULL does not hold for its rows.
//! - A table that was rewritten with other columns cannot be read.
//! - The system catalogs are tables, so they show the snapshot.
//!
//! A historical read keeps the whole schema of its timestamp instead (`as_of`).

use super::as_of::with_latest_rights;
use super::overlay::next_version;
use super::{CatalogSnapshot, Descriptor, IndexDescriptor, TableDescriptor};
use sql_types::Oid;
use sql_types::types::TypeRef;
use std::sync::Arc;
use storage::Ts;

/// What a catalog knows of the older snapshot that it is used with.
#[derive(Clone, Debug)]
pub struct OlderSnapshot {
    /// The catalog of the snapshot, with the transaction's own changes.
    pub then: Arc<CatalogSnapshot>,
    /// The committed catalog from which the privileges and the code come.
    pub now: Arc<CatalogSnapshot>,
    /// Whether the schema is that of `then`.
    pub is_historical: bool,
}

impl CatalogSnapshot {
    /// The version of the committed catalog from which its privileges and its code come.
    pub fn rights_version(&self) -> Ts {
        self.older.as_ref().map_or(self.version, |older| older.now.version)
    }

    /// The catalog that the transaction's snapshot shows.
    pub fn at_snapshot(&self) -> &CatalogSnapshot {
        self.older.as_ref().map_or(self, |older| &older.then)
    }

    /// The same as an owned handle.
    pub(super) fn shared_at_snapshot(self: &Arc<Self>) -> Arc<CatalogSnapshot> {
        self.older.as_ref().map_or(self, |older| &older.then).clone()
    }

    /// `now` for a transaction that has used this catalog so far. Its tables are where `now` has them, as a write needs it.
    pub fn replaced_by(self: &Arc<Self>, now: &Arc<CatalogSnapshot>) -> CatalogSnapshot {
        CatalogSnapshot {
            local_version: next_version(),
            compiled: Arc::default(),
            older: Some(OlderSnapshot {
                then: self.shared_at_snapshot(),
                now: now.clone(),
                is_historical: false,
            }),
            ..CatalogSnapshot::clone(now)
        }
    }

    /// As `replaced_by`, with tables that still show the rows of the snapshot. `changed` has the descriptors that were replaced
    /// after the snapshot.
    pub fn followed_by(
        self: &Arc<Self>,
        now: &Arc<CatalogSnapshot>,
        changed: &[Arc<Descriptor>],
    ) -> CatalogSnapshot {
        let mut next = self.replaced_by(now);
        for oid in changed.iter().map(|it| it.oid()) {
            let known = self.table(oid).zip(next.table(oid));
            if let Some(table) = known.and_then(|(old, new)| for_old_rows(old, new)) {
                next.put(table);
                // With the old version, a write or a schema change notices that this is not the committed descriptor.
                next.version = self.version;
            }
        }
        next
    }

    /// Whether `followed_by` may have left out a NOT NULL of a table, so that its columns must not be copied.
    pub fn hides_not_null(&self, table: Oid) -> bool {
        let older = self.older.as_ref().filter(|older| older.now.version != self.version);
        let both = self.table(table).zip(older.and_then(|older| older.now.table(table)));
        let Some((used, latest)) = both else { return false };
        let is_nullable = |number: i16| used.column(number).is_some_and(|column| !column.not_null);
        latest.live_columns().any(|column| column.not_null && is_nullable(column.number))
    }

    /// Whether the rows of the transaction's snapshot have their entries in an index, and meet its constraint.
    pub fn is_index_readable(&self, index: &IndexDescriptor) -> bool {
        let is_valid = index.is_valid() && !self.is_stale(index);
        let Some(OlderSnapshot { then, .. }) = &self.older else { return is_valid };
        let storage = |catalog: &CatalogSnapshot| catalog.table(index.table).map(|table| table.storage_id);
        // The snapshot has no rows in newer storage.
        let has_old_rows = storage(then) == storage(self);
        let was_built =
            || then.index(index.oid).is_some_and(|old| old.is_valid() && has_same_entries(old, index));
        is_valid && (!has_old_rows || was_built())
    }

    /// The table of a partition tree that was rewritten with other columns after the transaction's snapshot, or created since in
    /// the place of a namesake, if there is one.
    pub fn rewritten_since_snapshot(&self, root: Oid) -> Option<&TableDescriptor> {
        let then = &self.older.as_ref()?.then;
        self.partition_tree(root).into_iter().find(|new| match then.table(new.oid) {
            Some(old) => old.storage_id != new.storage_id && !has_same_columns(old, new),
            None => then.relation(new.schema, &new.name).is_some(),
        })
    }
}

/// The descriptor by which a snapshot that knows a table as `old` reads it. `None`: that is `new`.
fn for_old_rows(old: &TableDescriptor, new: &TableDescriptor) -> Option<Descriptor> {
    if old.storage_id != new.storage_id {
        let in_place = || TableDescriptor {
            name: new.name.clone(),
            schema: new.schema,
            partition: new.partition.clone(),
            inherits: new.inherits.clone(),
            triggers: new.triggers.clone(),
            ..old.clone()
        };
        return has_same_columns(old, new)
            .then(|| with_latest_rights(Descriptor::Table(in_place()), &Descriptor::Table(new.clone())));
    }
    let was_nullable = |number: i16| old.column(number).is_none_or(|column| !column.not_null);
    if !new.columns.iter().any(|column| column.not_null && was_nullable(column.number)) {
        return None;
    }
    let mut table = new.clone();
    table.columns.iter_mut().for_each(|column| column.not_null &= !was_nullable(column.number));
    Some(Descriptor::Table(table))
}

fn has_same_columns(a: &TableDescriptor, b: &TableDescriptor) -> bool {
    fn columns(table: &TableDescriptor) -> impl Iterator<Item = (i16, &String, TypeRef)> {
        table.live_columns().map(|it| (it.number, &it.name, it.ty))
    }
    (a.primary_key, &a.key_columns) == (b.primary_key, &b.key_columns) && columns(a).eq(columns(b))
}

/// An index that is rebuilt gets another number. One without entries of its own may get another kind.
fn has_same_entries(a: &IndexDescriptor, b: &IndexDescriptor) -> bool {
    (a.number, a.kind()) == (b.number, b.kind())
}
