//! Heartbeats and entries travel separately, so a leader may keep its lease while nothing can commit. The leader then steps
//! down: its clients learn of it, and another node may have better links.
//!
//! A follower is *stalled* when it acknowledges heartbeats, reports no trouble, lacks entries and acknowledges none. One that
//! is busy or full, or gets a snapshot, would do no better under another leader.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Driver, LeaseState};
use crate::NodeId;
use crate::group::Group;
use crate::limits::{HEARTBEAT_INTERVAL, MAX_BATCH_BYTES, REPLICATION_STALL_TIMEOUT, SLOWEST_LINK_BYTES};

/// The stalled voters. Time is counted in checks, so that a stall of the leader's own does not count.
pub(super) type StalledVoters = BTreeMap<NodeId, Stall>;

pub(super) struct Stall {
    /// Entries that it has acknowledged, of all ranges.
    holds: u64,
    pub(super) lasts: Duration,
}

impl Stall {
    /// At a check that finds entries missing: the stall of the last check goes on unless more of them are held now.
    pub(super) fn after(before: Option<&Stall>, holds: u64) -> Stall {
        let before = before.filter(|before| before.holds == holds);
        Stall { holds, lasts: before.map_or(Duration::ZERO, |before| before.lasts + HEARTBEAT_INTERVAL) }
    }
}

impl<W> Driver<W> {
    /// Must be called every [`HEARTBEAT_INTERVAL`].
    pub(super) fn yield_if_stalled(&mut self) {
        if matches!(self.lease_state, LeaseState::Following) {
            return self.stalled_voters.clear();
        }
        let quorum = self.quorum();
        let voters = quorum.0.iter().flatten();
        self.stalled_voters = voters.filter_map(|node| Some((*node, self.stall(*node)?))).collect();
        if self.stalled_voters.values().all(|stall| stall.lasts < REPLICATION_STALL_TIMEOUT) {
            return;
        }
        let uncommitted = self.global_groups().map(Group::uncommitted_bytes).sum::<usize>();
        // What a follower lacks may be one entry, which it acknowledges only as a whole.
        let lag =
            self.stalled_voters.keys().filter_map(|node| self.follower(*node).lag_bytes).min().unwrap_or(0);
        let slowness = uncommitted.max(lag.min(MAX_BATCH_BYTES as u64) as usize) / SLOWEST_LINK_BYTES;
        let timeout = self.shared.scale(REPLICATION_STALL_TIMEOUT) + Duration::from_secs(slowness as u64);
        let is_replication_stalled =
            |node| self.stalled_voters.get(&node).is_some_and(|stall| timeout <= stall.lasts);
        let can_commit =
            quorum.is_met(|node| node == self.node || self.is_live(node) && !is_replication_stalled(node));
        if !can_commit && self.stalled_voters.keys().copied().any(is_replication_stalled) {
            tracing::warn!(
                "this node gives up leadership: its heartbeats reach a majority, its entries do not"
            );
            self.yield_leadership();
        }
    }

    fn stall(&self, node: NodeId) -> Option<Stall> {
        let is_excused = self.shared.liveness.trouble(node).is_some() || self.transfers.contains_key(&node);
        if node == self.node || !self.is_live(node) || is_excused {
            return None;
        }
        let (mut holds, mut lacks) = (0, false);
        for group in self.global_groups().filter(|group| group.leads()) {
            let Some((_, matched)) = group.matched().find(|(of, _)| *of == node) else { continue };
            holds += matched;
            lacks |= matched < group.last_index();
        }
        lacks.then(|| Stall::after(self.stalled_voters.get(&node), holds))
    }
}
