//! Why a build or a search ends early.

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the work on the vector index was cancelled")]
    Cancelled,
    /// The caller builds the segment or codebook again.
    #[error("the vector index is damaged: {0}")]
    Corrupt(&'static str),
    #[error("expected {expected} dimensions, not {found}")]
    Dimensions { expected: usize, found: usize },
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

pub type Result<T> = std::result::Result<T, Error>;
