//! CREATE and EXPLAIN SAGA.

use super::DdlStatement;
use crate::cursor::Cursor;
use crate::lexer::{end_of, offset_of};
use crate::session::isolation;
use crate::{Body, Isolation};
use sql_types::quote::{quote_identifier, quote_literal};
use sql_types::types::format::OutputFormat;
use sql_types::types::{Datum, Io, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::DataType;
use sqlparser::tokenizer::Token;
use std::time::Duration;

/// What calls another system from a step.
const CALL: &str = "http_post";

#[derive(Clone, Debug)]
pub struct CreateSaga {
    /// What comes before the name: its schema, and perhaps its database.
    pub qualifiers: Vec<String>,
    pub name: String,
    pub or_replace: bool,
    pub params: Vec<(String, DataType)>,
    pub isolation: Isolation,
    /// From the start on.
    pub deadline: Option<Duration>,
    /// Steps of one stage run side by side.
    pub stages: Vec<Vec<SagaStep>>,
    /// The whole statement.
    pub source: String,
    /// The statement after the name, up to its last parenthesis.
    pub body: String,
}

#[derive(Clone, Debug)]
pub struct SagaStep {
    pub name: String,
    pub work: Work,
    pub undo: Option<Work>,
    pub retry: Option<Retry>,
    pub timeout: Option<Duration>,
    pub is_pivot: bool,
}

/// What a step does. `$name` stands for a parameter of the saga, `$step.column` for what a step gave.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Work {
    Sql(String),
    /// `CALL http_post(target, path [, body])`: each argument's text.
    Post(Vec<String>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retry {
    pub max: u32,
    pub pauses: Option<(Duration, Duration)>,
}

/// Parses what follows CREATE [OR REPLACE] SAGA.
pub(super) fn create(c: &mut Cursor<'_>, or_replace: bool) -> Result<DdlStatement> {
    let start = c.tokens.first().and_then(|token| offset_of(token.span)).unwrap_or(0);
    let mut qualifiers = c.qualified()?;
    let name = qualifiers.pop().unwrap_or_default();
    let body_start = c.offset();
    let params = match c.peek() {
        Some(Token::LParen) => {
            c.items_in_parentheses(|c| Ok((c.name()?, c.part(|parser| parser.parse_data_type())?)))?
        }
        _ => vec![],
    };
    let isolation = if c.take(&["isolation"]) {
        c.take(&["level"]);
        isolation(c)?
    } else {
        Isolation::ReadCommitted
    };
    let deadline = if c.take(&["deadline"]) { Some(duration(c)?) } else { None };
    c.expect(&["as"])?;
    let stages = c.items_in_parentheses(stage)?;
    let body_end = c.tokens.get(c.at - 1).and_then(|token| end_of(token.span)).unwrap_or(c.end);
    let body = c.text[body_start..body_end].to_owned();
    let source = c.text[start..c.end].trim_end().to_owned();
    Ok(DdlStatement::CreateSaga(CreateSaga {
        qualifiers,
        name,
        or_replace,
        params,
        isolation,
        deadline,
        stages,
        source,
        body,
    }))
}

/// `EXPLAIN SAGA name`: a query of its plan.
pub(crate) fn explain(c: &mut Cursor<'_>) -> Result<Body> {
    c.expect(&["explain", "saga"])?;
    let name = quote_literal(&match &c.qualified()?[..] {
        [name] => name.clone(),
        parts => parts.iter().map(|part| quote_identifier(part)).collect::<Vec<_>>().join("."),
    });
    c.finish()?;
    let text = format!("SELECT regexp_split_to_table(saga_plan({name}), '\\n') AS \"QUERY PLAN\"");
    let statement = crate::parse(&text)?.pop();
    statement
        .map(|statement| statement.body)
        .ok_or_else(|| SqlError::internal("EXPLAIN SAGA without a query"))
}

fn stage(c: &mut Cursor<'_>) -> Result<Vec<SagaStep>> {
    if !c.take(&["parallel"]) {
        return Ok(vec![step(c)?]);
    }
    let steps = c.items_in_parentheses(step)?;
    if steps.iter().any(|step| step.is_pivot) {
        let message = "a step in PARALLEL cannot be the pivot of a saga";
        return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message)
            .with_detail("It would be undefined whether the parallel steps can still be compensated."));
    }
    Ok(steps)
}

fn step(c: &mut Cursor<'_>) -> Result<SagaStep> {
    c.expect(&["step"])?;
    let name = c.name()?;
    c.expect(&["do"])?;
    let mut step = SagaStep { name, work: work(c)?, undo: None, retry: None, timeout: None, is_pivot: false };
    loop {
        if step.undo.is_none() && c.take(&["compensate"]) {
            step.undo = Some(work(c)?);
        } else if step.retry.is_none() && c.take(&["retry"]) {
            step.retry = Some(retry(c)?);
        } else if step.timeout.is_none() && c.take(&["timeout"]) {
            step.timeout = Some(duration(c)?);
        } else if !step.is_pivot && c.take(&["pivot"]) {
            step.is_pivot = true;
        } else {
            return Ok(step);
        }
    }
}

fn work(c: &mut Cursor<'_>) -> Result<Work> {
    if !c.take(&["call"]) {
        return c.string().map(Work::Sql);
    }
    if c.word().is_some_and(|word| word != CALL) {
        let message = format!("a step of a saga cannot call {}", c.label()?);
        return Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, message)
            .with_hint("Use http_post(target, path, body), or call a function in SQL."));
    }
    c.expect(&[CALL])?;
    let args = c.items_in_parentheses(argument)?;
    if !(2..=3).contains(&args.len()) {
        let message = format!("http_post takes a target, a path and a body, not {} arguments", args.len());
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
    }
    Ok(Work::Post(args))
}

/// The text of an argument, up to the comma or parenthesis that ends it.
fn argument(c: &mut Cursor<'_>) -> Result<String> {
    let (start, mut depth) = (c.at, 0_u32);
    loop {
        match c.peek() {
            Some(Token::LParen | Token::LBracket) => depth += 1,
            Some(Token::Comma | Token::RParen) if depth == 0 => break,
            Some(Token::RParen | Token::RBracket) => depth = depth.saturating_sub(1),
            Some(_) => {}
            None => return Err(c.error()),
        }
        c.at += 1;
    }
    let place = |at: usize| c.tokens.get(at).map(|token| token.span);
    let from = place(start).and_then(offset_of);
    let to = c.at.checked_sub(1).filter(|last| *last >= start).and_then(place).and_then(end_of);
    match (from, to) {
        (Some(from), Some(to)) => Ok(c.text[from..to].to_owned()),
        _ => Err(c.error()),
    }
}

/// `(max N [, backoff 'first' [.. 'longest']])`.
fn retry(c: &mut Cursor<'_>) -> Result<Retry> {
    c.expect_token(&Token::LParen)?;
    c.expect(&["max"])?;
    let max = c.integer()?.ok_or_else(|| c.error())?;
    let max = u32::try_from(max).ok().filter(|max| *max > 0).ok_or_else(|| {
        SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "a step of a saga needs one attempt at least")
    })?;
    let mut pauses = None;
    if c.take_token(&Token::Comma) {
        c.expect(&["backoff"])?;
        let first = duration(c)?;
        let max_backoff = match c.take_token(&Token::Period) {
            true => {
                c.expect_token(&Token::Period)?;
                duration(c)?
            }
            false => first,
        };
        pauses = Some((first, max_backoff.max(first)));
    }
    c.expect_token(&Token::RParen)?;
    Ok(Retry { max, pauses })
}

/// An interval above zero, as text.
fn duration(c: &mut Cursor<'_>) -> Result<Duration> {
    const DAY: i64 = 86_400_000_000;
    let at = c.offset();
    let text = c.string()?;
    let format = OutputFormat::default();
    let value = Io::new(&format).input(TypeRef::of(Oid::INTERVAL), &text).map_err(|error| error.at(at))?;
    let micros = match value {
        Datum::Interval(interval) => {
            let days = i64::from(interval.months) * 30 + i64::from(interval.days);
            days.checked_mul(DAY).and_then(|days| days.checked_add(interval.micros))
        }
        _ => None,
    };
    let micros = micros.and_then(|micros| u64::try_from(micros).ok()).filter(|micros| *micros > 0);
    micros.map(Duration::from_micros).ok_or_else(|| {
        let message = format!("\"{text}\" is no time to wait");
        SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message).at(at)
    })
}
