//! ONLY and `*` at the names of tables, which `sqlparser` does not read. They are taken out of the tokens, and the binder
//! checks the text with `follows_only`.

use super::lexer;
use super::rewrite::word_at;
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// What is known inside one pair of parentheses or brackets.
#[derive(Clone, Copy, Default)]
struct TokenContext {
    /// FROM begins a list of tables here, and no argument of `extract` or `trim`.
    is_statement: bool,
    /// USING does so too.
    has_using: bool,
    /// A comma is followed by a table.
    in_list: bool,
}

/// Whether the name at a byte offset of a text comes after ONLY.
pub fn follows_only(text: &str, at: usize) -> bool {
    let before = text.get(..at).unwrap_or_default().trim_end();
    let before = before.strip_suffix('(').map_or(before, str::trim_end);
    let has_comment = || before.rsplit('\n').next().is_some_and(|line| line.contains("--"));
    let ends_in_word = before.len().checked_sub(4).and_then(|at| before.get(at..));
    // Few texts have to be read again: those with the word or a comment before the name.
    (ends_in_word.is_some_and(|word| word.eq_ignore_ascii_case("only"))
        || before.ends_with('/')
        || has_comment())
        && lexer::tokens(before).is_ok_and(|tokens| {
            let last = tokens.iter().rposition(|token| !matches!(token.token, Token::EOF | Token::LParen));
            last.is_some_and(|last| word_at(&tokens, last) == "only")
        })
}

/// Leaves the bare name of `ONLY t`, `ONLY (t)` and `t *`. `sqlparser` reads those of TRUNCATE itself.
pub(super) fn rewrite(tokens: &mut Vec<TokenWithSpan>) {
    if word_at(tokens, 0) == "truncate" {
        return;
    }
    let (mut place, mut around) = (TokenContext::default(), vec![]);
    let (mut at, mut is_table) = (0, false);
    while at < tokens.len() {
        super::cancel::pass_step(tokens.len());
        if is_table {
            bare_name(tokens, at);
        }
        is_table = match tokens[at].token {
            Token::LParen | Token::LBracket => {
                around.push(std::mem::take(&mut place));
                is_table
            }
            Token::RParen | Token::RBracket => {
                place = around.pop().unwrap_or_default();
                false
            }
            Token::Comma => place.in_list,
            Token::Word(_) => place.announces_table(tokens, at),
            _ => false,
        };
        at += 1;
    }
}

impl TokenContext {
    /// Takes note of a word; whether a table comes next.
    fn announces_table(&mut self, tokens: &[TokenWithSpan], at: usize) -> bool {
        let before = at.checked_sub(1).map_or("", |before| word_at(tokens, before));
        if at > 0 && tokens[at - 1].token == Token::Period {
            return false;
        }
        let is_paren = tokens.get(at + 1).is_some_and(|next| next.token == Token::LParen);
        match (before, word_at(tokens, at)) {
            (_, "select") => *self = TokenContext { is_statement: true, ..TokenContext::default() },
            (_, "table") => return true,
            ("as", _) => {}
            (_, "join") => return true,
            (_, "update") if !is_paren => {
                self.is_statement = true;
                return true;
            }
            ("delete", "from") | ("merge", "into") => {
                self.has_using = true;
                return true;
            }
            ("distinct", "from") => {}
            (_, "from") if self.is_statement => {
                self.in_list = true;
                return true;
            }
            (_, "using") if std::mem::take(&mut self.has_using) => {
                self.in_list = true;
                return true;
            }
            (
                _,
                "where" | "group" | "having" | "window" | "order" | "limit" | "for" | "returning" | "set"
                | "values",
            ) => {
                (self.in_list, self.has_using) = (false, false);
            }
            _ => {}
        }
        false
    }
}

fn bare_name(tokens: &mut Vec<TokenWithSpan>, at: usize) {
    let is = |tokens: &[TokenWithSpan], at: usize, token: Token| {
        tokens.get(at).is_some_and(|it| it.token == token)
    };
    if word_at(tokens, at) != "only" {
        if let Some(end) = end_of_name(tokens, at).filter(|end| is(tokens, *end, Token::Mul)) {
            tokens.remove(end);
        }
    } else if end_of_name(tokens, at + 1).is_some() {
        tokens.remove(at);
    } else if is(tokens, at + 1, Token::LParen)
        && let Some(end) = end_of_name(tokens, at + 2).filter(|end| is(tokens, *end, Token::RParen))
    {
        tokens.remove(end);
        tokens.drain(at..at + 2);
    }
}

/// Where a name with its schema ends, if one begins here.
fn end_of_name(tokens: &[TokenWithSpan], mut at: usize) -> Option<usize> {
    // A query in parentheses.
    if word_at(tokens, at) == "select" {
        return None;
    }
    while matches!(tokens.get(at)?.token, Token::Word(_)) {
        if tokens.get(at + 1).is_none_or(|next| next.token != Token::Period) {
            return Some(at + 1);
        }
        at += 2;
    }
    None
}
