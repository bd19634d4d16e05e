//! Where the SQL fragments in a body begin and end.

use super::wrong;
use crate::Cursor;
use crate::lexer::{end_of, offset_of};
use sql_types::{Result, SqlError};
use sqlparser::tokenizer::Token;

pub(super) fn token<'a>(c: &Cursor<'a>, at: usize) -> Option<&'a Token> {
    c.tokens.get(at).map(|t| &t.token)
}

/// The unquoted word at a position; empty for anything else.
pub(super) fn word<'a>(c: &Cursor<'a>, at: usize) -> &'a str {
    match token(c, at) {
        Some(Token::Word(word)) if word.quote_style.is_none() => &word.value,
        _ => "",
    }
}

/// Takes an operator that is written so.
pub(super) fn take_mark(c: &mut Cursor<'_>, mark: &str) -> bool {
    let there = c.peek().is_some_and(|token| !matches!(token, Token::Word(_)) && token.to_string() == mark);
    c.at += usize::from(there);
    there
}

/// `:=` or `=`.
pub(super) fn take_assignment(c: &mut Cursor<'_>) -> bool {
    c.take_token(&Token::Assignment) || c.take_token(&Token::Eq)
}

/// An error that names the token at the cursor.
pub(super) fn near(c: &Cursor<'_>, message: &str) -> SqlError {
    match c.at_end() {
        true => wrong(format!("{message} at end of input"), c.offset()),
        false => wrong(format!("{message} at or near \"{}\"", between(c, c.at, c.at + 1)), c.offset()),
    }
}

/// Positions of tokens outside parentheses and CASE.
pub(super) fn outside(c: &Cursor<'_>, start: usize, end: usize) -> impl Iterator<Item = usize> {
    let mut depth = 0_i32;
    (start..end).filter(move |at| {
        let (token, word) = (token(c, *at), word(c, *at));
        if matches!(token, Some(Token::RParen | Token::RBracket)) || (word == "end" && depth > 0) {
            depth -= 1;
        }
        let is_outside = depth == 0;
        if matches!(token, Some(Token::LParen | Token::LBracket)) || word == "case" {
            depth += 1;
        }
        is_outside
    })
}

/// The position of the first of the words, or of the semicolon.
pub(super) fn find(c: &Cursor<'_>, words: &[&str]) -> Result<usize> {
    let ends = |at: &usize| token(c, *at) == Some(&Token::SemiColon) || words.contains(&word(c, *at));
    let found = outside(c, c.at, c.tokens.len()).find(ends);
    found.ok_or_else(|| wrong("syntax error at end of input", c.end))
}

/// The position of the parenthesis or bracket that closes what was opened before `from`.
pub(super) fn closing(c: &Cursor<'_>, from: usize) -> Result<usize> {
    let mut depth = 0_i32;
    let closes = |at: &usize| {
        match token(c, *at) {
            Some(Token::LParen | Token::LBracket) => depth += 1,
            Some(Token::RParen | Token::RBracket) => depth -= 1,
            _ => {}
        }
        depth < 0
    };
    (from..c.tokens.len()).find(closes).ok_or_else(|| c.error())
}

/// Where items with commas between them begin and end.
pub(super) fn listed(c: &Cursor<'_>, from: usize, to: usize) -> Vec<(usize, usize)> {
    let commas = outside(c, from, to).filter(|at| token(c, *at) == Some(&Token::Comma));
    let mut start = from;
    let item = |end| (std::mem::replace(&mut start, end + 1), end);
    commas.chain([to]).filter(|_| from < to).map(item).collect()
}

/// The text of the tokens from `start` to before `end`.
pub(super) fn between<'a>(c: &Cursor<'a>, start: usize, end: usize) -> &'a str {
    let text: &'a str = c.text;
    let tokens = c.tokens.get(start..end).unwrap_or_default();
    let first = tokens.first().and_then(|token| offset_of(token.span));
    let last = tokens.last().and_then(|token| end_of(token.span));
    first.zip(last).and_then(|(first, last)| text.get(first..last)).unwrap_or_default()
}

/// Everything up to one of the words or the semicolon.
pub(super) fn whole<'a>(c: &mut Cursor<'a>, words: &[&str]) -> Result<&'a str> {
    let end = find(c, words)?;
    let text = between(c, c.at, end);
    c.at = end;
    Ok(text)
}

/// As `whole`, up to a comma at most.
pub(super) fn item<'a>(c: &mut Cursor<'a>, words: &[&str]) -> Result<&'a str> {
    let end = find(c, words)?;
    let end = outside(c, c.at, end).find(|at| token(c, *at) == Some(&Token::Comma)).unwrap_or(end);
    let text = between(c, c.at, end);
    c.at = end;
    Ok(text)
}
