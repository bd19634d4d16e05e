//! The `view_…_usage` and `routine_…_usage` views: what views and unquoted function bodies depend on. A row shows where the
//! role owns the object that is used.

use super::{all_tables, database, own_views, owns};
use crate::pgcatalog::CatalogCx;
use crate::pgcatalog::comment::PG_PROC;
use crate::pgcatalog::depend::{self, PG_REWRITE, rule_of};
use crate::pgcatalog::expression::{StoredExprKind, bound, columns_read};
use crate::pgcatalog::relation::PG_CLASS;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{name, named, optional};
use sql_catalog::catalog::{Column, Descriptor, VirtualTable};
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::collections::{BTreeMap, BTreeSet};

/// The name of the view says which kind of object uses which: `routine_table_usage`.
pub(in crate::pgcatalog) fn rows(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let (user_kind, used_kind) = view.name.trim_end_matches("_usage").split_once('_').unwrap_or_default();
    let qualified =
        |schema: Oid, object: &str| [database(cx), optional(cx.names().schema(schema)), name(object)];
    let specific = |schema, function: &str, oid: Oid| qualified(schema, &format!("{function}_{oid}"));
    let views: BTreeMap<_, _> = own_views(cx).into_iter().map(|view| (rule_of(view.oid), view)).collect();
    let user = |class: Oid, oid: Oid| match (user_kind, class) {
        ("view", PG_REWRITE) => views.get(&oid).map(|it| (it.oid, qualified(it.schema, &it.name).to_vec())),
        ("routine", PG_PROC) => {
            let function = cx.catalog.function(oid).filter(|it| it.aggregate.is_none())?;
            let mut row = specific(function.schema, &function.name, oid).to_vec();
            if used_kind != "routine" {
                row.extend(qualified(function.schema, &function.name));
            }
            Some((Oid::NONE, row))
        }
        _ => None,
    };
    let relation = |owner, schema, relation: &str, columns: &[Column], number: i32| {
        let mut row = qualified(schema, relation).to_vec();
        if used_kind == "column" {
            row.push(name(&columns.iter().find(|column| i32::from(column.number) == number)?.name));
        }
        Some((owner, row))
    };
    let used = |oid: Oid, number: i32| match (used_kind, &**cx.catalog.get(oid)?) {
        ("table" | "column", Descriptor::Table(it)) if it.materialized.is_none() => {
            relation(it.owner, it.schema, &it.name, &it.columns, number)
        }
        ("table" | "column", Descriptor::View(it)) => {
            relation(it.owner, it.schema, &it.name, &it.columns, number)
        }
        ("sequence", Descriptor::Sequence(it)) => Some((it.owner, qualified(it.schema, &it.name).to_vec())),
        ("routine", Descriptor::Function(it)) if user_kind == "view" || it.aggregate.is_none() => {
            Some((it.owner, specific(it.schema, &it.name, oid).to_vec()))
        }
        _ => None,
    };
    let (mut rows, mut seen) = (vec![], BTreeSet::new());
    for dependency in depend::rows(cx)? {
        let [
            Datum::Oid(class),
            Datum::Oid(of),
            _,
            Datum::Oid(PG_CLASS | PG_PROC),
            Datum::Oid(on),
            Datum::Int4(number),
            _,
        ] = dependency[..]
        else {
            continue;
        };
        if let Some((own_view, user)) = user(class, of)
            && let Some((owner, used)) = used(on, number)
            && own_view != on
            && owns(cx, owner)
            && seen.insert((of, on, if used_kind == "column" { number } else { 0 }))
        {
            rows.push([user, used].concat());
        }
    }
    Ok(rows)
}

/// `column_column_usage`: the columns that generated columns read.
pub(in crate::pgcatalog) fn of_generated(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let (names, mut rows) = (cx.names(), vec![]);
    for table in all_tables(cx).into_iter().filter(|table| owns(cx, table.owner)) {
        for column in table.live_columns() {
            let Some(text) = &column.generated else { continue };
            let read = bound(&names, table, StoredExprKind::Expression, text)
                .map(|expr| columns_read(&expr))
                .unwrap_or_default();
            rows.extend(table.live_columns().filter(|source| read.contains(&source.number)).map(|source| {
                let known = [
                    ("table_catalog", database(cx)),
                    ("table_schema", optional(names.schema(table.schema))),
                    ("table_name", name(&table.name)),
                    ("column_name", name(&source.name)),
                    ("dependent_column", name(&column.name)),
                ];
                named(view, &known)
            }));
        }
    }
    Ok(rows)
}
