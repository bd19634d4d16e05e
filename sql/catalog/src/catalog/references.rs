//! Foreign keys and the indexes that they rely on, across partitions.
//!
//! A key FROM a partitioned table has a stored copy in each partition (`ForeignKey::parent`). A key TO a partitioned table
//! is stored once. PostgreSQL derives a constraint from it for each referenced partition; those are computed here, for
//! catalogs and messages.

use super::naming::made_up_names;
use super::{CatalogSnapshot, ForeignKey, IndexDescriptor, PartitionBound, TableDescriptor};
use rustc_hash::FxHashSet;
use sql_types::Oid;
use sql_types::oid::derived;
use std::sync::Arc;

/// A foreign key with the table that has it.
pub type KeyOfTable<'c> = (&'c TableDescriptor, &'c ForeignKey);

/// The foreign keys that reference a table, excluding copies, each as its table and its position there.
struct KeysTo(Vec<(Oid, usize)>);

impl TableDescriptor {
    /// Maps the column numbers of another table in the partition tree to this table's.
    pub fn numbers_of(&self, relative: &TableDescriptor, numbers: &[i16]) -> Vec<i16> {
        let here = |number: &i16| Some(self.column_named(&relative.column(*number)?.name)?.number);
        numbers.iter().filter_map(here).collect()
    }
}

impl CatalogSnapshot {
    /// The part of a partitioned index that one of its table's own partitions has.
    pub fn index_part(&self, index: Oid, partition: Oid) -> Option<&IndexDescriptor> {
        self.indexes_of(partition).find(|part| part.parent == index)
    }

    /// The parts of an index that its table's own partitions have.
    pub fn index_parts(&self, index: &IndexDescriptor) -> impl Iterator<Item = &IndexDescriptor> {
        let (oid, table) = (index.oid, index.table);
        self.children(table).filter_map(move |partition| self.index_part(oid, partition.oid))
    }

    /// An index, or its part in a partition however far below.
    pub fn index_within(&self, index: Oid, table: Oid) -> Option<&IndexDescriptor> {
        self.indexes_of(table).find(|own| {
            std::iter::successors(Some(*own), |part| self.index(part.parent)).any(|above| above.oid == index)
        })
    }

    /// The keys that name a table, without their copies in partitions.
    pub fn keys_to(&self, table: Oid) -> Vec<KeyOfTable<'_>> {
        if !self.referenced_by.contains_key(&table) {
            return vec![];
        }
        let places = self.compiled.get::<KeysTo>(table).unwrap_or_else(|| {
            let mut places = vec![];
            for child in self.referencing(table) {
                let keys = child.foreign_keys.iter().enumerate();
                let keys = keys.filter(|(_, key)| key.referenced_table == table && key.parent == Oid::NONE);
                places.extend(keys.map(|(at, _)| (child.oid, at)));
            }
            let places = Arc::new(KeysTo(places));
            self.compiled.put(table, places.clone());
            places
        });
        let key = |(child, at): &(Oid, usize)| {
            let child = self.table(*child)?;
            Some((child, child.foreign_keys.get(*at)?))
        };
        places.0.iter().filter_map(key).collect()
    }

    /// The keys that rows of a table may be referred to by: those to itself and to the partitioned tables above it. The
    /// oldest first.
    pub fn keys_over(&self, table: &TableDescriptor) -> Vec<KeyOfTable<'_>> {
        let mut keys = self.keys_to(table.oid);
        keys.extend(self.partitioned_above(table).flat_map(|above| self.keys_to(above.oid)));
        keys.sort_by_key(|(_, key)| key.oid);
        keys
    }

    /// A key and its copies, each after the one that it was made of.
    pub fn key_with_copies<'c>(&'c self, key: KeyOfTable<'c>) -> Vec<KeyOfTable<'c>> {
        let (mut all, mut at) = (vec![key], 0);
        while let Some((table, key)) = all.get(at).copied() {
            for partition in self.children(table.oid) {
                let copy = partition.foreign_keys.iter().find(|copy| copy.parent == key.oid);
                all.extend(copy.map(|copy| (partition, copy)));
            }
            at += 1;
        }
        all
    }

    /// The constraints that stand for a table's keys at each referenced partition. The `parent` of one is the key, or
    /// the one for the partition above.
    pub fn derived_keys(&self, table: &TableDescriptor) -> Arc<Vec<ForeignKey>> {
        let is_routed = |key: &ForeignKey| {
            key.parent == Oid::NONE
                && self.table(key.referenced_table).is_some_and(|it| it.partitioned.is_some())
        };
        // As the catalog has it: the caller may be changing it.
        let Some(table) = self.table(table.oid).filter(|table| table.foreign_keys.iter().any(is_routed))
        else {
            return Arc::default();
        };
        if let Some(known) = self.compiled.get(table.oid) {
            return known;
        }
        let names = table.foreign_keys.iter().map(|key| &key.name);
        let names = names.chain(table.checks.iter().map(|check| &check.name));
        let mut taken: FxHashSet<String> = names.cloned().collect();
        let mut all = vec![];
        for key in table.foreign_keys.iter().filter(|key| is_routed(key)) {
            self.derive((table, key), &mut taken, &mut all);
        }
        let all = Arc::new(all);
        self.compiled.put(table.oid, all.clone());
        all
    }

    fn derive(&self, (table, key): KeyOfTable<'_>, taken: &mut FxHashSet<String>, all: &mut Vec<ForeignKey>) {
        let Some(target) = self.table(key.referenced_table) else { return };
        let columns = key.columns.iter().filter_map(|number| table.column(*number));
        let columns: Vec<&str> = columns.map(|column| &*column.name).collect();
        let mut names = made_up_names(&table.name, &columns, "fkey");
        let mut open = self.named_in_order(target, key, key.oid);
        while let Some((partition, parent)) = open.pop() {
            let oid = derived::member(partition.oid, self.rank_of_key(partition, key.oid));
            all.push(ForeignKey {
                oid,
                name: names.find(|name| taken.insert(name.clone())).unwrap_or_default(),
                referenced_table: partition.oid,
                referenced_index: self
                    .index_within(key.referenced_index, partition.oid)
                    .map_or(Oid::NONE, |i| i.oid),
                referenced_columns: partition.numbers_of(target, &key.referenced_columns),
                comment: None,
                parent,
                ..key.clone()
            });
            open.extend(self.named_in_order(partition, key, oid));
        }
    }

    /// The partitions of a table as a stack: by age, the default one after the others that the key found there.
    fn named_in_order(
        &self,
        table: &TableDescriptor,
        key: &ForeignKey,
        parent: Oid,
    ) -> Vec<(&TableDescriptor, Oid)> {
        let partitions = self.children(table.oid).filter(|child| child.partition.is_some());
        let mut partitions: Vec<_> = partitions.map(|partition| (partition, parent)).collect();
        partitions.sort_by_key(|(table, _)| {
            let is_default = table.partition.as_ref().is_some_and(|it| it.bound == PartitionBound::Default);
            std::cmp::Reverse(if is_default { table.oid.max(key.oid) } else { table.oid })
        });
        partitions
    }

    /// The place of a key among those over a table.
    pub fn rank_of_key(&self, table: &TableDescriptor, key: Oid) -> u32 {
        self.keys_over(table).iter().take_while(|(_, other)| other.oid < key).count() as u32
    }

    /// What a key is called where it concerns the rows of one table: the referenced one, or a partition of it.
    pub fn name_of_key_at(&self, (table, key): KeyOfTable<'_>, referenced: &TableDescriptor) -> String {
        if key.referenced_table == referenced.oid {
            return key.name.clone();
        }
        let oid = derived::member(referenced.oid, self.rank_of_key(referenced, key.oid));
        let all = self.derived_keys(table);
        all.iter().find(|derived| derived.oid == oid).map_or(&key.name, |derived| &derived.name).clone()
    }
}
