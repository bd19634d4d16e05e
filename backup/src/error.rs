//! Backup errors. Messages name the file or the location.

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The request is invalid: a bad location, a wrong passphrase, or a point in time that no file covers.
    #[error("{0}")]
    Wrong(String),
    /// Another schedule has the same name or location.
    #[error("{0}")]
    Taken(String),
    /// Another cluster owns the location.
    #[error("the backups at {location} belong to {owner}")]
    NotOwner { location: String, owner: String },
    /// The object store rejected the request, or is unreachable.
    #[error("could not {op} \"{file}\": {source}")]
    Store { op: &'static str, file: String, source: Box<object_store::Error> },
    #[error("backup file \"{file}\" is missing")]
    Missing { file: String },
    #[error("backup file \"{file}\" is damaged: {what}")]
    Damaged { file: String, what: String },
    #[error("backup file \"{file}\" was written by a newer version of phantomdb: it has {what}")]
    Newer { file: String, what: String },
    /// The restore needs keys that a partial backup, or a partial epoch of the archive, omits.
    #[error("the backups lack some of these rows at that time, because their range was unavailable")]
    Omitted,
    /// A backup of the cluster has had to leave out some tables.
    #[error(
        "a range is unavailable, so backup {id} is partial: it serves only RESTORE DATABASE and RESTORE TABLE of the tables in other ranges"
    )]
    Partial { id: crate::BackupId },
    /// The work was cancelled.
    #[error("the backup was given up")]
    Cancelled,
    #[error(transparent)]
    Txn(#[from] txn::Error),
    #[error(transparent)]
    Storage(#[from] storage::Error),
}

impl Error {
    /// The file, if the error is that one is missing or damaged.
    pub(crate) fn lost_file(&self) -> Option<&str> {
        match self {
            Error::Missing { file } | Error::Damaged { file, .. } => Some(file),
            _ => None,
        }
    }
}

pub(crate) fn wrong<T>(message: impl Into<String>) -> Result<T> {
    Err(Error::Wrong(message.into()))
}
