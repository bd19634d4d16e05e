//! BACKUP, RESTORE, SHOW BACKUPS, and CREATE and DROP BACKUP SCHEDULE. Times and intervals stay text: the session reads them.

use super::cursor::Cursor;
use super::{Body, DdlStatement, SessionStatement};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::tokenizer::Token;

/// A backup location.
#[derive(Clone, Debug)]
pub struct Location {
    pub text: String,
    pub passphrase_file: Option<String>,
    /// Write there even if it belongs to another cluster.
    pub take_over: bool,
}

/// What happens outside the session's transaction.
#[derive(Clone, Debug)]
pub enum BackupStatement {
    /// Without a database: the cluster.
    Take {
        database: Option<String>,
        to: Location,
        incremental: bool,
    },
    CreateSchedule(CreateSchedule),
    DropSchedule {
        name: String,
        if_exists: bool,
    },
    Show(Location),
}

impl BackupStatement {
    pub fn tag(&self) -> &'static str {
        match self {
            BackupStatement::Take { .. } => "BACKUP",
            BackupStatement::CreateSchedule(_) => "CREATE BACKUP SCHEDULE",
            BackupStatement::DropSchedule { .. } => "DROP BACKUP SCHEDULE",
            BackupStatement::Show(_) => "SHOW BACKUPS",
        }
    }
}

#[derive(Clone, Debug)]
pub struct CreateSchedule {
    pub name: String,
    pub to: Location,
    pub every: Option<String>,
    pub full_every: Option<String>,
    pub keep: Option<String>,
    pub archive: bool,
}

#[derive(Clone, Debug)]
pub struct Restore {
    pub what: Restored,
    pub from: Location,
    pub at: Option<String>,
    /// A `commit_id` of `pg_drops`. It excludes `at`.
    pub before_commit: Option<String>,
    /// The id of a backup.
    pub backup: Option<String>,
}

#[derive(Clone, Debug)]
pub enum Restored {
    Database { name: String, new_name: Option<String> },
    Table { database: Option<String>, name: TableName, new_name: Option<TableName> },
}

#[derive(Clone, Debug)]
pub struct TableName {
    pub schema: Option<String>,
    pub name: String,
}

/// `None`: the statement is not a backup statement.
pub(super) fn backup(c: &mut Cursor<'_>) -> Result<Option<Body>> {
    let of_session = |statement| Body::Session(Box::new(SessionStatement::Backup(statement)));
    let body = if c.take(&["backup"]) {
        of_session(take(c)?)
    } else if c.take(&["create", "backup", "schedule"]) {
        of_session(BackupStatement::CreateSchedule(schedule(c)?))
    } else if c.take(&["drop", "backup", "schedule"]) {
        let if_exists = c.take(&["if", "exists"]);
        of_session(BackupStatement::DropSchedule { name: c.name()?, if_exists })
    } else if c.word_at(2) == Some("in") && c.take(&["show", "backups"]) {
        of_session(BackupStatement::Show(location(c, "in", &[])?.0))
    } else if c.take(&["restore"]) {
        Body::OwnDdl(Box::new(DdlStatement::Restore(restore(c)?)))
    } else {
        return Ok(None);
    };
    c.finish()?;
    Ok(Some(body))
}

fn take(c: &mut Cursor<'_>) -> Result<BackupStatement> {
    let database = match c.take(&["cluster"]) {
        true => None,
        false => Some(c.expect(&["database"]).and_then(|()| c.name())?),
    };
    let (to, options) = location(c, "to", &["incremental", "take_over"])?;
    Ok(BackupStatement::Take { database, to, incremental: options.flag("incremental")?.unwrap_or(false) })
}

fn schedule(c: &mut Cursor<'_>) -> Result<CreateSchedule> {
    let name = c.name()?;
    let (to, options) = location(c, "to", &["every", "full_every", "keep", "archive", "take_over"])?;
    Ok(CreateSchedule {
        name,
        to,
        every: options.text("every")?,
        full_every: options.text("full_every")?,
        keep: options.text("keep")?,
        archive: options.flag("archive")?.unwrap_or(true),
    })
}

fn restore(c: &mut Cursor<'_>) -> Result<Restore> {
    let what = if c.take(&["database"]) {
        let name = c.name()?;
        Restored::Database { name, new_name: c.take(&["as"]).then(|| c.name()).transpose()? }
    } else {
        c.expect(&["table"])?;
        let (database, name) = table_name(c, 3)?;
        let new_name = c.take(&["as"]).then(|| table_name(c, 2)).transpose()?;
        Restored::Table { database, name, new_name: new_name.map(|(_, name)| name) }
    };
    let (from, options) = location(c, "from", &["at", "before_commit", "backup"])?;
    let (at, before_commit) = (options.text("at")?, options.text("before_commit")?);
    if at.is_some() && before_commit.is_some() {
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, "conflicting or redundant options"));
    }
    Ok(Restore { what, from, at, before_commit, backup: options.text("backup")? })
}

/// A name of so many parts at most, and the database in front of it.
fn table_name(c: &mut Cursor<'_>, max: usize) -> Result<(Option<String>, TableName)> {
    let at = c.offset();
    let mut parts = c.qualified()?;
    if parts.len() > max {
        let message = format!("improper qualified name (too many dotted names): {}", parts.join("."));
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at(at));
    }
    let (name, schema) = (parts.pop().unwrap_or_default(), parts.pop());
    Ok((parts.pop(), TableName { schema, name }))
}

/// `word 'location' [WITH (…)]`; `known` are the options beside `passphrase_file`.
fn location(c: &mut Cursor<'_>, word: &str, known: &[&str]) -> Result<(Location, Options)> {
    c.expect(&[word])?;
    let text = c.string()?;
    let mut options = Options(vec![]);
    if c.take(&["with"]) {
        c.expect_token(&Token::LParen)?;
        c.list(|c| options.read(c, known))?;
        c.expect_token(&Token::RParen)?;
    }
    let take_over = options.flag("take_over")?.unwrap_or(false);
    Ok((Location { text, passphrase_file: options.text("passphrase_file")?, take_over }, options))
}

/// Names, each with its value if it has one.
struct Options(Vec<(String, Option<String>)>);

impl Options {
    /// `name [[=] value]`.
    fn read(&mut self, c: &mut Cursor<'_>, known: &[&str]) -> Result<()> {
        let at = c.offset();
        let name = c.label()?;
        let rejected = |message: String| Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at(at));
        if name != "passphrase_file" && !known.contains(&&*name) {
            return rejected(format!("option \"{name}\" not recognized"));
        }
        if self.given(&name).is_some() {
            return rejected("conflicting or redundant options".to_owned());
        }
        let has_sign = c.take_token(&Token::Eq);
        let value = match c.peek() {
            Some(Token::Comma | Token::RParen) if !has_sign => None,
            Some(Token::Word(_)) => Some(c.label()?),
            Some(Token::Number(..)) => Some(c.number()?),
            _ => Some(c.string()?),
        };
        self.0.push((name, value));
        Ok(())
    }

    fn given(&self, name: &str) -> Option<Option<&str>> {
        self.0.iter().find(|(given, _)| given == name).map(|(_, value)| value.as_deref())
    }

    fn text(&self, name: &str) -> Result<Option<String>> {
        match self.given(name) {
            Some(None) => Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("{name} requires a parameter"))),
            given => Ok(given.flatten().map(str::to_owned)),
        }
    }

    fn flag(&self, name: &str) -> Result<Option<bool>> {
        let Some(value) = self.given(name) else { return Ok(None) };
        match &*value.unwrap_or("true").to_ascii_lowercase() {
            "true" | "on" | "1" => Ok(Some(true)),
            "false" | "off" | "0" => Ok(Some(false)),
            _ => Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("{name} requires a Boolean value"))),
        }
    }
}
