//! The leader services for one lease: transactions, SQL, sessions, jobs, sagas and backups. They are built from the replicated
//! state alone, as after a restart, and nothing of them outlives the lease.

use super::Role;
use super::resumption::Resumption;
use super::view::sql_options;
use crate::backups::LeaderBackups;
use crate::config::Authentication;
use crate::password;
use crate::pgwire::MockVerifiers;
use cluster::{Leader, Lease, ProposeError};
use sql::node::{SqlNode, SqlOptions};
use sql::shared::session_registry::ConnectionSlots;
use sql::shared::{Configured, Sessions};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;
use txn::TxnDb;

/// Time that open transactions get before the lease is handed over, and that sessions get to end after they were instructed to.
pub(crate) const DRAIN: Duration = Duration::from_secs(5);
const DRAIN_POLL: Duration = Duration::from_millis(2);
/// How often range sizes are checked.
const SPLIT_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Process ids of a term begin at a multiple of this, away from those of sessions that come from the terms before.
const PIDS_PER_TERM: u64 = 1_000_000;

/// See the module.
pub(crate) struct Leading {
    pub(crate) sql: Arc<SqlNode>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) lease: Arc<Lease>,
    backups: Arc<LeaderBackups>,
    /// The key of the mock verifiers for unknown roles.
    pub(crate) mock_secret: [u8; 32],
    pub(crate) mock_verifiers: MockVerifiers,
    pub(crate) resumption: Arc<Resumption>,
    is_leaving: AtomicBool,
}

impl Leading {
    pub(super) async fn start(role: &Arc<Role>, leader: Leader) -> Result<Arc<Leading>, String> {
        let (config, lease) = (&role.config, leader.lease().clone());
        let (own, limits) = (leader.clone(), role.node.budget.txn.clone());
        let db =
            tokio::task::spawn_blocking(move || TxnDb::new(own, limits)).await.map_err(|e| e.to_string())?;
        let db = db.map_err(|e| format!("transactions: {e}"))?;
        let backups = LeaderBackups::open(&db, &role.node.store, &config.data_dir).await;
        let backups = backups.map_err(|e| format!("backups: {e}"))?;
        let options = SqlOptions { backups: Some(backups.clone()), ..sql_options(&role.node) };
        let mock_secret =
            sql::shared::mock_secret(&db).await.map_err(|e| format!("the login secret: {e}"))?;
        let resumption =
            Resumption::load(&db).await.map_err(|e| format!("the record of ended sessions: {e}"))?;
        let sql = sql::start(db.clone(), options).await.map_err(|e| format!("the catalog: {e}"))?;
        let places = ConnectionSlots { all: config.max_connections, reserved: config.reserved_connections };
        let sessions = Sessions::new(places, role.configured.read().clone());
        if leader.has_network() {
            let first = (lease.term().0 % (i32::MAX as u64 / PIDS_PER_TERM)) * PIDS_PER_TERM;
            sessions.begin_pids_at(i32::try_from(first).expect("below the greatest"));
        }
        let leading = Arc::new(Leading {
            sql,
            sessions,
            lease,
            backups,
            mock_secret,
            mock_verifiers: MockVerifiers::default(),
            resumption,
            is_leaving: AtomicBool::new(false),
        });
        if let Err(error) = leading.complete(role).await {
            leading.end().await;
            return Err(error);
        }
        leading.backups.service.start();
        super::low_disk::start(role, &db);
        sql::saga_runner::start(&leading.sql, &leading.sessions, role.saga_client.clone());
        if leader.has_network() {
            tokio::spawn(leading.resumption.clone().maintain(db, leading.lease.clone()));
        }
        if let Some(max) = config.range_size {
            tokio::spawn(split_ranges(Arc::downgrade(&role.node.cluster), leader.lease().clone(), max));
        }
        Ok(leading)
    }

    /// What a first start has left to do.
    async fn complete(&self, role: &Role) -> Result<(), String> {
        // Only now does the directory hold a database: after an earlier crash, initialization starts over.
        role.node.store.complete().map_err(|e| e.to_string())?;
        if role.config.authentication == Authentication::Password
            && let Some(made) = password::ensure(&self.sql, &self.sessions, &role.config).await?
        {
            *role.password.lock() = Some(made);
        }
        Ok(())
    }

    pub(super) fn configure(&self, configured: &Configured) {
        self.sql.system.set_options(&configured.defaults);
        self.sessions.configure(configured.clone());
    }

    /// Whether sessions are to migrate as soon as they are idle.
    pub(crate) fn is_leaving(&self) -> bool {
        self.is_leaving.load(SeqCst) || self.lease.is_over()
    }

    pub(super) fn stay(&self) {
        self.is_leaving.store(false, SeqCst);
    }

    /// Makes every session move at the end of its transaction.
    pub(super) fn let_sessions_go(&self) {
        self.is_leaving.store(true, SeqCst);
        self.sessions.wake_all();
    }

    /// Ends the sessions that cannot move with 57P01, and stops what else runs.
    pub(super) async fn end(self: Arc<Leading>) {
        // Their sessions end with the others.
        self.sql.sagas.close();
        self.sessions.close();
        self.sessions.terminate_all();
        until(DRAIN, || self.sessions.is_empty()).await;
        self.backups.service.stop().await;
        self.sql.stop().await;
    }
}

/// Returns whether the condition became true before the timeout.
pub(crate) async fn until(limit: Duration, is_true: impl Fn() -> bool) -> bool {
    let end = tokio::time::Instant::now() + limit;
    while !is_true() && tokio::time::Instant::now() < end {
        tokio::time::sleep(DRAIN_POLL).await;
    }
    is_true()
}

/// Splits ranges that have grown beyond `max` bytes, until the lease is over.
async fn split_ranges(node: std::sync::Weak<cluster::Node>, lease: Arc<Lease>, max: u64) {
    loop {
        tokio::time::sleep(SPLIT_CHECK_INTERVAL).await;
        let Some(leader) = node.upgrade().and_then(|node| node.leader()).filter(|_| !lease.is_over()) else {
            return;
        };
        match leader.split_large(max).await {
            Ok(_) => {}
            Err(cluster::Error::ShuttingDown | cluster::Error::Propose(ProposeError::ShuttingDown)) => return,
            Err(_) if lease.is_over() => return,
            Err(error) => tracing::warn!(%error, "ranges that have grown too large were not split"),
        }
    }
}
