//! Foreign-data wrappers, servers, and the OPTIONS that they share with foreign tables.

use super::{AlterAction, DdlStatement};
use crate::cursor::Cursor;
use sql_types::{Result, SqlError};

/// CREATE FOREIGN DATA WRAPPER or CREATE SERVER.
#[derive(Clone, Debug, Default)]
pub struct CreateForeign {
    pub name: String,
    pub if_not_exists: bool,
    /// Only a server has a wrapper, a type and a version.
    pub wrapper: Option<String>,
    pub server_type: Option<String>,
    pub version: Option<String>,
    pub options: Vec<OptionChange>,
}

impl CreateForeign {
    pub fn tag(&self) -> &'static str {
        if self.wrapper.is_some() { "CREATE SERVER" } else { "CREATE FOREIGN DATA WRAPPER" }
    }
}

/// `SERVER name [OPTIONS (…)]` of a foreign table.
#[derive(Clone, Debug)]
pub struct ServerClause {
    pub name: String,
    pub options: Vec<OptionChange>,
}

/// An item of OPTIONS, with the option's name and value.
#[derive(Clone, Debug)]
pub enum OptionChange {
    Add(String, String),
    Set(String, String),
    Drop(String),
}

pub(super) fn wrapper(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let name = c.name()?;
    while c.take(&["no", "handler"]) || c.take(&["no", "validator"]) {}
    if matches!(c.word(), Some("handler" | "validator")) {
        return Err(SqlError::not_built("a foreign-data wrapper with a handler or a validator"));
    }
    Ok(DdlStatement::CreateForeign(CreateForeign { name, options: options(c)?, ..Default::default() }))
}

pub(super) fn server(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let (if_not_exists, name) = (c.take(&["if", "not", "exists"]), c.name()?);
    let server_type = c.take(&["type"]).then(|| c.string()).transpose()?;
    let version = (c.take(&["version"]) && !c.take(&["null"])).then(|| c.string()).transpose()?;
    c.expect(&["foreign", "data", "wrapper"])?;
    let (wrapper, options) = (Some(c.name()?), options(c)?);
    Ok(DdlStatement::CreateForeign(CreateForeign {
        name,
        if_not_exists,
        wrapper,
        server_type,
        version,
        options,
    }))
}

/// Reads the options of a new object.
pub(super) fn options(c: &mut Cursor<'_>) -> Result<Vec<OptionChange>> {
    if !c.take(&["options"]) {
        return Ok(vec![]);
    }
    c.list_in_parentheses(|c| Ok(OptionChange::Add(c.label()?, c.string()?)))
}

pub(super) fn action(c: &mut Cursor<'_>) -> Result<AlterAction> {
    if matches!(c.word(), Some("handler" | "validator" | "no" | "version")) {
        return Err(SqlError::not_built("changing a handler, a validator or a server's version"));
    }
    c.expect(&["options"])?;
    c.list_in_parentheses(option_change).map(AlterAction::ForeignOptions)
}

fn option_change(c: &mut Cursor<'_>) -> Result<OptionChange> {
    if c.take(&["drop"]) {
        return c.label().map(OptionChange::Drop);
    }
    let change = if !c.take(&["add"]) && c.take(&["set"]) { OptionChange::Set } else { OptionChange::Add };
    Ok(change(c.label()?, c.string()?))
}
