//! Objects by catalog and OID as messages name them, and what can be done with relations.

use sql_bind::bind::Names;
use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, TextSearchKind, sequence_of, virtual_table_by_oid};
use sql_types::Oid;
use sql_types::oid::derived;
use sql_types::types::{Datum, TypeLookup};

use super::{Table, int4, oid, wrong};
use crate::pgcatalog::cast::PG_CAST;
use crate::pgcatalog::collation::PG_COLLATION;
use crate::pgcatalog::comment::{
    PG_AUTHID, PG_CONSTRAINT, PG_DATABASE, PG_NAMESPACE, PG_PROC, PG_TRIGGER, PG_TYPE,
};
use crate::pgcatalog::depend::{PG_ATTRDEF, PG_POLICY, PG_REWRITE, PG_STATISTIC_EXT};
use crate::pgcatalog::event_trigger::PG_EVENT_TRIGGER;
use crate::pgcatalog::extension::PG_EXTENSION;
use crate::pgcatalog::foreign_data::{PG_FOREIGN_DATA_WRAPPER, PG_FOREIGN_SERVER};
use crate::pgcatalog::index::of_access_method;
use crate::pgcatalog::operator_family::{PG_OPCLASS, PG_OPFAMILY};
use crate::pgcatalog::publication::{
    PG_PUBLICATION, PG_PUBLICATION_NAMESPACE, PG_PUBLICATION_REL, membership,
};
use crate::pgcatalog::relation::PG_CLASS;
use crate::pgcatalog::text_search::{PG_TS_CONFIG, PG_TS_DICT};
use crate::pgcatalog::updatable::{self, Triggers};
use crate::pgcatalog::{key_triggers, parts};

pub(super) const TABLE: Table = &[
    ("pg_describe_object", |cx, args| {
        let described = describe(&cx.names(), oid(args, 0)?, oid(args, 1)?, int4(args, 2)?);
        Ok(described.map_or(Datum::Null, Datum::text))
    }),
    ("pg_identify_object", super::identify::identify_object),
    ("pg_relation_is_updatable", |cx, args| {
        Ok(Datum::Int4(updatable::events(&cx.names(), oid(args, 0)?, triggers(args.get(1)))))
    }),
    ("pg_column_is_updatable", |cx, args| {
        let Some(Datum::Int2(column)) = args.get(1) else { return Err(wrong("smallint")) };
        Ok(Datum::Bool(updatable::column(&cx.names(), oid(args, 0)?, *column, triggers(args.get(2)))))
    }),
    ("pg_relation_filenode", |cx, args| Ok(file(cx.catalog, oid(args, 0)?).map_or(Datum::Null, Datum::Oid))),
    ("pg_filenode_relation", |cx, args| {
        let wanted = oid(args, 1)?;
        let mut relations = std::iter::once(wanted).chain(cx.catalog.objects().map(|object| object.oid()));
        Ok(relations
            .find(|relation| file(cx.catalog, *relation) == Some(wanted))
            .filter(|relation| {
                !cx.catalog
                    .get(*relation)
                    .and_then(|it| it.schema())
                    .is_some_and(|schema| cx.catalog.is_temporary(schema))
            })
            .map_or(Datum::Null, Datum::Oid))
    }),
    ("pg_sequence_parameters", |cx, args| {
        let sequence = sequence_of(cx.catalog, oid(args, 0)?)?;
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

/// What has no descriptor of its own: its kind, its name, and the relation or domain that it belongs to.
pub(super) fn part_of(
    catalog: &CatalogSnapshot,
    class: Oid,
    object: Oid,
) -> Option<(&'static str, String, Oid)> {
    let stored =
        stored_part_of(catalog, class, object).map(|(what, name, whole)| (what, name.to_owned(), whole));
    stored.or_else(|| match class {
        PG_TRIGGER => key_triggers::find(catalog, object).map(|(table, it)| ("trigger", it.name, table.oid)),
        PG_CONSTRAINT => parts::holder(catalog, class, object).and_then(|whole| {
            let derived = catalog.derived_keys(catalog.table(whole.oid())?);
            derived
                .iter()
                .find(|key| key.oid == object)
                .map(|key| ("constraint", key.name.clone(), whole.oid()))
        }),
        _ => None,
    })
}

fn stored_part_of(catalog: &CatalogSnapshot, class: Oid, object: Oid) -> Option<(&'static str, &str, Oid)> {
    parts::holder(catalog, class, object).and_then(|descriptor| {
        let whole = descriptor.oid();
        let (what, name) = match (class, descriptor) {
            (PG_REWRITE, Descriptor::Rule(rule)) if rule.oid == object => {
                return Some(("rule", &rule.name[..], rule.relation));
            }
            (PG_REWRITE, _) if derived::member(whole, 0) == object => {
                return Some(("rule", "_RETURN", whole));
            }
            (PG_CONSTRAINT, Descriptor::Index(index))
                if index.constraint == object && object != Oid::NONE =>
            {
                return Some(("constraint", &index.name, index.table));
            }
            (PG_CONSTRAINT, Descriptor::Table(table)) => {
                let checks = table.checks.iter().map(|check| (check.oid, &check.name));
                let keys = table.foreign_keys.iter().map(|key| (key.oid, &key.name));
                ("constraint", checks.chain(keys).find(|(oid, _)| *oid == object)?.1)
            }
            (PG_CONSTRAINT, _) => {
                ("constraint", &catalog.domain(whole)?.checks.iter().find(|it| it.oid == object)?.name)
            }
            (PG_TRIGGER, relation) => {
                ("trigger", &relation.triggers().iter().find(|it| it.oid == object)?.name)
            }
            (PG_POLICY, Descriptor::Table(table)) => {
                ("policy", &table.row_security.policies.iter().find(|it| it.oid == object)?.name)
            }
            (PG_ATTRDEF, Descriptor::View(view)) => (
                "default value",
                &view.columns.iter().find(|it| derived::member(whole, it.number as u32) == object)?.name,
            ),
            (PG_ATTRDEF, Descriptor::Table(table)) => (
                "default value",
                &table.live_columns().find(|it| derived::member(whole, it.number as u32) == object)?.name,
            ),
            _ => return None,
        };
        Some((what, &name[..], whole))
    })
}

/// Schema and name.
pub(super) fn statistics_name(catalog: &CatalogSnapshot, object: Oid) -> Option<(Oid, &str)> {
    let table = catalog.table(parts::holder(catalog, PG_STATISTIC_EXT, object)?.oid())?;
    table.statistics.iter().find(|it| it.oid == object).map(|it| (it.schema, &it.name[..]))
}

/// An object as messages name it; `None`: there is none.
pub(super) fn describe(names: &Names<'_>, class: Oid, object: Oid, part: i32) -> Option<String> {
    let catalog = names.catalog;
    let named = |what: &str, name: &str| Some(format!("{what} {name}"));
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
        PG_COLLATION => named("collation", &names.collation_shown(object)?),
        PG_CAST if object >= Oid::FIRST_USER => {
            let cast = catalog.casts().iter().find(|cast| cast.oid == object)?;
            Some(format!("cast from {} to {}", names.type_shown(cast.source), names.type_shown(cast.target)))
        }
        PG_OPCLASS | PG_OPFAMILY if object >= Oid::FIRST_USER => {
            Some(names.family_described(catalog.operator_family(object)?))
        }
        PG_FOREIGN_DATA_WRAPPER | PG_FOREIGN_SERVER => {
            catalog.foreign(object).and_then(|it| named(it.word(), &it.name))
        }
        PG_EVENT_TRIGGER => named("event trigger", catalog.get(object)?.name()),
        sql_catalog::catalog::PG_SUBSCRIPTION => named("subscription", &catalog.subscription(object)?.name),
        PG_STATISTIC_EXT => match statistics_name(catalog, object)? {
            (schema, name) if names.path().contains(&schema) => named("statistics object", name),
            (schema, name) => named("statistics object", &format!("{}.{name}", names.schema(schema)?)),
        },
        PG_TS_CONFIG | PG_TS_DICT => {
            let kind = if class == PG_TS_CONFIG {
                TextSearchKind::Configuration
            } else {
                TextSearchKind::Dictionary
            };
            named(kind.word(), &names.text_search_shown(kind, object)?)
        }
        crate::pgcatalog::comment::PG_TABLESPACE => named("tablespace", catalog.tablespace_name(object)?),
        PG_PUBLICATION => named("publication", catalog.get(object)?.name()),
        PG_PUBLICATION_REL | PG_PUBLICATION_NAMESPACE => {
            let (holder, publication) = membership(catalog, class, object)?;
            let holder = describe(
                names,
                if class == PG_PUBLICATION_REL { PG_CLASS } else { PG_NAMESPACE },
                holder,
                0,
            )?;
            Some(format!("publication of {holder} in publication {publication}"))
        }
        PG_AUTHID => named("role", names.role(object)?),
        PG_DATABASE | PG_EXTENSION => {
            let what = if class == PG_DATABASE { "database" } else { "extension" };
            named(what, catalog.get(object)?.name())
        }
        PG_ATTRDEF => {
            let (_, name, table) = part_of(catalog, class, object)?;
            Some(format!("default value for column {name} of {}", relation(names, table)?))
        }
        PG_TRIGGER | PG_POLICY | PG_CONSTRAINT | PG_REWRITE => match part_of(catalog, class, object)? {
            (what, name, domain) if catalog.domain(domain).is_some() => named(what, &name),
            (what, name, whole) => Some(format!("{what} {name} on {}", relation(names, whole)?)),
        },
        _ => {
            // What only PostgreSQL's own objects have: a name in the second column.
            let catalog = virtual_table_by_oid(class)?;
            let what = match catalog.name {
                "pg_language" => "language",
                "pg_am" => "access method",
                "pg_ts_parser" => "text search parser",
                "pg_ts_template" => "text search template",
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
        Some(Descriptor::Table(table)) if table.foreign.is_some() => "foreign table",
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
    let (_, name) = columns(names, table).into_iter().find(|(own, _)| *own == i32::from(number))?;
    Some(format!("column {} of {}", name, relation(names, table)?))
}

/// Returns the numbers and names of a relation's columns, without dropped ones.
pub(super) fn columns<'n>(names: &'n Names<'_>, relation: Oid) -> Vec<(i32, &'n str)> {
    match virtual_table_by_oid(relation) {
        Some(table) => table.columns.iter().map(|c| (i32::from(c.number), c.name)).collect(),
        None => {
            let columns = names.catalog.row_columns(derived::row_type(relation)).unwrap_or_default();
            columns.iter().filter(|c| !c.dropped).map(|c| (i32::from(c.number), c.name.as_str())).collect()
        }
    }
}

fn triggers(included: Option<&Datum>) -> Triggers {
    if matches!(included, Some(Datum::Bool(true))) { Triggers::Count } else { Triggers::Ignored }
}

fn file(catalog: &CatalogSnapshot, relation: Oid) -> Option<Oid> {
    match catalog.get(relation) {
        Some(found) => {
            Some(crate::pgcatalog::relation::file_of(catalog, found)).filter(|file| *file != Oid::NONE)
        }
        None if !builtin::rows_of("pg_index", 0, relation).is_empty() => Some(relation),
        None => virtual_table_by_oid(relation).filter(|table| table.kind == 'r').map(|table| table.oid),
    }
}
