//! Membership changes: what an operator requests, and what the leader's timers make of it (`cluster::net`).

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::descriptor::Role::{Incoming, Outgoing, Voter};
use cluster::driver::Event;
use cluster::keys::META;
use cluster::members::{Member, MemberState};
use cluster::{Descriptor, NodeId, Term};
use storage::engine::{RangeId, WriteBatch};

use crate::host::{Ending, Waiter};
use crate::report::Counter;
use crate::world::{Due, MS, Pid, Verdict, World};

pub const MIN_NODES: usize = 3;
pub const MAX_NODES: usize = 7;

pub struct Operator {
    /// Nodes join while fewer stay.
    pub nodes: usize,
    has_zones: bool,
    /// Nodes that join get the region that `region_of` names.
    pub has_regions: bool,
    /// Members change one at a time under each lease.
    changing: Vec<(Pid, Term)>,
    /// A voter that is gone permanently, until it has lost its vote.
    dead_voter: Option<NodeId>,
    /// A member that is to be decommissioned, once its replacement has joined.
    pub leaver: Option<NodeId>,
}

/// One of three regions. The first node has no locality, so the name of its region is empty.
pub fn region_of(node: NodeId) -> &'static str {
    ["us", "", "eu"][node.0 as usize % 3]
}

impl Operator {
    pub fn new(nodes: usize, has_zones: bool) -> Operator {
        Operator { nodes, has_zones, has_regions: false, changing: vec![], dead_voter: None, leaver: None }
    }
}

impl World {
    pub fn run_timers(&mut self) -> Verdict {
        self.after(100 * MS, Due::Timers);
        self.give_up_installs()?;
        self.update_reachable();
        let Some(leader) = self.leader().filter(|leader| leader.paused_until <= self.now) else {
            return Ok(());
        };
        let (pid, shared) = (leader.pid, leader.driver.shared().clone());
        let (members, ranges) = (shared.members.all(), shared.ranges.all());
        members.values().try_for_each(|member| self.follow_record(member))?;
        let voters = ranges[&META].voters();
        if self.operator.dead_voter.take_if(|dead| !voters.contains(dead)).is_some() {
            self.count(Counter::DeadVoterReplaced);
        }
        self.take_next_step(&members, &ranges)?;
        match members[&pid.node].state {
            MemberState::Active => Ok(()),
            _ => self.post(pid, Event::HandOver),
        }
    }

    /// Removes who has left, writes the dead off, and lets nodes join.
    fn take_next_step(
        &mut self,
        members: &BTreeMap<NodeId, Member>,
        ranges: &BTreeMap<RangeId, Arc<Descriptor>>,
    ) -> Verdict {
        let voters = ranges[&META].voters();
        let has_left = |member: &&Member| {
            member.state == MemberState::Decommissioning && ranges.values().all(|r| !r.has_replica(member.id))
        };
        let leaves = |node| self.operator.leaver == Some(node);
        let staying =
            members.values().filter(|m| m.state.stays() && !self.is_gone(m.id) && !leaves(m.id)).count();
        // While a dead node is a member the voters do not become fewer, which may hold up a decommissioning.
        let is_written_off = |member: &&Member| {
            let is_due = self.storm_until <= self.now && self.operator.dead_voter.is_none();
            let is_replaced = leaves(member.id) && staying >= self.operator.nodes;
            member.state.stays() && (is_replaced || is_due && self.is_gone(member.id) && staying >= MIN_NODES)
        };
        if let Some(member) = members.values().find(has_left) {
            self.store(Counter::Removal, Member { state: MemberState::Removed, ..member.clone() })?;
        } else if let Some(member) = members.values().find(is_written_off) {
            self.store(
                Counter::Decommission,
                Member { state: MemberState::Decommissioning, ..member.clone() },
            )?;
        } else if staying < self.operator.nodes.max(self.operator.dead_voter.map_or(0, |_| voters.len())) {
            let mut member = Member::new(NodeId(members.len() as u64 + 1));
            if self.operator.has_zones {
                member.profile.locality.zone = self.random(0..3).to_string();
            }
            if self.operator.has_regions {
                member.profile.locality.region = region_of(member.id).to_owned();
            }
            self.store(Counter::Join, member)?;
        }
        Ok(())
    }

    /// A node that has joined starts; one that is removed learns of it sooner or later.
    fn follow_record(&mut self, member: &Member) -> Verdict {
        let Some(host) = self.hosts.get(&member.id) else {
            self.add_host(member.id);
            return Ok(());
        };
        if member.state == MemberState::Removed && host.down_until != u64::MAX && self.chance(5) {
            return self.end(member.id, Ending::Kill, u64::MAX);
        }
        Ok(())
    }

    fn store(&mut self, change: Counter, member: Member) -> Verdict {
        let Some(leader) = self.leader() else { return Ok(()) };
        let (pid, term) = (leader.pid, leader.lease.as_ref().expect("it leads").term());
        if self.operator.changing.contains(&(pid, term)) {
            return Ok(());
        }
        self.log_event(format_args!("node {} is to be {}", member.id.0, member.state.name()));
        self.operator.changing.push((pid, term));
        let mut batch = WriteBatch::new();
        member.put(&mut batch);
        // All simulated nodes are of this release.
        cluster::members::put_format(&mut batch, cluster::Format::CURRENT);
        self.post(pid, Event::Propose { term, route: META.into(), batch, waiter: Waiter::Member(change) })
    }

    /// A loop replies in the order of its leases.
    pub fn on_member_reply(&mut self, pid: Pid, change: Counter, is_stored: bool) {
        if let Some(oldest) = self.operator.changing.iter().position(|(of, _)| *of == pid) {
            self.operator.changing.remove(oldest);
        }
        if is_stored {
            self.count(change);
        }
    }

    pub fn is_gone(&self, node: NodeId) -> bool {
        self.hosts.get(&node).is_some_and(|host| host.down_until == u64::MAX)
    }

    /// Drains or decommissions a member, or takes that back, by the rules of the real requests.
    pub fn change_member(&mut self) -> Verdict {
        let Some(leader) = self.leader() else { return Ok(()) };
        let shared = leader.driver.shared().clone();
        let (mut others, voters) = (shared.members.present(), shared.ranges.all()[&META].voters());
        let gone = others.iter().position(|member| self.is_gone(member.id) && member.state.stays());
        let anybody = self.random(0..others.len() as u64) as usize;
        let member =
            others.swap_remove(gone.filter(|_| self.operator.dead_voter.is_none()).unwrap_or(anybody));
        others.retain(|other| other.state.stays() && !self.is_gone(other.id));
        let could_lead = others.iter().any(|o| o.state == MemberState::Active && voters.contains(&o.id));
        let (change, state) = match member.state {
            _ if self.operator.dead_voter == Some(member.id) => return Ok(()),
            MemberState::Active if could_lead && !self.is_gone(member.id) && self.chance(50) => {
                (Counter::Drain, MemberState::Draining)
            }
            state if state.stays() && others.len() >= MIN_NODES && !self.chance(20) => {
                (Counter::Decommission, MemberState::Decommissioning)
            }
            _ if self.is_gone(member.id) || others.len() >= MAX_NODES => return Ok(()),
            _ => (Counter::Recommission, MemberState::Active),
        };
        self.store(change, Member { state, ..member })
    }

    /// Whether the others can go on without any one node: no view of any range has fewer than three voters, and no
    /// member is gone already.
    pub fn can_spare_one(&self) -> bool {
        let Some(newest) = self.processes().max_by_key(|process| process.driver.applied().first().copied())
        else {
            return false;
        };
        let shared = newest.driver.shared();
        let is_whole = shared.members.present().iter().all(|member| !self.is_gone(member.id));
        let is_wide = |range: &Arc<Descriptor>| {
            [Incoming, Outgoing].into_iter().all(|role| range.nodes(&[Voter, role]).len() >= MIN_NODES)
        };
        is_whole && shared.ranges.get(META).is_some() && shared.ranges.all().values().all(is_wide)
    }

    /// A voter dies permanently, and a spare node is there or joins.
    pub fn lose_voter(&mut self) -> Verdict {
        let Some(leader) = self.leader().filter(|_| self.can_spare_one()) else { return Ok(()) };
        let voters = leader.driver.shared().ranges.all()[&META].voters();
        let node = self.pick(&voters).expect("there are three");
        self.operator.dead_voter = Some(node);
        self.end(node, Ending::PowerCut, u64::MAX)
    }
}
