//! A follower keeps a channel to the meta leader, reports its load over it, and becomes a gateway when it is told to.
//!
//! When its channel closes, the epoch lapses, and the node asks the next meta leader to resume it. If the node is elected itself,
//! the gateway goes on beside its meta leader, and retires. The sessions of an epoch that is refused, or finds no meta leader, end
//! or migrate as after a lost lease. A gateway that is told to leave stops admitting sessions, and waits until all have migrated.

use super::Role;
use super::services::{Admission, DRAIN, MetaLeader, Services, until};
use super::view::{Source, sql_options};
use crate::spread::{self, MetaLeaderClient};
use backup::ShareWriter;
use bytes::Bytes;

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
/// The same while sessions wait for it.
const LAPSED_RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// How often a gateway looks at its orders and its sessions.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// A channel is closed when no directive has come for so long. The meta leader sends one every second at least.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the ranges may take to go back. The meta leader takes them after that.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

/// The services of an epoch. Dropping it ends both.
struct Epoch {
    role: Arc<Role>,
    services: Arc<Services>,
    client: MetaLeaderClient,
}

impl Drop for Epoch {
    fn drop(&mut self) {
        let Epoch { role, services, .. } = self;
        services.sql.db.end_epoch();
        role.node.cluster.set_gateway_handler(Arc::new(NoHandler));
        *role.gateway.write() = None;
        tracing::info!(epoch = services.sql.db.epoch(), "this node is no longer a gateway");
        // The next epoch or lease need not wait for statements that take their time to notice their end.
        role.ending.spawn(services.clone().end());
    }
}

/// Ends an epoch's first term if it does not get its services, also when the future that starts them is dropped.
struct Joining(Option<Gateway>);

impl Drop for Joining {
    fn drop(&mut self) {
        if let Some(gateway) = &self.0 {
            gateway.end();
            gateway.set_gateway_handler(Arc::new(NoHandler));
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
                if !self.role.is_own(from) {
                    self.role.directory.publish(
                        self.meta_leader,
                        &directive.gateways,
                        directive.other_sessions,
                    );
                }
            }
            None => from.close(),
        }
        std::future::ready(self.role.report().encode_to_vec().into()).boxed()
    }
}

/// Never ends without an epoch.
async fn ended(epoch: Option<&Epoch>) {
    match epoch {
        Some(epoch) => epoch.services.lease.ended().await,
        None => std::future::pending().await,
    }
}

impl Role {
    /// Until the process is to end and this node runs no sessions.
    pub(super) async fn serve_meta_leaders(self: Arc<Role>) {
        let mut epoch: Option<Epoch> = None;
        while !self.is_closing() {
            let is_lapsed = epoch.is_some();
            let opened = tokio::select! {
                opened = self.await_channel(is_lapsed) => opened,
                () = ended(epoch.as_ref()) => None,
                () = self.closes() => return,
            };
            match opened {
                Some((channel, term)) => self.serve_channel(ClosesOnDrop(channel), term, &mut epoch).await,
                None => epoch.iter().for_each(|epoch| epoch.services.sql.db.end_epoch()),
            }
            if let Some(ended) = epoch.take_if(|epoch| epoch.services.lease.is_over()) {
                self.serve_stale_reads(&ended.services, &ended.client).await;
            }
            tokio::select! {
                () = sleep(if epoch.is_some() { LAPSED_RETRY_INTERVAL } else { RETRY_INTERVAL }) => {}
                () = self.closes() => {}
            }
        }
    }

    /// `None`: the epoch has lapsed, and there is no meta leader within the time that clients wait for one.
    async fn await_channel(&self, is_lapsed: bool) -> Option<(Arc<Channel>, Term)> {
        let (mut leaseholder, silence) =
            (self.node.cluster.leaseholder(), self.node.cluster.scale(SILENCE_TIMEOUT));
        let opened = async {
            loop {
                let holder = leaseholder.borrow_and_update().clone();
                let attempt = async {
                    let opened = timeout(silence, self.open_channel(holder, is_lapsed)).await.ok().flatten();
                    if opened.is_none() {
                        sleep(if is_lapsed { LAPSED_RETRY_INTERVAL } else { RETRY_INTERVAL }).await;
                    }
                    opened
                };
                tokio::select! {
                    opened = attempt => if let Some(opened) = opened { return opened },
                    Ok(()) = leaseholder.changed() => {}
                }
            }
        };
        if is_lapsed { timeout(silence, opened).await.ok() } else { Some(opened.await) }
    }

    async fn open_channel(&self, holder: Leaseholder, is_lapsed: bool) -> Option<(Arc<Channel>, Term)> {
        let Some(net) = &self.node.net else { return std::future::pending().await };
        let (leader, term) = match holder {
            Leaseholder::At(leader, term) => (leader, term),
            Leaseholder::Here(lease) if is_lapsed && !lease.is_over() => {
                let ([own, other], term) =
                    (net.local_channel(self.node.cluster.id(), &Handle::current()), lease.term());
                self.serve_follower(other, lease);
                return Some((own, term));
            }
            Leaseholder::Here(_) | Leaseholder::Vacant => return std::future::pending().await,
        };
        let channel = net.rpc_channel(leader, term, Handle::current()).await;
        channel
            .inspect_err(|error| tracing::debug!(%error, "no channel to the meta leader"))
            .ok()
            .zip(Some(term))
    }

    async fn serve_channel(self: &Arc<Role>, channel: ClosesOnDrop, term: Term, epoch: &mut Option<Epoch>) {
        let (channel, is_lapsed) = (&channel.0, epoch.is_some());
        let (order, orders) = watch::channel(if is_lapsed { Order::Join } else { Order::Retire });
        let directives = Directives { role: self.clone(), meta_leader: (channel.peer(), term), order };
        channel.serve(Service::Server, Arc::new(directives));
        let (mut heard, mut leaseholder) = (orders.clone(), self.node.cluster.leaseholder());
        let silence = self.node.cluster.scale(SILENCE_TIMEOUT);
        let is_silent = async {
            // A new meta leader directs nobody while it starts. A lapse has a timeout of its own.
            if is_lapsed {
                drop(heard.changed().await);
            }
            while let Ok(Ok(())) = timeout(silence, heard.changed()).await {}
        };
        let is_replaced = async {
            drop(leaseholder.wait_for(|holder| holder.term().is_some_and(|now| now != term)).await);
        };
        tokio::select! {
            () = self.serve_epoch(channel, term, &orders, epoch) => {}
            () = channel.closed() => {}
            () = is_silent => {}
            () = is_replaced => {}
            () = self.serve_backups(channel), if !self.is_own(channel) => {}
        }
    }

    /// Never ends. The channel may open before the follower services start, as after a start or a hand-over. Requests queue until then.
    async fn serve_backups(&self, channel: &Arc<Channel>) {
        let replica = loop {
            if let Some(following) = self.following() {
                break following.replica.clone();
            }
            sleep(CHECK_INTERVAL).await;
        };
        channel.serve(Service::Backup, Arc::new(ShareWriter::new(self.node.cluster.clone(), replica)));
        std::future::pending().await
    }

    async fn serve_epoch(
        self: &Arc<Role>,
        channel: &Arc<Channel>,
        term: Term,
        orders: &watch::Receiver<Order>,
        epoch: &mut Option<Epoch>,
    ) {
        let is_beside = self.is_own(channel);
        let services = match epoch {
            Some(epoch) => {
                tokio::select! {
                    resumed = self.resume(epoch, channel, term) => if let Err(error) = resumed {
                        // Otherwise the next meta leader may do better.
                        if !channel.is_closed() {
                            epoch.services.sql.db.end_epoch();
                        }
                        return tracing::info!(%error, "the gateway has not resumed its epoch");
                    },
                    () = ended(Some(epoch)) => return,
                }
                &epoch.services
            }
            None if !self.await_order_to_join(channel, orders).await => return,
            None => match self.join(channel, term).await {
                Ok(joined) => &epoch.insert(joined).services,
                Err(error) => return tracing::warn!(%error, "this node did not become a gateway"),
            },
        };
        if !is_beside {
            self.open_gateway(services);
        }
        tokio::select! {
            () = self.serve_sessions(services, orders) => {
                drop(timeout(LEAVE_TIMEOUT, services.sql.db.leave()).await);
                services.sql.db.end_epoch();
            }
            () = services.lease.ended() => {}
            () = self.forward_reloads(services) => {}
        }
    }

    /// `false`: the process is to end.
    async fn await_order_to_join(&self, channel: &Channel, orders: &watch::Receiver<Order>) -> bool {
        let mut directives = orders.clone();
        // A meta leader of the previous release may still have data that this one has to migrate first.
        let is_current = || {
            let leader = self.node.cluster.members().get(channel.peer());
            leader.is_some_and(|leader| leader.profile.format() >= cluster::Format::CURRENT)
        };
        let is_fit = || self.is_available() && self.node.cluster.can_be_gateway();
        while !(*orders.borrow() == Order::Join && is_current() && is_fit()) {
            tokio::select! {
                Ok(()) = directives.changed() => {}
                () = self.closes() => return false,
            }
        }
        true
    }

    async fn join(self: &Arc<Role>, channel: &Arc<Channel>, term: Term) -> Result<Epoch, String> {
        let gateway = self.node.cluster.gateway(term);
        let mut joining = Joining(Some(gateway.clone()));
        let db = TxnDb::join(gateway, channel.clone(), self.dial(term)?, self.node.budget.txn.clone()).await;
        let db = db.map_err(|e| format!("transactions: {e}"))?;
        let (lease, client) = (db.epoch_lease().ok_or("it has no epoch")?, MetaLeaderClient::new(db.clone()));
        let lease_start = client.lease_start().await.map_err(|e| e.to_string())?;
        let mock_secret =
            sql::shared::mock_secret(&db).await.map_err(|e| format!("the login secret: {e}"))?;
        let (options, sessions) = (sql_options(self, Source::Gateway(client.clone())), self.new_sessions());
        let sql =
            sql::start_gateway(db, options, &sessions).await.map_err(|e| format!("the catalog: {e}"))?;
        let meta_leader = MetaLeader::Remote(client.clone());
        let services = Services::new(self, (sql, sessions), (lease, lease_start), mock_secret, meta_leader);
        joining.0 = None;
        Ok(Epoch { role: self.clone(), services, client })
    }

    async fn resume(&self, epoch: &Epoch, channel: &Arc<Channel>, term: Term) -> Result<(), String> {
        let Services { sql, sessions, .. } = &*epoch.services;
        let resumed = sql.db.resume(self.node.cluster.gateway(term), channel.clone(), self.dial(term)?).await;
        resumed.map_err(|e| format!("transactions: {e}"))?;
        sql::resume_gateway(sql, sessions, channel).await.map_err(|e| format!("the catalog: {e}"))?;
        epoch.services.set_lease_start(epoch.client.lease_start().await.map_err(|e| e.to_string())?);
        tracing::info!(epoch = sql.db.epoch(), term = term.0, "the gateway has resumed its epoch");
        Ok(())
    }

    fn dial(&self, term: Term) -> Result<txn::Dial, String> {
        let (net, runtime) = (self.node.net.clone().ok_or("this node has no network")?, Handle::current());
        Ok(Box::new(move |node| {
            let (net, runtime) = (net.clone(), runtime.clone());
            async move { net.rpc_channel(node, term, runtime).await.ok() }.boxed()
        }))
    }

    /// Whether a channel leads to this node's own meta leader.
    fn is_own(&self, channel: &Channel) -> bool {
        channel.peer() == self.node.cluster.id()
    }

    /// Lets clients in. A reload comes before this, or finds the gateway.
    fn open_gateway(&self, services: &Arc<Services>) {
        let configured = self.configured.read();
        services.configure(&configured);
        *self.sessions.write() = Arc::downgrade(&services.sessions);
        if self.gateway.write().replace(services.clone()).is_none() {
            tracing::info!(epoch = services.sql.db.epoch(), "this node is a gateway");
        }
    }

    /// Until the gateway is to leave, and has no sessions.
    async fn serve_sessions(&self, services: &Services, orders: &watch::Receiver<Order>) {
        let mut leaving_since = None;
        loop {
            let order = *orders.borrow();
            let admission = match order {
                _ if self.is_closing() => Admission::Leaving,
                Order::Leave => Admission::Leaving,
                Order::Join if self.is_available() && !services.sql.db.is_beside_meta_leader() => {
                    Admission::Open
                }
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
            is_available: self.is_available() && self.node.cluster.leader().is_none(),
            is_open: gateway.is_some_and(|services| services.is_open()),
        }
    }
}
