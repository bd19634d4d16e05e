//! A node runs sessions (`services`) as the meta leader (`leading`) while it holds the lease. Otherwise it serves follower reads
//! (`following`), and runs sessions as a `gateway` if the meta leader wants that. One task watches the leaseholder, switches
//! between them, and publishes where the meta leader is. A gateway has a task of its own, because its sessions go on when the node
//! is elected, and some of them when it is `cut_off`. `channels` accepts those of other nodes. `view` exposes the cluster to SQL, and
//! `tasks` to distributed queries.
//!
//! A leader that steps down, because it drains or its process ends, first lets all sessions become idle and migrate, and then
//! transfers the lease (`drain`). `resumption` decides which sessions the next leader accepts. A new cluster may be `restoring` its rows.

mod channels;
mod cut_off;
mod drain;
mod following;
mod gateway;
mod leading;
mod low_disk;
mod restoring;
mod resumption;
mod services;
mod tasks;
mod view;

use crate::checks::Checker;
use crate::config::Config;
use crate::http_client::{SagaHttpClient, SagaTargets};
use crate::node::Node;
use crate::spread::{CpuMeter, Directory};
use channels::Channels;
use cluster::members::MemberState;

use cluster::{Leader, Leaseholder, NodeId, Term};
pub(crate) use following::Following;
use futures::FutureExt;
use parking_lot::{Mutex, RwLock};
pub(crate) use resumption::LeaseStart;
use services::Admission;
pub(crate) use services::{DRAIN, Services, until};
use sql::batch::TaskService;
use sql::node::ColumnarBuilds;
use sql::shared::{Configured, Sessions};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;
pub(crate) use view::node_rows;

/// How often a leader checks whether it has been instructed to step down.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Above what the hand-over of a lease takes.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(2);

/// Where the meta leader is. It runs the sessions that no gateway does.
#[derive(Clone)]
pub(crate) enum Serving {
    /// No leader is reachable.
    Nobody,
    /// This node has the lease, and takes no sessions yet or any more.
    Soon,
    Here(Arc<Services>),
    At(NodeId, Term),
}

/// See the module.
pub(crate) struct Role {
    pub(crate) node: Node,
    pub(crate) config: Config,
    pub(crate) saga_client: Arc<SagaHttpClient>,
    /// `None` outside of a cluster.
    pub(crate) tasks: Option<Arc<TaskService>>,
    /// What sessions show of the configuration.
    configured: RwLock<Configured>,
    serving: watch::Sender<Serving>,
    channels: watch::Sender<Channels>,
    columnar_builds: Arc<ColumnarBuilds>,
    following: RwLock<Option<Arc<Following>>>,
    gateway: RwLock<Option<Arc<Services>>>,
    cut_off: RwLock<Option<Arc<Services>>>,
    /// The services of past leases and epochs that are still stopping.
    ending: Ending,
    pub(crate) directory: Arc<Directory>,
    pub(crate) cpu: Arc<CpuMeter>,
    pub(crate) checker: Arc<Checker>,
    /// Those of this node's last lease or epoch, while there are any.
    sessions: RwLock<Weak<Sessions>>,
    /// The process is to end.
    closing: watch::Sender<bool>,
    /// Signaled when a session requests a configuration reload.
    pub(crate) reload: Notify,
    /// The password of `postgres`, when this process has made it.
    pub(crate) password: Mutex<Option<String>>,
    /// Statements that were run here for a leader, by readers that are gone.
    earlier_reads: AtomicU64,
}

#[derive(Default)]
struct Ending(Mutex<JoinSet<()>>);

impl Ending {
    fn spawn(&self, end: impl Future<Output = ()> + Send + 'static) {
        let mut tasks = self.0.lock();
        while tasks.try_join_next().is_some() {}
        tasks.spawn(end);
    }

    async fn wait(&self) -> Result<(), String> {
        let mut tasks = std::mem::take(&mut *self.0.lock());
        while let Some(ended) = tasks.join_next().await {
            ended.map_err(|error| error.to_string())?;
        }
        Ok(())
    }
}

impl Role {
    pub(crate) fn new(
        node: Node,
        config: Config,
        configured: Configured,
        saga_targets: SagaTargets,
    ) -> Arc<Role> {
        sql::shared::peers::interrupt_waits();
        Arc::new_cyclic(|role| Role {
            tasks: node.net.clone().map(|net| {
                TaskService::new(Box::new(tasks::Host {
                    role: role.clone(),
                    cluster: node.cluster.clone(),
                    net,
                }))
            }),
            node,
            checker: Checker::new(role.clone()),
            cpu: Arc::new(CpuMeter::new(config.millicpus)),
            config,
            saga_client: Arc::new(SagaHttpClient::new(saga_targets)),
            configured: RwLock::new(configured),
            serving: watch::Sender::new(Serving::Nobody),
            channels: watch::Sender::new(Channels::Nothing),
            columnar_builds: Arc::default(),
            following: RwLock::default(),
            gateway: RwLock::default(),
            cut_off: RwLock::default(),
            ending: Ending::default(),
            directory: Arc::default(),
            sessions: RwLock::default(),
            closing: watch::Sender::new(false),
            reload: Notify::new(),
            password: Mutex::default(),
            earlier_reads: AtomicU64::new(0),
        })
    }

    pub(crate) fn serving(&self) -> watch::Receiver<Serving> {
        self.serving.subscribe()
    }

    /// Of the meta leader or of a gateway, whichever this node is.
    pub(crate) fn services(&self) -> Option<Arc<Services>> {
        self.leading().or_else(|| self.gateway.read().clone())
    }

    /// Both, while an elected gateway still has sessions.
    pub(crate) fn all_services(&self) -> Vec<Arc<Services>> {
        self.leading().into_iter().chain(self.gateway.read().clone()).collect()
    }

    /// A gauge of all sessions of this node. `None`: it runs none.
    pub(crate) fn sum(&self, gauge: fn(&Services) -> f64) -> Option<f64> {
        self.all_services().iter().map(|services| gauge(services)).reduce(|a, b| a + b)
    }

    pub(crate) fn leading(&self) -> Option<Arc<Services>> {
        match &*self.serving.borrow() {
            Serving::Here(leading) => Some(leading.clone()),
            _ => None,
        }
    }

    pub(crate) fn following(&self) -> Option<Arc<Following>> {
        self.following.read().clone()
    }

    /// Whether the session is on this node, which may be leaving and take no clients.
    pub(crate) fn cancel(&self, pid: i32, secret: &[u8]) -> bool {
        let Some(sessions) = self.sessions.read().upgrade() else { return false };
        sessions.find(pid).inspect(|_| sessions.cancel(pid, secret)).is_some()
    }

    pub(crate) fn follower_reads(&self) -> u64 {
        self.earlier_reads.load(Relaxed) + self.following().map_or(0, |following| following.statements())
    }

    pub(crate) fn configure(&self, configured: Configured) {
        self.configured.write().clone_from(&configured);
        self.all_services().iter().for_each(|services| services.configure(&configured));
    }

    /// Makes `run` return, when the sessions of this node have ended or moved.
    pub(crate) fn close(&self) {
        self.closing.send_replace(true);
    }

    pub(crate) fn is_closing(&self) -> bool {
        *self.closing.borrow()
    }

    pub(crate) async fn closes(&self) {
        drop(self.closing.subscribe().wait_for(|closing| *closing).await);
    }

    /// Whether an operator has instructed this node to take no clients and not to lead.
    pub(crate) fn is_draining(&self) -> bool {
        let cluster = &self.node.cluster;
        cluster.members().all().get(&cluster.id()).is_some_and(|member| member.state != MemberState::Active)
    }

    /// Watches the leaseholder until the process is to end. The error says why the node cannot continue.
    pub(crate) async fn run(self: Arc<Role>) -> Result<(), String> {
        let gateway = AbortOnDropHandle::new(tokio::spawn(self.clone().serve_meta_leaders()));
        let gateway = gateway.map(|ended| ended.map_err(|error| error.to_string())).shared();
        while !self.is_closing() {
            match self.node.cluster.leader() {
                Some(leader) => {
                    let led = self.lead(leader).await;
                    self.channels.send_replace(Channels::Nothing);
                    led?;
                }
                None => self.follow(gateway.clone()).await?,
            }
        }
        gateway.await?;
        // The next lease need not wait for statements that take their time to notice their end; the end of the process does.
        self.ending.wait().await
    }

    /// Until this node gets the lease, or the task of its gateway ends.
    async fn follow(
        self: &Arc<Role>,
        gateway: impl Future<Output = Result<(), String>>,
    ) -> Result<(), String> {
        let following = Following::start(self);
        *self.following.write() = Some(following.clone());
        let ended = tokio::select! {
            () = self.publish_leaseholder() => Ok(()),
            ended = gateway => ended,
        };
        *self.following.write() = None;
        self.earlier_reads.fetch_add(following.statements(), Relaxed);
        self.ending.spawn(following.stop());
        ended
    }

    /// Reports where the leader is, until it is here.
    async fn publish_leaseholder(&self) {
        let mut leaseholder = self.node.cluster.leaseholder();
        loop {
            let serving = match &*leaseholder.borrow_and_update() {
                Leaseholder::Here(lease) if !lease.is_over() => return,
                Leaseholder::Here(_) | Leaseholder::Vacant => Serving::Nobody,
                Leaseholder::At(node, term) => Serving::At(*node, *term),
            };
            if let Serving::At(node, term) = serving {
                tracing::info!(leader = node.0, term = term.0, "this node follows");
            }
            self.serving.send_replace(serving);
            if leaseholder.changed().await.is_err() {
                return;
            }
        }
    }

    /// For one lease. The leader services start once: work that the first instance had begun would meet the second one's.
    async fn lead(self: &Arc<Role>, leader: Leader) -> Result<(), String> {
        if let Some(net) = &self.node.net {
            net.check_own_format(leader.members()).map_err(|rejection| rejection.to_string())?;
            // If this write fails, so do those of the sessions, and the network's timer tries again.
            if let Err(error) = net.raise_format(&leader).await {
                tracing::warn!(%error, "the cluster's format is not raised yet");
            }
        }
        self.node.check_catalog()?;
        self.serving.send_replace(Serving::Soon);
        let leading = match leading::start(self, leader.clone()).await {
            Ok(leading) => leading,
            Err(_) if self.is_closing() => return Ok(()),
            Err(error) if self.node.net.is_some() && hand_over(&leader).await => {
                tracing::warn!(%error, "the lease has ended before this node served");
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        *self.sessions.write() = Arc::downgrade(&leading.sessions);
        self.channels.send_replace(Channels::Serving(leading.clone()));
        self.serve(&leading, &leader).await;
        self.serving.send_replace(Serving::Nobody);
        self.ending.spawn(leading.end());
        Ok(())
    }

    /// Until the lease is over, or the process is to end.
    async fn serve(&self, leading: &Arc<Services>, leader: &Leader) {
        while !leader.lease().is_over() {
            self.open(leading);
            leading.of_leader().inspect(|own| own.balancer.set_stepping_down(false));
            self.wait_for_reason_to_go(leading, leader).await;
            if self.drain(leading, leader).await {
                leading.sql.db.without_grants(hand_over(leader)).await;
            }
            if self.is_closing() {
                return;
            }
        }
    }

    /// Lets clients in. A reload comes before this, or finds the node leading.
    fn open(&self, leading: &Arc<Services>) {
        leading.set_admission(Admission::Open);
        let configured = self.configured.read();
        leading.configure(&configured);
        self.serving.send_replace(Serving::Here(leading.clone()));
    }

    async fn wait_for_reason_to_go(&self, leading: &Services, leader: &Leader) {
        let drains = async {
            while !(self.is_draining() && has_successor(leader)) {
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            () = drains, if self.node.net.is_some() => {}
            () = leader.lease().ended() => {}
            () = self.closes() => {}
            () = self.forward_reloads(leading) => {}
        }
    }

    /// Never ends.
    async fn forward_reloads(&self, services: &Services) {
        loop {
            services.sessions.reload_requested().await;
            self.reload.notify_one();
        }
    }
}

/// Whether there is another live voter that has not been instructed to leave.
fn has_successor(leader: &Leader) -> bool {
    let voters = leader.ranges().get(cluster::keys::META).map(|meta| meta.voters()).unwrap_or_default();
    let is_active = |id| leader.members().get(id).is_some_and(|member| member.state == MemberState::Active);
    leader
        .followers()
        .iter()
        .any(|(id, follower)| follower.is_sound() && voters.contains(id) && is_active(*id))
}

/// Returns whether this node has given up the lease. If so, the next leader is known or the wait for it has timed out.
async fn hand_over(leader: &Leader) -> bool {
    leader.hand_over();
    let mut leaseholder = leader.leaseholder();
    let is_elsewhere = leaseholder
        .wait_for(|leaseholder| leaseholder.term().is_some_and(|term| term != leader.lease().term()));
    drop(tokio::time::timeout(HAND_OVER_TIMEOUT, is_elsewhere).await);
    leader.lease().is_over()
}
