//! The set of relations and types that any object references.

use super::stored_queries;
use crate::Oid;
use crate::catalog::{Bindings, CatalogSnapshot, Descriptor};
use crate::registry::RangeRow;
use rustc_hash::FxHashSet;

/// The relations and types that `of_relation`, `of_type`, `bound` or `owned_sequences` find something for. Each of those looks at
/// all objects, which is too much for every one of many partitions.
pub(super) fn all(catalog: &CatalogSnapshot) -> FxHashSet<Oid> {
    let mut named = FxHashSet::default();
    for object in catalog.objects() {
        named.extend(object.triggers().iter().filter_map(|trigger| trigger.constraint.as_ref()?.referenced));
        object.for_each_expression(&mut |_, text| {
            named.extend(Bindings::of(text).oids().map(|oid| catalog.defining_object(oid)));
        });
        match &**object {
            Descriptor::Table(table) => {
                named.extend(table.columns.iter().map(|column| column.ty.oid));
                named.extend(table.publications.first().map(|_| table.oid));
                named.extend(table.row_security.policies.first().map(|_| table.oid));
                let policies = table.row_security.policies.iter();
                named.extend(
                    policies
                        .flat_map(|it| it.using_relations.iter().chain(&it.check_relations))
                        .map(|it| it.oid),
                );
            }
            Descriptor::Composite(ty) => named.extend(ty.columns.iter().map(|column| column.ty.oid)),
            Descriptor::Type(ty) => {
                named.extend(catalog.domain(ty.oid).map(|domain| domain.base.oid));
                named.extend(RangeRow::of_user(ty.oid).map(|row| row.element));
            }
            Descriptor::Function(function) => named.extend(function.types()),
            Descriptor::Operator(operator) => named.extend([operator.left, operator.right, operator.result]),
            Descriptor::Sequence(sequence) => named.extend(sequence.owned_by.map(|(table, _)| table)),
            _ => {}
        }
    }
    for (_, query) in stored_queries(catalog) {
        let bound = query.types.iter().map(|(_, oid)| *oid).chain(query.row_types.iter().map(|row| row.oid));
        named.extend(
            query.relations.iter().map(|it| it.oid).chain(bound.map(|oid| catalog.defining_object(oid))),
        );
    }
    named
}
