//! The sessions in which sagas run: few, since their transactions are short and commit together.

use crate::session::Session;
use parking_lot::Mutex;
use sql_runtime::node::SqlNode;
use sql_state::shared::Sessions;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// Transactions at once. More would not be faster: these many share an fsync.
const MAX_SESSIONS: usize = 32;
/// An idle session blocks DROP DATABASE.
const MAX_IDLE_TIME: Duration = Duration::from_secs(2);

pub(crate) struct Pool {
    node: Arc<SqlNode>,
    sessions: Arc<Sessions>,
    places: Arc<Semaphore>,
    idle: Mutex<Vec<IdleSession>>,
}

struct IdleSession {
    database: Oid,
    role: Oid,
    /// The version of its settings when it was new.
    settings: u64,
    session: Session,
    since: Instant,
}

/// A session of the pool; it goes back there when this is dropped.
pub(super) struct Lease<'p> {
    pool: &'p Pool,
    /// There until the drop.
    pooled: Option<IdleSession>,
    _place: OwnedSemaphorePermit,
}

impl Pool {
    pub(super) fn new(node: Arc<SqlNode>, sessions: Arc<Sessions>) -> Pool {
        let places = Arc::new(Semaphore::new(MAX_SESSIONS));
        Pool { node, sessions, places, idle: Mutex::default() }
    }

    /// A session of a role in a database, with nothing in it from before.
    pub(super) async fn session(&self, database: Oid, role: Oid) -> Result<Lease<'_>> {
        let place = self.places.clone().acquire_owned().await.map_err(|_| {
            SqlError::new(SqlState::ADMIN_SHUTDOWN, "terminating connection due to administrator command")
        })?;
        let known = {
            let mut idle = self.idle.lock();
            let found = idle.iter().rposition(|known| known.database == database && known.role == role);
            found.map(|at| idle.swap_remove(at))
        };
        let pooled = match known {
            Some(known) => known,
            None => {
                let session = Session::of_role(&self.node, &self.sessions, database, role)?;
                let settings = session.settings().live().version;
                IdleSession { database, role, settings, session, since: Instant::now() }
            }
        };
        Ok(Lease { pool: self, pooled: Some(pooled), _place: place })
    }

    /// Ends the sessions that nobody has used for a while; whether there are others.
    pub(super) fn sweep(&self) -> bool {
        let mut idle = self.idle.lock();
        idle.retain(|known| known.since.elapsed() < MAX_IDLE_TIME);
        !idle.is_empty()
    }
}

impl Lease<'_> {
    pub(super) fn session(&mut self) -> &mut Session {
        &mut self.pooled.as_mut().expect("there until the drop").session
    }
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        let Some(mut pooled) = self.pooled.take() else { return };
        if pooled.session.is_reusable(pooled.settings) {
            pooled.since = Instant::now();
            self.pool.idle.lock().push(pooled);
        } else {
            // Its temporary tables go with it.
            tokio::spawn(async move { pooled.session.close().await });
        }
    }
}
