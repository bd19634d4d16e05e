//! The foreign keys of a table and those that lead to it, compiled for lookups.

use crate::plan::TableRead;
use crate::table::TableCodec;
use sql_catalog::catalog::{CatalogSnapshot, ForeignKey, TableDescriptor};
use sql_types::{Result, SqlError};
use std::sync::{Arc, OnceLock};

/// One foreign key, compiled for lookups from either side.
#[derive(Debug)]
pub struct ForeignKeyPlan {
    pub key: ForeignKey,
    /// The referencing table; it may be partitioned.
    pub child: Arc<TableCodec>,
    pub child_columns: Vec<usize>,
    /// The referenced table; it may be partitioned. In `referenced_by` it is the changed one, perhaps a partition of that.
    pub parent: Arc<TableCodec>,
    pub parent_columns: Vec<usize>,
    /// The read of the rows of `child` that refer to a key, whose values are its parameters. The first execution that needs it plans it.
    pub referring: OnceLock<Arc<TableRead>>,
}

impl ForeignKeyPlan {
    /// Whether the referenced rows are in partitions of the table that the key names.
    pub fn is_routed(&self) -> bool {
        self.parent.table.partitioned.is_some() || self.parent.table.oid != self.key.referenced_table
    }

    /// Whether no single key of the referenced table decides a check.
    pub fn needs_search(&self) -> bool {
        self.key.has_period || self.is_routed()
    }
}

pub(super) fn references(
    table: &TableDescriptor,
    codec: &Arc<TableCodec>,
    catalog: &CatalogSnapshot,
) -> Result<Vec<Arc<ForeignKeyPlan>>> {
    let checked = table.foreign_keys.iter().filter(|key| !key.unchecked && !key.not_enforced);
    checked
        .map(|key| foreign_key(key, codec.clone(), TableCodec::of(catalog, key.referenced_table)?, catalog))
        .collect()
}

/// The keys to the table and to the partitioned tables above it, oldest first.
pub(super) fn referenced_by(
    table: &TableDescriptor,
    codec: &Arc<TableCodec>,
    catalog: &CatalogSnapshot,
) -> Result<Vec<Arc<ForeignKeyPlan>>> {
    let followed =
        catalog.keys_over(table).into_iter().filter(|(_, key)| !key.unfollowed && !key.not_enforced);
    followed
        .map(|(child, key)| foreign_key(key, TableCodec::of(catalog, child.oid)?, codec.clone(), catalog))
        .collect()
}

fn foreign_key(
    key: &ForeignKey,
    child: Arc<TableCodec>,
    parent: Arc<TableCodec>,
    catalog: &CatalogSnapshot,
) -> Result<Arc<ForeignKeyPlan>> {
    let target = catalog
        .table(key.referenced_table)
        .ok_or_else(|| SqlError::internal(format!("foreign key \"{}\" without its table", key.name)))?;
    let positions = |numbers: &[i16]| numbers.iter().map(|n| *n as usize - 1).collect();
    Ok(Arc::new(ForeignKeyPlan {
        key: key.clone(),
        child,
        child_columns: positions(&key.columns),
        parent_columns: positions(&parent.table.numbers_of(target, &key.referenced_columns)),
        parent,
        referring: OnceLock::new(),
    }))
}
