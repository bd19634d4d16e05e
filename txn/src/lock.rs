//! Locks. Row locks are hints that make writers wait instead of failing: validation at commit is authoritative.
//!
//! `queue` is the lock of one key as a plain state machine: holders with their modes and a
//! queue; a released lock is granted to the next waiters, not merely signalled. `table`
//! is the sharded table of all keys with the wait-for graph, which finds a deadlock when somebody begins
//! to wait. `wait` is a wait with its policy, `observed` shows it to others. `object` names what is locked beside rows: tables and
//! advisory keys, in PostgreSQL's eight modes.
//!
//! Locks of tables and advisory locks protect what no validation sees. They are not replicated: they live in the memory of the
//! meta leader and of their sessions' nodes, which restore them at the next one. `acquire` is where transactions and sessions come in.

pub(crate) mod acquire;
pub(crate) mod object;
pub(crate) mod observed;
pub(crate) mod queue;
pub(crate) mod table;
pub(crate) mod wait;

pub(crate) use lock_modes::Modes;
pub use lock_modes::{LockMode, TableMode};
pub(crate) use table::LockTable;

/// What to do about a lock that another transaction holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitPolicy {
    /// Queue up; `None` waits without limit.
    Wait { timeout: Option<std::time::Duration> },
    /// `Error::LockNotAvailable`.
    NoWait,
    /// Leave the key out: its `Locked` says so.
    Skip,
}

/// Who holds locks: a transaction, or a session with all its transactions, one after the other, so that
/// what they hold together is one member of a deadlock. Never reused in a term: the top bits are the epoch of its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct TxnId(pub(crate) u64);

impl TxnId {
    const EPOCH_SHIFT: u32 = 40;

    /// At a gateway: holds the table locks that other nodes had when the last term ended. No epoch has its number.
    pub(crate) const EARLIER_TERM: TxnId = TxnId(u64::MAX);

    /// Clients see the low 32 bits, so the epochs begin apart there too.
    pub(crate) fn first_of(epoch: u32) -> TxnId {
        TxnId(u64::from(epoch) << TxnId::EPOCH_SHIFT | u64::from(epoch as u8) << 24 | 1)
    }

    pub(crate) fn epoch(self) -> u32 {
        (self.0 >> TxnId::EPOCH_SHIFT) as u32
    }
}
