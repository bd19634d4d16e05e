//! A follower keeps a channel to the meta leader, reports its load over it, and becomes a gateway when it is told to.
//!
//! An epoch ends with its channel. After a failure its sessions end or migrate as after a lost lease. Otherwise the gateway
//! stops admitting sessions, waits until all have migrated, and leaves. Either way the node opens the next channel.

use super::Role;
use super::services::{Admission, DRAIN, MetaLeader, Services, until};
use super::view::{Source, sql_options};
use crate::spread::{self, MetaLeaderClient};
use crate::store::{GATEWAY_FEATURES, RANGE_LEADERS, knows_gateways};
use backup::ShareWriter;
use bytes::Bytes;
use cluster::net::Net;
use cluster::proto::server::{CommitSample, Directive, Report, directive::Order};
use cluster::rpc::{Channel, Handler, Service};
use cluster::{Gateway, Leaseholder, NoHandler, NodeId, Term};
use futures::FutureExt;
use futures::future::BoxFuture;
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use txn::TxnDb;

/// Pause before the next channel.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// How often a gateway looks at its orders and its sessions.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// A channel is closed when no directive has come for so long. The meta leader sends one every second at least.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the ranges may take to go back. The meta leader takes them after that.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

/// Ends an epoch's lease and its channel, also when the future that serves it is dropped.
struct EpochGuard<'r> {
    role: &'r Role,
    gateway: Gateway,
    services: Option<Arc<Services>>,
}

impl Drop for EpochGuard<'_> {
    fn drop(&mut self) {
        self.gateway.end();
        self.gateway.set_handler(Arc::new(NoHandler));
        *self.role.gateway.write() = None;
        if let Some(services) = self.services.take() {
            tracing::info!(epoch = services.sql.db.epoch(), "this node is no longer a gateway");
            // The next epoch or lease need not wait for statements that take their time to notice their end.
            self.role.ending.spawn(services.end());
        }
    }
}

struct ClosesOnDrop(Arc<Channel>);

impl Drop for ClosesOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Answers the meta leader's directives.
struct Directives {
    role: Arc<Role>,
    meta_leader: (NodeId, Term),
    order: watch::Sender<Order>,
}

impl Handler for Directives {
    fn handle(&self, from: &Arc<Channel>, body: Bytes) -> BoxFuture<'static, Bytes> {
        match spread::decode::<Directive>(body) {
            Some(directive) => {
                self.order.send_replace(directive.order());
                self.role.directory.publish(self.meta_leader, &directive.gateways, directive.other_sessions);
            }
            None => from.close(),
        }
        std::future::ready(self.role.report().encode_to_vec().into()).boxed()
    }
}

fn dial(net: Arc<Net>, term: Term) -> txn::Dial {
    let runtime = Handle::current();
    Box::new(move |node| {
        let (net, runtime) = (net.clone(), runtime.clone());
        async move { net.rpc_channel(node, term, runtime).await.ok() }.boxed()
    })
}

impl Role {
    /// Until the process is to end and this node runs no sessions.
    pub(super) async fn serve_meta_leaders(self: &Arc<Role>) {
        while !self.is_closing() {
            let opened = tokio::select! {
                opened = timeout(self.node.cluster.scale(SILENCE_TIMEOUT), self.open_channel()) => opened.ok().flatten(),
                () = self.closes() => return,
            };
            if let Some((channel, term)) = opened {
                self.serve_channel(ClosesOnDrop(channel), term).await;
            }
            tokio::select! {
                () = sleep(RETRY_INTERVAL) => {}
                () = self.closes() => {}
            }
        }
    }

    async fn open_channel(&self) -> Option<(Arc<Channel>, Term)> {
        let Leaseholder::At(leader, term) = self.node.cluster.leaseholder().borrow().clone() else {
            return None;
        };
        // An older node would take the connection for an error.
        self.node.cluster.members().get(leader)?.profile.knows.iter().find(|name| *name == RANGE_LEADERS)?;
        let channel = self.node.net.as_ref()?.rpc_channel(leader, term, Handle::current()).await;
        channel
            .inspect_err(|error| tracing::debug!(%error, "no channel to the meta leader"))
            .ok()
            .zip(Some(term))
    }

    async fn serve_channel(self: &Arc<Role>, channel: ClosesOnDrop, term: Term) {
        let (channel, (order, orders)) = (&channel.0, watch::channel(Order::Retire));
        let directives = Directives { role: self.clone(), meta_leader: (channel.peer(), term), order };
        channel.serve(Service::Server, Arc::new(directives));
        if let Some(following) = self.following() {
            let features = crate::backups::features_of(&self.node.store);
            let writer = ShareWriter::new(self.node.cluster.clone(), following.replica.clone(), features);
            channel.serve(Service::Backup, Arc::new(writer));
        }
        let (mut heard, mut leaseholder) = (orders.clone(), self.node.cluster.leaseholder());
        let silence = self.node.cluster.scale(SILENCE_TIMEOUT);
        let is_silent = async { while let Ok(Ok(())) = timeout(silence, heard.changed()).await {} };
        let is_replaced = async {
            drop(leaseholder.wait_for(|holder| holder.term().is_some_and(|now| now != term)).await);
        };
        tokio::select! {
            () = self.serve_epoch(channel, term, &orders) => {}
            () = channel.closed() => {}
            () = is_silent => {}
            () = is_replaced => {}
        }
    }

    async fn serve_epoch(&self, channel: &Arc<Channel>, term: Term, orders: &watch::Receiver<Order>) {
        let mut directives = orders.clone();
        // An older meta leader has another transaction protocol, and runs all sessions itself.
        let has_protocol = || {
            let leader = self.node.cluster.members().get(channel.peer());
            leader.is_some_and(|leader| knows_gateways(&leader.profile.knows))
        };
        while !(*orders.borrow() == Order::Join && has_protocol() && self.is_available() && self.is_healthy())
        {
            tokio::select! {
                Ok(()) = directives.changed() => {}
                () = self.closes() => return,
            }
        }
        let mut epoch = EpochGuard { role: self, gateway: self.node.cluster.gateway(term), services: None };
        let services = match self.join(epoch.gateway.clone(), channel).await {
            Ok(services) => epoch.services.insert(services),
            Err(error) => return tracing::warn!(%error, "this node did not become a gateway"),
        };
        self.open_gateway(services);
        tokio::select! {
            () = self.serve_sessions(services, orders) => drop(timeout(LEAVE_TIMEOUT, services.sql.db.leave()).await),
            () = services.lease.ended() => {}
            () = self.forward_reloads(services) => {}
        }
    }

    async fn join(&self, gateway: Gateway, channel: &Arc<Channel>) -> Result<Arc<Services>, String> {
        GATEWAY_FEATURES.iter().try_for_each(|name| self.node.store.name(name)).map_err(|e| e.to_string())?;
        let (lease, client) = (gateway.lease().clone(), MetaLeaderClient::new(channel.clone()));
        let lease_start = client.lease_start().await.map_err(|e| e.to_string())?;
        let dial = dial(self.node.net.clone().ok_or("this node has no network")?, lease.term());
        let db = TxnDb::join(gateway, channel.clone(), dial, self.node.budget.txn.clone()).await;
        let db = db.map_err(|e| format!("transactions: {e}"))?;
        let mock_secret =
            sql::shared::mock_secret(&db).await.map_err(|e| format!("the login secret: {e}"))?;
        let (options, sessions) = (sql_options(self, Source::Gateway(client.clone())), self.new_sessions());
        let sql =
            sql::start_gateway(db, options, &sessions).await.map_err(|e| format!("the catalog: {e}"))?;
        Ok(Services::new(
            self,
            (sql, sessions),
            (lease, lease_start),
            mock_secret,
            MetaLeader::Remote(client),
        ))
    }

    /// Lets clients in. A reload comes before this, or finds the gateway.
    fn open_gateway(&self, services: &Arc<Services>) {
        let configured = self.configured.read();
        services.configure(&configured);
        *self.sessions.write() = Arc::downgrade(&services.sessions);
        *self.gateway.write() = Some(services.clone());
        tracing::info!(epoch = services.sql.db.epoch(), "this node is a gateway");
    }

    /// Until the gateway is to leave, and has no sessions.
    async fn serve_sessions(&self, services: &Services, orders: &watch::Receiver<Order>) {
        let mut leaving_since = None;
        loop {
            let order = *orders.borrow();
            let admission = match order {
                _ if self.is_closing() => Admission::Leaving,
                Order::Leave => Admission::Leaving,
                Order::Join if self.is_available() => Admission::Open,
                Order::Join | Order::Retire => Admission::Retiring,
            };
            services.set_admission(admission);
            if admission != Admission::Open && services.is_vacant() {
                return;
            }
            leaving_since =
                (admission == Admission::Leaving).then(|| leaving_since.unwrap_or_else(Instant::now));
            if leaving_since.is_some_and(|since| since.elapsed() >= DRAIN) {
                tracing::warn!(
                    sessions = services.sessions.clients(),
                    "terminating the sessions of the gateway"
                );
                services.sessions.terminate_all();
                until(super::drain::TERMINATION_TIMEOUT, || services.is_vacant()).await;
                return;
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    fn is_available(&self) -> bool {
        !self.is_closing() && !self.is_draining()
    }

    /// Its reads would not wait for its replica.
    fn is_healthy(&self) -> bool {
        self.node.cluster.is_caught_up() && !self.node.cluster.has_full_disk()
    }

    fn report(&self) -> Report {
        let gateway = self.gateway.read().clone();
        let sessions = gateway.as_ref().map_or(0, |services| services.sessions.clients());
        let samples = gateway.iter().flat_map(|services| services.sql.db.take_commit_samples());
        let sample = |(ts, keys): (storage::Ts, txn::CommitSample)| CommitSample {
            ts: ts.0,
            keys: keys.iter().map(|key| Bytes::copy_from_slice(key)).collect(),
        };
        Report {
            samples: samples.map(sample).collect(),
            cpu: self.cpu.share(),
            sessions: u32::try_from(sessions).unwrap_or(u32::MAX),
            is_available: self.is_available(),
            is_open: gateway.is_some_and(|services| services.is_open()),
        }
    }
}
