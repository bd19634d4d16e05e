//! A session's current activity, for `pg_stat_activity`: written by the session, read by all.

use super::WaitEvent;
use sql_types::Oid;
use sql_types::types::now;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

/// Bytes of a statement's text that others see: PostgreSQL's default of `track_activity_query_size`.
const MAX_TEXT: usize = 1023;

/// A client's address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Peer {
    Tcp(SocketAddr),
    /// At the Unix socket of its node.
    Local,
}

impl Peer {
    pub fn address(self) -> Option<SocketAddr> {
        match self {
            Peer::Tcp(address) => Some(address),
            Peer::Local => None,
        }
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Peer::Tcp(address) => address.fmt(f),
            Peer::Local => f.write_str("[local]"),
        }
    }
}

/// Times are microseconds since 2000-01-01 UTC.
#[derive(Clone, Debug, Default)]
pub struct Activity {
    /// `Oid::NONE` until the client is known.
    pub database: Oid,
    pub database_name: Arc<str>,
    pub role: Oid,
    pub role_name: Arc<str>,
    pub application_name: String,
    pub client: Option<Peer>,
    /// The server address that the client connected to.
    pub server: Option<SocketAddr>,
    pub is_encrypted: bool,
    pub backend_start: i64,
    pub transaction_start: Option<i64>,
    pub query_start: Option<i64>,
    pub state_change: Option<i64>,
    pub state: BackendState,
    /// Its statement waits for admission.
    pub is_queued: bool,
    pub query: String,
    /// Only `SessionHandle::current_activity` fills in this and what follows.
    pub wait: Option<WaitEvent>,
    pub lock_wait_start: Option<i64>,
    /// 0: none.
    pub query_id: i64,
    /// A transaction has an id once it has written.
    pub xid: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BackendState {
    Active,
    #[default]
    Idle,
    InTransaction,
    InFailedTransaction,
}

impl BackendState {
    pub fn name(self) -> &'static str {
        match self {
            BackendState::Active => "active",
            BackendState::Idle => "idle",
            BackendState::InTransaction => "idle in transaction",
            BackendState::InFailedTransaction => "idle in transaction (aborted)",
        }
    }
}

impl Activity {
    pub(super) fn begin(client: Option<Peer>) -> Activity {
        Activity { client, backend_start: now(), ..Activity::default() }
    }

    /// A statement begins at `start`.
    pub fn run(&mut self, text: &str, start: i64, transaction_start: i64) {
        let mut end = text.len().min(MAX_TEXT);
        while !text.is_char_boundary(end) {
            end -= 1;
        }
        self.query.clear();
        self.query.push_str(&text[..end]);
        self.query_start = Some(start);
        self.state_change = Some(start);
        self.transaction_start = Some(transaction_start);
        self.state = BackendState::Active;
    }

    /// The session waits for its client.
    pub fn set_idle(&mut self, phase: Phase) {
        self.state = match phase {
            Phase::Idle | Phase::Implicit => BackendState::Idle,
            Phase::Block => BackendState::InTransaction,
            Phase::Failed => BackendState::InFailedTransaction,
        };
        if self.state == BackendState::Idle {
            self.transaction_start = None;
        }
        self.state_change = Some(now());
    }
}

/// The current phase of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// No transaction.
    Idle,
    /// A statement's own transaction, or one over a simple batch or a pipeline up to Sync.
    Implicit,
    /// Between BEGIN and COMMIT.
    Block,
    /// A block in which a statement failed.
    Failed,
}
