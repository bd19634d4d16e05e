//! CREATE TABLESPACE, and the TABLESPACE clause of tables.

use super::{DdlStatement, options};
use crate::access::{RoleName, role_name};
use crate::cursor::Cursor;
use sql_types::Result;

#[derive(Clone, Debug)]
pub struct CreateTablespace {
    pub name: String,
    /// `None`: its creator.
    pub owner: Option<RoleName>,
    /// Empty without the clause.
    pub location: String,
    pub options: Vec<(String, String)>,
}

/// `name [OWNER role] [LOCATION 'directory'] [WITH (…)]`.
pub(super) fn create(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let name = c.name()?;
    let owner = if c.take(&["owner"]) { Some(role_name(c)?) } else { None };
    let location = if c.take(&["location"]) { c.string()? } else { String::new() };
    let options = if c.take(&["with"]) { options(c)? } else { vec![] };
    Ok(DdlStatement::CreateTablespace(CreateTablespace { name, owner, location, options }))
}

/// `[TABLESPACE name]`.
pub(super) fn clause(c: &mut Cursor<'_>) -> Result<Option<String>> {
    if c.take(&["tablespace"]) { c.name().map(Some) } else { Ok(None) }
}
