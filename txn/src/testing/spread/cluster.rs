//! A test's handle on the simulated nodes. Whatever does not go as a method says is a panic.

use std::collections::BTreeSet;
use std::pin::{Pin, pin};
use std::sync::Arc;

use bytes::Bytes;
use cluster::proto::rpc;
use cluster::proto::txn::Request;
use cluster::proto::txn::request::Kind;
use cluster::{NodeId, SplitAt};
use futures::FutureExt;
use futures::future::join;
use prost::Message as _;
use simulator::channels::Message;
use simulator::host::Process;
use simulator::world::{SECOND, Verdict, World};
use storage::engine::{Engine as _, Iter as _, RangeId, ReadMode, Snapshot as _, Space};

use super::role::{self, Service, Services};
use super::{WAIT, key};
use crate::injected::Bug;
use crate::large::record;
use crate::large::spill_area::{self, Layout};
use crate::parallel_commit::steps::left_behind;
use crate::{Key, LockMode, Placements, Result, Transaction, TxnDb, TxnOptions};

/// Of anything that has to end: above a failover and the timeouts of connections.
pub(super) const TIMEOUT: u64 = 20 * SECOND;

pub(super) struct Cluster {
    pub(super) world: World,
    pub(super) services: Arc<Services>,
    /// The workload writes and follows the change log.
    pub(super) logs_changes: bool,
    /// Many of its transactions spill or are prepared.
    pub(super) takes_rare_paths: bool,
    /// The workload has no other faults.
    pub(super) kills_meta_leaders: bool,
    /// The workload's ranges are not placed, so gateways lead none.
    pub(super) stays_global: bool,
    last_tag: u64,
}

/// The simulator's own invariants hold under transactions too.
pub(super) fn holds<T>(verdict: Verdict<T>) -> T {
    verdict.unwrap_or_else(|why| panic!("{why}"))
}

/// `None`: it is a response, a cancellation or a resumption.
pub(super) fn request(message: &Message) -> Option<Kind> {
    let is_request =
        (message.envelope.kind(), message.envelope.service()) == (rpc::Kind::Request, rpc::Service::Txn);
    let body = is_request.then(|| message.envelope.body.clone())?;
    Request::decode(body).expect("a node has encoded it").kind
}

/// Splits the range of a key there, unless one begins there already.
pub(super) async fn split(db: &Arc<TxnDb>, key: &Key) -> Result<RangeId> {
    loop {
        let (range, at) = (db.ranges().find(key).expect("ranges tile the keys"), SplitAt::Key(key.to_vec()));
        if !range.can_split(&at) {
            return Ok(range.range);
        }
        db.split_range(&range, at).await?;
    }
}

fn spilled_keys(world: &World, node: NodeId) -> BTreeSet<Key> {
    let (all, mut keys) = (cluster::spill::all(), BTreeSet::new());
    let read = world.hosts[&node].engine.snapshot().iter(Space::Intent, &all, ReadMode::Block).and_then(
        |mut iter| {
            let mut is_valid = iter.seek_ge(&all.lo)?;
            while is_valid {
                keys.insert(Key::copy_from_slice(spill_area::user_key(iter.key())?));
                is_valid = iter.next()?;
            }
            Ok(())
        },
    );
    read.map(|()| keys).expect("memory does not fail")
}

/// A follower that has restarted may not know that its last entries are committed, until it reads them.
fn lags(world: &World, node: NodeId, range: impl Fn(&Process) -> Option<RangeId>) -> bool {
    let applied = |process: &Process| Some(process.node.apply_state(range(process)?)?.applied);
    let own = world.hosts[&node].process.as_ref().and_then(applied);
    own.is_some() && world.processes().any(|process| applied(process) > own)
}

/// Of a spill area in the ranges: an entry on a node that runs, or its record.
pub(super) fn spill_area_left(world: &World) -> Option<String> {
    world.processes().map(|process| process.pid.node).find_map(|node| {
        let records = record::all(&world.hosts[&node].engine.snapshot(), Layout::InRanges);
        let (mut records, mut keys) = (records.expect("memory does not fail"), spilled_keys(world, node));
        records.retain(|_| !lags(world, node, |_| Some(crate::participant::RANGE)));
        keys.retain(|key| !lags(world, node, |process| process.node.ranges().id_of(key)));
        (records.len() + keys.len() > 0)
            .then(|| format!("node {} is left with a spill area: {records:?}, {keys:?}", node.0))
    })
}

impl Cluster {
    pub(super) fn new(seed: u64, nodes: usize, bug: Option<Bug>) -> Cluster {
        let (mut world, services) =
            (World::new(seed, nodes, None), Arc::new(Services { bug, ..Services::default() }));
        let shared = services.clone();
        world.program = Some(Box::new(move |node| role::run(node, shared.clone()).boxed()));
        (world.load.is_quiet, world.task_delays) = (true, 5);
        Cluster {
            world,
            services,
            logs_changes: false,
            takes_rare_paths: false,
            kills_meta_leaders: false,
            stays_global: false,
            last_tag: 0,
        }
    }

    pub(super) fn with_rare_paths(&mut self) -> &mut Cluster {
        self.takes_rare_paths = true;
        self
    }

    /// Gives each node one range of the table. Returns the meta leader and the two gateways, which lead them in this order.
    pub(super) fn spread(&mut self) -> [NodeId; 3] {
        self.split_table();
        self.place_all();
        let (leader, mut nodes) = (self.meta_leader(), self.world.nodes());
        nodes.sort_by_key(|node| *node != leader);
        for (range, node) in (0..).zip(&nodes) {
            self.move_leader(&key(range, 0), *node);
        }
        nodes.try_into().expect("there are three")
    }

    /// Into three global ranges.
    pub(super) fn split_table(&mut self) {
        self.await_gateways();
        let leader = self.meta_leader();
        for range in 0..3 {
            self.on(leader, split(&self.db(leader), &key(range, 0))).expect("a split without faults");
        }
    }

    /// Until the ranges of all tables are placed by the default policy, and no replica moves.
    pub(super) fn place_all(&mut self) {
        let live = cluster::keys::user_tables().into();
        *self.services.placements.lock() =
            Some(Placements { policies: vec![], live, max_bytes: u64::MAX, ..Placements::default() });
        let db = self.db(self.meta_leader());
        let lacking = |_: &World| {
            let statuses = db.placed_ranges();
            let is_settled =
                |range: &RangeId| statuses.get(range).is_some_and(|it| it.is_settled && it.moving.is_none());
            let late = db.ranges().all().into_iter().find(|(id, it)| !it.stays_global() && !is_settled(id));
            late.map(|(_, range)| format!("{range:?} is not settled"))
        };
        holds(self.world.wait(TIMEOUT, lacking));
    }

    /// Until every node runs sessions, and every voter could lead a range.
    pub(super) fn await_gateways(&mut self) {
        let services = self.services.clone();
        let lacking = |world: &World| {
            let Some(leader) = world.leader() else { return Some("nobody serves".to_owned()) };
            let (shared, term) = (leader.driver.shared(), leader.lease.as_ref()?.term());
            let voters = shared.ranges.get(cluster::keys::META)?.voters();
            let is_ready = |node: &NodeId| {
                services.of(*node).is_some_and(|it| {
                    it.lease.is_valid() && it.lease.term() == term && !it.db.is_beside_meta_leader()
                }) && (*node == leader.pid.node || !voters.contains(node) || shared.can_lead(*node))
            };
            let late = world.nodes().into_iter().find(|node| !is_ready(node));
            (world.lacks_placement())
                .or((world.nodes().len() < world.operator.nodes).then(|| "a node has not started".to_owned()))
                .or(late.map(|node| format!("node {} is no gateway", node.0)))
        };
        holds(self.world.wait(TIMEOUT, lacking));
    }

    /// Ends all faults, and waits until the cluster has recovered.
    pub(super) fn heal(&mut self) {
        self.world.heal();
        // Connections that are broken take their time to close.
        self.run_for(4 * SECOND);
        self.await_gateways();
    }

    /// Until no node holds a lock, a latch or a spill area, and no commit is left to resolve.
    pub(super) fn await_cleanup(&mut self) {
        let services = self.services.clone();
        let lacking = |_: &World| {
            services.open.lock().iter().find_map(|((node, _), Service { db, .. })| {
                // A follower that has restarted may not know that its last entries are committed, until it reads them.
                let (gauges, commits) = (db.gauges(), if db.epoch() == 0 { left_behind(db) } else { 0 });
                let left = gauges.locked_keys + gauges.inflight_keys + gauges.large_txns + commits;
                (left > 0).then(|| format!("node {} is left with {commits} commits and {gauges:?}", node.0))
            })
        };
        holds(self.world.wait(TIMEOUT, lacking));
        holds(self.world.wait(TIMEOUT, spill_area_left));
    }

    /// The user keys that a node has spilled entries of.
    pub(super) fn spilled_keys(&self, node: NodeId) -> BTreeSet<Key> {
        spilled_keys(&self.world, node)
    }

    pub(super) fn meta_leader(&self) -> NodeId {
        self.world.leader().expect("a node has the lease").pid.node
    }

    pub(super) fn service(&self, node: NodeId) -> Service {
        self.services.of(node).unwrap_or_else(|| panic!("node {} runs no sessions", node.0))
    }

    pub(super) fn db(&self, node: NodeId) -> Arc<TxnDb> {
        self.service(node).db
    }

    pub(super) fn run_for(&mut self, micros: u64) {
        holds(self.world.run_for(micros));
    }

    /// Runs a future on a node, to its end.
    pub(super) fn on<T>(&mut self, node: NodeId, future: impl Future<Output = T>) -> T {
        self.try_for(node, TIMEOUT, pin!(future))
            .unwrap_or_else(|| panic!("a statement hangs on node {}", node.0))
    }

    /// `None`: it still waits after that time.
    pub(super) fn try_for<T>(
        &mut self,
        node: NodeId,
        micros: u64,
        future: Pin<&mut impl Future<Output = T>>,
    ) -> Option<T> {
        holds(self.world.run_future(node, micros, future))
    }

    /// Runs a future on a node, beside all that the test does next. The result appears in the receiver.
    pub(super) fn spawn<T: Send + 'static>(
        &mut self,
        node: NodeId,
        future: impl Future<Output = T> + Send + 'static,
    ) -> std::sync::mpsc::Receiver<T> {
        let (sender, result) = std::sync::mpsc::channel();
        let process = self.world.host(node).process.as_ref().expect("the node is up");
        process.tasks.runtime.spawn(future.map(move |output| drop(sender.send(output))).boxed());
        self.run_for(0);
        result
    }

    /// Adds a task to the processes that run now, and to all later ones.
    pub(super) fn run_on_all<F>(&mut self, task: impl Fn(NodeId) -> F + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        for node in self.world.nodes() {
            self.spawn(node, task(node));
        }
        let program = self.world.program.take().expect("nodes run a program");
        self.world.program =
            Some(Box::new(move |node| join(task(node.id()), program(node)).map(drop).boxed()));
    }

    pub(super) fn range_of(&self, key: &Key) -> RangeId {
        self.db(self.meta_leader()).ranges().find(key).expect("ranges tile the keys").range
    }

    /// Of the range that holds a key.
    pub(super) fn move_leader(&mut self, key: &Key, to: NodeId) {
        let (leader, range) = (self.meta_leader(), self.range_of(key));
        self.on(leader, self.db(leader).move_leader(range, to)).expect("a move without faults");
    }

    /// A READ COMMITTED transaction in its first statement.
    pub(super) fn begin(&mut self, node: NodeId) -> Transaction {
        self.begin_with(node, TxnOptions::default())
    }

    pub(super) fn begin_with(&mut self, node: NodeId, options: TxnOptions) -> Transaction {
        let mut txn = self.db(node).begin(options);
        self.last_tag += 1;
        txn.set_tag(self.last_tag);
        txn.start_statement();
        txn
    }

    /// A transaction that has locked these rows, and has buffered `row` for each.
    pub(super) fn update(&mut self, node: NodeId, keys: &[Key], row: &'static str) -> Transaction {
        let mut txn = self.begin(node);
        self.on(node, txn.lock(keys, LockMode::Update, WAIT)).expect("the rows are free");
        keys.iter().for_each(|key| txn.put(key.clone(), Bytes::from_static(row.as_bytes())));
        txn
    }

    /// What a new statement reads; a missing row is empty.
    pub(super) fn read(&mut self, node: NodeId, keys: &[Key]) -> Vec<Bytes> {
        let db = self.db(node);
        let rows = self.on(node, async {
            db.refresh().await?;
            db.view(db.snapshot_ts()).get_many(keys).await
        });
        rows.expect("a read without faults").into_iter().map(Option::unwrap_or_default).collect()
    }

    /// The envelopes that are sent during `work`.
    pub(super) fn record(&mut self, work: impl FnOnce(&mut Cluster)) -> Vec<Message> {
        self.world.channels.recorded = Some(vec![]);
        work(self);
        self.world.channels.recorded.take().expect("it was just set")
    }
}
