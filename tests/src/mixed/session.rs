//! A connection to a random node that is reopened when it is lost, and the ways in which work on it fails.

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, Instant};

use launcher::wire::{Target, Wire, WireError};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::classify::{ErrorClass, classify};

/// The cluster may take this long to do what the test waits for.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(120);
/// The pause between two attempts.
pub(super) const POLL: Duration = Duration::from_millis(200);
/// A statement may wait for a node that stays down for a whole `WAIT_TIMEOUT`.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(300);

/// Any statement may meet a range that is unavailable, or a full disk.
const OUTAGES: [&str; 2] = ["58000", "53100"];
const ISOLATION_LEVELS: [&str; 3] = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"];
const READ_PATHS: [&str; 6] = [
    "executor = row",
    "executor = batch",
    "distribute = always",
    "distribute = off",
    "read_from = follower",
    "columnar = off",
];

pub(super) type Attempt<T = ()> = Result<T, Failure>;

#[derive(Debug)]
pub(super) enum Failure {
    Wire(WireError),
    /// Something that the attempt needs has not happened yet.
    Pending(String),
    /// The database has given a wrong answer.
    Violation(String),
}

impl Failure {
    /// Whether a correct database may fail like this under faults.
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Failure::Wire(WireError::Protocol(_)) | Failure::Violation(_) => false,
            Failure::Wire(error) => classify(error) != ErrorClass::Fault || self.has_sqlstate(&OUTAGES),
            Failure::Pending(_) => true,
        }
    }

    pub(super) fn has_sqlstate(&self, codes: &[&str]) -> bool {
        matches!(self, Failure::Wire(error) if error.sqlstate().is_some_and(|code| codes.contains(&code)))
    }

    /// Whether the session has ended, so that the outcome of its commit is unknown.
    pub(super) fn is_disconnect(&self) -> bool {
        matches!(self, Failure::Wire(error) if error.sqlstate().is_none() || classify(error) == ErrorClass::Gone)
    }
}

impl From<WireError> for Failure {
    fn from(error: WireError) -> Failure {
        Failure::Wire(error)
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Failure {
        Failure::Wire(error.into())
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Wire(error) => f.write_str(&error.to_string().replace('\n', " ")),
            Failure::Pending(what) => write!(f, "still waiting for {what}"),
            Failure::Violation(what) => write!(f, "violation: {what}"),
        }
    }
}

pub(super) fn require(holds: bool, violation: impl FnOnce() -> String) -> Attempt {
    if holds { Ok(()) } else { Err(Failure::Violation(violation())) }
}

pub(super) struct Session {
    pub(super) rng: StdRng,
    targets: Vec<Target>,
    /// `None`: each connection goes to a random node.
    pub(super) only_node: Option<usize>,
    wire: Option<Wire>,
    /// The node, the setting and the statement that were used last appear in the report of a failure.
    node: usize,
    read_path: Option<&'static str>,
    statement: String,
}

impl Session {
    pub(super) fn new(targets: Vec<Target>, seed: u64) -> Session {
        let rng = StdRng::seed_from_u64(seed);
        Session {
            rng,
            targets,
            only_node: None,
            wire: None,
            node: 0,
            read_path: None,
            statement: String::new(),
        }
    }

    /// Takes the connection out of the session, or opens one.
    pub(super) fn take_wire(&mut self) -> Attempt<Wire> {
        if let Some(wire) = self.wire.take() {
            return Ok(wire);
        }
        self.node = self.only_node.unwrap_or_else(|| self.rng.random_range(0..self.targets.len()));
        self.read_path = None;
        Ok(Wire::connect(&self.targets[self.node], RESPONSE_TIMEOUT)?)
    }

    pub(super) fn wire(&mut self) -> Attempt<&mut Wire> {
        let wire = self.take_wire()?;
        Ok(self.wire.insert(wire))
    }

    pub(super) fn disconnect(&mut self) {
        self.wire = None;
    }

    /// Leaves the session outside a transaction.
    pub(super) fn recover_from(&mut self, failure: &Failure) {
        if failure.is_disconnect() || self.wire.as_mut().is_some_and(|wire| wire.simple("ROLLBACK").is_err())
        {
            self.disconnect();
        }
    }

    pub(super) fn describe(&self, failure: &Failure) -> String {
        let path = self.read_path.map(|path| format!(" with {path}")).unwrap_or_default();
        format!("{failure} (node {}{path}: {})", self.node + 1, self.statement)
    }

    pub(super) fn execute(&mut self, sql: &str) -> Attempt {
        self.column::<String>(sql).map(drop)
    }

    /// Returns the first column of the last statement. NULL is read as the empty string.
    pub(super) fn column<T: FromStr>(&mut self, sql: &str) -> Attempt<Vec<T>> {
        sql.clone_into(&mut self.statement);
        let rows = self.wire()?.simple(sql)?.pop().unwrap_or_default().rows;
        let texts = rows.into_iter().map(|row| row.into_iter().next().flatten().unwrap_or_default());
        texts
            .map(|text| text.parse().map_err(|_| Failure::Violation(format!("the value {text:?}"))))
            .collect()
    }

    pub(super) fn value<T: FromStr>(&mut self, sql: &str) -> Attempt<T> {
        let values = <[T; 1]>::try_from(self.column::<T>(sql)?);
        values.map(|[value]| value).map_err(|all| Failure::Violation(format!("{} rows, not one", all.len())))
    }

    pub(super) fn is_true(&mut self, sql: &str) -> Attempt<bool> {
        Ok(self.column::<String>(sql)? == ["t"])
    }

    /// Begins a transaction at a random isolation level.
    pub(super) fn begin(&mut self) -> Attempt {
        let level = self.choose(&ISOLATION_LEVELS);
        self.execute(&format!("BEGIN ISOLATION LEVEL {level}"))
    }

    /// Sends the next queries to a random executor or replica.
    pub(super) fn vary_read_path(&mut self) -> Attempt {
        let path = self.choose(&READ_PATHS);
        self.execute(&format!("RESET ALL; SET phantom.{path}"))?;
        self.read_path = Some(path);
        Ok(())
    }

    pub(super) fn choose<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.rng.random_range(0..choices.len())].clone()
    }

    /// Repeats idempotent work while its failures are transient.
    pub(super) fn retry<T>(&mut self, mut work: impl FnMut(&mut Session) -> Attempt<T>) -> Result<T, String> {
        let began = Instant::now();
        loop {
            match work(self) {
                Ok(result) => return Ok(result),
                Err(failure) if failure.is_transient() && began.elapsed() < WAIT_TIMEOUT => {
                    self.recover_from(&failure);
                    std::thread::sleep(POLL);
                }
                Err(failure) => return Err(self.describe(&failure)),
            }
        }
    }

    /// Retries statements until they succeed or fail with one of the `accepted` SQLSTATEs.
    pub(super) fn apply(&mut self, sql: &str, accepted: &[&str]) -> Result<(), String> {
        self.retry(|session| match session.execute(sql) {
            Err(failure) if failure.has_sqlstate(accepted) => Ok(()),
            other => other,
        })
    }

    pub(super) fn wait_until(&mut self, condition: &str) -> Result<(), String> {
        let pending = || Failure::Pending("a condition".into());
        self.retry(|session| session.is_true(condition)?.then_some(()).ok_or_else(pending))
    }
}
