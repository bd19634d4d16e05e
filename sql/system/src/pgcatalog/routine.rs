//! User-defined functions: `pg_proc`, and their definitions as SQL text.

pub(crate) use super::query::unquoted_body;
use super::{CatalogCx, expression, privilege};
use sql_bind::bind::Names;
use sql_bind::bind::names::function::qualified;
use sql_catalog::catalog::builtin::value::{
    count, flag, letter, letters, name, named, oid, oids, oidvector, texts,
};
use sql_catalog::catalog::builtin::{self, Row, definition};
use sql_catalog::catalog::{Descriptor, FunctionArg, FunctionDescriptor};
use sql_catalog::settings::split_identifiers;
use sql_syntax::words::FunctionLanguage;
use sql_types::quote::{quote_identifier, quote_standard};
use sql_types::registry::{ProcKind, Registry};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

/// Columns of `pg_proc` by position.
const LEAKPROOF: usize = 11;
const VOLATILE: usize = 14;
const PARALLEL: usize = 15;

/// Every function, or the one of that OID.
pub(super) fn rows(cx: &CatalogCx<'_>, only: Oid) -> Result<Vec<Row>> {
    Ok(super::changed_builtins::with_privileges(
        cx,
        sql_catalog::catalog::BuiltinClass::Function,
        as_created(cx, only)?,
    ))
}

fn as_created(cx: &CatalogCx<'_>, only: Oid) -> Result<Vec<Row>> {
    if only != Oid::NONE {
        return Ok(match cx.catalog.function(only) {
            Some(function) => vec![row(&cx.names(), function)],
            None => {
                let found = builtin::rows_of("pg_proc", 0, only);
                found.iter().filter_map(|row| builtin::placed("pg_proc", row, cx.catalog)).collect()
            }
        });
    }
    let mut rows: Vec<Row> = cx.wanted(builtin::rows_in(cx.session.postgres_version(), "pg_proc")).collect();
    rows.extend(builtin::brought("pg_proc", cx.catalog));
    rows.extend(all(cx).into_iter().map(|function| row(&cx.names(), function)));
    Ok(rows)
}

/// The functions of users, by OID.
pub(super) fn all<'a>(cx: &CatalogCx<'a>) -> Vec<&'a FunctionDescriptor> {
    cx.all(|d| if let Descriptor::Function(function) = d { Some(function) } else { None })
}

pub(super) fn language(function: &FunctionDescriptor) -> &'static str {
    match function.language {
        FunctionLanguage::Sql if function.symbol.is_none() => "sql",
        FunctionLanguage::PlPgSql => "plpgsql",
        FunctionLanguage::Sql | FunctionLanguage::Internal => "internal",
    }
}

fn row(names: &Names<'_>, function: &FunctionDescriptor) -> Row {
    let Some(table) = definition::virtual_table("pg_catalog", "pg_proc") else { return Row::new() };
    let of_language = |row: &&Row| matches!(&row[1], Datum::Text(name) if name == language(function));
    let language = builtin::rows("pg_language").iter().find(of_language).map(|row| row[0].clone());
    let args = &function.args;
    let defaults: Vec<String> = args.iter().filter_map(|arg| default(names, arg)).collect();
    let all = function.parameters();
    let arg_names = match all.iter().all(|(_, name, ..)| name.is_empty()) {
        true => Datum::Null,
        false => texts(all.iter().map(|(_, name, ..)| name)),
    };
    let settings = function.settings.iter().map(|(name, value)| format!("{name}={value}"));
    let has_modes = !function.columns.is_empty() || function.variadic;
    let with_modes = |value: Datum| if has_modes { value } else { Datum::Null };
    let array = function.args.last().filter(|_| function.variadic).map(|arg| arg.ty.oid);
    let variadic = array.and_then(|array| match array {
        Oid::ANYARRAY => Some(Oid::ANYELEMENT),
        Oid::ANYCOMPATIBLEARRAY => Some(Oid::ANYCOMPATIBLE),
        array => Registry::get().array_element(array).or_else(|| names.catalog.user_array_element(array)),
    });
    named(
        table,
        &[
            ("oid", oid(function.oid)),
            ("proname", name(&function.name)),
            ("pronamespace", oid(function.schema)),
            ("proowner", oid(function.owner)),
            ("prolang", language.unwrap_or(Datum::Null)),
            ("procost", Datum::Float4(function.cost())),
            ("prorows", Datum::Float4(function.rows())),
            ("provariadic", oid(variadic.unwrap_or(Oid::NONE))),
            ("prosupport", oid(Oid::NONE)),
            ("prokind", letter(function.kind())),
            ("prosecdef", flag(function.for_owner)),
            ("proleakproof", flag(function.leakproof)),
            ("proisstrict", flag(function.strict)),
            ("proretset", flag(function.returns_set)),
            ("provolatile", letter(function.volatility)),
            ("proparallel", letter(function.parallel.unwrap_or('u'))),
            ("pronargs", count(args.len())),
            ("pronargdefaults", count(defaults.len())),
            ("prorettype", oid(function.returns.oid)),
            ("proargtypes", oidvector(function.arg_types())),
            ("proallargtypes", with_modes(oids(all.iter().map(|(_, _, ty, _)| ty.oid)))),
            ("proargmodes", with_modes(letters(all.iter().map(|(mode, ..)| *mode)))),
            ("proargnames", arg_names),
            ("proargdefaults", if defaults.is_empty() { Datum::Null } else { name(defaults.join(", ")) }),
            ("prosrc", name(function.written_body())),
            ("prosqlbody", function.unquoted.as_ref().map_or(Datum::Null, |_| name(function.source()))),
            ("proconfig", if function.settings.is_empty() { Datum::Null } else { texts(settings) }),
            ("proacl", privilege::acl(names, function.acl.as_ref())),
        ],
    )
}

pub fn default(names: &Names<'_>, arg: &FunctionArg) -> Option<String> {
    Some(expression::free(names, arg.ty, arg.default.as_ref()?))
}

/// `a integer, b integer DEFAULT 2, OUT c text`.
pub(crate) fn arguments(names: &Names<'_>, function: &FunctionDescriptor, defaults: bool) -> String {
    let all = function.parameters();
    let listed = all.iter().filter(|(mode, ..)| *mode != 't');
    let one = |(mode, name, ty, arg): &(char, &str, TypeRef, Option<&FunctionArg>)| {
        let mode = match mode {
            'o' => "OUT ",
            'b' => "INOUT ",
            'v' => "VARIADIC ",
            'i' if function.is_procedure => "IN ",
            _ => "",
        };
        let declared = format!("{mode}{}", declared(names, name, *ty));
        match arg.and_then(|arg| default(names, arg)).filter(|_| defaults) {
            Some(default) => format!("{declared} DEFAULT {default}"),
            None => declared,
        }
    };
    listed.map(one).collect::<Vec<_>>().join(", ")
}

fn declared(names: &Names<'_>, name: &str, ty: TypeRef) -> String {
    let ty = names.type_shown(ty.oid);
    if name.is_empty() { ty } else { format!("{} {ty}", quote_identifier(name)) }
}

/// `integer`, `SETOF text`, `TABLE(a integer)`.
pub fn result(names: &Names<'_>, function: &FunctionDescriptor) -> String {
    let table = function.columns.iter().filter(|column| column.mode == 't');
    let table: Vec<String> = table.map(|column| declared(names, &column.name, column.ty)).collect();
    let ty = names.type_shown(function.returns.oid);
    match function.returns_set {
        _ if !table.is_empty() => format!("TABLE({})", table.join(", ")),
        true => format!("SETOF {ty}"),
        false => ty,
    }
}

/// What `pg_get_functiondef` writes.
struct Definition<'a> {
    pub name: String,
    arguments: String,
    /// `None`: it is a procedure.
    result: Option<String>,
    language: &'a str,
    options: String,
    /// Lines.
    settings: String,
    /// With its AS, if it is a string.
    body: String,
}

impl Definition<'_> {
    fn text(self) -> String {
        let word = if self.result.is_some() { "function" } else { "procedure" };
        let Definition { name, arguments, result, language, mut options, settings, body } = self;
        if !options.is_empty() {
            options.push('\n');
        }
        let word = word.to_uppercase();
        let returns = result.map_or_else(String::new, |result| format!(" RETURNS {result}\n"));
        format!(
            "CREATE OR REPLACE {word} {name}({arguments})\n{returns} LANGUAGE {language}\n{options}{settings}{body}\n"
        )
    }
}

fn quoted_body(body: &str, is_procedure: bool) -> String {
    let mut quote = if is_procedure { "procedure" } else { "function" }.to_owned();
    while body.contains(&format!("${quote}$")) {
        quote.push('x');
    }
    format!("AS ${quote}${body}${quote}$")
}

fn volatility(letter: char) -> &'static str {
    match letter {
        'i' => " IMMUTABLE",
        's' => " STABLE",
        _ => "",
    }
}

/// `pg_get_functiondef`.
pub fn definition(names: &Names<'_>, function: &FunctionDescriptor) -> sql_types::Result<String> {
    let word = |is_so: bool, word: &'static str| if is_so { word } else { "" };
    let mut options = [
        volatility(function.volatility),
        parallel(function.parallel),
        word(function.strict, " STRICT"),
        word(function.for_owner, " SECURITY DEFINER"),
        word(function.leakproof, " LEAKPROOF"),
    ]
    .concat();
    if function.cost() != if function.symbol.is_some() { 1.0 } else { FunctionDescriptor::USUAL_COST } {
        options += &format!(" COST {}", function.cost());
    }
    if function.returns_set && function.rows() != FunctionDescriptor::USUAL_ROWS {
        options += &format!(" ROWS {}", function.rows());
    }
    let definition = Definition {
        name: qualified(names, function),
        arguments: arguments(names, function, true),
        result: (!function.is_procedure).then(|| result(names, function)),
        language: language(function),
        options,
        settings: function.settings.iter().map(setting).collect(),
        body: unquoted_body(names, function)?
            .unwrap_or_else(|| quoted_body(function.written_body(), function.is_procedure)),
    };
    Ok(definition.text())
}

/// ` SET name TO value` as a line of its own.
fn setting((name, value): &(String, String)) -> String {
    // Its value is a list of names, each of which is one.
    let names = match name.as_str() {
        "search_path" | "temp_tablespaces" => split_identifiers(value),
        _ => None,
    };
    let value = match names {
        Some(names) => names.iter().map(|name| quote_standard(name)).collect::<Vec<_>>().join(", "),
        None => quote_standard(value),
    };
    format!(" SET {} TO {value}\n", quote_identifier(name))
}

fn parallel(letter: Option<char>) -> &'static str {
    match letter {
        Some('s') => " PARALLEL SAFE",
        Some('r') => " PARALLEL RESTRICTED",
        _ => "",
    }
}

/// The same for a function of PostgreSQL's own; `None`: there is none, or it has no such definition.
pub(crate) fn builtin_definition(
    names: &Names<'_>,
    wanted: Oid,
    arguments: String,
    result: String,
) -> Option<String> {
    let proc = Registry::get().proc(wanted)?;
    if !matches!(proc.kind, ProcKind::Function | ProcKind::Procedure) {
        return None;
    }
    let rows = builtin::rows_of("pg_proc", 0, wanted);
    let row = rows.first()?;
    let parallel = match &row[PARALLEL] {
        Datum::Text(letter) => parallel(letter.chars().next()),
        _ => "",
    };
    let letter = match &row[VOLATILE] {
        Datum::Text(letter) => letter.chars().next().unwrap_or('v'),
        _ => 'v',
    };
    let strict = if proc.strict { " STRICT" } else { "" };
    let leakproof = if matches!(row[LEAKPROOF], Datum::Bool(true)) { " LEAKPROOF" } else { "" };
    let languages = builtin::rows("pg_language").iter();
    let language = languages.filter(|row| matches!(row[0], Datum::Oid(oid) if oid == proc.lang));
    let language = language.map(|row| &row[1]).next();
    let definition = Definition {
        name: format!("{}.{}", quote_identifier(names.schema_of_proc(proc)?), quote_identifier(proc.name)),
        arguments,
        result: (proc.kind != ProcKind::Procedure).then_some(result),
        language: if let Some(Datum::Text(name)) = language { name } else { "internal" },
        options: format!("{}{parallel}{strict}{leakproof}", volatility(letter)),
        settings: String::new(),
        body: quoted_body(proc.src, proc.kind == ProcKind::Procedure),
    };
    Some(definition.text())
}
