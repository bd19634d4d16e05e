//! CREATE CAST and DROP CAST.

use super::function::routine_name;
use super::{DdlStatement, RoutineName};
use crate::cursor::Cursor;
use sql_types::Result;
use sqlparser::ast::DataType;
use sqlparser::tokenizer::Token;

#[derive(Clone, Debug)]
pub struct CreateCast {
    pub source: DataType,
    pub target: DataType,
    pub method: CastBy,
    /// PostgreSQL's code: e, a or i.
    pub context: char,
}

#[derive(Clone, Debug)]
pub enum CastBy {
    Function(RoutineName),
    InOut,
    /// WITHOUT FUNCTION.
    Nothing,
}

/// Parses what follows CREATE; `None`: another object is created.
pub(super) fn create(c: &mut Cursor<'_>) -> Result<Option<DdlStatement>> {
    if !c.take(&["cast"]) {
        return Ok(None);
    }
    let (source, target) = types(c)?;
    let method = if c.take(&["without", "function"]) {
        CastBy::Nothing
    } else if c.take(&["with", "inout"]) {
        CastBy::InOut
    } else {
        c.expect(&["with", "function"])?;
        CastBy::Function(routine_name(c)?)
    };
    let context = if c.take(&["as", "assignment"]) {
        'a'
    } else if c.take(&["as", "implicit"]) {
        'i'
    } else {
        'e'
    };
    Ok(Some(DdlStatement::CreateCast(CreateCast { source, target, method, context })))
}

/// Parses what follows DROP; `None`: another object is dropped.
pub(super) fn drop(c: &mut Cursor<'_>) -> Result<Option<DdlStatement>> {
    if !c.take(&["cast"]) {
        return Ok(None);
    }
    let if_exists = c.take(&["if", "exists"]);
    let (source, target) = types(c)?;
    Ok(Some(DdlStatement::DropCast { source, target, if_exists, cascade: c.cascade() }))
}

/// `(source AS target)`.
pub(super) fn types(c: &mut Cursor<'_>) -> Result<(DataType, DataType)> {
    c.expect_token(&Token::LParen)?;
    let source = c.part(|p| p.parse_data_type())?;
    c.expect(&["as"])?;
    let target = c.part(|p| p.parse_data_type())?;
    c.expect_token(&Token::RParen)?;
    Ok((source, target))
}
