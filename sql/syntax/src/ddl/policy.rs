//! CREATE, ALTER and DROP POLICY.

use super::{DdlStatement, create};
use crate::access::{RoleName, role_name};
use crate::cursor::Cursor;
use crate::words::PolicyCommand;
use sql_types::Result;
use sqlparser::ast::{Expr, Ident, ObjectName};

#[derive(Clone, Debug)]
pub struct CreatePolicy {
    pub name: Ident,
    pub table: ObjectName,
    pub permissive: bool,
    pub command: PolicyCommand,
    pub terms: PolicyTerms,
}

/// What CREATE and ALTER POLICY have in common; `None`: not said.
#[derive(Clone, Debug, Default)]
pub struct PolicyTerms {
    /// `None` in the list: PUBLIC.
    pub roles: Option<Vec<Option<RoleName>>>,
    pub using: Option<Expr>,
    pub check: Option<Expr>,
}

/// Parses what follows CREATE; `None`: another object is created.
pub(super) fn create(c: &mut Cursor<'_>) -> Result<Option<DdlStatement>> {
    if c.take(&["policy"]) {
        return policy(c).map(|create| Some(DdlStatement::CreatePolicy(create)));
    }
    Ok(None)
}

fn policy(c: &mut Cursor<'_>) -> Result<CreatePolicy> {
    let name = c.ident()?;
    c.expect(&["on"])?;
    let table = c.object_name()?;
    let mut permissive = true;
    if c.take(&["as"]) {
        permissive = c.take(&["permissive"]);
        if !permissive {
            c.expect(&["restrictive"])?;
        }
    }
    let mut command = PolicyCommand::All;
    if c.take(&["for"]) {
        let named = PolicyCommand::ALL.iter().find(|(_, word, _)| c.take(&[word.to_lowercase().as_str()]));
        command = named.map(|(command, ..)| *command).ok_or_else(|| c.error())?;
    }
    Ok(CreatePolicy { name, table, permissive, command, terms: terms(c)? })
}

fn terms(c: &mut Cursor<'_>) -> Result<PolicyTerms> {
    let mut terms = PolicyTerms::default();
    if c.take(&["to"]) {
        terms.roles = Some(c.list(|c| if c.take(&["public"]) { Ok(None) } else { role_name(c).map(Some) })?);
    }
    if c.take(&["using"]) {
        terms.using = Some(create::condition(c)?);
    }
    if c.take(&["with", "check"]) {
        terms.check = Some(create::condition(c)?);
    }
    Ok(terms)
}

/// Parses what follows ALTER; `None`: another object is altered.
pub(super) fn alter(c: &mut Cursor<'_>) -> Result<Option<DdlStatement>> {
    if !c.take(&["policy"]) {
        return Ok(None);
    }
    let name = c.ident()?;
    c.expect(&["on"])?;
    let table = c.object_name()?;
    let rename = if c.take(&["rename", "to"]) { Some(c.ident()?) } else { None };
    Ok(Some(DdlStatement::AlterPolicy { name, table, rename, terms: terms(c)? }))
}

/// Parses what follows DROP; `None`: another object is dropped.
pub(super) fn drop(c: &mut Cursor<'_>) -> Result<Option<DdlStatement>> {
    if c.take(&["policy"]) {
        let if_exists = c.take(&["if", "exists"]);
        let name = c.ident()?;
        c.expect(&["on"])?;
        let table = c.object_name()?;
        c.cascade();
        return Ok(Some(DdlStatement::DropPolicy { name, table, if_exists }));
    }
    Ok(None)
}
