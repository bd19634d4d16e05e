//! Faults that leave a healthy majority, and that last for longer than this majority may pause.
//!
//! A storm checks that nothing goes wrong, but its faults overlap so much that little progress can be demanded. An [`Affliction`]
//! tells who is healthy, so that a scenario can demand progress throughout.

use std::collections::BTreeSet;
use std::fmt;

use cluster::descriptor::Role;
use cluster::keys::META;
use cluster::{Descriptor, NodeId};
use rand::seq::SliceRandom;

use crate::host::Ending;
use crate::report::Counter;
use crate::world::{MS, SECOND, Verdict, World};

/// Work that needs no lost range pauses for this long at most.
pub const PROGRESS_BOUND: u64 = 5 * SECOND;
/// A new leader begins at the stored limit, which is 2 s ahead of a clock that may itself be a little ahead.
const MAX_TIMESTAMP_LEAD: u64 = 4 * SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ailment {
    /// The wall clock jumps ahead or back. Sometimes the node restarts with it.
    Clock,
    HungDisk,
    FullDisk,
    Dead,
    /// All links of the node are cut, in one direction or in both.
    Isolated,
    /// Some links between nodes that are otherwise healthy are cut.
    CutLinks,
}

impl Ailment {
    pub const ALL: [Ailment; 6] = [
        Ailment::Clock,
        Ailment::HungDisk,
        Ailment::FullDisk,
        Ailment::Dead,
        Ailment::Isolated,
        Ailment::CutLinks,
    ];
}

/// The ailments that have begun at one moment.
#[derive(Clone, Debug, Default)]
pub struct Affliction {
    pub sick: Vec<(NodeId, Ailment)>,
    /// Nothing passes from the first node to the second.
    pub cut: BTreeSet<(NodeId, NodeId)>,
}

impl Affliction {
    pub fn ailments(&self) -> impl Iterator<Item = Ailment> {
        let links = (!self.cut.is_empty()).then_some(Ailment::CutLinks);
        self.sick.iter().map(|(_, ailment)| *ailment).chain(links)
    }

    pub fn is_sick(&self, node: NodeId) -> bool {
        self.sick.iter().any(|(sick, _)| *sick == node)
    }

    /// Whether a node is not sick, and reaches all others that are not. At least one voter is healthy.
    pub fn is_healthy(&self, node: NodeId) -> bool {
        !self.is_sick(node) && self.cut.iter().all(|(from, to)| *from != node && *to != node)
    }

    /// Whether no voter of a range reaches a majority of its voters that are not sick.
    pub fn loses(&self, range: &Descriptor) -> bool {
        let reaches = |a: NodeId, b: NodeId| {
            !self.is_sick(a) && !self.is_sick(b) && !self.cut.contains(&(a, b)) && !self.cut.contains(&(b, a))
        };
        let halves = [Role::Incoming, Role::Outgoing].map(|role| range.nodes(&[Role::Voter, role]));
        let can_lead = |node: NodeId| {
            halves.iter().all(|half| half.iter().filter(|it| reaches(node, **it)).count() > half.len() / 2)
        };
        !range.voters().into_iter().any(can_lead)
    }
}

impl fmt::Display for Affliction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sick = self.sick.iter().map(|(node, ailment)| format!("{ailment:?} at node {}", node.0));
        let cut = self.cut.iter().map(|(from, to)| format!("no link {}>{}", from.0, to.0));
        write!(f, "[{}]", Vec::from_iter(sick.chain(cut)).join(", "))
    }
}

impl World {
    /// Begins ailments of these kinds, as many at most as the voters tolerate failures. The first one strikes `first`, or else a
    /// random node, often the leader. `heal` must follow after `lasts`.
    pub fn afflict(&mut self, kinds: &[Ailment], first: Option<NodeId>, lasts: u64) -> Verdict<Affliction> {
        let leader = self.leader().ok_or("nobody serves in a calm")?;
        let (voters, leader) = (leader.node.ranges().all()[&META].voters(), leader.pid.node);
        let mut others = self.nodes();
        others.shuffle(&mut self.rng);
        let first = first.or(self.chance(30).then_some(leader));
        others.sort_by_key(|node| Some(*node) == first);

        let (mut affliction, mut cuts_links) = (Affliction::default(), false);
        let count = if self.chance(30) { (voters.len() - 1) / 2 } else { 1 };
        for _ in 0..count {
            match self.pick(kinds).expect("there are some") {
                Ailment::CutLinks => cuts_links = true,
                ailment => affliction.sick.push((others.pop().expect("a majority is left"), ailment)),
            }
        }
        if cuts_links {
            let hub = others.iter().position(|node| voters.contains(node)).expect("a majority is left");
            others.remove(hub);
            affliction.cut = self.choose_links(&others);
            self.cut(lasts, |from, to| affliction.cut.contains(&(from, to)));
            self.count(Counter::LinkCut);
        }
        self.log_event(format_args!("{affliction} for {} ms", lasts / MS));
        affliction.sick.iter().try_for_each(|(node, ailment)| self.sicken(*node, *ailment, lasts))?;
        Ok(affliction)
    }

    /// Chooses links between two groups of these nodes. Within a group all reach each other, so a connected majority remains.
    fn choose_links(&mut self, nodes: &[NodeId]) -> BTreeSet<(NodeId, NodeId)> {
        let (near, far) = nodes.split_at(self.random(1..nodes.len() as u64) as usize);
        let mut links = BTreeSet::new();
        for (a, b) in far.iter().rev().flat_map(|a| near.iter().map(move |b| (*a, *b))) {
            if links.is_empty() || self.chance(70) {
                let both = [(a, b), (b, a)];
                match self.chance(70) {
                    true => links.extend(both),
                    false => links.extend(self.pick(&both)),
                }
            }
        }
        links
    }

    fn sicken(&mut self, node: NodeId, ailment: Ailment, lasts: u64) -> Verdict {
        match ailment {
            Ailment::Clock => {
                self.jump_clock(node);
                if self.chance(20) {
                    return self.end(node, Ending::Kill, 100 * MS);
                }
            }
            Ailment::HungDisk => self.stall_disk(node, lasts),
            Ailment::FullDisk => self.fill_disk(node, lasts),
            Ailment::Dead => return self.end(node, Ending::PowerCut, lasts),
            Ailment::Isolated => {
                let directions = self.pick(&[(true, true), (true, false), (false, true)]);
                let (is_mute, is_deaf) = directions.expect("there are some");
                self.cut(lasts, |from, to| is_mute && from == node || is_deaf && to == node);
            }
            Ailment::CutLinks => unreachable!("links have no node"),
        }
        Ok(())
    }

    /// Checks the newest timestamp against the true time. A majority of the clocks must have been right throughout the run, and
    /// somebody must keep taking timestamps.
    pub fn check_timestamps(&self) -> Verdict {
        let issued = self.processes().map(|process| process.node.tso().current());
        let Some(newest) = issued.max().filter(|_| self.leader().is_some()) else { return Ok(()) };
        let (millis, now) = (newest.millis(), self.wall_millis());
        if millis > now + MAX_TIMESTAMP_LEAD / MS {
            return Err(format!("I8: timestamps are {} ms ahead of the majority's time", millis - now));
        }
        if millis + (PROGRESS_BOUND + SECOND) / MS < now {
            return Err(format!("I8: timestamps are {} ms behind the majority's time", now - millis));
        }
        Ok(())
    }
}
