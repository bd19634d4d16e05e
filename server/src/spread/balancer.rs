//! Carries out the decisions of `cluster::placement::leaders`, at the meta leader and for one lease. It alone moves leaders, starts splits by size
//! or load, and keeps table groups together.

use super::placement::PolicyCache;
use super::settings::settings;
use super::{CpuMeter, Directory};
use crate::role::{Role, node_rows, until};
use cluster::keys::{FIRST_DATA, META};
use cluster::net::Net;
use cluster::placement::Replicas;
use cluster::placement::leaders::{Action, Candidates, Decision, NodeLoad, Picture, Planner, SpreadMode};
use cluster::proto::server::{Directive, Gateway, Report, Status, directive::Order};
use cluster::rpc::{Channel, Service};
use cluster::{Leader, NodeId};
use futures::StreamExt;
use parking_lot::Mutex;
use sql::node::SqlNode;
use sql::shared::{NodeRole, NodeRow, Sessions};
use sql::{SqlError, SqlState, commit_mark};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use storage::Ts;
use storage::engine::RangeId;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use txn::TxnDb;

const PLAN_INTERVAL: Duration = Duration::from_millis(250);
/// A round looks at every range. Its interval grows by itself for each so many of them.
const RANGES_PER_INTERVAL: usize = 500;
/// How often a follower gets a directive: while the cluster has or wants gateways, and otherwise.
const SPREAD_DIRECTIVE_INTERVAL: Duration = Duration::from_millis(100);
const DIRECTIVE_INTERVAL: Duration = Duration::from_secs(1);
/// A follower that takes so long to respond loses its channel.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// A check of the range sizes reads the memtables. It is repeated after this time for each so many bytes that a range may have.
const SPLIT_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const SPLIT_CHECK_BYTES: u64 = 16 << 20;
const MAX_SPLIT_CHECK_INTERVALS: u64 = 60;
/// How soon after a change of the catalog new storage joins its table group.
const ALIGN_INTERVAL: Duration = Duration::from_millis(500);
/// Without `--range-size`. A split pays only if it can move work, so this holds only while the cluster is spread, or has
/// more nodes than a range has replicas.
pub(crate) const SPREAD_RANGE_BYTES: u64 = 512 << 20;
/// How long `pg_move_leader` waits for the node to become a gateway, and for transient refusals to pass.
const MOVE_TIMEOUT: Duration = Duration::from_secs(10);
const MOVE_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// Each move pauses the commits of its range.
const MAX_CONCURRENT_MOVES: usize = 8;

/// See the module.
pub(crate) struct Balancer {
    leader: Leader,
    db: Arc<TxnDb>,
    sessions: Weak<Sessions>,
    net: Option<Arc<Net>>,
    directory: Arc<Directory>,
    cpu: Arc<CpuMeter>,
    began: Instant,
    followers: Mutex<BTreeMap<NodeId, (Arc<Channel>, Report)>>,
    /// Held until the moves of a plan are done, so that they cannot undo an operator's.
    planner: tokio::sync::Mutex<Planner>,
    /// It holds the balancer in turn.
    pub(super) sql: Mutex<Weak<SqlNode>>,
    pub(super) policies: PolicyCache,
    wants_gateways: AtomicBool,
    is_stepping_down: AtomicBool,
    order_changed: Notify,
    decisions: [AtomicU64; Action::ALL.len()],
    stopped: CancellationToken,
}

impl Balancer {
    pub(crate) fn new(
        role: &Role,
        leader: Leader,
        db: Arc<TxnDb>,
        sessions: &Arc<Sessions>,
    ) -> Arc<Balancer> {
        let balancer = Arc::new(Balancer {
            leader,
            db,
            sessions: Arc::downgrade(sessions),
            net: role.node.net.clone(),
            directory: role.directory.clone(),
            cpu: role.cpu.clone(),
            began: Instant::now(),
            followers: Mutex::default(),
            planner: Default::default(),
            sql: Mutex::default(),
            policies: Default::default(),
            wants_gateways: AtomicBool::new(false),
            is_stepping_down: AtomicBool::new(false),
            order_changed: Notify::new(),
            decisions: Default::default(),
            stopped: CancellationToken::new(),
        });
        let weak = Arc::downgrade(&balancer);
        balancer.db.spill_into_ranges_if(move || weak.upgrade().is_some_and(|it| it.is_sharded()));
        balancer
    }

    /// Whether the nodes store different rows, or soon will.
    fn is_sharded(&self) -> bool {
        self.net.is_some()
            && (self.db.ranges().has_placed() || super::placement::has_spare_nodes(&self.leader))
    }

    /// Ranges split when they have grown beyond `range_size` bytes.
    pub(crate) fn start(self: &Arc<Self>, sql: &Arc<SqlNode>, range_size: Option<u64>) {
        *self.sql.lock() = Arc::downgrade(sql);
        // Those that have resumed stay until the first plan.
        self.set_wants_gateways(!self.db.gateways().is_empty());
        self.publish();
        if self.net.is_some() {
            tokio::spawn(self.stopped.clone().run_until_cancelled_owned(self.clone().balance(sql.clone())));
        }
        tokio::spawn(self.stopped.clone().run_until_cancelled_owned(self.clone().align(sql.clone())));
        if self.net.is_some() || self.db.ranges().has_placed() {
            let placement = self.clone().place(sql.clone(), range_size.unwrap_or(SPREAD_RANGE_BYTES));
            tokio::spawn(self.stopped.clone().run_until_cancelled_owned(placement));
        }
        if self.net.is_some() || range_size.is_some() {
            let splits = self.clone().split_large(sql.clone(), range_size);
            tokio::spawn(self.stopped.clone().run_until_cancelled_owned(splits));
        }
    }

    /// Also closes all channels.
    pub(crate) fn stop(&self) {
        self.stopped.cancel();
    }

    /// While the meta leader steps down, it recalls all ranges, and no gateway joins.
    pub(crate) fn set_stepping_down(&self, is_stepping_down: bool) {
        if self.is_stepping_down.swap(is_stepping_down, Relaxed) != is_stepping_down {
            self.order_changed.notify_waiters();
        }
    }

    pub(crate) fn leader(&self) -> &Leader {
        &self.leader
    }

    /// Keeps the cost of idle rounds the same however many ranges there are.
    pub(super) fn scaled(&self, interval: Duration) -> Duration {
        interval * (1 + self.db.ranges().count() / RANGES_PER_INTERVAL) as u32
    }

    pub(super) fn db(&self) -> &TxnDb {
        &self.db
    }

    /// How many there were of each kind.
    pub(crate) fn decisions(&self) -> impl Iterator<Item = (&'static str, u64)> {
        Action::ALL.into_iter().map(|action| (action.name(), self.decisions[action as usize].load(Relaxed)))
    }

    /// What the views show.
    pub(crate) fn status(&self) -> Status {
        Status {
            log_position: Some(self.log_position()),
            nodes: self.nodes().into_iter().map(super::service::encode_node).collect(),
            placed: self.placed().into_iter().map(|(range, placed)| (range.0, placed)).collect(),
            leaders: self.raft_leaders().into_iter().map(|(range, node)| (range.0, node.0)).collect(),
            loads: self.db.range_loads().into_iter().map(|(range, load)| (range.0, load)).collect(),
        }
    }

    /// `pg_current_wal_lsn()`.
    pub(crate) fn log_position(&self) -> u64 {
        self.db.last_lsn().0
    }

    /// Of the placed ranges.
    fn raft_leaders(&self) -> BTreeMap<RangeId, NodeId> {
        self.leader.placed_leaders().into_iter().chain(self.db.leaders()).collect()
    }

    /// The rows of `pg_nodes`.
    pub(crate) fn nodes(&self) -> Vec<NodeRow> {
        let (mut rows, leaders, gateways) = (node_rows(&self.leader), self.raft_leaders(), self.gateways());
        let ranges = self.leader.ranges().all();
        for row in &mut rows {
            let (node, is_leader) = (NodeId(row.id), row.role == NodeRole::Leader);
            let leads = |range: &&RangeId| leaders.get(range).map_or(is_leader, |leader| *leader == node);
            row.led_ranges = ranges.keys().filter(leads).count() as u64;
            row.is_gateway = !is_leader && gateways.iter().any(|gateway| gateway.node == row.id);
            row.sessions = self.sessions_where(|other| other == node).into();
        }
        rows
    }

    /// `pg_move_leader`.
    pub(crate) async fn move_leader(&self, range: RangeId, node: NodeId) -> sql::Result<()> {
        let missing =
            |what, id| SqlError::new(SqlState::UNDEFINED_OBJECT, format!("{what} {id} does not exist"));
        let known = self.leader.ranges().get(range).ok_or_else(|| missing("range", range.0))?;
        if known.is_placed() && node == self.leader.id() && !known.voters().contains(&node) {
            return Err(cannot_move(range, node, "the node is not a healthy voter"));
        }
        if node != self.leader.id() {
            self.leader
                .members()
                .present()
                .iter()
                .find(|it| it.id == node)
                .ok_or_else(|| missing("node", node.0))?;
            self.check_move(range, node)?;
        }
        let mut planner = self.planner.lock().await;
        let deadline = Instant::now() + MOVE_TIMEOUT;
        if node != self.leader.id() {
            self.set_wants_gateways(true);
            let is_open = || self.gateways().iter().any(|gateway| gateway.node == node.0 && gateway.is_open);
            until(MOVE_TIMEOUT, || self.stopped.is_cancelled() || is_open()).await;
        }
        while let Err(error) = self.db.move_leader(range, node).await {
            let txn::Error::CannotMove { reason } = error else { return Err(sql::txn_error(error)) };
            if !reason.is_transient() || self.stopped.is_cancelled() || Instant::now() >= deadline {
                return Err(cannot_move(range, node, &reason.to_string()));
            }
            sleep(MOVE_RETRY_INTERVAL).await;
        }
        self.record(planner.pin(range, node, self.began.elapsed()));
        Ok(())
    }

    /// Refuses at once what no gateway could change.
    fn check_move(&self, range: RangeId, node: NodeId) -> sql::Result<()> {
        let refuse = |reason: &str| cannot_move(range, node, reason);
        let sql = self.sql.lock().upgrade();
        if self.leader.ranges().get(range).is_some_and(|it| it.stays_global()) {
            return Err(
                refuse("the meta leader always leads this range").with_hint("Split it with pg_split_range.")
            );
        }
        if sql.is_none_or(|sql| settings(&sql).mode == SpreadMode::Off) {
            return Err(refuse("phantom.spread is off"));
        }
        let is_voter = self.leader.ranges().get(range).is_some_and(|range| range.voters().contains(&node));
        let is_draining = self.followers.lock().get(&node).is_some_and(|(_, report)| !report.is_available);
        if !is_voter || is_draining || !self.leader.followers().get(&node).is_some_and(|it| it.is_sound()) {
            return Err(refuse("the node is not a healthy voter"));
        }
        Ok(())
    }

    /// Sends directives to one follower and keeps its reports, until the channel closes.
    pub(super) async fn direct(self: Arc<Self>, channel: Arc<Channel>) {
        let exchange = async {
            loop {
                let changed = self.order_changed.notified();
                let Some(directive) = self.directive(channel.peer()) else { return };
                let response =
                    timeout(self.leader.scale(REPORT_TIMEOUT), channel.call(Service::Server, &directive))
                        .await;
                let Some(report) = response.ok().and_then(|response| super::decode(response.ok()?)) else {
                    return;
                };
                self.hear(&channel, report);
                let is_spread = directive.order() == Order::Join || !directive.gateways.is_empty();
                let _ =
                    timeout(if is_spread { SPREAD_DIRECTIVE_INTERVAL } else { DIRECTIVE_INTERVAL }, changed)
                        .await;
            }
        };
        tokio::select! {
            () = exchange => {}
            () = channel.closed() => {}
            () = self.stopped.cancelled() => {}
        }
        channel.close();
        self.followers.lock().retain(|_, (other, _)| !Arc::ptr_eq(other, &channel));
        self.announce();
        if let Some(epoch) = self.db.epoch_number_on(&channel) {
            self.stopped.run_until_cancelled(self.db.epoch_expired(epoch)).await;
            self.announce();
        }
    }

    /// Tells all nodes of a change among the gateways.
    fn announce(&self) {
        self.publish();
        self.order_changed.notify_waiters();
    }

    fn hear(&self, channel: &Arc<Channel>, mut report: Report) {
        for sample in std::mem::take(&mut report.samples) {
            self.db
                .add_commit_sample(storage::Ts(sample.ts), sample.keys.into_iter().map(Vec::from).collect());
        }
        let earlier = self.followers.lock().insert(channel.peer(), (channel.clone(), report));
        // A node has one channel: it has restarted, or has given up the other one.
        if let Some((other, _)) = earlier.filter(|(other, _)| !Arc::ptr_eq(other, channel)) {
            other.close();
        }
        self.publish();
    }

    /// `None`: the lease is over.
    fn directive(&self, to: NodeId) -> Option<Directive> {
        let is_stepping_down = self.is_stepping_down.load(Relaxed);
        let is_gateway = || self.db.gateways().iter().any(|(_, channel)| channel.peer() == to);
        let order = match () {
            () if is_stepping_down && to == self.leader.id() => Order::Leave,
            () if is_stepping_down && !is_gateway() => Order::Retire,
            () if self.wants_gateways.load(Relaxed) => Order::Join,
            () => Order::Retire,
        };
        let other_sessions = self.sessions_where(|node| node != to);
        Some(Directive { order: order.into(), gateways: self.listing()?, other_sessions })
    }

    fn publish(&self) {
        let (own, term) = (self.leader.id(), self.leader.lease().term());
        let others =
            self.followers.lock().values().map(|(_, report)| report.sessions).fold(0, u32::saturating_add);
        self.listing().inspect(|gateways| self.directory.publish((own, term), gateways, others));
    }

    /// For the `Directory`. Relays end the busy sessions of an epoch that is missing, so one that may resume is not.
    fn listing(&self) -> Option<Vec<Gateway>> {
        let mut epochs = self.db.live_epochs()?;
        // A node's first entry counts.
        epochs.sort_by_key(|(_, channel)| channel.is_closed());
        Some(self.describe(epochs))
    }

    fn gateways(&self) -> Vec<Gateway> {
        self.describe(self.db.gateways())
    }

    fn describe(&self, epochs: Vec<(u32, Arc<Channel>)>) -> Vec<Gateway> {
        let followers = self.followers.lock();
        let gateway = |(epoch, channel): (u32, Arc<Channel>)| {
            let report = followers.get(&channel.peer()).filter(|(of, _)| Arc::ptr_eq(of, &channel));
            Gateway {
                node: channel.peer().0,
                epoch,
                is_open: !channel.is_closed() && report.is_some_and(|(_, report)| report.is_open),
            }
        };
        epochs.into_iter().map(gateway).collect()
    }

    fn sessions_where(&self, counts: impl Fn(NodeId) -> bool) -> u32 {
        let own = self.sessions.upgrade().filter(|_| counts(self.leader.id())).map_or(0, |own| own.clients());
        let followers = self.followers.lock();
        let others =
            followers.iter().filter(|(node, _)| counts(**node)).map(|(_, (_, report))| report.sessions);
        others.fold(u32::try_from(own).unwrap_or(u32::MAX), u32::saturating_add)
    }

    /// Only a placed range can have another leader than the meta leader.
    pub(super) fn wants_other_leaders(&self) -> bool {
        self.wants_gateways.load(Relaxed)
            && self.leader.ranges().get(META).is_some_and(|it| it.voters().len() > 1)
    }

    fn set_wants_gateways(&self, wants: bool) {
        if self.wants_gateways.swap(wants, Relaxed) != wants {
            self.order_changed.notify_waiters();
        }
    }

    async fn balance(self: Arc<Self>, sql: Arc<SqlNode>) {
        if self.wants_gateways.load(Relaxed) {
            // A plan without their reports would retire the gateways that have resumed.
            until(PLAN_INTERVAL, || self.followers.lock().len() >= self.db.gateways().len()).await;
        }
        loop {
            let mut planner = self.planner.lock().await;
            let plan = planner.plan(&self.picture(&sql), || self.sampled_commits());
            plan.decisions.into_iter().for_each(|decision| self.record(decision));
            self.set_wants_gateways(plan.wants_gateways);
            let moves = futures::stream::iter(
                plan.moves.into_iter().filter(|_| !self.is_stepping_down.load(Relaxed)),
            );
            let db = &self.db;
            moves
                .for_each_concurrent(MAX_CONCURRENT_MOVES, |(range, node)| async move {
                    // The next plan has the move again.
                    if let Err(error) = db.move_leader(range, node).await {
                        tracing::debug!(%error, range = range.0, node = node.0, "a leader was not moved");
                    }
                })
                .await;
            drop(planner);
            if self.is_stepping_down.load(Relaxed) {
                // It fails only when the lease ends.
                drop(self.db.recall_all().await);
            }
            if let Some(parts) = plan.split_into
                && let Err(error) =
                    sql.split_by_load(&commit_mark::samples_without_marks(&self.db), parts).await
            {
                tracing::warn!(%error, "ranges were not split by load");
            }
            sleep(self.scaled(PLAN_INTERVAL)).await;
        }
    }

    fn picture(&self, sql: &SqlNode) -> Picture {
        let (meta_leader, leaders) = (self.leader.id(), self.db.leaders());
        let own = NodeLoad { cpu: self.cpu.share(), is_open: true, can_lead: true };
        let (mut nodes, followers) = (BTreeMap::from([(meta_leader, own)]), self.leader.followers());
        let of_range = |(range, status): (RangeId, txn::RangeStatus)| {
            let (has_home, is_read_mostly) =
                (!status.policy.regions.is_empty(), status.policy.replicas == Replicas::All);
            (range, Candidates { has_home, is_read_mostly, nodes: status.leaders })
        };
        let candidates = BTreeMap::from_iter(self.db.placed_ranges().into_iter().map(of_range));
        for (node, (_, report)) in self.followers.lock().iter().filter(|(_, (_, report))| report.is_available)
        {
            let can_lead = self.leader.can_lead(*node)
                || !candidates.is_empty() && followers.get(node).is_some_and(|it| it.is_caught_up());
            nodes.insert(*node, NodeLoad { cpu: report.cpu, is_open: report.is_open, can_lead });
        }
        let ranges = self.leader.ranges().all().into_values();
        let ranges = ranges.filter(|it| it.range == FIRST_DATA || !it.stays_global()).map(|it| it.range);
        Picture {
            now: self.began.elapsed(),
            settings: settings(sql),
            commit_rate: self.db.commit_rate(),
            meta_leader,
            nodes,
            candidates,
            leaders: ranges
                .map(|range| (range, leaders.get(&range).copied().unwrap_or(meta_leader)))
                .collect(),
        }
    }

    fn sampled_commits(&self) -> Vec<BTreeSet<RangeId>> {
        let ranges = self.leader.ranges();
        let written =
            |keys: txn::CommitSample| keys.iter().filter_map(|key| Some(ranges.find(key)?.range)).collect();
        commit_mark::samples_without_marks(&self.db).into_iter().map(written).collect()
    }

    fn record(&self, Decision { action, reason }: Decision) {
        self.decisions[action as usize].fetch_add(1, Relaxed);
        tracing::info!(action = action.name(), reason, "the balancer has decided");
    }

    async fn align(self: Arc<Self>, sql: Arc<SqlNode>) {
        let mut aligned = Ts::ZERO;
        loop {
            sleep(ALIGN_INTERVAL).await;
            if let Err(error) = commit_mark::assign_slots(&sql).await {
                tracing::debug!(%error, "a range has not got its slot for commit marks yet");
            }
            if self.db.lacks_log_shards()
                && let Err(error) = self.db.move_log_shards().await
            {
                tracing::debug!(%error, "a range has not got its shard of the change log yet");
            }
            let catalog = Ts(sql.catalog.last_published());
            if aligned == catalog {
                continue;
            }
            match sql.align_ranges(aligned).await {
                Ok(true) => aligned = catalog,
                Ok(false) => {}
                Err(_) if self.leader.lease().is_over() => return,
                Err(error) => tracing::debug!(%error, "new storage has not joined its table group yet"),
            }
        }
    }

    async fn split_large(self: Arc<Self>, sql: Arc<SqlNode>, range_size: Option<u64>) {
        let intervals = (range_size.unwrap_or(SPREAD_RANGE_BYTES) / SPLIT_CHECK_BYTES)
            .clamp(1, MAX_SPLIT_CHECK_INTERVALS);
        loop {
            sleep(SPLIT_CHECK_INTERVAL * intervals as u32).await;
            let is_spread =
                self.wants_gateways.load(Relaxed) || super::placement::has_spare_nodes(&self.leader);
            let Some(max) = range_size.or(is_spread.then_some(SPREAD_RANGE_BYTES)) else { continue };
            if let Err(error) = sql.split_by_size(max).await
                && !self.leader.lease().is_over()
            {
                tracing::warn!(%error, "ranges that have grown too large were not split");
            }
        }
    }
}

fn cannot_move(range: RangeId, node: NodeId, reason: &str) -> SqlError {
    let message = format!("cannot make node {} the leader of range {}: {reason}", node.0, range.0);
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}
