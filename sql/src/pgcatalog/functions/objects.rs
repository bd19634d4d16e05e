//! Objects by catalog and OID as messages name them, and what can be done with relations.

use super::{int4, names, oid, wrong};
use crate::catalog::{Descriptor, TypeDefinition};
use crate::kernels::ScalarFn;
use crate::oid::derived;
use crate::pgcatalog::comment::{PG_CONSTRAINT, PG_NAMESPACE, PG_PROC, PG_TRIGGER, PG_TYPE};
use crate::pgcatalog::extension::PG_EXTENSION;
use crate::pgcatalog::functions::bound_view;
use crate::pgcatalog::index::of_access_method;
use crate::pgcatalog::relation::PG_CLASS;
use crate::pgcatalog::{Names, Row, builtin, virtual_table_by_oid};
use crate::types::{Datum, TypeLookup};
use crate::{Oid, bind};

const PG_AUTHID: Oid = Oid(1260);
const PG_DATABASE: Oid = Oid(1262);
const PG_ATTRDEF: Oid = Oid(2604);
const PG_REWRITE: Oid = Oid(2618);
const PG_POLICY: Oid = Oid(3256);

/// Events of `pg_relation_is_updatable`: 1 shifted by PostgreSQL's number of the command.
const UPDATE: i32 = 1 << 2;
const INSERT: i32 = 1 << 3;
const DELETE: i32 = 1 << 4;

pub(super) const TABLE: &[(&str, ScalarFn)] = &[
    ("pg_describe_object", |cx, args| {
        let described = describe(&names(cx), oid(args, 0)?, oid(args, 1)?, int4(args, 2)?);
        Ok(described.map_or(Datum::Null, Datum::text))
    }),
    ("pg_relation_is_updatable", |cx, args| Ok(Datum::Int4(updatable(&names(cx), oid(args, 0)?)))),
    ("pg_column_is_updatable", |cx, args| {
        let Some(Datum::Int2(column)) = args.get(1) else { return Err(wrong("smallint")) };
        let all = UPDATE | DELETE;
        let is_column = *column > 0 && column_updatable(&names(cx), oid(args, 0)?, *column);
        Ok(Datum::Bool(is_column && updatable(&names(cx), oid(args, 0)?) & all == all))
    }),
    ("pg_relation_filenode", |cx, args| {
        let relation = oid(args, 0)?;
        Ok(if has_storage(&names(cx), relation) { Datum::Oid(relation) } else { Datum::Null })
    }),
    ("pg_filenode_relation", |cx, args| {
        let relation = oid(args, 1)?;
        Ok(if has_storage(&names(cx), relation) { Datum::Oid(relation) } else { Datum::Null })
    }),
    ("pg_sequence_parameters", |cx, args| {
        let sequence = crate::kernels::system::sequence_of(cx.catalog, oid(args, 0)?)?;
        let number = |value| (Oid::INT8, Datum::Int8(value));
        Ok(Datum::record(vec![
            number(sequence.start),
            number(sequence.min),
            number(sequence.max),
            number(sequence.increment),
            (Oid::BOOL, Datum::Bool(sequence.cycle)),
            number(sequence.cache),
            (Oid::OID, Datum::Oid(sequence.ty)),
        ]))
    }),
];

/// An object as messages name it; `None`: there is none.
fn describe(names: &Names<'_>, class: Oid, object: Oid, part: i32) -> Option<String> {
    let catalog = names.catalog;
    let named = |what: &str, name: &str| Some(format!("{what} {name}"));
    let tables = || {
        catalog.objects().filter_map(|d| if let Descriptor::Table(table) = &**d { Some(table) } else { None })
    };
    let on = |what: &str, name: &str, relation: Oid| {
        Some(format!("{what} {name} on {}", self::relation(names, relation)?))
    };
    match class {
        PG_CLASS if part != 0 => column(names, object, i16::try_from(part).ok()?),
        PG_CLASS => relation(names, object),
        PG_TYPE => {
            let known =
                !builtin::rows_of("pg_type", 0, object).is_empty() || names.user_type(object).is_some();
            known.then(|| format!("type {}", names.type_shown(object)))
        }
        PG_PROC => Some(format!("function {}", names.reg_output(Oid::REGPROCEDURE, object)?)),
        PG_NAMESPACE => named("schema", names.schema(object)?),
        PG_AUTHID => named("role", names.role(object)?),
        PG_DATABASE | PG_EXTENSION => {
            let what = if class == PG_DATABASE { "database" } else { "extension" };
            named(what, catalog.get(object)?.name())
        }
        PG_TRIGGER => tables().find_map(|table| {
            let trigger = table.triggers.iter().find(|trigger| trigger.oid == object)?;
            on("trigger", &trigger.name, table.oid)
        }),
        PG_POLICY => tables().find_map(|table| {
            let policy = table.row_security.policies.iter().find(|policy| policy.oid == object)?;
            on("policy", &policy.name, table.oid)
        }),
        PG_CONSTRAINT => {
            let of_table = tables().find_map(|table| {
                let checks = table.checks.iter().map(|check| (check.oid, &check.name));
                let keys = table.foreign_keys.iter().map(|key| (key.oid, &key.name));
                let indexes = catalog.indexes_of(table.oid).map(|index| (index.constraint, &index.name));
                let (_, name) = checks.chain(keys).chain(indexes).find(|(oid, _)| *oid == object)?;
                on("constraint", name, table.oid)
            });
            of_table.or_else(|| {
                catalog.objects().find_map(|descriptor| {
                    let Descriptor::Type(ty) = &**descriptor else { return None };
                    let TypeDefinition::Domain(domain) = &ty.definition else { return None };
                    let check = domain.checks.iter().find(|check| check.oid == object)?;
                    named("constraint", &check.name)
                })
            })
        }
        PG_ATTRDEF => tables().find_map(|table| {
            let own = |c: &&crate::catalog::Column| derived::member(table.oid, c.number as u32) == object;
            let found = table.live_columns().find(own)?;
            Some(format!("default value for {}", column(names, table.oid, found.number)?))
        }),
        PG_REWRITE => catalog.objects().find_map(|descriptor| {
            let view = descriptor.oid();
            (derived::member(view, 0) == object).then(|| on("rule", "_RETURN", view)).flatten()
        }),
        _ => {
            // What only PostgreSQL's own objects have: a name in the second column.
            let catalog = virtual_table_by_oid(class)?;
            let what = match catalog.name {
                "pg_language" => "language",
                "pg_collation" => "collation",
                "pg_am" => "access method",
                "pg_ts_config" => "text search configuration",
                "pg_ts_dict" => "text search dictionary",
                "pg_ts_parser" => "text search parser",
                "pg_ts_template" => "text search template",
                "pg_tablespace" => "tablespace",
                "pg_opclass" | "pg_opfamily" => {
                    let what = if catalog.name == "pg_opclass" { "class" } else { "family" };
                    return of_access_method(names, what, &builtin::rows_of(catalog.name, 0, object).pop()?);
                }
                "pg_cast" => return cast(names, &builtin::rows_of("pg_cast", 0, object).pop()?),
                "pg_operator" => {
                    return Some(format!("operator {}", names.reg_output(Oid::REGOPERATOR, object)?));
                }
                _ => return None,
            };
            match builtin::rows_of(catalog.name, 0, object).first()?.get(1)? {
                Datum::Text(name) => named(what, name),
                _ => None,
            }
        }
    }
}

/// A cast: OID, the type that it takes, the type that it gives.
fn cast(names: &Names<'_>, row: &Row) -> Option<String> {
    let [_, Datum::Oid(from), Datum::Oid(to), ..] = &row[..] else { return None };
    Some(format!("cast from {} to {}", names.type_shown(*from), names.type_shown(*to)))
}

fn relation(names: &Names<'_>, relation: Oid) -> Option<String> {
    let kind = match names.catalog.get(relation).map(|d| &**d) {
        Some(Descriptor::Table(table)) if table.materialized.is_some() => "materialized view",
        Some(Descriptor::Index(_)) => "index",
        Some(Descriptor::Sequence(_)) => "sequence",
        Some(Descriptor::View(_)) => "view",
        Some(Descriptor::Composite(_)) => "composite type",
        None => match virtual_table_by_oid(relation) {
            Some(table) if table.kind == 'v' => "view",
            Some(_) => "table",
            None => "index",
        },
        Some(_) => "table",
    };
    Some(format!("{kind} {}", names.relation_shown(relation)?))
}

fn column(names: &Names<'_>, table: Oid, number: i16) -> Option<String> {
    let name = match virtual_table_by_oid(table) {
        Some(table) => table.columns.iter().find(|c| c.number == number)?.name.to_owned(),
        None => {
            let columns = names.catalog.row_columns(derived::row_type(table))?;
            columns.iter().find(|c| c.number == number && !c.dropped)?.name.clone()
        }
    };
    Some(format!("column {} of {}", name, relation(names, table)?))
}

/// Which rows of a relation can be changed, as events.
pub(in crate::pgcatalog) fn updatable(names: &Names<'_>, relation: Oid) -> i32 {
    let all = INSERT | UPDATE | DELETE;
    match names.catalog.get(relation).map(|d| &**d) {
        Some(Descriptor::Table(table)) if table.materialized.is_none() => all,
        Some(Descriptor::View(view)) => {
            match bound_view(names, view).ok().map(|query| bind::shown_columns(&query)) {
                Some(Some(columns)) if columns.iter().any(Option::is_some) => all,
                Some(Some(_)) => DELETE,
                _ => 0,
            }
        }
        None if virtual_table_by_oid(relation).is_some_and(|table| table.kind == 'r') => all,
        _ => 0,
    }
}

fn column_updatable(names: &Names<'_>, relation: Oid, column: i16) -> bool {
    let Some(Descriptor::View(view)) = names.catalog.get(relation).map(|d| &**d) else { return true };
    let columns = bound_view(names, view).ok().and_then(|query| bind::shown_columns(&query));
    let place = usize::try_from(column - 1).ok();
    columns.zip(place).is_some_and(|(columns, place)| columns.get(place).copied().flatten().is_some())
}

fn has_storage(names: &Names<'_>, relation: Oid) -> bool {
    match names.catalog.get(relation).map(|d| &**d) {
        Some(Descriptor::Table(table)) => table.partitioned.is_none(),
        Some(Descriptor::Index(_) | Descriptor::Sequence(_)) => true,
        Some(_) => false,
        None => virtual_table_by_oid(relation).is_some_and(|table| table.kind == 'r'),
    }
}
