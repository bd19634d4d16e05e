//! EXPLAIN: its options in both syntaxes, and the statement it explains.

use super::cursor::Cursor;
use super::{Body, DdlStatement, Explain, ExplainFormat, ExplainOptions, Serialization, statement};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::tokenizer::Token;

/// Rows of each step.
const DEFAULT_SAMPLE: usize = 10;
const MAX_SAMPLE: usize = 1000;

pub(super) fn explain(c: &mut Cursor<'_>) -> Result<Explain> {
    c.expect(&["explain"])?;
    let mut written = Written { options: ExplainOptions::PLAIN, timing: None, summary: None, follow: None };
    if c.peek() == Some(&Token::LParen) && is_option_list(c) {
        c.at += 1;
        loop {
            option(c, &mut written)?;
            if c.take_token(&Token::RParen) {
                break;
            }
            c.expect_token(&Token::Comma)?;
        }
    } else {
        written.options.analyze = c.take(&["analyze"]) || c.take(&["analyse"]);
        written.options.verbose = c.take(&["verbose"]);
    }
    let (options, follow) = written.checked()?;
    let profiles = options.functions || options.trace;
    let start = c.at;
    let inner = match c.word() {
        Some("create" | "declare") => statement(c.text, c.tokens[start..].to_vec(), c.end)?,
        _ => crate::innermost(c.text, &c.tokens[start..], c.end)?,
    };
    let explainable = match &inner.body {
        Body::Bindable(tree) => profiles || !matches!(**tree, sqlparser::ast::Statement::Call(_)),
        Body::OwnDdl(definition) => {
            matches!(**definition, DdlStatement::CreateTableAs(_) | DdlStatement::Refresh { .. })
                || (profiles && matches!(**definition, DdlStatement::Do(_)))
        }
        Body::Session(session) => {
            matches!(
                **session,
                super::SessionStatement::Execute { .. } | super::SessionStatement::Declare { .. }
            )
        }
        _ => false,
    };
    if !explainable {
        c.take(&["create"]);
        return Err(c.error());
    }
    Ok(Explain { options, follow, statement: inner })
}

/// The options as they are written.
struct Written {
    options: ExplainOptions,
    timing: Option<bool>,
    summary: Option<bool>,
    follow: Option<String>,
}

impl Written {
    fn checked(self) -> Result<(ExplainOptions, Option<String>)> {
        let Written { options, timing, summary, follow } = self;
        let invalid = |message: String| Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        let of_analyze = [
            ("TIMING", timing == Some(true)),
            ("SERIALIZE", options.serialize.is_some()),
            ("SAMPLE", options.sample.is_some()),
            ("FOLLOW", follow.is_some()),
            ("FUNCTIONS", options.functions),
            ("TRACE", options.trace),
        ];
        if let Some((name, _)) = of_analyze.iter().find(|(_, is_set)| *is_set && !options.analyze) {
            return invalid(format!("EXPLAIN option {name} requires ANALYZE"));
        }
        if options.generic && options.analyze {
            return invalid("EXPLAIN options ANALYZE and GENERIC_PLAN cannot be used together".to_owned());
        }
        let (timing, summary) = (timing.unwrap_or(options.analyze), summary.unwrap_or(options.analyze));
        Ok((ExplainOptions { timing, summary, ..options }, follow))
    }
}

/// `(` opens options unless a query is inside.
fn is_option_list(c: &Cursor<'_>) -> bool {
    !matches!(c.word_at(1), None | Some("select" | "values" | "with" | "table"))
}

fn unrecognized(option: &str, value: &str) -> SqlError {
    let message = format!("unrecognized value for EXPLAIN option \"{option}\": \"{value}\"");
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

fn option(c: &mut Cursor<'_>, written: &mut Written) -> Result<()> {
    let options = &mut written.options;
    let at = c.offset();
    let name = c.label()?;
    let value = match c.peek() {
        Some(Token::Comma | Token::RParen) => None,
        Some(Token::SingleQuotedString(_)) => Some(c.string()?),
        Some(Token::Number(..)) => c.integer()?.map(|n| n.to_string()),
        _ => Some(c.label()?),
    };
    let on = || match value.as_deref() {
        None | Some("true" | "on" | "1") => Ok(true),
        Some("false" | "off" | "0") => Ok(false),
        Some(_) => {
            Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("{name} requires a Boolean value")).at(at))
        }
    };
    match name.as_str() {
        "analyze" => options.analyze = on()?,
        "verbose" => options.verbose = on()?,
        "costs" => options.costs = on()?,
        "timing" => written.timing = Some(on()?),
        // Accepted: what they would add is not shown.
        "buffers" | "wal" | "settings" => drop(on()?),
        "memory" => options.memory = on()?,
        "serialize" => {
            options.serialize = match value.as_deref() {
                None | Some("text") => Some(Serialization::Text),
                Some("binary") => Some(Serialization::Binary),
                Some("off" | "none" | "false" | "0") => None,
                Some(other) => return Err(unrecognized(&name, other).at(at)),
            }
        }
        "summary" => written.summary = Some(on()?),
        "generic_plan" => options.generic = on()?,
        "functions" => options.functions = on()?,
        "trace" => options.trace = on()?,
        "sample" => {
            let rows = value.as_deref().map_or(Some(DEFAULT_SAMPLE), |rows| rows.parse().ok());
            options.sample = Some(rows.filter(|rows| (1..=MAX_SAMPLE).contains(rows)).ok_or_else(|| {
                let message = format!("EXPLAIN option SAMPLE requires a number from 1 to {MAX_SAMPLE}");
                SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message).at(at)
            })?);
        }
        "follow" => {
            written.follow = Some(value.ok_or_else(|| {
                SqlError::new(SqlState::SYNTAX_ERROR, "follow requires a predicate in quotes").at(at)
            })?);
        }
        "format" => {
            options.format = match value.as_deref() {
                Some("text") => ExplainFormat::Text,
                Some("json") => ExplainFormat::Json,
                Some("yaml") => ExplainFormat::Yaml,
                Some("xml") => ExplainFormat::Xml,
                other => return Err(unrecognized(&name, other.unwrap_or_default()).at(at)),
            }
        }
        _ => {
            let message = format!("unrecognized EXPLAIN option \"{name}\"");
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at(at));
        }
    }
    Ok(())
}
