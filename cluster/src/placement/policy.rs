//! What the owner of a table asks of the nodes that store it.

use std::collections::BTreeMap;
use std::fmt;

use super::{Condition, NodeView};
use crate::NodeId;
use crate::members::Locality;

/// A policy without a number of replicas asks for at least this many voters.
pub const MIN_DEFAULT_VOTERS: usize = 3;
/// Such a policy, and the global ranges, have this many voters once there are enough nodes.
pub const MAX_DEFAULT_VOTERS: usize = 5;
/// More would slow every commit, for failures that no cluster has at once.
pub const MAX_VOTERS: u8 = 9;

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Policy {
    pub replicas: Replicas,
    /// The regions that may store the rows; empty: all. Leaders are in the first.
    pub regions: Vec<String>,
    pub survive: Survive,
    /// No replica is added outside the regions, not even in place of a dead one.
    pub is_strict: bool,
}

impl Policy {
    /// Whether a node is in its regions.
    pub fn covers(&self, node: &Locality) -> bool {
        self.regions.is_empty() || self.regions.contains(&node.region)
    }

    pub(super) fn may_add(&self, node: &Locality) -> bool {
        !self.is_strict || self.covers(node)
    }

    /// The regions in which its voters belong. An empty list stands for all.
    pub(super) fn voter_regions(&self) -> &[String] {
        match self.survive {
            Survive::Zone => &self.regions[..self.regions.len().min(1)],
            Survive::Region => &self.regions,
        }
    }

    pub(super) fn is_voter_region(&self, node: &Locality) -> bool {
        self.regions.is_empty() || self.voter_regions().contains(&node.region)
    }

    /// How many voters it asks for in a range that has the voters `present` now.
    ///
    /// Without a number of its own it follows the rule of the global ranges, among the nodes of its regions. The number rises when
    /// enough nodes are live. It falls only when an operator removes nodes, and never because some have failed.
    pub fn voters(&self, nodes: &[NodeView], present: &[NodeId]) -> usize {
        if let Replicas::Count(count) = self.replicas {
            return count.into();
        }
        let staying = nodes.iter().filter(|node| {
            node.condition != Condition::Decommissioning && self.is_voter_region(&node.locality)
        });
        let fit =
            staying.clone().filter(|node| node.condition == Condition::Live || present.contains(&node.id));
        let kept = nodes.iter().filter(|node| present.contains(&node.id) && self.may_add(&node.locality));
        match self.has_room(fit) || kept.count() >= MAX_DEFAULT_VOTERS && self.has_room(staying) {
            true => MAX_DEFAULT_VOTERS,
            false => MIN_DEFAULT_VOTERS,
        }
    }

    /// Whether it is strict, and its regions have nodes for this many voters, if those that are down count.
    pub(super) fn has_own_nodes(&self, nodes: &[NodeView], voters: usize) -> bool {
        let is_own =
            |node: &&NodeView| node.condition != Condition::Decommissioning && self.covers(&node.locality);
        self.is_strict && nodes.iter().filter(is_own).count() >= voters
    }

    /// Whether its strict regions have nodes for this many voters, and enough live ones for their majority. A range then needs no
    /// voter elsewhere, and each of its commits has at least two copies.
    pub fn has_own_majority(&self, nodes: &[NodeView], voters: usize) -> bool {
        let is_live = |node: &&NodeView| node.condition == Condition::Live && self.covers(&node.locality);
        self.has_own_nodes(nodes, voters) && nodes.iter().filter(is_live).count() > voters / 2
    }

    /// Whether these nodes could be [`MAX_DEFAULT_VOTERS`] voters that survive what the policy demands.
    fn has_room<'n>(&self, nodes: impl Iterator<Item = &'n NodeView>) -> bool {
        if self.survive == Survive::Zone {
            return nodes.take(MAX_DEFAULT_VOTERS).count() == MAX_DEFAULT_VOTERS;
        }
        let mut by_region = BTreeMap::<&str, usize>::new();
        nodes.for_each(|node| *by_region.entry(&node.locality.region).or_default() += 1);
        by_region.values().map(|count| (*count).min(MAX_DEFAULT_VOTERS / 2)).sum::<usize>()
            >= MAX_DEFAULT_VOTERS
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Replicas {
    /// The number of voters follows the number of nodes: see [`Policy::voters`].
    #[default]
    Default,
    /// So many voters: an odd number up to [`MAX_VOTERS`].
    Count(u8),
    /// The default number of voters, and a learner on every other node of the regions.
    All,
}

/// The largest failure that must leave a majority of the voters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Survive {
    /// With `regions`, all voters are in the first one, and each further region has a learner.
    #[default]
    Zone,
    /// No region has a majority of the voters.
    Region,
}

/// As the options of a tablespace.
impl fmt::Display for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.replicas {
            Replicas::Default => f.write_str("replicas=default")?,
            Replicas::Count(count) => write!(f, "replicas={count}")?,
            Replicas::All => f.write_str("replicas=all")?,
        }
        if !self.regions.is_empty() {
            write!(f, " regions={}", self.regions.join(","))?;
        }
        f.write_str(if self.survive == Survive::Region { " survive=region" } else { "" })?;
        f.write_str(if self.is_strict { " strict=on" } else { "" })
    }
}
