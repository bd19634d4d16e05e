//! The patterns of psql's commands, as conditions of a query.

use postgres_protocol::escape::escape_literal;

/// Returns the condition for the objects `o` that match. Without a pattern, built-in ones do not.
pub(super) fn in_schema(pattern: &str, column: &str, kind: &str) -> String {
    let visible = format!("pg_catalog.pg_{kind}_is_visible(o.oid)");
    match like_patterns(pattern) {
        _ if pattern.is_empty() => {
            format!("nspname NOT IN ('pg_catalog', 'information_schema') AND {visible}")
        }
        (Some(schema), name) => format!("{column} LIKE {name} AND nspname LIKE {schema}"),
        (None, name) => format!("{column} LIKE {name} AND {visible}"),
    }
}

/// Translates psql's `schema.name`, with its wildcards and quotes, into literals for LIKE.
pub(super) fn like_patterns(pattern: &str) -> (Option<String>, String) {
    let (mut schema, mut name, mut is_quoted, mut chars) =
        (None, String::new(), false, pattern.chars().peekable());
    while let Some(c) = chars.next() {
        match c {
            '"' if is_quoted && chars.next_if_eq(&'"').is_some() => name.push('"'),
            '"' => is_quoted = !is_quoted,
            '%' | '_' | '\\' => name.extend(['\\', c]),
            _ if is_quoted => name.push(c),
            '.' => schema = Some(escape_literal(&std::mem::take(&mut name))),
            '*' => name.push('%'),
            '?' => name.push('_'),
            _ => name.push(c.to_ascii_lowercase()),
        }
    }
    (schema, escape_literal(if name.is_empty() { "%" } else { &name }))
}
