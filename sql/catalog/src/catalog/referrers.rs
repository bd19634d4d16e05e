//! Which objects refer to a relation or a type. A snapshot keeps this as an index, so that DDL on one table need not read all
//! other descriptors.

use super::stored_text::{may_have_row_literal, stored_sequences};
use super::{Bindings, CatalogSnapshot, Column, Descriptor, SequenceDescriptor, TypeDefinition};
use sql_types::Oid;
use sql_types::oid::derived;
use sql_types::registry::RangeRow;
use std::collections::BTreeSet;

impl Descriptor {
    /// The relations and types that it refers to, and all that its texts are bound to. The tables of indexes, foreign keys and
    /// partitions have lists of their own.
    pub(super) fn references(&self) -> BTreeSet<Oid> {
        let types = |columns: &[Column]| columns.iter().map(|column| column.ty.oid).collect();
        let mut all: BTreeSet<Oid> = match self {
            Descriptor::Table(table) => {
                let policies = table.row_security.policies.iter();
                let read = policies.flat_map(|it| it.using_relations.iter().chain(&it.check_relations));
                table.columns.iter().map(|column| column.ty.oid).chain(read.map(|it| it.oid)).collect()
            }
            Descriptor::View(view) => types(&view.columns),
            Descriptor::Composite(ty) => types(&ty.columns),
            Descriptor::Index(index) => {
                index.columns.iter().filter_map(|it| Some(it.expr_type?.oid)).collect()
            }
            Descriptor::Type(ty) => match &ty.definition {
                TypeDefinition::Domain(domain) => [domain.base.oid].into(),
                _ => RangeRow::of_user(ty.oid).iter().map(|row| row.element).collect(),
            },
            Descriptor::Function(function) => function.types().collect(),
            Descriptor::Operator(operator) => [operator.left, operator.right, operator.result].into(),
            Descriptor::Sequence(sequence) => sequence.owned_by.iter().map(|(table, _)| *table).collect(),
            _ => BTreeSet::new(),
        };
        all.extend(self.triggers().iter().filter_map(|trigger| trigger.constraint.as_ref()?.referenced));
        self.for_each_expression(&mut |_, text| {
            all.extend(Bindings::of(text).oids().chain(stored_sequences(text)))
        });
        for query in self.stored_queries() {
            all.extend(query.relations.iter().map(|relation| relation.oid));
            all.extend(
                query.types.iter().map(|(_, oid)| *oid).chain(query.row_types.iter().map(|row| row.oid)),
            );
        }
        all
    }

    pub(super) fn may_have_row_literal(&self) -> bool {
        self.any_expression(may_have_row_literal)
            || self.stored_queries().iter().any(|query| may_have_row_literal(&query.text))
    }
}

impl CatalogSnapshot {
    /// The objects that refer to an object, to its row type or to an array of either, oldest first.
    pub fn referrers(&self, object: Oid) -> impl Iterator<Item = &Descriptor> + use<'_> {
        let object = self.defining_object(object);
        let names = [object, derived::row_type(object), derived::row_array(object)];
        let names = names.into_iter().chain(self.user_array_of(object));
        let all: BTreeSet<Oid> = names.flat_map(|name| self.referrers_of_oid(name)).collect();
        all.into_iter().filter_map(|oid| Some(&**self.get(oid)?))
    }

    /// Whether any object refers to a relation's row type, or to its array type.
    pub fn is_row_type_used(&self, row_type: Oid) -> bool {
        let array = derived::relation_of_row_type(row_type).map(derived::row_array);
        array.into_iter().chain([row_type]).any(|ty| self.referrers_of_oid(ty).next().is_some())
    }

    /// The objects with a text that passes `may_have_row_literal`.
    pub fn with_row_literals(&self) -> impl Iterator<Item = &Descriptor> {
        self.row_literals.iter().filter_map(|oid| Some(&**self.get(*oid)?))
    }

    /// The sequences that the columns of a table own, oldest first.
    pub fn owned_sequences(&self, table: Oid) -> impl Iterator<Item = &SequenceDescriptor> + use<'_> {
        self.referrers_of_oid(table).filter_map(|oid| self.sequence(oid))
    }

    fn referrers_of_oid(&self, oid: Oid) -> impl Iterator<Item = Oid> + use<'_> {
        self.referrers.range((oid, Oid::NONE)..=(oid, Oid(u32::MAX))).map(|(_, referrer)| *referrer)
    }
}
