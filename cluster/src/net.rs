//! The network between nodes: framed TCP, with mutual TLS unless the cluster is insecure.
//!
//! - A node finds its cluster (`join`, `bootstrap`) and keeps who it is in its data directory (`identity`, `tls`, `verifier`).
//! - Every connection begins the same way (`link`), and says what it is for. The `port` takes them in, by its `connection_limit`.
//!   It is a `stream` with or without TLS. Its messages are protobuf (`wire`).
//! - Towards each other node there is one for heartbeats and one for frames (`peers`), so that a lease acknowledgement
//!   never waits behind data; each is recreated when no `keepalive` comes. A snapshot has one of its own (`transfer`), and so has
//!   each client that is handed on. Remote `reads` keep some open. The `resolver` caches their addresses.
//! - A `request` comes from a node or an operator; the leader handles it (`admin`, `lost_ranges`). `timers` is what every node does
//!   by itself. `format` keeps nodes of different versions from data that they cannot read.
//! - A `rotation` replaces the certificate authority and the join token, or the `sql_authority` that clients trust.
//!
//! Four threads: `heartbeat` has the heartbeats and their timer and nothing else, `reads` the remote reads, `tasks` the rows of
//! distributed queries, `rpc` all the rest.

mod admin;
mod bootstrap;
mod connection_limit;
mod format;
mod identity;
mod join;
mod keepalive;
mod latency;
mod link;
mod lost_ranges;
mod peers;
mod port;
mod reads;
mod request;
mod resolver;
mod rotation;
mod rpc;
mod sql_authority;
mod stream;
mod timers;
mod tls;
mod transfer;
mod verifier;
mod wire;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle};
use tokio::sync::{oneshot, watch};

use crate::limits::{CLIENT_LINK_TIMEOUT, SNAPSHOT_RATE};
use crate::members::Profile;
pub use crate::proto::admin::{BlockingNode, LostRange, RangeNote};
use crate::snapshot::Inbox;
use crate::{Env, Format, Node, NodeId, Term};
pub use connection_limit::{ConnectionLimit, ConnectionPermit};
pub use identity::{ClusterId, Identity, Security};
pub use join::{JoinOptions, enter};
pub use link::{Link, Rejection};
pub use request::{MAX_RANGE_NOTES, Operator, Status};
pub use rotation::{CredentialStatus, RotationRequest};
pub use sql_authority::{SqlAuthority, SqlTrust};
pub use stream::MaybeTlsStream;
pub use tls::{crypto_provider, new_tls_key};

/// An error of communication between nodes.
#[derive(Debug, thiserror::Error)]
pub enum NetError {
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error(transparent)]
    Node(#[from] crate::Error),
}

/// What the layer above does with connections that are for it. Called on a thread of the network: it must not wait.
pub trait Host: Send + Sync + 'static {
    /// Another node forwards a client.
    fn client(&self, link: Link);
    /// The leader has statements to run here.
    fn query(&self, link: Link);
    /// Another node has opened a channel for distributed queries.
    fn tasks(&self, channel: Arc<crate::rpc::Channel>) {
        channel.close();
    }
    /// Another node asks for this one's history. Dropping the link refuses.
    fn history(&self, _link: Link) {}
    /// A node that takes this one for the meta leader of `term` wants a channel (`Net::open_channel`). Dropping the link refuses.
    fn rpc(&self, _link: Link, _from: NodeId, _term: Term) {}
    /// At the meta leader.
    fn range_notes(&self) -> Vec<RangeNote> {
        vec![]
    }

    /// At the meta leader: what has keys in some spans, as an operator knows it. `None`: the catalog is not loaded yet.
    fn contents(&self, _: &crate::SpanSet) -> Option<Vec<String>> {
        Some(vec![])
    }

    /// At the meta leader, before these ranges are reset and lose commits. It runs again if the request is repeated.
    fn prepare_reset(
        &self,
        _: Vec<Arc<crate::Descriptor>>,
    ) -> futures::future::BoxFuture<'static, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }

    /// Records durably that the data directory holds this format. It is called on a thread that may wait.
    fn store_format(&self, _: Format) -> std::io::Result<()> {
        Ok(())
    }

    /// Makes the SQL port follow [`Identity::sql_trust`], which a rotation may have changed. It is called on a thread that may wait.
    fn follow_sql_trust(&self) -> std::io::Result<()> {
        Ok(())
    }

    /// The meta leader has reloaded its configuration on a client's request, and asks the others to do the same.
    fn reload(&self) {}

    /// At the meta leader: lets the first superuser log in with the password of a SCRAM verifier.
    fn reset_access(&self, _verifier: String) -> BoxFuture<'static, Result<(), String>> {
        Box::pin(std::future::ready(Err("this node has no roles".to_owned())))
    }
}

/// What has gone over the network since the node started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NetMetrics {
    pub sent_bytes: u64,
    pub dropped_frames: u64,
}

/// One node's end of the network. It carries nothing before [`Net::serve`].
pub struct Net {
    identity: Identity,
    profile: Profile,
    /// The addresses to contact when no member is known.
    hints: Vec<String>,
    inbox: Inbox,
    env: Arc<dyn Env>,
    own: Weak<Net>,
    node: OnceLock<Weak<Node>>,
    host: OnceLock<Box<dyn Host>>,
    peers: peers::Peers,
    /// Where nodes have said they are: newer than their records.
    addresses: Mutex<BTreeMap<NodeId, String>>,
    dns: resolver::DnsCache,
    /// Held over a change of the members; and over a snapshot, from its first byte until it is installed.
    changing: tokio::sync::Mutex<()>,
    importing: tokio::sync::Mutex<()>,
    blocking_rotation: Mutex<Vec<BlockingNode>>,
    expelled: watch::Sender<Option<Rejection>>,
    sent_bytes: AtomicU64,
    dropped_frames: AtomicU64,
    heartbeat: Handle,
    rpc: Handle,
    reads: Handle,
    tasks: Handle,
    idle_links: reads::IdleLinks,
    snapshot_rate: AtomicU64,
    region_latency: OnceLock<Duration>,
    /// The threads end when these go.
    stops: Mutex<Vec<oneshot::Sender<()>>>,
}

impl Net {
    pub fn new(identity: Identity, join_options: &JoinOptions, inbox: Inbox) -> std::io::Result<Arc<Net>> {
        let ((heartbeat, first), (rpc, second)) = (thread("heartbeat")?, thread("rpc")?);
        let ((reads, third), (tasks, fourth)) = (thread("reads")?, thread("tasks")?);
        Ok(Arc::new_cyclic(|own| Net {
            identity,
            profile: join_options.profile.clone(),
            hints: join_options.join.clone(),
            inbox,
            env: join_options.env.clone(),
            own: own.clone(),
            node: OnceLock::new(),
            host: OnceLock::new(),
            peers: peers::Peers::default(),
            addresses: Mutex::default(),
            dns: Default::default(),
            changing: Default::default(),
            importing: Default::default(),
            blocking_rotation: Mutex::default(),
            expelled: watch::Sender::new(None),
            sent_bytes: AtomicU64::new(0),
            dropped_frames: AtomicU64::new(0),
            heartbeat,
            rpc,
            reads,
            tasks,
            idle_links: Default::default(),
            snapshot_rate: AtomicU64::new(SNAPSHOT_RATE),
            region_latency: OnceLock::new(),
            stops: Mutex::new(vec![first, second, third, fourth]),
        }))
    }

    /// Connects the node, which was started with this as its transport, to the others. Once.
    pub fn serve(self: &Arc<Net>, node: &Arc<Node>, port: std::net::TcpListener, host: Box<dyn Host>) {
        self.node.get_or_init(|| Arc::downgrade(node));
        self.host.get_or_init(|| host);
        self.heartbeat.spawn(timers::tick(self.clone()));
        self.rpc.spawn(port::accept(self.clone(), port));
        self.rpc.spawn(timers::run(self.clone()));
        if self.identity.secrets.is_some() {
            self.rpc.spawn(rotation::run(self.clone()));
        }
    }

    /// Ends the threads, and with them the port and the connections to other nodes.
    pub fn stop(&self) {
        self.stops.lock().clear();
    }

    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    pub fn address(&self) -> &str {
        &self.profile.address
    }

    /// A connection for clients to the node that leads, on the caller's runtime.
    pub async fn client_link(&self, leader: NodeId) -> Result<Link, NetError> {
        let link = self.dial(leader, link::Purpose::Client).await?;
        link.give_up_after(CLIENT_LINK_TIMEOUT)?;
        Ok(link)
    }

    /// A connection for statements to a follower, on the caller's runtime.
    pub async fn query_link(&self, follower: NodeId) -> Result<Link, NetError> {
        self.dial(follower, link::Purpose::Query).await
    }

    /// A connection for one request of `history.proto`, on the caller's runtime.
    pub async fn history_link(&self, node: NodeId) -> Result<Link, NetError> {
        self.dial(node, link::Purpose::History).await
    }

    /// Waits until the cluster has said that it will never have this node with this directory.
    pub async fn expelled(&self) -> Rejection {
        let mut reported = self.expelled.subscribe();
        let reported = reported.wait_for(Option::is_some).await.ok().and_then(|rejection| rejection.clone());
        reported.expect("the sender is part of this")
    }

    pub fn metrics(&self) -> NetMetrics {
        NetMetrics {
            sent_bytes: self.sent_bytes.load(Relaxed),
            dropped_frames: self.dropped_frames.load(Relaxed),
        }
    }

    fn node(&self) -> Result<Arc<Node>, NetError> {
        Ok(self.node.get().and_then(Weak::upgrade).ok_or(crate::Error::NotReady)?)
    }

    async fn dial(&self, to: NodeId, purpose: link::Purpose) -> Result<Link, NetError> {
        let reported = self.addresses.lock().get(&to).cloned();
        let address = reported.or(self.node()?.members().get(to).map(|member| member.profile.address));
        self.dial_at(&address.ok_or(crate::Error::NotReady)?, Some(to), purpose).await
    }

    async fn dial_at(
        &self,
        address: &str,
        to: Option<NodeId>,
        purpose: link::Purpose,
    ) -> Result<Link, NetError> {
        let found = self.dns.resolve(address, self.env.mono(), resolver::lookup(address)).await?;
        let mut socket = link::connect_to_any(found).await?;
        if let Some(round_trip) = to.and_then(|to| self.simulated_latency(to)) {
            socket = latency::delayed(socket, round_trip).await?;
        }
        let dialer = link::Dialer::Node { identity: &self.identity, profile: &self.profile, to };
        let dialed = link::open(socket, dialer, purpose).await;
        if let Err(NetError::Rejected(rejection)) = &dialed {
            self.heed(rejection);
        }
        dialed
    }

    /// From now on, new connections to nodes of other regions have this much more round-trip time.
    pub fn simulate_region_latency(&self, round_trip: Duration) {
        self.region_latency.get_or_init(|| round_trip);
    }

    fn simulated_latency(&self, to: NodeId) -> Option<Duration> {
        let round_trip = *self.region_latency.get()?;
        let theirs = self.node().ok()?.members().get(to)?.profile.locality;
        (theirs.region != self.profile.locality.region).then_some(round_trip)
    }

    /// Only members can say what counts here: these rejections come over authenticated connections.
    fn heed(&self, rejection: &Rejection) {
        if matches!(rejection, Rejection::Removed { .. } | Rejection::Stale { .. } | Rejection::TooOld { .. })
        {
            self.expelled.send_replace(Some(rejection.clone()));
        }
    }
}

/// A runtime on a thread of its own, until the sender is dropped.
fn thread(name: &str) -> std::io::Result<(Handle, oneshot::Sender<()>)> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let (handle, (stop, stopped)) = (runtime.handle().clone(), oneshot::channel());
    std::thread::Builder::new().name(name.into()).spawn(move || {
        // It is never sent, only dropped.
        let _ = runtime.block_on(stopped);
        runtime.shutdown_background();
    })?;
    Ok((handle, stop))
}
