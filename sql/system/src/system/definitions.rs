//! Definitions of objects as SQL text.

use sql_bind::bind::Names;
use sql_catalog::catalog::builtin::value::optional;
use sql_catalog::catalog::{Descriptor, builtin, virtual_table_by_oid};
use sql_catalog::privilege::is_subject;
use sql_types::quote::quote_identifier;
use sql_types::registry::{ProcRow, Registry};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::objects::part_of;
use super::{SystemContext, Table, int4, is_true, oid, text};
use crate::pgcatalog::comment::PG_TRIGGER;
use crate::pgcatalog::depend::PG_REWRITE;
use crate::pgcatalog::expression::{self, Style};
use crate::pgcatalog::views::builtin_columns;
use crate::pgcatalog::{
    builtin_index_definition, deparse, partition, parts, policy, routine, trigger, view_definition,
};

pub(super) const TABLE: Table = &[
    ("pg_get_constraintdef", constraint),
    ("pg_get_constraintdef_ext", constraint),
    ("pg_get_expr", expr),
    ("pg_get_expr_ext", expr),
    ("pg_get_function_arg_default", function_default),
    ("pg_get_function_arguments", |cx, args| function_arguments(cx, args, true)),
    ("pg_get_function_identity_arguments", |cx, args| function_arguments(cx, args, false)),
    ("pg_get_function_result", function_result),
    ("pg_get_function_sqlbody", |cx, args| {
        let Some(function) = cx.catalog.function(oid(args, 0)?) else { return Ok(Datum::Null) };
        Ok(optional(routine::unquoted_body(&cx.names(), function)?))
    }),
    ("pg_get_functiondef", function_definition),
    ("pg_get_indexdef", index),
    ("pg_get_indexdef_ext", index),
    ("pg_get_partition_constraintdef", |cx, args| {
        Ok(optional(partition::partition_constraint_shown(&cx.names(), oid(args, 0)?)?))
    }),
    ("pg_get_partkeydef", |cx, args| Ok(optional(partition::key_shown(&cx.names(), oid(args, 0)?)))),
    ("pg_get_ruledef", rule_definition),
    ("pg_get_ruledef_ext", rule_definition),
    ("pg_get_serial_sequence", serial_sequence),
    ("pg_get_statisticsobjdef", |cx, args| {
        let shown = policy::statistics_definition(&cx.names(), oid(args, 0)?);
        Ok(shown.map_or(Datum::Null, Datum::text))
    }),
    ("pg_get_statisticsobjdef_columns", |cx, args| {
        let shown = policy::statistics_columns(&cx.names(), oid(args, 0)?);
        Ok(shown.map_or(Datum::Null, Datum::text))
    }),
    ("pg_partition_root", |cx, args| {
        let ancestors = partition::ancestors(&cx.names(), oid(args, 0)?);
        Ok(ancestors.last().map_or(Datum::Null, |root| Datum::Oid(*root)))
    }),
    ("row_security_active", |cx, args| security_active(cx, oid(args, 0)?)),
    ("row_security_active_name", |cx, args| security_active(cx, find_relation(&cx.names(), text(args, 0)?)?)),
    ("pg_get_triggerdef", trigger),
    ("pg_get_triggerdef_ext", trigger),
    ("pg_get_viewdef", view),
    ("pg_get_viewdef_ext", view),
    ("pg_get_viewdef_wrap", view),
    ("pg_get_viewdef_name", view_named),
    ("pg_get_viewdef_name_ext", view_named),
];

fn style(args: &[Datum], at: usize) -> Style {
    if is_true(args, at) { Style::Pretty } else { Style::Plain }
}

/// `pg_get_expr(tree, table [, pretty])`.
fn expr(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let tree = text(args, 0)?;
    let Some((kind, stored)) = expression::read_node_tree(tree) else {
        // What ships with PostgreSQL is stored printed.
        return Ok(Datum::text(tree));
    };
    let found = cx.catalog.get(oid(args, 1)?).and_then(|relation| relation.as_table());
    let Some(table) = found else { return Ok(Datum::Null) };
    // `expression::node_list` writes a JSON array, which no SQL expression is.
    let list: Vec<String> = serde_json::from_str(stored).unwrap_or_else(|_| vec![stored.to_owned()]);
    let shown = list.iter().map(|text| expression::shown(&cx.names(), &table, kind, text, style(args, 2)));
    Ok(Datum::text(shown.collect::<Vec<_>>().join(", ")))
}

/// `pg_get_constraintdef(oid [, pretty])`; null for an unknown constraint.
fn constraint(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (wanted, names) = (oid(args, 0)?, cx.names());
    if let Some(found) = deparse::find(&names, wanted) {
        return Ok(Datum::text(deparse::constraint(&names, &found, style(args, 1))));
    }
    let rows = builtin::rows_of("pg_constraint", 0, wanted);
    let Some(row) = rows.first() else { return Ok(Datum::Null) };
    let (Datum::Text(kind), Datum::Oid(table)) = (&row[3], &row[7]) else { return Ok(Datum::Null) };
    if kind == "c" {
        // The two domains of information_schema that check their values.
        let is_number = matches!(&row[1], Datum::Text(name) if name == "cardinal_number_domain_check");
        return Ok(Datum::text(match (is_number, style(args, 1)) {
            (true, Style::Plain) => "CHECK ((VALUE >= 0))",
            (true, Style::Pretty) => "CHECK (VALUE >= 0)",
            (false, Style::Plain) => {
                "CHECK (((VALUE)::text = ANY ((ARRAY['YES'::character varying, 'NO'::character varying])::text[])))"
            }
            (false, Style::Pretty) => {
                "CHECK (VALUE::text = ANY (ARRAY['YES'::character varying, 'NO'::character varying]::text[]))"
            }
        }));
    }
    let word = match kind.as_str() {
        "p" => "PRIMARY KEY",
        "u" => "UNIQUE",
        _ => return Err(SqlError::not_built("the definition of a built-in constraint")),
    };
    let Datum::Array(keys) = &row[18] else { return Ok(Datum::Null) };
    Ok(Datum::text(format!("{word} ({})", builtin_columns(*table, &keys.items))))
}

/// Converts a 1-based number to an index; `None` below 1.
fn place(number: i32) -> Option<usize> {
    usize::try_from(number).ok()?.checked_sub(1)
}

/// `pg_get_indexdef(index [, column, pretty])`; column 0 is the whole statement.
pub(crate) fn index(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (wanted, names) = (oid(args, 0)?, cx.names());
    let position = if args.len() > 1 { place(int4(args, 1)?) } else { None };
    let Some(index) = cx.catalog.index(wanted) else {
        return Ok(match position {
            None => builtin_index_definition(&names, wanted).map_or(Datum::Null, Datum::text),
            Some(at) => builtin_key(wanted, at),
        });
    };
    let Some(table) = cx.catalog.table(index.table) else { return Ok(Datum::Null) };
    let style = style(args, 2);
    let Some(at) = position else {
        return Ok(Datum::text(deparse::index(&names, index, table, style)));
    };
    if let Some(key) = index.columns.get(at) {
        return Ok(Datum::text(deparse::index_key(&names, table, key, style)));
    }
    let included = index.include.get(at - index.columns.len()).and_then(|n| table.column(*n));
    Ok(Datum::text(included.map_or_else(String::new, |c| quote_identifier(&c.name))))
}

fn builtin_key(index: Oid, at: usize) -> Datum {
    let rows = builtin::rows_of("pg_index", 0, index);
    let Some(row) = rows.first() else { return Datum::Null };
    let (Datum::Oid(table), Datum::Array(keys)) = (&row[1], &row[15]) else { return Datum::Null };
    Datum::text(builtin_columns(*table, keys.items.get(at..at + 1).unwrap_or_default()))
}

fn rule_definition(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let names = cx.names();
    let style = if is_true(args, 1) { Style::Pretty } else { Style::Plain };
    if let Some(rule) = cx.catalog.rule(oid(args, 0)?) {
        return crate::pgcatalog::query::rule_definition(&names, rule, style).map(Datum::text);
    }
    let view = part_of(cx.catalog, PG_REWRITE, oid(args, 0)?).and_then(|(.., view)| {
        match &**cx.catalog.get(view)? {
            Descriptor::View(view) => Some(view.clone()),
            Descriptor::Table(table) => table.as_view(),
            _ => None,
        }
    });
    let Some(view) = view else { return Ok(Datum::Null) };
    let name = match style {
        Style::Pretty => names.relation_shown(view.oid),
        Style::Plain => names.relation_qualified(view.oid),
    };
    let query = view_definition(&names, &view, style);
    Ok(optional(
        name.map(|name| format!("CREATE RULE \"_RETURN\" AS\n    ON SELECT TO {name} DO INSTEAD {query}")),
    ))
}

fn view_of(cx: &SystemContext<'_>, relation: Oid, style: Style) -> Result<Datum> {
    if let Some(Descriptor::View(view)) = cx.catalog.get(relation).map(|d| &**d) {
        return Ok(Datum::text(view_definition(&cx.names(), view, style)));
    }
    if let Some(view) = cx.catalog.table(relation).and_then(|table| table.as_view()) {
        return Ok(Datum::text(view_definition(&cx.names(), &view, style)));
    }
    match virtual_table_by_oid(relation) {
        Some(table) if table.kind == 'v' => Err(SqlError::not_built("the definition of a built-in view")),
        _ => Ok(Datum::Null),
    }
}

fn view(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    // The second argument is `pretty`, or a column to wrap at, which makes it pretty too.
    let wraps = matches!(args.get(1), Some(Datum::Int4(_)));
    view_of(cx, oid(args, 0)?, if wraps { Style::Pretty } else { style(args, 1) })
}

fn view_named(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    view_of(cx, find_relation(&cx.names(), text(args, 0)?)?, style(args, 1))
}

/// A relation by name, or 42P01.
pub(super) fn find_relation(names: &Names<'_>, name: &str) -> Result<Oid> {
    names.require_schema_of(name)?;
    names.find_relation(name)?.ok_or_else(|| {
        SqlError::new(SqlState::UNDEFINED_TABLE, format!("relation \"{name}\" does not exist"))
    })
}

/// `pg_get_serial_sequence(table, column)`: the sequence that a column owns.
fn serial_sequence(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let names = cx.names();
    let relation = find_relation(&names, text(args, 0)?)?;
    let column = text(args, 1)?;
    let number = match cx.catalog.table(relation) {
        Some(table) => table.column_named(column).map(|c| c.number).ok_or_else(|| {
            let message = format!("column \"{column}\" of relation \"{}\" does not exist", table.name);
            SqlError::new(SqlState::UNDEFINED_COLUMN, message)
        })?,
        None => return Ok(Datum::Null),
    };
    // The oldest, though the column may take its values from another.
    let owned = cx.catalog.sequences_of_column(relation, number).first().copied();
    Ok(owned.and_then(|owned| names.relation_qualified(owned)).map_or(Datum::Null, Datum::text))
}

fn security_active(cx: &SystemContext<'_>, relation: Oid) -> Result<Datum> {
    let table = cx.catalog.table(relation);
    Ok(Datum::Bool(table.is_some_and(|table| is_subject(cx.catalog, cx.session.role, table))))
}

/// `pg_get_triggerdef(oid [, pretty])`.
fn trigger(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let wanted = oid(args, 0)?;
    let found = parts::holder(cx.catalog, PG_TRIGGER, wanted).and_then(|relation| {
        let trigger = relation.triggers().iter().find(|t| t.oid == wanted)?;
        Some((relation.as_table()?, trigger))
    });
    let shown = found.map(|(table, t)| trigger::definition(&cx.names(), &table, t, style(args, 1)));
    let shown = shown.or_else(|| {
        let (table, internal) = crate::pgcatalog::key_triggers::find(cx.catalog, wanted)?;
        Some(trigger::definition(&cx.names(), table, &internal, style(args, 1)))
    });
    Ok(shown.map_or(Datum::Null, Datum::text))
}

fn function_definition(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let wanted = oid(args, 0)?;
    if let Some(function) = cx.catalog.function(wanted) {
        if function.aggregate.is_some() {
            let message = format!("\"{}\" is an aggregate function", function.name);
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        }
        return routine::definition(&cx.names(), function).map(Datum::text);
    }
    let (Datum::Text(arguments), Datum::Text(result)) =
        (function_arguments(cx, args, true)?, function_result(cx, args)?)
    else {
        return Ok(Datum::Null);
    };
    let names = cx.names();
    let shown = routine::builtin_definition(&names, wanted, arguments.to_string(), result.to_string());
    Ok(shown.map_or(Datum::Null, Datum::text))
}

/// `pg_get_function_arg_default(function, argument)`, arguments counted from 1.
fn function_default(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let Some(function) = cx.catalog.function(oid(args, 0)?) else { return Ok(Datum::Null) };
    let at = place(int4(args, 1)?);
    let default = at.and_then(|at| routine::default(&cx.names(), function.args.get(at)?));
    Ok(default.map_or(Datum::Null, Datum::text))
}

fn function_result(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    if let Some(function) = cx.catalog.function(oid(args, 0)?) {
        let result = (!function.is_procedure).then(|| routine::result(&cx.names(), function));
        return Ok(optional(result));
    }
    let Some(row) = Registry::get().proc(oid(args, 0)?) else { return Ok(Datum::Null) };
    let names = cx.names();
    let table: Vec<String> = outputs(row, 't').map(|(name, ty)| argument(&names, "", name, ty)).collect();
    if !table.is_empty() {
        return Ok(Datum::text(format!("TABLE({})", table.join(", "))));
    }
    let ty = names.type_shown(row.ret);
    Ok(Datum::text(if row.returns_set { format!("SETOF {ty}") } else { ty }))
}

/// Arguments of a mode, with their names.
fn outputs(row: &ProcRow, mode: char) -> impl Iterator<Item = (&str, Oid)> {
    let modes = row.arg_modes.iter().zip(&row.all_arg_types).enumerate();
    modes
        .filter(move |(_, (m, _))| **m == mode)
        .map(|(at, (_, ty))| (row.arg_names.get(at).copied().unwrap_or(""), *ty))
}

fn argument(names: &Names<'_>, mode: &str, name: &str, ty: Oid) -> String {
    let name = if name.is_empty() { String::new() } else { format!("{} ", quote_identifier(name)) };
    format!("{mode}{name}{}", names.type_shown(ty))
}

fn function_arguments(cx: &SystemContext<'_>, args: &[Datum], defaults: bool) -> Result<Datum> {
    if let Some(function) = cx.catalog.function(oid(args, 0)?) {
        return Ok(Datum::text(routine::arguments(&cx.names(), function, defaults)));
    }
    let Some(row) = Registry::get().proc(oid(args, 0)?) else { return Ok(Datum::Null) };
    let names = cx.names();
    let types = if row.all_arg_types.is_empty() { &row.args } else { &row.all_arg_types };
    let mut shown = Vec::new();
    let mut input = 0usize;
    // No default of a built-in function holds a comma but between defaults.
    let texts: Vec<&str> = row.default_text.map_or(vec![], |text| text.split(", ").collect());
    let first_default = row.args.len() - usize::from(row.defaults);
    for (at, ty) in types.iter().enumerate() {
        let mode = match row.arg_modes.get(at) {
            None | Some('i') => "",
            Some('o') => "OUT ",
            Some('b') => "INOUT ",
            Some('v') => "VARIADIC ",
            Some(_) => continue,
        };
        let mode = if mode.is_empty() && row.variadic != Oid::NONE && at + 1 == row.args.len() {
            "VARIADIC "
        } else {
            mode
        };
        let mut one = argument(&names, mode, row.arg_names.get(at).copied().unwrap_or(""), *ty);
        if mode != "OUT " {
            let default = input.checked_sub(first_default).and_then(|at| texts.get(at));
            if let Some(default) = default.filter(|_| defaults) {
                one += &format!(" DEFAULT {default}");
            }
            input += 1;
        }
        shown.push(one);
    }
    Ok(Datum::text(shown.join(", ")))
}
