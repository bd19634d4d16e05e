//! The lock table of one node. It knows no transaction, timeout or other node: `txn::lock` adds those.
//!
//! `queue` is the lock of one key as a plain state machine: holders with their modes and a queue. A released lock is granted to the
//! next waiters, not merely signalled. `table` is the sharded table of all keys with the wait-for graph, which finds a deadlock when
//! somebody begins to wait. `observed` shows a wait to others. `object` names what is locked beside rows: tables and advisory keys.

pub mod object;
pub mod observed;
pub mod queue;
pub mod table;

use lock_modes::{Modes, TableMode};
use txn_keys::Key;

/// Who holds locks: a transaction, or a session with all its transactions, one after the other, so that
/// what they hold together is one member of a deadlock. Never reused in a term: the top bits are the epoch of its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TxnId(pub u64);

impl TxnId {
    const EPOCH_SHIFT: u32 = 40;

    /// At a gateway: holds the table locks that other nodes had when the last term ended. No epoch has its number.
    pub const EARLIER_TERM: TxnId = TxnId(u64::MAX);

    /// Clients see the low 32 bits, so the epochs begin apart there too.
    pub fn first_of(epoch: u32) -> TxnId {
        TxnId(u64::from(epoch) << TxnId::EPOCH_SHIFT | u64::from(epoch as u8) << 24 | 1)
    }

    pub fn epoch(self) -> u32 {
        (self.0 >> TxnId::EPOCH_SHIFT) as u32
    }
}

/// Waiting would close this cycle. The first edge is the request that fails.
#[derive(Debug)]
pub struct Deadlock(pub Vec<DeadlockEdge>);

/// One edge of a deadlock: who waits for whom, by the numbers that clients know their sessions by.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadlockEdge {
    pub waiter: u64,
    pub holder: u64,
    /// Represents the holder's transaction.
    pub owner: u64,
    /// The key that is waited for; empty when the wait is for a whole large transaction.
    pub key: Key,
    /// What is waited for when the key is that of a `LockObject`.
    pub mode: Option<TableMode>,
}
