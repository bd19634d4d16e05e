//! The keys of ROLLUP, CUBE and GROUPING SETS. `sqlparser` takes any parenthesis that begins one for a list of keys.

use super::word_at;
use crate::conflict::closing;
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// Whether the innermost of the open parentheses is that of GROUPING SETS.
pub(super) fn is_among_sets(tokens: &[TokenWithSpan], open: &[usize]) -> bool {
    open.last().is_some_and(|at| {
        *at > 1 && (word_at(tokens, at - 2), word_at(tokens, at - 1)) == ("grouping", "sets")
    })
}

/// Whether it is that of ROLLUP or CUBE. A function of such a name is not harmed by more parentheses.
fn is_in_rollup(tokens: &[TokenWithSpan], open: &[usize]) -> bool {
    open.last().is_some_and(|at| {
        *at > 1
            && matches!(word_at(tokens, at - 1), "rollup" | "cube")
            && (tokens[at - 2].token == Token::Comma || word_at(tokens, at - 2) == "by")
    })
}

/// Makes a list of one key, if the parenthesis at `start` begins a key that is an expression.
pub(super) fn enclose_key(tokens: &mut Vec<TokenWithSpan>, open: &[usize], start: usize) {
    let is_among_keys = is_among_sets(tokens, open) || is_in_rollup(tokens, open);
    if !is_among_keys || !matches!(tokens[start - 1].token, Token::LParen | Token::Comma) {
        return;
    }
    let mut depth = 0_usize;
    let end = (start..tokens.len()).find(|at| {
        match tokens[*at].token {
            Token::RParen | Token::Comma if depth == 0 => return true,
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket => depth = depth.saturating_sub(1),
            _ => {}
        }
        false
    });
    let is_query = matches!(word_at(tokens, start + 1), "select" | "with");
    if let Some(end) = end.filter(|end| is_query || closing(tokens, start) != Some(end - 1)) {
        tokens.insert(end, TokenWithSpan::new(Token::RParen, tokens[end].span));
        tokens.insert(start, tokens[start].clone());
    }
}
