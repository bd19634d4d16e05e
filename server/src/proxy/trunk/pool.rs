//! The multiplexers of a relaying node. Each thread of the network has its own, so that a client's bytes wake no other thread.

use super::{End, Stream, Trunk};
use cluster::net::{Link, Net};
use cluster::{NodeId, Term};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use std::sync::Arc;
use std::thread::{self, ThreadId};
use std::time::Duration;

/// How often a multiplexer is closed if nobody uses it. Clients that connect for each request find one open.
const UNUSED: Duration = Duration::from_secs(10);
/// For getting a stream, behind others that dial: above the time that one attempt may take.
const OPEN_LIMIT: Duration = Duration::from_secs(7);

/// Locked while one more is dialed: the sessions that move in a failover all come at once.
type OfThread = tokio::sync::Mutex<Vec<(Term, Trunk)>>;

#[derive(Default)]
pub(crate) struct Trunks(Mutex<FxHashMap<ThreadId, Arc<OfThread>>>);

impl Trunks {
    /// A stream to the leader, on a thread of the network. `None`: it was not reached.
    pub(crate) async fn open(&self, net: &Net, leader: NodeId, term: Term) -> Option<Stream> {
        let own = self.0.lock().entry(thread::current().id()).or_default().clone();
        let open = async {
            let mut trunks = own.lock().await;
            trunks.retain(|(of, trunk)| *of == term && !trunk.0.lock().is_closed());
            if let Some(stream) = trunks.iter().find_map(|(_, trunk)| trunk.open()) {
                return Some(stream);
            }
            let (link, trunk) = (net.client_link(leader).await.ok()?, Trunk::default());
            tokio::spawn(carry_while_used(trunk.clone(), link));
            trunks.push((term, trunk.clone()));
            trunk.open()
        };
        tokio::time::timeout(OPEN_LIMIT, open).await.ok()?
    }
}

async fn carry_while_used(trunk: Trunk, link: Link) {
    let unused = async {
        loop {
            tokio::time::sleep(UNUSED).await;
            if trunk.0.lock().close_if_unused() {
                break;
            }
        }
    };
    tokio::select! {
        biased;
        ended = trunk.clone().carry(End::Relay, link, drop) => tracing::debug!(?ended, "a link to the leader has ended"),
        () = unused => {}
    }
}
