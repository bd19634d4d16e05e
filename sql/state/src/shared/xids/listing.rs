//! Which transaction ids a snapshot sees: those that have ended, unless they have committed above its timestamp.
//!
//! A commit shows its rows before its session learns its timestamp. A listing that meets such a commit counts it as running and
//! is not *final*. A statement that shows its snapshot therefore waits for a final listing before it starts.

use super::{RunningXid, XidState, Xids};
use sql_types::{Result, SqlError, SqlState};
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use storage::Ts;

/// How many ended transactions are remembered.
const MAX_ENDED: usize = 65_536;

/// Which transactions a snapshot sees.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct XidSnapshot {
    /// All lower ids have ended.
    pub oldest: u64,
    /// No id at or above this one has begun.
    pub next: u64,
    /// The ids in between that are in progress, ascending.
    pub running: Vec<u64>,
    /// See the module.
    pub is_final: bool,
}

impl XidSnapshot {
    /// `running` may be in any order, and hold ids from `next` on.
    pub fn new(next: u64, running: impl IntoIterator<Item = u64>, is_final: bool) -> XidSnapshot {
        let running: BTreeSet<u64> = running.into_iter().filter(|xid| *xid < next).collect();
        XidSnapshot {
            oldest: running.first().copied().unwrap_or(next),
            next,
            running: running.into_iter().collect(),
            is_final,
        }
    }
}

/// The first snapshot that counts a transaction as ended, once that is known.
type SeenFrom = Arc<OnceLock<Ts>>;

/// A transaction whose commit has begun.
pub(super) struct Committing {
    /// Its timestamp will be above this one.
    after: Ts,
    /// The first listing that needs it makes it.
    seen_from: Option<SeenFrom>,
}

impl Committing {
    pub(super) fn decide(self, ts: Ts) {
        if let Some(seen_from) = self.seen_from {
            seen_from.get_or_init(|| ts);
        }
    }
}

pub(super) struct Ended {
    xid: u64,
    seen_from: Ts,
    /// No `seen_from` up to this entry is higher.
    bound: Ts,
}

/// One node's transactions that a snapshot does not see. It stays valid however many others end.
pub struct XidListing {
    ts: Ts,
    next: u64,
    unseen: Vec<u64>,
    undecided: Vec<(u64, SeenFrom)>,
}

impl XidListing {
    pub fn snapshot(&self) -> XidSnapshot {
        let is_final = self.undecided.iter().all(|(_, seen_from)| seen_from.get().is_some());
        let later = self.undecided.iter().filter(|(_, from)| from.get().is_none_or(|from| *from > self.ts));
        XidSnapshot::new(self.next, later.map(|(xid, _)| xid).chain(&self.unseen).copied(), is_final)
    }
}

impl XidState {
    /// `now` is the node's snapshot.
    pub(super) fn note_end(&mut self, xid: u64, seen_from: Ts, now: Ts) {
        let bound = self.ended.back().map_or(now, |last| last.bound.max(now)).max(seen_from);
        self.ended.push_back(Ended { xid, seen_from, bound });
        if self.ended.len() > MAX_ENDED {
            self.ended.pop_front();
        }
    }

    fn list(&mut self, ts: Ts, next: u64) -> Result<XidListing> {
        if self.ended.len() == MAX_ENDED && self.ended[0].bound > ts {
            let message = "the statement's snapshot is too old to list its transactions";
            return Err(SqlError::new(SqlState::SNAPSHOT_TOO_OLD, message));
        }
        let recent = self.ended.iter().rev().take_while(|ended| ended.bound > ts);
        let unseen = recent.filter(|ended| ended.seen_from > ts).map(|ended| ended.xid).collect();
        let mut listing = XidListing { ts, next, unseen, undecided: vec![] };
        for (xid, committing) in &mut self.running {
            match committing.as_mut().filter(|committing| committing.after < ts) {
                Some(it) => listing.undecided.push((*xid, it.seen_from.get_or_insert_default().clone())),
                None => listing.unseen.push(*xid),
            }
        }
        Ok(listing)
    }
}

impl Xids {
    /// On a node that runs all sessions: the listing of a snapshot that has been taken. 72000 if too many transactions have ended
    /// since.
    pub fn list(&self, ts: Ts) -> Result<XidListing> {
        let mut state = self.state.lock();
        let next = state.block.start;
        state.list(ts, next)
    }

    /// This node's part of a cluster's snapshot. No id below `next` is assigned from now on.
    pub fn list_below(&self, ts: Ts, next: u64) -> Result<XidSnapshot> {
        let mut state = self.state.lock();
        state.floor = state.floor.max(next);
        state.spare.take_if(|spare| spare.start < next);
        if state.block.start < next {
            state.block.start = state.block.end;
        }
        Ok(state.list(ts, next)?.snapshot())
    }
}

impl RunningXid {
    /// Must be called before the transaction takes its commit timestamp.
    pub fn begin_commit(&self) {
        let committing = Committing { after: self.xids.db.snapshot_ts(), seen_from: None };
        self.xids.state.lock().running.insert(self.xid, Some(committing));
    }

    /// The commit of a prepared transaction has failed, and the transaction runs on.
    pub fn cancel_commit(&self) {
        let committing = self.xids.state.lock().running.insert(self.xid, None).flatten();
        committing.into_iter().for_each(|committing| committing.decide(Ts::MAX));
    }
}
