//! CREATE, ALTER and DROP STATISTICS.

use super::DdlStatement;
use crate::access::{RoleName, role_name};
use crate::cursor::Cursor;
use sql_types::Result;
use sqlparser::ast::{Expr, Ident, ObjectName};
use sqlparser::tokenizer::Token;

#[derive(Clone, Debug)]
pub struct CreateStatistics {
    pub name: Option<ObjectName>,
    pub if_not_exists: bool,
    pub kinds: Vec<Ident>,
    pub columns: Vec<Expr>,
    pub table: ObjectName,
}

#[derive(Clone, Debug)]
pub enum StatisticsChange {
    Owner(RoleName),
    Name(Ident),
    Schema(Ident),
    Target(i64),
}

/// Parses what follows CREATE STATISTICS.
pub(super) fn create(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let if_not_exists = c.take(&["if", "not", "exists"]);
    let is_unnamed = !if_not_exists && (c.word() == Some("on") || c.peek() == Some(&Token::LParen));
    let name = if is_unnamed { None } else { Some(c.object_name()?) };
    let mut kinds = vec![];
    if c.take_token(&Token::LParen) {
        kinds = c.list(Cursor::ident)?;
        c.expect_token(&Token::RParen)?;
    }
    c.expect(&["on"])?;
    let columns = c.list(|c| c.part(|p| p.parse_expr()))?;
    c.expect(&["from"])?;
    Ok(DdlStatement::CreateStatistics(CreateStatistics {
        name,
        if_not_exists,
        kinds,
        columns,
        table: c.object_name()?,
    }))
}

/// Parses what follows ALTER STATISTICS.
pub(super) fn alter(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let if_exists = c.take(&["if", "exists"]);
    let name = c.object_name()?;
    let change = match () {
        () if !if_exists && c.take(&["owner", "to"]) => StatisticsChange::Owner(role_name(c)?),
        () if !if_exists && c.take(&["rename", "to"]) => StatisticsChange::Name(c.ident()?),
        () if !if_exists && c.take(&["set", "schema"]) => StatisticsChange::Schema(c.ident()?),
        () => {
            c.expect(&["set", "statistics"])?;
            StatisticsChange::Target(if c.take(&["default"]) {
                -1
            } else {
                c.integer()?.ok_or_else(|| c.error())?
            })
        }
    };
    Ok(DdlStatement::AlterStatistics { name, if_exists, change })
}

/// Parses what follows DROP STATISTICS.
pub(super) fn drop(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let if_exists = c.take(&["if", "exists"]);
    let names = c.list(Cursor::object_name)?;
    c.cascade();
    Ok(DdlStatement::DropStatistics { names, if_exists })
}
