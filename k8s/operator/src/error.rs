//! Why a round has failed. The next round tries again.

pub(crate) type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The user has to change something.
    #[error("{0}")]
    Invalid(String),
    #[error("Kubernetes answers {code}: {message}")]
    Api { code: u16, message: String },
    #[error("cannot reach Kubernetes: {0}")]
    Transport(#[from] ureq::Error),
    /// What `phantomdb` has printed.
    #[error("{0}")]
    Command(String),
    #[error("the node does not respond in time")]
    Timeout,
    #[error("another operator may hold the lease")]
    LeaseLost,
    #[error("unexpected JSON: {0}")]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

pub(crate) fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(Error::Invalid(message.into()))
}
