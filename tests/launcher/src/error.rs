//! The launcher's errors.

use std::io;
use std::process::ExitStatus;
use std::time::Duration;

/// What can go wrong with a server as a process.
#[derive(Debug, thiserror::Error)]
pub enum LaunchError {
    /// A program could not be started, or a file not be made.
    #[error("{what}: {source}")]
    Io {
        /// What was attempted.
        what: String,
        /// Why it failed.
        source: io::Error,
    },
    /// The server ended before it was ready.
    #[error("{0} ended with {1} before it was ready")]
    Ended(&'static str, ExitStatus),
    /// The server was not ready in time.
    #[error("{0} was not ready after {1:?}")]
    NotReady(&'static str, Duration),
    /// A helper program failed.
    #[error("{0}")]
    Failed(String),
}

impl From<LaunchError> for String {
    fn from(error: LaunchError) -> String {
        error.to_string()
    }
}

pub(crate) fn io_error(what: impl Into<String>) -> impl FnOnce(io::Error) -> LaunchError {
    let what = what.into();
    move |source| LaunchError::Io { what, source }
}
