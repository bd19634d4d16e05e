//! The cluster interface that SQL uses. The server implements it.

use super::Recorder;
use cluster::members::MemberState;
use cluster::net::{LostRange, Status};
use cluster::proto::history::{Page, Request};
use futures::future::BoxFuture;
use sql_catalog::privilege::disclosure::Viewer;
use sql_types::{Result, SqlError};
use std::fmt::Debug;
use tokio::io::{AsyncRead, AsyncWrite};
use txn::{Route, SpanSet};

/// A byte stream to another node.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

pub trait Cluster: Send + Sync {
    /// Every member, this node included.
    fn nodes(&self) -> Vec<NodeRow>;
    fn ranges(&self) -> Vec<RangeRow>;
    /// A new authenticated stream to a follower that is alive and has caught up, with its id. The other end goes to
    /// `follower::Reader::serve`. `None`: there is no such follower.
    fn follower(&self) -> BoxFuture<'static, Option<(u64, Box<dyn Stream>)>>;
    /// Whether `follower` can succeed. Called for every statement that could run on a follower.
    fn has_follower(&self) -> bool;

    /// Returns the equivalent of PostgreSQL's WAL position, which never decreases. A store without nodes has none, and returns 0.
    fn log_position(&self) -> u64 {
        0
    }

    /// Returns the names and the metadata of the files of this node's Raft log.
    fn log_files(&self) -> std::io::Result<Vec<(String, std::fs::Metadata)>> {
        Ok(Vec::new())
    }

    /// Measures the file system of this node's data directory, if the system reports it.
    fn disk_space(&self) -> Option<storage::vfs::DiskSpace> {
        None
    }

    /// Returns the size of this node's files of a vector index.
    fn vector_index_bytes(&self, _storage_id: u64, _index: sql_types::Oid) -> u64 {
        0
    }

    /// Whether this node's disk is full, or at the meta leader that of any live node.
    fn has_full_disk(&self) -> bool {
        false
    }

    /// At the meta leader: the bytes that can be written before commits fail for lack of disk space. `None`: that is not known,
    /// or no single disk decides it.
    fn room_for_writes(&self) -> Option<u64> {
        None
    }

    /// This node's. `None`: the store has no nodes.
    fn node_id(&self) -> Option<u64> {
        None
    }

    /// `None`: the store has no nodes, and so no history.
    fn recorder(&self) -> Option<&Recorder> {
        None
    }

    /// The answer of a node, which may be this one. Any thread may block on it.
    fn history(&self, _node: u64, _request: Request) -> BoxFuture<'static, Result<Page>> {
        Box::pin(async { Err(SqlError::not_built("history in a store without nodes")) })
    }

    /// Runs the checks on all nodes, and returns what the viewer may see of them. It blocks for a few seconds at most.
    fn checks(&self, _viewer: Viewer<'_>) -> Result<Vec<CheckRow>> {
        Ok(Vec::new())
    }

    /// Ends when the state is on record. With `may_shrink`, fewer than three nodes may be left.
    fn set_node_state(
        &self,
        _node: u64,
        _state: MemberState,
        _may_shrink: bool,
    ) -> BoxFuture<'_, Result<()>> {
        Box::pin(async { Err(SqlError::not_built("draining a node of a store without nodes")) })
    }

    /// Returns the cluster as its leader sees it.
    fn status(&self) -> BoxFuture<'_, Result<Status>> {
        Box::pin(async { Err(SqlError::not_built("the status of a store without nodes")) })
    }

    /// See `cluster::net::Operator::recover_ranges`.
    fn recover_ranges(
        &self,
        _lost_nodes: Vec<u64>,
        _accepts_loss: bool,
        _after_range: u64,
    ) -> BoxFuture<'_, Result<(Vec<LostRange>, u64)>> {
        Box::pin(async { Err(SqlError::not_built("recovering ranges of a store without nodes")) })
    }

    /// Ends when `node` leads `range`.
    fn move_leader(&self, _range: u64, _node: u64) -> BoxFuture<'_, Result<()>> {
        Box::pin(async { Err(SqlError::not_built("moving a leader in a store without nodes")) })
    }

    /// At a gateway: `TxnDb::split_range` at the meta leader. Ends when this node's replica knows the outcome.
    fn split_range(&self, _parent: Route, _given: SpanSet) -> BoxFuture<'_, Result<()>> {
        Box::pin(async { Err(SqlError::internal("only a gateway asks for a split")) })
    }

    /// The same for `TxnDb::move_spans`.
    fn move_spans(&self, _source: Route, _target: Route, _spans: SpanSet) -> BoxFuture<'_, Result<()>> {
        Box::pin(async { Err(SqlError::internal("only a gateway asks for a move of spans")) })
    }
}

impl Debug for dyn Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Cluster")
    }
}

/// A row of `pg_checks`: a finding, a reason why a check is unknown, or a check that has passed.
#[derive(Clone, Debug, PartialEq)]
pub struct CheckRow {
    pub name: &'static str,
    pub topic: &'static str,
    /// `ok`, `warning`, `problem` or `unknown`.
    pub status: &'static str,
    /// It is false in the row that says that the viewer may not run the check.
    pub is_permitted: bool,
    pub database: Option<String>,
    pub finding: Option<String>,
    pub advice: Option<&'static str>,
}

/// A row of `pg_nodes`. `None`: not known.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeRow {
    pub id: u64,
    /// Where other nodes reach it, `host:port`.
    pub address: Option<String>,
    pub sql_address: Option<String>,
    pub locality: String,
    /// `active`, `draining`, `decommissioning` or `removed`.
    pub state: String,
    pub role: NodeRole,
    pub live: bool,
    /// Entries of the logs that it does not have yet.
    pub lag: Option<u64>,
    /// Commits that needed it would not wait for it.
    pub is_caught_up: bool,
    /// Every range that it stores would go on committing without it. `None`: the meta leader cannot tell yet.
    pub can_stop: Option<bool>,
    /// Why it cannot stop.
    pub reason: Option<String>,
    pub version: Option<String>,
    /// How far its clock is ahead of the leader's.
    pub clock_offset_ms: Option<i64>,
    /// It is a follower that runs sessions.
    pub is_gateway: bool,
    pub led_ranges: u64,
    /// The client sessions that run on it.
    pub sessions: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeRole {
    Leader,
    Voter,
    Learner,
    /// It gets or loses its vote, range by range.
    Changing,
    /// It holds no replica.
    None,
}

impl NodeRole {
    /// The inverse of `name`.
    pub fn named(name: &str) -> NodeRole {
        let roles = [NodeRole::Leader, NodeRole::Voter, NodeRole::Learner, NodeRole::Changing];
        roles.into_iter().find(|role| role.name() == name).unwrap_or(NodeRole::None)
    }

    pub fn name(self) -> &'static str {
        match self {
            NodeRole::Leader => "leader",
            NodeRole::Voter => "voter",
            NodeRole::Learner => "learner",
            NodeRole::Changing => "changing",
            NodeRole::None => "none",
        }
    }
}

/// A row of `pg_ranges`.
#[derive(Clone, Debug, PartialEq)]
pub struct RangeRow {
    pub id: u64,
    pub start_key: Vec<u8>,
    /// The exclusive end key; empty if unbounded.
    pub end_key: Vec<u8>,
    pub leader: Option<u64>,
    pub voters: Vec<u64>,
    pub learners: Vec<u64>,
    pub applied_index: u64,
    /// An estimate, old versions included.
    pub bytes: Option<u64>,
    /// An estimate, of all nodes.
    pub commits_per_second: f64,
    /// `None`: every node stores it.
    pub placed: Option<cluster::proto::server::status::Placed>,
}

/// SQL over a store without a cluster.
pub struct SingleNode;

impl Cluster for SingleNode {
    fn nodes(&self) -> Vec<NodeRow> {
        Vec::new()
    }

    fn ranges(&self) -> Vec<RangeRow> {
        Vec::new()
    }

    fn follower(&self) -> BoxFuture<'static, Option<(u64, Box<dyn Stream>)>> {
        Box::pin(async { None })
    }

    fn has_follower(&self) -> bool {
        false
    }
}
