//! `pg_stats_ext` and `pg_statistic_ext_data`: what ANALYZE found out for CREATE STATISTICS.

use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{letter, name, named, oid, optional};
use sql_catalog::catalog::{ExtendedStatistics, TableDescriptor, VirtualTable};
use sql_catalog::privilege::disclosure::Source;
use sql_catalog::statistics::{Dependency, GroupStatistics};
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::CatalogCx;
use super::constraint::tables;
use super::expression::Style;
use super::policy::expressions;

/// Calls `row` for each statistics object that was analyzed, with its distinct counts and its dependencies. They reveal the
/// contents: only the owner of the table sees them.
fn each(
    cx: &CatalogCx<'_>,
    row: impl Fn(&TableDescriptor, &ExtendedStatistics, [Datum; 2]) -> Row,
) -> Vec<Row> {
    let (viewer, mut rows) = (cx.session.viewer(cx.catalog), vec![]);
    for table in tables(cx).into_iter().filter(|table| !table.statistics.is_empty()) {
        let shows = viewer.may_see(Source::ExtendedStatistics(table));
        let Some(statistics) = cx.statistics.and_then(|store| store.of(table)).filter(|_| shows) else {
            continue;
        };
        for stats_object in &table.statistics {
            rows.extend(
                statistics
                    .groups
                    .get(&stats_object.oid.0)
                    .map(|found| row(table, stats_object, texts(found))),
            );
        }
    }
    rows
}

/// As PostgreSQL prints `pg_ndistinct` and `pg_dependencies`.
fn texts(found: &GroupStatistics) -> [Datum; 2] {
    let list = |columns: &[i16]| columns.iter().map(i16::to_string).collect::<Vec<_>>().join(", ");
    let object =
        |items: Vec<String>| optional((!items.is_empty()).then(|| format!("{{{}}}", items.join(", "))));
    let dependency = |it: &Dependency| format!("\"{} => {}\": {:.6}", list(&it.from), it.to, it.degree);
    [
        object(
            found.distinct.iter().map(|(columns, count)| format!("\"{}\": {count}", list(columns))).collect(),
        ),
        object(found.dependencies.iter().map(dependency).collect()),
    ]
}

pub(super) fn data(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    Ok(each(cx, |table, stats_object, [distinct, dependencies]| {
        let known = [
            ("stxoid", oid(stats_object.oid)),
            ("stxdinherit", Datum::Bool(table.partitioned.is_some())),
            ("stxdndistinct", distinct),
            ("stxddependencies", dependencies),
        ];
        named(view, &known)
    }))
}

pub(super) fn view(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    Ok(each(cx, |table, stats_object, [distinct, dependencies]| {
        let columns = stats_object.columns.iter().filter_map(|number| table.column(*number));
        let computed: Vec<Datum> =
            expressions(&names, table, stats_object, Style::Plain).into_iter().map(Datum::text).collect();
        let kinds = stats_object.kinds.iter().copied().chain((!computed.is_empty()).then_some('e'));
        let known = [
            ("schemaname", optional(names.schema(table.schema))),
            ("tablename", name(&table.name)),
            ("statistics_schemaname", optional(names.schema(stats_object.schema))),
            ("statistics_name", name(&stats_object.name)),
            ("statistics_owner", optional(names.role(stats_object.owner))),
            ("attnames", Datum::array(Oid::NAME, columns.map(|column| name(&column.name)).collect())),
            ("kinds", Datum::array(Oid::CHAR, kinds.map(letter).collect())),
            ("exprs", if computed.is_empty() { Datum::Null } else { Datum::array(Oid::TEXT, computed) }),
            ("inherited", Datum::Bool(table.partitioned.is_some())),
            ("n_distinct", distinct),
            ("dependencies", dependencies),
        ];
        named(view, &known)
    }))
}
