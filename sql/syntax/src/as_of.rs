//! `AS OF SYSTEM TIME timestamp`: after the tables of a query, or among the modes of BEGIN. It belongs to the whole statement,
//! whose parser does not see it.

use super::rewrite::word_at;
use super::split::parse_part;
use crate::lexer::{end_of, offset_of};
use sql_types::Result;
use sqlparser::tokenizer::TokenWithSpan;
use std::sync::Arc;

/// Removes the clause from a statement and returns the text of its timestamp.
pub(super) fn take(text: &Arc<str>, tokens: &mut Vec<TokenWithSpan>, end: usize) -> Result<Option<String>> {
    const CLAUSE: [&str; 4] = ["as", "of", "system", "time"];
    if !matches!(word_at(tokens, 0), "select" | "with" | "values" | "table" | "begin" | "start") {
        return Ok(None);
    }
    let matches_at = |at: usize| CLAUSE.iter().enumerate().all(|(i, word)| word_at(tokens, at + i) == *word);
    let Some(start) = (1..tokens.len()).find(|at| matches_at(*at)) else { return Ok(None) };
    let expr_start = start + CLAUSE.len();
    let (_, used) = parse_part(text, &tokens[expr_start..], end, |parser| parser.parse_expr())?;
    let last = expr_start + used - 1;
    let from = tokens.get(expr_start).and_then(|token| offset_of(token.span)).unwrap_or(end);
    let to = tokens.get(last).and_then(|token| end_of(token.span)).unwrap_or(end);
    let written = text[from..to].to_owned();
    tokens.drain(start..=last);
    Ok(Some(written))
}
