//! Carries out the placement planner's decisions (`cluster::placement`), at the meta leader and for one lease.
//!
//! Its caller runs one round after the other, and no round waits for a range. A round
//! 1. gives user tables ranges that are placed, and that have one `policy` each (`divide`), also new ones (`reservations`);
//! 2. plans, and takes the next steps of the `moves` that are under way;
//! 3. `merge`s ranges: small neighbours, empty ones without a table, and new storage into the range of its table group.
//!
//! Nothing here outlives the lease. The next one plans again from the descriptors.
//!
//! A range that has lost its majority is beyond the placer. `data_loss` tells what an operator's reset of it affects.

mod data_loss;
mod divide;
mod merge;
mod moves;
mod policy;
mod reservations;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::driver::Change;
use cluster::placement::leaders::{Led, leader_transfers};
use cluster::placement::{self, Condition, Move, NodeView, Policy, RangeView, Target};
use cluster::{Descriptor, Leader, NodeId, ProposeError, SpanSet};
use parking_lot::Mutex;
use storage::engine::RangeId;

use crate::db::off_thread;
use crate::{Error, Result, TxnDb};
pub(crate) use reservations::Reservation;

/// How often the size of a range is measured while it is written to.
const SIZE_INTERVAL: Duration = Duration::from_secs(5);
/// It is measured again after that until it stays the same: the engine gives back the space of removed rows later.
const RECHECK_INTERVAL: Duration = Duration::from_secs(15);
/// A range that has held no table for so long has no uncommitted one either, as a rule. Otherwise a merge only undoes its splits.
const UNUSED_TIME: Duration = Duration::from_secs(10);
/// Sizes that one round measures at most: each may take a millisecond and a round trip.
const MAX_MEASUREMENTS: usize = 256;
/// In one round.
const MAX_LEADER_TRANSFERS: usize = 32;
/// For the followers of a range that has just been placed.
const CATCH_UP_TIME: Duration = Duration::from_secs(1);

/// What the layer above knows.
#[derive(Clone, Debug, Default)]
pub struct Placements {
    /// Disjoint. Other keys have the default policy.
    pub policies: Vec<(SpanSet, Arc<Policy>)>,
    /// The keys of tables that exist. A range without any keeps its policy until it is empty: dropped rows stay in their region.
    pub live: SpanSet,
    /// At which ranges split.
    pub max_bytes: u64,
    /// What a restore is about to load into some ranges. The planner takes it for their size.
    pub expected_bytes: BTreeMap<RangeId, u64>,
}

/// Of a placed range, as of the last round.
#[derive(Clone, Debug, Default)]
pub struct RangeStatus {
    pub bytes: Option<u64>,
    pub policy: Arc<Policy>,
    pub moving: Option<Move>,
    /// The last plan had no move for it, under this policy.
    pub is_settled: bool,
    /// Why the policy cannot be met.
    pub unmet: Option<String>,
    /// The live voters that stay, and are in the policy's first region if any of them is.
    pub leaders: Vec<NodeId>,
    /// The version of the spans and the applied index when it was measured, and the time.
    measured: Option<(u64, u64, Duration)>,
    /// The last two measurements have agreed, without a write in between.
    is_size_stable: bool,
    /// Since when it has held no table.
    unused_since: Option<Duration>,
}

impl RangeStatus {
    /// Its tables were dropped or truncated, and their rows are gone.
    fn is_abandoned(&self, now: Duration) -> bool {
        self.bytes == Some(0) && self.unused_since.is_some_and(|since| since + UNUSED_TIME <= now)
    }
}

#[derive(Default)]
pub(crate) struct Placer {
    ranges: Mutex<BTreeMap<RangeId, RangeStatus>>,
    merges: merge::Merges,
    reservations: reservations::Reservations,
    moves_begin_at: Mutex<Duration>,
}

/// What a round goes by.
struct Round<'r> {
    db: &'r Arc<TxnDb>,
    leader: &'r Leader,
    placements: &'r Placements,
    nodes: Vec<NodeView>,
}

impl TxnDb {
    /// One round; for one caller.
    /// Returns whether something is under way, so that the next round should come soon.
    pub async fn place_ranges(self: &Arc<Self>, placements: &Placements) -> Result<bool> {
        let leader = self.backend.leader().ok_or(Error::NotLeader)?;
        let placements = self.with_reservations(placements);
        let round = Round { db: self, leader, placements: &placements, nodes: leader.node_views() };
        self.close_gaps().await?;
        let has_global_tables = round.has_global_tables();
        let is_dividing = round.divide().await?;
        round.review().await?;
        // A node that leaves a range before it has applied the birth of a global child needs a snapshot of all global ranges.
        let now = leader.env().mono();
        if has_global_tables || round.has_global_tables() {
            *self.placer.moves_begin_at.lock() = now + CATCH_UP_TIME;
        }
        let is_early = now < *self.placer.moves_begin_at.lock();
        let is_moving = !is_early && round.move_replicas().await?;
        let is_merging = !is_early && round.merge().await?;
        round.place_leaders().await;
        Ok(is_dividing || is_early || is_moving || is_merging)
    }

    /// Unless the range is moving already.
    #[cfg(test)]
    pub(crate) fn request_move(&self, range: RangeId, target: Target) {
        if let Some(status) = self.placer.ranges.lock().get_mut(&range) {
            status.moving.get_or_insert(Move { range, target, reason: placement::Reason::Balance });
        }
    }

    /// At the meta leader.
    pub fn placed_ranges(&self) -> BTreeMap<RangeId, RangeStatus> {
        self.placer.ranges.lock().clone()
    }
}

impl Round<'_> {
    fn placed(&self) -> Vec<Arc<Descriptor>> {
        self.db.ranges().all().into_values().filter(|range| range.is_placed()).collect()
    }

    fn node(&self, id: NodeId) -> Option<&NodeView> {
        self.nodes.iter().find(|node| node.id == id)
    }

    fn is_live(&self, id: NodeId) -> bool {
        self.node(id).is_some_and(|node| node.condition == Condition::Live)
    }

    /// `Ok(false)`: not now.
    async fn change(&self, range: &Descriptor, change: Change) -> Result<bool> {
        has_changed(self.leader.change(range, change).await)
    }

    /// Brings the status of every range up to date.
    async fn review(&self) -> Result<()> {
        let (placed, now, mut due) = (self.placed(), self.leader.env().mono(), vec![]);
        let delegated = self.db.leaders();
        {
            let mut all = self.db.placer.ranges.lock();
            let mut before = std::mem::take(&mut *all);
            for range in &placed {
                let known = before.remove(&range.range);
                let applied = self.leader.known_state(range.range).map_or(0, |state| state.applied);
                let is_empty = |known: &RangeStatus| {
                    known.bytes == Some(0) && known.measured.is_some_and(|(_, index, _)| index == applied)
                };
                let of_tables = self.policy_of(range, known.as_ref());
                let unused_since = known
                    .as_ref()
                    .and_then(|it| it.unused_since)
                    .or(Some(now))
                    .filter(|_| of_tables.is_none());
                let policy = of_tables.unwrap_or_else(|| match &known {
                    Some(known) if known.is_abandoned(now) => Arc::default(),
                    Some(known) if is_empty(known) && !delegated.contains_key(&range.range) => Arc::default(),
                    Some(known) => known.policy.clone(),
                    None => Arc::new(self.present_policy(range)),
                });
                let mut status = RangeStatus { unused_since, ..known.unwrap_or_default() };
                if policy != status.policy {
                    // A move that is under way may lead to fewer replicas than the new policy has.
                    (status.is_settled, status.moving, status.policy) = (false, None, policy);
                }
                status.leaders = self.leaders_of(range, &status);
                let is_due = |(version, index, at): (u64, u64, Duration)| {
                    let is_written = index != applied || delegated.contains_key(&range.range);
                    version != range.version
                        || is_written && at + SIZE_INTERVAL <= now
                        || !status.is_size_stable && at + RECHECK_INTERVAL <= now
                };
                if status.measured.is_none_or(is_due) {
                    due.push((status.measured.map(|(.., at)| at), range.clone(), applied));
                }
                all.insert(range.range, status);
            }
        }
        due.sort_by_key(|(at, ..)| *at);
        due.truncate(MAX_MEASUREMENTS);
        let (db, leader) = (self.db.clone(), self.leader.clone());
        off_thread(move || {
            for (_, range, applied) in due {
                let bytes = leader.range_bytes(&range).ok();
                db.placer.ranges.lock().entry(range.range).and_modify(|status| {
                    status.is_size_stable = bytes.is_none_or(|bytes| Some(bytes) == status.bytes)
                        && status.measured.is_some_and(|(_, index, _)| index == applied);
                    (status.bytes, status.measured) =
                        (bytes.or(status.bytes), Some((range.version, applied, now)));
                });
            }
            Ok(())
        })
        .await
    }

    fn leaders_of(&self, range: &Descriptor, status: &RangeStatus) -> Vec<NodeId> {
        let stays = |node: &NodeId| status.moving.as_ref().is_none_or(|it| it.target.voters.contains(node));
        let mut voters = range.voters();
        voters.retain(|node| self.is_live(*node) && stays(node));
        let is_home = |node: &NodeId| {
            self.node(*node).map(|node| &node.locality.region) == status.policy.regions.first()
        };
        if voters.iter().any(is_home) {
            voters.retain(is_home);
        }
        voters
    }

    /// Of the ranges without a gateway. While the meta leader stores all of them, or the cluster is spread, it saves a round trip
    /// by leading those that have no home region.
    async fn place_leaders(&self) {
        let (own, leaders, delegated) = (self.leader.id(), self.leader.placed_leaders(), self.db.leaders());
        let is_even = delegated.is_empty() && self.placed().iter().any(|range| !range.has_replica(own));
        let led = |(range, status): (&RangeId, &RangeStatus)| {
            let leader = *leaders.get(range).filter(|_| !delegated.contains_key(range))?;
            let candidates = match status.leaders.contains(&own) {
                _ if status.moving.is_some() => vec![leader],
                _ if is_even || !status.policy.regions.is_empty() => status.leaders.clone(),
                true => vec![own],
                false => vec![leader],
            };
            Some(Led { range: *range, leader, candidates })
        };
        let led = Vec::from_iter(self.db.placer.ranges.lock().iter().filter_map(led));
        let due = leader_transfers(&led, MAX_LEADER_TRANSFERS).into_iter();
        // The next round tries again.
        futures::future::join_all(due.map(|(range, to)| self.db.move_raft_leader(range, to))).await;
    }

    fn plan(&self) -> placement::Plan {
        let (all, merging) = (self.db.placer.ranges.lock(), self.db.placer.merges.ranges());
        let (loads, gateways) = (self.db.range_loads(), self.db.leaders());
        let view = |descriptor: Arc<Descriptor>| {
            let status = all.get(&descriptor.range)?;
            // A slot that is on its way to its range follows the replicas of that range (`merge`).
            let is_pinned = merging.contains(&descriptor.range)
                || descriptor.frozen_for().is_some()
                || descriptor.slot_for().is_some_and(|owner| all.contains_key(&owner));
            let target = status.moving.as_ref().map(|it| it.target.clone());
            let target = target.or(is_pinned.then(|| Target::of(&descriptor)));
            Some(RangeView {
                bytes: self
                    .placements
                    .expected_bytes
                    .get(&descriptor.range)
                    .copied()
                    .or(status.bytes)
                    .unwrap_or(0),
                commits_per_second: loads.get(&descriptor.range).copied().unwrap_or(0.0),
                policy: self.planned_policy(&descriptor, status),
                target,
                gateway: gateways.get(&descriptor.range).copied(),
                descriptor,
            })
        };
        placement::plan(&self.nodes, &Vec::from_iter(self.placed().into_iter().filter_map(view)))
    }
}

fn has_changed<T>(outcome: Result<T, ProposeError>) -> Result<bool> {
    match outcome {
        Ok(_) => Ok(true),
        Err(ProposeError::LeadershipLost | ProposeError::Unknown | ProposeError::ShuttingDown) => {
            Err(Error::LeadershipLost)
        }
        Err(_) => Ok(false),
    }
}
