//! The tablespace of a table, an index or a database. Only the catalog changes; the cluster moves the replicas afterwards.
//!
//! An object names no tablespace if it is where it would be anyway: a table in its database's, an index in its table's. It then
//! moves with that database or table.

use super::options::check_table;
use crate::ddl::{change, index};
use sql_catalog::catalog::sagas::SAGA_SCHEMA;
use sql_catalog::catalog::{
    Descriptor, IndexDescriptor, Persistence, TableDescriptor, TablespaceDescriptor, no_tablespace,
};
use sql_catalog::privilege::Object;
use sql_runtime::access::ExecContext;
use sql_syntax::tablespace::{marker, of_key};
use sql_syntax::words::Privileges;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::TableConstraint;

/// Gives a new table the tablespace that is named, or else that of its partitioned table, or else `default_tablespace`.
pub(in crate::ddl) async fn new_table(
    cx: &mut ExecContext<'_>,
    table: &mut TableDescriptor,
    named: Option<&str>,
) -> Result<()> {
    let catalog = cx.txn.catalog().shared().clone();
    let above = table.partition.as_ref().and_then(|partition| catalog.table(partition.of)?.tablespace);
    let default = default_name(cx, table);
    let name = named.or_else(|| catalog.tablespace_name(above?)).or(default.as_deref());
    match name {
        Some(name) => place_table(cx, table, name).await,
        None => check_table(table, &catalog),
    }
}

/// ALTER TABLE … SET TABLESPACE.
pub(in crate::ddl) async fn move_table(
    cx: &mut ExecContext<'_>,
    mut table: TableDescriptor,
    name: &str,
) -> Result<()> {
    place_table(cx, &mut table, name).await?;
    change::annotate(cx, Descriptor::Table(table)).await
}

async fn place_table(cx: &mut ExecContext<'_>, table: &mut TableDescriptor, name: &str) -> Result<()> {
    let usual = cx.txn.catalog().snapshot().database_tablespace();
    let own = unless_usual(cx, name, usual).await?;
    table.tablespace = own.filter(|_| table.persistence != Persistence::Temporary);
    check_table(table, cx.txn.catalog().snapshot())
}

/// `IndexDescriptor::tablespace` of an index of that table.
pub(in crate::ddl) async fn of_index(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    name: Option<&str>,
) -> Result<Option<Oid>> {
    let Some(name) = name else { return Ok(None) };
    let usual = cx.txn.catalog().snapshot().tablespace_of(table);
    Ok(unless_usual(cx, name, usual).await?.filter(|_| table.persistence != Persistence::Temporary))
}

/// Reports 0A000 for a tablespace other than the table's: the rows themselves are the primary index.
pub(in crate::ddl) async fn check_primary_key(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    name: Option<&str>,
) -> Result<()> {
    match of_index(cx, table, name).await? {
        None => Ok(()),
        Some(_) => Err(SqlError::not_built("a primary key outside its table's tablespace")),
    }
}

/// ALTER INDEX … SET TABLESPACE.
pub(in crate::ddl) async fn move_index(
    cx: &mut ExecContext<'_>,
    index: &IndexDescriptor,
    name: &str,
) -> Result<()> {
    let table = index::current(cx, index.table)?;
    if index.primary {
        return check_primary_key(cx, &table, Some(name)).await;
    }
    let tablespace = of_index(cx, &table, Some(name)).await?;
    if tablespace == index.tablespace {
        return Ok(());
    }
    change::exclude_ddl(cx, &table).await?;
    change::replace(cx, Descriptor::Index(IndexDescriptor { tablespace, ..index.clone() })).await
}

/// A constraint of ALTER TABLE … ADD, with `default_tablespace` as its USING INDEX TABLESPACE: that is how `pg_dump` places
/// it. The keys of CREATE TABLE ignore the setting, and so stay with a table that names another tablespace.
pub(in crate::ddl) fn with_default(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    constraint: &TableConstraint,
) -> TableConstraint {
    let mut constraint = constraint.clone();
    let included = match &mut constraint {
        TableConstraint::Unique(key) => &mut key.include,
        TableConstraint::Exclude(key) => &mut key.include,
        _ => return constraint,
    };
    if of_key(included).is_none() {
        included.extend(default_name(cx, table).as_deref().map(marker));
    }
    constraint
}

/// `DatabaseDescriptor::tablespace` of a database that has, or whose template has, `before`.
pub(in crate::ddl) async fn of_database(
    cx: &mut ExecContext<'_>,
    name: Option<&str>,
    before: Option<Oid>,
) -> Result<Option<Oid>> {
    let oid = match name {
        Some("pg_global") => return Err(global("pg_global cannot be used as default tablespace")),
        Some(name) => named(cx, name)?,
        None => before.unwrap_or(TablespaceDescriptor::DEFAULT),
    };
    if oid != before.unwrap_or(TablespaceDescriptor::DEFAULT) {
        require_create(cx, oid)?;
    }
    change::pin_tablespace(cx, oid).await?;
    Ok(Some(oid).filter(|oid| *oid != TablespaceDescriptor::DEFAULT))
}

/// `default_tablespace`, unless it is empty. It is not for temporary tables, nor for those that the server creates for sagas.
pub(in crate::ddl) fn default_name(cx: &ExecContext<'_>, table: &TableDescriptor) -> Option<String> {
    let is_of_sagas = cx.txn.catalog().snapshot().schema(SAGA_SCHEMA) == Some(table.schema);
    if is_of_sagas || table.persistence == Persistence::Temporary {
        return None;
    }
    cx.info.settings.get("default_tablespace").filter(|name| !name.is_empty()).cloned()
}

/// Checks that the role may put a relation into a tablespace, and keeps that from being dropped.
pub(in crate::ddl) async fn admit(cx: &mut ExecContext<'_>, tablespace: Oid) -> Result<()> {
    if tablespace != cx.txn.catalog().snapshot().database_tablespace() {
        require_create(cx, tablespace)?;
    }
    if tablespace == TablespaceDescriptor::GLOBAL {
        return Err(global("only shared relations can be placed in pg_global tablespace"));
    }
    change::pin_tablespace(cx, tablespace).await
}

pub(in crate::ddl) fn named(cx: &ExecContext<'_>, name: &str) -> Result<Oid> {
    cx.txn.catalog().snapshot().tablespace_named(name).ok_or_else(|| no_tablespace(name))
}

async fn unless_usual(cx: &mut ExecContext<'_>, name: &str, usual: Oid) -> Result<Option<Oid>> {
    match named(cx, name)? {
        oid if oid == usual => Ok(None),
        oid => admit(cx, oid).await.map(|()| Some(oid)),
    }
}

fn require_create(cx: &ExecContext<'_>, tablespace: Oid) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let name = catalog.tablespace_name(tablespace).unwrap_or_default();
    Object::tablespace(catalog, tablespace).require(catalog, cx.info.role, Privileges::CREATE, name)
}

fn global(message: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}
