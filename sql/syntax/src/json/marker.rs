//! Finds the calls that have clauses of SQL/JSON, in one pass over the tokens.

use super::is_name;
use crate::keywords::{self, KeywordClass};
use crate::rewrite::{is_paren, mark, word_at};
use sqlparser::tokenizer::{Token, TokenWithSpan, Word};

const MARKER: &str = "sql/json";

pub(crate) fn is_marker(word: &Word) -> bool {
    word.quote_style == Some(crate::rewrite::MARK) && word.value == MARKER
}

/// The tokens with a marker behind the parenthesis of each such call.
pub(crate) fn with_markers(tokens: &[TokenWithSpan]) -> Vec<TokenWithSpan> {
    let mut marked = Vec::with_capacity(tokens.len());
    let mut copied = 0;
    for open in calls_with_clauses(tokens) {
        marked.extend_from_slice(&tokens[copied..=open]);
        marked.push(mark(MARKER, tokens[open + 1].span));
        copied = open + 1;
    }
    marked.extend_from_slice(&tokens[copied..]);
    marked
}

/// The positions of their opening parentheses, ascending.
fn calls_with_clauses(tokens: &[TokenWithSpan]) -> Vec<usize> {
    let Some(first) = (0..tokens.len()).find(|at| is_call(tokens, *at)) else { return vec![] };
    let mut found = vec![];
    // For each open parenthesis or bracket: its position, while it may be that of such a call.
    let mut open: Vec<Option<usize>> = vec![];
    for at in first + 1..tokens.len() {
        match tokens[at].token {
            Token::LParen | Token::LBracket => open.push(is_call(tokens, at - 1).then_some(at)),
            Token::RParen | Token::RBracket => drop(open.pop()),
            _ => found.extend(open.last_mut().and_then(|it| it.take_if(|call| is_clause(tokens, *call, at)))),
        }
    }
    found.sort_unstable();
    found
}

/// Whether the name of a form is called at `at`. A table or an alias may have the same name, and a list behind it.
fn is_call(tokens: &[TokenWithSpan], at: usize) -> bool {
    let is_other_name = |before: usize| {
        tokens[before].token == Token::Period
            || matches!(word_at(tokens, before), "table" | "exists" | "into" | "as")
    };
    is_paren(tokens, at + 1) && is_name(word_at(tokens, at)) && !at.checked_sub(1).is_some_and(is_other_name)
}

/// Whether the token at `at`, directly inside the parenthesis at `open`, cannot be part of ordinary arguments.
fn is_clause(tokens: &[TokenWithSpan], open: usize, at: usize) -> bool {
    let (name, next) = (word_at(tokens, open - 1), word_at(tokens, at + 1));
    match word_at(tokens, at) {
        _ if tokens[at].token == Token::Colon => true,
        _ if tokens[at - 1].token == Token::Period => false,
        "returning" | "on" | "as" | "select" | "table" | "union" | "intersect" | "except" => true,
        "values" => at == open + 1 && is_paren(tokens, at + 1),
        "with" | "without" => next != "time",
        "keep" | "omit" => next == "quotes",
        "format" => next == "json" && ends_operand(tokens, at - 1),
        "value" => name.starts_with("json_object") && ends_operand(tokens, at - 1),
        "columns" => name == "json_table" && is_paren(tokens, at + 1) && ends_operand(tokens, at - 1),
        _ => false,
    }
}

/// Whether an expression may end with this token.
fn ends_operand(tokens: &[TokenWithSpan], at: usize) -> bool {
    match (&tokens[at].token, word_at(tokens, at)) {
        (_, "like" | "ilike" | "between" | "escape" | "by") => false,
        (_, "zone") => at < 2 || word_at(tokens, at - 2) != "at",
        (_, "null" | "true" | "false" | "end" | "user" | "session_user") => true,
        (Token::Word(_), word) => {
            word.starts_with("current_")
                || word.starts_with("localtime")
                || keywords::class(word) != Some(KeywordClass::Reserved)
        }
        (token, _) => matches!(
            token,
            Token::RParen
                | Token::RBracket
                | Token::Number(..)
                | Token::Placeholder(_)
                | Token::SingleQuotedString(_)
                | Token::NationalStringLiteral(_)
                | Token::HexStringLiteral(_)
                | Token::SingleQuotedByteStringLiteral(_)
        ),
    }
}
