//! Functions over the name of a type: whether a text is valid input for it, its modifier and its base type.

use sql_catalog::catalog::builtin::value::optional;
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeLookup, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{SystemContext, Table, oid, text};

pub(super) const TABLE: Table = &[
    ("pg_basetype", base_type),
    ("pg_input_error_info", error_info),
    ("pg_input_is_valid", |cx, args| Ok(Datum::Bool(input_error(cx, args)?.is_none()))),
    ("to_regtypemod", |cx, args| match cx.names().modified_type_meant(text(args, 0)?) {
        Err(error) if [SqlState::UNDEFINED_OBJECT, SqlState::INVALID_SCHEMA_NAME].contains(&error.code()) => {
            Ok(Datum::Null)
        }
        found => Ok(Datum::Int4(found?.typmod)),
    }),
];

/// Why the type in the second argument rejects the first.
fn input_error(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Option<SqlError>> {
    let ty = cx.names().modified_type_meant(text(args, 1)?)?;
    let outcome = cx.io().input(cx.catalog.base_type(ty), text(args, 0)?).and_then(|value| {
        cx.catalog.domain(ty.oid).map_or(Ok(()), |_| cx.caller.check_domain(ty.oid, &value))
    });
    match outcome {
        Err(error) if !error.is_of_input() => Err(error),
        outcome => Ok(outcome.err()),
    }
}

fn error_info(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let values = input_error(cx, args)?.map_or([const { Datum::Null }; 4], |error| {
        let fields = error.fields();
        [
            Datum::text(&fields.message),
            optional(fields.detail.as_ref()),
            optional(fields.hint.as_ref()),
            Datum::text(fields.code.code()),
        ]
    });
    Ok(Datum::record(values.into_iter().map(|value| (Oid::TEXT, value)).collect()))
}

fn base_type(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let ty = cx.catalog.base_type(TypeRef::of(oid(args, 0)?)).oid;
    Ok(match Registry::get().type_by_oid(ty) {
        Some(row) if row.base != Oid::NONE => Datum::Oid(row.base),
        None if cx.names().type_name(ty).is_none() => Datum::Null,
        _ => Datum::Oid(ty),
    })
}
