//! `pg_rewrite` and `pg_rules`: the rule of each view, and those of CREATE RULE.
//!
//! `ev_action` is a node tree in PostgreSQL's text format with only the target list filled in. Clients such as PostgREST read it
//! to learn which column of a table is behind each column of a view.

use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{flag, letter, name, oid, optional};
use sql_catalog::catalog::{Descriptor, RuleDescriptor, ViewDescriptor};
use sql_syntax::words::{Fires, TriggerEvent};
use sql_types::{Oid, Result};

use super::CatalogCx;
use super::depend::{rule_of, with_rules};
use super::expression::Style;
use super::query::rule_definition;
use super::views::bound_view;

pub(super) fn rows(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let rule = |view: &ViewDescriptor| {
        let place = [oid(rule_of(view.oid)), name("_RETURN"), oid(view.oid)];
        [&place[..], &[letter('1'), letter('O'), flag(true), name("<>"), name(action(cx, view))]].concat()
    };
    Ok(with_rules(cx).iter().map(rule).chain(own_rules(cx).into_iter().map(own_row)).collect())
}

fn own_rules<'a>(cx: &CatalogCx<'a>) -> Vec<&'a RuleDescriptor> {
    cx.all(|it| if let Descriptor::Rule(rule) = it { Some(rule) } else { None })
}

fn own_row(rule: &RuleDescriptor) -> Row {
    let event = match rule.event {
        TriggerEvent::Update => '2',
        TriggerEvent::Insert => '3',
        TriggerEvent::Delete | TriggerEvent::Truncate => '4',
    };
    let enabled = match rule.fires {
        None => 'D',
        Some(Fires::Origin) => 'O',
        Some(Fires::Replica) => 'R',
        Some(Fires::Always) => 'A',
    };
    let condition = if rule.condition().is_some() { "{CONDITION}" } else { "<>" };
    let place = [oid(rule.oid), name(&rule.name), oid(rule.relation)];
    [&place[..], &[letter(event), letter(enabled), flag(rule.is_instead), name(condition), name("()")]]
        .concat()
}

/// `pg_rules`.
pub(super) fn shown(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let row = |rule: &RuleDescriptor| {
        let relation = cx.catalog.get(rule.relation);
        let schema = relation.and_then(|it| names.schema(it.schema()?));
        let definition = name(rule_definition(&names, rule, Style::Plain)?);
        Ok(vec![optional(schema), optional(relation.map(|it| it.name())), name(&rule.name), definition])
    };
    own_rules(cx).into_iter().map(row).collect()
}

fn action(cx: &CatalogCx<'_>, view: &ViewDescriptor) -> String {
    // A view that does not bind reports that when it is read.
    let targets = bound_view(&cx.names(), view).map(|query| query.targets).unwrap_or_default();
    let mut origins = targets.iter().filter(|target| !target.junk).map(|target| target.origin);
    let entries = view.columns.iter().map(|column| {
        let (table, origin) = origins.next().flatten().unwrap_or((Oid::NONE, 0));
        let (number, name) = (column.number, token(&column.name));
        format!(
            "{{TARGETENTRY :expr <> :resno {number} :resname {name} :ressortgroupref 0 :resorigtbl {table} \
             :resorigcol {origin} :resjunk false}}"
        )
    });
    let entries = entries.collect::<Vec<_>>().join(" ");
    let list = if entries.is_empty() { "<>".to_owned() } else { format!("({entries})") };
    format!("({{QUERY :commandType 1 :querySource 0 :canSetTag true :targetList {list} :override 0}})")
}

/// A name with a backslash before what the reader of node trees would take for something else.
fn token(name: &str) -> String {
    let mut token = String::new();
    for (at, c) in name.char_indices() {
        if " \n\t(){}\\".contains(c) || at == 0 && (c == '<' || c == '"' || c.is_ascii_digit()) {
            token.push('\\');
        }
        token.push(c);
    }
    token
}
