//! What the crate does not read of indexes and foreign keys. It goes as marks (see `rewrite`) before the name of a table.
//!
//! | written | read as |
//! |---|---|
//! | `create index on only t` | `create index on ⟨only⟩.t` |
//! | `references t on delete set null (a, b)` | `references ⟨a⟩.⟨b⟩.t on delete set null` |

use super::lexer::offset_of;
use super::rewrite::{is_paren, mark, mark_of, word_at};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// The marks before the name of a table, and the name without them.
pub fn unmarked(name: &ObjectName) -> (Vec<&str>, ObjectName) {
    let marks: Vec<&str> = name.0.iter().map_while(|part| mark_of(part.as_ident()?)).collect();
    let rest = ObjectName(name.0[marks.len()..].to_vec());
    (marks, rest)
}

pub(super) fn take(tokens: &mut Vec<TokenWithSpan>) -> Result<()> {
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
                move_columns(tokens, at + 4)
            }
            _ => {}
        }
        at += 1;
    }
    Ok(())
}

/// What is no list of names stays, as a fault.
fn move_columns(tokens: &mut Vec<TokenWithSpan>, open: usize) {
    let Some(references) = (0..open).rev().find(|at| word_at(tokens, *at) == "references") else { return };
    let mut names = vec![];
    loop {
        let at = open + 1 + 2 * names.len();
        let Some([name, next]) = tokens.get(at..at + 2) else { return };
        let Token::Word(name) = &name.token else { return };
        names.push(name.value.clone());
        match next.token {
            Token::Comma => {}
            Token::RParen => break,
            _ => return,
        }
    }
    tokens.drain(open..=open + 2 * names.len());
    put_before(tokens, references + 1, &names);
}

fn put_before(tokens: &mut Vec<TokenWithSpan>, name: usize, marks: &[String]) {
    let Some(span) = tokens.get(name).map(|token| token.span) else { return };
    let marks = marks.iter().flat_map(|text| [mark(text, span), TokenWithSpan::new(Token::Period, span)]);
    tokens.splice(name..name, marks);
}
