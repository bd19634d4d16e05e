//! CREATE SCHEMA with the objects that the schema begins with.

use super::DdlStatement;
use crate::cursor::Cursor;
use crate::rewrite::word_at;
use crate::statement;
use sql_types::{Result, SqlError, SqlState};
use sqlparser::tokenizer::Token;

/// The allowed schema elements, in creation order. GRANT comes last.
const KINDS: [&str; 5] = ["sequence", "table", "view", "index", "trigger"];

/// At SCHEMA; `None`: nothing but the schema is made.
pub(super) fn create(c: &mut Cursor<'_>) -> Result<Option<DdlStatement>> {
    let starts = element_starts(c);
    let Some(first) = starts.first().copied() else { return Ok(None) };
    if c.word_at(1) == Some("if") {
        c.at = first;
        let message = "CREATE SCHEMA IF NOT EXISTS cannot include schema elements";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).at(c.offset()));
    }
    let schema = Box::new(statement(c.text, c.tokens[..first].to_vec(), c.end)?);
    let mut elements = vec![];
    for (start, end) in starts.iter().copied().zip(starts[1..].iter().copied().chain([c.tokens.len()])) {
        c.at = start;
        let creation_order = creation_order(c)?;
        elements.push((creation_order, statement(c.text, c.tokens[start..end].to_vec(), c.end)?));
    }
    elements.sort_by_key(|(creation_order, _)| *creation_order);
    c.at = c.tokens.len();
    let elements = elements.into_iter().map(|(_, element)| element).collect();
    Ok(Some(DdlStatement::CreateSchema { schema, elements }))
}

fn element_starts(c: &Cursor<'_>) -> Vec<usize> {
    let (mut depth, mut starts) = (0_usize, vec![]);
    for at in c.at..c.tokens.len() {
        match c.tokens[at].token {
            Token::LParen => depth += 1,
            Token::RParen => depth = depth.saturating_sub(1),
            _ => {}
        }
        // Both words occur in a GRANT, too.
        let before = at.saturating_sub(1);
        let goes_on = matches!(word_at(c.tokens, before), "grant" | "with" | "as")
            || matches!(c.tokens[before].token, Token::Comma | Token::Period);
        if depth == 0 && !goes_on && matches!(word_at(c.tokens, at), "create" | "grant") {
            starts.push(at);
        }
    }
    starts
}

/// The rank in creation order of the element that begins here.
fn creation_order(c: &mut Cursor<'_>) -> Result<usize> {
    if !c.take(&["create"]) {
        return Ok(KINDS.len());
    }
    const BEFORE: [&str; 10] = [
        "or",
        "replace",
        "global",
        "local",
        "temp",
        "temporary",
        "unlogged",
        "unique",
        "recursive",
        "constraint",
    ];
    while c.word().is_some_and(|word| BEFORE.contains(&word)) {
        c.at += 1;
    }
    KINDS.iter().position(|kind| c.word() == Some(kind)).ok_or_else(|| c.error())
}
