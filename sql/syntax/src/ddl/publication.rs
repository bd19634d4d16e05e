//! CREATE PUBLICATION, and the actions that only ALTER PUBLICATION has.

use super::{AlterAction, DdlStatement, create::condition, options};
use crate::cursor::Cursor;
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::{Expr, Ident, ObjectName};
use sqlparser::tokenizer::Token;

#[derive(Clone, Debug)]
pub struct CreatePublication {
    pub name: Ident,
    pub all_tables: bool,
    pub objects: PublicationObjects,
    pub options: Vec<(String, String)>,
}

#[derive(Clone, Debug, Default)]
pub struct PublicationObjects {
    pub tables: Vec<PublicationTable>,
    /// `None` stands for CURRENT_SCHEMA.
    pub schemas: Vec<Option<Ident>>,
}

#[derive(Clone, Debug)]
pub struct PublicationTable {
    pub name: ObjectName,
    pub only: bool,
    pub columns: Option<Vec<Ident>>,
    pub filter: Option<Expr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublicationChange {
    Add,
    Set,
    Drop,
}

/// Parses what follows CREATE PUBLICATION.
pub(super) fn create(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let name = c.ident()?;
    let all_tables = c.take(&["for", "all", "tables"]);
    let objects = if !all_tables && c.take(&["for"]) { objects(c)? } else { PublicationObjects::default() };
    let options = if c.take(&["with"]) { options(c)? } else { vec![] };
    Ok(DdlStatement::CreatePublication(CreatePublication { name, all_tables, objects, options }))
}

pub(super) fn action(c: &mut Cursor<'_>) -> Result<AlterAction> {
    let all =
        [("add", PublicationChange::Add), ("set", PublicationChange::Set), ("drop", PublicationChange::Drop)];
    let (_, change) = all.into_iter().find(|(word, _)| c.take(&[*word])).ok_or_else(|| c.error())?;
    if change == PublicationChange::Set && c.peek() == Some(&Token::LParen) {
        return options(c).map(AlterAction::SetOptions);
    }
    Ok(AlterAction::Publish(change, objects(c)?))
}

/// An item without TABLE or TABLES IN SCHEMA is of the same kind as the one before it.
fn objects(c: &mut Cursor<'_>) -> Result<PublicationObjects> {
    let (mut objects, mut is_schema) = (PublicationObjects::default(), None);
    c.list(|c| {
        if c.take(&["table"]) {
            is_schema = Some(false);
        } else if c.take(&["tables", "in", "schema"]) {
            is_schema = Some(true);
        }
        let item = if c.take(&["current_schema"]) { None } else { Some(table(c)?) };
        match is_schema {
            Some(true) => objects.schemas.push(item.as_ref().map(schema).transpose()?),
            Some(false) => objects.tables.push(item.ok_or_else(|| invalid("invalid table name"))?),
            None => {
                return Err(invalid("invalid publication object list").with_detail(
                    "One of TABLE or TABLES IN SCHEMA must be specified before a standalone table or schema name.",
                ));
            }
        }
        Ok(())
    })?;
    Ok(objects)
}

fn table(c: &mut Cursor<'_>) -> Result<PublicationTable> {
    let only = c.take(&["only"]);
    let is_enclosed = only && c.take_token(&Token::LParen);
    let name = c.object_name()?;
    if is_enclosed {
        c.expect_token(&Token::RParen)?;
    } else if !only {
        c.take_token(&Token::Mul);
    }
    let columns =
        if c.peek() == Some(&Token::LParen) { Some(c.list_in_parentheses(Cursor::ident)?) } else { None };
    let filter = if c.take(&["where"]) { Some(condition(c)?) } else { None };
    Ok(PublicationTable { name, only, columns, filter })
}

fn schema(item: &PublicationTable) -> Result<Ident> {
    let name = match &item.name.0[..] {
        _ if item.filter.is_some() => return Err(invalid("WHERE clause not allowed for schema")),
        _ if item.columns.is_some() => return Err(invalid("column specification not allowed for schema")),
        [name] if !item.only => name.as_ident(),
        _ => None,
    };
    name.cloned().ok_or_else(|| invalid("invalid schema name"))
}

fn invalid(message: &str) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, message)
}
