//! What a client may conclude from an error: whether to retry, whether the server is gone, or that no client should ever have
//! seen it.

use std::io::ErrorKind::{TimedOut, WouldBlock};

use launcher::wire::WireError;

/// SQLSTATEs after which a client retries its transaction.
const RETRYABLE: [&str; 3] = ["40001", "40P01", "55P03"];
/// How the SQLSTATEs of a server that goes away begin: shutdown, connection exceptions, an outcome that is unknown.
const GOING: [&str; 3] = ["57P0", "08", "40003"];

/// What an error means to a client that does everything right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorClass {
    /// Nothing happened; the transaction may be retried.
    Retry,
    /// The connection is lost. A commit that was under way may have happened.
    Gone,
    /// An error that this client should not get, or no response in time.
    Fault,
}

/// Reads an error.
pub fn classify(error: &WireError) -> ErrorClass {
    match error.sqlstate() {
        Some(code) if RETRYABLE.contains(&code) => ErrorClass::Retry,
        Some(code) if GOING.iter().any(|class| code.starts_with(class)) => ErrorClass::Gone,
        Some(_) => ErrorClass::Fault,
        None if is_timeout(error) => ErrorClass::Fault,
        None => ErrorClass::Gone,
    }
}

/// Whether the server did not respond in time.
pub fn is_timeout(error: &WireError) -> bool {
    matches!(error, WireError::Io(error) if matches!(error.kind(), WouldBlock | TimedOut))
}
