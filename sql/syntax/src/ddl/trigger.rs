//! CREATE and ALTER TRIGGER.

use super::{DdlStatement, create, option_value};
use crate::cursor::Cursor;
use crate::words::{Deferral, TriggerEvent, TriggerTiming};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::{Expr, Ident, ObjectName};
use sqlparser::tokenizer::Token;

#[derive(Clone, Debug)]
pub struct CreateTrigger {
    pub name: Ident,
    pub or_replace: bool,
    /// When a constraint trigger runs, and the other table that it is about; `None`: it is none.
    pub constraint: Option<(Deferral, Option<ObjectName>)>,
    pub timing: TriggerTiming,
    pub events: Vec<TriggerEvent>,
    pub columns: Vec<Ident>,
    pub table: ObjectName,
    /// REFERENCING.
    pub old_table: Option<Ident>,
    pub new_table: Option<Ident>,
    pub each_row: bool,
    pub condition: Option<Expr>,
    pub function: ObjectName,
    pub args: Vec<String>,
}

/// Parses what follows CREATE [OR REPLACE]; `None`: it is not a trigger.
pub(super) fn create(c: &mut Cursor<'_>, or_replace: bool) -> Result<Option<DdlStatement>> {
    let is_constraint = c.take(&["constraint", "trigger"]);
    if !is_constraint && !c.take(&["trigger"]) {
        return Ok(None);
    }
    if is_constraint && or_replace {
        let message = "CREATE OR REPLACE CONSTRAINT TRIGGER is not supported";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    let name = c.ident()?;
    let timing = if is_constraint || c.word() == Some("after") {
        c.expect(&["after"])?;
        TriggerTiming::After
    } else if c.take(&["before"]) {
        TriggerTiming::Before
    } else if c.take(&["instead", "of"]) {
        TriggerTiming::InsteadOf
    } else {
        return Err(c.error());
    };
    let (events, columns) = events(c)?;
    c.expect(&["on"])?;
    let table = c.object_name()?;
    let constraint = if is_constraint {
        let from = if c.take(&["from"]) { Some(c.object_name()?) } else { None };
        Some((deferral(c)?, from))
    } else {
        None
    };
    let (old_table, new_table) = if is_constraint { (None, None) } else { referencing(c)? };
    let mut each_row = false;
    if is_constraint || c.word() == Some("for") {
        c.expect(&["for"])?;
        c.take(&["each"]);
        each_row = c.take(&["row"]);
        if !each_row && is_constraint {
            return Err(c.error());
        } else if !each_row {
            c.expect(&["statement"])?;
        }
    }
    let condition = if c.take(&["when"]) { Some(create::condition(c)?) } else { None };
    c.expect(&["execute"])?;
    if !c.take(&["function"]) {
        c.expect(&["procedure"])?;
    }
    let function = c.object_name()?;
    // PostgreSQL's grammar lets the list begin with a comma.
    let mut is_first = true;
    let args = c.items_in_parentheses(|c| {
        if std::mem::take(&mut is_first) {
            c.take_token(&Token::Comma);
        }
        option_value(c)
    })?;
    Ok(Some(DdlStatement::CreateTrigger(CreateTrigger {
        name,
        or_replace,
        constraint,
        timing,
        events,
        columns,
        table,
        old_table,
        new_table,
        each_row,
        condition,
        function,
        args,
    })))
}

/// Parses what follows ALTER; `None`: it is not a trigger.
pub(super) fn alter(c: &mut Cursor<'_>) -> Result<Option<DdlStatement>> {
    if !c.take(&["trigger"]) {
        return Ok(None);
    }
    let name = c.ident()?;
    c.expect(&["on"])?;
    let table = c.object_name()?;
    if matches!(c.word(), Some("depends" | "no")) {
        return Err(SqlError::not_built("ALTER TRIGGER ... DEPENDS ON EXTENSION"));
    }
    c.expect(&["rename", "to"])?;
    Ok(Some(DdlStatement::RenameTrigger { name, table, to: c.ident()? }))
}

fn events(c: &mut Cursor<'_>) -> Result<(Vec<TriggerEvent>, Vec<Ident>)> {
    const WORDS: [(&str, TriggerEvent); 4] = [
        ("insert", TriggerEvent::Insert),
        ("delete", TriggerEvent::Delete),
        ("update", TriggerEvent::Update),
        ("truncate", TriggerEvent::Truncate),
    ];
    let (mut events, mut columns) = (vec![], vec![]);
    loop {
        let found = WORDS.iter().find(|(word, _)| c.take(&[word]));
        let (_, event) = found.ok_or_else(|| c.error())?;
        if *event == TriggerEvent::Update && c.take(&["of"]) {
            columns = c.list(Cursor::ident)?;
        }
        if events.contains(event) {
            let message =
                c.error().message().replacen("syntax error", "duplicate trigger events specified", 1);
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at(c.offset()));
        }
        events.push(*event);
        if !c.take(&["or"]) {
            return Ok((events, columns));
        }
    }
}

/// `[NOT DEFERRABLE | [DEFERRABLE] [INITIALLY …]]`.
fn deferral(c: &mut Cursor<'_>) -> Result<Deferral> {
    let (mut deferrable, mut deferred) = (None, None);
    loop {
        if c.take(&["not", "deferrable"]) {
            deferrable = Some(false);
        } else if c.take(&["deferrable"]) {
            deferrable = Some(true);
        } else if c.take(&["initially", "deferred"]) {
            deferred = Some(true);
        } else if c.take(&["initially", "immediate"]) {
            deferred = Some(false);
        } else {
            break;
        }
    }
    match (deferrable, deferred.unwrap_or(false)) {
        (Some(false), true) => {
            let message = "constraint declared INITIALLY DEFERRED must be DEFERRABLE";
            Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
        }
        (_, true) => Ok(Deferral::Initially),
        (Some(true), false) => Ok(Deferral::OnRequest),
        (_, false) => Ok(Deferral::Never),
    }
}

/// `REFERENCING {OLD | NEW} TABLE [AS] name …`: the old one and the new one.
fn referencing(c: &mut Cursor<'_>) -> Result<(Option<Ident>, Option<Ident>)> {
    let (mut old, mut new) = (None, None);
    if !c.take(&["referencing"]) {
        return Ok((old, new));
    }
    loop {
        let (place, word) = if c.take(&["old"]) {
            (&mut old, "OLD")
        } else if c.take(&["new"]) {
            (&mut new, "NEW")
        } else {
            break;
        };
        if !c.take(&["row"]) {
            c.expect(&["table"])?;
        } else {
            let error = SqlError::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                "ROW variable naming in the REFERENCING clause is not supported",
            );
            return Err(error.with_hint("Use OLD TABLE or NEW TABLE for naming transition tables."));
        }
        c.take(&["as"]);
        if place.replace(c.ident()?).is_some() {
            let message = format!("{word} TABLE cannot be specified multiple times");
            return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        }
    }
    if old.is_none() && new.is_none() { Err(c.error()) } else { Ok((old, new)) }
}
