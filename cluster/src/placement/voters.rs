//! The voters of the global ranges: a pure function from the cluster's state to a set of nodes. `driver::replicas` applies the result.
//!
//! Of one or two nodes one votes, of three or four three, of more five: an even number
//! survives no more failures than the odd one below it. The others are spare.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::MAX_DEFAULT_VOTERS;
use crate::NodeId;
use crate::members::Locality;

/// A node's health, as its leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Health {
    /// Responds, and holds nearly all of the log.
    CaughtUp,
    /// Responds, and is behind.
    Behind,
    Silent,
    /// Silent for so long that it is replaced.
    Dead,
}

#[derive(Clone, Debug)]
pub(crate) struct Candidate {
    pub(crate) id: NodeId,
    pub(crate) locality: Locality,
    /// It is not being decommissioned.
    pub(crate) stays: bool,
    pub(crate) votes: bool,
    pub(crate) health: Health,
}

impl Candidate {
    /// A vote is given only to a node that can use it at once, and not taken for a short silence.
    fn is_fit(&self) -> bool {
        self.stays && if self.votes { self.health != Health::Dead } else { self.health == Health::CaughtUp }
    }
}

/// The largest odd number up to `n`, and at least one.
pub(super) fn odd(n: usize) -> usize {
    n.saturating_sub(1) & !1 | 1
}

/// The voters that there should be, `leader` among them. Those of now, unless a majority of the new ones is caught up.
pub(crate) fn voters(nodes: &[Candidate], leader: NodeId) -> BTreeSet<NodeId> {
    let count = |which: fn(&Candidate) -> bool| nodes.iter().filter(|node| which(node)).count();
    let odd = |n: usize| odd(n).min(MAX_DEFAULT_VOTERS);
    // Deaths do not shrink the set: a majority of fewer disks would guarantee less.
    let size = odd(count(Candidate::is_fit)).max(count(|node| node.votes)).min(odd(count(|node| node.stays)));
    let mut chosen: Vec<&Candidate> = nodes.iter().filter(|node| node.id == leader).collect();
    while chosen.len() < size {
        let left = nodes.iter().filter(|node| chosen.iter().all(|known| known.id != node.id));
        let best = left.filter(|node| node.votes || node.is_fit()).min_by_key(|node| {
            let in_region = || chosen.iter().filter(|known| known.locality.region == node.locality.region);
            let in_zone = in_region().filter(|known| known.locality.zone == node.locality.zone).count();
            let merit = Reverse((node.votes, node.health == Health::CaughtUp));
            (Reverse((node.is_fit(), node.stays)), in_region().count(), in_zone, merit, node.id)
        });
        let Some(best) = best else { break };
        chosen.push(best);
    }
    let can_commit = chosen.iter().filter(|node| node.health == Health::CaughtUp).count() > chosen.len() / 2;
    match can_commit {
        true => chosen.iter().map(|node| node.id).collect(),
        false => nodes.iter().filter(|node| node.votes).map(|node| node.id).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A word a node, from id 1 on, which leads: its zone, then `v` votes, `b` behind, `s` silent, `d` dead, `-` leaves.
    fn plan(picture: &str) -> Vec<u64> {
        let node = |(word, id): (&str, u64)| Candidate {
            id: NodeId(id),
            locality: Locality { region: String::new(), zone: word[..1].to_owned() },
            stays: !word.contains('-'),
            votes: word.contains('v'),
            health: match word {
                _ if word.contains('b') => Health::Behind,
                _ if word.contains('s') => Health::Silent,
                _ if word.contains('d') => Health::Dead,
                _ => Health::CaughtUp,
            },
        };
        let nodes: Vec<_> = picture.split(' ').zip(1..).map(node).collect();
        voters(&nodes, NodeId(1)).into_iter().map(|id| id.0).collect()
    }

    #[test]
    fn the_number_of_voters_is_odd_and_grows_with_nodes_that_are_caught_up() {
        assert_eq!(plan("Av"), [1]);
        assert_eq!(plan("Av A"), [1]);
        assert_eq!(plan("Av A Ab"), [1]);
        assert_eq!(plan("Av A A"), [1, 2, 3]);
        assert_eq!(plan("Av Av Av A"), [1, 2, 3]);
        assert_eq!(plan("Av Av Av A A A A"), [1, 2, 3, 4, 5]);
    }

    #[test]
    fn dead_and_decommissioning_voters_are_replaced_and_never_just_dropped() {
        assert_eq!(plan("Av Av Avs A"), [1, 2, 3]);
        assert_eq!(plan("Av Av Avd A"), [1, 2, 4]);
        assert_eq!(plan("Av Av Avd"), [1, 2, 3]);
        assert_eq!(plan("Av Av- Av A"), [1, 3, 4]);
        assert_eq!(plan("Av Av Avd- Ab"), [1, 2, 3]);
        assert_eq!(plan("Av Avs Av Av Av-"), [1, 3, 4]);
        assert_eq!(plan("Av- Av Av A"), [1, 2, 3], "the leader hands over first");
    }

    #[test]
    fn votes_spread_over_zones() {
        assert_eq!(plan("Av Av Bv C"), [1, 3, 4]);
        assert_eq!(plan("Av Av Bv Cb"), [1, 2, 3]);
        assert_eq!(plan("Av Bv Cv A"), [1, 2, 3]);
    }
}
