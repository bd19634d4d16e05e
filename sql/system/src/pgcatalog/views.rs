//! `pg_tables`, `pg_views`, `pg_indexes`, and the definitions that they show.

use sql_bind::bind::{self, BindContext, Names, ParamTypes};
use sql_catalog::catalog::builtin::value::{flag, name, optional};
use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::{Descriptor, StoredQuery, ViewDescriptor, virtual_table_by_oid};
use sql_catalog::ir::Query;
use sql_types::quote::quote_identifier;
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::constraint::tables as all_tables;
use super::expression::Style;
use super::{CatalogCx, deparse, relation};
use crate::pgcatalog::query;

pub(super) fn tables(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let builtin = cx.virtual_tables().filter(|t| t.kind == 'r').map(|t| {
        let space = if t.shared { name("pg_global") } else { Datum::Null };
        let (schema, owner) = (name(t.schema_name()), name("postgres"));
        let (index, rules) = (flag(t.has_index), flag(false));
        vec![schema, name(t.name), owner, space, index, rules, flag(false), flag(false)]
    });
    let own = all_tables(cx).into_iter().filter(|t| t.is_base_table()).map(|t| {
        let triggers = relation::has_triggers(cx.catalog, t);
        vec![
            optional(names.schema(t.schema)),
            name(&t.name),
            optional(names.role(t.owner)),
            tablespace(cx, t.tablespace),
            flag(cx.catalog.indexes_of(t.oid).next().is_some()),
            flag(cx.catalog.rules_of(t.oid).next().is_some()),
            flag(triggers),
            flag(t.row_security.enabled),
        ]
    });
    Ok(builtin.chain(own).collect())
}

fn tablespace(cx: &CatalogCx<'_>, own: Option<Oid>) -> Datum {
    own.and_then(|own| cx.catalog.tablespace_name(own)).map_or(Datum::Null, name)
}

/// The views that users made, by OID.
pub(super) fn own_views<'a>(cx: &CatalogCx<'a>) -> Vec<&'a ViewDescriptor> {
    cx.all(|d| if let Descriptor::View(view) = d { Some(view) } else { None })
}

/// The built-in views are computed here, so they have no query to show: their definition is null.
pub(super) fn views(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let builtin = cx
        .virtual_tables()
        .filter(|t| t.kind == 'v')
        .map(|t| vec![name(t.schema_name()), name(t.name), name("postgres"), Datum::Null]);
    let own = own_views(cx).into_iter().map(|v| {
        let definition = name(view_definition(&names, v, Style::Plain));
        vec![optional(names.schema(v.schema)), name(&v.name), optional(names.role(v.owner)), definition]
    });
    Ok(builtin.chain(own).collect())
}

/// `pg_matviews`.
pub(super) fn materialized(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let row = |t: &sql_catalog::catalog::TableDescriptor| {
        let view = t.as_view()?;
        Some(vec![
            optional(names.schema(t.schema)),
            name(&t.name),
            optional(names.role(t.owner)),
            tablespace(cx, t.tablespace),
            flag(cx.catalog.indexes_of(t.oid).next().is_some()),
            flag(t.materialized.as_ref().is_some_and(|m| m.populated)),
            name(view_definition(&names, &view, Style::Plain)),
        ])
    };
    Ok(all_tables(cx).into_iter().filter_map(row).collect())
}

pub(super) fn indexes(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let mut rows = Vec::new();
    for row in builtin::rows("pg_index") {
        let (Datum::Oid(index), Datum::Oid(table)) = (&row[0], &row[1]) else { continue };
        let (Some((_, index_name)), Some(table)) = (names.relation(*index), virtual_table_by_oid(*table))
        else {
            continue;
        };
        if !cx.wants(table.name) {
            continue;
        }
        let space = if table.shared { name("pg_global") } else { Datum::Null };
        let definition = optional(builtin_index_definition(&names, *index));
        rows.push(vec![name(table.schema_name()), name(table.name), name(index_name), space, definition]);
    }
    for table in all_tables(cx) {
        for index in cx.catalog.indexes_of(table.oid) {
            rows.push(vec![
                optional(names.schema(table.schema)),
                name(&table.name),
                name(&index.name),
                tablespace(cx, index.tablespace),
                name(deparse::index(&names, index, table, Style::Plain)),
            ]);
        }
    }
    Ok(rows)
}

/// Column names of a built-in relation.
pub(crate) fn builtin_columns(table: Oid, keys: &[Datum]) -> String {
    let columns = virtual_table_by_oid(table).map_or(&[][..], |t| &t.columns);
    let name = |key: &Datum| match key {
        Datum::Int2(key) => columns.iter().find(|c| c.number == *key).map(|c| quote_identifier(c.name)),
        _ => None,
    };
    keys.iter().filter_map(name).collect::<Vec<_>>().join(", ")
}

/// The statement that would make an index of a built-in catalog.
pub(crate) fn builtin_index_definition(names: &Names<'_>, index: Oid) -> Option<String> {
    let rows = builtin::rows_of("pg_index", 0, index);
    let row = rows.first()?;
    let (Datum::Oid(table), Datum::Bool(unique), Datum::Array(keys)) = (&row[1], &row[4], &row[15]) else {
        return None;
    };
    let (_, name) = names.relation(index)?;
    Some(format!(
        "CREATE {}INDEX {} ON {} USING btree ({})",
        if *unique { "UNIQUE " } else { "" },
        quote_identifier(name),
        names.relation_qualified(*table)?,
        builtin_columns(*table, &keys.items)
    ))
}

/// A view's query, ending in a semicolon as PostgreSQL prints it. One that no longer binds is shown as
/// it was written.
pub(crate) fn view_definition(names: &Names<'_>, view: &ViewDescriptor, style: Style) -> String {
    let columns: Vec<String> = view.columns.iter().map(|c| c.name.clone()).collect();
    // Calls that are written differently may be the same to GROUP BY, and are so only with all their arguments.
    match bound_by(bind::bind_view_shown, names, view).or_else(|_| bound_view(names, view)) {
        Ok(bound) => query::query(names, &bound, &columns, &view.query.relations, style) + ";",
        Err(_) => format!(" {};", view.query.text.trim().trim_end_matches(';')),
    }
}

/// A view's query, bound where the view appears.
pub fn bound_view(names: &Names<'_>, view: &ViewDescriptor) -> Result<Query> {
    bound_by(bind::bind_view_unread, names, view)
}

fn bound_by(
    bind: fn(&mut BindContext<'_>, &StoredQuery) -> Result<Query>,
    names: &Names<'_>,
    view: &ViewDescriptor,
) -> Result<Query> {
    let mut params = ParamTypes::default();
    let mut cx = BindContext {
        catalog: names.catalog,
        search_path: &[view.schema, Oid::PUBLIC],
        session: names.session,
        params: &mut params,
    };
    bind(&mut cx, &view.query)
}
