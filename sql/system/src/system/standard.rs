//! The functions that the views of `information_schema` are made with, and that clients call themselves.

use super::{SystemContext, SystemFn, int4, oid, wrong};
use crate::pgcatalog::information_schema::columns::{datetime, interval_fields, lengths, numeric};
use sql_catalog::catalog::{builtin, virtual_table};
use sql_types::Result;
use sql_types::types::{Datum, TypeRef};
use sql_types::version::PostgresVersion;

pub(super) const BY_OID: &[(u32, SystemFn)] = &[
    // _pg_index_position, _pg_truetypid, _pg_truetypmod
    (13209, index_position),
    (13210, |_, args| of_column(args, "atttypid", "typbasetype")),
    (13211, |_, args| of_column(args, "atttypmod", "typtypmod")),
    // _pg_char_max_length, _pg_char_octet_length, _pg_numeric_precision, …_radix, _pg_numeric_scale
    (13212, |_, args| Ok(number(lengths(ty(args)?).0))),
    (13213, |_, args| Ok(number(lengths(ty(args)?).1))),
    (13215, |_, args| Ok(number(numeric(ty(args)?).0))),
    (13216, |_, args| Ok(number(numeric(ty(args)?).1))),
    (13217, |_, args| Ok(number(numeric(ty(args)?).2))),
    // _pg_datetime_precision, _pg_interval_type
    (13218, |_, args| Ok(number(datetime(ty(args)?)))),
    (13219, |_, args| Ok(interval_fields(ty(args)?).map_or(Datum::Null, Datum::text))),
];

fn number(value: Option<i32>) -> Datum {
    value.map_or(Datum::Null, Datum::Int4)
}

/// A type and its modifier.
fn ty(args: &[Datum]) -> Result<TypeRef> {
    Ok(TypeRef::of(oid(args, 0)?).with_typmod(int4(args, 1)?))
}

/// The place of a column in an index, from 1.
fn index_position(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (index, Some(Datum::Int2(column))) = (oid(args, 0)?, args.get(1)) else {
        return Err(wrong("smallint"));
    };
    let columns: Vec<i16> = match cx.catalog.index(index) {
        Some(index) => index.columns.iter().map(|c| c.column).chain(index.include.iter().copied()).collect(),
        None => {
            let rows = builtin::rows_of("pg_index", 0, index);
            let keys = virtual_table("pg_catalog", "pg_index").and_then(|table| table.column("indkey"));
            match rows.first().zip(keys).map(|(row, at)| &row[at]) {
                Some(Datum::Array(keys)) => keys.items.iter().map_while(small).collect(),
                _ => vec![],
            }
        }
    };
    Ok(number(columns.iter().position(|c| c == column).map(|at| at as i32 + 1)))
}

fn small(value: &Datum) -> Option<i16> {
    if let Datum::Int2(value) = value { Some(*value) } else { None }
}

/// What a row of `pg_attribute` says, or, where its type is a domain, that of `pg_type`.
fn of_column(args: &[Datum], own: &str, of_domain: &str) -> Result<Datum> {
    let field = |at: usize, catalog: &str, name: &str| {
        let (Some(Datum::Record(row)), Some(table)) = (args.get(at), virtual_table("pg_catalog", catalog))
        else {
            return Err(wrong("row of a catalog"));
        };
        let mut shapes = PostgresVersion::ALL.into_iter().map(|version| table.columns_in(version));
        let columns = shapes.find(|columns| columns.len() == row.len()).unwrap_or(&table.columns);
        let value = columns
            .iter()
            .position(|column| column.name == name)
            .and_then(|at| row.get(at))
            .map(|(_, value)| value.clone());
        Ok(value.unwrap_or(Datum::Null))
    };
    let is_domain = matches!(field(1, "pg_type", "typtype")?, Datum::Text(kind) if kind == "d");
    if is_domain { field(1, "pg_type", of_domain) } else { field(0, "pg_attribute", own) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sql_types::Oid;

    #[test]
    fn every_line_is_one_of_information_schema() {
        for (oid, _) in BY_OID {
            let row = sql_types::registry::Registry::get().proc(Oid(*oid));
            assert!(row.is_some_and(|row| row.name.starts_with("_pg_")), "{oid}");
        }
    }
}
