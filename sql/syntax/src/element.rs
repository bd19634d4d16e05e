//! `SET a[1] = value`: the crate knows whole columns there. It reads `a = ⟨element⟩(a[1], value)`.

use super::rewrite::{is_paren, mark, mark_of, word_at};
use sqlparser::ast::{AccessExpr, Expr, FunctionArg, FunctionArgExpr, FunctionArguments};
use sqlparser::tokenizer::{Token, TokenWithSpan};

const ELEMENT: &str = "element";

/// The subscripts and the value of an assignment to an element.
pub fn element_of(value: &Expr) -> Option<(&[AccessExpr], &Expr)> {
    let Expr::Function(call) = value else { return None };
    let name = call.name.0.first()?.as_ident()?;
    let FunctionArguments::List(list) = &call.args else { return None };
    match (mark_of(name)?, &list.args[..]) {
        (ELEMENT, [target, value]) => match plain(target)? {
            Expr::CompoundFieldAccess { access_chain, .. } => Some((access_chain, plain(value)?)),
            _ => None,
        },
        _ => None,
    }
}

fn plain(arg: &FunctionArg) -> Option<&Expr> {
    match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(arg)) => Some(arg),
        _ => None,
    }
}

/// Rewrites the assignments that begin at `at`.
pub(super) fn rewrite(tokens: &mut Vec<TokenWithSpan>, mut at: usize) {
    loop {
        let mut end = end_of_value(tokens, at);
        if let Some(equals) = subscripts_end(tokens, at) {
            let span = tokens[at].span;
            let token = |token| TokenWithSpan::new(token, span);
            let target = tokens[at..equals].to_vec();
            tokens.insert(end, token(Token::RParen));
            let call = [tokens[equals].clone(), mark(ELEMENT, span), token(Token::LParen)];
            let call = call.into_iter().chain(target).chain([token(Token::Comma)]);
            let before = tokens.len();
            tokens.splice(at + 1..=equals, call);
            end += 1 + tokens.len() - before;
        }
        match tokens.get(end).map(|t| &t.token) {
            Some(Token::Comma) => at = end + 1,
            _ => return,
        }
    }
}

/// The place of `=` behind a name with subscripts.
fn subscripts_end(tokens: &[TokenWithSpan], at: usize) -> Option<usize> {
    let token = |at: usize| tokens.get(at).map(|t| &t.token);
    let mut end = at + 1;
    if !matches!(token(at), Some(Token::Word(_))) || token(end) != Some(&Token::LBracket) {
        return None;
    }
    while token(end) == Some(&Token::LBracket) {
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
    (token(end) == Some(&Token::Eq)).then_some(end)
}

/// Where an assignment ends: at a comma, the next clause, or the end of what stands around it.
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
