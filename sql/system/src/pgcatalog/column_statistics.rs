//! `pg_stats`: what ANALYZE found out of each column.

use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::name;
use sql_catalog::catalog::{Column, Descriptor, TableDescriptor};
use sql_catalog::privilege::disclosure::Source;
use sql_catalog::statistics::{BLOCK_SIZE, ColumnStatistics};
use sql_types::types::{Datum, input};
use sql_types::{Oid, Result};

use super::CatalogCx;

/// Returns `relpages` and `reltuples`, if the table's current storage has been analyzed.
pub(super) fn pages_and_tuples(cx: &CatalogCx<'_>, table: Oid) -> Option<(i32, f32)> {
    let table = cx.catalog.table(table)?;
    let statistics = cx.statistics?.of(table).filter(|statistics| statistics.is_of(table))?;
    let bytes = statistics.storage.map_or(0, |storage| storage.row_bytes.unwrap_or(storage.bytes));
    let pages = bytes.div_ceil(BLOCK_SIZE).max(u64::from(statistics.rows > 0.0));
    let pages = if table.partitioned.is_some() { -1 } else { i32::try_from(pages).unwrap_or(i32::MAX) };
    Some((pages, statistics.rows as f32))
}

/// Common values and histogram bounds are table data: they are visible only to roles that may read the column in every row.
fn may_read(cx: &CatalogCx<'_>, table: &TableDescriptor, column: &Column) -> bool {
    cx.session.viewer(cx.catalog).may_see(Source::Columns(table, &[column.number]))
}

pub(super) fn view(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let mut rows = vec![];
    for descriptor in cx.catalog.objects() {
        let Descriptor::Table(table) = &**descriptor else { continue };
        let Some(statistics) = cx.statistics.and_then(|s| s.of(table)) else { continue };
        let schema = names.schema(table.schema).unwrap_or_default().to_owned();
        for column in table.live_columns().filter(|column| may_read(cx, table, column)) {
            let own =
                statistics.columns.get(&column.number).map(|found| (found, table.partitioned.is_some()));
            let with_children = statistics.inherited.get(&column.number).map(|found| (found, true));
            rows.extend(
                own.into_iter().chain(with_children).map(|found| row(&schema, table, &column.name, found)),
            );
        }
    }
    Ok(rows)
}

fn row(
    schema: &str,
    table: &TableDescriptor,
    column: &str,
    (found, inherited): (&ColumnStatistics, bool),
) -> Row {
    let values = |texts: Vec<&String>| {
        let read = |text: &String| input(found.ty, text, &Default::default()).unwrap_or(Datum::Null);
        match texts.is_empty() {
            true => Datum::Null,
            false => Datum::array(found.ty.oid, texts.into_iter().map(read).collect()),
        }
    };
    let shares = |shares: Vec<f64>| match shares.is_empty() {
        true => Datum::Null,
        false => Datum::array(Oid::FLOAT4, shares.into_iter().map(|s| Datum::Float4(s as f32)).collect()),
    };
    vec![
        name(schema),
        name(&table.name),
        name(column),
        Datum::Bool(inherited),
        Datum::Float4(found.null_fraction as f32),
        Datum::Int4(found.width),
        Datum::Float4(found.distinct as f32),
        values(found.common.iter().map(|(value, _)| value).collect()),
        shares(found.common.iter().map(|(_, share)| *share).collect()),
        values(found.bounds.iter().collect()),
        found.correlation.map_or(Datum::Null, |c| Datum::Float4(c as f32)),
        Datum::Null,
        Datum::Null,
        Datum::Null,
    ]
}
