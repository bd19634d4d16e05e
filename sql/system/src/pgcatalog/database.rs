//! `pg_database`, `pg_namespace`, `pg_tablespace`.

use sql_catalog::catalog::builtin::value::{flag, letter, name, oid};
use sql_catalog::catalog::builtin::{Row, rows_of};
use sql_catalog::catalog::placement::REGIONS;
use sql_catalog::catalog::{DdlEvent, DefaultAcl, Descriptor, TablespaceDescriptor};
use sql_syntax::words::ObjectKind;
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::{CatalogCx, privilege, relation};

/// UTF8 in PostgreSQL's list of encodings.
const UTF8: i32 = 6;

pub(super) fn databases(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let databases = cx.all(|d| if let Descriptor::Database(database) = d { Some(database) } else { None });
    Ok(databases
        .into_iter()
        .map(|d| {
            vec![
                oid(d.oid),
                name(&d.name),
                oid(d.owner),
                Datum::Int4(UTF8),
                letter(d.locale.provider().1),
                flag(d.is_template()),
                flag(d.allows_connections()),
                Datum::Int4(d.connection_limit.map_or(-1, u32::cast_signed)),
                oid(cx.frozen_xid()),
                oid(super::FIRST_MULTIXACT),
                oid(d.tablespace.unwrap_or(TablespaceDescriptor::DEFAULT)),
                Datum::text(&d.locale.collate),
                Datum::text(&d.locale.ctype),
                d.locale.icu.as_ref().or(d.locale.builtin.as_ref()).map_or(Datum::Null, Datum::text),
                Datum::Null,
                privilege::acl(&names, d.acl.as_ref()),
                // PostgreSQL 18 has `dathasloginevt`.
                flag(has_login_triggers(cx, d.oid)),
            ]
        })
        .collect())
}

fn has_login_triggers(cx: &CatalogCx<'_>, database: Oid) -> bool {
    let catalog = cx.session.node.as_ref().and_then(|node| node.catalog.snapshot(database));
    catalog.is_some_and(|catalog| catalog.event_triggers().any(|it| it.event == DdlEvent::Login))
}

pub(super) fn namespaces(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let schemas = cx.all(|d| if let Descriptor::Schema(schema) = d { Some(schema) } else { None });
    let row = |s: &sql_catalog::catalog::SchemaDescriptor| {
        vec![oid(s.oid), name(&s.name), oid(s.owner), privilege::acl(&names, s.acl.as_ref())]
    };
    let mut rows: Vec<Row> = schemas.into_iter().map(row).collect();
    rows.extend(rows_of("pg_namespace", 0, Oid(99)));
    Ok(rows)
}

/// `pg_default_acl`: of the database, then of its schemas.
pub(super) fn default_acls(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let row = |schema: Oid, list: &DefaultAcl| {
        let kind = match list.kind {
            ObjectKind::Sequence => 'S',
            ObjectKind::Function => 'f',
            ObjectKind::Type => 'T',
            ObjectKind::Schema => 'n',
            ObjectKind::LargeObject => 'L',
            _ => 'r',
        };
        vec![
            oid(list.oid),
            oid(list.role),
            oid(schema),
            letter(kind),
            privilege::acl(&names, Some(&list.acl)),
        ]
    };
    let mut rows = vec![];
    for descriptor in cx.catalog.objects() {
        match &**descriptor {
            Descriptor::Database(d) if d.oid == cx.session.database => {
                let shows_all = cx.session.behavior().shows_large_object_defaults;
                let shown =
                    d.default_acls.iter().filter(|it| shows_all || it.kind != ObjectKind::LargeObject);
                rows.extend(shown.map(|list| row(Oid::NONE, list)));
            }
            Descriptor::Schema(s) => rows.extend(s.default_acls.iter().map(|list| row(s.oid, list))),
            _ => {}
        }
    }
    Ok(rows)
}

pub(super) fn tablespaces(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let builtin = TablespaceDescriptor::BUILTIN.map(|(own, called)| {
        vec![oid(own), name(called), oid(Oid::BOOTSTRAP_ROLE), Datum::Null, Datum::Null]
    });
    let own = cx.all(|d| if let Descriptor::Tablespace(tablespace) = d { Some(tablespace) } else { None });
    let own = own.into_iter().map(|t| {
        vec![oid(t.oid), name(&t.name), oid(t.owner), privilege::acl(&names, t.acl.as_ref()), spcoptions(t)]
    });
    Ok(builtin.into_iter().chain(own).collect())
}

/// `pg_dumpall` writes these into ALTER TABLESPACE as they are, so the list of regions needs its quotes here.
fn spcoptions(tablespace: &TablespaceDescriptor) -> Datum {
    let shown = tablespace.options.iter().map(|(option, value)| {
        (option.clone(), if option == REGIONS { format!("'{value}'") } else { value.clone() })
    });
    relation::options(&Vec::from_iter(shown))
}
