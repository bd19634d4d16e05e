//! The comparison of the nodes' wall clocks, from which the cluster's time follows (`clock`).
//!
//! Each lease acknowledgement has a reading of its sender's wall clock. The leader takes the time of a clock with which a majority
//! of the voters agrees, preferably its own. Its heartbeats tell each node that time, and how far the node's clock is from it.

use std::time::Duration;

use super::{Liveness, LivenessState};
use crate::NodeId;
use crate::clock::{MAX_SKEW, agree, mono_millis, unix_millis};
use crate::driver::InjectedBug;
use crate::limits::SILENCE;

/// Another node's wall clock, as the leader has last read it.
#[derive(Clone, Copy)]
pub(super) struct ClockReading {
    /// When the leader asked for it.
    sent: Duration,
    /// What that clock showed when the leader's monotonic clock was zero, in milliseconds.
    origin: i64,
}

impl Liveness {
    /// How far a node's wall clock is ahead of the cluster's time. Only the leader knows that of other nodes.
    pub fn clock_offset_millis(&self, node: NodeId) -> Option<i64> {
        let (own, origin) = self.clock.origins();
        Some(self.origin_of(&self.state.lock(), node, own)? - origin)
    }

    /// Whether a node's wall clock is known to disagree with the time on which a majority has agreed.
    pub fn has_wrong_clock(&self, node: NodeId) -> bool {
        self.clock.is_confirmed()
            && !self.trusts_own_clock()
            && self.clock_offset_millis(node).is_some_and(|offset| !agree(offset, 0))
    }

    /// The origins of the voters' wall clocks that this leader knows. Its own comes first.
    pub(crate) fn clock_origins(&self) -> Vec<i64> {
        self.origins_of_voters(&self.state.lock(), self.clock.origins().0)
    }

    /// Whether the time is confirmed, or no further reading could confirm it.
    pub(crate) fn has_compared_clocks(&self) -> bool {
        let state = self.state.lock();
        let mut voters = state.leadership.iter().flat_map(|it| it.quorum().0.iter().flatten());
        self.clock.is_confirmed() || voters.all(|node| self.origin_of(&state, *node, 0).is_some())
    }

    /// A node has read its wall clock after `sent`, and before now. A reading that has taken long says too little.
    pub(super) fn note_clock(
        &self,
        state: &mut LivenessState,
        from: NodeId,
        sent: Duration,
        wall_millis: u64,
    ) {
        let now = self.env.mono();
        let is_newest = state.clocks.get(&from).is_none_or(|known| known.sent <= sent);
        if is_newest && now.checked_sub(sent).is_some_and(|took| took <= MAX_SKEW) {
            let origin = unix_millis(wall_millis) - mono_millis((sent + now) / 2);
            state.clocks.insert(from, ClockReading { sent, origin });
            self.compare_clocks(state);
        }
    }

    /// Must be called when a reading, the voters or the leadership have changed.
    pub(super) fn compare_clocks(&self, state: &LivenessState) {
        let quorum = state.leadership.as_ref().map(|leadership| leadership.quorum());
        let is_sole = self.trusts_own_clock() || quorum.is_some_and(|it| it.is_met(|node| node == self.node));
        self.clock.set_sole(is_sole);
        // A sole voter confirms its own origin here.
        let (own, _) = self.clock.origins();
        let Some(quorum) = quorum.filter(|_| !is_sole) else { return };
        let has_majority = |origin: &i64| {
            quorum.is_met(|node| self.origin_of(state, node, own).is_some_and(|it| agree(it, *origin)))
        };
        if let Some(origin) = self.origins_of_voters(state, own).into_iter().find(has_majority) {
            self.clock.confirm(origin);
        }
    }

    /// What a heartbeat tells a node about its wall clock, if the leader's time has the given origin.
    pub(super) fn offset_to_report(&self, state: &LivenessState, peer: NodeId, origin: i64) -> Option<i64> {
        let reading = self.origin_of(state, peer, origin).filter(|_| self.clock.is_confirmed())?;
        Some(reading - origin)
    }

    /// Takes the leader's time. A heartbeat may be late, and this node's clock may have jumped since the leader read it. Either shows
    /// as a difference between the leader's time and the corrected clock.
    pub(super) fn follow_clock(&self, time_millis: u64, offset_millis: i64) {
        let origin = self.clock.origins().0.saturating_sub(offset_millis);
        if agree(origin, unix_millis(time_millis) - mono_millis(self.env.mono())) && !self.trusts_own_clock()
        {
            self.clock.confirm(origin);
        }
    }

    fn origins_of_voters(&self, state: &LivenessState, own: i64) -> Vec<i64> {
        let voters = state.leadership.iter().flat_map(|it| it.quorum().0.iter().flatten());
        let others =
            voters.filter(|node| **node != self.node).filter_map(|node| self.origin_of(state, *node, own));
        [own].into_iter().chain(others).collect()
    }

    /// The origin of a node's wall clock, unless its reading is too old. `own` is that of this node's.
    fn origin_of(&self, state: &LivenessState, node: NodeId, own: i64) -> Option<i64> {
        if node == self.node {
            return Some(own);
        }
        let reading = state.clocks.get(&node)?;
        (self.env.mono() <= reading.sent + MAX_SKEW + SILENCE).then_some(reading.origin)
    }

    fn trusts_own_clock(&self) -> bool {
        self.injected == Some(InjectedBug::OwnClockTrusted)
    }
}
