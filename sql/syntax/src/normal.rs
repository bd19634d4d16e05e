//! Statements without their constants, as `pg_stat_statements` groups and shows them.
//!
//! Queries and changes of rows are the same statement if their tokens are, whatever constants and parameters appear among them.
//! Other statements are the same if their texts are. Neither the text nor the number reveals a secret.

use crate::lexer::{end_of, first_tokens, offset_of};
use crate::secrets::{may_hold_secret, shown_text};
use sqlparser::tokenizer::{Token, TokenWithSpan};
use std::fmt::Write;
use std::hash::{DefaultHasher, Hasher};
use std::ops::Range;

/// Maximum number of tokens that distinguish statements. A longer statement is usually a list of values.
const MAX_TOKENS: usize = 16_384;
/// Bytes of a text that are stored.
const MAX_BYTES: usize = 4096;

const WITH_CONSTANTS: &[&str] =
    &["call", "delete", "insert", "merge", "select", "table", "update", "values", "with"];
/// After these words a minus belongs to the number.
const BEFORE_VALUES: &[&str] = &[
    "and",
    "between",
    "case",
    "else",
    "having",
    "limit",
    "not",
    "offset",
    "on",
    "or",
    "returning",
    "select",
    "then",
    "when",
    "where",
];
/// Words that end the list of ORDER BY or GROUP BY.
const BEHIND_LISTS: &[&str] = &["except", "having", "intersect", "limit", "offset", "returning", "union"];
/// Types with numbers in parentheses.
const WITH_MODIFIERS: &[&str] = &[
    "bit",
    "bpchar",
    "char",
    "character",
    "decimal",
    "float",
    "halfvec",
    "interval",
    "numeric",
    "sparsevec",
    "time",
    "timestamp",
    "timestamptz",
    "timetz",
    "varbit",
    "varchar",
    "varying",
    "vector",
];

/// The origin of the `$n` in a text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Parameters {
    #[default]
    OfClient,
    /// They stand for literals: the text is a `fingerprint`.
    OfLiterals,
}

/// One statement, read.
pub struct Normal<'t> {
    text: &'t str,
    /// `None`: its constants stay.
    normalized: Option<Vec<NormalToken>>,
}

struct NormalToken {
    kind: TokenKind,
    at: Range<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TokenKind {
    Constant,
    Parameter,
    /// The case of its letters does not matter.
    Word,
    Other,
}

impl<'t> Normal<'t> {
    pub fn of(text: &'t str, parameters: Parameters) -> Normal<'t> {
        let text = text.trim();
        let has_constants = |first: &[TokenWithSpan]| {
            first.first().is_some_and(|it| it.token == Token::LParen || is_one_of(&it.token, WITH_CONSTANTS))
        };
        let tokens = first_tokens(text, 1).ok().filter(|first| has_constants(first));
        let tokens = tokens.and_then(|_| first_tokens(text, MAX_TOKENS).ok());
        Normal { text, normalized: tokens.map(|tokens| normalized(&tokens, parameters)) }
    }

    /// Whether it is neither a query nor a change of rows.
    pub fn is_utility(&self) -> bool {
        let is_call = |normalized: &[NormalToken]| {
            normalized.first().is_some_and(|first| self.text[first.at.clone()].eq_ignore_ascii_case("call"))
        };
        self.normalized.as_deref().is_none_or(is_call)
    }

    /// What statements of one kind have in common; `tables` are those that its names mean.
    pub fn id(&self, tables: impl Iterator<Item = u32>) -> i64 {
        let mut hasher = DefaultHasher::new();
        match &self.normalized {
            None => hasher.write(shown_text(self.text).as_bytes()),
            Some(normalized) => hasher.write(&self.skeleton(normalized)),
        }
        tables.for_each(|table| hasher.write_u32(table));
        hasher.finish().cast_signed()
    }

    fn skeleton(&self, normalized: &[NormalToken]) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(normalized.len() * 8);
        for item in normalized {
            let written = self.text[item.at.clone()].bytes();
            match item.kind {
                TokenKind::Constant | TokenKind::Parameter => bytes.push(b'$'),
                TokenKind::Word => bytes.extend(written.map(|byte| byte.to_ascii_lowercase())),
                TokenKind::Other => bytes.extend(written),
            }
            bytes.push(0);
        }
        bytes
    }

    /// The text with `$n` for its constants, cut if it is long.
    pub fn text(&self) -> String {
        let text = match &self.normalized {
            None => shown_text(self.text),
            Some(normalized) => self.numbered(normalized).into(),
        };
        text[..text.floor_char_boundary(MAX_BYTES)].to_owned()
    }

    fn numbered(&self, normalized: &[NormalToken]) -> String {
        let parameters = normalized.iter().filter(|item| item.kind == TokenKind::Parameter);
        let numbers = parameters.filter_map(|item| self.text[item.at.clone()][1..].parse::<u32>().ok());
        let mut number = u64::from(numbers.max().unwrap_or(0));
        let keeps_comments = !may_hold_secret(self.text);
        let (mut out, mut end) = (String::new(), 0);
        for item in normalized {
            match self.text.get(end..item.at.start).unwrap_or_default() {
                between if keeps_comments || between.trim().is_empty() => out.push_str(between),
                _ => out.push(' '),
            }
            if item.kind == TokenKind::Constant {
                number += 1;
                let _ = write!(out, "${number}");
            } else {
                out.push_str(&self.text[item.at.clone()]);
            }
            end = item.at.end;
        }
        out
    }
}

fn is_one_of(token: &Token, words: &[&str]) -> bool {
    matches!(token, Token::Word(word) if word.quote_style.is_none() && words.contains(&word.value.as_str()))
}

fn normalized(tokens: &[TokenWithSpan], parameters: Parameters) -> Vec<NormalToken> {
    let mut normalized: Vec<NormalToken> = Vec::with_capacity(tokens.len());
    let mut place = TokenContext::default();
    for (at, own) in tokens.iter().enumerate() {
        let back = |steps: usize| at.checked_sub(steps).map_or(&Token::EOF, |at| &tokens[at].token);
        let next = tokens.get(at + 1).map_or(&Token::EOF, |next| &next.token);
        let kind = match &own.token {
            Token::Number(..) if place.is_no_value(back(1), next) => TokenKind::Other,
            Token::Placeholder(_) if parameters == Parameters::OfClient => TokenKind::Parameter,
            Token::Number(..)
            | Token::Placeholder(_)
            | Token::SingleQuotedString(_)
            | Token::SingleQuotedByteStringLiteral(_)
            | Token::HexStringLiteral(_)
            | Token::NationalStringLiteral(_) => TokenKind::Constant,
            word if is_one_of(word, &["null", "true", "false"]) => {
                let behind_is = is_one_of(back(1), &["is", "as"])
                    || is_one_of(back(2), &["is"]) && is_one_of(back(1), &["not"]);
                if behind_is { TokenKind::Word } else { TokenKind::Constant }
            }
            Token::Word(word) if word.quote_style.is_none() => TokenKind::Word,
            _ => TokenKind::Other,
        };
        let Some((mut start, end)) = offset_of(own.span).zip(end_of(own.span)) else { continue };
        let is_signed = kind == TokenKind::Constant && *back(1) == Token::Minus && !ends_value(back(2));
        if is_signed && let Some(minus) = normalized.pop() {
            start = minus.at.start;
        }
        normalized.push(NormalToken { kind, at: start..end });
        place.pass(&own.token, back(1));
    }
    normalized
}

/// Whether a minus after the token subtracts.
fn ends_value(token: &Token) -> bool {
    match token {
        Token::Word(_) => !is_one_of(token, BEFORE_VALUES),
        Token::Number(..) | Token::Placeholder(_) | Token::SingleQuotedString(_) => true,
        Token::RParen | Token::RBracket => true,
        _ => false,
    }
}

/// Where a token appears.
#[derive(Default)]
struct TokenContext {
    /// Open parentheses and brackets.
    depth: usize,
    /// The depths of the lists after BY.
    lists: Vec<usize>,
    in_modifier: bool,
}

impl TokenContext {
    /// Whether a number is part of a type, or the position of a column.
    fn is_no_value(&self, before: &Token, next: &Token) -> bool {
        let begins_item = *before == Token::Comma || is_one_of(before, &["by"]);
        let ends_item = matches!(next, Token::Comma | Token::RParen | Token::Word(_) | Token::EOF);
        self.in_modifier || (self.lists.last() == Some(&self.depth) && begins_item && ends_item)
    }

    fn pass(&mut self, token: &Token, before: &Token) {
        let in_list = self.lists.last() == Some(&self.depth);
        match token {
            Token::LParen | Token::LBracket => {
                self.depth += 1;
                self.in_modifier = *token == Token::LParen && is_one_of(before, WITH_MODIFIERS);
            }
            Token::RParen | Token::RBracket => {
                self.depth = self.depth.saturating_sub(1);
                self.in_modifier = false;
                self.lists.retain(|list| *list <= self.depth);
            }
            word if !in_list && is_one_of(word, &["by"]) => self.lists.push(self.depth),
            word if in_list && is_one_of(word, BEHIND_LISTS) => drop(self.lists.pop()),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fingerprint::fingerprint;

    fn id(text: &str) -> i64 {
        Normal::of(text, Parameters::OfClient).id([].into_iter())
    }

    #[test]
    fn constants_become_parameters() {
        for (text, shown) in [
            ("SELECT a - 1, -2, b + -3.5 FROM t", "SELECT a - $1, $2, b + $3 FROM t"),
            ("select $2, 'a', E'\\n', $q$b$q$, x'1f', U&'a', $1", "select $2, $3, $4, $5, $6, $7, $1"),
            ("select null, not true where a is not null", "select $1, not $2 where a is not null"),
            (
                "select 1::numeric(9, 2) order by 1, a + 2 limit 3",
                "select $1::numeric(9, 2) order by 1, a + $2 limit $3",
            ),
            ("select /* a */ date '2020-01-01'", "select /* a */ date $1"),
            ("update u set password = /* was y */ 'x'", "update u set password = $1"),
            ("alter role a password 'x'", "alter role a password '***'"),
            ("set work_mem = '1MB'", "set work_mem = '1MB'"),
        ] {
            assert_eq!(Normal::of(text, Parameters::OfClient).text(), shown);
        }
    }

    #[test]
    fn the_query_id_distinguishes_statements_but_not_constants() {
        assert_eq!(id("select a from t where b = -1"), id("SELECT  a /* c */ FROM t WHERE b = 'x'"));
        assert_eq!(id("alter role a password 'x'"), id("alter role a password 'y'"));
        assert_ne!(id("select a, b from t order by 1"), id("select a, b from t order by 2"));
        assert_ne!(id("select \"A\" from t"), id("select \"a\" from t"));
    }

    #[test]
    fn a_fingerprint_is_the_statement_that_it_was_made_of() {
        let text = "update t set a = a + -5, b = null where c = 'x'";
        let print = fingerprint(text).unwrap().text;
        let normal = Normal::of(&print, Parameters::OfLiterals);
        assert_eq!(normal.text(), "update t set a = a + $1, b = $2 where c = $3");
        assert_eq!(normal.id([].into_iter()), id(text));
    }

    #[test]
    fn long_texts_are_cut() {
        let text = format!("select {}'secret'", "\"ä\", ".repeat(MAX_TOKENS));
        let shown = Normal::of(&text, Parameters::OfClient).text();
        assert!((MAX_BYTES - 1..=MAX_BYTES).contains(&shown.len()));
    }
}
