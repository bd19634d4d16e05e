//! Inherited columns and checks. Descriptors only say whether a column or check is also the table's own.

use sql_types::Oid;

use super::{CatalogSnapshot, TableDescriptor};

impl CatalogSnapshot {
    /// The parents that give a table a column of that name.
    pub fn parents_with_column(&self, table: &TableDescriptor, name: &str) -> impl Iterator<Item = Oid> {
        let has = move |parent: &TableDescriptor| parent.column_named(name).is_some();
        table.parents().filter(move |parent| self.table(*parent).is_some_and(has))
    }

    /// The parents that give a table a check of that name.
    pub fn parents_with_check(&self, table: &TableDescriptor, name: &str) -> impl Iterator<Item = Oid> {
        let has =
            move |parent: &TableDescriptor| parent.checks.iter().any(|it| it.name == name && !it.no_inherit);
        table.parents().filter(move |parent| self.table(*parent).is_some_and(has))
    }
}
