//! One run: true time, what is due when, and the parts that it is handed to.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::ops::Range;
use std::task::Waker;

use cluster::NodeId;
use cluster::driver::{Event, InjectedBug};
use futures::channel::oneshot;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use storage::log::LogOptions;

use crate::availability::Availability;
use crate::channels::{Channels, Direction};
use crate::clock::START_MILLIS;
use crate::faults::Fault;
use crate::host::{Host, LOG, Process, Waiter};
use crate::ledger::Ledger;
use crate::load::Load;
use crate::net::{Net, Packet};
use crate::operator::Operator;
use crate::processors::Processors;
use crate::report::{Counter, Report};
use crate::tasks::Program;
use crate::transfer::Transfer;

/// True time is counted in microseconds.
pub const MS: u64 = 1000;
pub const SECOND: u64 = 1000 * MS;

/// `Err` reports which invariant was violated.
pub type Verdict<T = ()> = Result<T, String>;

/// One process of a node: what is due for it is void when that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pid {
    pub node: NodeId,
    pub start: u64,
}

pub enum Due {
    Start(NodeId),
    Tick(Pid),
    /// The loop has waited for long enough.
    Resume(Pid),
    Post(Pid, Event<Waiter>),
    Arrive(Packet),
    Transfer(Box<Transfer>),
    Fetch(Pid, Box<cluster::remote::Fetch>),
    /// A sleep of a task is over.
    Alarm(oneshot::Sender<()>),
    Wake(Waker),
    Deliver(Direction),
    RoundEnds(NodeId),
    Load,
    Epochs,
    Timers,
    Fault(Fault),
}

pub struct World {
    pub injected: Option<InjectedBug>,
    pub now: u64,
    pub rng: StdRng,
    pub hosts: BTreeMap<NodeId, Host>,
    /// Of the processes that start from now on.
    pub log: LogOptions,
    pub net: Net,
    pub channels: Channels,
    /// What each process runs beside its loop.
    pub program: Option<Program>,
    /// In percent of their wakeups, tasks wait for a processor first.
    pub task_delays: u64,
    pub processors: Processors,
    pub load: Load,
    pub operator: Operator,
    pub ledger: Ledger,
    pub availability: Availability,
    pub report: Report,
    /// Faults begin until then.
    pub storm_until: u64,
    agenda: Agenda,
    logs_events: bool,
}

/// What is due, by time and then in the order of planning.
#[derive(Default)]
struct Agenda {
    order: BinaryHeap<Reverse<(u64, u64, usize)>>,
    places: Vec<Option<Due>>,
    free: Vec<usize>,
    planned: u64,
}

impl Agenda {
    fn push(&mut self, at: u64, due: Due) {
        let place = self.free.pop().unwrap_or_else(|| {
            self.places.push(None);
            self.places.len() - 1
        });
        self.places[place] = Some(due);
        self.planned += 1;
        self.order.push(Reverse((at, self.planned, place)));
    }

    fn pop(&mut self, until: u64) -> Option<(u64, Due)> {
        let Reverse((at, _, place)) = *self.order.peek().filter(|next| next.0.0 <= until)?;
        self.order.pop();
        self.free.push(place);
        Some((at, self.places[place].take()?))
    }
}

impl World {
    /// The first node starts, and the others begin to join.
    pub fn new(seed: u64, nodes: usize, injected: Option<InjectedBug>) -> World {
        let mut world = World {
            injected,
            now: 0,
            rng: StdRng::seed_from_u64(seed),
            hosts: BTreeMap::new(),
            log: LOG,
            net: Net::default(),
            channels: Channels::default(),
            program: None,
            task_delays: 0,
            processors: Processors::default(),
            load: Load::default(),
            operator: Operator::new(nodes, seed.is_multiple_of(3)),
            ledger: Ledger::default(),
            availability: Availability::default(),
            report: Report::default(),
            storm_until: 0,
            agenda: Agenda::default(),
            logs_events: std::env::var_os("PHANTOM_TRACE").is_some(),
        };
        world.add_host(NodeId::FIRST_NODE);
        world.after(MS, Due::Load);
        world.after(MS, Due::Timers);
        world
    }

    /// The true time since 1970.
    pub fn wall_millis(&self) -> u64 {
        START_MILLIS + self.now / MS
    }

    pub fn after(&mut self, micros: u64, due: Due) {
        self.agenda.push(self.now + micros, due);
    }

    /// After a random time.
    pub fn within(&mut self, micros: Range<u64>, due: Due) {
        let micros = self.random(micros);
        self.after(micros, due);
    }

    pub fn run_for(&mut self, micros: u64) -> Verdict {
        let until = self.now + micros;
        self.run_tasks()?;
        while self.step(until)? {}
        Ok(())
    }

    /// Lets the next thing happen; `false`: nothing is due until then, and that time has come.
    pub fn step(&mut self, until: u64) -> Verdict<bool> {
        let Some((at, due)) = self.agenda.pop(until) else {
            self.pass_to(until);
            return Ok(false);
        };
        self.pass_to(at);
        self.happen(due)?;
        self.run_tasks().map(|()| true)
    }

    /// Runs until nothing is `lacking`, and returns how long that took.
    pub fn wait(&mut self, limit: u64, lacking: impl Fn(&World) -> Option<String>) -> Verdict<u64> {
        let begin = self.now;
        while let Some(what) = lacking(self) {
            if self.now - begin > limit {
                return Err(format!("{what} after {} ms\n{}", limit / MS, self.picture()));
            }
            self.run_for(10 * MS)?;
        }
        Ok(self.now - begin)
    }

    fn pass_to(&mut self, at: u64) {
        let micros = at - std::mem::replace(&mut self.now, at);
        self.hosts.values_mut().for_each(|host| host.pass(micros));
    }

    fn happen(&mut self, due: Due) -> Verdict {
        match due {
            Due::Start(node) => self.start(node),
            Due::Tick(pid) => self.tick(pid),
            Due::Resume(pid) => self.resume(pid),
            Due::Post(pid, event) => self.post(pid, event),
            Due::Arrive(packet) => self.arrive(packet),
            Due::Transfer(transfer) => self.transfer(transfer),
            Due::Fetch(pid, fetch) => self.fetch(pid, fetch),
            // The task may have been dropped.
            Due::Alarm(alarm) => alarm.send(()).or(Ok(())),
            Due::Wake(waker) => {
                waker.wake();
                Ok(())
            }
            Due::Deliver(direction) => {
                self.deliver(direction);
                Ok(())
            }
            Due::RoundEnds(node) => {
                self.end_round(node);
                Ok(())
            }
            Due::Load => self.work(),
            Due::Epochs => self.renew_epochs(),
            Due::Timers => self.check_liveness().and_then(|()| self.run_timers()),
            Due::Fault(fault) => self.strike(fault),
        }
    }

    pub fn host(&mut self, node: NodeId) -> &mut Host {
        self.hosts.get_mut(&node).expect("hosts are never taken away")
    }

    pub fn process(&mut self, pid: Pid) -> Option<&mut Process> {
        self.host(pid.node).process.as_mut().filter(|process| process.pid == pid)
    }

    pub fn processes(&self) -> impl Iterator<Item = &Process> {
        self.hosts.values().filter_map(|host| host.process.as_ref())
    }

    /// The process whose lease is valid.
    pub fn leader(&self) -> Option<&Process> {
        self.processes().find(|process| process.lease.as_ref().is_some_and(|lease| lease.is_valid()))
    }

    pub fn random(&mut self, range: Range<u64>) -> u64 {
        self.rng.random_range(range)
    }

    pub fn chance(&mut self, percent: u64) -> bool {
        percent > 0 && self.random(0..100) < percent
    }

    pub fn pick<T: Copy>(&mut self, of: &[T]) -> Option<T> {
        (!of.is_empty()).then(|| of[self.rng.random_range(0..of.len())])
    }

    pub fn count(&mut self, what: Counter) {
        self.report.count(what);
        self.trace(&[what as u64]);
    }

    /// Hashes what happens, and when.
    pub fn trace(&mut self, what: &[u64]) {
        for number in what.iter().chain([&self.now]) {
            self.report.trace = (self.report.trace.rotate_left(5) ^ number).wrapping_mul(0x0100_0000_01b3);
        }
    }

    /// For whoever follows one seed with `PHANTOM_TRACE`.
    pub fn log_event(&self, what: std::fmt::Arguments<'_>) {
        if self.logs_events {
            eprintln!("{:10.3} {what}", self.now as f64 / MS as f64);
        }
    }
}
