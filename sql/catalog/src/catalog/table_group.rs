//! Table groups: the tables and indexes that split together, at one value of the column that their keys begin with.
//!
//! - Two tables are in one group if a foreign key leads from the first primary key column of one to that of the other, or if
//!   one is a partition of the other.
//! - A table without a primary key joins the group of its first foreign key that refers to such a column.
//! - An index is a `member` if it begins with its table's column of the group.
//! - An index that begins with another foreign key column joins the group of the referenced table, whose row its writers lock anyway.
//! - Any other index can split by load, as a group of its own.
//!
//! Groups follow from the catalog alone, and nothing of them is stored. `row_ids` places rows that have no key, and `align`
//! storage that is newer than the group's splits.

mod align;
mod member;
mod row_ids;
#[cfg(test)]
mod tests;

pub use align::{SpanMove, SpanParts};
pub use member::{GroupMember, GroupValue};
pub use row_ids::ROW_COUNTER_BITS;

use super::keys::{OUT_OF_LINE_INDEX, entries_prefix, key_kind_of};
use super::sagas::SAGA_SCHEMA;
use super::{CatalogSnapshot, Descriptor, IndexDescriptor, TableDescriptor};
use sql_types::Oid;
use sql_types::types::TypeRef;
use std::collections::BTreeSet;
use storage::key::{
    ColumnOrder, Nulls, SortOrder, UNLOGGED_SIDS, prefix_span, split_table_prefix, table_prefix,
};
use txn::SpanSet;

#[derive(Clone, Debug)]
pub struct TableGroup {
    /// Never empty. The first one is the rows of the table with the oldest storage, or a lone index.
    members: Vec<GroupMember>,
    /// The tables whose rows lie under row ids.
    keyless: Vec<KeylessTable>,
    /// The rows of its tables before they were truncated or rewritten.
    predecessors: Vec<GroupMember>,
}

#[derive(Clone, Debug)]
struct KeylessTable {
    oid: Oid,
    /// The number of the column that refers to the group.
    column: i16,
    prefix: Vec<u8>,
}

impl TableGroup {
    /// The group of a table, which may be alone in it. `None`: the table has no column to split by, is temporary, belongs
    /// to the server, or is partitioned and has no partition.
    pub fn of(catalog: &CatalogSnapshot, table: Oid) -> Option<TableGroup> {
        TableGroup::new(catalog, &linked_tables(catalog, catalog.table(table)?))
    }

    /// All groups of a database.
    pub fn all(catalog: &CatalogSnapshot) -> Vec<TableGroup> {
        let tables = catalog.objects().filter(|object| matches!(***object, Descriptor::Table(_)));
        let (mut rest, mut groups) = (tables.map(|table| table.oid()).collect::<BTreeSet<_>>(), vec![]);
        while let Some(table) = rest.pop_first().and_then(|oid| catalog.table(oid)) {
            let linked = linked_tables(catalog, table);
            for (table, _) in &linked {
                rest.remove(&table.oid);
            }
            groups.extend(TableGroup::new(catalog, &linked));
        }
        groups
    }

    fn new(catalog: &CatalogSnapshot, tables: &[Linked<'_>]) -> Option<TableGroup> {
        let mut stored: Vec<_> = tables.iter().filter(|(table, _)| table.partitioned.is_none()).collect();
        stored.sort_by_key(|(table, _)| (table.key_columns.is_empty(), table.storage_oid()));
        stored.first().filter(|(table, _)| !table.key_columns.is_empty())?;
        let mut group = TableGroup { members: vec![], keyless: vec![], predecessors: vec![] };
        for &(table, column) in stored {
            let (ty, prefix) = (type_of(catalog, table, column)?, table_prefix(table.storage_id, 0));
            let kind = key_kind_of(ty.oid, catalog)?;
            let member =
                |index, prefix, order| GroupMember { table: table.oid, index, ty, kind, prefix, order };
            match table.key_columns.is_empty() {
                true => group.keyless.push(KeylessTable { oid: table.oid, column, prefix }),
                false => group.members.push(member(None, prefix, ColumnOrder::KEY)),
            }
            for index in catalog.indexes_of(table.oid) {
                let order = leading_order(index, column);
                group
                    .members
                    .extend(order.map(|order| member(Some(index.oid), entries_prefix(table, index), order)));
            }
        }
        let referencing: BTreeSet<Oid> =
            tables.iter().flat_map(|(table, _)| catalog.referencing(table.oid)).map(|it| it.oid).collect();
        for table in referencing.into_iter().filter_map(|oid| catalog.table(oid)) {
            let refers_here = |parent: Oid| tables.iter().any(|(table, _)| table.oid == parent);
            let joining = other_indexes(catalog, table).filter(|(_, parent)| parent.is_some_and(refers_here));
            group.members.extend(joining.map(|(member, _)| member));
        }
        Some(group)
    }

    /// A group for each index of a database that is in none of `all`.
    pub fn of_lone_indexes(catalog: &CatalogSnapshot) -> Vec<TableGroup> {
        let tables = catalog.objects().filter_map(|object| match &**object {
            Descriptor::Table(table) => Some(table),
            _ => None,
        });
        let lone =
            tables.flat_map(|table| other_indexes(catalog, table)).filter(|(_, parent)| parent.is_none());
        lone.map(|(member, _)| TableGroup { members: vec![member], keyless: vec![], predecessors: vec![] })
            .collect()
    }

    pub fn members(&self) -> &[GroupMember] {
        &self.members
    }

    /// Returns the out-of-line values of its tables that have a primary key. Most tables have none, so they become
    /// members only by `add`: each member costs every range of the group a span.
    pub fn out_of_line_values(&self) -> Vec<GroupMember> {
        let of_rows = |rows: &GroupMember| {
            let (table, _) = split_table_prefix(&rows.prefix).ok().filter(|(it, _)| it.index_no == 0)?;
            Some(GroupMember { prefix: table_prefix(table.sid, OUT_OF_LINE_INDEX), ..rows.clone() })
        };
        self.members.iter().filter_map(of_rows).collect()
    }

    /// Lets one of its `out_of_line_values` split and move with the rows.
    pub fn add(&mut self, values: GroupMember) {
        self.members.push(values);
    }

    /// The member that stands for the group where no table is named.
    pub fn first(&self) -> &GroupMember {
        &self.members[0]
    }

    /// Whether a split at a value is just a split at a key.
    pub fn is_one_span(&self) -> bool {
        self.members.len() + self.keyless.len() == 1
    }

    /// All keys of the members.
    pub fn spans(&self) -> SpanSet {
        self.members.iter().map(GroupMember::span).collect()
    }

    /// The keys of the members that begin with `value` or a greater one.
    pub fn spans_from(&self, value: &GroupValue) -> SpanSet {
        self.members.iter().filter_map(|member| member.span_from(value)).collect()
    }

    /// The rows of the tables without a primary key.
    pub fn keyless_spans(&self) -> SpanSet {
        self.keyless.iter().map(|table| prefix_span(&table.prefix)).collect()
    }

    /// The value that a key of a member begins with.
    pub fn value_of(&self, key: &[u8]) -> Option<GroupValue> {
        self.members.iter().find_map(|member| member.value_of(key))
    }

    /// What a range that holds `held` gives to a new one when it splits at `value`. `None`: it has no key of the group from
    /// there on, or nothing else.
    pub fn split(&self, held: &SpanSet, value: &GroupValue) -> Option<SpanSet> {
        let given = held.intersection(&self.spans_from(value));
        if given.is_empty() || held.difference(&given).difference(&self.keyless_spans()).is_empty() {
            return None;
        }
        // Storage that has just been replaced may still lie in the range.
        let begins_there = |member: &GroupMember| {
            member.key_of(value).is_some_and(|key| held.iter().any(|span| span.lo == key))
        };
        if held.intersection(&self.spans()) == given && self.members.iter().any(begins_there) {
            return None;
        }
        Some(given.iter().cloned().chain(self.row_ids_to_give(held, value)).collect())
    }
}

/// A table, and the number of its column of the group.
type Linked<'c> = (&'c TableDescriptor, i16);

/// The tables of a group, found from one of them.
fn linked_tables<'c>(catalog: &'c CatalogSnapshot, table: &'c TableDescriptor) -> Vec<Linked<'c>> {
    let with_column = |table| Some((table, group_column(catalog, table)?));
    let mut found: Vec<Linked<'_>> = with_column(table).into_iter().collect();
    let (mut seen, mut at) = (BTreeSet::from([table.oid]), 0);
    while let Some(&(table, _)) = found.get(at) {
        let below = catalog.referencing(table.oid).chain(catalog.children(table.oid));
        let below =
            below.filter(|other| parents(catalog, other).iter().any(|parent| parent.oid == table.oid));
        let linked = parents(catalog, table).into_iter().chain(below);
        found.extend(linked.filter(|other| seen.insert(other.oid)).filter_map(with_column));
        at += 1;
    }
    found
}

fn may_split(catalog: &CatalogSnapshot, table: &TableDescriptor) -> bool {
    table.storage_id < UNLOGGED_SIDS && Some(table.schema) != catalog.schema(SAGA_SCHEMA)
}

/// The indexes that begin with another column than that of their table's group, each with the table that the column refers to.
fn other_indexes<'c>(
    catalog: &'c CatalogSnapshot,
    table: &'c TableDescriptor,
) -> impl Iterator<Item = (GroupMember, Option<Oid>)> {
    let (own, is_stored) =
        (group_column(catalog, table), table.partitioned.is_none() && may_split(catalog, table));
    catalog.indexes_of(table.oid).filter_map(move |index| {
        let column = index.columns.first().filter(|first| is_stored && Some(first.column) != own)?.column;
        let (order, ty) = (leading_order(index, column)?, type_of(catalog, table, column)?);
        let (kind, prefix) = (key_kind_of(ty.oid, catalog)?, entries_prefix(table, index));
        let parent =
            references(catalog, table).find(|(from, _)| *from == column).map(|(_, parent)| parent.oid);
        Some((GroupMember { table: table.oid, index: Some(index.oid), ty, kind, prefix, order }, parent))
    })
}

fn group_column(catalog: &CatalogSnapshot, table: &TableDescriptor) -> Option<i16> {
    if !may_split(catalog, table) {
        return None;
    }
    table.key_columns.first().copied().or_else(|| Some(references(catalog, table).next()?.0))
}

/// The tables whose group this one joins.
fn parents<'c>(catalog: &'c CatalogSnapshot, table: &'c TableDescriptor) -> Vec<&'c TableDescriptor> {
    let Some(first) = table.key_columns.first() else {
        // One at most: a table without a key must not join two groups into one.
        return references(catalog, table).map(|(_, parent)| parent).take(1).collect();
    };
    let referenced =
        references(catalog, table).filter(|(column, _)| column == first).map(|(_, parent)| parent);
    let partitioned = catalog.partitioned_above(table).take(1).filter(|above| !above.key_columns.is_empty());
    referenced.chain(partitioned).collect()
}

/// The columns of a table that refer to the first column of a primary key and sort as it does, each with that key's table.
fn references<'c>(
    catalog: &'c CatalogSnapshot,
    table: &'c TableDescriptor,
) -> impl Iterator<Item = (i16, &'c TableDescriptor)> {
    table.foreign_keys.iter().filter_map(move |key| {
        let parent = catalog.table(key.referenced_table)?;
        let first = parent.key_columns.first()?;
        let (column, _) = key.columns.iter().zip(&key.referenced_columns).find(|(_, to)| *to == first)?;
        let class = |table, column| Some(key_class(type_of(catalog, table, column)?.oid));
        (class(table, *column)? == class(parent, *first)?).then_some((*column, parent))
    })
}

fn type_of(catalog: &CatalogSnapshot, table: &TableDescriptor, column: i16) -> Option<TypeRef> {
    Some(catalog.base_type(table.column(column)?.ty))
}

/// Equal values of the types of one class are the same `GroupValue`.
fn key_class(ty: Oid) -> Oid {
    match ty {
        Oid::INT2 | Oid::INT4 => Oid::INT8,
        Oid::VARCHAR => Oid::TEXT,
        other => other,
    }
}

/// How an index orders `column`, if its entries begin with it.
fn leading_order(index: &IndexDescriptor, column: i16) -> Option<ColumnOrder> {
    let is_plain =
        index.has_entries() && index.kind() != super::IndexKind::Inverted && index.exclusion.is_empty();
    let first = index.columns.first().filter(|first| is_plain && first.column == column)?;
    Some(ColumnOrder {
        sort: if first.descending { SortOrder::Descending } else { SortOrder::Ascending },
        nulls: if first.nulls_first { Nulls::First } else { Nulls::Last },
    })
}
