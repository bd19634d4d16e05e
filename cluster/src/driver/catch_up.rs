//! Which followers have caught up in the global ranges, so that commits would not wait for them if another node stopped.
//!
//! Neither entries nor bytes measure that: the same lag is an instant on one link and a minute on another. A follower is *in
//! sync* while it holds all that was committed [`IN_SYNC_HEARTBEATS`] ago, and has *caught up* if it was in sync within
//! [`CAUGHT_UP_FOR`]. The leader's heartbeats tell each follower whether it is in sync.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::Driver;
use crate::NodeId;
use crate::limits::{CAUGHT_UP_FOR, HEARTBEAT_INTERVAL, IN_SYNC_HEARTBEATS};
use crate::transport::TruncationPoint;

/// Of the lease that this node has.
#[derive(Default)]
pub(super) struct CatchUp {
    /// What was applied at the last heartbeats, oldest first. A stall of the leader's own does not age them.
    history: VecDeque<TruncationPoint>,
    /// Of the followers that have been live since.
    in_sync_at: BTreeMap<NodeId, Duration>,
    tracked_at: Duration,
}

impl CatchUp {
    pub(super) fn has_caught_up(&self, node: NodeId) -> bool {
        self.was_in_sync_within(node, CAUGHT_UP_FOR)
    }

    pub(super) fn was_in_sync_within(&self, node: NodeId, time: Duration) -> bool {
        self.in_sync_at.get(&node).is_some_and(|at| self.tracked_at < *at + time)
    }

    fn record(&mut self, live: &[NodeId], in_sync: &[NodeId], now: Duration) {
        self.in_sync_at.retain(|node, _| live.contains(node));
        // A leader that is quiesced or stalled checks nobody, and commits nothing. Whoever was in sync before has stayed so.
        let resumed_at = now.saturating_sub(2 * HEARTBEAT_INTERVAL).max(self.tracked_at);
        self.in_sync_at.values_mut().filter(|at| **at == self.tracked_at).for_each(|at| *at = resumed_at);
        self.tracked_at = now;
        self.in_sync_at.extend(in_sync.iter().map(|node| (*node, now)));
    }
}

impl<W> Driver<W> {
    /// Must be called once for each heartbeat, with the followers that acknowledge them.
    pub(super) fn track_catch_up(&mut self, live: &[NodeId]) {
        if self.lease().is_none() {
            return;
        }
        let window = self.shared.scale(HEARTBEAT_INTERVAL * IN_SYNC_HEARTBEATS as u32);
        if HEARTBEAT_INTERVAL * self.catch_up.history.len() as u32 > window {
            self.catch_up.history.pop_front();
        }
        self.catch_up.history.push_back(self.applied_global());
        let holds_oldest = |node: &NodeId| self.holds(*node, &self.catch_up.history[0]);
        let (in_sync, now) = (Vec::from_iter(live.iter().copied().filter(holds_oldest)), self.env.mono());
        self.catch_up.record(live, &in_sync, now);
        self.shared.liveness.set_in_sync(in_sync);
    }

    /// A range that has just been split off says nothing yet.
    fn holds(&self, node: NodeId, point: &TruncationPoint) -> bool {
        point.iter().all(|(range, index)| {
            let tracked = self.groups.get(range).filter(|group| group.leads() && !group.is_placed());
            tracked.is_none_or(|group| group.matched_by(node) >= Some(*index))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_time_leaves_no_follower_behind() {
        let (mut catch_up, nodes) = (CatchUp::default(), [NodeId(2), NodeId(3)]);
        let mut check = |in_sync: &[NodeId], now: Duration| {
            catch_up.record(&nodes, in_sync, now);
            nodes.map(|node| catch_up.has_caught_up(node))
        };
        assert_eq!(check(&nodes, Duration::ZERO), [true, true]);
        assert_eq!(check(&nodes[..1], HEARTBEAT_INTERVAL), [true, true]);
        assert_eq!(check(&[], 10 * CAUGHT_UP_FOR), [true, false]);
        assert_eq!(check(&[], 11 * CAUGHT_UP_FOR), [false, false]);
    }
}
