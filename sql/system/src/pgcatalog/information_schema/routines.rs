//! `routines` and `parameters`: functions. `element_types`: what arrays hold.

use sql_bind::bind::Names;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{name, named, optional, yes};
use sql_catalog::catalog::{FunctionArg, FunctionDescriptor, VirtualTable, virtual_tables};
use sql_types::registry::{ProcKind, ProcRow, Registry, TypeRow, Volatility};
use sql_types::types::{Datum, TypeLookup, TypeRef, format_type_be};
use sql_types::{Oid, Result};

use super::{all_tables, database};
use crate::pgcatalog::{CatalogCx, routine, types};

const LANGUAGES: [(Oid, &str); 3] = [(Oid(12), "INTERNAL"), (Oid(13), "C"), (Oid(14), "SQL")];

fn language(row: &ProcRow) -> &'static str {
    LANGUAGES.iter().find(|(oid, _)| *oid == row.lang).map_or("", |(_, name)| name)
}

/// The name that no other function has.
fn specific_name(row: &ProcRow) -> Datum {
    name(format!("{}_{}", row.name, row.oid))
}

/// `data_type` of a type: arrays are `ARRAY`.
fn data_type(ty: Oid) -> Datum {
    let registry = Registry::get();
    match registry.array_element(ty) {
        Some(_) => name("ARRAY"),
        None if registry.type_by_oid(ty).is_some_and(TypeRow::is_of_extension) => name("USER-DEFINED"),
        None => name(format_type_be(ty)),
    }
}

/// A function, whoever made it.
struct Routine<'a> {
    schema: Datum,
    name: &'a str,
    specific_name: Datum,
    kind: Datum,
    returns: Oid,
    /// As the standard writes it.
    language: String,
    body: Datum,
    external_name: Datum,
    is_immutable: bool,
    is_strict: bool,
    for_owner: bool,
}

impl Routine<'_> {
    fn row(self, view: &VirtualTable, cx: &CatalogCx<'_>) -> Row {
        let names = cx.names();
        let (type_schema, type_name) = types::schema_and_name(&names, self.returns);
        let known = [
            ("specific_catalog", database(cx)),
            ("specific_schema", self.schema.clone()),
            ("specific_name", self.specific_name),
            ("routine_catalog", database(cx)),
            ("routine_schema", self.schema),
            ("routine_name", name(self.name)),
            ("routine_type", self.kind),
            ("data_type", shown_type(&names, self.returns)),
            ("type_udt_catalog", database(cx)),
            ("type_udt_schema", name(type_schema)),
            ("type_udt_name", name(type_name)),
            ("dtd_identifier", name("0")),
            ("routine_body", name(if self.language == "SQL" { "SQL" } else { "EXTERNAL" })),
            ("routine_definition", self.body),
            ("external_name", self.external_name),
            ("external_language", name(self.language)),
            ("parameter_style", name("GENERAL")),
            ("is_deterministic", yes(self.is_immutable)),
            ("sql_data_access", name("MODIFIES")),
            ("is_null_call", yes(self.is_strict)),
            ("schema_level_routine", yes(true)),
            ("max_dynamic_result_sets", Datum::Int4(0)),
            ("security_type", name(if self.for_owner { "DEFINER" } else { "INVOKER" })),
            ("as_locator", yes(false)),
            ("is_udt_dependent", yes(false)),
        ];
        // A procedure has no result.
        let of_result =
            ["data_type", "type_udt_catalog", "type_udt_schema", "type_udt_name", "dtd_identifier"];
        let is_procedure = self.returns == Oid::NONE;
        let absent = |column: &str| is_procedure && (of_result.contains(&column) || column == "is_null_call");
        let known: Vec<_> = known.into_iter().filter(|(column, _)| !absent(column)).collect();
        named(view, &known)
    }
}

pub(in crate::pgcatalog) fn routines(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let builtin = names.procs().map(|row| of_postgres(cx, row).row(view, cx));
    let own = routine::all(cx).into_iter().map(|function| of_user(cx, function).row(view, cx));
    Ok(builtin.chain(own).collect())
}

fn of_postgres<'a>(cx: &CatalogCx<'_>, row: &'a ProcRow) -> Routine<'a> {
    Routine {
        schema: optional(cx.names().schema_of_proc(row)),
        name: row.name,
        specific_name: specific_name(row),
        kind: match row.kind {
            ProcKind::Function => name("FUNCTION"),
            ProcKind::Procedure => name("PROCEDURE"),
            ProcKind::Aggregate | ProcKind::Window => Datum::Null,
        },
        returns: row.ret,
        language: language(row).to_owned(),
        body: if cx.session.superuser { name(row.src) } else { Datum::Null },
        external_name: if language(row) == "C" { name(row.src) } else { Datum::Null },
        is_immutable: row.volatility == Volatility::Immutable,
        is_strict: row.strict,
        for_owner: false,
    }
}

/// `data_type` of any type.
fn shown_type(names: &Names<'_>, ty: Oid) -> Datum {
    match Registry::get().type_by_oid(ty) {
        Some(_) => data_type(ty),
        None if names.array_element(ty).is_some() => name("ARRAY"),
        None => name("USER-DEFINED"),
    }
}

fn of_user<'a>(cx: &CatalogCx<'_>, function: &'a FunctionDescriptor) -> Routine<'a> {
    Routine {
        schema: optional(cx.names().schema(function.schema)),
        name: &function.name,
        specific_name: name(format!("{}_{}", function.name, function.oid)),
        kind: match function.kind() {
            'p' => name("PROCEDURE"),
            'f' => name("FUNCTION"),
            _ => Datum::Null,
        },
        returns: if function.is_procedure { Oid::NONE } else { function.returns.oid },
        language: routine::language(function).to_uppercase(),
        body: if super::owns(cx, function.owner) { name(function.written_body()) } else { Datum::Null },
        external_name: Datum::Null,
        is_immutable: function.volatility == 'i',
        is_strict: function.strict,
        for_owner: function.for_owner,
    }
}

fn user_defined_parameters(
    view: &VirtualTable,
    cx: &CatalogCx<'_>,
    function: &FunctionDescriptor,
) -> Vec<Row> {
    let names = cx.names();
    type Parameter<'a> = (char, &'a str, TypeRef, Option<&'a FunctionArg>);
    let row = |(at, (mode, own, ty, arg)): (i32, Parameter<'_>)| {
        let (type_schema, type_name) = types::schema_and_name(&names, ty.oid);
        let known = [
            ("specific_catalog", database(cx)),
            ("specific_schema", optional(names.schema(function.schema))),
            ("specific_name", name(format!("{}_{}", function.name, function.oid))),
            ("ordinal_position", Datum::Int4(at)),
            ("parameter_mode", name(mode_shown(mode))),
            ("is_result", yes(false)),
            ("as_locator", yes(false)),
            ("parameter_name", optional(Some(own).filter(|name| !name.is_empty()))),
            ("data_type", shown_type(&names, ty.oid)),
            ("udt_catalog", database(cx)),
            ("udt_schema", name(type_schema)),
            ("udt_name", name(type_name)),
            ("dtd_identifier", name(at.to_string())),
            ("parameter_default", optional(arg.and_then(|arg| routine::default(&names, arg)))),
        ];
        named(view, &known)
    };
    (1..).zip(function.parameters()).map(row).collect()
}

fn mode_shown(letter: char) -> &'static str {
    match letter {
        'i' | 'v' => "IN",
        'b' => "INOUT",
        _ => "OUT",
    }
}

pub(in crate::pgcatalog) fn parameters(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let mut rows = vec![];
    for proc in names.procs() {
        let types = if proc.all_arg_types.is_empty() { &proc.args } else { &proc.all_arg_types };
        for (at, ty) in types.iter().enumerate() {
            let mode = mode_shown(proc.arg_modes.get(at).copied().unwrap_or('i'));
            let (type_schema, type_name) = types::schema_and_name(&names, *ty);
            let position = Datum::Int4(i32::try_from(at + 1).unwrap_or(i32::MAX));
            let known = [
                ("specific_catalog", database(cx)),
                ("specific_schema", optional(names.schema_of_proc(proc))),
                ("specific_name", specific_name(proc)),
                ("ordinal_position", position),
                ("parameter_mode", name(mode)),
                ("is_result", yes(false)),
                ("as_locator", yes(false)),
                ("parameter_name", optional(proc.arg_names.get(at).filter(|name| !name.is_empty()))),
                ("data_type", data_type(*ty)),
                ("udt_catalog", database(cx)),
                ("udt_schema", name(type_schema)),
                ("udt_name", name(type_name)),
                ("dtd_identifier", name((at + 1).to_string())),
            ];
            rows.push(named(view, &known));
        }
    }
    rows.extend(
        routine::all(cx).into_iter().flat_map(|function| user_defined_parameters(view, cx, function)),
    );
    Ok(rows)
}

/// The elements of columns that are arrays.
pub(in crate::pgcatalog) fn element_types(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let element = |ty: Oid| Registry::get().array_element(ty).or_else(|| names.array_element(ty));
    let row = |schema: Datum, table: &str, number: i16, element: Oid| {
        let (type_schema, type_name) = types::schema_and_name(&names, element);
        let is_builtin = Registry::get().type_by_oid(element).is_some();
        let known = [
            ("object_catalog", database(cx)),
            ("object_schema", schema),
            ("object_name", name(table)),
            ("object_type", name("TABLE")),
            ("collection_type_identifier", name(number.to_string())),
            ("data_type", if is_builtin { data_type(element) } else { name("USER-DEFINED") }),
            ("udt_catalog", database(cx)),
            ("udt_schema", name(type_schema)),
            ("udt_name", name(type_name)),
            ("dtd_identifier", name(format!("a{number}"))),
        ];
        named(view, &known)
    };
    let mut rows = vec![];
    for table in virtual_tables() {
        for column in &table.columns {
            let element = element(column.ty.oid);
            rows.extend(element.map(|e| row(name(table.schema_name()), table.name, column.number, e)));
        }
    }
    for table in all_tables(cx) {
        for column in table.live_columns() {
            let schema = || optional(names.schema(table.schema));
            rows.extend(element(column.ty.oid).map(|e| row(schema(), &table.name, column.number, e)));
        }
    }
    Ok(rows)
}
