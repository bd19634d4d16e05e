//! The interface to the other nodes that run sessions. `sql::distributed` implements it.
//!
//! A method that returns no future blocks its thread for a round trip: SQL functions and system views cannot wait otherwise.

use super::activity::Activity;
use super::admission::PoolStats;
use super::backups::ScheduleAction;
use super::jobs::Job;
use super::pending_rows::{PendingAnswer, PendingQuery};
use super::stats::{CountersPart, CountersReset};
use super::system::Alteration;
use super::{
    ExportedSnapshot, Finisher, JobRecord, Notification, PreparedInfo, RunningXid, SequenceState, Signal,
    StatsCounters, XidSnapshot, XidStatus,
};
use futures::future::BoxFuture;
use sql_catalog::catalog::{Change, SequenceDescriptor};
use sql_catalog::statistics::{TableId, TableStatistics};
use sql_syntax::words::Ending;
use sql_types::{Oid, Result, SqlError, interrupt};
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use storage::Ts;
use txn::Transaction;

/// Makes every wait that blocks on another node end when the statement of its thread is cancelled or times out.
pub fn interrupt_waits() {
    cluster::rpc::interrupt_waits_when(|| interrupt::cancellation().is_some());
}

/// Blocks until a request is answered, or the thread's statement is cancelled.
pub fn block_on<T>(request: impl Future<Output = Result<T>>) -> Result<T> {
    let cancelled =
        || interrupt::cancellation().unwrap_or_else(|| SqlError::internal("a wait was interrupted"));
    cluster::rpc::block_in_place(request).unwrap_or_else(|_| Err(cancelled()))
}

/// A request that has been sent.
pub type Pending<T> = BoxFuture<'static, Result<T>>;

/// What concerns all nodes, this one included.
pub trait AllNodes: Send + Sync {
    fn activity(&self) -> Result<Vec<(i32, Activity)>>;
    /// One for each role and node.
    fn pools(&self) -> Result<Vec<(Oid, PoolStats)>>;
    fn signal(&self, pid: i32, signal: Signal) -> Result<()>;
    /// A CancelRequest. Nobody waits for it.
    fn cancel(&self, pid: i32, secret: &[u8]);
    /// All listeners get the notifications of two commits in the same order.
    fn notify(&self, database: u32, notifications: Vec<Notification>) -> Pending<()>;
    /// Must be awaited before a commit that notifies. If this node or the meta leader fails before the result is dropped, the
    /// listeners of the channels are ended.
    fn intend_notify(&self, database: u32, channels: &[String]) -> Pending<Box<dyn Send + Sync>>;
    /// Calls `Sessions::end_listeners` on all nodes. Nobody waits for it.
    fn end_listeners(&self, database: u32, channels: &[String]);

    fn xid_status(&self, xid: u64) -> Result<Option<XidStatus>>;
    /// What the snapshot at `ts` sees.
    fn xid_snapshot(&self, ts: Ts) -> Result<XidSnapshot>;
    fn exported_snapshot(&self, id: &str) -> Result<Option<ExportedSnapshot>>;
    /// See `SqlNode::count_beyond`.
    fn count_beyond(&self, key: &[u8], row: &[u8]) -> Pending<()>;
    /// The meta leader calls this after `setval`. It ends when no gateway hands out a value that it cached before.
    fn discard_sequence(&self, sequence: &SequenceDescriptor) -> Pending<()>;

    fn alter_system(&self, alteration: Alteration) -> Pending<()>;
    fn reload_settings(&self) -> Result<()>;

    fn put_statistics(&self, table: TableId, statistics: &TableStatistics) -> Pending<()>;
    /// At the meta leader, which has removed them.
    fn forget_statistics(&self, tables: &[TableId]);
    /// Brings what the gateways have counted to the meta leader.
    fn collect_counters(&self) -> Pending<()>;
    /// The sums over all nodes.
    fn counters(&self, part: CountersPart) -> Result<Arc<StatsCounters>>;
    fn reset_counters(&self, reset: CountersReset) -> Result<()>;
}

/// What a gateway leaves to the meta leader.
pub trait MetaLeader: Send + Sync {
    /// Every node has the changes when this ends. `jobs` begin with the commit, and wait for `run_jobs`. The inner error is
    /// the commit's own.
    fn commit_catalog(
        &self,
        txn: Transaction,
        changes: Vec<Change>,
        jobs: Option<SessionJobs>,
    ) -> Pending<txn::Result<Option<Ts>>>;
    /// Drives the session's jobs to their end. If the future is dropped, they go on alone.
    fn run_jobs(&self, pid: i32, lock_timeout: Option<Duration>) -> Pending<()>;
    /// Makes `run_jobs` undo them.
    fn cancel_jobs(&self, pid: i32);
    /// Copies of all jobs.
    fn jobs(&self) -> Result<Vec<Arc<Job>>>;
    fn control_job(&self, id: Oid, action: ScheduleAction) -> Pending<bool>;

    fn next_oid(&self) -> Pending<Oid>;
    /// At least one transaction id that no other node assigns, and at most `count`.
    fn borrow_xids(&self, count: u64) -> Pending<Range<u64>>;
    /// Process ids, modulo 2³¹.
    fn borrow_pids(&self) -> Result<Range<u64>>;

    fn take_sequence(&self, sequence: &SequenceDescriptor, count: usize) -> Pending<Vec<i64>>;
    /// See `Sequences::take_back`. Nobody waits for it.
    fn return_sequence(&self, sequence: &SequenceDescriptor, ends: (i64, i64), count: usize);
    fn set_sequence(&self, sequence: &SequenceDescriptor, state: SequenceState) -> Pending<()>;
    fn sequence_state(&self, sequence: &SequenceDescriptor) -> Pending<SequenceState>;
    fn forget_sequence(&self, sequence: &SequenceDescriptor);

    fn pending_rows(&self, query: &PendingQuery) -> Pending<PendingAnswer>;
    /// The transaction has ended. Nobody waits for it.
    fn withdraw_rows(&self, owner: u32);

    fn prepare(&self, info: PreparedInfo, txn: Transaction, xid: Option<RunningXid>) -> Pending<()>;
    fn finish_prepared(&self, gid: &str, ending: Ending, may: Finisher) -> Pending<()>;
    fn prepared(&self) -> Result<Vec<PreparedInfo>>;
}

/// The jobs that a session's commit begins.
#[derive(Clone, Debug)]
pub struct SessionJobs {
    pub pid: i32,
    pub records: Vec<JobRecord>,
}

/// A node's way to the others. It is empty on a lone node, and at the meta leader until the first gateway comes.
#[derive(Clone, Default)]
pub struct Peers {
    all: Arc<OnceLock<Arc<dyn AllNodes>>>,
    meta_leader: Option<Arc<dyn MetaLeader>>,
}

impl Peers {
    pub fn of_gateway(meta_leader: Arc<dyn MetaLeader>) -> Peers {
        Peers { all: Arc::default(), meta_leader: Some(meta_leader) }
    }

    /// Only the first call counts.
    pub fn connect(&self, all: Arc<dyn AllNodes>) {
        self.all.get_or_init(|| all);
    }

    /// `None`: no other node runs sessions.
    pub fn all(&self) -> Option<&dyn AllNodes> {
        self.all.get().map(|all| &**all)
    }

    /// `None`: this is no gateway.
    pub fn meta_leader(&self) -> Option<&Arc<dyn MetaLeader>> {
        self.meta_leader.as_ref()
    }
}
