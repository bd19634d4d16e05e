//! Looks at the nodes from outside: their leases at one instant, their engines, and whether they have converged.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;

use cluster::descriptor::Role;
use cluster::keys::{self, FIRST_DATA, META};
use cluster::members::{Member, MemberState};
use cluster::{Descriptor, NodeId};
use storage::engine::{AnySnapshot, Engine as _, Iter as _, RangeId, ReadMode, Snapshot as _, Space, Span};

use crate::host::Process;
use crate::ledger::{id_of, is_descriptor, key};
use crate::report::Counter;
use crate::world::{Verdict, World};

const MAX_VOTERS: usize = 5;

pub(crate) fn scan(engine: &AnySnapshot, space: Space, span: &Span, mut each: impl FnMut(&[u8], &[u8])) {
    let mut iter = engine.iter(space, span, ReadMode::Block).expect("memory does not fail");
    let mut more = iter.seek_ge(&span.lo);
    while more.expect("memory does not fail") {
        each(iter.key(), iter.value());
        more = iter.next();
    }
}

/// The hash of all that a range holds besides its descriptor, and its markers.
fn contents(engine: &AnySnapshot, range: RangeId) -> (u32, Vec<u64>) {
    let (mut hash, mut markers, next) = (0, vec![], RangeId(range.0 + 1));
    let ours = Span { lo: key(range, 0), hi: key(next, 0) };
    let own = Span { lo: keys::range_local(range, 0), hi: keys::range_local(next, 0) };
    scan(engine, Space::Intent, &ours, |key, _| markers.push(id_of(key)));
    for span in [ours, own] {
        scan(engine, Space::Data, &span, |key, value| {
            if !is_descriptor(key) {
                hash = crc32c::crc32c_append(crc32c::crc32c_append(hash, key), value);
            }
        });
    }
    (hash.wrapping_add(markers.len() as u32), markers)
}

fn tiles(process: &Process) -> Verdict {
    // A node that has placed ranges may have a gap until its directory has caught up.
    let ranges = &process.driver.shared().ranges;
    if ranges.has_placed() { Ok(()) } else { tile(&ranges.all()) }
}

pub(crate) fn tile(ranges: &BTreeMap<RangeId, Arc<Descriptor>>) -> Verdict {
    let mut spans: Vec<&Span> =
        ranges.range(FIRST_DATA..).flat_map(|(_, range)| range.spans.iter()).collect();
    spans.sort_by_key(|span| &span.lo);
    let (Some(first), Some(last)) = (spans.first(), spans.last()) else { return Ok(()) };
    match first.lo == [3] && last.hi.is_empty() && spans.windows(2).all(|pair| pair[0].hi == pair[1].lo) {
        true => Ok(()),
        false => Err(format!("I5: the ranges do not tile the keys: {spans:?}")),
    }
}

fn sorted(mut nodes: Vec<NodeId>) -> Vec<NodeId> {
    nodes.sort_unstable();
    nodes
}

fn roles(range: &Descriptor) -> String {
    let letter = |role: Role| ["v", "l", "i", "o"][role as usize];
    range.replicas.iter().map(|replica| format!("{}{}", replica.node.0, letter(replica.role))).collect()
}

impl World {
    /// A lease becomes valid only by something that happens, so this sees every instant that counts.
    pub fn check_leases(&mut self) -> Verdict {
        let leases = self.processes().filter_map(|process| Some((process.pid.node, process.lease.as_ref()?)));
        let mut valid = leases.filter(|(_, lease)| lease.is_valid());
        let Some((node, lease)) = valid.next() else { return Ok(()) };
        if let Some((other, _)) = valid.next() {
            return Err(format!("I4: nodes {} and {} have valid leases", node.0, other.0));
        }
        drop(valid);
        let (term, floor) = (lease.term(), lease.floor());
        let is_stale =
            |p: &&Process| p.epoch.as_ref().is_some_and(|epoch| epoch.term() < term && epoch.is_valid());
        if let Some(gateway) = self.processes().find(is_stale) {
            return Err(format!(
                "I4: node {} has a valid epoch from before lease {}",
                gateway.pid.node.0, term.0
            ));
        }
        match self.ledger.floors.last_key_value() {
            Some(newest) if newest == (&term, &floor) => Ok(()),
            Some((newest, _)) if *newest >= term => {
                Err(format!("I4: lease {} of node {} is valid after lease {}", term.0, node.0, newest.0))
            }
            _ => {
                self.count(Counter::Lease);
                let engine = self.host(node).engine.snapshot();
                self.ledger.lease_began(term, floor, &engine)
            }
        }
    }

    /// Compares an engine with all that any engine has shown.
    pub fn audit(&mut self, node: NodeId) -> Verdict {
        let host = &self.hosts[&node];
        let Some(process) = host.process.as_ref().filter(|process| !process.is_importing) else {
            return Ok(());
        };
        let engine = host.engine.snapshot();
        let audited = host.applied_indexes().into_iter().try_for_each(|(range, state)| {
            let (hash, markers) = contents(&engine, range);
            let descriptor = Descriptor::load(&engine, range).expect("memory does not fail");
            let replicas = descriptor.as_ref().map(|it| format!("{} {:?}", it.conf_version, it.replicas));
            let hash = crc32c::crc32c_append(hash, replicas.unwrap_or_default().as_bytes());
            self.ledger.state(range, state.applied, hash, markers)?;
            descriptor.iter().try_for_each(|descriptor| self.ledger.spans(&engine, descriptor))
        });
        audited.and_then(|()| tiles(process)).map_err(|why| format!("node {}: {why}", node.0))?;
        self.count(Counter::Audit);
        self.audit_placed(node)
    }

    pub fn audit_all(&mut self) -> Verdict {
        self.hosts.keys().copied().collect::<Vec<_>>().into_iter().try_for_each(|node| self.audit(node))
    }

    /// Why not every range has acknowledged a command that was proposed after `since`, if so.
    pub fn lacks_commits(&self, since: u64) -> Option<String> {
        let Some(leader) = self.leader() else { return Some("nobody serves".to_owned()) };
        let born = self.ledger.splits.values().map(|(_, child)| *child);
        let mut ranges = leader.driver.shared().ranges.all().into_keys().chain(born);
        let newest = |range| self.ledger.newest.get(&range).map(|id| &self.ledger.commands[*id as usize]);
        let silent = ranges.find(|range| newest(*range).is_none_or(|command| command.proposed_at < since))?;
        Some(format!("range {} commits nothing", silent.0))
    }

    /// A range that has acknowledged commands, but none that was proposed after `since`.
    pub fn silent_range(&self, since: u64) -> Option<RangeId> {
        let mut newest = self.ledger.newest.iter();
        newest
            .find(|(_, id)| self.ledger.commands[**id as usize].proposed_at < since)
            .map(|(range, _)| *range)
    }

    /// Why the members and their votes are not as they should be in the end, if so.
    pub fn lacks_placement(&self) -> Option<String> {
        let Some(leader) = self.leader() else { return Some("nobody serves".to_owned()) };
        let (members, ranges) =
            (leader.driver.shared().members.present(), leader.driver.shared().ranges.global());
        let is_leaving = |member: &Member| !member.state.stays() || self.is_gone(member.id);
        if members.len() < self.operator.nodes || members.iter().any(is_leaving) {
            return Some("nodes are still joining or leaving".to_owned());
        }
        let all: Vec<NodeId> = members.iter().map(|member| member.id).collect();
        let voters = sorted(ranges[&META].voters());
        for range in ranges.values() {
            let replicas = sorted(range.nodes(&[Role::Voter, Role::Learner]));
            if replicas != all || range.replicas.len() != all.len() || sorted(range.voters()) != voters {
                return Some(format!("range {} has the replicas {}", range.range.0, roles(range)));
            }
        }
        let is_up = |node: &&NodeId| self.hosts.get(node).is_some_and(|host| host.process.is_some());
        let (live, live_voters) = (all.iter().filter(is_up).count(), voters.iter().filter(is_up).count());
        let is_unsettled =
            |p: &&Process| all.contains(&p.pid.node) && !p.driver.shared().is_settled(p.pid.node);
        if let Some(process) = self.processes().find(is_unsettled) {
            return Some(format!("node {} is not ready", process.pid.node.0));
        }
        let wanted = (live - (1 - live % 2)).min(MAX_VOTERS);
        let is_right =
            voters.len() % 2 == 1 && voters.len() >= wanted && live_voters == voters.len().min(live);
        let zones = |nodes: &[NodeId]| -> BTreeSet<String> {
            let of = members.iter().filter(|member| nodes.contains(&member.id) && is_up(&&member.id));
            of.map(|member| member.profile.locality.zone.clone()).collect()
        };
        let is_spread = zones(&voters).len() >= zones(&all).len().min(live_voters);
        let is_led_well = members.iter().any(|m| m.id == leader.pid.node && m.state == MemberState::Active)
            || members
                .iter()
                .all(|m| m.state != MemberState::Active || !voters.contains(&m.id) || !is_up(&&m.id));
        (!is_right || !is_spread || !is_led_well).then(|| format!("the voters are {}", roles(&ranges[&META])))
    }

    /// Which member has applied less than its leader, if any.
    pub fn lacks_convergence(&self) -> Option<String> {
        let Some(leader) = self.leader() else { return Some("nobody serves".to_owned()) };
        let (members, applied) = (leader.driver.shared().members.present(), leader.driver.applied());
        let mut others = self.processes().filter(|other| members.iter().any(|m| m.id == other.pid.node));
        others.find(|other| other.driver.applied() != applied).map(|p| format!("node {} lags", p.pid.node.0))
    }

    /// For the message of a failure.
    pub fn picture(&self) -> String {
        let mut text = String::new();
        for process in self.processes() {
            let (shared, leads) = (process.driver.shared(), process.driver.leads());
            let state = shared.members.get(process.pid.node).map(|member| member.state);
            let leaseholder = shared.liveness.leaseholder().borrow().clone();
            let _ = write!(
                text,
                "node {} {state:?} {leaseholder:?} {:?}:",
                process.pid.node.0, process.iteration
            );
            for (range, applied) in process.driver.applied() {
                let led = if leads.iter().any(|(led, _)| *led == range) { "*" } else { "" };
                let replicas = shared.ranges.get(range).map(|range| roles(&range)).unwrap_or_default();
                let _ = write!(text, " r{}{led}@{applied} {replicas}", range.0);
            }
            text.push('\n');
        }
        text
    }
}
