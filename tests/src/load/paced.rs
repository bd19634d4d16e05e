//! Transfers at a set pace through all nodes of a cluster, by clients that outlive the loss of their connection.
//!
//! Each client has a home among the nodes. When it loses its connection it makes a new one and sends the same line of the
//! ledger again. If the commit whose response never came has happened, the ledger's key rejects the line: so every unknown
//! outcome is resolved, and [`super::verify`] can demand every line at the end.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use launcher::wire::{Target, Wire, WireError};
use rand::RngExt;

use super::worker::transfer_steps;
use super::{ACCOUNTS, Open, Worker};
use crate::classify::{ErrorClass, classify, is_timeout};

/// How long a login may take: more than a node without a leader lets a client wait.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a statement may take: clients of a stopped node wait until it goes on.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(300);
/// Between two attempts to connect.
const PAUSE: Duration = Duration::from_millis(10);
const UNIQUE_VIOLATION: &str = "23505";

/// Where a client reconnects first when it has lost its connection; if that fails it goes round all addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reconnect {
    Same,
    Next,
}

/// An acknowledged transfer: when its BEGIN was sent and when its COMMIT was acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Commit {
    pub client: usize,
    /// Of its line in the ledger.
    pub seq: i64,
    pub began: Instant,
    pub ended: Instant,
}

/// What the clients have met so far.
#[derive(Debug, Default)]
pub struct Seen {
    /// In the order of their responses.
    pub commits: Vec<Commit>,
    /// Connections that ended.
    pub lost: u64,
    /// Those of them that ended after BEGIN was acknowledged.
    pub interrupted: u64,
    /// Those of them that ended after COMMIT was sent.
    pub in_doubt: u64,
    /// Transfers that were sent again over the same connection, after a retryable error.
    pub retried: u64,
    /// The error of each transfer that failed although its client had reconnected once.
    pub failed: Vec<String>,
    /// Errors that no client should get.
    pub unexpected: Vec<String>,
}

/// What the clients share with the harness.
#[derive(Debug)]
pub struct Paced {
    targets: Vec<Target>,
    reconnect: Reconnect,
    /// Microseconds between the beginnings of two transfers of one client.
    interval_us: AtomicU64,
    /// How often the clients were called home.
    calls: AtomicU64,
    stop: AtomicBool,
    seen: Mutex<Seen>,
}

impl Paced {
    /// A load whose clients each begin a transfer every `interval`.
    pub fn new(targets: Vec<Target>, reconnect: Reconnect, interval: Duration) -> Paced {
        Paced {
            targets,
            reconnect,
            interval_us: AtomicU64::new(interval.as_micros() as u64),
            calls: AtomicU64::new(0),
            stop: AtomicBool::new(false),
            seen: Mutex::default(),
        }
    }

    /// Changes the pace.
    pub fn set_interval(&self, interval: Duration) {
        self.interval_us.store(interval.as_micros() as u64, Ordering::Relaxed);
    }

    /// All nodes are back: clients that went to another one return to their own after their transfer.
    pub fn call_home(&self) {
        self.calls.fetch_add(1, Ordering::Relaxed);
    }

    /// Clients end after their transfer.
    pub fn stop(&self) {
        self.stop.store(true, Ordering::Relaxed);
    }

    /// What they have met. They wait while this is held.
    pub fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Is the client `id` until the load is stopped.
    pub fn work(&self, id: usize, state: &mut Worker) {
        let home = id % self.targets.len();
        let mut client = Client { load: self, id, state, at: home, wire: None };
        let (mut due, mut calls) = (Instant::now(), 0);
        while !self.is_stopped() {
            // Uneven steps keep the clients apart; time that was lost is not made up for.
            let interval = Duration::from_micros(self.interval_us.load(Ordering::Relaxed));
            due = (due + interval.mul_f64(rand::rng().random_range(0.5..1.5))).max(Instant::now());
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            let called = self.calls.load(Ordering::Relaxed);
            if std::mem::replace(&mut calls, called) != called && client.at != home {
                (client.at, client.wire) = (home, None);
            }
            client.transfer();
        }
    }

    fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }
}

struct Client<'a> {
    load: &'a Paced,
    id: usize,
    state: &'a mut Worker,
    /// The node that it is connected to, or tries next.
    at: usize,
    wire: Option<Wire>,
}

/// How far an attempt came before its error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Connecting,
    Begin,
    Changes,
    Commit,
}

impl Client<'_> {
    /// Tries until the next line is in the ledger.
    fn transfer(&mut self) {
        let mut losses = 0;
        while !self.load.is_stopped() {
            let Err((stage, error)) = self.attempt() else { return };
            self.note(stage, &error);
            losses += 1;
            if losses == 2 {
                self.load.seen().failed.push(format!("node {}, {stage:?}: {error}", self.at + 1));
            }
            self.wire = None;
            if stage == Stage::Connecting || self.load.reconnect == Reconnect::Next {
                self.at = (self.at + 1) % self.load.targets.len();
            }
            if losses >= 2 {
                std::thread::sleep(PAUSE);
            }
        }
    }

    fn note(&mut self, stage: Stage, error: &WireError) {
        let mut seen = self.load.seen();
        seen.lost += u64::from(stage >= Stage::Begin);
        seen.interrupted += u64::from(stage >= Stage::Changes);
        if stage == Stage::Commit {
            seen.in_doubt += 1;
            self.state.open = Some(Open::Transfer);
        }
        // The port of a stopped node takes connections and does not respond.
        let is_stopped_node = stage == Stage::Connecting && is_timeout(error);
        if matches!(error, WireError::Protocol(_))
            || (classify(error) == ErrorClass::Fault && !is_stopped_node)
        {
            seen.unexpected.push(format!("node {}, {stage:?}: {error}", self.at + 1));
        }
    }

    /// Sends the transfer over one connection, and retries after a retryable error.
    fn attempt(&mut self) -> Result<(), (Stage, WireError)> {
        let wire = match &mut self.wire {
            Some(wire) => wire,
            none => none.insert(connect(&self.load.targets[self.at]).map_err(|e| (Stage::Connecting, e))?),
        };
        loop {
            let (began, seq) = (Instant::now(), self.state.seq + 1);
            match send(wire, self.id, seq) {
                Ok(()) => {
                    let mut seen = self.load.seen();
                    seen.commits.push(Commit { client: self.id, seq, began, ended: Instant::now() });
                    break;
                }
                Err((_, error))
                    if self.state.open.is_some() && error.sqlstate() == Some(UNIQUE_VIOLATION) =>
                {
                    roll_back(wire)?;
                    break;
                }
                Err((_, error)) if classify(&error) == ErrorClass::Retry => {
                    self.load.seen().retried += 1;
                    roll_back(wire)?;
                }
                Err(lost) => return Err(lost),
            }
        }
        self.state.seq += 1;
        self.state.open = None;
        Ok(())
    }
}

fn connect(target: &Target) -> Result<Wire, WireError> {
    let mut wire = Wire::connect(target, CONNECT_TIMEOUT)?;
    wire.set_timeout(RESPONSE_TIMEOUT)?;
    Ok(wire)
}

fn send(wire: &mut Wire, id: usize, seq: i64) -> Result<(), (Stage, WireError)> {
    let mut rng = rand::rng();
    // The lower account is locked first: the wait for a deadlock would look like an outage.
    let src = rng.random_range(0..ACCOUNTS - 1);
    let dst = rng.random_range(src + 1..ACCOUNTS);
    let amount = rng.random_range(1..20) * if rng.random() { 1 } else { -1 };
    for (at, step) in transfer_steps(id, seq, src, dst, amount).iter().enumerate() {
        wire.simple(step).map_err(|error| (if at == 0 { Stage::Begin } else { Stage::Changes }, error))?;
    }
    match wire.simple("COMMIT") {
        Ok(results) if results.iter().any(|result| result.tag == "COMMIT") => Ok(()),
        Ok(_) => Err((Stage::Commit, WireError::Protocol("COMMIT returned another command tag".into()))),
        Err(error) => Err((Stage::Commit, error)),
    }
}

fn roll_back(wire: &mut Wire) -> Result<(), (Stage, WireError)> {
    wire.simple("ROLLBACK").map(drop).map_err(|error| (Stage::Changes, error))
}
