//! One line for each statement that changes the schema, roles or grants, written when its outcome is known.
//!
//! An [`Entry`] writes its line when it is dropped. So whatever ends a statement, a savepoint or a transaction (an error, a
//! cancel, a lost client) leaves a line, and only the commit paths have to say so.

use sql_syntax::Statement;
use sql_syntax::secrets::shown_statement;
use sql_types::{Result, SqlError, SqlState};

use super::{AUDIT, LogContext, bounded, bounded_name};
use crate::info::SessionInfo;
use crate::session_line;

/// Entries that one transaction keeps until its end; further ones are written at once, as `open`.
const MAX_PENDING: usize = 10_000;

/// The outcome of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Committed,
    RolledBack,
    /// `None`: it was interrupted.
    Failed(Option<SqlState>),
    /// By PREPARE TRANSACTION.
    Prepared,
    /// The session ended while the commit, or the job that completes the statement, was in progress.
    Unknown,
    Open,
    /// The statement is retried under a new entry.
    Repeated,
}

impl Outcome {
    /// The outcome of statements whose commit had this result.
    pub fn of_commit<T>(ended: &Result<T>) -> Outcome {
        match ended.as_ref().map_err(SqlError::code) {
            Ok(_) => Outcome::Committed,
            Err(SqlState::STATEMENT_COMPLETION_UNKNOWN | SqlState::ADMIN_SHUTDOWN) => Outcome::Unknown,
            Err(code) => Outcome::Failed(Some(code)),
        }
    }
}

/// A statement whose line is still to be written.
pub struct Entry {
    who: LogContext,
    /// Whose privileges it ran with.
    role: String,
    statement: String,
    /// Its command tag, once it has run.
    command: Option<String>,
    outcome: Outcome,
}

impl Entry {
    /// `None`: the log's filter leaves the audit out.
    pub fn begin(statement: &Statement, info: &SessionInfo) -> Option<Entry> {
        tracing::enabled!(target: AUDIT, tracing::Level::INFO).then(|| Entry {
            who: info.sessions.find(info.pid).map(|session| LogContext::of(&session)).unwrap_or_default(),
            role: bounded_name(&info.role_name),
            statement: bounded(&shown_statement(statement)).into_owned(),
            command: None,
            outcome: Outcome::Failed(None),
        })
    }

    /// Writes the line of a statement that cannot be rolled back.
    pub fn end<T>(mut self, command: &str, ran: &Result<T>) {
        self.command = ran.is_ok().then(|| command.to_owned());
        self.outcome = Outcome::of_commit(ran);
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        let (outcome, sqlstate) = match self.outcome {
            Outcome::Committed => ("committed", None),
            Outcome::RolledBack => ("rolled back", None),
            Outcome::Failed(code) => ("failed", code.map(SqlState::code)),
            Outcome::Prepared => ("prepared", None),
            Outcome::Unknown => ("unknown", None),
            Outcome::Open => ("open", None),
            Outcome::Repeated => return,
        };
        let (role, command, statement) = (&*self.role, self.command.as_deref(), &*self.statement);
        session_line!(AUDIT, INFO, &self.who, role, command, outcome, sqlstate, statement, "definition");
    }
}

/// The entries of a transaction. Entries without a recorded outcome are logged as rolled back.
#[derive(Default)]
pub struct Audit(Vec<Entry>);

impl Audit {
    /// The statement has run: with a command tag, or into an error.
    pub fn add(&mut self, mut entry: Entry, ran: &Result<String>) {
        entry.command = ran.as_ref().ok().cloned();
        entry.outcome = match ran {
            Ok(_) if self.0.len() < MAX_PENDING => Outcome::RolledBack,
            Ok(_) => Outcome::Open,
            Err(error) if error.needs_new_plan() => Outcome::Repeated,
            Err(error) => Outcome::Failed(Some(error.code())),
        };
        if entry.outcome == Outcome::RolledBack {
            self.0.push(entry);
        }
    }

    /// A savepoint for `rollback_to`.
    pub fn mark(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn rollback_to(&mut self, mark: usize) {
        self.0.truncate(mark);
    }

    /// Sets the outcome to log if no other is reported.
    pub fn presume(&mut self, outcome: Outcome) {
        self.0.iter_mut().for_each(|entry| entry.outcome = outcome);
    }

    /// Writes the lines.
    pub fn settle(&mut self, outcome: Outcome) {
        self.presume(outcome);
        self.0.clear();
    }
}
