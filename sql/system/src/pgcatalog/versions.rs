//! The catalog columns that came after PostgreSQL 15. A relation's source may supply the first of them; the rest are derived here.

use super::CatalogCx;
use super::expression::{self, StoredExprKind, Style};
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::{Descriptor, TableDescriptor, VirtualColumn, VirtualTable};
use sql_types::Oid;
use sql_types::error::Notice;
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};

enum Derivation {
    Constant(Datum),
    /// The column at this position has the value under another name.
    Renamed(usize),
    /// The `integer` at this position is a `smallint` now, and null where it was -1.
    Narrowed(usize),
    RowNumber,
}

fn derivation(table: &VirtualTable, column: &VirtualColumn) -> Derivation {
    let null = Derivation::Constant(Datum::Null);
    match (column.name, column.ty.oid) {
        ("colllocale", _) => table.column("colliculocale").map_or(null, Derivation::Renamed),
        ("datlocale", _) => table.column("daticulocale").map_or(null, Derivation::Renamed),
        ("rule_number", _) => Derivation::RowNumber,
        ("conenforced", _) => Derivation::Constant(Datum::Bool(true)),
        (name, Oid::INT2) => table.column(name).map_or(null, Derivation::Narrowed),
        // The others are flags and counters of things that this server does not have.
        (_, Oid::BOOL) => Derivation::Constant(Datum::Bool(false)),
        (_, Oid::INT4) => Derivation::Constant(Datum::Int4(0)),
        (_, Oid::INT8) => Derivation::Constant(Datum::Int8(0)),
        (_, Oid::FLOAT8) => Derivation::Constant(Datum::Float8(0.0)),
        _ => null,
    }
}

/// Gives each row a value for all of `table.row_columns`.
pub(super) fn complete(table: &VirtualTable, mut rows: Vec<Row>) -> Vec<Row> {
    let first = table.columns.len();
    let all: Vec<Derivation> = table.row_columns[first..].iter().map(|it| derivation(table, it)).collect();
    for (number, row) in (1..).zip(&mut rows) {
        let missing = &all[row.len() - first..];
        row.reserve_exact(missing.len());
        for derivation in missing {
            let value = match derivation {
                Derivation::Constant(value) => value.clone(),
                Derivation::Renamed(at) => row[*at].clone(),
                Derivation::Narrowed(at) => match row[*at] {
                    Datum::Int4(value @ 0..) => Datum::Int2(value as i16),
                    _ => Datum::Null,
                },
                Derivation::RowNumber => Datum::Int4(number),
            };
            row.push(value);
        }
    }
    rows
}

/// Tells a dump of what it cannot see under the session's version. `pg_dump` hides warnings, so it gets an error.
pub(super) fn report_incomplete_dump(table: &VirtualTable, cx: &CatalogCx<'_>) -> Result<()> {
    let behavior = cx.session.behavior();
    let (what, is_in): (&str, fn(&CatalogCx<'_>, &Descriptor) -> bool) = match table.name {
        "pg_auth_members" if !behavior.has_membership_options => {
            ("the INHERIT and SET options of role grants", |_, it| it.has_membership_options())
        }
        "pg_inherits" if !behavior.has_not_null_constraints => {
            ("NOT NULL ... NOT VALID, and the NO INHERIT of a NOT NULL", |_, it| it.has_not_null_options())
        }
        "pg_attrdef" if !behavior.children_override_generation => {
            ("a child's own generation expression", overrides_generation)
        }
        "pg_publication" if !behavior.publishes_generated_columns => (
            "publish_generated_columns",
            |_, it| matches!(it, Descriptor::Publication(it) if it.sends_generated),
        ),
        "pg_default_acl" if !behavior.has_maintain_privilege => {
            ("the privilege MAINTAIN", |_, it| it.grants_maintain())
        }
        "pg_init_privs" if !behavior.shows_large_object_defaults => {
            ("default privileges on large objects", |_, it| it.has_large_object_defaults())
        }
        _ => return Ok(()),
    };
    let is_program =
        |program: &str| cx.session.settings.get("application_name").is_some_and(|name| name == program);
    if !(is_program("pg_dump") || is_program("pg_dumpall"))
        || !cx.catalog.objects().any(|object| is_in(cx, object))
    {
        return Ok(());
    }
    let report = |code| {
        SqlError::new(code, format!("a dump for PostgreSQL 15 omits {what}"))
            .with_hint("Use the programs of PostgreSQL 18 with PGOPTIONS='-c phantom.postgres_version=18'.")
    };
    if is_program("pg_dump") {
        return Err(report(SqlState::FEATURE_NOT_SUPPORTED)
            .with_detail("To dump the rest, set PGAPPNAME to another name than pg_dump."));
    }
    cx.session.effects.add_notice_once(Notice { severity: "WARNING", error: report(SqlState::WARNING) });
    Ok(())
}

fn overrides_generation(cx: &CatalogCx<'_>, object: &Descriptor) -> bool {
    let Descriptor::Table(child) = object else { return false };
    let generation = |table: &TableDescriptor, name: &str| {
        let column = table.column_named(name)?;
        let (kind, text) = (StoredExprKind::Column(column.number), column.generated.as_ref()?);
        Some(expression::shown(&cx.names(), table, kind, text, Style::Plain))
    };
    child.parents().filter_map(|parent| cx.catalog.table(parent)).any(|parent| {
        let mut generated = parent.live_columns().filter(|it| it.generated.is_some());
        generated.any(|it| {
            generation(child, &it.name).is_some_and(|own| Some(own) != generation(parent, &it.name))
        })
    })
}
