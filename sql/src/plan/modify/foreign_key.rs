//! The foreign keys of a table and those that lead to it, compiled for look-ups.

use crate::catalog::{CatalogSnapshot, ForeignKey, TableDescriptor};
use crate::table::TableCodec;
use crate::{Result, SqlError};
use std::sync::Arc;

/// One foreign key, compiled for look-ups from either side.
#[derive(Debug)]
pub struct ForeignKeyPlan {
    pub key: ForeignKey,
    /// The referencing table.
    pub child: Arc<TableCodec>,
    pub child_columns: Vec<usize>,
    /// The referenced table.
    pub parent: Arc<TableCodec>,
    pub parent_columns: Vec<usize>,
}

pub(super) fn references(
    table: &TableDescriptor,
    codec: &Arc<TableCodec>,
    catalog: &CatalogSnapshot,
) -> Result<Vec<Arc<ForeignKeyPlan>>> {
    let checked = table.foreign_keys.iter().filter(|key| !key.unchecked);
    checked.map(|key| foreign_key(key, table, codec, catalog)).collect()
}

pub(super) fn referenced_by(
    table: &TableDescriptor,
    codec: &Arc<TableCodec>,
    catalog: &CatalogSnapshot,
) -> Result<Vec<Arc<ForeignKeyPlan>>> {
    let mut plans: Vec<Arc<ForeignKeyPlan>> = vec![];
    for child in catalog.referencing(table.oid) {
        let child_codec =
            if child.oid == table.oid { codec.clone() } else { TableCodec::of(catalog, child.oid)? };
        let leads_here = |key: &&ForeignKey| key.referenced_table == table.oid && !key.unfollowed;
        for key in child.foreign_keys.iter().filter(leads_here) {
            plans.push(foreign_key(key, child, &child_codec, catalog)?);
        }
    }
    plans.sort_by_key(|plan| plan.key.oid);
    Ok(plans)
}

fn foreign_key(
    key: &ForeignKey,
    child: &TableDescriptor,
    child_codec: &Arc<TableCodec>,
    catalog: &CatalogSnapshot,
) -> Result<Arc<ForeignKeyPlan>> {
    let parent = catalog
        .table(key.referenced_table)
        .ok_or_else(|| SqlError::internal(format!("foreign key \"{}\" without its table", key.name)))?;
    let positions = |numbers: &[i16]| numbers.iter().map(|n| *n as usize - 1).collect();
    Ok(Arc::new(ForeignKeyPlan {
        key: key.clone(),
        child: child_codec.clone(),
        child_columns: positions(&key.columns),
        parent: if parent.oid == child.oid {
            child_codec.clone()
        } else {
            TableCodec::of(catalog, parent.oid)?
        },
        parent_columns: positions(&key.referenced_columns),
    }))
}
