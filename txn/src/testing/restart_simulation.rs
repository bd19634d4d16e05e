//! Restart simulation: random transactions over the whole machine of a node: power cuts and disk errors end the process
//! wherever it is, ranges split, and the next process begins with what the disk holds.
//!
//! What must hold, besides what `model` requires without restarts:
//! 1. An acknowledged commit is there after every restart, and seen by every snapshot taken after its acknowledgement.
//! 2. An unacknowledged commit has happened wholly or not at all, over all ranges.
//! 3. When all work has finished no lock, record or spill area is left.
//! 4. A seed that runs again does the same, step by step.
//!
//! `make long T=sim` runs many seeds and says what they have covered; `PHANTOM_SEED=n` runs one.

use std::panic::{catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use storage::engine::{Iter, RangeId, ReadMode, Snapshot, Space, Span};
use storage::vfs::Faults;

use super::machine::{DurableState, Machine};
use super::model::{History, check, client, collector};
use super::report::Report;
use crate::injected::Bug;
use crate::parallel_commit::steps::left_behind;
use crate::{Limits, TxnDb};

const SEEDS: u64 = 20;
/// One seed in so many runs twice.
const REPLAYED: u64 = 50;

/// Virtual time of a seed: the node restarts until it has passed.
const TIME: Duration = Duration::from_secs(60);
/// Commits of each seed, and the share of those who tried.
const MIN_COMMITS: u64 = 200;
const MIN_PERCENT: u64 = 30;

const CLIENTS: usize = 6;
const TXNS: usize = 12;
/// The first range that a split makes, and how many a seed makes.
const FIRST_CHILD: u64 = 3;
const MAX_SPLITS: u64 = 12;
/// Steps of a process at most; some end earlier.
const STEPS: u32 = 6_000;
/// Starts that may break in a row before one is left in peace.
const BROKEN_STARTS: u32 = 3;

struct World {
    rng: StdRng,
    durable_state: DurableState,
    next_range: u64,
    report: Report,
}

#[test]
fn transactions_survive_node_restarts() {
    let number = |name| std::env::var(name).ok().and_then(|n| n.parse::<u64>().ok());
    let seeds = match number("PHANTOM_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("PHANTOM_SEEDS").unwrap_or(SEEDS),
    };
    let (next, total) = (AtomicU64::new(seeds.start), Mutex::new(Report::default()));
    let work = || {
        while let Some(seed) = Some(next.fetch_add(1, SeqCst)).filter(|seed| seeds.contains(seed)) {
            total.lock().add_all(&covered(seed));
        }
    };
    std::thread::scope(|scope| {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        workers.into_iter().for_each(|worker| worker.join().unwrap_or_else(|panic| resume_unwind(panic)));
    });
    let total = total.into_inner();
    eprintln!("{total}");
    if seeds.end - seeds.start >= SEEDS {
        let seen =
            ["unacknowledged commits", "commits of several ranges", "large commits", "splits", "power cuts"];
        assert!(seen.iter().all(|what| total.get(what) > 0) && total.get("broken starts") > 0);
    }
}

/// Among the seeds with global spill areas that pass without it. A transaction misses its own writes, or a committed one's.
#[test]
fn a_start_that_takes_open_transactions_for_lost_ones_is_caught() {
    let fails = |seed: &u64| match catch_unwind(|| run(*seed, Some(Bug::LeftoversSoughtLate))) {
        Ok(ended) => ended.inspect_err(|violation| eprintln!("{violation}")).is_err(),
        Err(panic) => {
            panic.downcast_ref::<String>().is_some_and(|text| text.contains("own write of"))
                || panic.downcast_ref::<&str>() == Some(&"an acknowledged commit is seen")
        }
    };
    eprintln!("seed {}", (0..SEEDS).step_by(2).find(fails).expect("no seed shows it"));
}

/// Runs a seed, some twice, and sees to it that it shows something.
fn covered(seed: u64) -> Report {
    let _named = Named(seed);
    let report = run(seed, None).unwrap_or_else(|violation| panic!("{violation}"));
    let (commits, tried) = (report.get("commits"), report.get("commits tried"));
    assert!(commits >= MIN_COMMITS, "{commits} commits only");
    assert!(commits * 100 >= tried * MIN_PERCENT, "{commits} commits of {tried}");
    if seed.is_multiple_of(REPLAYED) {
        assert_eq!(run(seed, None).as_ref(), Ok(&report), "the run is not deterministic");
    }
    report
}

/// Reports which seed has failed.
struct Named(u64);

impl Drop for Named {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("PHANTOM_SEED={} shows it", self.0);
        }
    }
}

fn run(seed: u64, bug: Option<Bug>) -> Result<Report, String> {
    let mut rng = StdRng::seed_from_u64(seed);
    let limits = Limits {
        cache_bytes: [0, 1 << 18, 1 << 22][rng.random_range(0..3)],
        buffer_bytes: [1 << 20, 1 << 20, 400][rng.random_range(0..3)],
        chunk_bytes: 64,
        file_bytes: 64,
        gc_ttl: Duration::ZERO,
        gc_bytes: 0,
        ..Limits::default()
    };
    let mut world = World {
        rng,
        durable_state: DurableState::new(seed, limits),
        next_range: FIRST_CHILD,
        report: Report::default(),
    };
    world.durable_state.bug = bug;
    let history = Arc::new(Mutex::new(History::of_restarts()));
    while world.durable_state.clock.now() < TIME {
        let (machine, db) = world.start()?;
        world.report.add("unacknowledged commits", history.lock().settle(&db) as u64);
        super::TestNode::choose_layout(&db, seed);
        check(&history.lock(), &db)?;
        world.live(&machine, &db, &history);
        world.report.add("restarts", 1);
        world.report.add("commits of several ranges", db.metrics().range_spanning_commits);
        world.report.add("large commits", db.metrics().large_commits);
        world.end();
    }
    world.quiesce(&history)?;
    let (history, mut report) = (history.lock(), world.report);
    let rejected = history.conflicts + history.deadlocks + history.duplicates;
    report.add("seeds", 1);
    report.add("virtual seconds", world.durable_state.clock.now().as_secs());
    report.add("commits", history.committed.len() as u64);
    report.add(
        "commits tried",
        report.get("unacknowledged commits") + (history.committed.len() + rejected) as u64,
    );
    report.trace(&[history.trace, world.durable_state.vfs.ops()]);
    Ok(report)
}

fn intents(db: &TxnDb) -> usize {
    let all = Span { lo: vec![], hi: vec![] };
    let snapshot = db.backend.snapshot();
    let mut iter = snapshot.iter(Space::Intent, &all, ReadMode::Block).expect("memory does not fail");
    let (mut count, mut valid) = (0, iter.seek_ge(&[]).expect("memory does not fail"));
    while valid {
        count += 1;
        valid = iter.next().expect("memory does not fail");
    }
    count
}

impl World {
    /// Starts the node. Some starts fail.
    fn start(&mut self) -> Result<(Arc<Machine>, Arc<TxnDb>), String> {
        self.durable_state.one_by_one = self.rng.random_bool(0.3);
        for broken in 0.. {
            if broken == BROKEN_STARTS {
                self.durable_state.vfs.set_faults(Faults::default());
            }
            match Machine::start(&self.durable_state, None) {
                Ok(started) => return Ok(started),
                Err(error) if broken > BROKEN_STARTS => return Err(format!("does not start: {error}")),
                Err(_) => {
                    self.report.add("broken starts", 1);
                    self.cut_power();
                }
            }
        }
        unreachable!("the loop ends by returning")
    }

    fn live(&mut self, machine: &Arc<Machine>, db: &Arc<TxnDb>, history: &Arc<Mutex<History>>) {
        if self.rng.random_bool(0.6) {
            let at = self.durable_state.vfs.ops() + self.rng.random_range(0..400);
            self.durable_state.vfs.set_faults(Faults { crash_at: Some(at), ..Faults::default() });
        }
        let mut clients: Vec<BoxFuture<'static, ()>> = (0..CLIENTS)
            .map(|_| {
                client(db.clone(), StdRng::seed_from_u64(self.rng.random()), history.clone(), TXNS).boxed()
            })
            .collect();
        clients.push(collector(db.clone()).boxed());
        for _ in 0..STEPS {
            if machine.is_dead() || clients.is_empty() {
                break;
            }
            self.durable_state.clock.pass(self.rng.random_range(100..2_500));
            match self.rng.random_range(0..1000) {
                0..600 => {
                    let at = self.rng.random_range(0..clients.len());
                    if (&mut clients[at]).now_or_never().is_some() {
                        drop(clients.remove(at));
                    }
                }
                600..970 => machine.advance(self.rng.random_range(1..6)),
                970..980 => machine.checkpoint(),
                980..990 => self.split(machine),
                990..999 => machine.run_jobs(),
                _ => machine.kill(),
            }
        }
        if let Some(step) = machine.busy_with() {
            self.report.add(&format!("ends at {step:?}"), 1);
        }
        // Before its clients go: what they leave behind must find nobody.
        machine.kill();
    }

    fn split(&mut self, machine: &Machine) {
        // Between the rows that all want, or among the markers that each commit leaves.
        let key = match self.rng.random_bool(0.5) {
            true => format!("k{}", self.rng.random_range(0..6)),
            false => format!("kz{:x}", self.rng.random_range(0..16)),
        };
        let at = match self.next_range % 2 {
            0 => cluster::SplitAt::Key(key.clone().into()),
            _ => cluster::SplitAt::Spans(storage::key::prefix_span(key.as_bytes()).into()),
        };
        if self.next_range < FIRST_CHILD + MAX_SPLITS
            && machine.split_at(key.as_bytes(), at, RangeId(self.next_range))
        {
            self.next_range += 1;
            self.report.add("splits", 1);
        }
    }

    /// The process ends, and mostly the power with it.
    fn end(&mut self) {
        if self.durable_state.vfs.crashed() || self.rng.random_bool(0.7) {
            self.cut_power();
        } else {
            self.durable_state.end_process();
        }
    }

    fn cut_power(&mut self) {
        self.durable_state.cut_power();
        self.report.add("power cuts", 1);
        let soon = self.durable_state.vfs.ops() + self.rng.random_range(0..30);
        let crash_at = self.rng.random_bool(0.2).then_some(soon);
        self.durable_state.vfs.set_faults(Faults { crash_at, ..Faults::default() });
    }

    /// A last run, in which nobody does anything new.
    fn quiesce(&mut self, history: &Mutex<History>) -> Result<(), String> {
        self.durable_state.vfs.set_faults(Faults::default());
        let (machine, db) = self.start()?;
        self.report.add("unacknowledged commits", history.lock().settle(&db) as u64);
        check(&history.lock(), &db)?;
        machine.run_jobs();
        check(&history.lock(), &db).map_err(|error| format!("after the resolution: {error}"))?;
        match intents(&db) + left_behind(&db) {
            0 => Ok(()),
            left => Err(format!("{left} locks, records or spill areas are left")),
        }
    }
}
