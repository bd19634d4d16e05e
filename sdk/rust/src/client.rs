use crate::cluster::Cluster;
use crate::error::find;
use crate::transaction::{Attempt, Attempts, Failure, UNGUARD, resolve};
use crate::url::Url;
use crate::{BoxError, Error, TransactionOptions};
use deadpool::managed::{self, Metrics, Object, RecycleError, RecycleResult};
use deadpool_postgres::ClientWrapper;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio_postgres::Transaction;
use tokio_postgres::error::{DbError, SqlState};

const CONFLICTS: [&str; 2] = ["40001", "40P01"];
/// The statement's completion is unknown; or the server has ended the session, or its link to another node has failed.
const LOSSES: [&str; 8] = ["40003", "57P01", "57P02", "57P03", "57P05", "08000", "08003", "08006"];

/// What a transaction's function returns: `Box::pin(async move { … })`.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A pool of deadpool-postgres's clients.
pub type Pool = managed::Pool<Manager>;

/// The options of a [`Client`].
#[derive(Clone, Debug)]
pub struct Options {
    /// The size of each pool. The default is 10.
    pub pool_size: usize,
    /// Whether to learn the other nodes from `pg_nodes`. The default is `true`.
    pub discover: bool,
    /// Bounds a connection attempt and a probe, and is the time between probes. The default is 5 s.
    pub node_timeout: Duration,
    /// How far a follower read may be out of date. The default is zero.
    pub max_staleness: Duration,
    /// Takes the place of the URL's `sslrootcert`, for example to add a client certificate.
    pub tls: Option<rustls::ClientConfig>,
}

impl Default for Options {
    fn default() -> Self {
        let node_timeout = Duration::from_secs(5);
        Options { pool_size: 10, discover: true, node_timeout, max_staleness: Duration::ZERO, tls: None }
    }
}

/// Pools of connections to a cluster. Clones share them, and the last one closes them.
#[derive(Clone)]
pub struct Client {
    pub(crate) cluster: Arc<Cluster>,
    pool: Pool,
    follower: Pool,
}

impl Client {
    /// Connects to a cluster, or fails if no node accepts. The URL may list several hosts.
    pub async fn connect(url: &str, options: Options) -> Result<Client, Error> {
        if options.node_timeout.is_zero() || options.pool_size == 0 {
            return Err(Error::Config("node_timeout and pool_size must be positive".to_owned()));
        }
        let url = Url::parse(url)?;
        let tls = options.tls.map_or_else(|| url.tls(), Ok)?;
        let cluster = Cluster::start(url, tls, options.node_timeout, options.discover);
        cluster.connect("").await.map_err(Error::Failed)?;
        let new_pool = |startup_options: String| {
            let manager = Manager { cluster: cluster.clone(), startup_options };
            Pool::builder(manager)
                .max_size(options.pool_size)
                .build()
                .map_err(|error| Error::Failed(error.into()))
        };
        // Startup options, because a SET would leak to the next borrower. Staleness applies only at READ COMMITTED.
        let follower = new_pool(format!(
            "-c phantom.read_from=follower -c phantom.max_staleness={}ms -c default_transaction_read_only=on \
             -c default_transaction_isolation=read\\ committed",
            options.max_staleness.as_millis()
        ))?;
        Ok(Client { pool: new_pool(String::new())?, follower, cluster })
    }

    /// For single statements, which are not retried.
    pub fn pool(&self) -> &Pool {
        &self.pool
    }

    /// A read-only pool whose queries run on a follower if they can.
    pub fn follower(&self) -> &Pool {
        &self.follower
    }

    /// The given and the discovered addresses.
    pub fn nodes(&self) -> Vec<String> {
        self.cluster.nodes().addresses()
    }

    /// Runs a function in a transaction that commits at most once, and returns the result of the run that committed.
    ///
    /// The function runs again after a conflict or a lost connection. [`Transaction::transaction`] nests a savepoint. Dropping
    /// the future closes the connection; if COMMIT has been sent by then, the transaction may commit.
    pub async fn transaction<T, F>(
        &self,
        options: impl Into<TransactionOptions>,
        mut function: F,
    ) -> Result<T, Error>
    where
        F: for<'a> FnMut(&'a mut Transaction<'_>) -> BoxFuture<'a, Result<T, BoxError>>,
    {
        let mut attempts = Attempts::new(&self.cluster, options.into());
        loop {
            let attempt = attempts.begin();
            if let Some(result) = attempts.run(&attempt, self.attempt(&attempt, &mut function)).await? {
                return Ok(result);
            }
        }
    }

    /// Whether the transaction behind an [`Error::OutcomeUnknown`] has committed. After `false` it never will.
    pub async fn resolve(&self, key: &str, timeout: Duration) -> Result<bool, Error> {
        resolve(&self.cluster, Some(key), timeout).await
    }

    async fn attempt<T, F>(&self, attempt: &Attempt<T>, function: &mut F) -> Result<(), Failure>
    where
        F: for<'a> FnMut(&'a mut Transaction<'_>) -> BoxFuture<'a, Result<T, BoxError>>,
    {
        let connection = self.pool.get().await.map_err(|error| match self.pool.is_closed() {
            true => Failure::Permanent(Error::Failed(error.into())),
            false => Failure::Lost(error.into()),
        })?;
        let mut borrowed = DiscardOnDrop(Some(connection));
        let client: &mut tokio_postgres::Client = borrowed.0.as_mut().expect("just set");
        let mut transaction = client.transaction().await.map_err(|error| Failure::Lost(error.into()))?;
        let mut is_committing = false;
        let outcome: Result<(), BoxError> = async {
            transaction.batch_execute(&attempt.setup).await?;
            attempt.prepare(function(&mut transaction).await?)?;
            is_committing = true;
            Ok(transaction.batch_execute(&format!("{}; COMMIT", attempt.last_statements())).await?)
        }
        .await;
        let is_broken = match outcome {
            Ok(()) => {
                #[expect(
                    clippy::disallowed_methods,
                    reason = "a drop would send ROLLBACK, and it owns nothing"
                )]
                std::mem::forget(transaction);
                false
            }
            Err(_) => {
                let _ = transaction.batch_execute(UNGUARD).await;
                transaction.rollback().await.is_err()
            }
        };
        if !is_broken {
            drop(borrowed.0.take());
        }
        outcome.map_err(|error| classify(error, is_committing, is_broken))
    }
}

/// Whether a read that has failed outside a transaction may succeed in another attempt. Only the server's errors have a code.
pub(crate) fn is_transient(error: &tokio_postgres::Error) -> bool {
    error.code().is_none_or(|code| CONFLICTS.contains(&code.code()) || LOSSES.contains(&code.code()))
}

fn classify(error: BoxError, is_committing: bool, is_broken: bool) -> Failure {
    let is_drivers = find::<tokio_postgres::Error>(&*error).is_some();
    match find::<DbError>(&*error).map(DbError::code) {
        Some(code) if is_committing && *code == SqlState::IN_FAILED_SQL_TRANSACTION => {
            Failure::Permanent(Error::TransactionAborted)
        }
        Some(code) if CONFLICTS.contains(&code.code()) => Failure::Conflict(error),
        Some(code) if LOSSES.contains(&code.code()) || (is_committing && is_broken) => Failure::Lost(error),
        None if is_committing || (is_broken && is_drivers) => Failure::Lost(error),
        _ => Failure::Permanent(Error::Failed(error)),
    }
}

/// Closes a connection that may still run a statement or be in a transaction, instead of returning it to the pool.
pub(crate) struct DiscardOnDrop<M: managed::Manager>(pub(crate) Option<Object<M>>);

impl<M: managed::Manager> Drop for DiscardOnDrop<M> {
    fn drop(&mut self) {
        drop(self.0.take().map(Object::take));
    }
}

/// Fills a [`Pool`] from the healthy nodes.
pub struct Manager {
    cluster: Arc<Cluster>,
    startup_options: String,
}

impl managed::Manager for Manager {
    type Type = ClientWrapper;
    type Error = Error;

    async fn create(&self) -> Result<ClientWrapper, Error> {
        // This future is large, and each `Pool::get` would move it.
        let (client, task) =
            Box::pin(self.cluster.connect(&self.startup_options)).await.map_err(Error::Failed)?;
        Ok(ClientWrapper::new(client, task))
    }

    async fn recycle(&self, client: &mut ClientWrapper, _: &Metrics) -> RecycleResult<Error> {
        if client.is_closed() { Err(RecycleError::message("the connection is closed")) } else { Ok(()) }
    }
}
