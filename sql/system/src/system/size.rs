//! How much space objects take.

use super::{SystemContext, SystemFn, Table, wrong};
use sql_catalog::catalog::keys::index_prefixes;
use sql_catalog::catalog::store::encode;
use sql_catalog::catalog::{IndexDescriptor, IndexKind, TableDescriptor, no_tablespace, storage_of};
use sql_catalog::privilege::Object;
use sql_catalog::privilege::member::{READ_ALL_STATS, has_privileges_of};
use sql_catalog::statistics::BLOCK_SIZE;
use sql_functions::args::{self, text};
use sql_syntax::words::Privileges;
use sql_types::types::{Datum, type_length};
use sql_types::{Oid, Result, SqlError, SqlState};
use storage::engine::Span;
use storage::key::{prefix_span, table_prefix};

pub(super) const TABLE: Table = &[
    ("pg_column_size", column),
    ("pg_database_size_name", database),
    ("pg_database_size_oid", database),
    ("pg_indexes_size", |cx, args| of_relation(cx, args, Part::Indexes)),
    ("pg_relation_size", |cx, args| of_relation(cx, args, Part::Rows)),
    ("pg_table_size", |cx, args| of_relation(cx, args, Part::Table)),
    ("pg_tablespace_size_name", tablespace),
    ("pg_tablespace_size_oid", tablespace),
    ("pg_total_relation_size", |cx, args| of_relation(cx, args, Part::All)),
];

pub(super) const BY_OID: &[(u32, SystemFn)] = &[(2325, |cx, args| of_relation(cx, args, Part::Rows))];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Rows,
    /// This is everything but the indexes.
    Table,
    Indexes,
    All,
}

/// The engine's estimate of what a span of keys takes on disk.
fn bytes(cx: &SystemContext<'_>, span: &Span) -> Result<u64> {
    match &cx.session.node {
        Some(node) => node.db.approx_bytes(span).map_err(sql_catalog::txn_error),
        None => Ok(0),
    }
}

fn of_table(cx: &SystemContext<'_>, table: &TableDescriptor, part: Part) -> Result<u64> {
    if part == Part::Rows {
        return bytes(cx, &prefix_span(&table_prefix(table.storage_id, 0))).map(whole_blocks);
    }
    let sizes = cx
        .catalog
        .indexes_of(table.oid)
        .map(|index| of_index(cx, table, index))
        .collect::<Result<Vec<_>>>()?;
    let own = whole_blocks(bytes(cx, &storage_of(table))?.saturating_sub(sizes.iter().sum()));
    let files = cx.catalog.indexes_of(table.oid).map(|index| of_segments(cx, table, index));
    let indexes: u64 = sizes.into_iter().chain(files).map(whole_blocks).sum();
    Ok(match part {
        Part::Rows | Part::Table => own,
        Part::Indexes => indexes,
        Part::All => own + indexes,
    })
}

/// An exporter divides a size by the block size, and would skip a table of less than one block.
fn whole_blocks(bytes: u64) -> u64 {
    bytes.next_multiple_of(BLOCK_SIZE)
}

fn of_index(cx: &SystemContext<'_>, table: &TableDescriptor, index: &IndexDescriptor) -> Result<u64> {
    if !index.has_entries() {
        return Ok(0);
    }
    index_prefixes(table, index).iter().map(|prefix| bytes(cx, &prefix_span(prefix))).sum()
}

/// The files of a vector index lie outside of the engine, and only this node's count.
fn of_segments(cx: &SystemContext<'_>, table: &TableDescriptor, index: &IndexDescriptor) -> u64 {
    let node = cx.session.node.as_ref().filter(|_| index.kind() == IndexKind::Segments);
    node.map_or(0, |node| node.cluster.vector_index_bytes(table.storage_id, index.oid))
}

fn result(bytes: u64) -> Result<Datum> {
    Ok(Datum::Int8(i64::try_from(bytes).unwrap_or(i64::MAX)))
}

/// A relation that stores nothing takes nothing; null for an unknown one.
fn of_relation(cx: &SystemContext<'_>, args: &[Datum], part: Part) -> Result<Datum> {
    let relation = args::oid(&args[0])?;
    if let Some(table) = cx.catalog.table(relation) {
        return result(of_table(cx, table, part)?);
    }
    if let Some(index) = cx.catalog.index(relation)
        && let Some(table) = cx.catalog.table(index.table)
    {
        return result(whole_blocks(of_index(cx, table, index)? + of_segments(cx, table, index)));
    }
    let known = cx.names().relation(relation).is_some();
    Ok(if known { Datum::Int8(0) } else { Datum::Null })
}

/// The tables of a database and the records of its catalog.
fn of_database(cx: &SystemContext<'_>) -> Result<u64> {
    let tables = cx.catalog.objects().filter_map(|object| cx.catalog.table(object.oid()));
    Ok(tables.map(|table| of_table(cx, table, Part::All)).sum::<Result<u64>>()? + of_records(cx)?)
}

fn of_records(cx: &SystemContext<'_>) -> Result<u64> {
    let database = cx.catalog.database;
    let own = cx.catalog.objects().filter(|it| it.database() == database || it.oid() == database);
    own.map(|object| Ok(encode(object)?.len() as u64)).sum()
}

fn database(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let found = match &args[0] {
        Datum::Oid(oid) => *oid,
        Datum::Text(name) => cx.catalog.database(name).map(|d| d.oid).ok_or_else(|| {
            SqlError::new(SqlState::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist"))
        })?,
        _ => return Err(wrong("database")),
    };
    if found == cx.session.database {
        return result(of_database(cx)?);
    }
    let other = cx.session.node.as_ref().and_then(|node| node.catalog.snapshot(found));
    let (Some(database), Some(catalog)) = (cx.catalog.get(found), other) else { return Ok(Datum::Null) };
    let is_monitor = has_privileges_of(cx.catalog, cx.session.role, READ_ALL_STATS);
    if let Some(object) = Object::of(database).filter(|_| !is_monitor) {
        object.require(cx.catalog, cx.session.role, Privileges::CONNECT, database.name())?;
    }
    result(of_database(&SystemContext { catalog: &catalog, ..*cx })?)
}

/// The tablespace that an argument means. 42704 for an unknown name, `None` for an unknown OID.
pub(super) fn tablespace_of(cx: &SystemContext<'_>, argument: &Datum) -> Result<Option<Oid>> {
    if let Datum::Oid(oid) = argument {
        return Ok(cx.catalog.tablespace_name(*oid).map(|_| *oid));
    }
    let name = text(argument)?;
    cx.catalog.tablespace_named(name).map(Some).ok_or_else(|| no_tablespace(name))
}

fn tablespace(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let Some(found) = tablespace_of(cx, &args[0])? else { return Ok(Datum::Null) };
    let role = cx.session.role;
    if found != cx.catalog.database_tablespace() && !has_privileges_of(cx.catalog, role, READ_ALL_STATS) {
        let name = cx.catalog.tablespace_name(found).unwrap_or_default();
        Object::tablespace(cx.catalog, found).require(cx.catalog, role, Privileges::CREATE, name)?;
    }
    let mut sum = in_tablespace(cx, found)?;
    for (_, catalog) in cx.session.node.iter().flat_map(|node| node.catalog.others(cx.session.database)) {
        sum += in_tablespace(&SystemContext { catalog: &catalog, ..*cx }, found)?;
    }
    result(sum)
}

/// What one database has in a tablespace. The records of its catalog count for its own tablespace.
fn in_tablespace(cx: &SystemContext<'_>, tablespace: Oid) -> Result<u64> {
    let mut sum = if tablespace == cx.catalog.database_tablespace() { of_records(cx)? } else { 0 };
    for placed in cx.catalog.placed_storage().iter().filter(|placed| placed.tablespace == tablespace) {
        sum += placed.spans.iter().map(|span| bytes(cx, span)).sum::<Result<u64>>()?;
    }
    Ok(sum)
}

/// The bytes of a value in its binary format, with PostgreSQL's header of variable lengths.
fn column(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    const MAX_SHORT_LENGTH: usize = 126;
    let ty = cx.arg_type(0);
    let mut out = vec![];
    sql_types::types::Io::new(&Default::default()).send(ty, &args[0], &mut out);
    let length = type_length(ty);
    let bytes = match usize::try_from(length) {
        Ok(fixed) => fixed,
        Err(_) if out.len() <= MAX_SHORT_LENGTH => out.len() + 1,
        Err(_) => out.len() + 4,
    };
    Ok(Datum::Int4(i32::try_from(bytes).unwrap_or(i32::MAX)))
}
