//! Errors for rows that break a constraint of their table.

use sql_catalog::catalog::{CatalogSnapshot, CheckConstraint, TableDescriptor, schema_name};
use sql_catalog::privilege::disclosure::{Source, Viewer};
use sql_state::info::SessionInfo;
use sql_system::pgcatalog::index_columns;
use sql_types::types::Datum;
use sql_types::{Oid, SqlError, SqlState};

use super::codec::text_of;
use super::{IndexCodec, TableCodec};

/// Reports 23502 for a column that has nulls already.
pub fn contains_nulls(table: &TableDescriptor, column: usize) -> SqlError {
    let name = &table.columns[column].name;
    let message = format!("column \"{name}\" of relation \"{}\" contains null values", table.name);
    SqlError::new(SqlState::NOT_NULL_VIOLATION, message).with_column(name.clone())
}

/// Reports 23514 for rows that are there and do not meet a check.
pub fn check_violated(
    catalog: &CatalogSnapshot,
    table: &TableDescriptor,
    check: &CheckConstraint,
) -> SqlError {
    let name = &check.name;
    let message =
        format!("check constraint \"{name}\" of relation \"{}\" is violated by some row", table.name);
    SqlError::new(SqlState::CHECK_VIOLATION, message)
        .with_table(schema_name(catalog, table.schema), table.name.clone())
        .with_constraint(name.clone())
}

/// 23505 as PostgreSQL words it while an index is built.
pub fn could_not_create(catalog: &CatalogSnapshot, index: Oid, key: &[u8]) -> SqlError {
    let name = catalog.index(index).map_or_else(String::new, |i| i.name.clone());
    let mut error =
        SqlError::new(SqlState::UNIQUE_VIOLATION, format!("could not create unique index \"{name}\""))
            .with_constraint(name);
    if let Some(index) = catalog.index(index)
        && let Some(table) = catalog.table(index.table)
    {
        error = error.with_table(schema_name(catalog, table.schema), table.name.clone());
        // An index is built as the owner of its table.
        let columns = Vec::from_iter(index.columns.iter().map(|column| column.column));
        if !Viewer::new(catalog, table.owner).may_see(Source::Columns(table, &columns)) {
            return error.with_detail("Duplicate keys exist.");
        }
    }
    match duplicate_key_of(catalog, index, key) {
        Some(values) => error.with_detail(format!("Key {values} is duplicated.")),
        None => error,
    }
}

/// Reports 23505 for a key of the index `index`, with PostgreSQL's detail if `role` may know the key. `None`: no such index.
pub fn duplicate_key(catalog: &CatalogSnapshot, role: Oid, index: Oid, key: &[u8]) -> Option<SqlError> {
    let descriptor = catalog.index(index)?;
    let table = catalog.table(descriptor.table)?;
    let message = format!("duplicate key value violates unique constraint \"{}\"", descriptor.name);
    let error = SqlError::new(SqlState::UNIQUE_VIOLATION, message)
        .with_table(schema_name(catalog, table.schema), table.name.clone())
        .with_constraint(descriptor.name.clone());
    let columns = Vec::from_iter(descriptor.columns.iter().map(|column| column.column));
    if !Viewer::new(catalog, role).may_see(Source::Columns(table, &columns)) {
        return Some(error);
    }
    let values = duplicate_key_of(catalog, index, key)?;
    Some(error.with_detail(format!("Key {values} already exists.")))
}

/// The row's own texts of its key in an index that folds them, so that an error cannot take them from the entry.
pub fn unfolded_key(table: &TableCodec, index: &IndexCodec, row: &[Datum]) -> Option<String> {
    if !index.parts.iter().any(|part| part.inexact.is_some() || part.ty.oid == Oid::CITEXT) {
        return None;
    }
    let texts =
        index.parts.iter().map(|part| part.column().map(|at| text_of(table.column_type(at).oid, &row[at])));
    Some(texts.collect::<Option<Vec<_>>>()?.join(", "))
}

/// Puts an `unfolded_key` in the detail of a `duplicate_key` error.
pub fn with_unfolded_key(
    error: SqlError,
    catalog: &CatalogSnapshot,
    index: Oid,
    key: Option<&str>,
) -> SqlError {
    let shows_key = error.code() == SqlState::UNIQUE_VIOLATION && error.fields().detail.is_some();
    let Some(key) = key.filter(|_| shows_key) else { return error };
    let columns = index_columns(catalog, &SessionInfo::neutral(), index);
    error.with_detail(format!("Key ({columns})=({key}) already exists."))
}

/// `(a, b)=(1, x)`: the columns and values of an index key, for error details.
pub(crate) fn duplicate_key_of(catalog: &CatalogSnapshot, index: Oid, key: &[u8]) -> Option<String> {
    let table = catalog.table(catalog.index(index)?.table)?;
    let values = TableCodec::of(catalog, table.oid).ok()?.values_of_key(index, key, catalog).ok()?;
    let session = SessionInfo { search_path: [table.schema, Oid::PUBLIC].into(), ..SessionInfo::neutral() };
    Some(format!("({})=({values})", index_columns(catalog, &session, index)))
}
