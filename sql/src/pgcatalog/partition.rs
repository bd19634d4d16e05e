//! Partitioned tables: `pg_partitioned_table`, `pg_inherits`, and how keys and bounds are written.

use super::CatalogCx;
use super::constraint::tables;
use super::expression::{self, Kind, Style, is_bare};
use super::index::operator_class;
use crate::bind::Names;
use crate::catalog::builtin::Row;
use crate::catalog::builtin::value::{count, flag, int2vector, letter, named, oid, oidvector};
use crate::catalog::{Column, PartitionBound, PartitionStrategy, RangeEdge, TableDescriptor, VirtualTable};
use crate::quote::{quote_identifier, quote_standard};
use crate::types::Datum;
use crate::{Oid, Result};

fn key_columns(table: &TableDescriptor) -> Vec<&Column> {
    let key = table.partitioned.as_ref().map_or(&[][..], |key| &key.columns);
    key.iter().filter_map(|part| table.column(part.column)).collect()
}

/// `pg_partitioned_table`.
pub(super) fn rows(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = vec![];
    for table in tables(cx) {
        let Some(key) = &table.partitioned else { continue };
        let columns = key_columns(table);
        let is_default =
            |t: &&TableDescriptor| matches!(&t.partition, Some(p) if p.bound == PartitionBound::Default);
        let default = cx.catalog.children(table.oid).find(is_default);
        let class = |c: &&Column| operator_class(cx.catalog, c.ty.oid).unwrap_or(Oid::NONE);
        let known = [
            ("partrelid", oid(table.oid)),
            ("partstrat", letter(if key.strategy == PartitionStrategy::Range { 'r' } else { 'l' })),
            ("partnatts", count(columns.len())),
            ("partdefid", oid(default.map_or(Oid::NONE, |table| table.oid))),
            ("partattrs", int2vector(key.columns.iter().map(|part| part.column))),
            ("partclass", oidvector(columns.iter().map(class))),
            ("partcollation", oidvector(columns.iter().map(|c| c.ty.collation))),
        ];
        rows.push(named(view, &known));
    }
    Ok(rows)
}

/// `pg_inherits`.
pub(super) fn parents(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |table: &TableDescriptor| {
        let partition = table.partition.as_ref()?;
        let known = [
            ("inhrelid", oid(table.oid)),
            ("inhparent", oid(partition.of)),
            ("inhseqno", Datum::Int4(1)),
            ("inhdetachpending", flag(false)),
        ];
        Some(named(view, &known))
    };
    Ok(tables(cx).into_iter().filter_map(row).collect())
}

/// `pg_get_partkeydef`.
pub(crate) fn key_shown(names: &Names<'_>, table: Oid) -> Option<String> {
    let table = names.catalog.table(table)?;
    let columns: Vec<String> = key_columns(table).iter().map(|c| quote_identifier(&c.name)).collect();
    Some(format!("{} ({})", table.partitioned.as_ref()?.strategy.word(), columns.join(", ")))
}

/// `pg_get_partition_constraintdef`.
pub(crate) fn condition_shown(names: &Names<'_>, table: Oid) -> Option<String> {
    let partition = names.catalog.table(table)?.partition.as_ref()?;
    let whole = names.catalog.table(partition.of)?;
    let text = names.catalog.partition_condition(whole, partition);
    Some(expression::shown(names, whole, Kind::Condition, &text, Style::Plain))
}

/// The bounds of a partition as they stand behind `PARTITION OF`.
pub(super) fn bound_shown(names: &Names<'_>, table: &TableDescriptor) -> Option<String> {
    let partition = table.partition.as_ref()?;
    let columns = key_columns(names.catalog.table(partition.of)?);
    Some(match &partition.bound {
        PartitionBound::Default => "DEFAULT".to_owned(),
        PartitionBound::Hash { modulus, remainder } => {
            format!("FOR VALUES WITH (modulus {modulus}, remainder {remainder})")
        }
        PartitionBound::List(values) => {
            let value = |value: &Option<String>| match (value, columns.first()) {
                (Some(value), Some(column)) => literal(column, value),
                _ => "NULL".to_owned(),
            };
            format!("FOR VALUES IN ({})", values.iter().map(value).collect::<Vec<_>>().join(", "))
        }
        PartitionBound::Range { from, to } => {
            format!("FOR VALUES FROM {} TO {}", range_end(&columns, from), range_end(&columns, to))
        }
    })
}

/// One end of a range.
pub(crate) fn range_end(columns: &[&Column], end: &[RangeEdge]) -> String {
    let shown = |(column, edge): (&&Column, &RangeEdge)| match edge {
        RangeEdge::Lowest => "MINVALUE".to_owned(),
        RangeEdge::Highest => "MAXVALUE".to_owned(),
        RangeEdge::Value(value) => literal(column, value),
    };
    format!("({})", columns.iter().zip(end).map(shown).collect::<Vec<_>>().join(", "))
}

fn literal(column: &Column, value: &str) -> String {
    match column.ty.oid {
        Oid::BOOL => if value == "t" { "true" } else { "false" }.to_owned(),
        ty if is_bare(ty, value) => value.to_owned(),
        _ => quote_standard(value),
    }
}

/// A table and what it is a partition of, itself first; empty for what has nothing to do with partitions.
pub(crate) fn ancestors(names: &Names<'_>, table: Oid) -> Vec<Oid> {
    match names.catalog.table(table) {
        Some(TableDescriptor { partition: Some(partition), .. }) => vec![table, partition.of],
        Some(TableDescriptor { partitioned: Some(_), .. }) => vec![table],
        _ => vec![],
    }
}

/// `pg_partition_tree`: table, parent, whether it has no partitions, level.
pub(crate) fn tree(names: &Names<'_>, table: Oid) -> Vec<Datum> {
    let row = |table: Oid, parent: Option<Oid>, leaf: bool, level: i32| {
        Datum::record(vec![
            (Oid::REGCLASS, Datum::Oid(table)),
            (Oid::REGCLASS, parent.map_or(Datum::Null, Datum::Oid)),
            (Oid::BOOL, Datum::Bool(leaf)),
            (Oid::INT4, Datum::Int4(level)),
        ])
    };
    match names.catalog.table(table) {
        Some(TableDescriptor { partition: Some(partition), .. }) => {
            vec![row(table, Some(partition.of), true, 0)]
        }
        Some(TableDescriptor { partitioned: Some(_), .. }) => {
            let below = names.catalog.children(table).map(|p| row(p.oid, Some(table), true, 1));
            std::iter::once(row(table, None, false, 0)).chain(below).collect()
        }
        _ => vec![],
    }
}
