//! The workload: requests of the upper layers to the nodes, including stale leaders.

use std::sync::Arc;

use cluster::driver::Event;
use cluster::keys::FIRST_DATA;
use cluster::snapshot::AppliedIndexes;
use cluster::{Applied, Lease, NodeId, ProposeError, Route, SplitAt, Term};
use storage::engine::{Engine as _, RangeId, Space, Span, WriteBatch};

use crate::host::Waiter;
use crate::ledger::{Command, CommandState, key};
use crate::report::Counter;
use crate::world::{Due, MS, Pid, Verdict, World};

/// Ranges that a run tries to split off at most.
const MAX_SPLITS: u64 = 5;

#[derive(Default)]
pub struct Load {
    /// Of all leases so far.
    pub terms: Vec<Term>,
    /// Nothing is written.
    pub is_quiet: bool,
    /// Somebody waits for commits: every range gets a command, often.
    pub is_probing: bool,
    splits: u64,
    /// The leaseholder that has been asked for a move of spans, until it replies.
    pub moves_spans: Option<Pid>,
    /// Commands that name a staged file.
    files: Vec<(u64, String)>,
}

impl World {
    pub fn work(&mut self) -> Verdict {
        let max = if self.load.is_probing || self.chance(30) { 4 * MS } else { 120 * MS };
        self.within(100..max, Due::Load);
        let awake: Vec<Pid> =
            self.processes().filter(|p| p.paused_until <= self.now).map(|p| p.pid).collect();
        let Some(anybody) = self.pick(&awake) else { return Ok(()) };
        let leases = |pid: &Pid| Some((*pid, self.hosts[&pid.node].process.as_ref()?.lease.clone()?));
        let mut holders: Vec<(Pid, Arc<Lease>)> = awake.iter().filter_map(leases).collect();
        if !self.chance(5) {
            holders.retain(|(_, lease)| !lease.is_over());
        }
        if self.chance(20) {
            self.checkpoint(anybody);
        }
        holders.into_iter().try_for_each(|(pid, lease)| self.work_under(pid, &lease, anybody))
    }

    fn work_under(&mut self, pid: Pid, lease: &Lease, anybody: Pid) -> Verdict {
        if self.process(pid).is_none() {
            return Ok(());
        }
        self.read(pid.node, lease)?;
        match self.random(0..100) {
            _ if self.load.is_quiet => Ok(()),
            0..65 => (0..self.random(1..3)).try_for_each(|_| self.propose(pid, lease.term(), false)),
            65..70 => {
                let old = self.pick(&self.load.terms.clone()).unwrap_or(lease.term());
                self.propose(pid, old, false)
            }
            70..72 => self.propose(pid, lease.term(), true),
            72..90 => self.take_timestamps(pid, lease),
            _ => {
                let applied_indexes = self.host(pid.node).applied_indexes();
                let commands = self.ledger.newest.values().copied().filter(|_| lease.is_valid()).collect();
                let waiter = Waiter::Reach(applied_indexes.clone(), commands);
                self.within(100..MS, Due::Post(anybody, Event::Reach { applied_indexes, waiter }));
                Ok(())
            }
        }
    }

    pub fn command(&mut self, route: Route, term: Term) -> (u64, WriteBatch) {
        let max = if self.chance(10) { 4000 } else { 200 };
        let bytes = (!self.chance(15)).then(|| self.random(0..max) as usize);
        self.ledger.propose(Command { route, term, proposed_at: self.now, fate: CommandState::Open }, bytes)
    }

    fn propose(&mut self, pid: Pid, term: Term, by_file: bool) -> Verdict {
        let Some(process) = self.process(pid) else { return Ok(()) };
        let routes: Vec<_> =
            process.driver.shared().ranges.all().values().map(|range| range.route()).collect();
        let Some(route) = self.pick(&routes) else { return Ok(()) };
        let (id, mut batch) = self.command(route, term);
        if by_file {
            let engine = &self.hosts[&pid.node].engine;
            let file = engine.stage(Space::Intent, &mut |file| file.add(&key(route.range, id), &[]));
            let file = file.expect("memory does not fail").expect("it has an entry");
            batch = WriteBatch::new();
            batch.load(Space::Intent, &file);
            self.load.files.push((id, file));
        }
        self.post(pid, Event::Propose { term, route, batch, waiter: Waiter::Command(id) })
    }

    pub fn on_command_reply(&mut self, pid: Pid, id: u64, reply: Result<Applied, ProposeError>) -> Verdict {
        let names_file = self.load.files.iter().any(|(of, _)| *of == id);
        let is_old = self.process(pid).and_then(|p| Some(p.driver.lease()?.term()))
            > Some(self.ledger.commands[id as usize].term);
        let (counter, verdict) = match reply {
            // The injected bug is for the followers to show.
            Ok(_) if names_file && self.injected.is_some() => return Ok(()),
            Err(ProposeError::LocalFiles) if names_file => {
                (Counter::FilesRejected, self.ledger.rejected(id, ProposeError::LocalFiles))
            }
            Ok(_) if names_file => return Err(format!("command {id} names a file, and is acknowledged")),
            Ok(applied) => (Counter::Commit, self.ledger.acknowledged(id, applied.index)),
            Err(ProposeError::Unknown) => (Counter::Unknown, Ok(())),
            Err(why) if is_old => (Counter::OldLeaseRejected, self.ledger.rejected(id, why)),
            Err(why) => (Counter::Rejected, self.ledger.rejected(id, why)),
        };
        self.count(counter);
        verdict
    }

    fn read(&mut self, node: NodeId, lease: &Lease) -> Verdict {
        if !lease.is_valid() {
            return Ok(());
        }
        self.count(Counter::LeaseRead);
        let engine = self.host(node).engine.snapshot();
        match self.ledger.newest.values().copied().find(|id| !self.ledger.holds(&engine, *id)) {
            Some(id) => Err(format!("I4: node {} reads under its lease and misses command {id}", node.0)),
            None => Ok(()),
        }
    }

    /// As `Leader::next_ts`: what was taken counts unless the lease is over.
    fn take_timestamps(&mut self, pid: Pid, lease: &Lease) -> Verdict {
        for _ in 0..self.random(1..8) {
            let next = self.process(pid).expect("it was just looked at").node.tso().try_next();
            let Some(ts) = next.ok().flatten().filter(|_| !lease.is_over()) else { break };
            self.ledger.timestamp(lease.term(), ts)?;
            self.count(Counter::Timestamp);
        }
        Ok(())
    }

    pub fn reached(&mut self, node: NodeId, applied_indexes: &AppliedIndexes, commands: &[u64]) -> Verdict {
        self.count(Counter::Reached);
        let (own, engine) = (self.host(node).applied_indexes(), self.host(node).engine.snapshot());
        let has = |range, index| own.iter().any(|(of, state)| *of == range && state.applied >= index);
        let has_applied_indexes = applied_indexes.iter().all(|(range, state)| has(*range, state.applied));
        match has_applied_indexes && commands.iter().all(|id| self.ledger.holds(&engine, *id)) {
            true => Ok(()),
            false => Err(format!("I14: node {} has reached {applied_indexes:?} and holds {own:?}", node.0)),
        }
    }

    pub fn split(&mut self) -> Verdict {
        let key = vec![3, self.random(0..256) as u8, self.load.splits as u8];
        let Some(leader) = self.leader().filter(|_| self.load.splits < MAX_SPLITS) else { return Ok(()) };
        let (pid, term) = (leader.pid, leader.lease.as_ref().expect("it leads").term());
        let route = leader.driver.shared().ranges.find(&key).expect("the ranges tile the keys").route();
        // Every other split takes a span from the middle of a range. No bound is used twice, so neither half is empty.
        let at = match self.load.splits % 2 {
            0 => SplitAt::Key(key),
            _ => SplitAt::Spans(Span { hi: [&key[..], &[1]].concat(), lo: key }.into()),
        };
        self.load.splits += 1;
        let child = RangeId(FIRST_DATA.0 + self.load.splits);
        let waiter = Waiter::Split { parent: route.range, version: route.version.unwrap_or(0), child };
        self.post(pid, Event::Split { term, route, at, child, waiter })
    }

    pub fn move_spans(&mut self) -> Verdict {
        // Splits use other bounds.
        let key = vec![3, self.random(0..256) as u8, u8::MAX];
        let Some(leader) = self.leader().filter(|leader| self.load.moves_spans != Some(leader.pid)) else {
            return Ok(());
        };
        let (pid, term) = (leader.pid, leader.lease.as_ref().expect("it leads").term());
        let ranges = &leader.driver.shared().ranges;
        let source = ranges.find(&key).expect("the ranges tile the keys");
        let mut targets = Vec::from_iter(ranges.all().range(FIRST_DATA..).map(|(_, range)| range.route()));
        targets.retain(|target| target.range != source.range);
        let Some(target) = self.pick(&targets) else { return Ok(()) };
        let spans = match source.spans.span_of(&key).filter(|_| source.spans.len() > 1 && self.chance(50)) {
            Some(whole) => whole.clone().into(),
            None => Span { hi: [&key[..], &[1]].concat(), lo: key }.into(),
        };
        self.load.moves_spans = Some(pid);
        let source = source.route();
        self.post(pid, Event::MoveSpans { term, source, target, spans, waiter: Waiter::MoveSpans })
    }
}
