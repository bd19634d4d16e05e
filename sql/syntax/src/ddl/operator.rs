//! CREATE, ALTER and DROP OPERATOR.

use super::alter::shared;
use super::{AlterAction, DdlStatement, Parameters, parameters};
use crate::cursor::Cursor;
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::{DataType, Ident};
use sqlparser::tokenizer::Token;

#[derive(Clone, Debug)]
pub struct OperatorName {
    pub schema: Option<Ident>,
    pub symbol: String,
}

#[derive(Clone, Debug)]
pub struct OperatorSignature {
    pub name: OperatorName,
    /// `None`: a prefix operator.
    pub left: Option<DataType>,
    pub right: DataType,
}

#[derive(Clone, Debug)]
pub enum OperatorStatement {
    Create(OperatorName, Parameters),
    /// OWNER TO and SET SCHEMA.
    Alter(OperatorSignature, AlterAction),
    Set(OperatorSignature, Parameters),
    Drop {
        operators: Vec<OperatorSignature>,
        if_exists: bool,
        cascade: bool,
    },
}

/// `+` or `schema.+`.
pub(super) fn name(c: &mut Cursor<'_>) -> Result<OperatorName> {
    let schema = matches!(c.peek(), Some(Token::Word(_))).then(|| c.ident()).transpose()?;
    if schema.is_some() {
        c.expect_token(&Token::Period)?;
    }
    let symbol = c.peek().map(Token::to_string).unwrap_or_default();
    if symbol.is_empty()
        || symbol == "=>"
        || !symbol.bytes().all(|b| crate::lexer::OPERATOR_CHARS.contains(&b))
    {
        return Err(c.error());
    }
    c.at += 1;
    Ok(OperatorName { schema, symbol })
}

/// A name as the value of a parameter, where it may stand in `OPERATOR(…)` or in quotes.
pub(super) fn as_value(c: &mut Cursor<'_>) -> Result<OperatorName> {
    if let Ok(symbol) = c.string() {
        return Ok(OperatorName { schema: None, symbol });
    }
    if !c.take(&["operator"]) {
        return name(c);
    }
    c.expect_token(&Token::LParen)?;
    let name = name(c)?;
    c.expect_token(&Token::RParen).map(|()| name)
}

pub(super) fn signature(c: &mut Cursor<'_>) -> Result<OperatorSignature> {
    let name = name(c)?;
    let operand =
        |c: &mut Cursor<'_>| (!c.take(&["none"])).then(|| c.part(|p| p.parse_data_type())).transpose();
    c.expect_token(&Token::LParen)?;
    let left = operand(c)?;
    if left.is_some() && c.peek() == Some(&Token::RParen) {
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, "missing argument")
            .with_hint("Use NONE to denote the missing argument of a unary operator.")
            .at(c.offset()));
    }
    c.expect_token(&Token::Comma)?;
    let postfix = || SqlError::new(SqlState::SYNTAX_ERROR, "postfix operators are not supported");
    let right = operand(c)?.ok_or_else(postfix)?;
    c.expect_token(&Token::RParen)?;
    Ok(OperatorSignature { name, left, right })
}

/// Parses what follows CREATE OPERATOR.
pub(super) fn create(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    Ok(DdlStatement::Operator(Box::new(OperatorStatement::Create(name(c)?, parameters::list(c)?))))
}

pub(super) fn alter(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let operator = signature(c)?;
    let statement = match if c.word() == Some("rename") { None } else { shared(c)? } {
        Some(action) => OperatorStatement::Alter(operator, action),
        None => OperatorStatement::Set(operator, c.expect(&["set"]).and_then(|()| parameters::list(c))?),
    };
    Ok(DdlStatement::Operator(Box::new(statement)))
}

pub(super) fn drop(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let (if_exists, operators) = (c.take(&["if", "exists"]), c.list(signature)?);
    Ok(DdlStatement::Operator(Box::new(OperatorStatement::Drop {
        operators,
        if_exists,
        cascade: c.cascade(),
    })))
}
