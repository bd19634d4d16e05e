//! `TABLESPACE name` in CREATE TABLE and CREATE INDEX, also for the index of a key: all rows are stored in one tablespace,
//! `pg_default`.

use super::rewrite::word_at;
use sql_types::{Result, SqlError, SqlState};
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// Takes the clauses out. 42704 for a tablespace that does not exist.
pub(super) fn take(tokens: &mut Vec<TokenWithSpan>) -> Result<()> {
    let makes_storage = (1..5).any(|at| matches!(word_at(tokens, at), "table" | "index"));
    if word_at(tokens, 0) != "create" || !makes_storage {
        return Ok(());
    }
    let (mut at, mut depth) = (0, 0_usize);
    while at < tokens.len() {
        match tokens[at].token {
            Token::LParen => depth += 1,
            Token::RParen => depth = depth.saturating_sub(1),
            _ => {}
        }
        let before = |back: usize| at.checked_sub(back).map_or("", |at| word_at(tokens, at));
        match (depth, word_at(tokens, at)) {
            // A query follows.
            (0, "as") => return Ok(()),
            // Elsewhere it is a name.
            (0, "tablespace") if closes(tokens, at) || matches!(before(1), "rows" | "drop") => {
                check(tokens, at + 1)?;
                tokens.drain(at..at + 2);
            }
            (1, "tablespace") if (before(2), before(1)) == ("using", "index") => {
                check(tokens, at + 1)?;
                tokens.drain(at - 2..at + 2);
                at -= 2;
            }
            _ => at += 1,
        }
    }
    Ok(())
}

/// Whether a parenthesis closes before the place: what follows is not a name.
fn closes(tokens: &[TokenWithSpan], at: usize) -> bool {
    at > 0 && tokens[at - 1].token == Token::RParen
}

fn check(tokens: &[TokenWithSpan], at: usize) -> Result<()> {
    match tokens.get(at).map(|token| &token.token) {
        Some(Token::Word(name)) => check_tablespace(&name.value),
        _ => Err(SqlError::new(SqlState::SYNTAX_ERROR, "syntax error at end of input")),
    }
}

/// Whether a table may lie in a tablespace of that name.
pub(super) fn check_tablespace(name: &str) -> Result<()> {
    match name {
        "pg_default" => Ok(()),
        "pg_global" => {
            let message = "only shared relations can be placed in pg_global tablespace";
            Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message))
        }
        _ => {
            let message = format!("tablespace \"{name}\" does not exist");
            Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message))
        }
    }
}
