//! From a body's text to its `program`, in one pass.
//!
//! - `compiler`: the instructions so far, and the names in scope. `fragments`: where an SQL fragment ends.
//! - `blocks`, with declarations and handlers. `control`: conditions, loops, EXIT and RETURN. `cursors`. `steps`: the rest.

mod blocks;
mod compiler;
mod control;
mod cursors;
mod fragments;
pub mod program;
mod steps;

use crate::Cursor;
use crate::lexer::tokens;
use crate::words::FunctionLanguage;
use compiler::Compiler;
use program::{Command, Failure, Fragment, Header, Op, Program, QuerySource, ReturnKind, SourceLocation};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::tokenizer::Token;
use std::sync::Arc;

/// Reads the body of a function or of DO. Fails where PostgreSQL would, as far as the text shows.
pub fn parse_function(language: FunctionLanguage, body: &str, header: &Header<'_>) -> Result<Program> {
    let text: Arc<str> = body.into();
    let tokens = tokens(&text)?;
    let mut compiler = Compiler::new(Cursor::new(&text, &tokens, text.len()), header);
    match language {
        FunctionLanguage::PlPgSql => plpgsql(&mut compiler)?,
        FunctionLanguage::Sql => sql(&mut compiler, body)?,
        FunctionLanguage::Internal => return Err(SqlError::internal("an internal function has no body")),
    }
    Ok(compiler.program)
}

fn plpgsql(compiler: &mut Compiler<'_>) -> Result<()> {
    compiler.options()?;
    let label = compiler.label()?;
    compiler.block(label)?;
    compiler.c.take_token(&Token::SemiColon);
    compiler.c.finish()?;
    compiler.place = SourceLocation::Function;
    compiler.emit(match compiler.gives {
        ReturnKind::Value => Op::Fail(Failure::NoReturn("function")),
        ReturnKind::Trigger => Op::Fail(Failure::NoReturn("trigger procedure")),
        _ => Op::Return,
    });
    Ok(())
}

/// A body in SQL: its statements by number, the last of which gives the result.
fn sql(compiler: &mut Compiler<'_>, body: &str) -> Result<()> {
    compiler.program.is_sql = true;
    let statements = crate::parse(body)?;
    let returns_value = !matches!(compiler.gives, ReturnKind::Void | ReturnKind::Procedure);
    for (number, statement) in (1..).zip(&statements) {
        compiler.place = SourceLocation::Statement(number);
        let fragment = compiler.statement(&statement.text[statement.range.clone()])?;
        compiler.emit(Op::Command(match compiler.gives {
            _ if number as usize != statements.len() || !returns_value => Command::Perform(fragment),
            ReturnKind::Set | ReturnKind::SetOfOuts => Command::ReturnRows(QuerySource::Query(fragment)),
            _ => Command::ReturnRow(fragment),
        }));
    }
    compiler.emit(Op::Return);
    Ok(())
}

/// The expression of a body that is only `BEGIN RETURN expression; END`.
pub fn only_value(text: &str) -> Result<Option<Fragment>> {
    let text: Arc<str> = text.into();
    let tokens = tokens(&text)?;
    let mut c = Cursor::new(&text, &tokens, text.len());
    if !c.take(&["begin", "return"]) {
        return Ok(None);
    }
    let value = fragments::whole(&mut c, &[])?;
    let ends = c.take_token(&Token::SemiColon) && c.take(&["end"]);
    c.take_token(&Token::SemiColon);
    Ok((ends && c.at_end() && !value.is_empty()).then(|| value.into()))
}

/// The code of a condition by its name, or by its five characters.
pub fn state_of(condition: &str) -> Result<SqlState> {
    SqlState::named(condition).next().or_else(|| SqlState::of_user(condition)).ok_or_else(|| {
        SqlError::new(SqlState::UNDEFINED_OBJECT, format!("unrecognized exception condition \"{condition}\""))
    })
}

fn wrong(message: impl Into<String>, at: usize) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, message).at(at)
}
