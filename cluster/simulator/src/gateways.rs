//! The layer above, as far as it moves ranges: followers keep epochs, the leaseholder delegates ranges to them and reclaims
//! them, and gateways propose and read, also in epochs that are over.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::driver::Event;
use cluster::keys::FIRST_DATA;
use cluster::{Env as _, Lease, Leaseholder, Term};
use storage::engine::{Engine as _, RangeId};

use crate::host::Waiter;
use crate::ledger::CommandState;
use crate::report::{Counter, Times};
use crate::world::{Due, MS, Pid, Verdict, World};

/// Delegations that gateways remember, and propose under.
const MAX_REMEMBERED: usize = 8;

#[derive(Default)]
pub struct Gateways {
    /// In percent of the steps: a range is delegated, and each delegated one is recalled.
    pub delegates: u64,
    pub recalls: u64,
    /// The leaseholder that `delegated` belongs to.
    leader: Option<(Pid, Term)>,
    pub delegated: BTreeMap<RangeId, (Delegation, Stage)>,
    /// Those that have been accepted and not given back.
    accepted: Vec<Delegation>,
    /// The commands of gateways since their range was last reclaimed.
    commands: BTreeMap<RangeId, Vec<u64>>,
    count: u64,
    /// From the later of the two requests until the range is served.
    pub accept_times: Times,
    pub reclaim_times: Times,
}

#[derive(Clone)]
pub struct Delegation {
    number: u64,
    range: RangeId,
    version: u64,
    pub to: Pid,
    epoch: Arc<Lease>,
    requested_at: u64,
}

/// A stage that ends in `-ing` waits for a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Delegating,
    Delegated,
    Accepting,
    Accepted,
    Failed,
    GivingBack,
    GivenBack,
    Reclaiming,
}

impl Gateways {
    /// Whether the leaseholder of `term` has the range.
    pub fn is_at_leader(&self, term: Term, range: RangeId) -> bool {
        self.leader.is_none_or(|(_, of)| of != term) || !self.delegated.contains_key(&range)
    }

    fn stage(&self, of: &Delegation) -> Option<Stage> {
        self.delegated.get(&of.range).filter(|(it, _)| it.number == of.number).map(|(_, stage)| *stage)
    }
}

impl World {
    pub fn start_gateways(&mut self, delegates: u64, recalls: u64) {
        (self.gateways.delegates, self.gateways.recalls) = (delegates, recalls);
        self.after(0, Due::Gateways);
    }

    pub fn step_gateways(&mut self) -> Verdict {
        self.within(MS..40 * MS, Due::Gateways);
        let awake = self.processes().filter(|process| process.paused_until <= self.now);
        let awake = Vec::from_iter(awake.map(|process| process.pid));
        awake.iter().try_for_each(|pid| self.renew_epoch(*pid))?;
        let Some(leader) = self.leader().filter(|leader| awake.contains(&leader.pid)) else { return Ok(()) };
        let (pid, term) = (leader.pid, leader.lease.as_ref().expect("it leads").term());
        let needs_all = leader.driver.shared().needs_all_ranges();
        if self.gateways.leader.replace((pid, term)) != Some((pid, term)) {
            self.gateways.delegated.clear();
        }
        for range in Vec::from_iter(self.gateways.delegated.keys().copied()) {
            self.next_stage(range, needs_all)?;
        }
        // As in `txn`, a range that moves spans is not delegated.
        let may_delegate = !needs_all && self.load.moves_spans != Some(pid);
        match may_delegate && !self.load.is_quiet && self.chance(self.gateways.delegates) {
            true => self.delegate(pid),
            false => Ok(()),
        }
    }

    /// A renewal that takes no time makes the epoch last longest.
    fn renew_epoch(&mut self, pid: Pid) -> Verdict {
        let gives_up = self.now < self.storm_until && self.random(0..300) == 0;
        let Some(process) = self.process(pid) else { return Ok(()) };
        let Leaseholder::At(node, term) = process.driver.shared().liveness.leaseholder().borrow().clone()
        else {
            return Ok(());
        };
        let Some(epoch) = process.epoch.clone().filter(|epoch| !epoch.is_over() && epoch.term() == term)
        else {
            let epoch = Lease::epoch(term, process.clock.clone());
            process.epoch = Some(epoch.clone());
            self.count(Counter::Epoch);
            return self.post(pid, Event::BeginEpoch(epoch));
        };
        if gives_up {
            epoch.end();
            return self.post(pid, Event::EpochEnded);
        }
        let sent = process.clock.mono();
        let leader = self.hosts[&node].process.as_ref().filter(|leader| leader.paused_until <= self.now);
        // An only voter serves again at once after a crash, which its gateways learn of from their connections.
        let is_granting = |lease: &&Arc<Lease>| lease.term() == term && lease.remaining().is_some();
        if let Some(lease) = leader.and_then(|leader| leader.lease.as_ref()).filter(is_granting)
            && self.are_connected(node, pid.node)
        {
            epoch.renew(sent, lease.grant());
        }
        Ok(())
    }

    fn delegate(&mut self, leader: Pid) -> Verdict {
        let Some(shared) = self.process(leader).map(|leader| leader.driver.shared().clone()) else {
            return Ok(());
        };
        let is_here = |range: &RangeId| *range > FIRST_DATA && !self.gateways.delegated.contains_key(range);
        let ranges = Vec::from_iter(shared.ranges.all().into_keys().filter(is_here));
        let fit = self.processes().filter(|process| shared.can_lead(process.pid.node));
        let fit = fit.filter(|process| process.epoch.as_ref().is_some_and(|epoch| epoch.is_valid()));
        let fit = Vec::from_iter(fit.map(|process| process.pid));
        let Some((range, to)) = self.pick(&ranges).zip(self.pick(&fit)) else { return Ok(()) };
        let epoch = self.process(to).and_then(|process| process.epoch.clone()).expect("it is valid");
        self.gateways.count += 1;
        let version = shared.ranges.get(range).expect("it was just listed").version;
        let delegation =
            Delegation { number: self.gateways.count, range, version, to, epoch, requested_at: self.now };
        self.gateways.delegated.insert(range, (delegation, Stage::Delegating));
        self.request(range, Stage::Delegating)?;
        if self.chance(50) { self.request(range, Stage::Accepting) } else { Ok(()) }
    }

    fn next_stage(&mut self, range: RangeId, needs_all: bool) -> Verdict {
        let Some((delegation, stage)) = self.gateways.delegated.get(&range).cloned() else { return Ok(()) };
        let has_expired = self.process(delegation.to).is_none() || !delegation.epoch.is_valid();
        let is_impatient = self.now < self.storm_until && self.random(0..200) == 0;
        match stage {
            Stage::Reclaiming => Ok(()),
            Stage::GivenBack => self.request(range, Stage::Reclaiming),
            Stage::Accepted | Stage::GivingBack if has_expired || is_impatient => {
                self.count(Counter::ReclaimedByForce);
                self.request(range, Stage::Reclaiming)
            }
            _ if stage == Stage::Failed || has_expired || is_impatient => {
                self.request(range, Stage::GivingBack)?;
                self.request(range, Stage::Reclaiming)
            }
            Stage::Delegated => self.request(range, Stage::Accepting),
            Stage::Accepted if needs_all || self.chance(self.gateways.recalls) => {
                if needs_all {
                    self.count(Counter::RecalledForDriver);
                }
                self.request(range, Stage::GivingBack)
            }
            _ => Ok(()),
        }
    }

    /// Enters a stage that waits for a reply.
    pub fn request(&mut self, range: RangeId, stage: Stage) -> Verdict {
        let Some(entry) = self.gateways.delegated.get_mut(&range) else { return Ok(()) };
        (entry.0.requested_at, entry.1) = (self.now, stage);
        let (Delegation { to, epoch, version, .. }, waiter) =
            (entry.0.clone(), Waiter::Move(entry.0.clone(), stage));
        let (leader, term) = self.gateways.leader.expect("it has delegated the range");
        self.log_event(format_args!("range {} and node {}: {stage:?}", range.0, to.node.0));
        match stage {
            Stage::Delegating => self.post(leader, Event::Delegate { term, range, to: to.node, waiter }),
            Stage::Accepting => self.post(to, Event::Accept { epoch, range, version, after: 0, waiter }),
            Stage::GivingBack => {
                self.gateways.accepted.retain(|it| it.range != range || !Arc::ptr_eq(&it.epoch, &epoch));
                self.post(to, Event::GiveBack { epoch, range, waiter })
            }
            _ => self.post(leader, Event::Reclaim { term, range, waiter }),
        }
    }

    pub fn on_move_reply(&mut self, pid: Pid, delegation: Delegation, to: Stage, is_ok: bool) -> Verdict {
        let (range, took) = (delegation.range, self.now - delegation.requested_at);
        self.log_event(format_args!("range {} at node {}: {to:?} succeeds: {is_ok}", range.0, pid.node.0));
        let Some(stage) = self.gateways.stage(&delegation) else { return Ok(()) };
        let next = match (to, is_ok) {
            (Stage::Delegating, false) if stage == Stage::Accepting => Stage::Failed,
            _ if stage != to => return Ok(()),
            (Stage::Reclaiming, false) => return Ok(()),
            (_, false) => Stage::Failed,
            (Stage::Delegating, true) => Stage::Delegated,
            (Stage::GivingBack, true) => Stage::GivenBack,
            (Stage::Accepting, true) => {
                self.count(Counter::Accepted);
                self.gateways.accept_times.0.push(took);
                self.gateways.accepted.insert(0, delegation.clone());
                self.gateways.accepted.truncate(MAX_REMEMBERED);
                self.read_at_gateway(&delegation)?;
                Stage::Accepted
            }
            (_, true) => {
                self.count(Counter::Reclaimed);
                self.gateways.reclaim_times.0.push(took);
                self.gateways.delegated.remove(&range);
                return self.reclaimed(pid, range);
            }
        };
        if next == Stage::Failed {
            self.count(Counter::MoveFailed);
        }
        self.gateways.delegated.entry(range).and_modify(|(_, stage)| *stage = next);
        Ok(())
    }

    /// What gateways have left open is decided by what the leaseholder's engine holds.
    fn reclaimed(&mut self, leader: Pid, range: RangeId) -> Verdict {
        let engine = self.host(leader.node).engine.snapshot();
        for id in self.gateways.commands.remove(&range).unwrap_or_default() {
            match self.ledger.commands[id as usize].fate {
                CommandState::Rejected(_) | CommandState::Overtaken => {}
                _ if self.ledger.holds(&engine, id) => {}
                CommandState::Open => self.ledger.commands[id as usize].fate = CommandState::Overtaken,
                fate => {
                    return Err(format!("I8: range {} is reclaimed without command {id}: {fate:?}", range.0));
                }
            }
        }
        Ok(())
    }

    pub fn work_at_gateways(&mut self) -> Verdict {
        for delegation in self.gateways.accepted.clone() {
            let Delegation { range, to, ref epoch, .. } = delegation;
            let (now, stage) = (self.now, self.gateways.stage(&delegation));
            let process = self.process(to).filter(|process| process.paused_until <= now);
            let Some(route) =
                process.and_then(|it| it.driver.shared().ranges.get(range)).map(|it| it.route())
            else {
                continue;
            };
            if stage == Some(Stage::Accepted) {
                self.read_at_gateway(&delegation)?;
            }
            if self.load.is_quiet || !self.chance(if epoch.is_over() { 5 } else { 40 }) {
                continue;
            }
            let (id, batch) = self.command(route, epoch.term());
            if epoch.is_over()
                || stage.is_none() && self.gateways.leader.is_some_and(|it| it.1 == epoch.term())
            {
                self.ledger.commands[id as usize].fate = CommandState::Overtaken;
            }
            self.gateways.commands.entry(range).or_default().push(id);
            self.count(Counter::GatewayProposal);
            self.post(
                to,
                Event::ProposeInEpoch { epoch: epoch.clone(), route, batch, waiter: Waiter::Command(id) },
            )?;
        }
        Ok(())
    }

    fn read_at_gateway(&mut self, delegation: &Delegation) -> Verdict {
        let (node, range) = (delegation.to.node, delegation.range);
        let engine = self.host(node).engine.snapshot();
        match self.ledger.newest.get(&range) {
            Some(id) if delegation.epoch.is_valid() && !self.ledger.holds(&engine, *id) => Err(format!(
                "I8: node {} reads range {} in its epoch and misses command {id}",
                node.0, range.0
            )),
            _ => Ok(()),
        }
    }
}
