//! The error a client sees: PostgreSQL's fields, kept small so that results stay cheap to pass.

use crate::sqlstate::SqlState;
use serde::{Deserialize, Serialize};
use std::fmt;

pub type Result<T, E = SqlError> = std::result::Result<T, E>;

const SCHEMA_CHANGED: &str = "could not serialize access due to a concurrent change of the table";

/// One error (or notice) with PostgreSQL's fields. Built with `SqlError::new` and the `with_…`
/// methods; `Display` is the message alone.
#[derive(Clone, PartialEq, Eq)]
pub struct SqlError(Box<Fields>);

/// The fields of an ErrorResponse (PostgreSQL 15, "Error and Notice Message Fields").
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fields {
    pub code: SqlState,
    pub message: String,
    pub detail: Option<String>,
    pub hint: Option<String>,
    /// Byte offset (from 0) of the token at fault in the statement's text; the wire sends a
    /// character position from 1.
    pub at: Option<usize>,
    /// The same for a statement that the server made or a function holds, with its text.
    pub inner: Option<(usize, String)>,
    pub context: Option<String>,
    pub schema: Option<String>,
    pub table: Option<String>,
    pub column: Option<String>,
    pub data_type: Option<String>,
    pub constraint: Option<String>,
    /// For `pg_conflicts`; no client sees it.
    #[serde(skip)]
    pub contended: Option<Contended>,
}

/// What a transaction has failed over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contended {
    /// Of a row, an index entry or a lock, as it is stored.
    pub key: Vec<u8>,
    /// The process id of the other session.
    pub holder: Option<u64>,
}

impl From<Fields> for SqlError {
    fn from(fields: Fields) -> SqlError {
        SqlError(Box::new(fields))
    }
}

impl SqlError {
    pub fn new(code: SqlState, message: impl Into<String>) -> SqlError {
        SqlError(Box::new(Fields {
            code,
            message: message.into(),
            detail: None,
            hint: None,
            at: None,
            inner: None,
            context: None,
            schema: None,
            table: None,
            column: None,
            data_type: None,
            constraint: None,
            contended: None,
        }))
    }

    /// A feature that is not implemented yet: 0A000, with the hint every such error carries.
    pub fn not_built(what: impl fmt::Display) -> SqlError {
        SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("{what} is not supported yet"))
            .with_hint("See docs/limits.md for what PhantomDB does not support yet.")
    }

    /// A table changed after the statement was planned, before anything was done: the session takes the newest catalog, replans
    /// and retries.
    pub fn schema_changed() -> SqlError {
        SqlError::new(SqlState::SERIALIZATION_FAILURE, SCHEMA_CHANGED)
    }

    pub fn needs_new_plan(&self) -> bool {
        self.code() == SqlState::SERIALIZATION_FAILURE
            && self.message() == SCHEMA_CHANGED
            && self.0.detail.is_none()
    }

    /// The same error when part of the statement is done: it must not be retried automatically.
    pub fn without_replanning(self) -> SqlError {
        if !self.needs_new_plan() {
            return self;
        }
        self.with_detail("The statement had begun when it met the change.")
    }

    /// A broken invariant inside the server.
    pub fn internal(message: impl Into<String>) -> SqlError {
        SqlError::new(SqlState::INTERNAL_ERROR, message)
    }

    pub fn with_detail(mut self, detail: impl Into<String>) -> SqlError {
        self.0.detail = Some(detail.into());
        self
    }

    pub fn without_detail(mut self) -> SqlError {
        self.0.detail = None;
        self
    }

    pub fn with_hint(mut self, hint: impl Into<String>) -> SqlError {
        self.0.hint = Some(hint.into());
        self
    }

    /// Sets the byte offset of the token at fault, unless one is already known.
    pub fn at(mut self, offset: usize) -> SqlError {
        self.0.at.get_or_insert(offset);
        self
    }

    /// Moves the position to another text that contains the same fragment at a different offset.
    pub fn moved(mut self, to: impl FnOnce(usize) -> usize) -> SqlError {
        self.0.at = self.0.at.map(to);
        self
    }

    /// Clears a position that refers to another text.
    pub fn unplaced(mut self) -> SqlError {
        self.0.at = None;
        self
    }

    pub fn with_context(mut self, context: impl Into<String>) -> SqlError {
        self.0.context = Some(context.into());
        self
    }

    /// Adds a line of error context, innermost first.
    pub fn within(mut self, line: impl Into<String>) -> SqlError {
        let line = line.into();
        self.0.context = Some(match self.0.context.take() {
            Some(context) => format!("{context}\n{line}"),
            None => line,
        });
        self
    }

    /// The error of a statement inside a function: its position is one of that text, where it has one.
    pub fn within_text(mut self, what: &str, text: &str) -> SqlError {
        match self.0.at.take() {
            Some(at) if self.0.inner.is_none() && at <= text.len() => {
                self.0.inner = Some((at, text.to_owned()));
                self
            }
            _ => self.within(format!("{what} \"{text}\"")),
        }
    }

    pub fn with_schema(mut self, schema: impl Into<String>) -> SqlError {
        self.0.schema = Some(schema.into());
        self
    }

    pub fn with_table(mut self, schema: impl Into<String>, table: impl Into<String>) -> SqlError {
        self.0.schema = Some(schema.into());
        self.0.table = Some(table.into());
        self
    }

    pub fn with_table_name(mut self, table: impl Into<String>) -> SqlError {
        self.0.table = Some(table.into());
        self
    }

    pub fn with_column(mut self, column: impl Into<String>) -> SqlError {
        self.0.column = Some(column.into());
        self
    }

    pub fn with_constraint(mut self, constraint: impl Into<String>) -> SqlError {
        self.0.constraint = Some(constraint.into());
        self
    }

    pub fn with_data_type(mut self, data_type: impl Into<String>) -> SqlError {
        self.0.data_type = Some(data_type.into());
        self
    }

    pub fn contended(mut self, key: &[u8], holder: Option<u64>) -> SqlError {
        self.0.contended = Some(Contended { key: key.to_vec(), holder });
        self
    }

    pub fn code(&self) -> SqlState {
        self.0.code
    }

    /// Whether an input function has rejected its text, which `pg_input_is_valid` and COPY's ON_ERROR tolerate.
    pub fn is_of_input(&self) -> bool {
        [
            SqlState::DATA_EXCEPTION,
            SqlState::CHECK_VIOLATION,
            SqlState::SYNTAX_ERROR,
            SqlState::INVALID_SCHEMA_NAME,
        ]
        .iter()
        .any(|code| code.class() == self.code().class())
            && self.code() != SqlState::INSUFFICIENT_PRIVILEGE
    }

    /// Whether a value is at fault: with other rows, or without this one, the statement might succeed.
    pub fn is_of_data(&self) -> bool {
        self.code().class() == SqlState::DATA_EXCEPTION.class()
            || self.code() == SqlState::CARDINALITY_VIOLATION
    }

    pub fn message(&self) -> &str {
        &self.0.message
    }

    pub fn fields(&self) -> &Fields {
        &self.0
    }
}

impl fmt::Display for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.message)
    }
}

impl fmt::Debug for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.0.code, self.0.message)
    }
}

impl std::error::Error for SqlError {}

impl From<storage::Error> for SqlError {
    fn from(error: storage::Error) -> SqlError {
        // A read stops waiting for other nodes when its statement is cancelled.
        if matches!(error, storage::Error::Unavailable { .. })
            && let Some(cancellation) = crate::interrupt::cancellation()
        {
            return cancellation;
        }
        let code = match &error {
            storage::Error::DiskFull { .. } => SqlState::DISK_FULL,
            storage::Error::Corruption { .. } | storage::Error::Malformed { .. } => SqlState::DATA_CORRUPTED,
            _ => SqlState::SYSTEM_ERROR,
        };
        SqlError::new(code, error.to_string())
    }
}

/// A message to the client beside the result: NOTICE, WARNING, INFO.
#[derive(Clone, Debug)]
pub struct Notice {
    pub severity: &'static str,
    pub error: SqlError,
}
