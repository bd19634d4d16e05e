//! Replicated counters: OIDs and row ids, handed out from blocks that a small transaction of its own
//! reserves. A value is never given twice; a restart skips the rest of a block.

use arc_swap::ArcSwap;
use sql_catalog::catalog::store::counter_key;
use sql_catalog::txn_error;
use sql_types::{Result, SqlError};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use tokio::sync::Mutex;
use txn::{LockMode, TxnDb, TxnOptions, WaitPolicy};

/// Values reserved at first, and at most, by one transaction: blocks double while they run out.
const FIRST_BLOCK: u64 = 32;
const LARGEST_BLOCK: u64 = 65_536;

/// A reserved block. Values are taken without a lock; the caller that runs past the end reserves the next block.
#[derive(Default)]
struct Block {
    next: AtomicU64,
    end: u64,
}

/// One counter, as this node hands it out.
pub struct Counter {
    name: &'static str,
    start: u64,
    block: ArcSwap<Block>,
    /// Size of the next block. Held across the reservation on purpose: one at a time is enough.
    reserving: Mutex<u64>,
    /// Counts the calls of `discard`: one concerns a block that is being reserved, too.
    discards: AtomicU64,
}

impl Counter {
    /// The counter `name`, whose first value is `start`.
    pub fn new(name: &'static str, start: u64) -> Counter {
        Counter {
            name,
            start,
            block: ArcSwap::default(),
            reserving: Mutex::new(FIRST_BLOCK),
            discards: AtomicU64::new(0),
        }
    }

    pub async fn next(&self, db: &Arc<TxnDb>) -> Result<u64> {
        loop {
            if let Some(value) = self.take() {
                return Ok(value);
            }
            let mut size = self.reserving.lock().await;
            // Somebody else may have reserved a block meanwhile.
            if let Some(value) = self.take() {
                return Ok(value);
            }
            let discards = self.discards.load(SeqCst);
            let first = Box::pin(reserve(db, self.name, self.start, *size)).await?;
            self.block.store(Arc::new(Block { next: AtomicU64::new(first), end: first + *size }));
            if self.discards.load(SeqCst) != discards {
                self.discard();
            }
            *size = (*size * 2).min(LARGEST_BLOCK);
        }
    }

    pub fn key(&self) -> Result<Vec<u8>> {
        counter_key(self.name)
    }

    /// From now on no value is below `min`.
    pub async fn skip_to(&self, db: &Arc<TxnDb>, min: u64) -> Result<()> {
        let _alone = self.reserving.lock().await;
        let block = self.block.load_full();
        if block.next.load(Relaxed).min(block.end) < min {
            let first = reserve(db, self.name, min.max(self.start), FIRST_BLOCK).await?;
            self.block.store(Arc::new(Block { next: AtomicU64::new(first), end: first + FIRST_BLOCK }));
        }
        Ok(())
    }

    /// The next value comes from a new block.
    pub fn discard(&self) {
        self.discards.fetch_add(1, SeqCst);
        self.block.store(Arc::default());
    }

    fn take(&self) -> Option<u64> {
        let block = self.block.load();
        let value = block.next.fetch_add(1, Relaxed);
        (value < block.end).then_some(value)
    }
}

/// The next free value, from a counter's row.
pub fn decode(row: &[u8]) -> Result<u64> {
    row.first_chunk()
        .map(|bytes| u64::from_le_bytes(*bytes))
        .ok_or_else(|| SqlError::internal("malformed counter"))
}

/// The first value that is not reserved, which is `start` at least.
pub async fn peek(db: &Arc<TxnDb>, name: &str, start: u64) -> Result<u64> {
    let row = db.view(db.snapshot_ts()).get(&counter_key(name)?).await.map_err(txn_error)?;
    Ok(row.map_or(Ok(start), |row| decode(&row))?.max(start))
}

/// Moves a counter's row forward by `count`; the first value of the block, which is `start` at least.
pub async fn reserve(db: &Arc<TxnDb>, name: &str, start: u64, count: u64) -> Result<u64> {
    let key = txn::Key::from(counter_key(name)?);
    let mut txn = db.begin(TxnOptions::default());
    txn.start_statement();
    let locked = txn.lock_row(&key, LockMode::Update, WaitPolicy::Wait { timeout: None }).await;
    let next = match &locked.map_err(txn_error)?.newest {
        Some(value) => decode(value)?.max(start),
        None => start,
    };
    txn.put(key, (next + count).to_le_bytes().to_vec().into());
    txn.commit().await.map_err(txn_error)?;
    Ok(next)
}
