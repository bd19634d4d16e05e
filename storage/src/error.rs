//! Storage errors: the variant says who has to act.

use std::path::PathBuf;

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A system call failed; `op` says what was tried on which file.
    #[error("could not {op} file \"{}\": {source}", path.display())]
    Io {
        op: &'static str,
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The device is full. Callers reject new work with SQLSTATE 53100.
    #[error("no space left on device: could not {op} file \"{}\"", path.display())]
    DiskFull { op: &'static str, path: PathBuf },
    /// Bytes that were durable no longer read back as they were written.
    #[error("data corruption in \"{}\": {what}", path.display())]
    Corruption { path: PathBuf, what: String },
    /// A file was written by a newer version of the program.
    #[error("\"{}\" has format version {found}, this version of phantomdb reads up to {supported}", path.display())]
    NewerFormat { path: PathBuf, found: u32, supported: u32 },
    /// No node that stores the range has answered, or a majority of them is down.
    #[error("range {range} is unavailable")]
    Unavailable { range: u64 },
    /// Another process holds the data directory.
    #[error("data directory \"{}\" is in use by another process", path.display())]
    InUse { path: PathBuf },
    /// RocksDB reports an error of its own.
    #[error("storage engine: {0}")]
    Engine(String),
    /// The block is not in memory and the caller asked not to wait for the disk.
    #[error("not in cache")]
    WouldBlock,
    /// Bytes handed in by a caller do not decode.
    #[error("malformed {what}")]
    Malformed { what: &'static str },
}

impl Error {
    /// Whether a file or directory is missing.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Error::Io { source, .. } if source.kind() == std::io::ErrorKind::NotFound)
    }

    /// Whether the same call can succeed later without intervention.
    pub fn retry(&self) -> bool {
        matches!(self, Error::WouldBlock | Error::Unavailable { .. })
    }
}
