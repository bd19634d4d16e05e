//! `ON CONFLICT (…) WHERE …`: `sqlparser` knows plain columns there, PostgreSQL also expressions and the predicate of a partial
//! index. Each of these becomes one identifier: a marker with its text.

use super::lexer::{end_of, offset_of};
use super::rewrite::{mark, mark_of, word_at};
use sqlparser::ast::Ident;
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// What the text of a predicate begins with; an expression cannot.
const WHERE: &str = "where ";

/// An element of a conflict target.
pub enum ConflictElement<'a> {
    Column(&'a Ident),
    /// The text of an expression.
    Expression(&'a str),
    Predicate(&'a str),
}

/// What an identifier of a conflict target stands for.
pub fn conflict_element(ident: &Ident) -> ConflictElement<'_> {
    let Some(text) = mark_of(ident) else { return ConflictElement::Column(ident) };
    match text.strip_prefix(WHERE) {
        Some(predicate) => ConflictElement::Predicate(predicate),
        None => ConflictElement::Expression(text),
    }
}

/// Rewrites the target that begins with the parenthesis at `at`.
pub(super) fn rewrite(text: &str, tokens: &mut Vec<TokenWithSpan>, at: usize) {
    let Some(close) = closing(tokens, at) else { return };
    let mut target = vec![tokens[at].clone()];
    for (n, element) in elements(&tokens[at + 1..close]).into_iter().enumerate() {
        if n > 0 {
            target.push(TokenWithSpan { token: Token::Comma, span: tokens[close].span });
        }
        match element {
            [one] if matches!(one.token, Token::Word(_)) => target.push(one.clone()),
            element => target.extend(marked(text, element, "")),
        }
    }
    let mut end = close + 1;
    if word_at(tokens, end) == "where"
        && let Some(length) = (end..tokens.len()).position(|at| word_at(tokens, at) == "do")
    {
        target.push(TokenWithSpan { token: Token::Comma, span: tokens[close].span });
        target.extend(marked(text, &tokens[end + 1..end + length], WHERE));
        end += length;
    }
    target.push(tokens[close].clone());
    tokens.splice(at..end, target);
}

pub(super) fn closing(tokens: &[TokenWithSpan], open: usize) -> Option<usize> {
    let mut depth = 0;
    let closes = |t: &TokenWithSpan| {
        match t.token {
            Token::LParen => depth += 1,
            Token::RParen => depth -= 1,
            _ => {}
        }
        depth == 0
    };
    tokens[open..].iter().position(closes).map(|length| open + length)
}

/// The parts between commas outside parentheses.
fn elements(tokens: &[TokenWithSpan]) -> Vec<&[TokenWithSpan]> {
    let mut depth = 0;
    tokens
        .split(|t| {
            match t.token {
                Token::LParen => depth += 1,
                Token::RParen => depth -= 1,
                _ => {}
            }
            depth == 0 && t.token == Token::Comma
        })
        .collect()
}

/// The text of some tokens as one identifier.
fn marked(text: &str, tokens: &[TokenWithSpan], prefix: &str) -> Option<TokenWithSpan> {
    let (first, last) = (tokens.first()?, tokens.last()?);
    let written = text.get(offset_of(first.span)?..end_of(last.span)?)?;
    Some(mark(&format!("{prefix}{written}"), first.span))
}
