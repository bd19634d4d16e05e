//! The objects that a GRANT or REVOKE names.

use sql_bind::bind::Names;
use sql_catalog::catalog::sagas::no_saga;
use sql_catalog::catalog::{BuiltinClass, Descriptor, virtual_table_by_oid};
use sql_catalog::privilege::builtin::class_of;
use sql_runtime::access::ExecContext;
use sql_syntax::access::Targets;
use sql_syntax::ddl::{RoutineKind, RoutineName};
use sql_syntax::words::ObjectKind;
use sql_types::quote::quote_identifier;
use sql_types::registry::Registry;
use sql_types::{Oid, Result, SqlError, SqlState};

use crate::ddl::{builtin, language, names, routine, saga, tablespace};

pub(super) fn all(targets: &Targets, cx: &ExecContext<'_>) -> Result<Vec<Descriptor>> {
    let catalog = cx.txn.catalog().snapshot();
    match targets {
        Targets::Named { kind, names } => names.iter().map(|name| named(*kind, name, cx)).collect(),
        Targets::Routines { kind, routines } => {
            routines.iter().filter_map(|name| function(*kind, name, cx).transpose()).collect()
        }
        Targets::AllInSchemas { kind, routines, schemas } => {
            let covers = |is_procedure| {
                *routines == RoutineKind::Any || is_procedure == (*routines == RoutineKind::Procedure)
            };
            let mut found = vec![];
            for schema in schemas {
                let oid = catalog.schema(schema).ok_or_else(|| names::no_schema(schema))?;
                let wanted = |d: &&Descriptor| match d {
                    Descriptor::Table(_) | Descriptor::View(_) => *kind == ObjectKind::Table,
                    Descriptor::Sequence(_) => *kind == ObjectKind::Sequence,
                    Descriptor::Saga(_) => *kind == ObjectKind::Saga,
                    Descriptor::Function(it) => *kind == ObjectKind::Function && covers(it.is_procedure),
                    _ => false,
                };
                let inside = catalog.objects().map(|d| &**d).filter(|d| d.schema() == Some(oid));
                found.extend(inside.filter(wanted).cloned());
                if covers(false) {
                    found.extend(builtin::all_in(*kind, oid, catalog).into_iter().map(Descriptor::Builtin));
                }
            }
            Ok(found)
        }
        Targets::Future(_) => Err(SqlError::internal("objects to come have no descriptor")),
    }
}

/// `None`: only PostgreSQL's extension has it.
fn function(kind: RoutineKind, name: &RoutineName, cx: &ExecContext<'_>) -> Result<Option<Descriptor>> {
    let find = || {
        let builtin = if kind == RoutineKind::Procedure { None } else { builtin::function(name, cx)? };
        // `pg_catalog` is searched first.
        match (builtin, routine::find(kind, name, cx)?) {
            (Some(row), own) if own.is_none() || row.namespace == Oid::PG_CATALOG => {
                of_builtin(BuiltinClass::Function, row.oid, cx)
            }
            (_, own) => own.map(Descriptor::Function).ok_or_else(|| routine::missing(kind, name, cx)),
        }
    };
    let is_missing =
        |error: &SqlError| matches!(error.code(), SqlState::UNDEFINED_FUNCTION | SqlState::UNDEFINED_OBJECT);
    match find() {
        Err(error) if is_missing(&error) && builtin::is_omitted(name, cx) => Ok(None),
        found => found.map(Some),
    }
}

fn of_builtin(class: BuiltinClass, object: Oid, cx: &ExecContext<'_>) -> Result<Descriptor> {
    let found = cx.txn.catalog().snapshot().builtin(class, object);
    found.map(Descriptor::Builtin).ok_or_else(|| SqlError::not_built("GRANT on this object"))
}

fn named(kind: ObjectKind, name: &[String], cx: &ExecContext<'_>) -> Result<Descriptor> {
    let catalog = cx.txn.catalog().snapshot();
    let last = name.last().map_or("", String::as_str);
    let found = match kind {
        ObjectKind::Table | ObjectKind::Sequence => return relation(kind, name, cx),
        ObjectKind::Language => return language::trusted(last, cx).map(Descriptor::Builtin),
        ObjectKind::Tablespace => return tablespace::changeable(last, cx).map(Descriptor::Tablespace),
        ObjectKind::ForeignDataWrapper | ObjectKind::ForeignServer => {
            catalog.foreign_named(kind, &name.join("."))?.oid
        }
        ObjectKind::Schema => catalog.schema(last).ok_or_else(|| names::no_schema(last))?,
        ObjectKind::Database => catalog.database(last).ok_or_else(|| names::no_database(last))?.oid,
        ObjectKind::Saga => saga::find(name.to_vec(), cx)?.ok_or_else(|| no_saga(&name.join(".")))?.oid(),
        ObjectKind::Type => match type_named(name, cx)? {
            builtin if builtin < Oid::FIRST_USER => return of_builtin(BuiltinClass::Type, builtin, cx),
            own => own,
        },
        other => return Err(SqlError::not_built(format!("GRANT on a {}", other.word()))),
    };
    let found = catalog.get(found).or_else(|| catalog.type_descriptor(found));
    found.map(|found| Descriptor::clone(found)).ok_or_else(|| SqlError::not_built("GRANT on this object"))
}

fn quoted(name: &[String]) -> String {
    name.iter().map(|part| quote_identifier(part)).collect::<Vec<_>>().join(".")
}

fn type_named(name: &[String], cx: &ExecContext<'_>) -> Result<Oid> {
    let (catalog, registry) = (cx.txn.catalog().snapshot(), Registry::get());
    let builtin = match name {
        [last] => registry.type_by_name(last),
        [schema, last] if schema == "pg_catalog" => registry.type_by_name(last),
        _ => None,
    };
    let found =
        builtin.map(|row| row.oid).or_else(|| Names { catalog, session: cx.info }.find_type(&quoted(name)));
    let found = found.ok_or_else(|| {
        SqlError::new(SqlState::UNDEFINED_OBJECT, format!("type \"{}\" does not exist", name.join(".")))
    })?;
    if registry.array_element(found).or_else(|| catalog.user_array_element(found)).is_some() {
        return Err(SqlError::new(SqlState::INVALID_GRANT_OPERATION, "cannot set privileges of array types")
            .with_hint("Set the privileges of the element type instead."));
    }
    Ok(found)
}

fn relation(kind: ObjectKind, name: &[String], cx: &ExecContext<'_>) -> Result<Descriptor> {
    let shown = name.join(".");
    let wrong = |what: &str| SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{shown}\" is {what}"));
    let Some(found) = names::find_parts(name.to_vec(), cx)? else {
        let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
        return match names.find_relation(&quoted(name)).ok().flatten().map(virtual_table_by_oid) {
            None => {
                Err(SqlError::new(SqlState::UNDEFINED_TABLE, format!("relation \"{shown}\" does not exist")))
            }
            Some(None) => Err(wrong("an index")),
            Some(Some(_)) if kind == ObjectKind::Sequence => Err(wrong("not a sequence")),
            Some(Some(table)) => of_builtin(class_of(table), table.oid, cx),
        };
    };
    match &*found {
        Descriptor::Index(_) => Err(wrong("an index")),
        other if kind == ObjectKind::Sequence && !matches!(other, Descriptor::Sequence(_)) => {
            Err(wrong("not a sequence"))
        }
        other => Ok(other.clone()),
    }
}
