//! How much space objects take.

use super::wrong;
use crate::catalog::TableDescriptor;
use crate::kernels::args::{self, text};
use crate::kernels::{CallContext, ScalarFn};
use crate::types::Datum;
use crate::{Oid, Result, SqlError, SqlState};
use storage::engine::Span;

pub(super) const TABLE: &[(&str, ScalarFn)] = &[
    ("pg_column_size", column),
    ("pg_database_size_name", database),
    ("pg_database_size_oid", database),
    ("pg_indexes_size", |cx, args| of_relation(cx, args, Part::Indexes)),
    ("pg_relation_size", |cx, args| of_relation(cx, args, Part::Rows)),
    ("pg_table_size", |cx, args| of_relation(cx, args, Part::Rows)),
    ("pg_tablespace_size_name", tablespace),
    ("pg_tablespace_size_oid", tablespace),
    ("pg_total_relation_size", |cx, args| of_relation(cx, args, Part::All)),
];

pub(super) const BY_OID: &[(u32, ScalarFn)] = &[(2325, |cx, args| of_relation(cx, args, Part::Rows))];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Rows,
    Indexes,
    All,
}

/// The engine's estimate of what a span of keys takes on disk.
fn bytes(cx: &CallContext<'_>, span: &Span) -> Result<u64> {
    match &cx.session.node {
        Some(node) => node.db.approx_bytes(span).map_err(crate::txn_error),
        None => Ok(0),
    }
}

fn of_table(cx: &CallContext<'_>, table: &TableDescriptor, part: Part) -> Result<u64> {
    let codec = cx.catalog.codec(table.oid)?;
    let all = bytes(cx, &codec.storage_span())?;
    let indexes = codec.indexes.iter().map(|index| bytes(cx, &index.span())).sum::<Result<u64>>()?;
    Ok(match part {
        Part::Rows => all.saturating_sub(indexes),
        Part::Indexes => indexes,
        Part::All => all,
    })
}

fn answer(bytes: u64) -> Result<Datum> {
    Ok(Datum::Int8(i64::try_from(bytes).unwrap_or(i64::MAX)))
}

/// A relation that stores nothing takes nothing; null for an unknown one.
fn of_relation(cx: &CallContext<'_>, args: &[Datum], part: Part) -> Result<Datum> {
    let relation = args::oid(&args[0])?;
    if let Some(table) = cx.catalog.table(relation) {
        return answer(of_table(cx, table, part)?);
    }
    if let Some(index) = cx.catalog.index(relation) {
        let codec = cx.catalog.codec(index.table)?;
        let found = codec.indexes.iter().find(|i| i.oid == relation);
        return answer(found.map_or(Ok(0), |index| bytes(cx, &index.span()))?);
    }
    let known = super::names(cx).relation(relation).is_some();
    Ok(if known { Datum::Int8(0) } else { Datum::Null })
}

fn all_tables(cx: &CallContext<'_>) -> Result<u64> {
    let tables = cx.catalog.objects().filter_map(|d| match &**d {
        crate::catalog::Descriptor::Table(table) => Some(table),
        _ => None,
    });
    tables.map(|table| of_table(cx, table, Part::All)).sum()
}

/// Only the current database's tables can be found from here.
fn database(cx: &CallContext<'_>, args: &[Datum]) -> Result<Datum> {
    let found = match &args[0] {
        Datum::Oid(oid) => *oid,
        Datum::Text(name) => cx.catalog.database(name).map(|d| d.oid).ok_or_else(|| {
            SqlError::new(SqlState::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist"))
        })?,
        _ => return Err(wrong("database")),
    };
    if found == cx.session.database {
        return answer(all_tables(cx)?);
    }
    match cx.catalog.get(found) {
        Some(_) => answer(0),
        None => Ok(Datum::Null),
    }
}

fn tablespace(cx: &CallContext<'_>, args: &[Datum]) -> Result<Datum> {
    const DEFAULT: Oid = Oid(1663);
    let is_default = match &args[0] {
        Datum::Oid(oid) => *oid == DEFAULT,
        other => text(other)? == "pg_default",
    };
    if is_default { answer(all_tables(cx)?) } else { answer(0) }
}

/// The bytes of a value in its binary form, with PostgreSQL's header of variable lengths.
fn column(cx: &CallContext<'_>, args: &[Datum]) -> Result<Datum> {
    const LONGEST_SHORT: usize = 126;
    let ty = cx.arg_type(0);
    let mut out = vec![];
    crate::types::send(ty, &args[0], &mut out);
    let length = crate::session::run::type_length(ty);
    let bytes = match usize::try_from(length) {
        Ok(fixed) => fixed,
        Err(_) if out.len() <= LONGEST_SHORT => out.len() + 1,
        Err(_) => out.len() + 4,
    };
    Ok(Datum::Int4(i32::try_from(bytes).unwrap_or(i32::MAX)))
}
