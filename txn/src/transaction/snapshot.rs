//! Reading at a snapshot that was not taken for this transaction: a historical one, or another transaction's.

use storage::Ts;

use super::Statement;
use crate::{Result, Transaction};

impl Transaction {
    /// The transaction's snapshot is that of `ts`, which has to be sealed (`TxnDb::seal`) before anything is read; what
    /// `TxnDb::snapshot_ts` has reached is. Must be called before its first statement; READ COMMITTED leaves it again with the
    /// next one. Fails with `Error::SnapshotTooOld` when versions that it needs may be gone.
    pub fn read_at(&mut self, ts: Ts) -> Result<()> {
        let limit = self.freeze();
        // Pin first, then check: the versions that exist now are retained.
        let pin = self.db.pins.pin(ts);
        self.db.check_age(ts)?;
        self.statement = Some(Statement { pin, limit });
        Ok(())
    }
}
