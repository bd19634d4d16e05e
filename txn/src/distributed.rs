//! Transactions on several nodes. Until a gateway joins, none of this runs: the rest of the crate pays one atomic load.
//!
//! The meta leader issues timestamps and assigns ranges. Rows, row locks and commits go straight from a session's node to the
//! leaders of their ranges (`peer`, `links`, `service`, `wire`). A transfer from a session on a gateway goes like this:
//! 1. The gateway has joined for an epoch (`gateway`), which the meta leader renews and ends (`epoch`). The meta leader moves the
//!    leadership of ranges (`transfer`) and tells all nodes (`assign`), so that each has the whole `routing` table.
//! 2. A statement gets a snapshot. It asks another leader for a single row (`get`). For more, that closes the timestamp, and it reads
//!    a replica (`reads`, `closed`). An index at rest (`read_lease`) and a `stale` snapshot need no message.
//! 3. A row lock is taken here and at the range's leader (`locks`, `lock_batch`, `unlock`). The meta leader collects all
//!    waits (`lock_report`) and finds the cycles that no node sees alone (`deadlock`).
//! 4. The gateway is the `coordinator` of the `commit`. The leaders latch and validate their keys (`latches`), the `oracle` issues
//!    the timestamp, and the leaders check its `references` and write their parts (`propose`). If the gateway dies, the meta leader
//!    decides (`recovery`).
//! 5. A transaction that spills writes to the leaders too, and all nodes know of it (`large`). It commits at the meta leader, which
//!    also takes over one that is prepared (`export`).
//! 6. If the meta leader dies, the gateway's epoch lapses (`own_epoch`) until the next one has taken over its locks (`resumption`).
//!    A commit that was in flight is `in_doubt` until then, and is sent again unless it has happened.
//! 7. The leaders `sweep` the deleted keys of their ranges.
//!
//! Three promises hold for those who follow commits by their timestamps:
//! - A commit is known at the leaders of all its keys before it takes its timestamp.
//! - Closing a timestamp waits until every commit at or below it is decided, also one whose coordinator has died.
//! - A new leader takes no part at or below a timestamp that its predecessor may have closed.
//!
//! Locks, in order: the routing table; an epoch's state, the attempts or the held latches; the lock table or the in-flight map.
//! None is held across a wait.

mod assign;
mod catch_up;
mod closed;
pub(crate) mod commit;
mod coordinator;
mod deadlock;
mod epoch;
mod export;
mod gateway;
pub(crate) mod get;
mod in_doubt;
pub(crate) mod large;
mod latches;
mod links;
pub(crate) mod lock_batch;
mod lock_report;
pub(crate) mod locks;
mod member;
mod oracle;
mod own_epoch;
mod peer;
pub(crate) mod placement;
mod propose;
pub(crate) mod read_lease;
pub(crate) mod reads;
mod recovery;
mod references;
pub(crate) mod resumption;
mod routing;
mod service;
mod stale;
pub(crate) mod sweep;
mod transfer;
pub(crate) mod unlock;
mod wire;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

pub(crate) use coordinator::Coordinator;
pub(crate) use export::Exported;
pub use links::Dial;
pub(crate) use member::{LeaderNode, Member};
use own_epoch::{GatewayTerm, OwnEpoch};
use peer::Peer;
pub(crate) use propose::RoutedBackend;
use routing::{Lead, Routing};

#[cfg(test)]
pub(crate) use transfer::MAX_CONCURRENT_RECALLS;

use crate::outage::RangeSet;
use crate::{Error, Result, TxnDb};

/// The version of the messages between a gateway and the other nodes. A node joins only a meta leader with the same one.
const PROTOCOL: u32 = 5;

/// What a node is to the others.
pub(crate) enum Role {
    /// It has no network, or only reads as a replica.
    Alone,
    MetaLeader(Arc<dyn LeaderNode>),
    Gateway(Arc<OwnEpoch>),
}

/// What the transactions of one node know of the other nodes.
pub(crate) struct Peers {
    role: Role,
    routing: Routing,
    closed: closed::ClosedIndexes,
    read_leases: read_lease::ReadLeases,
    links: links::Links,
    recent_reads: get::RecentReads,
    oracle: oracle::OracleClient,
    stale: stale::StaleSnapshot,
    waiters: deadlock::Waiters,
    announced: locks::queue::Announced,
    moves: transfer::Moves,
    commits: coordinator::Commits,
    latches: latches::HeldLatches,
    stored_epochs: resumption::StoredEpochs,
    /// The meta leader is about to hand over its lease.
    withholds_grants: AtomicBool,
    /// At the meta leader: the ranges that it has recalled and cannot open. At a gateway: all unavailable ones, as of its renewal.
    pub(crate) unavailable: tokio::sync::watch::Sender<RangeSet>,
}

impl TxnDb {
    /// Whether commits may have to wait for other nodes.
    pub fn is_in_cluster(&self) -> bool {
        !matches!(self.peers.role, Role::Alone)
    }

    /// Whether the commit of the session with this number may outlast a failover: it needs an unavailable range, or the meta leader
    /// knows of a full disk.
    pub fn may_hold_up_commit(&self, session: u64) -> bool {
        let knows_full_disk = |leader: &cluster::Leader| {
            leader.has_full_disk() || leader.followers().values().any(|it| it.is_live && it.has_full_disk)
        };
        self.has_stuck_commit(session) || self.backend.leader().is_some_and(knows_full_disk)
    }
}

impl Peers {
    pub(crate) fn new(role: Role) -> Arc<Peers> {
        let routing = Routing::new(match &role {
            Role::Gateway(epoch) => Lead::At(epoch.meta_leader()),
            Role::Alone | Role::MetaLeader(_) => Lead::Here,
        });
        let (closed, read_leases, links, recent_reads, oracle, stale) = Default::default();
        let (waiters, announced, moves, commits, latches, stored_epochs, unavailable) = Default::default();
        Arc::new(Peers {
            role,
            routing,
            closed,
            read_leases,
            links,
            recent_reads,
            oracle,
            stale,
            waiters,
            announced,
            moves,
            commits,
            latches,
            stored_epochs,
            withholds_grants: AtomicBool::new(false),
            unavailable,
        })
    }

    /// Counts the changes of the routing table.
    pub(crate) fn generation(&self) -> u64 {
        self.routing.generation()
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
        matches!(self.role, Role::Gateway(_))
    }

    /// Of a cluster.
    pub(crate) fn is_meta_leader(&self) -> bool {
        matches!(self.role, Role::MetaLeader(_))
    }

    /// Zero at the meta leader.
    pub(crate) fn epoch(&self) -> u32 {
        match &self.role {
            Role::Gateway(epoch) => epoch.number,
            Role::Alone | Role::MetaLeader(_) => 0,
        }
    }

    /// Of a gateway.
    fn meta_leader(&self) -> Option<Peer> {
        self.own_epoch().ok().map(|epoch| epoch.meta_leader())
    }

    /// Of a gateway. It may be over.
    fn term(&self) -> Option<Arc<GatewayTerm>> {
        self.own_epoch().ok().map(|epoch| epoch.term())
    }

    /// Sends a request that is not answered, if this node is a gateway.
    pub(crate) fn notify_meta_leader(&self, request: cluster::proto::txn::request::Kind) {
        self.meta_leader().inspect(|peer| peer.notify(request));
    }

    fn member(&self) -> Result<&dyn Member> {
        match &self.role {
            Role::MetaLeader(node) => Ok(&**node),
            Role::Gateway(epoch) => Ok(&*epoch.node),
            Role::Alone => Err(Error::NotLeader),
        }
    }

    /// The lease or epoch under which this node answers clients.
    fn lease(&self) -> Result<&cluster::Lease> {
        match &self.role {
            Role::MetaLeader(node) => Ok(node.lease()),
            Role::Gateway(epoch) => Ok(&epoch.lease),
            Role::Alone => Err(Error::NotLeader),
        }
    }

    fn leader_node(&self) -> Result<&dyn LeaderNode> {
        match &self.role {
            Role::MetaLeader(node) => Ok(&**node),
            Role::Alone | Role::Gateway(_) => Err(Error::NotLeader),
        }
    }

    fn own_epoch(&self) -> Result<&Arc<OwnEpoch>> {
        match &self.role {
            Role::Gateway(epoch) => Ok(epoch),
            Role::Alone | Role::MetaLeader(_) => Err(Error::NotLeader),
        }
    }
}
