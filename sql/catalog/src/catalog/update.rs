//! Adds descriptors to a snapshot and removes them, together with their entries in its maps.

use super::{
    CatalogSnapshot, Descriptor, HashedMap, OrderedMap, OrderedSet, TextSearchKind, TypeDefinition,
    TypeDescriptor,
};
use sql_types::Oid;
use sql_types::registry::extension::{self, Known};
use std::hash::Hash;
use std::sync::Arc;

impl CatalogSnapshot {
    /// Adds or replaces one descriptor.
    pub fn put(&mut self, descriptor: impl Into<Arc<Descriptor>>) {
        let descriptor = descriptor.into();
        self.remove(descriptor.oid());
        self.update_maps(&descriptor, Update::Add);
        self.objects.insert_mut(descriptor.oid(), descriptor);
    }

    /// Removes a descriptor; nothing happens when it is not there.
    pub fn remove(&mut self, oid: Oid) {
        (self.compiled, self.sorted) = Default::default();
        let Some(old) = self.objects.get(&oid).cloned() else { return };
        self.objects.remove_mut(&oid);
        self.update_maps(&old, Update::Remove);
    }

    fn update_maps(&mut self, descriptor: &Descriptor, update: Update) {
        let (oid, name) = (descriptor.oid(), descriptor.name().to_owned());
        for own in constraint_names(descriptor).into_iter().chain([&name]) {
            update.set(&mut self.names, (own.clone(), oid));
        }
        for referenced in descriptor.references() {
            update.set(&mut self.referrers, (referenced, oid));
        }
        if descriptor.may_have_row_literal() {
            update.set(&mut self.row_literals, oid);
        }
        match descriptor {
            Descriptor::Database(_) => update.name(&mut self.databases, name, oid),
            Descriptor::Role(_) => update.name(&mut self.roles, name, oid),
            Descriptor::Tablespace(_) => update.name(&mut self.tablespaces, name, oid),
            Descriptor::Publication(_) => update.name(&mut self.publications, name, oid),
            Descriptor::Schema(_) => update.name(&mut self.schemas, name, oid),
            Descriptor::Type(ty) => {
                update.name(&mut self.types, (ty.schema, name), oid);
                update.map(&mut self.arrays, ty.array_oid, oid);
            }
            Descriptor::Foreign(_) => {}
            Descriptor::EventTrigger(_) => update.name(&mut self.event_triggers, name, oid),
            Descriptor::Subscription(_) => update.name(&mut self.subscriptions, name, oid),
            Descriptor::TextSearchConfiguration(it) => {
                update.name(&mut self.text_search, (TextSearchKind::Configuration, it.schema, name), oid);
            }
            Descriptor::TextSearchDictionary(it) => {
                update.name(&mut self.text_search, (TextSearchKind::Dictionary, it.schema, name), oid);
            }
            Descriptor::Rule(rule) => update.name(&mut self.rules, (rule.relation, name), oid),
            Descriptor::Operator(_) => update.set(&mut self.operators, (name, oid)),
            Descriptor::OperatorFamily(_) => update.set(&mut self.operator_families, oid),
            Descriptor::Saga(saga) => update.name(&mut self.sagas, (saga.schema, name), oid),
            Descriptor::Collation(it) => update.name(&mut self.collations, (it.schema, name), oid),
            Descriptor::Function(it) => update.set(&mut self.functions, (it.schema, name, oid)),
            Descriptor::Table(table) => {
                update.name(&mut self.relations, (table.schema, name), oid);
                update.set(&mut self.stems, (table.has_newer_stems, oid));
                table.parents().for_each(|parent| update.list(&mut self.children, parent, oid, Place::ByAge));
                for key in &table.foreign_keys {
                    update.list(&mut self.referenced_by, key.referenced_table, oid, Place::Last);
                }
            }
            Descriptor::Index(index) => {
                update.name(&mut self.relations, (index.schema, name), oid);
                update.list(&mut self.indexes, index.table, oid, Place::ByAge);
            }
            Descriptor::Sequence(it) => update.name(&mut self.relations, (it.schema, name), oid),
            Descriptor::View(it) => update.name(&mut self.relations, (it.schema, name), oid),
            Descriptor::Composite(it) => update.name(&mut self.relations, (it.schema, name), oid),
            Descriptor::Extension(it) => {
                for ty in extension::named(&name).into_iter().flat_map(Known::types) {
                    update.name(&mut self.types, (it.schema, ty.name.to_owned()), ty.oid);
                    if ty.elem != Oid::NONE {
                        update.map(&mut self.arrays, ty.oid, ty.elem);
                    }
                }
                update.name(&mut self.extensions, name, oid);
            }
            Descriptor::Builtin(it) => update.map(&mut self.builtins, (it.class, it.object), oid),
            Descriptor::ShadowTable(it) => update.map(&mut self.shadow_tables, it.table.oid, oid),
        }
    }
}

/// Without those of NOT NULL, and those that indexes have.
fn constraint_names(descriptor: &Descriptor) -> Vec<&String> {
    match descriptor {
        Descriptor::Table(table) => {
            let triggers = table.triggers.iter().filter(|it| it.constraint.is_some()).map(|it| &it.name);
            let keys = table.foreign_keys.iter().map(|key| &key.name);
            table.checks.iter().map(|check| &check.name).chain(keys).chain(triggers).collect()
        }
        Descriptor::Type(TypeDescriptor { definition: TypeDefinition::Domain(domain), .. }) => {
            domain.checks.iter().map(|check| &check.name).collect()
        }
        _ => vec![],
    }
}

#[derive(Clone, Copy)]
enum Update {
    Add,
    Remove,
}

/// Where a list takes a new object.
#[derive(Clone, Copy)]
enum Place {
    Last,
    ByAge,
}

impl Update {
    /// A name that another object has taken meanwhile stays.
    fn name<K: Ord>(self, names: &mut OrderedMap<K, Oid>, name: K, oid: Oid) {
        match self {
            Update::Add => names.insert_mut(name, oid),
            Update::Remove if names.get(&name) == Some(&oid) => _ = names.remove_mut(&name),
            Update::Remove => {}
        }
    }

    fn map<K: Eq + Hash>(self, map: &mut HashedMap<K, Oid>, key: K, oid: Oid) {
        match self {
            Update::Add => map.insert_mut(key, oid),
            Update::Remove => _ = map.remove_mut(&key),
        }
    }

    fn set<K: Ord>(self, set: &mut OrderedSet<K>, key: K) {
        match self {
            Update::Add => set.insert_mut(key),
            Update::Remove => _ = set.remove_mut(&key),
        }
    }

    /// No list is empty, or has an object twice.
    fn list(self, lists: &mut HashedMap<Oid, Vec<Oid>>, key: Oid, oid: Oid, place: Place) {
        match (self, lists.get_mut(&key), place) {
            (Update::Add, None, _) => lists.insert_mut(key, vec![oid]),
            (Update::Add, Some(list), Place::Last) if list.contains(&oid) => {}
            (Update::Add, Some(list), Place::Last) => list.push(oid),
            (Update::Add, Some(list), Place::ByAge) => list.insert(list.partition_point(|it| *it < oid), oid),
            (Update::Remove, None, _) => {}
            (Update::Remove, Some(list), _) => {
                list.retain(|listed| *listed != oid);
                if list.is_empty() {
                    lists.remove_mut(&key);
                }
            }
        }
    }
}
