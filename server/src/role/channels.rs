//! The channels that other nodes open to this one: those of followers to the meta leader, and the links between gateways.
//!
//! A new meta leader takes channels as soon as it has the lease, since it waits for the gateways of the last term. The requests of
//! each service queue until that has started.

use super::{Role, Services};
use crate::spread;
use cluster::net::Link;
use cluster::rpc::Channel;
use cluster::{Lease, NodeId, Term};
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::watch;
use txn::TxnDb;

/// What the meta leader can serve.
#[derive(Clone)]
pub(super) enum Channels {
    Nothing,
    /// Only the resumption of epochs.
    Starting(Arc<TxnDb>),
    Serving(Arc<Services>),
}

impl Role {
    /// Takes a channel, if this node is the meta leader of `term` or a gateway under it. The other node tries again otherwise.
    pub(crate) fn accept_channel(&self, link: Link, from: NodeId, term: Term, runtime: Handle) {
        let Some(net) = &self.node.net else { return };
        if let Some(leader) = self.node.cluster.leader().filter(|leader| leader.lease().term() == term) {
            self.serve_follower(net.open_channel(link, from, runtime), leader.lease().clone());
        } else if let Some(gateway) =
            self.gateway.read().as_ref().filter(|gateway| gateway.lease.term() == term)
        {
            gateway.sql.db.serve_link(&net.open_channel(link, from, runtime));
        }
    }

    pub(super) fn serve_follower(&self, channel: Arc<Channel>, lease: Arc<Lease>) {
        let channels = self.channels.subscribe();
        channel.clone().spawn(async move {
            tokio::select! {
                biased;
                () = lease.ended() => channel.close(),
                () = channel.closed() => {}
                () = serve_when_started(channels, &channel) => {}
            }
        });
    }
}

async fn serve_when_started(mut channels: watch::Receiver<Channels>, channel: &Arc<Channel>) {
    loop {
        let now = channels.borrow_and_update().clone();
        // Those of an earlier lease may not have been withdrawn yet.
        match now {
            Channels::Starting(db) if !db.has_ended() => db.serve_resumption(channel),
            Channels::Serving(services) if !services.lease.is_over() => {
                services.sql.db.serve_resumption(channel);
                return spread::serve_follower(&services, channel.clone());
            }
            _ => {}
        }
        if channels.changed().await.is_err() {
            return channel.close();
        }
    }
}
