//! CREATE DATABASE, CREATE EXTENSION, CREATE VIEW, CREATE TABLE AS, SELECT INTO, CREATE SEQUENCE, CREATE TYPE, CREATE DOMAIN.

use super::{
    CreateDomain, CreateExtension, CreateTableAs, CreateView, DdlStatement, alter, attribute, cast, function,
    option_value, options, parameters, policy, saga, sequence_options, table, tablespace,
};
use crate::access::role_name;
use crate::cursor::Cursor;
use crate::words::OnCommit;
use crate::{Body, Statement, statement};
use sql_types::Result;
use sql_types::quote::quote_identifier;
use sqlparser::ast::ColumnOption;
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// Parses the CREATE statements of this module.
pub(super) fn create(c: &mut Cursor<'_>) -> Result<Option<DdlStatement>> {
    c.expect(&["create"])?;
    if c.word() == Some("schema") {
        return super::schema::create(c);
    }
    let or_replace = c.take(&["or", "replace"]);
    // GLOBAL and LOCAL have no effect before TEMPORARY.
    let _ = c.take(&["global"]) || c.take(&["local"]);
    let temporary = c.take(&["temp"]) || c.take(&["temporary"]);
    let unlogged = !temporary && c.take(&["unlogged"]);
    if unlogged && !matches!(c.word(), Some("table" | "sequence")) {
        return Ok(None);
    }
    let misplaced = match c.word() {
        Some("database" | "tablespace" | "materialized" | "type" | "domain" | "policy" | "statistics") => {
            or_replace || temporary
        }
        Some("table" | "sequence") => or_replace,
        Some("function" | "procedure" | "trigger" | "rule" | "saga" | "aggregate") => temporary,
        Some("extension" | "cast" | "collation" | "operator" | "event" | "text" | "foreign" | "server") => {
            or_replace || temporary
        }
        _ => false,
    };
    if misplaced {
        return Err(c.error());
    }
    Ok(if c.take(&["database"]) {
        Some(database(c)?)
    } else if c.take(&["tablespace"]) {
        Some(tablespace::create(c)?)
    } else if c.take(&["view"]) {
        Some(view(c, or_replace, temporary)?)
    } else if c.take(&["recursive", "view"]) {
        Some(recursive_view(c, or_replace, temporary)?)
    } else if c.take(&["materialized", "view"]) {
        Some(DdlStatement::CreateTableAs(CreateTableAs { materialized: true, ..table_as(c)? }))
    } else if c.word() == Some("table") && is_from_query(c) {
        c.at += 1;
        Some(DdlStatement::CreateTableAs(CreateTableAs { temporary, unlogged, ..table_as(c)? }))
    } else if c.take(&["table"]) {
        Some(table::table(c, temporary, unlogged)?)
    } else if c.take(&["foreign", "table"]) {
        Some(table::foreign_table(c)?)
    } else if c.take(&["foreign", "data", "wrapper"]) {
        Some(super::foreign::wrapper(c)?)
    } else if c.take(&["server"]) {
        Some(super::foreign::server(c)?)
    } else if c.take(&["sequence"]) {
        let if_not_exists = c.take(&["if", "not", "exists"]);
        let name = c.object_name()?;
        Some(DdlStatement::CreateSequence {
            name,
            temporary,
            unlogged,
            if_not_exists,
            options: sequence_options(c)?,
        })
    } else if c.take(&["type"]) {
        Some(new_type(c)?)
    } else if c.take(&["domain"]) {
        Some(domain(c)?)
    } else if c.take(&["extension"]) {
        Some(extension(c)?)
    } else if c.take(&["event", "trigger"]) {
        Some(super::event_trigger::create(c)?)
    } else if !or_replace && c.take(&["subscription"]) {
        Some(super::subscription::create(c)?)
    } else if c.take(&["rule"]) {
        Some(super::rule::create(c, or_replace)?)
    } else if c.take(&["publication"]) {
        Some(super::publication::create(c)?)
    } else if c.take(&["saga"]) {
        Some(saga::create(c, or_replace)?)
    } else if c.take(&["statistics"]) {
        Some(super::statistics::create(c)?)
    } else if let Some(definition) = policy::create(c)? {
        Some(definition)
    } else if let Some(definition) = cast::create(c)? {
        Some(definition)
    } else if let Some(definition) = super::text_search::create(c)? {
        Some(definition)
    } else if c.take(&["aggregate"]) {
        Some(parameters::aggregate(c, or_replace)?)
    } else if c.take(&["collation"]) {
        Some(parameters::collation(c)?)
    } else if let Some(definition) = super::absent::create_language(c, or_replace)? {
        Some(definition)
    } else if let Some(kind) = super::operator_family::kind(c) {
        Some(super::operator_family::create(c, kind)?)
    } else {
        super::absent::reject(c, "CREATE")?;
        if c.take(&["operator"]) {
            return super::operator::create(c).map(Some);
        }
        function::create(c, or_replace)?
    })
}

/// Whether CREATE TABLE has an AS outside all parentheses: only a query can follow it.
fn is_from_query(c: &Cursor<'_>) -> bool {
    outside(&c.tokens[c.at..], "as").is_some()
}

/// The first place of an unquoted word outside parentheses.
fn outside(tokens: &[TokenWithSpan], word: &str) -> Option<usize> {
    let mut depth = 0_i32;
    tokens.iter().position(|t| {
        match &t.token {
            Token::LParen => depth += 1,
            Token::RParen => depth -= 1,
            Token::Word(w) => return depth == 0 && w.quote_style.is_none() && w.value == word,
            _ => {}
        }
        false
    })
}

/// `CREATE DATABASE name [WITH] [option [=] value …]`.
fn database(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let name = c.object_name()?;
    c.take(&["with"]);
    let (mut owner, mut options) = (None, vec![]);
    while !c.at_end() {
        let option = alter::database_option(c)?;
        match &*option {
            _ if c.take(&["default"]) => {}
            "owner" => owner = Some(role_name(c)?),
            _ => options.push((option, option_value(c)?)),
        }
    }
    Ok(DdlStatement::CreateDatabase { name, owner, options })
}

/// `CREATE EXTENSION [IF NOT EXISTS] name [WITH] [SCHEMA schema] [VERSION version] [CASCADE]`.
fn extension(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let if_not_exists = c.take(&["if", "not", "exists"]);
    let name = c.ident()?;
    c.take(&["with"]);
    let (mut schema, mut version, mut cascade) = (None, None, false);
    while !c.at_end() {
        if c.take(&["schema"]) {
            schema = Some(c.ident()?);
        } else if c.take(&["version"]) {
            version = Some(alter::version(c)?);
        } else if c.take(&["cascade"]) {
            cascade = true;
        } else {
            return Err(c.error());
        }
    }
    Ok(DdlStatement::CreateExtension(CreateExtension { name, if_not_exists, schema, version, cascade }))
}

fn view(c: &mut Cursor<'_>, or_replace: bool, temporary: bool) -> Result<DdlStatement> {
    let name = c.object_name()?;
    let columns = column_names(c)?;
    let mut options = if c.take(&["with"]) { options(c)? } else { vec![] };
    c.expect(&["as"])?;
    let mut end = c.tokens.len();
    let ends_with = |words: &[&str]| {
        let tail = c.tokens.len().checked_sub(words.len()).map(|at| &c.tokens[at..]);
        tail.is_some_and(|tail| {
            tail.iter().zip(words).all(
                |(t, word)| matches!(&t.token, Token::Word(w) if w.quote_style.is_none() && w.value == *word),
            )
        })
    };
    let forms: [&[&str]; 3] = [
        &["with", "check", "option"],
        &["with", "cascaded", "check", "option"],
        &["with", "local", "check", "option"],
    ];
    let check_option = forms.iter().find(|words| ends_with(words));
    if let Some(words) = check_option {
        end -= words.len();
        let reach = if words.contains(&"local") { "local" } else { "cascaded" };
        options.push(("check_option".to_owned(), reach.to_owned()));
    }
    let query = query(c, end)?;
    c.at = c.tokens.len();
    Ok(DdlStatement::CreateView(CreateView { name, or_replace, temporary, columns, options, query }))
}

/// A view whose query is the only one of a WITH RECURSIVE, under the view's name.
fn recursive_view(c: &mut Cursor<'_>, or_replace: bool, temporary: bool) -> Result<DdlStatement> {
    let start = c.at;
    let name = c.qualified()?.pop().unwrap_or_default();
    c.expect_token(&Token::LParen)?;
    let columns: Vec<String> = c.names()?.iter().map(|column| quote_identifier(column)).collect();
    c.at = start;
    let mut definition = view(c, or_replace, temporary)?;
    if let DdlStatement::CreateView(CreateView { query, .. }) = &mut definition {
        let (name, columns) = (quote_identifier(&name), columns.join(", "));
        let head = format!("WITH RECURSIVE {name}({columns}) AS (");
        // The query keeps its place in the text, for errors.
        let blanks = " ".repeat(query.range.start.saturating_sub(head.len()));
        let text =
            format!("{blanks}{head}{}) SELECT {columns} FROM {name}", &query.text[query.range.clone()]);
        **query = crate::parse(&text)?.pop().ok_or_else(|| c.error())?;
    }
    Ok(definition)
}

/// `[(a, b)]`.
fn column_names(c: &mut Cursor<'_>) -> Result<Vec<sqlparser::ast::Ident>> {
    if !c.take_token(&Token::LParen) {
        return Ok(vec![]);
    }
    let names = c.list(Cursor::ident)?;
    c.expect_token(&Token::RParen)?;
    Ok(names)
}

/// The query from here up to token `end`.
fn query(c: &Cursor<'_>, end: usize) -> Result<Box<Statement>> {
    let tokens = c.tokens.get(c.at..end).unwrap_or_default();
    if tokens.is_empty() {
        return Err(c.error());
    }
    let query = crate::innermost(c.text, tokens, c.end)?;
    match &query.body {
        Body::Bindable(tree) if matches!(**tree, sqlparser::ast::Statement::Query(_)) => Ok(Box::new(query)),
        _ => Err(c.error()),
    }
}

fn table_as(c: &mut Cursor<'_>) -> Result<CreateTableAs> {
    let if_not_exists = c.take(&["if", "not", "exists"]);
    let name = c.object_name()?;
    let columns = column_names(c)?;
    let using = if c.take(&["using"]) { Some(crate::words::TableMethod::named(&c.label()?)?) } else { None };
    let options = if c.take(&["with"]) { options(c)? } else { vec![] };
    let on_commit = on_commit(c)?;
    let tablespace = tablespace::clause(c)?;
    c.expect(&["as"])?;
    let word = |from_end: usize| {
        let at = c.tokens.len().checked_sub(from_end)?;
        match &c.tokens[at].token {
            Token::Word(w) if w.quote_style.is_none() => Some(w.value.as_str()),
            _ => None,
        }
    };
    let (with_data, tail) = match (word(3), word(2), word(1)) {
        (Some("with"), Some("no"), Some("data")) => (false, 3),
        (_, Some("with"), Some("data")) => (true, 2),
        _ => (true, 0),
    };
    let end = c.tokens.len() - tail;
    let query = match c.word() {
        Some("execute") => Box::new(statement(c.text, c.tokens[c.at..end].to_vec(), c.end)?),
        _ => query(c, end)?,
    };
    c.at = c.tokens.len();
    Ok(CreateTableAs {
        name,
        if_not_exists,
        temporary: false,
        unlogged: false,
        materialized: false,
        columns,
        using,
        options,
        on_commit,
        tablespace,
        query,
        with_data,
    })
}

pub(super) fn on_commit(c: &mut Cursor<'_>) -> Result<OnCommit> {
    if !c.take(&["on", "commit"]) {
        return Ok(OnCommit::PreserveRows);
    }
    if c.take(&["drop"]) {
        return Ok(OnCommit::Drop);
    }
    if c.take(&["delete", "rows"]) {
        return Ok(OnCommit::DeleteRows);
    }
    c.expect(&["preserve", "rows"])?;
    Ok(OnCommit::PreserveRows)
}

/// `SELECT … INTO table FROM …`: the query without its INTO, and the table.
pub(crate) fn select_into(c: &Cursor<'_>) -> Result<Option<DdlStatement>> {
    let Some(at) = outside(c.tokens, "into") else { return Ok(None) };
    // `INSERT INTO` after a WITH is not SELECT INTO, nor is a column label INTO, which follows AS.
    let before = at.checked_sub(1).map(|before| &c.tokens[before].token);
    let word = |token: &Token, is: &str| matches!(token, Token::Word(w) if w.value == is);
    if before.is_none_or(|token| word(token, "insert") || word(token, "as") || word(token, "merge")) {
        return Ok(None);
    }
    // After FROM it is a syntax error. `IS DISTINCT FROM` has a word of the same name.
    let from = outside(&c.tokens[..at], "from");
    if from.is_some_and(|from| from == 0 || !word(&c.tokens[from - 1].token, "distinct")) {
        return Ok(None);
    }
    let mut target = Cursor::new(c.text, c.tokens, c.end);
    target.at = at + 1;
    let temporary = target.take(&["temp"]) || target.take(&["temporary"]);
    // It may also be the name of the table.
    let is_last = c
        .tokens
        .get(at + 2)
        .is_none_or(|next| word(&next.token, "from") || !matches!(next.token, Token::Word(_)));
    let unlogged = !temporary && !is_last && target.take(&["unlogged"]);
    target.take(&["table"]);
    let name = target.object_name()?;
    let tokens = c.tokens[..at].iter().chain(&c.tokens[target.at..]).cloned().collect();
    Ok(Some(DdlStatement::CreateTableAs(CreateTableAs {
        name,
        if_not_exists: false,
        temporary,
        unlogged,
        materialized: false,
        columns: vec![],
        using: None,
        options: vec![],
        on_commit: OnCommit::PreserveRows,
        tablespace: None,
        query: Box::new(statement(c.text, tokens, c.end)?),
        with_data: true,
    })))
}

fn new_type(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let name = c.object_name()?;
    if !c.take(&["as"]) {
        return Err(sql_types::SqlError::not_built("a base type or shell type"));
    }
    if c.take(&["range"]) {
        return Ok(DdlStatement::CreateRange { name, parameters: parameters::list(c)? });
    }
    let is_enum = c.take(&["enum"]);
    if !is_enum {
        return Ok(DdlStatement::CreateComposite { name, attributes: c.items_in_parentheses(attribute)? });
    }
    Ok(DdlStatement::CreateEnum { name, labels: c.items_in_parentheses(Cursor::string)? })
}

fn domain(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let name = c.object_name()?;
    c.take(&["as"]);
    let base = c.part(|p| p.parse_data_type())?;
    let mut domain = CreateDomain {
        name,
        base,
        collation: None,
        default: None,
        not_null: false,
        not_null_name: None,
        checks: vec![],
    };
    while !c.at_end() {
        let constraint = if c.take(&["constraint"]) { Some(c.ident()?) } else { None };
        match c.part(|p| p.parse_optional_column_option())? {
            Some(ColumnOption::Default(value)) => domain.default = Some(value),
            Some(ColumnOption::NotNull) => (domain.not_null, domain.not_null_name) = (true, constraint),
            Some(ColumnOption::Null) => domain.not_null = false,
            Some(ColumnOption::Check(check)) if check.enforced.is_none() => {
                domain.checks.push((constraint, *check.expr))
            }
            Some(ColumnOption::Collation(name)) => domain.collation = Some(name),
            _ => return Err(c.error()),
        }
    }
    Ok(DdlStatement::CreateDomain(domain))
}

/// `( expression )`.
pub(super) fn condition(c: &mut Cursor<'_>) -> Result<sqlparser::ast::Expr> {
    c.expect_token(&Token::LParen)?;
    let start = c.at;
    let tree = c.part(|p| p.parse_expr())?;
    let expr = crate::verbatim::printable(c.text, &c.tokens[start..c.at], tree);
    c.expect_token(&Token::RParen)?;
    Ok(expr)
}
