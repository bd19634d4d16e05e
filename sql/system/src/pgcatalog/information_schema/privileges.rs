//! The views of privileges: one row for each privilege that a role, or everybody, has on an object.

use sql_catalog::catalog::builtin::value::{name, named, optional, yes};
use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::{AclItem, BuiltinClass, Column, VirtualTable, virtual_tables};
use sql_catalog::privilege::acl::default_list;
use sql_catalog::privilege::builtin_acl;
use sql_catalog::privilege::member::{has_privileges_of, is_member};
use sql_syntax::words::{ObjectKind, Privileges};
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::{all_tables, database, own_views};
use crate::pgcatalog::{CatalogCx, routine, sequence};

/// An object with its owner's and everybody else's privileges.
struct Granted<'a> {
    schema: Datum,
    name: &'a str,
    owner: Oid,
    acl: Vec<AclItem>,
    columns: Vec<(&'a str, Option<&'a Column>)>,
}

/// The `role_…_grants` views leave out what only PUBLIC has.
fn is_of_roles(view: &VirtualTable) -> bool {
    view.name.starts_with("role_")
}

/// Whether the session may see an item in a view.
fn shows(cx: &CatalogCx<'_>, view: &VirtualTable, item: &AclItem) -> bool {
    let role = cx.session.role;
    if is_of_roles(view) {
        return is_member(cx.catalog, role, item.grantor)
            || (item.grantee != Oid::NONE && is_member(cx.catalog, role, item.grantee));
    }
    item.grantee == Oid::NONE
        || has_privileges_of(cx.catalog, role, item.grantor)
        || has_privileges_of(cx.catalog, role, item.grantee)
}

fn grantee(cx: &CatalogCx<'_>, item: &AclItem) -> Datum {
    if item.grantee == Oid::NONE { name("PUBLIC") } else { optional(cx.names().role(item.grantee)) }
}

/// The owner always has the grant option.
fn is_grantable(cx: &CatalogCx<'_>, item: &AclItem, owner: Oid, privilege: Privileges) -> Datum {
    let owns = item.grantee != Oid::NONE && has_privileges_of(cx.catalog, item.grantee, owner);
    yes(owns || item.grant_options.contains(privilege))
}

fn relations<'a>(cx: &CatalogCx<'a>) -> Vec<Granted<'a>> {
    let names = cx.names();
    let list =
        |kind, owner, acl: Option<&Vec<AclItem>>| acl.cloned().unwrap_or_else(|| default_list(kind, owner));
    let mut all = vec![];
    for t in virtual_tables() {
        let columns = t.columns.iter().map(|c| (c.name, None)).collect();
        let (owner, acl) = (Oid::BOOTSTRAP_ROLE, builtin_acl(cx.catalog, t).to_vec());
        all.push(Granted { schema: name(t.schema_name()), name: t.name, owner, acl, columns });
    }
    for t in all_tables(cx) {
        let columns = t.live_columns().map(|c| (c.name.as_str(), Some(c))).collect();
        let acl = list(ObjectKind::Table, t.owner, t.acl.as_ref());
        all.push(Granted {
            schema: optional(names.schema(t.schema)),
            name: &t.name,
            owner: t.owner,
            acl,
            columns,
        });
    }
    for v in own_views(cx) {
        let columns = v.columns.iter().map(|c| (c.name.as_str(), Some(c))).collect();
        let acl = list(ObjectKind::View, v.owner, v.acl.as_ref());
        all.push(Granted {
            schema: optional(names.schema(v.schema)),
            name: &v.name,
            owner: v.owner,
            acl,
            columns,
        });
    }
    all
}

/// The columns that the views of tables and of columns begin with.
fn of_relation(cx: &CatalogCx<'_>, item: &AclItem, relation: &Granted<'_>) -> Row {
    vec![
        optional(cx.names().role(item.grantor)),
        grantee(cx, item),
        database(cx),
        relation.schema.clone(),
        name(relation.name),
    ]
}

/// `table_privileges`, `role_table_grants`.
pub(in crate::pgcatalog) fn of_tables(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = vec![];
    for table in relations(cx) {
        for item in table.acl.iter().filter(|item| shows(cx, view, item)) {
            for (privilege, _, word) in item.privileges.each() {
                let grantable = is_grantable(cx, item, table.owner, privilege);
                let mut row = of_relation(cx, item, &table);
                row.extend([name(word), grantable, yes(privilege == Privileges::SELECT)]);
                rows.push(row);
            }
        }
    }
    Ok(rows)
}

/// `column_privileges`, `role_column_grants`: the table's privileges count for every column.
pub(in crate::pgcatalog) fn of_columns(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = vec![];
    for table in relations(cx) {
        for (column_name, column) in &table.columns {
            let own = column.and_then(|column| column.acl.as_ref()).into_iter().flatten();
            let mut seen: Vec<(Oid, Oid, Privileges)> = vec![];
            for item in table.acl.iter().chain(own).filter(|item| shows(cx, view, item)) {
                for (privilege, _, word) in item.privileges.and(Privileges::COLUMN).each() {
                    let key = (item.grantor, item.grantee, privilege);
                    if seen.contains(&key) {
                        continue;
                    }
                    seen.push(key);
                    let grantable = is_grantable(cx, item, table.owner, privilege);
                    let mut row = of_relation(cx, item, &table);
                    row.extend([name(column_name), name(word), grantable]);
                    rows.push(row);
                }
            }
        }
    }
    Ok(rows)
}

/// `routine_privileges`, `role_routine_grants`.
pub(in crate::pgcatalog) fn of_routines(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let builtin = names.procs().map(|row| {
        let acl = cx.catalog.builtin(BuiltinClass::Function, row.oid).and_then(|it| it.acl);
        (names.schema_of_proc(row), row.name, row.oid, Oid::BOOTSTRAP_ROLE, acl)
    });
    let own = routine::all(cx).into_iter();
    let own = own.map(|it| (names.schema(it.schema), &it.name[..], it.oid, it.owner, it.acl.clone()));
    let mut rows = vec![];
    for (schema, routine, oid, owner, acl) in builtin.chain(own) {
        let acl = acl.unwrap_or_else(|| default_list(ObjectKind::Function, owner));
        for item in acl.iter().filter(|item| shows(cx, view, item)) {
            let mut row = vec![optional(names.role(item.grantor)), grantee(cx, item)];
            row.extend([database(cx), optional(schema), name(format!("{routine}_{oid}"))]);
            row.extend([database(cx), optional(schema), name(routine)]);
            row.extend([name("EXECUTE"), is_grantable(cx, item, owner, Privileges::EXECUTE)]);
            rows.push(row);
        }
    }
    Ok(rows)
}

/// `usage_privileges`, `role_usage_grants`: collations are everybody's, sequences have their lists.
pub(in crate::pgcatalog) fn of_usage(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let row = |grantor: Datum, grantee: Datum, schema: Datum, object: Datum, kind: &str, grantable: Datum| {
        vec![grantor, grantee, database(cx), schema, object, name(kind), name("USAGE"), grantable]
    };
    let mut rows = vec![];
    if !is_of_roles(view) {
        for collation in builtin::rows("pg_collation").iter().filter(|row| any_encoding(row)) {
            let grantor = optional(names.role(Oid::BOOTSTRAP_ROLE));
            rows.push(row(
                grantor,
                name("PUBLIC"),
                name("pg_catalog"),
                collation[1].clone(),
                "COLLATION",
                yes(false),
            ));
        }
    }
    for s in sequence::all(cx) {
        // PostgreSQL shows no USAGE that comes from the default alone.
        for item in
            s.acl.iter().flatten().filter(|i| i.privileges.contains(Privileges::USAGE) && shows(cx, view, i))
        {
            let grantor = optional(names.role(item.grantor));
            let grantable = is_grantable(cx, item, s.owner, Privileges::USAGE);
            let schema = optional(names.schema(s.schema));
            rows.push(row(grantor, grantee(cx, item), schema, name(&s.name), "SEQUENCE", grantable));
        }
    }
    Ok(rows)
}

/// Collations for any encoding, and for this server's.
pub(super) fn any_encoding(collation: &Row) -> bool {
    const UTF8: i32 = 6;
    matches!(collation.get(6), Some(Datum::Int4(-1 | UTF8)))
}

/// `collations`.
pub(in crate::pgcatalog) fn collations(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let row = |collation: &Row| {
        let schema = if let Datum::Oid(schema) = collation[2] { names.schema(schema) } else { None };
        let known = [
            ("collation_catalog", database(cx)),
            ("collation_schema", name(schema.unwrap_or_default())),
            ("collation_name", collation[1].clone()),
            ("pad_attribute", name("NO PAD")),
            ("character_set_name", name("UTF8")),
        ];
        named(view, &known)
    };
    Ok(crate::pgcatalog::collation::rows(cx)?.iter().filter(|row| any_encoding(row)).map(row).collect())
}

/// `character_sets`: the one of the database.
pub(in crate::pgcatalog) fn character_sets(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let known = [
        ("character_set_name", name("UTF8")),
        ("character_repertoire", name("UCS")),
        ("form_of_use", name("UTF8")),
        ("default_collate_catalog", database(cx)),
        ("default_collate_schema", name("pg_catalog")),
        ("default_collate_name", name("ucs_basic")),
    ];
    Ok(vec![named(view, &known)])
}
