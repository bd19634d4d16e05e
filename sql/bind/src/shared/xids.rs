//! Transaction ids, as `xid` and `xid8` show them, and transaction status.
//!
//! Every transaction that writes gets a number when it commits, or before if a function requests it. Its row versions carry it
//! (`txn::Transaction::set_tag`). Numbers come from blocks that small transactions of their own reserve; a restart skips the
//! rest of a block.
//!
//! A snapshot determines which numbers it sees: those below `next` that were not running when it was taken. Statements take
//! their snapshots without calling this module. They note how many transactions had ended (`ended`), and code that needs the
//! numbers later counts those that have ended since as running.

use super::counter::reserve;
use crate::{Result, SqlError, SqlState};
use parking_lot::Mutex;
use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::runtime::Handle;
use txn::TxnDb;

/// The first number of a new data directory: PostgreSQL keeps some for itself, too.
const FIRST: u64 = 1000;
/// Numbers reserved at once. The next block is fetched when half of one is used.
const BLOCK: u64 = 65_536;
/// How many ended and how many failed transactions are remembered.
const MAX_ENDED: usize = 65_536;
const MAX_FAILED: usize = 100_000;

/// The transaction numbers of a node.
pub struct Xids {
    db: Arc<TxnDb>,
    runtime: Handle,
    state: Mutex<XidState>,
    /// How many transactions with a number have ended.
    ended: AtomicU64,
}

struct XidState {
    block: Range<u64>,
    spare: Option<Range<u64>>,
    fetching: bool,
    /// The status of lower ids is unknown unless it is recorded elsewhere.
    known_from: u64,
    running: BTreeSet<u64>,
    /// The last that have ended, oldest first.
    ended: VecDeque<u64>,
    failed: BTreeSet<u64>,
}

/// Which transactions a snapshot sees.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct XidSnapshot {
    /// All lower ids have ended.
    pub oldest: u64,
    /// No id at or above this one has begun.
    pub next: u64,
    /// The ids in between that are in progress, ascending.
    pub running: Vec<u64>,
}

/// The status of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum XidStatus {
    InProgress,
    Committed,
    Aborted,
}

impl Xids {
    pub async fn start(db: &Arc<TxnDb>) -> Result<Arc<Xids>> {
        let first = reserve(db, "xid", FIRST, BLOCK).await?;
        Ok(Xids::with(db, first..first + BLOCK))
    }

    /// With these numbers at hand.
    pub fn with(db: &Arc<TxnDb>, block: Range<u64>) -> Arc<Xids> {
        let state = XidState {
            known_from: block.start,
            block,
            spare: None,
            fetching: false,
            running: BTreeSet::new(),
            ended: VecDeque::new(),
            failed: BTreeSet::new(),
        };
        Arc::new(Xids {
            db: db.clone(),
            runtime: Handle::current(),
            state: Mutex::new(state),
            ended: AtomicU64::new(0),
        })
    }

    /// A new number. Its transaction runs until it is dropped.
    pub fn assign(self: &Arc<Self>) -> Result<RunningXid> {
        let mut state = self.state.lock();
        if state.block.is_empty() {
            let spare = state.spare.take();
            state.block = spare.ok_or_else(|| {
                let message = "transaction numbers are being reserved";
                SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                    .with_hint("Run the transaction again.")
            })?;
        }
        let xid = state.block.start;
        state.block.start += 1;
        state.running.insert(xid);
        if state.block.end - state.block.start <= BLOCK / 2 && state.spare.is_none() && !state.fetching {
            state.fetching = true;
            self.fetch();
        }
        Ok(RunningXid { xids: self.clone(), xid, outcome: XidStatus::Aborted })
    }

    /// Reserves the next block in the background.
    fn fetch(self: &Arc<Self>) {
        let xids = self.clone();
        let fetch = async move {
            let first = reserve(&xids.db, "xid", FIRST, BLOCK).await;
            let mut state = xids.state.lock();
            state.fetching = false;
            // After a failure the next transaction retries.
            state.spare = first.ok().map(|first| first..first + BLOCK);
        };
        // Functions also call this from query threads.
        self.runtime.spawn(fetch);
    }

    /// To be read before a snapshot is taken, for `seen_since`.
    pub fn ended(&self) -> u64 {
        self.ended.load(Ordering::Acquire)
    }

    /// What a snapshot sees that was taken when so many transactions had ended. 72000 when too many have since.
    pub fn seen_since(&self, ended: u64) -> Result<XidSnapshot> {
        let state = self.state.lock();
        let since = usize::try_from(self.ended() - ended).unwrap_or(usize::MAX);
        if since > state.ended.len() {
            let message = "the statement's snapshot is too old to list its transactions";
            return Err(SqlError::new(SqlState::SNAPSHOT_TOO_OLD, message));
        }
        let since = state.ended.iter().rev().take(since);
        let running: BTreeSet<u64> = state.running.iter().chain(since).copied().collect();
        let next = state.block.start;
        let oldest = running.first().copied().unwrap_or(next);
        Ok(XidSnapshot { oldest, next, running: running.into_iter().collect() })
    }

    /// The status of a transaction; `None` if it is no longer known. 22023 for a future id.
    pub fn status(&self, xid: u64) -> Result<Option<XidStatus>> {
        let state = self.state.lock();
        if xid >= state.block.start {
            let message = format!("transaction ID {xid} is in the future");
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        Ok(if state.running.contains(&xid) {
            Some(XidStatus::InProgress)
        } else if xid < state.known_from {
            None
        } else if state.failed.contains(&xid) {
            Some(XidStatus::Aborted)
        } else {
            Some(XidStatus::Committed)
        })
    }

    fn end(&self, xid: u64, outcome: XidStatus) {
        let mut state = self.state.lock();
        state.running.remove(&xid);
        state.ended.push_back(xid);
        if state.ended.len() > MAX_ENDED {
            state.ended.pop_front();
        }
        if outcome == XidStatus::Aborted {
            state.failed.insert(xid);
            if state.failed.len() > MAX_FAILED
                && let Some(oldest) = state.failed.pop_first()
            {
                state.known_from = state.known_from.max(oldest + 1);
            }
        }
        self.ended.fetch_add(1, Ordering::Release);
    }
}

/// The number of a transaction that runs; without `commits` it counts as rolled back.
pub struct RunningXid {
    xids: Arc<Xids>,
    pub xid: u64,
    outcome: XidStatus,
}

impl RunningXid {
    /// The transaction has committed, or its outcome is unknown: then it stays in progress until the node restarts.
    pub fn ends(mut self, outcome: XidStatus) {
        self.outcome = outcome;
    }
}

impl Drop for RunningXid {
    fn drop(&mut self) {
        if self.outcome != XidStatus::InProgress {
            self.xids.end(self.xid, self.outcome);
        }
    }
}
