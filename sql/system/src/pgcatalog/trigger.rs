//! Triggers: `pg_trigger`, `information_schema.triggers`, and their definitions as SQL text.

use super::CatalogCx;
use super::constraint::tables;
use super::expression::{self, Style};
use super::information_schema::{owns, sees_constraints};
use sql_bind::bind::{Names, function_shown};
use sql_catalog::catalog::builtin::value::{count, flag, int2vector, letter, name, named, oid, optional};
use sql_catalog::catalog::builtin::{Row, definition};
use sql_catalog::catalog::{TableDescriptor, Trigger, VirtualTable};
use sql_syntax::words::{Deferral, Fires, TriggerEvent, TriggerTiming};
use sql_types::Result;
use sql_types::quote::{quote_identifier, quote_standard};
use sql_types::registry::Registry;
use sql_types::types::Datum;
use std::borrow::Cow;

/// Events in the order that definitions name them: word and bit of `tgtype`.
const EVENTS: [(TriggerEvent, &str, i16); 4] = [
    (TriggerEvent::Insert, "INSERT", 4),
    (TriggerEvent::Delete, "DELETE", 8),
    (TriggerEvent::Update, "UPDATE", 16),
    (TriggerEvent::Truncate, "TRUNCATE", 32),
];
const ROW: i16 = 1;

/// The bit of `tgtype`.
fn timing_bit(trigger: &Trigger) -> i16 {
    match trigger.timing {
        TriggerTiming::Before => 2,
        TriggerTiming::After => 0,
        TriggerTiming::InsteadOf => 64,
    }
}

/// The tables and views that have triggers.
fn relations<'a>(cx: &CatalogCx<'a>) -> Vec<Cow<'a, TableDescriptor>> {
    let all = cx.all(|object| (!object.triggers().is_empty()).then_some(object));
    all.into_iter().filter_map(|object| object.as_table()).collect()
}

/// `tgenabled`.
fn enabled(trigger: &Trigger) -> char {
    match trigger.fires {
        _ if trigger.disabled => 'D',
        Fires::Origin => 'O',
        Fires::Replica => 'R',
        Fires::Always => 'A',
    }
}

/// What is between table and FOR EACH: the constraint, and the tables of changed rows.
fn terms(names: &Names<'_>, trigger: &Trigger) -> String {
    let mut terms = String::new();
    if let Some(constraint) = &trigger.constraint {
        let referenced = constraint.referenced.and_then(|table| names.relation_shown(table));
        terms += &referenced.map_or_else(String::new, |table| format!(" FROM {table}"));
        terms += match constraint.deferral {
            Deferral::Never => " NOT DEFERRABLE INITIALLY IMMEDIATE",
            Deferral::OnRequest => " DEFERRABLE INITIALLY IMMEDIATE",
            Deferral::Initially => " DEFERRABLE INITIALLY DEFERRED",
        };
    }
    let tables = [("OLD", &trigger.old_table), ("NEW", &trigger.new_table)];
    let tables: Vec<String> = tables
        .into_iter()
        .filter_map(|(word, name)| Some(format!(" {word} TABLE AS {}", quote_identifier(name.as_ref()?))))
        .collect();
    if !tables.is_empty() {
        terms += &format!(" REFERENCING{}", tables.concat());
    }
    terms
}

/// `pg_trigger`.
pub(super) fn rows(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let Some(view) = definition::virtual_table("pg_catalog", "pg_trigger") else { return Ok(vec![]) };
    let names = cx.names();
    // An internal trigger comes with an index.
    let row = |table: &TableDescriptor, trigger: &Trigger, index: Option<sql_types::Oid>| {
        let events = EVENTS.iter().filter(|(event, ..)| trigger.events.contains(event));
        let kind = events.map(|(.., bit)| bit).sum::<i16>()
            + timing_bit(trigger)
            + if trigger.each_row { ROW } else { 0 };
        let (constraint, none) = (trigger.constraint.as_ref(), sql_types::Oid::NONE);
        let args: Vec<u8> = trigger.args.iter().flat_map(|arg| arg.bytes().chain([0])).collect();
        let condition = trigger.condition.as_ref();
        let condition =
            condition.map(|text| expression::trigger_condition(&names, table, text, Style::Plain));
        named(
            view,
            &[
                ("oid", oid(trigger.oid)),
                ("tgrelid", oid(table.oid)),
                ("tgparentid", oid(trigger.parent)),
                ("tgname", name(&trigger.name)),
                ("tgfoid", oid(trigger.function)),
                ("tgtype", Datum::Int2(kind)),
                ("tgenabled", letter(enabled(trigger))),
                ("tgisinternal", flag(index.is_some())),
                ("tgconstrrelid", oid(constraint.and_then(|c| c.referenced).unwrap_or(none))),
                ("tgconstrindid", oid(index.unwrap_or(none))),
                ("tgconstraint", oid(constraint.map_or(none, |c| c.oid))),
                ("tgdeferrable", flag(constraint.is_some_and(|c| c.deferral.is_deferrable()))),
                ("tginitdeferred", flag(constraint.is_some_and(|c| c.deferral == Deferral::Initially))),
                ("tgoldtable", optional(trigger.old_table.as_ref())),
                ("tgnewtable", optional(trigger.new_table.as_ref())),
                ("tgnargs", count(trigger.args.len())),
                ("tgattr", int2vector(trigger.columns.iter().copied())),
                ("tgargs", Datum::Bytes(args.into())),
                ("tgqual", optional(condition)),
            ],
        )
    };
    let mut rows = vec![];
    for table in tables(cx) {
        let internal = super::key_triggers::of_table(cx.catalog, table);
        rows.extend(internal.iter().map(|(trigger, index)| row(table, trigger, Some(*index))));
    }
    for table in &relations(cx) {
        rows.extend(table.triggers.iter().map(|trigger| row(table, trigger, None)));
    }
    Ok(rows)
}

/// `EXECUTE FUNCTION f('a')`.
fn action(names: &Names<'_>, trigger: &Trigger) -> String {
    let function = names.catalog.function(trigger.function).map(|f| function_shown(names, f));
    let function =
        function.or_else(|| Registry::get().proc(trigger.function).map(|row| names.function_shown(row)));
    let args: Vec<String> = trigger.args.iter().map(|arg| quote_standard(arg)).collect();
    format!("EXECUTE FUNCTION {}({})", function.unwrap_or_default(), args.join(", "))
}

/// `pg_get_triggerdef`.
pub fn definition(names: &Names<'_>, table: &TableDescriptor, trigger: &Trigger, style: Style) -> String {
    let mut events = vec![];
    for (_, word, _) in EVENTS.iter().filter(|(event, ..)| trigger.events.contains(event)) {
        let columns =
            trigger.columns.iter().filter_map(|n| table.column(*n)).map(|c| quote_identifier(&c.name));
        let columns: Vec<String> = columns.collect();
        events.push(match *word {
            "UPDATE" if !columns.is_empty() => format!("UPDATE OF {}", columns.join(", ")),
            word => word.to_owned(),
        });
    }
    let on = match style {
        Style::Plain => names.relation_qualified(table.oid),
        Style::Pretty => names.relation_shown(table.oid),
    };
    let condition = trigger.condition.as_ref().map_or_else(String::new, |text| {
        format!(" WHEN ({})", expression::trigger_condition(names, table, text, style))
    });
    format!(
        "CREATE {}TRIGGER {} {} {} ON {}{} FOR EACH {}{condition} {}",
        if trigger.constraint.is_some() { "CONSTRAINT " } else { "" },
        quote_identifier(&trigger.name),
        trigger.timing.words(),
        events.join(" OR "),
        on.unwrap_or_default(),
        terms(names, trigger),
        if trigger.each_row { "ROW" } else { "STATEMENT" },
        action(names, trigger)
    )
}

/// `information_schema.triggers`: a row an event.
pub(super) fn standard(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let mut rows = vec![];
    for table in relations(cx).iter().filter(|table| sees_constraints(cx, table)) {
        let schema = || optional(names.schema(table.schema));
        // The standard knows no TRUNCATE.
        for (event, word, _) in EVENTS.into_iter().filter(|(event, ..)| *event != TriggerEvent::Truncate) {
            let of_event = || table.triggers.iter().filter(|trigger| trigger.events.contains(&event));
            for trigger in of_event() {
                let same =
                    |other: &&Trigger| (other.timing, other.each_row) == (trigger.timing, trigger.each_row);
                let before = of_event().filter(same).filter(|other| other.name < trigger.name).count();
                let condition = trigger.condition.as_ref().filter(|_| owns(cx, table.owner));
                let condition =
                    condition.map(|text| expression::trigger_condition(&names, table, text, Style::Plain));
                rows.push(named(
                    view,
                    &[
                        ("trigger_catalog", name(&*cx.session.database_name)),
                        ("trigger_schema", schema()),
                        ("trigger_name", name(&trigger.name)),
                        ("event_manipulation", name(word)),
                        ("event_object_catalog", name(&*cx.session.database_name)),
                        ("event_object_schema", schema()),
                        ("event_object_table", name(&table.name)),
                        ("action_order", Datum::Int4(i32::try_from(before + 1).unwrap_or(i32::MAX))),
                        ("action_condition", optional(condition)),
                        ("action_statement", name(action(&names, trigger))),
                        ("action_orientation", name(if trigger.each_row { "ROW" } else { "STATEMENT" })),
                        ("action_timing", name(trigger.timing.words())),
                        ("action_reference_old_table", optional(trigger.old_table.as_ref())),
                        ("action_reference_new_table", optional(trigger.new_table.as_ref())),
                    ],
                ));
            }
        }
    }
    Ok(rows)
}

/// `information_schema.triggered_update_columns`: those of UPDATE OF.
pub(super) fn update_columns(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let mut rows = vec![];
    for table in relations(cx).iter().filter(|table| sees_constraints(cx, table)) {
        let schema = || optional(names.schema(table.schema));
        for trigger in &table.triggers {
            for column in trigger.columns.iter().filter_map(|number| table.column(*number)) {
                rows.push(named(
                    view,
                    &[
                        ("trigger_catalog", name(&*cx.session.database_name)),
                        ("trigger_schema", schema()),
                        ("trigger_name", name(&trigger.name)),
                        ("event_object_catalog", name(&*cx.session.database_name)),
                        ("event_object_schema", schema()),
                        ("event_object_table", name(&table.name)),
                        ("event_object_column", name(&column.name)),
                    ],
                ));
            }
        }
    }
    Ok(rows)
}
