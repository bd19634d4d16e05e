//! Partition and inheritance trees: `pg_partitioned_table`, `pg_inherits`, and how keys and bounds are written. `constraint`:
//! the partition constraint.

mod constraint;

pub use constraint::partition_constraint_text;

use sql_bind::bind::Names;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{count, flag, int2vector, letter, named, oid, oidvector};
use sql_catalog::catalog::{
    AccessMethod, CatalogSnapshot, Descriptor, IndexColumn, PartitionBound, PartitionStrategy, RangeEdge,
    TableDescriptor, VirtualTable,
};
use sql_types::quote::{quote_identifier, quote_standard};
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::constraint::tables;
use super::expression::{self, StoredExprKind, Style, is_bare};
use super::index::class_name;
use super::{CatalogCx, class_of};

/// The collation that a part of a key has without COLLATE.
fn own_collation(catalog: &CatalogSnapshot, table: &TableDescriptor, part: &IndexColumn) -> Oid {
    part.type_in(table).map_or(Oid::NONE, |ty| catalog.base_type(ty).collation)
}

/// `pg_partitioned_table`.
pub(super) fn rows(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = vec![];
    for table in tables(cx) {
        let Some(key) = &table.partitioned else { continue };
        let is_default =
            |t: &&TableDescriptor| matches!(&t.partition, Some(p) if p.bound == PartitionBound::Default);
        let default = cx.catalog.children(table.oid).find(is_default);
        let (strategy, method) = match key.strategy {
            PartitionStrategy::Range => ('r', AccessMethod::Btree),
            PartitionStrategy::List => ('l', AccessMethod::Btree),
            PartitionStrategy::Hash => ('h', AccessMethod::Hash),
        };
        let class = |part: &IndexColumn| class_of(cx.catalog, method, part, table).unwrap_or(Oid::NONE);
        let collation = |part: &IndexColumn| match part.collation {
            Oid::NONE => own_collation(cx.catalog, table, part),
            explicit => explicit,
        };
        let texts: Vec<&str> = key.columns.iter().filter_map(|part| part.expr.as_deref()).collect();
        let known = [
            ("partrelid", oid(table.oid)),
            ("partstrat", letter(strategy)),
            ("partnatts", count(key.columns.len())),
            ("partdefid", oid(default.map_or(Oid::NONE, |table| table.oid))),
            ("partattrs", int2vector(key.columns.iter().map(|part| part.column))),
            ("partclass", oidvector(key.columns.iter().map(class))),
            ("partcollation", oidvector(key.columns.iter().map(collation))),
            ("partexprs", expression::node_list(&texts)),
        ];
        rows.push(named(view, &known));
    }
    Ok(rows)
}

/// `pg_inherits`: of tables, and of the indexes of partitions.
pub(super) fn parents(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = vec![];
    for object in cx.all(Some) {
        let parents: Vec<Oid> = match object {
            Descriptor::Table(table) => table.parents().collect(),
            Descriptor::Index(index) if index.parent != Oid::NONE => vec![index.parent],
            _ => continue,
        };
        rows.extend((1..).zip(parents).map(|(place, parent)| {
            let known = [
                ("inhrelid", oid(object.oid())),
                ("inhparent", oid(parent)),
                ("inhseqno", Datum::Int4(place)),
                ("inhdetachpending", flag(false)),
            ];
            named(view, &known)
        }));
    }
    Ok(rows)
}

/// `pg_get_partkeydef`.
pub(crate) fn key_shown(names: &Names<'_>, table: Oid) -> Option<String> {
    let table = names.catalog.table(table)?;
    let key = table.partitioned.as_ref()?;
    let parts: Vec<String> = key.columns.iter().map(|part| part_shown(names, table, part)).collect();
    Some(format!("{} ({})", key.strategy.word(), parts.join(", ")))
}

fn part_shown(names: &Names<'_>, table: &TableDescriptor, part: &IndexColumn) -> String {
    let mut shown = match &part.expr {
        None => quote_identifier(&part.plain_name(table)),
        Some(text) => {
            let shown = expression::shown(names, table, StoredExprKind::Expression, text, Style::Plain);
            let is_call = !shown.starts_with('(') && shown.ends_with(')');
            if is_call { shown } else { format!("({shown})") }
        }
    };
    if ![Oid::NONE, own_collation(names.catalog, table, part)].contains(&part.collation) {
        shown += &format!(" COLLATE {}", names.collation_shown(part.collation).unwrap_or_default());
    }
    let own = names.catalog.operator_family(part.class).map(|class| names.family_qualified(class));
    if let Some(class) = own.or_else(|| class_name(part.class)) {
        shown += &format!(" {class}");
    }
    shown
}

/// `pg_get_partition_constraintdef`.
pub(crate) fn partition_constraint_shown(names: &Names<'_>, table: Oid) -> Result<Option<String>> {
    let Some(table) = names.catalog.table(table) else { return Ok(None) };
    let text = partition_constraint_text(names.catalog, table)?;
    Ok(text.map(|text| expression::shown(names, table, StoredExprKind::Predicate, &text, Style::Plain)))
}

/// The bounds of a partition as they come after `PARTITION OF`.
pub(super) fn bound_shown(names: &Names<'_>, table: &TableDescriptor) -> Option<String> {
    let partition = table.partition.as_ref()?;
    let parent = names.catalog.table(partition.of)?;
    Some(match &partition.bound {
        PartitionBound::Default => "DEFAULT".to_owned(),
        PartitionBound::Hash { modulus, remainder } => {
            format!("FOR VALUES WITH (modulus {modulus}, remainder {remainder})")
        }
        PartitionBound::List(values) => {
            let ty = key_types(parent).next()?;
            let value = |value: &Option<String>| {
                value.as_ref().map_or_else(|| "NULL".to_owned(), |value| literal(ty, value))
            };
            format!("FOR VALUES IN ({})", values.iter().map(value).collect::<Vec<_>>().join(", "))
        }
        PartitionBound::Range { from, to } => {
            format!("FOR VALUES FROM {} TO {}", range_end(parent, from), range_end(parent, to))
        }
    })
}

fn key_types(table: &TableDescriptor) -> impl Iterator<Item = Oid> {
    table.partitioned.iter().flat_map(|key| &key.columns).filter_map(|part| Some(part.type_in(table)?.oid))
}

/// One end of a range of a table's key.
pub fn range_end(parent: &TableDescriptor, end: &[RangeEdge]) -> String {
    let shown = |(ty, edge): (Oid, &RangeEdge)| match edge {
        RangeEdge::Lowest => "MINVALUE".to_owned(),
        RangeEdge::Highest => "MAXVALUE".to_owned(),
        RangeEdge::Value(value) => literal(ty, value),
    };
    format!("({})", key_types(parent).zip(end).map(shown).collect::<Vec<_>>().join(", "))
}

fn literal(ty: Oid, value: &str) -> String {
    match ty {
        Oid::BOOL => if value == "t" { "true" } else { "false" }.to_owned(),
        ty if is_bare(ty, value) => value.to_owned(),
        _ => quote_standard(value),
    }
}

/// A table or index among partitions.
struct Node {
    parent: Option<Oid>,
    /// `None`: it is a leaf.
    below: Option<Vec<Oid>>,
}

/// `None` for what has nothing to do with partitions.
fn node(catalog: &CatalogSnapshot, relation: Oid) -> Option<Node> {
    let node = match &**catalog.get(relation)? {
        Descriptor::Table(table) => Node {
            parent: table.partition.as_ref().map(|partition| partition.of),
            below: table
                .partitioned
                .as_ref()
                .map(|_| catalog.children(relation).map(|child| child.oid).collect()),
        },
        Descriptor::Index(index) => {
            let key = catalog.table(index.table)?.partitioned.as_ref();
            let below = key.map(|_| catalog.index_parts(index).map(|part| part.oid).collect());
            Node { parent: Some(index.parent).filter(|parent| *parent != Oid::NONE), below }
        }
        _ => return None,
    };
    (node.parent.is_some() || node.below.is_some()).then_some(node)
}

/// A table or index and those that it is a partition of, itself first; empty for what has nothing to do with partitions.
pub(crate) fn ancestors(names: &Names<'_>, relation: Oid) -> Vec<Oid> {
    let first = node(names.catalog, relation).map(|_| relation);
    std::iter::successors(first, |below| node(names.catalog, *below)?.parent).collect()
}

/// `pg_partition_tree`, level by level: relation, parent, whether it is a leaf, level.
pub(crate) fn tree(names: &Names<'_>, relation: Oid) -> Vec<Datum> {
    let (mut open, mut rows) = (std::collections::VecDeque::from([(relation, 0)]), vec![]);
    while let Some((relation, level)) = open.pop_front() {
        let Some(Node { parent, below }) = node(names.catalog, relation) else { continue };
        rows.push(Datum::record(vec![
            (Oid::REGCLASS, Datum::Oid(relation)),
            (Oid::REGCLASS, parent.map_or(Datum::Null, Datum::Oid)),
            (Oid::BOOL, Datum::Bool(below.is_none())),
            (Oid::INT4, Datum::Int4(level)),
        ]));
        open.extend(below.into_iter().flatten().map(|child| (child, level + 1)));
    }
    rows
}
