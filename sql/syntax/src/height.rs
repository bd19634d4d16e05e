//! An upper bound for the stack that the syntax tree of some tokens needs.
//!
//! `sqlparser` builds the tree of `a + b + …`, of `… UNION …` or of `int[][]…` in a loop, where no check of the stack sees it grow.
//! It then drops, copies and prints that tree recursively. Each level of such a tree takes a token that links its operands, so
//! the tokens bound the tree's height before it is built.

use super::dialect::is_infix_word;
use sql_types::{Result, stack};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// The most bytes of stack that `sqlparser` takes for a level of each kind.
const OPERATOR_BYTES: usize = 4 << 10;
const QUERY_BYTES: usize = 18 << 10;
const BRACKET_BYTES: usize = 64 << 10;

/// The whole statement, or what is between a pair of brackets, or between CASE and END.
#[derive(Default)]
struct Group {
    is_case: bool,
    /// Whether a comma here joins two items of FROM.
    is_in_from: bool,
    /// The set operations and joins so far. Commas do not end their chains.
    queries: usize,
    /// The operators of the current item of a list, and the highest group inside that item.
    operators: usize,
    inner: usize,
    highest_item: usize,
}

impl Group {
    fn end_item(&mut self) {
        self.highest_item = self.highest_item.max(self.operators + self.inner);
        (self.operators, self.inner) = (0, 0);
    }

    fn bytes(mut self) -> usize {
        self.end_item();
        self.queries + self.highest_item
    }
}

#[derive(Default)]
struct Groups {
    current: Group,
    around: Vec<Group>,
}

impl Groups {
    fn open(&mut self, is_case: bool) -> Result<()> {
        self.around.push(std::mem::replace(&mut self.current, Group { is_case, ..Group::default() }));
        stack::check_room(self.around.len() * BRACKET_BYTES)
    }

    fn close(&mut self) {
        if let Some(outer) = self.around.pop() {
            let closed = std::mem::replace(&mut self.current, outer);
            self.current.inner = self.current.inner.max(closed.bytes() + BRACKET_BYTES);
        }
    }

    /// Closes the groups whose END was not recognized, or which a column named `case` has opened.
    fn close_cases(&mut self) {
        while self.current.is_case {
            self.close();
        }
    }
}

/// Fails with 54001 if the tree of these tokens might not fit the stack.
pub(super) fn check(tokens: &[TokenWithSpan]) -> Result<()> {
    let mut groups = Groups::default();
    let (mut follows_operand, mut follows_distinct) = (false, false);
    for TokenWithSpan { token, .. } in tokens {
        let is_in_case = groups.current.is_case && follows_operand;
        match token {
            Token::LParen => groups.open(false)?,
            Token::LBracket => {
                groups.current.operators += OPERATOR_BYTES;
                groups.open(false)?;
            }
            Token::RParen | Token::RBracket => {
                groups.close_cases();
                groups.close();
            }
            Token::Comma | Token::SemiColon => {
                groups.close_cases();
                groups.current.end_item();
                groups.current.is_in_from &= *token == Token::Comma;
                if groups.current.is_in_from {
                    groups.current.queries += QUERY_BYTES;
                }
            }
            Token::Word(word) => match word.keyword {
                Keyword::CASE => groups.open(true)?,
                Keyword::WHEN | Keyword::THEN if is_in_case => groups.current.end_item(),
                Keyword::END if is_in_case => groups.close(),
                Keyword::UNION | Keyword::INTERSECT | Keyword::EXCEPT | Keyword::JOIN => {
                    groups.current.queries += QUERY_BYTES;
                }
                Keyword::FROM => groups.current.is_in_from |= !follows_distinct,
                Keyword::SELECT
                | Keyword::VALUES
                | Keyword::WHERE
                | Keyword::GROUP
                | Keyword::WINDOW
                | Keyword::ORDER
                | Keyword::RETURNING => groups.current.is_in_from = false,
                _ if is_infix_word(word) => groups.current.operators += OPERATOR_BYTES,
                _ => {}
            },
            Token::Period | Token::Number(..) | Token::SingleQuotedString(_) | Token::Placeholder(_) => {}
            _ => groups.current.operators += OPERATOR_BYTES,
        }
        follows_operand = ends_operand(token);
        follows_distinct = matches!(token, Token::Word(word) if word.keyword == Keyword::DISTINCT);
    }
    while !groups.around.is_empty() {
        groups.close();
    }
    stack::check_room(groups.current.bytes())
}

/// Only after such a token is a word surely a part of CASE. After `::` or OVER, `sqlparser` takes even a reserved word for a name.
fn ends_operand(token: &Token) -> bool {
    match token {
        Token::Word(word) => {
            matches!(
                word.keyword,
                Keyword::NoKeyword | Keyword::NULL | Keyword::TRUE | Keyword::FALSE | Keyword::END
            )
        }
        Token::RParen
        | Token::RBracket
        | Token::Number(..)
        | Token::SingleQuotedString(_)
        | Token::Placeholder(_) => true,
        _ => false,
    }
}
