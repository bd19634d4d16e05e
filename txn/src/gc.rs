//! Garbage collection: which old versions nobody needs any more, and when they go.
//!
//! The safe point is a timestamp: no snapshot below it can be read, and of every key the engine may
//! drop what its newest version at or below it covers. It follows the newest snapshot at a distance of
//! `Limits::gc_ttl`, and stays below every pinned snapshot: those of statements, scans, queries that run for long, and
//! transactions from their first required read on (`pins`), also at gateways. It does not wait for writes that are unfinished, or for
//! a range that is unavailable. Their keys are `exempt` from it instead.
//!
//! Its steps, called from outside:
//! 1. `advance_gc` notes the newest snapshot and what has been covered since the last call (`covered`).
//!    Notes that are old enough move the safe point: first the floor that readers check, then the `record`
//!    in the range's log, then the engine. So a restart finds the point that its versions were dropped by.
//! 2. `collect_garbage` looks for indexes with much garbage below the safe point and rewrites them
//!    (`sweep`). The engine's own compactions drop covered versions as well, as a side effect.
//! 3. `erase` removes a span that no reader at or above the safe point can reach: dropped tables.
//! 4. `compact_within` frees space on a full disk, also on a follower (`low_disk`).
//!
//! Tables in the B+tree have a second safe point, ahead of this one, and rounds of their own (`btree`).
//!
//! Time is the caller's monotonic clock: the wall clock decides nothing here.

mod btree;
mod covered;
mod exempt;
mod low_disk;
mod record;
mod sweep;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use storage::Ts;
use storage::engine::{Engine as _, SafePoint, WriteBatch, is_in_btree};

use crate::injected::Bug;
use crate::large::spill::Pipeline;
use crate::{Result, TxnDb};
pub(crate) use btree::BtreeGc;
pub(crate) use covered::{Covered, CoveredKeys};
pub use exempt::SpanPin;
pub(crate) use exempt::SpanPins;
use record::Record;

/// Notes that are kept while something holds the safe point back; older ones are merged.
const MAX_NOTES: usize = 64;

/// What was true at one call of `advance_gc`.
struct Note {
    at: Duration,
    newest: Ts,
    /// Covered since the note before, by index.
    covered: BTreeMap<Vec<u8>, Covered>,
}

/// What collection remembers from iteration to iteration.
#[derive(Default)]
pub(crate) struct History {
    notes: VecDeque<Note>,
    /// Covered at or below the safe point and not collected yet, by index.
    due: BTreeMap<Vec<u8>, Covered>,
    /// The same of indexes whose collection has had to leave out some keys.
    deferred: BTreeMap<Vec<u8>, Covered>,
    /// The safe point that is in the log, and that the engine knows.
    stored: SafePoint,
}

impl History {
    fn note(&mut self, at: Duration, newest: Ts, covered: BTreeMap<Vec<u8>, Covered>) {
        let idle = self.notes.back().is_some_and(|last| last.newest == newest) && covered.is_empty();
        if !idle {
            self.notes.push_back(Note { at, newest, covered });
        }
        if self.notes.len() > MAX_NOTES {
            self.thin_out();
        }
    }

    /// Merges every second note into the one behind it: what it says is true of the pair.
    fn thin_out(&mut self) {
        let mut notes = std::mem::take(&mut self.notes).into_iter();
        while let Some(first) = notes.next() {
            let Some(mut second) = notes.next() else {
                self.notes.push_back(first);
                break;
            };
            merge(&mut second.covered, first.covered);
            self.notes.push_back(second);
        }
    }

    /// The newest snapshot that was current `ttl` ago, or `held` if that is older. What was covered
    /// before that snapshot is due.
    fn settle(&mut self, now: Duration, ttl: Duration, held: Ts) -> Option<Ts> {
        let aged = self.notes.iter().take_while(|note| note.at + ttl <= now).last()?.newest;
        let safe = aged.min(held);
        while let Some(note) = self.notes.pop_front_if(|note| note.newest <= safe && note.at + ttl <= now) {
            merge(&mut self.due, note.covered);
        }
        Some(safe)
    }
}

fn merge(into: &mut BTreeMap<Vec<u8>, Covered>, from: BTreeMap<Vec<u8>, Covered>) {
    for (index, covered) in from {
        into.entry(index).or_default().add(covered);
    }
}

impl TxnDb {
    /// Moves the safe point on, if time and readers let it; `now` is the time of a monotonic clock. Must be called many times
    /// within `Limits::gc_ttl`, by one caller. Returns the safe point.
    pub async fn advance_gc(self: &Arc<Self>, now: Duration) -> Result<Ts> {
        let covered = self.participant.covered.take(|index| !is_in_btree(index));
        let (safe, stored) = {
            let mut history = self.gc.lock();
            history.note(now, self.snapshot_ts(), covered);
            (history.settle(now, self.limits.gc_ttl, self.oldest_needed()), history.stored.clone())
        };
        let safe = safe.unwrap_or_default().max(stored.ts);
        // An exemption ends in an idle cluster too.
        if safe > stored.ts || !stored.exempt.is_empty() {
            self.forget_before(safe).await?;
        }
        Ok(safe)
    }

    /// Raises the safe point, whoever reads.
    pub async fn forget_before(self: &Arc<Self>, safe: Ts) -> Result<()> {
        // Readers test the floor after they have read: it must rise before versions can go.
        self.participant.raise_gc_floor(safe);
        let safe_point = self.safe_point_at(safe).await?;
        if let Some(safe_point) = safe_point.filter(|new| *new != self.gc.lock().stored) {
            self.store(Record::LSM.write(&safe_point, &[])).await?;
            self.take_up(safe_point);
        }
        Ok(())
    }

    async fn store(self: &Arc<Self>, record: WriteBatch) -> Result<()> {
        let mut pipeline = Pipeline::new(self.clone());
        pipeline.send(record).await?;
        pipeline.drain().await
    }

    /// The safe point is in the log.
    fn take_up(&self, safe_point: SafePoint) {
        assert!(safe_point.ts <= self.gc_safe_point(), "readers hear of a safe point before its versions go");
        self.backend.engine().set_gc_safe_point(safe_point.clone());
        self.gc.lock().stored = safe_point;
    }

    /// How long old versions are retained.
    pub fn gc_ttl(&self) -> Duration {
        self.limits.gc_ttl
    }

    /// Snapshots below it cannot be read any more.
    pub fn gc_safe_point(&self) -> Ts {
        self.participant.gc_floor()
    }

    /// The newest safe point that takes nothing from anybody who reads.
    fn oldest_needed(&self) -> Ts {
        let injected = &self.participant.injected;
        if injected.has(Bug::GcWaitsForLostRanges) && !self.unavailable_ranges().is_empty() {
            return Ts::ZERO;
        }
        let pinned = self.pins.oldest().filter(|_| !injected.has(Bug::PinsIgnored));
        pinned.into_iter().chain(self.oldest_of_gateways()).min().unwrap_or(Ts::MAX)
    }

    /// Takes up the safe point that the range's log has brought.
    pub(crate) fn restore_safe_point(&self) -> Result<()> {
        let (safe_point, _) = Record::LSM.read(&self.backend.snapshot())?;
        self.participant.raise_gc_floor(safe_point.ts);
        self.take_up(safe_point);
        self.restore_btree_safe_point()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TTL: Duration = Duration::from_secs(10);

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn covered(bytes: u64) -> BTreeMap<Vec<u8>, Covered> {
        [(vec![3, 1, 0], Covered { bytes, deletes: 1 })].into()
    }

    #[test]
    fn the_safe_point_is_the_newest_snapshot_of_ttl_ago() {
        let mut history = History::default();
        for second in 0..30 {
            history.note(at(second), Ts(100 + second), covered(1));
            let safe = history.settle(at(second), TTL, Ts::MAX);
            assert_eq!(safe, second.checked_sub(10).map(|then| Ts(100 + then)));
            let due = history.due.values().map(|covered| covered.bytes).sum::<u64>();
            assert_eq!(due, (second + 1).saturating_sub(10), "covered before the safe point");
        }
        history.note(at(100), Ts(129), BTreeMap::new());
        assert_eq!(history.settle(at(100), TTL, Ts::MAX), Some(Ts(129)));
        assert!(history.notes.is_empty(), "an idle node remembers nothing");
    }

    #[test]
    fn what_is_held_for_long_costs_little_and_is_not_forgotten() {
        let mut history = History::default();
        for second in 0..10_000 {
            history.note(at(second), Ts(100 + second), covered(1));
            assert!(history.settle(at(second), TTL, Ts(100)).is_none_or(|safe| safe == Ts(100)));
            assert!(history.notes.len() <= MAX_NOTES);
        }
        history.settle(at(20_000), TTL, Ts::MAX);
        assert_eq!(history.due[&vec![3, 1, 0]], Covered { bytes: 10_000, deletes: 10_000 });
    }
}
