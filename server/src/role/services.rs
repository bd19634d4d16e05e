//! The services that run sessions, for one lease of the meta leader or one epoch of a gateway. They are built from the replicated
//! state alone, as after a restart, and nothing of them outlives the lease or the epoch.

use super::Role;
use super::leading::LeaderServices;
use super::resumption::LeaseStart;
use crate::pgwire::MockVerifiers;
use crate::spread::{Directory, MetaLeaderClient};
use cluster::rpc::Closed;
use cluster::{Lease, NodeId};
use sql::node::SqlNode;
use sql::shared::session_registry::ConnectionSlots;
use sql::shared::{Configured, Sessions};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

/// Time that open transactions get before the lease is handed over, and that sessions get to end after they were instructed to.
pub(crate) const DRAIN: Duration = Duration::from_secs(5);
const DRAIN_POLL: Duration = Duration::from_millis(2);

/// See the module.
pub(crate) struct Services {
    pub(crate) node: NodeId,
    pub(crate) sql: Arc<SqlNode>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) lease: Arc<Lease>,
    lease_start: AtomicU64,
    pub(crate) directory: Arc<Directory>,
    /// The key of the mock verifiers for unknown roles.
    pub(crate) mock_secret: [u8; 32],
    pub(crate) mock_verifiers: MockVerifiers,
    pub(crate) meta_leader: MetaLeader,
    /// They serve only stale reads (`cut_off`).
    pub(crate) is_cut_off: bool,
    admission: AtomicU8,
    logins: AtomicUsize,
}

/// What only the meta leader does, or the way there.
pub(crate) enum MetaLeader {
    Here(LeaderServices),
    Remote(MetaLeaderClient),
}

/// Whether sessions may be here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Open,
    /// Idle sessions migrate if they can, and stay otherwise.
    Retiring,
    /// Idle sessions migrate or end.
    Leaving,
}

/// A login in progress, which a gateway waits for before it leaves.
pub(crate) struct LoginGuard<'s>(&'s Services);

impl Drop for LoginGuard<'_> {
    fn drop(&mut self) {
        self.0.logins.fetch_sub(1, SeqCst);
    }
}

impl Role {
    pub(super) fn new_sessions(&self) -> Arc<Sessions> {
        let slots =
            ConnectionSlots { all: self.config.max_connections, reserved: self.config.reserved_connections };
        Sessions::new(slots, self.configured.read().clone())
    }
}

/// Derives a positive number from a secret that all nodes share, and that a single node has too. The hash does not reveal it.
fn system_identifier(secret: &[u8; 32]) -> i64 {
    let hash = ring::digest::digest(&ring::digest::SHA256, &[&b"system_identifier"[..], secret].concat());
    hash.as_ref().iter().take(7).fold(1, |number, byte| (number << 8) | i64::from(*byte))
}

impl Services {
    pub(super) fn new(
        role: &Role,
        (sql, sessions): (Arc<SqlNode>, Arc<Sessions>),
        (lease, lease_start): (Arc<Lease>, LeaseStart),
        mock_secret: [u8; 32],
        meta_leader: MetaLeader,
    ) -> Arc<Services> {
        sql.system_identifier.get_or_init(|| system_identifier(&mock_secret) ^ sql.restore_id);
        sql.publishers.get_or_init(|| Box::new(crate::sql_client::Publishers::new(sql.options.limit_bytes)));
        Arc::new(Services {
            node: role.node.cluster.id(),
            sql,
            sessions,
            lease,
            lease_start: AtomicU64::new(lease_start.0),
            directory: role.directory.clone(),
            mock_secret,
            mock_verifiers: MockVerifiers::default(),
            meta_leader,
            is_cut_off: false,
            admission: AtomicU8::new(Admission::Open as u8),
            logins: AtomicUsize::new(0),
        })
    }

    /// Those that follow a gateway's, over the same SQL layer.
    pub(super) fn cut_off(
        &self,
        sessions: Arc<Sessions>,
        lease: Arc<Lease>,
        client: MetaLeaderClient,
    ) -> Arc<Services> {
        Arc::new(Services {
            sql: self.sql.clone(),
            sessions,
            lease,
            lease_start: AtomicU64::new(self.lease_start().0),
            directory: self.directory.clone(),
            mock_verifiers: MockVerifiers::default(),
            meta_leader: MetaLeader::Remote(client),
            is_cut_off: true,
            admission: AtomicU8::new(Admission::Open as u8),
            logins: AtomicUsize::new(0),
            ..*self
        })
    }

    /// Of the meta leader's lease.
    pub(crate) fn lease_start(&self) -> LeaseStart {
        LeaseStart(self.lease_start.load(SeqCst))
    }

    /// A gateway has resumed under another meta leader. Its idle sessions tell their relays.
    pub(super) fn set_lease_start(&self, start: LeaseStart) {
        self.lease_start.store(start.0, SeqCst);
        self.sessions.wake_all();
    }

    /// `None` on a gateway.
    pub(crate) fn of_leader(&self) -> Option<&LeaderServices> {
        match &self.meta_leader {
            MetaLeader::Here(leader) => Some(leader),
            MetaLeader::Remote(_) => None,
        }
    }

    pub(super) fn configure(&self, configured: &Configured) {
        self.sql.system.set_options(&configured.defaults);
        self.sessions.configure(configured.clone());
    }

    pub(crate) fn is_open(&self) -> bool {
        self.admission.load(SeqCst) == Admission::Open as u8 && !self.lease.is_over()
    }

    /// Whether sessions are to migrate or end as soon as they are idle.
    pub(crate) fn is_leaving(&self) -> bool {
        self.admission.load(SeqCst) == Admission::Leaving as u8 || self.lease.is_over()
    }

    pub(super) fn set_admission(&self, admission: Admission) {
        if self.admission.swap(admission as u8, SeqCst) != admission as u8 && admission != Admission::Open {
            self.sessions.wake_all();
        }
    }

    /// `None`: the client has to go elsewhere.
    pub(crate) fn begin_login(&self) -> Option<LoginGuard<'_>> {
        // In this order: `is_vacant` sees the login, or the login sees that it comes too late.
        self.logins.fetch_add(1, SeqCst);
        let guard = LoginGuard(self);
        self.is_open().then_some(guard)
    }

    /// Whether no client has a session here or is about to.
    pub(super) fn is_vacant(&self) -> bool {
        self.logins.load(SeqCst) == 0 && self.sessions.clients() == 0
    }

    /// Why a session may not resume, if so: see `resumption`.
    pub(crate) async fn refusal(&self, pid: i32, lease: LeaseStart) -> Result<Option<String>, Closed> {
        match &self.meta_leader {
            MetaLeader::Here(leader) => Ok(leader.resumption.check(pid, lease).err().map(str::to_owned)),
            MetaLeader::Remote(client) => client.refusal(pid, lease).await,
        }
    }

    pub(crate) fn revoke(&self, pid: i32) {
        match &self.meta_leader {
            MetaLeader::Here(leader) => leader.resumption.revoke(pid),
            MetaLeader::Remote(client) => client.revoke(pid),
        }
    }

    /// Ends the sessions that cannot move with 57P01, and stops what else runs.
    pub(super) async fn end(self: Arc<Services>) {
        if let Some(leader) = self.of_leader() {
            leader.balancer.stop();
        }
        // Their sessions end with the others.
        self.sql.sagas.close();
        self.end_sessions().await;
        if let Some(leader) = self.of_leader() {
            leader.backups.service.stop().await;
        }
        self.sql.stop().await;
    }

    pub(super) async fn end_sessions(&self) {
        self.sessions.close();
        self.sessions.terminate_all();
        until(DRAIN, || self.sessions.is_empty()).await;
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
