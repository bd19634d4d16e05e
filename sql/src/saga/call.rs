//! A step's request to an external system. The transport is implemented above this crate.

use futures::future::BoxFuture;

/// A POST. `target` is a name that the server's configuration gives an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    pub target: String,
    pub path: String,
    /// JSON.
    pub body: Option<String>,
    /// The same for every attempt, so that the other system can detect a retry.
    pub key: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    pub status: u16,
    pub body: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallError {
    /// It cannot be sent, now or later.
    Rejected(String),
    /// The other system was not reached.
    NotSent(String),
    /// The request was sent, and its outcome is unknown.
    NoResponse(String),
}

/// The client for external systems.
pub trait HttpClient: Send + Sync + 'static {
    /// Sends a request and waits for the whole response.
    fn post(&self, request: Request) -> BoxFuture<'static, Result<Response, CallError>>;
}
