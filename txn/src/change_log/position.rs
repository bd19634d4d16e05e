//! LSNs, and which of them a transaction gets.
//!
//! An LSN counts bytes. A transaction takes a run of them, its *width*:
//!
//! | part | bytes | LSN at its start |
//! |---|---|---|
//! | gap | `STEP` | the end of the transaction before it, at the earliest |
//! | each change | `change_width` | that of the change |
//! | commit | `STEP` | `LoggedCommit::commit_lsn` |
//!
//! Before format 3, LSNs are timestamps: each part is one wide, and the run ends at the commit's timestamp. A cluster goes on counting
//! from its last timestamp, so both kinds are in one order.

use std::fmt;

use serde::{Deserialize, Serialize};
use storage::Ts;

/// All counted LSNs are multiples of it. So a 64-bit float holds each one exactly, up to 2^60, which lies above every timestamp
/// before the year 2109.
pub(super) const STEP: u64 = 128;

/// A log sequence number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Lsn(pub u64);

impl fmt::Display for Lsn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:X}/{:X}", self.0 >> 32, self.0 as u32)
    }
}

/// A place in the log. Every transaction that has committed at or below the timestamp ends at or below the LSN.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogPosition {
    pub ts: Ts,
    pub lsn: Lsn,
}

/// The room of a change with so many stored bytes. Many consumers confirm a message's LSN plus its length, which must not reach
/// over later changes, and as text a value can take twice its bytes.
pub(super) fn change_width(bytes: usize) -> u64 {
    (2 * bytes as u64).next_multiple_of(STEP) + STEP
}

/// A transaction in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoggedCommit {
    pub ts: Ts,
    /// See `Transaction::set_tag`.
    pub tag: u64,
    /// The number of its changes, at least one.
    pub changes: u64,
    pub(super) end: Lsn,
    /// `None`: its LSNs are timestamps.
    pub(super) width: Option<u64>,
}

impl LoggedCommit {
    /// The LSN of its first change.
    pub fn first_lsn(&self) -> Lsn {
        let before_end =
            self.width.map_or(self.changes.saturating_add(1), |width| width.saturating_sub(STEP));
        Lsn(self.end.0.saturating_sub(before_end))
    }

    /// A consumer that has confirmed a later LSN has the transaction.
    pub fn commit_lsn(&self) -> Lsn {
        Lsn(self.end.0.saturating_sub(self.width.map_or(1, |_| STEP)))
    }

    pub fn end_lsn(&self) -> Lsn {
        self.end
    }

    /// The LSN behind one of its changes.
    pub(super) fn lsn_after(&self, change: Lsn, bytes: usize) -> Lsn {
        Lsn(change.0 + self.width.map_or(1, |_| change_width(bytes)))
    }
}
