//! Names in DDL: folding, qualification, and names that PostgreSQL generates.

use sql_catalog::catalog::{
    CatalogSnapshot, Descriptor, FunctionDescriptor, MAX_NAME_LENGTH, TableDescriptor, made_up_names,
    virtual_named,
};
use sql_catalog::privilege::object::require_schema;
use sql_runtime::access::ExecContext;
use sql_syntax::words::Privileges;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Ident, ObjectName, ObjectNamePart};
use std::sync::Arc;

/// Bytes of an identifier that count (NAMEDATALEN - 1).
pub(super) const MAX_LENGTH: usize = MAX_NAME_LENGTH;

/// An identifier as PostgreSQL reads it: folded unless quoted, cut to 63 bytes.
pub(super) fn fold(ident: &Ident) -> String {
    let mut name = match ident.quote_style {
        Some(_) => ident.value.clone(),
        None => ident.value.to_lowercase(),
    };
    cut(&mut name, MAX_LENGTH);
    name
}

fn cut(name: &mut String, max_bytes: usize) {
    let mut end = max_bytes.min(name.len());
    while !name.is_char_boundary(end) {
        end -= 1;
    }
    name.truncate(end);
}

/// The folded parts of a possibly qualified name.
pub(super) fn parts(name: &ObjectName) -> Result<Vec<String>> {
    let ident = |part: &ObjectNamePart| match part {
        ObjectNamePart::Identifier(ident) => Ok(fold(ident)),
        ObjectNamePart::Function(_) => Err(SqlError::new(SqlState::SYNTAX_ERROR, "syntax error in a name")),
    };
    name.0.iter().map(ident).collect()
}

/// Schema (if given) and name; a database in front must be the current one.
pub(super) fn qualified(mut parts: Vec<String>, cx: &ExecContext<'_>) -> Result<(Option<String>, String)> {
    let shown = parts.join(".");
    let last = parts.pop().ok_or_else(|| SqlError::internal("empty name"))?;
    let schema = parts.pop();
    if let Some(database) = parts.pop()
        && (*database != *cx.info.database_name || !parts.is_empty())
    {
        return Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            format!("cross-database references are not implemented: {shown}"),
        ));
    }
    Ok((schema, last))
}

pub(super) fn no_schema(name: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist"))
}

pub(super) fn no_database(name: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist"))
}

/// Where a new object goes: the schema named, or the first of the search path.
pub(super) fn target(name: &ObjectName, cx: &ExecContext<'_>) -> Result<(Oid, String)> {
    let (schema, name) = qualified(parts(name)?, cx)?;
    let catalog = cx.txn.catalog().snapshot();
    let oid = match schema {
        Some(schema) => schema_named(&schema, cx)?,
        None => *cx.info.schemas(&cx.info.search_path, catalog).first().ok_or_else(|| {
            SqlError::new(SqlState::INVALID_SCHEMA_NAME, "no schema has been selected to create in")
        })?,
    };
    require_schema(catalog, cx.info.role, oid, Privileges::CREATE)?;
    Ok((oid, name))
}

/// An existing relation by name, along the search path; `None`: there is none.
pub(super) fn find(name: &ObjectName, cx: &ExecContext<'_>) -> Result<Option<Arc<Descriptor>>> {
    find_parts(parts(name)?, cx)
}

/// As `find`, or 42P01.
pub(super) fn relation(name: &ObjectName, cx: &ExecContext<'_>) -> Result<Arc<Descriptor>> {
    find(name, cx)?.ok_or_else(|| no_relation(name, cx))
}

/// As `find`, for the folded parts of a name.
pub(super) fn find_parts(parts: Vec<String>, cx: &ExecContext<'_>) -> Result<Option<Arc<Descriptor>>> {
    let (schema, last) = qualified(parts, cx)?;
    let catalog = cx.txn.catalog().snapshot();
    let mut schemas = match schema {
        Some(schema) => vec![usable_schema(&schema, cx)?],
        None => path(cx),
    }
    .into_iter();
    Ok(schemas.find_map(|oid| catalog.relation(oid, &last)).cloned())
}

/// The schemas that an unqualified name is looked for in.
pub(super) fn path(cx: &ExecContext<'_>) -> Vec<Oid> {
    cx.info.searched(&cx.info.search_path, cx.txn.catalog().snapshot())
}

/// The functions that a possibly qualified name may mean.
pub(super) fn functions<'c>(parts: &[&str], cx: &'c ExecContext<'_>) -> Result<Vec<&'c FunctionDescriptor>> {
    let catalog = cx.txn.catalog().snapshot();
    let (schemas, name) = match parts {
        [name] => (path(cx), name),
        [.., schema, name] if schema_named(schema, cx).is_ok() => (vec![usable_schema(schema, cx)?], name),
        _ => return Ok(vec![]),
    };
    Ok(schemas.into_iter().flat_map(|schema| catalog.functions_named(schema, name)).collect())
}

/// A schema by name; `pg_temp` is the session's own.
pub(super) fn schema_named(name: &str, cx: &ExecContext<'_>) -> Result<Oid> {
    let catalog = cx.txn.catalog().snapshot();
    let own = if name == "pg_temp" { cx.info.temporary_schema(catalog) } else { None };
    own.or_else(|| catalog.schema(name)).ok_or_else(|| no_schema(name))
}

/// As `schema_named`, to look an object up in it: that takes USAGE.
pub(super) fn usable_schema(name: &str, cx: &ExecContext<'_>) -> Result<Oid> {
    let oid = schema_named(name, cx)?;
    if name != "pg_temp" {
        require_schema(cx.txn.catalog().snapshot(), cx.info.role, oid, Privileges::USAGE)?;
    }
    Ok(oid)
}

/// The schema that an object moves to: it takes CREATE there.
pub(super) fn new_schema(name: &Ident, cx: &ExecContext<'_>) -> Result<Oid> {
    if fold(name).starts_with("pg_temp") {
        return Err(moves_temporary());
    }
    let oid = schema_named(&fold(name), cx)?;
    require_schema(cx.txn.catalog().snapshot(), cx.info.role, oid, Privileges::CREATE)?;
    Ok(oid)
}

pub(super) fn moves_temporary() -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "cannot move objects into or out of temporary schemas")
}

/// An existing table, or 42P01 / 42809.
pub(super) fn table(name: &ObjectName, cx: &ExecContext<'_>) -> Result<TableDescriptor> {
    match find(name, cx)?.as_deref() {
        Some(Descriptor::Table(table)) => Ok(table.clone()),
        Some(other) => {
            Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", other.name())))
        }
        None => Err(no_relation(name, cx)),
    }
}

/// Reports 42P01 for a relation that is not there, or not there to be changed.
pub(super) fn no_relation(name: &ObjectName, cx: &ExecContext<'_>) -> SqlError {
    system_catalog(name, cx).unwrap_or_else(|| {
        SqlError::new(SqlState::UNDEFINED_TABLE, format!("relation \"{}\" does not exist", display(name)))
    })
}

/// Fails with 42501 where a name means a system catalog.
pub(super) fn system_catalog(name: &ObjectName, cx: &ExecContext<'_>) -> Option<SqlError> {
    let parts = parts(name).ok()?;
    let table = virtual_named(&parts.iter().map(String::as_str).collect::<Vec<_>>())?;
    let message = if cx.info.superuser {
        format!("permission denied: \"{}\" is a system catalog", table.name)
    } else {
        let word = if table.kind == 'v' { "view" } else { "table" };
        format!("must be owner of {word} {}", table.name)
    };
    Some(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
}

/// For something that is named and not there: the error, or under IF EXISTS a notice.
pub(super) fn missing(error: SqlError, if_exists: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    if !if_exists || error.code() == SqlState::INSUFFICIENT_PRIVILEGE {
        return Err(error);
    }
    let message = format!("{}, skipping", error.message());
    cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message));
    Ok(())
}

/// The result of a lookup for DROP. Under IF EXISTS, `None` after a notice if the object or a part of its name is missing.
pub(super) fn unless_missing<T>(
    found: Result<T>,
    if_exists: bool,
    cx: &mut ExecContext<'_>,
) -> Result<Option<T>> {
    match found {
        Err(error) if is_missing_part(&error) => missing(error, if_exists, cx).map(|()| None),
        found => found.map(Some),
    }
}

fn is_missing_part(error: &SqlError) -> bool {
    matches!(
        error.code(),
        SqlState::INVALID_SCHEMA_NAME
            | SqlState::UNDEFINED_OBJECT
            | SqlState::UNDEFINED_TABLE
            | SqlState::UNDEFINED_COLUMN
            | SqlState::UNDEFINED_FUNCTION
    )
}

/// A name as error messages show it: unquoted, dotted.
pub(super) fn display(name: &ObjectName) -> String {
    parts(name).map_or_else(|_| name.to_string(), |parts| parts.join("."))
}

/// `table_columns_suffix` as PostgreSQL makes it, with a number when the name is taken.
pub(super) fn made_up(
    catalog: &CatalogSnapshot,
    schema: Oid,
    table: &str,
    columns: &[&str],
    suffix: &str,
    taken: impl Fn(&str) -> bool,
) -> String {
    let is_free = |name: &String| catalog.relation(schema, name).is_none() && !taken(name);
    made_up_names(table, columns, suffix).find(is_free).expect("some number is free")
}
