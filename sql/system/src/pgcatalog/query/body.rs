//! Unquoted function bodies as SQL text.

use sql_bind::bind::{BindContext, Names, ParamTypes, Written, bind_definition_shown};
use sql_catalog::catalog::{FunctionDescriptor, StoredQuery};
use sql_types::quote::quote_identifier;
use sql_types::{Oid, Result};

use super::{ColumnNames, Printer, Scope, Style};

/// `pg_get_function_sqlbody`; `None`: the body is a string.
pub(crate) fn unquoted_body(names: &Names<'_>, function: &FunctionDescriptor) -> Result<Option<String>> {
    let Some(body) = &function.unquoted else { return Ok(None) };
    let shown = body.queries.iter().map(|query| statement(names, function, query, body.is_return));
    let shown = shown.collect::<Result<Vec<_>>>()?;
    Ok(Some(match body.is_return {
        true => format!("RETURN {}", shown.concat()),
        false => {
            format!("BEGIN ATOMIC\n{}END", shown.into_iter().map(|query| query + ";\n").collect::<String>())
        }
    }))
}

fn statement(
    names: &Names<'_>,
    function: &FunctionDescriptor,
    stored: &StoredQuery,
    is_return: bool,
) -> Result<String> {
    let (catalog, session) = (names.catalog, names.session);
    let params = &mut ParamTypes::of_function(catalog, function);
    let search_path = &[function.schema, Oid::PUBLIC];
    let bound = bind_definition_shown(&mut BindContext { catalog, search_path, session, params }, stored)?;
    let (then, scopes) = (&stored.relations, vec![Scope::Function(function)]);
    let mut printer = Printer {
        output_names: &[],
        names,
        then,
        scopes,
        style: Style::Plain,
        out: String::new(),
        indent: 1,
    };
    match &bound.statement {
        Written::Query(query) if is_return && let [value] = &query.targets[..] => {
            printer.scopes.push(Scope::Query(query, vec![], ColumnNames::default()));
            printer.item(&value.expr, true);
            return Ok(in_one_line(&printer.out));
        }
        statement => printer.statement(statement, None),
    }
    Ok(printer.out)
}

/// Outside quotes, white space becomes one space, or none inside a parenthesis.
fn in_one_line(text: &str) -> String {
    let (mut out, mut quote, mut has_gap) = (String::new(), None, false);
    for c in text.trim_start().chars() {
        if quote.is_none() && c.is_ascii_whitespace() {
            has_gap = true;
            continue;
        }
        if std::mem::take(&mut has_gap) && c != ')' && !out.ends_with('(') {
            out.push(' ');
        }
        quote = match quote {
            None => Some(c).filter(|c| matches!(c, '\'' | '"')),
            open => open.filter(|open| *open != c),
        };
        out.push(c);
    }
    out
}

impl Printer<'_> {
    /// An argument goes by its name, and beside columns by the function's too.
    pub(in crate::pgcatalog) fn parameter(&mut self, number: u16) {
        let named = match self.scopes.first() {
            Some(Scope::Function(function)) => {
                function.args.get(usize::from(number) - 1).map(|arg| (function, arg))
            }
            _ => None,
        };
        let has_columns =
            self.scopes.iter().any(|it| matches!(it, Scope::Query(query, ..) if !query.ranges.is_empty()));
        let shown = match named.filter(|(_, arg)| !arg.name.is_empty()) {
            Some((function, arg)) if has_columns => {
                format!("{}.{}", quote_identifier(&function.name), quote_identifier(&arg.name))
            }
            Some((_, arg)) => quote_identifier(&arg.name),
            None => format!("${number}"),
        };
        self.text(&shown);
    }
}
