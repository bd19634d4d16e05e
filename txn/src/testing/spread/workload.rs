//! Random sessions on every node, and an operator who splits ranges and moves their spans and leaders.

use std::collections::BTreeSet;
use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;

use cluster::placement::Target;
use cluster::{NodeId, SplitAt};
use futures::future::{Either, join, join_all, select};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use simulator::world::MS;

use super::change_log::{self, Consumers};
use super::cluster::split;
use super::history::{History, Outcome, Row, Rows, Writer};
use super::role::{Service, Services};
use super::{ADVISORY, TABLE, WAIT, cold_key, key, sleep, table};
use crate::large::spill;
use crate::reserved::span_of;
use crate::testing::report::Report;
use crate::{
    Direction, Error, Isolation, Key, KvBlock, LatestSource, LockMode, LockScope, LockSession, MoveRefusal,
    Result, TableMode, Transaction, TxnDb, TxnOptions,
};

const SESSIONS_PER_NODE: usize = 3;
/// In each of the table's first three ranges.
const ACCOUNTS: u32 = 6;
const MAX_RANGES: usize = 9;
/// A session pauses for up to so long between two transactions.
pub(super) const THINK_TIME: u64 = 60 * MS;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mix {
    /// Writers lock their rows first, in key order unless there are faults.
    Bank,
    /// Half of the writers lock nothing, and leave conflicts to their commit.
    Counters,
}

pub(super) struct Workload {
    pub(super) services: Arc<Services>,
    mix: Mix,
    isolation: Isolation,
    /// Without them only conflicts may fail a statement. With them clients also cancel statements, and cause deadlocks.
    has_faults: bool,
    pub(super) logs_changes: bool,
    pub(super) takes_rare_paths: bool,
    /// Moves may fail then, and so may the commit of a large transaction.
    pub(super) kills_meta_leaders: bool,
    /// The operator also merges ranges and moves replicas.
    pub(super) reshapes: bool,
    pub(super) state: Mutex<WorkloadState>,
}

pub(super) struct WorkloadState {
    rng: StdRng,
    last_txn: u64,
    pub(super) history: History,
    pub(super) report: Report,
    pub(super) consumers: Consumers,
    /// Transactions and moves that are under way.
    pub(super) running: BTreeSet<u64>,
    pub(super) is_stopped: bool,
    pub(super) think_time: u64,
    ranges: usize,
}

impl WorkloadState {
    fn note_ranges(&mut self, count: usize) {
        self.report.add("merges", std::mem::replace(&mut self.ranges, count).saturating_sub(count) as u64);
    }
}

/// A transaction or a move, until it ends or its process dies.
struct Running<'w>(&'w Workload, u64);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.running.remove(&self.1);
        state.history.unlocked(self.1);
    }
}

impl Workload {
    pub(super) fn new(
        services: Arc<Services>,
        seed: u64,
        mix: Mix,
        isolation: Isolation,
        has_faults: bool,
    ) -> Workload {
        let (rng, (history, report, consumers, running)) = (StdRng::seed_from_u64(seed), Default::default());
        let state = WorkloadState {
            rng,
            last_txn: 0,
            history,
            report,
            consumers,
            running,
            is_stopped: false,
            think_time: THINK_TIME,
            ranges: 0,
        };
        Workload {
            services,
            mix,
            isolation,
            has_faults,
            logs_changes: false,
            takes_rare_paths: false,
            kills_meta_leaders: false,
            reshapes: false,
            state: Mutex::new(state),
        }
    }

    /// All that one process does.
    pub(super) async fn run(self: Arc<Self>, node: NodeId) {
        let runtime = simulator::tasks::Runtime::current().expect("a task runs in a process");
        for _ in 0..SESSIONS_PER_NODE {
            runtime.spawn(Box::pin(self.clone().client(node)));
        }
        if self.logs_changes {
            runtime.spawn(Box::pin(change_log::follow(self.clone(), node)));
            runtime.spawn(Box::pin(change_log::move_shards(self.clone(), node)));
        }
        join_all([self.operator(node), self.operator(node)]).await;
    }

    async fn client(self: Arc<Self>, node: NodeId) {
        while !self.state.lock().is_stopped {
            sleep(10 * MS).await;
            let Some(service) = self.services.of(node) else { continue };
            // The server ends the sessions of a lease that is over, but not in the same instant.
            let terminated = async {
                service.lease.ended().await;
                sleep(self.random(0..100 * MS)).await;
            };
            select(pin!(self.session(&service)), pin!(terminated)).await;
        }
    }

    async fn session(&self, service: &Service) {
        let session = LockSession::new(service.db.clone(), self.random(0..1 << 30));
        // Between two transactions it migrates, if its node has been elected.
        let stays =
            || self.services.of(service.node.id()).is_some_and(|now| Arc::ptr_eq(&now.db, &service.db));
        while stays() && !self.state.lock().is_stopped {
            let running = self.begin();
            let client = Client { workload: self, service, session: &session, id: running.1 };
            let cancels_after = (self.has_faults && self.chance(5)).then(|| self.random(0..8 * MS));
            let outcome = match cancels_after {
                None => Some(client.transaction().await),
                Some(micros) => match select(pin!(client.transaction()), pin!(sleep(micros))).await {
                    Either::Left((outcome, _)) => Some(outcome),
                    Either::Right(_) => None,
                },
            };
            session.rollback_to(0);
            drop(running);
            self.note(outcome);
            let think_time = self.state.lock().think_time;
            join(session.await_unlocks(), sleep(self.random(0..think_time))).await;
        }
    }

    fn note(&self, outcome: Option<Result<()>>) {
        let always_waits = self.mix == Mix::Bank && self.isolation == Isolation::ReadCommitted;
        self.count(match outcome {
            None => "cancelled",
            Some(Ok(())) => return,
            Some(Err(Error::WriteConflict { .. } | Error::ReadConflict { .. })) if !always_waits => {
                "conflicts"
            }
            // A real node waits for the range, which one thread cannot.
            Some(Err(error)) if error.to_string().contains("is unavailable") => "unavailable",
            Some(Err(error)) if !self.has_faults => {
                panic!("a statement has failed without a fault: {error:?}")
            }
            Some(Err(Error::Deadlock { .. })) => "deadlocks",
            Some(Err(Error::OutcomeUnknown)) => "unknown outcomes",
            Some(Err(error)) if error.retry() || matches!(error, Error::DiskFull) => "failures",
            Some(Err(error)) => panic!("a statement has failed for good: {error:?}"),
        });
    }

    async fn operator(&self, node: NodeId) {
        while !self.state.lock().is_stopped {
            sleep(self.random(0..300 * MS)).await;
            let Some(Service { db, .. }) = self.services.of(node).filter(|it| it.db.epoch() == 0) else {
                continue;
            };
            if self.reshapes {
                let _running = self.begin();
                // The planner or another operator may be in the way.
                drop(self.reshape(&db).await);
                continue;
            }
            let (_running, key, to) = (self.begin(), self.any_key(), NodeId(self.random(1..4)));
            let moved = async {
                if db.ranges().all().len() < MAX_RANGES && self.chance(10) {
                    split(&db, &key).await?;
                    self.count("splits");
                }
                if !db.ranges().has_placed() && self.chance(25) && self.move_span(&db).await? {
                    self.count("span moves");
                }
                let range = db.ranges().find(&key).expect("ranges tile the keys").range;
                match db.move_leader(range, to).await {
                    // The node may lag for a moment. The balancer, too, tries again with its next plan.
                    Err(Error::CannotMove { reason })
                        if !self.has_faults && reason.is_transient() && reason != MoveRefusal::NotPlaced =>
                    {
                        sleep(250 * MS).await;
                        db.move_leader(range, to).await
                    }
                    outcome => outcome,
                }
            };
            match moved.await {
                Ok(()) => self.count("moves"),
                Err(Error::CannotMove { reason: MoveRefusal::SystemRange | MoveRefusal::NotPlaced }) => {}
                Err(error) => assert!(
                    self.has_faults || self.kills_meta_leaders,
                    "a move has failed without a fault: {error}"
                ),
            }
        }
    }

    /// Splits, merges or moves a placed range.
    async fn reshape(&self, db: &Arc<TxnDb>) -> Result<()> {
        let keys = [self.any_key(), self.any_key()];
        let [range, other] = keys.each_ref().map(|key| db.ranges().find(key));
        let (Some(range), Some(other)) = (range, other) else { return Ok(()) };
        let count = db.ranges().all().len();
        self.state.lock().note_ranges(count);
        match self.random(0..100) {
            0..12 if count < MAX_RANGES && range.can_split(&SplitAt::Key(keys[0].to_vec())) => {
                if db.split_range(&range, SplitAt::Key(keys[0].to_vec())).await? {
                    self.count("splits");
                }
            }
            0..25 => db.request_merge(range.range, other.range),
            25..40 => {
                let members = db.backend.leader().ok_or(Error::NotLeader)?.members().present();
                let mut nodes = Vec::from_iter(members.iter().map(|member| member.id));
                nodes.shuffle(&mut self.state.lock().rng);
                db.request_move(
                    range.range,
                    Target { voters: nodes[..3].iter().copied().collect(), ..Target::default() },
                );
            }
            _ => {
                let to = range.voters()[self.random(0..range.voters().len() as u64) as usize];
                db.move_leader(range.range, to).await?;
                self.count("moves");
            }
        }
        Ok(())
    }

    /// One account goes to the range of another one.
    async fn move_span(&self, db: &Arc<TxnDb>) -> Result<bool> {
        let keys = [self.any_key(), self.any_key()];
        let [source, target] =
            keys.each_ref().map(|key| db.ranges().find(key).expect("ranges tile the keys").route());
        db.move_spans(source, target, span_of(&keys[0]).into()).await
    }

    fn begin(&self) -> Running<'_> {
        let state = &mut *self.state.lock();
        state.last_txn += 1;
        state.running.insert(state.last_txn);
        Running(self, state.last_txn)
    }

    fn any_key(&self) -> Key {
        key(self.random(0..3) as u32, self.random(0..ACCOUNTS.into()) as u32)
    }

    /// Up to three, ascending. Often they are neighbours, and so in one range.
    fn some_keys(&self) -> Vec<Key> {
        let (range, is_near) = (self.random(0..3) as u32, self.chance(50));
        let one =
            |_| if is_near { key(range, self.random(0..ACCOUNTS.into()) as u32) } else { self.any_key() };
        Vec::from_iter((0..self.random(1..4)).map(one).collect::<BTreeSet<Key>>())
    }

    fn random(&self, range: Range<u64>) -> u64 {
        self.state.lock().rng.random_range(range)
    }

    fn chance(&self, percent: u64) -> bool {
        self.random(0..100) < percent
    }

    fn count(&self, what: &str) {
        self.state.lock().report.add(what, 1);
    }
}

/// One transaction of a session.
struct Client<'c> {
    workload: &'c Workload,
    service: &'c Service,
    session: &'c LockSession,
    id: u64,
}

impl Client<'_> {
    async fn transaction(&self) -> Result<()> {
        let mut txn =
            self.session.begin(TxnOptions { isolation: self.workload.isolation, ..TxnOptions::default() });
        txn.set_tag(self.id);
        match self.workload.random(0..100) {
            0..10 => self.audit(txn).await,
            10..25 => self.select(&mut txn, &self.workload.some_keys()).await.map(drop),
            25..28 => self.lock_objects(txn).await,
            28..36 => self.read_cold_row(txn).await,
            _ => self.transfer(txn).await,
        }
    }

    /// Scans the table.
    async fn audit(&self, mut txn: Transaction) -> Result<()> {
        let acknowledged = self.workload.state.lock().history.acknowledged.clone();
        self.service.db.refresh().await?;
        let snapshot = txn.start_statement();
        let mut rows: Rows = acknowledged.keys().map(|key| (key.clone(), Row::default())).collect();
        rows.remove(&cold_key());
        let (mut scan, mut block) = (txn.view().scan(table(), Direction::Forward).caching(), KvBlock::new());
        while scan.next_block(8, usize::MAX, &mut block).await? {
            rows.extend(block.iter().map(|(key, row)| (Key::copy_from_slice(key), Row::decode(Some(row)))));
        }
        self.confirm().await?;
        self.workload.state.lock().history.read(snapshot, &rows, &acknowledged);
        let sum: i64 = rows.values().map(|row| row.balance).sum();
        assert_eq!(sum, 0, "half a commit or a lost update at {snapshot}: {rows:?}");
        self.workload.count("audits");
        Ok(())
    }

    /// The first statement of a transaction, which takes its snapshot as the SQL layer does.
    async fn select(&self, txn: &mut Transaction, keys: &[Key]) -> Result<Rows> {
        let acknowledged = self.workload.state.lock().history.acknowledged.clone();
        match self.workload.isolation.keeps_snapshot() {
            true => self.service.db.refresh().await?,
            false => self.service.db.refresh_for(&Vec::from_iter(keys.iter().map(span_of))).await?,
        }
        let snapshot = txn.start_statement();
        let found = txn.view().get_many(keys).await?;
        let rows = keys.iter().cloned().zip(found.iter().map(|row| Row::decode(row.as_deref()))).collect();
        self.confirm().await?;
        self.workload.state.lock().history.read(snapshot, &rows, &acknowledged);
        Ok(rows)
    }

    async fn read_cold_row(&self, mut txn: Transaction) -> Result<()> {
        if self.service.db.epoch() > 0 && self.service.db.is_fresh(&span_of(&cold_key())) {
            self.workload.count("leased reads");
        }
        self.select(&mut txn, &[cold_key()]).await.map(drop)
    }

    async fn lock_objects(&self, mut txn: Transaction) -> Result<()> {
        let mode = [TableMode::Share, TableMode::Exclusive][self.workload.random(0..2) as usize];
        let object = if self.workload.chance(70) { ADVISORY } else { TABLE };
        match object {
            TABLE => txn.lock_table(TABLE, mode, WAIT).await?,
            _ => drop(self.session.lock(object, mode, LockScope::Transaction, WAIT).await?),
        }
        self.locked(&object.key(), mode);
        sleep(self.workload.random(0..10 * MS)).await;
        Ok(())
    }

    /// Reads some keys, and moves money between others.
    async fn transfer(&self, mut txn: Transaction) -> Result<()> {
        let workload = self.workload;
        txn.lock_table(TABLE, TableMode::RowExclusive, WAIT).await?;
        self.locked(&TABLE.key(), TableMode::RowExclusive);
        let keys = if workload.random(0..300) == 0 { vec![cold_key()] } else { workload.some_keys() };
        let others = if workload.chance(30) { workload.some_keys() } else { vec![] };
        let mut reads = self.select(&mut txn, &[&keys[..], &others].concat()).await?;
        let is_optimistic = workload.mix == Mix::Counters && workload.chance(50);
        let mut writes = match is_optimistic {
            true if workload.isolation.keeps_snapshot() => {
                keys.iter().map(|key| (key.clone(), reads[key])).collect()
            }
            true => require_newest(&mut txn, keys).await?,
            false => self.lock_rows(&mut txn, keys).await?,
        };
        let (amount, payees) = (workload.random(1..100).cast_signed(), writes.len() as i64 - 1);
        for (at, (key, row)) in writes.iter_mut().enumerate() {
            let change = if at == 0 { -amount * payees } else { amount };
            *row = Row { writer: self.id, count: row.count + 1, balance: row.balance + change };
            txn.put(key.clone(), row.encode());
            if workload.logs_changes {
                change_log::log(&mut txn, key, *row);
            }
        }
        if workload.random(0..300) < if workload.takes_rare_paths { 45 } else { 1 } {
            spill::spill(&mut txn).await?;
            workload.count("spills");
        } else if workload.takes_rare_paths
            && !is_optimistic
            && self.service.db.epoch() == 0
            && workload.chance(40)
        {
            txn.prepare().await?;
            workload.count("prepares");
            sleep(workload.random(0..50 * MS)).await;
        }
        reads.retain(|_, _| workload.isolation == Isolation::Serializable);
        let may_fail = workload.kills_meta_leaders && !txn.can_detach();
        match self.commit(txn, Writer { writes, reads, outcome: Outcome::Unknown }).await {
            Err(Error::LeadershipLost) if may_fail => Ok(()),
            outcome => outcome,
        }
    }

    async fn lock_rows(&self, txn: &mut Transaction, mut keys: Vec<Key>) -> Result<Rows> {
        if self.workload.has_faults && self.workload.chance(20) {
            keys.shuffle(&mut self.workload.state.lock().rng);
        }
        let mut rows = Rows::new();
        // One by one, or in a batch.
        for some in keys.chunks(if self.workload.chance(50) { 1 } else { keys.len() }) {
            for (key, locked) in some.iter().zip(txn.lock(some, LockMode::Update, WAIT).await?) {
                self.locked(key, LockMode::Update);
                rows.insert(key.clone(), Row::decode(locked.newest.as_deref()));
            }
        }
        // The client takes its time, in which ranges move.
        sleep(self.workload.random(0..3 * MS)).await;
        Ok(rows)
    }

    async fn commit(&self, txn: Transaction, writer: Writer) -> Result<()> {
        let ranges = self.service.db.backend.parts(&Vec::from_iter(writer.writes.keys()))?.len();
        self.workload.state.lock().history.unlocked(self.id);
        self.workload.state.lock().history.writers.insert(self.id, writer);
        let commit = txn.commit().await;
        let outcome = match &commit {
            Ok(commit) => Outcome::Committed(commit.ts.expect("it has written")),
            Err(Error::OutcomeUnknown) => Outcome::Unknown,
            Err(_) => Outcome::Aborted,
        };
        self.workload.state.lock().history.ended(self.id, outcome);
        commit?;
        self.workload.count(if ranges > 1 { "commits across ranges" } else { "commits in one range" });
        self.workload.count(if self.service.db.epoch() > 0 {
            "commits of gateways"
        } else {
            "commits of the meta leader"
        });
        Ok(())
    }

    fn locked(&self, key: &Key, modes: impl Into<crate::lock::Modes>) {
        self.workload.state.lock().history.locked(self.id, key, modes.into(), &self.service.lease);
    }

    /// The server sends nothing to a client unless its lease is valid.
    async fn confirm(&self) -> Result<()> {
        if self.service.lease.confirmed().await { Ok(()) } else { Err(Error::LeadershipLost) }
    }
}

/// The newest rows, which the commit requires to be unchanged.
async fn require_newest(txn: &mut Transaction, keys: Vec<Key>) -> Result<Rows> {
    let mut rows = Rows::new();
    for key in keys {
        let latest = txn.latest(&key).await?;
        let LatestSource::Committed(ts) = latest.source else { panic!("nothing is written yet") };
        txn.require(key.clone(), ts);
        rows.insert(key, Row::decode(latest.row.as_deref()));
    }
    Ok(rows)
}
