//! The views of the SQL standard that clients use, with PostgreSQL's definitions. A row shows where the role owns the object,
//! is a member of its owner, or has a privilege on it.

pub(crate) mod columns;
mod constraints;
pub(super) mod privileges;
pub(super) mod routines;
pub(super) mod types;
pub(super) mod usage;

pub(super) use columns::columns;
pub(super) use constraints::{
    check_constraints, constraint_column_usage, constraint_table_usage, key_column_usage,
    referential_constraints, table_constraints,
};

use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::acl::is_secret;
use sql_catalog::catalog::builtin::value::{name, optional, yes};
use sql_catalog::catalog::{
    AclItem, CheckOption, Column, Descriptor, Membership, TableDescriptor, ViewDescriptor,
};
use sql_catalog::privilege::Object;
use sql_catalog::privilege::member::{DATABASE_OWNER, has_privileges_of, is_member};
use sql_syntax::words::{ObjectKind, TriggerEvent};
use sql_types::types::{Datum, format_type};
use sql_types::{Oid, Result};

use super::expression::Style;
use super::privilege::{allowed, parse};
use super::updatable::{self, Triggers};
use super::views::{own_views, view_definition};
use super::{CatalogCx, sequence};

fn database(cx: &CatalogCx<'_>) -> Datum {
    name(&*cx.session.database_name)
}

/// The tables of users. The standard knows no materialized views.
fn all_tables<'a>(cx: &CatalogCx<'a>) -> Vec<&'a TableDescriptor> {
    let all = super::constraint::tables(cx).into_iter();
    all.filter(|table| table.materialized.is_none()).collect()
}

/// Whether the session's role owns an object or belongs to its owner.
pub(super) fn owns(cx: &CatalogCx<'_>, owner: Oid) -> bool {
    has_privileges_of(cx.catalog, cx.session.role, owner)
}

/// Whether it owns it, or has any of the privileges on it.
pub(super) fn sees(
    cx: &CatalogCx<'_>,
    kind: ObjectKind,
    owner: Oid,
    acl: Option<&Vec<AclItem>>,
    wanted: &str,
) -> bool {
    let wanted = parse(kind, wanted).unwrap_or_default();
    let object = Object::new(kind, owner, acl.map(Vec::as_slice));
    owns(cx, owner) || allowed(cx.catalog, cx.session.role, &object, &wanted)
}

/// Any privilege that suffices on a table, and on one of its columns.
type SufficientPrivileges = [&'static str; 2];

const TO_SEE: SufficientPrivileges =
    ["SELECT, INSERT, UPDATE, DELETE, TRUNCATE, REFERENCES, TRIGGER", "SELECT, INSERT, UPDATE, REFERENCES"];
const TO_SEE_CONSTRAINTS: SufficientPrivileges =
    ["INSERT, UPDATE, DELETE, TRUNCATE, REFERENCES, TRIGGER", "INSERT, UPDATE, REFERENCES"];

fn sees_relation(
    cx: &CatalogCx<'_>,
    owner: Oid,
    acl: Option<&Vec<AclItem>>,
    columns: &[Column],
    [of_table, of_column]: SufficientPrivileges,
) -> bool {
    sees(cx, ObjectKind::Table, owner, acl, of_table)
        || columns.iter().any(|column| !column.dropped && sees_column(cx, owner, column, of_column))
}

/// Whether a column's own list gives any of the privileges.
fn sees_column(cx: &CatalogCx<'_>, owner: Oid, column: &Column, wanted: &str) -> bool {
    column.acl.is_some() && sees(cx, ObjectKind::Column, owner, column.acl.as_ref(), wanted)
}

pub(super) fn sees_table(cx: &CatalogCx<'_>, table: &TableDescriptor) -> bool {
    sees_relation(cx, table.owner, table.acl.as_ref(), &table.columns, TO_SEE)
}

/// Whether it sees the constraints and triggers of a table.
pub(super) fn sees_constraints(cx: &CatalogCx<'_>, table: &TableDescriptor) -> bool {
    sees_relation(cx, table.owner, table.acl.as_ref(), &table.columns, TO_SEE_CONSTRAINTS)
}

pub(super) fn catalog_name(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    Ok(vec![vec![database(cx)]])
}

pub(super) fn schemata(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let may = |owner, acl: Option<&Vec<AclItem>>| sees(cx, ObjectKind::Schema, owner, acl, "CREATE, USAGE");
    let mut rows = Vec::new();
    for (schema, oid) in cx.catalog.schemas() {
        let Some(Descriptor::Schema(s)) = cx.catalog.get(oid).map(|d| &**d) else { continue };
        if may(s.owner, s.acl.as_ref()) {
            let null = || Datum::Null;
            let owner = optional(names.role(s.owner));
            rows.push(vec![database(cx), name(schema), owner, null(), null(), null(), null()]);
        }
    }
    Ok(rows)
}

pub(super) fn tables(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let row = |schema: Datum, table: &str, kind: &str, insertable: bool| {
        let null = || Datum::Null;
        let (insertable, typed) = (yes(insertable), yes(false));
        let kind = name(kind);
        vec![
            database(cx),
            schema,
            name(table),
            kind,
            null(),
            null(),
            null(),
            null(),
            null(),
            insertable,
            typed,
            null(),
        ]
    };
    let mut rows = Vec::new();
    for t in cx.virtual_tables().filter(|t| cx.session.superuser || !is_secret(t)) {
        let kind = if t.kind == 'v' { "VIEW" } else { "BASE TABLE" };
        rows.push(row(name(t.schema_name()), t.name, kind, t.kind == 'r'));
    }
    for t in all_tables(cx) {
        if sees_table(cx, t) {
            let kind = match t.foreign {
                _ if cx.catalog.is_temporary(t.schema) => "LOCAL TEMPORARY",
                Some(_) => "FOREIGN",
                None => "BASE TABLE",
            };
            rows.push(row(optional(names.schema(t.schema)), &t.name, kind, t.foreign.is_none()));
        }
    }
    for v in own_views(cx) {
        if sees_relation(cx, v.owner, v.acl.as_ref(), &v.columns, TO_SEE) {
            let may_insert = updatable::inserts(updatable::events(&names, v.oid, Triggers::Ignored));
            rows.push(row(optional(names.schema(v.schema)), &v.name, "VIEW", may_insert));
        }
    }
    Ok(rows)
}

/// With the changes that each takes by itself, and by triggers.
pub(super) fn views(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let row = |schema: Datum, view: &str, definition: Datum, own: Option<&ViewDescriptor>| {
        let events = own.map_or(0, |own| updatable::events(&names, own.oid, Triggers::Ignored));
        let instead = |event| yes(own.is_some_and(|own| own.has_instead_of(event)));
        let check_option = match own.and_then(ViewDescriptor::check_option) {
            None => "NONE",
            Some(CheckOption::Local) => "LOCAL",
            Some(CheckOption::Cascaded) => "CASCADED",
        };
        vec![
            database(cx),
            schema,
            name(view),
            definition,
            name(check_option),
            yes(updatable::changes(events)),
            yes(updatable::inserts(events)),
            instead(TriggerEvent::Update),
            instead(TriggerEvent::Delete),
            instead(TriggerEvent::Insert),
        ]
    };
    let builtin = cx.virtual_tables().filter(|t| t.kind == 'v' && (cx.session.superuser || !is_secret(t)));
    let mut rows: Vec<Row> = builtin.map(|t| row(name(t.schema_name()), t.name, Datum::Null, None)).collect();
    for v in own_views(cx) {
        if sees_relation(cx, v.owner, v.acl.as_ref(), &v.columns, TO_SEE) {
            let definition =
                if owns(cx, v.owner) { name(view_definition(&names, v, Style::Plain)) } else { Datum::Null };
            rows.push(row(optional(names.schema(v.schema)), &v.name, definition, Some(v)));
        }
    }
    Ok(rows)
}

/// Sequences of identity columns are part of their column and do not show.
pub(super) fn sequences(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let mut rows = Vec::new();
    for s in sequence::all(cx).into_iter().filter(|s| cx.catalog.identity_of(s).is_none()) {
        if !sees(cx, ObjectKind::Sequence, s.owner, s.acl.as_ref(), "SELECT, UPDATE, USAGE") {
            continue;
        }
        rows.push(vec![
            database(cx),
            optional(names.schema(s.schema)),
            name(&s.name),
            name(format_type(s.ty, -1)),
            columns::bits(s.ty).map_or(Datum::Null, Datum::Int4),
            Datum::Int4(2),
            Datum::Int4(0),
            name(s.start.to_string()),
            name(s.min.to_string()),
            name(s.max.to_string()),
            name(s.increment.to_string()),
            yes(s.cycle),
        ]);
    }
    Ok(rows)
}

/// The roles that the session's role is or belongs to.
pub(super) fn enabled_roles(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    Ok(cx.all(|d| match d {
        Descriptor::Role(role) if is_member(cx.catalog, cx.session.role, role.oid) => {
            Some(vec![name(&role.name)])
        }
        _ => None,
    }))
}

pub(super) fn applicable_roles(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let mut rows = Vec::new();
    for descriptor in cx.catalog.objects() {
        let Descriptor::Role(member) = &**descriptor else { continue };
        if is_member(cx.catalog, cx.session.role, member.oid) {
            let granted =
                |m: &Membership| vec![name(&member.name), optional(names.role(m.role)), yes(m.admin)];
            rows.extend(member.memberships.iter().map(granted));
            if matches!(cx.catalog.get(cx.session.database).map(|it| &**it), Some(Descriptor::Database(it)) if it.owner == member.oid)
            {
                rows.push(granted(&Membership::new(DATABASE_OWNER, member.oid)));
            }
        }
    }
    Ok(rows)
}
