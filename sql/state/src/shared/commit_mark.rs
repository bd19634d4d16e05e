//! The rows that tell whether a transaction has committed. A client names a transaction by a key of its own (`pg_commit_mark`) or by
//! its id (`xids`).
//!
//! | key | value |
//! |---|---|
//! | `table prefix (sid 18, index 0) · role u32 · key bytes` | format byte 1, committed u8, time written i64 little-endian |
//! | local mark: `table prefix (sid 64, index 0) · range u64 BE · generation u32 BE · role u32 · key bytes` | the same |
//! | fence of a local mark: `table prefix (sid 18, index 1) · role u32 · key bytes` | the same |
//! | start of a transaction: `table prefix (sid 18, index 2) · id u64 BE` | the same |
//! | its outcome: `table prefix (sid 18, index 3) · id u64 BE` | the same |

use super::backup_values::micros_of;
use sql_types::{Result, SqlError, SqlState};
use txn::TxnDb;

pub const SID: u64 = 18;
/// The indexes of `SID`.
pub const GLOBAL_MARKS: u32 = 0;
pub const FENCES: u32 = 1;
pub const XID_STARTS: u32 = 2;
pub const XID_OUTCOMES: u32 = 3;
const FORMAT: u8 = 1;

pub struct CommitMark {
    pub is_committed: bool,
    /// A timestamp of the oracle, in microseconds since 2000. Unlike a wall clock, it never steps.
    pub written: i64,
}

impl CommitMark {
    /// A mark that is written now.
    pub fn new(is_committed: bool, db: &TxnDb) -> CommitMark {
        CommitMark { is_committed, written: micros_of(db.clock().max(db.snapshot_ts())) }
    }

    pub fn encode(&self) -> Vec<u8> {
        [&[FORMAT, u8::from(self.is_committed)][..], &self.written.to_le_bytes()].concat()
    }

    pub fn decode(row: &[u8]) -> Result<CommitMark> {
        match <[u8; 10]>::try_from(row) {
            Ok([FORMAT, committed @ (0 | 1), written @ ..]) => {
                Ok(CommitMark { is_committed: committed == 1, written: i64::from_le_bytes(written) })
            }
            _ => Err(SqlError::new(SqlState::DATA_CORRUPTED, "a commit mark has an unknown format")),
        }
    }
}
