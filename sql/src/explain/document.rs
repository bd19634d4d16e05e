//! The machine-readable formats: JSON, YAML, XML. A plan becomes an ordered document first.

use sql_plan::plan::explain::{Detail, Node, Options, Sample};
use sql_syntax::ExplainFormat;
use std::fmt::Write;
use std::time::Duration;

const XML_ROOT: &str = "<explain xmlns=\"http://www.postgresql.org/2009/explain\">\n";

pub(super) enum Value {
    Null,
    Text(String),
    /// Numbers and booleans, as they are printed.
    Plain(String),
    List(Vec<Value>),
    Object(Vec<(String, Value)>),
}

impl Value {
    pub(super) fn text(value: &str) -> Value {
        Value::Text(value.to_owned())
    }

    pub(super) fn optional(value: Option<&str>) -> Value {
        value.map_or(Value::Null, Value::text)
    }

    pub(super) fn texts(items: &[String]) -> Value {
        Value::List(items.iter().map(|item| Value::text(item)).collect())
    }

    pub(super) fn number(value: f64, digits: usize) -> Value {
        Value::Plain(format!("{value:.digits$}"))
    }

    pub(super) fn count(count: u64) -> Value {
        Value::Plain(count.to_string())
    }

    pub(super) fn object(fields: Vec<(&str, Value)>) -> Value {
        Value::Object(fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
    }
}

/// What follows the plan, for the text format and for the others. Without lines it is left out.
pub(super) struct Section {
    name: &'static str,
    pub(super) lines: Vec<String>,
    value: Value,
}

impl Section {
    pub(super) fn new(name: &'static str) -> Section {
        Section { name, lines: vec![], value: Value::List(vec![]) }
    }

    pub(super) fn time(name: &'static str, time: Duration) -> Section {
        let millis = time.as_secs_f64() * 1e3;
        Section { name, lines: vec![format!("{name}: {millis:.3} ms")], value: Value::number(millis, 3) }
    }

    pub(super) fn object(name: &'static str, lines: Vec<String>, fields: Vec<(&str, Value)>) -> Section {
        Section { name, lines, value: Value::object(fields) }
    }

    pub(super) fn push(&mut self, fields: Vec<(&str, Value)>) {
        if let Value::List(items) = &mut self.value {
            items.push(Value::object(fields));
        }
    }
}

/// One statement's plan and sections in a format other than text.
pub(super) fn document(root: &Node, options: &Options, sections: Vec<Section>) -> String {
    let mut statement = vec![("Plan".to_owned(), plan(root, options))];
    let sections = sections.into_iter().filter(|section| !section.lines.is_empty());
    statement.extend(sections.map(|section| (section.name.to_owned(), section.value)));
    let mut out = String::new();
    match options.format {
        ExplainFormat::Yaml => {
            out.push_str("- ");
            yaml_fields(&statement, 1, &mut out);
            out.truncate(out.trim_end().len());
        }
        ExplainFormat::Xml => {
            out.push_str(XML_ROOT);
            xml("Query", &Value::Object(statement), 1, &mut out);
            out.push_str("</explain>");
        }
        ExplainFormat::Json | ExplainFormat::Text => {
            json(&Value::List(vec![Value::Object(statement)]), 0, &mut out);
        }
    }
    out
}

/// A statement without a plan, in a format other than text.
pub(super) fn empty(name: &str, format: ExplainFormat) -> String {
    match format {
        ExplainFormat::Yaml => format!("- \"{name}\""),
        ExplainFormat::Xml => format!("{XML_ROOT}  <{} />\n</explain>", name.replace(' ', "-")),
        ExplainFormat::Json | ExplainFormat::Text => format!("[\n  \"{name}\"\n]"),
    }
}

/// The fields of a step in PostgreSQL's order.
fn plan(node: &Node, options: &Options) -> Value {
    let mut out: Vec<(String, Value)> = vec![];
    let mut put = |name: &str, value: Value| out.push((name.to_owned(), value));
    let (text, number) = (Value::text, Value::number);
    let flag = |value: bool| Value::Plain(value.to_string());
    put("Node Type", text(&node.kind));
    for (name, value) in &node.traits {
        put(name, text(value));
    }
    if !node.role.is_empty() {
        put("Parent Relationship", text(node.role));
    }
    if let Some(name) = &node.name {
        put("Subplan Name", text(name));
    }
    put("Parallel Aware", flag(node.parallel));
    put("Async Capable", flag(false));
    if let Some(join) = node.join {
        put("Join Type", text(join));
    }
    if let Some(index) = &node.index {
        put("Scan Direction", text(if node.backward { "Backward" } else { "Forward" }));
        put("Index Name", text(index));
    }
    if let Some(relation) = &node.relation {
        put("Relation Name", text(&relation.name));
        if options.verbose {
            put("Schema", text(&relation.schema));
        }
        put("Alias", text(&relation.alias));
    }
    if options.costs {
        put("Startup Cost", number(node.estimate.startup, 2));
        put("Total Cost", number(node.estimate.total, 2));
        put("Plan Rows", number(node.estimate.rows, 0));
        put("Plan Width", number(node.estimate.width as f64, 0));
    }
    if options.analyze && !node.is_unmeasured {
        let actual = node.actual.unwrap_or_default();
        if options.timing {
            put("Actual Startup Time", number(actual.startup, 3));
            put("Actual Total Time", number(actual.total, 3));
        }
        put("Actual Rows", number(actual.rows as f64, 0));
        put("Actual Loops", number(actual.loops as f64, 0));
    }
    for (name, detail) in &node.details {
        put(
            name,
            match detail {
                Detail::Text(value) => text(value),
                Detail::List(items) => Value::texts(items),
                Detail::Count(count) => Value::count(*count),
            },
        );
    }
    if let Some(Sample { columns, rows }) = &node.sample {
        let row = |row: &Vec<Option<String>>| {
            Value::object(vec![(
                "Values",
                Value::List(row.iter().map(|it| Value::optional(it.as_deref())).collect()),
            )])
        };
        put("Sample Columns", Value::texts(columns));
        put("Sample Rows", Value::List(rows.iter().map(row).collect()));
    }
    if !node.children.is_empty() {
        put("Plans", Value::List(node.children.iter().map(|child| plan(child, options)).collect()));
    }
    Value::Object(out)
}

fn quoted(value: &str) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

fn blanks(indent: usize) -> String {
    "  ".repeat(indent)
}

fn json(value: &Value, indent: usize, out: &mut String) {
    let (open, close, items): (_, _, Vec<(Option<&str>, &Value)>) = match value {
        Value::Null | Value::Text(_) | Value::Plain(_) => return out.push_str(&plain(value)),
        Value::List(items) if items.iter().all(|item| matches!(item, Value::Text(_) | Value::Null)) => {
            let items: Vec<String> = items.iter().map(plain).collect();
            return out.push_str(&format!("[{}]", items.join(", ")));
        }
        Value::List(items) => ('[', ']', items.iter().map(|item| (None, item)).collect()),
        Value::Object(fields) => ('{', '}', fields.iter().map(|(name, v)| (Some(&name[..]), v)).collect()),
    };
    out.push(open);
    for (at, (name, item)) in items.into_iter().enumerate() {
        out.push_str(if at == 0 { "\n" } else { ",\n" });
        out.push_str(&blanks(indent + 1));
        if let Some(name) = name {
            out.push_str(&format!("{}: ", quoted(name)));
        }
        json(item, indent + 1, out);
    }
    out.push_str(&format!("\n{}{close}", blanks(indent)));
}

/// A text in quotes, or a number.
fn plain(value: &Value) -> String {
    match value {
        Value::Null => "null".to_owned(),
        Value::Text(value) => quoted(value),
        Value::Plain(value) => value.clone(),
        Value::List(_) | Value::Object(_) => String::new(),
    }
}

/// The first field goes on the line that is open.
fn yaml_fields(fields: &[(String, Value)], indent: usize, out: &mut String) {
    for (at, (name, value)) in fields.iter().enumerate() {
        if at > 0 {
            out.push_str(&blanks(indent));
        }
        out.push_str(&format!("{name}: "));
        match value {
            Value::Object(fields) => {
                out.push_str(&format!("\n{}", blanks(indent + 1)));
                yaml_fields(fields, indent + 1, out);
            }
            Value::List(items) => {
                out.push('\n');
                for item in items {
                    out.push_str(&format!("{}- ", blanks(indent + 1)));
                    match item {
                        Value::Object(fields) => yaml_fields(fields, indent + 2, out),
                        item => out.push_str(&format!("{}\n", plain(item))),
                    }
                }
            }
            value => out.push_str(&format!("{}\n", plain(value))),
        }
    }
}

fn xml(name: &str, value: &Value, indent: usize, out: &mut String) {
    let tag = name.replace(' ', "-");
    let escape = |text: &str| text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let start = blanks(indent);
    match value {
        Value::Null => drop(writeln!(out, "{start}<{tag} />")),
        Value::Text(text) => drop(writeln!(out, "{start}<{tag}>{}</{tag}>", escape(text))),
        Value::Plain(text) => drop(writeln!(out, "{start}<{tag}>{text}</{tag}>")),
        Value::List(items) => {
            out.push_str(&format!("{start}<{tag}>\n"));
            let inner = if name == "Plans" { "Plan" } else { "Item" };
            items.iter().for_each(|item| xml(inner, item, indent + 1, out));
            out.push_str(&format!("{start}</{tag}>\n"));
        }
        Value::Object(fields) => {
            out.push_str(&format!("{start}<{tag}>\n"));
            fields.iter().for_each(|(name, value)| xml(name, value, indent + 1, out));
            out.push_str(&format!("{start}</{tag}>\n"));
        }
    }
}
