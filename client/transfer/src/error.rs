//! Errors of files and of the server, in one form.

use fallible_iterator::FallibleIterator;
use postgres_protocol::message::backend::ErrorFields;
use serde::{Deserialize, Serialize};
use std::ops::{Deref, DerefMut};
use std::{fmt, io};

/// A message shows this many characters of a value.
const MAX_SHOWN_CHARS: usize = 100;

pub type Result<T> = std::result::Result<T, Error>;

/// The cause tells who can act on an error.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum Cause {
    /// A file or an option is wrong.
    #[default]
    Input,
    /// The server has refused a statement, and the session goes on.
    Server,
    /// The session has ended, or never began.
    Connection,
    Canceled,
}

/// The fields of an error or a notice.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Diagnostic {
    pub cause: Cause,
    /// The severity and the SQLSTATE are empty unless the server sent them.
    pub severity: String,
    pub code: String,
    pub message: String,
    pub detail: Option<String>,
    pub hint: Option<String>,
    pub context: Option<String>,
    /// The position in the statement counts characters from 1.
    pub position: Option<usize>,
    pub file: Option<String>,
    pub line: Option<u64>,
    pub column: Option<String>,
    pub value: Option<String>,
    /// This field of [`Options`](crate::Options) settles the matter.
    #[serde(skip)]
    pub option: Option<&'static str>,
}

#[derive(Clone, Debug)]
pub struct Error(pub(crate) Box<Diagnostic>);

impl Error {
    fn new(cause: Cause, message: String) -> Error {
        Error(Box::new(Diagnostic { cause, message, ..Diagnostic::default() }))
    }

    pub fn input(message: impl ToString) -> Error {
        Error::new(Cause::Input, message.to_string())
    }

    pub fn connection(message: impl ToString) -> Error {
        Error::new(Cause::Connection, message.to_string())
    }

    pub fn canceled() -> Error {
        Error::new(Cause::Canceled, "canceled".to_owned())
    }

    /// Reads an ErrorResponse or a NoticeResponse.
    pub fn from_fields(mut fields: ErrorFields<'_>) -> Error {
        let mut error = Error::new(Cause::Server, String::new());
        while let Ok(Some(field)) = fields.next() {
            let text = String::from_utf8_lossy(field.value_bytes()).into_owned();
            match field.type_() {
                b'S' | b'V' => error.severity = text,
                b'C' => error.code = text,
                b'M' => error.message = text,
                b'D' => error.detail = Some(text),
                b'H' => error.hint = Some(text),
                b'W' => error.context = Some(text),
                b'P' => error.position = text.parse().ok(),
                b'c' => error.column = Some(text),
                _ => {}
            }
        }
        if error.severity == "FATAL" {
            error.cause = Cause::Connection;
        }
        error
    }

    pub fn in_file(mut self, name: &str) -> Error {
        self.file.get_or_insert_with(|| name.to_owned());
        self
    }

    pub fn at_line(mut self, line: u64) -> Error {
        self.line = Some(line);
        self
    }

    pub(crate) fn in_column(mut self, name: &str) -> Error {
        self.column = Some(name.to_owned());
        self
    }

    pub(crate) fn with_value(mut self, value: &str) -> Error {
        self.value = Some(excerpt(value));
        self
    }

    pub(crate) fn settled_by(mut self, option: &'static str, hint: impl Into<String>) -> Error {
        (self.option, self.hint) = (Some(option), Some(hint.into()));
        self
    }
}

pub(crate) fn excerpt(text: &str) -> String {
    text.char_indices()
        .nth(MAX_SHOWN_CHARS)
        .map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}

impl Deref for Error {
    type Target = Diagnostic;

    fn deref(&self) -> &Diagnostic {
        &self.0
    }
}

impl DerefMut for Error {
    fn deref_mut(&mut self) -> &mut Diagnostic {
        &mut self.0
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let place = [
            self.file.clone(),
            self.line.map(|line| format!("line {line}")),
            self.column.as_ref().map(|name| format!("column \"{name}\"")),
            self.value.as_ref().map(|value| format!("value \"{value}\"")),
        ];
        let place = Vec::from_iter(place.into_iter().flatten()).join(", ");
        write!(f, "{place}{}{}", if place.is_empty() { "" } else { ": " }, self.message)?;
        for (label, text) in [("DETAIL", &self.detail), ("HINT", &self.hint)] {
            text.iter().try_for_each(|text| write!(f, "\n{label}: {text}"))?;
        }
        Ok(())
    }
}

impl std::error::Error for Error {}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Error {
        error.downcast::<Error>().unwrap_or_else(Error::input)
    }
}
