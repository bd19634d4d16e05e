//! `has_…_privilege`, `pg_get_acl` and `pg_has_role`. Every form of one function has the same kernel: the role is
//! there or not, role and object are a name or an OID.

use sql_bind::bind::system_column_name;
use sql_catalog::catalog::{BuiltinClass, BuiltinDescriptor, Column, Descriptor, virtual_table_by_oid};
use sql_catalog::privilege::member::{has_privileges_of, is_admin, is_member, is_superuser};
use sql_catalog::privilege::{Object, builtin_acl};
use sql_syntax::words::ObjectKind;
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeLookup};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::definitions::find_relation;
use super::{SystemContext, Table, int4, oid, text, wrong};
use crate::pgcatalog::comment::{PG_DATABASE, PG_LANGUAGE, PG_NAMESPACE, PG_PROC, PG_TABLESPACE, PG_TYPE};
use crate::pgcatalog::privilege::{self, Wanted, allowed, parse};
use crate::pgcatalog::relation::PG_CLASS;

pub(super) const TABLE: Table = &[
    ("has_any_column_privilege_id", any_column),
    ("has_any_column_privilege_id_id", any_column),
    ("has_any_column_privilege_id_name", any_column),
    ("has_any_column_privilege_name", any_column),
    ("has_any_column_privilege_name_id", any_column),
    ("has_any_column_privilege_name_name", any_column),
    ("has_column_privilege_id_attnum", column),
    ("has_column_privilege_id_id_attnum", column),
    ("has_column_privilege_id_id_name", column),
    ("has_column_privilege_id_name", column),
    ("has_column_privilege_id_name_attnum", column),
    ("has_column_privilege_id_name_name", column),
    ("has_column_privilege_name_attnum", column),
    ("has_column_privilege_name_id_attnum", column),
    ("has_column_privilege_name_id_name", column),
    ("has_column_privilege_name_name", column),
    ("has_column_privilege_name_name_attnum", column),
    ("has_column_privilege_name_name_name", column),
    ("has_database_privilege_id", database),
    ("has_database_privilege_id_id", database),
    ("has_database_privilege_id_name", database),
    ("has_database_privilege_name", database),
    ("has_database_privilege_name_id", database),
    ("has_database_privilege_name_name", database),
    ("has_foreign_data_wrapper_privilege_id", wrapper),
    ("has_foreign_data_wrapper_privilege_id_id", wrapper),
    ("has_foreign_data_wrapper_privilege_id_name", wrapper),
    ("has_foreign_data_wrapper_privilege_name", wrapper),
    ("has_foreign_data_wrapper_privilege_name_id", wrapper),
    ("has_foreign_data_wrapper_privilege_name_name", wrapper),
    ("has_function_privilege_id", function),
    ("has_function_privilege_id_id", function),
    ("has_function_privilege_id_name", function),
    ("has_function_privilege_name", function),
    ("has_function_privilege_name_id", function),
    ("has_function_privilege_name_name", function),
    ("has_parameter_privilege_id_name", parameter),
    ("has_parameter_privilege_name", parameter),
    ("has_parameter_privilege_name_name", parameter),
    ("has_saga_privilege_name", saga),
    ("has_saga_privilege_name_name", saga),
    ("has_schema_privilege_id", schema),
    ("has_schema_privilege_id_id", schema),
    ("has_schema_privilege_id_name", schema),
    ("has_schema_privilege_name", schema),
    ("has_schema_privilege_name_id", schema),
    ("has_schema_privilege_name_name", schema),
    ("has_sequence_privilege_id", sequence),
    ("has_sequence_privilege_id_id", sequence),
    ("has_sequence_privilege_id_name", sequence),
    ("has_sequence_privilege_name", sequence),
    ("has_sequence_privilege_name_id", sequence),
    ("has_sequence_privilege_name_name", sequence),
    ("has_server_privilege_id", server),
    ("has_server_privilege_id_id", server),
    ("has_server_privilege_id_name", server),
    ("has_server_privilege_name", server),
    ("has_server_privilege_name_id", server),
    ("has_server_privilege_name_name", server),
    ("has_table_privilege_id", table),
    ("has_table_privilege_id_id", table),
    ("has_table_privilege_id_name", table),
    ("has_table_privilege_name", table),
    ("has_table_privilege_name_id", table),
    ("has_table_privilege_name_name", table),
    ("has_type_privilege_id", ty),
    ("has_type_privilege_id_id", ty),
    ("has_type_privilege_id_name", ty),
    ("has_type_privilege_name", ty),
    ("has_type_privilege_name_id", ty),
    ("has_type_privilege_name_name", ty),
    ("has_language_privilege_id", language),
    ("has_language_privilege_id_id", language),
    ("has_language_privilege_id_name", language),
    ("has_language_privilege_name", language),
    ("has_language_privilege_name_id", language),
    ("has_language_privilege_name_name", language),
    ("has_tablespace_privilege_id", tablespace),
    ("has_tablespace_privilege_id_id", tablespace),
    ("has_tablespace_privilege_id_name", tablespace),
    ("has_tablespace_privilege_name", tablespace),
    ("has_tablespace_privilege_name_id", tablespace),
    ("has_tablespace_privilege_name_name", tablespace),
    ("pg_get_acl", get_acl),
    ("pg_has_role_id", has_role),
    ("pg_has_role_id_id", has_role),
    ("pg_has_role_id_name", has_role),
    ("pg_has_role_name", has_role),
    ("pg_has_role_name_id", has_role),
    ("pg_has_role_name_name", has_role),
];

/// The role to check and the arguments behind it; the session's own where none is given.
fn split<'a>(cx: &SystemContext<'_>, args: &'a [Datum], without: usize) -> Result<(Oid, &'a [Datum])> {
    if args.len() <= without {
        return Ok((cx.session.role, args));
    }
    Ok((role(cx, &args[0])?, &args[1..]))
}

fn role(cx: &SystemContext<'_>, value: &Datum) -> Result<Oid> {
    match value {
        Datum::Oid(oid) => Ok(*oid),
        Datum::Text(name) if name == "public" => Ok(Oid::NONE),
        Datum::Text(name) => cx.names().role_named(name).ok_or_else(|| {
            SqlError::new(SqlState::UNDEFINED_OBJECT, format!("role \"{name}\" does not exist"))
        }),
        _ => Err(wrong("role")),
    }
}

fn wanted(kind: ObjectKind, value: Option<&Datum>) -> Result<Vec<Wanted>> {
    match value {
        Some(Datum::Text(text)) => parse(kind, text),
        _ => Err(wrong("privilege")),
    }
}

fn relation(cx: &SystemContext<'_>, value: &Datum) -> Result<Oid> {
    match value {
        Datum::Oid(oid) => Ok(*oid),
        Datum::Text(name) => find_relation(&cx.names(), name),
        _ => Err(wrong("relation")),
    }
}

/// The relation as privileges see it; `None`: there is none of that OID.
fn object_of<'a>(cx: &SystemContext<'a>, relation: Oid) -> Option<Object<'a>> {
    if let Some(descriptor) = cx.catalog.get(relation) {
        return match &**descriptor {
            Descriptor::Index(i) => {
                Some(Object::new(ObjectKind::Table, cx.catalog.table(i.table)?.owner, None))
            }
            Descriptor::Table(_)
            | Descriptor::View(_)
            | Descriptor::Sequence(_)
            | Descriptor::Composite(_) => Object::of(descriptor),
            _ => None,
        };
    }
    let table = virtual_table_by_oid(relation)?;
    Some(Object { acl: Some(builtin_acl(cx.catalog, table)), ..Object::builtin(ObjectKind::Table) })
}

fn columns_of<'a>(cx: &SystemContext<'a>, relation: Oid) -> &'a [Column] {
    match cx.catalog.get(relation).map(|d| &**d) {
        Some(Descriptor::Table(t)) => &t.columns,
        Some(Descriptor::View(v)) => &v.columns,
        _ => &[],
    }
}

fn table(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (role, rest) = split(cx, args, 2)?;
    let relation = relation(cx, &rest[0])?;
    let wanted = wanted(ObjectKind::Table, rest.get(1))?;
    let object = object_of(cx, relation);
    Ok(object.map_or(Datum::Null, |object| Datum::Bool(allowed(cx.catalog, role, &object, &wanted))))
}

fn any_column(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (role, rest) = split(cx, args, 2)?;
    let relation = relation(cx, &rest[0])?;
    let wanted = wanted(ObjectKind::Column, rest.get(1))?;
    let Some(object) = object_of(cx, relation) else { return Ok(Datum::Null) };
    let on_column = |c: &Column| allowed(cx.catalog, role, &Object::column(object.owner, c), &wanted);
    let held = allowed(cx.catalog, role, &object, &wanted)
        || columns_of(cx, relation).iter().any(|c| !c.dropped && on_column(c));
    Ok(Datum::Bool(held))
}

/// `None`: it has been dropped, or no column has the number.
fn column_number(cx: &SystemContext<'_>, relation: Oid, column: Option<&Datum>) -> Result<Option<i16>> {
    let own = columns_of(cx, relation).iter().map(|c| (&*c.name, (!c.dropped).then_some(c.number)));
    let builtin = virtual_table_by_oid(relation).into_iter().flat_map(|table| (1..).zip(&table.columns));
    let mut all = own.chain(builtin.map(|(number, c)| (c.name, Some(number)))).peekable();
    // The columns of an index or a sequence have no privileges of their own.
    if all.peek().is_none() {
        return Ok(Some(0));
    }
    let mut all = all.chain((1..).map_while(|n: i16| Some((system_column_name(-n)?, Some(-n)))));
    match column {
        Some(Datum::Int2(wanted)) => Ok(all.find_map(|(_, number)| number.filter(|number| number == wanted))),
        Some(Datum::Text(name)) => {
            all.find(|(own, _)| own == name).map(|(_, number)| number).ok_or_else(|| {
                let table = cx.names().relation(relation).map_or("", |(_, name)| name).to_owned();
                SqlError::new(
                    SqlState::UNDEFINED_COLUMN,
                    format!("column \"{name}\" of relation \"{table}\" does not exist"),
                )
            })
        }
        _ => Err(wrong("column")),
    }
}

/// The table's privileges are those of every column.
fn column(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (role, rest) = split(cx, args, 3)?;
    let relation = relation(cx, &rest[0])?;
    let wanted = wanted(ObjectKind::Column, rest.get(2))?;
    let Some(object) = object_of(cx, relation) else { return Ok(Datum::Null) };
    let Some(number) = column_number(cx, relation, rest.get(1))? else { return Ok(Datum::Null) };
    let column = cx.catalog.get(relation).and_then(|it| it.grantable_columns().find(|c| c.number == number));
    let on_column = |c: &Column| allowed(cx.catalog, role, &Object::column(object.owner, c), &wanted);
    Ok(Datum::Bool(allowed(cx.catalog, role, &object, &wanted) || column.is_some_and(on_column)))
}

fn sequence(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (role, rest) = split(cx, args, 2)?;
    let relation = relation(cx, &rest[0])?;
    let wanted = wanted(ObjectKind::Sequence, rest.get(1))?;
    match cx.catalog.sequence(relation) {
        Some(sequence) => {
            let object = Object::sequence(sequence);
            Ok(Datum::Bool(allowed(cx.catalog, role, &object, &wanted)))
        }
        None => {
            let name =
                cx.names().relation(relation).map_or_else(|| relation.to_string(), |(_, n)| n.to_owned());
            Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a sequence")))
        }
    }
}

fn saga(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (role, rest) = split(cx, args, 2)?;
    let Datum::Text(name) = &rest[0] else { return Err(wrong("saga")) };
    let object = Object::saga(cx.names().find_saga(name)?);
    Ok(Datum::Bool(allowed(cx.catalog, role, &object, &wanted(ObjectKind::Saga, rest.get(1))?)))
}

fn schema(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (role, rest) = split(cx, args, 2)?;
    let oid = match &rest[0] {
        Datum::Oid(oid) => *oid,
        Datum::Text(name) => cx.catalog.schema(name).ok_or_else(|| {
            SqlError::new(SqlState::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist"))
        })?,
        _ => return Err(wrong("schema")),
    };
    let wanted = wanted(ObjectKind::Schema, rest.get(1))?;
    let Some(object) = cx.catalog.get(oid).and_then(|d| Object::of(d)) else { return Ok(Datum::Null) };
    Ok(Datum::Bool(allowed(cx.catalog, role, &object, &wanted)))
}

fn database(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (role, rest) = split(cx, args, 2)?;
    let database = match &rest[0] {
        Datum::Oid(oid) => match cx.catalog.get(*oid).map(|d| &**d) {
            Some(Descriptor::Database(database)) => database,
            _ => return Ok(Datum::Null),
        },
        Datum::Text(name) => cx.catalog.database(name).ok_or_else(|| {
            SqlError::new(SqlState::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist"))
        })?,
        _ => return Err(wrong("database")),
    };
    let wanted = wanted(ObjectKind::Database, rest.get(1))?;
    let (kind, acl) = (ObjectKind::Database, database.acl.as_deref());
    Ok(Datum::Bool(allowed(cx.catalog, role, &Object::new(kind, database.owner, acl), &wanted)))
}

/// Most built-in functions are open to everyone.
fn function(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (role, rest) = split(cx, args, 2)?;
    let oid = match &rest[0] {
        Datum::Oid(oid) => *oid,
        Datum::Text(name) => cx.names().reg_input(Oid::REGPROCEDURE, name)?.unwrap_or_default(),
        _ => return Err(wrong("function")),
    };
    let wanted = wanted(ObjectKind::Function, rest.get(1))?;
    if let Some(object) = cx.catalog.get(oid).and_then(|d| Object::of(d)) {
        return Ok(Datum::Bool(allowed(cx.catalog, role, &object, &wanted)));
    }
    Ok(of_builtin(cx, role, cx.catalog.builtin(BuiltinClass::Function, oid), &wanted))
}

fn ty(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (role, rest) = split(cx, args, 2)?;
    let oid = match &rest[0] {
        Datum::Oid(oid) => *oid,
        Datum::Text(name) => cx.names().type_meant(name)?,
        _ => return Err(wrong("type")),
    };
    let wanted = wanted(ObjectKind::Type, rest.get(1))?;
    let own = cx.catalog.type_descriptor(oid).and_then(|d| Object::of(d));
    let element = Registry::get().array_element(oid).unwrap_or(oid);
    let changed = cx.catalog.changed_builtin(BuiltinClass::Type, element).and_then(Object::of_builtin);
    let object = own.or(changed).unwrap_or_else(|| Object::builtin(ObjectKind::Type));
    Ok(Datum::Bool(allowed(cx.catalog, role, &object, &wanted)))
}

/// Null for an object that does not exist.
fn of_builtin(
    cx: &SystemContext<'_>,
    role: Oid,
    found: Option<BuiltinDescriptor>,
    wanted: &[Wanted],
) -> Datum {
    let object = found.as_ref().and_then(Object::of_builtin);
    object.map_or(Datum::Null, |object| Datum::Bool(allowed(cx.catalog, role, &object, wanted)))
}

fn language(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (role, rest) = split(cx, args, 2)?;
    let found = match &rest[0] {
        Datum::Oid(oid) => cx.catalog.builtin(BuiltinClass::Language, *oid),
        Datum::Text(name) => Some(cx.catalog.language(name).ok_or_else(|| {
            SqlError::new(SqlState::UNDEFINED_OBJECT, format!("language \"{name}\" does not exist"))
        })?),
        _ => return Err(wrong("language")),
    };
    Ok(of_builtin(cx, role, found, &wanted(ObjectKind::Language, rest.get(1))?))
}

fn tablespace(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (role, rest) = split(cx, args, 2)?;
    let found = super::size::tablespace_of(cx, &rest[0])?;
    let wanted = wanted(ObjectKind::Tablespace, rest.get(1))?;
    let object = found.map(|found| Object::tablespace(cx.catalog, found));
    Ok(object.map_or(Datum::Null, |object| Datum::Bool(allowed(cx.catalog, role, &object, &wanted))))
}

fn wrapper(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    foreign(cx, args, ObjectKind::ForeignDataWrapper)
}

fn server(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    foreign(cx, args, ObjectKind::ForeignServer)
}

fn foreign(cx: &SystemContext<'_>, args: &[Datum], kind: ObjectKind) -> Result<Datum> {
    let (role, rest) = split(cx, args, 2)?;
    let found = match &rest[0] {
        Datum::Oid(oid) => cx.catalog.foreign(*oid).filter(|it| it.kind() == kind),
        _ => Some(cx.catalog.foreign_named(kind, text(rest, 0)?)?),
    };
    let wanted = wanted(kind, rest.get(1))?;
    Ok(found.map_or(Datum::Null, |it| Datum::Bool(allowed(cx.catalog, role, &Object::foreign(it), &wanted))))
}

/// Nothing can be granted on a parameter, so only superusers have privileges on one.
fn parameter(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (role, rest) = split(cx, args, 2)?;
    for word in text(rest, 1)?.split(',').map(str::trim) {
        if !matches!(word.to_uppercase().trim_end_matches(" WITH GRANT OPTION"), "SET" | "ALTER SYSTEM") {
            let message = format!("unrecognized privilege type: \"{word}\"");
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
    }
    Ok(Datum::Bool(is_superuser(cx.catalog, role)))
}

/// The privilege list of an object or a column; null if it has none or does not exist.
fn get_acl(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (class, object, column) = (oid(args, 0)?, oid(args, 1)?, int4(args, 2)?);
    let descriptor = cx.catalog.get(object);
    let list = |object: Object<'_>| object.acl.map(<[_]>::to_vec);
    let own = |kind| descriptor.and_then(|it| Object::of(it)).filter(|it| it.kind == kind).and_then(list);
    let builtin =
        |class| cx.catalog.builtin(class, object).as_ref().and_then(Object::of_builtin).and_then(list);
    let items = match class {
        PG_CLASS if column != 0 => descriptor
            .and_then(|it| it.grantable_columns().find(|it| i32::from(it.number) == column && !it.dropped))
            .and_then(|it| it.acl.clone()),
        PG_CLASS => object_of(cx, object).filter(|it| it.kind != ObjectKind::Type).and_then(list),
        PG_DATABASE => own(ObjectKind::Database),
        PG_LANGUAGE => builtin(BuiltinClass::Language),
        PG_NAMESPACE => own(ObjectKind::Schema),
        PG_PROC => own(ObjectKind::Function).or_else(|| builtin(BuiltinClass::Function)),
        PG_TABLESPACE => own(ObjectKind::Tablespace),
        PG_TYPE => match cx.catalog.type_descriptor(object) {
            Some(found) => Object::of(found).filter(|it| it.kind == ObjectKind::Type).and_then(list),
            None => builtin(BuiltinClass::Type),
        },
        _ if virtual_table_by_oid(class).is_some_and(|it| it.name.starts_with("pg_largeobject")) => {
            return Err(SqlError::not_built("pg_get_acl of a large object"));
        }
        _ => None,
    };
    Ok(privilege::acl(&cx.names(), items.as_ref()))
}

fn has_role(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (member, rest) = split(cx, args, 2)?;
    let of = role(cx, &rest[0])?;
    let Some(Datum::Text(kinds)) = rest.get(1) else { return Err(wrong("privilege")) };
    let mut held = false;
    for kind in kinds.split(',') {
        held |= match kind.trim().to_uppercase().as_str() {
            "MEMBER" => is_member(cx.catalog, member, of),
            "SET" => sql_catalog::privilege::member::can_set_role(cx.catalog, member, of),
            "USAGE" => has_privileges_of(cx.catalog, member, of),
            "MEMBER WITH GRANT OPTION"
            | "MEMBER WITH ADMIN OPTION"
            | "USAGE WITH GRANT OPTION"
            | "USAGE WITH ADMIN OPTION" => is_admin(cx.catalog, member, of),
            _ => {
                let message = format!("unrecognized privilege type: \"{}\"", kind.trim());
                return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
            }
        };
    }
    Ok(Datum::Bool(held))
}
