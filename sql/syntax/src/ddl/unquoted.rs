//! Function bodies of the SQL standard: `RETURN expression` and `BEGIN ATOMIC statement; … END`.

use super::FunctionBody;
use crate::Statement;
use crate::cursor::Cursor;
use crate::lexer::offset_of;
use crate::split::statement;
use sql_types::Result;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan, Word};

fn word(token: &TokenWithSpan) -> &str {
    match &token.token {
        Token::Word(word) if word.quote_style.is_none() => &word.value,
        _ => "",
    }
}

/// Follows the tokens of one statement, to tell the semicolons of a body, or of a rule's actions, from the one at its end.
#[derive(Default)]
pub(crate) struct OpenBlocks(usize);

impl OpenBlocks {
    pub(crate) fn is_in_body(&self) -> bool {
        self.0 > 0
    }

    /// `before`: the statement's tokens so far.
    pub(crate) fn step(&mut self, before: &[TokenWithSpan], token: &TokenWithSpan) {
        let [first, .., last] = before else { return };
        if word(first) == "create" && is_rule(before) {
            match token.token {
                Token::LParen => self.0 += 1,
                Token::RParen => self.0 = self.0.saturating_sub(1),
                _ => {}
            }
            return;
        }
        let is_label = last.token == Token::Period || word(last) == "as";
        match word(token) {
            "atomic" if self.0 == 0 && word(last) == "begin" && word(first) == "create" => self.0 = 1,
            "case" if self.0 > 0 && !is_label => self.0 += 1,
            "end" if self.0 > 0 && !is_label => self.0 -= 1,
            _ => {}
        }
    }
}

fn is_rule(create: &[TokenWithSpan]) -> bool {
    let word_at = |at: usize| create.get(at).map_or("", word);
    word_at(if word_at(1) == "or" { 3 } else { 1 }) == "rule"
}

/// Reads a body up to the end of the statement; `None`: none begins here.
pub(super) fn body(c: &mut Cursor<'_>) -> Result<Option<FunctionBody>> {
    if c.word() == Some("return") {
        let tokens = &c.tokens[std::mem::replace(&mut c.at, c.tokens.len())..];
        return Ok(Some(FunctionBody::Return(Box::new(part(c, tokens, c.end)?))));
    }
    if !c.take(&["begin", "atomic"]) {
        return Ok(None);
    }
    let mut statements = vec![];
    while let Some(length) = c.tokens[c.at..].iter().position(|it| it.token == Token::SemiColon) {
        let (tokens, semicolon) = (&c.tokens[c.at..c.at + length], &c.tokens[c.at + length]);
        if !tokens.is_empty() {
            statements.push(part(c, tokens, offset_of(semicolon.span).unwrap_or(c.end))?);
        }
        c.at += length + 1;
    }
    c.expect(&["end"])?;
    Ok(Some(FunctionBody::Atomic(statements)))
}

/// RETURN becomes SELECT, which is as long: all positions stay.
fn part(c: &Cursor<'_>, tokens: &[TokenWithSpan], end: usize) -> Result<Statement> {
    let mut tokens = tokens.to_vec();
    let Some(at) = offset_of(tokens[0].span).filter(|_| word(&tokens[0]) == "return") else {
        return statement(c.text, tokens, end);
    };
    let value = "select".to_owned();
    let mut text = c.text.to_string();
    text.replace_range(at..at + value.len(), &value);
    tokens[0].token = Token::Word(Word { value, quote_style: None, keyword: Keyword::SELECT });
    statement(&text.into(), tokens, end)
}
