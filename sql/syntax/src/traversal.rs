//! SEARCH and CYCLE after a query of WITH. `sqlparser` reads each as one more query of that WITH, named by a marker.
//!
//! | written | read as |
//! |---|---|
//! | `search depth first by a, b set s` | `, ⟨depth first⟩(a, b, s) as (values (true))` |
//! | `cycle a, b set m to 'y' default 'n' using p` | `, ⟨cycle⟩(a, b, m, p) as (values ('y', 'n'))` |

use super::rewrite::{keyword, mark, mark_of, word_at};
use sqlparser::ast::{Cte, Expr, Ident, SetExpr, With};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

const DEPTH: &str = "depth first";
const BREADTH: &str = "breadth first";
const CYCLE: &str = "cycle";

/// A query of WITH and the clauses after it.
pub struct WithItem<'t> {
    pub cte: &'t Cte,
    pub search: Option<Search<'t>>,
    pub cycle: Option<Cycle<'t>>,
}

/// `SEARCH … FIRST BY by SET sequence`.
pub struct Search<'t> {
    /// Of the word SEARCH.
    pub span: Span,
    pub order: SearchOrder,
    pub by: Vec<&'t Ident>,
    pub sequence: &'t Ident,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SearchOrder {
    DepthFirst,
    BreadthFirst,
}

/// `CYCLE by SET mark TO values[0] DEFAULT values[1] USING path`.
pub struct Cycle<'t> {
    /// Of the word CYCLE.
    pub span: Span,
    pub by: Vec<&'t Ident>,
    pub mark: &'t Ident,
    pub values: &'t [Expr],
    pub path: &'t Ident,
}

/// The queries of WITH as they were written.
pub fn with_items(with: &With) -> Vec<WithItem<'_>> {
    let mut with_items: Vec<WithItem<'_>> = Vec::with_capacity(with.cte_tables.len());
    for cte in &with.cte_tables {
        match (mark_of(&cte.alias.name), with_items.last_mut()) {
            (Some(CYCLE), Some(with_item)) => with_item.cycle = cycle_of(cte),
            (Some(DEPTH), Some(with_item)) => with_item.search = search_of(cte, SearchOrder::DepthFirst),
            (Some(BREADTH), Some(with_item)) => with_item.search = search_of(cte, SearchOrder::BreadthFirst),
            _ => with_items.push(WithItem { cte, search: None, cycle: None }),
        }
    }
    with_items
}

fn names_of(cte: &Cte) -> Vec<&Ident> {
    cte.alias.columns.iter().map(|column| &column.name).collect()
}

fn search_of(cte: &Cte, order: SearchOrder) -> Option<Search<'_>> {
    let mut by = names_of(cte);
    let sequence = by.pop()?;
    Some(Search { span: cte.alias.name.span, order, by, sequence })
}

fn cycle_of(cte: &Cte) -> Option<Cycle<'_>> {
    let mut by = names_of(cte);
    let (path, mark) = (by.pop()?, by.pop()?);
    let SetExpr::Values(values) = &*cte.query.body else { return None };
    Some(Cycle { span: cte.alias.name.span, by, mark, values: &values.rows.first()?.content, path })
}

/// A clause taken apart, and the token after it.
struct Clause {
    kind: &'static str,
    names: Vec<TokenWithSpan>,
    values: Vec<TokenWithSpan>,
    end: usize,
}

/// Rewrites the clauses that begin at `at`, after a closing parenthesis. An incomplete clause is left as it is, to cause a
/// syntax error.
pub(super) fn rewrite(tokens: &mut Vec<TokenWithSpan>, at: usize) {
    let search = search(tokens, at);
    let behind = search.as_ref().map_or(at, |search| search.end);
    let cycle = cycle(tokens, behind);
    let end = cycle.as_ref().map_or(behind, |cycle| cycle.end);
    if matches!(word_at(tokens, end), "search" | "cycle") {
        return;
    }
    for (start, clause) in [(behind, cycle), (at, search)] {
        let Some(Clause { kind, names, values, end }) = clause else { continue };
        let span = tokens[start].span;
        let token = |token| TokenWithSpan::new(token, span);
        let mut query = vec![token(Token::Comma), mark(kind, span), token(Token::LParen)];
        query.extend(names);
        query.extend([token(Token::RParen), keyword("as", Keyword::AS, span), token(Token::LParen)]);
        query.extend([keyword("values", Keyword::VALUES, span), token(Token::LParen)]);
        query.extend(values);
        query.extend([token(Token::RParen), token(Token::RParen)]);
        tokens.splice(start..end, query);
    }
}

fn search(tokens: &[TokenWithSpan], at: usize) -> Option<Clause> {
    let word = |n: usize| word_at(tokens, at + n);
    let kind = match (word(0), word(1), word(2), word(3)) {
        ("search", "depth", "first", "by") => DEPTH,
        ("search", "breadth", "first", "by") => BREADTH,
        _ => return None,
    };
    let (names, end) = names_and_set(tokens, at + 4)?;
    Some(Clause { kind, names, values: vec![keyword("true", Keyword::TRUE, tokens[at].span)], end })
}

fn cycle(tokens: &[TokenWithSpan], at: usize) -> Option<Clause> {
    if word_at(tokens, at) != "cycle" {
        return None;
    }
    let span = tokens[at].span;
    let comma = || TokenWithSpan::new(Token::Comma, span);
    let (mut names, next) = names_and_set(tokens, at + 1)?;
    let find = |from: usize, word: &str| (from..tokens.len()).find(|at| word_at(tokens, *at) == word);
    let (values, using) = match word_at(tokens, next) {
        "using" => {
            let [yes, no] = [keyword("true", Keyword::TRUE, span), keyword("false", Keyword::FALSE, span)];
            (vec![yes, comma(), no], next)
        }
        "to" => {
            let default = find(next, "default")?;
            let using = find(default, "using")?;
            let (yes, no) = (constant(&tokens[next + 1..default])?, constant(&tokens[default + 1..using])?);
            ([yes, &[comma()], no].concat(), using)
        }
        _ => return None,
    };
    names.extend([comma(), name(tokens, using + 1)?]);
    Some(Clause { kind: CYCLE, names, values, end: using + 2 })
}

/// `a, b SET c` as `a, b, c`, and the position after it.
fn names_and_set(tokens: &[TokenWithSpan], mut at: usize) -> Option<(Vec<TokenWithSpan>, usize)> {
    let mut names = vec![];
    loop {
        names.push(name(tokens, at)?);
        let next = tokens.get(at + 1)?;
        names.push(TokenWithSpan::new(Token::Comma, next.span));
        if word_at(tokens, at + 1) == "set" {
            names.push(name(tokens, at + 2)?);
            return Some((names, at + 3));
        }
        if next.token != Token::Comma {
            return None;
        }
        at += 2;
    }
}

fn name(tokens: &[TokenWithSpan], at: usize) -> Option<TokenWithSpan> {
    tokens.get(at).filter(|name| matches!(name.token, Token::Word(_))).cloned()
}

/// A literal; the name of its type may come before it, or after it as in the definitions that are shown.
fn constant(tokens: &[TokenWithSpan]) -> Option<&[TokenWithSpan]> {
    let is_constant = match tokens {
        [only] => match only.token {
            Token::Word(_) => matches!(word_at(tokens, 0), "true" | "false" | "null"),
            Token::Placeholder(_) => false,
            _ => true,
        },
        [first, cast, ..] if cast.token == Token::DoubleColon => {
            matches!(first.token, Token::SingleQuotedString(_)) || word_at(tokens, 0) == "null"
        }
        [first, .., last] => {
            matches!((&first.token, &last.token), (Token::Word(_), Token::SingleQuotedString(_)))
        }
        [] => false,
    };
    is_constant.then_some(tokens)
}
