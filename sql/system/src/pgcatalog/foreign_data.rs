//! Foreign-data wrappers, servers and foreign tables, in `pg_catalog` and in `information_schema`.

use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{name, named, oid, optional};
use sql_catalog::catalog::{Descriptor, ForeignDescriptor, VirtualTable};
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::information_schema::{sees, sees_table};
use super::relation::options;
use super::{CatalogCx, constraint, privilege};

pub(crate) const PG_FOREIGN_DATA_WRAPPER: Oid = Oid(2328);
pub(crate) const PG_FOREIGN_SERVER: Oid = Oid(1417);

pub(super) fn catalog_of(object: &ForeignDescriptor) -> Oid {
    if object.wrapper.is_some() { PG_FOREIGN_SERVER } else { PG_FOREIGN_DATA_WRAPPER }
}

pub(super) fn wrappers(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let rows = |it: &ForeignDescriptor| {
        let known = vec![
            ("oid", oid(it.oid)),
            ("fdwname", name(&it.name)),
            ("fdwowner", oid(it.owner)),
            ("fdwhandler", oid(Oid::NONE)),
            ("fdwvalidator", oid(Oid::NONE)),
            ("fdwacl", privilege::acl(&cx.names(), it.acl.as_ref())),
            ("fdwoptions", options(&it.options)),
            ("foreign_data_wrapper_name", name(&it.name)),
            ("foreign_data_wrapper_language", name("c")),
        ];
        rows_of(view, cx, known, it.owner, &it.options)
    };
    Ok(visible(view, cx).into_iter().filter(|it| it.wrapper.is_none()).flat_map(rows).collect())
}

pub(super) fn servers(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let rows = |it: &ForeignDescriptor| {
        let wrapper = cx.catalog.foreign(it.wrapper?)?;
        let known = vec![
            ("oid", oid(it.oid)),
            ("srvname", name(&it.name)),
            ("srvowner", oid(it.owner)),
            ("srvfdw", oid(wrapper.oid)),
            ("srvtype", optional(it.server_type.as_ref())),
            ("srvversion", optional(it.version.as_ref())),
            ("srvacl", privilege::acl(&cx.names(), it.acl.as_ref())),
            ("srvoptions", options(&it.options)),
            ("foreign_server_name", name(&it.name)),
            ("foreign_data_wrapper_name", name(&wrapper.name)),
            ("foreign_server_type", optional(it.server_type.as_ref())),
            ("foreign_server_version", optional(it.version.as_ref())),
        ];
        Some(rows_of(view, cx, known, it.owner, &it.options))
    };
    Ok(visible(view, cx).into_iter().filter_map(rows).flatten().collect())
}

pub(super) fn tables(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = vec![];
    for table in constraint::tables(cx) {
        if let Some(foreign) = &table.foreign
            && (view.schema == Oid::PG_CATALOG || sees_table(cx, table))
        {
            let known = vec![
                ("ftrelid", oid(table.oid)),
                ("ftserver", oid(foreign.server)),
                ("ftoptions", options(&foreign.options)),
                ("foreign_table_schema", optional(cx.names().schema(table.schema))),
                ("foreign_table_name", name(&table.name)),
                ("foreign_server_name", optional(cx.catalog.foreign(foreign.server).map(|it| &it.name))),
            ];
            rows.extend(rows_of(view, cx, known, table.owner, &foreign.options));
        }
    }
    Ok(rows)
}

pub(super) fn columns(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = vec![];
    for table in constraint::tables(cx).into_iter().filter(|it| it.foreign.is_some() && sees_table(cx, it)) {
        for column in table.live_columns() {
            let schema = optional(cx.names().schema(table.schema));
            let known =
                [("nspname", schema), ("relname", name(&table.name)), ("attname", name(&column.name))];
            rows.push(named(view, &known));
        }
    }
    Ok(rows)
}

fn visible<'c>(view: &VirtualTable, cx: &CatalogCx<'c>) -> Vec<&'c ForeignDescriptor> {
    let mut all = cx.all(Descriptor::as_foreign);
    all.retain(|it| {
        view.schema == Oid::PG_CATALOG || sees(cx, it.kind(), it.owner, it.acl.as_ref(), "USAGE")
    });
    all
}

/// Returns an object's row, or in a view of options one row for each of them.
fn rows_of(
    view: &VirtualTable,
    cx: &CatalogCx<'_>,
    mut known: Vec<(&str, Datum)>,
    owner: Oid,
    options: &[(String, String)],
) -> Vec<Row> {
    let catalogs = ["foreign_data_wrapper_catalog", "foreign_server_catalog", "foreign_table_catalog"];
    known.extend(catalogs.map(|column| (column, name(&*cx.session.database_name))));
    known.push(("authorization_identifier", optional(cx.names().role(owner))));
    if !view.name.ends_with("_options") {
        return vec![named(view, &known)];
    }
    let row = |(option, value): &(String, String)| {
        let own = [("option_name", name(option)), ("option_value", name(value))];
        named(view, &[&known[..], &own[..]].concat())
    };
    options.iter().map(row).collect()
}
