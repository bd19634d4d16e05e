//! Where a commit runs, once sessions are on several nodes.
//!
//! | Keys | Way | Round trips before the Raft round |
//! |---|---|---|
//! | all led by the meta leader | it runs there; a gateway sends it `Commit` | 0 or 1 |
//! | all led by the session's gateway | it runs there; the timestamp is fetched | 1 |
//! | any other | the session's node is the `coordinator` | up to 3, and 1 to validate reads elsewhere |
//!
//! When the answer to `Commit` is lost, so is the term, and the commit is `in_doubt`. Writes to
//! temporary tables stay on the session's node, and are applied when the others have committed.

use std::pin::pin;
use std::sync::Arc;

use cluster::NodeId;
use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{self as proto, Committed};
use cluster::rpc::Channel;
use futures::FutureExt;
use futures::future::BoxFuture;
use storage::Ts;
use storage::mvcc::TxnTag;

use super::coordinator::{self, Latching, Outcome};
use super::in_doubt::{self, Probe};
use super::{export, wire};
use crate::backend::QUEUE_PAUSE;
use crate::commit::{Commit, Stamped, Work, validate_writes};
use crate::detach::yield_once;
use crate::outage::RangeSet;
use crate::participant::inflight::CommitSlot;
use crate::session::SessionState;
use crate::{Error, Key, Result, Transaction, TxnDb, Uncancellable, unlogged};

/// A minute of pauses: far above a move or a recall. They are counted, so that a stall of this node fails no commit.
const MAX_LEADER_WAITS: u128 = 60_000 / QUEUE_PAUSE.as_millis();

/// Commits writes that fit into memory, and are not all temporary.
pub(crate) fn commit<'a>(txn: &'a mut Transaction, mut work: Work) -> BoxFuture<'a, Result<Ts>> {
    Box::pin(async move {
        let (db, tag, session) = (txn.db.clone(), txn.tag(), txn.session.clone());
        let Some(temporary) = take_temporary(&db, &mut work, tag).await? else {
            return commit_logged(&db, work, tag, session.as_deref()).await;
        };
        Uncancellable::new(async move {
            let ts = commit_logged(&db, work, tag, session.as_deref()).await?;
            apply_temporary(&db, temporary, ts, tag).await.map(|()| ts)
        })
        .await
    })
}

/// Takes out the writes to temporary tables, and validates them.
pub(super) async fn take_temporary(db: &Arc<TxnDb>, work: &mut Work, tag: TxnTag) -> Result<Option<Work>> {
    let Some(temporary) = work.split_off_unlogged() else { return Ok(None) };
    validate_writes(db, &temporary, tag).await.map(|_| Some(temporary))
}

/// No latches: only the session that commits can touch these keys.
pub(super) async fn apply_temporary(db: &Arc<TxnDb>, work: Work, ts: Ts, tag: TxnTag) -> Result<()> {
    unlogged::commit(Stamped { db: db.clone(), work, ts, tag, slot: CommitSlot::new(), coordinator: None })
        .await
}

async fn commit_logged(
    db: &Arc<TxnDb>,
    mut work: Work,
    tag: TxnTag,
    session: Option<&SessionState>,
) -> Result<Ts> {
    let (ts, leader) = loop {
        let Some(term) = db.peers.term() else { break commit_in_term(db, work, tag).await? };
        let probe = Probe::new(db, &work, tag);
        let outcome = {
            let mut attempt = pin!(commit_in_term(db, work.clone(), tag));
            let needed = |ranges: &RangeSet| db.range_among(ranges, &work.keys);
            let Ok(outcome) = db.unless_unavailable(&needed, &mut attempt).await else {
                // The pins for a second attempt would stop garbage collection until the range returns.
                drop((probe, work));
                break attempt.await?;
            };
            outcome
        };
        match outcome {
            // Not even a conflict counts: it may be with a part of a commit that is rolled back.
            Err(error) if term.is_over() => match Box::pin(probe.outcome(db)).await {
                Ok(Some(ts)) => break (ts, None),
                Ok(None) => Box::pin(in_doubt::accept_rollback(db, &mut work)).await,
                Err(cause) => {
                    tracing::info!(%cause, "a commit that a failover has interrupted is not taken up again");
                    return Err(error);
                }
            },
            committed => break committed?,
        }
    };
    db.observe(ts);
    session.inspect(|session| session.note_commit(leader));
    Ok(ts)
}

/// Returns the timestamp, and the node that has led all keys if one has.
async fn commit_in_term(db: &Arc<TxnDb>, mut work: Work, tag: TxnTag) -> Result<(Ts, Option<NodeId>)> {
    let (mut latching, mut waits) = (Latching::AtOnce, 0..MAX_LEADER_WAITS);
    loop {
        let leader = sole_leader(db, &work.keys);
        if db.meta_leader().is_some_and(|channel| Some(channel.peer()) == leader) {
            let committed = Box::pin(forward(db, export::of_work(work, tag))).await?;
            return Ok((Ts(committed.ts.ok_or_else(wire::malformed)?), leader));
        }
        work = match coordinator::attempt(db, work, tag, latching).await? {
            Outcome::Committed(ts) => return Ok((ts, leader)),
            Outcome::Busy(work) => {
                latching = Latching::InOrder;
                work
            }
            Outcome::Fenced(work) => Box::pin(await_fences(db, &work.keys)).await.map(|()| work)?,
            Outcome::Moving(_) if waits.next().is_none() => {
                tracing::warn!(
                    "a commit fails, because one of its ranges has long had no leader that takes it"
                );
                return Err(Error::NotLeader);
            }
            Outcome::Moving(work) => db.await_leader().await.map(|()| work)?,
        };
    }
}

/// This node may hear of a fence and of its end earlier or later than the participant.
async fn await_fences(db: &TxnDb, keys: &[Key]) -> Result<()> {
    for large in db.participant.large.fenced() {
        if keys.iter().any(|key| large.covers(key)) {
            large.slot.ended().await;
        }
    }
    db.await_leader().await
}

/// Commits a gateway's large transaction.
pub(crate) fn commit_large<'a>(txn: &'a mut Transaction) -> BoxFuture<'a, Result<Commit>> {
    Box::pin(async move {
        // So the meta leader gets no rows.
        crate::large::spill::spill_area_of(txn).await?;
        let (db, state) = (txn.db.clone(), txn.export_state().await?);
        let commit = match forward(&db, state).await {
            Err(Error::OutcomeUnknown) => txn.outcome_of_export().await?.ok_or(Error::LeadershipLost)?,
            committed => Commit { ts: committed?.ts.map(Ts) },
        };
        txn.finish_export(commit).await.map(|()| commit)
    })
}

async fn forward(db: &TxnDb, transaction: proto::Transaction) -> Result<Committed> {
    let meta_leader = db.peers.meta_leader().ok_or(Error::NotLeader)?;
    if meta_leader.channel.is_closed() {
        return Err(Error::LeadershipLost);
    }
    db.participant.metrics.forwarded_commits.add(1);
    match meta_leader.call::<Committed>(Kind::Commit(proto::Commit { transaction: Some(transaction) })).await
    {
        Err(Error::Disconnected | Error::OutcomeUnknown) => {
            meta_leader.channel.close();
            Err(Error::OutcomeUnknown)
        }
        committed => committed.inspect(|committed| db.observe(Ts(committed.ts.unwrap_or_default()))),
    }
}

/// The meta leader's half of `forward`.
pub(super) async fn serve(db: &Arc<TxnDb>, from: &Channel, request: proto::Commit) -> Result<Committed> {
    let state = request.transaction.ok_or_else(wire::malformed)?;
    let commit = match state.large {
        None if state.writes.len() <= export::FEW_WRITES => {
            return commit_copy(export::adopt_work(db, state)).await;
        }
        None => {
            let db = db.clone();
            yield_once().then(move |()| commit_copy(export::adopt_work(&db, state))).boxed()
        }
        // A stand-in has to be taken before the request behind this one ends it.
        Some(_) => {
            let txn = export::adopt(db, state);
            yield_once().then(|()| commit_copy(txn)).boxed()
        }
    };
    from.offload(commit).await
}

async fn commit_copy(adopted: Result<Transaction>) -> Result<Committed> {
    let mut txn = adopted?;
    let commit = crate::commit::commit(&mut txn).await;
    txn.forget_outcome();
    Ok(Committed { ts: commit?.ts.map(|ts| ts.0) })
}

/// The node that leads all of these keys, if there is one.
fn sole_leader(db: &TxnDb, keys: &[Key]) -> Option<NodeId> {
    let (own, table) = (db.peers.member().ok()?.id(), db.peers.routing.table());
    let mut leaders =
        keys.iter().map(|key| table.of_key(db, key).peer().map_or(own, |peer| peer.channel.peer()));
    let first = leaders.next()?;
    leaders.all(|leader| leader == first).then_some(first)
}
