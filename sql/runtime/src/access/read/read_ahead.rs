//! A pass over a whole table: another thread reads the next block while the caller works on the current one.

use sql_catalog::txn_error;
use sql_types::{Result, SqlError};
use tokio::task::JoinHandle;
use txn::{KvBlock, Scan};

/// Large, since each block costs a change of threads.
const BLOCK_ROWS: usize = 8192;
const BLOCK_BYTES: usize = 2 << 20;

pub(super) struct ReadAhead(JoinHandle<txn::Result<(Scan, KvBlock)>>);

impl ReadAhead {
    pub(super) fn start(mut scan: Scan, mut block: KvBlock) -> ReadAhead {
        ReadAhead(tokio::task::spawn_blocking(move || {
            scan.next_block_blocking(BLOCK_ROWS, BLOCK_BYTES, &mut block)?;
            Ok((scan, block))
        }))
    }

    /// As `Scan::next_block`, but not to be called again after the end or an error.
    pub(super) async fn next_block(&mut self, out: &mut KvBlock) -> Result<bool> {
        let read = (&mut self.0)
            .await
            .map_err(|error| SqlError::internal(format!("a scan ended early: {error}")))?;
        let (scan, block) = read.map_err(txn_error)?;
        let used = std::mem::replace(out, block);
        if !out.is_empty() {
            *self = ReadAhead::start(scan, used);
        }
        Ok(!out.is_empty())
    }
}
