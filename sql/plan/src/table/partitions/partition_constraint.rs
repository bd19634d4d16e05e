//! Whether a row may be in a partition: every partitioned table above it would route the row to it.

use super::Partitions;
use crate::expr::EvalContext;
use sql_catalog::catalog::{CatalogSnapshot, ColumnMap, TableDescriptor};
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::sync::Arc;

/// PostgreSQL's partition constraint.
#[derive(Debug, Default)]
pub struct PartitionConstraint {
    levels: Vec<Level>,
}

#[derive(Debug)]
struct Level {
    partitions: Arc<Partitions>,
    /// The one among them that the row has to go to.
    own: Oid,
    /// From the partitioned table to the table whose rows are checked.
    columns: ColumnMap,
}

impl PartitionConstraint {
    /// Of a table that is not a partition it holds for all rows.
    pub fn of(catalog: &CatalogSnapshot, table: &TableDescriptor) -> Result<PartitionConstraint> {
        let (mut levels, mut own) = (vec![], table.oid);
        for above in catalog.partitioned_above(table) {
            let (partitions, columns) =
                (Partitions::of(catalog, above.oid)?, ColumnMap::between(above, table)?);
            levels.push(Level { partitions, own, columns });
            own = above.oid;
        }
        Ok(PartitionConstraint { levels })
    }

    /// Whether there are rows for which it does not hold.
    pub fn can_fail(&self) -> bool {
        !self.levels.is_empty()
    }

    pub fn holds(&self, eval: &EvalContext<'_>, row: &[Datum]) -> Result<bool> {
        for Level { partitions, own, columns } in &self.levels {
            let key = match columns.is_same() {
                true => partitions.key_of(eval, row)?,
                false => partitions.key_of(eval, &columns.up(row))?,
            };
            if partitions.find(Some(eval), &key)? != Some(*own) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
