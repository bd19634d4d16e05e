//! The tablespace of an index, which `sqlparser` cannot parse, encoded as a marker (see `rewrite`). Runs after `keys`.
//!
//! | written | read as |
//! |---|---|
//! | `create index on t (a) tablespace s` | `create index on ⟨TABLESPACE s⟩.t (a)` |
//! | `unique (a) using index tablespace s` | `unique (a) include (⟨TABLESPACE s⟩)` |

use super::keys::{is_closed, put_before};
use super::rewrite::{MARK, is_paren, keyword, mark, mark_of, word_at};
use sql_types::{Result, SqlError};
use sqlparser::ast::{Ident, ObjectName};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

const PREFIX: &str = "TABLESPACE ";

/// The tablespace of CREATE INDEX, from the name of its table.
pub fn of_index(table: &ObjectName) -> Option<&str> {
    table.0.iter().find_map(|part| named_by(part.as_ident()?))
}

/// The tablespace of a constraint's index, from its INCLUDE.
pub fn of_key(included: &[Ident]) -> Option<&str> {
    included.iter().find_map(named_by)
}

/// The tablespace that a name is the marker of.
pub fn named_by(name: &Ident) -> Option<&str> {
    mark_of(name)?.strip_prefix(PREFIX)
}

/// The inverse of `named_by`.
pub fn marker(tablespace: &str) -> Ident {
    Ident { value: format!("{PREFIX}{tablespace}"), quote_style: Some(MARK), span: Span::empty() }
}

pub(super) fn take(tokens: &mut Vec<TokenWithSpan>) -> Result<()> {
    let kind =
        (1..5).map(|at| word_at(tokens, at)).find(|word| matches!(*word, "table" | "index" | "schema"));
    match (word_at(tokens, 0), kind) {
        ("create", Some("index")) => take_of_index(tokens),
        ("create" | "alter", Some("table")) => return take_of_keys(tokens),
        _ => {}
    }
    Ok(())
}

fn take_of_index(tokens: &mut Vec<TokenWithSpan>) {
    let find = |word: &str| (0..tokens.len()).find(|at| word_at(tokens, *at) == word);
    let end = find("where").unwrap_or(tokens.len());
    let (Some(on), Some(at)) = (find("on"), end.checked_sub(2)) else { return };
    // Elsewhere the word is a name.
    let is_clause = at > on
        && word_at(tokens, at) == "tablespace"
        && (is_closed(tokens, at) || word_at(tokens, at - 1) == "distinct");
    if let Some(name) = name_at(tokens, at + 1).filter(|_| is_clause) {
        tokens.drain(at..end);
        put_before(tokens, on + 1, &[format!("{PREFIX}{name}")]);
    }
}

fn take_of_keys(tokens: &mut Vec<TokenWithSpan>) -> Result<()> {
    let mut at = 0;
    while at < tokens.len() {
        let is_clause = (0..3).map(|n| word_at(tokens, at + n)).eq(["using", "index", "tablespace"]);
        match is_clause.then(|| name_at(tokens, at + 3)).flatten() {
            Some(name) if is_closed(tokens, at) => move_to_include(tokens, at, &name),
            // Tools write this for every key.
            Some(name) if name == "pg_default" => drop(tokens.drain(at..at + 4)),
            Some(_) => {
                return Err(SqlError::not_built("USING INDEX TABLESPACE behind the key of a single column")
                    .with_hint("Write the key as a constraint of the table."));
            }
            None => {}
        }
        at += 1;
    }
    Ok(())
}

/// The clause begins at `using`, behind a list in parentheses.
fn move_to_include(tokens: &mut Vec<TokenWithSpan>, using: usize, name: &str) {
    let span = tokens[using].span;
    let plain = |token| TokenWithSpan::new(token, span);
    // INCLUDE has no parentheses inside.
    let open = (1..using).rev().find(|at| is_paren(tokens, *at));
    let has_include =
        open.is_some_and(|at| word_at(tokens, at - 1) == "include" && is_closed(tokens, at - 1));
    let mut list = match has_include {
        true => vec![plain(Token::Comma)],
        false => vec![plain(Token::RParen), keyword("include", Keyword::INCLUDE, span), plain(Token::LParen)],
    };
    list.extend([mark(&format!("{PREFIX}{name}"), span), plain(Token::RParen)]);
    tokens.splice(using - 1..using + 4, list);
}

fn name_at(tokens: &[TokenWithSpan], at: usize) -> Option<String> {
    match &tokens.get(at)?.token {
        Token::Word(name) => Some(name.value.clone()),
        _ => None,
    }
}
