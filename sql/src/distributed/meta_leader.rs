//! The meta leader's service: one for each gateway's channel.

use super::client::ClusterClient;
use super::proto::gateway_request::Kind as ToGateway;
use super::proto::leader_request::Kind;
use super::wire::{self, Reply, replied, reply};
use super::{
    Local, backups, catalog, jobs, notifications, numbers, pending_rows, prepared, proto, restore, sessions,
    settings, statistics,
};
use bytes::Bytes;
use cluster::rpc::{Channel, Handler, Service};
use futures::FutureExt;
use futures::future::BoxFuture;
use sql_catalog::txn_error;
use sql_runtime::node::SqlNode;
use sql_state::shared::Sessions;
use sql_types::{Result, SqlState};
use std::sync::Arc;

/// At the meta leader: serves the SQL layer of the gateway at the other end of a channel, until that closes.
pub fn serve_gateway(node: &Arc<SqlNode>, sessions: &Arc<Sessions>, channel: &Arc<Channel>) {
    let local = Local { node: node.clone(), sessions: sessions.clone() };
    ClusterClient::connect(&local);
    node.catalog.subscribe(Box::new(catalog::Gateways(node.db.clone())));
    channel.serve(Service::Sql, Arc::new(LeaderService { local, gateway: Arc::default() }));
}

/// At a new meta leader, before it changes the catalog or takes a lock: waits for the gateways of the last term.
pub(crate) async fn resume_gateways(node: &SqlNode) -> Result<()> {
    if node.db.awaits_epochs() {
        node.catalog.subscribe(Box::new(catalog::Gateways(node.db.clone())));
        node.db.resume_epochs().await.map_err(txn_error)?;
    }
    Ok(())
}

/// At a new meta leader, before any session of its own: those of the gateways that have resumed count from now on.
pub fn adopt_gateways(node: &Arc<SqlNode>, sessions: &Arc<Sessions>) {
    let local = Local { node: node.clone(), sessions: sessions.clone() };
    if !node.db.gateways().is_empty() {
        ClusterClient::connect(&local);
    }
    catalog::drop_temporary_leftovers(&local);
}

/// What the meta leader keeps for one gateway.
#[derive(Default)]
pub(super) struct GatewayState {
    pub(super) temporary: catalog::TemporarySchemas,
    pub(super) jobs: jobs::AwaitedJobs,
    pub(super) restores: restore::OpenBackups,
    pending_rows: pending_rows::GatewayRows,
}

struct LeaderService {
    local: Local,
    gateway: Arc<GatewayState>,
}

impl Handler for LeaderService {
    fn handle(&self, from: &Arc<Channel>, body: Bytes) -> BoxFuture<'static, Bytes> {
        let request = wire::decode(body);
        let is_commit = matches!(request, Ok(proto::LeaderRequest { kind: Some(Kind::CommitCatalog(_)) }));
        let reply = match request {
            Ok(proto::LeaderRequest { kind: Some(kind) }) if may_block(&kind) => {
                from.offload(self.serve(from, kind))
            }
            Ok(proto::LeaderRequest { kind: Some(kind) }) => self.serve(from, kind),
            _ => replied::<()>(Err(wire::malformed())),
        };
        let (db, from) = (self.local.node.db.clone(), from.clone());
        // The response may be wrong or partial, and its session may go on under the next meta leader, which can tell more.
        let close_if_over = move |reply: &Result<Bytes>| {
            let is_unknown =
                reply.as_ref().is_err_and(|error| error.code() == SqlState::STATEMENT_COMPLETION_UNKNOWN);
            if db.has_ended() || is_unknown && is_commit {
                from.close();
            }
        };
        wire::respond(reply.inspect(close_if_over).boxed())
    }
}

/// The requests whose handlers leave the channel's thread to block or to compute for long.
fn may_block(kind: &Kind) -> bool {
    matches!(
        kind,
        Kind::CommitCatalog(_) | Kind::RunJobs(_) | Kind::Prepare(_) | Kind::Backup(_) | Kind::AlterSystem(_)
    )
}

impl LeaderService {
    /// The requests that only a gateway sends.
    fn serve(&self, from: &Arc<Channel>, kind: Kind) -> Reply {
        let (local, gateway) = (self.local.clone(), self.gateway.clone());
        let node = local.node.clone();
        match kind {
            Kind::Join(join) => {
                from.spawn(catalog::drop_temporary_at_end(local, gateway.temporary.clone(), join.epoch));
                from.spawn(statistics::publish_regional(node.clone()));
                replied(Ok(settings::copy(&node)))
            }
            Kind::AwaitCatalog(_) => reply(catalog::await_commit(node)),
            Kind::CommitCatalog(commit) => reply(catalog::commit(node, gateway, commit)),
            Kind::RunJobs(run) => reply(jobs::run(node, gateway, run)),
            Kind::CancelJobs(pid) => {
                gateway.jobs.cancel(pid);
                replied(Ok(()))
            }
            Kind::ListJobs(_) => replied(jobs::list(&node)),
            Kind::ControlJob(control) => {
                let (id, action) = wire::control(&control);
                replied(Ok(proto::Flag { value: node.jobs.control(id, action) }))
            }
            Kind::NextOid(_) => reply(numbers::next_oid(node)),
            Kind::TakeSequence(take) => reply(numbers::take_sequence(node, take)),
            Kind::ReturnSequence(unused) => replied(numbers::take_back(&node, unused)),
            Kind::SetSequence(set) => reply(numbers::set_sequence(node, set)),
            Kind::SequenceState(sent) => reply(numbers::sequence_state(node, sent)),
            Kind::ForgetSequence(sent) => {
                replied(numbers::sequence(Some(sent)).map(|it| node.sequences.forget(&it)))
            }
            Kind::PendingRows(query) => replied(gateway.pending_rows.answer(&node, query)),
            Kind::WithdrawRows(owner) => {
                gateway.pending_rows.withdraw(owner);
                replied(Ok(()))
            }
            Kind::LendXids(count) => replied(node.xids.lend(count, from).map(wire::put_range)),
            Kind::LendPids(_) => replied(Ok(wire::put_range(local.sessions.lend_pids()))),
            Kind::AddCounters(counters) => {
                node.stats.add(counters, &node.catalog);
                replied(Ok(()))
            }
            Kind::Prepare(prepare) => reply(prepared::prepare(node, prepare)),
            Kind::FinishPrepared(finish) => reply(prepared::finish(node, finish)),
            Kind::ListPrepared(_) => replied(prepared::list(&node)),
            Kind::PingGateways(empty) => reply(wire::tell_gateways(&node.db, ToGateway::Ping(empty)).map(Ok)),
            Kind::Notify(notify) if !notify.committing.is_empty() => {
                reply(notifications::hold_for_gateway(local, from.clone(), notify))
            }
            Kind::WakeSagas(_) => {
                node.sagas.ring();
                replied(Ok(()))
            }
            Kind::Backup(request) => backups::serve(&node, gateway, request),
            kind => serve(local, kind),
        }
    }
}

/// The requests that concern all nodes. They may come from the meta leader's own sessions.
pub(super) fn serve(local: Local, kind: Kind) -> Reply {
    let node = local.node.clone();
    match kind {
        Kind::CountBeyond(counter) => reply(numbers::count_beyond(node, counter)),
        Kind::XidStatus(xid) => reply(numbers::xid_status(node, xid)),
        Kind::XidSnapshot(ts) => reply(numbers::xid_snapshot(node, ts)),
        Kind::FindSnapshot(id) => reply(numbers::find_snapshot(node, id)),
        Kind::Activity(_) => reply(sessions::list_all(local)),
        Kind::Signal(signal) => reply(sessions::signal_any(local, signal)),
        Kind::Notify(notify) => reply(notifications::notify_all(&local, notify)),
        Kind::AlterSystem(alter) => reply(txn::Uncancellable::new(settings::alter(node, alter))),
        Kind::ReloadSettings(_) => reply(settings::reload(local)),
        Kind::PutStatistics(put) => reply(txn::Uncancellable::new(statistics::store(node, put))),
        Kind::CollectCounters(_) => reply(statistics::collect(node)),
        Kind::ReadCounters(read) => reply(statistics::totals(node, read)),
        Kind::ResetCounters(reset) => reply(statistics::reset(node, reset)),
        _ => replied::<()>(Err(wire::malformed())),
    }
}
