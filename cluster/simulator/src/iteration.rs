//! The threads of a process, as `cluster::Node` has them: the loop, which waits for its disk, and the liveness beside it.

use std::time::Duration;

use cluster::driver::{Event, Step};
use cluster::limits::{ENGINE_FULL_PAUSE, TICK};
use cluster::node::Ticket;
use cluster::{Applied, Env as _, Error, ProposeError};

use crate::host::{Ending, Waiter};
use crate::processors::Work;
use crate::report::Counter;
use crate::world::{Due, MS, Pid, Verdict, World};

impl World {
    /// Both timers of a process.
    pub fn tick(&mut self, pid: Pid) -> Verdict {
        let now = self.now;
        let Some(process) = self.process(pid) else { return Ok(()) };
        if process.paused_until <= now {
            process.driver.shared().liveness.tick();
            process.quiet_ticks += 1;
            let is_idle = process.iteration.is_none();
            if is_idle
                && process.quiet_ticks == 2
                && let Err(error) = process.driver.seal()
            {
                return self.fail(pid.node, &error);
            }
            if !process.mailbox.iter().any(|event| matches!(event, Event::Tick)) {
                self.post(pid, Event::Tick)?;
            }
            self.transmit(pid);
        }
        let micros = TICK.as_micros() as u64 * 1000 / self.host(pid.node).rate;
        self.within(micros..micros + MS, Due::Tick(pid));
        Ok(())
    }

    pub fn post(&mut self, pid: Pid, event: Event<Waiter>) -> Verdict {
        let (now, is_busy) = (self.now, self.processors.busy_for(pid.node, self.now) > 0);
        let Some(process) = self.process(pid) else { return Ok(()) };
        process.mailbox.push(event);
        if process.iteration.is_some() || process.paused_until > now || is_busy {
            return Ok(());
        }
        self.resume(pid)
    }

    /// Wakes an idle loop if tasks have posted something.
    pub(crate) fn wake_loop(&mut self, pid: Pid) -> Verdict {
        match self.process(pid).is_some_and(|process| process.iteration.is_none()) {
            true => self.resume(pid),
            false => Ok(()),
        }
    }

    /// The loop goes on until it has to wait.
    pub fn resume(&mut self, pid: Pid) -> Verdict {
        let (now, stalled_until) = (self.now, self.host(pid.node).stalled_until);
        let busy_until = now + self.processors.busy_for(pid.node, now);
        let Some(process) = self.process(pid) else { return Ok(()) };
        let is_syncing = process.iteration == Some(Step::Appended);
        let until = process.paused_until.max(busy_until).max(if is_syncing { stalled_until } else { 0 });
        if until > now {
            // The fault may be ended early.
            self.after((until - now).min(20 * MS), Due::Resume(pid));
            return Ok(());
        }
        while self.begin_iteration(pid) {
            if let Some(micros) = self.advance(pid)? {
                self.after(micros, Due::Resume(pid));
                break;
            }
        }
        Ok(())
    }

    /// Unless the loop is in one; `false`: there is nothing to do.
    fn begin_iteration(&mut self, pid: Pid) -> bool {
        let Some(process) = self.process(pid) else { return false };
        if process.iteration.is_some() {
            return true;
        }
        process.mailbox.extend(process.node.take_events().into_iter().map(of_task));
        if process.mailbox.is_empty() {
            return false;
        }
        process.driver.shared().liveness.iterations(Some(process.clock.mono()));
        process.iteration = Some(Step::Idle);
        process.mailbox.sort_by_key(|event| matches!(event, Event::Tick));
        let installs = process.mailbox.iter().any(|event| matches!(event, Event::Install { .. }));
        process.mailbox.drain(..).for_each(|event| process.driver.step(event));
        if installs {
            self.threaten_install(pid.node);
        }
        true
    }

    /// One step of the driver; returns how long the loop waits after it.
    fn advance(&mut self, pid: Pid) -> Verdict<Option<u64>> {
        let process = self.process(pid).expect("an iteration has begun");
        let step = process.driver.advance();
        let (liveness, mono) = (&process.driver.shared().liveness, process.clock.mono());
        match step {
            Ok(Step::Idle) => liveness.iterations(None),
            Ok(Step::Appended) => liveness.waits_for_disk(Some(mono)),
            Ok(Step::Applied) => liveness.waits_for_disk(None),
            Ok(Step::Synced | Step::Rejected) => {}
            Err(Error::Storage(storage::Error::DiskFull { .. })) => {
                liveness.waits_for_disk(Some(Duration::ZERO));
                self.observe(pid)?;
                return Ok(Some(ENGINE_FULL_PAUSE.as_micros() as u64));
            }
            Err(error) => return self.fail(pid.node, &error).map(|()| None),
        }
        let step = step.expect("errors have returned");
        process.iteration = Some(step).filter(|step| *step != Step::Idle);
        if step == Step::Idle && process.driver.take_checkpoint_request() {
            self.checkpoint(pid);
        }
        self.observe(pid)?;
        if self.host(pid.node).vfs.crashed() {
            return self.end(pid.node, Ending::PowerCut, 50 * MS).map(|()| None);
        }
        self.after_step(pid, step)
    }

    fn after_step(&mut self, pid: Pid, step: Step) -> Verdict<Option<u64>> {
        if step != Step::Idle {
            self.trace(&[pid.node.0, step as u64]);
        }
        match step {
            Step::Appended => {
                let process = self.process(pid).expect("it has just appended");
                process.quiet_ticks = 0;
                let leads = process.driver.leads();
                self.ledger.leads(pid.node, &leads)?;
                self.processors.charge(pid.node, Work::Sync, 1);
                let micros = self.host(pid.node).sync_micros;
                Ok(Some(self.random(micros / 2..micros * 3 / 2)))
            }
            Step::Rejected => {
                self.log_event(format_args!("node {}: its log is full", pid.node.0));
                self.count(Counter::AppendRejected);
                self.checkpoint(pid);
                Ok(None)
            }
            Step::Applied if self.now < self.storm_until && self.random(0..1000) == 0 => {
                self.log_event(format_args!("node {}: its loop stalls", pid.node.0));
                self.count(Counter::LoopStall);
                Ok(Some(self.random(50 * MS..1500 * MS)))
            }
            Step::Applied if self.chance(10) => Ok(Some(self.random(20..500))),
            Step::Applied | Step::Synced | Step::Idle => Ok(None),
        }
    }

    pub fn checkpoint(&mut self, pid: Pid) {
        if !self.host(pid.node).can_checkpoint() || self.now < self.host(pid.node).stalled_until {
            return;
        }
        let durable = self.host(pid.node).checkpoint();
        self.count(Counter::Checkpoint);
        self.within(100..50 * MS, Due::Post(pid, Event::Durable(durable)));
    }

    /// Takes all that has come out of the driver.
    pub fn observe(&mut self, pid: Pid) -> Verdict {
        let Some(process) = self.process(pid) else { return Ok(()) };
        let applied = std::mem::take(&mut *process.upwards.applied.lock());
        let replies = process.driver.take_replies();
        let is_new =
            |lease: &&_| process.lease.as_ref().is_none_or(|old| !std::sync::Arc::ptr_eq(old, lease));
        if let Some(lease) = process.driver.lease().filter(is_new).cloned() {
            self.load.terms.push(lease.term());
            self.log_event(format_args!("node {} has the {lease:?}", pid.node.0));
            self.process(pid).expect("the process is running").lease = Some(lease);
        }
        self.check_leases()?;
        for (range, index, batch) in applied {
            self.processors.charge(pid.node, Work::Key, batch.len() as u64);
            self.ledger.applied(range, index, &batch).map_err(|why| format!("node {}: {why}", pid.node.0))?;
        }
        replies.into_iter().try_for_each(|(waiter, reply)| self.on_reply(pid, waiter, reply))?;
        self.transmit(pid);
        Ok(())
    }

    fn on_reply(&mut self, pid: Pid, waiter: Waiter, reply: Result<Applied, ProposeError>) -> Verdict {
        self.trace(&[pid.node.0, reply.map_or(0, |applied| applied.index)]);
        match (waiter, reply) {
            (Waiter::Task(ticket), _) => self.process(pid).expect("it has replied").node.reply(ticket, reply),
            (Waiter::Command(id), _) => return self.on_command_reply(pid, id, reply),
            (Waiter::Member(change), _) => self.on_member_reply(pid, change, reply.is_ok()),
            (Waiter::Install { from }, _) => return self.installed(from, pid, reply.is_ok()),
            (Waiter::Split { parent, version, child }, Ok(applied)) => {
                self.log_event(format_args!("range {} splits off range {}", parent.0, child.0));
                self.ledger.split(parent, version, child, applied.index);
                self.count(Counter::Split);
            }
            (Waiter::MoveSpans, _) => {
                self.load.moves_spans.take_if(|moving| *moving == pid);
                reply.into_iter().for_each(|_| self.count(Counter::SpanMove));
            }
            (Waiter::Reach(applied_indexes, commands), Ok(_)) => {
                return self.reached(pid.node, &applied_indexes, &commands);
            }
            (Waiter::Split { .. } | Waiter::Reach(..), Err(_)) => {}
        }
        Ok(())
    }
}

/// An event that the layer above has posted to its node.
fn of_task(event: Event<Ticket>) -> Event<Waiter> {
    use Event::*;
    let task = Waiter::Task;
    match event {
        Propose { term, route, batch, waiter } => Propose { term, route, batch, waiter: task(waiter) },
        Split { term, route, at, child, waiter } => Split { term, route, at, child, waiter: task(waiter) },
        MoveSpans { term, source, target, spans, waiter } => {
            MoveSpans { term, source, target, spans, waiter: task(waiter) }
        }
        Delegate { term, range, to, waiter } => Delegate { term, range, to, waiter: task(waiter) },
        Reclaim { term, range, waiter } => Reclaim { term, range, waiter: task(waiter) },
        Accept { epoch, range, version, after, waiter } => {
            Accept { epoch, range, version, after, waiter: task(waiter) }
        }
        Change { term, route, change, waiter } => Change { term, route, change, waiter: task(waiter) },
        Recovered { term, range, undecided } => Recovered { term, range, undecided },
        Committed { range, state } => Committed { range, state },
        Fetched { range, is_installed } => Fetched { range, is_installed },
        GiveBack { epoch, range, waiter } => GiveBack { epoch, range, waiter: task(waiter) },
        ProposeInEpoch { epoch, route, batch, waiter } => {
            ProposeInEpoch { epoch, route, batch, waiter: task(waiter) }
        }
        Reach { applied_indexes, waiter } => Reach { applied_indexes, waiter: task(waiter) },
        Install { applied_indexes, waiter } => Install { applied_indexes, waiter: task(waiter) },
        BeginEpoch(epoch) => BeginEpoch(epoch),
        EpochEnded => EpochEnded,
        RaiseTsoLimit => RaiseTsoLimit,
        Durable(ranges) => Durable(ranges),
        Tick => Tick,
        Frames(from, frames) => Frames(from, frames),
        HandOver => HandOver,
        SnapshotSent { to, installed } => SnapshotSent { to, installed },
    }
}
