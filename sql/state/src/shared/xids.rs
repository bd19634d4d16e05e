//! Transaction ids, as `xid` and `xid8` show them, and transaction status.
//!
//! Every transaction that writes gets a number when it commits, or before if a function requests it. Its row versions carry it
//! (`txn::Transaction::set_tag`). Numbers come from blocks that small transactions of their own reserve; a restart skips the
//! rest of a block.
//!
//! A snapshot determines which numbers it sees: those below `next` that were not running when it was taken. Statements take
//! their snapshots without calling this module. They note how many transactions had ended (`ended`), and code that needs the
//! numbers later counts those that have ended since as running.
//!
//! A gateway borrows blocks from the meta leader, and tracks its own transactions. Ids from blocks do not ascend across nodes,
//! so they are *provisional*: a transaction that shows its id first swaps it for the meta leader's next one.

use super::counter::{self, reserve};
use super::peers::{MetaLeader, block_on};
use crate::{Result, SqlError, SqlState};
use cluster::rpc::Channel;
use parking_lot::Mutex;
use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use storage::Ts;
use tokio::runtime::Handle;
use txn::TxnDb;

const COUNTER: &str = "xid";
/// The first number of a new data directory: PostgreSQL keeps some for itself, too.
const FIRST: u64 = 1000;
/// Numbers reserved at once. The next block is fetched when half of one is used.
const BLOCK: u64 = 65_536;
/// The same for a gateway. Each listing of a snapshot's transactions discards its blocks.
const BORROWED_BLOCK: u64 = 1024;
/// How many ended and how many failed transactions are remembered.
const MAX_ENDED: usize = 65_536;
const MAX_FAILED: usize = 100_000;
/// Between two attempts to reserve a block on a full disk.
const FULL_DISK_PAUSE: Duration = Duration::from_millis(100);

/// The transaction numbers of a node.
pub struct Xids {
    db: Arc<TxnDb>,
    /// Of a gateway.
    meta_leader: Option<Arc<dyn MetaLeader>>,
    runtime: Handle,
    state: Mutex<XidState>,
    /// How many transactions with a number have ended.
    ended: AtomicU64,
}

struct XidState {
    block: Range<u64>,
    spare: Option<Range<u64>>,
    fetching: bool,
    /// The error of the last fetch, if the disk was full.
    refusal: Option<SqlError>,
    /// The status of lower ids is unknown unless it is recorded elsewhere.
    known_from: u64,
    running: BTreeSet<u64>,
    /// The last that have ended, oldest first, each with the node's snapshot at its end.
    ended: VecDeque<(u64, Ts)>,
    failed: BTreeSet<u64>,
    /// At a gateway: a snapshot takes all lower ids for assigned.
    floor: u64,
    /// At the meta leader: the gateways that know the outcomes of some ids.
    borrowers: Vec<Arc<Channel>>,
}

impl XidState {
    /// Returns whether to fetch again.
    fn end_fetch(&mut self, block: Result<Range<u64>>) -> bool {
        self.refusal = block.as_ref().err().filter(|error| error.code() == SqlState::DISK_FULL).cloned();
        self.spare = block.ok().filter(|block| block.start >= self.floor).or(self.spare.take());
        self.fetching = self.refusal.is_some();
        self.fetching
    }

    /// The status of an id that has been assigned.
    fn status(&self, xid: u64) -> Option<XidStatus> {
        if self.running.contains(&xid) {
            Some(XidStatus::InProgress)
        } else if xid < self.known_from {
            None
        } else if self.failed.contains(&xid) {
            Some(XidStatus::Aborted)
        } else {
            Some(XidStatus::Committed)
        }
    }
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
    /// On a full disk the node starts without ids, and serves reads.
    pub async fn start(db: &Arc<TxnDb>) -> Result<Arc<Xids>> {
        let error = match reserve(db, COUNTER, FIRST, BLOCK).await {
            Ok(first) => return Ok(Xids::with(db, first..first + BLOCK)),
            Err(error) if error.code() == SqlState::DISK_FULL => error,
            Err(error) => return Err(error),
        };
        let next = counter::peek(db, COUNTER, FIRST).await?;
        let xids = Xids::with(db, next..next);
        let mut state = xids.state.lock();
        state.refusal = Some(error);
        xids.fetch(&mut state);
        drop(state);
        Ok(xids)
    }

    /// With these numbers at hand.
    pub fn with(db: &Arc<TxnDb>, block: Range<u64>) -> Arc<Xids> {
        Xids::new(db, block, None)
    }

    pub async fn of_gateway(db: &Arc<TxnDb>, meta_leader: Arc<dyn MetaLeader>) -> Result<Arc<Xids>> {
        Ok(Xids::new(db, meta_leader.borrow_xids(BORROWED_BLOCK).await?, Some(meta_leader)))
    }

    fn new(db: &Arc<TxnDb>, block: Range<u64>, meta_leader: Option<Arc<dyn MetaLeader>>) -> Arc<Xids> {
        let state = XidState {
            // A gateway reports only on the ids that it has assigned.
            known_from: if meta_leader.is_some() { 0 } else { block.start },
            block,
            spare: None,
            fetching: false,
            refusal: None,
            running: BTreeSet::new(),
            ended: VecDeque::new(),
            failed: BTreeSet::new(),
            floor: 0,
            borrowers: vec![],
        };
        Arc::new(Xids {
            db: db.clone(),
            meta_leader,
            runtime: Handle::current(),
            state: Mutex::new(state),
            ended: AtomicU64::new(0),
        })
    }

    /// A new number. Its transaction runs until it is dropped.
    pub fn assign(self: &Arc<Self>) -> Result<RunningXid> {
        let mut state = self.state.lock();
        while let Some(meta_leader) = &self.meta_leader
            && state.block.is_empty()
            && state.spare.is_none()
        {
            let borrow = || block_on(meta_leader.borrow_xids(BORROWED_BLOCK));
            let block = parking_lot::MutexGuard::unlocked(&mut state, borrow)?;
            state.spare = Some(block).filter(|block| block.start >= state.floor);
        }
        let xid = self.take(&mut state, 1)?.start;
        Ok(self.begin(&mut state, xid, self.meta_leader.is_some()))
    }

    /// As `assign`, and above every id that a client of any node has seen.
    pub fn assign_shown(self: &Arc<Self>) -> Result<RunningXid> {
        let Some(meta_leader) = &self.meta_leader else { return self.assign() };
        loop {
            let xid = block_on(meta_leader.borrow_xids(1))?.start;
            let mut state = self.state.lock();
            if xid >= state.floor {
                return Ok(self.begin(&mut state, xid, false));
            }
        }
    }

    /// At the meta leader: the id of a transaction that a gateway or an earlier leader has prepared.
    pub fn adopt(self: &Arc<Self>, xid: u64) -> RunningXid {
        self.begin(&mut self.state.lock(), xid, false)
    }

    fn begin(self: &Arc<Self>, state: &mut XidState, xid: u64, is_provisional: bool) -> RunningXid {
        state.running.insert(xid);
        RunningXid { xids: self.clone(), xid, is_provisional, outcome: XidStatus::Aborted }
    }

    /// At the meta leader: up to `count` ids for a gateway.
    pub fn lend(self: &Arc<Self>, count: u64, to: &Arc<Channel>) -> Result<Range<u64>> {
        let mut state = self.state.lock();
        Xids::forget_lost(&mut state);
        if !state.borrowers.iter().any(|borrower| Arc::ptr_eq(borrower, to)) {
            state.borrowers.push(to.clone());
        }
        self.take(&mut state, count.clamp(1, BORROWED_BLOCK))
    }

    /// A gateway that has gone cannot say which of its transactions have failed.
    fn forget_lost(state: &mut XidState) {
        if state.borrowers.extract_if(.., |borrower| borrower.is_closed()).count() > 0 {
            state.known_from = state.block.start;
        }
    }

    /// At least one id, and at most `count`.
    fn take(self: &Arc<Self>, state: &mut XidState, count: u64) -> Result<Range<u64>> {
        if state.block.is_empty() {
            let Some(spare) = state.spare.take() else {
                self.fetch(state);
                return Err(state.refusal.clone().unwrap_or_else(being_reserved));
            };
            state.block = spare;
        }
        let taken = state.block.start..state.block.end.min(state.block.start + count);
        state.block.start = taken.end;
        let half = if self.meta_leader.is_some() { BORROWED_BLOCK } else { BLOCK } / 2;
        if state.block.end - state.block.start <= half && state.spare.is_none() {
            self.fetch(state);
        }
        Ok(taken)
    }

    /// Reserves the next block in the background, unless that is under way.
    fn fetch(self: &Arc<Self>, state: &mut XidState) {
        if !std::mem::replace(&mut state.fetching, true) {
            // Functions also call this from query threads.
            self.runtime.spawn(Xids::fetch_until_admitted(Arc::downgrade(self)));
        }
    }

    /// Waits out a full disk. After any other failure the next transaction retries.
    async fn fetch_until_admitted(xids: Weak<Xids>) {
        while let Some(xids) = xids.upgrade() {
            let block = match &xids.meta_leader {
                Some(meta_leader) => meta_leader.borrow_xids(BORROWED_BLOCK).await,
                None => reserve(&xids.db, COUNTER, FIRST, BLOCK).await.map(|first| first..first + BLOCK),
            };
            if !xids.state.lock().end_fetch(block) {
                return;
            }
            drop(xids);
            tokio::time::sleep(FULL_DISK_PAUSE).await;
        }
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
            return Err(too_old());
        }
        let since = state.ended.iter().rev().take(since).map(|(xid, _)| xid);
        Ok(XidSnapshot::new(state.block.start, state.running.iter().chain(since).copied()))
    }

    /// The id that is assigned or lent next.
    pub fn next(&self) -> u64 {
        self.state.lock().block.start
    }

    /// This node's transactions that the snapshot at `ts` does not see. No id below `next` is assigned from now on.
    pub fn unseen_at(&self, ts: Ts, next: u64) -> Result<Vec<u64>> {
        let mut state = self.state.lock();
        state.floor = state.floor.max(next);
        state.spare.take_if(|spare| spare.start < next);
        if state.block.start < next {
            state.block.start = state.block.end;
        }
        let later = state.ended.iter().rev().take_while(|(_, ended)| *ended > ts).map(|(xid, _)| *xid);
        let later: Vec<u64> = later.collect();
        if later.len() == MAX_ENDED {
            return Err(too_old());
        }
        Ok(state.running.iter().copied().chain(later).collect())
    }

    /// The status of a transaction; `None` if it is no longer known. 22023 for a future id. One that another
    /// node has assigned counts as committed.
    pub fn status(&self, xid: u64) -> Result<Option<XidStatus>> {
        let mut state = self.state.lock();
        Xids::forget_lost(&mut state);
        if xid >= state.block.start && self.meta_leader.is_none() {
            let message = format!("transaction ID {xid} is in the future");
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        Ok(state.status(xid))
    }

    fn end(&self, xid: u64, outcome: XidStatus) {
        let mut state = self.state.lock();
        state.running.remove(&xid);
        state.ended.push_back((xid, self.db.snapshot_ts()));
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

fn being_reserved() -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "transaction numbers are being reserved")
        .with_hint("Run the transaction again.")
}

fn too_old() -> SqlError {
    SqlError::new(SqlState::SNAPSHOT_TOO_OLD, "the statement's snapshot is too old to list its transactions")
}

impl XidSnapshot {
    /// `running` may be in any order, and hold ids from `next` on.
    pub fn new(next: u64, running: impl IntoIterator<Item = u64>) -> XidSnapshot {
        let running: BTreeSet<u64> = running.into_iter().filter(|xid| *xid < next).collect();
        XidSnapshot {
            oldest: running.first().copied().unwrap_or(next),
            next,
            running: running.into_iter().collect(),
        }
    }
}

/// The number of a transaction that runs; without `commits` it counts as rolled back.
pub struct RunningXid {
    xids: Arc<Xids>,
    pub xid: u64,
    /// See the module.
    pub is_provisional: bool,
    outcome: XidStatus,
}

impl RunningXid {
    /// The transaction has committed, or its outcome is unknown: then it stays in progress until the node restarts.
    pub fn ends(mut self, outcome: XidStatus) {
        self.outcome = outcome;
    }

    /// The meta leader has adopted it.
    pub fn hand_over(self) {
        self.xids.state.lock().running.remove(&self.xid);
        self.ends(XidStatus::InProgress);
    }
}

impl Drop for RunningXid {
    fn drop(&mut self) {
        if self.outcome != XidStatus::InProgress {
            self.xids.end(self.xid, self.outcome);
        }
    }
}
