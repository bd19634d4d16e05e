//! A participant's side of a commit: it latches and validates the keys that it leads, for a `coordinator` on any node.
//!
//! The latches hide the commit's parts, so they outlive the channel over which they were taken. They go when the coordinator says
//! so, when their range has another leader (`assign`), or when the commits of an ended epoch are decided (`recovery`).

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;

use cluster::proto::txn::{Latch, Latched, RangeVersion, RestoredCommit, Stamp, Unlatch};
use cluster::rpc::Channel;
use futures::future::{Either, select};
use parking_lot::Mutex;
use storage::Ts;
use storage::engine::RangeId;
use storage::mvcc::TxnTag;

use super::routing::{Lead, RoutingTable};
use super::{Peers, export, read_lease, wire};
use crate::commit::{Work, validate_writes};
use crate::detach::yield_once;
use crate::injected::Bug;
use crate::outage::{OUTAGE_POLL, unavailable};
use crate::participant::inflight::{CommitSlot, Latches};
use crate::{Error, Key, Result, TxnDb, large};

/// The coordinator's epoch, and its number of the attempt.
pub(super) type CommitId = (u32, u64);

/// The commits that hold latches at this node.
#[derive(Default)]
pub(super) struct HeldLatches(Mutex<State>);

#[derive(Default)]
struct State {
    commits: BTreeMap<CommitId, Held>,
    /// These epochs have ended, and may neither latch nor propose.
    fenced: BTreeSet<u32>,
    /// How many batches of each other epoch are in flight in each range.
    proposals: BTreeMap<(u32, RangeId), usize>,
}

struct Held {
    slot: Arc<CommitSlot>,
    keys: Vec<Key>,
}

impl Held {
    /// Returns whether any key is left.
    fn release(&mut self, db: &TxnDb, goes: impl Fn(&Key) -> bool) -> bool {
        let before = self.keys.len();
        for key in self.keys.extract_if(.., |key| goes(key)) {
            db.participant.inflight.unlatch(&key, &self.slot);
        }
        if self.keys.is_empty() {
            self.slot.end();
        } else if self.keys.len() < before {
            self.slot.note_partial_release();
        }
        !self.keys.is_empty()
    }
}

impl HeldLatches {
    pub(super) fn slot(&self, id: CommitId) -> Option<Arc<CommitSlot>> {
        self.0.lock().commits.get(&id).map(|held| held.slot.clone())
    }

    /// From here until `stamp`, this node cannot tell whether the commit lies below a newer snapshot, so its readers wait.
    pub(super) fn request_stamp(&self, db: &TxnDb, id: CommitId) -> Result<()> {
        let slot = self.slot(id).ok_or(Error::NotLeader)?;
        if !db.participant.injected.has(Bug::UnstampedCommitsPassed) {
            slot.request_stamp(db.snapshot_ts());
        }
        Ok(())
    }

    pub(super) fn stamp(&self, from: u32, stamp: Stamp) {
        self.slot((from, stamp.commit)).inspect(|slot| slot.stamp_requested(Ts(stamp.ts)));
    }

    pub(super) fn unlatch(&self, db: &TxnDb, from: u32, unlatch: &Unlatch) {
        let (id, mut state) = ((from, unlatch.commit), self.0.lock());
        let goes = |key: &Key| {
            unlatch.keys.is_empty() || unlatch.keys.binary_search_by(|it| it[..].cmp(key)).is_ok()
        };
        if state.commits.get_mut(&id).is_some_and(|held| !held.release(db, goes)) {
            state.commits.remove(&id);
        }
    }

    /// `goes` gets the coordinator's epoch and a key.
    pub(super) fn release_where(&self, db: &TxnDb, goes: impl Fn(u32, &[u8]) -> bool) {
        self.0.lock().commits.retain(|(epoch, _), held| held.release(db, |key| goes(*epoch, key)));
    }

    /// Takes over latches in a range that this node does not serve yet.
    pub(super) fn restore(&self, db: &TxnDb, from: u32, commits: Vec<RestoredCommit>) {
        let mut state = self.0.lock();
        for RestoredCommit { commit, ts, keys } in commits {
            let new = || Held { slot: CommitSlot::divided(), keys: vec![] };
            let held = state.commits.entry((from, commit)).or_insert_with(new);
            held.slot.stamp_requested(Ts(ts));
            for key in keys.iter().map(|key| wire::key(key)) {
                db.participant.inflight.restore(&key, &held.slot);
                held.keys.push(key);
            }
        }
    }

    /// Names the unavailable range without which the commits of an ended epoch cannot be decided.
    pub(super) fn set_stuck(&self, epoch: u32, range: Option<RangeId>) {
        let state = self.0.lock();
        state.commits.range((epoch, 0)..=(epoch, u64::MAX)).for_each(|(_, held)| held.slot.set_stuck(range));
    }

    pub(super) fn fence(&self, epoch: u32) {
        self.0.lock().fenced.insert(epoch);
    }

    /// The term is over, and so are its channels. An epoch whose start was never stored may give its number to another one.
    pub(super) fn end_term(&self, db: &TxnDb) {
        self.release_where(db, |_, _| true);
        self.0.lock().fenced.clear();
    }

    pub(super) fn is_fenced(&self, epoch: u32) -> bool {
        self.0.lock().fenced.contains(&epoch)
    }

    pub(super) fn is_proposing(&self, epoch: u32, range: RangeId) -> bool {
        self.0.lock().proposals.contains_key(&(epoch, range))
    }
}

/// Counts a batch of another epoch as in flight, until it is dropped.
pub(super) struct Proposing(Arc<Peers>, (u32, RangeId));

impl Proposing {
    /// Fails if the epoch is fenced.
    pub(super) fn begin(db: &TxnDb, epoch: u32, range: RangeId) -> Result<Proposing> {
        let mut state = db.peers.latches.0.lock();
        if state.fenced.contains(&epoch) {
            return Err(Error::LeadershipLost);
        }
        *state.proposals.entry((epoch, range)).or_default() += 1;
        Ok(Proposing(db.peers.clone(), (epoch, range)))
    }
}

impl Drop for Proposing {
    fn drop(&mut self) {
        let mut state = self.0.latches.0.lock();
        if let Some(count) = state.proposals.remove(&self.1).filter(|count| *count > 1) {
            state.proposals.insert(self.1, count - 1);
        }
    }
}

/// Latches and validates for this node's own coordinator. The request needs no writes.
pub(super) async fn latch_here(db: &Arc<TxnDb>, request: &Latch, work: &Work) -> Result<Latched> {
    match acquire(db, db.peers.epoch(), request, &work.keys).await? {
        None => validate(db, db.peers.epoch(), request, work).await,
        Some(refusal) => Ok(refusal),
    }
}

/// The same for another node.
pub(super) async fn serve(
    db: &Arc<TxnDb>,
    channel: &Channel,
    from: u32,
    mut request: Latch,
) -> Result<Latched> {
    let work = wire::checked_writes(std::mem::take(&mut request.writes), request.snapshot)?;
    if let Some(refusal) = acquire(db, from, &request, &work.keys).await? {
        return Ok(refusal);
    }
    if db.participant.injected.has(Bug::LeadersNotLatched) {
        db.peers.latches.release_where(db, |epoch, _| epoch == from);
        return Ok(Latched::default());
    }
    if work.keys.len() <= export::FEW_WRITES {
        return validate(db, from, &request, &work).await;
    }
    let db = db.clone();
    let validated = async move {
        yield_once().await;
        validate(&db, from, &request, &work).await
    };
    channel.offload(Box::pin(validated)).await
}

/// Returns the answer if it has latched nothing. It never waits for a fence: the commit may hold latches on other nodes.
async fn acquire(db: &TxnDb, from: u32, request: &Latch, keys: &[Key]) -> Result<Option<Latched>> {
    loop {
        let generation = db.peers.routing.generation();
        check_ranges(db, &db.peers.routing.table(), &request.ranges)?;
        let mut slot = CommitSlot::divided();
        let latches = match Latches::try_acquire(&db.participant.inflight, slot.clone(), keys) {
            Some(latches) => latches,
            None if request.waits => {
                slot = CommitSlot::divided();
                Box::pin(queue(db, slot.clone(), keys)).await?
            }
            None => return Ok(Some(Latched { is_busy: true, ..Latched::default() })),
        };
        // A large transaction and a drain both announce themselves first, and look for latches second.
        if db.participant.large.len() > 0 && Box::pin(large::commit::fenced(db, keys)).await?.is_some() {
            return Ok(Some(Latched { is_fenced: true, ..Latched::default() }));
        }
        let (_table, mut state) = (db.peers.routing.table(), db.peers.latches.0.lock());
        if state.fenced.contains(&from) || db.backend.is_over() {
            return Err(Error::LeadershipLost);
        }
        if db.peers.routing.generation() == generation {
            latches.keep();
            let earlier = state.commits.insert((from, request.commit), Held { slot, keys: keys.to_vec() });
            debug_assert!(earlier.is_none(), "an attempt latches once at each participant");
            return Ok(None);
        }
    }
}

/// Fails unless these ranges take commits here, and the coordinator knows them as they are.
fn check_ranges(db: &TxnDb, table: &RoutingTable, ranges: &[RangeVersion]) -> Result<()> {
    let is_current = |sent: &RangeVersion| {
        let known = db.ranges().get(RangeId(sent.range));
        known.is_some_and(|known| (known.version, known.is_placed()) == (sent.version, sent.is_placed))
            && matches!(table.of_range(RangeId(sent.range)), Lead::Here)
    };
    if ranges.iter().all(is_current) { Ok(()) } else { Err(Error::NotLeader) }
}

/// Waits for the latches, unless that would last until some range is available again.
async fn queue<'a>(db: &'a TxnDb, slot: Arc<CommitSlot>, keys: &'a [Key]) -> Result<Latches<'a>> {
    let inflight = &db.participant.inflight;
    let mut acquire = pin!(Latches::acquire(inflight, slot, keys));
    loop {
        if let Either::Left((latches, _)) = select(&mut acquire, db.backend.pause(OUTAGE_POLL)).await {
            return Ok(latches);
        }
        let stuck = || keys.iter().find_map(|key| inflight.holder(key)?.stuck_on());
        if let Some(range) = db.range_among(&db.unavailable_ranges(), keys).or_else(stuck) {
            return Err(unavailable(range));
        }
    }
}

async fn validate(db: &Arc<TxnDb>, from: u32, request: &Latch, work: &Work) -> Result<Latched> {
    let committed_at = validate_writes(db, work, TxnTag(request.tag)).await?.map(|ts| ts.0);
    read_lease::recall_for_keys(db, &work.keys).await;
    if !request.defers_stamp {
        db.peers.latches.request_stamp(db, (from, request.commit))?;
    }
    Ok(Latched { committed_at, ..Latched::default() })
}
