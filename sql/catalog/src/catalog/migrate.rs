//! The part of the migration that lies next to the catalog's decoder. The header of `sql_ddl::ddl::migrate` describes the whole.
//!
//! - `decoded` and `setting` convert what needs no transaction, whenever it is read.
//! - `index` reads and writes the format of an index, and tells which indexes may have wrong entries.
//! - `signatures` erases the name rows that 0.1.0 has left for functions.
//! - The `reject_…` functions close what the migration has not converted yet, because a prepared transaction or a full disk blocks it.

mod index;
mod signatures;

pub use index::IndexFormat;
pub use signatures::erase_obsolete_signatures;

use super::sagas::SAGA_SCHEMA;
use super::store::system_key;
use super::{CatalogSnapshot, Descriptor, TableDescriptor};
use crate::txn_error;
use cluster::Format;
use sql_types::{Oid, Result, SqlError, SqlState};
use txn::{ReadView, Transaction};

/// This system row holds the format, as 4 bytes little-endian, to which a migration has converted everything.
const MIGRATED_ROW: &str = "migrated";

/// Whether a migration to the current format has completed, or the store began with that format.
pub async fn is_complete(view: &ReadView) -> Result<bool> {
    let row = view.get(&system_key(MIGRATED_ROW)).await.map_err(txn_error)?;
    Ok(row.is_some_and(|row| row[..] == Format::CURRENT.0.to_le_bytes()))
}

/// Buffers the row that `is_complete` reads.
pub fn set_complete(txn: &mut Transaction) {
    txn.put(system_key(MIGRATED_ROW), Format::CURRENT.0.to_le_bytes().to_vec().into());
}

/// Converts a descriptor that was just decoded.
pub(super) fn decoded(mut object: Descriptor) -> Descriptor {
    let lists = match &mut object {
        Descriptor::Role(role) => vec![&mut role.settings, &mut role.settings_of_all],
        Descriptor::Database(database) => {
            let of_roles = database.role_settings.iter_mut().map(|own| &mut own.settings);
            of_roles.chain([&mut database.settings]).collect()
        }
        Descriptor::Function(function) => vec![&mut function.settings],
        _ => vec![],
    };
    lists.into_iter().flatten().for_each(|(name, value)| setting(name, value));
    object
}

/// Converts the stored value of a setting. Up to format 2, the executors had second names.
pub fn setting(name: &str, value: &mut String) {
    for (old, new) in [("point", "row"), ("relational", "batch")] {
        if name.eq_ignore_ascii_case("phantom.executor") && value.eq_ignore_ascii_case(old) {
            new.clone_into(value);
        }
    }
}

impl CatalogSnapshot {
    /// Whether a table holds the rows of its partitions, as in release d27c04f. They are migrated together, so the first one tells.
    pub fn is_unmigrated(&self, table: &TableDescriptor) -> bool {
        table.partitioned.is_some() && self.children(table.oid).next().and_then(holder).is_some()
    }

    /// Fails with 55000 for such a table and for its partitions.
    pub fn reject_unmigrated(&self, table: &TableDescriptor) -> Result<()> {
        let whole = match holder(table) {
            Some(whole) => self.table(whole),
            None => Some(table).filter(|table| self.is_unmigrated(table)),
        };
        whole.map_or(Ok(()), |whole| Err(unmigrated(&format!("partitioned table \"{}\"", whole.name))))
    }

    /// Whether the sagas of the database are only rows without descriptors, as in 0.1.0.
    pub fn has_unmigrated_sagas(&self) -> bool {
        let table = self.schema(SAGA_SCHEMA).and_then(|schema| self.relation(schema, "definition"));
        table.and_then(|table| self.table(table.oid())).is_some_and(|it| it.column_named("scope").is_none())
    }

    /// Fails with 55000 in such a database.
    pub fn reject_unmigrated_sagas(&self) -> Result<()> {
        if self.has_unmigrated_sagas() { Err(unmigrated("schema \"pg_saga\"")) } else { Ok(()) }
    }
}

/// The table that has the rows of a partition without any of its own.
fn holder(table: &TableDescriptor) -> Option<Oid> {
    table.partition.as_ref().filter(|partition| !partition.has_rows).map(|partition| partition.of)
}

fn unmigrated(what: &str) -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("{what} has not been migrated"))
        .with_detail("It is stored as an older version of the server has left it.")
        .with_hint("The server log shows what the migration is waiting for.")
}
