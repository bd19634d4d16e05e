//! What a shipped node is below transactions (raft groups, log, loop, timestamp oracle), on a simulated disk and
//! an engine in memory, without threads: it moves when the test moves it, and ends where the test says.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use cluster::driver::{self, Driver, Event, Parts, Shared};
use cluster::{Applied, Env, NodeId, ProposeError, Ranges, Route, SplitAt, Term, Tso};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use storage::Ts;
use storage::engine::mem::MemEngine;
use storage::engine::{AnyEngine, Engine, RangeId, WriteBatch};
use storage::log::{LogOptions, RaftLog};
use storage::vfs::SimVfs;
use tokio::sync::oneshot;

use super::pause;
use crate::backend::{Backend, Job, Proposed, Rejected, result};
use crate::injected::Bug;
use crate::parallel_commit::steps::Step;
use crate::{Error, Limits, Participant, Result, TxnDb};

type ReplySender = oneshot::Sender<std::result::Result<Applied, ProposeError>>;

/// Virtual time, in microseconds.
#[derive(Default)]
pub(super) struct Clock(AtomicU64);

impl Clock {
    pub(super) fn now(&self) -> Duration {
        Duration::from_micros(self.0.load(SeqCst))
    }

    pub(super) fn pass(&self, micros: u64) {
        self.0.fetch_add(micros, SeqCst);
    }
}

impl Env for Clock {
    fn mono(&self) -> Duration {
        Duration::from_micros(self.0.load(SeqCst))
    }

    fn wall_millis(&self) -> u64 {
        1_700_000_000_000 + self.0.load(SeqCst) / 1000
    }
}

/// What outlives a process.
pub(super) struct DurableState {
    pub(super) vfs: SimVfs,
    pub(super) engine: MemEngine,
    pub(super) clock: Arc<Clock>,
    pub(super) limits: Limits,
    pub(super) bug: Option<Bug>,
    /// The node takes one proposal per iteration, as if each came late: nothing becomes durable together.
    pub(super) one_by_one: bool,
}

impl DurableState {
    pub(super) fn new(seed: u64, limits: Limits) -> DurableState {
        let (vfs, engine, clock) = (SimVfs::new(seed), MemEngine::new(), Arc::default());
        DurableState { vfs, engine, clock, limits, bug: None, one_by_one: false }
    }

    /// The process has ended; what it had written is still there.
    pub(super) fn end_process(&mut self) {
        self.engine.crash();
    }

    /// The process has ended, and of what was not durable the disk keeps what it likes.
    pub(super) fn cut_power(&mut self) {
        self.engine.crash();
        self.vfs = self.vfs.power_cut();
    }
}

/// The end of a process at a step of a parallel commit.
#[derive(Clone, Copy, Debug)]
pub(super) struct Crash {
    pub(super) step: Step,
    /// Batches of this step that come before the one that counts.
    pub(super) spared: usize,
    /// Iterations that the node takes when it has got the batch: the first writes it, the second makes it durable, the third
    /// applies it.
    pub(super) iterations: u32,
}

/// How far a process is from its planned end.
#[derive(Default)]
struct Fate {
    crash: Option<Crash>,
    iterations_left: Option<u32>,
    /// The newest step of a parallel commit that the node is busy with.
    busy_with: Option<Step>,
}

impl Fate {
    /// The node gets a batch.
    fn notice(&mut self, step: Step) {
        self.busy_with = Some(step);
        match &mut self.crash {
            Some(crash) if crash.step == step && crash.spared > 0 => crash.spared -= 1,
            Some(crash) if crash.step == step => drop(self.iterations_left.get_or_insert(crash.iterations)),
            _ => {}
        }
    }

    /// Whether the next iteration does not come any more.
    fn is_over(&mut self) -> bool {
        let over = self.iterations_left == Some(0);
        self.iterations_left = self.iterations_left.map(|iterations| iterations.saturating_sub(1));
        over
    }
}

type Proposal = (Route, WriteBatch, ReplySender);

pub(super) struct Machine {
    /// `None`: the process has ended.
    driver: Mutex<Option<Driver<ReplySender>>>,
    shared: Arc<Shared>,
    term: Term,
    tso: Arc<Tso>,
    engine: Arc<AnyEngine>,
    requested: Arc<AtomicBool>,
    /// A proposal is applied before `propose` returns: whoever waits for it holds the only thread.
    eager: AtomicBool,
    jobs: Mutex<VecDeque<Job>>,
    /// Proposals that the node has not taken yet, if it takes them one by one.
    late: Option<Mutex<VecDeque<Proposal>>>,
    fate: Mutex<Fate>,
}

impl Machine {
    /// Starts a process over what disk and engine hold; an error if it broke on the way, perhaps as planned.
    pub(super) fn start(
        durable_state: &DurableState,
        crash: Option<Crash>,
    ) -> Result<(Arc<Machine>, Arc<TxnDb>)> {
        let fail = |error: cluster::Error| Error::Cluster(Box::new(error));
        let options = LogOptions { segment_bytes: 64 << 10, cache_bytes: 16 << 10, max_bytes: 256 << 10 };
        let log = RaftLog::open(Arc::new(durable_state.vfs.clone()), Path::new("/log"), options)?;
        let requested = Arc::new(AtomicBool::new(false));
        let bell = requested.clone();
        let tso = Arc::new(Tso::new(durable_state.clock.clone(), Box::new(move || bell.store(true, SeqCst))));
        let engine = Arc::new(AnyEngine::from(durable_state.engine.clone()));
        let participant = Participant::new(&durable_state.limits);
        participant.injected.inject(durable_state.bug);
        let mut driver = Driver::open(Parts {
            node: NodeId(1),
            engine: engine.clone(),
            log,
            handler: participant.clone(),
            env: durable_state.clock.clone(),
            tso: tso.clone(),
            network: None,
            reserve: None,
            injected: None,
        })
        .map_err(fail)?;
        driver.step(Event::Tick);
        while driver.advance().map_err(fail)? != driver::Step::Idle {}
        let lease = driver.lease().ok_or(cluster::Error::NotReady).map_err(fail)?.clone();
        participant.on_lease_gained(lease.floor());
        let machine = Arc::new(Machine {
            shared: driver.shared().clone(),
            term: lease.term(),
            driver: Mutex::new(Some(driver)),
            tso,
            engine,
            requested,
            eager: AtomicBool::new(true),
            jobs: Mutex::default(),
            late: durable_state.one_by_one.then(Mutex::default),
            fate: Mutex::new(Fate { crash, ..Fate::default() }),
        });
        let db = TxnDb::with_backend(machine.clone(), participant, durable_state.limits.clone())?;
        machine.eager.store(false, SeqCst);
        Ok((machine, db))
    }

    pub(super) fn timeline(&self) -> Arc<cluster::Timeline> {
        self.tso.cluster_clock().timeline()
    }

    pub(super) fn is_dead(&self) -> bool {
        self.driver.lock().is_none()
    }

    /// The process ends here and now.
    pub(super) fn kill(&self) {
        self.end(&mut self.driver.lock());
    }

    /// No proposal gets a reply any more, not even those that the node has not taken yet.
    fn end(&self, driver: &mut Option<Driver<ReplySender>>) {
        *driver = None;
        self.late.iter().for_each(|late| late.lock().clear());
    }

    /// The process will end at a step that is still to come.
    pub(super) fn plan(&self, crash: Crash) {
        self.fate.lock().crash = Some(crash);
    }

    /// The step of a parallel commit that the node is busy with, or was when it ended.
    pub(super) fn busy_with(&self) -> Option<Step> {
        self.fate.lock().busy_with
    }

    /// Takes up to `iterations` iterations; an error ends the process.
    pub(super) fn advance(&self, iterations: u32) {
        let mut held = self.driver.lock();
        for _ in 0..iterations {
            let Some(driver) = held.as_mut() else { return };
            if self.fate.lock().is_over() {
                return self.end(&mut held);
            }
            if self.requested.swap(false, SeqCst) {
                driver.step(Event::RaiseTsoLimit);
            }
            let done = driver.advance();
            for (waiter, outcome) in driver.take_replies() {
                let _ = waiter.send(outcome);
            }
            match done {
                Ok(driver::Step::Idle) => match self.late.as_ref().and_then(|late| late.lock().pop_front()) {
                    Some(proposal) => self.hand_over(driver, proposal),
                    None => {
                        self.fate.lock().busy_with = None;
                        return;
                    }
                },
                Ok(_) => {}
                Err(_) => return self.end(&mut held),
            }
        }
    }

    /// The node gets a proposal.
    fn hand_over(&self, driver: &mut Driver<ReplySender>, (route, batch, waiter): Proposal) {
        if let Some(step) = Step::of(&batch, &self.engine) {
            self.fate.lock().notice(step);
        }
        let is_current =
            |range: &Arc<_>| route.version.is_none() || cluster::Descriptor::route(range) == route;
        if let Some(range) = self.shared.ranges.get(route.range).filter(is_current) {
            super::assert_in_range(&range, &batch);
        }
        driver.step(Event::Propose { term: self.term, route, batch, waiter });
    }

    /// Makes the engine durable and lets the log go up to there.
    pub(super) fn checkpoint(&self) {
        self.engine.checkpoint().expect("memory does not fail");
        let ranges = self.engine.ranges().expect("memory does not fail");
        let durable = ranges.into_iter().map(|(range, state)| (range, state.applied)).collect();
        if let Some(driver) = self.driver.lock().as_mut() {
            driver.step(Event::Durable(durable));
        }
    }

    /// Requests a split; `child` must be new. `false`: a range begins there already.
    pub(super) fn split(&self, key: &[u8], child: RangeId) -> bool {
        self.split_at(key, SplitAt::Key(key.to_vec()), child)
    }

    /// The same for any split of the range that holds `key`. `false`: one half would be empty.
    pub(super) fn split_at(&self, key: &[u8], at: SplitAt, child: RangeId) -> bool {
        let Some(parent) = self.shared.ranges.find(key).filter(|parent| parent.can_split(&at)) else {
            return false;
        };
        if let Some(driver) = self.driver.lock().as_mut() {
            let (waiter, _) = oneshot::channel();
            driver.step(Event::Split { term: self.term, route: parent.route(), at, child, waiter });
        }
        true
    }

    /// Runs the background work that waits.
    pub(super) fn run_jobs(&self) {
        self.eager.store(true, SeqCst);
        self.advance(u32::MAX);
        loop {
            let Some(job) = self.jobs.lock().pop_front() else { break };
            cluster::rpc::block_on(job);
        }
        self.eager.store(false, SeqCst);
    }
}

impl Backend for Machine {
    fn next_ts(&self) -> Result<Ts> {
        let next = self.tso.try_next().map_err(|error| Error::Cluster(Box::new(error)))?;
        next.ok_or_else(|| Error::Cluster(Box::new(cluster::Error::TimestampsExhausted)))
    }

    fn clock(&self) -> Ts {
        self.tso.clock()
    }

    fn engine(&self) -> &AnyEngine {
        &self.engine
    }

    fn ranges(&self) -> &Ranges {
        &self.shared.ranges
    }

    fn propose(&self, route: Route, batch: WriteBatch) -> Proposed {
        let (waiter, outcome) = oneshot::channel();
        match (self.driver.lock().as_mut(), &self.late) {
            (Some(_), Some(late)) => late.lock().push_back((route, batch, waiter)),
            (Some(driver), None) => self.hand_over(driver, (route, batch, waiter)),
            (None, _) => return Box::pin(async { Err(Rejected::Unknown(Error::OutcomeUnknown)) }),
        }
        if self.eager.load(SeqCst) {
            self.advance(u32::MAX);
        }
        result(async { outcome.await.unwrap_or(Err(ProposeError::Unknown)) })
    }

    fn spawn(&self, job: Job) {
        self.jobs.lock().push_back(job);
    }

    fn pause(&self, _: Duration) -> BoxFuture<'static, ()> {
        pause().boxed()
    }
}
