//! The rules of a transaction that commits exactly once, shared by the client and the Diesel hook.
//!
//! Each attempt writes a commit mark with a new key. If the response to its COMMIT is lost, `pg_commit_resolve` either finds the
//! mark or ensures that the attempt never commits, so a retry is safe. The mark comes last, because it would take the snapshot.
//! Until then, the server's transaction guard keeps the function from ending the transaction.

use crate::cluster::Cluster;
use crate::error::find;
use crate::{BoxError, Error};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_postgres::error::DbError;

const MIN_BACKOFF: Duration = Duration::from_millis(5);
const MAX_BACKOFF: Duration = Duration::from_millis(500);
/// Longer timeouts are cut to this: commit marks are kept for a day.
const MAX_TIMEOUT: Duration = Duration::from_hours(24);
/// This is less than a day, because clocks may differ.
const MAX_KEY_AGE: Duration = Duration::from_hours(23);
/// The function may have made its transaction read-only.
const NEEDS_MARK: &str = "pg_catalog.current_setting('transaction_read_only') = 'off' \
                          OR pg_catalog.pg_current_xact_id_if_assigned() IS NOT NULL";
/// This precedes COMMIT and ROLLBACK. A node without the transaction guard rejects it in a failed transaction.
pub(crate) const UNGUARD: &str = "RESET phantomdb.transaction_guard";

/// A transaction's isolation level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "these are SQL's names")]
pub enum Isolation {
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

/// What `on_retry` receives.
#[derive(Debug)]
pub struct Retry<'a> {
    /// The number of the attempt that failed, from 1.
    pub attempt: u32,
    /// Why it failed.
    pub error: &'a BoxError,
    /// The time until the next attempt.
    pub delay: Duration,
}

/// A hook that is called before each retry.
pub type OnRetry = Arc<dyn Fn(Retry<'_>) + Send + Sync>;

/// The options of a transaction.
#[derive(Clone)]
pub struct TransactionOptions {
    /// By default the session's `default_transaction_isolation`.
    pub isolation: Option<Isolation>,
    /// A read-only transaction writes no commit mark.
    pub read_only: bool,
    /// For all attempts together. The default is 30 s.
    pub timeout: Duration,
    /// Called before each retry.
    pub on_retry: Option<OnRetry>,
    /// `false` saves the commit mark. A lost response to COMMIT then gives [`Error::OutcomeUnknown`].
    pub resolve: bool,
}

impl Default for TransactionOptions {
    fn default() -> Self {
        let timeout = Duration::from_secs(30);
        TransactionOptions { isolation: None, read_only: false, timeout, on_retry: None, resolve: true }
    }
}

impl From<Isolation> for TransactionOptions {
    fn from(isolation: Isolation) -> Self {
        TransactionOptions { isolation: Some(isolation), ..Self::default() }
    }
}

/// How an attempt has failed.
pub(crate) enum Failure {
    /// It has been rolled back, and is to be retried.
    Conflict(BoxError),
    /// It is to be retried, unless its COMMIT has succeeded.
    Lost(BoxError),
    /// It has been rolled back for good.
    Permanent(Error),
}

enum Phase<T> {
    Running,
    /// With the function's result.
    Committing(T),
    Ended,
}

/// One run of a transaction's function. A blocking thread may still hold it after it has been given up.
pub(crate) struct Attempt<T> {
    /// The first statements of the transaction, for one round trip.
    pub(crate) setup: String,
    key: Option<String>,
    phase: Mutex<Phase<T>>,
}

impl<T> Attempt<T> {
    /// The statements before COMMIT. After an error they fail, whereas COMMIT alone would roll back silently.
    pub(crate) fn last_statements(&self) -> String {
        match &self.key {
            Some(key) => format!("SELECT pg_catalog.pg_commit_mark('{key}') WHERE {NEEDS_MARK}; {UNGUARD}"),
            None => format!("SELECT 1; {UNGUARD}"),
        }
    }

    /// Must succeed before COMMIT is sent.
    pub(crate) fn prepare(&self, result: T) -> Result<(), Error> {
        let mut phase = self.phase();
        let Phase::Running = *phase else { return Err(Error::DeadlineExceeded(None)) };
        *phase = Phase::Committing(result);
        Ok(())
    }

    /// The function's result, if COMMIT may have been sent. If not, it never will be.
    fn end(&self) -> Option<T> {
        match std::mem::replace(&mut *self.phase(), Phase::Ended) {
            Phase::Committing(result) => Some(result),
            Phase::Running | Phase::Ended => None,
        }
    }

    fn phase(&self) -> MutexGuard<'_, Phase<T>> {
        self.phase.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Ends an attempt whose future is dropped.
struct EndOnDrop<'a, T>(&'a Attempt<T>);

impl<T> Drop for EndOnDrop<'_, T> {
    fn drop(&mut self) {
        self.0.end();
    }
}

/// The attempts of one call of `transaction`.
pub(crate) struct Attempts<'c> {
    cluster: &'c Cluster,
    options: TransactionOptions,
    pub(crate) deadline: Instant,
    failures: u32,
    last_error: Option<BoxError>,
}

impl<'c> Attempts<'c> {
    pub(crate) fn new(cluster: &'c Cluster, options: TransactionOptions) -> Self {
        let deadline = Instant::now() + options.timeout.min(MAX_TIMEOUT);
        Attempts { cluster, options, deadline, failures: 0, last_error: None }
    }

    pub(crate) fn begin<T>(&self) -> Attempt<T> {
        let TransactionOptions { isolation, read_only, resolve, .. } = self.options;
        let key = (resolve && !read_only)
            .then(|| format!("pg_local:{}.{:032x}", unix_seconds(), rand::random::<u128>()));
        let statements = [
            isolation.map(|isolation| match isolation {
                Isolation::ReadCommitted => "SET TRANSACTION ISOLATION LEVEL READ COMMITTED",
                Isolation::RepeatableRead => "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ",
                Isolation::Serializable => "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE",
            }),
            read_only.then_some("SET TRANSACTION READ ONLY"),
            // The server then stops a statement whose connection was closed at the deadline.
            Some("SET LOCAL client_connection_check_interval = 250"),
            Some("SET LOCAL phantomdb.transaction_guard = on"),
        ];
        let setup = statements.into_iter().flatten().collect::<Vec<_>>().join("; ");
        Attempt { setup, key, phase: Mutex::new(Phase::Running) }
    }

    /// Awaits the work of an attempt until the deadline. `None`: begin another one.
    pub(crate) async fn run<T>(
        &mut self,
        attempt: &Attempt<T>,
        work: impl Future<Output = Result<(), Failure>>,
    ) -> Result<Option<T>, Error> {
        let _end = EndOnDrop(attempt);
        let outcome = timeout_at(self.deadline, work).await;
        let result = attempt.end();
        let is_in_doubt = result.is_some() && !self.options.read_only;
        let error = match outcome {
            Ok(Ok(())) => return Ok(Some(result.expect("an attempt prepares before it commits"))),
            Ok(Err(Failure::Permanent(error))) => return Err(error),
            Ok(Err(Failure::Conflict(error))) => error,
            Ok(Err(Failure::Lost(error))) => {
                self.cluster.discovery_wanted.notify_one();
                let left = self.deadline.saturating_duration_since(Instant::now());
                if is_in_doubt && resolve(self.cluster, attempt.key.as_deref(), left).await? {
                    return Ok(result);
                }
                error
            }
            Err(_) if is_in_doubt => return Err(Error::OutcomeUnknown { key: attempt.key.clone() }),
            Err(_) => return Err(Error::DeadlineExceeded(self.last_error.take())),
        };
        self.back_off(error).await.map(|()| None)
    }

    async fn back_off(&mut self, error: BoxError) -> Result<(), Error> {
        let delay = backoff(self.failures);
        if Instant::now() + delay >= self.deadline {
            return Err(Error::DeadlineExceeded(Some(error)));
        }
        self.failures += 1;
        if let Some(on_retry) = &self.options.on_retry {
            on_retry(Retry { attempt: self.failures, error: &error, delay });
        }
        self.last_error = Some(error);
        sleep(delay).await;
        Ok(())
    }
}

/// Exponential, with full jitter.
fn backoff(earlier_failures: u32) -> Duration {
    MIN_BACKOFF
        .saturating_mul(2_u32.saturating_pow(earlier_failures))
        .min(MAX_BACKOFF)
        .mul_f64(rand::random())
}

#[expect(clippy::disallowed_methods, reason = "this is the one place where the library reads the wall clock")]
fn unix_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// The key of an attempt contains its time.
fn may_have_expired(key: &str) -> bool {
    key.trim_start_matches("pg_local:")
        .split_once('.')
        .filter(|(time, random)| time.len() == 10 && random.len() == 32)
        .and_then(|(time, _)| time.parse().ok())
        .is_some_and(|time| unix_seconds().saturating_sub(time) > MAX_KEY_AGE.as_secs())
}

/// Whether the attempt with this key has committed.
pub(crate) async fn resolve(cluster: &Cluster, key: Option<&str>, limit: Duration) -> Result<bool, Error> {
    // Classes 22 and 42: a bad key, or a server without the function.
    let is_permanent =
        |error: &DbError| ["22", "42"].iter().any(|class| error.code().code().starts_with(class));
    let ask = async {
        let key = key?;
        for failures in 0..u32::MAX {
            match cluster.resolve(key).await {
                Ok(false) if may_have_expired(key) => break,
                Ok(is_committed) => return Some(is_committed),
                Err(error) if find(&*error).is_some_and(is_permanent) => break,
                Err(_) => {}
            }
            sleep(backoff(failures)).await;
        }
        None
    };
    timeout(limit, ask)
        .await
        .ok()
        .flatten()
        .ok_or_else(|| Error::OutcomeUnknown { key: key.map(str::to_owned) })
}
