//! Whether a row may be in a partition: every partitioned table above it would route the row to it.

use super::Partitions;
use crate::expr::EvalContext;
use sql_catalog::catalog::{CatalogSnapshot, ColumnMap, TableDescriptor};
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::borrow::Cow;
use std::sync::Arc;

/// PostgreSQL's partition constraint. The tables of a tree share the levels above them.
#[derive(Debug, Default)]
pub struct PartitionConstraint(Option<Arc<Level>>);

/// What a partitioned table requires of the rows of one of its partitions.
#[derive(Debug)]
struct Level {
    partitions: Arc<Partitions>,
    /// The one among them that the row has to go to.
    own: Oid,
    /// From the partitioned table to that partition.
    columns: ColumnMap,
    above: Option<Arc<Level>>,
}

impl PartitionConstraint {
    /// Of a table that is not a partition it holds for all rows.
    pub fn of(catalog: &CatalogSnapshot, table: &TableDescriptor) -> Result<PartitionConstraint> {
        // `table` may differ from the catalog's descriptor, as a shadow table does, so its own level is not cached.
        let is_cached = |partition: &TableDescriptor| partition.oid != table.oid;
        let (mut level, mut missing) = (None, vec![]);
        let with_above = std::iter::once(table).chain(catalog.partitioned_above(table));
        for (partition, parent) in with_above.zip(catalog.partitioned_above(table)) {
            level = catalog.compiled.get::<Level>(partition.oid).filter(|_| is_cached(partition));
            if level.is_some() {
                break;
            }
            missing.push((partition, parent));
        }
        for (partition, parent) in missing.into_iter().rev() {
            let (partitions, columns) =
                (Partitions::of(catalog, parent.oid)?, ColumnMap::between(parent, partition)?);
            let new = Arc::new(Level { partitions, own: partition.oid, columns, above: level });
            if is_cached(partition) {
                catalog.compiled.put(partition.oid, new.clone());
            }
            level = Some(new);
        }
        Ok(PartitionConstraint(level))
    }

    /// Whether there are rows for which it does not hold.
    pub fn can_fail(&self) -> bool {
        self.0.is_some()
    }

    pub fn holds(&self, eval: &EvalContext<'_>, row: &[Datum]) -> Result<bool> {
        let mut row = Cow::Borrowed(row);
        for level in std::iter::successors(self.0.as_deref(), |level| level.above.as_deref()) {
            let Level { partitions, own, columns, .. } = level;
            if !columns.is_same() {
                row = Cow::Owned(columns.up(&row));
            }
            if partitions.find(Some(eval), &partitions.key_of(eval, &row)?)? != Some(*own) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
