//! What depends on indexes, foreign keys and triggers: their parts and copies in partitions, and the keys that rely on them.

use sql_catalog::catalog::CatalogSnapshot;

use super::{DependencyKind, Object};

pub(super) fn dependents(
    catalog: &CatalogSnapshot,
    object: Object,
    add: &mut dyn FnMut(Object, DependencyKind),
) {
    match object {
        Object::Whole(oid) => {
            if let Some(index) = catalog.index(oid) {
                catalog
                    .index_parts(index)
                    .for_each(|part| add(Object::Whole(part.oid), DependencyKind::Part));
                let keys =
                    catalog.keys_to(index.table).into_iter().filter(|(_, key)| key.referenced_index == oid);
                keys.for_each(|(table, key)| {
                    add(Object::Constraint(table.oid, key.oid), DependencyKind::Use)
                });
            }
            let keys = catalog.table(oid).map(|table| catalog.keys_over(table)).unwrap_or_default();
            for (table, key) in keys.into_iter().filter(|(table, _)| table.oid != oid) {
                add(Object::Constraint(table.oid, key.oid), DependencyKind::Use);
            }
        }
        Object::Column(table, number) => {
            let keys = catalog
                .keys_to(table)
                .into_iter()
                .filter(|(_, key)| key.referenced_columns.contains(&number));
            keys.for_each(|(table, key)| add(Object::Constraint(table.oid, key.oid), DependencyKind::Use));
        }
        Object::Constraint(table, key) => {
            for partition in catalog.children(table) {
                let copies = partition.foreign_keys.iter().filter(|copy| copy.parent == key);
                copies
                    .for_each(|copy| add(Object::Constraint(partition.oid, copy.oid), DependencyKind::Part));
            }
        }
        Object::Trigger(table, trigger) => {
            for partition in catalog.children(table) {
                let copies = partition.triggers.iter().filter(|copy| copy.parent == trigger);
                copies.for_each(|copy| add(Object::Trigger(partition.oid, copy.oid), DependencyKind::Part));
            }
        }
        _ => {}
    }
}
