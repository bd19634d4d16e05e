//! `pg_restore_relation_stats` and `pg_restore_attribute_stats`, which a dump with statistics calls.
//!
//! Like ANALYZE, they take effect at once and no rollback undoes them. The planner has no use for pages, or for what a dump has
//! about indexes, array elements and ranges.

use super::utility::analyze::may_analyze;
use sql_catalog::catalog::{CatalogSnapshot, Column, Descriptor, TableDescriptor, key_kind};
use sql_catalog::statistics::{ColumnStatistics, TableStatistics, text_of};
use sql_plan::table::TableCodec;
use sql_runtime::access::ExecContext;
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef, compare};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::HashMap;

const RESTORE_RELATION: Oid = Oid(6362);

/// The names that the functions take, by type.
const PARAMETERS: [(&str, &str); 6] = [
    (
        "text",
        "schemaname relname attname most_common_vals histogram_bounds most_common_elems range_length_histogram range_bounds_histogram",
    ),
    ("int2", "attnum"),
    ("int4", "version relpages relallvisible relallfrozen avg_width"),
    ("bool", "inherited"),
    ("float4", "reltuples null_frac n_distinct correlation range_empty_frac"),
    ("_float4", "most_common_freqs most_common_elem_freqs elem_count_histogram"),
];

struct Arguments<'a> {
    values: HashMap<&'a str, &'a Datum>,
    /// A bad value is left out with a warning, and makes the result false.
    warnings: Vec<SqlError>,
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

impl<'a> Arguments<'a> {
    fn of(types: &[Oid], args: &'a [Datum]) -> Result<Arguments<'a>> {
        let mut given = Arguments { values: HashMap::new(), warnings: vec![] };
        for (pair, types) in args.chunks(2).zip(types.chunks(2)) {
            let ([Datum::Text(name), value], [_, ty]) = (pair, types) else {
                return Err(invalid("variadic arguments must be name/value pairs"));
            };
            let (name, ty) = (&**name, if *ty == Oid::UNKNOWN { Oid::TEXT } else { *ty });
            match PARAMETERS.iter().find(|(_, names)| names.split(' ').any(|known| known == name)) {
                _ if value.is_null() => {}
                Some((expected, _)) if sql_types::types::builtin_type_named(expected) == Some(ty) => {
                    given.values.insert(name, value);
                }
                Some((expected, _)) => {
                    given.warnings.push(invalid(format!("argument \"{name}\" must have type {expected}")))
                }
                None => given.warnings.push(invalid(format!("unrecognized argument name: \"{name}\""))),
            }
        }
        Ok(given)
    }

    fn text(&self, name: &str) -> Result<&'a str> {
        match self.values.get(name).copied() {
            Some(Datum::Text(text)) => Ok(text),
            _ => Err(invalid(format!("argument \"{name}\" must not be null"))),
        }
    }

    fn number(&mut self, name: &str, min: f32, max: f32) -> Option<f64> {
        let Datum::Float4(number) = **self.values.get(name)? else { return None };
        if !(min..=max).contains(&number) {
            self.warnings.push(invalid(format!("argument \"{name}\" is out of range")));
            return None;
        }
        Some(f64::from(number))
    }

    /// The elements of an array in text format. As with ANALYZE, only a type that keys can have keeps them.
    fn elements(&mut self, name: &str, ty: Oid, cx: &ExecContext<'_>) -> Option<Vec<Datum>> {
        let array = key_kind(ty).and(Registry::get().array_of(ty))?;
        let fault = match cx.call().io().input(TypeRef::of(array), self.text(name).ok()?) {
            Ok(Datum::Array(array)) if !array.items.iter().any(Datum::is_null) => {
                return Some(array.items.to_vec());
            }
            Ok(_) => invalid(format!("\"{name}\" array must not contain null values")),
            Err(error) => error,
        };
        self.warnings.push(fault);
        None
    }

    fn column<'t>(&self, table: &'t TableDescriptor) -> Result<&'t Column> {
        let found = match (self.text("attname").ok(), self.values.get("attnum")) {
            (Some(name), None) => table.column_named(name),
            (None, Some(Datum::Int2(number))) => table.live_columns().find(|it| it.number == *number),
            _ => return Err(invalid("must specify either \"attname\" or \"attnum\"")),
        };
        found.ok_or_else(|| {
            SqlError::new(
                SqlState::UNDEFINED_COLUMN,
                format!("column of relation \"{}\" does not exist", table.name),
            )
        })
    }
}

pub(super) async fn restore(
    function: Oid,
    types: &[Oid],
    args: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Datum> {
    let (mut given, catalog) = (Arguments::of(types, args)?, cx.txn.catalog().shared().clone());
    // A table that was never analyzed has -1 rows.
    let rows = given.number("reltuples", -1.0, f32::MAX).filter(|rows| *rows >= 0.0);
    if let Some(table) =
        table_named(&given, &catalog, cx)?.filter(|_| function != RESTORE_RELATION || rows.is_some())
    {
        let view = cx.txn.fresh_view(cx.node).await?;
        let mut statistics = match cx.node.statistics.of(table).filter(|known| known.is_of(table)) {
            Some(known) => TableStatistics::decode(&known.encode()?)?,
            // They name no storage, because a dump adds the primary key afterwards, which rewrites the table.
            None => TableStatistics {
                rows: cx.node.statistics.guess(&view, &TableCodec::of(&catalog, table.oid)?.span())?,
                ..Default::default()
            },
        };
        if function != RESTORE_RELATION {
            restore_column(&mut given, table, &mut statistics, cx)?;
        }
        (statistics.rows, statistics.read_at) = (rows.unwrap_or(statistics.rows), Some(view.ts()));
        statistics.is_regional = catalog.has_regional_rows(table);
        cx.node.put_statistics((table.oid, table.database), statistics).await?;
    }
    let is_complete = given.warnings.is_empty();
    given.warnings.into_iter().for_each(|warning| cx.warning(warning));
    Ok(Datum::Bool(is_complete))
}

/// Returns `None` for an index.
fn table_named<'c>(
    given: &Arguments<'_>,
    catalog: &'c CatalogSnapshot,
    cx: &ExecContext<'_>,
) -> Result<Option<&'c TableDescriptor>> {
    let name = [given.text("schemaname")?.to_owned(), given.text("relname")?.to_owned()];
    let found = super::utility::relation(catalog, cx.info, &name)?;
    let table = match &*found {
        Descriptor::Table(table) => table.oid,
        Descriptor::Index(index) => index.table,
        other => {
            return Err(SqlError::new(
                SqlState::WRONG_OBJECT_TYPE,
                format!("cannot modify statistics for relation \"{}\"", other.name()),
            ));
        }
    };
    if !may_analyze(catalog, cx.info, table) {
        return Err(SqlError::new(
            SqlState::INSUFFICIENT_PRIVILEGE,
            format!("permission denied for table {}", found.name()),
        ));
    }
    Ok(catalog.table(found.oid()))
}

fn restore_column(
    given: &mut Arguments<'_>,
    table: &TableDescriptor,
    statistics: &mut TableStatistics,
    cx: &ExecContext<'_>,
) -> Result<()> {
    let column = given.column(table)?;
    let columns = match given.values.get("inherited") {
        Some(Datum::Bool(true)) if table.partitioned.is_none() => &mut statistics.inherited,
        Some(_) => &mut statistics.columns,
        None => return Err(invalid("argument \"inherited\" must not be null")),
    };
    let catalog = cx.txn.catalog().snapshot();
    let base = catalog.base_type(column.ty);
    let of_labels = catalog.class_type(base.oid) == Oid::ANYENUM;
    let ty = if of_labels { TypeRef::of(Oid::TEXT) } else { base };
    let mut own = columns
        .remove(&column.number)
        .filter(|known| known.ty == ty)
        .unwrap_or_else(|| ColumnStatistics::unknown(ty, of_labels));
    own.null_fraction = given.number("null_frac", 0.0, 1.0).unwrap_or(own.null_fraction);
    own.distinct = given.number("n_distinct", -1.0, f32::MAX).unwrap_or(own.distinct);
    own.correlation = given.number("correlation", -1.0, 1.0).or(own.correlation);
    if let Some(Datum::Int4(width @ 0..)) = given.values.get("avg_width") {
        own.width = *width;
    }
    restore_values(given, &mut own, cx);
    columns.insert(column.number, own);
    Ok(())
}

fn restore_values(given: &mut Arguments<'_>, own: &mut ColumnStatistics, cx: &ExecContext<'_>) {
    let ty = own.ty.oid;
    if let Some(mut bounds) = given.elements("histogram_bounds", ty, cx) {
        // A dump has them in the order of the column's collation.
        bounds.sort_by(|a, b| compare(ty, a, b));
        own.bounds = bounds.iter().map(|bound| text_of(ty, bound)).collect();
    }
    let Some(values) = given.elements("most_common_vals", ty, cx) else { return };
    let pair = |(value, share): (&Datum, &Datum)| match share {
        Datum::Float4(share @ 0.0..=1.0) => Some((text_of(ty, value), f64::from(*share))),
        _ => None,
    };
    let common = match given.values.get("most_common_freqs") {
        Some(Datum::Array(shares)) if shares.items.len() == values.len() => {
            values.iter().zip(&shares.items).map(pair).collect()
        }
        _ => None,
    };
    match common {
        Some(common) => own.common = common,
        None => given
            .warnings
            .push(invalid("\"most_common_freqs\" must have a fraction for each of \"most_common_vals\"")),
    }
}
