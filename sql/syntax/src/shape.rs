//! Rejects clauses of other SQL dialects, which `sqlparser` accepts but PostgreSQL's grammar does not, and which would
//! otherwise be ignored.

use super::errors::syntax;
use super::form::{Fault, first_fault};
use super::rewrite::word_at;
use sql_types::Result;
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// What a statement or subquery begins with, once it is known.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verb {
    Unknown,
    Select,
    Insert,
    /// UPDATE up to SET.
    UpdateTarget,
    Update,
    /// DELETE up to USING, WHERE or RETURNING.
    DeleteTarget,
    Delete,
    /// MERGE has words of all the others.
    Merge,
    /// `TABLE name`.
    Table,
}

/// Fails with 42601 at the first token that has no place in PostgreSQL.
pub(super) fn check_shape(text: &str, tokens: &[TokenWithSpan], end: usize) -> Result<()> {
    let query = is_query(tokens);
    let first = first_foreign(tokens).into_iter().chain(second_literal(tokens)).chain(misplaced(tokens));
    let foreign = first.min().map(|at| Fault { at, error: None });
    let own = if query { first_fault(tokens) } else { None };
    let fault = foreign.into_iter().chain(own).min_by_key(|fault| fault.at);
    match fault {
        Some(Fault { error: Some(error), .. }) => Err(error),
        Some(Fault { at, .. }) => Err(syntax(text, tokens.get(at), end)),
        None => Ok(()),
    }
}

/// DDL contains ON DELETE and BEFORE UPDATE.
fn is_query(tokens: &[TokenWithSpan]) -> bool {
    let first = word_at(tokens, 0);
    matches!(first, "select" | "insert" | "update" | "delete" | "with" | "values" | "table" | "merge")
        || tokens.first().is_some_and(|t| t.token == Token::LParen)
}

/// An alias of INSERT's table without AS.
fn after_target(tokens: &[TokenWithSpan], name: usize) -> Option<usize> {
    let mut at = name + 1;
    while tokens.get(at).is_some_and(|t| t.token == Token::Period) {
        at += 2;
    }
    let known = ["as", "values", "select", "default", "overriding", "with", "table", "set"];
    match tokens.get(at).map(|t| &t.token) {
        Some(Token::Word(_)) if !known.contains(&word_at(tokens, at)) => Some(at),
        _ => None,
    }
}

/// Two literals side by side: the lexer has joined those that belong together.
fn second_literal(tokens: &[TokenWithSpan]) -> Option<usize> {
    let literals = |pair: &[TokenWithSpan]| {
        matches!(pair[0].token, Token::SingleQuotedString(_) | Token::Number(..))
            && matches!(pair[1].token, Token::SingleQuotedString(_))
    };
    tokens.windows(2).position(literals).map(|at| at + 1)
}

/// Words that the grammar follows with something else than what appears there.
fn misplaced(tokens: &[TokenWithSpan]) -> Option<usize> {
    let is = |at: usize, token: &Token| tokens.get(at).is_some_and(|t| t.token == *token);
    let word = |at: usize| word_at(tokens, at);
    let literal = |at: usize| matches!(tokens.get(at).map(|t| &t.token), Some(Token::SingleQuotedString(_)));
    (0..tokens.len()).find_map(|at| match word(at) {
        "coalesce" | "greatest" | "least" | "nullif" | "current_date" | "current_timestamp" | "localtime"
        | "localtimestamp" | "current_time"
            if is(at + 1, &Token::LParen) && is(at + 2, &Token::RParen) =>
        {
            Some(at + 2)
        }
        "distinct" if at > 0 && is(at - 1, &Token::LParen) && is(at + 1, &Token::Mul) => Some(at + 1),
        "distinct" if word(at + 1) == "on" && is(at + 3, &Token::RParen) => Some(at + 3),
        "collate" if literal(at + 1) => Some(at + 1),
        "tablesample" if !is(at + 2, &Token::LParen) && !is(at + 2, &Token::Period) => Some(at + 2),
        "exists" if is(at + 1, &Token::LParen) && !is(at + 2, &Token::LParen) => {
            let queries = ["select", "values", "with", "table"];
            (!queries.contains(&word(at + 2))).then_some(at + 2)
        }
        _ => None,
    })
}

fn first_foreign(tokens: &[TokenWithSpan]) -> Option<usize> {
    let word = |at: usize| word_at(tokens, at);
    let is_label = |at: usize| {
        let before = at.checked_sub(1).map(|b| &tokens[b].token);
        before == Some(&Token::Period) || word(at.saturating_sub(1)) == "as"
    };
    if !is_query(tokens) {
        return None;
    }
    // Inside parentheses the verbs may be names of columns.
    let (mut verb, mut depth) = (Verb::Unknown, 0_usize);
    for (at, token) in tokens.iter().enumerate() {
        match token.token {
            Token::LParen => depth += 1,
            Token::RParen => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth > 0 {
            continue;
        }
        verb = match (verb, word(at)) {
            // WITH update AS (...)
            (Verb::Unknown, _) if word(at + 1) == "as" => Verb::Unknown,
            (Verb::Unknown, "select") => Verb::Select,
            (Verb::Unknown, "merge") if word(at + 1) != "into" => return Some(at + 1),
            (Verb::Unknown, "merge") => Verb::Merge,
            (Verb::Unknown, "table") => Verb::Table,
            (Verb::Table, _) if token.token == Token::Comma => return Some(at),
            (Verb::Table, "union" | "except" | "intersect" | "order") => Verb::Unknown,
            (Verb::Select, "from")
                if word(at.saturating_sub(1)) != "distinct"
                    && matches!(tokens.get(at + 1).map(|t| &t.token), Some(Token::SingleQuotedString(_))) =>
            {
                return Some(at + 1);
            }
            (Verb::Select, "from")
                if word(at + 1) == "values"
                    && tokens.get(at + 2).is_some_and(|t| t.token == Token::LParen) =>
            {
                return Some(at + 2);
            }
            (Verb::Select, "fetch") if !is_label(at) && !matches!(word(at + 1), "first" | "next") => {
                return Some(at + 1);
            }
            (Verb::Insert, "into") => match after_target(tokens, at + 1) {
                Some(stray) => return Some(stray),
                None => Verb::Insert,
            },
            (Verb::Unknown, "insert") if word(at + 1) != "into" => return Some(at + 1),
            (Verb::Unknown, "insert") => Verb::Insert,
            (Verb::Unknown, "update") => Verb::UpdateTarget,
            (Verb::Unknown, "delete") if word(at + 1) != "from" => return Some(at + 1),
            (Verb::Unknown, "delete") => Verb::DeleteTarget,
            (Verb::UpdateTarget, "set") => Verb::Update,
            (Verb::DeleteTarget, "using" | "where" | "returning") => Verb::Delete,
            (Verb::UpdateTarget, "join" | "from") | (Verb::DeleteTarget, "join") => return Some(at),
            (Verb::UpdateTarget | Verb::DeleteTarget, _) if token.token == Token::Comma => return Some(at),
            (Verb::Update | Verb::DeleteTarget | Verb::Delete, "limit" | "order") => return Some(at),
            (Verb::Select, "minus") if word(at + 1) == "select" => return Some(at + 1),
            (Verb::Select, "by") if matches!(word(at - 1), "union" | "except" | "intersect" | "all") => {
                return Some(at);
            }
            (verb, _) => verb,
        };
    }
    None
}
