use std::error::Error as StdError;
use std::fmt;
use tokio_postgres::error::{DbError, SqlState};

/// The error of a transaction's function, or of a driver.
pub type BoxError = Box<dyn StdError + Send + Sync>;

/// Why a call has failed. Only after [`Error::OutcomeUnknown`] may its transaction have committed.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// The URL or an option is invalid. The text never quotes the URL.
    Config(String),
    /// The error of the function or the driver, which a retry would not help. Downcast it to get the original.
    Failed(BoxError),
    /// The transaction has not committed, and never will. This has the last error of an attempt.
    DeadlineExceeded(Option<BoxError>),
    /// The transaction may have committed. Pass the key to [`Client::resolve`](crate::Client::resolve) within 23 hours to find out.
    OutcomeUnknown {
        /// The key of the commit mark, unless `resolve` was off.
        key: Option<String>,
    },
    /// The function returned `Ok` after one of its statements had failed, so the transaction was rolled back.
    TransactionAborted,
    /// A collection has refused to send a name, document, filter, update or limit.
    Invalid(String),
    /// The document was updated or deleted since it was read.
    VersionConflict,
}

impl Error {
    /// The SQLSTATE of the tokio-postgres error behind this one.
    pub fn code(&self) -> Option<&SqlState> {
        find::<DbError>(self).map(DbError::code)
    }
}

/// The first error of a type among an error and its sources.
pub(crate) fn find<'e, E: StdError + 'static>(error: &'e (dyn StdError + 'static)) -> Option<&'e E> {
    std::iter::successors(Some(error), |&error| error.source()).find_map(|error| error.downcast_ref())
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Config(problem) | Error::Invalid(problem) => f.write_str(problem),
            Error::VersionConflict => f.write_str("the document does not have the expected version"),
            Error::Failed(_) => f.write_str("the database call has failed"),
            Error::DeadlineExceeded(_) => f.write_str("the transaction did not commit before its deadline"),
            Error::OutcomeUnknown { key: None } => f.write_str("the outcome of the commit is unknown"),
            Error::OutcomeUnknown { key: Some(key) } => {
                write!(f, "the outcome of the commit is unknown; its key is {key}")
            }
            Error::TransactionAborted => f.write_str(
                "the transaction was rolled back, because its function ignored a failed statement",
            ),
        }
    }
}

impl StdError for Error {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        match self {
            Error::Failed(source) | Error::DeadlineExceeded(Some(source)) => Some(&**source),
            _ => None,
        }
    }
}
