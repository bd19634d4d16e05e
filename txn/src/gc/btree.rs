//! Tables in the B+tree keep their history for a shorter time, `Limits::btree_gc_ttl`: their rows come and go, and old versions
//! should be collected while their page is still in memory.
//!
//! So they have a safe point of their own, ahead of the general one. It moves only when there is something to remove, and stays
//! below all that holds the general one back and below every view: a view that is not pinned is still good for
//! `Limits::gc_ttl`. Only an AS OF read can lie below it, and is rejected for these tables and no others.
//!
//! The tree drops tombstones by itself, so no version at or below its safe point may be still to come, unless it is exempt. On the
//! leader none is. A follower hears of the safe point in one range and may lag in another, where a large transaction's version
//! lies behind the tombstone that covers it: so the record says how far the leader had applied each range.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use cluster::{Format, SpanSet};
use parking_lot::Mutex;
use storage::Ts;
use storage::engine::{
    ApplyState, Engine as _, RangeId, SafePoint, Snapshot as _, Span, btree_span, is_in_btree, reaches_btree,
};
use txn_keys::prefix_end;

use super::sweep::WORTH_PART;
use super::{Covered, History, Record};
use crate::db::off_thread;
use crate::pins::{Pin, Pins};
use crate::{Error, Result, TxnDb};

/// Garbage in one index that is worth an entry of the log: a few pages.
const MIN_BYTES: u64 = 16 << 10;
/// What a deleted key takes beside its row: the tombstone, and the headers of both.
const MARKER_BYTES: u64 = 64;

/// See the module documentation.
pub(crate) struct BtreeGc {
    /// Snapshots below it may miss versions in the B+tree.
    floor: AtomicU64,
    views: Pins,
    history: Mutex<History>,
    /// Covered until the last iteration. A commit counts that before it has its timestamp, so it waits for the next one.
    counted: Mutex<BTreeMap<Vec<u8>, Covered>>,
}

impl Default for BtreeGc {
    /// What was covered before this start, or under another leader, is not known: the whole tree is looked through once.
    fn default() -> BtreeGc {
        let (floor, views, history) = Default::default();
        let unknown = BTreeMap::from([(btree_span().lo, Covered::default())]);
        BtreeGc { floor, views, history, counted: Mutex::new(unknown) }
    }
}

impl BtreeGc {
    /// Keeps what a view at `ts` sees in the B+tree for as long as it is retained in the LSM.
    pub(crate) fn hold(&self, ts: Ts) -> Pin {
        self.views.pin(ts)
    }

    pub(crate) fn oldest_view(&self) -> Option<Ts> {
        self.views.oldest()
    }

    pub(crate) fn raise_floor(&self, to: Ts) {
        self.floor.fetch_max(to.0, SeqCst);
    }

    fn has_passed(&self, ts: Ts) -> bool {
        ts.0 < self.floor.load(SeqCst)
    }

    /// Whether the version of a key that a snapshot at `ts` sees may be gone. Must be called after reading.
    pub(crate) fn has_lost(&self, key: &[u8], ts: Ts) -> bool {
        is_in_btree(key) && self.has_passed(ts)
    }

    /// The same of a span, as an error.
    pub(crate) fn check(&self, span: &Span, ts: Ts) -> Result<()> {
        let has_lost = self.has_passed(ts) && reaches_btree(&span.lo, &span.hi);
        if has_lost { Err(Error::TooOldForBtree) } else { Ok(()) }
    }
}

impl TxnDb {
    /// Removes from the B+tree the versions that have long been obsolete; `now` is the time of a monotonic clock. Must be called
    /// several times within `btree_gc_ttl`, by one caller.
    pub async fn collect_btree_garbage(self: &Arc<Self>, now: Duration) -> Result<()> {
        let gc = &self.btree_gc;
        let covered = std::mem::replace(&mut *gc.counted.lock(), self.participant.covered.take(is_in_btree));
        let safe = {
            let mut history = gc.history.lock();
            history.note(now, self.snapshot_ts(), covered);
            let held = self.oldest_needed().min(gc.oldest_view().unwrap_or(Ts::MAX));
            history.settle(now, self.btree_gc_ttl(), held)
        };
        let Some(safe) = safe else { return Ok(()) };
        let due = self.due_in_btree()?;
        if due.is_empty() {
            return Ok(());
        }
        self.forget_btree_before(safe).await?;
        for span in due {
            gc.history.lock().due.remove(&span.lo);
            let db = self.clone();
            off_thread(move || Ok(db.backend.engine().compact(&span)?)).await?;
        }
        Ok(())
    }

    /// How long old versions are retained in the B+tree.
    pub fn btree_gc_ttl(&self) -> Duration {
        self.limits.btree_gc_ttl.min(self.limits.gc_ttl)
    }

    /// Snapshots below it cannot read tables in the B+tree any more. It is never below `gc_safe_point`.
    pub fn btree_safe_point(&self) -> Ts {
        Ts(self.btree_gc.floor.load(SeqCst)).max(self.gc_safe_point())
    }

    /// The indexes that are worth being read for their garbage.
    fn due_in_btree(&self) -> Result<Vec<Span>> {
        let min = MIN_BYTES.min(self.limits.gc_bytes as u64);
        let (all, mut due) = (self.btree_gc.history.lock().due.clone(), vec![]);
        for (index, covered) in all {
            let (span, garbage) = match btree_span() {
                whole if whole.lo == index => (whole.clone(), self.backend.engine().approx_bytes(&whole)?),
                _ => (
                    Span { hi: prefix_end(&index), lo: index },
                    covered.bytes + covered.deletes * MARKER_BYTES,
                ),
            };
            if garbage >= min && garbage >= self.backend.engine().compacted_with(&span)? / WORTH_PART {
                due.push(span);
            }
        }
        Ok(due)
    }

    /// As `forget_before`, and in its order.
    async fn forget_btree_before(self: &Arc<Self>, safe: Ts) -> Result<()> {
        let safe = Ts(self.btree_gc.floor.fetch_max(safe.0, SeqCst)).max(safe);
        let Some(closed) = self.safe_point_at(safe).await? else { return Ok(()) };
        // The indexes are read after the timestamp is closed, so that they have all versions below it.
        let (mut exempt, mut applied_indexes) = (closed.exempt.to_vec(), vec![]);
        let (closed, in_btree) = (SpanSet::from_iter(exempt.clone()), SpanSet::from(btree_span()));
        for (range, state) in self.states_of_ranges()? {
            let placed = self.ranges().get(range).filter(|known| known.is_placed());
            let collected = placed.map(|known| known.spans.intersection(&in_btree).difference(&closed));
            match (state, collected) {
                (_, Some(collected)) if collected.is_empty() => {}
                (Some(state), _) => applied_indexes.extend([range.0, state.applied]),
                (None, Some(collected)) if self.format() >= Format::CURRENT => {
                    exempt.extend(collected.iter().cloned());
                }
                // The next round tries again.
                (None, _) => return Ok(()),
            }
        }
        let safe_point = SafePoint { ts: safe, exempt: SpanSet::from_iter(exempt)[..].into() };
        self.store(Record::BTREE.write(&safe_point, &applied_indexes)).await?;
        self.restore_btree_safe_point()
    }

    /// How far a replica of each range has to apply to show all that this node can read. `None`: that is not known now.
    fn states_of_ranges(&self) -> Result<Vec<(RangeId, Option<ApplyState>)>> {
        Ok(match self.backend.node().filter(|node| node.ranges().has_placed()) {
            Some(node) => node.ranges().all().into_keys().map(|id| (id, node.known_state(id))).collect(),
            None => {
                self.backend.engine().ranges()?.into_iter().map(|(id, state)| (id, Some(state))).collect()
            }
        })
    }

    pub(super) fn restore_btree_safe_point(&self) -> Result<()> {
        let snapshot = self.backend.snapshot();
        let (safe, applied_indexes) = Record::BTREE.read(&snapshot)?;
        self.btree_gc.raise_floor(safe.ts);
        for [range, applied] in applied_indexes.as_chunks::<2>().0 {
            let (range, needed) = (RangeId(*range), ApplyState { applied: *applied, term: 0 });
            let own = snapshot.state(range)?;
            match self.backend.node().filter(|node| own.is_none() && is_elsewhere(node, range)) {
                // A replica that this node fetches later has come as far.
                Some(node) => drop(node.reach(vec![(range, needed)])),
                None if own.is_none_or(|state| state.applied < needed.applied) => return Ok(()),
                None => {}
            }
        }
        self.backend.engine().set_btree_safe_point(safe);
        Ok(())
    }
}

fn is_elsewhere(node: &cluster::Node, range: RangeId) -> bool {
    node.ranges().get(range).is_some_and(|known| known.is_placed() && !known.has_replica(node.id()))
}
