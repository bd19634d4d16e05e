//! Transactions on several nodes. Until a gateway joins, none of this runs: the rest of the crate pays one atomic load.
//!
//! The meta leader has one channel to each gateway (`peer`, `service`, `wire`), and gateways need none to each other. A transfer
//! from a session on a gateway goes like this:
//! 1. The gateway has joined for an epoch (`gateway`), which the meta leader renews and ends (`epoch`). The meta leader may have
//!    made it the leader of some ranges (`transfer`); `routing` knows of which.
//! 2. A statement gets a snapshot, and reads this node's replica, or any if it has none. For a range that is led elsewhere, its leader first closes
//!    the timestamp (`reads`, `closed`), unless the index is at rest (`read_lease`). Another gateway is asked `direct`ly, and
//!    a `stale` snapshot needs nobody.
//! 3. A row lock is taken here, at the meta leader, and at the range's leader (`locks`, `lock_batch`, `unlock`). The meta leader collects all
//!    waits (`lock_report`) and finds the cycles that no node sees alone (`deadlock`).
//! 4. A commit within one range that is led here asks only for its timestamp. Any other one goes to the meta leader (`commit`,
//!    `export`), which coordinates two phases: it has the keys latched at their leaders (`latches`), and then proposes the
//!    parts through them (`propose`).
//! 5. A transaction that spills has a stand-in at the meta leader, which gathers all ranges for it (`large`).
//!
//! Only the meta leader writes commit records and intents, and it holds the latches of all keys of its commits. So it can finish
//! a commit whose participant has died, and its successor recovers what a lone node would after a restart.
//!
//! Locks, in order: the routing table, an epoch's state, the lock table. None is held across a wait.

mod closed;
pub(crate) mod commit;
mod deadlock;
mod direct;
mod epoch;
mod export;
mod gateway;
pub(crate) mod large;
pub(crate) mod latches;
pub(crate) mod lock_batch;
mod lock_report;
pub(crate) mod locks;
mod member;
mod peer;
mod propose;
pub(crate) mod read_lease;
pub(crate) mod reads;
mod routing;
mod service;
mod stale;
mod transfer;
pub(crate) mod unlock;
mod wire;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

pub use direct::Dial;
pub(crate) use export::Exported;
pub(crate) use member::{GatewayNode, LeaderNode, Member};
use peer::Peer;
pub(crate) use propose::RoutedBackend;
use routing::{Lead, Routing};
pub use transfer::Gathered;
#[cfg(test)]
pub(crate) use transfer::MAX_CONCURRENT_RECALLS;

use crate::{Error, Result};

/// What a node is to the others.
pub(crate) enum Role {
    /// It has no network, or only reads as a replica.
    Alone,
    MetaLeader(Arc<dyn LeaderNode>),
    Gateway {
        node: Arc<dyn GatewayNode>,
        epoch: u32,
        meta_leader: Peer,
    },
}

/// What the transactions of one node know of the other nodes.
pub(crate) struct Peers {
    role: Role,
    routing: Routing,
    closed: closed::ClosedIndexes,
    read_leases: read_lease::ReadLeases,
    direct: direct::DirectLinks,
    stale: stale::StaleSnapshot,
    waiters: deadlock::Waiters,
    announced: locks::queue::Announced,
    moves: transfer::Moves,
    /// Numbers the attempts to latch at gateways.
    last_commit: AtomicU64,
}

impl Peers {
    pub(crate) fn new(role: Role) -> Arc<Peers> {
        let routing = Routing::new(match &role {
            Role::Gateway { meta_leader, .. } => Lead::At(meta_leader.clone()),
            Role::Alone | Role::MetaLeader(_) => Lead::Here,
        });
        let (closed, read_leases, direct, stale, waiters, announced, moves, last_commit) = Default::default();
        Arc::new(Peers {
            role,
            routing,
            closed,
            read_leases,
            direct,
            stale,
            waiters,
            announced,
            moves,
            last_commit,
        })
    }

    /// Whether sessions run on more than one node.
    pub(crate) fn is_spread(&self) -> bool {
        self.routing.is_spread()
    }

    /// Whether commits have to look for a range that takes none.
    pub(crate) fn is_draining(&self) -> bool {
        self.moves.is_draining()
    }

    /// Whether some range is led by another node.
    pub(crate) fn has_remote_ranges(&self) -> bool {
        self.routing.has_remote_ranges()
    }

    pub(crate) fn is_gateway(&self) -> bool {
        matches!(self.role, Role::Gateway { .. })
    }

    /// Of a cluster.
    pub(crate) fn is_meta_leader(&self) -> bool {
        matches!(self.role, Role::MetaLeader(_))
    }

    /// Zero at the meta leader.
    pub(crate) fn epoch(&self) -> u32 {
        match self.role {
            Role::Gateway { epoch, .. } => epoch,
            Role::Alone | Role::MetaLeader(_) => 0,
        }
    }

    /// Of a gateway.
    fn meta_leader(&self) -> Option<&Peer> {
        match &self.role {
            Role::Gateway { meta_leader, .. } => Some(meta_leader),
            Role::Alone | Role::MetaLeader(_) => None,
        }
    }

    fn member(&self) -> Result<&dyn Member> {
        match &self.role {
            Role::MetaLeader(node) => Ok(&**node),
            Role::Gateway { node, .. } => Ok(&**node),
            Role::Alone => Err(Error::NotLeader),
        }
    }

    fn leader_node(&self) -> Result<&dyn LeaderNode> {
        match &self.role {
            Role::MetaLeader(node) => Ok(&**node),
            Role::Alone | Role::Gateway { .. } => Err(Error::NotLeader),
        }
    }

    fn gateway_node(&self) -> Result<&dyn GatewayNode> {
        match &self.role {
            Role::Gateway { node, .. } => Ok(&**node),
            Role::Alone | Role::MetaLeader(_) => Err(Error::NotLeader),
        }
    }
}
