//! A meta leader that is cut off from the majority of a range hands over to a voter that is not. A node whose disk hangs or is full
//! acknowledges heartbeats, and so upholds the lease, but it counts for no majority here.
//!
//! Only the meta leader exchanges heartbeats with all nodes, so it cannot tell a dead node from a broken link. While it lacks some
//! range's majority, its surveys therefore ask the voters of the meta group to probe all members. It hands over to the best connected one,
//! when that has reached the majorities of more ranges for [`BETTER_CONNECTED_FOR`].
//!
//! The leader probes too, and counts for itself every node that answers a probe, or a heartbeat without trouble. So a successor counts
//! more ranges than the leader before it, and never hands the lease back while the links stay as they are.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::NodeId;
use crate::driver::{Driver, InjectedBug};
use crate::limits::BETTER_CONNECTED_FOR;
use crate::liveness::Quorum;
use crate::proto::placement::envelope::Kind;
use crate::proto::placement::{Envelope, Probe, Survey};
use crate::transport::Trouble;

/// What the meta leader has learnt from probes, since it has lacked some majority.
#[derive(Default)]
pub(super) struct Connectivity {
    /// The nodes that have replied to its own last probes.
    own: BTreeSet<NodeId>,
    /// The voters whose last reports were better than its own.
    better: BTreeMap<NodeId, Candidate>,
}

struct Candidate {
    /// All its reports have been better since then.
    since: Duration,
    reported_at: Duration,
    /// The placed ranges whose majorities it does not reach.
    missing: usize,
}

impl<W> Driver<W> {
    /// Whether a cluster without placed ranges needs surveys, to begin or to end its probes.
    pub(super) fn doubts_connectivity(&self) -> bool {
        if self.lease().is_none() {
            return false;
        }
        let (quorum, is_heard) = (self.quorum(), |node: NodeId| node == self.node || self.is_live(node));
        let works = |node: NodeId| is_heard(node) && !self.takes_no_entries(node);
        self.placed.assignments.connectivity.is_some()
            || !quorum.0.iter().flatten().all(|node| is_heard(*node)) && !quorum.is_met(works)
    }

    fn takes_no_entries(&self, node: NodeId) -> bool {
        node != self.node
            && matches!(self.shared.liveness.trouble(node), Some(Trouble::Busy | Trouble::DiskFull))
    }

    /// This node, and the live ones that take entries.
    fn working_nodes(&self) -> BTreeSet<NodeId> {
        let live = self.placed.assignments.live.iter().copied();
        live.filter(|node| !self.takes_no_entries(*node)).collect()
    }

    /// At the meta leader, before a survey: returns the nodes that are to probe.
    pub(super) fn choose_probers(&mut self) -> Vec<NodeId> {
        let live = &self.placed.assignments.live;
        let is_missed = self.shared.members.present().iter().any(|member| !live.contains(&member.id))
            && self.missing_majorities(self.working_nodes()) > (false, 0);
        if !is_missed || self.injected == Some(InjectedBug::LeaderKeepsUnreachedRanges) {
            self.placed.assignments.connectivity = None;
            return vec![];
        }
        let probers = Vec::from_iter(self.successors().chain([self.node]));
        let is_first = self.placed.assignments.connectivity.is_none();
        let known = self.placed.assignments.connectivity.get_or_insert_default();
        known.better.retain(|node, _| probers.contains(node));
        // The replies to these probes are reported with the next survey.
        if is_first {
            self.survey_early();
        }
        probers
    }

    /// Sends the next probes. Returns this node, and those that have replied to the last ones.
    pub(super) fn probe_if_asked(&mut self, survey: &Survey) -> Vec<u64> {
        let replies = std::mem::take(&mut self.placed.probe_replies);
        if !survey.asks_for_probes {
            return vec![];
        }
        for member in self.shared.members.present() {
            if member.id != self.node {
                self.send_probe(member.id, Kind::Probe(Probe {}));
            }
        }
        replies.into_iter().chain([self.node]).map(|node| node.0).collect()
    }

    pub(super) fn on_probe(&mut self, from: NodeId) {
        self.send_probe(from, Kind::ProbeReply(Probe {}));
    }

    fn send_probe(&mut self, to: NodeId, kind: Kind) {
        self.send_placement(to, Envelope { kind: Some(kind), ..Envelope::default() });
    }

    /// At the meta leader: a node has answered a survey.
    pub(super) fn on_connected(&mut self, from: NodeId, connected: BTreeSet<NodeId>) {
        let Some(known) = &self.placed.assignments.connectivity else { return };
        let mut own = self.working_nodes();
        own.extend(known.own.iter().chain([&from]));
        let missing @ (lacks_quorum, missing_ranges) = self.missing_majorities(connected.clone());
        let is_better = self.successors().any(|node| node == from)
            && !lacks_quorum
            && missing < self.missing_majorities(own);
        let Some(known) = &mut self.placed.assignments.connectivity else { return };
        if from == self.node {
            known.own = connected;
            return;
        }
        if !is_better {
            known.better.remove(&from);
            return;
        }
        let now = self.env.mono();
        let since = known.better.get(&from).map_or(now, |candidate| candidate.since);
        known.better.insert(from, Candidate { since, reported_at: now, missing: missing_ranges });
        // Any other successor would have to hand over again, and the ranges that it lacks would wait for that too.
        let period = self.shared.scale(BETTER_CONNECTED_FOR);
        let is_outdone =
            |other: &Candidate| other.missing < missing_ranges && now < other.reported_at + period;
        if now < since + period || known.better.values().any(is_outdone) {
            return self.survey_early();
        }
        tracing::warn!(
            to = from.0,
            "this node gives up leadership: another voter reaches the majorities of more ranges"
        );
        self.hand_over_to(Some(from));
    }

    /// Whether the global ranges could not commit on these nodes alone, and how many placed ranges could not. A node whose log is full
    /// answers probes all the same.
    fn missing_majorities(&self, mut nodes: BTreeSet<NodeId>) -> (bool, usize) {
        nodes.retain(|node| self.shared.liveness.trouble(*node) != Some(Trouble::DiskFull));
        let is_met = |quorum: &Quorum| quorum.is_met(|node| nodes.contains(&node));
        let table = self.shared.ranges.table();
        let placed = table.by_id.values().filter(|range| range.is_placed());
        let quorums = placed.map(|range| Quorum([range.voters(), range.former_voters()]));
        (!is_met(&self.quorum()), quorums.filter(|quorum| !is_met(quorum)).count())
    }
}
