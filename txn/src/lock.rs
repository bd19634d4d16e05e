//! Locks. Row locks are hints that make writers wait instead of failing: validation at commit is authoritative.
//!
//! The crate `txn-locks` has the lock table. `wait` is a wait for it, with its policy.
//!
//! Locks of tables and advisory locks protect what no validation sees. They are not replicated: they live in the memory of the
//! meta leader and of their sessions' nodes, which restore them at the next one. `acquire` is where transactions and sessions come in.

pub(crate) mod acquire;
pub(crate) mod wait;

pub(crate) use lock_modes::Modes;
pub use lock_modes::{LockMode, TableMode};
pub(crate) use txn_locks::table::LockTable;
pub(crate) use txn_locks::{TxnId, object, observed, table};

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
