//! Follower reads: a node reads its own engine, at a timestamp that the leader has closed.
//!
//! 1. The leader makes a `ClosedTimestamp` (`closed_ts`): nothing commits at or below its snapshot any more, and all that has lies
//!    within its applied indexes. It pins the snapshot for as long as the follower reads.
//! 2. The follower waits until it has applied its logs up to the applied indexes, and `Replica::applied` has been notified of it.
//! 3. `Replica::admit`, then reads through `Replica::db` as anywhere else. None of them waits: there are no commits under
//!    way here. What is half applied lies above the snapshot.
//!
//! Nothing is recovered, collected or proposed (`backend`): what looks left over may be the leader's work in progress.

mod backend;
mod closed_ts;

pub use closed_ts::ClosedTimestamp;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use parking_lot::Mutex;
use storage::Ts;
use storage::engine::{AnyEngine, ApplyState, Engine as _, Op, RangeId, Space, Span, WriteBatch};

use crate::distributed::Role;
use crate::injected::Bug;
use crate::{Limits, Participant, Result, TxnDb};

/// Removed spans that wait for `tidy`. The space of further ones comes back when the engine rewrites their files.
const MAX_REMOVED: usize = 16_384;

/// The transactions of a node that follows. See the module.
pub struct Replica {
    db: Arc<TxnDb>,
    unheard: Mutex<Unheard>,
    removed: Mutex<Vec<(Space, Span)>>,
    replacements: AtomicU64,
}

/// The engine holds versions that `applied` has not heard of, and nobody knows their timestamps. Two snapshots may differ
/// by such a version, so each newer snapshot counts as a change of everything, until one lies above them all.
#[derive(Default)]
struct Unheard {
    /// They lie within these states of the ranges.
    within: Option<Vec<(RangeId, ApplyState)>>,
    /// They lie below this timestamp.
    below: Option<Ts>,
    /// The newest snapshot that has counted as a change.
    noted: Option<Ts>,
}

impl Replica {
    /// Reads and writes nothing. From before the first `admit` on, `applied` has to hear of every batch.
    pub fn new(engine: Arc<AnyEngine>, limits: Limits) -> Arc<Replica> {
        Replica::of(backend::ReadOnly::new(engine, None), limits)
    }

    /// The same with the ranges that a node does not store.
    pub fn of_node(node: &Arc<cluster::Node>, limits: Limits) -> Arc<Replica> {
        Replica::of(backend::ReadOnly::new(node.engine().clone(), Some(node.clone())), limits)
    }

    fn of(backend: backend::ReadOnly, limits: Limits) -> Arc<Replica> {
        let db = TxnDb::unrecovered(Arc::new(backend), Role::Alone, Participant::new(&limits), limits);
        let (unheard, removed) = (Mutex::default(), Mutex::default());
        Arc::new(Replica { db, unheard, removed, replacements: AtomicU64::new(0) })
    }

    /// Good for views and read-only transactions at the snapshot of a closed timestamp that was admitted.
    pub fn db(&self) -> &Arc<TxnDb> {
        &self.db
    }

    /// The engine holds `batch`. In the order of the range's log; does not wait.
    pub fn applied(&self, range: RangeId, batch: &WriteBatch) {
        if range == cluster::keys::META {
            return;
        }
        if batch.is_load() {
            return self.forget();
        }
        // The record of a large transaction changes nothing here: no closed timestamp lies at or above it before its versions
        // have come, as batches of their own.
        if !self.db.participant.injected.has(Bug::ReplicaNotNotified) {
            self.db.participant.on_applied(batch);
        }
        for op in batch.iter() {
            let Op::DeleteRange { space, lo, hi } = op else { continue };
            let mut removed = self.removed.lock();
            if removed.len() < MAX_REMOVED {
                removed.push((space, Span { lo: lo.to_vec(), hi: hi.to_vec() }));
            }
        }
    }

    /// The contents of the engine are replaced. Must be called before the first change and again after the last one; in between
    /// no closed timestamp counts as reached.
    pub fn replaced(&self) {
        self.replacements.fetch_add(1, SeqCst);
        self.removed.lock().clear();
        self.forget();
    }

    /// To be read before a closed timestamp is waited for, and again after reading: if it has changed, what was read means
    /// nothing.
    pub fn replacements(&self) -> u64 {
        self.replacements.load(SeqCst)
    }

    /// The engine may hold batches that `applied` has not heard of.
    pub fn forget(&self) {
        let mut unheard = self.unheard.lock();
        *unheard = Unheard::default();
        self.db.participant.forget(&[Span { lo: vec![], hi: vec![] }], Ts::ZERO);
    }

    /// Lets readers in at the snapshot of a closed timestamp whose applied indexes have been reached.
    pub fn admit(&self, closed_ts: &ClosedTimestamp) -> Result<()> {
        let mut unheard = self.unheard.lock();
        if unheard.below.is_none() {
            let within = match unheard.within.take() {
                Some(within) => within,
                None => self.db.backend.engine().ranges()?,
            };
            unheard.below = closed_ts.covers(&within).then_some(closed_ts.horizon);
            unheard.within = Some(within);
        }
        let is_passed = unheard.below.is_some() && unheard.noted >= unheard.below
            || self.db.participant.injected.has(Bug::ReplicaStartsInformed);
        if !is_passed && unheard.noted < Some(closed_ts.ts) {
            self.db.participant.changes.note_all(closed_ts.ts);
            unheard.noted = Some(closed_ts.ts);
        }
        self.db.check_age(closed_ts.ts)
    }

    /// Takes up the safe point that the log has brought, and gives back the disk space of what batches have removed.
    /// Waits for the disk; to be called every few seconds, by one caller.
    pub fn tidy(&self) -> Result<()> {
        self.db.restore_safe_point()?;
        let removed = std::mem::take(&mut *self.removed.lock());
        let engine = self.db.backend.engine();
        engine.copies().map_or(Ok(()), |copies| copies.sweep())?;
        Ok(removed.iter().try_for_each(|(space, span)| engine.reclaim(*space, span))?)
    }
}
