//! A cursor over a statement's tokens, for the hand-written parsers.

use super::errors::syntax;
use super::keywords::{self, KeywordClass};
use super::lexer::offset_of;
use super::split::parse_part;
use sql_types::Result;
use sqlparser::ast::{Ident, ObjectName};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};
use std::sync::Arc;

/// Words and values of one statement, from left to right.
pub struct Cursor<'a> {
    pub text: &'a Arc<str>,
    pub tokens: &'a [TokenWithSpan],
    pub at: usize,
    /// Where the statement ends in `text`.
    pub end: usize,
}

impl<'a> Cursor<'a> {
    pub fn new(text: &'a Arc<str>, tokens: &'a [TokenWithSpan], end: usize) -> Cursor<'a> {
        Cursor { text, tokens, at: 0, end }
    }

    pub fn peek(&self) -> Option<&'a Token> {
        self.tokens.get(self.at).map(|t| &t.token)
    }

    /// The unquoted word `ahead` tokens on.
    pub(crate) fn word_at(&self, ahead: usize) -> Option<&'a str> {
        match self.tokens.get(self.at + ahead).map(|t| &t.token) {
            Some(Token::Word(w)) if w.quote_style.is_none() => Some(&w.value),
            _ => None,
        }
    }

    pub fn word(&self) -> Option<&'a str> {
        self.word_at(0)
    }

    /// Takes the words if they appear there in this order.
    pub fn take(&mut self, words: &[&str]) -> bool {
        let there = words.iter().enumerate().all(|(i, w)| self.word_at(i) == Some(w));
        if there {
            self.at += words.len();
        }
        there
    }

    pub(crate) fn take_token(&mut self, token: &Token) -> bool {
        let there = self.peek() == Some(token);
        if there {
            self.at += 1;
        }
        there
    }

    pub fn expect(&mut self, words: &[&str]) -> Result<()> {
        for word in words {
            if !self.take(&[word]) {
                return Err(self.error());
            }
        }
        Ok(())
    }

    pub(crate) fn expect_token(&mut self, token: &Token) -> Result<()> {
        if self.take_token(token) { Ok(()) } else { Err(self.error()) }
    }

    /// The syntax error at this place.
    pub fn error(&self) -> sql_types::SqlError {
        syntax(self.text, self.tokens.get(self.at), self.end)
    }

    pub fn offset(&self) -> usize {
        self.tokens.get(self.at).and_then(|t| offset_of(t.span)).unwrap_or(self.end)
    }

    pub(crate) fn at_end(&self) -> bool {
        self.at >= self.tokens.len()
    }

    pub fn finish(&self) -> Result<()> {
        if self.at_end() { Ok(()) } else { Err(self.error()) }
    }

    /// A name that is not a reserved word.
    pub fn name(&mut self) -> Result<String> {
        let Some(Token::Word(word)) = self.peek() else { return Err(self.error()) };
        let reserved = word.quote_style.is_none()
            && matches!(
                keywords::class(&word.value),
                Some(KeywordClass::Reserved | KeywordClass::FunctionOrType)
            );
        if reserved {
            return Err(self.error());
        }
        self.at += 1;
        Ok(word.value.clone())
    }

    /// Any word, reserved or not.
    pub fn label(&mut self) -> Result<String> {
        let Some(Token::Word(word)) = self.peek() else { return Err(self.error()) };
        self.at += 1;
        Ok(word.value.clone())
    }

    pub(crate) fn string(&mut self) -> Result<String> {
        let Some(Token::SingleQuotedString(value)) = self.peek() else { return Err(self.error()) };
        self.at += 1;
        Ok(value.clone())
    }

    /// A number as it is written.
    pub fn number(&mut self) -> Result<String> {
        let sign = if self.take_token(&Token::Minus) { "-" } else { "" };
        if sign.is_empty() {
            self.take_token(&Token::Plus);
        }
        let Some(Token::Number(digits, _)) = self.peek() else { return Err(self.error()) };
        self.at += 1;
        Ok(format!("{sign}{digits}"))
    }

    /// `[+|-] digits`, when one appears here.
    pub fn integer(&mut self) -> Result<Option<i64>> {
        let start = self.at;
        let negative = self.take_token(&Token::Minus);
        if !negative {
            self.take_token(&Token::Plus);
        }
        let Some(Token::Number(digits, _)) = self.peek() else {
            if self.at != start {
                return Err(self.error());
            }
            return Ok(None);
        };
        let signed = if negative { format!("-{digits}") } else { digits.clone() };
        let value: i64 = signed.parse().map_err(|_| self.error())?;
        self.at += 1;
        Ok(Some(value))
    }

    /// Items with commas between them.
    pub fn list<T>(&mut self, mut item: impl FnMut(&mut Cursor<'a>) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.take_token(&Token::Comma) {
            items.push(item(self)?);
        }
        Ok(items)
    }

    /// `( item, … )`, also without any item.
    pub(crate) fn items_in_parentheses<T>(
        &mut self,
        item: impl FnMut(&mut Cursor<'a>) -> Result<T>,
    ) -> Result<Vec<T>> {
        self.expect_token(&Token::LParen)?;
        let items = if self.peek() == Some(&Token::RParen) { vec![] } else { self.list(item)? };
        self.expect_token(&Token::RParen)?;
        Ok(items)
    }

    /// `( item, … )` with at least one item.
    pub(crate) fn list_in_parentheses<T>(
        &mut self,
        item: impl FnMut(&mut Cursor<'a>) -> Result<T>,
    ) -> Result<Vec<T>> {
        self.expect_token(&Token::LParen)?;
        let items = self.list(item)?;
        self.expect_token(&Token::RParen)?;
        Ok(items)
    }

    /// Reads one item of a list, and sees nothing after the comma, parenthesis or semicolon that ends it. `part` costs as much as the
    /// tokens that it sees, so a long list stays linear.
    pub(crate) fn item<T>(&mut self, read: impl FnOnce(&mut Cursor<'a>) -> Result<T>) -> Result<T> {
        let mut depth = 0_usize;
        let length = self.tokens[self.at..].iter().position(|t| {
            match t.token {
                Token::Comma | Token::RParen | Token::SemiColon if depth == 0 => return true,
                Token::LParen | Token::LBracket => depth += 1,
                Token::RParen | Token::RBracket => depth = depth.saturating_sub(1),
                _ => {}
            }
            false
        });
        let tokens = length.map_or(self.tokens, |length| &self.tokens[..=self.at + length]);
        let mut within = Cursor { text: self.text, tokens, at: self.at, end: self.end };
        let item = read(&mut within)?;
        self.at = within.at;
        Ok(item)
    }

    /// Names with commas between them.
    pub fn names(&mut self) -> Result<Vec<String>> {
        self.list(Cursor::name)
    }

    /// `[CASCADE | RESTRICT]`: whether what depends on an object goes with it.
    pub fn cascade(&mut self) -> bool {
        let cascade = self.take(&["cascade"]);
        if !cascade {
            self.take(&["restrict"]);
        }
        cascade
    }

    /// `a.b.c`.
    pub fn qualified(&mut self) -> Result<Vec<String>> {
        let mut parts = vec![self.name()?];
        while self.take_token(&Token::Period) {
            parts.push(self.label()?);
        }
        Ok(parts)
    }

    /// `name` as `sqlparser`'s trees hold it.
    pub fn ident(&mut self) -> Result<Ident> {
        let token = self.tokens.get(self.at);
        self.name()?;
        match token {
            Some(TokenWithSpan { token: Token::Word(word), span }) => Ok(word.clone().into_ident(*span)),
            _ => Err(self.error()),
        }
    }

    /// `qualified` as `sqlparser`'s trees hold it.
    pub(crate) fn object_name(&mut self) -> Result<ObjectName> {
        let mut parts = vec![self.ident()?];
        while self.take_token(&Token::Period) {
            let Some(TokenWithSpan { token: Token::Word(word), span }) = self.tokens.get(self.at) else {
                return Err(self.error());
            };
            parts.push(word.clone().into_ident(*span));
            self.at += 1;
        }
        Ok(ObjectName::from(parts))
    }

    /// As `object_name`. Before its arguments, a function's may also be a keyword such as `left`.
    pub(crate) fn function_name(&mut self) -> Result<ObjectName> {
        if let [TokenWithSpan { token: Token::Word(word), span }, next, ..] = &self.tokens[self.at..]
            && keywords::class(&word.value) == Some(KeywordClass::FunctionOrType)
            && next.token == Token::LParen
        {
            self.at += 1;
            return Ok(ObjectName::from(vec![word.clone().into_ident(*span)]));
        }
        self.object_name()
    }

    /// Reads a part that `sqlparser` knows (an expression, a type, a column) and goes on after it.
    pub fn part<T>(&mut self, read: impl FnOnce(&mut Parser<'_>) -> Result<T, ParserError>) -> Result<T> {
        let (part, used) = parse_part(self.text, &self.tokens[self.at..], self.end, read)?;
        self.at += used;
        Ok(part)
    }
}
