//! Whether the search path finds an object, and objects by name without an error.

use sql_bind::bind::{Names, function_shown};
use sql_catalog::catalog::{TextSearchKind, builtin};
use sql_types::registry::{Registry, extension};
use sql_types::types::{Datum, TypeLookup, TypeRef};
use sql_types::{Oid, Result, SqlState};

use super::{SystemContext, Table, oid, text};
use crate::pgcatalog::policy;

pub(super) const TABLE: Table = &[
    ("pg_collation_is_visible", |cx, args| {
        Ok(cx.names().collation_is_visible(oid(args, 0)?).map_or(Datum::Null, Datum::Bool))
    }),
    ("pg_conversion_is_visible", |cx, args| builtin_visible(cx, args, "pg_conversion")),
    ("pg_function_is_visible", function),
    ("pg_opclass_is_visible", |cx, args| family_visible(cx, args, "pg_opclass")),
    ("pg_operator_is_visible", |cx, args| match cx.catalog.operator(oid(args, 0)?) {
        Some(own) => Ok(Datum::Bool(cx.names().operator_is_visible(own))),
        None => builtin_visible(cx, args, "pg_operator"),
    }),
    ("pg_opfamily_is_visible", |cx, args| family_visible(cx, args, "pg_opfamily")),
    ("pg_statistics_obj_is_visible", |cx, args| {
        let visible = policy::statistics_visible(&cx.names(), oid(args, 0)?);
        Ok(visible.map_or(Datum::Null, Datum::Bool))
    }),
    ("pg_table_is_visible", table),
    ("pg_ts_config_is_visible", |cx, args| text_search(cx, args, TextSearchKind::Configuration)),
    ("pg_ts_dict_is_visible", |cx, args| text_search(cx, args, TextSearchKind::Dictionary)),
    ("pg_ts_parser_is_visible", |cx, args| builtin_visible(cx, args, "pg_ts_parser")),
    ("pg_ts_template_is_visible", |cx, args| builtin_visible(cx, args, "pg_ts_template")),
    ("to_regcollation", |cx, args| by_name(cx, args, Oid::REGCOLLATION)),
    ("to_regnamespace", |cx, args| by_name(cx, args, Oid::REGNAMESPACE)),
    ("to_regoper", |cx, args| by_name(cx, args, Oid::REGOPER)),
    ("to_regoperator", |cx, args| by_name(cx, args, Oid::REGOPERATOR)),
    ("to_regproc", |cx, args| by_name(cx, args, Oid::REGPROC)),
    ("to_regprocedure", |cx, args| by_name(cx, args, Oid::REGPROCEDURE)),
    ("to_regrole", |cx, args| by_name(cx, args, Oid::REGROLE)),
];

fn table(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (relation, names) = (oid(args, 0)?, cx.names());
    let Some((_, name)) = names.relation(relation) else { return Ok(Datum::Null) };
    Ok(Datum::Bool(names.visible_relation(name) == Some(relation)))
}

fn function(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let wanted = oid(args, 0)?;
    if let Some(function) = cx.catalog.function(wanted) {
        return Ok(Datum::Bool(!function_shown(&cx.names(), function).contains('.')));
    }
    let Some(row) = Registry::get().proc(wanted) else { return Ok(Datum::Null) };
    let names = cx.names();
    Ok(match row.namespace {
        Oid::NONE if !cx.catalog.has(wanted) => Datum::Null,
        Oid::NONE | Oid::PG_CATALOG => Datum::Bool(!names.function_shown(row).contains('.')),
        schema => Datum::Bool(names.path().contains(&schema)),
    })
}

fn text_search(cx: &SystemContext<'_>, args: &[Datum], kind: TextSearchKind) -> Result<Datum> {
    Ok(cx.names().text_search_is_visible(kind, oid(args, 0)?).map_or(Datum::Null, Datum::Bool))
}

/// Null: no extension of the database brings the object.
fn visible_by_extension(names: &Names<'_>, object: Oid) -> Datum {
    match names.catalog.schema_by_extension(object) {
        Some(_) => Datum::Bool(names.is_in_path(object)),
        None => Datum::Null,
    }
}

/// Objects that users cannot make: PostgreSQL's own are in `pg_catalog`, which is always searched.
fn builtin_visible(cx: &SystemContext<'_>, args: &[Datum], catalog: &'static str) -> Result<Datum> {
    let object = oid(args, 0)?;
    if extension::bringing(object).is_some() {
        return Ok(visible_by_extension(&cx.names(), object));
    }
    let found = !builtin::rows_of(catalog, 0, object).is_empty();
    Ok(if found { Datum::Bool(true) } else { Datum::Null })
}

/// The object of that name, or null.
fn by_name(cx: &SystemContext<'_>, args: &[Datum], ty: Oid) -> Result<Datum> {
    let names: Names<'_> = cx.names();
    let io = sql_types::types::Io { fmt: cx.fmt, lookup: &names as &dyn TypeLookup, now: None };
    match io.input(TypeRef::of(ty), text(args, 0)?) {
        Ok(found) => Ok(found),
        Err(error) => match error.code() {
            SqlState::INVALID_NAME | SqlState::SYNTAX_ERROR => Err(error),
            _ => Ok(Datum::Null),
        },
    }
}

fn family_visible(cx: &SystemContext<'_>, args: &[Datum], catalog: &'static str) -> Result<Datum> {
    match cx.catalog.operator_family(oid(args, 0)?).filter(|own| own.kind().catalog() == catalog) {
        Some(own) => Ok(Datum::Bool(cx.names().family_is_visible(own))),
        None => builtin_visible(cx, args, catalog),
    }
}
