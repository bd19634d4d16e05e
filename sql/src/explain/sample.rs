//! The rows that `EXPLAIN (ANALYZE, SAMPLE)` has kept, as text.

use sql_catalog::ir::{FromColumn, FromEntry, Query};
use sql_catalog::privilege::disclosure::Source;
use sql_plan::plan::explain::Sample;
use sql_plan::plan::{NestedQuery, NestedTable};
use sql_runtime::access::ExecContext;
use sql_state::log::bounded_name;
use sql_types::Oid;
use sql_types::types::Datum;

/// A name, a place in the row and a type.
type Column = (String, usize, Oid);

/// Of rows of the loop: the columns that the query reads of these items.
pub(super) fn of_tables<'t>(
    rows: Option<Vec<Vec<Datum>>>,
    tables: impl Iterator<Item = &'t NestedTable>,
    cx: &ExecContext<'_>,
) -> Option<Sample> {
    let (rows, mut columns) = (rows?, vec![]);
    for table in tables {
        let Some(entry) = table.step.ranges.first() else { continue };
        for (place, position) in (table.at..).zip(&table.wanted) {
            let column =
                entry.columns.iter().find(|column| usize::try_from(column.number - 1) == Ok(*position));
            let name = |column: &FromColumn| match (&entry.alias[..], &column.name[..]) {
                (_, "") => format!("column{}", column.number),
                ("", name) => name.to_owned(),
                (alias, name) => format!("{alias}.{name}"),
            };
            let column = column.filter(|column| is_visible(entry, column, cx));
            columns.extend(column.map(|column| (name(column), place, column.ty.oid)));
        }
    }
    (!columns.is_empty()).then(|| shown(&rows, columns, cx))
}

/// A scan may read columns that the statement does not name, which no privilege check has covered.
fn is_visible(entry: &FromEntry, column: &FromColumn, cx: &ExecContext<'_>) -> bool {
    let viewer = cx.info.viewer(cx.txn.catalog().snapshot());
    let table = entry.kind.table().and_then(|stored| stored.as_table());
    table.is_none_or(|table| viewer.may_see(Source::Columns(&table, &[column.number])))
}

/// Of rows of the select list.
pub(super) fn of_targets(
    rows: Option<Vec<Vec<Datum>>>,
    (query, nested): (&Query, &NestedQuery),
    cx: &ExecContext<'_>,
) -> Option<Sample> {
    let (rows, mut names) = (rows?, query.targets.iter().filter(|target| !target.junk));
    let column = |(place, (_, ty)): (usize, &(_, Oid))| {
        (
            names.next().map_or_else(|| format!("column{}", place + 1), |target| target.name.clone()),
            place,
            *ty,
        )
    };
    Some(shown(&rows, nested.targets.iter().enumerate().map(column).collect(), cx))
}

fn shown(rows: &[Vec<Datum>], columns: Vec<Column>, cx: &ExecContext<'_>) -> Sample {
    let call = cx.call();
    let text = |row: &[Datum], (_, place, ty): &Column| {
        Some(bounded_name(&call.io().try_to_text(*ty, row.get(*place)?).ok()??))
    };
    let rows = rows.iter().map(|row| columns.iter().map(|column| text(row, column)).collect()).collect();
    Sample { columns: columns.into_iter().map(|(name, ..)| name).collect(), rows }
}
