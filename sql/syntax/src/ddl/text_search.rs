//! CREATE TEXT SEARCH CONFIGURATION and DICTIONARY, and the actions that only their ALTER has.

use super::{AlterAction, DdlStatement, option_value};
use crate::cursor::Cursor;
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::{Ident, ObjectName};
use sqlparser::tokenizer::Token;

/// In ALTER, an option without a value is removed.
pub type DictionaryOptions = Vec<(String, Option<String>)>;

#[derive(Clone, Debug)]
pub enum CreateTextSearch {
    Configuration { name: ObjectName, parser: Option<ObjectName>, copy: Option<ObjectName> },
    Dictionary { name: ObjectName, template: Option<ObjectName>, options: DictionaryOptions },
}

/// What ALTER does to the dictionaries of some token types.
#[derive(Clone, Debug)]
pub enum MappingChange {
    Add(Vec<ObjectName>),
    Alter(Vec<ObjectName>),
    /// Without token types: in all mappings.
    Replace {
        old: ObjectName,
        new: ObjectName,
    },
    Drop {
        if_exists: bool,
    },
}

/// `= name`, which may be a reserved word or a string.
fn object_value(c: &mut Cursor<'_>) -> Result<ObjectName> {
    c.expect_token(&Token::Eq)?;
    let mut parts = vec![option_value(c)?];
    while c.take_token(&Token::Period) {
        parts.push(c.label()?);
    }
    Ok(ObjectName::from(parts.into_iter().map(|part| Ident::with_quote('"', part)).collect::<Vec<_>>()))
}

fn option(c: &mut Cursor<'_>) -> Result<(String, Option<String>)> {
    Ok((c.label()?, c.take_token(&Token::Eq).then(|| option_value(c)).transpose()?))
}

/// Parses what follows CREATE; `None`: another object is created.
pub(super) fn create(c: &mut Cursor<'_>) -> Result<Option<DdlStatement>> {
    let create = if c.take(&["text", "search", "configuration"]) {
        let (name, mut parser, mut copy) = (c.object_name()?, None, None);
        c.list_in_parentheses(|c| {
            match &*c.label()? {
                "parser" => parser = Some(object_value(c)?),
                "copy" => copy = Some(object_value(c)?),
                other => {
                    let message = format!("text search configuration parameter \"{other}\" not recognized");
                    return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
                }
            }
            Ok(())
        })?;
        CreateTextSearch::Configuration { name, parser, copy }
    } else if c.take(&["text", "search", "dictionary"]) {
        let (name, mut template, mut options) = (c.object_name()?, None, vec![]);
        c.list_in_parentheses(|c| match c.take(&["template"]) {
            true => object_value(c).map(|name| template = Some(name)),
            false => option(c).map(|option| options.push(option)),
        })?;
        CreateTextSearch::Dictionary { name, template, options }
    } else {
        return Ok(None);
    };
    Ok(Some(DdlStatement::CreateTextSearch(create)))
}

pub(super) fn dictionary_action(c: &mut Cursor<'_>) -> Result<AlterAction> {
    c.list_in_parentheses(option).map(AlterAction::DictionaryOptions)
}

pub(super) fn configuration_action(c: &mut Cursor<'_>) -> Result<AlterAction> {
    let verb = ["add", "alter", "drop"]
        .into_iter()
        .find(|verb| c.take(&[verb, "mapping"]))
        .ok_or_else(|| c.error())?;
    let if_exists = verb == "drop" && c.take(&["if", "exists"]);
    let is_for_all = verb == "alter" && c.word() == Some("replace");
    let token_types = if is_for_all { vec![] } else { c.expect(&["for"]).and_then(|()| c.names())? };
    let change = if verb == "drop" {
        MappingChange::Drop { if_exists }
    } else if verb == "alter" && c.take(&["replace"]) {
        let old = c.object_name()?;
        MappingChange::Replace { old, new: c.expect(&["with"]).and_then(|()| c.object_name())? }
    } else {
        let dictionaries = c.expect(&["with"]).and_then(|()| c.list(Cursor::object_name))?;
        if verb == "add" { MappingChange::Add(dictionaries) } else { MappingChange::Alter(dictionaries) }
    };
    Ok(AlterAction::Mapping { token_types, change })
}
