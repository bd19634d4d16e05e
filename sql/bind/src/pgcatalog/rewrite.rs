//! `pg_rewrite`: the rule of each view.
//!
//! `ev_action` is a node tree in PostgreSQL's text format with only the target list filled in. Clients such as PostgREST read it
//! to learn which column of a table is behind each column of a view.

use super::CatalogCx;
use super::depend::{rule_of, with_rules};
use super::views::bound_view;
use crate::catalog::ViewDescriptor;
use crate::catalog::builtin::Row;
use crate::catalog::builtin::value::{flag, letter, name, oid};
use crate::{Oid, Result};

pub(super) fn rows(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let rule = |view: &ViewDescriptor| {
        let place = [oid(rule_of(view.oid)), name("_RETURN"), oid(view.oid)];
        [&place[..], &[letter('1'), letter('O'), flag(true), name("<>"), name(action(cx, view))]].concat()
    };
    Ok(with_rules(cx).iter().map(rule).collect())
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
