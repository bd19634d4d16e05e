//! The program of each process, after `server/src/role`: it leads while it has the lease, and is a gateway otherwise.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use cluster::rpc::Channel;
use cluster::{Gateway, Leader, Lease, Leaseholder, NoHandler, Node, NodeId, Term};
use futures::FutureExt;
use futures::future::{join, ready, select};
use parking_lot::Mutex;
use simulator::tasks::Runtime;
use simulator::world::MS;

use super::sleep;
use crate::injected::Bug;
use crate::{Key, Limits, Placements, Result, Transaction, TxnDb};

const RETRY_INTERVAL: u64 = 50 * MS;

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
    pub(super) open: Mutex<BTreeMap<NodeId, Service>>,
}

impl Services {
    pub(super) fn of(&self, node: NodeId) -> Option<Service> {
        self.open.lock().get(&node).filter(|service| !service.lease.is_over()).cloned()
    }
}

/// Withdraws a node's service, also when its process dies.
struct Offered<'s>(&'s Services, NodeId);

impl<'s> Offered<'s> {
    fn new(services: &'s Services, service: Service) -> Offered<'s> {
        let node = service.node.id();
        service.db.participant.injected.inject(services.bug);
        services.open.lock().insert(node, service);
        Offered(services, node)
    }
}

impl Drop for Offered<'_> {
    fn drop(&mut self) {
        let service = self.0.open.lock().remove(&self.1);
        drop(service);
    }
}

/// The row that holds the state of the prepared transaction.
pub(super) fn prepared_key() -> Key {
    Key::from([&storage::key::table_prefix(9, 0)[..], b"gid"].concat())
}

pub(super) async fn run(node: Arc<Node>, services: Arc<Services>) {
    let roles = async {
        loop {
            let leaseholder = node.leaseholder().borrow().clone();
            // Either role fails only when its lease or its channel ends.
            match (node.leader(), leaseholder) {
                (Some(leader), _) => drop(lead(&node, leader, &services).await),
                _ if services.has_no_gateways.load(Relaxed) => {}
                (_, Leaseholder::At(leader, term)) if node.is_caught_up() && !node.has_full_disk() => {
                    follow(&node, leader, term, &services).await;
                }
                _ => {}
            }
            node.set_handler(Arc::new(NoHandler));
            sleep(RETRY_INTERVAL).await;
        }
    };
    join(roles, accept(node.id(), &services)).await;
}

async fn accept(node: NodeId, services: &Services) {
    let runtime = Runtime::current().expect("a task runs in a process");
    loop {
        let (channel, term) = runtime.accept().await;
        match services.of(node).filter(|it| it.lease.term() == term) {
            Some(service) if service.db.epoch() == 0 => service.db.serve_gateway(&channel),
            Some(service) => service.db.serve_link(&channel),
            None => channel.close(),
        }
    }
}

async fn lead(node: &Arc<Node>, leader: Leader, services: &Services) -> Result<()> {
    let lease = leader.lease().clone();
    let db = TxnDb::lead(leader, Limits::default()).await?;
    let state = db.view(db.snapshot_ts()).get(&prepared_key()).await?;
    let restored = Arc::new(Mutex::new(state.map(|state| db.restore(&state).expect("it was stored whole"))));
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

async fn follow(node: &Arc<Node>, leader: NodeId, term: Term, services: &Services) {
    let channel = Runtime::current().expect("a task runs in a process").dial(leader, term);
    let (gateway, mut leaseholder) = (node.gateway(term), node.leaseholder());
    let is_replaced = async {
        drop(leaseholder.wait_for(|holder| holder.term().is_some_and(|now| now != term)).await);
    };
    let served = serve_epoch(node, &gateway, &channel, services);
    select(pin!(served), select(pin!(channel.closed()), pin!(is_replaced))).await;
    gateway.end();
    channel.close();
}

async fn serve_epoch(
    node: &Arc<Node>,
    gateway: &Gateway,
    channel: &Arc<Channel>,
    services: &Services,
) -> Result<()> {
    let term = gateway.lease().term();
    let dial = Box::new(move |to| ready(Runtime::current().map(|runtime| runtime.dial(to, term))).boxed());
    let db = TxnDb::join(gateway.clone(), channel.clone(), dial, Limits::default()).await?;
    let service =
        Service { node: node.clone(), db, lease: gateway.lease().clone(), restored: Arc::default() };
    let _offered = Offered::new(services, service);
    gateway.lease().ended().await;
    Ok(())
}
