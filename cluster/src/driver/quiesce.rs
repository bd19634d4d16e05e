//! Quiescence: the timers of a quiesced node check no group, so that idle ranges cost nothing however many they are.
//!
//! A node quiesces when two consecutive checks of all groups have found nothing to do, and nothing has happened to any of them
//! in between. It wakes when something does, or when its leader's view of another node changes.

use super::{Driver, LeaseState};
use crate::NodeId;
use crate::group::{Group, Leadership};
use crate::transport::Trouble;

#[derive(Default)]
pub(super) struct Quiescence {
    /// Checks that have found nothing since a group was last touched.
    quiet_checks: u8,
    /// At the last of them.
    peer_views: Vec<PeerView>,
}

/// The inputs of a check that can change without a group being touched.
#[derive(PartialEq, Eq)]
pub(super) struct PeerView {
    node: NodeId,
    is_live: bool,
    is_dead: bool,
    is_blank: bool,
    trouble: Option<Trouble>,
}

/// The first check may be the one that has touched a group.
const QUIET_CHECKS: u8 = 2;

impl Quiescence {
    pub(super) fn wake(&mut self) {
        self.quiet_checks = 0;
    }
}

impl<W> Driver<W> {
    /// Whether a tick passes over the groups.
    pub fn is_quiesced(&self) -> bool {
        let is_settled =
            matches!(self.lease_state, LeaseState::Following) || self.lease().is_some_and(|l| l.is_valid());
        self.quiesce.quiet_checks >= QUIET_CHECKS
            && is_settled
            && self.quiesce.peer_views == self.peer_views()
    }

    pub(super) fn peer_views(&self) -> Vec<PeerView> {
        if matches!(self.lease_state, LeaseState::Following) {
            return vec![];
        }
        let (members, liveness) = (self.shared.members.all(), &self.shared.liveness);
        let peer_views = |node: NodeId| PeerView {
            node,
            is_live: self.is_live(node),
            is_dead: self.is_dead(node),
            is_blank: liveness.heard(node).is_some_and(|heard| heard.is_blank),
            trouble: liveness.trouble(node),
        };
        members.keys().copied().filter(|node| *node != self.node).map(peer_views).collect()
    }

    /// Called at the end of a check that began with these `peer_views`.
    pub(super) fn quiesce_if_quiet(&mut self, peer_views: Vec<PeerView>) {
        let has_its_part = |group: &Group<W>| match self.lease_state {
            _ if group.is_placed() => self.gateway.is_quiet(group) && !self.owes_live_replica(group),
            LeaseState::Following => self.gateway.is_quiet(group) && !group.leads(),
            _ => group.leads() && group.leadership == Leadership::Served,
        };
        let is_quiet = self.transfers.is_empty()
            && self.quiesce.peer_views == peer_views
            && self.groups.values().all(has_its_part);
        let quiet_checks = if is_quiet { self.quiesce.quiet_checks.saturating_add(1) } else { 0 };
        self.quiesce = Quiescence { quiet_checks, peer_views };
    }
}
