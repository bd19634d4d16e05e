//! CREATE TABLE with columns of its own, of a type or of a partitioned table.

use super::partition::{ForValues, PartitionBy, for_values, partition_by};
use super::{DdlStatement, ServerClause, create, foreign, options, tablespace};
use crate::cursor::Cursor;
use crate::shape::check_shape;
use crate::words::{OnCommit, TableMethod};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::{ColumnDef, ColumnOptionDef, DataType, Ident, ObjectName, TableConstraint};
use sqlparser::tokenizer::Token;

#[derive(Clone, Debug)]
pub struct CreateTable {
    pub name: ObjectName,
    pub if_not_exists: bool,
    pub temporary: bool,
    pub unlogged: bool,
    pub origin: TableOrigin,
    pub elements: Vec<TableElement>,
    pub partition_by: Option<PartitionBy>,
    pub using: Option<TableMethod>,
    pub options: Vec<(String, String)>,
    pub on_commit: Option<OnCommit>,
    pub tablespace: Option<String>,
    /// Only a foreign table has one.
    pub server: Option<ServerClause>,
}

impl CreateTable {
    pub fn tag(&self) -> &'static str {
        if self.server.is_some() { "CREATE FOREIGN TABLE" } else { "CREATE TABLE" }
    }
}

/// Where a new table's columns come from, beside those that it lists.
#[derive(Clone, Debug)]
pub enum TableOrigin {
    /// Of a plain table: none.
    Inherits(Vec<ObjectName>),
    Type(ObjectName),
    Partition {
        of: ObjectName,
        bound: ForValues,
    },
}

#[derive(Clone, Debug)]
pub enum TableElement {
    /// In a typed table and in a partition it has no type, and only says more about a column that is there.
    Column(ColumnDef),
    Constraint(TableConstraint),
    NotNull(NotNullClause),
    /// With what is included, in the order of `LikePart::ALL`.
    Like(ObjectName, Vec<LikePart>),
}

/// `[CONSTRAINT name] NOT NULL column [NOT VALID] [NO INHERIT]`.
#[derive(Clone, Debug)]
pub struct NotNullClause {
    pub name: Option<Ident>,
    pub column: Ident,
    pub not_valid: bool,
    pub no_inherit: bool,
}

impl NotNullClause {
    pub fn of(column: &str) -> NotNullClause {
        NotNullClause {
            name: None,
            column: Ident::with_quote('"', column),
            not_valid: false,
            no_inherit: false,
        }
    }
}

/// What LIKE copies beside names, types and NOT NULL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LikePart {
    Comments,
    Compression,
    Constraints,
    Defaults,
    Generated,
    Identity,
    Indexes,
    Statistics,
    Storage,
}

impl LikePart {
    const ALL: [(&str, LikePart); 9] = [
        ("comments", LikePart::Comments),
        ("compression", LikePart::Compression),
        ("constraints", LikePart::Constraints),
        ("defaults", LikePart::Defaults),
        ("generated", LikePart::Generated),
        ("identity", LikePart::Identity),
        ("indexes", LikePart::Indexes),
        ("statistics", LikePart::Statistics),
        ("storage", LikePart::Storage),
    ];
}

/// Reads all that follows CREATE TABLE.
pub(super) fn table(c: &mut Cursor<'_>, temporary: bool, unlogged: bool) -> Result<DdlStatement> {
    check_shape(c.text, c.tokens, c.end)?;
    Ok(DdlStatement::CreateTable(CreateTable { temporary, unlogged, ..clauses(c)? }))
}

/// Reads all that follows CREATE FOREIGN TABLE.
pub(super) fn foreign_table(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let table = clauses(c)?;
    check_shape(c.text, &c.tokens[..c.at], c.end)?;
    c.expect(&["server"])?;
    let server = Some(ServerClause { name: c.name()?, options: foreign::options(c)? });
    Ok(DdlStatement::CreateTable(CreateTable { server, ..table }))
}

fn clauses(c: &mut Cursor<'_>) -> Result<CreateTable> {
    let if_not_exists = c.take(&["if", "not", "exists"]);
    let name = c.object_name()?;
    let (origin, elements) = if c.take(&["of"]) {
        (TableOrigin::Type(c.object_name()?), remarks(c)?)
    } else if c.take(&["partition", "of"]) {
        let (of, elements) = (c.object_name()?, remarks(c)?);
        (TableOrigin::Partition { of, bound: for_values(c)? }, elements)
    } else {
        let elements = c.items_in_parentheses(|c| c.item(element))?;
        let parents =
            if c.take(&["inherits"]) { c.list_in_parentheses(Cursor::object_name)? } else { vec![] };
        (TableOrigin::Inherits(parents), elements)
    };
    let partition_by = partition_by(c)?;
    let using =
        if c.take(&["using"]) { Some(access_method(&c.name()?, partition_by.is_some())?) } else { None };
    let options = parameters(c)?;
    let on_commit = if c.word() == Some("on") { Some(create::on_commit(c)?) } else { None };
    let tablespace = tablespace::clause(c)?;
    let (temporary, unlogged) = (false, false);
    Ok(CreateTable {
        name,
        if_not_exists,
        temporary,
        unlogged,
        origin,
        elements,
        partition_by,
        using,
        options,
        on_commit,
        tablespace,
        server: None,
    })
}

fn access_method(name: &str, is_partitioned: bool) -> Result<TableMethod> {
    if is_partitioned {
        let message = "specifying a table access method is not supported on a partitioned table";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    TableMethod::named(name)
}

/// `[WITH (…) | WITHOUT OIDS]`.
fn parameters(c: &mut Cursor<'_>) -> Result<Vec<(String, String)>> {
    if c.take(&["without", "oids"]) || !c.take(&["with"]) {
        return Ok(vec![]);
    }
    let (oids, others): (Vec<_>, Vec<_>) = options(c)?.into_iter().partition(|(name, _)| name == "oids");
    if oids.iter().any(|(_, value)| !matches!(&*value.to_lowercase(), "false" | "off" | "0")) {
        return Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "tables declared WITH OIDS are not supported",
        ));
    }
    Ok(others)
}

fn element(c: &mut Cursor<'_>) -> Result<TableElement> {
    if c.take(&["like"]) {
        return like(c);
    }
    if let Some(clause) = not_null(c)? {
        return Ok(TableElement::NotNull(clause));
    }
    match begins_constraint(c) {
        // A new table has no rows, so NOT VALID has no effect.
        true => constraint(c).map(|(constraint, _)| TableElement::Constraint(constraint)),
        false => c.part(|p| p.parse_column_def()).map(TableElement::Column),
    }
}

/// `[( { column [WITH OPTIONS] option … | constraint }, … )]`.
fn remarks(c: &mut Cursor<'_>) -> Result<Vec<TableElement>> {
    if c.peek() != Some(&Token::LParen) {
        return Ok(vec![]);
    }
    c.list_in_parentheses(|c| c.item(if begins_constraint(c) { element } else { column_options }))
}

fn column_options(c: &mut Cursor<'_>) -> Result<TableElement> {
    let mut column = ColumnDef { name: c.ident()?, data_type: DataType::Unspecified, options: vec![] };
    c.take(&["with", "options"]);
    loop {
        let name = if c.take(&["constraint"]) { Some(c.ident()?) } else { None };
        match c.part(|p| p.parse_optional_column_option())? {
            Some(option) => column.options.push(ColumnOptionDef { name, option }),
            None if name.is_none() => return Ok(TableElement::Column(column)),
            None => return Err(c.error()),
        }
    }
}

/// The last option for a part wins.
fn like(c: &mut Cursor<'_>) -> Result<TableElement> {
    let source = c.object_name()?;
    let mut included = [false; LikePart::ALL.len()];
    while let Some(word @ ("including" | "excluding")) = c.word() {
        c.at += 1;
        match LikePart::ALL.iter().position(|(name, _)| c.word() == Some(*name)) {
            Some(part) => included[part] = word == "including",
            None if c.word() == Some("all") => included.fill(word == "including"),
            None => return Err(c.error()),
        }
        c.at += 1;
    }
    let parts = LikePart::ALL.iter().zip(included).filter(|(_, on)| *on).map(|((_, part), _)| *part);
    Ok(TableElement::Like(source, parts.collect()))
}

pub(super) fn begins_constraint(c: &Cursor<'_>) -> bool {
    match c.word() {
        Some("constraint" | "unique" | "check" | "foreign" | "primary") => true,
        Some("not") => c.word_at(1) == Some("null"),
        Some("exclude") => {
            matches!(c.tokens.get(c.at + 1).map(|t| &t.token), Some(Token::LParen))
                || c.word_at(1) == Some("using")
        }
        _ => false,
    }
}

/// `[CONSTRAINT name] NOT NULL column`, when that appears here.
pub(super) fn not_null(c: &mut Cursor<'_>) -> Result<Option<NotNullClause>> {
    let ahead = if c.word() == Some("constraint") { 2 } else { 0 };
    if (c.word_at(ahead), c.word_at(ahead + 1)) != (Some("not"), Some("null")) {
        return Ok(None);
    }
    let name = if c.take(&["constraint"]) { Some(c.ident()?) } else { None };
    c.expect(&["not", "null"])?;
    let column = c.ident()?;
    let no_inherit = c.take(&["no", "inherit"]);
    let not_valid = c.take(&["not", "valid"]);
    Ok(Some(NotNullClause { name, column, not_valid, no_inherit: no_inherit || c.take(&["no", "inherit"]) }))
}

/// A table's constraint, and whether it is NOT VALID.
pub(super) fn constraint(c: &mut Cursor<'_>) -> Result<(TableConstraint, bool)> {
    let constraint = c.part(|p| p.parse_optional_table_constraint())?;
    let mut constraint = constraint.ok_or_else(|| c.error())?;
    let not_valid = c.take(&["not", "valid"]);
    match &mut constraint {
        TableConstraint::Check(check) => {
            check.no_inherit |= c.take(&["no", "inherit"]);
            if check.enforced.is_none() && c.take(&["not", "enforced"]) {
                check.enforced = Some(false);
            } else if check.enforced.is_none() && c.take(&["enforced"]) {
                check.enforced = Some(true);
            }
        }
        TableConstraint::ForeignKey(key) if key.characteristics.is_none() => {
            key.characteristics = c.part(|p| p.parse_constraint_characteristics())?;
        }
        _ => {}
    }
    Ok((constraint, not_valid))
}
