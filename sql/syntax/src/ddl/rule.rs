//! CREATE, ALTER and DROP RULE.

use super::{AlterAction, DdlStatement};
use crate::cursor::Cursor;
use crate::lexer::offset_of;
use crate::words::{Fires, TriggerEvent};
use crate::{Body, SessionStatement, Statement};
use sql_types::{Result, SqlError};
use sqlparser::ast::{self, Ident, ObjectName};
use sqlparser::tokenizer::{Token, TokenWithSpan};

#[derive(Clone, Debug)]
pub enum RuleStatement {
    Create(Box<CreateRule>),
    Rename { rule: RuleName, to: Ident },
    Drop { rule: RuleName, if_exists: bool },
}

#[derive(Clone, Debug)]
pub struct RuleName {
    pub name: Ident,
    pub relation: ObjectName,
}

#[derive(Clone, Debug)]
pub struct CreateRule {
    pub rule: RuleName,
    pub or_replace: bool,
    pub event: TriggerEvent,
    /// As `SELECT WHERE condition`.
    pub condition: Option<Statement>,
    pub is_instead: bool,
    pub actions: Vec<Statement>,
}

impl RuleStatement {
    pub fn tag(&self) -> &'static str {
        match self {
            RuleStatement::Create(_) => "CREATE RULE",
            RuleStatement::Rename { .. } => "ALTER RULE",
            RuleStatement::Drop { .. } => "DROP RULE",
        }
    }

    pub fn rule(&self) -> &RuleName {
        match self {
            RuleStatement::Create(create) => &create.rule,
            RuleStatement::Rename { rule, .. } | RuleStatement::Drop { rule, .. } => rule,
        }
    }
}

/// Parses what follows CREATE RULE.
pub(super) fn create(c: &mut Cursor<'_>, or_replace: bool) -> Result<DdlStatement> {
    let name = c.ident()?;
    c.expect(&["as", "on"])?;
    let event = match c.word() {
        Some("insert") => TriggerEvent::Insert,
        Some("update") => TriggerEvent::Update,
        Some("delete") => TriggerEvent::Delete,
        Some("select") => return Err(SqlError::not_built("a rule ON SELECT")),
        _ => return Err(c.error()),
    };
    c.at += 1;
    c.expect(&["to"])?;
    let rule = RuleName { name, relation: c.object_name()? };
    let condition = condition(c)?;
    c.expect(&["do"])?;
    let is_instead = !c.take(&["also"]) && c.take(&["instead"]);
    let actions = if c.take(&["nothing"]) { vec![] } else { actions(c)? };
    let create = CreateRule { rule, or_replace, event, condition, is_instead, actions };
    Ok(DdlStatement::Rule(RuleStatement::Create(Box::new(create))))
}

fn condition(c: &mut Cursor<'_>) -> Result<Option<Statement>> {
    const SELECT: &str = "SELECT ";
    let start = c.offset();
    if !c.take(&["where"]) {
        return Ok(None);
    }
    c.part(|p| p.parse_expr())?;
    // The condition keeps its place in the text, for errors.
    let blanks = " ".repeat(start - SELECT.len());
    Ok(crate::parse(&format!("{blanks}{SELECT}{}", &c.text[start..c.offset()]))?.pop())
}

/// One statement, or any number of them in parentheses.
fn actions(c: &mut Cursor<'_>) -> Result<Vec<Statement>> {
    if c.at_end() {
        return Err(c.error());
    }
    let (start, rest) = (c.at, &c.tokens[c.at..]);
    let list = in_parentheses(rest);
    let mut actions = vec![];
    c.at += usize::from(list.is_some());
    for tokens in list.unwrap_or(rest).split(|it| it.token == Token::SemiColon) {
        if !tokens.is_empty() {
            actions.push(action(c, tokens)?);
        }
        c.at += tokens.len() + 1;
    }
    c.at = start + rest.len();
    Ok(actions)
}

/// The inside, if the first token is a parenthesis that the last one closes.
fn in_parentheses(tokens: &[TokenWithSpan]) -> Option<&[TokenWithSpan]> {
    let [first, inside @ .., last] = tokens else { return None };
    let mut depth = 0_i32;
    let stays_open = inside.iter().all(|it| {
        depth += i32::from(it.token == Token::LParen) - i32::from(it.token == Token::RParen);
        depth >= 0
    });
    (first.token == Token::LParen && stays_open && last.token == Token::RParen).then_some(inside)
}

/// The cursor is at its first token.
fn action(c: &Cursor<'_>, tokens: &[TokenWithSpan]) -> Result<Statement> {
    let end = c.tokens.get(c.at + tokens.len()).and_then(|next| offset_of(next.span));
    let action = crate::innermost(c.text, tokens, end.unwrap_or(c.end))?;
    match &action.body {
        Body::Bindable(tree) if !matches!(**tree, ast::Statement::Merge(_) | ast::Statement::Call(_)) => {
            Ok(action)
        }
        Body::Session(it) if matches!(**it, SessionStatement::Notify { .. }) => Ok(action),
        _ => Err(c.error()),
    }
}

/// `name ON relation`.
pub(super) fn name(c: &mut Cursor<'_>) -> Result<RuleName> {
    let name = c.ident()?;
    c.expect(&["on"])?;
    Ok(RuleName { name, relation: c.object_name()? })
}

/// Parses what follows ALTER RULE.
pub(super) fn alter(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let rule = name(c)?;
    c.expect(&["rename", "to"])?;
    Ok(DdlStatement::Rule(RuleStatement::Rename { rule, to: c.ident()? }))
}

/// Parses what follows DROP RULE. Nothing depends on a rule.
pub(super) fn drop(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let if_exists = c.take(&["if", "exists"]);
    let rule = name(c)?;
    c.cascade();
    Ok(DdlStatement::Rule(RuleStatement::Drop { rule, if_exists }))
}

/// `{DISABLE | ENABLE [REPLICA | ALWAYS]} RULE name`; `None`: another action of ALTER TABLE.
pub(super) fn switch(c: &mut Cursor<'_>) -> Result<Option<AlterAction>> {
    const FORMS: [(&[&str], Option<Fires>); 4] = [
        (&["disable", "rule"], None),
        (&["enable", "rule"], Some(Fires::Origin)),
        (&["enable", "replica", "rule"], Some(Fires::Replica)),
        (&["enable", "always", "rule"], Some(Fires::Always)),
    ];
    let Some((_, fires)) = FORMS.iter().find(|(words, _)| c.take(words)) else { return Ok(None) };
    Ok(Some(AlterAction::Rule { name: c.ident()?, fires: *fires }))
}
