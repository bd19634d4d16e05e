//! Partitioned tables as version 0.1 stores them: all rows lie in the table's own storage, and its partitions are names for
//! parts of them. Such a table cannot be used or altered until `ddl::migrate` has converted it.

use sql_types::{Oid, Result, SqlError, SqlState};

use super::{CatalogSnapshot, TableDescriptor};

impl CatalogSnapshot {
    /// Whether the table holds the rows of its partitions. These are migrated together: checking the first is enough.
    pub fn is_unmigrated(&self, table: &TableDescriptor) -> bool {
        table.partitioned.is_some() && self.children(table.oid).next().and_then(holder).is_some()
    }

    /// All such tables, oldest first.
    pub fn unmigrated(&self) -> Vec<&TableDescriptor> {
        let parents = self.children.keys().filter_map(|oid| self.table(*oid));
        let mut found: Vec<_> = parents.filter(|table| self.is_unmigrated(table)).collect();
        found.sort_unstable_by_key(|table| table.oid);
        found
    }

    /// 55000 for such a table and for its partitions.
    pub fn reject_unmigrated(&self, table: &TableDescriptor) -> Result<()> {
        let whole = match holder(table) {
            Some(whole) => self.table(whole),
            None => Some(table).filter(|table| self.is_unmigrated(table)),
        };
        let Some(whole) = whole else { return Ok(()) };
        let message = format!("partitioned table \"{}\" has not been migrated", whole.name);
        Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .with_detail("It is stored as an older version of the server has left it.")
            .with_hint("The server log shows what the migration is waiting for."))
    }
}

/// The table that has the rows of a partition without any of its own.
fn holder(table: &TableDescriptor) -> Option<Oid> {
    table.partition.as_ref().filter(|partition| !partition.has_rows).map(|partition| partition.of)
}
