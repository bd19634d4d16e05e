//! Partitions in statements: one is read as the rows of its table that it has, and what is written to it goes to
//! the table.

use super::security::{some_rows, truth};
use super::updatable::Command;
use super::{Binder, Kept, bind_stored_condition};
use crate::catalog::{CatalogSnapshot, Descriptor, Partition, TableDescriptor};
use crate::ir::{Expr, FromColumn, Offset, Query, RowCheck, RowRule};
use crate::parse::rewrite::follows_only;
use crate::{Result, SqlError};
use std::sync::Arc;

/// The partitioned table, and the condition on its rows that a partition has.
fn part<'c>(catalog: &'c CatalogSnapshot, partition: &Partition) -> Result<(&'c Arc<Descriptor>, Expr)> {
    let found = catalog.get(partition.of);
    let Some((descriptor, Descriptor::Table(table))) = found.map(|d| (d, &**d)) else {
        return Err(SqlError::internal("a partition without its table"));
    };
    let text = catalog.partition_condition(table, partition);
    Ok((descriptor, bind_stored_condition(catalog, &text, table, Kept::Check)?))
}

/// The table that takes what is written to a partition, under the partition's name; `None`: the table is no
/// partition.
pub(crate) fn behind(catalog: &CatalogSnapshot, own: &TableDescriptor) -> Option<Arc<Descriptor>> {
    let whole = catalog.table(own.partition.as_ref()?.of)?;
    let mut table = TableDescriptor {
        name: own.name.clone(),
        schema: own.schema,
        owner: own.owner,
        acl: own.acl.clone(),
        partition: own.partition.clone(),
        ..whole.clone()
    };
    for (column, own) in table.columns.iter_mut().zip(&own.columns) {
        column.acl.clone_from(&own.acl);
    }
    Some(Arc::new(Descriptor::Table(table)))
}

/// What new rows have to meet when they are written to a partition.
pub(crate) fn partition_check(catalog: &CatalogSnapshot, target: &Descriptor) -> Result<Option<RowCheck>> {
    let Descriptor::Table(table) = target else { return Ok(None) };
    let Some(partition) = &table.partition else { return Ok(None) };
    let (_, condition) = part(catalog, partition)?;
    let rule = RowRule::Partition { schema: table.schema, name: table.name.clone() };
    Ok(Some(RowCheck { rule, condition }))
}

impl Binder<'_> {
    /// The condition that ONLY before its name puts on a partitioned table, which has no rows of its own.
    pub(super) fn own_rows(&self, table: &TableDescriptor, at: Offset) -> Option<Expr> {
        (table.partitioned.is_some() && follows_only(self.text, at?)).then(|| truth(false))
    }

    /// The query that reads a partition, or a table without its partitions; `None`: the name at `at` means all rows.
    pub(super) fn partition_rows(
        &self,
        descriptor: &Arc<Descriptor>,
        columns: &[FromColumn],
        at: Offset,
    ) -> Result<Option<Query>> {
        let Descriptor::Table(table) = &**descriptor else { return Ok(None) };
        if let Some(none) = self.own_rows(table, at) {
            return Ok(Some(some_rows(descriptor, table.oid, columns, none)));
        }
        let Some(partition) = &table.partition else { return Ok(None) };
        let (whole, condition) = part(self.catalog, partition)?;
        let rows = some_rows(whole, table.oid, columns, condition);
        Ok(Some(Query { view: Some(descriptor.clone()), ..rows }))
    }

    /// The target of a statement that changes a partition.
    pub(super) fn partition_target(
        &mut self,
        table: &TableDescriptor,
        command: Command,
    ) -> Result<Arc<Descriptor>> {
        let target = behind(self.catalog, table);
        let target = target.ok_or_else(|| SqlError::internal("a partition without its table"))?;
        match command {
            Command::Merge => return Err(SqlError::not_built("MERGE into a partition")),
            Command::Insert => {}
            Command::Update | Command::Delete => {
                self.view_filter = partition_check(self.catalog, &target)?.map(|check| check.condition);
            }
        }
        Ok(target)
    }
}
