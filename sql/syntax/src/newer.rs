//! Clauses that came after PostgreSQL 15, in a form that `sqlparser` reads (see `rewrite`).
//!
//! | written | read as |
//! |---|---|
//! | `a at local` | `a at time zone pg_catalog.current_setting('TimeZone', false)` |
//! | `returning with (old as o, new as n) a` | `returning ⟨old⟩ as o, ⟨new⟩ as n, a` |

use super::conflict::closing;
use super::ddl::ColumnHint;
use super::keywords::{self, KeywordClass};
use super::lexer::{self, offset_of};
use super::rewrite::{keyword, mark, word_at};
use sql_types::{SqlError, SqlState};
use sqlparser::ast::ColumnOption;
use sqlparser::keywords::Keyword;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Token, TokenWithSpan};
use std::ops::Range;

/// Unless an operand precedes them, the two words are a name and its alias.
pub(super) fn is_at_local(tokens: &[TokenWithSpan], at: usize) -> bool {
    if at == 0 || (word_at(tokens, at), word_at(tokens, at + 1)) != ("at", "local") {
        return false;
    }
    let word = word_at(tokens, at - 1);
    let ends_distinct_on = |start: usize| {
        (word_at(tokens, start), word_at(tokens, start + 1)) == ("distinct", "on")
            && closing(tokens, start + 2) == Some(at - 1)
    };
    if word_at(tokens, at + 2) == "set" || (0..at).any(ends_distinct_on) {
        return false;
    }
    match tokens[at - 1].token {
        Token::RParen | Token::RBracket | Token::SingleQuotedString(_) | Token::Placeholder(_) => true,
        Token::Word(_) if word == "end" || word.starts_with("current_") || word.starts_with("localtime") => {
            true
        }
        Token::Word(_) => {
            !matches!(keywords::class(word), Some(KeywordClass::Reserved | KeywordClass::FunctionOrType))
        }
        _ => false,
    }
}

pub(super) fn rewrite_at_local(tokens: &mut Vec<TokenWithSpan>, at: usize) {
    let span = tokens[at + 1].span;
    let token = |token| TokenWithSpan::new(token, span);
    let zone = [
        keyword("time", Keyword::TIME, span),
        keyword("zone", Keyword::ZONE, span),
        keyword("pg_catalog", Keyword::NoKeyword, span),
        token(Token::Period),
        keyword("current_setting", Keyword::NoKeyword, span),
        token(Token::LParen),
        token(Token::SingleQuotedString("TimeZone".to_owned())),
        token(Token::Comma),
        keyword("false", Keyword::FALSE, span),
        token(Token::RParen),
    ];
    tokens.splice(at + 1..at + 2, zone);
}

/// Reads NOT NULL NO INHERIT, STORAGE or COMPRESSION in a column's definition, and keeps its tokens.
pub(super) fn column_option(parser: &mut Parser<'_>) -> Option<ColumnOption> {
    let tokens = parser.peek_tokens_with_location::<4>();
    let length = match [0, 1, 2, 3].map(|at| word_at(&tokens, at)) {
        ["not", "null", "no", "inherit"] => 4,
        ["storage" | "compression", value, ..] if !value.is_empty() => 2,
        _ => return None,
    };
    Some(ColumnOption::DialectSpecific((0..length).map(|_| parser.next_token().token).collect()))
}

pub fn is_not_null(option: &ColumnOption) -> bool {
    matches!(option, ColumnOption::NotNull)
        || matches!(option, ColumnOption::DialectSpecific(tokens) if tokens.len() == 4)
}

pub fn column_hint(option: &ColumnOption) -> Option<ColumnHint> {
    let ColumnOption::DialectSpecific(tokens) = option else { return None };
    let [Token::Word(kind), Token::Word(value)] = &tokens[..] else { return None };
    let hint = if kind.value == "storage" { ColumnHint::Storage } else { ColumnHint::Compression };
    Some(hint(value.value.clone()))
}

/// A malformed list stays, to cause a syntax error.
pub(super) fn rewrite_row_aliases(tokens: &mut Vec<TokenWithSpan>, with: usize) {
    let mut items = vec![];
    let mut at = with + 2;
    while let (row @ ("old" | "new"), "as", Some([word, alias, end])) =
        (word_at(tokens, at), word_at(tokens, at + 1), tokens.get(at + 1..at + 4))
    {
        items.extend([
            mark(row, tokens[at].span),
            word.clone(),
            alias.clone(),
            TokenWithSpan::new(Token::Comma, end.span),
        ]);
        at += 4;
        match end.token {
            Token::Comma => {}
            Token::RParen => {
                tokens.splice(with..at, items);
                return;
            }
            _ => return,
        }
    }
}

/// Turns the syntax error of the statement at `range` into 0A000 if it is at a newer form that is not supported.
#[cold]
pub(super) fn explained(error: SqlError, text: &str, range: Range<usize>) -> SqlError {
    let Some(offset) = error.fields().at.filter(|_| error.code() == SqlState::SYNTAX_ERROR) else {
        return error;
    };
    let tokens = lexer::tokens(text.get(range.clone()).unwrap_or_default()).unwrap_or_default();
    let at =
        tokens.partition_point(|it| offset_of(it.span).is_some_and(|start| range.start + start < offset));
    let word = |at: usize| word_at(&tokens, at);
    let what = match (word(at), word(at + 1)) {
        ("indent", _) | ("no", "indent") if (0..at).any(|at| word(at) == "xmlserialize") => {
            "INDENT in XMLSERIALIZE"
        }
        _ => return error,
    };
    SqlError::not_built(what).at(offset)
}
