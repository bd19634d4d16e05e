//! What depends on operator families and classes, and what these depend on.

use sql_catalog::catalog::{CatalogSnapshot, OperatorFamilyDescriptor};
use sql_types::Oid;
use sql_types::registry::extension;

use super::{DependencyKind, Object, tables};

pub(super) fn dependents(catalog: &CatalogSnapshot, oid: Oid, add: &mut dyn FnMut(Object, DependencyKind)) {
    let extension_of = |used| catalog.extension(extension::bringing(used)?.name).map(|it| it.oid);
    let is_dropped = |used: Oid| catalog.defining_object(used) == oid || extension_of(used) == Some(oid);
    for class in catalog.operator_families().filter(|it| it.class.is_some()) {
        if class.family() == oid {
            add(Object::Whole(class.oid), DependencyKind::Part);
        } else if class.references().any(is_dropped) {
            add(Object::Whole(class.oid), DependencyKind::Use);
        }
        if class.oid == oid || catalog.partition_hash_function(class.oid).is_some_and(is_dropped) {
            let users = partitioned_by(catalog, |used| used.oid == class.oid);
            users.for_each(|table| add(Object::Whole(table), DependencyKind::Use));
        }
    }
}

/// The tables whose partition key has one of some user-defined classes.
pub(in crate::ddl) fn partitioned_by(
    catalog: &CatalogSnapshot,
    is_among: impl Fn(&OperatorFamilyDescriptor) -> bool,
) -> impl Iterator<Item = Oid> {
    tables(catalog).filter_map(move |table| {
        let parts = table.partitioned.as_ref()?.columns.iter();
        parts.filter_map(|part| catalog.operator_family(part.class)).any(&is_among).then_some(table.oid)
    })
}
