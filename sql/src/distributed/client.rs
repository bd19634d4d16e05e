//! The calls of `shared::peers`, as requests to the meta leader.

use super::proto::leader_request::Kind;
use super::proto::{self, Empty};
use super::wire::{self, ask_leader, ask_leader_once, notify_leader};
use super::{
    Local, catalog, jobs, meta_leader, notifications, numbers, pending_rows, prepared, sessions, settings,
    statistics,
};
use bytes::Bytes;
use sql_catalog::catalog::{Change, SequenceDescriptor};
use sql_catalog::statistics::{TableId, TableStatistics};
use sql_catalog::txn_error;
use sql_runtime::node::SqlNode;
use sql_state::shared::activity::Activity;
use sql_state::shared::admission::PoolStats;
use sql_state::shared::backups::ScheduleAction;
use sql_state::shared::jobs::Job;
use sql_state::shared::peers::{AllNodes, MetaLeader, Pending, SessionJobs, block_on};
use sql_state::shared::pending_rows::{PendingAnswer, PendingQuery};
use sql_state::shared::stats::{CountersPart, CountersReset};
use sql_state::shared::system::Alteration;
use sql_state::shared::{
    ExportedSnapshot, Finisher, Notification, PreparedInfo, RunningXid, SequenceState, Sessions, Signal,
    StatsCounters, XidSnapshot, XidStatus,
};
use sql_syntax::words::Ending;
use sql_types::{Oid, Result, SqlError, SqlState};

use futures::future::ready;
use futures::{FutureExt, TryFutureExt};
use prost::Message;
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;
use storage::Ts;
use txn::{Transaction, TxnDb};

/// A gateway's way to the meta leader.
#[derive(Clone)]
pub(super) struct LeaderClient {
    pub(super) db: Arc<TxnDb>,
}

impl LeaderClient {
    /// Sends the request at once.
    pub(super) fn ask<M: Message + Default + 'static>(&self, kind: Kind) -> Pending<M> {
        ask_leader(&self.db, kind)
    }

    /// The same for a request that commits something.
    pub(super) fn commit<M: Message + Default + 'static>(&self, kind: Kind) -> Pending<M> {
        ask_leader_once(&self.db, kind)
    }

    pub(super) fn notify(&self, kind: Kind) {
        notify_leader(&self.db, kind);
    }
}

impl MetaLeader for LeaderClient {
    fn commit_catalog(
        &self,
        txn: Transaction,
        changes: Vec<Change>,
        jobs: Option<SessionJobs>,
    ) -> Pending<txn::Result<Option<Ts>>> {
        txn::Uncancellable::new(catalog::commit_at_leader(self.clone(), txn, changes, jobs)).boxed()
    }

    fn run_jobs(&self, pid: i32, lock_timeout: Option<Duration>) -> Pending<()> {
        let run = proto::RunJobs { pid, lock_timeout_micros: lock_timeout.map(wire::micros) };
        let explain = |error: SqlError| {
            if error.code() == SqlState::STATEMENT_COMPLETION_UNKNOWN { jobs::left_running() } else { error }
        };
        self.commit(Kind::RunJobs(run)).map_err(explain).boxed()
    }

    fn cancel_jobs(&self, pid: i32) {
        self.notify(Kind::CancelJobs(pid));
    }

    fn jobs(&self) -> Result<Vec<Arc<Job>>> {
        let listed: proto::Jobs = block_on(self.ask(Kind::ListJobs(Empty {})))?;
        listed.jobs.iter().map(jobs::copy).collect()
    }

    fn control_job(&self, id: Oid, action: ScheduleAction) -> Pending<bool> {
        self.ask(Kind::ControlJob(wire::put_control(id, action)))
            .map_ok(|flag: proto::Flag| flag.value)
            .boxed()
    }

    fn next_oid(&self) -> Pending<Oid> {
        let oid = |sent: proto::Range| u32::try_from(sent.start).map(Oid).map_err(|_| wire::malformed());
        self.ask(Kind::NextOid(Empty {})).map(move |sent| oid(sent?)).boxed()
    }

    fn borrow_xids(&self, count: u64) -> Pending<Range<u64>> {
        self.ask(Kind::LendXids(count)).map(|sent| wire::range(sent?)).boxed()
    }

    fn borrow_pids(&self) -> Result<Range<u64>> {
        wire::range(block_on(self.ask(Kind::LendPids(Empty {})))?)
    }

    fn take_sequence(&self, sequence: &SequenceDescriptor, count: usize) -> Pending<Vec<i64>> {
        let take =
            proto::TakeSequence { sequence: Some(numbers::put_sequence(sequence)), count: count as u64 };
        let values = |sent: proto::SequenceValues| Some(sent.values).filter(|values| !values.is_empty());
        self.ask(Kind::TakeSequence(take)).map(move |sent| values(sent?).ok_or_else(wire::malformed)).boxed()
    }

    fn return_sequence(&self, sequence: &SequenceDescriptor, (first, last): (i64, i64), count: usize) {
        if let Ok(count) = u32::try_from(count) {
            let sequence = Some(numbers::put_sequence(sequence));
            self.notify(Kind::ReturnSequence(proto::ReturnSequence { sequence, first, last, count }));
        }
    }

    fn set_sequence(&self, sequence: &SequenceDescriptor, state: SequenceState) -> Pending<()> {
        let state = Some(proto::SequenceState { last: state.last, called: state.called });
        self.commit(Kind::SetSequence(proto::SetSequence {
            sequence: Some(numbers::put_sequence(sequence)),
            state,
        }))
    }

    fn sequence_state(&self, sequence: &SequenceDescriptor) -> Pending<SequenceState> {
        let state = |sent: proto::SequenceState| SequenceState { last: sent.last, called: sent.called };
        self.ask(Kind::SequenceState(numbers::put_sequence(sequence))).map_ok(state).boxed()
    }

    fn forget_sequence(&self, sequence: &SequenceDescriptor) {
        self.notify(Kind::ForgetSequence(numbers::put_sequence(sequence)));
    }

    fn pending_rows(&self, query: &PendingQuery) -> Pending<PendingAnswer> {
        self.ask(Kind::PendingRows(pending_rows::put_query(query)))
            .map(|sent| pending_rows::answer(sent?))
            .boxed()
    }

    fn withdraw_rows(&self, owner: u32) {
        self.notify(Kind::WithdrawRows(owner));
    }

    fn prepare(&self, info: PreparedInfo, txn: Transaction, xid: Option<RunningXid>) -> Pending<()> {
        prepared::prepare_at_leader(self.clone(), info, txn, xid).boxed()
    }

    fn finish_prepared(&self, gid: &str, ending: Ending, may: Finisher) -> Pending<()> {
        self.commit(Kind::FinishPrepared(prepared::put_finish(gid, ending, may)))
    }

    fn prepared(&self) -> Result<Vec<PreparedInfo>> {
        let listed: proto::PreparedList = block_on(self.ask(Kind::ListPrepared(Empty {})))?;
        Ok(listed.prepared.into_iter().map(prepared::info).collect())
    }
}

/// Any node's way to all nodes. It lives in what it points at.
pub(super) struct ClusterClient {
    node: Weak<SqlNode>,
    sessions: Weak<Sessions>,
}

impl ClusterClient {
    pub(super) fn connect(Local { node, sessions }: &Local) {
        let client = ClusterClient { node: Arc::downgrade(node), sessions: Arc::downgrade(sessions) };
        node.peers.connect(Arc::new(client));
        sessions.connect(&node.peers);
    }

    fn local(&self) -> Result<Local> {
        let (node, sessions) = self
            .node
            .upgrade()
            .zip(self.sessions.upgrade())
            .ok_or_else(|| txn_error(txn::Error::LeadershipLost))?;
        Ok(Local { node, sessions })
    }

    fn call<M: Message + Default + 'static>(
        &self,
        kind: Kind,
        send: fn(&Arc<TxnDb>, Kind) -> Pending<M>,
    ) -> Pending<M> {
        match self.local() {
            Ok(local) => match local.node.db.meta_leader() {
                Some(_) => send(&local.node.db, kind),
                None => meta_leader::serve(local, kind).map(|body| wire::decode(body?)).boxed(),
            },
            Err(error) => ready(Err(error)).boxed(),
        }
    }

    fn ask<M: Message + Default + 'static>(&self, kind: Kind) -> Pending<M> {
        self.call(kind, ask_leader)
    }
}

impl AllNodes for ClusterClient {
    fn activity(&self) -> Result<Vec<(i32, Activity)>> {
        let all: proto::Sessions = block_on(self.ask(Kind::Activity(Empty {})))?;
        all.sessions.into_iter().map(sessions::activity).collect()
    }

    fn pools(&self) -> Result<Vec<(Oid, PoolStats)>> {
        let all: proto::Sessions = block_on(self.ask(Kind::Activity(Empty {})))?;
        Ok(all.pools.iter().map(sessions::pool).collect())
    }

    fn signal(&self, pid: i32, signal: Signal) -> Result<()> {
        let terminates = signal == Signal::Terminate;
        block_on(self.ask(Kind::Signal(proto::Signal { pid, terminates, secret: None })))
    }

    fn cancel(&self, pid: i32, secret: &[u8]) {
        let signal = proto::Signal { pid, terminates: false, secret: Some(Bytes::copy_from_slice(secret)) };
        tokio::spawn(self.ask::<()>(Kind::Signal(signal)));
    }

    fn notify(&self, database: u32, notifications: Vec<Notification>) -> Pending<()> {
        match self.local() {
            Ok(local) => notifications::send(local, database, &notifications),
            Err(error) => ready(Err(error)).boxed(),
        }
    }

    fn intend_notify(&self, database: u32, channels: &[String]) -> Pending<Box<dyn Send + Sync>> {
        let (local, intent) =
            (self.local(), proto::Notify { database, committing: channels.to_vec(), ..Default::default() });
        Box::pin(async move { notifications::intend(&local?.node.db, intent).await })
    }

    fn end_listeners(&self, database: u32, channels: &[String]) {
        let lost = proto::Notify { database, lost: channels.to_vec(), ..Default::default() };
        tokio::spawn(self.ask::<()>(Kind::Notify(lost)));
    }

    fn xid_status(&self, xid: u64) -> Result<Option<XidStatus>> {
        block_on(self.ask(Kind::XidStatus(xid))).map(numbers::status)
    }

    fn xid_snapshot(&self, ts: Ts) -> Result<XidSnapshot> {
        let proto::Xids { next, running, is_pending } = block_on(self.ask(Kind::XidSnapshot(ts.0)))?;
        Ok(XidSnapshot::new(next, running, !is_pending))
    }

    fn exported_snapshot(&self, id: &str) -> Result<Option<ExportedSnapshot>> {
        let found: proto::FoundSnapshot = block_on(self.ask(Kind::FindSnapshot(id.to_owned())))?;
        found.snapshot.map(|snapshot| numbers::import(&self.local()?.node, snapshot)).transpose()
    }

    fn count_beyond(&self, key: &[u8], row: &[u8]) -> Pending<()> {
        let (key, row) = (Bytes::copy_from_slice(key), Bytes::copy_from_slice(row));
        self.ask(Kind::CountBeyond(proto::CountBeyond { key, row }))
    }

    fn discard_sequence(&self, sequence: &SequenceDescriptor) -> Pending<()> {
        match self.local() {
            Ok(local) => numbers::discard_sequence(&local.node, sequence),
            Err(error) => ready(Err(error)).boxed(),
        }
    }

    fn alter_system(&self, alteration: Alteration) -> Pending<()> {
        self.call(Kind::AlterSystem(settings::put_alteration(alteration)), ask_leader_once)
    }

    fn reload_settings(&self) -> Result<()> {
        block_on(self.ask(Kind::ReloadSettings(Empty {})))
    }

    fn put_statistics(&self, table: TableId, statistics: &TableStatistics) -> Pending<()> {
        match statistics::put_table(table, Some(statistics)) {
            Ok(put) => self.ask(Kind::PutStatistics(put)),
            Err(error) => ready(Err(error)).boxed(),
        }
    }

    fn forget_statistics(&self, tables: &[TableId]) {
        if let Some(published) =
            self.local().ok().and_then(|local| statistics::publish(&local.node, tables).ok())
        {
            tokio::spawn(published);
        }
    }

    fn collect_counters(&self) -> Pending<()> {
        self.ask(Kind::CollectCounters(Empty {}))
    }

    fn counters(&self, part: CountersPart) -> Result<Arc<StatsCounters>> {
        let request = proto::ReadCounters { of_statements: part == CountersPart::Statements };
        let totals = StatsCounters::default();
        totals.add(block_on(self.ask(Kind::ReadCounters(request)))?, &self.local()?.node.catalog);
        Ok(Arc::new(totals))
    }

    fn reset_counters(&self, reset: CountersReset) -> Result<()> {
        block_on(self.ask(Kind::ResetCounters(statistics::put_reset(reset))))
    }
}
