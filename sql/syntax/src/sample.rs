//! TABLESAMPLE with any method and any seed, which `sqlparser` cannot parse (see `rewrite`).
//!
//! `tablesample s.m (a) repeatable (b)` is read as `tablesample bernoulli (('m', (a), (b)))`.

use super::conflict::closing;
use super::rewrite::{is_paren, keyword, word_at};
use sqlparser::ast::{Expr, TableSample, Value, ValueWithSpan};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

pub struct SampleClause<'t> {
    pub method: &'t str,
    pub size: &'t Expr,
    pub seed: Option<&'t Expr>,
}

impl SampleClause<'_> {
    pub fn of(sample: &TableSample) -> Option<SampleClause<'_>> {
        let Expr::Tuple(parts) = &sample.quantity.as_ref()?.value else { return None };
        let [Expr::Value(ValueWithSpan { value: Value::SingleQuotedString(method), .. }), size, seed @ ..] =
            &parts[..]
        else {
            return None;
        };
        Some(SampleClause { method, size, seed: seed.first() })
    }
}

/// `start` is the position after TABLESAMPLE.
pub(super) fn rewrite(tokens: &mut Vec<TokenWithSpan>, start: usize) {
    let is_qualified = tokens.get(start + 1).is_some_and(|next| next.token == Token::Period);
    let name = if is_qualified { start + 2 } else { start };
    let Some(TokenWithSpan { token: Token::Word(method), span }) = tokens.get(name).cloned() else { return };
    let end_of_list = |open| is_paren(tokens, open).then(|| closing(tokens, open)).flatten();
    let Some(mut end) = end_of_list(name + 1) else { return };
    if word_at(tokens, end + 1) == "repeatable"
        && let Some(close) = end_of_list(end + 2)
    {
        tokens[end + 1].token = Token::Comma;
        end = close;
    }
    let last = tokens[end].clone();
    tokens.splice(end..end, [last.clone(), last]);
    let opening = [Token::LParen, Token::LParen, Token::SingleQuotedString(method.value), Token::Comma];
    let opening = opening.map(|token| TokenWithSpan::new(token, span));
    tokens.splice(start..=name, [keyword("bernoulli", Keyword::BERNOULLI, span)].into_iter().chain(opening));
}
