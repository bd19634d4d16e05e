//! The rows of built-in objects with the privileges that the database has given them, and `pg_language`.

use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::{BuiltinClass, PLPGSQL_LANGUAGE};
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::comment::{PG_LANGUAGE, PG_PROC, PG_TYPE};
use super::extension::PG_EXTENSION;
use super::relation::PG_CLASS;
use super::{CatalogCx, privilege};

pub(crate) fn catalog_of(class: BuiltinClass) -> Oid {
    match class {
        BuiltinClass::Function => PG_PROC,
        BuiltinClass::Type => PG_TYPE,
        BuiltinClass::Table | BuiltinClass::View => PG_CLASS,
        BuiltinClass::Language => PG_LANGUAGE,
        BuiltinClass::Extension => PG_EXTENSION,
    }
}

/// For rows of `pg_proc`, `pg_type` and `pg_language`, which end with the privilege list.
pub(super) fn with_privileges(cx: &CatalogCx<'_>, class: BuiltinClass, mut rows: Vec<Row>) -> Vec<Row> {
    let owner = if class == BuiltinClass::Language { 2 } else { 3 };
    for row in &mut rows {
        if let [Datum::Oid(object), .., acl] = &mut row[..]
            && let Some(changed) = cx.catalog.changed_builtin(class, *object)
        {
            *acl = privilege::acl(&cx.names(), changed.acl.as_ref());
            // pg_dump compares the list with the default one of the owner.
            row[owner] = Datum::Oid(changed.owner);
        }
    }
    rows
}

pub(super) fn languages(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let is_there = |row: &&Row| cx.catalog.has_plpgsql() || !matches!(row[0], Datum::Oid(PLPGSQL_LANGUAGE));
    let rows = builtin::rows("pg_language").iter().filter(is_there).cloned();
    Ok(with_privileges(cx, BuiltinClass::Language, rows.collect()))
}
