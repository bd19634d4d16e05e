//! The multiplexers of a relaying node. Each network thread has its own, so that a client's bytes wake no other thread.

use super::{End, Multiplexer, Stream};
use crate::spread::SessionHost;
use cluster::NodeId;
use cluster::net::{Link, Net};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use std::sync::Arc;
use std::thread::{self, ThreadId};
use std::time::Duration;

/// The interval at which unused multiplexers are closed. Clients that connect for each request find one open.
const UNUSED: Duration = Duration::from_secs(10);
/// The timeout for getting a stream, including the wait for other dialers. It exceeds that of one attempt.
const OPEN_LIMIT: Duration = Duration::from_secs(7);

/// Locked while one more is dialed: the sessions that move in a failover all come at once.
type OfThread = tokio::sync::Mutex<Vec<(SessionHost, Multiplexer)>>;

#[derive(Default)]
pub(crate) struct Multiplexers(Mutex<FxHashMap<(ThreadId, NodeId), Arc<OfThread>>>);

impl Multiplexers {
    /// A stream to a node that runs sessions, on a network thread. `None`: it was not reached.
    pub(crate) async fn open(&self, net: &Net, host: SessionHost) -> Option<Stream> {
        let own = self.0.lock().entry((thread::current().id(), host.node)).or_default().clone();
        let open = async {
            let mut multiplexers = own.lock().await;
            multiplexers.retain(|(of, multiplexer)| *of == host && !multiplexer.0.lock().is_closed());
            if let Some(stream) = multiplexers.iter().find_map(|(_, multiplexer)| multiplexer.open()) {
                return Some(stream);
            }
            let link = net.client_link(host.node).await.ok()?;
            let multiplexer = Multiplexer::new();
            tokio::spawn(carry_while_used(multiplexer.clone(), link));
            multiplexers.push((host, multiplexer.clone()));
            multiplexer.open()
        };
        tokio::time::timeout(OPEN_LIMIT, open).await.ok()?
    }
}

async fn carry_while_used(multiplexer: Multiplexer, link: Link) {
    let unused = async {
        loop {
            tokio::time::sleep(UNUSED).await;
            if multiplexer.0.lock().close_if_unused() {
                break;
            }
        }
    };
    tokio::select! {
        biased;
        ended = multiplexer.clone().carry(End::Relay, link, drop) => tracing::debug!(?ended, "a link to the leader has ended"),
        () = unused => {}
    }
}
