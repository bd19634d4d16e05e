//! Begins the moves of a plan, a few for each node, and takes their steps.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::driver::Change;
use cluster::placement::{Condition, Move, Reason, Target};
use cluster::{Descriptor, NodeId, ProposeError};
use futures::future::try_join_all;
use storage::engine::RangeId;

use super::{RangeStatus, Round, has_changed};
use crate::{Result, TxnDb};

/// A node fetches one replica at a time. The others wait as learners, so that it never idles.
const MAX_INCOMING: usize = 4;
const MAX_MOVES: usize = 256;
/// Commits a second from which moves yield to clients.
const BUSY_COMMIT_RATE: f64 = 10.0;

impl RangeStatus {
    /// A statement may be waiting for its move, and there is nothing to copy.
    fn is_new_in_regions(&self) -> bool {
        self.bytes == Some(0) && !self.policy.regions.is_empty()
    }

    fn has_urgent_move(&self, db: &TxnDb) -> bool {
        self.moving.as_ref().is_some_and(|it| {
            let lacks_voters =
                db.ranges().get(it.range).is_some_and(|now| now.voters().len() < it.target.voters.len());
            matches!(it.reason, Reason::DeadNode | Reason::FullDisk)
                || lacks_voters
                || self.is_new_in_regions()
        })
    }
}

impl Round<'_> {
    /// Returns whether any is under way.
    pub(super) async fn move_replicas(&self) -> Result<bool> {
        self.end_moves();
        self.begin_moves();
        let moves =
            Vec::from_iter(self.db.placer.ranges.lock().values().filter_map(|status| status.moving.clone()));
        let is_urgent = self.db.placer.ranges.lock().values().any(|status| status.has_urgent_move(self.db));
        self.leader.yield_to_clients(!is_urgent && self.db.current_commit_rate() >= BUSY_COMMIT_RATE);
        try_join_all(moves.iter().map(|it| self.advance(it))).await?;
        Ok(!moves.is_empty())
    }

    /// Those that are done, and those that wait for a node that has failed.
    fn end_moves(&self) {
        for (range, status) in self.db.placer.ranges.lock().iter_mut() {
            let Some(range) = status.moving.as_ref().and_then(|_| self.db.ranges().get(*range)) else {
                continue;
            };
            let is_usable = |node: NodeId| {
                range.voters().contains(&node)
                    || self.node(node).is_some_and(|node| node.condition <= Condition::Away)
            };
            // The leadership passes through a voter that stays, so the move cannot go on if those are all gone.
            let is_stranded = |target: &Target| {
                let staying =
                    Vec::from_iter(range.voters().into_iter().filter(|it| target.voters.contains(it)));
                let is_gone =
                    |id: &NodeId| self.node(*id).is_none_or(|node| node.condition >= Condition::Dead);
                !staying.is_empty() && staying.iter().all(is_gone)
            };
            // A statement waits for new storage, which does without a voter that has fallen silent.
            let is_impatient = status.policy.is_strict && status.is_new_in_regions();
            let is_late = |node: &NodeId| !range.voters().contains(node) && !self.is_live(*node);
            status.moving.take_if(|it| {
                it.target.is_reached_by(&range)
                    || !it.target.nodes().all(is_usable)
                    || is_stranded(&it.target)
                    || is_impatient && it.target.voters.iter().any(is_late)
            });
        }
    }

    fn begin_moves(&self) {
        let mut plan = self.plan();
        let due = BTreeSet::from_iter(plan.moves.iter().map(|it| it.range));
        let mut all = self.db.placer.ranges.lock();
        let (mut incoming, mut count) = (BTreeMap::<NodeId, usize>::new(), 0);
        for (range, status) in all.iter_mut() {
            (status.unmet, status.is_settled) =
                (plan.unmet.remove(range).filter(|_| status.unused_since.is_none()), !due.contains(range));
            count += usize::from(status.moving.is_some());
            status
                .moving
                .iter()
                .flat_map(|it| self.newcomers(it))
                .for_each(|node| *incoming.entry(node).or_default() += 1);
        }
        // A balance that is struck without the sizes would have to be undone.
        let knows_sizes = all.values().all(|status| status.measured.is_some());
        for planned in plan.moves.into_iter().filter(|it| knows_sizes || it.reason < Reason::Policy) {
            let newcomers = self.newcomers(&planned);
            let is_new = all.get(&planned.range).is_some_and(RangeStatus::is_new_in_regions);
            let has_room = count < MAX_MOVES
                && (is_new
                    || newcomers.iter().all(|node| incoming.get(node).is_none_or(|n| *n < MAX_INCOMING)));
            if let Some(status) = all.get_mut(&planned.range).filter(|_| has_room) {
                newcomers.into_iter().for_each(|node| *incoming.entry(node).or_default() += 1);
                log(&planned);
                (status.moving, count) = (Some(planned), count + 1);
            }
        }
    }

    /// The nodes that may have to fetch the range.
    fn newcomers(&self, it: &Move) -> Vec<NodeId> {
        let Some(range) = self.db.ranges().get(it.range) else { return vec![] };
        let is_new = |node: &NodeId| {
            !range.has_replica(*node) || it.target.voters.contains(node) && !range.voters().contains(node)
        };
        it.target.nodes().filter(is_new).collect()
    }

    /// As far as it goes without a wait.
    async fn advance(&self, it: &Move) -> Result<()> {
        while let Some(range) = self.unfinished(it) {
            match self.leader.change(&range, Change::Replicas(it.target.clone())).await {
                Err(ProposeError::CannotDelegate) => return self.recall(it.range).await,
                outcome if has_changed(outcome)? => {}
                outcome => {
                    tracing::debug!(range = it.range.0, ?outcome, replicas = ?range.replicas, "a move waits");
                    break;
                }
            }
            // The step of an interim target may change nothing.
            if self.db.ranges().get(it.range).is_some_and(|now| now.conf_version == range.conf_version) {
                break;
            }
        }
        Ok(())
    }

    fn unfinished(&self, it: &Move) -> Option<Arc<Descriptor>> {
        self.db.ranges().get(it.range).filter(|range| !it.target.is_reached_by(range))
    }

    async fn recall(&self, range: RangeId) -> Result<()> {
        self.db.move_leader(range, self.leader.id()).await
    }
}

pub(super) fn log(it: &Move) {
    let voters = Vec::from_iter(it.target.voters.iter().map(|node| node.0));
    tracing::info!(range = it.range.0, ?voters, reason = it.reason.name(), "the replicas of a range move");
}
