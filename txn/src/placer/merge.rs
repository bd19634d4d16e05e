//! Merges a range, the source, into another one. The source first gets the replicas of its target.
//!
//! A merge needs every replica. Commits wait for a shard of the change log, so a slot that cannot merge into its range gets the
//! live replicas of that range meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::descriptor::Placed;
use cluster::driver::Change;
use cluster::placement::{Condition, Move, NodeView, Policy, Reason, Target};
use cluster::{Descriptor, Leader};
use parking_lot::Mutex;
use storage::engine::RangeId;

use super::{RangeStatus, Round, UNUSED_TIME, has_changed};
use crate::{Result, TxnDb};

/// In parts of the size at which ranges split: a range has been large from a quarter on, and is small below a sixteenth. Two
/// ranges stay below half of it together, so the result does not split again soon.
const LARGE_PART: u64 = 4;
const SMALL_PART: u64 = 16;
const MERGED_PART: u64 = 2;
/// Merges that are under way at once.
const MAX_MERGES: usize = 16;
/// Both ranges take no commits while a step is retried so often: the records of earlier ones have to be resolved.
const ATTEMPTS: u32 = 30;
const RETRY_PAUSE: Duration = Duration::from_millis(5);
/// A merge that fails so often is given up, and its ranges are free to move.
const MAX_FAILURES: u32 = 5;

/// A queued merge is begun so many times at most.
const MAX_TURNS: u32 = 4;
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Merges {
    /// By source: the target, and the failures so far.
    active: Mutex<BTreeMap<RangeId, (RangeId, u32)>>,
    /// Ranges that were split off only to join another one, each with that target and its turns so far. Nothing else shows where they
    /// belong, so they stay here until they have gone.
    queued: Mutex<BTreeMap<RangeId, (RangeId, u32)>>,
    /// Abandoned ranges show the splits of a truncated table until its new storage has joined them, which waits for all replicas.
    keep_abandoned_until: Mutex<Duration>,
}

impl Merges {
    pub(super) fn ranges(&self) -> BTreeSet<RangeId> {
        self.active.lock().iter().flat_map(|(source, (target, _))| [*source, *target]).collect()
    }

    /// `false`: either is part of another merge.
    fn add(&self, source: RangeId, target: RangeId) -> bool {
        let mut merges = self.active.lock();
        let is_taken =
            |range| merges.iter().any(|(source, (target, _))| *source == range || *target == range);
        let is_free = merges.len() < MAX_MERGES && !is_taken(source) && !is_taken(target);
        merges.extend(is_free.then_some((source, (target, 0))));
        is_free
    }
}

impl TxnDb {
    /// At the meta leader: whether two ranges are placed, and by the same policy. An empty range without a table may also join
    /// one with the default policy. A table that is empty may get a row at any time. A mark slot joins its range under any policy.
    pub fn may_merge(&self, source: RangeId, target: RangeId) -> bool {
        let is_slot = self.ranges().get(source).is_some_and(|it| it.slot_for() == Some(target));
        let ranges = self.placer.ranges.lock();
        let both = ranges.get(&source).zip(ranges.get(&target)).filter(|_| source != target);
        both.is_some_and(|(source, target)| {
            let is_unused = source.bytes == Some(0) && source.unused_since.is_some();
            is_slot || source.policy == target.policy || is_unused && *target.policy == Policy::default()
        })
    }

    /// At the meta leader: whether spans could move between two ranges now, of which one is placed. A merge needs every replica.
    pub fn can_move_spans(&self, source: RangeId, target: RangeId) -> bool {
        let is_known = [source, target].iter().all(|range| self.placer.ranges.lock().contains_key(range));
        let target = self.backend.leader().zip(self.ranges().get(target)).filter(|_| is_known);
        target.is_some_and(|(leader, target)| has_live_replicas(&leader.node_views(), &target))
    }

    /// At the meta leader: whether a range consists of spans that are between the split and the merge of their move.
    pub fn is_moving_spans(&self, range: RangeId) -> bool {
        self.placer.merges.queued.lock().contains_key(&range)
    }

    /// Of those moves, one that waits for no node.
    fn has_span_move(&self) -> bool {
        self.placer
            .merges
            .queued
            .lock()
            .iter()
            .any(|(source, (target, _))| self.can_move_spans(*source, *target))
    }

    /// Waits for those moves that can go on, for some seconds at most.
    pub async fn await_span_moves(&self) {
        for _ in (0..QUEUE_TIMEOUT.div_duration_f64(RETRY_PAUSE) as u32).take_while(|_| self.has_span_move())
        {
            self.backend.pause(RETRY_PAUSE).await;
        }
    }

    /// As `request_merge`, but it waits for its turn.
    pub(crate) fn queue_merge(&self, source: RangeId, target: RangeId) {
        self.placer.merges.queued.lock().entry(source).or_insert((target, 0));
    }

    /// It happens in one of the next rounds, or not at all.
    pub(crate) fn request_merge(&self, source: RangeId, target: RangeId) {
        if self.may_merge(source, target) {
            self.placer.merges.add(source, target);
        }
    }
}

fn has_live_replicas(nodes: &[NodeView], range: &Descriptor) -> bool {
    Target::of(range)
        .nodes()
        .all(|id| nodes.iter().any(|node| node.id == id && node.condition == Condition::Live))
}

impl Round<'_> {
    /// Returns whether any is under way.
    pub(super) async fn merge(&self) -> Result<bool> {
        self.begin_queued();
        self.review_sizes().await?;
        let is_following = self.advance_slots();
        let merges = self.db.placer.merges.active.lock().clone();
        for (source, (target, failures)) in &merges {
            let both = self.db.ranges().get(*source).zip(self.db.ranges().get(*target));
            let failures = match both.filter(|_| self.db.may_merge(*source, *target)) {
                Some((source, target)) => failures + self.advance_merge(source, target).await?,
                None => MAX_FAILURES,
            };
            match failures < MAX_FAILURES {
                true => self.db.placer.merges.active.lock().insert(*source, (*target, failures)),
                false => self.db.placer.merges.active.lock().remove(source),
            };
        }
        Ok(is_following || !merges.is_empty() || self.db.has_span_move())
    }

    fn begin_queued(&self) {
        let (db, merges) = (self.db, &self.db.placer.merges);
        merges.queued.lock().retain(|source, (target, turns)| {
            if db.ranges().get(*source).is_none() || db.ranges().get(*target).is_none() {
                return false;
            }
            if merges.active.lock().contains_key(source) || !db.can_move_spans(*source, *target) {
                return true;
            }
            let is_possible = *turns < MAX_TURNS && db.may_merge(*source, *target);
            *turns += u32::from(is_possible && merges.add(*source, *target));
            is_possible
        });
    }

    /// Marks the large ranges, thaws those that an earlier lease has left frozen, and finds ranges to merge.
    async fn review_sizes(&self) -> Result<()> {
        let (sizes, delegated, max) = (self.db.placed_ranges(), self.db.leaders(), self.placements.max_bytes);
        let bytes = |range: RangeId| sizes.get(&range).and_then(|status| status.bytes);
        let keeps_abandoned = self.keeps_abandoned();
        for range in self.placed() {
            let (Some(marks), Some(own)) = (range.placed, bytes(range.range)) else { continue };
            let wanted = Placed { frozen_for: None, was_large: marks.was_large || own >= max / LARGE_PART };
            if marks != wanted {
                self.change(&range, Change::Mark(wanted)).await?;
            }
            if let Some(target) = self.successor(&range, &sizes).filter(|_| !keeps_abandoned) {
                self.db.placer.merges.add(range.range, target);
            }
            // A gateway leads it for its load.
            if !marks.was_large || own >= max / SMALL_PART || delegated.contains_key(&range.range) {
                continue;
            }
            let fits = |other: &RangeId| {
                bytes(*other).is_some_and(|other| own + other < max / MERGED_PART)
                    && self.db.may_merge(range.range, *other)
                    && !delegated.contains_key(other)
            };
            if let Some(target) =
                self.db.ranges().neighbours(&range).into_iter().filter(fits).min_by_key(|it| bytes(*it))
            {
                self.db.placer.merges.add(range.range, target);
            }
        }
        Ok(())
    }

    /// Takes the next step for the ranges that hold nothing but the slot of another one. Returns whether one begins to move.
    fn advance_slots(&self) -> bool {
        let mut has_begun = false;
        for slot in self.placed() {
            let owner = slot.slot_for().and_then(|owner| self.db.ranges().get(owner));
            match owner.filter(|owner| owner.is_placed()) {
                Some(owner) if has_live_replicas(&self.nodes, &owner) => {
                    self.db.request_merge(slot.range, owner.range);
                }
                Some(owner) => has_begun |= self.follow(&slot, &owner),
                None => {}
            }
        }
        has_begun
    }

    /// Moves a slot to those replicas of its range that are live, or that it has already. Returns whether that move begins now.
    fn follow(&self, slot: &Descriptor, owner: &Descriptor) -> bool {
        let mut target = Target::of(owner);
        target.voters.retain(|node| self.is_live(*node) || slot.voters().contains(node));
        target.learners.retain(|node| self.is_live(*node));
        let live_voters = target.voters.iter().filter(|node| self.is_live(**node)).count();
        if owner.is_joint() || live_voters <= owner.voters().len() / 2 || target.is_reached_by(slot) {
            return false;
        }
        let mut all = self.db.placer.ranges.lock();
        let Some(status) = all.get_mut(&slot.range).filter(|it| it.moving.is_none()) else { return false };
        super::moves::log(status.moving.insert(Move { range: slot.range, target, reason: Reason::Merge }));
        true
    }

    fn keeps_abandoned(&self) -> bool {
        let (now, mut until) = (self.leader.env().mono(), self.db.placer.merges.keep_abandoned_until.lock());
        if self.placed().into_iter().any(|range| !has_live_replicas(&self.nodes, &range)) {
            *until = now + UNUSED_TIME;
        }
        now < *until
    }

    /// The neighbour that takes the keys of an abandoned range. One with another policy would split them off again.
    fn successor(&self, range: &Descriptor, all: &BTreeMap<RangeId, RangeStatus>) -> Option<RangeId> {
        all.get(&range.range).filter(|own| own.is_abandoned(self.leader.env().mono()))?;
        let has_default = |other: &RangeId| all.get(other).is_some_and(|it| *it.policy == Policy::default());
        self.db.ranges().neighbours(range).into_iter().find(has_default)
    }

    /// Returns how much that counts as a failure.
    async fn advance_merge(&self, source: Arc<Descriptor>, target: Arc<Descriptor>) -> Result<u32> {
        let wanted = Target::of(&target);
        if !has_live_replicas(&self.nodes, &target) {
            return Ok(MAX_FAILURES);
        }
        {
            let mut all = self.db.placer.ranges.lock();
            if [&source, &target]
                .iter()
                .any(|range| all.get(&range.range).is_none_or(|it| it.moving.is_some()))
            {
                return Ok(0);
            }
            let is_weakened =
                |status: &RangeStatus| self.is_weakened_by_merge(&source, &status.policy, &target);
            if target.is_joint() || all.get(&source.range).is_some_and(is_weakened) {
                return Ok(MAX_FAILURES);
            }
            if let Some(status) = all.get_mut(&source.range).filter(|_| !wanted.is_reached_by(&source)) {
                super::moves::log(status.moving.insert(Move {
                    range: source.range,
                    target: wanted,
                    reason: Reason::Merge,
                }));
                return Ok(0);
            }
        }
        let ranges = [source.range, target.range].into();
        let merged = merge(self.db.clone(), self.leader.clone(), source, target);
        Ok(if self.db.with_ranges_drained(ranges, merged).await? { MAX_FAILURES } else { 1 })
    }
}

/// A source that stays frozen is thawed by the next round.
async fn merge(
    db: Arc<TxnDb>,
    leader: Leader,
    source: Arc<Descriptor>,
    target: Arc<Descriptor>,
) -> Result<bool> {
    let marks = source.placed.unwrap_or_default();
    let repeat = async |range: &Descriptor, change: Change| {
        for _ in 0..ATTEMPTS {
            if has_changed(leader.change(range, change.clone()).await)? {
                return Ok(true);
            }
            db.backend.pause(RETRY_PAUSE).await;
        }
        Ok::<_, crate::Error>(false)
    };
    if !repeat(&source, Change::Mark(Placed { frozen_for: Some(target.range), ..marks })).await? {
        return Ok(false);
    }
    if repeat(&target, Change::Merge(source.range)).await? {
        return Ok(true);
    }
    repeat(&source, Change::Mark(Placed { frozen_for: None, ..marks })).await.map(|_| false)
}
