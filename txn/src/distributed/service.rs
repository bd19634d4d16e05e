//! Hands each request of a channel to the module that answers it.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{Request, Response};
use cluster::rpc::{Channel, Handler};
use futures::future::BoxFuture;
use prost::Message;
use storage::engine::{RangeId, WriteBatch};

use super::epoch::Epoch;
use super::own_epoch::GatewayTerm;
use super::wire::{decode, malformed};
use super::{
    assign, catch_up, commit, deadlock, epoch, get, large, latches, links, lock_batch, lock_report, locks,
    oracle, placement, propose, reads, recovery, sweep, transfer, unlock,
};
use crate::{Error, Result, TxnDb};

const SHORT_REQUEST_BYTES: usize = 16 << 10;

/// The meta leader's end of one channel.
pub(super) struct LeaderService {
    pub(super) db: Arc<TxnDb>,
    pub(super) epoch: Arc<OnceLock<Arc<Epoch>>>,
}

/// A gateway's end.
pub(super) struct GatewayService(pub(super) Arc<TxnDb>);

/// A gateway's end of a link from another one.
pub(super) struct LinkService {
    pub(super) db: Arc<TxnDb>,
    pub(super) term: Arc<GatewayTerm>,
    /// The epoch at the other end.
    pub(super) from: Arc<OnceLock<u32>>,
}

impl Handler for LeaderService {
    fn handle(&self, from: &Arc<Channel>, body: Bytes) -> BoxFuture<'static, Bytes> {
        let (db, epoch, from) = (self.db.clone(), self.epoch.clone(), from.clone());
        respond(async move {
            let response = match (kind(body)?, epoch.get()) {
                (Kind::Join(join), None) => {
                    Box::pin(epoch::join(&db, from.clone(), join, &epoch)).await.map(encode)
                }
                (kind, Some(epoch)) => within_lease(&db, kind, |kind| at_meta_leader(&db, epoch, kind)).await,
                // The gateway has asked to resume, and ends its epoch when it hears the refusal.
                (_, None) => std::future::pending().await,
            };
            // The response may be wrong or partial, and its session may go on under the next meta leader.
            if db.backend.is_over() {
                from.close();
            }
            response
        })
    }

    fn is_short(&self, body: Bytes) -> bool {
        is_short(body)
    }
}

impl Handler for GatewayService {
    fn handle(&self, channel: &Arc<Channel>, body: Bytes) -> BoxFuture<'static, Bytes> {
        let (db, channel) = (self.0.clone(), channel.clone());
        respond(async move { within_lease(&db, kind(body)?, |kind| at_gateway(&db, &channel, kind)).await })
    }

    fn is_short(&self, body: Bytes) -> bool {
        is_short(body)
    }
}

impl Handler for LinkService {
    fn handle(&self, channel: &Arc<Channel>, body: Bytes) -> BoxFuture<'static, Bytes> {
        let (db, from, channel, is_over) =
            (self.db.clone(), self.from.clone(), channel.clone(), self.term.is_over());
        respond(async move {
            match (kind(body)?, from.get()) {
                _ if is_over => Err(Error::LeadershipLost),
                (Kind::Hello(hello), None) => {
                    Box::pin(links::accept(&db, channel, hello)).await?;
                    from.set(hello.from).map(encode).map_err(|_| malformed())
                }

                (kind, Some(from)) => {
                    within_lease(&db, kind, |kind| anywhere(&db, &channel, *from, kind)).await
                }
                (_, None) => Err(malformed()),
            }
        })
    }

    fn is_short(&self, body: Bytes) -> bool {
        is_short(body)
    }
}

/// The requests of everyday transactions. They wait for a commit, a lock or the log, and then do as little as before.
fn is_short(body: Bytes) -> bool {
    use Kind::{Close, Get, Latch, Lock, Propose, Read, Timestamp};
    body.len() <= SHORT_REQUEST_BYTES
        && matches!(
            kind(body),
            Ok(Propose(_) | Latch(_) | Lock(_) | Get(_) | Read(_) | Close(_) | Timestamp(_))
        )
}

/// Withholds what a request has learnt of rows if the lease has ended meanwhile. Commits then release their latches undecided, and
/// the node that asks may still answer its clients for a moment.
async fn within_lease<F>(db: &TxnDb, kind: Kind, serve: impl FnOnce(Kind) -> F) -> Result<Bytes>
where
    F: Future<Output = Result<Bytes>>,
{
    use Kind::{BulkLock, Close, Get, LargeStep, Latch, Lock, LockBatch, Read, ReadIntents, Seal, Timestamp};
    let reads_rows = matches!(
        kind,
        Timestamp(_)
            | Seal(_)
            | Close(_)
            | Read(_)
            | Lock(_)
            | LockBatch(_)
            | BulkLock(_)
            | Latch(_)
            | Get(_)
            | ReadIntents(_)
            | LargeStep(_)
    );
    let response = serve(kind).await;
    if reads_rows && db.backend.is_over() { Err(Error::LeadershipLost) } else { response }
}

async fn at_meta_leader(db: &Arc<TxnDb>, from: &Arc<Epoch>, kind: Kind) -> Result<Bytes> {
    match kind {
        Kind::Renew(renew) => from.renew(db, renew).map(encode),
        Kind::GiveBack(_) => Box::pin(transfer::give_back(db, from)).await.map(encode),
        Kind::Leave(leave) => at_once(|| from.leave(leave)),
        Kind::Timestamp(request) if request.is_for_commit => oracle::serve(db, request).await.map(encode),
        Kind::Timestamp(request) => reads::snapshot(db, request).await.map(encode),
        Kind::Seal(seal) => Box::pin(reads::seal(db, from, seal)).await.map(encode),
        Kind::Commit(request) => Box::pin(commit::serve(db, &from.peer.channel, request)).await.map(encode),
        Kind::BeginLarge(begin) => Box::pin(large::begin_stand_in(db, from, begin)).await.map(encode),
        Kind::UpdateLarge(state) => Box::pin(from.stand_ins.update(db, state)).await.map(encode),
        Kind::EndLarge(end) => {
            Box::pin(from.stand_ins.end(db, end)).await;
            Ok(Bytes::new())
        }
        Kind::ConfirmLock(request) => locks::confirm(db, request).map(encode),
        Kind::RequestLogShard(range) => at_once(|| db.request_shard(RangeId(range))),
        Kind::ReserveStorage(request) => Box::pin(placement::serve(db, request)).await.map(encode),
        Kind::Relay(batch) => {
            db.participant.taps.applied(&WriteBatch::from_bytes(batch.into())?);
            Ok(Bytes::new())
        }
        other => anywhere(db, &from.peer.channel, from.peer.epoch, other).await,
    }
}

async fn at_gateway(db: &Arc<TxnDb>, channel: &Channel, kind: Kind) -> Result<Bytes> {
    match kind {
        Kind::Lead(lead) => Box::pin(transfer::accept(db, lead)).await.map(encode),
        Kind::Recall(recall) => Box::pin(transfer::surrender(db, recall)).await.map(encode),
        Kind::Connect(to) => Box::pin(links::connect(db, to)).await.map(encode),
        Kind::Assign(assign) => Box::pin(assign::serve(db, assign)).await.map(encode),
        Kind::EndEpoch(ended) => {
            Box::pin(recovery::fence(db, ended.epoch)).await;
            Ok(Bytes::new())
        }
        Kind::ReadIntents(request) => Box::pin(recovery::read_intents(db, request)).await.map(encode),
        Kind::Recovered(recovered) => at_once(|| recovery::release(db, recovered)),
        Kind::RenewNow(_) => {
            db.peers.own_epoch().map(|epoch| epoch.term().renew_now.notify_one()).map(encode)
        }
        Kind::Resolve(_) => at_once(|| db.resolver.hurry()),
        Kind::RecallLeases(recall) => at_once(|| db.peers.read_leases.give_back(&recall)),
        Kind::AnnounceLock(request) => {
            locks::queue::serve_announcement(db, request).await;
            Ok(Bytes::new())
        }
        Kind::UpdateLarge(state) => at_once(|| large::receive(db, state)),
        Kind::EndLarge(end) => at_once(|| large::receive_end(db, end)),
        Kind::LargeStep(step) => Box::pin(large::serve_step(db, channel, step)).await.map(encode),
        Kind::MovedLarge(moved) => Box::pin(large::serve_retirement(db, moved)).await.map(encode),
        Kind::Sweep(request) => Box::pin(sweep::serve(db, channel, request)).await.map(encode),
        Kind::CatchUp(request) => Box::pin(catch_up::serve(db, request)).await.map(encode),
        Kind::BreakWait(wait) => at_once(|| deadlock::break_wait(db, wait)),
        other => anywhere(db, channel, 0, other).await,
    }
}

/// `from` is the sender's epoch.
async fn anywhere(db: &Arc<TxnDb>, channel: &Channel, from: u32, kind: Kind) -> Result<Bytes> {
    match kind {
        Kind::Close(close) => reads::close(db, close).await.map(encode),
        Kind::Read(read) => Box::pin(reads::read(db, read)).await.map(encode),
        Kind::Get(request) => Box::pin(get::serve(db, request)).await.map(encode),
        Kind::Latch(latch) => Box::pin(latches::serve(db, channel, from, latch)).await.map(encode),
        Kind::RequestStamp(request) => db.peers.latches.request_stamp(db, (from, request.commit)).map(encode),
        Kind::Stamp(stamp) => at_once(|| db.peers.latches.stamp(from, stamp)),
        Kind::Propose(request) => Box::pin(propose::serve(db, from, request)).await.map(encode),
        Kind::Unlatch(unlatch) => at_once(|| db.peers.latches.unlatch(db, from, &unlatch)),
        Kind::Restore(restore) => assign::restore(db, from, restore).map(encode),
        Kind::Lock(lock) => Box::pin(locks::serve(db, lock)).await.map(encode),
        Kind::LockBatch(batch) => Box::pin(lock_batch::serve(db, batch)).await.map(encode),
        Kind::Unlock(request) => {
            unlock::serve(db, request).await;
            Ok(Bytes::new())
        }
        Kind::BulkLock(lock) => Box::pin(large::bulk_locks::serve(db, lock)).await.map(encode),
        Kind::EndBulkLock(end) => at_once(|| large::bulk_locks::serve_release(db, end)),
        Kind::Ping(_) => Ok(Bytes::new()),
        Kind::Holds(holds) => at_once(|| locks::install(db, holds.holds)),
        Kind::EndSession(end) => at_once(|| unlock::end_session(db, end)),
        Kind::AwaitHolders(request) => Box::pin(locks::serve_holders(db, request)).await.map(encode),
        Kind::ReportLocks(request) => Ok(encode(Box::pin(lock_report::collect(db, request)).await)),
        _ => Err(malformed()),
    }
}

fn kind(body: Bytes) -> Result<Kind> {
    decode::<Request>(body)?.kind.ok_or_else(malformed)
}

/// Serves a request that has no response, and cannot fail.
fn at_once(serve: impl FnOnce()) -> Result<Bytes> {
    serve();
    Ok(Bytes::new())
}

fn encode(message: impl Message) -> Bytes {
    message.encode_to_vec().into()
}

fn respond(work: impl Future<Output = Result<Bytes>> + Send + 'static) -> BoxFuture<'static, Bytes> {
    let failed = |error: Error| Response { body: Bytes::new(), error: Some(error.to_proto()) };
    Box::pin(async move { encode(work.await.map_or_else(failed, |body| Response { body, error: None })) })
}
