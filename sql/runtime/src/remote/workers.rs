//! The other nodes as workers: one channel to each, and which of them have failed.
//!
//! A node that has failed a query is suspected, and gets no tasks until it has answered a heartbeat. These heartbeats go out in
//! the background, so a dead node delays one query and not each.

use super::{Origin, Reader, broken, decode_report};
use crate::node::SqlNode;
use bytes::Bytes;
use cluster::proto::follower::Empty;
use cluster::proto::tasks::{Request, Response, request, response};
use cluster::rpc::{Channel, Service};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prost::Message;
use rustc_hash::FxHashMap;
use sql_types::Result;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
/// A heartbeat is answered on the network's thread, however busy the queries are.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(3);
/// Between two heartbeats to a suspected node.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// What distributed queries need of the server.
pub trait TaskHost: Send + Sync {
    fn id(&self) -> u64;
    /// The other members that can run tasks, as far as this node knows without asking.
    fn peers(&self) -> Vec<Peer>;
    fn dial(&self, node: u64) -> BoxFuture<'_, Result<Arc<Channel>>>;
    /// The one whose threads and memory other nodes' tasks get now.
    fn node(&self) -> Result<Arc<SqlNode>>;
    /// Waits until this node can read at a snapshot.
    fn reader<'a>(&'a self, origin: &'a Origin) -> BoxFuture<'a, Result<Reader>>;
}

#[derive(Clone, Copy, Debug)]
pub struct Peer {
    pub id: u64,
    pub is_in_region: bool,
    pub is_meta_leader: bool,
}

pub struct Workers {
    pub host: Box<dyn TaskHost>,
    /// Each slot is locked while its node is dialed.
    channels: Mutex<FxHashMap<u64, Arc<tokio::sync::Mutex<Option<Arc<Channel>>>>>>,
    /// A node is suspected for as long as its `probe` runs.
    suspects: Mutex<FxHashMap<u64, JoinHandle<()>>>,
    own: Weak<Workers>,
}

impl Workers {
    pub fn new(host: Box<dyn TaskHost>) -> Arc<Workers> {
        Arc::new_cyclic(|own| Workers {
            own: own.clone(),
            host,
            channels: Mutex::default(),
            suspects: Mutex::default(),
        })
    }

    /// The peers that are not suspected.
    pub fn available(&self) -> Vec<Peer> {
        let (mut peers, suspects) = (self.host.peers(), self.suspects.lock());
        peers.retain(|peer| suspects.get(&peer.id).is_none_or(JoinHandle::is_finished));
        peers
    }

    pub fn suspect(&self, node: u64) {
        let mut suspects = self.suspects.lock();
        if suspects.get(&node).is_none_or(JoinHandle::is_finished) {
            suspects.insert(node, tokio::spawn(probe(self.own.clone(), node)));
        }
    }

    pub async fn heartbeat(&self, node: u64, query: Bytes) -> Result<()> {
        self.call_briefly(node, query, request::Kind::Heartbeat(Empty {})).await.map(drop)
    }

    /// A call that takes the node no longer than a heartbeat. The node is suspected if it fails.
    pub async fn call_briefly(&self, node: u64, query: Bytes, kind: request::Kind) -> Result<Response> {
        let answered = timeout(HEARTBEAT_TIMEOUT, self.call(node, query, kind)).await;
        answered.unwrap_or_else(|_| Err(silent(node))).inspect_err(|_| self.suspect(node))
    }

    pub async fn channel(&self, node: u64) -> Result<Arc<Channel>> {
        let slot = self.channels.lock().entry(node).or_default().clone();
        let opened = async {
            let mut slot = slot.lock().await;
            match slot.as_ref().filter(|channel| !channel.is_closed()) {
                Some(open) => Ok(open.clone()),
                None => Ok(slot.insert(self.host.dial(node).await?).clone()),
            }
        };
        let opened = timeout(DIAL_TIMEOUT, opened).await;
        opened.unwrap_or_else(|_| Err(silent(node))).inspect_err(|_| self.suspect(node))
    }

    pub async fn call(&self, node: u64, query: Bytes, kind: request::Kind) -> Result<Response> {
        Workers::send(&self.channel(node).await?, query, kind).await
    }

    /// Sends the request at once. Dropping the future cancels it. An error that the node reports is an error here.
    pub fn send(
        channel: &Arc<Channel>,
        query: Bytes,
        kind: request::Kind,
    ) -> BoxFuture<'static, Result<Response>> {
        let (node, call) =
            (channel.peer().0, channel.call(Service::Sql, &Request { query, kind: Some(kind) }));
        Box::pin(async move {
            let body = call.await.map_err(|_| broken(format!("the connection to node {node} has closed")))?;
            match Response::decode(body).map_err(broken)? {
                Response { kind: Some(response::Kind::Error(report)), .. } => {
                    Err(decode_report(report)?.error)
                }
                response => Ok(response),
            }
        })
    }
}

fn silent(node: u64) -> sql_types::SqlError {
    broken(format!("node {node} is silent"))
}

/// Ends when a node answers, or is no peer any more.
async fn probe(workers: Weak<Workers>, node: u64) {
    loop {
        sleep(PROBE_INTERVAL).await;
        let Some(workers) = workers.upgrade() else { return };
        let is_peer = workers.host.peers().iter().any(|peer| peer.id == node);
        if !is_peer || workers.heartbeat(node, Bytes::new()).await.is_ok() {
            return;
        }
    }
}
