//! Liveness, checked throughout every run: while a majority of the voters runs and is connected, every range commits.
//!
//! The voters are the last stable ones. While they change, raft needs a majority of the new ones too, and nothing more.

use std::collections::{BTreeMap, BTreeSet};

use cluster::NodeId;
use cluster::keys::META;

use crate::host::{Process, SMALL_DISK_BYTES};
use crate::net::NetworkFaults;
use crate::world::{SECOND, Verdict, World};

/// Above a failover that has to wait for a snapshot on a slow link.
pub const LIVENESS_BOUND: u64 = 10 * SECOND;

type Voters = BTreeSet<NodeId>;

#[derive(Default)]
pub struct Availability {
    /// The last stable voters, and those of the changes that have begun since.
    configurations: BTreeSet<Voters>,
    healthy_since: BTreeMap<NodeId, u64>,
    /// The last time that some configuration had no healthy majority.
    lacked_majority_at: u64,
    /// Checks that demanded commits although some voter was not healthy.
    pub degraded_checks: u64,
}

impl Availability {
    fn was_healthy(&self, node: &NodeId, since: u64) -> bool {
        self.healthy_since.get(node).is_some_and(|healthy| *healthy <= since)
    }

    /// Whether a majority of each configuration has been healthy from then on.
    fn had_majority(&self, since: u64) -> bool {
        let healthy = |voters: &Voters| voters.iter().filter(|node| self.was_healthy(node, since)).count();
        self.configurations.iter().all(|voters| healthy(voters) > voters.len() / 2)
    }

    /// The node has had a fault between two checks.
    pub fn excuse(&mut self, node: NodeId) {
        self.healthy_since.remove(&node);
    }
}

/// The voters of all ranges as a node sees them, unless they are changing.
fn stable_voters(process: &Process) -> Option<Voters> {
    let ranges = process.driver.shared().ranges.all();
    let voters = Voters::from_iter(ranges.get(&META)?.voters());
    ranges
        .values()
        .all(|range| !range.is_joint() && Voters::from_iter(range.voters()) == voters)
        .then_some(voters)
}

impl World {
    pub fn check_liveness(&mut self) -> Verdict {
        self.track_configurations();
        let (healthy, state) = (self.healthy_nodes(), &mut self.availability);
        let since = |node| (node, state.healthy_since.get(&node).copied().unwrap_or(self.now));
        state.healthy_since = healthy.into_iter().map(since).collect();
        if !state.had_majority(self.now) {
            state.lacked_majority_at = self.now;
        }
        let begin = self.now.saturating_sub(LIVENESS_BOUND);
        if begin <= state.lacked_majority_at || !state.had_majority(begin) {
            return Ok(());
        }
        let is_degraded = state.configurations.iter().flatten().any(|node| !state.was_healthy(node, begin));
        state.degraded_checks += u64::from(is_degraded);
        match self.silent_range(begin) {
            None => Ok(()),
            Some(range) => Err(format!(
                "L1: range {} commits nothing beside a healthy majority\n{}",
                range.0,
                self.picture()
            )),
        }
    }

    fn track_configurations(&mut self) {
        let Some(leader) = self.leader() else { return };
        let is_known = |voters: &Voters| {
            let mut running = self.processes().filter(|process| voters.contains(&process.pid.node));
            running.all(|process| stable_voters(process).as_ref() == Some(voters))
        };
        let ranges = leader.driver.shared().ranges.all();
        match stable_voters(leader).filter(is_known) {
            Some(voters) => self.availability.configurations = [voters].into(),
            // Placement never requests an even number: such a set is a step on the way, and excuses nothing.
            None => self.availability.configurations.extend(
                ranges
                    .values()
                    .map(|range| Voters::from_iter(range.voters()))
                    .filter(|voters| voters.len() % 2 == 1),
            ),
        }
    }

    /// Nodes that run and all reach each other. A slow link is no fault, nor is a disk that only the log could fill.
    fn healthy_nodes(&self) -> Vec<NodeId> {
        if self.load.is_quiet
            || self.net.network_faults != NetworkFaults::default()
            || !self.net.skewed.is_empty()
        {
            return vec![];
        }
        let is_healthy = |process: &&Process| {
            let host = &self.hosts[&process.pid.node];
            process.paused_until.max(host.stalled_until) <= self.now
                && host.faults.space.is_none_or(|space| space == SMALL_DISK_BYTES)
        };
        let mut nodes: Vec<NodeId> =
            self.processes().filter(is_healthy).map(|process| process.pid.node).collect();
        loop {
            let broken =
                self.net.cut.union(&self.net.muffled).filter(|(a, b)| nodes.contains(a) && nodes.contains(b));
            let ends: Vec<NodeId> = broken.flat_map(|(a, b)| [*a, *b]).collect();
            let worst = ends.iter().max_by_key(|node| ends.iter().filter(|end| end == node).count());
            let Some(worst) = worst else { return nodes };
            nodes.retain(|node| node != worst);
        }
    }
}
