//! Kinds of objects that users cannot create. Dumps and migrations drop them all the same, mostly with IF EXISTS.

use super::{CreateExtension, DdlStatement};
use crate::access::role_name;
use crate::cursor::Cursor;
use sql_types::{Result, SqlError};
use sqlparser::ast::{Ident, ObjectName};

#[derive(Debug)]
pub struct AbsentKind {
    words: &'static [&'static str],
    /// As messages name it.
    pub word: &'static str,
    /// The system catalog with the built-in objects of the kind.
    pub catalog: Option<&'static str>,
}

const KINDS: &[AbsentKind] = &[
    kind(&["access", "method"], "access method", Some("pg_am")),
    kind(&["conversion"], "conversion", Some("pg_conversion")),
    kind(&["language"], "language", Some("pg_language")),
    kind(&["text", "search", "parser"], "text search parser", Some("pg_ts_parser")),
    kind(&["text", "search", "template"], "text search template", Some("pg_ts_template")),
    kind(&["transform"], "transform for language", None),
    // It is named by its server.
    kind(&["user", "mapping"], "server", None),
];

const fn kind(
    words: &'static [&'static str],
    word: &'static str,
    catalog: Option<&'static str>,
) -> AbsentKind {
    AbsentKind { words, word, catalog }
}

impl AbsentKind {
    /// As command tags name it.
    pub fn tag(&self) -> String {
        self.words.join(" ").to_uppercase()
    }
}

#[derive(Clone, Debug)]
pub struct DropAbsent {
    pub kind: &'static AbsentKind,
    pub if_exists: bool,
    pub names: Vec<ObjectName>,
}

fn take_kind(c: &mut Cursor<'_>) -> Option<&'static AbsentKind> {
    if c.word_at(1) == Some("language") {
        c.take(&["procedural"]);
    }
    KINDS.iter().find(|kind| c.take(kind.words))
}

/// Parses what follows DROP; `None`: another object is dropped.
pub(super) fn drop(c: &mut Cursor<'_>) -> Result<Option<DdlStatement>> {
    let Some(kind) = take_kind(c) else { return Ok(None) };
    let if_exists = c.take(&["if", "exists"]);
    match kind.words {
        ["user", ..] => {
            c.expect(&["for"])?;
            role_name(c)?;
            c.expect(&["server"])?;
        }
        ["transform"] => {
            c.expect(&["for"])?;
            c.part(|p| p.parse_data_type())?;
            c.expect(&["language"])?;
        }
        _ => {}
    }
    let names = c.list(Cursor::object_name)?;
    c.cascade();
    Ok(Some(DdlStatement::DropAbsent(DropAbsent { kind, if_exists, names })))
}

/// 0A000 if one of these kinds follows the command's first word.
pub(super) fn reject(c: &mut Cursor<'_>, command: &str) -> Result<()> {
    take_kind(c).map_or(Ok(()), |kind| Err(SqlError::not_built(format!("{command} {}", kind.tag()))))
}

/// Parses what follows CREATE. Without a handler, CREATE LANGUAGE creates the extension of that name.
pub(super) fn create_language(c: &mut Cursor<'_>, or_replace: bool) -> Result<Option<DdlStatement>> {
    let start = c.at;
    c.take(&["trusted"]);
    c.take(&["procedural"]);
    if !c.take(&["language"]) {
        c.at = start;
        return Ok(None);
    }
    let name = c.string().map(Ident::new).or_else(|_| c.ident())?;
    if c.word() == Some("handler") {
        return Err(SqlError::not_built("CREATE LANGUAGE with a handler"));
    }
    let create =
        CreateExtension { name, if_not_exists: or_replace, schema: None, version: None, cascade: false };
    Ok(Some(DdlStatement::CreateExtension(create)))
}
