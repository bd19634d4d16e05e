//! Types of users: `domains`, `domain_constraints`, `attributes`, `user_defined_types`, and which columns use them.

use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{name, named, optional, yes};
use sql_catalog::catalog::{
    Column, CompositeDescriptor, Descriptor, Domain, TypeDefinition, TypeDescriptor, VirtualTable,
};
use sql_types::Result;
use sql_types::types::Datum;

use super::columns::described;
use super::{all_tables, database, own_views, owns};
use crate::pgcatalog::{CatalogCx, expression, types};

pub(super) fn all_domains<'a>(cx: &CatalogCx<'a>) -> Vec<(&'a TypeDescriptor, &'a Domain)> {
    cx.all(|d| match d {
        Descriptor::Type(ty) => match &ty.definition {
            TypeDefinition::Domain(domain) => Some((ty, domain)),
            _ => None,
        },
        _ => None,
    })
}

fn all_composites<'a>(cx: &CatalogCx<'a>) -> Vec<&'a CompositeDescriptor> {
    cx.all(|d| if let Descriptor::Composite(composite) = d { Some(composite) } else { None })
}

pub(in crate::pgcatalog) fn domains(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let row = |(ty, domain): (&TypeDescriptor, &Domain)| {
        let (base_schema, base_name) = types::schema_and_name(&names, domain.base.oid);
        let default = domain.default.as_ref().map(|text| expression::free(&names, domain.base, text));
        let mut known = vec![
            ("domain_catalog", database(cx)),
            ("domain_schema", optional(names.schema(ty.schema))),
            ("domain_name", name(&ty.name)),
            ("domain_default", optional(default)),
            ("udt_catalog", database(cx)),
            ("udt_schema", name(base_schema)),
            ("udt_name", name(base_name)),
            ("dtd_identifier", name("1")),
        ];
        known.extend(described(cx, domain.base));
        named(view, &known)
    };
    Ok(all_domains(cx).into_iter().map(row).collect())
}

pub(in crate::pgcatalog) fn domain_constraints(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let mut rows = vec![];
    for (ty, domain) in all_domains(cx).into_iter().filter(|(ty, _)| owns(cx, ty.owner)) {
        let schema = || optional(names.schema(ty.schema));
        let not_null =
            domain.not_null_constraint(&ty.name).filter(|_| cx.session.behavior().has_not_null_constraints);
        for constraint in domain.checks.iter().map(|check| &check.name).chain(&not_null) {
            let known = [
                ("constraint_catalog", database(cx)),
                ("constraint_schema", schema()),
                ("constraint_name", name(constraint)),
                ("domain_catalog", database(cx)),
                ("domain_schema", schema()),
                ("domain_name", name(&ty.name)),
                ("is_deferrable", yes(false)),
                ("initially_deferred", yes(false)),
            ];
            rows.push(named(view, &known));
        }
    }
    Ok(rows)
}

pub(in crate::pgcatalog) fn attributes(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let mut rows = vec![];
    for ty in all_composites(cx) {
        for column in ty.columns.iter().filter(|column| !column.dropped) {
            let (type_schema, type_name) = types::schema_and_name(&names, column.ty.oid);
            let mut known = vec![
                ("udt_catalog", database(cx)),
                ("udt_schema", optional(names.schema(ty.schema))),
                ("udt_name", name(&ty.name)),
                ("attribute_name", name(&column.name)),
                ("ordinal_position", Datum::Int4(i32::from(column.number))),
                ("is_nullable", yes(true)),
                ("attribute_udt_catalog", database(cx)),
                ("attribute_udt_schema", name(type_schema)),
                ("attribute_udt_name", name(type_name)),
                ("dtd_identifier", name(column.number.to_string())),
                ("is_derived_reference_attribute", yes(false)),
            ];
            let base = cx.catalog.base_type(column.ty);
            let is_domain = base.oid != column.ty.oid;
            known.extend(described(cx, base).into_iter().map(|(key, value)| match key {
                "data_type" if is_domain => (key, name("USER-DEFINED")),
                _ => (key, value),
            }));
            rows.push(named(view, &known));
        }
    }
    Ok(rows)
}

pub(in crate::pgcatalog) fn user_defined_types(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let row = |ty: &CompositeDescriptor| {
        let known = [
            ("user_defined_type_catalog", database(cx)),
            ("user_defined_type_schema", optional(names.schema(ty.schema))),
            ("user_defined_type_name", name(&ty.name)),
            ("user_defined_type_category", name("STRUCTURED")),
            ("is_instantiable", yes(true)),
        ];
        named(view, &known)
    };
    Ok(all_composites(cx).into_iter().map(row).collect())
}

/// `column_domain_usage` and `column_udt_usage`: the columns of a domain, and those of any type.
pub(in crate::pgcatalog) fn column_usage(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let of_domains = view.name == "column_domain_usage";
    let mut rows = vec![];
    let mut add = |schema: sql_types::Oid, table: &str, column: &Column| {
        let base = cx.catalog.base_type(column.ty);
        let is_domain = base.oid != column.ty.oid;
        let owner =
            cx.catalog.type_by_oid(column.ty.oid).map_or(sql_types::Oid::BOOTSTRAP_ROLE, |ty| ty.owner);
        if column.dropped || (of_domains && !is_domain) || !owns(cx, owner) {
            return;
        }
        let shown = if of_domains { column.ty.oid } else { base.oid };
        let (type_schema, type_name) = types::schema_and_name(&names, shown);
        let kind = if of_domains { "domain" } else { "udt" };
        let known = [
            ("table_catalog", database(cx)),
            ("table_schema", optional(names.schema(schema))),
            ("table_name", name(table)),
            ("column_name", name(&column.name)),
        ];
        let of_type = [
            (format!("{kind}_catalog"), database(cx)),
            (format!("{kind}_schema"), name(type_schema)),
            (format!("{kind}_name"), name(type_name)),
        ];
        let all: Vec<(&str, Datum)> = known
            .into_iter()
            .chain(of_type.iter().map(|(key, value)| (key.as_str(), value.clone())))
            .collect();
        rows.push(named(view, &all));
    };
    for table in all_tables(cx) {
        table.columns.iter().for_each(|column| add(table.schema, &table.name, column));
    }
    for of_view in own_views(cx) {
        of_view.columns.iter().for_each(|column| add(of_view.schema, &of_view.name, column));
    }
    Ok(rows)
}
