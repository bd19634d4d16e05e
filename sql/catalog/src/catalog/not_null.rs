//! NOT NULL as a constraint. A column stores only a name that was given; any other is derived, so that tables of every age have one.

use sql_types::Oid;
use sql_types::oid::derived;

use super::{CatalogSnapshot, Column, TableDescriptor, made_up_names};

pub struct NotNull<'t> {
    pub oid: Oid,
    pub name: String,
    pub column: &'t Column,
    /// How many parents have it.
    pub parents: usize,
}

impl NotNull<'_> {
    pub fn is_local(&self) -> bool {
        self.parents == 0 || self.column.not_null_options.is_local
    }
}

impl CatalogSnapshot {
    pub fn not_null_of<'t>(&self, table: &'t TableDescriptor, column: &str) -> Option<NotNull<'t>> {
        self.not_nulls(table).into_iter().find(|it| it.column.name == column)
    }

    /// The NOT NULL constraints of a table, in the order of its columns. An inherited one has its first parent's name.
    pub fn not_nulls<'t>(&self, table: &'t TableDescriptor) -> Vec<NotNull<'t>> {
        let columns = || table.live_columns().filter(|column| column.rejects_nulls());
        let taken: Vec<&String> = columns()
            .filter_map(|column| column.not_null_name.as_ref())
            .chain(table.checks.iter().map(|check| &check.name))
            .chain(table.foreign_keys.iter().map(|key| &key.name))
            .chain(self.indexes_of(table.oid).map(|index| &index.name))
            .collect();
        let mut all: Vec<NotNull<'t>> = vec![];
        for column in columns() {
            let (mut origin, mut own) = (table, column);
            while own.not_null_name.is_none()
                && !own.not_null_options.is_local
                && let Some(above) = self.not_null_above(origin, &column.name).first()
            {
                (origin, own) = *above;
            }
            let mut names = own.not_null_name.clone().into_iter().chain(made_up_names(
                &origin.name,
                &[&column.name],
                "not_null",
            ));
            let is_free = |name: &String| !taken.contains(&name) && all.iter().all(|it| it.name != *name);
            let name = column.not_null_name.clone().or_else(|| names.find(is_free)).unwrap_or_default();
            let parents = self.not_null_above(table, &column.name).len();
            all.push(NotNull { oid: derived::not_null(table.oid, column.number), name, column, parents });
        }
        all
    }

    /// The parents in which a column is NOT NULL.
    pub fn not_null_above(&self, table: &TableDescriptor, column: &str) -> Vec<(&TableDescriptor, &Column)> {
        let parents = table.parents().filter_map(|parent| self.table(parent));
        parents
            .filter_map(|parent| {
                Some((parent, parent.column_named(column).filter(|it| it.hands_down_not_null())?))
            })
            .collect()
    }
}
