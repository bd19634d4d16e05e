//! A gateway's SQL layer: its start, and its service to the meta leader.

use super::backups::RemoteBackups;
use super::client::{ClusterClient, LeaderClient};
use super::proto::gateway_request::Kind;
use super::proto::leader_request::Kind as ToLeader;
use super::wire::{self, Reply, replied, reply};
use super::{Local, catalog, notifications, numbers, proto, sessions, settings, statistics};
use bytes::Bytes;
use cluster::rpc::{Channel, Handler, Service};
use futures::future::BoxFuture;
use sql_catalog::txn_error;
use sql_runtime::node::{SqlNode, SqlOptions};
use sql_runtime::resources::Engine;
use sql_state::shared::Sessions;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;
use std::time::Duration;
use storage::Ts;
use txn::TxnDb;

/// How often a gateway sends its counters unasked. Auto-analyze looks at them as often.
const FLUSH_INTERVAL: Duration = Duration::from_secs(1);

/// Opens the SQL layer of a node that has joined as a gateway. It lasts for the epoch, and takes its backups from the meta leader.
pub fn start_gateway(
    db: Arc<TxnDb>,
    options: SqlOptions,
    sessions: &Arc<Sessions>,
) -> BoxFuture<'static, Result<Arc<SqlNode>>> {
    let sessions = sessions.clone();
    Box::pin(async move {
        let channel = db.meta_leader().ok_or_else(|| SqlError::internal("this node is no gateway"))?;
        let leader = LeaderClient { db };
        // The meta leader's commits wait for an epoch that does not answer.
        start(leader, &channel, options, sessions).await.inspect_err(|_| channel.close())
    })
}

/// After `TxnDb::resume` on this channel: takes up what the last meta leader has not told, and serves the new one.
pub async fn resume_gateway(
    node: &Arc<SqlNode>,
    sessions: &Arc<Sessions>,
    channel: &Arc<Channel>,
) -> Result<()> {
    let leader = LeaderClient { db: node.db.clone() };
    // The meta leader may need this service before it begins its own.
    let settings = leader.ask(ToLeader::Join(proto::Join { epoch: node.db.epoch() }));
    node.catalog.catch_up(&node.db).await?;
    node.system.forget_revision();
    let local = Local { node: node.clone(), sessions: sessions.clone() };
    channel.serve(Service::Sql, Arc::new(GatewayService { local, leader }));
    node.db.open().map_err(txn_error)?;
    settings.await.map(|settings| settings::follow(node, settings))
}

/// From `Join` on the meta leader sends every change, and those wait until they are served. What is loaded in between may have
/// some of them already.
async fn start(
    leader: LeaderClient,
    channel: &Arc<Channel>,
    options: SqlOptions,
    sessions: Arc<Sessions>,
) -> Result<Arc<SqlNode>> {
    let settings = leader.ask(ToLeader::Join(proto::Join { epoch: leader.db.epoch() })).await?;
    let engine = Engine::new(&options.memory, sql_batch::with_planner)?;
    let options = SqlOptions { backups: Some(Arc::new(RemoteBackups::new(leader.clone()))), ..options };
    let node = SqlNode::of_gateway(&leader.db, options, engine, Arc::new(leader.clone())).await?;
    settings::follow(&node, settings);
    let local = Local { node: node.clone(), sessions };
    ClusterClient::connect(&local);
    channel.serve(Service::Sql, Arc::new(GatewayService { local, leader: leader.clone() }));
    // A commit that began before this epoch has not announced itself here.
    leader.ask::<()>(ToLeader::AwaitCatalog(proto::Empty {})).await?;
    sql_batch::columnar::start(&node)?;
    node.db.open().map_err(txn_error)?;
    tokio::spawn(report(node.clone(), leader));
    Ok(node)
}

/// Tells the meta leader of new sagas and of what has been counted, until the node stops.
async fn report(node: Arc<SqlNode>, leader: LeaderClient) {
    let mut flushes = tokio::time::interval(FLUSH_INTERVAL);
    loop {
        tokio::select! {
            () = node.sagas.bell.notified() => leader.notify(ToLeader::WakeSagas(proto::Empty {})),
            _ = flushes.tick() => statistics::flush(&node, &leader),
            () = node.stops() => return statistics::flush(&node, &leader),

        }
    }
}

struct GatewayService {
    local: Local,
    leader: LeaderClient,
}

impl Handler for GatewayService {
    fn handle(&self, from: &Arc<Channel>, body: Bytes) -> BoxFuture<'static, Bytes> {
        let served = wire::decode(body).and_then(|request| self.serve(from, request));
        wire::respond(served.unwrap_or_else(|error| {
            tracing::error!(%error, "a gateway cannot follow the meta leader, and ends its epoch");
            self.leader.db.end_epoch();
            from.close();
            replied::<()>(Err(error))
        }))
    }
}

impl GatewayService {
    /// After an error this node's copies are wrong.
    fn serve(&self, from: &Arc<Channel>, request: proto::GatewayRequest) -> Result<Reply> {
        let Local { node, sessions } = &self.local;
        match request.kind.ok_or_else(wire::malformed)? {
            Kind::BeginCatalogCommit(_) => node.catalog.begin_remote_commit(),
            Kind::PublishCatalog(publish) => catalog::follow(node, &publish)?,
            Kind::DiscardRowIds(_) => match request.sequence {
                Some(state) => node.sequences.discard(Oid(state)),
                None => node.discard_row_ids(),
            },
            Kind::XidStatus(xid) => return Ok(replied(node.xids.status(xid).map(numbers::put_status))),
            Kind::ListXids(proto::ListXids { ts, next }) => {
                return Ok(replied(node.xids.list_below(Ts(ts), next).map(numbers::put_snapshot)));
            }
            Kind::FindSnapshot(id) => return Ok(replied(Ok(numbers::exported(node, &id)))),
            Kind::Activity(_) => return Ok(replied(Ok(sessions::list(sessions)))),
            Kind::Signal(signal) => sessions::signal(sessions, &signal),
            Kind::Notify(intent) if !intent.committing.is_empty() => {
                return Ok(reply(notifications::hold_at_gateway(sessions.clone(), from.clone(), intent)));
            }
            Kind::Notify(notify) => notifications::deliver(sessions, &notify),
            Kind::Ping(_) => {}
            Kind::Settings(copy) => settings::follow(node, copy),
            Kind::ReloadFiles(_) => sessions.request_reload(),
            Kind::Statistics(list) => statistics::follow(node, &list)?,
            Kind::FlushCounters(_) => statistics::flush(node, &self.leader),
        }
        Ok(replied(Ok(())))
    }
}
