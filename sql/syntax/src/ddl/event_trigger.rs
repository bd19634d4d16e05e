//! CREATE EVENT TRIGGER, and the action that only ALTER EVENT TRIGGER has.

use super::{AlterAction, DdlStatement, Triggers};
use crate::cursor::Cursor;
use crate::words::Fires;
use sql_types::Result;
use sqlparser::ast::{Ident, ObjectName};
use sqlparser::tokenizer::Token;

#[derive(Clone, Debug)]
pub struct CreateEventTrigger {
    pub name: Ident,
    pub event: String,
    /// `WHEN variable IN (values) AND …`.
    pub filters: Vec<(String, Vec<String>)>,
    pub function: ObjectName,
}

/// Parses what follows CREATE EVENT TRIGGER.
pub(super) fn create(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let name = c.ident()?;
    c.expect(&["on"])?;
    let (event, mut filters) = (c.label()?, vec![]);
    while c.take(&[if filters.is_empty() { "when" } else { "and" }]) {
        let variable = c.name()?;
        c.expect(&["in"])?;
        filters.push((variable, c.list_in_parentheses(Cursor::string)?));
    }
    c.expect(&["execute"])?;
    if !c.take(&["procedure"]) {
        c.expect(&["function"])?;
    }
    let function = c.object_name()?;
    c.expect_token(&Token::LParen)?;
    c.expect_token(&Token::RParen)?;
    Ok(DdlStatement::CreateEventTrigger(CreateEventTrigger { name, event, filters, function }))
}

/// `DISABLE` or `ENABLE [REPLICA | ALWAYS]`.
pub(super) fn action(c: &mut Cursor<'_>) -> Result<AlterAction> {
    let all: [(&[&str], _); 4] = [
        (&["disable"], None),
        (&["enable", "replica"], Some(Fires::Replica)),
        (&["enable", "always"], Some(Fires::Always)),
        (&["enable"], Some(Fires::Origin)),
    ];
    let (_, fires) = all.into_iter().find(|(words, _)| c.take(words)).ok_or_else(|| c.error())?;
    Ok(AlterAction::Triggers { fires, which: Triggers::User })
}
