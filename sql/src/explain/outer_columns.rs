//! In a nested loop, the columns of outer items are parameters behind the statement's own. EXPLAIN shows their names instead.

use sql_bind::bind::system_column_name;
use sql_plan::plan::explain::{Detail, Node};
use sql_plan::plan::{NestedQuery, NestedTable};
use sql_types::quote::quote_identifier;

/// Names the columns of a query's items in the steps of its join, and in the queries below these.
pub(super) fn name_outer_columns(node: &mut Node, query: &NestedQuery) {
    let name =
        |number: usize| query.steps.iter().find_map(|step| column_name(&step.table, number.checked_sub(1)?));
    for (_, detail) in &mut node.details {
        if let Detail::Text(text) = detail {
            *text = replace_parameters(text, &name);
        }
    }
    node.children.iter_mut().for_each(|child| name_outer_columns(child, query));
}

/// `None`: the place in the row is not one of the item's.
fn column_name(table: &NestedTable, place: usize) -> Option<String> {
    let (own, entry) = (place.checked_sub(table.at)?, table.step.ranges.first()?);
    let column = match table.wanted.get(own) {
        Some(position) => &entry.columns.iter().find(|column| column.number as usize == position + 1)?.name,
        None => system_column_name(*table.system.get(own - table.wanted.len())?)?,
    };
    Some(match (&entry.alias[..], column) {
        (_, "") => "(SubPlan)".to_owned(),
        ("", column) => quote_identifier(column),
        (alias, column) => format!("{}.{}", quote_identifier(alias), quote_identifier(column)),
    })
}

/// Literals and identifiers stay as they are.
fn replace_parameters(mut sql: &str, name: &dyn Fn(usize) -> Option<String>) -> String {
    let (mut named, is_word) = (String::new(), |c: char| c.is_alphanumeric() || c == '_' || c == '$');
    while let Some(first) = sql.chars().next() {
        let length = match first {
            '\'' | '"' => sql[1..].find(first).map_or(sql.len(), |end| end + 2),
            _ if is_word(first) => sql.find(|c| !is_word(c)).unwrap_or(sql.len()),
            _ => first.len_utf8(),
        };
        let token;
        (token, sql) = sql.split_at(length);
        let column = token.strip_prefix('$').and_then(|digits| name(digits.parse().ok()?));
        named.push_str(column.as_deref().unwrap_or(token));
    }
    named
}
