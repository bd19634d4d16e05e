//! Transaction errors: the variant says who has to act.

pub use txn_locks::DeadlockEdge;

use crate::Key;

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Another transaction committed a version that this one did not see. Retry the transaction.
    #[error("concurrent change of a row")]
    WriteConflict { key: Key },
    /// What a SERIALIZABLE transaction read has changed since. Retry the transaction.
    #[error("concurrent change of what was read")]
    ReadConflict { key: Key },
    /// A key that had to be new exists. `constraint` is the tag that `Transaction::insert` was given.
    #[error("duplicate key")]
    DuplicateKey { key: Key, constraint: u32 },
    /// Waiting would close a cycle; the first edge is the transaction that gets this error.
    #[error("deadlock detected")]
    Deadlock { cycle: Vec<DeadlockEdge> },
    /// The lock was not granted within the time the caller gave.
    #[error("lock wait timed out")]
    LockTimeout { key: Key },
    /// `WaitPolicy::NoWait` met a lock.
    #[error("lock not available")]
    LockNotAvailable { key: Key },
    /// Versions that the snapshot needs may be gone.
    #[error("snapshot too old")]
    SnapshotTooOld,
    /// The same, of tables in the B+tree alone.
    #[error("snapshot too old for a table in the B+tree")]
    TooOldForBtree,
    /// The change log no longer reaches back to a reader's position.
    #[error("the requested changes have been removed from the change log")]
    ChangesTrimmed,
    /// A transaction that began as read only was asked to commit writes.
    #[error("write in a read-only transaction")]
    ReadOnly,
    /// The savepoint was released or rolled back before.
    #[error("no such savepoint")]
    NoSuchSavepoint,
    /// The node stopped, or lost leadership, while the commit was in flight: it may have happened.
    #[error("outcome of the commit is unknown")]
    OutcomeUnknown,
    /// The node has lost leadership; nothing of the transaction has happened. Retry it.
    #[error("this node has lost leadership")]
    LeadershipLost,
    /// The channel to another node has closed; nothing of the transaction has happened. Retry it.
    #[error("the connection to another node has closed")]
    Disconnected,
    /// The node that was asked does not lead the range.
    #[error("this node does not lead the range")]
    NotLeader,
    #[error("cannot move the leader: {reason}")]
    CannotMove { reason: MoveRefusal },
    /// The serialized state of a detached transaction cannot be read.
    #[error("damaged state of a prepared transaction")]
    DamagedSerializedState,
    #[error("disk full")]
    DiskFull,
    #[error("out of memory")]
    OutOfMemory,
    #[error(transparent)]
    Storage(storage::Error),
    /// The range did not take the proposal, or no timestamp could be had.
    #[error("range: {0}")]
    Cluster(#[source] Box<dyn std::error::Error + Send + Sync>),
}

impl From<txn_locks::Deadlock> for Error {
    fn from(txn_locks::Deadlock(cycle): txn_locks::Deadlock) -> Error {
        Error::Deadlock { cycle }
    }
}

impl Error {
    /// Whether a placed range has lost its majority, or has no leader for another reason.
    pub fn is_unavailable(&self) -> bool {
        matches!(self, Error::Storage(storage::Error::Unavailable { .. }))
    }

    /// Whether work that has to end waits for it to pass.
    pub(crate) fn passes(&self) -> bool {
        matches!(self, Error::DiskFull) || self.is_unavailable()
    }

    /// Whether a retry of the transaction can succeed without intervention.
    pub fn retry(&self) -> bool {
        match self {
            Error::WriteConflict { .. }
            | Error::ReadConflict { .. }
            | Error::Deadlock { .. }
            | Error::LeadershipLost
            | Error::Disconnected
            | Error::NotLeader
            | Error::Cluster(_) => true,
            Error::Storage(source) => source.retry(),
            _ => false,
        }
    }
}

impl From<storage::Error> for Error {
    fn from(source: storage::Error) -> Error {
        match source {
            storage::Error::DiskFull { .. } => Error::DiskFull,
            other => Error::Storage(other),
        }
    }
}

/// The reason why a range did not get the requested leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MoveRefusal {
    #[error("this node does not lead a cluster")]
    NotMetaLeader,
    #[error("there is no such range")]
    NoSuchRange,
    #[error("the meta leader always leads this range")]
    SystemRange,
    #[error("a large transaction from before the cluster spread keeps all ranges at the meta leader")]
    GlobalSpillArea,
    #[error("the node runs no sessions")]
    NotGateway,
    #[error("the node is not a healthy voter")]
    UnhealthyNode,
    #[error("the range is not placed yet")]
    NotPlaced,
    #[error("the range is unavailable")]
    Unavailable,
    #[error("another node cannot reach the node")]
    Unreachable,
    #[error("the node did not take the range")]
    NotTaken,
}

impl MoveRefusal {
    /// Whether a healthy cluster refuses like this for a moment, as after its start, a split or an election.
    pub fn is_transient(self) -> bool {
        match self {
            Self::NotMetaLeader | Self::NoSuchRange | Self::SystemRange => false,
            Self::GlobalSpillArea
            | Self::NotGateway
            | Self::UnhealthyNode
            | Self::NotPlaced
            | Self::Unavailable
            | Self::Unreachable
            | Self::NotTaken => true,
        }
    }
}
