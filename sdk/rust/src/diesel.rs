//! Diesel's stock `PgConnection` on a client's nodes, and a retrying transaction for it.
//!
//! Diesel blocks and hides its socket, so an attempt runs on a blocking thread that cannot be interrupted. At the deadline, or when
//! its node falls silent, the attempt is given up and can no longer commit. `statement_timeout` ends its statement.
//! [`with_collections`] runs the methods of collections in Diesel's transaction.

mod documents;

pub use documents::{Collections, with_collections};

use crate::client::DiscardOnDrop;
use crate::cluster::Cluster;
use crate::error::find;
use crate::nodes::Node;
use crate::transaction::{Attempt, Attempts, Failure, UNGUARD};
use crate::{BoxError, Client, Error, TransactionOptions};
use deadpool::managed::{self, Metrics, Object, RecycleError, RecycleResult};
use diesel::connection::{AnsiTransactionManager, SimpleConnection, TransactionManager};
use diesel::result::{DatabaseErrorKind, Error as DieselError};
use diesel::{Connection as _, PgConnection};
use std::sync::Arc;
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::Instant;

/// A pool of Diesel's connections to a client's nodes. Clones share it.
#[derive(Clone)]
pub struct Pool {
    cluster: Arc<Cluster>,
    pool: managed::Pool<Manager>,
}

impl Pool {
    /// libpq reads the client's URL, so [`Options::tls`](crate::Options::tls) does not apply.
    pub fn new(client: &Client, size: usize) -> Result<Pool, Error> {
        let pool = managed::Pool::builder(Manager(client.cluster.clone())).max_size(size).build();
        Ok(Pool { cluster: client.cluster.clone(), pool: pool.map_err(|error| Error::Failed(error.into()))? })
    }

    /// As [`Client::transaction`]. Diesel's own `transaction` nests a savepoint.
    pub async fn transaction<T, F>(
        &self,
        options: impl Into<TransactionOptions>,
        function: F,
    ) -> Result<T, Error>
    where
        T: Send + 'static,
        F: Fn(&mut PgConnection) -> Result<T, BoxError> + Send + Sync + 'static,
    {
        let (mut attempts, function) = (Attempts::new(&self.cluster, options.into()), Arc::new(function));
        loop {
            let attempt = Arc::new(attempts.begin());
            let work = self.attempt(attempt.clone(), function.clone(), attempts.deadline);
            if let Some(result) = attempts.run(&attempt, work).await? {
                return Ok(result);
            }
        }
    }

    async fn attempt<T, F>(
        &self,
        attempt: Arc<Attempt<T>>,
        function: Arc<F>,
        deadline: Instant,
    ) -> Result<(), Failure>
    where
        T: Send + 'static,
        F: Fn(&mut PgConnection) -> Result<T, BoxError> + Send + Sync + 'static,
    {
        let pooled = self.pool.get().await.map_err(|error| Failure::Lost(error.to_string().into()))?;
        let node = pooled.node.clone();
        tokio::select! {
            outcome = spawn_blocking(move || run(pooled, &attempt, &*function, deadline)) => {
                outcome.map_err(|error| Failure::Lost(resume_panic(error)))?
            }
            () = node.falls_silent() => Err(Failure::Lost(format!("{} does not respond", node.address).into())),
        }
    }
}

fn resume_panic(error: JoinError) -> BoxError {
    error.try_into_panic().map_or_else(Into::into, |panic| std::panic::resume_unwind(panic))
}

fn run<T>(
    pooled: Object<Manager>,
    attempt: &Attempt<T>,
    function: &impl Fn(&mut PgConnection) -> Result<T, BoxError>,
    deadline: Instant,
) -> Result<(), Failure> {
    let (mut is_committing, mut failure) = (false, None);
    let mut borrowed = DiscardOnDrop(Some(pooled));
    let connection = &mut borrowed.0.as_mut().expect("just set").connection;
    let outcome = connection.transaction(|connection| {
        let prepared = run_until_commit(connection, attempt, function, deadline);
        is_committing = prepared.is_ok();
        prepared.map_err(|error| {
            let _ = connection.batch_execute(UNGUARD);
            failure = Some(error);
            DieselError::RollbackTransaction
        })
    });
    let probe = if outcome.is_ok() { Ok(()) } else { connection.batch_execute("SELECT 1") };
    if probe.is_ok() && !AnsiTransactionManager::is_broken_transaction_manager(connection) {
        drop(borrowed.0.take());
    }
    let is_disconnected = probe.is_err_and(|error| !is_aborted(&error));
    // Diesel would report a failed rollback in place of the function's error.
    let outcome = outcome.map_err(|error| failure.unwrap_or_else(|| error.into()));
    outcome.map_err(|error| match classify(error, is_committing, is_disconnected) {
        // Probably `statement_timeout`.
        Failure::Permanent(Error::Failed(error)) if Instant::now() >= deadline => Failure::Conflict(error),
        failure => failure,
    })
}

fn run_until_commit<T>(
    connection: &mut PgConnection,
    attempt: &Attempt<T>,
    function: &impl Fn(&mut PgConnection) -> Result<T, BoxError>,
    deadline: Instant,
) -> Result<(), BoxError> {
    let timeout_ms = deadline.saturating_duration_since(Instant::now()).as_millis() + 1;
    connection.batch_execute(&format!("{}; SET LOCAL statement_timeout = {timeout_ms}", attempt.setup))?;
    let result = function(connection)?;
    match connection.batch_execute(&attempt.last_statements()) {
        Err(error) if is_aborted(&error) => return Err(Error::TransactionAborted.into()),
        outcome => outcome?,
    }
    // At a greater depth, Diesel would only release a savepoint, and report a commit.
    let depth = AnsiTransactionManager::transaction_manager_status_mut(connection).transaction_depth()?;
    if depth.is_none_or(|depth| depth.get() != 1) {
        return Err("the function has left a savepoint open, or has ended its own transaction".into());
    }
    Ok(attempt.prepare(result)?)
}

fn is_aborted(error: &DieselError) -> bool {
    message(error).starts_with("current transaction is aborted")
}

/// Diesel does not expose SQLSTATEs, so some errors are known by the server's messages.
fn classify(error: BoxError, is_committing: bool, is_disconnected: bool) -> Failure {
    if let Some(Error::TransactionAborted) = error.downcast_ref() {
        return Failure::Permanent(Error::TransactionAborted);
    }
    match find::<DieselError>(&*error) {
        Some(DieselError::DatabaseError(DatabaseErrorKind::SerializationFailure, _)) => {
            Failure::Conflict(error)
        }
        Some(cause) if message(cause) == "deadlock detected" => Failure::Conflict(error),
        Some(cause) if is_disconnected || message(cause).contains("is unknown") && is_committing => {
            Failure::Lost(error)
        }
        _ => Failure::Permanent(Error::Failed(error)),
    }
}

fn message(error: &DieselError) -> &str {
    if let DieselError::DatabaseError(_, details) = error { details.message() } else { "" }
}

struct Pooled {
    connection: PgConnection,
    node: Arc<Node>,
}

struct Manager(Arc<Cluster>);

impl managed::Manager for Manager {
    type Type = Pooled;
    type Error = BoxError;

    async fn create(&self) -> Result<Pooled, BoxError> {
        let defaults = format!("connect_timeout={}", self.0.node_timeout.as_secs().max(2));
        let candidates = self.0.nodes().candidates();
        let mut failures = vec![];
        for node in candidates {
            let url = self.0.url.of_node(&node.address, |_| true, &defaults);
            match spawn_blocking(move || PgConnection::establish(&url)).await? {
                Ok(connection) => return Ok(Pooled { connection, node }),
                Err(error) => failures.push(error.to_string()),
            }
            node.set_failed();
        }
        Err(failures.concat().into())
    }

    async fn recycle(&self, pooled: &mut Pooled, _: &Metrics) -> RecycleResult<BoxError> {
        let is_usable = !*pooled.node.is_silent.borrow();
        is_usable.then_some(()).ok_or_else(|| RecycleError::message("the node does not respond"))
    }
}
