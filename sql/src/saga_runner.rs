//! Drives the sagas of a node: claims those that are due and runs each in a task of its own, until they end or have to wait.
//!
//! All state is in the tables. A saga belongs to the node incarnation that claimed it (`owner`); a new incarnation releases the
//! sagas of earlier ones. The runner is woken when a transaction that started sagas commits.

mod env;
mod pool;
mod stuck;

pub use crate::saga::log::StuckSaga;
pub use stuck::stuck_sagas;

use crate::saga::call::{CallError, HttpClient, Request, Response};
use crate::saga::definition::Definition;
use crate::saga::drive::{Lost, drive};
use crate::saga::functions::definition;
use crate::saga::log::{self, Claim, Record, Steps};
use crate::saga::machine::{Direction, SagaState, Timestamp};
use env::DatabaseEnv;
use futures::FutureExt;
use pool::Pool;
use sql_catalog::catalog::sagas::SAGA_SCHEMA;
use sql_runtime::access::ExecContext;
use sql_runtime::node::{Sagas, SqlNode};
use sql_state::shared::Sessions;
use sql_syntax::Isolation;
use sql_types::types::now;
use sql_types::{Oid, Result};
use std::collections::HashSet;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// Sagas that are driven at once; the others wait in their table.
const MAX_DRIVEN: usize = 10_000;
/// Sagas claimed by one transaction.
const BATCH: usize = 256;
/// Calls of other systems at once: each has a socket.
const MAX_CALLS: usize = 256;
/// Polling finds sagas that were started without a wakeup, by COMMIT PREPARED.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
const COUNT_INTERVAL: Duration = Duration::from_secs(10);
/// A saga that waits longer is released, and claimed again when it is due.
const SHORT: Duration = Duration::from_secs(1);
/// The backoff after a database error.
const PAUSE: Duration = Duration::from_millis(200);

pub(super) struct Runner {
    pub(super) sagas: Arc<Sagas>,
    pub(super) pool: Pool,
    node: Arc<SqlNode>,
    http_client: Arc<dyn HttpClient>,
    owner: i64,
    driven: Arc<Semaphore>,
    calls: Semaphore,
}

/// Starts running the node's sagas. Their sessions are among `sessions`.
pub fn start(node: &Arc<SqlNode>, sessions: &Arc<Sessions>, http_client: Arc<dyn HttpClient>) {
    let (node, sessions) = (node.clone(), sessions.clone());
    tokio::spawn(async move {
        let owner = loop {
            match node.next_start().await {
                Ok(owner) => break owner,
                Err(_) if node.sagas.is_closing() => return,
                Err(error) => {
                    tracing::warn!(%error, "sagas cannot go on yet");
                    tokio::select! {
                        () = tokio::time::sleep(POLL_INTERVAL) => {}
                        () = node.sagas.closes() => return,
                    }
                }
            }
        };
        let runner = Runner {
            sagas: node.sagas.clone(),
            pool: Pool::new(node.clone(), sessions),
            node,
            http_client,
            owner,
            driven: Arc::new(Semaphore::new(MAX_DRIVEN)),
            calls: Semaphore::new(MAX_CALLS),
        };
        Arc::new(runner).run().await;
    });
}

/// Whether a database is there, and has the tables of sagas in the current format.
fn has_sagas(node: &SqlNode, database: Oid) -> bool {
    let catalog = node.catalog.snapshot(database);
    catalog.is_some_and(|catalog| catalog.schema(SAGA_SCHEMA).is_some() && !catalog.has_unmigrated_sagas())
}

/// Time from now until then.
fn until(then: Timestamp) -> Duration {
    Duration::from_micros(u64::try_from(then.saturating_sub(now())).unwrap_or(0))
}

impl Runner {
    async fn run(self: Arc<Runner>) {
        let (mut freed, mut counted) = (HashSet::new(), None);
        let mut timeline = self.node.db.timeline();
        let mut has_clock_stepped = timeline.has_steps();
        while !self.sagas.is_closing() {
            let before = std::mem::replace(&mut timeline, self.node.db.timeline());
            if before.lead_millis() < timeline.lead_millis() {
                has_clock_stepped = true;
                freed.clear();
            }
            let (mut rest, mut has_waiting) = (POLL_INTERVAL, false);
            let all = self.node.catalog.all().into_iter().map(|catalog| catalog.database);
            let databases: Vec<Oid> = all.filter(|database| has_sagas(&self.node, *database)).collect();
            for database in &databases {
                match self.look(*database, &mut freed, has_clock_stepped).await {
                    Ok(None) => {}
                    Ok(Some(due)) => (rest, has_waiting) = (rest.min(until(due)), true),
                    Err(error) if self.sagas.is_closing() => tracing::debug!(%error, "sagas end"),
                    Err(error) => {
                        tracing::warn!(%error, "sagas that are due were not taken up");
                        rest = SHORT;
                    }
                }
            }
            if counted.is_none_or(|at: Instant| at.elapsed() >= COUNT_INTERVAL) && !databases.is_empty() {
                self.count(&databases).await;
                counted = Some(Instant::now());
                // Without a recent timestamp, a failover would take this idle time for downtime, which prolongs deadlines.
                if has_waiting && let Err(error) = self.node.db.now().await {
                    tracing::debug!(%error, "sagas got no timestamp");
                }
            }
            if self.pool.sweep() {
                rest = rest.min(SHORT);
            }
            tokio::select! {
                () = self.sagas.bell.notified() => {}
                () = self.sagas.closes() => {}
                () = tokio::time::sleep(rest) => {}
            }
        }
    }

    /// Claims the due sagas of a database. Returns when the next one is due.
    async fn look(
        self: &Arc<Runner>,
        database: Oid,
        freed: &mut HashSet<Oid>,
        has_clock_stepped: bool,
    ) -> Result<Option<Timestamp>> {
        if !freed.contains(&database) {
            self.run_query(database, RunnerQuery::FreeOrphans).await?;
            if has_clock_stepped {
                self.run_query(database, RunnerQuery::WakeAll).await?;
            }
            freed.insert(database);
        }
        loop {
            let max = self.driven.available_permits().min(BATCH);
            if max == 0 {
                // The next saga to finish wakes the runner.
                return Ok(None);
            }
            let QueryResult::Claimed(sagas, due) = self.run_query(database, RunnerQuery::Claim(max)).await?
            else {
                return Ok(None);
            };
            let count = sagas.len();
            for saga in sagas {
                let place = self.driven.clone().acquire_owned().await;
                if let Ok(place) = place {
                    tokio::spawn(self.clone().keep_driving(database, saga, place));
                }
            }
            if count < max {
                return Ok(due);
            }
        }
    }

    async fn count(&self, databases: &[Oid]) {
        let states = [SagaState::Running, SagaState::Compensating, SagaState::Stuck(Direction::Forward)];
        let mut sums = [0; 3];
        for database in databases {
            for (sum, state) in sums.iter_mut().zip(states) {
                if let Ok(QueryResult::Count(count)) =
                    self.run_query(*database, RunnerQuery::Count(state)).await
                {
                    *sum += count;
                }
            }
        }
        self.sagas.set_counts(sums);
    }

    async fn keep_driving(self: Arc<Runner>, database: Oid, saga: i64, place: OwnedSemaphorePermit) {
        let Ok(_driving) = self.sagas.driving.clone().try_read_owned() else { return };
        while !self.sagas.is_closing() {
            let driven = AssertUnwindSafe(self.drive(database, saga)).catch_unwind().await;
            let driven = driven.unwrap_or_else(|_| {
                // No other runner would claim the saga before a restart.
                tracing::error!(saga, "the driver of a saga failed");
                Err(Lost)
            });
            let wait = match driven {
                Ok(None) => break,
                Ok(Some((then, claim))) if until(then) > SHORT => {
                    match self.leave(database, claim, then).await {
                        Ok(true) => {
                            self.sagas.ring();
                            break;
                        }
                        // An operator has intervened: the log shows what is due now.
                        Ok(false) => continue,
                        Err(error) => {
                            tracing::warn!(%error, saga, "a saga was not left");
                            SHORT
                        }
                    }
                }
                Ok(Some((then, _))) => until(then),
                Err(Lost) => PAUSE,
            };
            tokio::select! {
                () = tokio::time::sleep(wait) => {}
                () = self.sagas.closes() => {}
            }
        }
        let was_full = self.driven.available_permits() == 0;
        drop(place);
        if was_full {
            self.sagas.ring();
        }
    }

    /// Drives a saga as far as it goes now, from what its log says. `None`: it is over, or somebody else's.
    async fn drive(self: &Arc<Runner>, database: Oid, saga: i64) -> Result<Option<(Timestamp, Claim)>, Lost> {
        let read = self.run_query(database, RunnerQuery::Read(saga)).await;
        if read.is_err() && !has_sagas(&self.node, database) {
            return Ok(None);
        }
        let read = read.map_err(|error| tracing::warn!(%error, saga, "a saga could not be read"));
        let QueryResult::Saga(found) = read.map_err(|()| Lost)? else { return Ok(None) };
        let (definition, record, steps) = *found;
        let claim = Claim { saga, owner: self.owner, revision: record.revision };
        let (env, mut log) =
            DatabaseEnv::new(self.clone(), database, claim, definition.clone(), record, steps);
        let wakes = drive(&definition.shape, &mut log, &env).await?;
        Ok(wakes.map(|then| (then.saturating_add(env.clock_step()), claim)))
    }

    async fn leave(&self, database: Oid, claim: Claim, then: Timestamp) -> Result<bool> {
        let left = self.run_query(database, RunnerQuery::Leave(claim, then)).await?;
        Ok(matches!(left, QueryResult::Done))
    }

    pub(super) async fn transition(&self, database: Oid, claim: &Claim, state: SagaState) -> Result<bool> {
        let changed = self.run_query(database, RunnerQuery::Transition(*claim, state)).await?;
        Ok(matches!(changed, QueryResult::Done))
    }

    /// Calls an external system. The wait for a call slot does not count toward the timeout.
    pub(super) async fn call(&self, request: Request, limit: Duration) -> Result<Response, CallError> {
        let _place = self.calls.acquire().await;
        let called = tokio::time::timeout(limit, self.http_client.post(request)).await;
        called.unwrap_or_else(|_| {
            Err(CallError::NoResponse(format!("no response within {} s", limit.as_secs_f64())))
        })
    }

    /// One transaction of the server on the tables of a database.
    async fn run_query(&self, database: Oid, query: RunnerQuery) -> Result<QueryResult> {
        let mut lease = self.pool.session(database, Oid::BOOTSTRAP_ROLE).await?;
        let session = lease.session();
        // The owner of the database sets the session's search path, and could put functions of its own first.
        let info = session.begin_alone(Isolation::ReadCommitted, "sagas").await?.as_server();
        let result = match session.context(&info) {
            Ok(mut cx) => self.execute_query(query, &mut cx).await,
            Err(error) => Err(error),
        };
        session.end_alone(result).await
    }

    async fn execute_query(&self, query: RunnerQuery, cx: &mut ExecContext<'_>) -> Result<QueryResult> {
        let owner = self.owner;
        Ok(match query {
            RunnerQuery::FreeOrphans => {
                log::free_orphans(owner, now(), cx).await.map(|()| QueryResult::Done)?
            }
            RunnerQuery::WakeAll => log::wake_all(now(), cx).await.map(|()| QueryResult::Done)?,
            RunnerQuery::Claim(max) => {
                let claimed = log::claim(owner, max, now(), cx).await?;
                QueryResult::Claimed(claimed, log::next_due(cx).await?)
            }
            RunnerQuery::Count(state) => QueryResult::Count(log::count(state, cx).await?),
            RunnerQuery::Read(saga) => match log::read_saga(saga, owner, cx).await? {
                None => QueryResult::NotOurs,
                Some(record) => {
                    let definition = definition(record.definition, cx).await?;
                    let steps = log::read_steps(saga, &record, definition.steps.len(), cx).await?;
                    QueryResult::Saga(Box::new((definition, record, steps)))
                }
            },
            RunnerQuery::Leave(claim, then) => done(log::leave(&claim, then, cx).await?),
            RunnerQuery::Transition(claim, state) => done(log::transition(&claim, state, now(), cx).await?),
        })
    }
}

fn done(is_ours: bool) -> QueryResult {
    if is_ours { QueryResult::Done } else { QueryResult::NotOurs }
}

/// The runner's queries on the tables.
enum RunnerQuery {
    FreeOrphans,
    WakeAll,
    /// Claims up to this many due sagas.
    Claim(usize),
    Count(SagaState),
    Read(i64),
    Leave(Claim, Timestamp),
    Transition(Claim, SagaState),
}

enum QueryResult {
    Done,
    NotOurs,
    /// With the time when the next one is due.
    Claimed(Vec<i64>, Option<Timestamp>),
    Count(u64),
    Saga(Box<(Arc<Definition>, Record, Steps)>),
}
