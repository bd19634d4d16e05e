//! Many lookups in key order: by a scan beside them while they lie close together, singly otherwise.

use bytes::Bytes;
use sql_catalog::txn_error;
use sql_types::Result;
use std::cmp::Ordering;
use storage::engine::{Direction, Span};
use txn::{KvBlock, ReadView, Scan};

/// Keys that are looked up singly before a scan is tried, and before it is tried again.
const SINGLES: usize = 16;
const LATER_SINGLES: usize = 256;
/// A single lookup costs as much as scanning so many rows.
const ROWS_PER_LOOKUP: usize = 24;
/// Rows of a scan's first block. Each one after it has twice as many.
const BLOCK: usize = 512;
const MAX_BLOCK: usize = 4096;
const BLOCK_BYTES: usize = 1 << 20;

/// Looks up keys in ascending order.
pub struct AscendingSearch {
    view: ReadView,
    /// Above every key that will be requested.
    hi: Vec<u8>,
    /// Single lookups that are left before the next scan.
    singles: usize,
    scan: Option<Scan>,
    ended: bool,
    block: KvBlock,
    at: usize,
    /// Keys that were requested since the block was read.
    requests: usize,
}

impl AscendingSearch {
    pub fn new(view: ReadView, hi: Vec<u8>) -> AscendingSearch {
        let (block, singles) = (KvBlock::default(), SINGLES);
        AscendingSearch { view, hi, singles, scan: None, ended: false, block, at: 0, requests: 0 }
    }

    /// The row of a key, which must not lie below the one requested before.
    pub async fn find(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        if self.singles > 0 {
            self.singles -= 1;
            return self.view.get(key).await.map_err(txn_error);
        }
        self.requests += 1;
        loop {
            while self.at < self.block.len() {
                match self.block.key(self.at).cmp(key) {
                    Ordering::Less => self.at += 1,
                    Ordering::Equal => return Ok(Some(Bytes::copy_from_slice(self.block.row(self.at)))),
                    Ordering::Greater => return Ok(None),
                }
            }
            if self.ended {
                return Ok(None);
            }
            if self.requests * ROWS_PER_LOOKUP < self.block.len() {
                (self.scan, self.singles) = (None, LATER_SINGLES);
                self.block.clear();
                return self.view.get(key).await.map_err(txn_error);
            }
            self.refill(key).await?;
        }
    }

    async fn refill(&mut self, key: &[u8]) -> Result<()> {
        let scan = self.scan.get_or_insert_with(|| {
            self.view.scan(Span { lo: key.to_vec(), hi: self.hi.clone() }, Direction::Forward)
        });
        (self.at, self.requests) = (0, 0);
        let rows = (2 * self.block.len()).clamp(BLOCK, MAX_BLOCK);
        let more = scan.next_block(rows, BLOCK_BYTES, &mut self.block).await;
        self.ended = !more.map_err(txn_error)?;
        Ok(())
    }
}
