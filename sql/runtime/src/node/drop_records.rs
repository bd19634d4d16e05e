//! The stored records of the tables that transactions have dropped or truncated.
//!
//! The statement writes a record in its own transaction, so the record exists exactly if the drop has committed. The commit's
//! timestamp is that of the record's only version. The garbage collector trims the oldest records.
//!
//! | key | value |
//! |---|---|
//! | the prefix of `store::drop_records` `· the statement's clock u64 BE · a random u64` | JSON of `Record` |

use serde::{Deserialize, Serialize};
use sql_catalog::catalog::store::drop_records;
use sql_catalog::txn_error;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use storage::engine::Direction;
use txn::{Key, KvBlock, TxnDb, TxnOptions};

/// The newest records of each command are kept up to this number and this size, so that a frequent TRUNCATE displaces no DROP.
const MAX_RECORDS: usize = 10_000;
const MAX_BYTES: usize = 4 << 20;
pub(crate) const BLOCK_ROWS: usize = 256;
pub(crate) const BLOCK_BYTES: usize = 1 << 20;

/// How a table loses its rows.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Command {
    Drop,
    Truncate,
}

impl Command {
    pub(crate) fn keyword(self) -> &'static str {
        match self {
            Command::Drop => "DROP",
            Command::Truncate => "TRUNCATE",
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Record {
    /// A restored cluster has the records of its source, but not their timestamps, so it ignores them.
    pub(crate) restore_id: i64,
    pub(crate) database: Oid,
    pub(crate) role: Oid,
    pub(crate) command: Command,
    /// The schema and the name of each table.
    pub(crate) tables: Vec<(String, String)>,
}

impl Record {
    pub(crate) fn decode(row: &[u8]) -> Result<Record> {
        serde_json::from_slice(row).map_err(|error| {
            SqlError::new(SqlState::DATA_CORRUPTED, format!("the record of a drop: {error}"))
        })
    }
}

/// Counts the records from the newest to the oldest.
#[derive(Default)]
struct Quotas {
    drops: (usize, usize),
    truncations: (usize, usize),
}

impl Quotas {
    fn keeps(&mut self, command: Command, size: usize) -> bool {
        let (records, bytes) = match command {
            Command::Drop => &mut self.drops,
            Command::Truncate => &mut self.truncations,
        };
        *records += 1;
        *bytes += size;
        *records <= MAX_RECORDS && *bytes <= MAX_BYTES
    }
}

/// Deletes the oldest records beyond the limits.
pub(super) async fn trim(db: &Arc<TxnDb>) -> Result<()> {
    let mut scan = db.view(db.snapshot_ts()).scan(drop_records(), Direction::Reverse);
    let (mut block, mut quotas) = (KvBlock::default(), Quotas::default());
    while scan.next_block(BLOCK_ROWS, BLOCK_BYTES, &mut block).await.map_err(txn_error)? {
        let mut txn = db.begin(TxnOptions::default());
        for (key, row) in block.iter() {
            if !quotas.keeps(Record::decode(row)?.command, row.len()) {
                txn.delete(Key::copy_from_slice(key));
            }
        }
        if txn.has_writes() {
            txn.commit().await.map_err(txn_error)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_has_its_own_limits() {
        let mut quotas = Quotas::default();
        assert!((0..MAX_RECORDS).all(|_| quotas.keeps(Command::Truncate, 1)));
        assert!(!quotas.keeps(Command::Truncate, 1));
        assert!(quotas.keeps(Command::Drop, MAX_BYTES));
        assert!(!quotas.keeps(Command::Drop, 1));
    }
}
