//! The options of a function or procedure in CREATE and ALTER.

use crate::cursor::Cursor;
use crate::session::{assignment, setting_name, setting_or_all};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::tokenizer::Token;

/// `None`: not specified.
#[derive(Clone, Debug, Default)]
pub struct RoutineOptions {
    pub strict: Option<bool>,
    /// PostgreSQL's code: i, s or v.
    pub volatility: Option<char>,
    pub leakproof: Option<bool>,
    /// SECURITY DEFINER.
    pub for_owner: Option<bool>,
    /// PostgreSQL's code: s, r or u.
    pub parallel: Option<char>,
    pub cost: Option<f32>,
    pub rows: Option<f32>,
    pub settings: Vec<SettingClause>,
    /// The position of the first option that is invalid for a procedure.
    pub of_function: Option<usize>,
}

/// SET and RESET in a definition.
#[derive(Clone, Debug)]
pub enum SettingClause {
    Set {
        name: String,
        values: Vec<String>,
    },
    /// FROM CURRENT.
    Current(String),
    Reset(String),
    ResetAll,
}

impl RoutineOptions {
    /// Reads one more; `false`: none appears here.
    pub(super) fn take(&mut self, c: &mut Cursor<'_>) -> Result<bool> {
        let at = c.offset();
        let is_of_function = if let Some(strict) = strictness(c) {
            once(&mut self.strict, strict, at)?;
            true
        } else if let Some(letter) = volatility(c) {
            once(&mut self.volatility, letter, at)?;
            true
        } else if c.take(&["leakproof"]) {
            once(&mut self.leakproof, true, at)?;
            true
        } else if c.take(&["not", "leakproof"]) {
            once(&mut self.leakproof, false, at)?;
            true
        } else if c.take(&["parallel"]) {
            once(&mut self.parallel, parallel(&c.label()?)?, at)?;
            true
        } else if c.take(&["cost"]) {
            once(&mut self.cost, positive(c, "COST")?, at)?;
            true
        } else if c.take(&["rows"]) {
            once(&mut self.rows, positive(c, "ROWS")?, at)?;
            true
        } else if let Some(for_owner) = security(c) {
            once(&mut self.for_owner, for_owner, at)?;
            false
        } else if let Some(clause) = setting(c)? {
            self.settings.push(clause);
            false
        } else {
            return Ok(false);
        };
        if is_of_function {
            self.of_function.get_or_insert(at);
        }
        Ok(true)
    }

    /// 42P13 for what only functions have.
    pub fn require_of_procedure(&self) -> Result<()> {
        let Some(at) = self.of_function else { return Ok(()) };
        let message = "invalid attribute in procedure definition";
        Err(SqlError::new(SqlState::INVALID_FUNCTION_DEFINITION, message).at(at))
    }
}

fn once<T>(option: &mut Option<T>, value: T, at: usize) -> Result<()> {
    match option.replace(value) {
        None => Ok(()),
        Some(_) => Err(conflicting(at)),
    }
}

pub(super) fn conflicting(at: usize) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, "conflicting or redundant options").at(at)
}

fn strictness(c: &mut Cursor<'_>) -> Option<bool> {
    if c.take(&["strict"]) || c.take(&["returns", "null", "on", "null", "input"]) {
        Some(true)
    } else {
        c.take(&["called", "on", "null", "input"]).then_some(false)
    }
}

fn volatility(c: &mut Cursor<'_>) -> Option<char> {
    let letters = [("immutable", 'i'), ("stable", 's'), ("volatile", 'v')];
    letters.iter().find(|(word, _)| c.take(&[word])).map(|(_, letter)| *letter)
}

fn security(c: &mut Cursor<'_>) -> Option<bool> {
    let start = c.at;
    c.take(&["external"]);
    let for_owner = if c.take(&["security", "definer"]) {
        Some(true)
    } else {
        c.take(&["security", "invoker"]).then_some(false)
    };
    if for_owner.is_none() {
        c.at = start;
    }
    for_owner
}

fn parallel(word: &str) -> Result<char> {
    let letters = [("safe", 's'), ("restricted", 'r'), ("unsafe", 'u')];
    letters.iter().find(|(known, _)| *known == word).map(|(_, letter)| *letter).ok_or_else(|| {
        let message = "parameter \"parallel\" must be SAFE, RESTRICTED, or UNSAFE";
        SqlError::new(SqlState::SYNTAX_ERROR, message)
    })
}

fn positive(c: &mut Cursor<'_>, what: &str) -> Result<f32> {
    let negative = c.take_token(&Token::Minus);
    if !negative {
        c.take_token(&Token::Plus);
    }
    let Some(Token::Number(digits, _)) = c.peek() else { return Err(c.error()) };
    let number = digits.parse::<f32>().map_err(|_| c.error())?;
    c.at += 1;
    if negative || number <= 0.0 {
        let message = format!("{what} must be positive");
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    Ok(number)
}

fn setting(c: &mut Cursor<'_>) -> Result<Option<SettingClause>> {
    if c.take(&["reset"]) {
        return Ok(Some(setting_or_all(c)?.map_or(SettingClause::ResetAll, SettingClause::Reset)));
    }
    if !c.take(&["set"]) {
        return Ok(None);
    }
    let start = c.at;
    if let Ok(name) = setting_name(c)
        && c.take(&["from", "current"])
    {
        return Ok(Some(SettingClause::Current(name)));
    }
    c.at = start;
    let (name, values) = assignment(c)?;
    Ok(Some(match values {
        Some(values) => SettingClause::Set { name, values },
        None => SettingClause::Reset(name),
    }))
}
