//! Transaction ids, as `xid` and `xid8` show them, and transaction status.
//!
//! Every transaction that writes gets a number when it commits, or before if a function requests it. Its row versions carry it
//! (`txn::Transaction::set_tag`). Numbers come from blocks that small transactions of their own reserve; a restart skips the
//! rest of a block.
//!
//! `listing` tells which numbers a snapshot sees. `records` keeps the outcomes that clients may ask for after a restart.
//!
//! A gateway borrows blocks from the meta leader, and tracks its own transactions. Ids from blocks do not ascend across nodes,
//! so they are *provisional*: a transaction that shows its id first swaps it for the meta leader's next one.

mod listing;
mod records;

pub use listing::{XidListing, XidSnapshot};

use super::counter::{self, reserve};
use super::peers::{MetaLeader, block_on};
use cluster::rpc::Channel;
use listing::{Committing, Ended};
use parking_lot::Mutex;
use records::Unwritten;
use sql_types::{Result, SqlError, SqlState};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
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
/// How many failed transactions are remembered.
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
}

struct XidState {
    block: Range<u64>,
    spare: Option<Range<u64>>,
    fetching: bool,
    /// The error of the last fetch, if the disk was full.
    refusal: Option<SqlError>,
    /// The status of lower ids is unknown unless it is recorded elsewhere.
    known_from: u64,
    running: BTreeMap<u64, Option<Committing>>,
    /// The last that have ended, oldest first.
    ended: VecDeque<Ended>,
    failed: BTreeSet<u64>,
    unwritten: Unwritten,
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

    fn note_failure(&mut self, xid: u64) {
        self.failed.insert(xid);
        if self.failed.len() > MAX_FAILED
            && let Some(oldest) = self.failed.pop_first()
        {
            self.known_from = self.known_from.max(oldest + 1);
        }
    }

    /// The status of an id that has been assigned.
    fn status(&self, xid: u64) -> Option<XidStatus> {
        if self.running.contains_key(&xid) {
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
            running: BTreeMap::new(),
            ended: VecDeque::new(),
            failed: BTreeSet::new(),
            unwritten: Unwritten::default(),
            floor: 0,
            borrowers: vec![],
        };
        Arc::new(Xids { db: db.clone(), meta_leader, runtime: Handle::current(), state: Mutex::new(state) })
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
        state.running.insert(xid, None);
        RunningXid { xids: self.clone(), xid, is_provisional, unrecorded: None, ending: Ending::Aborted }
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

    /// The id that is assigned or lent next.
    pub fn next(&self) -> u64 {
        self.state.lock().block.start
    }

    /// The status of a transaction; `None` if only `recall` can tell. 22023 for a future id. One that another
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

    fn end(&self, xid: u64, ending: Ending) {
        let mut state = self.state.lock();
        let committing = state.running.remove(&xid).flatten();
        let now = self.db.snapshot_ts();
        let seen_from = match ending {
            Ending::Committed(Some(ts)) => ts,
            Ending::Committed(None) | Ending::Aborted => now,
            Ending::Unknown | Ending::HandedOver => Ts::MAX,
        };
        committing.into_iter().for_each(|committing| committing.decide(seen_from));
        match ending {
            Ending::Unknown => drop(state.running.insert(xid, None)),
            Ending::HandedOver => {}
            Ending::Committed(_) => state.note_end(xid, seen_from, now),
            Ending::Aborted => {
                state.note_end(xid, seen_from, now);
                state.note_failure(xid);
            }
        }
    }
}

fn being_reserved() -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "transaction numbers are being reserved")
        .with_hint("Run the transaction again.")
}

/// How the owner of a `RunningXid` has let go of it.
#[derive(Clone, Copy)]
enum Ending {
    /// With the timestamp of its versions, if it has written any.
    Committed(Option<Ts>),
    Aborted,
    /// It stays in progress until the node restarts.
    Unknown,
    HandedOver,
}

/// The number of a transaction that runs. If it is dropped, the transaction counts as rolled back.
pub struct RunningXid {
    xids: Arc<Xids>,
    pub xid: u64,
    /// See the module.
    pub is_provisional: bool,
    /// The time at which a client got the id, until the transaction carries the record of its commit.
    unrecorded: Option<i64>,
    ending: Ending,
}

impl RunningXid {
    /// The transaction has committed at this timestamp, or without writes.
    pub fn commits(mut self, ts: Option<Ts>) {
        self.record_commit_later();
        self.ending = Ending::Committed(ts);
    }

    /// The outcome of its commit is unknown.
    pub fn stays_in_doubt(mut self) {
        self.ending = Ending::Unknown;
    }

    /// The meta leader has adopted it.
    pub fn hand_over(mut self) {
        self.ending = Ending::HandedOver;
    }
}

impl Drop for RunningXid {
    fn drop(&mut self) {
        self.xids.end(self.xid, self.ending);
    }
}
