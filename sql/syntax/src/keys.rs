//! Index and foreign key syntax that `sqlparser` cannot parse, encoded as markers in names (see `rewrite`).
//!
//! | written | read as |
//! |---|---|
//! | `create index on only t` | `create index on ⟨only⟩.t` |
//! | `create index on t (a gist_trgm_ops (siglen = 64))` | `create index on t (a ⟨siglen=64⟩.gist_trgm_ops)` |
//! | `references t on delete set null (a, b)` | `references ⟨a⟩.⟨b⟩.t on delete set null` |
//! | `a int constraint c unique nulls not distinct` | `a int constraint ⟨c⟩ unique` |
//! | `unique (a) include (b) with (fillfactor = 70)` | `unique (a) include (b, ⟨fillfactor=70⟩)` |
//! | `unique (a, b without overlaps)` | `unique (a, b ⟨without overlaps⟩)` |
//! | `foreign key (a, period b)` | `foreign key (a, b, ⟨period⟩)`; so too in REFERENCES |

use super::errors::syntax;
use super::lexer::offset_of;
use super::rewrite::{is_paren, keyword, mark, mark_of, word_at};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::{Ident, IndexColumn, ObjectName};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan, Word};

/// The markers before the name of a table, and the name without them.
pub fn unmarked(name: &ObjectName) -> (Vec<&str>, ObjectName) {
    let marks: Vec<&str> = name.0.iter().map_while(|part| mark_of(part.as_ident()?)).collect();
    let rest = ObjectName(name.0[marks.len()..].to_vec());
    (marks, rest)
}

/// The name of a column's UNIQUE, and whether that says NULLS NOT DISTINCT.
pub fn unique_name(name: Option<&Ident>) -> (Option<Ident>, bool) {
    match name.and_then(mark_of) {
        Some(own) => ((!own.is_empty()).then(|| Ident::with_quote('"', own)), true),
        None => (name.cloned(), false),
    }
}

/// The name and value of an option of a key's index, when a name in its INCLUDE is the marker of one.
pub fn index_option(included: &Ident) -> Option<(&str, &str)> {
    mark_of(included).filter(|_| super::tablespace::named_by(included).is_none())?.split_once('=')
}

const WITHOUT_OVERLAPS: &str = "without overlaps";

/// Whether the last column of a key is WITHOUT OVERLAPS.
pub fn is_temporal(columns: &[IndexColumn]) -> bool {
    columns
        .last()
        .and_then(|last| last.operator_class.as_ref())
        .is_some_and(|class| unmarked(class).0 == [WITHOUT_OVERLAPS])
}

const PERIOD: &str = "period";

/// The columns of one side of a foreign key, and whether the last is its PERIOD.
pub fn with_period(columns: &[Ident]) -> (&[Ident], bool) {
    match columns.split_last() {
        Some((last, columns)) if mark_of(last) == Some(PERIOD) => (columns, true),
        _ => (columns, false),
    }
}

/// Outside of a foreign key, the word is a column's name that its type follows.
fn is_period(tokens: &[TokenWithSpan], at: usize) -> bool {
    let is_last = tokens[at - 1].token == Token::Comma
        && tokens.get(at + 2).is_some_and(|it| it.token == Token::RParen);
    let open = tokens[..at].iter().rposition(|it| !matches!(it.token, Token::Word(_) | Token::Comma));
    is_last
        && open.filter(|open| *open > 2 && is_paren(tokens, *open)).is_some_and(|open| {
            matches!(word_at(tokens, start_of_name(tokens, open - 1) - 1), "foreign" | "references")
        })
}

pub(super) fn take(text: &str, tokens: &mut Vec<TokenWithSpan>, end: usize) -> Result<()> {
    if !matches!(word_at(tokens, 0), "create" | "alter") || word_at(tokens, 1) == "schema" {
        return Ok(());
    }
    let makes_index = word_at(tokens, 0) == "create" && (1..3).any(|at| word_at(tokens, at) == "index");
    let mut at = 0;
    while at < tokens.len() {
        let word = |n: usize| word_at(tokens, at + n);
        match (word(0), word(1), word(2), word(3)) {
            ("on", "only", ..) if makes_index => {
                tokens.remove(at + 1);
                put_before(tokens, at + 1, &["only".to_owned()]);
            }
            (class, ..) if makes_index && class.ends_with("_ops") && has_class_options(tokens, at) => {
                let (options, after) =
                    options(tokens, at + 1).map_err(|fault| syntax(text, tokens.get(fault), end))?;
                tokens.drain(at + 1..after);
                put_before(tokens, start_of_name(tokens, at), &options);
            }
            ("on", "update", "set", action @ ("null" | "default")) if is_paren(tokens, at + 4) => {
                let action = action.to_uppercase();
                let message =
                    format!("a column list with SET {action} is only supported for ON DELETE actions");
                let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message);
                return Err(offset_of(tokens[at].span).into_iter().fold(error, SqlError::at));
            }
            ("on", "delete", "set", "null" | "default") if is_paren(tokens, at + 4) => {
                move_columns(tokens, at + 4).map_err(|fault| syntax(text, tokens.get(fault), end))?;
            }
            ("without", "overlaps", ..)
                if !makes_index && tokens.get(at + 2).is_some_and(|next| next.token == Token::RParen) =>
            {
                tokens[at + 1] = mark(WITHOUT_OVERLAPS, tokens[at + 1].span);
                tokens.remove(at);
            }
            ("period", ..) if is_period(tokens, at) => {
                let span = tokens.remove(at).span;
                tokens.splice(at + 1..at + 1, [TokenWithSpan::new(Token::Comma, span), mark(PERIOD, span)]);
            }
            ("unique", "nulls", "distinct", _) if !is_paren(tokens, at + 3) => {
                drop(tokens.drain(at + 1..at + 3))
            }
            ("unique", "nulls", "not", "distinct") if !is_paren(tokens, at + 4) => mark_unique(tokens, at),
            ("with", ..) if is_paren(tokens, at + 1) && !makes_index => match before_options(tokens, at) {
                "key" | "unique" if !is_closed(tokens, at) => {
                    return Err(SqlError::not_built("WITH behind the key of a single column")
                        .with_hint("Write the key as a constraint of the table."));
                }
                "key" | "unique" | "distinct" | "include" | "exclude" if is_closed(tokens, at) => {
                    move_options(tokens, at).map_err(|fault| syntax(text, tokens.get(fault), end))?;
                }
                _ => {}
            },
            _ => {}
        }
        at += 1;
    }
    Ok(())
}

/// The error is the position of a token that does not belong in a list of names.
fn move_columns(tokens: &mut Vec<TokenWithSpan>, open: usize) -> Result<(), usize> {
    let references = (0..open).rev().find(|at| word_at(tokens, *at) == "references").ok_or(open)?;
    let mut names = vec![];
    loop {
        let at = open + 1 + 2 * names.len();
        let token = |at: usize| tokens.get(at).map(|found| &found.token);
        let Some(Token::Word(name)) = token(at) else { return Err(at) };
        names.push(name.value.clone());
        match token(at + 1) {
            Some(Token::Comma) => {}
            Some(Token::RParen) => break,
            _ => return Err(at + 1),
        }
    }
    tokens.drain(open..=open + 2 * names.len());
    put_before(tokens, references + 1, &names);
    Ok(())
}

pub(super) fn is_closed(tokens: &[TokenWithSpan], at: usize) -> bool {
    at > 0 && tokens[at - 1].token == Token::RParen
}

/// The word that says what the list before a WITH is; without a list, the word before the WITH.
fn before_options(tokens: &[TokenWithSpan], with: usize) -> &str {
    let mut depth = 0;
    let start = (0..with).rev().find(|at| {
        depth += i32::from(tokens[*at].token == Token::RParen) - i32::from(is_paren(tokens, *at));
        depth <= 0
    });
    let Some(start) = start else { return "" };
    let word = |back: usize| start.checked_sub(back).map_or("", |at| word_at(tokens, at));
    let word_place = if is_paren(tokens, start) { start.saturating_sub(1) } else { start };
    let leading = word_place.checked_sub(1).map(|at| &tokens[at].token);
    // Each of the words may also be the name of a table or a view.
    match (is_paren(tokens, start), word(3), word(2), word(1)) {
        _ if leading == Some(&Token::Period) => "",
        (false, .., "primary") => word(0),
        (false, ..) if word(0) == "unique" => "unique",
        (true, "exclude", "using", _) => "exclude",
        (true, _, "primary", "key") | (true, .., "unique" | "distinct") => word(1),
        (true, .., "include") if leading == Some(&Token::RParen) => "include",
        (true, _, "add", "exclude") | (true, "constraint", _, "exclude") => "exclude",
        (true, .., "exclude") if matches!(leading, Some(Token::Comma | Token::LParen)) => "exclude",
        _ => "",
    }
}

fn start_of_name(tokens: &[TokenWithSpan], last: usize) -> usize {
    if last > 2 && tokens[last - 1].token == Token::Period { last - 2 } else { last }
}

/// A class follows its column or expression, which a call does not.
fn has_class_options(tokens: &[TokenWithSpan], class: usize) -> bool {
    let before = start_of_name(tokens, class) - 1;
    matches!(tokens[before].token, Token::Word(_) | Token::RParen)
        && !matches!(word_at(tokens, before), "where" | "and" | "or" | "not")
        && is_paren(tokens, class + 1)
        && tokens.get(class + 3).is_some_and(|third| third.token == Token::Eq)
}

/// The `name=value` of each option in the parentheses at `open`, and the position after them. The error is the position of
/// a token that does not belong there.
fn options(tokens: &[TokenWithSpan], open: usize) -> Result<(Vec<String>, usize), usize> {
    let token = |at: usize| tokens.get(at).map(|found| &found.token);
    let (mut options, mut at) = (vec![], open + 1);
    loop {
        let Some(Token::Word(name)) = token(at) else { return Err(at) };
        let (value, next) = match (token(at + 1), token(at + 2)) {
            (Some(Token::Eq), Some(Token::Number(value, _) | Token::SingleQuotedString(value))) => {
                (&**value, at + 3)
            }
            (Some(Token::Eq), Some(Token::Word(value))) => (&*value.value, at + 3),
            (Some(Token::Eq), _) => return Err(at + 2),
            _ => ("true", at + 1),
        };
        options.push(format!("{}={value}", name.value));
        at = next + 1;
        match token(next) {
            Some(Token::Comma) => {}
            Some(Token::RParen) => return Ok((options, at)),
            _ => return Err(next),
        }
    }
}

fn move_options(tokens: &mut Vec<TokenWithSpan>, with: usize) -> Result<(), usize> {
    let span = tokens[with].span;
    let plain = |token| TokenWithSpan::new(token, span);
    let (options, at) = options(tokens, with + 1)?;
    let mut marks: Vec<_> =
        options.iter().flat_map(|option| [plain(Token::Comma), mark(option, span)]).collect();
    if before_options(tokens, with) != "include" {
        marks.splice(
            ..1,
            [plain(Token::RParen), keyword("include", Keyword::INCLUDE, span), plain(Token::LParen)],
        );
    }
    tokens.splice(with - 1..at - 1, marks);
    Ok(())
}

fn mark_unique(tokens: &mut Vec<TokenWithSpan>, unique: usize) {
    tokens.drain(unique + 1..unique + 4);
    let is_named = unique > 1 && word_at(tokens, unique - 2) == "constraint";
    let before = tokens[unique - 1].clone();
    match before.token {
        Token::Word(name) if is_named => tokens[unique - 1] = mark(&name.value, before.span),
        _ => {
            let span = tokens[unique].span;
            let word = Word { value: "constraint".into(), quote_style: None, keyword: Keyword::CONSTRAINT };
            tokens.splice(unique..unique, [TokenWithSpan::new(Token::Word(word), span), mark("", span)]);
        }
    }
}

pub(super) fn put_before(tokens: &mut Vec<TokenWithSpan>, name: usize, marks: &[String]) {
    let Some(span) = tokens.get(name).map(|token| token.span) else { return };
    let marks = marks.iter().flat_map(|text| [mark(text, span), TokenWithSpan::new(Token::Period, span)]);
    tokens.splice(name..name, marks);
}
