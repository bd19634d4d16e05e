//! Subscripts in what SET and INSERT assign to: `sqlparser` knows names with dots there. Subscripts become one more part of the
//! name, a marker with their text: `a[1][2].b` is read as `a.⟨[1][2]⟩.b`.

use super::cancel::pass_step;
use super::conflict::closing;
use super::lexer::{end_of, offset_of};
use super::rewrite::{is_paren, mark, mark_of, word_at};
use sql_types::{Result, SqlError};
use sqlparser::ast::{AccessExpr, Expr, Ident};
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// The subscripts that a part of such a name stands for; `None`: it is a field.
pub fn subscripts_of(part: &Ident) -> Result<Option<Vec<AccessExpr>>> {
    let Some(written) = mark_of(part) else { return Ok(None) };
    // They keep their place in the statement, behind a name of one letter.
    let before = " ".repeat(offset_of(part.span).unwrap_or_default().saturating_sub(1));
    match super::expression(&format!("{before}a{written}"))? {
        Expr::CompoundFieldAccess { access_chain, .. } => Ok(Some(access_chain)),
        _ => Err(SqlError::internal("subscripts that are none")),
    }
}

/// Rewrites the assignments that begin at `at`.
pub(super) fn rewrite(text: &str, tokens: &mut Vec<TokenWithSpan>, mut at: usize) {
    loop {
        pass_step(tokens.len());
        if is_assigned_list(tokens, at) {
            rewrite_names(text, tokens, at);
        } else if is_assigned(text, tokens, at) {
            rewrite_name(text, tokens, at);
        }
        let end = end_of_value(tokens, at);
        match tokens.get(end).map(|t| &t.token) {
            Some(Token::Comma) => at = end + 1,
            _ => return,
        }
    }
}

/// Whether `=` follows a list in parentheses, in a statement that can have assignments.
fn is_assigned_list(tokens: &[TokenWithSpan], at: usize) -> bool {
    is_paren(tokens, at)
        && closing(tokens, at)
            .and_then(|close| tokens.get(close + 1))
            .is_some_and(|next| next.token == Token::Eq)
        && (0..at).any(|before| word_at(tokens, before) == "update")
}

/// Whether `=` follows a name with fields and subscripts: SET may also be the name of a column.
fn is_assigned(text: &str, tokens: &[TokenWithSpan], mut at: usize) -> bool {
    loop {
        at = subscripts_at(text, tokens, at + 1).map_or(at + 1, |(end, _)| end);
        match tokens.get(at).map(|t| &t.token) {
            Some(Token::Period) => at += 1,
            next => return next == Some(&Token::Eq),
        }
    }
}

/// Rewrites the column list of an INSERT whose table is named at `at`.
pub(super) fn rewrite_columns(text: &str, tokens: &mut Vec<TokenWithSpan>, mut at: usize) {
    while matches!(tokens.get(at + 1).map(|t| &t.token), Some(Token::Period)) {
        at += 2;
    }
    at += if word_at(tokens, at + 1) == "as" { 3 } else { 1 };
    if !is_paren(tokens, at) || matches!(word_at(tokens, at + 1), "select" | "values" | "with" | "table") {
        return;
    }
    rewrite_names(text, tokens, at);
}

/// Rewrites the list of names after the parenthesis at `at`.
fn rewrite_names(text: &str, tokens: &mut Vec<TokenWithSpan>, mut at: usize) {
    loop {
        pass_step(tokens.len());
        at = rewrite_name(text, tokens, at + 1);
        if !matches!(tokens.get(at).map(|t| &t.token), Some(Token::Comma)) {
            return;
        }
    }
}

/// Rewrites a name with fields and subscripts; where it ends.
fn rewrite_name(text: &str, tokens: &mut Vec<TokenWithSpan>, mut at: usize) -> usize {
    while matches!(tokens.get(at).map(|t| &t.token), Some(Token::Word(_))) {
        pass_step(tokens.len());
        at += 1;
        if let Some((end, written)) = subscripts_at(text, tokens, at) {
            let span = tokens[at].span;
            tokens.splice(at..end, [TokenWithSpan::new(Token::Period, span), mark(written, span)]);
            at += 2;
        }
        if !matches!(tokens.get(at).map(|t| &t.token), Some(Token::Period)) {
            break;
        }
        at += 1;
    }
    at
}

/// Where the subscripts that begin at `at` end, and their text.
fn subscripts_at<'t>(text: &'t str, tokens: &[TokenWithSpan], at: usize) -> Option<(usize, &'t str)> {
    let mut end = at;
    while matches!(tokens.get(end).map(|t| &t.token), Some(Token::LBracket)) {
        let mut depth = 0_usize;
        let closes = |t: &TokenWithSpan| {
            match t.token {
                Token::LBracket => depth += 1,
                Token::RBracket => depth -= 1,
                _ => {}
            }
            depth == 0
        };
        end += tokens[end..].iter().position(closes)? + 1;
    }
    let last = tokens.get(at..end)?.last()?;
    Some((end, text.get(offset_of(tokens[at].span)?..end_of(last.span)?)?))
}

/// Where an assignment ends: at a comma, the next clause, or the end of what is around it.
fn end_of_value(tokens: &[TokenWithSpan], at: usize) -> usize {
    let (mut depth, mut cases) = (0_usize, 0_usize);
    for (at, token) in tokens.iter().enumerate().skip(at) {
        match token.token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket if depth == 0 => return at,
            Token::RParen | Token::RBracket => depth -= 1,
            Token::Comma if depth == 0 => return at,
            _ if depth > 0 => {}
            _ => match word_at(tokens, at) {
                "case" => cases += 1,
                "end" => cases = cases.saturating_sub(1),
                "from" if word_at(tokens, at - 1) == "distinct" => {}
                "from" | "where" | "returning" => return at,
                "when" if cases == 0 && !is_paren(tokens, at + 1) => return at,
                _ => {}
            },
        }
    }
    tokens.len()
}
