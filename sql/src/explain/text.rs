//! The text format: one line a step, its details below, indented as PostgreSQL indents them.

use sql_plan::plan::explain::{Detail, Node, Options, Sample};

pub(super) fn lines(root: &Node, options: &Options) -> Vec<String> {
    let mut out = vec![];
    print(root, options, 0, &mut out);
    out
}

/// `indent` counts pairs of blanks, as PostgreSQL does: a step's arrow takes two pairs.
fn print(node: &Node, options: &Options, mut indent: usize, out: &mut Vec<String>) {
    let blanks = |indent: usize| "  ".repeat(indent);
    if let Some(name) = &node.name {
        out.push(format!("{}{name}", blanks(indent)));
        indent += 1;
    }
    let mut line = blanks(indent);
    if indent > 0 {
        line.push_str("->  ");
        indent += 2;
    }
    line.push_str(&headline(node));
    line.push_str(&statistics(node, options));
    out.push(line);
    indent += 1;
    for (name, detail) in &node.details {
        let value = match detail {
            Detail::Text(text) => text.clone(),
            Detail::List(items) => items.join(", "),
            Detail::Count(count) => count.to_string(),
        };
        out.push(format!("{}{name}: {value}", blanks(indent)));
    }
    if let Some(Sample { columns, rows }) = &node.sample {
        for row in rows {
            let values = columns
                .iter()
                .zip(row)
                .map(|(name, value)| format!("{name}={}", value.as_deref().unwrap_or("NULL")));
            out.push(format!("{}Sample: ({})", blanks(indent), values.collect::<Vec<_>>().join(", ")));
        }
    }
    for child in &node.children {
        print(child, options, indent, out);
    }
}

fn headline(node: &Node) -> String {
    let title = if node.title.is_empty() { &node.kind } else { &node.title };
    let mut line = format!("{}{title}", if node.parallel { "Parallel " } else { "" });
    if node.backward {
        line.push_str(" Backward");
    }
    if let Some(index) = &node.index {
        line.push_str(&format!(" using {index}"));
    }
    if let Some(relation) = &node.relation {
        line.push_str(&format!(" on {}", relation.name));
        if relation.alias != relation.name {
            line.push_str(&format!(" {}", relation.alias));
        }
    }
    line
}

fn statistics(node: &Node, options: &Options) -> String {
    let mut text = String::new();
    let e = &node.estimate;
    if options.costs {
        let (startup, total, rows, width) = (e.startup, e.total, e.rows.round().max(0.0), e.width);
        text.push_str(&format!("  (cost={startup:.2}..{total:.2} rows={rows:.0} width={width})"));
    }
    match &node.actual {
        _ if !options.analyze || node.is_unmeasured => {}
        Some(a) if a.loops > 0 => {
            let times = match options.timing {
                true => format!("time={:.3}..{:.3} ", a.startup, a.total),
                false => String::new(),
            };
            text.push_str(&format!(" (actual {times}rows={} loops={})", a.rows, a.loops));
        }
        _ => text.push_str(" (never executed)"),
    }
    text
}
