//! A machine with its disk and its clock, and the process on it: how that starts and how it ends.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use cluster::driver::{Driver, Event, Network, Step};
use cluster::limits::ELECTION_TIMEOUT;
use cluster::liveness::Timeouts;
use cluster::node::Ticket;
use cluster::snapshot::{AppliedIndexes, Inbox};
use cluster::{Env as _, Error, Lease, Leaseholder, Node, NodeId, NodeOptions, RangeHandler, ReserveOptions};
use parking_lot::Mutex;
use storage::engine::mem::MemEngine;
use storage::engine::{AnyEngine, Engine as _, RangeId, WriteBatch};
use storage::log::{LogOptions, RaftLog};
use storage::vfs::{Faults, SimVfs};

use crate::clock::Clock;
use crate::net::Wire;
use crate::report::Counter;
use crate::tasks::Tasks;
use crate::world::{Due, MS, Pid, Verdict, World};

/// Small, so that logs are truncated and followers need snapshots.
pub const LOG: LogOptions = LogOptions { segment_bytes: 8 << 10, cache_bytes: 4 << 10, max_bytes: 32 << 10 };
pub const RESERVE_BYTES: u64 = LOG.segment_bytes;
/// A disk that has room for the reserve and two segments, and not for all the log that a node would like to keep.
pub const SMALL_DISK_BYTES: u64 = LOG.max_bytes + RESERVE_BYTES / 2;
const REPLACE_AFTER: Duration = Duration::from_secs(3);

/// Who waits for the loop.
pub enum Waiter {
    /// A task of the program.
    Task(Ticket),
    Command(u64),
    Split {
        parent: RangeId,
        version: u64,
        child: RangeId,
    },
    MoveSpans,
    Member(Counter),
    /// With the commands that were acknowledged when the applied indexes were taken.
    Reach(AppliedIndexes, Vec<u64>),
    Install {
        from: Pid,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    Clean,
    Kill,
    PowerCut,
}

pub struct Host {
    pub vfs: SimVfs,
    pub engine: Arc<AnyEngine>,
    mem: MemEngine,
    pub process: Option<Process>,
    starts: u64,
    /// It is not started before then; `u64::MAX`: never again.
    pub down_until: u64,
    pub faults: Faults,
    pub stalled_until: u64,
    pub sync_micros: u64,
    /// The next process starts with this election timeout.
    pub election_timeout: Duration,
    longest_election_timeout: Duration,
    /// Its clock's microseconds in a true millisecond.
    pub rate: u64,
    /// Thousandths of a microsecond that its clock has not been given yet.
    pending_ack: u64,
    wall_offset_millis: i64,
}

pub struct Process {
    pub pid: Pid,
    pub driver: Driver<Waiter>,
    pub clock: Arc<Clock>,
    pub node: Arc<Node>,
    pub tasks: Tasks,
    pub wire: Arc<Wire>,
    pub upwards: Arc<Upwards>,
    /// The last one that it has had.
    pub lease: Option<Arc<Lease>>,
    pub epoch: Option<Arc<Lease>>,
    pub mailbox: Vec<Event<Waiter>>,
    /// The last step of the iteration that the loop is in.
    pub iteration: Option<Step>,
    pub paused_until: u64,
    pub is_importing: bool,
    pub quiet_ticks: u32,
}

/// Notes what the driver says to the layers above.
#[derive(Default)]
pub struct Upwards {
    pub applied: Mutex<Vec<(RangeId, u64, WriteBatch)>>,
    pub is_installing: AtomicBool,
}

impl RangeHandler for Upwards {
    fn applied(&self, range: RangeId, index: u64, batch: &WriteBatch) {
        self.applied.lock().push((range, index, batch.clone()));
    }

    fn replaced(&self) {
        self.is_installing.store(true, SeqCst);
    }
}

impl Host {
    pub fn pass(&mut self, micros: u64) {
        let Some(process) = &self.process else { return };
        self.pending_ack += micros * self.rate;
        process.clock.pass(self.pending_ack / 1000);
        self.pending_ack %= 1000;
    }

    pub fn jump(&mut self, millis: i64) {
        self.wall_offset_millis += millis;
        self.process.iter().for_each(|process| process.clock.jump(millis));
    }

    /// Undoes all jumps, and what the wall clock has drifted.
    pub fn correct_clock(&mut self, true_millis: u64) {
        self.wall_offset_millis = 0;
        if let Some(Process { clock, .. }) = &self.process {
            clock.jump(true_millis.wrapping_sub(clock.wall_millis()).cast_signed());
        }
    }

    pub fn set_faults(&mut self, change: impl FnOnce(&mut Faults)) {
        change(&mut self.faults);
        self.vfs.set_faults(self.faults);
    }

    pub fn inbox(&self) -> Inbox {
        Inbox { vfs: Arc::new(self.vfs.clone()), dir: "/inbox".into() }
    }

    pub fn applied_indexes(&self) -> AppliedIndexes {
        self.engine.ranges().expect("memory does not fail")
    }

    /// The engine lies in memory, but a checkpoint needs room as if it wrote to the disk.
    pub fn can_checkpoint(&self) -> bool {
        self.faults.space.is_none_or(|space| self.vfs.used() + RESERVE_BYTES / 2 <= space)
    }

    /// Makes the engine durable, and returns how far.
    pub fn checkpoint(&self) -> Vec<(RangeId, u64)> {
        self.engine.checkpoint().expect("memory does not fail");
        self.applied_indexes().into_iter().map(|(range, state)| (range, state.applied)).collect()
    }

    /// Whether a fault that was injected explains an error.
    fn excuses(&self, error: &Error) -> bool {
        let is_full = matches!(error, Error::Storage(storage::Error::DiskFull { .. }));
        self.vfs.crashed() || self.faults.read_eio_at.is_some() || is_full && self.faults.space.is_some()
    }
}

impl World {
    pub fn add_host(&mut self, node: NodeId) {
        let mem = MemEngine::new();
        let slowest = if self.chance(20) { 15 * MS } else { 2 * MS };
        let host = Host {
            vfs: SimVfs::new(self.random(0..u64::MAX)),
            engine: Arc::new(AnyEngine::from(mem.clone())),
            mem,
            process: None,
            starts: 0,
            down_until: 0,
            faults: Faults::default(),
            stalled_until: 0,
            sync_micros: self.random(200..slowest),
            election_timeout: ELECTION_TIMEOUT,
            longest_election_timeout: ELECTION_TIMEOUT,
            rate: 1000,
            pending_ack: 0,
            wall_offset_millis: 0,
        };
        self.hosts.insert(node, host);
        self.after(0, Due::Start(node));
    }

    pub fn start(&mut self, node: NodeId) -> Verdict {
        if self.host(node).process.is_some() || self.host(node).down_until > self.now {
            return Ok(());
        }
        self.log_event(format_args!("node {} starts", node.0));
        match self.open(node) {
            Ok(process) => {
                self.after(0, Due::Tick(process.pid));
                if let Some(program) = &self.program {
                    process.tasks.runtime.spawn(program(process.node.clone()));
                }
                self.host(node).process = Some(process);
                self.update_reachable();
                self.audit_start(node).and_then(|()| self.audit(node))
            }
            Err(error) => self.fail(node, &error),
        }
    }

    /// As with a real process, the monotonic clock begins at zero.
    pub fn open(&mut self, node: NodeId) -> Result<Process, Error> {
        let (injected, millis) = (self.injected, (self.now / MS).cast_signed());
        let (clock, wire) =
            (Arc::new(Clock::default()), Arc::new(Wire::new(node, self.net.reachable.clone())));
        let (log_options, host) = (self.log, self.host(node));
        clock.jump(millis + host.wall_offset_millis);
        let upwards = Arc::new(Upwards::default());
        let timeouts =
            Timeouts { election: host.election_timeout, before_restart: host.longest_election_timeout };
        host.longest_election_timeout = timeouts.election.max(timeouts.before_restart);
        let options = NodeOptions {
            node_id: node,
            network: Some(Network {
                transport: wire.clone(),
                inbox: host.inbox(),
                replace_after: timeouts.scale(REPLACE_AFTER),
                timeouts,
            }),
            reserve: Some(ReserveOptions {
                vfs: Arc::new(host.vfs.clone()),
                dir: "/".into(),
                bytes: RESERVE_BYTES,
            }),
            ..NodeOptions::default()
        };
        let log = RaftLog::open(Arc::new(host.vfs.clone()), Path::new("/log"), log_options)?;
        let (opened, driver) = Node::open(options, host.engine.clone(), log, clock.clone(), injected)?;
        opened.set_replica_handler(upwards.clone());
        host.starts += 1;
        Ok(Process {
            pid: Pid { node, start: host.starts },
            driver,
            clock,
            node: opened,
            tasks: Tasks::default(),
            wire,
            upwards,
            lease: None,
            epoch: None,
            mailbox: vec![],
            iteration: None,
            paused_until: 0,
            is_importing: false,
            quiet_ticks: 0,
        })
    }

    /// The process ends over an error that was injected; any other is a fault of the machine.
    pub fn fail(&mut self, node: NodeId, error: &Error) -> Verdict {
        if !self.host(node).excuses(error) {
            return Err(format!("node {} stopped without a fault: {error}", node.0));
        }
        let down_for = self.random(MS..600 * MS);
        self.end(node, Ending::Kill, down_for)
    }

    /// Ends the process, if there is one, and starts the next one after a while.
    pub fn end(&mut self, node: NodeId, mut ending: Ending, down_for: u64) -> Verdict {
        if ending == Ending::Clean && !self.finish(node)? {
            ending = Ending::Kill;
        }
        if self.host(node).vfs.crashed() {
            self.count(Counter::CutAtDiskOperation);
            ending = Ending::PowerCut;
        }
        self.log_event(format_args!("node {} ends: {ending:?}, for {} ms", node.0, down_for / MS));
        if let Some(process) = self.host(node).process.take() {
            self.audit_placed(node)?;
            self.availability.excuse(node);
            self.count_end(&process, ending);
            self.update_reachable();
        }
        // An engine may have made any prefix of its batches durable by itself.
        let (has_flushed, until) = (self.chance(30), self.now.saturating_add(down_for));
        let host = self.host(node);
        if has_flushed {
            host.checkpoint();
        }
        host.mem.crash();
        if ending == Ending::PowerCut {
            host.vfs = host.vfs.power_cut();
        }
        host.set_faults(|faults| *faults = Faults { space: faults.space, ..Faults::default() });
        host.down_until = host.down_until.max(until);
        if until != u64::MAX {
            self.after(down_for, Due::Start(node));
        }
        Ok(())
    }

    fn count_end(&mut self, process: &Process, ending: Ending) {
        let has_acked_lease =
            matches!(*process.driver.shared().liveness.leaseholder().borrow(), Leaseholder::At(..));
        let seen = [
            (ending == Ending::Clean, Counter::CleanStop),
            (ending == Ending::Kill, Counter::Kill),
            (ending == Ending::PowerCut, Counter::PowerCut),
            (process.iteration == Some(Step::Appended), Counter::CutBeforeSync),
            (has_acked_lease, Counter::CrashInLeaseAck),
            (process.upwards.is_installing.load(SeqCst), Counter::CrashInInstall),
        ];
        seen.into_iter().filter(|(is, _)| *is).for_each(|(_, what)| self.count(what));
    }

    /// What the loop does at a clean end; `false`: it is in no state to.
    fn finish(&mut self, node: NodeId) -> Verdict<bool> {
        let host = self.host(node);
        let durable = host.checkpoint();
        let Some(process) = host.process.as_mut().filter(|process| process.iteration.is_none()) else {
            return Ok(false);
        };
        let (pid, driver) = (process.pid, &mut process.driver);
        driver.leave();
        let finished = driver.flush().and_then(|()| {
            driver.step(Event::Durable(durable));
            while driver.advance()? != Step::Idle {}
            driver.seal()
        });
        self.observe(pid)?;
        match finished {
            Err(error) if !self.host(node).excuses(&error) => {
                Err(format!("node {} did not end: {error}", node.0))
            }
            finished => Ok(finished.is_ok()),
        }
    }
}
