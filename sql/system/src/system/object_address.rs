//! `pg_identify_object_as_address` and its inverse `pg_get_object_address`. An address names an object without OIDs, so it
//! stays valid in a restored database. It consists of a kind, the parts of a name, and the argument types of a routine.

use sql_bind::bind::Names;
use sql_functions::args;
use sql_types::quote::quote_identifier;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::identify::{identify, qualified_type, routine};
use super::objects::{columns, describe};
use super::{SystemContext, Table, int4, oid, text, wrong};
use crate::pgcatalog::comment::{PG_AUTHID, PG_NAMESPACE, PG_PROC, PG_TYPE};
use crate::pgcatalog::relation::PG_CLASS;

pub(super) const TABLE: Table =
    &[("pg_get_object_address", object_of), ("pg_identify_object_as_address", address_of)];

fn address_of(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let mut session = cx.session.clone();
    session.search_path = [].into();
    let names = Names { catalog: cx.catalog, session: &session };
    let (class, object, column) = (oid(args, 0)?, oid(args, 1)?, int4(args, 2)?);
    let list = |items: Vec<String>| Datum::array(Oid::TEXT, items.into_iter().map(Datum::text).collect());
    let values = match describe(&names, class, object, column) {
        None => [Datum::Null, Datum::Null, Datum::Null],
        Some(described) => {
            let found = identify(&names, class, object, column).zip(address(&names, class, object, column));
            let missing = || SqlError::not_built(format!("pg_identify_object_as_address of {described}"));
            let (identified, (parts, arguments)) = found.ok_or_else(missing)?;
            [Datum::text(identified.kind), list(parts), list(arguments)]
        }
    };
    Ok(Datum::record([Oid::TEXT, Oid::TEXT_ARRAY, Oid::TEXT_ARRAY].into_iter().zip(values).collect()))
}

/// Returns the parts of an object's name, and its arguments. `names` has no search path.
fn address(names: &Names<'_>, class: Oid, object: Oid, column: i32) -> Option<(Vec<String>, Vec<String>)> {
    let (parts, arguments) = match class {
        PG_CLASS => {
            let (schema, name) = names.relation(object)?;
            let column = columns(names, object).into_iter().find(|(number, _)| *number == column);
            ([names.schema(schema)?, name].into_iter().chain(column.map(|it| it.1)).collect(), vec![])
        }
        PG_PROC => routine(names, object).map(|(_, schema, name, types)| (vec![schema, name], types))?,
        PG_TYPE => return Some((vec![qualified_type(names, object)], vec![])),
        PG_NAMESPACE => (vec![names.schema(object)?], vec![]),
        PG_AUTHID => (vec![names.role(object)?], vec![]),
        _ => return None,
    };
    let arguments = arguments.into_iter().map(|ty| qualified_type(names, ty)).collect();
    Some((parts.into_iter().map(str::to_owned).collect(), arguments))
}

fn object_of(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (kind, parts, arguments) = (text(args, 0)?, texts(args, 1)?, texts(args, 2)?);
    let Some((last, outer)) = parts.split_last() else {
        return Err(invalid("name list length must be at least 1"));
    };
    let (class, object, column) = match kind {
        "table" | "view" | "materialized view" | "foreign table" | "index" | "sequence" => {
            let relation = input(cx, Oid::REGCLASS, &dotted(&parts))?;
            require_kind(cx, PG_CLASS, relation, kind, &format!("\"{last}\""))?;
            (PG_CLASS, relation, 0)
        }
        "table column" | "foreign table column" => {
            let (relation, number) = column_of(cx, outer, last)?;
            (PG_CLASS, relation, number)
        }
        "function" | "procedure" | "aggregate" => {
            let signature = format!("{}({})", dotted(&parts), arguments.join(", "));
            let routine = input(cx, Oid::REGPROCEDURE, &signature)?;
            require_kind(cx, PG_PROC, routine, kind, &signature)?;
            (PG_PROC, routine, 0)
        }
        "type" | "schema" | "role" if !outer.is_empty() => {
            return Err(invalid("name list length must be exactly 1"));
        }
        "type" => (PG_TYPE, input(cx, Oid::REGTYPE, last)?, 0),
        "schema" => (PG_NAMESPACE, input(cx, Oid::REGNAMESPACE, &quote_identifier(last))?, 0),
        "role" => (PG_AUTHID, input(cx, Oid::REGROLE, &quote_identifier(last))?, 0),
        _ => {
            return Err(SqlError::not_built(format!("pg_get_object_address for the object type \"{kind}\"")));
        }
    };
    let values = [Datum::Oid(class), Datum::Oid(object), Datum::Int4(column)];
    Ok(Datum::record([Oid::OID, Oid::OID, Oid::INT4].into_iter().zip(values).collect()))
}

fn invalid(message: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

fn texts(args: &[Datum], at: usize) -> Result<Vec<&str>> {
    let Some(Datum::Array(array)) = args.get(at) else { return Err(wrong("array")) };
    if array.items.iter().any(Datum::is_null) {
        return Err(invalid("name or argument lists may not contain nulls"));
    }
    array.items.iter().map(args::text).collect()
}

fn dotted(parts: &[&str]) -> String {
    parts.iter().copied().map(quote_identifier).collect::<Vec<_>>().join(".")
}

/// Resolves a name as a cast to a `reg…` type does, with its errors and its check of the schema's `USAGE`.
fn input(cx: &SystemContext<'_>, ty: Oid, name: &str) -> Result<Oid> {
    args::oid(&cx.io().input(TypeRef::of(ty), name)?)
}

/// Returns the OID of a relation, and the number of its column.
fn column_of(cx: &SystemContext<'_>, relation_name: &[&str], column: &str) -> Result<(Oid, i32)> {
    if relation_name.is_empty() {
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, "column name must be qualified"));
    }
    let (relation, names) = (input(cx, Oid::REGCLASS, &dotted(relation_name))?, cx.names());
    let found = columns(&names, relation).into_iter().find(|(_, name)| *name == column);
    found.map(|(number, _)| (relation, number)).ok_or_else(|| {
        let message =
            format!("column \"{column}\" of relation \"{}\" does not exist", relation_name.join("."));
        SqlError::new(SqlState::UNDEFINED_COLUMN, message)
    })
}

/// Fails with 42809 for an object of another kind. An aggregate counts as a function too.
fn require_kind(cx: &SystemContext<'_>, class: Oid, object: Oid, kind: &str, shown: &str) -> Result<()> {
    let found = identify(&cx.names(), class, object, 0);
    if found.is_some_and(|it| it.kind == kind || it.kind == "aggregate" && kind == "function") {
        return Ok(());
    }
    let message = match kind {
        "aggregate" => format!("function {shown} is not an aggregate"),
        "index" => format!("{shown} is not an index"),
        _ => format!("{shown} is not a {kind}"),
    };
    Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message))
}
