//! The errors of a node, by who has to act.

use storage::engine::RangeId;

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a node does not start, or a timestamp is not issued.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Storage(#[from] storage::Error),
    /// The log could not be made durable: the process must end.
    #[error(transparent)]
    Sync(#[from] storage::log::SyncFailed),
    /// The raft library rejected its own stored state.
    #[error("raft group {}: {what}", range.0)]
    Raft { range: RangeId, what: String },
    /// Log and engine of a range do not belong together.
    #[error("raft group {}: {what}; restore the node from its replicas or a backup", range.0)]
    Mismatch { range: RangeId, what: String },
    #[error(
        "this data directory is a member of a cluster: start it with --rpc-addr, or see phantomdb recover"
    )]
    NotAlone,
    /// The node has lost entries that it had acknowledged: its vote would be false.
    #[error(
        "raft group {}: this data directory is older than what the node has acknowledged; remove it and join again",
        range.0
    )]
    Stale { range: RangeId },
    /// The leader's log differs from what this node knows to be committed.
    #[error(
        "raft group {}: this node has commits that its cluster has lost, as after a node was restored from a copy; keep this data directory, and see phantomdb recover",
        range.0
    )]
    Diverged { range: RangeId },
    /// An entry or descriptor was written by a newer version of the program.
    #[error("raft group {} holds a command of version {found}, this version of phantomdb knows {supported}", range.0)]
    NewerCommand { range: RangeId, found: u8, supported: u8 },
    /// The operating system gave no thread.
    #[error("could not start thread \"{name}\": {source}")]
    Thread {
        name: &'static str,
        #[source]
        source: std::io::Error,
    },
    /// This node does not lead the group that serves this request, or not yet.
    #[error("range is not ready")]
    NotReady,
    /// The limit of the timestamp oracle could not be moved on for a long time: the disk hangs.
    #[error("timestamp oracle has run out of timestamps and the log does not respond")]
    TimestampsExhausted,
    #[error("node is shutting down")]
    ShuttingDown,
    /// A proposal of the node's own (an id allocation) was rejected.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

impl Error {
    /// Whether the same call can succeed later without intervention.
    pub fn retry(&self) -> bool {
        match self {
            Error::NotReady | Error::TimestampsExhausted => true,
            Error::Storage(e) => e.retry(),
            Error::Propose(e) => e.retry(),
            _ => false,
        }
    }
}

/// Why a batch was not replicated. Only `Unknown` leaves the outcome open; after every other
/// variant the batch has not been and will not be applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// This node does not lead the range, or not yet.
    #[error("not the leader of the range")]
    NotLeader,
    /// The lease under which the batch was validated is over: it must not be retried.
    #[error("this node has lost leadership")]
    LeadershipLost,
    /// The range has to stay at the meta leader, or the other node cannot lead it now.
    #[error("the leadership of the range cannot move to that node now")]
    CannotDelegate,
    /// The batch names files, which only this node has, and the range has other replicas.
    #[error("files cannot be loaded into a range that is replicated")]
    LocalFiles,
    /// The node has not come as far as somebody waits for.
    #[error("this node is behind")]
    Behind,
    /// The range has split, or is about to, since the proposer looked up its keys: repeat the lookup.
    #[error("the range has other bounds now")]
    RangeChanged,
    /// More than [`MAX_QUEUED_BYTES`](crate::limits::MAX_QUEUED_BYTES) wait to be written.
    #[error("too many bytes wait for the raft log")]
    Overloaded,
    /// The batch alone is above [`MAX_BATCH_BYTES`](crate::limits::MAX_BATCH_BYTES).
    #[error("write batch is larger than a raft entry may be")]
    TooLarge,
    /// The device of the raft log is full, here or on a voter that a commit needs.
    #[error("no space left on device for the raft log")]
    DiskFull,
    /// No replica of a placed range has been able to lead it for some seconds.
    #[error("range {} is unavailable", .0.0)]
    Unavailable(RangeId),
    #[error("node is shutting down")]
    ShuttingDown,
    /// The node stopped or lost leadership while the batch was in flight: it may be applied or not.
    #[error("outcome of the proposal is unknown")]
    Unknown,
}

impl ProposeError {
    /// Whether the same proposal can succeed later without intervention.
    pub fn retry(self) -> bool {
        matches!(self, ProposeError::NotLeader | ProposeError::RangeChanged | ProposeError::Overloaded)
    }
}
