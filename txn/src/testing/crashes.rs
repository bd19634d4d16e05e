//! A commit of three ranges, and the end of the process at each of its steps and of those of the recovery after it.
//!
//! The process ends at the step that a case is about, mostly with the power, and begins again until it finds nothing
//! left to do. What must hold:
//! 1. The rows are all new or all old; all new, if the commit was acknowledged.
//! 2. What one start has shown, every later one shows.
//! 3. In the end there is no lock and no record.
//!
//! `cargo test --release --workspace crashes -- --nocapture` says how many runs each step took.

use std::fmt;
use std::sync::Arc;

use futures::FutureExt;
use futures::executor::block_on;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use storage::engine::RangeId;

use super::machine::{Crash, DurableState, Machine};
use crate::injected::Bug;
use crate::parallel_commit::steps::{Step, left_behind};
use crate::{Key, Limits, TxnDb, TxnOptions};

/// Crashes at each place.
const CRASHES: usize = 100;
/// Runs that may miss the place for one that hits it.
const MISSES: u64 = 50;

/// One in each range.
const KEYS: [&str; 3] = ["a", "m", "t"];
/// Where a range splits while the commit is in flight: its part is rejected, and the others are rolled back.
const SPLITS: [&str; 3] = ["b", "n", "u"];

/// Where the process ends.
#[derive(Clone, Copy)]
enum CrashPoint {
    /// The client has its result, and nothing has happened since.
    Acknowledged,
    /// At the batch with this number, from 0, of a step of the commit and what follows it.
    Commit(Step, usize),
    /// The same in a later process that takes up what the first one has left.
    Recovery(Step, usize),
}

const CRASH_POINTS: [CrashPoint; 19] = [
    CrashPoint::Commit(Step::Stage, 0),
    CrashPoint::Commit(Step::Prewrite, 0),
    CrashPoint::Commit(Step::Prewrite, 1),
    CrashPoint::Acknowledged,
    CrashPoint::Commit(Step::Decide, 0),
    CrashPoint::Commit(Step::Unlock, 0),
    CrashPoint::Commit(Step::Unlock, 1),
    CrashPoint::Commit(Step::Forget, 0),
    CrashPoint::Commit(Step::TakePartBack, 0),
    CrashPoint::Commit(Step::TakePartBack, 1),
    CrashPoint::Commit(Step::TakePartBack, 2),
    CrashPoint::Commit(Step::TakeRecordBack, 0),
    CrashPoint::Recovery(Step::Decide, 0),
    CrashPoint::Recovery(Step::Unlock, 0),
    CrashPoint::Recovery(Step::Unlock, 1),
    CrashPoint::Recovery(Step::Forget, 0),
    CrashPoint::Recovery(Step::TakePartBack, 0),
    CrashPoint::Recovery(Step::TakePartBack, 1),
    CrashPoint::Recovery(Step::TakeRecordBack, 0),
];

#[test]
fn a_commit_is_whole_or_nothing_wherever_the_process_ends() {
    for place in CRASH_POINTS {
        let runs = crash_at(place).unwrap_or_else(|violation| panic!("{place}, {violation}"));
        eprintln!("{place}: {CRASHES} crashes in {runs} runs");
    }
}

#[test]
fn crashes_show_what_the_order_of_the_steps_is_for() {
    let fails = |place, bug| (0..MISSES).any(|seed| Case::run(seed, place, Some(bug)).is_err());
    let shows = |bug| CRASH_POINTS.iter().any(|place| fails(*place, bug));
    assert!(shows(Bug::LocksGoFirst), "a staged record without its locks");
    assert!(shows(Bug::IntentsUncounted), "a staged record whose parts are missing");
    assert!(shows(Bug::RecordGoesFirst), "rows without the record that names them");
}

/// Runs seeds until the process has ended so often at a place; returns how many it took.
fn crash_at(place: CrashPoint) -> Result<u64, String> {
    let (mut hits, mut seed) = (0, 0);
    while hits < CRASHES {
        if seed == MISSES * CRASHES as u64 {
            return Err(format!("hit {hits} times only in {seed} runs"));
        }
        hits += usize::from(Case::run(seed, place, None).map_err(|error| format!("seed {seed}: {error}"))?);
        seed += 1;
    }
    Ok(seed)
}

/// One run.
struct Case {
    rng: StdRng,
    durable_state: DurableState,
    /// What has become of the commit, as soon as somebody has seen it.
    happened: Option<bool>,
}

impl Case {
    /// Whether the process has ended at the place.
    fn run(seed: u64, place: CrashPoint, bug: Option<Bug>) -> Result<bool, String> {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut durable_state = DurableState::new(seed, Limits::default());
        (durable_state.bug, durable_state.one_by_one) = (bug, rng.random_bool(0.5));
        let mut case = Case { rng, durable_state, happened: None };
        let hit = match place {
            CrashPoint::Acknowledged | CrashPoint::Commit(..) => case.commit(place)?,
            CrashPoint::Recovery(step, nth) => {
                let first = case.any_of_the_commit();
                case.commit(first)?;
                let crash = case.crash(step, nth);
                case.recover(Some(crash))?
            }
        };
        case.recover(None)?;
        Ok(hit)
    }

    /// Writes new rows over old ones, and ends at the place, or when all is done.
    fn commit(&mut self, place: CrashPoint) -> Result<bool, String> {
        let (machine, db) = Machine::start(&self.durable_state, None).map_err(|error| error.to_string())?;
        machine.split(b"m", RangeId(3));
        machine.run_jobs();
        machine.split(b"t", RangeId(4));
        machine.run_jobs();
        write(&machine, &db, "old").ok_or("nothing ends the first commit")?;
        machine.run_jobs();
        if self.rng.random_bool(0.5) {
            machine.checkpoint();
        }
        if let CrashPoint::Commit(step, nth) = place {
            machine.plan(self.crash(step, nth));
            if matches!(step, Step::TakePartBack | Step::TakeRecordBack) {
                machine.split(SPLITS[self.rng.random_range(0..3)].as_bytes(), RangeId(5));
            }
        }
        if write(&machine, &db, "new").is_some() {
            self.happened = Some(true);
        }
        if !matches!(place, CrashPoint::Acknowledged) {
            machine.run_jobs();
        }
        let hit = matches!(place, CrashPoint::Acknowledged) || machine.is_dead();
        self.end(&machine);
        Ok(hit)
    }

    /// Starts again, and looks before and after the records and intents of the commit are gone. Returns whether the process has
    /// ended as planned.
    fn recover(&mut self, crash: Option<Crash>) -> Result<bool, String> {
        let (machine, db) = match Machine::start(&self.durable_state, crash) {
            Ok(started) => started,
            Err(_) if crash.is_some() => {
                self.lose_power();
                return Ok(true);
            }
            Err(error) => return Err(format!("does not start: {error}")),
        };
        self.look(&db)?;
        machine.run_jobs();
        self.look(&db)?;
        let hit = machine.is_dead();
        if !hit && left_behind(&db) > 0 {
            return Err("locks or records are left".into());
        }
        self.end(&machine);
        Ok(hit)
    }

    /// Compares the rows with what is known of the commit.
    fn look(&mut self, db: &Arc<TxnDb>) -> Result<(), String> {
        let view = db.view(db.snapshot_ts());
        let row = |key: &str| block_on(view.get(key.as_bytes())).expect("memory does not fail");
        let rows =
            KEYS.map(|key| row(key).map_or_else(String::new, |row| String::from_utf8_lossy(&row).into()));
        let happened = match (rows == ["new"; 3], rows == ["old"; 3]) {
            (false, false) => return Err(format!("a part of the commit: {rows:?}")),
            (new, _) => new,
        };
        match *self.happened.get_or_insert(happened) == happened {
            true => Ok(()),
            false => Err(format!("the commit had {}happened", if happened { "not " } else { "" })),
        }
    }

    fn end(&mut self, machine: &Machine) {
        machine.kill();
        self.lose_power();
    }

    fn lose_power(&mut self) {
        self.durable_state.clock.pass(1_000_000);
        match self.rng.random_bool(0.8) {
            true => self.durable_state.cut_power(),
            false => self.durable_state.end_process(),
        }
    }

    fn crash(&mut self, step: Step, spared: usize) -> Crash {
        Crash { step, spared, iterations: self.rng.random_range(0..4) }
    }

    fn any_of_the_commit(&mut self) -> CrashPoint {
        let of_the_commit =
            CRASH_POINTS.iter().take_while(|place| !matches!(place, CrashPoint::Recovery(..)));
        CRASH_POINTS[self.rng.random_range(0..of_the_commit.count())]
    }
}

/// Commits a row under each key; `None`: the process has ended before the result.
fn write(machine: &Machine, db: &Arc<TxnDb>, row: &'static str) -> Option<()> {
    let mut txn = db.begin(TxnOptions::default());
    KEYS.iter().for_each(|key| txn.put(Key::copy_from_slice(key.as_bytes()), row.into()));
    let mut commit = Box::pin(txn.commit());
    while !machine.is_dead() {
        if let Some(outcome) = (&mut commit).now_or_never() {
            return outcome.ok().map(drop);
        }
        machine.advance(1);
    }
    None
}

impl fmt::Display for CrashPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CrashPoint::Acknowledged => write!(f, "commit, acknowledged"),
            CrashPoint::Commit(step, nth) => write!(f, "commit, {step:?} {}", nth + 1),
            CrashPoint::Recovery(step, nth) => write!(f, "recovery, {step:?} {}", nth + 1),
        }
    }
}
