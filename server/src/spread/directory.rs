//! The nodes that run sessions, as the meta leader has last told this one.

use cluster::proto::server::Gateway;
use cluster::{NodeId, Term};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};
use tokio::sync::watch;

/// A node that runs sessions, for as long as it does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SessionHost {
    pub(crate) node: NodeId,
    pub(crate) term: Term,
    /// Zero for the meta leader.
    pub(crate) epoch: u32,
}

#[derive(Default, PartialEq)]
struct Listing {
    meta_leader: Option<(NodeId, Term)>,
    gateways: Vec<Gateway>,
}

impl Listing {
    fn gateway(&self, node: NodeId, term: Term) -> Option<&Gateway> {
        self.meta_leader.filter(|(_, listed)| *listed == term)?;
        self.gateways.iter().find(|gateway| gateway.node == node.0)
    }
}

/// See the module. It keeps its contents while the channel is down, so that relayed sessions outlive that.
#[derive(Default)]
pub(crate) struct Directory {
    listing: watch::Sender<Listing>,
    /// Every transaction reads it.
    has_gateways: AtomicBool,
    other_sessions: AtomicU32,
    migrations: AtomicU64,
}

impl Directory {
    pub(crate) fn publish(&self, meta_leader: (NodeId, Term), gateways: &[Gateway], other_sessions: u32) {
        let next = Listing { meta_leader: Some(meta_leader), gateways: gateways.to_vec() };
        self.listing.send_if_modified(|listing| {
            // The balancer of an earlier lease may be late.
            if listing.meta_leader.is_some_and(|(_, term)| term > meta_leader.1) {
                return false;
            }
            self.has_gateways.store(!gateways.is_empty(), Relaxed);
            self.other_sessions.store(other_sessions, Relaxed);
            std::mem::replace(listing, next) != *listing
        });
    }

    pub(crate) fn has_gateways(&self) -> bool {
        self.has_gateways.load(Relaxed)
    }

    /// Client sessions on all other nodes.
    pub(crate) fn other_sessions(&self) -> usize {
        self.other_sessions.load(Relaxed) as usize
    }

    /// `None`: the node is no gateway in that term, or accepts no sessions.
    pub(crate) fn open_gateway(&self, node: NodeId, term: Term) -> Option<SessionHost> {
        let epoch = self.listing.borrow().gateway(node, term).filter(|gateway| gateway.is_open)?.epoch;
        Some(SessionHost { node, term, epoch })
    }

    pub(crate) fn takes_sessions(&self, node: NodeId) -> bool {
        let meta_leader = self.listing.borrow().meta_leader;
        meta_leader.is_some_and(|(leader, term)| leader == node || self.open_gateway(node, term).is_some())
    }

    /// A gateway that hangs or is cut off cannot tell its relays. A later meta leader lists the epochs that have resumed.
    pub(crate) async fn epoch_ended(&self, host: SessionHost) {
        let has_ended = |listing: &Listing| {
            listing.meta_leader.is_some_and(|(_, term)| term >= host.term)
                && !listing.gateways.iter().any(|it| (it.node, it.epoch) == (host.node.0, host.epoch))
        };
        drop(self.listing.subscribe().wait_for(has_ended).await);
    }

    pub(crate) fn count_migration(&self) {
        self.migrations.fetch_add(1, Relaxed);
    }

    /// Idle sessions that have left this node since it started.
    pub(crate) fn migrations(&self) -> u64 {
        self.migrations.load(Relaxed)
    }
}
