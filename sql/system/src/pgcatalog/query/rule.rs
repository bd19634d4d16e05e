//! Rules as SQL text.

use sql_bind::bind::{BindContext, Definition, Names, ParamTypes, Written, bind_definition_shown};
use sql_catalog::catalog::{RuleDescriptor, RulePart, StoredQuery};
use sql_syntax::{Body, SessionStatement};
use sql_types::quote::{quote_identifier, quote_literal};
use sql_types::{Oid, Result};

use super::{CLAUSE, ColumnNames, Printer, Scope, Style};

/// `pg_get_ruledef`.
pub(crate) fn rule_definition(names: &Names<'_>, rule: &RuleDescriptor, style: Style) -> Result<String> {
    let relation = match style {
        Style::Pretty => names.relation_shown(rule.relation),
        Style::Plain => names.relation_qualified(rule.relation),
    };
    let (name, event) = (quote_identifier(&rule.name), rule.event.command());
    let mut text = format!("CREATE RULE {name} AS\n    ON {event} TO {}", relation.unwrap_or_default());
    if let Some(condition) = rule.condition() {
        text += &format!("\n   WHERE {}", part(names, condition, style)?);
    }
    text += if rule.is_instead { " DO INSTEAD " } else { " DO " };
    let actions =
        rule.actions().iter().map(|action| part(names, action, style)).collect::<Result<Vec<_>>>()?;
    Ok(match &actions[..] {
        [] => format!("{text}NOTHING;"),
        // A line break takes the place of the space.
        [only] if only.starts_with('\n') => format!("{}{only};", text.trim_end()),
        [only] => format!("{text}{only};"),
        _ => format!("{text}({};\n);", actions.join(";\n")),
    })
}

/// The condition or an action.
fn part(names: &Names<'_>, stored: &StoredQuery, style: Style) -> Result<String> {
    if let Some(Body::Session(statement)) = sql_syntax::parse(&stored.text)?.pop().map(|it| it.body)
        && let SessionStatement::Notify { channel, payload } = *statement
    {
        let payload = if payload.is_empty() { payload } else { format!(", {}", quote_literal(&payload)) };
        return Ok(format!("\n NOTIFY {}{payload}", quote_identifier(&channel)));
    }
    let (catalog, session, params) = (names.catalog, names.session, &mut ParamTypes::default());
    let mut cx = BindContext { catalog, search_path: &[Oid::PUBLIC], session, params };
    let Definition { rule_rows, statement } = bind_definition_shown(&mut cx, stored)?;
    let rows = rule_rows.unwrap_or_default();
    let scopes = vec![Scope::Query(&rows, vec!["old".to_owned(), "new".to_owned()], ColumnNames::default())];
    let mut printer = Printer {
        output_names: &[],
        names,
        then: &stored.relations,
        scopes,
        style,
        out: String::new(),
        indent: 0,
    };
    match &statement {
        Written::Query(query) if stored.rule_part != Some(RulePart::Action) => {
            printer.enter(query);
            printer.indent = CLAUSE;
            query.filter.iter().for_each(|condition| printer.expr(condition, false));
        }
        action => printer.statement(action, Some(&[])),
    }
    Ok(printer.out)
}
