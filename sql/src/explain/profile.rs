//! What triggers and functions have taken, and the steps of TRACE, as sections behind a plan.

use super::document::{Section, Value};
use sql_plan::expr::CallContext;
use sql_plan::plan::explain::Options;
use sql_runtime::access::instrument::TriggerCalls;
use sql_state::info::profiler::{Line, MAX_STEPS, Profile, Times, TraceStep};
use sql_state::log::bounded_name;
use sql_syntax::words::FunctionLanguage;
use sql_types::Oid;
use sql_types::types::TypeLookup;
use std::time::Duration;

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

pub(super) fn triggers(all: &[TriggerCalls], options: &Options, cx: &CallContext<'_>) -> Section {
    let (mut section, names_tables) =
        (Section::new("Triggers"), all.iter().any(|it| it.table != all[0].table));
    for TriggerCalls { name, table, calls, time } in all {
        let table = cx.catalog.get(*table).map_or("", |table| table.name());
        let on = if names_tables { format!(" on {table}") } else { String::new() };
        let timed = if options.timing { format!("time={:.3} ", millis(*time)) } else { String::new() };
        section.lines.push(format!("Trigger {name}{on}: {timed}calls={calls}"));
        let mut fields = vec![("Trigger Name", Value::text(name)), ("Relation", Value::text(table))];
        fields.extend(options.timing.then(|| ("Time", Value::number(millis(*time), 3))));
        fields.push(("Calls", Value::count(*calls)));
        section.push(fields);
    }
    section
}

fn name_of(function: Option<Oid>, cx: &CallContext<'_>) -> String {
    let name = function.and_then(|function| cx.reg_output(Oid::REGPROCEDURE, function));
    name.unwrap_or_else(|| "inline_code_block".to_owned())
}

/// The fields of a line of a body, and its text.
fn line_of(
    function: Option<Oid>,
    (line, kind): Line,
    cx: &CallContext<'_>,
) -> (Vec<(&'static str, Value)>, String) {
    let function = function.and_then(|function| cx.catalog.function(function));
    let body =
        function.filter(|function| function.language != FunctionLanguage::Sql).map(|function| &function.body);
    let source = body.and_then(|body| body.lines().nth((line as usize).checked_sub(1)?));
    let source = source.map(|source| bounded_name(source.trim()));
    let fields = vec![
        ("Line", Value::count(line.into())),
        ("Statement", Value::text(kind)),
        ("Source", Value::optional(source.as_deref())),
    ];
    (fields, format!("line {line} at {kind}"))
}

fn with_times(
    mut fields: Vec<(&'static str, Value)>,
    times: &Times,
    options: &Options,
) -> (Vec<(&'static str, Value)>, String) {
    let (total, own) = (millis(times.total), millis(times.own));
    fields.push(("Calls", Value::count(times.calls)));
    if !options.timing {
        return (fields, format!("calls={}", times.calls));
    }
    fields.extend([("Total Time", Value::number(total, 3)), ("Own Time", Value::number(own, 3))]);
    (fields, format!("total={total:.3} own={own:.3} calls={}", times.calls))
}

/// With TIMING, the function that has taken most time itself comes first.
pub(super) fn functions(profile: &Profile, options: &Options, cx: &CallContext<'_>) -> Section {
    let mut section = Section::new("Functions");
    let mut whole: Vec<_> = profile.times.iter().filter(|((_, line), _)| line.is_none()).collect();
    whole.sort_by_key(|(_, times)| std::cmp::Reverse(options.timing.then_some(times.own)));
    for (&(function, _), times) in whole {
        let name = name_of(function, cx);
        let (mut fields, text) = with_times(vec![("Function", Value::text(&name))], times, options);
        section.lines.push(format!("Function {name}: {text}"));
        let mut lines = vec![];
        for (&(_, line), times) in
            profile.times.range((function, None)..).take_while(|((of, _), _)| *of == function)
        {
            let Some((fields, place)) = line.map(|line| line_of(function, line, cx)) else { continue };
            let (fields, text) = with_times(fields, times, options);
            section.lines.push(format!("  {place}: {text}"));
            lines.push(Value::object(fields));
        }
        fields.push(("Lines", Value::List(lines)));
        section.push(fields);
    }
    section
}

pub(super) fn trace(profile: &Profile, cx: &CallContext<'_>) -> Section {
    let mut section = Section::new("Trace");
    for TraceStep { function, depth, line, variables, begins_call } in &profile.steps {
        let (name, (own, place)) = (name_of(*function, cx), line_of(*function, *line, cx));
        let shown =
            variables.iter().map(|(name, value)| format!(" {name}={}", value.as_deref().unwrap_or("NULL")));
        let shown = shown.collect::<Vec<_>>().join(",");
        let colon = if shown.is_empty() { "" } else { ":" };
        section.lines.push(format!("Trace: {}{name} {place}{colon}{shown}", "  ".repeat(*depth)));
        let variable = |(name, value): &(String, Option<String>)| {
            Value::object(vec![("Name", Value::text(name)), ("Value", Value::optional(value.as_deref()))])
        };
        let mut fields = vec![("Function", Value::text(&name)), ("Depth", Value::count(*depth as u64))];
        fields.push(("Begins Call", Value::Plain(begins_call.to_string())));
        fields.extend(own);
        fields.push(("Variables", Value::List(variables.iter().map(variable).collect())));
        section.push(fields);
    }
    if profile.omitted_steps > 0 {
        section
            .lines
            .push(format!("Trace: {} more steps after the first {MAX_STEPS}", profile.omitted_steps));
        section.push(vec![("Omitted Steps", Value::count(profile.omitted_steps))]);
    }
    section
}
