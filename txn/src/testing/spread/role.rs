//! The program of each process, after `server/src/role`: it leads while it has the lease, and is a gateway otherwise.
//! A gateway that is elected keeps its sessions.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use cluster::rpc::Channel;
use cluster::{Gateway, Leader, Lease, Leaseholder, NoHandler, Node, NodeId};
use futures::FutureExt;
use futures::future::{join3, ready, select};
use parking_lot::Mutex;
use simulator::tasks::Runtime;
use simulator::world::MS;

use super::sleep;
use crate::injected::Bug;
use crate::{Key, Limits, Participant, Placements, Result, Transaction, TxnDb};

const RETRY_INTERVAL: u64 = 50 * MS;
const LAPSED_RETRY_INTERVAL: u64 = 20 * MS;

/// What a node offers to sessions under one lease or epoch.
#[derive(Clone)]
pub(super) struct Service {
    pub(super) node: Arc<Node>,
    pub(super) db: Arc<TxnDb>,
    pub(super) lease: Arc<Lease>,
    /// The prepared transaction that a meta leader has found at its start.
    pub(super) restored: Arc<Mutex<Option<Transaction>>>,
}

/// The services of all nodes.
#[derive(Default)]
pub(super) struct Services {
    pub(super) bug: Option<Bug>,
    /// `None`: no range is placed.
    pub(super) placements: Mutex<Option<Placements>>,
    /// Microseconds that the placer adds to its interval.
    pub(super) placer_pause: AtomicU64,
    /// As in a cluster that is not spread.
    pub(super) has_no_gateways: AtomicBool,
    /// By node and epoch. A gateway that is elected goes on beside its meta leader.
    pub(super) open: Mutex<BTreeMap<(NodeId, u32), Service>>,
}

impl Services {
    /// Where a new session of a node runs.
    pub(super) fn of(&self, node: NodeId) -> Option<Service> {
        let open = self.open.lock();
        open.range((node, 0)..=(node, u32::MAX)).map(|(_, it)| it).find(|it| !it.lease.is_over()).cloned()
    }
}

/// Withdraws a node's service, also when its process dies.
struct Offered<'s>(&'s Services, Service);

impl<'s> Offered<'s> {
    fn new(services: &'s Services, service: Service) -> Offered<'s> {
        service.db.participant.injected.inject(services.bug);
        services.open.lock().insert((service.node.id(), service.db.epoch()), service.clone());
        Offered(services, service)
    }
}

impl Drop for Offered<'_> {
    fn drop(&mut self) {
        let service = self.0.open.lock().remove(&(self.1.node.id(), self.1.db.epoch()));
        drop(service);
    }
}

/// The channels that a meta leader has accepted, and what it can serve on them so far.
#[derive(Default)]
struct Followers {
    db: Option<Arc<TxnDb>>,
    is_open: bool,
    channels: Vec<Arc<Channel>>,
}

impl Followers {
    fn serve(&mut self) {
        let Some(db) = &self.db else { return };
        self.channels.iter().for_each(|channel| db.serve_resumption(channel));
        self.channels.extract_if(.., |_| self.is_open).for_each(|channel| db.serve_gateway(&channel));
    }
}

/// The row that holds the state of the prepared transaction.
pub(super) fn prepared_key() -> Key {
    Key::from([&storage::key::table_prefix(9, 0)[..], b"gid"].concat())
}

pub(super) async fn run(node: Arc<Node>, services: Arc<Services>) {
    let followers = Mutex::new(Followers::default());
    let leases = async {
        let mut leaseholder = node.leaseholder();
        loop {
            if let Some(leader) = node.leader() {
                // It fails only when its lease ends.
                drop(lead(&node, leader, &services, &followers).await);
                std::mem::take(&mut *followers.lock()).channels.iter().for_each(|channel| channel.close());
                node.set_handler(Arc::new(NoHandler));
            }
            select(pin!(leaseholder.changed()), pin!(sleep(RETRY_INTERVAL))).await;
        }
    };
    join3(leases, follow(&node, &services), accept(&node, &services, &followers)).await;
}

async fn accept(node: &Arc<Node>, services: &Services, followers: &Mutex<Followers>) {
    let runtime = Runtime::current().expect("a task runs in a process");
    loop {
        let (channel, term) = runtime.accept().await;
        if node.leader().is_some_and(|leader| leader.lease().term() == term) {
            let mut followers = followers.lock();
            followers.channels.push(channel);
            followers.serve();
            continue;
        }
        match services.of(node.id()).filter(|it| it.lease.term() == term) {
            Some(service) => service.db.serve_link(&channel),
            None => channel.close(),
        }
    }
}

async fn lead(
    node: &Arc<Node>,
    leader: Leader,
    services: &Services,
    followers: &Mutex<Followers>,
) -> Result<()> {
    let (lease, participant) = (leader.lease().clone(), Participant::new(&Limits::default()));
    participant.injected.inject(services.bug);
    let db = TxnDb::lead(leader, participant, Limits::default()).await?;
    followers.lock().db = Some(db.clone());
    followers.lock().serve();
    let state = db.view(db.snapshot_ts()).get(&prepared_key()).await?;
    let restored = Arc::new(Mutex::new(state.map(|state| db.restore(&state).expect("it was stored whole"))));
    db.resume_epochs().await?;
    followers.lock().is_open = true;
    followers.lock().serve();
    let _offered = Offered::new(
        services,
        Service { node: node.clone(), db: db.clone(), lease: lease.clone(), restored },
    );
    let place = async {
        loop {
            sleep(RETRY_INTERVAL + services.placer_pause.load(Relaxed)).await;
            let placements = services.placements.lock().clone();
            if let Some(placements) = placements {
                // It fails only when the lease ends.
                drop(db.place_ranges(&placements).await);
            }
        }
    };
    select(pin!(lease.ended()), pin!(place)).await;
    Ok(())
}

async fn follow(node: &Arc<Node>, services: &Services) {
    let mut epoch: Option<Offered> = None;
    loop {
        let may_join = !services.has_no_gateways.load(Relaxed) && node.can_be_gateway();
        let leader = match node.leaseholder().borrow().clone() {
            Leaseholder::At(leader, term) if epoch.is_some() || may_join => Some((leader, term)),
            Leaseholder::Here(lease) if epoch.is_some() => Some((node.id(), lease.term())),
            _ => None,
        };
        if let Some((leader, term)) = leader {
            let channel = Runtime::current().expect("a task runs in a process").dial(leader, term);
            let (gateway, mut leaseholder) = (node.gateway(term), node.leaseholder());
            let is_replaced = async {
                drop(leaseholder.wait_for(|holder| holder.term().is_some_and(|now| now != term)).await);
            };
            let served = serve_epoch(node, &gateway, &channel, services, &mut epoch);
            select(pin!(served), select(pin!(channel.closed()), pin!(is_replaced))).await;
            gateway.end();
            channel.close();
        }
        if epoch.take_if(|Offered(_, service)| service.lease.is_over()).is_some() || epoch.is_none() {
            node.set_gateway_handler(Arc::new(NoHandler));
        }
        sleep(if epoch.is_some() { LAPSED_RETRY_INTERVAL } else { RETRY_INTERVAL }).await;
    }
}

async fn serve_epoch<'s>(
    node: &Arc<Node>,
    gateway: &Gateway,
    channel: &Arc<Channel>,
    services: &'s Services,
    epoch: &mut Option<Offered<'s>>,
) -> Result<()> {
    let term = gateway.lease().term();
    let dial = Box::new(move |to| ready(Runtime::current().map(|runtime| runtime.dial(to, term))).boxed());
    let Offered(_, service) = match epoch {
        Some(offered) => {
            offered.1.db.resume(gateway.clone(), channel.clone(), dial).await.map(|()| offered)?
        }
        None => {
            let db = TxnDb::join(gateway.clone(), channel.clone(), dial, Limits::default()).await?;
            let lease = db.epoch_lease().expect("it is a gateway");
            epoch.insert(Offered::new(
                services,
                Service { node: node.clone(), db, lease, restored: Arc::default() },
            ))
        }
    };
    service.db.open()?;
    service.lease.ended().await;
    Ok(())
}
