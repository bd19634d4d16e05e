//! Runs transactions from several sessions at once and records each result.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use launcher::wire::{Wire, WireError};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::site::Site;
use super::{Level, Plan};
use crate::classify::{ErrorClass, classify};

/// Transactions after which a session of a cluster goes to the next node, so that all have clients after a fault.
const STAY: usize = 100;

/// How a transaction ended, as far as its client knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Committed,
    /// The server said that nothing of it happened, or was killed before COMMIT was sent.
    Aborted,
    /// COMMIT was sent and never acknowledged.
    Open,
}

/// One transaction. Times are nanoseconds since the round began: when BEGIN was sent and when the end was acknowledged.
#[derive(Clone, Debug)]
pub struct Record<T> {
    /// What it did and saw; noted as it goes, so that a failed one has its beginning.
    pub seen: T,
    pub outcome: Outcome,
    pub began: u64,
    pub ended: u64,
}

/// What all sessions of a round share.
struct Shared {
    began: Instant,
    started: AtomicU64,
    done: AtomicU64,
    next_number: AtomicU64,
    failed: AtomicBool,
    /// Whether the last fault is over.
    calm: AtomicBool,
}

/// One session, as a workload sees it.
pub struct Client<'a> {
    wire: Wire,
    shared: &'a Shared,
    /// SQLSTATEs that this workload takes for an abort, beside conflicts and deadlocks.
    rejections: &'a [&'a str],
    pub level: Level,
    /// Whether this transaction is for a follower: it must neither write nor lock.
    pub reads_only: bool,
    pub random: StdRng,
}

impl Client<'_> {
    /// A number that nobody else gets in this round; they grow from 0.
    pub fn number(&self) -> u64 {
        self.shared.next_number.fetch_add(1, Ordering::Relaxed)
    }

    /// The number that somebody gets next.
    pub fn next_number(&self) -> u64 {
        self.shared.next_number.load(Ordering::Relaxed)
    }

    /// Transactions that have ended in this round.
    pub fn done(&self) -> u64 {
        self.shared.done.load(Ordering::Relaxed)
    }

    /// Chooses among `all` kinds of steps, of which those in `reading` neither write nor lock.
    pub fn choose(&mut self, all: Range<u64>, reading: Range<u64>) -> u64 {
        self.random.random_range(if self.reads_only { reading } else { all })
    }

    /// Whether to write, which is done with this probability where it may be.
    pub fn writes(&mut self, probability: f64) -> bool {
        !self.reads_only && self.random.random_bool(probability)
    }

    /// Runs a statement for its effect.
    pub fn run(&mut self, sql: &str) -> Result<(), WireError> {
        self.wire.simple(sql).map(drop)
    }

    /// Runs a query of numbers; NULL is `None`.
    pub fn rows(&mut self, sql: &str) -> Result<Vec<Vec<Option<u64>>>, WireError> {
        numbers(&mut self.wire, sql)
    }

    /// Runs a query of text.
    pub fn texts(&mut self, sql: &str) -> Result<Vec<Vec<Option<String>>>, WireError> {
        Ok(self.wire.simple(sql)?.pop().unwrap_or_default().rows)
    }
}

/// Rows of numbers, over a connection outside of the round too.
pub fn numbers(wire: &mut Wire, sql: &str) -> Result<Vec<Vec<Option<u64>>>, WireError> {
    let rows = wire.simple(sql)?.pop().unwrap_or_default().rows;
    let number = |value: Option<String>| match value {
        None => Ok(None),
        Some(text) => {
            text.parse().map(Some).map_err(|_| WireError::Protocol(format!("{sql}: {text:?} is no number")))
        }
    };
    rows.into_iter().map(|row| row.into_iter().map(number).collect()).collect()
}

/// Runs `step` inside of transactions until the plan is done, and strikes the site meanwhile as planned.
pub fn run<T: Default + Send>(
    site: &Site,
    plan: &Plan,
    rejections: &[&str],
    step: impl Fn(&mut Client<'_>, &mut T) -> Result<(), WireError> + Sync,
) -> Result<Vec<Record<T>>, String> {
    let shared = Shared {
        began: Instant::now(),
        started: AtomicU64::new(0),
        done: AtomicU64::new(0),
        next_number: AtomicU64::new(0),
        failed: AtomicBool::new(false),
        calm: AtomicBool::new(plan.faults.is_empty()),
    };
    let ended: Vec<Result<Vec<Record<T>>, String>> = std::thread::scope(|scope| {
        let (shared, step) = (&shared, &step);
        let sessions: Vec<_> = (0..plan.sessions as u64)
            .map(|at| scope.spawn(move || session(site, plan, rejections, step, shared, at)))
            .collect();
        let struck = strike(site, plan, shared);
        shared.calm.store(true, Ordering::Relaxed);
        let mut ended: Vec<_> = sessions
            .into_iter()
            .map(|session| session.join().expect("a session's thread does not panic"))
            .collect();
        ended.extend(struck.err().map(Err));
        ended
    });
    let mut records = Vec::new();
    for of_session in ended {
        records.extend(of_session?);
    }
    Ok(records)
}

/// Strikes at even distances, counted in transactions.
fn strike(site: &Site, plan: &Plan, shared: &Shared) -> Result<(), String> {
    let distance = plan.transactions / (plan.faults.len() as u64 + 1);
    for (number, fault) in (1..).zip(&plan.faults) {
        while shared.done.load(Ordering::Relaxed) < number * distance
            && !shared.failed.load(Ordering::Relaxed)
        {
            std::thread::sleep(Duration::from_millis(1));
        }
        if shared.failed.load(Ordering::Relaxed) {
            break;
        }
        site.strike(*fault).map_err(|error| {
            shared.failed.store(true, Ordering::Relaxed);
            format!("{fault:?}: {error}")
        })?;
    }
    Ok(())
}

fn session<T: Default>(
    site: &Site,
    plan: &Plan,
    rejections: &[&str],
    step: &(impl Fn(&mut Client<'_>, &mut T) -> Result<(), WireError> + Sync),
    shared: &Shared,
    at: u64,
) -> Result<Vec<Record<T>>, String> {
    let fault = |error: WireError| {
        shared.failed.store(true, Ordering::Relaxed);
        format!("a session got an error that it should not get: {error}")
    };
    let random = StdRng::seed_from_u64(plan.seed.wrapping_add(at));
    let wire = site.connect().map_err(fault)?;
    let mut client = Client { wire, shared, rejections, level: plan.level, reads_only: false, random };
    let mut records = Vec::new();
    let now = || u64::try_from(shared.began.elapsed().as_nanos()).unwrap_or(u64::MAX);
    while !shared.failed.load(Ordering::Relaxed)
        && (shared.started.fetch_add(1, Ordering::Relaxed) < plan.transactions
            || !shared.calm.load(Ordering::Relaxed))
    {
        client.reads_only = client.random.random_bool(plan.follower_share);
        let began = now();
        let mut seen = T::default();
        let (outcome, connection) = client.transaction(|client| step(client, &mut seen)).map_err(fault)?;
        records.push(Record { seen, outcome, began, ended: now() });
        shared.done.fetch_add(1, Ordering::Relaxed);
        if connection == Connection::Lost || (records.len().is_multiple_of(STAY) && site.is_cluster()) {
            client.wire = site.connect().map_err(fault)?;
        }
    }
    Ok(records)
}

#[derive(PartialEq, Eq)]
enum Connection {
    Open,
    Lost,
}

impl Client<'_> {
    /// BEGIN, the steps, COMMIT; an error is one that no client should get.
    fn transaction(
        &mut self,
        steps: impl FnOnce(&mut Self) -> Result<(), WireError>,
    ) -> Result<(Outcome, Connection), WireError> {
        let access = if self.reads_only { " READ ONLY; SET LOCAL phantom.read_from = follower" } else { "" };
        let begin = format!("BEGIN ISOLATION LEVEL {}{access}", self.level.sql());
        if let Err(error) = self.run(&begin).and_then(|()| steps(self)) {
            return match self.read(&error) {
                ErrorClass::Retry => self.roll_back(),
                ErrorClass::Gone => Ok((Outcome::Aborted, Connection::Lost)),
                ErrorClass::Fault => Err(error),
            };
        }
        match self.wire.simple("COMMIT") {
            Ok(results) if results.iter().any(|result| result.tag == "COMMIT") => {
                Ok((Outcome::Committed, Connection::Open))
            }
            Ok(_) => Err(WireError::Protocol("COMMIT returned another command tag".into())),
            Err(error) => match self.read(&error) {
                ErrorClass::Retry => Ok((Outcome::Aborted, Connection::Open)),
                ErrorClass::Gone => Ok((Outcome::Open, Connection::Lost)),
                ErrorClass::Fault => Err(error),
            },
        }
    }

    fn roll_back(&mut self) -> Result<(Outcome, Connection), WireError> {
        match self.run("ROLLBACK") {
            Ok(()) => Ok((Outcome::Aborted, Connection::Open)),
            Err(error) if classify(&error) == ErrorClass::Gone => Ok((Outcome::Aborted, Connection::Lost)),
            Err(error) => Err(error),
        }
    }

    fn read(&self, error: &WireError) -> ErrorClass {
        match error.sqlstate() {
            Some(code) if self.rejections.contains(&code) => ErrorClass::Retry,
            _ => classify(error),
        }
    }
}
