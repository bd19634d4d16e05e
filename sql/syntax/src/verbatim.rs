//! DDL stores an expression by printing its tree, but some of the forms that `rewrite` makes do not print as SQL. DDL keeps
//! those as text in a placeholder, which prints unchanged. They are parsed when the stored text is bound.

use super::conflict::closing;
use super::lexer::{end_of, offset_of, tokens};
use super::rewrite::{is_paren, rewritten, word_at};
use super::{expression, xml};
use sqlparser::ast::{Expr, Value};
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// Whether printing the tree of an expression would lose a part of it.
fn is_needed(text: &str) -> bool {
    let Ok(written) = tokens(text) else { return false };
    let read = rewritten(text, written.clone());
    // ONLY leaves no trace in the tree.
    let count_only = |all: &[TokenWithSpan]| (0..all.len()).filter(|at| word_at(all, *at) == "only").count();
    let differs = |tree: Expr| expression(&tree.to_string()).ok() != Some(tree);
    read != written && (count_only(&read) != count_only(&written) || expression(text).is_ok_and(differs))
}

/// Returns `tree`, or a placeholder with the text of its tokens if it would not print as they were written.
pub(super) fn printable(text: &str, tokens: &[TokenWithSpan], tree: Expr) -> Expr {
    let written = source(text, tokens);
    if is_needed(&written) { Expr::Value(Value::Placeholder(written).with_empty_span()) } else { tree }
}

/// Replaces the calls and tests of SQL/XML with tokens that print as their text.
pub(super) fn keep_xml(text: &str, tokens: &[TokenWithSpan]) -> Vec<TokenWithSpan> {
    let (mut kept, mut at) = (Vec::with_capacity(tokens.len()), 0);
    while let Some(token) = tokens.get(at) {
        let word = |ahead: usize| word_at(tokens, at + ahead);
        let test = if word(1) == "not" { 2 } else { 1 };
        let placeholder =
            |part: &[TokenWithSpan]| TokenWithSpan::new(Token::Placeholder(source(text, part)), token.span);
        if xml::is_function(word(0))
            && is_paren(tokens, at + 1)
            && let Some(close) = closing(tokens, at + 1)
        {
            kept.push(placeholder(&tokens[at..=close]));
            at = close;
        } else if word(0) == "is" && word(test) == xml::DOCUMENT {
            kept.push(TokenWithSpan::new(Token::CustomBinaryOperator("IS".to_owned()), token.span));
            kept.push(placeholder(&tokens[at + 1..=at + test]));
            at += test;
        } else {
            kept.push(token.clone());
        }
        at += 1;
    }
    kept
}

/// The text of tokens, without comments or blanks inside qualified names. A column that names an XML node gets an alias, so
/// that the node keeps its name when the column is renamed.
fn source(text: &str, tokens: &[TokenWithSpan]) -> String {
    let written = |token: &TokenWithSpan| {
        let place = offset_of(token.span).zip(end_of(token.span));
        place.and_then(|(start, end)| text.get(start..end)).unwrap_or_default()
    };
    // Each open bracket has a flag that says whether its items name nodes.
    let (mut out, mut open) = (String::new(), vec![]);
    for (at, token) in tokens.iter().enumerate() {
        if let [.., before, column] = &tokens[..at]
            && open.last() == Some(&true)
            && matches!(before.token, Token::LParen | Token::Comma | Token::Period)
            && matches!((&column.token, &token.token), (Token::Word(_), Token::Comma | Token::RParen))
        {
            out.extend([" AS ", written(column)]);
        }
        if matches!(token.token, Token::LParen | Token::LBracket) {
            open.push(matches!(word_at(tokens, at.saturating_sub(1)), "xmlforest" | "xmlattributes"));
        } else if matches!(token.token, Token::RParen | Token::RBracket) {
            open.pop();
        }
        if at > 0 && token.token != Token::Period && tokens[at - 1].token != Token::Period {
            out.push(' ');
        }
        out += written(token);
    }
    out
}

/// Parses an expression for DDL that is going to store it.
pub fn printable_expression(text: &str) -> sql_types::Result<Expr> {
    Ok(printable(text, &tokens(text)?, expression(text)?))
}
