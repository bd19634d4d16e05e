//! What the crate does not read of indexes and foreign keys. It goes as marks (see `rewrite`) into names.
//!
//! | written | read as |
//! |---|---|
//! | `create index on only t` | `create index on ⟨only⟩.t` |
//! | `references t on delete set null (a, b)` | `references ⟨a⟩.⟨b⟩.t on delete set null` |
//! | `a int constraint c unique nulls not distinct` | `a int constraint ⟨c⟩ unique` |

use super::errors::syntax;
use super::lexer::offset_of;
use super::rewrite::{is_paren, mark, mark_of, word_at};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::{Ident, ObjectName};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan, Word};

/// The marks before the name of a table, and the name without them.
pub fn unmarked(name: &ObjectName) -> (Vec<&str>, ObjectName) {
    let marks: Vec<&str> = name.0.iter().map_while(|part| mark_of(part.as_ident()?)).collect();
    let rest = ObjectName(name.0[marks.len()..].to_vec());
    (marks, rest)
}

/// The name of a column's UNIQUE, and whether that says NULLS NOT DISTINCT.
pub fn unique_name(name: Option<&Ident>) -> (Option<Ident>, bool) {
    match name.and_then(mark_of) {
        Some(own) => ((!own.is_empty()).then(|| Ident::with_quote('"', own)), true),
        None => (name.cloned(), false),
    }
}

pub(super) fn take(text: &str, tokens: &mut Vec<TokenWithSpan>, end: usize) -> Result<()> {
    if !matches!(word_at(tokens, 0), "create" | "alter") || word_at(tokens, 1) == "schema" {
        return Ok(());
    }
    let makes_index = word_at(tokens, 0) == "create" && (1..3).any(|at| word_at(tokens, at) == "index");
    let mut at = 0;
    while at < tokens.len() {
        let word = |n: usize| word_at(tokens, at + n);
        match (word(0), word(1), word(2), word(3)) {
            ("on", "only", ..) if makes_index => {
                tokens.remove(at + 1);
                put_before(tokens, at + 1, &["only".to_owned()]);
            }
            ("on", "update", "set", action @ ("null" | "default")) if is_paren(tokens, at + 4) => {
                let action = action.to_uppercase();
                let message =
                    format!("a column list with SET {action} is only supported for ON DELETE actions");
                let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message);
                return Err(offset_of(tokens[at].span).into_iter().fold(error, SqlError::at));
            }
            ("on", "delete", "set", "null" | "default") if is_paren(tokens, at + 4) => {
                move_columns(tokens, at + 4).map_err(|fault| syntax(text, tokens.get(fault), end))?;
            }
            ("unique", "nulls", "distinct", _) if !is_paren(tokens, at + 3) => {
                drop(tokens.drain(at + 1..at + 3))
            }
            ("unique", "nulls", "not", "distinct") if !is_paren(tokens, at + 4) => mark_unique(tokens, at),
            _ => {}
        }
        at += 1;
    }
    Ok(())
}

/// The error is the place of a token that does not belong in a list of names.
fn move_columns(tokens: &mut Vec<TokenWithSpan>, open: usize) -> Result<(), usize> {
    let references = (0..open).rev().find(|at| word_at(tokens, *at) == "references").ok_or(open)?;
    let mut names = vec![];
    loop {
        let at = open + 1 + 2 * names.len();
        let token = |at: usize| tokens.get(at).map(|found| &found.token);
        let Some(Token::Word(name)) = token(at) else { return Err(at) };
        names.push(name.value.clone());
        match token(at + 1) {
            Some(Token::Comma) => {}
            Some(Token::RParen) => break,
            _ => return Err(at + 1),
        }
    }
    tokens.drain(open..=open + 2 * names.len());
    put_before(tokens, references + 1, &names);
    Ok(())
}

fn mark_unique(tokens: &mut Vec<TokenWithSpan>, unique: usize) {
    tokens.drain(unique + 1..unique + 4);
    let is_named = unique > 1 && word_at(tokens, unique - 2) == "constraint";
    let before = tokens[unique - 1].clone();
    match before.token {
        Token::Word(name) if is_named => tokens[unique - 1] = mark(&name.value, before.span),
        _ => {
            let span = tokens[unique].span;
            let word = Word { value: "constraint".into(), quote_style: None, keyword: Keyword::CONSTRAINT };
            tokens.splice(unique..unique, [TokenWithSpan::new(Token::Word(word), span), mark("", span)]);
        }
    }
}

fn put_before(tokens: &mut Vec<TokenWithSpan>, name: usize, marks: &[String]) {
    let Some(span) = tokens.get(name).map(|token| token.span) else { return };
    let marks = marks.iter().flat_map(|text| [mark(text, span), TokenWithSpan::new(Token::Period, span)]);
    tokens.splice(name..name, marks);
}
